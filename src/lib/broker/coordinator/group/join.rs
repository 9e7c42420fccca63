//! Handles JoinGroup for classic groups: admits members, assigns their ids and decides whether to
//! rebalance.
//!
//! The rules follow Kafka's `classicGroupJoin` methods (KIP-62, KIP-345, KIP-394, KIP-814).

use std::collections::BTreeMap;

use super::appends::Completion;
use super::context::StepContext;
use super::event::{GroupError, Join, JoinRejection, JoinReply, Reply, Ticket};
use super::ids::{InstanceId, MemberId};
use super::members::Member;
use super::state::{Group, PendingMember, Phase};
use super::timers::Timer;
use crate::types::limits::{MEMBER_ID_AWAITED_MS_MAX, MEMBER_ID_PROMISED_MS_MAX};

/// The maximum length of the client id or instance id that prefixes a member id.
const MEMBER_ID_PREFIX_CHARS_MAX: usize = 1000;

/// A static member that has rejoined with a new member id, and whose response waits for the group
/// record to commit.
#[derive(Debug)]
pub(super) struct StaticRejoin {
    member: MemberId,
    /// The replaced member, for rolling back.
    before: Member,
    old_leader: Option<MemberId>,
    may_skip_assignment: bool,
}

impl Join {
    /// Generates a member id from the instance id or client id and a unique suffix. The prefix is
    /// truncated, because a client id of the maximum length would make the member id too long for
    /// responses and records.
    pub(super) fn new_id(&self) -> MemberId {
        let prefix = self.instance.as_ref().map_or(&*self.client_id, InstanceId::as_str);
        let prefix: String = prefix.chars().take(MEMBER_ID_PREFIX_CHARS_MAX).collect();
        MemberId::new(&format!("{prefix}-{}", self.fresh))
    }
}

impl Group {
    /// Handles a JoinGroup request.
    pub(super) fn join(&mut self, cx: &mut StepContext<'_>, ticket: Ticket, join: Join) {
        if self.phase == Phase::Dead {
            reject_join(cx, ticket, join.member, GroupError::Dead);
            return;
        }
        self.downgrade_if_empty(cx);
        if self.streams.is_some() {
            reject_join(cx, ticket, None, GroupError::InconsistentProtocol);
            return;
        }
        // A classic member is joining a KIP-848 consumer group.
        if self.consumers.is_some() {
            self.join_consumers(cx, ticket, join);
            return;
        }
        if !self.has_capacity(cx.config.members_max, join.member.as_ref()) {
            reject_join(cx, ticket, None, GroupError::GroupFull);
            if let Some(member) = &join.member {
                self.remove_member(cx, member);
                // The other members may have been waiting only for this one.
                self.complete_join_if_ready(cx);
            }
            return;
        }
        if !self.supports_protocols(&join) {
            reject_join(cx, ticket, join.member, GroupError::InconsistentProtocol);
            return;
        }

        let is_instance_free = join
            .instance
            .as_ref()
            .is_none_or(|instance| self.members.of_instance(instance).is_none());
        match join.member.clone() {
            None => self.join_new(cx, ticket, join),
            Some(member) if self.pending_members.contains_key(&member) && is_instance_free => {
                self.add_member(cx, ticket, member, join)
            }
            Some(member) => self.join_known(cx, ticket, member, join),
        }
    }

    fn has_capacity(&self, members_max: usize, member: Option<&MemberId>) -> bool {
        let known = member.and_then(|id| self.members.get(id));
        match self.phase {
            Phase::Empty | Phase::Dead => true,
            // Count only the members that have rejoined, because the others may be dead.
            Phase::Preparing { .. } => {
                known.is_some_and(Member::is_joining) || self.members.joining_count() < members_max
            }
            Phase::Completing | Phase::Stable => {
                known.is_some() || self.members.count() < members_max
            }
        }
    }

    fn supports_protocols(&self, join: &Join) -> bool {
        if self.phase == Phase::Empty {
            return !join.protocol_type.is_empty() && !join.protocols.is_empty();
        }
        self.protocol_type.as_ref() == Some(&join.protocol_type)
            && self.members.all_support_one_of(&join.protocols)
    }

    fn join_new(&mut self, cx: &mut StepContext<'_>, ticket: Ticket, join: Join) {
        let id = join.new_id();
        match &join.instance {
            Some(instance) => match self.members.of_instance(instance).cloned() {
                Some(before) => self.rejoin_static(cx, ticket, before, id, join),
                None => self.add_member(cx, ticket, id, join),
            },
            // KIP-394: the member only gets its id now, and must join again with it.
            None if join.id_first => {
                let session = u64::try_from(join.session_timeout_ms)
                    .expect("the session timeout was checked");
                let after = |ms_max| cx.now.tick.plus_ms(session.min(ms_max));
                // The id stays valid until `expires_at`, but holds up a rebalance only until
                // `awaited_until`.
                let expires_at = after(MEMBER_ID_PROMISED_MS_MAX);
                let awaited_until = after(MEMBER_ID_AWAITED_MS_MAX);
                let mut pending = PendingMember { expires_at, timer: None };
                cx.timers.arm(
                    &self.id,
                    Timer::Member(id.clone()),
                    &mut pending.timer,
                    awaited_until,
                );
                self.pending_members.insert(id.clone(), pending);
                self.expected_members.insert(id.clone());
                reject_join(cx, ticket, Some(id), GroupError::MemberIdRequired);
            }
            None => self.add_member(cx, ticket, id, join),
        }
    }

