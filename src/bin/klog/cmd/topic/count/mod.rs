//! `klog topic count`.

mod print;

use std::num::NonZeroUsize;
use std::ops::ControlFlow;

use klog::client::ClientError;
use klog::client::{Consumer, Fetched};
use klog::internal::client::StoredBatch;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::records::periods::Periods;
use klog::internal::records::time::now_ms;
use klog::internal::schema::Fields;
use klog::internal::tools::copy::CLIENT_PROPERTIES;
use klog::internal::tools::read::count::{Count, CountParams, Counted, Counter, Function, Rank};
use klog::internal::tools::read::pipeline::{Expression, Problem, Progress};
use klog::internal::tools::read::snapshot;
use klog::internal::tools::read::source::{Ranges, Source};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{ToolError, ToolErrorKind};
use klog::types::Offset;
use klog::types::TopicName;

use self::print::{Format, Printer};
use super::copy::SourceWaitArgs;
use super::filter::{Filter, FilterArgs};
use crate::args::{self, Partitions};
use crate::cmd::pipeline;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::{FAILED, Failure, SilentExit};
use crate::output::Unit;
use crate::process::parallel::{in_order, threads_count};
use crate::session::{self, CommandProperties, Session};

/// Fetches are collected until each thread has this much to count.
const ROUND_BYTES_PER_THREAD: usize = 2 << 20;
/// A thread takes batches with about this many offsets at a time.
const PIECE_OFFSETS: i64 = 512;
/// A piece has no output, so any number of them may be finished early.
const PIECES_AHEAD: usize = 1024;

const FORMATS: &[(&str, Format)] =
    &[("text", Format::Text), ("csv", Format::Csv), ("json", Format::Json)];
const COLUMNS: &[(&str, &str)] = &[
    ("records", "records"),
    ("bytes", "bytes"),
    ("tombstones", "tombstones"),
    ("sum", "sum"),
    ("min", "min"),
    ("max", "max"),
    ("avg", "avg"),
];

#[derive(clap::Args)]
struct CountArgs {
    /// Topic name
    topic: String,
    /// Group by a jq expression (repeatable)
    ///
    /// A record counts once for each distinct result, and under null if it has none.
    #[arg(long, value_name = "EXPR")]
    by: Vec<String>,
    /// Group by time, e.g. 15m, 1h, 1d, 1w or 1mo
    ///
    /// Periods follow the local time zone, and empty ones are shown too.
    #[arg(long, value_name = "PERIOD")]
    every: Option<String>,
    /// Add up a number exactly (repeatable)
    ///
    /// A string that holds a number counts as that number. Null is left out, and any other result
    /// makes a bad record.
    #[arg(long, value_name = "EXPR")]
    sum: Vec<String>,
    /// Show the smallest number
    #[arg(long, value_name = "EXPR")]
    min: Vec<String>,
    /// Show the largest number
    #[arg(long, value_name = "EXPR")]
    max: Vec<String>,
    /// Show the mean of a number
    #[arg(long, value_name = "EXPR")]
    avg: Vec<String>,
    /// Show only the N largest groups
    ///
    /// With both --by and --every, that many of each period.
    #[arg(long, value_name = "N", value_parser = args::integer::<NonZeroUsize>)]
    top: Option<NonZeroUsize>,
    /// Rank groups by this column [default: records]
    #[arg(long, value_name = "COLUMN", value_parser = args::choice(COLUMNS))]
    sort: Option<&'static str>,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    partitions: Option<Partitions>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Print text (default), csv or json
    ///
    /// Text is a table on a terminal, and tab-separated in a pipe.
    #[arg(long, value_name = "TYPE", value_parser = args::choice(FORMATS))]
    output: Option<Format>,
    /// With --output csv, write cells unchanged
    ///
    /// Use it for a database. Formulas get no apostrophe, and an empty string is "" while null is
    /// empty.
    #[arg(long, hide_short_help = true)]
    exact_cells: bool,
    #[command(flatten)]
    memory: MemoryArgs,
    #[command(flatten)]
    wait: SourceWaitArgs,
}

/// The flag of the subcommands that keep something for each group or key.
#[derive(clap::Args)]
pub struct MemoryArgs {
    /// Memory for groups or keys, in MiB [default: 1024]
    ///
    /// Past this limit, the command fails.
    #[arg(long, value_name = "MIB", value_parser = args::integer::<NonZeroUsize>)]
    #[arg(hide_short_help = true)]
    max_memory: Option<NonZeroUsize>,
}

impl MemoryArgs {
    pub fn bytes_max(&self) -> usize {
        self.max_memory.map_or(1024, NonZeroUsize::get).saturating_mul(1 << 20)
    }
}

