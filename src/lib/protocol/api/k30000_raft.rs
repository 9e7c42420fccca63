//! Key 30000, Raft: carries the messages of the metadata quorum between nodes. Inter-broker only.
//!
//! There is no response. Raft itself resends what is lost.

use bytes::Bytes;

use crate::protocol::codec::message;

message! {
    /// Encoded Raft messages, in the order in which they were produced.
    RaftRequest { messages: Vec<Bytes> => 0.. }
    /// Never sent.
    RaftResponse {}
}