    fn join_known(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        member: MemberId,
        join: Join,
    ) {
        if let Err(error) = self.check_member(Some(&member), join.instance.as_ref()) {
            reject_join(cx, ticket, Some(member), error);
            return;
        }
        let is_unchanged =
            self.members.get(&member).is_some_and(|known| known.has_protocols(&join.protocols));
        match self.phase {
            Phase::Preparing { .. } => self.rejoin(cx, ticket, &member, &join),
            // The member is retrying after a lost response, so repeat that response.
            Phase::Completing if is_unchanged => {
                self.reply_with_current_generation(cx, ticket, member)
            }
            // A leader that rejoins always triggers a rebalance. It may have seen a change, such as
            // new partitions, that its metadata does not show.
            Phase::Stable if is_unchanged && !self.is_leader(&member) => {
                self.reply_with_current_generation(cx, ticket, member)
            }
            Phase::Completing | Phase::Stable => {
                cx.note_join(
                    &self.id,
                    &member,
                    "rejoined to change its subscription or partitions",
                );
                self.rejoin(cx, ticket, &member, &join)
            }
            Phase::Empty | Phase::Dead => {
                reject_join(cx, ticket, Some(member), GroupError::UnknownMember)
            }
        }
    }

    fn add_member(&mut self, cx: &mut StepContext<'_>, ticket: Ticket, id: MemberId, join: Join) {
        cx.note_join(&self.id, &id, "joined");
        self.remove_pending_member(cx, &id);
        if let Phase::Preparing { initial: Some(initial) } = &mut self.phase {
            initial.has_new_members = true;
        }
        if self.members.count() == 0 {
            self.protocol_type = Some(join.protocol_type.clone());
        }
        self.leader.get_or_insert_with(|| id.clone());
        self.members.insert(Member::from_join(id.clone(), join.clone()));
        self.members.park_join(&id, ticket, &join);
        self.expect_heartbeat_within(cx, &id, cx.config.new_member_join_timeout_ms);
        self.rebalance_or_complete(cx);
    }

    fn rejoin(&mut self, cx: &mut StepContext<'_>, ticket: Ticket, member: &MemberId, join: &Join) {
        self.park_join(cx, ticket, member, join);
        self.rebalance_or_complete(cx);
    }

    /// Parks a join until the rebalance completes. An earlier parked join of the member gets a
    /// retriable error, in case its sender still waits.
    fn park_join(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        member: &MemberId,
        join: &Join,
    ) {
        if let Some(before) = self.members.park_join(member, ticket, join) {
            reject_join(cx, before, Some(member.clone()), GroupError::RebalanceInProgress);
        }
    }

    /// Handles a static member that rejoins without a member id. It replaces the old id, and keeps
    /// its assignment if the group is stable and the protocol is unchanged.
    fn rejoin_static(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        before: MemberId,
        id: MemberId,
        join: Join,
    ) {
        let old_leader = self.leader.clone();
        let old = self.replace_member(cx, &before, &id, GroupError::FencedInstance);
        self.park_join(cx, ticket, &id, &join);
        if old.is_new {
            self.expect_heartbeat_within(cx, &id, cx.config.new_member_join_timeout_ms);
        } else {
            self.expect_heartbeat(cx, &id);
        }

        match self.phase {
            Phase::Stable if self.members.select_protocol() == self.protocol => {
                let rejoin = StaticRejoin {
                    member: id,
                    before: old,
                    old_leader,
                    may_skip_assignment: join.may_skip_assignment,
                };
                match &mut self.queued_rejoins {
                    Some(waiting) => waiting.push(rejoin),
                    None => self.write_rejoins(cx, vec![rejoin]),
                }
            }
            // The leader may be assigning partitions to the old id right now, so the group must
            // rebalance.
            Phase::Stable | Phase::Completing => self.prepare_rebalance(cx),
            Phase::Preparing { .. } => self.complete_join_if_ready(cx),
            Phase::Empty | Phase::Dead => unreachable!("a group with members is in neither state"),
        }
    }

