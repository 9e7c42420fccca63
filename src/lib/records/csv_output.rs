//! Writes records and JSON values as CSV, for a spreadsheet or for a database.

use std::borrow::Cow;
use std::collections::HashMap;

use super::json;
use super::record::RecordView;
use super::terminal::Rendering;
use super::text::excerpt;
use super::time::format_time;

const RECORD_COLUMNS: [&str; 7] =
    ["topic", "partition", "offset", "timestamp", "key", "value", "headers"];
/// The memory for the rows that are held back to find the columns.
const HELD_BYTES_MAX: usize = 32 << 20;
/// The width of an Excel sheet. Objects that are keyed by ids would otherwise have no limit.
const COLUMNS_MAX: usize = 16_384;

/// How cells are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CsvCells {
    /// A formula gets a leading apostrophe, and bytes that are not UTF-8 are escaped.
    Spreadsheet,
    /// Byte for byte. An empty string is quoted, which tells it from null.
    Exact,
}

/// Writes the rows of one table. Null is an empty cell.
#[derive(Debug)]
pub struct CsvWriter {
    needs_header: bool,
    cells: CsvCells,
    rendering: Rendering,
    columns: Columns,
    /// Whether the rows are objects, which the first one decides.
    has_objects: Option<bool>,
    /// Whether an object was written, so that no column can be added.
    are_columns_fixed: bool,
    holds_rows: bool,
    /// The rows of objects, until the columns are fixed.
    held_text: Vec<u8>,
    held_rows: Vec<HeldRow>,
    is_full: bool,
}

/// The field names of the objects, in the order of their first appearance.
#[derive(Clone, Debug, Default)]
struct Columns {
    names: Vec<Vec<u8>>,
    indexes: HashMap<Vec<u8>, usize>,
}

#[derive(Debug)]
struct HeldRow {
    /// The end of the row in `held_text`.
    end: usize,
    /// The number of columns that were known. The row lacks the later ones.
    columns_count: usize,
}

type Cell<'a> = Option<Cow<'a, [u8]>>;

impl CsvWriter {
    /// Creates a writer. The header, if wanted, is written with the first row.
    pub fn new(with_header: bool, cells: CsvCells, rendering: Rendering) -> CsvWriter {
        CsvWriter {
            needs_header: with_header,
            cells,
            rendering: if rendering == Rendering::Raw { rendering } else { Rendering::Escaped },
            columns: Columns::default(),
            has_objects: None,
            are_columns_fixed: false,
            holds_rows: false,
            held_text: Vec::new(),
            held_rows: Vec::new(),
            is_full: false,
        }
    }

    /// Makes the writer hold back objects, so that all their fields become columns. The caller must
    /// call [`CsvWriter::release`] once [`CsvWriter::is_full`], and at the end.
    pub fn hold_rows(&mut self) {
        self.holds_rows = true;
    }

    /// Returns whether the held rows have reached their limit.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Fixes the columns, and appends the header and the held rows. Does nothing without such rows.
    pub fn release(&mut self, out: &mut Vec<u8>) {
        if self.held_rows.is_empty() {
            return;
        }
        self.are_columns_fixed = true;
        if self.needs_header {
            self.needs_header = false;
            self.write_row(out, self.columns.names.iter().map(Some));
        }
        let (text, rows) = self.take_held();
        let mut text_start = 0;
        for row in rows {
            let start = out.len();
            out.extend_from_slice(&text[text_start..row.end]);
            text_start = row.end;
            let missing = self.columns.names.len().saturating_sub(row.columns_count.max(1));
            out.resize(out.len() + missing, b',');
            self.end_row(out, start);
        }
    }

    /// Takes the columns from the rows that `sample` holds, and drops those rows.
    pub fn take_columns(&mut self, sample: &mut CsvWriter) {
        if !self.are_columns_fixed {
            self.columns = sample.columns.clone();
        }
        sample.take_held();
    }

    fn take_held(&mut self) -> (Vec<u8>, Vec<HeldRow>) {
        self.is_full = false;
        (std::mem::take(&mut self.held_text), std::mem::take(&mut self.held_rows))
    }

