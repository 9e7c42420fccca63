//! Validates and navigates JSON text (RFC 8259) in place, without building a tree.
//!
//! Unlike `serde_json`, the scanner never allocates, and it accepts strings that are not UTF-8,
//! which kcat writes.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use serde::de::{Deserializer, Visitor};

use crate::schema::swar::{special_bytes, unescaped_len};

/// The maximum nesting of arrays and objects.
const DEPTH_MAX: usize = 512;

/// Why the input does not start with a JSON value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SyntaxError {
    #[error("unexpected end of input")]
    Incomplete,
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("nested deeper than {DEPTH_MAX} levels")]
    TooDeep,
}

/// Learns the positions of values, in the order of the text. `name` is that of the quoted name of
/// an object's member, and is empty for other values.
pub(super) trait Observer {
    fn scalar(&mut self, _name: Range<usize>, _value: Range<usize>) {}
    fn open(&mut self, _name: Range<usize>, _start: usize) {}
    fn close(&mut self, _end: usize) {}
}

impl Observer for () {}

/// A cursor over JSON text.
#[derive(Clone, Copy)]
pub(super) struct Scanner<'a> {
    input: &'a [u8],
    /// The position after the last value, or of the error.
    pub at: usize,
    /// Whether there was whitespace between tokens.
    pub has_whitespace: bool,
    /// Whether a string had an escape sequence.
    pub has_escapes: bool,
}

impl<'a> Scanner<'a> {
    pub fn new(input: &'a [u8]) -> Scanner<'a> {
        Scanner { input, at: 0, has_whitespace: false, has_escapes: false }
    }

    /// Returns the text of the next value. A number at the end of the input counts as complete.
    pub fn value(&mut self) -> Result<&'a [u8], SyntaxError> {
        self.next_token()?;
        let start = self.at;
        self.skip_value(0)?;
        Ok(&self.input[start..self.at])
    }

    /// Moves past a member's name and colon, and returns the position of the quoted name.
    #[inline(always)]
    fn member_name(&mut self) -> Result<Range<usize>, SyntaxError> {
        if self.peek()? != b'"' {
            self.next_token()?;
        }
        let start = self.at;
        self.skip_string()?;
        let name = start..self.at;
        if self.accept(|byte| byte == b':') {
            return Ok(name);
        }
        self.next_token()?;
        self.require("a colon", |byte| byte == b':')?;
        Ok(name)
    }

    /// Skips whitespace, and returns whether nothing follows it.
    pub fn is_at_end(&mut self) -> bool {
        self.next_token().is_err()
    }

    #[inline(always)]
    fn peek(&self) -> Result<u8, SyntaxError> {
        self.input.get(self.at).copied().ok_or(SyntaxError::Incomplete)
    }

    /// Skips whitespace and returns the next byte without consuming it.
    #[inline(always)]
    pub fn next_token(&mut self) -> Result<u8, SyntaxError> {
        loop {
            let byte = self.peek()?;
            if byte > b' ' || !is_whitespace(byte) {
                return Ok(byte);
            }
            self.has_whitespace = true;
            self.at += 1;
        }
    }

    #[inline(always)]
    fn accept(&mut self, wanted: impl Fn(u8) -> bool) -> bool {
        let found = self.peek().is_ok_and(wanted);
        if found {
            self.at += 1;
        }
        found
    }

    #[inline(always)]
    fn require(
        &mut self,
        what: &'static str,
        wanted: impl Fn(u8) -> bool,
    ) -> Result<(), SyntaxError> {
        self.peek()?;
        if self.accept(wanted) { Ok(()) } else { Err(SyntaxError::Expected(what)) }
    }

    /// Moves past a value that is nested in `depth` arrays and objects.
    pub fn skip_value(&mut self, depth: usize) -> Result<(), SyntaxError> {
        self.visit_value(depth, &mut ())
    }

    /// Like [`Scanner::skip_value`], and reports the value and each one in it to `observer`.
    #[inline(never)]
    pub fn visit_value(
        &mut self,
        depth: usize,
        observer: &mut impl Observer,
    ) -> Result<(), SyntaxError> {
        // A copy whose address nothing takes stays in registers.
        let mut scanner = *self;
        let result = scanner.walk(DEPTH_MAX - depth, observer);
        *self = scanner;
        result
    }

