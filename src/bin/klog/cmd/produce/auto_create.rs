//! Waits for the cluster to create a topic automatically (`auto.create.topics.enable`).

use std::pin::pin;
use std::time::Duration;

use klog::client::{Client, ClientError, ConfigResource, ErrorCode, NewTopic, TopicInfo};
use klog::types::TopicName;

/// How long to wait for the topic before asking whether the cluster will create it at all.
const CHECK_AFTER: Duration = Duration::from_secs(4);

/// Requests the topic's metadata until the topic exists. Returns `None` if the cluster does not
/// create it.
///
/// Metadata reports an unknown topic both while the creation is in progress and if it will never
/// happen. Only the first case is worth waiting for until `default.api.timeout.ms`.
pub async fn wait_for_topic(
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
