//! Checks that a reader's JSON Schema accepts what a writer's does, by the rules and with the error
//! types of Confluent's registry.
//!
//! The rules are structural. They do not compare `format`, `contains`, `propertyNames` or the
//! content of conditionals, and they use `patternProperties` only to find the schema of a property
//! that one side does not declare. `unevaluatedProperties` and `unevaluatedItems` count as
//! `additionalProperties` and `additionalItems`.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use regex::{Regex, RegexBuilder};
use serde_json::{Number, Value};

use super::graph::Graph;
use super::shape::{Shape, ShapeId, Shapes, Subschema};
use super::size::size_of_value;
use crate::schema::comparison::{Comparison, Reasons};
use crate::schema::error::excerpt;
use crate::schema::{CompatibilityPolicy, Incompatibility};

const BYTES_PER_STEP: usize = 32;
const PATTERN_BYTES_MAX: usize = 1 << 20;
const STEPS_PER_PATTERN: usize = 20_000;

/// A keyword that restricts a type, when a new value is no stricter, and the error types for adding
/// and for tightening it.
type Constraint =
    (&'static str, &'static str, fn(&Value, &Value) -> bool, &'static str, &'static str);

const CONSTRAINTS: [Constraint; 15] = [
    ("string", "maxLength", is_at_least, "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"),
    ("string", "minLength", is_at_most, "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"),
    ("string", "pattern", Value::eq, "PATTERN_ADDED", "PATTERN_CHANGED"),
    ("number", "maximum", is_at_least, "MAXIMUM_ADDED", "MAXIMUM_DECREASED"),
    ("number", "minimum", is_at_most, "MINIMUM_ADDED", "MINIMUM_INCREASED"),
    (
        "number",
        "exclusiveMaximum",
        is_at_least,
        "EXCLUSIVE_MAXIMUM_ADDED",
        "EXCLUSIVE_MAXIMUM_DECREASED",
    ),
    (
        "number",
        "exclusiveMinimum",
        is_at_most,
        "EXCLUSIVE_MINIMUM_ADDED",
        "EXCLUSIVE_MINIMUM_INCREASED",
    ),
    ("number", "multipleOf", divides, "MULTIPLE_OF_ADDED", "MULTIPLE_OF_CHANGED"),
    ("array", "maxItems", is_at_least, "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"),
    ("array", "minItems", is_at_most, "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"),
    ("array", "maxContains", is_at_least, "MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"),
    ("array", "minContains", is_at_most, "MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"),
    ("array", "uniqueItems", Value::eq, "UNIQUE_ITEMS_ADDED", "UNIQUE_ITEMS_ADDED"),
    ("object", "maxProperties", is_at_least, "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"),
    ("object", "minProperties", is_at_most, "MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"),
];

/// The vocabulary for the properties of an object or the positions of a tuple, which follow the
/// same rules.
struct ContentModel {
    noun: &'static str,
    additional: &'static str,
    unevaluated: &'static str,
    added_to_open: &'static str,
    added_not_covered: &'static str,
    removed_from_closed: &'static str,
    removed_not_covered: &'static str,
    additional_removed: &'static str,
    additional_narrowed: &'static str,
}

const PROPERTIES: ContentModel = ContentModel {
    noun: "property",
    additional: "additionalProperties",
    unevaluated: "unevaluatedProperties",
    added_to_open: "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    added_not_covered: "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    additional_removed: "ADDITIONAL_PROPERTIES_REMOVED",
    additional_narrowed: "ADDITIONAL_PROPERTIES_NARROWED",
};

