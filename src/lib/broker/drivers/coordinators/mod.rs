//! What the coordinators of groups and of transactions have in common: each is a pure core over one partition of a topic that the broker keeps
//! for itself, for as long as this node leads it. Owns which partition that is, loading, who waits for which reply, and when time passes; must
//! never know what is coordinated.
//!
//! Locks: a coordinator's mutex is held for one step and the appends that it asks for, and comes before that partition's. A reply that is
//! there at once never leaves the task that asked; any other comes through a channel when somebody else's step gives it.

mod coordinator;
pub mod gathered;
mod own_log;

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
use crate::types::{Clock as _, SystemClock, Tick, limits};

pub use coordinator::{Coordinator, State};
pub use own_log::{NotStored, OwnLog, Stored, batch_of};

/// So long after a log could not be read it is tried again, in milliseconds.
const LOAD_AGAIN_MS: u64 = 3_000;

/// What a coordinator needs to find, load and append to its partition.
#[derive(Clone)]
pub struct CoordinatorRuntime {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub partitions: Partitions,
    pub flushes: Flushes,
    pub tasks: Tasks,
}

impl CoordinatorRuntime {
    /// The partition that holds a group or a transactional id, where this node leads it.
    pub(crate) fn partition_here(&self, topic: &str, key: &str) -> Result<Arc<Partition>, Unavailable> {
        let index = self.metadata.partition_of_key(topic, key).ok_or(Unavailable::NotCoordinator)?;
        let table = self.partitions.table();
        let partition = table.topic(topic).and_then(|topic| topic.partition(index)).ok_or(Unavailable::NotCoordinator)?;
        partition.marks(None).map_err(|_| Unavailable::NotCoordinator)?;
        Ok(Arc::clone(partition))
    }
}

/// One kind of coordinator: the group service or the transaction service.
pub trait CoordinatorService: Sized + Send + Sync + 'static {
    /// The topic that holds what they know.
    const TOPIC: &'static str;
    /// The rules, and all that they know.
    type Core: Send;
    /// What a core answers.
    type Reply: Send;
    /// What is to be done once a log is read.
    type Rest: Default + Send;

    /// The handles that its coordinators use.
    fn runtime(&self) -> &CoordinatorRuntime;

    /// Its coordinators on this node.
    fn coordinators(&self) -> &Coordinators<Self>;
    /// Reads a log; `None` if it cannot be read to its end. Blocks.
    fn load(&self, log: &OwnLog) -> Option<(Self::Core, Self::Rest)>;
    /// Does what a log that was read has left to be done.
    fn go_on(coordinator: &Arc<Coordinator<Self>>, service: &Arc<Self>, rest: Self::Rest);
    /// When a core wants to be told that time has passed.
    fn next_deadline(core: &Self::Core) -> Option<Tick>;
}

/// The coordinators of one node, one for each partition of the topic that it leads.
pub struct Coordinators<S: CoordinatorService> {
    open: Mutex<BTreeMap<i32, Arc<Coordinator<S>>>>,
    /// The tick at which [`Coordinators::rest`] ends; whoever sets an earlier deadline wakes it.
    armed: AtomicU64,
    wake: Notify,
    /// The tick at which logs that could not be read are tried again; never where there is none.
    load_again: AtomicU64,
}

impl<S: CoordinatorService> Default for Coordinators<S> {
    fn default() -> Self {
        Coordinators { open: Mutex::default(), armed: AtomicU64::new(u64::MAX), wake: Notify::new(), load_again: AtomicU64::new(u64::MAX) }
    }
}

