//! This node's member of the metadata quorum.
//!
//! * `driver`: the thread that runs Raft.
//! * `applier`: the thread that applies committed entries.
//! * `controller`: the task that decides commands while this node is the leader.
//! * `applier_command`, `controller_request`: what the others may ask of those two.
//! * `client`: sends commands to the controller, wherever it is.
//! * `control_codec`, `control_handler`: encode those commands, and serve the ones that peers send.
//! * `confirm`: proves that this node's metadata is current.
//! * `elections`: elections from outside the ISR, which need the replicas' reports.
//! * `lifecycle`: registration, heartbeats and controlled shutdown.
//! * `membership`, `voters`: automatic and explicit changes of the members.
//! * `peer_reports`: asks the other nodes for their voters, which may be newer than this node's.
//! * `recovery`: what happens after the metadata log has split into two histories.
//! * `restore`: the metadata of a local cluster after a reset or restore.

mod applied_index;
mod applier;
mod applier_command;
mod client;
mod confirm;
mod control_codec;
mod control_handler;
mod controller;
mod controller_request;
mod driver;
mod elections;
mod entry;
mod health;
mod lifecycle;
mod membership;
mod pause;
mod peer_reports;
mod quarantine;
mod recovery;
mod report;
mod restore;
mod roles;
mod voters;

pub use applier::Publisher;
pub use client::ControllerClient;
pub use control_handler::handle_control;
pub use controller::Controller;
pub use driver::Unavailable;
pub(crate) use elections::Elections;
pub use health::HealthCheck;
pub use lifecycle::{BrokerEndpoints, Lifecycle};
pub use peer_reports::collect_reports;
pub use recovery::{discard_if_outdated, is_outdated};
pub use roles::Role;
pub use voters::VoterError;

pub(crate) use driver::DriverCommand;
pub(crate) use restore::StoredMetadata;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};

use std::sync::{Arc, Mutex, OnceLock};

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::broker::config::ServerConfig;
use crate::broker::controller::{BrokerRef, Registration};
use crate::broker::error::StartError;
use crate::broker::quorum::{Quorum, QuorumConfig, RaftError, Status};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::supervisor::{Supervisor, joined};
use crate::broker::state::metadata::{Metadata, must_fetch_metadata};
use crate::broker::state::peers::Peers;
use crate::broker::telemetry::notices::{Notice, Notices};
use crate::host;
use crate::host::thread::{self, Receiver, Thread};
use crate::os::DirDisk;
use crate::types::files::QUORUM;
use crate::types::{BrokerId, Uuid, join_host_port, limits};

use applier::{Applier, ApplierInbox};
use applier_command::ApplierCommand;
use controller_request::ControllerRequest;
use driver::{Driver, DriverInbox, DriverQueue, TICK};
use roles::Roles;

/// The number of Raft heartbeats per election timeout.
const HEARTBEATS_PER_TIMEOUT: u32 = 5;
/// The longest interval between Raft heartbeats: half a second, however long the election timeout
/// is, because a starting node learns the leader from a heartbeat.
const HEARTBEAT_TICKS_MAX: u32 = 25;
/// Three seconds: how long the first election after a full restart waits for voters that have not
/// started yet.
const STARTUP_WAIT_TICKS: u32 = 150;

/// A handle to this node's member of the metadata quorum. Clones share their state.
#[derive(Clone)]
pub struct QuorumHandle {
    pub(crate) driver: DriverInbox,
    pub(crate) roles: Arc<Roles>,
    applier: ApplierInbox,
    controller: mpsc::Sender<ControllerRequest>,
    failed: watch::Sender<Option<String>>,
    /// A random id of this process, which distinguishes it from earlier runs of the node.
    incarnation: Uuid,
    broker_ref: Arc<Mutex<Option<BrokerRef>>>,
    /// The parameters with which this process first registered.
    registration: Arc<OnceLock<Registration>>,
    /// Whether this node is isolated, so that the controller may have moved its partitions'
    /// leadership without its knowledge.
    isolated: watch::Sender<bool>,
    /// Detects the same risk after a process pause.
    pub(crate) pause_detector: Arc<pause::PauseDetector>,
    /// The session timeout of the controller that last responded. 0 if that is this node, or if the
    /// controller did not send one.
    controller_session_ms: Arc<AtomicU64>,
    /// The last acknowledged heartbeat.
    last_ack: Arc<Mutex<Option<HeartbeatAck>>>,
    /// Held while the controller is asked to confirm this node's metadata.
    last_confirmation: Arc<tokio::sync::Mutex<confirm::LastConfirmation>>,
    /// Whether this node has begun to shut down.
    is_stopping: Arc<AtomicBool>,
    /// Held while the controller decides on a change of members.
    changing_members: Arc<tokio::sync::Mutex<()>>,
    threads: Arc<Mutex<Vec<Thread>>>,
}

