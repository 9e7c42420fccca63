//! Parses records with a format string. A field ends at the next literal, or has a size that was
//! read earlier.
//!
//! If no field has a size, the format's trailing literal ends each record, so parsing can continue
//! after a malformed one.

use std::borrow::Cow;
use std::num::IntErrorKind;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use memchr::memmem;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::super::escape;
use super::super::output::modifier;
use super::super::time::{check_timestamp, invalid_time_message, now_ms, parse_time};
use super::{Delimiter, InputError, InputRecord, ParseStep, piece as text_up_to};
use crate::records::ToolError;

/// A compiled input format.
#[derive(Debug)]
pub struct InputFormat {
    pieces: Vec<Piece>,
    /// The record terminator, if it cannot occur inside a record. It is not part of `pieces`.
    end: Option<Delimiter>,
    /// See [`InputFormat::with_crlf`].
    with_crlf: Option<Box<InputFormat>>,
}

/// The longest prefix of a field that an error message quotes.
const SHOWN_BYTES_MAX: usize = 100;

#[derive(Clone, Debug)]
enum Piece {
    Literal(Vec<u8>),
    Text(Field, Coding),
    Number(Number, Binary),
    /// `name=value,…` up to the next literal.
    HeaderList,
    Headers(Vec<Piece>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Field {
    Topic,
    Key,
    Value,
    Date,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Coding {
    Raw,
    Hex,
    Base64,
    Json,
    Fixed(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Number {
    Partition,
    Offset,
    Timestamp,
    KeyLen,
    ValueLen,
    HeadersCount,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Binary {
    /// Decimal digits.
    No,
    Big(usize),
    Little(usize),
}

/// The hint for a syntax error.
const GRAMMAR: &str = r"%t topic  %p partition  %k key  %v value (also %s)  %T timestamp in ms  %d date and time
%K %V key and value size, before %k and %v (-1 for null)  %h headers n=v,…  %H header count, before %h{…}
%h{…} format for each header (%k name, %v value)  %o an offset, ignored  %% a percent sign
Modifiers: {hex} {base64} {json} or {SIZE} for text; {big8..big64} {little8..little64} for numbers
A field without a size ends at the next literal text in the format";

impl InputFormat {
    /// Compiles a format.
    pub fn parse(text: &str) -> Result<InputFormat, ToolError> {
        let invalid = |what: String| {
            ToolError::invalid(format!("{what} in input format '{text}'")).hint(GRAMMAR)
        };
        let pieces = pieces(text).map_err(invalid)?;
        check(&pieces, true).map_err(invalid)?;
        let with_crlf = crlf_pieces(&pieces).map(|pieces| Box::new(InputFormat::new(pieces)));
        Ok(InputFormat { with_crlf, ..InputFormat::new(pieces) })
    }

    fn new(mut pieces: Vec<Piece>) -> InputFormat {
        let end = end_of(&pieces).and_then(Delimiter::new);
        if end.is_some() {
            pieces.pop();
        }
        InputFormat { pieces, end, with_crlf: None }
    }

    /// If the format describes lines of text, returns the same format for lines that end in CRLF.
    pub(super) fn with_crlf(&self) -> Option<&InputFormat> {
        self.with_crlf.as_deref()
    }

    /// Parses the first record of `input`.
    pub fn step<'a>(&self, input: &'a [u8], at_end: bool) -> Result<ParseStep<'a>, InputError> {
        if input.is_empty() {
            return Ok(ParseStep::More);
        }
        let mut is_closed = true;
        let (input, at_end, consumed) = match &self.end {
            None => (input, at_end, None),
            Some(end) => match text_up_to(end, input, at_end) {
                None => return Ok(ParseStep::More),
                Some((record, consumed)) if record.len() < consumed => {
                    (record, true, Some(consumed))
                }
                Some((record, consumed)) => {
                    let inside = before_last(end.bytes(), record);
                    is_closed = inside.is_some();
                    (inside.unwrap_or(record), true, Some(consumed))
                }
            },
        };

        let mut reader = Reader { input, at: 0, at_end, sizes: Sizes::default() };
        let mut parsed = InputRecord::default();
        match reader.record(&self.pieces, &mut parsed, true) {
            Ok(()) if is_closed => Ok(ParseStep::Record(parsed, consumed.unwrap_or(reader.at))),
            Err(Stop::More) if !at_end => Ok(ParseStep::More),
            // Without a terminator, the record spans the rest of the input.
            Ok(()) | Err(Stop::More) => Err(InputError {
                reason: "unexpected end of record".to_owned(),
                consumed: consumed.or(Some(input.len())),
            }),
            Err(Stop::Bad(reason)) => Err(InputError { reason, consumed }),
        }
    }
}

/// Returns the trailing literal if it can serve as terminator: no field has a size, and no other
/// literal shares a byte with it.
fn end_of(pieces: &[Piece]) -> Option<&[u8]> {
    let (Piece::Literal(end), before) = pieces.split_last()? else { return None };
    let is_without = |piece: &Piece| match piece {
        Piece::Literal(text) => !text.iter().any(|byte| end.contains(byte)),
        other => is_unsized(other),
    };
    before.iter().all(is_without).then_some(end.as_slice())
}

/// Replaces each LF with CRLF. Returns `None` if the format has sizes or a CR, or no LF.
fn crlf_pieces(pieces: &[Piece]) -> Option<Vec<Piece>> {
    let has = |byte: u8| {
        pieces.iter().any(|piece| matches!(piece, Piece::Literal(text) if text.contains(&byte)))
    };
    if !has(b'\n') || has(b'\r') || !pieces.iter().all(is_unsized) {
        return None;
    }
    let mut pieces = pieces.to_vec();
    for piece in &mut pieces {
        if let Piece::Literal(text) = piece {
            *text = Vec::from_iter(text.split(|byte| *byte == b'\n')).join(&b"\r\n"[..]);
        }
    }
    Some(pieces)
}

fn is_unsized(piece: &Piece) -> bool {
    match piece {
        Piece::Text(_, coding) => !matches!(coding, Coding::Fixed(_)),
        Piece::Number(Number::Partition | Number::Offset | Number::Timestamp, binary) => {
            *binary == Binary::No
        }
        Piece::Literal(_) | Piece::HeaderList => true,
        Piece::Number(Number::KeyLen | Number::ValueLen | Number::HeadersCount, _)
        | Piece::Headers(_) => false,
    }
}

/// Strips an incomplete trailing `literal` from the last record. If the literal contains a newline,
/// the part before it is required, and `None` means that it is missing. Other literals are
/// separators and may be absent.
fn before_last<'a>(literal: &[u8], rest: &'a [u8]) -> Option<&'a [u8]> {
    let Some(line_len) = memchr::memchr2(b'\r', b'\n', literal) else { return Some(rest) };
    (line_len..literal.len()).rev().find_map(|len| rest.strip_suffix(&literal[..len]))
}

enum Stop {
    More,
    Bad(String),
}

#[derive(Default)]
struct Sizes {
    key: Option<i64>,
    value: Option<i64>,
    headers: Option<i64>,
}

struct Reader<'a> {
    input: &'a [u8],
    at: usize,
    at_end: bool,
    sizes: Sizes,
}

impl<'a> Reader<'a> {
    /// `outer` means that these pieces end the format.
    fn record(
        &mut self,
        pieces: &[Piece],
        parsed: &mut InputRecord<'a>,
        outer: bool,
    ) -> Result<(), Stop> {
        for (index, piece) in pieces.iter().enumerate() {
            // An unsized field ends at the next literal. The last field may also end at the end of
            // the input.
            let until = match pieces.get(index + 1) {
                Some(Piece::Literal(literal)) => Some(&literal[..]),
                Some(
                    Piece::Text(..) | Piece::Number(..) | Piece::HeaderList | Piece::Headers(_),
                )
                | None => None,
            };
            let last = outer && pieces.len() <= index + 2;
            match piece {
                Piece::Literal(literal) => {
                    self.literal(literal, outer && pieces.len() == index + 1)?
                }
                Piece::Number(number, binary) => {
                    let value = self.number(*binary, until, last)?;
                    self.set_number(*number, value, parsed)?;
                }
                Piece::Text(field, coding) => {
                    let bytes = self.text(*field, *coding, until, last)?;
                    set_text(*field, bytes, parsed)?;
                }
                Piece::HeaderList => header_list(self.until(until, last)?, parsed)?,
                Piece::Headers(inner) => {
                    self.headers(inner, parsed, outer && pieces.len() == index + 1)?
                }
            }
        }
        Ok(())
    }

