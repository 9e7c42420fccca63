//! Finds the schema that a key or a value was written with, in order to write another like it.

use super::payload::PayloadCodec;
use super::prefix::Tagged;
use super::{SchemaId, glue, has_schema_id};
use crate::registry::RegistryClient;
use crate::schema::SchemaType;

/// The registered schema of stored bytes.
#[derive(Debug)]
pub struct WriterSchema {
    id: SchemaId,
    /// The full name of the Protobuf message.
    message: Option<String>,
}

impl WriterSchema {
    /// Returns `None` if the bytes name no schema that the registry returns. `subject` is that of
    /// their topic, and `header` the value of their schema id header.
    pub fn find(
        registry: &RegistryClient,
        subject: &str,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Option<WriterSchema> {
        if !has_schema_id(bytes, header) {
            return None;
        }
        let bytes = glue::inflate(bytes, header).ok()?;
        let mut tagged = Tagged::read(&bytes, header)?;
        let id = tagged.id;
        let text = id.fetch(registry, subject).ok()??;
        if text.schema_type != SchemaType::Protobuf {
            return Some(WriterSchema { id, message: None });
        }
        let codec = PayloadCodec::new(registry.parse(&text).ok()?);
        let indexes = tagged.take_indexes(&codec).ok()?;
        let indexes = if indexes.is_empty() { &[0] } else { indexes.as_slice() };
        let message = codec.schema.message_name(indexes)?;
        Some(WriterSchema { id, message: Some(message) })
    }

    /// Returns the argument of [`Serializer::registered`](super::Serializer::registered) for the
    /// same message in `subject`, or else in the same schema. It is empty for a GUID without a
    /// subject.
    pub fn selector(&self, subject: Option<&str>) -> String {
        let schema = match (subject, self.id) {
            (Some(subject), _) => subject.to_owned(),
            (None, SchemaId::Id(id)) => format!("id:{id}"),
            (None, SchemaId::Glue(uuid)) => format!("guid:{uuid}"),
            (None, SchemaId::Guid(_)) => return String::new(),
        };
        match &self.message {
            Some(message) => format!("{schema}#{message}"),
            None => schema,
        }
    }
}
