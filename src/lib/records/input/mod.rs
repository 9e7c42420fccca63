//! The input pipeline: [`InputDecoder`] decompresses and transcodes a stream, and [`RecordParser`]
//! frames it and maps each frame to a record.

mod ahead;
mod canonical;
mod cells;
mod decode;
mod documents;
pub(super) mod envelope;
mod fields;
mod format;
mod header;
mod lines;
mod parser;
mod preamble;
pub(super) mod rows;
mod table;

use std::borrow::Cow;

use memchr::{memchr, memmem};

use super::record::InputRecord;
use super::text::excerpt;
use crate::types::text::bom_len;
pub use ahead::{Lookahead, ParsedAhead};
pub use cells::{CellLocale, DateOrder, DecimalMark, TableSchema};
pub use decode::InputDecoder;
pub use fields::FieldMapping;
pub use format::InputFormat;
pub use parser::RecordParser;

const NOT_UTF8: &str =
    "not valid UTF-8; name the encoding, such as --encoding windows-1252 for a file from Excel";
const UNMARKED_UTF16: &str =
    "the input looks like UTF-16 without a byte order mark; add --encoding utf-16le or utf-16be";

/// How the input is split into records.
#[derive(Debug)]
pub enum Framing {
    /// Lines of text that end in LF or CRLF, or all in CR.
    Lines {
        /// Ends the key within a line.
        key: Option<Delimiter>,
    },
    /// Bytes between delimiters.
    Delimited(Delimited),
    /// JSON envelopes, which hold a record's key, value and metadata.
    JsonLines,
    /// Each JSON document is a value.
    Json(FieldMapping),
    /// Each row is a value, as a JSON object. The delimiter is detected.
    Csv(FieldMapping),
    /// Like [`Framing::Csv`], delimited by tabs.
    Tsv(FieldMapping),
    /// The entire input is one value.
    Whole,
    /// Records match a format string.
    Format(InputFormat),
}

/// The delimiters of [`Framing::Delimited`].
#[derive(Debug)]
pub struct Delimited {
    /// Ends a record.
    pub record: Delimiter,
    /// Ends the key within a record. A record without it has no key.
    pub key: Option<Delimiter>,
}

/// A non-empty byte sequence.
#[derive(Debug)]
pub enum Delimiter {
    /// A single byte.
    Byte(u8),
    /// Two or more bytes.
    Bytes(Box<memmem::Finder<'static>>),
}

impl Delimiter {
    /// Returns `None` if `bytes` is empty.
    pub fn new(bytes: &[u8]) -> Option<Delimiter> {
        match bytes {
            [] => None,
            [byte] => Some(Delimiter::Byte(*byte)),
            longer => Some(Delimiter::Bytes(Box::new(memmem::Finder::new(longer).into_owned()))),
        }
    }

    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Delimiter::Byte(byte) => std::slice::from_ref(byte),
            Delimiter::Bytes(finder) => finder.needle(),
        }
    }

    #[inline]
    fn find(&self, input: &[u8]) -> Option<usize> {
        match self {
            Delimiter::Byte(byte) => memchr(*byte, input),
            Delimiter::Bytes(finder) => finder.find(input),
        }
    }
}

/// The result of parsing the start of the input.
#[derive(Debug, PartialEq)]
pub enum ParseStep<'a> {
    /// A record and the number of bytes consumed.
    Record(InputRecord<'a>, usize),
    /// The length of an item that takes a record number but is not sent, such as a control record.
    Skip(usize),
    /// The length of text between records.
    Padding(usize),
    /// More input is needed.
    More,
}

/// A malformed record.
#[derive(Debug, PartialEq)]
pub struct InputError {
    /// The error message.
    pub reason: String,
    /// The length of the malformed record. `None` if its end is unknown and parsing cannot
    /// continue.
    pub consumed: Option<usize>,
}

impl InputError {
    fn fatal(reason: String) -> InputError {
        InputError { reason, consumed: None }
    }
}

/// Distinct messages about input that is accepted but probably a mistake.
#[derive(Clone, Default)]
struct Warnings(Vec<String>);

impl Warnings {
    fn add(&mut self, message: &str) {
        if !self.0.iter().any(|known| known == message) {
            self.0.push(message.to_owned());
        }
    }
}

impl Framing {
    /// Returns whether the input is text that is decompressed and transcoded if necessary.
    pub fn is_text(&self) -> bool {
        !matches!(self, Framing::Delimited(_) | Framing::Whole | Framing::Format(_))
    }

    /// Returns whether records can have timestamps.
    pub fn may_have_timestamps(&self) -> bool {
        match self {
            Framing::Lines { .. } | Framing::Delimited(_) | Framing::Whole => false,
            Framing::JsonLines | Framing::Format(_) => true,
            Framing::Json(fields) | Framing::Csv(fields) | Framing::Tsv(fields) => {
                fields.timestamp.is_some()
            }
        }
    }

    /// Returns the index of the first line that this framing rejects as not UTF-8, and the reason.
    /// The last character of `input` may be incomplete.
    pub fn encoding_error(&self, input: &[u8]) -> Option<(usize, &'static str)> {
        if !matches!(self, Framing::Json(_) | Framing::Csv(_) | Framing::Tsv(_)) {
            return None;
        }
        let error = str::from_utf8(input).err().filter(|error| error.error_len().is_some())?;
        Some((memchr::memchr_iter(b'\n', &input[..error.valid_up_to()]).count(), NOT_UTF8))
    }