    fn literal(&mut self, literal: &[u8], last: bool) -> Result<(), Stop> {
        let rest = &self.input[self.at..];
        if rest.starts_with(literal) {
            self.at += literal.len();
            return Ok(());
        }
        if last && self.at_end && before_last(literal, rest).is_some_and(<[u8]>::is_empty) {
            self.at += rest.len();
            return Ok(());
        }
        if rest.len() < literal.len() && literal.starts_with(rest) {
            return Err(Stop::More);
        }
        let shown = String::from_utf8_lossy(literal).into_owned();
        let found = String::from_utf8_lossy(&rest[..rest.len().min(20)]).into_owned();
        Err(Stop::Bad(format!("expected {shown:?}, found {found:?}")))
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], Stop> {
        let bytes = self.input[self.at..].get(..len).ok_or(Stop::More)?;
        self.at += len;
        Ok(bytes)
    }

    /// Reads up to the literal without consuming it, or to the end of the input for the last field.
    fn until(&mut self, until: Option<&[u8]>, last: bool) -> Result<&'a [u8], Stop> {
        let rest = &self.input[self.at..];
        let found = until.and_then(|literal| memmem::find(rest, literal));
        let end = match (found, until) {
            (Some(end), _) => end,
            (None, None) if self.at_end && last => rest.len(),
            // If the input ends with a terminator, the field is missing rather than empty.
            (None, Some(literal))
                if rest.is_empty()
                    && (self.input.ends_with(literal) || self.input.ends_with(b"\n")) =>
            {
                return Err(Stop::More);
            }
            (None, Some(literal)) if self.at_end && last => {
                before_last(literal, rest).ok_or(Stop::More)?.len()
            }
            (None, _) => return Err(Stop::More),
        };
        self.at += end;
        Ok(&rest[..end])
    }

