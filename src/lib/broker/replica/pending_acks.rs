//! Produce requests that wait for their records to be committed.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{Offset, Tick};

use super::{Effect, Outcome};

/// Identifies a waiting request. The caller chooses it, and never reuses one within a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The waiting requests, indexed by the offset that they wait for and by their deadline.
#[derive(Debug, Default)]
pub(super) struct PendingAcks {
    by_offset: BTreeMap<(Offset, Ticket), Tick>,
    by_deadline: BTreeSet<(Tick, Offset, Ticket)>,
}

impl PendingAcks {
    pub(super) fn add(&mut self, ticket: Ticket, upto: Offset, deadline: Tick) {
        self.by_offset.insert((upto, ticket), deadline);
        self.by_deadline.insert((deadline, upto, ticket));
    }

    pub(super) fn next_deadline(&self) -> Option<Tick> {
        self.by_deadline.first().map(|(deadline, ..)| *deadline)
    }

    /// Completes the requests that wait for `high_watermark` or a lower offset.
    pub(super) fn release(
        &mut self,
        high_watermark: Offset,
        outcome: Outcome,
        out: &mut Vec<Effect>,
    ) {
        while let Some(first) =
            self.by_offset.first_entry().filter(|first| first.key().0 <= high_watermark)
        {
            let ((upto, ticket), deadline) = first.remove_entry();
            self.by_deadline.remove(&(deadline, upto, ticket));
            out.push(Effect::Complete { ticket, outcome });
        }
    }

    /// Times out the requests whose deadline has passed.
    pub(super) fn expire(&mut self, now: Tick, out: &mut Vec<Effect>) {
        while self.next_deadline().is_some_and(|deadline| now >= deadline) {
            if let Some((_, upto, ticket)) = self.by_deadline.pop_first() {
                self.by_offset.remove(&(upto, ticket));
                out.push(Effect::Complete { ticket, outcome: Outcome::TimedOut });
            }
        }
    }

    /// Completes all requests with `outcome`.
    pub(super) fn complete_all(&mut self, outcome: Outcome, out: &mut Vec<Effect>) {
        self.by_deadline.clear();
        let ended = std::mem::take(&mut self.by_offset);
        out.extend(ended.into_keys().map(|(_, ticket)| Effect::Complete { ticket, outcome }));
    }
}
