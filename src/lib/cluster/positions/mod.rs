//! Checks that every member of a group has a position in each of its partitions, so that the group
//! cannot miss a later record.
//!
//! The evidence is a Fetch request that arrived after the member's last assignment, had not expired
//! when the wait began, and whose connection is open. Fetch names no group, so `attribution.rs`
//! decides whether it is the member's.

mod attribution;

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use self::attribution::{Evidence, Processes, Rival, is_client};
use crate::client::{
    Client, ClientError, GroupInfo, GroupKind, GroupMember, Isolation, OffsetSpec,
};
use crate::cluster::fetches::{ConsumerFetch, FetchReport, consumer_fetches};
use crate::cluster::{Cluster, ClusterError, Home};
use crate::types::{TopicName, TopicPartition, WallMs};

const STABLE: &str = "Stable";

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
    processes: Processes,
}

/// The member that each partition is assigned to.
type Owners<'a> = BTreeMap<&'a TopicPartition, &'a GroupMember>;

impl PositionCheck {
    /// Prepares to check `topics`, or all topics of the group if there are none.
    pub fn new(home: Home, topics: Vec<TopicName>) -> PositionCheck {
        let started_at = SystemTime::now().into();
        let processes = Processes::default();
        PositionCheck { home, topics, seen: None, started_at, partitions: Vec::new(), processes }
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
        &mut self,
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
        let earliest: Vec<_> =
            owners.keys().map(|tp| ((*tp).clone(), OffsetSpec::Earliest)).collect();
        let mut starts = Vec::new();
        for (tp, start) in
            client.admin().list_offsets(&earliest, Isolation::ReadUncommitted).await?
        {
            starts.push((tp, start?.offset.unwrap_or_default().get()));
        }
        let mut fetches: BTreeMap<&TopicPartition, Vec<&ConsumerFetch>> = BTreeMap::new();
        for fetch in &report.fetches {
            fetches.entry(&fetch.tp).or_default().push(fetch);
        }

        let started_at = self.started_at;
        let unproven = |processes: &Processes, others: &[(GroupInfo, FetchReport)]| {
            let evidence = Evidence { group, report: &report, processes, seen_at, started_at };
            let reason = |(tp, start): &(TopicPartition, i64)| {
                let owner = owners.get(tp)?;
                let fetches = fetches.get(tp).map_or(&[][..], Vec::as_slice);
                let reason =
                    evidence.missing(owner, fetches, *start, &rivals(others, owner, tp))?;
                Some(format!("{tp}: {reason}"))
            };
            starts.iter().filter_map(reason).collect::<Vec<_>>()
        };
        let missing = unproven(&self.processes, &[]);
        if !missing.is_empty() {
            return Ok(missing);
        }

        // A wait polls often, so it looks at other groups only once they can matter.
        let (listed, errors) = client.admin().list_groups().await?;
        if let Some((_, error)) = errors.into_iter().next() {
            return Ok(vec![format!("cannot list the other groups: {error}")]);
        }
        let active = listed.into_iter().filter(|it| {
            it.group != group.group
                && it.kind != GroupKind::Share
                && it.state.as_deref() != Some("Empty")
        });
        let names: Vec<String> = active.map(|listing| listing.group).collect();
        let mut others = Vec::new();
        for (name, other) in client.admin().describe_groups(&names).await? {
            let other = other?;
            let is_namesake = |it: &GroupMember| {
                group.members.iter().any(|own| is_client(own, &it.client_id, &it.host))
            };
            if !other.assigns_partitions() || !other.members.iter().any(is_namesake) {
                continue;
            }
            match self.report(&name).await {
                Ok(report) => others.push((other, report)),
                Err(error) => return Ok(vec![error.to_string()]),
            }
        }
        Ok(unproven(&self.processes, &others))
    }

    async fn report(&mut self, group: &str) -> Result<FetchReport, ClusterError> {
        let state = Cluster::peek(&self.home)?;
        let report = consumer_fetches(&self.home, &state, Some(group)).await?;
        self.processes.look_up(&report);
        Ok(report)
    }
}

/// Returns the members of other groups that may fetch `tp` with the client id of its owner.
fn rivals<'a>(
    others: &'a [(GroupInfo, FetchReport)],
    owner: &GroupMember,
    tp: &TopicPartition,
) -> Vec<Rival<'a>> {
    let mut rivals = Vec::new();
    for (group, report) in others {
        for member in &group.members {
            if is_client(owner, &member.client_id, &member.host) && may_fetch(group, member, tp) {
                rivals.push(Rival { group, member, report });
            }
        }
    }
    rivals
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
