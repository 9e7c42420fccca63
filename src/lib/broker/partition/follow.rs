//! A partition as a follower: what it asks its leader, and what the answer does to its log. Must never know how the leader is reached.

use std::sync::Arc;

use crate::log::{AppendError, Log, LogError};
use crate::replica::{Assignment, CopyAsk, Event, FollowerLog, LeaderSaid, Todo};
use crate::types::{LeaderEpoch, Offset, Tick, WallMs};

use super::super::notices::Work;
use super::upkeep::Chores;
use super::{Partition, State};

/// What a leader said of one partition to its follower here.
#[derive(Clone, Copy, Debug)]
pub enum Heard<'a> {
    /// Records, or none.
    Records {
        /// Whole batches, as the leader has them.
        batches: &'a [u8],
        /// How far records are committed.
        high_watermark: Offset,
        /// Where the leader's log begins.
        log_start: Offset,
    },
    /// Its log is another one from here on at the latest.
    Diverging {
        /// The largest epoch that both may have.
        epoch: Option<LeaderEpoch>,
        /// Where it ended there.
        end: Offset,
        /// Where the leader's log begins.
        log_start: Offset,
    },
    /// It has nothing at that offset.
    OutOfRange,
    /// Where its log begins and ends.
    Range {
        /// The first offset.
        start: Offset,
        /// The offset after the last record.
        end: Offset,
    },
    /// It does not lead, or not under that epoch.
    NotNow,
    /// Something went wrong there.
    Failed,
}

/// What follows from a leader's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copied {
    /// Nothing: it was to an earlier question.
    Ignored,
    /// Ask from the new end on.
    AskOn,
    /// Ask on, once a lower recovery point than was noted is noted.
    NoteRecoveryPoint,
    /// Ask on, once the log's new start is noted: the question tells the leader of it, which then says that the records are deleted.
    NoteStart,
    /// Ask where the leader's log begins and ends.
    AskRange,
    /// Ask again later.
    Rest,
}

/// Why a leader's answer was not taken in.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// Its records cannot be appended.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The log cannot be cut.
    #[error(transparent)]
    Cut(#[from] LogError),
    /// The partition is being closed or deleted.
    #[error("the partition is gone")]
    Gone,
}

impl Partition {
    /// What this node has to ask the partition's leader for, and where its own log begins; `None` where it follows nobody.
    pub fn copy_ask(&self) -> Option<(CopyAsk, Offset)> {
        let state = self.lock();
        let log = state.log.as_ref()?;
        Some((state.replica.copy_ask(log.latest_epoch())?, log.start()))
    }

    /// [`Partition::assigned`] for a replica that is being moved here. Where this node may have missed that it was no replica in between, nobody
    /// has kept tombstones and markers for it: a compacted log is emptied then, as soon as there is a leader to copy from. Gives whether it was.
    pub fn assigned_as_newcomer(&self, tick: Tick, now: WallMs, assignment: Assignment) -> bool {
        let mut guard = self.lock();
        let state = &mut *guard;
        let before = state.replica.assignment();
        // To be taken away is a leader epoch, and to be given back one more change.
        state.may_be_outdated |=
            before.leader_epoch < assignment.leader_epoch && before.partition_epoch.saturating_add(1) < assignment.partition_epoch;
        // The leader's epoch is new here either way, so it cannot be counting on this log.
        let is_due = state.may_be_outdated && assignment.leader.is_some();
        state.assigned(tick, assignment);
        let is_outdated = |log: &&mut Log| is_due && log.config().topic.compact && log.start() < log.end();
        let Some(log) = state.log.as_mut().filter(is_outdated) else { return false };
        if let Err(LogError::Io { source, .. }) = log.truncate_fully_and_start_at(Offset::ZERO, now) {
            self.faults.failed(&self.tp, Work::Copy, &source);
        }
        state.log_cut(tick);
        true
    }

