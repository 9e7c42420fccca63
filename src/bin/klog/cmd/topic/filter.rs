//! The flags with which `topic copy` and `topic redrive` select records.

use klog::internal::records::filter::Predicate;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange, parse_offsets};
use klog::internal::records::record::RecordView;
use klog::internal::records::time::now_ms;
use klog::internal::tools::read::pipeline::{
    Expression, Map, Need, OnError, Pipeline, PipelineError,
};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{ToolError, ToolErrorKind};
use regex::Regex;
use serde_json::json;
use siphasher::sip::SipHasher;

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

/// The validated flags.
pub struct Filter {
    pub range: OffsetRange,
    /// Whether the range depends on the current time.
    pub has_relative_time: bool,
    /// Identifies the selection and the map in checkpoints. `None` if all records are selected, and
    /// none is changed.
    pub hash: Option<u64>,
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

    /// Like [`Filter::new`], with an optional map and the values of the flags that define it.
    pub fn with_map(
        args: &FilterArgs,
        map: Option<(Map, &[Option<&str>])>,
        ctx: &Context,
    ) -> anyhow::Result<Filter> {
        let range = parse_offsets(&args.offset, now_ms())?;
        if [range.from, range.to].contains(&Some(OffsetExpr::Stored)) {
            return Err(Failure::usage(
                "invalid offset 'stored': only groups have committed offsets",
            )
            .into());
        }

        let (map, map_flags) = map.unzip();
        let mut pipeline = Pipeline { map, ..args.pipeline.parse()? };
        if pipeline.map.is_some() && pipeline.on_error == OnError::Raw {
            let message =
                "cannot use --on-error raw with --map: a record would be written unedited";
            return Err(Failure::usage(message).hint("use --on-error skip").into());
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
            range,
            has_relative_time: parse_offsets(&args.offset, now_ms() - 1000).ok() != Some(range),
            hash: hash(args, range, map_flags),
            excludes_tombstones: excludes_tombstones(args),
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

fn excludes_tombstones(args: &FilterArgs) -> bool {
    let test = Regex::new(r"\.value\s*!=\s*null|null\s*!=\s*\.value\b").expect("valid");
    args.pipeline.filters().iter().any(|(_, code)| test.is_match(code))
        || args.jq.as_ref().is_some_and(|code| test.is_match(code))
}

/// Returns the values of the environment variables that an expression names.
pub fn variables_in(code: &str) -> Vec<Option<String>> {
    let reference = Regex::new(r#"(?:^|[^.\w$])(?:env|\$ENV)(?:\.|\.?\[)"?(\w+)"#).expect("valid");
    reference.captures_iter(code).map(|found| std::env::var(&found[1]).ok()).collect()
}

/// Checkpoints store the result, so it must stay the same in later releases.
fn hash(args: &FilterArgs, range: OffsetRange, map: Option<&[Option<&str>]>) -> Option<u64> {
    let PipelineArgs { grep, deserializer, .. } = &args.pipeline;
    let mut filters = args.pipeline.filters();
    if args.offset.is_empty() && filters.is_empty() && args.jq.is_none() && map.is_none() {
        return None;
    }
    let offset = (!args.offset.is_empty()).then(|| args.offset.join(" "));
    // The same text is another time in another time zone.
    let times = [range.from, range.to]
        .map(|bound| if let Some(OffsetExpr::Time(ms)) = bound { Some(ms) } else { None });
    let mut lists = [grep.clone(), deserializer.clone()];
    for list in &mut lists {
        list.sort();
    }
    let mut parts = vec![json!(offset), json!(times), json!(lists), json!(args.jq)];

    // The flags that 0.1.3 lacks count only if they are given.
    filters.retain(|(flag, _)| *flag != "--grep");
    filters.sort_unstable();
    if !filters.is_empty() || map.is_some() {
        parts.push(json!([filters, map]));
    }
    // With other values, the same conditions select other records.
    let conditions = filters.iter().filter(|(flag, _)| *flag == "--where");
    parts.extend(conditions.flat_map(|(_, code)| variables_in(code)).map(|value| json!(value)));
    Some(SipHasher::new().hash(json!(parts).to_string().as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_of_the_released_flags_is_unchanged() {
        let pipeline = PipelineArgs {
            grep: vec!["v:b".to_owned(), "k:a".to_owned()],
            deserializer: vec!["int32".to_owned()],
            ..PipelineArgs::default()
        };
        let args = FilterArgs { offset: vec!["@7".to_owned()], pipeline, jq: Some(".a".into()) };
        let range = OffsetRange { from: Some(OffsetExpr::Time(7)), to: None };
        let released = br#"["@7",[7,null],[["k:a","v:b"],["int32"]],".a"]"#;
        assert_eq!(hash(&args, range, None), Some(SipHasher::new().hash(released)));
    }
}
