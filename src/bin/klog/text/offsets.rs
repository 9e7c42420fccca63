//! The grammar of positions: `start[:end]`, each side a place in every partition that is read.

use super::time::{parse_time, show_time, unknown_zone};
use crate::exit::Failure;

/// A place in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edge {
    /// The first record there is.
    Start,
    /// After the last record there is.
    End,
    /// Where the group left off.
    Stored,
    /// This offset.
    At(u64),
    /// So many after the start.
    AfterStart(u64),
    /// So many before the end.
    BeforeEnd(u64),
    /// The first record at or after this time, in milliseconds since 1970.
    Time(i64),
}

/// From where to where: `to` is not included, and without it reading goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    /// The first record, where it was given.
    pub from: Option<Edge>,
    /// One after the last.
    pub to: Option<Edge>,
}

/// What a mistaken position is answered with.
pub const GRAMMAR: &str = "expected start, end, stored, N, +N (after the start), -N (before the end), N:M, :end, @TIME, @T1:T2 \
     or @TIME:+1h; TIME is RFC 3339, a date, epoch seconds or milliseconds, or a relative time such as \
     @-1h";

/// The most digits of an hour.
const HOUR_DIGITS: usize = 2;

/// The digits of a date, without and with hour and minute.
const DATE_DIGITS: [usize; 2] = [8, 12];

/// How far clocks and zones may differ, in milliseconds.
const AHEAD_MS_MAX: i64 = 24 * 3_600_000;

impl Edge {
    /// For what deletes or passes over the records before a place: a time that is still far off would mean all of them, and is most likely a
    /// number that was meant otherwise, such as microseconds or the digits of a date and an hour.
    pub fn unless_ahead(self, now_ms: i64) -> Result<Edge, Failure> {
        match self {
            Edge::Time(ms) if AHEAD_MS_MAX < ms.saturating_sub(now_ms) => {
                let failure = Failure::usage(format!("the time was parsed as {}, which is more than a day in the future", show_time(ms)));
                Err(failure
                    .hint("write a time as @2026-01-31T12:00, or in epoch seconds or milliseconds; use 'end' for the end of the log"))
            }
            _ => Ok(self),
        }
    }
}

/// Reads one place.
pub fn parse_edge(text: &str, now_ms: i64) -> Result<Edge, Failure> {
    edge(text, now_ms).ok_or_else(|| refused(text))
}

/// Reads `start[:end]`.
pub fn parse_range(text: &str, now_ms: i64) -> Result<Range, Failure> {
    if let Some(from) = edge(text, now_ms) {
        return Ok(Range { from: Some(from), to: None });
    }
    // Times contain colons too, so every colon is tried: the first one with a place on both sides divides.
    for (at, _) in text.match_indices(':') {
        let (left, right) = (&text[..at], &text[at + 1..]);
        // `@12:30` means no milliseconds of 1970 but an hour, of a day that is not said.
        let is_hour = left.strip_prefix('@').is_some_and(|hour| hour.len() <= HOUR_DIGITS && is_number(hour));
        if is_hour && right.starts_with(|minute: char| minute.is_ascii_digit()) {
            continue;
        }
        let from = match left {
            "" => None,
            given => match edge(given, now_ms) {
                Some(from) => Some(from),
                None => continue,
            },
        };
        let since = if let Some(Edge::Time(ms)) = from { Some(ms) } else { None };
        let to = match right {
            "" if from.is_some() => None,
            given => {
                match edge(given, now_ms).filter(|_| since.is_none() || !is_number(given)).or_else(|| time_after(since?, given, now_ms)) {
                    Some(Edge::Stored) | None => continue,
                    Some(to) => Some(to),
                }
            }
        };
        check_order(text, from, to)?;
        return Ok(Range { from, to });
    }
    Err(refused(text))
}

/// After `@T1:` a plain time needs no `@` of its own, a plain number is a time as well, and `+1h` counts from T1.
fn time_after(since_ms: i64, text: &str, now_ms: i64) -> Option<Edge> {
    time(text, if text.starts_with('+') { since_ms } else { now_ms })
}

