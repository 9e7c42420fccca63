//! Consumer groups (KIP-848), in which the coordinator computes the assignments and members learn
//! them from heartbeat responses.
//!
//! The epochs, the reconciliation and the timers are in `membership/`.

mod assign;
mod classic;
mod codec;
mod heartbeat;
mod record;
mod request;
mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use super::cluster::{ClusterView, TopicIdPartition};
use super::context::StepContext;
use super::event::{GroupState, GroupType, OffsetToCommit};
use super::ids::{Generation, InstanceId, MemberId};
use super::membership::{AnyMembership as _, Entry, GroupProtocol, Member, Membership, Unit};
use super::record::Record;
use super::state::Group;
use crate::security::Requester;
use crate::types::{GroupId, TopicId, TopicName, WallMs};

pub use assign::Assignor;
pub(super) use codec::{decode, encode};
pub use record::{ConsumerGroupRecord, ConsumerRecord, CurrentRecord};
pub use request::{ConsumerHeartbeat, ConsumerHeartbeatReply};

use assign::MemberSpec;
use subscriptions::Subscriptions;

/// The members of a consumer group and their assignments.
pub(super) type ConsumerGroup = Membership<Consumers>;

/// A member of a consumer group.
type Consumer = Member<Consumers>;

/// The state that is specific to a consumer group.
#[derive(Debug, Default)]
pub(super) struct Consumers {
    subscriptions: Subscriptions,
    /// A hash of the subscribed topics' ids and partition counts in this epoch.
    topics_hash: i64,
}

impl Unit for TopicIdPartition {
    fn is_exclusive(&self) -> bool {
        true
    }
}

impl GroupProtocol for Consumers {
    type Unit = TopicIdPartition;
    type Metadata = ConsumerRecord;
    /// The authenticated user. `None` after a failover, until the member's first heartbeat.
    type Transient = Option<Arc<str>>;

    const TYPE: GroupType = GroupType::Consumer;
    const ASSIGNS_WHEN_EMPTY: bool = false;

    fn instance(metadata: &ConsumerRecord) -> Option<&InstanceId> {
        metadata.instance.as_ref()
    }

    fn rebalance_timeout_ms(metadata: &ConsumerRecord) -> i32 {
        metadata.rebalance_timeout_ms
    }

    fn session_timeout_ms(group: &str, metadata: &ConsumerRecord, cluster: &ClusterView) -> u64 {
        match &metadata.classic {
            Some(classic) => classic.session_timeout_ms,
            None => cluster.config_of(group).session_timeout_ms,
        }
    }

    fn assignment_interval_ms(group: &str, cluster: &ClusterView) -> u64 {
        cluster.config_of(group).assignment_interval_ms
    }

    fn is_classic(metadata: &ConsumerRecord) -> bool {
        metadata.classic.is_some()
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        self.subscriptions.contains(topic)
    }

    fn unit_of(&self, offset: &OffsetToCommit) -> Option<TopicIdPartition> {
        Some((offset.committed.topic_id?, offset.partition.partition))
    }

    fn on_member_added(&mut self, metadata: &ConsumerRecord, cluster: &ClusterView) {
        self.subscriptions.add(metadata, cluster);
    }

    fn on_member_removed(&mut self, metadata: &ConsumerRecord) {
        self.subscriptions.remove(metadata);
    }

    fn on_new_epoch(consumers: &mut ConsumerGroup, _group: &str, cx: &StepContext<'_>) {
        consumers.protocol.topics_hash = consumers.protocol.subscriptions.hash(cx.cluster);
    }

    fn targets(
        consumers: &ConsumerGroup,
        _group: &str,
        cx: &StepContext<'_>,
    ) -> Vec<BTreeSet<TopicIdPartition>> {
        let subscriptions = &consumers.protocol.subscriptions;
        let topics: BTreeMap<TopicId, i32> =
            subscriptions.all().filter_map(|name| cx.cluster.topic(name)).collect();

        // Resolve each distinct subscription once, because hundreds of members may subscribe to the
        // same thousands of topics.
        let mut resolved = BTreeMap::new();
        let mut specs = Vec::with_capacity(consumers.members.len());
        for member in consumers.members.values() {
            let metadata = &member.metadata;
            // With ACLs, a regex can resolve to different topics for each member.
            let seen_by = (metadata.pattern.is_some() && cx.cluster.authorization.is_some())
                .then_some(&member.id);
            let reads = resolved
                .entry((seen_by, &metadata.pattern, &metadata.topics))
                .or_insert_with(|| {
                    let names = subscriptions
                        .topics_of(metadata, |topic| member.may_describe(topic, cx.cluster));
                    Rc::new(names.filter_map(|name| Some(cx.cluster.topic(name)?.0)).collect())
                });
            specs.push(MemberSpec {
                name: metadata.instance.as_ref().map_or(member.id.as_str(), InstanceId::as_str),
                topics: Rc::clone(reads),
                previous: &member.target,
            });
        }
        consumers.assignor(&cx.config.assignors).assign(&topics, &specs)
    }

