//! Writes records with a format string. The placeholders are a superset of kcat's.

use jiff::Timestamp;
use jiff::fmt::strtime;
use jiff::tz::TimeZone;

use super::escape;
use super::jsonl::{write_base64, write_hex, write_number, write_string};
use super::record::RecordView;
use super::terminal::Rendering;
use super::time::{format_time, to_timestamp};
use crate::records::{ToolError, ToolErrorKind};

/// A compiled format.
#[derive(Clone, Debug)]
pub struct OutputFormat {
    pieces: Vec<Piece>,
    /// The text written for null.
    null: &'static [u8],
    zone: TimeZone,
    rendering: Rendering,
}

#[derive(Clone, Debug, PartialEq)]
enum Piece {
    Literal(Vec<u8>),
    Bytes(BytesField, BytesEncoding),
    Number(NumberField, NumberEncoding),
    /// `None` is RFC 3339.
    Date(Option<String>),
    Attribute(Attribute),
    /// `None` is kcat's list `name=value,…`.
    Headers(Option<Vec<Piece>>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum BytesField {
    Topic,
    Key,
    Value,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum BytesEncoding {
    Raw,
    Hex,
    Base64,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum NumberField {
    Partition,
    Offset,
    KeyLen,
    ValueLen,
    HeadersCount,
    Timestamp,
    LeaderEpoch,
    ProducerId,
    ProducerEpoch,
    LogStart,
    LastStable,
    HighWatermark,
    Index,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum NumberEncoding {
    Decimal,
    Hex,
    Big(usize),
    Little(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Attribute {
    Compression,
    TimestampType,
    Transaction,
    Control,
}

/// The hint for a syntax error.
const GRAMMAR: &str = r"%t topic  %p partition  %o offset  %k key  %v value (also %s)  %K %V key and value size (-1 for null; also %S)
%R value size as 4 bytes  %h headers n=v,…  %h{…} format for each header (%k name, %v value, %i index)
%H number of headers  %T timestamp in ms  %d RFC 3339  %d{strftime}  %e leader epoch  %x %y producer id and epoch
%a{compression} %a{timestamp-type} %a{txn} %a{control}  %[ %| %] log start, last stable offset, high watermark
%i record number  %% a percent sign;  escapes \n \t \r \0 \\ \xNN
Modifiers: {hex} {base64} {json} for bytes; {hex} {big8..big64} {little8..little64} for numbers";

impl OutputFormat {
    /// Compiles a format. `null` is written in place of a null key, value or header value.
    pub fn parse(text: &str, null: &'static [u8]) -> Result<OutputFormat, ToolError> {
        let invalid =
            |what: String| ToolError::invalid(format!("{what} in format '{text}'")).hint(GRAMMAR);
        Ok(OutputFormat {
            pieces: pieces(text).map_err(invalid)?,
            null,
            zone: TimeZone::system(),
            rendering: Rendering::Raw,
        })
    }

    /// Sets how keys, values and headers are rendered. The format's own text is always written
    /// unchanged.
    pub fn with_rendering(self, rendering: Rendering) -> OutputFormat {
        OutputFormat { rendering, ..self }
    }

    /// Returns whether the format needs more than a delivery report provides: topic, partition,
    /// offset, timestamp and index.
    pub fn needs_record(&self) -> bool {
        self.pieces.iter().any(|piece| match piece {
            Piece::Bytes(BytesField::Topic, _) | Piece::Literal(_) | Piece::Date(_) => false,
            Piece::Number(field, _) => !matches!(
                field,
                NumberField::Partition
                    | NumberField::Offset
                    | NumberField::Timestamp
                    | NumberField::Index
            ),
            Piece::Bytes(BytesField::Key | BytesField::Value, _)
            | Piece::Attribute(_)
            | Piece::Headers(_) => true,
        })
    }

    /// Returns whether the format includes the timestamp.
    pub fn shows_time(&self) -> bool {
        self.pieces
            .iter()
            .any(|piece| matches!(piece, Piece::Date(_) | Piece::Number(NumberField::Timestamp, _)))
    }

    /// Returns whether the format includes the record's position in the output.
    pub fn shows_index(&self) -> bool {
        self.pieces.iter().any(|piece| matches!(piece, Piece::Number(NumberField::Index, _)))
    }

    /// Fails if a size overflows its binary field, which would corrupt the framing of the output.
    pub fn check_sizes(&self, view: &RecordView<'_>) -> Result<(), ToolError> {
        let Some((size, max)) = too_large(&self.pieces, view) else { return Ok(()) };
        let message = format!(
            "{}-{}, offset {}: size {size} exceeds the format's maximum of {max}",
            view.topic, view.partition, view.offset
        );
        Err(ToolError::new(ToolErrorKind::FormatTooNarrow, message)
            .hint("use {big32} or {little32}, which fit any size"))
    }

    /// Appends the record.
    pub fn write(&self, out: &mut Vec<u8>, view: &RecordView<'_>) {
        self.write_pieces(&self.pieces, out, view);
    }

    fn write_pieces(&self, pieces: &[Piece], out: &mut Vec<u8>, view: &RecordView<'_>) {
        for piece in pieces {
            match piece {
                Piece::Literal(bytes) => out.extend_from_slice(bytes),
                Piece::Bytes(field, shape) => {
                    let start = out.len();
                    self.write_bytes(out, field.of(view), *shape);
                    self.rendering.rewrite(out, start);
                }
                Piece::Number(field, shape) => shape.write(out, field.of(view)),
                Piece::Date(None) => out.extend_from_slice(format_time(view.timestamp).as_bytes()),
                Piece::Date(Some(format)) => self.write_date(out, view.timestamp, format),
                Piece::Attribute(attribute) => out.extend_from_slice(attribute.of(view).as_bytes()),
                Piece::Headers(None) => self.write_header_list(out, view),
                Piece::Headers(Some(inner)) => {
                    for (index, header) in (0..).zip(view.headers) {
                        // Inside, %k and %v are the header's.
                        self.write_pieces(
                            inner,
                            out,
                            &RecordView {
                                key: Some(header.name),
                                value: header.value,
                                index,
                                ..*view
                            },
                        );
                    }
                }
            }
        }
    }

    fn write_bytes(&self, out: &mut Vec<u8>, bytes: Option<&[u8]>, shape: BytesEncoding) {
        match (bytes, shape) {
            (None, BytesEncoding::Json) => out.extend_from_slice(b"null"),
            (None, BytesEncoding::Raw | BytesEncoding::Hex | BytesEncoding::Base64) => {
                out.extend_from_slice(self.null)
            }
            (Some(bytes), BytesEncoding::Raw) => out.extend_from_slice(bytes),
            (Some(bytes), BytesEncoding::Hex) => write_hex(out, bytes),
            (Some(bytes), BytesEncoding::Base64) => write_base64(out, bytes),
            (Some(bytes), BytesEncoding::Json) => match std::str::from_utf8(bytes) {
                Ok(text) => write_string(out, text),
                Err(_) => {
                    out.extend_from_slice(b"{\"base64\":\"");
                    write_base64(out, bytes);
                    out.extend_from_slice(b"\"}");
                }
            },
        }
    }

    fn write_date(&self, out: &mut Vec<u8>, ms: i64, format: &str) {
        let shown = to_timestamp(ms)
            .and_then(|at| strtime::format(format, &at.to_zoned_datetime(self.zone.clone())).ok());
        match shown {
            Some(shown) => out.extend_from_slice(shown.as_bytes()),
            None => write_number(out, ms),
        }
    }

    fn write_header_list(&self, out: &mut Vec<u8>, view: &RecordView<'_>) {
        for (at, header) in view.headers.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            self.rendering.write(out, header.name);
            out.push(b'=');
            self.rendering.write(out, header.value.unwrap_or(b"NULL"));
        }
    }
}

/// Returns the first size or count that overflows, and the field's maximum. All bits set is
/// reserved for null.
fn too_large(pieces: &[Piece], view: &RecordView<'_>) -> Option<(i64, i64)> {
    pieces.iter().find_map(|piece| match piece {
        Piece::Number(
            field @ (NumberField::KeyLen | NumberField::ValueLen | NumberField::HeadersCount),
            NumberEncoding::Big(len @ ..4) | NumberEncoding::Little(len @ ..4),
        ) => Some((field.of(view), (1 << (8 * len)) - 2)).filter(|(size, max)| max < size),
        Piece::Headers(Some(inner)) => view.headers.iter().find_map(|header| {
            too_large(inner, &RecordView { key: Some(header.name), value: header.value, ..*view })
        }),
        Piece::Literal(_)
        | Piece::Bytes(..)
        | Piece::Number(..)
        | Piece::Date(_)
        | Piece::Attribute(_)
        | Piece::Headers(None) => None,
    })
}

impl BytesField {
    fn of<'a>(self, view: &RecordView<'a>) -> Option<&'a [u8]> {
        match self {
            BytesField::Topic => Some(view.topic.as_bytes()),
            BytesField::Key => view.key,
            BytesField::Value => view.value,
        }
    }
}

impl NumberField {
    fn of(self, view: &RecordView<'_>) -> i64 {
        let len = |bytes: Option<&[u8]>| bytes.map_or(-1, |bytes| bytes.len() as i64);
        match self {
            NumberField::Partition => i64::from(view.partition),
            NumberField::Offset => view.offset,
            NumberField::KeyLen => len(view.key),
            NumberField::ValueLen => len(view.value),
            NumberField::HeadersCount => view.headers.len() as i64,
            NumberField::Timestamp => view.timestamp,
            NumberField::LeaderEpoch => i64::from(view.batch.leader_epoch),
            NumberField::ProducerId => view.batch.producer_id,
            NumberField::ProducerEpoch => i64::from(view.batch.producer_epoch),
            NumberField::LogStart => view.offsets.log_start,
            NumberField::LastStable => view.offsets.last_stable,
            NumberField::HighWatermark => view.offsets.high_watermark,
            NumberField::Index => view.index as i64 + 1,
        }
    }
}

impl NumberEncoding {
    fn write(self, out: &mut Vec<u8>, number: i64) {
        match self {
            NumberEncoding::Decimal => write_number(out, number),
            NumberEncoding::Hex => out.extend_from_slice(format!("{number:x}").as_bytes()),
            NumberEncoding::Big(len) => out.extend_from_slice(&number.to_be_bytes()[8 - len..]),
            NumberEncoding::Little(len) => out.extend_from_slice(&number.to_le_bytes()[..len]),
        }
    }
}

impl Attribute {
    fn of(self, view: &RecordView<'_>) -> &'static str {
        let yes = |is: bool| if is { "true" } else { "false" };
        match self {
            Attribute::Compression => view.batch.compression,
            Attribute::TimestampType => view.batch.timestamp_type(),
            Attribute::Transaction => yes(view.batch.transactional),
            Attribute::Control => yes(view.batch.control),
        }
    }
}

fn pieces(text: &str) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    let mut literal = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        match first {
            '\\' => {
                let (byte, after) = escape::escape(&rest[1..])?;
                literal.push(byte);
                rest = after;
            }
            '%' => {
                let letter = rest[1..].chars().next().ok_or("trailing %")?;
                let after = &rest[1 + letter.len_utf8()..];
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
                rest = &rest[other.len_utf8()..];
            }
        }
    }

    if !literal.is_empty() {
        pieces.push(Piece::Literal(literal));
    }
    Ok(pieces)
}

/// Splits off the `{…}` modifier after a placeholder. For compatibility with kcat, other braces
/// (`%t{%p}`) stay literal.
pub(super) fn modifier(letter: char, text: &str) -> Result<(Option<&str>, &str), String> {
    let Some(inner) = text.strip_prefix('{') else { return Ok((None, text)) };
    let mut depth = 1;
    for (at, byte) in inner.bytes().enumerate() {
        match byte {
            b'{' => depth += 1,
            b'}' => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            let content = &inner[..at];
            if letter == 'h' && content.replace("%%", "").contains("%h{") {
                return Err("nested %h{…}".to_owned());
            }
            let word = content.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
                && !content.is_empty();
            if word || matches!(letter, 'h' | 'd') {
                return Ok((Some(content), &inner[at + 1..]));
            }
            return Ok((None, text));
        }
    }

    match letter {
        'h' | 'd' | 'a' => Err(format!("unclosed {{ after %{letter}")),
        _ => Ok((None, text)),
    }
}

fn piece(letter: char, modifier: Option<&str>) -> Result<Piece, String> {
    let bytes = |field| Ok(Piece::Bytes(field, bytes_encoding(letter, modifier)?));
    let number = |field| Ok(Piece::Number(field, number_encoding(letter, modifier)?));
    match letter {
        't' => bytes(BytesField::Topic),
        'k' => bytes(BytesField::Key),
        'v' | 's' => bytes(BytesField::Value),
        'p' => number(NumberField::Partition),
        'o' => number(NumberField::Offset),
        'K' => number(NumberField::KeyLen),
        'V' | 'S' => number(NumberField::ValueLen),
        'R' if modifier.is_none() => {
            Ok(Piece::Number(NumberField::ValueLen, NumberEncoding::Big(4)))
        }
        'R' => number(NumberField::ValueLen),
        'H' => number(NumberField::HeadersCount),
        'T' => number(NumberField::Timestamp),
        'e' => number(NumberField::LeaderEpoch),
        'x' => number(NumberField::ProducerId),
        'y' => number(NumberField::ProducerEpoch),
        '[' => number(NumberField::LogStart),
        '|' => number(NumberField::LastStable),
        ']' => number(NumberField::HighWatermark),
        'i' => number(NumberField::Index),
        'd' => date(modifier),
        'h' => Ok(Piece::Headers(modifier.map(pieces).transpose()?)),
        'a' => attribute(modifier),
        other => Err(format!("unknown placeholder %{other}")),
    }
}

fn date(format: Option<&str>) -> Result<Piece, String> {
    if let Some(format) = format {
        strtime::format(format, &Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::UTC))
            .map_err(|error| format!("%d{{{format}}}: {error}"))?;
    }
    Ok(Piece::Date(format.map(str::to_owned)))
}

fn attribute(modifier: Option<&str>) -> Result<Piece, String> {
    let attribute = match modifier {
        Some("compression") => Attribute::Compression,
        Some("timestamp-type") => Attribute::TimestampType,
        Some("txn") => Attribute::Transaction,
        Some("control") => Attribute::Control,
        None | Some(_) => {
            return Err(
                "%a requires {compression}, {timestamp-type}, {txn} or {control}".to_owned()
            );
        }
    };
    Ok(Piece::Attribute(attribute))
}

fn bytes_encoding(letter: char, modifier: Option<&str>) -> Result<BytesEncoding, String> {
    match modifier {
        None => Ok(BytesEncoding::Raw),
        Some("hex") => Ok(BytesEncoding::Hex),
        Some("base64") => Ok(BytesEncoding::Base64),
        Some("json") => Ok(BytesEncoding::Json),
        Some(other) => Err(format!("unknown modifier {{{other}}} of %{letter}")),
    }
}

fn number_encoding(letter: char, modifier: Option<&str>) -> Result<NumberEncoding, String> {
    let Some(modifier) = modifier else { return Ok(NumberEncoding::Decimal) };
    if modifier == "hex" {
        return Ok(NumberEncoding::Hex);
    }
    let binary = BINARY.iter().find(|(name, _)| *name == modifier);
    binary
        .map(|(_, shape)| *shape)
        .ok_or_else(|| format!("unknown modifier {{{modifier}}} of %{letter}"))
}

const BINARY: &[(&str, NumberEncoding)] = &[
    ("big8", NumberEncoding::Big(1)),
    ("big16", NumberEncoding::Big(2)),
    ("big32", NumberEncoding::Big(4)),
    ("big64", NumberEncoding::Big(8)),
    ("little8", NumberEncoding::Little(1)),
    ("little16", NumberEncoding::Little(2)),
    ("little32", NumberEncoding::Little(4)),
    ("little64", NumberEncoding::Little(8)),
];

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::record::{BatchMetadata, HeaderView, LogOffsets};
    use super::*;

    const HEADERS: &[HeaderView<'static>] =
        &[HeaderView { name: b"a", value: Some(b"1") }, HeaderView { name: b"b", value: None }];

    fn view() -> RecordView<'static> {
        RecordView {
            topic: "orders",
            partition: 2,
            offset: 258,
            timestamp: 1_700_000_000_123,
            batch: BatchMetadata {
                log_append_time: false,
                leader_epoch: 5,
                producer_id: 9,
                producer_epoch: 1,
                compression: "zstd",
                transactional: true,
                control: false,
            },
            key: None,
            value: Some(b"v\xff"),
            headers: HEADERS,
            offsets: LogOffsets { log_start: 1, last_stable: 300, high_watermark: 400 },
            index: 6,
        }
    }

    fn check(format: &str, expected: &[u8]) {
        let mut format_out = Vec::new();
        let mut compiled = OutputFormat::parse(format, b"").unwrap();
        compiled.zone = TimeZone::UTC;
        compiled.write(&mut format_out, &view());
        assert_eq!(format_out, expected, "{format}: {}", String::from_utf8_lossy(&format_out));
    }

    #[test]
    fn placeholders() {
        for (format, expected) in [
            ("", &b""[..]),
            ("%t/%p/%o\\n", b"orders/2/258\n"),
            ("%k|%K|%v|%V|%s|%S", b"|-1|v\xff|2|v\xff|2"),
            ("%R", b"\0\0\0\x02"),
            ("%h", b"a=1,b=NULL"),
            ("%h{%i:%k=%v;}", b"1:a=1;2:b=;"),
            ("%h{%k{hex}}", b"6162"),
            ("%H", b"2"),
            ("%T", b"1700000000123"),
            ("%d", b"2023-11-14T22:13:20.123Z"),
            ("%d{%Y/%m/%d %H}", b"2023/11/14 22"),
            ("%e %x %y", b"5 9 1"),
            (
                "%a{compression} %a{timestamp-type} %a{txn} %a{control}",
                b"zstd CreateTime true false",
            ),
            ("%[ %| %]", b"1 300 400"),
            ("%i 100%%", b"7 100%"),
            (
                "%v{hex} %v{base64} %v{json} %k{json} %t{json}",
                b"76ff dv8= {\"base64\":\"dv8=\"} null \"orders\"",
            ),
            ("%o{big32}%o{little16}%o{big8}%o{hex}", b"\0\0\x01\x02\x02\x01\x02102"),
            (r"\x41\0\\", b"A\0\\"),
            ("{%t}{%p}", b"{orders}{2}"),
            ("%t{%p}", b"orders{2}"),
            ("%t{", b"orders{"),
        ] {
            check(format, expected);
        }
    }

    #[test]
    fn null_can_be_shown() {
        let mut out = Vec::new();
        OutputFormat::parse("%k", b"NULL").unwrap().write(&mut out, &view());
        assert_eq!(out, b"NULL");
    }

    #[test]
    fn invalid_input_is_rejected() {
        for format in
            ["%", "%q", "%v{hxe}", "%p{base64}", "%a", "%a{x}", "%h{%k", r"\q", "%d{%", "%d{%!}"]
        {
            assert!(OutputFormat::parse(format, b"").is_err(), "{format}");
        }
    }
}
