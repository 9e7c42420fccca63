//! The v2 routes that describe topics, partitions and brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Path;
use axum::response::Response;
use axum::routing::get;
use axum::{Extension, Router};
use serde_json::{Value, json};

use super::caller::Caller;
use super::error::Result;
use super::{media, request};
use crate::client::{ClientError, PartitionInfo, TopicInfo, Topics};
use crate::tools::offsets::Watermarks;
use crate::types::{BrokerId, TopicPartition};

pub fn routes() -> Router {
    Router::new()
        .route("/brokers", get(brokers))
        .route("/topics", get(topics))
        .route("/topics/{topic}", get(topic))
        .route("/topics/{topic}/partitions", get(partitions))
        .route("/topics/{topic}/partitions/{partition}", get(partition))
        .route("/topics/{topic}/partitions/{partition}/offsets", get(offsets))
}

/// Returns the topics that the caller may describe, except the brokers' own.
pub async fn list_topics(caller: &Caller) -> Result<Vec<TopicInfo>> {
    let client = caller.client().await?;
    let cluster = client.metadata(Topics::All).await?;
    Ok(cluster.topics.values().filter(|topic| !topic.internal).cloned().collect())
}

async fn brokers(Extension(caller): Extension<Arc<Caller>>) -> Result<Response> {
    let client = caller.client().await?;
    let cluster = client.metadata(Topics::None).await?;
    let ids = Vec::from_iter(cluster.brokers.keys().map(|id| id.get()));
    Ok(media::json(media::V2, &json!({ "brokers": ids })))
}

async fn topics(Extension(caller): Extension<Arc<Caller>>) -> Result<Response> {
    let topics = list_topics(&caller).await?;
    Ok(media::json(media::V2, &Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()))))
}

async fn topic(
    Extension(caller): Extension<Arc<Caller>>,
    Path(name): Path<String>,
) -> Result<Response> {
    let topic = caller.topic(&request::topic(&name)?).await?;
    let admin = caller.client().await?.admin();
    let entries = admin.topic_configs(&name).await?;
    let configs = BTreeMap::from_iter(entries.into_iter().map(|entry| (entry.name, entry.value)));
    let partitions = Vec::from_iter(topic.partitions.iter().map(describe));
    let body = json!({ "name": name, "configs": configs, "partitions": partitions });
    Ok(media::json(media::V2, &body))
}

async fn partitions(
    Extension(caller): Extension<Arc<Caller>>,
    Path(name): Path<String>,
) -> Result<Response> {
    let topic = caller.topic(&request::topic(&name)?).await?;
    Ok(media::json(media::V2, &Vec::from_iter(topic.partitions.iter().map(describe))))
}

async fn partition(
    Extension(caller): Extension<Arc<Caller>>,
    Path((topic, partition)): Path<(String, String)>,
) -> Result<Response> {
    let (_, info) = find_partition(&caller, &topic, &partition).await?;
    Ok(media::json(media::V2, &describe(&info)))
}

async fn offsets(
    Extension(caller): Extension<Arc<Caller>>,
    Path((topic, partition)): Path<(String, String)>,
) -> Result<Response> {
    let (tp, _) = find_partition(&caller, &topic, &partition).await?;
    let admin = caller.client().await?.admin();
    let isolation = caller.config.consumer.isolation;
    let watermarks = Watermarks::fetch(&admin, std::slice::from_ref(&tp), isolation).await?;
    let (start, end) = watermarks.require_all()?.of(&tp).ok_or(ClientError::NoLeader { tp })?;
    Ok(media::json(media::V2, &json!({ "beginning_offset": start.get(), "end_offset": end.get() })))
}

async fn find_partition(
    caller: &Caller,
    topic: &str,
    partition: &str,
) -> Result<(TopicPartition, PartitionInfo)> {
    let tp = TopicPartition::new(request::topic(topic)?, request::partition(partition)?);
    let topic = caller.topic(&tp.topic).await?;
    let Some(info) = topic.partition(tp.partition) else {
        let partitions_count = topic.partitions.len();
        return Err(ClientError::UnknownPartition { tp, partitions_count }.into());
    };
    Ok((tp, info.clone()))
}

fn describe(partition: &PartitionInfo) -> Value {
    let replica = |id: &BrokerId| {
        json!({
            "broker": id.get(),
            "leader": partition.leader == Some(*id),
            "in_sync": partition.in_sync.contains(id),
        })
    };
    json!({
        "partition": partition.index.get(),
        "leader": partition.leader.map_or(-1, BrokerId::get),
        "replicas": Vec::from_iter(partition.replicas.iter().map(replica)),
    })
}
