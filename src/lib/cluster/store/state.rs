//! The state of a local cluster, which `cluster.json` keeps between commands.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cluster::system::ports::HOST;
use crate::cluster::system::process::{Process, ProcessState};
use crate::cluster::{ClusterError, Options, Topic};
use crate::types::BrokerId;

/// The format version of the file. Any other version is rejected.
const VERSION: u32 = 1;

/// The saved state of a local cluster: its nodes, configs and network faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterState {
    #[serde(deserialize_with = "known_version")]
    version: u32,
    /// The cluster's name.
    pub name: String,
    /// The nodes, sorted by id.
    pub nodes: Vec<NodeState>,
    /// The highest node id at the last decommission. Ids are never reused, because running nodes
    /// remember the address of a removed node.
    #[serde(default)]
    pub last_id: i32,
    /// The process that owns a temporary cluster. When it exits, the nodes exit and delete the
    /// cluster.
    #[serde(default)]
    pub owner: Option<Process>,
    /// Broker configs for all nodes.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
    /// Ignored. Older versions saved the topics here, and recreated them even after a user had
    /// deleted them.
    #[serde(default, skip_serializing, rename = "topics")]
    _topics: Vec<Topic>,
    /// Pairs of nodes that cannot reach each other, with the smaller id first.
    #[serde(default)]
    pub cuts: BTreeSet<(i32, i32)>,
    /// Nodes that clients cannot reach.
    #[serde(default)]
    pub hidden: BTreeSet<i32>,
    /// The delay of each node's traffic to other nodes, in milliseconds, by node id.
    #[serde(default)]
    pub delays: BTreeMap<i32, u32>,
    /// Stored in a separate file.
    #[serde(skip)]
    pub(in crate::cluster) options: Options,
}

/// The saved state of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeState {
    #[serde(deserialize_with = "not_negative")]
    id: i32,
    /// The port of the client listener, or 0 if none has been chosen yet.
    pub port: u16,
    /// Whether the user chose `port`. An automatic port may change while all nodes are down.
    pub port_fixed: bool,
    /// The port of the inter-broker listener.
    pub internal_port: u16,
    /// The port of the listener for containers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::cluster) exposed_port: Option<u16>,
    /// Whether the node is a voter in the metadata quorum.
    pub voter: bool,
    /// The data directory.
    pub data: PathBuf,
    /// The file that receives the node's output. It is always in the cluster's directory, so it
    /// also shows which directory the state was written for.
    pub log: PathBuf,
    /// Broker configs for this node only.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
    /// The state that was last requested.
    pub wanted: DesiredState,
    /// The node's most recent process, which may have exited. See [`NodeState::alive`].
    pub process: Option<Process>,
    /// In a temporary cluster, the last process that died unexpectedly. It is kept after a stop or
    /// restart, so that the owner's [`Watch`](crate::cluster::Watch) cannot miss the death.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub died: Option<Process>,
}

/// The state that was last requested for a node or service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DesiredState {
    /// It was started.
    Running,
    /// It was stopped gracefully, or never started.
    Stopped,
    /// It was killed, as by `klog cluster kill`.
    Killed,
}

/// The observed state of a node or service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The process is running.
    Running,
    /// The process is frozen by SIGSTOP.
    Paused,
    /// It was stopped, or never started.
    Stopped,
    /// It was killed by `klog cluster kill`.
    Killed,
    /// The process exited unexpectedly.
    Died,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            State::Running => "running",
            State::Paused => "paused",
            State::Stopped => "stopped",
            State::Killed => "killed",
            State::Died => "died",
        })
    }
}

impl State {
    pub(in crate::cluster) fn of(process: Option<&Process>, wanted: DesiredState) -> State {
        match (process.map_or(ProcessState::Gone, Process::state), wanted) {
            (ProcessState::Running | ProcessState::Ending, _) => State::Running,
            (ProcessState::Paused, _) => State::Paused,
            (ProcessState::Gone, DesiredState::Stopped) => State::Stopped,
            (ProcessState::Gone, DesiredState::Killed) => State::Killed,
            (ProcessState::Gone, DesiredState::Running) => State::Died,
        }
    }

    /// Returns whether the process exists, running or paused.
    pub fn is_alive(self) -> bool {
        match self {
            State::Running | State::Paused => true,
            State::Stopped | State::Killed | State::Died => false,
        }
    }
}

fn known_version<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let version = u32::deserialize(deserializer)?;
    if version != VERSION {
        return Err(serde::de::Error::custom(format!(
            "unsupported format version {version}: expected {VERSION}"
        )));
    }
    Ok(version)
}

