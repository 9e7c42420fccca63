//! Shows a sample of records to the [checks](NameCheck) of all expressions of a pipeline, and
//! decides whether a likely mistake stops the run.

use super::Pipeline;
use super::decode::{Decoder, Nesting};
use super::error::{PipelineError, PipelineErrorKind};
use super::needs::{Need, Needs};
use crate::records::jq::{JqInput, NameCheck};
use crate::records::record::RecordView;
use crate::tools::Reporter;
use crate::tools::checkpoint::MASKS_PREFIX;
use crate::types::Offset;

/// The ids that fit into the default `offset.metadata.max.bytes` of 4096.
const MASKS_MAX: usize = 400;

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
    /// Nothing that shows that they have tried a mask, apart from any [`GroupMasks`].
    AtStart,
    /// They have passed records.
    Advanced,
}

/// The masked names that a consumer group keeps in the metadata of its commits.
///
/// Retention can remove every record with a masked field. Only this tells such a name from one that
/// has been misspelled since the last run.
#[derive(Clone, Debug, Default)]
pub struct GroupMasks(Vec<NameCheck>);

impl GroupMasks {
    /// Returns the masks of a pipeline. They share their state with its workers.
    pub fn of(pipeline: &Pipeline) -> GroupMasks {
        let checks = checks_of(pipeline).map(|(_, check)| check);
        GroupMasks(checks.filter(NameCheck::has_masks).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the metadata for a commit in this topic. It is empty without a mask.
    pub fn metadata(&self, topic: &str) -> String {
        let ids = self.0.iter().flat_map(|check| check.found_masks(topic));
        let ids = Vec::from_iter(ids.take(MASKS_MAX).map(|id| format!("{id:x}")));
        if ids.is_empty() { String::new() } else { format!("{MASKS_PREFIX}{}", ids.join(".")) }
    }

    /// Notes the names in the metadata of an earlier commit.
    pub(crate) fn restore(&self, topic: &str, metadata: &str) {
        let Some(ids) = metadata.strip_prefix(MASKS_PREFIX) else { return };
        let ids = Vec::from_iter(ids.split('.').filter_map(|id| u32::from_str_radix(id, 16).ok()));
        for check in &self.0 {
            check.restore_masks(topic, &ids);
        }
    }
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
        let checks = checks_of(pipeline).filter(|(_, check)| !check.is_settled());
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

/// Returns the check of each expression, with its flag.
fn checks_of(pipeline: &Pipeline) -> impl Iterator<Item = (&'static str, NameCheck)> {
    let map = pipeline.map.iter().map(|map| &map.expression);
    let stages = pipeline.selection.conditions.iter().chain(map);
    let own = stages.map(|stage| (stage.name, stage.filter.name_check().clone()));
    own.chain(pipeline.output_names.iter().cloned())
}
