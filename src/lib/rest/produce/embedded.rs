//! Turns a key or value that is embedded in a JSON request into its bytes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use serde_json::value::RawValue;

use crate::rest::error::{Code, Result};

/// Follows JSON text byte by byte, to tell its structure from the contents of its strings.
#[derive(Default)]
pub struct StringTracker {
    is_inside: bool,
    is_escaped: bool,
}

impl StringTracker {
    /// Takes the next byte, and returns whether it is part of a string.
    pub fn step(&mut self, byte: u8) -> bool {
        let was_inside = self.is_inside;
        if byte == b'"' && !self.is_escaped {
            self.is_inside = !was_inside;
        }
        self.is_escaped = was_inside && byte == b'\\' && !self.is_escaped;
        was_inside || self.is_inside
    }
}

/// Removes the layout of the request, and keeps numbers and strings as they are written. `data`
/// must have been parsed from `body`.
pub fn json(body: &Bytes, data: &RawValue) -> Bytes {
    let text = data.get().as_bytes();
    let has_space = memchr::memchr3(b' ', b'\n', b'\t', text).is_some()
        || memchr::memchr(b'\r', text).is_some();
    if !has_space {
        return body.slice_ref(text);
    }
    let mut strings = StringTracker::default();
    let mut compact = Vec::with_capacity(text.len());
    for &byte in text {
        let is_in_string = strings.step(byte);
        if is_in_string || !byte.is_ascii_whitespace() {
            compact.push(byte);
        }
    }
    compact.into()
}

pub fn string(data: &RawValue) -> Result<String> {
    serde_json::from_str(data.get()).map_err(|_| Code::UNPROCESSABLE.with("expected a JSON string"))
}

pub fn binary(data: &RawValue) -> Result<Bytes> {
    Ok(base64(&string(data)?)?.into())
}

/// The padding is optional.
pub fn base64(text: &str) -> Result<Vec<u8>> {
    let decoded = STANDARD_NO_PAD.decode(text.trim_end_matches('='));
    decoded.map_err(|error| Code::UNPROCESSABLE.with(format!("expected base64: {error}")))
}
