//! Renders the `/metrics` page in the Prometheus text format.
//!
//! The names are those that Kafka dashboards expect: kafka_exporter's for topics and groups, the
//! JMX exporter's for the broker, and the standard ones for the process. A node reports only the
//! partitions that it leads and the groups that it coordinates, so a sum over all nodes counts each
//! once.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::broker::api::node::Node;
use crate::broker::controller::ClusterImage;
use crate::broker::coordinator::group::Groups;
use crate::broker::log::{Log, RepairStage};
use crate::broker::storage::partition::PartitionSet;
use crate::broker::telemetry::requests::{BUCKETS_US, RequestMetrics};
use crate::net::monitor::{Page, Samples, escaped};
use crate::os;
use crate::protocol::api::ApiKey;
use crate::types::TopicPartition;

/// Renders all metrics of a node.
pub fn page(node: &Arc<Node>) -> Page {
    let mut page = Page::default();
    cluster(node, &mut page);
    partitions(node, &mut page);
    traffic(node, &mut page);
    disk(node, &mut page);
    replica_health(node, &mut page);
    holdbacks(node, &mut page);
    clock(node, &mut page);
    groups(node, &mut page);
    if let Some(metrics) = &node.request_metrics {
        requests(metrics, &mut page);
    }
    page.add_process();
    page
}

/// Formats the labels of a partition. Topic names need no escaping.
fn partition_labels(tp: &TopicPartition) -> String {
    format!("topic=\"{}\",partition=\"{}\"", tp.topic, tp.partition)
}

fn cluster(node: &Node, page: &mut Page) {
    let image = node.metadata.image();
    let me = node.id();
    let mut under_replicated = 0;
    let mut offline = 0;
    let mut led = 0;
    let mut hosted = 0;
    for partition in image.topics().flat_map(|topic| &topic.partitions) {
        offline += u32::from(partition.leader.is_none());
        hosted += u32::from(partition.replicas.contains(&me));
        // If this node is isolated, other nodes may lead and count these partitions.
        if partition.leader == Some(me) && !node.quorum.is_isolated() {
            led += 1;
            under_replicated +=
                u32::from(partition.replicas.iter().any(|id| partition.misses(*id)));
        }
    }

    let brokers = image.brokers().filter(|broker| !broker.fenced).count();
    let is_controller = node.controller_client.controller_id() == Some(me);
    let has_controller = node.controller_client.controller_id().is_some();
    page.gauge(
        "klog_has_controller",
        "1 if this node knows of an active controller, otherwise 0.",
        f64::from(u8::from(has_controller)),
    );
    page.gauge(
        "kafka_controller_kafkacontroller_activecontrollercount",
        "1 if this node is the active controller, otherwise 0.",
        f64::from(u8::from(is_controller)),
    );
    page.gauge(
        "kafka_server_replicamanager_leadercount",
        "Number of partitions that this node leads.",
        f64::from(led),
    );
    page.gauge(
        "kafka_server_replicamanager_partitioncount",
        "Number of partitions with a replica on this node.",
        f64::from(hosted),
    );

    // Without a controller, failures are not recorded, and these metrics would wrongly look
    // healthy.
    if has_controller {
        page.gauge("kafka_brokers", "Number of unfenced brokers in the cluster.", brokers as f64);
        page.gauge(
            "kafka_controller_kafkacontroller_offlinepartitionscount",
            "Number of partitions in the cluster without a leader.",
            f64::from(offline),
        );
        let lacking = f64::from(under_replicated);
        page.gauge(
            "kafka_server_replicamanager_underreplicatedpartitions",
            "Number of under-replicated partitions that this node leads.",
            lacking,
        );
    }
}

