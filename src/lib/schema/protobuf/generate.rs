//! Plans random values of a Protobuf message, as JSON.

use std::collections::BTreeMap;

use prost_reflect::{EnumDescriptor, Kind};

use super::ProtobufSchema;
use super::types::{Field, MessageType, Shape, Types};
use super::well_known::{JsonForm, ScalarForm};
use crate::schema::generate::node::{ListLayout, Member, Node, json_name};
use crate::schema::generate::number::{Domain, NumberEncoding, Step};
use crate::schema::generate::planner::{MAP_KEYS, Planned, Planner};
use crate::schema::generate::text::{DATE_TIME, Text};

impl ProtobufSchema {
    pub fn plan(&self, planner: &mut Planner<'_>) -> Planned {
        let types = self.types();
        let root = types.at(&self.message).map_err(|error| planner.error(error))?;
        planner.root_name = root.name.rsplit('.').next().unwrap_or_default().to_owned();
        message(types, root, planner)
    }
}

fn message(types: &Types, message: &MessageType, planner: &mut Planner<'_>) -> Planned {
    let text = match message.form {
        JsonForm::Object => {
            let id = std::ptr::from_ref(message).addr();
            return planner.nested(id, |planner| object(types, message, planner));
        }
        JsonForm::Unwrapped => return field(types, &message.fields[0], planner),
        // Its type is open, so it is empty.
        JsonForm::Any => return Ok(Node::literal("{}")),
        JsonForm::Scalar(ScalarForm::Decimal) => return number(Domain::ANY, planner),
        JsonForm::Scalar(ScalarForm::Timestamp) => Text::Time(planner.moment(), DATE_TIME.into()),
        JsonForm::Scalar(ScalarForm::Duration) => Text::Integer(1..=600).between("", "s"),
        JsonForm::Scalar(ScalarForm::FieldMask) | JsonForm::Value => planner.word(),
    };
    Ok(Node::JsonString(text))
}

fn object(types: &Types, message: &MessageType, planner: &mut Planner<'_>) -> Planned {
    let mut members = Vec::new();
    let mut oneofs: BTreeMap<i32, Vec<&Field>> = BTreeMap::new();
    // The name of an extension is in brackets.
    for own in message.fields.iter().filter(|own| !own.name.starts_with('[')) {
        if let Some(oneof) = own.oneof {
            oneofs.entry(oneof).or_default().push(own);
            continue;
        }
        let is_required = own.shape == Shape::Required || planner.requires(&own.name);
        let node = planner.optional(is_required, |planner| member(types, own, planner))?;
        // Every message field has presence, but few of them are meant to be optional.
        let is_optional = !is_required && own.shape == Shape::Optional && types.of(own).is_none();
        members.extend(node.map(|node| Member { node, is_optional }));
    }

    for mut fields in oneofs.into_values() {
        let is_required = fields.iter().any(|own| planner.requires(&own.name));
        if is_required {
            fields.retain(|own| planner.requires(&own.name));
        }
        let node = planner.optional(is_required, |planner| {
            planner
                .choice(fields.len(), None, &mut |planner, at| member(types, fields[at], planner))
        })?;
        members.extend(node.map(|node| Member { node, is_optional: false }));
    }
    Ok(Node::JsonObject(members))
}

fn member(types: &Types, own: &Field, planner: &mut Planner<'_>) -> Planned {
    let value = planner.field(&own.name, |planner| field(types, own, planner))?;
    Ok(Member::new(&own.name, value, false).node)
}

fn field(types: &Types, field: &Field, planner: &mut Planner<'_>) -> Planned {
    let (layout, keys, item) = match field.shape {
        Shape::Implicit | Shape::Optional | Shape::Required => return value(types, field, planner),
        Shape::List | Shape::PackedList => (ListLayout::JsonArray, &[][..], field),
        Shape::Map => {
            let entry = types.entry_of(field);
            let keys: &[&str] = match entry.fields[0].kind {
                Kind::String => &MAP_KEYS,
                Kind::Bool => &["true", "false"],
                _ => &["1", "2", "3", "4", "5"],
            };
            (ListLayout::JsonObject, keys, &entry.fields[1])
        }
    };
    let keys = keys.iter().map(|key| json_name(key)).collect();
    planner.list(layout, keys, 0..=usize::MAX, |planner| value(types, item, planner))
}

fn value(types: &Types, field: &Field, planner: &mut Planner<'_>) -> Planned {
    let unsigned = |max: f64| Domain::between(0.0, max, Some(Step::ONE));
    let domain = match &field.kind {
        Kind::Message(_) => {
            return message(types, types.of(field).expect("the field is a message"), planner);
        }
        Kind::Enum(values) => return Ok(symbols(values)),
        Kind::String => return Ok(Node::JsonString(planner.text())),
        Kind::Bytes => return Ok(Node::JsonString(Text::base64())),
        Kind::Bool => return Ok(Node::json_boolean()),
        Kind::Float | Kind::Double => Domain::ANY,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Domain::INT32,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Domain::INT64,
        Kind::Uint32 | Kind::Fixed32 => unsigned(u32::MAX.into()),
        Kind::Uint64 | Kind::Fixed64 => unsigned(i64::MAX as f64),
    };
    number(domain, planner)
}

fn number(domain: Domain, planner: &Planner<'_>) -> Planned {
    planner.number(domain, NumberEncoding::Json).map(Node::Number)
}

/// Omits the value that only stands for "not set", unless it is the only one.
fn symbols(values: &EnumDescriptor) -> Node {
    let mut names = Vec::from_iter(values.values().map(|value| value.name().to_owned()));
    let is_unset = |name: &String| name.ends_with("UNSPECIFIED") || name.ends_with("UNKNOWN");
    if !names.iter().all(is_unset) {
        names.retain(|name| !is_unset(name));
    }
    Node::JsonString(Text::Pool(names.into()))
}
