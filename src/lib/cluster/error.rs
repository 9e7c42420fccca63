//! The error type of local cluster operations.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use super::State;
use crate::client::ClientError;
use crate::types::{BrokerId, TopicPartition};

/// An error from an operation on a local cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The cluster name is not a valid directory name.
    #[error(
        "invalid cluster name '{name}': expected 1 to 64 letters, digits, '-', '_' or '.', not \
         starting with '.'"
    )]
    Name {
        /// The invalid name.
        name: String,
    },
    /// Neither `XDG_DATA_HOME` nor `HOME` is set to an absolute path.
    #[error(
        "cannot locate the directory for local clusters: neither XDG_DATA_HOME nor HOME is set"
    )]
    NoHome,
    /// No cluster has this name.
    #[error("local cluster '{name}' does not exist")]
    Unknown {
        /// The requested name.
        name: String,
        /// The names of the existing clusters.
        known: Vec<String>,
    },
    /// Several clusters exist and none was selected.
    #[error("there are several local clusters: {}", known.join(", "))]
    Several {
        /// Their names.
        known: Vec<String>,
    },
    /// The cluster has no node with this id.
    #[error("cluster '{cluster}' has no node {id}")]
    NoNode {
        /// The cluster's name.
        cluster: String,
        /// The requested id.
        id: BrokerId,
        /// The ids of the existing nodes.
        known: Vec<BrokerId>,
    },
    /// The operation is not possible in the node's current state.
    #[error("node {id} {} {is}", if matches!(is, State::Died) { "has" } else { "is" })]
    WrongState {
        /// The node.
        id: BrokerId,
        /// The node's current state.
        is: State,
    },
    /// The operation requires all nodes to be stopped.
    #[error("cluster '{name}' is still running: {}", format_nodes(nodes))]
    Running {
        /// The cluster's name.
        name: String,
        /// The nodes that are still running.
        nodes: Vec<BrokerId>,
    },
    /// Another command held the cluster's lock for too long.
    #[error(
        "timed out after {within:?} waiting for another command to finish changing cluster \
         '{name}'"
    )]
    Busy {
        /// The cluster's name.
        name: String,
        /// The timeout.
        within: Duration,
    },
    /// The request conflicts with the existing cluster.
    #[error("cluster '{name}' already exists with {has}; requested: {requested}")]
    Different {
        /// The cluster's name.
        name: String,
        /// A description of the existing cluster.
        has: String,
        /// A description of the request.
        requested: String,
    },
    /// A port cannot change while any node is running.
    #[error(
        "cannot change the port of node {id} from {has} to {requested} while cluster '{name}' is \
         running"
    )]
    PortKept {
        /// The cluster's name.
        name: String,
        /// The node.
        id: BrokerId,
        /// The current port.
        has: u16,
        /// The requested port.
        requested: u16,
    },
    /// An I/O operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory, or a description of another resource such as a process.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// Nodes were stopped or killed as requested, but the state file could not be updated.
    #[error("the operation succeeded, but the cluster state could not be saved: {why}")]
    StateNotSaved {
        /// The error from writing the file.
        why: Box<ClusterError>,
    },
    /// The state file cannot be parsed.
    #[error("invalid cluster state file {}: {reason}", path.display())]
    StateFile {
        /// The state file.
        path: PathBuf,
        /// The parse error.
        reason: String,
    },
    /// The cluster's definition or options are invalid.
    #[error("{}: {reason}", path.display())]
    Description {
        /// The definition file, or the flag or cluster that the problem concerns.
        path: PathBuf,
        /// The problem, with its line if there is one.
        reason: String,
    },
    /// A port is in use.
    #[error("port {port} ({what}) is in use{}", holder_suffix(holder))]
    PortTaken {
        /// The port.
        port: u16,
        /// The listener that needs the port.
        what: String,
        /// The process or node that uses it, if known.
        holder: Option<String>,
    },
    /// Another process has locked a node's data directory.
    #[error(
        "the data directory of node {id}, {}, is in use{}",
        data.display(),
        holder_suffix(holder)
    )]
    DataTaken {
        /// The node.
        id: BrokerId,
        /// The data directory.
        data: PathBuf,
        /// The process that holds the lock, if known.
        holder: Option<String>,
    },
    /// A data directory contains unrelated files and no node data.
    #[error(
        "cannot use {} as the data directory of node {id}: it contains unrelated files",
        data.display()
    )]
    DataForeign {
        /// The node.
        id: BrokerId,
        /// The data directory.
        data: PathBuf,
    },
    /// The directory for the nodes' data belongs to another cluster.
    #[error("the data in {} belongs to cluster '{name}'", dir.display())]
    DataOfOther {
        /// The parent of the data directories.
        dir: PathBuf,
        /// The other cluster's name.
        name: String,
    },
    /// The node's process could not be started.
    #[error("cannot start node {id} ({}): {source}", program.display())]
    Spawn {
        /// The node.
        id: BrokerId,
        /// The binary.
        program: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A node exited before it was ready.
    #[error(
        "node {id} died during startup{}; last log lines:\n{log_tail}",
        exit_status.as_ref().map(|exit_status| format!(" ({exit_status})")).unwrap_or_default()
    )]
    Died {
        /// The node.
        id: BrokerId,
        /// The exit code or signal, if known.
        exit_status: Option<String>,
        /// The last warnings and errors in its log.
        log_tail: String,
    },
    /// The nodes are running, but did not acknowledge a record in time.
    #[error(
        "no record was acknowledged by {} within {within:?}: {reason}{}",
        describe_node(*id),
        log_suffix(log_tail)
    )]
    NotReady {
        /// The node that failed the check, or `None` if no single node did.
        id: Option<BrokerId>,
        /// The timeout.
        within: Duration,
        /// The error of the last attempt.
        reason: String,
        /// The last warnings and errors in the node's log.
        log_tail: String,
    },
    /// The requested topics could not be created.
    #[error("{reason}")]
    NoTopics {
        /// The topic and the cause.
        reason: String,
    },
    /// The only voter has lost its data, while another node still has data.
    #[error(
        "node {id} is the only voter and its data in {} is missing: it would form a new cluster \
         that node {other} cannot join",
        data.display()
    )]
    OnlyVoterEmpty {
        /// The voter.
        id: BrokerId,
        /// The voter's data directory.
        data: PathBuf,
        /// A node that has data.
        other: BrokerId,
    },
    /// A node cannot be drained because no other node is running.
    #[error("no node other than {id} is running")]
    LastNode {
        /// The node.
        id: BrokerId,
    },
    /// Fewer nodes would remain than a partition has replicas.
    #[error("{tp} has replication factor {replicas}, but only {left} node(s) would remain")]
    TooFewNodes {
        /// The partition.
        tp: TopicPartition,
        /// The replication factor.
        replicas: usize,
        /// The number of remaining nodes.
        left: usize,
    },
    /// A reassignment cannot complete because a target replica is not running.
    #[error("cannot reassign {tp}: node {id}, a target replica, is not running ({is})")]
    ReplicaDown {
        /// The partition.
        tp: TopicPartition,
        /// The target replica.
        id: BrokerId,
        /// The node's state.
        is: State,
    },
    /// A reassignment cannot complete because no in-sync replica is running.
    #[error("cannot reassign {tp}: node {id}, which has its records, is not running ({is})")]
    SourceDown {
        /// The partition.
        tp: TopicPartition,
        /// One of the in-sync replicas.
        id: BrokerId,
        /// The node's state.
        is: State,
    },
    /// A node cannot be added because too few voters are running to elect a controller.
    #[error(
        "cannot add a node unless a majority of the voters is running; not running: {}",
        format_nodes(down)
    )]
    TooFewVoters {
        /// The voters that are not running.
        down: Vec<BrokerId>,
    },
    /// The operation needs a node that a network fault has isolated.
    #[error("this operation needs node {id}, which is isolated from other nodes")]
    Isolated {
        /// The node.
        id: BrokerId,
    },
    /// A node has replicas of topics that ACLs hide from the client, so it cannot be drained.
    #[error("node {id} has replicas of topics that ACLs hide from User:ANONYMOUS")]
    HiddenReplicas {
        /// The node.
        id: BrokerId,
    },
    /// A drain stopped making progress.
    #[error(
        "reassignment made no progress for {within:?}: node {id} still has {left_count} \
         partition(s), including {tp}"
    )]
    NotMoved {
        /// The node being drained.
        id: BrokerId,
        /// One of its remaining partitions.
        tp: TopicPartition,
        /// The number of remaining partitions.
        left_count: usize,
        /// How long there was no progress.
        within: Duration,
    },
    /// The cluster has no controller, so its metadata cannot change.
    #[error("the nodes found no controller within {within:?}")]
    NoController {
        /// The timeout.
        within: Duration,
    },
    /// The remaining voters could not elect a controller if the node were removed.
    #[error(
        "cannot elect a controller without node {id}: of the remaining voters, {} {}",
        format_nodes(down), if down.len() == 1 { "is unavailable" } else { "are unavailable" }
    )]
    NoMajority {
        /// The node to remove.
        id: BrokerId,
        /// The voters that are down or isolated.
        down: Vec<BrokerId>,
    },
    /// The node was not removed from the metadata quorum in time.
    #[error("node {id} was not removed from the metadata quorum within {within:?}")]
    VoterNotRemoved {
        /// The node.
        id: BrokerId,
        /// The timeout.
        within: Duration,
    },
    /// A node rejected a network fault update, or could not be reached.
    #[error("cannot update the network faults of node {id}: {reason}")]
    Fault {
        /// The node.
        id: BrokerId,
        /// The cause.
        reason: String,
    },
    /// A Kafka request to the cluster failed.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl ClusterError {
    pub(super) fn not_saved(why: ClusterError) -> ClusterError {
        ClusterError::StateNotSaved { why: Box::new(why) }
    }
}

fn holder_suffix(holder: &Option<String>) -> String {
    holder.as_ref().map(|holder| format!(" by {holder}")).unwrap_or_default()
}

fn describe_node(id: Option<BrokerId>) -> String {
    id.map_or_else(|| "the nodes".to_owned(), |id| format!("node {id}"))
}

fn log_suffix(log_tail: &str) -> String {
    if log_tail.is_empty() { String::new() } else { format!("; last log lines:\n{log_tail}") }
}

/// Formats ids as `node 1` or `nodes 1, 2`.
pub(super) fn format_nodes(ids: &[BrokerId]) -> String {
    let shown = ids.iter().map(|id| id.to_string()).collect::<Vec<_>>().join(", ");
    if ids.len() == 1 { format!("node {shown}") } else { format!("nodes {shown}") }
}
