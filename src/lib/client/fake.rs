//! A scripted broker for the client's unit tests. It is the only broker of its cluster, and
//! coordinates every group and transaction.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI16, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;

use super::{Client, ClientConfig};
use crate::host::net::{TcpListener, TcpStream};
use crate::protocol::api::ApiKey;
use crate::protocol::api::k00_produce::{
    ProduceRequest, ProduceResponse, ResponsePartitionResponse, ResponseTopic as ProducedTopic,
};
use crate::protocol::api::k02_list_offsets::{
    ListOffsetsRequest, ListOffsetsResponse, ResponsePartition as ListedPartition,
    ResponseTopic as ListedTopic,
};
use crate::protocol::api::k03_metadata::{
    MetadataResponse, ResponseBroker, ResponsePartition, ResponseTopic,
};
use crate::protocol::api::k08_offset_commit::{
    OffsetCommitResponse, ResponsePartition as CommittedPartition, ResponseTopic as CommittedTopic,
};
use crate::protocol::api::k10_find_coordinator::{FindCoordinatorResponse, ResponseCoordinator};
use crate::protocol::api::k11_join_group::{JoinGroupResponse, ResponseMember};
use crate::protocol::api::k13_leave_group::LeaveGroupResponse;
use crate::protocol::api::k14_sync_group::SyncGroupResponse;
use crate::protocol::api::k17_sasl_handshake::SaslHandshakeResponse;
use crate::protocol::api::k18_api_versions::{ApiVersionsResponse, ResponseApiKey};
use crate::protocol::api::k22_init_producer_id::InitProducerIdResponse;
use crate::protocol::api::k24_add_partitions_to_txn::{
    AddPartitionsToTxnResponse, ResponseResultsByPartition, ResponseTopic as JoinedTopic,
};
use crate::protocol::api::k25_add_offsets_to_txn::AddOffsetsToTxnResponse;
use crate::protocol::api::k26_end_txn::EndTxnResponse;
use crate::protocol::api::k36_sasl_authenticate::SaslAuthenticateResponse;
use crate::protocol::api::k68_consumer_group_heartbeat::ConsumerGroupHeartbeatResponse;
use crate::protocol::codec::{Reader, Wire, Writer};
use crate::protocol::consumer_protocol::Subscription;
use crate::protocol::error::ErrorCode;
use crate::protocol::header::RequestHeader;
use crate::protocol::records::BatchView;
use crate::types::Uuid;

/// Chooses the error code for a request, given all requests received so far, including this one.
/// `None` delays the response, and the script is called again when the next request arrives.
///
/// For FindCoordinator, BROKER_NOT_AVAILABLE names a dead broker, as a cluster does until it fences
/// that broker.
pub(super) type Script = fn(ApiKey, &[ApiKey]) -> Option<ErrorCode>;

/// Returns the supported versions of an API, or `None` if the broker lacks it.
pub(super) type Versions = fn(ApiKey) -> Option<(i16, i16)>;

/// Serves until the test's runtime shuts down.
pub(super) struct FakeBroker {
    address: SocketAddr,
    script: Script,
    versions: Versions,
    /// The time that ListOffsets takes.
    list_offsets_delay: Duration,
    received: watch::Sender<Vec<ApiKey>>,
    last_producer_epoch: AtomicI16,
}

impl FakeBroker {
    pub(super) async fn start(script: Script) -> Arc<FakeBroker> {
        FakeBroker::start_with_versions(|api| Some(api.versions()), script).await
    }

    /// Starts a broker that supports only some versions.
    pub(super) async fn start_with_versions(versions: Versions, script: Script) -> Arc<FakeBroker> {
        FakeBroker::serve(versions, script, Duration::ZERO).await
    }

    /// Starts a broker whose ListOffsets responses are delayed.
    pub(super) async fn start_slow(list_offsets_delay: Duration) -> Arc<FakeBroker> {
        FakeBroker::serve(
            |api| Some(api.versions()),
            |_, _| Some(ErrorCode::None),
            list_offsets_delay,
        )
        .await
    }