    fn record(group: &GroupId, entry: Entry<TopicIdPartition, ConsumerRecord>) -> Record {
        let group = group.clone();
        match entry {
            Entry::Targets(value) => Record::Targets(group, value),
            Entry::Member(id, value) => Record::Consumer(group, id, value),
            Entry::Target(id, value) => Record::Target(group, id, value),
            Entry::Current(id, value) => Record::Current(group, id, value),
        }
    }

    fn epoch_record(&self, group: &GroupId, epoch: Generation) -> Record {
        let value = ConsumerGroupRecord { epoch, topics_hash: self.topics_hash };
        Record::Consumers(group.clone(), Some(value))
    }

    fn group_tombstones(group: &GroupId) -> Vec<Record> {
        vec![Record::Consumers(group.clone(), None)]
    }
}

/// The description of a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroupDescription {
    /// The group's state.
    pub state: GroupState,
    /// The group's epoch.
    pub epoch: Generation,
    /// The epoch of the target assignment.
    pub assigned_epoch: Generation,
    /// The assignor in use.
    pub assignor: Assignor,
    /// The group's members.
    pub members: Vec<ConsumerDescription>,
}

/// The description of a member of a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerDescription {
    /// The member's id.
    pub id: MemberId,
    /// The member's epoch.
    pub epoch: Generation,
    /// Whether it is a static member that has left temporarily.
    pub is_away: bool,
    /// The member's metadata and subscription.
    pub metadata: ConsumerRecord,
    /// The partitions that it owns, by topic, including those that it is revoking.
    pub assigned: Vec<(TopicId, TopicName, Vec<i32>)>,
    /// The member's target assignment, by topic.
    pub target: Vec<(TopicId, TopicName, Vec<i32>)>,
}

impl ConsumerGroup {
    /// Describes the group for ConsumerGroupDescribe.
    pub(super) fn describe(
        &self,
        assignors: &[Assignor],
        cluster: &ClusterView,
    ) -> ConsumerGroupDescription {
        let named = |slots: &mut dyn Iterator<Item = TopicIdPartition>| {
            let topics = codec::by_topic(slots).into_iter();
            topics
                .filter_map(|(id, partitions)| Some((id, cluster.name(id)?.clone(), partitions)))
                .collect()
        };
        let members = self.members.values().map(|member| ConsumerDescription {
            id: member.id.clone(),
            epoch: member.current.epoch,
            is_away: member.current.is_away,
            metadata: member.metadata.clone(),
            assigned: named(
                &mut member
                    .current
                    .assigned
                    .keys()
                    .chain(member.current.revoking.keys())
                    .copied()
                    .collect::<BTreeSet<_>>()
                    .into_iter(),
            ),
            target: named(&mut member.target.iter().copied()),
        });
        ConsumerGroupDescription {
            state: self.state(),
            epoch: self.epoch,
            assigned_epoch: self.assigned_epoch,
            assignor: self.assignor(assignors),
            members: members.collect(),
        }
    }

    /// Returns the assignor that most members prefer, or else the first configured one.
    fn assignor(&self, assignors: &[Assignor]) -> Assignor {
        let mut votes: BTreeMap<Assignor, usize> = BTreeMap::new();
        for assignor in self.members.values().filter_map(|member| member.metadata.assignor) {
            *votes.entry(assignor).or_default() += 1;
        }
        let preferred =
            votes.into_iter().max_by_key(|(_, count)| *count).map(|(assignor, _)| assignor);
        preferred.or(assignors.first().copied()).unwrap_or(Assignor::Uniform)
    }

    /// Returns the topics that a member's subscription resolves to under the ACLs of `cluster`.
    fn visible_topics(&self, member: &Consumer, cluster: &ClusterView) -> Vec<String> {
        self.protocol
            .subscriptions
            .topics_of(&member.metadata, |topic| member.may_describe(topic, cluster))
            .map(str::to_owned)
            .collect()
    }

