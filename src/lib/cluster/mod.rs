//! Starts, inspects and breaks local clusters of `klog serve` processes.
//!
//! Each node is a separate process on the loopback interface, so a test can kill or pause it. To
//! run a broker inside your own process instead, use [`broker::Server`](crate::broker::Server). The
//! nodes need a `klog` binary, and the async functions need a Tokio runtime.
//!
//! # Example
//!
//! Start three nodes on free ports, connect to them and crash one:
//!
//! ```no_run
//! use std::collections::BTreeMap;
//! use std::path::PathBuf;
//!
//! use klog::client::{Client, Topics};
//! use klog::cluster::TemporaryCluster;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let temporary = TemporaryCluster::new()?;
//! let plan = temporary.plan(PathBuf::from("/usr/local/bin/klog"), 3, BTreeMap::new());
//! let mut cluster = plan.up().await?.cluster;
//!
//! let state = cluster.state();
//! let client = Client::connect(state.client_config(&state.brokers())).await?;
//! assert_eq!(client.metadata(Topics::All).await?.brokers.len(), 3);
//!
//! let first = state.ids()[0];
//! cluster.kill(first)?;
//!
//! // Kills the remaining nodes and deletes their data.
//! drop(temporary);
//! # Ok(())
//! # }
//! ```
//!
//! # Overview
//!
//! | To | Use |
//! |---|---|
//! | Start a cluster for one test | [`TemporaryCluster`] |
//! | Start a named cluster that outlives this process | [`Plan::up`] with [`Home::named`] |
//! | Read `cluster.yaml` | [`Environment::read`] |
//! | Find an existing cluster | [`Home::pick`], [`names`], [`running`] |
//! | Stop, kill, pause or restart nodes | [`Cluster`] |
//! | Inject network faults | [`Cluster::cut`], [`Cluster::delay`] or [`Cluster::hide`], then [`Cluster::tell_faults`] |
//! | Add or remove nodes | [`Cluster::add`], [`Cluster::drain`], [`Cluster::decommission`] |
//! | Observe a cluster | [`Status::of`], [`Watch`] |
//!
//! There is no daemon. A cluster's state is a file in its [`Home`] directory, which this module
//! shares with the `klog cluster` subcommands. A [`Cluster`] value locks that directory, so drop it
//! before you run a subcommand that changes the same cluster.

#[cfg(feature = "console")]
pub(crate) mod containers;
pub(crate) mod definition;
mod error;
pub(crate) mod faults;
mod fetches;
pub(crate) mod lifecycle;
pub(crate) mod monitor;
pub(crate) mod positions;
pub(crate) mod security;
pub(crate) mod store;
pub(crate) mod system;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;

pub use crate::resources::topics::Topic;
pub(crate) use definition::compose::{ComposeProject, PublishedListener};
pub use definition::description::{DescribedNode, PortChoice};
pub(crate) use definition::description::{Description, NODES_MAX, numbered};
pub use definition::environment::Environment;
pub(crate) use definition::options::{OptionChange, Options};
pub use error::ClusterError;
pub(crate) use faults::requests::request_faults;
pub use lifecycle::membership::DrainProgress;
pub use lifecycle::services::Service;
pub use lifecycle::temporary::TemporaryCluster;
pub use lifecycle::up::{Plan, StartOutcome, Up};
pub use monitor::status::{Partitions, Status};
pub use monitor::watch::Watch;
pub(crate) use store::home::{DEFAULT_NAME, VARIABLE, named_by_environment};
pub use store::home::{Home, names};
pub(crate) use store::snapshots::Snapshot;
pub(crate) use store::staging::StagedData;
pub use store::state::{ClusterState, DesiredState, NodeState, State};
pub use system::process::Process;

use crate::types::BrokerId;
use lifecycle::start::{self, PreviousState, StartGuard};
use store::home::ClusterLock;
use store::{data_dir, recovery};

