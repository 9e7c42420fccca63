//! The follower's side of replication: what it fetches, and whether it appends or truncates after a
//! response (KIP-101, KIP-279, KIP-595).
//!
//! A fetch is derived from the follower's log end offset and last leader epoch, so no state is kept
//! between fetches. A response is stale if its request differs from the one that the follower would
//! send now.

use crate::types::{BrokerId, LeaderEpoch, Offset};

use super::{Effect, Replica};

/// The parameters of a follower's fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    /// The broker to fetch from.
    pub leader: BrokerId,
    /// The leader epoch that the follower expects.
    pub leader_epoch: LeaderEpoch,
    /// The fetch offset, which is the follower's log end offset.
    pub from: Offset,
    /// The leader epoch of the follower's last record, if it has one.
    pub last_epoch: Option<LeaderEpoch>,
}

/// The leader's response to a [`FollowerFetch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderResponse {
    /// The fetch succeeded. It may have returned no records.
    Records {
        /// The leader's log start offset.
        start: Offset,
    },
    /// The logs diverge: on the leader, the follower's last epoch ended earlier or never existed.
    Diverging {
        /// The highest epoch that both logs may share, or `None` if the leader has none.
        epoch: Option<LeaderEpoch>,
        /// The end offset of that epoch on the leader.
        end: Offset,
        /// The follower's own highest epoch at or below `epoch`, and its end offset.
        own: Option<(LeaderEpoch, Offset)>,
        /// The leader's log start offset.
        start: Offset,
    },
    /// The fetch offset is outside the leader's log.
    OutOfRange,
    /// The leader's offset range, which the follower requests after [`LeaderResponse::OutOfRange`].
    Range {
        /// The leader's log start offset.
        start: Offset,
        /// The leader's log end offset.
        end: Offset,
    },
    /// The broker is not the leader, or has a different leader epoch.
    NotNow,
    /// The fetch failed with another error.
    Failed,
}

/// The state of the follower's log when a response arrives.
///
/// An unchanged log end offset does not prove an unchanged log: it may have been truncated and
/// refilled from another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerLog {
    /// The log start offset.
    pub start: Offset,
    /// The leader epoch of the last record.
    pub last_epoch: Option<LeaderEpoch>,
    /// Whether the log has an open transaction.
    pub has_open: bool,
    /// Records below this offset may have caused compaction to remove earlier records with the same
    /// key. Truncating below it could leave such a key without any value.
    pub compaction_reach: Offset,
}

/// The follower's next action after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowerAction {
    /// Ignore the response, which is stale.
    Nothing,
    /// Append the records, report [`super::Event::Appended`] and [`super::Event::LeaderOffsets`],
    /// and fetch again.
    Append,
    /// Truncate the log to this offset, report [`super::Event::Truncated`], and fetch again.
    TruncateTo(Offset),
    /// Empty the log, restart it at this offset, report [`super::Event::Truncated`], and fetch
    /// again.
    StartAt(Offset),
    /// Empty the log, keep its start offset, report [`super::Event::Truncated`], and fetch again.
    ///
    /// The log diverges at this offset. Truncating is not enough, because compaction may have
    /// removed records that the leader still has in favour of the diverging ones.
    TruncateFully(Offset),
    /// Request the leader's log start and end offsets.
    ListOffsets,
    /// Back off and fetch again. The leader or the metadata may have changed by then.
    BackOff,
}

impl Replica {
    /// Returns the next fetch, or `None` if this replica is not following a leader. `last_epoch` is
    /// the epoch of the last record in its log.
    pub fn next_fetch(&self, last_epoch: Option<LeaderEpoch>) -> Option<FollowerFetch> {
        let leader = self.assignment.leader.filter(|leader| *leader != self.me)?;
        Some(FollowerFetch {
            leader,
            leader_epoch: self.assignment.leader_epoch,
            from: self.log_end,
            last_epoch,
        })
    }

