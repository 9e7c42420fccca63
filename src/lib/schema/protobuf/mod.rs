//! Protobuf schemas. `protox` and `prost-reflect` compile them.
//!
//! Records are converted without `DynamicMessage`, which allocates for every field and reports no
//! field paths.

mod builtin;
mod columns;
mod compatibility;
mod decode;
mod encode;
#[cfg(feature = "cli")]
mod generate;
mod json_names;
mod link;
mod print;
mod source;
mod types;
mod well_known;

#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{FieldDescriptor, FileDescriptor, MessageDescriptor, OneofDescriptor};

use self::well_known::JsonForm;
use super::error::excerpt;
use super::{
    Anomaly, CompatibilityPolicy, DataError, Format, Incompatibility, Origin, ResolvedReference,
    Scalars, Schema, SchemaError,
};
use super::{Declaration, DecodeOptions};
use crate::types::text::trim_boms;
use print::MapEntries;
use types::{Shape, Types};

#[derive(Clone)]
pub(super) struct ProtobufSchema {
    file: FileDescriptor,
    /// The `.proto` text as it was given, or as it was printed from a base64 descriptor.
    text: String,
    /// False if `file` lacks the options of `text`, which then has no canonical form.
    has_options: bool,
    /// The message indexes of the type that `encode` and `decode` use.
    message: Vec<usize>,
    /// Built on first use, because a registry converts no records.
    types: Arc<OnceLock<Types>>,
}

impl ProtobufSchema {
    pub fn parse(
        text: &str,
        references: &[ResolvedReference],
        origin: Origin,
    ) -> Result<ProtobufSchema, SchemaError> {
        let mut text = trim_boms(text).to_owned();
        let mut linked = link::link(&text, references, origin)?;
        if linked.is_base64 {
            // A descriptor can hold what the language forbids, and the text is what gets stored.
            text = print::print(&linked.file, MapEntries::KeepIndexes);
            linked = link::link(&text, references, origin)
                .map_err(|error| error.within("the descriptor has no valid .proto form"))?;
        }
        Ok(ProtobufSchema {
            file: linked.file,
            text,
            has_options: linked.has_options,
            message: vec![0],
            types: Arc::default(),
        })
    }

    fn types(&self) -> &Types {
        self.types.get_or_init(|| Types::new(&self.file))
    }

    fn canonical(&self, map_entries: MapEntries) -> String {
        if self.has_options { print::print(&self.file, map_entries) } else { self.text.clone() }
    }
}

impl Format for ProtobufSchema {
    fn stored(&self) -> String {
        self.text.clone()
    }

    fn normalized(&self) -> String {
        self.canonical(MapEntries::Inline)
    }

    fn identity(&self) -> String {
        self.canonical(MapEntries::KeepIndexes)
    }

    fn incompatibilities(
        &self,
        _: CompatibilityPolicy,
        writer: &Schema,
    ) -> Option<Vec<Incompatibility>> {
        Some(compatibility::check(&self.file, &writer.downcast::<Self>()?.file))
    }

    fn has_field(&self, name: &str) -> bool {
        self.file.messages().any(|message| message.get_field_by_name(name).is_some())
    }

    fn declares(&self, indexes: &[usize], path: &[&str]) -> Declaration {
        let types = self.types();
        let mut message = types.at(if indexes.is_empty() { &self.message } else { indexes }).ok();
        for name in path {
            let parent = message.filter(|it| it.form == JsonForm::Object && !name.starts_with('@'));
            let Some(parent) = parent else { return Declaration::Unknown };
            // Not `by_name`, which also has the JSON names that a decoded record never has.
            let field = parent.fields.iter().find(|field| field.name == *name);
            let Some(field) = field else { return Declaration::Lacking };
            message = if field.shape == Shape::Map { None } else { types.of(field) };
        }
        Declaration::Declared
    }

    fn decode(
        &self,
        options: DecodeOptions<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<Anomaly>, DataError> {
        decode::decode(self.types(), &self.message, options, payload, out)
    }

    fn encode(&self, json: &[u8], scalars: Scalars, out: &mut Vec<u8>) -> Result<(), DataError> {
        encode::encode(self.types(), &self.message, json, scalars, out)
    }
}

impl Schema {
    /// Returns the base64 `FileDescriptorProto` of a Protobuf schema, which a registry serves for
    /// `format=serialized`.
    pub fn serialized(&self) -> Option<String> {
        Some(STANDARD.encode(self.downcast::<ProtobufSchema>()?.file.encode_to_vec()))
    }

