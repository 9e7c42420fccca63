//! Creates a missing topic, by a request or through `auto.create.topics.enable`.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::schemas_topic::is_registry_topic;
use crate::client::{
    Client, ClientError, ConfigResource, ErrorCode, NewTopic, RetryStatus, TopicInfo,
};
use crate::tools::Reporter;
use crate::types::TopicName;

/// How long a failure to create a topic is cached. Someone may create the topic in the meantime.
pub(super) const MISSING_TOPIC_BACKOFF: Duration = Duration::from_secs(30);
/// How long to wait for the topic before asking whether the cluster will create it at all.
const CHECK_AFTER: Duration = Duration::from_secs(4);
/// Much shorter than the time for which the producer keeps the records of a missing topic.
const DELETION_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The numbers for a new topic. `None` uses the broker's default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CreateSpec {
    /// The partition count.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replicas: Option<i16>,
}

/// Creates a topic, and waits until it has leaders. Without a `spec`, leaves that to the cluster,
/// and fails with [`ClientError::UnknownTopic`] if it does not create the topic.
pub(super) async fn create(
    client: &Client,
    topic: &TopicName,
    spec: Option<CreateSpec>,
) -> Result<(), ClientError> {
    // With the cluster's defaults, the restored schemas would expire.
    if is_registry_topic(topic) && (spec.is_some() || client.config().allow_auto_create) {
        let replicas = spec.and_then(|spec| spec.replicas);
        client.admin().create_state_topic(topic, replicas, &[]).await?;
        return client.wait_for_topic(topic, 1).await.map(drop);
    }
    let Some(CreateSpec { partitions, replicas }) = spec else {
        return match wait_for_auto_creation(client, topic).await {
            Some(Ok(_)) => Ok(()),
            Some(Err(error)) if !error.is_retriable() => Err(error),
            Some(Err(_)) | None => Err(ClientError::UnknownTopic { topic: topic.clone() }),
        };
    };
    let new = NewTopic { name: topic.to_string(), partitions, replicas, ..NewTopic::default() };
    for (_, result) in client.admin().create_topics(&[new], false).await? {
        result?;
    }
    client.wait_for_topic(topic, 1).await.map(drop)
}

/// Creates each topic again that is deleted while a producer has records for it, by the same rules
/// as at the start. Never returns. Run it as a task, because the input may pause while records wait.
pub async fn create_deleted_topics(
    client: Client,
    status: Arc<RetryStatus>,
    spec: Option<CreateSpec>,
    reporter: &dyn Reporter,
) {
    let mut failed_at: BTreeMap<TopicName, Instant> = BTreeMap::new();
    loop {
        tokio::time::sleep(DELETION_CHECK_INTERVAL).await;
        for topic in status.missing_topics() {
            let is_backing_off =
                failed_at.get(&topic).is_some_and(|at| at.elapsed() < MISSING_TOPIC_BACKOFF);
            if is_backing_off || client.cluster().topics.contains_key(&topic) {
                continue;
            }
            let deleted = format!("topic '{topic}' was deleted during the run");
            match create(&client, &topic, spec).await {
                Ok(()) => reporter.warn(&format!("{deleted}, with its records; created it again")),
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                Err(error) => {
                    reporter.warn(&format!("{deleted}, and was not created again: {error}"));
                    failed_at.insert(topic, Instant::now());
                }
            }
        }
    }
}

/// Requests the topic's metadata until the topic exists. Returns `None` if the cluster does not
/// create it.
///
/// Metadata reports an unknown topic both while the creation is in progress and if it will never
/// happen. Only the first case is worth waiting for until `default.api.timeout.ms`.
async fn wait_for_auto_creation(
    client: &Client,
    topic: &TopicName,
) -> Option<Result<TopicInfo, ClientError>> {
    let mut request = pin!(client.refresh_topic(topic, client.config().allow_auto_create));
    let check = async {
        tokio::time::sleep(CHECK_AFTER).await;
        is_being_created(client, topic).await
    };
    let is_in_progress = tokio::select! {
        found = &mut request => return Some(found),
        is_in_progress = check => is_in_progress,
    };
    if is_in_progress { Some(request.await) } else { None }
}

/// Whether the controller already has the topic, or would accept it from a broker that creates
/// topics automatically. Changes nothing. Returns `false` if the cluster does not say.
async fn is_being_created(client: &Client, topic: &TopicName) -> bool {
    let new = NewTopic { name: topic.to_string(), ..NewTopic::default() };
    let validate_only = true;
    let Ok(results) = client.admin().create_topics(&[new], validate_only).await else {
        return false;
    };
    match results.into_iter().next() {
        Some((_, Ok(_))) => is_enabled(client).await,
        Some((_, Err(error))) => error.code() == Some(ErrorCode::TopicAlreadyExists),
        None => false,
    }
}

/// Whether a broker reports `auto.create.topics.enable=true`.
async fn is_enabled(client: &Client) -> bool {
    let Some(broker) = client.cluster().brokers.keys().next().copied() else {
        return false;
    };
    let Ok(configs) = client.admin().configs_of(ConfigResource::broker(broker), false).await else {
        return false;
    };
    configs.iter().any(|entry| {
        entry.name == "auto.create.topics.enable" && entry.value.as_deref() == Some("true")
    })
}
