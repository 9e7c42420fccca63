//! Deterministic simulations on one thread; see `README.md`. `servers` runs whole nodes.
//!
//! The other files form the simulation of the state machines. It runs the production partition
//! driver, logs, Raft quorum, controller and coordinator state machines. A seed decides all
//! network, disk, clock and process faults, and checkers verify the invariants.
//!
//! | File | Contents |
//! |---|---|
//! | `simulation/` | One run: time, the network, fault injection, and the final recovery phase |
//! | `simulation/invariants.rs` | Checks across nodes, and the condition for recovery |
//! | `simulation/storage.rs` | Damaged files, and their detection and repair |
//! | `simulation/stale.rs` | Restored backups and replaced disks |
//! | `node.rs` | A simulated broker: quorum, metadata, controller, heartbeats |
//! | `partition.rs` | Request handling around the partition driver |
//! | `groups.rs`, `transactions.rs` | Request handling around the two coordinators |
//! | `clients.rs`, `txn_producers.rs` | Producers and consumers; transactional producers |
//! | `classic_members.rs`, `consumer_members.rs` | Group members of the classic and the consumer protocol |
//! | `streams_threads.rs` | What a member of a streams group does differently from a consumer |
//! | `share.rs`, `share_consumers.rs` | A share group's coordinator and partition leader; its members and checkers |
//! | `disk.rs` | The quorum's disk, and the effect of a power loss on a log |
//! | `checks.rs`, `report.rs` | The checkers; the list of invariants |
//! | `bug.rs` | Planted bugs that the checkers must detect |
//!
//! `KLOG_SIM_SEEDS=5..900 cargo test --lib sim::tests::invariants` runs a range of seeds. A failure
//! prints the command that replays it.

mod bug;
mod checks;
mod classic_members;
mod clients;
mod consumer_members;
mod disk;
mod groups;
mod node;
mod partition;
mod report;
mod seeds;
mod servers;
mod share;
mod share_consumers;
mod simulation;
mod streams_threads;
#[cfg(test)]
mod tests;
mod transactions;
mod txn_producers;
