//! SASL authentication of a new connection (KIP-43, KIP-152), and re-authentication before its
//! session expires (KIP-368).

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

pub(crate) mod aws;
mod cache;
mod command;
mod error;
mod jwt;
mod kerberos;
mod source;
mod token;

pub(super) use aws::MSK_IAM;
pub(crate) use cache::Secret;
pub(super) use command::SecretCommand;
pub(super) use kerberos::{GSSAPI, KerberosConfig};
pub use source::CredentialSource;
pub(crate) use token::CredentialProvider;

use super::{
    AuthFailure, Boxed, ClientError, Connection, KerberosFailure, LoginMechanism, SecurityConfig,
};
use crate::host;
use crate::protocol::api::k17_sasl_handshake::SaslHandshakeRequest;
use crate::protocol::api::k36_sasl_authenticate::SaslAuthenticateRequest;
use crate::protocol::error::ErrorCode;
use crate::security::{ClientExchange, Mechanism, SaslMechanism};
use aws::IamSigner;
use kerberos::{KerberosLogin, KerberosMessage};

/// Kafka rejects a re-authentication that follows the previous one sooner.
const REAUTH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Amazon MSK reports its connection rate limit with the error code of a wrong password. Only this
/// text tells them apart.
const MSK_RATE_LIMIT: &str = "Too many connects";
/// The reason of the [`ClientError::Disconnected`] that results.
pub(super) const RATE_LIMITED: &str =
    "the broker limits the rate of new connections (Too many connects)";

/// An authenticated session that expires.
#[derive(Debug)]
pub struct SaslSession {
    config: SecurityConfig,
    provider: Arc<CredentialProvider>,
    reauth: Mutex<Reauth>,
}

/// When a connection must re-authenticate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Reauth {
    Never,
    /// From `due` on, requests wait for a re-authentication. In a very short session, that in turn
    /// waits until it is `allowed`.
    At {
        due: Instant,
        allowed: Instant,
    },
    /// A caller that finds this state knows that the exchange was cancelled halfway, so the
    /// connection is unusable.
    Started,
}

/// The secret for one authentication.
pub enum Credentials {
    Plain(Secret),
    Scram(Mechanism, Secret),
    Token(Secret),
    Iam(IamSigner),
    Kerberos(Box<KerberosLogin>),
}

/// The messages of one authentication.
struct SaslExchange<'a> {
    connection: &'a Connection,
    config: &'a SecurityConfig,
    /// The session lifetime in the broker's last response; `None` if it is unlimited.
    lifetime: Option<Duration>,
}

impl SaslSession {
    /// Authenticates a new connection. Returns `None` if the session never expires.
    pub async fn start(
        connection: &Connection,
        config: &SecurityConfig,
        provider: &Arc<CredentialProvider>,
        credentials: Credentials,
    ) -> Result<Option<SaslSession>, ClientError> {
        let reauth = authenticate(connection, config, credentials).await?;
        Ok((reauth != Reauth::Never).then(|| SaslSession {
            config: config.clone(),
            provider: Arc::clone(provider),
            reauth: reauth.into(),
        }))
    }

    /// Locks the session, and re-authenticates if that is due. Fails with a reason if the
    /// connection has become unusable.
    ///
    /// Hold the guard while queueing a request: the broker closes a connection that sends one in
    /// the middle of a SASL exchange.
    pub fn lock_authenticated<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<MutexGuard<'a, Reauth>, String>> {
        // Boxed, so that the future of every request does not include the whole exchange.
        Box::pin(async move {
            let mut reauth = self.reauth.lock().await;
            match *reauth {
                Reauth::Started => return Err("re-authentication was interrupted".to_owned()),
                Reauth::At { due, allowed } if Instant::now() >= due => {
                    tokio::time::sleep_until(allowed).await;
                    let credentials =
                        Credentials::get(connection.address(), &self.config, &self.provider)
                            .await
                            .map_err(|error| error.to_string())?;
                    *reauth = Reauth::Started;
                    *reauth = authenticate(connection, &self.config, credentials)
                        .await
                        .map_err(|error| error.to_string())?;
                }
                Reauth::At { .. } | Reauth::Never => (),
            }
            Ok(reauth)
        })
    }
}