    fn number(&mut self, binary: Binary, until: Option<&[u8]>, last: bool) -> Result<i64, Stop> {
        match binary {
            Binary::No => {
                let digits = self.until(until, last)?;
                let number =
                    std::str::from_utf8(digits).ok().and_then(|digits| digits.trim().parse().ok());
                number.ok_or_else(|| {
                    Stop::Bad(format!("{:?} is not a number", String::from_utf8_lossy(digits)))
                })
            }
            Binary::Big(len) => Ok(unsigned(self.take(len)?.iter())),
            Binary::Little(len) => Ok(unsigned(self.take(len)?.iter().rev())),
        }
    }

    fn set_number(
        &mut self,
        number: Number,
        value: i64,
        parsed: &mut InputRecord<'a>,
    ) -> Result<(), Stop> {
        match number {
            Number::Partition => match i32::try_from(value) {
                Ok(partition) if partition >= 0 => parsed.partition = Some(partition),
                Ok(_) | Err(_) => return Err(Stop::Bad(format!("invalid partition {value}"))),
            },
            Number::Offset => {}
            Number::Timestamp => {
                parsed.timestamp = Some(check_timestamp(value).map_err(Stop::Bad)?)
            }
            Number::KeyLen | Number::ValueLen if value < -1 => {
                return Err(Stop::Bad(format!(
                    "invalid size {value}: expected a byte count, or -1 for null"
                )));
            }
            Number::HeadersCount if value < 0 => {
                return Err(Stop::Bad(format!("invalid header count {value}")));
            }
            Number::KeyLen => self.sizes.key = Some(value),
            Number::ValueLen => self.sizes.value = Some(value),
            Number::HeadersCount => self.sizes.headers = Some(value),
        }
        Ok(())
    }

