//! The table of this node's partitions. They are opened at startup, reconciled with each metadata
//! image, and closed at shutdown.

mod checkpoints;
mod journal;
mod maintenance;
mod reserve;
mod start_markers;
mod startup;
mod table;
#[cfg(test)]
mod tests;
mod unopened;

pub use startup::{Deletions, IncompleteLogs};
pub use table::{Table, Topic};

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

use tokio::sync::Notify;

use crate::broker::controller::{self, ClusterImage};
use crate::broker::error::PartitionsError;
use crate::broker::log::{
    DataDir, DataDirError, Journal, Log, LogConfig, LogError, Offsets, RecoveryParams, Removal,
    Shutdown,
};
use crate::broker::partition::{active_brokers, assignment_of};
use crate::broker::replica::{LogOffsets, Replica, ReplicaConfig};
use crate::broker::runtime::lock::{MutexExt as _, poisoned};
use crate::broker::runtime::pool::cores_count;
use crate::broker::runtime::supervisor::BackgroundJob;
use crate::broker::telemetry::notices::{FileOperation, LogOperation, Notices};
use crate::broker::telemetry::watchdog::Watchdog;
use crate::config::{BrokerConfig, Layers, Settings, TopicConfig};
use crate::host::{HashMap, Instant};
use crate::types::files::OPENING;
use crate::types::{
    BrokerEpoch, BrokerId, Clock, Offset, PartitionIndex, Tick, TopicId, TopicName, TopicPartition,
};

use super::faults::StorageFaults;
use super::partition::SyncQueue;
use super::partition::{Activity, Partition, ReplicaOffsets};
use super::replication::Replication;
use super::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use checkpoints::{CheckpointedOffsets, Checkpoints, DirectoryScan};
use unopened::{Cause, Unopened};

/// Newly opened partitions, by topic id and index.
type Opened = HashMap<(TopicId, i32), Arc<Partition>>;

/// All partitions of this node. Clones share their state.
#[derive(Clone)]
pub struct Partitions {
    shared: Arc<Shared>,
}

struct Shared {
    me: BrokerId,
    dir: Arc<DataDir>,
    table: RwLock<Arc<Table>>,
    replication: Replication,
    /// For each coordinator topic, a signal that its leaders may have changed.
    leader_changes: [(&'static str, Notify); 2],
    /// Deleted topics whose committed offsets the group coordinators have not removed yet.
    deleted_topics: Mutex<Vec<(TopicName, TopicId)>>,
    /// The renamed directories of removed partitions. Deleting large ones is slow, so a background
    /// task does it.
    removals: Mutex<Vec<Removal>>,
    removable: Notify,
    /// Notified by a partition that has unflushed closed segments.
    rolled: Arc<Notify>,
    checkpoints: Checkpoints,
    journal: Arc<Journal>,
    syncs: Arc<SyncQueue>,
    notices: Arc<Notices>,
    faults: Arc<StorageFaults>,
    watchdog: Arc<Watchdog>,
    activity: Arc<Activity>,
    /// Written under `reconciled`.
    unopened: Mutex<Unopened>,
    memory_bytes: usize,
    /// Held during a reconciliation, so that only one at a time touches the disk.
    reconciled: Mutex<Reconciled>,
}

/// The metadata that the partitions were last reconciled with. Comparing against it lets unchanged
/// topics be skipped.
#[derive(Default)]
struct Reconciled {
    image: ClusterImage,
    active: BTreeMap<BrokerId, BrokerEpoch>,
    node: Option<BrokerConfig>,
    /// The dynamic configs of this broker and of the cluster.
    layers: (Settings, Settings),
    fixed: Settings,
    /// Set at shutdown. Later metadata is ignored until the next start.
    is_closed: bool,
}

/// How a topic differs from its [`Reconciled`] state.
struct TopicChange<'a> {
    topic: &'a Arc<controller::Topic>,
    /// The indexes of the changed partitions, in ascending order.
    indexes: Vec<usize>,
    /// The new log config, if it may have changed.
    config: Option<Arc<LogConfig>>,
}

/// A replica that is assigned to this node and is not open.
struct MissingReplica<'a> {
    topic: &'a controller::Topic,
    index: PartitionIndex,
    partition: &'a controller::Partition,
    config: Arc<LogConfig>,
}