impl Credentials {
    /// Returns the credentials for the broker at `address`.
    pub fn get<'a>(
        address: &'a str,
        config: &'a SecurityConfig,
        provider: &'a CredentialProvider,
    ) -> Boxed<'a, Credentials> {
        Box::pin(async move {
            if config.uses_iam() {
                let signer = IamSigner::new(address, &config.credential_source).await?;
                return Ok(Credentials::Iam(signer));
            }
            match config.selected_mechanism() {
                Some(LoginMechanism::Gssapi) => {
                    let kerberos = &config.credential_source.kerberos;
                    let login = KerberosLogin::start(address, kerberos).await?;
                    Ok(Credentials::Kerberos(login))
                }
                Some(LoginMechanism::OAuthBearer) => {
                    let token = provider.token(config).await?;
                    Ok(Credentials::Token(token))
                }
                Some(LoginMechanism::Password(mechanism)) if !config.username.is_empty() => {
                    let password = provider.password(config).await?;
                    Ok(match mechanism {
                        SaslMechanism::Plain => Credentials::Plain(password),
                        SaslMechanism::Scram(mechanism) => Credentials::Scram(mechanism, password),
                    })
                }
                Some(LoginMechanism::Password(_) | LoginMechanism::MskIam) | None => {
                    let has_command = config.credential_source.command.is_some();
                    Err(ClientError::Usage(missing_properties(config, has_command)))
                }
            }
        })
    }

    /// See [`Secret::invalidate`].
    fn invalidate(&self) -> bool {
        match self {
            Credentials::Plain(secret)
            | Credentials::Scram(_, secret)
            | Credentials::Token(secret) => secret.invalidate(),
            Credentials::Iam(signer) => {
                let Some(output) = &signer.credentials.output else { return false };
                output.invalidate()
            }
            Credentials::Kerberos(_) => false,
        }
    }
}

/// Names the properties to set, given that the mechanism or the username is missing.
fn missing_properties(config: &SecurityConfig, has_command: bool) -> &'static str {
    match (
        config.mechanism.is_none(),
        config.username.is_empty(),
        config.password.reveal().is_empty() && !has_command,
    ) {
        (true, true, true) => {
            "security.protocol requires SASL credentials: set sasl.mechanism, sasl.username and \
             sasl.password, or for Kerberos only sasl.mechanism=GSSAPI"
        }
        (true, true, false) => {
            "security.protocol requires SASL credentials: set sasl.mechanism and sasl.username"
        }
        (true, false, true) => {
            "security.protocol requires SASL credentials: set sasl.mechanism and sasl.password"
        }
        (true, false, false) => "security.protocol requires SASL credentials: set sasl.mechanism",
        (false, _, true) => {
            "security.protocol requires SASL credentials: set sasl.username and sasl.password"
        }
        (false, _, false) => "security.protocol requires SASL credentials: set sasl.username",
    }
}

async fn authenticate(
    connection: &Connection,
    config: &SecurityConfig,
    credentials: Credentials,
) -> Result<Reauth, ClientError> {
    let mut exchange = SaslExchange { connection, config, lifetime: None };
    exchange.handshake(config.selected_mechanism().map_or(MSK_IAM, LoginMechanism::name)).await?;
    let started = Instant::now();
    let result = match credentials {
        Credentials::Plain(ref password) => exchange
            .send(format!("\0{}\0{}", config.username, password.text.reveal()))
            .await
            .map(drop),
        Credentials::Scram(mechanism, ref password) => {
            exchange.scram(mechanism, password.text.reveal()).await
        }
        Credentials::Token(ref token) => exchange.oauth_bearer(token.text.reveal().trim()).await,
        Credentials::Iam(ref signer) => exchange.iam(signer).await,
        Credentials::Kerberos(login) => {
            exchange.kerberos(login).await?;
            return Ok(exchange.next_reauth(started));
        }
    };

    match result {
        Err(ClientError::Login { address, user, reason, cause }) => {
            let may_get_newer = credentials.invalidate();
            if !may_get_newer {
                return Err(ClientError::Login { address, user, reason, cause });
            }
            // The error is retriable, and the next connection gets new credentials.
            return Err(ClientError::Disconnected {
                address,
                api: "SaslAuthenticate",
                reason,
                cause: None,
            });
        }
        result => result?,
    }
    Ok(exchange.next_reauth(started))
}

