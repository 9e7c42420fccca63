//! Finds or registers the schema that a request names, and caches its serializer.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::error::{Code, Result};
use super::lock;
use crate::registry::serdes::{Serializer, ensure_registered};
use crate::registry::{RegistryClient, SchemaText, SubjectVersion, Version};
use crate::schema::{Scalars, SchemaType};

/// How long a subject's latest version is assumed to stay the latest.
const LATEST_AGE_MAX: Duration = Duration::from_secs(1);
/// Ids and versions change only if a schema is deleted, or the registry is replaced.
const AGE_MAX: Duration = Duration::from_secs(5);
const CACHED_MAX: usize = 256;

/// How a request names a schema.
#[derive(Clone, Copy, Debug)]
pub enum SchemaRef<'a> {
    /// It is registered unless the subject has it.
    Text(SchemaType, &'a str),
    Id(i32),
    Version(Version),
    /// `SUBJECT[:VERSION]` or `id:N`, with an optional `#MESSAGE`.
    Selector(&'a str),
}

/// A registered schema.
pub struct Resolved {
    serializer: Serializer,
    pub id: i32,
    /// `None` if the schema was named by its id or by a selector.
    pub version: Option<i32>,
}

/// One caller's access to the registry.
pub struct Schemas {
    registry: Option<RegistryClient>,
    /// Whether the registry sees the proxy's credentials instead of the caller's.
    shares_login: bool,
    /// By the digest of the subject and the [`SchemaRef`].
    cache: Mutex<HashMap<[u8; 32], Cached>>,
}

/// A schema with its time of expiry.
type Cached = (Instant, Arc<Resolved>);

impl Schemas {
    pub fn new(registry: Option<RegistryClient>, shares_login: bool) -> Schemas {
        Schemas { registry, shares_login, cache: Mutex::default() }
    }

    pub fn registry(&self) -> Result<&RegistryClient> {
        self.registry.as_ref().ok_or_else(|| {
            Code::UNPROCESSABLE.with(
                "this format needs a schema registry: start 'klog rest --registry URL', or use the \
                 json or binary format",
            )
        })
    }
}

impl Resolved {
    pub fn schema_type(&self) -> Option<SchemaType> {
        self.serializer.schema().map(|schema| schema.schema_type())
    }

    /// Fails unless the schema has the type that the request names.
    pub fn require_type(&self, expected: SchemaType) -> Result<()> {
        match self.schema_type() {
            Some(actual) if actual != expected => Err(Code::INVALID_SCHEMA
                .with(format!("schema {} has the type {actual}, not {expected}", self.id))),
            Some(_) | None => Ok(()),
        }
    }

    pub fn encode(&self, json: &[u8], scalars: Scalars) -> Result<Bytes> {
        let mut encoded = Vec::with_capacity(json.len());
        self.serializer.encode(json, scalars, &mut encoded)?;
        Ok(encoded.into())
    }
}

/// Returns the schema for a key or value whose subject is `subject`. Blocks.
pub fn resolve(schemas: &Schemas, subject: &str, schema: SchemaRef<'_>) -> Result<Arc<Resolved>> {
    let key: [u8; 32] = Sha256::digest(format!("{subject:?} {schema:?}")).into();
    let now = Instant::now();
    if let Some((_, cached)) = lock(&schemas.cache).get(&key).filter(|(until, _)| now < *until) {
        return Ok(Arc::clone(cached));
    }

    let resolved = Arc::new(fetch(schemas, subject, schema)?);
    let may_be_latest =
        matches!(schema, SchemaRef::Version(Version::Latest) | SchemaRef::Selector(_));
    let until = Instant::now() + if may_be_latest { LATEST_AGE_MAX } else { AGE_MAX };
    let mut cache = lock(&schemas.cache);
    cache.retain(|_, (until, _)| now < *until);
    if cache.len() < CACHED_MAX {
        cache.insert(key, (until, Arc::clone(&resolved)));
    }
    Ok(resolved)
}

/// Runs work that needs the registry or encodes records, off the threads that serve connections.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Code::INTERNAL.with(error))?
}

fn fetch(schemas: &Schemas, subject: &str, schema: SchemaRef<'_>) -> Result<Resolved> {
    let registry = schemas.registry()?;
    let exactly = |found: SubjectVersion| (format!("id:{}", found.id), Some(found.version));
    let (selector, version) = match schema {
        SchemaRef::Text(schema_type, text) => {
            let text = SchemaText { schema_type, schema: text.to_owned(), references: Vec::new() };
            exactly(register(schemas, registry, subject, &text)?)
        }
        SchemaRef::Version(version) => exactly(registry.version(subject, version)?),
        SchemaRef::Id(id) => (format!("id:{id}"), None),
        SchemaRef::Selector(selector) => (selector.to_owned(), None),
    };
    let serializer = Serializer::registered(registry, &selector, Some(subject))?;
    // The id follows the magic byte.
    let id = serializer.prefix().get(1..).and_then(<[u8]>::first_chunk::<4>).copied();
    let id = id.ok_or_else(|| Code::INTERNAL.with("the serializer has no schema id"))?;
    Ok(Resolved { serializer, id: i32::from_be_bytes(id), version })
}

fn register(
    schemas: &Schemas,
    registry: &RegistryClient,
    subject: &str,
    text: &SchemaText,
) -> Result<SubjectVersion> {
    if !schemas.shares_login {
        return Ok(ensure_registered(registry, subject, text, false)?.0);
    }
    registry.lookup(subject, text, false)?.ok_or_else(|| {
        Code::DENIED.with(format!(
            "subject '{subject}' does not have this schema, and the proxy registers none with its \
             own credentials: register it with the schema registry first"
        ))
    })
}
