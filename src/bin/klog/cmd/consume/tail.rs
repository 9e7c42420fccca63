//! `--tail N`: reads the windows of the backward search, and prints the N newest records.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use klog::client::{Cluster, Fetched, Isolation};
use klog::internal::tools::offsets::Watermarks;
use klog::internal::tools::read::backward_search::Tail;
use klog::internal::tools::read::range_reader::{RangeEvent, RangeReader, Ranges};
use klog::internal::types::CollectMap as _;
use klog::types::{Offset, TopicName, TopicPartition};

use super::options::Options;
use super::owned_record::OwnedRecord;
use super::plan::Plan;
use super::reader::{Interrupted, Reader};
use super::selection::partitions;
use super::stdout::FlushUntil;
use super::transactions;
use crate::error::Failure;
use crate::session::Session;

/// A backward search and the metadata that its offsets belong to.
pub struct TailSearch {
    search: Tail<OwnedRecord>,
    metadata: Arc<Cluster>,
}

impl TailSearch {
    /// Fetches the end offsets.
    pub fn new(
        session: &Session,
        options: &Options,
        topics: &[TopicName],
        count: usize,
    ) -> anyhow::Result<TailSearch> {
        let isolation = session.client.config().consumer.isolation;
        let tps = partitions(session, options, topics)?;
        let fetch = |isolation| session.watermarks_at(&tps, isolation)?.require_all();
        // Follow mode prints the records behind an open transaction later.
        let needs_all = options.exit && isolation == Isolation::ReadCommitted;
        let written =
            if needs_all { fetch(Isolation::ReadUncommitted)? } else { Watermarks::default() };
        let mut ends = fetch(isolation)?;
        let held_back = transactions::held_back(&ends, written.end_offsets());
        if !held_back.is_empty() {
            transactions::wait(session, held_back, options.timeout)?;
            ends = fetch(isolation)?;
        }
        let log = |tp: &TopicPartition| {
            let (log_start, end) = ends.of(tp)?;
            Some((tp.clone(), log_start..end))
        };
        let search = Tail::new(count, tps.iter().filter_map(log).collect_map());
        Ok(TailSearch { search, metadata: session.client.cluster() })
    }
}

impl Reader<'_> {
    /// Prints the newest records. Returns the plan for follow mode, or `None` if the run is
    /// complete.
    pub async fn tail(
        &mut self,
        TailSearch { mut search, metadata }: TailSearch,
        options: &Options,
    ) -> anyhow::Result<Option<Plan>> {
        loop {
            let ranges = search.next_ranges();
            if ranges.is_empty() {
                break;
            }
            self.read_windows(&mut search, ranges, options).await?;
        }
        self.consumer.unassign(&self.consumer.assignment());

        let after = Plan::following(&search.ends(), metadata);
        for (tp, record) in search.finish() {
            record.with_view(&tp, |view| self.printer.print_view(self.stdout.buffer(), view));
            let index = self.stdout.index(&tp);
            let stop = self.finish_record(&tp, index, record.offset.next(), options.count)?;
            if stop.is_some() {
                return Ok(None);
            }
        }
        self.flush_stdout(FlushUntil::Written)?;
        Ok(if options.exit { None } else { Some(after) })
    }

    /// Reads one window of each partition in `ranges`.
    async fn read_windows(
        &mut self,
        search: &mut Tail<OwnedRecord>,
        ranges: Ranges,
        options: &Options,
    ) -> anyhow::Result<()> {
        let mut requested: BTreeSet<_> = ranges.keys().cloned().collect();
        let mut reader = RangeReader::start(&mut self.consumer, ranges).await?;
        // Only waiting counts towards `--timeout`, and not the time that filters take.
        let mut idle_for = Duration::ZERO;
        while !reader.is_done() {
            let poll_started = Instant::now();
            let event = tokio::select! {
                event = reader.next(&mut self.consumer, &self.out) => event?,
                () = self.shutdown.wait() => return Err(Interrupted.into()),
            };
            let Some(event) = event else {
                idle_for += poll_started.elapsed();
                if !reader.is_done() && options.timeout.is_some_and(|timeout| idle_for >= timeout) {
                    // The newest records are unknown until every window is complete.
                    return Err(Failure::failed(
                        "timeout",
                        "timed out fetching the last records (--timeout)",
                    )
                    .into());
                }
                continue;
            };
            idle_for = Duration::ZERO;

            let (tp, log_end) = match event {
                RangeEvent::Records { fetched, end } => {
                    match fetched.rewound().and(fetched.end()) {
                        Some(log_end) => (fetched.tp().clone(), log_end),
                        None => {
                            self.collect_records(search, &fetched, end)?;
                            continue;
                        }
                    }
                }
                RangeEvent::Truncated { tp, end } => (tp, end),
                RangeEvent::Failed { tp, error, was_finished } => {
                    search.stop(&tp, was_finished);
                    self.fail(&tp, error, &mut Plan::default())?;
                    continue;
                }
            };

            // The log was truncated, so the partition starts again from its new end.
            reader.finish(&mut self.consumer, &tp);
            requested.remove(&tp);
            search.restart(&tp, log_end);
        }

        for tp in &requested {
            search.finish_window(tp);
        }
        Ok(())
    }

    /// Adds the matching records before `end` to their partition's current window.
    fn collect_records(
        &mut self,
        search: &mut Tail<OwnedRecord>,
        fetched: &Fetched,
        end: Offset,
    ) -> anyhow::Result<()> {
        let Some(mut window) = search.window(fetched.tp()) else { return Ok(()) };
        let _ = fetched.for_each(|record| {
            if record.offset >= end {
                return ControlFlow::Break(());
            }
            if self.printer.matches(fetched, record) {
                let record = OwnedRecord::copy(fetched, record, window.last());
                window.push(record);
            }
            ControlFlow::Continue(())
        })?;
        self.search.add(fetched, Some(end));
        self.search.show();
        Ok(())
    }
}
