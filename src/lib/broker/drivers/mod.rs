//! The tasks and threads that run the state machines on real disks, sockets and clocks. Each driver
//! is a struct of the handles it uses.

pub mod coordinators;
pub mod groups;
mod holdbacks;
pub mod maintenance;
pub mod quorum;
pub mod replication;
pub mod share;
pub mod syncer;
pub mod txn;