const REQUIRED_PROPERTIES: ContentModel =
    ContentModel { added_to_open: "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ..PROPERTIES };
const DEFAULTED_PROPERTIES: ContentModel = ContentModel {
    added_to_open: "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
    ..PROPERTIES
};

/// The changes that [`CompatibilityPolicy::Lenient`] allows.
const LENIENT_CHANGES: [&str; 5] = [
    PROPERTIES.added_to_open,
    DEFAULTED_PROPERTIES.added_to_open,
    PROPERTIES.removed_from_closed,
    PROPERTIES.additional_removed,
    PROPERTIES.additional_narrowed,
];

const ITEMS: ContentModel = ContentModel {
    noun: "item",
    additional: "additionalItems",
    unevaluated: "unevaluatedItems",
    added_to_open: "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
    added_not_covered: "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    additional_removed: "ADDITIONAL_ITEMS_REMOVED",
    additional_narrowed: "ADDITIONAL_ITEMS_NARROWED",
};

/// The schema that one side applies to a property or a tuple position.
#[derive(Clone, Copy)]
struct Slot {
    shape: ShapeId,
    is_declared: bool,
}

impl Slot {
    fn declared(shape: ShapeId) -> Slot {
        Slot { shape, is_declared: true }
    }

    fn additional(schema: Subschema, model: &ContentModel) -> Slot {
        let shape =
            schema.children(model.additional).chain(schema.children(model.unevaluated)).next();
        Slot { shape: shape.unwrap_or(Shapes::ANY), is_declared: false }
    }
}

pub(super) fn check(
    policy: CompatibilityPolicy,
    reader: &Graph,
    writer: &Graph,
) -> Vec<Incompatibility> {
    let mut shapes = Shapes::new();
    let reader = shapes.add(reader);
    let writer = shapes.add(writer);
    let mut checker = Checker {
        policy,
        shapes: &shapes,
        comparison: Comparison::default(),
        patterns: HashMap::new(),
    };
    let reasons = checker.compare(reader, writer);
    checker.comparison.finish("#", reasons)
}

struct Checker<'a> {
    policy: CompatibilityPolicy,
    shapes: &'a Shapes<'a>,
    comparison: Comparison,
    patterns: HashMap<&'a str, Option<Regex>>,
}

impl<'a> Checker<'a> {
    fn compare(&mut self, reader: ShapeId, writer: ShapeId) -> Reasons {
        if let ControlFlow::Break(known) = self.comparison.enter((reader, writer)) {
            return known;
        }

        let reasons = match (self.shapes.get(reader), self.shapes.get(writer)) {
            (Shape::Any, _) | (_, Shape::Never) | (Shape::Conditional, Shape::Conditional) => {
                Reasons::default()
            }
            (Shape::Alias(reader), Shape::Alias(writer)) => self.compare(*reader, *writer),
            (Shape::Alias(reader), _) => self.compare(*reader, writer),
            (_, Shape::Alias(writer)) => self.compare(reader, *writer),
            (Shape::All(required), Shape::All(given)) => self.products(required, writer, given),
            (Shape::All(required), _) => self.products(required, writer, &[writer]),
            (Shape::Sum("oneOf", _), Shape::Sum("anyOf", _)) => Reasons::one(
                "COMBINED_TYPE_CHANGED",
                "the reader has oneOf where the writer has anyOf or a list of types",
            ),
            (Shape::Sum(_, readers), Shape::Sum(keyword, writers)) => {
                self.sums(keyword, readers, writers)
            }
            (_, Shape::Sum(keyword, writers)) => self.sums(keyword, &[reader], writers),
            (Shape::Sum(_, readers), _)
                if readers.iter().any(|reader| self.accepts(*reader, writer)) =>
            {
                Reasons::default()
            }
            (_, Shape::All(given)) if given.iter().any(|writer| self.accepts(reader, *writer)) => {
                Reasons::default()
            }
            (Shape::Not(reader), Shape::Not(writer)) if self.accepts(*writer, *reader) => {
                Reasons::default()
            }
            (Shape::Not(_), Shape::Not(_)) => Reasons::one(
                "NOT_TYPE_EXTENDED",
                "the reader's \"not\" excludes more than the writer's",
            ),
            (Shape::Enum(reader), Shape::Enum(writer)) => self.enums(reader, writer),
            (Shape::Typed("integer", _), Shape::Typed("number", _)) => Reasons::one(
                "TYPE_NARROWED",
                "the reader's integer does not accept the writer's number",
            ),
            (Shape::Typed("integer" | "number", reader), Shape::Typed("integer", writer)) => {
                self.typed("number", *reader, *writer)
            }
            (Shape::Typed(name, reader), Shape::Typed(other, writer)) if name == other => {
                self.typed(name, *reader, *writer)
            }
            // Kafka Connect writes a decimal as a string or as a number, and reads both.
            (Shape::Typed(_, reader), Shape::Typed(_, writer))
                if [reader, writer]
                    .iter()
                    .all(|schema| schema.node.keywords["connect.type"] == "bytes") =>
            {
                Reasons::default()
            }
            (reader, writer) => {
                let reader = excerpt(reader.name());
                let writer = excerpt(writer.name());
                Reasons::one(
                    "TYPE_CHANGED",
                    format_args!("the reader's {reader} does not accept the writer's {writer}"),
                )
            }
        };
        self.comparison.leave((reader, writer), reasons)
    }

