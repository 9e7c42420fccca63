//! Rewrites numbers, dates and times as spreadsheets save them to the forms that schemas accept.
//!
//! `1.234` and `2/3/2026` have two readings. A flag or the file's other cells decide between them,
//! and otherwise the cell is rejected.

mod dates;
mod numbers;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::excerpt;
use crate::records::ToolError;
use crate::records::dates::{Readings, readings, split, time_of_day};
use crate::records::time::{local_zone, parse_epoch, parse_record_date};
use crate::schema::{CellType, Column};

/// The decimal separator of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalMark {
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

/// The order of a date that ends in its year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// `31/1/2026`
    DayFirst,
    /// `1/31/2026`
    MonthFirst,
}

/// What the user has said about the spelling of cells.
#[derive(Clone, Debug, Default)]
pub struct CellLocale {
    /// `None` lets the file decide.
    pub decimal_mark: Option<DecimalMark>,
    /// `None` lets the file decide.
    pub date_order: Option<DateOrder>,
    /// The zone of timestamps that have no UTC offset.
    pub time_zone: Option<TimeZone>,
}

impl CellLocale {
    /// Parses an IANA zone name, `UTC`, or an offset such as `+01:00`.
    pub fn parse_time_zone(text: &str) -> Result<TimeZone, ToolError> {
        jiff::fmt::temporal::DateTimeParser::new().parse_time_zone(text).map_err(|_| {
            ToolError::invalid(format!("unknown time zone '{text}'")).hint(
                "use UTC, an offset such as +01:00, or a name such as Europe/Berlin, which needs \
                 tzdata",
            )
        })
    }
}

/// How the rows of a table are read, and the schema that they will be encoded with.
#[derive(Clone, Debug, Default)]
pub struct TableSchema {
    /// The fields of the schema.
    pub columns: Vec<Column>,
    /// The names of the columns, if the input has no header.
    pub names: Option<Vec<String>>,
    /// How many lines precede the header, or the first row.
    pub skipped_lines: usize,
    /// The spelling of cells, and of the timestamp field of any input.
    pub locale: CellLocale,
    /// Whether to accept a header that looks like data, and TSV quotes that seem to join rows.
    pub allows_ambiguous: bool,
}

/// Converts the cells of one file.
#[derive(Clone)]
pub(super) struct CellConverter {
    decimal_mark: Convention,
    date_order: Convention,
    time_zone: Option<TimeZone>,
}

impl CellConverter {
    pub fn new(locale: &CellLocale, delimiter: u8) -> CellConverter {
        // Spreadsheets use semicolons in the locales that have a decimal comma.
        let default = (delimiter != b';').then_some(DecimalMark::Point as usize);
        let mark_flags = ["--decimal-mark point", "--decimal-mark comma"];
        CellConverter {
            decimal_mark: Convention::new(
                mark_flags,
                locale.decimal_mark.map(|mark| mark as usize),
                default,
            ),
            date_order: Convention::of_dates(locale),
            time_zone: locale.time_zone.clone(),
        }
    }

    #[inline]
    pub fn evidence(&self) -> [Evidence; 2] {
        [self.decimal_mark.evidence(), self.date_order.evidence()]
    }

    /// Notes the conventions that a cell of a later row reveals.
    pub fn observe(&mut self, cell_type: CellType, cell: &[u8]) {
        let Ok(cell) = str::from_utf8(cell).map(str::trim) else { return };
        match cell_type {
            CellType::Number => self.decimal_mark.observe(&numbers::readings(cell)),
            CellType::Date
            | CellType::Timestamp
            | CellType::LocalTimestamp
            | CellType::TimestampText => {
                self.date_order.observe(&readings(split(cell).0));
            }
            CellType::Time | CellType::Other => {}
        }
    }

    /// Returns the standard spelling of a cell, or `None` to leave the cell to the schema, which
    /// may reject it.
    pub fn convert(&mut self, cell_type: CellType, cell: &[u8]) -> Result<Option<String>, String> {
        if cell_type == CellType::Other {
            return Ok(None);
        }
        if cell_type == CellType::Number && self.is_standard_number(cell) {
            return Ok(None);
        }
        let Ok(text) = str::from_utf8(cell).map(str::trim) else { return Ok(None) };
        let converted = match cell_type {
            _ if text.is_empty() => Ok(None),
            CellType::Number if text.bytes().all(|byte| byte.is_ascii_digit()) => Ok(None),
            // The default keeps `1.234` a fraction. It is no reason to read `1,234` as thousands.
            CellType::Number => {
                self.decimal_mark.choose(numbers::readings(text), !text.contains(','))
            }
            CellType::Time => Ok(time_of_day(text)),
            _ => dates::convert(text, cell_type, &mut self.date_order, self.time_zone.as_ref()),
        };
        converted.map_err(|reason| format!("'{}' {reason}", excerpt(text.as_bytes())))
    }

    /// Returns whether a number stays as it is, and says nothing new about the file.
    fn is_standard_number(&self, cell: &[u8]) -> bool {
        let is_digits = |text: &[u8]| !text.is_empty() && text.iter().all(u8::is_ascii_digit);
        let unsigned = cell.strip_prefix(b"-").unwrap_or(cell);
        let Some(point) = unsigned.iter().position(|byte| *byte == b'.') else {
            return is_digits(unsigned);
        };
        let fraction = &unsigned[point + 1..];
        // Three digits may be a group of thousands.
        is_digits(&unsigned[..point])
            && is_digits(fraction)
            && fraction.len() != 3
            && self.decimal_mark.has_confirmed(DecimalMark::Point as usize)
    }
}

