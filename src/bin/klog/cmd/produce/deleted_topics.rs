//! Creates a topic again if it is deleted during the run, by the same rules as at the start.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use klog::client::{Client, ClientError, ErrorCode, NewTopic, RetryStatus};
use klog::types::TopicName;

use super::auto_create;
use super::command::CreateSpec;
use super::writers::MISSING_TOPIC_BACKOFF;
use crate::output::Output;

/// Much shorter than the time for which the producer keeps the records of a missing topic.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Runs until the runtime stops. It is a task of its own, because the input may pause while records
/// wait.
pub async fn create_again(
    client: Client,
    status: Arc<RetryStatus>,
    spec: Option<CreateSpec>,
    out: Output,
) {
    let mut failed_at: BTreeMap<TopicName, Instant> = BTreeMap::new();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        for topic in status.missing_topics() {
            let is_backing_off =
                failed_at.get(&topic).is_some_and(|at| at.elapsed() < MISSING_TOPIC_BACKOFF);
            if is_backing_off || client.cluster().topics.contains_key(&topic) {
                continue;
            }
            match create(&client, &topic, spec.as_ref()).await {
                Ok(()) => out.warn(format!(
                    "topic '{topic}' was deleted during the run, with its records; created it \
                     again"
                )),
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                Err(error) => {
                    out.warn(format!(
                        "topic '{topic}' was deleted during the run, and was not created again: \
                         {error}"
                    ));
                    failed_at.insert(topic, Instant::now());
                }
            }
        }
    }
}

async fn create(
    client: &Client,
    topic: &TopicName,
    spec: Option<&CreateSpec>,
) -> Result<(), ClientError> {
    let Some(spec) = spec else {
        let response = auto_create::wait_for_topic(client, topic).await;
        return response
            .unwrap_or_else(|| Err(ClientError::UnknownTopic { topic: topic.clone() }))
            .map(drop);
    };
    let new = NewTopic {
        name: topic.to_string(),
        partitions: spec.partitions,
        replicas: spec.replicas,
        ..NewTopic::default()
    };
    for (_, result) in client.admin().create_topics(&[new], false).await? {
        result?;
    }
    client.wait_for_topic(topic, 1).await.map(drop)
}
