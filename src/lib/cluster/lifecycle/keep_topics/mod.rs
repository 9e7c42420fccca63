//! Resets a cluster while its nodes run, so that nothing that an open client remembers goes back.
//!
//! The records to delete are fixed before the wait for consumers, and group offsets move before log
//! start offsets. So neither a running consumer nor one that joins meanwhile is left out of range.

mod lag;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};

pub use lag::LaggingConsumer;

use super::provision::Provisioner;
use super::start;
use crate::client::{CommittedOffset, try_concurrently};
use crate::cluster::fetches::consumer_fetches;
use crate::cluster::monitor::operator::{Bound, Group, Offsets, Operator, OperatorError};
use crate::cluster::store::home::{SEEDING, io_error_at};
use crate::cluster::{Cluster, ClusterError, Environment, State, Topic};
use crate::types::{BrokerId, Clock as _, SystemClock, TopicName, TopicPartition, backoff};
use lag::{Commits, Response, lagging_consumers};

const SCHEMAS_TOPIC: &str = "_schemas";
/// How long failed requests are retried. Leaders may still be moving after a fault.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long to wait for a member whose position is unknown.
const UNKNOWN_POSITION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for appended records to be synced and replicated.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the wait starts again because records were written during it, as in a pipeline.
const ROUNDS_MAX: usize = 10;

/// The result of [`Cluster::reset_keeping_topics`].
#[derive(Debug)]
pub struct KeepTopicsOutcome {
    /// The transactional ids whose transactions were aborted.
    pub aborted: BTreeSet<String>,
    /// The error has the consumers that did not reach the end. No record was deleted then.
    pub emptied: Result<EmptiedTopics, BTreeSet<LaggingConsumer>>,
}

/// What a reset could not make sure of.
#[derive(Debug)]
pub struct EmptiedTopics {
    /// The consumers that may be below the new log start offsets.
    pub unconfirmed: BTreeSet<LaggingConsumer>,
    /// The topics that kept records, because those were written during the reset.
    pub not_empty: BTreeSet<TopicName>,
}

enum AttemptError {
    Retriable(OperatorError),
    Fatal(ClusterError),
}

impl From<OperatorError> for AttemptError {
    fn from(error: OperatorError) -> AttemptError {
        AttemptError::Retriable(error)
    }
}

impl Cluster {
    /// Clears the faults, aborts open transactions, waits up to `timeout` for running consumers,
    /// deletes all records and loads the seed records. Creates those of `topics` that are missing.
    ///
    /// # Cancel safety
    ///
    /// If this fails or is dropped, only some of the steps may be done. It can be repeated.
    #[doc(hidden)]
    pub async fn reset_keeping_topics(
        &mut self,
        topics: &[Topic],
        environment: &Environment,
        program: &Path,
        timeout: Duration,
    ) -> Result<KeepTopicsOutcome, ClusterError> {
        self.end_faults(program).await?;
        self.home.stop_traffic();
        let outcome = self.empty_and_seed(topics, environment, program, timeout).await;
        let resumed = self.resume_traffic(program).await;
        outcome.and_then(|outcome| resumed.map(|()| outcome))
    }

    async fn empty_and_seed(
        &self,
        topics: &[Topic],
        environment: &Environment,
        program: &Path,
        timeout: Duration,
    ) -> Result<KeepTopicsOutcome, ClusterError> {
        let mut aborted = BTreeSet::new();
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let (existing, emptied) = loop {
            match self.try_empty_topics(&mut aborted, timeout).await {
                Ok(done) => break done,
                Err(AttemptError::Fatal(error)) => return Err(error),
                Err(AttemptError::Retriable(error)) if Instant::now() >= deadline => {
                    let context = Path::new("cannot empty the topics");
                    return Err(io_error_at(context)(io::Error::other(error)));
                }
                Err(AttemptError::Retriable(_)) => sleep(backoff::LEADER_CHANGE).await,
            }
        };
        if emptied.is_err() {
            return Ok(KeepTopicsOutcome { aborted, emptied });
        }

        let missing = topics.iter().filter(|topic| !existing.contains(topic.name.as_str()));
        start::create_topics(&self.home, &self.state, &Vec::from_iter(missing.cloned())).await?;
        let provisioner = Provisioner { cluster: self, environment, program };
        let seeded = BTreeSet::from_iter(environment.seeds.iter().map(|seed| &seed.topic));
        for topic in seeded.into_iter().filter(|topic| is_emptied(topic)) {
            provisioner.seed_topic(topic).await?;
        }
        self.home.remove_file(SEEDING)?;
        Ok(KeepTopicsOutcome { aborted, emptied })
    }

