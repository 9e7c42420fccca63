//! Starts and completes the rebalances of classic groups, and handles their timeouts.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::appends::Completion;
use super::context::StepContext;
use super::event::{Expulsion, GroupError, Reply, Ticket};
use super::ids::MemberId;
use super::join::reject_join;
use super::state::{Group, InitialDelay, Phase};
use super::timers::Timer;

/// The minimum wait before checking again for absent static members, whose rebalance timeout may be
/// zero.
const STATIC_MEMBER_WAIT_MS_MIN: u64 = 1000;

impl Group {
    /// Starts a rebalance, or completes the current one if all members have joined.
    pub(super) fn rebalance_or_complete(&mut self, cx: &mut StepContext<'_>) {
        match self.phase {
            Phase::Empty | Phase::Completing | Phase::Stable => self.prepare_rebalance(cx),
            Phase::Preparing { .. } => self.complete_join_if_ready(cx),
            Phase::Dead => (),
        }
    }

    /// Starts a rebalance.
    pub(super) fn prepare_rebalance(&mut self, cx: &mut StepContext<'_>) {
        if self.phase == Phase::Completing {
            self.drop_assignments(cx, GroupError::RebalanceInProgress);
        }
        cx.timers.disarm(&self.id, Timer::Sync, &mut self.sync_timer);
        self.state_since = Some(cx.now.wall);

        if self.phase == Phase::Empty {
            let delay_ms = cx.config.initial_rebalance_delay_ms;
            let remaining_ms = self.members.rebalance_timeout_ms().saturating_sub(delay_ms);
            self.phase = Phase::Preparing {
                initial: Some(InitialDelay { delay_ms, remaining_ms, has_new_members: false }),
            };
            match delay_ms {
                0 => self.complete_join(cx),
                _ => self.wait_for_joins(cx, delay_ms),
            }
        } else {
            self.phase = Phase::Preparing { initial: None };
            if self.all_joined() {
                self.complete_join(cx);
            } else {
                self.wait_for_joins(cx, self.members.rebalance_timeout_ms());
            }
        }
    }

    fn wait_for_joins(&mut self, cx: &mut StepContext<'_>, for_ms: u64) {
        cx.timers.arm(&self.id, Timer::Join, &mut self.join_timer, cx.now.tick.plus_ms(for_ms));
    }

    fn all_joined(&self) -> bool {
        self.members.joining_count() == self.members.count() && self.expected_members.is_empty()
    }

    /// Completes the join phase if all members have joined. An initial rebalance always waits for
    /// its delay, because more members may come.
    pub(super) fn complete_join_if_ready(&mut self, cx: &mut StepContext<'_>) {
        if (self.phase == Phase::Preparing { initial: None }) && self.all_joined() {
            self.complete_join(cx);
        }
    }

    /// Handles the end of the initial delay or of the rebalance timeout. The delay is extended if
    /// new members have joined during it.
    pub(super) fn on_join_timeout(&mut self, cx: &mut StepContext<'_>) {
        self.join_timer = None;
        match self.phase {
            Phase::Preparing {
                initial: Some(InitialDelay { delay_ms, remaining_ms, has_new_members: true }),
            } if remaining_ms > 0 => {
                let next_ms = cx.config.initial_rebalance_delay_ms.min(remaining_ms);
                let remaining_ms = remaining_ms.saturating_sub(delay_ms);
                self.phase = Phase::Preparing {
                    initial: Some(InitialDelay {
                        delay_ms: next_ms,
                        remaining_ms,
                        has_new_members: false,
                    }),
                };
                self.wait_for_joins(cx, next_ms);
            }
            Phase::Preparing { .. } => self.complete_join(cx),
            Phase::Empty | Phase::Completing | Phase::Stable | Phase::Dead => {
                unreachable!("the join timer is armed only while preparing")
            }
        }
    }

    /// Completes the join phase. Removes the members that did not rejoin, and starts the next
    /// generation with the others.
    fn complete_join(&mut self, cx: &mut StepContext<'_>) {
        cx.timers.disarm(&self.id, Timer::Join, &mut self.join_timer);
        // A static member may be restarting, so only its session timeout removes it.
        for absent in self.members.ids(|member| !member.is_joining() && member.instance.is_none()) {
            cx.report_expulsion(&self.id, &absent, Expulsion::Late);
            self.remove_member(cx, &absent);
        }
        if self.members.count() == 0 {
            self.become_empty(cx);
            return;
        }
        let has_leader = self.elect_leader();
        if !has_leader {
            // Only static members are left, and none has rejoined yet.
            self.wait_for_joins(
                cx,
                self.members.rebalance_timeout_ms().max(STATIC_MEMBER_WAIT_MS_MIN),
            );
            return;
        }

        self.generation = self.generation.next();
        self.protocol = self.members.select_protocol();
        self.phase = Phase::Completing;
        self.state_since = Some(cx.now.wall);
        self.subscribed = self.subscriptions();
        self.watch_topics(|topic| cx.cluster.topic(topic).is_none());
        self.unsynced = self.members.ids(|_| true).into_iter().collect();

        for id in self.members.ids(|_| true) {
            if let Some(ticket) = self.members.take_join(&id) {
                let joined = self.join_reply(&id);
                cx.reply(ticket, Reply::Join(Ok(joined)));
            }
            self.expect_heartbeat(cx, &id);
            if let Some(member) = self.members.get_mut(&id) {
                member.is_new = false;
            }
        }

        let within_ms = self.members.rebalance_timeout_ms();
        cx.timers.arm(&self.id, Timer::Sync, &mut self.sync_timer, cx.now.tick.plus_ms(within_ms));
    }

