//! The GSSAPI mechanism (RFC 4752): gets Kerberos tickets from the system's library, and finds the
//! cause of its errors.

use std::ffi::CString;
use std::fs::File;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Mutex;

use crate::client::{AuthFailure, ClientError, CredentialFailure, KerberosFailure};
use crate::net::blocking::run_detached;
use crate::os::gssapi::{Credential, CredentialStore, GssError, SecurityContext};
use crate::types::split_host_port;

pub const GSSAPI: &str = "GSSAPI";

/// As in librdkafka. Java has no default.
const DEFAULT_SERVICE: &str = "kafka";
/// Longer than MIT's library waits for one KDC, and shorter than `default.api.timeout.ms`.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The bit that offers or selects no security layer. Kafka has none, and encrypts with TLS.
const NO_SECURITY_LAYER: u8 = 1;

/// Is held during each call of the library, so that one connection does not read a cache while
/// another renews it. The value is a part of the names of the keytabs' caches.
static CACHE_GENERATION: Mutex<u64> = Mutex::const_new(0);

/// The `sasl.kerberos.*` properties. Each is empty if it is not set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KerberosConfig {
    pub service: String,
    pub principal: String,
    /// If it is set, none of the user's ticket caches is read or written.
    pub keytab: String,
    /// Replaces `KRB5CCNAME`.
    pub ticket_cache: String,
}

/// The state of one authentication to one broker.
pub struct KerberosLogin {
    address: String,
    config: KerberosConfig,
    credential: Credential,
    context: SecurityContext,
}

/// The next message for the broker.
pub enum KerberosMessage {
    /// The broker's response goes to [`KerberosLogin::respond`].
    Token(Box<KerberosLogin>, Vec<u8>),
    Last(Vec<u8>),
}

/// A failure that is not yet attributed to a broker.
struct LoginError {
    cause: LoginCause,
    reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum LoginCause {
    /// A retry may succeed, mostly because the KDC was unreachable.
    Transient,
    Permanent(KerberosFailure),
}

impl KerberosLogin {
    /// Gets the client's ticket-granting ticket, for the broker at `address`.
    pub async fn start(
        address: &str,
        config: &KerberosConfig,
    ) -> Result<Box<KerberosLogin>, ClientError> {
        let login_address = address.to_owned();
        let login_config = config.clone();
        let start = move |generation: &mut u64| {
            login_config.check_service()?;
            let credential = login_config.acquire(generation)?;
            let host = split_host_port(&login_address).map_or(&*login_address, |(host, _)| host);
            let context = SecurityContext::new(login_config.service(), host)?;
            let (address, config) = (login_address, login_config);
            Ok(Box::new(KerberosLogin { address, config, credential, context }))
        };
        call_library(start).await.map_err(|error| error.for_broker(address, &config.principal))
    }

    /// Takes the broker's last message, which is empty at first.
    pub async fn respond(
        self: Box<Self>,
        challenge: Bytes,
    ) -> Result<KerberosMessage, ClientError> {
        let address = self.address.clone();
        let principal = self.config.principal.clone();
        let result = call_library(move |_| self.next_message(&challenge)).await;
        result.map_err(|error| error.for_broker(&address, &principal))
    }

    fn next_message(mut self: Box<Self>, challenge: &[u8]) -> Result<KerberosMessage, LoginError> {
        if !self.context.is_established() {
            let step = self.context.step(&self.credential, challenge);
            let token = step.map_err(|error| self.config.step_error(error))?;
            return Ok(KerberosMessage::Token(self, token));
        }
        // The offer and the choice both have a byte of layers and three bytes of a size limit.
        let offer = self.context.unwrap_token(challenge)?;
        if !matches!(offer[..], [layers, _, _, _] if layers & NO_SECURITY_LAYER != 0) {
            let reason = "the broker requires a SASL security layer, which klog does not support";
            return Err(LoginError::permanent(KerberosFailure::Other, reason.to_owned()));
        }
        let choice = self.context.wrap_message(&[NO_SECURITY_LAYER, 0, 0, 0])?;
        Ok(KerberosMessage::Last(choice))
    }
}

impl KerberosConfig {
    /// Removes the type from the name of a keytab or a cache, such as `FILE:/etc/app.keytab`.
    pub fn file_path(name: &str) -> &str {
        ["FILE:", "file:"].iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name)
    }

