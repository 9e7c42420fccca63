//! Lays a table out for a terminal.
//!
//! A table that is too wide is narrowed in these steps, and no further than necessary:
//!
//! 1. A column with the same value in every row is printed once, above the table. Numbers are moved
//!    only if that avoids step 3.
//! 2. Ids are shortened, and long text wraps between words. Names, addresses and sizes stay whole.
//! 3. The columns that still do not fit continue in a second table below, which repeats the leading
//!    columns that identify a row.

use std::collections::BTreeSet;

use comfy_table::{Table, presets};
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// The headers of the columns whose values are generated, and are compared more often than typed.
const ID_COLUMNS: [&str; 4] = ["member", "instance", "client", "transactional id"];
const ID_WIDTH_MIN: usize = 12;
/// Generated ids differ at their end, so a shortened id keeps this much of it.
const ID_TAIL_WIDTH: usize = 6;
/// Text is not wrapped to less than this.
const TEXT_WIDTH_MIN: usize = 20;
/// The spaces that comfy-table puts before each line.
const MARGIN: &str = " ";
/// The spaces that it puts between two columns.
const GAP: &str = "  ";

/// The lines of a table.
pub struct Layout {
    pub lines: Vec<String>,
    pub has_shortened_ids: bool,
}

impl Layout {
    /// Fits a table into `width` terminal columns. Only a word that must stay whole can make a line
    /// longer.
    pub fn new(headers: &[&str], rows: &[Vec<String>], has_headers: bool, width: usize) -> Layout {
        let column = |(index, header): (usize, &&str)| {
            let cells = rows.iter().map(|row| row.get(index).map_or("", String::as_str));
            Column::new(header, has_headers, cells.collect())
        };
        let all: Vec<Column<'_>> = headers.iter().enumerate().map(column).collect();
        let mut columns: Vec<&Column<'_>> = all.iter().collect();
        let mut layout = Layout { lines: Vec::new(), has_shortened_ids: false };

        // Without headers, a value above the table would have no label.
        if has_headers && line_width(columns.iter().map(|column| column.width)) > width {
            let fits_without = |is_moved: fn(&Column<'_>) -> bool| {
                let kept = columns.iter().filter(|column| !is_moved(column));
                line_width(kept.map(|column| column.width_min)) <= width
            };
            let moves_numbers = !fits_without(|column| column.is_constant_text())
                && fits_without(|column| column.is_constant());
            let (constants, varying): (Vec<_>, Vec<_>) = columns.into_iter().partition(|column| {
                if moves_numbers { column.is_constant() } else { column.is_constant_text() }
            });
            layout.add_constants(&constants, width);
            columns = varying;
        }

        for (index, part) in split(&columns, width).iter().enumerate() {
            if index > 0 {
                layout.lines.push(String::new());
            }
            layout.add_table(part, width);
        }
        layout
    }

    fn add_constants(&mut self, constants: &[&Column<'_>], width: usize) {
        let room = width.saturating_sub(MARGIN.len());
        let labelled = |column: &&Column<'_>| {
            let header = column.header.as_deref().unwrap_or_default();
            wrap(&format!("{header}: {}", column.cells[0]), room)
        };
        let values: Vec<String> = constants.iter().flat_map(labelled).collect();
        let lines = fill(values.iter().map(String::as_str), GAP, room);
        self.lines.extend(lines.iter().map(|line| format!("{MARGIN}{line}")));
    }

    fn add_table(&mut self, columns: &[&Column<'_>], width: usize) {
        let widths = narrow(columns, width);
        let sized = || columns.iter().zip(widths.iter().copied());
        let mut table = Table::new();
        table.load_style(presets::NOTHING);
        let headers: Option<Vec<String>> = sized()
            .map(|(column, width)| Some(wrap(column.header.as_ref()?, width).join("\n")))
            .collect();
        if let Some(headers) = headers {
            table.set_header(headers);
        }
        for row in 0..columns[0].cells.len() {
            table.add_row(sized().map(|(column, width)| column.lines(row, width).join("\n")));
        }

        self.lines.extend(table.lines().map(|line| line.trim_end().to_owned()));
        self.has_shortened_ids |= sized().any(|(column, width)| column.shortens_ids_at(width));
    }
}

struct Column<'a> {
    /// `None` if headers are not printed.
    header: Option<String>,
    cells: Vec<&'a str>,
    has_ids: bool,
    /// The width at which nothing is wrapped or shortened.
    width: usize,
    width_min: usize,
}

