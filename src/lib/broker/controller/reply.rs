//! The controller's replies to commands.

use crate::config::Settings;
use crate::security::Acl;
use crate::types::{BrokerEpoch, PartitionIndex, ProducerId, TopicId, TopicName};

use super::access::CredentialError;
use super::command::{Resource, TopicKey};
use super::error::ControllerError;
use super::image::Partition;

/// The reply to a command. Lists have one entry per item, in request order. A duplicate topic or
/// resource has only one entry.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To RegisterBroker: the epoch of this registration.
    Registered(Result<BrokerEpoch, ControllerError>),
    /// To UnfenceBroker, FenceBroker, BeginShutdown, EndShutdown, UnregisterBroker and Confirm.
    Broker(Result<(), ControllerError>),
    /// To AlterPartitions: the result of each change, or the error that rejected the whole command.
    PartitionsAltered(Result<Vec<IsrChangeResult>, ControllerError>),
    /// To Reassign: the result for each topic name and partition index.
    Reassigned(Vec<((String, i32), Result<Reassigned, ControllerError>)>),
    /// To BalanceLeaders.
    Balanced {
        /// The number of partitions whose leader changed.
        moved_count: usize,
    },
    /// To CreateTopics: the result for each topic name.
    Created(Vec<(String, Result<Created, ControllerError>)>),
    /// To DeleteTopics: the result for each topic.
    Deleted(Vec<(TopicKey, Result<Removed, ControllerError>)>),
    /// To CreatePartitions: the result for each topic name.
    Grown(Vec<(String, Result<PartitionsAdded, ControllerError>)>),
    /// To AlterConfigs.
    Altered(Vec<(Resource, Result<Altered, ControllerError>)>),
    /// To ElectLeaders: the result for each topic name and partition index.
    Elected(Vec<((String, i32), Result<Elected, ControllerError>)>),
    /// To AllocateProducerIds: a block of [`crate::types::limits::PRODUCER_IDS_PER_BLOCK`] ids.
    ProducerIds {
        /// The first id.
        first: ProducerId,
    },
    /// To AlterCredentials and CreateFirstUser: one result per user.
    CredentialsAltered(Vec<(String, Result<(), CredentialError>)>),
    /// To AlterQuotas, which cannot fail.
    QuotasAltered,
    /// To CreateAcls, which cannot fail.
    AclsCreated,
    /// To DeleteAcls: the deleted ACLs for each filter.
    AclsDeleted(Vec<Result<Vec<Acl>, ControllerError>>),
}

/// The result of an [`IsrChange`](super::IsrChange).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChangeResult {
    /// The partition's topic.
    pub topic: TopicId,
    /// The partition index.
    pub index: PartitionIndex,
    /// The new state of the partition, or why the change was rejected.
    pub outcome: Result<Partition, ControllerError>,
}

/// A reassignment was started, completed or cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reassigned;

/// A topic that was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// The topic's id.
    pub id: TopicId,
    /// The topic's partition count.
    pub partitions_count: i32,
    /// The topic's replication factor.
    pub replicas_count: i16,
    /// The topic's config overrides.
    pub settings: Settings,
}

/// A topic that was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removed {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id.
    pub id: TopicId,
}

/// A topic to which partitions were added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionsAdded {
    /// The new partition count.
    pub partitions_count: i32,
}

/// A config change was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Altered;

/// A new leader was elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elected;
