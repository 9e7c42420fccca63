//! Computes what `klog top` shows from two samples: rates, totals and row order. It does no I/O.

use std::time::Duration;

use klog::cluster::Partitions;
use klog::internal::cluster::{NodeStatus, Role};
use klog::internal::console::sampler::{
    GroupSample, PartitionSample, ReplicaCounts, Sample, TopicSample,
};
use klog::internal::tools::admin::lag::TotalLag;
use klog::internal::tools::admin::lag_age::format_age;
use klog::types::{BrokerId, Offset, TopicPartition};
use serde::Serialize;
use serde_json::{Value, json};

use crate::cmd::cluster::status::state_of;
use crate::output::report::{count_of, format_size, list_of, or_dash};

/// The contents of the screen or snapshot.
#[derive(Clone, Debug, Default)]
pub struct Dashboard {
    /// The line with the cluster's name and totals.
    pub title: String,
    /// Sorted by id.
    pub nodes: Vec<NodeRow>,
    /// Sorted by record rate, highest first.
    pub topics: Vec<TopicRow>,
    /// Sorted by lag, highest first.
    pub groups: Vec<GroupRow>,
    /// The errors of failed requests.
    pub problems: Vec<String>,
    records_per_second: Option<f64>,
    bytes_per_second: Option<f64>,
    measured: Option<Duration>,
    partitions: Partitions,
}

/// A node of a local cluster, or a broker of any other.
#[derive(Clone, Debug)]
pub struct NodeRow {
    pub id: BrokerId,
    /// The process state and network faults of a local node, or `known` for another broker.
    pub state: String,
    pub is_healthy: bool,
    address: String,
    role: Option<Role>,
    counts: Option<ReplicaCounts>,
    memory: Option<u64>,
    disk: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct TopicRow {
    pub name: String,
    leaders: Vec<Option<BrokerId>>,
    /// The numbers of in-sync replicas and of all replicas.
    pub in_sync: (usize, usize),
    records: Option<i64>,
    records_per_second: Option<f64>,
    bytes: Option<i64>,
    bytes_per_second: Option<f64>,
}

#[derive(Clone, Debug)]
pub struct GroupRow {
    pub name: String,
    pub sample: GroupSample,
    read_per_second: Option<f64>,
}

/// The snapshot as `--json` prints it.
#[derive(Serialize)]
struct DashboardJson<'a> {
    measured_seconds: Option<f64>,
    records_per_second: Option<f64>,
    bytes_per_second: Option<f64>,
    partitions: usize,
    under_replicated: usize,
    offline: usize,
    nodes: Vec<NodeJson<'a>>,
    topics: Vec<TopicJson<'a>>,
    groups: Vec<GroupJson<'a>>,
    problems: &'a [String],
}

#[derive(Serialize)]
struct NodeJson<'a> {
    id: i32,
    address: &'a str,
    state: &'a str,
    role: Option<String>,
    leader_of: Option<usize>,
    in_sync: Option<usize>,
    replicas: Option<usize>,
    memory: Option<u64>,
    disk: Option<u64>,
}

#[derive(Serialize)]
struct TopicJson<'a> {
    name: &'a str,
    partitions: usize,
    in_sync: usize,
    replicas: usize,
    leaders: Vec<Option<i32>>,
    records: Option<i64>,
    records_per_second: Option<f64>,
    bytes: Option<i64>,
    bytes_per_second: Option<f64>,
}

#[derive(Serialize)]
struct GroupJson<'a> {
    group: &'a str,
    state: Option<&'a str>,
    members: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    active_tasks: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    standby_tasks: Option<usize>,
    lag: Option<i64>,
    lag_age_ms: Option<u64>,
    uncounted: u64,
    read_per_second: Option<f64>,
}

pub const NODE_HEADERS: &[&str] =
    &["node", "state", "role", "leader of", "in sync", "memory", "disk", "address"];
pub const TOPIC_HEADERS: &[&str] =
    &["topic", "partitions", "in sync", "records", "records/s", "size", "bytes/s", "leaders"];