/// The period in which a heartbeat's response counts as recent, starting when the heartbeat was
/// sent, and the controller's log index from that response.
type HeartbeatAck = (Range<Instant>, u64);

/// The Raft state and the receiving ends of the queues, held between [`QuorumHandle::open`] and
/// [`start`].
pub struct QuorumParts {
    quorum: Quorum<DirDisk>,
    driver: DriverQueue,
    applier: Receiver<ApplierCommand>,
    controller: mpsc::Receiver<ControllerRequest>,
}

impl QuorumHandle {
    /// Opens the quorum's files in the data directory `data`. Starts no thread.
    pub fn open(
        config: &ServerConfig,
        incarnation: Uuid,
        election_ms: u64,
        data: &Path,
    ) -> Result<(QuorumHandle, QuorumParts), StartError> {
        let disk = DirDisk::open(&data.join(QUORUM)).map_err(|error| RaftError::Io { error })?;
        let quorum = quorum_config(config, election_ms, data);
        let mut quorum = open_or_quarantine(disk, quorum, config, data)?;
        if !recovery::is_pending(data) {
            let applied = applied_index::check(data, &quorum.status())?;
            quorum.assume_committed(applied);
        }

        quorum.await_all_voters(STARTUP_WAIT_TICKS);
        quorum.await_reports(STARTUP_WAIT_TICKS);
        let (driver, driver_queue) = DriverInbox::new();
        let (applier, applier_queue) = thread::queue();
        let (controller, controller_queue) = mpsc::channel(limits::CONTROLLER_REQUESTS_MAX);
        let handle = QuorumHandle {
            driver,
            roles: Arc::default(),
            applier,
            controller,
            failed: watch::channel(None).0,
            incarnation,
            broker_ref: Arc::default(),
            registration: Arc::default(),
            last_confirmation: Arc::default(),
            isolated: watch::channel(false).0,
            pause_detector: Arc::new(pause::PauseDetector::new()),
            controller_session_ms: Arc::default(),
            last_ack: Arc::default(),
            is_stopping: Arc::default(),
            changing_members: Arc::default(),
            threads: Arc::default(),
        };
        Ok((
            handle,
            QuorumParts {
                quorum,
                driver: driver_queue,
                applier: applier_queue,
                controller: controller_queue,
            },
        ))
    }

    /// Returns the random id that distinguishes this process from earlier runs of the node.
    pub fn incarnation(&self) -> Uuid {
        self.incarnation
    }

    /// Returns this broker's id and epoch, once it is registered.
    pub fn broker_ref(&self) -> Option<BrokerRef> {
        *self.broker_ref.locked()
    }

    fn set_registration(&self, broker_ref: BrokerRef) {
        *self.broker_ref.locked() = Some(broker_ref);
    }

    fn last_ack(&self) -> Option<HeartbeatAck> {
        self.last_ack.locked().clone()
    }

    /// Returns whether this node is isolated, so that the controller may have moved its partitions'
    /// leadership without its knowledge.
    pub fn is_isolated(&self) -> bool {
        *self.isolated.borrow()
    }

    /// Waits until [`QuorumHandle::is_isolated`] equals `expected`.
    pub async fn wait_for_isolation(&self, expected: bool) {
        let _ = self.isolated.subscribe().wait_for(|is_isolated| *is_isolated == expected).await;
    }

    /// Returns the Raft status of this node.
    pub async fn status(&self) -> Result<Status, Unavailable> {
        self.driver.call(DriverCommand::Status).await
    }

    /// Waits until the Raft driver or the applier fails, and returns the reason.
    pub async fn failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        let why = failed.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        why.unwrap_or_default()
    }

    /// Asks the quorum's threads to stop, without waiting for them.
    pub fn stop(&self) {
        // If the queue is full, the driver ends with the process or when its disk fails.
        let _ = self.driver.try_send(DriverCommand::Stop);
    }

    /// Stops the quorum's threads and joins them. Blocks, so do not call it from async code.
    pub fn stop_blocking(&self) {
        let _ = self.driver.send_blocking(DriverCommand::Stop);
        let threads = std::mem::take(&mut *self.threads.locked());
        for thread in threads {
            thread.join();
        }
    }
}

