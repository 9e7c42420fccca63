//! Checks that every member of a group has a position in each of its partitions, so that the group
//! cannot miss a later record.
//!
//! The evidence is a Fetch request that arrived after the member's last assignment, had not expired
//! when the wait began, and whose connection is open. Fetch names no group, so it is matched by
//! client id and host. If it could be another consumer's, it is none.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::SystemTime;

use crate::client::{
    Client, ClientError, GroupInfo, GroupKind, GroupMember, Isolation, OffsetSpec,
};
use crate::cluster::fetches::{ConsumerFetch, FetchReport, consumer_fetches};
use crate::cluster::{Cluster, ClusterError, Home};
use crate::types::{TopicName, TopicPartition, WallMs};

const STABLE: &str = "Stable";
const DISTINCT_IDS: &str = "give each consumer a distinct client.id";

/// The repeated check of one group on a local cluster.
#[derive(Debug)]
pub struct PositionCheck {
    home: Home,
    /// If it is empty, all topics of the group are checked.
    topics: Vec<TopicName>,
    /// The last description of the group, and when it was first seen.
    seen: Option<(GroupInfo, WallMs)>,
    started_at: WallMs,
    partitions: Vec<TopicPartition>,
}

/// The member that each partition is assigned to.
type Owners<'a> = BTreeMap<&'a TopicPartition, &'a GroupMember>;

impl PositionCheck {
    /// Prepares to check `topics`, or all topics of the group if there are none.
    pub fn new(home: Home, topics: Vec<TopicName>) -> PositionCheck {
        let started_at = SystemTime::now().into();
        PositionCheck { home, topics, seen: None, started_at, partitions: Vec::new() }
    }

    /// Returns the partitions in the last check.
    pub fn partitions(&self) -> &[TopicPartition] {
        &self.partitions
    }

    /// Describes what keeps `group`, which was just described, from being ready. `matched` has the
    /// topics that match the patterns of its members.
    pub async fn run(
        &mut self,
        client: &Client,
        group: &GroupInfo,
        matched: &[TopicName],
    ) -> Result<Vec<String>, ClientError> {
        if group.state != STABLE {
            self.seen = None;
            return Ok(vec![format!("its state is {}", group.state)]);
        }
        let seen_at = match &self.seen {
            Some((seen, at)) if seen == group => *at,
            Some(_) | None => SystemTime::now().into(),
        };
        self.seen = Some((group.clone(), seen_at));

        let mut owners = Owners::new();
        for member in &group.members {
            let checked = member
                .assigned
                .iter()
                .filter(|tp| self.topics.is_empty() || self.topics.contains(&tp.topic));
            owners.extend(checked.map(|tp| (tp, member)));
        }
        self.partitions = owners.keys().map(|tp| (*tp).clone()).collect();
        let mut missing = self.unassigned(client, group, matched, &owners).await?;
        if !missing.is_empty() {
            return Ok(missing);
        }

        missing = if group.kind == GroupKind::Share {
            without_start_offset(client, group, &owners).await?
        } else {
            self.without_fetch(client, group, &owners, seen_at).await?
        };
        if missing.is_empty() && client.admin().describe_group(&group.group).await? != *group {
            missing.push("it has just rebalanced".to_owned());
        }
        Ok(missing)
    }

    /// Describes the subscribed topics and partitions that no member has. The group would start to
    /// read them at a later end offset.
    async fn unassigned(
        &self,
        client: &Client,
        group: &GroupInfo,
        matched: &[TopicName],
        owners: &Owners<'_>,
    ) -> Result<Vec<String>, ClientError> {
        let mut topics: BTreeSet<TopicName> = self.topics.iter().cloned().collect();
        if topics.is_empty() {
            let subscribed = group.members.iter().flat_map(|member| &member.topics);
            topics.extend(subscribed.filter_map(|topic| TopicName::new(topic).ok()));
            topics.extend(matched.iter().cloned());
            topics.extend(owners.keys().map(|tp| tp.topic.clone()));
        }
        if topics.is_empty() {
            return Ok(vec!["its members have no partitions".to_owned()]);
        }

        let mut missing = Vec::new();
        for topic in &topics {
            let info = client.refresh_topic(topic, false).await?;
            let tps = info.partitions.iter().map(|partition| info.tp(partition));
            let unassigned = tps.filter(|tp| !owners.contains_key(tp));
            missing.extend(unassigned.map(|tp| format!("{tp}: it is not assigned to a member")));
        }
        Ok(missing)
    }

    async fn without_fetch(
        &self,
        client: &Client,
        group: &GroupInfo,
        owners: &Owners<'_>,
        seen_at: WallMs,
    ) -> Result<Vec<String>, ClientError> {
        let report = match self.report(&group.group).await {
            Ok(report) => report,
            // A node may be stopping.
            Err(error) => return Ok(vec![error.to_string()]),
        };
        let mut fetches: BTreeMap<&TopicPartition, Vec<&ConsumerFetch>> = BTreeMap::new();
        for fetch in &report.fetches {
            fetches.entry(&fetch.tp).or_default().push(fetch);
        }

        let earliest: Vec<_> =
            owners.keys().map(|tp| ((*tp).clone(), OffsetSpec::Earliest)).collect();
        let starts = client.admin().list_offsets(&earliest, Isolation::ReadUncommitted).await?;
        let mut missing = Vec::new();
        for (tp, start) in starts {
            let start = start?.offset.unwrap_or_default();
            let Some(member) = owners.get(&tp) else { continue };
            let fetches = fetches.remove(&tp).unwrap_or_default();
            let client_id = &member.client_id;
            let reason = match attribute(&fetches, member, &report, seen_at) {
                Attribution::None => {
                    format!("client '{client_id}' has not fetched it since its assignment")
                }
                Attribution::Ambiguous => {
                    format!("another consumer has the client id '{client_id}'; {DISTINCT_IDS}")
                }
                Attribution::Member(fetch)
                    if fetch.has_failed || fetch.fetch_offset < start.get() =>
                {
                    format!("client '{client_id}' cannot read at offset {}", fetch.fetch_offset)
                }
                Attribution::Member(fetch) if !fetch.lasts_until(self.started_at) => {
                    format!("client '{client_id}' has stopped fetching it")
                }
                Attribution::Member(_) => continue,
            };
            missing.push(format!("{tp}: {reason}"));
        }

        if missing.is_empty() {
            return shared_with_other_groups(client, &group.group, owners).await;
        }
        Ok(missing)
    }

