//! A blocking client for any Confluent-compatible schema registry, and for AWS Glue.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::config::{Authorizer, RegistryConfig};
use super::error::{GlueErrorKind, RegistryError};
use super::glue::{self, GlueAddress, GlueClient};
use super::model::{
    CONTENT_TYPE, DEFAULT_CONTEXT, Guid, SchemaText, SubjectVersion, Version, has_encryption_rule,
    integer, qualify, split_context, string,
};
use super::{level, references};
use crate::client::{KeyStore, Password};
use crate::net::http_client::{
    HttpBody, HttpClient, HttpPolicy, HttpRequest, HttpResponse, Method,
};
use crate::schema::Schema;
use crate::types::{backoff, visible};

/// The timeout is longer than a klog registry retries a write, so that its error arrives.
const HTTP_POLICY: HttpPolicy = HttpPolicy {
    timeout: Duration::from_secs(45),
    retries: 3,
    backoff: backoff::HTTP,
    response_bytes_max: 256 << 20,
};
const CACHED_SCHEMAS_MAX: usize = 4096;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

type Result<T, E = RegistryError> = std::result::Result<T, E>;

/// A registry client. Clones share connections and cached schemas.
#[derive(Clone, Debug)]
pub struct RegistryClient {
    shared: Arc<Shared>,
    read_timeout: Option<Duration>,
}

#[derive(Debug)]
struct Shared {
    config: RegistryConfig,
    api: Api,
    /// Schemas by the path of their id or GUID, with the subject as a query. Versions are not
    /// cached, because a hard delete frees their numbers.
    cache: Mutex<HashMap<String, SchemaText>>,
}

#[derive(Debug)]
enum Api {
    Confluent { http: HttpClient, authorizer: Option<Box<Authorizer>> },
    Glue(Box<GlueClient>),
}

impl Api {
    fn new(config: &RegistryConfig) -> Result<Api> {
        if let Some(address) = GlueAddress::parse(config.url()) {
            return Ok(Api::Glue(Box::new(GlueClient::new(address, &config.client)?)));
        }
        let http = HttpClient::with_proxy(
            config.endpoints(),
            &config.client.security.tls_client(),
            HTTP_POLICY,
            config.client.route.proxy.as_ref(),
        )
        .map_err(|error| RegistryError::unreachable(config.url(), &error))?;
        let authorizer = config.authorizer().map_err(|reason| RegistryError::NoCredentials {
            url: config.url().to_owned(),
            reason,
            cause: None,
        })?;
        Ok(Api::Confluent { http, authorizer: authorizer.map(Box::new) })
    }
}

impl RegistryClient {
    /// Loads the TLS files, if any. Does not connect.
    pub fn new(config: RegistryConfig) -> Result<RegistryClient> {
        let api = Api::new(&config)?;
        let shared = Arc::new(Shared { config, api, cache: Mutex::default() });
        Ok(RegistryClient { shared, read_timeout: None })
    }

    /// Returns whether this is AWS Glue Schema Registry. Only its schemas and versions can be read.
    pub fn is_glue(&self) -> bool {
        self.glue().is_some()
    }

    /// Fails for Glue, as all methods do that change, check or configure schemas.
    pub fn require_confluent(&self) -> Result<()> {
        self.confluent().map(drop)
    }

    /// Limits how long a GET request waits for each server. Writes keep their longer timeout.
    pub fn with_read_timeout(self, timeout: Duration) -> RegistryClient {
        RegistryClient { read_timeout: Some(timeout), ..self }
    }

    /// Returns whether the registry may receive Kafka passwords: the user has asked for that, or it
    /// belongs to the local cluster.
    pub fn takes_sasl_passwords(&self) -> bool {
        self.shared.config.has_sasl_password()
    }

    /// Returns a client of the same registry that authenticates only as this user. It shares no
    /// connection or cached schema with this one.
    pub fn for_user(&self, user: &str, password: &str) -> Result<RegistryClient> {
        let mut config = self.shared.config.clone();
        config.set_basic_auth(user, password);
        // A registry may take the principal from a client certificate.
        config.client.security.own = KeyStore::default();
        Ok(RegistryClient { read_timeout: self.read_timeout, ..RegistryClient::new(config)? })
    }

