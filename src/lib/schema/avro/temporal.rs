//! Avro's dates, times and timestamps as ISO 8601 text.

use jiff::SignedDuration;
use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;

const EPOCH: Date = Date::constant(1970, 1, 1);
const DAY_SECONDS: i64 = 86_400;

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
        let (_, name, kind, fraction_digits) = LOGICAL_TYPES.into_iter().find(|known| (known.0, known.1) == (primitive, logical_type))?;
        Some(Temporal { name, kind, fraction_digits })
    }

    pub fn describe(self) -> String {
        let mut example = Vec::new();
        self.write(30, &mut example);
        format!("{} (such as {})", self.name, String::from_utf8_lossy(&example))
    }

    /// Appends a JSON string. Returns `None` and appends nothing for a time outside the day or a year outside 0 to 9999.
    pub fn write(self, value: i64, out: &mut Vec<u8>) -> Option<()> {
        let per_second = 10_i64.pow(self.fraction_digits);
        let seconds = if self.kind == Kind::Date { value.checked_mul(DAY_SECONDS)? } else { value.div_euclid(per_second) };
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
            let is_plain = text.contains(':') && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.'));
            text.parse::<Time>().ok().filter(|_| is_plain)?.duration_since(Time::midnight())
        } else {
            let pieces = Pieces::parse(text).ok()?;
            let offset = pieces.to_numeric_offset();
            if offset.is_some() != (self.kind == Kind::Timestamp) {
                return None;
            }
            let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
            local.duration_since(EPOCH.into()) - SignedDuration::from_secs(offset.map_or(0, |offset| offset.seconds().into()))
        };
        let unit_nanos = 10_i128.pow(9 - self.fraction_digits) * if self.kind == Kind::Date { DAY_SECONDS.into() } else { 1 };
        (elapsed.as_nanos() / unit_nanos).try_into().ok().filter(|_| elapsed.as_nanos() % unit_nanos == 0)
    }
}

#[inline]
fn write_part(separator: u8, mut value: i64, width: usize, out: &mut Vec<u8>) {
    let mut text = [separator; 10];
    for digit in text[1..=width].iter_mut().rev() {
        (*digit, value) = (b'0' + (value % 10) as u8, value / 10);
    }
    out.extend_from_slice(&text[..=width]);
}
