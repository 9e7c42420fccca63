//! A decoded record of bounded size, and its presentation as text without control characters.

use crate::records::json;
use crate::records::payload::{self, Style};
use crate::records::record::RecordView;
use crate::types::visible;

/// The limit on what is kept of a key, of a value, and of all headers together.
const KEPT_BYTES_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 200;
const PREVIEW_BYTES_MAX: usize = 512;

/// A record after decoding.
pub struct Record {
    /// The partition index.
    pub partition: i32,
    /// The offset in that partition.
    pub offset: i64,
    /// In milliseconds since 1970, or -1.
    pub timestamp: i64,
    /// The start of the key.
    pub key: Payload,
    /// The start of the value.
    pub value: Payload,
    /// The names and values of the first headers.
    pub headers: Vec<(Payload, Payload)>,
    /// The number of further headers.
    pub omitted_headers: usize,
}

/// The start of a key, a value, or a header's name or value.
pub struct Payload {
    /// `None` is null.
    bytes: Option<Vec<u8>>,
    omitted_bytes: usize,
    style: Style,
    /// Set if `bytes` is incomplete, but the whole is valid JSON.
    starts_json: bool,
}

/// A part of a line. Its text has no control characters.
pub type Fragment = (Syntax, String);

/// What a [`Fragment`] shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// Text that is not JSON, or JSON punctuation.
    Text,
    /// Binary data.
    Hex,
    /// A remark that is not part of the record, such as `null`.
    Note,
    /// The name of a member.
    JsonName,
    /// A string value.
    JsonString,
    /// A number, a boolean or null.
    JsonLiteral,
}

impl Record {
    pub(super) fn of(view: &RecordView<'_>, [key_style, value_style]: [Style; 2]) -> Record {
        let mut headers = Vec::new();
        let mut headers_bytes = 0;
        for header in view.headers.iter().take(HEADERS_MAX) {
            if headers_bytes >= KEPT_BYTES_MAX {
                break;
            }
            headers_bytes += header.name.len() + header.value.map_or(0, <[u8]>::len);
            let name = Payload::of(Some(header.name), Style::Detect);
            headers.push((name, Payload::of(header.value, Style::Detect)));
        }
        Record {
            partition: view.partition,
            offset: view.offset,
            timestamp: view.timestamp,
            key: Payload::of(view.key, key_style),
            value: Payload::of(view.value, value_style),
            omitted_headers: view.headers.len() - headers.len(),
            headers,
        }
    }
}

impl Payload {
    fn of(bytes: Option<&[u8]>, style: Style) -> Payload {
        let whole = bytes.unwrap_or_default();
        let kept = payload::prefix(whole, KEPT_BYTES_MAX);
        let omitted_bytes = whole.len() - kept.len();
        Payload {
            bytes: bytes.map(|_| kept.to_vec()),
            omitted_bytes,
            style,
            starts_json: omitted_bytes > 0 && json::is_valid(whole),
        }
    }

    /// Returns the start on one line.
    pub fn preview(&self) -> Fragment {
        let bytes = match self.bytes.as_deref() {
            None => return (Syntax::Note, "null".to_owned()),
            Some([]) => return (Syntax::Note, "empty".to_owned()),
            Some(bytes) => bytes,
        };
        let shown = payload::prefix(bytes, PREVIEW_BYTES_MAX);
        let more = if shown.len() < bytes.len() { "…" } else { "" };
        if self.is_text(bytes) {
            (Syntax::Text, visible(&String::from_utf8_lossy(shown)) + more)
        } else {
            (Syntax::Hex, payload::hex(shown) + more)
        }
    }

    /// Returns indented JSON, lines of text or a hex dump.
    pub fn lines(&self) -> Vec<Vec<Fragment>> {
        let bytes = self.bytes.as_deref().unwrap_or_default();
        let text = String::from_utf8_lossy(bytes);
        let mut lines = if bytes.is_empty() {
            vec![vec![self.preview()]]
        } else if !self.is_text(bytes) {
            let dump = payload::hex_dump(bytes);
            dump.lines().map(|line| vec![(Syntax::Hex, line.to_owned())]).collect()
        } else if self.starts_json || json::is_valid(bytes) {
            json_lines(&text)
        } else {
            text.split('\n').map(|line| vec![(Syntax::Text, visible(line))]).collect()
        };
        if self.omitted_bytes > 0 {
            let note = format!("… {} more bytes are not shown", self.omitted_bytes);
            lines.push(vec![(Syntax::Note, note)]);
        }
        lines
    }

    /// Returns the value of binary data that has the size of a big-endian integer.
    pub fn integer(&self) -> Option<i64> {
        let bytes = self.bytes.as_deref().filter(|bytes| !self.is_text(bytes))?;
        let short = bytes.try_into().map(i32::from_be_bytes).map(i64::from);
        short.or_else(|_| bytes.try_into().map(i64::from_be_bytes)).ok()
    }

    /// Log lines often have color codes, so text may contain control characters other than NUL.
    fn is_text(&self, bytes: &[u8]) -> bool {
        match self.style {
            Style::Detect => !bytes.contains(&0) && str::from_utf8(bytes).is_ok(),
            Style::Text => true,
            Style::Hex => false,
        }
    }
}

fn json_lines(text: &str) -> Vec<Vec<Fragment>> {
    let mut lines = Vec::new();
    let mut line = Vec::new();
    for (class, span) in payload::json_spans(text) {
        let syntax = match class {
            "json-name" => Syntax::JsonName,
            "json-string" => Syntax::JsonString,
            "json-literal" => Syntax::JsonLiteral,
            _ => Syntax::Text,
        };
        for (index, part) in span.split('\n').enumerate() {
            if index > 0 {
                lines.push(std::mem::take(&mut line));
            }
            line.push((syntax, visible(part)));
        }
    }
    lines.push(line);
    lines
}
