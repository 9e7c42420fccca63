//! Rewrites a valid Avro schema in the spelling of Java's `Schema.toString()`, which Confluent's
//! registry stores.
//!
//! Unlike Avro's Parsing Canonical Form, it keeps docs, defaults, aliases and custom properties.

use std::collections::HashSet;

use super::parse::primitive;
use super::split_name;
use crate::schema::json::{Json, Member};

/// Stands for the custom properties in a list of keys.
const CUSTOM: &str = "*";
const FIELD_KEYS: &[&str] = &["name", "type", "doc", "default", "order", "aliases", CUSTOM];

/// The order of custom properties, of aliases, and of the keys inside defaults.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum PropertyOrder {
    AsWritten,
    Sorted,
}

pub(super) fn text(mut json: Json, order: PropertyOrder) -> String {
    if order == PropertyOrder::Sorted {
        json.sort();
    }
    schema(&mut json, "", order);
    json.to_text()
}

fn schema(json: &mut Json, enclosing: &str, order: PropertyOrder) {
    match json {
        Json::Array(branches) => {
            for branch in branches {
                schema(branch, enclosing, order);
            }
        }
        Json::Object(_) => object(json, enclosing, order),
        _ => shorten(json, enclosing),
    }
}

fn object(json: &mut Json, enclosing: &str, order: PropertyOrder) {
    let text = |key| json.get(key).and_then(Json::as_str);
    let keys: &[&str] = match text("type") {
        Some("record" | "error") => {
            &["type", "name", "namespace", "doc", "fields", CUSTOM, "aliases"]
        }
        Some("enum") => {
            &["type", "name", "namespace", "doc", "symbols", "default", CUSTOM, "aliases"]
        }
        Some("fixed") => &["type", "name", "namespace", "doc", "size", CUSTOM, "aliases"],
        Some("array") => &["type", "items", CUSTOM],
        Some("map") => &["type", "values", CUSTOM],
        _ => &["type", CUSTOM],
    };

    let name = if keys.contains(&"name") { text("name") } else { None };
    let name = name.map(|name| split_name(name, text("namespace").unwrap_or(enclosing)));
    let namespace = name.map_or(enclosing, |name| name.0).to_owned();
    let simple = name.map(|name| name.1.to_owned());

    let Json::Object(members) = json else { return };
    if let Some(simple) = simple {
        members.retain(|(key, _)| key != "namespace");
        members.push(("name".into(), Json::String(simple.into())));
        if namespace != enclosing {
            members.push(("namespace".into(), Json::String(namespace.clone().into())));
        }
    }
    arrange(members, keys);

    for (key, value) in members.iter_mut().filter(|(key, _)| keys.contains(&&**key)) {
        match (&**key, value) {
            ("type" | "items" | "values", value) => schema(value, &namespace, order),
            ("fields", Json::Array(fields)) => {
                for json in fields {
                    field(json, &namespace, order);
                }
            }
            ("aliases", Json::Array(aliases)) => {
                for alias in aliases.iter_mut() {
                    shorten(alias, &namespace);
                }
                sort_aliases(aliases, order);
            }
            _ => (),
        }
    }

    if let [(_, type_name)] = members.as_slice() {
        *json = type_name.clone();
    }
}

fn field(json: &mut Json, namespace: &str, order: PropertyOrder) {
    let Json::Object(members) = json else { return };
    arrange(members, FIELD_KEYS);
    for (key, value) in members {
        match (&**key, value) {
            ("type", value) => schema(value, namespace, order),
            ("aliases", Json::Array(aliases)) => sort_aliases(aliases, order),
            _ => (),
        }
    }
}

/// Puts members in the order of `keys`. Drops those that a later one overrides and those that state
/// a default.
fn arrange(members: &mut Vec<Member>, keys: &[&str]) {
    let position = |key: &str| keys.iter().position(|known| *known == key);
    let is_default = |key: &str, value: &Json| match key {
        "doc" => *value == Json::Null,
        "aliases" => *value == Json::Array(Vec::new()),
        "order" => value.as_str().is_some_and(|order| order.eq_ignore_ascii_case("ascending")),
        _ => false,
    };
    let mut seen = HashSet::new();
    for (key, value) in std::mem::take(members).into_iter().rev() {
        let is_last = seen.insert(key.clone());
        let states_default = is_default(&key, &value) && position(&key).is_some();
        if is_last && !states_default {
            members.push((key, value));
        }
    }
    members.reverse();
    members.sort_by_key(|(key, _)| position(key).or_else(|| position(CUSTOM)));
}

fn sort_aliases(aliases: &mut [Json], order: PropertyOrder) {
    if order == PropertyOrder::Sorted {
        aliases.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
    }
}

/// Drops a redundant namespace from a name, unless the rest would be read as a built-in type.
fn shorten(name: &mut Json, enclosing: &str) {
    if let Some((namespace, simple)) = name.as_str().and_then(|name| name.rsplit_once('.'))
        && namespace == enclosing
        && primitive(simple, &Json::Null).is_none()
        && !matches!(simple, "record" | "error" | "enum" | "fixed" | "array" | "map")
    {
        *name = Json::String(simple.to_owned().into());
    }
}
