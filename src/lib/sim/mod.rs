//! A deterministic simulation of a whole cluster on one thread. It runs the production partition driver, logs, Raft quorum, controller
//! and coordinator state machines. A seed decides all network, disk, clock and process faults, and checkers verify the invariants.
//!
//! | file | contents |
//! |---|---|
//! | `world.rs` | one run: time, the network, fault injection, and the final recovery phase |
//! | `world/storage.rs` | damaged files, and their detection and repair |
//! | `node.rs` | a simulated broker: quorum, metadata, controller, heartbeats |
//! | `partition.rs` | request handling around the partition driver |
//! | `groups.rs`, `transactions.rs` | request handling around the two coordinators |
//! | `clients.rs`, `writers.rs` | producers and consumers; transactional producers |
//! | `members.rs`, `reporters.rs` | group members of the classic and the consumer protocol |
//! | `share.rs`, `share_consumers.rs` | a share group's coordinator and partition leader; its members and checkers |
//! | `disk.rs` | the quorum's disk, and the effect of a power loss on a log |
//! | `checks.rs`, `report.rs` | the checkers; the list of invariants |
//! | `bug.rs` | planted bugs that the checkers must detect |
//!
//! `KLOG_SIM_SEEDS=5..900 cargo test --lib sim::tests::invariants` runs a range of seeds. A failure prints the command that replays it.

mod bug;
mod checks;
mod clients;
mod disk;
mod groups;
mod members;
mod node;
mod partition;
mod report;
mod reporters;
mod share;
mod share_consumers;
#[cfg(test)]
mod tests;
mod transactions;
mod world;
mod writers;
