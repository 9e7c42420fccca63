//! Lets an expression use the array of headers by name, as in `.headers.trace`. In jq, that is an
//! error.

use super::value::{Array, Items, Value};

/// Returns the items if the value is the record's array of headers.
pub(super) fn of<'v, 'a>(value: &'v Value<'a>) -> Option<&'v Items<'a>> {
    match value {
        Value::Array(Array::Built(items)) if items.are_headers => Some(items),
        _ => None,
    }
}

/// Returns the value of the last header with this name.
pub(super) fn get<'a>(headers: &[Value<'a>], name: &str) -> Option<Value<'a>> {
    headers.iter().rfind(|header| has_name(header, name)).map(value_of)
}

/// A header that is not UTF-8 is returned whole, so that it does not look absent.
pub(super) fn value_of<'a>(header: &Value<'a>) -> Value<'a> {
    header.member("value").unwrap_or_else(|| header.clone())
}

/// Replaces each header with this name, or adds one.
pub(super) fn set<'a>(headers: &mut Items<'a>, name: &Value<'a>, value: Value<'a>) {
    let text = name.as_str().unwrap_or_default();
    let header = Value::object([("name", name.clone()), ("value", value)]);
    let mut is_replaced = false;
    for index in 0..headers.len() {
        if has_name(&headers[index], text) {
            headers.replace(index, header.clone());
            is_replaced = true;
        }
    }
    if !is_replaced {
        headers.push(header);
    }
}

pub(super) fn has_name(header: &Value<'_>, name: &str) -> bool {
    header.member("name").is_some_and(|own| own.as_str() == Some(name))
}
