//! `--tail N`: finds the N newest records across all partitions.
//!
//! Each partition is read backwards in windows of offsets, for as long as it may hold one of those
//! records. A window can yield fewer records than offsets because of transaction markers,
//! compaction and filters.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Instant;

use klog::client::{Cluster, Fetched, Isolation};
use klog::toolkit::range_reader::{RangeEvent, RangeReader, Ranges};
use klog::types::{CollectMap as _, Offset, RecordCount, TopicName, TopicPartition};

use super::options::Options;
use super::owned_record::OwnedRecord;
use super::plan::Plan;
use super::stdout::FlushUntil;
use super::{Interrupted, Reader, partitions};
use crate::error::Failure;
use crate::session::Session;

/// The first round reads this many offsets across all partitions, or 2N if that is more. With few
/// partitions, each then contributes N records, which tolerates skewed timestamps. With thousands
/// of partitions, N each would be gigabytes.
const FIRST_ROUND_RECORDS: usize = 10_000;

/// The state of the backward search.
pub struct TailSearch {
    count: usize,
    partitions: BTreeMap<TopicPartition, Window>,
    /// The metadata that the offsets belong to.
    metadata: Arc<Cluster>,
}

struct Window {
    log_start: Offset,
    /// The end offset at the start of the search.
    end: Offset,
    /// The offsets from here to `end` have been read.
    start: Offset,
    /// The current window is `from..start`.
    from: Offset,
    /// At most N of the partition's last records, in offset order.
    newest: VecDeque<OwnedRecord>,
    /// The records of the current window.
    pending: VecDeque<OwnedRecord>,
    /// The largest timestamp and offset in the earliest window that had records.
    earliest_window_max: Option<(i64, Offset)>,
}

impl Window {
    fn new(log_start: Offset, end: Offset) -> Window {
        Window {
            log_start,
            end,
            start: end,
            from: end,
            newest: VecDeque::new(),
            pending: VecDeque::new(),
            earliest_window_max: None,
        }
    }

    /// Returns whether no earlier record can be among the newest `count`, whatever the other
    /// partitions hold.
    fn is_complete(&self, count: usize) -> bool {
        self.newest.len() >= count || self.start <= self.log_start
    }
}

impl TailSearch {
    /// Fetches the end offsets.
    pub fn new(
        session: &Session,
        options: &Options,
        topics: &[TopicName],
        count: usize,
    ) -> anyhow::Result<TailSearch> {
        let isolation: Isolation = session.client.config().consumer.isolation;
        let tps = partitions(session, options, topics)?;
        let ends = session.watermarks_at(&tps, isolation)?.require_all()?;
        let window = |tp: &TopicPartition| {
            let (log_start, end) = ends.of(tp)?;
            Some((tp.clone(), Window::new(log_start, end)))
        };
        Ok(TailSearch {
            count,
            partitions: tps.iter().filter_map(window).collect_map(),
            metadata: session.client.cluster(),
        })
    }

    /// Returns the next window of each partition that has to be read further back.
    fn next_ranges(&mut self) -> Ranges {
        if self.partitions.values().all(|window| window.is_complete(self.count)) {
            return Ranges::new();
        }
        let cutoff = self.cutoff().map(|(time, tp, offset)| (time, tp.clone(), offset));
        let first = FIRST_ROUND_RECORDS
            .max(self.count.saturating_mul(2))
            .div_ceil(self.partitions.len().max(1))
            .min(self.count);
        let mut ranges = BTreeMap::new();
        for (tp, window) in &mut self.partitions {
            if window.is_complete(self.count) {
                continue;
            }
            // Stop once a whole window is older than the cutoff. A few old records are not enough,
            // because one producer's clock may be behind.
            let own = window.earliest_window_max.map(|(time, offset)| (time, tp, offset));
            if own
                .zip(cutoff.as_ref())
                .is_some_and(|(own, (time, tp, offset))| own < (*time, tp, *offset))
            {
                continue;
            }
            let len =
                first.max(usize::try_from((window.end - window.start).get()).unwrap_or(usize::MAX));
            let before =
                (window.start - window.log_start).get().min(i64::try_from(len).unwrap_or(i64::MAX));
            window.from = window.start + RecordCount::new(-before);
            ranges.insert(tp.clone(), window.from..window.start);
        }
        ranges
    }

