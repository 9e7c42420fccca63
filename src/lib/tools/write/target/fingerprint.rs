//! Lets a dump say what its schema ids mean, so that a restore can tell whether they mean the same
//! in another registry.
//!
//! `consume -J` adds a hash of the schema to each line that has a schema id. The schemas come from
//! the known registry, or else from the cluster's `_schemas`.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use serde_json::Value;
use siphasher::sip::SipHasher;

use super::schema_ids::{RELOAD_AFTER, id_header, other_schema, schema_id};
use super::schemas_topic::{find_registry_topic, schemas_by_id};
use super::subjects::LOOKUP_TIMEOUT;
use super::topic::Topic;
use crate::client::{Client, ClientConfig, NewRecord};
use crate::records::record::RecordView;
use crate::registry::serdes::RecordPart;
use crate::registry::{RegistryClient, SchemaText};
use crate::schema::SchemaType;
use crate::tools::{Endpoint, ToolError, ToolErrorKind};

/// Binary numbers can look like schema ids. After this many unknown ids in keys, or in values, the
/// registry is no longer asked about that part.
const UNKNOWN_IDS_MAX: usize = 32;
const FINGERPRINT_DIGITS: usize = 16;

/// The fingerprints of the schemas of one cluster. Looks up only ids that records have, and blocks.
#[derive(Debug)]
pub struct SchemaFingerprints {
    cluster: ClientConfig,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Removed after a failure, so that no further record waits for it.
    registry: Option<RegistryClient>,
    /// `None` for an id that the registry does not have.
    by_id: HashMap<i32, Option<u64>>,
    /// By [`RecordPart`].
    unknown_counts: [usize; 2],
    loaded_at: Option<Instant>,
    /// Why an id may have a schema that was not found.
    failure: Option<String>,
    has_warned: bool,
}

impl SchemaFingerprints {
    /// Names the registry, if one is known, and the cluster. Sends no request.
    pub fn new(registry: Option<RegistryClient>, cluster: ClientConfig) -> SchemaFingerprints {
        let registry = registry.map(|registry| registry.with_read_timeout(LOOKUP_TIMEOUT));
        SchemaFingerprints { cluster, state: Mutex::new(State { registry, ..State::default() }) }
    }

    /// Returns whether a record seems to have a schema id.
    #[inline]
    pub fn apply_to(view: &RecordView<'_>) -> bool {
        id_in(view, RecordPart::Key).is_some() || id_in(view, RecordPart::Value).is_some()
    }

    /// Adds the fingerprints of a record to its line of JSON, which is at the end of `line`.
    pub fn append(&self, line: &mut Vec<u8>, view: &RecordView<'_>) {
        for part in [RecordPart::Key, RecordPart::Value] {
            if let Some(id) = id_in(view, part)
                && let Some(fingerprint) = self.find(id, part, view.topic)
            {
                line.truncate(line.len() - b"}\n".len());
                let member = format!(",{}:\"{fingerprint:016x}\"}}\n", field_name(part));
                line.extend_from_slice(member.as_bytes());
            }
        }
    }

    /// Fails if the `line` of a dump gives a schema id of the record another meaning than it has
    /// in this cluster.
    #[inline]
    pub(super) fn check(
        &self,
        topic: &Topic<'_>,
        record: &NewRecord<'_>,
        line: &[u8],
    ) -> Result<(), ToolError> {
        for (part, bytes) in [(RecordPart::Key, record.key), (RecordPart::Value, record.value)] {
            if let Some(id) = schema_id(bytes, id_header(record.headers, part))
                && let Some(dumped) = parse(line, part)
            {
                self.compare(topic, (id, part), dumped)?;
            }
        }
        Ok(())
    }

    fn compare(
        &self,
        topic: &Topic<'_>,
        (id, part): (i32, RecordPart),
        dumped: u64,
    ) -> Result<(), ToolError> {
        let Some(here) = self.find(id, part, topic.name.as_str()) else {
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            if !state.has_warned
                && let Some(failure) = &state.failure
            {
                let warning = format!("cannot check what schema id {id} means here: {failure}");
                topic.reporter.warn(&warning);
                state.has_warned = true;
            }
            // A registry would give the id to the next schema that someone registers.
            if state.failure.is_none() && (state.registry.is_some() || !state.by_id.is_empty()) {
                let message = format!(
                    "the target's registry has no schema id {id}, so consumers could not decode \
                     the records, or would later decode them wrongly"
                );
                let hint = "restore _schemas first, dump them decoded with 'consume -J -s auto' \
                     and produce that with a schema, or write them anyway with --allow-loss";
                return Err(ToolError::new(ToolErrorKind::SchemaConflict, message).hint(hint));
            }
            return Ok(());
        };
        if here == dumped {
            return Ok(());
        }
        Err(ToolError::new(ToolErrorKind::SchemaConflict, other_schema(id)).hint(
            "dump them decoded with 'consume -J -s auto' and produce that with a schema, use \
             'topic copy --to', or write them anyway with --allow-loss",
        ))
    }

