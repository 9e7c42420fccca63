//! Validates the flags of `klog consume`.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::time::Duration;

use klog::client::ClientError;
use klog::internal::records::csv_rows::CsvCells;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange, parse_offsets};
use klog::internal::records::output::OutputFormat;
use klog::internal::records::terminal::Rendering;
use klog::internal::records::time::now_ms;
use klog::internal::registry::serdes::Decoding;
use klog::internal::schema::Fields;
use klog::internal::tools::read::pipeline::{
    Decodings, Expression, Map, Need, Needs, Nesting, Pipeline, Presentation,
};
use klog::internal::tools::read::source::Subscription;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::types::TopicName;

use super::args::{ConsumeArgs, Order, OutputType, ValueType};
use super::fingerprints::LazyFingerprints;
use super::schema_hint::SchemaHint;
use crate::args::{patterns, unique};
use crate::cmd::bad_records::ProblemCounts;
use crate::context::Context;
use crate::error::Failure;

pub const AUTO_COMMIT: &str = "enable.auto.commit";
/// `--tail` buffers its records in memory, so it needs a limit.
const TAIL_MAX: usize = 1_000_000;

/// The validated flags.
#[derive(Debug)]
pub struct Options {
    /// The names or patterns as given.
    pub topics: Vec<String>,
    pub subscription: Subscription,
    pub regex: bool,
    pub partitions: Option<BTreeSet<i32>>,
    pub range: OffsetRange,
    /// The start of an offset range. The fetch starts earlier if the log has not reached that
    /// offset yet.
    pub first_offset: u64,
    /// The timestamps of the records to print.
    pub times: TimeFilter,
    /// `-e`: do not wait for records that are produced after the start.
    pub exit: bool,
    pub count: Option<u64>,
    pub layout: Layout,
    pub fingerprints: LazyFingerprints,
    pub schema_hint: SchemaHint,
    pub csv_cells: CsvCells,
    pub rendering: Rendering,
    pub pipeline: Pipeline,
    pub jq: Option<Expression>,
    pub timeout: Option<Duration>,
    pub merges_by_time: bool,
    /// The group whose committed offsets are the start.
    pub backlog: Option<String>,
    /// Whether to print transaction markers.
    pub control: bool,
    pub problem_counts: ProblemCounts,
    /// The client properties that flags set.
    pub properties: Vec<(&'static str, String)>,
}

/// The output format of a record.
#[derive(Debug)]
pub enum Layout {
    /// The value and `end`. If `key` is set, the key and that delimiter come first.
    Plain {
        key: Option<Vec<u8>>,
        end: Vec<u8>,
        null: &'static [u8],
    },
    Format(Box<OutputFormat>),
    Json,
    Csv,
}

impl Options {
    pub fn new(args: &ConsumeArgs, ctx: &Context) -> anyhow::Result<Options> {
        let topics: Vec<String> = unique(&[&args.from[..], &args.topic].concat())
            .into_iter()
            .map(str::to_owned)
            .collect();
        if topics.is_empty() && (args.backlog.is_none() || args.regex) {
            return Err(Failure::usage("no topic was given")
                .hint("usage: klog consume TOPIC")
                .into());
        }

        let range = range(args)?;
        check_conflicts(args)?;
        let subscription = if args.regex {
            Subscription::Patterns(patterns(&topics)?)
        } else {
            Subscription::Named(
                topics
                    .iter()
                    .map(|topic| TopicName::new(topic))
                    .collect::<Result<_, _>>()
                    .map_err(ClientError::from)?,
            )
        };

        let layout = layout(args, ctx.out.json)?;
        let mut pipeline = args.pipeline.parse()?;
        let jq = args.jq.as_deref().map(|code| Expression::parse("--jq", code, pipeline.on_error));
        let jq = jq.transpose()?;
        if args.raw {
            let decodings = &mut pipeline.decodings;
            decodings.raw_internal = true;
            decodings.key.get_or_insert(Decoding::Raw);
            decodings.value.get_or_insert(Decoding::Raw);
        }
        pipeline.output = presentation(args, &layout, jq.as_ref(), &pipeline.decodings);
        if let Some(jq) = &jq {
            pipeline.output_fields = Fields::NONE;
            pipeline.add_output(jq);
        }
        if let Some(code) = &args.map {
            args.pipeline.allow_map()?;
            pipeline.show_edits(Map::parse(code)?);
        }
        args.pipeline.find_registry(&mut pipeline, ctx)?;
        let prints_lines = matches!(layout, Layout::Plain { .. });
        Ok(Options {
            schema_hint: SchemaHint::new(args, prints_lines, &pipeline, ctx.out),
            topics,
            subscription,
            regex: args.regex,
            partitions: args.partitions.clone(),
            properties: properties(args),
            range,
            first_offset: first_offset(args, range),
            // A share group would accept the records that the filter drops.
            times: if args.share.is_some() { TimeFilter::default() } else { TimeFilter::of(range) },
            exit: exits(args),
            count: args.count,
            layout,
            fingerprints: LazyFingerprints::new(ctx, args.pipeline.registry.clone()),
            csv_cells: if args.exact_cells { CsvCells::Exact } else { CsvCells::Spreadsheet },
            rendering: rendering(),
            pipeline,
            jq,
            timeout: args.timeout,
            merges_by_time: args.order == Some(Order::Time),
            backlog: args.backlog.clone(),
            control: args.control,
            problem_counts: ProblemCounts::new(ctx.out),
        })
    }

