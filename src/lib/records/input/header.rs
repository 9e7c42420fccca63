//! Detects the delimiter and the header row of CSV or TSV input.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::ops::Range;

use csv::ByteRecord;

use super::cells::TableSchema;
use super::preamble::{Comments, lines};
use super::rows::{CELLS_MAX, RowReader, cell_spans, filled_width, padding_len};
use super::{FieldMapping, NOT_UTF8, UNMARKED_UTF16, Warnings, excerpt};
use crate::records::dates::{readings, split, time_of_day};
use crate::records::text::count_of;
use crate::schema::{CellType, Column};

/// The number of non-blank rows that detection examines.
const SAMPLE_ROWS: usize = 20;
/// How much of each cell detection examines. A wrong delimiter makes one cell of a whole row.
const SAMPLE_CELL_BYTES: usize = 64 << 10;

/// The years that may name columns, and the largest gap between two of them.
const YEARS: Range<i32> = 1700..2200;
const YEARS_STEP_MAX: i32 = 10;

/// The header row.
#[derive(Clone)]
pub(super) struct Header {
    pub delimiter: u8,
    /// The distinct, non-empty column names.
    pub names: Vec<String>,
    /// The number of columns up to the last one that has a name in the input.
    pub width: usize,
    /// The length of the input up to the end of the header.
    pub consumed: usize,
    /// Whether a space follows each delimiter, and is therefore not part of the cell.
    pub is_padded: bool,
    row: ByteRecord,
}

impl Header {
    /// Returns `Ok(None)` if more input is needed, or if the input is blank.
    pub fn detect(
        input: &[u8],
        at_end: bool,
        delimiters: &[u8],
        schema: &TableSchema,
        warnings: &mut Warnings,
    ) -> Result<Option<Header>, String> {
        let skipped = lines(input).take(schema.skipped_lines).map(<[u8]>::len).sum();
        if at_end && skipped > 0 && skipped == input.len() {
            warnings.add("--skip-lines has skipped all lines");
        }
        // Excel's way to declare the delimiter.
        let (start, delimiters) = match &input[skipped..] {
            [b's', b'e', b'p', b'=', delimiter, b'\r' | b'\n', ..] => {
                (skipped + "sep=,".len(), std::slice::from_ref(delimiter))
            }
            _ => (skipped, delimiters),
        };
        let samples_at = |start: usize| {
            let read = |delimiter: &u8| Sample::read(&input[start..], at_end, *delimiter);
            Vec::from_iter(delimiters.iter().map(read))
        };
        if let Some(names) = &schema.names {
            return Header::given(names, &samples_at(start), input, start, at_end);
        }

        let comments = Comments::read(&input[start..]);
        let mut start = start + comments.len;
        let mut comments_count = comments.count;
        let mut samples = samples_at(start);
        let Some(sample) = choose_sample(&samples, at_end, warnings)? else { return Ok(None) };
        // NumPy writes its header as a comment.
        if comments.count > 0 && !schema.allows_ambiguous {
            let with_last =
                Sample::read(&input[start - comments.last_len..], at_end, sample.delimiter);
            if let Some((comment, first)) = with_last.rows.first().zip(sample.rows.first())
                && comment.len() == first.len()
                // An open quote joins the comment with the lines below it.
                && with_last.spans[0].end <= comments.last_len
            {
                if sample.starts_with_data() {
                    start -= comments.last_len;
                    comments_count -= 1;
                    samples = vec![with_last];
                } else {
                    sample.check_comment(comment)?;
                }
            }
        }
        let Some(sample) = choose_sample(&samples, at_end, warnings)? else { return Ok(None) };
        let index = sample.header_index();
        let Some(span) = sample.spans.get(index) else {
            if comments_count > 0 {
                let skipped = count_of(comments_count, "comment line");
                warnings.add(&format!("skipped {skipped}, and found no header"));
            }
            return if sample.has_unclosed_quote {
                Err("a quote in the header is not closed".to_owned())
            } else {
                Ok(None)
            };
        };
        let mut row = ByteRecord::new();
        RowReader::new(&input[start..][span.clone()], true, sample.delimiter).read(&mut row);

        if index == 0 && !schema.allows_ambiguous {
            sample.check_first_row(input, start)?;
        }
        let names = column_names(&row)?;
        let width = filled_width(&row);
        if comments_count > 0 {
            warnings.add(&format!(
                "skipped {} above the header '{}'",
                count_of(comments_count, "comment line"),
                excerpt(names[..width].join(", ").as_bytes())
            ));
        }
        check_header_row(&samples, index, &row, &names[..width], warnings);

        let is_padded = is_padded(&input[start..][span.clone()], &row, sample.delimiter);
        if is_padded {
            warnings.add(
                "the header has a space after each delimiter, so that space is removed from other \
                 rows too",
            );
        }

        Ok(Some(Header {
            delimiter: sample.delimiter,
            names,
            width,
            consumed: start + span.end,
            is_padded,
            row,
        }))
    }