/// Not the digits of a date that there is not, or of a date with hour and minute: as milliseconds they would lie before all records.
fn time(text: &str, now_ms: i64) -> Option<Edge> {
    let is_like_date = text.starts_with("20") && DATE_DIGITS.contains(&text.len());
    parse_time(text, now_ms).filter(|ms| !is_like_date || text.parse() != Ok(*ms)).map(Edge::Time)
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn check_order(text: &str, from: Option<Edge>, to: Option<Edge>) -> Result<(), Failure> {
    let backwards = match (from, to) {
        (Some(Edge::At(from)), Some(Edge::At(to))) | (Some(Edge::AfterStart(from)), Some(Edge::AfterStart(to))) => to < from,
        (Some(Edge::BeforeEnd(from)), Some(Edge::BeforeEnd(to))) => from < to,
        (Some(Edge::Time(from)), Some(Edge::Time(to))) => to < from,
        (_, None) | (None, Some(_)) | (Some(_), Some(_)) => false,
    };
    match backwards {
        true => Err(Failure::usage(format!("'{text}' ends before it starts"))),
        false => Ok(()),
    }
}

fn edge(text: &str, now_ms: i64) -> Option<Edge> {
    match text {
        "start" | "beginning" | "earliest" | "oldest" => return Some(Edge::Start),
        "end" | "latest" | "newest" => return Some(Edge::End),
        "stored" => return Some(Edge::Stored),
        _ => {}
    }
    if let Some(text) = text.strip_prefix('@') {
        return time(text, now_ms);
    }
    let (make, digits): (fn(u64) -> Edge, &str) = match text.as_bytes().first()? {
        b'+' => (Edge::AfterStart, &text[1..]),
        b'-' => (Edge::BeforeEnd, &text[1..]),
        _ => (Edge::At, text),
    };
    if digits.is_empty() || !is_number(digits) {
        return None;
    }
    digits.parse::<u64>().ok().filter(|offset| *offset <= i64::MAX as u64).map(make)
}

fn refused(text: &str) -> Failure {
    Failure::usage(format!("invalid offset '{text}'")).hint(unknown_zone().filter(|_| text.contains('@')).unwrap_or(GRAMMAR))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const NOW: i64 = 1_750_000_000_000;
    const HOUR: i64 = 3_600_000;

    fn range(from: Edge, to: Edge) -> Range {
        Range { from: Some(from), to: Some(to) }
    }

    #[test]
    fn positions() {
        for (text, from) in [
            ("start", Edge::Start),
            ("beginning", Edge::Start),
            ("end", Edge::End),
            ("stored", Edge::Stored),
            ("0", Edge::At(0)),
            ("17", Edge::At(17)),
            ("+5", Edge::AfterStart(5)),
            ("-5", Edge::BeforeEnd(5)),
            ("@0", Edge::Time(0)),
            ("@-1h", Edge::Time(NOW - HOUR)),
            ("@2023-11-14T22:13:20Z", Edge::Time(1_700_000_000_000)),
        ] {
            assert_eq!(parse_range(text, NOW).unwrap(), Range { from: Some(from), to: None }, "{text}");
            assert_eq!(parse_edge(text, NOW).unwrap(), from, "{text}");
        }
    }

    #[test]
    fn ranges() {
        for (text, expected) in [
            ("3:7", range(Edge::At(3), Edge::At(7))),
            ("3:3", range(Edge::At(3), Edge::At(3))),
            ("start:end", range(Edge::Start, Edge::End)),
            ("stored:end", range(Edge::Stored, Edge::End)),
            ("+2:+4", range(Edge::AfterStart(2), Edge::AfterStart(4))),
            ("-10:-5", range(Edge::BeforeEnd(10), Edge::BeforeEnd(5))),
            ("5:@-1h", range(Edge::At(5), Edge::Time(NOW - HOUR))),
            (":end", Range { from: None, to: Some(Edge::End) }),
            (":5", Range { from: None, to: Some(Edge::At(5)) }),
            ("5:", Range { from: Some(Edge::At(5)), to: None }),
            ("@1000:2000", range(Edge::Time(1000), Edge::Time(2000))),
            ("@20:@50", range(Edge::Time(20), Edge::Time(50))),
            ("@1000:@2000", range(Edge::Time(1000), Edge::Time(2000))),
            ("@-2h:-1h", range(Edge::Time(NOW - 2 * HOUR), Edge::Time(NOW - HOUR))),
            ("@-5h:+1h", range(Edge::Time(NOW - 5 * HOUR), Edge::Time(NOW - 4 * HOUR))),
            ("@-2h:end", range(Edge::Time(NOW - 2 * HOUR), Edge::End)),
            ("@2023-11-14T22:13:20Z:2023-11-14T23:13:20Z", range(Edge::Time(1_700_000_000_000), Edge::Time(1_700_000_000_000 + HOUR))),
            ("@2023-11-14T22:13:20+01:00:@now", range(Edge::Time(1_700_000_000_000 - HOUR), Edge::Time(NOW))),
        ] {
            assert_eq!(parse_range(text, NOW).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn mistakes() {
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
        assert!(parse_edge("1:2", NOW).is_err());
    }
}
