//! An async client for any Kafka-compatible cluster.
//!
//! A [`Client`] owns the connections and the cached metadata. Connect once, and create the other
//! types from it:
//!
//! | To | Use |
//! |---|---|
//! | Write records, optionally in transactions | [`Producer`] |
//! | Read partitions, alone or in a consumer group | [`Consumer`] |
//! | Read records as a queue (KIP-932) | [`ShareConsumer`] |
//! | Manage topics, configs, groups, ACLs and the cluster | [`Admin`] |
//!
//! [`ClientConfig::set`] takes Kafka's property names, which [`PROPERTIES`] lists. They include
//! TLS, SASL, proxies, address maps, password commands and MSK IAM. The client needs a Tokio
//! runtime.
//!
//! Calls retry transient failures such as a leader change until `default.api.timeout.ms`, and then
//! return a [`ClientError`]. A change that may have been applied despite the error fails with
//! [`ClientError::Unsure`].
//!
//! # Producing
//!
//! ```no_run
//! use klog::client::{Client, ClientConfig, NewRecord, Producer};
//! use klog::types::TopicName;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(ClientConfig::new("localhost:9092")).await?;
//! let producer = Producer::new(&client, |_report| {});
//! let mut writer = producer.topic(&TopicName::new("orders")?).await?;
//!
//! // `send` waits for the acknowledgement. For throughput, use `push` and check the reports.
//! let record = NewRecord { value: Some("hello".as_bytes()), ..NewRecord::default() };
//! let (partition, stored) = writer.send(&record).await?;
//! println!("partition {partition}, offset {:?}", stored.base_offset);
//! producer.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Consuming
//!
//! The consumer never commits on its own. Commit after processing to get at-least-once delivery.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use klog::client::{Client, ClientConfig, CommittedOffset, Consumer, Event};
//! use klog::types::TopicName;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let mut config = ClientConfig::new("localhost:9092");
//! config.set("group.id", "billing")?;
//! let mut consumer = Consumer::new(&Client::connect(config).await?);
//! consumer.subscribe(&[TopicName::new("orders")?]).await?;
//!
//! // Stops after a minute without events.
//! while let Some(event) = consumer.poll(Duration::from_secs(60)).await? {
//!     match event {
//!         Event::Records(fetched) => {
//!             for batch in fetched.batches() {
//!                 for record in batch?.records() {
//!                     let value = record?.value.unwrap_or_default();
//!                     println!("{}", String::from_utf8_lossy(value));
//!                 }
//!             }
//!             let offset = CommittedOffset::at(fetched.next_offset());
//!             consumer.commit(&[(fetched.tp().clone(), offset)]).await?;
//!         }
//!         Event::Failed { error, .. } => return Err(error.into()),
//!         _ => {}
//!     }
//! }
//! consumer.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Transactions
//!
//! `read_committed` consumers see all records of a transaction or none. [`Producer::send_offsets`]
//! adds a consumer's offsets to it.
//!
//! ```no_run
//! use klog::client::{Client, ClientConfig, NewRecord, Producer};
//! use klog::types::TopicName;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(ClientConfig::new("localhost:9092")).await?;
//! let producer = Producer::transactional(&client, "checkout-1", |_report| {}).await?;
//! let mut orders = producer.topic(&TopicName::new("orders")?).await?;
//! let mut payments = producer.topic(&TopicName::new("payments")?).await?;
//!
//! producer.begin().await?;
//! orders.push(&NewRecord { value: Some("order 7".as_bytes()), ..NewRecord::default() }, 0)?;
//! payments.push(&NewRecord { value: Some("payment 7".as_bytes()), ..NewRecord::default() }, 0)?;
//! producer.commit().await?;
//! producer.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Administration
//!
//! ```no_run
//! use klog::client::{Client, ClientConfig, NewTopic};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let admin = Client::connect(ClientConfig::new("localhost:9092")).await?.admin();
//! let topic = NewTopic { name: "orders".to_owned(), partitions: Some(3), ..NewTopic::default() };
//!
//! // The request can fail as a whole, and each topic has its own result.
//! for (name, result) in admin.create_topics(&[topic], false).await? {
//!     if let Err(error) = result {
//!         eprintln!("cannot create {name}: {error}");
//!     }
//! }
//! # Ok(())
//! # }
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use futures_util::future::BoxFuture;

