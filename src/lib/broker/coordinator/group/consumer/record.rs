//! The records of a consumer group.

use std::sync::Arc;

use super::super::cluster::TopicIdPartition;
use super::super::ids::{Generation, InstanceId, Protocol};
use super::super::membership::Current;
use super::assign::Assignor;

/// The metadata of a consumer group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConsumerGroupRecord {
    /// The group's epoch.
    pub epoch: Generation,
    /// A hash of the subscribed topics' ids and partition counts in this epoch.
    pub topics_hash: i64,
}

/// A member's metadata and subscription.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerRecord {
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// The subscribed topic names, sorted. They are not validated.
    pub topics: Vec<String>,
    /// An additional regex subscription.
    pub pattern: Option<String>,
    /// How long the member may take to revoke partitions, in milliseconds.
    pub rebalance_timeout_ms: i32,
    /// The assignor that it prefers.
    pub assignor: Option<Assignor>,
    /// The additional metadata of a member that uses the classic protocol.
    pub classic: Option<ClassicRecord>,
}

impl ConsumerRecord {
    /// Whether the member subscribes to the topic by name.
    pub(super) fn subscribes_by_name(&self, topic: &str) -> bool {
        self.topics.binary_search_by(|name| name.as_str().cmp(topic)).is_ok()
    }
}

/// The metadata that only classic members have.
#[derive(Clone, Debug, PartialEq)]
pub struct ClassicRecord {
    /// The session timeout in milliseconds.
    pub session_timeout_ms: u64,
    /// The supported protocols, in order of preference.
    pub protocols: Vec<Protocol>,
}

/// A member's current assignment.
pub type CurrentRecord = Current<TopicIdPartition>;
