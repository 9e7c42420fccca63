//! Reports a target that is unavailable, and its recovery.
//!
//! The watcher is a background task, because the job's thread may be blocked on its input. The
//! cause may be that no broker is reachable, that brokers return retriable errors or do not
//! respond, or that one partition has no leader while others make progress.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::{DEAD_LETTER, Totals};
use crate::client::{
    Client, ClientError, DeliveryReport, ErrorCode, Producer, RetryStatus, Topics,
};
use crate::tools::{Endpoint, Reporter, Side};
use crate::types::Offset;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a broker may take to respond to a probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(2500);
/// A leader change also causes errors, but not for this long.
const ERRORS_MIN: Duration = Duration::from_secs(3);
/// How long responsive brokers may withhold an acknowledgement.
const SILENCE_MIN: Duration = Duration::from_secs(5);
/// A longer `delivery.timeout.ms` is as good as none.
const UNLIMITED: Duration = Duration::from_secs(7 * 24 * 3600);

/// What a job shares with its producer's callback and its watcher.
pub(super) struct Activity {
    pub side: Side,
    pub is_transactional: bool,
    /// The number of restarts.
    generation: AtomicU64,
    /// The number of records and waits that have started, and of those that have ended.
    started: AtomicU64,
    ended: AtomicU64,
    /// The number of waits that have not ended.
    waits: AtomicU64,
    stored: AtomicU64,
    bytes: AtomicU64,
    dead_letters: AtomicU64,
    /// Whether a transaction has failed, and none was committed since.
    is_failing: AtomicBool,
    retry_status: Mutex<Arc<RetryStatus>>,
    /// An offset in the progress topic that the last acknowledged batch has.
    progress_offset: Mutex<Option<Offset>>,
}

/// Counts a wait for the target until it is dropped.
pub(super) struct Waiting<'a>(&'a Activity);

/// Stops the task when it is dropped.
pub(super) struct Watcher(JoinHandle<()>);

impl Activity {
    pub fn new(side: Side, is_transactional: bool) -> Activity {
        Activity {
            side,
            is_transactional,
            generation: AtomicU64::new(0),
            started: AtomicU64::new(0),
            ended: AtomicU64::new(0),
            waits: AtomicU64::new(0),
            stored: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            dead_letters: AtomicU64::new(0),
            is_failing: AtomicBool::new(false),
            retry_status: Mutex::default(),
            progress_offset: Mutex::default(),
        }
    }

    pub fn watch(&self, producer: &Producer) {
        *self.retry_status.lock().unwrap_or_else(PoisonError::into_inner) = producer.retry_status();
    }

    pub fn generation(&self) -> u64 {
        self.generation.load(Relaxed)
    }

    pub fn next_generation(&self) {
        self.generation.fetch_add(1, Relaxed);
    }

    pub fn set_failing(&self, is_failing: bool) {
        self.is_failing.store(is_failing, Relaxed);
    }

    #[inline]
    pub fn on_sent(&self, count: u64, bytes_len: usize) {
        // Only the job's thread writes these counters, so they need no locked instruction.
        self.started.store(self.started.load(Relaxed) + count, Relaxed);
        self.bytes.store(self.bytes.load(Relaxed) + bytes_len as u64, Relaxed);
    }

    pub fn on_delivery(&self, report: &DeliveryReport) {
        self.ended.fetch_add(report.records_count(), Relaxed);
        if report.outcome().is_ok() {
            let is_letter = report.tags().next().is_some_and(|tag| tag & DEAD_LETTER != 0);
            let counter = if is_letter { &self.dead_letters } else { &self.stored };
            counter.fetch_add(report.records_count(), Relaxed);
        }
    }

    pub fn on_progress_delivery(&self, report: &DeliveryReport) {
        if let Ok(stored) = report.outcome() {
            *self.progress_offset.lock().unwrap_or_else(PoisonError::into_inner) =
                stored.base_offset;
        }
    }

    pub fn progress_offset(&self) -> Option<Offset> {
        *self.progress_offset.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn waiting(&self) -> Waiting<'_> {
        self.waits.fetch_add(1, Relaxed);
        self.on_sent(1, 0);
        Waiting(self)
    }

    pub fn totals(&self) -> Totals {
        Totals {
            records: self.stored.load(Relaxed),
            bytes: self.bytes.load(Relaxed),
            dead_letters: self.dead_letters.load(Relaxed),
        }
    }

