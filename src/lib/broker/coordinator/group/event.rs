//! The interface of the group coordinator: its input events, replies, effects and errors.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::cluster::ClusterView;
use super::consumer::{Assignor, ConsumerHeartbeat, ConsumerHeartbeatReply};
use super::heartbeat::InvalidHeartbeat;
use super::ids::{Generation, InstanceId, MemberId, Protocol};
use super::record::{Committed, Record};
use super::streams::{InvalidTopology, StreamsHeartbeat, StreamsHeartbeatReply};
use crate::types::{GroupId, Tick, TopicId, TopicName, TopicPartition, WallMs};

/// The current time on both clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// Monotonic time, for deadlines.
    pub tick: Tick,
    /// Wall-clock time, for records.
    pub wall: WallMs,
}

/// A request id that the caller chooses. The reply carries the same id.
pub type Ticket = u64;

/// The id of an append. Ids increase within one coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AppendId(pub(super) u64);

/// The coordinator's config (Kafka's `group.*` and `offsets.*` keys).
#[derive(Clone, Debug)]
pub struct GroupCoordinatorConfig {
    /// `group.min.session.timeout.ms`
    pub session_timeout_ms_min: u64,
    /// `group.max.session.timeout.ms`
    pub session_timeout_ms_max: u64,
    /// `group.initial.rebalance.delay.ms`: how long the first rebalance of a group waits for more
    /// members.
    pub initial_rebalance_delay_ms: u64,
    /// `group.max.size`
    pub members_max: usize,
    /// How long a new member's JoinGroup may wait before the member is removed (Kafka's
    /// `NewMemberJoinTimeoutMs`).
    pub new_member_join_timeout_ms: u64,
    /// `group.consumer.max.size`
    pub consumers_max: usize,
    /// `group.streams.max.size`
    pub streams_members_max: usize,
    /// `group.consumer.assignors`, the default first.
    pub assignors: Vec<Assignor>,
    /// `group.consumer.migration.policy`
    pub migration: MigrationPolicy,
    /// `offset.metadata.max.bytes`, which Kafka counts in UTF-16 units.
    pub offset_metadata_len_max: usize,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: u64,
}

/// The migrations that are allowed for groups with members (`group.consumer.migration.policy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MigrationPolicy {
    /// From the classic protocol to the consumer protocol.
    pub upgrades: bool,
    /// From the consumer protocol to the classic protocol.
    pub downgrades: bool,
}

impl Default for GroupCoordinatorConfig {
    /// Kafka's defaults, except that there is no initial rebalance delay.
    fn default() -> GroupCoordinatorConfig {
        GroupCoordinatorConfig {
            session_timeout_ms_min: 6_000,
            session_timeout_ms_max: 1_800_000,
            initial_rebalance_delay_ms: 0,
            members_max: usize::MAX,
            new_member_join_timeout_ms: 300_000,
            consumers_max: usize::MAX,
            streams_members_max: usize::MAX,
            assignors: vec![Assignor::Uniform, Assignor::Range],
            migration: MigrationPolicy { upgrades: true, downgrades: true },
            offset_metadata_len_max: 4_096,
            offsets_retention_ms: 7 * 24 * 3_600_000,
        }
    }
}

/// An input to the coordinator.
#[derive(Clone, Debug)]
pub enum Event {
    /// A JoinGroup request.
    Join(Ticket, Join),
    /// A SyncGroup request.
    Sync(Ticket, Sync),
    /// A Heartbeat request of the classic protocol.
    Heartbeat(Ticket, MemberRef),
    /// A LeaveGroup request.
    Leave(Ticket, GroupId, Vec<LeavingMember>),
    /// A ConsumerGroupHeartbeat request.
    ConsumerHeartbeat(Ticket, Box<ConsumerHeartbeat>),
    /// A StreamsGroupHeartbeat request.
    StreamsHeartbeat(Ticket, Box<StreamsHeartbeat>),
    /// The cluster metadata has changed.
    Cluster(Arc<ClusterView>),
    /// An OffsetCommit or TxnOffsetCommit request.
    Commit(Ticket, CommitOffsets),
    /// A transaction marker must be written to this partition.
    EndTransaction(Ticket, EndTransaction),
    /// A request to delete a group.
    Delete(Ticket, GroupId),
    /// An OffsetDelete request.
    DeleteOffsets(Ticket, GroupId, Vec<TopicPartition>),
    /// These topics were deleted, so their offsets must be deleted too. Topics with the same names
    /// may exist again.
    TopicsGone(Vec<(TopicName, TopicId)>),
    /// The clients that sent these requests have disconnected.
    Disconnected(BTreeSet<Ticket>),
    /// The deadline from `super::Groups::next_deadline` may have passed.
    TimePassed,
    /// Runs the periodic check for expired offsets (`offsets.retention.check.interval.ms`).
    ExpireOffsets,
    /// This append and all before it are committed.
    Committed(AppendId),
    /// This append is in the log, but the wait for its replication has failed. [`Event::Committed`]
    /// still follows if it commits under this coordinator, which is possible even after the node
    /// was isolated.
    Late(AppendId, AppendFailure),
    /// This append was not written.
    Rejected(AppendId, AppendFailure),
}

