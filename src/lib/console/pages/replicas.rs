//! The live picture of a topic's partitions and replicas.

use std::time::Instant;

use axum::response::Response;
use serde_json::{Value, json};

use super::{cluster, topics};
use crate::client::{ClientError, PartitionInfo, Topics};
use crate::console::error::Result;
use crate::console::history::ReplicaOffsets;
use crate::console::request::PageRequest;
use crate::console::{render, table, topology};
use crate::tools::admin::replicas;
use crate::types::BrokerId;

pub async fn show(request: &PageRequest) -> Result<Response> {
    let console = &request.console;
    let name = request.topic()?;
    let topology = topology::fetch(console, Topics::Named(std::slice::from_ref(&name))).await?;
    let metadata = &topology.cluster;
    let Some(topic) = metadata.topics.get(&name) else {
        // This tells a missing topic from a denied one.
        topics::find(request).await?;
        return Err(ClientError::UnknownTopic { topic: name }.into());
    };
    let (page, pager) = table::page_of(request, topic.partitions.len())?;
    let partitions = &topic.partitions[page];
    let client = console.client().await?;

    // In this order, no in-sync replica appears to end before the high watermark.
    let watermarks = topology::watermarks(client, &[topic]).await;
    let shown = Vec::from_iter(partitions.iter().map(|partition| (topic, partition)));
    let brokers = Vec::from_iter(metadata.brokers.keys().copied());
    let ends = replicas::log_ends(&topology::best_effort(client), &shown, &brokers).await;
    let now = Instant::now();
    let current =
        ends.into_iter().map(|((tp, id), end)| ((tp.partition, id), (end, now))).collect();

    let mut rows = Vec::new();
    for partition in partitions {
        let tp = topic.tp(partition);
        let mut samples = console.history.samples();
        let (start, high_watermark) =
            watermarks.of(&tp).map(|(start, end)| (start.get(), end.get())).unzip();
        let mut row = picture(
            partition,
            high_watermark,
            &current,
            samples.log_ends.entry((name.clone(), topic.id)).or_default(),
        );
        row["start"] = json!(start);
        let size = samples.partitions.get(&tp).and_then(|sample| sample.size.value());
        row["size"] = json!(high_watermark.and(size));
        rows.push(row);
    }

    let context = json!({
        "command": request.command("topic describe").arg(&name),
        "topic": topics::summary(console, &topology, topic, &watermarks),
        "nodes": cluster::nodes(console, &topology),
        "partitions": rows,
        "pager": pager,
    });
    render::page(request, "topic_partitions", context)
}

fn picture(
    partition: &PartitionInfo,
    high_watermark: Option<i64>,
    current: &ReplicaOffsets,
    last_known: &mut ReplicaOffsets,
) -> Value {
    let mut keys: Vec<_> =
        partition.replicas.iter().map(|broker| (partition.index, *broker)).collect();
    keys.sort();
    last_known.extend(keys.iter().filter_map(|key| current.get_key_value(key)));
    let ends = keys.iter().filter_map(|key| last_known.get(key).map(|(end, _)| *end));
    let newest = ends.chain(high_watermark).max().unwrap_or(0);

    let percent = |offset: i64| replicas::percent(newest - offset);
    let replica = |key @ (_, broker): &(_, BrokerId)| {
        let role = replicas::role(partition, *broker, current.get(key).map(|(end, _)| *end));
        let (end, seen_at) = last_known.get(key).copied().unzip();
        // The replica may have advanced since, so its figures come with their age.
        let age = seen_at.filter(|_| !current.contains_key(key)).map(|at| at.elapsed());
        let behind =
            high_watermark.zip(end).map(|(high_watermark, end)| (high_watermark - end).max(0));
        json!({
            "node": broker.get(),
            "role": role,
            "end": end,
            "age": age.map(|age| age.as_millis() as u64),
            "behind": behind,
            "percent": end.map_or(0.0, percent),
        })
    };
    json!({
        "index": partition.index.get(),
        "epoch": partition.epoch.map(|epoch| epoch.get()),
        "leaderless": partition.is_leaderless(),
        "high_watermark": high_watermark,
        "percent": high_watermark.map(percent),
        "replicas": Vec::from_iter(keys.iter().map(replica)),
    })
}
