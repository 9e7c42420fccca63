//! Parses the records of one input stream, and tracks line numbers and warnings.

use std::borrow::Cow;

use memchr::memchr;

use super::canonical::{self, CanonicalLine};
use super::cells::{CellLocale, TableSchema, TimestampReader};
use super::documents::{DocumentSplitter, Frame};
use super::header::Header;
use super::lines::{LineEnding, LineRules};
use super::rows::padding_len;
use super::table::TableParser;
use super::{
    Delimiter, FieldMapping, Framing, InputError, InputFormat, ParseStep, UNMARKED_UTF16, Warnings,
    envelope, piece, split_key,
};
use crate::records::json;
use crate::records::record::InputRecord;
use crate::types::text::bom_len;

/// The maximum size of a JSON document or a CSV row in the input.
const DOCUMENT_BYTES_MAX: usize = 64 << 20;
/// These timestamps fall in early 1970 as milliseconds, and in 2001 or later as seconds.
const LIKELY_SECONDS: std::ops::Range<i64> = 1_000_000_000..10_000_000_000;

const CSV_DELIMITERS: &[u8] = b",;\t|";
const TSV_DELIMITERS: &[u8] = b"\t";

/// The parsing state of one file or stream.
#[derive(Clone)]
pub struct RecordParser<'f> {
    pub(super) framing: &'f Framing,
    /// `None` until the first line is complete.
    pub(super) line_rules: Option<LineRules>,
    /// The same for a table.
    line_ending: Option<LineEnding>,
    /// The line on which the unconsumed input starts. Counted only for JSON and CSV.
    pub(super) line: u64,
    pub(super) warnings: Warnings,
    pub(super) documents: DocumentSplitter,
    compacted: Vec<u8>,
    unescaped: Vec<u8>,
    /// `None` until the header is found.
    pub(super) table: Option<TableParser>,
    /// The columns of the table, as its header spells them.
    columns: Vec<String>,
    schema: TableSchema,
    pub(super) timestamps: TimestampReader,
}

impl<'f> RecordParser<'f> {
    /// Creates a parser at the start of a stream.
    pub fn new(framing: &'f Framing) -> RecordParser<'f> {
        RecordParser {
            framing,
            line_rules: None,
            line_ending: None,
            line: 1,
            warnings: Warnings::default(),
            documents: DocumentSplitter::default(),
            compacted: Vec::new(),
            unescaped: Vec::new(),
            table: None,
            columns: Vec::new(),
            schema: TableSchema::default(),
            timestamps: TimestampReader::new(&CellLocale::default()),
        }
    }

    /// Matches the header of a table to the schema's fields, and converts the spelling of its
    /// numbers and dates.
    pub fn with_schema(self, schema: TableSchema) -> RecordParser<'f> {
        RecordParser { timestamps: TimestampReader::new(&schema.locale), schema, ..self }
    }

