//! `--tail N`: reads the windows of the backward search, and prints the N newest records.
//!
//! The search sees many more than N records. A large one therefore keeps only their offsets and
//! timestamps, and fetches the selected records again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use klog::client::{Cluster, Fetched, Isolation};
use klog::internal::tools::log_end;
use klog::internal::tools::offsets::Watermarks;
use klog::internal::tools::read::OwnedRecord;
use klog::internal::tools::read::backward_search::{ByTime, Tail};
use klog::internal::tools::read::source::{Plan, Ranges, Source, SourceEvent};
use klog::types::{Offset, TopicName, TopicPartition};

use super::options::Options;
use super::reading::Reading;
use super::selection::partitions;
use super::sink::Sink;
use super::stdout::FlushUntil;
use crate::output::report::count_of;
use crate::session::Session;

/// The search copies this many bytes of records, and keeps placeholders for the others.
const COPIED_BYTES_MAX: usize = 4 << 20;
/// The size of a fetch, which the partitions share. The default prefetches ten times as much.
const FETCH_BYTES: usize = 4 << 20;
/// Below this size for one partition, the overhead of each fetch dominates.
const PARTITION_FETCH_BYTES_MIN: usize = 32 << 10;
/// The newest records are unknown until every window is complete.
const TIMED_OUT: &str = "timed out fetching the last records";

/// A backward search and the metadata that its offsets belong to.
pub struct TailSearch {
    search: Tail<OwnedRecord>,
    metadata: Arc<Cluster>,
    copied_bytes: usize,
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
        if ends.holds_back(&written) {
            let timeout = options.transaction_timeout();
            let wait =
                log_end::require_readable(&session.client, &tps, None, timeout, &session.out);
            session.block_on(wait)?;
            ends = fetch(isolation)?;
        }
        let log = |tp: &TopicPartition| {
            let (log_start, end) = ends.of(tp)?;
            Some((tp.clone(), log_start..end))
        };
        let search = Tail::new(count, tps.iter().filter_map(log).collect());
        Ok(TailSearch { search, metadata: session.client.cluster(), copied_bytes: 0 })
    }

    /// Prints the newest records. Returns the plan for follow mode, or `None` if the run is
    /// complete.
    pub async fn run(
        mut self,
        reading: &mut Reading<'_>,
        sink: &mut Sink<'_>,
    ) -> anyhow::Result<Option<Plan>> {
        loop {
            let ranges = self.search.next_ranges();
            if ranges.is_empty() {
                break;
            }
            self.read_windows(reading, sink, ranges).await?;
        }
        let after = Plan::following(&self.search.ends(), self.metadata);
        let mut newest = self.search.finish();
        fill_placeholders(reading, sink, &mut newest).await?;
        reading.source.limit_fetches(None);

        let mut commits = reading.commits();
        let mut missing_count = 0;
        for (tp, record) in newest {
            if record.is_placeholder() {
                missing_count += 1;
                continue;
            }
            let index = commits.index(&tp);
            let stop = sink.print_owned(&mut commits, &tp, index, &record)?;
            if stop.is_some() {
                return Ok(None);
            }
        }
        sink.flush(&mut commits, FlushUntil::Written)?;
        if missing_count > 0 {
            let missing = count_of(missing_count, "record");
            reading.out.warn(format!("the result lacks {missing} that vanished during the search"));
        }
        Ok(if sink.options.exit { None } else { Some(after) })
    }

    /// Reads one window of each partition in `ranges`.
    async fn read_windows(
        &mut self,
        reading: &mut Reading<'_>,
        sink: &mut Sink<'_>,
        ranges: Ranges,
    ) -> anyhow::Result<()> {
        let mut requested: BTreeSet<_> = ranges.keys().cloned().collect();
        start_ranges(&mut reading.source, ranges).await?;
        while let Some(event) = next_event(&mut reading.source, sink).await? {
            let (tp, log_end) = match event {
                SourceEvent::Records { fetched, end } => {
                    match fetched.rewound().and(fetched.end()) {
                        Some(log_end) => (fetched.tp().clone(), log_end),
                        None => {
                            self.collect_records(sink, &fetched, end)?;
                            continue;
                        }
                    }
                }
                SourceEvent::Truncated { tp, end } => (tp, end),
                SourceEvent::Failed { tp, error, was_finished } => {
                    self.search.stop(&tp, was_finished);
                    reading.fail(error, sink)?;
                    continue;
                }
                // The newest records are those that still exist.
                _ => continue,
            };

            // The log was truncated, so the partition starts again from its new end.
            reading.source.finish(&tp);
            requested.remove(&tp);
            self.search.restart(&tp, log_end);
        }

        for tp in &requested {
            self.search.finish_window(tp);
        }
        Ok(())
    }

    /// Adds the matching records before `end` to their partition's current window.
    fn collect_records(
        &mut self,
        sink: &mut Sink<'_>,
        fetched: &Fetched,
        end: Offset,
    ) -> anyhow::Result<()> {
        let Some(mut window) = self.search.window(fetched.tp()) else { return Ok(()) };
        let _ = fetched.for_each(|record| {
            if record.offset >= end {
                return ControlFlow::Break(());
            }
            if !sink.printer.matches(fetched, record) {
                return ControlFlow::Continue(());
            }
            if self.copied_bytes < COPIED_BYTES_MAX {
                let copy = OwnedRecord::copy(fetched, record, window.last());
                self.copied_bytes += copy.bytes_len();
                window.push(copy);
            } else {
                window.push(OwnedRecord::placeholder(fetched, record, window.last()));
            }
            ControlFlow::Continue(())
        })?;
        sink.search.add(fetched, Some(end));
        sink.search.show();
        Ok(())
    }
}

