//! Keeps plain keys and values out of a topic whose consumers expect schema ids.
//!
//! New input is encoded with the topic's subject, but only if the topic is empty or its last
//! records have ids: a subject alone may just describe plain JSON. Records that were stored before
//! keep their bytes, so [`check_plain`] can only refuse them.

use std::thread::JoinHandle;
use std::time::Duration;

use super::TargetRules;
use super::recent::RecentParts;
use super::schema_ids::id_header;
use super::topic::Topic;
use crate::client::{Header, NewRecord};
use crate::registry::serdes::{RecordPart, Serializer, WriterSchema, has_glue_header};
use crate::registry::{RegistryClient, RegistryError, SubjectVersion, Version};
use crate::schema::{Scalars, SchemaType};
use crate::tools::{Endpoint, ToolError, ToolErrorKind};
use crate::types::TopicName;

/// Limits a registry request that most runs could do without.
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// Limits the reads of [`check_plain`], so that an unresponsive broker cannot hold up a producer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Where to look for the subjects `TOPIC-key` and `TOPIC-value`.
#[derive(Clone, Debug)]
pub struct Subjects {
    /// The registry of the topic's cluster.
    pub registry: RegistryClient,
    /// How the values spell numbers and booleans.
    pub scalars: Scalars,
}

/// Holds the encoded key and value of one record at a time.
#[derive(Debug, Default)]
pub struct EncodeBuffers([Vec<u8>; 2]);

/// The subjects that a target has found so far, by [`RecordPart`]. With them, other threads can do the
/// work of [`Target::encode`](super::Target::encode), which then sees the schema ids.
#[derive(Debug, Default)]
pub struct KnownSubjects([Option<(Serializer, Scalars)>; 2]);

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
    /// Like `Plain`, because the registry has failed with this message. See [`check_plain`].
    Failed(String),
}

impl SubjectEncoder {
    /// Starts to look up the subject of values in the background. Most topics have no keys or plain
    /// ones, so that subject waits for the first key.
    pub fn start(
        subjects: Subjects,
        [encodes_keys, encodes_values]: [bool; 2],
        topic: &TopicName,
    ) -> SubjectEncoder {
        let key = if encodes_keys { Lookup::NotStarted } else { Lookup::Plain };
        let mut value = Lookup::Plain;
        if encodes_values {
            let registry = subjects.registry.clone();
            let subject = RecordPart::Value.subject_in(&registry, topic.as_str());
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
    ) -> Result<(), ToolError> {
        for (part, bytes, buffer) in [
            (RecordPart::Key, &mut record.key, key_buffer),
            (RecordPart::Value, &mut record.value, value_buffer),
        ] {
            let Some(plain) = *bytes else { continue };
            if matches!(self.lookups[part as usize], Lookup::Plain | Lookup::Failed(_))
                || names_schema(plain, record.headers, part)
            {
                continue;
            }
            let scalars = self.scalars(part);
            let Some(serializer) = self.serializer(topic, part)? else { continue };
            buffer.clear();
            if let Err(error) = serializer.encode(plain, scalars, buffer) {
                let subject = part.subject_in(&self.subjects.registry, topic.name.as_str());
                let message = format!("the {part} does not match subject '{subject}': {error}");
                return Err(ToolError::new(ToolErrorKind::RecordRejected, message).hint(raw(part)));
            }
            *bytes = Some(buffer);
        }
        Ok(())
    }

    pub fn known(&self) -> KnownSubjects {
        let of = |part: RecordPart| match &self.lookups[part as usize] {
            Lookup::Found(serializer) => Some((serializer.clone(), self.scalars(part))),
            Lookup::NotStarted | Lookup::Started(_) | Lookup::Plain | Lookup::Failed(_) => None,
        };
        KnownSubjects([of(RecordPart::Key), of(RecordPart::Value)])
    }

    fn scalars(&self, part: RecordPart) -> Scalars {
        match part {
            RecordPart::Key => Scalars::Typed,
            RecordPart::Value => self.subjects.scalars,
        }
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
            *lookup = resolve(started, &self.subjects.registry, topic, part)?;
        }
        Ok(if let Lookup::Found(serializer) = lookup { Some(serializer) } else { None })
    }
}

