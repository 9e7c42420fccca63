//! Repairs damaged replicas: one task per affected partition leaves the ISR, fetches from the peers
//! and retries.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::broker::log::{DamageReport, Log, PeerRead, RepairError, RepairStage};
use crate::broker::runtime::supervisor::joined;
use crate::broker::storage::partition::{Partition, PartitionSet};
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::notices::{FileOperation, Notice};
use crate::host::JoinSet;
use crate::protocol::api::k01_fetch::FetchRequest;
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, Clock as _, Offset};

use super::Replicator;

/// How often partitions are checked for suspect segments, and the shortest backoff after a failed
/// repair.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// Failing reads trigger a check at most this often.
const POLL_EVERY_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// A repair goes ahead after this long without a controller.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(2);
/// A Fetch version that names topics by id, and still has the top-level `replica_id` field.
const FETCH_VERSION: i16 = 13;
const JOBS_MAX: usize = 2;

/// Separate limits, so that a long repair does not delay the detection of other damage.
struct Permits {
    scrubs: Semaphore,
    repairs: Semaphore,
}

impl Replicator {
    /// Starts a task for each partition that needs repair, until dropped. Also logs and counts the
    /// files that were restored without a repair.
    pub(super) async fn repair_replicas(self: Arc<Self>) {
        let permits = Arc::new(Permits {
            scrubs: Semaphore::new(JOBS_MAX),
            repairs: Semaphore::new(JOBS_MAX),
        });
        let mut tasks = JoinSet::new();
        let mut running = BTreeSet::new();
        loop {
            while let Some(ended) = tasks.try_join_next() {
                if let Some(key) = joined(ended) {
                    running.remove(&key);
                }
            }
            let damaged = self
                .partitions
                .spawn_blocking("log repair", report_restored_and_find_damaged)
                .await;
            for partition in damaged.unwrap_or_default() {
                let key = (partition.topic_id(), partition.tp().partition);
                if running.insert(key) {
                    let replicator = Arc::clone(&self);
                    let permits = Arc::clone(&permits);
                    tasks.spawn(async move {
                        replicator.repair_replica(&partition, &permits).await;
                        key
                    });
                }
            }
            if timeout(POLL_EVERY, self.partitions.faults().suspected.notified()).await.is_ok() {
                sleep(POLL_EVERY_MIN).await;
            }
        }
    }

    /// Runs until the partition is intact or gone.
    async fn repair_replica(&self, partition: &Arc<Partition>, permits: &Permits) {
        let mut known = Vec::new();
        let mut retry_at = Instant::now();
        loop {
            self.scrub_suspects(partition, permits).await;
            let is_new = self.log_damage(partition, &mut known);
            if let Some(change) = partition.resignation() {
                let _ =
                    timeout(RESIGN_TIMEOUT, self.controller.alter_partitions(vec![change])).await;
            }

            if !known.is_empty() && (is_new || Instant::now() >= retry_at) {
                let _permit = permits.repairs.acquire().await;
                let began = Instant::now();
                if let Some(Err(error)) = self.attempt_repair(partition).await {
                    self.log_failure(partition, &error);
                    retry_at = Instant::now() + (began.elapsed() * 4).min(BACKOFF_MAX);
                }
                self.log_damage(partition, &mut known);
            }

            let is_done = partition.with_log(Log::needs_repair) != Some(true);
            // Resumes replication if it was paused.
            self.partitions.replication().leaders.follow(partition);
            if is_done {
                // A coordinator may have failed to load.
                if let Some(moved) = self.partitions.moved(partition.tp().topic.as_str()) {
                    moved.notify_one();
                }
                return;
            }
            sleep(POLL_EVERY).await;
        }
    }

    async fn scrub_suspects(&self, partition: &Arc<Partition>, permits: &Permits) {
        let _permit = permits.scrubs.acquire().await;
        let partition = Arc::clone(partition);
        let now = self.clock.wall();
        let scrub = move |partitions: &Partitions| {
            if partitions.dir().check_in_place().is_err() {
                return;
            }
            if let Err(error) = partition.scrub_suspects(now) {
                partitions.faults().file_failed(FileOperation::Scrub, &error);
            }
        };
        self.partitions.spawn_blocking("log scrubbing", scrub).await;
    }

