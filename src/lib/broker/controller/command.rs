//! The commands that the controller accepts, and their parameters.

use std::collections::BTreeMap;
use std::fmt;

use crate::security::{Acl, AclFilter};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, TopicId, Uuid};

use super::access::{CredentialChange, QuotaChange};
use super::annotations::{Annotation, Trim};
use super::unclean::UncleanElection;

/// A request to the controller.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Registers a broker process. It is fenced until [`Command::UnfenceBroker`]. Registering the
    /// same process again keeps its epoch.
    RegisterBroker(Registration),
    /// Makes a broker electable, once it is sending heartbeats and has caught up with the metadata.
    UnfenceBroker(BrokerRef),
    /// Fences a broker that has stopped or missed its heartbeats, and elects other leaders for its
    /// partitions.
    FenceBroker(BrokerRef),
    /// Starts a controlled shutdown, which moves leadership to other brokers where possible.
    BeginShutdown(BrokerRef),
    /// Cancels a controlled shutdown.
    EndShutdown(BrokerRef),
    /// Removes a broker from the cluster. If it is still running, its requests are rejected from
    /// then on.
    UnregisterBroker {
        /// The broker id.
        broker: BrokerId,
    },
    /// Applies the ISR changes that a leader proposes (KIP-497, KIP-903).
    AlterPartitions {
        /// The proposing broker.
        from: BrokerRef,
        /// One proposal per partition.
        changes: Vec<IsrChange>,
    },
    /// Starts or cancels partition reassignments (KIP-455).
    Reassign {
        /// The requested reassignments.
        partitions: Vec<Reassignment>,
        /// Whether a reassignment may change the replication factor.
        replication_may_change: bool,
    },
    /// Moves leadership back to brokers that lead too few of the partitions for which they are the
    /// preferred leader.
    BalanceLeaders,
    /// Changes nothing. A successful reply proves that the replying node is still the active
    /// controller.
    Confirm,
    /// Creates topics.
    CreateTopics {
        /// The topics.
        topics: Vec<NewTopic>,
        /// Whether to validate the request without applying it.
        validate_only: bool,
    },
    /// Deletes topics.
    DeleteTopics {
        /// The topics.
        topics: Vec<TopicKey>,
        /// Whether the caller authenticated with the cluster's inter-broker secret, which exempts
        /// it from `delete.topic.enable`.
        by_operator: bool,
    },
    /// Adds partitions to topics.
    CreatePartitions {
        /// The topics.
        topics: Vec<NewPartitions>,
        /// Whether to validate the request without applying it.
        validate_only: bool,
    },
    /// Changes dynamic configs.
    AlterConfigs {
        /// One change per resource.
        changes: Vec<ConfigChange>,
        /// Whether to validate the request without applying it.
        validate_only: bool,
    },
    /// Runs leader elections.
    ElectLeaders {
        /// The type of election.
        election: Election,
        /// Topic names and partition indexes. `None` selects all partitions, and omits those that
        /// need no election from the reply.
        partitions: Option<Vec<(String, i32)>>,
    },
    /// Allocates a block of producer ids to one broker.
    AllocateProducerIds,
    /// Sets or deletes SCRAM credentials (KIP-554).
    AlterCredentials {
        /// The changes.
        changes: Vec<CredentialChange>,
        /// Whether this is a retry that a previous controller may have applied. Deleting a missing
        /// credential then succeeds.
        is_retry: bool,
    },
    /// Sets these credentials only if the cluster has none. Every broker that is configured with an
    /// initial user may send this.
    CreateFirstUser(Vec<CredentialChange>),
    /// Changes client quotas (KIP-546).
    AlterQuotas {
        /// The changes.
        changes: Vec<QuotaChange>,
        /// Whether to validate the request without applying it.
        validate_only: bool,
    },
    /// Creates ACLs.
    CreateAcls(Vec<Acl>),
    /// Deletes the ACLs that match any of the filters.
    DeleteAcls(Vec<AclFilter>),
    /// Stores one annotation.
    Annotate(Annotation),
    /// Prepares for a broker's logs that were written under discarded metadata, each given with its
    /// latest leader epoch. Raises the leader epochs above those, and skips the producer ids that
    /// the logs may contain: a new producer's records would be taken for duplicates.
    RecoverLogs(BrokerId, Vec<(TopicId, PartitionIndex, LeaderEpoch)>),
    /// Stores trims for the partitions' later leaders. Fails if a leader epoch has ended.
    RecordTrims(Vec<(TopicId, PartitionIndex, Trim)>),
    /// Commits an entry without records. A node that receives it is alive and has caught up.
    Barrier,
    /// Elects leaders from outside the ISR and ELR, using the replicas' reports about their logs.
    ElectUncleanly(UncleanElection),
}

