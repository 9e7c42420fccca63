//! Parses one file, from `.proto` text or a base64 `FileDescriptorProto`, and checks the limits
//! that the linker relies on.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FileDescriptorProto, UninterpretedOption,
};

use super::json_names;
use crate::schema::SchemaError;
use crate::schema::error::excerpt;

/// How deep message declarations may nest, as in `protoc`, with one more level for map entries.
const NESTING_MAX: usize = 32;
/// How deep the name and the value of an option may nest.
const OPTION_NESTING_MAX: usize = 16;
/// The linker copies a scope's full name for each of its members.
const NAME_BYTES_MAX: usize = 1024;
const CONFLUENT_META: &str = "confluent/meta.proto";

/// A file whose type names are not resolved yet.
pub(super) struct UnlinkedFile {
    pub descriptor: FileDescriptorProto,
    /// The bytes of a base64 descriptor. Unlike `descriptor`, they include custom options.
    pub encoded: Option<Vec<u8>>,
}

impl UnlinkedFile {
    pub fn parse(name: &str, text: &str) -> Result<UnlinkedFile, SchemaError> {
        let mut source = match STANDARD.decode(text.trim()) {
            Ok(bytes) if bytes.is_empty() => return Err(SchemaError::new("the schema is empty")),
            Ok(mut bytes) => {
                // Concatenation overrides the name.
                bytes.extend(
                    FileDescriptorProto { name: Some(name.to_owned()), ..Default::default() }
                        .encode_to_vec(),
                );
                let descriptor = FileDescriptorProto::decode(&bytes[..]).map_err(|_| {
                    SchemaError::new("expected .proto text or a base64 FileDescriptorProto")
                })?;
                UnlinkedFile { descriptor, encoded: Some(bytes) }
            }
            Err(_) => UnlinkedFile { descriptor: parse_text(name, text)?, encoded: None },
        };

        let file = &mut source.descriptor;
        check_identifiers(file)?;
        check_name(
            file.package().len()
                + file.service.iter().map(|service| service.name().len()).max().unwrap_or(0),
        )?;
        for message in &file.message_type {
            check_message(message, file.package().len(), 1)?;
        }

        let mut nesting = 0;
        let mut uses_meta = false;
        for option in option_lists(file).into_iter().flatten() {
            nesting = nesting.max(option.name.len()).max(nesting_of(option.aggregate_value()));
            uses_meta |= option_name(option).starts_with("confluent.")
                && option_name(option).ends_with("_meta");
        }
        if nesting > OPTION_NESTING_MAX {
            return Err(SchemaError::new(format!(
                "an option is nested more than {OPTION_NESTING_MAX} levels deep"
            )));
        }

        // Kafka Connect writes these options without the import.
        if uses_meta && !file.dependency.iter().any(|import| import.ends_with(CONFLUENT_META)) {
            file.dependency.push(CONFLUENT_META.to_owned());
        }
        if matches!(file.syntax(), "" | "proto2") {
            json_names::make_distinct(&mut source.descriptor, source.encoded.as_mut());
        }
        Ok(source)
    }

    /// Adds a public import, unless the file has that import.
    pub fn add_public_import(&mut self, name: &str) {
        let file = &mut self.descriptor;
        if !file.dependency.iter().any(|import| import == name) {
            let dependency = vec![name.to_owned()];
            let public_dependency = vec![file.dependency.len() as i32];
            let added = FileDescriptorProto { dependency, public_dependency, ..Default::default() }
                .encode_to_vec();
            file.merge(&added[..]).expect("the bytes were just encoded");
            if let Some(bytes) = &mut self.encoded {
                bytes.extend(&added);
            }
        }
    }

    /// Removes the options that do not affect the encoding.
    pub fn strip_options(&mut self) {
        for options in option_lists(&mut self.descriptor) {
            options.retain(|option| {
                matches!(option_name(option), "packed" | "allow_alias" | "map_entry")
            });
        }
    }

    /// Allows the use of reserved numbers and names, enum aliases, and a zero value that is not the
    /// first of a proto3 enum.
    pub fn relax(&mut self) {
        let is_proto3 = self.descriptor.syntax() == "proto3";
        let file = &mut self.descriptor;
        let mut enums: Vec<&mut EnumDescriptorProto> = file.enum_type.iter_mut().collect();
        let mut messages: Vec<&mut DescriptorProto> = file.message_type.iter_mut().collect();
        while let Some(message) = messages.pop() {
            message.reserved_range = Vec::new();
            message.reserved_name = Vec::new();
            enums.extend(&mut message.enum_type);
            messages.extend(&mut message.nested_type);
        }
        for enumeration in enums {
            enumeration.reserved_range = Vec::new();
            enumeration.reserved_name = Vec::new();
            enumeration.options =
                Some(EnumOptions { allow_alias: Some(true), ..EnumOptions::default() });
            enumeration.value.sort_by_key(|value| is_proto3 && value.number() != 0);
        }
    }

