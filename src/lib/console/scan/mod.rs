//! Reads offset ranges on a blocking thread, within a deadline and only while someone waits for the
//! result.

pub mod browse;
pub mod decode;
pub mod formats;
pub mod jq;
pub mod query;

use std::io;
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Console;
use super::error::{PageError, Result, Warnings};
use crate::client::{
    Client, ClientConfig, ClientError, Consumer, Fetched, OffsetReset, TimestampType,
};
use crate::records::filter::RecordFilter;
use crate::records::jsonl::{self, Embed};
use crate::records::offset_expr::OffsetExpr;
use crate::records::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::backward_search::{Page, Timestamps};
use crate::tools::read::range_reader::{RangeEvent, RangeReader, Ranges};
use crate::tools::read::time_range::TimeFilter;
use crate::types::{CollectMap as _, Offset, TopicName, TopicPartition};
use decode::{Decoder, OwnedRecord};
use jq::{JqOutcome, JqWorker};
use query::{RecordQuery, Search};

/// The limit on concurrent searches, live tails and exports.
pub const SCANS_MAX: usize = 8;
const SLOT_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time the response starts without a first chunk.
const FIRST_CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// After a round of windows that took less time, the next windows are larger.
const QUICK_ROUND: Duration = Duration::from_millis(500);
const JQ_BATCH_BYTES: usize = 64 << 10;
/// The last offsets of a partition may be transaction markers or tombstones.
const RECENT_OFFSETS: u64 = 10;

/// Receives each match, with the results of the jq expression (one per line) if they differ from
/// the record.
pub type Sink<'a> = dyn FnMut(&RecordView<'_>, Embed, Option<&str>) -> Result<()> + 'a;

/// A scan's connection to its HTTP response.
pub struct Output {
    sender: mpsc::Sender<Result<Vec<u8>>>,
    deadline: Instant,
}

impl Output {
    /// Blocks on a future. Fails if the browser has disconnected or the deadline has passed.
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        Handle::current().block_on(async {
            tokio::select! {
                biased;
                () = self.sender.closed() => Err(PageError::invalid("the scan was cancelled")),
                () = tokio::time::sleep_until(self.deadline) => {
                    Err(PageError::invalid("the scan reached its time limit"))
                }
                output = future => Ok(output),
            }
        })
    }

    /// Blocks while the browser is slow. The HTTP server closes a connection that stalls.
    pub fn send(&self, chunk: Vec<u8>) -> Result<()> {
        self.sender.blocking_send(Ok(chunk)).map_err(PageError::internal)
    }
}

/// Prepares a client config for scans. Whatever a profile sets, they must not create topics or act
/// as a group.
pub fn configure_client(config: &mut ClientConfig) {
    config.allow_auto_create = false;
    let consumer = &mut config.consumer;
    consumer.group_id = None;
    consumer.auto_commit = false;
    consumer.offset_reset = OffsetReset::Earliest;
    consumer.partition_bytes_max = 512 << 10;
    consumer.fetch_bytes_max = 2 << 20;
    consumer.queued_bytes_max = 4 << 20;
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
        let output = Output { sender, deadline: Instant::now() + limit };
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

/// Finds the records that match a query.
pub struct Scanner<'a> {
    pub client: Client,
    /// Makes decoding and jq errors fail the scan, for output that cannot carry a warning.
    pub is_strict: bool,
    output: &'a Output,
    consumer: Consumer,
    decoder: Decoder,
    times: TimeFilter,
    filter: Option<RecordFilter>,
    jq: Option<JqWorker>,
    /// The records that await the jq worker, and their JSON lines.
    pending: Vec<(OwnedRecord, Embed)>,
    pending_lines: Vec<u8>,
    /// The first error of the jq expression.
    jq_error: Option<String>,
}

impl<'a> Scanner<'a> {
    pub fn new(console: &Console, query: &RecordQuery, output: &'a Output) -> Result<Scanner<'a>> {
        let decoder = Decoder::new(console, query.topic.as_str(), query.formats);
        let client = console.dedicated_client();
        let scanner =
            Scanner::start(client, decoder, &query.search, &console.config.program, output)?;
        Ok(Scanner { times: query.times(), ..scanner })
    }

    /// Connects, and starts `program` as the jq worker if the search needs one.
    fn start(
        client: BoxFuture<'_, std::result::Result<Client, ClientError>>,
        decoder: Decoder,
        search: &Search,
        program: &Path,
        output: &'a Output,
    ) -> Result<Scanner<'a>> {
        let (filter, jq) = match search {
            Search::All => (None, None),
            Search::Grep(text) => (Some(RecordFilter::parse(text)?), None),
            Search::Jq(code) => (None, Some(output.wait(JqWorker::start(program, code))??)),
        };
        let client = output.wait(client)??;
        let consumer = Consumer::new(&client);
        Ok(Scanner {
            client,
            is_strict: false,
            output,
            consumer,
            decoder,
            times: TimeFilter::default(),
            filter,
            jq,
            pending: Vec::new(),
            pending_lines: Vec::new(),
            jq_error: None,
        })
    }

