//! Waits until a topic has enough records, or until a group has caught up or has its members.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use crate::client::{Client, ClientError, Consumer, ErrorCode, Isolation, TopicInfo, Topics};
use crate::toolkit::Reporter;
use crate::toolkit::format::text::count_of;
use crate::toolkit::groups::GroupState;
use crate::toolkit::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::toolkit::range_reader::{RangeEvent, RangeReader, Ranges};
use crate::types::{Offset, TopicName, TopicPartition};

/// The pause between checks is a tenth of the time waited so far, within these limits.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);
/// The first check gets this long even if the timeout is shorter, so that a timeout of zero checks
/// once.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Descriptions of what is still missing. It is empty if the wait is over.
pub type Missing = Vec<String>;

/// Counts the records of a topic. The client must use `read_committed`.
pub struct TopicWait {
    topic: TopicName,
    wanted: u64,
    /// The number of records so far.
    pub count: u64,
    /// The offset up to which each partition is counted.
    positions: BTreeMap<TopicPartition, Offset>,
    /// The metadata under which they were counted.
    counted_in: Option<TopicInfo>,
}

impl TopicWait {
    /// Prepares to wait for at least `wanted` records.
    pub fn new(topic: TopicName, wanted: u64) -> TopicWait {
        TopicWait { topic, wanted, count: 0, positions: BTreeMap::new(), counted_in: None }
    }

    /// Waits until the topic exists and has the records, or until the timeout.
    pub async fn run(
        &mut self,
        client: &Client,
        timeout: Duration,
        reporter: &dyn Reporter,
    ) -> Result<Missing, ClientError> {
        let mut consumer = Consumer::new(client);
        poll(timeout, async || self.check(&mut consumer, reporter).await).await
    }

    async fn check(
        &mut self,
        consumer: &mut Consumer,
        reporter: &dyn Reporter,
    ) -> Result<Missing, ClientError> {
        let client = consumer.client().clone();
        let info = client.refresh_topic(&self.topic, false).await?;
        let tps: Vec<_> = info.partitions.iter().map(|partition| info.tp(partition)).collect();
        let stable = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadCommitted)
            .await?
            .require_all()?;
        // A new topic id or leader epoch can mean that counted records are gone, as after 'klog
        // cluster reset'.
        let identity = |info: &TopicInfo| {
            (info.id, Vec::from_iter(info.partitions.iter().map(|partition| partition.epoch)))
        };
        let previous = self.counted_in.replace(info.clone());
        if previous.is_some_and(|old| identity(&old) != identity(&info)) {
            self.count = 0;
            self.positions.clear();
        }

        let range = |tp: &TopicPartition| {
            let (start, end) = stable.of(tp)?;
            Some((
                tp.clone(),
                self.positions.get(tp).map_or(start, |position| start.max(*position))..end,
            ))
        };
        let mut reader =
            RangeReader::start(consumer, tps.iter().filter_map(range).collect()).await?;
        while !reader.is_done() && self.count < self.wanted {
            match reader.next(consumer, reporter).await? {
                Some(RangeEvent::Records { fetched, .. }) if fetched.rewound().is_none() => {
                    let _ = fetched.for_each(|_| {
                        self.count += 1;
                        ControlFlow::<()>::Continue(())
                    })?;
                    self.positions.insert(fetched.tp().clone(), fetched.next_offset());
                }
                Some(RangeEvent::Records { .. } | RangeEvent::Truncated { .. }) => {
                    self.count = 0;
                    self.positions.clear();
                    return Ok(vec![
                        "the log was truncated while its records were counted".to_owned(),
                    ]);
                }
                Some(RangeEvent::Failed { error, .. }) => return Err(error),
                None => (),
            }
        }

        if self.count >= self.wanted {
            return Ok(Vec::new());
        }
        let mut missing =
            vec![format!("it has {} of {}", self.count, count_of(self.wanted, "record"))];
        let written = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted).await?;
        if stable.holds_back(&written) {
            missing.push("more may be behind an open transaction".to_owned());
        }
        Ok(missing)
    }
}

/// Watches the members and committed offsets of a group. The client must use `read_committed`.
pub struct GroupWait {
    group: String,
    /// The topics to wait for. If there are none and `wanted_members` is `None`, it waits for all
    /// topics of the group.
    topics: Vec<TopicName>,
    wanted_members: Option<usize>,
    /// The high watermark of each partition when it was first seen.
    targets: BTreeMap<TopicPartition, Offset>,
    /// The offset of a record that the group has yet to commit. A partition is read again only once
    /// the group has passed it.
    pending: BTreeMap<TopicPartition, Offset>,
    /// The number of members at the last check.
    pub members: usize,
    /// The number of partitions in the last check.
    pub partitions: usize,
}

