//! Decides the offset range of each partition and tracks which partitions are finished.
//!
//! End offsets are resolved once, before the first record is fetched. Consumption therefore
//! finishes while producers continue, and also if the range ends in a transaction marker or a
//! compacted gap.
//!
//! The ends include the records that an open transaction holds back. A read to the end of the log
//! waits for them when it gets there. Any other range waits first, because it must search the log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use klog::client::{ClientError, Cluster, Fetched, Isolation, Position};
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::offsets::{self, Watermarks};
use klog::internal::tools::read::time_range;
use klog::internal::types::CollectMap as _;
use klog::types::{Offset, TopicId, TopicName, TopicPartition, WallMs};

use super::backlog::Backlog;
use super::mode::Mode;
use super::options::Options;
use super::selection::{partitions, start_offset};
use super::transactions::{self, HeldBack};
use crate::session::Session;

/// The start and end of each partition, and the progress towards the ends.
#[derive(Debug, Default)]
pub struct Plan {
    from: BTreeMap<TopicPartition, Position>,
    /// The start of partitions that are created after the plan.
    default_start: Option<Position>,
    /// The exclusive end offsets. `None` in follow mode.
    to: Option<BTreeMap<TopicPartition, Offset>>,
    /// The metadata that the offsets belong to. They are invalid for a recreated topic of the same
    /// name.
    pub metadata: Arc<Cluster>,
    /// The id that each topic had when the group first assigned it. Used for topics that are not in
    /// `metadata`.
    assigned_topic_ids: BTreeMap<TopicName, TopicId>,
    /// Whether the end offsets may lie past the log end, so that the consumer waits for them.
    awaits_ends: bool,
    /// The offsets before the ends that open transactions held back at the start.
    held_back: HeldBack,
    /// The partitions that are being consumed.
    open: BTreeSet<TopicPartition>,
    /// The partitions that were consumed to their end.
    finished: BTreeSet<TopicPartition>,
    /// The partitions that were revoked before their end and not assigned again.
    unfinished: BTreeSet<TopicPartition>,
    /// Open partitions whose start depends on watermarks that their leader has not returned yet.
    unresolved: BTreeMap<TopicPartition, OffsetExpr>,
    /// Committed offsets past the log end. They do not finish a partition, because the consumer is
    /// about to reset its position.
    out_of_range: BTreeMap<TopicPartition, Offset>,
    /// Always true without a group. In a group, false until an assignment arrives.
    has_assignment: bool,
    in_group: bool,
    /// The errors of partitions that are omitted because their end offset is unavailable.
    pub errors: Vec<ClientError>,
    total: Option<u64>,
}

impl Plan {
    /// Fetches the watermarks that the flags require and resolves the range of each partition.
    pub fn new(
        session: &Session,
        options: &Options,
        mode: &Mode,
        topics: &[TopicName],
        backlog: Option<&Backlog>,
    ) -> anyhow::Result<Plan> {
        let plan = Plan::resolve(session, options, mode, topics, backlog)?;
        if plan.held_back.is_empty() || reads_to_log_end(options, mode) || options.count == Some(0)
        {
            return Ok(plan);
        }
        transactions::wait(session, plan.held_back, options.timeout)?;
        // Any transaction that is open now began after the start.
        let plan = Plan::resolve(session, options, mode, topics, backlog)?;
        Ok(Plan { held_back: HeldBack::new(), ..plan })
    }

