//! Parses text ahead of a [`RecordParser`], so that other threads can do most of its work.
//!
//! Only the parser knows where a record starts, because a line break or a brace may be inside a
//! quoted text or a nested value. A [`Lookahead`] guesses a start, and stores each record under its
//! position. The parser uses a stored record only if it reaches that position in the same state, so
//! a wrong guess wastes time but cannot change the result. Errors and warnings are left to the
//! parser.

use std::borrow::Cow;
use std::ops::Range;

use memchr::{memchr, memchr_iter, memchr2};

use super::cells::Evidence;
use super::documents::DocumentSplitter;
use super::{Framing, ParseStep, RecordParser};
use crate::records::record::InputRecord;

/// The limit on the wrong guesses in one range. Each may scan the rest of the input.
const GUESSES_MAX: usize = 32;
/// The limit on the stored bytes of one range. Long column names can make a short row a large
/// record.
const STORED_BYTES_MAX: usize = 1 << 20;

/// A copy of a parser, for one thread.
pub struct Lookahead<'f> {
    parser: RecordParser<'f>,
    /// The state in which the parser reads a record.
    state: DocumentSplitter,
}

/// The records that a [`Lookahead`] has found.
#[derive(Default)]
pub struct ParsedAhead {
    records: Vec<StoredRecord>,
    /// The index of the first record that the parser has not passed.
    next: usize,
    bytes: Vec<u8>,
}

/// A parsed record. Its parts are ranges of [`ParsedAhead::bytes`].
struct StoredRecord {
    /// The text in the input.
    input: Range<usize>,
    lines_count: u64,
    state_before: State,
    documents_after: DocumentSplitter,
    topic: Option<Range<usize>>,
    partition: Option<i32>,
    timestamp: Option<i64>,
    key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    headers: Vec<(Range<usize>, Option<Range<usize>>)>,
}

/// All that earlier records can change about the way a parser reads the next one.
#[derive(Clone, Copy, PartialEq)]
struct State {
    documents: DocumentSplitter,
    /// The decimal mark and the date order of the cells, and the date order of the timestamps.
    evidence: [Evidence; 3],
}

impl Framing {
    /// Returns whether the start of a record can be guessed, as a [`Lookahead`] does.
    pub fn can_parse_ahead(&self) -> bool {
        !matches!(self, Framing::Delimited(_) | Framing::Whole | Framing::Format(_))
    }

    /// Returns whether parsing alone costs enough to use a [`Lookahead`]. The envelopes of `-J` have
    /// a fast path that does not.
    pub fn is_slow_to_parse(&self) -> bool {
        matches!(self, Framing::Json(_) | Framing::Csv(_) | Framing::Tsv(_))
    }
}

impl<'f> RecordParser<'f> {
    /// Returns `None` if the framing has none, or if the layout is not known yet.
    pub fn lookahead(&self) -> Option<Lookahead<'f>> {
        let knows_layout = match self.framing {
            Framing::Lines { .. } => self.line_rules.is_some(),
            Framing::JsonLines | Framing::Json(_) => self.documents != DocumentSplitter::Start,
            Framing::Csv(_) | Framing::Tsv(_) => self.table.is_some(),
            Framing::Delimited(_) | Framing::Whole | Framing::Format(_) => false,
        };
        let state = match self.documents {
            DocumentSplitter::AfterElement => DocumentSplitter::BeforeElement,
            state @ (DocumentSplitter::Start
            | DocumentSplitter::Sequence
            | DocumentSplitter::BeforeElement) => state,
        };
        knows_layout.then(|| Lookahead { parser: self.clone(), state })
    }

    /// If `ahead` has the record at `position`, returns its index in [`ParsedAhead::records`] and
    /// what [`RecordParser::step`] would return, and moves past it.
    #[inline(always)]
    pub fn take_ahead<'a>(
        &mut self,
        position: usize,
        ahead: &'a mut ParsedAhead,
    ) -> Option<(usize, ParseStep<'a>)> {
        while ahead.records.get(ahead.next)?.input.start < position {
            ahead.next += 1;
        }
        let stored = &ahead.records[ahead.next];
        if stored.input.start != position || stored.state_before != self.state() {
            return None;
        }
        self.line += stored.lines_count;
        self.documents = stored.documents_after;
        Some((ahead.next, ParseStep::Record(stored.to_record(&ahead.bytes), stored.input.len())))
    }

    #[inline(always)]
    fn state(&self) -> State {
        let [numbers, dates] =
            self.table.as_ref().map(|table| table.evidence()).unwrap_or_default();
        State { documents: self.documents, evidence: [numbers, dates, self.timestamps.evidence()] }
    }
}

impl ParsedAhead {
    /// Returns the records in the order of the input. The parser may not take them all.
    pub fn records(&self) -> impl ExactSizeIterator<Item = InputRecord<'_>> {
        self.records.iter().map(|stored| stored.to_record(&self.bytes))
    }

    fn is_full(&self) -> bool {
        self.bytes.len() + self.records.len() * size_of::<StoredRecord>() >= STORED_BYTES_MAX
    }
}

