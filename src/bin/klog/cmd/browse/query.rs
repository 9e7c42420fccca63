//! Parses what the user types at a prompt: a search, a time, an offset or a partition.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use klog::internal::records::offset_expr::{OffsetExpr, parse_offset, parse_typed};
use klog::internal::records::time::invalid_time_message;
use klog::internal::tools::read::browse::Search;

/// Text that starts like this is a jq expression, without a change of the mode.
const JQ_PREFIXES: [&str; 7] =
    ["select(", ".value", ".key", ".headers", ".partition", ".offset", ".timestamp"];

/// How the text of a search is applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SearchMode {
    #[default]
    Value,
    Key,
    Header,
    /// A regular expression on the value.
    Regex,
    Jq,
}

impl SearchMode {
    pub const ALL: [SearchMode; 5] =
        [SearchMode::Value, SearchMode::Key, SearchMode::Header, SearchMode::Regex, SearchMode::Jq];

    pub fn name(self) -> &'static str {
        match self {
            SearchMode::Value => "value",
            SearchMode::Key => "key",
            SearchMode::Header => "header",
            SearchMode::Regex => "regex",
            SearchMode::Jq => "jq",
        }
    }

    pub fn help(self) -> &'static str {
        match self {
            SearchMode::Value => "Text in the value. Lower-case text ignores case",
            SearchMode::Key => "Text in the key. Lower-case text ignores case",
            SearchMode::Header => "NAME, or NAME:TEXT for text in its value",
            SearchMode::Regex => "A regular expression on the value",
            SearchMode::Jq => "A jq condition, such as .value.total > 10",
        }
    }

    /// Returns the mode that is `steps` further on in a cycle.
    pub fn advanced(self, steps: usize) -> SearchMode {
        SearchMode::ALL[(self as usize + steps) % SearchMode::ALL.len()]
    }

    /// Returns the mode that applies to `text`.
    pub fn for_text(self, text: &str) -> SearchMode {
        let is_jq = JQ_PREFIXES.iter().any(|prefix| text.starts_with(prefix));
        if self == SearchMode::Value && is_jq { SearchMode::Jq } else { self }
    }

    pub fn parse(self, text: &str) -> Result<Search, String> {
        if text.is_empty() {
            return Ok(Search::All);
        }
        Ok(match self.for_text(text) {
            SearchMode::Value => Search::Grep(format!("v:{}", literal_pattern(text))),
            SearchMode::Key => Search::Grep(format!("k:{}", literal_pattern(text))),
            SearchMode::Header => {
                let (name, text) = text.split_once(':').unwrap_or((text, ""));
                Search::Grep(format!("h:{name}:{}", literal_pattern(text.trim_start())))
            }
            SearchMode::Regex => {
                // The last line has the reason. The others repeat the pattern.
                regex::bytes::Regex::new(text).map_err(|error| {
                    let message = error.to_string();
                    let reason = message.lines().last().unwrap_or_default();
                    format!("Invalid regular expression: {}", reason.trim_start_matches("error: "))
                })?;
                Search::Grep(format!("v:{text}"))
            }
            SearchMode::Jq => Search::Where(text.to_owned()),
        })
    }
}

/// Returns a pattern that matches `text`. Unlike `regex::escape`, it leaves `-` readable.
fn literal_pattern(text: &str) -> String {
    let ignores_case = text.contains(char::is_lowercase) && !text.contains(char::is_uppercase);
    let mut pattern = String::from(if ignores_case { "(?i)" } else { "" });
    for letter in text.chars() {
        if r"\.+*?()|[]{}^$".contains(letter) {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern
}

/// Parses a time of today, or any time of `klog consume -o` with or without its `@`.
pub fn parse_time(text: &str, now: Timestamp, zone: &TimeZone) -> Result<OffsetExpr, String> {
    let text = text.trim().trim_start_matches('@');
    let parsed = parse_typed(&format!("@{text}"), now.as_millisecond(), zone).map(|(time, _)| time);
    parsed.ok_or_else(|| {
        format!("'{text}' {}: use -15m, 14:30 or 2026-01-31 14:30", invalid_time_message())
    })
}

/// Parses `[PARTITION:]OFFSET`.
pub fn parse_position(text: &str) -> Result<(Option<i32>, OffsetExpr), String> {
    let (partition, offset) = text.split_once(':').unwrap_or(("", text));
    match parse_offset(offset.trim(), 0) {
        Ok(OffsetExpr::Stored | OffsetExpr::Time(_)) | Err(_) => {
            Err(format!("'{text}' is not an offset: use 1200, or 3:1200 for partition 3"))
        }
        Ok(offset) => Ok((parse_partition(partition)?, offset)),
    }
}

/// Parses a partition. Empty text selects all.
pub fn parse_partition(text: &str) -> Result<Option<i32>, String> {
    match text.trim() {
        "" => Ok(None),
        text => match text.parse() {
            Ok(index @ 0..) => Ok(Some(index)),
            Ok(_) | Err(_) => Err(format!("'{text}' is not a partition number")),
        },
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn text_is_literal_and_jq_is_recognized() {
        let grep = |text: &str| Ok(Search::Grep(text.to_owned()));
        for (mode, text, expected) in [
            (SearchMode::Value, "a-b.c(", grep(r"v:(?i)a-b\.c\(")),
            (SearchMode::Key, "Ab", grep("k:Ab")),
            (SearchMode::Header, "trace", grep("h:trace:")),
            (SearchMode::Header, "trace: 1:2", grep("h:trace:1:2")),
            (SearchMode::Regex, ".value$", grep("v:.value$")),
            (SearchMode::Regex, "(", Err("Invalid regular expression: unclosed group".to_owned())),
            (SearchMode::Value, ".value.a", Ok(Search::Where(".value.a".to_owned()))),
            (SearchMode::Jq, "", Ok(Search::All)),
        ] {
            assert_eq!(mode.parse(text), expected, "{text}");
        }
    }

    #[test]
    fn time_of_day_is_today_in_the_zone() {
        let now: Timestamp = "2026-01-31T23:30:00Z".parse().unwrap();
        let zone = TimeZone::fixed(jiff::tz::offset(2));
        for (text, expected) in [
            ("1:05", "2026-01-31T23:05:00Z"),
            ("00:00:01.5", "2026-01-31T22:00:01.5Z"),
            ("-15m", "2026-01-31T23:15:00Z"),
            ("@2026-01-02 03:04Z", "2026-01-02T03:04:00Z"),
        ] {
            let expected = expected.parse::<Timestamp>().unwrap().as_millisecond();
            assert_eq!(parse_time(text, now, &zone), Ok(OffsetExpr::Time(expected)), "{text}");
        }
        for text in ["", "25:00", "15m", "noon"] {
            assert!(parse_time(text, now, &zone).is_err(), "{text}");
        }
    }

    #[test]
    fn position_is_an_offset_with_an_optional_partition() {
        assert_eq!(parse_position("12"), Ok((None, OffsetExpr::At(12))));
        assert_eq!(parse_position("3: -5"), Ok((Some(3), OffsetExpr::BeforeEnd(5))));
        for text in ["", "x", "-1:5", "1:", "stored", "@5", "99999999999999999999"] {
            assert!(parse_position(text).is_err(), "{text}");
        }
    }
}
