//! A single-pass parser for envelopes as klog, kcat and Python write them: one per line, with the
//! fields in any order and at most one space after a colon or a comma.
//!
//! All other input, valid or not, is left to the general parser, which also reports the errors.

use std::borrow::Cow;

use super::envelope;
use crate::records::json::{self, Scanner};
use crate::records::record::InputRecord;
use crate::schema::swar::unescaped_len;

/// Strings are searched in blocks of this many bytes, one for each bit of a mask.
const BLOCK_LEN: usize = 64;
/// A block, and enough bytes after it for a fixed-size copy from any position in it.
const WINDOW_LEN: usize = 2 * BLOCK_LEN;

/// A parsed line.
pub(super) struct CanonicalLine<'a> {
    pub record: InputRecord<'a>,
    /// If set, the value is not in `record` but in this many bytes at the start of the buffer.
    pub buffered_len: Option<usize>,
    /// The length of the line, including its LF.
    pub consumed: usize,
}

/// Parses the first line of `input`. A string value is unescaped into `buffer`.
#[inline]
pub(super) fn parse<'a>(input: &'a [u8], buffer: &mut Vec<u8>) -> Option<CanonicalLine<'a>> {
    let mut fields = Fields { rest: input.strip_prefix(b"{")? };
    let mut record = InputRecord::default();
    let mut buffered_len = None;
    // One bit for each field so far.
    let mut seen = 0_u16;
    loop {
        let field = fields.name()?;
        if seen & field.bit() != 0 {
            return None;
        }
        seen |= field.bit();
        fields.accept(b" ");
        match field {
            Field::Topic => {
                record.topic = Some(Cow::Borrowed(str::from_utf8(fields.plain_string()?).ok()?));
            }
            Field::Partition => record.partition = Some(fields.integer()?.try_into().ok()?),
            Field::Timestamp => record.timestamp = Some(fields.integer()?),
            Field::Key if !fields.accept(b"null") => {
                record.key = match fields.plain_string() {
                    Some(key) => Some(Cow::Borrowed(key)),
                    None => json::content(fields.any_value()?).ok()?,
                };
            }
            Field::Value => match unescape(fields.rest, buffer) {
                Some((len, rest)) => {
                    buffered_len = Some(len);
                    fields.rest = rest;
                }
                None => record.value = json::content(fields.any_value()?).ok()?,
            },
            Field::Headers if !fields.accept(b"[]") => {
                envelope::read_headers(&mut record.headers, fields.any_value()?).ok()?;
            }
            Field::TimestampType | Field::KcatTimestampType
                if !fields.accept(b"\"CreateTime\"") =>
            {
                fields.plain_string()?;
            }
            Field::Offset | Field::LeaderEpoch | Field::Broker if !fields.accept(b"null") => {
                fields.integer()?;
            }
            Field::KeyFingerprint | Field::ValueFingerprint => _ = fields.plain_string()?,
            Field::KeySchemaId | Field::ValueSchemaId => _ = fields.integer()?,
            _ => {}
        }
        if !fields.accept(b",") {
            break;
        }
        fields.accept(b" ");
    }
    if !(fields.accept(b"}\n") || fields.accept(b"}\r\n")) {
        return None;
    }

    let line = &input[..input.len() - fields.rest.len()];
    // kcat writes binary data into strings unchanged.
    if seen & Field::KcatTimestampType.bit() == 0 && !line.is_ascii() {
        str::from_utf8(line).ok()?;
    }
    Some(CanonicalLine { record, buffered_len, consumed: line.len() })
}

#[derive(Clone, Copy)]
enum Field {
    Topic,
    Partition,
    Offset,
    Timestamp,
    TimestampType,
    KcatTimestampType,
    LeaderEpoch,
    Broker,
    Key,
    Value,
    Headers,
    KeySchemaId,
    ValueSchemaId,
    KeyFingerprint,
    ValueFingerprint,
}