/// How long a node gets to hand over its leaderships and close its logs before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// A locked local cluster, with methods that change it.
///
/// Other commands that change the cluster wait until this value is dropped. Dropping it does not
/// stop the nodes. Get one from [`Plan::up`] or [`Cluster::open`].
#[derive(Debug)]
pub struct Cluster {
    home: Home,
    state: ClusterState,
    lock: ClusterLock,
}

/// The outcome of stopping a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped {
    /// The node.
    pub id: BrokerId,
    /// Whether it was killed because it did not exit in time.
    pub killed: bool,
}

/// An unexpected exit of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Died {
    /// The node.
    pub id: BrokerId,
    /// The exit code or signal. Known only if this process started the node.
    pub exit_status: Option<String>,
    /// The last warnings and errors in its log.
    pub log_tail: String,
}

/// How far started nodes were verified to work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Each node acknowledged a record.
    TakesRecords,
    /// The nodes are running, and at least one reaches a majority of the voters and is reachable by
    /// clients. Network faults ruled out the test record, which needs all of the nodes.
    Hindered,
    /// The nodes are running, but none both reaches a majority of the voters and is reachable by
    /// clients. No test record was sent.
    NotAwaited,
    /// The nodes accept clients, but the disk of one is full. No topic was created.
    DiskFull,
}

impl Cluster {
    /// Locks an existing cluster and reads its state.
    ///
    /// # Errors
    ///
    /// Returns [`ClusterError::Unknown`] if the cluster does not exist, and [`ClusterError::Busy`]
    /// if another command holds the lock for more than 45 seconds.
    pub async fn open(home: &Home) -> Result<Cluster, ClusterError> {
        let lock = home.lock().await?;
        let state = Cluster::peek(home)?;
        Ok(Cluster { home: home.clone(), state, lock })
    }

    /// Reads the current state of a cluster without locking it.
    ///
    /// If the state file is missing, the state is reconstructed from the running nodes or their
    /// data directories.
    pub fn peek(home: &Home) -> Result<ClusterState, ClusterError> {
        load_state(home)?.ok_or_else(|| ClusterError::Unknown {
            name: home.name(),
            known: names().unwrap_or_default(),
        })
    }

    /// Returns the cluster's state.
    pub fn state(&self) -> &ClusterState {
        &self.state
    }

    /// Kills a node with SIGKILL, to simulate a crash, and blocks until it has exited.
    ///
    /// # Errors
    ///
    /// Returns [`ClusterError::WrongState`] if the node has no live process, and
    /// [`ClusterError::StateNotSaved`] if it was killed but the state could not be saved.
    pub fn kill(&mut self, id: BrokerId) -> Result<(), ClusterError> {
        let process = self.live_process(id)?;
        self.state.node_mut(id)?.wanted = DesiredState::Killed;
        // Save first, so that a `Watch` does not report an unexpected death. A full disk must not
        // prevent the kill.
        let saved = self.home.write(&self.state);
        start::kill(&[process]);
        saved.map_err(ClusterError::not_saved)
    }

    /// Freezes a node with SIGSTOP. Its connections stay open, but it no longer responds. See also
    /// [`Cluster::disconnect_clients`].
    pub fn pause(&mut self, id: BrokerId) -> Result<(), ClusterError> {
        self.with_process(id, Process::pause)
    }

    /// Resumes a paused node, and sends it the network faults, which may have changed while it was
    /// paused.
    pub async fn resume(&mut self, id: BrokerId) -> Result<(), ClusterError> {
        self.with_process(id, |process| process.signal(Signal::CONT))?;
        self.send_faults(&[id]).await?;
        self.sync_voters_if_promoting().await
    }

    fn with_process(
        &self,
        id: BrokerId,
        act: impl FnOnce(&Process) -> io::Result<bool>,
    ) -> Result<(), ClusterError> {
        let process = self.live_process(id)?;
        let path = || PathBuf::from(format!("process {}", process.pid));
        act(&process).map(drop).map_err(|source| ClusterError::Io { path: path(), source })
    }

    /// Returns the node's process, or an error if it has none.
    fn live_process(&self, id: BrokerId) -> Result<Process, ClusterError> {
        let node = self.state.node(id)?;
        node.alive().cloned().ok_or_else(|| ClusterError::WrongState { id, is: node.state() })
    }

