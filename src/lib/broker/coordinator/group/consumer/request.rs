//! The ConsumerGroupHeartbeat request and its response.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::super::cluster::TopicIdPartition;
use super::super::heartbeat::{HeartbeatKind, InvalidHeartbeat};
use super::super::ids::{Generation, InstanceId, MemberId};
use super::assign::Assignor;
use super::record::ConsumerRecord;
use crate::types::{GroupId, TopicId};

/// A ConsumerGroupHeartbeat request. An optional subscription field that is `None` is unchanged.
#[derive(Clone, Debug)]
pub struct ConsumerHeartbeat {
    /// The group.
    pub group: GroupId,
    /// The member id.
    pub member: Option<MemberId>,
    /// The kind of heartbeat, or `None` if the member epoch is invalid.
    pub purpose: Option<HeartbeatKind>,
    /// The instance id of a static member. An empty one is rejected.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address, with a leading slash as in Kafka.
    pub client_host: Arc<str>,
    /// The authenticated user.
    pub user: Arc<str>,
    /// How long the member may take to revoke partitions, in milliseconds.
    pub rebalance_timeout_ms: Option<i32>,
    /// The subscribed topics, sorted and without duplicates.
    pub topics: Option<Vec<String>>,
    /// An additional regex subscription. The empty string removes it.
    pub pattern: Option<String>,
    /// The name of the preferred server-side assignor.
    pub assignor: Option<String>,
    /// The partitions that the member currently owns.
    pub holds: Option<BTreeSet<TopicIdPartition>>,
}

/// The response to a heartbeat.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerHeartbeatReply {
    /// The member id.
    pub member: MemberId,
    /// The member epoch, or `None` if the member has left.
    pub epoch: Option<Generation>,
    /// The time until the next heartbeat, in milliseconds.
    pub interval_ms: u64,
    /// The member's assignment, if it has changed or the member needs the full state.
    pub assignment: Option<Vec<(TopicId, Vec<i32>)>>,
}

impl ConsumerHeartbeat {
    pub(super) fn check(&self) -> Result<(&MemberId, HeartbeatKind), InvalidHeartbeat> {
        if self.group.trim().is_empty() {
            return Err(InvalidHeartbeat::Group);
        }
        let member = self.member.as_ref().ok_or(InvalidHeartbeat::Member)?;
        if self.instance.as_ref().is_some_and(|instance| instance.as_str().is_empty()) {
            return Err(InvalidHeartbeat::Instance);
        }
        if self.rack.as_deref() == Some("") {
            return Err(InvalidHeartbeat::Rack);
        }
        let kind = self.purpose.ok_or(InvalidHeartbeat::Epoch)?;
        match kind {
            HeartbeatKind::Pause if self.instance.is_none() => Err(InvalidHeartbeat::Pause),
            HeartbeatKind::Join if self.rebalance_timeout_ms.is_none() => {
                Err(InvalidHeartbeat::RebalanceTimeout)
            }
            HeartbeatKind::Join if self.holds.as_ref().is_none_or(|owned| !owned.is_empty()) => {
                Err(InvalidHeartbeat::Holds)
            }
            HeartbeatKind::Join if self.topics.is_none() && self.pattern.is_none() => {
                Err(InvalidHeartbeat::Subscription)
            }
            HeartbeatKind::Join
            | HeartbeatKind::Report(_)
            | HeartbeatKind::Leave
            | HeartbeatKind::Pause => Ok((member, kind)),
        }
    }

    /// Whether the request has all fields. A member sends that after an error, and needs a full
    /// response.
    pub(super) fn is_full(&self) -> bool {
        self.rebalance_timeout_ms.is_some()
            && (self.topics.is_some() || self.pattern.is_some())
            && self.holds.is_some()
    }

    pub(super) fn pattern(&self) -> Option<Option<&str>> {
        self.pattern.as_deref().map(|pattern| (!pattern.is_empty()).then_some(pattern))
    }

    /// Whether the request changes the member's stored metadata.
    pub(super) fn changes_metadata(&self, known: &ConsumerRecord) -> bool {
        fn differs<T: PartialEq>(sent: Option<T>, known: T) -> bool {
            sent.is_some_and(|sent| sent != known)
        }
        known.client_id != self.client_id
            || known.client_host != self.client_host
            || known.classic.is_some()
            || differs(self.topics.as_ref(), &known.topics)
            || differs(self.pattern(), known.pattern.as_deref())
            || differs(self.rebalance_timeout_ms, known.rebalance_timeout_ms)
            || differs(self.assignor.as_deref(), known.assignor.map_or("", Assignor::name))
            || self.instance.is_some() && self.instance != known.instance
            || self.rack.is_some() && self.rack != known.rack
    }

    /// Merges the request into the member's stored metadata.
    pub(super) fn merge_into(self, known: ConsumerRecord) -> ConsumerRecord {
        let pattern = self.pattern().map(|pattern| pattern.map(str::to_owned));
        ConsumerRecord {
            instance: self.instance.or(known.instance),
            rack: self.rack.or(known.rack),
            client_id: self.client_id,
            client_host: self.client_host,
            topics: self.topics.unwrap_or(known.topics),
            pattern: pattern.unwrap_or(known.pattern),
            rebalance_timeout_ms: self.rebalance_timeout_ms.unwrap_or(known.rebalance_timeout_ms),
            assignor: self.assignor.as_deref().and_then(Assignor::of).or(known.assignor),
            classic: None,
        }
    }
}