impl KnownSubjects {
    /// Returns whether there is nothing to encode.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(Option::is_none)
    }

    /// Encodes each part that matches its subject. The target rejects one that does not.
    pub fn encode<'r>(
        &self,
        record: &mut NewRecord<'r>,
        EncodeBuffers([key_buffer, value_buffer]): &'r mut EncodeBuffers,
    ) {
        for (part, bytes, buffer) in [
            (RecordPart::Key, &mut record.key, key_buffer),
            (RecordPart::Value, &mut record.value, value_buffer),
        ] {
            let (Some((serializer, scalars)), Some(plain)) = (&self.0[part as usize], *bytes)
            else {
                continue;
            };
            if names_schema(plain, record.headers, part) {
                continue;
            }
            buffer.clear();
            let encoded = serializer.encode(plain, *scalars, buffer);
            if encoded.is_ok() {
                *bytes = Some(buffer);
            }
        }
    }
}

#[cold]
fn resolve(
    lookup: Lookup,
    registry: &RegistryClient,
    topic: &Topic<'_>,
    part: RecordPart,
) -> Result<Lookup, ToolError> {
    let subject = part.subject_in(registry, topic.name.as_str());
    let unusable = |error: &dyn std::fmt::Display| {
        let message = format!("cannot encode {part}s with subject '{subject}': {error}");
        ToolError::new(ToolErrorKind::Undecodable, message).hint(raw(part))
    };
    let found = match lookup {
        Lookup::Started(thread) => thread.join().ok(),
        Lookup::NotStarted | Lookup::Found(_) | Lookup::Plain | Lookup::Failed(_) => None,
    };
    let version = found.unwrap_or_else(|| latest(registry, &subject));
    if version.as_ref().is_err_and(RegistryError::is_not_found) {
        return Ok(Lookup::Plain);
    }
    let recent =
        topic.endpoint.wait(RecentParts::read(topic.endpoint.client, &topic.name, part))?;
    // The consumers of one kind of registry cannot read the ids of the other.
    let uses_registry =
        |recent: &RecentParts| recent.have_ids() && recent.are_from_glue() == registry.is_glue();
    if recent.as_ref().is_some_and(|recent| recent.count > 0 && !uses_registry(recent)) {
        return Ok(Lookup::Plain);
    }
    let (version, recent) = match (version, recent) {
        (Ok(version), Some(recent)) => (version, recent),
        (Ok(_), None) => {
            let error =
                unusable(&"cannot read the topic to see whether its records have schema ids");
            return Err(error.hint(encode_or_raw(part, "")));
        }
        (Err(error), Some(recent)) if recent.have_ids() => return Err(unusable(&error)),
        // A registry that is down must not stop the producers of topics that do not use it.
        (Err(error), _) => {
            if part == RecordPart::Value {
                let warning = format!("cannot tell whether subject '{subject}' exists: {error}");
                topic.reporter.warn(&warning);
            }
            return Ok(Lookup::Failed(error.to_string()));
        }
    };

    let mut selector = format!("{subject}:{}", version.version);
    // Only the records show which message of a Protobuf schema the topic has.
    if version.text.schema_type == SchemaType::Protobuf
        && let Some((bytes, header)) = recent.with_id
        && let Some(writer) = WriterSchema::find(registry, &subject, &bytes, header.as_deref())
    {
        selector = writer.selector(Some(&selector));
    }
    let serializer = Serializer::registered(registry, &selector, Some(&subject));
    let serializer = serializer.map_err(|error| unusable(&error))?;
    topic.reporter.info(&format!("encoding {part}s with subject '{subject}'"));
    Ok(Lookup::Found(serializer))
}

