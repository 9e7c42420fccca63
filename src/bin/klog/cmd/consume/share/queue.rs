//! Polls the share consumer and decides when the run ends.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{
    AcknowledgeType, Client, ClientError, Isolation, ShareConsumer, ShareDelivery, ShareEvent,
    ShareRecords,
};
use klog::internal::tools::CancellationToken;
use klog::internal::tools::log_end::{Hidden, Wait};
use klog::internal::tools::offsets::{NO_LEADER_TIMEOUT, Watermarks};
use klog::internal::tools::{Reporter as _, Side};
use klog::types::{Offset, TopicName, TopicPartition};

use super::config::GroupConfig;
use super::{reset, start};
use crate::cmd::consume::options::Options;
use crate::cmd::consume::read_offsets::keep_lowest;
use crate::cmd::consume::replay::{list_offsets, not_moved_back};
use crate::error::{self, Code, Failure};
use crate::output::report::count_of;
use crate::output::{Output, STATUS};

pub const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Errors that last for less than this, as in a leader change, are not reported.
const WARN_AFTER: Duration = Duration::from_secs(2);
/// With `-e`, a partition without a stored start offset counts as finished after fetches have been
/// empty for this long.
const UNKNOWN_LAG_WAIT: Duration = Duration::from_secs(2);

pub struct Queue<'a> {
    consumer: ShareConsumer,
    /// The deliveries at the group's limit that are neither accepted nor rejected.
    last_deliveries: Vec<(TopicPartition, ShareDelivery)>,
    /// The first offset of each partition that the group must deliver again after this run.
    pub unprocessed: BTreeMap<TopicPartition, Offset>,
    pub shutdown: CancellationToken,
    pub out: Output,
    client: &'a Client,
    group: Group<'a>,
    topics: Vec<TopicName>,
    options: &'a Options,
    received: u64,
    /// Whether `-e` or `--timeout` has ended the run.
    is_finished: bool,
    /// Whether a poll waits for new records. The first does not, or it would wait at each empty
    /// leader in turn. With `-e`, a poll waits only after one has found nothing, because a waiting
    /// fetch delays the acknowledgements and the close.
    waits_for_records: bool,
    last_activity: Instant,
    /// When the consumer first had nothing to do after its last records.
    idle_since: Option<Instant>,
    next_lag_check: Instant,
    transaction_wait: Wait,
    failing_since: Option<Instant>,
}

pub struct Group<'a> {
    pub name: &'a str,
    pub config: GroupConfig,
}

