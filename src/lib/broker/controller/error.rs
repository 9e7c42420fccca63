//! The errors with which the controller rejects commands. Their messages are sent to clients.

use std::fmt;

use crate::config::ConfigError;
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, TopicId, TopicName, TopicNameError, limits,
};

/// Why a broker may not join an ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ineligibility {
    /// It is not registered.
    NotRegistered,
    /// It is in controlled shutdown.
    ShuttingDown,
    /// It is fenced.
    Fenced,
    /// It has restarted since the leader learned its epoch.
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

/// Why the controller rejected a command or one of its items.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControllerError {
    /// The topic name is invalid.
    #[error(transparent)]
    BadName(#[from] TopicNameError),
    /// The name differs from an existing one only in `.` and `_`, so both topics would have the
    /// same metric name.
    #[error("Topic '{name}' collides with existing topic: {other}")]
    Collision {
        /// The name.
        name: String,
        /// The existing topic.
        other: TopicName,
    },
    /// The name differs from an existing one only in case, so both topics would use the same
    /// directories.
    #[error(
        "Topic '{name}' collides with existing topic: {other}. The broker's file system is \
         case-insensitive."
    )]
    SameDirectories {
        /// The name.
        name: String,
        /// The existing topic.
        other: String,
    },
    /// The name is reserved for internal use.
    #[error("Creation of internal topic {name} is prohibited.")]
    Reserved {
        /// The name.
        name: String,
    },
    /// The topic already exists.
    #[error("Topic '{name}' already exists.")]
    Exists {
        /// The name.
        name: String,
    },
    /// The topic does not exist.
    #[error("The topic '{name}' does not exist.")]
    UnknownTopic {
        /// The name.
        name: String,
    },
    /// No topic has this id.
    #[error("This server does not host a topic with ID {id}.")]
    UnknownTopicId {
        /// The id.
        id: TopicId,
    },
    /// An item appears more than once in the request.
    #[error("{what} appears more than once in the request.")]
    Twice {
        /// A description of the item.
        what: String,
    },
    /// The partition count is zero or negative.
    #[error("Number of partitions was set to an invalid non-positive value.")]
    PartitionsNotPositive,
    /// The requested partition count is not higher than the current one.
    #[error(
        "Topic '{topic}' currently has {now} partition(s); {requested} would not be an increase."
    )]
    NoIncrease {
        /// The topic.
        topic: String,
        /// The current count.
        now: i32,
        /// The requested count.
        requested: i32,
    },
    /// An internal topic cannot grow, because groups and transactions are mapped to partitions by
    /// its partition count.
    #[error(
        "Cannot add partitions to internal topic {name}: existing group and transaction state \
         would no longer be found."
    )]
    FixedPartitions {
        /// The topic.
        name: String,
    },
    /// The request would create too many partitions.
    #[error(
        "Cannot create {requested} partitions in one request; the limit is {}.",
        limits::PARTITIONS_PER_REQUEST_MAX
    )]
    TooManyPartitions {
        /// The requested count.
        requested: usize,
    },
    /// The filters of one request match the same ACLs too many times.
    #[error(
        "Earlier filters matched more than {} ACLs repeatedly; send this filter in a separate \
         request.",
        limits::ACLS_REPEATED_MAX
    )]
    TooManyMatches,
    /// The replication factor is zero or negative.
    #[error("Replication factor must be larger than 0, or -1 to use the default value.")]
    ReplicationNotPositive,
    /// The replication factor exceeds the number of brokers.
    #[error(
        "Unable to replicate the partition {requested} time(s): The target replication factor of \
         {requested} cannot be reached because only {nodes} broker(s) are registered and not \
         cordoned."
    )]
    TooFewNodes {
        /// The requested replication factor.
        requested: i16,
        /// The number of registered brokers that are not cordoned.
        nodes: usize,
    },
    /// None of a new partition's replicas is on an active broker.
    #[error("All brokers assigned to partition {partition} are fenced or in controlled shutdown.")]
    NoActiveReplica {
        /// The partition.
        partition: i32,
    },
    /// The request has both a count and a manual assignment.
    #[error("{what} must be -1 when a manual partition assignment is given.")]
    CountAndAssignment {
        /// Which count.
        what: &'static str,
    },
    /// The replica assignment is invalid.
    #[error("{why}")]
    BadAssignment {
        /// The message.
        why: String,
    },
    /// A topic or group config is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A broker config is invalid.
    #[error("{0}")]
    BrokerConfig(ConfigError),
    /// A config of a new topic has a null value.
    #[error("Null value not supported for topic config: {name}")]
    NullSetting {
        /// The key.
        name: String,
    },
    /// A config change has a null value.
    #[error("Null value not supported for : {name}")]
    NullValue {
        /// The key.
        name: String,
    },
    /// APPEND or SUBTRACT was used on a config that is not a list.
    #[error("Can't {operation} to key {name} because its type is not LIST.")]
    NotAList {
        /// APPEND or SUBTRACT.
        operation: &'static str,
        /// The key.
        name: String,
    },
    /// The config can only be set at startup.
    #[error("Cannot update these configs dynamically: [{name}]")]
    NotDynamic {
        /// The key.
        name: String,
    },
    /// The config cannot be set for a single broker.
    #[error(
        "Broker-level {name} cannot be altered: the controller uses it for leader election. Set \
         it for all brokers, or for a topic."
    )]
    OfAllNodes {
        /// The key.
        name: &'static str,
    },
    /// The resource name is empty.
    #[error("The {what} name must not be empty.")]
    NoName {
        /// The kind of resource.
        what: &'static str,
    },
    /// A config change names a broker that is not registered.
    #[error("Unexpected broker id {id}: no such broker is registered.")]
    UnknownBroker {
        /// The id.
        id: BrokerId,
    },
    /// Another process is registered with this broker id and is not fenced.
    #[error(
        "Another broker is registered with the broker id {id}. After a restart, this clears when \
         the controller fences the old one."
    )]
    DuplicateRegistration {
        /// The id.
        id: BrokerId,
    },
    /// The broker is not registered. This has a different error code than `UnknownBroker`.
    #[error("Broker ID {id} is not currently registered.")]
    NotRegistered {
        /// The id.
        id: BrokerId,
    },
    /// The last broker cannot be unregistered.
    #[error("Broker {id} is the only broker in the cluster.")]
    LastBroker {
        /// The id.
        id: BrokerId,
    },
    /// A running broker that has replicas cannot be unregistered.
    #[error(
        "Broker {id} is running and has replicas: reassign them or stop the broker before \
         unregistering it."
    )]
    HasReplicas {
        /// The id.
        id: BrokerId,
    },
    /// The broker epoch is not that of the current registration.
    #[error("Expected broker epoch {now}, but got broker epoch {given} of broker {id}.")]
    StaleBrokerEpoch {
        /// The broker.
        id: BrokerId,
        /// The epoch given.
        given: BrokerEpoch,
        /// The current epoch.
        now: BrokerEpoch,
    },
    /// The leader knows a newer epoch than this controller, which has probably been replaced.
    #[error("The leader's epochs are newer than this controller's.")]
    NewerThanController,
    /// Another leader has been elected since.
    #[error("The leader epoch {given} is fenced; the current epoch is {now}.")]
    FencedLeaderEpoch {
        /// The epoch given.
        given: LeaderEpoch,
        /// The current epoch.
        now: LeaderEpoch,
    },
    /// An ISR change came from a broker that is not the leader.
    #[error("Broker {from} does not lead this partition.")]
    NotTheLeader {
        /// The sender.
        from: BrokerId,
    },
    /// The partition has changed since the proposal was made.
    #[error("The partition epoch {given} is stale; the current epoch is {now}.")]
    OldPartitionEpoch {
        /// The epoch given.
        given: i32,
        /// The current epoch.
        now: i32,
    },
    /// The proposed ISR has a duplicate or a broker that is not a replica, or it lacks the leader.
    #[error(
        "The proposed ISR {isr:?} must consist of distinct replicas of the partition and include \
         the leader."
    )]
    BadIsr {
        /// The proposed ISR's members.
        isr: Vec<BrokerId>,
    },
    /// A member of the proposed ISR is unregistered, fenced, shutting down or has restarted.
    #[error("Broker {id} is not eligible for the ISR: {why}.")]
    Ineligible {
        /// The member.
        id: BrokerId,
        /// The reason.
        why: Ineligibility,
    },
    /// There is no reassignment to cancel.
    #[error("No partition reassignment is in progress.")]
    NoReassignment,
    /// The reassignment would change the replication factor, which the request forbids.
    #[error("The replication factor is changed from {now} to {requested}.")]
    ReplicationChanges {
        /// The current replication factor.
        now: usize,
        /// The requested replication factor.
        requested: usize,
    },
    /// The reassignment would remove every replica that can be elected without data loss.
    #[error(
        "Cannot reassign partition {topic}-{partition}: it would require an unclean leader \
         election."
    )]
    ReassignmentUnclean {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
    },
    /// There is no such partition.
    #[error("No such partition as {topic}-{partition}")]
    UnknownPartition {
        /// The requested topic name.
        topic: String,
        /// The requested partition index.
        partition: i32,
    },
    /// The election would not change the leader.
    #[error("Leader election not needed for topic partition.")]
    ElectionNotNeeded,
    /// The preferred replica is not in sync.
    #[error("The preferred leader was not available.")]
    PreferredNotAvailable,
    /// No replica can lead.
    #[error("No live replica is eligible to become leader.")]
    NoEligibleLeader,
    /// `delete.topic.enable` is off.
    #[error("Topic deletion is disabled.")]
    DeletionDisabled,
}