    fn text(
        &mut self,
        field: Field,
        coding: Coding,
        until: Option<&[u8]>,
        last: bool,
    ) -> Result<Option<Cow<'a, [u8]>>, Stop> {
        let size = match (field, coding) {
            (_, Coding::Fixed(len)) => Some(len as i64),
            (Field::Key, _) => self.sizes.key.take(),
            (Field::Value, _) => self.sizes.value.take(),
            (Field::Topic | Field::Date, _) => None,
        };
        if let Some(size) = size {
            return self.sized(size, coding);
        }
        let from = self.at;
        if coding == Coding::Json {
            // The literal may occur inside the JSON value.
            self.skip_json()?;
        }
        self.until(until, last)?;
        decode(&self.input[from..self.at], coding).map_err(Stop::Bad)
    }

    /// Reads a field whose decoded length is `size`. A size of -1 means null.
    fn sized(&mut self, size: i64, coding: Coding) -> Result<Option<Cow<'a, [u8]>>, Stop> {
        let Ok(len) = usize::try_from(size) else {
            return if coding == Coding::Json {
                self.literal(b"null", false).map(|()| None)
            } else {
                Ok(None)
            };
        };
        let from = self.at;
        if coding == Coding::Json {
            self.skip_json()?;
        }
        if self.at == from {
            self.take(match coding {
                Coding::Hex => len.saturating_mul(2),
                Coding::Base64 => len.div_ceil(3).saturating_mul(4),
                Coding::Raw | Coding::Json | Coding::Fixed(_) => len,
            })?;
        }

        let wrong = |what| {
            Stop::Bad(format!("{what}; the declared size is {len} bytes (counted after decoding)"))
        };
        match decode(&self.input[from..self.at], coding).map_err(wrong)? {
            Some(bytes) if bytes.len() == len => Ok(Some(bytes)),
            Some(bytes) => Err(wrong(format!("a field has length {}", bytes.len()))),
            None => Err(wrong("a field is null".to_owned())),
        }
    }

    /// Skips the JSON string, array or object at the current position, if any.
    fn skip_json(&mut self) -> Result<(), Stop> {
        let rest = &self.input[self.at..];
        if rest.is_empty() && !self.at_end {
            return Err(Stop::More);
        }
        if matches!(rest.first(), Some(b'"' | b'[' | b'{')) {
            let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
            match values.next() {
                Some(Ok(_)) => self.at += values.byte_offset(),
                Some(Err(error)) if error.is_eof() && !self.at_end => return Err(Stop::More),
                // `decode` reports the error.
                Some(Err(_)) | None => (),
            }
        }
        Ok(())
    }

    fn headers(
        &mut self,
        inner: &[Piece],
        parsed: &mut InputRecord<'a>,
        last: bool,
    ) -> Result<(), Stop> {
        let count = self.sizes.headers.take().unwrap_or(0);
        let of_record = std::mem::take(&mut self.sizes);
        for number in 1..=count {
            let mut header = InputRecord::default();
            self.record(inner, &mut header, last && number == count && self.at < self.input.len())?;
            parsed.headers.push((header.key.unwrap_or_default(), header.value));
        }
        self.sizes = of_record;
        Ok(())
    }
}

/// Decodes up to eight big-endian bytes. Shorter numbers are unsigned, except that all bits set
/// means -1.
fn unsigned<'a>(bytes: impl Iterator<Item = &'a u8> + Clone) -> i64 {
    if bytes.clone().all(|byte| *byte == u8::MAX) {
        -1
    } else {
        bytes.fold(0, |number, byte| number << 8 | i64::from(*byte))
    }
}

fn set_text<'a>(
    field: Field,
    bytes: Option<Cow<'a, [u8]>>,
    parsed: &mut InputRecord<'a>,
) -> Result<(), Stop> {
    match field {
        Field::Key => parsed.key = bytes,
        Field::Value => parsed.value = bytes,
        Field::Topic => {
            let name = String::from_utf8(bytes.unwrap_or_default().into_owned());
            parsed.topic = Some(Cow::Owned(
                name.map_err(|_| Stop::Bad("the topic name is not valid UTF-8".to_owned()))?,
            ));
        }
        Field::Date => {
            let bytes = bytes.unwrap_or_default();
            let time = std::str::from_utf8(&bytes).ok().and_then(|text| match text {
                // `%d` writes -1 for a record without a timestamp.
                "-1" => Some(-1),
                _ => parse_time(text, now_ms()),
            });
            let bad = || {
                Stop::Bad(format!(
                    "{:?} {}",
                    String::from_utf8_lossy(&bytes),
                    invalid_time_message()
                ))
            };
            parsed.timestamp = Some(check_timestamp(time.ok_or_else(bad)?).map_err(Stop::Bad)?);
        }
    }
    Ok(())
}

