//! The records that the group coordinator stores. `codec.rs` converts them to Kafka's formats.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::cluster::TopicIdPartition;
use super::consumer::{ConsumerGroupRecord, ConsumerRecord, CurrentRecord};
use super::ids::{Generation, InstanceId, MemberId};
use super::membership::TargetsRecord;
use super::streams::StreamsRecord;
use crate::types::{GroupId, LeaderEpoch, TopicId, TopicPartition, WallMs};

/// One record of `__consumer_offsets`. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A classic group with its members.
    Group(GroupId, Option<GroupRecord>),
    /// A committed offset.
    Offset(GroupId, TopicPartition, Option<Committed>),
    /// The metadata of a consumer group. It gets a tombstone when the group is deleted or
    /// downgraded.
    Consumers(GroupId, Option<ConsumerGroupRecord>),
    /// The metadata and subscription of a member of a consumer group.
    Consumer(GroupId, MemberId, Option<Box<ConsumerRecord>>),
    /// The epoch of a consumer group's target assignment.
    Targets(GroupId, Option<TargetsRecord>),
    /// A member's target assignment.
    Target(GroupId, MemberId, Option<BTreeSet<TopicIdPartition>>),
    /// A member's current assignment.
    Current(GroupId, MemberId, Option<CurrentRecord>),
    /// A record of a streams group.
    Streams(GroupId, StreamsRecord),
}

impl Record {
    /// Returns the id of the group that the record belongs to.
    pub fn group(&self) -> &GroupId {
        match self {
            Record::Group(group, _) | Record::Consumers(group, _) | Record::Targets(group, _) => {
                group
            }
            Record::Offset(group, _, _) | Record::Streams(group, _) => group,
            Record::Consumer(group, _, _)
            | Record::Target(group, _, _)
            | Record::Current(group, _, _) => group,
        }
    }

    /// Whether this is the tombstone that deletes a group, or ends its time as this type of group.
    pub(super) fn ends_group(&self) -> bool {
        matches!(
            self,
            Record::Group(_, None)
                | Record::Consumers(_, None)
                | Record::Streams(_, StreamsRecord::Group(None))
        )
    }
}

/// A group's committed offset for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The offset. As in Kafka, it is not validated and may be negative.
    pub offset: i64,
    /// The leader epoch of the last consumed record, if the consumer sent it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The consumer's metadata string.
    pub metadata: Arc<str>,
    /// The time of the commit.
    pub committed_at: WallMs,
    /// The expiry time, if the request had a retention time.
    pub expires_at: Option<WallMs>,
    /// The id of the topic at the time of the commit, if known.
    pub topic_id: Option<TopicId>,
}

/// The stored state of a classic group, without its offsets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupRecord {
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The group's generation.
    pub generation: Generation,
    /// The selected protocol.
    pub protocol: Option<Arc<str>>,
    /// The group leader.
    pub leader: Option<MemberId>,
    /// When it entered its current state.
    pub state_since: Option<WallMs>,
    /// The group's members.
    pub members: Vec<MemberRecord>,
}

/// The stored state of a member of a classic group.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberRecord {
    /// The member's id.
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// The rebalance timeout in milliseconds.
    pub rebalance_timeout_ms: u64,
    /// The session timeout in milliseconds.
    pub session_timeout_ms: u64,
    /// The member's metadata for the selected protocol.
    pub subscription: Bytes,
    /// The member's encoded assignment.
    pub assignment: Bytes,
}