    fn service(&self) -> &str {
        if self.service.is_empty() { DEFAULT_SERVICE } else { &self.service }
    }

    /// The library adds the host and the realm, so no principal can match a name that has them.
    fn check_service(&self) -> Result<(), LoginError> {
        if !self.service.contains(['/', '@']) {
            return Ok(());
        }
        let reason = format!("the service name '{}' has a host or a realm", self.service);
        Err(LoginError::permanent(KerberosFailure::ServiceName, reason))
    }

    fn principal(&self) -> Option<&str> {
        Some(self.principal.as_str()).filter(|name| !name.is_empty())
    }

    fn acquire(&self, generation: &mut u64) -> Result<Credential, LoginError> {
        if self.keytab.is_empty() {
            return self.acquire_from_cache();
        }
        // The library renews a ticket after half of its lifetime, and hides the errors of that. If
        // the ticket has expired anyway, an empty cache gives a new one or the real error.
        match self.acquire_from_keytab(*generation) {
            Err(LoginError { cause: LoginCause::Permanent(KerberosFailure::Expired), .. }) => {
                *generation += 1;
                self.acquire_from_keytab(*generation)
            }
            result => result,
        }
    }

    fn acquire_from_cache(&self) -> Result<Credential, LoginError> {
        let cache = c_string(self.ticket_cache.clone())?;
        let store = (!cache.is_empty()).then_some(CredentialStore { cache: &cache, keytab: None });
        unexpired(Credential::acquire(self.principal(), store)?)
    }

    /// With a keytab, a retry replaces a ticket that has expired since it was acquired.
    fn step_error(&self, error: GssError) -> LoginError {
        let mut error = LoginError::from(error);
        let is_expired = error.cause == LoginCause::Permanent(KerberosFailure::Expired);
        if is_expired && !self.keytab.is_empty() {
            error.cause = LoginCause::Transient;
        }
        error
    }

    /// Keeps the tickets in the memory of this process, in one cache for each identity.
    fn acquire_from_keytab(&self, generation: u64) -> Result<Credential, LoginError> {
        let path = KerberosConfig::file_path(&self.keytab);
        // The library takes an unreadable keytab for an absent one, and blames the ticket cache.
        if let Err(error) = File::open(path) {
            let reason = format!("cannot read {path}: {error}");
            return Err(LoginError::permanent(KerberosFailure::UnreadableKeytab, reason));
        }

        let cache = c_string(format!("MEMORY:klog {generation} {:?} {path}", self.principal))?;
        let keytab = c_string(format!("FILE:{path}"))?;
        let store = CredentialStore { cache: &cache, keytab: Some(&keytab) };
        match Credential::acquire(self.principal(), Some(store)).map_err(LoginError::from) {
            Ok(credential) => unexpired(credential),
            Err(error) if error.cause == LoginCause::Permanent(KerberosFailure::NoTicket) => {
                let owner = self.principal().unwrap_or("any principal");
                let reason = format!("the keytab {path} has no key for {owner}");
                Err(LoginError::permanent(KerberosFailure::Keytab, reason))
            }
            Err(error) => Err(error),
        }
    }
}

impl LoginError {
    fn permanent(cause: KerberosFailure, reason: String) -> LoginError {
        LoginError { cause: LoginCause::Permanent(cause), reason }
    }

