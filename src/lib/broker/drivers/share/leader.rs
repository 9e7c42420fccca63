//! One share-partition at its leader. Requests change it inline, and its task loads it and stores
//! each change at the coordinator. That task also writes its dead letters.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, MissedTickBehavior};

use crate::broker::coordinator::share::{
    DeadLetters, PartitionId, ShareError, SharePartition, truncate,
};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::broker::storage::partition::{Partition, PartitionOffsets};
use crate::broker::storage::watch::Waiter;
use crate::broker::telemetry::incidents::Incident;
use crate::config::share::{OffsetReset, ShareConfig};
use crate::host;
use crate::protocol::api::k78_share_fetch::AcknowledgementBatch;
use crate::protocol::api::k30004_share_state::{PartitionState, StateOperation};
use crate::types::{Clock as _, GroupId, LeaderEpoch, Offset, Tick, WallMs, backoff};

use super::ShareService;
use super::scan::LedPartition;

/// How often the task checks that its state epoch is still valid, and expires locks that no request
/// has noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A share-partition without locks or dead letters is unloaded after this long without a fetch.
const IDLE_MS_MAX: u64 = 30_000;
/// A failure to write dead letters is logged once it has lasted this long, so that leader changes
/// are not, and then at an interval.
const WARN_AFTER: Duration = Duration::from_secs(2);
const WARN_INTERVAL: Duration = Duration::from_secs(60);

/// A share-partition during one leader epoch. Its lock comes before the partition's.
pub struct ShareLeader {
    key: (GroupId, PartitionId),
    pub partition: Arc<Partition>,
    pub epoch: LeaderEpoch,
    state: Mutex<State>,
    /// Wakes the task when there is a change to store.
    changed: Notify,
    /// Wakes the task when there may be new dead letters.
    archiving: Notify,
}

#[derive(Default)]
struct State {
    loaded: Option<Loaded>,
    /// Why the task has ended.
    failure: Option<ShareError>,
    fetched_at: Tick,
    /// Fetches in order of arrival.
    queue: Vec<Arc<Waiter>>,
}

/// The state of one state epoch.
struct Loaded {
    partition: SharePartition,
    stored_sequence: i64,
    /// Nothing is acquired until this sequence is stored.
    required_sequence: i64,
    /// Acknowledgements that wait for a sequence to be stored. Dropping a sender fails its
    /// acknowledgement.
    unconfirmed: Vec<(i64, oneshot::Sender<()>)>,
}

/// A fetch's place in a share-partition's queue. The first fetch is woken when records may have
/// become available.
pub struct QueuedFetch {
    pub leader: Arc<ShareLeader>,
    waiter: Arc<Waiter>,
}

impl QueuedFetch {
    pub fn new(leader: Arc<ShareLeader>, waiter: &Arc<Waiter>) -> QueuedFetch {
        leader.state.locked().queue.push(waiter.clone());
        QueuedFetch { leader, waiter: waiter.clone() }
    }

    pub fn is_first(&self) -> bool {
        self.leader
            .state
            .locked()
            .queue
            .first()
            .is_some_and(|first| Arc::ptr_eq(first, &self.waiter))
    }
}

impl Drop for QueuedFetch {
    fn drop(&mut self) {
        let Ok(mut state) = self.leader.state.lock() else { return };
        state.queue.retain(|other| !Arc::ptr_eq(other, &self.waiter));
        if let Some(first) = state.queue.first() {
            first.wake();
        }
    }
}

impl ShareLeader {
    pub(super) fn new(
        key: (GroupId, PartitionId),
        partition: Arc<Partition>,
        epoch: LeaderEpoch,
    ) -> ShareLeader {
        ShareLeader {
            key,
            partition,
            epoch,
            state: Mutex::default(),
            changed: Notify::new(),
            archiving: Notify::new(),
        }
    }

    /// Pauses acquisitions until the coordinator has confirmed the state epoch. The group's offsets
    /// may have been reset while it was empty.
    pub fn revalidate(&self) {
        if let Some(loaded) = &mut self.state.locked().loaded {
            loaded.partition.touch();
            loaded.required_sequence = loaded.partition.sequence();
            self.changed.notify_one();
        }
    }