    /// Returns how long a run with an end waits for the transactions that were open at its start.
    pub fn transaction_timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }

    /// Returns whether a filter, `--map` or `--jq` selects the records.
    pub fn is_search(&self) -> bool {
        !self.pipeline.selection.is_empty() || self.pipeline.map.is_some() || self.jq.is_some()
    }
}

/// A group may have its committed offsets before the range.
fn first_offset(args: &ConsumeArgs, range: OffsetRange) -> u64 {
    match (range.from, range.to, args.group.as_ref().or(args.share.as_ref())) {
        (Some(OffsetExpr::At(offset)), Some(_), None) => offset,
        _ => 0,
    }
}

/// Returns what the output needs of a selected record. Without `-s`, `--jq` or CSV, only a terminal
/// gets it decoded.
fn presentation(
    args: &ConsumeArgs,
    layout: &Layout,
    jq: Option<&Expression>,
    decodings: &Decodings,
) -> Presentation {
    let format_has = |parts: &[&str]| {
        args.format.as_ref().is_some_and(|format| parts.iter().any(|part| format.contains(part)))
    };
    // A command or a share group must not get a record whose decoding failed with a warning.
    let is_displayed = std::io::stdout().is_terminal()
        && args.exec.is_none()
        && args.share.is_none()
        && !format_has(&["{hex}", "{base64}", "%K", "%V", "%S", "%R"]);
    let printed = |decoding: &Option<Decoding>| {
        if is_displayed && decoding.is_none() { Need::Displayed } else { Need::Optional }
    };
    let key = printed(&decodings.key);
    let value = printed(&decodings.value);
    let is_structured = jq.is_some() || matches!(layout, Layout::Json | Layout::Csv);
    let needs = match jq {
        Some(jq) => jq.needs_showing(key),
        None if matches!(layout, Layout::Csv) => Needs { key, value: Need::Read },
        None if is_structured || args.key_delimiter.is_some() || format_has(&["%k", "%K"]) => {
            Needs { key, value }
        }
        None => Needs { key: Need::Unused, value },
    };
    let nesting = match (args.value, jq) {
        (Some(ValueType::Text), _) => Nesting::Never,
        (Some(ValueType::Json), _) | (None, Some(_)) => Nesting::Always,
        (None, None) => Nesting::Decoded,
    };
    Presentation { needs, nesting, quotes_line_breaks: !is_structured, shows_edits: false }
}

fn exits(args: &ConsumeArgs) -> bool {
    args.exit || args.last_per_key || args.backlog.is_some()
}

/// Combines `-o` and `-e`.
fn range(args: &ConsumeArgs) -> Result<OffsetRange, Failure> {
    let range = parse_offsets(&args.offset, now_ms())?.with_zero_as_start();
    if args.group.is_none() && range.from == Some(OffsetExpr::Stored) {
        return Err(
            Failure::usage("-o stored requires a consumer group").hint("set one with -g GROUP")
        );
    }
    if !exits(args) && matches!(range.to, Some(OffsetExpr::Time(to)) if to > now_ms()) {
        return Err(Failure::usage("the end of the range is in the future")
            .hint("add -e to read up to the current end of the log"));
    }
    Ok(OffsetRange { to: range.to.or(exits(args).then_some(OffsetExpr::End)), ..range })
}

