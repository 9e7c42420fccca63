//! Parses offset expressions and ranges such as `start`, `-10` and `@-1h:end`.

use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};

use super::dates::time_of_day;
use super::time::{format_time, parse_time, parse_time_in, unknown_zone};
use crate::records::ToolError;

/// An offset that is resolved separately for each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetExpr {
    /// The log start offset.
    Start,
    /// The end offset.
    End,
    /// The group's committed offset.
    Stored,
    /// An absolute offset.
    At(u64),
    /// A distance from the log start offset.
    AfterStart(u64),
    /// A distance back from the end offset.
    BeforeEnd(u64),
    /// The first record at or after this time, in milliseconds since 1970.
    Time(i64),
}

/// A half-open range of offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    /// The inclusive start, if specified.
    pub from: Option<OffsetExpr>,
    /// The exclusive end, or `None` if unbounded.
    pub to: Option<OffsetExpr>,
}

/// The hint for a syntax error.
const GRAMMAR: &str = "expected start, end, stored, N, +N (after the start), -N (before the end), \
     N:M, :end, @TIME, @T1:T2 or @TIME:+1h; TIME is RFC 3339, a date, epoch seconds or \
     milliseconds, or a relative time such as @-1h";

/// The maximum number of digits in an hour.
const HOUR_DIGITS: usize = 2;

/// The lengths of `YYYYMMDD` and `YYYYMMDDhhmm`.
const DATE_DIGITS: [usize; 2] = [8, 12];

/// The tolerance for clock skew and time zones.
const AHEAD_MS_MAX: i64 = 24 * 3_600_000;

impl OffsetExpr {
    /// Returns whether the position depends on where the log ends when it is resolved.
    pub fn counts_from_end(self) -> bool {
        matches!(self, OffsetExpr::End | OffsetExpr::BeforeEnd(_))
    }

    /// Rejects a time more than a day ahead. It is probably in the wrong unit, and would make the
    /// caller delete or skip all records.
    pub fn reject_far_future(self, now_ms: i64) -> Result<OffsetExpr, ToolError> {
        match self {
            OffsetExpr::Time(ms) if ms.saturating_sub(now_ms) > AHEAD_MS_MAX => {
                let failure = ToolError::invalid(format!(
                    "the time was parsed as {}, which is more than a day in the future",
                    format_time(ms)
                ));
                Err(failure.hint(
                    "write a time as @2026-01-31T12:00, or in epoch seconds or milliseconds; use \
                     'end' for the end of the log",
                ))
            }
            _ => Ok(self),
        }
    }
}

impl OffsetRange {
    /// Takes offset 0 without an end to mean the oldest record that exists, which is no gap.
    pub fn with_zero_as_start(self) -> OffsetRange {
        match self {
            OffsetRange { from: Some(OffsetExpr::At(0)), to: None } => {
                OffsetRange { from: Some(OffsetExpr::Start), to: None }
            }
            range => range,
        }
    }
}

/// Parses one offset expression.
pub fn parse_offset(text: &str, now_ms: i64) -> Result<OffsetExpr, ToolError> {
    parse_expr(text, now_ms).ok_or_else(|| invalid(text))
}

/// Parses the values of `-o`. kcat spells a time range as two of them: `s@START` and `e@END`.
pub fn parse_offsets(texts: &[String], now_ms: i64) -> Result<OffsetRange, ToolError> {
    let texts = texts.iter().map(|text| &text[usize::from(text.starts_with("s@"))..]);
    let (ends, starts): (Vec<&str>, Vec<&str>) = texts.partition(|text| text.starts_with("e@"));
    match (&starts[..], &ends[..]) {
        ([], []) => Ok(OffsetRange { from: None, to: None }),
        ([start], []) => parse_range(start, now_ms),
        ([] | [_], [end]) => parse_range(&format!("{}:{}", starts.concat(), &end[1..]), now_ms),
        _ => Err(ToolError::invalid("the offset is given more than once")
            .hint("write a range as -o FROM:TO")),
    }
}

