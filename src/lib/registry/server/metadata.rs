//! Compares and merges the `metadata` and the `ruleSet` of schemas, and reads the properties that
//! the registry itself interprets.

use std::collections::BTreeSet;

use serde_json::{Value, json};

/// Holds the version's own number, which gives an unchanged schema a new id.
const VERSION_PROPERTY: &str = "confluent:version";
/// Comma-separated names that fields must not have, if `validateFields` is set.
const RESERVED_PROPERTY: &str = "confluent:reserved";

pub fn version(metadata: &Value) -> Option<&str> {
    metadata["properties"][VERSION_PROPERTY].as_str()
}

pub fn set_version(metadata: &mut Value, version: i32) {
    merge(metadata, &json!({ "properties": { VERSION_PROPERTY: version.to_string() } }));
}

pub fn reserved_fields(metadata: &Value) -> BTreeSet<&str> {
    let names = metadata["properties"][RESERVED_PROPERTY].as_str().unwrap_or_default().split(',');
    names.map(str::trim).filter(|name| !name.is_empty()).collect()
}

/// Compares metadata or rule sets, apart from their [`version`].
pub fn are_equal(one: &Value, other: &Value) -> bool {
    pruned(one) == pruned(other)
}

/// Also removes nulls, `false` and empty collections, which some clients send and others omit.
fn pruned(value: &Value) -> Option<Value> {
    let result: Value = match value {
        Value::Null | Value::Bool(false) => return None,
        Value::Array(items) => items.iter().filter_map(pruned).collect(),
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, _)| *name != VERSION_PROPERTY)
            .filter_map(|(name, value)| Some((name, pruned(value)?)))
            .collect(),
        scalar => scalar.clone(),
    };
    (result != json!([]) && result != json!({})).then_some(result)
}

/// Merges objects by field and arrays as sets. A rule replaces the rule of the same name, and tags
/// replace those of the same path.
pub fn merge(base: &mut Value, overlay: &Value) {
    if let (Some(Value::Object(tags)), Some(replacing)) =
        (base.get_mut("tags"), overlay["tags"].as_object())
    {
        tags.retain(|path, _| !replacing.contains_key(path));
    }
    match (base, overlay) {
        (_, Value::Null) => (),
        (base @ Value::Object(_), Value::Object(fields)) => {
            for (name, value) in fields {
                merge(&mut base[name], value);
            }
        }
        (Value::Array(base), Value::Array(items)) => {
            let name = |item: &Value| item.get("name").unwrap_or(item).to_string();
            let replaced: BTreeSet<String> = items.iter().map(name).collect();
            base.retain(|item| !replaced.contains(&name(item)));
            base.extend_from_slice(items);
        }
        (base, _) => *base = overlay.clone(),
    }
}
