//! The record list: its page, the stream that fills it, and exports.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use super::dead_letter::ErrorPreview;
use super::topics;
use crate::console::error::{PageError, Result};
use crate::console::payload::{Preview, Style};
use crate::console::render;
use crate::console::request::PageRequest;
use crate::console::scan::formats::{FORMAT_PARAMS, FORMATS, Formats};
use crate::console::scan::query::{RecordQuery, SELECTION, format_cursor, parse_cursor};
use crate::console::scan::{self, Output, Scanner};
use crate::records::csv_output::CsvWriter;
use crate::records::jsonl;
use crate::records::record::RecordView;
use crate::tools::read::backward_search::{Order, Page};
use crate::tools::read::range_reader::Ranges;

const PAGE_LEN: usize = 50;
/// A search stops at the first complete round of windows after this time, and offers to continue.
const SEARCH_TIME: Duration = Duration::from_secs(30);
const SEARCH_TIME_MAX: Duration = Duration::from_secs(120);
const TAIL_TIME_MAX: Duration = Duration::from_secs(8 * 3600);
const EXPORT_TIME_MAX: Duration = Duration::from_secs(600);
const TAIL_INTERVAL: Duration = Duration::from_millis(400);
const EXPORT_CHUNK_BYTES: usize = 64 << 10;

pub async fn show(request: &PageRequest) -> Result<Response> {
    let topic = topics::find(request).await?;
    let context = json!({
        // The stream reports an invalid query, so that the form stays on the page.
        "command": RecordQuery::parse(request).ok().map(|query| query.command(request, PAGE_LEN)),
        "partitions": topic.partitions.len(),
        "selection": request.query(SELECTION),
        "formats": FORMATS,
        "selected_formats": Formats::parse(request).unwrap_or(Formats::AUTO).0,
    });
    render::page(request, "records", context)
}

/// Streams JSON lines with rendered rows and progress. `assets/records.js` documents the fields.
pub async fn scan(request: &PageRequest) -> Result<Response> {
    let query = RecordQuery::parse(request)?;
    let owned = request.clone();
    let limit = if request.has("tail") { TAIL_TIME_MAX } else { SEARCH_TIME_MAX };
    let stream = move |output: &Output| match stream_rows(&owned, &query, output) {
        Ok(()) => Ok(()),
        Err(error) => send(output, &error.json()),
    };
    let body = scan::spawn(&request.console, limit, stream).await?;
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], body).into_response())
}

fn send(output: &Output, event: &Value) -> Result<()> {
    output.send(format!("{event}\n").into_bytes())
}

/// Sends one page. A live tail then keeps sending the newest page of the records that were appended
/// since.
fn stream_rows(request: &PageRequest, query: &RecordQuery, output: &Output) -> Result<()> {
    let cursor_param = if query.order == Order::OldestFirst { "after" } else { "before" };
    let cursor = parse_cursor(request.text(cursor_param))?;
    let format_query = request.query(FORMAT_PARAMS);
    let scanner = Scanner::new(&request.console, query, output)?;
    let mut stream =
        RowStream { query, output, scanner, format_query, cursor, shown_ends: BTreeMap::new() };
    loop {
        stream.send_page()?;
        if !request.has("tail") {
            return Ok(());
        }
        stream.cursor.clear();
        output.wait(tokio::time::sleep(TAIL_INTERVAL))?;
    }
}

/// The state of one response of [`scan()`].
struct RowStream<'a> {
    query: &'a RecordQuery,
    output: &'a Output,
    scanner: Scanner<'a>,
    /// The query string that passes the selected formats on to the links of the rows.
    format_query: String,
    /// The offset at which the list continues in each partition.
    cursor: BTreeMap<i32, i64>,
    /// The end offsets at the time of the previous page. A live tail reads only later records.
    shown_ends: BTreeMap<i32, i64>,
}