    #[inline(always)]
    fn walk(&mut self, depth_max: usize, observer: &mut impl Observer) -> Result<(), SyntaxError> {
        // For each open bracket, whether the one around it is that of an object.
        let mut outer_objects = [0_u64; DEPTH_MAX / 64];
        let mut depth = 0;
        let mut is_in_object = false;
        loop {
            let name = if is_in_object { self.member_name()? } else { 0..0 };
            let first = self.next_token()?;
            let start = self.at;
            if matches!(first, b'{' | b'[') {
                if depth == depth_max {
                    return Err(SyntaxError::TooDeep);
                }
                let word = &mut outer_objects[depth / 64];
                *word = *word << 1 | u64::from(is_in_object);
                depth += 1;
                is_in_object = first == b'{';
                observer.open(name, start);
                self.at += 1;
                if self.next_token()? != if is_in_object { b'}' } else { b']' } {
                    continue;
                }
            } else {
                self.skip_scalar(first)?;
                observer.scalar(name, start..self.at);
            }

            loop {
                if depth == 0 {
                    return Ok(());
                }
                if self.next_token()? == b',' {
                    self.at += 1;
                    break;
                }
                let close = if is_in_object { b'}' } else { b']' };
                self.require("a comma or a closing bracket", |byte| byte == close)?;
                observer.close(self.at);
                depth -= 1;
                let word = &mut outer_objects[depth / 64];
                is_in_object = *word & 1 == 1;
                *word >>= 1;
            }
        }
    }

    #[inline(always)]
    fn skip_scalar(&mut self, first: u8) -> Result<(), SyntaxError> {
        if first == b'"' {
            return self.skip_string();
        }
        match first {
            b'-' | b'0'..=b'9' => self.skip_number(),
            b't' => self.skip_literal("true"),
            b'f' => self.skip_literal("false"),
            b'N' | b'I' | b'/' => {
                Err(SyntaxError::Expected("a value (JSON has no NaN, Infinity or comments)"))
            }
            _ => self.skip_literal("null"),
        }
    }

    #[inline(always)] // most strings are short and have no escapes
    fn skip_string(&mut self) -> Result<(), SyntaxError> {
        self.require("a name in double quotes", |byte| byte == b'"')?;
        self.skip_unescaped();
        if self.accept(|byte| byte == b'"') {
            return Ok(());
        }
        let mut scanner = *self;
        let result = scanner.skip_escaped_string();
        self.at = scanner.at;
        self.has_escapes = true;
        result
    }

    #[inline(always)]
    fn skip_unescaped(&mut self) {
        const SHORT_STRING_WORDS: usize = 4;
        for _ in 0..SHORT_STRING_WORDS {
            let word = self.input.get(self.at..self.at + 8).and_then(<[u8]>::first_chunk);
            let Some(word) = word else { break };
            let found = special_bytes(u64::from_le_bytes(*word));
            if found != 0 {
                self.at += found.trailing_zeros() as usize / 8;
                return;
            }
            self.at += 8;
        }
        self.at += long_unescaped_len(&self.input[self.at..]);
    }

    /// Moves past the rest of a string, from its first escape sequence.
    #[inline(never)]
    fn skip_escaped_string(&mut self) -> Result<(), SyntaxError> {
        while self.accept(|byte| byte == b'\\') {
            if self.accept(|byte| byte == b'u') {
                for _ in 0..4 {
                    self.require("a hex digit", |byte| byte.is_ascii_hexdigit())?;
                }
            } else {
                self.require("an escape sequence", |byte| b"\"\\/bfnrt".contains(&byte))?;
            }
            self.skip_unescaped();
        }
        self.require("a closing quote", |byte| byte == b'"')
    }

    #[inline(always)]
    fn skip_number(&mut self) -> Result<(), SyntaxError> {
        self.accept(|byte| byte == b'-');
        if !self.accept(|byte| byte == b'0') {
            self.skip_digits()?;
        }
        if self.accept(|byte| byte == b'.') {
            self.skip_digits()?;
        }
        if self.accept(|byte| matches!(byte, b'e' | b'E')) {
            self.accept(|byte| matches!(byte, b'+' | b'-'));
            self.skip_digits()?;
        }
        Ok(())
    }

