//! Arithmetic, comparison and containment.

use std::cmp::Ordering;

use jaq_core::ops::{Cmp, Math};

use super::dates;
use super::memory::{BYTES_MAX, too_large};
use super::number::Number;
use super::text::Text;
use super::value::exception::{Exception, Outcome};
use super::value::{Object, Value};

pub(super) fn calculate<'a>(left: Value<'a>, operator: Math, right: &Value<'a>) -> Outcome<'a> {
    let result = match (left, operator, right) {
        (Value::Number(a), _, Value::Number(b)) => {
            return a.calculate(operator, b).map(Value::Number).ok_or_else(|| {
                let template = if operator == Math::Div {
                    "%v and %v cannot be divided because the divisor is zero"
                } else {
                    "%v and %v cannot be divided (remainder) because the divisor is zero"
                };
                Exception::error(template, &[&Value::Number(a), right])
            });
        }
        (Value::Null, Math::Add, _) => right.clone(),
        (left, Math::Add, Value::Null) => left,
        (Value::String(a), Math::Add, Value::String(b)) => Value::String(a.append(b)),
        (Value::Array(a), Math::Add, Value::Array(b)) => {
            let mut items = a.into_items();
            for item in b.items().iter() {
                items.push(item.clone());
            }
            items.into()
        }
        (Value::Object(a), Math::Add | Math::Mul, Value::Object(b)) => merge(a, operator, b)?,
        (Value::Array(a), Math::Sub, Value::Array(b)) => {
            let removed = b.items();
            let is_kept = |item: &&Value<'a>| !removed.iter().any(|other| equals(item, other));
            a.items().iter().filter(is_kept).cloned().collect()
        }
        (Value::String(text), Math::Mul, Value::Number(count)) => repeat(&text, count.to_f64())?,
        (Value::Number(count), Math::Mul, Value::String(text)) => repeat(text, count.to_f64())?,
        (Value::String(text), Math::Div, Value::String(separator)) => split(&text, separator),
        (left, ..) => {
            let template = match operator {
                Math::Add => "%v and %v cannot be added",
                Math::Sub => "%v and %v cannot be subtracted",
                Math::Mul => "%v and %v cannot be multiplied",
                Math::Div => "%v and %v cannot be divided",
                Math::Rem => "%v and %v cannot be divided (remainder)",
            };
            return Err(Exception::error(template, &[&left, right]));
        }
    };
    result.within_limits()
}

/// `*` also merges the objects that both sides have under one name.
fn merge<'a>(left: Object<'a>, operator: Math, right: &Object<'a>) -> Outcome<'a> {
    let mut members = left.into_members();
    let added = right.members();
    added.require_readable()?;
    for (name, value) in added.iter() {
        let old = members.insert(name.clone(), value.clone())?;
        if let (Some(Value::Object(old)), Math::Mul, Value::Object(new)) = (old, operator, value) {
            members.insert(name.clone(), merge(old, operator, new)?)?;
        }
    }
    Ok(members.into())
}

fn repeat<'a>(text: &str, count: f64) -> Outcome<'a> {
    if count < 0.0 || count.is_nan() {
        return Ok(Value::Null);
    }
    if text.len().saturating_mul(count as usize) > BYTES_MAX {
        return Err(too_large());
    }
    Ok(text.repeat(count as usize).into())
}

pub(super) fn split<'a>(text: &Text<'a>, separator: &str) -> Value<'a> {
    if text.is_empty() {
        return Vec::new().into();
    }
    let piece = |start: usize, len: usize| Value::String(text.slice(start..start + len));
    if separator.is_empty() {
        return text.char_indices().map(|(start, c)| piece(start, c.len_utf8())).collect();
    }
    let start_of = |part: &str| part.as_ptr().addr() - text.as_ptr().addr();
    text.split(separator).map(|part| piece(start_of(part), part.len())).collect()
}