    /// Returns whether `input` starts with a row of a table that has these columns, instead of a
    /// header. Another header would be of another width, or share a name.
    pub fn is_missing(
        input: &[u8],
        delimiters: &[u8],
        schema: &TableSchema,
        names: &[String],
    ) -> bool {
        let is_as_wide = |delimiter: &u8| {
            let sample = Sample::read(input, true, *delimiter);
            sample.rows.first().is_some_and(|row| row.len() == names.len() && !is_comment(row))
        };
        let known: HashSet<String> = names.iter().map(|name| letters(name)).collect();
        let detected = Header::detect(input, true, delimiters, schema, &mut Warnings::default());
        let shares_name = detected.ok().flatten().is_some_and(|header| {
            header.names[..header.width].iter().any(|name| known.contains(&letters(name)))
        });
        !shares_name && delimiters.iter().any(is_as_wide)
    }

    /// Returns the header for input that has none. Its rows follow `start`.
    fn given(
        names: &[String],
        samples: &[Sample],
        input: &[u8],
        start: usize,
        at_end: bool,
    ) -> Result<Option<Header>, String> {
        let fits = |row: &ByteRecord| (filled_width(row)..=row.len()).contains(&names.len());
        let fitting_count = |sample: &Sample| sample.rows.iter().filter(|row| fits(row)).count();
        let best = samples.iter().min_by_key(|sample| Reverse(fitting_count(sample)));
        let Some(sample) = best.filter(|sample| fitting_count(sample) > 0) else {
            let first_rows = samples.iter().filter_map(|sample| sample.rows.first());
            let is_complete = at_end || samples.iter().all(|sample| !sample.rows.is_empty());
            return match first_rows.map(ByteRecord::len).max() {
                Some(width) if is_complete => Err(format!(
                    "--columns names {} columns, but the first row has {width}",
                    names.len()
                )),
                None if at_end && samples.iter().any(|sample| sample.has_unclosed_quote) => {
                    Err("a quote in the first row is not closed".to_owned())
                }
                Some(_) | None => Ok(None),
            };
        };

        let row: ByteRecord = names.iter().collect();
        let first = &input[start..][sample.spans[0].clone()];
        Ok(Some(Header {
            delimiter: sample.delimiter,
            names: column_names(&row)?,
            width: filled_width(&row),
            consumed: start,
            is_padded: is_padded(first, &sample.rows[0], sample.delimiter),
            row,
        }))
    }