    /// See [`RegistryConfig::url`].
    pub fn url(&self) -> &str {
        self.shared.config.url()
    }

    /// See [`RegistryConfig::has_credentials`].
    pub fn has_credentials(&self) -> bool {
        self.shared.config.has_credentials()
    }

    /// Returns the schema with this id in the default context, from the cache if possible.
    pub fn schema_by_id(&self, id: i32) -> Result<SchemaText> {
        self.schema_by_id_for(id, None)
    }

    /// Like [`RegistryClient::schema_by_id`], but prefers the context in which `subject` has this
    /// id. The references of the result name their context.
    pub fn schema_by_id_for(&self, id: i32, subject: Option<&str>) -> Result<SchemaText> {
        if self.is_glue() {
            let message = format!("{} has no schema id {id}, because Glue uses UUIDs", self.url());
            return Err(RegistryError::Glue { kind: GlueErrorKind::UnknownId, message });
        }
        let path = format!("/schemas/ids/{id}");
        let query = subject_query(subject);
        let requested_context = subject.map_or(DEFAULT_CONTEXT, |subject| split_context(subject).0);

        self.cached(format!("{path}{query}"), &|| {
            let response = match self.get(&format!("{path}{query}")) {
                // Some registries find an id only under its own subjects, and a topic's records may
                // use any subject's schemas.
                Err(error)
                    if error.is_not_found()
                        && subject.is_some()
                        && requested_context == DEFAULT_CONTEXT =>
                {
                    return self.schema_by_id(id);
                }
                response => response?,
            };
            let mut text = self.well_formed(SchemaText::from_json(&response))?;

            let owner = match response["subject"].as_str() {
                // Older registries omit the subject. Without one in the request, they search only
                // the default context.
                None if subject.is_some() && !text.references.is_empty() => {
                    let versions = self.get_if_available(&format!("{path}/versions{query}"))?;
                    string(&versions[0], "subject").ok()
                }
                owner => owner.map(str::to_owned),
            };
            let context =
                owner.as_deref().map_or(requested_context, |owner| split_context(owner).0);

            for reference in
                text.references.iter_mut().filter(|reference| !reference.subject.starts_with(":."))
            {
                reference.subject = qualify(context, &reference.subject);
            }
            Ok(text)
        })
    }

    /// Returns [`SubjectVersion::encrypts`] for the schema of [`RegistryClient::schema_by_id_for`].
    pub(super) fn id_encrypts(&self, id: i32, subject: Option<&str>) -> Result<bool> {
        let path = format!("/schemas/ids/{id}");
        let response = match self.get(&format!("{path}{}", subject_query(subject))) {
            Err(error) if error.is_not_found() => self.get(&path)?,
            response => response?,
        };
        Ok(has_encryption_rule(&response))
    }

    /// Returns the subjects that have this id, if the registry shows them.
    pub(in crate::registry) fn subjects_of(&self, id: i32, subject: &str) -> Result<Vec<String>> {
        let query = subject_query(Some(subject));
        let versions = self.get_if_available(&format!("/schemas/ids/{id}/versions{query}"))?;
        let versions = versions.as_array().into_iter().flatten();
        Ok(versions.filter_map(|version| string(version, "subject").ok()).collect())
    }

    /// Returns the schema with this GUID, from the cache if possible.
    pub fn schema_by_guid(&self, guid: Guid) -> Result<SchemaText> {
        self.schema_by_guid_for(guid, None)
    }

