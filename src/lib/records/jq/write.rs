//! Writes values as JSON.

use super::document::Node;
use super::memory::{BYTES_MAX, too_large};
use super::number::{Number, may_be_respelled};
use super::text::Text;
use super::value::exception::Outcome;
use super::value::{Array, Object, Value};
use crate::records::jsonl;
use crate::schema::swar::unescaped_len;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// As `jq -c` prints. A record with binary data is passed on as base64.
    Result,
    /// As `jq -c` prints, for text that the expression can examine. Binary data is unreadable.
    Text,
    /// What comes from the record keeps its bytes, including whitespace.
    Verbatim,
}

pub(super) fn to_bytes<'a>(value: &Value<'a>, style: Style) -> Outcome<'a, Vec<u8>> {
    let capacity = if value.is_container() { 1000 } else { 24 };
    let mut writer = Writer { out: Vec::with_capacity(capacity), style, bytes_max: BYTES_MAX };
    writer.value(value)?;
    Ok(writer.out)
}

/// `tojson`.
pub(super) fn to_json<'a>(value: &Value<'a>) -> Outcome<'a, String> {
    let bytes = to_bytes(value, Style::Text)?;
    Ok(String::from_utf8(bytes).expect("all parts are UTF-8"))
}

/// `tostring`.
pub(super) fn to_text<'a>(value: &Value<'a>) -> Outcome<'a, Text<'a>> {
    match value {
        Value::String(text) => Ok(text.clone()),
        _ => to_json(value).map(Text::from),
    }
}

/// Returns JSON for a message, shortened to `bytes_max`.
pub(super) fn preview(value: &Value<'_>, bytes_max: usize) -> String {
    let mut writer = Writer { out: Vec::new(), style: Style::Result, bytes_max };
    let is_complete = writer.value(value).is_ok();
    if !is_complete || writer.out.len() > bytes_max {
        writer.out.truncate(bytes_max - 3);
        writer.out.extend_from_slice(b"...");
    }
    String::from_utf8_lossy(&writer.out).into_owned()
}

/// Returns true if a quick test shows that jq prints an array or object of the record unchanged.
fn prints_as_written(node: Node<'_>) -> bool {
    // If the test fails, it is repeated at each level.
    const DEPTH_MAX: usize = 16;
    let is_unchanged = |part: Node<'_>| match part.json().as_bytes().first() {
        Some(b'{') => part.has_distinct_names(),
        Some(b'-' | b'0'..=b'9') => !may_be_respelled(part.json()),
        _ => true,
    };
    !node.may_have_whitespace()
        && node.depth() <= DEPTH_MAX
        && memchr::memchr2(b'\\', 0x7f, node.json().as_bytes()).is_none()
        && node.parts().all(is_unchanged)
}

struct Writer {
    out: Vec<u8>,
    style: Style,
    /// A small value can have a huge text, because its parts can be shared.
    bytes_max: usize,
}

impl Writer {
    fn value<'a>(&mut self, value: &Value<'a>) -> Outcome<'a, ()> {
        if self.out.len() > self.bytes_max {
            return Err(too_large());
        }
        let is_verbatim = self.style == Style::Verbatim;
        match value {
            Value::Null => self.push("null"),
            Value::Bool(true) => self.push("true"),
            Value::Bool(false) => self.push("false"),
            Value::Number(Number::Integer(integer)) => jsonl::write_number(&mut self.out, *integer),
            Value::Number(number) if is_verbatim => self.push(&number.as_written()),
            Value::Number(number) => self.push(&number.to_json()),
            // A control character takes six bytes.
            Value::String(text)
                if text.len() > BYTES_MAX / 6
                    && text.bytes().filter(u8::is_ascii_control).count() > BYTES_MAX / 6 =>
            {
                return Err(too_large());
            }
            Value::String(text) => self.string(text),
            Value::Array(Array::Parsed(node)) | Value::Object(Object::Parsed(node))
                if is_verbatim || prints_as_written(*node) =>
            {
                self.push(node.json());
            }
            Value::Array(Array::Parsed(node)) => self.parsed(*node, *b"[]")?,
            Value::Object(Object::Parsed(node)) if node.has_distinct_names() => {
                self.parsed(*node, *b"{}")?;
            }
            Value::Array(array) => {
                let items = array.items();
                self.container(
                    ["[", "]"],
                    items.source,
                    &mut items.iter().map(|item| (None, item)),
                )?;
            }
            Value::Object(object) => {
                let members = object.members();
                if self.style != Style::Result {
                    members.require_readable()?;
                }
                let mut children = members.iter().map(|(name, value)| (Some(name), value));
                self.container(["{", "}"], members.source, &mut children)?;
            }
        }
        Ok(())
    }

    /// Writes an array or object of the record without building it.
    fn parsed<'a>(&mut self, node: Node<'a>, [open, close]: [u8; 2]) -> Outcome<'a, ()> {
        self.out.push(open);
        for (index, child) in node.children().enumerate() {
            if index > 0 {
                self.out.push(b',');
            }
            if open == b'{' {
                self.string(&child.name());
                self.out.push(b':');
            }
            self.value(&child.value())?;
        }
        self.out.push(close);
        Ok(())
    }

    fn container<'v, 'a: 'v>(
        &mut self,
        [open, close]: [&str; 2],
        source: Option<Node<'a>>,
        children: &mut dyn Iterator<Item = (Option<&'v Text<'a>>, &'v Value<'a>)>,
    ) -> Outcome<'a, ()> {
        let source = if self.style == Style::Verbatim { source } else { None };
        let (gaps, end) = source.map(Node::layout).unwrap_or_default();
        let mut is_empty = true;
        for (index, (name, value)) in children.enumerate() {
            // A new child is laid out like the last one of the source.
            let (before, colon) = gaps.get(index).or(gaps.last()).copied().unwrap_or((open, ":"));
            match before.strip_prefix(open) {
                Some(indentation) if !is_empty => {
                    self.push(",");
                    self.push(indentation);
                }
                _ => self.push(before),
            }
            if let Some(name) = name {
                self.string(name);
                self.push(colon);
            }
            self.value(value)?;
            is_empty = false;
        }
        if is_empty {
            self.push(open);
        }
        self.push(if is_empty || gaps.is_empty() { close } else { end });
        Ok(())
    }

    fn string(&mut self, text: &Text<'_>) {
        let is_verbatim = self.style == Style::Verbatim;
        if is_verbatim && let Some(source) = text.source() {
            return self.push(source);
        }
        self.out.push(b'"');
        let mut rest = text.as_bytes();
        if unescaped_len(rest) == rest.len() && !rest.contains(&0x7f) {
            self.out.extend_from_slice(rest);
        } else {
            // jq escapes these three differently from `-J`.
            while let Some(at) = memchr::memchr3(0x08, 0x0c, 0x7f, rest) {
                jsonl::write_escaped(&mut self.out, &rest[..at]);
                self.push(match rest[at] {
                    0x08 => "\\b",
                    0x0c => "\\f",
                    _ if is_verbatim => "\x7f",
                    _ => "\\u007f",
                });
                rest = &rest[at + 1..];
            }
            jsonl::write_escaped(&mut self.out, rest);
        }
        self.out.push(b'"');
    }

    fn push(&mut self, text: &str) {
        self.out.extend_from_slice(text.as_bytes());
    }
}
