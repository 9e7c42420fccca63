//! Makes the nodes compact a topic or apply retention to it now, through the inter-broker listener.

use std::io;
use std::time::Duration;

use crate::client::{PartitionInfo, TopicInfo, concurrently, try_concurrently};
use crate::cluster::monitor::probe;
use crate::cluster::store::home::io_error_at;
use crate::cluster::{Cluster, ClusterError, ClusterState, Home, State};
use crate::protocol::api::k30009_maintain_logs::{
    CHECKPOINT, COMPACT, DESCRIBE, EXPIRE, MaintainLogsRequest, MaintainLogsResponse,
    RequestPartition, ResponsePartition,
};
use crate::types::{BrokerId, TopicPartition};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a node is checked while its response is awaited. The work has no timeout, because it
/// grows with the topic.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The background work that [`maintain_logs`] runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogAction {
    /// Compaction.
    Compact,
    /// Retention by time and size.
    Expire,
}

/// The effect of [`maintain_logs`] on one replica.
#[derive(Clone, Debug)]
pub struct MaintainedReplica {
    /// The partition.
    pub tp: TopicPartition,
    /// The node.
    pub node: BrokerId,
    /// The new log start offset.
    pub start_offset: i64,
    /// The first offset that existed at the start and is not compacted, if there is one.
    pub uncompacted_from: Option<i64>,
    /// The size of the log before.
    pub bytes_before: u64,
    /// The size of the log afterwards.
    pub bytes_after: u64,
}

/// Rolls the active segment of every replica of a topic, runs `action` on them, and waits until all
/// are done.
///
/// # Errors
///
/// Returns [`ClusterError::WrongState`] or [`ClusterError::Isolated`] before it changes anything if
/// a replica is down or isolated.
pub async fn maintain_logs(
    home: &Home,
    topic: &TopicInfo,
    action: LogAction,
) -> Result<Vec<MaintainedReplica>, ClusterError> {
    let state = Cluster::peek(home)?;
    let secret = home.secret()?;
    let has_replica =
        |id: &BrokerId| topic.partitions.iter().any(|partition| partition.replicas.contains(id));
    for id in topic.partitions.iter().flat_map(|partition| &partition.replicas) {
        check_running(&state, *id)?;
    }
    if let Some(id) = state.isolated_ids().into_iter().find(has_replica) {
        return Err(ClusterError::Isolated { id });
    }

    let nodes = Nodes { state: &state, secret: &secret, topic };
    // Ask the other nodes too. One of them may be the only one that has applied a recent change of
    // the topic's configs.
    let all: Vec<BrokerId> =
        state.ids().into_iter().filter(|id| has_replica(id) || state.is_available(*id)).collect();
    let replicas: Vec<BrokerId> = all.iter().copied().filter(has_replica).collect();

    let before = nodes.call_all(&all, DESCRIBE, &[]).await?;
    let code = if action == LogAction::Compact { COMPACT } else { EXPIRE };
    let mut after = nodes.call_all(&replicas, code, &before).await?;
    if action == LogAction::Expire {
        let has_leader = |partition: &&PartitionInfo| {
            states_of(&after, partition).any(|(_, replica)| replica.is_leader)
        };
        if let Some(partition) = topic.partitions.iter().find(|partition| !has_leader(partition)) {
            return Err(crate::client::ClientError::NoLeader { tp: topic.tp(partition) }.into());
        }
        // Only a leader applies retention. Its followers then delete the segments below its log
        // start offset.
        after = nodes.call_all(&replicas, EXPIRE, &after).await?;
    }

    let mut results = Vec::new();
    for partition in &topic.partitions {
        for (node, replica) in states_of(&after, partition) {
            let old = states_of(&before, partition)
                .find(|(id, _)| *id == node)
                .map_or(replica, |(_, old)| old);
            results.push(MaintainedReplica {
                tp: topic.tp(partition),
                node,
                start_offset: replica.start_offset,
                uncompacted_from: Some(replica.compacted_offset)
                    .filter(|offset| *offset < old.end_offset),
                bytes_before: old.bytes.unsigned_abs(),
                bytes_after: replica.bytes.unsigned_abs(),
            });
        }
    }
    Ok(results)
}

