//! Parses and formats times and durations.

use std::sync::LazyLock;
use std::time::SystemTime;

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime, civil};

use super::dates::to_iso;
use crate::types::WallMs;
pub use crate::types::duration::parse_duration;
use crate::types::duration::parse_span;

/// Numbers of this length are epoch seconds (1973 to 2286). As milliseconds they would fall in
/// early 1970.
const SECONDS_DIGITS: std::ops::RangeInclusive<usize> = 9..=10;
/// The same years in epoch milliseconds.
const MILLISECONDS_DIGITS: std::ops::RangeInclusive<usize> = 12..=13;
/// The digits of a date such as `20261218`.
const DATE_DIGITS: usize = 8;

/// Returns the current time in epoch milliseconds.
pub fn now_ms() -> i64 {
    WallMs::from(SystemTime::now()).0
}

/// Parses a time to epoch milliseconds. Accepts RFC 3339, a local date with optional time, epoch
/// seconds or milliseconds, `now`, and durations relative to `now_ms` such as `-1h`. Local times
/// are rejected if `TZ` names an unknown zone.
pub fn parse_time(text: &str, now_ms: i64) -> Option<i64> {
    parse_time_in(text, now_ms, local_zone())
}

/// Parses epoch seconds, milliseconds, microseconds or nanoseconds in a record's data, with an
/// optional fraction.
///
/// Numbers of other lengths are rejected. They are probably a spreadsheet's day count, or a date.
pub(super) fn parse_epoch(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    // As milliseconds, 202612141030 would be in 1976.
    if whole.len() == "202612141030".len()
        && civil::DateTime::strptime("%Y%m%d%H%M", whole)
            .is_ok_and(|it| (1970..2100).contains(&it.year()))
    {
        return None;
    }
    let number: i64 = whole.parse().ok()?;
    let append_digit = |number, digit: u8| number * 10 + i64::from(digit - b'0');
    match whole.len() {
        digits if SECONDS_DIGITS.contains(&digits) => {
            Some(fraction.bytes().chain(*b"000").take(3).fold(number, append_digit))
        }
        digits => [(0, 1), (3, 1_000), (6, 1_000_000)].into_iter().find_map(|(more, per_ms)| {
            MILLISECONDS_DIGITS.contains(&digits.checked_sub(more)?).then_some(number / per_ms)
        }),
    }
}

/// Parses an absolute date with an optional time.
pub(super) fn parse_record_date(text: &str) -> Option<i64> {
    if text == "now" || text.starts_with(['-', '+']) {
        return None;
    }
    parse_time_in(text, 0, local_zone())
}

/// Returns `None` if `TZ` names an unknown zone.
pub(super) fn local_zone() -> Option<&'static TimeZone> {
    static ZONE: LazyLock<Option<TimeZone>> =
        LazyLock::new(|| unknown_zone().is_none().then(TimeZone::system));
    ZONE.as_ref()
}

/// Returns an error message if `TZ` names an unknown zone. Falling back to UTC could delete the
/// wrong records.
pub(super) fn unknown_zone() -> Option<&'static str> {
    static MESSAGE: LazyLock<Option<String>> = LazyLock::new(|| {
        let is_plain = |name: &str| {
            ["", "UTC", "GMT"].contains(&name.trim_start_matches(':').trim_start_matches("Etc/"))
        };
        let name = std::env::var("TZ")
            .ok()
            .filter(|name| !is_plain(name) && TimeZone::try_system().is_err())?;
        Some(format!(
            "unknown time zone '{name}' in TZ: install tzdata, or include a UTC offset as in \
             2026-01-31T12:00+01:00"
        ))
    });
    MESSAGE.as_deref()
}

/// Returns the message to append to text that [`parse_time`] rejected.
pub fn invalid_time_message() -> String {
    unknown_zone().map_or_else(
        || "is not a valid time".to_owned(),
        |why| format!("is not a valid time; {why}"),
    )
}

/// Rejects timestamps before 1970, as Kafka's producer does. -1 means no timestamp.
pub(super) fn check_timestamp(ms: i64) -> Result<i64, String> {
    if ms < -1 {
        Err(format!("invalid timestamp {ms}: expected epoch milliseconds, or -1 for none"))
    } else {
        Ok(ms)
    }
}

