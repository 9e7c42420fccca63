//! Key 30007, LoadFaults: makes a node of a local cluster read the files of its request faults.
//! Inter-broker only.

use crate::protocol::codec::message;

message! {
    /// The LoadFaults request.
    LoadFaultsRequest {}
    /// The ids of the faults that the node has read.
    LoadFaultsResponse { ids: Vec<i64> => 0.. }
}
