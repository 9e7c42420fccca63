//! Decides when the end of a file is a record, although nothing after it says so.

use std::time::Instant;

use super::Follower;
use super::line::{Flush, LAST_LINE_IDLE, MULTILINE_IDLE};

/// When to read a generation again although it has not grown.
#[derive(Clone, Copy)]
pub(super) struct Timer {
    pub at: Instant,
    /// Whether its end will probably be a record then. Newer generations wait for that.
    pub is_awaited: bool,
}

impl Follower {
    /// Decides what to do with the `unread` end of a generation, and when to decide again.
    pub(super) fn flush_of(&self, number: u64, unread: &[u8]) -> (Flush, Option<Timer>) {
        let generation = &self.catalog.generations[&number];
        let (Some(content), [_, ..]) = (&generation.content, unread) else {
            return (Flush::Nothing, None);
        };
        if content.is_compressed() {
            return (Flush::All, None);
        }
        let is_superseded = self.catalog.generations.range(number + 1..).any(|(_, newer)| {
            newer.position.name == generation.position.name
                && newer.is_followed()
                && (generation.is_rotated() || !newer.is_rotated())
        });
        let now = Instant::now();
        let grown_at = generation.grown_at.unwrap_or(now);
        // A run that ends must not wait for a file that keeps growing.
        let after = |idle| {
            Some(Timer { at: grown_at + idle, is_awaited: !(self.ends && generation.has_grown) })
        };
        let idle = now.saturating_duration_since(grown_at).max(MULTILINE_IDLE);
        let (when_idle, _) = self.splitter.flush_when_idle(unread, idle);
        if now < grown_at + MULTILINE_IDLE {
            return (if is_superseded { when_idle } else { Flush::Nothing }, after(MULTILINE_IDLE));
        }
        if self.has_record(number, unread, when_idle) {
            return (when_idle, after(LAST_LINE_IDLE));
        }
        let is_quiet = now >= grown_at + LAST_LINE_IDLE;
        if !is_quiet && !self.ends {
            return (Flush::Nothing, after(LAST_LINE_IDLE));
        }

        let check_again = Some(Timer { at: now + LAST_LINE_IDLE, is_awaited: false });
        match content.has_writer() {
            // A buffered writer pauses anywhere, for any time.
            Some(true) => (Flush::Nothing, check_again),
            None if !is_superseded && !generation.is_rotated() => (Flush::Nothing, None),
            None if !is_quiet => (Flush::Nothing, after(LAST_LINE_IDLE)),
            // The writer may have finished the line just before it closed the file.
            Some(false) | None if content.stamp().ok() != Some(generation.position.stamp) => {
                (Flush::Nothing, check_again)
            }
            Some(false) | None => (Flush::All, None),
        }
    }

    /// Returns until when a new generation waits for the unfinished last line of an older one. It
    /// does not wait for a file that is still being written.
    pub(super) fn held_until(&self, number: u64) -> Option<Timer> {
        let position = &self.catalog.generations.get(&number)?.position;
        if position.fingerprint.offset > 0 {
            return None;
        }
        let precedes = |older: &u64| {
            self.catalog.generations.get(older).is_some_and(|older| {
                older.position.name == position.name
                    && older.unread_bytes() > 0
                    && older.position.stamp.modified_ns <= position.stamp.modified_ns
            })
        };
        let mut timers = self.timers.range(..number);
        timers.find(|(older, timer)| timer.is_awaited && precedes(older)).map(|(_, timer)| *timer)
    }

    /// Returns the path and the length of each end that waits for the rest of its record.
    pub fn unfinished(&self) -> impl Iterator<Item = (&str, usize)> {
        self.unfinished.iter().filter_map(|(number, len)| {
            let generation = self.catalog.generations.get(number).filter(|it| it.is_followed())?;
            Some((generation.position.path.as_str(), *len))
        })
    }
}
