//! The leader's view of its followers, from which it computes the high watermark.

use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Tick};

use super::{Effect, Replica, ReplicaError};

/// A follower's progress in the current leader epoch (Kafka's `Replica.ReplicaState`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FollowerState {
    /// The end of the follower's synced records, or `None` before its first fetch.
    pub(super) end: Option<Offset>,
    /// The follower's log start offset.
    pub(super) start: Option<Offset>,
    /// The broker epoch in its last fetch.
    pub(super) broker_epoch: Option<BrokerEpoch>,
    /// When it last had the leader's whole log.
    pub(super) caught_up_at: Option<Tick>,
    /// The time of its last fetch, and the leader's log end offset at that time.
    last_fetch: Option<(Tick, Offset)>,
    /// When it had fetched the whole log, and the offset that it must sync to have been caught up then.
    unsynced: Option<(Tick, Offset)>,
    /// When its process was found to be dead.
    pub(super) dead_since: Option<Tick>,
}

/// The offsets in a follower's fetch. See [`Event::Fetched`](super::Event::Fetched).
#[derive(Clone, Copy)]
pub(super) struct FollowerOffsets {
    pub start: Option<Offset>,
    pub end: Offset,
    pub synced_end: Option<Offset>,
}

impl FollowerState {
    /// Records a fetch (Kafka's `Replica.updateFetchStateOrThrow`).
    ///
    /// Under steady load a follower never reaches the current log end. If it reaches the end that
    /// the leader had at its previous fetch, it counts as caught up at the time of that fetch,
    /// once it has synced those records.
    fn record_fetch(&mut self, now: Tick, synced_end: Offset, end: Offset, leader_end: Offset) {
        let fetched_at = match self.last_fetch {
            _ if end >= leader_end => Some(now),
            Some((at, leader_end_then)) if end >= leader_end_then => Some(at),
            Some(_) | None => None,
        };
        self.dead_since = None;
        let earlier = self.unsynced.take_if(|(_, awaited)| synced_end >= *awaited);
        self.caught_up_at = self.caught_up_at.max(earlier.map(|(at, _)| at));
        if synced_end == end {
            self.caught_up_at = self.caught_up_at.max(fetched_at);
        } else {
            self.unsynced = self.unsynced.or(fetched_at.map(|at| (at, end)));
        }
        self.end = Some(synced_end);
        let furthest = self.last_fetch.map_or(leader_end, |(_, then)| then.max(leader_end));
        self.last_fetch = Some((now, furthest));
    }

    /// Returns whether it has the whole log, or had it within `lag_ms_max` (Kafka's
    /// `ReplicaState.isCaughtUp`).
    pub(super) fn is_caught_up(&self, now: Tick, leader_end: Offset, lag_ms_max: u64) -> bool {
        self.end == Some(leader_end)
            || self.caught_up_at.is_some_and(|at| now.ms_since(at) <= lag_ms_max)
    }
}

impl Replica {
    /// Checks that a broker may fetch as a follower: it must be another replica of the partition,
    /// and its broker epoch must not be stale.
    pub fn check_follower(
        &self,
        by: BrokerId,
        broker_epoch: Option<BrokerEpoch>,
    ) -> Result<(), ReplicaError> {
        if by == self.me || !self.assignment.replicas.contains(&by) {
            return Err(ReplicaError::NotLeader {
                leader: self.assignment.leader,
                epoch: self.assignment.leader_epoch,
            });
        }
        match (self.assignment.eligible.get(&by), broker_epoch) {
            (Some(current), Some(epoch)) if epoch < *current => {
                Err(ReplicaError::StaleReplica { current: *current })
            }
            (Some(_) | None, Some(_) | None) => Ok(()),
        }
    }

