//! Keeps the nodes running, as a service manager would, and takes them down on request.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::broker::log::DataDir;
use crate::broker::peer::Secret;
use crate::broker::{ClusterConfig, Node, Server, ServerConfig};
use crate::host::simulated::Machine;
use crate::host::simulated::probes::Branch;
use crate::os::remove_tree;
use crate::sim::report::Invariant;
use crate::types::files::QUORUM;

use super::containment::{self, Impact};
use super::convergence;
use super::operator::Operation;
use super::plan::{CLIENT_PORT, INTERNAL_PORT, Plan, id_of, machine_of, millis};
use super::world::{World, lock};

/// How long a graceful shutdown may take before the process is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// The start of the error with which the manual says that a node exits after a restore.
const LOST_METADATA: &str = "the cluster has lost metadata";

/// How a node goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shutdown {
    Graceful,
    /// The process is killed, and the kernel closes its sockets.
    Killed,
    /// The machine disappears from the network, with its process.
    Vanished,
    /// Like `Vanished`, and the disk keeps only a part of what was not synced.
    PowerLoss,
}

pub struct Nodes(BTreeMap<Machine, Slot>);

struct Slot {
    requests: mpsc::UnboundedSender<OutageRequest>,
    receiver: Mutex<Option<mpsc::UnboundedReceiver<OutageRequest>>>,
    state: Mutex<NodeState>,
}

#[derive(Default)]
struct NodeState {
    /// The node, from when its data directory is open.
    node: Weak<Node>,
    is_serving: bool,
    /// Whether the disk has been full since this process started.
    had_full_disk: bool,
    /// Whether the directory has ever been emptied or restored.
    has_replaced_files: bool,
}

struct OutageRequest {
    shutdown: Shutdown,
    begun: oneshot::Sender<Outage>,
}

/// A node that is down. It starts again when this is dropped.
pub struct Outage {
    machine: Machine,
    data: PathBuf,
    _ends: oneshot::Sender<()>,
}

impl Nodes {
    pub fn new(plan: &Plan) -> Nodes {
        let mut slots = BTreeMap::new();
        for machine in plan.nodes() {
            let (requests, receiver) = mpsc::unbounded_channel();
            let receiver = Mutex::new(Some(receiver));
            slots.insert(machine, Slot { requests, receiver, state: Mutex::default() });
        }
        Nodes(slots)
    }

    /// Returns a node whose process runs. It may still be starting.
    pub fn opened(&self, machine: Machine) -> Option<Arc<Node>> {
        lock(&self.0[&machine].state).node.upgrade()
    }

    /// Returns a node that has started.
    pub fn serving(&self, machine: Machine) -> Option<Arc<Node>> {
        let state = lock(&self.0[&machine].state);
        if state.is_serving { state.node.upgrade() } else { None }
    }

    /// Returns the node that has applied the most metadata.
    pub fn most_current(&self) -> Option<Arc<Node>> {
        let nodes = self.0.keys().filter_map(|machine| self.opened(*machine));
        nodes.max_by_key(|node| node.metadata.applied())
    }

    /// Returns the controller, according to the most current node.
    pub fn controller(&self) -> Option<Machine> {
        self.most_current()?.quorum.roles.role().leader.map(machine_of)
    }

    pub fn record_replaced_files(&self, machine: Machine) {
        lock(&self.0[&machine].state).has_replaced_files = true;
    }

    pub fn record_full_disk(&self, machine: Machine) {
        lock(&self.0[&machine].state).had_full_disk = true;
    }

    /// Takes a node down, after any earlier outage has ended.
    pub async fn take_down(&self, machine: Machine, shutdown: Shutdown) -> Outage {
        let (begun, outage) = oneshot::channel();
        let request = OutageRequest { shutdown, begun };
        assert!(self.0[&machine].requests.send(request).is_ok(), "the node is kept running");
        outage.await.expect("the node is kept running")
    }
}

impl Outage {
    pub fn empty_directory(&self) {
        remove_tree(&self.data).expect("removes a directory");
        self.machine.mount(&self.data);
    }

