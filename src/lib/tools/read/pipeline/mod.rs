//! Decodes, selects and reshapes the records that a tool has read.
//!
//! `stored record → decode → select → reshape → the caller's output`
//!
//! Each stage states what it [needs](Needs) of the key and the value, and sees only those parts
//! decoded. So what is selected never depends on what is printed, and a record that one filter
//! drops is not decoded for the next.

mod decode;
mod error;
mod expression;
mod names;
mod needs;
mod reshape;
mod select;
mod window;

use crate::records::internal::DecodedRecord;
use crate::records::jq::{Declares, JqInput, NameCheck};
use crate::records::jsonl::Embed;
use crate::records::record::{InputRecord, RecordView};
use crate::registry::serdes::Decoded;
use crate::schema::{Fields, Schema};
use decode::Decoder;
pub use decode::{Decodings, Nesting};
pub use error::{OnError, PipelineError, PipelineErrorKind, Problem, ProblemKind};
pub use expression::Expression;
pub use names::{GroupMasks, Progress, Survey};
pub use needs::{Need, Needs};
pub use reshape::Map;
pub use select::{KeyFilter, Sample, Selection};
pub use window::Window;

/// What happens to each record. Each thread runs it with its own [`Worker`].
#[derive(Clone, Debug, Default)]
pub struct Pipeline {
    /// The deserializers.
    pub decodings: Decodings,
    /// The filters.
    pub selection: Selection,
    /// The form in which [`Worker::process`] passes a selected record on.
    pub output: Presentation,
    /// The edit that [`Worker::map`] applies.
    pub map: Option<Map>,
    /// What happens to a bad record.
    pub on_error: OnError,
    /// The names of the expressions that the caller runs on selected records, with their flags.
    pub output_names: Vec<(&'static str, NameCheck)>,
    /// All that the caller uses of a selected record. [`Pipeline::add_output`] widens it.
    pub output_fields: Fields,
    /// The schema that the values will get, if they are input.
    pub value_schema: Option<Schema>,
}

/// How a selected record is decoded for the caller.
#[derive(Clone, Copy, Debug, Default)]
pub struct Presentation {
    /// The parts to decode.
    pub needs: Needs,
    /// Which values count as JSON.
    pub nesting: Nesting,
    /// Whether a decoded string with a line break becomes JSON, so that it stays one line.
    pub quotes_line_breaks: bool,
    /// Whether the caller gets the results of the map, which are then not encoded again.
    pub shows_edits: bool,
}

/// A record that has passed the filters.
pub struct Selected<'a> {
    /// The record, decoded as [`Pipeline::output`] says.
    pub view: RecordView<'a>,
    /// The parts that are nested as JSON in its envelope.
    pub embed: Embed,
    /// How the key and the value were decoded.
    pub decoded: [Option<Decoded>; 2],
    /// Set for a transaction marker, or a record of an internal topic.
    pub internal: Option<&'a DecodedRecord>,
    /// What its schemas say about a field.
    pub declares: Declares<'a>,
    /// The problems of this record, for [`Expression::evaluate`].
    pub problems: &'a mut Vec<Problem>,
}

impl Pipeline {
    /// Creates the state for one thread.
    pub fn worker(&self) -> Worker {
        let mut pipeline = self.clone();
        if pipeline.map.is_some() {
            // An edit of stored bytes, or of a rendering that cannot be encoded again, could leave
            // in the record what it should remove.
            pipeline.decodings.raw_internal = true;
            if pipeline.on_error == OnError::Raw {
                pipeline.on_error = OnError::Fail;
            }
        }
        let decoder = Decoder::new(&pipeline);
        Worker { pipeline, decoder, problems: Vec::new() }
    }

    /// Notes that the caller runs an expression on each selected record.
    pub fn add_output(&mut self, expression: &Expression) {
        self.output.needs = self.output.needs.max(expression.needs());
        self.output_names.push((expression.name, expression.filter.name_check().clone()));
        self.output_fields.add(expression.filter.shown_fields());
    }

    /// Makes the results of a map the selected records. The parts that it needs stay decoded.
    pub fn show_edits(&mut self, map: Map) {
        self.output.needs = self.output.needs.max(map.needs());
        self.output.shows_edits = true;
        self.output.quotes_line_breaks = false;
        // The caller's expressions run on other records than those of the topic.
        self.output_names.clear();
        self.map = Some(map);
    }

    /// Returns the part of a value that the conditions use, and the caller unless it uses all.
    fn value_fields(&self) -> Fields {
        let mut fields = Fields::NONE;
        let conditions = self.selection.conditions.iter().map(|it| it.filter.deciding_fields());
        for used in conditions.chain(self.partial_output()) {
            fields.add(used.member("value").unwrap_or(&Fields::NONE));
        }
        fields
    }

    fn partial_output(&self) -> Option<&Fields> {
        let is_whole = matches!(self.output_fields.member("value"), Some(Fields::All));
        if is_whole || self.map.is_some() { None } else { Some(&self.output_fields) }
    }

    /// Returns a pipeline that maps the tombstone of any record that this one selects, or `None` if
    /// the key and the position alone decide about a record. It skips bad records.
    pub fn for_tombstones(&self) -> Option<Pipeline> {
        let mut pipeline = Pipeline { on_error: OnError::Skip, ..self.clone() };
        let mut is_relaxed = pipeline.selection.relax();
        if let Some(map) = &mut pipeline.map {
            is_relaxed |= map.relax();
        }
        is_relaxed.then_some(pipeline)
    }

    /// Returns what all stages together need.
    pub fn needs(&self) -> Needs {
        let map = self.map.as_ref().map(Map::needs).unwrap_or_default();
        self.selection.needs().max(self.output.needs).max(map)
    }

