//! Samples a cluster's brokers, topics and groups, and the processes of a local cluster, for the
//! console's history and `klog top`. A failed request is recorded as a problem, and the rest of the
//! sample stays valid.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use regex::Regex;

use crate::client::{
    self, Admin, Client, ClientError, CommittedOffset, ErrorCode, GroupInfo, GroupKind, Isolation,
    LogDirInfo, PartitionInfo, TopicInfo, Topics, concurrently,
};
use crate::cluster::{Cluster, Home, NodeState, Partitions, Status};
use crate::tools::admin::groups::GroupState;
use crate::tools::admin::health::{BrokerState, probe_brokers};
use crate::tools::admin::lag::{LagSnapshot, TotalLag};
use crate::tools::admin::lag_age::LagAges;
use crate::tools::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::types::{BrokerId, Offset, TopicName, TopicPartition};

/// A broker that does not respond within this time is shown as unreachable.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Takes successive samples of one cluster.
#[derive(Debug)]
pub struct Sampler {
    client: Client,
    /// Requests the offsets, sizes and groups.
    admin: Admin,
    /// Set if the processes of a local cluster are sampled too.
    home: Option<Home>,
    filter: TopicFilter,
    /// The origin of the samples' times.
    started: Instant,
    /// The groups from the last successful listing. They are still described if a later listing
    /// fails.
    groups: BTreeSet<String>,
    /// Set if the age of the lag is sampled too.
    ages: Option<LagAges>,
}

/// Selects the topics to sample.
#[derive(Debug, Default)]
pub struct TopicFilter {
    /// If empty, all topics match.
    pub patterns: Vec<Regex>,
    /// Whether to include internal topics.
    pub internal: bool,
}

/// The state of a cluster at one moment, as far as its brokers responded.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// When the partition leaders were queried, relative to the sampler's start. Healthy leaders
    /// respond at once, even if the sample then waits for others.
    pub at: Duration,
    /// When the group coordinators were queried.
    pub groups_at: Duration,
    pub controller: Option<BrokerId>,
    /// The address of each broker.
    pub brokers: BTreeMap<BrokerId, String>,
    /// Those of the brokers that do not respond.
    pub unreachable: Vec<BrokerId>,
    /// The replica counts of each broker.
    pub counts: BTreeMap<BrokerId, ReplicaCounts>,
    /// The bytes of all replicas on each broker that reported them.
    pub broker_sizes: BTreeMap<BrokerId, i64>,
    /// The numbers of all, under-replicated and offline partitions.
    pub partitions: Partitions,
    /// The topics that match the filter.
    pub topics: BTreeMap<TopicName, TopicSample>,
    pub groups: BTreeMap<String, GroupSample>,
    /// The node status, for a local cluster.
    pub local: Option<Status>,
    /// The errors of failed requests.
    pub problems: Vec<String>,
}

/// The numbers of partitions on one broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// The partitions that it leads.
    pub led: usize,
    /// Its replicas in the ISR.
    pub synced: usize,
    /// All of its replicas.
    pub all: usize,
}

#[derive(Clone, Debug)]
pub struct TopicSample {
    pub info: TopicInfo,
    /// One entry for each partition in `info`, in the same order.
    pub partitions: Vec<PartitionSample>,
}

impl TopicSample {
    /// Returns whether every partition with a leader has a value for `field`. A leaderless
    /// partition cannot grow, but one whose leader did not respond can.
    pub fn is_complete(&self, field: fn(&PartitionSample) -> Option<i64>) -> bool {
        self.partitions
            .iter()
            .zip(&self.info.partitions)
            .all(|(sample, partition)| field(sample).is_some() || partition.leader.is_none())
    }

    /// Returns whether records were deleted since `before`. The change in size then does not
    /// measure the appended bytes.
    pub fn has_shrunk(&self, before: Option<&TopicSample>) -> bool {
        let shrank = |(old, now): (&PartitionSample, &PartitionSample)| {
            let has_moved =
                old.offsets.zip(now.offsets).is_some_and(|((old, _), (now, _))| old < now);
            has_moved || old.bytes.zip(now.bytes).is_some_and(|(old, now)| now < old)
        };
        before.is_some_and(|before| {
            before.info.id == self.info.id
                && before.partitions.iter().zip(&self.partitions).any(shrank)
        })
    }
}

