//! `klog cluster corrupt`: changes one byte in a node's replica of a topic.

use std::path::Path;

use anyhow::Context as _;
use klog::cluster::Cluster;
use klog::internal::broker::inspect;
use klog::internal::types::visible;
use klog::types::{BrokerId, Offset, TopicPartition};
use serde::Serialize;
use serde_json::json;

use super::{ClusterArgs, parse_node_id, runtime};
use crate::command::{Names, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};

#[derive(clap::Args)]
struct CorruptArgs {
    /// Node ID
    #[arg(value_name = "N", value_parser = parse_node_id)]
    node: BrokerId,
    /// Topic name
    topic: String,
    /// Partition to corrupt
    ///
    /// Defaults to the first one with records on the node.
    #[arg(short, long, value_name = "N")]
    partition: Option<u32>,
    /// Corrupt the batch at this offset
    ///
    /// Defaults to the oldest batch.
    #[arg(short, long)]
    offset: Option<u64>,
    /// Do not ask before corrupting the only replica
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// The result for `--json`.
#[derive(Serialize)]
struct CorruptedBatch<'a> {
    node: i32,
    topic: &'a str,
    partition: i32,
    offset: i64,
    #[serde(serialize_with = "crate::output::lossy_path")]
    file: &'a Path,
    position: u64,
}

pub fn command() -> Subcommand {
    Subcommand::new("corrupt", "Corrupt a record batch on one node's disk", run)
        .details(
            "Changes one byte in the node's replica. The node detects the damage, leaves the ISR, \
             repairs the segment from another replica and rejoins; see 'klog cluster logs'. If no \
             other replica has the batch, its records are lost.",
        )
        .examples(&[(
            "klog cluster corrupt 1 orders",
            "Test that orders survives a bad disk on node 1",
        )])
        .scope(Scope::LocalCluster)
        .complete("topic", Names::None)
}

fn run(args: CorruptArgs, ctx: &Context) -> anyhow::Result<()> {
    let id = args.node;
    let topic = args.topic.as_str();
    let index = args.partition;
    let from = args.offset.unwrap_or(0);
    let out = ctx.out;
    let home = args.cluster.home(ctx)?;
    let state = Cluster::peek(&home)?;
    let data = &state.node(id)?.data;
    let partitions = inspect::partitions(data).with_context(|| data.display().to_string())?;

    let is_selected = |candidate: &&inspect::Partition| {
        candidate.topic == topic
            && !candidate.segments.is_empty()
            && index.is_none_or(|index| index == candidate.number.unsigned_abs())
    };
    for partition in partitions.iter().filter(is_selected) {
        let name = &partition.name;
        if !state.nodes.iter().any(|node| node.id() != id && node.data.join(name).exists()) {
            out.confirm(
                &format!(
                    "Destroy a batch in the only replica of {name} in cluster '{}'?",
                    state.name
                ),
                args.yes,
            )?;
        }

        let corrupted = inspect::corrupt(partition, i64::try_from(from).unwrap_or(i64::MAX))
            .with_context(|| partition.dir.display().to_string())?;
        let Some(inspect::Corrupted { file, position, offset, .. }) = corrupted else { continue };
        if let Some((tp, at)) = TopicPartition::parse(name).zip(Offset::new(offset)) {
            // A node that does not respond finds the damage at its next start or scrub.
            runtime()?.block_on(async {
                if let Ok(cluster) = Cluster::open(&home).await {
                    let _ = cluster.request_verification(id, &tp, at).await;
                }
            });
        }

        if out.json {
            let node = id.get();
            let partition = partition.number;
            let batch = CorruptedBatch { node, topic, partition, offset, file: &file, position };
            out.print_json(&json!(batch))?;
        } else {
            out.info(format!(
                "corrupted the batch with offset {offset} of {name} on node {id}: byte {position} \
                 of {}",
                file.display()
            ));
        }
        return Ok(());
    }

    let message = format!("node {id} has no matching records of topic '{}'", visible(topic));
    Err(Failure::failed(Code::NoRecords, message)
        .hint("see its replicas and offsets with 'klog topic describe'")
        .into())
}
