//! Finds the topics that brokers leave out of their metadata, because the user may not describe them.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::client::{Client, ClientError, Cluster, ErrorCode, Topics};
use crate::types::TopicName;

/// A broker that does not respond must not hold up the caller for long.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the hidden topics that have replicas in the brokers' log directories. `cluster` has all
/// other topics. A user who may not describe the cluster finds none.
pub async fn hidden_topics(
    client: &Client,
    cluster: &Cluster,
) -> Result<Vec<TopicName>, ClientError> {
    let (dirs, _) = client.admin().within(TIMEOUT).describe_log_dirs().await.unwrap_or_default();
    let stored = dirs.iter().flat_map(|dir| &dir.partitions).map(|replica| &replica.tp.topic);
    let unlisted = BTreeSet::from_iter(stored.filter(|name| !cluster.topics.contains_key(*name)));
    let mut names = Vec::from_iter(unlisted.into_iter().cloned());
    if names.is_empty() {
        return Ok(names);
    }
    // The others were created or deleted just now.
    let found = client.metadata(Topics::Named(&names)).await?;
    names.retain(|name| {
        found.failed.get(name.as_str()) == Some(&ErrorCode::TopicAuthorizationFailed)
    });
    Ok(names)
}
