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
mod needs;
mod reshape;
mod select;

use crate::records::internal::DecodedRecord;
use crate::records::jsonl::Embed;
use crate::records::record::{InputRecord, RecordView};
use crate::registry::serdes::Decoded;
use decode::Decoder;
pub use decode::{Decodings, Nesting};
pub use error::{OnError, PipelineError, PipelineErrorKind, Problem, ProblemKind};
pub use expression::Expression;
pub use needs::{Need, Needs};
pub use reshape::Map;
pub use select::{KeyFilter, Sample, Selection};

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
    /// The problems of this record, for [`Expression::evaluate`].
    pub problems: &'a mut Vec<Problem>,
}

impl Pipeline {
    /// Creates the state for one thread.
    pub fn worker(&self) -> Worker {
        let mut pipeline = self.clone();
        let edits = pipeline.map.is_some();
        if edits {
            // An edit of stored bytes, or of a rendering that cannot be encoded again, could leave
            // in the record what it should remove.
            pipeline.decodings.raw_internal = true;
            if pipeline.on_error == OnError::Raw {
                pipeline.on_error = OnError::Fail;
            }
        }
        let decoder = Decoder::new(&pipeline.decodings, pipeline.on_error, edits);
        Worker { pipeline, decoder, problems: Vec::new() }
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

/// Runs a [`Pipeline`] on one record at a time. It blocks when it first needs a schema.
#[derive(Debug)]
pub struct Worker {
    pipeline: Pipeline,
    decoder: Decoder,
    problems: Vec<Problem>,
}

impl Worker {
    /// Calls `f` with the record if it is selected. Returns `None` if it is not, or if it is
    /// skipped as a bad record, which an error of `f` also makes it.
    pub fn process<T>(
        &mut self,
        record: &RecordView<'_>,
        f: impl FnOnce(Selected<'_>) -> Result<T, PipelineError>,
    ) -> Result<Option<T>, PipelineError> {
        let Presentation { needs, nesting, .. } = self.pipeline.output;
        let result = match self.select_for_output(record) {
            Ok(true) => {
                let Worker { decoder, problems, .. } = self;
                let mut headers = Vec::new();
                let (view, embed) = decoder.view(record, needs, nesting, &mut headers);
                let decoded = decoder.decoded(needs);
                f(Selected { view, embed, decoded, internal: decoder.internal(), problems })
            }
            Ok(false) => return Ok(None),
            Err(error) => Err(error),
        };
        match result {
            Ok(output) => Ok(Some(output)),
            Err(error) => self.skip_or_fail(error).map(|()| None),
        }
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
        let result = match (self.select_for_output(record), &mut self.pipeline.map) {
            (Ok(true), Some(map)) => map.apply(record, &mut self.decoder, &mut self.problems),
            (Ok(true), None) => Ok(vec![Map::unchanged(record)]),
            (Ok(false), _) => Ok(Vec::new()),
            (Err(error), _) => Err(error),
        };
        result.or_else(|error| self.skip_or_fail(error).map(|()| Vec::new()))
    }

    /// Searches a record, selected or not, for the fields that the map edits. Returns whether all
    /// are found.
    pub fn find_fields(&mut self, record: &RecordView<'_>) -> Result<bool, PipelineError> {
        let Worker { pipeline, decoder, problems } = self;
        let Some(map) = &mut pipeline.map else { return Ok(true) };
        problems.clear();
        let started = decoder.start(record, problems);
        let searched = started.and_then(|()| map.find_fields(record, decoder, problems));
        let has_found = map.has_found_fields();
        // The map would not decode a record that the filters drop.
        if let Err(error) = searched
            && self.selects(record)?
        {
            self.skip_or_fail(error)?;
        }
        Ok(has_found)
    }

    /// Returns the map, which knows the fields that this worker has found.
    pub fn into_map(self) -> Option<Map> {
        self.pipeline.map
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
        decoder.require(record, pipeline.output.needs, problems)?;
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
