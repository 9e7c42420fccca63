//! The media types of requests and responses.

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;

use crate::schema::SchemaType;

pub const JSON: &str = "application/json";
pub const NDJSON: &str = "application/x-ndjson";
/// The type of a v2 body that has no records.
pub const V2: &str = "application/vnd.kafka.v2+json";

/// How v2 embeds keys and values in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Binary,
    Json,
    Avro,
    Protobuf,
    JsonSchema,
}

impl Format {
    pub const ALL: [Format; 5] =
        [Format::Binary, Format::Json, Format::Avro, Format::Protobuf, Format::JsonSchema];

    /// Ignores case.
    pub fn of_name(name: &str) -> Option<Format> {
        Format::ALL.into_iter().find(|format| format.name().eq_ignore_ascii_case(name))
    }

    /// Takes a type without parameters, and ignores case.
    pub fn of_media_type(essence: &str) -> Option<Format> {
        Format::ALL.into_iter().find(|format| format.media_type().eq_ignore_ascii_case(essence))
    }

    pub fn name(self) -> &'static str {
        match self {
            Format::Binary => "binary",
            Format::Json => "json",
            Format::Avro => "avro",
            Format::Protobuf => "protobuf",
            Format::JsonSchema => "jsonschema",
        }
    }

    pub fn media_type(self) -> &'static str {
        match self {
            Format::Binary => "application/vnd.kafka.binary.v2+json",
            Format::Json => "application/vnd.kafka.json.v2+json",
            Format::Avro => "application/vnd.kafka.avro.v2+json",
            Format::Protobuf => "application/vnd.kafka.protobuf.v2+json",
            Format::JsonSchema => "application/vnd.kafka.jsonschema.v2+json",
        }
    }

    /// Returns `None` for a format that needs no registry.
    pub fn schema_type(self) -> Option<SchemaType> {
        match self {
            Format::Binary | Format::Json => None,
            Format::Avro => Some(SchemaType::Avro),
            Format::Protobuf => Some(SchemaType::Protobuf),
            Format::JsonSchema => Some(SchemaType::Json),
        }
    }
}

/// Returns the request's `Content-Type` without parameters, or an empty string.
pub fn content_type(headers: &HeaderMap) -> &str {
    essence(headers.get(header::CONTENT_TYPE).and_then(|it| it.to_str().ok()).unwrap_or_default())
}

/// Returns whether the request's body is NDJSON, which goes by several names.
pub fn has_json_lines(headers: &HeaderMap) -> bool {
    let names = [
        NDJSON,
        "application/ndjson",
        "application/jsonl",
        "application/jsonlines",
        "application/x-jsonlines",
    ];
    names.iter().any(|name| name.eq_ignore_ascii_case(content_type(headers)))
}

/// Returns the types in `Accept`, without parameters.
pub fn accepted(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let lists = headers.get_all(header::ACCEPT).into_iter().filter_map(|it| it.to_str().ok());
    lists.flat_map(|list| list.split(',')).map(essence)
}

/// Returns a 200 response.
pub fn json(media_type: &'static str, body: &impl Serialize) -> Response {
    match serde_json::to_vec(body) {
        Ok(body) => bytes(media_type, body),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// Returns a 200 response with a body that is already encoded, or is a stream.
pub fn bytes(media_type: &'static str, body: impl Into<axum::body::Body>) -> Response {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

fn essence(media_type: &str) -> &str {
    media_type.split(';').next().unwrap_or_default().trim()
}
