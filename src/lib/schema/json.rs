//! A JSON tree that keeps the order of keys and the digits of numbers, both of which
//! `serde_json::Value` loses.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Error as _, IgnoredAny};

use super::error::excerpt;
use super::swar::unescaped_len;
use super::{DataError, SchemaError};
use crate::types::text::trim_boms;

/// The deepest nesting of a document or an Avro value.
pub(super) const DEPTH_MAX: usize = 256;

/// The room for the members of a record, with which few must be moved to a larger list.
const ROOT_MEMBERS: usize = 16;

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
        Tokens::document(text).or_else(|invalid| {
            // A syntax error comes first, and `serde_json` says what and where it is.
            serde_json::from_str::<IgnoredAny>(text)?;
            Err(match invalid {
                Invalid::Syntax => serde_json::Error::custom("invalid syntax"),
                Invalid::String(error) => error,
                Invalid::TooDeep => {
                    serde_json::Error::custom(format!("nested more than {DEPTH_MAX} levels deep"))
                }
            })
        })
    }

    /// Like [`Json::parse`], for text that often is not JSON.
    pub fn try_parse(text: &'a str) -> Option<Json<'a>> {
        Tokens::document(text).ok()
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

/// A document, which is checked as it is read.
struct Tokens<'a> {
    text: &'a str,
    at: usize,
}

enum Invalid {
    Syntax,
    String(serde_json::Error),
    TooDeep,
}

impl<'a> Tokens<'a> {
    fn document(text: &'a str) -> Result<Json<'a>, Invalid> {
        let mut tokens = Tokens { text, at: 0 };
        let value = tokens.value(0)?;
        if tokens.peek().is_some() { Err(Invalid::Syntax) } else { Ok(value) }
    }

    #[inline(always)]
    fn value(&mut self, depth: usize) -> Result<Json<'a>, Invalid> {
        if depth > DEPTH_MAX {
            return Err(Invalid::TooDeep);
        }
        match self.peek() {
            Some(b'"') => self.string().map(Json::String),
            Some(b'{') => self.object(depth),
            Some(b'[') => self.array(depth),
            Some(b'n') => self.word("null", Json::Null),
            Some(b't') => self.word("true", Json::Bool(true)),
            Some(b'f') => self.word("false", Json::Bool(false)),
            _ => self.number().map(Json::Number),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Json<'a>, Invalid> {
        self.require(b'[')?;
        let mut items = Vec::new();
        while !self.skip(b']') {
            if !items.is_empty() {
                self.require(b',')?;
            }
            items.push(self.value(depth + 1)?);
        }
        Ok(Json::Array(items))
    }

    fn object(&mut self, depth: usize) -> Result<Json<'a>, Invalid> {
        self.require(b'{')?;
        let mut members = Vec::with_capacity(if depth == 0 { ROOT_MEMBERS } else { 0 });
        while !self.skip(b'}') {
            if !members.is_empty() {
                self.require(b',')?;
            }
            let key = self.string()?;
            self.require(b':')?;
            members.push((key, self.value(depth + 1)?));
        }
        Ok(Json::Object(members))
    }

    #[inline(always)]
    fn string(&mut self) -> Result<Cow<'a, str>, Invalid> {
        self.require(b'"')?;
        let text = self.text;
        let start = self.at;
        let rest = &text.as_bytes()[start..];
        let len = unescaped_len(rest);
        if rest.get(len) == Some(&b'"') {
            self.at += len + 1;
            return Ok(Cow::Borrowed(&text[start..start + len]));
        }
        let token = &text[start - 1..];
        let token = &token[..string_len(token.as_bytes())];
        self.at += token.len() - 1;
        serde_json::from_str(token).map(Cow::Owned).map_err(Invalid::String)
    }

    fn number(&mut self) -> Result<&'a str, Invalid> {
        let start = self.at;
        self.skip_one_of(b"-");
        if !self.skip_one_of(b"0") {
            self.digits()?;
        }
        if self.skip_one_of(b".") {
            self.digits()?;
        }
        if self.skip_one_of(b"eE") {
            self.skip_one_of(b"+-");
            self.digits()?;
        }
        Ok(&self.text[start..self.at])
    }

    fn digits(&mut self) -> Result<(), Invalid> {
        let count = self.rest().iter().take_while(|byte| byte.is_ascii_digit()).count();
        self.at += count;
        if count == 0 { Err(Invalid::Syntax) } else { Ok(()) }
    }

    fn word(&mut self, word: &str, value: Json<'a>) -> Result<Json<'a>, Invalid> {
        if !self.rest().starts_with(word.as_bytes()) {
            return Err(Invalid::Syntax);
        }
        self.at += word.len();
        Ok(value)
    }

    /// Skips whitespace, and returns the next byte.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.at) {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.at += 1,
                next => return next.copied(),
            }
        }
    }

    /// Skips whitespace, and then `mark` if it is next.
    #[inline(always)]
    fn skip(&mut self, mark: u8) -> bool {
        let is_next = self.peek() == Some(mark);
        self.at += usize::from(is_next);
        is_next
    }

    #[inline(always)]
    fn require(&mut self, mark: u8) -> Result<(), Invalid> {
        if self.skip(mark) { Ok(()) } else { Err(Invalid::Syntax) }
    }

    #[inline(always)]
    fn skip_one_of(&mut self, bytes: &[u8]) -> bool {
        let is_next = self.rest().first().is_some_and(|next| bytes.contains(next));
        self.at += usize::from(is_next);
        is_next
    }

    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_syntax_is_that_of_serde_json() {
        let pieces = [
            "{", "}", "[", "]", "\"", "\"é\"", "\"k\":", "\"\\n\"", ":", ",", "0", "1", "-", "+",
            ".", "e", "\\", "\n", " ", "\x0c", "null", "true", "false", "[1,", "{\"a\":1",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..100_000 {
            let count = random.usize(..7);
            let text: String = (0..count).map(|_| pieces[random.usize(..pieces.len())]).collect();
            let error = serde_json::from_str::<IgnoredAny>(&text).err().map(|it| it.to_string());
            let parsed = Json::parse(&text).map_err(|error| error.to_string());
            assert_eq!(parsed.as_ref().err(), error.as_ref(), "{text:?}");
            if let Ok(parsed) = parsed {
                let value = |text: &str| serde_json::from_str::<Value>(text).ok();
                assert_eq!(value(&parsed.to_text()), value(&text), "{text:?}");
            }
        }
    }
}
