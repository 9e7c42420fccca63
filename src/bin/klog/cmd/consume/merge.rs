//! Merges partitions by timestamp for `--order time`.
//!
//! A fetch can grow a thousandfold when it is decompressed. So it waits as it arrived, and only
//! the next records of each partition are copied out of it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::ops::ControlFlow;
use std::time::Duration;

use klog::client::{ClientError, ConsumerRecord, Fetched};
use klog::internal::tools::read::OwnedRecord;
use klog::internal::tools::read::source::read_up_to;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::{Offset, TopicPartition};

/// The buffer budget for all partitions together. A partition that exceeds its part of it is
/// paused.
const BUFFER_BYTES_MAX: usize = 32 << 20;
/// The limit including the fetches that were in flight when their partitions were paused.
const BUFFER_WITH_OVERSHOOT_BYTES_MAX: usize = 3 * BUFFER_BYTES_MAX;
/// What the partitions that are being printed may together exceed their budgets by. A batch that
/// does not fit has to be decompressed again for its remaining records.
const EXCESS_BYTES_MAX: usize = 16 << 20;
/// The largest budget of one partition.
const PARTITION_BYTES_MAX: usize = 4 << 20;
/// The smallest budget of one partition. Below it, the overhead of each fetch dominates.
const PARTITION_BYTES_MIN: usize = 32 << 10;
/// While fetches keep arriving, a round visits at most this many partitions per update since the
/// previous round.
const PARTITIONS_PER_UPDATE: usize = 8;
/// How long the merge waits for a partition that has more records but delivers none. Its leader may
/// be stalled.
const BEHIND_WAIT_MAX: Duration = Duration::from_secs(5);

/// An entry in a partition's queue.
#[derive(Debug)]
pub enum Item {
    Record(OwnedRecord),
    /// The partition has nothing to print before this offset.
    SkipTo(Offset),
}

/// Merges partitions by timestamp and keeps the offset order within each.
#[derive(Debug, Default)]
pub struct Merge {
    queues: BTreeMap<TopicPartition, Queue>,
    /// The total time spent polling, which is the clock for the age of buffered records. It stops
    /// while stdout blocks, because no partition can be called idle during that time.
    waited: Duration,
    /// The number of fetch results since the last round.
    updates_count: usize,
}

#[derive(Debug, Default)]
struct Queue {
    /// The items, each with the value of `waited` when it arrived.
    items: VecDeque<(Duration, Item)>,
    items_bytes: usize,
    /// The fetches whose records follow the items.
    fetches: VecDeque<QueuedFetch>,
    fetches_bytes: usize,
    /// Whether a round has taken the last item while there were fetches.
    is_starved: bool,
    paused: bool,
    /// When the merge started to wait for records that the leader is known to have.
    empty_since: Option<Duration>,
}

#[derive(Debug)]
struct QueuedFetch {
    fetched: Fetched,
    /// The offset up to which the fetch counts as consumed.
    end: Offset,
    arrived: Duration,
}

/// Decides whether a record is printed.
type Filter<'f> = dyn FnMut(&Fetched, &ConsumerRecord<'_>) -> bool + 'f;

impl Queue {
    fn bytes_len(&self) -> usize {
        self.items_bytes + self.fetches_bytes
    }

    fn push(&mut self, arrived: Duration, item: Item) {
        if let Item::Record(record) = &item {
            self.items_bytes += record.bytes_len();
        }
        // Merge consecutive skips.
        if let (Some((_, Item::SkipTo(before))), Item::SkipTo(next)) =
            (self.items.back_mut(), &item)
        {
            *before = *next;
            return;
        }
        self.items.push_back((arrived, item));
    }

