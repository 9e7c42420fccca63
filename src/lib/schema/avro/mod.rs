//! Avro schemas as a table of types, which the codec and the compatibility check walk.
//!
//! The `apache-avro` crate does not fit here. Its schema model drops the properties of primitive
//! types, such as `avro.java.string` and `connect.name`, which a registry must keep. Its decoder
//! builds a tree for every value.

pub(super) mod binary;
mod canonical;
mod columns;
mod compatibility;
pub(super) mod container;
mod decode;
mod defaults;
mod encode;
#[cfg(feature = "cli")]
mod generate;
#[cfg(feature = "cli")]
mod hints;
mod identity;
mod input;
mod parse;
mod temporal;

use std::collections::{HashMap, HashSet};

use super::error::excerpt;
use super::json::{DEPTH_MAX, Json, without_comments};
use super::{
    Anomaly, CompatibilityPolicy, DataError, Declaration, DecodeOptions, Format, Incompatibility,
    Origin, ResolvedReference, Scalars, Schema, SchemaError,
};
use canonical::PropertyOrder;
use temporal::Temporal;

/// The JSON members of a `duration`, in the order of its three integers.
const DURATION_PARTS: [&str; 3] = ["months", "days", "milliseconds"];

pub(super) struct AvroSchema {
    types: Vec<Type>,
    /// For each of `types`, see [`identity::type_attributes`].
    attributes: Vec<String>,
    /// The JSON text of the `arg.properties` that steer generated values of a type.
    #[cfg_attr(not(feature = "cli"), allow(dead_code))]
    hints: HashMap<TypeId, String>,
    root: TypeId,
    stored: String,
    normalized: String,
}

impl AvroSchema {
    pub fn parse(
        text: &str,
        references: &[ResolvedReference],
        origin: Origin,
    ) -> Result<AvroSchema, SchemaError> {
        let mut parser = parse::Parser::new();
        for reference in references {
            let within = |error: SchemaError| {
                error.within(format_args!("reference '{}'", excerpt(&reference.name)))
            };
            let text = without_comments(&reference.text);
            let json = Json::parse_schema(&text).map_err(within)?;
            parser.document(&json, Origin::Registered).map_err(within)?;
        }
        let text = without_comments(text);
        let json = Json::parse_schema(&text)?;
        let root = parser.document(&json, origin)?;
        let stored = canonical::text(json.clone(), PropertyOrder::AsWritten);
        let normalized = canonical::text(json, PropertyOrder::Sorted);
        Ok(AvroSchema {
            types: parser.types,
            attributes: parser.attributes,
            hints: parser.hints,
            root,
            stored,
            normalized,
        })
    }

    fn get(&self, id: TypeId) -> &Type {
        &self.types[id]
    }

    /// Describes a type for a message.
    fn describe(&self, avro_type: &Type) -> String {
        const LISTED_MAX: usize = 20;
        const NO_NUMBERS: &str = "the decimal takes no numbers, because its schema needs a \
             precision, and a scale from 0 to the precision";
        let label = excerpt(avro_type.label());
        match avro_type {
            Type::Int(Some(temporal)) | Type::Long(Some(temporal)) => temporal.describe(),
            Type::Bytes(Binary::Decimal { precision, scale })
            | Type::Fixed(_, _, Binary::Decimal { precision, scale }) => {
                format!("decimal({precision},{scale})")
            }
            Type::Bytes(Binary::InvalidDecimal) => format!("bytes ({NO_NUMBERS})"),
            Type::Fixed(_, size, Binary::InvalidDecimal) => {
                format!("fixed {label} of {size} bytes ({NO_NUMBERS})")
            }
            Type::Bytes(Binary::BigDecimal) => "big-decimal".to_owned(),
            Type::Fixed(_, _, Binary::Uuid) => "uuid".to_owned(),
            Type::Fixed(_, _, Binary::Duration) => {
                format!("duration (an object with {})", DURATION_PARTS.join(", "))
            }
            Type::Fixed(_, size, _) => format!("fixed {label} of {size} bytes"),
            Type::Record(..) => format!("record {label}"),
            Type::Enum(_, Enum { symbols, .. }) if symbols.len() <= LISTED_MAX => {
                format!("enum {label} ({})", excerpt(&symbols.join(", ")))
            }
            Type::Enum(..) => format!("enum {label}"),
            Type::Union(union) if (1..=LISTED_MAX).contains(&union.branches.len()) => union
                .branches
                .iter()
                .map(|branch| self.describe(self.get(branch.type_id)))
                .collect::<Vec<_>>()
                .join(" or "),
            _ => label,
        }
    }
}

