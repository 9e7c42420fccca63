//! Keeps a node from following or electing a leader whose log lacks entries that the node knows to
//! be committed.
//!
//! Raft rules that out only while a majority remembers what it has acknowledged. A voter that is
//! restored from a backup has forgotten.
//!
//! Of two conflicting histories, the one with the newer voters goes on, unless a majority of those
//! voters follows the other.

use std::collections::BTreeSet;

use raft::StateRole;
use raft::eraftpb::MessageType;

use super::super::history::History;
use super::super::message::node_of;
use super::super::voter_set::VoterSet;
use super::super::{Divergence, DivergenceCause, Message};
use super::newcomer::is_vote_request;
use super::{Quorum, is_from_leader};
use crate::os::Disk;
use crate::types::BrokerId;

impl<D: Disk> Quorum<D> {
    /// Takes evidence that the log is committed up to `index`. The stored commit index can be
    /// lower, because it is not synced on its own. An index beyond the log refers to another copy
    /// of it, and is ignored.
    pub(crate) fn assume_committed(&mut self, index: u64) {
        if index <= self.node.raft.raft_log.last_index() {
            self.assumed_commit = index;
        }
    }

    /// Returns the proof that the cluster has lost entries that are committed here. The node
    /// ignores that leader, and should stop.
    pub(crate) fn divergence(&self) -> Option<Divergence> {
        self.divergence.clone()
    }

    /// Draws the id of a term that this node has just begun to lead. Its first entry must be in the
    /// store.
    pub(super) fn start_term(&mut self) {
        let raft = &self.node.raft;
        let stored = self.node.store().stored();
        if raft.state == StateRole::Leader && stored.history.id_of(raft.term).is_none() {
            let id = self.term_ids.i64(1..);
            let history = stored.log_history().with_last_id(id);
            self.node.mut_store().set_history(history);
        }
    }

    /// Adds this node's history to the messages of a leader or a candidate.
    pub(super) fn attach_history(&self, message: &mut Message) {
        let stored = self.node.store().stored();
        if is_vote_request(message.inner()) {
            message.history = stored.log_history();
        } else if is_from_leader(message.inner().get_msg_type())
            && let Some(own) =
                stored.history.terms().last().filter(|last| last.term == message.term())
        {
            message.has_committed =
                self.node.raft.raft_log.term(self.node.raft.raft_log.committed) == Ok(own.term);
            message.history = stored.history.clone();
            message.voter_set = Some(self.voter_set());
            message.followers = self.followers();
        }
    }

    /// Returns false if the message must be ignored because of its sender's history.
    pub(super) fn accepts_history(&mut self, message: &Message) -> bool {
        if is_vote_request(message.inner()) {
            return self.accepts_candidate(message);
        }
        // A deposed leader may lack committed entries. Raft rejects its messages.
        if !is_from_leader(message.inner().get_msg_type()) || message.term() < self.node.raft.term {
            return true;
        }

        // The sender was deposed before it sent this, so a conflict proves nothing.
        if message.history.terms().is_empty() {
            return !self.names_conflicting_entry(message);
        }
        if !self.conflicts_with(&message.history) {
            self.node.mut_store().set_history(message.history.clone());
            return true;
        }

        // A conflict proves a divergence only if the leader has committed an entry. Otherwise it
        // may be a leader that was deposed without this node's knowledge.
        if message.has_committed {
            self.handle_diverged_leader(message);
        }
        false
    }

    /// Decides whether this node or a leader with a conflicting history has to stop.
    fn handle_diverged_leader(&mut self, message: &Message) {
        let leader = message.from();
        let ours = self.voter_set();
        match &message.voter_set {
            Some(theirs) if theirs.is_newer_than(&ours) => {
                self.yield_to(leader, theirs, &message.history)
            }
            Some(theirs)
                if theirs.voters != ours.voters && !ours.has_majority_in(&message.followers) =>
            {
                let is_new = self.diverged_peers.insert(leader);
                if is_new {
                    let node = self.config.me.get();
                    let event = "metadata_diverged";
                    tracing::warn!(
                        target: "klog::raft", node, %event,
                        "not following node {leader}: it has outdated voters, and lacks metadata \
                         that is committed here"
                    );
                }
            }
            Some(_) | None => self.diverge(leader, DivergenceCause::LostByMajority),
        }
    }

    /// Records that a peer has a conflicting history with newer voters.
    pub(super) fn yield_to(&mut self, peer: BrokerId, theirs: &VoterSet, history: &History) {
        let newer = theirs.voters.clone();
        // If this node became the only voter after the histories parted, both sides have changed
        // their voters. Only an operator can choose.
        let ours = self.node.store().stored().log_history();
        if self.is_only_voter() && !ours.differs_at(history, self.voter_set().since) {
            self.diverge(peer, DivergenceCause::CommittedAlone { newer });
        } else {
            self.diverge(peer, DivergenceCause::OutdatedVoters { newer });
        }
    }

