//! Turns records and values into CSV cells. That depends on no other row, so any thread can do it.

use std::ops::Range;

use super::json;
use super::record::RecordView;
use super::text::excerpt;
use super::time::format_time;

/// The columns of [`CsvRows::push_record`].
pub(super) const RECORD_COLUMNS: [&str; 7] =
    ["topic", "partition", "offset", "timestamp", "key", "value", "headers"];

/// How cells are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CsvCells {
    /// A formula gets a leading apostrophe, and bytes that are not UTF-8 are escaped.
    Spreadsheet,
    /// Byte for byte. An empty string is quoted, which tells it from null.
    Exact,
}

/// Rows of finished cells, which a `CsvWriter` has yet to put into its columns.
#[derive(Debug)]
pub struct CsvRows {
    style: CsvCells,
    /// The name and then the text of each cell.
    text: Vec<u8>,
    cells: Vec<Cell>,
    rows: Vec<Row>,
}

/// What a row is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowKind {
    Record,
    /// Only these cells have names.
    Object,
    /// An array or a scalar.
    List,
}

#[derive(Debug)]
struct Row {
    kind: RowKind,
    first_cell: usize,
}

/// Positions in [`CsvRows::text`]. A cell starts where the previous one ends.
#[derive(Debug)]
struct Cell {
    name_end: usize,
    end: usize,
}

impl CsvRows {
    /// Starts without a row, and allocates nothing.
    pub fn new(style: CsvCells) -> CsvRows {
        CsvRows { style, text: Vec::new(), cells: Vec::new(), rows: Vec::new() }
    }

    /// Returns the number of rows.
    #[inline]
    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// Returns the memory that the rows use.
    #[inline]
    pub fn bytes_len(&self) -> usize {
        self.text.len() + size_of_val(&*self.cells) + size_of_val(&*self.rows)
    }

    /// Keeps only the first `count` rows.
    #[inline]
    pub fn truncate(&mut self, count: usize) {
        let Some(&Row { first_cell, .. }) = self.rows.get(count) else { return };
        self.text.truncate(self.start_of(first_cell));
        self.cells.truncate(first_cell);
        self.rows.truncate(count);
    }

    /// Removes the rows and returns them.
    pub fn take(&mut self) -> CsvRows {
        let empty = CsvRows::new(self.style);
        std::mem::replace(self, empty)
    }

    /// Adds a record with its metadata.
    pub fn push_record(&mut self, record: &RecordView<'_>) {
        let headers = record.headers.iter().map(|header| {
            header.value.map_or(header.name.to_vec(), |value| [header.name, b"=", value].concat())
        });
        let headers = headers.collect::<Vec<_>>().join(&b',');
        let has_headers = !record.headers.is_empty();

        self.start_row(RowKind::Record);
        for text in [
            record.topic,
            itoa::Buffer::new().format(record.partition),
            itoa::Buffer::new().format(record.offset),
            &format_time(record.timestamp),
        ] {
            self.push_cell(b"", Some(text.as_bytes()));
        }
        for content in [record.key, record.value, has_headers.then_some(&headers[..])] {
            self.push_cell(b"", content);
        }
    }

    /// Adds compact JSON: the members of an object, the items of an array, or one cell. Null adds no
    /// row, because a tombstone must not push the header down.
    pub(super) fn push_json(&mut self, value: &[u8]) -> Result<(), String> {
        if !json::is_valid(value) {
            return Err(format!("{} is not valid JSON", excerpt(value)));
        }
        match value.first() {
            Some(b'n') => {}
            Some(b'{') => {
                self.start_row(RowKind::Object);
                for (name, member) in json::members(value) {
                    self.push_json_cell(&name, member);
                }
            }
            Some(b'[') => {
                self.start_row(RowKind::List);
                for item in json::children(value) {
                    self.push_json_cell(b"", item);
                }
            }
            _ => {
                self.start_row(RowKind::List);
                self.push_json_cell(b"", value);
            }
        }
        Ok(())
    }

    fn push_json_cell(&mut self, name: &[u8], value: &[u8]) {
        let content = json::content(value).unwrap_or(Some(value.into()));
        self.push_cell(name, content.as_deref());
    }

