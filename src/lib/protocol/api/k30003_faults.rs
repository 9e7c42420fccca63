//! Key 30003, Faults: injects network faults into a node, for tests. Inter-broker only.

use crate::protocol::codec::message;

message! {
    /// Replaces all faults of the node.
    ///
    /// - Messages to and from the nodes in `blocked` are held back.
    /// - Each message to another node is delayed by `delay_ms`.
    /// - While `clients_blocked` is set, the node neither reads from clients nor responds to them.
    FaultsRequest { blocked: Vec<i32> => 0.., delay_ms: i32 => 0.., clients_blocked: bool => 0.. }
    /// Confirms that the faults are in effect.
    FaultsResponse {}
}
