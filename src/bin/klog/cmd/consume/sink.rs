//! The state of a run without `--share`, and the operations that all of its loops need.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Instant;

use klog::client::{ClientError, Consumer, ErrorCode};
use klog::types::{Offset, TopicId, TopicName, TopicPartition};

use super::committer::Committer;
use super::merge::Merge;
use super::plan::Plan;
use super::printer::Printer;
use super::search_progress::SearchProgress;
use super::stdout::{FlushProgress, FlushUntil, TrackedStdout};
use super::timeouts::POLL_TIMEOUT;
use super::watch::{PartitionWatcher, StallDetector};
use crate::error::{self, Failure};
use crate::output::Output;
use crate::output::report::count_of;
use crate::process::signals::Shutdown;

/// The state of a run without `--share`.
pub struct Reader<'a> {
    pub printer: Printer<'a>,
    /// A printer for each thread that formats records. They are kept for the schemas that they have
    /// fetched.
    pub formatters: Vec<Printer<'a>>,
    pub stdout: TrackedStdout,
    pub shutdown: Shutdown,
    pub consumer: Consumer,
    /// Set with `--order time`.
    pub merge: Option<Merge>,
    pub in_group: bool,
    /// The partitions that the group assigned. The consumer lists revoked partitions until the next
    /// poll, even if another member already has them.
    pub owned: BTreeSet<TopicPartition>,
    /// The end offset of each partition at its first fetch.
    pub first_ends: BTreeMap<TopicPartition, Offset>,
    /// The group's name, until klog has printed the notice that committed offsets override `-o`.
    pub resume_notice: Option<String>,
    pub committer: Committer,
    /// The last id of each topic that was reported as recreated.
    pub reported_topic_ids: BTreeMap<TopicName, Option<TopicId>>,
    /// Set in follow mode without a group.
    pub watcher: Option<PartitionWatcher>,
    pub stalls: StallDetector,
    pub search: SearchProgress,
    /// With `--exec`, the number of records that are finished. The printer runs ahead of that.
    pub finished_count: Option<u64>,
    pub failed: bool,
    pub out: Output,
}

/// A signal ended the run.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub struct Interrupted;

pub enum Outcome {
    Done,
    /// Some partitions failed, and their errors are already printed.
    PartlyFailed,
}

/// Why the remaining records of a fetch are not printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    RangeEnd,
    CountReached,
    /// The partition is being revoked, and the rebalance is waiting for this member.
    Revoked,
}