fn partitions(node: &Node, page: &mut Page) {
    let image = node.metadata.image();
    let me = node.id();
    let mut newest = Samples::new();
    let mut oldest = Samples::new();
    let mut in_sync = vec![];
    let mut replicas = vec![];
    let mut sizes = vec![];
    let mut below_min = 0;
    for partition in node.partitions.table().partitions() {
        let tp = partition.tp();
        let labels = partition_labels(partition.tp());
        if let Some(bytes_len) = partition.with_log(|log| log.size_bytes()) {
            sizes.push((labels.clone(), bytes_len as f64));
        }
        let known = image.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition));
        let (Some(known), Ok(offsets)) =
            (known.filter(|known| known.leader == Some(me)), partition.offsets(None))
        else {
            continue;
        };
        below_min += u32::from(partition.is_below_min());
        newest.push((labels.clone(), offsets.high_watermark.get() as f64));
        oldest.push((labels.clone(), offsets.log_start.get() as f64));
        if node.controller_client.controller_id().is_some() {
            in_sync.push((labels.clone(), known.isr.len() as f64));
        }
        replicas.push((labels, known.replicas.len() as f64));
    }

    if node.controller_client.controller_id().is_some() {
        let help = "Number of partitions led by this node whose ISR is below min.insync.replicas. \
             They reject acks=all writes.";
        page.gauge(
            "kafka_server_replicamanager_underminisrpartitioncount",
            help,
            f64::from(below_min),
        );
    }

    page.add(
        "kafka_topic_partition_current_offset",
        "gauge",
        "High watermark. Its rate is the incoming record rate.",
        newest,
    );

    page.add("kafka_topic_partition_oldest_offset", "gauge", "Log start offset.", oldest);
    page.add(
        "kafka_topic_partition_in_sync_replica",
        "gauge",
        "Number of in-sync replicas.",
        in_sync,
    );
    page.add("kafka_topic_partition_replicas", "gauge", "Number of assigned replicas.", replicas);
    page.add("kafka_log_log_size", "gauge", "Size of this node's replica in bytes.", sizes);
}

/// The counters are per partition, because a topic's sum would drop when a replica moves away.
fn traffic(node: &Node, page: &mut Page) {
    let mut written = Samples::new();
    let mut read = Samples::new();
    for partition in node.partitions.table().partitions() {
        for (samples, counter) in
            [(&mut written, &partition.produced_bytes), (&mut read, &partition.consumed_bytes)]
        {
            samples
                .push((partition_labels(partition.tp()), counter.load(Ordering::Relaxed) as f64));
        }
    }
    let help = "Bytes of the batches that producers have written to this replica.";
    page.add("klog_partition_bytes_in_total", "counter", help, written);
    let help = "Bytes of the batches that consumers have fetched from this replica.";
    page.add("klog_partition_bytes_out_total", "counter", help, read);

    for (name, help, counter) in [
        (
            "klog_sendfile_bytes_total",
            "Bytes sent from the page cache to a socket without a copy.",
            &os::SENDFILE_BYTES,
        ),
        (
            "klog_mmap_written_bytes_total",
            "Bytes appended to logs through a memory map.",
            &os::MAPPED_BYTES,
        ),
    ] {
        let samples = vec![(String::new(), counter.load(Ordering::Relaxed) as f64)];
        page.add(name, "counter", help, samples);
    }
}

fn disk(node: &Node, page: &mut Page) {
    let Ok(space) = os::disk_space(node.data_dir.path()) else { return };
    let help = "Free space on the volume of the data directory.";
    page.gauge("klog_disk_free_bytes", help, space.bytes_usable as f64);
    let help = "Size of the volume of the data directory.";
    page.gauge("klog_disk_size_bytes", help, space.bytes_total as f64);
}

fn replica_health(node: &Node, page: &mut Page) {
    let active = node.partitions.activity().members(PartitionSet::Active);
    let faults = node.partitions.faults();
    page.gauge(
        "klog_active_replicas",
        "Number of replicas on this node that are not idle.",
        active.len() as f64,
    );
    let help = "Number of replicas that are assigned to this node but that it could not open.";
    page.gauge(
        "kafka_server_replicamanager_offlinereplicacount",
        help,
        node.partitions.unopened_count() as f64,
    );

    // A damaged replica is never idle.
    let stages: Vec<RepairStage> =
        active.iter().filter_map(|partition| partition.with_log(Log::repair_stage)?).collect();
    let lost = stages.iter().filter(|stage| **stage == RepairStage::NoCopy).count();
    page.gauge(
        "klog_log_damaged_partitions",
        "Number of replicas on this node with damaged records.",
        stages.len() as f64,
    );
    page.gauge(
        "klog_log_unrepairable_partitions",
        "Number of damaged replicas on this node for which no good copy exists.",
        lost as f64,
    );

    for (name, help, counter) in [
        ("klog_log_damaged_files_total", "Partition files found damaged.", &faults.damaged_files),
        ("klog_log_repaired_files_total", "Partition files repaired.", &faults.repaired_files),
        (
            "klog_log_scrubbed_bytes_total",
            "Bytes verified by the background scrub.",
            &faults.scrubbed_bytes,
        ),
    ] {
        page.add(
            name,
            "counter",
            help,
            vec![(String::new(), counter.load(Ordering::Relaxed) as f64)],
        );
    }
}