impl<'a> Column<'a> {
    fn new(header: &str, has_header: bool, cells: Vec<&'a str>) -> Column<'a> {
        let has_ids = ID_COLUMNS.contains(&header);
        let header = has_header.then(|| header.to_uppercase());
        let header_text = header.as_deref().unwrap_or_default();
        let cells_width = widest(cells.iter().copied());
        let cells_min = if has_ids {
            distinct_width(&ids(&cells)).min(cells_width)
        } else {
            widest(cells.iter().flat_map(|cell| words(cell))).max(TEXT_WIDTH_MIN.min(cells_width))
        };
        let width = cells_width.max(header_text.width());
        let width_min = cells_min.max(widest(words(header_text).into_iter()));
        Column { header, cells, has_ids, width, width_min }
    }

    fn is_constant(&self) -> bool {
        self.cells.first().is_some_and(|first| self.cells.iter().all(|cell| cell == first))
    }

    /// Returns whether the only value is something other than a number, with or without a unit.
    fn is_constant_text(&self) -> bool {
        let is_number = |word: &str| word.parse::<f64>().is_ok();
        self.is_constant() && !self.cells[0].split(' ').next().is_some_and(is_number)
    }

    fn shortens_ids_at(&self, width: usize) -> bool {
        self.has_ids && ids(&self.cells).iter().any(|id| id.width() > width)
    }

    /// Returns the lines of one cell.
    fn lines(&self, row: usize, width: usize) -> Vec<String> {
        let cell = self.cells[row];
        if self.has_ids && cell.width() > width {
            cell.split(',').map(|id| shorten(id, width)).collect()
        } else {
            wrap(cell, width)
        }
    }
}

/// Splits the columns into tables that fit at their minimum widths.
fn split<'a>(columns: &[&'a Column<'a>], width: usize) -> Vec<Vec<&'a Column<'a>>> {
    let fits = |columns: &[&Column<'_>]| {
        line_width(columns.iter().map(|column| column.width_min)) <= width
    };
    if columns.is_empty() {
        return Vec::new();
    }
    if fits(columns) {
        return vec![columns.to_vec()];
    }

    let (key, others) = columns.split_at(key_len(columns));
    let mut parts = Vec::new();
    let mut part = key.to_vec();
    for column in others {
        part.push(column);
        if !fits(&part) && part.len() > key.len() + 1 {
            part.pop();
            parts.push(part);
            part = [key, &[*column]].concat();
        }
    }
    parts.push(part);
    parts
}

/// Returns how many leading columns it takes to tell the rows apart.
fn key_len(columns: &[&Column<'_>]) -> usize {
    let rows_count = columns[0].cells.len();
    let is_key = |len: &usize| {
        let key = |row| Vec::from_iter(columns[..*len].iter().map(|column| column.cells[row]));
        BTreeSet::from_iter((0..rows_count).map(key)).len() == rows_count
    };
    (1..columns.len()).find(is_key).unwrap_or(1)
}

/// Returns the width of each column. The widest one is narrowed first.
fn narrow(columns: &[&Column<'_>], width: usize) -> Vec<usize> {
    let start = |column: &&Column<'_>| column.width.min(width).max(column.width_min);
    let mut widths: Vec<usize> = columns.iter().map(start).collect();
    while line_width(widths.iter().copied()) > width {
        let narrowable = (0..widths.len()).filter(|at| widths[*at] > columns[*at].width_min);
        let Some(widest) = narrowable.max_by_key(|at| widths[*at]) else { break };
        widths[widest] -= 1;
    }
    widths
}

fn line_width(widths: impl Iterator<Item = usize>) -> usize {
    let with_gaps: usize = widths.map(|width| width + GAP.len()).sum();
    MARGIN.len() + with_gaps.saturating_sub(GAP.len())
}

fn widest<'a>(texts: impl Iterator<Item = &'a str>) -> usize {
    texts.map(|text| text.width()).max().unwrap_or(0)
}

/// Returns the distinct ids. A cell lists several if members of a share group share a partition.
fn ids<'a>(cells: &[&'a str]) -> BTreeSet<&'a str> {
    cells.iter().flat_map(|cell| cell.split(',')).collect()
}

/// Returns a small width at which shortened ids still differ from each other.
fn distinct_width(ids: &BTreeSet<&str>) -> usize {
    let full = widest(ids.iter().copied());
    let are_distinct = |width: &usize| {
        BTreeSet::from_iter(ids.iter().map(|id| shorten(id, *width))).len() == ids.len()
    };
    // Ids can be 32 KB long, and no terminal is wider than this.
    (ID_WIDTH_MIN..full.min(500)).find(are_distinct).unwrap_or(full)
}

/// Replaces the middle of an id with an ellipsis.
fn shorten(id: &str, width: usize) -> String {
    if id.width() <= width {
        return id.to_owned();
    }
    let head = take_width(id.chars(), width.saturating_sub(ID_TAIL_WIDTH + 1));
    let tail = take_width(id.chars().rev(), ID_TAIL_WIDTH);
    head.into_iter().chain(['…']).chain(tail.into_iter().rev()).collect()
}

fn take_width(chars: impl Iterator<Item = char>, width: usize) -> Vec<char> {
    let mut taken = Vec::new();
    let mut used = 0;
    for char in chars {
        used += char.width().unwrap_or(0);
        if used > width {
            break;
        }
        taken.push(char);
    }
    taken
}

fn wrap(text: &str, width: usize) -> Vec<String> {
    if text.width() <= width {
        return vec![text.to_owned()];
    }
    fill(words(text).into_iter(), " ", width)
}

