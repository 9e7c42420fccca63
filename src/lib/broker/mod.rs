//! A Kafka-compatible broker. Start one with [`Server::start`].

// The first three rows are the parts of a node. The rest are layers, and each may use only the rows
// before it:
//
// | Layer | Contents |
// |---|---|
// | `log`, `replica`, `partition`, `inspect` | One partition's files and replication rules |
// | `quorum`, `controller`, `coordinator` | Metadata, groups and transactions |
// | `peer`, `fault` | Inter-broker connections; request faults |
// | `config`, `error` | Startup configuration; errors shared by the layers |
// | `runtime` | Tasks, thread pools, locks and panic handling |
// | `telemetry` | Log events and request metrics |
// | `storage` | Partitions, flushes and disk health |
// | `state` | Cluster metadata, peers, listeners, quotas and fetch sessions |
// | `to_wire` | Typed errors to Kafka error codes |
// | `drivers` | Metadata quorum, replication, coordinators and log maintenance |
// | `api` | Dispatch, authorization and one handler per API |
// | `net` | Client, inter-broker and HTTP connections |
// | `server` | Wiring, start and stop |

pub(crate) mod api;
pub(crate) mod config;
pub(crate) mod controller;
pub(crate) mod coordinator;
mod drivers;
mod error;
pub(crate) mod fault;
pub(crate) mod inspect;
pub(crate) mod log;
mod net;
pub(crate) mod partition;
pub(crate) mod peer;
pub(crate) mod quorum;
pub(crate) mod replica;
pub(crate) mod runtime;
mod server;
pub(crate) mod state;
pub(crate) mod storage;
mod telemetry;
mod to_wire;

pub use crate::config::Settings;
#[cfg(test)]
pub(crate) use api::node::Node;
pub use config::listeners::{ListenerConfig, ListenerError};
pub use config::{ClusterConfig, FirstUser, ServerConfig};
pub(crate) use drivers::quorum::StoredMetadata;
pub use error::{PartitionsError, StartError};
pub use peer::Secret;
pub use server::Server;
#[cfg(test)]
pub(crate) use storage::partition::Partition;