    /// Selects the Protobuf message to encode and decode, with or without its package. The default
    /// is the first.
    pub fn with_message(self, name: Option<&str>) -> Result<Schema, SchemaError> {
        let Some(schema) = self.downcast::<ProtobufSchema>() else {
            return name.map_or(Ok(self), |name| {
                Err(SchemaError::new(format!(
                    "#{name} selects a message, but the schema is not Protobuf"
                )))
            });
        };

        let file = &schema.file;
        let own = || {
            file.parent_pool()
                .all_messages()
                .filter(|message| message.parent_file() == *file && !message.is_map_entry())
        };
        let first = file
            .messages()
            .next()
            .ok_or_else(|| SchemaError::new("the schema declares no message"))?;

        let name = name.unwrap_or(first.full_name()).trim_start_matches('.');
        let qualified = format!("{}.{name}", file.package_name());
        let found = own()
            .find(|message| [name, &qualified].contains(&message.full_name()))
            .ok_or_else(|| {
                let names: Vec<_> = own().map(|message| message.full_name().to_owned()).collect();
                SchemaError::new(format!(
                    "the schema has no message '{name}'; it declares {}",
                    excerpt(&names.join(", "))
                ))
            })?;

        let message = indexes_of(&found);
        Ok(Schema {
            schema_type: self.schema_type,
            format: Arc::new(ProtobufSchema { message, ..schema.clone() }),
        })
    }

    /// Returns the position of the selected Protobuf message: its index in the file, then in each
    /// enclosing message.
    pub fn message_indexes(&self) -> Option<&[usize]> {
        Some(&self.downcast::<ProtobufSchema>()?.message)
    }

    /// Returns the full name of the Protobuf message at `indexes`, if the file has one there.
    pub fn message_name(&self, indexes: &[usize]) -> Option<String> {
        let file = &self.downcast::<ProtobufSchema>()?.file;
        let found = file
            .parent_pool()
            .all_messages()
            .find(|message| message.parent_file() == *file && indexes_of(message) == indexes)?;
        Some(found.full_name().to_owned())
    }

    /// Returns the indexes of all Protobuf messages of the file, also of nested ones and of map
    /// entries, in the order of their full names.
    pub fn messages_by_name(&self) -> Vec<Vec<usize>> {
        let Some(ProtobufSchema { file, .. }) = self.downcast() else { return Vec::new() };
        let own = file.parent_pool().all_messages().filter(|it| it.parent_file() == *file);
        let mut messages = Vec::from_iter(own);
        messages.sort_by(|left, right| left.full_name().cmp(right.full_name()));
        messages.iter().map(indexes_of).collect()
    }

    /// Appends the payload of the Protobuf message at `indexes`. An empty list means the first.
    pub fn encode_message(
        &self,
        indexes: &[usize],
        json: &[u8],
        scalars: Scalars,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let schema = self
            .downcast::<ProtobufSchema>()
            .ok_or_else(|| DataError::new("a Protobuf schema", self.schema_type.name()))?;
        encode::encode(schema.types(), indexes, json, scalars, out)
    }

    /// Like [`Self::decode`], for the Protobuf message at `indexes`. An empty list means the first.
    pub fn decode_message(
        &self,
        indexes: &[usize],
        options: DecodeOptions<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<Anomaly>, DataError> {
        let schema = self
            .downcast::<ProtobufSchema>()
            .ok_or_else(|| DataError::new("a Protobuf schema", self.schema_type.name()))?;
        let start = out.len();
        let decoded = decode::decode(schema.types(), indexes, options, payload, out);
        if decoded.is_err() {
            out.truncate(start);
        }
        decoded
    }

    /// Returns the imports of a Protobuf file that need a reference.
    pub fn protobuf_imports(text: &str) -> Result<Vec<String>, SchemaError> {
        Ok(source::UnlinkedFile::parse(link::ROOT_NAME, text)?
            .descriptor
            .dependency
            .into_iter()
            .filter(|name| !link::is_builtin(name))
            .collect())
    }
}

/// A descriptor's path alternates between field numbers and indexes.
fn indexes_of(message: &MessageDescriptor) -> Vec<usize> {
    message.path().iter().skip(1).step_by(2).map(|index| *index as usize).collect()
}

/// Returns a field's `oneof`, unless the compiler made it for an `optional` field.
fn declared_oneof(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    if field.field_descriptor_proto().proto3_optional() { None } else { field.containing_oneof() }
}

/// Converts `snake_case` as `protoc` does for JSON names.
fn camel_case(name: &str) -> String {
    let pairs = std::iter::once(' ').chain(name.chars()).zip(name.chars());
    pairs
        .filter(|(_, c)| *c != '_')
        .map(|(before, c)| if before == '_' { c.to_ascii_uppercase() } else { c })
        .collect()
}