    /// Returns whether a condition or the map can write to stderr.
    pub fn prints(&self) -> bool {
        let map = self.map.iter().map(|map| &map.expression);
        self.selection.conditions.iter().chain(map).any(|stage| stage.filter.prints())
    }

    /// Returns whether a key, a value or a header may be decoded, apart from internal records.
    pub fn decodes(&self) -> bool {
        self.decodings.apply_to(self.needs())
    }

    /// If the key filter has a partitioner, returns the only partition that can hold the key.
    /// Workers then drop the records of other partitions.
    pub fn narrow(&mut self, partitions_count: usize) -> Option<i32> {
        self.selection.key.as_mut()?.narrow(partitions_count)
    }
}

impl<'a> Selected<'a> {
    /// Returns the record as the input of an expression.
    pub fn input(&self) -> JqInput<'a> {
        JqInput::new(&self.view, self.embed).with_schema(self.declares)
    }
}

/// Runs a [`Pipeline`] on one record at a time. It blocks when it first needs a schema.
#[derive(Debug)]
pub struct Worker {
    pipeline: Pipeline,
    decoder: Decoder,
    problems: Vec<Problem>,
}

impl Worker {
    /// Calls `f` with the record if it is selected, or with each of its edits, and returns the last
    /// output. Returns `None` without one, or if the record is skipped as a bad record, which an
    /// error of `f` also makes it.
    pub fn process<T>(
        &mut self,
        record: &RecordView<'_>,
        mut f: impl FnMut(Selected<'_>) -> Result<T, PipelineError>,
    ) -> Result<Option<T>, PipelineError> {
        let Presentation { needs, nesting, shows_edits, .. } = self.pipeline.output;
        let result = match self.select_for_output(record) {
            Ok(true) if shows_edits => {
                let mut last = None;
                let shown = self.show_edits(record, &mut |selected| {
                    last = Some(f(selected)?);
                    Ok(())
                });
                shown.map(|()| last)
            }
            Ok(true) => {
                let Worker { decoder, problems, .. } = self;
                let mut headers = Vec::new();
                let (view, embed) = decoder.view(record, needs, nesting, &mut headers);
                let decoded = decoder.decoded(needs);
                let declares = &|path: &[&str]| decoder.declares(record, path);
                let internal = decoder.internal();
                f(Selected { view, embed, decoded, internal, declares, problems }).map(Some)
            }
            Ok(false) => return Ok(None),
            Err(error) => Err(error),
        };
        result.or_else(|error| self.skip_or_fail(error).map(|()| None))
    }

    fn show_edits(
        &mut self,
        record: &RecordView<'_>,
        f: &mut dyn FnMut(Selected<'_>) -> Result<(), PipelineError>,
    ) -> Result<(), PipelineError> {
        let Worker { pipeline: Pipeline { map: Some(map), output, .. }, decoder, problems, .. } =
            self
        else {
            return Ok(());
        };
        let mut headers = Vec::new();
        let (view, embed) = decoder.view(record, output.needs, Nesting::Always, &mut headers);
        let edits = map.edit(record, (&view, embed), decoder, problems)?;

        let mut headers = Vec::new();
        let (view, embed) = decoder.view(record, output.needs, output.nesting, &mut headers);
        let decoded = decoder.decoded(output.needs);
        let nests_json = [embed.includes_key(), embed.includes_value()];
        let declares = &|path: &[&str]| decoder.declares(record, path);
        for edit in &edits {
            let mut headers = Vec::new();
            let (view, embed) = reshape::show(edit, (&view, embed), nests_json, &mut headers);
            f(Selected { view, embed, decoded, internal: None, declares, problems })?;
        }
        Ok(())
    }

    /// Returns whether the record is selected.
    pub fn selects(&mut self, record: &RecordView<'_>) -> Result<bool, PipelineError> {
        Ok(self.process(record, |_| Ok(()))?.is_some())
    }

    /// Returns the records to write in place of this one: none if it is dropped or skipped, and
    /// itself if the pipeline has no map. A record whose key has changed has no partition.
    pub fn map<'a>(
        &mut self,
        record: &RecordView<'a>,
    ) -> Result<Vec<InputRecord<'a>>, PipelineError> {
        let result = match (self.select_for_output(record), &self.pipeline.map) {
            (Ok(true), Some(map)) => map.apply(record, &mut self.decoder, &mut self.problems),
            (Ok(true), None) => Ok(vec![Map::unchanged(record)]),
            (Ok(false), _) => Ok(Vec::new()),
            (Err(error), _) => Err(error),
        };
        result.or_else(|error| self.skip_or_fail(error).map(|()| Vec::new()))
    }

    /// Returns the problems of the last record, which did not end the run.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// Notes that the caller leaves the last record out.
    pub fn skip(&mut self, message: String) {
        self.problems.push(Problem { kind: ProblemKind::Skipped, message });
    }

    fn select_for_output(&mut self, record: &RecordView<'_>) -> Result<bool, PipelineError> {
        let Worker { pipeline, decoder, problems } = self;
        problems.clear();
        decoder.start(record, problems)?;
        let is_selected = pipeline.selection.matches(record, decoder, problems)?;
        if !is_selected {
            return Ok(false);
        }
        if pipeline.partial_output().is_some() {
            decoder.require_fields(record, pipeline.output.needs, problems)?;
        } else {
            decoder.require(record, pipeline.output.needs, problems)?;
        }
        if pipeline.output.quotes_line_breaks {
            decoder.quote_line_breaks();
        }
        Ok(true)
    }

    fn skip_or_fail(&mut self, error: PipelineError) -> Result<(), PipelineError> {
        if self.pipeline.on_error != OnError::Skip || !error.kind.is_bad_record() {
            return Err(error);
        }
        self.skip(error.message);
        Ok(())
    }
}
