//! Selects and edits the records of `klog topic copy`, and gives them the target's schema ids.

use std::ops::ControlFlow;

use anyhow::Context as _;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::records::record::{InputRecord, RecordView};
use klog::internal::registry::RegistryClient;
use klog::internal::registry::serdes::{Decoding, RecordPart, SchemaTranslator, TranslateError};
use klog::internal::tools::copy::resume::SchemaIds;
use klog::internal::tools::copy::{TakeResults, Transform, Transformed};
use klog::internal::tools::read::pipeline::{PipelineError, Problem, ProblemKind, Worker};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{ToolError, ToolErrorKind};

use super::args::CopyArgs;
use super::deletions::Deletions;
use crate::cmd::serializer::{SchemaOptions, serializer};
use crate::cmd::topic::filter::{Filter, MapFlags};
use crate::context::Context;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::process::parallel::{in_order, threads_count};
use crate::session::registry;

/// The number of records that a thread edits at a time.
const PIECE_RECORDS: usize = 128;
/// A thread leaves the rest of its piece to the copy's own thread once its results are this large.
const PIECE_BYTES_MAX: usize = 1 << 20;
/// How many edited pieces per thread may wait to be written.
const PIECES_AHEAD: usize = 4;

/// The pipeline of the flags, followed by the translation of schema ids.
pub struct RecordTransform<'a> {
    filter: &'a Filter,
    range: Range,
    worker: Worker,
    /// A worker for each thread. They are kept for the schemas that they have fetched.
    editors: Vec<Worker>,
    translators: Vec<(RecordPart, SchemaTranslator)>,
    pub deletions: Option<Deletions>,
    has_dead_letters: bool,
    out: Output,
}

/// The bounds that the offsets of a fetch do not show.
#[derive(Clone, Copy)]
struct Range {
    times: TimeFilter,
    /// A copy that follows a shorter partition starts at its end, and drops records up to here.
    first_offset: i64,
}

/// The schema registries of two clusters. Within one cluster, neither is looked up.
pub struct Registries {
    source: Option<RegistryClient>,
    target: Option<RegistryClient>,
    /// Whether `--to-registry` must have the schemas of Glue's records.
    checks_glue: bool,
    pub schema_ids: SchemaIds,
}

impl Registries {
    pub fn find(
        args: &CopyArgs,
        ctx: &Context,
        target_ctx: Option<&Context>,
    ) -> anyhow::Result<Registries> {
        let keeps_ids = args.keep_schema_ids || args.no_records;
        let (Some(target_ctx), false) = (target_ctx, keeps_ids) else {
            return Ok(Registries::none(SchemaIds::Ignore));
        };
        let source = registry::find(ctx, args.filter.pipeline.registry.as_deref())?;
        let target = registry::find(target_ctx, args.to_registry.as_deref())?;
        let checks_glue =
            args.to_registry.is_some() && source.iter().chain(&target).any(RegistryClient::is_glue);
        if let Some(glue) = source.as_ref().filter(|source| source.is_glue())
            && !checks_glue
            && target.as_ref().map(RegistryClient::url) != Some(glue.url())
        {
            let url = glue.url();
            ctx.out
                .info(format!("the schemas stay in {url}, which consumers of the copy need too"));
        }
        // Only Confluent's ids are translated.
        let keeps_all = source.iter().chain(&target).all(RegistryClient::is_glue);
        let schema_ids = if keeps_all { SchemaIds::Compare } else { SchemaIds::Ignore };
        if keeps_all && !checks_glue {
            return Ok(Registries::none(schema_ids));
        }
        Ok(Registries { source, target, checks_glue, schema_ids })
    }

    fn none(schema_ids: SchemaIds) -> Registries {
        Registries { source: None, target: None, checks_glue: false, schema_ids }
    }

    pub fn are_different(&self) -> bool {
        self.source.as_ref().map(RegistryClient::url)
            != self.target.as_ref().map(RegistryClient::url)
    }
}

