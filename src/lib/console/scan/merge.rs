//! Merges partitions by timestamp. Kafka reads only forwards, so each partition is read in windows
//! that move towards its start.
//!
//! Offsets order the rows of a partition, and timestamps decide which partition is next. The rows
//! returned from a partition are therefore always a suffix of its matches, and one offset per
//! partition is an exact cursor, even if timestamps are out of order.
//!
//! The comments describe the newest-first order. For oldest first, offsets and timestamps are
//! mirrored as they enter and leave.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::types::CollectMap as _;

/// Bounds the rows that are buffered for all partitions together. Each partition may buffer at
/// least one.
const BUFFERED_ROWS_MAX: usize = 4096;
/// Bounds the offsets of one round of windows, so that progress is reported regularly.
const ROUND_OFFSETS_MAX: i64 = 1 << 21;
const WINDOW_GROWTH: i64 = 4;

#[derive(Clone, Copy, PartialEq)]
pub enum Order {
    NewestFirst,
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

pub struct Merge<T> {
    order: Order,
    partitions: BTreeMap<i32, Partition<T>>,
    rows_per_partition: usize,
}

struct Partition<T> {
    unread: Range<i64>,
    window_len: i64,
    /// The timestamp at the end of `unread`, which estimates the newest unread record.
    frontier: i64,
    /// `(offset, timestamp, row)` in offset order.
    rows: VecDeque<(i64, i64, T)>,
    /// Whether the current window had more matches than `rows` may hold.
    overflowed: bool,
}

impl<T> Partition<T> {
    fn needs_read(&self) -> bool {
        self.rows.is_empty() && !self.unread.is_empty()
    }

    fn newest(&self) -> Option<i64> {
        self.rows.back().map(|(_, timestamp, _)| *timestamp)
    }
}

impl<T> Merge<T> {
    pub fn new(ranges: BTreeMap<i32, Range<i64>>, page_len: usize, order: Order) -> Merge<T> {
        let rows_per_partition = (BUFFERED_ROWS_MAX / ranges.len().max(1)).clamp(1, page_len);
        let window_len = rows_per_partition as i64;
        let partition = |unread| Partition {
            unread,
            window_len,
            frontier: i64::MAX,
            rows: VecDeque::new(),
            overflowed: false,
        };
        Merge {
            order,
            partitions: ranges
                .into_iter()
                .map(|(index, range)| (index, partition(order.range(&range))))
                .collect_map(),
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
        let window = |Partition { unread, window_len, .. }: &Partition<T>| {
            unread.start.max(unread.end - window_len)..unread.end
        };
        blocking
            .map(|(index, partition)| (*index, self.order.range(&window(partition))))
            .collect_map()
    }

    /// Adds a match of the current window, in offset order.
    pub fn push(&mut self, index: i32, offset: i64, timestamp: i64, row: T) {
        let Some(partition) = self.partitions.get_mut(&index) else { return };
        let entry = (self.order.point(offset), self.order.point(timestamp), row);
        match self.order {
            Order::NewestFirst => partition.rows.push_back(entry),
            Order::OldestFirst => partition.rows.push_front(entry),
        }
        if partition.rows.len() > self.rows_per_partition {
            partition.rows.pop_front();
            partition.overflowed = true;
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
            if let Some((offset, timestamp, _)) =
                partition.rows.front().filter(|_| partition.overflowed)
            {
                // The dropped matches are read again if the page needs them.
                partition.unread.end = *offset;
                partition.frontier = *timestamp;
                partition.overflowed = false;
                partition.window_len = self.rows_per_partition as i64;
            } else {
                partition.unread.end = self.order.range(window).start;
                if let Some(&(first, last)) = timestamps.get(index) {
                    partition.frontier = self.order.point(if self.order == Order::OldestFirst {
                        last
                    } else {
                        first
                    });
                }
                if was_quick {
                    partition.window_len = (partition.window_len * WINDOW_GROWTH)
                        .min(1 + ROUND_OFFSETS_MAX / windows.len() as i64);
                }
            }
        }
    }

    /// Returns the next row, or `None` if windows must be read first or nothing is left.
    pub fn pop(&mut self) -> Option<T> {
        if !self.windows().is_empty() {
            return None;
        }
        self.partitions
            .values_mut()
            .max_by_key(|partition| partition.newest())?
            .rows
            .pop_back()
            .map(|(_, _, row)| row)
    }

    pub fn unread_count(&self) -> i64 {
        self.partitions
            .values()
            .map(|partition| (partition.unread.end - partition.unread.start).max(0))
            .sum()
    }

    pub fn is_finished(&self) -> bool {
        self.partitions
            .values()
            .all(|partition| partition.rows.is_empty() && partition.unread.is_empty())
    }

    /// Returns the offset of each partition below which no row has been returned.
    pub fn cursor(&self) -> impl Iterator<Item = (i32, i64)> {
        let end = |partition: &Partition<T>| {
            partition.rows.back().map_or(partition.unread.end, |row| row.0 + 1)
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
            let mut merge = Merge::new(ranges, page_len, order);
            let page_end = rows.len() + page_len;
            while rows.len() < page_end && !merge.is_finished() {
                let windows = merge.windows();
                let mut timestamps = Timestamps::new();
                for (index, offset) in windows
                    .iter()
                    .flat_map(|(index, window)| window.clone().map(|offset| (*index, offset)))
                {
                    let (timestamp, matches) = logs[index as usize][offset as usize];
                    timestamps.entry(index).or_insert((timestamp, timestamp)).1 = timestamp;
                    if matches {
                        merge.push(index, offset, timestamp, (timestamp, index, offset));
                    }
                }
                merge.complete(&windows, &timestamps, true);
                rows.extend(merge.pop());
            }
            let rest = |index: i32, at| {
                if order == Order::OldestFirst {
                    at..logs[index as usize].len() as i64
                } else {
                    0..at
                }
            };
            ranges = merge.cursor().map(|(index, at)| (index, rest(index, at))).collect();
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
