//! Validates Avro schema documents and resolves their names into a table of types.

use std::collections::HashMap;

use super::{
    Binary, Branch, Enum, Field, Name, Record, Temporal, Type, TypeId, Union, identity, split_name,
};
use crate::schema::decimal::{BYTES_MAX, DIGITS_MAX, Decimal};
use crate::schema::error::excerpt;
use crate::schema::json::Json;
use crate::schema::{Origin, SchemaError};

const NAME_BYTES_MAX: usize = 512;
/// Counts every definition and every use of a type.
const TYPES_MAX: usize = 200_000;
/// Kafka Connect reads such a type as a decimal, with or without a valid `logicalType`.
const CONNECT_DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
/// The property with which the schemas of Kafka Connect's Datagen steer their values.
const HINTS: &str = "arg.properties";

type Result<T> = std::result::Result<T, SchemaError>;

pub(super) struct Parser {
    pub types: Vec<Type>,
    pub attributes: Vec<String>,
    pub hints: HashMap<TypeId, String>,
    by_name: HashMap<String, TypeId>,
    /// The first type of the current document. A document may redefine the names of earlier ones.
    document_start: TypeId,
    /// The origin of the current document.
    origin: Origin,
    types_count: usize,
}

impl Parser {
    pub fn new() -> Parser {
        Parser {
            types: vec![],
            attributes: vec![],
            hints: HashMap::new(),
            by_name: HashMap::new(),
            document_start: 0,
            origin: Origin::New,
            types_count: 0,
        }
    }

    /// Adds a document, which may use the named types of those before it, and returns its top-level
    /// type.
    pub fn document(&mut self, json: &Json, origin: Origin) -> Result<TypeId> {
        self.document_start = self.types.len();
        self.origin = origin;
        self.schema(json, "")
    }

    fn schema(&mut self, json: &Json, namespace: &str) -> Result<TypeId> {
        self.types_count += 1;
        if self.types_count > TYPES_MAX {
            return Err(SchemaError::new(format!("the schema has more than {TYPES_MAX} types")));
        }
        let parsed = match json {
            Json::String(name) => return self.type_named(name, json, namespace),
            Json::Array(branches) => self.union(branches, namespace)?,
            Json::Object(_) => match string(json, "type")? {
                "array" => Type::Array(self.schema(required(json, "items")?, namespace)?),
                "map" => Type::Map(self.schema(required(json, "values")?, namespace)?),
                kind @ ("record" | "error" | "enum" | "fixed") => {
                    return self.definition(kind, json, namespace);
                }
                name => return self.type_named(name, json, namespace),
            },
            Json::Null | Json::Bool(_) | Json::Number(_) => {
                return Err(invalid("type", "a quoted name, an object or an array", json));
            }
        };
        Ok(self.push(json, parsed))
    }

    fn push(&mut self, json: &Json, parsed: Type) -> TypeId {
        self.attributes.push(identity::type_attributes(json, &parsed));
        self.hints.extend(json.get(HINTS).map(|hints| (self.types.len(), hints.to_text())));
        self.types.push(parsed);
        self.types.len() - 1
    }

    fn type_named(&mut self, name: &str, json: &Json, namespace: &str) -> Result<TypeId> {
        if let Some(parsed) = primitive(name, json) {
            return Ok(self.push(json, parsed));
        }
        self.by_name
            .get(&full_name(name, namespace))
            .or_else(|| self.by_name.get(name))
            .copied()
            .ok_or_else(|| {
                let fix = match name {
                    "record" | "enum" | "fixed" | "array" | "map" => {
                        format!("write it as a nested object: {{\"type\": \"{name}\", ...}}")
                    }
                    _ => "use a primitive type, define the type before its first use, or add a \
                     reference"
                        .to_owned(),
                };
                SchemaError::new(format!("unknown type '{}'; {fix}", excerpt(name)))
            })
    }

    fn definition(&mut self, kind: &str, json: &Json, enclosing: &str) -> Result<TypeId> {
        let full = full_name(
            string(json, "name")?,
            json.get("namespace").and_then(Json::as_str).unwrap_or(enclosing),
        );
        let (namespace, simple) = split_name(&full, "");
        // Namespaces are not held to the syntax of names: connectors derive them from topic names,
        // which may have hyphens.
        check_name(simple, self.origin)?;
        check_length(&full)?;
        if primitive(&full, json).is_some()
            || self.by_name.get(&full).is_some_and(|id| *id >= self.document_start)
        {
            return Err(SchemaError::new(format!(
                "type '{}' is already defined; refer to it by name",
                excerpt(&full)
            )));
        }

        let name = Name { full: full.clone(), aliases: aliases(json)? };
        let parsed = match kind {
            "enum" => Type::Enum(
                name,
                enumeration(json, self.origin)
                    .map_err(|error| error.within(format_args!("enum '{simple}'")))?,
            ),
            "fixed" => {
                let size = required(json, "size")?;
                let size = size
                    .as_usize()
                    .ok_or_else(|| invalid("size", "a non-negative integer", size))?;
                Type::Fixed(name, size, binary(json, Some(size)))
            }
            _ => Type::Record(name, Record::default()),
        };

        let id = self.push(json, parsed);
        // The name is defined before the fields are parsed, because they may refer to it.
        self.by_name.insert(full.clone(), id);
        if matches!(kind, "record" | "error") {
            let parsed = self.record(json, namespace)?;
            if let Some(Type::Record(_, record)) = self.types.get_mut(id) {
                *record = parsed;
            }
        }
        Ok(id)
    }