impl RowStream<'_> {
    /// Sends an event before each round of windows, and one when the page is done.
    fn send_page(&mut self) -> Result<()> {
        let query = self.query;
        let (ranges, unavailable) =
            self.output.wait(Box::pin(query.ranges(&self.scanner.client)))??;
        let unavailable = unavailable
            .map(|error| format!("The records of unavailable partitions are missing: {error}"));
        let unread = self.take_unread(&ranges);

        let mut page = Page::<Row>::new(unread, PAGE_LEN, query.order);
        let started = Instant::now();
        let total = page.unread_count();
        let mut wanted = PAGE_LEN;
        loop {
            let mut rows = Vec::new();
            while rows.len() < wanted
                && let Some(row) = page.pop()
            {
                rows.push(row.json(query.formats));
            }
            wanted -= rows.len();
            self.cursor.extend(page.cursor());
            let done = wanted == 0 || page.is_finished() || started.elapsed() > SEARCH_TIME;

            let context = json!({
                "topic": query.topic.as_str(),
                "formats": self.format_query,
                "rows": rows,
            });
            let event = json!({
                "rows": render::fragment("record_rows", &context)?,
                "scanned": total - page.unread_count(),
                "total": total,
                "cursor": (!page.is_finished()).then(|| format_cursor(&self.cursor)),
                "warnings": Vec::from_iter(self.scanner.warnings().chain(unavailable.clone())),
                "done": done,
                "full": wanted == 0,
            });
            send(self.output, &event)?;
            if done {
                return Ok(());
            }
            self.scanner.read_windows(&mut page, &ranges, |view, jq| Some(Row::of(view, jq)))?;
        }
    }

    /// Returns the parts of `ranges` that the next page may cover, and counts them as shown.
    fn take_unread(&mut self, ranges: &Ranges) -> BTreeMap<i32, Range<i64>> {
        let mut unread = BTreeMap::new();
        for (tp, range) in ranges {
            let index = tp.partition.get();
            let end = range.end.get();
            let shown_end = self.shown_ends.insert(index, end).unwrap_or(0);
            let start = range.start.get().max(shown_end);
            let range = match (self.query.order, self.cursor.get(&index)) {
                (_, None) => start..end,
                (Order::NewestFirst, Some(before)) => start..end.min(*before),
                (Order::OldestFirst, Some(after)) => start.max(*after)..end,
            };
            unread.insert(index, range);
        }
        unread
    }
}

struct Row {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Preview,
    value: Preview,
    is_projected: bool,
    error: Option<ErrorPreview>,
}

impl Row {
    fn of(view: &RecordView<'_>, jq_results: Option<&str>) -> Row {
        let RecordView { partition, offset, timestamp, .. } = *view;
        let value = Preview::of(jq_results.map(str::as_bytes).or(view.value));
        Row {
            partition,
            offset,
            timestamp,
            key: Preview::of(view.key),
            value,
            is_projected: jq_results.is_some(),
            error: ErrorPreview::of(view.headers),
        }
    }

    fn json(self, formats: Formats) -> Value {
        let [key_style, value_style] = formats.styles();
        json!({
            "partition": self.partition,
            "offset": self.offset,
            "time": super::record::utc_time(self.timestamp),
            "key": self.key.json(key_style),
            "value": self.value.json(if self.is_projected { Style::Detect } else { value_style }),
            "is_projected": self.is_projected,
            "error": self.error.as_ref().map(ErrorPreview::json),
        })
    }
}

/// Downloads all matches in offset order. A failure aborts the download, so that a partial file
/// cannot pass for a complete one.
pub async fn export(request: &PageRequest) -> Result<Response> {
    let query = RecordQuery::parse(request)?;
    let console = request.console.clone();
    let mut csv = match request.text("format") {
        "jsonl" => None,
        "csv" => Some(CsvWriter::new(true)),
        other => {
            return Err(PageError::invalid(format!(
                "unknown export format '{other}': use jsonl or csv"
            )));
        }
    };
    let file_name = format!("{}.{}", query.topic, request.text("format"));
    let write = move |output: &Output| {
        let mut scanner = Scanner::new(&console, &query, output)?;
        scanner.is_strict = true;
        let ranges = match output.wait(Box::pin(query.ranges(&scanner.client)))?? {
            (ranges, None) => ranges,
            (_, Some(unavailable)) => return Err(unavailable.into()),
        };
        // Without a byte order mark, Excel does not read CSV as UTF-8.
        let mut chunk = if csv.is_some() { "\u{feff}".into() } else { Vec::new() };
        scanner.read(ranges, &mut |view, embed, results| {
            match (&mut csv, results) {
                (None, None) => jsonl::write(&mut chunk, view, embed),
                (None, Some(lines)) => chunk.extend(lines.bytes().chain([b'\n'])),
                (Some(csv), None) => csv.write_record(&mut chunk, view),
                (Some(csv), Some(lines)) => {
                    for line in lines.lines() {
                        csv.write_json(&mut chunk, line.as_bytes()).map_err(PageError::invalid)?;
                    }
                }
            }
            if chunk.len() < EXPORT_CHUNK_BYTES {
                Ok(())
            } else {
                output.send(std::mem::take(&mut chunk))
            }
        })?;
        output.send(chunk)
    };
    let body = scan::spawn(&request.console, EXPORT_TIME_MAX, write).await?;
    Ok(render::download(&file_name, body))
}
