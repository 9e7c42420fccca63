//! Reads, replaces and deletes the parts of a value.

use std::ops::Range;

use super::document::Node;
use super::headers;
use super::memory::too_large;
use super::operators::{compare_totally, equals};
use super::value::exception::{Exception, Outcome};
use super::value::{Assigned, DEPTH_MAX, ITEMS_MAX, Items, Members, Object, Value, too_deep};

/// `.[key]`. The key of a slice is an object with `start` and `end`.
pub(super) fn index<'a>(value: &Value<'a>, key: &Value<'a>) -> Outcome<'a> {
    match (value, key) {
        (Value::Object(object), Value::String(name)) => Ok(object.get(name)?.unwrap_or_default()),
        (Value::Null, Value::String(_) | Value::Number(_) | Value::Object(_)) => Ok(Value::Null),
        (Value::Array(array), Value::Number(number)) => {
            let position = position(number.to_f64(), || array.len());
            Ok(position.and_then(|position| array.get(position)).unwrap_or_default())
        }
        (Value::Array(array), Value::Object(bounds)) => {
            let items = array.items();
            Ok(items[slice_range(bounds, items.len())?].to_vec().into())
        }
        (Value::String(text), Value::Object(bounds)) => {
            let range = slice_range(bounds, text.chars().count())?;
            let offset = |count| text.char_indices().nth(count).map_or(text.len(), |(at, _)| at);
            Ok(Value::String(text.slice(offset(range.start)..offset(range.end))))
        }
        (Value::Array(array), Value::Array(wanted)) => {
            let items = array.items();
            let wanted = wanted.items();
            if wanted.is_empty() {
                return Ok(Vec::new().into());
            }
            let matches =
                |window: &[Value<'a>]| window.iter().zip(wanted.iter()).all(|(a, b)| equals(a, b));
            let found =
                items.windows(wanted.len()).enumerate().filter(|(_, window)| matches(window));
            Ok(found.map(|(at, _)| Value::count(at)).collect())
        }
        (_, Value::String(name)) if let Some(headers) = headers::of(value) => {
            Ok(headers::get(headers, name).unwrap_or_default())
        }
        (_, Value::String(_)) => {
            Err(Exception::error("Cannot index %t with string \"%s\"", &[value, key]))
        }
        _ => Err(Exception::error("Cannot index %t with %t", &[value, key])),
    }
}

/// `.a.b`
pub(super) fn members<'a>(value: &Value<'a>, names: &'a [String]) -> Outcome<'a> {
    if let (Value::Object(Object::Lazy(record, _)), [first, name]) = (value, names)
        && first == "headers"
        && let Some(header) = record.header(name)
    {
        return Ok(header);
    }
    let mut child;
    let mut parent = value;
    let Some((last, others)) = names.split_last() else { return Ok(value.clone()) };
    for name in others {
        child = member(parent, name)?;
        parent = &child;
    }
    member(parent, last)
}

#[inline(always)]
fn member<'a>(value: &Value<'a>, name: &'a str) -> Outcome<'a> {
    match value {
        Value::Object(Object::Parsed(node)) => {
            Ok(node.member(name).map_or(Value::Null, Node::value))
        }
        Value::Object(object) => Ok(object.get(name)?.unwrap_or_default()),
        _ => index(value, &name.into()),
    }
}

/// Returns `None` for NaN and for an index before the start.
fn position(index: f64, len: impl FnOnce() -> usize) -> Option<usize> {
    match index as isize {
        _ if index.is_nan() => None,
        negative @ ..0 => len().checked_add_signed(negative),
        position => Some(position as usize),
    }
}

fn slice_range<'a>(bounds: &Object<'a>, len: usize) -> Outcome<'a, Range<usize>> {
    let len = len as f64;
    let bound = |name, default: f64| match bounds.get(name)? {
        Some(Value::Null) => Ok(default),
        Some(Value::Number(number)) => Ok(match number.to_f64() {
            bound if bound.is_nan() => default,
            bound if bound < 0.0 => (bound + len).max(0.0),
            bound => bound.min(len),
        }),
        _ => Err(Exception::error("Array/string slice indices must be integers", &[])),
    };
    let start = bound("start", 0.0)? as usize;
    let end = bound("end", len)?.ceil() as usize;
    Ok(start..end.max(start))
}

/// Returns the keys of a path that an expression gave as a value.
pub(super) fn keys_of<'a>(path: &Value<'a>) -> Outcome<'a, Vec<Value<'a>>> {
    match path {
        Value::Array(keys) => Ok(keys.items().to_vec()),
        _ => Err(Exception::error("Path must be specified as an array", &[])),
    }
}

pub(super) fn get<'a>(value: &Value<'a>, path: &[Value<'a>]) -> Outcome<'a> {
    path.iter().try_fold(value.clone(), |value, key| index(&value, key))
}

pub(super) fn set<'a>(value: Value<'a>, path: &[Value<'a>], new: Value<'a>) -> Outcome<'a> {
    let Some((key, rest)) = path.split_first() else { return Ok(new) };
    if rest.len() > DEPTH_MAX {
        return Err(too_deep());
    }
    let mut new = Some(new);
    update(value, key, &mut |child| set(child, rest, new.take().unwrap_or_default()))
}

