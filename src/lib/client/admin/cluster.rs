//! Admin calls that describe the brokers and their log directories.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::{Admin, ClientError, parse_partition};
use crate::client::{ApiRanges, BrokerInfo, Cluster, ConnectionClass, Recipient, Topics};
use crate::host::JoinSet;
use crate::protocol::api::ApiKey;
use crate::protocol::api::k35_describe_log_dirs::DescribeLogDirsRequest;
use crate::protocol::api::k60_describe_cluster::{DescribeClusterRequest, ResponseBroker};
use crate::types::{BrokerId, TopicPartition, join_host_port};

const CORDON_TIMEOUT: Duration = Duration::from_secs(2);
/// The first version of DescribeLogDirs that reports cordons.
const CORDONS_VERSION: i16 = 5;
/// The first version of DescribeCluster that can list fenced brokers.
const FENCED_BROKERS_VERSION: i16 = 2;

/// A cluster as one broker describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The cluster id.
    pub id: String,
    /// The broker that accepts requests for the controller.
    pub controller: Option<BrokerId>,
    /// The live brokers, sorted by id.
    pub brokers: Vec<BrokerInfo>,
}

/// A broker's log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDirInfo {
    /// The broker.
    pub broker: BrokerId,
    /// The directory's path on the broker.
    pub path: String,
    /// The size of the volume, if the broker reported it.
    pub total_bytes: Option<i64>,
    /// The free space on the volume, if the broker reported it.
    pub usable_bytes: Option<i64>,
    /// Whether the directory takes no new replicas (KIP-1066).
    pub is_cordoned: bool,
    /// The replicas in the directory.
    pub partitions: Vec<PartitionSize>,
}

/// The size of one replica on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSize {
    /// The partition.
    pub tp: TopicPartition,
    /// The total size of the replica's segments.
    pub bytes: i64,
    /// The replica's lag, in offsets.
    pub lag: i64,
}

impl Admin {
    /// Returns the cluster id, the controller and the live brokers.
    pub async fn describe_cluster(&self) -> Result<ClusterInfo, ClientError> {
        let request = DescribeClusterRequest::default();
        self.client.retry("DescribeCluster", || self.describe_cluster_once(&request)).await
    }

    async fn describe_cluster_once(
        &self,
        request: &DescribeClusterRequest,
    ) -> Result<ClusterInfo, ClientError> {
        let result = self.client.request(Recipient::Any, request).send().await;
        let checked = result.and_then(|response| {
            let message = response.error_message.clone();
            ClientError::check(|| "DescribeCluster".to_owned(), response.error_code, message)?;
            Ok(response)
        });
        let response = match checked {
            // Kafka before 2.8 reports the same in its metadata.
            Err(error) if error.is_unsupported() => {
                let cluster = self.client.fetch_metadata(Topics::None, false).await?;
                return Ok(from_metadata(cluster));
            }
            response => response?,
        };

        let mut brokers: Vec<BrokerInfo> =
            response.brokers.into_iter().filter_map(broker_info).collect();
        brokers.sort_by_key(|broker| broker.id);
        Ok(ClusterInfo {
            id: response.cluster_id,
            controller: BrokerId::new(response.controller_id),
            brokers,
        })
    }

    /// Returns the brokers that are registered but fenced, as after a crash or a shutdown
    /// (KIP-1073). Returns `None` if `broker`, which gets the request, is too old to list them.
    pub async fn fenced_brokers(
        &self,
        broker: BrokerId,
    ) -> Result<Option<Vec<BrokerInfo>>, ClientError> {
        let apis = self.api_versions(broker).await?;
        if apis.get(&ApiKey::DescribeCluster).is_none_or(|(_, max)| *max < FENCED_BROKERS_VERSION) {
            return Ok(None);
        }
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let call = self.client.request(Recipient::Broker(broker), &request);
        let response = call.total_timeout(self.timeout).send().await?;
        let what = || "DescribeCluster".to_owned();
        ClientError::check(what, response.error_code, response.error_message)?;
        let fenced = response.brokers.into_iter().filter(|broker| broker.is_fenced);
        Ok(Some(fenced.filter_map(broker_info).collect()))
    }

    /// Like [`Client::metadata`](crate::client::Client::metadata), but lists only live brokers.
    /// Plain metadata can include a broker for a few seconds after it stops, so this also sends
    /// DescribeCluster.
    pub async fn live_metadata(&self, topics: Topics<'_>) -> Result<Cluster, ClientError> {
        let mut cluster = Arc::unwrap_or_clone(self.client.metadata(topics).await?);
        let living = self.describe_cluster().await?.brokers;
        cluster.brokers.retain(|id, _| living.iter().any(|broker| broker.id == *id));
        Ok(cluster)
    }

    /// Returns the API versions that a broker supports.
    pub async fn api_versions(&self, broker: BrokerId) -> Result<ApiRanges, ClientError> {
        let connection = self.client.connection_to(broker, ConnectionClass::General).await?;
        Ok(connection.api_versions().clone())
    }

