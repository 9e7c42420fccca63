//! Detects the delimiter and the header row of CSV or TSV input.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use csv::ByteRecord;

use super::table::{RowReader, filled_width, padding_len, without_mark};
use super::{FieldMapping, NOT_UTF8, UNMARKED_UTF16, Warnings, excerpt};

/// The number of non-blank rows that detection examines.
const SAMPLE_ROWS: usize = 20;

/// The header row.
pub(super) struct Header {
    pub delimiter: u8,
    /// The distinct, non-empty column names.
    pub names: Vec<String>,
    /// The length of the input up to the end of the header.
    pub consumed: usize,
    row: ByteRecord,
}

impl Header {
    /// Returns `Ok(None)` if more input is needed, or if the input is blank. Earlier `delimiters` win ties.
    pub fn detect(input: &[u8], at_end: bool, delimiters: &[u8], warnings: &mut Warnings) -> Result<Option<Header>, String> {
        // Excel's way to declare the delimiter.
        let (start, delimiters) = match input {
            [b's', b'e', b'p', b'=', delimiter, b'\r' | b'\n', ..] => ("sep=,".len(), std::slice::from_ref(delimiter)),
            _ => (0, delimiters),
        };
        let samples: Vec<Sample> = delimiters.iter().map(|delimiter| Sample::read(&input[start..], at_end, *delimiter)).collect();
        let Some(sample) = samples.iter().min_by_key(|sample| Reverse(sample.score())).filter(|sample| at_end || sample.is_conclusive())
        else {
            return Ok(None);
        };
        let index = sample.header_index();
        let Some(row) = sample.rows.get(index) else {
            return if sample.has_unclosed_quote { Err("a quote in the header is not closed".to_owned()) } else { Ok(None) };
        };
        let names = column_names(row)?;
        let shown = excerpt(names.join(", ").as_bytes());
        if index > 0 {
            warnings.add(&format!("skipped {index} title {} above the header '{shown}'", if index == 1 { "row" } else { "rows" }));
        } else if samples.iter().any(|other| other.table_start().is_some_and(|at| at > 0 && other.rows[at].len() > row.len())) {
            warnings.add(&format!("the first row, '{shown}', is used as the header; if it is a title, add a blank line below it"));
        } else if has_number(row) {
            warnings.add(&format!("the first row, '{shown}', is used as the header; if it is data, add a row of column names"));
        } else if names.len() == 1 && shown.contains([',', ';']) {
            warnings.add(&format!("the header '{shown}' has only one column; check the delimiter"));
        }
        if row.len() > 1 && row.iter().skip(1).all(|cell| cell.starts_with(b" ")) {
            warnings.add("the header has a space after each delimiter; in other rows, such spaces are part of the value");
        }
        Ok(Some(Header { delimiter: sample.delimiter, names, consumed: start + sample.ends[index], row: row.clone() }))
    }

    /// Replaces each mapped field with the name of its column. Case is ignored if no name matches exactly.
    pub fn resolve(&self, fields: &FieldMapping) -> Result<FieldMapping, String> {
        let column = |path: &String| {
            let similar = || self.names.iter().find(|name| name.eq_ignore_ascii_case(path.trim_start_matches('.')));
            let missing = || format!("no column '{path}' in the header '{}'", excerpt(self.names.join(", ").as_bytes()));
            self.names.iter().find(|name| *name == path).or_else(similar).cloned().ok_or_else(missing)
        };
        Ok(FieldMapping {
            key: fields.key.as_ref().map(column).transpose()?,
            timestamp: fields.timestamp.as_ref().map(column).transpose()?,
            headers: fields.headers.iter().map(|(name, path)| Ok((name.clone(), column(path)?))).collect::<Result<_, String>>()?,
        })
    }

    pub fn is_repeated_by(&self, row: &ByteRecord) -> bool {
        row.iter().map(without_mark).eq(&self.row)
    }
}

/// The first non-blank rows, split at one candidate delimiter.
struct Sample {
    delimiter: u8,
    rows: Vec<ByteRecord>,
    /// The position after each row.
    ends: Vec<usize>,
    /// The indexes of the rows that follow a blank row.
    gaps: Vec<usize>,
    has_unclosed_quote: bool,
}

