//! Estimates the memory that a JSON value takes, by itself and inside the validator.

use serde_json::Value;

use crate::schema::SchemaError;

pub(super) const ERROR_BYTES: usize = 256;
const DOCUMENT_BYTES_MAX: usize = 128 << 20;

/// Fails if it is not safe to check and compile a schema document.
pub(super) fn check_document(document: &Value) -> Result<(), SchemaError> {
    if document_bytes(document, 1, 0) > DOCUMENT_BYTES_MAX {
        return Err(SchemaError::new(
            "the schema is too large for its depth and the length of its names; split it into \
             references",
        ));
    }
    Ok(())
}

/// Returns roughly how much memory a value takes.
pub(super) fn size_of_value(value: &Value) -> usize {
    let content = match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(size_of_value).sum(),
        Value::Object(members) => members
            .iter()
            .map(|(key, value)| size_of::<String>() + key.len() + size_of_value(value))
            .sum(),
    };
    size_of::<Value>() + content
}

/// The validator may keep the location of every value, and a copy of the value for each level above
/// it.
fn document_bytes(value: &Value, depth: usize, location_len: usize) -> usize {
    let location_len = location_len
        + ["$id", "id"].iter().filter_map(|key| value[key].as_str()).map(str::len).sum::<usize>();
    let own = ERROR_BYTES
        + location_len
        + depth * (size_of::<Value>() + value.as_str().map_or(0, str::len));
    children(value)
        .map(|(key, child)| {
            depth * key.len() + document_bytes(child, depth + 1, location_len + key.len())
        })
        .fold(own, usize::saturating_add)
}

/// Returns the members of an object, or the items of an array with empty keys.
pub(super) fn children(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let members =
        value.as_object().into_iter().flatten().map(|(key, member)| (key.as_str(), member));
    members.chain(value.as_array().into_iter().flatten().map(|item| ("", item)))
}