    /// Returns the record for one JSON document, with the metadata that `fields` names.
    pub fn map_document<'a>(
        &mut self,
        fields: &'a FieldMapping,
        json: &'a [u8],
    ) -> Result<InputRecord<'a>, String> {
        fields.record(json, &mut self.timestamps, &mut self.warnings)
    }

    /// Declares that each line is a record of an Avro container file. Fails if the framing would
    /// split the lines or read them as something else.
    pub fn expect_avro_records(&mut self) -> Result<(), &'static str> {
        self.documents = DocumentSplitter::Sequence;
        match self.framing {
            Framing::Lines { key: None } | Framing::Json(_) => Ok(()),
            _ => Err(
                "the input is an Avro container file; read it with --input json, and take keys \
                 from it with --key-field",
            ),
        }
    }

    /// Parses the start of `input`. `at_end` means that no more input follows.
    ///
    /// Drop the consumed bytes before the next call, and append input only after
    /// [`ParseStep::More`].
    #[inline(always)] // keeps the record of a plain line in registers
    pub fn step<'a>(
        &'a mut self,
        input: &'a [u8],
        at_end: bool,
    ) -> Result<ParseStep<'a>, InputError> {
        match self.framing {
            Framing::Lines { key } => {
                let Some(rules) = self.line_rules(input, at_end)? else {
                    return Ok(ParseStep::More);
                };
                let Some((mut line, consumed)) =
                    piece(&Delimiter::Byte(rules.ending.last_byte()), input, at_end)
                else {
                    return Ok(ParseStep::More);
                };
                if let len @ 1.. = mark_len(rules, line) {
                    return Ok(ParseStep::Padding(len));
                }
                if rules.ends_in_cr(line, consumed)? {
                    line = &line[..line.len() - 1];
                }
                Ok(ParseStep::Record(split_key(key.as_ref(), line), consumed))
            }
            Framing::Delimited(delimited) => Ok(delimited.step(input, at_end)),
            Framing::Whole if !at_end => Ok(ParseStep::More),
            Framing::Whole => Ok(ParseStep::Record(
                InputRecord { value: Some(Cow::Borrowed(input)), ..InputRecord::default() },
                input.len(),
            )),
            Framing::Format(format) => {
                let step = self.step_format(format, input, at_end);
                if let Ok(ParseStep::Record(record, _)) = &step
                    && record.timestamp.is_some_and(|ms| LIKELY_SECONDS.contains(&ms))
                {
                    self.warnings.add(
                        "a timestamp looks like epoch seconds, but %T reads milliseconds, so it \
                         falls in 1970; multiply it by 1000",
                    );
                }
                step
            }
            Framing::JsonLines => self.step_envelope(input, at_end),
            Framing::Json(fields) => limit_size(self.step_json(input, at_end, Some(fields)), input),
            Framing::Csv(fields) => {
                limit_size(self.step_table(input, at_end, CSV_DELIMITERS, fields), input)
            }
            Framing::Tsv(fields) => {
                limit_size(self.step_table(input, at_end, TSV_DELIMITERS, fields), input)
            }
        }
    }

    /// Parses the start of `text`, which the caller has cut at the end of a line, and which starts
    /// on line `line`. Without a JSON format, all of it is one record.
    #[inline(always)]
    pub fn step_in_text<'a>(
        &'a mut self,
        text: &'a [u8],
        line: u64,
    ) -> Result<ParseStep<'a>, InputError> {
        if let Framing::Lines { key } = self.framing {
            return Ok(ParseStep::Record(split_key(key.as_ref(), text), text.len()));
        }
        self.documents = DocumentSplitter::Sequence;
        self.line = line;
        self.step(text, true)
    }

    /// Returns the line on which the next JSON document or CSV row of `input` starts. Returns
    /// `None` for other formats.
    #[inline]
    pub fn line(&self, input: &[u8]) -> Option<u64> {
        match self.framing {
            Framing::Lines { .. } | Framing::Delimited(_) | Framing::Whole | Framing::Format(_) => {
                None
            }
            Framing::JsonLines | Framing::Json(_) => Some(self.line),
            Framing::Csv(_) | Framing::Tsv(_) => Some(
                self.line
                    + self
                        .line_ending
                        .unwrap_or(LineEnding::Lf)
                        .count(&input[..padding_len(input)]),
            ),
        }
    }

    /// Declares that the next input starts on this line.
    pub fn set_line(&mut self, line: u64) {
        self.line = line;
    }

    /// Returns whether the header of a table was found.
    pub fn has_header(&self) -> bool {
        self.table.is_some()
    }

    /// Returns the names in the header of a table, or none before it is found.
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Takes the `columns` of an earlier file if this one, which starts with `head`, has no header.
    /// A program writes none after its file was truncated.
    pub fn continue_table(&mut self, head: &[u8], columns: &[String]) {
        let delimiters =
            if matches!(self.framing, Framing::Tsv(_)) { TSV_DELIMITERS } else { CSV_DELIMITERS };
        if self.schema.names.is_none()
            && Header::is_missing(head, delimiters, &self.schema, columns)
        {
            self.warnings.add("a file has no header, so it has the columns of the file before it");
            self.schema.names = Some(columns.to_vec());
            self.schema.skipped_lines = 0;
        }
    }

    /// Returns the distinct warnings so far.
    pub fn warnings(&self) -> &[String] {
        &self.warnings.0
    }

    /// Returns `Ok(None)` until the first line is complete.
    #[inline(always)]
    fn line_rules(&mut self, input: &[u8], at_end: bool) -> Result<Option<LineRules>, InputError> {
        if self.line_rules.is_none() {
            self.inspect_first_line(input, at_end)?;
        }
        Ok(self.line_rules)
    }

    /// Reads a record with a format. If the format describes lines, they may end in CRLF.
    fn step_format<'a>(
        &mut self,
        format: &InputFormat,
        input: &'a [u8],
        at_end: bool,
    ) -> Result<ParseStep<'a>, InputError> {
        let Some(with_crlf) = format.with_crlf() else { return format.step(input, at_end) };
        let Some((line, consumed)) = piece(&Delimiter::Byte(b'\n'), input, at_end) else {
            return Ok(ParseStep::More);
        };
        let Some(rules) = self.line_rules(input, at_end)? else { return Ok(ParseStep::More) };
        if let len @ 1.. = mark_len(rules, line) {
            return Ok(ParseStep::Padding(len));
        }
        let ends_in_cr = rules.ends_in_cr(line, consumed)?;
        if ends_in_cr { with_crlf.step(input, at_end) } else { format.step(input, at_end) }
    }

    #[cold]
    fn inspect_first_line(&mut self, input: &[u8], at_end: bool) -> Result<(), InputError> {
        self.line_rules = LineRules::detect(input, at_end)?;
        let (Some(LineRules { ending, .. }), Framing::Lines { .. }) =
            (self.line_rules, self.framing)
        else {
            return Ok(());
        };
        if ending == LineEnding::Cr {
            self.warnings.add(
                r"the input has no LF, so it is split at each CR; use -D '\n' to prevent this",
            );
        }
        match input
            .split(|byte| *byte == ending.last_byte())
            .next()
            .unwrap_or_default()
            .trim_ascii()
        {
            b"{" | b"[" | b"[{" => {
                self.warnings.add(
                    "the input looks like indented JSON, but each line becomes a record; use \
                     --input json to send whole documents",
                );
            }
            [b' '..=b'~', 0, b' '..=b'~', 0, ..] | [0, b' '..=b'~', 0, b' '..=b'~', ..] => {
                self.warnings.add(UNMARKED_UTF16)
            }
            _ => {}
        }
        Ok(())
    }

    fn step_envelope<'a>(
        &'a mut self,
        input: &'a [u8],
        at_end: bool,
    ) -> Result<ParseStep<'a>, InputError> {
        if self.documents == DocumentSplitter::Sequence
            && let Some(CanonicalLine { mut record, buffered_len, consumed }) =
                canonical::parse(input, &mut self.unescaped)
            && !record.timestamp.is_some_and(|ms| LIKELY_SECONDS.contains(&ms))
        {
            if let Some(len) = buffered_len {
                record.value = Some(Cow::Borrowed(&self.unescaped[..len]));
            }
            self.line += 1;
            return Ok(ParseStep::Record(record, consumed));
        }
        self.step_json(input, at_end, None)
    }

    /// Without `fields`, each document is an envelope.
    fn step_json<'a>(
        &'a mut self,
        input: &'a [u8],
        at_end: bool,
        fields: Option<&'a FieldMapping>,
    ) -> Result<ParseStep<'a>, InputError> {
        let frame = self.documents.step(input, at_end, self.line);
        // A compact document has no line break, unless one ends it.
        let skipped = if let Ok(Frame::Document { json, is_compact: true, .. }) = frame {
            json.len()
        } else {
            0
        };
        let step = frame.and_then(|frame| match (frame, fields) {
            (Frame::More, _) => Ok(ParseStep::More),
            (Frame::BlankLine(len), None) => Ok(ParseStep::Skip(len)),
            (Frame::BlankLine(len) | Frame::Padding(len), _) => Ok(ParseStep::Padding(len)),
            (Frame::Document { mut json, is_compact, consumed }, _) => {
                // Values embedded in a one-line envelope are stored as written.
                if !is_compact && (fields.is_some() || memchr(b'\n', json).is_some()) {
                    self.compacted.clear();
                    json::write_compact(&mut self.compacted, json);
                    json = &self.compacted;
                }
                let record = match fields {
                    Some(fields) => {
                        fields.record(json, &mut self.timestamps, &mut self.warnings).map(Some)
                    }
                    None => envelope::parse(json),
                };
                let Some(record) =
                    record.map_err(|reason| InputError { reason, consumed: Some(consumed) })?
                else {
                    return Ok(ParseStep::Skip(consumed));
                };
                if fields.is_none()
                    && record.timestamp.is_some_and(|ms| LIKELY_SECONDS.contains(&ms))
                {
                    self.warnings.add(
                        "a timestamp looks like epoch seconds, but -J reads milliseconds, so it \
                         falls in 1970; multiply it by 1000",
                    );
                }
                Ok(ParseStep::Record(record, consumed))
            }
        });
        self.line += LineEnding::Lf.count(&input[skipped..consumed(&step)]);
        step
    }

    fn step_table<'a>(
        &'a mut self,
        input: &[u8],
        at_end: bool,
        delimiters: &[u8],
        fields: &'a FieldMapping,
    ) -> Result<ParseStep<'a>, InputError> {
        self.line_ending = self.line_ending.or_else(|| LineEnding::detect(input, at_end));
        let Some(ending) = self.line_ending else { return Ok(ParseStep::More) };
        let step = match &mut self.table {
            Some(table) => table.step(input, at_end, &mut self.timestamps, &mut self.warnings),
            table @ None => {
                let header =
                    Header::detect(input, at_end, delimiters, &self.schema, &mut self.warnings)
                        .map_err(InputError::fatal)?;
                let Some(mut header) = header else { return Ok(ParseStep::More) };
                self.columns.clone_from(&header.names);
                let types =
                    header.match_columns(&self.schema.columns).map_err(InputError::fatal)?;
                let fields = header.resolve(fields).map_err(InputError::fatal)?;
                let step = ParseStep::Padding(header.consumed);
                let rows = &input[header.consumed..];
                table.insert(TableParser::new(header, fields, types, &self.schema)).preview(
                    rows,
                    at_end,
                    &mut self.timestamps,
                );
                Ok(step)
            }
        };
        self.line += ending.count(&input[..consumed(&step)]);
        step
    }
}

