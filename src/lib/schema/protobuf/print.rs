//! Prints a linked file as canonical `.proto` text, with full type names and sorted imports,
//! options and fields.
//!
//! Messages keep their order, because records refer to them by index.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, ServiceDescriptor, Syntax, Value,
};

const FIELD_NUMBER_MAX: i64 = (1 << 29) - 1;

/// How to print a map whose entry type precedes a nested message, and so counts in that message's
/// index.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum MapEntries {
    /// As a message with `option map_entry = true`, which keeps the index.
    KeepIndexes,
    /// As `map<K, V>`.
    Inline,
}

pub(super) fn print(file: &FileDescriptor, map_entries: MapEntries) -> String {
    let mut printer = Printer { out: String::new(), depth: 0, map_entries, syntax: file.syntax() };
    printer.line(if file.syntax() == Syntax::Proto3 {
        "syntax = \"proto3\";"
    } else {
        "syntax = \"proto2\";"
    });
    if !file.package_name().is_empty() {
        printer.line(&format!("package {};", file.package_name()));
    }

    let proto = file.file_descriptor_proto();
    for (import, index) in proto.dependency.iter().zip(0..).collect::<BTreeSet<_>>() {
        let public = if proto.public_dependency.contains(&index) { "public " } else { "" };
        printer.line(&format!("import {public}{};", quoted(import)));
    }

    printer.options(&file.options());
    printer.declarations(
        file.messages().collect(),
        file.enums().collect(),
        file.extensions().collect(),
    );
    for service in file.services() {
        printer.service(&service);
    }
    printer.out
}

/// Returns the name of a field's type.
pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(enumeration) => format!(".{}", enumeration.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

/// Returns the label that a field has in `.proto` text.
pub(super) fn label(field: &FieldDescriptorProto, syntax: Syntax) -> Option<&'static str> {
    match field.label() {
        Label::Repeated => Some("repeated"),
        Label::Required => Some("required"),
        Label::Optional => (field.proto3_optional()
            || syntax == Syntax::Proto2 && field.oneof_index.is_none())
        .then_some("optional"),
    }
}

struct Printer {
    out: String,
    depth: usize,
    map_entries: MapEntries,
    syntax: Syntax,
}

impl Printer {
    fn line(&mut self, text: &str) {
        self.out.extend(std::iter::repeat_n("  ", self.depth).chain([text, "\n"]));
    }

    fn open(&mut self, head: &str) {
        if self.depth == 0 {
            self.line("");
        }
        self.line(&format!("{head} {{"));
        self.depth += 1;
    }

    fn close(&mut self) {
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &DynamicMessage) {
        for option in assignments(options) {
            self.line(&format!("option {option};"));
        }
    }

    fn declarations(
        &mut self,
        messages: Vec<MessageDescriptor>,
        enums: Vec<EnumDescriptor>,
        extensions: Vec<ExtensionDescriptor>,
    ) {
        let mut unprinted = by_name(&messages);
        for extension in &extensions {
            self.open(&format!("extend .{}", extension.containing_message().full_name()));
            self.field(
                extension.field_descriptor_proto(),
                &extension.kind(),
                &extension.options(),
                &mut unprinted,
            );
            self.close();
        }
        for message in messages.iter().filter(|message| unprinted.contains(message.full_name())) {
            self.open(&format!("message {}", message.name()));
            self.message_body(message);
        }
        let enums: BTreeMap<_, _> =
            enums.iter().map(|enumeration| (enumeration.name(), enumeration)).collect();
        for enumeration in enums.values() {
            self.enumeration(enumeration);
        }
    }

    /// Prints the members of a message and its closing brace.
    fn message_body(&mut self, message: &MessageDescriptor) {
        self.options(&message.options());
        self.reserved_and_extension_ranges(message);

        let nested: Vec<_> = message.child_messages().collect();
        let groups: BTreeSet<_> = message
            .fields()
            .filter(FieldDescriptor::is_group)
            .map(|field| type_name(&field.kind()))
            .collect();
        let is_declared = |child: &MessageDescriptor| {
            !child.is_map_entry() && !groups.contains(&format!(".{}", child.full_name()))
        };
        let indexed_len = match self.map_entries {
            MapEntries::KeepIndexes => nested.iter().rposition(is_declared).unwrap_or(0),
            MapEntries::Inline => 0,
        };
        let kept: BTreeSet<_> = nested[..indexed_len]
            .iter()
            .filter(|child| child.is_map_entry())
            .map(|child| child.full_name())
            .collect();
        let mut unprinted = &by_name(&nested) - &kept;

        self.fields(message, &mut unprinted);

        unprinted.extend(kept);
        let declared =
            nested.iter().filter(|child| unprinted.contains(child.full_name())).cloned().collect();
        self.declarations(
            declared,
            message.child_enums().collect(),
            message.child_extensions().collect(),
        );
        self.close();
    }