    /// Copies the matches of a fetch, and returns the offset to continue at if there are too many.
    /// No batch is started above `bytes_min`, and a batch is left above `bytes_max`.
    fn copy_matches(
        &mut self,
        QueuedFetch { fetched, end, arrived }: &QueuedFetch,
        (bytes_min, bytes_max): (usize, usize),
        times: TimeFilter,
        matches: &mut Filter<'_>,
    ) -> Result<Option<Offset>, ClientError> {
        for batch in fetched.stored_batches() {
            let batch = batch?;
            let start = batch.offsets().start;
            if start >= *end || !times.may_contain(&batch) {
                continue;
            }
            if self.items_bytes > bytes_min {
                return Ok(Some(start));
            }
            let batch = batch.decompress()?;
            let flow = batch.for_each(&mut |record| {
                if record.offset >= *end {
                    return ControlFlow::Break(None);
                }
                if matches(fetched, record) {
                    self.push(*arrived, Item::Record(OwnedRecord::copy(fetched, record, None)));
                }
                if self.items_bytes > bytes_max {
                    return ControlFlow::Break(Some(record.offset.next()));
                }
                ControlFlow::Continue(())
            })?;
            if let ControlFlow::Break(next) = flow {
                return Ok(next);
            }
        }
        Ok(None)
    }
}

impl Merge {
    /// Adds the records of a fetch that precede `end`.
    pub fn push_fetch(&mut self, fetched: &Fetched, end: Option<Offset>) {
        self.record_progress(fetched.tp());
        let queue = self.queues.entry(fetched.tp().clone()).or_default();
        queue.fetches_bytes += fetched.bytes_len();
        let end = read_up_to(fetched, end);
        queue.fetches.push_back(QueuedFetch {
            fetched: fetched.detached(),
            end,
            arrived: self.waited,
        });
    }

    /// Records that a fetch advanced `tp`, whether or not it will produce an item.
    fn record_progress(&mut self, tp: &TopicPartition) {
        self.updates_count += 1;
        if let Some(queue) = self.queues.get_mut(tp) {
            queue.empty_since = None;
        }
    }

    /// Turns fetches into items, in each queue that is less than half full. Call it before a round.
    pub fn fill(
        &mut self,
        active_count: usize,
        times: TimeFilter,
        matches: &mut Filter<'_>,
    ) -> Result<(), ClientError> {
        let budget = self.budget(active_count);
        let excess = self.queues.values().map(|queue| queue.items_bytes.saturating_sub(budget));
        let mut spare = EXCESS_BYTES_MAX.saturating_sub(excess.sum());
        for queue in self.queues.values_mut() {
            let limits = (budget / 2, if queue.is_starved { budget + spare } else { budget });
            queue.is_starved = false;
            while queue.items_bytes <= budget / 2
                && let Some(mut first) = queue.fetches.pop_front()
            {
                if let Some(next) = queue.copy_matches(&first, limits, times, matches)? {
                    first.fetched.skip_to(next);
                    queue.fetches.push_front(first);
                } else {
                    queue.fetches_bytes -= first.fetched.bytes_len();
                    queue.push(first.arrived, Item::SkipTo(first.end));
                }
                spare = spare.saturating_sub(queue.items_bytes.saturating_sub(budget));
            }
        }
        Ok(())
    }

    /// Returns whether the last round ended because a queue has to be filled.
    pub fn is_starved(&self) -> bool {
        self.queues.values().any(|queue| queue.is_starved)
    }

    pub fn has_records(&self) -> bool {
        self.queues.values().any(|queue| queue.bytes_len() > 0)
    }

    /// Advances the merge's clock by the duration of a poll.
    pub fn add_wait_time(&mut self, time: Duration) {
        self.waited += time;
    }

    /// Returns whether enough fetches have arrived to justify a round, which visits every
    /// partition.
    pub fn is_due(&self) -> bool {
        self.queues.len() <= self.updates_count * PARTITIONS_PER_UPDATE
    }

    /// Returns the items that can be printed now, in timestamp order.
    pub fn round<'a>(&'a mut self, policy: WaitPolicy<'a>) -> Round<'a> {
        self.updates_count = 0;
        for tp in &policy.behind {
            if !self.queues.contains_key(tp) {
                self.queues.insert((*tp).clone(), Queue::default());
            }
        }
        let has_empty_open = policy.open.iter().any(|tp| !self.queues.contains_key(tp));
        let mut round = Round {
            policy,
            now: self.waited,
            queues: Vec::new(),
            heads: BinaryHeap::new(),
            has_empty_open,
            has_empty_behind: false,
            is_starved: false,
            expired_count: 0,
        };
        round.queues.extend(&mut self.queues);
        for index in 0..round.queues.len() {
            round.push_head(index);
        }
        round
    }