    /// Like [`RegistryClient::schema_by_guid`]. A GUID covers only the names of the references, so
    /// it can exist in several contexts with different meanings. The first of them that has
    /// `subject` is used.
    pub fn schema_by_guid_for(&self, guid: Guid, subject: Option<&str>) -> Result<SchemaText> {
        let path = format!("/schemas/guids/{guid}");
        if let Some(glue) = self.glue() {
            return self.cached(path, &|| glue.schema(guid, self.read_timeout));
        }
        self.cached(format!("{path}{}", subject_query(subject)), &|| {
            let response = self.get(&path)?;
            let text = self.well_formed(SchemaText::from_json(&response))?;
            if text.references.is_empty() {
                return Ok(text);
            }

            // The first context that has the subject, or else the first of all.
            let mut chosen = None;
            let holders = self.get_if_available(&format!("{path}/ids"))?;
            for holder in holders.as_array().into_iter().flatten() {
                let context = self.well_formed(string(holder, "context"))?;
                let id = self.well_formed(integer(holder, "id"))?;
                let subject = subject.map(|subject| qualify(&context, subject));
                if let Some(subject) = subject {
                    let versions_path = format!("{}/versions?deleted=true", subject_path(&subject));
                    let versions = self.get_if_available(&versions_path)?;
                    if versions.is_array() {
                        return self.schema_by_id_for(id, Some(&subject));
                    }
                }
                chosen.get_or_insert((id, qualify(&context, "")));
            }

            let Some((id, prefix)) = chosen else { return Ok(text) };
            self.schema_by_id_for(id, Some(prefix.as_str()).filter(|prefix| !prefix.is_empty()))
        })
    }

    /// Fetches the direct and indirect references of `text`, including soft-deleted ones, and
    /// parses it.
    pub fn parse(&self, text: &SchemaText) -> Result<Schema> {
        if self.is_glue() {
            return glue::parse(text);
        }
        references::parse(text, DEFAULT_CONTEXT, &|subject, version| {
            let path =
                format!("{}/versions/{version}?deleted={}", subject_path(subject), version > 0);
            let response = self.get(&path)?;
            self.well_formed(SchemaText::from_json(&response))
        })
    }

    /// Returns one version of a subject.
    pub fn version(&self, subject: &str, version: Version) -> Result<SubjectVersion> {
        self.find_version(subject, version, false)
    }

    /// Like [`RegistryClient::version`]; `deleted` includes soft-deleted versions.
    pub fn find_version(
        &self,
        subject: &str,
        version: Version,
        deleted: bool,
    ) -> Result<SubjectVersion> {
        if let Some(glue) = self.glue() {
            return glue.version(subject, version, self.read_timeout);
        }
        self.well_formed(SubjectVersion::from_json(&self.version_json(subject, version, deleted)?))
    }

    pub(super) fn version_json(
        &self,
        subject: &str,
        version: Version,
        deleted: bool,
    ) -> Result<Value> {
        self.get(&format!("{}/versions/{version}?deleted={deleted}", subject_path(subject)))
    }

    /// Returns the sorted subjects; `deleted` includes soft-deleted ones.
    pub fn subjects(&self, deleted: bool) -> Result<Vec<String>> {
        if let Some(glue) = self.glue() {
            return glue.names(self.read_timeout);
        }
        let response = self.get(&format!("/subjects?deleted={deleted}"))?;
        self.sorted(response)
    }

    /// Returns the sorted versions of a subject; `deleted` includes soft-deleted ones.
    pub fn versions(&self, subject: &str, deleted: bool) -> Result<Vec<i32>> {
        if let Some(glue) = self.glue() {
            return glue.versions(subject, self.read_timeout);
        }
        let path = format!("{}/versions?deleted={deleted}", subject_path(subject));
        let response = self.get(&path)?;
        self.sorted(response)
    }

    /// Returns a page of the versions of all subjects, which is empty if the registry lacks that
    /// route. `deleted` includes soft-deleted ones.
    pub(super) fn versions_page(&self, deleted: bool, offset: usize) -> Result<Vec<Value>> {
        let path = format!("/schemas?deleted={deleted}&offset={offset}&limit=1000");
        match self.get_if_available(&path)? {
            Value::Array(versions) => Ok(versions),
            _ => Ok(Vec::new()),
        }
    }

