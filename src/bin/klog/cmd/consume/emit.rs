//! Moves fetched records to stdout, directly or through the merge, and advances the positions.

use std::collections::BTreeSet;
use std::time::Duration;

use klog::client::Fetched;
use klog::internal::tools::read::source::{POLL_TIMEOUT, read_up_to};

use super::merge::{Item, Merge, WaitPolicy};
use super::parallel::Printing;
use super::poll::Poller;
use super::reading::Reading;
use super::sink::StopReason;

impl Poller<'_, '_> {
    /// Prints the records before the end of the range, or adds them to the merge. Returns whether
    /// `-c` is reached.
    pub fn emit(&mut self, fetched: &Fetched) -> anyhow::Result<bool> {
        let Reading { sink, source, .. } = &mut self.reading;
        let tp = fetched.tp();
        let end = source.end(tp);
        if let Some(merge) = &mut self.merge {
            merge.push_fetch(fetched, end);
            return if merge.is_due() { self.emit_merged(false) } else { Ok(false) };
        }

        let index = sink.index(tp);
        let flow = sink.print_batches(Printing { consumer: &source.consumer, fetched, index, end });
        match flow.break_value().transpose()? {
            Some(StopReason::CountReached) => return Ok(true),
            Some(StopReason::Revoked) => source.reopen(tp),
            // Transaction markers, aborted records and filtered records also count as consumed.
            Some(StopReason::RangeEnd) | None => sink.skip_to(index, read_up_to(fetched, end)),
        }
        Ok(false)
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
        let Reading { sink, source, .. } = &mut self.reading;
        let wait_max = if is_final {
            Some(Duration::ZERO)
        } else {
            (!source.has_end()).then_some(POLL_TIMEOUT)
        };
        let has_more = |tp| {
            source
                .consumer
                .position(tp)
                .zip(source.consumer.cached_end_offset(tp))
                .is_some_and(|(position, end)| position < end)
        };
        let behind: BTreeSet<_> = if is_final {
            source
                .open()
                .iter()
                .filter(|tp| has_more(tp))
                .chain(source.existing_ends().map(|(tp, _)| tp))
                .collect()
        } else {
            // An empty queue proves that a partition has no older record only once the consumer has
            // caught up with its leader.
            source
                .open()
                .iter()
                .filter(|tp| !source.has_end() && source.consumer.is_behind(tp))
                .collect()
        };

        let active_count = if source.has_end() { source.open().len() } else { behind.len() };
        let times = sink.batch_filter();
        'rounds: loop {
            merge.fill(active_count, times, &mut |fetched, record| {
                sink.printer.matches(fetched, record)
            })?;
            let policy = WaitPolicy { open: source.open(), wait_max, behind: behind.clone() };
            for (tp, item) in merge.round(policy) {
                let index = sink.index(tp);
                let record = match item {
                    Item::Record(record) => record,
                    Item::SkipTo(next) => {
                        sink.skip_to(index, next);
                        continue;
                    }
                };
                match sink.print_owned(&source.consumer, tp, index, &record)? {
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
        source.consumer.enable_merge_mode(merge.fetch_bytes(budget, active_count));
        for (tp, is_full) in pause_changes {
            // A finished partition stays paused.
            if is_full {
                source.consumer.pause(&tp)
            } else if source.open().contains(&tp) {
                source.consumer.resume(&tp)
            }
        }
        Ok(false)
    }
}
