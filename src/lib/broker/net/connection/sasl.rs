//! SASL authentication of a client connection, and re-authentication (KIP-368).
//!
//! Until it has authenticated, a client may send only ApiVersions, SaslHandshake and
//! SaslAuthenticate. The mechanisms themselves are in [`crate::security`].

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::api::context::Context;
use crate::broker::api::dispatch::{self, Interception};
use crate::broker::api::reply::{Close, Reply, Responder, close_connection};
use crate::broker::config::listeners::listener_settings;
use crate::broker::net::revocation::UserCredentials;
use crate::broker::state::request_memory::UNCOUNTED_BYTES;
use crate::broker::telemetry::incidents::Incident;
use crate::broker::telemetry::notices::CloseReason;
use crate::client::LoginMechanism;
use crate::host;
use crate::protocol::api::ApiKey;
use crate::protocol::api::k17_sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use crate::protocol::api::k36_sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use crate::protocol::codec::{Reader, Wire};
use crate::protocol::error::ErrorCode;
use crate::protocol::header::RequestHeader;
use crate::security::jwt::parse_bearer_message;
use crate::security::{Login, LoginStep, ScramError};
use crate::types::limits;

use super::idle_timer::IdleTimer;
use super::inbox::receive_reserved;
use super::outbox::{Outbox, SendStatus};
use super::transport::{Transport, oversized_frame_reason};

/// The time allowed for the whole exchange.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(60);
const FAILURE_DELAY_MS_DEFAULT: usize = 100;

/// The result of a successful exchange.
pub struct Authenticated {
    pub user: String,
    /// When the session expires, if ever.
    pub expiry: Option<Instant>,
    /// Set if the user is one of the cluster's SCRAM users.
    pub credentials: Option<UserCredentials>,
}

/// Authenticates a client.
pub async fn authenticate(cx: &Context, transport: &mut Transport) -> Result<Authenticated, Close> {
    run_exchange(cx, transport, &mut BytesMut::new(), None).await
}

/// Re-authenticates a client as the same user (KIP-368). `handshake` is its SaslHandshake frame,
/// and `inbox` has the bytes received after that.
pub async fn reauthenticate(
    cx: &Context,
    transport: &mut Transport,
    inbox: &mut BytesMut,
    handshake: Bytes,
) -> Result<Authenticated, Close> {
    run_exchange(cx, transport, inbox, Some(handshake)).await
}

async fn run_exchange(
    cx: &Context,
    transport: &mut Transport,
    inbox: &mut BytesMut,
    renewal: Option<Bytes>,
) -> Result<Authenticated, Close> {
    let cx = Arc::new(Context { is_authenticating: true, ..cx.clone() });
    let lifetime = cx.node.settings().connections_reauth_ms_max.map(Duration::from_millis);
    let settings = listener_settings(&cx.node.config.settings, &cx.listener.name);
    let number = |key: &str, default: usize| {
        settings.get(key).and_then(|text| text.trim().parse::<usize>().ok()).unwrap_or(default)
    };
    let failure_delay = Duration::from_millis(number(
        "connection.failed.authentication.delay.ms",
        FAILURE_DELAY_MS_DEFAULT,
    ) as u64);
    let request_bytes_max = number("sasl.server.max.receive.size", limits::LOGIN_BYTES_MAX);
    drop(settings);
    let exchange = SaslExchange {
        cx,
        transport,
        inbox,
        outbox: Outbox::default(),
        selection: None,
        credentials: None,
        is_reauthentication: renewal.is_some(),
        lifetime,
        failure_delay,
        request_bytes_max,
    };
    tokio::time::timeout(AUTHENTICATION_TIMEOUT, exchange.run(renewal)).await.map_err(|_| Close)?
}

