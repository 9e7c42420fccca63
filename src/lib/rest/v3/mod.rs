//! The v3 routes for clusters and topics.

mod produce;
mod record;
mod splitter;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts, Path};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use serde::Deserialize;
use serde_json::{Value, json};

use super::caller::Caller;
use super::error::{Code, RestError, Result};
use super::request::Params;
use super::{media, metadata, request};
use crate::client::{Client, NewTopic, TopicInfo, Topics};
use crate::tools::admin::state_topics;
use crate::types::{BrokerId, TopicName};

/// v3 has another code than v2 for a missing topic.
const UNKNOWN_TOPIC: Code = Code(40403);

pub fn routes() -> Router {
    Router::new()
        .route("/v3/clusters", get(list_clusters))
        .route("/v3/clusters/{cluster}", get(get_cluster))
        .route("/v3/clusters/{cluster}/topics", get(list_topics).post(create_topic))
        .route("/v3/clusters/{cluster}/topics/{topic}", get(get_topic).delete(delete_topic))
        .route("/v3/clusters/{cluster}/topics/{topic}/records", post(produce::produce))
}

/// The cluster of a request. If the path names one, it is this one.
struct Scope {
    caller: Arc<Caller>,
    client: Client,
    id: String,
    base_url: String,
    topic: Option<String>,
}

impl<S: Sync> FromRequestParts<S> for Scope {
    type Rejection = RestError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Scope> {
        let caller = parts.extensions.get::<Arc<Caller>>().cloned();
        let caller = caller.ok_or_else(|| Code::INTERNAL.with("the request has no caller"))?;
        let path = Path::<BTreeMap<String, String>>::from_request_parts(parts, &()).await;
        let Path(mut path) = path.map_err(|error| Code::BAD_REQUEST.with(error))?;
        let client = caller.client().await?;

        let named = path.remove("cluster");
        let mut id = client.cluster().id.clone().unwrap_or_default();
        // A local cluster that is created again has a new id.
        if named.as_ref() != Some(&id) {
            id = client.metadata(Topics::None).await?.id.clone().unwrap_or_default();
        }
        if let Some(named) = named.filter(|named| *named != id) {
            let message = format!("cluster '{named}' does not exist: this cluster's id is '{id}'");
            return Err(Code::NOT_FOUND.with(message));
        }
        let base_url = caller.proxy.base_url(&parts.headers);
        Ok(Scope { caller, client, id, base_url, topic: path.remove("topic") })
    }
}

impl Scope {
    fn topic_name(&self) -> Result<TopicName> {
        request::topic(self.topic.as_deref().unwrap_or_default())
    }

    fn url(&self, path: &str) -> String {
        format!("{}/v3/clusters/{}{path}", self.base_url, self.id)
    }

    fn link(&self, path: &str) -> Value {
        json!({ "related": self.url(path) })
    }

    fn cluster(&self) -> Value {
        let mut cluster = json!({
            "kind": "KafkaCluster",
            "metadata": { "self": self.url(""), "resource_name": format!("crn:///kafka={}", self.id) },
            "cluster_id": self.id,
            "acls": self.link("/acls"),
            "brokers": self.link("/brokers"),
            "broker_configs": self.link("/broker-configs"),
            "consumer_groups": self.link("/consumer-groups"),
            "topics": self.link("/topics"),
            "partition_reassignments": self.link("/topics/-/partitions/-/reassignments"),
        });
        if let Some(controller) = self.client.cluster().controller {
            cluster["controller"] = self.link(&format!("/brokers/{controller}"));
        }
        cluster
    }

