//! `POST /topics/T`: v2 bodies and plain bodies, and the response with an outcome for each record.

pub mod embedded;
mod plain;
mod v2;

use std::sync::Arc;

use axum::extract::{Path, Request};
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::post;
use axum::{Extension, Router};
use serde::Serialize;

use super::caller::Caller;
use super::error::{Code, RestError, Result};
use super::media::{self, Format};
use super::writer::{self, Batch, Outcome};
use super::{request, schemas};
use crate::types::{PartitionIndex, TopicName};
use plain::PlainRequest;

/// The start of all of Confluent's media types.
const VENDOR_PREFIX: &str = "application/vnd.kafka";

/// The records of a request, and the ids of the schemas of its keys and values.
type Parsed = (Batch, [Option<i32>; 2]);

#[derive(Serialize)]
struct ProduceResponse<'a> {
    offsets: Vec<RecordResult<'a>>,
    key_schema_id: Option<i32>,
    value_schema_id: Option<i32>,
    /// The error that has set the status, if one has.
    #[serde(flatten)]
    error: Option<&'a RestError>,
}

#[derive(Default, Serialize)]
struct RecordResult<'a> {
    partition: Option<i32>,
    offset: Option<i64>,
    error_code: Option<Code>,
    error: Option<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    may_be_stored: bool,
}

pub fn routes() -> Router {
    Router::new()
        .route("/topics/{topic}", post(to_topic))
        .route("/topics/{topic}/partitions/{partition}", post(to_partition))
}

async fn to_topic(
    Extension(caller): Extension<Arc<Caller>>,
    Path(topic): Path<String>,
    request: Request,
) -> Result<Response> {
    produce(caller, request::topic(&topic)?, None, request).await
}

async fn to_partition(
    Extension(caller): Extension<Arc<Caller>>,
    Path((topic, partition)): Path<(String, String)>,
    request: Request,
) -> Result<Response> {
    produce(caller, request::topic(&topic)?, Some(request::partition(&partition)?), request).await
}

async fn produce(
    caller: Arc<Caller>,
    topic: TopicName,
    partition: Option<PartitionIndex>,
    request: Request,
) -> Result<Response> {
    caller.require_writable()?;
    let (parts, body) = request.into_parts();
    request::require_uncompressed(&parts.headers)?;
    let format = v2_format(media::content_type(&parts.headers))?;
    let plain = PlainRequest::parse(&parts, format, partition)?;
    let body = request::read_body(&caller, body).await?;

    let needs_schema = plain.needs_schema() || format.and_then(Format::schema_type).is_some();
    let parse = {
        let caller = Arc::clone(&caller);
        let topic = topic.clone();
        let body = body.clone();
        move || match format {
            Some(format) => v2::parse(&caller, &topic, format, &body),
            None => plain.records(&caller, &topic, &body),
        }
    };
    let (mut batch, schema_ids) =
        if needs_schema { schemas::blocking(parse).await? } else { parse()? };
    for record in &mut batch.records {
        record.partition = partition.or(record.partition);
    }

    let outcomes = writer::submit(&caller.writers, &topic, batch)?.outcomes().await?;
    // Until now, the body has counted for the records that were decoded from it.
    drop(body);
    Ok(respond(&outcomes, schema_ids, format))
}

/// Returns `None` for a plain body.
fn v2_format(content_type: &str) -> Result<Option<Format>> {
    let start = content_type.get(..VENDOR_PREFIX.len());
    if !start.is_some_and(|start| start.eq_ignore_ascii_case(VENDOR_PREFIX)) {
        return Ok(None);
    }
    if content_type.eq_ignore_ascii_case(media::V2) {
        return Ok(Some(Format::Binary));
    }
    // As a plain body, the envelope would be stored instead of its records.
    let unknown = || {
        let known = Format::ALL.map(Format::media_type).join(", ");
        Code::UNSUPPORTED_MEDIA_TYPE
            .with(format!("unknown type '{content_type}': expected {known}"))
    };
    Format::of_media_type(content_type).map(Some).ok_or_else(unknown)
}

/// v2 has the status 200 unless access is denied, as its clients expect. The sender of a plain body
/// may look only at the status, so any failure sets it.
fn respond(
    outcomes: &[Outcome],
    [key_schema_id, value_schema_id]: [Option<i32>; 2],
    format: Option<Format>,
) -> Response {
    let is_denial = |code| matches!(code, Code::DENIED | Code::UNAUTHENTICATED);
    let failures = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
    let decisive = failures.filter(|it| format.is_none() || is_denial(it.error.code));
    let error = decisive.max_by_key(|it| it.may_be_stored).map(|it| &it.error);

    let offsets = outcomes.iter().map(|outcome| match outcome {
        Ok((partition, stored)) => RecordResult {
            partition: Some(partition.get()),
            offset: stored.base_offset.map(|offset| offset.get()),
            ..RecordResult::default()
        },
        Err(failure) => RecordResult {
            error_code: Some(match failure.error.code {
                code if is_denial(code) || code == Code::KAFKA_RETRIABLE => code,
                _ => Code::KAFKA,
            }),
            error: Some(&failure.error.message),
            may_be_stored: failure.may_be_stored,
            ..RecordResult::default()
        },
    });
    let body =
        ProduceResponse { offsets: offsets.collect(), key_schema_id, value_schema_id, error };
    let mut response = media::json(if format.is_some() { media::V2 } else { media::JSON }, &body);
    *response.status_mut() = error.map_or(StatusCode::OK, |error| error.code.status());
    response
}
