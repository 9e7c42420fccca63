//! Starts nodes: binds all ports, spawns all processes, then waits until they are ready.
//! [`StartGuard`] rolls back a failed start.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::broker::peer::HandshakeError;
use crate::cluster::monitor::probe::{self, NodeAddress};
use crate::cluster::security::credentials;
use crate::cluster::store::data_dir::{has_quorum, is_foreign, is_locked, is_opening_logs};
use crate::cluster::store::home::Home;
use crate::cluster::store::state::DesiredState;
use crate::cluster::system::ports::{self, BoundPort, HOST, PortError};
use crate::cluster::system::process::{self, Process};
use crate::cluster::system::spawn::{self, SpawnParams};
use crate::cluster::{
    ClusterError, ClusterState, NodeState, PublishedListener, Readiness, State, Topic,
};
use crate::types::BrokerId;
use crate::types::files::META;

/// How long nodes may take to acknowledge the test record of the readiness probe, not counting log
/// recovery.
pub const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a running cluster may take to create one topic.
const CREATE_TOPICS_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a process to exit after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a dying process may take to exit after its connections have closed.
const EXIT_GRACE: Duration = Duration::from_secs(1);
/// Added to a fixed client port to get the preferred port of the listener for containers
/// (`--expose`): 9092 gives 19092.
const EXPOSED_PORT_OFFSET: u16 = 10_000;
const FOREVER: Duration = Duration::from_secs(365 * 86_400);

/// Rolls back a start when dropped, unless it was disarmed: kills the new processes, removes new
/// directories and restores the state.
pub struct StartGuard {
    home: Home,
    before: PreviousState,
    /// Data directories that did not exist before the start.
    created_dirs: Vec<PathBuf>,
    started: Vec<Process>,
    armed: bool,
}

/// The situation before a start, which a rollback restores.
pub enum PreviousState {
    /// No cluster directory. Rollback removes it.
    Nothing,
    /// A directory without a state file. Rollback removes the file.
    NoState,
    /// A state, which rollback restores.
    Saved(Box<ClusterState>),
}

impl StartGuard {
    /// Creates an armed guard. Call this before changing anything.
    pub fn new(home: &Home, before: PreviousState) -> StartGuard {
        StartGuard {
            home: home.clone(),
            before,
            created_dirs: Vec::new(),
            started: Vec::new(),
            armed: true,
        }
    }

    /// Marks the start as successful.
    pub fn disarm(&mut self) {
        self.armed = false;
    }

    /// Registers a process to kill on rollback.
    pub fn kill_on_rollback(&mut self, process: &Process) {
        self.started.push(process.clone());
    }

    /// Registers a directory to remove on rollback, unless it already exists.
    pub fn remove_on_rollback(&mut self, dir: &Path) {
        if !dir.exists() {
            self.created_dirs.push(dir.to_owned());
        }
    }
}

impl Drop for StartGuard {
    fn drop(&mut self) {
        if !self.armed {
            return;
        }
        kill(&self.started);
        // Errors are ignored, because the caller reports the failure that caused the rollback.
        for dir in &self.created_dirs {
            crate::os::remove_tree(dir).unwrap_or_default();
        }
        match &mut self.before {
            PreviousState::Saved(state) => {
                state.drop_healed_faults(&self.home);
                let _ = self.home.write(state);
            }
            PreviousState::NoState => {
                let _ = self.home.forget();
            }
            PreviousState::Nothing => {
                let _ = self.home.remove();
            }
        }
    }
}

/// Sends SIGKILL to the processes and blocks until they have exited.
pub fn kill(processes: &[Process]) {
    for process in processes {
        // The process may have exited already.
        process.signal(Signal::KILL).unwrap_or_default();
    }
    for process in processes {
        process.wait_gone(KILL_TIMEOUT);
        process.reap();
    }
}

/// Returns the error for starting a node that could not connect to the running node `old`.
pub fn old_node_runs(state: &ClusterState, old: BrokerId) -> ClusterError {
    let reason = HandshakeError::OldNode(old);
    state.invalid(&format!("{reason}: run 'klog cluster restart' without --rolling or node ids"))
}

