//! Splits a byte stream into records. Records borrow from the input buffer; this module does no I/O.

mod format;

use std::borrow::Cow;

use memchr::{memchr, memmem};

use super::jsonl;
use super::record::InputRecord;
use crate::config::text::BYTE_ORDER_MARK;
pub use format::InputFormat;

/// How the input is split into records.
#[derive(Debug)]
pub enum Framing {
    /// Text between delimiters.
    Delimited(Delimited),
    /// One record per line, in the [`jsonl`] format.
    JsonLines,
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

    fn bytes(&self) -> &[u8] {
        match self {
            Delimiter::Byte(byte) => std::slice::from_ref(byte),
            Delimiter::Bytes(finder) => finder.needle(),
        }
    }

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
    /// The number of bytes to skip, such as a blank line.
    Skip(usize),
    /// More input is needed.
    More,
}

/// A malformed record.
#[derive(Debug, PartialEq)]
pub struct InputError {
    /// The error message.
    pub reason: String,
    /// The length of the malformed record. `None` if its end is unknown and parsing cannot continue.
    pub consumed: Option<usize>,
}

impl Framing {
    /// Parses the first record of `input`. `at_end` means that no more input follows.
    #[inline]
    pub fn step<'a>(&self, input: &'a [u8], at_end: bool) -> Result<ParseStep<'a>, InputError> {
        match self {
            Framing::Delimited(shape) => Ok(shape.step(input, at_end)),
            Framing::JsonLines => step_json(input, at_end),
            Framing::Whole if !at_end => Ok(ParseStep::More),
            Framing::Whole => {
                Ok(ParseStep::Record(InputRecord { value: Some(Cow::Borrowed(input)), ..InputRecord::default() }, input.len()))
            }
            Framing::Format(format) => format.step(input, at_end),
        }
    }

    /// Returns warnings if the start of the input shows UTF-16, a byte order mark or CRLF line endings.
    pub fn encoding_warnings(&self, first: &[u8]) -> impl Iterator<Item = &'static str> {
        let is_lines = matches!(self, Framing::Delimited(Delimited { record: Delimiter::Byte(b'\n'), .. }));
        let is_wide = matches!(first, [0xff, 0xfe, _, 0, ..] | [0xfe, 0xff, 0, ..]) && (is_lines || matches!(self, Framing::JsonLines));
        let is_marked = first.starts_with(BYTE_ORDER_MARK.as_bytes()) && matches!(self, Framing::Delimited(_) | Framing::Format(_));
        let has_returns = is_lines && memchr(b'\n', first).is_some_and(|at| first[..at].ends_with(b"\r"));
        let message = [
            is_wide.then_some("the input looks like UTF-16 but is read as raw bytes; convert it with 'iconv -f UTF-16 -t UTF-8'"),
            is_marked
                .then_some("the input starts with a byte order mark, which becomes part of the first record; remove it with 'tail -c +4'"),
            has_returns.then_some(r"the first line ends in CR LF, and the CR becomes part of the record; use -D '\r\n' to strip it"),
        ];
        message.into_iter().flatten()
    }
}

impl Delimited {
    #[inline]
    fn step<'a>(&self, input: &'a [u8], at_end: bool) -> ParseStep<'a> {
        let Some((text, consumed)) = piece(&self.record, input, at_end) else { return ParseStep::More };
        let (key, value) = match &self.key {
            None => (None, text),
            Some(delimiter) => match delimiter.find(text) {
                None => (None, text),
                Some(at) => (Some(&text[..at]), &text[at + delimiter.bytes().len()..]),
            },
        };
        ParseStep::Record(
            InputRecord { key: key.map(Cow::Borrowed), value: Some(Cow::Borrowed(value)), ..InputRecord::default() },
            consumed,
        )
    }
}

