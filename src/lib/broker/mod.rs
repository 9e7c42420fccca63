//! A Kafka-compatible broker. Start one with [`Server::start`].
//!
//! The module is layered. Each layer may use only those listed before it:
//!
//! | Layer | Contents |
//! |---|---|
//! | `config`, `error` | Startup configuration; errors shared by the layers |
//! | `runtime` | Tasks, thread pools, locks and panic handling |
//! | `telemetry` | Log events and request metrics |
//! | `storage` | Partitions, flushes and disk health |
//! | `state` | Cluster metadata, peers, listeners, quotas and fetch sessions |
//! | `to_wire` | Typed errors to Kafka error codes |
//! | `drivers` | Metadata quorum, replication, coordinators and log maintenance |
//! | `api` | Dispatch, authorization and one handler per API |
//! | `net` | Client, inter-broker and HTTP connections |
//! | `server` | Wiring, start and stop |

mod api;
mod config;
pub mod controller;
pub mod coordinator;
mod drivers;
mod error;
pub(crate) mod fault;
pub mod inspect;
pub mod log;
mod net;
pub(crate) mod partition;
pub mod peer;
pub mod quorum;
pub mod replica;
mod runtime;
mod server;
mod state;
mod storage;
mod telemetry;
mod to_wire;

pub use api::context::Context;
pub use api::node::Node;
pub use config::listeners::{ListenerConfig, ListenerError, is_controllers};
pub use config::protocol_map::protocol_of;
pub use config::{ClusterConfig, FirstUser, ServerConfig};
pub use drivers::groups::GroupCoordinators;
pub(crate) use drivers::quorum::StoredMetadata;
pub use drivers::quorum::{Members, QuorumHandle, Role};
pub use drivers::txn::{InTxn, TxnCoordinators};
pub use error::{ControlError, MetadataError, PartitionsError, StartError, Unavailable};
pub use runtime::pool::prepare_workers;
pub use server::Server;
pub use state::listener::Listener;
pub use state::metadata::{Metadata, MetadataSnapshot};
pub use state::peers::Peers;
pub use storage::disk::{Disk, DiskState};
pub use storage::isr_proposals::{IsrProposal, IsrProposals};
pub use storage::partition::{
    FetchResult, FetchingFollower, Isolation, Partition, PartitionOffsets, PartitionReadError,
    ReadParams, ReadPhase, WriteError, Written,
};
pub use storage::partitions::{Partitions, Table, Topic};
pub use telemetry::notices::Notices;
