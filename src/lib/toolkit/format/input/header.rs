//! Detects the delimiter and the header row of CSV or TSV input.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use csv::ByteRecord;

use super::rows::{RowReader, filled_width, padding_len};
use super::table::without_mark;
use super::{FieldMapping, NOT_UTF8, UNMARKED_UTF16, Warnings, excerpt};
use crate::schema::{CellType, Column};
use crate::types::OrderBy as _;

/// The number of non-blank rows that detection examines.
const SAMPLE_ROWS: usize = 20;

/// The header row.
#[derive(Clone)]
pub(super) struct Header {
    pub delimiter: u8,
    /// The distinct, non-empty column names.
    pub names: Vec<String>,
    /// The length of the input up to the end of the header.
    pub consumed: usize,
    /// Whether a space follows each delimiter, and is therefore not part of the cell.
    pub is_padded: bool,
    row: ByteRecord,
}

impl Header {
    /// Returns `Ok(None)` if more input is needed, or if the input is blank.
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
        // Delimiters that fit as many rows. Later rows may still tell them apart.
        let rivals: Vec<&Sample> = samples.iter().filter(|other| other.score().0 > 1 && other.score().0 == sample.score().0).collect();
        if rivals.len() > 1 && !at_end && sample.rows.len() < SAMPLE_ROWS {
            return Ok(None);
        }
        let sample = if rivals.len() > 1 { break_tie(rivals, warnings)? } else { sample };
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
        let is_padded = names.len() > 1 && row.iter().take(names.len()).skip(1).all(|cell| cell.starts_with(b" "));
        if is_padded {
            warnings.add("the header has a space after each delimiter, so that space is removed from other rows too");
        }
        Ok(Some(Header { delimiter: sample.delimiter, names, consumed: start + sample.ends[index], is_padded, row: row.clone() }))
    }

    /// Renames each column that names a field in another spelling, such as `Order ID` for `order_id`. Returns the type of each column.
    pub fn match_columns(&mut self, fields: &[Column]) -> Result<Vec<CellType>, String> {
        let is_named = |field: &Column, name: &String| field.name == *name || field.alias.as_ref() == Some(name);
        let mut types = Vec::new();
        for index in 0..self.names.len() {
            let name = &self.names[index];
            if let Some(field) = fields.iter().find(|field| is_named(field, name)) {
                types.push(field.cell_type);
                continue;
            }
            let is_free = |field: &&Column| !self.names.iter().any(|name| is_named(field, name));
            let similar: Vec<&Column> = fields.iter().filter(|field| is_similar(&field.name, name)).filter(is_free).collect();
            let other = self.names[index + 1..].iter().find(|other| is_similar(other, name));
            let shown = excerpt(name.as_bytes());
            match (&similar[..], other) {
                ([], _) => types.push(CellType::Other),
                ([field], None) => {
                    types.push(field.cell_type);
                    self.names[index].clone_from(&field.name);
                }
                ([field], Some(other)) => {
                    let other = excerpt(other.as_bytes());
                    return Err(format!("the columns '{shown}' and '{other}' both match the field '{}'; rename one", field.name));
                }
                ([first, second, ..], _) => {
                    return Err(format!("the column '{shown}' matches the fields '{}' and '{}'; rename it", first.name, second.name));
                }
            }
        }
        Ok(types)
    }

    /// Replaces each mapped field with the name of its column. Spelling is ignored if no name matches exactly.
    pub fn resolve(&self, fields: &FieldMapping) -> Result<FieldMapping, String> {
        let column = |path: &String| {
            let similar = || {
                let path = path.trim_start_matches('.');
                let other_case = self.names.iter().find(|name| name.eq_ignore_ascii_case(path));
                other_case.or_else(|| self.names.iter().find(|name| is_similar(name, path)))
            };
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

    /// Counts the quotes that remain in cells. The wrong delimiter leaves those that enclose a cell.
    fn quotes_count(&self) -> usize {
        self.rows.iter().map(|row| memchr::memchr_iter(b'"', row.as_slice()).count()).sum()
    }

    /// Returns whether the cells below the header contain commas, and only in numbers.
    fn has_decimal_commas(&self) -> bool {
        let mut with_comma = self.rows[self.header_index() + 1..].iter().flatten().filter(|cell| cell.contains(&b',')).peekable();
        with_comma.peek().is_some() && with_comma.all(|cell| is_number(cell) && memchr::memchr_iter(b',', cell).count() == 1)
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

/// Chooses among delimiters that split the header and the rows equally well. Fails if nothing speaks for one of them.
fn break_tie<'a>(mut rivals: Vec<&'a Sample>, warnings: &mut Warnings) -> Result<&'a Sample, String> {
    let rank = |sample: &Sample| (Reverse(sample.quotes_count()), sample.has_decimal_commas(), sample.score().1);
    rivals.order_by_key(|sample| Reverse(rank(sample)));
    let (best, next) = (rivals[0], rivals[1]);
    let [chosen, other] = [best, next].map(|sample| char::from(sample.delimiter).escape_default().to_string());
    if rank(best) == rank(next) {
        return Err(format!(
            "the delimiter is ambiguous: the header and the rows fit both '{chosen}' and '{other}'; add a first line that names it, \
             such as 'sep={other}'"
        ));
    }
    if best.quotes_count() == next.quotes_count() {
        warnings.add(&format!("the delimiter is taken to be '{chosen}'; if it is '{other}', add a first line 'sep={other}'"));
    }
    Ok(best)
}

/// Compares names without regard to letter case and word separators.
fn is_similar(first: &str, second: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(|c| !c.is_whitespace() && !matches!(c, '_' | '-')).flat_map(char::to_lowercase)
    }
    letters(first).eq(letters(second))
}

fn is_comment(row: &ByteRecord) -> bool {
    row[0].starts_with(b"# ")
}

fn has_number(row: &ByteRecord) -> bool {
    row.iter().any(is_number)
}

fn is_number(cell: &[u8]) -> bool {
    cell.iter().any(u8::is_ascii_digit) && cell.iter().all(|byte| b"0123456789+-., ".contains(byte))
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
