//! One node: sockets, connections, the table of API keys, and the drivers that run the cores on real files.
//! Owns tasks, locks and the order of answers; must never hold a rule of Kafka's own: those live in the cores.

mod server;

pub mod node;

mod background;
mod connection;
mod context;
mod coordinators;
mod disk;
mod dispatch;
mod faults;
mod features;
mod flushes;
mod groups;
mod handlers;
mod headway;
mod incidents;
mod listener;
mod metadata;
mod monitor;
mod notices;
mod partition;
mod partitions;
pub mod peers;
mod producer_ids;
mod quorum;
mod quotas;
mod replication;
mod rights;
mod sessions;
mod strangers;
mod tasks;
mod threads;
mod to_wire;
mod txn;
mod waker;
mod watch;

pub use connection::login::FirstUser;
pub use context::Context;
pub use coordinators::Unavailable;
pub use disk::{Disk, DiskState};
pub use groups::GroupCoordinators;
pub use listener::{Listener, ListenerConfig, ListenerError, is_controllers, protocol_of};
pub use metadata::{Metadata, MetadataError, Seen};
pub use node::Node;
pub use notices::Notices;
pub use partition::{Copying, Isolation, Look, Marks, Partition, PartitionReadError, ReadAsk, ReadGot, WriteError, Written};
pub use partitions::{Partitions, PartitionsError, Table, Topic};
pub use quorum::{ControlError, Members, QuorumHandle, Role};
pub use replication::{IsrProposal, IsrProposals};
pub use server::{Advertised, ClusterConfig, Server, ServerConfig, StartError};
pub use threads::prepare_workers;
pub use txn::{InTxn, TxnCoordinators};
