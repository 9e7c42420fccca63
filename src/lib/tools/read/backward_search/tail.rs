//! Selects the N newest records across all partitions. Each partition is read backwards for as long
//! as it may hold one of them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use super::partition::{Match, PartitionSearch};
use crate::tools::read::source::Ranges;
use crate::types::{Offset, RecordCount, TopicPartition};

/// The first round reads this many offsets across all partitions, or 2N if that is more. With few
/// partitions, each then contributes N records, which tolerates skewed timestamps. With thousands
/// of partitions, N each would be gigabytes.
const FIRST_ROUND_RECORDS: usize = 10_000;

/// The search for the newest records. Read [`Self::next_ranges`] until it is empty, and call
/// [`Self::finish_window`] after each range.
pub struct Tail<T> {
    count: usize,
    partitions: BTreeMap<TopicPartition, Partition<T>>,
}

struct Partition<T> {
    search: PartitionSearch<T>,
    /// The end offset at the start of the search.
    end: Offset,
    /// The start of the current window, or of the last one.
    window_start: i64,
    /// The largest timestamp and offset in the earliest window that had records.
    earliest_window_max: Option<(i64, i64)>,
}

impl<T: Match> Partition<T> {
    fn new(log_start: i64, end: Offset, count: usize) -> Partition<T> {
        Partition {
            search: PartitionSearch::new(log_start..end.get(), count),
            end,
            window_start: end.get(),
            earliest_window_max: None,
        }
    }

    /// Returns whether no earlier record can be among the newest `count`, whatever the other
    /// partitions hold.
    fn is_complete(&self, count: usize) -> bool {
        self.search.found.len() >= count || self.search.unread.is_empty()
    }
}

impl<T: Match> Tail<T> {
    /// Starts a search for `count` records. `logs` has the start and end offset of each partition.
    pub fn new(count: usize, logs: Ranges) -> Tail<T> {
        let partitions: BTreeMap<_, _> = logs
            .into_iter()
            .map(|(tp, log)| (tp, Partition::new(log.start.get(), log.end, count)))
            .collect();
        Tail { count, partitions }
    }

    /// Starts the next window of each partition that has to be read further back.
    pub fn next_ranges(&mut self) -> Ranges {
        if self.partitions.values().all(|partition| partition.is_complete(self.count)) {
            return Ranges::new();
        }

        let cutoff = self.cutoff().map(|(time, tp, offset)| (time, tp.clone(), offset));
        let first_len = FIRST_ROUND_RECORDS
            .max(self.count.saturating_mul(2))
            .div_ceil(self.partitions.len().max(1))
            .min(self.count);
        let first_len = i64::try_from(first_len).unwrap_or(i64::MAX);
        let to_offset = |offset| Offset::ZERO + RecordCount::new(offset);

        let mut ranges = Ranges::new();
        for (tp, partition) in &mut self.partitions {
            // Stop once a whole window is older than the cutoff. A few old records are not enough,
            // because one producer's clock may be behind.
            let own = partition.earliest_window_max.map(|(time, offset)| (time, tp, offset));
            let is_too_old = own
                .zip(cutoff.as_ref())
                .is_some_and(|(own, (time, tp, offset))| own < (*time, tp, *offset));
            if partition.is_complete(self.count) || is_too_old {
                continue;
            }

            let read_len = partition.end.get() - partition.search.unread.end;
            let window = partition.search.window(first_len.max(read_len));
            partition.window_start = window.start;
            ranges.insert(tp.clone(), to_offset(window.start)..to_offset(window.end));
        }
        ranges
    }

    /// Returns the sort key of the Nth newest record, if there are N. With equal timestamps, the
    /// later partition counts as newer.
    fn cutoff(&self) -> Option<(i64, &TopicPartition, i64)> {
        let all = self.partitions.iter().flat_map(|(tp, partition)| {
            partition
                .search
                .found
                .iter()
                .map(move |record| (record.timestamp(), tp, record.offset()))
        });
        let mut newest = BinaryHeap::new();
        for key in all {
            if newest.len() < self.count {
                newest.push(Reverse(key));
            } else if let Some(mut oldest) = newest.peek_mut()
                && oldest.0 < key
            {
                oldest.0 = key;
            }
        }
        if newest.len() < self.count {
            return None;
        }
        newest.peek().map(|oldest| oldest.0)
    }

