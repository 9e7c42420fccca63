//! Key 30030, DescribeFetches: asks a node of a local cluster what its consumers are fetching.
//! Inter-broker only.

use crate::protocol::codec::message;

message! {
    /// The response also has the assignment times of the members of `group`, unless it is empty.
    DescribeFetchesRequest { group: String => 0.. }
    /// The node has recorded every assignment that it has sent after `complete_since_ms`.
    DescribeFetchesResponse {
        complete_since_ms: i64 => 0..,
        connections: Vec<ResponseConnection> => 0..,
        members: Vec<ResponseMember> => 0..,
    }
    /// An open connection on which a consumer has fetched.
    ResponseConnection {
        client_id: String => 0..,
        client_host: String => 0..,
        is_read_committed: bool => 0..,
        max_wait_ms: i32 => 0..,
        partitions: Vec<ResponsePartition> => 0..,
        client_port: u16 => 0..; tag 0,
        node_port: u16 => 0..; tag 1,
    }
    /// The last fetch of a partition, and the start of the unbroken series of fetches that it ends.
    ResponsePartition {
        topic: String => 0..,
        index: i32 => 0..,
        fetch_offset: i64 => 0..,
        has_failed: bool => 0..,
        first_ms: i64 => 0..,
        last_ms: i64 => 0..,
    }
    /// When a member, which may have left since, got its first and its last assignment. The
    /// ports are those of the connection of its last assignment or heartbeat.
    ResponseMember {
        member_id: String => 0..,
        client_id: String => 0..,
        client_host: String => 0..,
        first_ms: i64 => 0..,
        last_ms: i64 => 0..,
        client_port: u16 => 0..; tag 0,
        node_port: u16 => 0..; tag 1,
    }
}