pub const GROUP_HEADERS: &[&str] = &["group", "state", "members", "lag", "read/s", "age"];

impl Dashboard {
    /// Builds the rows from `now`, with the rates since `before`.
    pub fn new(before: Option<&Sample>, now: &Sample) -> Dashboard {
        let measured = before
            .map(|before| now.at.saturating_sub(before.at))
            .filter(|measured| !measured.is_zero());
        let seconds = measured.map(|measured| measured.as_secs_f64());
        let topics = topic_rows(before, now, seconds);
        let groups = group_rows(before, now);

        let records_per_second = if are_complete(before, now, PartitionSample::end) {
            sum(topics.iter().map(|topic| topic.records_per_second))
        } else {
            None
        };
        let has_sizes = are_complete(before, now, |partition| partition.bytes);
        let bytes_per_second = if has_sizes && !has_any_shrunk(before, now) {
            sum(topics.iter().map(|topic| topic.bytes_per_second))
        } else {
            None
        };

        let nodes = match &now.local {
            Some(status) => status.nodes.iter().map(NodeRow::from_node).collect(),
            None => now
                .brokers
                .iter()
                .map(|(id, address)| NodeRow::from_broker(*id, address, now))
                .collect(),
        };
        let mut dashboard = Dashboard {
            title: String::new(),
            nodes,
            topics,
            groups,
            problems: now.problems.clone(),
            records_per_second,
            bytes_per_second,
            measured,
            partitions: now.partitions,
        };
        dashboard.title = dashboard.headline(now);
        dashboard
    }

    fn headline(&self, now: &Sample) -> String {
        let cluster = match &now.local {
            Some(status) => format!("cluster '{}'", status.name),
            None => count_of(now.brokers.len() as u64, "broker"),
        };
        let Partitions { all_count, short_count, offline_count, .. } = self.partitions;
        let offline =
            if offline_count == 0 { String::new() } else { format!(", {offline_count} offline") };
        let records = format_rate(self.records_per_second);
        let bytes = format_byte_rate(self.bytes_per_second);
        let all = count_of(all_count as u64, "partition");
        format!(
            "{cluster}  {all}, {short_count} under-replicated{offline}  {records} records/s  \
             {bytes}"
        )
    }

    /// Returns the output for `--json`.
    pub fn json(&self) -> Value {
        let dashboard = DashboardJson {
            measured_seconds: self.measured.map(|measured| measured.as_secs_f64()),
            records_per_second: self.records_per_second,
            bytes_per_second: self.bytes_per_second,
            partitions: self.partitions.all_count,
            under_replicated: self.partitions.short_count,
            offline: self.partitions.offline_count,
            nodes: self.nodes.iter().map(NodeRow::json).collect(),
            topics: self.topics.iter().map(TopicRow::json).collect(),
            groups: self.groups.iter().map(GroupRow::json).collect(),
            problems: &self.problems,
        };
        json!(dashboard)
    }
}

/// Returns the topics by record rate, highest first. `seconds` is the time between the samples.
fn topic_rows(before: Option<&Sample>, now: &Sample, seconds: Option<f64>) -> Vec<TopicRow> {
    let mut rows: Vec<TopicRow> = Vec::with_capacity(now.topics.len());
    for topic in now.topics.values() {
        let earlier = before.and_then(|before| before.topics.get(&topic.info.name));
        rows.push(TopicRow::new(earlier, topic, seconds));
    }
    rows.sort_by(|a, b| {
        sort_key(b.records_per_second)
            .total_cmp(&sort_key(a.records_per_second))
            .then_with(|| a.name.cmp(&b.name))
    });
    rows
}

