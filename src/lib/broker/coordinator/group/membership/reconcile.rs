//! Reconciles one member's assignment with its target, so that a partition or an active task is
//! never assigned while another member owns it (invariant I8 in `ARCHITECTURE.md`).
//!
//! | State | The member waits for | Next state |
//! |---|---|---|
//! | `Stable` | A new target | `Unrevoked` if it must revoke units, else `Unreleased` or `Stable` |
//! | `Unrevoked` | Its own heartbeat that confirms the revocation | `Unreleased` or `Stable` |
//! | `Unreleased` | Other members to revoke units of its target | `Stable` |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use super::super::ids::{Generation, MemberId};

/// The stored member epoch of a static member that has left temporarily.
const AWAY: i32 = -2;

/// The unit of an assignment: a partition or a task.
pub(in super::super) trait Unit: Clone + Debug + Ord {
    /// Whether only one member may own it.
    fn is_exclusive(&self) -> bool;
}

/// The progress of a member's reconciliation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// It owns its whole target assignment.
    #[default]
    Stable,
    /// It must revoke units first.
    Unrevoked,
    /// It waits for other members to revoke units.
    Unreleased,
}

impl State {
    /// Returns the state's code in Kafka's records.
    pub(in super::super) fn number(self) -> i8 {
        match self {
            State::Stable => 1,
            State::Unrevoked => 2,
            State::Unreleased => 3,
        }
    }

    /// Decodes a state. An unknown code becomes `Unreleased`, which makes the member reconcile
    /// again.
    fn of(number: i8) -> State {
        match number {
            1 => State::Stable,
            2 => State::Unrevoked,
            _ => State::Unreleased,
        }
    }
}

/// The owner of each exclusive unit, from its assignment until its revocation is confirmed.
#[derive(Debug)]
pub(in super::super) struct Owners<U>(BTreeMap<U, MemberId>);

impl<U> Default for Owners<U> {
    fn default() -> Owners<U> {
        Owners(BTreeMap::new())
    }
}

impl<U: Unit> Owners<U> {
    pub(in super::super) fn is_free(&self, unit: &U) -> bool {
        !self.0.contains_key(unit)
    }

    /// Returns the owner of a unit.
    pub(in super::super) fn get(&self, unit: &U) -> Option<&MemberId> {
        self.0.get(unit)
    }

    /// Records the owner of a free unit.
    pub(in super::super) fn insert(&mut self, unit: &U, member: &MemberId) {
        if unit.is_exclusive() {
            let before = self.0.insert(unit.clone(), member.clone());
            assert!(before.is_none(), "a partition or an active task has one owner (I8)");
        }
    }

    /// Frees a unit if `member` owns it.
    pub(super) fn release(&mut self, unit: &U, member: &MemberId) {
        if self.0.get(unit) == Some(member) {
            self.0.remove(unit);
        }
    }
}

/// The units that a member reported as owned, or `None` if its request omitted them.
pub(in super::super) type Reported<'a, U> = Option<&'a BTreeSet<U>>;

/// Whether the member may own any of these units. True if it reported nothing.
fn may_own<'a, U: Ord + 'a>(
    reported: Reported<'_, U>,
    units: impl IntoIterator<Item = &'a U>,
) -> bool {
    reported.is_none_or(|held| units.into_iter().any(|unit| held.contains(unit)))
}

/// The assignment that a member converges on.
pub(in super::super) struct Goal<'a, U> {
    /// The epoch of the target assignment.
    pub(in super::super) epoch: Generation,
    pub(in super::super) target: &'a BTreeSet<U>,
    /// Whether the member still subscribes to a unit.
    pub(in super::super) is_subscribed: &'a dyn Fn(&U) -> bool,
    /// Whether the member must wait for a unit even if that has no owner.
    pub(in super::super) is_blocked: &'a dyn Fn(&U) -> bool,
}

/// A member's current assignment.
#[derive(Clone, Debug, PartialEq)]
pub struct Current<U> {
    /// The member's epoch.
    pub epoch: Generation,
    /// The member's previous epoch, which heartbeats may still use.
    pub previous_epoch: Generation,
    /// Whether it is a static member that has left temporarily.
    pub is_away: bool,
    /// The progress of its reconciliation.
    pub state: State,
    /// The assigned units, each with the epoch in which it was assigned.
    pub assigned: BTreeMap<U, Generation>,
    /// The units that it must revoke, each with the epoch in which it was assigned.
    pub revoking: BTreeMap<U, Generation>,
}

impl<U> Default for Current<U> {
    fn default() -> Current<U> {
        Current {
            epoch: Generation::default(),
            previous_epoch: Generation::default(),
            is_away: false,
            state: State::default(),
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        }
    }
}