impl MissingReplica<'_> {
    fn tp(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.name.clone(), partition: self.index }
    }
}

/// The state to reconcile the partitions with.
pub struct ReconcileTarget<'a> {
    /// The cluster metadata.
    pub image: &'a ClusterImage,
    /// The node's config layers.
    pub layers: Layers<'a>,
    /// The node's clock.
    pub clock: &'a dyn Clock,
}

impl ReconcileTarget<'_> {
    fn log_config(&self, settings: &Settings, producer_expiry_ms: i64) -> Arc<LogConfig> {
        Arc::new(LogConfig { topic: TopicConfig::read(&self.layers, settings), producer_expiry_ms })
    }
}

impl Reconciled {
    /// Stores the config layers if they are new or have changed, and returns whether it did.
    fn update_layers(&mut self, layers: &Layers<'_>) -> bool {
        let has_changed = self.node.is_none()
            || self.layers.0 != *layers.node
            || self.layers.1 != *layers.cluster;
        if has_changed {
            self.fixed = layers.fixed.clone();
            self.layers = (layers.node.clone(), layers.cluster.clone());
        }
        has_changed
    }

    /// Returns the topics that `image` no longer has.
    fn deleted_in(&self, image: &ClusterImage) -> Vec<TopicId> {
        let changed = image.topics_changed_since(&self.image);
        let ids = changed.filter_map(|name| Some(self.image.topic(name.as_str())?.id));
        ids.filter(|id| image.topic_by_id(*id).is_none()).collect()
    }

    /// Returns the topics of `image` that are new, changed or `retried`, in name order.
    fn changed_in<'a>(
        &self,
        image: &'a ClusterImage,
        retried: impl Iterator<Item = TopicId>,
    ) -> Vec<&'a Arc<controller::Topic>> {
        let mut names: BTreeSet<&TopicName> = image.topics_changed_since(&self.image).collect();
        names.extend(retried.filter_map(|id| Some(&image.topic_by_id(id)?.name)));
        names.into_iter().filter_map(|name| image.topic(name.as_str())).collect()
    }

    /// Computes the log config of a topic from the reconciled broker configs.
    fn log_config(&self, topic: &controller::Topic) -> Arc<LogConfig> {
        let node = &self.layers.0;
        let cluster = &self.layers.1;
        let layers = Layers { node, cluster, fixed: &self.fixed };
        let expiry = self.node.as_ref().map_or(i64::MAX, |node| node.producer_expiry_ms);
        Arc::new(LogConfig {
            topic: TopicConfig::read(&layers, &topic.settings),
            producer_expiry_ms: expiry,
        })
    }
}

impl Partitions {
    /// Creates an empty table for a data directory. No partition is opened yet.
    pub fn new(me: BrokerId, dir: Arc<DataDir>) -> Partitions {
        let notices = Arc::new(Notices::for_node(me));
        let activity = Arc::<Activity>::default();
        let shared = Shared {
            me,
            checkpoints: Checkpoints::new(Arc::clone(&dir), Arc::clone(&activity)),
            journal: Arc::new(Journal::new(dir.path())),
            syncs: Arc::default(),
            faults: Arc::new(StorageFaults::new(Arc::clone(&notices))),
            notices,
            watchdog: Arc::default(),
            dir,
            table: RwLock::default(),
            replication: Replication::default(),
            leader_changes: [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].map(|topic| (topic, Notify::new())),
            deleted_topics: Mutex::default(),
            removals: Mutex::default(),
            removable: Notify::new(),
            rolled: Arc::default(),
            activity,
            unopened: Mutex::default(),
            memory_bytes: crate::os::usable_memory(),
            reconciled: Mutex::default(),
        };
        Partitions { shared: Arc::new(shared) }
    }

    /// Returns the partitions by the periodic jobs that concern them.
    pub(crate) fn activity(&self) -> &Activity {
        &self.shared.activity
    }

    /// Returns the current snapshot of the table.
    pub fn table(&self) -> Arc<Table> {
        Arc::clone(&self.shared.table.read().unwrap_or_else(poisoned))
    }

    /// Returns the node's warning log.
    pub fn notices(&self) -> &Notices {
        &self.shared.notices
    }