pub(crate) mod address_map;
mod admin;
pub(crate) mod concurrent;
mod config;
mod connection;
mod connector;
pub(crate) mod consumer;
mod coordinator;
mod diagnostics;
mod error;
#[cfg(test)]
mod fake;
pub(crate) mod internal_topics;
mod metadata;
mod pool;
mod producer;
mod properties;
mod rebootstrap;
mod recipient;
mod request;
mod retry;
mod route;
pub(crate) mod sasl;
pub(crate) mod security;
mod unresponsive;

pub use crate::protocol::api::ApiKey;
pub use crate::protocol::error::ErrorCode;
pub(crate) use crate::protocol::group_records::OffsetCommitValue;
#[cfg(feature = "console")]
pub(crate) use crate::protocol::records::CompressedRecords;
pub use crate::protocol::records::{Compression, ControlType, Header, Headers, TimestampType};
pub(crate) use crate::protocol::txn_records::TransactionLogValue;
pub(crate) use crate::security::CLUSTER_NAME;
pub use crate::security::tls::{KeyStore, StoreSource, TrustStore};
pub use crate::security::{
    Acl, AclEntry, AclFilter, AclOperation, Mechanism, Password, PatternFilter, PatternType,
    Permission, ResourceKind,
};
pub(crate) use address_map::with_port;
pub(crate) use admin::streams_members;
pub use admin::{
    ActiveProducer, Admin, AlterConfig, AlterOp, BrokerErrors, ClusterInfo, CommittedOffset,
    ConfigEntry, ConfigKind, ConfigResource, ConfigSource, ConfigSynonym, CreatedTopic,
    CredentialChange, Feature, GroupInfo, GroupKind, GroupListing, GroupMember, GroupMetadata,
    ListedOffset, LogDirInfo, MemberTasks, NewPartitions, NewTopic, OffsetSpec, PartitionSize,
    QuorumInfo, QuorumMember, QuotaOwner, Reassignment, ScramCredential, ShareOffset, TaskId,
    TransactionFilter, TransactionInfo, TransactionListing,
};
pub(crate) use concurrent::{concurrently, try_concurrently};
pub use config::{
    Acks, Assignor, ClientConfig, Codec, ConsumerConfig, GroupProtocol, Isolation, OffsetReset,
    Partitioner, ProducerConfig,
};
pub use connection::ApiRanges;
#[cfg(feature = "console")]
pub(crate) use consumer::StoredBatch;
pub use consumer::share::{
    AcknowledgeType, ShareConsumer, ShareDelivery, ShareEvent, ShareRecords,
};
pub use consumer::{
    BatchInfo, CommitResults, Consumer, ConsumerRecord, Event, Fetched, FetchedBatch,
    PartitionOffsets, Position,
};
pub use diagnostics::{
    AuthFailure, CertificateProblem, ConnectFailure, CredentialFailure, KerberosFailure,
};
pub use error::{ClientError, ConfigError, FailedAttempt};
pub(crate) use internal_topics::{GROUPS_TOPIC, GroupState, InternalRecord, TRANSACTIONS_TOPIC};
pub use metadata::{BrokerInfo, Cluster, PartitionInfo, TopicInfo, Topics};
pub use producer::{
    DeliveryReport, NO_TIMESTAMP, NewRecord, Producer, PushError, RecordMetadata, RetryStatus,
    TopicWriter,
};
pub use properties::{PROPERTIES, Property};
pub use route::RouteConfig;
pub use sasl::CredentialSource;
pub use security::{LoginMechanism, OAuthConfig, SecurityConfig};

use crate::protocol::api::k03_metadata::{MetadataRequest, RequestTopic};
use crate::types::{BrokerId, LeaderEpoch, TopicName, TopicPartition};
pub(crate) use connection::Connection;
use connector::Connector;
use pool::{ConnectionClass, ConnectionSlot, Endpoint};
use recipient::{CoordinatorKey, Recipient};
use request::{Effect, Outcome};

