//! Merges the matches of all partitions by timestamp, for a page that a later one can continue.
//!
//! Offsets order the rows of a partition, and timestamps decide which partition is next. The rows
//! returned from a partition are therefore always a suffix of its matches, and one offset per
//! partition is an exact cursor, even if timestamps are out of order.
//!
//! The comments describe the newest-first order. For oldest first, offsets and timestamps are
//! mirrored as they enter and leave.

use std::collections::BTreeMap;
use std::ops::Range;

use super::partition::{Match, PartitionSearch};

/// Bounds the rows that are buffered for all partitions together. Each partition may buffer at
/// least one.
const BUFFERED_ROWS_MAX: usize = 4096;
/// Bounds the offsets of one round of windows, so that progress is reported regularly.
const ROUND_OFFSETS_MAX: i64 = 1 << 21;
const WINDOW_GROWTH: i64 = 4;

/// The order of the rows.
#[derive(Clone, Copy, PartialEq)]
pub enum Order {
    /// From the end of the ranges.
    NewestFirst,
    /// From their start.
    OldestFirst,
}

impl Order {
    /// Mirrors an offset or a timestamp.
    fn point(self, point: i64) -> i64 {
        if self == Order::OldestFirst { !point } else { point }
    }

    /// Mirrors a position between two offsets.
    fn boundary(self, boundary: i64) -> i64 {
        if self == Order::OldestFirst { -boundary } else { boundary }
    }

    fn range(self, range: &Range<i64>) -> Range<i64> {
        if self == Order::OldestFirst { -range.end..-range.start } else { range.clone() }
    }
}

/// The first and the last timestamp that were read from each partition.
pub type Timestamps = BTreeMap<i32, (i64, i64)>;

/// The search for one page of rows. Partitions are identified by their index.
pub struct Page<T> {
    order: Order,
    partitions: BTreeMap<i32, Partition<T>>,
    rows_per_partition: usize,
}

struct Partition<T> {
    search: PartitionSearch<Entry<T>>,
    window_len: i64,
    /// The timestamp at the end of the unread offsets, which estimates the newest unread record.
    frontier: i64,
}

struct Entry<T> {
    offset: i64,
    timestamp: i64,
    row: T,
}

impl<T> Match for Entry<T> {
    fn offset(&self) -> i64 {
        self.offset
    }

    fn timestamp(&self) -> i64 {
        self.timestamp
    }
}

impl<T> Partition<T> {
    fn needs_read(&self) -> bool {
        self.search.found.is_empty() && !self.search.unread.is_empty()
    }

    fn newest(&self) -> Option<i64> {
        self.search.found.back().map(Entry::timestamp)
    }
}

impl<T> Page<T> {
    /// Starts a search for up to `page_len` rows in `ranges`.
    pub fn new(ranges: BTreeMap<i32, Range<i64>>, page_len: usize, order: Order) -> Page<T> {
        let rows_per_partition = (BUFFERED_ROWS_MAX / ranges.len().max(1)).clamp(1, page_len);
        let window_len = rows_per_partition as i64;
        let partition = |unread| Partition {
            search: PartitionSearch::new(unread, rows_per_partition),
            window_len,
            frontier: i64::MAX,
        };
        Page {
            order,
            partitions: ranges
                .into_iter()
                .map(|(index, range)| (index, partition(order.range(&range))))
                .collect(),
            rows_per_partition,
        }
    }

    /// Returns the ranges that must be read before the next row is known.
    pub fn windows(&self) -> BTreeMap<i32, Range<i64>> {
        let newest = self.partitions.values().filter_map(Partition::newest).max();
        let blocking = self
            .partitions
            .iter()
            .filter(|(_, partition)| partition.needs_read() && Some(partition.frontier) > newest);
        let window = |partition: &Partition<T>| partition.search.window(partition.window_len);
        blocking.map(|(index, partition)| (*index, self.order.range(&window(partition)))).collect()
    }

    /// Adds a match of the current window, in offset order.
    pub fn push(&mut self, index: i32, offset: i64, timestamp: i64, row: T) {
        let Some(partition) = self.partitions.get_mut(&index) else { return };
        let entry =
            Entry { offset: self.order.point(offset), timestamp: self.order.point(timestamp), row };
        match self.order {
            Order::NewestFirst => partition.search.push_back(entry),
            Order::OldestFirst => partition.search.push_front(entry),
        }
    }

