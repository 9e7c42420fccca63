//! Several nodes together: the quorum, replication, reassignment and failover.

mod cordon;
mod faults;
mod host_names;
mod incidents;
mod load;
mod mixed_configs;
mod moved_partitions;
#[cfg(target_os = "linux")]
mod network;
mod peers;
mod quorum;
mod replication;
mod stale_replicas;
mod throttle;
mod transactions;
mod txn_partitions;
mod voters;