impl<'a> RecordTransform<'a> {
    /// Returns `None` if every record in the range of offsets is copied as it is.
    pub fn new(
        filter: &'a Filter,
        registries: Option<&Registries>,
        args: &CopyArgs,
        out: Output,
    ) -> Option<RecordTransform<'a>> {
        let mut translators = Vec::new();
        let decodings = &filter.pipeline.decodings;
        for (part, schema, decoding) in [
            (RecordPart::Key, &args.key_schema, &decodings.key),
            (RecordPart::Value, &args.value_schema, &decodings.value),
        ] {
            // The schema of a flag has the target's id already, and a binary number has none.
            let may_have_id = schema.is_none() && !matches!(decoding, Some(Decoding::Primitive(_)));
            if let Some(registries) = registries.filter(|it| may_have_id && it.are_different()) {
                let source = (registries.source.clone(), args.from.as_str());
                let target = (registries.target.clone(), args.to.as_str());
                let translator = SchemaTranslator::new(part, source, target);
                translators.push((part, translator.checking_glue(registries.checks_glue)));
            }
        }

        let bounds = [filter.range.from, filter.range.to];
        let first_offset = match filter.range.from {
            Some(OffsetExpr::At(offset)) if args.follow => {
                i64::try_from(offset).unwrap_or(i64::MAX)
            }
            _ => 0,
        };
        let has_work = bounds.iter().any(|bound| matches!(bound, Some(OffsetExpr::Time(_))))
            || first_offset > 0
            || !filter.pipeline.selection.is_empty()
            || filter.pipeline.map.is_some()
            || !translators.is_empty();
        has_work.then(|| RecordTransform {
            filter,
            range: Range { times: TimeFilter::bounded(filter.range), first_offset },
            worker: filter.pipeline.worker(),
            editors: Vec::new(),
            translators,
            deletions: None,
            has_dead_letters: args.dead_letter.is_some(),
            out,
        })
    }

    /// Returns the tombstones to write for a record that the pipeline has dropped.
    fn tombstones_for<'r>(
        &mut self,
        record: &RecordView<'r>,
    ) -> Result<Vec<InputRecord<'r>>, ToolError> {
        let Some(deletions) = &mut self.deletions else { return Ok(Vec::new()) };
        let results = deletions.candidates(record);
        let mut results = results.map_err(|error| self.filter.tool_error(error))?;
        if deletions.misses_key(record, &results) {
            let RecordView { topic, partition, offset, .. } = record;
            let message = format!(
                "cannot copy {topic}-{partition}, offset {offset}: it removes a copied key, but its \
                 tombstone would lose its key in --map"
            );
            let hint = "derive the new key from .key, or copy no deletions by adding --where \
                 '.value != null'";
            let kind = ToolErrorKind::LossyTarget;
            return Err(ToolError { kind, message, hint: Some(hint.to_owned()) });
        }
        for result in &mut results {
            let translated = self.translate(result);
            translated.map_err(|error| self.translation_error(error, record))?;
        }
        if let Some(deletions) = &mut self.deletions {
            results.retain(|result| deletions.is_due(record, result));
            for result in &results {
                deletions.add(record, result);
            }
        }
        Ok(results)
    }

    /// Returns whether an id has changed.
    fn translate(&mut self, record: &mut InputRecord<'_>) -> Result<bool, TranslateError> {
        let mut has_changed = false;
        for (part, translator) in &mut self.translators {
            let is_key = *part == RecordPart::Key;
            let window = self.filter.pipeline.decodings.key_window.filter(|_| is_key);
            has_changed |=
                record.replace_schema_id(is_key, part.header(), &mut |bytes, header| {
                    // The times after an inner key would not match its schema.
                    let inner = window.and_then(|window| window.inner_key(bytes));
                    let Some(inner) = inner.filter(|_| header.is_none()) else {
                        return translator.translate(bytes, header);
                    };
                    let translated = translator.translate(inner, None)?;
                    Ok(translated.map(|key| [&key[..], &bytes[inner.len()..]].concat()))
                })?;
        }
        Ok(has_changed)
    }

    fn translation_error(&self, error: TranslateError, record: &RecordView<'_>) -> ToolError {
        let unknown = |flag: &str| {
            Failure::failed(Code::NoRegistry, error.to_string()).hint(format!(
                "name it with {flag} URL, or pass --keep-schema-ids to copy the bytes as they are"
            ))
        };
        let failure = match &error {
            TranslateError::NoSourceRegistry(_) => unknown("--registry"),
            TranslateError::NoTargetRegistry(_) => unknown("--to-registry"),
            TranslateError::NotInTarget(..) => Failure::failed(
                Code::UnknownSchema,
                error.to_string(),
            )
            .hint(
                "encode the records with a schema of the target, as in --value-schema SUBJECT, or \
                 pass --keep-schema-ids and decode them with the source's registry",
            ),
            TranslateError::Registry(cause) if self.has_dead_letters && cause.is_not_found() => {
                return bad_record(format!("cannot copy its schema: {cause}"));
            }
            TranslateError::Registry(cause) => error::classify(
                &anyhow::Error::from(cause.clone()).context("cannot copy its schema"),
            ),
        };
        let RecordView { topic, partition, offset, .. } = record;
        ToolError {
            kind: ToolErrorKind::FilterFailed(failure.code.name()),
            hint: self.out.hint(&failure),
            message: format!(
                "cannot copy {topic}-{partition}, offset {offset}: {}",
                failure.message
            ),
        }
    }
}

