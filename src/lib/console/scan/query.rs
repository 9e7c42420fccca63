//! The selection of records that a URL describes.

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::TimeZone;

use super::formats::Formats;
use crate::client::{Client, ClientError};
use crate::console::error::{PageError, Result};
use crate::console::request::PageRequest;
use crate::console::topology::{check_id, id_text};
use crate::records::command_line::CommandLine;
use crate::records::jq::JqFilter;
use crate::records::offset_expr::{
    OffsetExpr, OffsetRange, parse_offset, parse_range, parse_typed,
};
use crate::records::text::count_of;
use crate::records::time::{format_time, now_ms};
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::backward_search::Order;
use crate::tools::read::pipeline::{Need, Needs, OnError};
use crate::tools::read::scan::Search;
use crate::tools::read::source::Ranges;
use crate::tools::read::time_range::TimeFilter;
use crate::types::{Offset, TopicName};

/// The parameters that select records, without the cursor.
pub const SELECTION: &[&str] =
    &["in", "q", "partition", "from", "to", "order", "key_format", "value_format", "raw"];

/// The parameters that fix the offsets and relative times of a selection to those of one moment.
pub const WINDOW: &[&str] = &["id", "now", "starts", "ends"];

pub struct RecordQuery {
    pub topic: TopicName,
    pub search: Search,
    pub formats: Formats,
    pub order: Order,
    /// The time that relative times count from.
    pub now_ms: i64,
    /// The id that the topic must have, because the offsets of a cursor belong to it.
    pub topic_id: Option<String>,
    partition: Option<i32>,
    /// The start and end offsets of an earlier request, which replace `from` and `to`.
    window: [Cursor; 2],
    from: OffsetExpr,
    to: OffsetExpr,
    times: TimeFilter,
    /// The argument of `klog consume -o`, which is empty for the whole log.
    range_argument: String,
}

/// An offset for each partition index.
pub type Cursor = BTreeMap<i32, i64>;

/// The offsets that a query selects at one moment.
pub struct Resolved {
    pub ranges: Ranges,
    /// The start and end offsets of the partitions in `ranges`.
    pub logs: Watermarks,
    pub topic_id: String,
    /// The error of a partition that `ranges` lacks.
    pub unavailable: Option<ClientError>,
    /// The number of offsets in the query's window that the logs no longer have.
    pub deleted_count: i64,
}

/// Parses the fields From and Before as `klog consume -o` does. Also returns that argument, which is
/// empty for the whole log.
fn parse_bounds(from: &str, to: &str, now_ms: i64) -> Result<(OffsetRange, String)> {
    let parse = |text: &str, default: &str| {
        let argument = position_argument(if text.is_empty() { default } else { text });
        match parse_offset(&argument, now_ms) {
            Ok(OffsetExpr::Stored) | Err(_) => Err(PageError::invalid(format!(
                "invalid position '{text}': use an offset such as 120 or -50, or a time such as \
                 -1h or 2026-01-31 12:00"
            ))),
            // A command that is run later must mean the same time.
            Ok(position @ OffsetExpr::Time(ms))
                if parse_offset(&argument, now_ms + 1).ok() != Some(position) =>
            {
                Ok((position, format!("@{}", format_time(ms))))
            }
            Ok(position) => Ok((position, argument)),
        }
    };
    let (start, from_argument) = parse(from, "start")?;
    let (end, to_argument) = parse(to, "end")?;
    let argument = match (start, end) {
        (OffsetExpr::Start, OffsetExpr::End) => String::new(),
        (_, OffsetExpr::End) => from_argument,
        // Without an `@`, a duration counts from the start time.
        (OffsetExpr::Time(_), _) if to.starts_with('+') => format!("{from_argument}:{to}"),
        (_, _) => format!("{from_argument}:{to_argument}"),
    };
    if end == OffsetExpr::End {
        return Ok((OffsetRange { from: Some(start), to: Some(end) }, argument));
    }
    let range = parse_range(&argument, now_ms).map_err(|error| {
        let error = PageError::from(error);
        match (start, end) {
            (OffsetExpr::Time(_), OffsetExpr::At(_)) => {
                error.with_line("After a time, a number is read as a timestamp, not as an offset.")
            }
            (_, _) => error,
        }
    })?;
    Ok((range, argument))
}

