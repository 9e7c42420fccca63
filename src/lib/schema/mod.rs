//! Avro, Protobuf and JSON Schema behind one interface: parsing, canonical forms, compatibility,
//! and conversion to and from JSON.
//!
//! The module does no I/O. Schemas and payloads are untrusted, so every operation bounds its depth,
//! time and memory.

mod avro;
mod columns;
mod comparison;
mod decimal;
mod error;
mod fields;
#[cfg(feature = "cli")]
mod generate;
mod json;
mod json_schema;
mod marks;
mod protobuf;
pub(crate) mod swar;

#[cfg(test)]
mod tests;

use std::any::Any;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

pub use avro::container::ContainerReader;
pub(crate) use avro::container::decode_container;
pub use columns::{CellType, Column};
pub use decimal::{DIGITS_MAX, Decimal};
pub use error::{Anomaly, AnomalyKind, DataError, Incompatibility, SchemaError};
pub use fields::Fields;
#[cfg(feature = "cli")]
pub use generate::{GenerateOptions, Generator};
pub(crate) use json::without_comments;
pub use marks::{may_have_marks, unmark};

/// The language of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaType {
    /// Apache Avro.
    Avro,
    /// Protocol Buffers.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl SchemaType {
    /// Returns the `schemaType` of the registry API.
    pub fn name(self) -> &'static str {
        match self {
            SchemaType::Avro => "AVRO",
            SchemaType::Protobuf => "PROTOBUF",
            SchemaType::Json => "JSON",
        }
    }

    /// Parses a `schemaType`, ignoring case.
    pub fn from_name(name: &str) -> Option<SchemaType> {
        [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json]
            .into_iter()
            .find(|known| known.name().eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for SchemaType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The text of a schema that another schema refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedReference {
    /// The Avro full name, the Protobuf import path, or the URI of a `$ref`.
    pub name: String,
    /// The referenced schema.
    pub text: String,
}

/// Where a schema comes from, which decides how strictly it is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It must follow the rules of its language.
    New,
    /// A registry has accepted it, perhaps under other rules. Faults that leave the meaning of its
    /// records clear are tolerated.
    Registered,
}

/// A registry's `compatibilityPolicy`. It affects only JSON Schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompatibilityPolicy {
    /// A writer may send any property that its schema allows.
    Strict,
    /// Optional properties may be added and removed, whether or not the schemas allow undeclared
    /// ones.
    Lenient,
}

/// A parsed schema with its references. Clones share it.
#[derive(Clone)]
pub struct Schema {
    schema_type: SchemaType,
    format: Arc<dyn Format>,
}

impl Schema {
    /// Parses `text`. `references` holds the direct and indirect references, each after those that
    /// it depends on.
    pub fn parse(
        schema_type: SchemaType,
        text: &str,
        references: &[ResolvedReference],
    ) -> Result<Schema, SchemaError> {
        Schema::parse_as(Origin::New, schema_type, text, references)
    }

    /// Like [`Schema::parse`], for a schema of any origin.
    pub fn parse_as(
        origin: Origin,
        schema_type: SchemaType,
        text: &str,
        references: &[ResolvedReference],
    ) -> Result<Schema, SchemaError> {
        let format: Arc<dyn Format> = match schema_type {
            SchemaType::Avro => Arc::new(avro::AvroSchema::parse(text, references, origin)?),
            SchemaType::Protobuf => {
                Arc::new(protobuf::ProtobufSchema::parse(text, references, origin)?)
            }
            SchemaType::Json => Arc::new(json_schema::JsonSchema::parse(text, references, origin)?),
        };
        Ok(Schema { schema_type, format })
    }

    /// Returns the language of the schema.
    pub fn schema_type(&self) -> SchemaType {
        self.schema_type
    }

    /// Returns the text that a registry stores and serves.
    pub fn stored(&self) -> String {
        self.format.stored()
    }

    /// Returns the text that a registry stores and serves with `normalize=true`.
    pub fn normalized(&self) -> String {
        self.format.normalized()
    }

    /// Returns a key that is equal for schemas that differ only in spelling. It does not cover the
    /// schema type.
    /// For Avro, it covers the referenced types as if they were inlined. For the other languages,
    /// it ignores the references.
    pub fn identity(&self) -> String {
        self.format.identity()
    }

    /// Returns why this schema cannot read data that was written with `writer`. An empty list means
    /// that it can.
    pub fn incompatibilities(&self, writer: &Schema) -> Vec<Incompatibility> {
        self.incompatibilities_under(CompatibilityPolicy::Strict, writer)
    }

    /// Like [`Schema::incompatibilities`], under any policy.
    pub fn incompatibilities_under(
        &self,
        policy: CompatibilityPolicy,
        writer: &Schema,
    ) -> Vec<Incompatibility> {
        self.format.incompatibilities(policy, writer).unwrap_or_else(|| {
            let message = format!(
                "the reader's schema is {} and the writer's is {}",
                self.schema_type, writer.schema_type
            );
            vec![Incompatibility { kind: "SCHEMA_TYPE_CHANGED", path: "/".to_owned(), message }]
        })
    }

