//! Validates the OAUTHBEARER tokens of one listener (KIP-768), and reloads the issuer's keys as
//! they rotate.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until, timeout};

use crate::broker::config::listeners::set;
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::config::{self, JAAS, Scope, Settings};
use crate::net::http_client::{HttpClient, HttpEndpoint, HttpPolicy, Method};
use crate::security::jwt::{ExpectedClaims, KeySet, TokenError};
use crate::security::tls::{StoreSource, TlsClientConfig, TrustStore};
use crate::security::{Password, jaas_options};
use crate::types::WallMs;
use crate::types::backoff::{self, Backoff};

const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits the requests to the issuer that clients can cause with forged tokens.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Clients wait for a fetch, so it is retried only once. Even with jitter, the backoff is at least
/// [`FETCH_INTERVAL_MIN`].
const HTTP_POLICY: HttpPolicy = HttpPolicy {
    timeout: FETCH_TIMEOUT,
    retries: 1,
    backoff: Backoff { first: Duration::from_millis(1250), ..backoff::HTTP },
    response_bytes_max: 1 << 20,
};
/// How long a client waits for a periodic refresh before the cached keys are used.
const REFRESH_WAIT_MAX: Duration = Duration::from_secs(1);
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// The token config and cached keys of a listener.
pub struct TokenValidator {
    expected: ExpectedClaims,
    source: KeySource,
    refresh_interval: Duration,
    cache: watch::Sender<Cache>,
    /// Held during a load, so that concurrent clients share one.
    loading: Arc<Mutex<LastLoad>>,
}

struct LastLoad {
    began: Instant,
    /// The earliest time for the next request to the issuer.
    next_at: Instant,
}

struct LoadFailure {
    reason: String,
    retry_after: Option<Duration>,
}

struct Cache {
    keys: Arc<KeySet>,
    refresh_at: Instant,
    is_failing: bool,
}

enum KeySource {
    File(PathBuf),
    Url(String, HttpClient),
}

impl TokenValidator {
    /// Reads a listener's configs and loads the keys. Blocks. An unreachable URL is only logged,
    /// because the issuer may start later.
    pub fn new(settings: &Settings) -> Result<TokenValidator, String> {
        let value = |key: &str| {
            let given = set(settings, &format!("oauthbearer.{key}")).or_else(|| set(settings, key));
            given
                .or_else(|| config::key(Scope::Broker, key)?.default)
                .unwrap_or_default()
                .to_owned()
        };
        let number = |key: &str| {
            value(key)
                .trim()
                .parse::<u64>()
                .map_err(|_| format!("{key}: expected a non-negative number"))
        };

        let source = KeySource::new(&value(JWKS_URL), &value(JAAS))
            .map_err(|why| format!("{JWKS_URL}: {why}"))?;
        let now = Instant::now();
        let loaded = source.load();
        let refresh_interval = match (&source, &loaded) {
            (KeySource::File(_), Err(failure)) => {
                return Err(format!("{JWKS_URL}: {}", failure.reason));
            }
            (KeySource::File(path), Ok(keys)) if keys.is_empty() => {
                return Err(format!("{JWKS_URL}: {} has no public signature key", path.display()));
            }
            (KeySource::File(_), Ok(_)) => Duration::ZERO,
            (KeySource::Url(..), _) => {
                Duration::from_millis(number("sasl.oauthbearer.jwks.endpoint.refresh.ms")?)
            }
        };

        let expected = ExpectedClaims {
            issuer: Some(value("sasl.oauthbearer.expected.issuer"))
                .filter(|issuer| !issuer.is_empty()),
            audiences: config::items(&value("sasl.oauthbearer.expected.audience"))
                .map(str::to_owned)
                .collect(),
            subject_claim: value("sasl.oauthbearer.sub.claim.name"),
            clock_skew: Duration::from_secs(number("sasl.oauthbearer.clock.skew.seconds")?),
        };

        let cache =
            watch::Sender::new(Cache { keys: Arc::default(), refresh_at: now, is_failing: false });
        let validator = TokenValidator {
            expected,
            source,
            refresh_interval,
            cache,
            loading: Arc::new(Mutex::new(LastLoad::new(now, &loaded))),
        };
        validator.store(loaded);
        Ok(validator)
    }

    /// Returns the token's user, and how much longer the token is accepted.
    pub async fn validate(
        self: &Arc<Self>,
        token: &str,
        now: WallMs,
    ) -> Result<(String, Duration), TokenError> {
        let received = Instant::now();
        let keys = || Arc::clone(&self.cache.borrow().keys);
        if self.cache.borrow().refresh_at <= received {
            let wait = match self.source {
                KeySource::File(_) => FETCH_TIMEOUT,
                KeySource::Url(..) if self.cache.borrow().is_failing => Duration::ZERO,
                KeySource::Url(..) => REFRESH_WAIT_MAX,
            };
            timeout(wait, self.reload(received)).await.unwrap_or_default();
        }
        let mut claims = keys().verify(token);
        // The issuer may have added a key, or replaced one under the same id.
        if matches!(claims, Err(TokenError::UnknownKey | TokenError::Signature)) {
            self.reload(received).await;
            claims = keys().verify(token);
        }
        self.expected.check(&claims?, now.0 as f64 / 1000.0 + received.elapsed().as_secs_f64())
    }

