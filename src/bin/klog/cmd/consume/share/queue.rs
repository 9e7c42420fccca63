//! Polls the share consumer and decides when the run ends.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{AcknowledgeType, Client, ClientError, ShareConsumer, ShareEvent, ShareRecords};
use klog::toolkit::offsets::NO_LEADER_TIMEOUT;
use klog::types::{TopicName, TopicPartition};

use super::start;
use crate::cmd::consume::options::Options;
use crate::error::{self, Failure};
use crate::output::Output;
use crate::output::report::count_of;
use crate::process::signals::Shutdown;

const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Errors that last for less than this, as in a leader change, are not reported.
const WARN_AFTER: Duration = Duration::from_secs(2);
/// With `-e`, a partition without a stored start offset counts as finished after fetches have been
/// empty for this long.
const UNKNOWN_LAG_WAIT: Duration = Duration::from_secs(2);

pub struct Queue<'a> {
    pub consumer: ShareConsumer,
    pub shutdown: Shutdown,
    pub out: Output,
    client: &'a Client,
    group: &'a str,
    topics: Vec<TopicName>,
    options: &'a Options,
    received: u64,
    /// Whether `-e` or `--timeout` has ended the run.
    is_finished: bool,
    last_activity: Instant,
    /// When the consumer first had nothing to do after its last records.
    idle_since: Option<Instant>,
    next_lag_check: Instant,
    failing_since: Option<Instant>,
}

