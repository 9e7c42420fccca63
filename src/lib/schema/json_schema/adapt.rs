//! Rewrites what Confluent's registry accepts, although the specification does not, into a form
//! that the validator accepts.
//!
//! Only the parsed document changes. The registry stores and serves the text as it was sent.

use std::collections::HashSet;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use serde_json::{Map, Value, json};

use super::java_pattern;

const NOT_IN_FRAGMENT: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'[')
    .add(b'\\')
    .add(b']')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');
const COUNTS: [&str; 6] =
    ["minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"];

type Keywords = Map<String, Value>;

pub(super) fn adapt(document: &mut Value) {
    for_each_schema(document, &mut |schema| {
        replace_java_patterns(schema, |pattern| {
            java_pattern::translate(pattern).unwrap_or_else(|| pattern.to_owned())
        });
        adapt_lists(schema);

        let lacks_bound =
            |keyword: &str| !schema.contains_key(&keyword["exclusive".len()..].to_lowercase());
        let is_meaningless = |keyword: &str, value: &Value| match keyword {
            "examples" => !value.is_array(),
            "$comment" => !value.is_string(),
            "$id" => value.as_str().is_some_and(|id| id.starts_with("#/")),
            "exclusiveMinimum" | "exclusiveMaximum" => value.is_boolean() && lacks_bound(keyword),
            _ => COUNTS.contains(&keyword) && value.as_i64().is_some_and(i64::is_negative),
        };
        let meaningless: Vec<String> = schema
            .iter()
            .filter(|(key, value)| is_meaningless(key, value))
            .map(|(key, _)| key.clone())
            .collect();
        schema.retain(|keyword, _| !meaningless.contains(keyword));

        if let Some(Value::String(reference)) = schema.get_mut("$ref")
            && let Some((document, fragment)) = reference.split_once('#')
        {
            *reference = format!("{document}#{}", utf8_percent_encode(fragment, NOT_IN_FRAGMENT));
        }
    });
}

/// Returns a copy for the meta-schema, which allows only ECMA 262 patterns. The others are checked
/// by compiling them.
pub(super) fn with_ecma_patterns(document: &Value) -> Value {
    let mut copy = document.clone();
    for_each_schema(&mut copy, &mut |schema| replace_java_patterns(schema, regex::escape));
    copy
}

/// Removes the top-level definitions that no `$ref` names. Confluent's registry does not look at
/// them.
pub(super) fn remove_unused_definitions(document: &mut Value) {
    let mut names = HashSet::new();
    for_each_schema(document, &mut |schema| {
        let segments = schema.get("$ref").and_then(Value::as_str).unwrap_or_default().split('/');
        names.extend(segments.map(|segment| {
            percent_decode_str(segment).decode_utf8_lossy().replace("~1", "/").replace("~0", "~")
        }));
    });
    for keyword in ["definitions", "$defs"] {
        if let Some(Value::Object(definitions)) = document.get_mut(keyword) {
            definitions.retain(|name, _| names.contains(name));
        }
    }
}

fn replace_java_patterns(schema: &mut Keywords, replace: fn(&str) -> String) {
    let replaced =
        |pattern: String| if java_pattern::is_ecma(&pattern) { pattern } else { replace(&pattern) };
    if let Some(Value::String(pattern)) = schema.get_mut("pattern") {
        *pattern = replaced(std::mem::take(pattern));
    }
    if let Some(Value::Object(properties)) = schema.get_mut("patternProperties") {
        *properties = std::mem::take(properties)
            .into_iter()
            .map(|(pattern, value)| (replaced(pattern), value))
            .collect();
    }
}

/// Removes duplicates from lists, and replaces empty lists.
fn adapt_lists(schema: &mut Keywords) {
    let is_empty = |list: &Value| list.as_array().is_some_and(Vec::is_empty);
    for (keyword, value) in schema.iter_mut() {
        match (keyword.as_str(), value) {
            ("required" | "type" | "enum", list) => deduplicate(list),
            ("dependencies" | "dependentRequired", Value::Object(lists)) => {
                for list in lists.values_mut() {
                    deduplicate(list);
                }
                lists.retain(|_, list| !is_empty(list));
            }
            _ => (),
        }
    }

    for keyword in ["required", "allOf", "prefixItems", "items", "type", "enum", "anyOf", "oneOf"] {
        if !schema.get(keyword).is_some_and(is_empty) {
            continue;
        }
        schema.remove(keyword);
        let replacement = match keyword {
            "items" => schema.remove("additionalItems").map(|rest| ("items".to_owned(), rest)),
            "type" | "enum" | "anyOf" | "oneOf" => Some(("not".to_owned(), json!({}))),
            _ => None,
        };
        schema.extend(replacement);
    }
}

fn deduplicate(list: &mut Value) {
    let mut seen = HashSet::new();
    if let Value::Array(items) = list {
        for item in std::mem::take(items) {
            if seen.insert(item.to_string()) {
                items.push(item);
            }
        }
    }
}

/// Also visits objects under unknown keywords, because a `$ref` can point at them.
fn for_each_schema(value: &mut Value, visit: &mut dyn FnMut(&mut Keywords)) {
    match value {
        Value::Array(items) => {
            for item in items {
                for_each_schema(item, visit);
            }
        }
        Value::Object(schema) => {
            visit(schema);
            for (keyword, value) in schema {
                match (keyword.as_str(), value) {
                    ("enum" | "const" | "default" | "examples" | "dependentRequired", _) => (),
                    (
                        "properties" | "patternProperties" | "definitions" | "$defs"
                        | "dependencies" | "dependentSchemas",
                        Value::Object(by_name),
                    ) => {
                        for member in by_name.values_mut() {
                            for_each_schema(member, visit);
                        }
                    }
                    (_, value) => for_each_schema(value, visit),
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => (),
    }
}