    #[inline(always)]
    fn skip_digits(&mut self) -> Result<(), SyntaxError> {
        self.require("a digit", |byte| byte.is_ascii_digit())?;
        while self.accept(|byte| byte.is_ascii_digit()) {}
        Ok(())
    }

    #[inline(always)]
    fn skip_literal(&mut self, literal: &str) -> Result<(), SyntaxError> {
        for expected in literal.bytes() {
            self.require("a value", |byte| byte == expected)?;
        }
        Ok(())
    }
}

#[inline]
pub(super) fn is_whitespace(byte: u8) -> bool {
    matches!(byte, b' ' | b'\n' | b'\r' | b'\t')
}

/// Like [`unescaped_len`], but faster if the result is large.
#[inline(never)]
fn long_unescaped_len(bytes: &[u8]) -> usize {
    const BLOCK_LEN: usize = 32;
    let is_special = |byte: u8| (byte < b' ') | (byte == b'"') | (byte == b'\\');
    // Without an early exit, the compiler tests a block with vector instructions.
    let is_plain =
        |block: &&[u8; BLOCK_LEN]| !block.iter().fold(false, |any, byte| any | is_special(*byte));
    let len = bytes.as_chunks().0.iter().take_while(is_plain).count() * BLOCK_LEN;
    len + unescaped_len(&bytes[len..])
}

/// Like [`str::from_utf8`], but long input is validated with vector instructions.
#[inline]
pub(super) fn as_utf8(bytes: &[u8]) -> Option<&str> {
    match encoding_rs::UTF_8.decode_without_bom_handling_and_without_replacement(bytes)? {
        Cow::Borrowed(text) => Some(text),
        Cow::Owned(_) => str::from_utf8(bytes).ok(),
    }
}

/// Returns whether `bytes` is exactly one JSON value in UTF-8.
pub fn is_valid(bytes: &[u8]) -> bool {
    let mut scanner = Scanner::new(bytes);
    scanner.value().is_ok() && scanner.is_at_end() && as_utf8(bytes).is_some()
}

/// Splits valid JSON into scalars and single punctuation or whitespace bytes.
pub fn tokens(mut json: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let len = match json.first()? {
            b'"' | b'-' | b'0'..=b'9' | b't' | b'f' | b'n' => {
                Scanner::new(json).value().ok()?.len()
            }
            _ => 1,
        };
        json.split_off(..len)
    })
}

/// Appends valid JSON without whitespace. Numbers, escapes and key order stay as written.
pub(super) fn write_compact(out: &mut Vec<u8>, json: &[u8]) {
    for token in tokens(json) {
        match token {
            [byte] if is_whitespace(*byte) => {}
            [byte] => out.push(*byte),
            _ => out.extend_from_slice(token),
        }
    }
}

/// Returns the elements of a valid array, or the alternating names and values of a valid object.
pub(super) fn children(json: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut scanner = Scanner::new(json);
    std::iter::from_fn(move || {
        scanner.next_token().ok()?;
        let has_next = scanner.accept(|byte| matches!(byte, b'{' | b'[' | b',' | b':'));
        if !has_next {
            return None;
        }
        scanner.value().ok()
    })
}

/// Returns the decoded names and the raw values of a valid object. A name with an unpaired
/// surrogate stays as written.
pub(super) fn members(json: &[u8]) -> impl Iterator<Item = (Cow<'_, [u8]>, &[u8])> {
    let mut children = children(json);
    std::iter::from_fn(move || {
        let name = children.next()?;
        Some((content(name).ok().flatten().unwrap_or(Cow::Borrowed(name)), children.next()?))
    })
}

/// Looks up a path such as `items.0.id` in valid JSON. A name may itself contain dots. The first
/// match wins.
pub(super) fn find<'a>(json: &'a [u8], path: &str) -> Option<&'a [u8]> {
    let descend = |value, rest: &str| {
        if rest.is_empty() { Some(value) } else { find(value, rest.strip_prefix('.')?) }
    };
    match json.first()? {
        b'{' => members(json)
            .filter(|(name, _)| path.as_bytes().starts_with(name))
            .find_map(|(name, value)| descend(value, path.get(name.len()..)?)),
        b'[' => {
            let (index, rest) = path.split_at(path.find('.').unwrap_or(path.len()));
            descend(children(json).nth(index.parse().ok()?)?, rest)
        }
        _ => None,
    }
}