    fn accepts(&mut self, reader: ShapeId, writer: ShapeId) -> bool {
        self.compare(reader, writer).is_empty()
    }

    /// The writer, whose constraints are `given`, must satisfy each of the reader's constraints.
    fn products(&mut self, required: &[ShapeId], writer: ShapeId, given: &[ShapeId]) -> Reasons {
        let Some(at) = required.iter().position(|reader| !self.accepts(*reader, writer)) else {
            return Reasons::default();
        };
        if required.len() > given.len() {
            return Reasons::one(
                "PRODUCT_TYPE_EXTENDED",
                "the reader adds a constraint, such as an enum or a member of allOf",
            );
        }
        let mut reasons = Reasons::one(
            "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
            "the reader has a constraint that the writer does not meet",
        );
        reasons.nest("", self.compare(required[at], given[at]));
        reasons
    }

    fn sums(&mut self, keyword: &str, readers: &[ShapeId], writers: &[ShapeId]) -> Reasons {
        if readers.len() < writers.len() {
            return Reasons::one(
                "SUM_TYPE_NARROWED",
                "the reader allows fewer alternatives than the writer",
            );
        }
        let mut reasons = Reasons::default();
        for (at, writer) in writers.iter().enumerate() {
            // Branches mostly keep their order, so the search starts at the same position.
            let (before, after) = readers.split_at(at);
            if !after.iter().chain(before).any(|reader| self.accepts(*reader, *writer)) {
                reasons.add(
                    "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
                    "",
                    format_args!("the reader does not accept the writer's {keyword}/{at}"),
                );
                reasons.nest(format_args!("/{keyword}/{at}"), self.compare(readers[at], *writer));
            }
        }
        reasons
    }

    fn enums(&mut self, reader: &[Value], writer: &[Value]) -> Reasons {
        self.comparison
            .spend(reader.iter().chain(writer).map(size_of_value).sum::<usize>() / BYTES_PER_STEP);
        let Some(missing) = first_missing(writer, reader) else { return Reasons::default() };
        let kind = if first_missing(reader, writer).is_some() {
            "ENUM_ARRAY_CHANGED"
        } else {
            "ENUM_ARRAY_NARROWED"
        };
        let mut reasons = Reasons::default();
        reasons.add(kind, "/enum", format_args!("the reader does not allow the value {missing}"));
        reasons
    }

    fn typed(&mut self, name: &str, reader: Subschema<'a>, writer: Subschema<'a>) -> Reasons {
        self.comparison.spend(
            [reader.node, writer.node]
                .map(|node| node.bytes / BYTES_PER_STEP + node.edges.len())
                .iter()
                .sum(),
        );
        let mut reasons = constraints(name, &reader.node.keywords, &writer.node.keywords);
        if name == "object" {
            required(reader, writer, self.shapes, &mut reasons);
            self.properties(reader, writer, &mut reasons);
            self.dependencies(reader, writer, &mut reasons);
        } else if name == "array" {
            self.items(reader, writer, &mut reasons);
        }
        reasons
    }

    fn properties(&mut self, reader: Subschema<'a>, writer: Subschema<'a>, reasons: &mut Reasons) {
        let removed = writer.node.properties.keys().filter(|name| reader.property(name).is_none());
        let required: HashSet<&str> =
            reader.node.list("required").iter().filter_map(Value::as_str).collect();
        for name in reader.node.properties.keys().chain(removed) {
            if !self.comparison.spend(name.len() / BYTES_PER_STEP) {
                return;
            }
            let model = if !required.contains(name.as_str()) {
                &PROPERTIES
            } else if reader.has_default_for(name) {
                &DEFAULTED_PROPERTIES
            } else {
                &REQUIRED_PROPERTIES
            };
            let reader = self.property(reader, name);
            let writer = self.property(writer, name);
            reasons.nest(
                format_args!("/properties/{}", excerpt(name)),
                self.slots(model, reader, writer),
            );
        }

        let reader = Slot::additional(reader, &PROPERTIES);
        let writer = Slot::additional(writer, &PROPERTIES);
        reasons.nest("/additionalProperties", self.slots(&PROPERTIES, reader, writer));
    }

