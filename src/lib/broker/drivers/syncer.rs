//! Makes appended records durable, and checkpoints the journal.
//!
//! Each *round* takes the partitions that have unsynced records. Small amounts share one frame of
//! the journal, so whatever arrives during a sync shares the next one (group commit). A partition
//! with more flushes its own segment on another thread, and delays no round.
//!
//! Producers usually answer a round's responses with as many requests. The next round *gathers*
//! them, because a producer's pipelined requests would otherwise stay split between two rounds.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

use crate::broker::log::{CheckpointReason, JournalError, JournalFrame, Log, SyncPlan, SyncPoint};
use crate::broker::runtime::supervisor::Supervisor;
use crate::broker::state::metadata::Metadata;
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partition::Partition;
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::notices::FileOperation;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::host::{self, Instant};
use crate::types::{Clock as _, SystemClock, backoff};

/// A frame of this size takes no further partition.
const FRAME_BYTES_MAX: usize = 4 << 20;
/// A commit runs on the async worker only for a frame up to this size, and only after
/// [`INLINE_AFTER_ROUNDS`] rounds that each served one request within [`INLINE_TIME_MAX`].
const INLINE_BYTES_MAX: usize = 32 << 10;
const INLINE_AFTER_ROUNDS: u32 = 8;
const INLINE_TIME_MAX: Duration = Duration::from_millis(1);
/// A round gathers for at most one part in this many of the last commit's time. With a longer wait,
/// two rounds are faster, because the disk then works while the requests are handled.
const GATHERING_PARTS: u32 = 4;
const GATHERING_TIME_MAX: Duration = Duration::from_millis(1);
/// After a miss, at most this many rounds start without gathering.
const SKIPPED_ROUNDS_MAX: u32 = 1024;
/// A checkpoint runs this many flushes at once. A commit of the journal waits for the disk behind them.
const CHECKPOINT_FLUSHES_MAX: usize = 2;
/// The lower bound of the configured interval between checkpoints.
const CHECKPOINT_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The tasks that sync a node's logs. Each method runs until dropped.
pub struct Syncer {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub partitions: Partitions,
    pub flushes: Flushes,
    pub supervisor: Supervisor,
    /// Notified when a file of the journal is full.
    pub journal_full: Notify,
}

/// The partitions that share a frame of the journal.
struct Round {
    frame: JournalFrame,
    journaled: Vec<(Arc<Partition>, SyncPoint)>,
    /// How many requests wait for them.
    requests_count: usize,
}

impl Round {
    fn serves_one_request(&self) -> bool {
        self.requests_count <= 1
            && self.frame.bytes_len() <= INLINE_BYTES_MAX
            && !self.frame.has_new_directory()
    }
}

/// What a commit says about the next round.
#[derive(Clone, Copy, Default)]
struct Committed {
    /// Whether it was quick, it served one request, and nothing was appended meanwhile.
    was_serial: bool,
    /// The queue's count of waits once each one that the commit ended has a successor. `None` if it
    /// ended none.
    expected_waits_count: Option<u64>,
}

/// Decides which rounds gather. A miss only delays requests, so it makes the attempts rarer.
#[derive(Clone, Copy, Default)]
struct Gathering {
    /// How many rounds the last miss skipped, less what the hits since have made up for.
    penalty: u32,
    skips_left: u32,
}

impl Gathering {
    /// Calls `gather` unless this round is skipped. It returns whether all requests came in time.
    fn attempt(&mut self, gather: impl FnOnce() -> bool) {
        if self.skips_left > 0 {
            self.skips_left -= 1;
        } else if gather() {
            self.penalty /= 2;
        } else {
            self.penalty = (self.penalty * 4).clamp(1, SKIPPED_ROUNDS_MAX);
            self.skips_left = self.penalty;
        }
    }
}