/// Returns the groups by lag, highest first.
fn group_rows(before: Option<&Sample>, now: &Sample) -> Vec<GroupRow> {
    let seconds = before
        .map(|before| now.groups_at.saturating_sub(before.groups_at).as_secs_f64())
        .filter(|seconds| *seconds > 0.0);
    let mut rows: Vec<GroupRow> = Vec::with_capacity(now.groups.len());
    for (name, sample) in &now.groups {
        let earlier = before.and_then(|before| before.groups.get(name));
        rows.push(GroupRow::new(name, earlier, sample, seconds));
    }
    // A lag that is unknown or partial comes before the groups that have caught up.
    let rank = |lag: TotalLag| (lag.value().unwrap_or(0), lag.is_partial, lag.counted);
    rows.sort_by(|a, b| {
        rank(b.sample.lag).cmp(&rank(a.sample.lag)).then_with(|| a.name.cmp(&b.name))
    });
    rows
}

/// Returns whether [`TopicSample::is_complete`] holds for every topic of both samples.
fn are_complete(
    before: Option<&Sample>,
    now: &Sample,
    field: fn(&PartitionSample) -> Option<i64>,
) -> bool {
    let samples = before.into_iter().chain([now]);
    samples.flat_map(|sample| sample.topics.values()).all(|topic| topic.is_complete(field))
}

/// Returns whether records of any topic were deleted between the samples.
fn has_any_shrunk(before: Option<&Sample>, now: &Sample) -> bool {
    let Some(before) = before else { return false };
    now.topics.iter().any(|(name, topic)| topic.has_shrunk(before.topics.get(name)))
}

impl NodeRow {
    fn from_node(node: &NodeStatus) -> NodeRow {
        let counts = node.in_sync.map(|(synced, all)| ReplicaCounts {
            led: node.leader_of.unwrap_or(0),
            synced,
            all,
        });
        let state = state_of(node);
        NodeRow {
            id: node.node.id(),
            is_healthy: state == "running",
            state,
            address: node.node.address(),
            role: node.role,
            counts,
            memory: node.memory,
            disk: Some(node.disk),
        }
    }

    fn from_broker(id: BrokerId, address: &str, sample: &Sample) -> NodeRow {
        let is_healthy = !sample.unreachable.contains(&id);
        NodeRow {
            id,
            is_healthy,
            state: if is_healthy { "known" } else { "unreachable" }.to_owned(),
            address: address.to_owned(),
            role: (sample.controller == Some(id)).then_some(Role::Controller),
            counts: Some(sample.counts.get(&id).copied().unwrap_or_default()),
            memory: None,
            disk: None,
        }
    }

    pub fn cells(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.state.clone(),
            or_dash(self.role),
            or_dash(self.counts.map(|counts| counts.led)),
            or_dash(self.counts.map(|counts| format!("{}/{}", counts.synced, counts.all))),
            or_dash(self.memory.map(format_size)),
            or_dash(self.disk.map(format_size)),
            self.address.clone(),
        ]
    }

    fn json(&self) -> NodeJson<'_> {
        NodeJson {
            id: self.id.get(),
            address: &self.address,
            state: &self.state,
            role: self.role.map(|role| role.to_string()),
            leader_of: self.counts.map(|counts| counts.led),
            in_sync: self.counts.map(|counts| counts.synced),
            replicas: self.counts.map(|counts| counts.all),
            memory: self.memory,
            disk: self.disk,
        }
    }
}

impl TopicRow {
    fn new(before: Option<&TopicSample>, now: &TopicSample, seconds: Option<f64>) -> TopicRow {
        // A recreated topic has no relation to the earlier sample.
        let before = before.filter(|before| before.info.id == now.info.id);
        let rate_of = |field: fn(&PartitionSample) -> Option<i64>| {
            let pairs = now.partitions.iter().enumerate().map(|(at, partition)| {
                let earlier = before?.partitions.get(at)?;
                Some((field(partition)? - field(earlier)?).max(0) as f64 / seconds?)
            });
            let is_complete =
                now.is_complete(field) && before.is_none_or(|before| before.is_complete(field));
            if is_complete { sum(pairs) } else { None }
        };
        let total = |field: fn(&PartitionSample) -> Option<i64>| {
            now.partitions.iter().map(field).try_fold(0, |sum, part| Some(sum + part?))
        };

        let partitions = &now.info.partitions;
        TopicRow {
            name: now.info.name.to_string(),
            leaders: partitions.iter().map(|partition| partition.leader).collect(),
            in_sync: partitions.iter().fold((0, 0), |(synced, all), p| {
                (synced + p.in_sync.len(), all + p.replicas.len())
            }),
            records: total(|partition| partition.offsets.map(|(start, end)| (end - start).get())),
            records_per_second: rate_of(PartitionSample::end),
            bytes: total(|partition| partition.bytes),
            bytes_per_second: if now.has_shrunk(before) {
                None
            } else {
                rate_of(|partition| partition.bytes)
            },
        }
    }

