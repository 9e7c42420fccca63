//! The filters that map the input and the values of their arguments to one output.

use std::cmp::Ordering;
use std::io::Write;

use hmac::{Hmac, KeyInit as _, Mac as _};
use jaq_core::ops::Math;
use sha2::Sha256;

use super::operators::{self, calculate, compare, compare_totally, equals};
use super::value::exception::{Exception, Outcome};
use super::value::{Builtin, Items, Members, Value};
use super::{dates, headers, math, memory, paths, strings, write};

pub(super) const HMAC_WITHOUT_KEY: &str =
    "the key of hmac is missing, empty or not a string; for hmac(env.NAME), export NAME";

/// A name that starts with `_` is for the prelude.
pub(super) fn named(name: &str, arity: usize) -> Option<Builtin> {
    Some(match (name, arity) {
        ("error", 0) => |input, _| Err(Exception::Raised(Box::new(input))),
        ("not", 0) => |input, _| Ok(Value::Bool(!input.is_true())),
        ("type", 0) => |input, _| Ok(input.type_name().into()),
        ("length", 0) => |input, _| length(&input),
        ("keys", 0) => |input, _| sorted(&keys(&input)?, None),
        ("keys_unsorted", 0) => |input, _| keys(&input),
        ("has", 1) => |input, arguments| has(&input, &arguments[0]).map(Value::Bool),
        ("contains", 1) => {
            |input, arguments| operators::contains(&input, &arguments[0]).map(Value::Bool)
        }
        ("setpath", 2) => |input, arguments| {
            paths::set(input, &paths::keys_of(&arguments[0])?, arguments[1].clone())
        },
        ("delpaths", 1) => |input, arguments| delete_paths(input, &arguments[0]),
        ("to_entries", 0) => |input, _| to_entries(&input),
        ("from_entries", 0) => |input, _| from_entries(&input),
        ("add", 0) => |input, _| {
            input
                .children()?
                .iter()
                .try_fold(Value::Null, |sum, item| calculate(sum, Math::Add, item))
        },
        ("_flatten", 1) => |input, arguments| {
            let mut items = Items::default();
            let invalid = || Exception::fatal("the depth %v is not a number", &[&arguments[0]]);
            flatten(&input, arguments[0].as_f64().ok_or_else(invalid)?, &mut items)?;
            Ok(items.into())
        },
        ("sort", 0) => |input, _| sorted(&input, None),
        ("_sort", 1) => |input, arguments| sorted(&input, Some(&arguments[0])),
        ("_group", 1) => |input, arguments| {
            let pairs = sorted_pairs(&input, Some(&arguments[0]))?;
            let groups = pairs.chunk_by(|a, b| equals(&a.0, &b.0));
            Ok(groups
                .map(|group| group.iter().map(|pair| pair.1.clone()).collect::<Value<'_>>())
                .collect())
        },
        ("min", 0) => |input, _| extreme(&input, &input, Ordering::is_lt),
        ("max", 0) => |input, _| extreme(&input, &input, Ordering::is_ge),
        ("_min", 1) => |input, arguments| extreme(&input, &arguments[0], Ordering::is_lt),
        ("_max", 1) => |input, arguments| extreme(&input, &arguments[0], Ordering::is_ge),
        ("bsearch", 1) => |input, arguments| search_sorted(&input, &arguments[0]),
        ("stderr", 0) => |input, _| {
            let _ = std::io::stderr().write_all(write::to_text(&input)?.as_bytes());
            Ok(input)
        },
        ("debug", 0) => |input, _| {
            let line = format!("[\"DEBUG:\",{}]\n", write::to_json(&input)?);
            let _ = std::io::stderr().write_all(line.as_bytes());
            Ok(input)
        },
        _ => {
            let builtin = strings::named(name, arity).or_else(|| dates::named(name, arity));
            return builtin.or_else(|| math::named(name, arity));
        }
    })
}

fn length<'a>(value: &Value<'a>) -> Outcome<'a> {
    Ok(match value {
        Value::Null => Value::count(0),
        Value::Bool(_) => return Err(Exception::error("%v has no length", &[value])),
        Value::Number(_) => math::absolute(value)?,
        Value::String(text) => Value::count(text.chars().count()),
        Value::Array(array) => Value::count(array.len()),
        Value::Object(object) => Value::count(object.members().len()),
    })
}

fn keys<'a>(value: &Value<'a>) -> Outcome<'a> {
    match value {
        Value::Array(array) => Ok((0..array.len()).map(Value::count).collect()),
        Value::Object(object) => {
            Ok(object.members().iter().map(|(name, _)| Value::String(name.clone())).collect())
        }
        _ => Err(Exception::error("%v has no keys", &[value])),
    }
}

fn has<'a>(value: &Value<'a>, key: &Value<'a>) -> Outcome<'a, bool> {
    match (value, key) {
        (Value::Null, _) => Ok(false),
        (Value::Object(object), Value::String(name)) => Ok(object.get(name)?.is_some()),
        (Value::Array(array), Value::Number(index)) => {
            Ok((0.0..array.len() as f64).contains(&index.to_f64().trunc()))
        }
        (_, Value::String(name)) if let Some(headers) = headers::of(value) => {
            Ok(headers::get(headers, name).is_some())
        }
        _ => Err(Exception::error("Cannot check whether %t has a %t key", &[value, key])),
    }
}