/// Returns a position as the command line takes it. Pages show times in UTC.
pub fn position_argument(position: &str) -> String {
    let parsed = parse_typed(position, now_ms(), &TimeZone::UTC);
    parsed.map_or_else(|| position.to_owned(), |(_, argument)| argument)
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
            ("exact_key", key) => Search::Key(key.to_owned()),
            ("where", code) => Search::Where(code.to_owned()),
            ("jq", code) => Search::Jq(code.to_owned()),
            (field, _) => {
                return Err(PageError::invalid(format!(
                    "cannot search in '{field}': use value, key, exact_key, header, where or jq"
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
        let (range, mut range_argument) =
            parse_bounds(request.text("from").trim(), request.text("to").trim(), now_ms)?;
        // A start time without an end is only a position, after which older records can follow.
        let is_open = range.to == Some(OffsetExpr::End);
        let to = if is_open && request.has("tail") { None } else { range.to };
        if is_open && to.is_some() && matches!(range.from, Some(OffsetExpr::Time(_))) {
            range_argument += ":end";
        }
        Ok(RecordQuery {
            times: TimeFilter::of(OffsetRange { to, ..range }),
            topic: request.topic()?,
            search,
            formats: Formats::parse(request)?,
            order,
            now_ms,
            topic_id: request.has("id").then(|| request.text("id").to_owned()),
            partition: request.number("partition")?,
            window: [parse_cursor(request.text("starts"))?, parse_cursor(request.text("ends"))?],
            from: range.from.unwrap_or(OffsetExpr::Start),
            to: range.to.unwrap_or(OffsetExpr::End),
            range_argument,
        })
    }

    /// Returns the timestamps that the records in [`Self::resolve`] must have.
    pub fn times(&self) -> TimeFilter {
        self.times
    }

    /// Returns what the list, the export, a redrive and their commands do with a bad record.
    /// It is skipped only if the search cannot judge it, because dead letters are often such records.
    pub fn on_error(&self) -> OnError {
        // `--on-error raw` would stop where an expression fails, and show it binary data as null.
        if self.reads_value() || self.search.is_expression() { OnError::Skip } else { OnError::Raw }
    }

    /// Returns what a search with [`OnError::Skip`] needs of a match. A part in the Auto format is
    /// needed only as `lenient`, so that a key which is merely shown cannot drop a match.
    pub fn needs(&self, lenient: Need) -> Needs {
        let [key, value] = self.formats.0.map(|it| if it == "auto" { lenient } else { Need::Read });
        Needs { key, value: if self.reads_value() { Need::Read } else { value } }
    }

    fn reads_value(&self) -> bool {
        match &self.search {
            Search::All | Search::Key(_) => false,
            Search::Grep(argument) => argument.starts_with("v:"),
            Search::Where(code) | Search::Jq(code) => JqFilter::code_reads(code, "value"),
        }
    }

    /// Returns whether the offsets are those of an earlier request.
    pub fn has_window(&self) -> bool {
        !self.window[0].is_empty()
    }

    /// Returns whether the user has asked for only some of the records, and so wants their number.
    pub fn is_narrowed(&self) -> bool {
        self.search != Search::All || !self.range_argument.is_empty()
    }

    pub fn range(&self) -> OffsetRange {
        OffsetRange { from: Some(self.from), to: Some(self.to) }
    }

    /// Resolves the range in each available partition. An entry of `after` replaces the start of
    /// its partition, so a position such as `-10` is resolved only once.
    pub async fn resolve(&self, client: &Client, after: &Cursor) -> Result<Resolved> {
        let topic = client.refresh_topic(&self.topic, false).await?;
        if let Some(id) = &self.topic_id {
            check_id(id, &topic)?;
        }
        let selected = self.partition.map(|partition| BTreeSet::from([partition]));
        let admin = client.admin();
        let tps = offsets::list_partitions(client, self.topic.as_str(), selected.as_ref()).await?;
        let mut watermarks =
            Watermarks::fetch(&admin, &tps, client.config().consumer.isolation).await?;
        if watermarks.failed.len() == tps.len() {
            watermarks = watermarks.require_all()?;
        }

        let starts = offsets::resolve(&admin, self.from, &watermarks).await?;
        let ends: Vec<_> = match self.to {
            // A late record can be anywhere. A page looks for it with progress, and can continue.
            OffsetExpr::Time(_) => watermarks.end_offsets().collect(),
            to => offsets::resolve(&admin, to, &watermarks).await?,
        };
        let counts_from_end = matches!(self.from, OffsetExpr::End | OffsetExpr::BeforeEnd(_));
        let mut ranges = Ranges::new();
        let mut deleted_count = 0_i64;
        for ((tp, resolved), (_, end)) in starts.into_iter().zip(ends) {
            let Some((log_start, log_end)) = watermarks.of(&tp) else { continue };
            let window = self
                .window
                .each_ref()
                .map(|cursor| cursor.get(&tp.partition.get()).copied().and_then(Offset::new));
            let [fixed_start, fixed_end] =
                window.map(|offset| offset.map(|offset| offset.clamp(log_start, log_end)));
            if let ([Some(first), Some(end)], Some(kept_first), Some(kept_end)) =
                (window, fixed_start, fixed_end)
            {
                let deleted = (end - first).get() - (kept_end - kept_first).get();
                deleted_count = deleted_count.saturating_add(deleted.max(0));
            }
            let resolved = fixed_start.unwrap_or(resolved);
            let end = fixed_end.unwrap_or(end);
            let start = match after.get(&tp.partition.get()).copied().and_then(Offset::new) {
                Some(offset) => offset.clamp(log_start, log_end),
                // The partition is new or was unavailable, and its end has moved since.
                None if !after.is_empty() && counts_from_end => log_start,
                None => resolved,
            };
            ranges.insert(tp, start..end);
        }
        let unavailable = watermarks.failed.pop().map(|(_, error)| error);
        let topic_id = id_text(topic.id);
        Ok(Resolved { ranges, logs: watermarks, topic_id, unavailable, deleted_count })
    }

    /// Returns the `klog consume` command for the list. A window needs one for each partition.
    pub fn command(&self, request: &PageRequest, page_len: usize) -> String {
        let [starts, ends] = &self.window;
        let mut commands = Vec::new();
        for (partition, start) in starts {
            let Some(end) = ends.get(partition).filter(|end| start < *end) else { continue };
            let command = request.registry_command("consume").arg(&self.topic);
            let command = command.flag("-p", &partition.to_string());
            let command =
                self.add_search_flags(request, command.flag("-o", &format!("{start}:{end}")));
            commands.push(self.add_format_flags(request, command.switch("-e", true)).to_string());
        }
        if commands.is_empty() {
            commands.push(self.command_for_range(request, page_len).to_string());
        }
        commands.join("; ")
    }

    fn command_for_range(&self, request: &PageRequest, page_len: usize) -> CommandLine {
        let mut command = request
            .registry_command("consume")
            .arg(&self.topic)
            .flag("-p", request.text("partition").trim());
        if self.range_argument.is_empty()
            && !request.has("before")
            && self.order == Order::NewestFirst
        {
            command = command.flag("--tail", &page_len.to_string());
        }
        command = self.add_search_flags(request, command.flag("-o", &self.range_argument));
        if self.order == Order::OldestFirst {
            command = command.flag("--order", "time").flag(
                "-c",
                &if request.has("after") { String::new() } else { page_len.to_string() },
            );
        }
        self.add_format_flags(request, command.switch("-e", !request.has("tail")))
    }

    /// Returns the search for a tool that cannot use the results of an expression.
    pub fn condition(&self) -> Search {
        if let Search::Jq(code) = &self.search {
            return Search::Where(code.clone());
        }
        self.search.clone()
    }

    /// Adds the flags with which `klog topic redrive` selects the same records.
    pub fn add_redrive_flags(&self, command: CommandLine) -> CommandLine {
        let on_error = if self.search == Search::All { OnError::Fail } else { self.on_error() };
        self.condition().add_flags(command.flag("-o", &self.range_argument), on_error)
    }

    fn add_format_flags(&self, request: &PageRequest, command: CommandLine) -> CommandLine {
        // `-s auto` would make `--on-error skip` leave out what the list shows as stored.
        if self.on_error() == OnError::Skip {
            let decodes_value = self.reads_value() && request.console.config.registry.is_some();
            return self
                .formats
                .add_deserializers([None, decodes_value.then_some("auto")], command);
        }
        self.formats.add_flags(request, command)
    }

    fn add_search_flags(&self, request: &PageRequest, command: CommandLine) -> CommandLine {
        let may_fail = self.search.is_expression() || self.formats.may_decode(&request.console);
        self.search.add_flags(command, if may_fail { self.on_error() } else { OnError::Fail })
    }
}

/// Explains [`Resolved::deleted_count`], unless it is zero.
pub fn describe_deleted(count: i64) -> Option<String> {
    let offsets = count_of(count.unsigned_abs(), "offset");
    (count > 0)
        .then(|| format!("Since the search, the brokers have deleted {offsets} of its range."))
}

/// Parses a cursor such as `0-120.1-87`: for each partition, the offset at which the previous page
/// ended.
pub fn parse_cursor(text: &str) -> Result<Cursor> {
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

pub fn format_cursor(cursor: &Cursor) -> String {
    cursor
        .iter()
        .map(|(partition, offset)| format!("{partition}-{offset}"))
        .collect::<Vec<_>>()
        .join(".")
}