impl Command {
    /// Whether the command commits an entry even if it produces no metadata records and the
    /// controller is the only voter.
    pub fn always_commits(&self) -> bool {
        matches!(
            self,
            Command::Annotate(_)
                | Command::RecoverLogs(..)
                | Command::RecordTrims(_)
                | Command::Barrier
                | Command::ElectUncleanly(_)
        )
    }

    /// Whether the controller must confirm its leadership before replying, even if the command
    /// produces no metadata records.
    ///
    /// The caller takes such a reply (for example "the topic already exists") as the current state,
    /// which a deposed controller does not know. The controller confirms its leadership by
    /// committing an empty entry.
    pub fn vouches_for_state(&self) -> bool {
        match self {
            Command::AlterConfigs { validate_only, .. }
            | Command::AlterQuotas { validate_only, .. }
            | Command::CreatePartitions { validate_only, .. } => !validate_only,
            // Automatic topic creation (`sending` is `None`) needs no confirmation, because it is
            // repeated until the topic exists.
            Command::CreateTopics { topics, validate_only } => {
                !validate_only && topics.iter().any(|topic| topic.sending.is_some())
            }
            Command::Confirm
            | Command::Reassign { .. }
            | Command::ElectLeaders { .. }
            | Command::DeleteTopics { .. }
            | Command::AlterCredentials { .. }
            | Command::CreateAcls(_)
            | Command::DeleteAcls(_)
            | Command::Annotate(_)
            | Command::RecoverLogs(..)
            | Command::RecordTrims(_)
            | Command::Barrier
            | Command::ElectUncleanly(_) => true,
            Command::RegisterBroker(_)
            | Command::UnfenceBroker(_)
            | Command::FenceBroker(_)
            | Command::BeginShutdown(_)
            | Command::EndShutdown(_)
            | Command::UnregisterBroker { .. }
            | Command::AlterPartitions { .. }
            | Command::BalanceLeaders
            | Command::AllocateProducerIds
            | Command::CreateFirstUser(_) => false,
        }
    }
}

/// What a registering broker reports about the integrity of its partition logs.
///
/// This decides whether it stays in the ISR and among the eligible leader replicas (ELR, KIP-966).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogCondition {
    /// Intact: no log has lost records since the broker ran under this broker epoch.
    ///
    /// If the broker has since been unfenced under a later epoch, the controller treats the logs as
    /// a restored backup that lacks records.
    Intact(BrokerEpoch),
    /// Unverified: some logs may have lost their tails. The broker is removed from every ISR and
    /// ELR.
    Unverified,
    /// All logs are lost, because the disk is new. The broker is removed from every ISR and ELR,
    /// and cannot be elected as a last known leader.
    Gone,
    /// Truncated: these partitions lack committed records. The broker is removed from their ISRs
    /// and ELRs, and cannot be elected as their last known leader.
    ///
    /// A broker reports this by registering again after it has opened its logs.
    Short(Vec<(TopicId, PartitionIndex)>),
}

/// The parameters of a broker registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The broker id.
    pub broker: BrokerId,
    /// A random id that the process generates when it starts.
    pub incarnation: Uuid,
    /// The condition of its logs.
    pub logs: LogCondition,
    /// See [`super::Broker::advertised`].
    pub advertised: Option<(String, u16)>,
    /// See [`super::Broker::listeners`].
    pub listeners: BTreeMap<String, (String, u16)>,
    /// See [`super::Broker::internal`]. `None` for a standalone broker.
    pub internal: Option<(String, u16)>,
    /// The broker's rack.
    pub rack: Option<String>,
    /// The broker's static `min.insync.replicas`, at least 1. `None` if its version of klog does
    /// not report it.
    pub min_in_sync: Option<u32>,
    /// See [`super::Broker::has_default_min_isr`].
    pub has_default_min_isr: bool,
}

/// Identifies one registration of a broker. Commands with a stale epoch are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerRef {
    /// The broker id.
    pub broker: BrokerId,
    /// The epoch that the controller assigned at registration.
    pub epoch: BrokerEpoch,
}

/// A leader's proposal of an ISR for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The partition's topic.
    pub topic: TopicId,
    /// The partition index.
    pub index: PartitionIndex,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch on which the proposal is based.
    pub partition_epoch: i32,
    /// The new ISR, with each member's broker epoch as the leader knows it.
    pub isr: Vec<BrokerRef>,
}

