//! Converts the cells of date and timestamp columns.

use jiff::civil::Time;
use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;

use super::Convention;
use crate::records::dates::to_iso;
use crate::schema::CellType;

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
            Err(_) => to_iso(cell, |readings| order.choose(readings, false))?,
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

/// Returns whether a cell starts like RFC 3339 and has no spaces.
fn is_extended_iso(cell: &str) -> bool {
    matches!(
        cell.as_bytes(),
        [_, _, _, _, b'-', _, _, b'-', _, _] | [_, _, _, _, b'-', _, _, b'-', _, _, b'T', ..]
    ) && !cell.contains(' ')
}
