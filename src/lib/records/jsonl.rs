//! A lossless JSON Lines encoding of records. Null is `null` and empty is `""`. A field that is not
//! UTF-8 is written as base64, with the suffix `_b64` on its name.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::json;
use super::record::{InputRecord, RecordView};
use crate::schema::swar::unescaped_len;

/// Which fields are written as nested JSON instead of strings, if they are valid JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Embed {
    /// No field.
    Nothing,
    /// The key.
    Key,
    /// The value.
    Value,
    /// Key and value.
    Both,
}

impl Embed {
    /// Returns the choice that includes the key and the value as the flags say.
    #[inline]
    pub fn of([key, value]: [bool; 2]) -> Embed {
        match (key, value) {
            (false, false) => Embed::Nothing,
            (false, true) => Embed::Value,
            (true, false) => Embed::Key,
            (true, true) => Embed::Both,
        }
    }

    /// Returns whether the key is nested.
    pub fn includes_key(self) -> bool {
        matches!(self, Embed::Key | Embed::Both)
    }

    /// Returns whether the value is nested.
    pub fn includes_value(self) -> bool {
        matches!(self, Embed::Value | Embed::Both)
    }
}

/// Appends the record as one line.
pub fn write(out: &mut Vec<u8>, view: &RecordView<'_>, embed: Embed) {
    out.extend_from_slice(b"{\"topic\":");
    write_string(out, view.topic);
    for (name, number) in [
        (&b",\"partition\":"[..], i64::from(view.partition)),
        (b",\"offset\":", view.offset),
        (b",\"timestamp\":", view.timestamp),
    ] {
        out.extend_from_slice(name);
        write_number(out, number);
    }

    out.extend_from_slice(b",\"timestamp_type\":");
    write_string(out, view.batch.timestamp_type());
    out.extend_from_slice(b",\"leader_epoch\":");
    match view.batch.leader_epoch {
        ..=-1 => out.extend_from_slice(b"null"),
        epoch => write_number(out, i64::from(epoch)),
    }
    if view.batch.control {
        out.extend_from_slice(b",\"control\":true");
    }
    write_payload(out, view, embed);
}

/// Appends the members that a producer sets as one line.
pub fn write_contents(out: &mut Vec<u8>, view: &RecordView<'_>, embed: Embed) {
    out.extend_from_slice(b"{\"timestamp\":");
    write_number(out, view.timestamp);
    write_payload(out, view, embed);
}

/// Appends the key, the value and the headers, and ends the line.
fn write_payload(out: &mut Vec<u8>, view: &RecordView<'_>, embed: Embed) {
    out.push(b',');
    write_embedded(out, "key", view.key, matches!(embed, Embed::Key | Embed::Both));
    out.push(b',');
    write_embedded(out, "value", view.value, embed.includes_value());
    write_headers(out, view.headers.iter().map(|header| (header.name, header.value)));
}

/// Appends an undelivered record as a line that can be produced again.
pub fn write_failed(
    out: &mut Vec<u8>,
    record: &InputRecord<'_>,
    file: Option<&str>,
    line: u64,
    error: &str,
) {
    write_cause(out, file, line, error);
    if let Some(topic) = &record.topic {
        out.extend_from_slice(b",\"topic\":");
        write_string(out, topic);
    }
    for (name, number) in [
        (&b",\"partition\":"[..], record.partition.map(i64::from)),
        (b",\"timestamp\":", record.timestamp),
    ] {
        if let Some(number) = number {
            out.extend_from_slice(name);
            write_number(out, number);
        }
    }
    out.push(b',');
    write_field(out, "key", record.key.as_deref());
    out.push(b',');
    write_field(out, "value", record.value.as_deref());
    write_headers(out, record.headers.iter().map(|(name, value)| (&name[..], value.as_deref())));
}

/// Appends unparsable input as one line. Such a line cannot be produced until it is corrected.
pub fn write_unparsed(out: &mut Vec<u8>, input: &[u8], file: Option<&str>, line: u64, error: &str) {
    write_cause(out, file, line, error);
    out.push(b',');
    write_field(out, "input", Some(input));
    out.extend_from_slice(b"}\n");
}

fn write_cause(out: &mut Vec<u8>, file: Option<&str>, line: u64, error: &str) {
    out.extend_from_slice(b"{\"line\":");
    write_number(out, i64::try_from(line).unwrap_or(i64::MAX));
    out.extend_from_slice(b",\"error\":");
    write_string(out, error);
    if let Some(file) = file {
        out.extend_from_slice(b",\"file\":");
        write_string(out, file);
    }
}

/// Appends the list of headers and ends the line.
fn write_headers<'h>(
    out: &mut Vec<u8>,
    headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)>,
) {
    out.extend_from_slice(b",\"headers\":[");
    for (at, (name, value)) in headers.enumerate() {
        if at > 0 {
            out.push(b',');
        }
        out.push(b'{');
        write_field(out, "name", Some(name));
        out.push(b',');
        write_field(out, "value", value);
        out.push(b'}');
    }
    out.extend_from_slice(b"]}\n");
}

