//! The record list: its page, the stream that fills it, and exports.

use std::collections::BTreeMap;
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
use crate::toolkit::backward_search::{Order, Page};
use crate::toolkit::format::csv_output::CsvWriter;
use crate::toolkit::format::jsonl;
use crate::toolkit::format::record::RecordView;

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
    let mut cursor = parse_cursor(request.text(if query.order == Order::OldestFirst {
        "after"
    } else {
        "before"
    }))?;
    let format_query = request.query(FORMAT_PARAMS);
    let mut scanner = Scanner::new(&request.console, query, output)?;
    let mut shown_ends = BTreeMap::new();
    loop {
        let (ranges, unavailable) = output.wait(Box::pin(query.ranges(&scanner.client)))??;
        let unavailable = unavailable
            .map(|error| format!("The records of unavailable partitions are missing: {error}"));
        let mut unread = BTreeMap::new();
        for (tp, range) in &ranges {
            let index = tp.partition.get();
            let end = range.end.get();
            let shown_end = shown_ends.insert(index, end).unwrap_or(0);
            let start = range.start.get().max(shown_end);
            let range = match (query.order, cursor.get(&index)) {
                (_, None) => start..end,
                (Order::NewestFirst, Some(before)) => start..end.min(*before),
                (Order::OldestFirst, Some(after)) => start.max(*after)..end,
            };
            unread.insert(index, range);
        }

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
            cursor.extend(page.cursor());
            let done = wanted == 0 || page.is_finished() || started.elapsed() > SEARCH_TIME;

            let context =
                json!({ "topic": query.topic.as_str(), "formats": format_query, "rows": rows });
            let event = json!({
                "rows": render::fragment("record_rows", &context)?,
                "scanned": total - page.unread_count(),
                "total": total,
                "cursor": (!page.is_finished()).then(|| format_cursor(&cursor)),
                "warnings": Vec::from_iter(scanner.warnings().chain(unavailable.clone())),
                "done": done,
                "full": wanted == 0,
            });
            send(output, &event)?;
            if done {
                break;
            }
            scanner.read_windows(&mut page, &ranges, |view, jq| Some(Row::of(view, jq)))?;
        }

        if !request.has("tail") {
            return Ok(());
        }
        cursor.clear();
        output.wait(tokio::time::sleep(TAIL_INTERVAL))?;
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