    pub(super) fn diverge(&mut self, peer: BrokerId, cause: DivergenceCause) {
        self.divergence = Some(Divergence { peer, commit_index: self.known_commit(), cause });
    }

    pub(super) fn voter_set(&self) -> VoterSet {
        VoterSet { voters: self.voters(), since: self.voters_since(self.emitted_index) }
    }

    /// Returns the last entry up to `index` that changed the voters.
    pub(super) fn voters_since(&self, index: u64) -> u64 {
        let stored = self.node.store().stored();
        let mut since = stored.voters_since.max(super::INITIAL_BASE.index);
        let mut previous: BTreeSet<u64> = stored.members.get_voters().iter().copied().collect();
        for (at, members) in self.members.range(..=index) {
            let voters: BTreeSet<u64> = members.get_voters().iter().copied().collect();
            if voters != previous {
                since = *at;
                previous = voters;
            }
        }
        since
    }

    /// Returns this leader and the members that have accepted an entry of its term and responded
    /// recently. A rejection is a response too.
    pub(super) fn followers(&self) -> BTreeSet<BrokerId> {
        let raft = &self.node.raft;
        let has_accepted = |id: &u64| {
            raft.prs()
                .get(*id)
                .is_some_and(|progress| raft.raft_log.match_term(progress.matched, raft.term))
        };
        self.responded_at
            .keys()
            .copied()
            .filter(has_accepted)
            .filter_map(node_of)
            .chain([self.config.me])
            .collect()
    }

    /// Returns false for a candidate whose log looks up to date to Raft but lacks entries that are
    /// committed here. If it won, the majority would have to stop instead of the candidate.
    fn accepts_candidate(&mut self, message: &Message) -> bool {
        let request = message.inner();
        let is_diverged = self.node.raft.raft_log.is_up_to_date(request.index, request.log_term)
            && (request.index < self.known_commit() || self.conflicts_with(&message.history));
        if !is_diverged {
            return true;
        }

        let is_new = self.diverged_peers.insert(message.from());
        if is_new {
            let node = self.config.me.get();
            let candidate = message.from();
            let event = "metadata_diverged";
            tracing::warn!(
                target: "klog::raft", node, %event,
                "not voting for node {candidate}: it lacks metadata that is committed here; start \
                 all voters to find out which must recover"
            );
        }
        false
    }

    fn known_commit(&self) -> u64 {
        self.node.raft.raft_log.committed.max(self.assumed_commit)
    }

    /// Whether a log with this history lacks the last committed entry, or has a term that had
    /// another leader here.
    pub(super) fn conflicts_with(&self, theirs: &History) -> bool {
        let ours = &self.node.store().stored().history;
        if theirs == ours {
            return false;
        }
        let Some(oldest) = theirs.terms().first() else { return false };
        let commit = self.known_commit();
        let last_term = self.node.raft.raft_log.last_term();
        let (index, term) =
            theirs.term_at(commit).map_or((oldest.index, oldest.term), |term| (commit, term));
        let mut shared = theirs.terms().iter().filter(|start| start.term <= last_term);
        self.contradicts(index, term)
            || shared.any(|start| start.id.zip(ours.id_of(start.term)).is_some_and(|(a, b)| a != b))
    }

    /// Whether a message names an entry that contradicts the committed ones. The `raft` crate would
    /// panic at it.
    fn names_conflicting_entry(&self, message: &Message) -> bool {
        let message = message.inner();
        let snapshot = message.get_snapshot().get_metadata();
        let first = match message.get_msg_type() {
            MessageType::MsgAppend => (message.index, message.log_term),
            MessageType::MsgSnapshot => (snapshot.index, snapshot.term),
            _ => return false,
        };
        let mut named = std::iter::once(first)
            .chain(message.get_entries().iter().map(|entry| (entry.index, entry.term)));
        named.any(|(index, term)| self.contradicts(index, term))
    }

    /// Whether a log with this entry cannot also contain all entries that are committed here.
    fn contradicts(&self, index: u64, term: u64) -> bool {
        let term_at = |index| self.node.raft.raft_log.term(index).ok().filter(|term| *term != 0);
        let commit = self.known_commit();
        let Some(commit_term) = term_at(commit) else { return false };
        if index > commit {
            term < commit_term
        } else {
            term > commit_term || term_at(index).is_some_and(|own| own != term)
        }
    }
}
