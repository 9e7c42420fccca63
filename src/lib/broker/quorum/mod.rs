//! This node's part in the metadata quorum. One thread owns the quorum (`driver.rs`), one applies what it commits (`applier.rs`), a task decides
//! what is asked of the controller while this node is it (`controller.rs`), and `lifecycle.rs` sees that the node is registered and reports.
//! Owns the ways between them; must never know the rules of the cluster, which the controller has.

mod applied;
mod applier;
mod asking;
mod controller;
mod driver;
mod entry;
mod fitness;
mod lifecycle;
mod roles;
mod standstill;

pub use asking::ControlError;
pub use driver::Unavailable;
pub use lifecycle::{Reachable, beats, join, leave};
pub use roles::{Members, Role};

pub(super) use asking::answer_control;
pub(super) use driver::Ask as DriverAsk;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::controller::BrokerLife;
use crate::os::FolderDisk;
use crate::raft::{Quorum, QuorumConfig, RaftError, Status};
use crate::types::files::{QUORUM, QUORUM_LOG};
use crate::types::{BrokerEpoch, BrokerId, Uuid, limits};

use super::node::Node;
use super::notices::Notice;
use super::peers::address_text;
use super::server::{ServerConfig, StartError};
use applier::{Applier, ApplierInbox};
use driver::{Driver, DriverInbox, DriverQueue, TICK};
use roles::Roles;

/// What is said of a node a part of which panicked; the panic itself has said where.
pub(super) const PANICKED: &str = "a part of it panicked, as told above";
/// How many heartbeats of the quorum's leader may be lost before it is taken for gone.
const HEARTBEATS_PER_TIMEOUT: u32 = 5;
/// Half a second, however long the timeout is: a node that starts waits for a heartbeat to learn who leads.
const HEARTBEAT_TICKS_MAX: u32 = 25;

/// Whether the data folder holds this node's part of the metadata log.
pub fn has_log(data: &Path) -> bool {
    std::fs::metadata(data.join(QUORUM).join(QUORUM_LOG)).is_ok_and(|log| 0 < log.len())
}

/// The ways into this node's part of the quorum.
pub struct QuorumHandle {
    pub(super) driver: DriverInbox,
    pub(super) roles: Arc<Roles>,
    applier: ApplierInbox,
    controller: mpsc::Sender<controller::Ask>,
    failed: watch::Sender<Option<String>>,
    /// Names this process among all that were this node.
    incarnation: Uuid,
    life: Mutex<Option<BrokerLife>>,
    /// Whether the controller may have given this node's leaderships away without its knowledge.
    cut_off: watch::Sender<bool>,
    /// The same for a process that stood still.
    pub(super) standstill: standstill::Standstill,
    /// The length of a session at the controller that answered last, in milliseconds; 0 where that is this node, or it has not said.
    granted_ms: AtomicU64,
    /// The last report that was answered: from when it was sent until when that is recent, and how far the controller was then.
    answered: Mutex<Option<(Range<Instant>, u64)>>,
    /// Whether this node has begun to stop.
    stops: AtomicBool,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// What the threads and the task of the quorum work with, until they are started.
pub struct Parts {
    quorum: Quorum<FolderDisk>,
    driver: DriverQueue,
    applier: Receiver<applier::Ask>,
    controller: mpsc::Receiver<controller::Ask>,
}

impl QuorumHandle {
    /// Opens the quorum's files. Nothing runs yet.
    pub fn open(config: &ServerConfig, incarnation: Uuid, election_ms: u64, data: &Path) -> Result<(QuorumHandle, Parts), StartError> {
        let disk = FolderDisk::open(&data.join(QUORUM)).map_err(|error| RaftError::Io { error })?;
        let voters = match &config.cluster {
            Some(cluster) => cluster.voters.keys().copied().collect(),
            None => BTreeSet::from([config.node_id]),
        };
        let mut seed = [0; 8];
        getrandom::fill(&mut seed).expect("the system always has randomness");
        let tick_ms = u64::try_from(TICK.as_millis()).expect("some milliseconds");
        let election_ticks = u32::try_from(election_ms / tick_ms).unwrap_or(u32::MAX).max(HEARTBEATS_PER_TIMEOUT);
        let quorum = QuorumConfig {
            me: config.node_id,
            voters,
            election_ticks,
            heartbeat_ticks: (election_ticks / HEARTBEATS_PER_TIMEOUT).min(HEARTBEAT_TICKS_MAX),
            seed: u64::from_le_bytes(seed),
        };
        let quorum = Quorum::open(disk, quorum).map_err(|error| match error {
            RaftError::Foreign { .. } | RaftError::Damaged { .. } | RaftError::NoSnapshot | RaftError::NoLog => {
                StartError::DamagedQuorum { folder: data.join(QUORUM), error, has_others: config.has_other_voters() }
            }
            other => other.into(),
        })?;
        applied::check(data, &quorum.status())?;
        let (driver, driver_queue) = DriverInbox::new();
        let (applier, applier_queue) = channel();
        let (controller, controller_queue) = mpsc::channel(limits::CONTROLLER_ASKS_MAX);
        let handle = QuorumHandle {
            driver,
            roles: Arc::default(),
            applier,
            controller,
            failed: watch::channel(None).0,
            incarnation,
            life: Mutex::default(),
            cut_off: watch::channel(false).0,
            standstill: standstill::Standstill::new(),
            granted_ms: AtomicU64::new(0),
            answered: Mutex::default(),
            stops: AtomicBool::new(false),
            threads: Mutex::default(),
        };
        Ok((handle, Parts { quorum, driver: driver_queue, applier: applier_queue, controller: controller_queue }))
    }