/// Fails if a part of the record is plain JSON, and the topic's last records have schema ids.
///
/// Also fails for an empty topic whose registry has failed. If it has a subject, these records would
/// break its consumers, and make later runs write plain JSON too.
#[cold]
pub(super) fn check_plain(
    topic: &Topic<'_>,
    rules: &TargetRules<'_>,
    encoder: Option<&SubjectEncoder>,
    record: &NewRecord<'_>,
) -> Result<(), ToolError> {
    for (part, bytes) in [(RecordPart::Value, record.value), (RecordPart::Key, record.key)] {
        let is_json = matches!(bytes.map(<[u8]>::trim_ascii_start), Some([b'{' | b'[', ..]));
        if !is_json
            || !rules.unspecified_schemas[part as usize]
            || id_header(record.headers, part).is_some()
        {
            continue;
        }
        let recent_in = |endpoint: Endpoint<'_>, name: &TopicName| {
            let read = RecentParts::read(endpoint.client, name, part);
            let read = endpoint.wait(async { tokio::time::timeout(CHECK_TIMEOUT, read).await });
            read.ok().and_then(Result::ok).flatten()
        };
        let recent = if topic.is_new {
            Some(RecentParts::default())
        } else {
            recent_in(topic.endpoint, &topic.name)
        };
        let Some(recent) = recent else { continue };
        let registry_error = match encoder.map(|encoder| &encoder.lookups[part as usize]) {
            Some(Lookup::Failed(error)) => Some(error),
            Some(_) | None => rules.registry_error.as_ref(),
        };
        // A line of a log may start with `[` too.
        if let (0, Some(error), Some(bytes)) = (recent.count, registry_error, bytes)
            && serde_json::from_slice::<serde::de::IgnoredAny>(bytes).is_ok()
        {
            let name = &topic.name;
            let message = format!("cannot tell whether to encode the {part}s of '{name}': {error}");
            let hint = format!("check the registry and its settings; {}", raw(part));
            return Err(ToolError::new(ToolErrorKind::Undecodable, message).hint(hint));
        }
        // Other binary data may start with 0 too, but no registry has millions of ids.
        let is_binary =
            matches!(&recent.with_id, Some((bytes, None)) if !bytes.starts_with(&[0, 0]));
        if !recent.have_ids() || (is_binary && !recent.are_from_glue()) {
            continue;
        }
        // The copy of a topic that has both kinds of records has both too.
        if let Some((from, source)) = &rules.source
            && recent_in(*from, source).is_some_and(|recent| recent.with_id.is_some())
        {
            continue;
        }
        let ids = if recent.are_from_glue() { "schema ids of AWS Glue" } else { "schema ids" };
        let message = format!(
            "the {part}s of topic '{}' have {ids}, so its consumers would fail on plain JSON",
            topic.name
        );
        let is_glue_named = rules.subjects.as_ref().map(|subjects| subjects.registry.is_glue());
        let registry = match (recent.are_from_glue(), is_glue_named) {
            (true, Some(true)) | (false, Some(false)) => "",
            (true, Some(false)) => " and switch to the registry glue://REGION/REGISTRY",
            (false, Some(true)) => " and switch from AWS Glue to the topic's Confluent registry",
            (true, None) => " with the registry glue://REGION/REGISTRY",
            (false, None) => " with the topic's registry",
        };
        let error = ToolError::new(ToolErrorKind::SchemaConflict, message);
        return Err(error.hint(encode_or_raw(part, registry)));
    }
    Ok(())
}

fn latest(registry: &RegistryClient, subject: &str) -> Result<SubjectVersion, RegistryError> {
    registry.clone().with_read_timeout(LOOKUP_TIMEOUT).version(subject, Version::Latest)
}

/// Returns whether a part has a schema id or a GUID. JSON never starts with their magic bytes.
#[inline]
fn names_schema(bytes: &[u8], headers: &[Header<'_>], part: RecordPart) -> bool {
    matches!(bytes, [0 | 1, _, _, _, _, ..])
        || has_glue_header(bytes)
        || id_header(headers, part).is_some()
}

fn raw(part: RecordPart) -> String {
    format!("to write {part}s as they are, pass --{part}-schema raw")
}

/// `registry` says what else to do if the right registry is not named.
fn encode_or_raw(part: RecordPart, registry: &str) -> String {
    format!("to encode {part}s, pass --{part}-schema SUBJECT{registry}; {}", raw(part))
}
