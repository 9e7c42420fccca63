//! Converts record keys and values to and from JSON, in the formats of Confluent's serializers
//! and of AWS Glue's. Registry look-ups block.

mod deserializer;
mod file;
mod glue;
#[cfg(feature = "console")]
mod id_translator;
mod imports;
mod payload;
mod prefix;
mod primitive;
mod serializer;
mod translator;
#[cfg(feature = "console")]
mod writer_schema;

use std::fmt;

use super::RegistryError;
use crate::schema::{DataError, SchemaError};
#[cfg(feature = "console")]
pub use deserializer::NEEDS_GLUE;
pub use deserializer::{Decoded, Decoding, Deserializer, has_schema_id};
pub use file::{FileSelector, LocalSchema, SchemaFile, ensure_registered};
pub use glue::{has_glue_header, has_glue_zlib};
#[cfg(feature = "console")]
pub use id_translator::IdTranslator;
pub use prefix::SchemaId;
pub use primitive::Primitive;
pub use serializer::Serializer;
pub use translator::{SchemaTranslator, TranslateError};
#[cfg(feature = "console")]
pub use writer_schema::WriterSchema;

/// The part of a record that a schema describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordPart {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl RecordPart {
    /// Returns the name of the header that can identify this part's schema.
    pub fn header(self) -> &'static str {
        match self {
            RecordPart::Key => "__key_schema_id",
            RecordPart::Value => "__value_schema_id",
        }
    }

    /// Returns the subject according to Confluent's `TopicNameStrategy`.
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{self}")
    }
}

impl fmt::Display for RecordPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RecordPart::Key => "key",
            RecordPart::Value => "value",
        })
    }
}

/// Why a key or a value could not be converted.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SerdeError {
    /// A request to the registry failed.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// The schema cannot be read or is invalid.
    #[error("{0}")]
    Schema(String),
    /// This record does not match the schema. Others may.
    #[error("{0}")]
    Data(String),
}

impl From<SchemaError> for SerdeError {
    fn from(error: SchemaError) -> SerdeError {
        SerdeError::Schema(error.to_string())
    }
}

impl From<DataError> for SerdeError {
    fn from(error: DataError) -> SerdeError {
        SerdeError::Data(error.to_string())
    }
}

/// Splits `SCHEMA#MESSAGE`.
fn split_message(selector: &str) -> (&str, Option<&str>) {
    selector.rsplit_once('#').map_or((selector, None), |(schema, message)| (schema, Some(message)))
}
