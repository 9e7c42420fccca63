//! Key 30004, ShareState: a partition leader loads and stores share-partition state at the group
//! coordinator, and the coordinator reports that state to a leader. Inter-broker only.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The ShareState request.
    ShareStateRequest {
        operations: Vec<StateOperation> => 0..,
        reports: Vec<StateReport> => 0..; tag 0,
    }
    /// Stores `state`. If that is null, loads the state under a new state epoch, which fences all
    /// earlier writers. `supports_dead_letters` is always set, because a coordinator of klog 0.2.0
    /// or 0.3.0 requires it.
    StateOperation {
        group_id: String => 0..,
        topic_id: Uuid => 0..,
        partition: i32 => 0..,
        leader_epoch: i32 => 0..,
        state: Option<PartitionState> => 0..; null 0..,
        supports_dead_letters: bool => 0..; tag 0,
    }
    /// A stored state, sent to the partition's leader. The leader resumes any dead letters in it,
    /// and counts the incomplete offsets that precede both `end_offset` and the first record to
    /// deliver.
    StateReport {
        group_id: String => 0..,
        topic_id: Uuid => 0..,
        partition: i32 => 0..,
        state: PartitionState => 0..,
        end_offset: i64 => 0..,
    }
    /// The durable state of a share-partition. `sequence` orders the writes of one state epoch. The
    /// coordinator sets `log_epoch` to the leader epoch of the last store, which identifies the
    /// records that the offsets refer to.
    PartitionState {
        state_epoch: i64 => 0..; default -1,
        sequence: i64 => 0..,
        log_epoch: i32 => 0..; default -1,
        start_offset: i64 => 0..; default -1,
        ranges: Vec<StateRange> => 0..,
    }
    /// The offsets from the end of the previous range, or from the start offset. A count of -1
    /// means that delivery is complete. `dead_letter_cause` is not 0 while the records wait to be
    /// written to the dead-letter topic.
    StateRange {
        end_offset: i64 => 0..,
        delivery_count: i16 => 0..,
        dead_letter_cause: i8 => 0..; tag 0,
    }
    /// The ShareState response, with one result per operation and one count per report.
    ShareStateResponse {
        results: Vec<StateResult> => 0..,
        empty_counts: Vec<i64> => 0..; tag 0,
    }
    /// The result of an operation. Only a load returns the state.
    StateResult {
        error_code: i16 => 0..,
        state: Option<PartitionState> => 0..; null 0..,
    }
}