    /// Takes in what the leader answered to `asked`. Blocks for a moment where a log has to be cut.
    pub fn copied(self: &Arc<Self>, asked: &CopyAsk, heard: Heard<'_>, tick: Tick, now: WallMs) -> Result<Copied, CopyError> {
        let mut guard = self.lock();
        let state = &mut *guard;
        let log = state.log.as_mut().ok_or(CopyError::Gone)?;
        let said = match heard {
            Heard::Records { log_start, .. } => LeaderSaid::Records { start: log_start },
            Heard::Diverging { epoch, end, log_start } => {
                LeaderSaid::Diverging { epoch, end, own: epoch.and_then(|epoch| log.end_of_epoch(epoch)), start: log_start }
            }
            Heard::OutOfRange => LeaderSaid::OutOfRange,
            Heard::Range { start, end } => LeaderSaid::Range { start, end },
            Heard::NotNow => LeaderSaid::NotNow,
            Heard::Failed => LeaderSaid::Failed,
        };
        let (committed, start, end) = (state.replica.high_watermark(), log.start(), log.end());
        let has_open = log.first_unstable(log.end()).is_some();
        let own = FollowerLog { start, last_epoch: log.latest_epoch(), has_open, compaction_reach: log.compaction_reach(committed) };
        // Where more is cut than is lost, for the rest is copied anew.
        let mut lost_from = None;
        let moved_back = match state.replica.copied(asked, own, said) {
            Todo::Nothing => return Ok(Copied::Ignored),
            Todo::AskRange => return Ok(Copied::AskRange),
            Todo::Rest => return Ok(Copied::Rest),
            Todo::CopyAnew(cut) => {
                lost_from = Some(cut);
                log.truncate_fully_and_start_at(start, now)
            }
            Todo::CutTo(to) => log.truncate_to(to, now),
            Todo::StartAt(at) => log.truncate_fully_and_start_at(at, now),
            Todo::Append => {
                let Heard::Records { batches, high_watermark, log_start } = heard else { return Ok(Copied::Ignored) };
                let segments_count = log.segments_count();
                let appended = log.append_as_follower(batches, asked.leader_epoch, now);
                if let Err(AppendError::Damaged(_) | AppendError::NotNext { .. }) = appended {
                    self.faults.came_damaged(&self.tp, log.end());
                }
                let chores = Chores::after_append(log, segments_count, now);
                state.log_grown(tick, asked.from);
                appended.inspect_err(|error| self.note_failure(Work::Copy, error))?;
                state.step(tick, Event::Learned { high_watermark, start: log_start });
                let next = state.ask_on(start);
                drop(guard);
                self.begin(chores);
                return Ok(next);
            }
        };
        let lost_from = lost_from.unwrap_or(log.end());
        if lost_from < end {
            self.faults.cut(&self.tp, lost_from..end, committed);
        }
        state.log_cut(tick);
        if let Err(LogError::Io { source, .. }) = &moved_back {
            self.faults.failed(&self.tp, Work::Copy, source);
        }
        // After an unclean election. The next start would take the mark that is noted for the sign of a loss.
        let is_mark_back = state.replica.high_watermark() < committed;
        Ok(if moved_back? || is_mark_back { Copied::NoteRecoveryPoint } else { state.ask_on(start) })
    }
}

impl State {
    /// For a log that began at `start` before. A segment's name does not tell a new start: it is that of a batch, which may begin earlier.
    fn ask_on(&self, start: Offset) -> Copied {
        if self.log.as_ref().is_some_and(|log| start < log.start()) { Copied::NoteStart } else { Copied::AskOn }
    }

    /// Tells the core where a follower's log ends after batches were added to it; it ended at `before`.
    fn log_grown(&mut self, tick: Tick, before: Offset) {
        let Some(end) = self.log.as_ref().map(Log::end) else { return };
        if end < before {
            // The log was begun anew for a batch that could not be written then.
            self.log_cut(tick);
        } else if before < end {
            self.step(tick, Event::Appended { end });
        }
    }

    /// Tells the core where a follower's log begins and ends after it was cut.
    fn log_cut(&mut self, tick: Tick) {
        if let Some((start, end)) = self.log.as_ref().map(|log| (log.start(), log.end())) {
            self.step(tick, Event::Cut { start, end });
        }
    }
}