    fn resolve(
        session: &Session,
        options: &Options,
        mode: &Mode,
        topics: &[TopicName],
        backlog: Option<&Backlog>,
    ) -> anyhow::Result<Plan> {
        let tps = partitions(session, options, topics)?;
        let in_group = mode.group().is_some();
        let config = &session.client.config().consumer;
        let from = start_offset(options.range, config.offset_reset, in_group);
        let to = end_of_range(options, mode);

        let needs_watermarks = to.is_some()
            || matches!(
                from,
                OffsetExpr::At(_) | OffsetExpr::AfterStart(_) | OffsetExpr::BeforeEnd(_)
            );
        let mut unresolved = BTreeMap::new();
        let mut log_ends = Watermarks::default();
        let mut held_back = HeldBack::new();
        let mut ends = None;
        if needs_watermarks {
            let mut fetched;
            if config.isolation == Isolation::ReadCommitted && (is_fixed(from) || to.is_some()) {
                // Fetch the high watermarks first, so that they exceed the last stable offsets only
                // by open transactions. The second request skips leaders that did not respond.
                log_ends = session.watermarks(&tps)?;
                let responding: Vec<_> = log_ends.partitions().cloned().collect();
                fetched = session.watermarks_at(&responding, config.isolation)?;
                if reads_to_log_end(options, mode) {
                    held_back = transactions::held_back(&fetched, log_ends.end_offsets());
                }
                if held_back.is_empty() {
                    fetched.failed.append(&mut log_ends.failed);
                } else {
                    fetched = std::mem::take(&mut log_ends);
                }
            } else {
                fetched = session.watermarks_at(&tps, config.isolation)?;
            }

            match to {
                // In follow mode, these partitions are resolved later.
                None if !in_group => {
                    unresolved.extend(fetched.failed.drain(..).map(|(tp, _)| (tp, from)))
                }
                // An absolute offset needs no watermarks, and the group may have a committed offset
                // anyway.
                None if matches!(from, OffsetExpr::At(_)) => fetched.failed.clear(),
                None | Some(_) => {}
            }
            // A group cannot omit a partition, because any member may be assigned it.
            let is_fatal = in_group || fetched.partitions().next().is_none();
            if is_fatal && let Some((_, error)) = fetched.failed.pop() {
                return Err(error.into());
            }
            ends = Some(fetched);
        }

        // With an end and no partitions, there is nothing to consume, so do not wait for an
        // assignment.
        let has_assignment = !in_group || (tps.is_empty() && to.is_some());
        let mut plan = Plan {
            has_assignment,
            in_group,
            default_start: Some(default_start(from)),
            unresolved,
            held_back,
            ..Plan::default()
        };
        plan.set_starts(&tps, from, ends.as_ref(), &log_ends);

        if let Some(mut ends) = ends {
            for (tp, error) in std::mem::take(&mut ends.failed) {
                plan.from.remove(&tp);
                plan.errors.push(error);
            }
            if let Some(to) = to {
                plan.resolve_ends(session, options, from..to, &ends, backlog)?;
                if !plan.awaits_ends && ends.holds_back(&log_ends) {
                    plan.held_back = plan.find_held_back(session, to, &ends, &log_ends)?;
                }
            }
        }

        plan.metadata = session.client.cluster();
        if plan.has_assignment {
            plan.open.extend(tps.into_iter().filter(|tp| plan.from.contains_key(tp)));
        }
        Ok(plan)
    }

    /// Sets the start of each partition. A fixed start may lie past `ends`, up to `log_ends`.
    fn set_starts(
        &mut self,
        tps: &[TopicPartition],
        from: OffsetExpr,
        ends: Option<&Watermarks>,
        log_ends: &Watermarks,
    ) {
        for tp in tps {
            let last = match log_ends.of(tp) {
                Some((_, last)) if is_fixed(from) => last,
                Some(_) | None => Offset::ZERO,
            };
            let log = ends.and_then(|ends| ends.of(tp)).map(|(start, end)| (start, end.max(last)));
            let position =
                if self.unresolved.contains_key(tp) { None } else { start_position(from, log) };
            self.from.insert(tp.clone(), position.unwrap_or(Position::Earliest));
        }
    }

    /// Finds the ranges that an open transaction cuts short. `ends` has the last stable offsets,
    /// and `log_ends` the high watermarks.
    fn find_held_back(
        &self,
        session: &Session,
        to: OffsetExpr,
        ends: &Watermarks,
        log_ends: &Watermarks,
    ) -> anyhow::Result<HeldBack> {
        let resolved = session.resolve_offsets(to, log_ends)?;
        let wanted =
            resolved.into_iter().zip(log_ends.end_offsets()).map(|((tp, at), (_, last))| {
                // If the time resolves to a marker, the records behind the open transaction may
                // still be in the range.
                let is_cut_short = matches!(to, OffsetExpr::Time(_))
                    && ends.of(&tp).is_some_and(|(_, end)| at < end && self.end(&tp) == Some(end));
                (tp, if is_cut_short { last } else { at })
            });
        Ok(transactions::held_back(ends, wanted))
    }

    /// Returns a plan that starts at `ends` and has no end.
    pub fn following(ends: &BTreeMap<TopicPartition, Offset>, metadata: Arc<Cluster>) -> Plan {
        let from = ends.iter().map(|(tp, end)| (tp.clone(), Position::At(*end))).collect_map();
        Plan {
            from,
            open: ends.keys().cloned().collect(),
            has_assignment: true,
            metadata,
            ..Plan::default()
        }
    }