/// One SASL exchange on a connection.
struct SaslExchange<'a> {
    cx: Arc<Context>,
    transport: &'a mut Transport,
    inbox: &'a mut BytesMut,
    outbox: Outbox,
    selection: Option<Selection>,
    /// What the client's password was verified against.
    credentials: Option<UserCredentials>,
    /// Whether the client has authenticated on this connection before.
    is_reauthentication: bool,
    /// The session lifetime: `connections.max.reauth.ms`, or less if the token expires earlier.
    lifetime: Option<Duration>,
    /// Slows down password guessing.
    failure_delay: Duration,
    request_bytes_max: usize,
}

/// The mechanism that the client selected, and its progress.
struct Selection {
    stage: Stage,
    mechanism: LoginMechanism,
    /// Whether SASL messages arrive without a request header, as they did before SaslAuthenticate
    /// (KIP-152).
    is_headerless: bool,
}

/// The result of one SASL message, with the bytes of the response.
enum Outcome {
    Authenticated(String, Bytes),
    Challenge(Stage, Bytes),
}

/// The message that is expected next.
enum Stage {
    Password(Login),
    Token,
    /// The acknowledgement of a token's rejection (RFC 7628, section 3.2.3).
    Rejected,
}

/// A request that arrives during the exchange. Its body is not decoded yet.
struct SaslRequest {
    /// The connection's context, with the request's client id.
    cx: Arc<Context>,
    api: ApiKey,
    header: RequestHeader,
    body: Reader,
    bytes_len: usize,
    /// Set if a fault or a trace matches the request.
    interception: Option<Box<Interception>>,
}

impl SaslRequest {
    /// Reads the request header, and matches a SASL request against the faults and traces.
    fn read(cx: &Context, frame: &Bytes) -> Result<SaslRequest, Close> {
        let mut body = Reader::of_client(frame.clone());
        let header = RequestHeader::read(&mut body).map_err(|_| Close)?;
        let api = ApiKey::try_from(header.key).map_err(|_| Close)?;
        let cx = Arc::new(Context {
            client_id: header.client_id.as_deref().unwrap_or_default().into(),
            ..Context::clone(cx)
        });
        let bytes_len = frame.len();
        let interception = match api {
            ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {
                Interception::of(&cx, Responder::unrecorded(api, &header, bytes_len), &body)
            }
            _ => None,
        };
        Ok(SaslRequest { cx, api, header, body, bytes_len, interception })
    }

    fn decode<T: Wire>(&mut self) -> Result<T, Close> {
        let encoding = self.api.checked_version(self.header.version).map_err(|_| Close)?;
        T::get(encoding, &mut self.body).map_err(|_| Close)
    }

    /// Counts the request in the metrics, and starts to measure its latency.
    fn responder(&self) -> Responder {
        Responder::new(&self.cx, self.api, &self.header, self.bytes_len)
    }

    /// Reports the result to the traces that match the request.
    fn complete(&mut self, result: ErrorCode) {
        if let Some(interception) = self.interception.take() {
            interception.complete_with(result);
        }
    }
}

