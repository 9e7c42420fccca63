//! The message types of a schema, in tables that the encoder and the decoder can walk without
//! reference counting.

use std::collections::HashMap;

use prost_reflect::prost::encoding::WireType;
use prost_reflect::{Cardinality, FileDescriptor, Kind, MessageDescriptor, Syntax};

use super::print::type_name;
use super::well_known::{JsonForm, ScalarForm};
use crate::schema::DataError;

/// How deep the messages of a record may nest, as in Google's parsers.
const DEPTH_MAX: usize = 100;
/// The JSON member that holds, in base64, the fields that the schema does not declare.
pub(super) const UNKNOWN_FIELDS: &str = "@unknown";
/// The JSON member that holds the type URL of an `Any`.
pub(super) const TYPE_URL: &str = "@type";

/// The messages of a file and its imports. They refer to each other by their position in
/// `messages`.
pub(super) struct Types {
    messages: Vec<MessageType>,
    by_name: HashMap<String, usize>,
    top_level: Vec<usize>,
}

pub(super) struct MessageType {
    pub name: String,
    pub form: JsonForm,
    /// Fields and extensions, sorted by number.
    pub fields: Vec<Field>,
    /// Positions in `fields`, by name and by JSON name.
    pub by_name: HashMap<String, usize>,
    /// The positions of the fields that cannot be unset: they are required, or default to zero or
    /// empty.
    pub always_set: Vec<usize>,
    pub required: Vec<usize>,
    nested: Vec<usize>,
}

pub(super) struct Field {
    /// Needs no escaping in JSON. An extension has its full name in brackets.
    pub name: String,
    pub json_name: String,
    pub number: u32,
    pub kind: Kind,
    /// The wire type of one value.
    pub wire_type: WireType,
    pub shape: Shape,
    pub oneof: Option<i32>,
    /// Whether a string must be valid UTF-8. Only proto3 requires that.
    pub requires_utf8: bool,
    message: Option<usize>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Shape {
    /// A proto3 field without presence.
    Implicit,
    Optional,
    Required,
    List,
    PackedList,
    Map,
}

impl Types {
    pub fn new(file: &FileDescriptor) -> Types {
        let pool = file.parent_pool();
        let by_name: HashMap<_, _> =
            pool.all_messages().map(|message| message.full_name().to_owned()).zip(0..).collect();
        let messages =
            pool.all_messages().map(|message| MessageType::new(&message, &by_name)).collect();
        Types {
            messages,
            top_level: file.messages().map(|message| by_name[message.full_name()]).collect(),
            by_name,
        }
    }

    /// Returns the message at these message indexes. An empty list means the first.
    pub fn at(&self, indexes: &[usize]) -> Result<&MessageType, DataError> {
        let (first, rest) = indexes.split_first().unwrap_or((&0, &[]));
        let child = |parent: &usize, index: &usize| self.messages[*parent].nested.get(*index);
        let found =
            self.top_level.get(*first).and_then(|outermost| rest.iter().try_fold(outermost, child));
        found.map(|at| &self.messages[*at]).ok_or_else(|| {
            DataError::new("the indexes of a message in the schema", format!("{indexes:?}"))
        })
    }

    /// Returns the type of a message, group or map field.
    pub fn of(&self, field: &Field) -> Option<&MessageType> {
        field.message.map(|at| &self.messages[at])
    }

    /// Returns the type of a map's entries, which has a key and a value field.
    pub fn entry_of(&self, map: &Field) -> &MessageType {
        self.of(map).expect("a map is a repeated message")
    }

    pub fn by_url(&self, url: &str) -> Option<&MessageType> {
        self.by_name.get(url.rsplit('/').next()?).map(|at| &self.messages[*at])
    }
}

/// Converts a field or extension descriptor to a `Field`. It is a macro because
/// the two descriptors have the same methods but share no public trait.
macro_rules! convert_field {
    ($field:ident, $name:expr, $positions:ident) => {{
        let kind = $field.kind();
        let is_map =
            $field.is_map() && kind.as_message().is_some_and(|entry| entry.fields().len() == 2);
        let shape = match $field.cardinality() {
            _ if is_map => Shape::Map,
            _ if $field.is_packed() => Shape::PackedList,
            Cardinality::Repeated => Shape::List,
            Cardinality::Required => Shape::Required,
            Cardinality::Optional if $field.supports_presence() => Shape::Optional,
            Cardinality::Optional => Shape::Implicit,
        };
        // The oneof of a proto3 `optional` field is synthetic.
        let proto = $field.field_descriptor_proto();
        let oneof = if proto.proto3_optional() { None } else { proto.oneof_index };
        let wire_type = if $field.is_group() { WireType::StartGroup } else { kind.wire_type() };
        let message = kind.as_message().map(|message| $positions[message.full_name()]);
        Field {
            name: $name.to_owned(),
            json_name: $field.json_name().to_owned(),
            number: $field.number(),
            kind,
            wire_type,
            shape,
            oneof,
            requires_utf8: $field.parent_file().syntax() == Syntax::Proto3,
            message,
        }
    }};
}

impl MessageType {
    /// Returns the position in `fields` of the field with this name or JSON name. Most input has
    /// the order of the schema, so that the position is the `usual` one.
    #[inline]
    pub fn position_of_name(&self, name: &str, usual: usize) -> Option<usize> {
        if self.fields.get(usual).is_some_and(|field| field.name == name) {
            return Some(usual);
        }
        self.by_name.get(name).copied()
    }

