//! Bad records: the errors of a pipeline, and the problems after which it continues.

use serde::{Deserialize, Serialize};

use crate::records::record::RecordView;
use crate::registry::RegistryError;

/// The action for a record that cannot be decoded, or on which an expression fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnError {
    /// It is an error.
    #[default]
    Fail,
    /// It is left out.
    Skip,
    /// Uses the stored bytes of a part that cannot be decoded.
    Raw,
}

/// Why a pipeline has stopped at a record.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct PipelineError {
    /// The cause.
    pub kind: PipelineErrorKind,
    /// Names the record and the cause.
    pub message: String,
}

/// The cause of a [`PipelineError`].
#[derive(Clone, Debug)]
pub enum PipelineErrorKind {
    /// A request to the registry failed.
    Registry(RegistryError),
    /// The chosen deserializer needs a registry, and none is known.
    NoRegistry,
    /// A filter or an expression needs a part with a schema id, and no registry is known.
    UnknownSchema,
    /// The record's schema is in AWS Glue and the registry is Confluent's, or the reverse.
    OtherRegistry,
    /// The record names a schema that is invalid.
    InvalidSchema,
    /// A part does not match its deserializer.
    Undecodable,
    /// An expression reads this member, which is not UTF-8.
    Unreadable(&'static str),
    /// An expression failed.
    Expression {
        /// The name of the expression in errors.
        name: &'static str,
        /// Whether `try` catches the error.
        is_catchable: bool,
    },
    /// A condition returned an edited record.
    Edits,
    /// A shutdown ended an expression that was still running.
    Interrupted,
    /// The partition of a key cannot be computed, because keys are encoded with a schema.
    KeyHasSchema,
    /// A pipeline with a map cannot decode, evaluate or encode the record. The message quotes no
    /// data.
    Unmappable,
    /// A result still has data that its expression is meant to hide. The message quotes none.
    Unmasked {
        /// Whether the data is in the key.
        is_in_key: bool,
    },
    /// An expression seems to misspell a name, or to compare a field with the wrong type.
    UnknownField {
        /// Says how to correct or accept it.
        hint: String,
    },
}

impl PipelineErrorKind {
    /// Returns whether [`OnError`] applies. It does not if the cause would affect every record.
    pub fn is_bad_record(&self) -> bool {
        match self {
            PipelineErrorKind::Registry(_)
            | PipelineErrorKind::NoRegistry
            | PipelineErrorKind::Edits
            | PipelineErrorKind::Interrupted
            | PipelineErrorKind::KeyHasSchema
            | PipelineErrorKind::UnknownField { .. } => false,
            PipelineErrorKind::UnknownSchema
            | PipelineErrorKind::OtherRegistry
            | PipelineErrorKind::InvalidSchema
            | PipelineErrorKind::Undecodable
            | PipelineErrorKind::Unreadable(_)
            | PipelineErrorKind::Expression { .. }
            | PipelineErrorKind::Unmappable => true,
            // The key would come again in its tombstone, which has no value to show the leak.
            PipelineErrorKind::Unmasked { is_in_key } => !is_in_key,
        }
    }
}

/// Something about a record that did not end the run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Problem {
    /// The outcome for the record.
    pub kind: ProblemKind,
    /// Names the record and the cause.
    pub message: String,
}

/// The kinds of [`Problem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProblemKind {
    /// It was left out.
    Skipped,
    /// [`OnError::Raw`] used its stored bytes.
    NotDecoded,
    /// It is displayed as it is stored.
    ShownAsStored,
    /// A Protobuf field was read as unknown, because it has another wire type.
    WireType,
    /// Bytes after its Avro payload were ignored.
    TrailingBytes,
}

/// Returns ` at TOPIC-PARTITION, offset N`, or nothing for a record that is not stored yet.
pub(super) fn at(record: &RecordView<'_>) -> String {
    if record.offset < 0 {
        return String::new();
    }
    format!(" at {}-{}, offset {}", record.topic, record.partition, record.offset)
}
