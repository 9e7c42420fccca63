//! Moves fetched records to stdout, directly or through the merge, and advances the positions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klog::client::Fetched;
use klog::internal::tools::offsets;
use klog::types::TopicPartition;

use super::merge::{Item, Merge, WaitPolicy};
use super::parallel::Printing;
use super::plan::read_up_to;
use super::poll::Poller;
use super::sink::StopReason;
use super::timeouts::POLL_TIMEOUT;

impl Poller<'_, '_> {
    /// Prints the records before the end of the range. Returns whether `-c` is reached.
    pub fn print(&mut self, fetched: &Fetched) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = self.plan.end(tp);
        let index = self.sink.stdout.index(tp);
        let flow =
            self.sink.print_batches(Printing { consumer: self.consumer, fetched, index, end });
        match flow.break_value().transpose()? {
            Some(StopReason::CountReached) => return Ok(true),
            Some(StopReason::Revoked) => return Ok(false),
            Some(StopReason::RangeEnd) | None => (),
        }
        // Transaction markers, aborted records and filtered records also count as consumed.
        self.sink.stdout.skip_to(index, read_up_to(fetched, end));
        let is_finished = self.plan.advance(tp, fetched.next_offset());
        if is_finished {
            self.consumer.pause(tp);
        }
        Ok(false)
    }

    /// Adds the records before the end of the range to the merge. Returns whether `-c` is reached.
    pub fn buffer_for_merge(&mut self, fetched: &Fetched) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let Some(merge) = &mut self.merge else { return Ok(false) };
        merge.push_fetch(fetched, self.plan.end(tp));
        let is_finished = self.plan.advance(tp, fetched.next_offset());
        if is_finished {
            self.consumer.pause(tp);
        }
        if merge.is_due() { self.emit_merged(false) } else { Ok(false) }
    }

    /// Prints the merged records that are ready, and returns whether `-c` is reached.
    ///
    /// A run with an end waits for all partitions. With `is_final`, the merge waits only for
    /// partitions that are known to have more records.
    pub fn emit_merged(&mut self, is_final: bool) -> anyhow::Result<bool> {
        let Some(mut merge) = self.merge.take() else { return Ok(false) };
        let count_reached = self.emit_round(&mut merge, is_final);
        self.merge = Some(merge);
        count_reached
    }

    fn emit_round(&mut self, merge: &mut Merge, is_final: bool) -> anyhow::Result<bool> {
        let wait_max = if is_final {
            Some(Duration::ZERO)
        } else {
            (!self.plan.has_end()).then_some(POLL_TIMEOUT)
        };
        let has_more = |tp| {
            self.consumer
                .position(tp)
                .zip(self.consumer.cached_end_offset(tp))
                .is_some_and(|(position, end)| position < end)
        };
        let behind: BTreeSet<_> = if is_final {
            self.plan
                .open()
                .iter()
                .filter(|tp| has_more(tp))
                .chain(self.plan.existing_ends().map(|(tp, _)| tp))
                .collect()
        } else {
            // An empty queue proves that a partition has no older record only once the consumer has
            // caught up with its leader.
            self.plan
                .open()
                .iter()
                .filter(|tp| !self.plan.has_end() && self.consumer.is_behind(tp))
                .collect()
        };

        let active_count = if self.plan.has_end() { self.plan.open().len() } else { behind.len() };
        let times = self.sink.batch_filter();
        'rounds: loop {
            merge.fill(active_count, times, &mut |fetched, record| {
                self.sink.printer.matches(fetched, record)
            })?;
            let policy = WaitPolicy { open: self.plan.open(), wait_max, behind: behind.clone() };
            for (tp, item) in merge.round(policy) {
                let index = self.sink.stdout.index(tp);
                let record = match item {
                    Item::Record(record) => record,
                    Item::SkipTo(next) => {
                        self.sink.stdout.skip_to(index, next);
                        continue;
                    }
                };
                match self.sink.print_owned(self.consumer, tp, index, &record)? {
                    Some(StopReason::CountReached) => return Ok(true),
                    // The final round does not poll again, so it ignores the rebalance.
                    Some(StopReason::Revoked) if !is_final => break 'rounds,
                    Some(StopReason::Revoked | StopReason::RangeEnd) | None => (),
                }
            }
            if !merge.is_starved() {
                break;
            }
        }

        let budget = merge.budget(active_count);
        let pause_changes = merge.pause_changes(budget);
        self.consumer.enable_merge_mode(merge.fetch_bytes(budget, active_count));
        for (tp, is_full) in pause_changes {
            // A finished partition stays paused.
            if is_full {
                self.consumer.pause(&tp)
            } else if self.plan.open().contains(&tp) {
                self.consumer.resume(&tp)
            }
        }
        Ok(false)
    }

    /// Finds the partitions that have reached their end without a record. Call it after a poll has
    /// timed out. `unfinished` have fetched records that `--exec` has yet to process.
    pub async fn check_ends(&mut self, unfinished: &BTreeSet<TopicPartition>) {
        let truncated =
            offsets::truncated_ends(&self.sink.out, self.consumer, self.plan.existing_ends()).await;
        self.plan.truncate_ends(truncated);

        // Records before the end offset may have been deleted since it was resolved. Only the
        // position then shows that the end is reached.
        let positions: Vec<_> = self
            .plan
            .open()
            .difference(unfinished)
            .filter_map(|tp| Some((tp.clone(), self.consumer.position(tp)?)))
            .collect();
        let committable = if self.sink.membership.is_some() && self.merge.is_none() {
            self.sink.stdout.positions()
        } else {
            BTreeMap::new()
        };
        for (tp, next) in positions {
            // The position can advance without a record. Commit it, or the next member would reset
            // to a different offset.
            if committable.get(&tp).is_some_and(|committable| *committable < next) {
                let index = self.sink.stdout.index(&tp);
                self.sink.stdout.skip_to(index, next);
            }
            self.plan.observe_log_end(&tp, self.consumer.cached_end_offset(&tp));
            self.plan.advance(&tp, next);
        }
    }
}