    /// Returns whether a broker knows `cordoned.log.dirs` (KIP-1066). An older Kafka broker stores
    /// that config, as it does any unknown one, and ignores it.
    pub(crate) async fn supports_cordons(&self, broker: BrokerId) -> Result<bool, ClientError> {
        let apis = self.api_versions(broker).await?;
        Ok(apis.get(&ApiKey::DescribeLogDirs).is_some_and(|(_, max)| *max >= CORDONS_VERSION))
    }

    /// Returns whether a broker supports ElectLeaders.
    pub(crate) async fn supports_elections(&self, broker: BrokerId) -> Result<bool, ClientError> {
        Ok(self.api_versions(broker).await?.contains_key(&ApiKey::ElectLeaders))
    }

    /// Returns the log directories and partition sizes of all brokers, and an error for each broker
    /// that failed.
    pub async fn describe_log_dirs(
        &self,
    ) -> Result<(Vec<LogDirInfo>, BTreeMap<BrokerId, ClientError>), ClientError> {
        let brokers = self.describe_cluster().await?.brokers;
        self.client.metadata(Topics::None).await?;

        let mut requests = JoinSet::new();
        for BrokerInfo { id, .. } in brokers {
            let client = self.client.clone();
            let request = DescribeLogDirsRequest::default();
            let timeout = self.timeout;
            requests.spawn(async move {
                let call = client.request(Recipient::Broker(id), &request).total_timeout(timeout);
                let response = call.send().await;
                (id, response)
            });
        }

        let mut dirs = Vec::new();
        let mut failed = BTreeMap::new();
        while let Some(joined) = requests.join_next().await {
            let Ok((broker, response)) = joined else { continue };
            let response = match response {
                Ok(response) => response,
                Err(error) => {
                    failed.insert(broker, error);
                    continue;
                }
            };
            for result in response.results {
                match ClientError::check(|| result.log_dir.clone(), result.error_code, None) {
                    Ok(()) => dirs.push(log_dir(broker, result)),
                    Err(error) => {
                        failed.insert(broker, error);
                    }
                }
            }
        }
        dirs.sort_by(|a, b| (a.broker, &a.path).cmp(&(b.broker, &b.path)));
        Ok((dirs, failed))
    }

    /// Returns those of `brokers` that report all their log directories as cordoned (KIP-1066), and
    /// therefore take no new replicas.
    ///
    /// Use it for planning. A broker that is too old, denies the request or does not respond within
    /// two seconds is left out.
    pub async fn cordoned_brokers(
        &self,
        brokers: impl IntoIterator<Item = BrokerId>,
    ) -> BTreeSet<BrokerId> {
        let request = &DescribeLogDirsRequest { topics: Some(Vec::new()) };
        let check = |id| async move {
            let response = self
                .client
                .request(Recipient::Broker(id), request)
                .total_timeout(CORDON_TIMEOUT)
                .send()
                .await
                .ok()?;
            let is_cordoned =
                !response.results.is_empty() && response.results.iter().all(|dir| dir.is_cordoned);
            is_cordoned.then_some(id)
        };
        let cordoned = join_all(brokers.into_iter().map(check)).await;
        cordoned.into_iter().flatten().collect()
    }
}

fn broker_info(broker: ResponseBroker) -> Option<BrokerInfo> {
    Some(BrokerInfo {
        id: BrokerId::new(broker.broker_id)?,
        address: join_host_port(&broker.host, broker.port),
        rack: broker.rack,
    })
}

fn from_metadata(cluster: Arc<Cluster>) -> ClusterInfo {
    let brokers = cluster.brokers.values().cloned().collect();
    ClusterInfo {
        id: cluster.id.clone().unwrap_or_default(),
        controller: cluster.controller,
        brokers,
    }
}

fn log_dir(
    broker: BrokerId,
    result: crate::protocol::api::k35_describe_log_dirs::ResponseResult,
) -> LogDirInfo {
    let mut partitions = Vec::new();
    for topic in result.topics {
        for partition in topic.partitions {
            let Some(tp) = parse_partition(&topic.name, partition.partition_index) else {
                continue;
            };
            partitions.push(PartitionSize {
                tp,
                bytes: partition.partition_size,
                lag: partition.offset_lag,
            });
        }
    }
    partitions.sort_by(|a, b| a.tp.cmp(&b.tp));
    let non_negative = |bytes: i64| Some(bytes).filter(|bytes| *bytes >= 0);
    LogDirInfo {
        broker,
        path: result.log_dir,
        total_bytes: non_negative(result.total_bytes),
        usable_bytes: non_negative(result.usable_bytes),
        is_cordoned: result.is_cordoned,
        partitions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::fake::FakeBroker;
    use crate::protocol::error::ErrorCode;

    #[tokio::test]
    async fn describe_cluster_falls_back_to_metadata() {
        let versions = |api: ApiKey| (api != ApiKey::DescribeCluster).then(|| api.versions());
        let broker = FakeBroker::start_with_versions(versions, |_, _| Some(ErrorCode::None)).await;
        let cluster = broker.client(|_| ()).admin().describe_cluster().await.expect("falls back");
        let one = BrokerId::new(1);
        assert_eq!(
            (
                cluster.id.as_str(),
                cluster.controller,
                cluster.brokers.first().map(|broker| broker.id)
            ),
            ("fake", one, one)
        );
    }
}
