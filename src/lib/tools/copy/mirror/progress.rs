//! Commits a mirror's offsets between full checkpoints, so that a run that is killed early still
//! makes progress.

use std::time::{Duration, Instant};

use super::{CHECKPOINT_INTERVAL, Checkpoints, Mirror};
use crate::tools::copy::{Copier, CopyOutcome};
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::tools::{CancellationToken, ToolError};

/// The interval between commits is the age of the run, within these bounds.
const COMMIT_INTERVAL_MIN: Duration = Duration::from_millis(200);
const COMMIT_INTERVAL_MAX: Duration = Duration::from_secs(1);

impl Mirror<'_> {
    /// Copies until a full checkpoint is due, and updates `checkpoints`. `began` is the start of
    /// the run.
    pub(super) fn copy_until_checkpoint(
        &self,
        copier: &mut Copier<'_>,
        checkpoints: &mut Checkpoints,
        began: Instant,
        cancellation: &CancellationToken,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        let due = Instant::now() + CHECKPOINT_INTERVAL;
        let recreated_count = copier.recreated.len();
        let mut until = Instant::now();
        loop {
            until =
                due.min(until + began.elapsed().clamp(COMMIT_INTERVAL_MIN, COMMIT_INTERVAL_MAX));
            let outcome = copier.run_until(cancellation, Some(until), None, &mut *on_progress)?;
            let mut advanced = copier.checkpoint()?;
            advanced.retain(|tp, checkpoint| checkpoints.get(tp) != Some(checkpoint));
            checkpoints.extend(advanced.clone());
            if outcome != CopyOutcome::Yielded
                || Instant::now() >= due
                || copier.recreated.len() != recreated_count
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
}
