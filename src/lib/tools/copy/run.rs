//! Runs a copy of one topic to its end, or until it is cancelled.
//!
//! A copy that follows its source adds new partitions as they appear. If its transaction fails, it
//! does what a new run would: it takes a new producer and resumes from the checkpoints.

use std::time::Instant;

use super::resume::{CopyParams, CopyPlan, DISCOVERY_INTERVAL, ResumeError};
use super::{Checkpoints, Copier, CopyOutcome, Transform, target_deleted};
use crate::client::{ClientError, Position};
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::tools::{Side, ToolError, ToolErrorKind};
use crate::types::Offset;
use crate::types::backoff::OUTAGE;

impl<'a> CopyPlan<'a> {
    /// Copies the records after [`CopyPlan::start`], and commits them. Also returns why some of the
    /// source's records are missing in the target, if they are. `on_progress` receives the number
    /// of acknowledged records.
    pub fn run(
        &mut self,
        copier: &mut Copier<'a>,
        mut transform: Option<&mut (dyn Transform + '_)>,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<(CopyOutcome, Option<ToolError>), ToolError> {
        let mut incomplete = None;
        loop {
            let outcome = self.copy_some(copier, transform.as_deref_mut(), on_progress);
            for error in std::mem::take(&mut copier.incomplete).into_values() {
                if self.params.follows && matches!(error.kind, ToolErrorKind::SchemaConflict) {
                    return Err(error);
                }
                if self.params.follows {
                    self.reporter.warn(&error.message);
                }
                incomplete.get_or_insert(error);
            }
            match outcome {
                Ok(CopyOutcome::Yielded) => {}
                Ok(outcome) => return Ok((outcome, incomplete.or_else(|| self.source_outage()))),
                Err(error) => self.recover(copier, error)?,
            }
        }
    }

    /// Copies to the end, or if there is none, until it is time to look for a deleted target.
    fn copy_some(
        &mut self,
        copier: &mut Copier<'a>,
        mut transform: Option<&mut (dyn Transform + '_)>,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        let until = self.params.follows.then(|| Instant::now() + DISCOVERY_INTERVAL);
        let outcome = loop {
            let outcome = copier.run_until(until, transform.as_deref_mut(), on_progress)?;
            if !copier.changes.recreated.is_empty() || !copier.changes.deleted.is_empty() {
                return Err(self.source_deleted());
            }
            match &mut self.store {
                Some(store) => store.commit(copier)?,
                None if outcome == CopyOutcome::Yielded => {}
                None => drop(copier.checkpoint()?),
            }
            self.add_new_partitions(copier)?;
            if outcome != CopyOutcome::Yielded || until.is_some_and(|due| Instant::now() >= due) {
                break outcome;
            }
        };

        copier.routes.refresh(BEST_EFFORT_TIMEOUT);
        if !copier.topics_with_lost_target().is_empty() {
            return Err(target_deleted(self.params.to));
        }
        Ok(outcome)
    }

    /// Prepares the target for the partitions that the source has found, however long that takes.
    fn add_new_partitions(&mut self, copier: &mut Copier<'a>) -> Result<(), ToolError> {
        let from = self.params.from;
        let added = std::mem::take(&mut copier.changes.added);
        if added.is_empty() {
            return Ok(());
        }
        if self.from.client.cluster().is_recreated(from, self.source.id) {
            return Err(self.source_deleted());
        }

        let keeps_partitions = copier.routes.get(from).is_some_and(|it| it.keeps_partitions);
        let count = copier.assigned.len() + added.len();
        let positions =
            Vec::from_iter(added.into_iter().map(|tp| (tp, Position::At(Offset::ZERO), None)));
        let add = |copier: &mut Copier<'a>| -> Result<(), ToolError> {
            if keeps_partitions {
                self.grow_target(count)?;
            }
            copier.add_route(from, self.target(keeps_partitions), keeps_partitions)?;
            Ok(copier.assign(&positions, &Checkpoints::new(), &self.as_of)?)
        };
        loop {
            match add(copier) {
                Err(error) if error.is_retriable() && copier.job.sleep(OUTAGE) => {}
                added => return added,
            }
        }
    }

    /// Resumes from the checkpoints after `error`, if the job can get past it.
    fn recover(&mut self, copier: &mut Copier<'a>, mut error: ToolError) -> Result<(), ToolError> {
        loop {
            copier.job.recover(error)?;
            error = match self.resume(copier) {
                Ok(()) => return Ok(()),
                Err(ResumeError::Client(error)) => error.into(),
                Err(ResumeError::Tool(error)) => error,
                Err(ResumeError::OtherTarget { .. } | ResumeError::FilterChanged(_)) => {
                    copier.job.progress().superseded()
                }
            };
        }
    }

    fn resume(&mut self, copier: &mut Copier<'a>) -> Result<(), ResumeError> {
        let CopyParams { from, to, .. } = self.params;
        let source = self.from.wait(self.from.client.refresh_topic(from, false))?;
        if source.id != self.source.id {
            return Err(self.source_deleted().into());
        }
        let target = match self.to.wait(self.to.client.refresh_topic(to, false)) {
            Ok(target) if target.id == copier.routes.target_id(from) => target,
            Ok(_) | Err(ClientError::UnknownTopic { .. }) => return Err(target_deleted(to).into()),
            Err(error) => return Err(error.into()),
        };
        self.source = source;
        self.existing_target = Some(target.clone());
        self.resumes = true;

        copier.clear();
        self.load_checkpoints(copier)?;
        self.start(copier, &target).map(drop)
    }

    /// Returns why a copy that ends now may lack records, if it cannot read its source.
    fn source_outage(&self) -> Option<ToolError> {
        if !self.params.follows {
            return None;
        }
        let notice = self.reporter.status()?.outage(Side::Source)?;
        let message =
            format!("interrupted during an outage, so the copy may be incomplete: {notice}");
        Some(ToolError::new(ToolErrorKind::Cancelled, message))
    }

    fn source_deleted(&self) -> ToolError {
        let message = format!("source topic '{}' was deleted during the run", self.params.from);
        ToolError::new(ToolErrorKind::SourceDeleted, message)
    }
}