    fn for_broker(self, address: &str, principal: &str) -> ClientError {
        match self.cause {
            LoginCause::Transient => super::error::no_token("the Kerberos KDC", self.reason)
                .caused_by(CredentialFailure::Kdc),
            LoginCause::Permanent(cause) => ClientError::Login {
                address: address.to_owned(),
                user: principal.to_owned(),
                reason: self.reason,
                cause: Some(AuthFailure::Kerberos(cause)),
            },
        }
    }
}

impl From<GssError> for LoginError {
    fn from(error: GssError) -> LoginError {
        let cause = match error {
            GssError::StaticBinary => LoginCause::Permanent(KerberosFailure::StaticBinary),
            GssError::NoLibrary(_) => LoginCause::Permanent(KerberosFailure::NoLibrary),
            GssError::NoCredentialStore => LoginCause::Permanent(KerberosFailure::OnlyDefaultCache),
            GssError::Status { major, minor, .. } => cause_of_status(major, minor),
        };
        LoginError { cause, reason: super::error::sanitize(&error.to_string()) }
    }
}

/// Runs `work` on a thread of its own, which the runtime does not wait for at shutdown.
async fn call_library<T: Send + 'static>(
    work: impl FnOnce(&mut u64) -> Result<T, LoginError> + Send + 'static,
) -> Result<T, LoginError> {
    let call = async {
        let mut generation = CACHE_GENERATION.lock().await;
        run_detached("kerberos", move || work(&mut generation)).await
    };
    let reason = match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(Ok(result)) => return result,
        Ok(Err(error)) => format!("cannot start a thread: {error}"),
        Err(_) => format!("no response within {} s", CALL_TIMEOUT.as_secs()),
    };
    Err(LoginError { cause: LoginCause::Transient, reason })
}

/// The library returns an expired ticket without an error.
fn unexpired(credential: Credential) -> Result<Credential, LoginError> {
    if credential.lifetime.is_zero() {
        let reason = "the Kerberos ticket has expired".to_owned();
        return Err(LoginError::permanent(KerberosFailure::Expired, reason));
    }
    Ok(credential)
}

fn c_string(text: String) -> Result<CString, LoginError> {
    CString::new(text)
        .map_err(|error| LoginError::permanent(KerberosFailure::Other, error.to_string()))
}

/// MIT and Heimdal number their errors alike. The first 128 are those of RFC 4120, section 7.5.9.
fn cause_of_status(major: u32, minor: i32) -> LoginCause {
    const FIRST_ERROR: i32 = -1_765_328_384;
    const GSS_S_NO_CRED: u32 = 7 << 16;
    const GSS_S_CREDENTIALS_EXPIRED: u32 = 11 << 16;

    LoginCause::Permanent(match minor.wrapping_sub(FIRST_ERROR) {
        // C_PRINCIPAL_UNKNOWN, CLIENT_REVOKED, KEY_EXP, PREAUTH_FAILED, BAD_INTEGRITY, KT_NOTFOUND
        6 | 18 | 23 | 24 | 31 | 181 => KerberosFailure::Keytab,
        // S_PRINCIPAL_UNKNOWN
        7 => KerberosFailure::UnknownService,
        // TKT_EXPIRED
        32 => KerberosFailure::Expired,
        // NEVER_VALID, TKT_NYV, SKEW, KDCREP_SKEW
        11 | 33 | 37 | 148 => KerberosFailure::ClockSkew,
        // CC_NOTFOUND, FCC_NOFILE
        141 | 195 => KerberosFailure::NoTicket,
        // REALM_UNKNOWN, CONFIG_BADFORMAT, CONFIG_NODEFREALM
        154 | 136 | 224 => KerberosFailure::Realm,
        // SVC_UNAVAILABLE, KDC_UNREACH, REALM_CANT_RESOLVE
        29 | 156 | 220 => return LoginCause::Transient,
        _ if major == GSS_S_NO_CRED => KerberosFailure::NoTicket,
        _ if major == GSS_S_CREDENTIALS_EXPIRED => KerberosFailure::Expired,
        _ => KerberosFailure::Other,
    })
}
