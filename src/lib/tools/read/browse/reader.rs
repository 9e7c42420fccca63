//! Reads a selection page by page on a blocking thread, from any position and in both directions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::record::Record;
use super::{Browser, Selection};
use crate::client::{Client, ClientError, Isolation, PartitionInfo};
use crate::records::offset_expr::OffsetExpr;
use crate::records::payload::Style;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::backward_search::{Order, Page};
use crate::tools::read::scan::{ScanError, ScanLimit, ScanParams, Scanner};
use crate::tools::read::source::Ranges;
use crate::tools::read::time_range::TimeFilter;
use crate::types::{TopicId, TopicPartition};

type Result<T> = std::result::Result<T, ScanError>;

/// The most records that one request returns.
const PAGE_LEN: usize = 100;
/// The first windows of all partitions together have about this many offsets.
const FIRST_ROUND_OFFSETS: usize = 1000;
const WINDOW_LEN_MIN: usize = 8;
/// The least time between two [`Request::Latest`].
const FOLLOW_INTERVAL: Duration = Duration::from_millis(400);
/// How often a wait for offsets checks the cached metadata for a lost leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// A reader lives until it is dropped.
const NO_TIME_LIMIT: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// Serves one request at a time. Dropping it cancels the request.
pub struct Reader {
    requests: mpsc::Sender<Request>,
    /// Every wait of the scanner fails once it is dropped.
    batches: mpsc::Receiver<Result<Batch>>,
}

/// The page to read.
pub enum Request {
    /// The records before a position, newest first.
    Before(OffsetExpr),
    /// The records before a cursor, newest first.
    Older(Cursor),
    /// The records from a cursor on, oldest first.
    Newer(Cursor),
    /// The records from a cursor on, newest first. It costs one page however fast the topic grows.
    Latest(Cursor),
}

/// A position between two records in each partition.
#[derive(Clone)]
pub struct Cursor {
    topic_id: Option<TopicId>,
    /// The offset that follows the position. A partition that was added later has no entry.
    offsets: BTreeMap<i32, i64>,
    /// The partitions that were unavailable when the first position was resolved. They are never
    /// read, because the position in them is unknown.
    excluded: BTreeSet<i32>,
}

/// The next records of a page, and the state of its scan.
pub struct Batch {
    /// In the order of the request.
    pub records: Vec<Record>,
    /// Where the page began.
    pub origin: Cursor,
    /// Where a further page continues after `records`.
    pub cursor: Cursor,
    /// The offsets that are left to scan in this direction.
    pub unread_offsets: i64,
    /// The offsets in the available partitions.
    pub total_offsets: i64,
    /// Names the partitions that this page leaves out. A later page may reach them.
    pub unavailable: Option<String>,
    /// The partitions that this page leaves out.
    pub missing: BTreeSet<i32>,
    /// Those of them that are unavailable now.
    pub offline: BTreeSet<i32>,
    /// Whether an open transaction hides the newest records.
    pub is_held_back: bool,
    /// The errors in decoding and in the jq expression since the reader started.
    pub warnings: Vec<String>,
    /// Set in the last batch of the page.
    pub end: Option<ReadEnd>,
}

/// Why a page has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReadEnd {
    /// More records may follow.
    PageFull,
    /// No offset is left in this direction.
    Exhausted,
}

/// Why a reader has stopped.
pub struct ReadError {
    /// What failed and why.
    pub message: String,
    /// Whether a new reader may succeed once the cluster has recovered.
    pub is_retriable: bool,
}

impl Reader {
    /// Starts a reader, which connects after `delay`. Must be called within a multi-threaded Tokio
    /// runtime.
    pub fn start(browser: &Browser, selection: &Selection, delay: Duration) -> Reader {
        let (requests, received) = mpsc::channel(1);
        let (results, batches) = mpsc::channel(2);
        let limit = ScanLimit::new(&results, Instant::now() + NO_TIME_LIMIT);
        let browser = browser.clone();
        let selection = selection.clone();
        tokio::task::spawn_blocking(move || {
            if limit.wait(tokio::time::sleep(delay)).is_err() {
                return;
            }
            if let Err(error) = serve(&browser, &selection, &limit, received, &results) {
                let _ = results.blocking_send(Err(error));
            }
        });
        Reader { requests, batches }
    }

    /// Requests a page. The previous one must have ended.
    pub fn request(&self, request: Request) {
        // `next` reports a reader that has stopped.
        let _ = self.requests.try_send(request);
    }