    async fn report(&self, group: &str) -> Result<FetchReport, ClusterError> {
        let state = Cluster::peek(&self.home)?;
        consumer_fetches(&self.home, &state, Some(group)).await
    }
}

/// Whose fetches a partition has had since its assignment.
enum Attribution<'a> {
    /// None with the member's client id.
    None,
    /// Some with the member's client id are not the member's.
    Ambiguous,
    /// Only the member's. This is the latest.
    Member(&'a ConsumerFetch),
}

/// Matches the fetches of one partition with its owner. `seen_at` is after the assignment.
fn attribute<'a>(
    fetches: &[&'a ConsumerFetch],
    member: &GroupMember,
    report: &FetchReport,
    seen_at: WallMs,
) -> Attribution<'a> {
    // A coordinator's assignment times end with its process.
    let is_recorded = |at: WallMs| report.complete_since.is_some_and(|since| at > since);
    let of_member = report.members.iter().filter(|it| it.member_id == member.id);
    let assigned_at = match of_member.map(|it| it.last_at).max() {
        Some(at) if is_recorded(at) => at,
        Some(at) => at.max(seen_at),
        None => seen_at,
    };

    let is_candidate = |fetch: &&ConsumerFetch| {
        fetch.received_at > assigned_at && is_client(member, &fetch.client_id, &fetch.client_host)
    };
    let candidates: Vec<_> = fetches.iter().copied().filter(is_candidate).collect();
    let Some(latest) = candidates.iter().copied().max_by_key(|fetch| fetch.received_at) else {
        return Attribution::None;
    };

    // A consumer keeps its connections when it gets a new member id, so former members count too.
    let of_client =
        report.members.iter().filter(|it| is_client(member, &it.client_id, &it.client_host));
    let joined_at = of_client.map(|it| it.first_at).min();
    let began_before_joining = candidates.iter().any(|fetch| {
        is_recorded(fetch.fetching_since) && joined_at.is_some_and(|at| fetch.fetching_since < at)
    });
    // A consumer fetches a partition on one connection to each node.
    let nodes: BTreeSet<_> = candidates.iter().map(|fetch| fetch.node).collect();
    if began_before_joining || nodes.len() < candidates.len() {
        return Attribution::Ambiguous;
    }
    Attribution::Member(latest)
}

/// Describes the partitions that a member of another group may fetch with the owner's client id.
async fn shared_with_other_groups(
    client: &Client,
    group: &str,
    owners: &Owners<'_>,
) -> Result<Vec<String>, ClientError> {
    let admin = client.admin();
    let (listed, errors) = admin.list_groups().await?;
    if let Some((_, error)) = errors.into_iter().next() {
        return Ok(vec![format!("cannot list the other groups: {error}")]);
    }
    let active = listed.into_iter().filter(|it| {
        it.group != group && it.kind != GroupKind::Share && it.state.as_deref() != Some("Empty")
    });
    let names: Vec<String> = active.map(|listing| listing.group).collect();

    let mut missing = Vec::new();
    for (name, other) in admin.describe_groups(&names).await? {
        let other = other?;
        for (tp, owner) in owners {
            let mut namesakes =
                other.members.iter().filter(|it| is_client(owner, &it.client_id, &it.host));
            if other.is_of_consumers() && namesakes.any(|member| may_fetch(&other, member, tp)) {
                missing.push(format!(
                    "{tp}: a member of group '{name}' has the client id '{}'; {DISTINCT_IDS}",
                    owner.client_id
                ));
            }
        }
    }
    Ok(missing)
}

/// During a rebalance, a description may lack a member's partitions and its subscription.
fn may_fetch(group: &GroupInfo, member: &GroupMember, tp: &TopicPartition) -> bool {
    let may_subscribe =
        member.topics.is_empty() || member.topics.iter().any(|topic| topic == tp.topic.as_str());
    member.assigned.contains(tp) || (group.state != STABLE && may_subscribe)
}

/// The broker keeps a share group's positions. It stores one at the first ShareFetch request.
async fn without_start_offset(
    client: &Client,
    group: &GroupInfo,
    owners: &Owners<'_>,
) -> Result<Vec<String>, ClientError> {
    let offsets = client.admin().share_group_offsets(&group.group).await?;
    let unset = owners.keys().filter(|tp| offsets.get(tp).is_none_or(|it| it.start.is_none()));
    Ok(unset.map(|tp| format!("{tp}: the group has no start offset yet")).collect())
}

/// One client may reach `localhost` over both IPv4 and IPv6.
fn is_client(member: &GroupMember, client_id: &str, host: &str) -> bool {
    let is_loopback = |host: &str| {
        host.trim_start_matches('/').parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    member.client_id == client_id
        && (member.host == host || (is_loopback(&member.host) && is_loopback(host)))
}
