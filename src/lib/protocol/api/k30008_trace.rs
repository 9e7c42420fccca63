//! Key 30008, Trace: polls a node of a local cluster for the client requests that it has completed.
//! Inter-broker only.

use crate::protocol::codec::message;

message! {
    /// The first request on a connection starts a trace, which ends with the connection. `filter`
    /// is a `FaultSpec` as JSON.
    TraceRequest { filter: String => 0.., shows_all: bool => 0.., max_wait_ms: i32 => 0.. }
    /// The requests since the last poll, and the number of those that did not fit in the node's
    /// queue.
    TraceResponse { requests: Vec<TracedRequest> => 0.., lost_count: i64 => 0.. }
    /// One client request. `result` is `OK`, the name of the first error, or `CLOSED` if the
    /// connection ended without a response. `acks` is empty except in a Produce.
    TracedRequest {
        time_ms: i64 => 0..,
        client_id: String => 0..,
        api: String => 0..,
        version: i16 => 0..,
        topics: Vec<String> => 0..,
        groups: Vec<String> => 0..,
        txn_ids: Vec<String> => 0..,
        result: String => 0..,
        faults: Vec<i64> => 0..,
        latency_us: i64 => 0..,
        acks: String => 0..; tag 0,
        partitions: Vec<TracedPartition> => 0..; tag 1,
    }
    /// A partition of a client request. A number is negative if the request has none.
    TracedPartition {
        topic: String => 0..,
        partition: i32 => 0..,
        offset: i64 => 0..,
        records_count: i64 => 0..,
    }
}