impl Lookahead<'_> {
    /// Parses the records of `input` that start within `range`.
    pub fn parse(&mut self, input: &[u8], range: Range<usize>) -> ParsedAhead {
        let mut ahead = ParsedAhead {
            records: Vec::with_capacity(range.len() / 64),
            next: 0,
            bytes: Vec::with_capacity(2 * range.len()),
        };
        let mut position = range.start;
        for _ in 0..GUESSES_MAX {
            let Some(start) = self.guess_start(&input[position.min(range.end)..range.end]) else {
                break;
            };
            position = self.parse_run(input, position + start..range.end, &mut ahead);
        }
        ahead
    }

    /// Returns a position after the first byte of `text` at which a record probably starts.
    fn guess_start(&self, text: &[u8]) -> Option<usize> {
        if let (Framing::Lines { .. }, Some(rules)) = (self.parser.framing, self.parser.line_rules)
        {
            return memchr(rules.ending.last_byte(), text).map(|at| at + 1);
        }
        let mut objects = memchr_iter(b'{', text);
        match self.state {
            DocumentSplitter::Start => memchr2(b'\n', b'\r', text).map(|at| at + 1),
            DocumentSplitter::Sequence => objects.find(|at| text[..*at].ends_with(b"\n")),
            DocumentSplitter::BeforeElement | DocumentSplitter::AfterElement => {
                objects.find(|at| text[..*at].trim_ascii_end().ends_with(b","))
            }
        }
    }

    /// Stores consecutive records from the start of `range`, and returns the position from which to
    /// guess again.
    fn parse_run(&mut self, input: &[u8], range: Range<usize>, ahead: &mut ParsedAhead) -> usize {
        let mut position = range.start;
        let warnings_count = self.parser.warnings.0.len();
        self.parser.documents = self.state;
        while position < range.end && !ahead.is_full() {
            let line = self.parser.line;
            let state = self.parser.state();
            match self.parser.step(&input[position..], false) {
                Ok(ParseStep::Record(record, consumed)) => {
                    let stored = StoredRecord::new(
                        &record,
                        position..position + consumed,
                        state,
                        &mut ahead.bytes,
                    );
                    // The parser must itself see a record that gives a warning or new evidence.
                    if self.parser.warnings.0.len() == warnings_count
                        && self.parser.state().evidence == state.evidence
                    {
                        let lines_count = self.parser.line - line;
                        let documents_after = self.parser.documents;
                        ahead.records.push(StoredRecord { lines_count, documents_after, ..stored });
                    }
                    position += consumed;
                }
                Ok(ParseStep::Skip(consumed) | ParseStep::Padding(consumed)) => {
                    position += consumed
                }
                Ok(ParseStep::More) => break,
                Err(_) => {
                    self.parser.warnings.0.truncate(warnings_count);
                    return position;
                }
            }

            self.parser.warnings.0.truncate(warnings_count);
            // The end of an array suggests that the run was inside a record.
            if self.parser.documents == DocumentSplitter::Start
                && self.state != DocumentSplitter::Start
            {
                return position;
            }
        }
        range.end
    }
}

impl StoredRecord {
    #[inline(always)]
    fn new(
        record: &InputRecord<'_>,
        input: Range<usize>,
        state: State,
        bytes: &mut Vec<u8>,
    ) -> StoredRecord {
        let mut store = |part: &[u8]| {
            bytes.extend_from_slice(part);
            bytes.len() - part.len()..bytes.len()
        };
        let mut headers = Vec::new();
        for (name, value) in &record.headers {
            headers.push((store(name), value.as_deref().map(&mut store)));
        }
        StoredRecord {
            input,
            lines_count: 0,
            state_before: state,
            documents_after: state.documents,
            topic: record.topic.as_deref().map(|topic| store(topic.as_bytes())),
            partition: record.partition,
            timestamp: record.timestamp,
            key: record.key.as_deref().map(&mut store),
            value: record.value.as_deref().map(&mut store),
            headers,
        }
    }