/// A client for one Kafka-compatible cluster. It manages connections, authentication, cached
/// metadata and retries.
///
/// Create a [`Producer`], a [`Consumer`] or an [`Admin`] from it. Clones are cheap, and share
/// connections and metadata.
///
/// # Examples
///
/// ```
/// use klog::broker::{Server, ServerConfig};
/// use klog::client::{Client, ClientConfig};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// // Start an embedded broker on a free port.
/// let directory = tempfile::tempdir()?;
/// let config = ServerConfig {
///     listen: "127.0.0.1:0".to_owned(),
///     data: directory.path().join("data"),
///     ..ServerConfig::default()
/// };
/// let server = Server::start(config).await?;
///
/// let mut config = ClientConfig::new(&server.address().to_string());
/// config.set("client.id", "example")?;
/// let client = Client::connect(config).await?;
/// assert_eq!(client.cluster().brokers.len(), 1);
///
/// server.stop().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    /// How long a call retries while no broker is reachable.
    unreachable_timeout: Duration,
}

#[derive(Debug)]
struct Shared {
    config: ClientConfig,
    connector: Connector,
    slots: Mutex<BTreeMap<(Endpoint, ConnectionClass), Arc<ConnectionSlot>>>,
    cluster: RwLock<Arc<Cluster>>,
    coordinators: Mutex<BTreeMap<CoordinatorKey, BrokerId>>,
    /// The servers that timed out and have not responded since.
    unresponsive: Mutex<BTreeSet<Endpoint>>,
    /// Requests to any broker start at this index, modulo the number of brokers.
    rotation: AtomicUsize,
    /// Counts the requests in which the controller accepted a change. Concurrent admin calls share
    /// a quota, so each takes the others' success as progress.
    accepted_changes: AtomicUsize,
    /// Counts the retries and the failed connections to brokers.
    failures: AtomicUsize,
    /// The shortest time that opening and authenticating a connection has taken.
    fastest_connect: Mutex<Option<Duration>>,
    /// The addresses that the client has connected to, the bootstrap address first.
    reached: Mutex<Vec<String>>,
    /// The error of every call once the client has found another cluster id.
    cluster_changed: OnceLock<ClientError>,
    /// Whether another cluster id is only logged.
    follows_replacements: AtomicBool,
}

/// The future of a large async function. An unboxed one would be compiled again for each caller,
/// and add to the size of its future.
type Boxed<'a, T> = BoxFuture<'a, Result<T, ClientError>>;