/// An aggregate as the user has asked for it.
struct AggregateFlag<'a> {
    function: Function,
    flag: &'static str,
    code: &'a str,
}

impl AggregateFlag<'_> {
    fn name(&self) -> &'static str {
        self.flag.trim_start_matches('-')
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("count", "Count records exactly, by field or over time", run)
        .details(
            "Reads the committed records that the topic has at the start. It prints their number, \
             the uncompressed size of their keys and values, the number of tombstones, and the \
             oldest and newest timestamp. Nothing is estimated.\n\n\
             Groups are sorted by period, and then from the largest. On a terminal, they have \
             bars, and the totals follow them.",
        )
        .examples(&[
            ("klog topic count orders --by .key --top 10", "Find the keys with the most records"),
            (
                "klog topic count orders -o @-1d --every 1h --sum .value.total",
                "Add up a field for each hour of the last day",
            ),
        ])
        .acls(&[(Resource::Topic, "read")])
}

fn run(args: CountArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let aggregates = aggregate_flags(&args);
    let filter = Filter::new(&args.filter, ctx)?;
    let mut params = parse_params(&args, &aggregates, &filter, ctx)?;
    let printer = Printer::new(&args, &aggregates, params.periods, out)?;
    if !params.has_groups() && (args.top.is_some() || args.sort.is_some()) {
        let failure = Failure::usage("--top and --sort need groups");
        return Err(failure.hint("add --by or --every, as in --by .key").into());
    }
    let rank = parse_rank(args.sort, &aggregates)?;

    let properties = CommandProperties { defaults: &[], required: CLIENT_PROPERTIES };
    let session = Session::open_parallel(session::config_with(ctx, properties)?)?;
    session.prefer_current();
    let mut tps = session.partitions(&args.topic, args.partitions.as_ref())?;
    if let Some(only) = pipeline::narrow(&mut params.pipeline, &session, &args.topic)? {
        tps.retain(|tp| tp.partition.get() == only);
    }
    let topic = TopicName::new(&args.topic).map_err(ClientError::from)?;
    pipeline::check_names(&params.pipeline, &session, &[topic], || Progress::None)?;
    let started_ms = now_ms();
    let ranges =
        snapshot::ranges(session.endpoint(), &tps, filter.range, args.wait.timeout(), &out)?;
    let is_trimmed = params.periods.is_some() && starts_at_trimmed_log(&session, &ranges)?;
    let (counted, gaps) = count(&session, ranges, &params, &filter)?;

    let time = |bound| if let Some(OffsetExpr::Time(ms)) = bound { Some(ms) } else { None };
    // "The last day" ends now, even if its last hours have no records.
    let ends_now =
        filter.has_relative_time && filter.range.to.is_none_or(|to| to == OffsetExpr::End);
    let end_ms = time(filter.range.to).or(ends_now.then_some(started_ms));
    // The periods before the oldest record may have had records.
    let start_ms = if is_trimmed { None } else { time(filter.range.from) };
    if is_trimmed && time(filter.range.from).is_some() {
        out.info(
            "older records were deleted, so the periods before the oldest record are left out",
        );
    }
    let empty = if args.top.is_some() && args.by.is_empty() {
        Vec::new()
    } else {
        counted.empty_periods(&params, start_ms, end_ms)?
    };
    let top = args.top.map(NonZeroUsize::get);
    let groups = rank.arrange(counted.groups.iter().chain(&empty), &params, top);
    printer.print(&counted, params.has_groups().then_some(&groups[..]), rank)?;
    for gap in &gaps {
        out.error(&gap.into());
    }
    if gaps.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}

/// Returns whether a range starts with the oldest record of a log that has lost earlier ones.
fn starts_at_trimmed_log(session: &Session, ranges: &Ranges) -> anyhow::Result<bool> {
    let logs = session.watermarks(&Vec::from_iter(ranges.keys().cloned()))?;
    Ok(ranges.iter().any(|(tp, range)| {
        logs.of(tp).is_some_and(|(start, _)| start > Offset::ZERO && range.start <= start)
    }))
}

fn aggregate_flags(args: &CountArgs) -> Vec<AggregateFlag<'_>> {
    let mut flags = Vec::new();
    for (function, flag, codes) in [
        (Function::Sum, "--sum", &args.sum),
        (Function::Min, "--min", &args.min),
        (Function::Max, "--max", &args.max),
        (Function::Avg, "--avg", &args.avg),
    ] {
        let codes = args::unique(codes).into_iter();
        flags.extend(codes.map(|code| AggregateFlag { function, flag, code }));
    }
    flags
}