    fn reserved_and_extension_ranges(&mut self, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        let range =
            |start: i32, end: i32| (i64::from(start), (i64::from(end) - 1).min(FIELD_NUMBER_MAX));
        self.ranges(
            "reserved",
            proto
                .reserved_range
                .iter()
                .map(|reserved| range(reserved.start(), reserved.end()))
                .collect(),
        );
        self.reserved_names(&proto.reserved_name);
        self.ranges(
            "extensions",
            proto
                .extension_range
                .iter()
                .map(|numbers| range(numbers.start(), numbers.end()))
                .collect(),
        );
    }

    /// Prints the fields that are in no `oneof`, then each `oneof`.
    fn fields(&mut self, message: &MessageDescriptor, unprinted: &mut BTreeSet<&str>) {
        let mut oneofs: BTreeMap<Option<String>, Vec<FieldDescriptor>> = BTreeMap::new();
        for field in message.fields() {
            oneofs
                .entry(super::declared_oneof(&field).map(|oneof| oneof.name().to_owned()))
                .or_default()
                .push(field);
        }

        for fields in oneofs.values() {
            let oneof = fields.first().and_then(super::declared_oneof);
            if let Some(oneof) = &oneof {
                self.open(&format!("oneof {}", oneof.name()));
                self.options(&oneof.options());
            }
            for field in fields {
                self.field(
                    field.field_descriptor_proto(),
                    &field.kind(),
                    &field.options(),
                    unprinted,
                );
            }
            if oneof.is_some() {
                self.close();
            }
        }
    }

    /// Prints a field. A map or a group also declares its type, and removes it from `unprinted`.
    fn field(
        &mut self,
        field: &FieldDescriptorProto,
        kind: &Kind,
        options: &DynamicMessage,
        unprinted: &mut BTreeSet<&str>,
    ) {
        let mut options = assignments(options);
        if let Some(default) = &field.default_value {
            options.push(match kind {
                Kind::String => format!("default = {}", quoted(default)),
                // A descriptor holds bytes in escaped form.
                Kind::Bytes => format!("default = \"{default}\""),
                Kind::Double | Kind::Float => {
                    format!("default = {}", default.parse().map_or_else(|_| default.clone(), float))
                }
                _ => format!("default = {default}"),
            });
        }
        if field.extendee.is_none() && field.json_name() != super::camel_case(field.name()) {
            options.push(format!("json_name = {}", quoted(field.json_name())));
        }

        let name = field.name();
        let tail = format!("= {}{}", field.number(), bracketed(&options));
        let label = label(field, self.syntax).map(|label| format!("{label} ")).unwrap_or_default();

        let is_map = |entry: &MessageDescriptor| {
            entry.is_map_entry()
                && field.label() == Label::Repeated
                && entry.name() == super::camel_case(&format!("_{name}_entry"))
        };
        let implied = match kind {
            Kind::Message(message) if field.r#type() == Type::Group || is_map(message) => {
                Some(message)
            }
            _ => None,
        };
        if let Some(implied) = implied {
            let was_unprinted = unprinted.remove(implied.full_name());
            if was_unprinted && field.r#type() == Type::Group {
                self.open(&format!("{label}group {} {tail}", implied.name()));
                self.message_body(implied);
                return;
            }
            if was_unprinted {
                let types: Vec<_> =
                    implied.fields().map(|field| type_name(&field.kind())).collect();
                self.line(&format!("map<{}> {name} {tail};", types.join(", ")));
                return;
            }
        }
        self.line(&format!("{label}{} {name} {tail};", type_name(kind)));
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) {
        self.open(&format!("enum {}", enumeration.name()));
        self.options(&enumeration.options());
        let proto = enumeration.enum_descriptor_proto();
        self.ranges(
            "reserved",
            proto
                .reserved_range
                .iter()
                .map(|range| (range.start().into(), range.end().into()))
                .collect(),
        );
        self.reserved_names(&proto.reserved_name);

        let mut values: Vec<_> = proto
            .value
            .iter()
            .filter_map(|value| enumeration.get_value_by_name(value.name()))
            .collect();
        // The first value is the default.
        values.get_mut(1..).unwrap_or_default().sort_by_key(|value| value.number());
        for value in values {
            self.line(&format!(
                "{} = {}{};",
                value.name(),
                value.number(),
                bracketed(&assignments(&value.options()))
            ));
        }

        self.close();
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.open(&format!("service {}", service.name()));
        self.options(&service.options());
        for method in service.methods() {
            let [input, output] = [
                (method.is_client_streaming(), method.input()),
                (method.is_server_streaming(), method.output()),
            ]
            .map(|(is_stream, message)| {
                format!("{}.{}", if is_stream { "stream " } else { "" }, message.full_name())
            });
            self.open(&format!("rpc {} ({input}) returns ({output})", method.name()));
            self.options(&method.options());
            self.close();
        }
        self.close();
    }

    fn ranges(&mut self, keyword: &str, ranges: BTreeSet<(i64, i64)>) {
        for (first, last) in ranges {
            self.line(&if first == last {
                format!("{keyword} {first};")
            } else {
                format!("{keyword} {first} to {last};")
            });
        }
    }

    fn reserved_names(&mut self, names: &[String]) {
        for name in BTreeSet::from_iter(names) {
            self.line(&format!("reserved {};", quoted(name)));
        }
    }
}

