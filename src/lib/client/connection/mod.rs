//! One connection to one broker. Requests are pipelined, and are neither routed nor retried here.

mod read_only;
mod transport;

use std::collections::BTreeMap;
use std::io;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use self::transport::{Outgoing, Transport, TransportState};
use super::sasl::{CredentialProvider, Credentials, SaslSession};
use super::{ClientConfig, ClientError, SecurityConfig, concurrent};
use crate::protocol::api::k18_api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use crate::protocol::api::{ApiKey, Request};
use crate::protocol::codec::{Wire, Writer};
use crate::protocol::error::ErrorCode;
use crate::protocol::header::{RequestHeader, decode_response, encode_request};
use crate::types::limits;

/// The version of a connection's first ApiVersions request. Version 4 adds nothing that is needed,
/// and Azure Event Hubs disconnects clients that use it.
const NEGOTIATION_VERSION: i16 = 3;

/// The lowest and highest version of each API that a broker supports.
pub type ApiRanges = BTreeMap<ApiKey, (i16, i16)>;

/// An open connection. Dropping it closes the socket.
#[derive(Debug)]
pub struct Connection {
    address: String,
    client_id: String,
    is_read_only: bool,
    request_timeout: Duration,
    next_correlation_id: AtomicI32,
    queue: mpsc::Sender<Outgoing>,
    state: Arc<TransportState>,
    task: AbortHandle,
    apis: ApiRanges,
    /// The cluster's finalized feature levels (KIP-584).
    features: BTreeMap<String, i16>,
    /// Set if the broker requires re-authentication.
    sasl_session: Option<SaslSession>,
    throttled_ms: AtomicU64,
}

/// A submitted request. [`Connection::receive`] awaits its response.
#[derive(Debug)]
pub struct Pending<R: Request>(InFlight, PhantomData<R>);

/// A request of any API. Code that takes this instead of a type parameter is compiled only once.
pub(super) trait AnyRequest {
    fn api(&self) -> ApiKey;
    fn changes_nothing(&self) -> bool;
    fn feature_missing_in(&self, version: i16) -> Option<&'static str>;
    fn write(&self, header: &RequestHeader) -> Writer;
}

impl<R: Request> AnyRequest for R {
    fn api(&self) -> ApiKey {
        R::KEY
    }

    fn changes_nothing(&self) -> bool {
        read_only::changes_nothing(R::KEY, self)
    }

    fn feature_missing_in(&self, version: i16) -> Option<&'static str> {
        self.unsupported_feature(version)
    }

    fn write(&self, header: &RequestHeader) -> Writer {
        encode_request(header, self)
    }
}

/// A request frame that has not been queued yet.
pub(super) struct Encoded {
    api: ApiKey,
    pub version: i16,
    correlation_id: i32,
    parts: Vec<Bytes>,
    expects_response: bool,
}

/// A queued request of any API.
#[derive(Debug)]
pub(super) struct InFlight {
    api: ApiKey,
    version: i16,
    pub timeout: Duration,
    response: oneshot::Receiver<Bytes>,
    written_at: Arc<OnceLock<Instant>>,
}

impl<R: Request> Pending<R> {
    /// Replaces `request.timeout.ms`, for a request that the broker may delay.
    pub fn timeout(mut self, timeout: Duration) -> Pending<R> {
        self.0.timeout = timeout;
        self
    }
}

