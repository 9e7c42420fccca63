//! Rewrites dates and times to ISO 8601.

use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;

use super::{Convention, Readings};
use crate::schema::CellType;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const NOT_A_DATE: &str = "is not a valid date with a four-digit year, such as 2026-01-31, \
     31.01.2026, 1/31/2026 or 31 Jan 2026";

/// Converts a cell of a date or timestamp column. An error completes a sentence that starts with
/// the cell.
pub(super) fn convert(
    cell: &str,
    cell_type: CellType,
    order: &mut Convention,
    zone: Option<&TimeZone>,
) -> Result<Option<String>, String> {
    let is_count = cell.parse::<f64>().is_ok();
    // Avro counts time since 1970, and checks the unit itself. A cell in braces is a union wrapper
    // or a message.
    if (is_count && matches!(cell_type, CellType::Timestamp | CellType::LocalTimestamp))
        || cell.starts_with('{')
    {
        return Ok(None);
    }

    let mut rewritten = None;
    if !is_extended_iso(cell) {
        rewritten = Some(match Pieces::parse(cell) {
            Ok(pieces) => pieces.to_string(),
            Err(_) if is_count => {
                return Err(
                    "is a number, not a date; format the spreadsheet's column as dates".to_owned()
                );
            }
            Err(_) => to_iso(cell, order)?,
        });
    }

    let pieces = Pieces::parse(rewritten.as_deref().unwrap_or(cell))
        .map_err(|_| "is not a valid date or time")?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    match (cell_type, pieces.offset(), zone) {
        (CellType::Date, None, _) if local.time() == Time::midnight() => {
            Ok(Some(local.date().to_string()))
        }
        (CellType::Date, ..) => Err("has a time, but the field is a date".to_owned()),
        (CellType::LocalTimestamp, Some(_), _) => {
            Err("has a UTC offset, but the field is a local timestamp".to_owned())
        }
        (CellType::Timestamp, None, None) => {
            Err("has no UTC offset; add --time-zone, such as --time-zone UTC".to_owned())
        }
        (CellType::Timestamp | CellType::TimestampText, None, Some(zone)) => {
            let offset = match zone.to_ambiguous_timestamp(local).offset() {
                jiff::tz::AmbiguousOffset::Unambiguous { offset } => offset,
                _ => return Err(
                    "is skipped or repeated when the clocks change; add a UTC offset to the cell"
                        .to_owned(),
                ),
            };
            Ok(Some(Pieces::from(local).with_offset(offset).to_string()))
        }
        _ => Ok(rewritten),
    }
}

/// Splits a cell into its date and its time, which may be empty.
pub(super) fn split(cell: &str) -> (&str, &str) {
    let Some(colon) = cell.find(':') else { return (cell, "") };
    let (date, time) =
        cell.split_at(cell[..colon].trim_end_matches(|c: char| c.is_ascii_digit()).len());
    (date.trim_end_matches(|c: char| c.is_whitespace() || matches!(c, ',' | 'T')), time)
}

/// Returns a date as it reads with the day first, and with the month first. Both are equal if the
/// spelling has only one order.
pub(super) fn readings(text: &str) -> Readings {
    let parts: Vec<&str> = text
        .split(|c: char| c.is_whitespace() || "./-,".contains(c))
        .filter(|part| !part.is_empty())
        .collect();
    let [first, second, third] = parts[..] else { return [None, None] };
    let is_name = |part: &str| part.starts_with(char::is_alphabetic);
    let only = if is_name(first) {
        date(third, first, second)
    } else if is_name(second) && first.len() < 4 {
        date(third, second, first)
    } else if first.len() == 4 {
        date(first, second, third)
    } else {
        // Spreadsheets write points only in locales that put the day first.
        let month_first = if text.contains('.') { None } else { date(third, first, second) };
        return [date(third, second, first), month_first];
    };
    [only.clone(), only]
}

/// Converts `8:30`, `8:30:15.25` or `8:30 PM`.
pub(super) fn time_of_day(text: &str) -> Option<String> {
    let (clock, suffix) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c)).unwrap_or(text.len()),
    );
    let (hour, rest) = clock.split_once(':')?;
    let hour = match (hour.parse::<u8>().ok()?, suffix.trim().to_ascii_lowercase().as_str()) {
        (hour, "") => hour,
        (hour @ 1..=12, "am") => hour % 12,
        (hour @ 1..=12, "pm") => hour % 12 + 12,
        _ => return None,
    };
    Some(format!("{hour:02}:{rest}").parse::<Time>().ok()?.to_string())
}

/// Returns whether a cell starts like RFC 3339 and has no spaces.
fn is_extended_iso(cell: &str) -> bool {
    matches!(
        cell.as_bytes(),
        [_, _, _, _, b'-', _, _, b'-', _, _] | [_, _, _, _, b'-', _, _, b'-', _, _, b'T', ..]
    ) && !cell.contains(' ')
}

fn to_iso(cell: &str, order: &mut Convention) -> Result<String, String> {
    let (date, time) = split(cell);
    let date = order.choose(readings(date), false)?.ok_or(NOT_A_DATE)?;
    if time.is_empty() {
        return Ok(date);
    }
    let (time, offset) = match ["Z", "UTC", "GMT"].iter().find_map(|name| time.strip_suffix(name)) {
        Some(time) => (time, "Z"),
        None => time.split_at(time.find(['+', '-']).unwrap_or(time.len())),
    };
    let time = time_of_day(time)
        .ok_or("does not end in a time such as 14:30:00, 2:30 PM or 14:30 +01:00")?;
    Ok(format!("{date}T{time}{offset}"))
}

fn date(year: &str, month: &str, day: &str) -> Option<String> {
    let name = month.to_ascii_lowercase();
    let named = || {
        (1..)
            .zip(MONTHS)
            .find(|(_, full)| name.len() >= 3 && full.starts_with(&name))
            .map(|(number, _)| number)
    };
    if year.len() != 4 {
        return None;
    }
    let year = year.parse().ok()?;
    Some(Date::new(year, month.parse().ok().or_else(named)?, day.parse().ok()?).ok()?.to_string())
}