fn by_name(messages: &[MessageDescriptor]) -> BTreeSet<&str> {
    messages.iter().map(MessageDescriptor::full_name).collect()
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

/// Returns `NAME = VALUE` for each option.
fn assignments(options: &DynamicMessage) -> Vec<String> {
    let members = members(options, ['(', ')']);
    members
        .iter()
        .flat_map(|(name, values)| values.iter().map(move |value| format!("{name} = {value}")))
        .collect()
}

/// Returns the values of each field that is set. The name of an extension is put in brackets.
fn members(message: &DynamicMessage, [open, close]: [char; 2]) -> BTreeMap<String, Vec<String>> {
    let fields = message
        .fields()
        .map(|(field, value)| (field.name().to_owned(), literals(value, &field.kind())));
    let extensions = message.extensions().map(|(field, value)| {
        (format!("{open}{}{close}", field.full_name()), literals(value, &field.kind()))
    });
    fields.chain(extensions).collect()
}

/// Returns one literal, or one for each item of a repeated field. The text format of
/// `prost-reflect` would print maps in random order.
fn literals(value: &Value, kind: &Kind) -> Vec<String> {
    vec![match (value, kind) {
        (Value::List(items), _) => {
            return items.iter().flat_map(|item| literals(item, kind)).collect();
        }
        (Value::Map(entries), Kind::Message(entry)) => {
            let literal =
                |value: &Value| literals(value, &entry.map_entry_value_field().kind()).concat();
            let entries = entries.iter().map(|(key, value)| {
                format!("{{key: {}, value: {}}}", literal(&key.clone().into()), literal(value))
            });
            return entries.collect::<BTreeSet<_>>().into_iter().collect();
        }
        (Value::Message(message), _) => {
            let members =
                members(message, ['[', ']']).into_iter().map(|(name, values)| match &values[..] {
                    [value] if !is_repeated(message, &name) => format!("{name}: {value}"),
                    values => format!("{name}: [{}]", values.join(", ")),
                });
            format!("{{{}}}", members.collect::<Vec<_>>().join(", "))
        }
        (Value::EnumNumber(number), Kind::Enum(values)) => {
            values.get_value(*number).map_or(number.to_string(), |value| value.name().to_owned())
        }
        (Value::String(text), _) => quoted(text),
        (Value::F32(number), _) => format!("{number:?}").to_lowercase(),
        (Value::F64(number), _) => float(*number),
        (other, _) => other.to_string(),
    }]
}

fn is_repeated(message: &DynamicMessage, name: &str) -> bool {
    matches!(message.get_field_by_name(name).as_deref(), Some(Value::List(_) | Value::Map(_)))
}

fn float(number: f64) -> String {
    format!("{number:?}").to_lowercase()
}

fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' => format!("\\{c}"),
        '\0'..' ' => format!("\\x{:02x}", u32::from(c)),
        _ => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}