    pub fn cells(&self) -> Vec<String> {
        vec![
            self.name.clone(),
            self.leaders.len().to_string(),
            format!("{}/{}", self.in_sync.0, self.in_sync.1),
            or_dash(self.records),
            format_rate(self.records_per_second),
            or_dash(self.bytes.map(|bytes| format_size(bytes.max(0).unsigned_abs()))),
            format_byte_rate(self.bytes_per_second),
            list_of(self.leaders.iter().map(|leader| or_dash(*leader))),
        ]
    }

    fn json(&self) -> TopicJson<'_> {
        TopicJson {
            name: &self.name,
            partitions: self.leaders.len(),
            in_sync: self.in_sync.0,
            replicas: self.in_sync.1,
            leaders: self.leaders.iter().map(|leader| leader.map(BrokerId::get)).collect(),
            records: self.records,
            records_per_second: self.records_per_second,
            bytes: self.bytes,
            bytes_per_second: self.bytes_per_second,
        }
    }
}

impl GroupRow {
    fn new(
        name: &str,
        before: Option<&GroupSample>,
        now: &GroupSample,
        seconds: Option<f64>,
    ) -> GroupRow {
        // A partition's first commit does not show where consumption started.
        let read = |(tp, offset): (&TopicPartition, &Offset)| {
            Some((*offset - *before?.committed.get(tp)?).get().max(0) as f64 / seconds?)
        };
        let read_per_second = now.committed.iter().filter_map(read).reduce(|sum, part| sum + part);
        GroupRow { name: name.to_owned(), sample: now.clone(), read_per_second }
    }

    pub fn cells(&self) -> Vec<String> {
        vec![
            self.name.clone(),
            or_dash(self.sample.state.as_ref()),
            match self.sample.members.zip(self.sample.tasks) {
                Some((members, (active, standby))) => {
                    format!("{members} ({}, {standby} standby)", count_of(active as u64, "task"))
                }
                None => or_dash(self.sample.members),
            },
            match self.sample.lag {
                TotalLag { counted: Some(lag), uncounted: more @ 1.., .. } => {
                    format!("{lag} (+{more}?)")
                }
                lag => or_dash(lag.value()),
            },
            format_rate(self.read_per_second),
            or_dash(self.sample.lag_age_ms.map(format_age)),
        ]
    }

    fn json(&self) -> GroupJson<'_> {
        GroupJson {
            group: &self.name,
            state: self.sample.state.as_deref(),
            members: self.sample.members,
            active_tasks: self.sample.tasks.map(|(active, _)| active),
            standby_tasks: self.sample.tasks.map(|(_, standby)| standby),
            lag: self.sample.lag.value(),
            lag_age_ms: self.sample.lag_age_ms,
            uncounted: self.sample.lag.uncounted,
            read_per_second: self.read_per_second,
        }
    }
}

/// Returns the sum of the known parts, or `None` if there are parts and none is known.
fn sum(parts: impl Iterator<Item = Option<f64>>) -> Option<f64> {
    let mut parts = parts.peekable();
    if parts.peek().is_none() {
        return Some(0.0);
    }
    parts.flatten().fold(None, |sum, part| Some(sum.unwrap_or(0.0) + part))
}

/// Sorts unknown rates after zero.
fn sort_key(rate: Option<f64>) -> f64 {
    rate.unwrap_or(-1.0)
}

fn format_rate(rate: Option<f64>) -> String {
    or_dash(rate.map(|rate| format!("{rate:.0}")))
}

