//! Decides whether a reader can use the default of a field. A schema with an invalid default still
//! parses.

use std::collections::HashMap;

use super::{AvroSchema, Field, Type, TypeId};
use crate::schema::json::{DEPTH_MAX, Json};

/// Trying the branches of nested unions can take exponential time. Defaults count as invalid once
/// the steps are used up.
const STEPS_MAX: usize = 4_000_000;

pub(super) struct Defaults<'a> {
    schema: &'a AvroSchema,
    verdicts: HashMap<*const Field, bool>,
    steps: usize,
}

impl Defaults<'_> {
    pub fn new(schema: &AvroSchema) -> Defaults<'_> {
        Defaults { schema, verdicts: HashMap::new(), steps: 0 }
    }

    /// Returns false if the field has no default.
    pub fn is_valid(&mut self, field: &Field) -> bool {
        self.field(field, 0)
    }

    fn field(&mut self, field: &Field, depth: usize) -> bool {
        let key = std::ptr::from_ref(field);
        if let Some(known) = self.verdicts.get(&key) {
            return *known;
        }
        // A default that needs itself never ends.
        self.verdicts.insert(key, false);
        let default = field.default.as_deref().and_then(|text| Json::parse(text).ok());
        let is_valid = match (default, self.schema.get(field.type_id)) {
            (None, _) => false,
            // This is how Java writes NaN and the infinities.
            (Some(Json::String(text)), Type::Float | Type::Double) => text.parse::<f64>().is_ok(),
            (Some(value), _) => self.fits(field.type_id, &value, depth),
        };
        self.verdicts.insert(key, is_valid);
        is_valid
    }

    fn fits(&mut self, id: TypeId, value: &Json, depth: usize) -> bool {
        self.steps += 1 + value.members().len();
        if self.steps > STEPS_MAX || depth > DEPTH_MAX {
            return false;
        }

        let schema = self.schema;
        let depth = depth + 1;
        match (schema.get(id), value) {
            (Type::Null, Json::Null)
            | (Type::Boolean, Json::Bool(_))
            | (Type::Float | Type::Double, Json::Number(_))
            | (Type::String { .. } | Type::Bytes(_) | Type::Fixed(..), Json::String(_)) => true,
            (Type::Int(_), Json::Number(text)) => text.parse::<i32>().is_ok(),
            (Type::Long(_), Json::Number(text)) => text.parse::<i64>().is_ok(),
            (Type::Enum(_, enumeration), Json::String(symbol)) => {
                enumeration.by_name.contains_key(&**symbol)
            }
            (Type::Array(item), Json::Array(items)) => {
                items.iter().all(|value| self.fits(*item, value, depth))
            }
            (Type::Map(item), Json::Object(members)) => {
                members.iter().all(|(_, value)| self.fits(*item, value, depth))
            }
            // Since Avro 1.12, the default need not match the first branch.
            (Type::Union(union), _) => {
                union.branches.iter().any(|branch| self.fits(branch.type_id, value, depth))
            }
            (Type::Record(_, record), Json::Object(members)) => {
                self.steps += record.fields.len();
                let given: HashMap<&str, &Json> =
                    members.iter().map(|(name, value)| (&**name, value)).collect();
                record.fields.iter().all(|field| match given.get(field.name.as_str()) {
                    Some(value) => self.fits(field.type_id, value, depth),
                    None => self.field(field, depth),
                })
            }
            _ => false,
        }
    }
}
