//! Finds the clients that are open before a reset or restore, and waits for their groups afterwards.
//!
//! A member that has not noticed the restart keeps fetching. It would get the next record, rejoin,
//! and then get that record again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::client::concurrently;
use crate::cluster::fetches::consumer_fetches;
use crate::cluster::monitor::operator::{Group, Member, Operator};
use crate::cluster::{Cluster, ClusterError, NodeState, State};
use crate::types::TopicPartition;

/// A reset must also work on nodes that do not respond.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The clients of a cluster, as far as its running nodes report them.
#[derive(Debug, Default)]
pub struct OpenClients {
    /// The client ids of the open connections.
    pub client_ids: BTreeSet<String>,
    /// The number of connected members of each group that has any.
    pub groups: BTreeMap<String, usize>,
}

impl Cluster {
    /// Returns the clients that are connected now.
    #[doc(hidden)]
    pub async fn open_clients(&self) -> OpenClients {
        let groups = self.reachable_groups().await;
        // Without a report, every member counts as connected.
        let report = timeout(QUERY_TIMEOUT, consumer_fetches(&self.home, &self.state, None)).await;
        let connected = report.ok().and_then(Result::ok).map(|report| report.client_ids);

        let mut clients = OpenClients::default();
        for group in groups {
            for member in group.members {
                if connected.as_ref().is_none_or(|ids| ids.contains(&member.client_id)) {
                    *clients.groups.entry(group.id.clone()).or_default() += 1;
                    clients.client_ids.insert(member.client_id);
                }
            }
        }
        clients.client_ids.extend(connected.unwrap_or_default());
        clients
    }

    /// Waits until each group of `before` has as many members again, and they have fetched from
    /// their partitions. Returns the groups that have not.
    ///
    /// A group whose members are all back after `limit` gets that time again to finish.
    #[doc(hidden)]
    pub async fn wait_for_rejoin(
        &self,
        before: &OpenClients,
        limit: Duration,
    ) -> Result<Vec<String>, ClusterError> {
        let started = Instant::now();
        let mut waiting = before.groups.clone();
        while !waiting.is_empty() {
            let mut is_finishing = false;
            for group in self.reachable_groups().await {
                if waiting.get(&group.id).is_none_or(|count| group.members.len() < *count) {
                    continue;
                }
                if group.is_stable && self.has_fetched(&group).await? {
                    waiting.remove(&group.id);
                } else {
                    is_finishing = true;
                }
            }

            if started.elapsed() >= limit.saturating_mul(if is_finishing { 2 } else { 1 }) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(waiting.into_keys().collect())
    }

    /// Returns whether each member has fetched each of its partitions since it was assigned.
    async fn has_fetched(&self, group: &Group) -> Result<bool, ClusterError> {
        let report = consumer_fetches(&self.home, &self.state, Some(&group.id)).await?;
        let has_fetched = |member: &Member, tp: &TopicPartition| {
            let assigned = report.members.iter().filter(|it| it.member_id == member.id);
            let assigned_at = assigned.map(|it| it.last_at).max().unwrap_or_default();
            report.fetches.iter().any(|fetch| {
                fetch.client_id == member.client_id
                    && fetch.tp == *tp
                    && !fetch.has_failed
                    && fetch.received_at >= assigned_at
            })
        };
        Ok(group
            .members
            .iter()
            .all(|member| member.assigned.iter().all(|tp| has_fetched(member, tp))))
    }

    /// Returns the groups of the coordinators that respond.
    async fn reachable_groups(&self) -> Vec<Group> {
        let Ok(secret) = self.home.secret() else { return Vec::new() };
        let groups_of =
            async |node: &NodeState| Operator::connect(node, &secret).await?.groups().await;
        let running = self.state.nodes.iter().filter(|node| node.state() == State::Running);
        let queries: Vec<_> = running.map(|node| timeout(QUERY_TIMEOUT, groups_of(node))).collect();
        concurrently(queries).await.into_iter().flatten().flatten().flatten().collect()
    }
}