/// Asks the running nodes to write what they otherwise rebuild after a crash. Failures are ignored,
/// because this only saves time.
pub(in crate::cluster) async fn checkpoint_logs(state: &ClusterState, secret: &str) {
    let request = MaintainLogsRequest { action: CHECKPOINT, ..MaintainLogsRequest::default() };
    let calls: Vec<_> =
        state.ids().into_iter().map(|id| call(state, secret, id, request.clone())).collect();
    let _ = tokio::time::timeout(CONNECT_TIMEOUT, concurrently(calls)).await;
}

type NodeResponse = (BrokerId, MaintainLogsResponse);

struct Nodes<'a> {
    state: &'a ClusterState,
    secret: &'a str,
    topic: &'a TopicInfo,
}

impl Nodes<'_> {
    /// Sends `action` to these nodes. Each first catches up with the metadata and the leaders'
    /// offsets in the `earlier` responses.
    async fn call_all(
        &self,
        ids: &[BrokerId],
        action: i8,
        earlier: &[NodeResponse],
    ) -> Result<Vec<NodeResponse>, ClusterError> {
        let metadata_index =
            earlier.iter().map(|(_, response)| response.metadata_index).max().unwrap_or(0);
        let target = |partition: &PartitionInfo| {
            let leader = states_of(earlier, partition).find(|(_, replica)| replica.is_leader);
            let start_offset = leader.map_or(0, |(_, leader)| leader.start_offset);
            // During an election, the shortest log has the offsets that any new leader keeps.
            let shortest =
                states_of(earlier, partition).min_by_key(|(_, replica)| replica.end_offset);
            let end_offset = leader.or(shortest).map_or(0, |(_, replica)| replica.end_offset);
            RequestPartition { index: partition.index.get(), start_offset, end_offset }
        };
        let call_one = |id: &BrokerId| {
            let partitions = self
                .topic
                .partitions
                .iter()
                .filter(|partition| partition.replicas.contains(id))
                .map(target)
                .collect();
            call(
                self.state,
                self.secret,
                *id,
                MaintainLogsRequest {
                    topic: self.topic.name.to_string(),
                    action,
                    metadata_index,
                    partitions,
                },
            )
        };
        try_concurrently(ids.iter().map(call_one).collect::<Vec<_>>()).await
    }
}

async fn call(
    state: &ClusterState,
    secret: &str,
    id: BrokerId,
    request: MaintainLogsRequest,
) -> Result<NodeResponse, ClusterError> {
    let address = state.node(id)?.internal_address();
    let mut call = std::pin::pin!(async {
        let connection = probe::connect_internal(&address, id, secret, CONNECT_TIMEOUT).await?;
        connection.call(0, &request).await
    });
    let response = loop {
        match tokio::time::timeout(CHECK_INTERVAL, &mut call).await {
            Ok(response) => break response,
            Err(_) => check_running(state, id)?,
        }
    };

    let reason = match response {
        Ok(MaintainLogsResponse { error_message: Some(message), .. }) => message,
        Ok(response) => return Ok((id, response)),
        Err(error) => error.to_string(),
    };
    Err(io_error_at(format!("node {id}").as_ref())(io::Error::other(reason)))
}

fn check_running(state: &ClusterState, id: BrokerId) -> Result<(), ClusterError> {
    match state.node(id)?.state() {
        State::Running => Ok(()),
        is @ (State::Paused | State::Stopped | State::Killed | State::Died) => {
            Err(ClusterError::WrongState { id, is })
        }
    }
}

/// Returns what each node has reported about its replica of a partition.
fn states_of<'a>(
    responses: &'a [NodeResponse],
    partition: &PartitionInfo,
) -> impl Iterator<Item = (BrokerId, &'a ResponsePartition)> + use<'a> {
    let index = partition.index.get();
    responses.iter().filter_map(move |(id, response)| {
        Some((*id, response.partitions.iter().find(|replica| replica.index == index)?))
    })
}