/// An action for the caller. Actions must be carried out in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Append these records as one batch, then report [`Event::Committed`] or [`Event::Rejected`].
    /// [`Event::Late`] may come first.
    Append(AppendId, Vec<Record>),
    /// Like `Append`, but as part of the transaction that the current event refers to.
    AppendInTransaction(AppendId, Vec<Record>),
    /// Like `Append`, but for the marker that ends the transaction that the current event refers
    /// to.
    AppendMarker(AppendId),
    /// Respond to the request with this ticket.
    Reply(Ticket, Reply),
    /// Log that a member was removed without having asked to leave.
    Expelled(GroupId, MemberId, Expulsion),
}

/// Why a member was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expulsion {
    /// The member's session expired.
    Silent,
    /// It did not rejoin, sync or revoke its partitions within the rebalance timeout.
    Late,
}

/// The end of a transaction.
#[derive(Clone, Copy, Debug)]
pub struct EndTransaction {
    /// The producer.
    pub producer_id: i64,
    /// Whether the transaction commits or aborts.
    pub commits: bool,
}

/// A JoinGroup request.
#[derive(Clone, Debug)]
pub struct Join {
    /// The group.
    pub group: GroupId,
    /// The member id, or `None` if the member has none yet.
    pub member: Option<MemberId>,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address, with a leading slash as in Kafka.
    pub client_host: Arc<str>,
    /// The session timeout in milliseconds. A value outside the configured range is rejected.
    pub session_timeout_ms: i32,
    /// How long the member may take to rejoin. `None` means the session timeout.
    pub rebalance_timeout_ms: Option<u64>,
    /// The protocol type, such as `consumer`.
    pub protocol_type: Arc<str>,
    /// The supported protocols, in order of preference.
    pub protocols: Vec<Protocol>,
    /// Whether a member without an id is only given one, and must then join again (KIP-394, from
    /// version 4).
    pub id_first: bool,
    /// Whether the member understands the `SkipAssignment` flag (KIP-814, from version 9).
    pub may_skip_assignment: bool,
    /// A unique suffix for the member id, in case a new one is needed.
    pub fresh: Arc<str>,
}

/// The group, member and generation that a request claims to come from.
#[derive(Clone, Debug)]
pub struct MemberRef {
    /// The group.
    pub group: GroupId,
    /// The member id, if the request has one.
    pub member: Option<MemberId>,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The generation or member epoch. `None` for a client that is not a member.
    pub generation: Option<Generation>,
}

impl MemberRef {
    /// Returns the identity with which an operator commits offsets although the group has members.
    /// No client can claim it, because an empty member id in a request means none.
    pub(crate) fn operator(group: GroupId) -> MemberRef {
        MemberRef { group, member: Some(MemberId::new("")), instance: None, generation: None }
    }

    pub(super) fn is_operator(&self) -> bool {
        self.member == Some(MemberId::new("")) && self.generation.is_none()
    }

    /// Whether the request has no member id, instance id or generation.
    pub(super) fn is_anonymous(&self) -> bool {
        self.member.is_none() && self.instance.is_none() && self.generation.is_none()
    }
}

