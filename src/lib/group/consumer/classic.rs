//! Members of both protocols in one group, and groups that change over while they run (KIP-848's online migration). A classic consumer joins
//! beside the newer ones: its join is answered at once, nobody leads, and its sync brings what the coordinator gave it. Must never know more
//! of the embedded protocol than subscriptions and assignments.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::super::cluster::{ClusterView, Slot};
use super::super::event::{Generation, GroupError, Join, Joined, Leaving, MemberId, Protocol, Reply, Sync, Synced, Ticket, Whom};
use super::super::join::refuse;
use super::super::members::{Member, Members};
use super::super::record::Record;
use super::super::state::{CONSUMER, Group, Phase};
use super::super::subscription::Subscribed;
use super::super::timers::Timer;
use super::super::turn::{Then, Turn};
use super::assign::Assignor;
use super::member::{Consumer, Holds, State};
use super::record::{ClassicRecord, ConsumerRecord};
use super::{Consumers, Kept, gone, session_timeout_ms};
use crate::types::{PartitionIndex, TopicPartition};
use crate::wire::consumer_protocol::{Subscription, decode_assignment, encode_assignment, has_user_data};

/// The assignors whose members need nothing but their partitions, whatever else they say.
const PLAIN_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/// Which ways groups may go while members are in them (`group.consumer.migration.policy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    /// From the classic protocol to the newer one.
    pub upgrades: bool,
    /// Back again.
    pub downgrades: bool,
}

impl Group {
    /// Makes it a group to which the coordinator assigns. One with members keeps them, with what they have, if they are plain consumers.
    pub(super) fn upgrade(&mut self, turn: &mut Turn<'_>, records: &mut Vec<Record>) -> Result<(), GroupError> {
        let mut consumers = Box::new(Consumers::default());
        if self.members.count() != 0 {
            let fits = turn.rules.migration.upgrades && self.is_of_consumers() && self.members.count() < turn.rules.consumers_max;
            let members = fits.then(|| self.as_consumers(turn.cluster)).flatten().ok_or(GroupError::CannotUpgrade)?;
            for id in self.members.ids(|_| true) {
                if let Some(ticket) = self.members.take_join(&id) {
                    refuse(turn, ticket, Some(id), GroupError::RebalanceInProgress);
                }
            }
            for member in self.members.iter_mut() {
                if let Some(ticket) = member.syncing.take() {
                    turn.reply(ticket, Reply::Sync(Err(GroupError::RebalanceInProgress)));
                }
            }
            (consumers.epoch, consumers.assigned_epoch) = (self.generation, self.generation);
            let (members, owned): (Vec<Consumer>, Vec<BTreeSet<Slot>>) = members.into_iter().unzip();
            let ids: Vec<MemberId> = members.iter().map(|member| member.id.clone()).collect();
            for mut member in members {
                consumers.subscriptions.add(&member.says, turn.cluster);
                consumers.by_instance.extend(member.says.instance.clone().map(|instance| (instance, member.id.clone())));
                // What a foreign leader gave to two has one owner here.
                member.current.assigned.retain(|slot, _| consumers.owners.is_free(slot));
                member.current.assigned.keys().for_each(|slot| consumers.owners.take(*slot, &member.id));
                member.target = member.current.assigned.keys().copied().collect();
                consumers.members.insert(member.id.clone(), member);
            }
            consumers.topics_hash = consumers.subscriptions.hash(turn.cluster);
            // A static member that comes back reads nothing new, so nothing else would finish what the classic group had begun.
            if self.phase != Phase::Stable || !consumers.has_all_given(turn.cluster) {
                consumers.epoch = consumers.epoch.next();
            }
            ids.iter().zip(owned).for_each(|(id, owned)| consumers.keep_owned(id, owned));
        }
        // Whom it waits for may have gone again, while it waits on.
        turn.timers.disarm(&self.id, Timer::Join, &mut self.join_timer);
        turn.timers.disarm(&self.id, Timer::Sync, &mut self.sync_timer);
        if self.members.count() != 0 || !self.promised.is_empty() {
            self.forget_timers(turn);
        }
        // A group that only held offsets has no record of its own.
        if self.protocol_type.is_some() {
            records.extend(consumers.written(&self.id, &consumers.everything(), turn.now.wall));
        }
        let (id, offsets) = (self.id.clone(), std::mem::take(&mut self.offsets));
        for member in consumers.members.values_mut() {
            let within_ms = session_timeout_ms(&id, member, turn);
            member.expect_heartbeat(&id, turn, within_ms);
        }
        self.become_blank(Some(consumers));
        self.offsets = offsets;
        self.mirror(turn);
        Ok(())
    }

