//! `GET /topics/T/records`: the lines of `klog consume -J`, without a consumer instance.

mod cursor;
mod output;
mod query;
mod scan;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Extension, Router};
use futures_util::{StreamExt as _, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};

use super::caller::Caller;
use super::error::{Code, Result};
use super::media;
use crate::records::time::now_ms;
use crate::tools::read::scan::ScanLimit;
use cursor::Cursor;
use output::{END_ID, Framing, Output};
use query::Query;
use scan::Tail;

const EVENT_STREAM: &str = "text/event-stream";
/// The tails at one time. Each has a thread.
const TAILS_MAX: usize = 256;
/// The tails with an expression at one time. Each also has a process.
const EXPRESSIONS_MAX: usize = 16;
/// After this time the response starts without a first chunk.
const FIRST_CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// A scan needs a deadline, but a tail has none.
const DURATION_MAX: Duration = Duration::from_secs(20 * 365 * 24 * 3600);

#[derive(Clone)]
struct Slots {
    tails: Arc<Semaphore>,
    expressions: Arc<Semaphore>,
}

pub fn routes() -> Router {
    let slots = Slots {
        tails: Arc::new(Semaphore::new(TAILS_MAX)),
        expressions: Arc::new(Semaphore::new(EXPRESSIONS_MAX)),
    };
    Router::new().route("/topics/{topic}/records", get(tail)).with_state(slots)
}

async fn tail(
    State(slots): State<Slots>,
    Extension(caller): Extension<Arc<Caller>>,
    Path(topic): Path<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response> {
    let has_ids =
        media::accepted(&headers).any(|accepted| accepted.eq_ignore_ascii_case(EVENT_STREAM));
    let framing = if has_ids { Framing::Events } else { Framing::Lines };
    let last_id = headers.get("last-event-id").map(|id| String::from_utf8_lossy(id.as_bytes()));
    let resumed = match last_id.as_deref() {
        None | Some("") => None,
        Some(END_ID) => return Ok(StatusCode::NO_CONTENT.into_response()),
        Some(id) => Some(Cursor::parse(id).ok_or_else(|| {
            Code::BAD_REQUEST.with("Last-Event-ID is not the id of an event of this route")
        })?),
    };
    let is_resumed = resumed.is_some();
    let cursor = resumed.unwrap_or_else(|| Cursor::new(now_ms()));
    let query = Query::parse(&caller, &topic, &uri, cursor.now_ms)?;

    let (sender, mut receiver) = mpsc::channel(2);
    let first = match slots.take(&query) {
        Ok(permits) => {
            tokio::task::spawn_blocking(move || {
                let limit = ScanLimit::new(&sender, Instant::now() + DURATION_MAX);
                let mut output = Output::new(framing, cursor, query.count, sender);
                let tail = Tail {
                    caller: &caller,
                    query: &query,
                    output: &mut output,
                    limit: &limit,
                    has_ids,
                    is_resumed,
                };
                let outcome = tail.run();
                output.finish(outcome);
                drop(permits);
            });
            timeout(FIRST_CHUNK_TIMEOUT, receiver.recv()).await.unwrap_or_default()
        }
        Err(error) => {
            drop(sender);
            Some(Err(error))
        }
    };
    // After any status but 200, a browser does not connect again.
    if let Some(Err(error)) = &first
        && !(has_ids && is_resumed && output::is_temporary(error))
    {
        return Err(error.clone());
    }
    let chunks =
        stream::iter(first).chain(stream::poll_fn(move |context| receiver.poll_recv(context)));
    let body = Body::from_stream(chunks.flat_map(move |chunk| frames(framing, chunk)));
    Ok(media::bytes(if has_ids { EVENT_STREAM } else { media::NDJSON }, body))
}

impl Slots {
    fn take(&self, query: &Query) -> Result<(OwnedSemaphorePermit, Option<OwnedSemaphorePermit>)> {
        let take = |slots: &Arc<Semaphore>, max: usize, what: &str| {
            let permit = Arc::clone(slots).try_acquire_owned();
            permit.map_err(|_| Code::TOO_MANY.with(format!("{max} {what} are running already")))
        };
        let tail = take(&self.tails, TAILS_MAX, "tails")?;
        if !query.search.is_expression() {
            return Ok((tail, None));
        }
        Ok((tail, Some(take(&self.expressions, EXPRESSIONS_MAX, "tails with 'where'")?)))
    }
}

/// Turns an error into a last chunk. Lines then end without the end of the body, so that no client
/// takes them for complete.
fn frames(
    framing: Framing,
    chunk: Result<Vec<u8>>,
) -> stream::BoxStream<'static, io::Result<Vec<u8>>> {
    let error = match chunk {
        Ok(bytes) => return stream::iter([Ok(bytes)]).boxed(),
        Err(error) => error,
    };
    let last = stream::iter([Ok(output::failure(framing, &error))]);
    if framing == Framing::Events {
        return last.boxed();
    }
    let abort = async move {
        // The server sends what it has buffered only when the body makes it wait.
        tokio::task::yield_now().await;
        Err(io::Error::other(error.message))
    };
    last.chain(stream::once(abort)).boxed()
}