    /// Returns the latest version of each subject, sorted by subject.
    pub fn latest_versions(&self) -> Result<Vec<SubjectVersion>> {
        let subjects = self.subjects(false)?;
        // Some registries lack this route and others truncate its result, so it only saves
        // requests.
        let listed = self.get("/schemas?latestOnly=true").unwrap_or_default();
        let listed = listed.as_array().into_iter().flatten().flat_map(SubjectVersion::from_json);
        let mut listed: HashMap<_, _> =
            listed.map(|version| (version.subject.clone(), version)).collect();
        let mut latest = Vec::new();
        for subject in &subjects {
            let version = match listed.remove(subject) {
                Some(version) => Some(version),
                None => optional(self.version(subject, Version::Latest))?,
            };
            latest.extend(version);
        }
        Ok(latest)
    }

    /// Registers a schema, unless the subject already has it, and returns its id.
    pub fn register(&self, subject: &str, text: &SchemaText, normalize: bool) -> Result<i32> {
        let path = format!("{}/versions?normalize={normalize}", subject_path(subject));
        let response = self.post(&path, text)?;
        self.well_formed(integer(&response, "id"))
    }

    /// Returns the version of `subject` that has this schema.
    pub fn lookup(
        &self,
        subject: &str,
        text: &SchemaText,
        normalize: bool,
    ) -> Result<Option<SubjectVersion>> {
        let path = format!("{}?normalize={normalize}", subject_path(subject));
        let found = optional(self.post(&path, text))?;
        found.map(|found| self.well_formed(SubjectVersion::from_json(&found))).transpose()
    }

    /// Returns why `text` is incompatible with `version`, or without one, why registering it would
    /// fail. Empty means compatible.
    pub fn check(
        &self,
        subject: &str,
        version: Option<Version>,
        text: &SchemaText,
    ) -> Result<Vec<String>> {
        match self.request_check(subject, version, text) {
            // Karapace and Redpanda have only the route with a version.
            Err(error @ RegistryError::Rejected { status: 404 | 405 | 501, .. })
                if version.is_none() && !error.is_not_found() =>
            {
                self.check_each_version(subject, text)
            }
            reasons => reasons,
        }
    }

    /// Returns why registering `text` would fail, from a check against each version that the level
    /// covers. Only some registries extend one such check to all versions if the level is
    /// transitive.
    fn check_each_version(&self, subject: &str, text: &SchemaText) -> Result<Vec<String>> {
        let versions = optional(self.versions(subject, false))?.unwrap_or_default();
        if versions.is_empty() {
            // No request validates a first version.
            self.parse(&text.clone().relative_to(subject))?;
            return Ok(Vec::new());
        }
        if self.lookup(subject, text, false)?.is_some() {
            return Ok(Vec::new());
        }
        // At the level NONE, the check still validates the schema.
        let count = level::checked_count(&self.compatibility(Some(subject))?).max(1);
        for version in versions.into_iter().rev().take(count) {
            let reasons = self.request_check(subject, Some(Version::Number(version)), text)?;
            if !reasons.is_empty() {
                return Ok(reasons);
            }
        }
        Ok(Vec::new())
    }

