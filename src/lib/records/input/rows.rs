//! Splits CSV text into rows and cells, by the rules of the `csv` crate, except that spaces may
//! precede a quoted cell. Unlike its reader, this keeps no state between rows and does not copy the
//! input, so several threads can start anywhere in one buffer.

use csv::ByteRecord;
use memchr::{memchr, memchr_iter, memchr3};

use crate::schema::swar::{bytes_below, len_before, splat};
use crate::types::text::bom_len;

/// The most cells of a row. A cell takes eight bytes of memory even if it is empty.
pub(super) const CELLS_MAX: usize = 100_000;
/// Stands for all cells past [`CELLS_MAX`]. It is not blank, because they may not be.
const MORE_CELLS: &[u8] = b"...";

/// Reads the complete rows of a buffer, one after another.
pub struct RowReader<'a> {
    input: &'a [u8],
    at_end: bool,
    delimiter: u8,
    position: usize,
}

impl<'a> RowReader<'a> {
    pub fn new(input: &'a [u8], at_end: bool, delimiter: u8) -> RowReader<'a> {
        RowReader { input, at_end, delimiter, position: bom_len(input) }
    }

    /// See [`read_row`].
    pub fn read(&mut self, row: &mut ByteRecord) -> Option<usize> {
        let consumed = read_row(&self.input[self.position..], self.at_end, self.delimiter, row)?;
        self.position += consumed;
        Some(consumed)
    }

    pub fn position(&self) -> usize {
        self.position
    }
}

/// Reads the first row and returns the bytes consumed: the line breaks before it, the row, and one
/// CR or LF.
///
/// Returns `None` if the row is incomplete. `row` is then empty only if the input has nothing but
/// line breaks.
/// If the row has more than [`CELLS_MAX`] cells, `row` gets one more than that.
pub(super) fn read_row(
    input: &[u8],
    at_end: bool,
    delimiter: u8,
    row: &mut ByteRecord,
) -> Option<usize> {
    row.clear();
    let mut rest = &input[padding_len(input)..];
    if rest.is_empty() {
        return None;
    }

    loop {
        let mut quoted = Vec::new();
        if rest.first() == Some(&b' ') {
            rest = &rest[indent_len(rest, at_end, delimiter)?..];
        }
        if let [b'"', inner @ ..] = rest {
            let Some(after) = unquote(inner, &mut quoted) else {
                row.push_field(&quoted);
                return None;
            };
            rest = after;
        }
        let (plain, mut after) = rest.split_at(plain_len(rest, delimiter));
        if quoted.is_empty() {
            row.push_field(plain);
        } else {
            quoted.extend_from_slice(plain);
            row.push_field(&quoted);
        }
        if row.len() == CELLS_MAX && after.first() == Some(&delimiter) {
            row.push_field(MORE_CELLS);
            after = skip_cells(after, delimiter)?;
        }
        match after.split_first() {
            Some((byte, after)) if *byte == delimiter => rest = after,
            Some((_, after)) => return Some(input.len() - after.len()),
            None => return at_end.then_some(input.len()),
        }
    }
}

/// Returns the number of spaces before a quoted cell, or 0 if `text` starts with another kind of
/// cell. Returns `None` if more input is needed.
fn indent_len(text: &[u8], at_end: bool, delimiter: u8) -> Option<usize> {
    let len = text.iter().take_while(|byte| **byte == b' ').count();
    // TSV often has no quoting.
    let ([b'"', inner @ ..], false) = (&text[len..], delimiter == b'\t') else { return Some(0) };
    match unquote(inner, &mut Vec::new()).map(<[u8]>::first) {
        Some(Some(next)) => Some(if [delimiter, b'\n', b'\r'].contains(next) { len } else { 0 }),
        Some(None) => at_end.then_some(len),
        None => at_end.then_some(0),
    }
}

/// The place of a cell in the text of its row.
pub(super) struct CellSpan {
    pub start: usize,
    pub end: usize,
    pub is_quoted: bool,
}

/// Locates the cells of `row`, which was read from `text`.
pub(super) fn cell_spans(
    text: &[u8],
    row: &ByteRecord,
    delimiter: u8,
) -> impl Iterator<Item = CellSpan> {
    row.iter().scan(0, move |at, cell| {
        let start = *at;
        let rest = text.get(start..).unwrap_or_default();
        let indent = if rest.starts_with(b" ") { indent_len(rest, true, delimiter)? } else { 0 };
        let is_quoted = rest.get(indent) == Some(&b'"');
        let quotes_len = if is_quoted { 2 + memchr_iter(b'"', cell).count() } else { 0 };
        let end = start + indent + cell.len() + quotes_len;
        *at = end + 1;
        Some(CellSpan { start, end, is_quoted })
    })
}

/// Skips from a delimiter to the line break that ends its row. Returns `None` if a quote is not
/// closed.
#[cold]
fn skip_cells(mut text: &[u8], delimiter: u8) -> Option<&[u8]> {
    while let Some(at) = memchr3(b'"', b'\n', b'\r', text) {
        if text[at] != b'"' {
            return Some(&text[at..]);
        }
        let starts_cell = text[..at].last() == Some(&delimiter);
        text = &text[at + 1..];
        if starts_cell {
            text = unquote(text, &mut Vec::new())?;
        }
    }
    Some(&[])
}

/// Returns the number of bytes before the first delimiter or line break.
fn plain_len(text: &[u8], delimiter: u8) -> usize {
    let ends = [delimiter, b'\n', b'\r'];
    len_before(text, |word| {
        ends.iter().fold(0, |found, end| found | bytes_below(word ^ splat(*end), 1))
    })
}

/// Appends the text before the closing quote to `cell`, and returns what follows that quote. Two
/// quotes stand for one.
fn unquote<'a>(mut text: &'a [u8], cell: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let at = memchr(b'"', text)?;
        let is_doubled = text.get(at + 1) == Some(&b'"');
        cell.extend_from_slice(&text[..at + usize::from(is_doubled)]);
        if !is_doubled {
            return Some(&text[at + 1..]);
        }
        text = &text[at + 2..];
    }
}

/// Returns the number of cells up to the last one that is not blank.
pub fn filled_width(row: &ByteRecord) -> usize {
    (0..row.len()).rfind(|index| !row[*index].trim_ascii().is_empty()).map_or(0, |index| index + 1)
}

/// Returns the length of the line breaks before a row.
pub(super) fn padding_len(input: &[u8]) -> usize {
    input.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_those_of_the_csv_crate() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let input: Vec<u8> =
                (0..random.usize(..16)).map(|_| b"ab,,\"\"\r\n "[random.usize(..9)]).collect();
            if input.windows(2).any(|pair| pair == b" \"") {
                continue;
            }
            let mut oracle =
                csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(&input[..]);
            let mut reader = RowReader::new(&input, true, b',');
            let mut row = ByteRecord::new();
            let mut expected = ByteRecord::new();
            while reader.read(&mut row).is_some() {
                assert!(oracle.read_byte_record(&mut expected).expect("reads"));
                assert_eq!(
                    (&row, reader.position() as u64),
                    (&expected, oracle.position().byte()),
                    "{}",
                    input.escape_ascii()
                );
            }
            // The crate also returns a row whose quote is not closed.
            assert_eq!(
                oracle.read_byte_record(&mut expected).expect("reads"),
                !row.is_empty(),
                "{}",
                input.escape_ascii()
            );
        }
    }
}
