//! ISR changes. The leader proposes one change at a time, and the controller decides (KIP-497,
//! KIP-841, KIP-903).
//!
//! | Response | Effect on the proposal in flight |
//! |---|---|
//! | `Accepted` | It becomes the ISR |
//! | `Rejected` | It is dropped |
//! | `Superseded` | It stays in flight until the newer metadata arrives |
//! | `Unanswered` | It is resent after a backoff, and is in doubt from then on |
//!
//! While a proposal is in flight, the high watermark waits for both the replicas that it adds and
//! those that it removes.
//!
//! A proposal in doubt may still be applied after its retry was rejected. The leader then proposes
//! the current ISR again to advance the partition epoch. Until that succeeds, the high watermark
//! also waits for the replicas of the lost proposal (`maybe_in_isr`).
//!
//! A proposal in flight cannot be changed. A member that falls behind in the meantime is removed by
//! the next one, but immediately stops counting towards `min.insync.replicas` (`overdue`).

use std::collections::BTreeSet;

use crate::types::{BrokerId, Tick};

use super::{Assignment, Effect, Replica};

/// Backoff before an unanswered proposal is resent. Kafka's `AlterPartitionManager` uses the same.
const RETRY_BACKOFF_MS: u64 = 50;
/// Backoff after a rejected proposal, which lets the metadata about eligible replicas catch up.
const REJECTED_BACKOFF_MS: u64 = 200;
/// How long a dead follower (see [`super::Event::Died`]) stays in the ISR if the controller does
/// not remove it. Usually the controller does so immediately.
const DEAD_FOLLOWER_TIMEOUT_MS: u64 = 1000;
/// Maximum lag of a follower whose joining completes a reassignment that removes the leader.
const HANDOVER_LAG_MAX_MS: u64 = 1000;

/// The controller's response to an ISR proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IsrResponse {
    /// The proposal was applied.
    Accepted {
        /// The new ISR.
        isr: BTreeSet<BrokerId>,
        /// The new partition epoch.
        partition_epoch: i32,
    },
    /// The proposal was rejected because a member is not eligible. Nothing has changed.
    Rejected,
    /// The controller has a newer partition state, which will arrive with the metadata.
    Superseded,
    /// No controller responded. The proposal may or may not have been applied.
    Unanswered,
}

/// An ISR change that was sent to the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Proposal {
    isr: BTreeSet<BrokerId>,
    /// Whether an earlier attempt may still reach the controller.
    is_in_doubt: bool,
    /// When to resend it.
    retry_at: Option<Tick>,
}

impl Replica {
    /// Returns whether a broker is in the ISR, or in a proposal that may have been applied.
    pub(super) fn is_in_maximal_isr(&self, id: BrokerId) -> bool {
        self.assignment.isr.contains(&id)
            || self.proposal.as_ref().is_some_and(|proposal| proposal.isr.contains(&id))
            || self.maybe_in_isr.contains(&id)
    }

    /// Returns whether the controller would accept a follower into the ISR: its broker is neither
    /// fenced nor shutting down, and it fetched with its current broker epoch.
    pub(super) fn may_join(&self, id: BrokerId) -> bool {
        let fetched_epoch = self.followers.get(&id).and_then(|follower| follower.broker_epoch);
        fetched_epoch.is_some() && fetched_epoch == self.assignment.eligible.get(&id).copied()
    }

    /// Proposes to add a follower that has reached both the high watermark and the start of the
    /// current leader epoch.
    pub(super) fn maybe_expand_isr(&mut self, now: Tick, id: BrokerId, out: &mut Vec<Effect>) {
        if self.proposal.is_some()
            || now < self.propose_from
            || self.assignment.isr.contains(&id)
            || !self.may_join(id)
        {
            return;
        }
        let end = self.followers.get(&id).and_then(|follower| follower.end);
        let epoch_start = self.epoch_start;
        #[cfg(test)]
        let epoch_start = if self.joins_early { crate::types::Offset::ZERO } else { epoch_start };
        if end.is_some_and(|end| end >= self.high_watermark.get() && end >= epoch_start)
            && !self.would_lose_records(now, id)
        {
            let mut isr = self.assignment.isr.clone();
            isr.insert(id);
            self.propose(isr, out);
        }
    }

    /// Returns whether adding this follower would complete a reassignment that removes this leader,
    /// while the follower still lacks many of the leader's records.
    ///
    /// The high watermark stalls while the ISR is below `min.insync.replicas`. Reaching it then
    /// proves nothing about the records accepted with `acks=1` since the stall began.
    fn would_lose_records(&self, now: Tick, id: BrokerId) -> bool {
        let Assignment { replicas, removing, isr, .. } = &self.assignment;
        let completes_reassignment = removing.contains(&self.me)
            && replicas.difference(removing).all(|other| *other == id || isr.contains(other));
        let is_close = self
            .followers
            .get(&id)
            .is_some_and(|follower| follower.is_caught_up(now, self.log_end, HANDOVER_LAG_MAX_MS));
        completes_reassignment && self.high_watermark.get() < self.stalled_at_log_end && !is_close
    }