    /// Decides what to do with the leader's response to a fetch.
    pub fn handle_fetch_response(
        &self,
        request: &FollowerFetch,
        log: FollowerLog,
        response: LeaderResponse,
    ) -> FollowerAction {
        let FollowerLog { last_epoch, has_open, .. } = log;
        if self.next_fetch(last_epoch) != Some(*request) {
            return FollowerAction::Nothing;
        }
        // The leader knows no epochs below its log start offset, so it cannot detect divergence
        // there. An uncommitted tail in that range may come from a different leader, and a
        // transaction in it would never get its marker. Such a log restarts at the leader's start.
        let is_unchecked =
            |end: Offset, start: Offset| end > self.high_watermark.get() && end <= start;
        let is_of_earlier_leader = last_epoch.is_some_and(|last| last < request.leader_epoch);
        match response {
            // Emptying the log discards the producer state. If nothing must be truncated, that is
            // worth it only for an open transaction.
            LeaderResponse::Records { start }
                if has_open && is_of_earlier_leader && is_unchecked(self.log_end, start) =>
            {
                FollowerAction::StartAt(start)
            }
            LeaderResponse::Records { .. } => FollowerAction::Append,
            LeaderResponse::Diverging { epoch, end, own, start } => match self
                .common_end(epoch, end, own)
            {
                // The leader reports divergence, but there is nothing to truncate.
                truncate_at if truncate_at == self.log_end => FollowerAction::BackOff,
                truncate_at if is_unchecked(truncate_at, start) => FollowerAction::StartAt(start),
                truncate_at => self.truncation_action(truncate_at, log),
            },
            LeaderResponse::OutOfRange => FollowerAction::ListOffsets,
            // The leader's log is shorter: it was elected uncleanly, or it lost unflushed records.
            LeaderResponse::Range { end, .. } if end < self.log_end => {
                self.truncation_action(end, log)
            }
            LeaderResponse::Range { start, .. } if self.log_end < start => {
                FollowerAction::StartAt(start)
            }
            LeaderResponse::Range { .. } | LeaderResponse::NotNow | LeaderResponse::Failed => {
                FollowerAction::BackOff
            }
        }
    }

    /// Chooses between truncating and fetching the whole log again. A replica that could be elected
    /// (it is in the ISR, or unclean elections are enabled) is never emptied, because an empty
    /// leader would make all others drop their records.
    fn truncation_action(&self, truncate_at: Offset, log: FollowerLog) -> FollowerAction {
        let would_lack_keys = log.start < truncate_at && truncate_at < log.compaction_reach;
        if would_lack_keys && !self.is_in_sync() && !self.rules.elects_uncleanly {
            FollowerAction::TruncateFully(truncate_at)
        } else {
            FollowerAction::TruncateTo(truncate_at)
        }
    }

    /// Returns the offset up to which this log may match the leader's (Kafka's
    /// `AbstractFetcherThread.getOffsetTruncationState`).
    ///
    /// If this log lacks the leader's epoch, the next fetch narrows the search. Each round moves to
    /// an earlier epoch, so it terminates.
    fn common_end(
        &self,
        epoch: Option<LeaderEpoch>,
        end: Offset,
        own: Option<(LeaderEpoch, Offset)>,
    ) -> Offset {
        let truncate_at = match (epoch, own) {
            (Some(epoch), Some((own_epoch, own_end))) if own_epoch == epoch => own_end.min(end),
            (Some(_), Some((_, own_end))) => own_end,
            (Some(_) | None, None) | (None, Some(_)) => end,
        };
        truncate_at.min(self.log_end)
    }

    /// Adopts the leader's high watermark and log start offset. The follower's high watermark never
    /// passes its own log end.
    pub(super) fn adopt_leader_offsets(
        &mut self,
        high_watermark: Offset,
        start: Offset,
        out: &mut Vec<Effect>,
    ) {
        if self.is_leader() {
            return;
        }
        let new_high_watermark = high_watermark.min(self.log_end);
        if self.high_watermark.advance_to(new_high_watermark, self.log_end) {
            out.push(Effect::HighWatermarkMoved(new_high_watermark));
        }
        let start = start.min(self.high_watermark.get());
        if start > self.leader_start {
            self.leader_start = start;
            out.push(Effect::RaiseStart(start));
        }
    }
}