/// Returns the Raft config of this node, with a random seed.
fn quorum_config(config: &ServerConfig, election_ms: u64, data: &Path) -> QuorumConfig {
    let voters = match &config.cluster {
        // Without voters, an empty log waits for a leader's snapshot.
        Some(_) if must_fetch_metadata(config, data) && !config.has_other_voters() => {
            BTreeSet::new()
        }
        Some(cluster) => cluster.voters.keys().copied().collect(),
        None => BTreeSet::from([config.node_id]),
    };

    let mut seed = [0; 8];
    host::random::fill(&mut seed);
    let tick_ms = u64::try_from(TICK.as_millis()).expect("some milliseconds");
    let election_ticks =
        u32::try_from(election_ms / tick_ms).unwrap_or(u32::MAX).max(HEARTBEATS_PER_TIMEOUT);
    QuorumConfig {
        me: config.node_id,
        voters,
        election_ticks,
        heartbeat_ticks: (election_ticks / HEARTBEATS_PER_TIMEOUT).min(HEARTBEAT_TICKS_MAX),
        seed: u64::from_le_bytes(seed),
    }
}

/// Opens the metadata log. A damaged one is moved aside if the other voters can replace it.
fn open_or_quarantine(
    disk: DirDisk,
    quorum: QuorumConfig,
    config: &ServerConfig,
    data: &Path,
) -> Result<Quorum<DirDisk>, StartError> {
    let is_damage = |error: &RaftError| {
        matches!(
            error,
            RaftError::Foreign { .. }
                | RaftError::Damaged { .. }
                | RaftError::NoSnapshot
                | RaftError::NoLog
        )
    };
    // Without this node the others must still be a majority.
    let can_refetch = quorum.voters.iter().filter(|id| **id != config.node_id).count() >= 2;

    let mut opened = Quorum::open(disk, quorum.clone());
    if let Err(error) = &opened
        && is_damage(error)
        && can_refetch
    {
        let moved = quarantine::quarantine(data);
        if let Ok(kept) = moved {
            let node = config.node_id.get();
            let event = "file_damaged";
            let kept = kept.display();
            tracing::error!(
                target: "klog::broker", node, %event,
                "{error}: moved it to {kept}; fetching the metadata from the other voters"
            );
            let disk =
                DirDisk::open(&data.join(QUORUM)).map_err(|error| RaftError::Io { error })?;
            opened = Quorum::open(disk, quorum);
        }
    }

    match opened {
        Ok(quorum) => Ok(quorum),
        Err(error) if is_damage(&error) => Err(StartError::DamagedQuorum {
            dir: data.join(QUORUM),
            error,
            has_others: config.has_other_voters(),
        }),
        Err(error) => Err(error.into()),
    }
}

/// Starts the Raft driver and applier threads, and returns the controller task's queue. The threads
/// run until [`QuorumHandle::stop`].
pub fn start(
    publisher: Publisher,
    supervisor: &Supervisor,
    parts: QuorumParts,
) -> io::Result<mpsc::Receiver<ControllerRequest>> {
    let QuorumParts { quorum, driver, applier, controller } = parts;
    let Publisher { metadata, peers, partitions, .. } = &publisher;
    let handle = publisher.quorum.clone();
    let startup_index = quorum.status().last_index;
    let work = Driver {
        quorum,
        queue: driver,
        applier: handle.applier.clone(),
        peers: peers.clone(),
        roles: handle.roles.clone(),
        me: metadata.node_id(),
        data: partitions.dir().path().to_owned(),
        snapshot_bytes: metadata.config().metadata_snapshot_bytes,
        watchdog: Arc::clone(partitions.watchdog()),
        stall_timeout: Duration::from_millis(metadata.config().broker_session_ms / 2)
            .max(limits::DISK_STALL_MIN),
    };

    let own = handle.clone();
    let watching = supervisor.clone();
    let drive = async move {
        run_thread(&own, &watching, "the Raft driver", Box::pin(work.run())).await;
        // Nothing more can be committed, so the applier stops too.
        let _ = own.applier.send(ApplierCommand::Stop);
    };
    let driving = thread::start("klog-quorum", Box::pin(drive))?;

    let own = handle.clone();
    let watching = supervisor.clone();
    let apply = async move {
        let work = Applier::new(publisher, startup_index).run(applier);
        run_thread(&own, &watching, "the metadata applier", Box::pin(work)).await;
    };
    let applying = thread::start("klog-applier", Box::pin(apply));
    if applying.is_err() {
        handle.stop();
    }

    let applying = applying?;
    handle.threads.locked().extend([driving, applying]);
    Ok(controller)
}