    /// Stops nodes gracefully and in parallel, and kills those that have not exited after 15
    /// seconds. Skips nodes that are not running.
    ///
    /// # Errors
    ///
    /// Returns [`ClusterError::DataTaken`], after stopping the other nodes, if a process that is
    /// not visible from here has locked a node's data directory. That happens if the node runs in
    /// another container.
    pub async fn stop(&mut self, ids: &[BrokerId]) -> Result<Vec<Stopped>, ClusterError> {
        let mut visible = Vec::new();
        let mut invisible = None;
        for id in ids {
            let checked = match self.state.node(*id) {
                Ok(node) if node.alive().is_none() => start::check_data_unlocked(node),
                Ok(_) | Err(_) => Ok(()),
            };
            match checked {
                Err(error @ ClusterError::DataTaken { holder: None, .. }) => {
                    invisible = invisible.or(Some(error))
                }
                Ok(()) | Err(_) => visible.push(*id),
            }
        }

        let stopped = stop(&self.home, &mut self.state, &visible).await?;
        invisible.map_or(Ok(stopped), Err)
    }

    /// Finishes stopping the nodes that an interrupted command left shutting down. Call this before
    /// you check which nodes are running.
    pub async fn settle(&mut self) -> Result<(), ClusterError> {
        settle(&self.home, &mut self.state).await
    }

    /// Starts nodes on their previous ports and waits until they are ready. `program` is the `klog`
    /// binary.
    ///
    /// # Errors
    ///
    /// Fails if one of the nodes is already running, or does not become ready.
    ///
    /// # Cancel safety
    ///
    /// If this fails or is dropped, the new processes are killed and the state file is restored.
    pub async fn start(
        &mut self,
        ids: &[BrokerId],
        program: &Path,
    ) -> Result<Readiness, ClusterError> {
        for id in ids {
            let node = self.state.node(*id)?;
            if node.alive().is_some() {
                return Err(ClusterError::WrongState { id: *id, is: node.state() });
            }
        }
        let before = self.state.clone();
        let started = self.start_all(ids, program).await;
        if started.is_err() {
            // The guard in `start_all` has already restored the file.
            self.state = before;
            self.state.drop_healed_faults(&self.home);
        }
        started
    }

    async fn start_all(
        &mut self,
        ids: &[BrokerId],
        program: &Path,
    ) -> Result<Readiness, ClusterError> {
        let mut undo =
            StartGuard::new(&self.home, PreviousState::Saved(Box::new(self.state.clone())));
        let readiness = self.start_and_verify(ids, program, &[], &mut undo).await?;
        undo.disarm();
        // The nodes are running, so failing to save the voters is not an error.
        self.sync_voters_if_promoting().await.unwrap_or_default();
        Ok(readiness)
    }

    /// Starts nodes, creates missing topics, and verifies as much as the running voters and the
    /// network faults allow.
    async fn start_and_verify(
        &mut self,
        ids: &[BrokerId],
        program: &Path,
        topics: &[Topic],
        undo: &mut StartGuard,
    ) -> Result<Readiness, ClusterError> {
        let started = start::start(&self.home, &mut self.state, ids, program, undo).await?;
        let hidden = |id: &BrokerId| self.state.hidden.contains(&id.get());
        let takes_records = self.state.has_majority()
            && !ids.iter().any(|id| self.state.has_cut(*id) || hidden(id));
        // A restarted node has lost its network faults. If no test record can be sent, its response
        // to this request shows that it is up.
        let to_notify: Vec<BrokerId> =
            ids.iter().copied().filter(|id| !takes_records || self.has_faults(*id)).collect();
        start::unless_dead(&started, self.send_faults_after_start(&to_notify)).await?;

        let is_hindered = ids.iter().any(|id| self.state.reaches_majority(*id) && !hidden(id));
        let otherwise = if is_hindered { Readiness::Hindered } else { Readiness::NotAwaited };
        if !takes_records {
            start::create_topics(&self.home, &self.state, topics).await?;
            return Ok(otherwise);
        }
        let ready = start::wait_until_ready(&self.home, &started, topics);
        let readiness =
            if self.state.has_faults() { self.allowing_heal(ready).await? } else { ready.await? };
        self.state.drop_healed_faults(&self.home);
        Ok(readiness)
    }

