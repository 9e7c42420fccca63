//! Collects the current status of a cluster from the operating system and from the nodes.
//!
//! Nodes can disagree during a network partition. The one with the newest metadata is used.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use tokio::time::timeout;

use super::probe::QueryConnection;
use crate::client::concurrently;
use crate::cluster::{ClusterState, NodeState, State};
use crate::protocol::api::k03_metadata::MetadataResponse;
use crate::protocol::api::k55_describe_quorum::{
    DescribeQuorumRequest, RequestPartition, RequestTopic, ResponsePartition,
};
use crate::types::BrokerId;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The topic name that DescribeQuorum uses for the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
const QUORUM_VERSION: i16 = 1;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// A snapshot of a cluster's health.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The cluster's name.
    pub name: String,
    /// The cluster's `bootstrap.servers`.
    pub brokers: String,
    /// The status of each node.
    pub nodes: Vec<NodeStatus>,
    /// Partition counts, or `None` if no node responded.
    pub partitions: Option<Partitions>,
}

/// The number of partitions in a cluster, by health.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Partitions {
    /// All partitions.
    pub all_count: usize,
    /// Under-replicated partitions.
    pub short_count: usize,
    /// Partitions without a live leader, which clients cannot use.
    pub offline_count: usize,
    /// Offline partitions whose replicas are all online. None of those replicas is known to have
    /// every committed record.
    pub no_eligible_leader_count: usize,
}

/// The status of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// The saved state.
    pub node: NodeState,
    /// The process id, if the node is alive.
    pub pid: Option<i32>,
    /// The state of the process.
    pub state: State,
    /// Whether the node responded, or `None` if it is not running and was not queried.
    pub has_responded: Option<bool>,
    /// The node's role in the metadata quorum, if known.
    pub role: Option<Role>,
    /// The number of partitions that it leads, if known.
    pub leader_of: Option<usize>,
    /// The number of its in-sync replicas and of all its replicas, if known.
    pub in_sync: Option<(usize, usize)>,
    /// Resident anonymous memory in bytes.
    pub memory: Option<u64>,
    /// The disk usage of its data directory in bytes.
    pub disk: u64,
    /// The nodes that a network fault separates it from.
    pub cut_from: Vec<BrokerId>,
    /// Whether a network fault makes it unreachable for clients.
    pub hidden: bool,
    /// The delay of its traffic to other nodes, in milliseconds.
    pub delay_ms: Option<u32>,
}

/// A node's role in the metadata quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The leader of the quorum.
    Controller,
    /// A follower that votes in elections.
    Voter,
    /// A follower that does not vote.
    Observer,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Role::Controller => "controller",
            Role::Voter => "voter",
            Role::Observer => "observer",
        })
    }
}

/// One node's view of the cluster.
struct NodeView {
    quorum: Option<ResponsePartition>,
    metadata: MetadataResponse,
}

impl Status {
    /// Queries all running nodes concurrently. A node that takes more than two seconds is reported
    /// as not responding.
    pub async fn of(state: &ClusterState) -> Status {
        let (view, responded) = query_all(state).await;
        let nodes = state
            .nodes
            .iter()
            .map(|node| status_of(state, node, view.as_ref(), &responded))
            .collect();
        Status {
            name: state.name.clone(),
            brokers: state.brokers(),
            nodes,
            partitions: view.as_ref().map(|view| partitions(state, view)),
        }
    }
}

/// Returns the sorted names of the topics that have a partition with a replica on one of `gone` and
/// none on another running node.
///
/// The result is empty if no response arrives within a second. A node that has lost its controller
/// spends part of that time waiting for the next one.
pub async fn stranded(state: &ClusterState, gone: &[BrokerId]) -> Vec<String> {
    let running: Vec<&NodeState> =
        state.nodes.iter().filter(|node| node.state() == State::Running).collect();
    let request = async {
        let node = running
            .iter()
            .find(|node| !gone.contains(&node.id()) && !state.hidden.contains(&node.id().get()))?;
        let connection = QueryConnection::open(state, node, REQUEST_TIMEOUT).await?;
        connection.metadata().await
    };
    let Ok(Some(metadata)) = timeout(REQUEST_TIMEOUT, request).await else { return Vec::new() };

    let is_gone = |replica: &i32| gone.iter().any(|id| id.get() == *replica);
    let serves =
        |replica: &i32| !is_gone(replica) && running.iter().any(|node| node.id().get() == *replica);
    let is_stranded =
        |replicas: &[i32]| replicas.iter().any(is_gone) && !replicas.iter().any(serves);
    let topics = metadata.topics.into_iter().filter(|topic| {
        topic.partitions.iter().any(|partition| is_stranded(&partition.replica_nodes))
    });
    BTreeSet::from_iter(topics.filter_map(|topic| topic.name)).into_iter().collect()
}

/// Returns the newest view, by Raft term and then by high watermark, and whether each node
/// responded. An isolated node has an older view.
async fn query_all(state: &ClusterState) -> (Option<NodeView>, BTreeMap<BrokerId, bool>) {
    let running = state.nodes.iter().filter(|node| node.state() == State::Running);
    // Each step has its own timeout, but their sum is too long for an interactive command.
    let query = |node| async move {
        let view = timeout(2 * REQUEST_TIMEOUT, query_node(state, node)).await;
        (NodeState::id(node), view.ok().flatten())
    };
    let queries: Vec<_> = running.map(query).collect();

    let mut best = None::<NodeView>;
    let mut responded = BTreeMap::new();
    for (id, view) in concurrently(queries).await {
        responded.insert(id, view.is_some());
        let Some(view) = view else { continue };
        if best.as_ref().is_none_or(|best| recency(&view) > recency(best)) {
            best = Some(view);
        }
    }
    (best, responded)
}