    async fn serve(
        versions: Versions,
        script: Script,
        list_offsets_delay: Duration,
    ) -> Arc<FakeBroker> {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
        let address = listener.local_addr().expect("is bound");
        let broker = Arc::new(FakeBroker {
            address,
            script,
            versions,
            list_offsets_delay,
            received: watch::Sender::default(),
            last_producer_epoch: AtomicI16::new(-1),
        });
        let serving = Arc::clone(&broker);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let serving = Arc::clone(&serving);
                // A disconnect is not an error.
                tokio::spawn(async move { serving.serve_connection(stream).await.ok() });
            }
        });
        broker
    }

    /// Returns a client for this broker. It connects with its first request.
    pub(super) fn client(&self, configure: impl FnOnce(&mut ClientConfig)) -> Client {
        let mut config = ClientConfig::new(&self.address.to_string());
        configure(&mut config);
        Client::new(config)
    }

    /// Returns a client that authenticates with SASL/PLAIN.
    pub(super) fn sasl_client(&self) -> Client {
        self.client(|config| {
            for (key, value) in [
                ("security.protocol", "SASL_PLAINTEXT"),
                ("sasl.mechanism", "PLAIN"),
                ("sasl.username", "u"),
            ] {
                config.set(key, value).expect("is known");
            }
        })
    }

    /// Returns how many requests of `api` have arrived.
    pub(super) fn received(&self, api: ApiKey) -> usize {
        self.received.borrow().iter().filter(|received| **received == api).count()
    }

    /// Waits until `count` requests of `api` have arrived.
    pub(super) async fn wait_for(&self, api: ApiKey, count: usize) {
        let has_arrived = |received: &Vec<ApiKey>| {
            count <= received.iter().filter(|received| **received == api).count()
        };
        self.received.subscribe().wait_for(has_arrived).await.expect("is served");
    }

    async fn serve_connection(&self, mut stream: TcpStream) -> std::io::Result<()> {
        loop {
            let mut frame = vec![0; usize::try_from(stream.read_i32().await?).expect("a length")];
            stream.read_exact(&mut frame).await?;
            let mut input = Reader::new(frame.into());
            let header = RequestHeader::read(&mut input).expect("a header");
            let api = ApiKey::try_from(header.key).expect("is known");

            let mut received = self.received.subscribe();
            self.received.send_modify(|received| received.push(api));
            let mut code = None;
            let _ = received
                .wait_for(|received| {
                    code = (self.script)(api, received);
                    code.is_some()
                })
                .await;
            if api == ApiKey::ListOffsets {
                tokio::time::sleep(self.list_offsets_delay).await;
            }

            let mut out = Writer::default();
            api.write_response_header(header.version, header.correlation_id, &mut out);
            self.write_response(
                api,
                header.version,
                code.expect("waited for"),
                &mut input,
                &mut out,
            );
            let len = i32::try_from(out.bytes.len()).expect("is short");
            stream.write_all(&[&len.to_be_bytes()[..], &out.bytes].concat()).await?;
        }
    }

    fn record_producer_epoch(&self, request: &ProduceRequest) {
        let records = request.topic_data[0].partition_data[0].records.bytes().expect("has records");
        let batch = BatchView::first(records).expect("a batch");
        self.last_producer_epoch.store(batch.header().producer_epoch, Ordering::Relaxed);
    }

    /// Returns the producer epoch of the first batch of the last Produce request.
    pub(super) fn last_producer_epoch(&self) -> i16 {
        self.last_producer_epoch.load(Ordering::Relaxed)
    }

    fn write_response(
        &self,
        api: ApiKey,
        version: i16,
        code: ErrorCode,
        input: &mut Reader,
        out: &mut Writer,
    ) {
        let v = api.version(version);
        let error_code = code.code();
        let topic_id = Uuid::from_bytes([7; 16]);
        let node_id = 1;
        let host = self.address.ip().to_string();
        let port = self.address.port().into();
        match api {
            ApiKey::ApiVersions => {
                let range = |api: &ApiKey| {
                    let versions = self.versions;
                    let (min_version, max_version) = versions(*api)?;
                    Some(ResponseApiKey { api_key: api.number(), min_version, max_version })
                };
                ApiVersionsResponse {
                    error_code,
                    api_keys: ApiKey::ALL.iter().filter_map(range).collect(),
                    ..<_>::default()
                }
                .put(v, out);
            }
            ApiKey::Metadata => {
                let broker = ResponseBroker { node_id, host, port, rack: None };
                let partition = ResponsePartition { leader_id: node_id, ..<_>::default() };
                let topic = ResponseTopic {
                    name: Some("t".to_owned()),
                    topic_id,
                    partitions: vec![partition],
                    ..<_>::default()
                };
                let cluster_id = Some("fake".to_owned());
                MetadataResponse {
                    error_code,
                    cluster_id,
                    controller_id: node_id,
                    brokers: vec![broker],
                    topics: vec![topic],
                    ..<_>::default()
                }
                .put(v, out);
            }
            ApiKey::Produce => {
                self.record_producer_epoch(&ProduceRequest::get(v, input).expect("a request"));
                let partition = ResponsePartitionResponse { error_code, ..<_>::default() };
                let topic = ProducedTopic {
                    name: "t".to_owned(),
                    topic_id,
                    partition_responses: vec![partition],
                };
                ProduceResponse { responses: vec![topic], ..<_>::default() }.put(v, out);
            }
            // The log starts with seven old records, and gains a new one after each request.
            ApiKey::ListOffsets => {
                let timestamp = ListOffsetsRequest::get(v, input)
                    .expect("a request")
                    .topics
                    .remove(0)
                    .partitions
                    .remove(0)
                    .timestamp;
                let end = 6 + i64::try_from(self.received(api)).expect("are few");
                let offset = match timestamp {
                    -1 => end,
                    0.. if end <= 7 => -1,
                    _ => 7,
                };
                let topic = ListedTopic {
                    name: "t".to_owned(),
                    partitions: vec![ListedPartition { offset, ..<_>::default() }],
                };
                ListOffsetsResponse { topics: vec![topic], ..<_>::default() }.put(v, out);
            }
            ApiKey::FindCoordinator => {
                let is_gone = code == ErrorCode::BrokerNotAvailable;
                let (node_id, error_code) = if is_gone {
                    (node_id + 1, ErrorCode::None.code())
                } else {
                    (node_id, error_code)
                };
                let found =
                    ResponseCoordinator { node_id, host, port, error_code, ..<_>::default() };
                FindCoordinatorResponse { coordinators: vec![found], ..<_>::default() }.put(v, out);
            }
            // Every member rejoins as the leader of a group that subscribes to one topic, and keeps
            // its assignment.
            ApiKey::JoinGroup => {
                let metadata =
                    Subscription { topics: vec!["t".to_owned()], ..<_>::default() }.encode();
                let members = vec![ResponseMember { metadata, ..<_>::default() }];
                JoinGroupResponse { error_code, skip_assignment: true, members, ..<_>::default() }
                    .put(v, out);
            }
            ApiKey::OffsetCommit => {
                let partitions = vec![CommittedPartition { partition_index: 0, error_code }];
                let topic = CommittedTopic { name: "t".to_owned(), topic_id, partitions };
                OffsetCommitResponse { topics: vec![topic], ..<_>::default() }.put(v, out);
            }
            ApiKey::AddOffsetsToTxn => {
                AddOffsetsToTxnResponse { error_code, ..<_>::default() }.put(v, out)
            }
            ApiKey::LeaveGroup => LeaveGroupResponse { error_code, ..<_>::default() }.put(v, out),
            ApiKey::SyncGroup => SyncGroupResponse { error_code, ..<_>::default() }.put(v, out),
            ApiKey::InitProducerId => {
                InitProducerIdResponse { error_code, ..<_>::default() }.put(v, out)
            }
            ApiKey::AddPartitionsToTxn => {
                let partition = ResponseResultsByPartition {
                    partition_index: 0,
                    partition_error_code: error_code,
                };
                let topic =
                    JoinedTopic { name: "t".to_owned(), results_by_partition: vec![partition] };
                AddPartitionsToTxnResponse {
                    results_by_topic_v3_and_below: vec![topic],
                    ..<_>::default()
                }
                .put(v, out);
            }
            ApiKey::ConsumerGroupHeartbeat => {
                ConsumerGroupHeartbeatResponse { error_code, ..<_>::default() }.put(v, out)
            }
            ApiKey::SaslHandshake => {
                SaslHandshakeResponse { error_code, ..<_>::default() }.put(v, out)
            }
            // Sessions expire immediately.
            ApiKey::SaslAuthenticate => {
                SaslAuthenticateResponse { error_code, session_lifetime_ms: 1, ..<_>::default() }
                    .put(v, out)
            }
            ApiKey::EndTxn => EndTxnResponse { error_code, ..<_>::default() }.put(v, out),
            other => unreachable!("no test sends {}", other.name()),
        }
    }
}