/// Returns the text before the delimiter and the number of bytes consumed. The last record needs no delimiter.
#[inline]
fn piece<'a>(delimiter: &Delimiter, input: &'a [u8], at_end: bool) -> Option<(&'a [u8], usize)> {
    match delimiter.find(input) {
        Some(at) => Some((&input[..at], at + delimiter.bytes().len())),
        None if at_end && !input.is_empty() => Some((input, input.len())),
        None => None,
    }
}

fn step_json(input: &[u8], at_end: bool) -> Result<ParseStep<'_>, InputError> {
    let Some((line, consumed)) = piece(&Delimiter::Byte(b'\n'), input, at_end) else { return Ok(ParseStep::More) };
    // RFC 8259, section 8.1. In concatenated files, any line may start with a byte order mark.
    let line = line.strip_prefix(BYTE_ORDER_MARK.as_bytes()).unwrap_or(line);
    if line.trim_ascii().is_empty() {
        return Ok(ParseStep::Skip(consumed));
    }
    match jsonl::parse(line) {
        Ok(Some(parsed)) => Ok(ParseStep::Record(parsed, consumed)),
        Ok(None) => Ok(ParseStep::Skip(consumed)),
        Err(reason) => Err(InputError { reason, consumed: Some(consumed) }),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub(super) mod tests {
    use super::*;

    /// All records of `input`, as if it came in chunks of `chunk` bytes: "key=value" or "value", `~` for null.
    pub fn all(shape: &Framing, input: &[u8], chunk: usize) -> Vec<String> {
        let (mut seen, mut given, mut records) = (0, 0, Vec::new());
        loop {
            let at_end = given == input.len();
            match shape.step(&input[seen..given], at_end) {
                Ok(ParseStep::Record(parsed, consumed)) => {
                    records.push(show(&parsed));
                    seen += consumed;
                }
                Ok(ParseStep::Skip(consumed)) => seen += consumed,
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
            if seen == input.len() && at_end {
                break;
            }
        }
        records
    }

    fn show(parsed: &InputRecord<'_>) -> String {
        let text =
            |bytes: &Option<Cow<'_, [u8]>>| bytes.as_ref().map_or("~".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned());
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
        Framing::Delimited(Delimited { record: Delimiter::new(record).unwrap(), key: Delimiter::new(key) })
    }

    fn check(shape: &Framing, input: &str, expected: &[&str]) {
        for chunk in [1, 2, 3, 1000] {
            assert_eq!(all(shape, input.as_bytes(), chunk), expected, "{shape:?} {input:?} by {chunk}");
        }
    }

    #[test]
    fn delimiters() {
        check(&delimited(b"\n", b""), "", &[]);
        check(&delimited(b"\n", b""), "a\nb\n", &["a", "b"]);
        check(&delimited(b"\n", b""), "a\n\n\nb", &["a", "", "", "b"]);
        check(&delimited(b"\n", b""), "\n", &[""]);
        check(&delimited(b"\n", b":"), "k:v\nno key\n:empty key\nk:\nk:v:w\n", &["k=v", "no key", "=empty key", "k=", "k=v:w"]);
        check(&delimited(b"--", b"=>"), "k=>v--v-w--last", &["k=v", "v-w", "last"]);
        check(&delimited(b"\0", b""), "a\nb\0c", &["a\nb", "c"]);
        check(&Framing::Whole, "a\nb", &["a\nb"]);
        assert_eq!(
            Framing::Whole.step(b"", true),
            Ok(ParseStep::Record(InputRecord { value: Some(Cow::Borrowed(b"")), ..InputRecord::default() }, 0))
        );
    }

    #[test]
    fn json_lines() {
        let input = "{\"value\":\"a\",\"key\":null,\"partition\":3,\"timestamp\":5}\n \n{\"topic\":\"t\",\"value\":null}\n{\"control\":true}\nnope\n{\"value\":\"z\"}";
        check(&Framing::JsonLines, input, &["a p3 t5", "~ in t", "! not a JSON object", "z"]);
    }
}