fn recency(view: &NodeView) -> (i32, i64) {
    view.quorum.as_ref().map_or((-1, -1), |quorum| (quorum.leader_epoch, quorum.high_watermark))
}

async fn query_node(state: &ClusterState, node: &NodeState) -> Option<NodeView> {
    let connection = QueryConnection::open(state, node, REQUEST_TIMEOUT).await?;
    let metadata = timeout(REQUEST_TIMEOUT, connection.metadata()).await.ok()??;

    // Without a controller this request times out. The node's metadata is still usable.
    let topic = RequestTopic {
        topic_name: METADATA_TOPIC.to_owned(),
        partitions: vec![RequestPartition { partition_index: 0 }],
    };
    let request = DescribeQuorumRequest { topics: vec![topic] };
    let quorum =
        timeout(REQUEST_TIMEOUT, connection.call(QUORUM_VERSION, &request)).await.ok().flatten();
    let quorum = quorum
        .and_then(|response| response.topics.into_iter().next()?.partitions.into_iter().next());
    Some(NodeView { quorum: quorum.filter(|partition| partition.error_code == 0), metadata })
}

/// Counts partitions, correcting the metadata with the actual process states.
///
/// Without a majority, no dead node is fenced, so the metadata can list one as a leader or in the
/// ISR. The last ISR member also stays in the ISR while it is offline.
fn partitions(state: &ClusterState, view: &NodeView) -> Partitions {
    let living: Vec<i32> = state.live_ids().iter().map(|id| id.get()).collect();
    let mut partitions = Partitions::default();
    for partition in view.metadata.topics.iter().flat_map(|topic| &topic.partitions) {
        let synced = partition
            .isr_nodes
            .iter()
            .filter(|id| living.contains(id) && !partition.offline_replicas.contains(id))
            .count();
        partitions.all_count += 1;
        partitions.short_count += usize::from(synced < partition.replica_nodes.len());
        partitions.offline_count += usize::from(!living.contains(&partition.leader_id));
        let all_online = partition.offline_replicas.is_empty()
            && partition.replica_nodes.iter().all(|id| living.contains(id));
        partitions.no_eligible_leader_count +=
            usize::from(all_online && !living.contains(&partition.leader_id));
    }
    partitions
}

fn status_of(
    state: &ClusterState,
    node: &NodeState,
    view: Option<&NodeView>,
    responded: &BTreeMap<BrokerId, bool>,
) -> NodeStatus {
    let id = node.id();
    let process = node.alive();
    let partitions =
        view.map(|view| view.metadata.topics.iter().flat_map(|topic| &topic.partitions));
    let is_alive = process.is_some();
    let leads = |leader: i32| is_alive && leader == id.get();
    let in_sync = partitions.clone().map(|all| {
        let held = all.filter(|partition| partition.replica_nodes.contains(&id.get()));
        let online = held
            .clone()
            .filter(|partition| is_alive && !partition.offline_replicas.contains(&id.get()));
        (online.filter(|partition| partition.isr_nodes.contains(&id.get())).count(), held.count())
    });
    let other = |(one, two): &(i32, i32)| match id.get() {
        me if me == *one => BrokerId::new(*two),
        me if me == *two => BrokerId::new(*one),
        _ => None,
    };

    NodeStatus {
        pid: process.map(|process| process.pid),
        state: node.state(),
        has_responded: responded.get(&id).copied(),
        role: view.and_then(|view| view.quorum.as_ref()).and_then(|quorum| role_in(quorum, id)),
        leader_of: partitions.map(|all| all.filter(|partition| leads(partition.leader_id)).count()),
        in_sync,
        memory: process.and_then(|process| process.private_bytes()),
        disk: disk_bytes(&node.data),
        cut_from: state.cuts.iter().filter_map(other).collect(),
        hidden: state.hidden.contains(&id.get()),
        delay_ms: state.delays.get(&id.get()).copied(),
        node: node.clone(),
    }
}

fn role_in(quorum: &ResponsePartition, id: BrokerId) -> Option<Role> {
    if quorum.leader_id == id.get() {
        return Some(Role::Controller);
    }
    let votes = quorum.current_voters.iter().any(|voter| voter.replica_id == id.get());
    let follows = || quorum.observers.iter().any(|observer| observer.replica_id == id.get());
    if votes { Some(Role::Voter) } else { follows().then_some(Role::Observer) }
}

/// Returns the allocated size of a directory tree. File lengths would be misleading, because logs
/// are preallocated in large chunks.
fn disk_bytes(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    let mut bytes = 0;
    for entry in entries.filter_map(Result::ok) {
        // The file may have just been deleted.
        let Ok(metadata) = entry.metadata() else { continue };
        bytes += if metadata.is_dir() {
            disk_bytes(&entry.path())
        } else {
            metadata.blocks() * BLOCK_BYTES
        };
    }
    bytes
}
