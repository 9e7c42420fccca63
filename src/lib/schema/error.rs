//! Errors about schemas and the data that they describe.

use std::fmt;

/// [`DataError::found`] for a field that the schema does not have.
pub(super) const UNKNOWN_FIELD: &str = "an unknown field";

/// Why a schema is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SchemaError {
    message: String,
}

impl SchemaError {
    pub(super) fn new(message: impl Into<String>) -> SchemaError {
        SchemaError { message: message.into() }
    }

    /// Prefixes the message with the part of the schema that it is about.
    pub(super) fn within(self, part: impl fmt::Display) -> SchemaError {
        SchemaError::new(format!("{part}: {self}"))
    }
}

/// A value or a payload that does not match its schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataError {
    /// The field, such as `items[2].price`. Empty for the whole value.
    pub path: String,
    /// What the schema requires, such as `long`.
    pub expected: String,
    /// What the data holds instead.
    pub found: String,
}

impl DataError {
    /// Creates an error about the whole value.
    #[cold]
    pub fn new(expected: impl Into<String>, found: impl Into<String>) -> DataError {
        DataError { path: String::new(), expected: expected.into(), found: found.into() }
    }

    /// Prefixes the path with a field name or a map key.
    pub(super) fn in_field(self, name: &str) -> DataError {
        let is_plain =
            !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_-$".contains(c));
        self.prefixed(if is_plain { excerpt(name) } else { format!("[{:?}]", excerpt(name)) })
    }

    /// Prefixes the path with an array index.
    pub(super) fn in_item(self, index: usize) -> DataError {
        self.prefixed(format!("[{index}]"))
    }

    fn prefixed(self, step: String) -> DataError {
        let dot = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        DataError { path: format!("{step}{dot}{}", self.path), ..self }
    }
}

impl fmt::Display for DataError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "field {}: ", self.path)?;
        }
        write!(f, "expected {}, found {}", self.expected, self.found)
    }
}

impl std::error::Error for DataError {}

/// Something in a payload that the reference libraries read past, but that suggests a wrong schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// What was found.
    pub kind: AnomalyKind,
    /// Its first occurrence in the payload.
    pub error: DataError,
}

/// The kinds of `Anomaly`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnomalyKind {
    /// A Protobuf field has another wire type than its declaration. It is read as an unknown field.
    WireType,
    /// Bytes follow an Avro value. They are ignored.
    TrailingBytes,
}

/// One reason why a reader's schema cannot read a writer's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// Confluent's `errorType`, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub kind: &'static str,
    /// The location in the schema, such as `/fields/1` or `#/properties/id`.
    pub path: String,
    /// The reason, in terms of the reader and the writer.
    pub message: String,
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}: {}", self.kind, self.path, self.message)
    }
}

/// Shortens untrusted text for a message and replaces its control characters.
pub(super) fn excerpt(text: &str) -> String {
    const CHARS_MAX: usize = 120;
    let mut chars =
        text.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c });
    let start: String = chars.by_ref().take(CHARS_MAX).collect();
    if chars.next().is_some() { start + "..." } else { start }
}