fn holdbacks(node: &Node, page: &mut Page) {
    let mut samples = Samples::new();
    for (tp, holdback) in node.partitions.holdbacks() {
        samples.push((format!("{},replica=\"{}\"", partition_labels(&tp), holdback.replica), 1.0));
    }
    let help = "1 for each replica that keeps this leader from removing expired tombstones or \
         transaction markers.";
    page.add("klog_log_tombstone_removal_blocked", "gauge", help, samples);
}

fn clock(node: &Node, page: &mut Page) {
    if node.config.cluster.is_none() {
        return;
    }
    let clock = &node.peers.clocks;
    let help = "How far this node's clock is ahead of the cluster time that it uses. 0 if it uses \
         its own clock.";
    page.gauge("klog_clock_skew_seconds", help, (clock.skew_ms() / 1000) as f64);
    let help = "1 if nothing expires on this node because no majority of the nodes agrees on the \
         time, otherwise 0.";
    page.gauge("klog_clock_expiry_paused", help, f64::from(u8::from(!clock.is_trusted())));
}

/// Adds committed offsets and lag. Lag is reported only for partitions with an in-sync replica on
/// this node, because no other replica knows the high watermark.
fn groups(node: &Arc<Node>, page: &mut Page) {
    let found = node.group_service.read_loaded_groups(group_offsets);
    let help = "Number of __consumer_offsets partitions that this node leads but has not loaded. \
         Their groups are unavailable and have no metrics.";
    page.gauge(
        "klog_consumergroup_unloaded_partitions",
        help,
        found.iter().filter(|groups| groups.is_none()).count() as f64,
    );

    let image = node.metadata.image();
    let mut samples = GroupSamples::default();
    for group in found.into_iter().flatten().flatten() {
        samples.add(node, &image, group);
    }

    page.add(
        "kafka_consumergroup_members",
        "gauge",
        "Number of members in a group that this node coordinates.",
        samples.members,
    );
    let help = "Rebalances of the group since this node became its coordinator.";
    page.add("klog_consumergroup_rebalances_total", "counter", help, samples.rebalances);
    page.add(
        "kafka_consumergroup_current_offset",
        "gauge",
        "Committed offset of the group.",
        samples.offsets,
    );
    page.add(
        "kafka_consumergroup_lag",
        "gauge",
        "High watermark minus committed offset, for partitions with an in-sync replica on this \
         node.",
        samples.lags,
    );

    let help = "Number of the group's partitions without a lag metric. For these, subtract \
         kafka_consumergroup_current_offset from kafka_topic_partition_current_offset. A negative \
         result means that the committed offset is past the end of the log.";
    page.add("klog_consumergroup_partitions_without_lag", "gauge", help, samples.without_lag);
    let help = "Number of partitions in the group's topics that have no committed offset. Their \
         records are in no lag metric.";
    page.add("klog_consumergroup_partitions_without_offset", "gauge", help, samples.without_offset);
}

/// What the metrics need of one group. It is copied, so that the coordinator's lock is not held
/// while the partitions are read.
struct GroupOffsets {
    name: String,
    members_count: usize,
    rebalances_count: u64,
    committed: Vec<(TopicPartition, i64)>,
}

fn group_offsets(groups: &Groups) -> Vec<GroupOffsets> {
    let mut found = Vec::new();
    for listed in groups.list() {
        let name: &str = &listed.group;
        let mut committed = Vec::new();
        for (topic, partition, at) in groups.all_committed(name) {
            committed.push((TopicPartition { topic: topic.clone(), partition }, at.offset));
        }
        let members_count = listed.members_count;
        let rebalances_count = groups.rebalances(name).map_or(0, |rebalances| rebalances.count);
        let name = name.to_owned();
        found.push(GroupOffsets { name, members_count, rebalances_count, committed });
    }
    found
}

/// The samples of each consumer group metric.
#[derive(Default)]
struct GroupSamples {
    members: Samples,
    rebalances: Samples,
    offsets: Samples,
    lags: Samples,
    without_lag: Samples,
    without_offset: Samples,
}