/// The offsets and size of a partition, as far as they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionSample {
    /// The log start and end offsets.
    pub offsets: Option<(Offset, Offset)>,
    /// The size on the leader's disk.
    pub bytes: Option<i64>,
}

impl PartitionSample {
    pub fn end(&self) -> Option<i64> {
        self.offsets.map(|(_, end)| end.get())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSample {
    /// `None` if the coordinator did not respond.
    pub state: Option<String>,
    pub members: Option<usize>,
    /// The numbers of active and of standby tasks, if it is a streams group with members.
    pub tasks: Option<(usize, usize)>,
    pub lag: TotalLag,
    /// The age of the oldest unread record. See [`Sampler::with_lag_ages`].
    pub lag_age_ms: Option<u64>,
    /// The committed offsets, from which the consumption rate is computed.
    pub committed: BTreeMap<TopicPartition, Offset>,
}

impl TopicFilter {
    fn matches(&self, topic: &TopicInfo) -> bool {
        let is_selected = self.patterns.is_empty()
            || self.patterns.iter().any(|pattern| pattern.is_match(topic.name.as_str()));
        is_selected && (self.internal || !topic.internal)
    }
}

impl Sampler {
    pub fn new(client: Client, filter: TopicFilter, home: Option<Home>) -> Sampler {
        let admin = client.admin();
        Sampler {
            client,
            admin,
            home,
            filter,
            started: Instant::now(),
            groups: BTreeSet::new(),
            ages: None,
        }
    }

    /// Also samples the age of each group's lag, which fetches records.
    pub fn with_lag_ages(self) -> Sampler {
        Sampler { ages: Some(LagAges::default()), ..self }
    }

    /// Shortens the wait for a broker's offsets, sizes and groups. See [`Admin::within`].
    pub(super) fn within(self, timeout: Duration) -> Sampler {
        Sampler { admin: self.admin.within(timeout), ..self }
    }

    pub fn home(&self) -> Option<&Home> {
        self.home.as_ref()
    }

    /// Returns the instant of [`Sample::at`].
    pub(super) fn instant_of(&self, sample: &Sample) -> Instant {
        self.started + sample.at
    }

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
        let (local, mut sample) = tokio::join!(local, self.sample_brokers(&stopped));
        sample.local = local;
        if !sample.brokers.is_empty() {
            self.sample_groups(&mut sample).await;
        }
        sample
    }

    async fn sample_groups(&mut self, sample: &mut Sample) {
        match self.admin.list_groups().await {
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

        let admin = self.admin.clone();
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

        match lags(&self.client, found, self.ages.as_mut()).await {
            Ok(groups) => sample.groups = groups,
            Err(error) => sample.problems.push(format!("lag: {error}")),
        }
    }

    /// Samples the brokers, topics, offsets and sizes. The nodes in `stopped` are known not to be
    /// running.
    async fn sample_brokers(&self, stopped: &[BrokerId]) -> Sample {
        let mut cluster = match self.client.admin().live_metadata(Topics::All).await {
            Ok(cluster) => cluster,
            Err(error) => {
                let problems = vec![error.to_string()];
                return Sample { at: self.started.elapsed(), problems, ..Sample::default() };
            }
        };

        remove_from_partitions(&mut cluster, stopped);
        let mut sample = Sample {
            at: self.started.elapsed(),
            controller: cluster.controller,
            brokers: cluster
                .brokers
                .iter()
                .map(|(id, broker)| (*id, broker.address.clone()))
                .collect(),
            ..Sample::default()
        };

        let topics: Vec<&TopicInfo> =
            cluster.topics.values().filter(|topic| self.filter.matches(topic)).collect();
        let (brokers, ()) = tokio::join!(
            probe_brokers(&self.client, &cluster, PROBE_TIMEOUT),
            sample_topics(&self.admin, &topics, &mut sample)
        );
        for (id, broker) in brokers {
            if broker.state == BrokerState::Unreachable {
                sample.unreachable.push(id);
            }
        }

        // The sampled topics keep these leaders, which may still take writes from other clients.
        remove_from_partitions(&mut cluster, &sample.unreachable);
        for partition in cluster.topics.values().flat_map(|topic| &topic.partitions) {
            count_partition(&mut sample, partition);
        }
        sample
    }
}

/// Removes brokers as leaders and from the ISRs. The metadata lists a dead broker there until a
/// controller fences it.
pub(super) fn remove_from_partitions(cluster: &mut client::Cluster, brokers: &[BrokerId]) {
    for partition in cluster.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
        partition.leader.take_if(|leader| brokers.contains(leader));
        partition.in_sync = partition.synced().filter(|id| !brokers.contains(id)).collect();
    }
}

/// Adds `topics` to the sample, with their offsets and sizes.
async fn sample_topics(admin: &Admin, topics: &[&TopicInfo], sample: &mut Sample) {
    // A request for a leaderless partition would be retried until it times out.
    let led: Vec<TopicPartition> = topics
        .iter()
        .flat_map(|topic| {
            topic.partitions.iter().filter(|p| p.leader.is_some()).map(|p| topic.tp(p))
        })
        .collect();
    let (ends, dirs) = tokio::join!(
        Watermarks::fetch(admin, &led, Isolation::ReadUncommitted),
        admin.describe_log_dirs()
    );

    let ends = match ends {
        Ok(ends) => ends,
        Err(error) => {
            sample.problems.push(format!("offsets: {error}"));
            Watermarks::default()
        }
    };
    if let Some((_, error)) = ends.failed.first() {
        sample.problems.push(format!("offsets: {error}"));
    }
    let dirs = match dirs {
        Ok((dirs, _)) => dirs,
        Err(error) => {
            sample.problems.push(format!("sizes: {error}"));
            Vec::new()
        }
    };
    for dir in &dirs {
        let bytes: i64 = dir.partitions.iter().map(|replica| replica.bytes).sum();
        *sample.broker_sizes.entry(dir.broker).or_default() += bytes;
    }
    let sizes = leader_sizes(&dirs, topics);

    for &topic in topics {
        let partition_sample = |partition: &PartitionInfo| {
            let tp = topic.tp(partition);
            PartitionSample { offsets: ends.of(&tp), bytes: sizes.get(&tp).copied() }
        };
        let partitions = topic.partitions.iter().map(partition_sample).collect();
        sample.topics.insert(topic.name.clone(), TopicSample { info: topic.clone(), partitions });
    }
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
fn leader_sizes(dirs: &[LogDirInfo], topics: &[&TopicInfo]) -> BTreeMap<TopicPartition, i64> {
    let mut sizes: BTreeMap<(BrokerId, &TopicPartition), i64> = BTreeMap::new();
    for dir in dirs {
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
    leader_sizes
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
    mut ages: Option<&mut LagAges>,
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
    if let Some(ages) = &mut ages {
        let commits = Vec::from_iter(groups.iter().map(|(_, description)| &description.committed));
        ages.update(client, &commits, &lags, BEST_EFFORT_TIMEOUT).await;
    }

    let to_sample = |description: &GroupDescription| {
        let counted = description.committed.iter().filter(|(tp, _)| lags.end(tp, None).is_some());
        let members = description.info.as_ref().map_or(&[][..], |info| &info.members[..]);
        let lag = description.share.as_ref().map_or_else(
            || lags.total(members, &description.committed),
            |share| share.total_lag(&lags),
        );
        GroupSample {
            state: description.info.as_ref().map(|info| info.state.clone()),
            members: description.info.as_ref().and_then(GroupInfo::members_count),
            tasks: (members.iter().filter_map(|member| member.tasks.as_ref()))
                .map(|tasks| (tasks.active.len(), tasks.standby.len()))
                .reduce(|a, b| (a.0 + b.0, a.1 + b.1)),
            lag,
            lag_age_ms: ages
                .as_ref()
                .and_then(|ages| ages.highest(&description.committed, lag, &lags)),
            committed: counted.map(|(tp, committed)| (tp.clone(), committed.offset)).collect(),
        }
    };
    Ok(groups.iter().map(|(name, description)| (name.clone(), to_sample(description))).collect())
}