    fn find(&self, id: i32, part: RecordPart, topic: &str) -> Option<u64> {
        let state = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = state.by_id.get(&id) {
            return *known;
        }
        if let Some(registry) = &state.registry {
            let unknown_count = &mut state.unknown_counts[part as usize];
            if *unknown_count >= UNKNOWN_IDS_MAX {
                return None;
            }
            match registry.schema_by_id_for(id, Some(&part.subject(topic))) {
                Ok(text) => return *state.by_id.entry(id).or_insert(Some(fingerprint_of(&text))),
                Err(error) if error.is_not_found() => {
                    *unknown_count += 1;
                    return *state.by_id.entry(id).or_insert(None);
                }
                Err(error) => {
                    state.registry = None;
                    state.failure = Some(error.to_string());
                }
            }
        }

        let is_stale = |at: Instant| at.elapsed() >= RELOAD_AFTER && state.failure.is_none();
        if state.loaded_at.is_none_or(is_stale) {
            match self.load() {
                Ok(loaded) => state.by_id.extend(loaded),
                Err(failure) => state.failure = state.failure.take().or(Some(failure)),
            }
            state.loaded_at = Some(Instant::now());
        }
        *state.by_id.get(&id)?
    }

    /// Reads `_schemas` with a client and a thread of its own, because the caller may be a task of
    /// a runtime with one thread.
    fn load(&self) -> Result<Vec<(i32, Option<u64>)>, String> {
        let read = || -> Result<_, Box<dyn std::error::Error + Send + Sync>> {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let client = runtime.block_on(Client::connect(self.cluster.clone()))?;
            let endpoint = Endpoint { client: &client, runtime: &runtime };
            let Some(topic) = find_registry_topic(endpoint)? else { return Ok(Vec::new()) };
            let schemas = schemas_by_id(endpoint, &topic)?.into_iter();
            Ok(schemas.map(|(id, it)| (id, it.text.as_ref().map(fingerprint_of))).collect())
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, read);
            let joined = thread.map_err(|error| error.to_string())?.join();
            let read = joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            read.map_err(|error| error.to_string())
        })
    }
}

/// Hashes a schema without the spacing that registries change. Dumps depend on the result.
fn fingerprint_of(text: &SchemaText) -> u64 {
    let mut canonical = match (text.schema_type, serde_json::from_str::<Value>(&text.schema)) {
        (SchemaType::Avro, Ok(json)) => format!("avro {json}"),
        (SchemaType::Json, Ok(json)) => format!("json {json}"),
        (SchemaType::Protobuf, _) | (_, Err(_)) => text.schema.split_whitespace().collect(),
    };
    for reference in &text.references {
        canonical += &format!("\n{} {}", reference.name, reference.version);
    }
    SipHasher::new().hash(canonical.as_bytes())
}

#[inline]
fn id_in(view: &RecordView<'_>, part: RecordPart) -> Option<i32> {
    let header = view.headers.iter().rfind(|header| header.name == part.header().as_bytes());
    let bytes = if part == RecordPart::Key { view.key } else { view.value };
    schema_id(bytes, header.and_then(|header| header.value))
}

fn field_name(part: RecordPart) -> &'static str {
    match part {
        RecordPart::Key => "\"key_schema_fingerprint\"",
        RecordPart::Value => "\"value_schema_fingerprint\"",
    }
}

/// Reads a fingerprint from a line of JSON. Within a string, the quotes of the name would be
/// escaped.
fn parse(line: &[u8], part: RecordPart) -> Option<u64> {
    let name = field_name(part).as_bytes();
    let rest = &line[memchr::memmem::rfind(line, name)? + name.len()..];
    let value = rest.trim_ascii_start().strip_prefix(b":")?.trim_ascii_start();
    let digits = value.strip_prefix(b"\"")?.get(..FINGERPRINT_DIGITS)?;
    u64::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}
