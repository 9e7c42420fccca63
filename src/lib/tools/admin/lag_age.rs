//! Measures lag as an age: how old the first record is that a group has not read.
//!
//! No request returns the timestamp at an offset, so the record is fetched. That needs the Read
//! permission on its topic, without which the age is unknown.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use super::groups::{GroupState, PartitionLag};
use super::lag::{LagSnapshot, TotalLag};
use crate::client::{Client, ClientError, CommittedOffset, Consumer, Isolation};
use crate::records::time::now_ms;
use crate::tools::Silent;
use crate::tools::read::source::{Ranges, Source, SourceEvent};
use crate::types::{Offset, TopicPartition};

/// The age is optional, so it must not delay a command or a page for long.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// Only one record of each partition is needed.
const FETCH_BYTES: usize = 16 << 10;
/// Compaction can remove a first unread record, and permissions can change.
const CACHE_MS: u64 = 60_000;

/// The first unread records of some groups.
#[derive(Debug, Default)]
pub struct LagAges {
    /// By partition and first unread offset.
    found: BTreeMap<(TopicPartition, Offset), FirstUnread>,
    cleared_ms: i64,
    now_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FirstUnread {
    /// The lag consists of transaction markers, or aborted or compacted records.
    Nothing,
    WrittenAt(i64),
    /// It cannot be read, or has no timestamp.
    Unknown,
}

type Commits = BTreeMap<TopicPartition, CommittedOffset>;

impl LagAges {
    /// Reads the first unread records of the groups.
    pub async fn fetch(client: &Client, groups: &[&GroupState], lags: &LagSnapshot) -> LagAges {
        let commits = Vec::from_iter(groups.iter().map(|group| &group.committed));
        let mut ages = LagAges::default();
        ages.update(client, &commits, lags, READ_TIMEOUT).await;
        ages
    }

    /// Reads the first unread records that an earlier call has not found. Those that take longer
    /// than `timeout` stay unknown.
    pub async fn update(
        &mut self,
        client: &Client,
        groups: &[&Commits],
        lags: &LagSnapshot,
        timeout: Duration,
    ) {
        if now_ms().abs_diff(self.cleared_ms) > CACHE_MS {
            self.found.clear();
            self.cleared_ms = now_ms();
        }
        let rounds = self.plan(groups, lags);
        if !rounds.is_empty() {
            let _ = tokio::time::timeout(timeout, Box::pin(self.read(client, rounds))).await;
        }
        self.now_ms = now_ms();
    }

    /// Returns the age of the oldest first record of the ranges in milliseconds, if all are known.
    pub(super) async fn oldest(&mut self, client: &Client, mut unread: Ranges) -> Option<u64> {
        let ranges_count = unread.len();
        self.found.retain(|(tp, start), _| unread.get(tp).is_some_and(|it| it.start == *start));
        self.found.retain(|_, found| *found != FirstUnread::Nothing);
        unread.retain(|tp, range| !self.found.contains_key(&(tp.clone(), range.start)));
        if !unread.is_empty() {
            let _ =
                tokio::time::timeout(READ_TIMEOUT, Box::pin(self.read(client, vec![unread]))).await;
        }
        let mut oldest_ms = 0;
        for found in self.found.values() {
            match found {
                FirstUnread::WrittenAt(ms) => {
                    oldest_ms = oldest_ms.max(now_ms().saturating_sub(*ms))
                }
                FirstUnread::Nothing => {}
                FirstUnread::Unknown => return None,
            }
        }
        (self.found.len() == ranges_count).then_some(oldest_ms.unsigned_abs())
    }

    /// Returns the age of the lag in one partition, in milliseconds. It is zero if no record is
    /// unread.
    pub fn of(&self, row: &PartitionLag<'_>, lags: &LagSnapshot) -> Option<u64> {
        // Kafka can report a share group's start offset before records that the group has completed.
        if row.lag == Some(0) {
            return Some(0);
        }
        self.at(&row.tp, row.committed?.offset, lags)
    }

    fn at(&self, tp: &TopicPartition, committed: Offset, lags: &LagSnapshot) -> Option<u64> {
        if lags.lag(tp, committed)? == 0 {
            return Some(0);
        }
        match self.found.get(&(tp.clone(), lags.unread(tp, committed)?.start))? {
            FirstUnread::Nothing => Some(0),
            FirstUnread::WrittenAt(ms) => Some(self.now_ms.saturating_sub(*ms).max(0) as u64),
            FirstUnread::Unknown => None,
        }
    }

