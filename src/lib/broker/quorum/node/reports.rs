//! Compares this node's voters with those that other nodes report.
//!
//! Raft messages cannot tell a restored or emptied node that its voters are outdated: it elects
//! itself before any leader reaches it, and a quorum without a leader sends it nothing that it
//! would believe.
//!
//! | A peer reports | This node |
//! |---|---|
//! | Newer voters, in a log that continues this one | Does not campaign, and catches up |
//! | Newer voters, in a conflicting log | Gives way if it leads, unless a majority of those voters follows it |
//! | Another cluster, which has this node as a member | The same, if it is the only voter |
//!
//! The only voter of a log does not campaign without any report, if its config lists other voters.

use std::collections::{BTreeMap, BTreeSet};

use raft::StateRole;

use super::super::{DivergenceCause, QuorumReport};
use super::Quorum;
use crate::os::Disk;
use crate::types::BrokerId;

/// Whether a report comes from a node with this node's cluster id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportOrigin {
    SameCluster,
    OtherCluster,
}

#[derive(Debug, Default)]
pub(super) struct Reports {
    /// The reports that contradicted this node's voters when they arrived.
    received: BTreeMap<BrokerId, (ReportOrigin, QuorumReport)>,
    /// The nodes whose report this node wants before its first campaign.
    missing: BTreeSet<BrokerId>,
    wait_ticks_left: u32,
    /// Whether no configured voter has confirmed this node's voters since it started.
    is_unconfirmed: bool,
}

impl<D: Disk> Quorum<D> {
    pub(crate) fn report(&self) -> QuorumReport {
        QuorumReport {
            voter_set: self.voter_set(),
            learners: self.learners(),
            history: self.node.store().stored().log_history(),
        }
    }

    /// Delays campaigns by up to `ticks`, until the learners and the configured voters have
    /// reported. They may have become voters after a backup of this log. Call it before the first
    /// [`Quorum::drain`].
    pub(crate) fn await_reports(&mut self, ticks: u32) {
        if self.is_newcomer() {
            return;
        }
        let stored = self.node.store().stored();
        let added = stored
            .entries
            .iter()
            .filter_map(super::change_of)
            .filter_map(|change| BrokerId::new(change.node));
        self.reports.missing =
            added.chain(self.learners()).chain(self.config.voters.iter().copied()).collect();
        self.reports.wait_ticks_left = ticks;
        self.reports.is_unconfirmed = self.config.voters.iter().any(|id| *id != self.config.me);
    }

    /// Takes a peer's report. Returns whether it contradicts this node's voters. The caller must
    /// then renew or withdraw it.
    pub(crate) fn receive_report(
        &mut self,
        peer: BrokerId,
        origin: ReportOrigin,
        report: QuorumReport,
    ) -> bool {
        self.forget_report(peer);
        let contradicts = self.is_contradicted_by(origin, &report);
        if contradicts {
            self.reports.received.insert(peer, (origin, report));
        } else if self.config.voters.contains(&peer) {
            self.reports.is_unconfirmed = false;
        }
        contradicts
    }

    /// Withdraws a peer's report, and stops waiting for one.
    pub(crate) fn forget_report(&mut self, peer: BrokerId) {
        self.reports.missing.remove(&peer);
        self.reports.received.remove(&peer);
    }

    /// Withdraws the report of a peer whose port refuses connections. A configured voter is still
    /// awaited, because it may be starting too.
    pub(super) fn forget_exited_peer(&mut self, peer: BrokerId) {
        self.reports.received.remove(&peer);
        if !self.config.voters.contains(&peer) {
            self.reports.missing.remove(&peer);
        }
    }

    pub(super) fn tick_reports(&mut self) {
        self.reports.wait_ticks_left = self.reports.wait_ticks_left.saturating_sub(1);
        self.reports.is_unconfirmed &= !self.was_led;
        if self.reports.wait_ticks_left == 0 || self.was_led {
            self.reports.missing.clear();
        }
    }

    /// Returns false while a report is awaited, or a voter has committed newer voters than this log
    /// contains.
    pub(super) fn may_campaign(&self) -> bool {
        // It would acknowledge records, and discard them when the real voters return. A report that
        // contradicts it is judged below, and by `check_reports`.
        if self.reports.is_unconfirmed && self.reports.received.is_empty() && self.is_only_voter() {
            return false;
        }
        // The election itself asks the voters. A node that was removed again is not even dialled.
        let is_awaited = |peer: &BrokerId| {
            !self.voters().contains(peer)
                && (self.config.voters.contains(peer) || self.learners().contains(peer))
        };
        let is_ahead = |(peer, (origin, report)): (&BrokerId, &(ReportOrigin, QuorumReport))| {
            *origin == ReportOrigin::SameCluster
                && report.voter_set.voters.contains(peer)
                && report.voter_set.since > self.node.raft.raft_log.last_index()
                && !self.conflicts_with(&report.history)
        };
        !self.reports.missing.iter().any(is_awaited) && !self.reports.received.iter().any(is_ahead)
    }

    /// Records a divergence if this node leads under outdated voters.
    pub(super) fn check_reports(&mut self) {
        if self.reports.received.is_empty() || !self.knows_its_followers() {
            return;
        }
        let followers = self.followers();
        for (peer, (origin, report)) in self.reports.received.clone() {
            if !self.is_contradicted_by(origin, &report) {
                continue;
            }
            let is_followed = report.voter_set.has_majority_in(&followers);
            match origin {
                // A leader that was deposed without its knowledge also has outdated voters, but no
                // conflict. The only voter is never deposed.
                ReportOrigin::SameCluster
                    if !is_followed
                        && (self.is_only_voter() || self.conflicts_with(&report.history)) =>
                {
                    self.yield_to(peer, &report.voter_set, &report.history);
                }
                ReportOrigin::OtherCluster if !is_followed => {
                    self.diverge(
                        peer,
                        DivergenceCause::CommittedAlone { newer: report.voter_set.voters },
                    );
                }
                ReportOrigin::OtherCluster
                    if report.voter_set.voters == self.voters() && self.learners().is_empty() =>
                {
                    self.diverge(peer, DivergenceCause::OnlyVoterEmptied);
                }
                ReportOrigin::SameCluster | ReportOrigin::OtherCluster => (),
            }
        }
    }

    fn is_contradicted_by(&self, origin: ReportOrigin, report: &QuorumReport) -> bool {
        match origin {
            ReportOrigin::SameCluster => report.voter_set.is_newer_than(&self.voter_set()),
            ReportOrigin::OtherCluster => self.is_only_voter() && report.has_member(self.config.me),
        }
    }

    /// Whether this node is the leader, and every member that follows it has had the time to
    /// respond.
    fn knows_its_followers(&self) -> bool {
        let raft = &self.node.raft;
        let (term, since) = self.led_since;
        let has_waited =
            term == raft.term && self.ticks - since >= u64::from(self.config.election_ticks);
        self.leads_alone() || (raft.state == StateRole::Leader && has_waited)
    }
}