    fn property(&mut self, schema: Subschema<'a>, name: &str) -> Slot {
        if let Some(shape) = schema.property(name) {
            return Slot::declared(shape);
        }
        self.comparison.spend(schema.node.edges.len());
        for (pattern, shape) in schema.keyed("patternProperties") {
            if self.may_match(pattern, name) {
                return Slot { shape, is_declared: false };
            }
        }
        Slot::additional(schema, &PROPERTIES)
    }

    /// A pattern that needs backtracking or too much memory counts as a match.
    fn may_match(&mut self, pattern: &'a str, name: &str) -> bool {
        let steps = if self.patterns.contains_key(pattern) {
            pattern.len() / BYTES_PER_STEP
        } else {
            STEPS_PER_PATTERN + pattern.len()
        };
        if !self.comparison.spend(steps + name.len()) {
            return true;
        }
        let compile = || RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build().ok();
        let regex = self.patterns.entry(pattern).or_insert_with(compile);
        regex.as_ref().is_none_or(|regex| regex.is_match(name))
    }

    fn items(&mut self, reader: Subschema, writer: Subschema, reasons: &mut Reasons) {
        match (reader.children("items").next(), writer.children("items").next()) {
            (Some(reader), Some(writer)) => reasons.nest("/items", self.compare(reader, writer)),
            (Some(_), None) => reasons.add(
                "SCHEMA_ADDED",
                "/items",
                "the reader has a schema for all items and the writer has none",
            ),
            (None, _) => (),
        }
        let reader_rest = Slot::additional(reader, &ITEMS);
        let writer_rest = Slot::additional(writer, &ITEMS);
        let mut readers = reader.children("prefixItems");
        let mut writers = writer.children("prefixItems");
        for at in 0_usize.. {
            let reader = readers.next().map_or(reader_rest, Slot::declared);
            let writer = writers.next().map_or(writer_rest, Slot::declared);
            let inner = self.slots(&ITEMS, reader, writer);
            if !reader.is_declared && !writer.is_declared {
                reasons.nest("/additionalItems", inner);
                return;
            }
            reasons.nest(format_args!("/items/{at}"), inner);
        }
    }

    fn slots(&mut self, model: &ContentModel, reader: Slot, writer: Slot) -> Reasons {
        let reasons = self.compare(reader.shape, writer.shape);
        if reasons.is_empty() {
            reasons
        } else {
            self.content_change(model, reader, writer).unwrap_or(reasons)
        }
    }

    /// Explains incompatible slots by the content model, if it is the cause. The policy may allow
    /// the change.
    fn content_change(&self, model: &ContentModel, reader: Slot, writer: Slot) -> Option<Reasons> {
        let ContentModel { noun, .. } = model;
        let is_reader_closed = matches!(self.shapes.get(reader.shape), Shape::Never);
        let is_writer_open = matches!(self.shapes.get(writer.shape), Shape::Any);
        let (kind, message) = match (reader.is_declared, writer.is_declared) {
            (true, false) if is_writer_open => (
                model.added_to_open,
                format!(
                    "only the reader restricts this {noun}, and the writer allows undeclared ones"
                ),
            ),
            (true, false) => (
                model.added_not_covered,
                format!("the reader is stricter than the writer is for an undeclared {noun}"),
            ),
            (false, true) if is_reader_closed => (
                model.removed_from_closed,
                format!("the reader lacks this {noun} and allows no undeclared ones"),
            ),
            (false, true) => (
                model.removed_not_covered,
                format!("the reader lacks this {noun} and rejects it as an undeclared one"),
            ),
            (false, false) if is_reader_closed => {
                (model.additional_removed, format!("only the reader forbids an undeclared {noun}"))
            }
            (false, false) if is_writer_open => (
                model.additional_narrowed,
                format!("only the reader restricts an undeclared {noun}"),
            ),
            _ => return None,
        };

        let is_allowed =
            self.policy == CompatibilityPolicy::Lenient && LENIENT_CHANGES.contains(&kind);
        Some(if is_allowed { Reasons::default() } else { Reasons::one(kind, message) })
    }