    fn record(&mut self, json: &Json, namespace: &str) -> Result<Record> {
        let mut fields = Vec::new();
        for field in array(json, "fields")? {
            let name = string(field, "name")
                .map_err(|error| error.within(format_args!("field {}", fields.len() + 1)))?;
            let parsed = self
                .field(name, field, namespace)
                .map_err(|error| error.within(format_args!("field '{}'", excerpt(name))))?;
            fields.push(parsed);
        }
        Ok(Record {
            by_name: index("field", fields.iter().map(|field| field.name.as_str()))?,
            fields,
        })
    }

    fn field(&mut self, name: &str, json: &Json, namespace: &str) -> Result<Field> {
        check_name(name, self.origin)?;
        if self.origin == Origin::New
            && let Some(order) = json.get("order")
            && !matches!(
                order.as_str().map(str::to_lowercase).as_deref(),
                Some("ascending" | "descending" | "ignore")
            )
        {
            return Err(invalid("order", "ascending, descending or ignore", order));
        }
        let type_id = self.schema(required(json, "type")?, namespace)?;
        let aliases = aliases(json)?;
        let attributes = identity::field_attributes(json, &self.types[type_id], &aliases);
        Ok(Field {
            name: name.to_owned(),
            aliases,
            type_id,
            default: json.get("default").map(Json::to_text),
            hints: json.get(HINTS).map(Json::to_text),
            attributes,
        })
    }

    fn union(&mut self, members: &[Json], namespace: &str) -> Result<Type> {
        let mut ids = Vec::new();
        for member in members {
            if matches!(member, Json::Array(_)) {
                return Err(SchemaError::new("a union cannot contain another union"));
            }
            ids.push(self.schema(member, namespace)?);
        }
        let kind = |id: TypeId| self.types[id].json_kind() as usize;
        let mut kind_counts = [0; 6];
        for id in &ids {
            kind_counts[kind(*id)] += 1;
        }
        let mut preference: Vec<usize> = (0..ids.len()).collect();
        preference.sort_by_key(|at| rank(&self.types[ids[*at]]));
        Ok(Type::Union(Union {
            branches: ids
                .iter()
                .map(|&type_id| Branch { type_id, is_ambiguous: kind_counts[kind(type_id)] > 1 })
                .collect(),
            by_label: index("union branch", ids.iter().map(|id| self.types[*id].label()))?,
            preference,
        }))
    }
}

/// Orders union branches so that exact and specific types come before those that round or accept
/// anything.
fn rank(branch: &Type) -> u8 {
    match branch {
        Type::Float
        | Type::Bytes(Binary::Plain | Binary::InvalidDecimal)
        | Type::Fixed(_, _, Binary::Plain | Binary::InvalidDecimal) => 2,
        Type::Double | Type::String { .. } | Type::Map(_) => 1,
        _ => 0,
    }
}

pub(super) fn primitive(name: &str, json: &Json) -> Option<Type> {
    let temporal = || Temporal::find(name, json.get("logicalType")?.as_str()?);
    Some(match name {
        "null" => Type::Null,
        "boolean" => Type::Boolean,
        "int" => Type::Int(temporal()),
        "long" => Type::Long(temporal()),
        "float" => Type::Float,
        "double" => Type::Double,
        "bytes" => Type::Bytes(binary(json, None)),
        "string" => {
            Type::String { is_uuid: json.get("logicalType").and_then(Json::as_str) == Some("uuid") }
        }
        _ => return None,
    })
}

