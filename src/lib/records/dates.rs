//! Rewrites dates and times, as people and spreadsheets spell them, to ISO 8601.

use jiff::civil::{Date, Time};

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
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const NOT_A_DATE: &str = "is not a valid date with a four-digit year, such as 2026-01-31, \
     31.01.2026, 1/31/2026 or 31 Jan 2026";

/// A text under each of two conventions, if it is valid under that one.
pub(super) type Readings = [Option<String>; 2];

/// Converts a date with an optional time and UTC offset. `choose` picks among the [`readings`] of
/// the date. An error completes a sentence that starts with the text.
pub(super) fn to_iso(
    text: &str,
    choose: impl FnOnce(Readings) -> Result<Option<String>, String>,
) -> Result<String, String> {
    let (date, time) = split(text);
    let date = choose(readings(date))?.ok_or(NOT_A_DATE)?;
    if time.is_empty() {
        return Ok(date);
    }
    // Go writes both an offset and a name.
    let in_utc = ["Z", "UTC", "GMT"].iter().find_map(|name| time.strip_suffix(name));
    let time = in_utc.unwrap_or(time).trim_end();
    let (time, offset) = time.split_at(time.find(['+', '-']).unwrap_or(time.len()));
    let offset = if offset.is_empty() && in_utc.is_some() { "Z" } else { offset };
    let time = time_of_day(time)
        .ok_or("does not end in a time such as 14:30:00, 2:30 PM or 14:30 +01:00")?;
    Ok(format!("{date}T{time}{offset}"))
}

/// Splits a text into its date and its time, which may be empty.
pub(super) fn split(text: &str) -> (&str, &str) {
    let Some(colon) = text.find(':') else { return (text, "") };
    let hour_at = text[..colon].trim_end_matches(|c: char| c.is_ascii_digit()).len();
    // Web servers write a colon after the year.
    if colon - hour_at == "2026".len() {
        return (&text[..colon], &text[colon + 1..]);
    }
    let (date, time) = text.split_at(hour_at);
    (date.trim_end_matches(|c: char| c.is_whitespace() || matches!(c, ',' | 'T')), time)
}

/// Returns a date as it reads with the day first, and with the month first. Both are equal if the
/// spelling has only one order.
pub(super) fn readings(text: &str) -> Readings {
    let parts: Vec<&str> = text
        .split(|c: char| c.is_whitespace() || "./-,".contains(c))
        .filter(|part| !part.is_empty())
        .skip_while(is_weekday)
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

fn is_weekday(word: &&str) -> bool {
    word.get(..3).is_some_and(|start| WEEKDAYS.iter().any(|day| day.eq_ignore_ascii_case(start)))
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
