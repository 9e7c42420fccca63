//! Finds the end of a partition, which may have no record because of transaction markers,
//! compaction, retention or truncation.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::{Source, SourceEvent};
use crate::client::{Fetched, OffsetSpec};
use crate::tools::log_end::Hidden;
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

impl Source<'_> {
    /// Ends a partition at `end`, which must not be after its position.
    pub fn end_at(&mut self, tp: &TopicPartition, end: Offset) {
        self.plan.to.insert(tp.clone(), end);
        self.finish(tp);
    }

    /// Ends a partition that has an end early.
    pub fn finish(&mut self, tp: &TopicPartition) {
        self.consumer.pause(tp);
        if let Some(tp) = self.open.take(tp) {
            self.finished.insert(tp);
        }
    }

    /// Marks a finished partition as open again, because the caller has dropped records of it.
    pub fn reopen(&mut self, tp: &TopicPartition) {
        if let Some(tp) = self.finished.take(tp) {
            self.open.insert(tp);
        }
    }

    /// Returns the open partitions whose end is in the log and readable.
    pub fn existing_ends(&self) -> impl Iterator<Item = (&TopicPartition, Offset)> {
        let open = if self.plan.awaits_ends { None } else { Some(&self.open) };
        let stable = open.into_iter().flatten().filter(|tp| !self.plan.held_back.contains_key(*tp));
        stable.filter_map(|tp| Some((tp, self.end(tp)?)))
    }

    /// Explains a wait for a transaction that was open at the start, and fails once the caller has
    /// `waited` too long for it.
    pub fn check_transactions(&mut self, waited: Duration) -> Result<(), ToolError> {
        for (tp, held) in self.plan.held_back.iter().filter(|(tp, _)| self.open.contains(*tp)) {
            let end = self.consumer.cached_end_offset(tp).unwrap_or(held.start);
            if end < held.end && self.consumer.position(tp) >= Some(end) {
                let hidden =
                    Hidden { tp: tp.clone(), end, wanted: held.end, is_behind_transaction: true };
                return self.plan.transaction_wait.check(&hidden, waited, self.reporter);
            }
        }
        Ok(())
    }

    /// Records the next offset of a partition, and finishes it at its end.
    pub(super) fn advance(&mut self, tp: &TopicPartition, next: Offset) {
        if self.group.out_of_range.get(tp) == Some(&next) {
            return;
        }
        self.group.out_of_range.remove(tp);
        if self.end(tp).is_some_and(|end| next >= end) {
            self.finish(tp);
        }
    }

    /// Finds the partitions that have reached their end without a record: a truncation can move
    /// the end, and retention can move the position past it.
    pub(super) async fn check_ends(&mut self) {
        if self.plan.to.is_empty() && self.plan.follows {
            return;
        }
        for (tp, end) in self.truncated_ends().await {
            self.plan.to.insert(tp.clone(), end);
            self.pending.push_back(SourceEvent::Truncated { tp, end });
        }
        for tp in self.open.clone() {
            let Some(position) = self.consumer.position(&tp) else { continue };
            // The log has grown back to the committed offset.
            if Some(position) <= self.consumer.cached_end_offset(&tp) {
                self.group.out_of_range.remove(&tp);
            }
            self.advance(&tp, position);
        }
    }

    /// Warns about partitions that were truncated below their end, and returns their new ends.
    /// Sends a request only if a fetch response suggests a truncation.
    async fn truncated_ends(&self) -> Vec<(TopicPartition, Offset)> {
        let consumer = &self.consumer;
        // A consumer beyond the log end is about to rewind and must not appear finished.
        let is_short = |tp, end| {
            let offsets = consumer.position(tp).zip(consumer.cached_end_offset(tp));
            offsets.is_some_and(|(at, reported)| (at..end).contains(&reported))
        };
        let suspected: BTreeMap<_, _> =
            self.existing_ends().filter(|(tp, end)| is_short(*tp, *end)).collect();
        if suspected.is_empty() {
            return Vec::new();
        }

        let request =
            Vec::from_iter(suspected.keys().map(|tp| ((*tp).clone(), OffsetSpec::Latest)));
        let admin = consumer.client().admin().within(BEST_EFFORT_TIMEOUT);
        let listed = admin.list_offsets(&request, consumer.isolation()).await;
        let mut truncated = Vec::new();
        for (tp, listed) in listed.into_iter().flatten() {
            let ends = listed.ok().and_then(|listed| listed.offset).zip(suspected.get(&tp));
            if let Some((now, was)) = ends.filter(|(now, was)| now < *was) {
                self.reporter.warn(&format!(
                    "{tp} was truncated and no longer ends at offset {was}; reading up to {now}"
                ));
                truncated.push((tp, now));
            }
        }
        truncated
    }
}

/// Returns the offset up to which a fetch counts as read. It stops at `end`, but an `end` before
/// the fetch does not move it back.
pub fn read_up_to(fetched: &Fetched, end: Option<Offset>) -> Offset {
    let next = fetched.next_offset();
    // After a truncation, `next` precedes the fetch offset.
    end.map_or(next, |end| end.max(fetched.from_offset()).min(next))
}

/// Returns the error for offsets that were deleted before they were read, if there are any.
pub fn gap_error(tp: &TopicPartition, Range { start, end }: Range<Offset>) -> Option<ToolError> {
    (start < end).then(|| {
        let message = format!(
            "{tp}: offset {start} was deleted before it was read; skipping to offset {end}"
        );
        ToolError::new(ToolErrorKind::SourceGap, message)
            .hint("the result lacks those records, which retention or a trim has deleted")
    })
}