/// Like [`parse_time`], with local times in `zone`.
pub(super) fn parse_time_in(text: &str, now_ms: i64, zone: Option<&TimeZone>) -> Option<i64> {
    if text.is_empty() {
        return None;
    }
    if text == "now" {
        return Some(now_ms);
    }

    let date = |text: &str| {
        Some(
            text.parse::<civil::DateTime>()
                .ok()?
                .to_zoned_datetime(zone?.clone())
                .ok()?
                .timestamp()
                .as_millisecond(),
        )
    };
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        let number: i64 = text.parse().ok()?;
        return Some(match text.len() {
            DATE_DIGITS if text.parse::<civil::Date>().is_ok() => date(text)?,
            digits if SECONDS_DIGITS.contains(&digits) => number * 1000,
            _ => number,
        });
    }

    if let Some(span) = text.strip_prefix(['-', '+']) {
        if !span.starts_with(|first: char| first.is_ascii_digit()) {
            return None;
        }
        let span = parse_span(span)?;
        let now = Timestamp::from_millisecond(now_ms)
            .ok()?
            .to_zoned_datetime(zone.cloned().unwrap_or(TimeZone::UTC));
        let then: ZonedDateTime = if text.starts_with('-') {
            now.checked_sub(span).ok()?
        } else {
            now.checked_add(span).ok()?
        };
        return Some(then.timestamp().as_millisecond());
    }

    if let Ok(at) = text.parse::<Timestamp>() {
        return Some(at.as_millisecond());
    }
    // `civil::DateTime` would ignore a zone in brackets.
    if text.contains('[') {
        return Some(text.parse::<ZonedDateTime>().ok()?.timestamp().as_millisecond());
    }
    date(text).or_else(|| {
        let iso = to_iso(text, |readings| match readings {
            [Some(day_first), Some(month_first)] if day_first != month_first => Ok(None),
            [day_first, month_first] => Ok(day_first.or(month_first)),
        });
        let iso = iso.ok()?;
        iso.parse::<Timestamp>().ok().map(|time| time.as_millisecond()).or_else(|| date(&iso))
    })
}

/// Converts a record timestamp. Returns `None` for -1 and for values out of range.
pub(super) fn to_timestamp(ms: i64) -> Option<Timestamp> {
    if ms == -1 { None } else { Timestamp::from_millisecond(ms).ok() }
}

/// Formats a timestamp as RFC 3339 in UTC. -1 and values out of range are written as numbers.
pub fn format_time(ms: i64) -> String {
    to_timestamp(ms)
        .map_or_else(|| ms.to_string(), |at| at.strftime("%Y-%m-%dT%H:%M:%S%.3fZ").to_string())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::time::Duration;

    use super::*;

    const NOW: i64 = 1_750_000_000_000;

    #[test]
    fn times() {
        let hour = 3_600_000;
        for (text, expected) in [
            ("0", Some(0)),
            ("1700000000123", Some(1_700_000_000_123)),
            ("1700000000", Some(1_700_000_000_000)),
            ("999999999", Some(999_999_999_000)),
            ("20231114", Some(1_700_000_000_000 - (22 * 60 + 13) * 60_000 - 20_000)),
            ("20231399", Some(20_231_399)),
            ("-1,440m", None),
            ("3600000", Some(hour)),
            ("now", Some(NOW)),
            ("-1h", Some(NOW - hour)),
            ("-90m", Some(NOW - 90 * 60_000)),
            ("-2d", Some(NOW - 48 * hour)),
            ("-1h30m", Some(NOW - 90 * 60_000)),
            ("+1h", Some(NOW + hour)),
            ("2023-11-14T22:13:20Z", Some(1_700_000_000_000)),
            ("2023-11-14T22:13:20.5+01:00", Some(1_700_000_000_500 - hour)),
            ("2023-11-14 22:13:20Z", Some(1_700_000_000_000)),
            ("2023-11-14", Some(1_700_000_000_000 - (22 * 60 + 13) * 60_000 - 20_000)),
            ("2023-11-14T22:13", Some(1_700_000_000_000 - 20_000)),
            ("2023-11-14T23:13:20[+01:00]", Some(1_700_000_000_000)),
            ("2023-11-14T22:13[Nowhere/Land]", None),
            ("14.11.2023 22:13:20", Some(1_700_000_000_000)),
            ("Tue, 14 Nov 2023 22:13:20 GMT", Some(1_700_000_000_000)),
            ("2023-11-14 23:13:20 +0100 UTC", Some(1_700_000_000_000)),
            ("2/3/2023", None),
            ("", None),
            ("-", None),
            ("--1h", None),
            ("yesterday", None),
            ("-5", None),
            ("2023-13-01", None),
        ] {
            assert_eq!(parse_time_in(text, NOW, Some(&TimeZone::UTC)), expected, "{text}");
        }
    }

    #[test]
    fn durations() {
        for (text, ms) in
            [("10", 10_000), ("10s", 10_000), ("1m30s", 90_000), ("250ms", 250), ("1d", 86_400_000)]
        {
            assert_eq!(parse_duration(text).unwrap(), Duration::from_millis(ms), "{text}");
        }
        for text in ["", "x", "-1s", "1,000s"] {
            assert!(parse_duration(text).is_none(), "{text}");
        }
    }

    #[test]
    fn shown() {
        assert_eq!(format_time(1_700_000_000_123), "2023-11-14T22:13:20.123Z");
        assert_eq!(format_time(-1), "-1", "a record without a time was not written in 1969");
        assert_eq!(format_time(i64::MIN), i64::MIN.to_string());
    }
}