    /// Appends a record with its metadata.
    pub fn write_record(&mut self, out: &mut Vec<u8>, record: &RecordView<'_>) {
        if self.needs_header {
            self.needs_header = false;
            self.write_row(out, RECORD_COLUMNS.map(Some));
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
        let has_headers = !record.headers.is_empty();
        let contents = [record.key, record.value, has_headers.then_some(&headers[..])];
        self.write_row(out, metadata.map(|text| Some(text.as_bytes())).into_iter().chain(contents));
    }

    /// Appends compact JSON as a row: an object by field name, an array by position, and any other
    /// value as one cell.
    ///
    /// Fails if an object has a new field after the columns are fixed, or if only some rows are
    /// objects.
    pub fn write_json(&mut self, out: &mut Vec<u8>, value: &[u8]) -> Result<(), String> {
        if !json::is_valid(value) {
            return Err(format!("{} is not valid JSON", excerpt(value)));
        }
        let cells = match value.first() {
            Some(b'{') => self.object_cells(value)?,
            Some(b'[') => json::children(value).map(cell_of).collect(),
            // A tombstone must not push the header down.
            Some(b'n') => return Ok(()),
            _ => vec![cell_of(value)],
        };
        let is_object = value.starts_with(b"{");
        if *self.has_objects.get_or_insert(is_object) != is_object {
            return Err("only some results are objects, so the others have no columns; end the \
                        expression with '| objects' to leave those out"
                .to_owned());
        }
        if self.are_columns_fixed || !is_object {
            self.write_row(out, cells);
            return Ok(());
        }

        let columns_count = self.columns.names.len();
        self.cells.write_all(&mut self.held_text, cells);
        let end = self.held_text.len();
        self.held_rows.push(HeldRow { end, columns_count });
        // A row may still get a comma for each column.
        let row_bytes = size_of::<HeldRow>() + columns_count;
        self.is_full = end + self.held_rows.len() * row_bytes >= HELD_BYTES_MAX;
        if !self.holds_rows {
            self.release(out);
        }
        Ok(())
    }

    fn object_cells<'a>(&mut self, object: &'a [u8]) -> Result<Vec<Cell<'a>>, String> {
        let Columns { names, indexes } = &mut self.columns;
        let mut cells = vec![None; names.len()];
        for (position, (name, value)) in json::members(object).enumerate() {
            let index = if names.get(position).is_some_and(|column| **column == *name) {
                position
            } else if let Some(index) = indexes.get(&*name) {
                *index
            } else if self.are_columns_fixed {
                let name = excerpt(&name);
                return Err(format!("field '{name}' is not among the columns of the first rows"));
            } else if names.len() == COLUMNS_MAX {
                return Err(format!("the rows have more than {COLUMNS_MAX} different fields"));
            } else {
                indexes.insert(name.to_vec(), names.len());
                names.push(name.into_owned());
                cells.push(None);
                names.len() - 1
            };
            cells[index] = cell_of(value);
        }
        Ok(cells)
    }

    fn write_row(
        &self,
        out: &mut Vec<u8>,
        cells: impl IntoIterator<Item = Option<impl AsRef<[u8]>>>,
    ) {
        let start = out.len();
        self.cells.write_all(out, cells);
        self.end_row(out, start);
    }

    fn end_row(&self, out: &mut Vec<u8>, start: usize) {
        // Spreadsheets skip a blank line, but databases read it as one null.
        let is_null = self.cells == CsvCells::Exact && out.len() == start;
        if !is_null && out[start..].iter().all(|byte| *byte == b' ') {
            out.insert(start, b'"');
            out.push(b'"');
        }
        self.rendering.rewrite(out, start);
        out.push(b'\n');
    }
}

impl CsvCells {
    fn write_all(
        self,
        out: &mut Vec<u8>,
        cells: impl IntoIterator<Item = Option<impl AsRef<[u8]>>>,
    ) {
        for (index, cell) in cells.into_iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            if let Some(cell) = cell {
                self.write(out, cell.as_ref());
            }
        }
    }

    fn write(self, out: &mut Vec<u8>, cell: &[u8]) {
        // Some locales split rows at semicolons, and tabs are a common import setting. PostgreSQL
        // ends its input at an unquoted `\.`.
        let needs_quotes =
            cell.iter().any(|byte| matches!(byte, b',' | b';' | b'\t' | b'"' | b'\n' | b'\r'))
                || self == CsvCells::Exact && matches!(cell, b"" | b"\\.");
        if needs_quotes {
            out.push(b'"');
        }
        // An apostrophe makes a formula text (CWE-1236).
        if self == CsvCells::Spreadsheet && is_formula(cell) {
            out.push(b'\'');
        }
        for part in cell.split_inclusive(|byte| *byte == b'"') {
            match self {
                CsvCells::Exact => out.extend_from_slice(part),
                CsvCells::Spreadsheet => write_utf8(out, part),
            }
            if part.ends_with(b"\"") {
                out.push(b'"');
            }
        }
        if needs_quotes {
            out.push(b'"');
        }
    }
}

fn cell_of(value: &[u8]) -> Cell<'_> {
    json::content(value).unwrap_or(Some(value.into()))
}

/// Returns whether a spreadsheet would evaluate the cell. An import may drop leading spaces and
/// control characters. A sign starts no formula if no operator, name or call follows it.
fn is_formula(cell: &[u8]) -> bool {
    let start = cell.iter().position(|byte| *byte > b' ').unwrap_or(cell.len());
    let is_digits =
        |text: &[u8]| text.iter().all(|it| matches!(it, b'0'..=b'9' | b'.' | b',' | b' '));
    match &cell[start..] {
        [b'=' | b'@', ..] => true,
        [b'+' | b'-', rest @ ..] => {
            let is_number = rest.first().is_some_and(u8::is_ascii_digit) && json::is_valid(rest);
            !is_number && !is_digits(rest)
        }
        _ => false,
    }
}

fn write_utf8(out: &mut Vec<u8>, bytes: &[u8]) {
    for chunk in bytes.utf8_chunks() {
        out.extend_from_slice(chunk.valid().as_bytes());
        out.extend(chunk.invalid().escape_ascii());
    }
}