impl GroupWait {
    /// Prepares to wait for the offsets in `topics`, for `members`, or for both.
    pub fn new(group: String, topics: Vec<TopicName>, members: Option<usize>) -> GroupWait {
        GroupWait {
            group,
            topics,
            wanted_members: members,
            targets: BTreeMap::new(),
            pending: BTreeMap::new(),
            members: 0,
            partitions: 0,
        }
    }

    /// Waits until the group exists and meets the conditions, or until the timeout.
    pub async fn run(
        &mut self,
        client: &Client,
        timeout: Duration,
        reporter: &dyn Reporter,
    ) -> Result<Missing, ClientError> {
        let mut consumer = Consumer::new(client);
        let mut is_first = true;
        poll(timeout, async || {
            self.check(&mut consumer, std::mem::take(&mut is_first), reporter).await
        })
        .await
    }

    async fn check(
        &mut self,
        consumer: &mut Consumer,
        is_first: bool,
        reporter: &dyn Reporter,
    ) -> Result<Missing, ClientError> {
        let client = consumer.client().clone();
        let group = GroupState::fetch(&client.admin(), &self.group).await?;
        let state = group.info.state.as_str();
        let mut missing = Vec::new();
        self.members = group.info.members.len();
        if let Some(wanted) = self
            .wanted_members
            .filter(|wanted| *wanted != self.members || !["Stable", "Empty"].contains(&state))
        {
            missing.push(format!(
                "it has {} of {} and its state is {state}",
                self.members,
                count_of(wanted as u64, "member")
            ));
        }

        if self.wanted_members.is_none() || !self.topics.is_empty() {
            let topics =
                if self.topics.is_empty() { topics_of(&group) } else { self.topics.clone() };
            if is_first && topics.is_empty() {
                // The group may later subscribe to any topic. If this fails, the targets are taken
                // then.
                let _ =
                    tokio::time::timeout(BEST_EFFORT_TIMEOUT, self.take_all_targets(&client)).await;
            }
            let behind = self.check_offsets(consumer, &group, &topics, reporter).await?;
            missing.extend(behind);
        }
        Ok(if group.exists() { missing } else { vec!["it does not exist".to_owned()] })
    }

