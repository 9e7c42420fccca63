//! Samples a cluster's brokers, topics and groups, and the processes of a local cluster. A failed
//! request is recorded as a problem, and the rest of the sample stays valid.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use klog::client::{
    Admin, Client, ClientError, CommittedOffset, ErrorCode, GroupInfo, GroupKind, Isolation,
    PartitionInfo, TopicInfo, Topics, concurrently,
};
use klog::cluster::{Cluster, Home, NodeState, Status};
use klog::toolkit::groups::GroupState;
use klog::toolkit::lag::LagSnapshot;
use klog::toolkit::offsets::Watermarks;
use klog::types::{BrokerId, CollectMap as _, TopicPartition};
use regex::Regex;

use super::dashboard::{GroupSample, PartitionSample, Sample, TopicSample};

/// Selects the topics to sample.
#[derive(Debug, Default)]
pub struct TopicFilter {
    /// If empty, all topics match.
    pub patterns: Vec<Regex>,
    /// Whether to include internal topics.
    pub internal: bool,
}

/// Takes successive samples of one cluster.
#[derive(Debug)]
pub struct Sampler {
    pub client: Client,
    /// Set if the brokers are a local cluster.
    pub home: Option<Home>,
    pub filter: TopicFilter,
    /// The origin of the samples' times.
    pub started: Instant,
    /// The groups from the last successful listing. They are still described if a later listing
    /// fails.
    pub groups: BTreeSet<String>,
}

impl TopicFilter {
    fn matches(&self, topic: &TopicInfo) -> bool {
        let is_selected = self.patterns.is_empty()
            || self.patterns.iter().any(|pattern| pattern.is_match(topic.name.as_str()));
        is_selected && (self.internal || !topic.internal)
    }
}

impl Sampler {
    pub async fn sample(&mut self) -> Sample {
        // Do not take the cluster's lock, because a hanging node start may hold it.
        let state = self.home.as_ref().and_then(|home| Cluster::peek(home).ok());
        let stopped: Vec<BrokerId> = state
            .iter()
            .flat_map(|state| &state.nodes)
            .filter(|node| node.alive().is_none())
            .map(NodeState::id)
            .collect();
        let local = async { Some(Status::of(state.as_ref()?).await) };
        let (local, (mut sample, problems)) =
            tokio::join!(local, sample_brokers(&self.client, &self.filter, &stopped, self.started));
        sample.local = local;
        sample.problems = problems;
        if !sample.brokers.is_empty() {
            self.sample_groups(&mut sample).await;
        }
        sample
    }

    async fn sample_groups(&mut self, sample: &mut Sample) {
        match self.client.admin().list_groups().await {
            Ok((listed, failed)) => {
                self.groups = listed.into_iter().map(|listing| listing.group).collect();
                sample.problems.extend(
                    failed
                        .values()
                        .filter(|error| !error.is_unsupported())
                        .map(|error| format!("groups: {error}")),
                );
            }
            Err(error) => sample.problems.push(format!("groups: {error}")),
        }

        let admin = self.client.admin();
        sample.groups_at = self.started.elapsed();
        let found =
            concurrently(self.groups.clone().into_iter().map(|group| describe(&admin, group)))
                .await;
        // A principal with Describe on the cluster sees all groups, including those that it may not
        // describe. That is not a problem.
        let is_reportable =
            |error: &&ClientError| error.code() != Some(ErrorCode::GroupAuthorizationFailed);
        sample.problems.extend(
            found
                .iter()
                .find_map(|(_, description)| description.problem.as_ref().filter(is_reportable))
                .map(|error| format!("lag: {error}")),
        );

        match lags(&self.client, found).await {
            Ok(groups) => sample.groups = groups,
            Err(error) => sample.problems.push(format!("lag: {error}")),
        }
    }
}

/// Samples the brokers, topics, offsets and sizes, and also returns the problems. The nodes in
/// `stopped` are known not to be running.
async fn sample_brokers(
    client: &Client,
    filter: &TopicFilter,
    stopped: &[BrokerId],
    started: Instant,
) -> (Sample, Vec<String>) {
    let mut cluster = match client.admin().live_metadata(Topics::All).await {
        Ok(cluster) => cluster,
        Err(error) => {
            return (
                Sample { at: started.elapsed(), ..Sample::default() },
                vec![error.to_string()],
            );
        }
    };

    // Without a quorum, the metadata cannot change and still lists stopped nodes as leaders and in
    // sync.
    for partition in cluster.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.leader.is_some_and(|leader| stopped.contains(&leader)) {
            partition.leader = None;
        }
        partition.in_sync = partition.synced().filter(|id| !stopped.contains(id)).collect();
    }

    let mut sample = Sample {
        at: started.elapsed(),
        controller: cluster.controller,
        brokers: cluster
            .brokers
            .iter()
            .map(|(id, broker)| (*id, broker.address.clone()))
            .collect_map(),
        ..Sample::default()
    };
    for partition in cluster.topics.values().flat_map(|topic| &topic.partitions) {
        count_partition(&mut sample, partition);
    }

    let topics: Vec<&TopicInfo> =
        cluster.topics.values().filter(|topic| filter.matches(topic)).collect();
    let problems = sample_topics(client, &topics, &mut sample).await;
    (sample, problems)
}