/// Parses a position that was typed on a screen which shows times in `zone`, and also returns it as
/// a value of `-o`. The `@` before a time is optional, and a time of day means today.
pub fn parse_typed(text: &str, now_ms: i64, zone: &TimeZone) -> Option<(OffsetExpr, String)> {
    let text = text.trim();
    let candidates = match absolute_time(text, now_ms, zone) {
        Some(time) => vec![format!("@{time}")],
        None => vec![text.to_owned(), format!("@{text}")],
    };
    candidates
        .into_iter()
        .find_map(|text| Some((parse_expr(&text, now_ms)?, text)))
        .filter(|(expr, _)| *expr != OffsetExpr::Stored)
}

/// Parses a date or a time of day. Without a UTC offset it is in `zone`, unless `UTC` follows it.
fn absolute_time(position: &str, now_ms: i64, zone: &TimeZone) -> Option<Timestamp> {
    let text = position.strip_prefix('@').unwrap_or(position);
    let (text, zone) = match text.strip_suffix("UTC") {
        Some(text) => (text.trim_end(), TimeZone::UTC),
        None => (text, zone.clone()),
    };
    let is_epoch = is_number(text) && text.parse::<civil::Date>().is_err();
    let is_relative = text == "now" || text.starts_with(['-', '+']);
    if is_number(position) || is_epoch || is_relative {
        return None;
    }

    let today = zone.to_datetime(Timestamp::from_millisecond(now_ms).ok()?).date();
    let dated = time_of_day(text).map(|time| format!("{today}T{time}"));
    let ms = parse_time_in(dated.as_deref().unwrap_or(text), now_ms, Some(&zone))?;
    Timestamp::from_millisecond(ms).ok()
}

/// Parses `start[:end]`.
pub fn parse_range(text: &str, now_ms: i64) -> Result<OffsetRange, ToolError> {
    if let Some(from) = parse_expr(text, now_ms) {
        return Ok(OffsetRange { from: Some(from), to: None });
    }
    // Times also contain colons, so split at the first colon with a valid expression on both sides.
    for (at, _) in text.match_indices(':') {
        let left = &text[..at];
        let right = &text[at + 1..];
        // `@12:30` is a time of day without a date, not a range of epoch milliseconds.
        let is_hour =
            left.strip_prefix('@').is_some_and(|hour| hour.len() <= HOUR_DIGITS && is_number(hour));
        if is_hour && right.starts_with(|minute: char| minute.is_ascii_digit()) {
            continue;
        }

        let from = match left {
            "" => None,
            given => match parse_expr(given, now_ms) {
                Some(from) => Some(from),
                None => continue,
            },
        };
        let since = if let Some(OffsetExpr::Time(ms)) = from { Some(ms) } else { None };
        let to = match right {
            "" if from.is_some() => None,
            given => {
                let is_timestamp = since.is_some() && is_number(given);
                let expr = if is_timestamp { None } else { parse_expr(given, now_ms) };
                match expr.or_else(|| time_after(since?, given, now_ms)) {
                    Some(OffsetExpr::Stored) | None => continue,
                    Some(to) => Some(to),
                }
            }
        };
        check_order(text, from, to)?;
        return Ok(OffsetRange { from, to });
    }
    Err(invalid(text))
}

/// Parses the end of `@T1:T2`. The second `@` is optional, a number is a timestamp, and `+1h` is
/// relative to T1.
fn time_after(since_ms: i64, text: &str, now_ms: i64) -> Option<OffsetExpr> {
    time(text, if text.starts_with('+') { since_ms } else { now_ms })
}