    pub fn back_up(&self) {
        replace_with_copy(&self.data.with_extension("backup"), &self.data);
    }

    pub fn restore(&self) {
        replace_with_copy(&self.data, &self.data.with_extension("backup"));
        self.machine.mount(&self.data);
    }
}

pub fn data_dir(world: &World, machine: Machine) -> PathBuf {
    world.dir.join(format!("node-{}", machine.0))
}

/// Runs one node's process again and again.
pub async fn keep_running(world: Arc<World>, machine: Machine) {
    let slot = &world.nodes.0[&machine];
    let mut requests = lock(&slot.receiver).take().expect("one task per node");
    machine.mount(&data_dir(&world, machine));
    loop {
        // A cut may have come while the node was down.
        if machine.state().has_lost_power {
            machine.crash().await;
        }
        machine.change(|state| {
            state.is_off = false;
            state.has_lost_power = false;
        });
        lock(&slot.state).had_full_disk = machine.state().is_disk_full;
        let (stop, stopped) = oneshot::channel();
        let mut process = machine.spawn(serve(Arc::clone(&world), machine, stopped));
        let request = crate::host::select! {
            exit = &mut process => {
                let _disturbance = world.disturbances.begin(machine, Impact::Severe);
                let reason = exit.expect("no panic").unwrap_or_default();
                tracing::info!("node {} has exited: {reason}", machine.0);
                let has_lost_power = crash(&world, machine, Shutdown::Killed).await;
                if !has_lost_power {
                    handle_exit(&world, machine, &reason);
                }
                sleep(millis(100..=1_000)).await;
                continue;
            }
            request = requests.recv() => request.expect("the world has a sender"),
        };

        if request.shutdown == Shutdown::Graceful {
            stop_gracefully(&world, machine, stop, process).await;
        }
        let _disturbance = world.disturbances.begin(machine, Impact::Severe);
        crash(&world, machine, request.shutdown).await;

        let (ends, ended) = oneshot::channel();
        let data = data_dir(&world, machine);
        let _ = request.begun.send(Outage { machine, data, _ends: ends });
        let _ = ended.await;
    }
}

/// Returns when the process has ended, or has had its time.
async fn stop_gracefully(
    world: &World,
    machine: Machine,
    stop: oneshot::Sender<()>,
    process: JoinHandle<Option<String>>,
) {
    let was_healthy = containment::is_quiet(world) && convergence::check_metadata(world).is_ok();
    let node = world.nodes.serving(machine);
    let _disturbance =
        if was_healthy { None } else { Some(world.disturbances.begin(machine, Impact::Severe)) };
    let _ = stop.send(());
    let exit = timeout(STOP_TIMEOUT, process).await;

    if was_healthy && containment::is_quiet(world) {
        let roles = &node.expect("all nodes were serving").quorum.roles;
        if exit.is_err() {
            world.violate(Invariant::Liveness, format!("node {} does not stop", machine.0));
        } else if roles.role().is_active_leader && roles.members().voters.len() > 1 {
            let details = format!("controller {} has stopped without a handover", machine.0);
            world.violate(Invariant::Containment, details);
        }
    }
    if let Ok(Ok(Some(reason))) = exit
        && !machine.has_failed_sync()
        && !machine.state().has_lost_power
    {
        tracing::info!("node {} has failed to stop: {reason}", machine.0);
        handle_exit(world, machine, &reason);
    }
}

/// The `main` of a node's process. Returns why it failed, or `None` if it was stopped.
async fn serve(
    world: Arc<World>,
    machine: Machine,
    mut stop: oneshot::Receiver<()>,
) -> Option<String> {
    let state = &world.nodes.0[&machine].state;
    let (opened, node) = oneshot::channel();
    let starting = Server::start_watched(config_of(&world, machine), opened);
    let publishing = async {
        if let Ok(node) = node.await {
            lock(state).node = Arc::downgrade(&node);
        }
    };
    let started = crate::host::select! {
        (started, ()) = futures_util::future::join(starting, publishing) => started,
        _ = &mut stop => return None,
    };
    let mut server = match started {
        Ok(server) => server,
        Err(error) => return Some(error.to_string()),
    };

    lock(state).is_serving = true;
    crate::host::select! {
        reason = server.failed() => return Some(reason),
        _ = stop => (),
    }
    lock(state).is_serving = false;
    server.stop().await.err().map(|error| error.to_string())
}