    pub(super) fn start_row(&mut self, kind: RowKind) {
        self.rows.push(Row { kind, first_cell: self.cells.len() });
    }

    /// Adds a cell to the last row. Null is empty.
    pub(super) fn push_cell(&mut self, name: &[u8], content: Option<&[u8]>) {
        self.text.extend_from_slice(name);
        let name_end = self.text.len();
        if let Some(content) = content {
            self.style.write(&mut self.text, content);
        }
        self.cells.push(Cell { name_end, end: self.text.len() });
    }

    pub(super) fn kind(&self, row: usize) -> RowKind {
        self.rows[row].kind
    }

    /// Returns the name of each cell of a row, and its position for [`CsvRows::text`].
    pub(super) fn cells(&self, row: usize) -> impl Iterator<Item = (&[u8], Range<usize>)> {
        let end = self.rows.get(row + 1).map_or(self.cells.len(), |next| next.first_cell);
        (self.rows[row].first_cell..end).map(move |index| {
            let Cell { name_end, end } = self.cells[index];
            (&self.text[self.start_of(index)..name_end], name_end..end)
        })
    }

    pub(super) fn text(&self, position: Range<usize>) -> &[u8] {
        &self.text[position]
    }

    fn start_of(&self, cell: usize) -> usize {
        self.cells[..cell].last().map_or(0, |previous| previous.end)
    }
}

impl CsvCells {
    /// Appends one cell.
    pub(super) fn write(self, out: &mut Vec<u8>, cell: &[u8]) {
        // Some locales split rows at semicolons, and tabs are a common import setting.
        let has_special = memchr::memchr3(b'"', b',', b';', cell).is_some()
            || memchr::memchr3(b'\t', b'\n', b'\r', cell).is_some();
        // PostgreSQL ends its input at an unquoted `\.`.
        let needs_quotes = has_special || self == CsvCells::Exact && matches!(cell, b"" | b"\\.");
        if needs_quotes {
            out.push(b'"');
        }
        // An apostrophe makes a formula text (CWE-1236).
        if self == CsvCells::Spreadsheet && is_formula(cell) {
            out.push(b'\'');
        }
        if self == CsvCells::Spreadsheet && !cell.is_ascii() {
            for chunk in cell.utf8_chunks() {
                write_doubling_quotes(out, chunk.valid().as_bytes());
                out.extend(chunk.invalid().escape_ascii());
            }
        } else if has_special {
            write_doubling_quotes(out, cell);
        } else {
            out.extend_from_slice(cell);
        }
        if needs_quotes {
            out.push(b'"');
        }
    }
}

/// Nested JSON has a quote every few bytes, so a branch for each would often be mispredicted.
/// Instead the bytes are written over a run of quotes, and each quote leaves a gap.
fn write_doubling_quotes(out: &mut Vec<u8>, bytes: &[u8]) {
    let quotes_count = memchr::memchr_iter(b'"', bytes).count();
    if quotes_count == 0 {
        out.extend_from_slice(bytes);
        return;
    }
    let start = out.len();
    out.resize(start + bytes.len() + quotes_count, b'"');
    let doubled = &mut out[start..];
    let mut at = 0;
    for &byte in bytes {
        doubled[at] = byte;
        at += 1 + usize::from(byte == b'"');
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_csv_reader_gets_each_cell_back() {
        let pieces: [&[u8]; 9] =
            [b"\"", b",", b"\n", b"\r", b";", b"a", b"a longer run of text", b"\xc3\xa9", b"\xff"];
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let mut cell = Vec::new();
            for _ in 0..rng.usize(..12) {
                cell.extend_from_slice(pieces[rng.usize(..pieces.len())]);
            }
            let escaped = String::from_utf8_lossy(&cell).replace('\u{fffd}', "\\xff");
            for (style, expected) in
                [(CsvCells::Exact, &cell[..]), (CsvCells::Spreadsheet, escaped.as_bytes())]
            {
                let mut line = b"first,".to_vec();
                style.write(&mut line, &cell);
                let mut reader =
                    csv::ReaderBuilder::new().has_headers(false).from_reader(&line[..]);
                let row = reader.byte_records().next().expect("a row").expect("valid CSV");
                assert_eq!(Vec::from_iter(&row), [&b"first"[..], expected]);
            }
        }
    }
}
