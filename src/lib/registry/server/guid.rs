//! Derives the GUID of a schema from its content. The schema type is not part of it.

use md5::{Digest as _, Md5};
use serde_json::Value;

use super::definition::Definition;
use crate::registry::model::Guid;

/// Returns Confluent's GUID if `salt` is empty.
pub fn of(definition: &Definition, salt: &str) -> Guid {
    let Definition { metadata, rule_set, .. } = definition;
    let mut digest = text_digest(definition, salt);
    if !metadata.is_null() {
        digest.update([1]);
        for field in ["tags", "properties", "sensitive"] {
            add(&mut digest, &metadata[field]);
        }
    }
    if !rule_set.is_null() {
        digest.update([1]);
        for rule in ["migrationRules", "domainRules", "encodingRules"]
            .iter()
            .filter_map(|list| rule_set[list].as_array())
            .flatten()
        {
            add_rule(&mut digest, rule);
        }
    }
    Guid(digest.finalize().into())
}

/// Returns the GUID that klog 0.1.0 and 0.1.1 gave a schema with metadata or rules. Record headers
/// may still hold it.
pub fn legacy(definition: &Definition) -> Option<Guid> {
    let Definition { metadata, rule_set, .. } = definition;
    let differs = !metadata.is_null() || !rule_set.is_null();
    differs.then(|| {
        Guid(
            text_digest(definition, "")
                .chain_update(format!("{metadata}{rule_set}"))
                .finalize()
                .into(),
        )
    })
}

fn text_digest(definition: &Definition, salt: &str) -> Md5 {
    let mut digest = Md5::new().chain_update(&definition.text.schema).chain_update(salt);
    for reference in &definition.text.references {
        digest.update(
            [
                reference.name.as_bytes(),
                reference.subject.as_bytes(),
                &reference.version.to_be_bytes(),
            ]
            .concat(),
        );
    }
    digest
}

fn add_rule(digest: &mut Md5, rule: &Value) {
    for field in
        ["name", "doc", "kind", "mode", "type", "tags", "params", "expr", "onSuccess", "onFailure"]
    {
        match (field, &rule[field]) {
            ("kind", Value::Null) => digest.update("TRANSFORM"),
            ("mode", Value::Null) => digest.update("WRITEREAD"),
            (_, value) => add(digest, value),
        }
    }
    if rule["disabled"] == true {
        digest.update([1]);
    }
}

/// Adds the strings in `value`. Maps and sets are in Java's order, which compares UTF-16 units.
fn add(digest: &mut Md5, value: &Value) {
    match value {
        Value::Null => (),
        Value::String(text) => digest.update(text),
        Value::Bool(_) | Value::Number(_) => digest.update(value.to_string()),
        Value::Array(items) => {
            let mut items = Vec::from_iter(items);
            items.sort_by_cached_key(|item| {
                Vec::from_iter(item.as_str().unwrap_or_default().encode_utf16())
            });
            items.dedup();
            for item in items {
                add(digest, item);
            }
        }
        Value::Object(members) => {
            let mut members = Vec::from_iter(members);
            members.sort_by_cached_key(|(key, _)| Vec::from_iter(key.encode_utf16()));
            for (key, member) in members {
                digest.update(key);
                add(digest, member);
            }
        }
    }
}
