//! Confluent's compatibility rules for Protobuf. Messages are matched by name and fields by number;
//! changes to enums are compatible.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::declared_oneof;
use super::print::{label, type_name};
use crate::schema::Incompatibility;

const REASONS_MAX: usize = 100;

/// Returns why `reader` cannot read what `writer` wrote.
pub(super) fn check(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Incompatibility> {
    let mut checker = Checker::default();
    if reader.package_name() != writer.package_name() {
        let message = format!(
            "the reader's package is '{}' and the writer's is '{}'",
            reader.package_name(),
            writer.package_name()
        );
        checker.report("PACKAGE_CHANGED", "#/", message);
    }
    checker.scope(reader.messages().collect(), writer.messages().collect());
    while let Some((reader, writer)) = checker.pending.pop_front() {
        checker.fields(&reader, &writer);
        checker.oneofs(&reader, &writer);
        checker.scope(reader.child_messages().collect(), writer.child_messages().collect());
    }
    checker.reasons
}

#[derive(Default)]
struct Checker {
    /// Pairs of the reader's and the writer's messages. Types can form long chains, so the check
    /// does not recurse.
    pending: VecDeque<(MessageDescriptor, MessageDescriptor)>,
    seen: BTreeSet<(String, String)>,
    reasons: Vec<Incompatibility>,
}

impl Checker {
    fn report(&mut self, kind: &'static str, path: &str, message: String) {
        if self.reasons.len() < REASONS_MAX {
            self.reasons.push(Incompatibility { kind, path: path.to_owned(), message });
        }
    }

    fn enqueue(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        if self.seen.insert((reader.full_name().to_owned(), writer.full_name().to_owned())) {
            self.pending.push_back((reader.clone(), writer.clone()));
        }
    }

    fn scope(&mut self, readers: Vec<MessageDescriptor>, writers: Vec<MessageDescriptor>) {
        let readers: BTreeMap<_, _> =
            readers.iter().map(|reader| (reader.name(), reader)).collect();
        for writer in writers.iter().filter(|writer| !writer.is_map_entry()) {
            match readers.get(writer.name()) {
                Some(reader) => self.enqueue(reader, writer),
                None => self.report(
                    "MESSAGE_REMOVED",
                    &path_of(writer),
                    format!("the reader lacks message '{}'", writer.full_name()),
                ),
            }
        }
    }

    fn fields(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for number in reader
            .fields()
            .chain(writer.fields())
            .map(|field| field.number())
            .collect::<BTreeSet<_>>()
        {
            let path = format!("{}/{number}", path_of(reader));
            match (reader.get_field(number), writer.get_field(number)) {
                (Some(read), Some(written)) => self.field(&read, &written, &path),
                (Some(read), None) if read.is_required() => {
                    self.report(
                        "REQUIRED_FIELD_ADDED",
                        &path,
                        format!("the writer lacks required field '{}'", read.name()),
                    );
                }
                (None, Some(written)) if written.is_required() => {
                    self.report(
                        "REQUIRED_FIELD_REMOVED",
                        &path,
                        format!("the reader lacks required field '{}'", written.name()),
                    );
                }
                _ => {}
            }
        }
    }

    fn field(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor, path: &str) {
        let labels = [reader, writer]
            .map(|field| label(field.field_descriptor_proto(), field.parent_file().syntax()));
        let mut types = [reader, writer].map(|field| type_name(&field.kind()));
        let kind = match (&reader.kind(), &writer.kind()) {
            _ if reader.is_map() != writer.is_map() || reader.is_group() != writer.is_group() => {
                "FIELD_KIND_CHANGED"
            }
            (Kind::Message(read), Kind::Message(written))
                if reader.is_map() || path_of(read) == path_of(written) =>
            {
                self.enqueue(read, written);
                return;
            }
            (Kind::Message(_), Kind::Message(_)) => "FIELD_NAMED_TYPE_CHANGED",
            (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
            (read, written) if encoding_of(read) != encoding_of(written) => {
                "FIELD_SCALAR_KIND_CHANGED"
            }
            (Kind::String | Kind::Bytes, _) => return,
            // Confluent compares labels only if both are written out.
            _ => match labels {
                [Some(read), Some(written)] if read != written => {
                    types = [read, written].map(str::to_owned);
                    "FIELD_NUMERIC_LABEL_CHANGED"
                }
                _ => return,
            },
        };

        let [read, written] = types.each_ref().map(|name| name.trim_start_matches('.'));
        self.report(
            kind,
            path,
            format!(
                "field '{}' is {read} for the reader and {written} for the writer",
                reader.name()
            ),
        );
    }

    fn oneofs(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let written_oneofs: BTreeMap<_, _> =
            writer.oneofs().map(|oneof| (oneof.name().to_owned(), oneof)).collect();
        for oneof in reader.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            let name = oneof.name();
            let path = format!("{}/{}", path_of(reader), oneof.name());
            let numbers: BTreeSet<_> = oneof.fields().map(|field| field.number()).collect();

            let (moved, stayed): (Vec<_>, Vec<_>) = numbers
                .iter()
                .filter_map(|number| writer.get_field(*number))
                .partition(|field| declared_oneof(field).is_none());
            if let ([first, second, ..], _) | ([first], [second, ..]) = (&moved[..], &stayed[..]) {
                let kind = if moved.len() > 1 {
                    "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
                } else {
                    "FIELD_MOVED_TO_EXISTING_ONEOF"
                };
                let first = first.name();
                let second = second.name();
                self.report(
                    kind,
                    &path,
                    format!(
                        "the writer can set both '{first}' and '{second}', which are in the \
                         reader's oneof '{name}'"
                    ),
                );
            }

            for field in written_oneofs
                .get(name)
                .iter()
                .flat_map(|oneof| oneof.fields())
                .filter(|field| !numbers.contains(&field.number()))
            {
                let message = format!("the reader's oneof '{name}' lacks field '{}'", field.name());
                self.report("ONEOF_FIELD_REMOVED", &format!("{path}/{}", field.number()), message);
            }
        }
    }
}

/// Returns the path of a message within its package.
fn path_of(message: &MessageDescriptor) -> String {
    let name = message.full_name().strip_prefix(message.package_name()).unwrap_or_default();
    format!("#/{}", name.trim_start_matches('.').replace('.', "/"))
}

/// Maps scalar types with interchangeable encodings to one of them.
fn encoding_of(kind: &Kind) -> &Kind {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => &Kind::Int64,
        Kind::Sint32 => &Kind::Sint64,
        Kind::Sfixed32 => &Kind::Fixed32,
        Kind::Sfixed64 => &Kind::Fixed64,
        Kind::String => &Kind::Bytes,
        other => other,
    }
}
