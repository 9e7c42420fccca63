//! Reads the path, the query and the body of a request.

use std::str::FromStr;
use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::http::{HeaderMap, Uri, header};
use bytes::Bytes;
use futures_util::StreamExt as _;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use tokio::sync::OwnedSemaphorePermit;

use super::caller::Caller;
use super::error::{Code, RestError, Result};
use super::limits::{BODY_BYTES_MAX, BODY_TIMEOUT, BUFFERED_BYTES_MAX, RECORDS_MAX};
use crate::types::{PartitionIndex, TopicName};

pub const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The parameters of a query.
pub struct Params(Vec<(String, String)>);

impl Params {
    /// Fails for a name that is not `known`, since a misspelled one would silently have no effect.
    pub fn parse(uri: &Uri, known: &[&str]) -> Result<Params> {
        let query = uri.query().unwrap_or_default();
        if percent_encoding::percent_decode_str(query).decode_utf8().is_err() {
            return Err(Code::BAD_REQUEST.with("the query is not valid UTF-8"));
        }
        let pairs = Vec::from_iter(form_urlencoded::parse(query.as_bytes()).into_owned());
        if let Some((name, _)) = pairs.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            let message = format!("unknown parameter '{name}': expected {}", known.join(", "));
            return Err(Code::BAD_REQUEST.with(message));
        }
        Ok(Params(pairs))
    }

    /// Returns the last value of a parameter.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let invalid = || format!("invalid {name} '{text}': expected a whole number in its range");
        text.parse().map(Some).map_err(|_| Code::BAD_REQUEST.with(invalid()))
    }

    /// A name without a value is true.
    pub fn switch(&self, name: &str) -> Result<bool> {
        match self.text(name) {
            None | Some("false" | "False" | "0") => Ok(false),
            Some("" | "true" | "True" | "1") => Ok(true),
            Some(text) => {
                let message = format!("invalid {name} '{text}': expected true or false");
                Err(Code::BAD_REQUEST.with(message))
            }
        }
    }
}

/// Received bytes, which count towards [`BUFFERED_BYTES_MAX`] until they are dropped.
#[derive(Default)]
pub struct Buffer {
    bytes: Vec<u8>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Buffer {
    /// Bytes count only once they have arrived, so a declared length reserves nothing.
    pub fn push(&mut self, caller: &Caller, bytes: &[u8]) -> Result<()> {
        if self.bytes.len() + bytes.len() > BODY_BYTES_MAX {
            return Err(too_large());
        }
        let budget = Arc::clone(&caller.proxy.buffered);
        let Ok(permit) = budget.try_acquire_many_owned(bytes.len() as u32) else {
            let mib = BUFFERED_BYTES_MAX >> 20;
            let message = format!("requests of {mib} MiB are in progress, which is the limit");
            return Err(Code::TOO_MANY.with(message));
        };
        match &mut self.permit {
            Some(held) => held.merge(permit),
            None => self.permit = Some(permit),
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

pub async fn read_body(caller: &Caller, body: Body) -> Result<Bytes> {
    if body.size_hint().lower() > BODY_BYTES_MAX as u64 {
        return Err(too_large());
    }
    let mut buffer = Buffer::default();
    let mut chunks = body.into_data_stream();
    loop {
        let Ok(chunk) = tokio::time::timeout(BODY_TIMEOUT, chunks.next()).await else {
            let message = format!("the body paused for {} s", BODY_TIMEOUT.as_secs());
            return Err(Code::REQUEST_TIMEOUT.with(message));
        };
        let Some(chunk) = chunk else { return Ok(Bytes::from_owner(buffer)) };
        buffer.push(caller, &chunk.map_err(incomplete)?)?;
    }
}

/// Fails for a compressed body, whose bytes are not those that the sender wants to store.
pub fn require_uncompressed(headers: &HeaderMap) -> Result<()> {
    if headers.get(header::CONTENT_ENCODING).is_some_and(|encoding| encoding != "identity") {
        let message = "Content-Encoding is not supported: send the body uncompressed";
        return Err(Code::UNSUPPORTED_MEDIA_TYPE.with(message));
    }
    Ok(())
}

pub fn parse_json<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    let bytes = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes);
    serde_json::from_slice(bytes).map_err(|error| {
        let code = if error.is_data() { Code::UNPROCESSABLE } else { Code::BAD_REQUEST };
        code.with(format!("invalid request body: {error}"))
    })
}

/// Deserializes a whole number that may be in quotes, which Confluent's proxy allows.
pub fn integer<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    input: D,
) -> std::result::Result<T, D::Error> {
    let json = <&'de RawValue>::deserialize(input)?.get();
    serde_json::from_str(json.trim_matches('"')).map_err(|_| {
        D::Error::custom(format!("expected a whole number in its range, found {json:.40}"))
    })
}

pub fn topic(name: &str) -> Result<TopicName> {
    TopicName::new(name).map_err(|error| Code::BAD_REQUEST.with(error))
}

pub fn partition(text: &str) -> Result<PartitionIndex> {
    let index = text.parse().ok().and_then(PartitionIndex::new);
    index.ok_or_else(|| Code::UNKNOWN_PARTITION.with(format!("'{text}' is not a partition number")))
}

pub fn incomplete(error: axum::Error) -> RestError {
    Code::BAD_REQUEST.with(format!("the body is incomplete: {error}"))
}

pub fn too_many_records() -> RestError {
    Code::TOO_LARGE.with(format!("a request may have {RECORDS_MAX} records: send fewer at a time"))
}

fn too_large() -> RestError {
    let mib = BODY_BYTES_MAX >> 20;
    Code::TOO_LARGE.with(format!("a body may have {mib} MiB: send fewer records at a time"))
}
