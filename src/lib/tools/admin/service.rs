//! Serves the metrics and the health of a tool that is left running.
//!
//! A tool that is stuck cannot measure its own lag. So a thread compares the positions in its
//! [`Status`] with the ends of the logs.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;

use super::lag_age::LagAges;
use crate::client::{Client, ClientError, Isolation, OffsetSpec};
use crate::net::monitor::{self, Monitored, Page};
use crate::os::Acceptor;
use crate::tools::offsets::is_unknown_topic;
use crate::tools::read::source::Ranges;
use crate::tools::status::Reading;
use crate::tools::{Lag, Side, Status};
use crate::types::{Offset, TopicPartition};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
/// A tool that has work and finishes none of it for this long is stalled.
const STALLED_AFTER: Duration = Duration::from_secs(60);

struct Service {
    status: &'static Status,
    stall: Mutex<StallDetector>,
    /// Whether the last measurement for a tool that runs at intervals has failed. The tool itself
    /// notices that only in its next run.
    is_unanswered: AtomicBool,
}

/// Tells a stalled tool from an idle one.
#[derive(Default)]
struct StallDetector {
    progress: Progress,
    /// Since when there has been work, but no progress.
    since: Option<Instant>,
}

/// The number of finished records, and the positions.
type Progress = (u64, BTreeMap<TopicPartition, Offset>);

/// Returns the server of `/metrics` and `/health`, which never returns and needs its own thread.
pub fn server(listener: TcpListener, status: &'static Status) -> io::Result<impl FnOnce() + Send> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let acceptor = {
        let _guard = runtime.enter();
        Acceptor::new(listener, None)?
    };
    let service = Arc::new(Service {
        status,
        stall: Mutex::default(),
        is_unanswered: AtomicBool::new(false),
    });
    Ok(move || {
        runtime.spawn(monitor::serve(acceptor, service.clone()));
        runtime.block_on(Box::pin(service.sample()));
    })
}

impl Service {
    async fn sample(&self) {
        let status = self.status;
        let mut ages = LagAges::default();
        loop {
            let mut reading = status.reading().clone();
            let mut lag = status.lag();
            if let Some(client) = reading.client.take() {
                let measuring = measure_lag(&client, &mut reading, &mut ages);
                let measured = tokio::time::timeout(SAMPLE_TIMEOUT, Box::pin(measuring)).await;
                let has_failed = match &measured {
                    Ok(Ok(_)) => false,
                    Ok(Err(error)) => !is_unknown_topic(error),
                    Err(_) => true,
                };
                self.is_unanswered.store(reading.is_periodic && has_failed, Ordering::Relaxed);
                lag = measured.ok().and_then(Result::ok).flatten();
                status.set_lag(lag.filter(|_| reading.is_complete));
            }
            let progress = (status.records_out.get() + status.bad_records.get(), reading.positions);
            // The rest of a share group's lag may be the work of other members.
            let has_work = match reading.share_group {
                Some(_) => status.held_records.get() > 0,
                None => !reading.is_periodic && lag.is_some_and(|lag| lag.records > 0),
            };
            let stall = &self.stall;
            stall.lock().unwrap_or_else(PoisonError::into_inner).add(
                progress,
                has_work,
                Instant::now(),
            );
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
    }

    fn outage(&self) -> Option<String> {
        self.status.outage(Side::Source).or_else(|| self.status.outage(Side::Target))
    }

    /// Returns why the tool makes no progress.
    fn problem(&self) -> Option<String> {
        if self.status.connected_clusters.get() == 0 {
            return Some("starting: no broker has answered yet".to_owned());
        }
        let stalled =
            self.stall.lock().unwrap_or_else(PoisonError::into_inner).stalled_for(Instant::now());
        let is_unanswered = self.is_unanswered.load(Ordering::Relaxed);
        let unanswered = is_unanswered
            .then(|| "cannot read: a leader does not report its end offset".to_owned());
        self.outage().or_else(|| self.status.failure()).or(unanswered).or(stalled.map(|time| {
            format!("stalled: records are waiting, and none was finished for {} s", time.as_secs())
        }))
    }

    fn page(&self) -> Page {
        let status = self.status;
        let mut page = Page::default();
        for (name, help, counter) in [
            ("records_in", "Records that were read.", &status.records_in),
            ("bytes_in", "Bytes that were read.", &status.bytes_in),
            ("records_out", "Records that were written or processed.", &status.records_out),
            ("bytes_out", "Bytes that were written or processed.", &status.bytes_out),
            ("bad_records", "Records that were skipped or set aside.", &status.bad_records),
            (
                "losses",
                "Gaps: records or lines that were gone before they were read.",
                &status.losses,
            ),
            ("lost_bytes", "Bytes that followed files are known to have lost.", &status.lost_bytes),
        ] {
            let samples = vec![(String::new(), counter.get() as f64)];
            page.add(&format!("klog_job_{name}_total"), "counter", help, samples);
        }
        let seconds = |ms: u64| ms as f64 / 1000.0;
        // A tool that waits for a broker cannot keep its lag up to date.
        if let Some(Lag { records, age_ms }) = status.lag().filter(|_| self.outage().is_none()) {
            let records = (records + status.pending_records.get()) as f64;
            page.gauge("klog_job_lag_records", "Records that are not finished yet.", records);
            if let Some(age_ms) = age_ms {
                let age = seconds(age_ms.max(status.pending_ms.get()));
                page.gauge("klog_job_lag_seconds", "Age of the oldest waiting record.", age);
            }
        }
        page.gauge(
            "klog_job_last_commit_timestamp_seconds",
            "Time of the last commit, or 0 before the first.",
            seconds(status.committed_at_ms.get()),
        );
        let is_healthy = f64::from(self.problem().is_none());
        page.gauge("klog_job_healthy", "1 if /health succeeds, otherwise 0.", is_healthy);
        page.add_process();
        page
    }
}

impl Monitored for Service {
    fn checks(&self) -> &'static [&'static str] {
        &["/health", "/healthz"]
    }