fn format_byte_rate(rate: Option<f64>) -> String {
    or_dash(rate.map(|rate| format!("{}/s", format_size(rate as u64))))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub mod tests {
    use klog::client::{PartitionInfo, TopicInfo};
    use klog::types::{PartitionIndex, TopicName};

    use super::*;

    pub fn id(number: i32) -> BrokerId {
        BrokerId::new(number).unwrap()
    }

    /// Returns a topic with one partition on brokers 1 and 2, led by broker 1.
    pub fn topic(name: &str, end: i64, bytes: i64, in_sync: &[i32]) -> (TopicName, TopicSample) {
        let partition = PartitionInfo {
            index: PartitionIndex::new(0).unwrap(),
            leader: Some(id(1)),
            has_hidden_leader: false,
            epoch: None,
            replicas: vec![id(1), id(2)],
            in_sync: in_sync.iter().map(|number| id(*number)).collect(),
            offline: Vec::new(),
        };
        let name = TopicName::new(name).unwrap();
        let info = TopicInfo {
            name: name.clone(),
            id: None,
            internal: false,
            partitions: vec![partition],
        };
        let offsets = Some((Offset::new(0).unwrap(), Offset::new(end).unwrap()));
        (
            name,
            TopicSample { info, partitions: vec![PartitionSample { offsets, bytes: Some(bytes) }] },
        )
    }

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition {
            topic: TopicName::new("t").unwrap(),
            partition: PartitionIndex::new(partition).unwrap(),
        }
    }

    pub fn sample(
        seconds: u64,
        topics: Vec<(TopicName, TopicSample)>,
        groups: &[(&str, i64, i64)],
    ) -> Sample {
        let group = |(name, lag, committed): &(&str, i64, i64)| {
            let committed = [(tp(0), Offset::new(*committed).unwrap())].into();
            let lag = TotalLag { counted: Some(*lag), ..TotalLag::default() };
            let sample = GroupSample {
                state: Some("Stable".to_owned()),
                members: Some(1),
                tasks: None,
                lag,
                lag_age_ms: Some(61_000),
                committed,
            };
            ((*name).to_owned(), sample)
        };
        Sample {
            unreachable: Vec::new(),
            at: Duration::from_secs(seconds),
            groups_at: Duration::from_secs(seconds),
            controller: Some(id(2)),
            brokers: [(id(1), "h:1".to_owned()), (id(2), "h:2".to_owned())].into(),
            broker_sizes: Default::default(),
            counts: [(id(1), ReplicaCounts { led: 1, synced: 1, all: 1 })].into(),
            partitions: Partitions { all_count: topics.len(), ..Partitions::default() },
            topics: topics.into_iter().collect(),
            groups: groups.iter().map(group).collect(),
            local: None,
            problems: Vec::new(),
        }
    }

    #[test]
    fn rates_are_growth_per_second() {
        let before = sample(
            10,
            vec![topic("a", 100, 1000, &[1, 2]), topic("b", 5, 10, &[1])],
            &[("g", 60, 40)],
        );
        let now = sample(
            12,
            vec![topic("a", 110, 3048, &[1, 2]), topic("b", 505, 10, &[1])],
            &[("g", 30, 80), ("h", 70, 0)],
        );
        let dashboard = Dashboard::new(Some(&before), &now);
        let topics: Vec<Vec<String>> = dashboard.topics.iter().map(TopicRow::cells).collect();
        assert_eq!(topics[0], ["b", "1", "1/2", "505", "250", "10 B", "0 B/s", "1"]);
        assert_eq!(topics[1], ["a", "1", "2/2", "110", "5", "3.0 KiB", "1.0 KiB/s", "1"]);
        let groups: Vec<Vec<String>> = dashboard.groups.iter().map(GroupRow::cells).collect();
        assert_eq!(
            groups,
            [["h", "Stable", "1", "70", "-", "1m1s"], ["g", "Stable", "1", "30", "20", "1m1s"]]
        );
        assert_eq!(dashboard.nodes[0].cells(), ["1", "known", "-", "1", "1/1", "-", "-", "h:1"]);
        assert_eq!(
            dashboard.nodes[1].cells(),
            ["2", "known", "controller", "0", "0/0", "-", "-", "h:2"]
        );
        assert_eq!(
            dashboard.title,
            "2 brokers  2 partitions, 0 under-replicated  255 records/s  1.0 KiB/s"
        );
        assert_eq!(dashboard.json()["topics"][0]["records_per_second"], 250.0);
        assert_eq!(dashboard.json()["groups"][1]["read_per_second"], 20.0);
    }

    #[test]
    fn byte_rate_is_unknown_after_deletion() {
        let before = sample(0, vec![topic("a", 100, 1000, &[1]), topic("b", 0, 0, &[1])], &[]);
        for (start, bytes) in [(50, 1010), (0, 900)] {
            let (name, mut now) = topic("a", 200, bytes, &[1]);
            now.partitions[0].offsets = Offset::new(start).zip(Offset::new(200));
            let dashboard = Dashboard::new(
                Some(&before),
                &sample(1, vec![(name, now), topic("b", 1, 9, &[1])], &[]),
            );
            assert_eq!(
                (
                    dashboard.topics[0].bytes_per_second,
                    dashboard.bytes_per_second,
                    dashboard.records_per_second
                ),
                (None, None, Some(101.0))
            );
        }
    }

    #[test]
    fn first_commit_does_not_count_towards_the_rate() {
        let before = sample(0, Vec::new(), &[("g", 0, 10)]);
        let mut now = sample(1, Vec::new(), &[("g", 0, 15)]);
        now.groups.get_mut("g").unwrap().committed.insert(tp(1), Offset::new(50_000).unwrap());
        assert_eq!(
            GroupRow::new("g", before.groups.get("g"), &now.groups["g"], Some(1.0)).read_per_second,
            Some(5.0)
        );
    }

    #[test]
    fn topic_rate_is_unknown_if_a_leader_does_not_respond() {
        let (name, mut complete) = topic("a", 10, 0, &[1]);
        complete.info.partitions.push(complete.info.partitions[0].clone());
        complete.partitions.push(complete.partitions[0]);
        let mut partial = TopicSample {
            partitions: vec![complete.partitions[0], PartitionSample::default()],
            ..complete.clone()
        };
        let rates = |before: &TopicSample, now: &TopicSample| {
            let at = |seconds, a: &TopicSample| {
                sample(seconds, vec![(name.clone(), a.clone()), topic("b", 1, 0, &[1])], &[])
            };
            let dashboard = Dashboard::new(Some(&at(1, before)), &at(2, now));
            (
                dashboard.topics.iter().find(|topic| topic.name == "a").unwrap().records_per_second,
                dashboard.records_per_second,
            )
        };
        assert_eq!([rates(&complete, &partial), rates(&partial, &complete)], [(None, None); 2]);
        partial.info.partitions[1].leader = None;
        assert_eq!(rates(&complete, &partial), (Some(0.0), Some(0.0)));
    }

    #[test]
    fn unknown_values_are_not_shown_as_numbers() {
        let mut now = sample(12, vec![topic("a", 10, 0, &[1])], &[("g", 1, 1)]);
        let first_sample = Dashboard::new(None, &now);
        assert_eq!(first_sample.topics[0].cells()[4], "-");
        assert_eq!(first_sample.json()["records_per_second"], Value::Null);
        // First a sample without responses, then a recreated topic with fewer records than the old
        // one.
        let full = now.clone();
        for topic in now.topics.values_mut() {
            topic.partitions = vec![PartitionSample::default()];
        }
        let mut cells = Dashboard::new(Some(&full), &now).topics[0].cells();
        assert_eq!(cells.drain(3..7).collect::<Vec<_>>(), ["-", "-", "-", "-"]);
        let shrunk = sample(13, vec![topic("a", 4, 0, &[1])], &[("g", 1, 0)]);
        let dashboard = Dashboard::new(Some(&full), &shrunk);
        assert_eq!(
            (dashboard.topics[0].cells()[4].as_str(), dashboard.groups[0].cells()[4].as_str()),
            ("0", "0")
        );
    }
}
