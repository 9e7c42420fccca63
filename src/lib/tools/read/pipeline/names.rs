//! Shows a sample of records to the [checks](NameCheck) of all expressions of a pipeline, and
//! decides whether a likely mistake stops the run.

use super::Pipeline;
use super::decode::{Decoder, Nesting};
use super::error::{PipelineError, PipelineErrorKind};
use super::needs::{Need, Needs};
use crate::records::jq::{JqInput, NameCheck};
use crate::records::record::RecordView;
use crate::tools::Reporter;
use crate::types::Offset;

/// What the records so far say about the expressions of a pipeline.
#[derive(Debug)]
pub struct Survey {
    decoder: Decoder,
    unsettled: Vec<Unsettled>,
}

#[derive(Debug)]
struct Unsettled {
    /// The name of the expression in messages.
    flag: &'static str,
    check: NameCheck,
    /// What the observed records are called.
    records: String,
}

/// What earlier runs of a group or job have stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nothing, so this is the first run.
    None,
    /// They have passed no record, which leaves a mask untried.
    AtStart,
    /// They have passed records.
    Advanced,
}

impl Progress {
    /// Returns the progress of a run that resumes from these offsets.
    pub fn of(offsets: impl IntoIterator<Item = Offset>) -> Progress {
        match offsets.into_iter().max() {
            None => Progress::None,
            Some(Offset::ZERO) => Progress::AtStart,
            Some(_) => Progress::Advanced,
        }
    }
}

impl Survey {
    /// Starts without a record. Messages call those that it will observe `records`. The workers of
    /// the pipeline learn what it finds.
    pub fn new(pipeline: &Pipeline, records: &str) -> Survey {
        let map = pipeline.map.iter().map(|map| &map.expression);
        let stages = pipeline.selection.conditions.iter().chain(map);
        let own = stages.map(|stage| (stage.name, stage.filter.name_check().clone()));
        let all = own.chain(pipeline.output_names.iter().cloned());
        let checks = all.filter(|(_, check)| !check.is_settled());
        let unsettled =
            checks.map(|(flag, check)| Unsettled { flag, check, records: records.to_owned() });
        Survey { decoder: pipeline.worker().decoder, unsettled: unsettled.collect() }
    }

    /// Returns whether no further record is needed.
    pub fn is_settled(&self) -> bool {
        self.unsettled.is_empty()
    }

    pub(crate) fn has_doubts(&self) -> bool {
        self.unsettled.iter().any(|it| it.check.doubts().next().is_some())
    }

    /// Adds what a survey of other records has left unsettled.
    pub(crate) fn append(&mut self, other: Survey) {
        self.unsettled.extend(other.unsettled);
    }

    /// Notes what a record says. One that cannot be decoded says nothing.
    pub fn observe(&mut self, record: &RecordView<'_>) {
        let Survey { decoder, unsettled } = self;
        let need = |member| {
            let is_needed = unsettled.iter().any(|it| it.check.looks_into(member));
            if is_needed { Need::Passed } else { Need::Unused }
        };
        let needs = Needs { key: need("key"), value: need("value") };
        let problems = &mut Vec::new();
        let started = decoder.start(record, problems);
        if started.and_then(|()| decoder.require(record, needs, problems)).is_err() {
            return;
        }
        // Its fields are unknown, not absent. The run reports the record.
        if decoder.needs_other_registry(record) {
            return;
        }
        let mut headers = Vec::new();
        let (view, embed) = decoder.view(record, needs, Nesting::Always, &mut headers);
        let declares = |path: &[&str]| decoder.declares(record, path);
        let input = JqInput::new(&view, embed).with_schema(&declares);
        for Unsettled { check, .. } in unsettled.iter_mut() {
            check.observe(&input);
        }
        unsettled.retain(|it| !it.check.is_settled());
    }

    /// Fails on a likely mistake in a first run, and warns of one in a later run.
    pub fn judge(self, progress: Progress, reporter: &dyn Reporter) -> Result<(), PipelineError> {
        let requires_masks = matches!(progress, Progress::None | Progress::AtStart);
        let mut warning = None;
        for Unsettled { flag, check, records } in self.unsettled {
            if requires_masks {
                check.require_masks();
            }
            for doubt in check.doubts() {
                let message = format!("{flag}: {}", doubt.message(&records));
                if progress == Progress::None || (doubt.is_mask && requires_masks) {
                    let kind = PipelineErrorKind::UnknownField { hint: doubt.hint.clone() };
                    return Err(PipelineError { kind, message });
                }
                warning.get_or_insert(message);
            }
        }
        if let Some(warning) = warning {
            reporter.warn(&warning);
        }
        Ok(())
    }
}