    /// Clears all faults, and brings back the nodes and services that are paused or down.
    async fn end_faults(&mut self, program: &Path) -> Result<(), ClusterError> {
        self.settle().await?;
        self.heal(&[])?;
        let mut down = Vec::new();
        for id in self.state.ids() {
            match self.state.node(id)?.state() {
                State::Running => (),
                State::Paused => self.resume(id).await?,
                State::Stopped | State::Killed | State::Died => down.push(id),
            }
        }
        self.tell_faults().await?;

        if !down.is_empty() {
            self.start(&down, program).await?;
        }
        let services = Vec::from_iter(self.state.options.services.keys().copied());
        self.start_services(&services, program).await
    }

    /// Also returns the topics that exist.
    async fn try_empty_topics(
        &self,
        aborted: &mut BTreeSet<String>,
        timeout: Duration,
    ) -> Result<(BTreeSet<TopicName>, Result<EmptiedTopics, BTreeSet<LaggingConsumer>>), AttemptError>
    {
        let secret = self.home.secret().map_err(AttemptError::Fatal)?;
        let connections = self.state.nodes.iter().map(|node| Operator::connect(node, &secret));
        let nodes = Nodes::new(try_concurrently(Vec::from_iter(connections)).await?).await?;
        let existing = nodes.leaders.keys().map(|tp| tp.topic.clone()).collect();
        nodes.abort_transactions(aborted).await?;
        nodes.wait_for_appends().await?;

        let started = Instant::now();
        let starts = nodes.offsets(Bound::LogStart).await?;
        let mut ends = nodes.offsets(Bound::LastStable).await?;
        let mut unconfirmed = BTreeSet::new();
        for round in 1..=ROUNDS_MAX {
            let deleted = ranges(&starts, &ends);
            unconfirmed = self.wait_for_consumers(&nodes, &deleted, started, timeout).await?;
            if unconfirmed.iter().any(|consumer| consumer.response() == Response::WaitThenFail) {
                return Ok((existing, Err(unconfirmed)));
            }
            let later_ends = nodes.offsets(Bound::LastStable).await?;
            if later_ends == ends || round == ROUNDS_MAX || started.elapsed() >= timeout / 2 {
                break;
            }
            ends = later_ends;
        }

        nodes.delete_before(&starts, &ends).await?;
        let remaining = ranges(&ends, &nodes.offsets(Bound::HighWatermark).await?);
        let not_empty = remaining.into_keys().map(|tp| tp.topic).collect();
        Ok((existing, Ok(EmptiedTopics { unconfirmed, not_empty })))
    }