impl Syncer {
    /// Runs a round whenever a partition has unsynced records.
    ///
    /// On a fast disk, waking another thread and being woken by it takes half as long as the sync.
    /// While requests come one at a time, the commit therefore blocks this worker instead.
    pub async fn rounds(self: Arc<Self>) {
        let may_block = host::has_spare_worker();
        let mut serial_count = 0;
        let mut gathering = Gathering::default();
        loop {
            self.partitions.sync_queue().filled().await;
            let round = self.plan();
            let is_inline = round.journaled.is_empty()
                || (may_block && serial_count >= INLINE_AFTER_ROUNDS && round.serves_one_request());
            let was_serial;
            (was_serial, gathering) = if is_inline {
                (self.commit(round).was_serial, gathering)
            } else {
                let this = Arc::clone(&self);
                let drain = move || (this.commit_until_idle(round, &mut gathering), gathering);
                self.supervisor.spawn_blocking("a journal commit", drain).await.unwrap_or_default()
            };
            serial_count = if was_serial { serial_count.saturating_add(1) } else { 0 };
        }
    }

    /// Commits rounds until the queue is empty. Blocks. Returns whether one serial round was all.
    fn commit_until_idle(self: &Arc<Self>, first: Round, gathering: &mut Gathering) -> bool {
        let queue = self.partitions.sync_queue();
        let mut committed = self.commit(first);
        if committed.was_serial {
            return true;
        }
        loop {
            // A simulation has one thread, so no request could arrive during the wait.
            if let Some(count) = committed.expected_waits_count
                && !committed.was_serial
                && !host::is_simulated()
            {
                let timeout = (queue.last_commit_time() / GATHERING_PARTS).min(GATHERING_TIME_MAX);
                gathering.attempt(|| queue.gather(count, timeout));
            }
            if queue.is_empty() {
                return false;
            }
            committed = self.commit(self.plan());
        }
    }

    /// Copies the queued partitions' records into a frame, and starts the flushes of the others.
    fn plan(self: &Arc<Self>) -> Round {
        let now = self.clock.wall();
        let frame = self.partitions.journal().begin_frame();
        let mut round = Round { frame, journaled: Vec::new(), requests_count: 0 };
        while round.frame.bytes_len() < FRAME_BYTES_MAX
            && let Some(partition) = self.partitions.sync_queue().pop()
        {
            let (plan, requests_count) = partition.plan_sync(&mut round.frame, now);
            match plan {
                Some(SyncPlan::Journal(point)) => {
                    #[cfg(test)]
                    if PlantedBug::AcknowledgedBeforeSync.is_planted() {
                        partition.finish_sync(self.clock.tick(), Some(point));
                    }
                    round.requests_count += requests_count;
                    round.journaled.push((partition, point));
                }
                Some(SyncPlan::Flush) => self.flush(partition),
                None => _ = partition.finish_sync(self.clock.tick(), None),
            }
        }
        round
    }

    /// Syncs a round's frame. Blocks.
    fn commit(self: &Arc<Self>, round: Round) -> Committed {
        let serves_one_request = round.serves_one_request();
        let journal = self.partitions.journal();
        let began = Instant::now();
        let (committed, is_full) = self.flushes.watched(|| journal.commit(round.frame));
        let time = began.elapsed();
        if round.journaled.is_empty() {
            return Committed::default();
        }
        if is_full {
            self.journal_full.notify_one();
        }
        if let Err(error @ JournalError::Io(_)) = &committed {
            self.partitions.faults().file_failed(FileOperation::Journal, error);
        }

        let tick = self.clock.tick();
        let queue = self.partitions.sync_queue();
        let waits_count = queue.waits_count();
        let mut ended_count = 0;
        for (partition, point) in round.journaled {
            if committed.is_ok() {
                ended_count += partition.finish_sync(tick, Some(point)) as u64;
            } else {
                self.flush(partition);
            }
        }
        queue.set_last_commit_time(time);
        Committed {
            was_serial: serves_one_request && time <= INLINE_TIME_MAX && queue.is_empty(),
            expected_waits_count: (ended_count > 0).then_some(waits_count + ended_count),
        }
    }

