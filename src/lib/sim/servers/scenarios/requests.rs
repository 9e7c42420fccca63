//! Single requests to a chosen node, without the routing and the retries of klog's client.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use tokio::time::timeout;

use crate::broker::peer::{FaultGate, PeerConnection, PeerError};
use crate::host;
use crate::host::net::TcpStream;
use crate::host::simulated::Machine;
use crate::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use crate::protocol::api::{
    Request, k00_produce as k00, k01_fetch as k01, k02_list_offsets as k02,
};
use crate::protocol::codec::{Records, Wire as _};
use crate::protocol::error::ErrorCode;
use crate::protocol::records::{BatchBuilder, BatchOptions, split_batches};
use crate::sim::servers::plan::{CLIENT_PORT, id_of};

use super::steps::{Attempts, TOPIC, WAIT_TIMEOUT};

pub const ACKS_ALL: i16 = -1;
pub const ACKS_LEADER: i16 = 1;
/// A request timeout that is longer than any script.
pub const NO_TIMEOUT_MS: i32 = 600_000;
/// The key types of FindCoordinator.
pub const GROUP_KEY: i8 = 0;
pub const TRANSACTION_KEY: i8 = 1;
const FETCH_BYTES_MAX: i32 = 1 << 20;

/// A connection to a node's client listener. Its partition requests are for [`TOPIC`].
pub struct RawClient(PeerConnection);

impl RawClient {
    pub async fn connect(node: Machine) -> RawClient {
        RawClient::try_connect(node).await.expect("the node accepts clients")
    }

    pub async fn try_connect(node: Machine) -> io::Result<RawClient> {
        let stream = TcpStream::connect(SocketAddr::new(node.ip(), CLIENT_PORT)).await?;
        Ok(RawClient(PeerConnection::over(stream, id_of(node), FaultGate::open())))
    }

    pub async fn call<R: Request>(&self, version: i16, request: &R) -> R::Response {
        self.try_call(version, request).await.expect("the connection stays open")
    }

    /// Fails if the node closes the connection.
    pub async fn try_call<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, PeerError> {
        timeout(WAIT_TIMEOUT, self.0.call(version, request)).await.expect("a response in time")
    }

    /// Repeats a request until its response has no error.
    pub async fn call_until_ok<R: Request>(&self, version: i16, request: &R) -> R::Response {
        let mut attempts = Attempts::new(R::KEY.name(), WAIT_TIMEOUT);
        loop {
            let response = self.call(version, request).await;
            if response.first_error_code().is_none() {
                return response;
            }
            attempts.pause().await;
        }
    }

    pub async fn find_coordinator(&self, key_type: i8, key: &str) -> Machine {
        let request = FindCoordinatorRequest { key: key.into(), key_type, ..Default::default() };
        let found = self.call_until_ok(2, &request).await;
        Machine(u8::try_from(found.node_id).expect("there are few nodes"))
    }

    pub async fn produce(&self, acks: i16, timeout_ms: i32, value: &str) -> ErrorCode {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(now_ms(), None, Some(value.as_bytes()), &[]).expect("the record is small");
        let request = k00::ProduceRequest { acks, timeout_ms, ..produce_request(batch) };
        let response = self.call(9, &request).await;
        response.responses[0].partition_responses[0].error_code.into()
    }

    /// Fetches as a consumer.
    pub async fn fetch(&self, fetch_offset: i64, max_wait: Duration) -> k01::ResponsePartition {
        let partition = k01::RequestPartition {
            fetch_offset,
            partition_max_bytes: FETCH_BYTES_MAX,
            ..Default::default()
        };
        let partitions = vec![partition];
        let request = k01::FetchRequest {
            replica_id: -1,
            max_wait_ms: i32::try_from(max_wait.as_millis()).expect("the wait is short"),
            min_bytes: 1,
            max_bytes: FETCH_BYTES_MAX,
            topics: vec![k01::RequestTopic {
                topic: TOPIC.into(),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut response = self.call(12, &request).await;
        response.responses[0].partitions.remove(0)
    }

    /// Returns all committed values, and the high watermark.
    pub async fn consume(&self) -> (Vec<String>, i64) {
        let mut values = Vec::new();
        let mut next_offset = 0;
        loop {
            let fetched = self.fetch(next_offset, Duration::ZERO).await;
            assert_eq!(ErrorCode::from(fetched.error_code), ErrorCode::None);
            let Some(bytes) = fetched.records.bytes().filter(|bytes| !bytes.is_empty()) else {
                return (values, fetched.high_watermark);
            };
            for batch in split_batches(bytes) {
                let batch = batch.expect("a whole batch");
                for record in batch.decompress(1 << 20).expect("a small batch").records() {
                    let value = record.expect("a valid record").value.expect("not a tombstone");
                    values.push(String::from_utf8_lossy(value).into_owned());
                }
                next_offset = batch.header().last_offset() + 1;
            }
        }
    }

    pub async fn latest_offset(&self) -> Result<i64, ErrorCode> {
        let partitions = vec![k02::RequestPartition { timestamp: -1, ..Default::default() }];
        let topics = vec![k02::RequestTopic { name: TOPIC.into(), partitions }];
        let request = k02::ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let response = self.call(7, &request).await;
        let listed = &response.topics[0].partitions[0];
        if listed.error_code == 0 { Ok(listed.offset) } else { Err(listed.error_code.into()) }
    }
}

/// Returns a timestamp for a record that retention must keep.
pub fn now_ms() -> i64 {
    let since_epoch = host::system_time().duration_since(UNIX_EPOCH).expect("starts in 2100");
    i64::try_from(since_epoch.as_millis()).expect("starts in 2100")
}

/// Builds a request that appends one batch with `acks=all`.
pub fn produce_request(batch: BatchBuilder) -> k00::ProduceRequest {
    let records = Records::Here(batch.finish().into());
    let topic = k00::RequestTopicData {
        name: TOPIC.into(),
        partition_data: vec![k00::RequestPartitionData { index: 0, records }],
        ..Default::default()
    };
    k00::ProduceRequest {
        transactional_id: None,
        acks: ACKS_ALL,
        timeout_ms: NO_TIMEOUT_MS,
        topic_data: vec![topic],
    }
}