fn parse_params(
    args: &CountArgs,
    aggregates: &[AggregateFlag<'_>],
    filter: &Filter,
    ctx: &Context,
) -> anyhow::Result<CountParams> {
    let mut params = CountParams {
        pipeline: filter.pipeline.clone(),
        times: TimeFilter::bounded(filter.range),
        periods: args.every.as_deref().map(Periods::parse).transpose()?,
        by: Vec::new(),
        aggregates: Vec::new(),
        memory_bytes_max: args.memory.bytes_max(),
    };
    let pipeline = &mut params.pipeline;
    pipeline.output_fields = Fields::NONE;
    let mut parse = |flag: &'static str, code: &str| {
        let expression = Expression::parse(flag, code, pipeline.on_error)?;
        pipeline.add_output(&expression);
        Ok::<_, ToolError>(expression)
    };
    for code in args::unique(&args.by) {
        params.by.push(parse("--by", code)?);
    }
    for AggregateFlag { function, flag, code } in aggregates {
        params.aggregates.push((*function, parse(flag, code)?));
    }
    args.filter.pipeline.find_registry(&mut params.pipeline, ctx)?;
    Ok(params)
}

fn parse_rank(column: Option<&str>, aggregates: &[AggregateFlag<'_>]) -> Result<Rank, Failure> {
    match column {
        None | Some("records") => Ok(Rank::Records),
        Some("bytes") => Ok(Rank::Bytes),
        Some("tombstones") => Ok(Rank::Tombstones),
        Some(name) => {
            let index = aggregates.iter().position(|aggregate| aggregate.name() == name);
            let missing = || Failure::usage(format!("--sort {name} needs --{name} EXPR"));
            index.map(Rank::Aggregate).ok_or_else(missing)
        }
    }
}

/// Reads the ranges, and counts their records on all cores. Also returns the gaps in them.
fn count(
    session: &Session,
    ranges: Ranges,
    params: &CountParams,
    filter: &Filter,
) -> Result<(Counted, Vec<ToolError>), ToolError> {
    let out = session.out;
    let count = Count::new(params);
    let mut counters = Vec::from_iter((0..threads_count()).map(|_| Counter::new(&count)));
    let mut progress = out.progress("read", Some(snapshot::offsets_count(&ranges)), Unit::Records);
    let mut source = Source::new(session.enter(|| Consumer::new(&session.client)), &out);
    session.block_on(source.read(ranges))?;
    let mut gaps = Vec::new();

    let mut offsets_count = 0;
    let mut round = Vec::new();
    let mut round_bytes = 0;
    while let Some(next) = session.block_on(source.next_records()).transpose() {
        let (fetched, end) = match next {
            Err(gap) if matches!(gap.kind, ToolErrorKind::SourceGap) => {
                gaps.push(gap);
                continue;
            }
            next => next?,
        };
        let read = end - fetched.from_offset();
        offsets_count += read.get().unsigned_abs();
        progress.set(offsets_count);
        round_bytes += fetched.bytes_len();
        round.push((fetched, end));
        if round_bytes >= counters.len() * ROUND_BYTES_PER_THREAD {
            count_fetches(&mut counters, &round, filter)?;
            round.clear();
            round_bytes = 0;
        }
    }
    count_fetches(&mut counters, &round, filter)?;
    progress.clear();
    Ok((count.finish(counters)?, gaps))
}

/// Consecutive batches of a fetch, with that fetch and the end of its range.
type Piece<'f> = ((&'f Fetched, Offset), Vec<StoredBatch<'f>>);

fn count_fetches(
    counters: &mut [Counter<'_>],
    fetches: &[(Fetched, Offset)],
    filter: &Filter,
) -> Result<(), ToolError> {
    let mut pieces: Vec<Piece<'_>> = Vec::new();
    for (fetched, end) in fetches {
        let mut batches = Vec::new();
        let mut start = fetched.from_offset();
        for batch in fetched.stored_batches() {
            let batch = batch?;
            let next = batch.offsets().end;
            batches.push(batch);
            if (next - start).get() >= PIECE_OFFSETS {
                pieces.push(((fetched, *end), std::mem::take(&mut batches)));
                start = next;
            }
        }
        pieces.push(((fetched, *end), batches));
    }

    let report = |problems: &[Problem]| filter.problem_counts.add(problems);
    let work = |counter: &mut Counter<'_>, (fetch, batches): Piece<'_>| {
        for batch in batches {
            counter.add_batch(fetch, batch, &report, &|error| filter.tool_error(error))?;
        }
        Ok::<(), ToolError>(())
    };
    let flow = in_order(counters, pieces, PIECES_AHEAD, &work, &mut |counted| {
        counted.map_or_else(ControlFlow::Break, ControlFlow::Continue)
    });
    flow.break_value().map_or(Ok(()), Err)
}