    /// Returns the buffer budget of each partition, in bytes, if `active_count` partitions have
    /// more records.
    pub fn budget(&self, active_count: usize) -> usize {
        let holding_count = self.queues.values().filter(|queue| queue.bytes_len() > 0).count();
        // Change the budget in powers of two, because each change makes the fetch session list
        // every partition again.
        (BUFFER_BYTES_MAX / holding_count.max(active_count).next_power_of_two())
            .clamp(PARTITION_BYTES_MIN, PARTITION_BYTES_MAX)
    }

    /// Returns the partitions to pause (true) because they exceed `budget`, and those to resume
    /// (false) because they fell to half of it.
    pub fn pause_changes(&mut self, budget: usize) -> Vec<(TopicPartition, bool)> {
        let mut pause_changes = Vec::new();
        for (tp, queue) in &mut self.queues {
            let is_full = queue.bytes_len() > if queue.paused { budget / 2 } else { budget };
            if is_full != queue.paused {
                queue.paused = is_full;
                pause_changes.push((tp.clone(), is_full));
            }
        }
        pause_changes
    }

    /// Returns the fetch size per partition. If most partitions are paused and memory allows, the
    /// others get more than `budget`, because every fetch costs a round trip.
    pub fn fetch_bytes(&self, budget: usize, active_count: usize) -> usize {
        let buffered_bytes: usize = self.queues.values().map(|queue| queue.bytes_len()).sum();
        let fetched_count =
            active_count.saturating_sub(self.queues.values().filter(|queue| queue.paused).count());
        if buffered_bytes < BUFFER_WITH_OVERSHOOT_BYTES_MAX {
            budget.max(PARTITION_BYTES_MAX / fetched_count.next_power_of_two())
        } else {
            budget
        }
    }

    /// Drops the queue of `tp`. Returns whether it held a record.
    pub fn forget(&mut self, tp: &TopicPartition) -> bool {
        let removed = self.queues.remove(tp);
        removed.is_some_and(|queue| queue.bytes_len() > 0)
    }
}

/// The partitions whose next record may be the oldest. The merge waits while one of them has an
/// empty queue.
#[derive(Debug)]
pub struct WaitPolicy<'a> {
    /// The merge waits for these until a buffered item is older than `wait_max`, or indefinitely if
    /// that is `None`.
    pub open: &'a BTreeSet<TopicPartition>,
    pub wait_max: Option<Duration>,
    /// The partitions whose leaders have more records. The merge waits for these as long as they
    /// make progress.
    pub behind: BTreeSet<&'a TopicPartition>,
}

/// The iterator of [`Merge::round`]. It visits every partition once, and then only those that it
/// takes items from.
#[derive(Debug)]
pub struct Round<'a> {
    policy: WaitPolicy<'a>,
    now: Duration,
    queues: Vec<(&'a TopicPartition, &'a mut Queue)>,
    /// The timestamp of each queue's first item, with the queue's index.
    heads: BinaryHeap<Reverse<(i64, usize)>>,
    /// Whether an open partition has an empty queue.
    has_empty_open: bool,
    /// Whether the merge still waits for a partition that is behind and has an empty queue.
    has_empty_behind: bool,
    /// Whether the next item of a queue is still in a fetch.
    is_starved: bool,
    /// The number of first items that are older than `wait_max`.
    expired_count: usize,
}

