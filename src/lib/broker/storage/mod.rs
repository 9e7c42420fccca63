//! This node's partitions and the disk that stores them. This layer does not communicate with other
//! nodes.

pub mod capacity;
pub mod disk;
pub mod faults;
pub mod flushes;
pub mod isr_proposals;
pub mod partition;
pub mod partitions;
pub mod replication;
pub mod watch;

/// The internal topic that stores consumer groups and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The internal topic that stores transaction state.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