    /// Runs `acquire`, or returns `None` while the state is being loaded or revalidated.
    pub fn fetch<R>(
        &self,
        now: Tick,
        config: &ShareConfig,
        acquire: impl FnOnce(&mut SharePartition) -> R,
    ) -> Result<Option<R>, ShareError> {
        let mut state = self.state.locked();
        state.fetched_at = now;
        if let Some(failure) = state.failure {
            return Err(failure);
        }
        let if_ready = |loaded: &mut Loaded| {
            if loaded.stored_sequence < loaded.required_sequence {
                return None;
            }
            Some(acquire(&mut loaded.partition))
        };
        Ok(self.change(&mut state, now, config, if_ready).flatten())
    }

    /// Applies acknowledgements. The receiver completes once they are durable, and fails if the
    /// state epoch ends first.
    pub fn acknowledge(
        &self,
        now: Tick,
        config: &ShareConfig,
        member: &Arc<str>,
        batches: &[AcknowledgementBatch],
    ) -> Result<oneshot::Receiver<()>, ShareError> {
        let acknowledge = |loaded: &mut Loaded| {
            let sequence = loaded.partition.acknowledge(now, member, batches, config)?;
            Ok(loaded.when_stored(sequence))
        };
        self.change(&mut self.state.locked(), now, config, acknowledge)
            .unwrap_or(Err(ShareError::NotAcquired))
    }

    pub(super) fn update(
        &self,
        now: Tick,
        config: &ShareConfig,
        update: impl FnOnce(&mut SharePartition),
    ) {
        self.change(&mut self.state.locked(), now, config, |loaded| update(&mut loaded.partition));
    }

    fn change<R>(
        &self,
        state: &mut State,
        now: Tick,
        config: &ShareConfig,
        change: impl FnOnce(&mut Loaded) -> R,
    ) -> Option<R> {
        let loaded = state.loaded.as_mut()?;
        let before = loaded.partition.sequence();
        loaded.partition.expire_locks(now, config);
        let result = change(loaded);
        if loaded.partition.sequence() != before {
            self.changed.notify_one();
            if config.has_dead_letter_topic {
                self.archiving.notify_one();
            }
            if let Some(first) = state.queue.first() {
                first.wake();
            }
        }
        Some(result)
    }

    /// Loads and stores the state until the share-partition is idle or cannot be loaded.
    pub(super) async fn run(self: Arc<Self>, service: Arc<ShareService>) {
        let failure = loop {
            if let Err(error) = self.load(&service).await {
                break error;
            }
            let result = host::select! {
                result = self.store_changes(&service) => result,
                never = self.write_dead_letters(&service) => match never {},
            };
            match result {
                Ok(()) => return,
                Err(_) => self.state.locked().loaded = None,
            }
        };
        self.unregister(&service);
        let mut state = self.state.locked();
        state.failure = Some(failure);
        for waiter in &state.queue {
            waiter.wake();
        }
    }

    async fn load(&self, service: &Arc<ShareService>) -> Result<(), ShareError> {
        // Read the offsets first, so that a group that resets to `latest` gets the records produced
        // while the coordinator is slow.
        let offsets = self.offsets()?;
        let mut state = self.execute(service, None).await?.ok_or(ShareError::NoState)?;
        let stored_sequence = state.sequence;
        let log_epoch = LeaderEpoch::new(state.log_epoch).unwrap_or(self.epoch);
        let epoch_end = self
            .partition
            .end_of_epoch(Some(self.epoch), log_epoch)
            .map_err(|_| ShareError::FencedState)?;
        truncate(&mut state, epoch_end.map_or(self.offsets()?.log_end, |(_, end)| end).get());

        if state.start_offset < 0 {
            let start = match service.groups.share_config(&self.key.0).offset_reset {
                OffsetReset::Earliest => offsets.log_start,
                OffsetReset::Latest => offsets.high_watermark,
                OffsetReset::ByDuration(ms) => {
                    let time = service.groups.runtime.clock.wall().0.saturating_sub(ms).max(0);
                    self.offset_at(WallMs(time), offsets.high_watermark).await?
                }
            };
            // The start offset must be stored before any delivery, or the next leader could choose
            // a later one.
            state.start_offset = start.get();
            state.sequence = stored_sequence + 1;
        }

        let loaded = Loaded {
            partition: SharePartition::new(&state),
            stored_sequence,
            required_sequence: state.sequence,
            unconfirmed: Vec::new(),
        };

        let mut state = self.state.locked();
        state.loaded = Some(loaded);
        for waiter in &state.queue {
            waiter.wake();
        }
        Ok(())
    }

