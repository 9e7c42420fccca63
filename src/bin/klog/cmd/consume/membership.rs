//! The state of a member of a consumer group, and its commits.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use klog::client::ClientError;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::CancellationToken;
use klog::internal::tools::read::pipeline::GroupMasks;
use klog::internal::tools::read::source::{POLL_TIMEOUT, Source};
use klog::types::{Offset, TopicPartition};

use super::committer::Committer;
use super::mode::Mode;
use super::options::Options;
use super::processed::{Processed, RunEnd, wait_for_reader};
use super::read_offsets::ReadOffsets;
use super::replay::{list_offsets, not_moved_back};
use super::stdout::TrackedStdout;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::session::Session;

/// How long the final commit is retried.
const LAST_COMMIT_MAX: Duration = Duration::from_secs(5);

pub struct Membership {
    pub committer: Committer,
    pub offsets: ReadOffsets,
    /// The partitions that the group assigned. The consumer lists revoked partitions until the next
    /// poll, even if another member already has them.
    pub owned: BTreeSet<TopicPartition>,
    /// The group's name, until klog has printed the notice that committed offsets override `-o`.
    pub resume_notice: Option<String>,
    /// Whether `--exec` gets the records.
    pub runs_commands: bool,
    out: Output,
}

impl Membership {
    /// Returns `None` if the mode has no consumer group.
    pub fn new(session: &Session, options: &Options, mode: &Mode) -> Option<Membership> {
        let group = mode.group()?;
        let has_explicit_start = options.range.from.is_some_and(|expr| expr != OffsetExpr::Stored);
        Some(Membership {
            committer: Committer::new(
                &session.client.config().consumer,
                GroupMasks::of(&options.pipeline),
                session.out,
            ),
            offsets: ReadOffsets::default(),
            owned: BTreeSet::new(),
            resume_notice: has_explicit_start.then(|| group.to_owned()),
            runs_commands: mode.exec().is_some(),
            out: session.out,
        })
    }

    /// Returns the offsets that can be committed: the start offsets, advanced by what was read from
    /// stdout or finished by `--exec`. Fails if stdout is a file that cannot be synced.
    pub fn positions(
        &mut self,
        source: &Source<'_>,
        stdout: &mut TrackedStdout,
    ) -> io::Result<BTreeMap<TopicPartition, Offset>> {
        // A partition without a fetch yet commits its start, or the next member would reset to a
        // later log end. A fetch sets the start first, so this never skips its records.
        for tp in &self.owned {
            if let Some(at) = source.fetch_position(tp) {
                self.offsets.set_start(tp, at);
            }
        }
        self.offsets.advance(stdout.read());
        let positions = self.offsets.positions();
        if self.committer.is_enabled() {
            stdout.sync()?;
        }
        Ok(positions)
    }

    pub fn commit_if_due(
        &mut self,
        source: &Source<'_>,
        stdout: &mut TrackedStdout,
    ) -> anyhow::Result<()> {
        // This also frees what is stored for each unread record.
        self.offsets.advance(stdout.read());
        if !self.committer.is_due() {
            return Ok(());
        }
        let positions = self.positions(source, stdout)?;
        Ok(self.committer.commit_in_background(source, positions)?)
    }

    /// Warns if the commit before a rebalance has failed.
    pub fn report_rebalance_commit(
        &mut self,
        retriable_error: Option<ClientError>,
        records_count: u64,
    ) {
        let was_evicted = self.committer.take_evicted();
        if was_evicted {
            self.warn_evicted();
        } else if let Some(error) = retriable_error
            && records_count > 0
        {
            self.out.warn(format!(
                "the offset commit before a rebalance was not confirmed, so records may be \
                 redelivered: {error}"
            ));
        }
    }

