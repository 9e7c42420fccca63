//! Runs a mirror: copies between checkpoints, and starts again after a rejected record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::start::StartOffsets;
use super::{Checkpoints, Mirror, MirrorSummary, RESTART_HINT, Skipped, TopicSelector};
use crate::client::{ErrorCode, TopicInfo, Topics};
use crate::records::text::shell_quote;
use crate::tools::copy::{Copier, CopierParams, CopyOutcome};
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::tools::write::job::Guarantee;
use crate::tools::{CancellationToken, Side, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

/// How often all checkpoints are committed, and groups, topics and configs are synced.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);
/// How often follow mode retries a record that the target's configs reject. A config change takes
/// time to reach the leader.
const REJECTIONS_MAX: u32 = 3;
/// The interval between commits is the age of the run, within these bounds.
const COMMIT_INTERVAL_MIN: Duration = Duration::from_millis(200);
const COMMIT_INTERVAL_MAX: Duration = Duration::from_secs(1);

impl<'a> Mirror<'a> {
    /// Copies records until the end offsets or cancellation. Follow mode uses `select` to discover
    /// new topics. `on_progress` receives the number of acknowledged records.
    pub fn run(
        &self,
        topics: &[TopicInfo],
        start_offsets: StartOffsets,
        select: TopicSelector<'_>,
        cancellation: &CancellationToken,
        mut on_progress: impl FnMut(u64),
    ) -> Result<MirrorSummary, ToolError> {
        let select = self.options.follows.then_some(select);
        let Mirror { from, to, reporter, .. } = *self;
        let follows = self.options.follows;
        let params =
            CopierParams { from, to, follows, allows_loss: self.options.allows_loss, reporter };
        let mut copier = Copier::new(params, Guarantee::Gapless, cancellation)?;
        self.assign(&mut copier, topics, &start_offsets)?;
        let began = Instant::now();
        let mut checkpoints = start_offsets.saved;
        let mut synced = BTreeSet::new();
        let mut is_behind = false;
        let mut rejections = BTreeMap::new();
        let outcome = loop {
            let outcome =
                self.copy_until_checkpoint(&mut copier, &mut checkpoints, began, &mut on_progress);
            for (topic, error) in std::mem::take(&mut copier.incomplete) {
                self.skip(Skipped::Topic(topic), error);
            }
            if let Err(error) = &outcome
                && let Some(select) = select
                && !cancellation.is_cancelled()
                && let Some(restart) =
                    self.retry_rejected(error, &mut copier, select, &mut rejections)
            {
                checkpoints = restart;
                continue;
            }

            let outcome = match outcome {
                Ok(outcome) => outcome,
                Err(error) => {
                    return Err(self.checkpoint_and_fail(&mut copier, error, cancellation));
                }
            };
            rejections.clear();

            let discovery = if outcome == CopyOutcome::Yielded { select } else { None };
            let checked = self.checkpoint(&mut copier, &mut checkpoints, &mut synced, discovery);
            is_behind = self.report_checkpoint(checked, outcome, is_behind)?;
            if outcome != CopyOutcome::Yielded {
                break outcome;
            }
            if self.options.follows {
                self.check_for_loop(&copier, &checkpoints)?;
            }
        };
        let totals = copier.totals();
        copier.close();
        Ok(MirrorSummary {
            records: totals.records,
            bytes: totals.bytes,
            groups: synced.len(),
            elapsed: began.elapsed(),
            is_incomplete: outcome == CopyOutcome::Cancelled && !self.options.follows,
            skipped: self.skipped.take().into_values().collect(),
        })
    }

    /// Reports the first of a series of failed checkpoints, and the recovery. An outage has its own
    /// notices. Returns whether a failure is now reported, or the error if it ends the run.
    fn report_checkpoint(
        &self,
        result: Result<(), ToolError>,
        outcome: CopyOutcome,
        was_behind: bool,
    ) -> Result<bool, ToolError> {
        match result {
            Ok(()) => {
                if was_behind {
                    self.reporter.info("recovered: the mirror saves its checkpoints again");
                }
                Ok(false)
            }
            // Keep copying. The next checkpoint replaces this one.
            Err(error) if outcome == CopyOutcome::Yielded && error.is_retriable() => {
                let status = self.reporter.status();
                let has_outage = |side| status.is_some_and(|it| it.outage(side).is_some());
                if was_behind || has_outage(Side::Source) || has_outage(Side::Target) {
                    self.reporter.debug(&format!("{error:#}; retrying the checkpoint"));
                    return Ok(was_behind);
                }
                self.reporter.warn(&format!("{error:#}; retrying"));
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }

    /// Fails if this mirror closes a loop of mirrors.
    fn check_for_loop(
        &self,
        copier: &Copier<'a>,
        checkpoints: &Checkpoints,
    ) -> Result<(), ToolError> {
        let end = |tp: &TopicPartition| {
            checkpoints.get(tp).map_or(Offset::ZERO, |(_, offset_map)| offset_map.end_min())
        };
        self.loops.check(copier.assigned.iter().map(|tp| (tp.clone(), end(tp))).collect())
    }

    /// Commits the progress so far, so that the next run does not duplicate it. Returns the error,
    /// with a hint if there is one.
    fn checkpoint_and_fail(
        &self,
        copier: &mut Copier<'a>,
        failure: ToolError,
        cancellation: &CancellationToken,
    ) -> ToolError {
        let delivered = copier.checkpoint_after_failure();
        let mut saved = self.commit(&delivered);
        if !matches!(failure.kind, ToolErrorKind::TargetTruncated) {
            return if matches!(failure.kind, ToolErrorKind::TargetDeleted) {
                failure.hint(RESTART_HINT)
            } else {
                failure
            };
        }

        // The next run can learn of the truncation only from this checkpoint.
        let is_worth_a_try = |saved: &Result<_, ToolError>| {
            self.options.follows
                && !cancellation.is_cancelled()
                && saved.as_ref().is_err_and(ToolError::is_retriable)
        };
        if is_worth_a_try(&saved) {
            self.reporter
                .warn(&format!("{failure}; waiting for the source cluster to checkpoint the loss"));
        }
        while is_worth_a_try(&saved) {
            self.from.wait(async { tokio::time::sleep(BEST_EFFORT_TIMEOUT).await });
            saved = self.commit(&delivered);
        }

        match saved {
            Ok(_) => failure.hint(RESTART_HINT),
            Err(error) => {
                let reset = format!(
                    "klog group reset{} {} -t TOPIC:PARTITION --to earliest",
                    self.options.source_args,
                    shell_quote(&self.name)
                );
                failure.hint(format!(
                    "cannot checkpoint the loss ({error:#}); the next run skips the lost records \
                     unless you run: {reset}"
                ))
            }
        }
    }

    /// Copies until a full checkpoint is due, and updates `checkpoints`. The offsets are committed
    /// in between, so that a run that is killed early still makes progress. `began` is its start.
    fn copy_until_checkpoint(
        &self,
        copier: &mut Copier<'a>,
        checkpoints: &mut Checkpoints,
        began: Instant,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        let due = Instant::now() + CHECKPOINT_INTERVAL;
        let recreated_count = copier.changes.recreated.len();
        let mut until = Instant::now();
        loop {
            until =
                due.min(until + began.elapsed().clamp(COMMIT_INTERVAL_MIN, COMMIT_INTERVAL_MAX));
            let outcome = copier.run_until(Some(until), None, on_progress)?;
            let mut advanced = copier.checkpoint()?;
            advanced.retain(|tp, checkpoint| checkpoints.get(tp) != Some(checkpoint));
            checkpoints.extend(advanced.clone());
            if outcome != CopyOutcome::Yielded
                || Instant::now() >= due
                || copier.changes.recreated.len() != recreated_count
            {
                return Ok(outcome);
            }
            let committed = self.from.wait(async {
                tokio::time::timeout(BEST_EFFORT_TIMEOUT, self.commit_async(&advanced)).await
            });
            // After a failure, copy without further delays. The full checkpoint commits every
            // partition and reports errors.
            until = if matches!(committed, Ok(Ok(_))) { Instant::now() } else { due };
        }
    }

    /// Restarts after the target rejected a record, which may depend on a config change that is not
    /// synced yet. Returns `None` to give up.
    fn retry_rejected(
        &self,
        error: &ToolError,
        failed: &mut Copier<'a>,
        select: TopicSelector<'_>,
        rejections: &mut BTreeMap<Option<(TopicPartition, u64)>, u32>,
    ) -> Option<Checkpoints> {
        let undelivered = failed.routes.deliveries().first_undelivered.clone()?;
        // Without idempotence each retry causes duplicates, so all records share one retry limit.
        let record = self.to.client.config().producer.is_idempotent().then_some(undelivered);
        let count = rejections.entry(record).or_default();
        if !is_rejected_by_config(error) || *count >= REJECTIONS_MAX {
            return None;
        }

        if *count == 0 {
            self.reporter
                .info(&format!("{error:#}; retrying with the source's current topic configs"));
        } else {
            let delay = BEST_EFFORT_TIMEOUT * *count;
            self.from.wait(async { tokio::time::sleep(delay).await });
        }
        *count += 1;

        match self.restart(failed, select) {
            Ok(restarted) => Some(restarted),
            Err(error) => {
                self.reporter.debug(&format!("{error:#}"));
                None
            }
        }
    }

    /// Commits the progress of the failed copier and starts it again.
    fn restart(
        &self,
        failed: &mut Copier<'a>,
        select: TopicSelector<'_>,
    ) -> Result<Checkpoints, ToolError> {
        let delivered = failed.checkpoint_after_failure();
        self.commit(&delivered)?;
        let source = self.from.wait(self.from.client.metadata(Topics::All))?;
        let selected = select(&source);
        let target = self.target(&source)?;
        let topics = self.prepare_topics(selected, &target)?;
        if topics.is_empty() {
            return Err(ToolError::new(ToolErrorKind::NoTopicsLeft, "no topics left to mirror"));
        }
        let mut start_offsets = self.start_offsets(&topics, &BTreeSet::new())?;
        // Commit metadata holds only the newest offset syncs, and lagging groups need the older
        // ones.
        for (tp, complete) in delivered {
            if let Some(saved) =
                start_offsets.saved.get_mut(&tp).filter(|saved| saved.0 == complete.0)
            {
                *saved = complete;
            }
        }
        failed.job.restart()?;
        failed.clear();
        self.assign(failed, &topics, &start_offsets)?;
        Ok(start_offsets.saved)
    }
}

/// Returns whether the target might accept the record with different topic configs.
fn is_rejected_by_config(error: &ToolError) -> bool {
    use ErrorCode::{InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge};
    let Some(cause) = error.client_cause() else {
        return matches!(error.kind, ToolErrorKind::RecordExpired);
    };
    matches!(
        cause.code(),
        Some(MessageTooLarge | RecordListTooLarge | InvalidRecord | InvalidTimestamp)
    )
}