/// Reads the timestamp field of one file.
#[derive(Clone)]
pub(super) struct TimestampReader {
    date_order: Convention,
    /// `None` is the local zone.
    time_zone: Option<TimeZone>,
}

impl TimestampReader {
    pub fn new(locale: &CellLocale) -> TimestampReader {
        TimestampReader {
            date_order: Convention::of_dates(locale),
            time_zone: locale.time_zone.clone(),
        }
    }

    #[inline]
    pub fn evidence(&self) -> Evidence {
        self.date_order.evidence()
    }

    /// Notes the date order that a later row reveals.
    pub fn observe(&mut self, cell: &[u8]) {
        if let Ok(cell) = str::from_utf8(cell) {
            self.date_order.observe(&readings(split(cell.trim()).0));
        }
    }

    /// Returns epoch milliseconds. An error completes a sentence that starts with the text.
    pub fn read(&mut self, text: &str) -> Result<i64, String> {
        const NOT_A_TIME: &str = "is not a date, or a time since 1970 in s, ms, µs or ns";
        // Web servers put their times in brackets.
        let text = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
        let ms = if text.parse::<f64>().is_ok() {
            parse_epoch(text)
        } else if let Ok(time) = text.parse::<Timestamp>() {
            Some(time.as_millisecond())
        } else if text.contains('[') {
            parse_record_date(text)
        } else {
            let zone = self.time_zone.as_ref().or_else(|| local_zone());
            let iso = dates::convert(text, CellType::Timestamp, &mut self.date_order, zone)?;
            iso.and_then(|iso| iso.parse::<Timestamp>().ok()).map(|time| time.as_millisecond())
        };
        match ms {
            None => Err(NOT_A_TIME.to_owned()),
            Some(..0) => Err("is before 1970".to_owned()),
            Some(ms) => Ok(ms),
        }
    }
}

/// What earlier cells have changed in a [`Convention`]. With equal evidence, a cell reads the same.
pub(super) type Evidence = [bool; 4];

/// Tracks which of two conventions a file follows. Each is an index into [`Readings`].
#[derive(Clone)]
struct Convention {
    /// The flag that selects each convention.
    flags: [&'static str; 2],
    given: Option<usize>,
    default: Option<usize>,
    /// Whether the file has a cell that is valid only under that convention.
    is_seen: [bool; 2],
    /// The convention under which an ambiguous cell was read.
    relied_on: Option<usize>,
}

impl Convention {
    fn new(flags: [&'static str; 2], given: Option<usize>, default: Option<usize>) -> Convention {
        Convention { flags, given, default, is_seen: [false; 2], relied_on: None }
    }

    fn of_dates(locale: &CellLocale) -> Convention {
        let given = locale.date_order.map(|order| order as usize);
        Convention::new(["--date-order dmy", "--date-order mdy"], given, None)
    }

    #[inline]
    fn evidence(&self) -> Evidence {
        [self.is_seen[0], self.is_seen[1], self.relied_on == Some(0), self.relied_on == Some(1)]
    }

    /// Returns whether a cell that is valid only under this convention was seen, and is accepted.
    fn has_confirmed(&self, index: usize) -> bool {
        self.is_seen[index] && self.given.or(self.relied_on).is_none_or(|chosen| chosen == index)
    }

    fn observe(&mut self, readings: &Readings) {
        if let Some(only) = only_reading(readings) {
            self.is_seen[only] = true;
        }
    }

    /// Returns `Ok(None)` if the cell has no reading. An error completes a sentence that starts
    /// with the cell.
    fn choose(
        &mut self,
        mut readings: Readings,
        allows_default: bool,
    ) -> Result<Option<String>, String> {
        self.observe(&readings);
        let chosen = match (self.given, only_reading(&readings)) {
            _ if readings[0] == readings[1] => 0,
            (Some(given), Some(only)) if given != only => {
                return Err(format!("does not match {}", self.flags[given]));
            }
            (Some(given), _) => given,
            (None, Some(only)) if self.relied_on.is_some_and(|earlier| earlier != only) => {
                let flag = self.flags[only];
                let earlier = self.flags[1 - only];
                return Err(format!(
                    "needs {flag}, but earlier rows were read as with {earlier} and may be wrong"
                ));
            }
            (None, Some(only)) => only,
            (None, None) => {
                let inferred = match self.is_seen {
                    [true, false] => Some(0),
                    [false, true] => Some(1),
                    [false, false] if allows_default => self.default,
                    [false, false] | [true, true] => None,
                };
                let Some(inferred) = inferred else {
                    let [first, second] = readings.map(Option::unwrap_or_default);
                    let [first_flag, second_flag] = self.flags;
                    return Err(format!(
                        "is ambiguous: add {first_flag} for {first}, or {second_flag} for {second}"
                    ));
                };
                self.relied_on = Some(inferred);
                inferred
            }
        };
        Ok(readings[chosen].take())
    }
}

fn only_reading(readings: &Readings) -> Option<usize> {
    match readings {
        [Some(_), None] => Some(0),
        [None, Some(_)] => Some(1),
        [Some(_), Some(_)] | [None, None] => None,
    }
}
