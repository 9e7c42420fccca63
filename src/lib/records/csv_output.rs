//! Writes records and JSON values as CSV that a spreadsheet does not evaluate.

use super::json;
use super::record::RecordView;
use super::terminal::write_escaped;
use super::text::excerpt;
use super::time::format_time;

const RECORD_COLUMNS: [&str; 7] =
    ["topic", "partition", "offset", "timestamp", "key", "value", "headers"];

/// Writes the rows of one table. Null is an empty cell.
#[derive(Debug)]
pub struct CsvWriter {
    needs_header: bool,
    /// The field names of the first object.
    columns: Option<Vec<Vec<u8>>>,
}

impl CsvWriter {
    /// Creates a writer. The header, if wanted, is written with the first row.
    pub fn new(with_header: bool) -> CsvWriter {
        CsvWriter { needs_header: with_header, columns: None }
    }

    /// Appends a record with its metadata.
    pub fn write_record(&mut self, out: &mut Vec<u8>, record: &RecordView<'_>) {
        if self.needs_header {
            self.needs_header = false;
            write_row(out, RECORD_COLUMNS);
        }
        let headers = record.headers.iter().map(|header| {
            header.value.map_or(header.name.to_vec(), |value| [header.name, b"=", value].concat())
        });
        let headers = headers.collect::<Vec<_>>().join(&b',');
        let metadata = [
            record.topic,
            &record.partition.to_string(),
            &record.offset.to_string(),
            &format_time(record.timestamp),
        ];
        let contents = [record.key.unwrap_or_default(), record.value.unwrap_or_default(), &headers];
        write_row(out, metadata.map(str::as_bytes).into_iter().chain(contents));
    }

    /// Appends compact JSON as a row: an object by field name, an array by position, and any other
    /// value as one cell.
    ///
    /// Fails if an object has a field that the first one lacked, because the header has no column
    /// for it.
    pub fn write_json(&mut self, out: &mut Vec<u8>, value: &[u8]) -> Result<(), String> {
        if !json::is_valid(value) {
            return Err(format!("{} is not valid JSON", excerpt(value)));
        }
        let cells: Vec<&[u8]> = match value.first() {
            Some(b'{') => {
                let columns = self.columns.get_or_insert_with(|| {
                    json::members(value).map(|(name, _)| name.into_owned()).collect()
                });
                let mut cells = vec![&b"null"[..]; columns.len()];
                for (at, (name, cell)) in json::members(value).enumerate() {
                    let index = [at]
                        .into_iter()
                        .chain(0..columns.len())
                        .find(|at| columns.get(*at).is_some_and(|column| **column == *name));
                    let Some(index) = index else {
                        return Err(format!(
                            "field '{}' is not among the columns of the first row",
                            excerpt(&name)
                        ));
                    };
                    cells[index] = cell;
                }
                if self.needs_header {
                    self.needs_header = false;
                    write_row(out, columns.iter());
                }
                cells
            }
            Some(b'[') => json::children(value).collect(),
            // A tombstone must not push the header down.
            Some(b'n') => return Ok(()),
            _ => vec![value],
        };
        write_row(
            out,
            cells
                .into_iter()
                .map(|cell| json::content(cell).map_or(cell.into(), Option::unwrap_or_default)),
        );
        Ok(())
    }
}

fn write_row(out: &mut Vec<u8>, cells: impl IntoIterator<Item = impl AsRef<[u8]>>) {
    let start = out.len();
    for (index, cell) in cells.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_cell(out, cell.as_ref());
    }
    // CSV readers skip a blank line.
    if out[start..].iter().all(|byte| *byte == b' ') {
        out.insert(start, b'"');
        out.push(b'"');
    }
    out.push(b'\n');
}

fn write_cell(out: &mut Vec<u8>, cell: &[u8]) {
    // Some locales split rows at semicolons, and tabs are a common import setting.
    let needs_quotes = cell.iter().any(|byte| b",;\t\"\n".contains(byte));
    if needs_quotes {
        out.push(b'"');
    }
    // An apostrophe makes a formula text (CWE-1236). Negative numbers are valid JSON and need none.
    if matches!(cell.trim_ascii_start().first(), Some(b'=' | b'+' | b'-' | b'@'))
        && !json::is_valid(cell)
    {
        out.push(b'\'');
    }
    for part in cell.split_inclusive(|byte| *byte == b'"') {
        write_escaped(out, part);
        if part.ends_with(b"\"") {
            out.push(b'"');
        }
    }
    if needs_quotes {
        out.push(b'"');
    }
}
