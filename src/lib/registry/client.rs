//! A blocking client for any Confluent-compatible schema registry.

mod tls;

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use ureq::Agent;
use ureq::http::{Method, Request, StatusCode};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector as _, TcpConnector};

use self::tls::TlsConnector;
use super::config::RegistryConfig;
use super::model::{CONTENT_TYPE, DEFAULT_CONTEXT, Guid, SchemaText, SubjectVersion, Version, integer, string};
use super::references;
use crate::client::security::{tls_config, trust};
use crate::schema::Schema;
use crate::types::visible;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than a klog registry retries a write, so that its error arrives.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(45);
const RESPONSE_BYTES_MAX: u64 = 256 << 20;
const CACHED_SCHEMAS_MAX: usize = 4096;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

type Result<T, E = RegistryError> = std::result::Result<T, E>;

/// Why a registry call failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// No response arrived.
    #[error("cannot reach the schema registry at {url}: {reason}")]
    Unreachable {
        /// The registry.
        url: String,
        /// The network or TLS error.
        reason: String,
    },
    /// The registry responded with an error.
    #[error("{message} (schema registry error {code})")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// The `error_code`, such as 40401; the HTTP status if the response has none.
        code: u32,
        /// The registry's explanation.
        message: String,
    },
    /// The response is not one of the registry API.
    #[error("unexpected response from the schema registry at {url}: {reason}")]
    Malformed {
        /// The registry.
        url: String,
        /// What is wrong with the response.
        reason: String,
    },
    /// A schema cannot be parsed.
    #[error("{0}")]
    Schema(String),
}

impl RegistryError {
    /// Whether the subject, version, schema or config does not exist. A plain 404, as from a wrong URL, does not count.
    pub fn is_not_found(&self) -> bool {
        matches!(self, RegistryError::Rejected { code: 40401..=40499, .. })
    }
}

/// A registry client. Clones share connections and cached schemas.
#[derive(Clone, Debug)]
pub struct RegistryClient(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    config: RegistryConfig,
    agent: Agent,
    /// The index of the URL that responded last.
    preferred: AtomicUsize,
    /// Schemas by the path of their id or GUID. Versions are not cached, because a hard delete frees their numbers.
    cache: Mutex<HashMap<String, SchemaText>>,
}