impl Sample {
    fn read(input: &[u8], at_end: bool, delimiter: u8) -> Sample {
        let (mut reader, mut row) = (RowReader::new(input, at_end, delimiter), ByteRecord::new());
        let (mut rows, mut ends, mut gaps) = (Vec::new(), Vec::<usize>::new(), Vec::new());
        while rows.len() < SAMPLE_ROWS && reader.read(&mut row).is_some() {
            let line_breaks = ends.last().map(|end| &input[end - 1..]).map(|rest| &rest[..padding_len(rest)]);
            if filled_width(&row) == 0 || line_breaks.is_some_and(|breaks| breaks.len() > 1 && breaks != b"\r\n") {
                gaps.push(rows.len());
            }
            if filled_width(&row) > 0 {
                rows.push(row.clone());
                ends.push(reader.position());
            }
        }
        Sample { delimiter, has_unclosed_quote: rows.len() < SAMPLE_ROWS && !row.is_empty(), rows, ends, gaps }
    }

    /// A slow stream need not fill the sample if no row is wider than the first.
    fn is_conclusive(&self) -> bool {
        let [first, _, ..] = &self.rows[..] else { return false };
        let fits = |row: &ByteRecord| row.len() == first.len() && filled_width(row) <= filled_width(first);
        self.rows.len() == SAMPLE_ROWS || (filled_width(first) > 1 && !is_comment(first) && self.rows.iter().all(fits))
    }

    /// Ranks delimiters by the number of rows as wide as the header, then by that width.
    fn score(&self) -> (usize, usize) {
        let table = &self.rows[self.header_index()..];
        match table.first().map_or(0, filled_width) {
            0 | 1 => (0, 0),
            width => (table.iter().filter(|row| (filled_width(row)..=row.len()).contains(&width)).count(), width),
        }
    }

    /// Returns the first row that is not narrower than the median row, if a table follows it.
    fn table_start(&self) -> Option<usize> {
        let mut widths: Vec<usize> = self.rows.iter().map(filled_width).filter(|width| *width > 1).collect();
        widths.sort_unstable();
        let median = *widths.get(widths.len() / 2)?;
        let index = self.rows.iter().position(|row| filled_width(row) == median || (filled_width(row) > median && !is_comment(row)))?;
        let below = &self.rows[index + 1..];
        (below.iter().filter(|row| row.len() > 1).count() * 2 > below.len()).then_some(index)
    }

    /// Rows are skipped as titles only with evidence besides their width. Otherwise a header that lacks a column would lose data.
    fn header_index(&self) -> usize {
        let Some(index @ 1..) = self.table_start() else { return 0 };
        let (title, header) = (&self.rows[index - 1], &self.rows[index]);
        let is_one_cell = filled_width(title) == 1;
        let is_set_apart = self.gaps.contains(&index) || (is_one_cell && title.len() == header.len());
        let has_title =
            if has_number(header) { is_set_apart && is_one_cell } else { is_set_apart || self.rows.get(index + 1).is_some_and(has_number) };
        if has_title || is_comment(title) { index } else { 0 }
    }
}

fn is_comment(row: &ByteRecord) -> bool {
    row[0].starts_with(b"# ")
}

fn has_number(row: &ByteRecord) -> bool {
    row.iter().any(|cell| cell.iter().any(u8::is_ascii_digit) && cell.iter().all(|byte| b"0123456789+-., ".contains(byte)))
}

fn column_names(row: &ByteRecord) -> Result<Vec<String>, String> {
    if row.as_slice().contains(&0) {
        return Err(UNMARKED_UTF16.to_owned());
    }
    if row.as_slice().starts_with(b"{\"") || row.as_slice().starts_with(b"[{") {
        return Err("the input looks like JSON; use --input json".to_owned());
    }
    let mut seen = BTreeSet::new();
    let name = |(number, cell)| {
        let name = match str::from_utf8(cell).map_err(|_| NOT_UTF8)?.trim() {
            "" => format!("column_{number}"),
            name => name.to_owned(),
        };
        if seen.insert(name.clone()) { Ok(name) } else { Err(format!("the header has two columns named '{}'; rename one", excerpt(cell))) }
    };
    (1..=filled_width(row)).zip(row).map(name).collect()
}
