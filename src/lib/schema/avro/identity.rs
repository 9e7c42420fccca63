//! Computes a key that is equal for Avro schemas that parse to the same types.
//!
//! Java's serializers send a schema as Avro's parser prints it: with references inlined, numbers
//! respelled and some attributes dropped.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{AvroSchema, Type, TypeId, split_name};
use crate::schema::json::Json;

/// The keys of a type that are either part of [`Type`] or dropped by Java's parser.
const TYPE_KEYS: &[&str] = &[
    "type",
    "name",
    "namespace",
    "doc",
    "aliases",
    "fields",
    "symbols",
    "size",
    "items",
    "values",
];
const FIELD_KEYS: &[&str] = &["type", "name", "doc", "aliases", "order"];

type Attributes<'a> = BTreeMap<&'a str, String>;

/// Lists the types in the order in which they are reached from the root, so it does not matter
/// which document defines them.
pub(super) fn of(schema: &AvroSchema) -> String {
    let mut reached = vec![schema.root];
    let mut positions = HashMap::from([(schema.root, 0)]);
    let mut lines = Vec::new();

    while let Some(&id) = reached.get(lines.len()) {
        let mut position = |child: TypeId| {
            *positions.entry(child).or_insert_with(|| {
                reached.push(child);
                reached.len() - 1
            })
        };
        let parts: Vec<String> = match schema.get(id) {
            Type::Array(child) | Type::Map(child) => vec![position(*child).to_string()],
            Type::Union(union) => {
                let mut parts = Vec::new();
                for branch in &union.branches {
                    parts.push(position(branch.type_id).to_string());
                }
                parts
            }
            Type::Record(_, record) => {
                let mut parts = Vec::new();
                for field in &record.fields {
                    let at = position(field.type_id);
                    parts.push(format!("{:?} {at} {}", field.name, field.attributes));
                }
                parts
            }
            Type::Enum(_, enumeration) => enumeration.symbols.clone(),
            Type::Fixed(_, size, _) => vec![size.to_string()],
            Type::Null
            | Type::Boolean
            | Type::Int(_)
            | Type::Long(_)
            | Type::Float
            | Type::Double
            | Type::Bytes(_)
            | Type::String { .. } => {
                vec![]
            }
        };
        lines.push(format!("{:?} {} {parts:?}", schema.get(id).label(), schema.attributes[id]));
    }
    lines.join("\n")
}

/// Returns the docs, aliases and custom properties of a type in one spelling.
pub(super) fn type_attributes(json: &Json, parsed: &Type) -> String {
    let mut attributes = custom(json, TYPE_KEYS);
    if let Type::Record(name, _) | Type::Enum(name, _) | Type::Fixed(name, ..) = parsed {
        let aliases: BTreeSet<_> = name
            .aliases
            .iter()
            .map(|alias| split_name(alias, split_name(&name.full, "").0))
            .collect();
        attributes.insert("aliases", format!("{aliases:?}"));
        attributes.extend(
            ["type", "doc"]
                .into_iter()
                .filter_map(|key| Some((key, json.get(key)?.as_str()?.to_owned()))),
        );
    }
    format!("{attributes:?}")
}

/// Like [`type_attributes`], for a field. Includes its default and its order.
pub(super) fn field_attributes(json: &Json, field_type: &Type, aliases: &[String]) -> String {
    let text = |key| json.get(key).and_then(Json::as_str);
    let mut attributes = custom(json, FIELD_KEYS);
    attributes.insert("aliases", format!("{:?}", BTreeSet::from_iter(aliases)));
    attributes.insert("order", text("order").unwrap_or("ascending").to_lowercase());
    if let Some(doc) = text("doc") {
        attributes.insert("doc", doc.to_owned());
    }
    if matches!(field_type, Type::Float | Type::Double) {
        let number = if let Some(Json::Number(number)) = json.get("default") {
            Some(*number)
        } else {
            text("default")
        };
        if let Some(Ok(number)) = number.map(str::parse::<f64>) {
            attributes.insert("default", format!("{number:?}"));
        }
    }
    format!("{attributes:?}")
}

fn custom<'a>(json: &'a Json, known: &[&str]) -> Attributes<'a> {
    json.members()
        .iter()
        .filter(|(key, _)| !known.contains(&&**key))
        .map(|(key, value)| (&**key, spelling(value)))
        .collect()
}

/// Sorts keys, and writes a number with a fraction or an exponent as the double that it stands for.
fn spelling(json: &Json) -> String {
    match json {
        Json::Number("-0") => "0".to_owned(),
        Json::Number(text) if text.contains(['.', 'e', 'E']) => {
            format!("{:?}", text.parse::<f64>().unwrap_or(f64::NAN))
        }
        Json::Array(items) => {
            format!("[{}]", items.iter().map(spelling).collect::<Vec<_>>().join(","))
        }
        Json::Object(_) => {
            format!(
                "{{{}}}",
                custom(json, &[])
                    .iter()
                    .map(|(key, value)| format!("{key:?}:{value}"))
                    .collect::<Vec<_>>()
                    .join(",")
            )
        }
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => json.to_text(),
    }
}