    /// Renames each column that names a field in another spelling, such as `Order ID` for
    /// `order_id`. Returns the type of each column.
    pub fn match_columns(&mut self, fields: &[Column]) -> Result<Vec<CellType>, String> {
        let names: HashSet<&String> = self.names.iter().collect();
        let mut by_name: HashMap<&String, &Column> = HashMap::new();
        // The fields that no column names exactly.
        let mut unnamed: HashMap<String, Vec<&Column>> = HashMap::new();
        for field in fields {
            let spellings = || std::iter::once(&field.name).chain(&field.alias);
            for spelling in spellings() {
                by_name.entry(spelling).or_insert(field);
            }
            if !spellings().any(|spelling| names.contains(spelling)) {
                unnamed.entry(letters(&field.name)).or_default().push(field);
            }
        }

        let last_similar: HashMap<String, usize> =
            self.names.iter().map(|name| letters(name)).zip(0..).collect();
        let mut types = Vec::new();
        for index in 0..self.names.len() {
            let name = &self.names[index];
            if let Some(field) = by_name.get(name) {
                types.push(field.cell_type);
                continue;
            }

            let key = letters(name);
            let similar = unnamed.get(&key).map_or(&[][..], Vec::as_slice);
            let other =
                last_similar.get(&key).filter(|last| **last > index).map(|last| &self.names[*last]);
            let shown = excerpt(name.as_bytes());
            match (similar, other) {
                ([], _) => types.push(CellType::Other),
                ([field], None) => {
                    types.push(field.cell_type);
                    self.names[index].clone_from(&field.name);
                }
                ([field], Some(other)) => {
                    let other = excerpt(other.as_bytes());
                    return Err(format!(
                        "the columns '{shown}' and '{other}' both match the field '{}'; rename one",
                        field.name
                    ));
                }
                ([first, second, ..], _) => {
                    return Err(format!(
                        "the column '{shown}' matches the fields '{}' and '{}'; rename it",
                        first.name, second.name
                    ));
                }
            }
        }
        Ok(types)
    }

    /// Replaces each mapped field with the name of its column. Spelling is ignored if no name
    /// matches exactly.
    pub fn resolve(&self, fields: &FieldMapping) -> Result<FieldMapping, String> {
        let column = |path: &String| {
            let similar = || {
                let path = path.trim_start_matches('.');
                let other_case = self.names.iter().find(|name| name.eq_ignore_ascii_case(path));
                let wanted = letters(path);
                other_case.or_else(|| self.names.iter().find(|name| letters(name) == wanted))
            };
            let missing = || {
                format!(
                    "no column '{path}' in the header '{}'",
                    excerpt(self.names[..self.width].join(", ").as_bytes())
                )
            };
            self.names
                .iter()
                .find(|name| *name == path)
                .or_else(similar)
                .cloned()
                .ok_or_else(missing)
        };
        Ok(FieldMapping {
            key: fields.key.as_ref().map(column).transpose()?,
            timestamp: fields.timestamp.as_ref().map(column).transpose()?,
            headers: fields
                .headers
                .iter()
                .map(|(name, path)| Ok((name.clone(), column(path)?)))
                .collect::<Result<_, String>>()?,
        })
    }

    /// Returns how many cells of a row become fields, or `None` if the row does not fit. `filled` is
    /// its [`filled_width`]. Unnamed columns at the end are often only padding, so they count only
    /// if the row fills them and is exactly as long as the header.
    pub fn fields_count(&self, row: &ByteRecord, filled: usize) -> Option<usize> {
        let fits = (filled..=row.len()).contains(&self.width) || row.len() == self.names.len();
        fits.then_some(filled.max(self.width))
    }

    pub fn is_repeated_by(&self, row: &ByteRecord) -> bool {
        row.iter().map(<[u8]>::trim_ascii).eq(self.row.iter().map(<[u8]>::trim_ascii))
    }
}

/// The first non-blank rows, split at one candidate delimiter.
struct Sample {
    delimiter: u8,
    rows: Vec<ByteRecord>,
    /// Where each row is in the input.
    spans: Vec<Range<usize>>,
    /// The indexes of the rows that follow a blank row.
    gaps: Vec<usize>,
    has_unclosed_quote: bool,
}

impl Sample {
    fn read(input: &[u8], at_end: bool, delimiter: u8) -> Sample {
        let mut reader = RowReader::new(input, at_end, delimiter);
        let mut row = ByteRecord::new();
        let mut sample = Sample {
            delimiter,
            rows: Vec::new(),
            spans: Vec::new(),
            gaps: Vec::new(),
            has_unclosed_quote: false,
        };
        while sample.rows.len() < SAMPLE_ROWS {
            let Some(len) = reader.read(&mut row) else {
                sample.has_unclosed_quote = !row.is_empty();
                break;
            };
            let index = sample.rows.len();
            let is_blank = filled_width(&row) == 0;
            if sample.gaps.last() != Some(&index)
                && (is_blank || sample.is_followed_by_blank_line(input))
            {
                sample.gaps.push(index);
            }
            if !is_blank {
                sample.rows.push(
                    row.iter().map(|cell| &cell[..cell.len().min(SAMPLE_CELL_BYTES)]).collect(),
                );
                sample.spans.push(reader.position() - len..reader.position());
            }
        }
        sample
    }