    /// Returns the highest age in the partitions of a group whose lag is `total`. Like that lag, it
    /// is zero only if the group is known to have caught up.
    pub fn highest(&self, commits: &Commits, total: TotalLag, lags: &LagSnapshot) -> Option<u64> {
        if total.value()? == 0 {
            return Some(0);
        }
        let mut highest_ms = 0;
        for (tp, committed) in commits {
            // The others are in deleted topics.
            if lags.end(tp, None).is_some() {
                highest_ms = highest_ms.max(self.at(tp, committed.offset, lags)?);
            }
        }
        (highest_ms > 0 || !total.is_partial).then_some(highest_ms)
    }

    /// Forgets what is no longer needed, and returns the ranges to search. A consumer has one
    /// position in each partition, so groups at different offsets take several rounds.
    fn plan(&mut self, groups: &[&Commits], lags: &LagSnapshot) -> Vec<Ranges> {
        let mut wanted: BTreeMap<(TopicPartition, Offset), Range<Offset>> = BTreeMap::new();
        for (tp, committed) in groups.iter().copied().flatten() {
            if let Some(unread) = lags.unread(tp, committed.offset) {
                wanted.insert((tp.clone(), unread.start), unread);
            }
        }
        // A record may have been appended after the markers.
        self.found.retain(|key, found| *found != FirstUnread::Nothing && wanted.contains_key(key));
        wanted.retain(|key, _| !self.found.contains_key(key));

        let mut rounds: Vec<Ranges> = Vec::new();
        for ((tp, _), range) in wanted {
            match rounds.iter_mut().find(|round| !round.contains_key(&tp)) {
                Some(round) => _ = round.insert(tp, range),
                None => rounds.push(Ranges::from([(tp, range)])),
            }
        }
        rounds
    }

    async fn read(&mut self, client: &Client, rounds: Vec<Ranges>) -> Result<(), ClientError> {
        let consumer = Consumer::with_isolation(client, Isolation::ReadCommitted);
        let mut source = Source::new(consumer, &Silent);
        source.limit_fetches(Some(FETCH_BYTES));
        for ranges in rounds {
            source.read(ranges.clone()).await?;
            while let Some(event) = source.next_event().await? {
                let Some((tp, found)) = first_unread(event, &source) else { continue };
                source.finish(&tp);
                if let Some(range) = ranges.get(&tp) {
                    self.found.entry((tp, range.start)).or_insert(found);
                }
            }
        }
        Ok(())
    }
}

/// Returns the result for a partition, if the event decides it.
fn first_unread(event: SourceEvent, source: &Source<'_>) -> Option<(TopicPartition, FirstUnread)> {
    let (fetched, end) = match event {
        SourceEvent::Records { fetched, end } => (fetched, end),
        SourceEvent::Truncated { tp, .. } | SourceEvent::Failed { tp, .. } => {
            return Some((tp, FirstUnread::Unknown));
        }
        _ => return None,
    };
    let first = fetched.for_each(|record| ControlFlow::Break((record.offset, record.timestamp)));
    let found = match first {
        Ok(ControlFlow::Break((offset, _))) if offset >= end => FirstUnread::Nothing,
        Ok(ControlFlow::Break((_, Some(time)))) => FirstUnread::WrittenAt(time.0),
        Ok(ControlFlow::Break((_, None))) | Err(_) => FirstUnread::Unknown,
        Ok(ControlFlow::Continue(())) if !source.open().contains(fetched.tp()) => {
            FirstUnread::Nothing
        }
        Ok(ControlFlow::Continue(())) => return None,
    };
    Some((fetched.tp().clone(), found))
}

/// Formats an age in its two largest units, such as `3m12s`.
pub fn format_age(age_ms: u64) -> String {
    let seconds = age_ms / 1000;
    match seconds {
        ..60 => format!("{seconds}s"),
        60..3600 => format!("{}m{}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h{}m", seconds / 3600, seconds / 60 % 60),
        86_400.. => format!("{}d{}h", seconds / 86_400, seconds / 3600 % 24),
    }
}