impl<S: CoordinatorService> Coordinators<S> {
    fn open(&self) -> MutexGuard<'_, BTreeMap<i32, Arc<Coordinator<S>>>> {
        self.open.locked()
    }

    /// Those that there are.
    pub fn all(&self) -> Vec<Arc<Coordinator<S>>> {
        self.open().values().cloned().collect()
    }

    /// The coordinator over that partition; made, and begun to load, if it is not there or was of another leadership.
    pub fn over(&self, service: &Arc<S>, partition: &Arc<Partition>) -> Result<Arc<Coordinator<S>>, Unavailable> {
        let (index, marks) = (partition.tp().partition.get(), partition.marks(None).map_err(|_| Unavailable::NotCoordinator)?);
        let mut open = self.open();
        if let Some(known) = open.get(&index)
            && known.log.is_over(partition, marks.leader_epoch)
        {
            return Ok(known.clone());
        }
        if open.get(&index).is_some_and(|known| known.log.is_after(partition, marks.leader_epoch)) {
            // The partition began to be led anew after it was looked at: whoever asks does so again.
            return Err(Unavailable::NotCoordinator);
        }
        let made = Coordinator::begin(service, OwnLog::new(partition.clone(), marks.leader_epoch));
        let before = open.insert(index, made.clone());
        drop(open);
        if let Some(before) = before {
            before.retire();
        }
        Ok(made)
    }

    /// The coordinator of a group, or of a transactional id, if that is here.
    pub fn of_key(&self, service: &Arc<S>, key: &str) -> Result<Arc<Coordinator<S>>, Unavailable> {
        self.over(service, &service.runtime().partition_here(S::TOPIC, key)?)
    }

    /// The coordinators over all partitions that this node leads.
    pub fn here(&self, service: &Arc<S>) -> Vec<Arc<Coordinator<S>>> {
        let table = service.runtime().partitions.table();
        let partitions = table.topic(S::TOPIC).map(|topic| &topic.partitions[..]).unwrap_or_default();
        partitions.iter().flatten().filter_map(|partition| self.over(service, partition).ok()).collect()
    }

    /// Ends the coordinators whose partitions are led elsewhere by now, or here anew. Those of a node that is cut off stay, and keep nobody
    /// waiting: there may be others by now.
    fn retire(&self) {
        // Each partition is asked without the table's lock, which every request needs.
        for gone in self.all().iter().filter(|known| !known.log.is_lasting()) {
            self.forget(gone);
            gone.retire();
        }
        self.all().iter().filter(|known| !known.log.is_present()).for_each(|known| known.send_away());
    }

    /// A coordinator that could not load, or has ended, is made anew by the next request, or by [`Coordinators::rest`].
    fn forget(&self, failed: &Arc<Coordinator<S>>) {
        self.open().retain(|_, known| !Arc::ptr_eq(known, failed));
    }

    /// A log could not be read. No request may come for it: the producer of a transaction that has to time out is gone.
    fn load_later(&self, service: &S) {
        let at = service.runtime().clock.tick().plus_ms(LOAD_AGAIN_MS);
        self.load_again.fetch_min(at.as_ms(), Ordering::SeqCst);
        self.show(Some(at));
    }

    /// A core's earliest deadline: [`Coordinators::rest`] is woken if it would end too late. That stores "never" before it looks at the cores: a
    /// deadline that is set between its look and its sleep finds that, and leaves a wake-up behind.
    pub fn show(&self, deadline: Option<Tick>) {
        if deadline.is_some_and(|at| at.as_ms() < self.armed.load(Ordering::SeqCst)) {
            self.wake.notify_one();
        }
    }

    /// Waits for a core's deadline, for `latest`, or for partitions that have moved: then those over partitions that are led here now begin to
    /// load. May end early.
    pub async fn rest(&self, service: &Arc<S>, latest: Tick) {
        self.armed.store(u64::MAX, Ordering::SeqCst);
        let load_again = Tick::from_ms(self.load_again.load(Ordering::SeqCst));
        let next = self.all().iter().filter_map(|coordinator| coordinator.next_deadline()).fold(latest.min(load_again), Tick::min);
        self.armed.store(next.as_ms(), Ordering::SeqCst);
        let sleep = Duration::from_millis(next.ms_since(service.runtime().clock.tick()));
        let moved = service.runtime().partitions.moved(S::TOPIC).expect("it is a topic that has coordinators");
        tokio::select! {
            _ = tokio::time::timeout(sleep, self.wake.notified()) => (),
            () = moved.notified() => {
                self.retire();
                self.here(service);
            }
        }
        if load_again <= service.runtime().clock.tick() {
            self.load_again.store(u64::MAX, Ordering::SeqCst);
            self.here(service);
        }
    }
}