    fn is_followed_by_blank_line(&self, input: &[u8]) -> bool {
        let Some(last) = self.spans.last() else { return false };
        let rest = &input[last.end - 1..];
        let line_breaks = &rest[..padding_len(rest)];
        line_breaks.len() > 1 && line_breaks != b"\r\n"
    }

    /// A slow stream need not fill the sample if no row is wider than the first.
    fn is_conclusive(&self) -> bool {
        let [first, _, ..] = &self.rows[..] else { return false };
        let fits =
            |row: &ByteRecord| row.len() == first.len() && filled_width(row) <= filled_width(first);
        // Spreadsheets pad titles to the width of the table.
        let may_be_title =
            filled_width(first) < first.len() && !self.rows[1..].iter().any(has_number);
        // Only a third row can show that the second is the header.
        let may_be_comment =
            first[0].starts_with(b"#") && !self.rows[1].iter().any(has_type) && self.rows.len() < 3;
        self.rows.len() == SAMPLE_ROWS
            || (filled_width(first) > 1
                && !may_be_title
                && !may_be_comment
                && !is_comment(first)
                && self.rows.iter().all(fits))
    }

    /// Fails if the first row is probably not the header. The sample is from `start` in `input`.
    fn check_first_row(&self, input: &[u8], start: usize) -> Result<(), String> {
        let Some(first) = self.rows.first() else { return Ok(()) };
        let cells = Vec::from_iter(first.iter().map(<[u8]>::trim_ascii));
        let shown = excerpt(&cells.join(&b", "[..]));
        let lines_before = |index: usize| {
            let row_at = start + self.spans[index].start;
            lines(&input[..row_at + padding_len(&input[row_at..])]).count()
        };
        if let Some(index @ 1..) = self.table_start()
            && self.gaps.contains(&index)
            && filled_width(&self.rows[index]) > first.len()
        {
            return Err(format!(
                "the first row, '{shown}', is narrower than the table below it; if it is a title, \
                 add --skip-lines {}",
                lines_before(index)
            ));
        }
        // In a table of only words, nothing tells prose such as `#note, x` from a header.
        let may_be_prose = first.len() > 1
            && is_spaced(first)
            && !is_comment(first)
            && !self.rows.iter().flatten().any(has_type);
        if let Some(index @ 1..) = self.rows.iter().position(|row| !row[0].starts_with(b"#"))
            && (may_be_prose || self.names_typed_column(index))
        {
            return Err(format!(
                "the first row, '{shown}', looks like a comment above the header; if it is the \
                 header, add --allow-ambiguous, and if not, add --skip-lines {}",
                lines_before(index)
            ));
        }
        if self.starts_with_data() {
            return Err(format!(
                "the first row, '{shown}', looks like data; if it is the header, add \
                 --allow-ambiguous, and if there is none, name the columns with --columns"
            ));
        }
        Ok(())
    }

    /// Returns whether the row at `index` has only words, and one is above a column of typed cells.
    fn names_typed_column(&self, index: usize) -> bool {
        let [row, below @ ..] = &self.rows[index..] else { return false };
        let is_name = |cell: &[u8]| !cell.trim_ascii().is_empty() && !has_type(cell);
        let is_typed = |column: usize| below.iter().all(|it| it.get(column).is_some_and(has_type));
        !below.is_empty() && row.iter().all(is_name) && (0..row.len()).any(is_typed)
    }