impl Format for AvroSchema {
    fn stored(&self) -> String {
        self.stored.clone()
    }

    fn normalized(&self) -> String {
        self.normalized.clone()
    }

    fn identity(&self) -> String {
        identity::of(self)
    }

    fn incompatibilities(
        &self,
        _: CompatibilityPolicy,
        writer: &Schema,
    ) -> Option<Vec<Incompatibility>> {
        Some(compatibility::check(self, writer.downcast()?))
    }

    fn has_field(&self, name: &str) -> bool {
        matches!(self.get(self.root), Type::Record(_, record) if record.by_name.contains_key(name))
    }

    fn declares(&self, _: &[usize], path: &[&str]) -> Declaration {
        let mut pending = vec![(self.root, path)];
        // Each type is searched once for each rest of the path.
        let mut searched = HashSet::new();
        let mut best = None;
        while let Some((id, path)) = pending.pop() {
            let Some((name, rest)) = path.split_first() else { return Declaration::Declared };
            let is_new = searched.insert((id, path.len()));
            match self.get(id) {
                _ if !is_new => {}
                Type::Record(_, record) => match record.by_name.get(*name) {
                    Some(at) => pending.push((record.fields[*at].type_id, rest)),
                    None => best = best.max(Some(Declaration::Lacking)),
                },
                Type::Array(items) => pending.push((*items, path)),
                Type::Union(union) => {
                    for branch in &union.branches {
                        // The JSON of an ambiguous branch is wrapped in its name.
                        if !branch.is_ambiguous {
                            pending.push((branch.type_id, path));
                        } else if self.get(branch.type_id).label() == *name {
                            pending.push((branch.type_id, rest));
                        }
                    }
                }
                Type::Null => {}
                _ => best = Some(Declaration::Unknown),
            }
        }
        best.unwrap_or(Declaration::Unknown)
    }

    fn decode(
        &self,
        options: DecodeOptions<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<Anomaly>, DataError> {
        decode::decode(self, options, payload, out)
    }

    fn encode(&self, json: &[u8], scalars: Scalars, out: &mut Vec<u8>) -> Result<(), DataError> {
        encode::encode(self, json, scalars, out)
    }
}

impl Schema {
    /// Fails if a field of an Avro schema has a default that does not match its type.
    pub fn check_defaults(&self) -> Result<(), SchemaError> {
        let Some(schema) = self.downcast::<AvroSchema>() else { return Ok(()) };
        let mut defaults = defaults::Defaults::new(schema);
        let fields = schema.types.iter().flat_map(|known| {
            if let Type::Record(_, record) = known { &record.fields[..] } else { &[] }
        });
        for field in fields {
            if field.default.is_some() && !defaults.is_valid(field) {
                let expected = schema.describe(schema.get(field.type_id));
                return Err(SchemaError::new(format!(
                    "the default of field '{}' is not a valid {expected}",
                    excerpt(&field.name)
                )));
            }
        }
        Ok(())
    }
}

/// An index into [`AvroSchema::types`].
type TypeId = usize;

enum Type {
    Null,
    Boolean,
    Int(Option<Temporal>),
    Long(Option<Temporal>),
    Float,
    Double,
    Bytes(Binary),
    String {
        #[cfg_attr(not(feature = "cli"), allow(dead_code))]
        is_uuid: bool,
    },
    Array(TypeId),
    Map(TypeId),
    Union(Union),
    Record(Name, Record),
    Enum(Name, Enum),
    Fixed(Name, usize, Binary),
}

impl Type {
    /// Returns the key that selects this type as a union branch in Avro's JSON encoding.
    fn label(&self) -> &str {
        match self {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Int(_) => "int",
            Type::Long(_) => "long",
            Type::Float => "float",
            Type::Double => "double",
            Type::Bytes(_) => "bytes",
            Type::String { .. } => "string",
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Record(name, _) | Type::Enum(name, _) | Type::Fixed(name, ..) => &name.full,
        }
    }

