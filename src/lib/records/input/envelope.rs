//! Maps a JSON envelope to a record. Accepts the output of `klog consume -J`, kcat, rpk, kaf and
//! kafkactl.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::{NOT_UTF8, excerpt};
use crate::records::json;
use crate::records::record::{InputHeader, InputRecord};
use crate::records::time::{check_timestamp, parse_record_date};

/// How tools written in Go print a missing timestamp.
const GO_ZERO_TIME: &str = "0001-01-01T00:00:00Z";

/// Maps a valid JSON document. Returns `Ok(None)` for a control record.
pub fn parse(document: &[u8]) -> Result<Option<InputRecord<'_>>, String> {
    if !document.starts_with(b"{") {
        return Err("not a JSON object".to_owned());
    }
    let mut record = InputRecord::default();
    let mut is_control = false;
    let mut is_kcat = false;
    for (name, value) in json::members(document) {
        let name = &*name;
        match name {
            b"key" | b"Key" => set(&mut record.key, "key", content(name, value)?)?,
            b"key_b64" => set(&mut record.key, "key", base64(name, value)?)?,
            b"value" | b"Value" | b"payload" => {
                set(&mut record.value, "value", content(name, value)?)?
            }
            b"value_b64" => set(&mut record.value, "value", base64(name, value)?)?,
            b"topic" | b"Topic" => set(&mut record.topic, "topic", text(name, value)?)?,
            b"partition" | b"Partition" => set(
                &mut record.partition,
                "partition",
                text(name, value)?.as_deref().map(partition).transpose()?,
            )?,
            b"timestamp" | b"Timestamp" | b"ts" => {
                set(
                    &mut record.timestamp,
                    "timestamp",
                    text(name, value)?.as_deref().map(timestamp).transpose()?,
                )?;
            }
            b"headers" | b"Headers" => read_headers(&mut record.headers, value)?,
            b"control" if matches!(value, b"true" | b"false") => is_control = value == b"true",
            b"tstype" => is_kcat = true,
            b"offset" | b"Offset" | b"timestamp_type" | b"leader_epoch" | b"broker" => {}
            // kcat has decoded the data to JSON.
            b"key_schema_id" | b"value_schema_id" => {}
            // The target of a restore reads these from the text.
            b"key_schema_fingerprint" | b"value_schema_fingerprint" => {}
            b"key_error" | b"payload_error" => {
                return Err(format!("kcat could not decode this record: {}", excerpt(value)));
            }
            // Added by --failed. An object is the error report of a command run with --json, which
            // must not become a tombstone.
            b"file" | b"line" | b"error" if !value.starts_with(b"{") => {}
            b"input" | b"input_b64" => {
                return Err(
                    "--failed saved this line as unparsable input: correct the text in its \
                     \"input\" field and produce that instead"
                        .into(),
                );
            }
            b"value_size" => {
                return Err(
                    "the dump has no values, because rpk's meta-only option was set".to_owned()
                );
            }
            _ => {
                return Err(format!(
                    "unknown field `{}`; to send each JSON document as a value, use --input json \
                     instead of -J",
                    excerpt(name)
                ));
            }
        }
    }

    // kcat writes binary data into strings unchanged.
    if !is_kcat && str::from_utf8(document).is_err() {
        return Err(NOT_UTF8.to_owned());
    }
    Ok((!is_control).then_some(record))
}

pub(super) fn read_headers<'a>(
    headers: &mut Vec<InputHeader<'a>>,
    list: &'a [u8],
) -> Result<(), String> {
    if !matches!(list.first(), Some(b'[' | b'{' | b'n')) {
        return Err("headers must be an array or an object".to_owned());
    }
    let mut items = json::children(list);
    while let Some(item) = items.next() {
        let mut name = None;
        let mut value = None;
        if item.starts_with(b"\"") {
            // Names and values alternate, in an array (kcat) or an object (kafkactl).
            name = content(b"headers", item)?;
            let next = items.next().ok_or("missing header value")?;
            value = content(b"headers", next)?;
        } else if item.starts_with(b"{") {
            for (field, json) in json::members(item) {
                match &*field {
                    b"name" | b"key" => set(&mut name, "header name", content(&field, json)?)?,
                    b"value" => set(&mut value, "header value", content(&field, json)?)?,
                    // The capitalized fields are kaf's.
                    b"name_b64" | b"Key" => set(&mut name, "header name", base64(&field, json)?)?,
                    b"value_b64" | b"Value" => {
                        set(&mut value, "header value", base64(&field, json)?)?
                    }
                    _ => {
                        return Err(format!(
                            "unknown header field `{}`, expected `name` and `value`",
                            excerpt(&field)
                        ));
                    }
                }
            }
        }
        headers.push((name.ok_or("missing header name")?, value));
    }
    Ok(())
}

fn set<T>(slot: &mut Option<T>, what: &str, value: Option<T>) -> Result<(), String> {
    let Some(value) = value else { return Ok(()) };
    if slot.is_some() {
        return Err(format!("more than one field sets the {what}"));
    }
    *slot = Some(value);
    Ok(())
}

fn content<'a>(name: &[u8], value: &'a [u8]) -> Result<Option<Cow<'a, [u8]>>, String> {
    json::content(value).map_err(|error| format!("{}: {error}", excerpt(name)))
}

fn base64<'a>(name: &[u8], value: &[u8]) -> Result<Option<Cow<'a, [u8]>>, String> {
    let decoded = content(name, value)?.map(|text| STANDARD.decode(text).map(Cow::Owned));
    decoded.transpose().map_err(|error| format!("{}: invalid base64: {error}", excerpt(name)))
}

fn text<'a>(name: &[u8], value: &'a [u8]) -> Result<Option<Cow<'a, str>>, String> {
    Ok(content(name, value)?.map(|bytes| match bytes {
        Cow::Borrowed(bytes) => String::from_utf8_lossy(bytes),
        Cow::Owned(bytes) => Cow::Owned(String::from_utf8_lossy(&bytes).into_owned()),
    }))
}

fn partition(text: &str) -> Result<i32, String> {
    let number = text.strip_suffix(".0").unwrap_or(text).parse().ok();
    number
        .filter(|partition| *partition >= 0)
        .ok_or_else(|| format!("invalid partition {}", excerpt(text.as_bytes())))
}

fn timestamp(text: &str) -> Result<i64, String> {
    let ms = if text == GO_ZERO_TIME {
        Some(-1)
    } else {
        text.strip_suffix(".0").unwrap_or(text).parse().ok()
    };
    let invalid = || {
        format!(
            "invalid timestamp '{}': expected epoch milliseconds or RFC 3339",
            excerpt(text.as_bytes())
        )
    };
    check_timestamp(ms.or_else(|| parse_record_date(text)).ok_or_else(invalid)?)
}