/// The default of [`Client::unreachable_timeout`]. It is short, so that a user learns of a wrong
/// address quickly.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(3);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Client {
    /// Connects to one of `bootstrap.servers` and discovers the brokers. Fails within seconds if
    /// none is reachable.
    ///
    /// Durations in `config` are capped at about 49 days, and [`ProducerConfig::in_flight_max`] is
    /// clamped to 1 to 5.
    pub async fn connect(config: ClientConfig) -> Result<Client, ClientError> {
        let client = Client::new(config);
        client.metadata(Topics::None).await?;
        Ok(client)
    }

    /// Creates a client without connecting.
    pub(crate) fn new(config: ClientConfig) -> Client {
        let shared = Shared {
            connector: Connector::new(&config),
            config: config.clamped(),
            slots: Mutex::default(),
            cluster: RwLock::default(),
            coordinators: Mutex::default(),
            unresponsive: Mutex::default(),
            rotation: AtomicUsize::new(0),
            accepted_changes: AtomicUsize::new(0),
            failures: AtomicUsize::new(0),
            fastest_connect: Mutex::default(),
            reached: Mutex::default(),
            cluster_changed: OnceLock::new(),
            follows_replacements: AtomicBool::new(false),
        };
        Client { shared: Arc::new(shared), unreachable_timeout: UNREACHABLE_TIMEOUT }
    }

    /// Returns a clone that retries for all of `default.api.timeout.ms` even if no broker is
    /// reachable. Use it if giving up loses work.
    fn with_full_timeout(&self) -> Client {
        Client { unreachable_timeout: self.shared.config.api_timeout, ..self.clone() }
    }

    /// Checks that at least one broker is reachable at its advertised address
    /// (`advertised.listeners`).
    ///
    /// Bootstrapping can succeed through a different address, but records are sent only to
    /// advertised ones.
    pub async fn reach(&self) -> Result<(), ClientError> {
        self.retry("ApiVersions", || self.connect_to_any_broker()).await
    }

    /// Returns the effective configuration.
    pub fn config(&self) -> &ClientConfig {
        &self.shared.config
    }

    /// Returns an admin client that shares this client's connections.
    pub fn admin(&self) -> Admin {
        Admin::new(self.clone(), self.shared.config.leader_timeout + self.latency_allowance())
    }

    /// Returns the time to add to short timeouts on a high-latency network: the fastest connection
    /// setup, and as much again for a request. It is rounded down to whole seconds, so it is
    /// usually zero.
    pub(crate) fn latency_allowance(&self) -> Duration {
        Duration::from_secs(
            lock(&self.shared.fastest_connect).map_or(0, |connect| (2 * connect).as_secs()),
        )
    }

    /// Returns the cached cluster metadata, without sending a request.
    pub fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&self.shared.cluster.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Fetches metadata for `topics` and updates the cache. Returns only what this response
    /// contained. Never creates a topic.
    pub async fn metadata(&self, topics: Topics<'_>) -> Result<Arc<Cluster>, ClientError> {
        self.retry("Metadata", || self.fetch_metadata(topics, false)).await
    }

    /// Returns a topic's metadata from the cache, or fetches it if it is not cached.
    ///
    /// A missing topic fails immediately with [`ClientError::UnknownTopic`], unless `create` is
    /// true: then the client requests auto-creation and waits for the topic.
    pub async fn topic(&self, name: &TopicName, create: bool) -> Result<TopicInfo, ClientError> {
        if let Some(topic) = self.cluster().topics.get(name) {
            return Ok(topic.clone());
        }
        self.refresh_topic(name, create).await
    }

    /// Like [`Client::topic`], but always sends a request. Cached partition metadata is kept if it
    /// is newer than the response.
    pub async fn refresh_topic(
        &self,
        name: &TopicName,
        create: bool,
    ) -> Result<TopicInfo, ClientError> {
        let names = [name.clone()];
        let names = &names;
        self.retry("Metadata", async || {
            let response = self.fetch_metadata(Topics::Named(names), create).await?;
            if let Some(topic) = response.topics.get(name) {
                return Ok(self.cluster().topics.get(name).unwrap_or(topic).clone());
            }
            match response
                .failed
                .get(name.as_str())
                .copied()
                .unwrap_or(ErrorCode::UnknownTopicOrPartition)
            {
                // A topic that is being auto-created appears shortly.
                ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId if create => {
                    Err(ClientError::broker(
                        format!("topic '{name}'"),
                        ErrorCode::LeaderNotAvailable,
                        None,
                    ))
                }
                ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {
                    Err(ClientError::UnknownTopic { topic: name.clone() })
                }
                code => Err(ClientError::broker(format!("topic '{name}'"), code, None)),
            }
        })
        .await
    }

    /// Waits for a newly created or expanded topic to appear in a broker's metadata.
    ///
    /// Returns once the topic has at least `partitions_min` partitions, and those from index
    /// `partitions_min - 1` on have leaders. Earlier partitions may be offline.
    pub async fn wait_for_topic(
        &self,
        name: &TopicName,
        partitions_min: usize,
    ) -> Result<TopicInfo, ClientError> {
        let names = [name.clone()];
        let names = &names;
        self.retry("Metadata", async || {
            let response = self.fetch_metadata(Topics::Named(names), false).await?;
            response.ready_topic(name, partitions_min).cloned()
        })
        .await
    }

    /// Sends one Metadata request, to a different broker each time. An isolated broker keeps
    /// returning stale metadata.
    pub(crate) async fn refresh_metadata(
        &self,
        topics: Topics<'_>,
        create: bool,
    ) -> Result<Arc<Cluster>, ClientError> {
        self.rotate_brokers();
        self.fetch_metadata(topics, create).await
    }

    /// Sends one Metadata request and merges the response into the cache.
    pub(crate) fn fetch_metadata<'a>(
        &'a self,
        topics: Topics<'a>,
        create: bool,
    ) -> Boxed<'a, Arc<Cluster>> {
        let named = |name: &TopicName| RequestTopic {
            name: Some(name.as_str().to_owned()),
            ..RequestTopic::default()
        };
        let request = MetadataRequest {
            topics: match topics {
                Topics::None => Some(Vec::new()),
                Topics::All => None,
                Topics::Named(names) => Some(names.iter().map(named).collect()),
            },
            allow_auto_topic_creation: create,
            ..MetadataRequest::default()
        };
        Box::pin(async move {
            let response = self.send_metadata(&request).await?;
            let answer = Arc::new(Cluster::from_wire(response));
            self.config().route.address_map.check(&answer)?;
            self.update_cluster(|cluster| cluster.merge(&answer, matches!(topics, Topics::All)));
            Ok(answer)
        })
    }

    fn update_cluster(&self, change: impl FnOnce(&mut Cluster)) {
        let mut cluster = self.shared.cluster.write().unwrap_or_else(PoisonError::into_inner);
        change(Arc::make_mut(&mut cluster));
    }

    /// Applies the leader hint of a Produce or Fetch response (KIP-951), and returns whether it
    /// changed the cache.
    pub(crate) fn update_leader(
        &self,
        tp: &TopicPartition,
        leader: i32,
        epoch: i32,
        endpoints: &[(i32, String)],
    ) -> bool {
        let (Some(leader), Some(epoch)) = (BrokerId::new(leader), LeaderEpoch::new(epoch)) else {
            return false;
        };
        let mut is_changed = false;
        self.update_cluster(|cluster| {
            for (id, address) in endpoints {
                let Some(id) = BrokerId::new(*id) else { continue };
                cluster.brokers.entry(id).or_insert_with(|| BrokerInfo {
                    id,
                    address: address.clone(),
                    rack: None,
                });
            }
            if cluster.brokers.contains_key(&leader) {
                is_changed = cluster.update_leader(tp, leader, epoch);
            }
        });
        is_changed
    }
}