    /// Drops every deadline. Those that members keep go with the members.
    fn forget_timers(&mut self, turn: &mut Turn<'_>) {
        turn.timers.forget(&self.id);
        (self.join_timer, self.sync_timer, self.rewrite_timer) = (None, None, None);
    }

    /// Drops all that is of one protocol; offsets and what stands in the log stay.
    fn become_blank(&mut self, consumers: Option<Box<Consumers>>) {
        self.phase = Phase::Empty;
        self.protocol_type = None;
        self.protocol = None;
        self.leader = None;
        self.members = Members::default();
        self.promised.clear();
        self.expected.clear();
        self.unsynced.clear();
        self.subscribed = Subscribed::default();
        self.consumers = consumers;
    }

    /// Its classic members as the coordinator takes them, each with what it said last that it owns; none where one of them runs an assignor
    /// whose words only its like understands.
    fn as_consumers(&self, cluster: &ClusterView) -> Option<Vec<(Consumer, BTreeSet<Slot>)>> {
        // A rebalance that was broken off has dropped all assignments, while cooperative members read on in what they said they own.
        let by_own_word = self.phase != Phase::Stable && self.members.iter().all(|member| member.assignment.is_empty());
        self.members.iter().map(|member| self.as_consumer(member, by_own_word, cluster)).collect()
    }

    fn as_consumer(&self, member: &Member, by_own_word: bool, cluster: &ClusterView) -> Option<(Consumer, BTreeSet<Slot>)> {
        let protocol = self.protocol.as_ref().or_else(|| member.protocols().first().map(|protocol| &protocol.name))?;
        let subscription = Subscription::decode(member.metadata(protocol)).ok()?;
        // Kafka Streams ends where its tasks do not come with its partitions. Kafka refuses all data, and so librdkafka's sticky groups, too.
        let has_words = subscription.user_data.as_ref().is_some_and(|data| !data.is_empty()) || has_user_data(member.assignment.clone());
        if has_words && !PLAIN_ASSIGNORS.contains(&&**protocol) {
            return None;
        }
        let assigned = if by_own_word { subscription.owned.clone() } else { decode_assignment(member.assignment.clone()).ok()? };
        let classic = ClassicRecord { session_timeout_ms: member.session_timeout_ms, protocols: member.protocols().to_vec() };
        let says = ConsumerRecord {
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: i32::try_from(member.rebalance_timeout_ms).unwrap_or(i32::MAX),
            ..of_subscription(&subscription, classic)
        };
        let mut consumer = Consumer::new(member.id.clone(), says);
        consumer.current.epoch = self.generation;
        consumer.current.previous_epoch = self.generation;
        consumer.current.assigned = slots(assigned, cluster).into_iter().map(|slot| (slot, self.generation)).collect();
        Some((consumer, slots(subscription.owned, cluster)))
    }

    /// Whether only members of the classic protocol are left, and the group may go back to it.
    pub(super) fn can_downgrade(&self, turn: &Turn<'_>) -> bool {
        self.consumers.as_ref().is_some_and(|consumers| consumers.can_downgrade(turn))
    }

    /// Makes it a classic group again, which rebalances at once.
    pub(super) fn downgrade(&mut self, turn: &mut Turn<'_>, mut records: Vec<Record>) {
        let Some(consumers) = self.consumers.take() else { return };
        self.forget_timers(turn);
        self.become_blank(None);
        self.generation = consumers.epoch;
        self.protocol_type = Some(CONSUMER.into());
        let mut assignments = BTreeMap::new();
        for (id, member) in consumers.members {
            records.extend(gone(&self.id, &id));
            // What it holds, not what it was to get: the group may change over again before it has rebalanced.
            let held: BTreeSet<&Slot> = member.current.assigned.keys().chain(member.current.revoking.keys()).collect();
            let assignment = encode_assignment(&named(held.into_iter(), turn.cluster));
            assignments.insert(id.clone(), assignment.clone());
            self.members.insert(Member::from_consumer(id, member.says, assignment));
        }
        // Nobody leads until then, which tells the next coordinator that the rebalance is still due.
        self.protocol = self.members.chosen_protocol();
        self.subscribed = self.subscriptions();
        self.phase = Phase::Stable;
        self.unwritten.extend([Kept::Targets, Kept::Group]);
        records.extend(self.records(&assignments));
        turn.append_in_parts(&records);
        for id in self.members.ids(|_| true) {
            self.expect_heartbeat(turn, &id);
        }
        self.prepare(turn);
    }