/// Waits, but not for ever.
async fn patiently(wait: impl Future<Output = ()>) -> Result<(), Unavailable> {
    tokio::time::timeout(limits::COORDINATOR_LOAD_WAIT, wait).await.map_err(|_| Unavailable::Loading)
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;
    use crate::broker::Server;
    use crate::broker::storage::OFFSETS_TOPIC;
    use crate::controller::{Partition, Record};
    use crate::types::PartitionIndex;

    /// Who lists groups while partitions move gets those that are left.
    #[tokio::test]
    async fn a_coordinator_whose_partition_went_elsewhere_is_left_out() {
        let folder = tempfile::tempdir().expect("a folder");
        let server = Server::alone(folder.path()).await;
        let node = server.node();
        let _ = node.create_on_demand(&[OFFSETS_TOPIC]).await;
        let coordinators = &node.groups.coordinators;
        let [gone, stays, ..] = &coordinators.here(&node.group_service)[..] else { panic!("there are many") };
        let read = async |coordinator: &Coordinator<_>| loop {
            match coordinator.read(|_| ()).await {
                Err(Unavailable::Loading) => (),
                other => break other,
            }
        };
        assert_eq!((read(gone).await, read(stays).await), (Ok(Some(())), Ok(Some(()))));
        let mut image = node.image().as_ref().clone();
        let topic = image.topic(OFFSETS_TOPIC).expect("was made").clone();
        let led = topic.partitions.first().expect("it has some");
        let partition = Partition { leader: None, leader_epoch: led.leader_epoch.next(), ..led.as_ref().clone() };
        image.apply(&Record::Partition { topic: topic.id, index: PartitionIndex::new(0).expect("a number"), partition });
        node.follow(&image).expect("follows");
        coordinators.retire();
        assert_eq!((read(gone).await, read(stays).await), (Ok(None), Ok(Some(()))));
        server.stop().await.expect("stops");
    }

    /// Its log cannot be read the first time.
    struct Shaky(CoordinatorRuntime);

    static SHAKY: LazyLock<Coordinators<Shaky>> = LazyLock::new(Coordinators::default);
    static LOADS_COUNT: AtomicU64 = AtomicU64::new(0);

    impl CoordinatorService for Shaky {
        const TOPIC: &'static str = OFFSETS_TOPIC;
        type Core = ();
        type Reply = ();
        type Rest = ();

        fn coordinators(&self) -> &Coordinators<Shaky> {
            &SHAKY
        }

        fn runtime(&self) -> &CoordinatorRuntime {
            &self.0
        }

        fn load(&self, log: &OwnLog) -> Option<((), ())> {
            let is_first = LOADS_COUNT.fetch_add(1, Ordering::SeqCst) == 0;
            log.has_failed_for_now.store(is_first, Ordering::SeqCst);
            (!is_first).then_some(((), ()))
        }

        fn go_on(_: &Arc<Coordinator<Shaky>>, _: &Arc<Shaky>, (): ()) {}

        fn next_deadline((): &()) -> Option<Tick> {
            None
        }
    }

    #[tokio::test]
    async fn a_log_that_could_not_be_read_is_tried_again_unasked() {
        let folder = tempfile::tempdir().expect("a folder");
        let server = Server::alone(folder.path()).await;
        let node = server.node();
        let _ = node.create_on_demand(&[OFFSETS_TOPIC]).await;
        let service = Arc::new(Shaky(node.group_service.runtime.clone()));
        let partitions_count = SHAKY.here(&service).len() as u64;
        let until = node.clock.tick().plus_ms(10 * LOAD_AGAIN_MS);
        while LOADS_COUNT.load(Ordering::SeqCst) <= partitions_count {
            assert!(node.clock.tick() < until, "one is not loaded");
            SHAKY.rest(&service, node.clock.tick().plus_ms(100)).await;
        }
        server.stop().await.expect("stops");
    }
}
