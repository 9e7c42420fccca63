//! Finds the schemas that a topic's consumers expect, so that the produce form does not send them
//! plain text.

use super::blocking;
use crate::console::error::Result;
use crate::console::request::PageRequest;
use crate::console::scan::read_recent;
use crate::records::record::RecordView;
use crate::registry::serdes::{
    Decoding, Deserializer, RecordPart, SerdeError, WriterSchema, has_glue_header,
};
use crate::registry::{RegistryClient, Version};
use crate::tools::read::OwnedRecord;

#[derive(Default)]
pub struct TopicSchemas {
    /// By [`RecordPart`].
    pub parts: [Expected; 2],
    /// Why the values may have a schema that is not known.
    pub warning: Option<String>,
}

/// The schema that a topic expects of its keys or values, as the form names it.
#[derive(Default)]
pub enum Expected {
    #[default]
    Unknown,
    /// A recent record has no schema.
    Plain,
    /// The subject that is named after the topic.
    Subject(String),
    /// The schema of a recent record. Other records may have other schemas.
    Recent(String),
}

/// How the schema of another topic's record suits a topic.
pub enum Fit {
    Fits,
    /// The topic's subject lacks it, so the record must be encoded with this schema.
    Needs(String),
    /// Why the topic's consumers may fail on it.
    Doubtful(String),
}

impl Expected {
    pub fn selector(&self) -> Option<&str> {
        match self {
            Expected::Subject(selector) | Expected::Recent(selector) => Some(selector),
            Expected::Unknown | Expected::Plain => None,
        }
    }
}

impl TopicSchemas {
    /// Judges `writer`, which is a result of [`selector`]. Blocks on the registry.
    pub fn fit(&self, request: &PageRequest, part: RecordPart, writer: &str) -> Result<Fit> {
        let topic = request.topic()?;
        let doubtful = |have: &str| {
            let risk = "Its consumers may fail on this record's schema.";
            Fit::Doubtful(format!("The latest {part} of {topic} has {have}. {risk}"))
        };
        Ok(match &self.parts[part as usize] {
            Expected::Unknown => self.warning.clone().map_or(Fit::Fits, Fit::Doubtful),
            Expected::Plain => doubtful("no schema"),
            Expected::Recent(selector) if selector == writer => Fit::Fits,
            Expected::Recent(_) => doubtful("another schema"),
            Expected::Subject(selector) => {
                let is_version = is_version_of(request, &part.subject(topic.as_str()), writer)?;
                if is_version { Fit::Fits } else { Fit::Needs(selector.clone()) }
            }
        })
    }
}

/// Returns whether a subject has the schema that `writer` names by its id.
fn is_version_of(request: &PageRequest, subject: &str, writer: &str) -> Result<bool> {
    let name = writer.split_once('#').map_or(writer, |(name, _)| name);
    let id = name.strip_prefix("id:").and_then(|id| id.parse().ok());
    let (Some(registry), Some(id)) = (&request.console.config.registry, id) else {
        return Ok(false);
    };
    let text = registry.schema_by_id_for(id, Some(subject))?;
    Ok(registry.lookup(subject, &text, false)?.is_some_and(|version| version.id == id))
}

/// Prefers the subjects that are named after the topic. Other naming strategies, and the message
/// of a Protobuf schema, show only in the topic's records.
pub async fn detect(request: &PageRequest) -> Result<TopicSchemas> {
    let console = &request.console;
    let topic = request.topic()?;
    // A user may be allowed to write to a topic but not to read it.
    let read = tokio::time::timeout(
        console.config.client.api_timeout,
        Box::pin(read_recent(console, &topic)),
    )
    .await;
    let recent = read.ok().and_then(Result::ok).flatten();
    blocking(request, move |request| Ok(from_registry(request, topic.as_str(), recent.as_ref())))
        .await
}

