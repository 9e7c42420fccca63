//! Filters records by regular expression.

use regex::bytes::Regex;

use super::json;
use super::record::RecordView;
use crate::records::ToolError;

/// Decides whether an operation includes a record. An error stops the operation.
pub type Predicate<'a> = dyn FnMut(&RecordView<'_>) -> Result<bool, ToolError> + 'a;

/// A condition on the key, the value or a header.
#[derive(Clone, Debug)]
pub struct RecordFilter {
    negated: bool,
    field: Field,
    regex: Regex,
}

#[derive(Clone, Debug)]
enum Field {
    Key,
    Value,
    Header(Vec<u8>),
}

/// The hint for a syntax error.
const GRAMMAR: &str = "use REGEX or v:REGEX for the value, k:REGEX for the key or h:NAME:REGEX for a \
     header; a leading ! inverts the match";

impl RecordFilter {
    /// Reads `[!]REGEX`, `[!]v:REGEX`, `[!]k:REGEX` or `[!]h:NAME:REGEX`.
    pub fn parse(text: &str) -> Result<RecordFilter, ToolError> {
        let (negated, rest) = match text.strip_prefix('!') {
            Some(rest) => (true, rest),
            None => (false, text),
        };
        let invalid = |expected| {
            ToolError::invalid(format!("invalid --grep '{text}': expected {expected}"))
                .hint(GRAMMAR)
        };
        let (field, pattern) = match rest.split_once(':') {
            Some(("k", pattern)) => (Field::Key, pattern),
            Some(("v", pattern)) => (Field::Value, pattern),
            Some(("h", named)) => {
                let (name, pattern) =
                    named.split_once(':').ok_or_else(|| invalid("h:NAME:REGEX"))?;
                (Field::Header(name.as_bytes().to_vec()), pattern)
            }
            None if rest.is_empty() => return Err(invalid("a regular expression")),
            Some(_) | None => (Field::Value, rest),
        };
        let regex = Regex::new(pattern)
            .map_err(|error| ToolError::invalid(format!("invalid --grep '{text}': {error}")))?;
        Ok(RecordFilter { negated, field, regex })
    }

    /// Returns whether the condition is about the key.
    pub fn reads_key(&self) -> bool {
        matches!(self.field, Field::Key)
    }

    /// Returns whether the condition is about the value.
    pub fn reads_value(&self) -> bool {
        matches!(self.field, Field::Value)
    }

    /// Returns whether the record meets the condition. Null matches no pattern, not even the empty
    /// one.
    pub fn matches(&self, view: &RecordView<'_>) -> bool {
        let found = match &self.field {
            Field::Key => view.key.is_some_and(|key| self.is_match(key)),
            Field::Value => view.value.is_some_and(|value| self.is_match(value)),
            Field::Header(name) => view
                .headers
                .iter()
                .filter(|header| header.name == name)
                .any(|header| header.value.is_some_and(|value| self.is_match(value))),
        };
        found != self.negated
    }

    /// JSON also matches if it does so without its optional escapes, so that `Müller` finds
    /// `"M\u00fcller"`.
    fn is_match(&self, bytes: &[u8]) -> bool {
        self.regex.is_match(bytes)
            || without_optional_escapes(bytes).is_some_and(|plain| self.regex.is_match(&plain))
    }
}

/// Rewrites the strings in JSON with only the escapes that JSON requires. Returns `None` for other
/// bytes, or if nothing would change.
fn without_optional_escapes(bytes: &[u8]) -> Option<Vec<u8>> {
    let has_escapes =
        memchr::memchr_iter(b'\\', bytes).any(|at| matches!(bytes.get(at + 1), Some(b'u' | b'/')));
    if !has_escapes || !json::is_valid(bytes) {
        return None;
    }
    let mut plain = Vec::with_capacity(bytes.len());
    for token in json::tokens(bytes) {
        match token.starts_with(b"\"").then(|| json::content(token)) {
            Some(Ok(Some(text))) => {
                plain.push(b'"');
                super::jsonl::write_escaped(&mut plain, &text);
                plain.push(b'"');
            }
            Some(Ok(None) | Err(_)) | None => plain.extend_from_slice(token),
        }
    }
    Some(plain)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::record::{BatchMetadata, HeaderView, LogOffsets};
    use super::*;

    const HEADERS: &[HeaderView<'static>] = &[
        HeaderView { name: b"id", value: None },
        HeaderView { name: b"id", value: Some(b"7") },
        HeaderView { name: b"a", value: Some(b"") },
    ];

    fn view() -> RecordView<'static> {
        RecordView {
            topic: "t",
            partition: 0,
            offset: 0,
            timestamp: 0,
            batch: BatchMetadata::default(),
            key: None,
            value: Some(b"an error: \xff"),
            headers: HEADERS,
            offsets: LogOffsets::default(),
            index: 0,
        }
    }

    #[test]
    fn conditions() {
        for (text, kept) in [
            ("v:error", true),
            ("error", true),
            ("error: ", true),
            ("!error", false),
            ("x:error", false),
            ("v:^error", false),
            ("!v:error", false),
            ("!v:warn", true),
            (r"v:(?-u)\xff$", true),
            ("k:", false),
            ("!k:", true),
            ("h:id:^7$", true),
            ("h:id:8", false),
            ("h:a:^$", true),
            ("h:none:", false),
            ("!h:none:", true),
        ] {
            assert_eq!(RecordFilter::parse(text).unwrap().matches(&view()), kept, "{text}");
        }
        for text in ["", "h:id", "v:(", "!"] {
            assert!(RecordFilter::parse(text).is_err(), "{text}");
        }
    }
}
