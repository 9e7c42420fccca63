//! The builtins for dates. A broken-down time is the array of the year, the month from 0, the day,
//! the hour, the minute, the second, the day of the week and the day of the year from 0.

use jiff::civil::{Date, DateTime};
use jiff::fmt::strtime::{BrokenDownTime, Config, PosixCustom};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Span, Timestamp, Zoned};

use super::value::exception::{Exception, Outcome};
use super::value::{Builtin, Value};

/// The conversions that jiff and the C library agree on.
const PRINTED: &str = "%AaBbCcDdeFGgHhIjklMmnPpRrSsTtUuVWwXxYyZz";
const PARSED: &str = "%AaBbDdeFHhIjklMmnpRSsTtYyz";

pub(super) fn named(name: &str, arity: usize) -> Option<Builtin> {
    Some(match (name, arity) {
        ("now", 0) => |_, _| Ok((Timestamp::now().as_microsecond() as f64 / 1e6).into()),
        ("gmtime", 0) => |input, _| break_down(&input, TimeZone::UTC),
        ("localtime", 0) => |input, _| break_down(&input, TimeZone::system()),
        ("mktime", 0) => |input, _| {
            let time = assemble(&input, TimeZone::UTC, "mktime requires parsed datetime inputs")?;
            Ok(time.timestamp().as_second().into())
        },
        ("strftime", 1) => |input, arguments| {
            format(
                &input,
                &arguments[0],
                TimeZone::UTC,
                "strftime/1 requires parsed datetime inputs",
            )
        },
        ("strflocaltime", 1) => |input, arguments| {
            format(
                &input,
                &arguments[0],
                TimeZone::system(),
                "strflocaltime/1 requires parsed datetime inputs",
            )
        },
        ("strptime", 1) => |input, arguments| parse(&input, &arguments[0]),
        _ => return None,
    })
}

fn at_second<'a>(seconds: f64, zone: TimeZone) -> Outcome<'a, Zoned> {
    match Timestamp::from_second(seconds as i64) {
        Ok(time) if !seconds.is_nan() => Ok(time.to_zoned(zone)),
        _ => Err(out_of_range()),
    }
}

fn break_down<'a>(value: &Value<'a>, zone: TimeZone) -> Outcome<'a> {
    let seconds =
        value.as_f64().ok_or_else(|| Exception::error("gmtime() requires numeric inputs", &[]))?;
    Ok(fields(at_second(seconds, zone)?.datetime(), seconds - seconds.floor()).into())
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
fn assemble<'a>(value: &Value<'a>, zone: TimeZone, invalid: &'static str) -> Outcome<'a, Zoned> {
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
        .and_then(|time| time.checked_add(SignedDuration::from_secs(seconds)))
        .and_then(|time| time.to_zoned(zone));
    time.map_err(|_| out_of_range())
}

fn format<'a>(
    value: &Value<'a>,
    format: &Value<'a>,
    zone: TimeZone,
    invalid: &'static str,
) -> Outcome<'a> {
    let time = match value.as_f64() {
        Some(seconds) => at_second(seconds, zone)?,
        None => assemble(value, zone, invalid)?,
    };
    let text = format
        .as_str()
        .ok_or_else(|| Exception::error("strftime/1 requires a string format", &[]))?;
    check_conversions(format, PRINTED)?;
    let config = Config::new().custom(PosixCustom::new());
    let printed = BrokenDownTime::from(&time).to_string_with_config(&config, text);
    printed.map(Value::from).map_err(|_| unsupported(format))
}

/// As in jq, an offset from UTC is read but not applied.
fn parse<'a>(value: &Value<'a>, format: &Value<'a>) -> Outcome<'a> {
    let (Some(text), Some(layout)) = (value.as_str(), format.as_str()) else {
        return Err(Exception::error("strptime/1 requires string inputs and arguments", &[]));
    };
    check_conversions(format, PARSED)?;
    let mismatch =
        || Exception::error("date \"%s\" does not match format \"%s\"", &[value, format]);
    // The C library's `%z` takes each of these.
    let parse_with = |offset| BrokenDownTime::parse_prefix(layout.replace("%z", offset), text).ok();
    let (parsed, len) = ["%z", "%:z", "Z"].into_iter().find_map(parse_with).ok_or_else(mismatch)?;
    let rest = text.get(len..).ok_or_else(mismatch)?;
    if rest.starts_with(|c: char| !c.is_ascii_whitespace()) {
        return Err(mismatch());
    }
    let time = match parsed.timestamp() {
        Some(timestamp) => Ok(timestamp.to_zoned(TimeZone::system()).datetime()),
        None => parsed.to_datetime(),
    };
    let incomplete = |_| Exception::fatal("\"%s\" is not a complete and valid date", &[value]);
    let mut fields = fields(time.map_err(incomplete)?, 0.0);
    if !rest.is_empty() {
        fields.push(rest.to_owned().into());
    }
    Ok(fields.into())
}

fn check_conversions<'a>(format: &Value<'a>, known: &str) -> Outcome<'a, ()> {
    let mut chars = format.as_str().unwrap_or_default().chars();
    while chars.any(|c| c == '%') {
        if !chars.find(|c| !"-_0^".contains(*c)).is_some_and(|c| known.contains(c)) {
            return Err(unsupported(format));
        }
    }
    Ok(())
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
