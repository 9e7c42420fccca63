//! A JSON tree that keeps the order of keys and the digits of numbers, both of which
//! `serde_json::Value` loses.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Error as _, IgnoredAny};

use super::error::excerpt;
use super::{DataError, SchemaError};
use crate::types::text::trim_boms;

/// The deepest nesting of a document or an Avro value.
pub(super) const DEPTH_MAX: usize = 256;

pub(super) type Member<'a> = (Cow<'a, str>, Json<'a>);

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Json<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Vec<Member<'a>>),
}

impl<'a> Json<'a> {
    pub fn parse(text: &'a str) -> serde_json::Result<Json<'a>> {
        serde_json::from_str::<IgnoredAny>(text)?;
        Tokens(text).value(0)
    }

    pub fn parse_schema(text: &'a str) -> Result<Json<'a>, SchemaError> {
        Json::parse(trim_boms(text))
            .map_err(|error| SchemaError::new(format!("invalid JSON: {error}")))
    }

    pub fn parse_data(bytes: &'a [u8]) -> Result<Json<'a>, DataError> {
        Json::parse(str::from_utf8(bytes).map_err(malformed)?).map_err(malformed)
    }

    /// Returns a member of an object. The last of several with the same key wins.
    pub fn get(&self, key: &str) -> Option<&Json<'a>> {
        self.members().iter().rfind(|(name, _)| name == key).map(|(_, value)| value)
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    pub fn as_usize(&self) -> Option<usize> {
        if let Json::Number(text) = self { text.parse().ok() } else { None }
    }

    /// Returns the members of an object, and none for other values.
    pub fn members(&self) -> &[Member<'a>] {
        if let Json::Object(members) = self { members } else { &[] }
    }

    /// Sorts the keys of all objects.
    pub fn sort(&mut self) {
        if let Json::Array(items) = self {
            for item in items {
                item.sort();
            }
        } else if let Json::Object(members) = self {
            members.sort_by(|a, b| a.0.cmp(&b.0));
            for (_, value) in members {
                value.sort();
            }
        }
    }

    /// Describes the value for an error message.
    pub fn describe(&self) -> String {
        match self {
            Json::Null | Json::Bool(_) => self.to_text(),
            Json::Number(text) => excerpt(text),
            Json::String(text) => format!("{:?}", excerpt(text)),
            Json::Array(_) => "an array".to_owned(),
            Json::Object(_) => "an object".to_owned(),
        }
    }

    /// Returns the value as JSON without whitespace.
    pub fn to_text(&self) -> String {
        let mut out = Vec::new();
        self.write(&mut out);
        String::from_utf8(out).expect("all parts are UTF-8")
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Json::Null => out.extend_from_slice(b"null"),
            Json::Bool(value) => write_scalar(value, out),
            Json::Number(text) => out.extend_from_slice(text.as_bytes()),
            Json::String(text) => write_scalar(&**text, out),
            Json::Array(items) => {
                out.push(b'[');
                for item in items {
                    item.write(out);
                    out.push(b',');
                }
                close(b']', out);
            }
            Json::Object(members) => {
                out.push(b'{');
                for (key, value) in members {
                    write_scalar(&**key, out);
                    out.push(b':');
                    value.write(out);
                    out.push(b',');
                }
                close(b'}', out);
            }
        }
    }
}

/// Converts a syntax error in a record.
pub(super) fn malformed(error: impl fmt::Display) -> DataError {
    DataError::new("JSON", format!("invalid input ({error})"))
}

/// Parses a CSV cell as spreadsheets and databases export booleans.
pub(super) fn boolean_cell(cell: &str) -> Option<bool> {
    match cell.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Some(true),
        "false" | "f" | "0" => Some(false),
        _ => None,
    }
}

pub(super) fn write_scalar(value: impl serde::Serialize, out: &mut Vec<u8>) {
    serde_json::to_writer(out, &value).expect("writing a scalar to memory cannot fail");
}

/// Replaces invalid UTF-8 with U+FFFD. For valid text, it is faster than `from_utf8_lossy` alone.
#[inline]
pub(super) fn lossy_text(bytes: &[u8]) -> Cow<'_, str> {
    str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

/// Ends an array or an object whose elements were each written with a trailing comma.
pub(super) fn close(bracket: u8, out: &mut Vec<u8>) {
    out.pop_if(|last| *last == b',');
    out.push(bracket);
}

/// Appends valid JSON without the whitespace between its tokens.
pub(super) fn write_compact(mut json: &[u8], out: &mut Vec<u8>) {
    while let Some(first) = json.first() {
        let (token, rest) = json.split_at(if *first == b'"' { string_len(json) } else { 1 });
        if !first.is_ascii_whitespace() {
            out.extend_from_slice(token);
        }
        json = rest;
    }
}

/// Replaces `//` and `/* */` comments with spaces, which keeps the line numbers of errors. Avro's
/// Java parser allows comments.
pub(crate) fn without_comments(mut text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    while let Some(at) = text.find(['"', '/']) {
        let (before, rest) = text.split_at(at);
        let (len, is_comment) = match rest.as_bytes() {
            [b'"', ..] => (string_len(rest.as_bytes()), false),
            [_, b'/', ..] => (rest.find(['\n', '\r']).unwrap_or(rest.len()), true),
            [_, b'*', ..] => {
                rest[2..].find("*/").map_or((rest.len(), false), |end| (end + 4, true))
            }
            _ => (1, false),
        };
        out += before;
        out.extend(rest[..len].chars().map(|c| if is_comment && c != '\n' { ' ' } else { c }));
        text = &rest[len..];
    }
    out + text
}

/// Returns the length of the string token at the start of `json`, with its quotes.
fn string_len(json: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = json.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    json.len()
}

/// The rest of a document whose syntax `serde_json` has checked.
struct Tokens<'a>(&'a str);

