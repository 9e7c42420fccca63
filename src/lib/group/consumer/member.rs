//! One member and its way from what it has to what it is to have. Owns that nobody is given what another still holds (I8); must never know
//! how targets are made.
//!
//! ```text
//!              a new target, and something has to go
//!   Stable ───────────────────────────────────────────► Unrevoked ──┐ says that it gave it up
//!     ▲  │                                                          │
//!     │  └─ a new target, of which others hold a part ─► Unreleased ◄┤
//!     └───────── all of the target is its own ──────────────┴────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::cluster::{ClusterView, Slot};
use super::super::event::{Generation, MemberId};
use super::record::{ConsumerRecord, CurrentRecord};
use crate::access::Asker;
use crate::types::Tick;

/// How far a member is on the way to its target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// It is there.
    #[default]
    Stable,
    /// It has to give something up first.
    Unrevoked,
    /// Others have to give something up first.
    Unreleased,
}

impl State {
    /// Kafka's number.
    pub(super) fn number(self) -> i8 {
        match self {
            State::Stable => 1,
            State::Unrevoked => 2,
            State::Unreleased => 3,
        }
    }

    /// The state of that number. One that a later Kafka may have is resolved by looking again.
    pub(super) fn of(number: i8) -> State {
        match number {
            1 => State::Stable,
            2 => State::Unrevoked,
            _ => State::Unreleased,
        }
    }
}

/// Who holds each partition, from when it is given until it is given up.
#[derive(Debug, Default)]
pub(super) struct Owners(BTreeMap<Slot, MemberId>);

impl Owners {
    /// Whether nobody holds it.
    pub(super) fn is_free(&self, slot: &Slot) -> bool {
        !self.0.contains_key(slot)
    }

    /// Who holds it.
    pub(super) fn of(&self, slot: &Slot) -> Option<&MemberId> {
        self.0.get(slot)
    }

    /// Notes a holder.
    pub(super) fn take(&mut self, slot: Slot, member: &MemberId) {
        let before = self.0.insert(slot, member.clone());
        assert!(before.is_none(), "a partition has one owner (I8)");
    }

    /// Notes that a member gave it up.
    pub(super) fn release(&mut self, slot: &Slot, member: &MemberId) {
        if self.0.get(slot) == Some(member) {
            self.0.remove(slot);
        }
    }
}

/// What a member said that it holds; none where it said nothing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holds<'a>(pub(super) Option<&'a BTreeSet<Slot>>);

impl Holds<'_> {
    /// Whether it may hold one of these.
    fn any<'s>(&self, slots: impl IntoIterator<Item = &'s Slot>) -> bool {
        self.0.is_none_or(|held| slots.into_iter().any(|slot| held.contains(slot)))
    }
}

/// One member.
#[derive(Debug)]
pub(super) struct Consumer {
    pub(super) id: MemberId,
    pub(super) says: ConsumerRecord,
    /// As whom it has logged in; none before it was heard of, if it was read from the log.
    pub(super) user: Option<Arc<str>>,
    pub(super) current: CurrentRecord,
    pub(super) target: BTreeSet<Slot>,
    /// When it counts as gone. The timer in `armed` may be earlier: a heartbeat moves only this.
    pub(super) deadline: Tick,
    pub(super) armed: Option<Tick>,
    /// Until when it has to have given up what it must, or to have joined again.
    pub(super) step_timer: Option<Tick>,
}

impl Consumer {
    pub(super) fn new(id: MemberId, says: ConsumerRecord) -> Consumer {
        Consumer {
            id,
            says,
            user: None,
            current: CurrentRecord::default(),
            target: BTreeSet::new(),
            deadline: Tick::default(),
            armed: None,
            step_timer: None,
        }
    }

    /// Whether it may know of a topic that its pattern matches. As long as nobody knows who it is, it goes on with the topics that it has.
    pub(super) fn sees(&self, topic: &str, cluster: &ClusterView) -> bool {
        match &self.user {
            Some(user) => cluster.shows(topic, Asker { user, host: self.says.client_host.trim_start_matches('/') }),
            None => cluster.rights.is_none() || cluster.topic(topic).is_some_and(|(id, _)| self.target.iter().any(|slot| slot.0 == id)),
        }
    }

    /// Whether it has what it is to have in that epoch.
    pub(super) fn is_settled(&self, epoch: Generation) -> bool {
        self.current.state == State::Stable && self.current.epoch == epoch
    }

    /// Whether all that it holds is its own.
    pub(super) fn holds_at_most_its_own(&self, holds: Holds<'_>) -> bool {
        holds.0.is_some_and(|held| held.iter().all(|slot| self.current.assigned.contains_key(slot)))
    }

    /// Goes as far towards the target of that epoch as it can now; `reads` says which slots it is subscribed to. Returns whether anything
    /// has changed.
    pub(super) fn reconcile(
        &mut self,
        to: Generation,
        holds: Holds<'_>,
        owners: &mut Owners,
        reads: impl Fn(&ConsumerRecord, &Slot) -> bool,
    ) -> bool {
        let Consumer { id, says, current, target, .. } = self;
        let reads = |slot: &Slot| reads(says, slot);
        let mut has_changed = false;
        let excess: Vec<Slot> = current.assigned.keys().filter(|slot| !(target.contains(slot) && reads(slot))).copied().collect();
        if current.state == State::Unrevoked {
            if holds.any(current.revoking.keys()) {
                // What it does not read any more goes too; a newer target waits until it has given up what it was asked for.
                for slot in excess.into_iter().filter(|slot| !reads(slot)) {
                    has_changed = true;
                    let since = current.assigned.remove(&slot).unwrap_or_default();
                    current.revoking.insert(slot, since);
                }
                return has_changed;
            }
            std::mem::take(&mut current.revoking).keys().for_each(|slot| owners.release(slot, id));
            has_changed = true;
        }
        if !excess.is_empty() && holds.any(&excess) {
            for slot in excess {
                let since = current.assigned.remove(&slot).unwrap_or_default();
                current.revoking.insert(slot, since);
            }
            // In the same epoch: one whose answer gets lost says again that it holds these, and would be fenced in the one before.
            current.state = State::Unrevoked;
            return true;
        }
        for slot in &excess {
            has_changed = true;
            current.assigned.remove(slot);
            owners.release(slot, id);
        }
        let mut state = State::Stable;
        for slot in target.iter().filter(|slot| reads(slot)) {
            if current.assigned.contains_key(slot) {
                continue;
            }
            if owners.is_free(slot) {
                has_changed = true;
                owners.take(*slot, id);
                current.assigned.insert(*slot, to);
            } else {
                state = State::Unreleased;
            }
        }
        has_changed |= current.epoch != to || current.state != state;
        current.enter(to, state);
        has_changed
    }
}

impl CurrentRecord {
    fn enter(&mut self, epoch: Generation, state: State) {
        if self.epoch != epoch {
            self.previous_epoch = self.epoch;
            self.epoch = epoch;
        }
        self.state = state;
    }
}
