//! Notes the topics whose records are saved without their schemas.

use std::ops::ControlFlow;

use super::Saver;
use crate::client::Fetched;
use crate::records::text::list_of;
use crate::tools::backup::schema_ids::IdSample;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::Offset;

/// What a run has done about the schemas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SchemaOutcome {
    Saved,
    /// Neither a registry nor the cluster has shown any.
    NoneFound,
    /// The user has left them out, or the run has reported why it cannot save them.
    LeftOut,
}

impl Saver<'_, '_> {
    /// Unless the schemas are saved, samples the first and the last new batch of each partition.
    /// `end` is where the run stops reading the partition.
    pub(super) fn sample_schema_ids(
        &mut self,
        fetched: &Fetched,
        end: Offset,
    ) -> Result<(), ToolError> {
        if self.schemas == SchemaOutcome::Saved {
            return Ok(());
        }
        let tp = fetched.tp();
        let mut batches = fetched.stored_batches();
        let first = if self.sampled.contains(tp) { None } else { batches.next() };
        let last = if fetched.next_offset() >= end { batches.last() } else { None };
        for batch in first.into_iter().chain(last) {
            self.sampled.insert(tp.clone());
            let mut sample = IdSample::default();
            // The backup saves a batch as it is, even if it cannot be decoded.
            if let Ok(batch) = batch?.decompress() {
                let _: ControlFlow<()> =
                    batch.records().map_while(Result::ok).try_for_each(|it| sample.add(&it));
            }
            let topic = self.state.topics.get_mut(&self.keys[&tp.topic]).expect("it is selected");
            topic.lacks_schemas |= sample.has_ids();
            if sample.is_from_glue() {
                self.report_glue();
            }
        }
        Ok(())
    }

    /// Says once that the backup does not have the schemas of Glue.
    pub(super) fn report_glue(&mut self) {
        if self.backup.params.saves_schemas && !self.backup.has_reported_glue {
            self.backup.has_reported_glue = true;
            self.backup.reporter.info(
                "the schemas stay in AWS Glue: records are saved with their schema version ids, so \
                 keep those versions",
            );
        }
    }

    /// Adds an error in every run until one has saved the schemas.
    pub(super) fn report_lacking_schemas(&mut self) {
        if self.schemas == SchemaOutcome::Saved {
            for topic in self.state.topics.values_mut() {
                topic.lacks_schemas = false;
            }
        }
        let lacking = self.keys.values().filter(|key| self.state.topics[*key].lacks_schemas);
        let names = Vec::from_iter(lacking.map(|key| &key.name));
        if self.schemas != SchemaOutcome::NoneFound || names.is_empty() {
            return;
        }
        let message = format!(
            "the records of {} have schema ids, but no registry with their schemas is known",
            list_of(names)
        );
        let hint = "name it with --registry URL, or save only the records with --without schemas";
        self.summary.errors.push(ToolError::new(ToolErrorKind::Undecodable, message).hint(hint));
    }
}
