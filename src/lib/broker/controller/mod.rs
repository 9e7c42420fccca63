//! The controller's state machine for cluster metadata: brokers, topics, partitions,
//! configs, ACLs and producer ids.
//!
//! A change takes three steps:
//!
//! 1. [`decide`] validates a [`Command`] against the current [`ClusterImage`], and returns records
//!    and a reply.
//! 2. The caller commits the records to the metadata log.
//! 3. Every node applies them with [`ClusterImage::apply`].
//!
//! This module performs no I/O and reads no clock.

mod access;
mod annotations;
mod brokers;
mod capacity;
mod change;
mod command;
mod configs;
mod contacts;
mod create;
mod decide;
mod elect;
mod error;
mod image;
mod internal_topics;
mod isr;
mod leases;
mod logs;
#[cfg(test)]
mod properties;
mod reassign;
mod record;
mod reply;
mod size;
pub(crate) mod stale_entry;
#[cfg(test)]
mod tests;
mod topic_index;
mod unclean;

pub use access::{CredentialChange, CredentialError, QuotaChange, SaltedPassword};
pub(crate) use annotations::{Annotation, QuorumRole, Trim};
pub use command::{
    Assignment, BrokerRef, Command, ConfigChange, ConfigUpdate, Election, IsrChange, LogCondition,
    NewPartitions, NewTopic, Operation, Reassignment, Registration, Replication, RequestAttempt,
    Resource, TopicKey,
};
pub(crate) use contacts::{Contact, Contacts, Liveness};
pub(crate) use decide::decide_with_contacts;
pub use decide::{Decision, DecisionContext, decide, first_records};
pub use error::{ControllerError, Ineligibility};
pub use image::{Broker, ClusterImage, Partition, Topic};
pub use leases::{Leases, SilentBroker};
pub use record::{Record, RecordError};
#[cfg(test)]
pub use reply::Altered;
pub use reply::{Created, Elected, IsrChangeResult, PartitionsAdded, Reassigned, Removed, Reply};
pub use size::{TooLarge, check_size};
pub(crate) use unclean::{
    LogReport, LogReports, OfflinePartition, Survey, Trigger, UncleanElection,
};
