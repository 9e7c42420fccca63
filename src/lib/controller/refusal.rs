//! Why the controller does not do what it was asked, in the words that the client gets. Must never know wire codes.

use std::fmt;

use crate::config::ConfigError;
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, TopicId, TopicName, TopicNameError, limits};

/// Why a node may not join an ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ineligibility {
    /// It is not registered.
    NotRegistered,
    /// It is about to go.
    ShuttingDown,
    /// It is fenced.
    Fenced,
    /// It has started again since the leader heard of it.
    OldEpoch,
}

impl fmt::Display for Ineligibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Ineligibility::NotRegistered => "it is not registered",
            Ineligibility::ShuttingDown => "it is shutting down",
            Ineligibility::Fenced => "it is fenced",
            Ineligibility::OldEpoch => "its broker epoch is stale",
        })
    }
}

/// Why something that was asked for is not done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The name cannot be a topic's.
    #[error(transparent)]
    BadName(#[from] TopicNameError),
    /// It differs from another topic's only in `.` and `_`, which would give them the same name in metrics.
    #[error("Topic '{name}' collides with existing topic: {other}")]
    Collision {
        /// The name.
        name: String,
        /// The topic that has nearly the same.
        other: TopicName,
    },
    /// Its partitions would have the folders of another topic's.
    #[error("Topic '{name}' collides with existing topic: {other}. The broker's file system is case-insensitive.")]
    SameFolders {
        /// The name.
        name: String,
        /// The topic that has it in another case.
        other: String,
    },
    /// The name is the broker's own.
    #[error("Creation of internal topic {name} is prohibited.")]
    Reserved {
        /// The name.
        name: String,
    },
    /// There is such a topic.
    #[error("Topic '{name}' already exists.")]
    Exists {
        /// The name.
        name: String,
    },
    /// There is no such topic.
    #[error("The topic '{name}' does not exist.")]
    UnknownTopic {
        /// The name.
        name: String,
    },
    /// There is no topic of that id.
    #[error("This server does not host a topic with ID {id}.")]
    UnknownTopicId {
        /// The id.
        id: TopicId,
    },
    /// Something was asked for twice in one request.
    #[error("{what} appears more than once in the request.")]
    Twice {
        /// What.
        what: String,
    },
    /// A count of partitions that cannot be.
    #[error("Number of partitions was set to an invalid non-positive value.")]
    PartitionsNotPositive,
    /// A topic never gets fewer partitions.
    #[error("Topic '{topic}' currently has {now} partition(s); {asked} would not be an increase.")]
    NoIncrease {
        /// The topic.
        topic: String,
        /// How many it has.
        now: i32,
        /// How many were asked for.
        asked: i32,
    },
    /// Groups and transactions find their partition of such a topic by the number of all.
    #[error("Cannot add partitions to internal topic {name}: existing group and transaction state would no longer be found.")]
    FixedPartitions {
        /// The topic.
        name: String,
    },
    /// More partitions than one request may make.
    #[error("Cannot create {asked} partitions in one request; the limit is {}.", limits::PARTITIONS_PER_REQUEST_MAX)]
    TooManyPartitions {
        /// How many were asked for.
        asked: usize,
    },
    /// The filters of one request mean the same rules over and over.
    #[error("Earlier filters matched more than {} ACLs repeatedly; send this filter in a separate request.", limits::ACLS_REPEATED_MAX)]
    TooManyMatches,
    /// A count of replicas that cannot be.
    #[error("Replication factor must be larger than 0, or -1 to use the default value.")]
    ReplicationNotPositive,
    /// More replicas than nodes.
    #[error(
        "Unable to replicate the partition {asked} time(s): The target replication factor of {asked} cannot be reached because only {nodes} broker(s) are registered."
    )]
    TooFewNodes {
        /// Replicas asked for.
        asked: i16,
        /// Nodes there are.
        nodes: usize,
    },
    /// Replicas on nodes of which none is there now.
    #[error("All brokers assigned to partition {partition} are fenced or in controlled shutdown.")]
    NobodyActive {
        /// The partition.
        partition: i32,
    },
    /// Both a count and places were given.
    #[error("{what} must be -1 when a manual partition assignment is given.")]
    CountAndAssignment {
        /// Which count.
        what: &'static str,
    },
    /// Places that cannot be.
    #[error("{why}")]
    BadAssignment {
        /// Why not.
        why: String,
    },
    /// A setting that cannot be.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A setting of a node that cannot be.
    #[error("{0}")]
    BrokerConfig(ConfigError),
    /// A null value in a new topic's settings.
    #[error("Null value not supported for topic config: {name}")]
    NullSetting {
        /// The key.
        name: String,
    },
    /// A null value where one must be.
    #[error("Null value not supported for : {name}")]
    NullValue {
        /// The key.
        name: String,
    },
    /// Adding to something that is no list.
    #[error("Can't {operation} to key {name} because its type is not LIST.")]
    NotAList {
        /// APPEND or SUBTRACT.
        operation: &'static str,
        /// The key.
        name: String,
    },
    /// A key that only a start can set.
    #[error("Cannot update these configs dynamically: [{name}]")]
    NotDynamic {
        /// The key.
        name: String,
    },
    /// A key that has one value in the whole cluster.
    #[error("Broker-level {name} cannot be altered: the controller uses it for leader election. Set it for all brokers, or for a topic.")]
    OfAllNodes {
        /// The key.
        name: &'static str,
    },
    /// A resource without its name.
    #[error("The {what} name must not be empty.")]
    NoName {
        /// The kind of resource.
        what: &'static str,
    },
    /// No node of that id.
    #[error("Unexpected broker id {id}: no such broker is registered.")]
    UnknownBroker {
        /// The id.
        id: BrokerId,
    },
    /// Another process is that node, and is not fenced.
    #[error("Another broker is registered with the broker id {id}. After a restart, this clears when the controller fences the old one.")]
    DuplicateRegistration {
        /// The id.
        id: BrokerId,
    },
    /// No node of that id (keys of the controller, where the code differs from that of settings).
    #[error("Broker ID {id} is not currently registered.")]
    NotRegistered {
        /// The id.
        id: BrokerId,
    },
    /// A cluster has a node.
    #[error("Broker {id} is the only broker in the cluster.")]
    LastBroker {
        /// The id.
        id: BrokerId,
    },
    /// A node that runs would lose what it has.
    #[error("Broker {id} is running and has replicas: reassign them or stop the broker before unregistering it.")]
    HasReplicas {
        /// The id.
        id: BrokerId,
    },
    /// What was said under an older registration.
    #[error("Expected broker epoch {now}, but got broker epoch {given} of broker {id}.")]
    StaleBrokerEpoch {
        /// The node.
        id: BrokerId,
        /// The epoch given.
        given: BrokerEpoch,
        /// The epoch of its registration.
        now: BrokerEpoch,
    },
    /// The leader knows an epoch that this controller does not: it is probably no controller any more.
    #[error("The leader's epochs are newer than this controller's.")]
    NewerThanController,
    /// Another leader has been elected since.
    #[error("The leader epoch {given} is fenced; the current epoch is {now}.")]
    FencedLeaderEpoch {
        /// The epoch given.
        given: LeaderEpoch,
        /// The epoch now.
        now: LeaderEpoch,
    },
    /// Somebody who does not lead the partition proposed an ISR.
    #[error("Broker {from} does not lead this partition.")]
    NotTheLeader {
        /// Who.
        from: BrokerId,
    },
    /// The partition has changed since.
    #[error("The partition epoch {given} is stale; the current epoch is {now}.")]
    OldPartitionEpoch {
        /// The epoch given.
        given: i32,
        /// The epoch now.
        now: i32,
    },
    /// An ISR that cannot be: a member that is no replica, or twice in it, or the leader not in it.
    #[error("The proposed ISR {isr:?} must consist of distinct replicas of the partition and include the leader.")]
    BadIsr {
        /// Its members.
        isr: Vec<BrokerId>,
    },
    /// A member of a proposed ISR is fenced, about to go, or has started again.
    #[error("Broker {id} is not eligible for the ISR: {why}.")]
    Ineligible {
        /// The member.
        id: BrokerId,
        /// Why not.
        why: Ineligibility,
    },
    /// Nothing to take back.
    #[error("No partition reassignment is in progress.")]
    NoReassignment,
    /// Another number of replicas where that was forbidden.
    #[error("The replication factor is changed from {now} to {asked}.")]
    ReplicationChanges {
        /// How many there are.
        now: usize,
        /// How many were asked for.
        asked: usize,
    },
    /// Nobody could lead afterwards without a loss.
    #[error("Cannot reassign partition {topic}-{partition}: it would require an unclean leader election.")]
    ReassignmentUnclean {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
    },
    /// There is no such partition.
    #[error("No such partition as {topic}-{partition}")]
    UnknownPartition {
        /// The topic, as it was named.
        topic: String,
        /// The partition, as it was named.
        partition: i32,
    },
    /// The right replica leads already.
    #[error("Leader election not needed for topic partition.")]
    ElectionNotNeeded,
    /// The preferred replica is not in sync.
    #[error("The preferred leader was not available.")]
    PreferredNotAvailable,
    /// No replica can lead.
    #[error("No live replica is eligible to become leader.")]
    NobodyCanLead,
    /// `delete.topic.enable` is off.
    #[error("Topic deletion is disabled.")]
    DeletionDisabled,
}
