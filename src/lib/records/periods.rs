//! Divides time into periods that follow the wall clock of the local time zone.
//!
//! A day on which the clocks change is one period of 23 or 25 hours. An hour that occurs twice is
//! two periods.

use std::ops::Range;

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, civil};

use super::ToolError;
use super::time::{local_zone, parse_duration, unknown_zone};

const HOUR_MS: i64 = 3_600_000;
/// Midnight of Monday, 3 January 2000, so that weeks start on Mondays.
const ORIGIN_MS: i64 = 946_857_600_000;

/// Consecutive periods of one length.
#[derive(Clone, Copy, Debug)]
pub struct Periods {
    length: Length,
    zone: &'static TimeZone,
}

#[derive(Clone, Copy, Debug)]
enum Length {
    Milliseconds(i64),
    Months(i32),
}

impl Periods {
    /// Parses a length such as `15m`, `1d`, `1w`, `3mo` or `1y`.
    pub fn parse(text: &str) -> Result<Periods, ToolError> {
        let zone = local_zone().ok_or_else(|| ToolError::invalid(unknown_zone().unwrap_or("")))?;
        let length = Length::parse(text).ok_or_else(|| {
            ToolError::invalid(format!("invalid period '{text}'"))
                .hint("use a length such as 10s, 15m, 1h, 1d, 1w, 1mo or 1y")
        })?;
        Ok(Periods { length, zone })
    }

    /// Returns the period that contains a time. Returns `None` outside the years -9999 to 9999.
    pub fn around(&self, time_ms: i64) -> Option<Range<i64>> {
        let start = self.start_of(time_ms)?;
        let mut end = time_ms;
        loop {
            let next_on_clock = self.on_clock(end)?.end - self.offset_ms(end)?;
            let change = self.zone.following(timestamp(end)?).next();
            let change_ms = change.map_or(i64::MAX, |change| change.timestamp().as_millisecond());
            end = next_on_clock.min(change_ms);
            if self.start_of(end)? != start {
                return Some(start..end);
            }
        }
    }

    /// Formats the start of a period as RFC 3339, with the zone's offset.
    pub fn format(&self, start_ms: i64) -> String {
        let Some(start) = timestamp(start_ms) else { return start_ms.to_string() };
        start.display_with_offset(self.zone.to_offset(start)).to_string()
    }

    fn start_of(&self, mut time_ms: i64) -> Option<i64> {
        let on_clock = self.on_clock(time_ms)?;
        let may_repeat = matches!(self.length, Length::Milliseconds(..=HOUR_MS));
        loop {
            let start = on_clock.start - self.offset_ms(time_ms)?;
            let change = self.zone.preceding(timestamp(time_ms + 1)?).next();
            let change_ms = change.map_or(i64::MIN, |change| change.timestamp().as_millisecond());
            if change_ms < start || change_ms == start && may_repeat {
                return Some(start);
            }
            if self.on_clock(change_ms - 1)? != on_clock {
                return Some(change_ms);
            }
            time_ms = change_ms - 1;
        }
    }

    /// Returns the period that the clock shows at a time, as if the clock were in UTC.
    fn on_clock(&self, time_ms: i64) -> Option<Range<i64>> {
        let clock_ms = self.offset_ms(time_ms)? + time_ms;
        match self.length {
            Length::Milliseconds(length) => {
                let start = clock_ms - (clock_ms - ORIGIN_MS).rem_euclid(length);
                Some(start..start + length)
            }
            Length::Months(length) => {
                let date = TimeZone::UTC.to_datetime(timestamp(clock_ms)?);
                let month = i32::from(date.year()) * 12 + i32::from(date.month()) - 1;
                let start = month - month.rem_euclid(length);
                Some(start_of_month(start)?..start_of_month(start + length)?)
            }
        }
    }

    fn offset_ms(&self, time_ms: i64) -> Option<i64> {
        Some(i64::from(self.zone.to_offset(timestamp(time_ms)?).seconds()) * 1000)
    }
}

impl Length {
    fn parse(text: &str) -> Option<Length> {
        if let Some(duration) = parse_duration(text) {
            let length = i64::try_from(duration.as_millis()).ok()?;
            return (length > 0).then_some(Length::Milliseconds(length));
        }
        let span: Span = text.parse().ok()?;
        let months = i32::from(span.get_years()) * 12 + span.get_months();
        (months > 0 && span.years(0).months(0).is_zero()).then_some(Length::Months(months))
    }
}

/// `month` counts from January of the year 0.
fn start_of_month(month: i32) -> Option<i64> {
    let year = i16::try_from(month.div_euclid(12)).ok()?;
    let date = civil::Date::new(year, month.rem_euclid(12) as i8 + 1, 1).ok()?;
    Some(date.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp().as_millisecond())
}

fn timestamp(time_ms: i64) -> Option<Timestamp> {
    Timestamp::from_millisecond(time_ms).ok()
}
