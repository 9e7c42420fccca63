//! The v3 produce route: concatenated records in, and a delivery report for each out, in order.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody as _};
use axum::extract::Request;
use axum::http::header;
use axum::response::Response;
use bytes::Bytes;
use futures_util::StreamExt as _;
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::record::{DataReport, Record, Summary};
use super::splitter::Splitter;
use super::{Scope, with_v3_code};
use crate::rest::caller::Caller;
use crate::rest::error::{Code, Result};
use crate::rest::limits::{BODY_TIMEOUT, PRODUCE_STREAMS_MAX, RECORDS_MAX};
use crate::rest::writer::{self, PendingWrite};
use crate::rest::{media, request, schemas};
use crate::types::TopicName;

/// A stream is not read while this many of its records, or this many bytes, await their reports.
const WINDOW_RECORDS: usize = 1024;
const WINDOW_BYTES: usize = 1 << 20;
/// A stream without input for this long ends, so that a vanished sender frees its slot.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The topic that a request writes to.
#[derive(Clone)]
struct Destination {
    caller: Arc<Caller>,
    cluster_id: Arc<str>,
    topic: TopicName,
}

/// A record that is queued, with the text that it was parsed from. That counts as buffered.
type Submitted = Result<(PendingWrite, Summary, Bytes)>;

#[derive(Serialize)]
struct DeliveryReport<'a> {
    error_code: u32,
    cluster_id: &'a str,
    topic_name: &'a str,
    partition_id: i32,
    offset: i64,
    timestamp: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<DataReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<DataReport>,
}

pub(super) async fn produce(scope: Scope, request: Request) -> Result<Response> {
    scope.caller.require_writable()?;
    request::require_uncompressed(request.headers())?;
    let topic = scope.topic_name()?;
    let to = Destination { caller: scope.caller, cluster_id: scope.id.into(), topic };
    let expects_continue = request.headers().contains_key(header::EXPECT);
    let body = request.into_body();
    // A client that declares a length may read nothing until it has sent everything.
    if body.size_hint().exact().is_some() {
        return produce_all(to, body).await;
    }

    let Ok(slot) = Arc::clone(&to.caller.proxy.produce_streams).try_acquire_owned() else {
        let message = format!("{PRODUCE_STREAMS_MAX} produce streams are open, which is the limit");
        return Err(Code::TOO_MANY.with(message));
    };
    let mut chunks = body.into_data_stream();
    let mut first = Bytes::new();
    // The first read sends "100 Continue", which must precede the response.
    if expects_continue && let Ok(Some(chunk)) = timeout(BODY_TIMEOUT, chunks.next()).await {
        first = chunk.map_err(request::incomplete)?;
    }
    let (sender, receiver) = mpsc::channel(WINDOW_RECORDS);
    let reader = to.clone();
    tokio::spawn(async move {
        if let Err(error) = reader.read_stream(first, chunks, &sender).await {
            let _ = sender.send((Err(error), None)).await;
        }
        drop(slot);
    });
    let reports = futures_util::stream::unfold((to, receiver), |(to, mut receiver)| async move {
        let (submitted, _window) = receiver.recv().await?;
        let report = to.report(submitted).await;
        Some((Ok::<_, Infallible>(report), (to, receiver)))
    });
    Ok(media::bytes(media::JSON, Body::from_stream(reports)))
}

async fn produce_all(to: Destination, body: Body) -> Result<Response> {
    let mut body = request::read_body(&to.caller, body).await?;
    let mut splitter = Splitter::default();
    let mut objects = Vec::new();
    while let Some(object) = splitter.next_object(&to.caller, &mut body)? {
        if objects.len() == RECORDS_MAX {
            return Err(request::too_many_records());
        }
        objects.push(object);
    }
    splitter.finish()?;
    drop(body);
    if objects.is_empty() {
        return Err(Code::BAD_REQUEST.with("the body has no record"));
    }

    let mut submitted = Vec::with_capacity(objects.len());
    for object in objects {
        submitted.push(to.submit(object).await);
    }
    let mut reports = Vec::new();
    for record in submitted {
        reports.extend(to.report(record).await);
    }
    Ok(media::bytes(media::JSON, reports))
}

impl Destination {
    async fn read_stream(
        &self,
        mut chunk: Bytes,
        mut chunks: BodyDataStream,
        sender: &mpsc::Sender<(Submitted, Option<OwnedSemaphorePermit>)>,
    ) -> Result<()> {
        let mut stopping = self.caller.proxy.stopping();
        let mut splitter = Splitter::default();
        let window = Arc::new(Semaphore::new(WINDOW_BYTES));
        loop {
            while let Some(object) = splitter.next_object(&self.caller, &mut chunk)? {
                let share = object.len().min(WINDOW_BYTES) as u32;
                let share = Arc::clone(&window).acquire_many_owned(share).await.ok();
                let Ok(place) = sender.reserve().await else { return Ok(()) };
                place.send((self.submit(object).await, share));
            }
            let next = tokio::select! {
                next = timeout(STREAM_IDLE_TIMEOUT, chunks.next()) => next,
                () = sender.closed() => return Ok(()),
                _ = stopping.wait_for(|is_stopping| *is_stopping) => {
                    return Err(Code::UNAVAILABLE.with("the proxy is stopping, and reads no more records"));
                }
            };
            chunk = match next {
                Ok(Some(chunk)) => chunk.map_err(request::incomplete)?,
                Ok(None) => return splitter.finish(),
                Err(_) => {
                    let message =
                        format!("the stream was idle for {} s", STREAM_IDLE_TIMEOUT.as_secs());
                    return Err(Code::REQUEST_TIMEOUT.with(message));
                }
            };
        }
    }

    async fn submit(&self, object: Bytes) -> Submitted {
        let record = request::parse_json::<Record>(&object)?;
        let (batch, summary) = if record.needs_schema() {
            let to = self.clone();
            let text = object.clone();
            schemas::blocking(move || {
                request::parse_json::<Record>(&text)?.encode(&to.caller, &to.topic, &text)
            })
            .await?
        } else {
            record.encode(&self.caller, &self.topic, &object)?
        };
        Ok((writer::submit(&self.caller.writers, &self.topic, batch)?, summary, object))
    }

    /// Waits for a record's outcome, and returns its line.
    async fn report(&self, submitted: Submitted) -> Vec<u8> {
        let line = match self.delivery(submitted).await {
            Ok(report) => serde_json::to_vec(&report),
            Err(error) => serde_json::to_vec(&with_v3_code(error)),
        };
        let mut line = line.expect("a report has only strings and numbers");
        line.extend(b"\r\n");
        line
    }

    async fn delivery(&self, submitted: Submitted) -> Result<DeliveryReport<'_>> {
        let (pending, Summary { timestamp, key, value }, _text) = submitted?;
        let outcome = pending.outcomes().await?.pop().expect("each record has an outcome");
        let (partition, stored) = outcome.map_err(|failure| failure.error.clone())?;
        let time = jiff::Timestamp::from_millisecond(stored.append_time.unwrap_or(timestamp).0);
        Ok(DeliveryReport {
            error_code: 200,
            cluster_id: &self.cluster_id,
            topic_name: self.topic.as_str(),
            partition_id: partition.get(),
            offset: stored.base_offset.map_or(-1, |offset| offset.get()),
            timestamp: time.ok().map(|time| time.to_string()),
            key,
            value,
        })
    }
}