    /// Resolves the end offsets. An absolute offset past the log end is waited for, except with
    /// `-e`.
    fn resolve_ends(
        &mut self,
        session: &Session,
        options: &Options,
        Range { start: from, end: to }: Range<OffsetExpr>,
        ends: &Watermarks,
        backlog: Option<&Backlog>,
    ) -> anyhow::Result<()> {
        let mut end_offsets: BTreeMap<TopicPartition, Offset> = match to {
            OffsetExpr::Time(ms) => Plan::group_time_ends(session, ms, ends)?,
            _ => session.resolve_offsets(to, ends)?.into_iter().collect_map(),
        };
        if let OffsetExpr::At(_) = to
            && !options.exit
        {
            let exact = |tp: &TopicPartition| {
                ends.of(tp).and_then(|(start, end)| offsets::resolve_within(to, start, end))
            };
            end_offsets =
                ends.partitions().filter_map(|tp| Some((tp.clone(), exact(tp)?))).collect_map();
            self.awaits_ends = true;
        }

        if self.has_assignment {
            // Partitions with an empty range are not fetched.
            let starts: BTreeMap<TopicPartition, Offset> = match backlog {
                Some(backlog) => backlog.starts(session, ends)?,
                None => session.resolve_offsets(from, ends)?.into_iter().collect_map(),
            };
            let mut total = 0;
            for (tp, end) in &end_offsets {
                let start = starts.get(tp).copied().unwrap_or_default();
                if *end <= start {
                    self.from.remove(tp);
                } else {
                    total += (*end - start).get().unsigned_abs();
                    // Start at the resolved offset, because a time or a relative offset could
                    // resolve differently a moment later.
                    self.from.insert(tp.clone(), Position::At(start));
                }
            }
            self.total = Some(total);
        } else if let (OffsetExpr::Start | OffsetExpr::Time(_), OffsetExpr::Time(_)) = (from, to) {
            // An empty range is not fetched, so only a resolved start gets committed. Without that
            // commit, the next run would apply its own start time and skip the late records.
            for (tp, start) in session.resolve_offsets(from, ends)? {
                if let Some(end) = end_offsets.get(&tp).filter(|end| **end <= start) {
                    self.from.insert(tp, Position::At(*end));
                }
            }
        }
        self.to = Some(end_offsets);
        Ok(())
    }

    /// Finds the ends of a time range. A group stops at the first newer record, because it would
    /// commit that record without printing it.
    fn group_time_ends(
        session: &Session,
        end_ms: i64,
        ends: &Watermarks,
    ) -> anyhow::Result<BTreeMap<TopicPartition, Offset>> {
        let out = session.out;
        let found = session.block_on(time_range::find_ends(&session.client, end_ms, ends, &out))?;
        for (tp, range) in found.iter().filter(|(_, range)| range.first_newer < range.end) {
            out.warn(format!(
                "{tp}: the group stops at offset {}, the first record after the range, although \
                 older records follow it; the next run that passes it prints them",
                range.first_newer
            ));
        }
        Ok(found.into_iter().map(|(tp, range)| (tp, range.first_newer)).collect_map())
    }

    /// Returns the assignment for a consumer without a group.
    pub fn positions(&self) -> Vec<(TopicPartition, Position)> {
        self.from.iter().map(|(tp, position)| (tp.clone(), *position)).collect()
    }

    /// Returns where `tp` starts.
    pub fn position(&self, tp: &TopicPartition) -> Position {
        self.from.get(tp).copied().or(self.default_start).unwrap_or(Position::Earliest)
    }

    /// Returns the number of offsets in all ranges, for the progress bar.
    pub fn total(&self) -> Option<u64> {
        self.total
    }

    /// Returns the exclusive end offset. It is zero for a partition that was created after the
    /// plan.
    pub fn end(&self, tp: &TopicPartition) -> Option<Offset> {
        self.to.as_ref().map(|to| to.get(tp).copied().unwrap_or_default())
    }

    /// Returns the end offsets of the open partitions, unless they may lie past the log end or the
    /// last stable offset.
    pub fn existing_ends(&self) -> impl Iterator<Item = (&TopicPartition, Offset)> {
        let open = if self.awaits_ends { None } else { Some(&self.open) };
        let stable = open.into_iter().flatten().filter(|tp| !self.held_back.contains_key(*tp));
        stable.filter_map(|tp| Some((tp, self.end(tp)?)))
    }

    /// Returns the offsets that open transactions held back at the start, in the open partitions.
    pub fn held_back(&self) -> impl Iterator<Item = (&TopicPartition, &Range<Offset>)> {
        self.held_back.iter().filter(|(tp, _)| self.open.contains(*tp))
    }

