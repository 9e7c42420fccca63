//! Finds the schemas that a topic's consumers expect, so that the produce form does not send them
//! plain text.

use super::blocking;
use crate::console::error::Result;
use crate::console::request::PageRequest;
use crate::console::scan::read_recent;
use crate::records::record::RecordView;
use crate::registry::serdes::{RecordPart, WriterSchema};
use crate::registry::{RegistryClient, Version};
use crate::tools::read::OwnedRecord;

#[derive(Default)]
pub struct TopicSchemas {
    /// The schemas of the key and the value, as the form names them.
    pub selectors: [Option<String>; 2],
    /// Why the values may have a schema that is not known.
    pub warning: Option<String>,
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
        let has_prefix = matches!(value, Some([0, 0, a, b, c, _, ..]) if (a | b | c) != 0);
        let warning = "The topic's values seem to have a schema ID, but the console has no schema \
             registry to encode them with.";
        schemas.warning = (has_header || has_prefix).then(|| warning.to_owned());
        return schemas;
    };
    for (part, schema) in
        [RecordPart::Key, RecordPart::Value].into_iter().zip(&mut schemas.selectors)
    {
        match registry.version(&part.subject(topic), Version::Latest) {
            Ok(_) => *schema = Some(part.subject(topic)),
            Err(error) if error.is_not_found() => {}
            Err(error) => {
                schemas.warning =
                    Some(format!("Cannot tell whether the topic has a schema: {error}"));
                return schemas;
            }
        }
    }

    let Some(stored) = recent else { return schemas };
    for (part, schema) in
        [RecordPart::Key, RecordPart::Value].into_iter().zip(&mut schemas.selectors)
    {
        if let Some(writer) = writer_schema(registry, &stored, part) {
            *schema = Some(writer.selector(schema.as_deref()));
        } else if is_plain(&stored, part) {
            // The subject only describes the records.
            *schema = None;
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
    !has_header && bytes.is_some_and(|bytes| !matches!(bytes, [0 | 1, _, _, _, _, ..]))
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
    let header = stored.headers.iter().rfind(|header| header.name == part.header().as_bytes());
    let subject = part.subject(stored.topic);
    WriterSchema::find(registry, &subject, bytes, header.and_then(|header| header.value))
}