/// Binds the ports of these nodes and spawns them, saving the state before and after.
/// [`wait_until_ready`] is the next step.
pub async fn start(
    home: &Home,
    state: &mut ClusterState,
    ids: &[BrokerId],
    program: &Path,
    undo: &mut StartGuard,
) -> Result<Vec<StartedNode>, ClusterError> {
    let secret = home.secret()?;
    reject_empty_voter(state, ids)?;
    if let Some(old) = probe::old_nodes(home, state).await.first() {
        return Err(old_node_runs(state, *old));
    }
    let bound = bind_ports(home, state, ids).await?;
    home.write(state)?;
    credentials::generate(home, state)?;
    credentials::write_client_files(home, state)?;

    let params = SpawnParams { program, home: home.dir(), secret: &secret };
    let mut started = Vec::new();
    for (id, sockets) in bound {
        let node = state.node(id)?;
        undo.remove_on_rollback(&node.data);
        let log_from = spawn::log_len(&node.log);
        let process = spawn::spawn(&params, state, node, sockets)?;
        let address = NodeAddress::of(state, node);
        undo.kill_on_rollback(&process);
        // Set both before the next write. A node that should be running but still has its old
        // process would appear to have died.
        let node = state.set_desired(id, DesiredState::Running)?;
        node.process = Some(process.clone());
        started.push(StartedNode {
            id,
            address,
            process,
            data: node.data.clone(),
            log: node.log.clone(),
            log_from,
        });
    }

    started.sort_by_key(|started| started.id);
    home.write(state)?;
    Ok(started)
}

/// Rejects starting the only voter without its data. It would form a new cluster, which the nodes
/// that have data could never join.
fn reject_empty_voter(state: &ClusterState, ids: &[BrokerId]) -> Result<(), ClusterError> {
    let (voters, others): (Vec<&NodeState>, Vec<&NodeState>) =
        state.nodes.iter().partition(|node| node.voter);
    match (&voters[..], others.into_iter().find(|other| other.data.join(META).exists())) {
        ([only], Some(other)) if ids.contains(&only.id()) && !has_quorum(&only.data) => {
            Err(ClusterError::OnlyVoterEmpty {
                id: only.id(),
                data: only.data.clone(),
                other: other.id(),
            })
        }
        _ => Ok(()),
    }
}

/// A node that was just spawned.
#[derive(Clone, Debug)]
pub struct StartedNode {
    pub id: BrokerId,
    address: NodeAddress,
    process: Process,
    data: PathBuf,
    log: PathBuf,
    /// The length of `log` before this start, so that errors do not quote an earlier process.
    log_from: u64,
}

impl StartedNode {
    fn log_tail(&self) -> String {
        spawn::log_tail(&self.log, self.log_from)
    }

    fn death(&self) -> ClusterError {
        ClusterError::Died {
            id: self.id,
            exit_status: self.process.reap(),
            log_tail: self.log_tail(),
        }
    }
}

/// Awaits `operation`, but fails as soon as one of the started nodes dies.
pub async fn unless_dead<T>(
    started: &[StartedNode],
    operation: impl Future<Output = Result<T, ClusterError>>,
) -> Result<T, ClusterError> {
    let mut deaths = JoinSet::new();
    for started in started.iter().cloned() {
        deaths.spawn(async move {
            started.process.gone(FOREVER).await;
            started
        });
    }
    let failed = tokio::select! {
        done = operation => match done {
            Ok(done) => return Ok(done),
            Err(failed) => failed,
        },
        Some(Ok(dead)) = deaths.join_next() => return Err(dead.death()),
    };
    // A closed connection may be the first sign of a death, which is the more useful error.
    match tokio::time::timeout(EXIT_GRACE, deaths.join_next()).await {
        Ok(Some(Ok(dead))) => Err(dead.death()),
        _ => Err(failed),
    }
}

