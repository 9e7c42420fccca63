//! Runs a scan on a blocking thread, and streams its output to the browser.

pub mod formats;
pub mod query;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::StreamExt;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Console;
use super::error::{PageError, Result};
use crate::client::Consumer;
use crate::records::offset_expr::OffsetExpr;
use crate::tools::Silent;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::OwnedRecord;
use crate::tools::read::pipeline::{Need, Needs, OnError};
use crate::tools::read::scan::{ScanLimit, ScanParams, Scanner, for_each_view, next_records};
use crate::tools::read::source::{Ranges, Source};
use crate::types::{Offset, TopicName, TopicPartition};
use query::RecordQuery;

/// The limit on concurrent searches, live tails and exports.
pub const SCANS_MAX: usize = 8;
const SLOT_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time the response starts without a first chunk.
const FIRST_CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// The last offsets of a partition may be transaction markers or tombstones.
const RECENT_OFFSETS: u64 = 10;

/// A scan's connection to its HTTP response.
pub struct Output {
    sender: mpsc::Sender<Result<Vec<u8>>>,
    limit: ScanLimit,
}

impl Output {
    /// Blocks on a future. Fails if the browser has disconnected or the deadline has passed.
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        Ok(self.limit.wait(future)?)
    }

    /// Returns an output whose waits go on after the browser has disconnected.
    pub fn detached(&self) -> Output {
        Output { sender: self.sender.clone(), limit: self.limit.detached() }
    }

    /// Blocks while the browser is slow. The HTTP server closes a connection that stalls.
    pub fn send(&self, chunk: Vec<u8>) -> Result<()> {
        self.sender.blocking_send(Ok(chunk)).map_err(PageError::internal)
    }
}

/// Starts a scan and returns its output. An error before the first chunk is returned. A later one
/// aborts the response.
pub async fn spawn(
    console: &Console,
    limit: Duration,
    scan: impl FnOnce(&Output) -> Result<()> + Send + 'static,
) -> Result<Body> {
    let slot = tokio::time::timeout(SLOT_TIMEOUT, Arc::clone(&console.scans).acquire_owned())
        .await
        .map_err(|_| {
            PageError::unavailable(
                "The console is busy",
                format!(
                    "{SCANS_MAX} scans are already running: stop a search, live tail or export"
                ),
            )
        })?;
    let (sender, mut receiver) = mpsc::channel(2);
    tokio::task::spawn_blocking(move || {
        let limit = ScanLimit::new(&sender, Instant::now() + limit);
        let output = Output { sender, limit };
        if let Err(error) = scan(&output) {
            let _ = output.sender.blocking_send(Err(error));
        }
        drop(slot);
    });

    let first = tokio::time::timeout(FIRST_CHUNK_TIMEOUT, receiver.recv())
        .await
        .unwrap_or_default()
        .transpose()?
        .map(Ok);
    let chunks = futures_util::stream::iter(first)
        .chain(futures_util::stream::poll_fn(move |context| receiver.poll_recv(context)));
    Ok(Body::from_stream(
        chunks.map(|chunk| chunk.map_err(|error| io::Error::other(error.message))),
    ))
}

/// What a scan is for, which decides what it decodes of a match. The query alone decides what matches.
#[derive(Clone, Copy)]
pub enum Purpose {
    /// A bad record gets a warning, and [`RecordQuery::on_error`] decides whether it is listed.
    List,
    /// A file cannot carry a warning, so a record that the list would skip fails the scan.
    Export,
    /// The records of the list are only selected.
    Redrive,
}

/// Connects a scanner for a query.
pub fn start(
    console: &Console,
    query: &RecordQuery,
    output: &Output,
    purpose: Purpose,
) -> Result<Scanner> {
    let (needs, on_error) = match (&purpose, query.on_error()) {
        (Purpose::List, OnError::Skip) => (query.needs(Need::Displayed), OnError::Skip),
        (Purpose::List, on_error) => (Needs::both(Need::Displayed), on_error),
        (Purpose::Export, OnError::Skip) => (query.needs(Need::Passed), OnError::Fail),
        (Purpose::Export, on_error) => (Needs::both(Need::Read), on_error),
        (Purpose::Redrive, on_error) => (Needs::default(), on_error),
    };
    let search =
        if matches!(purpose, Purpose::Redrive) { query.condition() } else { query.search.clone() };
    let params = ScanParams {
        topic: &query.topic,
        pipeline: query.formats.pipeline(console, needs, on_error),
        search: &search,
        times: query.times(),
        program: &console.config.program,
    };
    Ok(Scanner::start(console.dedicated_client(), params, &output.limit)?)
}

/// Reads one record as it is stored.
pub async fn read_one(
    console: &Console,
    tp: &TopicPartition,
    offset: Offset,
) -> Result<OwnedRecord> {
    let missing = || {
        PageError::not_found(format!(
            "{tp} has no record at offset {offset}: it is deleted, compacted or not committed"
        ))
    };
    let end = offset.get().checked_add(1).and_then(Offset::new).ok_or_else(missing)?;
    let mut source = Source::new(Consumer::new(&console.dedicated_client().await?), &Silent);
    source.read(Ranges::from([(tp.clone(), offset..end)])).await?;
    let log_end = source.fetch_log_end(tp).await?;
    if log_end.is_none_or(|log_end| log_end < end) {
        return Err(missing());
    }
    let mut found = None;
    while let Some((fetched, end)) = next_records(&mut source).await? {
        for_each_view(&fetched, end, &mut |view| {
            found = (view.offset == offset.get()).then(|| OwnedRecord::of(view));
            Ok(())
        })?;
    }
    found.ok_or_else(missing)
}

/// Reads a recent record with a value from the topic's largest available partition.
pub async fn read_recent(console: &Console, topic: &TopicName) -> Result<Option<OwnedRecord>> {
    let client = console.dedicated_client().await?;
    let topic = client.refresh_topic(topic, false).await?;
    let tps = Vec::from_iter(
        topic
            .partitions
            .iter()
            .filter(|partition| !partition.is_leaderless())
            .map(|partition| topic.tp(partition)),
    );
    let watermarks =
        Watermarks::fetch(&client.admin(), &tps, client.config().consumer.isolation).await?;
    let largest = tps
        .iter()
        .filter_map(|tp| Some((tp.clone(), watermarks.of(tp)?)))
        .max_by_key(|(_, (start, end))| (*end - *start).get());
    let Some((tp, (start, end))) = largest else { return Ok(None) };
    let start =
        offsets::resolve_within(OffsetExpr::BeforeEnd(RECENT_OFFSETS), start, end).unwrap_or(start);
    let mut source = Source::new(Consumer::new(&client), &Silent);
    source.read(Ranges::from([(tp, start..end)])).await?;
    let mut found = None;
    while let Some((fetched, end)) = next_records(&mut source).await? {
        for_each_view(&fetched, end, &mut |view| {
            if view.value.is_some() {
                found = Some(OwnedRecord::of(view));
            }
            Ok(())
        })?;
    }
    Ok(found)
}
