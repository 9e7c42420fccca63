//! What can go wrong with a local cluster, as a caller tells it apart. Must never know what a caller prints around it.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use super::State;
use crate::client::ClientError;
use crate::types::{BrokerId, TopicPartition};

/// Why something about a local cluster was not done.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A name that cannot be that of a folder.
    #[error(
        "'{name}' is no name of a cluster: letters, digits, '-', '_' and '.' may stand in it, 64 at most, and it begins with none of the dots"
    )]
    Name {
        /// The name.
        name: String,
    },
    /// No place for local clusters.
    #[error("neither XDG_DATA_HOME nor HOME is set, so there is no folder for local clusters")]
    NoHome,
    /// No cluster of that name.
    #[error("there is no local cluster '{name}'")]
    Unknown {
        /// The name.
        name: String,
        /// Those that there are.
        known: Vec<String>,
    },
    /// Several are there and none was named.
    #[error("there are several local clusters: {}", known.join(", "))]
    Several {
        /// Their names.
        known: Vec<String>,
    },
    /// No node of that number.
    #[error("cluster '{cluster}' has no node {id}")]
    NoNode {
        /// The cluster.
        cluster: String,
        /// The number.
        id: BrokerId,
        /// Those that there are.
        known: Vec<BrokerId>,
    },
    /// The node is not in the state that is asked for.
    #[error("node {id} is {is}")]
    WrongState {
        /// The node.
        id: BrokerId,
        /// What it is.
        is: State,
    },
    /// Nodes run that have to be stopped before.
    #[error("cluster '{name}' runs: {}", list(nodes))]
    Running {
        /// The cluster.
        name: String,
        /// The nodes that run.
        nodes: Vec<BrokerId>,
    },
    /// Another command changes the cluster.
    #[error("another klog command is changing cluster '{name}' and was not done within {within:?}")]
    Busy {
        /// The cluster.
        name: String,
        /// How long was waited.
        within: Duration,
    },
    /// Something asked for at `up` does not fit the cluster that is there.
    #[error("cluster '{name}' is there already, with {has}; asked for: {asked}")]
    Different {
        /// The cluster.
        name: String,
        /// What it is made of.
        has: String,
        /// What was asked for.
        asked: String,
    },
    /// Another port was asked for while nodes run.
    #[error("cluster '{name}' runs, and node {id} keeps port {has} until it is down; asked for: {asked}")]
    PortKept {
        /// The cluster.
        name: String,
        /// The node.
        id: BrokerId,
        /// Its port.
        has: u16,
        /// What was asked for.
        asked: u16,
    },
    /// A file or folder of the cluster.
    #[error("{}: {source}", path.display())]
    Io {
        /// Which.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// Nodes were stopped or killed, as was asked, and the state file still says that they run.
    #[error("what was asked for is done, but it could not be written down: {why}")]
    NotNoted {
        /// What kept it from being written.
        why: Box<ClusterError>,
    },
    /// The state file is not one.
    #[error("{} cannot be read as the state of a cluster: {reason}", path.display())]
    StateFile {
        /// Which.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// `cluster.yaml` is wrong.
    #[error("{}: {reason}", path.display())]
    Description {
        /// Which.
        path: PathBuf,
        /// What is wrong, with its line.
        reason: String,
    },
    /// A port that somebody else has.
    #[error("port {port}, {what}, is taken{}", by(holder))]
    PortTaken {
        /// The port.
        port: u16,
        /// What it was to be.
        what: String,
        /// Who has it, where that can be seen.
        holder: Option<String>,
    },
    /// A data folder that somebody else uses.
    #[error("the data folder of node {id}, {}, is in use{}", data.display(), by(holder))]
    DataTaken {
        /// The node.
        id: BrokerId,
        /// Its folder.
        data: PathBuf,
        /// Who uses it.
        holder: Option<String>,
    },
    /// A data folder with somebody's files, and none of a node.
    #[error("{}, which is to be the data folder of node {id}, holds files that are no node's", data.display())]
    DataForeign {
        /// The node.
        id: BrokerId,
        /// The folder.
        data: PathBuf,
    },
    /// The data folders of another cluster are where those of this one are to be.
    #[error("the data in {} are those of cluster '{name}'", folder.display())]
    DataOfOther {
        /// The folder of the data folders.
        folder: PathBuf,
        /// The cluster.
        name: String,
    },
    /// The node's process could not be started.
    #[error("cannot start node {id} ({}): {source}", program.display())]
    Spawn {
        /// Which node.
        id: BrokerId,
        /// What was to run.
        program: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// The node's process ended before it was ready.
    #[error("node {id} died while it started{}; its last words:\n{last_words}", how.as_ref().map(|how| format!(" ({how})")).unwrap_or_default())]
    Died {
        /// Which node.
        id: BrokerId,
        /// How it ended, where that can be known.
        how: Option<String>,
        /// The end of what it wrote.
        last_words: String,
    },
    /// The nodes run, but take no records.
    #[error("no record was acknowledged by {} within {within:?}: {reason}{}", of_node(*id), said(last_words))]
    NotReady {
        /// Which node; `None` where it is the cluster as a whole.
        id: Option<BrokerId>,
        /// How long was waited.
        within: Duration,
        /// What the last attempt met.
        reason: String,
        /// The end of what the node wrote.
        last_words: String,
    },
    /// Topics that were asked for are not there.
    #[error("{reason}")]
    NoTopics {
        /// Which, and what the last attempt met.
        reason: String,
    },
    /// The only voter has lost its data, and another node has not.
    #[error("node {id} is the only voter, and its data in {} are gone: it would begin a cluster that node {other} cannot join", data.display())]
    OnlyVoterEmpty {
        /// The voter.
        id: BrokerId,
        /// Its folder.
        data: PathBuf,
        /// A node that has data.
        other: BrokerId,
    },
    /// The only node that runs cannot give its replicas to others.
    #[error("no other node than {id} runs")]
    LastNode {
        /// The node.
        id: BrokerId,
    },
    /// The other nodes are fewer than the replicas of a partition.
    #[error("{tp} has {replicas} replicas, and only {left} nodes would be left")]
    TooFewNodes {
        /// The partition.
        tp: TopicPartition,
        /// How many replicas it has.
        replicas: usize,
        /// How many nodes there would be.
        left: usize,
    },
    /// A partition has to move, and one of the nodes that are to have it does not run.
    #[error("{tp} cannot move: node {id}, which is to have it too, is {is}")]
    ReplicaDown {
        /// The partition.
        tp: TopicPartition,
        /// The node.
        id: BrokerId,
        /// What it is.
        is: State,
    },
    /// A partition has to move, and none of the nodes runs that have all of it.
    #[error("{tp} cannot move: node {id}, which has its records, is {is}")]
    SourceDown {
        /// The partition.
        tp: TopicPartition,
        /// One of these nodes.
        id: BrokerId,
        /// What it is.
        is: State,
    },
    /// Nobody could let a node in.
    #[error("a node can join only while a majority of the voters runs, which it does not without {}", list(down))]
    TooFewVoters {
        /// The voters that do not run.
        down: Vec<BrokerId>,
    },
    /// A node is needed that a fault of the network keeps away.
    #[error("node {id} is needed for that, and is cut off from others")]
    CutOff {
        /// The node.
        id: BrokerId,
    },
    /// The controller knows of replicas on a node that no client is shown.
    #[error("node {id} has replicas of topics that access rules hide from User:ANONYMOUS")]
    HiddenReplicas {
        /// The node.
        id: BrokerId,
    },
    /// Replicas do not get to where they are to go.
    #[error("for {within:?} none of the {left_count} partitions that are left on node {id} was moved; {tp} is one")]
    NotMoved {
        /// The node that they are to leave.
        id: BrokerId,
        /// One of them.
        tp: TopicPartition,
        /// How many there are.
        left_count: usize,
        /// How long was waited.
        within: Duration,
    },
    /// The nodes have no controller, so nothing can be changed.
    #[error("the nodes found no controller within {within:?}")]
    NoController {
        /// How long was waited.
        within: Duration,
    },
    /// The others could elect no controller without the node.
    #[error("without node {id} there would be no controller: {} of the voters that are left {}", list(down), if down.len() == 1 { "does not serve" } else { "do not serve" })]
    NoMajority {
        /// The node.
        id: BrokerId,
        /// The voters that do not run, or are cut off.
        down: Vec<BrokerId>,
    },
    /// The quorum did not let the node go in time.
    #[error("the metadata quorum did not let node {id} go within {within:?}")]
    NotLetGo {
        /// The node.
        id: BrokerId,
        /// How long was waited.
        within: Duration,
    },
    /// A node refused a test fault or could not be asked to set it.
    #[error("node {id} did not take the fault: {reason}")]
    Fault {
        /// The node.
        id: BrokerId,
        /// Why not.
        reason: String,
    },
    /// What the nodes answered.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl ClusterError {
    pub(super) fn not_noted(why: ClusterError) -> ClusterError {
        ClusterError::NotNoted { why: Box::new(why) }
    }
}

fn by(holder: &Option<String>) -> String {
    holder.as_ref().map(|holder| format!(" by {holder}")).unwrap_or_default()
}

fn of_node(id: Option<BrokerId>) -> String {
    id.map_or_else(|| "the nodes".to_owned(), |id| format!("node {id}"))
}

fn said(last_words: &str) -> String {
    if last_words.is_empty() { String::new() } else { format!("; its last words:\n{last_words}") }
}

/// Numbers as a person reads them.
pub(super) fn list(ids: &[BrokerId]) -> String {
    let shown = ids.iter().map(|id| id.to_string()).collect::<Vec<_>>().join(", ");
    if ids.len() == 1 { format!("node {shown}") } else { format!("nodes {shown}") }
}