    /// Lowers the end offsets of logs that were truncated.
    pub fn truncate_ends(&mut self, ends: Vec<(TopicPartition, Offset)>) {
        if let Some(to) = &mut self.to {
            to.extend(ends);
        }
    }

    /// Records the id of an assigned topic, unless one is already recorded.
    pub fn record_topic_id(&mut self, topic: &TopicName, id: TopicId) {
        self.assigned_topic_ids.entry(topic.clone()).or_insert(id);
    }

    /// Returns whether the topic was recreated since the plan was made, or since it was first
    /// assigned.
    pub fn is_recreated(&self, cluster: &Cluster, topic: &TopicName) -> bool {
        cluster.is_recreated(
            topic,
            self.metadata.topic_id(topic).or_else(|| self.assigned_topic_ids.get(topic).copied()),
        )
    }

    pub fn is_finished(&self, tp: &TopicPartition) -> bool {
        self.finished.contains(tp)
    }

    /// Marks a finished partition as open again, because its buffered records were dropped.
    pub fn reopen(&mut self, tp: &TopicPartition) {
        if let Some(tp) = self.finished.take(tp) {
            self.open.insert(tp);
        }
    }

    /// Handles a revocation. A member that is evicted during a rebalance sees the same partition
    /// revoked twice.
    pub fn revoked(&mut self, tp: &TopicPartition) {
        let was_open = self.has_end() && (self.open.contains(tp) || self.unfinished.contains(tp));
        self.remove(tp);
        if was_open {
            self.unfinished.insert(tp.clone());
        }
    }

    /// Returns one partition of each topic that had a partition revoked before its end.
    pub fn unfinished(&self) -> BTreeMap<TopicName, TopicPartition> {
        self.unfinished.iter().map(|tp| (tp.topic.clone(), tp.clone())).collect_map()
    }

    /// Handles the assignment of a partition. Returns whether it is already at its end.
    pub fn assigned(&mut self, tp: &TopicPartition, position: Position) -> bool {
        self.unfinished.remove(tp);
        self.open.insert(tp.clone());
        self.advance(tp, position.offset().unwrap_or(Offset::ZERO))
    }

    /// Records that the group's committed offset is past the log end, because the log lost records.
    pub fn mark_out_of_range(&mut self, tp: TopicPartition, position: Offset) {
        self.out_of_range.insert(tp, position);
    }

    /// Clears an out-of-range offset if the log has grown back to it.
    pub fn observe_log_end(&mut self, tp: &TopicPartition, end: Option<Offset>) {
        if self.out_of_range.get(tp).zip(end).is_some_and(|(position, end)| *position <= end) {
            self.out_of_range.remove(tp);
        }
    }

    /// Returns the partitions whose start offset is not yet known.
    pub fn unresolved(&self) -> impl Iterator<Item = &TopicPartition> {
        self.unresolved.keys()
    }

    /// Resolves the start offset of such a partition from its watermarks.
    pub fn resolve_start(
        &mut self,
        tp: &TopicPartition,
        start: Offset,
        end: Offset,
    ) -> Option<Offset> {
        clamp_to_log(self.unresolved.remove(tp)?, start, end.max(start))
    }

    /// Adds an open partition, such as a newly created one.
    pub fn add(&mut self, tp: TopicPartition) {
        self.open.insert(tp);
    }

    /// Records that the assignment is complete.
    pub fn mark_assigned(&mut self) {
        self.has_assignment = true;
    }

    pub fn has_assignment(&self) -> bool {
        self.has_assignment
    }

    /// Removes a partition that failed or was revoked.
    pub fn remove(&mut self, tp: &TopicPartition) {
        self.open.remove(tp);
        self.unfinished.remove(tp);
        self.unresolved.remove(tp);
        self.out_of_range.remove(tp);
    }

    /// Records that partitions were revoked, so the next assignment decides what remains.
    pub fn await_assignment(&mut self) {
        self.has_assignment = false;
    }

    /// Records the next offset to consume in `tp`. Returns whether the partition is finished.
    pub fn advance(&mut self, tp: &TopicPartition, next: Offset) -> bool {
        if self.out_of_range.get(tp) == Some(&next) {
            return false;
        }
        self.out_of_range.remove(tp);
        let is_done = self.end(tp).is_some_and(|end| next >= end);
        if is_done && let Some(tp) = self.open.take(tp) {
            self.finished.insert(tp);
        }
        is_done
    }