impl RegistryClient {
    /// Loads the TLS files, if any. Does not connect.
    pub fn new(config: RegistryConfig) -> Result<RegistryClient> {
        // Credentials go only to the configured host: no redirects, and no proxy that could read them.
        let proxy = ureq::Proxy::try_from_env().filter(|_| !config.url().contains("http://"));
        let options = Agent::config_builder().proxy(proxy).max_redirects(0).http_status_as_error(false);
        let options = options.timeout_connect(Some(CONNECT_TIMEOUT)).timeout_global(Some(REQUEST_TIMEOUT));
        let options =
            options.user_agent(concat!("klog/", env!("CARGO_PKG_VERSION"))).accept(format!("{CONTENT_TYPE}, application/json")).build();
        let agent = if config.url().contains("https://") {
            let tls = tls_config(&config.tls.security, trust::provider())
                .map_err(|error| RegistryError::Unreachable { url: config.url().to_owned(), reason: error.to_string() })?;
            let connector = ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default()).chain(TlsConnector(Arc::new(tls)));
            Agent::with_parts(options, connector, DefaultResolver::default())
        } else {
            options.new_agent()
        };
        Ok(RegistryClient(Arc::new(Shared { config, agent, preferred: AtomicUsize::new(0), cache: Mutex::default() })))
    }

    /// See [`RegistryConfig::url`].
    pub fn url(&self) -> &str {
        self.0.config.url()
    }

    /// See [`RegistryConfig::has_credentials`].
    pub fn has_credentials(&self) -> bool {
        self.0.config.has_credentials()
    }

    /// Returns the schema with this id, from the cache if possible.
    pub fn schema_by_id(&self, id: i32) -> Result<SchemaText> {
        self.cached(format!("/schemas/ids/{id}"))
    }

    /// Returns the schema with this GUID, from the cache if possible.
    pub fn schema_by_guid(&self, guid: Guid) -> Result<SchemaText> {
        self.cached(format!("/schemas/guids/{guid}"))
    }

    /// Fetches the direct and indirect references of `text`, including soft-deleted ones, and parses it.
    pub fn parse(&self, text: &SchemaText) -> Result<Schema> {
        references::parse(text, DEFAULT_CONTEXT, &|subject, version| {
            let path = format!("{}/versions/{version}?deleted={}", subject_path(subject), version > 0);
            self.well_formed(SchemaText::from_json(&self.get(&path)?))
        })
    }

    /// Returns one version of a subject.
    pub fn version(&self, subject: &str, version: Version) -> Result<SubjectVersion> {
        self.find_version(subject, version, false)
    }

    /// Like [`RegistryClient::version`]; `deleted` includes soft-deleted versions.
    pub fn find_version(&self, subject: &str, version: Version, deleted: bool) -> Result<SubjectVersion> {
        self.well_formed(SubjectVersion::from_json(&self.get(&format!("{}/versions/{version}?deleted={deleted}", subject_path(subject)))?))
    }

    /// Returns the sorted subjects; `deleted` includes soft-deleted ones.
    pub fn subjects(&self, deleted: bool) -> Result<Vec<String>> {
        self.sorted(self.get(&format!("/subjects?deleted={deleted}"))?)
    }

    /// Returns the sorted versions of a subject; `deleted` includes soft-deleted ones.
    pub fn versions(&self, subject: &str, deleted: bool) -> Result<Vec<i32>> {
        self.sorted(self.get(&format!("{}/versions?deleted={deleted}", subject_path(subject)))?)
    }

    /// Returns the latest version of each subject, sorted by subject.
    pub fn latest_versions(&self) -> Result<Vec<SubjectVersion>> {
        let subjects = self.subjects(false)?;
        // Some registries lack this route and others truncate its result, so it only saves requests.
        let listed = self.get("/schemas?latestOnly=true").unwrap_or_default();
        let listed = listed.as_array().into_iter().flatten().flat_map(SubjectVersion::from_json);
        let mut listed: HashMap<_, _> = listed.map(|version| (version.subject.clone(), version)).collect();
        let latest =
            |subject: &String| listed.remove(subject).map(Ok).or_else(|| optional(self.version(subject, Version::Latest)).transpose());
        subjects.iter().filter_map(latest).collect()
    }

    /// Registers a schema, unless the subject already has it, and returns its id.
    pub fn register(&self, subject: &str, text: &SchemaText, normalize: bool) -> Result<i32> {
        self.well_formed(integer(&self.post(&format!("{}/versions?normalize={normalize}", subject_path(subject)), text)?, "id"))
    }

    /// Returns the version of `subject` that has this schema.
    pub fn lookup(&self, subject: &str, text: &SchemaText, normalize: bool) -> Result<Option<SubjectVersion>> {
        let found = optional(self.post(&format!("{}?normalize={normalize}", subject_path(subject)), text))?;
        found.map(|found| self.well_formed(SubjectVersion::from_json(&found))).transpose()
    }

    /// Returns why `text` is incompatible with `version`, or without one, why registering it would fail. Empty means compatible.
    pub fn check(&self, subject: &str, version: Option<Version>, text: &SchemaText) -> Result<Vec<String>> {
        let version = version.map(|version| format!("/{version}")).unwrap_or_default();
        let response = self.post(&format!("/compatibility{}/versions{version}?verbose=true", subject_path(subject)), text)?;
        let reasons: Vec<String> = response["messages"].as_array().into_iter().flatten().filter_map(Value::as_str).map(visible).collect();
        match response["is_compatible"].as_bool() {
            Some(true) => Ok(Vec::new()),
            Some(false) if reasons.is_empty() => Ok(vec!["the registry gave no reason".to_owned()]),
            Some(false) => Ok(reasons),
            None => self.well_formed(Err("'is_compatible' must be a boolean".to_owned())),
        }
    }

    /// Deletes one version or a whole subject, and returns the versions. Only what is soft-deleted can be deleted permanently.
    pub fn delete(&self, subject: &str, version: Option<Version>, permanent: bool) -> Result<Vec<i32>> {
        let version = version.map(|version| format!("/versions/{version}")).unwrap_or_default();
        let response = self.call(Method::DELETE, &format!("{}{version}?permanent={permanent}", subject_path(subject)), None)?;
        self.sorted(if response.is_array() { response } else { json!([response]) })
    }

    /// Returns the compatibility level in effect for a subject, or the global one.
    pub fn compatibility(&self, subject: Option<&str>) -> Result<String> {
        let config = optional(self.get(&format!("{}?defaultToGlobal=true", config_path(subject))))?.unwrap_or_default();
        match string(&config, "compatibilityLevel") {
            Err(_) if subject.is_some() => self.compatibility(None),
            level => self.well_formed(level),
        }
    }

    /// Sets the compatibility level of a subject, or the global one. Without a level, deletes that config.
    pub fn set_compatibility(&self, subject: Option<&str>, level: Option<&str>) -> Result<()> {
        match level {
            Some(level) => self.call(Method::PUT, &config_path(subject), Some(&json!({ "compatibility": level }))).map(drop),
            None => optional(self.call(Method::DELETE, &config_path(subject), None)).map(drop),
        }
    }

    fn cached(&self, path: String) -> Result<SchemaText> {
        let lock = || self.0.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(text) = lock().get(&path) {
            return Ok(text.clone());
        }
        let text = self.well_formed(SchemaText::from_json(&self.get(&path)?))?;
        let mut cache = lock();
        if cache.len() >= CACHED_SCHEMAS_MAX {
            cache.clear();
        }
        cache.insert(path, text.clone());
        Ok(text)
    }

    fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, None)
    }

    fn post(&self, path: &str, text: &SchemaText) -> Result<Value> {
        self.call(Method::POST, path, Some(&text.to_json()))
    }

    /// Tries each URL in turn. A single URL gets a second attempt, because the server may have closed a pooled connection.
    fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let urls: Vec<&str> = self.url().split(',').collect();
        let (mut index, mut attempts) = (self.0.preferred.load(Ordering::Relaxed), 1);
        loop {
            let response = self.send(&method, &format!("{}{path}", urls[index]), body);
            let is_retriable = match &response {
                Err(ureq::Error::Io(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => true,
                // Repeating the deletion of "latest" would delete another version.
                _ if method == Method::DELETE => false,
                Ok((status, _)) => status.is_server_error() && urls.len() > 1,
                Err(error) => urls.len() > 1 || !matches!(error, ureq::Error::Timeout(_)),
            };
            if !is_retriable || attempts >= urls.len().max(2) {
                let reason = |error: ureq::Error| error.into_io().to_string();
                let (status, bytes) =
                    response.map_err(|error| RegistryError::Unreachable { url: self.url().to_owned(), reason: reason(error) })?;
                self.0.preferred.store(index, Ordering::Relaxed);
                return self.decode(status, &bytes);
            }
            (index, attempts) = ((index + 1) % urls.len(), attempts + 1);
        }
    }

    fn send(&self, method: &Method, url: &str, body: Option<&Value>) -> Result<(StatusCode, Vec<u8>), ureq::Error> {
        let mut request = Request::builder().method(method).uri(url);
        for (name, value) in &self.0.config.headers {
            request = request.header(*name, value.reveal());
        }
        let mut response = match body {
            Some(body) => self.0.agent.run(request.header("content-type", CONTENT_TYPE).body(body.to_string())?)?,
            None => self.0.agent.run(request.body(())?)?,
        };
        Ok((response.status(), response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec()?))
    }

    fn decode(&self, status: StatusCode, bytes: &[u8]) -> Result<Value> {
        let body = if bytes.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(bytes) };
        if status.is_success() {
            return self.well_formed(body.map_err(|error| format!("the body is not JSON: {error}")));
        }
        let body = body.unwrap_or_default();
        let message =
            body["message"].as_str().map_or_else(|| format!("HTTP {status} from {}", self.url()), |text| visible(&format!("{text:.4000}")));
        let code = integer(&body, "error_code").map_or(status.as_u16().into(), i32::unsigned_abs);
        Err(RegistryError::Rejected { status: status.as_u16(), code, message })
    }

    fn sorted<T: serde::de::DeserializeOwned + Ord>(&self, list: Value) -> Result<Vec<T>> {
        let mut items: Vec<T> = self.well_formed(serde_json::from_value(list).map_err(|error| error.to_string()))?;
        items.sort_unstable();
        Ok(items)
    }

    fn well_formed<T>(&self, decoded: Result<T, String>) -> Result<T> {
        decoded.map_err(|reason| RegistryError::Malformed { url: self.url().to_owned(), reason: visible(&format!("{reason:.300}")) })
    }
}

fn subject_path(subject: &str) -> String {
    format!("/subjects/{}", utf8_percent_encode(subject, ESCAPED))
}

fn config_path(subject: Option<&str>) -> String {
    subject.map_or_else(|| "/config".to_owned(), |subject| format!("/config/{}", utf8_percent_encode(subject, ESCAPED)))
}

fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => result.map(Some),
    }
}