    /// Makes a group without members a classic one. Without a record of that its offsets would be nobody's, and as old as their commits.
    fn give_up_kind(&mut self, turn: &mut Turn<'_>) {
        if let Some(consumers) = &mut self.consumers {
            turn.timers.disarm(&self.id, super::Timer::Assign, &mut consumers.assign_timer);
        }
        self.become_blank(None);
        self.protocol_type = Some(CONSUMER.into());
        self.unwritten.extend([Kept::Targets, Kept::Group]);
        turn.append(self.records(&BTreeMap::new()), Then::Nothing);
    }

    /// A classic consumer joins.
    pub(in super::super) fn join_consumers(&mut self, turn: &mut Turn<'_>, ticket: Ticket, join: Join) {
        if self.consumers.as_ref().is_some_and(|consumers| consumers.is_empty()) {
            self.give_up_kind(turn);
            return self.join(turn, ticket, join);
        }
        let mut records = Vec::new();
        match self.join_beside(turn, &join, &mut records) {
            Ok(id) if self.can_downgrade(turn) => {
                self.downgrade(turn, records);
                self.join(turn, ticket, Join { member: Some(id), ..join });
            }
            Ok(id) => {
                let joined = self.joined_beside(&id);
                self.mirror(turn);
                self.write(turn, records, Some((ticket, Reply::Join(Ok(joined)))));
            }
            Err((member, error)) => refuse(turn, ticket, member, error),
        }
    }

    fn joined_beside(&self, id: &MemberId) -> Joined {
        let member = self.consumers.as_ref().and_then(|consumers| consumers.members.get(id));
        Joined {
            generation: member.map_or(Generation::default(), |member| member.current.epoch),
            protocol_type: Some(CONSUMER.into()),
            protocol: member.and_then(|member| Some(member.protocol()?.name.clone())),
            leader: None,
            skip_assignment: false,
            member: id.clone(),
            members: Vec::new(),
        }
    }

    fn join_beside(
        &mut self,
        turn: &mut Turn<'_>,
        join: &Join,
        records: &mut Vec<Record>,
    ) -> Result<MemberId, (Option<MemberId>, GroupError)> {
        let group = self.id.clone();
        let consumers = self.consumers.as_mut().expect("the caller has looked");
        let refused = |error| (join.member.clone(), error);
        let is_known = join.member.as_ref().is_some_and(|id| consumers.members.contains_key(id));
        if !is_known && turn.rules.consumers_max <= consumers.count() {
            return Err((None, GroupError::GroupFull));
        }
        let migration = turn.rules.migration;
        if !(migration.upgrades || migration.downgrades) || *join.protocol_type != *CONSUMER || !consumers.can_run(&join.protocols) {
            return Err(refused(GroupError::InconsistentProtocol));
        }
        let id = match &join.member {
            Some(id) => id.clone(),
            None => {
                let id = join.new_id();
                // Nobody has to remember it: whoever comes with an id is taken.
                if join.id_first && join.instance.is_none() {
                    return Err((Some(id), GroupError::MemberIdRequired));
                }
                id
            }
        };
        let metadata = join.protocols.first().map(|protocol| protocol.metadata.clone()).unwrap_or_default();
        let subscription = Subscription::decode(metadata).map_err(|_| refused(GroupError::InconsistentProtocol))?;
        let place = match (&join.member, &join.instance) {
            // Somebody else runs under its static name by now.
            (Some(_), Some(instance)) if consumers.by_instance.get(instance).is_some_and(|holder| *holder != id) => {
                return Err(refused(GroupError::FencedInstance));
            }
            _ => consumers.place_for(&id, join.instance.as_ref(), true).map_err(refused)?,
        };
        let session_timeout_ms = u64::try_from(join.session_timeout_ms).expect("the session timeout was checked");
        let classic = ClassicRecord { session_timeout_ms, protocols: join.protocols.clone() };
        let rebalance_timeout_ms = join.rebalance_timeout_ms.unwrap_or(session_timeout_ms);
        let says = ConsumerRecord {
            instance: join.instance.clone(),
            client_id: join.client_id.clone(),
            client_host: join.client_host.clone(),
            rebalance_timeout_ms: i32::try_from(rebalance_timeout_ms).unwrap_or(i32::MAX),
            ..of_subscription(&subscription, classic)
        };
        let (id, reads_anew) = consumers.enter(&group, turn, place, records, |known| (*known != says).then(|| says.clone()));
        let holds = slots(subscription.owned, turn.cluster);
        // A group that goes back rebalances anyway, and its epoch becomes the generation in which the others commit until then.
        let reads_anew = reads_anew && !consumers.can_downgrade(turn);
        consumers.step(&group, turn, &id, reads_anew, Holds(Some(&holds)), records);
        let member = consumers.members.get_mut(&id).expect("it was just entered");
        member.expect_heartbeat(&group, turn, session_timeout_ms);
        // It has to ask for its assignment.
        member.expect_step(&group, turn);
        Ok(id)
    }

