//! Key 30006, BrokerReport: what a broker tells the controller in addition to its registration.
//! Inter-broker only.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The BrokerReport request. `replica_limit` is the number of partition replicas that fit in
    /// the broker's memory. `is_cordoned` is whether its static config sets `cordoned.log.dirs`.
    BrokerReportRequest {
        replica_limit: i64 => 0..,
        logs: Vec<LogEpoch> => 0..,
        is_cordoned: bool => 0..; tag 0,
        trims: Vec<TrimmedLog> => 0..; tag 1,
    }
    /// A log start offset that the broker has set as leader, and that a replica has not confirmed.
    TrimmedLog {
        topic_id: Uuid => 0..,
        partition: i32 => 0..,
        leader_epoch: i32 => 0..,
        start_offset: i64 => 0..,
    }
    /// The latest leader epoch in a log that was written under discarded metadata.
    LogEpoch {
        topic_id: Uuid => 0..,
        partition: i32 => 0..,
        leader_epoch: i32 => 0..,
    }
    /// The BrokerReport response.
    BrokerReportResponse {
        error_code: i16 => 0..,
    }
}