    fn check_strict(&self) -> Result<()> {
        let message = match (&self.jq_error, &self.decoder.error) {
            (Some(error), _) if self.is_strict => {
                format!("the jq expression failed at {error}\nto skip such records, use try (EXPR)")
            }
            (_, Some(error)) if self.is_strict => {
                format!(
                    "cannot decode a record: {error}\nto export the stored bytes, select the Raw \
                     format"
                )
            }
            _ => return Ok(()),
        };
        Err(PageError::invalid(message))
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let jq = self.jq_error.iter().map(|error| {
            format!("Records on which the expression fails are skipped, such as {error}")
        });
        jq.chain(
            self.decoder.error.iter().map(|error| {
                format!("Records that cannot be decoded are shown as stored: {error}")
            }),
        )
    }

    /// Passes the matches in `ranges` to `sink`, in offset order within each partition. Returns
    /// each range's outer timestamps.
    pub fn read(&mut self, ranges: Ranges, sink: &mut Sink<'_>) -> Result<Timestamps> {
        let mut reader =
            self.output.wait(Box::pin(RangeReader::start(&mut self.consumer, ranges)))??;
        let mut timestamps = Timestamps::new();
        while !reader.is_done() {
            self.check_strict()?;
            let Some((fetched, end)) =
                self.output.wait(Box::pin(next_records(&mut reader, &mut self.consumer)))??
            else {
                continue;
            };
            let mut outer = None;
            for_each_view(&fetched, end, &mut |view| {
                outer.get_or_insert((view.timestamp, view.timestamp)).1 = view.timestamp;
                self.examine(view, sink)
            })?;
            if let Some((first, last)) = outer {
                timestamps.entry(fetched.tp().partition.get()).or_insert((first, last)).1 = last;
            }
        }
        self.run_jq(sink)?;
        self.check_strict()?;
        Ok(timestamps)
    }

    /// Reads the next windows of `page`, which covers the partitions of `ranges`. `to_row` gets
    /// each match with its jq results, and may reject it.
    pub fn read_windows<T>(
        &mut self,
        page: &mut Page<T>,
        ranges: &Ranges,
        to_row: impl Fn(&RecordView<'_>, Option<&str>) -> Option<T>,
    ) -> Result<()> {
        let started = Instant::now();
        let windows = page.windows();
        let offsets =
            |window: &Range<i64>| Some(Offset::new(window.start)?..Offset::new(window.end)?);
        let ranges = ranges
            .keys()
            .filter_map(|tp| Some((tp.clone(), offsets(windows.get(&tp.partition.get())?)?)))
            .collect_map();
        let timestamps = self.read(ranges, &mut |view, _, results| {
            if let Some(row) = to_row(view, results) {
                page.push(view.partition, view.offset, view.timestamp, row);
            }
            Ok(())
        })?;
        page.complete(&windows, &timestamps, started.elapsed() < QUICK_ROUND);
        Ok(())
    }

    /// Returns whether one record matches. See [`is_selection`] for a jq expression.
    pub fn selects(&mut self, stored: &RecordView<'_>) -> Result<bool> {
        self.output.wait(async {})?;
        let mut is_selected = false;
        let sink: &mut Sink<'_> = &mut |_, _, results| {
            is_selected = is_selection(results);
            Ok(())
        };
        self.examine(stored, sink)?;
        self.run_jq(sink)?;
        Ok(is_selected)
    }

    fn examine(&mut self, stored: &RecordView<'_>, sink: &mut Sink<'_>) -> Result<()> {
        if !self.times.contains(stored.timestamp) {
            return Ok(());
        }
        // Decoding can block on the registry, once for each schema id.
        if self.decoder.error.is_some() {
            self.output.wait(async {})?;
        }
        let (view, embed) = self.decoder.decode(stored);
        if self.filter.as_ref().is_some_and(|filter| !filter.matches(&view)) {
            return Ok(());
        }
        if self.jq.is_none() {
            return sink(&view, embed, None);
        }
        let input_embed =
            if matches!(embed, Embed::Key | Embed::Both) { Embed::Both } else { Embed::Value };
        jsonl::write(&mut self.pending_lines, &view, input_embed);
        self.pending.push((OwnedRecord::of(&view), embed));
        if self.pending_lines.len() >= JQ_BATCH_BYTES { self.run_jq(sink) } else { Ok(()) }
    }

