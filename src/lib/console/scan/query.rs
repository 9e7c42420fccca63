//! The selection of records that a URL describes.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{Timestamp, civil};

use super::formats::Formats;
use crate::client::{Client, ClientError};
use crate::console::command::CommandLine;
use crate::console::error::{PageError, Result, Warnings};
use crate::console::request::PageRequest;
use crate::records::offset_expr::{OffsetExpr, OffsetRange, parse_offset};
use crate::records::time::now_ms;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::backward_search::Order;
use crate::tools::read::range_reader::Ranges;
use crate::tools::read::time_range::{self, TimeFilter};
use crate::types::{CollectMap as _, TopicName};

/// The parameters that select records, without the cursor.
pub const SELECTION: &[&str] =
    &["in", "q", "partition", "from", "to", "order", "key_format", "value_format", "raw"];

pub struct RecordQuery {
    pub topic: TopicName,
    pub search: Search,
    pub formats: Formats,
    pub order: Order,
    partition: Option<i32>,
    from: Bound,
    to: Bound,
    /// Whether to search for the end of a time range. A `before` cursor holds the result, and a
    /// live tail would repeat the search.
    searches_end: bool,
}

/// The condition that records must meet.
#[derive(Clone, Debug, PartialEq)]
pub enum Search {
    All,
    /// The argument of `klog consume --grep`.
    Grep(String),
    Jq(String),
}

/// One end of the range, and its text for `klog consume -o`.
struct Bound(OffsetExpr, String);

impl Bound {
    /// Parses a position. The `@` before a time is optional.
    fn parse(text: &str, default: &str, now_ms: i64) -> Result<Bound> {
        let text = if text.trim().is_empty() { default } else { text.trim() };
        let parse = |text: String| {
            parse_offset(&text, now_ms)
                .ok()
                .filter(|expr| *expr != OffsetExpr::Stored)
                .map(|expr| Bound(expr, text))
        };
        parse(in_utc(text)).or_else(|| parse(format!("@{text}"))).ok_or_else(|| {
            PageError::invalid(format!(
                "invalid position '{text}': use an offset such as 120 or -50, or a time such as \
                 -1h or 2026-01-31 12:00"
            ))
        })
    }
}

/// Rewrites a date or time without a zone as `@TIME` in UTC, because pages show UTC. Other
/// positions are returned unchanged.
pub fn in_utc(position: &str) -> String {
    let text = position.strip_prefix('@').unwrap_or(position).trim_end_matches("UTC").trim();
    let is_offset = position.bytes().all(|byte| byte.is_ascii_digit())
        || !text.starts_with(|first: char| first.is_ascii_digit());
    // `civil::DateTime` would ignore a zone.
    let has_zone = text.contains('[') || text.parse::<Timestamp>().is_ok();
    match text.parse::<civil::DateTime>() {
        Ok(time) if !is_offset && !has_zone => format!("@{time}Z"),
        _ => position.to_owned(),
    }
}

/// Returns the `klog consume --grep` argument. The pattern is checked here, because the filter's
/// error names that flag.
fn grep(field: &str, pattern: &str) -> Result<Search> {
    regex::bytes::Regex::new(pattern).map_err(|error| {
        PageError::invalid(format!("invalid regular expression '{pattern}': {error}"))
    })?;
    Ok(Search::Grep(format!("{field}:{pattern}")))
}

impl RecordQuery {
    pub fn parse(request: &PageRequest) -> Result<RecordQuery> {
        let search = match (request.text("in"), request.text("q")) {
            (_, "") => Search::All,
            ("value" | "", pattern) => grep("v", pattern)?,
            ("key", pattern) => grep("k", pattern)?,
            ("header", text) => {
                let (name, pattern) = text.split_once(':').unwrap_or((text, ""));
                grep(&format!("h:{name}"), pattern)?
            }
            ("jq", code) => Search::Jq(code.to_owned()),
            (field, _) => {
                return Err(PageError::invalid(format!(
                    "cannot search in '{field}': use value, key, header or jq"
                )));
            }
        };

        let order = match request.text("order") {
            "oldest" if !request.has("tail") => Order::OldestFirst,
            "" | "newest" | "oldest" => Order::NewestFirst,
            other => {
                return Err(PageError::invalid(format!(
                    "unknown order '{other}': use newest or oldest"
                )));
            }
        };

        // With `now`, relative times mean the same as in an earlier request.
        let now_ms = request.number("now")?.unwrap_or_else(now_ms);
        Ok(RecordQuery {
            topic: request.topic()?,
            search,
            formats: Formats::parse(request)?,
            order,
            partition: request.number("partition")?,
            from: Bound::parse(request.text("from"), "start", now_ms)?,
            to: Bound::parse(request.text("to"), "end", now_ms)?,
            searches_end: !request.has("before") && !request.has("tail"),
        })
    }