/// A type with an unknown or invalid logical type holds plain bytes, as the specification requires.
fn binary(json: &Json, size: Option<usize>) -> Binary {
    let decimal = || {
        let precision = digits_count(json.get("precision")?)?;
        let scale = json.get("scale").map_or(Some(0), digits_count)?;
        let digits_max = size.map_or(DIGITS_MAX, |size| {
            ((8.0 * size as f64 - 1.0) * std::f64::consts::LOG10_2) as usize
        });
        ((1..=digits_max.min(DIGITS_MAX)).contains(&precision) && scale <= precision)
            .then_some(Binary::Decimal { precision, scale })
    };
    match (json.get("logicalType").and_then(Json::as_str), size) {
        (Some("decimal"), None | Some(..=BYTES_MAX)) => decimal().unwrap_or(Binary::InvalidDecimal),
        (Some("big-decimal"), None) => Binary::BigDecimal,
        (Some("decimal" | "big-decimal"), Some(_)) => Binary::InvalidDecimal,
        (Some("uuid"), Some(16)) => Binary::Uuid,
        (Some("duration"), Some(12)) => Binary::Duration,
        _ if json.get("connect.name").and_then(Json::as_str) == Some(CONNECT_DECIMAL) => {
            Binary::InvalidDecimal
        }
        _ => Binary::Plain,
    }
}

/// Also accepts `"9"` and `9.0`.
fn digits_count(json: &Json) -> Option<usize> {
    Decimal::parse(if let Json::Number(text) = json { text } else { json.as_str()? })?
        .into_integer()?
        .try_into()
        .ok()
}

fn enumeration(json: &Json, origin: Origin) -> Result<Enum> {
    let symbols = names(json, "symbols")?;
    for symbol in &symbols {
        check_name(symbol, origin)?;
    }
    let by_name = index("symbol", symbols.iter().map(String::as_str))?;
    let has_default = match json.get("default") {
        Some(Json::String(symbol)) if by_name.contains_key(&**symbol) => true,
        None | Some(Json::Null) => false,
        Some(_) if origin == Origin::Registered => false,
        Some(other) => return Err(invalid("default", "one of the symbols", other)),
    };
    Ok(Enum { symbols, by_name, has_default })
}

fn index<'a>(what: &str, names: impl Iterator<Item = &'a str>) -> Result<HashMap<String, usize>> {
    let mut positions = HashMap::new();
    for (at, name) in names.enumerate() {
        if positions.insert(name.to_owned(), at).is_some() {
            return Err(SchemaError::new(format!("duplicate {what} '{}'", excerpt(name))));
        }
    }
    Ok(positions)
}

fn full_name(name: &str, namespace: &str) -> String {
    match split_name(name, namespace) {
        ("", simple) => simple.to_owned(),
        (namespace, simple) => format!("{namespace}.{simple}"),
    }
}

/// Accepts the letters of all scripts, as Avro's Java library does. Some registries do not check
/// names at all.
/// An accepted name needs no escaping in JSON.
fn check_name(name: &str, origin: Origin) -> Result<()> {
    let is_accepted = match origin {
        Origin::New => {
            name.starts_with(|c: char| !c.is_numeric())
                && name.chars().all(|c| c.is_alphanumeric() || c == '_')
        }
        Origin::Registered => !name.contains(|c: char| c.is_control() || c == '"' || c == '\\'),
    };
    if is_accepted {
        return check_length(name);
    }
    Err(SchemaError::new(format!(
        "invalid name '{}'; use letters, digits and '_', and do not start with a digit",
        excerpt(name)
    )))
}

fn check_length(name: &str) -> Result<()> {
    if name.len() > NAME_BYTES_MAX {
        return Err(SchemaError::new(format!(
            "name '{}' is longer than {NAME_BYTES_MAX} bytes",
            excerpt(name)
        )));
    }
    Ok(())
}

fn aliases(json: &Json) -> Result<Vec<String>> {
    if json.get("aliases").is_some() { names(json, "aliases") } else { Ok(Vec::new()) }
}

fn names(json: &Json, key: &str) -> Result<Vec<String>> {
    let name = |item: &Json| {
        let name = item.as_str().ok_or_else(|| invalid(key, "strings", item))?;
        check_length(name).map(|()| name.to_owned())
    };
    array(json, key)?.iter().map(name).collect()
}

fn array<'a>(json: &'a Json, key: &str) -> Result<&'a [Json<'a>]> {
    match required(json, key)? {
        Json::Array(items) => Ok(items),
        other => Err(invalid(key, "an array", other)),
    }
}

fn string<'a>(json: &'a Json, key: &str) -> Result<&'a str> {
    let value = required(json, key)?;
    value.as_str().ok_or_else(|| invalid(key, "a string", value))
}

fn required<'a>(json: &'a Json, key: &str) -> Result<&'a Json<'a>> {
    json.get(key).ok_or_else(|| SchemaError::new(format!("\"{key}\" is missing")))
}

fn invalid(key: &str, expected: &str, found: &Json) -> SchemaError {
    SchemaError::new(format!("\"{key}\" must be {expected}, found {}", found.describe()))
}