impl SaslExchange<'_> {
    fn next_reauth(&self, started: Instant) -> Reauth {
        // The last quarter is a margin for queued requests, because the broker checks the session
        // when it reads them.
        let due = self.lifetime.and_then(|lifetime| started.checked_add(lifetime / 4 * 3));
        due.map_or(Reauth::Never, |due| Reauth::At { due, allowed: started + REAUTH_INTERVAL_MIN })
    }

    async fn handshake(&self, mechanism: &str) -> Result<(), ClientError> {
        let response =
            self.connection.call(&SaslHandshakeRequest { mechanism: mechanism.to_owned() }).await?;
        let reason = match ErrorCode::from(response.error_code) {
            ErrorCode::None => return Ok(()),
            ErrorCode::UnsupportedSaslMechanism => {
                format!(
                    "SASL mechanism {mechanism} is not enabled; the broker offers {}",
                    response.mechanisms.join(", ")
                )
            }
            ErrorCode::IllegalSaslState => {
                "SASL is not enabled on this listener; use security.protocol=PLAINTEXT or SSL"
                    .to_owned()
            }
            code => code.to_string(),
        };
        let needs_kerberos = mechanism != GSSAPI && response.mechanisms == [GSSAPI];
        let cause = needs_kerberos.then_some(AuthFailure::Kerberos(KerberosFailure::NotSelected));
        Err(self.error(reason, cause))
    }

    /// Runs the SCRAM exchange (RFC 5802).
    async fn scram(&mut self, mechanism: Mechanism, password: &str) -> Result<(), ClientError> {
        let mut nonce = [0; 24];
        host::random::fill(&mut nonce);
        let extension = if self.config.is_delegated { ",tokenauth=true" } else { "" };
        let (exchange, client_first) = ClientExchange::begin(
            mechanism,
            &self.config.username,
            password,
            &STANDARD.encode(nonce),
            extension,
        );
        let server_first = self.send(client_first).await?;
        let (client_final, server_proof) =
            exchange.respond(&server_first).map_err(|error| self.error(error.to_string(), None))?;
        let server_final = self.send(client_final).await?;
        server_proof.check(&server_final).map_err(|error| self.error(error.to_string(), None))
    }

    /// Runs the OAUTHBEARER exchange (RFC 7628), with the extensions of KIP-342.
    async fn oauth_bearer(&mut self, token: &str) -> Result<(), ClientError> {
        let extensions: String = self
            .config
            .oauth
            .extensions
            .iter()
            .map(|(key, value)| format!("{key}={value}\x01"))
            .collect();
        let challenge =
            self.send(format!("n,,\x01auth=Bearer {token}\x01{extensions}\x01")).await?;
        if challenge.is_empty() {
            return Ok(());
        }
        // The broker reports a failure as a challenge, which the client must acknowledge. The
        // response to that has no more detail.
        drop(self.send("\x01".to_owned()).await);
        Err(self.error(
            format!("the broker rejected the token: {}", error::sanitize(&challenge)),
            Some(AuthFailure::Token),
        ))
    }

    /// Sends a signed request, as `AWS_MSK_IAM` or as an OAUTHBEARER token.
    async fn iam(&mut self, signer: &IamSigner) -> Result<(), ClientError> {
        let result = if self.config.mechanism == Some(LoginMechanism::MskIam) {
            self.send(signer.payload()).await.map(drop)
        } else {
            self.oauth_bearer(&signer.token()).await
        };
        result.map_err(|error| match error {
            ClientError::Login { reason, .. } => {
                self.error(signer.explain(&reason), Some(AuthFailure::AwsIam))
            }
            error => error,
        })
    }

    /// Runs the GSSAPI exchange (RFC 4752).
    async fn kerberos(&mut self, mut login: Box<KerberosLogin>) -> Result<(), ClientError> {
        let mut challenge = Bytes::new();
        loop {
            match login.respond(challenge).await? {
                KerberosMessage::Token(next, token) => {
                    login = next;
                    challenge = self.send_bytes(token.into()).await?;
                }
                KerberosMessage::Last(token) => {
                    return self.send_bytes(token.into()).await.map(drop);
                }
            }
        }
    }

    async fn send(&mut self, message: String) -> Result<String, ClientError> {
        let response = self.send_bytes(message.into()).await?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    }

    async fn send_bytes(&mut self, auth_bytes: Bytes) -> Result<Bytes, ClientError> {
        let response = self.connection.call(&SaslAuthenticateRequest { auth_bytes }).await?;
        self.lifetime = u64::try_from(response.session_lifetime_ms)
            .ok()
            .filter(|ms| *ms > 0)
            .map(Duration::from_millis);
        let code = ErrorCode::from(response.error_code);
        if code == ErrorCode::None {
            return Ok(response.auth_bytes);
        }

        let reason = response
            .error_message
            .filter(|text| !text.is_empty())
            .unwrap_or_else(|| code.to_string());
        if reason.contains(MSK_RATE_LIMIT) {
            let address = self.connection.address().to_owned();
            return Err(ClientError::Disconnected {
                address,
                api: "SaslAuthenticate",
                reason: RATE_LIMITED.to_owned(),
                cause: None,
            });
        }
        let cause = if self.config.uses_kerberos() {
            AuthFailure::Kerberos(KerberosFailure::Rejected)
        } else {
            AuthFailure::Credentials
        };
        Err(self.error(reason, (code == ErrorCode::SaslAuthenticationFailed).then_some(cause)))
    }

    fn error(&self, reason: String, cause: Option<AuthFailure>) -> ClientError {
        ClientError::Login {
            address: self.connection.address().to_owned(),
            user: self.config.user().to_owned(),
            reason,
            cause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::fake::{FakeBroker, Script};
    use crate::protocol::api::ApiKey;
    use crate::protocol::api::k03_metadata::MetadataRequest;

    async fn authenticated(script: Script) -> (Arc<FakeBroker>, Connection) {
        let broker = FakeBroker::start(script).await;
        let client = broker.sasl_client();
        let connection =
            Connection::open(&client.config().bootstrap_servers[0], client.config()).await;
        (broker, connection.expect("authenticates"))
    }

    /// Sends requests until one fails, or until many re-authentications would have been due.
    async fn call_until_error(connection: &Connection) -> Option<ClientError> {
        let calls = async {
            loop {
                match connection.call(&MetadataRequest::default()).await {
                    Ok(response) => assert_eq!(response.error_code, 0),
                    Err(error) => return error,
                }
            }
        };
        tokio::time::timeout(REAUTH_INTERVAL_MIN * 40, calls).await.ok()
    }

    fn handshakes_count(received: &[ApiKey]) -> usize {
        received.iter().filter(|api| **api == ApiKey::SaslHandshake).count()
    }

    #[tokio::test]
    async fn reauthentication_is_not_interleaved_with_requests() {
        let started = Instant::now();
        let (broker, connection) = authenticated(|api, received| {
            let is_interleaved = api != ApiKey::SaslAuthenticate
                && received.ends_with(&[ApiKey::SaslHandshake, api]);
            Some(if is_interleaved { ErrorCode::IllegalSaslState } else { ErrorCode::None })
        })
        .await;
        tokio::select! {
            errors = futures_util::future::join_all([&connection; 4].map(call_until_error)) => {
                panic!("{errors:?}")
            }
            () = broker.wait_for(ApiKey::SaslAuthenticate, 3) => {
                assert!(started.elapsed() >= REAUTH_INTERVAL_MIN * 2)
            }
        }
        // There was time for thousands of requests, but none may be sent in an expired session.
        assert!(broker.received(ApiKey::Metadata) < 100);
    }

    #[tokio::test]
    async fn a_rejected_reauthentication_closes_the_connection() {
        let script: Script = |api, received| match api == ApiKey::SaslAuthenticate
            && handshakes_count(received) == 2
        {
            true => Some(ErrorCode::SaslAuthenticationFailed),
            false => Some(ErrorCode::None),
        };
        let (_, connection) = authenticated(script).await;
        assert!(matches!(
            call_until_error(&connection).await,
            Some(ClientError::Disconnected { .. })
        ));
        assert!(
            connection.close_reason().is_some_and(|reason| reason.contains("cannot authenticate"))
        );
    }

    #[tokio::test]
    async fn nothing_is_sent_after_a_cancelled_reauthentication() {
        let (broker, connection) = authenticated(|_, received| {
            (handshakes_count(received) < 2).then_some(ErrorCode::None)
        })
        .await;
        tokio::select! {
            error = call_until_error(&connection) => panic!("{error:?}"),
            () = broker.wait_for(ApiKey::SaslHandshake, 2) => (),
        }
        assert!(call_until_error(&connection).await.is_some());
        assert_eq!(connection.close_reason(), Some("re-authentication was interrupted"));
    }
}
