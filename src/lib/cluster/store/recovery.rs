//! Reconstructs the state of a cluster whose state file is missing or out of date.
//!
//! Running nodes are found by a marker variable in their environment, and their command lines and
//! sockets supply most of the state. If no node is running, the data directories show which nodes
//! exist. Nothing here starts or stops a process.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::home::{Home, names};
use super::state::DesiredState;
use crate::cluster::definition::options::MECHANISMS;
use crate::cluster::system::process::Process;
use crate::cluster::system::spawn;
use crate::cluster::{ClusterState, NodeState};
use crate::types::files::META;
use crate::types::{BrokerId, HostPort};

/// Builds the state from the running nodes, and adds a stopped node for each other data directory.
/// Returns `None` if no node is running.
pub fn from_running(home: &Home) -> Option<ClusterState> {
    let running = spawn::running_nodes_of(home.dir());
    let mut nodes: Vec<NodeState> =
        running.iter().filter_map(|(pid, args)| node(home, *pid, args)).collect();
    let dir = nodes.first()?.data.parent()?.to_owned();
    let peers: BTreeMap<i32, &str> = running.iter().flat_map(|(_, args)| peers_in(args)).collect();
    for id in node_ids_in(&dir) {
        if nodes.iter().all(|node| node.id() != id) {
            nodes.push(stopped_node(home, &dir, id, peers.get(&id.get()).copied()));
        }
    }
    nodes.sort_by_key(NodeState::id);

    let mut state = ClusterState::new(home.name(), nodes);
    state.last_id = peers.keys().next_back().copied().unwrap_or(0);
    state.options = home.options().unwrap_or_default();
    for node in &mut state.nodes {
        if state.options.expose.is_some()
            && let Some(process) = &node.process
        {
            node.exposed_port = spawn::port_of(process, spawn::EXPOSED_LISTENER_FD);
        }
        let derived = state.options.broker_configs(node);
        node.settings.retain(|key, _| {
            !derived.contains_key(key) && (state.options.sasl.is_none() || key != MECHANISMS)
        });
    }
    Some(state)
}

/// Adds running processes that the state lacks, because their launcher was killed before it saved
/// them.
pub fn adopt(home: &Home, state: &mut ClusterState) {
    if state.nodes.iter().all(|node| node.alive().is_some()) {
        return;
    }
    for (pid, args) in spawn::running_nodes_of(home.dir()) {
        let node = id_in(&args)
            .and_then(|id| state.node_mut(id).ok())
            .filter(|node| node.alive().is_none());
        if let (Some(node), Some(process)) = (node, Process::of(pid)) {
            node.process = Some(process);
            node.wanted = DesiredState::Running;
        }
    }
}

/// Builds the state of a stopped node. `address` is its entry in the `--peers` of a running node,
/// which lists only voters.
fn stopped_node(home: &Home, dir: &Path, id: BrokerId, address: Option<&str>) -> NodeState {
    let mut node = NodeState::new(id, dir.join(format!("node-{id}")), log_path(home, id));
    node.voter = address.is_some();
    node.internal_port = address.and_then(HostPort::parse).map_or(0, |address| address.port);
    node
}

fn node(home: &Home, pid: i32, args: &[String]) -> Option<NodeState> {
    let id = id_in(args)?;
    let mut node =
        NodeState::new(id, PathBuf::from(flag_value(args, "--data")?), log_path(home, id));
    let process = Process::of(pid)?;
    node.wanted = DesiredState::Running;
    node.port = spawn::port_of(&process, spawn::CLIENT_LISTENER_FD)?;
    node.port_fixed = true;
    node.internal_port = spawn::port_of(&process, spawn::INTERNAL_LISTENER_FD)?;
    node.process = Some(process);
    node.voter = peers_in(args).any(|(voter, _)| voter == id.get());
    node.settings = settings_in(args);
    Some(node)
}

fn id_in(args: &[String]) -> Option<BrokerId> {
    flag_value(args, "--node-id")?.parse().ok().and_then(BrokerId::new)
}

fn flag_value<'a>(args: &'a [String], flag: &str) -> Option<&'a String> {
    args.iter().position(|word| word == flag).and_then(|index| args.get(index + 1))
}

/// Returns the id and address of each voter in a node's `--peers` argument.
fn peers_in(args: &[String]) -> impl Iterator<Item = (i32, &str)> {
    let peers = flag_value(args, "--peers").into_iter().flat_map(|peers| peers.split(','));
    peers
        .filter_map(|peer| peer.split_once('@'))
        .filter_map(|(id, address)| Some((id.parse().ok()?, address)))
}

/// Returns the configs in a node's `--set` arguments. The last value of a key wins.
pub fn settings_in(args: &[String]) -> BTreeMap<String, String> {
    let settings = args
        .windows(2)
        .filter(|pair| pair[0] == "--set")
        .filter_map(|pair| pair[1].split_once('='));
    settings.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Builds the state from the data directories alone.
pub fn from_data(home: &Home) -> ClusterState {
    let dir = data_root(home);
    let node =
        |id: BrokerId| NodeState::new(id, dir.join(format!("node-{id}")), log_path(home, id));
    let mut state =
        ClusterState::new(home.name(), node_ids_in(&dir).into_iter().map(node).collect());
    state.options = home.options().unwrap_or_default();
    state
}

/// Returns the recorded parent of the data directories, or else the cluster's directory.
pub fn data_root(home: &Home) -> PathBuf {
    home.data().unwrap_or_else(|| home.dir().to_owned())
}

/// Returns the name of a cluster other than `except` that keeps its data directories in `dir`.
pub fn owner_of(dir: &Path, except: &Home) -> Option<String> {
    // A symlink gives one directory several paths.
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let data = |home: &Home| home.read().ok().flatten()?.data_root().map(Path::to_owned);
    let uses_dir = |home: &Home| {
        home != except && real(&data(home).unwrap_or_else(|| data_root(home))) == real(dir)
    };
    names().ok()?.into_iter().find(|name| Home::named(name).is_ok_and(|home| uses_dir(&home)))
}

/// Returns the file that receives a node's stdout and stderr.
pub fn log_path(home: &Home, id: BrokerId) -> PathBuf {
    home.dir().join(format!("node-{id}.log"))
}

/// Returns the sorted ids of the nodes that have data in `dir`. A `node-N` directory counts only if
/// it has a meta file.
pub fn node_ids_in(dir: &Path) -> Vec<BrokerId> {
    let Ok(entries) = std::fs::read_dir(dir) else { return Vec::new() };
    let id = |entry: std::fs::DirEntry| {
        let id = entry
            .file_name()
            .to_str()?
            .strip_prefix("node-")?
            .parse()
            .ok()
            .and_then(BrokerId::new)?;
        entry.path().join(META).is_file().then_some(id)
    };
    let mut ids: Vec<BrokerId> = entries.filter_map(|entry| id(entry.ok()?)).collect();
    ids.sort();
    ids
}