    /// Returns once a load that began after `since` has ended, or at once during the issuer's
    /// `Retry-After`. A load continues if the caller stops waiting.
    async fn reload(self: &Arc<Self>, since: Instant) {
        let mut last = Arc::clone(&self.loading).lock_owned().await;
        if since < last.began || last.next_at > Instant::now() + FETCH_INTERVAL_MIN {
            return;
        }
        if matches!(self.source, KeySource::Url(..)) {
            sleep_until(last.next_at).await;
        }
        last.began = Instant::now();
        let validator = Arc::clone(self);
        let load = move || {
            let loaded = validator.source.load();
            *last = LastLoad::new(last.began, &loaded);
            validator.store(loaded);
        };
        spawn_blocking_isolated("loading the JWKS", load).await;
    }

    /// Keeps the previous keys if the load failed, and logs the first failure in a row.
    fn store(&self, loaded: Result<KeySet, LoadFailure>) {
        if let Err(LoadFailure { reason, .. }) = &loaded
            && !self.cache.borrow().is_failing
        {
            tracing::warn!(target: "klog::broker", "cannot load the JWKS, so only keys that were \
                 loaded earlier are accepted: {reason}");
        }
        self.cache.send_modify(|cache| {
            cache.is_failing = loaded.is_err();
            cache.refresh_at = Instant::now()
                + if cache.is_failing {
                    RETRY_AFTER.min(self.refresh_interval)
                } else {
                    self.refresh_interval
                };
            if let Ok(keys) = loaded {
                cache.keys = Arc::new(keys);
            }
        });
    }
}

impl LastLoad {
    /// Describes a load that has just ended.
    fn new(began: Instant, loaded: &Result<KeySet, LoadFailure>) -> LastLoad {
        let next_at = match loaded {
            Ok(_) => began + FETCH_INTERVAL_MIN,
            Err(failure) => {
                Instant::now() + FETCH_INTERVAL_MIN.max(failure.retry_after.unwrap_or_default())
            }
        };
        LastLoad { began, next_at }
    }
}

impl KeySource {
    /// As in Kafka, the trust store for HTTPS is an option of the listener's login module.
    fn new(url: &str, jaas: &str) -> io::Result<KeySource> {
        match url.split_once(':') {
            Some(("file", path)) => Ok(KeySource::File(
                percent_decode_str(path).decode_utf8_lossy().into_owned().into(),
            )),
            Some(("http" | "https", _))
                if url
                    .split('/')
                    .nth(2)
                    .is_some_and(|host| !host.is_empty() && !host.contains('@')) =>
            {
                let mut options = jaas_options(jaas)
                    .ok_or_else(|| io::Error::other(format!("{JAAS} has an unclosed quote")))?;
                let inline = options
                    .remove("ssl.truststore.certificates")
                    .map(|pem| StoreSource::Text(Password::new(pem)));
                let source =
                    options.remove("ssl.truststore.location").map(StoreSource::File).or(inline);
                let trusted = TrustStore {
                    source,
                    password: options.remove("ssl.truststore.password").map(Password::new),
                };
                let endpoint = HttpEndpoint {
                    url: url.to_owned(),
                    headers: vec![("accept", Password::new("application/json"))],
                    is_local: false,
                };
                let http = HttpClient::new(
                    vec![endpoint],
                    &TlsClientConfig { trusted, ..TlsClientConfig::default() },
                    HTTP_POLICY,
                )?;
                Ok(KeySource::Url(url.to_owned(), http))
            }
            _ => Err(io::Error::other(
                "OAUTHBEARER needs a file:, http:// or https:// URL without credentials; unsigned \
                 tokens are not supported",
            )),
        }
    }

    /// Blocks.
    fn load(&self) -> Result<KeySet, LoadFailure> {
        let mut retry_after = None;
        let (name, text) = match self {
            KeySource::File(path) => (path.display().to_string(), config::text::read(path)),
            KeySource::Url(url, http) => {
                let text = match http.send(&Method::GET, "", None) {
                    Ok(response) => {
                        retry_after = response.retry_after;
                        if response.status.is_success() {
                            config::text::decode(&response.body)
                        } else {
                            Err(io::Error::other(format!("HTTP {}", response.status)))
                        }
                    }
                    Err(error) => Err(error),
                };
                (url.clone(), text)
            }
        };
        let keys = text.map_err(|error| error.to_string()).and_then(|text| KeySet::parse(&text));
        keys.map_err(|why| LoadFailure { reason: format!("{name}: {why}"), retry_after })
    }
}