    fn offsets(&self) -> Result<PartitionOffsets, ShareError> {
        self.partition.offsets(Some(self.epoch)).map_err(|_| ShareError::FencedState)
    }

    async fn offset_at(&self, time: WallMs, end: Offset) -> Result<Offset, ShareError> {
        let partition = self.partition.clone();
        let lookup = move || {
            partition.with_uncached_log(|log, source| log.offset_for_time(time, end, source)).ok()
        };
        let found = spawn_blocking_isolated("an offset lookup", lookup)
            .await
            .flatten()
            .ok_or(ShareError::Storage)?;
        Ok(found.map_or(end, |found| found.offset))
    }

    /// Stores one snapshot at a time, each with all changes made since the previous one. Returns
    /// `Ok` after unloading an idle share-partition.
    async fn store_changes(
        self: &Arc<Self>,
        service: &Arc<ShareService>,
    ) -> Result<(), ShareError> {
        let mut checks = tokio::time::interval_at(Instant::now() + CHECK_INTERVAL, CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if let Some(snapshot) = self.unstored() {
                let sequence = snapshot.sequence;
                self.execute(service, Some(snapshot)).await?;
                self.mark_stored(sequence);
            }
            host::select! {
                biased;
                () = self.changed.notified() => (),
                _ = checks.tick() => {
                    self.check_leadership()?;
                    let now = service.groups.runtime.clock.tick();
                    if self.unload_if_idle(service, now) {
                        return Ok(());
                    }
                    let config = service.groups.share_config(&self.key.0);
                    self.update(now, &config, SharePartition::touch);
                }
            }
        }
    }

    /// Writes one batch of dead letters at a time, and then archives their records. A failed write
    /// is retried for as long as it takes.
    async fn write_dead_letters(&self, service: &ShareService) -> Infallible {
        let group = &self.key.0;
        let runtime = &service.groups.runtime;
        let source = LedPartition { partition: self.partition.clone(), epoch: self.epoch };
        let mut retries: u32 = 0;
        let mut warn_at = None;
        loop {
            let Some((letters, stored)) = self.dead_letters() else {
                self.archiving.notified().await;
                continue;
            };

            // Until the state is stored, another leader can deliver these records again, and a
            // member can accept them.
            if stored.await.is_err() {
                continue;
            }

            match service.write_dead_letters(group, &source, &letters).await {
                Ok(end) => {
                    self.update(
                        runtime.clock.tick(),
                        &service.groups.share_config(group),
                        |share| share.archive_dead_letters(&letters, end),
                    );
                    retries = 0;
                    warn_at = None;
                }
                Err((topic, why)) => {
                    let now = Instant::now();
                    let due = *warn_at.get_or_insert(now + WARN_AFTER);
                    if now >= due {
                        warn_at = Some(now + WARN_INTERVAL);
                        let incident = Incident::DeadLettersBlocked {
                            group: group.clone(),
                            tp: self.partition.tp().clone(),
                            topic,
                            why,
                        };
                        runtime.partitions.notices().log_incident(&incident);
                    }
                    tokio::time::sleep(backoff::SHARE_STATE.delay(retries)).await;
                    retries = retries.saturating_add(1);
                }
            }
        }
    }

