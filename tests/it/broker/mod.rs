//! One broker, through the Kafka protocol and as a process.

mod admin;
mod api_versions;
mod connections;
mod consumer_groups;
mod containers;
mod coordinator_records;
mod expensive_batches;
mod groups;
mod http_endpoints;
mod leader_epochs;
mod listeners;
mod localhost;
mod logging;
mod many_partitions;
mod memory_limits;
mod produce_fetch;
mod serve;
mod share_groups;
mod txn_offsets;
