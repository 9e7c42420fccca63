//! Remembers how often and why each group has rebalanced. It is only in memory, so it starts again
//! when the coordinator changes.

use std::collections::BTreeMap;

use crate::types::{GroupId, WallMs};

/// The most causes that the reason of one rebalance names.
const CAUSES_MAX: usize = 5;
/// A member that joins this soon after one has left is often the same consumer.
const RETURN_MS_MAX: i64 = 60_000;

/// The rebalances of one group.
#[derive(Clone, Debug, Default)]
pub struct Rebalances {
    /// How many have completed.
    pub count: u64,
    /// When the last one completed.
    pub last_at: Option<WallMs>,
    /// The causes of the last rebalance.
    pub reason: String,
    epoch: Option<i32>,
    /// The first causes of the next one, and the number of all.
    causes: Vec<String>,
    causes_count: usize,
    departure: Option<(WallMs, String)>,
}

/// The rebalances of all groups.
#[derive(Debug, Default)]
pub(super) struct History(BTreeMap<GroupId, Rebalances>);

impl History {
    pub(super) fn of(&self, group: &str) -> Option<&Rebalances> {
        self.0.get(group)
    }

    /// Notes that `member` has joined. `how` continues the sentence.
    pub(super) fn on_join(&mut self, group: &GroupId, member: &str, how: &str, now: WallMs) {
        let rebalances = self.0.entry(group.clone()).or_default();
        let mut cause = format!("{member:.255} {how:.255}");
        // Otherwise the return of a slow consumer would hide why it had left.
        if let Some((at, departure)) = rebalances.departure.take()
            && rebalances.causes.is_empty()
            && now.0.saturating_sub(at.0) <= RETURN_MS_MAX
        {
            cause = format!("{cause}, after {departure}");
        }
        rebalances.add(cause);
    }

    /// Notes that `member` has left or was removed. `how` continues the sentence.
    pub(super) fn on_leave(&mut self, group: &GroupId, member: &str, how: &str, now: WallMs) {
        let rebalances = self.0.entry(group.clone()).or_default();
        let cause = format!("{member:.255} {how:.255}");
        rebalances.departure = Some((now, cause.clone()));
        rebalances.add(cause);
    }

    /// Notes that the group is being written with this epoch or generation. `None` deletes the group.
    pub(super) fn on_epoch(&mut self, group: &GroupId, epoch: Option<i32>, now: WallMs) {
        match epoch {
            Some(epoch) => self.0.entry(group.clone()).or_default().complete(epoch, now),
            None => _ = self.0.remove(group),
        }
    }
}

impl Rebalances {
    fn add(&mut self, cause: String) {
        self.causes_count += 1;
        if self.causes.len() < CAUSES_MAX {
            self.causes.push(cause);
        }
    }

    fn complete(&mut self, epoch: i32, now: WallMs) {
        // A static member that returns rewrites the group without a rebalance.
        if self.epoch.replace(epoch) == Some(epoch) {
            return;
        }
        let mut causes = std::mem::take(&mut self.causes);
        match std::mem::take(&mut self.causes_count) - causes.len() {
            0 if causes.is_empty() => causes.push("a subscription or a topic changed".to_owned()),
            0 => {}
            more => causes.push(format!("and {more} more")),
        }
        self.count += 1;
        self.last_at = Some(now);
        self.reason = causes.join("; ");
    }
}
