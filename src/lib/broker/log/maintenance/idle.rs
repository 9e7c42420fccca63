//! Tells whether a log needs periodic maintenance, so that the broker can skip idle logs.

use super::housekeeping::EXPIRY_CHECKS_MIN;
use crate::broker::log::Log;
use crate::broker::log::segment::Segment;
use crate::broker::log::segment::spare::Spare;
use crate::types::WallMs;

impl Log {
    /// Returns whether [`Log::housekeeping`], a flush of closed segments or a repair has work to
    /// do.
    pub(crate) fn has_pending_work(&self) -> bool {
        self.has_new_appends
            || self.appender.is_some()
            || !matches!(self.spare, Spare::Absent)
            || self.integrity.is_manifest_stale
            || !self.integrity.restored.is_empty()
            || self.is_poisoned()
            || self.has_closed_unsynced()
            || self.needs_repair()
            || self.segments.iter().any(Segment::holds_resources)
    }

    /// Returns the milliseconds until a log without pending work needs [`Log::housekeeping`]: for
    /// `flush.ms`, `max.compaction.lag.ms` or producer expiry. Retention has its own schedule.
    pub(crate) fn housekeeping_due_in_ms(&self, now: WallMs) -> Option<u64> {
        let topic = &self.config.topic;
        let active = self.active();
        let remaining_ms = |since: WallMs, ms: i64| {
            ms.saturating_sub(now.0.saturating_sub(since.0)).max(0).unsigned_abs()
        };
        let flush = if self.flush_due(now) {
            Some(0)
        } else if self.recovery_point < self.end {
            topic.flush_ms.map(|ms| remaining_ms(self.last_flush, ms))
        } else {
            None
        };
        let may_roll = topic.compact && active.bytes_len > 0;
        let lag_ms = if may_roll { topic.max_compaction_lag_ms } else { None };
        let roll = lag_ms.map(|ms| active.held_since.map_or(0, |since| remaining_ms(since, ms)));
        let expiry = (!self.producers.entries.is_empty())
            .then(|| self.config.producer_expiry_ms.unsigned_abs() / EXPIRY_CHECKS_MIN);
        [flush, roll, expiry].into_iter().flatten().min()
    }
}
