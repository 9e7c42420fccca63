//! The runtime that group and transaction coordinators share: loading, retirement, pending requests
//! and timers.
//!
//! Each coordinator is a state machine backed by one partition of an internal topic, and exists
//! while this node leads that partition.
//!
//! A coordinator's mutex is held for one step and the resulting appends, and is taken before the
//! partition's. A reply that the step produces immediately stays on the requesting task. A later
//! one arrives through a channel.

mod coordinator;
mod coordinator_log;
pub mod request_queues;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;

use crate::broker::error::Unavailable;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::tasks::Tasks;
use crate::broker::state::metadata::Metadata;
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partition::Partition;
use crate::broker::storage::partitions::Partitions;
use crate::host;
use crate::types::{Clock as _, SystemClock, Tick, backoff, limits};

pub use coordinator::{Coordinator, State};
pub use coordinator_log::{AppendStatus, CommitError, CoordinatorLog, encode_batch};

/// The handles that a coordinator needs to find, load and append to its partition.
#[derive(Clone)]
pub struct CoordinatorRuntime {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub partitions: Partitions,
    pub flushes: Flushes,
    pub tasks: Tasks,
}

impl CoordinatorRuntime {
    /// Returns the partition that stores a group or transactional id, if this node leads it.
    pub(crate) fn local_partition(
        &self,
        topic: &str,
        key: &str,
    ) -> Result<Arc<Partition>, Unavailable> {
        let index =
            self.metadata.partition_of_key(topic, key).ok_or(Unavailable::NotCoordinator)?;
        let table = self.partitions.table();
        let partition = table
            .topic(topic)
            .and_then(|topic| topic.partition(index))
            .ok_or(Unavailable::NotCoordinator)?;
        partition.offsets(None).map_err(|_| Unavailable::NotCoordinator)?;
        Ok(Arc::clone(partition))
    }
}

/// One kind of coordinator: the group service or the transaction service.
pub trait CoordinatorService: Sized + Send + Sync + 'static {
    /// The internal topic that stores the state.
    const TOPIC: &'static str;
    /// The state machine.
    type Core: Send;
    /// The state machine's reply to a request.
    type Reply: Send;
    /// Work that remains after a load.
    type FollowUp: Default + Send;

    /// Returns the handles that the coordinators use.
    fn runtime(&self) -> &CoordinatorRuntime;

    /// Returns this service's coordinators on this node.
    fn coordinators(&self) -> &Coordinators<Self>;
    /// Replays a log. Returns `None` if it cannot be read to its end. Blocks.
    fn load(&self, log: &CoordinatorLog) -> Option<(Self::Core, Self::FollowUp)>;
    /// Starts the work that a load has left.
    fn after_load(coordinator: &Arc<Coordinator<Self>>, service: &Arc<Self>, rest: Self::FollowUp);
    /// Returns the state machine's earliest deadline.
    fn next_deadline(core: &Self::Core) -> Option<Tick>;
}

/// One service's coordinators on this node: one for each partition of its topic that the node
/// leads.
pub struct Coordinators<S: CoordinatorService> {
    open: Mutex<BTreeMap<i32, Arc<Coordinator<S>>>>,
    /// The tick until which [`Coordinators::wait_for_deadline`] sleeps. Setting an earlier deadline
    /// must wake it.
    armed: AtomicU64,
    wake: Notify,
    /// The tick at which failed loads are retried, or `u64::MAX` if there are none.
    retry_load_at: AtomicU64,
}

impl<S: CoordinatorService> Default for Coordinators<S> {
    fn default() -> Self {
        Coordinators {
            open: Mutex::default(),
            armed: AtomicU64::new(u64::MAX),
            wake: Notify::new(),
            retry_load_at: AtomicU64::new(u64::MAX),
        }
    }
}