    /// Fails if the comment above the first row, which is as wide, may be the header.
    fn check_comment(&self, comment: &ByteRecord) -> Result<(), String> {
        // Typed cells below the first row suggest that it is no data. Any comment is as wide as a
        // single column, so several words are prose there.
        let text = comment[0].strip_prefix(b"#").unwrap_or(&comment[0]);
        let is_sentence = comment.len() == 1 && text.trim_ascii().contains(&b' ');
        let has_types = self.rows.iter().skip(1).flatten().any(has_type);
        let is_ruler = comment.as_slice().is_ascii()
            && !comment.as_slice().iter().any(u8::is_ascii_alphanumeric);
        if is_ruler || is_sentence || is_spaced(comment) && has_types {
            return Ok(());
        }
        let shown = excerpt(&Vec::from_iter(comment).join(&self.delimiter));
        Err(format!(
            "the comment '{shown}' looks like the header; if it is, remove its '#', and if not, \
             add --allow-ambiguous"
        ))
    }

    /// Returns whether the row at `index` names its columns by years, as statistics do.
    fn has_years(&self, index: usize) -> bool {
        let years_of = |row: &ByteRecord| {
            let numbers = row.iter().filter(|cell| is_number(cell));
            numbers.map(year_of).collect::<Option<Vec<i32>>>().filter(|years| years.len() > 1)
        };
        let is_series = |years: Vec<i32>| {
            let mut steps = years.windows(2).map(|pair| pair[1] - pair[0]);
            steps.clone().all(|step| (1..=YEARS_STEP_MAX).contains(&step))
                || steps.all(|step| (1..=YEARS_STEP_MAX).contains(&-step))
        };
        years_of(&self.rows[index]).is_some_and(is_series)
            && !self.rows[index + 1..]
                .iter()
                .any(|row| *row != self.rows[index] && years_of(row).is_some())
    }

    /// Returns whether a cell of the first row has a type, or resembles most cells below it as `u1`
    /// does `u2`.
    fn starts_with_data(&self) -> bool {
        let Some((first, below)) = self.rows.split_first() else { return false };
        // The header of a concatenated file may follow a byte order mark.
        let repeats_first = |row: &ByteRecord| {
            row[0].ends_with(&first[0]) && row.iter().skip(1).eq(first.iter().skip(1))
        };
        let below = Vec::from_iter(below.iter().filter(|row| !repeats_first(row)));
        let recurs = |(index, cell): (usize, &[u8])| {
            let skeleton = skeleton_of(cell);
            let is_alike = |cell: &[u8]| skeleton_of(cell) == skeleton;
            let count = below.iter().filter(|row| row.get(index).is_some_and(is_alike)).count();
            !cell.trim_ascii().is_empty() && count * 2 > below.len()
        };
        let is_json = first.as_slice().starts_with(b"{") || first.as_slice().starts_with(b"[{");
        let has_years = self.has_years(0);
        let mut cells =
            first.iter().enumerate().filter(|(_, cell)| !(has_years && is_number(cell)));
        let is_typed = |cell: &[u8]| has_type(cell.strip_prefix(b"# ").unwrap_or(cell));
        !is_json && cells.any(|(index, cell)| is_typed(cell) || recurs((index, cell)))
    }

    /// Ranks delimiters by the number of rows as wide as the header, then by that width.
    fn score(&self) -> (usize, usize) {
        let table = &self.rows[self.header_index()..];
        match table.first().map_or(0, filled_width) {
            0 | 1 => (0, 0),
            width => (
                table.iter().filter(|row| (filled_width(row)..=row.len()).contains(&width)).count(),
                width,
            ),
        }
    }

    /// Counts the quotes that remain in cells. The wrong delimiter leaves those that enclose a
    /// cell.
    fn quotes_count(&self) -> usize {
        self.rows.iter().map(|row| memchr::memchr_iter(b'"', row.as_slice()).count()).sum()
    }

    /// Returns whether the cells below the header contain commas, and only in numbers.
    fn has_decimal_commas(&self) -> bool {
        let mut with_comma = self.rows[self.header_index() + 1..]
            .iter()
            .flatten()
            .filter(|cell| cell.contains(&b','))
            .peekable();
        with_comma.peek().is_some()
            && with_comma
                .all(|cell| is_number(cell) && memchr::memchr_iter(b',', cell).count() == 1)
    }