/// Returns the length of the byte order mark that a line of concatenated files may start with.
#[inline(always)]
fn mark_len(rules: LineRules, line: &[u8]) -> usize {
    if rules.is_text && line.first() == Some(&0xef) { bom_len(line) } else { 0 }
}

fn consumed(step: &Result<ParseStep<'_>, InputError>) -> usize {
    match step {
        Ok(ParseStep::Record(_, len) | ParseStep::Skip(len) | ParseStep::Padding(len)) => *len,
        Ok(ParseStep::More) => 0,
        Err(error) => error.consumed.unwrap_or(0),
    }
}

fn limit_size<'a>(
    step: Result<ParseStep<'a>, InputError>,
    input: &[u8],
) -> Result<ParseStep<'a>, InputError> {
    if matches!(step, Ok(ParseStep::More)) && input.len() >= DOCUMENT_BYTES_MAX {
        return Err(InputError::fatal(format!(
            "longer than the limit of {} MiB; check for an unclosed quote or bracket",
            DOCUMENT_BYTES_MAX >> 20
        )));
    }
    step
}

#[cfg(test)]
mod tests {
    use super::super::tests::{all, check};
    use super::*;

    #[test]
    fn line_endings_and_marks_are_removed_from_text_only() {
        let lines = Framing::Lines { key: Delimiter::new(b":") };
        check(&lines, "a:1\r\nb:\r\nc\nd\r", &["a=1", "b=", "c", "d"]);
        check(&lines, "a\nb\r\n", &["a", "b"]);
        check(&lines, "a:1\n\u{feff}b:2\n\u{feff}", &["a=1", "b=2"]);
        check(&lines, "a\n\0\r\n", &["a", "\0\r"]);
        check(&lines, "a\rb\r", &["a", "b"]);
        check(&lines, "a\rb\n", &["a\rb"]);
        check(&lines, "\x08\rbinary", &["\x08\rbinary"]);
    }