    /// Returns the current window of a partition, to add its matches to.
    pub fn window(&mut self, tp: &TopicPartition) -> Option<TailWindow<'_, T>> {
        Some(TailWindow(&mut self.partitions.get_mut(tp)?.search))
    }

    /// Adds the current window's records to the partition's result.
    pub fn finish_window(&mut self, tp: &TopicPartition) {
        let Some(partition) = self.partitions.get_mut(tp) else { return };
        let pending = partition.search.pending().iter();
        let window_max = pending.map(|record| (record.timestamp(), record.offset())).max();
        partition.earliest_window_max = window_max.or(partition.earliest_window_max);
        partition.search.finish_window(partition.window_start);
    }

    /// Reads no earlier window of a partition that has failed. An incomplete window lacks its
    /// newest records, so it is discarded.
    pub fn stop(&mut self, tp: &TopicPartition, is_window_complete: bool) {
        let Some(partition) = self.partitions.get_mut(tp) else { return };
        partition.search.unread.start = partition.window_start;
        if !is_window_complete {
            partition.search.discard_window();
        }
    }

    /// Restarts a partition whose log was truncated to `end`, because the records read so far may
    /// be gone.
    pub fn restart(&mut self, tp: &TopicPartition, end: Offset) {
        if let Some(partition) = self.partitions.get_mut(tp) {
            let log_start = partition.search.unread.start;
            *partition = Partition::new(log_start, end.min(partition.end), self.count);
        }
    }

    /// Returns the offset after the searched records of each partition.
    pub fn ends(&self) -> BTreeMap<TopicPartition, Offset> {
        self.partitions.iter().map(|(tp, partition)| (tp.clone(), partition.end)).collect()
    }

    /// Returns the N newest records in timestamp order.
    pub fn finish(self) -> ByTime<T> {
        let found: Vec<_> = self
            .partitions
            .into_iter()
            .map(|(tp, partition)| (tp, partition.search.found))
            .collect();
        let total: usize = found.iter().map(|(_, records)| records.len()).sum();
        let mut newest = ByTime::new(found);
        for _ in self.count..total {
            newest.next();
        }
        for (_, records) in &mut newest.partitions {
            records.shrink_to_fit();
        }
        newest
    }
}

/// The window that is being read in one partition.
pub struct TailWindow<'a, T>(&'a mut PartitionSearch<T>);

impl<T: Match> TailWindow<'_, T> {
    /// Returns the match that was added last.
    pub fn last(&self) -> Option<&T> {
        self.0.pending().back()
    }

    /// Adds a match, in offset order.
    pub fn push(&mut self, record: T) {
        self.0.push_back(record);
    }
}

/// Merges partitions by the running maximum of their timestamps. That keeps the offset order within
/// a partition, even if its timestamps are out of order.
pub struct ByTime<T> {
    partitions: Vec<(TopicPartition, VecDeque<T>)>,
    /// The running maximum at the first record of each non-empty partition, and that partition's
    /// index.
    heads: BinaryHeap<Reverse<(i64, usize)>>,
}

impl<T: Match> ByTime<T> {
    fn new(partitions: Vec<(TopicPartition, VecDeque<T>)>) -> ByTime<T> {
        let heads = partitions.iter().enumerate().filter_map(|(index, (_, records))| {
            Some(Reverse((records.front()?.timestamp(), index)))
        });
        ByTime { heads: heads.collect(), partitions }
    }

    /// Returns the remaining records of each partition, in offset order.
    pub fn partitions_mut(&mut self) -> impl Iterator<Item = (&TopicPartition, &mut [T])> {
        self.partitions.iter_mut().map(|(tp, records)| (&*tp, records.make_contiguous()))
    }
}

impl<T: Match> Iterator for ByTime<T> {
    type Item = (TopicPartition, T);

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse((max_time, index)) = self.heads.pop()?;
        let (tp, records) = &mut self.partitions[index];
        let record = records.pop_front()?;
        if let Some(next) = records.front() {
            self.heads.push(Reverse((max_time.max(next.timestamp()), index)));
        }
        Some((tp.clone(), record))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::types::{PartitionIndex, TopicName};

    struct Record {
        offset: i64,
        timestamp: i64,
    }

    impl Match for Record {
        fn offset(&self) -> i64 {
            self.offset
        }

        fn timestamp(&self) -> i64 {
            self.timestamp
        }
    }

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition {
            topic: TopicName::new("t").unwrap(),
            partition: PartitionIndex::new(partition).unwrap(),
        }
    }

    /// Searches 500 partitions of 2,000 records for the newest 1,000. Checks the result and returns
    /// how many records were read.
    fn records_read(time_of: fn(i32, i64) -> i64) -> usize {
        let end = Offset::new(2_000).unwrap();
        let mut search = Tail::new(
            1_000,
            (0..500).map(|partition| (tp(partition), Offset::ZERO..end)).collect(),
        );
        let mut read_count = 0;
        loop {
            let ranges = search.next_ranges();
            if ranges.is_empty() {
                break;
            }
            for (tp, range) in ranges {
                let mut window = search.window(&tp).unwrap();
                for offset in range.start.get()..range.end.get() {
                    window.push(Record { offset, timestamp: time_of(tp.partition.get(), offset) });
                    read_count += 1;
                }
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
        let found = search.finish().map(|(tp, record)| sort_key(tp.partition.get(), record.offset));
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