    /// Returns the first row that is not narrower than the median row, if a table follows it.
    fn table_start(&self) -> Option<usize> {
        let mut widths: Vec<usize> =
            self.rows.iter().map(filled_width).filter(|width| *width > 1).collect();
        widths.sort_unstable();
        let median = *widths.get(widths.len() / 2)?;
        let index = self.rows.iter().position(|row| {
            filled_width(row) == median || (filled_width(row) > median && !is_comment(row))
        })?;
        let below = &self.rows[index + 1..];
        (below.iter().filter(|row| row.len() > 1).count() * 2 > below.len()).then_some(index)
    }

    /// Rows are skipped as titles only with evidence besides their width. Otherwise a header that
    /// lacks a column would lose data.
    fn header_index(&self) -> usize {
        let Some(index @ 1..) = self.table_start() else { return 0 };
        let title = &self.rows[index - 1];
        let header = &self.rows[index];
        let is_one_cell = filled_width(title) == 1;
        // Above a row of only data, a padded cell is a header with unnamed columns.
        let is_padded_title =
            is_one_cell && title.len() == header.len() && !header.iter().all(has_type);
        let is_set_apart = self.gaps.contains(&index) || is_padded_title;
        let has_title = if has_number(header) && !self.has_years(index) {
            is_set_apart && is_one_cell
        } else {
            is_set_apart || self.rows.get(index + 1).is_some_and(has_number)
        };
        if has_title || is_comment(title) { index } else { 0 }
    }
}

/// Returns the sample of the delimiter that fits best, or `None` if more input is needed to decide.
fn choose_sample<'a>(
    samples: &'a [Sample],
    at_end: bool,
    warnings: &mut Warnings,
) -> Result<Option<&'a Sample>, String> {
    let Some(best) = samples.iter().min_by_key(|sample| Reverse(sample.score())) else {
        return Ok(None);
    };
    if !at_end && !best.is_conclusive() {
        return Ok(None);
    }

    // Delimiters that fit as many rows. Later rows may still tell them apart.
    let rivals: Vec<&Sample> = samples
        .iter()
        .filter(|other| other.score().0 > 1 && other.score().0 == best.score().0)
        .collect();
    if rivals.len() <= 1 {
        return Ok(Some(best));
    }
    if !at_end && best.rows.len() < SAMPLE_ROWS {
        return Ok(None);
    }
    break_tie(rivals, warnings).map(Some)
}

/// Warns if `row`, the non-blank row at `index`, may not be the header.
fn check_header_row(
    samples: &[Sample],
    index: usize,
    row: &ByteRecord,
    names: &[String],
    warnings: &mut Warnings,
) {
    let shown = excerpt(names.join(", ").as_bytes());
    let mut cells = samples.iter().flat_map(|sample| &sample.rows).flatten();
    let may_be_comment = row[0].starts_with(b"#") && !cells.any(has_type);
    if index > 0 {
        warnings.add(&format!(
            "skipped {index} title {} above the header '{shown}'",
            if index == 1 { "row" } else { "rows" }
        ));
    } else if may_be_comment
        || samples.iter().any(|other| {
            other.table_start().is_some_and(|at| at > 0 && other.rows[at].len() > row.len())
        })
    {
        warnings.add(&format!(
            "the first row, '{shown}', is used as the header; if it is a title, skip it \
             with --skip-lines"
        ));
    } else if names.len() == 1 && shown.contains([',', ';']) {
        warnings.add(&format!("the header '{shown}' has only one column; check the delimiter"));
    }
}

/// Returns whether a space follows each delimiter of `row`, which was read from `text`.
fn is_padded(text: &[u8], row: &ByteRecord, delimiter: u8) -> bool {
    let text = &text[padding_len(text)..];
    let width = filled_width(row);
    let mut spans = cell_spans(text, row, delimiter).take(width).skip(1);
    width > 1 && spans.all(|span| text.get(span.start) == Some(&b' '))
}

