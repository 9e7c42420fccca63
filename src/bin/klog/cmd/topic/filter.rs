//! The flags with which `topic copy` and `topic redrive` select records.

use std::path::PathBuf;

use klog::internal::records::filter::{Predicate, RecordFilter};
use klog::internal::records::jq::{JqFilter, JqResult};
use klog::internal::records::jsonl::Embed;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange, parse_range};
use klog::internal::records::record::RecordView;
use klog::internal::records::time::now_ms;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{ToolError, ToolErrorKind};
use serde_json::json;
use siphasher::sip::SipHasher;

use crate::args;
use crate::cmd::consume::bad_records::{
    OnError, Problem, ProblemCounts, ProblemKind, check_readable, jq_failure,
};
use crate::cmd::consume::decoding::{DecodingFlags, DecodingOptions, Needs, RecordDecoder, greps};
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;

/// The code of the failure for a `--jq` that edits records. `--on-error` does not apply to it.
const JQ_EDITS: &str = "jq_edits_record";

#[derive(clap::Args)]
pub struct FilterArgs {
    /// Start offset, @TIME or range [default: start]
    ///
    /// 'klog consume --help' lists the positions. The range never extends past the current end of a
    /// partition.
    #[arg(short, long, value_name = "POSITION")]
    offset: Option<String>,
    /// Filter by key (k:), value (v:), header (h:NAME:)
    ///
    /// A leading ! negates the filter. If repeated, all filters must match.
    #[arg(long, value_name = "FIELD:REGEX")]
    grep: Vec<String>,
    /// Select the records for which EXPR is true
    ///
    /// The input is the same as for 'klog consume --jq'. A record is selected if a result is
    /// neither false nor null. It is never changed, so an edited record as a result is an error.
    #[arg(long, value_name = "EXPR")]
    jq: Option<String>,
    /// Decode records for --grep and --jq
    ///
    /// 'klog consume --help' lists the deserializers. The default is auto if a registry is known.
    /// The records are still written with their original bytes.
    #[arg(short = 's', long, value_name = "TYPE")]
    deserializer: Vec<String>,
    /// On a bad record: fail (default), skip or raw
    ///
    /// 'skip' leaves out a record that cannot be decoded or on which --jq fails. 'raw' filters an
    /// undecodable record by its stored bytes. Both count such records.
    #[arg(long, value_name = "ACTION", default_value = "fail", hide_default_value = true)]
    on_error: OnError,
    /// Look for .proto imports in DIR (repeatable)
    #[arg(short = 'I', long, value_name = "DIR", hide_short_help = true)]
    proto_path: Vec<PathBuf>,
    /// Schema registry for -s
    #[arg(long, value_name = "URL", value_parser = args::non_empty, hide_short_help = true)]
    registry: Option<String>,
}

/// The validated flags.
pub struct Filter {
    pub range: OffsetRange,
    /// Whether the range depends on the current time.
    pub has_relative_time: bool,
    /// Identifies the selection in checkpoints. `None` if all records are selected.
    pub hash: Option<u64>,
    grep: Vec<RecordFilter>,
    jq: Option<JqFilter>,
    decoding: Option<DecodingOptions>,
    on_error: OnError,
    problem_counts: ProblemCounts,
    out: Output,
}

impl Filter {
    pub fn new(args: &FilterArgs, ctx: &Context) -> anyhow::Result<Filter> {
        let range_at = |ms| {
            args.offset
                .as_deref()
                .map_or(Ok(OffsetRange { from: None, to: None }), |text| parse_range(text, ms))
        };
        let range = range_at(now_ms())?;
        if [range.from, range.to].contains(&Some(OffsetExpr::Stored)) {
            return Err(Failure::usage(
                "invalid offset 'stored': only groups have committed offsets",
            )
            .into());
        }

        let grep =
            args.grep.iter().map(|filter| RecordFilter::parse(filter)).collect::<Result<_, _>>()?;
        let jq = args.jq.as_deref().map(JqFilter::parse).transpose()?;
        let flags = DecodingFlags {
            deserializers: &args.deserializer,
            registry: args.registry.as_deref(),
            proto_path: &args.proto_path,
            on_error: args.on_error,
        };
        let decoding = if args.deserializer.is_empty() {
            let needs = Needs::of_filters(&args.grep, jq.as_ref());
            DecodingOptions::automatic(flags, needs, jq.is_some(), ctx)?
        } else {
            let reads_keys = jq.is_some() || greps(&args.grep, "k:");
            Some(DecodingOptions::parse(flags, reads_keys, jq.is_some(), ctx)?)
        };
        Ok(Filter {
            range,
            has_relative_time: range_at(now_ms() - 1000).ok() != Some(range),
            hash: hash(args, range),
            grep,
            jq,
            decoding,
            on_error: args.on_error,
            problem_counts: ProblemCounts::new(ctx.out),
            out: ctx.out,
        })
    }