    fn request_check(
        &self,
        subject: &str,
        version: Option<Version>,
        text: &SchemaText,
    ) -> Result<Vec<String>> {
        let version = version.map(|version| format!("/{version}")).unwrap_or_default();
        let response = self.post(
            &format!("/compatibility{}/versions{version}?verbose=true", subject_path(subject)),
            text,
        )?;
        let reasons: Vec<String> = response["messages"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .map(visible)
            .collect();
        match response["is_compatible"].as_bool() {
            Some(true) => Ok(Vec::new()),
            Some(false) if reasons.is_empty() => Ok(vec!["the registry gave no reason".to_owned()]),
            Some(false) => Ok(reasons),
            None => self.well_formed(Err("'is_compatible' must be a boolean".to_owned())),
        }
    }

    /// Deletes one version or a whole subject, and returns the versions. Only what is soft-deleted
    /// can be deleted permanently.
    pub fn delete(
        &self,
        subject: &str,
        version: Option<Version>,
        permanent: bool,
    ) -> Result<Vec<i32>> {
        let version = version.map(|version| format!("/versions/{version}")).unwrap_or_default();
        let response = self.call(
            Method::DELETE,
            &format!("{}{version}?permanent={permanent}", subject_path(subject)),
            None,
        )?;
        self.sorted(if response.is_array() { response } else { json!([response]) })
    }

    /// Returns the compatibility level in effect for a subject, or the global one.
    pub fn compatibility(&self, subject: Option<&str>) -> Result<String> {
        let path = format!("{}?defaultToGlobal=true", config_path(subject));
        let config = optional(self.get(&path))?.unwrap_or_default();
        match string(&config, "compatibilityLevel") {
            Err(_) if subject.is_some() => self.compatibility(None),
            level => self.well_formed(level),
        }
    }

    /// Returns the compatibility level that is set for the subject itself.
    pub(super) fn own_compatibility(&self, subject: &str) -> Result<Option<String>> {
        let config = optional(self.get(&config_path(Some(subject))))?.unwrap_or_default();
        Ok(string(&config, "compatibilityLevel").ok())
    }

    /// Sets the compatibility level of a subject, or the global one. Without a level, deletes that
    /// config.
    pub fn set_compatibility(&self, subject: Option<&str>, level: Option<&str>) -> Result<()> {
        let path = config_path(subject);
        if let Some(level) = level {
            self.call(Method::PUT, &path, Some(&json!({ "compatibility": level })))?;
        } else {
            optional(self.call(Method::DELETE, &path, None))?;
        }
        Ok(())
    }

    fn glue(&self) -> Option<&GlueClient> {
        match &self.shared.api {
            Api::Glue(glue) => Some(glue),
            Api::Confluent { .. } => None,
        }
    }

    fn confluent(&self) -> Result<(&HttpClient, Option<&Authorizer>)> {
        match &self.shared.api {
            Api::Confluent { http, authorizer } => Ok((http, authorizer.as_deref())),
            Api::Glue(_) => Err(RegistryError::Glue {
                kind: GlueErrorKind::Unsupported,
                message: format!(
                    "Glue is read-only in klog, which can only list and get the schemas of {}",
                    self.url()
                ),
            }),
        }
    }

    fn cached(&self, key: String, fetch: &dyn Fn() -> Result<SchemaText>) -> Result<SchemaText> {
        let lock = || self.shared.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(text) = lock().get(&key) {
            return Ok(text.clone());
        }
        let text = fetch()?;
        let mut cache = lock();
        if cache.len() >= CACHED_SCHEMAS_MAX {
            cache.clear();
        }
        cache.insert(key, text.clone());
        Ok(text)
    }

    fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, None)
    }

    /// Returns null if the registry lacks the route or the resource, or denies access to it.
    fn get_if_available(&self, path: &str) -> Result<Value> {
        match self.get(path) {
            Err(RegistryError::Rejected { status: 403..=405 | 501, .. }) => Ok(Value::Null),
            response => response,
        }
    }

    fn post(&self, path: &str, text: &SchemaText) -> Result<Value> {
        self.call(Method::POST, path, Some(&text.to_json()))
    }

    fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let (http, authorizer) = self.confluent()?;
        if self.shared.config.read_only && !changes_nothing(&method, path) {
            return Err(RegistryError::ReadOnly { url: self.url().to_owned() });
        }
        let text = body.map(Value::to_string);
        let body = text.as_deref().map(|text| HttpBody { content_type: CONTENT_TYPE, text });
        let send = |authorization: Option<&Password>| {
            let response = http.send_request(HttpRequest {
                method: &method,
                path,
                body,
                authorization,
                headers: &[],
                is_transient: None,
                timeout: if method == Method::GET { self.read_timeout } else { None },
            });
            response.map_err(|error| RegistryError::unreachable(self.url(), &error))
        };
        let Some(authorizer) = authorizer else {
            let response = send(None)?;
            return self.decode(&response);
        };

        let authorize = || {
            authorizer.header().map_err(|error| RegistryError::no_credentials(self.url(), &error))
        };
        let (header, secret) = authorize()?;
        let mut response = send(Some(&header))?;
        if response.status.as_u16() == 401 {
            let is_renewable = secret.invalidate();
            if is_renewable {
                let (header, _) = authorize()?;
                response = send(Some(&header))?;
            }
        }
        self.decode(&response)
    }

    fn decode(&self, response: &HttpResponse) -> Result<Value> {
        let status = response.status;
        let body = if response.body.is_empty() {
            Ok(Value::Null)
        } else {
            serde_json::from_slice(&response.body)
        };
        if status.is_success() {
            return self
                .well_formed(body.map_err(|error| format!("the body is not JSON: {error}")));
        }
        let body = body.unwrap_or_default();
        let mut message = body["message"].as_str().map_or_else(
            || format!("HTTP {status} from {}", self.url()),
            |text| visible(&format!("{text:.4000}")),
        );
        if let Some(delay) = response.retry_after {
            message += &format!("; retry after {} s", delay.as_secs());
        }
        let code = integer(&body, "error_code").map_or(status.as_u16().into(), i32::unsigned_abs);
        Err(RegistryError::Rejected { status: status.as_u16(), code, message })
    }

    fn sorted<T: serde::de::DeserializeOwned + Ord>(&self, list: Value) -> Result<Vec<T>> {
        let mut items: Vec<T> =
            self.well_formed(serde_json::from_value(list).map_err(|error| error.to_string()))?;
        items.sort_unstable();
        Ok(items)
    }

    fn well_formed<T>(&self, decoded: Result<T, String>) -> Result<T> {
        decoded.map_err(|reason| RegistryError::Malformed {
            url: self.url().to_owned(),
            reason: visible(&format!("{reason:.300}")),
        })
    }
}