/// Returns whether a field is never nested. `null` and JSON strings would not round-trip.
pub(super) fn stays_text(bytes: &[u8]) -> bool {
    matches!(bytes.trim_ascii_start().first(), Some(b'n' | b'"'))
}

/// Writes a field as nested JSON if possible.
fn write_embedded(out: &mut Vec<u8>, name: &str, bytes: Option<&[u8]>, embedded: bool) {
    match bytes.filter(|bytes| embedded && !stays_text(bytes) && json::is_valid(bytes)) {
        Some(text) => {
            out.push(b'"');
            out.extend_from_slice(name.as_bytes());
            out.extend_from_slice(b"\":");
            json::write_compact(out, text);
        }
        None => write_field(out, name, bytes),
    }
}

/// Appends a member whose value is a string, or base64 if it is not UTF-8.
pub(crate) fn write_field(out: &mut Vec<u8>, name: &str, bytes: Option<&[u8]>) {
    out.push(b'"');
    out.extend_from_slice(name.as_bytes());
    match bytes.map(|bytes| (std::str::from_utf8(bytes), bytes)) {
        None => out.extend_from_slice(b"\":null"),
        Some((Ok(text), _)) => {
            out.extend_from_slice(b"\":");
            write_string(out, text);
        }
        Some((Err(_), bytes)) => {
            out.extend_from_slice(b"_b64\":\"");
            write_base64(out, bytes);
            out.push(b'"');
        }
    }
}

/// Appends base64.
pub(super) fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    let written = STANDARD
        .encode_slice(bytes, &mut out[start..])
        .expect("four characters for every three bytes were reserved");
    out.truncate(start + written);
}

/// Appends a JSON string.
pub(super) fn write_string(out: &mut Vec<u8>, text: &str) {
    out.push(b'"');
    write_escaped(out, text.as_bytes());
    out.push(b'"');
}

/// Appends the content of a JSON string.
pub(super) fn write_escaped(out: &mut Vec<u8>, mut bytes: &[u8]) {
    loop {
        let (plain, rest) = bytes.split_at(unescaped_len(bytes));
        out.extend_from_slice(plain);
        let Some((&byte, rest)) = rest.split_first() else { return };
        bytes = rest;
        match byte {
            b'"' => out.extend_from_slice(b"\\\""),
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            control => {
                out.extend_from_slice(b"\\u00");
                write_hex(out, &[control]);
            }
        }
    }
}

/// Appends two lowercase hex digits for each byte.
pub(super) fn write_hex(out: &mut Vec<u8>, bytes: &[u8]) {
    hex_simd::encode_append(bytes, out, hex_simd::AsciiCase::Lower);
}