    /// Returns the position in `fields` of the field with this number.
    #[inline]
    pub fn position_of(&self, number: u32) -> Option<usize> {
        // Most messages number their fields from 1 without a gap.
        let usual = (number as usize).wrapping_sub(1);
        if self.fields.get(usual).is_some_and(|field| field.number == number) {
            return Some(usual);
        }
        self.fields.binary_search_by_key(&number, |field| field.number).ok()
    }

    fn new(message: &MessageDescriptor, positions: &HashMap<String, usize>) -> MessageType {
        let mut fields: Vec<Field> = Vec::new();
        for field in message.fields() {
            fields.push(convert_field!(field, field.name(), positions));
        }
        if !message.is_map_entry() {
            for extension in message.extensions() {
                fields.push(convert_field!(extension, extension.json_name(), positions));
            }
        }
        fields.sort_by_key(|field| field.number);

        // A field's name takes precedence over another field's JSON name.
        let mut by_name: HashMap<String, usize> =
            fields.iter().map(|field| field.json_name.clone()).zip(0..).collect();
        for (at, field) in fields.iter().enumerate() {
            by_name.insert(field.name.clone(), at);
        }

        MessageType {
            name: message.full_name().to_owned(),
            form: JsonForm::of(message, &fields),
            by_name,
            always_set: (0..fields.len())
                .filter(|at| fields[*at].shape != Shape::Optional)
                .collect(),
            required: (0..fields.len()).filter(|at| fields[*at].shape == Shape::Required).collect(),
            nested: message.child_messages().map(|nested| positions[nested.full_name()]).collect(),
            fields,
        }
    }
}

impl Field {
    pub fn is_repeated(&self) -> bool {
        matches!(self.shape, Shape::List | Shape::PackedList | Shape::Map)
    }

    /// Returns whether this is the wire type of one value, or of packed ones.
    #[inline]
    pub fn accepts(&self, wire_type: WireType) -> bool {
        let may_be_packed = self.is_repeated() && self.wire_type != WireType::StartGroup;
        wire_type == self.wire_type || may_be_packed && wire_type == WireType::LengthDelimited
    }

    pub fn is_null_value(&self) -> bool {
        self.kind.as_enum().is_some_and(|values| values.full_name() == "google.protobuf.NullValue")
    }

    /// Returns the error for one value that does not have this field's type.
    #[cold]
    pub fn mismatch(&self, found: impl Into<String>) -> DataError {
        let expected = match &self.kind {
            Kind::Enum(values) => {
                let names: Vec<_> = values.values().map(|value| value.name().to_owned()).collect();
                format!(
                    "enum {} ({})",
                    values.full_name(),
                    crate::schema::error::excerpt(&names.join(", "))
                )
            }
            Kind::Bytes => "bytes (base64 in JSON)".to_owned(),
            kind => type_name(kind).trim_start_matches('.').to_owned(),
        };
        DataError::new(expected, found)
    }

    pub fn missing(&self) -> DataError {
        self.mismatch("no value for this required field").in_field(&self.name)
    }
}

/// Returns the depth of a message inside one at `depth`.
pub(super) fn deeper(depth: usize) -> Result<usize, DataError> {
    if depth < DEPTH_MAX {
        Ok(depth + 1)
    } else {
        Err(DataError::new(format!("at most {DEPTH_MAX} levels of nested messages"), "more"))
    }
}

impl JsonForm {
    /// Goes by the file name, because a schema can declare its own `google.protobuf.Any` but cannot
    /// replace the file.
    fn of(message: &MessageDescriptor, fields: &[Field]) -> JsonForm {
        match (message.parent_file().name().strip_prefix("google/protobuf/"), message.name()) {
            (Some("wrappers.proto"), _) | (Some("struct.proto"), "Struct" | "ListValue") => {
                JsonForm::Unwrapped
            }
            (Some("struct.proto"), "Value") => JsonForm::Value,
            (Some("any.proto"), _) => JsonForm::Any,
            (Some("timestamp.proto"), _) => JsonForm::Scalar(ScalarForm::Timestamp),
            (Some("duration.proto"), _) => JsonForm::Scalar(ScalarForm::Duration),
            (Some("field_mask.proto"), _) => JsonForm::Scalar(ScalarForm::FieldMask),
            _ => {
                let declared = fields.iter().map(|field| {
                    (field.number, (field.shape == Shape::Implicit).then_some(&field.kind))
                });
                let is_decimal = declared.eq([
                    (1, Some(&Kind::Bytes)),
                    (2, Some(&Kind::Uint32)),
                    (3, Some(&Kind::Int32)),
                ]);
                if is_decimal && message.full_name() == "confluent.type.Decimal" {
                    JsonForm::Scalar(ScalarForm::Decimal)
                } else {
                    JsonForm::Object
                }
            }
        }
    }
}