impl GroupSamples {
    fn add(&mut self, node: &Node, image: &ClusterImage, group: GroupOffsets) {
        let GroupOffsets { name, members_count, rebalances_count, committed } = group;
        let group = format!("consumergroup=\"{}\"", escaped(&name));
        self.members.push((group.clone(), members_count as f64));
        self.rebalances.push((group.clone(), rebalances_count as f64));
        self.without_offset.push((group.clone(), count_without_offset(image, &committed) as f64));

        let mut without_lag_count = 0usize;
        for (tp, offset) in committed {
            let labels = format!("{group},{}", partition_labels(&tp));
            self.offsets.push((labels.clone(), offset as f64));
            if is_in_sync(node, image, &tp)
                && let Some(lag) = lag_of(node, &tp, offset)
            {
                self.lags.push((labels, lag as f64));
            } else {
                without_lag_count += 1;
            }
        }
        self.without_lag.push((group, without_lag_count as f64));
    }
}

/// Counts the partitions of a group's topics that have no committed offset.
fn count_without_offset(image: &ClusterImage, committed: &[(TopicPartition, i64)]) -> usize {
    let topics = BTreeSet::from_iter(committed.iter().map(|(tp, _)| tp.topic.as_str()));
    let partitions_count: usize = topics
        .into_iter()
        .filter_map(|name| image.topic(name))
        .map(|topic| topic.partitions.len())
        .sum();
    let committed_count =
        committed.iter().filter(|(tp, _)| image.topic(tp.topic.as_str()).is_some()).count();
    partitions_count.saturating_sub(committed_count)
}

/// Returns whether this node is in a partition's ISR. An isolated node cannot know.
fn is_in_sync(node: &Node, image: &ClusterImage, tp: &TopicPartition) -> bool {
    let known = image.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition));
    !node.quorum.is_isolated() && known.is_some_and(|known| known.isr.contains(&node.id()))
}

/// Returns the lag of a committed offset in this node's replica.
///
/// The lag of an offset past the end is unknown. A follower's high watermark may trail a valid
/// offset, but its log end may not.
fn lag_of(node: &Node, tp: &TopicPartition, offset: i64) -> Option<i64> {
    let offsets = node.partition(tp)?.local_offsets(None).ok()?;
    if offset > offsets.log_end.get() {
        return None;
    }
    let next = offset.max(offsets.log_start.get());
    Some(offsets.high_watermark.get().saturating_sub(next).max(0))
}

fn requests(metrics: &RequestMetrics, page: &mut Page) {
    let received = metrics.produce_bytes.load(Ordering::Relaxed);
    let counter = |bytes: u64| vec![(String::new(), bytes as f64)];
    page.add(
        "kafka_server_brokertopicmetrics_bytesin_total",
        "counter",
        "Bytes received in Produce requests.",
        counter(received),
    );
    let sent = metrics.response_bytes.load(Ordering::Relaxed);
    page.add(
        "kafka_server_brokertopicmetrics_bytesout_total",
        "counter",
        "Bytes sent in all responses to clients.",
        counter(sent),
    );
    page.add(
        "kafka_server_brokertopicmetrics_failedproducerequests_total",
        "counter",
        "Batches that were rejected or not replicated in time, apart from those for another leader.",
        counter(metrics.failed_writes.load(Ordering::Relaxed)),
    );

    const NAME: &str = "klog_request_duration_seconds";
    let _ = writeln!(
        page.0,
        "# HELP {NAME} Request latency, including the time a Fetch waits for records.\n# TYPE \
         {NAME} histogram"
    );
    for (key, requests) in (0_i16..).zip(&metrics.latencies) {
        let counts: Vec<u64> =
            requests.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed)).collect();
        let total: u64 = counts.iter().sum();
        if total == 0 {
            continue;
        }

        let Ok(api) = ApiKey::try_from(key) else { continue };
        let labels = format!("request=\"{}\"", api.name());
        let mut upto = 0;
        for (end_us, count) in BUCKETS_US.iter().zip(&counts) {
            upto += count;
            page.sample(
                &format!("{NAME}_bucket"),
                &format!("{labels},le=\"{}\"", *end_us as f64 / 1e6),
                upto,
            );
        }

        page.sample(&format!("{NAME}_bucket"), &format!("{labels},le=\"+Inf\""), total);
        page.sample(
            &format!("{NAME}_sum"),
            &labels,
            requests.total_us.load(Ordering::Relaxed) as f64 / 1e6,
        );
        page.sample(&format!("{NAME}_count"), &labels, total);
    }
}