    fn run_jq(&mut self, sink: &mut Sink<'_>) -> Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let Some(worker) = &mut self.jq else {
            return Ok(());
        };
        let outcomes = self.output.wait(worker.run(&self.pending_lines))??;
        self.pending_lines.clear();
        for ((record, embed), outcome) in self.pending.drain(..).zip(outcomes) {
            let headers = record.headers();
            let view = record.view(&headers);
            match outcome {
                JqOutcome::Dropped => {}
                JqOutcome::Unchanged => sink(&view, embed, None)?,
                JqOutcome::Results(lines) => sink(&view, embed, Some(&lines))?,
                JqOutcome::Failed(reason) => {
                    self.jq_error.get_or_insert_with(|| {
                        format!("partition {}, offset {}: {reason}", view.partition, view.offset)
                    });
                }
            }
        }
        Ok(())
    }
}

/// Returns whether a jq expression selects a match: one of its results is neither `false` nor
/// `null`.
fn is_selection(jq_results: Option<&str>) -> bool {
    jq_results.is_none_or(|lines| lines.lines().any(|line| !matches!(line, "false" | "null")))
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
    let mut consumer = Consumer::new(&console.dedicated_client().await?);
    let mut reader =
        RangeReader::start(&mut consumer, Ranges::from([(tp.clone(), offset..end)])).await?;
    let log_ends = consumer.end_offsets(std::slice::from_ref(tp)).await?;
    if log_ends.get(tp).is_none_or(|log_end| *log_end < end) {
        return Err(missing());
    }
    let mut found = None;
    while !reader.is_done() {
        let Some((fetched, _)) = next_records(&mut reader, &mut consumer).await? else { continue };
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
    let mut consumer = Consumer::new(&client);
    let mut found = None;
    let mut reader = RangeReader::start(&mut consumer, Ranges::from([(tp, start..end)])).await?;
    while !reader.is_done() {
        let Some((fetched, _)) = next_records(&mut reader, &mut consumer).await? else { continue };
        for_each_view(&fetched, end, &mut |view| {
            if view.value.is_some() {
                found = Some(OwnedRecord::of(view));
            }
            Ok(())
        })?;
    }
    Ok(found)
}

/// Returns the next records and the end of their range. Fails if the offsets no longer refer to the
/// records that were requested.
async fn next_records(
    reader: &mut RangeReader,
    consumer: &mut Consumer,
) -> Result<Option<(Fetched, Offset)>> {
    let truncated =
        |tp: &TopicPartition| PageError::conflict(format!("{tp} was truncated during the scan"));
    match reader.next(consumer, &Warnings::default()).await? {
        Some(RangeEvent::Records { fetched, .. }) if fetched.rewound().is_some() => {
            Err(truncated(fetched.tp()))
        }
        Some(RangeEvent::Records { fetched, end }) => Ok(Some((fetched, end))),
        Some(RangeEvent::Truncated { tp, .. }) => Err(truncated(&tp)),
        Some(RangeEvent::Failed { error: ClientError::TopicRecreated { .. }, .. }) => {
            Err(PageError::conflict("the topic was deleted and recreated during the scan"))
        }
        Some(RangeEvent::Failed { error, .. }) => Err(error.into()),
        None => Ok(None),
    }
}

fn for_each_view(
    fetched: &Fetched,
    end: Offset,
    visit: &mut dyn FnMut(&RecordView<'_>) -> Result<()>,
) -> Result<()> {
    let flow = fetched.for_each(|record| {
        if record.offset >= end {
            return ControlFlow::Break(Ok(()));
        }
        let batch = BatchMetadata {
            log_append_time: record.batch.timestamp_type == TimestampType::LogAppendTime,
            leader_epoch: record.batch.leader_epoch.map_or(-1, |epoch| epoch.get()),
            compression: record.batch.compression.name(),
            ..BatchMetadata::default()
        };
        let view = RecordView {
            key: record.key,
            value: record.value,
            headers: &Vec::from_iter(
                record.headers.map(|header| HeaderView { name: header.key, value: header.value }),
            ),
            topic: fetched.tp().topic.as_str(),
            partition: fetched.tp().partition.get(),
            offset: record.offset.get(),
            timestamp: record.timestamp.map_or(-1, |time| time.0),
            batch,
            offsets: LogOffsets::default(),
            index: 0,
        };
        match visit(&view) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(Err(error)),
        }
    })?;
    flow.break_value().unwrap_or(Ok(()))
}
