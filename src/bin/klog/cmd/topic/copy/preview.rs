//! `topic copy --dry-run`: shows the first records as they are and as they would be written.

use klog::internal::records::jsonl;
use klog::internal::records::record::{HeaderView, InputRecord, RecordView};
use klog::internal::tools::copy::resume::CopyPlan;
use klog::internal::tools::read::blocking::read_records;
use klog::internal::tools::read::pipeline::{
    Need, Needs, OnError, Pipeline, PipelineError, Worker,
};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{Endpoint, ToolError, ToolErrorKind};
use klog::internal::types::visible;

use super::args::CopyArgs;
use crate::cmd::topic::filter::Filter;
use crate::context::Context;
use crate::output::report::count_of;

/// The number of selected records to show.
const RECORDS_MAX: usize = 5;

/// A selected record and its results, as JSON objects.
struct Sample {
    position: String,
    before: String,
    after: Vec<String>,
}

/// Runs a copy's pipeline, and decodes its input and its output.
struct Preview {
    selector: Worker,
    editor: Worker,
    before: Worker,
    after: Worker,
}

pub fn print(
    plan: &CopyPlan<'_>,
    filter: &mut Filter,
    source: Endpoint<'_>,
    args: &CopyArgs,
    ctx: &Context,
) -> anyhow::Result<()> {
    let out = ctx.out;
    let mut preview = Preview::new(&mut filter.pipeline, args, ctx)?;
    let times = TimeFilter::bounded(filter.range);
    let mut samples = Vec::new();
    let isolation = source.client.config().consumer.isolation;
    let read = read_records(source, plan.ranges()?, isolation, &out, &mut |fetched, record| {
        let headers = HeaderView::all(record);
        let view = RecordView::of(fetched, record, &headers);
        if times.contains(view.timestamp) {
            let sample = preview.sample(&view, filter);
            samples.extend(sample.map_err(|error| filter.tool_error(error))?);
        }
        if samples.len() < RECORDS_MAX {
            return Ok(());
        }
        Err(ToolError { kind: ToolErrorKind::Cancelled, message: String::new(), hint: None })
    });
    let read = read.or_else(|error| if samples.len() < RECORDS_MAX { Err(error) } else { Ok(()) });

    if out.json {
        read?;
        // A `Value` would round long numbers.
        let objects: Vec<String> = samples.iter().map(Sample::to_json).collect();
        let CopyArgs { from, to, .. } = args;
        let records = objects.join(",");
        return Ok(out.line(format!(
            r#"{{"dry_run":true,"from":"{from}","records":[{records}],"to":"{to}"}}"#
        ))?);
    }
    for Sample { position, before, after } in &samples {
        out.line(format!("{position}\n- {}", visible(before)))?;
        for result in after {
            out.line(format!("+ {}", visible(result)))?;
        }
    }
    read?;
    let count = count_of(samples.len() as u64, "record");
    out.info(format!("dry run: showed {count}, and wrote nothing to {}", args.to));
    Ok(())
}

impl Preview {
    fn new(pipeline: &mut Pipeline, args: &CopyArgs, ctx: &Context) -> anyhow::Result<Preview> {
        let mut before = Pipeline {
            decodings: pipeline.decodings.clone(),
            on_error: OnError::Raw,
            ..Pipeline::default()
        };
        before.output.needs = Needs { key: Need::Displayed, value: Need::Displayed };
        args.filter.pipeline.find_registry(&mut before, ctx)?;

        // The schema of a flag may not be registered yet, so it is used without an id.
        let mut after = before.clone();
        if let Some(map) = &mut pipeline.map {
            if map.key_schema.is_some() {
                after.decodings.key_window = None;
            }
            for (schema, decoding) in [
                (&mut map.key_schema, &mut after.decodings.key),
                (&mut map.value_schema, &mut after.decodings.value),
            ] {
                if let Some((bare, reader)) = schema.take().map(|schema| schema.into_bare()) {
                    *schema = Some(bare);
                    *decoding = Some(reader);
                }
            }
        }
        Ok(Preview {
            selector: pipeline.worker(),
            editor: pipeline.worker(),
            before: before.worker(),
            after: after.worker(),
        })
    }

    /// Returns `None` unless the record is selected.
    fn sample(
        &mut self,
        record: &RecordView<'_>,
        filter: &Filter,
    ) -> Result<Option<Sample>, PipelineError> {
        let is_selected = self.selector.selects(record)?;
        if !is_selected {
            filter.problem_counts.add(self.selector.problems());
            return Ok(None);
        }
        let results = self.editor.map(record)?;
        filter.problem_counts.add(self.editor.problems());

        let mut after = Vec::new();
        for InputRecord { key, value, headers, timestamp, .. } in &results {
            let headers: Vec<HeaderView<'_>> = headers
                .iter()
                .map(|(name, value)| HeaderView { name, value: value.as_deref() })
                .collect();
            let result = RecordView {
                key: key.as_deref(),
                value: value.as_deref(),
                headers: &headers,
                timestamp: timestamp.unwrap_or(record.timestamp),
                ..*record
            };
            after.push(render(&mut self.after, &result)?);
        }
        let position = format!("{}-{}, offset {}", record.topic, record.partition, record.offset);
        Ok(Some(Sample { position, before: render(&mut self.before, record)?, after }))
    }
}

impl Sample {
    fn to_json(&self) -> String {
        let Sample { position, before, after } = self;
        format!(r#"{{"after":[{}],"before":{before},"position":"{position}"}}"#, after.join(","))
    }
}

/// Returns the members of a decoded record that a map can change.
fn render(worker: &mut Worker, record: &RecordView<'_>) -> Result<String, PipelineError> {
    let mut json = Vec::new();
    worker.process(record, |selected| {
        jsonl::write_contents(&mut json, &selected.view, selected.embed);
        Ok(())
    })?;
    Ok(String::from_utf8_lossy(&json).trim_end().to_owned())
}
