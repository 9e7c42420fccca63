//! Checks Avro's schema resolution rules. The verdicts and their kinds are those of Java's
//! `SchemaCompatibility`.

use std::ops::ControlFlow;

use super::defaults::Defaults;
use super::{AvroSchema, Enum, Name, Record, Type, TypeId, Union, split_name};
use crate::schema::Incompatibility;
use crate::schema::comparison::{Comparison, Reasons};
use crate::schema::error::excerpt;

pub(super) fn check(reader: &AvroSchema, writer: &AvroSchema) -> Vec<Incompatibility> {
    let mut checker = Checker {
        reader,
        writer,
        comparison: Comparison::default(),
        defaults: Defaults::new(reader),
    };
    let reasons = checker.compare(reader.root, writer.root);
    checker.comparison.finish("", reasons)
}

struct Checker<'a> {
    reader: &'a AvroSchema,
    writer: &'a AvroSchema,
    comparison: Comparison,
    defaults: Defaults<'a>,
}

impl Checker<'_> {
    fn compare(&mut self, reader_id: TypeId, writer_id: TypeId) -> Reasons {
        if let ControlFlow::Break(known) = self.comparison.enter((reader_id, writer_id)) {
            return known;
        }

        let reader = self.reader.get(reader_id);
        let writer = self.writer.get(writer_id);
        let mut reasons = Reasons::default();
        if self.names_match(reader, writer) == Some(false) {
            let new = excerpt(reader.label());
            let old = excerpt(writer.label());
            reasons.add(
                "NAME_MISMATCH",
                "/name",
                format_args!(
                    "the reader's type '{new}' has no alias for the writer's name '{old}'"
                ),
            );
        }

        match (reader, writer) {
            (_, Type::Union(union)) => {
                self.comparison.spend(union.branches.len());
                for (at, branch) in union.branches.iter().enumerate() {
                    reasons.nest(format_args!("/{at}"), self.compare(reader_id, branch.type_id));
                }
            }
            (Type::Union(union), _) => reasons = self.any_branch(union, writer_id),
            (Type::Array(reader), Type::Array(writer)) => {
                reasons.nest("/items", self.compare(*reader, *writer))
            }
            (Type::Map(reader), Type::Map(writer)) => {
                reasons.nest("/values", self.compare(*reader, *writer))
            }
            (Type::Record(_, reader), Type::Record(_, writer)) => {
                self.fields(reader, writer, &mut reasons)
            }
            (Type::Enum(_, reader), Type::Enum(_, writer)) => {
                self.symbols(reader, writer, &mut reasons)
            }
            (Type::Fixed(_, reader, _), Type::Fixed(_, writer, _)) if reader != writer => {
                reasons.add(
                    "FIXED_SIZE_MISMATCH",
                    "/size",
                    format_args!("the reader's size is {reader} and the writer's is {writer}"),
                );
            }
            (Type::Fixed(..), Type::Fixed(..))
            | (Type::Null, Type::Null)
            | (Type::Boolean, Type::Boolean)
            | (Type::Int(_) | Type::Long(_) | Type::Float | Type::Double, Type::Int(_))
            | (Type::Long(_) | Type::Float | Type::Double, Type::Long(_))
            | (Type::Float | Type::Double, Type::Float)
            | (Type::Double, Type::Double)
            | (Type::Bytes(_) | Type::String { .. }, Type::Bytes(_) | Type::String { .. }) => (),
            _ => {
                let reader = self.reader.describe(reader);
                let writer = self.writer.describe(writer);
                reasons.add(
                    "TYPE_MISMATCH",
                    "",
                    format_args!("the reader's {reader} cannot read the writer's {writer}"),
                );
            }
        }
        self.comparison.leave((reader_id, writer_id), reasons)
    }

    /// Returns `None` unless both are named types of the same kind.
    fn names_match(&mut self, reader: &Type, writer: &Type) -> Option<bool> {
        let (Name { full, aliases }, writer) = match (reader, writer) {
            (Type::Record(reader, _), Type::Record(writer, _))
            | (Type::Enum(reader, _), Type::Enum(writer, _))
            | (Type::Fixed(reader, ..), Type::Fixed(writer, ..)) => {
                (reader, split_name(&writer.full, ""))
            }
            _ => return None,
        };
        self.comparison.spend(1 + aliases.len());
        let (namespace, simple) = split_name(full, "");
        Some(
            simple == writer.1
                || aliases.iter().any(|alias| split_name(alias, namespace) == writer),
        )
    }

    fn any_branch(&mut self, union: &Union, writer_id: TypeId) -> Reasons {
        let writer = self.writer.get(writer_id);
        let mut details = Reasons::default();
        for branch in &union.branches {
            let reader = self.reader.get(branch.type_id);
            if self.names_match(reader, writer) == Some(false) {
                continue;
            }
            let reasons = self.compare(branch.type_id, writer_id);
            if reasons.is_empty() {
                return reasons;
            }
            if reader.label() == writer.label() {
                details = reasons;
            }
        }
        let message = format!(
            "no branch of the reader's union can read the writer's {}",
            self.writer.describe(writer)
        );
        let mut reasons = Reasons::one("MISSING_UNION_BRANCH", message);
        reasons.nest("", details);
        reasons
    }

    fn fields(&mut self, reader: &Record, writer: &Record, reasons: &mut Reasons) {
        for (at, field) in reader.fields.iter().enumerate() {
            if !self.comparison.spend(1 + field.aliases.len()) {
                return;
            }
            let name = &field.name;
            let path = format_args!("/fields/{at}");
            let mut sources =
                field.aliases.iter().chain([name]).filter_map(|name| writer.by_name.get(name));
            match sources.next() {
                Some(first) if sources.any(|other| other != first) => {
                    reasons.add(
                        "NAME_MISMATCH",
                        path,
                        format_args!(
                            "the reader's field '{name}' matches several of the writer's fields"
                        ),
                    );
                }
                Some(source) => {
                    let inner = self.compare(field.type_id, writer.fields[*source].type_id);
                    reasons.nest(format_args!("{path}/type"), inner.in_field(name));
                }
                None if self.defaults.is_valid(field) => (),
                None => {
                    let default = field.default.as_ref().map_or("no default".to_owned(), |text| {
                        format!("the invalid default {}", excerpt(text))
                    });
                    let message = format_args!(
                        "the reader's field '{name}' has {default} and is missing from the \
                         writer's schema"
                    );
                    reasons.add("READER_FIELD_MISSING_DEFAULT_VALUE", path, message);
                }
            }
        }
    }

    fn symbols(&mut self, reader: &Enum, writer: &Enum, reasons: &mut Reasons) {
        self.comparison.spend(writer.symbols.len());
        let missing: Vec<&str> = writer
            .symbols
            .iter()
            .map(String::as_str)
            .filter(|symbol| !reader.by_name.contains_key(*symbol))
            .collect();
        if !missing.is_empty() && !reader.has_default {
            let message = format!(
                "the reader's enum has no default and lacks the symbols {}",
                excerpt(&missing.join(", "))
            );
            reasons.add("MISSING_ENUM_SYMBOLS", "/symbols", message);
        }
    }
}