impl<'a> Queue<'a> {
    pub fn new(
        client: &'a Client,
        consumer: ShareConsumer,
        group: Group<'a>,
        topics: Vec<TopicName>,
        options: &'a Options,
        shutdown: CancellationToken,
        out: Output,
    ) -> Queue<'a> {
        STATUS.on_share_group(client, group.name);
        Queue {
            consumer,
            last_deliveries: Vec::new(),
            unprocessed: BTreeMap::new(),
            shutdown,
            out,
            client,
            group,
            topics,
            options,
            received: 0,
            is_finished: false,
            waits_for_records: false,
            last_activity: Instant::now(),
            idle_since: None,
            next_lag_check: Instant::now(),
            transaction_wait: Wait::new(options.transaction_timeout()),
            failing_since: None,
        }
    }

    /// Returns whether more records should be taken.
    pub fn is_open(&self) -> bool {
        !self.is_complete() && !self.shutdown.is_cancelled()
    }

    /// Returns whether the run can end without a signal.
    pub fn is_bounded(&self) -> bool {
        self.has_goal() || self.options.timeout.is_some()
    }

    /// Waits briefly for up to `records_max` records. Cancel safe.
    pub async fn poll(&mut self, records_max: usize) -> Result<Option<ShareRecords>, ClientError> {
        let left = self.options.count.map_or(u64::MAX, |count| count.saturating_sub(self.received));
        let records_max = left.min(records_max as u64) as usize;
        let event = if self.waits_for_records {
            self.consumer.poll(records_max, POLL_TIMEOUT).await?
        } else {
            self.consumer.poll_available(records_max, POLL_TIMEOUT).await?
        };
        if event.is_some() {
            self.waits_for_records = !self.options.exit;
        } else if self.is_caught_up() {
            self.waits_for_records = true;
        }
        let records = self.on_event(event);
        self.received += records.as_ref().map_or(0, |records| records.deliveries().len() as u64);
        Ok(records)
    }

    /// Returns whether the last poll has ended early, because no record was available.
    pub fn is_caught_up(&self) -> bool {
        self.consumer.is_caught_up()
    }

    /// Stops requesting records, and releases any that arrive within a short time. Cancel safe.
    pub async fn release_arrivals(&mut self) -> Result<(), ClientError> {
        if let Some(records) = self.next_records(0, POLL_TIMEOUT).await? {
            self.acknowledge(records.deliveries(), AcknowledgeType::Release);
        }
        Ok(())
    }

    /// Stops requesting records. Those that have arrived are released at the close.
    pub async fn stop_fetching(&mut self) {
        while let Ok(Some(_)) = self.next_records(0, Duration::ZERO).await {}
    }

    pub fn acknowledge(&mut self, deliveries: &[ShareDelivery], outcome: AcknowledgeType) {
        self.consumer.acknowledge(deliveries, outcome);
        if !deliveries.is_empty() {
            self.waits_for_records = !self.options.exit;
        }
        STATUS.held_records.set(STATUS.held_records.get().saturating_sub(deliveries.len() as u64));
        if outcome == AcknowledgeType::Accept && !deliveries.is_empty() {
            STATUS.records_out.add(deliveries.len() as u64);
            STATUS.on_commit();
        }
        if outcome != AcknowledgeType::Release {
            self.last_deliveries.retain(|(_, last)| !deliveries.contains(last));
        }
    }

    /// Returns how many more deliveries a record gets, if the broker drops it after those.
    pub fn deliveries_left(&self, delivery: ShareDelivery) -> Option<i16> {
        self.group.config.delivery_limit.map(|limit| limit.saturating_sub(delivery.count()).max(0))
    }

    /// Returns whether another member may have acquired the record. None can after its last
    /// delivery.
    pub fn is_lost(&self, delivery: ShareDelivery) -> bool {
        self.deliveries_left(delivery) != Some(0) && !self.consumer.is_locked(&delivery)
    }

    /// Releases a delivery that does not count for `-c`.
    pub fn abandon(&mut self, delivery: ShareDelivery) {
        self.acknowledge(&[delivery], AcknowledgeType::Release);
        self.received = self.received.saturating_sub(1);
        self.record_activity();
    }

    async fn next_records(
        &mut self,
        records_max: usize,
        wait: Duration,
    ) -> Result<Option<ShareRecords>, ClientError> {
        let event = self.consumer.poll(records_max, wait).await?;
        Ok(self.on_event(event))
    }

    fn on_event(&mut self, event: Option<ShareEvent>) -> Option<ShareRecords> {
        match event {
            Some(ShareEvent::Records(records)) => {
                STATUS.held_records.add(records.deliveries().len() as u64);
                STATUS.records_in.add(records.deliveries().len() as u64);
                STATUS.bytes_in.add(records.fetched().bytes_len() as u64);
                for &delivery in records.deliveries() {
                    if self.deliveries_left(delivery) == Some(0) {
                        self.last_deliveries.push((records.fetched().tp().clone(), delivery));
                    }
                }
                if self.consumer.retriable_error().is_none() {
                    self.out.recovered(Side::Source);
                }
                return Some(records);
            }
            Some(ShareEvent::Unconfirmed { tp, count, error }) => {
                self.out.warn(format!(
                    "{} of {tp} may be delivered again: {error}",
                    count_of(count as u64, "record")
                ));
            }
            _ => {}
        }
        None
    }

    /// Restarts the idle timers after a record was processed.
    pub fn record_activity(&mut self) {
        self.last_activity = Instant::now();
        self.idle_since = None;
        self.failing_since = None;
    }

    /// Applies `-e` if the group's offsets show that it has no records but the `printed` ones,
    /// which the caller accepts before the close. Call it after [`Self::is_caught_up`].
    pub async fn check_drained(
        &mut self,
        printed: &[(&TopicPartition, ShareDelivery)],
    ) -> anyhow::Result<()> {
        if !self.options.exit {
            return Ok(());
        }
        let locked = printed.iter().filter(|(_, delivery)| self.consumer.is_locked(delivery));
        let locked = BTreeSet::from_iter(locked.map(|(tp, delivery)| (*tp, delivery.offset())));
        let remaining = self.remaining(Duration::ZERO, &locked);
        let remaining = self.shutdown.run_until_cancelled(remaining).await;
        match remaining {
            Some(Ok(Remaining::Nothing)) => self.is_finished = true,
            Some(Err(cause)) if !cause.is_retriable() => return Err(cause.into()),
            // `check_end` handles these after a poll that has waited.
            Some(Ok(Remaining::Records | Remaining::HeldBack(_)) | Err(_)) | None => {}
        }
        Ok(())
    }

    /// Applies `-e` and `--timeout`. Call it when no record is being processed.
    pub async fn check_end(&mut self) -> anyhow::Result<()> {
        // No fetch has waited, so this is not idle time yet.
        if self.is_caught_up() {
            return self.check_drained(&[]).await;
        }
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
            let printed = BTreeSet::new();
            let remaining = self.remaining(idle_for, &printed);
            let remaining = self.shutdown.run_until_cancelled(remaining).await;
            match remaining.unwrap_or(Ok(Remaining::Records)) {
                Ok(Remaining::Nothing) => self.is_finished = true,
                Ok(Remaining::Records) => {}
                Ok(Remaining::HeldBack(hidden)) => {
                    self.transaction_wait.check(
                        &hidden,
                        self.last_activity.elapsed(),
                        &self.out,
                    )?;
                }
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
                Err(Failure::failed(Code::Timeout, message).into())
            }
            None => {
                self.is_finished = has_timed_out;
                self.failing_since = None;
                if idle_for.is_some() {
                    self.out.recovered(Side::Source);
                }
                Ok(())
            }
        }
    }

    /// Sends the last acknowledgements, leaves the group and returns the result of the run. Moves
    /// the group back if it would otherwise drop an unprocessed record.
    pub async fn close(mut self, result: anyhow::Result<()>) -> anyhow::Result<()> {
        self.stop_fetching().await;
        let is_interrupted = self.shutdown.is_cancelled() && self.has_goal() && !self.is_complete();
        let closed = self
            .consumer
            .close()
            .await
            .context("the last acknowledgements failed, so records may be delivered again");
        let records = count_of(self.received, "record");
        self.out.debug(&records);

        for (tp, delivery) in self.last_deliveries {
            keep_lowest(&mut self.unprocessed, tp, delivery.offset());
        }
        if !self.unprocessed.is_empty() {
            match reset::move_back(&self.client.admin(), self.group.name, &self.unprocessed).await {
                Ok(starts) => self.out.warn(format!(
                    "moved the group back; the next run starts at {}",
                    list_offsets(&starts)
                )),
                Err(cause) => {
                    if let Some(error) = result.err().filter(|it| !error::is_broken_pipe(it)) {
                        self.out.error(&error::classify(&error));
                    }
                    return Err(not_moved_back(&self.unprocessed, &cause.to_string()).into());
                }
            }
        }
        match result {
            Err(error) if !error::is_broken_pipe(&error) => Err(error),
            _ if is_interrupted => closed.and(Err(Failure::interrupted(format!(
                "interrupted before the end, after {records}"
            ))
            .into())),
            result => closed.and(result),
        }
    }

    /// Returns whether `-e` or `-c` ends the run.
    pub fn has_goal(&self) -> bool {
        self.options.exit || self.options.count.is_some()
    }

    pub fn is_complete(&self) -> bool {
        self.is_finished || self.options.count.is_some_and(|count| self.received >= count)
    }

    fn on_error(&mut self, error: ClientError, has_timed_out: bool) -> anyhow::Result<()> {
        let failing_for = self.failing_since.get_or_insert_with(Instant::now).elapsed();
        if has_timed_out || (self.options.exit && failing_for >= NO_LEADER_TIMEOUT) {
            return Err(error.into());
        }
        if failing_for >= WARN_AFTER {
            self.out.outage(Side::Source, &error, "retrying");
        }
        Ok(())
    }

    /// An empty fetch is not enough, because other members may still release their records.
    async fn remaining(
        &self,
        idle_for: Duration,
        printed: &BTreeSet<(&TopicPartition, Offset)>,
    ) -> Result<Remaining, ClientError> {
        let ends = start::watermarks(self.client, &self.topics).await?;
        let offsets = self.client.admin().share_group_offsets(self.group.name).await?;
        let is_drained = |tp: &TopicPartition| {
            let (start, lag) =
                offsets.get(tp).map_or((None, None), |offset| (offset.start, offset.lag));
            let is_printed_up_to = |end: Offset| {
                start.is_some_and(|start| {
                    let left =
                        printed.iter().filter(|it| it.0 == tp && (start..end).contains(&it.1));
                    left.count() as i64 == (end - start).get()
                })
            };
            lag == Some(0)
                || ends.of(tp).is_some_and(|(log_start, end)| {
                    start.max(Some(log_start)) >= Some(end) || is_printed_up_to(end)
                })
                || (start.is_none() && idle_for >= UNKNOWN_LAG_WAIT)
        };
        let open: Vec<_> = ends.partitions().filter(|tp| !is_drained(tp)).cloned().collect();
        if open.is_empty() {
            return Ok(Remaining::Nothing);
        }
        if !self.group.config.is_read_committed {
            return Ok(Remaining::Records);
        }

        let stable =
            Watermarks::fetch(&self.client.admin(), &open, Isolation::ReadCommitted).await?;
        for (tp, wanted) in ends.end_offsets() {
            let Some((_, end)) = stable.of(&tp) else { continue };
            if end < wanted && offsets.get(&tp).and_then(|offset| offset.start) >= Some(end) {
                let hidden = Hidden { tp, end, wanted, is_behind_transaction: true };
                return Ok(Remaining::HeldBack(hidden));
            }
        }
        Ok(Remaining::Records)
    }
}

/// What keeps `-e` from ending the run.
enum Remaining {
    Nothing,
    Records,
    /// The group has reached these offsets, which an open transaction holds back.
    HeldBack(Hidden),
}