    /// Returns the waiting dead letters, if there are any, and a receiver that completes once their
    /// state is stored.
    fn dead_letters(&self) -> Option<(Vec<DeadLetters>, oneshot::Receiver<()>)> {
        let mut state = self.state.locked();
        let loaded = state.loaded.as_mut()?;
        let letters = loaded.partition.dead_letters();
        if letters.is_empty() {
            return None;
        }
        let stored = loaded.when_stored(loaded.partition.sequence());
        Some((letters, stored))
    }

    fn unstored(&self) -> Option<PartitionState> {
        self.state
            .locked()
            .loaded
            .as_ref()
            .filter(|loaded| loaded.is_dirty())
            .map(|loaded| loaded.partition.snapshot())
    }

    fn mark_stored(&self, sequence: i64) {
        let State { loaded: Some(loaded), queue, .. } = &mut *self.state.locked() else { return };
        let was_paused = loaded.stored_sequence < loaded.required_sequence;
        loaded.stored_sequence = sequence;
        if was_paused {
            for waiter in queue {
                waiter.wake();
            }
        }
        loaded.confirm();
    }

    /// Retries a load or store until the coordinator decides it, or the leader epoch ends.
    async fn execute(
        &self,
        service: &Arc<ShareService>,
        state: Option<PartitionState>,
    ) -> Result<Option<PartitionState>, ShareError> {
        let group_id = self.key.0.to_string();
        let (topic_id, partition) = self.key.1;
        let operation = StateOperation {
            group_id,
            topic_id,
            partition,
            leader_epoch: self.epoch.get(),
            state,
            supports_dead_letters: true,
        };

        let mut retries: u32 = 0;
        loop {
            let result = service.execute(operation.clone()).await;
            if matches!(result, Ok(_) | Err(ShareError::FencedState | ShareError::NoState)) {
                return result;
            }
            tokio::time::sleep(backoff::SHARE_STATE.delay(retries)).await;
            retries = retries.saturating_add(1);
            self.check_leadership()?;
            if operation.state.is_none()
                && self.state.locked().is_unused(service.groups.runtime.clock.tick())
            {
                return Err(ShareError::NoState);
            }
        }
    }

    /// Succeeds while the leader epoch lasts, even if this node is isolated.
    fn check_leadership(&self) -> Result<(), ShareError> {
        self.partition
            .local_offsets(Some(self.epoch))
            .map(drop)
            .map_err(|_| ShareError::FencedState)
    }

    fn unload_if_idle(self: &Arc<Self>, service: &ShareService, now: Tick) -> bool {
        let mut state = self.state.locked();
        let is_idle = state.is_unused(now) && state.loaded.as_ref().is_some_and(Loaded::is_settled);
        if is_idle {
            state.loaded = None;
            // A fetch that found this leader a moment ago gets a retriable error.
            state.failure = Some(ShareError::FencedState);
            drop(state);
            self.unregister(service);
        }
        is_idle
    }

    fn unregister(self: &Arc<Self>, service: &ShareService) {
        let mut leaders = service.leaders.locked();
        if leaders.get(&self.key).is_some_and(|known| Arc::ptr_eq(known, self)) {
            leaders.remove(&self.key);
        }
    }
}

impl State {
    fn is_unused(&self, now: Tick) -> bool {
        self.queue.is_empty() && now.ms_since(self.fetched_at) >= IDLE_MS_MAX
    }
}

impl Loaded {
    fn is_dirty(&self) -> bool {
        self.stored_sequence < self.partition.sequence()
    }

    fn is_settled(&self) -> bool {
        !self.is_dirty()
            && self.partition.next_deadline().is_none()
            && self.partition.dead_letters().is_empty()
    }

    /// Returns a receiver that completes once `sequence` is stored.
    fn when_stored(&mut self, sequence: i64) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.unconfirmed.push((sequence, sender));
        self.confirm();
        receiver
    }

    /// Completes the acknowledgements that are stored, and forgets those whose requests have ended.
    fn confirm(&mut self) {
        for (_, sender) in self.unconfirmed.extract_if(.., |(sequence, sender)| {
            *sequence <= self.stored_sequence || sender.is_closed()
        }) {
            let _ = sender.send(());
        }
    }
}
