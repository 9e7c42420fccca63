//! Runs a copy of one topic to its end, or until it is cancelled.
//!
//! A copy that follows its source adds new partitions as they appear. If its transaction fails, it
//! does what a new run would: it takes a new producer and resumes from the checkpoints.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::progress::{ProgressStore, is_recoverable};
use super::resume::{CopyPlan, ResumeError, partitions_of};
use super::{Copier, CopyOutcome, Transform, target_deleted};
use crate::client::{ClientError, Position, TopicInfo};
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::tools::{CancellationToken, ToolError, ToolErrorKind};
use crate::types::Offset;
use crate::types::backoff::OUTAGE;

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
                Ok(outcome) => return Ok((outcome, incomplete)),
                Err(error) => self.recover(copier, error, cancellation)?,
            }
        }
    }

    /// Copies to the end, or if there is none, until it is time to look for changed topics.
    fn copy_some(
        &mut self,
        copier: &mut Copier<'a>,
        transform: Option<&mut (dyn Transform + '_)>,
        cancellation: &CancellationToken,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        let until = self.params.follows.then(|| Instant::now() + DISCOVERY_INTERVAL);
        let outcome = copier.run_until(cancellation, until, transform, on_progress)?;
        if !copier.recreated.is_empty() || !copier.take_deleted().is_empty() {
            return Err(self.source_deleted());
        }
        if outcome != CopyOutcome::Yielded {
            copier.commit()?;
        }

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

    /// Replaces the copier of a transactional copy that follows its source, once the brokers allow
    /// that. Returns any other copy's `error`, and one that would only occur again.
    fn recover(
        &mut self,
        copier: &mut Copier<'a>,
        mut error: ToolError,
        cancellation: &CancellationToken,
    ) -> Result<(), ToolError> {
        let (Some(store), true) = (&copier.checkpoint_store, self.params.follows) else {
            return Err(error);
        };
        let id = store.id.clone();
        let progress = store.progress.for_same_run();
        let mut reported = String::new();
        loop {
            let (ToolErrorKind::Client(cause) | ToolErrorKind::Delivery(cause)) = &error.kind
            else {
                return Err(error);
            };
            if !is_recoverable(cause) {
                return Err(error);
            }
            // The delay also gives a run that has just fenced this one time to announce itself.
            let delay = async { tokio::time::timeout(OUTAGE, cancellation.cancelled()).await };
            if self.to.wait(delay).is_ok() {
                return Err(error);
            }

            let is_superseded = progress.is_superseded(self.to, self.reporter);
            if let Ok(true) = is_superseded {
                return Err(superseded(id));
            }
            if error.message != reported {
                self.reporter.warn(&format!("{error}; resuming from the last commit"));
                reported = error.message;
            }
            let restarted = match is_superseded {
                Ok(_) => self.restart(copier, &id, progress.for_same_run()),
                Err(error) => Err(error),
            };
            match restarted {
                Ok(()) => return Ok(()),
                Err(next) => error = next,
            }
        }
    }

    fn restart(
        &mut self,
        copier: &mut Copier<'a>,
        id: &str,
        progress: ProgressStore,
    ) -> Result<(), ToolError> {
        let source = self.from.wait(self.from.client.refresh_topic(self.params.from, false))?;
        if source.id != self.source.id {
            return Err(self.source_deleted());
        }
        let target = self.current_target(copier)?;
        self.source = source;
        self.existing_target = Some(target.clone());
        self.has_checkpoints = true;

        let mut store = self.checkpoint_store(id, progress);
        store.replicas = copier.checkpoint_store.as_ref().and_then(|store| store.replicas);
        let mut next = self.new_copier(Some(store))?.with_totals_of(copier);
        if let Err(error) = self.start(&mut next, &target) {
            next.abort();
            return Err(match error {
                ResumeError::Client(error) => error.into(),
                ResumeError::Tool(error) => error,
                ResumeError::OtherTarget { .. } | ResumeError::FilterChanged(_) => {
                    superseded(id.to_owned())
                }
            });
        }
        next.split_keys = copier.split_keys.take();
        *copier = next;
        Ok(())
    }

    fn current_target(&self, copier: &Copier<'a>) -> Result<TopicInfo, ToolError> {
        let to = self.params.to;
        match self.to.wait(self.to.client.refresh_topic(to, false)) {
            Ok(target) if target.id == copier.target(self.params.from) => Ok(target),
            Ok(_) | Err(ClientError::UnknownTopic { .. }) => Err(target_deleted(to)),
            Err(error) => Err(error.into()),
        }
    }

    fn source_deleted(&self) -> ToolError {
        let message = format!("source topic '{}' was deleted during the run", self.params.from);
        ToolError::new(ToolErrorKind::SourceDeleted, message)
    }
}

fn superseded(transactional_id: String) -> ToolError {
    let message = format!("another run with transactional id '{transactional_id}' has taken over");
    ToolError { message, ..ClientError::Fenced { transactional_id }.into() }
}
