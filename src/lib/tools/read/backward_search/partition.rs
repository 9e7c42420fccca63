//! The backward search in one partition.

use std::collections::VecDeque;
use std::ops::Range;

/// A record that the search keeps.
pub trait Match {
    /// Returns the offset.
    fn offset(&self) -> i64;
    /// Returns the timestamp in milliseconds.
    fn timestamp(&self) -> i64;
}

/// Keeps the last matches of an offset range, which is read in windows from its end.
pub(super) struct PartitionSearch<T> {
    /// The offsets that are left to read. The next window is at their end.
    pub unread: Range<i64>,
    /// The matches of the finished windows, in offset order.
    pub found: VecDeque<T>,
    /// The last matches of the current window, in offset order.
    pending: VecDeque<T>,
    /// The limit on `found`, and on `pending`.
    matches_max: usize,
    /// Whether the current window has had more matches than `pending` holds.
    has_overflowed: bool,
}

impl<T: Match> PartitionSearch<T> {
    pub fn new(unread: Range<i64>, matches_max: usize) -> PartitionSearch<T> {
        PartitionSearch {
            unread,
            found: VecDeque::new(),
            pending: VecDeque::new(),
            matches_max,
            has_overflowed: false,
        }
    }

    /// Returns the last `len` unread offsets, or all of them if there are fewer.
    pub fn window(&self, len: i64) -> Range<i64> {
        self.unread.start.max(self.unread.end - len)..self.unread.end
    }

    pub fn pending(&self) -> &VecDeque<T> {
        &self.pending
    }

    /// Adds a match that follows all others of the current window.
    pub fn push_back(&mut self, found: T) {
        if self.pending.len() >= self.matches_max {
            self.pending.pop_front();
            self.has_overflowed = true;
        }
        self.pending.push_back(found);
    }

    /// Adds a match that precedes all others of the current window.
    pub fn push_front(&mut self, found: T) {
        if self.pending.len() >= self.matches_max {
            self.has_overflowed = true;
        } else {
            self.pending.push_front(found);
        }
    }

    /// Drops the matches of the current window.
    pub fn discard_window(&mut self) {
        self.pending.clear();
        self.has_overflowed = false;
    }

    /// Moves the matches of the window that begins at `start` to `found`. If some do not fit, their
    /// offsets stay unread, and the earliest match that does fit is returned.
    pub fn finish_window(&mut self, start: i64) -> Option<&T> {
        let room = self.matches_max.saturating_sub(self.found.len());
        let excess = self.pending.len().saturating_sub(room);
        let has_dropped = self.has_overflowed || excess > 0;
        self.has_overflowed = false;

        self.pending.drain(..excess);
        self.pending.reserve_exact(self.found.len());
        self.pending.append(&mut self.found);
        self.found = std::mem::take(&mut self.pending);
        self.found.shrink_to_fit();

        let earliest_kept = if has_dropped { self.found.front() } else { None };
        self.unread.end = earliest_kept.map_or(start, T::offset);
        earliest_kept
    }
}
