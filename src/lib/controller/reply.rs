//! What the controller answers to each command. Must never know wire codes.

use crate::access::Acl;
use crate::config::Settings;
use crate::types::{BrokerEpoch, PartitionIndex, ProducerId, TopicId, TopicName};

use super::access::CredentialRefusal;
use super::command::{Resource, TopicKey};
use super::image::Partition;
use super::refusal::Refusal;

/// What the controller answers: one entry for each thing asked, in the order asked. A name that was asked for twice is answered once.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To RegisterBroker: the epoch of this registration.
    Registered(Result<BrokerEpoch, Refusal>),
    /// To UnfenceBroker, FenceBroker, BeginShutdown, EndShutdown, UnregisterBroker and Confirm.
    Broker(Result<(), Refusal>),
    /// To AlterPartitions: each change with the partition as it is then, or why it is not; or why none of them was looked at.
    IsrAnswered(Result<Vec<IsrAnswer>, Refusal>),
    /// To AlterPartitionReassignments: topic, partition, and whether it is on its way.
    Reassigned(Vec<((String, i32), Result<Reassigned, Refusal>)>),
    /// To BalanceLeaders.
    Balanced {
        /// Partitions that another replica leads now.
        moved_count: usize,
    },
    /// To CreateTopics: the name, and what was made.
    Created(Vec<(String, Result<Created, Refusal>)>),
    /// To DeleteTopics: the key, and what is gone.
    Deleted(Vec<(TopicKey, Result<Removed, Refusal>)>),
    /// To CreatePartitions: the name, and the count.
    Grown(Vec<(String, Result<Grown, Refusal>)>),
    /// To AlterConfigs.
    Altered(Vec<(Resource, Result<Altered, Refusal>)>),
    /// To ElectLeaders: topic, partition, and whether another leads now.
    Elected(Vec<((String, i32), Result<Elected, Refusal>)>),
    /// The first id of the block; it has [`crate::types::limits::PRODUCER_IDS_PER_BLOCK`] of them.
    ProducerIds {
        /// The first id.
        first: ProducerId,
    },
    /// To AlterCredentials and MakeFirstUser: each user once.
    CredentialsAltered(Vec<(String, Result<(), CredentialRefusal>)>),
    /// To AlterQuotas: all of them are done.
    QuotasAltered,
    /// To CreateAcls: all of them are there.
    AclsCreated,
    /// To DeleteAcls: what went, for each filter.
    AclsDeleted(Vec<Result<Vec<Acl>, Refusal>>),
}

/// What became of an [`IsrChange`](super::IsrChange).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrAnswer {
    /// The partition's topic.
    pub topic: TopicId,
    /// The partition's number.
    pub index: PartitionIndex,
    /// The partition afterwards.
    pub outcome: Result<Partition, Refusal>,
}

/// A reassignment that has begun, ended or been taken back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reassigned;

/// A topic that was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// Its id.
    pub id: TopicId,
    /// Its partitions.
    pub partitions_count: i32,
    /// Its replicas.
    pub replicas_count: i16,
    /// Its own settings.
    pub settings: Settings,
}

/// A topic that is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removed {
    /// Its name.
    pub name: TopicName,
    /// Its id.
    pub id: TopicId,
}

/// A topic that has grown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grown {
    /// How many partitions it has.
    pub partitions_count: i32,
}

/// Settings that were changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Altered;

/// A partition that another replica leads now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elected;
