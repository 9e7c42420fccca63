//! Finds the consumers that would be left below the log start offset if records were deleted now.
//!
//! Such a consumer applies `auto.offset.reset` at its next fetch. With `latest`, it then skips the
//! first records of the next test.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use crate::client::CommittedOffset;
use crate::cluster::fetches::{ConsumerFetch, FetchReport};
use crate::cluster::monitor::operator::Group;
use crate::types::{TopicPartition, WallMs};

/// A consumer counts as running for this long after its last fetch must have returned.
const IDLE_MS_MAX: i64 = 1000;
/// Ends the client id with which Kafka Streams reads a changelog. It seeks before each restoration.
const RESTORE_CONSUMER_SUFFIX: &str = "-restore-consumer";

/// The committed offsets of each group that has members.
pub(super) type Commits = BTreeMap<String, BTreeMap<TopicPartition, CommittedOffset>>;

/// A consumer that is not known to have fetched to the end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LaggingConsumer {
    client_id: String,
    /// The groups in which this client id has the partition.
    groups: Vec<String>,
    reason: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// It is fetching the partition, or is the group member that owns it.
    Behind {
        tp: TopicPartition,
        offset: i64,
        end: i64,
    },
    /// It has stopped fetching the partition, and is in no group.
    Idle {
        tp: TopicPartition,
        offset: i64,
        end: i64,
    },
    /// It owns the partition, has stopped fetching at the end, and has committed a lower offset.
    /// Either it has seeked back, or its commit is only late.
    CommittedBehind {
        tp: TopicPartition,
        offset: i64,
        end: i64,
    },
    /// It owns the partition and has not fetched it. It may have exited, if another client has the
    /// same id.
    NoFetch(TopicPartition),
    Rebalancing,
}

/// What a reset does about a [`LaggingConsumer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Response {
    Warn,
    WaitBrieflyThenWarn,
    WaitThenFail,
}

impl LaggingConsumer {
    pub(super) fn response(&self) -> Response {
        match self.reason {
            Reason::Behind { .. } => Response::WaitThenFail,
            Reason::CommittedBehind { .. } | Reason::NoFetch(_) | Reason::Rebalancing => {
                Response::WaitBrieflyThenWarn
            }
            Reason::Idle { .. } => Response::Warn,
        }
    }
}

impl fmt::Display for LaggingConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client '{}'", self.client_id)?;
        if !self.groups.is_empty() {
            write!(f, " of group '{}'", self.groups.join("' or '"))?;
        }
        match &self.reason {
            Reason::Behind { tp, offset, end } => {
                write!(f, " is at offset {offset} of {end} in {tp}")
            }
            Reason::Idle { tp, offset, end } => {
                write!(f, " stopped fetching at offset {offset} of {end} in {tp}")
            }
            Reason::CommittedBehind { tp, offset, end } => {
                write!(f, " is not fetching {tp} and has committed offset {offset} of {end}")
            }
            Reason::NoFetch(tp) => write!(f, " has not fetched from {tp}"),
            Reason::Rebalancing => write!(f, " is rebalancing"),
        }
    }
}