fn not_negative<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error> {
    let id = i32::deserialize(deserializer)?;
    BrokerId::new(id)
        .map(BrokerId::get)
        .ok_or_else(|| serde::de::Error::custom(format!("invalid node id {id}")))
}

impl NodeState {
    /// Creates the state of a voter that has not been started. Its ports are chosen at its first
    /// start.
    pub fn new(id: BrokerId, data: PathBuf, log: PathBuf) -> NodeState {
        NodeState {
            id: id.get(),
            port: 0,
            port_fixed: false,
            internal_port: 0,
            exposed_port: None,
            voter: true,
            data,
            log,
            settings: BTreeMap::new(),
            wanted: DesiredState::Stopped,
            process: None,
            died: None,
        }
    }

    /// Returns the node id.
    pub fn id(&self) -> BrokerId {
        BrokerId::new(self.id).expect("the id was validated on construction or deserialization")
    }

    /// Returns the `host:port` of the client listener.
    pub fn address(&self) -> String {
        format!("{HOST}:{}", self.port)
    }

    /// Returns the `host:port` of the inter-broker listener.
    pub fn internal_address(&self) -> String {
        format!("{HOST}:{}", self.internal_port)
    }

    /// Checks the node's process and returns its current state.
    pub fn state(&self) -> State {
        State::of(self.process.as_ref(), self.wanted)
    }

    /// Returns the node's process if it is running or paused.
    pub fn alive(&self) -> Option<&Process> {
        self.process.as_ref().filter(|process| process.is_alive())
    }
}

impl ClusterState {
    /// Creates the state of a cluster with these nodes and no configs or faults.
    pub fn new(name: String, nodes: Vec<NodeState>) -> ClusterState {
        ClusterState {
            version: VERSION,
            name,
            nodes,
            last_id: 0,
            owner: None,
            settings: BTreeMap::new(),
            _topics: Vec::new(),
            cuts: BTreeSet::new(),
            hidden: BTreeSet::new(),
            delays: BTreeMap::new(),
            options: Options::default(),
        }
    }

    /// Returns the client addresses of all nodes, in the format of `bootstrap.servers`.
    pub fn brokers(&self) -> String {
        self.nodes.iter().map(NodeState::address).collect::<Vec<_>>().join(",")
    }

    /// Returns the ids of all nodes.
    pub fn ids(&self) -> Vec<BrokerId> {
        self.nodes.iter().map(NodeState::id).collect()
    }

    /// Returns the node with this id, or [`ClusterError::NoNode`].
    pub fn node(&self, id: BrokerId) -> Result<&NodeState, ClusterError> {
        self.nodes.iter().find(|node| node.id() == id).ok_or_else(|| self.no_node(id))
    }

    /// Like [`ClusterState::node`], but mutable.
    pub fn node_mut(&mut self, id: BrokerId) -> Result<&mut NodeState, ClusterError> {
        let missing = self.no_node(id);
        self.nodes.iter_mut().find(|node| node.id() == id).ok_or(missing)
    }

    /// Sets a node's desired state. In a temporary cluster, first records a death that this would
    /// hide.
    pub(in crate::cluster) fn set_desired(
        &mut self,
        id: BrokerId,
        wanted: DesiredState,
    ) -> Result<&mut NodeState, ClusterError> {
        // Older versions reject a state file with the `died` field, so only temporary clusters use
        // it.
        let is_temporary = self.owner.is_some();
        let node = self.node_mut(id)?;
        if is_temporary && node.state() == State::Died {
            node.died = node.process.clone();
        }
        node.wanted = wanted;
        Ok(node)
    }

    fn no_node(&self, id: BrokerId) -> ClusterError {
        ClusterError::NoNode { cluster: self.name.clone(), id, known: self.ids() }
    }

    /// Returns the ids of the nodes that are running or paused.
    pub fn live_ids(&self) -> Vec<BrokerId> {
        self.nodes.iter().filter(|node| node.alive().is_some()).map(NodeState::id).collect()
    }

    /// Returns [`ClusterError::Running`] if any node is running or paused.
    pub fn is_down(&self) -> Result<(), ClusterError> {
        match self.live_ids() {
            none if none.is_empty() => Ok(()),
            nodes => Err(ClusterError::Running { name: self.name.clone(), nodes }),
        }
    }

    /// Returns the cluster's directory, which always contains the nodes' log files.
    pub(in crate::cluster) fn dir(&self) -> Option<&Path> {
        self.nodes.first()?.log.parent()
    }

    /// Returns the parent of the data directories.
    pub fn data_root(&self) -> Option<&Path> {
        self.nodes.first()?.data.parent()
    }