impl Transform for RecordTransform<'_> {
    fn apply<'r>(&mut self, record: &RecordView<'r>) -> Result<Transformed<'r>, ToolError> {
        let (results, is_unchanged) = self.map(record)?;
        Ok(if is_unchanged { Transformed::Unchanged } else { Transformed::Replaced(results) })
    }

    fn is_parallel(&self) -> bool {
        self.filter.pipeline.map.is_some() && threads_count() > 1
    }

    fn apply_all<'r>(&mut self, records: &[RecordView<'r>], take: &mut TakeResults<'_, 'r>) {
        let mut editors = std::mem::take(&mut self.editors);
        editors.resize_with(threads_count(), || self.filter.pipeline.worker());
        let range = self.range;
        let edit = |worker: &mut Worker, piece| (piece, edit_piece(worker, piece, range));
        let pieces = records.chunks(PIECE_RECORDS).collect();
        let _ = in_order(&mut editors, pieces, PIECES_AHEAD, &edit, &mut |(piece, edited)| {
            let mut edited = edited.into_iter();
            for record in piece {
                let outcome = match edited.next() {
                    Some(results) if range.contains(record) => {
                        self.finish(record, Ok(results), &[])
                    }
                    Some(_) | None => self.map(record),
                };
                take(outcome.map(|(results, _)| results))?;
            }
            ControlFlow::Continue(())
        });
        self.editors = editors;
    }
}

/// The records to write in place of one, and whether they are that record as it is stored.
type Mapped<'r> = Result<(Vec<InputRecord<'r>>, bool), ToolError>;