    fn dependencies(&mut self, reader: Subschema, writer: Subschema, reasons: &mut Reasons) {
        let writers: HashMap<&str, ShapeId> = writer.keyed("dependentSchemas").collect();
        for (name, reader) in reader.keyed("dependentSchemas") {
            let path = format!("/dependencies/{}", excerpt(name));
            match writers.get(name) {
                Some(writer) => reasons.nest(path, self.compare(reader, *writer)),
                None => reasons.add(
                    "DEPENDENCY_SCHEMA_ADDED",
                    path,
                    "only the reader has this dependency",
                ),
            }
        }

        for (name, needed) in
            reader.node.keywords["dependentRequired"].as_object().into_iter().flatten()
        {
            let [needed, given] = [needed, &writer.node.keywords["dependentRequired"][name]]
                .map(|list| list.as_array().map_or(&[][..], |list| list));
            let Some(missing) = first_missing(needed, given) else { continue };
            let kind = match first_missing(given, needed) {
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
                None if given.is_empty() => "DEPENDENCY_ARRAY_ADDED",
                None => "DEPENDENCY_ARRAY_EXTENDED",
            };
            reasons.add(
                kind,
                format!("/dependencies/{}", excerpt(name)),
                format!("only the reader requires {missing} with this property"),
            );
        }
    }
}

fn constraints(type_name: &str, reader: &Value, writer: &Value) -> Reasons {
    let mut reasons = Reasons::default();
    for (_, keyword, is_relaxed, added, tightened) in
        CONSTRAINTS.into_iter().filter(|constraint| constraint.0 == type_name)
    {
        let new = &reader[keyword];
        let old = &writer[keyword];
        if matches!(new, Value::Null | Value::Bool(false)) || new == old || is_relaxed(new, old) {
            continue;
        }

        let kind = if keyword == "multipleOf" && divides(old, new) {
            "MULTIPLE_OF_EXPANDED"
        } else {
            tightened
        };
        let (kind, old) = if old.is_null() {
            (added, "not set".to_owned())
        } else {
            (kind, excerpt(&old.to_string()))
        };
        reasons.add(
            kind,
            format!("/{keyword}"),
            format!(
                "the reader's {keyword} is {} and the writer's is {old}",
                excerpt(&new.to_string())
            ),
        );
    }
    reasons
}

fn required(reader: Subschema, writer: Subschema, shapes: &Shapes, reasons: &mut Reasons) {
    let given: HashSet<&Value> = writer.node.list("required").iter().collect();
    let is_writer_open =
        matches!(shapes.get(Slot::additional(writer, &PROPERTIES).shape), Shape::Any);
    let added = reader
        .node
        .list("required")
        .iter()
        .filter(|name| !given.contains(name))
        .filter_map(Value::as_str);

    for name in
        added.filter(|name| reader.property(name).is_some() && !reader.has_default_for(name))
    {
        let message = "only the reader requires this property, and it has no default";
        if writer.property(name).is_some() {
            reasons.add(
                "REQUIRED_ATTRIBUTE_ADDED",
                format!("/required/{}", excerpt(name)),
                message,
            );
        } else if !is_writer_open {
            reasons.add(
                "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL",
                format!("/properties/{}", excerpt(name)),
                message,
            );
        }
    }
}

/// Describes the first of `values` that is not among `allowed`.
fn first_missing(values: &[Value], allowed: &[Value]) -> Option<String> {
    let allowed: HashSet<&Value> = allowed.iter().collect();
    values.iter().find(|value| !allowed.contains(value)).map(|value| excerpt(&value.to_string()))
}

fn integers(a: &Value, b: &Value) -> Option<(i128, i128)> {
    a.as_number().and_then(Number::as_i128).zip(b.as_number().and_then(Number::as_i128))
}

fn is_at_most(a: &Value, b: &Value) -> bool {
    integers(a, b)
        .map(|(a, b)| a.cmp(&b))
        .or_else(|| a.as_f64()?.partial_cmp(&b.as_f64()?))
        .is_some_and(Ordering::is_le)
}

fn is_at_least(a: &Value, b: &Value) -> bool {
    is_at_most(b, a)
}

fn divides(divisor: &Value, multiple: &Value) -> bool {
    if let Some((divisor, multiple)) = integers(divisor, multiple) {
        return multiple.checked_rem(divisor) == Some(0);
    }
    // Decimal fractions such as 0.1 are not exact in binary.
    let quotient =
        multiple.as_f64().zip(divisor.as_f64()).map(|(multiple, divisor)| multiple / divisor);
    quotient.is_some_and(|quotient| {
        (quotient - quotient.round()).abs() <= quotient * 4.0 * f64::EPSILON
    })
}