    /// Returns `None` if the offsets alone decide which records are selected.
    pub fn predicate(&self) -> Option<Box<Predicate<'_>>> {
        let reads_contents = !self.grep.is_empty() || self.jq.is_some();
        let has_time_bound = [self.range.from, self.range.to]
            .iter()
            .any(|bound| matches!(bound, Some(OffsetExpr::Time(_))));
        if !reads_contents && !has_time_bound {
            return None;
        }

        let times = TimeFilter::bounded(self.range);
        let mut decoder =
            if reads_contents { self.decoding.as_ref().map(RecordDecoder::new) } else { None };
        Some(Box::new(move |view: &RecordView<'_>| {
            if !times.contains(view.timestamp) {
                return Ok(false);
            }
            let selected = self.select(decoder.as_mut(), view);
            selected.map_err(|failure| ToolError {
                kind: ToolErrorKind::FilterFailed(failure.code),
                hint: self.out.hint(&failure),
                message: failure.message,
            })
        }))
    }

    /// Decodes and matches a record, and applies `--on-error`.
    fn select(
        &self,
        decoder: Option<&mut RecordDecoder<'_>>,
        view: &RecordView<'_>,
    ) -> Result<bool, Failure> {
        let mut problems = Vec::new();
        let matched = match decoder {
            Some(decoder) => {
                let matched = decoder.decode(view, Embed::Value, |view, embed| {
                    self.matches(view, embed, &mut problems)
                })?;
                // A failure to decode comes first, because it is the cause of any other problem.
                problems.splice(..0, decoder.problems.drain(..));
                matched.unwrap_or(Ok(false))
            }
            None => self.matches(view, Embed::Value, &mut problems),
        };
        self.problem_counts.add(&problems);
        match matched {
            Err(Failure { code, message, .. })
                if self.on_error == OnError::Skip && code != JQ_EDITS =>
            {
                self.problem_counts.add(&[Problem { kind: ProblemKind::Skipped, message }]);
                Ok(false)
            }
            matched => matched,
        }
    }

    fn matches(
        &self,
        view: &RecordView<'_>,
        embed: Embed,
        problems: &mut Vec<Problem>,
    ) -> Result<bool, Failure> {
        if !self.grep.iter().all(|grep| grep.matches(view)) {
            return Ok(false);
        }
        let Some(jq) = &self.jq else { return Ok(true) };
        check_readable(jq, view, self.on_error, problems)?;
        let results = jq.run(view, embed).map_err(|reason| jq_failure(view, reason))?;
        if jq.has_edited(view, embed, &results) {
            let message = format!(
                "--jq edits the record at {}-{}, offset {}, but here it only selects: the record \
                 would be written unchanged",
                view.topic, view.partition, view.offset
            );
            return Err(Failure::failed(JQ_EDITS, message).hint(
                "use a condition; to edit records, pipe 'klog consume -J --jq EXPR' into 'klog \
                 produce -J'",
            ));
        }
        Ok(results.iter().any(JqResult::is_true))
    }
}

/// Checkpoints store the result, so it must stay the same in later releases.
fn hash(args: &FilterArgs, range: OffsetRange) -> Option<u64> {
    if args.offset.is_none() && args.grep.is_empty() && args.jq.is_none() {
        return None;
    }
    // The same text is another time in another time zone.
    let times = [range.from, range.to]
        .map(|bound| if let Some(OffsetExpr::Time(ms)) = bound { Some(ms) } else { None });
    let mut lists = [args.grep.clone(), args.deserializer.clone()];
    for list in &mut lists {
        list.sort();
    }
    Some(SipHasher::new().hash(json!([args.offset, times, lists, args.jq]).to_string().as_bytes()))
}