impl Connection {
    /// Takes over a connected socket. `reset_on_close` sets its linger time to zero.
    pub(super) fn start<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        socket: S,
        reset_on_close: fn(&S) -> io::Result<()>,
        address: &str,
        config: &ClientConfig,
    ) -> Connection {
        let state = Arc::<TransportState>::default();
        let (queue, receiver) = mpsc::channel(limits::REQUESTS_QUEUED_MAX);
        Connection {
            address: address.to_owned(),
            client_id: config.client_id.clone(),
            is_read_only: config.read_only,
            request_timeout: config.request_timeout,
            next_correlation_id: AtomicI32::new(0),
            queue,
            task: Transport { socket, reset_on_close, state: Arc::clone(&state) }.spawn(receiver),
            state,
            apis: BTreeMap::new(),
            features: BTreeMap::new(),
            sasl_session: None,
            throttled_ms: AtomicU64::new(0),
        }
    }

    /// Fetches the broker's API versions and features.
    pub(super) async fn negotiate_versions(&mut self) -> Result<(), ClientError> {
        let request = api_versions_request();
        let mut version = NEGOTIATION_VERSION;
        loop {
            let encoded = self.encode_version(version, &request, Vec::new())?;
            let in_flight = self.enqueue(encoded).await?;
            let frame = self.receive_frame(in_flight).await?;

            // A broker that lacks this version of the request responds in version 0 and lists the
            // versions that it has (KIP-511).
            let is_unsupported =
                frame.get(4..6) == Some(&ErrorCode::UnsupportedVersion.code().to_be_bytes()[..]);
            let response: ApiVersionsResponse =
                self.parse::<ApiVersionsRequest>(if is_unsupported { 0 } else { version }, frame)?;
            let apis = response.api_keys.iter().filter_map(|api| {
                Some((ApiKey::try_from(api.api_key).ok()?, (api.min_version, api.max_version)))
            });
            self.apis = apis.collect();

            match ErrorCode::from(response.error_code) {
                ErrorCode::None => {
                    self.features = response
                        .finalized_features
                        .into_iter()
                        .map(|feature| (feature.name, feature.max_version_level))
                        .collect();
                    return Ok(());
                }
                ErrorCode::UnsupportedVersion if version > 0 => {
                    version = self
                        .apis
                        .get(&ApiKey::ApiVersions)
                        .map_or(0, |(_, max)| (*max).min(version - 1))
                        .max(0);
                }
                code => return Err(ClientError::broker(&self.address, code, None)),
            }
        }
    }

    pub(super) async fn authenticate(
        &mut self,
        config: &SecurityConfig,
        provider: &Arc<CredentialProvider>,
        credentials: Credentials,
    ) -> Result<(), ClientError> {
        self.sasl_session = SaslSession::start(self, config, provider, credentials).await?;
        Ok(())
    }

    /// Returns the broker's `host:port`, as configured or advertised.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the API versions that the broker supports.
    pub fn api_versions(&self) -> &ApiRanges {
        &self.apis
    }

    /// Returns the level of a cluster feature such as `transaction.version`, or 0 if it is disabled
    /// or unknown.
    pub fn feature(&self, name: &str) -> i16 {
        self.features.get(name).copied().unwrap_or_default()
    }

    /// Returns the total throttle time (KIP-219). Overlapping periods count once.
    pub(super) fn throttled(&self) -> Duration {
        Duration::from_millis(self.throttled_ms.load(Ordering::Relaxed))
    }

    /// Returns the part of the throttle time that has not elapsed yet.
    pub(super) fn throttle_left(&self) -> Duration {
        self.state.last_read.get().saturating_duration_since(Instant::now())
    }

    /// Returns why the connection was closed, or `None` if it is open.
    pub fn close_reason(&self) -> Option<&str> {
        self.state.closed.get().map(|closed| closed.reason.as_str())
    }

    /// Returns the highest version up to `max_version` that both sides support.
    pub fn version<R: Request>(&self, max_version: i16) -> Result<i16, ClientError> {
        self.common_version(R::KEY, max_version)
    }

    fn common_version(&self, api: ApiKey, max_version: i16) -> Result<i16, ClientError> {
        let (client_min, client_max) = api.versions();
        let name = api.name();
        let (min, max) =
            self.apis.get(&api).copied().ok_or_else(|| self.unsupported(name.to_owned()))?;
        let client_max = client_max.min(max_version).min(highest_usable_version(api));
        match max.min(client_max) {
            version if version >= min && version >= client_min => Ok(version),
            _ => Err(self.unsupported(format!(
                "{name} versions {client_min} to {client_max}, only {min} to {max}"
            ))),
        }
    }

    /// Returns the error for a feature that this broker does not support.
    pub(super) fn unsupported(&self, feature: String) -> ClientError {
        ClientError::Unsupported { address: self.address.clone(), feature }
    }

    /// Sends a request in the highest common version, and waits for its response.
    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        let pending = self.submit(i16::MAX, request, Vec::new()).await?;
        self.receive(pending).await
    }

    /// Queues a request. Requests are written in the order of these calls.
    ///
    /// `records` has the bytes of the request's
    /// [`Records::Elsewhere`](crate::protocol::codec::Records), by slot. They are not copied.
    pub async fn submit<R: Request>(
        &self,
        max_version: i16,
        request: &R,
        records: Vec<Bytes>,
    ) -> Result<Pending<R>, ClientError> {
        let encoded = self.encode(max_version, request, records)?;
        let in_flight = self.enqueue(encoded).await?;
        Ok(Pending(in_flight, PhantomData))
    }

    /// Waits for a response. The timeout restarts whenever bytes arrive, because a broker that
    /// sends is only slow.
    ///
    /// A timeout closes the connection, since later responses would have to wait behind the missing
    /// one.
    pub async fn receive<R: Request>(
        &self,
        Pending(in_flight, _): Pending<R>,
    ) -> Result<R::Response, ClientError> {
        let version = in_flight.version;
        let frame = self.receive_frame(in_flight).await?;
        self.decode::<R>(version, frame)
    }

    /// Sends a request that gets no response (Produce with `acks=0`), and waits until it is
    /// written.
    pub async fn send_without_response<R: Request>(
        &self,
        max_version: i16,
        request: &R,
        records: Vec<Bytes>,
    ) -> Result<(), ClientError> {
        let encoded = Encoded {
            expects_response: false,
            ..self.encode_version(self.version::<R>(max_version)?, request, records)?
        };
        let in_flight = self.enqueue(encoded).await?;
        self.receive_frame(in_flight).await?;
        Ok(())
    }

    /// Encodes a request in the highest common version. Fails if that version cannot express the
    /// request.
    pub(super) fn encode(
        &self,
        max_version: i16,
        request: &dyn AnyRequest,
        records: Vec<Bytes>,
    ) -> Result<Encoded, ClientError> {
        let version = self.common_version(request.api(), max_version)?;
        match request.feature_missing_in(version) {
            Some(feature) => Err(self.unsupported(feature.to_owned())),
            None => self.encode_version(version, request, records),
        }
    }

    fn encode_version(
        &self,
        version: i16,
        request: &dyn AnyRequest,
        records: Vec<Bytes>,
    ) -> Result<Encoded, ClientError> {
        let api = request.api();
        if self.is_read_only && !request.changes_nothing() {
            return Err(ClientError::ReadOnly { api: api.name() });
        }
        let correlation_id = self.next_correlation_id.fetch_add(1, Ordering::Relaxed) & i32::MAX;
        let written = request.write(&RequestHeader {
            key: api.number(),
            version,
            correlation_id,
            client_id: Some(self.client_id.clone()),
        });
        if written.has_long_text {
            // The broker would close the connection, which looks like an outage.
            return Err(ClientError::Usage(
                "a name or value exceeds the protocol's limit of 32767 bytes",
            ));
        }
        Ok(Encoded {
            api,
            version,
            correlation_id,
            parts: frame_parts(written, records),
            expects_response: true,
        })
    }

    /// Passes a request to the connection's task, after re-authenticating if that is due.
    pub(super) async fn enqueue(&self, request: Encoded) -> Result<InFlight, ClientError> {
        let Encoded { api, version, correlation_id, parts, expects_response } = request;
        let _session_guard = match &self.sasl_session {
            // The SASL requests are the re-authentication, which already holds the lock.
            Some(session) if api != ApiKey::SaslHandshake && api != ApiKey::SaslAuthenticate => {
                match session.lock_authenticated(self).await {
                    Ok(guard) => Some(guard),
                    Err(reason) => {
                        // The error is retriable: the next connection shows whether the failure is
                        // permanent.
                        self.close(&reason);
                        return Err(self.disconnected(api));
                    }
                }
            }
            Some(_) | None => None,
        };

        let (sender, response) = oneshot::channel();
        let written_at = Arc::default();
        let outgoing = Outgoing {
            correlation_id,
            parts,
            response: sender,
            expects_response,
            written_at: Arc::clone(&written_at),
        };
        match tokio::time::timeout(self.request_timeout, self.queue.send(outgoing)).await {
            Ok(Ok(())) => {
                Ok(InFlight { api, version, timeout: self.request_timeout, response, written_at })
            }
            Ok(Err(_)) => Err(self.disconnected(api)),
            Err(_) => Err(self.time_out(api, self.request_timeout)),
        }
    }

    pub(super) async fn receive_frame(&self, mut request: InFlight) -> Result<Bytes, ClientError> {
        let mut deadline = Instant::now() + request.timeout;
        loop {
            if let Ok(frame) = tokio::time::timeout_at(deadline, &mut request.response).await {
                return frame.map_err(|_| self.disconnected(request.api));
            }
            let extended =
                self.state.last_progress(request.written_at.get().copied()) + request.timeout;
            if extended <= deadline {
                return Err(self.time_out(request.api, request.timeout));
            }
            deadline = extended;
        }
    }

    /// Decodes a response and applies its throttle time.
    pub(super) fn decode<R: Request>(
        &self,
        version: i16,
        frame: Bytes,
    ) -> Result<R::Response, ClientError> {
        let mut response = self.parse::<R>(version, frame)?;
        if let Some(ms) =
            response.throttle_time_ms().and_then(|ms| u64::try_from(*ms).ok()).filter(|ms| *ms > 0)
        {
            self.record_throttle(ms);
        }
        concurrent::record_response(self.throttle_left());
        Ok(response)
    }

    fn parse<R: Request>(&self, version: i16, frame: Bytes) -> Result<R::Response, ClientError> {
        let malformed = |source| ClientError::Malformed {
            address: self.address.clone(),
            api: R::KEY.name(),
            source,
        };
        decode_response::<R>(version, frame).map(|(_, response)| response).map_err(malformed)
    }

    /// Extends the timeouts, because the broker reads no requests during the throttle time
    /// (KIP-219).
    fn record_throttle(&self, ms: u64) {
        let remaining_ms = self.throttle_left().as_millis();
        self.throttled_ms.fetch_add(
            ms.saturating_sub(u64::try_from(remaining_ms).unwrap_or(u64::MAX)),
            Ordering::Relaxed,
        );
        self.state.last_read.advance(Duration::from_millis(ms));
    }

    /// Closes the connection if a request whose caller gave up has had no progress for
    /// `request.timeout.ms`. Callers with shorter deadlines would otherwise keep a silent
    /// connection in use for ever.
    pub(super) fn close_if_stalled(&self) {
        let Some(last_progress) = self.state.last_progress_of_abandoned() else { return };
        if last_progress.elapsed() >= self.request_timeout {
            self.close("a request timed out");
        }
    }

    fn time_out(&self, api: ApiKey, after: Duration) -> ClientError {
        self.close("a request timed out");
        ClientError::Timeout {
            what: format!("{} to {}", api.name(), self.address),
            after,
            setting: "request.timeout.ms",
        }
    }

    fn disconnected(&self, api: ApiKey) -> ClientError {
        ClientError::Disconnected {
            address: self.address.clone(),
            api: api.name(),
            reason: self.close_reason().unwrap_or("closed").to_owned(),
            cause: self.state.closed.get().and_then(|closed| closed.cause),
        }
    }

    /// Closes the socket and fails all requests in flight.
    pub fn close(&self, reason: &str) {
        self.state.close(reason.to_owned(), None);
        self.task.abort();
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.close("no longer used");
    }
}

