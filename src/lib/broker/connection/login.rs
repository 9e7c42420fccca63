//! The client listener's door, where clients have to log in (`sasl.enabled.mechanisms`): until they have, they may ask for versions and
//! log in, nothing else. Owns the conversation up to there; must never know how a password is proven.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};

use crate::access::{Login, LoginStep, Mechanism, Password, SaslMechanism, ScramError};
use crate::types::limits;
use crate::wire::api::ApiKey;
use crate::wire::api::k17_sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use crate::wire::api::k36_sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use crate::wire::api::k51_alter_user_scram_credentials::{AlterUserScramCredentialsRequest, RequestUpsertion};
use crate::wire::codec::{Reader, Wire};
use crate::wire::error::ErrorCode;
use crate::wire::header::{RequestHeader, decode_response, encode_request};

use super::super::context::Context;
use super::super::dispatch::{self, Begun, Close, send_away};
use super::super::node::Node;
use super::super::notices::Unwelcome;
use super::super::server::StartError;
use super::line::{Line, overlong};
use super::outbox::{Outbox, Sent};
use super::turn::Turn;

/// How long a login may take.
const LOGIN_MAX: Duration = Duration::from_secs(60);
/// How long somebody waits who failed, so that nobody tries many passwords (`connection.failed.authentication.delay.ms`).
const FAILED_REST: Duration = Duration::from_millis(100);

/// Who is there when a node starts for the first time.
#[derive(Clone, Debug)]
pub struct FirstUser {
    /// The name.
    pub name: String,
    /// The password.
    pub password: Password,
}

/// Lets a client log in; `None` where it does not, and the connection is to end.
pub async fn admit(cx: Context, line: &mut Line) -> Option<Context> {
    let visitor = Visitor { cx: Arc::new(Context { is_at_door: true, ..cx }), line, outbox: Outbox::default(), chosen: None };
    tokio::time::timeout(LOGIN_MAX, visitor.log_in()).await.ok()?.ok()
}

struct Visitor<'a> {
    cx: Arc<Context>,
    line: &'a mut Line,
    outbox: Outbox,
    chosen: Option<Chosen>,
}

/// How a client logs in.
struct Chosen {
    login: Login,
    mechanism: SaslMechanism,
    /// Its messages come without a header, as before there was SaslAuthenticate (KIP-152).
    bare: bool,
}

impl From<io::Error> for Close {
    fn from(_: io::Error) -> Close {
        Close
    }
}