    /// Runs the repair on a blocking thread, and its peer requests on this task, so that they end
    /// with the node.
    async fn attempt_repair(&self, partition: &Arc<Partition>) -> Option<Result<(), RepairError>> {
        let (requests, mut requested) =
            mpsc::channel::<(BrokerId, Offset, oneshot::Sender<PeerRead>)>(1);
        let own = Arc::clone(partition);
        let me = self.metadata.node_id();
        let now = self.clock.wall();
        let job = self.partitions.spawn_blocking("log repair", move |partitions| {
            let read = |peer, from| {
                let (reply, replied) = oneshot::channel();
                if requests.blocking_send((peer, from, reply)).is_err() {
                    return PeerRead::Unavailable;
                }
                replied.blocking_recv().unwrap_or(PeerRead::Unavailable)
            };
            own.repair(me, now, &read, &|| partitions.checkpoint().map_err(io::Error::other))
        });
        while let Some((peer, from, reply)) = requested.recv().await {
            let read = self.read_from_peer(partition, peer, from).await;
            let _ = reply.send(read.unwrap_or(PeerRead::Unavailable));
        }
        job.await
    }

    /// Reads from any replica, which verifies the batches first.
    pub(super) async fn read_from_peer(
        &self,
        partition: &Partition,
        peer: BrokerId,
        from: Offset,
    ) -> Option<PeerRead> {
        let request = FetchRequest::for_repair(partition.tp(), partition.topic_id(), from);
        let response = self.peers.call_replica(peer, FETCH_VERSION, &request).await.ok()?;
        let read = response.responses.into_iter().next()?.partitions.into_iter().next()?;
        let batches = read.records.bytes().cloned().unwrap_or_default();
        (read.error_code == ErrorCode::None.code()).then_some(PeerRead::Verified(batches))
    }

    /// Logs and counts how the partition's damaged files differ from the `known` ones. Returns
    /// whether any is new.
    fn log_damage(&self, partition: &Partition, known: &mut Vec<DamageReport>) -> bool {
        let Some(damage) = partition.with_log(Log::damage) else { return false };
        let faults = self.partitions.faults();
        let notices = self.partitions.notices();
        let mut is_new = false;
        for new in damage.iter().filter(|new| known.iter().all(|old| old.file != new.file)) {
            faults.damaged_files.fetch_add(1, Ordering::Relaxed);
            notices.log(&Notice::Damaged(new.clone()));
            is_new = true;
        }
        let start = partition.with_log(Log::start);
        for old in known.iter().filter(|old| damage.iter().all(|new| old.file != new.file)) {
            // Retention may have deleted it instead.
            if old.offsets.as_ref().is_none_or(|offsets| Some(offsets.end) > start) {
                faults.repaired_files.fetch_add(1, Ordering::Relaxed);
                notices.log(&Notice::Repaired { file: old.file.clone() });
            }
        }
        *known = damage;
        is_new
    }

    fn log_failure(&self, partition: &Partition, error: &RepairError) {
        let notices = self.partitions.notices();
        let dir = self.partitions.dir().partition(partition.tp());
        if partition.with_log(Log::repair_stage).flatten() != Some(RepairStage::NoCopy) {
            notices.log_once(&Notice::RepairDelayed { dir, why: error.to_string() });
            return;
        }
        for damage in partition
            .with_log(Log::damage)
            .into_iter()
            .flatten()
            .filter(|damage| damage.offsets.is_some())
        {
            notices.log_once(&Notice::NoGoodCopy { damage, dir: dir.clone() });
        }
    }
}

/// Returns the partitions with suspect or damaged segments. Takes each log's list of files that
/// were restored without a repair, and logs and counts them.
fn report_restored_and_find_damaged(partitions: &Partitions) -> Vec<Arc<Partition>> {
    let mut found = Vec::new();
    for partition in partitions.activity().members(PartitionSet::Active) {
        let (needs_repair, restored) = partition
            .with_log_for_repair(|log| (log.needs_repair(), log.take_restored()))
            .unwrap_or_default();
        for file in restored {
            partitions.faults().damaged_files.fetch_add(1, Ordering::Relaxed);
            partitions.faults().repaired_files.fetch_add(1, Ordering::Relaxed);
            partitions.notices().log(&Notice::Restored { file });
        }
        if needs_repair {
            found.push(partition);
        }
    }
    found
}