    /// Resends a proposal that is due, or proposes to remove the lagging followers.
    pub(super) fn handle_isr_timeout(&mut self, now: Tick, out: &mut Vec<Effect>) {
        if !self.is_leader() {
            return;
        }
        let leaves = |id: &&BrokerId| self.removal_deadline(**id).is_some_and(|at| now >= at);
        let lagging: BTreeSet<BrokerId> =
            self.assignment.isr.iter().filter(leaves).copied().collect();
        if let Some(proposal) = &mut self.proposal {
            self.overdue = lagging;
            if proposal.retry_at.is_some_and(|retry_at| now >= retry_at) {
                proposal.retry_at = None;
                self.send_proposal(out);
            }
            return;
        }
        if now < self.propose_from {
            return;
        }
        if !lagging.is_empty() {
            self.propose(&self.assignment.isr - &lagging, out);
        }
    }

    /// Returns the next time at which a follower is due for removal or a proposal must be resent.
    pub(super) fn isr_deadline(&self) -> Option<Tick> {
        if !self.is_leader() {
            return None;
        }
        match &self.proposal {
            Some(proposal) => {
                let kept = self
                    .assignment
                    .isr
                    .intersection(&proposal.isr)
                    .filter(|id| !self.overdue.contains(id));
                kept.filter_map(|id| self.removal_deadline(*id)).chain(proposal.retry_at).min()
            }
            None => {
                let first =
                    self.assignment.isr.iter().filter_map(|id| self.removal_deadline(*id)).min();
                first.map(|at| at.max(self.propose_from))
            }
        }
    }

    /// Returns when a lagging or dead follower is due for removal from the ISR, or `None` if it is
    /// neither.
    pub(super) fn removal_deadline(&self, id: BrokerId) -> Option<Tick> {
        let follower = self.followers.get(&id)?;
        // An isolated leader rejects fetches, so no follower can catch up.
        let is_behind = follower.end != Some(self.log_end) && !self.is_isolated;
        let lags = is_behind.then(|| {
            let since = follower.caught_up_at.unwrap_or(Tick::from_ms(0));
            since.plus_ms(self.rules.lag_ms_max.saturating_add(1))
        });
        let dead = follower.dead_since.map(|since| since.plus_ms(DEAD_FOLLOWER_TIMEOUT_MS));
        lags.into_iter().chain(dead).min()
    }

    /// Returns the ISR size without the members whose removal is pending or overdue.
    pub(super) fn effective_isr_size(&self) -> u32 {
        match &self.proposal {
            Some(proposal) => {
                let kept = self.assignment.isr.intersection(&proposal.isr);
                crate::broker::replica::count(kept.filter(|id| !self.overdue.contains(id)).count())
            }
            None => self.isr_size(),
        }
    }

    pub(super) fn handle_isr_response(
        &mut self,
        now: Tick,
        response: IsrResponse,
        out: &mut Vec<Effect>,
    ) {
        let Some(proposal) = &mut self.proposal else { return };
        match response {
            IsrResponse::Accepted { isr, partition_epoch } => {
                self.proposal = None;
                self.overdue.clear();
                self.maybe_in_isr.clear();
                self.assignment.isr = isr;
                self.assignment.partition_epoch = partition_epoch;
                self.isr_changed(now, out);
            }
            IsrResponse::Rejected if proposal.is_in_doubt => {
                self.maybe_in_isr.append(&mut proposal.isr);
                proposal.isr = self.assignment.isr.clone();
                proposal.retry_at = Some(now.plus_ms(REJECTED_BACKOFF_MS));
            }
            IsrResponse::Rejected => {
                self.proposal = None;
                self.overdue.clear();
                self.propose_from = now.plus_ms(REJECTED_BACKOFF_MS);
                self.advance_high_watermark(now, out);
            }
            IsrResponse::Superseded => (),
            IsrResponse::Unanswered => {
                proposal.is_in_doubt = true;
                proposal.retry_at = Some(now.plus_ms(RETRY_BACKOFF_MS));
            }
        }
    }

    fn propose(&mut self, isr: BTreeSet<BrokerId>, out: &mut Vec<Effect>) {
        assert!(self.proposal.is_none(), "one proposal at a time");
        assert!(isr.contains(&self.me), "a leader is in sync with itself");
        self.proposal = Some(Proposal { isr, is_in_doubt: false, retry_at: None });
        self.send_proposal(out);
    }

    fn send_proposal(&self, out: &mut Vec<Effect>) {
        let Some(proposal) = &self.proposal else { return };
        let assignment = &self.assignment;
        let followers = &self.followers;
        let fetched_epoch =
            |id: &BrokerId| followers.get(id).and_then(|follower| follower.broker_epoch);
        let epoch_of =
            |id: &BrokerId| fetched_epoch(id).or_else(|| assignment.eligible.get(id).copied());
        out.push(Effect::ProposeIsr {
            leader_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            isr: proposal.isr.iter().map(|id| (*id, epoch_of(id))).collect(),
        });
    }
}
