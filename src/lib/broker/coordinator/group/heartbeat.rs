//! The parts of a heartbeat request that consumer groups and streams groups have in common.

use super::ids::Generation;

/// The meaning of a heartbeat's member epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatKind {
    /// Epoch 0: join or rejoin the group.
    Join,
    /// A regular heartbeat in this epoch.
    Report(Generation),
    /// Epoch −1: leave the group.
    Leave,
    /// Epoch −2: a static member leaves temporarily.
    Pause,
}

impl HeartbeatKind {
    /// Interprets a request's member epoch. Returns `None` below −2.
    pub fn of(epoch: i32) -> Option<HeartbeatKind> {
        match epoch {
            0 => Some(HeartbeatKind::Join),
            -1 => Some(HeartbeatKind::Leave),
            -2 => Some(HeartbeatKind::Pause),
            _ => Generation::new(epoch).map(HeartbeatKind::Report),
        }
    }
}

/// Why a heartbeat request is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHeartbeat {
    /// The group id is empty.
    #[error("GroupId can't be empty.")]
    Group,
    /// The member id is empty.
    #[error("MemberId can't be empty.")]
    Member,
    /// The instance id is empty.
    #[error("InstanceId can't be empty.")]
    Instance,
    /// The rack id is empty.
    #[error("RackId can't be empty.")]
    Rack,
    /// An epoch below −2.
    #[error("MemberEpoch is invalid: use 0 to join, -1 to leave, or -2 to leave temporarily.")]
    Epoch,
    /// A member without an instance id tried to leave temporarily.
    #[error("InstanceId can't be null for a member that leaves with epoch -2.")]
    Pause,
    /// A joining member sent no rebalance timeout.
    #[error("RebalanceTimeoutMs must be provided in the first request.")]
    RebalanceTimeout,
    /// A joining member did not send an empty list of owned partitions.
    #[error("TopicPartitions must be empty when (re-)joining.")]
    Holds,
    /// A joining member sent no subscription.
    #[error(
        "Either SubscribedTopicNames or SubscribedTopicRegex must be set in the first request."
    )]
    Subscription,
    /// A joining member of a streams group did not send empty lists of tasks.
    #[error("ActiveTasks, StandbyTasks and WarmupTasks must be empty when (re-)joining.")]
    Tasks,
    /// Only some of the three lists of tasks were sent.
    #[error("ActiveTasks, StandbyTasks and WarmupTasks must be sent together or not at all.")]
    TaskLists,
    /// A reported task does not exist.
    #[error("The member reports a task that the group's topology does not have.")]
    UnknownTask,
    /// A joining member sent no topology, or another member sent one.
    #[error("Topology must be set when (re-)joining, and only then.")]
    Topology,
    /// A topology subscribes to a regex.
    #[error(
        "A streams group cannot read topics by a regular expression: name them, or set \
         group.protocol=classic."
    )]
    SourceRegex,
    /// A joining member's topology is not the group's.
    #[error(
        "The group has another topology, which cannot be updated: stop all instances and delete \
         the group, or use a new application.id. Deleting a group deletes its offsets."
    )]
    TopologyChanged,
    /// The client tags exceed their limit.
    #[error("ClientTags must not exceed 64 KiB.")]
    Tags,
}