/// The requested replicas of one partition, not yet validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The topic.
    pub topic: String,
    /// The partition index.
    pub partition: i32,
    /// Broker ids, the preferred leader first. `None` cancels the reassignment in progress.
    pub replicas: Option<Vec<i32>>,
}

/// The type of a leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// Elects the partition's first replica if it is in the ISR.
    Preferred,
    /// Elects any live replica if there is no leader. Acknowledged records can be lost.
    Unclean,
}

/// The replication factor of a new topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replication {
    /// `default.replication.factor` if it is set, and otherwise at most three.
    Default,
    /// This factor. Creation fails if there are fewer brokers.
    Exactly(i16),
    /// This factor, capped at the cluster size. The size includes brokers that the controller
    /// expects but that have not registered yet, so creation fails until enough of them have.
    AtMost(i16),
}

/// The replicas of one partition as a client chose them, the preferred leader first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The partition index.
    pub partition: i32,
    /// Broker ids.
    pub replicas: Vec<i32>,
}

/// The parameters of a topic to create, not yet validated.
#[derive(Clone, Debug, PartialEq)]
pub struct NewTopic {
    /// The topic's name.
    pub name: String,
    /// The partition count. `None` means `num.partitions`.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replication: Replication,
    /// A manual replica assignment. If it is not empty, `partitions` and `replication` must have
    /// their defaults.
    pub assignments: Vec<Assignment>,
    /// The topic configs. A null value is rejected.
    pub settings: Vec<(String, Option<String>)>,
    /// Identifies the client request and its attempt, so that a retry is recognized. `None` if it
    /// need not be, as in automatic creation.
    pub sending: Option<RequestAttempt>,
}

/// One attempt to forward a CreateTopics request to the controller.
///
/// After a controller failover the outcome is unknown, and the request is retried. Topic ids are
/// derived from the request id, so the new controller can tell that an existing topic was created
/// by this same request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestAttempt {
    /// The request id, which is the same in all attempts.
    pub request: Uuid,
    /// The number of earlier attempts. It gives a new id to a topic that was deleted between two
    /// attempts.
    pub earlier_count: u16,
    /// The index of the topic in the request.
    pub item: u16,
}

impl RequestAttempt {
    /// Returns the id of the new topic: 12 bytes of the request id, then the attempt number and the
    /// topic's index.
    pub fn topic_id(&self) -> TopicId {
        let mut bytes = self.request.to_bytes();
        let [a, b] = self.earlier_count.to_be_bytes();
        let [c, d] = self.item.to_be_bytes();
        bytes[12..].copy_from_slice(&[a, b, c, d]);
        Uuid::from_bytes(bytes)
    }

    /// Whether any attempt of this request created the topic with this id.
    pub fn has_created(&self, id: TopicId) -> bool {
        self.request.to_bytes()[..12] == id.to_bytes()[..12]
    }
}

/// A topic as identified in a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey {
    /// By name.
    Name(String),
    /// By id.
    Id(TopicId),
}

impl fmt::Display for TopicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TopicKey::Name(name) => write!(f, "Topic '{name}'"),
            TopicKey::Id(id) => write!(f, "Topic id {id}"),
        }
    }
}

/// A request to add partitions to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewPartitions {
    /// The topic name.
    pub topic: String,
    /// The new total partition count.
    pub count: i32,
    /// A manual replica assignment for each new partition.
    pub assignments: Option<Vec<Vec<i32>>>,
}

/// The owner of a set of dynamic configs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// A topic.
    Topic(String),
    /// One broker.
    Broker(BrokerId),
    /// The cluster-wide defaults for all brokers.
    Cluster,
    /// A group.
    Group(String),
}

/// A change to the configs of one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    /// The resource.
    pub resource: Resource,
    /// The change.
    pub change: ConfigUpdate,
}

/// An incremental or a full config change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigUpdate {
    /// Changes individual keys and keeps the others (KIP-339).
    Each(Vec<(String, Operation)>),
    /// Replaces all dynamic configs of the resource.
    All(Vec<(String, Option<String>)>),
}

/// An incremental change to one config key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Sets the value. Null is rejected.
    Set(Option<String>),
    /// Resets the key to its default.
    Delete,
    /// Appends items to a list.
    Append(Option<String>),
    /// Removes items from a list.
    Subtract(Option<String>),
}