    /// Stops nodes and starts them again.
    ///
    /// Nodes that are already down are started first, so that a startup failure shows before any
    /// running node is stopped.
    ///
    /// # Cancel safety
    ///
    /// If this fails or is dropped, nodes may be left stopped. Call [`Cluster::start_stopped`] to
    /// start them.
    pub async fn restart(
        &mut self,
        ids: &[BrokerId],
        program: &Path,
    ) -> Result<(Vec<Stopped>, Readiness), ClusterError> {
        let old = monitor::probe::old_nodes(&self.home, &self.state).await;
        if let Some(id) = old.iter().find(|id| !ids.contains(id)) {
            return Err(start::old_node_runs(&self.state, *id));
        }
        // No node can start until the old ones have stopped.
        let (living, down): (Vec<BrokerId>, Vec<BrokerId>) =
            ids.iter().copied().partition(|id| self.is_alive(*id) || !old.is_empty());
        let mut readiness = Readiness::TakesRecords;
        if !down.is_empty() {
            readiness = self.start(&down, program).await?;
        }
        // Starting needs to write the state file, so check that this works before stopping
        // anything.
        self.home.write(&self.state)?;
        let stopped = self.stop(&living).await?;
        if !living.is_empty() {
            readiness = self.start(&living, program).await?;
        }
        Ok((stopped, readiness))
    }

    /// Starts those of `ids` that are down or shutting down, one at a time. Continues after a
    /// failure, and returns the first one.
    pub async fn start_stopped(
        &mut self,
        ids: &[BrokerId],
        program: &Path,
    ) -> Result<(), ClusterError> {
        let wanted = |id: BrokerId| self.state.node(id).map(|node| node.wanted);
        let down: Vec<BrokerId> = ids
            .iter()
            .copied()
            .filter(|id| {
                !self.is_alive(*id) || wanted(*id).is_ok_and(|it| it != DesiredState::Running)
            })
            .collect();
        // Some of them may still be shutting down.
        self.stop(&down).await?;
        let mut outcome = Ok(());
        for id in down {
            let started = self.start(&[id], program).await;
            outcome = outcome.and(started.map(drop));
        }
        outcome
    }

    fn is_alive(&self, id: BrokerId) -> bool {
        self.state.node(id).is_ok_and(|node| node.alive().is_some())
    }

    /// Deletes the cluster, including its data. Unrelated files are kept, and so are the
    /// directories that contain them.
    ///
    /// # Errors
    ///
    /// Returns [`ClusterError::Running`] if any node is running.
    pub fn remove(self) -> Result<(), ClusterError> {
        self.state.is_down()?;
        // A node that was started by hand is not in the state, but it locks its data directory.
        for node in &self.state.nodes {
            start::check_data_unlocked(node)?;
        }
        self.home.kill_services();

        // The cluster's directory may hold data of nodes that only an earlier state listed.
        let here = recovery::node_ids_in(self.home.dir())
            .into_iter()
            .map(|id| self.home.dir().join(format!("node-{id}")));
        // An interrupted decommission leaves the data of a node that is no longer in the state. The
        // cluster id tells it from other data.
        let dir = self.state.data_root().unwrap_or(self.home.dir());
        let cluster_id = self.state.nodes.iter().find_map(|node| data_dir::cluster_id(&node.data));
        let siblings =
            recovery::node_ids_in(dir).into_iter().map(|id| dir.join(format!("node-{id}")));
        let decommissioned: Vec<PathBuf> = siblings
            .filter(|data| {
                cluster_id.is_some()
                    && data_dir::cluster_id(data) == cluster_id
                    && !data_dir::is_locked(data)
            })
            .collect();

        // Older versions allowed two clusters to share a data directory.
        let is_shared = |data: &PathBuf| {
            data.parent().is_some_and(|dir| recovery::owner_of(dir, &self.home).is_some())
        };
        let saved = self.state.nodes.iter().map(|node| node.data.clone());
        for data in
            decommissioned.into_iter().chain(saved).chain(here).filter(|data| !is_shared(data))
        {
            data_dir::remove(&data)?;
            if let Some(parent) = data.parent().filter(|parent| *parent != self.home.dir()) {
                // This succeeds only if the parent is empty, which means that it existed only for
                // the nodes.
                std::fs::remove_dir(parent).unwrap_or_default();
            }
        }
        self.home.remove()
    }
}

