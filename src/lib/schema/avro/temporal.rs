//! Avro's dates, times and timestamps as ISO 8601 text.

use jiff::SignedDuration;
use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;

use crate::schema::CellType;

const EPOCH: Date = Date::constant(1970, 1, 1);
const DAY_SECONDS: i64 = 86_400;
/// The units in which programs count time since 1970, each with its fraction digits.
const UNITS: [(&str, u32); 4] =
    [("seconds", 0), ("milliseconds", 3), ("microseconds", 6), ("nanoseconds", 9)];
/// The years 2001 to 2286 in epoch seconds. A count that lies in them in another unit than its own
/// is a mistake.
const RECENT_SECONDS: std::ops::Range<i64> = 1_000_000_000..10_000_000_000;
/// 1973 in epoch seconds. Seconds, day counts and digits such as 20260131 all fall closer to 1970
/// than this.
const CELL_SECONDS_MIN: u64 = 100_000_000;
/// The end of the year 9999 in epoch seconds.
const CELL_SECONDS_MAX: u64 = 253_402_300_800;

/// A logical type that counts days or fractions of a second.
#[derive(Clone, Copy)]
pub(super) struct Temporal {
    name: &'static str,
    kind: Kind,
    fraction_digits: u32,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Date,
    Time,
    Timestamp,
    LocalTimestamp,
}

const LOGICAL_TYPES: [(&str, &str, Kind, u32); 9] = [
    ("int", "date", Kind::Date, 0),
    ("int", "time-millis", Kind::Time, 3),
    ("long", "time-micros", Kind::Time, 6),
    ("long", "timestamp-millis", Kind::Timestamp, 3),
    ("long", "timestamp-micros", Kind::Timestamp, 6),
    ("long", "timestamp-nanos", Kind::Timestamp, 9),
    ("long", "local-timestamp-millis", Kind::LocalTimestamp, 3),
    ("long", "local-timestamp-micros", Kind::LocalTimestamp, 6),
    ("long", "local-timestamp-nanos", Kind::LocalTimestamp, 9),
];

impl Temporal {
    pub fn find(primitive: &str, logical_type: &str) -> Option<Temporal> {
        let (_, name, kind, fraction_digits) = LOGICAL_TYPES
            .into_iter()
            .find(|known| (known.0, known.1) == (primitive, logical_type))?;
        Some(Temporal { name, kind, fraction_digits })
    }

    pub fn describe(self) -> String {
        let mut example = Vec::new();
        self.write(30, &mut example);
        format!("{} (such as {})", self.name, String::from_utf8_lossy(&example))
    }

    pub fn cell_type(self) -> CellType {
        match self.kind {
            Kind::Date => CellType::Date,
            Kind::Time => CellType::Time,
            Kind::Timestamp => CellType::Timestamp,
            Kind::LocalTimestamp => CellType::LocalTimestamp,
        }
    }

    /// Returns how many of this type's unit a day has.
    #[cfg(feature = "cli")]
    pub fn per_day(self) -> i64 {
        if self.kind == Kind::Date { 1 } else { DAY_SECONDS * 10_i64.pow(self.fraction_digits) }
    }

    /// Explains why a JSON number is probably in a coarser unit than this timestamp's.
    ///
    /// A finer unit is accepted, because it gives a year after 9999, which [`Self::write`] leaves
    /// as a number that must be read back.
    pub fn doubt_number(self, count: i64) -> Option<String> {
        self.other_unit(count, |digits| digits < self.fraction_digits)
    }

    /// Explains why a number in a CSV cell is probably not a count of this timestamp's unit.
    pub fn doubt_cell(self, count: i64) -> Option<String> {
        let seconds = count.unsigned_abs() / 10_u64.pow(self.fraction_digits);
        let is_odd = self.is_timestamp()
            && count != 0
            && !(CELL_SECONDS_MIN..CELL_SECONDS_MAX).contains(&seconds);
        let when = if seconds < CELL_SECONDS_MIN {
            "close to 1970"
        } else {
            "outside the years 0 to 9999"
        };
        self.other_unit(count, |digits| digits != self.fraction_digits).or_else(|| {
            is_odd.then(|| {
                format!("as epoch {} it is {when}; write it as a date and time", self.unit())
            })
        })
    }

