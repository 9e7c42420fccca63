//! The flags with which `topic copy` and `topic redrive` select records.

mod hash;

use klog::internal::records::filter::Predicate;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange, parse_offsets};
use klog::internal::records::record::RecordView;
use klog::internal::records::time::now_ms;
use klog::internal::tools::read::pipeline::{Expression, Map, Need, Pipeline, PipelineError};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{ToolError, ToolErrorKind};
use regex::Regex;

use crate::cmd::bad_records::ProblemCounts;
use crate::cmd::pipeline::PipelineArgs;
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;

#[derive(clap::Args)]
pub struct FilterArgs {
    /// Start offset, @TIME or range [default: start]
    ///
    /// 'klog consume --help' lists the positions. The range never extends past the current end of a
    /// partition.
    #[arg(short, long, value_name = "POSITION")]
    offset: Vec<String>,
    #[command(flatten)]
    pub pipeline: PipelineArgs,
    /// Same as --where
    #[arg(long, value_name = "EXPR", hide_short_help = true)]
    jq: Option<String>,
}

/// The flags that edit records.
#[derive(Clone, Copy)]
pub struct MapFlags<'a> {
    pub code: Option<&'a str>,
    /// Those of the key and of the value.
    pub schemas: [Option<&'a str>; 2],
}

/// The validated flags.
pub struct Filter {
    pub range: OffsetRange,
    /// Whether the range depends on the current time.
    pub has_relative_time: bool,
    /// Identifies the selection and the map in checkpoints. `None` if all records are selected, and
    /// none is changed.
    pub hash: Option<u64>,
    /// What earlier releases stored instead.
    pub released_hashes: [Option<u64>; 2],
    /// Whether a filter says `.value != null`.
    pub excludes_tombstones: bool,
    pub pipeline: Pipeline,
    pub problem_counts: ProblemCounts,
    out: Output,
}

impl Filter {
    pub fn new(args: &FilterArgs, ctx: &Context) -> anyhow::Result<Filter> {
        Filter::with_map(args, None, ctx)
    }

    /// Like [`Filter::new`], with an optional map.
    pub fn with_map(
        args: &FilterArgs,
        map_flags: Option<MapFlags<'_>>,
        ctx: &Context,
    ) -> anyhow::Result<Filter> {
        let range = parse_offsets(&args.offset, now_ms())?;
        if [range.from, range.to].contains(&Some(OffsetExpr::Stored)) {
            return Err(Failure::usage(
                "invalid offset 'stored': only groups have committed offsets",
            )
            .into());
        }

        let map = map_flags.map(|flags| Map::parse(flags.code.unwrap_or("."))).transpose()?;
        let mut pipeline = Pipeline { map, ..args.pipeline.parse()? };
        if pipeline.map.is_some() {
            args.pipeline.allow_map()?;
        }
        if let Some(code) = &args.jq {
            pipeline.selection.conditions.push(Expression::parse("--jq", code, pipeline.on_error)?);
        }
        if !pipeline.selection.is_empty() {
            // A value that does not match -s is a bad record, as it is for `consume`.
            pipeline.output.needs.value = Need::Optional;
        }
        args.pipeline.find_registry(&mut pipeline, ctx)?;
        Ok(Filter {
            // The stored hashes are those of the range as it was given.
            range: range.with_zero_as_start(),
            has_relative_time: parse_offsets(&args.offset, now_ms() - 1000).ok() != Some(range),
            hash: hash::current(args, range, map_flags),
            released_hashes: hash::released(args, range, map_flags),
            excludes_tombstones: excludes_tombstones(args, map_flags.and_then(|flags| flags.code)),
            pipeline,
            problem_counts: ProblemCounts::new(ctx.out),
            out: ctx.out,
        })
    }

    /// Returns `None` if the offsets alone decide which records are selected.
    pub fn predicate(&self) -> Option<Box<Predicate<'_>>> {
        let has_time_bound = [self.range.from, self.range.to]
            .iter()
            .any(|bound| matches!(bound, Some(OffsetExpr::Time(_))));
        if self.pipeline.selection.is_empty() && !has_time_bound {
            return None;
        }

        let times = TimeFilter::bounded(self.range);
        let mut worker = self.pipeline.worker();
        Some(Box::new(move |view: &RecordView<'_>| {
            if !times.contains(view.timestamp) {
                return Ok(false);
            }
            let selected = worker.selects(view);
            self.problem_counts.add(worker.problems());
            selected.map_err(|error| self.tool_error(error))
        }))
    }

    /// Wraps an error so that it keeps its code and hint on the way through a tool.
    pub fn tool_error(&self, error: PipelineError) -> ToolError {
        let failure = Failure::from(error);
        ToolError {
            kind: ToolErrorKind::FilterFailed(failure.code.name()),
            hint: self.out.hint(&failure),
            message: failure.message,
        }
    }
}

fn excludes_tombstones(args: &FilterArgs, map: Option<&str>) -> bool {
    let test = r"(\.value\s*!=\s*null|null\s*!=\s*\.value\b)";
    let has = |pattern: &str, code: &str| Regex::new(pattern).expect("valid").is_match(code);
    args.pipeline.conditions.iter().chain(&args.jq).any(|code| has(test, code))
        || map.is_some_and(|code| has(&format!(r"select\(\s*{test}"), code))
}