/// Adds `topics` to the sample, with their offsets and sizes. Returns the problems.
async fn sample_topics(client: &Client, topics: &[&TopicInfo], sample: &mut Sample) -> Vec<String> {
    // A request for a leaderless partition would be retried until it times out.
    let led: Vec<TopicPartition> = topics
        .iter()
        .flat_map(|topic| {
            topic.partitions.iter().filter(|p| p.leader.is_some()).map(|p| topic.tp(p))
        })
        .collect();
    let admin = client.admin();
    let (ends, sizes) = tokio::join!(
        Watermarks::fetch(&admin, &led, Isolation::ReadUncommitted),
        sizes(&admin, topics)
    );

    let mut problems = Vec::new();
    let ends = match ends {
        Ok(ends) => ends,
        Err(error) => {
            problems.push(format!("offsets: {error}"));
            Watermarks::default()
        }
    };
    if let Some((_, error)) = ends.failed.first() {
        problems.push(format!("offsets: {error}"));
    }
    let sizes = match sizes {
        Ok(sizes) => sizes,
        Err(error) => {
            problems.push(format!("sizes: {error}"));
            BTreeMap::new()
        }
    };

    for &topic in topics {
        let partition_sample = |partition: &PartitionInfo| {
            let tp = topic.tp(partition);
            PartitionSample { offsets: ends.of(&tp), bytes: sizes.get(&tp).copied() }
        };
        let partitions = topic.partitions.iter().map(partition_sample).collect();
        sample.topics.insert(topic.name.clone(), TopicSample { info: topic.clone(), partitions });
    }
    problems
}

/// Adds a partition to the totals of the cluster and of its brokers.
fn count_partition(sample: &mut Sample, partition: &PartitionInfo) {
    sample.partitions.all_count += 1;
    sample.partitions.short_count +=
        usize::from(partition.in_sync.len() < partition.replicas.len());
    sample.partitions.offline_count += usize::from(partition.is_leaderless());
    if let Some(leader) = partition.leader {
        sample.counts.entry(leader).or_default().led += 1;
    }
    for id in &partition.in_sync {
        sample.counts.entry(*id).or_default().synced += 1;
    }
    for id in &partition.replicas {
        sample.counts.entry(*id).or_default().all += 1;
    }
}

/// Returns the size of each partition on its leader, in bytes.
async fn sizes(
    admin: &Admin,
    topics: &[&TopicInfo],
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let (dirs, _) = admin.describe_log_dirs().await?;
    let mut sizes: BTreeMap<(BrokerId, &TopicPartition), i64> = BTreeMap::new();
    for dir in &dirs {
        for partition in &dir.partitions {
            *sizes.entry((dir.broker, &partition.tp)).or_insert(0) += partition.bytes;
        }
    }
    let mut leader_sizes = BTreeMap::new();
    for topic in topics {
        for partition in &topic.partitions {
            let tp = topic.tp(partition);
            let bytes = partition.leader.and_then(|leader| sizes.get(&(leader, &tp)).copied());
            if let Some(bytes) = bytes {
                leader_sizes.insert(tp, bytes);
            }
        }
    }
    Ok(leader_sizes)
}

/// The responses of a group's coordinator.
struct GroupDescription {
    info: Option<GroupInfo>,
    committed: BTreeMap<TopicPartition, CommittedOffset>,
    /// Set for a share group, whose lag does not follow from its offsets.
    share: Option<GroupState>,
    /// Why the committed offsets are unavailable.
    problem: Option<ClientError>,
}

async fn describe(admin: &Admin, group: String) -> (String, GroupDescription) {
    let names = [group.clone()];
    let (info, committed) =
        tokio::join!(admin.describe_groups(&names), admin.group_offsets(&group, None));
    let info = info.ok().and_then(|each| each.into_iter().next()).and_then(|(_, info)| info.ok());
    let (committed, share) = match info.as_ref().filter(|info| info.kind == GroupKind::Share) {
        Some(info) => match GroupState::with_offsets(admin, info.clone()).await {
            Ok(share) => (Ok(share.committed.clone()), Some(share)),
            Err(error) => (Err(error), None),
        },
        None => (committed, None),
    };
    let (committed, problem) = committed
        .map_or_else(|error| (BTreeMap::new(), Some(error)), |committed| (committed, None));
    (group, GroupDescription { info, committed, share, problem })
}

async fn lags(
    client: &Client,
    groups: Vec<(String, GroupDescription)>,
) -> Result<BTreeMap<String, GroupSample>, ClientError> {
    let members =
        groups.iter().flat_map(|(_, description)| &description.info).flat_map(|info| &info.members);
    let tps = groups
        .iter()
        .flat_map(|(_, description)| description.committed.keys())
        .chain(members.flat_map(|member| &member.assigned))
        .cloned()
        .collect();
    let lags = LagSnapshot::fetch(&client.admin(), &client.cluster(), &tps).await?;

    let to_sample = |description: &GroupDescription| {
        let counted = description.committed.iter().filter(|(tp, _)| lags.end(tp, None).is_some());
        let members = description.info.as_ref().map_or(&[][..], |info| &info.members[..]);
        GroupSample {
            state: description.info.as_ref().map(|info| info.state.clone()),
            members: description.info.as_ref().and_then(GroupInfo::members_count),
            lag: description.share.as_ref().map_or_else(
                || lags.total(members, &description.committed),
                |share| share.total_lag(&lags),
            ),
            committed: counted.map(|(tp, committed)| (tp.clone(), committed.offset)).collect_map(),
        }
    };
    Ok(groups
        .iter()
        .map(|(name, description)| (name.clone(), to_sample(description)))
        .collect_map())
}