    /// Whether ACLs filter the group's regex subscriptions, and no member's effective subscription
    /// includes any of `topics`.
    fn are_hidden(&self, topics: &[TopicName], cluster: &ClusterView) -> bool {
        let reads = |member: &Consumer, topic: &str| {
            self.protocol.subscriptions.includes(&member.metadata, topic)
                && (member.metadata.subscribes_by_name(topic)
                    || member.may_describe(topic, cluster))
        };
        let mut subscribed = topics
            .iter()
            .map(TopicName::as_str)
            .filter(|topic| self.protocol.subscriptions.contains(topic));
        cluster.authorization.is_some()
            && self.protocol.subscriptions.has_patterns()
            && !subscribed.any(|topic| self.members.values().any(|member| reads(member, topic)))
    }
}

impl Consumer {
    /// Whether the member may describe a topic that its regex matches. While its user is unknown,
    /// it keeps the topics in its target.
    fn may_describe(&self, topic: &str, cluster: &ClusterView) -> bool {
        match &self.transient {
            Some(user) => cluster.may_describe(
                topic,
                Requester { user, host: self.metadata.client_host.trim_start_matches('/') },
            ),
            None => {
                cluster.authorization.is_none()
                    || cluster
                        .topic(topic)
                        .is_some_and(|(id, _)| self.target.iter().any(|tp| tp.0 == id))
            }
        }
    }
}

impl Group {
    /// Replays one consumer group record.
    pub(super) fn replay_consumers(&mut self, record: Record, written: WallMs) {
        // The tombstones of a former streams group may have been written late.
        self.streams = None;
        let consumers = self.consumers.get_or_insert_default();
        self.is_written = true;
        match record {
            Record::Group(..) | Record::Offset(..) | Record::Streams(..) => {
                unreachable!("the caller handles these")
            }
            Record::Consumers(_, value) => {
                let value = value.unwrap_or_default();
                consumers.epoch = value.epoch;
                consumers.protocol.topics_hash = value.topics_hash;
                // An empty group's last epoch started when its last member left.
                self.state_since = Some(written);
            }
            Record::Targets(_, value) => consumers.replay(Entry::Targets(value)),
            Record::Consumer(_, id, value) => consumers.replay(Entry::Member(id, value)),
            Record::Target(_, id, value) => consumers.replay(Entry::Target(id, value)),
            Record::Current(_, id, value) => consumers.replay(Entry::Current(id, value)),
        }
    }

    /// Reacts to new cluster metadata. `changed` lists the topics that differ from `before`.
    pub(super) fn cluster_changed(
        &mut self,
        cx: &mut StepContext<'_>,
        before: &ClusterView,
        changed: &[TopicName],
        acls_changed: bool,
    ) {
        let Some(consumers) = self.consumers.as_mut().filter(|consumers| consumers.count() != 0)
        else {
            return;
        };

        // The hash check covers topic changes from before this coordinator was loaded, which
        // `changed` does not list.
        let was_hidden = consumers.are_hidden(changed, cx.cluster)
            && consumers.protocol.subscriptions.hash(before) == consumers.protocol.topics_hash;
        let mut matching =
            consumers.members.values().filter(|member| member.metadata.pattern.is_some());
        let visibility_changed = acls_changed
            && matching.any(|member| {
                consumers.visible_topics(member, before)
                    != consumers.visible_topics(member, cx.cluster)
            });

        consumers.protocol.subscriptions.refresh(cx.cluster, changed);
        let hash = consumers.protocol.subscriptions.hash(cx.cluster);
        if !visibility_changed && hash == consumers.protocol.topics_hash {
            return;
        }

        let mut records = Vec::new();
        if !visibility_changed && was_hidden && consumers.are_hidden(changed, cx.cluster) {
            // Keep the epoch. A bump would reveal that the regex matches a hidden topic, and
            // several regexes could reveal its name.
            consumers.protocol.topics_hash = hash;
            records.push(consumers.protocol.epoch_record(&self.id, consumers.epoch));
        } else {
            consumers.bump_epoch(&self.id, cx, &mut records);
            consumers.assign_if_due(&self.id, cx, &mut records);
        }
        self.update_shared_state(cx);
        self.write(cx, records, None);
    }
}

impl Default for ConsumerRecord {
    /// Returns the metadata of a member that has not reported any yet.
    fn default() -> ConsumerRecord {
        let empty: Arc<str> = "".into();
        ConsumerRecord {
            instance: None,
            rack: None,
            client_id: empty.clone(),
            client_host: empty,
            topics: Vec::new(),
            pattern: None,
            rebalance_timeout_ms: -1,
            assignor: None,
            classic: None,
        }
    }
}