impl<'a> Queue<'a> {
    pub fn new(
        client: &'a Client,
        consumer: ShareConsumer,
        group: &'a str,
        topics: Vec<TopicName>,
        options: &'a Options,
        shutdown: Shutdown,
        out: Output,
    ) -> Queue<'a> {
        Queue {
            consumer,
            shutdown,
            out,
            client,
            group,
            topics,
            options,
            received: 0,
            is_finished: false,
            last_activity: Instant::now(),
            idle_since: None,
            next_lag_check: Instant::now(),
            failing_since: None,
        }
    }

    /// Returns whether more records should be taken.
    pub fn is_open(&self) -> bool {
        !self.is_complete() && !self.shutdown.is_requested()
    }

    /// Returns whether the run can end without a signal.
    pub fn is_bounded(&self) -> bool {
        self.has_goal() || self.options.timeout.is_some()
    }

    /// Waits briefly for up to `records_max` records. Cancel safe.
    pub async fn poll(&mut self, records_max: usize) -> Result<Option<ShareRecords>, ClientError> {
        let left = self.options.count.map_or(u64::MAX, |count| count.saturating_sub(self.received));
        let records = self.next_records(left.min(records_max as u64) as usize).await?;
        self.received += records.as_ref().map_or(0, |records| records.deliveries().len() as u64);
        Ok(records)
    }

    /// Stops requesting records, and releases any that arrive within a short time. Cancel safe.
    pub async fn release_arrivals(&mut self) -> Result<(), ClientError> {
        if let Some(records) = self.next_records(0).await? {
            self.consumer.acknowledge(records.deliveries(), AcknowledgeType::Release);
        }
        Ok(())
    }

    async fn next_records(
        &mut self,
        records_max: usize,
    ) -> Result<Option<ShareRecords>, ClientError> {
        match self.consumer.poll(records_max, POLL_TIMEOUT).await? {
            Some(ShareEvent::Records(records)) => {
                if self.consumer.retriable_error().is_none() {
                    self.out.end_outage();
                }
                return Ok(Some(records));
            }
            Some(ShareEvent::Unconfirmed { tp, count, error }) => {
                self.out.warn(format!(
                    "{} of {tp} may be delivered again: {error}",
                    count_of(count as u64, "record")
                ));
            }
            _ => {}
        }
        Ok(None)
    }

    /// Restarts the idle timers after a record was processed.
    pub fn record_activity(&mut self) {
        self.last_activity = Instant::now();
        self.idle_since = None;
        self.failing_since = None;
    }

    /// Applies `-e` and `--timeout`. Call it when no record is being processed.
    pub async fn check_end(&mut self) -> anyhow::Result<()> {
        let mut error = self.consumer.retriable_error();
        let mut idle_for = None;
        if self.consumer.is_idle() {
            idle_for = Some(self.idle_since.get_or_insert_with(Instant::now).elapsed());
        }
        if self.options.exit
            && let Some(idle_for) = idle_for
        {
            if Instant::now() < self.next_lag_check {
                return Ok(());
            }
            let drained =
                self.shutdown.clone().run_until_requested(self.is_drained(idle_for)).await;
            match drained.unwrap_or(Ok(false)) {
                Ok(is_drained) => self.is_finished = is_drained,
                Err(cause) if cause.is_retriable() => error = Some(cause),
                Err(cause) => return Err(cause.into()),
            }
            self.next_lag_check = Instant::now() + (idle_for / 4).min(Duration::from_secs(1));
        }

        // Joining the group does not count as idle time.
        let is_joining = self.received == 0 && self.idle_since.is_none() && error.is_none();
        let grace = if is_joining { self.client.config().api_timeout } else { Duration::ZERO };
        let has_timed_out = self
            .options
            .timeout
            .is_some_and(|timeout| self.last_activity.elapsed() >= timeout.saturating_add(grace));
        match error {
            _ if self.is_finished => Ok(()),
            Some(error) => self.on_error(error, has_timed_out),
            None if has_timed_out && (self.has_goal() || is_joining) => {
                let message = format!(
                    "timed out before the end (--timeout), after {}",
                    count_of(self.received, "record")
                );
                Err(Failure::failed("timeout", message).into())
            }
            None => {
                self.is_finished = has_timed_out;
                self.failing_since = None;
                if idle_for.is_some() {
                    self.out.end_outage();
                }
                Ok(())
            }
        }
    }

    /// Sends the last acknowledgements, leaves the group and returns the result of the run.
    pub async fn close(self, result: anyhow::Result<()>) -> anyhow::Result<()> {
        let is_interrupted = self.shutdown.is_requested() && self.has_goal() && !self.is_complete();
        let closed = self
            .consumer
            .close()
            .await
            .context("the last acknowledgements failed, so records may be delivered again");
        let records = count_of(self.received, "record");
        self.out.debug(&records);
        match result {
            Err(error) if !error::is_broken_pipe(&error) => Err(error),
            _ if is_interrupted => closed.and(Err(Failure::interrupted(format!(
                "interrupted before the end, after {records}"
            ))
            .into())),
            result => closed.and(result),
        }
    }

    fn has_goal(&self) -> bool {
        self.options.exit || self.options.count.is_some()
    }

    fn is_complete(&self) -> bool {
        self.is_finished || self.options.count.is_some_and(|count| self.received >= count)
    }

    fn on_error(&mut self, error: ClientError, has_timed_out: bool) -> anyhow::Result<()> {
        let failing_for = self.failing_since.get_or_insert_with(Instant::now).elapsed();
        if has_timed_out || (self.options.exit && failing_for >= NO_LEADER_TIMEOUT) {
            return Err(error.into());
        }
        if failing_for >= WARN_AFTER {
            self.out.outage(&error, format!("{error}; retrying"));
        }
        Ok(())
    }

    /// An empty fetch is not enough, because other members may still release their records.
    async fn is_drained(&self, idle_for: Duration) -> Result<bool, ClientError> {
        let ends = start::watermarks(self.client, &self.topics).await?;
        let offsets = self.client.admin().share_group_offsets(self.group).await?;
        let is_drained = |tp: &TopicPartition| {
            let (start, lag) =
                offsets.get(tp).map_or((None, None), |offset| (offset.start, offset.lag));
            lag == Some(0)
                || ends
                    .of(tp)
                    .is_some_and(|(log_start, end)| start.max(Some(log_start)) >= Some(end))
                || (start.is_none() && idle_for >= UNKNOWN_LAG_WAIT)
        };
        Ok(ends.partitions().all(is_drained))
    }
}