    /// Waits for the reader of stdout, and commits what it has processed. Fails if the reader has.
    pub async fn finish(
        &mut self,
        source: &Source<'_>,
        stdout: &mut TrackedStdout,
        shutdown: &CancellationToken,
        end: RunEnd,
        records_count: u64,
    ) -> anyhow::Result<()> {
        if !self.committer.is_enabled() {
            return Ok(());
        }
        // Check this before taking the positions. A record that is read in between then causes a
        // needless warning instead of a missing one.
        if stdout.has_unread() {
            self.out
                .warn("records not yet read from stdout are not committed and will be redelivered");
        }
        let keep_alive = || source.keep_alive();
        let processed = wait_for_reader(stdout, end, shutdown, &keep_alive).await;
        self.offsets.advance(stdout.read());
        let has_succeeded = matches!(processed, Processed::BeforeLastRead);
        let (mut message, undone) = match processed {
            Processed::AllRead(watcher) => {
                let committed = self.commit_final(source, stdout, records_count).await;
                if let Some(watcher) = watcher {
                    watcher.hand_over(&self.offsets.undo_all());
                }
                return committed;
            }
            Processed::BeforeLastRead => (
                "the reader of stdout exited early, and may have dropped records that it had read"
                    .to_owned(),
                self.offsets.undo_last_read(),
            ),
            Processed::Nothing(reason) => (reason, self.offsets.undo_all()),
        };

        let committed = self.commit_final(source, stdout, records_count).await;
        let positions = self.offsets.positions();
        let (moved, stuck): (BTreeMap<_, _>, BTreeMap<_, _>) =
            undone.into_iter().partition(|(tp, _)| {
                positions.get(tp).is_some_and(|offset| self.committer.is_committed(tp, *offset))
            });
        if !moved.is_empty() {
            message += &format!("; the next run starts at {}", list_offsets(&moved));
        }
        if !stuck.is_empty() {
            self.out.warn(message);
            let cause = match committed {
                Ok(()) => "this member no longer has those partitions".to_owned(),
                Err(error) => format!("{error:#}"),
            };
            return Err(not_moved_back(&stuck, &cause).into());
        }
        if has_succeeded {
            self.out.warn(message);
            return committed;
        }
        let hint = "to commit each record once it is processed, use --exec COMMAND";
        Err(Failure::failed(Code::ReaderFailed, message).hint(hint).into())
    }

    /// Commits the final offsets, and retries retriable errors for a short time.
    async fn commit_final(
        &mut self,
        source: &Source<'_>,
        stdout: &mut TrackedStdout,
        records_count: u64,
    ) -> anyhow::Result<()> {
        let deadline = Instant::now() + LAST_COMMIT_MAX;
        let positions = self.positions(source, stdout)?;
        if !self.committer.has_uncommitted(&positions) {
            // This only repeats confirmed offsets, so an unavailable coordinator is no failure.
            let commit = self.committer.commit_and_wait(source, positions);
            if let Ok(Err(error)) = tokio::time::timeout(LAST_COMMIT_MAX, commit).await {
                self.out.debug(format!("cannot repeat the last offset commit: {error}"));
            }
            if self.committer.take_evicted() {
                self.warn_evicted();
            }
            return Ok(());
        }
        while let Some(error) = self.committer.commit_and_wait(source, positions.clone()).await? {
            if Instant::now() > deadline {
                let failure = error::from_client(
                    &error,
                    format!(
                        "the final offset commit was not confirmed, so records may be \
                         redelivered: {error}"
                    ),
                );
                return Err(Failure { code: Code::NotCommitted, ..failure }.into());
            }
            tokio::time::sleep(POLL_TIMEOUT).await;
        }

        if records_count > 0 && self.committer.has_uncommitted(&positions) {
            let message = "the final offset commit was rejected (no longer a group member, or the \
                           topic was deleted); records may be redelivered";
            if self.runs_commands {
                return Err(Failure::failed(Code::NotCommitted, message).into());
            }
            self.out.warn(message);
        } else if self.committer.take_evicted() {
            self.warn_evicted();
        }
        Ok(())
    }

    pub fn warn_evicted(&mut self) {
        self.committer.take_evicted();
        let message = if self.runs_commands {
            "removed from the group (no heartbeat for session.timeout.ms): records processed since \
             the last commit may be redelivered"
        } else {
            "removed from the group (no heartbeat for session.timeout.ms, or stdout blocked for \
             max.poll.interval.ms): records printed since the last commit may be redelivered"
        };
        self.out.warn(message);
    }
}