pub(super) fn api_versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "klog".to_owned(),
        client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
        ..ApiVersionsRequest::default()
    }
}

/// OffsetFetch 10 and TxnOffsetCommit 6 identify topics only by id, and InitProducerId 6 needs an
/// unreleased broker feature.
fn highest_usable_version(api: ApiKey) -> i16 {
    if api == ApiKey::OffsetFetch {
        9
    } else if matches!(api, ApiKey::InitProducerId | ApiKey::TxnOffsetCommit) {
        5
    } else {
        i16::MAX
    }
}

/// Returns the buffers of a frame: the length prefix, then the encoded request with `records` in
/// its gaps.
fn frame_parts(written: Writer, records: Vec<Bytes>) -> Vec<Bytes> {
    let total = u32::try_from(written.total_len()).expect("requests are kept far below 4 GiB");
    let mut parts = vec![Bytes::copy_from_slice(&total.to_be_bytes())];
    let gaps = written.gaps;
    let bytes = Bytes::from(written.bytes);
    let mut from = 0;
    for gap in &gaps {
        parts.push(bytes.slice(from..gap.at));
        parts.extend(records.get(gap.slot as usize).cloned());
        from = gap.at;
    }
    parts.push(bytes.slice(from..));
    parts
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
    use tokio::net::TcpStream;

    use super::*;
    use crate::protocol::api::k12_heartbeat::{HeartbeatRequest, HeartbeatResponse};

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// Returns a connection and the broker's end of it, with a buffer of `buffer_bytes` between
    /// them.
    fn pair(buffer_bytes: usize) -> (Connection, DuplexStream) {
        let (client, broker) = tokio::io::duplex(buffer_bytes);
        (start(client, |_| Ok(())), broker)
    }

    fn start<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        socket: S,
        reset_on_close: fn(&S) -> io::Result<()>,
    ) -> Connection {
        let config = ClientConfig { request_timeout: TIMEOUT, ..ClientConfig::default() };
        let mut connection = Connection::start(socket, reset_on_close, "h:1", &config);
        connection.apis = [(ApiKey::Heartbeat, ApiKey::Heartbeat.versions())].into();
        connection
    }

    fn response_frame(correlation_id: i32, throttle_time_ms: i32) -> Vec<u8> {
        let (_, version) = ApiKey::Heartbeat.versions();
        let mut out = Writer::default();
        ApiKey::Heartbeat.write_response_header(version, correlation_id, &mut out);
        HeartbeatResponse { throttle_time_ms, ..HeartbeatResponse::default() }
            .put(ApiKey::Heartbeat.version(version), &mut out);
        [&u32::try_from(out.bytes.len()).expect("is short").to_be_bytes()[..], &out.bytes].concat()
    }

    #[tokio::test]
    async fn abandoned_requests_reset_the_connection_unless_it_carried_unacknowledged_ones() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("binds");
        let request = HeartbeatRequest::default();
        for (sends_unacknowledged, abandons, is_reset) in
            [(false, true, true), (true, true, false), (false, false, false)]
        {
            let stream = TcpStream::connect(listener.local_addr().expect("is bound"))
                .await
                .expect("connects");
            let (connection, (mut broker, _)) = (
                start(stream, TcpStream::set_zero_linger),
                listener.accept().await.expect("accepts"),
            );
            if sends_unacknowledged {
                connection
                    .send_without_response(i16::MAX, &request, Vec::new())
                    .await
                    .expect("is written");
            }
            if abandons {
                let pending =
                    connection.submit(i16::MAX, &request, Vec::new()).await.expect("is queued");
                broker.readable().await.expect("arrives");
                assert!(connection.receive(pending.timeout(Duration::ZERO)).await.is_err());
            }
            drop(connection);
            let end = broker.read_to_end(&mut Vec::new()).await.err().map(|error| error.kind());
            assert_eq!(
                end,
                is_reset.then_some(io::ErrorKind::ConnectionReset),
                "{sends_unacknowledged}, {abandons}"
            );
        }
    }

    #[tokio::test]
    async fn a_partial_response_is_progress() {
        let (connection, mut broker) = pair(1 << 10);
        let mut previous = connection.state.last_read.get();
        let mut advances = 0;
        broker.write_all(&(1_i32 << 20).to_be_bytes()).await.expect("is read");
        // Progress has millisecond resolution, so it takes many bytes to advance.
        for _ in 0..1 << 20 {
            broker.write_all(&[0]).await.expect("is read");
            tokio::task::yield_now().await;
            let last_read = connection.state.last_read.get();
            advances += u32::from(last_read > previous);
            previous = last_read;
            if advances == 3 {
                return;
            }
        }
        panic!("most of a response arrived without counting as progress");
    }

    #[tokio::test]
    async fn throttle_time_extends_the_request_timeout() {
        let (connection, mut broker) = pair(1 << 10);
        for (timeout, correlation_id, throttle_time_ms) in
            [(TIMEOUT, 0, 60_000), (Duration::ZERO, 1, 0)]
        {
            let respond = async {
                let len = broker.read_i32().await.expect("a length");
                broker
                    .read_exact(&mut vec![0; usize::try_from(len).expect("a length")])
                    .await
                    .expect("a request");
                broker
                    .write_all(&response_frame(correlation_id, throttle_time_ms))
                    .await
                    .expect("is read");
            };
            let pending = connection
                .submit(i16::MAX, &HeartbeatRequest::default(), Vec::new())
                .await
                .expect("is queued");
            let (response, ()) =
                tokio::join!(connection.receive(pending.timeout(timeout)), respond);
            response.expect("the second request gets the first response's throttle time");
        }
    }

    #[tokio::test]
    async fn a_request_without_a_response_completes_once_it_is_written() {
        let (connection, mut broker) = pair(16);
        let request = HeartbeatRequest { group_id: "g".repeat(100), ..HeartbeatRequest::default() };
        let mut sent =
            std::pin::pin!(connection.send_without_response(i16::MAX, &request, Vec::new()));
        let mut half = [0; 60];
        tokio::select! {
            biased;
            _ = &mut sent => panic!("the broker has not read most of the request"),
            read = broker.read_exact(&mut half) => drop(read.expect("is sent")),
        }
        let mut rest = Vec::new();
        tokio::select! {
            sent = &mut sent => sent.expect("is written"),
            _ = broker.read_to_end(&mut rest) => panic!("the connection was closed"),
        }
    }
}