impl Round<'_> {
    fn push_head(&mut self, index: usize) {
        let Some((tp, queue)) = self.queues.get_mut(index) else { return };
        let Some((arrived, item)) = queue.items.front() else {
            queue.is_starved = !queue.fetches.is_empty();
            self.is_starved |= queue.is_starved;
            self.has_empty_open = self.has_empty_open || self.policy.open.contains(tp);
            if self.policy.behind.contains(tp) {
                let empty_since = *queue.empty_since.get_or_insert(self.now);
                self.has_empty_behind |= self.now < empty_since + BEHIND_WAIT_MAX;
            }
            return;
        };
        let (arrived, time) = match item {
            Item::Record(record) => (*arrived, record.timestamp),
            Item::SkipTo(_) => (*arrived, i64::MIN),
        };
        self.heads.push(Reverse((time, index)));
        self.expired_count += usize::from(self.is_expired(arrived));
    }

    fn is_expired(&self, arrived: Duration) -> bool {
        self.policy.wait_max.is_some_and(|wait_max| arrived + wait_max <= self.now)
    }
}

impl<'a> Iterator for Round<'a> {
    type Item = (&'a TopicPartition, Item);

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_starved
            || self.has_empty_behind
            || self.has_empty_open && self.expired_count == 0
        {
            return None;
        }
        let Reverse((_, index)) = self.heads.pop()?;
        let (tp, queue) = self.queues.get_mut(index)?;
        let tp = *tp;
        let (arrived, item) = queue.items.pop_front()?;
        if let Item::Record(record) = &item {
            queue.items_bytes -= record.bytes_len();
        }
        // Free the allocation, because there may be thousands of queues.
        if queue.items.is_empty() {
            queue.items = VecDeque::new();
        }
        self.expired_count -= usize::from(self.is_expired(arrived));
        self.push_head(index);
        Some((tp, item))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::sample::{self, tp};
    use super::*;

    impl Merge {
        fn push(&mut self, tp: &TopicPartition, item: Item) {
            self.queues.entry(tp.clone()).or_default().push(self.waited, item);
        }
    }

    fn record(offset: i64, timestamp: i64) -> Item {
        Item::Record(sample::record(offset, timestamp, 0))
    }

    const WAIT: Duration = Duration::from_millis(200);

    fn merge_all(
        merge: &mut Merge,
        open: &[TopicPartition],
        wait_max: Option<Duration>,
    ) -> Vec<(i32, i64)> {
        records_of(merge.round(WaitPolicy {
            open: &open.iter().cloned().collect(),
            wait_max,
            behind: BTreeSet::new(),
        }))
    }

    fn records_of(round: Round<'_>) -> Vec<(i32, i64)> {
        let record = |(tp, item): (&TopicPartition, Item)| match item {
            Item::Record(record) => Some((tp.partition.get(), record.offset.get())),
            Item::SkipTo(_) => None,
        };
        round.filter_map(record).collect()
    }

    fn large(offset: i64, bytes_len: usize) -> Item {
        Item::Record(sample::record(offset, offset, bytes_len))
    }

    fn take(merge: &mut Merge, count: usize) {
        merge
            .round(WaitPolicy { open: &BTreeSet::new(), wait_max: None, behind: BTreeSet::new() })
            .take(count)
            .for_each(drop);
    }

    #[test]
    fn merges_by_timestamp_and_keeps_offset_order() {
        let mut merge = Merge::default();
        for (partition, offset, timestamp) in
            [(0, 0, 10), (0, 1, 5), (0, 2, 30), (1, 0, 7), (1, 1, 20)]
        {
            merge.push(&tp(partition), record(offset, timestamp));
        }
        assert_eq!(merge_all(&mut merge, &[], None), [(1, 0), (0, 0), (0, 1), (1, 1), (0, 2)]);
    }

    #[test]
    fn waits_for_a_partition_that_may_have_older_records() {
        let mut merge = Merge::default();
        merge.push(&tp(0), record(0, 10));
        assert_eq!(merge_all(&mut merge, &[tp(0), tp(1)], Some(WAIT)), []);
        merge.push(&tp(1), record(0, 5));
        assert_eq!(
            merge_all(&mut merge, &[tp(0), tp(1)], Some(WAIT)),
            [(1, 0)],
            "partition 1 may have more records older than 10"
        );
        assert_eq!(merge_all(&mut merge, &[tp(0), tp(1)], Some(Duration::ZERO)), [(0, 0)]);
    }

    #[test]
    fn idle_partition_delays_others_only_briefly() {
        let mut merge = Merge::default();
        let mut seen = Vec::new();
        for offset in 0..5 {
            merge.push(&tp(0), record(offset, offset));
            merge.add_wait_time(WAIT / 2);
            seen.push(merge_all(&mut merge, &[tp(0), tp(1)], Some(WAIT)));
        }
        assert_eq!(seen, [vec![], vec![(0, 0)], vec![(0, 1)], vec![(0, 2)], vec![(0, 3)]]);
        merge.add_wait_time(WAIT * 100);
        assert_eq!(
            merge_all(&mut merge, &[tp(0), tp(1)], None),
            [],
            "with an end, the merge waits for all partitions"
        );
    }

    #[test]
    fn waits_for_a_lagging_partition_while_it_progresses() {
        let mut merge = Merge::default();
        let both = BTreeSet::from([tp(0), tp(1)]);
        let policy = || WaitPolicy {
            open: &both,
            wait_max: Some(Duration::ZERO),
            behind: both.iter().collect(),
        };
        (0..2).for_each(|offset| merge.push(&tp(0), record(offset, 10)));
        for _ in 0..3 {
            merge.record_progress(&tp(1));
            assert_eq!(records_of(merge.round(policy())), []);
            merge.add_wait_time(BEHIND_WAIT_MAX);
        }
        assert_eq!(records_of(merge.round(policy())), [(0, 0), (0, 1)], "the leader has stalled");
        merge.record_progress(&tp(1));
        merge.push(&tp(0), record(2, 20));
        merge.push(&tp(1), record(0, 15));
        assert_eq!(
            records_of(merge.round(policy())),
            [(1, 0)],
            "partition 1 ran out of records during the round"
        );
    }

    #[test]
    fn skipped_records_use_no_memory() {
        let mut merge = Merge::default();
        merge.push(&tp(0), record(0, 10));
        (1..1000).for_each(|next| merge.push(&tp(0), Item::SkipTo(Offset::new(next).unwrap())));
        assert_eq!(merge.queues[&tp(0)].items.len(), 2);
    }

    #[test]
    fn partition_over_budget_is_paused_until_half_empty() {
        let mut merge = Merge::default();
        (0..4).for_each(|offset| merge.push(&tp(0), large(offset, 1 << 20)));
        let budget = merge.budget(1);
        assert_eq!(merge.pause_changes(budget), [(tp(0), true)]);
        take(&mut merge, 1);
        assert_eq!(merge.pause_changes(budget), []);
        take(&mut merge, 2);
        assert_eq!(merge.pause_changes(budget), [(tp(0), false)]);
    }

    #[test]
    fn only_active_partitions_share_the_budget() {
        let mut merge = Merge::default();
        assert_eq!(
            [1, 256, 100_000].map(|active_count| merge.budget(active_count)),
            [4 << 20, 128 << 10, 32 << 10]
        );
        (0..256).for_each(|partition| merge.push(&tp(partition), large(0, 128 << 10)));
        assert_eq!(merge.pause_changes(merge.budget(0)).len(), 256);
        assert_eq!(
            [512, 257].map(|active_count| merge.fetch_bytes(64 << 10, active_count)),
            [64 << 10, 4 << 20]
        );
        take(&mut merge, 255);
        assert_eq!(merge.budget(0), 4 << 20);
    }

    #[test]
    fn round_over_many_partitions_waits_for_several_updates() {
        let mut merge = Merge::default();
        (0..80).for_each(|partition| merge.push(&tp(partition), record(0, 0)));
        let due = (0..10).map(|partition| {
            merge.record_progress(&tp(partition));
            merge.is_due()
        });
        assert_eq!(due.filter(|is_due| *is_due).count(), 1);
        take(&mut merge, 0);
        assert!(!merge.is_due());
    }
}
