//! Recognizes the topics through which a Kafka Streams application passes records to itself.

use std::sync::LazyLock;

use regex::Regex;

use crate::client::{Client, ClientError, Topics};
use crate::types::TopicName;

/// The ends of the names that Kafka Streams generates. The subscriptions belong to foreign-key
/// joins. Those of a join without a name are in upper case, and have a number.
static SUFFIX: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"-(repartition|(?i:subscription-(registration|response))(-[0-9]+)?-topic)$";
    Regex::new(pattern).expect("the pattern is valid")
});

/// Returns whether `topic` is named like a repartition topic of the application id `group`.
pub(in crate::tools::admin) fn is_named_after(group: &str, topic: &TopicName) -> bool {
    let rest = topic.as_str().strip_prefix(group).unwrap_or_default();
    rest.starts_with('-') && SUFFIX.is_match(rest)
}

/// Finds the repartition topics of an application whose subscriptions cannot be described.
pub(super) async fn find(client: &Client, group: &str) -> Result<Vec<TopicName>, ClientError> {
    let cluster = client.metadata(Topics::All).await?;
    let names = cluster.topics.keys().filter(|topic| is_named_after(group, topic));
    let mut topics: Vec<TopicName> = names.cloned().collect();
    if topics.is_empty() {
        return Ok(topics);
    }

    // `app-v2-counts-repartition` belongs to `app-v2` if that group exists, and not to `app`.
    let (listed, _) = client.admin().list_groups().await?;
    for other in listed.iter().filter(|other| other.group.len() > group.len()) {
        topics.retain(|topic| !is_named_after(&other.group, topic));
    }
    Ok(topics)
}