/// Waits until the started nodes acknowledge records and `topics` exist. Fails early if a node
/// dies. On a full disk, it waits only until they accept clients.
pub async fn wait_until_ready(
    home: &Home,
    started: &[StartedNode],
    topics: &[Topic],
) -> Result<Readiness, ClusterError> {
    let readiness = wait_until_ready_within(READY_TIMEOUT, home, started).await?;
    let Some(first) = started.first() else { return Ok(readiness) };
    if readiness == Readiness::DiskFull {
        return Ok(readiness);
    }
    let secret = home.secret()?;
    let created = probe::ensure_topics(&first.address, &secret, topics, READY_TIMEOUT);
    unless_dead(started, async {
        created.await.map_err(|reason| ClusterError::NoTopics { reason })
    })
    .await?;
    Ok(readiness)
}

/// Fails on a full disk. Use it for nodes that are new, and so have nothing to delete.
pub fn reject_full_disk(readiness: Readiness) -> Result<(), ClusterError> {
    if readiness != Readiness::DiskFull {
        return Ok(());
    }
    let source = std::io::Error::new(
        std::io::ErrorKind::StorageFull,
        "the disk is full; free some space and try again",
    );
    Err(ClusterError::Io { path: "cannot start new nodes".into(), source })
}

async fn wait_until_ready_within(
    time_limit: Duration,
    home: &Home,
    started: &[StartedNode],
) -> Result<Readiness, ClusterError> {
    let secret = home.secret()?;
    let addresses: Vec<NodeAddress> =
        started.iter().map(|started| started.address.clone()).collect();
    let mut within = time_limit;
    loop {
        let probing = async {
            Ok(probe::wait_until_ready(&addresses, &secret, Instant::now() + time_limit).await)
        };
        let failure = match unless_dead(started, probing).await? {
            Ok(readiness) => return Ok(readiness),
            Err(failure) => failure,
        };
        // Keep waiting during log recovery. Killing the node would restart its recovery at each
        // start, so it might never finish.
        if started.iter().any(|started| is_opening_logs(&started.data, &started.process)) {
            within += time_limit;
            continue;
        }

        let of = |id| started.iter().find(|started| started.id == id);
        let log_tail = failure.id.and_then(of).map(StartedNode::log_tail).unwrap_or_default();
        return Err(ClusterError::NotReady {
            id: failure.id,
            within,
            reason: failure.reason,
            log_tail,
        });
    }
}

/// Creates the missing topics in a running cluster.
pub async fn create_topics(
    home: &Home,
    state: &ClusterState,
    topics: &[Topic],
) -> Result<(), ClusterError> {
    if topics.is_empty() {
        return Ok(());
    }
    let Some(first) = state.nodes.first() else { return Ok(()) };

    // Prefer a node that reaches a majority. An isolated one would hold the request until the
    // network is healed.
    let running = state
        .nodes
        .iter()
        .filter(|node| node.state() == State::Running)
        .min_by_key(|node| !state.reaches_majority(node.id()));
    let running =
        running.ok_or_else(|| ClusterError::WrongState { id: first.id(), is: first.state() })?;

    let address = NodeAddress::of(state, running);
    let secret = home.secret()?;
    let created = probe::ensure_topics(&address, &secret, topics, CREATE_TOPICS_TIMEOUT).await;
    created.map_err(|reason| ClusterError::NoTopics {
        reason: format!("node {}: {reason}", running.id()),
    })
}

impl Home {
    /// Binds a port that cannot be replaced. Another program on `[::1]` makes it busy only if the
    /// port is new to the cluster.
    pub(in crate::cluster) fn take_port(
        &self,
        ip: IpAddr,
        port: u16,
    ) -> Result<BoundPort, PortError> {
        if self.has_had_port(port) { ports::take_again(ip, port) } else { ports::take(ip, port) }
    }

    /// Returns whether the saved state gives `port` to a node or a service.
    pub(super) fn has_had_port(&self, port: u16) -> bool {
        let Ok(Some(saved)) = self.read() else { return false };
        let of_nodes = saved.nodes.iter().flat_map(|node| [node.port, node.internal_port]);
        let published = saved
            .options
            .compose
            .iter()
            .flat_map(|project| &project.listeners)
            .map(|listener| listener.port);
        of_nodes.chain(published).chain(self.service_ports()).any(|own| own == port)
    }
}