    pub fn open(&self) -> &BTreeSet<TopicPartition> {
        &self.open
    }

    pub fn has_end(&self) -> bool {
        self.to.is_some()
    }

    /// Returns whether nothing is left to consume. A group member without an end is never done,
    /// because it may be assigned more.
    pub fn is_done(&self) -> bool {
        self.has_assignment && self.open.is_empty() && (self.to.is_some() || !self.in_group)
    }
}

/// Returns the offset up to which a fetch counts as consumed. It stops at `end`, but an `end`
/// before the fetch does not move it back.
pub fn read_up_to(fetched: &Fetched, end: Option<Offset>) -> Offset {
    let next = fetched.next_offset();
    // After a truncation, `next` precedes the fetch offset.
    end.map_or(next, |end| end.max(fetched.from_offset()).min(next))
}

/// Returns where reading ends. A late record of a time range can be anywhere up to the log end.
fn end_of_range(options: &Options, mode: &Mode) -> Option<OffsetExpr> {
    match options.range.to {
        Some(OffsetExpr::Time(_)) if mode.group().is_none() => Some(OffsetExpr::End),
        to => to,
    }
}

/// Returns whether the run prints records as they arrive, up to the end of the log.
fn reads_to_log_end(options: &Options, mode: &Mode) -> bool {
    end_of_range(options, mode) == Some(OffsetExpr::End) && !matches!(mode, Mode::LastPerKey)
}

/// Returns whether `expr` is independent of the end that the consumer sees. Such an offset may lie
/// past the last stable offset.
fn is_fixed(expr: OffsetExpr) -> bool {
    matches!(expr, OffsetExpr::At(_) | OffsetExpr::AfterStart(_) | OffsetExpr::Time(_))
}

/// Resolves `expr` within the log. An offset outside it would trigger `auto.offset.reset`.
fn clamp_to_log(expr: OffsetExpr, start: Offset, end: Offset) -> Option<Offset> {
    offsets::resolve_within(expr, start, end).map(|offset| offset.clamp(start, end))
}

/// Returns the position for `from`. `log` has the start and end offsets, if they were fetched.
fn start_position(from: OffsetExpr, log: Option<(Offset, Offset)>) -> Option<Position> {
    match (from, log) {
        (
            OffsetExpr::At(_) | OffsetExpr::AfterStart(_) | OffsetExpr::BeforeEnd(_),
            Some((start, end)),
        ) => clamp_to_log(from, start, end).map(Position::At),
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
    use super::super::sample::{offset, tp};
    use super::*;

    #[test]
    fn group_with_an_end_skips_new_partitions() {
        let to = BTreeMap::from([(tp(0), offset(5)), (tp(1), offset(5))]);
        let mut plan = Plan { to: Some(to), in_group: true, ..Plan::default() };
        assert!(!plan.assigned(&tp(0), Position::Earliest));
        // Partition 1 comes from another member, and partition 2 was created after the plan.
        assert!(!plan.assigned(&tp(1), Position::At(offset(4))));
        for position in [
            Position::At(Offset::ZERO),
            Position::At(offset(9)),
            Position::Earliest,
            Position::AtTime(WallMs(1)),
        ] {
            assert!(plan.assigned(&tp(2), position), "{position:?}");
        }
        plan.mark_assigned();
        assert!(!plan.is_done());
        assert!(plan.advance(&tp(0), offset(5)) && plan.advance(&tp(1), offset(5)));
        assert!(plan.is_done());
    }

    #[test]
    fn partition_revoked_twice_stays_unfinished() {
        let mut plan = Plan {
            to: Some(BTreeMap::from([(tp(0), offset(5))])),
            in_group: true,
            ..Plan::default()
        };
        plan.assigned(&tp(0), Position::Earliest);
        (0..2).for_each(|_| plan.revoked(&tp(0)));
        assert_eq!(plan.unfinished().len(), 1);
    }

    #[test]
    fn start_is_resolved_once_watermarks_arrive() {
        for (expr, expected) in [
            (OffsetExpr::BeforeEnd(3), 17),
            (OffsetExpr::BeforeEnd(30), 10),
            (OffsetExpr::AfterStart(3), 13),
            (OffsetExpr::At(99), 20),
        ] {
            let mut plan = Plan { unresolved: BTreeMap::from([(tp(0), expr)]), ..Plan::default() };
            assert_eq!(
                plan.resolve_start(&tp(0), offset(10), offset(20)),
                Some(offset(expected)),
                "{expr:?}"
            );
            assert_eq!(plan.unresolved().count(), 0);
        }
    }
}