impl<S: CoordinatorService> Coordinators<S> {
    fn open(&self) -> MutexGuard<'_, BTreeMap<i32, Arc<Coordinator<S>>>> {
        self.open.locked()
    }

    /// Returns the existing coordinators.
    pub fn all(&self) -> Vec<Arc<Coordinator<S>>> {
        self.open().values().cloned().collect()
    }

    /// Returns the coordinator of a partition. Creates one and starts loading it if there is none
    /// for the current leader epoch.
    pub fn for_partition(
        &self,
        service: &Arc<S>,
        partition: &Arc<Partition>,
    ) -> Result<Arc<Coordinator<S>>, Unavailable> {
        let index = partition.tp().partition.get();
        let offsets = partition.offsets(None).map_err(|_| Unavailable::NotCoordinator)?;
        let mut open = self.open();
        if let Some(known) = open.get(&index)
            && known.log.is_for(partition, offsets.leader_epoch)
        {
            return Ok(known.clone());
        }

        if open
            .get(&index)
            .is_some_and(|known| known.log.is_newer_than(partition, offsets.leader_epoch))
        {
            // The leader epoch has advanced since it was read above. The client retries.
            return Err(Unavailable::NotCoordinator);
        }

        let created = Coordinator::begin(
            service,
            CoordinatorLog::new(partition.clone(), offsets.leader_epoch),
        );
        let before = open.insert(index, created.clone());
        drop(open);
        if let Some(before) = before {
            before.retire();
        }
        Ok(created)
    }

    /// Returns the coordinator of a group or transactional id, if it is on this node.
    pub fn for_key(&self, service: &Arc<S>, key: &str) -> Result<Arc<Coordinator<S>>, Unavailable> {
        self.for_partition(service, &service.runtime().local_partition(S::TOPIC, key)?)
    }

    /// Returns the coordinators of all partitions that this node leads, and creates the missing
    /// ones.
    pub fn ensure_all(&self, service: &Arc<S>) -> Vec<Arc<Coordinator<S>>> {
        let table = service.runtime().partitions.table();
        let partitions =
            table.topic(S::TOPIC).map(|topic| &topic.partitions[..]).unwrap_or_default();
        let mut coordinators = Vec::new();
        for partition in partitions.iter().flatten() {
            if let Ok(coordinator) = self.for_partition(service, partition) {
                coordinators.push(coordinator);
            }
        }
        coordinators
    }

    /// Retires the coordinators whose leader epoch has ended. If the node is isolated, its
    /// coordinators stay but fail their pending requests, because other nodes may have taken over.
    fn retire_stale(&self) {
        // Query the partitions without holding `open`, which every request needs.
        for stale in self.all().iter().filter(|known| !known.log.is_current()) {
            self.forget(stale);
            stale.retire();
        }
        for isolated in self.all().iter().filter(|known| !known.log.is_active()) {
            isolated.fail_pending();
        }
    }

    /// Removes a failed or retired coordinator. The next request or
    /// [`Coordinators::wait_for_deadline`] creates a new one.
    fn forget(&self, failed: &Arc<Coordinator<S>>) {
        self.open().retain(|_, known| !Arc::ptr_eq(known, failed));
    }

    /// Schedules the retry of a failed load. No request may ever trigger it, for example if the
    /// producer of an open transaction has exited.
    fn load_later(&self, service: &S) {
        let at = service.runtime().clock.tick().plus(backoff::STORAGE_FAILURE);
        self.retry_load_at.fetch_min(at.as_ms(), Ordering::SeqCst);
        self.schedule(Some(at));
    }

    /// Wakes [`Coordinators::wait_for_deadline`] if it would sleep past `deadline`. That method
    /// stores `u64::MAX` before it reads the deadlines, so a deadline that is set between that read
    /// and its sleep always leaves a wakeup.
    pub fn schedule(&self, deadline: Option<Tick>) {
        if deadline.is_some_and(|at| at.as_ms() < self.armed.load(Ordering::SeqCst)) {
            self.wake.notify_one();
        }
    }

    /// Waits for the earliest coordinator deadline, for `latest`, or for a leader change. After a
    /// leader change, it retires old coordinators and starts new ones. May return early.
    pub async fn wait_for_deadline(&self, service: &Arc<S>, latest: Tick) {
        self.armed.store(u64::MAX, Ordering::SeqCst);
        let retry_load_at = Tick::from_ms(self.retry_load_at.load(Ordering::SeqCst));
        let next = self
            .all()
            .iter()
            .filter_map(|coordinator| coordinator.next_deadline())
            .fold(latest.min(retry_load_at), Tick::min);
        self.armed.store(next.as_ms(), Ordering::SeqCst);
        let sleep = Duration::from_millis(next.ms_since(service.runtime().clock.tick()));
        let moved = service
            .runtime()
            .partitions
            .moved(S::TOPIC)
            .expect("it is a topic that has coordinators");
        host::select! {
            _ = tokio::time::timeout(sleep, self.wake.notified()) => (),
            () = moved.notified() => {
                self.retire_stale();
                self.ensure_all(service);
            }
        }

        if service.runtime().clock.tick() >= retry_load_at {
            self.retry_load_at.store(u64::MAX, Ordering::SeqCst);
            self.ensure_all(service);
        }
    }
}