/// Reads the state file and adds running processes that it lacks. Without a file, recovers the
/// state from running nodes or their data.
fn load_state(home: &Home) -> Result<Option<ClusterState>, ClusterError> {
    if let Some(mut state) = home.read()? {
        recovery::adopt(home, &mut state);
        return Ok(Some(state));
    }
    if let Some(state) = recovery::from_running(home) {
        return Ok(Some(state));
    }
    if !home.exists() {
        return Ok(None);
    }
    Ok(Some(recovery::from_data(home)))
}

/// See [`Cluster::stop`].
async fn stop(
    home: &Home,
    state: &mut ClusterState,
    ids: &[BrokerId],
) -> Result<Vec<Stopped>, ClusterError> {
    let mut stopping = Vec::new();
    for id in ids {
        // A node that has already died counts as stopped from now on.
        let node = state.set_desired(*id, DesiredState::Stopped)?;
        match node.alive().cloned() {
            Some(process) => stopping.push((*id, process)),
            None => node.process = None,
        }
    }

    // Save first, so that a `Watch` does not report a death. If the disk is full, stop anyway and
    // save again below.
    home.write(state).unwrap_or_default();
    let stopped = terminate_all(stopping).await;
    for stopped in &stopped {
        state.node_mut(stopped.id)?.process = None;
    }
    home.write(state).map_err(ClusterError::not_saved)?;
    Ok(stopped)
}

/// See [`Cluster::settle`].
async fn settle(home: &Home, state: &mut ClusterState) -> Result<(), ClusterError> {
    let stops = |node: &&NodeState| node.wanted == DesiredState::Stopped && node.alive().is_some();
    let stopping: Vec<BrokerId> = state.nodes.iter().filter(stops).map(NodeState::id).collect();
    if !stopping.is_empty() {
        stop(home, state, &stopping).await?;
    }
    Ok(())
}

/// Sends SIGTERM to all processes, waits, and kills those that do not exit in time.
async fn terminate_all(processes: Vec<(BrokerId, Process)>) -> Vec<Stopped> {
    let mut stopping = tokio::task::JoinSet::new();
    for (id, process) in processes {
        // A paused process handles SIGTERM only after SIGCONT. The process may also have exited
        // already.
        for signal in [Signal::TERM, Signal::CONT] {
            process.signal(signal).unwrap_or_default();
        }
        stopping.spawn(async move {
            let killed = !process.gone(STOP_TIMEOUT).await;
            if killed {
                start::kill(&[process]);
            } else {
                process.reap();
            }
            Stopped { id, killed }
        });
    }
    let mut stopped = stopping.join_all().await;
    stopped.sort_by_key(|stopped| stopped.id);
    stopped
}

/// Kills all nodes and services of a cluster without taking its lock. Use it when a graceful stop
/// takes too long.
pub fn kill_all(home: &Home) -> Result<(), ClusterError> {
    let mut state = Cluster::peek(home)?;
    home.kill_services();
    let mut processes = Vec::new();
    for node in &mut state.nodes {
        if let Some(process) = node.process.take() {
            processes.push(process);
        }
        node.wanted = DesiredState::Stopped;
    }
    start::kill(&processes);
    home.write(&state)
}

/// A local cluster that has at least one live node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// The cluster's name.
    pub name: String,
    /// The cluster's `bootstrap.servers`.
    pub brokers: String,
}