fn header_list<'a>(list: &'a [u8], parsed: &mut InputRecord<'a>) -> Result<(), Stop> {
    for item in list.split(|byte| *byte == b',').filter(|item| !item.is_empty()) {
        let (name, value) = match memchr::memchr(b'=', item) {
            Some(at) => (&item[..at], Some(Cow::Borrowed(&item[at + 1..]))),
            None => (item, None),
        };
        parsed.headers.push((Cow::Borrowed(name), value));
    }
    Ok(())
}

fn decode(bytes: &[u8], coding: Coding) -> Result<Option<Cow<'_, [u8]>>, String> {
    let shown = || String::from_utf8_lossy(&bytes[..bytes.len().min(SHOWN_BYTES_MAX)]).into_owned();
    match coding {
        Coding::Raw | Coding::Fixed(_) => Ok(Some(Cow::Borrowed(bytes))),
        Coding::Base64 => STANDARD
            .decode(bytes)
            .map(|bytes| Some(Cow::Owned(bytes)))
            .map_err(|error| format!("{:?}: {error}", shown())),
        Coding::Hex => hex::decode(bytes)
            .map(|bytes| Some(Cow::Owned(bytes)))
            .map_err(|_| format!("{:?} is not hex", shown())),
        Coding::Json => {
            let json: &RawValue =
                serde_json::from_slice(bytes).map_err(|error| format!("{:?}: {error}", shown()))?;
            match serde_json::from_str::<serde_json::Value>(json.get()) {
                Ok(serde_json::Value::Null) => Ok(None),
                Ok(serde_json::Value::String(text)) => Ok(Some(Cow::Owned(text.into_bytes()))),
                Ok(other) => {
                    let coded = other
                        .as_object()
                        .filter(|object| object.len() == 1)
                        .and_then(|object| object.get("base64")?.as_str());
                    Ok(Some(
                        coded
                            .and_then(|coded| STANDARD.decode(coded).ok())
                            .map_or(Cow::Borrowed(json.get().as_bytes()), Cow::Owned),
                    ))
                }
                Err(error) => Err(error.to_string()),
            }
        }
    }
}

fn pieces(text: &str) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    let mut literal = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let after = &rest[first.len_utf8()..];
        match first {
            '\\' => {
                let (byte, after) = escape::escape(after)?;
                literal.push(byte);
                rest = after;
            }
            '%' => {
                let letter = after.chars().next().ok_or("trailing %")?;
                let after = &after[letter.len_utf8()..];
                if letter == '%' {
                    literal.push(b'%');
                    rest = after;
                    continue;
                }
                let (modifier, after) = modifier(letter, after)?;
                if !literal.is_empty() {
                    pieces.push(Piece::Literal(std::mem::take(&mut literal)));
                }
                pieces.push(piece(letter, modifier)?);
                rest = after;
            }
            other => {
                literal.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes());
                rest = after;
            }
        }
    }

    if !literal.is_empty() {
        pieces.push(Piece::Literal(literal));
    }
    Ok(pieces)
}

fn piece(letter: char, modifier: Option<&str>) -> Result<Piece, String> {
    let text = |field| Ok(Piece::Text(field, coding(letter, modifier)?));
    let number = |number| Ok(Piece::Number(number, binary(letter, modifier)?));
    match letter {
        't' => text(Field::Topic),
        'k' => text(Field::Key),
        'v' | 's' => text(Field::Value),
        'd' if modifier.is_none() => Ok(Piece::Text(Field::Date, Coding::Raw)),
        'p' => number(Number::Partition),
        'o' => number(Number::Offset),
        'T' => number(Number::Timestamp),
        'K' => number(Number::KeyLen),
        'V' | 'S' => number(Number::ValueLen),
        'R' if modifier.is_none() => Ok(Piece::Number(Number::ValueLen, Binary::Big(4))),
        'H' => number(Number::HeadersCount),
        'h' => match modifier {
            None => Ok(Piece::HeaderList),
            Some(inner) => Ok(Piece::Headers(pieces(inner)?)),
        },
        other => Err(format!("unknown placeholder %{other}")),
    }
}

