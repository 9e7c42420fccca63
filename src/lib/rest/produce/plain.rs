//! Turns a body that is not in a v2 format into one record, or into one for each line.

use axum::http::request::Parts;
use bytes::Bytes;
use encoding_rs::Encoding;
use serde_json::value::RawValue;

use super::Parsed;
use crate::registry::serdes::RecordPart;
use crate::rest::caller::Caller;
use crate::rest::error::{Code, Result};
use crate::rest::limits::{BODY_BYTES_MAX, RECORDS_MAX};
use crate::rest::media::{self, Format};
use crate::rest::request::{self, Params};
use crate::rest::schemas::{self, SchemaRef};
use crate::rest::writer::{Batch, Draft};
use crate::schema::Scalars;
use crate::types::{PartitionIndex, TopicName};

const PARAMS: [&str; 5] = ["key", "partition", "header", "copy_header", "value_schema"];
/// The `value_schema` that stores the body as it is, whatever the topic's other records are.
const RAW: &str = "raw";

/// The options from the query and the HTTP headers.
#[derive(Default)]
pub struct PlainRequest {
    has_lines: bool,
    key: Option<Bytes>,
    partition: Option<PartitionIndex>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    value_schema: Option<String>,
}

impl PlainRequest {
    /// With a v2 format, only checks that the query asks for nothing that would be ignored.
    pub fn parse(
        parts: &Parts,
        format: Option<Format>,
        path_partition: Option<PartitionIndex>,
    ) -> Result<PlainRequest> {
        if format.is_some() {
            let mut query =
                form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
            let Some((name, _)) = query.find(|(name, _)| PARAMS.contains(&&**name)) else {
                return Ok(PlainRequest::default());
            };
            let message =
                format!("the parameter '{name}' is for plain bodies, not for a v2 format");
            return Err(Code::BAD_REQUEST.with(message));
        }

        let params = Params::parse(&parts.uri, &PARAMS)?;
        let partition = params.text("partition").map(request::partition).transpose()?;
        if partition.zip(path_partition).is_some_and(|(query, path)| query != path) {
            return Err(Code::BAD_REQUEST.with("the path and the query name different partitions"));
        }
        let mut headers = Vec::new();
        for header in params.all("header") {
            let invalid = || format!("invalid header '{header}': expected NAME=VALUE");
            let (name, value) =
                header.split_once('=').ok_or_else(|| Code::BAD_REQUEST.with(invalid()))?;
            headers.push((name.into(), Some(value.into())));
        }
        let mut size = 0;
        for name in params.all("copy_header") {
            for value in parts.headers.get_all(name) {
                size += value.len();
                headers.push((name.into(), Some(value.as_bytes().into())));
                check_size(size)?;
            }
        }
        Ok(PlainRequest {
            has_lines: media::has_json_lines(&parts.headers),
            key: params.text("key").map(|key| Bytes::copy_from_slice(key.as_bytes())),
            partition,
            headers,
            value_schema: params.text("value_schema").map(str::to_owned),
        })
    }

    pub fn needs_schema(&self) -> bool {
        self.value_schema.as_deref().is_some_and(|selector| selector != RAW)
    }

    /// Blocks if it needs a schema.
    pub fn records(self, caller: &Caller, topic: &TopicName, body: &Bytes) -> Result<Parsed> {
        let is_raw = self.value_schema.as_deref() == Some(RAW);
        let mut values = if self.has_lines { lines(body, is_raw)? } else { vec![body.clone()] };
        // Each record gets a copy of the key and the headers.
        let headers = self.headers.iter();
        let header_bytes: usize =
            headers.map(|(name, value)| 2 + name.len() + value.as_ref().map_or(0, Vec::len)).sum();
        check_size(values.len() * (header_bytes + self.key.as_ref().map_or(0, Bytes::len)))?;

        let mut schema_id = None;
        if let Some(selector) = self.value_schema.as_deref().filter(|_| self.needs_schema()) {
            let subject = RecordPart::Value.subject(topic.as_str());
            let schema =
                schemas::resolve(&caller.schemas, &subject, SchemaRef::Selector(selector))?;
            for (value, number) in values.iter_mut().zip(1..) {
                let json = value.strip_prefix(request::BYTE_ORDER_MARK).unwrap_or(value);
                let encoded = schema.encode(json, Scalars::Typed);
                *value = encoded.map_err(|error| error.within(format!("record {number}")))?;
            }
            schema_id = Some(schema.id);
        }

        let draft = |value| Draft {
            key: self.key.clone(),
            value: Some(value),
            partition: self.partition,
            timestamp: None,
        };
        let records = values.into_iter().map(draft).collect();
        let names_format = self.value_schema.is_some();
        Ok((Batch { records, headers: self.headers, names_format }, [None, schema_id]))
    }
}

/// Returns the lines that are not blank, in UTF-8 and without their endings. Each must be JSON,
/// unless `is_raw`.
fn lines(body: &Bytes, is_raw: bool) -> Result<Vec<Bytes>> {
    let text = match Encoding::for_bom(body) {
        None => body.clone(),
        Some((encoding, mark_len)) if encoding == encoding_rs::UTF_8 => body.slice(mark_len..),
        Some((encoding, mark_len)) => {
            let decoded =
                encoding.decode_without_bom_handling_and_without_replacement(&body[mark_len..]);
            let invalid =
                || Code::BAD_REQUEST.with("the body starts as UTF-16, but is not valid UTF-16");
            decoded.ok_or_else(invalid)?.into_owned().into()
        }
    };

    let mut lines = Vec::new();
    let mut start = 0;
    for (end, number) in memchr::memchr_iter(b'\n', &text).chain([text.len()]).zip(1_usize..) {
        let line = &text[start..end];
        start = end + 1;
        if line.trim_ascii_start().is_empty() {
            continue;
        }
        if lines.len() == RECORDS_MAX {
            return Err(request::too_many_records());
        }
        if !is_raw && let Err(error) = serde_json::from_slice::<&RawValue>(line) {
            return Err(Code::BAD_REQUEST.with(format!(
                "line {number} is not one JSON value (see column {}); curl's -d joins the lines, \
                 unlike its option data-binary; to store lines of any text, add ?value_schema={RAW}",
                error.column()
            )));
        }
        lines.push(text.slice_ref(line.strip_suffix(b"\r").unwrap_or(line)));
    }
    Ok(lines)
}

fn check_size(bytes_len: usize) -> Result<()> {
    if bytes_len > BODY_BYTES_MAX {
        let mib = BODY_BYTES_MAX >> 20;
        let message =
            format!("the keys and headers of a request's records may have {mib} MiB in all");
        return Err(Code::TOO_LARGE.with(message));
    }
    Ok(())
}