fn delete_paths<'a>(value: Value<'a>, list: &Value<'a>) -> Outcome<'a> {
    let Value::Array(list) = list else {
        return Err(Exception::error("Paths must be specified as an array", &[]));
    };
    paths::delete(value, list.items().iter().map(paths::keys_of).collect::<Outcome<'a, _>>()?)
}

fn to_entries<'a>(value: &Value<'a>) -> Outcome<'a> {
    if !value.is_container() {
        return keys(value);
    }
    let mut entries = Items::default();
    value.for_each_child(&mut |key, child| {
        entries.push(Value::object([("key", key), ("value", child)]));
        memory::check()
    })?;
    Ok(entries.into())
}

fn from_entries<'a>(entries: &Value<'a>) -> Outcome<'a> {
    let len = if let Value::Array(array) = entries { array.len() } else { 0 };
    let mut members = Members::with_capacity(len);
    entries.for_each_child(&mut |_, entry| {
        let mut name = Value::Null;
        for candidate in ["key", "Key", "name", "Name"] {
            if !name.is_true() {
                name = paths::index(&entry, &candidate.into())?;
            }
        }
        let value = match &entry {
            Value::Object(entry) => {
                entry.get("value")?.map_or_else(|| entry.get("Value"), |value| Ok(Some(value)))?
            }
            _ => None,
        };
        members.insert(name.as_name()?, value.unwrap_or_default())?;
        Ok(())
    })?;
    Ok(members.into())
}

fn flatten<'a>(value: &Value<'a>, depth: f64, items: &mut Items<'a>) -> Outcome<'a, ()> {
    value.for_each_child(&mut |_, child| {
        if matches!(child, Value::Array(_)) && depth != 0.0 {
            return flatten(&child, depth - 1.0, items);
        }
        items.push(child);
        memory::check()
    })
}

fn sorted<'a>(array: &Value<'a>, keys: Option<&Value<'a>>) -> Outcome<'a> {
    Ok(sorted_pairs(array, keys)?.into_iter().map(|(_, item)| item).collect())
}

/// Returns the keys and the items in the order of the keys, which are the items by default.
fn sorted_pairs<'a>(
    array: &Value<'a>,
    keys: Option<&Value<'a>>,
) -> Outcome<'a, Vec<(Value<'a>, Value<'a>)>> {
    if !matches!(array, Value::Array(_)) {
        return Err(Exception::error("%v cannot be sorted, as it is not an array", &[array]));
    }
    let keys = keys.unwrap_or(array).children()?;
    let mut pairs: Vec<_> = keys.into_iter().zip(array.children()?).collect();
    pairs.sort_by(|a, b| compare_totally(&a.0, &b.0));
    Ok(pairs)
}

/// Returns an index of `wanted`, or else -1 minus the index at which it would be.
fn search_sorted<'a>(array: &Value<'a>, wanted: &Value<'a>) -> Outcome<'a> {
    let Value::Array(array) = array else {
        return Err(Exception::error("%v cannot be searched from", &[array]));
    };
    // The standard library's search may find another of several equal items than jq's.
    let mut range = 0..array.len();
    while !range.is_empty() {
        let middle = range.start.midpoint(range.end);
        match compare(&array.get(middle).unwrap_or_default(), wanted) {
            Ordering::Equal => return Ok(Value::count(middle)),
            Ordering::Less => range.start = middle + 1,
            Ordering::Greater => range.end = middle,
        }
    }
    Ok((-1 - range.start as i64).into())
}

fn extreme<'a>(
    array: &Value<'a>,
    keys: &Value<'a>,
    is_better: fn(Ordering) -> bool,
) -> Outcome<'a> {
    if !matches!(array, Value::Array(_)) {
        return Err(Exception::error("%v and %v cannot be iterated over", &[array, keys]));
    }
    let pairs = keys.children()?.into_iter().zip(array.children()?);
    let best =
        pairs.reduce(|best, next| if is_better(compare(&next.0, &best.0)) { next } else { best });
    Ok(best.map(|(_, item)| item).unwrap_or_default())
}

/// Returns HMAC-SHA-256 of the text of the value in hex, so that `7` and `"7"` still join. Null
/// stays null, because a pseudonym for it would join all records that lack the field.
pub(super) fn hmac<'a>(value: &Value<'a>, key: &Value<'a>) -> Outcome<'a> {
    let key = key.as_str().filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| Exception::fatal(HMAC_WITHOUT_KEY, &[]))?;
    if value.is_null() {
        return Ok(Value::Null);
    }
    let text = write::to_text(value)?;
    let mut mac =
        Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("HMAC takes keys of any length");
    mac.update(text.as_bytes());
    Ok(hex::encode(mac.finalize().into_bytes()).into())
}