    /// Returns a warning if the input starts with a byte order mark that this framing keeps.
    pub fn encoding_warning(&self, start: &[u8]) -> Option<&'static str> {
        let keeps_mark = matches!(self, Framing::Delimited(_))
            || matches!(self, Framing::Format(format) if format.with_crlf().is_none());
        (keeps_mark && bom_len(start) > 0).then_some(
            "the input starts with a byte order mark, which becomes part of the first record; \
             remove it with 'tail -c +4'",
        )
    }
}

impl Delimited {
    #[inline]
    fn step<'a>(&self, input: &'a [u8], at_end: bool) -> ParseStep<'a> {
        let Some((text, consumed)) = piece(&self.record, input, at_end) else {
            return ParseStep::More;
        };
        ParseStep::Record(split_key(self.key.as_ref(), text), consumed)
    }
}

/// Splits at the first key delimiter. Text without one has no key.
#[inline(always)]
fn split_key<'a>(delimiter: Option<&Delimiter>, text: &'a [u8]) -> InputRecord<'a> {
    let (key, value) = match delimiter.and_then(|delimiter| piece(delimiter, text, false)) {
        Some((key, consumed)) => (Some(Cow::Borrowed(key)), &text[consumed..]),
        None => (None, text),
    };
    InputRecord { key, value: Some(Cow::Borrowed(value)), ..InputRecord::default() }
}

/// Returns the text before the delimiter and the number of bytes consumed. The last record needs no
/// delimiter.
#[inline]
fn piece<'a>(delimiter: &Delimiter, input: &'a [u8], at_end: bool) -> Option<(&'a [u8], usize)> {
    match delimiter.find(input) {
        Some(at) => Some((&input[..at], at + delimiter.bytes().len())),
        None if at_end && !input.is_empty() => Some((input, input.len())),
        None => None,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub(super) mod tests {
    use super::*;

    /// All records of `input`, as if it came in chunks of `chunk` bytes: "key=value" or "value",
    /// `~` for null.
    pub fn all(shape: &Framing, input: &[u8], chunk: usize) -> Vec<String> {
        let mut seen = 0;
        let mut given = 0;
        let mut records = Vec::new();
        let mut parser = RecordParser::new(shape);
        loop {
            let at_end = given == input.len();
            match parser.step(&input[seen..given], at_end) {
                Ok(ParseStep::Record(parsed, consumed)) => {
                    records.push(show(&parsed));
                    seen += consumed;
                }
                Ok(ParseStep::Skip(consumed) | ParseStep::Padding(consumed)) => seen += consumed,
                Ok(ParseStep::More) if at_end => break,
                Ok(ParseStep::More) => given = input.len().min(given + chunk),
                Err(bad) => {
                    records.push(format!("! {}", bad.reason));
                    match bad.consumed {
                        Some(consumed) => seen += consumed,
                        None => break,
                    }
                }
            }
            if matches!(shape, Framing::Whole) && at_end {
                break;
            }
        }
        records
    }

    fn show(parsed: &InputRecord<'_>) -> String {
        let text = |bytes: &Option<Cow<'_, [u8]>>| {
            bytes
                .as_ref()
                .map_or("~".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
        };
        let mut shown = match &parsed.key {
            None => text(&parsed.value),
            key => format!("{}={}", text(key), text(&parsed.value)),
        };
        for (name, value) in &parsed.headers {
            shown.push_str(&format!(" [{}={}]", String::from_utf8_lossy(name), text(value)));
        }
        for (name, number) in [("p", parsed.partition.map(i64::from)), ("t", parsed.timestamp)] {
            if let Some(number) = number {
                shown.push_str(&format!(" {name}{number}"));
            }
        }
        if let Some(topic) = &parsed.topic {
            shown.push_str(&format!(" in {topic}"));
        }
        shown
    }

    fn delimited(record: &[u8], key: &[u8]) -> Framing {
        Framing::Delimited(Delimited {
            record: Delimiter::new(record).unwrap(),
            key: Delimiter::new(key),
        })
    }

    pub fn check(shape: &Framing, input: &str, expected: &[&str]) {
        for chunk in [1, 2, 3, 1000] {
            assert_eq!(
                all(shape, input.as_bytes(), chunk),
                expected,
                "{shape:?} {input:?} by {chunk}"
            );
        }
    }

    #[test]
    fn delimiters() {
        check(&delimited(b"\n", b""), "", &[]);
        check(&delimited(b"\n", b""), "a\nb\n", &["a", "b"]);
        check(&delimited(b"\n", b""), "a\n\n\nb", &["a", "", "", "b"]);
        check(&delimited(b"\n", b""), "\n", &[""]);
        check(
            &delimited(b"\n", b":"),
            "k:v\nno key\n:empty key\nk:\nk:v:w\n",
            &["k=v", "no key", "=empty key", "k=", "k=v:w"],
        );
        check(&delimited(b"--", b"=>"), "k=>v--v-w--last", &["k=v", "v-w", "last"]);
        check(&delimited(b"\0", b""), "a\nb\0c", &["a\nb", "c"]);
        check(&Framing::Whole, "a\nb", &["a\nb"]);
        assert_eq!(
            RecordParser::new(&Framing::Whole).step(b"", true),
            Ok(ParseStep::Record(
                InputRecord { value: Some(Cow::Borrowed(b"")), ..InputRecord::default() },
                0
            ))
        );
    }

    #[test]
    fn json_lines() {
        let input = "{\"value\":\"a\",\"key\":null,\"partition\":3,\"timestamp\":5}\n \n\
             {\"topic\":\"t\",\"value\":null}\n\
             {\"control\":true}\nnope\n{\"value\":\"z\"}";
        check(
            &Framing::JsonLines,
            input,
            &["a p3 t5", "~ in t", "! invalid JSON: expected a value at column 2", "z"],
        );
    }
}