/// Waits for at most [`limits::COORDINATOR_LOAD_WAIT`].
async fn with_load_timeout(wait: impl Future<Output = ()>) -> Result<(), Unavailable> {
    tokio::time::timeout(limits::COORDINATOR_LOAD_WAIT, wait)
        .await
        .map_err(|_| Unavailable::Loading)
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;
    use crate::broker::Server;
    use crate::broker::controller::{Partition, Record};
    use crate::broker::server::wiring::publisher;
    use crate::broker::storage::OFFSETS_TOPIC;
    use crate::types::PartitionIndex;

    /// A client that lists groups during a leader change gets the groups that remain on this node.
    #[tokio::test]
    async fn coordinator_that_lost_its_partition_is_skipped() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::alone(dir.path()).await;
        let node = server.node();
        let _ = node.controller_client.create_on_demand(&[OFFSETS_TOPIC]).await;
        let coordinators = &node.groups.coordinators;
        let [gone, stays, ..] = &coordinators.ensure_all(&node.group_service)[..] else {
            panic!("there are many")
        };
        let read = async |coordinator: &Coordinator<_>| loop {
            match coordinator.read(|_| ()).await {
                Err(Unavailable::Loading) => (),
                other => break other,
            }
        };
        assert_eq!((read(gone).await, read(stays).await), (Ok(Some(())), Ok(Some(()))));
        let mut image = node.image().as_ref().clone();
        let topic = image.topic(OFFSETS_TOPIC).expect("the topic exists").clone();
        let led = topic.partitions.first().expect("it has some");
        let partition = Partition {
            leader: None,
            leader_epoch: led.leader_epoch.next(),
            ..led.as_ref().clone()
        };
        image.apply(&Record::Partition {
            topic: topic.id,
            index: PartitionIndex::new(0).expect("a number"),
            partition,
        });
        publisher(node).follow(&image).expect("follows");
        coordinators.retire_stale();
        assert_eq!((read(gone).await, read(stays).await), (Ok(None), Ok(Some(()))));
        server.stop().await.expect("stops");
    }

    /// A service whose first load fails.
    struct FlakyService(CoordinatorRuntime);

    static FLAKY: LazyLock<Coordinators<FlakyService>> = LazyLock::new(Coordinators::default);
    static LOADS_COUNT: AtomicU64 = AtomicU64::new(0);

    impl CoordinatorService for FlakyService {
        const TOPIC: &'static str = OFFSETS_TOPIC;
        type Core = ();
        type Reply = ();
        type FollowUp = ();

        fn coordinators(&self) -> &Coordinators<FlakyService> {
            &FLAKY
        }

        fn runtime(&self) -> &CoordinatorRuntime {
            &self.0
        }

        fn load(&self, log: &CoordinatorLog) -> Option<((), ())> {
            let is_first = LOADS_COUNT.fetch_add(1, Ordering::SeqCst) == 0;
            log.has_transient_error.store(is_first, Ordering::SeqCst);
            (!is_first).then_some(((), ()))
        }

        fn after_load(_: &Arc<Coordinator<FlakyService>>, _: &Arc<FlakyService>, (): ()) {}

        fn next_deadline((): &()) -> Option<Tick> {
            None
        }
    }

    #[tokio::test]
    async fn failed_load_is_retried_without_a_request() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::alone(dir.path()).await;
        let node = server.node();
        let _ = node.controller_client.create_on_demand(&[OFFSETS_TOPIC]).await;
        let service = Arc::new(FlakyService(node.group_service.runtime.clone()));
        let partitions_count = FLAKY.ensure_all(&service).len() as u64;
        let until = node.clock.tick().plus(10 * backoff::STORAGE_FAILURE);
        while LOADS_COUNT.load(Ordering::SeqCst) <= partitions_count {
            assert!(node.clock.tick() < until, "one is not loaded");
            FLAKY.wait_for_deadline(&service, node.clock.tick().plus_ms(100)).await;
        }
        server.stop().await.expect("stops");
    }
}
