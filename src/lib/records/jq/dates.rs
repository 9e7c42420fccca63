//! The builtins for dates. A broken-down time is the array of the year, the month from 0, the day,
//! the hour, the minute, the second, the day of the week and the day of the year from 0.
//!
//! jiff's instants end before the last day of 9999, which often means "never". So times are civil
//! here, with an offset beside them.

use std::cmp::Ordering;

use jiff::civil::{Date, DateTime, date};
use jiff::fmt::strtime::{BrokenDownTime, Config, PosixCustom};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Span, Timestamp};

use super::value::exception::{Exception, Outcome};
use super::value::{Builtin, Value};

/// The conversions that jiff and the C library agree on.
const PRINTED: &str = "%AaBbCcDdeFGgHhIjklMmnPpRrSsTtUuVWwXxYyZz";
const PARSED: &str = "%AaBbDdeFHhIjklMmnpRSsTtYyZz";
const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);

/// The time on the clocks of a zone.
struct LocalTime {
    time: DateTime,
    offset: Offset,
    abbreviation: String,
}

pub(super) fn named(name: &str, arity: usize) -> Option<Builtin> {
    Some(match (name, arity) {
        ("now", 0) => |_, _| Ok((Timestamp::now().as_microsecond() as f64 / 1e6).into()),
        ("gmtime", 0) => |input, _| break_down(&input, &TimeZone::UTC),
        ("localtime", 0) => |input, _| break_down(&input, &TimeZone::system()),
        ("mktime", 0) => |input, _| {
            let time = assemble(&input, "mktime requires parsed datetime inputs")?;
            Ok(time.duration_since(EPOCH).as_secs().into())
        },
        ("strftime", 1) => |input, arguments| {
            let invalid = "strftime/1 requires parsed datetime inputs";
            format(&input, &arguments[0], &TimeZone::UTC, invalid)
        },
        ("strflocaltime", 1) => |input, arguments| {
            let invalid = "strflocaltime/1 requires parsed datetime inputs";
            format(&input, &arguments[0], &TimeZone::system(), invalid)
        },
        ("strptime", 1) => |input, arguments| parse(&input, &arguments[0]),
        ("_iso8601", 0) => |input, _| {
            let time = input.as_str().and_then(since_epoch);
            Ok(time.map(|time| time.as_secs_f64().into()).unwrap_or_default())
        },
        _ => return None,
    })
}

impl LocalTime {
    fn at<'a>(seconds: f64, zone: &TimeZone) -> Outcome<'a, LocalTime> {
        let whole = seconds as i64;
        let nearest = whole.clamp(Timestamp::MIN.as_second(), Timestamp::MAX.as_second());
        let instant = Timestamp::from_second(nearest).map_err(|_| out_of_range())?;
        let info = zone.to_offset_info(instant);
        let since_epoch = whole.saturating_add(info.offset().seconds().into());
        match EPOCH.checked_add(SignedDuration::from_secs(since_epoch)) {
            Ok(time) if !seconds.is_nan() => Ok(LocalTime {
                time,
                offset: info.offset(),
                abbreviation: info.abbreviation().to_owned(),
            }),
            _ => Err(out_of_range()),
        }
    }

    fn seconds(&self) -> i64 {
        self.time.duration_since(EPOCH).as_secs() - i64::from(self.offset.seconds())
    }
}

/// Reads ISO 8601 with any fraction and offset. A date or time without an offset is in UTC.
fn since_epoch(text: &str) -> Option<SignedDuration> {
    let pieces = Pieces::parse(text).ok()?;
    let time = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
    // jq reads a leap second as the next one. A zone without an offset would need a guess.
    let has_only_zone = pieces.offset().is_none() && pieces.time_zone_annotation().is_some();
    if has_only_zone || text.contains(":60") {
        return None;
    }
    Some(time.duration_since(EPOCH) - offset.duration_since(Offset::UTC))
}

/// Returns whether text has the form of an RFC 3339 time, with seconds and an offset.
#[inline]
pub(super) fn is_like_time(text: &str) -> bool {
    let Some((date, time)) = text.as_bytes().split_at_checked(11) else { return false };
    matches!(date, [_, _, _, _, b'-', _, _, b'-', _, _, b'T' | b't' | b' '])
        && matches!(time, [_, _, b':', _, _, b':', ..])
        && matches!(time, [.., b'Z' | b'z'] | [.., b'+' | b'-', _, _, b':', _, _])
}

/// Orders two RFC 3339 times. Returns `None` for other text.
#[inline]
pub(super) fn compare(a: &str, b: &str) -> Option<Ordering> {
    if !is_like_time(a) || !is_like_time(b) {
        return None;
    }
    Some(since_epoch(a)?.cmp(&since_epoch(b)?))
}

fn break_down<'a>(value: &Value<'a>, zone: &TimeZone) -> Outcome<'a> {
    let seconds =
        value.as_f64().ok_or_else(|| Exception::error("gmtime() requires numeric inputs", &[]))?;
    Ok(fields(LocalTime::at(seconds, zone)?.time, seconds - seconds.floor()).into())
}

fn fields<'a>(time: DateTime, fraction: f64) -> Vec<Value<'a>> {
    let fields: [f64; 8] = [
        time.year().into(),
        (time.month() - 1).into(),
        time.day().into(),
        time.hour().into(),
        time.minute().into(),
        f64::from(time.second()) + fraction,
        time.weekday().to_sunday_zero_offset().into(),
        (time.day_of_year() - 1).into(),
    ];
    fields.map(Value::from).into()
}