    fn topic(&self, topic: &TopicInfo) -> Value {
        let name = topic.name.as_str();
        let resource_name = format!("crn:///kafka={}/topic={name}", self.id);
        json!({
            "kind": "KafkaTopic",
            "metadata": { "self": self.url(&format!("/topics/{name}")), "resource_name": resource_name },
            "cluster_id": self.id,
            "topic_name": name,
            "is_internal": topic.internal,
            "replication_factor": topic.partitions.first().map_or(0, |first| first.replicas.len()),
            "partitions_count": topic.partitions.len(),
            "partitions": self.link(&format!("/topics/{name}/partitions")),
            "configs": self.link(&format!("/topics/{name}/configs")),
            "partition_reassignments": self.link(&format!("/topics/{name}/partitions/-/reassignments")),
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CreateTopic {
    topic_name: String,
    partitions_count: Option<i32>,
    replication_factor: Option<i16>,
    replicas_assignments: Option<Vec<Assignment>>,
    configs: Option<Vec<Config>>,
    validate_only: Option<bool>,
}

#[derive(Deserialize)]
struct Assignment {
    partition_id: usize,
    broker_ids: Vec<i32>,
}

#[derive(Deserialize)]
struct Config {
    name: String,
    value: Option<String>,
}

async fn list_clusters(scope: Scope) -> Response {
    list("KafkaClusterList", &format!("{}/v3/clusters", scope.base_url), vec![scope.cluster()])
}

async fn get_cluster(scope: Scope) -> Result<Response> {
    scope.client.metadata(Topics::None).await?;
    Ok(media::json(media::JSON, &scope.cluster()))
}

async fn list_topics(scope: Scope) -> Result<Response> {
    let topics = metadata::list_topics(&scope.caller).await?;
    let data = topics.iter().map(|topic| scope.topic(topic)).collect();
    Ok(list("KafkaTopicList", &scope.url("/topics"), data))
}

async fn get_topic(scope: Scope, uri: axum::http::Uri) -> Result<Response> {
    let name = scope.topic_name()?;
    let topic = scope.caller.topic(&name).await.map_err(with_v3_code)?;
    let mut body = scope.topic(&topic);
    const OPERATIONS: &str = "include_authorized_operations";
    if Params::parse(&uri, &[OPERATIONS])?.switch(OPERATIONS)? {
        let allowed = scope.client.admin().topic_operations(&[name]).await?;
        let operations = allowed.into_iter().flat_map(|(_, operations)| operations);
        body["authorized_operations"] =
            operations.map(|it| it.name().to_uppercase().replace('-', "_")).collect();
    }
    Ok(media::json(media::JSON, &body))
}

async fn create_topic(scope: Scope, body: Body) -> Result<Response> {
    scope.caller.require_writable()?;
    let body = request::read_body(&scope.caller, body).await?;
    let wanted: CreateTopic = request::parse_json(&body).map_err(with_v3_code)?;
    let name = request::topic(&wanted.topic_name)?;
    let validate_only = wanted.validate_only.unwrap_or(false);
    let configs = wanted.configs.unwrap_or_default().into_iter();
    let new = NewTopic {
        name: wanted.topic_name,
        partitions: wanted.partitions_count,
        replicas: wanted.replication_factor,
        assignment: assignment(wanted.replicas_assignments.unwrap_or_default())?,
        configs: configs.filter_map(|config| Some((config.name, config.value?))).collect(),
    };
    let results = scope.client.admin().create_topics(&[new], validate_only).await?;
    let result = results.into_iter().next();
    let (_, created) = result.ok_or_else(|| Code::KAFKA.with("the brokers sent no result"))?;
    let created = created?;

    let topic = TopicInfo { name, id: None, internal: false, partitions: Vec::new() };
    let mut body = scope.topic(&topic);
    body["partitions_count"] = json!(created.partitions.or(wanted.partitions_count).unwrap_or(0));
    body["replication_factor"] = json!(created.replicas.or(wanted.replication_factor).unwrap_or(0));
    if validate_only {
        return Ok(media::json(media::JSON, &body));
    }
    // The next request must find the topic. It exists even if this wait fails.
    if let Ok(found) = scope.client.wait_for_topic(&topic.name, 1).await {
        body = scope.topic(&found);
    }
    scope.caller.writers.forget(&topic.name);
    let location = [("location", scope.url(&format!("/topics/{}", topic.name)))];
    Ok((StatusCode::CREATED, location, media::json(media::JSON, &body)).into_response())
}

async fn delete_topic(scope: Scope) -> Result<StatusCode> {
    scope.caller.require_writable()?;
    let name = scope.topic_name()?;
    if let Some(dependents) = state_topics::dependents(&name) {
        let message = format!("{dependents}; to delete it anyway, run 'klog topic delete'");
        return Err(Code::BAD_REQUEST.with(message));
    }
    // The client deletes by the id that it has last seen.
    scope.caller.topic(&name).await.map_err(with_v3_code)?;
    let results = scope.client.admin().delete_topics(std::slice::from_ref(&name)).await?;
    for (_, result) in results {
        result.map_err(|error| with_v3_code(error.into()))?;
    }
    scope.caller.writers.forget(&name);
    Ok(StatusCode::NO_CONTENT)
}

fn assignment(mut partitions: Vec<Assignment>) -> Result<Vec<Vec<BrokerId>>> {
    partitions.sort_by_key(|partition| partition.partition_id);
    let brokers = partitions.into_iter().enumerate().map(|(index, partition)| {
        let ids: Option<Vec<_>> = partition.broker_ids.into_iter().map(BrokerId::new).collect();
        ids.filter(|_| partition.partition_id == index)
    });
    brokers.collect::<Option<_>>().ok_or_else(|| {
        Code::BAD_REQUEST.with(
            "replicas_assignments must name each partition from 0 once, with valid broker ids",
        )
    })
}

fn list(kind: &str, url: &str, data: Vec<Value>) -> Response {
    let body = json!({ "kind": kind, "metadata": { "self": url, "next": null }, "data": data });
    media::json(media::JSON, &body)
}

/// v3 reports all invalid requests as 400.
fn with_v3_code(error: RestError) -> RestError {
    let code = match error.code {
        Code::UNKNOWN_TOPIC | Code::UNKNOWN_PARTITION => UNKNOWN_TOPIC,
        code if code.status() == StatusCode::UNPROCESSABLE_ENTITY => Code::BAD_REQUEST,
        code => code,
    };
    RestError { code, ..error }
}