impl<U: Clone + Ord> Current<U> {
    /// Decodes the epochs and the state of a record. The result has no units yet.
    pub(in super::super) fn from_stored(epoch: i32, previous_epoch: i32, state: i8) -> Current<U> {
        let previous_epoch = Generation::new(previous_epoch).unwrap_or_default();
        let is_away = epoch == AWAY;
        let epoch = if is_away { Some(previous_epoch) } else { Generation::new(epoch) };
        Current {
            epoch: epoch.unwrap_or_default(),
            previous_epoch,
            is_away,
            state: State::of(state),
            ..Current::default()
        }
    }

    /// Returns the member epoch and the previous one as Kafka stores and reports them.
    pub(in super::super) fn stored_epochs(&self) -> (i32, i32) {
        if self.is_away {
            (AWAY, self.epoch.get())
        } else {
            (self.epoch.get(), self.previous_epoch.get())
        }
    }

    /// Returns the epoch in which the member got a unit, if it has it or is revoking it.
    pub(in super::super) fn held_since(&self, unit: &U) -> Option<Generation> {
        self.assigned.get(unit).or(self.revoking.get(unit)).copied()
    }

    /// Whether the member reported something other than its assignment, as it does when a response
    /// was lost.
    pub(in super::super) fn differs_from(&self, reported: Reported<'_, U>) -> bool {
        reported.is_some_and(|held| !held.iter().eq(self.assigned.keys()))
    }

    /// Moves the member as far as currently possible towards `goal`. Returns whether anything
    /// changed.
    pub(in super::super) fn reconcile(
        &mut self,
        member: &MemberId,
        goal: &Goal<'_, U>,
        reported: Reported<'_, U>,
        owners: &mut Owners<U>,
    ) -> bool
    where
        U: Unit,
    {
        let is_subscribed = goal.is_subscribed;
        let mut has_changed = false;
        let is_excess = |unit: &&U| !(goal.target.contains(*unit) && is_subscribed(*unit));
        let excess: Vec<U> = self.assigned.keys().filter(is_excess).cloned().collect();

        if self.state == State::Unrevoked {
            if may_own(reported, self.revoking.keys()) {
                // Also revoke units that are no longer subscribed. A newer target waits until the
                // pending revocation is confirmed.
                for unit in excess.into_iter().filter(|unit| !is_subscribed(unit)) {
                    has_changed = true;
                    self.start_revoking(unit);
                }
                return has_changed;
            }
            self.finish_revoking(member, owners);
            has_changed = true;
        }

        if !excess.is_empty() && may_own(reported, &excess) {
            for unit in excess {
                self.start_revoking(unit);
            }
            // Keep the epoch. If the response is lost, the member reports these units again, and
            // would be fenced in a previous epoch.
            self.state = State::Unrevoked;
            return true;
        }
        // The member does not own these, so they need no revocation.
        for unit in &excess {
            has_changed = true;
            self.assigned.remove(unit);
            owners.release(unit, member);
        }

        let assigned_count = self.assigned.len();
        let state = self.assign_free(member, goal, owners);
        has_changed |= self.assigned.len() != assigned_count;
        has_changed |= self.epoch != goal.epoch || self.state != state;
        if self.epoch != goal.epoch {
            self.previous_epoch = self.epoch;
            self.epoch = goal.epoch;
        }
        self.state = state;
        has_changed
    }

    /// Takes a unit out of the assignment. The member owns it until it confirms that.
    fn start_revoking(&mut self, unit: U) {
        let since = self.assigned.remove(&unit).unwrap_or_default();
        self.revoking.insert(unit, since);
    }

    /// Frees the units that the member was revoking.
    pub(super) fn finish_revoking(&mut self, member: &MemberId, owners: &mut Owners<U>)
    where
        U: Unit,
    {
        let revoked = std::mem::take(&mut self.revoking);
        for unit in revoked.keys() {
            owners.release(unit, member);
        }
    }

    /// Assigns the units of `goal` that are available. Returns `Unreleased` if other members still
    /// hold some, and otherwise `Stable`.
    fn assign_free(
        &mut self,
        member: &MemberId,
        goal: &Goal<'_, U>,
        owners: &mut Owners<U>,
    ) -> State
    where
        U: Unit,
    {
        let mut state = State::Stable;
        for unit in goal.target {
            if self.assigned.contains_key(unit) || !(goal.is_subscribed)(unit) {
                continue;
            }
            if owners.is_free(unit) && !(goal.is_blocked)(unit) {
                owners.insert(unit, member);
                self.assigned.insert(unit.clone(), goal.epoch);
            } else {
                state = State::Unreleased;
            }
        }
        state
    }
}