/// A node's id and its sockets, in the order of their descriptors.
type Sockets = (BrokerId, Vec<BoundPort>);

/// Binds the ports of these nodes. A port that klog chose and that is now in use is replaced only
/// if all nodes are down, because running nodes and their clients know the old one.
async fn bind_ports(
    home: &Home,
    state: &mut ClusterState,
    ids: &[BrokerId],
) -> Result<Vec<Sockets>, ClusterError> {
    state.check_exposure()?;
    let binder = PortBinder {
        home,
        all_down: state.live_ids().is_empty(),
        reserved: reserved_ports(state),
        exposed_ip: state.options.exposed_ip(),
    };

    let mut bound = Vec::new();
    for id in ids {
        let node = state.node_mut(*id)?;
        check_data_unlocked(node)?;
        // Only a data directory outside the cluster's directory is rejected for holding unrelated
        // files. Inside it, `klog cluster rm` may have left them behind.
        if !node.data.starts_with(home.dir()) && is_foreign(&node.data) {
            return Err(ClusterError::DataForeign { id: *id, data: node.data.clone() });
        }

        let mut sockets = binder.bind_node(node)?;
        if let Some(project) = &mut state.options.compose {
            for listener in project.listeners_mut(*id) {
                let socket = binder.bind_published(listener, *id)?;
                sockets.push(socket);
            }
        }
        bound.push((*id, sockets));
    }

    // The starting nodes need the inter-broker ports of all others. If the state file was lost and
    // rebuilt from the data directories, those ports are 0. Each socket is held until all ports are
    // chosen, so that no port is chosen twice.
    let mut held = Vec::new();
    for node in state.nodes.iter_mut().filter(|node| node.internal_port == 0) {
        let what = format!("inter-broker listener of node {}", node.id());
        let later = binder.bind(HOST, 0, false, &what)?;
        node.internal_port = later.port;
        held.push(later);
    }
    for later in held {
        ports::release_for_later(later).await;
    }
    Ok(bound)
}

/// Binds the listeners of one start.
struct PortBinder<'a> {
    home: &'a Home,
    all_down: bool,
    /// The ports that must not be chosen as free ones.
    reserved: BTreeSet<u16>,
    exposed_ip: Option<IpAddr>,
}

impl PortBinder<'_> {
    /// Binds a node's client, inter-broker and exposed listeners, and updates its ports.
    fn bind_node(&self, node: &mut NodeState) -> Result<Vec<BoundPort>, ClusterError> {
        let id = node.id();
        let what = format!("client listener of node {id}");
        let may_move = self.all_down && !node.port_fixed;
        let clients = self.bind(HOST, node.port, may_move, &what)?;
        let what = format!("inter-broker listener of node {id}");
        let internal = self.bind(HOST, node.internal_port, self.all_down, &what)?;
        node.port = clients.port;
        node.internal_port = internal.port;
        let mut sockets = vec![clients, internal];

        if let Some(ip) = self.exposed_ip {
            let what = format!("exposed listener of node {id}");
            let port = preferred_exposed_port(node, self.all_down);
            let exposed = self.bind(ip, port, true, &what)?;
            node.exposed_port = Some(exposed.port);
            sockets.push(exposed);
        } else {
            node.exposed_port = None;
        }
        Ok(sockets)
    }

    /// Binds a listener that a Compose project publishes for node `id`, and updates its port.
    fn bind_published(
        &self,
        listener: &mut PublishedListener,
        id: BrokerId,
    ) -> Result<BoundPort, ClusterError> {
        let what = format!("listener {} of node {id}", listener.name);
        let ip = if listener.is_exposed() { self.exposed_ip.unwrap_or(HOST) } else { HOST };
        let may_move = self.all_down && !listener.port_fixed;
        let socket = self.bind(ip, listener.port, may_move, &what)?;
        listener.port = socket.port;
        Ok(socket)
    }

    /// Binds `port`, or any free port if it is 0. `listener` names the listener in errors.
    fn bind(
        &self,
        ip: IpAddr,
        port: u16,
        allow_other_port: bool,
        listener: &str,
    ) -> Result<BoundPort, ClusterError> {
        let taken = match port {
            0 => ports::take_free(ip, &self.reserved),
            port if allow_other_port => match ports::take(ip, port) {
                Err(PortError::Taken { .. }) => ports::take_free(ip, &self.reserved),
                taken => taken,
            },
            port => self.home.take_port(ip, port),
        };
        taken.map_err(|error| match error {
            PortError::Taken { holder } => {
                ClusterError::PortTaken { port, what: listener.to_owned(), holder }
            }
            PortError::Io(source)
                if ip != HOST && source.kind() == std::io::ErrorKind::AddrNotAvailable =>
            {
                ClusterError::Description {
                    path: "--expose".into(),
                    reason: format!("{ip} is not an address of this machine; see 'ip address'"),
                }
            }
            PortError::Io(source) => {
                ClusterError::Io { path: PathBuf::from(format!("{ip}:{port}")), source }
            }
        })
    }
}

