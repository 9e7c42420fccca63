//! Checks that started nodes are ready, and opens the connections from `klog cluster` commands to
//! nodes.
//!
//! An open port proves nothing, because it is bound before the node starts. A node is ready once it
//! acknowledges a test record that all started nodes have replicated. The probe creates a temporary
//! topic for that record and deletes it afterwards. A cordoned node takes no new replica, so it is
//! ready once it has joined and accepts clients. If a disk is full, that suffices for all nodes,
//! because they must run for a topic to be deleted.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep, timeout_at};

use crate::broker::fault::LAUNCHER_CLIENT_ID;
use crate::broker::peer::{
    self, HandshakeConfig, PeerConnection, PeerConnectionClass, PeerError, Secret,
};
use crate::client::{
    ClientConfig, ClientError, Connection, Mechanism, Password, SecurityConfig, try_concurrently,
};
use crate::cluster::{ClusterState, Home, NodeState, Readiness, State, Topic};
use crate::protocol::api::Request;
use crate::protocol::api::k00_produce::{ProduceRequest, RequestPartitionData, RequestTopicData};
use crate::protocol::api::k03_metadata::{
    MetadataRequest, MetadataResponse, RequestTopic as AskedTopic,
};
use crate::protocol::api::k19_create_topics::{
    CreateTopicsRequest, RequestAssignment, RequestConfig, RequestTopic,
};
use crate::protocol::api::k20_delete_topics::{DeleteTopicsRequest, RequestTopic as DeletedTopic};
use crate::protocol::api::k35_describe_log_dirs::DescribeLogDirsRequest;
use crate::protocol::api::k43_elect_leaders::{ElectLeadersRequest, RequestTopicPartition};
use crate::protocol::api::k51_alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, RequestUpsertion,
};
use crate::protocol::codec::Records;
use crate::protocol::error::ErrorCode;
use crate::protocol::records::{BatchBuilder, BatchOptions};
use crate::types::limits::DISK_FREE_BYTES_MIN;
use crate::types::{BrokerId, Uuid};

/// The configs of the probe topic. The cluster's defaults might reject a record without a key or a
/// timestamp.
const TOPIC_CONFIGS: [(&str, &str); 3] = [
    ("cleanup.policy", "delete"),
    ("message.timestamp.type", "LogAppendTime"),
    ("max.message.bytes", "4096"),
];
const REQUEST_TIMEOUT_MS: i32 = 10_000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(2);
/// The last version of Produce that identifies topics by name.
const PRODUCE_VERSION_MAX: i16 = 12;
const METADATA_VERSION: i16 = 12;
const CREATE_VERSION: i16 = 7;
const DELETE_VERSION: i16 = 6;
pub(super) const ELECT_VERSION: i16 = 2;
/// The first version of DescribeLogDirs that reports cordons.
const LOG_DIRS_VERSION: i16 = 5;

/// The last failure of a probe step that timed out.
#[derive(Clone, Debug, Default)]
pub struct ProbeFailure {
    /// The node that failed the step, or `None` if the step concerns the whole cluster.
    pub id: Option<BrokerId>,
    pub reason: String,
}

/// A node's addresses and the credentials to connect to it.
#[derive(Clone, Debug)]
pub struct NodeAddress {
    /// The node id.
    pub id: BrokerId,
    /// The client listener.
    pub client: String,
    /// The inter-broker listener.
    pub internal: String,
    security: Box<SecurityConfig>,
    /// The number of nodes in its cluster.
    nodes_count: usize,
}

impl NodeAddress {
    /// Returns the addresses of `node`, with the credentials of its cluster.
    pub fn of(state: &ClusterState, node: &NodeState) -> NodeAddress {
        NodeAddress {
            id: node.id(),
            client: node.address(),
            internal: node.internal_address(),
            security: Box::new(state.security()),
            nodes_count: state.nodes.len(),
        }
    }
}

/// A connection for querying cluster metadata from a node that clients can reach.
pub enum QueryConnection {
    /// Authenticated with the cluster secret, so ACLs hide nothing.
    Internal(PeerConnection),
    /// The fallback if the secret is missing or the node rejects it.
    Client(Box<Connection>),
}

