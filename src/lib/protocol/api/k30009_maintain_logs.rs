//! Key 30009, MaintainLogs: compacts a topic's replicas on one node or applies retention to them,
//! for tests. Inter-broker only.

use crate::protocol::codec::message;

/// Changes nothing, and only reports the replicas.
pub const DESCRIBE: i8 = 0;
/// Rolls and compacts each replica.
pub const COMPACT: i8 = 1;
/// Rolls each replica and applies retention.
pub const EXPIRE: i8 = 2;
/// Writes the indexes and producer snapshots of all topics, so that a copy of the data directory
/// needs little recovery.
pub const CHECKPOINT: i8 = 3;

message! {
    /// The MaintainLogs request. The node first applies the metadata log up to `metadata_index`, so
    /// that it has the topic's configs.
    MaintainLogsRequest {
        topic: String => 0..,
        action: i8 => 0..,
        metadata_index: i64 => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// A replica. The action waits until its log start offset and its high watermark have reached
    /// these offsets.
    RequestPartition {
        index: i32 => 0..,
        start_offset: i64 => 0..,
        end_offset: i64 => 0..,
    }
    /// The MaintainLogs response, with the node's applied index of the metadata log.
    MaintainLogsResponse {
        error_message: Option<String> => 0..; null 0..,
        metadata_index: i64 => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// A replica after the action.
    ResponsePartition {
        index: i32 => 0..,
        is_leader: bool => 0..,
        start_offset: i64 => 0..,
        compacted_offset: i64 => 0..,
        end_offset: i64 => 0..,
        bytes: i64 => 0..,
    }
}