    /// Returns what values normally print as. NaN, infinities and out-of-range times are the
    /// exceptions.
    fn json_kind(&self) -> JsonKind {
        match self {
            Type::Null => JsonKind::Null,
            Type::Boolean => JsonKind::Bool,
            Type::Int(None) | Type::Long(None) | Type::Float | Type::Double => JsonKind::Number,
            Type::Int(Some(_)) | Type::Long(Some(_)) | Type::String { .. } | Type::Enum(..) => {
                JsonKind::String
            }
            Type::Array(_) => JsonKind::Array,
            Type::Map(_) | Type::Record(..) | Type::Union(_) => JsonKind::Object,
            Type::Bytes(binary) | Type::Fixed(_, _, binary) => match binary {
                Binary::Plain | Binary::InvalidDecimal | Binary::Uuid => JsonKind::String,
                Binary::Decimal { .. } | Binary::BigDecimal => JsonKind::Number,
                Binary::Duration => JsonKind::Object,
            },
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum JsonKind {
    Null,
    Bool,
    Number,
    String,
    Array,
    Object,
}

/// The logical type of `bytes` or `fixed`.
#[derive(Clone, Copy)]
enum Binary {
    Plain,
    Decimal {
        precision: usize,
        scale: usize,
    },
    /// Declared as a decimal, but without a valid precision and scale. Its values are bytes, and
    /// never the text of a number.
    InvalidDecimal,
    BigDecimal,
    Uuid,
    Duration,
}

struct Name {
    full: String,
    /// As written: an alias without a dot is in the namespace of `full`.
    aliases: Vec<String>,
}

/// Returns the namespace and the simple name of `name`, which is in `namespace` unless it has a
/// dot.
fn split_name<'a>(name: &'a str, namespace: &'a str) -> (&'a str, &'a str) {
    name.rsplit_once('.').unwrap_or((namespace, name))
}

#[derive(Default)]
struct Record {
    fields: Vec<Field>,
    by_name: HashMap<String, usize>,
}

struct Field {
    name: String,
    aliases: Vec<String>,
    type_id: TypeId,
    /// JSON text. It is checked only when used, because registries hold many schemas with invalid
    /// defaults.
    default: Option<String>,
    /// Like [`AvroSchema::hints`].
    #[cfg_attr(not(feature = "cli"), allow(dead_code))]
    hints: Option<String>,
    /// See [`identity::field_attributes`].
    attributes: String,
}

struct Enum {
    symbols: Vec<String>,
    by_name: HashMap<String, usize>,
    has_default: bool,
}

struct Union {
    branches: Vec<Branch>,
    by_label: HashMap<String, usize>,
    /// The indexes of the branches, in the order in which to try them for a value without a
    /// wrapper.
    preference: Vec<usize>,
}

struct Branch {
    type_id: TypeId,
    /// Another branch prints as the same [`JsonKind`].
    is_ambiguous: bool,
}

/// Bounds the conversion of one value. Zero-width types and defaults let a few bytes stand for any
/// amount of output.
struct OutputLimit {
    start: usize,
    bytes_max: usize,
}

impl OutputLimit {
    fn new(input: &[u8], out: &[u8]) -> OutputLimit {
        OutputLimit {
            start: out.len(),
            bytes_max: input.len().saturating_mul(128).clamp(4 << 20, 256 << 20),
        }
    }

    #[inline]
    fn check(&self, out: &[u8], depth: usize) -> Result<(), DataError> {
        if depth >= DEPTH_MAX {
            return Err(DataError::new(format!("at most {DEPTH_MAX} levels of nesting"), "more"));
        }
        if out.len() - self.start > self.bytes_max {
            return Err(DataError::new(
                format!("a value that expands to at most {} MiB", self.bytes_max >> 20),
                "a larger one",
            ));
        }
        Ok(())
    }
}