    /// The same log, for a part that needs no access to partitions.
    pub(crate) fn shared_notices(&self) -> Arc<Notices> {
        Arc::clone(&self.shared.notices)
    }

    /// The data directory.
    pub(crate) fn dir(&self) -> &DataDir {
        &self.shared.dir
    }

    /// Runs a storage job on a blocking thread. If it panics, the node stops.
    pub(crate) fn spawn_blocking<T: Send + 'static>(
        &self,
        name: &'static str,
        job: impl FnOnce(&Partitions) -> T + Send + 'static,
    ) -> BackgroundJob<T> {
        let partitions = self.clone();
        self.faults().supervisor().spawn_blocking(name, move || job(&partitions))
    }

    /// Returns the handler of storage errors.
    pub(crate) fn faults(&self) -> &StorageFaults {
        &self.shared.faults
    }

    /// Returns the metadata applier's progress counter. A reconciliation advances it for each
    /// partition.
    pub(crate) fn watchdog(&self) -> &Arc<Watchdog> {
        &self.shared.watchdog
    }

    /// Returns the state that the partitions share with the replica fetchers.
    pub fn replication(&self) -> &Replication {
        &self.shared.replication
    }

    /// Returns the signal that a leader of a coordinator topic may have changed, or `None` for any
    /// other topic.
    pub fn moved(&self, topic: &str) -> Option<&Notify> {
        self.shared.leader_changes.iter().find(|(name, _)| *name == topic).map(|(_, moved)| moved)
    }

    /// Tells all partitions whether this node is isolated, in which case other nodes may have taken
    /// over as leaders.
    pub fn set_isolated(&self, tick: Tick, is_isolated: bool) {
        for partition in self.table().partitions() {
            partition.set_isolated(tick, is_isolated);
        }
        // A coordinator that could not load during the isolation tries again.
        for (_, moved) in &self.shared.leader_changes {
            moved.notify_one();
        }
    }

    /// Signals that a leader of `topic` may have changed, if it is a coordinator topic.
    fn notify_leader_change(&self, topic: &str) {
        if let Some(moved) = self.moved(topic) {
            moved.notify_one();
        }
    }

    /// Returns the topics that were deleted since the previous call.
    pub fn take_gone(&self) -> Vec<(TopicName, TopicId)> {
        std::mem::take(&mut *self.deleted_topics())
    }

    fn deleted_topics(&self) -> MutexGuard<'_, Vec<(TopicName, TopicId)>> {
        self.shared.deleted_topics.locked()
    }

    /// Waits until there are files to delete, and returns them. The next start finds any that the
    /// caller does not delete.
    pub async fn removals(&self) -> Vec<Removal> {
        loop {
            let removals = std::mem::take(&mut *self.shared.removals.locked());
            if !removals.is_empty() {
                return removals;
            }
            self.shared.removable.notified().await;
        }
    }

    /// Queues files for [`Partitions::removals`].
    pub fn remove_later(&self, removals: impl IntoIterator<Item = Removal>) {
        self.shared.removals.locked().extend(removals);
        self.shared.removable.notify_one();
    }

    /// Logs the cause of a failed read, which clients see only as a storage error, and wakes the
    /// repair task.
    pub(crate) fn report_read_error(&self, partition: &Partition, error: &std::io::Error) {
        use std::io::ErrorKind::{NotFound, ResourceBusy, UnexpectedEof};
        self.shared.faults.suspected.notify_one();
        // The repair task logs damage, with the file and the offsets.
        if !matches!(error.kind(), NotFound | ResourceBusy | UnexpectedEof) {
            self.shared.faults.failed(partition.tp(), LogOperation::Read, error);
        }
    }

    /// Opens all replicas that the image assigns to this node. Blocks. Call it once, before
    /// [`Partitions::follow`].
    ///
    /// Returns the logs that have lost committed records. The controller must learn of
    /// them before this node may lead. Every start finds them again until
    /// [`Partitions::checkpoint_watermarks`] has run.
    pub fn open(
        &self,
        wanted: &ReconcileTarget<'_>,
        removed: &Deletions,
    ) -> Result<IncompleteLogs, PartitionsError> {
        self.shared.dir.check_maps()?;
        let loan = self.shared.dir.reserve().lend();
        self.shared.dir.mark_opening();
        self.shared.dir.drop_outdated_manifests()?;
        self.recover_journal(wanted.clock.wall())?;
        let mut checkpointed = self.shared.checkpoints.read(&self.shared.notices)?;
        let mut scan = self.scan_directories(wanted, &checkpointed, removed)?;
        self.shared.checkpoints.remove_absent(&mut checkpointed, &scan)?;
        self.shared.checkpoints.apply_start_markers(&mut checkpointed, &scan)?;
        let node = self.shared.me.get();
        let partitions = scan.present.len();
        let began = Instant::now();

        if partitions != 0 && checkpointed.shutdown != Shutdown::Clean {
            let page_cache_lost = checkpointed.shutdown == Shutdown::PowerLost;
            tracing::info!(
                target: "klog::broker", node, partitions, page_cache_lost,
                "recovering logs after an unclean shutdown"
            );
        }

        let changed = self.reconcile(wanted, &checkpointed, Some(&scan));
        let skipped = self.skipped_at_startup();
        scan.present.retain(|tp| !skipped.contains(tp));
        scan.missing.retain(|tp| !skipped.contains(tp));
        match changed {
            // On a full disk, new partitions can wait. The node must be running for an operator to
            // delete a topic.
            Err(PartitionsError::Log(LogError::Io { source, .. }))
                if crate::os::is_disk_full(&source) && self.has_opened(&scan) => {}
            changed => changed?,
        }

        self.sync_recovered()?;
        let elapsed_ms = began.elapsed().as_millis() as u64;
        tracing::info!(target: "klog::broker", node, partitions, elapsed_ms, "loaded logs");
        self.fix_invalid_starts(&checkpointed)?;
        let short = self.find_incomplete(wanted.image, &checkpointed, &scan);

        if checkpointed.shutdown == Shutdown::PowerLost && !skipped.is_empty() {
            // The skipped logs are not recovered, so the next start must assume a power failure
            // too.
            let _ = std::fs::remove_file(self.shared.dir.path().join(OPENING));
        } else {
            self.shared.dir.begin()?;
        }
        drop(loan);
        self.resize_reserve();
        Ok(IncompleteLogs { short })
    }

    /// Reconciles the partitions with an image. Blocks while directories are created or renamed.
    ///
    /// An error does not stop the rest of the work. The next call retries the partitions that could
    /// not be opened.
    pub fn follow(&self, target: &ReconcileTarget<'_>) -> Result<(), PartitionsError> {
        let mut changed = self.reconcile(target, &CheckpointedOffsets::empty(), None);
        // A deletion may have freed memory.
        if self.has_unopened(Cause::NoMemory) && self.free_capacity(target.image) > 0 {
            changed = self.reconcile(target, &CheckpointedOffsets::empty(), None);
        }
        // An error that affects the whole data directory is logged by the disk health check.
        if let Err(PartitionsError::Log(error)) = &changed {
            self.shared.faults.file_failed(FileOperation::Reconcile, error);
        }
        changed
    }

    /// Opens, updates and removes partitions to match `target`. `found` is what the data directory
    /// holds, at startup only.
    fn reconcile(
        &self,
        target: &ReconcileTarget<'_>,
        checkpointed: &CheckpointedOffsets,
        found: Option<&DirectoryScan>,
    ) -> Result<(), PartitionsError> {
        let mut reconciled = self.shared.reconciled.locked();
        if reconciled.is_closed {
            return Ok(());
        }

        self.remove_unassigned(target.image);
        let deleted = reconciled.deleted_in(target.image);
        let changed = self.diff(&mut reconciled, target);
        let old = self.table();
        self.delete_replaced_topics(&changed, &old);
        let mut missing = self.find_missing(&changed, &old, &reconciled);
        self.defer_excess(&mut missing, target.image, checkpointed, found);
        let (opened, mut outcome) =
            self.open_missing(&missing, &old, &reconciled, target.clock, checkpointed);
        self.record_attempts(&missing, &opened);
        let removed = self.update_table(&deleted, &changed, &opened, &old);
        let table = self.table();
        let tick = target.clock.tick();
        for change in &changed {
            let Some(entry) = table.topic_by_id(change.topic.id) else { continue };
            self.apply_change(entry, change, &reconciled, target.image, tick);
            self.notify_leader_change(change.topic.name.as_str());
        }

        if !self.deleted_topics().is_empty() {
            self.notify_leader_change(OFFSETS_TOPIC);
        }

        // If a directory cannot be renamed, the next start treats it as a stray. The others are
        // still deleted.
        for partition in &removed {
            self.shared.checkpoints.deleted(&partition.tp().topic);
        }

        for partition in &removed {
            self.shared.watchdog.step();
            let deleted = self.delete_replica(partition, target);
            outcome = outcome.and(deleted.map_err(PartitionsError::from));
        }
        outcome
    }

    /// Gives the open replicas of a topic their new config and assignment.
    fn apply_change(
        &self,
        entry: &Topic,
        change: &TopicChange<'_>,
        reconciled: &Reconciled,
        image: &ClusterImage,
        tick: Tick,
    ) {
        let TopicChange { topic, indexes, config } = change;
        for (i, partition) in entry.partitions.iter().enumerate() {
            let Some(partition) = partition else { continue };
            self.shared.watchdog.step();
            if let Some(config) = config {
                partition.configure(tick, config);
            }
            if indexes.binary_search(&i).is_ok()
                && let Some(state) = topic.partitions.get(i)
            {
                let index = partition.tp().partition;
                if let Some(epoch) = image.annotations().unclean_epoch(topic.id, index) {
                    partition.set_unclean_epoch(epoch);
                }
                if let Some(trim) = image.annotations().trim(topic.id, index) {
                    partition.set_trim(trim);
                }
                partition.assigned(tick, assignment_of(state, &reconciled.active));
                self.shared.replication.leaders.follow(partition);
            }
        }
    }

    /// Deletes a replica that is no longer assigned to this node. One that has missed an unclean
    /// election becomes a stray instead, because it may have committed records that the remaining
    /// replicas lack.
    fn delete_replica(
        &self,
        partition: &Partition,
        target: &ReconcileTarget<'_>,
    ) -> Result<(), LogError> {
        let tp = partition.tp();
        let log = partition.take_log();
        // The partition still names this node as its leader. Its coordinator learns of the removal
        // from the missing log.
        self.notify_leader_change(tp.topic.as_str());
        let Some(log) = log else { return Ok(()) };
        let unclean_epoch = target.image.annotations().unclean_epoch(log.topic_id(), tp.partition);
        if log.start() < log.end() && unclean_epoch.is_some_and(|epoch| partition.predates(epoch)) {
            let closed = log.close(target.clock.wall());
            self.rename_as_stray(&self.shared.dir.partition(tp))?;
            return closed;
        }
        let removal = log.delete()?;
        self.remove_later([removal]);
        Ok(())
    }

    /// Deletes the logs of topics that were deleted and created again since the last
    /// reconciliation. The new logs need their directory names.
    fn delete_replaced_topics(&self, changed: &[TopicChange<'_>], old: &Table) {
        let earlier = changed.iter().filter_map(|changed| {
            old.topic(changed.topic.name.as_str()).filter(|old| old.id != changed.topic.id)
        });
        let mut removals = Vec::new();
        for topic in earlier {
            self.shared.checkpoints.deleted(&topic.name);
            for partition in topic.partitions.iter().flatten() {
                self.shared.watchdog.step();
                let Some(log) = partition.take_log() else { continue };
                // A directory that stays is recognized by its topic id when its name is needed, or
                // by the next start.
                if let Ok(removal) = log.delete() {
                    removals.push(removal);
                }
            }
        }
        self.remove_later(removals);
    }

    /// Returns the topics that differ between `reconciled` and `target`, and updates `reconciled`.
    fn diff<'a>(
        &self,
        reconciled: &mut Reconciled,
        target: &ReconcileTarget<'a>,
    ) -> Vec<TopicChange<'a>> {
        let active = active_brokers(target.image);
        let brokers_changed = reconciled.active != active;
        let mut retriable = self.retriable(target.image);
        reconciled.active = active;
        let config_changed = reconciled.update_layers(&target.layers);
        let node = match reconciled.node.take() {
            Some(node) if !config_changed => node,
            Some(_) | None => BrokerConfig::read(&target.layers),
        };
        let topics = if brokers_changed || config_changed {
            target.image.topics().collect()
        } else {
            reconciled.changed_in(target.image, retriable.keys().copied())
        };
        let mut changed = Vec::new();
        for topic in topics {
            let before = reconciled.image.topic_by_id(topic.id);
            let retried = retriable.remove(&topic.id).unwrap_or_default();
            let mut indexes = Vec::new();
            for (i, partition) in topic.partitions.iter().enumerate() {
                let old = before.and_then(|before| before.partitions.get(i));
                let is_same = old.is_some_and(|old| Arc::ptr_eq(old, partition));
                if brokers_changed || retried.contains(&i) || !is_same {
                    indexes.push(i);
                }
            }

            let has_same_overrides = before.is_some_and(|before| before.settings == topic.settings);
            let config = if config_changed || !has_same_overrides {
                Some(target.log_config(&topic.settings, node.producer_expiry_ms))
            } else {
                None
            };
            changed.push(TopicChange { topic, indexes, config });
        }

        reconciled.image = target.image.clone();
        reconciled.node = Some(node);
        changed
    }

    /// Publishes a new table with the `opened` partitions and without those that are no longer
    /// assigned here. Returns the removed ones.
    fn update_table(
        &self,
        deleted: &[TopicId],
        changed: &[TopicChange<'_>],
        opened: &Opened,
        old: &Table,
    ) -> Vec<Arc<Partition>> {
        let mut unassigned = Vec::new();
        let mut entries = Vec::new();
        for TopicChange { topic, .. } in changed {
            let before = old.topic_by_id(topic.id);
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (index, partition) in (0..).zip(&topic.partitions) {
                let present = before
                    .and_then(|before| before.partition(index))
                    .or_else(|| opened.get(&(topic.id, index)));
                if partition.replicas.contains(&self.shared.me) {
                    partitions.push(present.cloned());
                } else {
                    partitions.push(None);
                    unassigned.extend(present.cloned());
                }
            }

            if !before.is_some_and(|before| are_same_replicas(&before.partitions, &partitions)) {
                entries.push(Topic { name: topic.name.clone(), id: topic.id, partitions });
            }
        }

        if entries.is_empty() && deleted.is_empty() {
            return unassigned;
        }

        let mut new = old.clone();
        for id in deleted {
            if let Some(topic) = new.remove(*id) {
                self.deleted_topics().push((topic.name.clone(), *id));
                unassigned.extend(topic.partitions.iter().flatten().cloned());
            }
        }

        for entry in entries {
            new.insert(entry);
        }
        *self.shared.table.write().unwrap_or_else(poisoned) = Arc::new(new);
        unassigned
    }

    /// Returns the replicas of changed partitions that are assigned to this node and should be
    /// opened.
    fn find_missing<'a>(
        &self,
        changed: &[TopicChange<'a>],
        old: &Table,
        reconciled: &Reconciled,
    ) -> Vec<MissingReplica<'a>> {
        let mut missing = Vec::new();
        for TopicChange { topic, indexes, config } in changed {
            let topic = *topic;
            let before = old.topic_by_id(topic.id);
            let mut shared = config.clone();
            for index in indexes.iter().filter_map(|i| PartitionIndex::new(i32::try_from(*i).ok()?))
            {
                let Some(partition) =
                    topic.partition(index).filter(|it| it.replicas.contains(&self.shared.me))
                else {
                    continue;
                };
                let is_open = before.is_some_and(|before| before.partition(index.get()).is_some());
                if !is_open
                    && self.unopened_cause(&(topic.id, index)) != Some(Cause::SkippedAtStartup)
                {
                    let config =
                        Arc::clone(shared.get_or_insert_with(|| reconciled.log_config(topic)));
                    missing.push(MissingReplica { topic, index, partition, config });
                }
            }
        }
        missing
    }

    /// Opens logs, several at a time, and returns those that opened.
    fn open_missing(
        &self,
        missing: &[MissingReplica<'_>],
        old: &Arc<Table>,
        reconciled: &Reconciled,
        clock: &dyn Clock,
        checkpointed: &CheckpointedOffsets,
    ) -> (Opened, Result<(), PartitionsError>) {
        // Return before the checkpoints are touched: a mere leader change must not wait for them to
        // be written.
        if missing.is_empty() {
            return (Opened::default(), Ok(()));
        }

        let topics = missing.iter().map(|missing| &missing.topic.name);
        if let Err(error) = self.shared.checkpoints.remove_stale_entries(topics, old) {
            return (Opened::default(), Err(error.into()));
        }

        if let Err(error) = self.withdraw_from_journal(missing.iter().map(MissingReplica::tp)) {
            return (Opened::default(), Err(error.into()));
        }

        let workers = cores_count().min(missing.len());
        let next = AtomicUsize::new(0);
        let opened = Mutex::new(Opened::default());
        let work = || -> Result<(), PartitionsError> {
            let mut outcome = Ok(());
            while let Some(replica) = missing.get(next.fetch_add(1, Ordering::Relaxed)) {
                match self.open_replica(replica, reconciled, clock, checkpointed) {
                    Ok(partition) => {
                        opened.locked().insert((replica.topic.id, replica.index.get()), partition);
                    }
                    Err(error) => outcome = outcome.and(Err(error)),
                }
            }
            outcome
        };
        let outcome = run_on_threads(workers, work);
        (opened.into_inner().unwrap_or_else(poisoned), outcome)
    }

    fn open_replica(
        &self,
        replica: &MissingReplica<'_>,
        reconciled: &Reconciled,
        clock: &dyn Clock,
        checkpointed: &CheckpointedOffsets,
    ) -> Result<Arc<Partition>, PartitionsError> {
        self.shared.watchdog.step();
        let config = &replica.config;
        let tp = replica.tp();
        let assignment = assignment_of(replica.partition, &reconciled.active);
        let log = self.open_log(replica, &tp, clock, checkpointed)?;

        let lag_ms_max = reconciled.node.as_ref().map_or(u64::MAX, |node| node.replica_lag_ms_max);
        let replica_config = ReplicaConfig {
            min_in_sync: config.topic.min_insync_replicas,
            lag_ms_max,
            elects_uncleanly: config.topic.elects_uncleanly,
        };
        let offsets = LogOffsets {
            start: log.start(),
            high_watermark: offset_or_zero(&checkpointed.high_watermarks, &tp),
            end: log.end(),
            synced_end: log.synced_limit(),
        };
        let replica =
            Replica::new(self.shared.me, clock.tick(), assignment, replica_config, offsets);
        let proposals = Arc::clone(&self.shared.replication.proposals);
        let Shared { rolled, faults, activity, syncs, .. } = &*self.shared;
        Ok(Partition::new(
            log,
            replica,
            proposals,
            Arc::clone(rolled),
            Arc::clone(faults),
            Arc::clone(activity),
            Arc::clone(syncs),
        ))
    }

    /// Opens and recovers the log of a replica. A directory of another topic id becomes a stray.
    fn open_log(
        &self,
        replica: &MissingReplica<'_>,
        tp: &TopicPartition,
        clock: &dyn Clock,
        checkpointed: &CheckpointedOffsets,
    ) -> Result<Log, PartitionsError> {
        let MissingReplica { topic, index, config, .. } = replica;
        self.shared.dir.check_in_place()?;
        let dir = self.shared.dir.partition(tp);
        if self.shared.dir.topic_id(tp)?.is_some_and(|id| id != topic.id) {
            self.rename_as_stray(&dir)?;
        }

        let is_last = topic
            .partition(*index)
            .is_some_and(|now| now.isr.iter().chain(&now.elr).all(|id| *id == self.shared.me));
        let irreplaceable_to = if is_last { checkpointed.durable_end(tp) } else { Offset::ZERO };
        let params = RecoveryParams {
            shutdown: checkpointed.shutdown,
            recovery_point: offset_or_zero(&checkpointed.recovery_points, tp),
            log_start: offset_or_zero(&checkpointed.starts, tp),
            irreplaceable_to,
            is_replicated: topic.partition(*index).is_some_and(|now| now.replicas.len() > 1),
            committed: checkpointed.committed(tp),
        };
        let log = Log::open(dir, tp.clone(), topic.id, Arc::clone(config), params, clock.wall());
        if let Err(LogError::Io { source, .. }) = &log {
            self.shared.faults.count(tp, source);
        }

        let mut log = log?;
        log.set_cleaned_to(offset_or_zero(&checkpointed.cleaned, tp));
        self.attach_journal(&mut log, checkpointed.shutdown);
        Ok(log)
    }

    /// Writes all checkpoint files, so that the next start has less to recover. Blocks.
    pub fn checkpoint(&self) -> Result<(), DataDirError> {
        let written = self.shared.checkpoints.write(&self.table());
        if let Err(error) = &written {
            self.shared.faults.file_failed(FileOperation::Checkpoint, error);
        }
        written
    }

    /// Checkpoints the high watermarks and log start offsets, if they have changed. Blocks.
    pub fn checkpoint_watermarks(&self) -> Result<(), DataDirError> {
        let written = self.shared.checkpoints.write_offsets(&self.table());
        if let Err(error) = &written {
            self.shared.faults.file_failed(FileOperation::Checkpoint, error);
        }
        written
    }

    /// Runs [`Partitions::checkpoint_watermarks`] on a blocking thread and returns its error. A
    /// failed checkpoint is retried within seconds.
    pub(crate) async fn checkpoint_offsets(&self) -> Option<DataDirError> {
        self.spawn_blocking("a checkpoint", Partitions::checkpoint_watermarks).await?.err()
    }

    /// Closes all logs and, if that succeeds, marks the shutdown as clean. Returns the first error.
    /// Blocks while the disk syncs.
    pub fn close(&self, clock: &dyn Clock) -> Result<(), PartitionsError> {
        self.shared.reconciled.locked().is_closed = true;
        // A concurrent checkpoint would find no offsets for logs that are already closed, and would
        // overwrite the final one.
        self.shared.checkpoints.close();
        let _loan = self.shared.dir.reserve().lend();
        let table = self.table();
        let mut offsets = Vec::new();
        let mut closed = Ok(());
        for partition in table.partitions() {
            let high_watermark = partition.high_watermark();
            let Some(log) = partition.take_log() else { continue };
            // The recovery point excludes the active segment, because the next run modifies its
            // files when it rolls.
            let recovery_point = log.active_base();
            let start = log.start();
            let cleaned_to = log.cleaned_to();
            offsets.push((
                partition.tp().clone(),
                ReplicaOffsets { recovery_point, start, high_watermark, cleaned_to },
            ));
            if log.is_poisoned() {
                // The log may have failed since the last housekeeping.
                self.shared.dir.distrust();
            }
            // Close the remaining logs even after an error, so that their in-memory state is saved.
            let result = log.close(clock.wall());
            closed = closed.and(result);
        }

        if self.shared.activity.has_panicked() {
            // That log was dropped without being closed, so the next start must recover it.
            self.shared.dir.distrust();
            return Err(LogError::Poisoned.into());
        }

        closed?;
        // A recovery point asserts that everything below it is durable, so the sync must come
        // first.
        self.shared.dir.sync()?;
        self.shared.checkpoints.write_last(&offsets)?;

        // Logs that were skipped after an unclean shutdown still need recovery.
        if self.shared.dir.shutdown() == Shutdown::Clean
            || !self.has_unopened(Cause::SkippedAtStartup)
        {
            self.shared.dir.mark_clean()?;
            self.remove_journal()?;
        }
        Ok(())
    }
}

fn offset_or_zero(offsets: &Offsets, tp: &TopicPartition) -> Offset {
    offsets.get(tp).copied().unwrap_or(Offset::ZERO)
}

/// Returns whether both lists have the same open replicas at the same indexes.
fn are_same_replicas(a: &[Option<Arc<Partition>>], b: &[Option<Arc<Partition>>]) -> bool {
    a.len() == b.len()
        && a.iter().zip(b).all(|pair| match pair {
            (Some(a), Some(b)) => Arc::ptr_eq(a, b),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        })
}

/// Runs `work` on up to `count` threads, including this one, and returns one of their errors.
fn run_on_threads(
    count: usize,
    work: impl Fn() -> Result<(), PartitionsError> + Copy + Send,
) -> Result<(), PartitionsError> {
    if count <= 1 {
        return work();
    }
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for _ in 1..count {
            // If a thread cannot be started, the others do its share.
            if let Ok(thread) = std::thread::Builder::new().spawn_scoped(scope, work) {
                threads.push(thread);
            }
        }
        let mut outcome = work();
        for thread in threads {
            match thread.join() {
                Ok(result) => outcome = outcome.and(result),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        outcome
    })
}
