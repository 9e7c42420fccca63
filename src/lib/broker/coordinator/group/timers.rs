//! The timers of all groups of a coordinator, ordered by deadline.

use std::collections::{BTreeMap, BTreeSet};

use super::ids::MemberId;
use crate::types::{GroupId, Tick};

/// The kinds of timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// The initial delay or the rebalance timeout of the join phase.
    Join,
    /// The deadline for all members to send SyncGroup.
    Sync,
    /// A member's session timeout, or the expiry of a pending member id.
    Member(MemberId),
    /// The rebalance timeout of a member of a consumer group or a streams group.
    Rebalance(MemberId),
    /// The end of the assignment interval, or of a streams group's initial delay.
    Assign,
    /// The retry of records that failed to be written.
    Rewrite,
}

/// All armed timers. The owner of each also stores its deadline in a *slot*, an `Option<Tick>`, in
/// order to cancel it.
#[derive(Debug, Default)]
pub(super) struct Timers {
    due: BTreeSet<(Tick, GroupId, Timer)>,
    /// The number of timers of each group that has any. It saves a scan when a group without timers
    /// is removed.
    counts: BTreeMap<GroupId, usize>,
}

impl Timers {
    /// Arms a timer, replacing the one in `slot`.
    pub(super) fn arm(&mut self, group: &GroupId, timer: Timer, slot: &mut Option<Tick>, at: Tick) {
        self.disarm(group, timer.clone(), slot);
        if self.due.insert((at, group.clone(), timer)) {
            *self.counts.entry(group.clone()).or_default() += 1;
        }
        *slot = Some(at);
    }

    /// Cancels the timer in `slot`.
    pub(super) fn disarm(&mut self, group: &GroupId, timer: Timer, slot: &mut Option<Tick>) {
        if let Some(at) = slot.take() {
            let was_armed = self.due.remove(&(at, group.clone(), timer));
            assert!(was_armed, "every slot has its deadline in the set");
            self.count_down(group);
        }
    }

    /// Cancels all timers of a group. Even an empty group can have some, for pending member ids.
    pub(super) fn cancel_all(&mut self, group: &GroupId) {
        if self.counts.remove(group).is_some() {
            self.due.retain(|(_, other, _)| other != group);
        }
    }

    fn count_down(&mut self, group: &GroupId) {
        match self.counts.get_mut(group) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => _ = self.counts.remove(group),
        }
    }

    /// Returns the earliest deadline.
    pub(super) fn next(&self) -> Option<Tick> {
        self.due.first().map(|(at, _, _)| *at)
    }

    /// Removes and returns one timer that is due. The caller must clear its slot.
    pub(super) fn pop(&mut self, now: Tick) -> Option<(GroupId, Timer)> {
        if now < self.next()? {
            return None;
        }
        let (_, group, timer) = self.due.pop_first()?;
        self.count_down(&group);
        Some((group, timer))
    }
}
