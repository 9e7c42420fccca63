//! The admin client. Each file builds the requests for one area and converts their responses.

mod access;
mod acls;
mod batch;
mod cluster;
mod committed_offset;
mod configs;
mod groups;
mod listing;
mod offsets;
#[cfg(feature = "registry")]
mod permissions;
mod quorum;
mod reassign;
mod recheck;
mod share_groups;
#[cfg(feature = "registry")]
mod state_topic;
mod streams_groups;
mod tasks;
mod topics;
mod transactions;

pub use access::{CredentialChange, QuotaOwner, ScramCredential};
pub use cluster::{ClusterInfo, LogDirInfo, PartitionSize};
pub use committed_offset::CommittedOffset;
pub use configs::{
    AlterConfig, AlterOp, ConfigEntry, ConfigKind, ConfigResource, ConfigSource, ConfigSynonym,
};
pub use groups::{GroupInfo, GroupKind, GroupListing, GroupMember, GroupMetadata};
pub(crate) use groups::{Membership, TopicIds};
pub use listing::BrokerErrors;
pub use offsets::{ListedOffset, OffsetSpec};
pub use quorum::{Feature, QuorumInfo, QuorumMember};
pub use reassign::Reassignment;
pub use share_groups::ShareOffset;
pub(crate) use streams_groups::streams_members;
pub use tasks::{MemberTasks, TaskId};
pub use topics::{CreatedTopic, NewPartitions, NewTopic};
pub use transactions::{ActiveProducer, TransactionFilter, TransactionInfo, TransactionListing};

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{Client, ClientError, Effect};
use crate::protocol::error::ErrorCode;
use crate::types::{PartitionIndex, TopicName, TopicPartition};

/// Manages topics, configs, consumer groups, transactions, ACLs, users and quotas. Get one from
/// [`Client::admin`].
///
/// Methods that take several items return a result for each, so one failure does not affect the
/// others. Check both the outer result and the per-item results.
///
/// Changes of many items are split into several requests. Items that a quota throttles (KIP-599)
/// are retried after the throttle time, until none has succeeded for `default.api.timeout.ms`.
///
/// # Examples
///
/// ```
/// # use klog::broker::{Server, ServerConfig};
/// use klog::client::{Client, ClientConfig, NewTopic};
/// use klog::types::TopicName;
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir()?;
/// # let config = ServerConfig {
/// #     listen: "127.0.0.1:0".to_owned(),
/// #     data: directory.path().join("data"),
/// #     ..ServerConfig::default()
/// # };
/// # let server = Server::start(config).await?;
/// let client = Client::connect(ClientConfig::new(&server.address().to_string())).await?;
/// let admin = client.admin();
///
/// let mut new_topic =
///     NewTopic { name: "orders".to_owned(), partitions: Some(3), ..NewTopic::default() };
/// new_topic.configs.insert("cleanup.policy".to_owned(), "compact".to_owned());
/// for (_name, result) in admin.create_topics(&[new_topic], false).await? {
///     result?;
/// }
/// let topic = client.wait_for_topic(&TopicName::new("orders")?, 3).await?;
/// assert_eq!(topic.partitions.len(), 3);
///
/// let configs = admin.topic_configs("orders").await?;
/// let policy = configs.iter().find(|entry| entry.name == "cleanup.policy");
/// assert_eq!(policy.and_then(|entry| entry.value.as_deref()), Some("compact"));
/// # server.stop().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Admin {
    client: Client,
    /// How long a call retries a partition leader or a specific broker that is missing or
    /// unresponsive.
    timeout: Duration,
    /// See [`Admin::expecting`].
    expected: Option<Arc<BTreeMap<TopicPartition, CommittedOffset>>>,
}

/// A result for each item of a call, in request order.
type ItemResults<K, T> = Vec<(K, Result<T, ClientError>)>;

impl Admin {
    pub(crate) fn new(client: Client, timeout: Duration) -> Admin {
        Admin { client, timeout, expected: None }
    }

    /// Shortens the time that calls wait for unresponsive partition leaders or brokers. Results
    /// from the others are still returned.
    ///
    /// Use it when a partial result is acceptable. The timeout is extended on high-latency
    /// networks.
    pub fn within(self, timeout: Duration) -> Admin {
        Admin {
            timeout: timeout.saturating_add(self.client.latency_allowance()).min(self.timeout),
            ..self
        }
    }

    fn timeout_ms(&self) -> i32 {
        i32::try_from(self.client.config().request_timeout.as_millis()).unwrap_or(i32::MAX)
    }
}

/// Returns the effect of a request that has a `validate_only` flag.
fn write_unless(validate_only: bool) -> Effect {
    if validate_only { Effect::Read } else { Effect::Write }
}

/// Returns NOT_CONTROLLER if any item of a response has that code, so that the whole request is
/// retried.
fn not_controller_in(mut codes: impl Iterator<Item = i16>) -> i16 {
    codes.find(|code| *code == ErrorCode::NotController.code()).unwrap_or(0)
}

/// Treats `already_done` as success if an earlier attempt is in doubt, because that attempt may
/// have made the change.
fn accept_repeat(
    result: Result<(), ClientError>,
    in_doubt: bool,
    already_done: ErrorCode,
) -> Result<(), ClientError> {
    result.or_else(
        |error| if in_doubt && error.code() == Some(already_done) { Ok(()) } else { Err(error) },
    )
}

/// Returns `None` if a response has an invalid topic name or partition index.
fn parse_partition(topic: &str, partition: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex::new(partition)?,
    })
}

/// Like [`by_topic`], for partitions without parameters.
fn indexes_by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> impl Iterator<Item = (String, Vec<i32>)> {
    let topics = by_topic(&Vec::from_iter(partitions.into_iter().map(|tp| (tp.clone(), ()))));
    topics.into_iter().map(|(topic, partitions)| {
        (topic, partitions.into_iter().map(|(index, ())| index).collect())
    })
}

/// Groups partitions and their parameters by topic, sorted and without duplicates.
pub(crate) fn by_topic<T: Clone>(items: &[(TopicPartition, T)]) -> Vec<(String, Vec<(i32, T)>)> {
    let mut topics = BTreeMap::<&TopicPartition, &T>::new();
    topics.extend(items.iter().map(|(tp, item)| (tp, item)));
    let mut grouped: Vec<(String, Vec<(i32, T)>)> = Vec::new();
    for (tp, item) in topics {
        let entry = (tp.partition.get(), item.clone());
        match grouped.last_mut().filter(|(topic, _)| topic == tp.topic.as_str()) {
            Some((_, partitions)) => partitions.push(entry),
            None => grouped.push((tp.topic.as_str().to_owned(), vec![entry])),
        }
    }
    grouped
}
