//! Basic types that all modules share: offsets, epochs, ids, addresses, time, backoff, limits, file
//! names, text decoding and replica placement.

#[doc(hidden)]
pub mod backoff;
pub mod files;
pub mod limits;
pub mod pattern;
#[doc(hidden)]
pub mod text;

mod address;
mod collections;
mod fetch_order;
mod ids;
mod offsets;
mod placement;
mod replication;
mod sanitize;
mod time;
mod voting;

#[cfg(test)]
pub mod script;

pub use address::HostPort;
pub(crate) use address::{host_addresses, host_identity, with_brackets, without_brackets};
#[doc(hidden)]
pub use address::{is_loopback, join_host_port, split_host_port};
#[doc(hidden)]
pub use collections::{CollectMap, OrderBy};
pub(crate) use fetch_order::FetchOrder;
pub use ids::{
    BrokerEpoch, BrokerId, GroupId, PartitionIndex, ProducerEpoch, ProducerId, TopicId, TopicName,
    TopicNameError, TopicPartition, TransactionalId, Uuid,
};
pub use offsets::{LeaderEpoch, Offset, RecordCount, Sequence};
pub use placement::{Host, Placement};
pub(crate) use replication::{DEFAULT_REPLICATION_FACTOR, default_min_isr};
pub use sanitize::{shown_key, visible};
pub use time::{Clock, SystemClock, Tick, WallMs};
pub use voting::Voting;