fn config_of(world: &World, machine: Machine) -> ServerConfig {
    let internal_address = |machine: Machine| format!("{}:{INTERNAL_PORT}", machine.ip());
    let voters = (1..=world.plan.voters_count).map(Machine);
    let cluster = ClusterConfig {
        internal_listen: internal_address(machine),
        voters: voters.map(|voter| (id_of(voter), internal_address(voter))).collect(),
        secret: Secret::new("simulated").expect("not empty"),
    };
    ServerConfig {
        node_id: id_of(machine),
        listen: format!("{}:{CLIENT_PORT}", machine.ip()),
        data: data_dir(world, machine),
        settings: world.plan.broker_settings(),
        cluster: (world.plan.nodes_count > 1).then_some(cluster),
        ..ServerConfig::default()
    }
}

/// Ends a node's process, and returns whether its machine has lost power.
///
/// The node continues with a copy of its directory. Unless that is marked as trusted, its
/// `klog-boot` does not match, as after a reboot.
async fn crash(world: &World, machine: Machine, shutdown: Shutdown) -> bool {
    // After a failed sync, the page cache has data that the disk will never get.
    if shutdown == Shutdown::PowerLoss || machine.has_failed_sync() {
        machine.cut_power();
    }
    let data = data_dir(world, machine);
    let has_lost_power = machine.state().has_lost_power;
    let is_complete = DataDir::is_complete(&data) && !has_lost_power;

    {
        let mut state = lock(&world.nodes.0[&machine].state);
        state.node = Weak::new();
        state.is_serving = false;
    }
    if shutdown == Shutdown::Vanished {
        machine.change(|state| state.is_off = true);
    }
    machine.crash().await;

    if is_complete {
        DataDir::trust_copy(&data).expect("writes a file");
    }
    has_lost_power
}

/// Checks that the manual allows an exit, and does what it says.
fn handle_exit(world: &World, machine: Machine, reason: &str) {
    let data = data_dir(world, machine);
    let had_full_disk = lock(&world.nodes.0[&machine].state).had_full_disk;
    if Server::needs_restart(&data) && may_have_served_alone(world, machine) {
        Branch::FounderRejoined.reach();
        world.allow_data_loss("a restored founder has served alone");
    } else if reason.starts_with(LOST_METADATA) && world.may_have_lost_data() {
        Branch::MetadataDiverged.reach();
        let diverged = data.join(format!("{QUORUM}.diverged"));
        remove_tree(&diverged).expect("removes a directory");
        fs::rename(data.join(QUORUM), diverged).expect("renames a directory");
        machine.mount(&data);
    } else if !(had_full_disk && reason.contains("No space left on device")) {
        world.violate(Invariant::NodesStayUp, format!("node {} exited: {reason}", machine.0));
    }
}

/// Returns whether a node may have started from files, or with `--peers`, that make it the only
/// voter.
fn may_have_served_alone(world: &World, machine: Machine) -> bool {
    let plan = &world.plan;
    let was_only_voter =
        plan.voters_count == 1 || plan.operations.contains(&Operation::ChangeVoters);
    let has_replaced_files = lock(&world.nodes.0[&machine].state).has_replaced_files;
    world.may_have_lost_data() || (has_replaced_files && was_only_voter)
}

/// A source that does not exist is copied as an empty directory.
fn replace_with_copy(target: &Path, source: &Path) {
    remove_tree(target).expect("removes a directory");
    fs::create_dir(target).expect("creates a directory");
    for entry in fs::read_dir(source).into_iter().flatten() {
        let entry = entry.expect("lists a directory");
        let copy = target.join(entry.file_name());
        if entry.path().is_dir() {
            replace_with_copy(&copy, &entry.path());
        } else {
            fs::copy(entry.path(), copy).expect("copies a file");
        }
    }
}