#[cfg(test)]
mod tests {
    use super::fake::{FakeBroker, Script};
    use super::*;

    #[test]
    fn servers_without_a_port_get_9092() {
        for (given, expected) in [
            ("h", "h:9092"),
            ("h:1", "h:1"),
            ("[::1]:7", "[::1]:7"),
            ("::1", "[::1]:9092"),
            ("[::1]", "[::1]:9092"),
            ("1.2.3.4", "1.2.3.4:9092"),
            ("SASL_SSL://h.cloud:9093", "h.cloud:9093"),
            ("PLAINTEXT://[::1]", "[::1]:9092"),
        ] {
            assert_eq!(with_port(given), expected);
        }
    }

    #[tokio::test]
    async fn refreshes_rotate_through_the_brokers() {
        let script: Script = |_, _| Some(ErrorCode::None);
        let brokers = [FakeBroker::start(script).await, FakeBroker::start(script).await];
        let addresses = brokers
            .each_ref()
            .map(|broker| broker.client(|_| ()).config().bootstrap_servers.concat());
        let client = brokers[0].client(|_| ());
        for _ in 0..2 {
            // Each broker's response lists only that broker.
            client.update_cluster(|cluster| {
                let broker = |(id, address): (i32, &String)| {
                    let id = BrokerId::new(id).expect("positive");
                    (id, BrokerInfo { id, address: address.clone(), rack: None })
                };
                cluster.brokers = (1..).zip(&addresses).map(broker).collect();
            });
            client.refresh_metadata(Topics::None, false).await.expect("succeeds");
        }
        assert_eq!(brokers.map(|broker| broker.received(ApiKey::Metadata)), [1, 1]);
    }
}