    /// Returns the highest epoch at or below `requested` and its end offset, or `None` if that is
    /// unknown (KIP-101).
    ///
    /// `found` is the log's own result for `requested`, and `latest` is the newest epoch in the
    /// log. A leader's epoch starts at its election even if it has written nothing yet, so the
    /// previous epoch ends there.
    pub fn end_of_epoch(
        &self,
        requested: LeaderEpoch,
        latest: Option<LeaderEpoch>,
        found: Option<(LeaderEpoch, Offset)>,
    ) -> Option<(LeaderEpoch, Offset)> {
        let current = self.assignment.leader_epoch;
        if !self.is_leader() {
            return found;
        }
        if requested > current {
            return None;
        }
        if requested == current {
            return Some((requested, self.log_end));
        }
        match latest {
            Some(latest) if requested < latest => found,
            Some(latest) => Some((latest, self.epoch_start)),
            None => Some((requested, self.epoch_start)),
        }
    }

    /// Returns the lowest log start offset of the leader and its followers, or `None` until each
    /// follower has reported one.
    ///
    /// Fenced followers are ignored, as in Kafka's `lowWatermarkIfLeader`.
    pub fn low_watermark(&self, own_start: Offset) -> Option<Offset> {
        let eligible =
            self.followers.iter().filter(|(id, _)| self.assignment.eligible.contains_key(id));
        eligible
            .map(|(_, follower)| follower.start)
            .try_fold(own_start, |low, start| Some(low.min(start?)))
    }

    /// Returns whether every follower, even a fenced one, has reported a log start offset of at
    /// least `start`.
    pub(crate) fn all_followers_start_from(&self, start: Offset) -> bool {
        self.followers.values().all(|follower| follower.start >= Some(start))
    }

    /// Returns whether an offset is within a follower's log, according to its last fetch.
    pub fn has(&self, follower: BrokerId, at: Offset) -> bool {
        let ends =
            self.followers.get(&follower).and_then(|follower| follower.start.zip(follower.end));
        ends.is_some_and(|(start, end)| (start..=end).contains(&at))
    }

    /// The other replicas, on a leader.
    pub(crate) fn follower_ids(&self) -> impl Iterator<Item = BrokerId> {
        self.followers.keys().copied()
    }

    /// The offset that each follower may fetch next. It is 0 for one that has not fetched from this
    /// leader.
    pub(crate) fn fetch_offsets(&self) -> impl Iterator<Item = (BrokerId, Offset)> {
        self.followers.iter().map(|(id, follower)| (*id, follower.end.unwrap_or_default()))
    }

    /// The lowest offset that a follower may fetch next, in or out of the ISR. It is the log end
    /// offset if there is no follower.
    pub(crate) fn lowest_fetch_offset(&self) -> Offset {
        self.fetch_offsets().map(|(_, offset)| offset).fold(self.log_end, Offset::min)
    }

    /// Whether this leader seems to be isolated from its ISR: all in-sync followers are behind and
    /// have stopped fetching, although they and this broker reach the controller. It takes at least
    /// two, because with a single follower either side may be at fault.
    pub(crate) fn has_lost_all_followers(&self, now: Tick) -> bool {
        let is_silent = |id: &BrokerId| {
            let Some(follower) = self.followers.get(id) else { return false };
            if !self.assignment.eligible.contains_key(id) {
                return false;
            }
            let has_fetched = follower
                .last_fetch
                .is_some_and(|(at, _)| now.ms_since(at) < self.rules.lag_ms_max / 2);
            follower.end != Some(self.log_end) && follower.dead_since.is_none() && !has_fetched
        };
        !self.is_isolated
            && self.assignment.isr.len() > 2
            && self.assignment.isr.iter().filter(|id| **id != self.me).all(is_silent)
    }

    /// Gives each ISR member the whole of `replica.lag.time.max.ms` to catch up, as a new leader
    /// does.
    pub(super) fn restart_lag_timers(&mut self, now: Tick) {
        for (id, follower) in &mut self.followers {
            if self.assignment.isr.contains(id) {
                follower.caught_up_at = Some(now);
            }
        }
    }