    fn check(&self, _: &str) -> Option<String> {
        self.problem()
    }

    fn metrics(&self) -> BoxFuture<'_, Option<Page>> {
        Box::pin(std::future::ready(Some(self.page())))
    }
}

impl StallDetector {
    fn add(&mut self, progress: Progress, has_work: bool, now: Instant) {
        if !has_work || progress != self.progress {
            self.since = None;
        }
        if has_work {
            self.since.get_or_insert(now);
        }
        self.progress = progress;
    }

    fn stalled_for(&self, now: Instant) -> Option<Duration> {
        self.since.map(|since| now - since).filter(|time| *time >= STALLED_AFTER)
    }
}

/// Returns `None` unless the end of every partition is known.
async fn measure_lag(
    client: &Client,
    reading: &mut Reading,
    ages: &mut LagAges,
) -> Result<Option<Lag>, ClientError> {
    let admin = client.admin();
    let mut known_lags = BTreeMap::new();
    if let Some(group) = &reading.share_group {
        for (tp, offset) in admin.share_group_offsets(group).await? {
            known_lags.extend(offset.lag.map(|lag| (tp.clone(), lag)));
            reading.positions.extend(offset.start.map(|start| (tp, start)));
        }
    }
    let request = reading.positions.keys().map(|tp| (tp.clone(), OffsetSpec::Latest));
    let isolation = if reading.is_periodic {
        Isolation::ReadUncommitted
    } else {
        client.config().consumer.isolation
    };
    let ends = admin.list_offsets(&Vec::from_iter(request), isolation).await?;

    let mut unread = Ranges::new();
    let mut lag = 0;
    for (tp, listed) in ends {
        let Some((&start, end)) = reading.positions.get(&tp).zip(listed?.offset) else {
            return Ok(None);
        };
        if start < end {
            lag += known_lags.get(&tp).copied().unwrap_or((end - start).get());
            unread.insert(tp, start..end);
        }
    }
    Ok(Some(Lag { records: lag.unsigned_abs(), age_ms: ages.oldest(client, unread).await }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_work_without_progress_is_a_stall() {
        let start = Instant::now();
        let mut detector = StallDetector::default();
        // Each row has the time in seconds, the finished records, and whether records wait.
        for (second, finished, has_work, is_stalled) in [
            (0, 0, false, false),
            (1000, 0, false, false),
            (1002, 0, true, false),
            (1061, 0, true, false),
            (1062, 0, true, true),
            (1064, 1, true, false),
            (1124, 1, true, true),
            (1126, 1, false, false),
        ] {
            let now = start + Duration::from_secs(second);
            detector.add((finished, BTreeMap::new()), has_work, now);
            assert_eq!(detector.stalled_for(now).is_some(), is_stalled, "after {second} s");
        }
    }
}