fn check_conflicts(args: &ConsumeArgs) -> Result<(), Failure> {
    if args.group.is_some() && args.partitions.is_some() {
        return Err(Failure::usage("cannot use -p with -g: the group assigns the partitions"));
    }
    let joins = first_given(&[("-g", args.group.is_some()), ("--share", args.share.is_some())]);
    let reorders = first_given(&[
        ("--tail", args.tail.is_some()),
        ("--order", args.order.is_some()),
        ("--control", args.control),
    ]);
    let starts = first_given(&[("-o", !args.offset.is_empty()), ("--tail", args.tail.is_some())]);
    let last_per_key = args.last_per_key.then_some("--last-per-key");
    let backlog = args.backlog.is_some().then_some("--backlog");
    let partitioner = args.pipeline.partitioner.map(|_| "--partitioner");
    let names_partitions = first_given(&[("-p", args.partitions.is_some())]).or(joins);
    let names_topics = first_given(&[
        ("-r", args.regex),
        ("several topics", args.from.len() + args.topic.len() > 1),
        ("all topics of a group", args.from.len() + args.topic.len() == 0),
    ]);
    let conflicts = [
        (partitioner, names_partitions, "both choose the partitions"),
        (partitioner, names_topics, "it chooses a partition of one topic"),
        (backlog, joins, "it reads without joining a group"),
        (backlog, starts, "both set the start offset"),
        (last_per_key, joins, "it must read all records of a partition, and commits nothing"),
        (last_per_key, reorders, "it prints one record per key, in offset order"),
    ];
    if let Some((flag, other, reason)) =
        conflicts.into_iter().find_map(|(flag, other, reason)| Some((flag?, other?, reason)))
    {
        return Err(Failure::usage(format!("cannot use {flag} with {other}: {reason}")));
    }

    let group_flag = first_given(&[
        ("--instance-id", args.instance_id.is_some()),
        ("--protocol", args.protocol.is_some()),
    ]);
    if let (Some(flag), None) = (group_flag, &args.group) {
        return Err(Failure::usage(format!("{flag} requires a consumer group"))
            .hint("set one with -g GROUP"));
    }
    match (args.tail, first_given(&[("-o", !args.offset.is_empty()), ("-g", args.group.is_some())]))
    {
        (Some(tail), _) if tail > TAIL_MAX => Err(Failure::usage(format!(
            "--tail is limited to {TAIL_MAX} records because it buffers them in memory"
        ))
        .hint("use -o -N to read the last N offsets of each partition")),
        (Some(_), Some(flag)) => {
            Err(Failure::usage(format!("cannot use --tail with {flag}: both set the start offset")))
        }
        _ => Ok(()),
    }
}

fn rendering() -> Rendering {
    let variable = |name| std::env::var_os(name).unwrap_or_default();
    if !std::io::stdout().is_terminal() {
        Rendering::Raw
    } else if variable("NO_COLOR").is_empty() && variable("TERM") != "dumb" {
        Rendering::Coloured
    } else {
        Rendering::Escaped
    }
}

fn layout(args: &ConsumeArgs, json: bool) -> Result<Layout, Failure> {
    let null: &[u8] = if args.null { b"NULL" } else { b"" };
    let json = first_given(&[
        ("-J", args.json_lines),
        ("--json", json),
        ("--output json", args.output == Some(OutputType::Json)),
    ]);
    let csv = (args.output == Some(OutputType::Csv)).then_some("--output csv");
    let not_json = csv.or((args.output == Some(OutputType::Text)).then_some("--output text"));
    let format = args.format.is_some().then_some("-f");
    let jq = args.jq.is_some().then_some("--jq");
    let key = args.key_delimiter.is_some().then_some("-K");
    if let Some((flag, other)) =
        format.zip(json.or(csv).or(jq)).or(not_json.zip(json)).or(key.zip(jq))
    {
        let failure =
            Failure::usage(format!("cannot use {flag} with {other}: both set the output format"));
        return Err(if other == "--jq" {
            failure.hint("select the output in the expression, as in --jq 'select(…) | .offset'")
        } else {
            failure
        });
    }

    if let Some((flag, other)) =
        key.or(args.delimiter.is_some().then_some("-D")).zip(json.or(csv).or(format))
    {
        return Err(Failure::usage(format!(
            "cannot use {flag} with {other}: {flag} applies only to plain output"
        )));
    }
    if args.value == Some(ValueType::Json) && json.or(jq).is_none() {
        return Err(Failure::usage("--value json requires JSON output").hint("add -J"));
    }
    if args.exact_cells && csv.is_none() {
        return Err(Failure::usage("--exact-cells requires CSV output").hint("add --output csv"));
    }
    if json.is_some() {
        return Ok(Layout::Json);
    }

    if csv.is_some() {
        return Ok(Layout::Csv);
    }
    if let Some(format) = &args.format {
        return Ok(Layout::Format(Box::new(
            OutputFormat::parse(format, null)?.with_rendering(rendering()),
        )));
    }
    Ok(Layout::Plain {
        key: args.key_delimiter.clone(),
        end: args.delimiter.clone().unwrap_or_else(|| b"\n".to_vec()),
        null,
    })
}

fn properties(args: &ConsumeArgs) -> Vec<(&'static str, String)> {
    let properties = [
        ("group.id", args.group.clone()),
        ("group.instance.id", args.instance_id.clone()),
        ("group.protocol", args.protocol.clone()),
        ("isolation.level", args.isolation.as_ref().map(|level| format!("read_{level}"))),
    ];
    properties.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

pub fn first_given(flags: &[(&'static str, bool)]) -> Option<&'static str> {
    flags.iter().find(|(_, is_given)| *is_given).map(|(flag, _)| *flag)
}