/// Returns the ports that the state gives to nodes and services.
fn reserved_ports(state: &ClusterState) -> BTreeSet<u16> {
    let mut reserved = BTreeSet::new();
    for node in &state.nodes {
        reserved.extend([node.port, node.internal_port, node.exposed_port.unwrap_or(0)]);
    }
    if let Some(project) = &state.options.compose {
        reserved.extend(project.listeners.iter().map(|listener| listener.port));
    }
    reserved.extend(state.options.services.values().flatten());
    reserved
}

/// Returns the port to try first for a node's exposed listener, or 0 for any port.
fn preferred_exposed_port(node: &NodeState, all_down: bool) -> u16 {
    let usual = if node.port_fixed { node.port.checked_add(EXPOSED_PORT_OFFSET) } else { None };
    let port = if all_down { usual.or(node.exposed_port) } else { node.exposed_port.or(usual) };
    port.unwrap_or(0)
}

/// Checks that no process has locked the node's data directory. The node checks this too, but only
/// after the others have been spawned.
pub fn check_data_unlocked(node: &NodeState) -> Result<(), ClusterError> {
    if !is_locked(&node.data) {
        return Ok(());
    }
    let holder = process::lock_holder(&node.data.join(".lock")).map(process::describe);
    Err(ClusterError::DataTaken { id: node.id(), data: node.data.clone(), holder })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    /// A short timeout, because the node in this test never responds.
    const TIMEOUT: Duration = Duration::from_millis(5);

    #[tokio::test]
    async fn readiness_timeout_is_extended_during_log_recovery() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(dir.path());
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let process = Process::of(child.id().cast_signed()).unwrap();
        let mut node = NodeState::new(
            BrokerId::new(1).unwrap(),
            dir.path().to_owned(),
            dir.path().join("log"),
        );
        // Hold the port, so that connections succeed but get no response.
        let port = ports::take_free(HOST, &BTreeSet::new()).unwrap();
        node.port = port.port;
        let marker = dir.path().join("klog-opening");
        std::fs::write(&marker, process.pid.to_string()).unwrap();
        let started = [StartedNode {
            id: node.id(),
            address: NodeAddress::of(&ClusterState::new(home.name(), Vec::new()), &node),
            process,
            data: node.data,
            log: node.log,
            log_from: 0,
        }];
        let mut waiting = std::pin::pin!(wait_until_ready_within(TIMEOUT, &home, &started));
        assert!(
            tokio::time::timeout(40 * TIMEOUT, &mut waiting).await.is_err(),
            "the wait ended during log recovery"
        );
        // A marker file with another pid does not extend the wait.
        std::fs::write(&marker, "1").unwrap();
        assert!(matches!(waiting.await, Err(ClusterError::NotReady { .. })));
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
