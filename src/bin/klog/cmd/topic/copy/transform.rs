//! Selects and edits the records of `klog topic copy`, and gives them the target's schema ids.

use anyhow::Context as _;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::records::record::{InputRecord, RecordView};
use klog::internal::registry::RegistryClient;
use klog::internal::registry::serdes::{Decoding, RecordPart, SchemaTranslator, TranslateError};
use klog::internal::tools::copy::resume::SchemaIds;
use klog::internal::tools::copy::{Transform, Transformed};
use klog::internal::tools::read::pipeline::{ProblemKind, Worker};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{ToolError, ToolErrorKind};

use super::args::CopyArgs;
use super::deletions::Deletions;
use crate::cmd::serializer::{SchemaOptions, serializer};
use crate::cmd::topic::filter::{Filter, MapFlags};
use crate::context::Context;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::session::registry;

/// The pipeline of the flags, followed by the translation of schema ids.
pub struct RecordTransform<'a> {
    filter: &'a Filter,
    times: TimeFilter,
    /// A copy that follows a shorter partition starts at its end, and drops records up to here.
    first_offset: i64,
    worker: Worker,
    translators: Vec<(RecordPart, SchemaTranslator)>,
    pub deletions: Option<Deletions>,
    has_dead_letters: bool,
    out: Output,
}

/// The schema registries of two clusters. Within one cluster, neither is looked up.
pub struct Registries {
    source: Option<RegistryClient>,
    target: Option<RegistryClient>,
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
            return Ok(Registries { source: None, target: None, schema_ids: SchemaIds::Ignore });
        };
        let source = registry::find(ctx, args.filter.pipeline.registry.as_deref())?;
        let target = registry::find(target_ctx, args.to_registry.as_deref())?;
        let has_none = source.is_none() && target.is_none();
        let schema_ids = if has_none { SchemaIds::Compare } else { SchemaIds::Ignore };
        Ok(Registries { source, target, schema_ids })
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
                translators.push((part, SchemaTranslator::new(part, source, target)));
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
            times: TimeFilter::bounded(filter.range),
            first_offset,
            worker: filter.pipeline.worker(),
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
            let stored = match part {
                RecordPart::Key => &mut record.key,
                RecordPart::Value => &mut record.value,
            };
            let Some(bytes) = stored else { continue };
            let name = part.header().as_bytes();
            let header = record.headers.iter_mut().rfind(|(key, _)| **key == *name);
            let header = header.and_then(|(_, value)| value.as_mut());
            let old_header = header.as_ref().map(|header| &header[..]);
            let Some(translated) = translator.translate(bytes, old_header)? else { continue };
            // Producers in the target hash the key with its new id.
            if *part == RecordPart::Key && header.is_none() {
                record.partition = None;
            }
            match header {
                Some(header) => *header = translated.into(),
                None => *bytes = translated.into(),
            }
            has_changed = true;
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
        if record.offset < self.first_offset || !self.times.contains(record.timestamp) {
            return Ok(Transformed::Replaced(Vec::new()));
        }
        let results = self.worker.map(record);
        // A value that was skipped as a bad record may well have matched.
        let is_skipped = self.worker.problems().iter().any(|it| it.kind == ProblemKind::Skipped);
        if results.as_ref().is_ok_and(Vec::is_empty) && (record.value.is_none() || !is_skipped) {
            let tombstones = self.tombstones_for(record)?;
            if !tombstones.is_empty() {
                return Ok(Transformed::Replaced(tombstones));
            }
        }
        let skipped = self.worker.problems().iter().find(|it| it.kind == ProblemKind::Skipped);
        if let Some(problem) = skipped
            && self.has_dead_letters
        {
            return Err(bad_record(problem.message.clone()));
        }
        self.filter.problem_counts.add(self.worker.problems());
        let mut results = results.map_err(|error| self.filter.tool_error(error))?;

        let mut is_unchanged = self.filter.pipeline.map.is_none() && !results.is_empty();
        for result in &mut results {
            let translated = self.translate(result);
            is_unchanged &= !translated.map_err(|error| self.translation_error(error, record))?;
            if let Some(deletions) = &mut self.deletions {
                deletions.add(record, result);
            }
        }
        Ok(if is_unchanged { Transformed::Unchanged } else { Transformed::Replaced(results) })
    }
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