/// Decodes a valid value. A string gives its content, null gives `None`, and any other value gives
/// its JSON text.
pub(super) fn content(json: &[u8]) -> Result<Option<Cow<'_, [u8]>>, &'static str> {
    let unescaped = match json {
        b"null" => return Ok(None),
        [b'"', inner @ .., b'"'] if unescaped_len(inner) == inner.len() => {
            return Ok(Some(Cow::Borrowed(inner)));
        }
        [b'"', ..] => match str::from_utf8(json) {
            Ok(text) => serde_json::from_str(text).map(String::into_bytes),
            Err(_) => serde_json::Deserializer::from_slice(json).deserialize_bytes(BytesVisitor),
        },
        _ => return Ok(Some(Cow::Borrowed(json))),
    };
    unescaped
        .map(|bytes| Some(Cow::Owned(bytes)))
        .map_err(|_| "the string has an unpaired surrogate escape")
}

/// Decodes a valid string. An unpaired surrogate escape becomes U+FFFD.
pub(super) fn lossy_text(json: &str) -> String {
    let decoded = serde_json::Deserializer::from_str(json).deserialize_bytes(BytesVisitor);
    String::from_utf8(decoded.unwrap_or_default()).unwrap_or_else(|error| {
        // A surrogate is three invalid bytes, of which only the first is 0xED.
        let chunks = error.as_bytes().utf8_chunks();
        let replacement = |invalid: &[u8]| if invalid == [0xed] { "\u{fffd}" } else { "" };
        chunks.flat_map(|chunk| [chunk.valid(), replacement(chunk.invalid())]).collect()
    })
}

struct BytesVisitor;

impl Visitor<'_> for BytesVisitor {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use serde_json::value::RawValue;

    use super::*;

    const SAMPLE: &str = r#"{"a": [0, -1.50e+3, true, false, null, {}], "a.b": {"\u0063": "a longer é string \" \\"}, "d": []}"#;

    #[test]
    fn agrees_with_serde_json_on_every_single_byte_change() {
        for at in 0..SAMPLE.len() {
            assert_eq!(
                Scanner::new(&SAMPLE.as_bytes()[..at]).value(),
                Err(SyntaxError::Incomplete)
            );
            for byte in (0..=u8::MAX).map(Some).chain([None]) {
                let mut text = SAMPLE.as_bytes().to_vec();
                text.splice(at..=at, byte);
                assert_eq!(
                    is_valid(&text),
                    serde_json::from_slice::<&RawValue>(&text).is_ok(),
                    "{}",
                    text.escape_ascii()
                );
                if let Ok(value) = serde_json::from_slice::<Value>(&text) {
                    let mut compact = Vec::new();
                    write_compact(&mut compact, &text);
                    assert_eq!(serde_json::from_slice(&compact).ok(), Some(value));
                }
            }
        }
    }

    #[test]
    fn agrees_with_serde_json_at_each_position_of_a_long_string() {
        let sample = format!("\"{}\"", "x".repeat(110));
        for at in 0..sample.len() {
            for byte in 0..=u8::MAX {
                let mut text = sample.as_bytes().to_vec();
                text[at] = byte;
                let expected = serde_json::from_slice::<&RawValue>(&text).is_ok();
                assert_eq!(is_valid(&text), expected, "{}", text.escape_ascii());
            }
        }
    }

    #[test]
    fn nesting_is_limited() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(is_valid(nested(DEPTH_MAX).as_bytes()));
        assert_eq!(
            Scanner::new(nested(DEPTH_MAX + 1).as_bytes()).value(),
            Err(SyntaxError::TooDeep)
        );
    }

    #[test]
    fn paths() {
        for (path, expected) in
            [("a.1", "-1.50e+3"), ("d", "[]"), ("a.b.c", r#""a longer é string \" \\""#)]
        {
            assert_eq!(find(SAMPLE.as_bytes(), path), Some(expected.as_bytes()), "{path}");
        }
        for path in ["", "a.", "a.6", "a.0.x", "dd", "c"] {
            assert_eq!(find(SAMPLE.as_bytes(), path), None, "{path}");
        }
    }
}
