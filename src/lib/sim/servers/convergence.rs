//! Checks that the nodes have the same metadata, and that the replicas' files agree.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::sync::Arc;

use crate::broker::Partition;
use crate::broker::controller::ClusterImage;
use crate::broker::inspect;
use crate::host::simulated::Machine;
use crate::protocol::records::{BatchView, split_batches};
use crate::sim::report::Invariant;
use crate::types::{PartitionIndex, TopicName, TopicPartition};

use super::nodes::data_dir;
use super::plan::machine_of;
use super::workloads::trims;
use super::world::World;

/// The batches of one replica, by base offset.
pub type Batches = BTreeMap<i64, Vec<u8>>;

/// Fails, with the first reason, unless all nodes serve with the same metadata and every replica is
/// in sync.
pub fn check_metadata(world: &World) -> Result<(), String> {
    let mut nodes = Vec::new();
    for machine in world.plan.nodes() {
        let node = world.nodes.serving(machine);
        nodes.push(node.ok_or_else(|| format!("node {} has not started", machine.0))?);
    }

    let first = nodes[0].metadata.watch().borrow().clone();
    for node in &nodes {
        let id = node.id();
        if node.quorum.is_isolated() || node.quorum.roles.role().leader.is_none() {
            return Err(format!("node {id} has no controller"));
        }
        if node.metadata.applied() != first.index {
            return Err(format!("nodes 1 and {id} have applied different entries"));
        }
        if node.image().to_records() != first.image.to_records() {
            return Err(format!("nodes 1 and {id} have different metadata at {}", first.index));
        }
        let broker = first.image.broker(id);
        if !broker.is_some_and(|broker| {
            broker.is_active() && broker.incarnation == node.quorum.incarnation()
        }) {
            return Err(format!("node {id} is not an active broker: {broker:?}"));
        }
    }
    check_partitions(&first.image)
}

fn check_partitions(image: &ClusterImage) -> Result<(), String> {
    for topic in image.topics() {
        for (index, partition) in topic.partitions.iter().enumerate() {
            let is_reassigning = !partition.adding.is_empty() || !partition.removing.is_empty();
            let is_in_sync = partition.isr.len() == partition.replicas.len();
            if partition.leader.is_none() || is_reassigning || !is_in_sync {
                return Err(format!("{}-{index} has not recovered: {partition:?}", topic.name));
            }
        }
    }
    Ok(())
}

/// Returns the files of each replica of one partition.
pub fn replicas_of(world: &World, topic: &str, index: usize) -> Vec<(Machine, Batches)> {
    let image = world.nodes.most_current().expect("the cluster has recovered").image();
    let partition = image.topic(topic).and_then(|topic| topic.partitions.get(index));
    let mut replicas = Vec::new();
    for id in partition.into_iter().flat_map(|partition| &partition.isr) {
        let machine = machine_of(*id);
        replicas.push((machine, read_batches(world, machine, &format!("{topic}-{index}"))));
    }
    replicas
}

fn read_batches(world: &World, machine: Machine, partition: &str) -> Batches {
    let dir = data_dir(world, machine).join(partition);
    let mut batches = Batches::new();
    // A partition without records may have no files.
    for found in inspect::partitions(&dir).unwrap_or_default() {
        for segment in found.segments {
            let bytes = fs::read(&segment.path).expect("reads a segment");
            // Preallocated zeros follow the last batch.
            for batch in split_batches(&bytes).map_while(Result::ok) {
                batches.insert(batch.header().base_offset, batch.bytes().to_vec());
            }
        }
    }
    batches
}

/// Compares the replicas of every partition. Call it after the clients have finished.
pub fn check_files(world: &World) {
    let image = world.nodes.most_current().expect("the cluster has recovered").image();
    for topic in image.topics() {
        let is_compacted =
            topic.settings.get("cleanup.policy").is_some_and(|policy| policy == "compact");
        for index in 0..topic.partitions.len() {
            let name = format!("{}-{index}", topic.name);
            let open = open_replicas(world, &topic.name, index);
            let committed_end = open.iter().map(|replica| replica.high_watermark().get()).max();
            let start = if topic.name.as_str() == trims::TOPIC { highest_start(&open) } else { 0 };
            let mut replicas = replicas_of(world, topic.name.as_str(), index);
            // Each replica deletes trimmed segments at its own time.
            for (_, batches) in &mut replicas {
                batches.retain(|offset, _| *offset >= start);
            }
            for (machine, batches) in &replicas {
                check_order(world, &name, *machine, batches);
                check_end(world, &name, *machine, batches, start..committed_end.unwrap_or(0));
                compare(world, &name, &replicas[0], (*machine, batches), is_compacted);
            }
        }
    }
}

fn open_replicas(world: &World, topic: &TopicName, index: usize) -> Vec<Arc<Partition>> {
    let partition = PartitionIndex::new(index as i32).expect("not negative");
    let tp = TopicPartition { topic: topic.clone(), partition };
    let nodes = world.plan.nodes().into_iter().filter_map(|machine| world.nodes.serving(machine));
    nodes.filter_map(|node| node.partition(&tp)).collect()
}

fn highest_start(replicas: &[Arc<Partition>]) -> i64 {
    let starts = replicas.iter().filter_map(|replica| replica.with_log(|log| log.start().get()));
    starts.max().unwrap_or(0)
}

/// An ISR member has all committed records.
fn check_end(
    world: &World,
    name: &str,
    machine: Machine,
    batches: &Batches,
    committed: Range<i64>,
) {
    let committed_end = committed.end;
    let end = batches.values().last().map_or(committed.start, |bytes| {
        let batch = BatchView::first(bytes).expect("was parsed before");
        batch.header().base_offset + i64::from(batch.header().last_offset_delta) + 1
    });
    if end < committed_end {
        let details = format!("{name} on node {} ends at {end}, before {committed_end}", machine.0);
        world.violate(Invariant::Durability, details);
    }
}

fn check_order(world: &World, name: &str, machine: Machine, batches: &Batches) {
    let mut previous_epoch = i32::MIN;
    let mut previous_last = -1;
    for bytes in batches.values() {
        let batch = BatchView::first(bytes).expect("was parsed before");
        let header = batch.header();
        let is_ordered =
            header.base_offset > previous_last && header.leader_epoch >= previous_epoch;
        if !is_ordered || batch.check_crc().is_err() {
            let details = format!("{name} on node {} has the invalid batch {header:?}", machine.0);
            world.violate(Invariant::LogOrder, details);
        }
        previous_epoch = header.leader_epoch;
        previous_last = header.base_offset + i64::from(header.last_offset_delta);
    }
}

/// Each replica compacts at its own time, so only the epochs of compacted batches are compared.
/// Coordinators keep writing, so one replica may have more batches at its end.
fn compare(
    world: &World,
    name: &str,
    (first, expected): &(Machine, Batches),
    (machine, actual): (Machine, &Batches),
    is_compacted: bool,
) {
    let epoch_of =
        |bytes| BatchView::first(bytes).expect("was parsed before").header().leader_epoch;
    let common_end = expected.keys().last().min(actual.keys().last());
    for offset in expected.keys().chain(actual.keys()).filter(|offset| Some(*offset) <= common_end)
    {
        let agrees = match (expected.get(offset), actual.get(offset)) {
            (Some(one), Some(other)) if is_compacted => epoch_of(one) == epoch_of(other),
            (one, other) => is_compacted || one == other,
        };
        if !agrees {
            let details =
                format!("{name} differs at offset {offset} on nodes {} and {}", first.0, machine.0);
            world.violate(Invariant::LogMatching, details);
        }
    }
}
