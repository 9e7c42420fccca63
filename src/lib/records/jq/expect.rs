//! Recognizes a field that only looks like the other side of a comparison, as in `"1" == 1`. jq says
//! that they differ, so a filter would find nothing.

use std::fmt;

use super::syntax::{Term, literal_text};
use super::usage::Step;
use super::value::Value;
use crate::schema::Decimal;

/// The year 5138 in seconds, and 1973 in milliseconds.
const SECONDS_MAX: f64 = 1e11;

/// A field that is compared with something of a known type.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Expectation {
    pub place: Vec<Step>,
    pub expected: Expected,
}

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

    pub fn is_met_by(self, field: &Value<'_>) -> bool {
        match self {
            Expected::Number => matches!(field, Value::Number(_)),
            Expected::Boolean => matches!(field, Value::Bool(_)),
            Expected::Numeral | Expected::Truth => field.as_str().is_some_and(|it| !is_binary(it)),
            Expected::Seconds => field.as_f64().is_some_and(|time| time < SECONDS_MAX),
        }
    }

    /// If the field only looks like what is expected, returns what it is, and a hint.
    pub fn mismatch(self, field: &Value<'_>) -> Option<(&'static str, &'static str)> {
        let is_truth =
            |text: &str| ["true", "false"].iter().any(|it| it.eq_ignore_ascii_case(text));
        Some(match (self, field) {
            (Expected::Number | Expected::Numeral, Value::String(text)) if is_binary(text) => {
                ("a binary number", "decode it with -s, as in -s key=int64")
            }
            (Expected::Number, Value::String(text)) if Decimal::parse(text).is_some() => {
                ("a string", "convert it with tonumber")
            }
            (Expected::Boolean, Value::String(text)) if is_truth(text) => {
                ("a string", "compare it with a string")
            }
            (Expected::Numeral, Value::Number(_)) => ("a number", "remove the quotes"),
            (Expected::Truth, Value::Bool(_)) => ("a boolean", "remove the quotes"),
            (Expected::Seconds, Value::Number(_)) if !self.is_met_by(field) => {
                ("in milliseconds", "divide milliseconds by 1000")
            }
            _ => return None,
        })
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Expected::Number => "a number",
            Expected::Boolean => "a boolean",
            Expected::Numeral | Expected::Truth => "a string",
            Expected::Seconds => "a time in seconds",
        })
    }
}

/// A small big-endian number is valid UTF-8.
fn is_binary(text: &str) -> bool {
    matches!(text.len(), 4 | 8) && text.starts_with('\0')
}
