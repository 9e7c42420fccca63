//! Current metadata and offsets, checked against the brokers that respond.

use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::Value;

use super::error::{PageError, Result};
use super::sampler::{PROBE_TIMEOUT, remove_from_partitions};
use super::{Console, lock};
use crate::client::{Admin, Client, Cluster, Isolation, TopicInfo, Topics};
use crate::cluster::{self, ClusterState};
use crate::tools::admin::health::{self, BrokerHealth, BrokerState, Brokers, Controller};
use crate::tools::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::types::TopicId;

const QUORUM_TIMEOUT: Duration = Duration::from_millis(1500);

/// A cluster as `klog cluster health` judges it.
pub struct Topology {
    /// The metadata, without the brokers that do not respond and their leaderships.
    pub cluster: Cluster,
    pub controller: Controller,
    pub brokers: Brokers,
}

impl Topology {
    /// Returns whether the leaders and ISRs in the metadata may differ from the real ones.
    pub fn may_be_outdated(&self) -> bool {
        matches!(self.controller, Controller::Absent) || self.brokers.has_unreachable()
    }

    /// Explains why the metadata may be outdated, in one message.
    pub fn warning(&self) -> Option<String> {
        if !self.may_be_outdated() {
            return None;
        }
        let mut lines = vec![
            match self.controller {
                Controller::Absent => "No controller responds, so the metadata may be outdated.",
                Controller::Active(_) | Controller::Unknown(_) => "The metadata may be outdated.",
            }
            .to_owned(),
        ];
        for id in self.brokers.ids(BrokerState::Unreachable) {
            let problem = self.brokers.all[&id].problem().unwrap_or_default();
            lines.push(format!("Node {id} is {problem}"));
        }
        Some(lines.join("\n"))
    }

    pub fn health<'a>(&self, topics: impl IntoIterator<Item = &'a TopicInfo>) -> Health {
        let mut health = Health { may_be_outdated: self.may_be_outdated(), ..Health::default() };
        for partition in topics.into_iter().flat_map(|topic| &topic.partitions) {
            health.partitions += 1;
            health.under_replicated +=
                usize::from(partition.in_sync.len() < partition.replicas.len());
            health.offline += usize::from(partition.is_leaderless());
        }
        health
    }
}

/// Counts partitions by health.
#[derive(Default, serde::Serialize)]
pub struct Health {
    partitions: usize,
    pub under_replicated: usize,
    pub offline: usize,
    may_be_outdated: bool,
}

/// Fetches the metadata, probes the controller and the brokers, and updates the outage notice.
///
/// Reads the state file of the local cluster, if any. May move the shared client to another broker.
pub fn fetch<'a>(console: &'a Console, topics: Topics<'a>) -> BoxFuture<'a, Result<Topology>> {
    Box::pin(async move {
        let probed = probe(console, topics).await;
        console.outage.record(&probed);
        probed
    })
}

async fn probe(console: &Console, topics: Topics<'_>) -> Result<Topology> {
    check_running(console)?;
    let client = console.client().await?;
    let quorum = health::fetch_quorum(client, QUORUM_TIMEOUT).await;
    let mut cluster = client.admin().live_metadata(topics).await?;
    let controller = Controller::of(quorum, &cluster);
    let brokers = Brokers::fetch(client, &cluster, PROBE_TIMEOUT).await;

    let up = brokers.ids(BrokerState::Up);
    if !up.is_empty() {
        lock(&console.known_brokers).clone_from(&brokers.all);
    }
    cluster.brokers.retain(|id, _| up.contains(id));
    remove_from_partitions(&mut cluster, &brokers.ids(BrokerState::Unreachable));
    Ok(Topology { cluster, controller, brokers })
}

/// Fails if the cluster is local and none of its nodes is running.
pub fn check_running(console: &Console) -> Result<()> {
    if local_state(console).is_some_and(|state| state.live_ids().is_empty()) {
        return Err(PageError::unavailable(
            "The cluster is down",
            "No node is running. Use the Start buttons in the cluster overview.",
        ));
    }
    Ok(())
}

/// Describes a cluster of which no broker responds, with the brokers that it last had.
pub fn unreachable(console: &Console) -> Topology {
    let known = console.client.get().map(Client::cluster).unwrap_or_default();
    let mut brokers = Brokers::unreachable(&known);
    for (id, health) in lock(&console.known_brokers).iter() {
        let state = BrokerState::Missing;
        let reason = Some("it was fenced".to_owned());
        brokers.all.entry(*id).or_insert_with(|| BrokerHealth { state, reason, ..health.clone() });
    }
    Topology { cluster: Cluster::default(), controller: Controller::Absent, brokers }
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

/// Formats a topic id for a form or a link. It is empty if the brokers have none.
pub fn id_text(id: Option<TopicId>) -> String {
    id.map(|id| id.to_string()).unwrap_or_default()
}

/// Fails unless `topic` is the one whose [`id_text`] a page was given.
pub fn check_id(given: &str, topic: &TopicInfo) -> Result<()> {
    if given == id_text(topic.id) {
        return Ok(());
    }
    let name = &topic.name;
    let message = format!("topic '{name}' was deleted and recreated after the page was loaded");
    Err(PageError::conflict(message))
}
