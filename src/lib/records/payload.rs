//! Presents keys, values and headers as text, JSON or hex. JSON is never parsed into numbers, so
//! they stay exact.

use std::borrow::Cow;

use serde_json::{Value, json};

use crate::records::json::{is_valid, tokens};
use crate::types::visible;

const PREVIEW_BYTES_MAX: usize = 240;
const DETAIL_BYTES_MAX: usize = 64 << 10;
const INDENT_LEVELS_MAX: usize = 32;

/// Whether bytes are shown as text or as hex.
#[derive(Clone, Copy)]
pub enum Style {
    /// Text if they are printable UTF-8.
    Detect,
    /// Always text.
    Text,
    /// Always hex.
    Hex,
}

impl Style {
    fn text(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        match self {
            Style::Detect => as_text(bytes).map(Cow::Borrowed),
            Style::Text => Some(String::from_utf8_lossy(bytes)),
            Style::Hex => None,
        }
    }
}

/// The start of a payload, for a row of the record list.
pub struct Preview {
    bytes: Option<Vec<u8>>,
    truncated: bool,
}

impl Preview {
    pub fn of(bytes: Option<&[u8]>) -> Preview {
        Preview::up_to(bytes, PREVIEW_BYTES_MAX)
    }

    fn up_to(bytes: Option<&[u8]>, max: usize) -> Preview {
        Preview {
            bytes: bytes.map(|bytes| prefix(bytes, max).to_vec()),
            truncated: bytes.is_some_and(|bytes| bytes.len() > max),
        }
    }

    pub fn json(&self, style: Style) -> Value {
        let Preview { bytes, truncated } = self;
        match bytes.as_deref().map(|bytes| (bytes, style.text(bytes))) {
            None => json!({ "kind": "null" }),
            Some(([], _)) => json!({ "kind": "empty" }),
            Some((_, Some(text))) => {
                json!({ "kind": "text", "text": visible(&text), "truncated": truncated })
            }
            Some((bytes, None)) => {
                json!({ "kind": "hex", "text": hex(bytes), "truncated": truncated })
            }
        }
    }
}

/// Presents a header name or value on one line. Binary data of the size of an integer also gets its
/// big-endian value.
pub fn inline(bytes: Option<&[u8]>) -> Value {
    let mut shown = Preview::up_to(bytes, DETAIL_BYTES_MAX).json(Style::Detect);
    let binary = bytes.filter(|bytes| as_text(bytes).is_none()).unwrap_or_default();
    let number = binary
        .try_into()
        .map(i64::from_be_bytes)
        .or_else(|_| binary.try_into().map(|four| i32::from_be_bytes(four).into()));
    shown["number"] = json!(number.ok().map(|number: i64| number.to_string()));
    shown
}

/// Like [`inline`], but shows text of several lines, such as a stack trace, with its line breaks
/// and tabs.
pub fn header_value(bytes: Option<&[u8]>) -> Value {
    let mut shown = inline(bytes);
    let text = bytes.and_then(|bytes| as_text(prefix(bytes, DETAIL_BYTES_MAX)));
    if let Some(text) = text.filter(|text| text.lines().count() > 1) {
        let line = |line: &str| Vec::from_iter(line.split('\t').map(visible)).join("\t");
        shown["text"] = json!(Vec::from_iter(text.lines().map(line)).join("\n"));
    }
    shown
}

/// Presents a key or value as a block.
pub fn detail(bytes: Option<&[u8]>, style: Style) -> Value {
    let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) else {
        return Preview::of(bytes).json(style);
    };
    let shown = prefix(bytes, DETAIL_BYTES_MAX);
    let truncated = shown.len() < bytes.len();
    match style.text(shown).as_deref() {
        Some(text) if !truncated && is_valid(bytes) => {
            json!({ "kind": "json", "spans": json_spans(text) })
        }
        Some(text) => {
            let lines: Vec<_> = text.split('\n').map(visible).collect();
            json!({ "kind": "text", "text": lines.join("\n"), "truncated": truncated })
        }
        None => json!({ "kind": "hex", "text": hex_dump(shown), "truncated": truncated }),
    }
}