    /// Marks windows as read. The next ones are larger if these were read quickly.
    pub fn complete(
        &mut self,
        windows: &BTreeMap<i32, Range<i64>>,
        timestamps: &Timestamps,
        was_quick: bool,
    ) {
        for (index, window) in windows {
            let Some(partition) = self.partitions.get_mut(index) else { continue };
            if let Some(earliest_kept) =
                partition.search.finish_window(self.order.range(window).start)
            {
                // The dropped matches are read again if the page needs them.
                partition.frontier = earliest_kept.timestamp;
                partition.window_len = self.rows_per_partition as i64;
                continue;
            }

            if let Some(&(first, last)) = timestamps.get(index) {
                let outer = if self.order == Order::OldestFirst { last } else { first };
                partition.frontier = self.order.point(outer);
            }
            if was_quick {
                partition.window_len = (partition.window_len * WINDOW_GROWTH)
                    .min(1 + ROUND_OFFSETS_MAX / windows.len() as i64);
            }
        }
    }

    /// Returns the next row, or `None` if windows must be read first or nothing is left.
    pub fn pop(&mut self) -> Option<T> {
        if !self.windows().is_empty() {
            return None;
        }
        let newest = self.partitions.values_mut().max_by_key(|partition| partition.newest())?;
        let entry = newest.search.found.pop_back()?;
        Some(entry.row)
    }

    /// Returns the number of offsets that are left to read.
    pub fn unread_count(&self) -> i64 {
        self.partitions
            .values()
            .map(|partition| (partition.search.unread.end - partition.search.unread.start).max(0))
            .sum()
    }

    /// Returns whether all rows have been returned.
    pub fn is_finished(&self) -> bool {
        self.partitions.values().all(|partition| {
            partition.search.found.is_empty() && partition.search.unread.is_empty()
        })
    }

    /// Returns the offset of each partition below which no row has been returned.
    pub fn cursor(&self) -> impl Iterator<Item = (i32, i64)> {
        let end = |partition: &Partition<T>| {
            partition
                .search
                .found
                .back()
                .map_or(partition.search.unread.end, |entry| entry.offset + 1)
        };
        self.partitions
            .iter()
            .map(move |(index, partition)| (*index, self.order.boundary(end(partition))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads all pages of logs of `(timestamp, matches)`, and returns
    /// `(timestamp, partition, offset)` rows.
    fn all_pages(logs: &[Vec<(i64, bool)>], page_len: usize, order: Order) -> Vec<(i64, i32, i64)> {
        let mut ranges: BTreeMap<_, _> =
            (0..).zip(logs).map(|(index, log)| (index, 0..log.len() as i64)).collect();
        let mut rows = Vec::new();
        while ranges.values().any(|range| !range.is_empty()) {
            let mut page = Page::new(ranges, page_len, order);
            let page_end = rows.len() + page_len;
            while rows.len() < page_end && !page.is_finished() {
                let windows = page.windows();
                let mut timestamps = Timestamps::new();
                for (index, offset) in windows
                    .iter()
                    .flat_map(|(index, window)| window.clone().map(|offset| (*index, offset)))
                {
                    let (timestamp, matches) = logs[index as usize][offset as usize];
                    timestamps.entry(index).or_insert((timestamp, timestamp)).1 = timestamp;
                    if matches {
                        page.push(index, offset, timestamp, (timestamp, index, offset));
                    }
                }
                page.complete(&windows, &timestamps, true);
                rows.extend(page.pop());
            }
            let rest = |index: i32, at| {
                if order == Order::OldestFirst {
                    at..logs[index as usize].len() as i64
                } else {
                    0..at
                }
            };
            ranges = page.cursor().map(|(index, at)| (index, rest(index, at))).collect();
        }
        rows
    }

    #[test]
    fn pages_hold_every_match_once_and_in_order() {
        for seed in 0..400 {
            let mut random = fastrand::Rng::with_seed(seed);
            let is_ordered = seed % 2 == 0;
            let mut logs = vec![Vec::new(); random.usize(1..5)];
            let mut expected = Vec::new();
            for (index, log) in (0..).zip(&mut logs) {
                let mut timestamp = 0;
                let density = random.f32();
                for offset in 0..random.i64(0..120) {
                    timestamp =
                        if is_ordered { timestamp + random.i64(0..4) } else { random.i64(-1..100) };
                    let matches = random.f32() < density;
                    log.push((timestamp, matches));
                    expected.extend(matches.then_some((timestamp, index, offset)));
                }
            }
            let (order, sign) =
                if seed < 200 { (Order::NewestFirst, -1) } else { (Order::OldestFirst, 1) };
            let mut rows = all_pages(&logs, random.usize(1..8), order);
            assert!(!is_ordered || rows.is_sorted_by_key(|row| sign * row.0), "seed {seed}");
            rows.sort();
            expected.sort();
            assert_eq!(rows, expected, "seed {seed}");
        }
    }
}
