//! Key 30012, DescribeLogs: where a broker's logs end, which the controller compares to elect a leader from
//! outside the ISR. Inter-broker only.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The DescribeLogs request. The broker first applies the metadata log up to `metadata_index`,
    /// so that it has stopped replicating.
    DescribeLogsRequest {
        metadata_index: i64 => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// A partition to describe.
    RequestPartition {
        topic_id: Uuid => 0..,
        partition: i32 => 0..,
    }
    /// The DescribeLogs response, with one log for each partition of the request. `broker_epoch` is
    /// -1 if the broker is not registered or has not reached the index.
    DescribeLogsResponse {
        broker_epoch: i64 => 0..; default -1,
        logs: Vec<ResponseLog> => 0..,
    }
    /// The end of a log. `end_offset` is -1 if the log is not open, and `last_epoch` is -1 if it
    /// has no records. `epochs` has its newest leader epochs, oldest first.
    ResponseLog {
        last_epoch: i32 => 0..; default -1,
        end_offset: i64 => 0..; default -1,
        is_damaged: bool => 0..,
        epochs: Vec<EpochStart> => 0..; tag 0,
    }
    /// The offset of the first record of a leader epoch.
    EpochStart { epoch: i32 => 0.., start_offset: i64 => 0.. }
}