    /// Updates the set of followers from the assignment. A new epoch resets their progress, and ISR
    /// members start as caught up.
    pub(super) fn update_followers(&mut self, now: Tick, new_epoch: bool) {
        if new_epoch || !self.is_leader() {
            self.followers.clear();
        }
        if !self.is_leader() {
            return;
        }
        let me = self.me;
        let assignment = &self.assignment;
        self.followers.retain(|id, _| assignment.replicas.contains(id));
        for id in assignment.replicas.iter().filter(|id| **id != me) {
            let follower = self.followers.entry(*id).or_default();
            if assignment.isr.contains(id) {
                follower.caught_up_at.get_or_insert(now);
            }
        }
    }

    /// Counts each in-sync follower that has the whole log as caught up at the time of its broker's
    /// last fetch. Call before an append.
    ///
    /// A fetch session does not read an idle partition. Without this, the first append would make
    /// the follower look long overdue.
    pub(crate) fn confirm_idle_followers(&mut self, last_fetch: impl Fn(BrokerId) -> Option<Tick>) {
        // A pending proposal may be adding a follower that has been idle since it caught up.
        let isr = &self.assignment.isr;
        let has_proposal = self.proposal.is_some();
        for (id, follower) in &mut self.followers {
            if follower.end == Some(self.log_end) && (isr.contains(id) || has_proposal) {
                follower.caught_up_at = follower.caught_up_at.max(last_fetch(*id));
            }
        }
    }

    /// Returns whether a follower is out of the ISR, and could be proposed for it when it next
    /// fetches.
    pub(crate) fn is_waiting_to_join(&self, id: BrokerId) -> bool {
        !self.assignment.isr.contains(&id) && self.proposal.is_none() && self.may_join(id)
    }

    pub(super) fn mark_dead(&mut self, now: Tick, id: BrokerId) {
        if let Some(follower) = self.followers.get_mut(&id) {
            follower.dead_since.get_or_insert(now);
        }
    }

    pub(super) fn handle_follower_fetch(
        &mut self,
        now: Tick,
        by: BrokerId,
        broker_epoch: Option<BrokerEpoch>,
        FollowerOffsets { start, end, synced_end }: FollowerOffsets,
        out: &mut Vec<Effect>,
    ) {
        // A follower whose log is longer than the leader's has diverged, so its fetch offset proves
        // nothing.
        if !self.is_leader() || self.check_follower(by, broker_epoch).is_err() || end > self.log_end
        {
            return;
        }

        let leader_end = self.log_end;
        let Some(follower) = self.followers.get_mut(&by) else { return };
        // The report of a sync takes another connection, and can overtake the fetch before it.
        let known =
            follower.end.filter(|known| *known <= end && follower.broker_epoch == broker_epoch);
        let synced_end =
            synced_end.map_or(end, |synced| synced.max(known.unwrap_or(synced)).min(end));
        let has_progressed = follower.end != Some(synced_end);
        follower.record_fetch(now, synced_end, end, leader_end);
        follower.broker_epoch = broker_epoch;
        let may_stay = self.removal_deadline(by).is_none_or(|at| now < at);
        if may_stay {
            self.overdue.remove(&by);
        }

        let Some(follower) = self.followers.get_mut(&by) else { return };
        if start.is_some() && follower.start != start {
            follower.start = start;
            out.push(Effect::LowWatermarkMoved);
        }

        // While the high watermark is stalled, even a follower that makes no progress has reached
        // it. It would join and leave forever.
        if may_stay || has_progressed {
            self.maybe_expand_isr(now, by, out);
        }
        self.advance_high_watermark(now, out);
    }

    /// Returns the lowest log end offset in the maximal ISR (KIP-497) and among the followers that
    /// are about to join, as in Kafka's `maybeIncrementLeaderHW`. Returns `None` until each of them
    /// has fetched.
    pub(super) fn lowest_log_end(&self, now: Tick) -> Option<Offset> {
        let mut lowest_log_end = self.synced_end.unwrap_or(self.log_end).min(self.log_end);
        for (id, follower) in &self.followers {
            let joins = || {
                follower.is_caught_up(now, self.log_end, self.rules.lag_ms_max)
                    && self.may_join(*id)
            };
            if self.is_in_maximal_isr(*id) || joins() {
                lowest_log_end = lowest_log_end.min(follower.end?);
            }
        }
        Some(lowest_log_end)
    }
}