    /// Returns the sort key of the Nth newest record, if there are N. With equal timestamps, the
    /// later partition counts as newer.
    fn cutoff(&self) -> Option<(i64, &TopicPartition, Offset)> {
        let all = self.partitions.iter().flat_map(|(tp, window)| {
            window.newest.iter().map(move |record| (record.timestamp, tp, record.offset))
        });
        let mut all: Vec<_> = all.collect();
        let index = all.len().checked_sub(self.count.max(1))?;
        Some(*all.select_nth_unstable(index).1)
    }

    /// Adds the current window's records to the partition's result.
    fn finish_window(&mut self, tp: &TopicPartition) {
        let count = self.count;
        let Some(window) = self.partitions.get_mut(tp) else { return };
        window.start = window.from;
        let window_max =
            window.pending.iter().map(|record| (record.timestamp, record.offset)).max();
        window.earliest_window_max = window_max.or(window.earliest_window_max);
        let wanted = count.saturating_sub(window.newest.len()).min(window.pending.len());
        window.pending.drain(..window.pending.len() - wanted);
        window.pending.reserve_exact(window.newest.len());
        window.pending.append(&mut window.newest);
        window.newest = std::mem::take(&mut window.pending);
        window.newest.shrink_to_fit();
    }

    /// Restarts a partition whose log was truncated to `end`, because the records read so far may
    /// be gone.
    fn restart(&mut self, tp: &TopicPartition, end: Offset) {
        if let Some(window) = self.partitions.get_mut(tp) {
            *window = Window::new(window.log_start, end.min(window.end));
        }
    }

    /// Returns the N newest records in timestamp order, and the plan that continues after them.
    fn finish(self) -> (impl Iterator<Item = (TopicPartition, OwnedRecord)>, Plan) {
        let ends =
            self.partitions.iter().map(|(tp, window)| (tp.clone(), window.end)).collect_map();
        let total: usize = self.partitions.values().map(|window| window.newest.len()).sum();
        let all = ByTime::new(
            self.partitions.into_iter().map(|(tp, window)| (tp, window.newest)).collect(),
        );
        (all.skip(total.saturating_sub(self.count)), Plan::following(&ends, self.metadata))
    }
}

/// Merges partitions by the running maximum of their timestamps. That keeps the offset order within
/// a partition, even if its timestamps are out of order.
struct ByTime {
    partitions: Vec<(TopicPartition, VecDeque<OwnedRecord>)>,
    /// The running maximum at the first record of each non-empty partition, and that partition's
    /// index.
    heads: BinaryHeap<Reverse<(i64, usize)>>,
}

impl ByTime {
    fn new(partitions: Vec<(TopicPartition, VecDeque<OwnedRecord>)>) -> ByTime {
        let heads = partitions
            .iter()
            .enumerate()
            .filter_map(|(index, (_, records))| Some(Reverse((records.front()?.timestamp, index))));
        ByTime { heads: heads.collect(), partitions }
    }
}

impl Iterator for ByTime {
    type Item = (TopicPartition, OwnedRecord);

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse((max_time, index)) = self.heads.pop()?;
        let (tp, records) = &mut self.partitions[index];
        let record = records.pop_front()?;
        if let Some(next) = records.front() {
            self.heads.push(Reverse((max_time.max(next.timestamp), index)));
        }
        Some((tp.clone(), record))
    }
}