/// Chooses among delimiters that split the header and the rows equally well. Fails if nothing
/// speaks for one of them.
fn break_tie<'a>(
    mut rivals: Vec<&'a Sample>,
    warnings: &mut Warnings,
) -> Result<&'a Sample, String> {
    let rank = |sample: &Sample| {
        (Reverse(sample.quotes_count()), sample.has_decimal_commas(), sample.score().1)
    };
    rivals.sort_by_key(|sample| Reverse(rank(sample)));
    let best = rivals[0];
    let next = rivals[1];
    let [chosen, other] =
        [best, next].map(|sample| char::from(sample.delimiter).escape_default().to_string());
    if rank(best) == rank(next) {
        return Err(format!(
            "the delimiter is ambiguous: the header and the rows fit both '{chosen}' and \
             '{other}'; add a first line that names it, such as 'sep={other}'"
        ));
    }
    if best.quotes_count() == next.quotes_count() {
        warnings.add(&format!(
            "the delimiter is taken to be '{chosen}'; if it is '{other}', add a first line \
             'sep={other}'"
        ));
    }
    Ok(best)
}

/// Returns a name without letter case and word separators.
fn letters(name: &str) -> String {
    name.chars()
        .filter(|c| !c.is_whitespace() && !matches!(c, '_' | '-'))
        .flat_map(char::to_lowercase)
        .collect()
}

fn is_comment(row: &ByteRecord) -> bool {
    row[0].starts_with(b"# ")
}

/// Returns whether a space follows each delimiter, as it follows the commas of prose.
fn is_spaced(row: &ByteRecord) -> bool {
    row.iter().skip(1).all(|cell| cell.starts_with(b" "))
}

fn year_of(cell: &[u8]) -> Option<i32> {
    str::from_utf8(cell).ok()?.trim().parse().ok().filter(|year| YEARS.contains(year))
}

fn has_number(row: &ByteRecord) -> bool {
    row.iter().any(is_number)
}

/// Returns whether a cell is a number, boolean, date, time, UUID, URL or email address.
fn has_type(cell: &[u8]) -> bool {
    let text = str::from_utf8(cell).unwrap_or_default().trim();
    let is_address = !text.contains(' ')
        && (text.contains("://") || text.rfind('.') > text.find('@') && text.find('@') > Some(0));
    is_number(cell)
        || is_address
        || ["true", "false"].iter().any(|word| text.eq_ignore_ascii_case(word))
        || readings(split(text).0) != [None, None]
        || time_of_day(text).is_some()
        || text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}

/// Replaces each run of digits with one zero.
fn skeleton_of(cell: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::from_iter(cell.iter().map(|c| if c.is_ascii_digit() { b'0' } else { *c }));
    bytes.dedup_by(|byte, before| *byte == b'0' && *before == b'0');
    bytes
}

fn is_number(cell: &[u8]) -> bool {
    cell.iter().any(u8::is_ascii_digit) && cell.iter().all(|byte| b"0123456789+-., ".contains(byte))
}

fn column_names(row: &ByteRecord) -> Result<Vec<String>, String> {
    if row.len() > CELLS_MAX {
        return Err(format!("the header has more than the limit of {CELLS_MAX} columns"));
    }
    if row.as_slice().contains(&0) {
        return Err(UNMARKED_UTF16.to_owned());
    }
    if row.as_slice().starts_with(b"{\"") || row.as_slice().starts_with(b"[{") {
        return Err("the input looks like JSON; use --input json".to_owned());
    }

    let mut names = Vec::new();
    for (number, cell) in (1..=row.len()).zip(row) {
        names.push(match str::from_utf8(cell).map_err(|_| NOT_UTF8)?.trim() {
            "" => format!("column_{number}"),
            name => name.to_owned(),
        });
    }
    // The last number that each name has got.
    let mut numbers: HashMap<String, usize> = names.iter().map(|name| (name.clone(), 0)).collect();
    for name in &mut names {
        let mut number = numbers[name.as_str()] + 1;
        while number > 1 && numbers.contains_key(&format!("{name}_{number}")) {
            number += 1;
        }
        numbers.insert(name.clone(), number);
        if number > 1 {
            *name = format!("{name}_{number}");
        }
    }
    Ok(names)
}
