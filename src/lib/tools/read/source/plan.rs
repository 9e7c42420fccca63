//! Resolves a start and an end to the offsets of each partition.
//!
//! End offsets are resolved once, before the first record is fetched. A read therefore finishes
//! while producers continue.
//!
//! The ends include the records that an open transaction holds back. A read to the end of the log
//! waits for them when it gets there. Any other range waits first, because it must search the log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::Ranges;
use crate::client::{Client, ClientError, Cluster, Isolation, Position};
use crate::records::offset_expr::OffsetExpr;
use crate::tools::log_end::{self, Wait};
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::time_range;
use crate::tools::{Reporter, ToolError};
use crate::types::{Offset, TopicPartition, WallMs};

/// What to read.
pub struct PlanParams<'a> {
    /// The partitions that exist now.
    pub partitions: &'a [TopicPartition],
    /// The start. In a group, it applies to partitions without a committed offset.
    pub from: OffsetExpr,
    /// Offsets that replace `from`, in a read with an end and without a group.
    pub starts: &'a BTreeMap<TopicPartition, Offset>,
    /// The end, or `None` to follow. With a time, a partition ends at its first newer record.
    pub to: Option<OffsetExpr>,
    /// Whether a group assigns the partitions.
    pub in_group: bool,
    /// Whether an absolute end past the log end is waited for.
    pub awaits_ends: bool,
    /// Whether the caller can use records before an open transaction has ended.
    pub streams: bool,
    /// The longest wait for an open transaction.
    pub timeout: Duration,
}

/// The start and the end of each partition.
#[derive(Debug, Default)]
pub struct Plan {
    pub(super) from: BTreeMap<TopicPartition, Position>,
    /// The start of partitions that are created after the plan.
    pub(super) default_start: Option<Position>,
    /// The partitions whose start is only where the log began, or a time or a distance led. They
    /// lack nothing if the log start moves before their first fetch.
    pub(super) loose_starts: BTreeSet<TopicPartition>,
    /// The exclusive end offsets.
    pub(super) to: BTreeMap<TopicPartition, Offset>,
    /// Whether a partition that `to` lacks has no end. Otherwise it is not read.
    pub(super) follows: bool,
    pub(super) in_group: bool,
    /// Whether the caller has resolved the ranges itself.
    pub(super) is_ranges: bool,
    /// The metadata that the offsets belong to. They are invalid for a recreated topic of the same
    /// name.
    pub metadata: Arc<Cluster>,
    /// The start and end of each log, if the plan has an end.
    pub watermarks: Watermarks,
    /// Whether the end offsets may lie past the log end, so that the consumer waits for them.
    pub(super) awaits_ends: bool,
    /// The offsets before the ends that open transactions held back at the start.
    pub(super) held_back: Ranges,
    pub(super) transaction_wait: Wait,
    /// Partitions whose start depends on watermarks that their leader has not returned yet.
    pub(super) unresolved: BTreeMap<TopicPartition, OffsetExpr>,
    /// The errors of partitions that are omitted because their end offset is unavailable.
    pub errors: Vec<ClientError>,
    /// The number of offsets in all ranges, if it is known.
    pub total: Option<u64>,
}

