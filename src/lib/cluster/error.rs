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
    #[error("invalid cluster name '{name}': expected 1 to 64 letters, digits, '-', '_' or '.', not starting with '.'")]
    Name {
        /// The name.
        name: String,
    },
    /// No place for local clusters.
    #[error("cannot locate the directory for local clusters: neither XDG_DATA_HOME nor HOME is set")]
    NoHome,
    /// No cluster of that name.
    #[error("local cluster '{name}' does not exist")]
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
    #[error("node {id} {} {is}", if matches!(is, State::Died) { "has" } else { "is" })]
    WrongState {
        /// The node.
        id: BrokerId,
        /// What it is.
        is: State,
    },
    /// Nodes run that have to be stopped before.
    #[error("cluster '{name}' is still running: {}", list(nodes))]
    Running {
        /// The cluster.
        name: String,
        /// The nodes that run.
        nodes: Vec<BrokerId>,
    },
    /// Another command changes the cluster.
    #[error("timed out after {within:?} waiting for another command to finish changing cluster '{name}'")]
    Busy {
        /// The cluster.
        name: String,
        /// How long was waited.
        within: Duration,
    },
    /// Something asked for at `up` does not fit the cluster that is there.
    #[error("cluster '{name}' already exists with {has}; requested: {asked}")]
    Different {
        /// The cluster.
        name: String,
        /// What it is made of.
        has: String,
        /// What was asked for.
        asked: String,
    },
    /// Another port was asked for while nodes run.
    #[error("cannot change the port of node {id} from {has} to {asked} while cluster '{name}' is running")]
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
    #[error("the operation succeeded, but the cluster state could not be saved: {why}")]
    NotNoted {
        /// What kept it from being written.
        why: Box<ClusterError>,
    },
    /// The state file is not one.
    #[error("invalid cluster state file {}: {reason}", path.display())]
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
    #[error("port {port} ({what}) is in use{}", by(holder))]
    PortTaken {
        /// The port.
        port: u16,
        /// What it was to be.
        what: String,
        /// Who has it, where that can be seen.
        holder: Option<String>,
    },
    /// A data folder that somebody else uses.
    #[error("the data directory of node {id}, {}, is in use{}", data.display(), by(holder))]
    DataTaken {
        /// The node.
        id: BrokerId,
        /// Its folder.
        data: PathBuf,
        /// Who uses it.
        holder: Option<String>,
    },
    /// A data folder with somebody's files, and none of a node.
    #[error("cannot use {} as the data directory of node {id}: it contains unrelated files", data.display())]
    DataForeign {
        /// The node.
        id: BrokerId,
        /// The folder.
        data: PathBuf,
    },
    /// The data folders of another cluster are where those of this one are to be.
    #[error("the data in {} belongs to cluster '{name}'", folder.display())]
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
    #[error(
        "node {id} died during startup{}; last log lines:\n{last_words}",
        how.as_ref().map(|how| format!(" ({how})")).unwrap_or_default()
    )]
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
    #[error(
        "node {id} is the only voter and its data in {} is missing: it would form a new cluster that node {other} cannot join",
        data.display()
    )]
    OnlyVoterEmpty {
        /// The voter.
        id: BrokerId,
        /// Its folder.
        data: PathBuf,
        /// A node that has data.
        other: BrokerId,
    },
    /// The only node that runs cannot give its replicas to others.
    #[error("no node other than {id} is running")]
    LastNode {
        /// The node.
        id: BrokerId,
    },
    /// The other nodes are fewer than the replicas of a partition.
    #[error("{tp} has replication factor {replicas}, but only {left} node(s) would remain")]
    TooFewNodes {
        /// The partition.
        tp: TopicPartition,
        /// How many replicas it has.
        replicas: usize,
        /// How many nodes there would be.
        left: usize,
    },
    /// A partition has to move, and one of the nodes that are to have it does not run.
    #[error("cannot reassign {tp}: node {id}, a target replica, is not running ({is})")]
    ReplicaDown {
        /// The partition.
        tp: TopicPartition,
        /// The node.
        id: BrokerId,
        /// What it is.
        is: State,
    },
    /// A partition has to move, and none of the nodes runs that have all of it.
    #[error("cannot reassign {tp}: node {id}, which has its records, is not running ({is})")]
    SourceDown {
        /// The partition.
        tp: TopicPartition,
        /// One of these nodes.
        id: BrokerId,
        /// What it is.
        is: State,
    },
    /// Nobody could let a node in.
    #[error("cannot add a node unless a majority of the voters is running; not running: {}", list(down))]
    TooFewVoters {
        /// The voters that do not run.
        down: Vec<BrokerId>,
    },
    /// A node is needed that a fault of the network keeps away.
    #[error("this operation needs node {id}, which is isolated from other nodes")]
    CutOff {
        /// The node.
        id: BrokerId,
    },
    /// The controller knows of replicas on a node that no client is shown.
    #[error("node {id} has replicas of topics that ACLs hide from User:ANONYMOUS")]
    HiddenReplicas {
        /// The node.
        id: BrokerId,
    },
    /// Replicas do not get to where they are to go.
    #[error("reassignment made no progress for {within:?}: node {id} still has {left_count} partition(s), including {tp}")]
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
    #[error(
        "cannot elect a controller without node {id}: of the remaining voters, {} {}",
        list(down), if down.len() == 1 { "is unavailable" } else { "are unavailable" }
    )]
    NoMajority {
        /// The node.
        id: BrokerId,
        /// The voters that do not run, or are cut off.
        down: Vec<BrokerId>,
    },
    /// The quorum did not let the node go in time.
    #[error("node {id} was not removed from the metadata quorum within {within:?}")]
    NotLetGo {
        /// The node.
        id: BrokerId,
        /// How long was waited.
        within: Duration,
    },
    /// A node refused a test fault or could not be asked to set it.
    #[error("cannot update the network faults of node {id}: {reason}")]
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
    if last_words.is_empty() { String::new() } else { format!("; last log lines:\n{last_words}") }
}

/// Numbers as a person reads them.
pub(super) fn list(ids: &[BrokerId]) -> String {
    let shown = ids.iter().map(|id| id.to_string()).collect::<Vec<_>>().join(", ");
    if ids.len() == 1 { format!("node {shown}") } else { format!("nodes {shown}") }
}