    /// Changes a member's id, and fails the old id's parked requests with `why`. Returns the old
    /// member.
    fn replace_member(
        &mut self,
        cx: &mut StepContext<'_>,
        before: &MemberId,
        id: &MemberId,
        why: GroupError,
    ) -> Member {
        if let Some(parked) = self.members.take_join(before) {
            reject_join(cx, parked, Some(before.clone()), why);
        }
        let mut old = self.members.remove(before).expect("the caller has found the member");
        cx.timers.disarm(&self.id, Timer::Member(before.clone()), &mut old.timer);
        if let Some(parked) = old.syncing.take() {
            cx.reply(parked, Reply::Sync(Err(why)));
        }
        self.members.insert(old.renamed(id.clone()));
        if self.is_leader(before) {
            self.leader = Some(id.clone());
        }
        if self.unsynced.remove(before) {
            self.unsynced.insert(id.clone());
        }
        old
    }

    /// Writes the group record for static rejoins.
    ///
    /// The record contains all members, so rejoins that arrive while one is in flight share the
    /// next. Otherwise a thousand restarts would write it a thousand times.
    fn write_rejoins(&mut self, cx: &mut StepContext<'_>, rejoins: Vec<StaticRejoin>) {
        // A rebalance or an upgrade that started in the meantime writes all members anyway.
        if rejoins.is_empty() || self.phase != Phase::Stable || self.membership().is_some() {
            return;
        }
        self.queued_rejoins = Some(Vec::new());
        let assignments: BTreeMap<_, _> =
            self.members.iter().map(|m| (m.id.clone(), m.assignment.clone())).collect();
        let records = self.take_records_to_write(&assignments);
        cx.append(records, Completion::StaticRejoin { group: self.id.clone(), rejoins });
    }

    /// Responds to static rejoins whose record is committed, and writes those that have queued up.
    pub(super) fn on_rejoins_committed(
        &mut self,
        cx: &mut StepContext<'_>,
        rejoins: Vec<StaticRejoin>,
    ) {
        for rejoin in rejoins {
            self.complete_rejoin(cx, rejoin);
        }
        let waiting = self.queued_rejoins.take().unwrap_or_default();
        self.write_rejoins(cx, waiting);
    }

    /// Rolls back static rejoins whose record failed. The queued ones are rolled back too, because
    /// they may have replaced the same members.
    pub(super) fn on_rejoins_failed(
        &mut self,
        cx: &mut StepContext<'_>,
        rejoins: Vec<StaticRejoin>,
        why: GroupError,
    ) {
        let waiting = self.queued_rejoins.take().unwrap_or_default();
        for rejoin in rejoins.into_iter().chain(waiting).rev() {
            self.roll_back_rejoin(cx, &rejoin.member, rejoin.before, why);
        }
    }

    /// Responds to one static rejoin.
    fn complete_rejoin(
        &mut self,
        cx: &mut StepContext<'_>,
        StaticRejoin { member, old_leader, may_skip_assignment, before: _ }: StaticRejoin,
    ) {
        let id = &member;
        // If a rebalance started in the meantime, it sends the response when it completes.
        if self.phase != Phase::Stable {
            return;
        }
        let Some(ticket) = self.members.take_join(id) else { return };
        // The session timer may have fired without effect while the join was parked.
        self.expect_heartbeat(cx, id);

        let mut joined = self.join_reply(id);
        if may_skip_assignment {
            joined.skip_assignment = self.is_leader(id);
        } else {
            // Up to version 8 there is no SkipAssignment flag, so a leader would compute an
            // assignment that the stable group ignores. Reporting its old id as the leader makes it
            // act as a follower.
            joined.leader = old_leader.or(joined.leader);
            joined.members.clear();
        }
        cx.reply(ticket, Reply::Join(Ok(joined)));
    }

    /// Restores the member that a static rejoin replaced.
    fn roll_back_rejoin(
        &mut self,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        before: Member,
        why: GroupError,
    ) {
        if self.members.get(id).is_none() || self.phase != Phase::Stable {
            return;
        }
        self.replace_member(cx, id, &before.id, why);
        self.members.remove(&before.id);
        let id = before.id.clone();
        self.members.insert(before);
        self.expect_heartbeat(cx, &id);
    }

    fn reply_with_current_generation(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        member: MemberId,
    ) {
        let joined = self.join_reply(&member);
        cx.reply(ticket, Reply::Join(Ok(joined)));
    }

    /// Builds the JoinGroup response for the current generation. Only the response to the leader
    /// lists the members.
    pub(super) fn join_reply(&self, member: &MemberId) -> JoinReply {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let members = if self.is_leader(member) {
            self.members.iter().map(|m| m.to_joined_member(protocol)).collect()
        } else {
            Vec::new()
        };
        JoinReply {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            skip_assignment: false,
            member: member.clone(),
            members,
        }
    }
}

/// Sends a failed JoinGroup response.
pub(super) fn reject_join(
    cx: &mut StepContext<'_>,
    ticket: Ticket,
    member: Option<MemberId>,
    error: GroupError,
) {
    cx.reply(ticket, Reply::Join(Err(JoinRejection { member, error })));
}
