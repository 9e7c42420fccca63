//! Converts CSV and TSV rows to JSON objects. Every cell becomes a string, in the standard spelling
//! if a schema gives it a type.

use csv::ByteRecord;
use memchr::{memchr, memchr2};

use super::cells::{CellConverter, Evidence, TableSchema, TimestampReader};
use super::header::Header;
use super::rows::{CELLS_MAX, RowReader, cell_spans, filled_width, padding_len, read_row};
use super::{FieldMapping, InputError, ParseStep, Warnings};
use crate::records::jsonl::{write_escaped, write_string};
use crate::records::text::count_of;
use crate::schema::CellType;
use crate::schema::swar::unescaped_len;
use crate::types::text::bom_len;

/// The number of rows that are examined for the decimal mark and the date order before the first is
/// converted.
const PREVIEW_ROWS: usize = 1000;

/// Parses the rows below a header.
pub(super) struct TableParser {
    header: Header,
    fields: FieldMapping,
    /// The JSON text before each cell, such as `","name":"`.
    prefixes: Vec<Vec<u8>>,
    /// The type of each column.
    types: Vec<CellType>,
    converter: CellConverter,
    allows_ambiguous: bool,
    row: ByteRecord,
    json: Vec<u8>,
}

/// A copy starts with empty buffers, because those of the original have the size of the longest row
/// so far.
impl Clone for TableParser {
    fn clone(&self) -> TableParser {
        TableParser {
            header: self.header.clone(),
            fields: self.fields.clone(),
            prefixes: self.prefixes.clone(),
            types: self.types.clone(),
            converter: self.converter.clone(),
            allows_ambiguous: self.allows_ambiguous,
            row: ByteRecord::new(),
            json: Vec::new(),
        }
    }
}

impl TableParser {
    pub fn new(
        header: Header,
        fields: FieldMapping,
        types: Vec<CellType>,
        schema: &TableSchema,
    ) -> TableParser {
        let prefix = |(index, name): (usize, &String)| {
            let mut prefix = if index == 0 { b"{".to_vec() } else { b"\",".to_vec() };
            write_string(&mut prefix, name);
            prefix.extend_from_slice(b":\"");
            prefix
        };
        let prefixes = header.names.iter().enumerate().map(prefix).collect();
        let converter = CellConverter::new(&schema.locale, header.delimiter);
        TableParser {
            header,
            fields,
            prefixes,
            types,
            converter,
            allows_ambiguous: schema.allows_ambiguous,
            row: ByteRecord::new(),
            json: Vec::new(),
        }
    }

    /// Returns what the spelling of earlier rows has decided about later ones.
    #[inline]
    pub fn evidence(&self) -> [Evidence; 2] {
        self.converter.evidence()
    }

    /// Returns whether any column has a type.
    fn converts_cells(&self) -> bool {
        self.types.iter().any(|cell_type| *cell_type != CellType::Other)
    }

    /// Learns the file's conventions from the rows that have been read so far.
    pub fn preview(&mut self, rows: &[u8], at_end: bool, timestamps: &mut TimestampReader) {
        let is_timestamp = |name: &String| self.fields.timestamp.as_ref() == Some(name);
        let timestamp_index = self.header.names.iter().position(is_timestamp);
        if !self.converts_cells() && timestamp_index.is_none() {
            return;
        }
        let mut reader = RowReader::new(rows, at_end, self.header.delimiter);
        for _ in 0..PREVIEW_ROWS {
            if reader.read(&mut self.row).is_none() {
                break;
            }
            if self.header.fields_count(&self.row, filled_width(&self.row)).is_some() {
                for (cell_type, cell) in self.types.iter().zip(&self.row) {
                    self.converter.observe(*cell_type, cell);
                }
                if let Some(cell) = timestamp_index.and_then(|index| self.row.get(index)) {
                    timestamps.observe(cell);
                }
            }
        }
    }