fn from_registry(request: &PageRequest, topic: &str, recent: Option<&OwnedRecord>) -> TopicSchemas {
    let mut schemas = TopicSchemas::default();
    let headers = recent.map(OwnedRecord::headers).unwrap_or_default();
    let recent = recent.map(|record| record.view(&headers));
    let Some(registry) = &request.console.config.registry else {
        let has_header =
            headers.iter().any(|header| header.name == RecordPart::Value.header().as_bytes());
        let value = recent.and_then(|view| view.value);
        let has_prefix = matches!(value, Some([0, 0, a, b, c, _, ..]) if (a | b | c) != 0)
            || value.is_some_and(has_glue_header);
        let warning = "The topic's values seem to have a schema ID, but the console has no schema \
             registry to encode them with.";
        schemas.warning = (has_header || has_prefix).then(|| warning.to_owned());
        return schemas;
    };
    for (part, schema) in [RecordPart::Key, RecordPart::Value].into_iter().zip(&mut schemas.parts) {
        let subject = part.subject_in(registry, topic);
        match registry.version(&subject, Version::Latest) {
            Ok(_) => *schema = Expected::Subject(subject),
            Err(error) if error.is_not_found() => {}
            Err(error) => {
                schemas.warning =
                    Some(format!("Cannot tell whether the topic has a schema: {error}"));
                return schemas;
            }
        }
    }

    let Some(stored) = recent else { return schemas };
    for (part, schema) in [RecordPart::Key, RecordPart::Value].into_iter().zip(&mut schemas.parts) {
        if is_plain(&stored, part) || is_binary_key(registry, &stored, part) {
            // A subject only describes such records.
            *schema = Expected::Plain;
        } else if let Some(writer) = writer_schema(registry, &stored, part) {
            *schema = match schema.selector() {
                Some(subject) => Expected::Subject(writer.selector(Some(subject))),
                None => Expected::Recent(writer.selector(None)),
            };
        }
    }
    schemas
}

/// Names the schema of a stored key or value, if it has one.
pub fn selector(
    request: &PageRequest,
    stored: &RecordView<'_>,
    part: RecordPart,
) -> Option<String> {
    Some(writer_schema(request.console.config.registry.as_ref()?, stored, part)?.selector(None))
}

/// Returns whether a part is there, and has neither a schema id nor a GUID.
fn is_plain(stored: &RecordView<'_>, part: RecordPart) -> bool {
    let bytes = if part == RecordPart::Key { stored.key } else { stored.value };
    let has_header = stored.headers.iter().any(|header| header.name == part.header().as_bytes());
    !has_header
        && bytes.is_some_and(|bytes| {
            !matches!(bytes, [0 | 1, _, _, _, _, ..]) && !has_glue_header(bytes)
        })
}

/// Returns whether the part is a key that only starts like a schema id, as a large `int64` does.
/// The record list decides this with the same deserializer.
fn is_binary_key(registry: &RegistryClient, stored: &RecordView<'_>, part: RecordPart) -> bool {
    let (RecordPart::Key, Some(key)) = (part, stored.key) else { return false };
    let mut deserializer = Deserializer::new(part, Decoding::Auto, Some(registry.clone()));
    let decoded = deserializer.decode(stored.topic, key, id_header(stored, part), &mut Vec::new());
    match decoded {
        Ok(decoded) => decoded.is_none(),
        Err(error) => matches!(error, SerdeError::Data(_)) && key.len() == size_of::<i64>(),
    }
}

fn id_header<'a>(stored: &RecordView<'a>, part: RecordPart) -> Option<&'a [u8]> {
    stored.headers.iter().rfind(|header| header.name == part.header().as_bytes())?.value
}

fn writer_schema(
    registry: &RegistryClient,
    stored: &RecordView<'_>,
    part: RecordPart,
) -> Option<WriterSchema> {
    let bytes = match part {
        RecordPart::Key => stored.key?,
        RecordPart::Value => stored.value?,
    };
    let subject = part.subject(stored.topic);
    WriterSchema::find(registry, &subject, bytes, id_header(stored, part))
}
