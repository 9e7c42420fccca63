//! Writes rows as a CSV table, for a spreadsheet or for a database.

use std::collections::HashMap;
use std::ops::Range;

use super::csv_rows::{CsvCells, CsvRows, RECORD_COLUMNS, RowKind};
use super::record::RecordView;
use super::terminal::Rendering;
use super::text::excerpt;

/// The memory for the rows that are held back to find the columns.
const HELD_BYTES_MAX: usize = 32 << 20;
/// The width of an Excel sheet. Objects that are keyed by ids would otherwise have no limit.
const COLUMNS_MAX: usize = 16_384;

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
    /// Where each cell of the current row is in its [`CsvRows`], in the order of the columns.
    positions: Vec<Range<usize>>,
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
            positions: Vec::new(),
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
            self.write_header(out, &self.columns.names);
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

    /// Appends the header of a table of records, unless a header has been written.
    pub fn write_record_header(&mut self, out: &mut Vec<u8>) {
        if self.needs_header {
            self.needs_header = false;
            self.write_header(out, &RECORD_COLUMNS);
        }
    }

    /// Appends a record with its metadata.
    pub fn write_record(&mut self, out: &mut Vec<u8>, record: &RecordView<'_>) {
        let mut rows = CsvRows::new(self.cells);
        rows.push_record(record);
        self.write_rows(out, &rows, 0..1).expect("only the row of a value can fail");
    }

    /// Appends compact JSON as a row. Fails like [`CsvWriter::write_rows`].
    pub fn write_json(&mut self, out: &mut Vec<u8>, value: &[u8]) -> Result<(), String> {
        let mut rows = CsvRows::new(self.cells);
        rows.push_json(value)?;
        self.write_rows(out, &rows, 0..rows.count())
    }

    /// Appends some of the rows: that of an object by field name, and any other by position.
    ///
    /// Fails if an object has a new field after the columns are fixed, or if only some rows are
    /// objects.
    pub fn write_rows(
        &mut self,
        out: &mut Vec<u8>,
        rows: &CsvRows,
        indexes: Range<usize>,
    ) -> Result<(), String> {
        for index in indexes {
            self.write_row(out, rows, index)?;
        }
        Ok(())
    }

    fn write_row(&mut self, out: &mut Vec<u8>, rows: &CsvRows, row: usize) -> Result<(), String> {
        let kind = rows.kind(row);
        let is_object = kind == RowKind::Object;
        self.positions.clear();
        if is_object {
            self.arrange_by_name(rows, row)?;
        } else {
            self.positions.extend(rows.cells(row).map(|(_, position)| position));
        }
        if kind == RowKind::Record {
            self.write_record_header(out);
        } else if *self.has_objects.get_or_insert(is_object) != is_object {
            return Err("only some results are objects, so the others have no columns; end the \
                        expression with '| objects' to leave those out"
                .to_owned());
        }
        if self.are_columns_fixed || !is_object {
            let start = out.len();
            join(out, rows, &self.positions);
            self.end_row(out, start);
            return Ok(());
        }

        let columns_count = self.columns.names.len();
        join(&mut self.held_text, rows, &self.positions);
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

    /// Fills [`CsvWriter::positions`] for an object, and adds its new fields to the columns.
    fn arrange_by_name(&mut self, rows: &CsvRows, row: usize) -> Result<(), String> {
        let Columns { names, indexes } = &mut self.columns;
        self.positions.resize(names.len(), 0..0);
        for (number, (name, position)) in rows.cells(row).enumerate() {
            let index = if names.get(number).is_some_and(|column| column == name) {
                number
            } else if let Some(index) = indexes.get(name) {
                *index
            } else if self.are_columns_fixed {
                let name = excerpt(name);
                return Err(format!("field '{name}' is not among the columns of the first rows"));
            } else if names.len() == COLUMNS_MAX {
                return Err(format!("the rows have more than {COLUMNS_MAX} different fields"));
            } else {
                indexes.insert(name.to_vec(), names.len());
                names.push(name.to_vec());
                self.positions.push(0..0);
                names.len() - 1
            };
            self.positions[index] = position;
        }
        Ok(())
    }

    fn write_header(&self, out: &mut Vec<u8>, names: &[impl AsRef<[u8]>]) {
        let start = out.len();
        for (index, name) in names.iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            self.cells.write(out, name.as_ref());
        }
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

fn join(out: &mut Vec<u8>, rows: &CsvRows, positions: &[Range<usize>]) {
    for (index, position) in positions.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        out.extend_from_slice(rows.text(position.clone()));
    }
}
