//! Moves fetched records to stdout, directly or through the merge, and advances the positions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use klog::client::Fetched;
use klog::internal::tools::offsets;
use klog::types::TopicPartition;

use super::merge::{Item, Merge, WaitPolicy};
use super::owned_record::OwnedRecord;
use super::parallel::Printing;
use super::plan::{Plan, read_up_to};
use super::reader::{Reader, StopReason};
use super::timeouts::POLL_TIMEOUT;

impl Reader<'_> {
    /// Prints the records before the end of the range. Returns whether `-c` is reached.
    pub(super) fn print(
        &mut self,
        fetched: &Fetched,
        count: Option<u64>,
        plan: &mut Plan,
    ) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = plan.end(tp);
        let index = self.stdout.index(tp);
        let flow = self.print_batches(Printing { fetched, index, end, count });
        match flow.break_value().transpose()? {
            Some(StopReason::CountReached) => return Ok(true),
            Some(StopReason::Revoked) => return Ok(false),
            Some(StopReason::RangeEnd) | None => (),
        }
        // Transaction markers, aborted records and filtered records also count as consumed.
        self.stdout.skip_to(index, read_up_to(fetched, end));
        let is_finished = plan.advance(tp, fetched.next_offset());
        if is_finished {
            self.consumer.pause(tp);
        }
        Ok(false)
    }

    /// Adds the records before the end of the range to the merge. Returns whether `-c` is reached.
    pub(super) fn buffer_for_merge(
        &mut self,
        fetched: &Fetched,
        count: Option<u64>,
        plan: &mut Plan,
    ) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = plan.end(tp);
        let Reader { printer, merge: Some(merge), in_group, .. } = self else { return Ok(false) };
        merge.record_progress(tp);
        let _ = fetched.for_each(|record| {
            if end.is_some_and(|end| record.offset >= end) {
                return ControlFlow::Break(());
            }
            if printer.matches(fetched, record) {
                merge.push(tp, Item::Record(OwnedRecord::copy(fetched, record, None)));
            }
            ControlFlow::Continue(())
        })?;
        if *in_group {
            merge.push(tp, Item::SkipTo(read_up_to(fetched, end)));
        }
        let is_finished = plan.advance(tp, fetched.next_offset());
        if is_finished {
            self.consumer.pause(tp);
        }
        if merge.is_due() { self.emit_merged(count, plan, false) } else { Ok(false) }
    }

    /// Prints the merged records that are ready, and returns whether `-c` is reached.
    ///
    /// A run with an end waits for all partitions. With `is_final`, the merge waits only for
    /// partitions that are known to have more records.
    pub(super) fn emit_merged(
        &mut self,
        count: Option<u64>,
        plan: &Plan,
        is_final: bool,
    ) -> anyhow::Result<bool> {
        let Some(mut merge) = self.merge.take() else { return Ok(false) };
        let count_reached = self.emit_round(&mut merge, count, plan, is_final);
        self.merge = Some(merge);
        count_reached
    }

    fn emit_round(
        &mut self,
        merge: &mut Merge,
        count: Option<u64>,
        plan: &Plan,
        is_final: bool,
    ) -> anyhow::Result<bool> {
        let wait_max =
            if is_final { Some(Duration::ZERO) } else { (!plan.has_end()).then_some(POLL_TIMEOUT) };
        let has_more = |tp| {
            self.consumer
                .position(tp)
                .zip(self.consumer.cached_end_offset(tp))
                .is_some_and(|(position, end)| position < end)
        };
        let behind: BTreeSet<_> = if is_final {
            plan.open()
                .iter()
                .filter(|tp| has_more(tp))
                .chain(plan.existing_ends().map(|(tp, _)| tp))
                .collect()
        } else {
            // An empty queue proves that a partition has no older record only once the consumer has
            // caught up with its leader.
            plan.open().iter().filter(|tp| !plan.has_end() && self.consumer.is_behind(tp)).collect()
        };

        let active_count = if plan.has_end() { plan.open().len() } else { behind.len() };
        for (tp, item) in merge.round(WaitPolicy { open: plan.open(), wait_max, behind }) {
            let index = self.stdout.index(tp);
            match item {
                Item::SkipTo(next) => self.stdout.skip_to(index, next),
                Item::Record(record) => {
                    record
                        .with_view(tp, |view| self.printer.print_view(self.stdout.buffer(), view));
                    match self.finish_record(tp, index, record.offset.next(), count)? {
                        Some(StopReason::CountReached) => return Ok(true),
                        // The final round does not poll again, so it ignores the rebalance.
                        Some(StopReason::Revoked) if !is_final => break,
                        Some(StopReason::Revoked | StopReason::RangeEnd) | None => (),
                    }
                }
            }
        }

        let budget = merge.budget(active_count);
        let pause_changes = merge.pause_changes(budget);
        self.consumer.enable_merge_mode(merge.fetch_bytes(budget, active_count));
        for (tp, is_full) in pause_changes {
            // A finished partition stays paused.
            if is_full {
                self.consumer.pause(&tp)
            } else if plan.open().contains(&tp) {
                self.consumer.resume(&tp)
            }
        }
        Ok(false)
    }

    /// Finds the partitions that have reached their end without a record. Call it after a poll has
    /// timed out. `unfinished` have fetched records that `--exec` has yet to process.
    pub(super) async fn check_ends(
        &mut self,
        plan: &mut Plan,
        unfinished: &BTreeSet<TopicPartition>,
    ) {
        let truncated =
            offsets::truncated_ends(&self.out, &self.consumer, plan.existing_ends()).await;
        plan.truncate_ends(truncated);

        // Records before the end offset may have been deleted since it was resolved. Only the
        // position then shows that the end is reached.
        let positions: Vec<_> = plan
            .open()
            .difference(unfinished)
            .filter_map(|tp| Some((tp.clone(), self.consumer.position(tp)?)))
            .collect();
        let committable = if self.in_group && self.merge.is_none() {
            self.stdout.positions()
        } else {
            BTreeMap::new()
        };
        for (tp, next) in positions {
            // The position can advance without a record. Commit it, or the next member would reset
            // to a different offset.
            if committable.get(&tp).is_some_and(|committable| *committable < next) {
                let index = self.stdout.index(&tp);
                self.stdout.skip_to(index, next);
            }
            plan.observe_log_end(&tp, self.consumer.cached_end_offset(&tp));
            plan.advance(&tp, next);
        }
    }
}