/// Runs the body of a quorum thread, and reports an error or a panic through
/// [`QuorumHandle::failed`].
async fn run_thread<E: Display>(
    handle: &QuorumHandle,
    supervisor: &Supervisor,
    name: &'static str,
    work: BoxFuture<'static, Result<(), E>>,
) {
    let reason = match supervisor.clone().critical(name, work).await {
        Some(Ok(())) => return,
        Some(Err(error)) => {
            tracing::error!(target: "klog::broker", "{name} failed: {error}");
            Some(error.to_string())
        }
        None => supervisor.failure().map(str::to_owned),
    };
    handle.failed.send_replace(reason);
}

/// Forwards changes in the peers' reachability to the Raft driver.
pub async fn forward_reachability(handle: QuorumHandle, peers: Arc<Peers>) {
    let mut reachability = peers.watch_reachability();
    reachability.mark_changed();
    while reachability.changed().await.is_ok() {
        let now = reachability.borrow_and_update().clone();
        // Retry while the driver's queue is full. If the update were dropped, a dead peer would
        // cause no later one.
        while handle.driver.try_send(DriverCommand::Reachability(now.clone())).is_err() {
            tokio::time::sleep(TICK).await;
        }
    }
}

/// Maintains a persistent connection to every known peer: the configured voters, the registered
/// brokers, nodes that have connected to this one, and the controller to which a registration was
/// redirected.
pub async fn maintain_peer_connections(
    handle: QuorumHandle,
    metadata: Metadata,
    peers: Arc<Peers>,
    notices: Arc<Notices>,
    initial_voters: BTreeMap<BrokerId, String>,
) {
    let mut snapshot = metadata.watch();
    let mut callers = peers.callers();
    let mut referred = peers.referred();
    let mut watched = host::JoinSet::new();
    loop {
        let image = snapshot.borrow_and_update().image.clone();
        let registered =
            image.brokers().filter_map(|broker| Some((broker.id, broker.internal.as_ref()?)));
        // Later sources override earlier ones. An address announced by a caller must not override a
        // known one: the caller may be a second process with the id of a running node.
        let mut addresses = BTreeMap::new();
        let referral = referred.borrow_and_update().clone();
        if let Some((id, address)) = referral
            && handle.broker_ref().is_none()
        {
            addresses.insert(id, address);
        }

        addresses.extend(
            callers.borrow_and_update().iter().map(|caller| (caller.id, caller.address.clone())),
        );
        addresses.extend(registered.map(|(id, (host, port))| (id, join_host_port(host, *port))));
        addresses.extend(initial_voters.clone());

        for (&id, address) in &addresses {
            let is_new = peers.learn(id, address);
            if is_new {
                watched.spawn(watch_peer(peers.clone(), notices.clone(), id));
            }
        }

        for broker in image.brokers() {
            peers.set_registered(broker.id, broker.incarnation);
        }
        drop(image);

        // An unregistered voter may still be needed to commit its own removal.
        let members = handle.roles.members();
        for id in peers.ids() {
            if !addresses.contains_key(&id) && !members.voters.contains(&id) {
                peers.forget(id);
            }
        }

        host::select! {
            changed = snapshot.changed() => if changed.is_err() { return },
            _ = callers.changed() => (),
            _ = referred.changed() => (),
            Some(ended) = watched.join_next() => joined(ended).unwrap_or_default(),
            () = handle.roles.members_changed_from(&members) => (),
        }
    }
}

/// Keeps a connection to one peer open until the peer is forgotten, and logs rejected handshakes.
async fn watch_peer(peers: Arc<Peers>, notices: Arc<Notices>, id: BrokerId) {
    let log_rejection = |address: &str, why| {
        notices.log_once(&Notice::HandshakeRejected { id, address: address.to_owned(), why })
    };
    peers.watch(id, log_rejection).await;
}
