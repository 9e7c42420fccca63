//! Current metadata and offsets, combined with the process states of a local cluster.

use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::Value;

use super::Console;
use super::error::{PageError, Result};
use crate::client::{Admin, Client, Cluster, Isolation, TopicInfo, Topics};
use crate::cluster::{self, ClusterState};
use crate::tools::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::types::BrokerId;

const QUORUM_TIMEOUT: Duration = Duration::from_millis(1500);

/// Fetches metadata that lists only live brokers and replicas, and names the active controller if
/// there is one.
///
/// Reads the state file of the local cluster, if any. May move the shared client to another broker.
pub fn fetch<'a>(console: &'a Console, topics: Topics<'a>) -> BoxFuture<'a, Result<Cluster>> {
    Box::pin(async move {
        if local_state(console).is_some_and(|state| state.live_ids().is_empty()) {
            return Err(PageError::unavailable(
                "The cluster is down",
                "No node is running. Use the Start buttons in the cluster overview.",
            ));
        }
        let admin = console.client().await?.admin();
        // This also moves the client away from an isolated broker, whose metadata is stale.
        let quorum = tokio::time::timeout(QUORUM_TIMEOUT, admin.describe_quorum()).await;
        let mut cluster = admin.live_metadata(topics).await?;
        match quorum {
            // Under KRaft, Metadata names an arbitrary broker as the controller.
            Ok(Ok(quorum)) => cluster.controller = quorum.leader,
            Ok(Err(error)) if !error.is_retriable() => {}
            Ok(Err(_)) | Err(_) => cluster.controller = None,
        }
        // Without a controller, the metadata keeps listing dead nodes.
        let nodes = local_state(console).map(|state| state.nodes).unwrap_or_default();
        let dead: Vec<BrokerId> =
            nodes.iter().filter(|node| node.alive().is_none()).map(|node| node.id()).collect();
        cluster.brokers.retain(|id, _| !dead.contains(id));
        for partition in cluster.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
            partition.in_sync = partition.synced().filter(|id| !dead.contains(id)).collect();
            partition.leader.take_if(|leader| dead.contains(leader));
        }
        Ok(cluster)
    })
}

pub fn local_state(console: &Console) -> Option<ClusterState> {
    cluster::Cluster::peek(console.config.local.as_ref()?).ok()
}

/// Describes the request faults of a local cluster, including those that are used up.
pub fn request_faults(console: &Console) -> Vec<Value> {
    // A fault can name topics and groups that the user may not describe.
    if !console.may_alter_cluster() {
        return Vec::new();
    }
    let faults = console.config.local.as_ref().and_then(|home| cluster::request_faults(home).ok());
    faults.iter().flatten().map(|fault| fault.to_json()).collect()
}

/// Returns an admin client that does not let one unresponsive broker delay a page for long.
pub fn best_effort(client: &Client) -> Admin {
    client.admin().within(BEST_EFFORT_TIMEOUT)
}

/// Fetches the watermarks of the partitions whose leaders respond.
pub fn watermarks(client: &Client, topics: &[&TopicInfo]) -> BoxFuture<'static, Watermarks> {
    let mut tps = Vec::new();
    for topic in topics {
        tps.extend(
            topic
                .partitions
                .iter()
                .filter(|partition| partition.leader.is_some())
                .map(|partition| topic.tp(partition)),
        );
    }
    let admin = best_effort(client);
    Box::pin(async move {
        Watermarks::fetch(&admin, &tps, Isolation::ReadUncommitted).await.unwrap_or_default()
    })
}

/// Counts partitions by health.
#[derive(Default, serde::Serialize)]
pub struct Health {
    partitions: usize,
    pub under_replicated: usize,
    pub offline: usize,
}

impl Health {
    pub fn of<'a>(topics: impl IntoIterator<Item = &'a TopicInfo>) -> Health {
        let mut health = Health::default();
        for partition in topics.into_iter().flat_map(|topic| &topic.partitions) {
            health.partitions += 1;
            health.under_replicated +=
                usize::from(partition.in_sync.len() < partition.replicas.len());
            health.offline += usize::from(partition.is_leaderless());
        }
        health
    }
}