    #[test]
    fn json_layouts_give_the_same_records() {
        let json = Framing::Json(FieldMapping::default());
        for layout in [
            "A\nB\n",
            "AB",
            " A B ",
            "A\r\n\r\nB",
            "A\rB\r",
            "A\n\u{feff}B",
            "[A,B]",
            "[\n A ,\n B\n]\n",
            "[A]\n[]\n[B]",
        ] {
            let input = layout
                .replace('A', "{\n \"z\": 1.50,\n \"a\": [1e400, \" \"]\n}")
                .replace('B', "{}");
            check(&json, &input, &[r#"{"z":1.50,"a":[1e400," "]}"#, "{}"]);
        }
        check(&json, "[1, 2]\n[3]\n", &["[1,2]", "[3]"]);
        check(&json, "[1, 2]\n", &["1", "2"]);
        check(&json, "12\n\"a\"\n[1, 2]\n34", &["12", "\"a\"", "[1,2]", "34"]);
    }

    #[test]
    fn canonical_envelopes_count_as_lines() {
        let input = "{\"value\":\"a\\tb\"}\n".repeat(3) + "{\nx}";
        check(
            &Framing::JsonLines,
            &input,
            &[
                "a\tb",
                "a\tb",
                "a\tb",
                "! invalid JSON: expected a name in double quotes at line 5 column 1",
            ],
        );
    }

    #[test]
    fn no_part_of_a_malformed_document_becomes_a_record() {
        let json = Framing::Json(FieldMapping::default());
        check(
            &json,
            "{\"a\":\n{}\n{}\n",
            &["! invalid JSON: the document is incomplete", "{}", "{}"],
        );
        check(
            &json,
            "2024-01-01 started\n{}",
            &["! invalid JSON: expected the end of the line at column 5", "{}"],
        );
        check(
            &json,
            "{}\n{\n \"a\": [x,\n  {}\n ]\n}\n{}",
            &["{}", "! invalid JSON: expected a value at line 3 column 8", "{}"],
        );
        check(
            &json,
            "{ a: [\n  {} ]\n}\n{}",
            &["! invalid JSON: expected a name in double quotes at column 3", "{}"],
        );
        check(&json, "[12,34", &["12", "! invalid JSON array: unexpected end of input"]);
        check(&json, "[007]", &["! invalid JSON array: expected the end of the number"]);
    }

    #[test]
    fn csv_dialects_give_the_same_records() {
        let csv =
            Framing::Csv(FieldMapping { key: Some("ID".to_owned()), ..FieldMapping::default() });
        for title in [
            "",
            "\n",
            "Orders\n\n",
            "Orders~~\n~~\n",
            "Orders, March\n",
            "# a, b, c, d\n",
            "sep=~\n",
        ] {
            for (delimiter, ending) in
                [(",", "\n"), (";", "\r\n"), ("\t", "\r"), ("|", "\n"), (",", ",\n")]
            {
                let table = "id~ note~n\n007~\"a,\"\"b\"\"^c\"~1.50\n\n~~\nid~ note~n\n8~5\" nail~"
                    .replace('\n', ending);
                let input = format!("{title}{table}").replace('~', delimiter).replace('^', "\n");
                check(
                    &csv,
                    &input,
                    &[
                        r#"007={"id":"007","note":"a,\"b\"\nc","n":"1.50"}"#,
                        r#"8={"id":"8","note":"5\" nail","n":""}"#,
                    ],
                );
            }
        }
    }

    #[test]
    fn unusual_and_malformed_csv() {
        let csv = Framing::Csv(FieldMapping::default());
        check(&csv, "", &[]);
        check(&csv, "a,b\n", &[]);
        check(&csv, "a;b\n1,5;2,5\n", &[r#"{"a":"1,5","b":"2,5"}"#]);
        check(&csv, "a\nx;y\na\n", &[r#"{"a":"x;y"}"#, r#"{"a":"a"}"#]);
        check(&csv, ",a\n0,x\n", &[r#"{"column_1":"0","a":"x"}"#]);
        check(&csv, "a,a,a_2,a\n1,2,3,4\n", &[r#"{"a":"1","a_3":"2","a_2":"3","a_4":"4"}"#]);
        check(&csv, "a,\"b\n", &["! a quote in the header is not closed"]);
        check(&csv, "a,b\n1,\"x\n2,y\n", &["! a quote is not closed before the end of the input"]);
        check(
            &csv,
            "a,b\n1,\"x\n2,\"y\"\n",
            &["! text follows a closing quote; quote the whole cell and double the quotes \
                 inside it"],
        );
        check(
            &csv,
            "a,b\n1,2,3\n4\n",
            &[
                "! expected 2 cells as in the header, found 3",
                "! expected 2 cells as in the header, found 1",
            ],
        );
    }

    #[test]
    fn a_title_needs_evidence() {
        let csv = Framing::Csv(FieldMapping::default());
        check(
            &csv,
            "name,city\r\nann,rome,admin\r\nbob,oslo,user\r\n",
            &["! expected 2 cells as in the header, found 3"; 2],
        );
        check(&csv, "url\nx;b\ny;d\n", &[r#"{"url":"x;b"}"#, r#"{"url":"y;d"}"#]);
        check(
            &csv,
            "People\r\n\r\nname,city\r\nann,rome\r\n",
            &[r#"{"name":"ann","city":"rome"}"#],
        );
        check(&csv, "Sales,\ncountry,2024\nde,1\n", &[r#"{"country":"de","2024":"1"}"#]);
        assert_eq!(RecordParser::new(&csv).step(b"a,b,\n1,2,\n", false), Ok(ParseStep::Padding(5)));
    }

    #[test]
    fn comments_and_titles_are_not_rows() {
        let csv = Framing::Csv(FieldMapping::default());
        let peru = [r#"{"country":"Peru","2019":"32.5","2020":"32.9"}"#];
        let many = "# note\n".repeat(25);
        for above in
            ["", &many, "# a, b, c\r\n", "#\n## \"x\n\n", "\"A\",\"b\",\n\n\"C\",\"d\",\n\n"]
        {
            check(&csv, &format!("{above}country,2019,2020\nPeru,32.5,32.9\n"), &peru);
        }
        check(&csv, "# made by numpy\n# x,y\n1,2\n", &[r##"{"# x":"1","y":"2"}"##]);
        check(&csv, "#,name\n1,ann\n", &[r##"{"#":"1","name":"ann"}"##]);
        check(&csv, "#id,name\n1,ann\n", &[r##"{"#id":"1","name":"ann"}"##]);
        let words = [r##"{"#id":"a","name":"ann"}"##, r##"{"#id":"b","name":"bob"}"##];
        check(&csv, "#id,name\na,ann\nb,bob\n", &words);
        check(&csv, "# all our tags\ntag\nred\n", &[r#"{"tag":"red"}"#]);
        check(&csv, "# a,\"hi\nid,name\n1,\"a\"\n", &[r#"{"id":"1","name":"a"}"#]);
        check(&csv, "# ids\nid\n1\n", &[r#"{"id":"1"}"#]);
        for comment in ["# note", "# by Ann, in May, 2026", "# a,b,c"] {
            let input = format!("{comment}\nname,city\nann,rome\n");
            check(&csv, &input, &[r#"{"name":"ann","city":"rome"}"#]);
        }
        for (input, flag) in [
            ("# name,city\nann,rome\nbob,oslo\n", "--allow-ambiguous"),
            ("# host,port\nweb,http\ndb,5432\nmq,5672\n", "--allow-ambiguous"),
            ("# name, city\nann, rome\nbob, oslo\n", "--allow-ambiguous"),
            ("# id,name\n# 1,old\n2,b\n3,c\n", "--columns"),
            ("# tag\nred\ngreen\n", "--allow-ambiguous"),
            ("#comment,x\nid,name\n1,ann\n", "--skip-lines 1"),
            ("ann,1990,1995\nbob,1985,2019\n", "--columns"),
            ("Source,Survey\r\n\r\nage,10,20\r\nann,1,2\r\n", "--skip-lines 2"),
        ] {
            let errors = all(&csv, input.as_bytes(), 1000);
            assert!(matches!(&errors[..], [error] if error.ends_with(flag)), "{errors:?}");
        }
    }

    #[test]
    fn tsv_need_not_use_quoting() {
        check(
            &Framing::Tsv(FieldMapping::default()),
            "a\tb\r\n1\t\"Al\" sings\r\n",
            &[r#"{"a":"1","b":"\"Al\" sings"}"#],
        );
    }

    #[test]
    fn random_input_parses_the_same_in_any_chunks() {
        let pieces =
            ["{", "}", "[", "]", "\"", "\"key\"", ":", ",", "1", "\n", "\r", " ", "\\", "{}", "é"];
        let csv = Framing::Csv(FieldMapping::default());
        let formats = [
            (Framing::Json(FieldMapping::default()), ""),
            (Framing::JsonLines, ""),
            (csv, "sep=,\na,b\n1,2\n3,4\n5,6\n"),
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for (framing, start) in formats.iter().cycle().take(3000) {
            let input = (0..random.usize(..12))
                .fold((*start).to_owned(), |input, _| input + pieces[random.usize(..pieces.len())]);
            assert_eq!(
                all(framing, input.as_bytes(), 1),
                all(framing, input.as_bytes(), 1000),
                "{input:?}"
            );
        }
    }
}
