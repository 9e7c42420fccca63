//! The background scrub: reads every segment of this broker in turn, at the rate of
//! `log.scrub.bytes.per.second`.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::broker::log::ScrubJob;
use crate::broker::storage::partition::{Partition, PartitionSet};
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::notices::FileOperation;
use crate::config::{self, Scope, Value};
use crate::types::{Clock as _, Offset};

use super::Replicator;

/// The first pass waits for clients to reconnect and followers to catch up.
const FIRST_PASS_AFTER: Duration = Duration::from_secs(2);
/// The pause after a pass is this many times as long as the pass, within the bounds below.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);
const STEP_BYTES_MAX: u64 = 8 << 20;
/// A step counts as at least this much, for the files that it opens.
const STEP_BYTES_MIN: u64 = 128 << 10;
/// Bounds the time until a new rate applies.
const STEP_PAUSE_MAX: Duration = Duration::from_secs(60);

impl Replicator {
    /// Scrubs until dropped.
    pub(super) async fn scrub_replicas(self: Arc<Self>) {
        sleep(FIRST_PASS_AFTER).await;
        loop {
            let began = Instant::now();
            for partition in self.partitions.activity().members(PartitionSet::NonEmpty) {
                self.scrub_replica(&partition).await;
            }
            sleep((began.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    /// Scrubs the segments that exist now: a busy log may grow faster than it is scrubbed.
    async fn scrub_replica(&self, partition: &Arc<Partition>) -> Option<()> {
        let mut from = Offset::ZERO;
        let last = partition.with_log(|log| log.active_base())?;
        while from <= last {
            let mut next = partition.with_log(|log| log.scrub_job(from))?;
            from = next.as_ref()?.base().next();
            while let Some(job) = next {
                next = self.scrub_step(partition, job).await;
            }
        }
        Some(())
    }

    /// Takes one throttled step, and returns the job unless it is over.
    async fn scrub_step(&self, partition: &Arc<Partition>, mut job: ScrubJob) -> Option<ScrubJob> {
        let partition = Arc::clone(partition);
        let now = self.clock.wall();
        let rate = self.scrub_rate()?;
        let step = move |partitions: &Partitions| {
            let bytes_len = job.step(rate.min(STEP_BYTES_MAX));
            partitions.faults().scrubbed_bytes.fetch_add(bytes_len, Ordering::Relaxed);
            if !job.is_done() {
                return (Some(job), bytes_len);
            }
            // Files are not missing just because the whole directory is.
            if partitions.dir().check_in_place().is_err() {
                return (None, bytes_len);
            }
            let applied = partition.with_log_for_repair(|log| log.scrubbed(job, now));
            if let Some(Err(error)) = applied {
                partitions.faults().file_failed(FileOperation::Scrub, &error);
            }
            (None, bytes_len)
        };
        let (job, bytes_len) = self.partitions.spawn_blocking("log scrubbing", step).await?;
        let pause = Duration::from_secs_f64(bytes_len.max(STEP_BYTES_MIN) as f64 / rate as f64);
        sleep(pause.min(STEP_PAUSE_MAX)).await;
        job
    }

    /// In bytes per second. `None` if scrubbing is disabled.
    fn scrub_rate(&self) -> Option<u64> {
        let key = config::key(Scope::Broker, "log.scrub.bytes.per.second")
            .expect("the key is in the table");
        let image = self.metadata.image();
        let Some(Value::Number(rate @ 1..)) = self.metadata.layers(&image).broker(key) else {
            return None;
        };
        Some(rate.unsigned_abs())
    }
}