fn coding(letter: char, modifier: Option<&str>) -> Result<Coding, String> {
    match modifier {
        None => Ok(Coding::Raw),
        Some("hex") => Ok(Coding::Hex),
        Some("base64") => Ok(Coding::Base64),
        Some("json") => Ok(Coding::Json),
        Some(size) => match size.parse::<u32>() {
            Ok(0) => Err(format!("%{letter}{{{size}}} would read nothing")),
            Ok(len) => Ok(Coding::Fixed(len as usize)),
            Err(error) if *error.kind() == IntErrorKind::PosOverflow => {
                Err(format!("%{letter}{{{size}}} would read more than {} bytes", u32::MAX))
            }
            Err(_) => Err(format!("unknown modifier {{{size}}} of %{letter}")),
        },
    }
}

fn binary(letter: char, modifier: Option<&str>) -> Result<Binary, String> {
    let Some(text) = modifier else { return Ok(Binary::No) };
    let shape = |make: fn(usize) -> Binary, bits: &str| {
        bits.parse()
            .ok()
            .filter(|bits| [8, 16, 32, 64].contains(bits))
            .map(|bits: usize| make(bits / 8))
    };
    let known = match (text.strip_prefix("big"), text.strip_prefix("little")) {
        (Some(bits), _) => shape(Binary::Big, bits),
        (None, Some(bits)) => shape(Binary::Little, bits),
        (None, None) => None,
    };
    known.ok_or_else(|| format!("unknown modifier {{{text}}} of %{letter}"))
}