impl<'a> Tokens<'a> {
    fn value(&mut self, depth: usize) -> serde_json::Result<Json<'a>> {
        if depth > DEPTH_MAX {
            return Err(serde_json::Error::custom(format!(
                "nested more than {DEPTH_MAX} levels deep"
            )));
        }

        if self.skip('[') {
            let mut items = Vec::new();
            while !self.skip(']') {
                items.push(self.value(depth + 1)?);
            }
            return Ok(Json::Array(items));
        }
        if self.skip('{') {
            let mut members = Vec::new();
            while !self.skip('}') {
                let key = self.string()?;
                let value = self.value(depth + 1)?;
                members.push((key, value));
            }
            return Ok(Json::Object(members));
        }
        if self.0.starts_with('"') {
            return self.string().map(Json::String);
        }

        let len = self.0.find([',', ']', '}']).unwrap_or(self.0.len());
        let token = self.take(len);
        Ok(match token.trim_ascii_end() {
            "null" => Json::Null,
            "true" => Json::Bool(true),
            "false" => Json::Bool(false),
            number => Json::Number(number),
        })
    }

    fn string(&mut self) -> serde_json::Result<Cow<'a, str>> {
        let token = self.take(string_len(self.0.as_bytes()));
        if token.contains('\\') {
            serde_json::from_str(token).map(Cow::Owned)
        } else {
            Ok(Cow::Borrowed(token.trim_matches('"')))
        }
    }

    /// Skips separators, and then `bracket` if it is next.
    fn skip(&mut self, bracket: char) -> bool {
        self.0 = self.0.trim_start_matches(|c| matches!(c, '\t'..=' ' | ',' | ':'));
        let Some(rest) = self.0.strip_prefix(bracket) else { return false };
        self.0 = rest;
        true
    }

    fn take(&mut self, len: usize) -> &'a str {
        let (token, rest) = self.0.split_at(len);
        self.0 = rest;
        token
    }
}