    /// Returns the next batch, or the error that stopped the reader. Cancel safe.
    pub async fn next(&mut self) -> std::result::Result<Batch, ReadError> {
        let result = self.batches.recv().await;
        let stopped = || Err(ScanError::Internal("the scan stopped unexpectedly".to_owned()));
        result.unwrap_or_else(stopped).map_err(|error| ReadError {
            is_retriable: error.is_retriable(),
            message: error.to_string(),
        })
    }
}

impl Cursor {
    /// Moves the position in the record's partition to just before it.
    pub fn move_before(&mut self, record: &Record) {
        self.offsets.insert(record.partition, record.offset);
    }

    /// Moves the position in the record's partition to just after it.
    pub fn move_after(&mut self, record: &Record) {
        self.offsets.insert(record.partition, record.offset + 1);
    }
}

fn serve(
    browser: &Browser,
    selection: &Selection,
    limit: &ScanLimit,
    mut requests: mpsc::Receiver<Request>,
    results: &mpsc::Sender<Result<Batch>>,
) -> Result<()> {
    let config = &browser.config;
    let params = ScanParams {
        topic: &selection.topic,
        pipeline: config.pipeline.clone(),
        search: &selection.search,
        times: TimeFilter::default(),
        program: &config.program,
    };
    let mut scanner = Scanner::start(browser.connect(), params, limit)?;
    let mut follow_at = Instant::now();
    while let Some(request) = requests.blocking_recv() {
        if matches!(request, Request::Latest(_)) {
            limit.wait(tokio::time::sleep_until(follow_at))?;
            follow_at = Instant::now() + FOLLOW_INTERVAL;
        }
        let plan = limit.wait(Box::pin(Plan::new(&scanner.client, selection, request)))??;
        read_page(&mut scanner, plan, config.styles, results)?;
    }
    Ok(())
}

/// Sends a batch before each round of windows, and one at the end.
fn read_page(
    scanner: &mut Scanner,
    plan: Plan,
    styles: [Style; 2],
    results: &mpsc::Sender<Result<Batch>>,
) -> Result<()> {
    let window_len =
        (FIRST_ROUND_OFFSETS / plan.unread.len().max(1)).clamp(WINDOW_LEN_MIN, PAGE_LEN);
    let mut page = Page::new(plan.unread, window_len, plan.order);
    let mut cursor = plan.origin.clone();
    let mut wanted = PAGE_LEN;
    loop {
        let mut records = Vec::new();
        while records.len() < wanted
            && let Some(record) = page.pop()
        {
            records.push(record);
        }
        wanted -= records.len();
        cursor.offsets.extend(page.cursor());
        let end = if page.is_finished() {
            Some(ReadEnd::Exhausted)
        } else {
            (wanted == 0).then_some(ReadEnd::PageFull)
        };

        let batch = Batch {
            records,
            origin: plan.origin.clone(),
            cursor: cursor.clone(),
            unread_offsets: page.unread_count(),
            total_offsets: plan.logs.values().map(|log| (log.end - log.start).get()).sum(),
            unavailable: plan.unavailable.clone(),
            missing: &plan.offline | &plan.origin.excluded,
            offline: plan.offline.clone(),
            is_held_back: plan.is_held_back,
            warnings: scanner.warnings().collect(),
            end,
        };
        results.blocking_send(Ok(batch)).map_err(|error| ScanError::Internal(error.to_string()))?;
        if end.is_some() {
            return Ok(());
        }
        scanner.read_windows(&mut page, &plan.logs, |view, _| Record::of(view, styles))?;
    }
}

/// A request, resolved against the current offsets.
struct Plan {
    order: Order,
    origin: Cursor,
    /// The start and end offsets of the partitions that are read.
    logs: Ranges,
    /// The offsets in them that the page may cover.
    unread: BTreeMap<i32, Range<i64>>,
    unavailable: Option<String>,
    offline: BTreeSet<i32>,
    is_held_back: bool,
}

impl Plan {
    async fn new(client: &Client, selection: &Selection, request: Request) -> Result<Plan> {
        let (watermarks, is_held_back) = fetch_watermarks(client, selection).await?;
        let topic_id = client.cluster().topic_id(&selection.topic);
        let failed: BTreeSet<i32> =
            watermarks.failed.iter().map(|(tp, _)| tp.partition.get()).collect();
        let mut origin = match &request {
            Request::Before(position) => {
                let resolved = offsets::resolve(&client.admin(), *position, &watermarks).await?;
                let offsets = resolved.iter().map(|(tp, at)| (tp.partition.get(), at.get()));
                Cursor { topic_id, offsets: offsets.collect(), excluded: failed.clone() }
            }
            Request::Older(cursor) | Request::Newer(cursor) | Request::Latest(cursor) => {
                cursor.clone()
            }
        };
        if origin.topic_id != topic_id {
            return Err(ScanError::Changed("the topic was deleted and recreated".to_owned()));
        }

        let unavailable = describe_missing(&(&failed | &origin.excluded), &watermarks);
        let logs: Ranges = watermarks
            .partitions()
            .filter(|tp| !origin.excluded.contains(&tp.partition.get()))
            .filter_map(|tp| watermarks.of(tp).map(|(start, end)| (tp.clone(), start..end)))
            .collect();
        let unread = unread_ranges(&logs, &request, &mut origin)?;
        let order = match request {
            Request::Newer(_) => Order::OldestFirst,
            Request::Before(_) | Request::Older(_) | Request::Latest(_) => Order::NewestFirst,
        };
        Ok(Plan { order, origin, logs, unread, unavailable, offline: failed, is_held_back })
    }
}

