//! Finds the schema that a key or a value was written with, in order to write another like it.

use super::SchemaId;
use super::prefix::Tagged;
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
        let mut tagged = Tagged::read(bytes, header)?;
        let id = tagged.id;
        let text = match id {
            SchemaId::Id(id @ 1..) => registry.schema_by_id_for(id, Some(subject)).ok()?,
            SchemaId::Guid(guid) if header.is_some() => {
                registry.schema_by_guid_for(guid, Some(subject)).ok()?
            }
            // Binary data can start like these.
            SchemaId::Id(_) | SchemaId::Guid(_) => return None,
        };
        if text.schema_type != SchemaType::Protobuf {
            return Some(WriterSchema { id, message: None });
        }
        let indexes = tagged.take_indexes().ok()?;
        let indexes = if indexes.is_empty() { &[0] } else { indexes.as_slice() };
        let message = registry.parse(&text).ok()?.message_name(indexes)?;
        Some(WriterSchema { id, message: Some(message) })
    }

    /// Returns the argument of [`Serializer::registered`](super::Serializer::registered) for the
    /// same message in `subject`, or else in the same schema. It is empty for a GUID without a
    /// subject.
    pub fn selector(&self, subject: Option<&str>) -> String {
        let schema = match (subject, self.id) {
            (Some(subject), _) => subject.to_owned(),
            (None, SchemaId::Id(id)) => format!("id:{id}"),
            (None, SchemaId::Guid(_)) => return String::new(),
        };
        match &self.message {
            Some(message) => format!("{schema}#{message}"),
            None => schema,
        }
    }
}