impl Reader<'_> {
    /// Prints the newest records. Returns the plan for follow mode, or `None` if the run is
    /// complete.
    pub async fn tail(
        &mut self,
        mut search: TailSearch,
        options: &Options,
    ) -> anyhow::Result<Option<Plan>> {
        while let Some(ranges) = Some(search.next_ranges()).filter(|ranges| !ranges.is_empty()) {
            self.read_windows(&mut search, ranges, options).await?;
        }
        self.consumer.unassign(&self.consumer.assignment());
        let (newest, after) = search.finish();
        for (tp, record) in newest {
            record.with_view(&tp, |view| self.printer.print_view(self.stdout.buffer(), view));
            let index = self.stdout.index(&tp);
            if self.finish_record(&tp, index, record.offset.next(), options.count)?.is_some() {
                return Ok(None);
            }
        }
        self.flush_stdout(FlushUntil::Written)?;
        Ok(if options.exit { None } else { Some(after) })
    }

    /// Reads one window of each partition in `ranges`.
    async fn read_windows(
        &mut self,
        search: &mut TailSearch,
        ranges: Ranges,
        options: &Options,
    ) -> anyhow::Result<()> {
        let mut requested: BTreeSet<_> = ranges.keys().cloned().collect();
        let mut reader = RangeReader::start(&mut self.consumer, ranges).await?;
        let mut last_event = Instant::now();
        while !reader.is_done() {
            let event = tokio::select! {
                event = reader.next(&mut self.consumer, &self.out) => event?,
                () = self.shutdown.wait() => return Err(Interrupted.into()),
            };
            let Some(event) = event else {
                if !reader.is_done()
                    && options.timeout.is_some_and(|timeout| last_event.elapsed() >= timeout)
                {
                    // The newest records are unknown until every window is complete.
                    return Err(Failure::failed(
                        "timeout",
                        "timed out fetching the last records (--timeout)",
                    )
                    .into());
                }
                continue;
            };
            last_event = Instant::now();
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
                    if let Some(window) = search.partitions.get_mut(&tp) {
                        // No earlier window is read. An incomplete window lacks its newest records,
                        // so it is discarded.
                        window.log_start = window.from;
                        if !was_finished {
                            window.pending.clear();
                        }
                    }
                    self.fail(&tp, error, &mut Plan::default())?;
                    continue;
                }
            };
            // The log was truncated, so the partition starts again from its new end.
            reader.finish(&mut self.consumer, &tp);
            requested.remove(&tp);
            search.restart(&tp, log_end);
        }
        requested.iter().for_each(|tp| search.finish_window(tp));
        Ok(())
    }

    /// Adds the matching records before `end` to their partition's current window.
    fn collect_records(
        &mut self,
        search: &mut TailSearch,
        fetched: &Fetched,
        end: Offset,
    ) -> anyhow::Result<()> {
        let Some(window) = search.partitions.get_mut(fetched.tp()) else { return Ok(()) };
        let _ = fetched.for_each(|record| {
            if record.offset >= end {
                return ControlFlow::Break(());
            }
            if self.printer.matches(fetched, record) {
                let record = OwnedRecord::copy(fetched, record, window.pending.back());
                if window.pending.len() >= search.count {
                    window.pending.pop_front();
                }
                window.pending.push_back(record);
            }
            ControlFlow::Continue(())
        })?;
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::sample::tp;
    use super::*;

    /// Searches 500 partitions of 2,000 records for the newest 1,000. Checks the result and returns
    /// how many records were read.
    fn records_read(time_of: fn(i32, i64) -> i64) -> usize {
        let end = Offset::new(2_000).unwrap();
        let window = || Window::new(Offset::ZERO, end);
        let mut search = TailSearch {
            count: 1_000,
            partitions: (0..500).map(|partition| (tp(partition), window())).collect(),
            metadata: Arc::default(),
        };
        let mut read_count = 0;
        while let Some(ranges) = Some(search.next_ranges()).filter(|ranges| !ranges.is_empty()) {
            for (tp, range) in ranges {
                let records = (range.start.get()..range.end.get()).map(|offset| {
                    OwnedRecord::sample(offset, time_of(tp.partition.get(), offset), 0)
                });
                search
                    .partitions
                    .get_mut(&tp)
                    .unwrap()
                    .pending
                    .extend(records.inspect(|_| read_count += 1));
                search.finish_window(&tp);
            }
        }
        // Sort by the running maximum, as `finish` does.
        let sort_key = move |partition, offset| {
            (time_of(partition, offset).max(time_of(partition, offset - 1)), partition, offset)
        };
        let all = (0..500)
            .flat_map(|partition| (0..2_000).map(move |offset| sort_key(partition, offset)));
        let mut all: Vec<_> = all.collect();
        all.sort_unstable();
        let found =
            search.finish().0.map(|(tp, record)| sort_key(tp.partition.get(), record.offset.get()));
        assert_eq!(found.collect::<Vec<_>>(), all.split_off(all.len() - 1_000));
        read_count
    }

    #[test]
    fn search_reads_only_as_far_back_as_needed() {
        assert_eq!(records_read(|_, offset| offset), 20_000, "round-robin writes");
        assert_eq!(
            records_read(|partition, offset| if partition == 7 { 5_000 + offset } else { offset }),
            21_240,
            "one partition has all the newest records"
        );
        assert!(records_read(|_, _| 1) < 30_000, "equal timestamps");
        let skewed = |partition, offset| {
            if partition == 7 && (offset % 10 != 0 || offset == 1_000) {
                5_000 + offset
            } else {
                offset
            }
        };
        assert!(records_read(skewed) < 30_000, "one producer's clock is behind");
    }
}