/// Fetches the records of the placeholders. One stays if its record was removed in the meantime.
async fn fill_placeholders(
    reading: &mut Reading<'_>,
    sink: &mut Sink<'_>,
    newest: &mut ByTime<OwnedRecord>,
) -> anyhow::Result<()> {
    let mut selected: BTreeMap<_, _> =
        newest.partitions_mut().map(|(tp, records)| (tp.clone(), records)).collect();
    let mut ranges = Ranges::new();
    for (tp, records) in &selected {
        let placeholders = || records.iter().filter(|record| record.is_placeholder());
        if let Some((first, last)) = placeholders().next().zip(placeholders().next_back()) {
            ranges.insert(tp.clone(), first.offset..last.offset.next());
        }
    }

    start_ranges(&mut reading.source, ranges).await?;
    while let Some(event) = next_event(&mut reading.source, sink).await? {
        match event {
            SourceEvent::Records { fetched, .. } => {
                if let Some(records) = selected.get_mut(fetched.tp()) {
                    fill_from(&fetched, records)?;
                }
            }
            SourceEvent::Failed { error, .. } => reading.fail(error, sink)?,
            _ => {}
        }
    }
    Ok(())
}

/// Replaces the placeholders in `records` whose records are in the fetch.
fn fill_from(fetched: &Fetched, records: &mut [OwnedRecord]) -> anyhow::Result<()> {
    for batch in fetched.stored_batches() {
        let batch = batch?;
        let offsets = batch.offsets();
        let mut index = records.partition_point(|record| record.offset < offsets.start);
        if records.get(index).is_none_or(|record| record.offset >= offsets.end) {
            continue;
        }
        let batch = batch.decompress()?;
        let _ = batch.for_each(&mut |record| {
            while records.get(index).is_some_and(|wanted| wanted.offset < record.offset) {
                index += 1;
            }
            let Some(wanted) = records.get(index) else { return ControlFlow::Break(()) };
            // After a truncation, another record may have the offset.
            let timestamp = record.timestamp.map_or(-1, |time| time.0);
            if (wanted.offset, wanted.timestamp) == (record.offset, timestamp) {
                let previous = records[..index].last();
                records[index] = OwnedRecord::copy(fetched, record, previous);
            }
            ControlFlow::Continue(())
        })?;
    }
    Ok(())
}

async fn start_ranges(source: &mut Source<'_>, ranges: Ranges) -> anyhow::Result<()> {
    let fetch_bytes = (FETCH_BYTES / ranges.len().max(1)).max(PARTITION_FETCH_BYTES_MIN);
    source.limit_fetches(Some(fetch_bytes));
    Ok(source.read(ranges).await?)
}

async fn next_event(
    source: &mut Source<'_>,
    sink: &Sink<'_>,
) -> anyhow::Result<Option<SourceEvent>> {
    Ok(sink.wait(source.next_event(), TIMED_OUT).await??)
}