/// The requests that register schemas with given ids.
#[cfg(feature = "console")]
impl RegistryClient {
    pub(super) fn own_mode(&self, subject: &str) -> Result<Option<String>> {
        let response = optional(self.get(&mode_path(subject)))?.unwrap_or_default();
        Ok(string(&response, "mode").ok())
    }

    /// Without a mode, the subject follows the global one again.
    pub(super) fn set_mode(&self, subject: &str, mode: Option<&str>) -> Result<()> {
        let path = mode_path(subject);
        let Some(mode) = mode else {
            return optional(self.call(Method::DELETE, &path, None)).map(drop);
        };
        self.call(Method::PUT, &format!("{path}?force=true"), Some(&json!({ "mode": mode })))
            .map(drop)
    }

    pub(super) fn import(&self, subject: &str, version: &Value) -> Result<()> {
        self.call(Method::POST, &format!("{}/versions", subject_path(subject)), Some(version))
            .map(drop)
    }
}

#[cfg(feature = "console")]
fn mode_path(subject: &str) -> String {
    format!("/mode/{}", utf8_percent_encode(subject, ESCAPED))
}

/// A look-up and a compatibility check use POST, because they send a schema.
fn changes_nothing(method: &Method, path: &str) -> bool {
    let is_lookup = path.strip_prefix("/subjects/").is_some_and(|subject| !subject.contains('/'));
    *method == Method::GET
        || (*method == Method::POST && (is_lookup || path.starts_with("/compatibility/")))
}

fn subject_path(subject: &str) -> String {
    format!("/subjects/{}", utf8_percent_encode(subject, ESCAPED))
}

fn subject_query(subject: Option<&str>) -> String {
    subject
        .map(|subject| format!("?subject={}", utf8_percent_encode(subject, ESCAPED)))
        .unwrap_or_default()
}

fn config_path(subject: Option<&str>) -> String {
    subject.map_or_else(
        || "/config".to_owned(),
        |subject| format!("/config/{}", utf8_percent_encode(subject, ESCAPED)),
    )
}

pub(super) fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => result.map(Some),
    }
}
