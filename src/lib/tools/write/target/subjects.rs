//! Encodes plain keys and values for a topic that has a subject in the registry, because its
//! consumers would fail on text.

use std::thread::JoinHandle;
use std::time::Duration;

use super::key_sample::{stored_ranges, tails, visit_records};
use super::schema_ids::{id_header, schema_id};
use super::topic::Topic;
use crate::client::{ClientError, Header, NewRecord};
use crate::registry::serdes::{RecordPart, Serializer, WriterSchema};
use crate::registry::{RegistryClient, RegistryError, SubjectVersion, Version};
use crate::schema::{Scalars, SchemaType};
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::TopicName;

/// Limits a registry request that most runs could do without.
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// How many offsets at the end of a partition are searched for a record with a schema id.
const RECENT_OFFSETS: i64 = 16;

/// Where to look for the subjects `TOPIC-key` and `TOPIC-value`.
#[derive(Clone, Debug)]
pub struct Subjects {
    /// The registry of the topic's cluster.
    pub registry: RegistryClient,
    /// Whether to encode keys. It is false if the user has said how to write them.
    pub encodes_keys: bool,
    /// Likewise for values.
    pub encodes_values: bool,
    /// How the values spell numbers and booleans.
    pub scalars: Scalars,
}

impl Subjects {
    /// Encodes both keys and values, from JSON.
    pub fn new(registry: RegistryClient) -> Subjects {
        Subjects { registry, encodes_keys: true, encodes_values: true, scalars: Scalars::Typed }
    }
}

/// Holds the encoded key and value of one record at a time.
#[derive(Debug, Default)]
pub struct EncodeBuffers([Vec<u8>; 2]);

pub(super) struct SubjectEncoder {
    subjects: Subjects,
    /// By [`RecordPart`].
    lookups: [Lookup; 2],
}

enum Lookup {
    NotStarted,
    Started(JoinHandle<Result<SubjectVersion, RegistryError>>),
    Found(Serializer),
    /// The part is written as it is.
    Plain,
}

/// A stored key or value, and its schema id header.
type StoredPart = (Vec<u8>, Option<Vec<u8>>);

impl SubjectEncoder {
    /// Starts to look up the subject of values in the background. Most topics have no keys or plain
    /// ones, so that subject waits for the first key.
    pub fn start(subjects: Subjects, topic: &TopicName) -> SubjectEncoder {
        let key = if subjects.encodes_keys { Lookup::NotStarted } else { Lookup::Plain };
        let mut value = Lookup::Plain;
        if subjects.encodes_values {
            let registry = subjects.registry.clone();
            let subject = RecordPart::Value.subject(topic.as_str());
            let thread = std::thread::Builder::new().spawn(move || latest(&registry, &subject));
            value = thread.map_or(Lookup::NotStarted, Lookup::Started);
        }
        SubjectEncoder { subjects, lookups: [key, value] }
    }

    pub fn encode<'r>(
        &mut self,
        topic: &Topic<'_>,
        record: &mut NewRecord<'r>,
        EncodeBuffers([key_buffer, value_buffer]): &'r mut EncodeBuffers,
    ) -> Result<bool, ToolError> {
        let mut has_changed = false;
        for (part, bytes, buffer, scalars) in [
            (RecordPart::Key, &mut record.key, key_buffer, Scalars::Typed),
            (RecordPart::Value, &mut record.value, value_buffer, self.subjects.scalars),
        ] {
            let Some(plain) = *bytes else { continue };
            if matches!(self.lookups[part as usize], Lookup::Plain)
                || names_schema(plain, record.headers, part)
            {
                continue;
            }
            let Some(serializer) = self.serializer(topic, part)? else { continue };
            buffer.clear();
            if let Err(error) = serializer.encode(plain, scalars, buffer) {
                let subject = part.subject(topic.name.as_str());
                let message = format!("the {part} does not match subject '{subject}': {error}");
                return Err(ToolError::new(ToolErrorKind::RecordRejected, message).hint(raw(part)));
            }
            *bytes = Some(buffer);
            has_changed = true;
        }
        Ok(has_changed)
    }

    /// Returns the serializer for a part, unless it is written as it is.
    #[inline]
    pub fn serializer(
        &mut self,
        topic: &Topic<'_>,
        part: RecordPart,
    ) -> Result<Option<&Serializer>, ToolError> {
        let lookup = &mut self.lookups[part as usize];
        if matches!(lookup, Lookup::NotStarted | Lookup::Started(_)) {
            let started = std::mem::replace(lookup, Lookup::NotStarted);
            let found = resolve(started, &self.subjects.registry, topic, part)?;
            *lookup = found.map_or(Lookup::Plain, Lookup::Found);
        }
        Ok(if let Lookup::Found(serializer) = lookup { Some(serializer) } else { None })
    }
}

