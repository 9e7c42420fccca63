//! Runs a copy of one topic to its end, or until it is cancelled.
//!
//! A copy that follows its source adds new partitions as they appear. If its transaction fails, it
//! does what a new run would: it takes a new producer and resumes from the checkpoints.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::resume::{CopyParams, CopyPlan, ResumeError, partitions_of};
use super::{Copier, CopyOutcome, Transform, target_deleted};
use crate::client::{ClientError, Position};
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::tools::{CancellationToken, Side, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicId};

/// How often both topics' metadata is fetched.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(2);

impl<'a> CopyPlan<'a> {
    /// Copies the records after [`CopyPlan::start`], and commits them. Also returns why some of the
    /// source's records are missing in the target, if they are. `on_progress` receives the number
    /// of acknowledged records.
    pub fn run(
        &mut self,
        copier: &mut Copier<'a>,
        mut transform: Option<&mut (dyn Transform + '_)>,
        cancellation: &CancellationToken,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<(CopyOutcome, Option<ToolError>), ToolError> {
        let mut incomplete = None;
        loop {
            let outcome =
                self.copy_some(copier, transform.as_deref_mut(), cancellation, on_progress);
            for error in copier.take_incomplete().into_values() {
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

    /// Copies to the end, or if there is none, until it is time to look for changed topics.
    fn copy_some(
        &mut self,
        copier: &mut Copier<'a>,
        mut transform: Option<&mut (dyn Transform + '_)>,
        cancellation: &CancellationToken,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        let due = Instant::now() + DISCOVERY_INTERVAL;
        let until = self.params.follows.then_some(due);
        let outcome = loop {
            let outcome = copier.run_until(
                cancellation,
                until,
                transform.as_deref_mut(),
                &mut *on_progress,
            )?;
            if !copier.recreated.is_empty() || !copier.take_deleted().is_empty() {
                return Err(self.source_deleted());
            }
            match &mut self.store {
                Some(store) => store.commit(copier)?,
                None if outcome == CopyOutcome::Yielded => {}
                None => drop(copier.checkpoint()?),
            }
            if outcome != CopyOutcome::Yielded || until.is_some_and(|due| Instant::now() >= due) {
                break outcome;
            }
        };

        copier.refresh_targets(BEST_EFFORT_TIMEOUT);
        if !copier.topics_with_deleted_target().is_empty() {
            return Err(target_deleted(self.params.to));
        }
        if outcome == CopyOutcome::Yielded {
            match self.add_new_partitions(copier) {
                // The next attempt may find the brokers available.
                Err(error) if error.is_retriable() => {}
                added => added?,
            }
        }
        Ok(outcome)
    }

    fn add_new_partitions(&mut self, copier: &mut Copier<'a>) -> Result<(), ToolError> {
        let from = self.params.from;
        let refresh = self.from.client.refresh_topic(from, false);
        let refreshed =
            self.from.wait(async { tokio::time::timeout(BEST_EFFORT_TIMEOUT, refresh).await });
        // The consumer reports a deleted or recreated source.
        let Ok(Ok(source)) = refreshed else { return Ok(()) };
        if source.id != self.source.id || source.partitions.len() <= self.source.partitions.len() {
            return Ok(());
        }

        let Some((_, route)) = copier.writers.get(from) else { return Ok(()) };
        let routes = BTreeMap::from([(from.clone(), route.clone())]);
        if route.keeps_partitions {
            self.grow_target(source.partitions.len())?;
        }
        copier.add_routes(&routes)?;
        let added = partitions_of(&source).into_iter().skip(self.source.partitions.len());
        let positions: Vec<_> = added.map(|tp| (tp, Position::At(Offset::ZERO), None)).collect();
        copier.assign(&positions, &BTreeMap::new(), &self.as_of)?;
        self.source = source;
        Ok(())
    }

    /// Resumes from the checkpoints after `error`, if the job can get past it.
    fn recover(&mut self, copier: &mut Copier<'a>, mut error: ToolError) -> Result<(), ToolError> {
        let target_id = copier.target(self.params.from);
        loop {
            copier.job.recover(error)?;
            error = match self.resume(copier, target_id) {
                Ok(()) => return Ok(()),
                Err(ResumeError::Client(error)) => error.into(),
                Err(ResumeError::Tool(error)) => error,
                Err(ResumeError::OtherTarget { .. } | ResumeError::FilterChanged(_)) => {
                    copier.job.progress().superseded()
                }
            };
        }
    }

    fn resume(
        &mut self,
        copier: &mut Copier<'a>,
        target_id: Option<TopicId>,
    ) -> Result<(), ResumeError> {
        let CopyParams { from, to, .. } = self.params;
        let source = self.from.wait(self.from.client.refresh_topic(from, false))?;
        if source.id != self.source.id {
            return Err(self.source_deleted().into());
        }
        let target = match self.to.wait(self.to.client.refresh_topic(to, false)) {
            Ok(target) if target.id == target_id => target,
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
        let notice =
            self.reporter.status()?.outage(Side::Source).filter(|_| self.params.follows)?;
        let message =
            format!("interrupted during an outage, so the copy may be incomplete: {notice}");
        Some(ToolError::new(ToolErrorKind::Cancelled, message))
    }

    fn source_deleted(&self) -> ToolError {
        let message = format!("source topic '{}' was deleted during the run", self.params.from);
        ToolError::new(ToolErrorKind::SourceDeleted, message)
    }
}
