//! Temporary clusters, which are removed when the process that owns them exits, even if it is
//! killed.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;

use super::start;
use crate::cluster::store::home::Home;
use crate::cluster::system::process::{self, Process, ProcessState};
use crate::cluster::system::spawn;
use crate::cluster::{ClusterError, Plan, PortChoice, VARIABLE, numbered};
use crate::types::backoff;

const FOREVER: Duration = Duration::from_secs(365 * 86_400);
/// How many times to try removing the directory while other processes may still be writing to it.
const REMOVE_ATTEMPTS_MAX: u32 = 100;
/// The file that identifies the process of [`terminate_with_owner`].
const COMMAND_FILE: &str = "command.json";

/// A cluster in the system's temporary directory. Dropping it kills the nodes and deletes their
/// data.
///
/// If this process is killed instead, the nodes notice, delete the directory and exit. See the
/// [module documentation](crate::cluster) for an example.
#[derive(Debug)]
pub struct TemporaryCluster {
    home: Home,
}

impl TemporaryCluster {
    /// Chooses a unique directory. Nothing is created or started until you call [`Plan::up`] on
    /// [`TemporaryCluster::plan`].
    pub fn new() -> Result<TemporaryCluster, ClusterError> {
        let parent = std::env::temp_dir();
        let mut random = [0u8; 8];
        let failed =
            |error| ClusterError::Io { path: parent.clone(), source: io::Error::other(error) };
        getrandom::fill(&mut random).map_err(failed)?;
        let name =
            format!("klog-cluster-{}-{:016x}", std::process::id(), u64::from_ne_bytes(random));
        Ok(TemporaryCluster { home: Home::at(&parent.join(name)) })
    }

    /// Returns a plan for `nodes` nodes on free ports, owned by this process.
    ///
    /// `program` is the path of the `klog` binary. `settings` are broker configs for all nodes.
    pub fn plan(&self, program: PathBuf, nodes: usize, settings: BTreeMap<String, String>) -> Plan {
        Plan {
            home: self.home.clone(),
            program,
            nodes: Some(numbered(nodes)),
            port: None,
            port_default: PortChoice::Auto,
            data: None,
            settings,
            replaces_configs: false,
            unset: Vec::new(),
            topics: Vec::new(),
            owner: Process::of(std::process::id().cast_signed()),
        }
    }

    /// Returns the cluster's home.
    pub fn home(&self) -> &Home {
        &self.home
    }
}

impl Drop for TemporaryCluster {
    fn drop(&mut self) {
        // Other commands may have restarted nodes, so read the state file. The marker variable
        // finds processes that even the file lacks.
        let saved = self.home.read().ok().flatten().map(|state| state.nodes).unwrap_or_default();
        let marked = spawn::running_nodes_of(self.home.dir())
            .into_iter()
            .filter_map(|(pid, _)| Process::of(pid));
        let processes: Vec<Process> =
            saved.into_iter().filter_map(|node| node.process).chain(marked).collect();
        self.home.kill_services();
        start::kill(&processes);
        remove(self.home.dir());
    }
}

/// Returns this user's temporary clusters in this network namespace, such as those of `klog cluster
/// run`.
///
/// They may be in any directory, so they are found through the environment of their nodes, or of
/// their command if no node is running.
pub fn temporary_clusters() -> Vec<Home> {
    let values = process::values_of(spawn::NODE_OF).chain(process::values_of(VARIABLE));
    let directories: BTreeSet<PathBuf> =
        values.map(|value| OsString::from_vec(value).into()).collect();
    let homes = directories
        .iter()
        .filter(|directory| directory.is_absolute())
        .map(|directory| Home::at(directory));
    let owner_of = |home: &Home| home.read().ok()??.owner;
    homes.filter(|home| owner_of(home).is_some_and(|owner| owner.shares_network())).collect()
}

/// In a node of a temporary cluster, starts a thread that deletes the cluster and exits the process
/// once the owner has exited.
///
/// This cleans up after an owner that was killed. It does nothing in any other process.
pub fn follow_owner() {
    follow_owner_of(spawn::NODE_OF);
}

/// Like [`follow_owner`], for a service process. Does nothing in any other process.
pub fn follow_owner_as_service() {
    follow_owner_of(spawn::SERVICE_OF);
}

fn follow_owner_of(marker: &str) {
    let variable = |name| std::env::var_os(name);
    let (Some(home), Some(owner)) = (variable(marker), variable(spawn::OWNER)) else { return };
    let Some(owner) = owner.to_str().and_then(|owner| serde_json::from_str::<Process>(owner).ok())
    else {
        return;
    };
    let home = PathBuf::from(home);
    let follow = move || {
        while !owner.wait_gone(FOREVER) {}
        clean_up_and_exit(&home)
    };
    // If the thread cannot start, the node keeps running and can still be found and stopped by
    // hand.
    let _ = std::thread::Builder::new().name("klog-owner".to_owned()).spawn(follow);
}

/// Asks the nodes to send SIGTERM to `command` if the owner is killed. This stands in for Linux's
/// parent-death signal.
pub(super) fn terminate_with_owner(home: &Home, command: &Process) -> io::Result<()> {
    fs::write(home.dir().join(COMMAND_FILE), serde_json::to_vec(command)?)
}

fn clean_up_and_exit(home: &Path) -> ! {
    let file = home.join(COMMAND_FILE);
    // Only the node that removes the file sends the signal, because many programs skip their
    // cleanup on a second one.
    let json = fs::read(&file).ok();
    if let Some(command) = json.and_then(|json| serde_json::from_slice::<Process>(&json).ok()) {
        let removed = fs::remove_file(&file);
        if removed.is_ok() {
            let _ = command.signal(Signal::TERM);
        }
    }

    // Paused nodes cannot notice the owner's exit themselves.
    let others = spawn::running_nodes_of(home).into_iter().filter_map(|(pid, _)| Process::of(pid));
    let paused: Vec<Process> =
        others.filter(|other| other.state() == ProcessState::Paused).collect();
    start::kill(&paused);
    remove(home);
    std::process::exit(0)
}

/// Removes the directory. A failure cannot be reported from here, and is left to the system's
/// cleanup of temporary files.
fn remove(home: &Path) {
    for _ in 0..REMOVE_ATTEMPTS_MAX {
        let removed = crate::os::remove_tree(home);
        if removed.is_ok() && !home.exists() {
            break;
        }
        std::thread::park_timeout(backoff::RESOURCE_BUSY);
    }
}