    /// A classic member asks for its assignment.
    pub(in super::super) fn sync_consumers(&mut self, turn: &mut Turn<'_>, ticket: Ticket, sync: &Sync) {
        let group = self.id.clone();
        let Some(consumers) = &mut self.consumers else { return };
        let answer =
            consumers.classic_member(&sync.whom).and_then(|id| consumers.synced(&id, sync, turn.cluster).map(|synced| (id, synced)));
        let reply = match answer {
            Ok((id, synced)) => {
                let member = consumers.members.get_mut(&id).expect("it was just found");
                turn.timers.disarm(&group, super::Timer::Step(id), &mut member.step_timer);
                let within_ms = session_timeout_ms(&group, member, turn);
                member.expect_heartbeat(&group, turn, within_ms);
                Ok(synced)
            }
            Err(error) => Err(error),
        };
        self.write(turn, Vec::new(), Some((ticket, Reply::Sync(reply))));
    }

    /// A classic member is alive. It is told to join again when there is something to give up or to be had: once there are new targets, for
    /// before that it would only get what it has (KAFKA-20272).
    pub(in super::super) fn heartbeat_consumers(&mut self, turn: &mut Turn<'_>, whom: &Whom) -> Result<(), GroupError> {
        let group = self.id.clone();
        let consumers = self.consumers.as_mut().ok_or(GroupError::UnknownMember)?;
        let id = consumers.classic_member(whom)?;
        let (epoch, member) = (consumers.assigned_epoch, consumers.members.get_mut(&id).expect("it was just found"));
        let within_ms = session_timeout_ms(&group, member, turn);
        member.expect_heartbeat(&group, turn, within_ms);
        let mut missing = member.target.iter().filter(|slot| !member.current.assigned.contains_key(*slot));
        let must_join = match member.current.state {
            State::Stable => member.current.epoch < epoch,
            State::Unrevoked => true,
            State::Unreleased => member.current.epoch < epoch || missing.any(|slot| consumers.owners.is_free(slot)),
        };
        if !must_join {
            return Ok(());
        }
        if member.step_timer.is_none() {
            member.expect_step(&group, turn);
        }
        Err(GroupError::RebalanceInProgress)
    }

    /// Members go by a request of the classic protocol, whichever they speak themselves.
    pub(in super::super) fn leave_consumers(&mut self, turn: &mut Turn<'_>, leaving: Vec<Leaving>) -> Vec<Result<(), GroupError>> {
        let Some(consumers) = &self.consumers else { return Vec::new() };
        let found: Vec<Result<MemberId, GroupError>> = leaving.iter().map(|one| consumers.leaving(one)).collect();
        let ids: BTreeSet<MemberId> = found.iter().flatten().cloned().collect();
        self.remove_consumers(turn, &ids.into_iter().collect::<Vec<_>>());
        found.into_iter().map(|found| found.map(|_| ())).collect()
    }
}

impl Consumers {
    fn can_downgrade(&self, turn: &Turn<'_>) -> bool {
        turn.rules.migration.downgrades
            && (1..=turn.rules.members_max).contains(&self.count())
            && self.members.values().all(|member| member.says.classic.is_some())
    }

    /// Whether each partition that somebody is subscribed to is owned by one of these.
    fn has_all_given(&self, cluster: &ClusterView) -> bool {
        let is_read = |name, slot| {
            let owner = self.owners.of(&slot).and_then(|id| self.members.get(id));
            owner.is_some_and(|owner| self.subscriptions.wants(&owner.says, name))
        };
        let mut topics = self.subscriptions.all().filter_map(|name| Some((name, cluster.topic(name)?)));
        topics.all(|(name, (id, count))| (0..count).filter_map(PartitionIndex::new).all(|index| is_read(name, (id, index))))
    }

    /// What a cooperative leader has taken from a member is nobody's for a round, and the member reads on in it until it joins again.
    fn keep_owned(&mut self, id: &MemberId, owned: BTreeSet<Slot>) {
        let Some(member) = self.members.get_mut(id) else { return };
        for slot in owned {
            if self.owners.is_free(&slot) {
                self.owners.take(slot, id);
                member.current.assigned.insert(slot, member.current.epoch);
            }
        }
    }