impl Field {
    fn bit(self) -> u16 {
        1 << self as u16
    }
}

/// A cursor over the fields of an object. A method that fails consumes nothing.
struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// Moves past the name of the next field and its colon.
    #[inline(always)]
    fn name(&mut self) -> Option<Field> {
        Some(match *self.rest.get(1)? {
            b't' if self.accept(b"\"topic\":") => Field::Topic,
            b't' if self.accept(b"\"timestamp\":") || self.accept(b"\"ts\":") => Field::Timestamp,
            b't' if self.accept(b"\"timestamp_type\":") => Field::TimestampType,
            b't' if self.accept(b"\"tstype\":") => Field::KcatTimestampType,
            b'p' if self.accept(b"\"partition\":") => Field::Partition,
            b'p' if self.accept(b"\"payload\":") => Field::Value,
            b'o' if self.accept(b"\"offset\":") => Field::Offset,
            b'l' if self.accept(b"\"leader_epoch\":") => Field::LeaderEpoch,
            b'b' if self.accept(b"\"broker\":") => Field::Broker,
            b'k' if self.accept(b"\"key\":") => Field::Key,
            b'k' if self.accept(b"\"key_schema_id\":") => Field::KeySchemaId,
            b'v' if self.accept(b"\"value\":") => Field::Value,
            b'v' if self.accept(b"\"value_schema_id\":") => Field::ValueSchemaId,
            b'k' if self.accept(b"\"key_schema_fingerprint\":") => Field::KeyFingerprint,
            b'v' if self.accept(b"\"value_schema_fingerprint\":") => Field::ValueFingerprint,
            b'h' if self.accept(b"\"headers\":") => Field::Headers,
            _ => return None,
        })
    }

    #[inline(always)]
    fn accept<const N: usize>(&mut self, text: &[u8; N]) -> bool {
        let found = self.rest.first_chunk() == Some(text);
        if found {
            self.rest = &self.rest[N..];
        }
        found
    }

    /// Reads up to 18 digits, which cannot overflow.
    #[inline(always)]
    fn integer(&mut self) -> Option<i64> {
        let mut number = 0i64;
        let mut len = 0;
        while let Some(digit @ b'0'..=b'9') = self.rest.get(len) {
            number = number.wrapping_mul(10).wrapping_add(i64::from(digit - b'0'));
            len += 1;
        }
        if !(1..=18).contains(&len) || (len > 1 && self.rest[0] == b'0') {
            return None;
        }
        self.rest = &self.rest[len..];
        Some(number)
    }

    /// Reads a string without escapes.
    #[inline(always)]
    fn plain_string(&mut self) -> Option<&'a [u8]> {
        let [b'"', text @ ..] = self.rest else { return None };
        let (content, [b'"', rest @ ..]) = text.split_at(unescaped_len(text)) else {
            return None;
        };
        self.rest = rest;
        Some(content)
    }

    /// Reads the text of any value that starts here and has no line break.
    #[inline(always)]
    fn any_value(&mut self) -> Option<&'a [u8]> {
        let mut scanner = Scanner::new(self.rest);
        scanner.skip_value(1).ok()?;
        let text = &self.rest[..scanner.at];
        if scanner.has_whitespace && (json::is_whitespace(text[0]) || text.contains(&b'\n')) {
            return None;
        }
        self.rest.split_off(..scanner.at)
    }
}