impl RecordTransform<'_> {
    fn map<'r>(&mut self, record: &RecordView<'r>) -> Mapped<'r> {
        if !self.range.contains(record) {
            return Ok((Vec::new(), false));
        }
        let results = self.worker.map(record);
        let problems = self.worker.problems().to_vec();
        self.finish(record, results, &problems)
    }

    /// Takes the steps that depend on the earlier records.
    fn finish<'r>(
        &mut self,
        record: &RecordView<'r>,
        results: Result<Vec<InputRecord<'r>>, PipelineError>,
        problems: &[Problem],
    ) -> Mapped<'r> {
        let skipped = problems.iter().find(|it| it.kind == ProblemKind::Skipped);
        // A value that was skipped as a bad record may well have matched.
        if results.as_ref().is_ok_and(Vec::is_empty)
            && (record.value.is_none() || skipped.is_none())
        {
            let tombstones = self.tombstones_for(record)?;
            if !tombstones.is_empty() {
                return Ok((tombstones, false));
            }
        }
        if let Some(problem) = skipped
            && self.has_dead_letters
        {
            return Err(bad_record(problem.message.clone()));
        }
        self.filter.problem_counts.add(problems);
        let mut results = results.map_err(|error| self.filter.tool_error(error))?;
        if let Some(deletions) = &self.deletions {
            results.retain(|result| !deletions.is_superseded(record, result));
        }

        let mut is_unchanged = self.filter.pipeline.map.is_none() && !results.is_empty();
        for result in &mut results {
            let translated = self.translate(result);
            is_unchanged &= !translated.map_err(|error| self.translation_error(error, record))?;
            if let Some(deletions) = &mut self.deletions {
                deletions.add(record, result);
            }
        }
        Ok((results, is_unchanged))
    }
}

impl Range {
    fn contains(self, record: &RecordView<'_>) -> bool {
        record.offset >= self.first_offset && self.times.contains(record.timestamp)
    }
}

/// Returns the results for the first records of a piece. It stops before a record with a problem,
/// which counts only if the copy reaches it.
fn edit_piece<'r>(
    worker: &mut Worker,
    piece: &[RecordView<'r>],
    range: Range,
) -> Vec<Vec<InputRecord<'r>>> {
    let mut edited = Vec::with_capacity(piece.len());
    let mut bytes_len = 0;
    for record in piece {
        if !range.contains(record) {
            edited.push(Vec::new());
            continue;
        }
        let results = match worker.map(record) {
            Ok(results) if worker.problems().is_empty() => results,
            Ok(_) | Err(_) => break,
        };
        for result in &results {
            bytes_len += size_of_val(result) + result.value.as_ref().map_or(0, |value| value.len());
        }
        edited.push(results);
        if bytes_len > PIECE_BYTES_MAX {
            break;
        }
    }
    edited
}

/// Returns the error that makes a record a dead letter.
fn bad_record(message: String) -> ToolError {
    ToolError { kind: ToolErrorKind::RecordRejected, message, hint: None }
}

/// Validates the filters and `--map`. A schema flag alone converts every record.
pub fn parse_filter(args: &CopyArgs, ctx: &Context) -> anyhow::Result<Filter> {
    let schemas = [args.key_schema.as_deref(), args.value_schema.as_deref()];
    if args.map.is_none() && schemas == [None, None] {
        return Filter::new(&args.filter, ctx);
    }
    Filter::with_map(&args.filter, Some(MapFlags { code: args.map.as_deref(), schemas }), ctx)
}

/// Fetches or registers the schemas of the flags, in the registry of the target.
pub fn set_schemas(
    filter: &mut Filter,
    args: &CopyArgs,
    target_ctx: &Context,
) -> anyhow::Result<()> {
    let Some(map) = &mut filter.pipeline.map else { return Ok(()) };
    let flags = &args.filter.pipeline;
    let registry = if args.to_cluster.is_some() { &args.to_registry } else { &flags.registry };
    let options = SchemaOptions {
        topic: Some(&args.to),
        registry: registry.as_deref(),
        proto_path: &flags.proto_path,
    };
    for (part, selector, schema) in [
        (RecordPart::Key, &args.key_schema, &mut map.key_schema),
        (RecordPart::Value, &args.value_schema, &mut map.value_schema),
    ] {
        if let Some(selector) = selector {
            let resolved = serializer(selector, part, options, target_ctx);
            *schema = Some(resolved.context(format!("--{part}-schema"))?);
        }
    }
    Ok(())
}