impl QueryConnection {
    /// Returns `None` if the node does not accept a client connection within `time_limit`.
    pub async fn open(
        state: &ClusterState,
        node: &NodeState,
        time_limit: Duration,
    ) -> Option<QueryConnection> {
        let address = node.address();
        let security = state.security();
        // ApiVersions needs no authentication, which would cost a password hash at every poll.
        connect(&address, &SecurityConfig { login: false, ..security.clone() }, time_limit)
            .await
            .ok()?;

        if let Some(Ok(Some(secret))) = state.dir().map(|dir| Home::at(dir).read_secret())
            && let Ok(internal) =
                connect_internal(&node.internal_address(), node.id(), &secret, time_limit).await
        {
            return Some(QueryConnection::Internal(internal));
        }
        let client = connect(&address, &security, time_limit).await.ok()?;
        Some(QueryConnection::Client(Box::new(client)))
    }

    /// Sends a request. Every node must support `version`. The caller must apply a timeout.
    pub async fn call<R: Request>(&self, version: i16, request: &R) -> Option<R::Response> {
        match self {
            QueryConnection::Internal(connection) => connection.call(version, request).await.ok(),
            QueryConnection::Client(connection) => connection.call(request).await.ok(),
        }
    }

    /// Fetches the metadata of all topics.
    pub async fn metadata(&self) -> Option<MetadataResponse> {
        self.call(METADATA_VERSION, &MetadataRequest { topics: None, ..MetadataRequest::default() })
            .await
    }
}

/// Returns the name of the temporary probe topic. It is derived from the cluster secret, so it does
/// not collide with a user's topic, and the next start finds a topic that an interrupted one left
/// behind.
pub fn topic_name(secret: &str) -> String {
    let digest = Sha256::digest(format!("probe:{secret}"));
    format!("klog-probe-{}", hex::encode(&digest[..8]))
}

/// Opens a short-lived client connection. `time_limit` applies to connecting and to each request,
/// in case the node is paused.
pub fn connect<'a>(
    address: &'a str,
    security: &SecurityConfig,
    time_limit: Duration,
) -> BoxFuture<'a, Result<Connection, ClientError>> {
    let mut config = ClientConfig::new(address);
    config.client_id = LAUNCHER_CLIENT_ID.to_owned();
    config.security = security.clone();
    config.connect_timeout = time_limit;
    config.request_timeout = time_limit;
    // Boxed, so that the TLS and SASL code is not compiled again for each subcommand that awaits
    // this.
    Box::pin(async move { Connection::open(address, &config).await })
}

/// Connects to the inter-broker listener with the cluster secret but no node id. Network faults and
/// ACLs do not apply to such a connection.
pub async fn connect_internal(
    address: &str,
    id: BrokerId,
    secret: &str,
    within: Duration,
) -> Result<PeerConnection, PeerError> {
    let secret = Secret::new(secret).ok_or(peer::HandshakeError::Secret)?;
    let handshake = HandshakeConfig {
        me: None,
        cluster: Uuid::ZERO,
        incarnation: Uuid::ZERO,
        address: None,
        secret,
    };
    PeerConnection::open(address, id, PeerConnectionClass::Control, &handshake, within).await
}

/// Returns the running nodes whose release is too old to share a cluster with this one.
pub async fn old_nodes(home: &Home, state: &ClusterState) -> Vec<BrokerId> {
    /// A node that does not respond must not delay the start of others for long.
    const TIMEOUT: Duration = Duration::from_secs(1);
    let Ok(Some(secret)) = home.read_secret() else { return Vec::new() };
    let secret = secret.as_str();
    let mut checks = Vec::new();
    for node in state.nodes.iter().filter(|node| node.state() == State::Running) {
        checks.push(async move {
            match connect_internal(&node.internal_address(), node.id(), secret, TIMEOUT).await {
                Err(PeerError::Rejected(peer::HandshakeError::OldNode(id))) => Some(id),
                Ok(_) | Err(_) => None,
            }
        });
    }
    join_all(checks).await.into_iter().flatten().collect()
}

/// Connects as a client. Restores the generated user if it is rejected: nodes create it only in a
/// cluster that has no users.
async fn connect_as_client(node: &NodeAddress, secret: &str) -> Result<Connection, String> {
    let connected = connect(&node.client, &node.security, REQUEST_TIMEOUT).await;
    if let Err(ClientError::Login { .. }) = connected {
        set_password(
            std::slice::from_ref(node),
            secret,
            &node.security.username,
            &node.security.password,
        )
        .await?;
    }
    connected.map_err(|error| error.to_string())
}