impl Visitor<'_> {
    async fn log_in(mut self) -> Result<Context, Close> {
        for _ in 0..limits::LOGIN_MESSAGES_MAX {
            let frame = self.receive().await?;
            let user = match self.chosen.take() {
                Some(chosen) if chosen.bare => self.bare(chosen, &frame).await?,
                chosen => self.request(chosen, frame).await?,
            };
            if let Some(user) = user {
                return Ok(Context { user: user.into(), is_at_door: false, ..Context::clone(&self.cx) });
            }
        }
        Err(send_away(&self.cx, Unwelcome::NoLogin))
    }

    /// Answers one request; gives who the client is when that is known.
    async fn request(&mut self, chosen: Option<Chosen>, frame: Bytes) -> Result<Option<String>, Close> {
        let mut body = Reader::of_client(frame.clone());
        let RequestHeader { key, version, correlation_id, .. } = RequestHeader::read(&mut body).map_err(|_| Close)?;
        let api = ApiKey::try_from(key).map_err(|_| Close)?;
        let answers = self.outbox.answers();
        match (api, chosen) {
            (ApiKey::ApiVersions, chosen) => {
                self.chosen = chosen;
                match dispatch::begin(&mut self.cx, frame, answers, &mut Turn::default())? {
                    Begun::Done => (),
                    Begun::InWork(work) | Begun::Waits(work) => self.outbox.append(work.await?),
                    Begun::Computes(_) => return Err(Close),
                }
                self.send().await?;
                Ok(None)
            }
            (ApiKey::SaslHandshake, _) => {
                let encoding = api.checked_version(version).map_err(|_| Close)?;
                let request = SaslHandshakeRequest::get(encoding, &mut body).map_err(|_| Close)?;
                let offered = &self.cx.node.sasl;
                let mechanism = SaslMechanism::of_name(&request.mechanism).filter(|mechanism| offered.contains(mechanism));
                let error = if mechanism.is_some() { ErrorCode::None } else { ErrorCode::UnsupportedSaslMechanism };
                let mechanisms = offered.iter().map(|mechanism| mechanism.name().to_owned()).collect();
                answers.put(api, version, correlation_id, &SaslHandshakeResponse { error_code: error.code(), mechanisms }, &[]);
                self.send().await?;
                let mechanism = mechanism.ok_or(Close)?;
                self.chosen = Some(Chosen { login: Login::begin(mechanism), mechanism, bare: version == 0 });
                Ok(None)
            }
            (ApiKey::SaslAuthenticate, Some(chosen)) => {
                let encoding = api.checked_version(version).map_err(|_| Close)?;
                let request = SaslAuthenticateRequest::get(encoding, &mut body).map_err(|_| Close)?;
                let mechanism = chosen.mechanism;
                let stepped = self.step(chosen, &request.auth_bytes).await;
                let failed = stepped.is_err();
                let (user, response) = match stepped {
                    Ok((user, auth_bytes)) => (user, SaslAuthenticateResponse { auth_bytes, ..SaslAuthenticateResponse::default() }),
                    Err(_) => {
                        tokio::time::sleep(FAILED_REST).await;
                        let text = format!(
                            "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
                            mechanism.name()
                        );
                        let error_code = ErrorCode::SaslAuthenticationFailed.code();
                        (None, SaslAuthenticateResponse { error_code, error_message: Some(text), ..SaslAuthenticateResponse::default() })
                    }
                };
                self.outbox.answers().put(api, version, correlation_id, &response, &[]);
                self.send().await?;
                if failed { Err(Close) } else { Ok(user) }
            }
            // Whoever has not logged in gets nothing, and no reason: so does Kafka.
            (_, _) => Err(send_away(&self.cx, Unwelcome::NoLogin)),
        }
    }

    async fn bare(&mut self, chosen: Chosen, message: &[u8]) -> Result<Option<String>, Close> {
        let Ok((user, answer)) = self.step(chosen, message).await else {
            tokio::time::sleep(FAILED_REST).await;
            return Err(Close);
        };
        self.outbox.answers().put_bare(&answer);
        self.send().await?;
        Ok(user)
    }

    /// Takes the client's next message; gives who it is, once that is known, and what it is told.
    async fn step(&mut self, chosen: Chosen, message: &[u8]) -> Result<(Option<String>, Bytes), ScramError> {
        let image = self.cx.node.image();
        let known = |user: &str, mechanism| image.access().credential(user, mechanism).cloned();
        match chosen.login.step(message, &nonce(), known)? {
            LoginStep::Challenge(login, answer) => {
                self.chosen = Some(Chosen { login, ..chosen });
                Ok((None, answer.into()))
            }
            LoginStep::Proven(user, answer) => Ok((Some(user), answer.into())),
            LoginStep::Claimed(user, password) => {
                // Who has changed the password for one mechanism means it: the one before is to let nobody in here.
                let newest = image.access().credentials.get(&user).and_then(|credentials| credentials.last());
                let (mechanism, credential) = newest.cloned().ok_or(ScramError::Password)?;
                // Each costs thousands of hashes: those who guess must not keep all others from the disk and the processor.
                let checked = self.cx.node.password_checks.run(move || credential.is_of(mechanism, password.reveal())).await;
                if checked.unwrap_or(false) { Ok((Some(user), Bytes::new())) } else { Err(ScramError::Password) }
            }
        }
    }

    async fn send(&mut self) -> io::Result<()> {
        loop {
            match self.line.send(&mut self.outbox)? {
                Sent::All => return Ok(()),
                Sent::Full => self.line.socket().writable().await?,
                Sent::OnDisk(_) => unreachable!("nobody gets records before they have logged in"),
            }
        }
    }

    /// The next frame, without its length; not a byte more is read.
    async fn receive(&mut self) -> Result<Bytes, Close> {
        let prefix = self.read(4).await?.first_chunk().copied().ok_or(Close)?;
        let length = u32::from_be_bytes(prefix) as usize;
        if limits::LOGIN_BYTES_MAX < length {
            let is_request = length <= self.cx.node.settings().socket_request_bytes_max;
            return Err(send_away(&self.cx, if is_request { Unwelcome::NoLogin } else { overlong(prefix) }));
        }
        Ok(self.read(length).await?)
    }

    async fn read(&mut self, bytes_len: usize) -> io::Result<Bytes> {
        let mut read = BytesMut::with_capacity(bytes_len);
        while read.len() < bytes_len {
            let missing = bytes_len - read.len();
            match self.line.receive(&mut read, missing) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => (),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.line.socket().readable().await?,
                Err(error) => return Err(error),
            }
        }
        Ok(read.freeze())
    }
}

fn nonce() -> String {
    let mut bytes = [0; 24];
    getrandom::fill(&mut bytes).expect("the system always has randomness");
    STANDARD.encode(bytes)
}

/// Makes the first user, if it is not there. A cluster in which everybody has to log in and nobody can would be of no use.
pub async fn first_user(node: &Arc<Node>, cx: Context) -> Result<(), StartError> {
    let image = node.image();
    let known = &image.access().credentials;
    let Some(first) = &node.config.first_user else {
        return if node.sasl.is_empty() || !known.is_empty() { Ok(()) } else { Err(StartError::NobodyCanLogIn) };
    };
    if known.contains_key(&first.name) {
        return Ok(());
    }
    let upsertion = |mechanism: Mechanism| {
        let (salt, iterations) = (nonce().into_bytes(), Mechanism::ITERATIONS_MIN);
        let salted = mechanism.salted(first.password.reveal(), &salt, iterations.unsigned_abs());
        let (salt, salted_password) = (salt.into(), salted.into());
        RequestUpsertion { name: first.name.clone(), mechanism: mechanism.number(), iterations, salt, salted_password }
    };
    let upsertions = Mechanism::ALL.map(upsertion).to_vec();
    let request = AlterUserScramCredentialsRequest { upsertions, ..AlterUserScramCredentialsRequest::default() };
    let header = RequestHeader { key: ApiKey::AlterUserScramCredentials.number(), version: 0, correlation_id: 0, client_id: None };
    let frame = Bytes::from(encode_request(&header, &request).bytes);
    let failed = |why: String| StartError::Failed(format!("user '{}' cannot be made: {why}", first.name));
    let answers = dispatch::ask_controller(cx, frame).await.map_err(|Close| failed("the controller did not answer".to_owned()))?;
    let response =
        decode_response::<AlterUserScramCredentialsRequest>(0, answers.into_frame()).map_err(|error| failed(error.to_string()))?;
    match response.1.results.into_iter().find(|result| result.error_code != 0) {
        None => Ok(()),
        Some(result) => Err(failed(result.error_message.unwrap_or_default())),
    }
}