/// Decodes the string at the start of `input` into the start of `out`. Returns its length and the
/// input after it. Returns `None` unless it is a valid string.
///
/// JSON inside a string has an escape every few bytes. So the escapes of a block are found at once,
/// and the text between them is moved with fixed-size copies, whose excess is overwritten by the
/// next one.
fn unescape<'a>(input: &'a [u8], out: &mut Vec<u8>) -> Option<(usize, &'a [u8])> {
    let [b'"', content @ ..] = input else { return None };
    let mut rest = content;
    let mut len = 0;
    'blocks: loop {
        let mut padded;
        let source: &[u8; WINDOW_LEN] = match rest.first_chunk() {
            Some(source) => source,
            None => {
                // NUL is invalid in a string, so decoding stops there.
                padded = [0; WINDOW_LEN];
                padded[..rest.len()].copy_from_slice(rest);
                &padded
            }
        };
        if out.len() < len + WINDOW_LEN {
            out.resize(len + WINDOW_LEN, 0);
        }

        let target: &mut [u8; WINDOW_LEN] = out[len..].first_chunk_mut()?;
        // Without LTO, `copy_from_slice` can compile to a call.
        *target.first_chunk_mut::<BLOCK_LEN>()? = *source.first_chunk()?;
        let mut specials = special_bytes(source);
        let mut removed = 0;
        let mut escape_end = 0;
        while specials != 0 {
            let from = specials.trailing_zeros() as usize;
            // The modulo has no effect, but spares the bounds checks.
            let to = (from - removed) % BLOCK_LEN;
            *target[to..].first_chunk_mut::<BLOCK_LEN>()? = *source[from + 1..].first_chunk()?;
            specials &= specials - 1;
            match [source[from], source[from + 1]] {
                pair if pair == *b"\\\"" || pair == *b"\\\\" => {
                    specials &= specials.wrapping_sub(1)
                }
                [b'\\', b'u'] => {
                    let (character, after) = escaped_char(&rest[from..])?;
                    len += to + character.encode_utf8(&mut target[to..]).len();
                    rest = after;
                    continue 'blocks;
                }
                [b'\\', letter] => target[to] = escaped_byte(letter)?,
                [b'"', _] => return Some((len + to, &rest[from + 1..])),
                _ => return None,
            }
            removed += 1;
            escape_end = from + 2;
        }

        let read = escape_end.max(BLOCK_LEN);
        rest = &rest[read..];
        len += read - removed;
    }
}

/// Decodes one `\u` escape, or a surrogate pair. Also returns the text after it.
fn escaped_char(text: &[u8]) -> Option<(char, &[u8])> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        let append =
            |unit: u16, digit: &u8| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16);
        digits.iter().try_fold(0, append)
    };
    let character = char::decode_utf16([0, 6].into_iter().map_while(unit)).next()?.ok()?;
    Some((character, &text[6 * character.len_utf16()..]))
}

fn escaped_byte(letter: u8) -> Option<u8> {
    match letter {
        b'/' => Some(b'/'),
        b'b' => Some(0x08),
        b'f' => Some(0x0c),
        b'n' => Some(b'\n'),
        b'r' => Some(b'\r'),
        b't' => Some(b'\t'),
        _ => None,
    }
}

/// Returns a mask with bit `n` set if byte `n` is a quote, a backslash or a control character.
/// Tests eight bytes at a time (SWAR).
#[inline]
fn special_bytes(window: &[u8; WINDOW_LEN]) -> u64 {
    let splat = |byte| u64::from_le_bytes([byte; 8]);
    let mut mask = 0;
    for (index, word) in window[..BLOCK_LEN].as_chunks().0.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let low = word & splat(0x7f);
        // Each sum sets the top bit of the bytes that do not match. XOR with 2 moves the quote next
        // to the control characters.
        let ordinary =
            ((low ^ splat(2)) + splat(0x80 - 0x21)) & ((low ^ splat(b'\\')) + splat(0x7f)) | word;
        // The product collects the eight top bits in its highest byte.
        mask |=
            ((!ordinary & splat(0x80)).wrapping_mul(0x0002_0408_1020_4081) >> 56) << (8 * index);
    }
    mask
}

