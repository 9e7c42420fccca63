//! The timers of all transactional ids of a coordinator, ordered by deadline.

use std::collections::BTreeSet;

use super::event::Ticket;
use crate::types::{Tick, TransactionalId};

/// The kinds of timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// The timeout of a waiting request.
    RequestTimeout(Ticket),
    /// The retry of a failed CompleteCommit or CompleteAbort record.
    RetryComplete,
}

/// All armed timers.
#[derive(Debug, Default)]
pub(super) struct Timers {
    due: BTreeSet<(Tick, TransactionalId, Timer)>,
}

impl Timers {
    pub(super) fn arm(&mut self, id: &TransactionalId, timer: Timer, at: Tick) {
        self.due.insert((at, id.clone(), timer));
    }

    /// Cancels a timer.
    pub(super) fn disarm(&mut self, id: &TransactionalId, timer: Timer, at: Tick) {
        self.due.remove(&(at, id.clone(), timer));
    }

    /// Returns the earliest deadline.
    pub(super) fn next(&self) -> Option<Tick> {
        self.due.first().map(|(at, _, _)| *at)
    }

    /// Removes and returns one timer that is due.
    pub(super) fn pop(&mut self, now: Tick) -> Option<(TransactionalId, Timer)> {
        if now < self.next()? {
            return None;
        }
        self.due.pop_first().map(|(_, id, timer)| (id, timer))
    }
}