    /// Returns the timestamps that the records in [`Self::ranges`] must have.
    pub fn times(&self) -> TimeFilter {
        TimeFilter::of(self.range())
    }

    pub fn range(&self) -> OffsetRange {
        OffsetRange { from: Some(self.from.0), to: Some(self.to.0) }
    }

    /// Resolves the range in each available partition. Also returns the error of an unavailable
    /// one.
    pub async fn ranges(&self, client: &Client) -> Result<(Ranges, Option<ClientError>)> {
        client.refresh_topic(&self.topic, false).await?;
        let selected = self.partition.map(|partition| BTreeSet::from([partition]));
        let admin = client.admin();
        let tps = offsets::list_partitions(client, self.topic.as_str(), selected.as_ref()).await?;
        let mut watermarks =
            Watermarks::fetch(&admin, &tps, client.config().consumer.isolation).await?;
        if watermarks.failed.len() == tps.len() {
            watermarks = watermarks.require_all()?;
        }

        let starts = offsets::resolve(&admin, self.from.0, &watermarks).await?;
        let ends: Vec<_> = match self.to.0 {
            OffsetExpr::Time(ms) if self.searches_end => {
                let found =
                    time_range::find_ends(client, ms, &watermarks, &Warnings::default()).await?;
                found.into_iter().map(|(tp, range)| (tp, range.end)).collect()
            }
            OffsetExpr::Time(_) => watermarks.end_offsets().collect(),
            to => offsets::resolve(&admin, to, &watermarks).await?,
        };
        let ranges = starts
            .into_iter()
            .zip(ends)
            .map(|((tp, start), (_, end))| (tp, start..end))
            .collect_map();
        Ok((ranges, watermarks.failed.pop().map(|(_, error)| error)))
    }

    /// Returns the `klog consume` command for the list.
    pub fn command(&self, request: &PageRequest, page_len: usize) -> CommandLine {
        let mut command = request
            .registry_command("consume")
            .arg(&self.topic)
            .flag("-p", request.text("partition").trim());
        if self.range_argument().is_empty()
            && !request.has("before")
            && self.order == Order::NewestFirst
        {
            command = command.flag("--tail", &page_len.to_string());
        }
        command = self.add_filter_flags(command);
        if self.order == Order::OldestFirst {
            command = command.flag("--order", "time").flag(
                "-c",
                &if request.has("after") { String::new() } else { page_len.to_string() },
            );
        }
        self.formats.add_flags(request, command.switch("-e", !request.has("tail")))
    }

    /// Adds the flags with which `klog topic redrive` selects the same records.
    pub fn add_redrive_flags(&self, request: &PageRequest, command: CommandLine) -> CommandLine {
        let decodes = request.has("q")
            && request.text("in") != "header"
            && request.console.config.registry.is_some();
        self.add_filter_flags(command).flag("-s", if decodes { "auto" } else { "" })
    }

    fn add_filter_flags(&self, command: CommandLine) -> CommandLine {
        let command = command.flag("-o", &self.range_argument());
        match &self.search {
            Search::All => command,
            Search::Grep(text) => command.flag("--grep", text),
            // The newline ends a comment.
            Search::Jq(code) => command.flag(
                "--jq",
                &format!("try ({code}{})", if code.contains('#') { "\n" } else { "" }),
            ),
        }
    }

    /// Returns the argument of `-o`, which is empty for the whole log.
    fn range_argument(&self) -> String {
        match (&self.from, &self.to) {
            (Bound(OffsetExpr::Start, _), Bound(OffsetExpr::End, _)) => String::new(),
            (Bound(_, from), Bound(OffsetExpr::End, _)) => from.clone(),
            (Bound(_, from), Bound(_, to)) => format!("{from}:{to}"),
        }
    }
}

/// Parses a cursor such as `0-120.1-87`: for each partition, the offset at which the previous page
/// ended.
pub fn parse_cursor(text: &str) -> Result<BTreeMap<i32, i64>> {
    let entry = |entry: &str| {
        let (partition, offset) = entry.split_once('-')?;
        Some((partition.parse().ok()?, offset.parse().ok().filter(|offset| *offset >= 0)?))
    };
    let entries = text.split_terminator('.').map(entry).collect::<Option<_>>();
    entries.ok_or_else(|| {
        PageError::invalid(
            "the offsets in this link are malformed: start again from the first page",
        )
    })
}

pub fn format_cursor(cursor: &BTreeMap<i32, i64>) -> String {
    cursor
        .iter()
        .map(|(partition, offset)| format!("{partition}-{offset}"))
        .collect::<Vec<_>>()
        .join(".")
}