    #[inline(always)]
    fn to_record<'a>(&self, bytes: &'a [u8]) -> InputRecord<'a> {
        let part = |range: &Range<usize>| Cow::Borrowed(&bytes[range.clone()]);
        let mut headers = Vec::new();
        for (name, value) in &self.headers {
            headers.push((part(name), value.as_ref().map(part)));
        }
        InputRecord {
            topic: self.topic.clone().map(|range| String::from_utf8_lossy(&bytes[range])),
            partition: self.partition,
            timestamp: self.timestamp,
            key: self.key.as_ref().map(part),
            value: self.value.as_ref().map(part),
            headers,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Delimiter, FieldMapping, TableSchema};
    use super::*;
    use crate::schema::{CellType, Column};

    const TYPED_START: &str = "sep=;\na;b\n1;2026-01-31";

    /// Returns each step with its line and the warnings after it, and the number of records that
    /// were taken from a lookahead. That starts after the first record, and parses ranges of
    /// `range_len` bytes.
    fn steps(framing: &Framing, input: &[u8], range_len: Option<usize>) -> (Vec<String>, usize) {
        let column = |name: &str, cell_type| Column { name: name.into(), alias: None, cell_type };
        let mut schema = TableSchema::default();
        if input.starts_with(b"sep=;") {
            schema.columns = vec![column("a", CellType::Number), column("b", CellType::Date)];
        }
        let mut parser = RecordParser::new(framing).with_schema(schema);
        let mut ahead = ParsedAhead::default();
        let mut steps = Vec::new();
        let mut position = 0;
        let mut parsed_to = 0;
        let mut hits = 0;
        let mut lookahead = None;
        loop {
            lookahead = lookahead.or_else(|| parser.lookahead());
            while let (Some(lookahead), Some(len), true) =
                (&mut lookahead, range_len, position >= parsed_to && parsed_to < input.len())
            {
                let range = parsed_to..input.len().min(parsed_to + len);
                (parsed_to, ahead) = (range.end, lookahead.parse(input, range));
            }
            let line = parser.line(&input[position..]);
            let step = match parser.take_ahead(position, &mut ahead) {
                Some((_, step)) => {
                    hits += 1;
                    Ok(step)
                }
                // The header sees no later row, so the rows reveal their conventions one by one.
                None if position == 0 && input.starts_with(b"sep=;") => {
                    parser.step(&input[..TYPED_START.len() + 1], true)
                }
                None => parser.step(&input[position..], true),
            };
            let text = format!("{line:?} {step:?}");
            let consumed = match step {
                Ok(
                    ParseStep::Record(_, consumed)
                    | ParseStep::Skip(consumed)
                    | ParseStep::Padding(consumed),
                ) => Some(consumed),
                Ok(ParseStep::More) => None,
                Err(error) => error.consumed,
            };
            steps.push(format!("{text} {:?}", parser.warnings()));
            let Some(consumed) = consumed else { return (steps, hits) };
            position += consumed;
        }
    }

    #[test]
    fn records_that_look_like_several_parse_the_same_with_a_lookahead() {
        let fields = || FieldMapping {
            key: Some("a".to_owned()),
            timestamp: None,
            headers: vec![("h".to_owned(), "b".to_owned())],
        };
        let objects = [
            r#"{"a":1,"b":null}"#,
            r#"{"a":"x,{\"a\":2}"}"#,
            "{\"a\":[{\"a\":3},\n{\"a\":4}\n],\"b\":5}",
            "{}",
            "[6]",
        ];
        let rows = [
            "1,2",
            "\"3\n4,5\n\",6",
            "\"\n\"\"7\"\",8\n\",9",
            "a,b",
            "total,",
            "1,2,3",
            "\"x\"y,1",
            "",
        ];
        let typed = ["1.25;", "1,5;", "1.234;", "-7;1/2/2026", "7;13/2/2026", "7;2/13/2026", "7;"];
        let envelopes =
            [r#"{"topic":"t","partition":1,"value":"a"}"#, r#"{"value":null}"#, "{x", ""];
        let lines = || Framing::Lines { key: Delimiter::new(b":") };
        let cases: [(Framing, &str, &str, &[&str]); 9] = [
            (Framing::Csv(fields()), TYPED_START, "\n", &typed),
            (Framing::JsonLines, envelopes[0], "\n", &envelopes),
            (lines(), "a", "\r\n", &["k:v", "", "\u{feff}b", "x\ry"]),
            (lines(), "a", "\r", &["k:v", "", "b"]),
            (Framing::Json(fields()), "[{\"a\":0}", ",", &objects),
            (Framing::Json(fields()), "{\"a\":0}", "\n", &objects),
            (
                Framing::Json(fields()),
                "{\"a\":0}",
                "\n",
                &[r#"{"a":1,"b":2}"#, r#"{"a":null}"#, "{x", ""],
            ),
            (Framing::Csv(fields()), "sep=,\na,b\n1,2", "\n", &rows),
            (Framing::Csv(fields()), "sep=,\r\na,b\r\n1,2", "\r\n", &rows),
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for (framing, start, separator, records) in cases {
            let mut hits_count = 0;
            for _ in 0..40 {
                let input = (0..30).fold(start.to_owned(), |input, _| {
                    input + separator + records[random.usize(..records.len())]
                });
                let (ahead, hits) = steps(&framing, input.as_bytes(), Some(random.usize(1..200)));
                assert_eq!(ahead, steps(&framing, input.as_bytes(), None).0, "{input}");
                hits_count += hits;
            }
            assert!(hits_count > 100, "only {hits_count} records of {framing:?} were parsed ahead");
        }
    }
}