/// Shortens `bytes` without splitting a UTF-8 sequence.
pub fn prefix(bytes: &[u8], max: usize) -> &[u8] {
    let is_boundary = |at: &usize| bytes.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    &bytes[..(max - 3..=max).rev().find(is_boundary).unwrap_or(max).min(bytes.len())]
}

/// Returns UTF-8 that has no control characters other than whitespace.
pub fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains(|c: char| c.is_control() && !"\t\n\r".contains(c)))
}

/// Returns pairs of hex digits, separated by spaces.
pub fn hex(bytes: &[u8]) -> String {
    let digits = hex::encode(bytes);
    let starts = (0..digits.len()).step_by(2);
    starts.flat_map(|at| [" ", &digits[at..at + 2]]).skip(1).collect()
}

/// Parses pairs of hex digits, ignoring whitespace.
pub fn parse_hex(text: &str) -> Option<Vec<u8>> {
    hex::decode(text.replace(char::is_whitespace, "")).ok()
}

pub fn hex_dump(bytes: &[u8]) -> String {
    let line = |(index, row): (usize, &[u8])| {
        let ascii: String = row
            .iter()
            .map(|byte| if byte.is_ascii_graphic() { char::from(*byte) } else { '.' })
            .collect();
        format!("{:04x}  {:47}  {ascii}\n", index * 16, hex(row))
    };
    bytes.chunks(16).enumerate().map(line).collect()
}

/// Indents JSON for display. Other text is returned unchanged.
pub fn indented(text: &str) -> String {
    if is_valid(text.as_bytes()) {
        json_spans(text).into_iter().map(|(_, text)| text).collect()
    } else {
        text.to_owned()
    }
}

/// Indents valid JSON, and splits it into `(CSS class, text)` spans.
pub fn json_spans(text: &str) -> Vec<(&'static str, String)> {
    let newline = |depth: usize| format!("\n{}", "  ".repeat(depth.min(INDENT_LEVELS_MAX)));
    let mut tokens = tokens(text.as_bytes())
        .filter(|token| !token.trim_ascii().is_empty())
        .map(String::from_utf8_lossy)
        .peekable();
    let mut spans = Vec::new();
    let mut depth = 0;
    while let Some(token) = tokens.next() {
        spans.push(match &*token {
            "{" | "[" => match tokens.next_if(|next| next == "}" || next == "]") {
                Some(close) => ("", format!("{token}{close}")),
                None => {
                    depth += 1;
                    ("", format!("{token}{}", newline(depth)))
                }
            },
            "}" | "]" => {
                depth -= 1;
                ("", format!("{}{token}", newline(depth)))
            }
            "," => ("", format!(",{}", newline(depth))),
            ":" => ("", ": ".to_owned()),
            name if tokens.peek().is_some_and(|next| next == ":") => ("json-name", visible(name)),
            string if string.starts_with('"') => ("json-string", visible(string)),
            literal => ("json-literal", literal.to_owned()),
        });
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indenting_keeps_numbers_and_order() {
        assert_eq!(
            indented(r#"{"b":[1.10, 9007199254740993],"a":{ }}"#),
            "{\n  \"b\": [\n    1.10,\n    9007199254740993\n  ],\n  \"a\": {}\n}"
        );
        assert_eq!(indented("}{"), "}{");
    }

    #[test]
    fn hex_round_trips() {
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(parse_hex(&hex(&all)), Some(all));
        assert_eq!(["0", "0g", "+1", "é0"].map(parse_hex), [None, None, None, None]);
    }

    #[test]
    fn shortened_text_is_not_mistaken_for_binary() {
        for padding in 0..4 {
            let text = "x".repeat(padding) + &"🦀".repeat(DETAIL_BYTES_MAX);
            for shown in [
                Preview::of(Some(text.as_bytes())).json(Style::Detect),
                detail(Some(text.as_bytes()), Style::Detect),
            ] {
                assert_eq!((&shown["kind"], &shown["truncated"]), (&json!("text"), &json!(true)));
            }
        }
    }
}