#[cfg(test)]
mod tests {
    use super::super::documents::{DocumentSplitter, Frame};
    use super::*;
    use crate::records::jsonl::{self, Embed};
    use crate::records::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};

    /// Returns whether the line is accepted, and asserts that the general parser then gives the
    /// same result.
    fn is_accepted(input: &[u8]) -> bool {
        let mut buffer = b"stale".to_vec();
        let Some(CanonicalLine { mut record, buffered_len, consumed }) = parse(input, &mut buffer)
        else {
            return false;
        };
        record.value = record.value.or(buffered_len.map(|len| Cow::Borrowed(&buffer[..len])));
        let expected = match DocumentSplitter::default().step(input, false, 1) {
            Ok(Frame::Document { json, consumed, .. }) if !json.contains(&b'\n') => {
                Some((envelope::parse(json), consumed))
            }
            _ => None,
        };
        assert_eq!(Some((Ok(Some(record)), consumed)), expected, "{}", input.escape_ascii());
        true
    }

    #[test]
    fn accepts_what_consume_writes_and_agrees_on_random_changes() {
        let pieces = [
            "\"",
            "\\",
            "\n",
            "\t",
            "\r",
            "é",
            "ܢ",
            " !#",
            "a",
            "0",
            "plain text that is longer than half of a block",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for round in 0..2000 {
            let [key, value] = [3, 60].map(|max| {
                String::from_iter((0..random.usize(..max)).filter_map(|_| random.choice(pieces)))
            });
            let view = RecordView {
                topic: "orders",
                partition: random.i32(0..),
                offset: round,
                timestamp: random.i64(0..1 << 50),
                batch: BatchMetadata {
                    leader_epoch: random.i32(-1..2),
                    log_append_time: random.bool(),
                    ..BatchMetadata::default()
                },
                key: random.bool().then_some(key.as_bytes()),
                value: [None, Some(&b"\x01"[..]), Some(br#"{"a":[1]}"#)]
                    .get(random.usize(..12))
                    .map_or(Some(value.as_bytes()), |v| *v),
                headers: &[HeaderView { name: b"h", value: Some(b"\xff") }][..random.usize(..2)],
                offsets: LogOffsets::default(),
                index: 0,
            };
            let mut line = Vec::new();
            jsonl::write(&mut line, &view, Embed::Value);
            assert!(!is_accepted(&line[..random.usize(..line.len())]));
            assert!(is_accepted(&line) && is_accepted(&line.repeat(2)), "{}", line.escape_ascii());
            for _ in 0..3 {
                let at = random.usize(..line.len());
                line.splice(
                    at..at + random.usize(..2),
                    pieces[random.usize(..pieces.len())].bytes(),
                );
                is_accepted(&line);
            }
        }
    }

    #[test]
    fn agrees_on_every_single_byte_change() {
        let klog = r#"{"topic":"t","partition":2147483647,"offset":10,"timestamp":999999999999999999,"key":[1],"value":"a\"\\\n"}"#;
        let kcat = r#"{"tstype":"create","ts":1,"broker":1,"headers":["h",null],"key":"\u0000","payload":"\u0001\""}"#;
        let python = r#"{"value": "\u00e9 \ud83e\udeb5\n", "key": {"a": [1, 2]}}"#;
        for line in [klog, kcat, python] {
            check_single_byte_changes(&[line.as_bytes(), b"\r\n"].concat());
        }
    }

    fn check_single_byte_changes(line: &[u8]) {
        assert!(is_accepted(line));
        for at in 0..line.len() {
            is_accepted(&line[at..]);
            for byte in (0..=u8::MAX).map(Some).chain([None]) {
                is_accepted(&[&line[..at], byte.as_slice(), &line[at..]].concat());
                is_accepted(&[&line[..at], byte.as_slice(), &line[at + 1..]].concat());
            }
        }
    }

    #[test]
    fn the_envelope_counts_towards_the_nesting_limit() {
        let nested = |depth| format!("{{\"value\":{}{}}}\n", "[".repeat(depth), "]".repeat(depth));
        assert_eq!([511, 512].map(|depth| is_accepted(nested(depth).as_bytes())), [true, false]);
    }
}