/// Returns the consumers that have not fetched past the offsets to be `deleted`.
pub(super) fn lagging_consumers(
    deleted: &BTreeMap<TopicPartition, Range<i64>>,
    groups: &[Group],
    commits: &Commits,
    report: &FetchReport,
    started_at: WallMs,
    now: WallMs,
) -> BTreeSet<LaggingConsumer> {
    let mut lagging = BTreeSet::new();
    let mut member_ids = BTreeSet::new();
    // Fetch names no group, so all that is known of a member is its client id.
    let mut owners: BTreeMap<(&str, &TopicPartition), Vec<String>> = BTreeMap::new();
    for group in groups.iter().filter(|group| !group.is_share) {
        for member in group.members.iter().filter(|it| report.client_ids.contains(&it.client_id)) {
            member_ids.insert(member.client_id.as_str());
            for tp in &member.assigned {
                owners.entry((&member.client_id, tp)).or_default().push(group.id.clone());
            }
            if !group.is_stable && !deleted.is_empty() {
                lagging.insert(LaggingConsumer {
                    client_id: member.client_id.clone(),
                    groups: vec![group.id.clone()],
                    reason: Reason::Rebalancing,
                });
            }
        }
    }

    let mut fetches: BTreeMap<_, Vec<&ConsumerFetch>> =
        owners.keys().map(|key| (*key, Vec::new())).collect();
    for fetch in &report.fetches {
        fetches.entry((&fetch.client_id, &fetch.tp)).or_default().push(fetch);
    }

    for ((client_id, tp), mut fetches) in fetches {
        let Some(offsets) = deleted.get(tp) else { continue };
        let groups = owners.remove(&(client_id, tp)).unwrap_or_default();
        fetches.sort_by_key(|fetch| -fetch.received_at.0);
        // A member that has lost the partition no longer needs its position.
        let may_resume =
            !member_ids.contains(client_id) && !client_id.ends_with(RESTORE_CONSUMER_SUFFIX);
        let reader = PartitionReader { tp, groups: &groups, fetches: &fetches, may_resume };
        if let Some(reason) = reader.lag(offsets, commits, started_at, now) {
            lagging.insert(LaggingConsumer { client_id: client_id.to_owned(), groups, reason });
        }
    }
    lagging
}

/// What is known about one client id in one partition.
struct PartitionReader<'a> {
    tp: &'a TopicPartition,
    /// The groups in which the client id owns the partition.
    groups: &'a [String],
    /// Its last fetch on each connection, newest first.
    fetches: &'a [&'a ConsumerFetch],
    /// Whether it may continue from its position after it has stopped fetching.
    may_resume: bool,
}

impl PartitionReader<'_> {
    /// Returns why the client may still need the `deleted` offsets, or `None` if it does not.
    fn lag(
        &self,
        deleted: &Range<i64>,
        commits: &Commits,
        started_at: WallMs,
        now: WallMs,
    ) -> Option<Reason> {
        let tp = self.tp.clone();
        let end = deleted.end;
        let Some(newest) = self.fetches.first() else { return Some(Reason::NoFetch(tp)) };
        match self.lowest_running_offset(now) {
            Some(offset) if offset < end => return Some(Reason::Behind { tp, offset, end }),
            None if self.may_resume && deleted.contains(&newest.fetch_offset) => {
                return Some(Reason::Idle { tp, offset: newest.fetch_offset, end });
            }
            Some(_) | None => (),
        }

        // A fetch that ended before the wait began says nothing about a later seek.
        let fetching_count = self.fetches.iter().filter(|it| it.lasts_until(started_at)).count();
        let committed = self.groups.iter().filter_map(|group| commits.get(group)?.get(self.tp));
        let offset = committed.map(|it| it.offset.get()).min()?;
        if offset < end && fetching_count < self.groups.len() {
            return Some(Reason::CommittedBehind { tp, offset, end });
        }
        None
    }

    /// Returns the lowest fetch offset of the consumers that own the partition or still fetch it.
    fn lowest_running_offset(&self, now: WallMs) -> Option<i64> {
        // Each owner accounts for one of the newest fetches. Older ones went to a former leader.
        self.fetches
            .iter()
            .enumerate()
            .filter(|(nth, fetch)| *nth < self.groups.len() || is_running(fetch, now))
            .map(|(_, fetch)| fetch.fetch_offset)
            .min()
    }
}

fn is_running(fetch: &ConsumerFetch, now: WallMs) -> bool {
    let max_wait_ms = i64::try_from(fetch.max_wait.as_millis()).unwrap_or_default();
    now.0 - fetch.received_at.0 <= max_wait_ms + IDLE_MS_MAX
}
