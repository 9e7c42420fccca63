//! Filters records by regular expression.

use regex::bytes::Regex;

use super::record::RecordView;
use crate::toolkit::ToolError;

/// A condition on the key, the value or a header.
#[derive(Debug)]
pub struct RecordFilter {
    negated: bool,
    field: Field,
    regex: Regex,
}

#[derive(Debug)]
enum Field {
    Key,
    Value,
    Header(Vec<u8>),
}

/// The hint for a syntax error.
const GRAMMAR: &str = "use k:REGEX for the key, v:REGEX for the value or h:NAME:REGEX for a header; a leading ! inverts the match";

impl RecordFilter {
    /// Reads `[!]k:REGEX`, `[!]v:REGEX` or `[!]h:NAME:REGEX`.
    pub fn parse(text: &str) -> Result<RecordFilter, ToolError> {
        let (negated, rest) = match text.strip_prefix('!') {
            Some(rest) => (true, rest),
            None => (false, text),
        };
        let invalid = || ToolError::invalid(format!("invalid --grep '{text}': expected a k:, v: or h:NAME: prefix")).hint(GRAMMAR);
        let (field, pattern) = match rest.split_once(':').ok_or_else(invalid)? {
            ("k", pattern) => (Field::Key, pattern),
            ("v", pattern) => (Field::Value, pattern),
            ("h", named) => {
                let (name, pattern) = named.split_once(':').ok_or_else(invalid)?;
                (Field::Header(name.as_bytes().to_vec()), pattern)
            }
            (_, _) => return Err(invalid()),
        };
        let regex = Regex::new(pattern).map_err(|error| ToolError::invalid(format!("invalid --grep '{text}': {error}")))?;
        Ok(RecordFilter { negated, field, regex })
    }

    /// Returns whether the record meets the condition. Null matches no pattern, not even the empty one.
    pub fn matches(&self, view: &RecordView<'_>) -> bool {
        let found = match &self.field {
            Field::Key => view.key.is_some_and(|key| self.regex.is_match(key)),
            Field::Value => view.value.is_some_and(|value| self.regex.is_match(value)),
            Field::Header(name) => view
                .headers
                .iter()
                .filter(|header| header.name == name)
                .any(|header| header.value.is_some_and(|value| self.regex.is_match(value))),
        };
        found != self.negated
    }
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
            marks: LogOffsets::default(),
            index: 0,
        }
    }

    #[test]
    fn conditions() {
        for (text, kept) in [
            ("v:error", true),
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
        for text in ["", "error", "x:error", "h:id", "v:(", "!"] {
            assert!(RecordFilter::parse(text).is_err(), "{text}");
        }
    }
}