/// Splits text where a line may end. A number stays with its unit, and a date with its time.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;
    for (at, _) in text.match_indices(' ') {
        let word = &text[start..at];
        let is_number = word.starts_with(|first: char| first.is_ascii_digit())
            && word.chars().all(|char| char.is_ascii_digit() || ".-".contains(char));
        if !is_number {
            words.push(word);
            start = at + 1;
        }
    }
    words.push(&text[start..]);
    words
}

/// Puts as many pieces on each line as fit.
fn fill<'a>(pieces: impl Iterator<Item = &'a str>, separator: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for piece in pieces {
        match lines.last_mut() {
            Some(line) if line.width() + separator.len() + piece.width() <= width => {
                *line += separator;
                *line += piece;
            }
            Some(_) | None => lines.push(piece.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first line of `table` has the headers, and `|` separates the cells.
    #[track_caller]
    fn check(table: &[&str], width: usize, expected: &[&str]) {
        let headers: Vec<&str> = table[0].split('|').collect();
        let row = |line: &&str| line.split('|').map(str::to_owned).collect();
        let rows: Vec<Vec<String>> = table[1..].iter().map(row).collect();
        let layout = Layout::new(&headers, &rows, true, width);
        assert_eq!(layout.lines, expected, "\n{}", layout.lines.join("\n"));
        assert_eq!(layout.has_shortened_ids, expected.concat().contains('…'));
    }

    const LAG: [&str; 3] = [
        "group|partition|lag|member",
        "billing|0|0|consumer-1-0b6ec5f2-aaaa-000000000001",
        "billing|1|0|consumer-1-77d0a1c3-bbbb-000000000002",
    ];

    #[test]
    fn table_that_fits_is_unchanged() {
        let expected = [
            " GROUP    PARTITION  LAG  MEMBER",
            " billing  0          0    consumer-1-0b6ec5f2-aaaa-000000000001",
            " billing  1          0    consumer-1-77d0a1c3-bbbb-000000000002",
        ];
        check(&LAG, 63, &expected);
        check(&["topic|size"], 80, &[" TOPIC  SIZE"]);
    }

    #[test]
    fn constants_move_above_and_ids_are_shortened() {
        let expected = [
            " GROUP: billing",
            " PARTITION  LAG  MEMBER",
            " 0          0    consumer-1-0b6ec…000001",
            " 1          0    consumer-1-77d0a…000002",
        ];
        check(&LAG, 40, &expected);
        let expected = [
            " GROUP: billing  LAG: 0",
            " PARTITION  MEMBER",
            " 0          consu…000001",
            " 1          consu…000002",
        ];
        check(&LAG, 24, &expected);
    }

    #[test]
    fn shortened_ids_stay_distinct() {
        let table = ["client", "application-a-thread-consumer", "application-b-thread-consumer"];
        check(&table, 15, &[" CLIENT", " application-a…nsumer", " application-b…nsumer"]);
    }

    #[test]
    fn list_of_ids_takes_a_line_for_each() {
        let table = ["partition|member", "0|first-worker-000001,other-worker-000002", "1|-"];
        let expected = [
            " PARTITION  MEMBER",
            " 0          first…000001",
            "            other…000002",
            " 1          -",
        ];
        check(&table, 24, &expected);
    }

    #[test]
    fn text_wraps_but_not_before_a_unit() {
        let table = ["n|about", "1|a segment of at most 12.5 MiB", "2|none"];
        let expected = [" N  ABOUT", " 1  a segment of at most", "    12.5 MiB", " 2  none"];
        check(&table, 30, &expected);
    }

    #[test]
    fn remaining_columns_continue_below_with_the_key() {
        let table = [
            "topic|n|address|size",
            "t|0|127.0.0.1:9092|12.5 MiB",
            "t|1|127.0.0.1:9094|1.0 KiB",
            "u|0|127.0.0.1:9092|0 B",
        ];
        let expected = [
            " TOPIC  N  ADDRESS",
            " t      0  127.0.0.1:9092",
            " t      1  127.0.0.1:9094",
            " u      0  127.0.0.1:9092",
            "",
            " TOPIC  N  SIZE",
            " t      0  12.5 MiB",
            " t      1  1.0 KiB",
            " u      0  0 B",
        ];
        check(&table, 30, &expected);
    }

    #[test]
    fn wide_characters_count_twice() {
        let table = ["member|n", "消費者消費者消費者消費者|1", "b|2"];
        check(&table, 17, &[" MEMBER         N", " 消費者…消費者  1", " b              2"]);
    }

    #[test]
    fn no_name_is_lost_at_any_width() {
        let rows = [["orders", "12.5 MiB"], ["invoices", "12.5 MiB"]]
            .map(|row| Vec::from(row.map(str::to_owned)));
        for (width, has_headers) in (0..30).flat_map(|width| [(width, true), (width, false)]) {
            let text = Layout::new(&["topic", "size"], &rows, has_headers, width).lines.join("\n");
            let is_complete = rows.iter().flatten().all(|cell| text.contains(cell));
            assert!(is_complete && text.contains("SIZE") == has_headers, "{width}:\n{text}");
        }
    }
}
