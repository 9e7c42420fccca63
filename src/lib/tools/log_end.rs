//! Finds where the acknowledged records of a partition end, and waits until they can be read.
//!
//! A record can be acknowledged before a consumer sees it: with `acks=1` it is above the high
//! watermark for a moment, and an open transaction hides all later records from `read_committed`.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::offsets::{self, Watermarks};
use super::{Reporter, ToolError, ToolErrorKind};
use crate::client::{Client, ClientError, Isolation, concurrently};
use crate::records::offset_expr::OffsetExpr;
use crate::types::{BrokerId, Offset, TopicName, TopicPartition};

/// A longer wait is reported.
const REPORT_AFTER: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A leader can fail between two requests.
const ATTEMPTS_MAX: u32 = 3;

/// An offset for each partition.
type Ends = BTreeMap<TopicPartition, Offset>;

/// Fetches the leaders' log end offsets for the partitions of `watermarks`. A partition whose
/// leader does not report one gets its high watermark.
pub(super) async fn fetch(client: &Client, watermarks: &Watermarks) -> Result<Ends, ClientError> {
    let cluster = client.cluster();
    let mut led: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
    for tp in watermarks.partitions() {
        if let Some(leader) = cluster.partition(tp).and_then(|partition| partition.leader) {
            led.entry(leader).or_default().push(tp.clone());
        }
    }

    let admin = client.admin();
    let requests = led.iter().map(|(leader, tps)| admin.replica_log_ends(*leader, tps));
    let mut ends: BTreeMap<_, _> = watermarks.end_offsets().collect();
    for response in concurrently(requests).await {
        for (tp, log_end) in response? {
            ends.entry(tp).and_modify(|end| *end = log_end.max(*end));
        }
    }
    Ok(ends)
}

/// Waits until a consumer with the client's isolation level can read the records that exist now,
/// up to the position `to`. Returns an error for each topic in which it still cannot after
/// `timeout`. Ignores deleted topics.
pub async fn wait_until_readable(
    client: &Client,
    tps: &[TopicPartition],
    to: Option<OffsetExpr>,
    timeout: Duration,
    reporter: &dyn Reporter,
) -> Result<BTreeMap<TopicName, ToolError>, ClientError> {
    let started = Instant::now();
    let isolation = client.config().consumer.isolation;
    let mut awaited: BTreeMap<TopicPartition, Option<Offset>> =
        tps.iter().map(|tp| (tp.clone(), None)).collect();
    let mut wait = Wait::new(timeout);
    loop {
        let tps: Vec<TopicPartition> = awaited.keys().cloned().collect();
        let (watermarks, log_ends) = fetch_current(client, &tps).await?;
        let readable = fetch_existing(client, &tps, isolation).await?;

        let mut hidden = Vec::new();
        for (tp, wanted) in std::mem::take(&mut awaited) {
            let (Some((start, end)), Some(log_end)) = (readable.of(&tp), log_ends.get(&tp)) else {
                continue;
            };
            // Only a truncation lowers the log end. A time may match any of the hidden records.
            let limit = to.and_then(|to| offsets::resolve_within(to, start, *log_end));
            let wanted = wanted.into_iter().chain(limit).fold(*log_end, Offset::min);
            if end >= wanted {
                continue;
            }
            let is_behind_transaction = watermarks.of(&tp).is_some_and(|(_, high)| end < high);
            awaited.insert(tp.clone(), Some(wanted));
            hidden.push(Hidden { tp, end, wanted, is_behind_transaction });
        }

        let Some(first) = hidden.first() else { return Ok(BTreeMap::new()) };
        if wait.check(first, started.elapsed(), reporter).is_err() {
            let errors = hidden.iter().rev().map(|it| (it.tp.topic.clone(), it.error(timeout)));
            return Ok(errors.collect());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Like [`wait_until_readable`], but fails for any topic.
pub async fn require_readable(
    client: &Client,
    tps: &[TopicPartition],
    to: Option<OffsetExpr>,
    timeout: Duration,
    reporter: &dyn Reporter,
) -> Result<(), ToolError> {
    let errors = wait_until_readable(client, tps, to, timeout, reporter).await?;
    errors.into_values().next().map_or(Ok(()), Err)
}

/// A wait for hidden records.
#[derive(Debug, Default)]
pub struct Wait {
    timeout: Duration,
    has_reported: bool,
}

impl Wait {
    /// Starts a wait.
    pub fn new(timeout: Duration) -> Wait {
        Wait { timeout, has_reported: false }
    }

    /// Explains the wait once it has become long, and fails at the timeout.
    pub fn check(
        &mut self,
        hidden: &Hidden,
        waited: Duration,
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        if waited >= self.timeout {
            return Err(hidden.error(self.timeout));
        }
        if !self.has_reported && waited >= REPORT_AFTER {
            self.has_reported = true;
            reporter.info(&format!("{hidden}; waiting up to {} s", self.timeout.as_secs_f64()));
        }
        Ok(())
    }
}

/// A partition with records that cannot be read yet.
pub struct Hidden {
    /// The partition.
    pub tp: TopicPartition,
    /// The end of its readable records.
    pub end: Offset,
    /// The end of the records that are waited for.
    pub wanted: Offset,
    /// Whether an open transaction hides them. Otherwise they are not replicated yet.
    pub is_behind_transaction: bool,
}

impl Hidden {
    pub(super) fn error(&self, timeout: Duration) -> ToolError {
        let topic = &self.tp.topic;
        let message = format!("timed out after {} s: {self}", timeout.as_secs_f64());
        let command = if self.is_behind_transaction { "txn producers" } else { "topic describe" };
        ToolError::new(ToolErrorKind::Unreadable, message)
            .hint(format!("see 'klog {command} {topic}', or raise --timeout"))
    }
}

impl std::fmt::Display for Hidden {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Hidden { tp, end, wanted, .. } = self;
        let cause = if self.is_behind_transaction {
            "of an open transaction"
        } else {
            "the later records are not replicated yet"
        };
        write!(f, "{tp} is readable only up to offset {end} of {wanted} because {cause}")
    }
}

/// Fetches the high watermarks, which finds the current leaders, and then their log end offsets.
async fn fetch_current(
    client: &Client,
    tps: &[TopicPartition],
) -> Result<(Watermarks, Ends), ClientError> {
    let mut attempts_count = 0;
    loop {
        attempts_count += 1;
        let watermarks = fetch_existing(client, tps, Isolation::ReadUncommitted).await?;
        match fetch(client, &watermarks).await {
            Err(error) if error.is_retriable() && attempts_count < ATTEMPTS_MAX => {}
            log_ends => return Ok((watermarks, log_ends?)),
        }
    }
}

/// Fetches watermarks, and fails for any partition whose topic still exists.
async fn fetch_existing(
    client: &Client,
    tps: &[TopicPartition],
    isolation: Isolation,
) -> Result<Watermarks, ClientError> {
    let mut watermarks = Watermarks::fetch(&client.admin(), tps, isolation).await?;
    watermarks.failed.retain(|(_, error)| !offsets::is_unknown_topic(error));
    watermarks.require_all()
}
