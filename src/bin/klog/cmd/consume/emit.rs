//! Moves fetched records to stdout, directly or through the merge, and advances the positions.

use std::collections::BTreeSet;
use std::time::Duration;

use klog::client::Fetched;
use klog::internal::tools::read::source::{POLL_TIMEOUT, read_up_to};

use super::merge::{Item, Merge, WaitPolicy};
use super::parallel::Printing;
use super::poll::Poller;
use super::sink::StopReason;

impl Poller<'_, '_> {
    /// Prints the records before the end of the range, or adds them to the merge. Returns whether
    /// `-c` is reached.
    pub fn emit(&mut self, fetched: &Fetched) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = self.reading.source.end(tp);
        if let Some(merge) = &mut self.merge {
            merge.push_fetch(fetched, end);
            return if merge.is_due() { self.emit_merged(false) } else { Ok(false) };
        }

        let mut commits = self.reading.commits();
        let index = commits.index(tp);
        let flow = Printing { sink: self.sink, commits, fetched, index, end }.print_batches();
        match flow.break_value().transpose()? {
            Some(StopReason::CountReached) => return Ok(true),
            Some(StopReason::Revoked) => self.reading.source.reopen(tp),
            // Transaction markers, aborted records and filtered records also count as consumed.
            Some(StopReason::RangeEnd) | None => {
                self.reading.commits().skip_to(index, read_up_to(fetched, end), &self.sink.stdout);
            }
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
        let Poller { reading, sink, .. } = self;
        let mut commits = reading.commits();
        let source = commits.source;
        let wait_max = if is_final {
            Some(Duration::ZERO)
        } else {
            (!source.has_end()).then_some(POLL_TIMEOUT)
        };
        let behind: BTreeSet<_> = if is_final {
            source
                .open()
                .iter()
                .filter(|tp| source.has_more(tp))
                .chain(source.existing_ends().map(|(tp, _)| tp))
                .collect()
        } else {
            // An empty queue proves that a partition has no older record only once the consumer has
            // caught up with its leader.
            source
                .open()
                .iter()
                .filter(|tp| !source.has_end() && source.may_have_more(tp))
                .collect()
        };

        let active_count = if source.has_end() { source.open().len() } else { behind.len() };
        let times = sink.batch_filter();
        // `fill` decodes only a part of each partition's fetches, to bound memory. A round that has
        // used up such a part is starved, and can continue without another poll.
        'rounds: loop {
            merge.fill(active_count, times, &mut |fetched, record| {
                sink.printer.matches(fetched, record)
            })?;
            let policy = WaitPolicy { open: source.open(), wait_max, behind: behind.clone() };
            for (tp, item) in merge.round(policy) {
                let index = commits.index(tp);
                let record = match item {
                    Item::Record(record) => record,
                    Item::SkipTo(next) => {
                        commits.skip_to(index, next, &sink.stdout);
                        continue;
                    }
                };
                match sink.print_owned(&mut commits, tp, index, &record)? {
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
        let source = &mut reading.source;
        source.limit_fetches(Some(merge.fetch_bytes(budget, active_count)));
        for (tp, is_full) in pause_changes {
            // A finished partition stays paused.
            if is_full || source.open().contains(&tp) {
                source.set_paused(&tp, is_full);
            }
        }
        Ok(false)
    }
}
