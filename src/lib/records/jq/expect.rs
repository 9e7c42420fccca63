//! Fails a comparison whose field only looks like the other side, such as `"1" == 1`. jq says that
//! they differ, so a filter would find nothing.

use super::syntax::{Term, literal_text};
use super::value::exception::{Exception, Outcome};
use super::value::{Builtin, Value};
use crate::schema::Decimal;

/// The year 5138 in seconds, and 1973 in milliseconds.
const SECONDS_MAX: f64 = 1e11;

/// What a field is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expected {
    Number,
    Boolean,
    /// A string that spells a number.
    Numeral,
    /// `"true"` or `"false"`.
    Truth,
    /// A time in seconds.
    Seconds,
}

impl Expected {
    /// Returns `None` unless the term is a literal that another type can look like.
    pub fn like(term: &Term<'_>) -> Option<Expected> {
        match term {
            Term::Num(_) => Some(Expected::Number),
            Term::Neg(inner) if matches!(**inner, Term::Num(_)) => Some(Expected::Number),
            Term::Call("true" | "false", _) => Some(Expected::Boolean),
            _ => match literal_text(term)? {
                "true" | "false" => Some(Expected::Truth),
                text => Decimal::parse(text).map(|_| Expected::Numeral),
            },
        }
    }

    /// Returns whether this expectation fails on what the other expects.
    pub fn excludes(self, other: Expected) -> bool {
        let is_pair = |a, b| [self, other] == [a, b] || [self, other] == [b, a];
        is_pair(Expected::Number, Expected::Numeral) || is_pair(Expected::Boolean, Expected::Truth)
    }

    /// Returns the filter that passes the field on, or fails.
    pub fn check(self) -> Builtin {
        match self {
            Expected::Number => |field, _| match field.as_str() {
                Some(text) if Decimal::parse(text).is_some() => fail(
                    "cannot compare %v with a number; convert the string with tonumber",
                    &field,
                ),
                Some(_) | None => unless_binary(field),
            },
            Expected::Numeral => |field, _| match field {
                Value::Number(_) => fail(
                    "cannot compare %v with a string; remove the quotes, or use tostring",
                    &field,
                ),
                _ => unless_binary(field),
            },
            Expected::Boolean => |field, _| match field.as_str() {
                Some(text) if ["true", "false"].iter().any(|it| it.eq_ignore_ascii_case(text)) => {
                    fail("cannot compare %v with a boolean; compare it with a string", &field)
                }
                Some(_) | None => Ok(field),
            },
            Expected::Truth => |field, _| match field {
                Value::Bool(_) => {
                    fail("cannot compare %v with a string; remove the quotes", &field)
                }
                _ => Ok(field),
            },
            Expected::Seconds => |field, _| match field.as_f64() {
                Some(time) if time >= SECONDS_MAX => {
                    fail("%v meets a time in seconds; divide milliseconds by 1000", &field)
                }
                Some(_) | None => Ok(field),
            },
        }
    }
}

/// A small big-endian number is valid UTF-8.
fn unless_binary(field: Value<'_>) -> Outcome<'_> {
    match field.as_str() {
        Some(text) if matches!(text.len(), 4 | 8) && text.starts_with('\0') => {
            fail("%v is a binary number; decode it with -s, as in -s key=int64", &field)
        }
        Some(_) | None => Ok(field),
    }
}

fn fail<'a>(template: &'static str, field: &Value<'a>) -> Outcome<'a> {
    Err(Exception::fatal(template, &[field]))
}