    async fn take_all_targets(&mut self, client: &Client) -> Result<(), ClientError> {
        let cluster = client.metadata(Topics::All).await?;
        let topics = cluster.topics.values().filter(|topic| !topic.internal);
        let led = topics.flat_map(|topic| {
            topic
                .partitions
                .iter()
                .filter(|it| it.leader.is_some())
                .map(|partition| topic.tp(partition))
        });
        let tps: Vec<_> = led.collect();
        let written = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted).await?;
        self.targets.extend(written.end_offsets());
        Ok(())
    }

    async fn check_offsets(
        &mut self,
        consumer: &mut Consumer,
        group: &GroupState,
        topics: &[TopicName],
        reporter: &dyn Reporter,
    ) -> Result<Missing, ClientError> {
        let client = consumer.client().clone();
        let mut missing = Vec::new();
        let mut tps = Vec::new();
        for topic in topics {
            match client.refresh_topic(topic, false).await {
                Ok(info) => tps.extend(info.partitions.iter().map(|partition| info.tp(partition))),
                // The group may have offsets or a subscription for a deleted topic.
                Err(ClientError::UnknownTopic { .. }) if self.topics.is_empty() => (),
                Err(error @ ClientError::UnknownTopic { .. }) => missing.push(error.to_string()),
                Err(error) => return Err(error),
            }
        }

        self.partitions = tps.len();
        if tps.is_empty() {
            return Ok(if missing.is_empty() {
                vec!["it has no offsets or subscription in any topic".to_owned()]
            } else {
                missing
            });
        }

        let written = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted)
            .await?
            .require_all()?;
        let stable = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadCommitted)
            .await?
            .require_all()?;
        let mut behind = Vec::new();
        let mut unread = Ranges::new();
        for tp in tps {
            let (Some((start, end)), Some((_, stable_end))) = (written.of(&tp), stable.of(&tp))
            else {
                continue;
            };
            let target = end.min(*self.targets.entry(tp.clone()).or_insert(end));
            let committed = group.committed.get(&tp).map(|committed| committed.offset);
            let from = committed.map_or(start, |committed| committed.max(start));
            if from > end {
                missing.push(format!(
                    "{tp}: the lag is unknown, because offset {from} is past the end at {end}"
                ));
            } else if from < target {
                if self.pending.get(&tp).is_none_or(|pending| !(from..target).contains(pending)) {
                    self.pending.remove(&tp);
                    unread.insert(tp.clone(), from..target.min(stable_end));
                }
                behind.push((tp, committed, target, stable_end));
            }
        }

        self.find_pending(consumer, unread, reporter).await?;
        for (tp, committed, target, stable_end) in behind {
            match committed {
                Some(committed) if self.pending.contains_key(&tp) => {
                    missing.push(format!("{tp}: committed offset {committed} of {target}"))
                }
                None if self.pending.contains_key(&tp) => {
                    missing.push(format!("{tp}: no committed offset, end offset {target}"))
                }
                _ if stable_end < target => {
                    missing.push(format!("{tp}: a transaction is open at offset {stable_end}"))
                }
                // Only markers, aborted records and gaps are left.
                Some(_) | None => (),
            }
        }
        Ok(missing)
    }

    /// Finds the first record in each range. A consumer commits the offset after its last record,
    /// which may be far from the log's end.
    async fn find_pending(
        &mut self,
        consumer: &mut Consumer,
        ranges: Ranges,
        reporter: &dyn Reporter,
    ) -> Result<(), ClientError> {
        let mut reader = RangeReader::start(consumer, ranges.clone()).await?;
        while !reader.is_done() {
            match reader.next(consumer, reporter).await {
                Ok(Some(RangeEvent::Records { fetched, end })) => {
                    if let ControlFlow::Break(offset) =
                        fetched.for_each(|record| ControlFlow::Break(record.offset))?
                        && offset < end
                    {
                        self.pending.insert(fetched.tp().clone(), offset);
                        reader.finish(consumer, fetched.tp());
                    }
                }
                // Without the right to read, only the offsets can be compared.
                Ok(Some(RangeEvent::Failed { error, .. })) | Err(error)
                    if error.code() == Some(ErrorCode::TopicAuthorizationFailed) =>
                {
                    self.pending.extend(ranges.into_iter().map(|(tp, range)| (tp, range.start)));
                    break;
                }
                Ok(Some(RangeEvent::Failed { error, .. })) | Err(error) => return Err(error),
                Ok(Some(RangeEvent::Truncated { .. }) | None) => (),
            }
        }
        Ok(())
    }
}

/// Returns the topics that a group subscribes to, is assigned or has offsets in.
fn topics_of(group: &GroupState) -> Vec<TopicName> {
    let subscribed = group
        .info
        .members
        .iter()
        .flat_map(|member| &member.topics)
        .filter_map(|topic| TopicName::new(topic).ok());
    let mut topics: Vec<TopicName> =
        group.partitions().into_iter().map(|tp| tp.topic).chain(subscribed).collect();
    topics.sort();
    topics.dedup();
    topics
}

/// Repeats `check` until nothing is missing or the timeout has passed, and returns its last result.
/// An error that may end by itself counts as something missing.
async fn poll(
    timeout: Duration,
    mut check: impl AsyncFnMut() -> Result<Missing, ClientError>,
) -> Result<Missing, ClientError> {
    let start = Instant::now();
    // About 30 years is the most that tokio's clock is sure to represent.
    let deadline = start + timeout.min(Duration::from_secs(30 * 365 * 86_400));
    let mut missing =
        vec!["the first check did not finish: a broker or partition may be unavailable".to_owned()];
    let mut check_deadline = deadline.max(start + FIRST_CHECK_TIMEOUT);
    while let Ok(checked) = timeout_at(check_deadline, check()).await {
        missing = match checked {
            Ok(missing) => missing,
            Err(error) if is_transient(&error) => vec![error.to_string()],
            Err(error) => return Err(error),
        };
        let next =
            Instant::now() + (start.elapsed() / 10).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
        if missing.is_empty() || Instant::now() >= deadline {
            break;
        }
        sleep_until(next.min(deadline)).await;
        check_deadline = deadline + BEST_EFFORT_TIMEOUT;
    }
    Ok(missing)
}

fn is_transient(error: &ClientError) -> bool {
    use ClientError::{OffsetOutOfRange, Remade, Truncated, UnknownPartition, UnknownTopic};
    error.is_retriable()
        || matches!(
            error,
            UnknownTopic { .. }
                | UnknownPartition { .. }
                | Remade { .. }
                | OffsetOutOfRange { .. }
                | Truncated { .. }
        )
}