impl Plan {
    /// Fetches the watermarks that the parameters require, and resolves each partition's range.
    pub async fn new(
        client: &Client,
        params: &PlanParams<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Plan, ToolError> {
        let plan = Plan::resolve(client, params, reporter).await?;
        if plan.held_back.is_empty() || params.streams_to_log_end() {
            return Ok(plan);
        }
        let tps = Vec::from_iter(plan.held_back.into_keys());
        log_end::require_readable(client, &tps, params.to, params.timeout, reporter).await?;
        // Any transaction that is open now began after the start.
        let plan = Plan::resolve(client, params, reporter).await?;
        Ok(Plan { held_back: Ranges::new(), ..plan })
    }

    /// Returns a plan that starts at these offsets and has no end.
    pub fn following(starts: &BTreeMap<TopicPartition, Offset>, metadata: Arc<Cluster>) -> Plan {
        let from = starts.iter().map(|(tp, start)| (tp.clone(), Position::At(*start)));
        Plan { from: from.collect(), follows: true, metadata, ..Plan::default() }
    }

    pub(super) fn of_ranges(ranges: &Ranges) -> Plan {
        let to: BTreeMap<_, _> = ranges.iter().map(|(tp, range)| (tp.clone(), range.end)).collect();
        Plan { to, is_ranges: true, ..Plan::default() }
    }

    async fn resolve(
        client: &Client,
        params: &PlanParams<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Plan, ClientError> {
        let PlanParams { partitions, from, to, in_group, .. } = *params;
        let mut plan = Plan {
            follows: to.is_none(),
            in_group,
            default_start: Some(default_start(from)),
            transaction_wait: Wait::new(params.timeout),
            ..Plan::default()
        };
        let is_relative = matches!(
            from,
            OffsetExpr::At(_) | OffsetExpr::AfterStart(_) | OffsetExpr::BeforeEnd(_)
        );
        let mut log_ends = Watermarks::default();
        if to.is_some() || is_relative {
            log_ends = plan.fetch_watermarks(client, params).await?;
        }

        for tp in partitions {
            // A fixed start may lie past the last stable offset.
            let last =
                if is_fixed(from) { log_ends.of(tp).unwrap_or_default().1 } else { Offset::ZERO };
            let log = plan.watermarks.of(tp).map(|(start, end)| (start, end.max(last)));
            let position =
                if plan.unresolved.contains_key(tp) { None } else { start_position(from, log) };
            plan.from.insert(tp.clone(), position.unwrap_or(Position::Earliest));
            if !matches!(from, OffsetExpr::At(_)) && !params.starts.contains_key(tp) {
                plan.loose_starts.insert(tp.clone());
            }
        }
        for (tp, error) in std::mem::take(&mut plan.watermarks.failed) {
            plan.from.remove(&tp);
            plan.errors.push(error);
        }
        if let Some(to) = to {
            plan.resolve_ends(client, params, to, reporter).await?;
            plan.resolve_starts(client, params).await?;
            if !plan.awaits_ends && plan.watermarks.holds_back(&log_ends) {
                plan.held_back = plan.find_held_back(client, to, &log_ends).await?;
            }
        }
        plan.metadata = client.cluster();
        Ok(plan)
    }

    /// Sets [`Self::watermarks`]. Returns the high watermarks if they are needed and may be later.
    async fn fetch_watermarks(
        &mut self,
        client: &Client,
        params: &PlanParams<'_>,
    ) -> Result<Watermarks, ClientError> {
        let PlanParams { partitions, from, to, in_group, .. } = *params;
        let admin = client.admin();
        let isolation = client.config().consumer.isolation;
        let mut log_ends = Watermarks::default();
        let mut fetched;
        if isolation == Isolation::ReadCommitted && (is_fixed(from) || to.is_some()) {
            // Fetch the high watermarks first, so that they exceed the last stable offsets only by
            // open transactions. The second request skips leaders that did not respond.
            log_ends = Watermarks::fetch(&admin, partitions, Isolation::ReadUncommitted).await?;
            let responding = Vec::from_iter(log_ends.partitions().cloned());
            fetched = Watermarks::fetch(&admin, &responding, isolation).await?;
            if params.streams_to_log_end() {
                self.held_back = held_back(&fetched, log_ends.end_offsets());
            }
            if self.held_back.is_empty() {
                fetched.failed.append(&mut log_ends.failed);
            } else {
                fetched = std::mem::take(&mut log_ends);
            }
        } else {
            fetched = Watermarks::fetch(&admin, partitions, isolation).await?;
        }

        match to {
            // These partitions are resolved once they have a leader.
            None if !in_group => {
                self.unresolved.extend(fetched.failed.drain(..).map(|(tp, _)| (tp, from)))
            }
            // An absolute offset needs no watermarks, and the group may have a committed offset
            // anyway.
            None if matches!(from, OffsetExpr::At(_)) => fetched.failed.clear(),
            None | Some(_) => {}
        }
        // A group cannot omit a partition, because any member may be assigned it.
        let is_fatal = in_group || fetched.partitions().next().is_none();
        if is_fatal && let Some((_, error)) = fetched.failed.pop() {
            return Err(error);
        }
        self.watermarks = fetched;
        Ok(log_ends)
    }

    async fn resolve_ends(
        &mut self,
        client: &Client,
        params: &PlanParams<'_>,
        to: OffsetExpr,
        reporter: &dyn Reporter,
    ) -> Result<(), ClientError> {
        let logs = &self.watermarks;
        self.awaits_ends = params.awaits_ends && matches!(to, OffsetExpr::At(_));
        if let OffsetExpr::Time(ms) = to {
            for (tp, range) in time_range::find_ends(client, ms, logs, reporter).await? {
                // A group would commit the newer record without having read it.
                if range.first_newer < range.end {
                    reporter.warn(&format!(
                        "{tp}: the group stops at offset {}, the first record after the range, \
                         although older records follow it; the next run that passes it prints them",
                        range.first_newer
                    ));
                }
                self.to.insert(tp, range.first_newer);
            }
        } else if self.awaits_ends {
            let end = offsets::resolve_within(to, Offset::ZERO, Offset::ZERO).unwrap_or_default();
            self.to = logs.partitions().map(|tp| (tp.clone(), end)).collect();
        } else {
            self.to.extend(offsets::resolve(&client.admin(), to, logs).await?);
        }
        Ok(())
    }

    /// Replaces the starts of a plan with an end by offsets, because a time or a relative offset
    /// could resolve differently a moment later.
    async fn resolve_starts(
        &mut self,
        client: &Client,
        params: &PlanParams<'_>,
    ) -> Result<(), ClientError> {
        let is_time_range = matches!(
            (params.from, params.to),
            (OffsetExpr::Start | OffsetExpr::Time(_), Some(OffsetExpr::Time(_)))
        );
        if self.in_group && !is_time_range {
            return Ok(());
        }
        let mut total = 0;
        for (tp, resolved) in
            offsets::resolve(&client.admin(), params.from, &self.watermarks).await?
        {
            let named = params.starts.get(&tp).copied();
            let start = named.unwrap_or_else(|| offsets::named_start(params.from, resolved));
            let end = self.end(&tp).unwrap_or_default();
            match (self.in_group, start < end) {
                (false, true) => {
                    total += (end - start).get().unsigned_abs();
                    self.from.insert(tp, Position::At(start))
                }
                (false, false) => self.from.remove(&tp),
                (true, true) => None,
                // An empty range is not fetched, so only a resolved start gets committed. Without
                // that commit, the next run would apply its own start time and skip late records.
                (true, false) => self.from.insert(tp, Position::At(end)),
            };
        }
        self.total = (!self.in_group).then_some(total);
        Ok(())
    }

    /// Finds the ranges that an open transaction cuts short. `log_ends` has the high watermarks.
    async fn find_held_back(
        &self,
        client: &Client,
        to: OffsetExpr,
        log_ends: &Watermarks,
    ) -> Result<Ranges, ClientError> {
        let stable = &self.watermarks;
        let resolved = offsets::resolve(&client.admin(), to, log_ends).await?;
        let wanted =
            resolved.into_iter().zip(log_ends.end_offsets()).map(|((tp, at), (_, last))| {
                // If the time resolves to a marker, the records behind the open transaction may still
                // be in the range.
                let is_cut_short = matches!(to, OffsetExpr::Time(_))
                    && stable
                        .of(&tp)
                        .is_some_and(|(_, end)| at < end && self.end(&tp) == Some(end));
                (tp, if is_cut_short { last } else { at })
            });
        Ok(held_back(stable, wanted))
    }

    /// Returns the start of each partition, in a plan without a group.
    pub fn positions(&self) -> Vec<(TopicPartition, Position)> {
        self.from.iter().map(|(tp, position)| (tp.clone(), *position)).collect()
    }

    pub(super) fn position(&self, tp: &TopicPartition) -> Position {
        self.from.get(tp).copied().or(self.default_start).unwrap_or(Position::Earliest)
    }

    /// Returns the exclusive end offset. In a plan with an end, it is zero for a partition that was
    /// created later.
    pub fn end(&self, tp: &TopicPartition) -> Option<Offset> {
        self.to.get(tp).copied().or(self.has_end().then_some(Offset::ZERO))
    }

    /// Returns whether every partition has an end.
    pub fn has_end(&self) -> bool {
        !self.follows
    }

    /// Returns whether there is nothing to read, and no assignment to wait for.
    pub fn is_empty(&self) -> bool {
        self.from.is_empty() && (self.has_end() || !self.in_group)
    }
}

impl PlanParams<'_> {
    fn streams_to_log_end(&self) -> bool {
        self.streams && self.to == Some(OffsetExpr::End)
    }
}

/// Returns the offsets from each partition's last stable offset to the `wanted` end, if it has any.
fn held_back(
    stable: &Watermarks,
    wanted: impl Iterator<Item = (TopicPartition, Offset)>,
) -> Ranges {
    let held = wanted.filter_map(|(tp, end)| Some((tp.clone(), stable.of(&tp)?.1..end)));
    held.filter(|(_, range): &(_, Range<Offset>)| !range.is_empty()).collect()
}

/// Returns whether `expr` is independent of the end that the consumer sees. Such an offset may lie
/// past the last stable offset.
fn is_fixed(expr: OffsetExpr) -> bool {
    matches!(expr, OffsetExpr::At(_) | OffsetExpr::AfterStart(_) | OffsetExpr::Time(_))
}

/// Resolves a start within the log. An offset past its end would trigger `auto.offset.reset`.
pub(super) fn start_within(expr: OffsetExpr, start: Offset, end: Offset) -> Option<Offset> {
    let resolved = offsets::resolve_within(expr, start, end)?.clamp(start, end);
    Some(offsets::named_start(expr, resolved))
}

/// Returns the position for `from`. `log` has the start and end offsets, if they were fetched.
fn start_position(from: OffsetExpr, log: Option<(Offset, Offset)>) -> Option<Position> {
    match (from, log) {
        (
            OffsetExpr::At(_) | OffsetExpr::AfterStart(_) | OffsetExpr::BeforeEnd(_),
            Some((start, end)),
        ) => start_within(from, start, end).map(Position::At),
        // An empty partition finishes before the consumer resolves its position, but a group needs
        // a start offset to commit.
        (OffsetExpr::Start | OffsetExpr::End | OffsetExpr::Time(_), Some((_, Offset::ZERO))) => {
            Some(Position::At(Offset::ZERO))
        }
        _ => to_position(from),
    }
}

fn to_position(expr: OffsetExpr) -> Option<Position> {
    match expr {
        OffsetExpr::Start => Some(Position::Earliest),
        OffsetExpr::End => Some(Position::Latest),
        OffsetExpr::At(offset) => {
            i64::try_from(offset).ok().and_then(Offset::new).map(Position::At)
        }
        OffsetExpr::Time(ms) => Some(Position::AtTime(WallMs(ms))),
        OffsetExpr::Stored => Some(Position::Committed),
        OffsetExpr::AfterStart(_) | OffsetExpr::BeforeEnd(_) => None,
    }
}

/// Returns the start of a partition that is created later. All of its records are newer than any
/// start offset.
fn default_start(from: OffsetExpr) -> Position {
    match from {
        OffsetExpr::Time(ms) => Position::AtTime(WallMs(ms)),
        OffsetExpr::Stored => Position::Committed,
        OffsetExpr::Start
        | OffsetExpr::End
        | OffsetExpr::At(_)
        | OffsetExpr::AfterStart(_)
        | OffsetExpr::BeforeEnd(_) => Position::Earliest,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_start_precedes_the_log() {
        for (expr, expected) in [
            (OffsetExpr::BeforeEnd(3), 17),
            (OffsetExpr::BeforeEnd(30), 10),
            (OffsetExpr::AfterStart(3), 13),
            (OffsetExpr::At(99), 20),
            (OffsetExpr::At(4), 4),
        ] {
            let start = start_within(expr, Offset::new(10).unwrap(), Offset::new(20).unwrap());
            assert_eq!(start, Offset::new(expected), "{expr:?}");
        }
    }
}