/// Appends a number in decimal digits.
pub(super) fn write_number(out: &mut Vec<u8>, number: i64) {
    let mut digits = [0u8; 20];
    let mut at = digits.len();
    let mut rest = number.unsigned_abs();
    loop {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    if number < 0 {
        out.push(b'-');
    }
    out.extend_from_slice(&digits[at..]);
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use proptest::prelude::*;

    use super::super::input::envelope::parse;
    use super::super::input::{Framing, tests::all};
    use super::super::record::{BatchMetadata, HeaderView, LogOffsets};
    use super::*;

    fn view<'a>(
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: &'a [HeaderView<'a>],
    ) -> RecordView<'a> {
        let batch = BatchMetadata { leader_epoch: 4, ..BatchMetadata::default() };
        RecordView {
            topic: "t",
            partition: 3,
            offset: 42,
            timestamp: -7,
            batch,
            key,
            value,
            headers,
            offsets: LogOffsets::default(),
            index: 0,
        }
    }

    fn written(view: &RecordView<'_>, json: bool) -> String {
        let mut out = Vec::new();
        write(&mut out, view, if json { Embed::Value } else { Embed::Nothing });
        String::from_utf8(out).unwrap()
    }

    const HEAD: &str = r#"{"topic":"t","partition":3,"offset":42,"timestamp":-7,"timestamp_type":"CreateTime","leader_epoch":4,"#;

    #[test]
    fn lines() {
        let headers = [
            HeaderView { name: b"a", value: None },
            HeaderView { name: b"a", value: Some(b"") },
            HeaderView { name: b"\xff", value: Some(b"\xfe") },
        ];
        for (view, json, rest) in [
            (view(None, None, &[]), false, r#""key":null,"value":null,"headers":[]}"#),
            (
                view(Some(b""), Some(b"null"), &[]),
                false,
                r#""key":"","value":"null","headers":[]}"#,
            ),
            (
                view(Some(b"\x01\"\\\n\x7f"), Some("é".as_bytes()), &[]),
                false,
                "\"key\":\"\\u0001\\\"\\\\\\n\x7f\",\"value\":\"é\",\"headers\":[]}",
            ),
            (
                view(None, Some(b"\xff\x00"), &[]),
                false,
                r#""key":null,"value_b64":"/wA=","headers":[]}"#,
            ),
            (
                view(None, Some(b"{\"b\": 1.0,\n \"a\": \" \\\" \"}"), &[]),
                true,
                r#""key":null,"value":{"b":1.0,"a":" \" "},"headers":[]}"#,
            ),
            (view(None, Some(b" null"), &[]), true, r#""key":null,"value":" null","headers":[]}"#),
            (view(None, Some(b"\"s\""), &[]), true, r#""key":null,"value":"\"s\"","headers":[]}"#),
            (
                view(None, Some(b"not json"), &[]),
                true,
                r#""key":null,"value":"not json","headers":[]}"#,
            ),
            (
                view(None, None, &headers),
                false,
                r#""key":null,"value":null,"headers":[{"name":"a","value":null},{"name":"a","value":""},{"name_b64":"/w==","value_b64":"/g=="}]}"#,
            ),
        ] {
            assert_eq!(written(&view, json), format!("{HEAD}{rest}\n"));
        }
    }

    #[test]
    fn embedded_json_becomes_its_text() {
        let parsed = parse(br#"{"value":{"b": 1.0,"a":[]},"key":7}"#).unwrap().unwrap();
        assert_eq!(parsed.value.as_deref(), Some(&br#"{"b": 1.0,"a":[]}"#[..]));
        assert_eq!(parsed.key.as_deref(), Some(&b"7"[..]));
        assert_eq!(parsed.timestamp, None);
    }

    #[test]
    fn errors_name_the_cause() {
        for (line, message) in [
            ("1", "not a JSON object"),
            ("[[]]", "not a JSON object"),
            ("{", "incomplete"),
            (r#"{"error":{"code":"usage"}}"#, "unknown field `error`"),
            (r#"{"valeu":"x"}"#, "unknown field `valeu`"),
            (r#"{"topic":"t","value_size":3}"#, "meta-only"),
            (r#"{"value":"x","value_b64":""}"#, "more than one field sets the value"),
            (r#"{"value_b64":"?"}"#, "value_b64"),
            (r#"{"headers":[{"value":"x"}]}"#, "missing header name"),
            (r#"{"value":"x"} trailing"#, "expected the end of the line"),
            (r#"{"value":"\ud800"}"#, "value"),
            (r#"{"value":"x","partition":-1}"#, "invalid partition -1"),
            (r#"{"value":"x","timestamp":-5}"#, "invalid timestamp -5"),
        ] {
            let error = all(&Framing::JsonLines, line.as_bytes(), 1000).concat();
            assert!(error.starts_with('!') && error.contains(message), "{line}: {error}");
        }
        assert!(parse(br#"{"control":true,"key_b64":"AAAAAQ=="}"#).unwrap().is_none());
    }

    #[test]
    fn numbers() {
        for number in [0, 9, 10, -1, i64::MAX, i64::MIN] {
            let mut out = Vec::new();
            write_number(&mut out, number);
            assert_eq!(out, number.to_string().into_bytes());
        }
    }

    type Bytes = Option<Vec<u8>>;

    fn bytes() -> impl Strategy<Value = Bytes> {
        prop_oneof![
            Just(None),
            Just(Some(Vec::new())),
            any::<String>().prop_map(|text| Some(text.into_bytes())),
            any::<Vec<u8>>().prop_map(Some)
        ]
    }

    proptest! {
        #![proptest_config(proptest::test_runner::Config { rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]
        #[test]
        fn what_was_written_is_read_again(
            key in bytes(), value in bytes(), timestamp in -1..=i64::MAX,
            headers in proptest::collection::vec((any::<Vec<u8>>(), bytes()), 0..4),
        ) {
            let shown: Vec<HeaderView<'_>> = headers.iter().map(|(name, value)| HeaderView { name, value: value.as_deref() }).collect();
            let line = written(&RecordView { timestamp, ..view(key.as_deref(), value.as_deref(), &shown) }, false);
            prop_assert_eq!(line.matches('\n').count(), 1);
            let read = parse(line.as_bytes()).unwrap().unwrap();
            prop_assert_eq!(read.topic.as_deref(), Some("t"));
            prop_assert_eq!(read.partition, Some(3));
            prop_assert_eq!(read.timestamp, Some(timestamp));
            prop_assert_eq!(read.key.as_deref(), key.as_deref());
            prop_assert_eq!(read.value.as_deref(), value.as_deref());
            let back: Vec<(Vec<u8>, Bytes)> =
                read.headers.iter().map(|(name, value)| (name.to_vec(), value.as_ref().map(|value| value.to_vec()))).collect();
            prop_assert_eq!(back, headers);
        }
    }
}