/// A SyncGroup request.
#[derive(Clone, Debug)]
pub struct Sync {
    /// The sender.
    pub sender: MemberRef,
    /// The protocol type that the member expects.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol that the member expects.
    pub protocol: Option<Arc<str>>,
    /// Whether `protocol_type` and `protocol` are required (from version 5).
    pub must_name_protocol: bool,
    /// The assignment of each member. Only the leader sends these.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// One member in a LeaveGroup request.
#[derive(Clone, Debug)]
pub struct LeavingMember {
    /// The member id. `None` removes a static member by its instance id.
    pub member: Option<MemberId>,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// Why it leaves, in the client's words (KIP-800).
    pub reason: Option<String>,
}

/// A request to commit offsets.
#[derive(Clone, Debug)]
pub struct CommitOffsets {
    /// The sender. A simple consumer or an admin tool has no member id and no generation.
    pub sender: MemberRef,
    /// Whether the client understands GROUP_ID_NOT_FOUND and member epochs (from version 9, or
    /// version 6 of TxnOffsetCommit).
    pub knows_missing_groups: bool,
    /// The requested retention time (up to version 4).
    pub retention_ms: Option<u64>,
    /// The producer, for a transactional commit. The caller has verified the transaction with its
    /// coordinator.
    pub producer_id: Option<i64>,
    /// The offsets.
    pub offsets: Vec<OffsetToCommit>,
}

/// One offset to commit.
#[derive(Clone, Debug)]
pub struct OffsetToCommit {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset and its metadata. The coordinator sets the timestamps.
    pub committed: Committed,
}

/// Why a request was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The group id is empty.
    #[error("the group id must not be empty")]
    InvalidGroupId,
    /// A session timeout outside `group.min.session.timeout.ms` to `group.max.session.timeout.ms`.
    #[error("the session timeout is out of range")]
    InvalidSessionTimeout,
    /// The protocol type differs from the group's, or no protocol is supported by all members.
    #[error("the group uses a different protocol")]
    InconsistentProtocol,
    /// The member must join again with the id in the response.
    #[error("the member must rejoin with its assigned member id")]
    MemberIdRequired,
    /// The member is not in the group.
    #[error("no such member")]
    UnknownMember,
    /// The generation is not the current one.
    #[error("the generation id is not the group's current generation")]
    IllegalGeneration,
    /// Another member has taken over the instance id.
    #[error("another member is using this group.instance.id")]
    FencedInstance,
    /// The member must rejoin.
    #[error("the group is rebalancing")]
    RebalanceInProgress,
    /// The group has reached its maximum size.
    #[error("the group is full")]
    GroupFull,
    /// The group has members.
    #[error("the group is not empty")]
    NonEmptyGroup,
    /// No such group.
    #[error("no such group")]
    GroupNotFound,
    /// The offsets cannot be deleted, because a member subscribes to the topic.
    #[error("the group is subscribed to the topic")]
    SubscribedToTopic,
    /// The offset metadata exceeds `offset.metadata.max.bytes`.
    #[error("the offset metadata is too large")]
    MetadataTooLarge,
    /// The group has another type, and cannot be converted.
    #[error("the group id belongs to a group of another protocol")]
    OtherGroupType,
    /// The topology of a StreamsGroupHeartbeat request can never run.
    #[error("{0}")]
    InvalidTopology(InvalidTopology),
    /// A ConsumerGroupHeartbeat or StreamsGroupHeartbeat request is invalid.
    #[error("{0}")]
    InvalidHeartbeat(InvalidHeartbeat),
    /// A heartbeat has the wrong member epoch.
    #[error("the member epoch is fenced: the member must give up its partitions and rejoin")]
    FencedEpoch,
    /// An offset commit or fetch has the wrong member epoch.
    #[error("the member epoch is stale")]
    StaleEpoch,
    /// A member of a consumer group committed with a request version that has no member epoch.
    #[error("members of this group must use OffsetCommit version 9 or later")]
    MemberEpochUnsupported,
    /// The instance id is still in use.
    #[error("another member is using this group.instance.id and has not left the group")]
    UnreleasedInstance,
    /// The requested assignor is not enabled.
    #[error("the coordinator does not support this assignor: see group.consumer.assignors")]
    UnsupportedAssignor,
    /// The subscription regex is invalid or too large.
    #[error("SubscribedTopicRegex is not a valid regular expression")]
    InvalidPattern,
    /// The classic group cannot be converted to a consumer group.
    #[error("the group's members use the classic protocol and cannot be upgraded")]
    CannotUpgrade,
    /// The group is being deleted.
    #[error("the group is being deleted")]
    Dead,
    /// The records could not be written.
    #[error("the records were not committed: {0}")]
    NotCommitted(AppendFailure),
}

/// Why an append failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendFailure {
    /// This node no longer leads the partition.
    #[error("this broker is no longer the partition leader")]
    NotLeader,
    /// There are too few in-sync replicas, or replication timed out.
    #[error("not enough in-sync replicas, or replication timed out")]
    NotReplicated,
    /// The records exceed the maximum batch size.
    #[error("the maximum batch size was exceeded")]
    TooLarge,
    /// The disk write failed.
    #[error("the disk write failed")]
    Storage,
    /// The partition has seen a newer producer epoch.
    #[error("the producer was fenced by a newer epoch")]
    OldProducer,
    /// The partition has seen a newer transaction coordinator epoch.
    #[error("the transaction coordinator was fenced by a newer epoch")]
    OldCoordinator,
    /// The producer has no open transaction in the partition.
    #[error("the transaction is not open")]
    NoTransaction,
}