/// Sets a user's SCRAM credentials through each of `nodes`, so that all of them have applied the
/// change on return.
pub async fn set_password(
    nodes: &[NodeAddress],
    secret: &str,
    user: &str,
    password: &Password,
) -> Result<(), String> {
    if nodes.is_empty() {
        return Err("no running node can reach a majority of the voters".to_owned());
    }

    // With a stable salt, repeating the change does not fail authentications that are in progress.
    let salt = Bytes::copy_from_slice(&Sha256::digest(format!("salt:{user}:{secret}")));
    for mechanism in Mechanism::ALL {
        let iterations = Mechanism::ITERATIONS_MIN;
        let salted_password =
            mechanism.salted(password.reveal(), &salt, iterations.unsigned_abs()).into();
        let upsertion = RequestUpsertion {
            name: user.to_owned(),
            mechanism: mechanism.number(),
            iterations,
            salt: salt.clone(),
            salted_password,
        };
        let request =
            AlterUserScramCredentialsRequest { upsertions: vec![upsertion], deletions: Vec::new() };
        for node in nodes {
            let deadline = Instant::now() + REQUEST_TIMEOUT;
            let response = timeout_at(deadline, call_internal(node, secret, 0, &request)).await;
            let results =
                response.map_err(|_| format!("no response from node {}", node.id))??.results;
            with_context(
                "AlterUserScramCredentials",
                first_error(
                    results.into_iter().map(|result| (result.error_code, result.error_message)),
                ),
            )?;
        }
    }
    Ok(())
}

/// Waits until every node accepts a client and has acknowledged a fully replicated record.
///
/// All writes use the inter-broker listener, because quotas, ACLs or configs could block a client.
pub async fn wait_until_ready(
    nodes: &[NodeAddress],
    secret: &str,
    deadline: Instant,
) -> Result<Readiness, ProbeFailure> {
    let Some(first) = nodes.first() else { return Ok(Readiness::TakesRecords) };
    retry_on_each(nodes, deadline, |node, _| async move {
        connect_as_client(&node, secret).await.map(drop)
    })
    .await?;
    retry_until(None, deadline, || check_registered(first, nodes, secret)).await?;
    let leaders = retry_until(None, deadline, || create_probe_topic(first, nodes, secret)).await?;
    let Some(leaders) = leaders else { return Ok(Readiness::DiskFull) };
    // Producers that were waiting can fill the space that the nodes have freed at their start.
    let is_full = &AtomicBool::new(false);
    retry_on_each(&leaders, deadline, |node, partition| async move {
        let produced = produce(&node, secret, partition).await;
        if produced.is_err() && uncordoned(nodes, secret).await.is_none() {
            is_full.store(true, Ordering::Relaxed);
            return Ok(());
        }
        produced
    })
    .await?;
    retry_until(Some(first.id), deadline, || delete_probe_topic(first, secret)).await?;
    Ok(if is_full.load(Ordering::Relaxed) { Readiness::DiskFull } else { Readiness::TakesRecords })
}

/// Creates the missing topics through a running node. Each has `time_limit` for retries, and a
/// permanent error fails at once.
///
/// Each topic gets its own request, because the controller limits the number of partitions in one.
pub async fn ensure_topics(
    node: &NodeAddress,
    secret: &str,
    topics: &[Topic],
    time_limit: Duration,
) -> Result<(), String> {
    for topic in topics {
        let outcome = retry_until(Some(node.id), Instant::now() + time_limit, || {
            try_create_topic(node, secret, topic)
        })
        .await;
        let result = outcome.unwrap_or_else(|failure| Err(failure.reason));
        result.map_err(|reason| format!("cannot create topic '{}': {reason}", topic.name))?;
    }
    Ok(())
}

/// Retries `attempt` on all nodes concurrently until it succeeds on each. It also receives the
/// node's index in `nodes`.
async fn retry_on_each<F>(
    nodes: &[NodeAddress],
    deadline: Instant,
    attempt: impl Fn(NodeAddress, i32) -> F,
) -> Result<(), ProbeFailure>
where
    F: Future<Output = Result<(), String>>,
{
    let attempt = &attempt;
    let retries: Vec<_> = nodes
        .iter()
        .zip(0..)
        .map(|(node, index)| {
            retry_until(Some(node.id), deadline, move || attempt(node.clone(), index))
        })
        .collect();
    try_concurrently(retries).await.map(drop)
}

