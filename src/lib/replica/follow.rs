//! What a follower asks its leader for, and what it does with the answer: copy, or first cut what the leader does not have (KIP-101, KIP-279,
//! KIP-595). Must never know how the two talk.
//!
//! A follower's position is the end of its own log, and the epoch of its last record goes with it. So there is nothing to remember between
//! an answer and the next question, and an answer to a question of before is known by what was asked.

use crate::types::{BrokerId, LeaderEpoch, Offset};

use super::{Effect, Replica};

/// A follower's question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyAsk {
    /// Whom it asks.
    pub leader: BrokerId,
    /// As the leader of which epoch.
    pub leader_epoch: LeaderEpoch,
    /// The first offset that it does not have.
    pub from: Offset,
    /// The epoch of the record before, where there is one.
    pub last_epoch: Option<LeaderEpoch>,
}

/// A leader's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderSaid {
    /// Records from there on, or none yet.
    Records {
        /// Where the leader's log begins.
        start: Offset,
    },
    /// The follower's last epoch ended earlier, or was never there.
    Diverging {
        /// The largest epoch that both may have; `None` where the leader has none.
        epoch: Option<LeaderEpoch>,
        /// Where it ended on the leader.
        end: Offset,
        /// What the follower's own log says of that epoch: the largest one not above it, and its end.
        own: Option<(LeaderEpoch, Offset)>,
        /// Where the leader's log begins.
        start: Offset,
    },
    /// The offset lies outside of the leader's log.
    OutOfRange,
    /// That log begins and ends here, which was asked for after [`LeaderSaid::OutOfRange`].
    Range {
        /// The first offset.
        start: Offset,
        /// The offset after the last record.
        end: Offset,
    },
    /// The leader has another epoch than the follower believes, or does not lead.
    NotNow,
    /// Something else went wrong there.
    Failed,
}

/// What a follower's own log is like when an answer comes. It may be as long as it was when the question was asked, and not be the same: it was
/// cut, and copied from another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerLog {
    /// Its first offset.
    pub start: Offset,
    /// The epoch of its last record.
    pub last_epoch: Option<LeaderEpoch>,
    /// Whether a transaction is open in it.
    pub has_open: bool,
    /// Compaction may have taken earlier records in favour of those below this.
    pub compaction_reach: Offset,
}

/// What the follower does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Todo {
    /// The answer is to a question of before: nothing.
    Nothing,
    /// Add the records to the log, then [`super::Event::Appended`] and [`super::Event::Learned`], and ask on.
    Append,
    /// Cut the log, then [`super::Event::Cut`], and ask on.
    CutTo(Offset),
    /// Empty the log, which begins again there, then [`super::Event::Cut`], and ask on.
    StartAt(Offset),
    /// The records from there on are not the leader's, and compaction may have taken earlier ones in their favour, which the leader has. Empty the
    /// log, which begins where it began, then [`super::Event::Cut`], and ask on.
    CopyAnew(Offset),
    /// Ask where the leader's log begins and ends.
    AskRange,
    /// Ask again after a rest, for the leader or what is known of it may be another one by then.
    Rest,
}

impl Replica {
    /// What this replica has to ask for; `None` where it does not follow anybody. `last_epoch` is the epoch of its log's last record.
    pub fn copy_ask(&self, last_epoch: Option<LeaderEpoch>) -> Option<CopyAsk> {
        let leader = self.assignment.leader.filter(|leader| *leader != self.me)?;
        Some(CopyAsk { leader, leader_epoch: self.assignment.leader_epoch, from: self.log_end, last_epoch })
    }

    /// What an answer means for this log.
    pub fn copied(&self, asked: &CopyAsk, log: FollowerLog, said: LeaderSaid) -> Todo {
        let FollowerLog { last_epoch, has_open, .. } = log;
        if self.copy_ask(last_epoch) != Some(*asked) {
            return Todo::Nothing;
        }
        // A leader knows no epochs below its start, so it takes any log for its own up to there. One whose end may be another leader's alone
        // begins anew: it would never hear how a transaction has ended there.
        let is_unchecked = |end: Offset, start: Offset| self.high_watermark.get() < end && end <= start;
        let is_of_earlier_leader = last_epoch.is_some_and(|last| last < asked.leader_epoch);
        match said {
            // That costs what the log knows of producers, so where nothing has to be cut it is done only for a transaction that is open.
            LeaderSaid::Records { start } if has_open && is_of_earlier_leader && is_unchecked(self.log_end, start) => Todo::StartAt(start),
            LeaderSaid::Records { .. } => Todo::Append,
            LeaderSaid::Diverging { epoch, end, own, start } => match self.common_end(epoch, end, own) {
                // Nothing to cut is no answer to that question.
                cut if cut == self.log_end => Todo::Rest,
                cut if is_unchecked(cut, start) => Todo::StartAt(start),
                cut => self.cut_to(cut, log),
            },
            LeaderSaid::OutOfRange => Todo::AskRange,
            // The leader's log is the shorter one: it was not in sync when it was made leader, or lost what it had not synced.
            LeaderSaid::Range { end, .. } if end < self.log_end => self.cut_to(end, log),
            LeaderSaid::Range { start, .. } if self.log_end < start => Todo::StartAt(start),
            LeaderSaid::Range { .. } | LeaderSaid::NotNow | LeaderSaid::Failed => Todo::Rest,
        }
    }

    /// A replica that may be elected meanwhile is never emptied: one that leads while it is empty would cost all the others their records.
    fn cut_to(&self, cut: Offset, log: FollowerLog) -> Todo {
        let would_lack_keys = log.start < cut && cut < log.compaction_reach;
        if would_lack_keys && !self.is_in_sync() && !self.rules.elects_uncleanly { Todo::CopyAnew(cut) } else { Todo::CutTo(cut) }
    }

    /// Up to where this log may be the leader's (Kafka's `AbstractFetcherThread.getOffsetTruncationState`). Where the leader names an epoch
    /// that this log does not have, the next question finds out more; it always lies further back, so this ends.
    fn common_end(&self, epoch: Option<LeaderEpoch>, end: Offset, own: Option<(LeaderEpoch, Offset)>) -> Offset {
        let cut = match (epoch, own) {
            (Some(epoch), Some((own_epoch, own_end))) if own_epoch == epoch => own_end.min(end),
            (Some(_), Some((_, own_end))) => own_end,
            (Some(_) | None, None) | (None, Some(_)) => end,
        };
        cut.min(self.log_end)
    }

    /// Takes what the leader said of its own log. The follower's mark never passes its own end.
    pub(super) fn learned(&mut self, high_watermark: Offset, start: Offset, out: &mut Vec<Effect>) {
        if self.is_leader() {
            return;
        }
        let mark = high_watermark.min(self.log_end);
        if self.high_watermark.advance_to(mark, self.log_end) {
            out.push(Effect::HighWatermarkMoved(mark));
        }
        let start = start.min(self.high_watermark.get());
        if self.leader_start < start {
            self.leader_start = start;
            out.push(Effect::RaiseStart(start));
        }
    }
}