/// The reply to a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Event::Join`].
    Join(Result<JoinReply, JoinRejection>),
    /// To [`Event::Sync`].
    Sync(Result<SyncReply, GroupError>),
    /// To [`Event::Heartbeat`].
    Heartbeat(Result<(), GroupError>),
    /// To [`Event::Leave`], with one result per member.
    Leave(Result<Vec<Result<(), GroupError>>, GroupError>),
    /// To [`Event::ConsumerHeartbeat`].
    ConsumerHeartbeat(Result<ConsumerHeartbeatReply, GroupError>),
    /// To [`Event::StreamsHeartbeat`].
    StreamsHeartbeat(Result<Box<StreamsHeartbeatReply>, GroupError>),
    /// To [`Event::Commit`], with one result per offset.
    Commit(Result<Vec<Result<(), GroupError>>, GroupError>),
    /// To [`Event::EndTransaction`].
    EndTransaction(Result<(), GroupError>),
    /// To [`Event::Delete`].
    Delete(Result<(), GroupError>),
    /// To [`Event::DeleteOffsets`], with one result per partition.
    DeleteOffsets(Result<Vec<Result<(), GroupError>>, GroupError>),
}

/// A successful JoinGroup response.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinReply {
    /// The generation that the member has joined.
    pub generation: Generation,
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The selected protocol.
    pub protocol: Option<Arc<str>>,
    /// The group leader, or `None` if the coordinator computes the assignment.
    pub leader: Option<MemberId>,
    /// Whether the leader must skip computing an assignment.
    pub skip_assignment: bool,
    /// The member's own id.
    pub member: MemberId,
    /// All members, for the leader. Empty for the others.
    pub members: Vec<JoinedMember>,
}

/// A member as it is reported to the group leader.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinedMember {
    /// The member's id.
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The member's metadata for the selected protocol.
    pub metadata: Bytes,
}

/// A failed JoinGroup response.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinRejection {
    /// The member id, if any. With [`GroupError::MemberIdRequired`], this is the newly assigned id.
    pub member: Option<MemberId>,
    /// The error.
    pub error: GroupError,
}

/// A successful SyncGroup response.
#[derive(Clone, Debug, PartialEq)]
pub struct SyncReply {
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The selected protocol.
    pub protocol: Option<Arc<str>>,
    /// The member's encoded assignment.
    pub assignment: Bytes,
}

/// The state of a group, as Kafka reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// No members.
    Empty,
    /// Waiting for members to join.
    PreparingRebalance,
    /// Waiting for the leader's assignment.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
    /// The topics of a streams group are missing or wrongly partitioned.
    NotReady,
    /// A new target assignment is pending.
    Assigning,
    /// Members are converging on the target assignment.
    Reconciling,
    /// Being deleted.
    Dead,
}

impl GroupState {
    /// Returns Kafka's name for the state.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
            GroupState::NotReady => "NotReady",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::Dead => "Dead",
        }
    }
}

/// The protocol by which a group is managed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupType {
    /// One of the members computes the assignment.
    Classic,
    /// The coordinator assigns partitions (KIP-848).
    Consumer,
    /// The coordinator assigns tasks (KIP-1071).
    Streams,
}

impl GroupType {
    /// Returns Kafka's name for the type.
    pub fn name(self) -> &'static str {
        match self {
            GroupType::Classic => "classic",
            GroupType::Consumer => "consumer",
            GroupType::Streams => "streams",
        }
    }
}

/// One group in a ListGroups response.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupListing {
    /// The group id.
    pub group: GroupId,
    /// The group's type.
    pub group_type: GroupType,
    /// The protocol type. Empty for a group that only stores offsets.
    pub protocol_type: Arc<str>,
    /// The group's state.
    pub state: GroupState,
    /// The number of members of either protocol.
    pub members_count: usize,
}

/// The description of a classic group.
#[derive(Clone, Debug, PartialEq)]
pub struct ClassicGroupDescription {
    /// The group's state.
    pub state: GroupState,
    /// The protocol type. Empty for a group that only stores offsets.
    pub protocol_type: Arc<str>,
    /// The selected protocol, if the group is stable.
    pub protocol: Option<Arc<str>>,
    /// The group's members.
    pub members: Vec<DescribedMember>,
}

/// The description of a member of a classic group.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedMember {
    /// The member's id.
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// The member's metadata for the selected protocol. Empty unless the group is stable.
    pub metadata: Bytes,
    /// The member's encoded assignment.
    pub assignment: Bytes,
}