/// Repeats `attempt` until it succeeds or the deadline passes.
async fn retry_until<T, F>(
    id: Option<BrokerId>,
    deadline: Instant,
    mut attempt: impl FnMut() -> F,
) -> Result<T, ProbeFailure>
where
    F: Future<Output = Result<T, String>>,
{
    let mut reason = "no response".to_owned();
    loop {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(why)) => reason = why,
            Err(_) => return Err(ProbeFailure { id, reason }),
        }
        if Instant::now() >= deadline {
            return Err(ProbeFailure { id, reason });
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Checks that the metadata of `any` lists all of `nodes`.
async fn check_registered(
    any: &NodeAddress,
    nodes: &[NodeAddress],
    secret: &str,
) -> Result<(), String> {
    let metadata = fetch_brokers(any, secret).await?;
    let missing = nodes
        .iter()
        .find(|node| !metadata.brokers.iter().any(|broker| broker.node_id == node.id.get()));
    match missing {
        Some(node) => Err(format!("node {} has not joined", node.id)),
        None => Ok(()),
    }
}

/// Fetches the metadata without topics. It lists the brokers that are not fenced.
async fn fetch_brokers(node: &NodeAddress, secret: &str) -> Result<MetadataResponse, String> {
    let request =
        MetadataRequest { topics: Some(Vec::<AskedTopic>::new()), ..MetadataRequest::default() };
    call_internal(node, secret, METADATA_VERSION, &request).await
}

/// Returns the nodes that do not report a cordon, or `None` if one reports a full disk. A node that
/// does not respond has neither.
async fn uncordoned(nodes: &[NodeAddress], secret: &str) -> Option<Vec<NodeAddress>> {
    let request = DescribeLogDirsRequest { topics: Some(Vec::new()) };
    let mut found = Vec::new();
    for node in nodes {
        let response = call_internal(node, secret, LOG_DIRS_VERSION, &request).await;
        let dirs = response.map(|response| response.results).unwrap_or_default();
        let too_little = 0..DISK_FREE_BYTES_MIN.cast_signed();
        if dirs.iter().any(|dir| dir.total_bytes > 0 && too_little.contains(&dir.usable_bytes)) {
            return None;
        }
        if !dirs.iter().any(|dir| dir.is_cordoned) {
            found.push(node.clone());
        }
    }
    Some(found)
}

/// Creates the probe topic on the nodes that are not cordoned, and returns them. Node `i` of those
/// leads partition `i`. All of them are replicas, and `min.insync.replicas` requires them all.
/// Returns `None` if a disk is full.
async fn create_probe_topic(
    any: &NodeAddress,
    nodes: &[NodeAddress],
    secret: &str,
) -> Result<Option<Vec<NodeAddress>>, String> {
    let Some(nodes) = uncordoned(nodes, secret).await else { return Ok(None) };
    if nodes.is_empty() {
        return Ok(Some(nodes));
    }

    let ids: Vec<i32> = nodes.iter().map(|node| node.id.get()).collect();
    let assignment = |(partition, first): (i32, usize)| {
        let mut broker_ids = ids.clone();
        broker_ids.rotate_left(first);
        RequestAssignment { partition_index: partition, broker_ids }
    };
    let config = |(name, value): (&str, &str)| RequestConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
    };
    let min_isr = ids.len().to_string();
    let topic = RequestTopic {
        name: topic_name(secret),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..).zip(0..ids.len()).map(assignment).collect(),
        configs: TOPIC_CONFIGS
            .into_iter()
            .chain([("min.insync.replicas", min_isr.as_str())])
            .map(config)
            .collect(),
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: REQUEST_TIMEOUT_MS,
        ..CreateTopicsRequest::default()
    };

    let response = call_internal(any, secret, CREATE_VERSION, &request).await?;
    match first_error(
        response.topics.iter().map(|topic| (topic.error_code, topic.error_message.clone())),
    ) {
        // An interrupted start left the topic behind.
        Err((ErrorCode::TopicAlreadyExists, _)) => {
            delete_probe_topic(any, secret).await?;
            Err("the probe topic from an earlier start still existed".to_owned())
        }
        result => with_context("CreateTopics", result).map(|()| Some(nodes)),
    }
}