    /// Syncs a partition by flushing its own files, in the background.
    fn flush(&self, partition: Arc<Partition>) {
        let Some(end) = partition.with_log(Log::end) else { return };
        let flush = self.flushes.begin(&partition, end, self.clock.wall());
        let clock = self.clock.clone();
        self.supervisor.spawn("a log flush", async move {
            if !flush.succeeds().await {
                tokio::time::sleep(backoff::TRANSIENT_FAILURE).await;
            }
            partition.finish_sync(clock.tick(), None);
        });
    }

    /// Checkpoints each file of the journal that is full, and the active one at an interval.
    pub async fn checkpoints(self: Arc<Self>) {
        // A separate queue, so that a request's flush does not wait behind thousands of these.
        let flushes = Flushes::with_threads(self.supervisor.clone(), CHECKPOINT_FLUSHES_MAX);
        loop {
            let interval = Duration::from_millis(self.metadata.config().flush_checkpoint_ms);
            let interval = interval.max(CHECKPOINT_INTERVAL_MIN);
            let filled = tokio::time::timeout(interval, self.journal_full.notified()).await;
            let reason = filled.map_or(CheckpointReason::Periodic, |()| CheckpointReason::Full);
            let is_done = self.checkpoint(reason, &flushes).await;
            if !is_done {
                tokio::time::sleep(backoff::TRANSIENT_FAILURE).await;
            }
        }
    }

    /// Flushes the partitions of the journal's closed file and retires it. Returns `false` if the
    /// file is still needed.
    async fn checkpoint(&self, reason: CheckpointReason, flushes: &Flushes) -> bool {
        let begin = move |partitions: &Partitions| partitions.journal().begin_checkpoint(reason);
        let begun = self.partitions.spawn_blocking("a journal checkpoint", begin).await;
        let Some(journaled) = begun.flatten() else { return true };

        let table = self.partitions.table();
        let mut started = Vec::with_capacity(journaled.len());
        for tp in &journaled {
            #[cfg(test)]
            if PlantedBug::JournalRetiredEarly.is_planted() {
                continue;
            }
            let topic = table.topic(tp.topic.as_str());
            let partition = topic.and_then(|topic| topic.partition(tp.partition.get()));
            if let Some(partition) = partition
                && let Some(end) = partition.with_log(Log::end)
            {
                started.push((partition, flushes.begin(partition, end, self.clock.wall())));
            }
        }
        let mut is_flushed = true;
        for (partition, flush) in started {
            let has_succeeded = flush.succeeds().await;
            let is_deleted = partition.with_log(|_| ()).is_none();
            is_flushed &= has_succeeded || is_deleted;
        }
        // A partition that is offline after a panic has no log either, but still needs its records.
        if !is_flushed || self.partitions.activity().has_panicked() {
            return false;
        }

        let retire = move |partitions: &Partitions| partitions.journal().retire(reason);
        match self.partitions.spawn_blocking("a journal checkpoint", retire).await {
            Some(Err(error)) => {
                self.partitions.faults().file_failed(FileOperation::Journal, &error);
                false
            }
            Some(Ok(())) | None => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of these rounds gather, if each attempt has this result.
    fn attempts_in(gathering: &mut Gathering, rounds_count: usize, is_hit: bool) -> usize {
        let mut attempts_count = 0;
        for _ in 0..rounds_count {
            gathering.attempt(|| {
                attempts_count += 1;
                is_hit
            });
        }
        attempts_count
    }

    #[test]
    fn gathering_becomes_rare_while_it_misses_and_returns_once_it_hits() {
        let mut gathering = Gathering::default();
        assert_eq!(attempts_in(&mut gathering, 100, true), 100);
        assert_eq!(attempts_in(&mut gathering, 10_000, false), 15);
        attempts_in(&mut gathering, SKIPPED_ROUNDS_MAX as usize, true);
        assert_eq!(attempts_in(&mut gathering, 100, true), 100);
    }
}