    /// Names this process among all that were this node.
    pub fn incarnation(&self) -> Uuid {
        self.incarnation
    }

    /// This node's registration, once it is through.
    pub fn life(&self) -> Option<BrokerLife> {
        *self.life.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_life(&self, life: BrokerLife) {
        *self.life.lock().unwrap_or_else(PoisonError::into_inner) = Some(life);
    }

    fn answered(&self) -> Option<(Range<Instant>, u64)> {
        self.answered.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether the controller may have given this node's leaderships away without its knowledge.
    pub fn is_cut_off(&self) -> bool {
        *self.cut_off.borrow()
    }

    /// Waits until it is cut off, or is not any more.
    pub async fn cut_off_comes_to(&self, wanted: bool) {
        let _ = self.cut_off.subscribe().wait_for(|cut_off| *cut_off == wanted).await;
    }

    /// How the quorum stands.
    pub async fn status(&self) -> Result<Status, Unavailable> {
        self.driver.ask(DriverAsk::Status).await
    }

    /// Waits until this node can take part no more, and says why.
    pub async fn failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        let why = failed.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        why.unwrap_or_default()
    }

    /// Ends the threads, soon.
    pub fn stop(&self) {
        // Where too much waits it ends with its process, or when its disk fails.
        let _ = self.driver.give(DriverAsk::Stop);
    }

    /// Ends the threads and waits for that. Not for tasks.
    pub fn stop_blocking(&self) {
        let _ = self.driver.give_blocking(DriverAsk::Stop);
        let threads = std::mem::take(&mut *self.threads.lock().unwrap_or_else(PoisonError::into_inner));
        for thread in threads {
            let _ = thread.join();
        }
    }
}

/// Starts the quorum's threads. They end when the handle is told to stop.
pub fn start(node: &Arc<Node>, parts: Parts) -> io::Result<mpsc::Receiver<controller::Ask>> {
    let Parts { quorum, driver, applier, controller } = parts;
    let own_index = quorum.status().last_index;
    let work = Driver {
        quorum,
        queue: driver,
        applier: node.quorum.applier.clone(),
        peers: node.peers.clone(),
        roles: node.quorum.roles.clone(),
        me: node.id(),
        snapshot_bytes: node.settings().metadata_snapshot_bytes,
        headway: Arc::clone(node.partitions.headway()),
        standstill_max: Duration::from_millis(node.settings().broker_session_ms / 2).max(limits::STANDSTILL_MIN),
    };
    let failing = node.clone();
    let driving = thread("klog-quorum", move || {
        if let Err(why) = watched(|| work.run()) {
            failing.quorum.failed.send_replace(Some(why));
        }
        // Nothing is committed any more, so the applier may go too.
        let _ = failing.quorum.applier.send(applier::Ask::Stop);
    })?;
    let own = node.clone();
    let applying = thread("klog-applier", move || {
        if let Err(why) = watched(|| Applier::new(own.clone(), own_index).run(&applier)) {
            own.quorum.failed.send_replace(Some(why));
        }
    })
    .inspect_err(|_| node.quorum.stop())?;
    node.quorum.threads.lock().unwrap_or_else(PoisonError::into_inner).extend([driving, applying]);
    Ok(controller)
}

/// Has something done, and says why it ended where it failed.
fn watched<E: Display>(work: impl FnOnce() -> Result<(), E>) -> Result<(), String> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(done) => done.map_err(|error| error.to_string()),
        Err(_) => Err(PANICKED.to_owned()),
    }
}

fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name(name.to_owned()).spawn(work)
}

/// The controller's task, while this node is it.
pub async fn run_controller(node: Arc<Node>, queue: mpsc::Receiver<controller::Ask>) {
    controller::run(node, queue).await;
}

/// Tells the quorum whom it can reach and who has died.
pub async fn follow_reach(node: Arc<Node>) {
    let mut reach = node.peers.reach();
    reach.mark_changed();
    while reach.changed().await.is_ok() {
        let now = reach.borrow_and_update().clone();
        // Where the driver has too much to do it is told again; who is dead stays so.
        while node.quorum.driver.give(DriverAsk::Reach(now.clone())).is_err() {
            tokio::time::sleep(TICK).await;
        }
    }
}

/// Keeps a connection to each node that the settings or the image speak of, that keeps one to this node, or to which this one was referred
/// for its registration.
pub async fn follow_members(node: Arc<Node>) {
    let (mut seen, mut callers, mut referred) = (node.metadata.watch(), node.peers.callers(), node.peers.referred());
    let mut watched = tokio::task::JoinSet::new();
    loop {
        let image = seen.borrow_and_update().image.clone();
        let registered = image.brokers().filter_map(|broker| Some((broker.id, broker.internal.as_ref()?)));
        // Later ones win. What a caller says must not: it may be a second process with the number of one that runs, and would be taken for that.
        let mut addresses = BTreeMap::from_iter(referred.borrow_and_update().clone().filter(|_| node.quorum.life().is_none()));
        addresses.extend(callers.borrow_and_update().iter().map(|caller| (caller.id, caller.address.clone())));
        addresses.extend(registered.map(|(id, (host, port))| (id, address_text(host, *port))));
        addresses.extend(node.config.cluster.iter().flat_map(|cluster| cluster.voters.clone()));
        drop(image);
        for (&id, address) in &addresses {
            if node.peers.learn(id, address) {
                let node = node.clone();
                watched.spawn(async move {
                    let tell =
                        |address: &str, why| node.partitions.notices().add(&Notice::Refused { id, address: address.to_owned(), why });
                    node.peers.watch(id, tell).await;
                });
            }
        }
        // One that was unregistered may still have to vote for its own going.
        let members = node.quorum.roles.members();
        for id in node.peers.ids().into_iter().filter(|id| !addresses.contains_key(id) && !members.voters.contains(id)) {
            node.peers.forget(id);
        }
        tokio::select! {
            changed = seen.changed() => if changed.is_err() { return },
            _ = callers.changed() => (),
            _ = referred.changed() => (),
            Some(ended) = watched.join_next() => if let Some(panic) = ended.err().and_then(|error| error.try_into_panic().ok()) {
                std::panic::resume_unwind(panic);
            },
            () = node.quorum.roles.members_changed_from(&members) => (),
        }
    }
}

impl Node {
    /// Under which registration this node writes; none before it is registered.
    pub fn broker_epoch(&self) -> Option<BrokerEpoch> {
        self.quorum.life().map(|life| life.epoch)
    }

    /// Who leads the metadata quorum, as far as this node knows.
    pub fn controller(&self) -> Option<BrokerId> {
        self.quorum.roles.role().leader
    }
}