    pub fn step<'a>(
        &'a mut self,
        input: &[u8],
        at_end: bool,
        timestamps: &mut TimestampReader,
        warnings: &mut Warnings,
    ) -> Result<ParseStep<'a>, InputError> {
        // In concatenated files, any row may start with a byte order mark.
        let start = padding_len(input);
        if let len @ 1.. = bom_len(&input[start..]) {
            return Ok(ParseStep::Padding(start + len));
        }
        let Some(consumed) = read_row(input, at_end, self.header.delimiter, &mut self.row) else {
            return step_without_row(input, at_end);
        };
        let width = filled_width(&self.row);
        if width == 0 {
            return Ok(ParseStep::Padding(consumed));
        }

        if width > 1 && self.header.is_repeated_by(&self.row) {
            warnings.add("skipped a row that repeats the header");
            return Ok(ParseStep::Padding(consumed));
        }
        let invalid = |reason| InputError { reason, consumed: Some(consumed) };
        let text = &input[start.min(consumed)..consumed];
        let text = text.strip_suffix(b"\n").or_else(|| text.strip_suffix(b"\r")).unwrap_or(text);
        let fields_count = self.check_row(text, width).map_err(invalid)?;
        if is_totals_row(&self.row) {
            warnings
                .add("a row looks like the totals of a spreadsheet; it is read like any other row");
        }

        self.convert_row(text, fields_count).map_err(invalid)?;
        let record = self.fields.record(&self.json, timestamps, warnings).map_err(invalid)?;
        Ok(ParseStep::Record(record, consumed))
    }

    /// Checks the quotes and the number of cells of the current row, which was read from `text` and
    /// has the [`filled_width`] `width`. Splits a TSV row again if its quotes turn out to be data.
    /// Returns the number of its fields.
    fn check_row(&mut self, text: &[u8], mut width: usize) -> Result<usize, String> {
        // Databases and awk write TSV without quoting, so a quote may be data.
        let is_tsv = self.header.delimiter == b'\t';
        if self.row.len() <= CELLS_MAX && !has_valid_quotes(text, &self.row, self.header.delimiter)
        {
            if !is_tsv || spans_lines(text) {
                return Err("text follows a closing quote; quote the whole cell and double the \
                     quotes inside it"
                    .to_owned());
            }
            self.row.clear();
            self.row.extend(text.splitn(CELLS_MAX + 1, |byte| *byte == b'\t'));
            width = filled_width(&self.row);
        } else if is_tsv
            && !self.allows_ambiguous
            && spans_lines(text)
            && self.row.iter().any(|cell| spans_lines(cell) && cell.contains(&b'\t'))
        {
            return Err(
                "a quoted cell contains a line break and a tab, so its quotes may be data \
                 that joins rows; if the file uses quoting, pass --allow-ambiguous"
                    .to_owned(),
            );
        }

        if self.row.len() > CELLS_MAX {
            return Err(format!("the row has more than the limit of {CELLS_MAX} cells"));
        }
        self.header.fields_count(&self.row, width).ok_or_else(|| {
            let is_short = self.row.len() < self.header.width;
            let expected = if is_short { self.header.width } else { self.header.names.len() };
            let expected = count_of(expected as u64, "cell");
            format!("expected {expected} as in the header, found {}", self.row.len())
        })
    }

    /// Writes the current row, which was read from `text`, to `self.json`.
    fn convert_row(&mut self, text: &[u8], fields_count: usize) -> Result<(), String> {
        let quoted: Vec<bool> = if self.header.is_padded {
            cell_spans(text, &self.row, self.header.delimiter).map(|span| span.is_quoted).collect()
        } else {
            Vec::new()
        };
        let needs_escapes = unescaped_len(self.row.as_slice()) < self.row.as_slice().len();
        self.json.clear();
        for (index, (prefix, cell)) in
            self.prefixes[..fields_count].iter().zip(&self.row).enumerate()
        {
            let cell = if index > 0 && quoted.get(index) == Some(&false) {
                cell.strip_prefix(b" ").unwrap_or(cell)
            } else {
                cell
            };
            self.json.extend_from_slice(prefix);
            if !needs_escapes && self.types[index] == CellType::Other {
                self.json.extend_from_slice(cell);
                continue;
            }
            let converted = self.converter.convert(self.types[index], cell);
            let converted = converted
                .map_err(|reason| format!("column {}: {reason}", self.header.names[index]))?;
            write_escaped(&mut self.json, converted.as_ref().map_or(cell, String::as_bytes));
        }
        self.json.extend_from_slice(b"\"}");
        Ok(())
    }
}

/// Returns the result for input that does not start with a complete row.
fn step_without_row<'a>(input: &[u8], at_end: bool) -> Result<ParseStep<'a>, InputError> {
    match padding_len(input) {
        0 if at_end && !input.is_empty() => Err(InputError {
            reason: "a quote is not closed before the end of the input".to_owned(),
            consumed: Some(input.len()),
        }),
        0 => Ok(ParseStep::More),
        len => Ok(ParseStep::Padding(len)),
    }
}

fn spans_lines(text: &[u8]) -> bool {
    memchr2(b'\n', b'\r', text).is_some()
}

/// Checks that each quoted cell ends at its closing quote. Otherwise stray quotes would be dropped,
/// and the rows between them joined.
fn has_valid_quotes(text: &[u8], row: &ByteRecord, delimiter: u8) -> bool {
    memchr(b'"', text).is_none()
        || cell_spans(text, row, delimiter)
            .all(|span| !span.is_quoted || text.get(span.end - 1) == Some(&b'"'))
}

fn is_totals_row(row: &ByteRecord) -> bool {
    let labels: [&[u8]; 4] = [b"total", b"totals", b"grand total", b"sum"];
    labels.iter().any(|label| row[0].eq_ignore_ascii_case(label))
        && row.iter().any(<[u8]>::is_empty)
}