    fn become_empty(&mut self, cx: &mut StepContext<'_>) {
        self.generation = self.generation.next();
        self.protocol = None;
        self.leader = None;
        self.phase = Phase::Empty;
        self.state_since = Some(cx.now.wall);
        self.unsynced.clear();
        self.subscribed = self.subscriptions();
        self.is_written = true;
        let records = self.take_records_to_write(&BTreeMap::new());
        cx.append(records, Completion::Nothing);
    }

    /// Keeps the leader if it has rejoined, and otherwise picks the first member that has. Returns
    /// false if none has.
    fn elect_leader(&mut self) -> bool {
        let leader = self.leader.as_ref().and_then(|id| self.members.get(id));
        if leader.is_some_and(|leader| leader.is_joining()) {
            return true;
        }
        let first =
            self.members.iter().find(|member| member.is_joining()).map(|member| member.id.clone());
        let Some(first) = first else { return false };
        self.leader = Some(first);
        true
    }

    /// Clears all assignments, and fails the parked SyncGroup requests with `why`.
    pub(super) fn drop_assignments(&mut self, cx: &mut StepContext<'_>, why: GroupError) {
        let mut waiting = Vec::new();
        for member in self.members.iter_mut() {
            member.assignment = Bytes::new();
            if let Some(ticket) = member.syncing.take() {
                waiting.push((member.id.clone(), ticket));
            }
        }
        for (member, ticket) in waiting {
            cx.reply(ticket, Reply::Sync(Err(why)));
            self.expect_heartbeat(cx, &member);
        }
    }

    /// Removes the members that joined the generation but never sent SyncGroup, and rebalances.
    pub(super) fn on_sync_timeout(&mut self, cx: &mut StepContext<'_>) {
        self.sync_timer = None;
        let missing = std::mem::take(&mut self.unsynced);
        for member in &missing {
            cx.report_expulsion(&self.id, member, Expulsion::Late);
            self.remove_member(cx, member);
        }
        if !missing.is_empty() {
            self.prepare_rebalance(cx);
        }
    }

    /// Removes new members whose clients disconnected during their first join.
    ///
    /// Kafka keeps them for five minutes, or waits for them and assigns them partitions, which then
    /// go unread.
    pub(super) fn on_disconnect(&mut self, cx: &mut StepContext<'_>, tickets: &BTreeSet<Ticket>) {
        let removed = self.members.ids(|member| member.is_first_join_in(tickets));
        for member in &removed {
            self.remove_member(cx, member);
        }
        if !removed.is_empty() {
            self.complete_join_if_ready(cx);
        }
    }

    /// Handles the timer of a member or a pending member id. Expires it, unless its deadline has
    /// moved or it has a parked request.
    pub(super) fn on_member_timeout(&mut self, cx: &mut StepContext<'_>, id: &MemberId) {
        if self.membership().is_some() {
            self.on_session_timeout(cx, id);
            return;
        }
        if let Some(pending) = self.pending_members.get_mut(id) {
            pending.timer = None;
            if cx.now.tick < pending.expires_at {
                cx.timers.arm(
                    &self.id,
                    Timer::Member(id.clone()),
                    &mut pending.timer,
                    pending.expires_at,
                );
            } else {
                self.pending_members.remove(id);
            }
            self.expected_members.remove(id);
            self.complete_join_if_ready(cx);
            return;
        }

        let Some(member) = self.members.get_mut(id) else { return };
        member.timer = None;
        if cx.now.tick < member.deadline {
            cx.timers.arm(&self.id, Timer::Member(id.clone()), &mut member.timer, member.deadline);
            return;
        }

        // A member with a parked request is presumed alive, and the response restarts its timer. A
        // new member is not, because its first join is all that the coordinator has received from
        // it.
        let is_parked = member.is_joining() || member.syncing.is_some();
        if is_parked && !member.is_new {
            return;
        }

        if let Some(ticket) = self.members.take_join(id) {
            reject_join(cx, ticket, None, GroupError::UnknownMember);
        }
        cx.report_expulsion(&self.id, id, Expulsion::Silent);
        self.remove_member(cx, id);
        self.rebalance_or_complete(cx);
    }
}
