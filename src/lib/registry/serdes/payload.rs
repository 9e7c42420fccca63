//! Converts one payload, with the special cases for schemas that are a single string or Avro's
//! `bytes`.

use prost_reflect::prost::{decode_length_delimiter, encode_length_delimiter};
use serde_json::Value;
use siphasher::sip128::SipHasher13;

use crate::registry::{RegistryClient, SchemaText};
use crate::schema::{Anomaly, DataError, DecodeOptions, Scalars, Schema, SchemaType};

#[derive(Clone, Debug)]
pub(super) struct PayloadCodec {
    pub schema: Schema,
    shape: Shape,
    /// Is equal for registered schemas that decode alike, also in two registries.
    pub identity: Option<u128>,
    /// See [`Schema::messages_by_name`].
    pub messages_by_name: Vec<Vec<usize>>,
}

/// Describes a decoded payload.
pub(super) struct Payload {
    /// False for unquoted text.
    pub is_json: bool,
    pub anomaly: Option<Anomaly>,
}

impl Payload {
    pub fn json(anomaly: Option<Anomaly>) -> Payload {
        Payload { is_json: true, anomaly }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Shape {
    /// A string, which needs no quotes unless it looks like JSON.
    Text,
    /// Confluent's serializers write Avro's `bytes` without their length.
    Bytes,
    Other,
}

impl PayloadCodec {
    pub fn new(schema: Schema) -> PayloadCodec {
        let root: Value = if schema.schema_type() == SchemaType::Protobuf {
            Value::Null
        } else {
            serde_json::from_str(&schema.stored()).unwrap_or_default()
        };
        let declared = root.get("type").unwrap_or(&root);
        let branches = declared.as_array().map_or(std::slice::from_ref(declared), Vec::as_slice);
        let mut types = branches
            .iter()
            .map(|branch| branch.get("type").unwrap_or(branch))
            .filter(|name| *name != "null");
        let shape = match (types.next().and_then(Value::as_str), types.next()) {
            (Some("string" | "enum"), None) => Shape::Text,
            (Some("bytes"), None) if !declared.is_array() => Shape::Bytes,
            _ => Shape::Other,
        };
        PayloadCodec { messages_by_name: schema.messages_by_name(), schema, shape, identity: None }
    }

    /// Like [`PayloadCodec::new`], for records in the format of `registry`.
    pub fn registered(registry: &RegistryClient, schema: Schema) -> PayloadCodec {
        let mut codec = PayloadCodec::new(schema);
        if registry.is_glue() && codec.shape == Shape::Bytes {
            codec.shape = Shape::Other;
        }
        codec
    }

    /// Notes the text of the schema, and its registry.
    pub fn identified(self, text: &SchemaText, registry: &RegistryClient) -> PayloadCodec {
        // A reference can mean another schema in another registry.
        let scope = if text.references.is_empty() { "" } else { registry.url() };
        // Glue numbers Protobuf messages in another way.
        let is_glue = registry.is_glue();
        let identity = format!("{is_glue} {scope} {:?} {:?}", text.references, self.schema);
        PayloadCodec {
            identity: Some(SipHasher13::new().hash(identity.as_bytes()).as_u128()),
            ..self
        }
    }

    /// Appends the payload as JSON or as unquoted text.
    pub fn decode(
        &self,
        options: DecodeOptions<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Payload, DataError> {
        let start = out.len();
        if self.shape == Shape::Bytes {
            let mut sized = Vec::new();
            write_count(&mut sized, payload.len());
            sized.extend_from_slice(payload);
            return self.schema.decode_with(options, &sized, out).map(Payload::json);
        }
        let anomaly = self.schema.decode_with(options, payload, out)?;
        if self.shape == Shape::Text
            && let Ok(text) = serde_json::from_slice::<String>(&out[start..])
            && !self.reads_as_json(text.as_bytes())
        {
            out.splice(start.., text.into_bytes());
            return Ok(Payload { is_json: false, anomaly });
        }
        Ok(Payload::json(anomaly))
    }

    /// Returns whether the schema describes all of `payload`.
    pub fn fits(&self, payload: &[u8]) -> bool {
        self.decode(DecodeOptions::default(), payload, &mut Vec::new())
            .is_ok_and(|decoded| decoded.anomaly.is_none())
    }

    pub fn encode(
        &self,
        input: &[u8],
        scalars: Scalars,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        if self.shape == Shape::Text && !self.reads_as_json(input) {
            let text =
                str::from_utf8(input).map_err(|_| DataError::new("string", "invalid UTF-8"))?;
            return self.schema.encode(
                Value::from(text).to_string().as_bytes(),
                if scalars == Scalars::CsvCells { Scalars::Typed } else { scalars },
                out,
            );
        }
        let start = out.len();
        self.schema.encode(input, scalars, out)?;
        if self.shape == Shape::Bytes {
            let bytes_len =
                read_count(&mut &out[start..]).expect("Avro's bytes start with their length");
            out.drain(start..out.len() - bytes_len);
        }
        Ok(())
    }

    /// Returns whether input for a string schema is a quoted string, or a null or a union wrapper
    /// that the schema accepts.
    fn reads_as_json(&self, text: &[u8]) -> bool {
        match text {
            [b'"', ..] => serde_json::from_slice::<String>(text).is_ok(),
            b"null" | [b'{', ..] => {
                self.schema.encode(text, Scalars::Typed, &mut Vec::new()).is_ok()
            }
            _ => false,
        }
    }
}

/// Describes an encoding error without quoting data. Map keys and unknown fields in the path are
/// data too, so only a top-level field of the schema is named.
pub(super) fn redact(error: &DataError, schema: Option<&Schema>) -> String {
    let field = error.path.split(['.', '[']).next().unwrap_or_default();
    if schema.is_some_and(|schema| schema.has_field(field)) {
        format!("in field {field}: expected {}", error.expected)
    } else {
        format!("expected {}", error.expected)
    }
}

/// Reads a zigzag varint that must not be negative.
pub(super) fn read_count(input: &mut &[u8]) -> Option<usize> {
    decode_length_delimiter(input)
        .ok()
        .filter(|zigzag| zigzag.is_multiple_of(2))
        .map(|zigzag| zigzag / 2)
}

pub(super) fn write_count(out: &mut Vec<u8>, count: usize) {
    encode_length_delimiter(count * 2, out).expect("a Vec grows as needed");
}
