//! The record list: its page, and the stream that fills it.

use std::ops::Range;
use std::time::{Duration, Instant};

use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use super::dead_letter::ErrorPreview;
use super::{topics, with_acl_hint};
use crate::console::error::Result;
use crate::console::render;
use crate::console::request::{PageRequest, encode};
use crate::console::scan::formats::{FORMAT_PARAMS, FORMATS, Formats};
use crate::console::scan::query::{
    Cursor, RecordQuery, Resolved, SELECTION, WINDOW, describe_deleted, format_cursor, parse_cursor,
};
use crate::console::scan::{self, Output, Purpose};
use crate::records::payload::{Preview, Style};
use crate::records::record::RecordView;
use crate::records::time::now_ms;
use crate::tools::offsets::Watermarks;
use crate::tools::read::backward_search::{Order, Page};
use crate::tools::read::scan::Scanner;
use crate::tools::read::source::Ranges;
use crate::types::{Offset, RecordCount};

const PAGE_LEN: usize = 50;
/// The most records that one update of a live tail adds.
const TAIL_PAGE_LEN: usize = 100;
/// How long a search goes on after its page, to count the remaining matches.
const COUNT_TIME: Duration = Duration::from_secs(5);
/// The offsets in the first round of counting, in all partitions together.
const COUNT_WINDOW_LEN: i64 = 4096;
/// A search stops at the first complete round of windows after this time, and offers to continue.
const SEARCH_TIME: Duration = Duration::from_secs(30);
const SEARCH_TIME_MAX: Duration = Duration::from_secs(120);
const TAIL_TIME_MAX: Duration = Duration::from_secs(8 * 3600);
const TAIL_INTERVAL: Duration = Duration::from_millis(400);
const CONDITION_HINT: &str = "A jq search lists every result, also false. To list only the records \
     for which the expression is true, search in Condition.";

pub async fn show(request: &PageRequest) -> Result<Response> {
    let topic = topics::find(request).await?;
    // The list, its exports and its command all count relative times from here.
    let request = &request.with("now", now_ms().to_string());
    let context = json!({
        // The stream reports an invalid query, so that the form stays on the page.
        "command": RecordQuery::parse(request).ok().map(|query| query.command(request, PAGE_LEN)),
        "partitions": topic.partitions.len(),
        "selection": request.query(SELECTION),
        "window": request.query(WINDOW),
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
    let stream = move |output: &Output| match stream_rows(&owned, query, output) {
        Ok(()) => Ok(()),
        Err(error) => send(output, &with_acl_hint(error, &owned.path, false).json()),
    };
    let body = scan::spawn(&request.console, limit, stream).await?;
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], body).into_response())
}

fn send(output: &Output, event: &Value) -> Result<()> {
    output.send(format!("{event}\n").into_bytes())
}

/// Sends one page. A live tail then keeps sending the newest page of the records that were appended
/// since. With `after`, it continues an earlier tail.
fn stream_rows(request: &PageRequest, query: RecordQuery, output: &Output) -> Result<()> {
    let after = parse_cursor(request.text("after"))?;
    let before = parse_cursor(request.text("before"))?;
    let scanner = scan::start(&request.console, &query, output, Purpose::List)?;
    let mut stream =
        RowStream { request, query, output, scanner, after, before, lacks_partitions: false };
    loop {
        let rest = stream.send_page()?;
        if !request.has("tail") {
            return if stream.query.is_narrowed() { stream.send_count(rest) } else { Ok(()) };
        }
        output.wait(tokio::time::sleep(TAIL_INTERVAL))?;
    }
}

/// The state of one response of [`scan()`].
struct RowStream<'a> {
    request: &'a PageRequest,
    query: RecordQuery,
    output: &'a Output,
    scanner: Scanner,
    /// The offsets at which the range starts. In a live tail, the end offsets of the previous page.
    after: Cursor,
    /// The offsets at which the range ends.
    before: Cursor,
    /// Whether a partition was unavailable for the last page.
    lacks_partitions: bool,
}