/// Returns the offsets in `logs` that the page may cover. For [`Request::Latest`], also moves
/// `origin` to the end offsets, where that page begins.
fn unread_ranges(
    logs: &Ranges,
    request: &Request,
    origin: &mut Cursor,
) -> Result<BTreeMap<i32, Range<i64>>> {
    let mut unread = BTreeMap::new();
    for (tp, log) in logs {
        let index = tp.partition.get();
        let start = log.start.get();
        let end = log.end.get();
        let position = origin.offsets.get(&index).copied().unwrap_or(start);
        if position > end {
            return Err(ScanError::Changed(format!("{tp} was truncated to offset {end}")));
        }
        let range = match request {
            Request::Before(_) | Request::Older(_) => start..position,
            Request::Newer(_) | Request::Latest(_) => position.max(start)..end,
        };
        if matches!(request, Request::Latest(_)) {
            origin.offsets.insert(index, end);
        }
        unread.insert(index, range);
    }
    Ok(unread)
}

/// Returns the message about the partitions that a page leaves out, if there are any.
fn describe_missing(missing: &BTreeSet<i32>, watermarks: &Watermarks) -> Option<String> {
    if missing.is_empty() {
        return None;
    }
    let noun = if missing.len() == 1 { "partition" } else { "partitions" };
    let indexes = Vec::from_iter(missing.iter().map(i32::to_string)).join(", ");
    // The message stays on the screen, so it must not describe the present.
    let cause = match watermarks.failed.first() {
        Some((_, ClientError::NoLeader { .. })) => "no leader at the last attempt".to_owned(),
        Some((_, error)) => error.to_string(),
        None => "unavailable when the list was loaded".to_owned(),
    };
    Some(format!("Records of {noun} {indexes} are missing: {cause}. r reloads"))
}

/// Fetches the offsets that the client can read, and whether a transaction hides later ones.
/// Fails if no partition is available.
async fn fetch_watermarks(client: &Client, selection: &Selection) -> Result<(Watermarks, bool)> {
    let selected = selection.partition.map(|index| BTreeSet::from([index]));
    let tps = offsets::list_partitions(client, selection.topic.as_str(), selected.as_ref()).await?;
    let mut written = fetch_from_leaders(client, tps.clone(), Isolation::ReadUncommitted).await?;
    if written.failed.len() == tps.len() {
        written = written.require_all()?;
    }
    if client.config().consumer.isolation == Isolation::ReadUncommitted {
        return Ok((written, false));
    }

    let available = Vec::from_iter(written.partitions().cloned());
    let mut committed = fetch_from_leaders(client, available, Isolation::ReadCommitted).await?;
    committed.failed.append(&mut written.failed);
    let is_held_back = committed.holds_back(&written);
    Ok((committed, is_held_back))
}

/// Fetches watermarks. A partition fails as soon as it is known to have no leader, so that it does
/// not delay the others.
async fn fetch_from_leaders(
    client: &Client,
    mut tps: Vec<TopicPartition>,
    isolation: Isolation,
) -> Result<Watermarks> {
    let admin = client.admin();
    let is_leaderless = |tp: &TopicPartition| {
        client.cluster().partition(tp).is_some_and(PartitionInfo::is_leaderless)
    };
    let mut failed = Vec::new();
    loop {
        for tp in tps.extract_if(.., |tp| is_leaderless(tp)) {
            failed.push((tp.clone(), ClientError::NoLeader { tp }));
        }
        // The retries of the request refresh the metadata.
        let leader_lost = async {
            while !tps.iter().any(is_leaderless) {
                tokio::time::sleep(LEADER_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            result = Watermarks::fetch(&admin, &tps, isolation) => {
                let mut watermarks = result?;
                watermarks.failed.append(&mut failed);
                return Ok(watermarks);
            }
            () = leader_lost => {}
        }
    }
}