pub(super) fn test<'a>(left: &Value<'a>, operator: Cmp, right: &Value<'a>) -> Outcome<'a, bool> {
    let is_wanted: fn(Ordering) -> bool = match operator {
        Cmp::Eq => Ordering::is_eq,
        Cmp::Ne => Ordering::is_ne,
        Cmp::Lt => Ordering::is_lt,
        Cmp::Le => Ordering::is_le,
        Cmp::Gt => Ordering::is_gt,
        Cmp::Ge => Ordering::is_ge,
    };
    let by_time = match (left, right) {
        // In jq every string is greater than every number, so a filter would select all or nothing.
        (Value::String(_), Value::Number(_)) | (Value::Number(_), Value::String(_))
            if !matches!(operator, Cmp::Eq | Cmp::Ne) =>
        {
            let template = "cannot order %v against %v; convert the string with tonumber, or a \
                 time with fromdate";
            return Err(Exception::fatal(template, &[left, right]));
        }
        (Value::String(a), Value::String(b)) => dates::compare(a, b),
        _ => None,
    };
    Ok(is_wanted(by_time.unwrap_or_else(|| compare(left, right))))
}

pub(super) fn equals(left: &Value<'_>, right: &Value<'_>) -> bool {
    match (left, right) {
        (Value::String(a), Value::String(b)) => **a == **b,
        _ => compare(left, right).is_eq(),
    }
}

pub(super) fn compare(left: &Value<'_>, right: &Value<'_>) -> Ordering {
    compare_by(left, right, |a, b| a.compare(b))
}

/// Like [`compare`], but a total order, which sorting needs.
pub(super) fn compare_totally(left: &Value<'_>, right: &Value<'_>) -> Ordering {
    compare_by(left, right, |a, b| a.compare_totally(b))
}

fn compare_by(
    left: &Value<'_>,
    right: &Value<'_>,
    numbers: fn(&Number<'_>, &Number<'_>) -> Ordering,
) -> Ordering {
    match (left, right) {
        (Value::Number(a), Value::Number(b)) => numbers(a, b),
        (Value::String(a), Value::String(b)) => str::cmp(a, b),
        (Value::Array(a), Value::Array(b)) => {
            let a = a.items();
            let b = b.items();
            for (a, b) in a.iter().zip(b.iter()) {
                let ordering = compare_by(a, b, numbers);
                if ordering.is_ne() {
                    return ordering;
                }
            }
            a.len().cmp(&b.len())
        }
        (Value::Object(a), Value::Object(b)) => {
            let a = a.members();
            let b = b.members();
            let a = a.sorted();
            let b = b.sorted();
            let mut ordering =
                a.iter().map(|(name, _)| &***name).cmp(b.iter().map(|(name, _)| &***name));
            for (a, b) in a.iter().zip(&b) {
                if ordering.is_ne() {
                    break;
                }
                ordering = compare_by(a.1, b.1, numbers);
            }
            ordering
        }
        _ => rank(left).cmp(&rank(right)),
    }
}

fn rank(value: &Value<'_>) -> u8 {
    match value {
        Value::Null => 0,
        Value::Bool(false) => 1,
        Value::Bool(true) => 2,
        Value::Number(_) => 3,
        Value::String(_) => 4,
        Value::Array(_) => 5,
        Value::Object(_) => 6,
    }
}

pub(super) fn contains<'a>(whole: &Value<'a>, part: &Value<'a>) -> Outcome<'a, bool> {
    if rank(whole) != rank(part) {
        let template = "%v and %v cannot have their containment checked";
        return Err(Exception::error(template, &[whole, part]));
    }
    includes(whole, part)
}

fn includes<'a>(whole: &Value<'a>, part: &Value<'a>) -> Outcome<'a, bool> {
    match (whole, part) {
        (Value::String(whole), Value::String(part)) => Ok(whole.contains(&**part)),
        (Value::Array(whole), Value::Array(parts)) => {
            let items = whole.items();
            'parts: for part in parts.items().iter() {
                for item in items.iter() {
                    if includes(item, part)? {
                        continue 'parts;
                    }
                }
                return Ok(false);
            }
            Ok(true)
        }
        (Value::Object(whole), Value::Object(parts)) => {
            for (name, part) in parts.members().iter() {
                match whole.get(name)? {
                    Some(member) if includes(&member, part)? => {}
                    _ => return Ok(false),
                }
            }
            Ok(true)
        }
        _ => Ok(equals(whole, part)),
    }
}

/// Returns whether `part` equals `whole` or a value that is nested in it.
pub(super) fn is_part_of<'a>(part: &Value<'a>, whole: &Value<'a>) -> bool {
    if part.is(whole) || equals(part, whole) {
        return true;
    }
    match whole {
        Value::Array(array) => array.items().iter().any(|item| is_part_of(part, item)),
        Value::Object(object) => {
            object.members().iter().any(|(_, member)| is_part_of(part, member))
        }
        _ => false,
    }
}