/// Replaces one child. The child is moved out first, so that changing it needs no copy.
fn update<'a>(
    value: Value<'a>,
    key: &Value<'a>,
    change: &mut dyn FnMut(Value<'a>) -> Outcome<'a>,
) -> Outcome<'a> {
    let into_items = |value| match value {
        Value::Array(array) => array.into_items(),
        _ => Items::default(),
    };
    let updated: Value<'a> = match (&value, key) {
        (Value::Object(object), Value::String(name))
            if let Some((record, slot)) = Assigned::open(object, name) =>
        {
            // The members of the copy are then no longer shared.
            drop(value);
            record.update(slot, change)?
        }
        (Value::Object(_) | Value::Null, Value::String(name)) => {
            let mut members = if let Value::Object(object) = value {
                object.into_members()
            } else {
                Members::default()
            };
            let child = members.insert(name.clone(), Value::Null)?;
            members.insert(name.clone(), change(child.unwrap_or_default())?)?;
            members.into()
        }
        (Value::Array(_) | Value::Null, Value::Number(number)) => {
            let mut items = into_items(value);
            let position = writable_position(number.to_f64(), items.len())?;
            let child = items.replace(position, Value::Null);
            items.replace(position, change(child)?);
            items.into()
        }
        (Value::Array(_) | Value::Null, Value::Object(bounds)) => {
            let is_null = value.is_null();
            let items = into_items(value);
            let range = slice_range(bounds, items.len())?;
            let old = if is_null { Value::Null } else { items[range.clone()].to_vec().into() };
            splice(&items, range, &change(old)?)?
        }
        (_, Value::String(name)) if headers::of(&value).is_some() => {
            let mut items = into_items(value);
            let old = headers::get(&items, name).unwrap_or_default();
            headers::set(&mut items, key, change(old)?);
            items.into()
        }
        _ => return Err(update_error(&value, key)),
    };
    updated.within_limits()
}

fn writable_position<'a>(index: f64, len: usize) -> Outcome<'a, usize> {
    match position(index, || len) {
        None if index.is_nan() => {
            Err(Exception::error("Cannot set array element at NaN index", &[]))
        }
        Some(position @ ..ITEMS_MAX) => Ok(position),
        Some(_) => Err(too_large()),
        None => Err(Exception::error("Out of bounds negative array index", &[])),
    }
}

fn splice<'a>(items: &[Value<'a>], range: Range<usize>, new: &Value<'a>) -> Outcome<'a> {
    let Value::Array(new) = new else {
        return Err(Exception::error(
            "A slice of an array can only be assigned another array",
            &[],
        ));
    };
    Ok([&items[..range.start], &new.items(), &items[range.end..]].concat().into())
}

fn update_error<'a>(value: &Value<'a>, key: &Value<'a>) -> Exception<'a> {
    match (index(value, key), value) {
        (Err(error), _) => error,
        (Ok(_), Value::String(_)) => Exception::error("Cannot update string slices", &[]),
        (Ok(_), _) => Exception::error("Cannot update field at %t index of %t", &[key, value]),
    }
}

/// Deletes all paths at once, so that no deletion moves an element that another one names.
pub(super) fn delete<'a>(value: Value<'a>, mut paths: Vec<Vec<Value<'a>>>) -> Outcome<'a> {
    if paths.is_empty() {
        return Ok(value);
    }
    if paths.iter().any(Vec::is_empty) {
        return Ok(Value::Null);
    }
    if paths.iter().any(|path| path.len() > DEPTH_MAX) {
        return Err(too_deep());
    }
    paths.sort_by(|a, b| {
        let mut orderings = a.iter().zip(b).map(|(a, b)| compare_totally(a, b));
        orderings.find(|ordering| ordering.is_ne()).unwrap_or(a.len().cmp(&b.len()))
    });
    delete_sorted(value, &paths, 0)
}

/// The paths agree in their first `level` keys, and are all longer.
fn delete_sorted<'a>(mut value: Value<'a>, paths: &[Vec<Value<'a>>], level: usize) -> Outcome<'a> {
    let mut keys = Vec::new();
    for group in paths.chunk_by(|a, b| compare_totally(&a[level], &b[level]).is_eq()) {
        let key = &group[0][level];
        if group[0].len() == level + 1 {
            keys.push(key);
        } else if !index(&value, key)?.is_null() {
            value = update(value, key, &mut |child| delete_sorted(child, group, level + 1))?;
        }
    }
    if keys.is_empty() { Ok(value) } else { delete_children(value, &keys) }
}

fn delete_children<'a>(value: Value<'a>, keys: &[&Value<'a>]) -> Outcome<'a> {
    match value {
        Value::Null => Ok(Value::Null),
        Value::Object(object) => {
            let mut members = object.into_members();
            for key in keys {
                let invalid = || Exception::error("Cannot delete %t field of object", &[key]);
                members.remove(key.as_str().ok_or_else(invalid)?)?;
            }
            Ok(members.into())
        }
        Value::Array(array) => {
            let mut items = array.into_items();
            let mut flags = vec![false; items.len()];
            for key in keys {
                let range = match key {
                    Value::String(name) if items.are_headers => {
                        for (flag, header) in flags.iter_mut().zip(items.iter()) {
                            *flag |= headers::has_name(header, name);
                        }
                        continue;
                    }
                    Value::Number(number) => {
                        position(number.to_f64(), || items.len()).map_or(0..0, |at| at..at + 1)
                    }
                    Value::Object(bounds) => slice_range(bounds, items.len())?,
                    _ => return Err(Exception::error("Cannot delete %t element of array", &[key])),
                };
                flags.get_mut(range).unwrap_or_default().fill(true);
            }
            items.remove(&flags);
            Ok(items.into())
        }
        _ => Err(Exception::error("Cannot delete fields from %t", &[&value])),
    }
}