/// Writes the test record to the partition of the probe topic whose preferred leader is `node`.
///
/// A node that stalls for a session timeout is fenced, and loses that partition. The attempt then
/// fails, but asks for an election, so that a later one succeeds.
pub async fn produce(node: &NodeAddress, secret: &str, partition: i32) -> Result<(), String> {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(b"ready?"), &[]).map_err(|error| error.to_string())?;
    let data = RequestPartitionData {
        index: partition,
        records: Records::Here(Bytes::from(batch.finish())),
    };
    let topic = RequestTopicData {
        name: topic_name(secret),
        partition_data: vec![data],
        ..RequestTopicData::default()
    };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: REQUEST_TIMEOUT_MS,
        topic_data: vec![topic],
        ..ProduceRequest::default()
    };

    let response = call_internal(node, secret, PRODUCE_VERSION_MAX, &request).await?;
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let has_moved = partitions.clone().any(|result| {
        BrokerId::new(result.current_leader.leader_id).is_some_and(|leader| leader != node.id)
    });
    if has_moved {
        let moved =
            RequestTopicPartition { topic: topic_name(secret), partitions: vec![partition] };
        let request = ElectLeadersRequest {
            topic_partitions: Some(vec![moved]),
            ..ElectLeadersRequest::default()
        };
        call_internal(node, secret, ELECT_VERSION, &request).await?;
    }
    with_context(
        "Produce",
        first_error(
            partitions.map(|partition| (partition.error_code, partition.error_message.clone())),
        ),
    )
}

/// Deletes the probe topic, if it exists.
pub async fn delete_probe_topic(any: &NodeAddress, secret: &str) -> Result<(), String> {
    let request = DeleteTopicsRequest {
        topics: vec![DeletedTopic { name: Some(topic_name(secret)), ..DeletedTopic::default() }],
        timeout_ms: REQUEST_TIMEOUT_MS,
        ..DeleteTopicsRequest::default()
    };
    let response = call_internal(any, secret, DELETE_VERSION, &request).await?;
    match first_error(
        response.responses.iter().map(|topic| (topic.error_code, topic.error_message.clone())),
    ) {
        Err((ErrorCode::UnknownTopicOrPartition, _)) => Ok(()),
        result => with_context("DeleteTopics", result),
    }
}

async fn call_internal<R: Request>(
    node: &NodeAddress,
    secret: &str,
    version: i16,
    request: &R,
) -> Result<R::Response, String> {
    let connection = connect_internal(&node.internal, node.id, secret, REQUEST_TIMEOUT)
        .await
        .map_err(|error| error.to_string())?;
    connection.call(version, request).await.map_err(|error| error.to_string())
}

/// Creates a topic unless it exists. The outer error is worth a retry, and the inner one is
/// permanent.
async fn try_create_topic(
    node: &NodeAddress,
    secret: &str,
    topic: &Topic,
) -> Result<Result<(), String>, String> {
    let config = |(name, value): (&String, &String)| RequestConfig {
        name: name.clone(),
        value: Some(value.clone()),
    };
    let on_wire = RequestTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replicas.unwrap_or(-1),
        configs: topic.configs.iter().map(config).collect(),
        ..RequestTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![on_wire],
        timeout_ms: REQUEST_TIMEOUT_MS,
        ..CreateTopicsRequest::default()
    };
    let create = async || {
        let response = call_internal(node, secret, CREATE_VERSION, &request).await?;
        Ok::<_, String>(first_error(
            response.topics.into_iter().map(|topic| (topic.error_code, topic.error_message)),
        ))
    };

    let mut result = create().await?;
    // A fenced node causes this error too, so only a second attempt with all nodes is final.
    if let Err(error @ (ErrorCode::InvalidReplicationFactor, _)) = &result {
        let metadata = fetch_brokers(node, secret).await?;
        if metadata.brokers.len() < node.nodes_count {
            return Err(describe(error));
        }
        result = create().await?;
    }

    match result {
        Ok(()) | Err((ErrorCode::TopicAlreadyExists, _)) => Ok(Ok(())),
        Err(error)
            if ClientError::broker(String::new(), error.0, None).is_retriable()
                || error.0 == ErrorCode::NotController =>
        {
            Err(describe(&error))
        }
        Err(error) => Ok(Err(describe(&error))),
    }
}

type BrokerError = (ErrorCode, Option<String>);

/// Returns the first error among `codes`. An empty response is also an error.
fn first_error(codes: impl Iterator<Item = (i16, Option<String>)>) -> Result<(), BrokerError> {
    let mut result =
        Err((ErrorCode::UnknownServerError, Some("missing from the response".to_owned())));
    for (number, message) in codes {
        match ErrorCode::from(number) {
            ErrorCode::None => result = Ok(()),
            code => return Err((code, message)),
        }
    }
    result
}

fn with_context(what: &str, result: Result<(), BrokerError>) -> Result<(), String> {
    result.map_err(|error| format!("{what}: {}", describe(&error)))
}

fn describe((code, message): &BrokerError) -> String {
    match message {
        Some(message) => format!("{} ({message})", code.name()),
        None => code.name().to_owned(),
    }
}