/// Parses a time. Rejects digits that look like a date but would be read as milliseconds, and so
/// precede all records.
fn time(text: &str, now_ms: i64) -> Option<OffsetExpr> {
    let is_like_date = text.starts_with("20") && DATE_DIGITS.contains(&text.len());
    parse_time(text, now_ms)
        .filter(|ms| !is_like_date || text.parse() != Ok(*ms))
        .map(OffsetExpr::Time)
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn check_order(
    text: &str,
    from: Option<OffsetExpr>,
    to: Option<OffsetExpr>,
) -> Result<(), ToolError> {
    let backwards = match (from, to) {
        (Some(OffsetExpr::At(from)), Some(OffsetExpr::At(to)))
        | (Some(OffsetExpr::AfterStart(from)), Some(OffsetExpr::AfterStart(to))) => to < from,
        (Some(OffsetExpr::BeforeEnd(from)), Some(OffsetExpr::BeforeEnd(to))) => from < to,
        (Some(OffsetExpr::Time(from)), Some(OffsetExpr::Time(to))) => to < from,
        (_, None) | (None, Some(_)) | (Some(_), Some(_)) => false,
    };
    if backwards {
        return Err(ToolError::invalid(format!("'{text}' ends before it starts")));
    }
    Ok(())
}

fn parse_expr(text: &str, now_ms: i64) -> Option<OffsetExpr> {
    match text {
        "start" | "beginning" | "earliest" | "oldest" => return Some(OffsetExpr::Start),
        "end" | "latest" | "newest" => return Some(OffsetExpr::End),
        "stored" => return Some(OffsetExpr::Stored),
        _ => {}
    }
    if let Some(text) = text.strip_prefix('@') {
        return time(text, now_ms);
    }
    let (make, digits): (fn(u64) -> OffsetExpr, &str) = match text.as_bytes().first()? {
        b'+' => (OffsetExpr::AfterStart, &text[1..]),
        b'-' => (OffsetExpr::BeforeEnd, &text[1..]),
        _ => (OffsetExpr::At, text),
    };
    if digits.is_empty() || !is_number(digits) {
        return None;
    }
    digits.parse::<u64>().ok().filter(|offset| *offset <= i64::MAX as u64).map(make)
}

fn invalid(text: &str) -> ToolError {
    let error = ToolError::invalid(format!("invalid offset '{text}'"));
    let age = text.trim_start_matches(['@', '-']);
    if age.ends_with(char::is_alphabetic) && parse_time(&format!("-{age}"), 0).is_some() {
        return error.hint(format!("for {age} ago, write @-{age}"));
    }
    match unknown_zone() {
        Some(hint) if text.contains('@') => error.hint(hint),
        Some(_) | None => error.hint(GRAMMAR),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const NOW: i64 = 1_750_000_000_000;
    const HOUR: i64 = 3_600_000;

    fn range(from: OffsetExpr, to: OffsetExpr) -> OffsetRange {
        OffsetRange { from: Some(from), to: Some(to) }
    }

    #[test]
    fn positions() {
        for (text, from) in [
            ("start", OffsetExpr::Start),
            ("beginning", OffsetExpr::Start),
            ("end", OffsetExpr::End),
            ("stored", OffsetExpr::Stored),
            ("0", OffsetExpr::At(0)),
            ("17", OffsetExpr::At(17)),
            ("+5", OffsetExpr::AfterStart(5)),
            ("-5", OffsetExpr::BeforeEnd(5)),
            ("@0", OffsetExpr::Time(0)),
            ("@-1h", OffsetExpr::Time(NOW - HOUR)),
            ("@2023-11-14T22:13:20Z", OffsetExpr::Time(1_700_000_000_000)),
        ] {
            assert_eq!(
                parse_range(text, NOW).unwrap(),
                OffsetRange { from: Some(from), to: None },
                "{text}"
            );
            assert_eq!(parse_offset(text, NOW).unwrap(), from, "{text}");
        }
    }

    #[test]
    fn typed_times_are_in_the_zone_of_the_screen() {
        let zone = TimeZone::fixed(jiff::tz::offset(9));
        for (text, argument) in [
            ("2027-01-08 09:50", "@2027-01-08T00:50:00Z"),
            ("2027-01-08 9:50", "@2027-01-08T00:50:00Z"),
            ("08.01.2027 09:50", "@2027-01-08T00:50:00Z"),
            ("Jan 8, 2027 9:50 AM", "@2027-01-08T00:50:00Z"),
            ("08.01.2027", "@2027-01-07T15:00:00Z"),
            ("@20270108", "@2027-01-07T15:00:00Z"),
            ("08.01.2027 9:50 UTC", "@2027-01-08T09:50:00Z"),
            ("2027-01-08T09:50+01:00", "@2027-01-08T08:50:00Z"),
            ("9:50", "@2025-06-16T00:50:00Z"),
            ("20270108", "20270108"),
            ("@1700000000", "@1700000000"),
            ("-1h", "@-1h"),
            ("end", "end"),
        ] {
            assert_eq!(parse_typed(text, NOW, &zone).unwrap().1, argument, "{text}");
        }
    }

    #[test]
    fn ranges() {
        for (text, expected) in [
            ("3:7", range(OffsetExpr::At(3), OffsetExpr::At(7))),
            ("3:3", range(OffsetExpr::At(3), OffsetExpr::At(3))),
            ("start:end", range(OffsetExpr::Start, OffsetExpr::End)),
            ("stored:end", range(OffsetExpr::Stored, OffsetExpr::End)),
            ("+2:+4", range(OffsetExpr::AfterStart(2), OffsetExpr::AfterStart(4))),
            ("-10:-5", range(OffsetExpr::BeforeEnd(10), OffsetExpr::BeforeEnd(5))),
            ("5:@-1h", range(OffsetExpr::At(5), OffsetExpr::Time(NOW - HOUR))),
            (":end", OffsetRange { from: None, to: Some(OffsetExpr::End) }),
            (":5", OffsetRange { from: None, to: Some(OffsetExpr::At(5)) }),
            ("5:", OffsetRange { from: Some(OffsetExpr::At(5)), to: None }),
            ("@1000:2000", range(OffsetExpr::Time(1000), OffsetExpr::Time(2000))),
            ("@20:@50", range(OffsetExpr::Time(20), OffsetExpr::Time(50))),
            ("@1000:@2000", range(OffsetExpr::Time(1000), OffsetExpr::Time(2000))),
            ("@-2h:-1h", range(OffsetExpr::Time(NOW - 2 * HOUR), OffsetExpr::Time(NOW - HOUR))),
            ("@-5h:+1h", range(OffsetExpr::Time(NOW - 5 * HOUR), OffsetExpr::Time(NOW - 4 * HOUR))),
            ("@-2h:end", range(OffsetExpr::Time(NOW - 2 * HOUR), OffsetExpr::End)),
            (
                "@2023-11-14T22:13:20Z:2023-11-14T23:13:20Z",
                range(
                    OffsetExpr::Time(1_700_000_000_000),
                    OffsetExpr::Time(1_700_000_000_000 + HOUR),
                ),
            ),
            (
                "@2023-11-14T22:13:20+01:00:@now",
                range(OffsetExpr::Time(1_700_000_000_000 - HOUR), OffsetExpr::Time(NOW)),
            ),
        ] {
            assert_eq!(parse_range(text, NOW).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn invalid_input_is_rejected() {
        for text in [
            "",
            "foo",
            "1x",
            "-",
            "+",
            ":",
            "@",
            "@foo",
            "1:foo",
            "foo:1",
            "1:stored",
            "7:3",
            "@2000:1000",
            "@20231399",
            "@202311142213",
            "@12:30",
            "@9:05:30",
            "@12:30:13:30",
            "-5:-10",
            "9223372036854775808",
            "1:2:3",
        ] {
            assert!(parse_range(text, NOW).is_err(), "{text}");
        }
        assert!(parse_offset("1:2", NOW).is_err());
        for text in ["-10m", "@10m"] {
            assert_eq!(
                parse_range(text, NOW).unwrap_err().hint.unwrap(),
                "for 10m ago, write @-10m"
            );
        }
    }
}