    /// Forgets the records that are pending or were aborted.
    pub fn reset(&self, totals: Totals) {
        self.ended.store(self.started.load(Relaxed), Relaxed);
        self.stored.store(totals.records, Relaxed);
        self.bytes.store(totals.bytes, Relaxed);
        self.dead_letters.store(totals.dead_letters, Relaxed);
    }

    fn acknowledged(&self) -> u64 {
        self.stored.load(Relaxed) + self.dead_letters.load(Relaxed)
    }
}

/// Shows the totals of a commit. Without transactions, an acknowledgement counts as one.
pub(super) fn publish(totals: Totals, reporter: &dyn Reporter) {
    if let Some(status) = reporter.status() {
        status.records_out.set(totals.records);
        status.bytes_out.set(totals.bytes);
        status.on_commit();
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Relaxed);
        self.0.waits.fetch_sub(1, Relaxed);
    }
}

impl Watcher {
    /// A job that `follows` has its target probed while it is idle too.
    pub fn start(
        to: Endpoint<'_>,
        activity: &Arc<Activity>,
        follows: bool,
        reporter: &dyn Reporter,
    ) -> Option<Watcher> {
        let task = watch(to.client.clone(), Arc::clone(activity), follows, reporter.for_task()?);
        Some(Watcher(to.runtime.spawn(task)))
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn watch(
    client: Client,
    activity: Arc<Activity>,
    follows: bool,
    reporter: Box<dyn Reporter + Send>,
) {
    let timeout = client.config().producer.delivery_timeout;
    let action = if timeout > UNLIMITED || (follows && activity.is_transactional) {
        "retrying".to_owned()
    } else {
        format!("retrying for up to {} s (delivery.timeout.ms)", timeout.as_secs())
    };
    let side = activity.side;
    let mut ended = 0;
    let mut stored = 0;
    let mut progress_at = Instant::now();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let has_ended_some = ended != activity.ended.load(Relaxed);
        ended = activity.ended.load(Relaxed);
        let has_stored = stored < activity.acknowledged();
        stored = activity.acknowledged();
        if has_stored && !activity.is_transactional && side == Side::Target {
            publish(activity.totals(), &*reporter);
        }

        let is_failing = activity.is_failing.load(Relaxed);
        let is_idle = !is_failing && ended >= activity.started.load(Relaxed);
        if is_idle || (has_ended_some && !is_failing) {
            progress_at = Instant::now();
        }
        if let Some(status) = reporter.status()
            && side == Side::Target
        {
            let settled = ended + activity.waits.load(Relaxed);
            let pending = activity.started.load(Relaxed).saturating_sub(settled);
            let waited = if pending > 0 { progress_at.elapsed() } else { Duration::ZERO };
            status.pending_records.set(pending);
            status.pending_ms.set(waited.as_millis() as u64);
        }
        let retries =
            Arc::clone(&activity.retry_status.lock().unwrap_or_else(PoisonError::into_inner));
        let mut cause = retries.stall_cause();
        // Records that time out end too, but only an acknowledgement ends the outage.
        if has_stored && !is_failing && cause.is_none() {
            reporter.recovered(side);
            continue;
        }
        if is_idle && (!follows || side == Side::Source) {
            continue;
        }

        cause = probe(&client).await.err().or(cause);
        // The stall may have ended during the probe.
        if stored < activity.acknowledged() && retries.stall_cause().is_none() {
            continue;
        }
        if progress_at.elapsed() >= ERRORS_MIN {
            cause = cause.or_else(|| retries.last_error());
        }
        if progress_at.elapsed() >= SILENCE_MIN {
            cause.get_or_insert_with(|| timed_out("records are not acknowledged"));
        }
        match cause {
            Some(cause) => reporter.outage(side, &cause, &action),
            None if is_idle => reporter.recovered(side),
            None => {}
        }
    }
}

/// Fails unless a broker responds. A connection that a broker has closed gets a second attempt.
async fn probe(client: &Client) -> Result<(), ClientError> {
    let attempts = async {
        if client.fetch_metadata(Topics::None, false).await.is_ok() {
            return Ok(());
        }
        client.refresh_metadata(Topics::None, false).await.map(drop)
    };
    let timeout = PROBE_TIMEOUT + client.latency_allowance();
    let result = tokio::time::timeout(timeout, attempts).await;
    result.unwrap_or_else(|_| Err(timed_out("the broker does not respond")))
}

fn timed_out(what: &str) -> ClientError {
    ClientError::broker("the target", ErrorCode::RequestTimedOut, Some(what.to_owned()))
}
