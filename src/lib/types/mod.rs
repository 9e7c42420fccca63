//! Basic types that all modules share: offsets, epochs, ids, addresses, time, backoff, limits, file
//! names, text decoding and replica placement.

pub(crate) mod backoff;
pub(crate) mod duration;
pub(crate) mod files;
pub(crate) mod limits;
pub(crate) mod pattern;
pub(crate) mod persistent;
pub(crate) mod text;

pub(crate) mod address;
mod fetch_order;
mod ids;
mod offsets;
mod placement;
mod replication;
pub(crate) mod sanitize;
mod subnet;
pub(crate) mod time;
mod voting;

#[cfg(test)]
pub(crate) mod script;

pub use address::HostPort;
pub(crate) use address::{host_addresses, host_identity, with_brackets, without_brackets};
pub(crate) use address::{is_loopback, join_host_port, split_host_port};
pub(crate) use fetch_order::FetchOrder;
pub(crate) use ids::BrokerEpoch;
pub use ids::{
    BrokerId, GroupId, PartitionIndex, ProducerEpoch, ProducerId, TopicId, TopicName,
    TopicNameError, TopicPartition, TransactionalId, Uuid,
};
pub use offsets::{LeaderEpoch, Offset};
pub(crate) use offsets::{RecordCount, Sequence};
pub(crate) use placement::{Host, Placement};
pub(crate) use replication::{DEFAULT_REPLICATION_FACTOR, default_min_isr};
pub(crate) use sanitize::{shown_key, visible};
pub(crate) use subnet::Subnet;
pub use time::WallMs;
pub(crate) use time::{Clock, SystemClock, Tick};
pub(crate) use voting::Voting;