/// Returns the local cluster for a client that was given no bootstrap servers, or `None` if there
/// is none.
///
/// The first of these applies: the cluster in `VARIABLE`, the only running cluster,
/// `DEFAULT_NAME`.
///
/// # Errors
///
/// Returns [`ClusterError::Several`] if several are running and none has the default name.
pub fn running() -> Result<Option<Running>, ClusterError> {
    let running_in = |home: &Home| {
        let state = home.read().ok().flatten()?;
        (!state.live_ids().is_empty())
            .then(|| Running { name: state.name.clone(), brokers: state.brokers() })
    };
    if named_by_environment().is_some() {
        return Ok(running_in(&Home::pick(None)?));
    }

    // Skip clusters with an unreadable state. `klog cluster list` reports them.
    let mut found: Vec<Running> =
        names()?.iter().filter_map(|name| running_in(&Home::named(name).ok()?)).collect();
    match found.len() {
        0 | 1 => Ok(found.pop()),
        _ => match found.iter().position(|running| running.name == DEFAULT_NAME) {
            Some(index) => Ok(Some(found.swap_remove(index))),
            None => Err(ClusterError::Several {
                known: found.into_iter().map(|running| running.name).collect(),
            }),
        },
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::process::{Child, Command, Stdio};

    use super::*;

    /// Returns a cluster whose nodes are `cat` processes.
    async fn cluster(dir: &Path, count: usize) -> (Cluster, Vec<Child>) {
        let home = Home::at(dir);
        let mut nodes = Vec::new();
        let mut children = Vec::new();
        for id in numbered(count).into_iter().map(|node| node.id) {
            let child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
            let mut node = NodeState::new(
                id,
                dir.join(format!("node-{id}")),
                dir.join(format!("node-{id}.log")),
            );
            node.process = Process::of(child.id().cast_signed());
            node.wanted = DesiredState::Running;
            nodes.push(node);
            children.push(child);
        }
        home.write(&ClusterState::new(home.name(), nodes)).unwrap();
        (Cluster::open(&home).await.unwrap(), children)
    }

    #[tokio::test]
    async fn nodes_stop_even_if_state_cannot_be_saved() {
        let dir = tempfile::tempdir().unwrap();
        let (mut cluster, mut children) = cluster(dir.path(), 2).await;
        let ids = cluster.state().ids();
        // A rename cannot replace a directory, so every write of the state fails.
        let file = dir.path().join("cluster.json");
        std::fs::remove_file(&file).unwrap();
        std::fs::create_dir(&file).unwrap();
        assert!(matches!(
            cluster.restart(&ids, Path::new("/no/klog")).await,
            Err(ClusterError::Io { .. })
        ));
        assert_eq!(cluster.state().live_ids(), ids, "a restart that cannot succeed stops no node");
        let killed = cluster.kill(ids[0]).unwrap_err().to_string();
        assert!(
            killed.contains("operation succeeded") && killed.contains("cluster.json"),
            "{killed}"
        );
        assert_eq!(cluster.state().live_ids(), ids[1..]);
        assert!(matches!(cluster.stop(&ids).await, Err(ClusterError::StateNotSaved { .. })));
        assert_eq!(cluster.state().live_ids(), []);
        // The children have already been reaped.
        for child in &mut children {
            let _ = child.wait();
        }
    }

    #[tokio::test]
    async fn settle_finishes_an_interrupted_stop() {
        let dir = tempfile::tempdir().unwrap();
        let (mut cluster, mut children) = cluster(dir.path(), 2).await;
        let ids = cluster.state().ids();
        cluster.state.node_mut(ids[0]).unwrap().wanted = DesiredState::Stopped;
        cluster.settle().await.unwrap();
        assert_eq!(
            (cluster.state().live_ids().as_slice(), cluster.state().nodes[0].state()),
            (&ids[1..], State::Stopped)
        );
        cluster.kill(ids[1]).unwrap();
        for child in &mut children {
            let _ = child.wait();
        }
    }
}