    fn other_unit(self, count: i64, is_candidate: impl Fn(u32) -> bool) -> Option<String> {
        let is_likely = |digits: u32| {
            self.is_timestamp()
                && is_candidate(digits)
                && RECENT_SECONDS.contains(&(count / 10_i64.pow(digits)))
        };
        let (unit, _) = UNITS.into_iter().find(|(_, digits)| is_likely(*digits))?;
        Some(format!(
            "it looks like epoch {unit}; convert it to {}, or write it as a date and time",
            self.unit()
        ))
    }

    fn is_timestamp(self) -> bool {
        matches!(self.kind, Kind::Timestamp | Kind::LocalTimestamp)
    }

    fn unit(self) -> &'static str {
        UNITS[self.fraction_digits as usize / 3].0
    }

    /// Appends a JSON string. Returns `None` and appends nothing for a time outside the day or a
    /// year outside 0 to 9999.
    pub fn write(self, value: i64, out: &mut Vec<u8>) -> Option<()> {
        let per_second = 10_i64.pow(self.fraction_digits);
        let seconds = if self.kind == Kind::Date {
            value.checked_mul(DAY_SECONDS)?
        } else {
            value.div_euclid(per_second)
        };
        let time = seconds.rem_euclid(DAY_SECONDS);
        let date = EPOCH.checked_add(SignedDuration::from_secs(seconds - time)).ok()?;
        if date.year() < 0 || (self.kind == Kind::Time && date != EPOCH) {
            return None;
        }

        if self.kind != Kind::Time {
            write_part(b'"', date.year().into(), 4, out);
            write_part(b'-', date.month().into(), 2, out);
            write_part(b'-', date.day().into(), 2, out);
        }
        if self.kind != Kind::Date {
            write_part(if self.kind == Kind::Time { b'"' } else { b'T' }, time / 3600, 2, out);
            write_part(b':', time / 60 % 60, 2, out);
            write_part(b':', time % 60, 2, out);
            write_part(b'.', value.rem_euclid(per_second), self.fraction_digits as usize, out);
        }
        out.extend_from_slice(if self.kind == Kind::Timestamp { b"Z\"" } else { b"\"" });
        Some(())
    }

    /// Rejects text that says more than the type can hold, and a timestamp without a UTC offset.
    pub fn parse(self, text: &str) -> Option<i64> {
        let elapsed = if self.kind == Kind::Time {
            let is_plain = text.contains(':')
                && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.'));
            if !is_plain {
                return None;
            }
            text.parse::<Time>().ok()?.duration_since(Time::midnight())
        } else {
            let pieces = Pieces::parse(text).ok()?;
            let offset = pieces.to_numeric_offset();
            if offset.is_some() != (self.kind == Kind::Timestamp) {
                return None;
            }
            let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
            local.duration_since(EPOCH.into())
                - SignedDuration::from_secs(offset.map_or(0, |offset| offset.seconds().into()))
        };
        let unit_nanos = 10_i128.pow(9 - self.fraction_digits)
            * if self.kind == Kind::Date { DAY_SECONDS.into() } else { 1 };
        if elapsed.as_nanos() % unit_nanos != 0 {
            return None;
        }
        (elapsed.as_nanos() / unit_nanos).try_into().ok()
    }
}

#[inline]
fn write_part(separator: u8, mut value: i64, width: usize, out: &mut Vec<u8>) {
    let mut text = [separator; 10];
    for digit in text[1..=width].iter_mut().rev() {
        *digit = b'0' + (value % 10) as u8;
        value /= 10;
    }
    out.extend_from_slice(&text[..=width]);
}