    /// Returns the consumers that are still not known to be past `deleted` when the wait ends.
    async fn wait_for_consumers(
        &self,
        nodes: &Nodes,
        deleted: &BTreeMap<TopicPartition, Range<i64>>,
        started: Instant,
        timeout: Duration,
    ) -> Result<BTreeSet<LaggingConsumer>, AttemptError> {
        let clock = SystemClock::default();
        let started_at = clock.wall();
        loop {
            let mut groups = Vec::new();
            let mut commits = Commits::new();
            for node in &nodes.operators {
                for group in node.groups().await? {
                    if !group.is_share && !group.members.is_empty() {
                        commits.insert(group.id.clone(), node.committed_offsets(&group.id).await?);
                    }
                    groups.push(group);
                }
            }

            let report = consumer_fetches(&self.home, &self.state, None).await;
            let report = report.map_err(AttemptError::Fatal)?;
            let lagging =
                lagging_consumers(deleted, &groups, &commits, &report, started_at, clock.wall());

            let limit = match lagging.iter().map(LaggingConsumer::response).max() {
                None | Some(Response::Warn) => Duration::ZERO,
                Some(Response::WaitBrieflyThenWarn) => timeout.min(UNKNOWN_POSITION_TIMEOUT),
                Some(Response::WaitThenFail) => timeout,
            };
            if started.elapsed() >= limit {
                return Ok(lagging);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// All nodes, at a time when they agree on the leaders. Each group and transaction then has its
/// coordinator among them.
struct Nodes {
    operators: Vec<Operator>,
    leaders: BTreeMap<TopicPartition, BrokerId>,
}

impl Nodes {
    async fn new(operators: Vec<Operator>) -> Result<Nodes, OperatorError> {
        let mut agreed = None;
        for node in &operators {
            let leaders = node.leaders().await?;
            if agreed.as_ref().is_some_and(|agreed| *agreed != leaders) {
                return Err(node.error("its metadata differs from another node's".to_owned()));
            }
            agreed = Some(leaders);
        }
        Ok(Nodes { operators, leaders: agreed.unwrap_or_default() })
    }

    /// Aborts the open transactions, and waits for the markers of all that are ending.
    async fn abort_transactions(
        &self,
        aborted: &mut BTreeSet<String>,
    ) -> Result<(), OperatorError> {
        const ENDING: [&str; 3] = ["PrepareCommit", "PrepareAbort", "PrepareEpochFence"];
        let deadline = Instant::now() + RETRY_TIMEOUT;
        for node in &self.operators {
            for id in node.transactions(&["Ongoing"]).await? {
                node.fence_producer(&id).await?;
                aborted.insert(id);
            }

            let mut ending = node.transactions(&ENDING).await?;
            while let Some(id) = ending.first() {
                if Instant::now() >= deadline {
                    return Err(node.error(format!("transaction '{id}' does not complete")));
                }
                sleep(POLL_INTERVAL).await;
                let still_ending = node.transactions(&ENDING).await?;
                ending.retain(|id| still_ending.contains(id));
            }
        }
        Ok(())
    }

    /// Looks up an offset in each partition that a reset empties.
    async fn offsets(&self, bound: Bound) -> Result<Offsets, OperatorError> {
        let mut offsets = Offsets::new();
        for node in &self.operators {
            let led =
                self.leaders.iter().filter(|(tp, id)| **id == node.id && is_emptied(&tp.topic));
            let partitions: Vec<_> = led.map(|(tp, _)| tp).collect();
            offsets.extend(node.list_offsets(&partitions, bound).await?);
        }
        Ok(offsets)
    }

    /// Waits until the high watermarks have passed what is in the logs now. The last records of a
    /// killed producer may still await their sync, and would appear after the trim.
    async fn wait_for_appends(&self) -> Result<(), OperatorError> {
        let deadline = Instant::now() + APPEND_TIMEOUT;
        let log_ends = self.offsets(Bound::LogEnd).await?;
        loop {
            let high_watermarks = self.offsets(Bound::HighWatermark).await?;
            if ranges(&high_watermarks, &log_ends).is_empty() || Instant::now() >= deadline {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Moves the offsets of all groups, and then the log start offsets, forward to `ends`.
    async fn delete_before(&self, starts: &Offsets, ends: &Offsets) -> Result<(), OperatorError> {
        let mut trimmed = ends.clone();
        trimmed.retain(|tp, end| starts.get(tp) != Some(end));
        for node in &self.operators {
            for group in node.groups().await? {
                if group.is_share {
                    trimmed.extend(move_share_group(node, &group, ends).await?);
                } else {
                    move_consumer_group(node, &group, ends).await?;
                }
            }
        }

        let deletions = self.operators.iter().map(async |node| {
            let mut led = trimmed.clone();
            led.retain(|tp, _| self.leaders.get(tp) == Some(&node.id));
            node.delete_records(&led).await
        });
        try_concurrently(Vec::from_iter(deletions)).await.map(drop)
    }
}

/// Moves the offsets of the partitions that the group has committed or is assigned.
async fn move_consumer_group(
    node: &Operator,
    group: &Group,
    ends: &Offsets,
) -> Result<(), OperatorError> {
    let mut committed = node.committed_offsets(&group.id).await?;
    for tp in group.members.iter().flat_map(|member| &member.assigned) {
        committed.entry(tp.clone()).or_insert_with(|| CommittedOffset::at(Default::default()));
    }

    let mut moved = Vec::new();
    for (tp, old) in committed {
        if let Some(end) = ends.get(&tp).filter(|end| old.offset < **end) {
            // Kafka Streams keeps its stream time in the metadata.
            moved.push((tp, CommittedOffset { offset: *end, ..old }));
        }
    }
    if moved.is_empty() {
        return Ok(());
    }
    node.commit_offsets(&group.id, moved).await
}

/// Returns the offsets that were moved.
async fn move_share_group(
    node: &Operator,
    group: &Group,
    ends: &Offsets,
) -> Result<Offsets, OperatorError> {
    let starts = node.share_offsets(&group.id).await?;
    let mut moved = ends.clone();
    moved.retain(|tp, end| starts.get(tp).is_some_and(|start| start < end));
    if !moved.is_empty() {
        node.set_share_offsets(&group.id, &moved).await?;
    }
    Ok(moved)
}

fn is_emptied(topic: &TopicName) -> bool {
    !topic.is_internal() && topic.as_str() != SCHEMAS_TOPIC
}

/// Returns the offsets from `starts` to `ends`, for the partitions that have any.
fn ranges(starts: &Offsets, ends: &Offsets) -> BTreeMap<TopicPartition, Range<i64>> {
    let all =
        ends.iter().filter_map(|(tp, end)| Some((tp.clone(), starts.get(tp)?.get()..end.get())));
    all.filter(|(_, range)| !range.is_empty()).collect()
}