impl SaslExchange<'_> {
    /// Runs the exchange. `first` is a frame that has already been received.
    async fn run(mut self, mut first: Option<Bytes>) -> Result<Authenticated, Close> {
        for _ in 0..limits::LOGIN_MESSAGES_MAX {
            let frame = match first.take() {
                Some(frame) => frame,
                None => self.receive().await?,
            };
            self.cx.node.peers.faults().pass_clients().await;
            let user = match self.selection.take() {
                Some(selection) if selection.is_headerless => {
                    self.handle_headerless(selection, &frame).await?
                }
                selection => self.handle_request(selection, frame).await?,
            };
            if let Some(user) = user {
                let expiry =
                    self.lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime));
                return Ok(Authenticated { user, expiry, credentials: self.credentials });
            }
        }
        Err(close_connection(&self.cx, CloseReason::Unauthenticated))
    }

    /// Handles one request. Returns the user once authentication is complete.
    async fn handle_request(
        &mut self,
        selection: Option<Selection>,
        frame: Bytes,
    ) -> Result<Option<String>, Close> {
        let mut request = SaslRequest::read(&self.cx, &frame)?;
        if let Some(interception) = &mut request.interception {
            let is_failed =
                Box::pin(interception.fail_authentication(self.outbox.responses())).await?;
            if is_failed {
                self.send().await?;
                return Err(Close);
            }
        }

        match (request.api, selection) {
            (ApiKey::ApiVersions, selection) => {
                self.selection = selection;
                self.handle_api_versions(frame).await?;
                Ok(None)
            }
            (
                ApiKey::SaslHandshake,
                None | Some(Selection { stage: Stage::Password(_) | Stage::Token, .. }),
            ) => {
                self.handle_handshake(request).await?;
                Ok(None)
            }
            (ApiKey::SaslAuthenticate, Some(selection)) => {
                self.handle_authenticate(selection, request).await
            }
            // As in Kafka, any other request closes the connection without a response.
            (_, _) => Err(close_connection(&self.cx, CloseReason::Unauthenticated)),
        }
    }

    /// Selects the requested mechanism. Responds and then fails if the listener does not offer it.
    async fn handle_handshake(&mut self, mut request: SaslRequest) -> Result<(), Close> {
        let handshake: SaslHandshakeRequest = request.decode()?;
        let offered = &self.cx.listener.sasl;
        let mechanism = LoginMechanism::of_name(&handshake.mechanism)
            .filter(|mechanism| offered.contains(mechanism));
        let error =
            if mechanism.is_some() { ErrorCode::None } else { ErrorCode::UnsupportedSaslMechanism };
        let mechanisms = offered.iter().map(|mechanism| mechanism.name().to_owned()).collect();
        request.responder().send_unthrottled(
            &request.cx,
            &SaslHandshakeResponse { error_code: error.code(), mechanisms },
            &[],
            self.outbox.responses(),
        );
        request.complete(error);

        if mechanism.is_none() {
            self.log_failure("the SASL mechanism is not in sasl.enabled.mechanisms".to_owned());
        }
        self.send().await?;

        let mechanism = mechanism.ok_or(Close)?;
        let stage = match mechanism {
            LoginMechanism::Password(mechanism) => Stage::Password(Login::begin(mechanism)),
            LoginMechanism::OAuthBearer => Stage::Token,
            // Only the client has this mechanism, so no listener offers it.
            LoginMechanism::MskIam | LoginMechanism::Gssapi => return Err(Close),
        };
        let is_headerless = request.header.version == 0;
        self.selection = Some(Selection { stage, mechanism, is_headerless });
        Ok(())
    }

    /// Processes the SASL message of a SaslAuthenticate request. Returns the user once
    /// authentication is complete.
    async fn handle_authenticate(
        &mut self,
        selection: Selection,
        mut request: SaslRequest,
    ) -> Result<Option<String>, Close> {
        let message: SaslAuthenticateRequest = request.decode()?;
        let mechanism = selection.mechanism;
        let responder = request.responder();

        let stepped = self.step(selection, &message.auth_bytes).await;
        let failed = stepped.is_err();
        let (user, response) = match stepped {
            Ok((user, auth_bytes)) => {
                let lifetime = user.as_ref().and(self.lifetime).unwrap_or_default();
                (user, success_response(auth_bytes, lifetime))
            }
            Err(_) => {
                tokio::time::sleep(self.failure_delay).await;
                (None, failure_response(mechanism))
            }
        };

        responder.send_unthrottled(&request.cx, &response, &[], self.outbox.responses());
        request.complete(response.error_code.into());
        self.send().await?;
        if failed { Err(Close) } else { Ok(user) }
    }

    async fn handle_api_versions(&mut self, frame: Bytes) -> Result<(), Close> {
        let responses = self.outbox.responses();
        let mut coalescer = WriteCoalescer::default();
        let mut reply = dispatch::begin(&mut self.cx, frame, responses, &mut coalescer)?;
        if let Reply::Suspended(work) = reply {
            let resume = work.await;
            reply = resume(responses, &mut coalescer)?;
        }
        match reply {
            Reply::Done => (),
            Reply::Pending(work) | Reply::Pipelined(work) => {
                let response = work.await?;
                self.outbox.append(response);
            }
            Reply::Suspended(_) => return Err(Close),
        }
        self.send().await?;
        Ok(())
    }

    fn log_rejection(&self, error: &ScramError) {
        match error {
            ScramError::Password => self
                .cx
                .node
                .partitions
                .notices()
                .log_incident(&Incident::WrongPassword { host: self.cx.client_host.clone() }),
            other => self.log_failure(other.to_string()),
        }
    }

    fn log_failure(&self, why: String) {
        self.cx.node.partitions.notices().log_incident(&Incident::AuthenticationFailed {
            host: self.cx.client_host.clone(),
            why,
        });
    }

    async fn handle_headerless(
        &mut self,
        selection: Selection,
        message: &[u8],
    ) -> Result<Option<String>, Close> {
        let Ok((user, response)) = self.step(selection, message).await else {
            tokio::time::sleep(self.failure_delay).await;
            return Err(Close);
        };
        self.outbox.responses().put_bare(&response);
        self.send().await?;
        Ok(user)
    }

    /// Processes one SASL message. Returns the user, if authentication is complete, and the bytes
    /// to send back.
    async fn step(
        &mut self,
        selection: Selection,
        message: &[u8],
    ) -> Result<(Option<String>, Bytes), ScramError> {
        let stepped = match selection.stage {
            Stage::Password(login) => self.step_password(login, message).await,
            Stage::Token => self.step_token(message).await,
            // The reason has been logged.
            Stage::Rejected => return Err(ScramError::Password),
        };
        if let Err(error) = &stepped {
            self.log_rejection(error);
        }
        match stepped? {
            Outcome::Authenticated(user, response) => Ok((Some(user), response)),
            Outcome::Challenge(stage, challenge) => {
                self.selection = Some(Selection { stage, ..selection });
                Ok((None, challenge))
            }
        }
    }

    async fn step_token(&mut self, message: &[u8]) -> Result<Outcome, ScramError> {
        let (authorization_id, token) =
            parse_bearer_message(message).ok_or(ScramError::Malformed("message"))?;
        let validator = self
            .cx
            .listener
            .token_validator
            .as_ref()
            .expect("a listener that offers OAUTHBEARER has a validator");
        let validated = Box::pin(validator.validate(token, self.cx.node.clock().wall())).await;
        let (user, valid_for) = match validated {
            Ok(valid) => valid,
            Err(error) => {
                self.log_failure(error.to_string());
                return Ok(Outcome::Challenge(
                    Stage::Rejected,
                    Bytes::from_static(br#"{"status":"invalid_token"}"#),
                ));
            }
        };

        if authorization_id.is_some_and(|id| id != user)
            || self.is_reauthentication && *user != *self.cx.user
        {
            return Err(ScramError::ForAnother);
        }
        self.lifetime = Some(self.lifetime.map_or(valid_for, |max| max.min(valid_for)));
        Ok(Outcome::Authenticated(user, Bytes::new()))
    }

    async fn step_password(&mut self, login: Login, message: &[u8]) -> Result<Outcome, ScramError> {
        let image = self.cx.node.image();
        let known = |user: &str, mechanism| image.access().credential(user, mechanism).cloned();
        match login.step(message, &nonce(), known)? {
            LoginStep::Challenge(login, response) => {
                Ok(Outcome::Challenge(Stage::Password(login), response.into()))
            }
            LoginStep::Proven(user, _) | LoginStep::Claimed(user, _)
                if self.is_reauthentication && *user != *self.cx.user =>
            {
                Err(ScramError::ForAnother)
            }
            LoginStep::Proven(user, response) => {
                self.credentials = Some(UserCredentials::of(&user, &image));
                Ok(Outcome::Authenticated(user, response.into()))
            }
            LoginStep::Claimed(user, password) => {
                if let Some(declared) = &self.cx.listener.declared {
                    return if declared.has(&user, &password) {
                        Ok(Outcome::Authenticated(user, Bytes::new()))
                    } else {
                        Err(ScramError::Password)
                    };
                }

                // Use only the most recently set credential. After a password change for one
                // mechanism, the old password must not work for PLAIN.
                let newest = image
                    .access()
                    .credentials
                    .get(&user)
                    .and_then(|credentials| credentials.last());
                let (mechanism, credential) = newest.cloned().ok_or(ScramError::Password)?;
                self.credentials = Some(UserCredentials::of(&user, &image));

                // A check costs thousands of hashes. The pool keeps password guessing from taking
                // all threads and CPU time.
                let check = self
                    .cx
                    .node
                    .pools
                    .passwords
                    .run(move || credential.is_of(mechanism, password.reveal()));
                // Abandon the check if the client disconnects, so that reconnecting clients do not
                // pile up in the queue.
                let checked = IdleTimer::new(None).wait_for(self.transport.socket(), check).await;
                match checked {
                    Ok(Some(true)) => Ok(Outcome::Authenticated(user, Bytes::new())),
                    Ok(Some(false)) => Err(ScramError::Password),
                    Ok(None) | Err(_) => {
                        Err(ScramError::Rejected("the password was not checked in time".to_owned()))
                    }
                }
            }
        }
    }

    async fn send(&mut self) -> io::Result<()> {
        loop {
            match self.transport.send(&mut self.outbox)? {
                SendStatus::All => return Ok(()),
                SendStatus::Full => self.transport.socket().writable().await?,
                SendStatus::OnDisk(_) => unreachable!("SASL responses contain no records"),
            }
        }
    }

    /// Reads exactly one frame, and returns it without its length prefix.
    async fn receive(&mut self) -> Result<Bytes, Close> {
        let prefix = self.read(4).await?.first_chunk().copied().ok_or(Close)?;
        let length = u32::from_be_bytes(prefix) as usize;
        if length > self.request_bytes_max {
            let is_request = length <= self.cx.node.settings().socket_request_bytes_max;
            let reason = if is_request {
                CloseReason::Unauthenticated
            } else {
                oversized_frame_reason(prefix)
            };
            return Err(close_connection(&self.cx, reason));
        }
        Ok(self.read(length).await?)
    }

    async fn read(&mut self, bytes_len: usize) -> io::Result<Bytes> {
        if bytes_len > UNCOUNTED_BYTES.max(self.inbox.len()) {
            let reservation = self.cx.node.request_memory.reserve(bytes_len).await;
            receive_reserved(&self.cx.node, self.transport, self.inbox, reservation).await?;
            return Ok(std::mem::take(self.inbox).freeze());
        }
        while self.inbox.len() < bytes_len {
            let missing = bytes_len - self.inbox.len();
            self.inbox.reserve(missing);
            match self.transport.receive(self.inbox, missing) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => (),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.transport.socket().readable().await?
                }
                Err(error) => return Err(error),
            }
        }
        Ok(self.inbox.split_to(bytes_len).freeze())
    }
}

fn success_response(auth_bytes: Bytes, lifetime: Duration) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        auth_bytes,
        session_lifetime_ms: i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX),
        ..SaslAuthenticateResponse::default()
    }
}

fn failure_response(mechanism: LoginMechanism) -> SaslAuthenticateResponse {
    let text = format!(
        "Authentication failed during authentication due to invalid credentials with SASL \
         mechanism {}",
        mechanism.name()
    );
    SaslAuthenticateResponse {
        error_code: ErrorCode::SaslAuthenticationFailed.code(),
        error_message: Some(text),
        ..SaslAuthenticateResponse::default()
    }
}

/// Returns 24 random bytes in Base64.
pub fn nonce() -> String {
    let mut bytes = [0; 24];
    host::random::fill(&mut bytes);
    STANDARD.encode(bytes)
}