    /// Whether the top-level record or object, or a top-level message, declares this field.
    pub fn has_field(&self, name: &str) -> bool {
        self.format.has_field(name)
    }

    /// Returns what the schema says about the field at `path`, which has no steps for arrays.
    /// `indexes` chooses a Protobuf message. Without any, it is the one that `decode` reads.
    pub fn declares(&self, indexes: &[usize], path: &[&str]) -> Declaration {
        self.format.declares(indexes, path)
    }

    /// Appends `payload`, which has no schema id prefix, to `out` as one line of JSON. An error
    /// leaves `out` unchanged.
    pub fn decode(&self, payload: &[u8], out: &mut Vec<u8>) -> Result<Option<Anomaly>, DataError> {
        self.decode_with(DecodeOptions::default(), payload, out)
    }

    /// Like [`Schema::decode`], with options.
    pub fn decode_with(
        &self,
        options: DecodeOptions<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<Anomaly>, DataError> {
        let start = out.len();
        let decoded = self.format.decode(options, payload, out);
        if decoded.is_err() {
            out.truncate(start);
        }
        decoded
    }

    /// Appends the payload for one JSON value to `out`. An error leaves `out` unchanged.
    pub fn encode(
        &self,
        json: &[u8],
        scalars: Scalars,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let start = out.len();
        let encoded = self.format.encode(json, scalars, out);
        if encoded.is_err() {
            out.truncate(start);
        }
        encoded
    }

    fn downcast<T: Format>(&self) -> Option<&T> {
        (&*self.format as &dyn Any).downcast_ref()
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.schema_type, self.stored())
    }
}

/// How the input of [`Schema::encode`] represents values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scalars {
    /// Values have their JSON types.
    Typed,
    /// The input is a CSV row as an object of strings, and the schema gives each cell its type.
    /// An empty cell is null if the field is nullable. A cell for a record, an array or a map holds
    /// JSON.
    CsvCells,
    /// Like `Typed`, for the result of an edit. A null member that the schema lacks is left out,
    /// because one edit serves all versions of a schema.
    Edited,
    /// Like `Edited`, for JSON that was decoded with [`DecodeOptions::marks_invalid_utf8`].
    Marked,
    /// Avro's JSON encoding: a union wraps its branch, and a logical type has the form of its
    /// underlying type. A union's value without a wrapper is read as with `Typed`, and so is all
    /// input for the other languages.
    AvroJson,
}

impl Scalars {
    /// Returns whether a member with this value is left out if the schema lacks it.
    fn omits_unknown(self, value: &json::Json<'_>) -> bool {
        matches!(self, Scalars::Edited | Scalars::Marked) && *value == json::Json::Null
    }

    /// Returns the bytes of a string.
    fn bytes_of(self, text: &str) -> Cow<'_, [u8]> {
        if self == Scalars::Marked { unmark(text.as_bytes()) } else { text.as_bytes().into() }
    }
}

/// How a payload becomes JSON.
#[derive(Clone, Copy, Debug)]
pub struct DecodeOptions<'a> {
    /// The fields that the JSON must have. Avro and Protobuf skip the others.
    pub fields: &'a Fields,
    /// Whether bytes that are not UTF-8 become marks, from which [`Scalars::Marked`] and `unmark`
    /// restore them. Otherwise they become U+FFFD.
    pub marks_invalid_utf8: bool,
    /// Whether the JSON is that of the language's specification. Avro's is described at
    /// [`Scalars::AvroJson`]. Protobuf's has JSON names, and 64-bit integers as strings.
    pub is_standard_json: bool,
}

impl Default for DecodeOptions<'_> {
    fn default() -> Self {
        DecodeOptions { fields: &Fields::All, marks_invalid_utf8: false, is_standard_json: false }
    }
}

/// What a schema says about a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Declaration {
    /// The schema lists the fields of its parent, and this is not among them.
    Lacking,
    /// Nothing, as for a key of a map.
    Unknown,
    /// The schema has the field.
    Declared,
}

/// The methods of [`Schema`] that each language implements.
trait Format: Any + Send + Sync {
    fn stored(&self) -> String;
    fn normalized(&self) -> String;
    fn identity(&self) -> String {
        self.normalized()
    }
    /// Returns `None` if `writer` is in another language.
    fn incompatibilities(
        &self,
        policy: CompatibilityPolicy,
        writer: &Schema,
    ) -> Option<Vec<Incompatibility>>;
    fn has_field(&self, name: &str) -> bool;
    fn declares(&self, indexes: &[usize], path: &[&str]) -> Declaration;
    fn decode(
        &self,
        options: DecodeOptions<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<Anomaly>, DataError>;
    fn encode(&self, json: &[u8], scalars: Scalars, out: &mut Vec<u8>) -> Result<(), DataError>;
}