    /// Moves the types that `map` and `group` fields imply after the declared ones, so that
    /// Confluent's message indexes do not count them.
    pub fn reorder_implied_types(&mut self) {
        let mut pending: Vec<_> = self.descriptor.message_type.iter_mut().collect();
        while let Some(message) = pending.pop() {
            let groups: std::collections::BTreeSet<_> = message
                .field
                .iter()
                .filter(|field| field.r#type() == Type::Group)
                .map(|field| field.type_name())
                .collect();
            message.nested_type.sort_by_key(|nested| {
                groups.contains(nested.name()) || nested.options.iter().any(|all| all.map_entry())
            });
            pending.extend(&mut message.nested_type);
        }
    }
}

fn parse_text(name: &str, text: &str) -> Result<FileDescriptorProto, SchemaError> {
    protox::file::File::from_source(name, text).map(FileDescriptorProto::from).map_err(|error| {
        if error.to_string().ends_with("found 'edition'") {
            return SchemaError::new(
                "Protobuf editions are not supported; use syntax = \"proto2\" or \"proto3\"",
            );
        }
        located(name, &error)
    })
}

/// Converts a compiler error, whose `Debug` form is `FILE:LINE:COLUMN: MESSAGE`.
pub(super) fn located(name: &str, error: &dyn std::fmt::Debug) -> SchemaError {
    let text: String =
        format!("{error:?}").chars().filter(|c| !c.is_control()).take(NAME_BYTES_MAX).collect();
    let text = text.strip_prefix(&format!("{name}:")).unwrap_or(&text);
    SchemaError::new(match text.split_once(':') {
        Some((line, rest)) if line.parse::<u32>().is_ok() => format!("line {line}, column {rest}"),
        _ => text.trim_start().to_owned(),
    })
}

/// A descriptor can hold any text as a name, and `prost-reflect` looks declarations up by their
/// full names.
fn check_identifiers(file: &FileDescriptorProto) -> Result<(), SchemaError> {
    let mut names = Vec::new();
    if !file.package().is_empty() {
        names.extend(file.package().split('.'));
    }
    names.extend(file.service.iter().map(|service| service.name()));

    let mut scopes = vec![(&file.message_type, &file.enum_type, &file.extension)];
    while let Some((messages, enums, extensions)) = scopes.pop() {
        names.extend(
            messages
                .iter()
                .map(DescriptorProto::name)
                .chain(enums.iter().map(EnumDescriptorProto::name)),
        );
        names.extend(
            messages
                .iter()
                .flat_map(|message| &message.field)
                .chain(extensions)
                .map(|field| field.name()),
        );
        scopes.extend(
            messages
                .iter()
                .map(|message| (&message.nested_type, &message.enum_type, &message.extension)),
        );
    }

    let invalid = names.into_iter().find(|name| {
        name.is_empty() || name.contains(|c: char| !c.is_ascii_alphanumeric() && c != '_')
    });
    invalid.map_or(Ok(()), |name| {
        Err(SchemaError::new(format!("'{}' is not a valid name", excerpt(name))))
    })
}

fn check_name(bytes_len: usize) -> Result<(), SchemaError> {
    if bytes_len > NAME_BYTES_MAX {
        Err(SchemaError::new(format!("a full name is longer than {NAME_BYTES_MAX} bytes")))
    } else {
        Ok(())
    }
}

fn check_message(
    message: &DescriptorProto,
    scope_len: usize,
    depth: usize,
) -> Result<(), SchemaError> {
    let name_len = scope_len + 1 + message.name().len();
    check_name(name_len)?;
    if depth > NESTING_MAX {
        return Err(SchemaError::new(format!(
            "messages are nested more than {NESTING_MAX} levels deep"
        )));
    }
    let marks_entry = |option: &UninterpretedOption| {
        option_name(option) == "map_entry" && option.identifier_value() == "true"
    };
    if message
        .options
        .iter()
        .any(|options| options.map_entry() || options.uninterpreted_option.iter().any(marks_entry))
    {
        check_map_entry(message)?;
    }
    for nested in &message.nested_type {
        check_message(nested, name_len, depth + 1)?;
    }
    Ok(())
}

fn check_map_entry(message: &DescriptorProto) -> Result<(), SchemaError> {
    let field = |number| {
        message
            .field
            .iter()
            .find(|field| field.number() == number && field.label() != Label::Repeated)
    };
    let key = field(1).filter(|key| {
        key.type_name().is_empty()
            && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
    });
    if message.field.len() != 2 || key.and(field(2)).is_none() {
        let name = excerpt(message.name());
        return Err(SchemaError::new(format!(
            "map entry '{name}' needs an integer, bool or string key = 1 and a value = 2"
        )));
    }
    Ok(())
}

fn option_name(option: &UninterpretedOption) -> &str {
    option.name.first().map_or("", |part| part.name_part.trim_start_matches('.'))
}

/// Returns how deep a value in Protobuf's text format nests.
fn nesting_of(text: &str) -> usize {
    let mut depth = 0usize;
    let mut deepest = 0;
    let mut closer = None;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match (closer, byte) {
            (Some(b'"' | b'\''), b'\\') => {
                bytes.next();
            }
            (Some(_), _) => closer = closer.filter(|closer| *closer != byte),
            (None, b'"' | b'\'') => closer = Some(byte),
            (None, b'#') => closer = Some(b'\n'),
            (None, b'{' | b'<') => depth += 1,
            (None, b'}' | b'>') => depth = depth.saturating_sub(1),
            (None, _) => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

/// Returns the options of every declaration in the file.
fn option_lists(file: &mut FileDescriptorProto) -> Vec<&mut Vec<UninterpretedOption>> {
    let mut lists = Vec::new();
    macro_rules! collect {
        ($parent:ident: $($children:ident),*) => {
            lists.extend($parent.options.as_mut().map(|options| &mut options.uninterpreted_option));
            $(for child in &mut $parent.$children {
                collect!(child:);
            })*
        };
    }

    collect!(file: extension);
    let mut enums: Vec<&mut EnumDescriptorProto> = file.enum_type.iter_mut().collect();
    let mut messages: Vec<&mut DescriptorProto> = file.message_type.iter_mut().collect();
    while let Some(message) = messages.pop() {
        collect!(message: field, extension, extension_range, oneof_decl);
        enums.extend(&mut message.enum_type);
        messages.extend(&mut message.nested_type);
    }
    for enumeration in enums {
        collect!(enumeration: value);
    }
    for service in &mut file.service {
        collect!(service: method);
    }
    lists
}