impl Reader<'_> {
    /// Completes a record in the buffer and flushes if that is due. Returns the reason to stop
    /// after it, if any.
    #[inline(always)] // a call costs 10 % more CPU for plain output
    pub fn finish_record(
        &mut self,
        tp: &TopicPartition,
        index: usize,
        next: Offset,
        count: Option<u64>,
    ) -> anyhow::Result<Option<StopReason>> {
        if let Some(failure) = self.printer.error.take() {
            return Err(failure.into());
        }
        let is_due = self.stdout.end_record(index, next);
        if count.is_some_and(|count| self.printer.printed >= count) {
            return Ok(Some(StopReason::CountReached));
        }
        if is_due {
            self.flush_stdout(FlushUntil::Written)?;
        }
        Ok((is_due && self.consumer.is_revocation_pending(tp)).then_some(StopReason::Revoked))
    }

    /// Flushes stdout, and keeps committing while a slow reader catches up. A signal ends the wait
    /// with [`Interrupted`].
    pub fn flush_stdout(&mut self, until: FlushUntil) -> anyhow::Result<()> {
        let started = Instant::now();
        let bytes_len = self.stdout.buffered_len();
        self.search.make_way_for(self.stdout.buffer());
        loop {
            let progress = self.stdout.flush(until, POLL_TIMEOUT)?;
            if progress != FlushProgress::Stalled {
                self.consumer.keep_alive();
            }
            self.commit_if_due()?;
            if self.shutdown.is_requested() {
                return Err(Interrupted.into());
            }
            if progress == FlushProgress::Complete {
                self.stdout.adjust_step(bytes_len, started.elapsed());
                return Ok(());
            }
        }
    }

    /// Returns the number of records that were printed, or that `--exec` has finished.
    pub fn records_count(&self) -> u64 {
        self.finished_count.unwrap_or(self.printer.printed)
    }

    /// Returns the offsets that can be committed: the start offsets, advanced by what was read from
    /// stdout or finished by `--exec`. Fails if stdout is a file that cannot be synced.
    pub fn positions(&mut self) -> io::Result<BTreeMap<TopicPartition, Offset>> {
        for tp in &self.owned {
            if let Some(at) = self.consumer.position(tp) {
                self.stdout.set_start(tp, at);
            }
        }
        let positions = self.stdout.positions();
        if self.committer.is_enabled() {
            self.stdout.sync()?;
        }
        Ok(positions)
    }

    pub fn commit_if_due(&mut self) -> anyhow::Result<()> {
        if !self.committer.is_due() {
            return Ok(());
        }
        let positions = self.positions()?;
        Ok(self.committer.commit_in_background(&self.consumer, positions)?)
    }

    /// Drops all state about the position in `tp`.
    pub fn forget(&mut self, tp: &TopicPartition, plan: &mut Plan) {
        self.first_ends.remove(tp);
        self.stdout.forget(tp);
        self.committer.forget(tp);
        if let Some(merge) = &mut self.merge {
            let had_records = merge.forget(tp);
            if had_records {
                plan.reopen(tp);
            }
        }
    }

    /// Reports that these partitions start again, and discards the offsets of their old topic.
    pub fn report_recreated<'a>(&mut self, partitions: impl Iterator<Item = &'a TopicPartition>) {
        for tp in partitions {
            self.stdout.rewind(tp, Offset::ZERO);
            let id = self.consumer.topic_id(tp);
            let reported = self.reported_topic_ids.insert(tp.topic.clone(), id);
            if reported != Some(id) {
                self.out.info(format!(
                    "topic '{}' was deleted and recreated; reading it from the beginning",
                    tp.topic
                ));
            }
        }
    }

    /// Reports that one partition cannot be consumed, and continues with the others.
    ///
    /// These errors end the whole run instead:
    /// - No broker is reachable.
    /// - The group has no offset and `auto.offset.reset` is `none`.
    /// - A group member in follow mode is denied access. It would keep the partition from
    ///   authorized members indefinitely.
    pub fn fail(
        &mut self,
        tp: &TopicPartition,
        error: ClientError,
        plan: &mut Plan,
    ) -> Result<(), ClientError> {
        let is_denied = matches!(error, ClientError::Login { .. })
            || error.code() == Some(ErrorCode::TopicAuthorizationFailed);
        let blocks_group = self.in_group && !plan.has_end() && is_denied;
        if blocks_group
            || matches!(error, ClientError::NoBroker { .. } | ClientError::NoOffset { .. })
        {
            return Err(error);
        }
        self.failed = true;
        let is_deleted = matches!(
            error,
            ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. }
        );
        if is_deleted && let Some(watcher) = &mut self.watcher {
            watcher.mark_deleted(tp);
        }
        // Print the earlier records before the error. If this write fails, the next one reports it.
        let _ = self.flush_stdout(FlushUntil::Written);
        report_partition_error(&error, self.out);
        plan.remove(tp);
        Ok(())
    }

    /// Returns the result after a signal. A bounded run fails, so that partial output is not
    /// mistaken for complete.
    pub fn interrupted(&self, is_bounded: bool) -> anyhow::Result<Outcome> {
        let records = count_of(self.records_count(), "record");
        if is_bounded {
            Err(Failure::interrupted(format!("interrupted before the end, after {records}")).into())
        } else {
            Ok(self.outcome())
        }
    }

    pub fn outcome(&self) -> Outcome {
        if self.failed { Outcome::PartlyFailed } else { Outcome::Done }
    }
}

pub fn report_partition_error(error: &ClientError, out: Output) {
    out.error(&error::from_client(error, error.to_string()));
}