/// A field beyond its range carries over, so that adding to the day gives a later date.
fn assemble<'a>(value: &Value<'a>, invalid: &'static str) -> Outcome<'a, DateTime> {
    let items = if let Value::Array(_) = value { value.children()? } else { Vec::new() };
    let numbers: Vec<_> =
        items.iter().map_while(|item| Some(i64::from(item.as_f64()? as i32))).collect();
    let [year, month, day, hour, minute, second, _, _, ..] = numbers[..] else {
        return Err(Exception::error(invalid, &[]));
    };
    let seconds = (((day - 1) * 24 + hour) * 60 + minute) * 60 + second;
    let time = Span::new()
        .try_months(year * 12 + month)
        .and_then(|months| DateTime::from(Date::ZERO).checked_add(months))
        .and_then(|time| time.checked_add(SignedDuration::from_secs(seconds)));
    time.map_err(|_| out_of_range())
}

fn format<'a>(
    value: &Value<'a>,
    format: &Value<'a>,
    zone: &TimeZone,
    invalid: &'static str,
) -> Outcome<'a> {
    let seconds = match value.as_f64() {
        Some(seconds) => seconds,
        None => {
            let time = assemble(value, invalid)?;
            let in_utc = time.duration_since(EPOCH).as_secs();
            zone.to_timestamp(time).map_or(in_utc, Timestamp::as_second) as f64
        }
    };
    let local = LocalTime::at(seconds, zone)?;
    if format.as_str().is_none() {
        return Err(Exception::error("strftime/1 requires a string format", &[]));
    }
    let layout = rewrite(format, PRINTED, &mut |_, conversion| match conversion {
        's' => Some(local.seconds().to_string()),
        'Z' => Some(local.abbreviation.clone()),
        _ => None,
    })?;
    let mut broken_down = BrokenDownTime::from(local.time);
    broken_down.set_offset(Some(local.offset));
    let config = Config::new().custom(PosixCustom::new());
    let printed = broken_down.to_string_with_config(&config, &layout);
    printed.map(Value::from).map_err(|_| unsupported(format))
}

/// As in jq, an offset from UTC and the name of a zone are read but not applied.
fn parse<'a>(value: &Value<'a>, format: &Value<'a>) -> Outcome<'a> {
    let (Some(text), Some(_)) = (value.as_str(), format.as_str()) else {
        return Err(Exception::error("strptime/1 requires string inputs and arguments", &[]));
    };
    // The C library's `%z` takes each of these.
    let parse_prefix = |layout: &str| {
        let with = |offset| BrokenDownTime::parse_prefix(layout.replace("%z", offset), text).ok();
        ["%z", "%:z", "Z"].into_iter().find_map(with)
    };
    // Its `%Z` skips one word.
    let layout = rewrite(format, PARSED, &mut |before, conversion| {
        (conversion == 'Z').then(|| {
            let rest = parse_prefix(before).and_then(|(_, len)| text.get(len..));
            let word = rest.and_then(|rest| rest.split_ascii_whitespace().next());
            format!(" {}", word.unwrap_or_default().replace('%', "%%"))
        })
    })?;
    let mismatch =
        || Exception::error("date \"%s\" does not match format \"%s\"", &[value, format]);
    let (parsed, len) = parse_prefix(&layout).ok_or_else(mismatch)?;
    let rest = text.get(len..).ok_or_else(mismatch)?;
    if rest.starts_with(|c: char| !c.is_ascii_whitespace()) {
        return Err(mismatch());
    }
    let time = match parsed.timestamp() {
        Some(timestamp) => Ok(timestamp.to_zoned_datetime(TimeZone::system()).datetime()),
        None => parsed.to_datetime(),
    };
    let incomplete = |_| Exception::fatal("\"%s\" is not a complete and valid date", &[value]);
    let mut fields = fields(time.map_err(incomplete)?, 0.0);
    if !rest.is_empty() {
        fields.push(rest.to_owned().into());
    }
    Ok(fields.into())
}

/// Returns the layout for jiff. `replace` gets the layout so far and a conversion, and may return
/// text for it. Fails on a conversion that is not among `known`.
fn rewrite<'a>(
    format: &Value<'a>,
    known: &str,
    replace: &mut dyn FnMut(&str, char) -> Option<String>,
) -> Outcome<'a, String> {
    let mut rest = format.as_str().unwrap_or_default();
    let mut layout = String::new();
    while let Some(start) = rest.find('%') {
        layout += &rest[..start];
        let after_flags = rest[start + 1..].trim_start_matches(['-', '_', '0', '^']);
        let conversion = after_flags.chars().next().filter(|c| known.contains(*c));
        let conversion = conversion.ok_or_else(|| unsupported(format))?;
        let end = rest.len() - after_flags.len() + 1;
        let replacement = replace(&layout, conversion);
        layout += replacement.as_deref().unwrap_or(&rest[start..end]);
        rest = &rest[end..];
    }
    Ok(layout + rest)
}

fn unsupported<'a>(format: &Value<'a>) -> Exception<'a> {
    Exception::fatal("the time format \"%s\" has an unsupported conversion", &[format])
}

fn out_of_range<'a>() -> Exception<'a> {
    Exception::fatal(
        "the time is not within the years -9999 to 9999; divide milliseconds by 1000",
        &[],
    )
}