    /// Whether there is a protocol that a classic consumer can run with all others of its kind, for the day on which they are alone.
    fn can_run(&self, protocols: &[Protocol]) -> bool {
        let mut common: BTreeSet<_> = protocols.iter().map(|protocol| &protocol.name).collect();
        for other in self.members.values().filter_map(|member| member.says.classic.as_ref()) {
            common = other.protocols.iter().map(|protocol| &protocol.name).filter(|name| common.contains(name)).collect();
        }
        !common.is_empty()
    }

    fn leaving(&self, leaving: &Leaving) -> Result<MemberId, GroupError> {
        let holder =
            leaving.instance.as_ref().map(|instance| self.by_instance.get(instance).ok_or(GroupError::UnknownMember)).transpose()?;
        match (&leaving.member, holder) {
            (None, Some(holder)) => Ok(holder.clone()),
            (Some(id), Some(holder)) if id != holder => Err(GroupError::FencedInstance),
            (Some(id), _) if self.members.contains_key(id) => Ok(id.clone()),
            (Some(_) | None, _) => Err(GroupError::UnknownMember),
        }
    }

    /// The member of the classic protocol that speaks, in its epoch.
    fn classic_member(&self, whom: &Whom) -> Result<MemberId, GroupError> {
        let id = self.leaving(&Leaving { member: whom.member.clone(), instance: whom.instance.clone() })?;
        let member = self.members.get(&id).filter(|member| member.says.classic.is_some()).ok_or(GroupError::UnknownMember)?;
        if whom.generation == Some(member.current.epoch) { Ok(id) } else { Err(GroupError::IllegalGeneration) }
    }

    fn synced(&self, id: &MemberId, sync: &Sync, cluster: &ClusterView) -> Result<Synced, GroupError> {
        let member = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        let protocol = member.protocol().map(|protocol| protocol.name.clone());
        let is_other_type = sync.protocol_type.as_deref().is_some_and(|said| said != CONSUMER);
        if is_other_type || sync.protocol.is_some() && sync.protocol != protocol {
            return Err(GroupError::InconsistentProtocol);
        }
        if member.current.epoch < self.assigned_epoch && member.current.state != State::Unrevoked {
            return Err(GroupError::RebalanceInProgress);
        }
        let assignment = encode_assignment(&named(member.current.assigned.keys(), cluster));
        Ok(Synced { protocol_type: Some(CONSUMER.into()), protocol, assignment })
    }
}

impl Consumer {
    /// What a classic member likes best to run.
    fn protocol(&self) -> Option<&Protocol> {
        self.says.classic.as_ref()?.protocols.first()
    }
}

/// What a classic member's subscription says of it.
fn of_subscription(subscription: &Subscription, classic: ClassicRecord) -> ConsumerRecord {
    let topics: BTreeSet<String> = subscription.topics.iter().cloned().collect();
    ConsumerRecord {
        rack: subscription.rack.as_deref().map(Into::into),
        topics: topics.into_iter().collect(),
        assignor: None::<Assignor>,
        classic: Some(classic),
        ..ConsumerRecord::default()
    }
}

fn slots(partitions: BTreeSet<TopicPartition>, cluster: &ClusterView) -> BTreeSet<Slot> {
    partitions.into_iter().filter_map(|at| cluster.slot(at.topic.as_str(), at.partition)).collect()
}

fn named<'a>(slots: impl Iterator<Item = &'a Slot>, cluster: &ClusterView) -> BTreeSet<TopicPartition> {
    slots.filter_map(|(topic, partition)| Some(TopicPartition { topic: cluster.name(*topic)?.clone(), partition: *partition })).collect()
}

impl Member {
    /// A member whose group speaks the classic protocol again.
    fn from_consumer(id: MemberId, says: ConsumerRecord, assignment: Bytes) -> Member {
        let rebalance_timeout_ms = u64::try_from(says.rebalance_timeout_ms).unwrap_or(0);
        let classic = says.classic.unwrap_or(ClassicRecord { session_timeout_ms: rebalance_timeout_ms, protocols: Vec::new() });
        let join = Join {
            group: "".into(),
            member: None,
            instance: says.instance,
            client_id: says.client_id,
            client_host: says.client_host,
            session_timeout_ms: i32::try_from(classic.session_timeout_ms).unwrap_or(i32::MAX),
            rebalance_timeout_ms: Some(rebalance_timeout_ms),
            protocol_type: CONSUMER.into(),
            protocols: classic.protocols,
            id_first: false,
            may_skip_assignment: false,
            fresh: "".into(),
        };
        let mut member = Member::from_join(id, join);
        member.assignment = assignment;
        member.is_new = false;
        member
    }
}