    /// Returns whether no ports have been chosen yet, because the cluster is new or its state was
    /// rebuilt from the data directories.
    pub fn is_unplaced(&self) -> bool {
        self.nodes.iter().all(|node| node.port == 0 && node.internal_port == 0)
    }

    /// Returns the value of `klog serve --peers`: each voter's id and inter-broker address.
    pub fn peers(&self) -> String {
        let voters = self.nodes.iter().filter(|node| node.voter);
        voters
            .map(|node| format!("{}@{}", node.id, node.internal_address()))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Returns whether enough voters are running to elect a controller. Network faults are not
    /// considered.
    pub fn has_majority(&self) -> bool {
        self.is_majority(|_| true)
    }

    /// Whether a network fault separates this node from any other.
    pub(in crate::cluster) fn has_cut(&self, id: BrokerId) -> bool {
        self.cuts.iter().any(|(one, other)| *one == id.get() || *other == id.get())
    }

    /// Returns the nodes that network faults separate from a majority of the voters.
    ///
    /// Nodes with the most blocked links come first, because they are most likely the ones that the
    /// user isolated.
    pub fn isolated_ids(&self) -> Vec<BrokerId> {
        let mut isolated: Vec<BrokerId> = self
            .ids()
            .into_iter()
            .filter(|id| self.has_cut(*id) && !self.reaches_majority(*id))
            .collect();
        isolated.sort_by_key(|id| {
            self.cuts.iter().filter(|(one, other)| *one != id.get() && *other != id.get()).count()
        });
        isolated
    }

    /// Whether this node can reach running voters that form a majority.
    pub(in crate::cluster) fn reaches_majority(&self, id: BrokerId) -> bool {
        self.is_majority(|voter| !self.cuts.contains(&(id.min(voter).get(), id.max(voter).get())))
    }

    fn is_majority(&self, counts: impl Fn(BrokerId) -> bool) -> bool {
        let voters = self.nodes.iter().filter(|node| node.voter);
        let running =
            voters.clone().filter(|node| node.state() == State::Running && counts(node.id()));
        2 * running.count() > voters.count()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn node(id: i32) -> NodeState {
        NodeState::new(
            BrokerId::new(id).unwrap(),
            PathBuf::from(format!("/d/node-{id}")),
            PathBuf::from(format!("/d/node-{id}.log")),
        )
    }

    #[test]
    fn state_round_trips() {
        let mut state = ClusterState::new("dev".to_owned(), vec![node(1), node(2)]);
        state.nodes[1].process = Process::of(std::process::id().cast_signed());
        state.nodes[1].wanted = DesiredState::Running;
        state.cuts.insert((1, 2));
        state.delays.insert(2, 50);
        let text = serde_json::to_string_pretty(&state).unwrap();
        assert_eq!(serde_json::from_str::<ClusterState>(&text).unwrap(), state);
        assert_eq!(state.live_ids(), [BrokerId::new(2).unwrap()]);
    }

    #[test]
    fn unknown_version_or_field_is_rejected() {
        let text = serde_json::to_string(&ClusterState::new("dev".to_owned(), Vec::new())).unwrap();
        let newer = text.replace("\"version\":1", "\"version\":2");
        assert!(
            serde_json::from_str::<ClusterState>(&newer)
                .unwrap_err()
                .to_string()
                .contains("format version 2")
        );
        let unknown = text.replacen('{', "{\"more\":1,", 1);
        assert!(
            serde_json::from_str::<ClusterState>(&unknown)
                .unwrap_err()
                .to_string()
                .contains("more")
        );
    }

    #[test]
    fn exit_is_classified_by_desired_state() {
        let mut node = node(1);
        assert_eq!(node.state(), State::Stopped);
        node.wanted = DesiredState::Killed;
        assert_eq!(node.state(), State::Killed);
        node.wanted = DesiredState::Running;
        assert_eq!(node.state(), State::Died);
        node.process = Process::of(std::process::id().cast_signed());
        assert_eq!(node.state(), State::Running);
    }

    #[test]
    fn a_majority_is_more_than_half_of_the_voters() {
        let me = Process::of(std::process::id().cast_signed());
        let mut state =
            ClusterState::new("dev".to_owned(), vec![node(1), node(2), node(3), node(4)]);
        state.nodes[3].voter = false;
        for (running, expected) in
            [(&[][..], false), (&[0], false), (&[0, 3], false), (&[0, 1], true), (&[0, 1, 2], true)]
        {
            for (index, node) in state.nodes.iter_mut().enumerate() {
                node.process = if running.contains(&index) { me.clone() } else { None };
            }
            assert_eq!(state.has_majority(), expected, "{running:?}");
        }
    }
}