impl RowStream<'_> {
    /// Sends an event before each round of windows, and one when the page is done. Returns the
    /// ranges that the page has not covered.
    fn send_page(&mut self) -> Result<Ranges> {
        let is_tail = self.request.has("tail");
        let is_following = is_tail && !self.after.is_empty();
        let resolve = self.query.resolve(&self.scanner.client, &self.after);
        let Resolved { mut ranges, logs, topic_id, unavailable, deleted_count } =
            self.output.wait(Box::pin(resolve))??;
        // Later pages and exports keep the offsets of the first page.
        let is_first = !is_tail && self.after.is_empty() && !self.query.has_window();
        let window = is_first.then(|| window_of(&topic_id, &ranges));
        let deleted = describe_deleted(deleted_count);
        self.lacks_partitions = unavailable.is_some();
        let unavailable = unavailable
            .map(|error| format!("The records of unavailable partitions are missing: {error}"));
        for (tp, range) in &mut ranges {
            let before = self.before.get(&tp.partition.get()).copied().and_then(Offset::new);
            range.end = range.end.min(before.unwrap_or(range.end)).max(range.start);
        }
        self.query.topic_id = Some(topic_id);

        let unread =
            ranges.iter().map(|(tp, it)| (tp.partition.get(), it.start.get()..it.end.get()));
        let mut wanted = if is_following { TAIL_PAGE_LEN } else { PAGE_LEN };
        let mut page = Page::<Row>::new(unread.collect(), wanted, self.query.order);
        let started = Instant::now();
        let total = page.unread_count();
        let mut hint = None;
        loop {
            let mut rows = Vec::new();
            while rows.len() < wanted
                && let Some(row) = page.pop()
            {
                if row.is_false {
                    hint = Some(CONDITION_HINT.to_owned());
                }
                rows.push(row.json(self.query.formats));
            }
            wanted -= rows.len();
            let done = wanted == 0 || page.is_finished() || started.elapsed() > SEARCH_TIME;

            let rest = self.rest_of(&ranges, &page);
            let mut gaps = Vec::new();
            if done && is_tail {
                // Without a start, a tail begins with the newest page, as `consume --tail` does.
                if is_following || wanted > 0 || self.request.has("from") {
                    gaps.extend(self.skipped(&rest));
                }
                gaps.extend(self.lost(&logs));
                self.after.extend(cursor_of(&ranges, |range| range.end));
            }
            let context = json!({
                "topic": self.query.topic.as_str(),
                "query": self.link(FORMAT_PARAMS),
                "rows": rows,
                "gaps": gaps,
            });
            let notes = unavailable.iter().chain(&deleted).chain(&hint).cloned();
            let event = json!({
                "rows": render::fragment("record_rows", &context)?,
                "scanned": total - page.unread_count(),
                "total": total,
                "next": (is_tail || !page.is_finished()).then(|| self.next_params(&rest)),
                "warnings": Vec::from_iter(self.scanner.warnings().chain(notes)),
                "window": window,
                "done": done,
                "full": wanted == 0,
            });
            send(self.output, &event)?;
            if done {
                return Ok(rest);
            }
            self.scanner.read_windows(&mut page, &ranges, Row::of)?;
        }
    }

    /// Returns the parts of `ranges` from which `page` has returned no row.
    fn rest_of(&self, ranges: &Ranges, page: &Page<Row>) -> Ranges {
        let cursor: Cursor = page.cursor().collect();
        let mut rest = ranges.clone();
        for (tp, range) in &mut rest {
            let at = cursor.get(&tp.partition.get()).copied().and_then(Offset::new);
            match self.query.order {
                Order::NewestFirst => range.end = at.unwrap_or(range.end),
                Order::OldestFirst => range.start = at.unwrap_or(range.start),
            }
        }
        rest
    }

    /// Returns the parameters with which another request continues this one.
    fn next_params(&self, rest: &Ranges) -> Value {
        let (name, mut cursor, moved) = match self.query.order {
            _ if self.request.has("tail") => ("after", self.after.clone(), Cursor::new()),
            Order::NewestFirst => ("before", self.before.clone(), cursor_of(rest, |it| it.end)),
            Order::OldestFirst => ("after", self.after.clone(), cursor_of(rest, |it| it.start)),
        };
        cursor.extend(moved);
        json!({
            name: format_cursor(&cursor),
            "id": self.query.topic_id,
            "now": self.query.now_ms.to_string(),
        })
    }

    /// Returns a query string with the named parameters and the topic id.
    fn link(&self, names: &[&str]) -> String {
        let id = encode(self.query.topic_id.as_deref().unwrap_or_default());
        format!("id={id}&{}", self.request.query(names)).trim_end_matches('&').to_owned()
    }

    /// Describes the records that a live tail has left out, with the link that lists them.
    fn skipped(&self, rest: &Ranges) -> Option<Value> {
        let count: i64 = rest.values().map(|range| (range.end - range.start).get()).sum();
        if count == 0 {
            return None;
        }
        let selection = Vec::from_iter(SELECTION.iter().copied().filter(|name| *name != "order"));
        let query = format!(
            "{}&now={}&starts={}&ends={}",
            self.link(&selection),
            self.query.now_ms,
            format_cursor(&cursor_of(rest, |range| range.start)),
            format_cursor(&cursor_of(rest, |range| range.end)),
        );
        Some(json!({ "skipped": count, "is_search": self.request.has("q"), "query": query }))
    }

    /// Describes the partitions whose logs no longer hold the position of a live tail.
    fn lost(&self, logs: &Watermarks) -> Vec<Value> {
        let mut gaps = Vec::new();
        for tp in logs.partitions() {
            let partition = tp.partition.get();
            let (Some(at), Some((start, end))) = (self.after.get(&partition), logs.of(tp)) else {
                continue;
            };
            if *at < start.get() {
                gaps.push(json!({ "partition": partition, "deleted": start.get() - at }));
            } else if *at > end.get() {
                gaps.push(json!({ "partition": partition, "truncated": at - end.get() }));
            }
        }
        gaps
    }

    /// Counts the matches of a search or a range that follow its page, for up to [`COUNT_TIME`].
    fn send_count(&mut self, mut rest: Ranges) -> Result<()> {
        let started = Instant::now();
        let mut count = 0_u64;
        let mut window_len = COUNT_WINDOW_LEN;
        rest.retain(|_, range| range.start < range.end);
        while !rest.is_empty() && started.elapsed() < COUNT_TIME {
            let len = (window_len / rest.len() as i64).max(1);
            let mut windows = rest.clone();
            for (window, range) in windows.values_mut().zip(rest.values_mut()) {
                window.end =
                    range.start + RecordCount::new(len.min((range.end - range.start).get()));
                range.start = window.end;
            }
            let round_started = Instant::now();
            self.scanner.read(windows, &mut |_, _, _| {
                count += 1;
                Ok(())
            })?;
            if round_started.elapsed() < COUNT_TIME / 10 {
                window_len = window_len.saturating_mul(2);
            }
            rest.retain(|_, range| range.start < range.end);
        }
        let event = json!({
            "later_matches": count,
            "is_counted": rest.is_empty(),
            "is_exact": rest.is_empty() && !self.lacks_partitions && !self.scanner.has_skipped(),
        });
        send(self.output, &event)
    }
}

/// Returns the parameters with which an export gets exactly these ranges.
fn window_of(topic_id: &str, ranges: &Ranges) -> Value {
    json!({
        "id": topic_id,
        "starts": format_cursor(&cursor_of(ranges, |range| range.start)),
        "ends": format_cursor(&cursor_of(ranges, |range| range.end)),
    })
}

fn cursor_of(ranges: &Ranges, offset: fn(&Range<Offset>) -> Offset) -> Cursor {
    ranges.iter().map(|(tp, range)| (tp.partition.get(), offset(range).get())).collect()
}

struct Row {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Preview,
    value: Preview,
    is_projected: bool,
    /// Whether the result of the expression is `false`.
    is_false: bool,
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
            is_false: jq_results == Some("false"),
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