/// Rejects formats in which the end of a field is ambiguous. With `outer`, the last field may
/// extend to the end of the input.
fn check(pieces: &[Piece], outer: bool) -> Result<(), String> {
    if pieces.iter().all(|piece| matches!(piece, Piece::Literal(_))) {
        return Err("no placeholder".to_owned());
    }
    let mut key_sized = false;
    let mut value_sized = false;
    let mut counted = false;
    for (index, piece) in pieces.iter().enumerate() {
        let open = match piece {
            Piece::Literal(_) => false,
            Piece::Number(number, binary) => {
                match number {
                    Number::KeyLen => key_sized = true,
                    Number::ValueLen => value_sized = true,
                    Number::HeadersCount => counted = true,
                    Number::Partition | Number::Offset | Number::Timestamp => {}
                }
                *binary == Binary::No
            }
            Piece::Text(field, coding) => match (field, coding) {
                (_, Coding::Fixed(_)) => false,
                (Field::Key, _) => !key_sized,
                (Field::Value, _) => !value_sized,
                (Field::Topic | Field::Date, _) => true,
            },
            Piece::HeaderList => true,
            Piece::Headers(_) if !counted => return Err("%h{…} without %H before it".to_owned()),
            Piece::Headers(inner) => {
                check(inner, false)?;
                false
            }
        };

        let ended = match pieces.get(index + 1) {
            Some(next) => matches!(next, Piece::Literal(_)),
            None => outer,
        };
        if open && !ended {
            return Err("missing delimiter or size between two fields".to_owned());
        }
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::Framing;
    use super::super::tests::all;
    use super::*;

    fn check_all(format: &str, input: &[u8], expected: &[&str]) {
        let shape = Framing::Format(InputFormat::parse(format).unwrap());
        for chunk in [1, 3, 1000] {
            assert_eq!(all(&shape, input, chunk), expected, "{format} by {chunk}");
        }
    }

    #[test]
    fn fields() {
        check_all(r"%k %v\n", b"a b c\nd \n e", &["a=b c", "d=", "=e"]);
        check_all(r"%v", b"all\nof it", &["all\nof it"]);
        check_all(r"%t,%p,%T,%v\n", b"x,3,77,hello\n", &["hello p3 t77 in x"]);
        check_all(r"%d %v\n", b"2023-11-14T22:13:20Z x\n", &["x t1700000000000"]);
        check_all(r"%k{hex}:%v{base64}\n", b"6162:eHl6\n", &["ab=xyz"]);
        check_all(
            r"%k{json} %v{json}\n",
            b"\"a b\" [1, 2]\n{\"base64\":\"YWI=\"} 3\n",
            &["a b=[1, 2]", "ab=3"],
        );
        check_all(r"%v{json};", b"\"a\\nb\";null;{\"x\": 1};", &["a\nb", "~", "{\"x\": 1}"]);
        check_all(r"%d %v\n", b"-1 x\n", &["x t-1"]);
        check_all(r"%v{3}", b"abcdef", &["abc", "def"]);
        check_all(r"%h %v\n", b"a=1,b=,c x\n", &["x [a=1] [b=] [c=~]"]);
        check_all(r"100%% %v\n", b"100% x\n", &["x"]);
    }

    #[test]
    fn lines_may_end_in_crlf_unless_fields_have_sizes() {
        check_all(r"%k:%v\n", b"a:1\nb:\r\n\xef\xbb\xbfc:3\r", &["a=1", "b=", "c=3"]);
        check_all(r#""%k","%v"\n"#, b"\"a\",\"1\"\r\n\"b\",\"2\"\r\n", &["a=1", "b=2"]);
        check_all(r"%k\n%v\n", b"a\r\n1\r\n", &["a=1"]);
        check_all(r"%V %v\n", b"2 a\r\n", &["a\r"]);
    }

    #[test]
    fn sizes() {
        check_all(r"%R%s", b"\0\0\0\x03a\nb\0\0\0\0\xff\xff\xff\xff", &["a\nb", "", "~"]);
        check_all(r"%K{big16}%V{little16}%k%v", b"\0\x01\x02\0abc", &["a=bc"]);
        check_all(r"%K,%V,%k%v;", b"2,3,kkvvv;-1,0,;", &["kk=vvv", ""]);
        check_all(
            r"%H{big8}%h{%K{big8}%k%V{big8}%v}%v\n",
            b"\x02\x01a\x01b\x01c\xffx\n",
            &["x [a=b] [c=~]"],
        );
    }

    /// An input format must read what the same output format wrote.
    #[test]
    fn sizes_count_decoded_bytes() {
        check_all(r"%V %v{hex}\n", b"2 6869\n0 \n-1 \n", &["hi", "", "~"]);
        check_all(r"%K,%V,%k{base64}%v{base64}", b"1,3,aw==YWJj-1,4,YWJjZA==", &["k=abc", "abcd"]);
        check_all(
            r"%K,%V,%k{json}%v{json};",
            br#"1,2,"k""a\n";-1,2,null{"base64":"aGk="};0,3,""123;"#,
            &["k=a\n", "hi", "=123"],
        );
        for (format, input) in [
            (r"%V %v{json}\n", "4 \"hi\"\n"),
            (r"%V %v{base64}\n", "2 aw==\n"),
            (r"%V %v{hex}\n", "2 68\n1 69\n"),
        ] {
            let bad = InputFormat::parse(format).unwrap().step(input.as_bytes(), true).unwrap_err();
            assert!(bad.reason.contains("counted after decoding"), "{format}: {}", bad.reason);
        }
    }

    #[test]
    fn headers_have_sizes_of_their_own() {
        check_all(
            r"%V %H %h{%K:%k%V:%v}%v",
            b"5 1 1:a1:bhello5 0 world",
            &["hello [a=b]", "world"],
        );
        check_all(r"%K %H %h{%k=%v;}%k%v\n", b"2 1 a=b;kkv\n", &["kk=v [a=b]"]);
    }

    #[test]
    fn short_sizes_have_no_sign() {
        let value = "x".repeat(200);
        check_all(r"%V{big8}%v", &[&[200][..], value.as_bytes(), &[255]].concat(), &[&value, "~"]);
        check_all(
            r"%V{little8}%v",
            &[&[200][..], value.as_bytes(), &[255]].concat(),
            &[&value, "~"],
        );
    }

    #[test]
    fn the_last_record_may_lack_its_newline_and_no_more() {
        check_all(r#""%k","%v"\n"#, b"\"a\",\"1\"\n\"b\",\"2\"", &["a=1", "b=2"]);
        check_all(r"[%k:%v]\r\n", b"[a:1]\r\n[b:2]", &["a=1", "b=2"]);
        check_all(r"%V:%v;\n", b"1:a;\n1:b;", &["a", "b"]);
        check_all(r"%k\n%v\n", b"a\n1\nb\n2", &["a=1", "b=2"]);
        check_all(r"%v;", b"a;b", &["a", "b"]);
        check_all(r"%K %k %v\n", b"1 a 1\n1 b ", &["a=1", "b="]);
        check_all(r"%v\n%H\n%h{%k=%v\n}", b"x\n1\na=1\ny\n1\nb=2", &["x [a=1]", "y [b=2]"]);
        for input in ["a\n\nb", "a\n\nb\n"] {
            check_all(r"%v\n\n", input.as_bytes(), &["a", "b"]);
        }
        check_all(r"%V:%v\n---\n", b"1:a\n---\n1:b\n", &["a", "b"]);
    }

    #[test]
    fn bad_input() {
        for (format, input, message) in [
            (r"%p %v\n", "x y\n", "not a number"),
            (r"%p %v\n", "-1 y\n", "invalid partition"),
            (r"%v{hex}\n", "abc\n", "not hex"),
            (r"[%v]\n", "(x)\n", "expected \"[\""),
            (r"%k %v\n", "k", "unexpected end"),
            (r"%R%s", "\0\0\0\x09abc", "unexpected end"),
            (r"[%v]\n", "[x", "unexpected end"),
            (r"%k\n%v\n", "k\n", "unexpected end"),
            (r"%H %h{%k,}", "3 a,", "unexpected end"),
            (r"%V %v\n", "-7 \n", "invalid size"),
            (r"%H %h{%k,}", "-1 ", "invalid header count"),
            (r"%T %v\n", "-5 x\n", "invalid timestamp"),
            (r"%d %v\n", "1960-01-01 x\n", "invalid timestamp"),
        ] {
            let bad = InputFormat::parse(format).unwrap().step(input.as_bytes(), true).unwrap_err();
            assert!(bad.reason.contains(message), "{format}: {}", bad.reason);
        }
    }

    /// A malformed record does not affect the next one.
    #[test]
    fn records_end_where_the_format_does() {
        check_all(r"%k %v\n", b"a 1\nb\nc 3\n", &["a=1", "! unexpected end of record", "c=3"]);
        check_all(r"%p %v\n", b"0 a\nx b\n0 c", &["a p0", "! \"x\" is not a number", "c p0"]);
        check_all(
            r"[%k:%v]\r\n",
            b"[a:1]\r\nb:2]\r\n[c:3]\r\n",
            &["a=1", "! expected \"[\", found \"b:2\"", "c=3"],
        );
        // Here the end of a record is not known before all of it is read.
        check_all(r"%k\n%v\n", b"a\n1\nb\n2\n", &["a=1", "b=2"]);
        check_all(
            r"%p %V %v\n",
            b"0 3 a\nb\nx 1 c\n0 1 d\n",
            &["a\nb p0", "! \"x\" is not a number"],
        );
    }

    #[test]
    fn formats_that_cannot_be_read() {
        for format in [
            "",
            "text",
            "%k%v",
            "%v%k\n",
            "%q",
            "%v{hxe}",
            "%p{big7}",
            "%h{%k=%v;}%v",
            "%H %h{%k}%v",
            "%",
            r"\q",
            "%v{0}",
        ] {
            assert!(InputFormat::parse(format).is_err(), "{format}");
        }
        assert!(
            InputFormat::parse("%v{4294967296}")
                .is_err_and(|error| error.to_string().contains("more than 4294967295 bytes"))
        );
    }
}