#[cold]
fn resolve(
    lookup: Lookup,
    registry: &RegistryClient,
    topic: &Topic<'_>,
    part: RecordPart,
) -> Result<Option<Serializer>, ToolError> {
    let subject = part.subject(topic.name.as_str());
    let unusable = |error: &dyn std::fmt::Display| {
        let message = format!("cannot encode {part}s with subject '{subject}': {error}");
        ToolError::new(ToolErrorKind::Undecodable, message).hint(raw(part))
    };
    let found = match lookup {
        Lookup::Started(thread) => thread.join().ok(),
        Lookup::NotStarted | Lookup::Found(_) | Lookup::Plain => None,
    };
    let version = match found.unwrap_or_else(|| latest(registry, &subject)) {
        Ok(version) => version,
        Err(error) if error.is_not_found() => return Ok(None),
        // A registry that is down must not stop the producers of topics that do not use it.
        Err(error) => {
            let recent = recent_part(topic, part)?;
            if recent.as_ref().is_some_and(has_id) {
                return Err(unusable(&error));
            }
            if recent.is_none() && part == RecordPart::Value {
                let warning = format!("cannot tell whether subject '{subject}' exists: {error}");
                topic.reporter.warn(&format!("{warning}; writing values as they are"));
            }
            return Ok(None);
        }
    };

    // An encoded key would be another key, and would neither replace nor delete a stored one.
    if part == RecordPart::Key && recent_part(topic, part)?.is_some_and(|key| !has_id(&key)) {
        return Ok(None);
    }

    let mut selector = format!("{subject}:{}", version.version);
    // Only the records show which message of a Protobuf schema the topic has.
    if version.text.schema_type == SchemaType::Protobuf
        && let Some((bytes, header)) = recent_part(topic, part)?
        && let Some(writer) = WriterSchema::find(registry, &subject, &bytes, header.as_deref())
    {
        selector = writer.selector(Some(&selector));
    }
    let serializer = Serializer::registered(registry, &selector, Some(&subject));
    let serializer = serializer.map_err(|error| unusable(&error))?;
    topic.reporter.info(&format!("encoding {part}s with subject '{subject}'"));
    Ok(Some(serializer))
}

fn has_id((bytes, header): &StoredPart) -> bool {
    header.is_some() || schema_id(Some(bytes), None).is_some()
}

fn latest(registry: &RegistryClient, subject: &str) -> Result<SubjectVersion, RegistryError> {
    registry.clone().with_read_timeout(LOOKUP_TIMEOUT).version(subject, Version::Latest)
}

/// Returns a part of one of the topic's last records.
fn recent_part(topic: &Topic<'_>, part: RecordPart) -> Result<Option<StoredPart>, ClientError> {
    let mut ranges = tails(&stored_ranges(topic.endpoint, &topic.name)?, RECENT_OFFSETS);
    ranges = ranges.pop_first().into_iter().collect();
    let mut recent = None;
    visit_records(topic.endpoint, ranges, &mut |_, record| {
        if record.value.is_none() {
            return;
        }
        let headers: Vec<Header<'_>> = record.headers.collect();
        let bytes = if part == RecordPart::Key { record.key } else { record.value };
        let header = id_header(&headers, part).map(<[u8]>::to_vec);
        recent = bytes.map(|bytes| (bytes.to_vec(), header));
    })?;
    Ok(recent)
}

/// Returns whether a part has a schema id or a GUID. JSON never starts with their magic bytes.
#[inline]
fn names_schema(bytes: &[u8], headers: &[Header<'_>], part: RecordPart) -> bool {
    matches!(bytes, [0 | 1, _, _, _, _, ..]) || id_header(headers, part).is_some()
}

fn raw(part: RecordPart) -> String {
    format!("to write {part}s as they are, pass --{part}-schema raw")
}
