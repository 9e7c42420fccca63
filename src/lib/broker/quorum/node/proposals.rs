//! Proposals that are valid only in the state in which they were decided.
//!
//! A caller decides on another thread than the one that drives the quorum. In between, the node can
//! lose the leadership and regain it, and the log can get entries that the caller has not applied.

use std::collections::BTreeSet;

use raft::eraftpb::ConfChangeType;

use super::super::layout::{WireChange, encode};
use super::super::{MembershipChange, MembershipChangeError, NotLeader, Proposed};
use super::Quorum;
use super::changes::{kind_to_wire, to_conf_change};
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::os::Disk;
use crate::types::BrokerId;

/// The state in which an entry was decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryBasis {
    /// The term that the caller was leading.
    pub term: u64,
    /// The last entry that the caller had applied.
    pub applied: u64,
}

/// The state in which a membership change was decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChangeBasis {
    /// The term that the caller was leading.
    pub term: u64,
    pub voters: BTreeSet<BrokerId>,
}

/// Why an entry was not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProposeError {
    /// This node does not lead that term any more, or is transferring the leadership.
    NotLeader,
    /// The log has later entries. The caller must apply them and decide again.
    Behind { last_index: u64 },
}

impl<D: Disk> Quorum<D> {
    /// Proposes an entry. An [`Output::Commit`](super::Output::Commit) with the returned index and
    /// term confirms it.
    ///
    /// # Panics
    ///
    /// Panics if `entry` is empty.
    pub fn propose(&mut self, entry: Vec<u8>) -> Result<Proposed, NotLeader> {
        assert!(!entry.is_empty(), "empty entries are the quorum's own");
        self.check_is_leader()?;
        let not_leader = self.not_leader();
        self.node.propose(Vec::new(), entry).map_err(|_| not_leader)?;
        Ok(self.last_proposed())
    }

    /// Proposes an entry as the one that directly follows `basis.applied`, in the term
    /// `basis.term`.
    pub(crate) fn propose_on(
        &mut self,
        basis: EntryBasis,
        entry: Vec<u8>,
    ) -> Result<Proposed, ProposeError> {
        #[cfg(test)]
        if PlantedBug::UnfencedProposal.is_planted() {
            return self.propose(entry).map_err(|_| ProposeError::NotLeader);
        }
        if self.check_is_leader().is_err() || self.node.raft.term != basis.term {
            return Err(ProposeError::NotLeader);
        }
        let last_index = self.node.raft.raft_log.last_index();
        if last_index != basis.applied {
            return Err(ProposeError::Behind { last_index });
        }
        self.propose(entry).map_err(|_| ProposeError::NotLeader)
    }

    /// Fails unless this node still leads the term, with the voters, on which a membership change
    /// was decided.
    pub(crate) fn check_change_basis(
        &self,
        basis: &ChangeBasis,
    ) -> Result<(), MembershipChangeError> {
        self.check_is_leader()?;
        if self.node.raft.term != basis.term {
            return Err(self.not_leader().into());
        }
        if self.voters() != basis.voters {
            return Err(MembershipChangeError::InProgress);
        }
        Ok(())
    }

    /// Proposes a membership change. It takes effect when its entry, which is empty, is emitted.
    pub fn change_members(
        &mut self,
        change: MembershipChange,
    ) -> Result<Proposed, MembershipChangeError> {
        self.check_is_leader()?;
        let voters = self.voters();
        let learners = self.learners();
        let (kind, node, already) = match change {
            MembershipChange::AddLearner(node) => (
                ConfChangeType::AddLearnerNode,
                node,
                voters.contains(&node) || learners.contains(&node),
            ),
            MembershipChange::AddVoter(node) => {
                (ConfChangeType::AddNode, node, voters.contains(&node))
            }
            MembershipChange::Remove(node) if node == self.config.me => {
                return Err(MembershipChangeError::Leader);
            }
            MembershipChange::Remove(node) => (
                ConfChangeType::RemoveNode,
                node,
                !voters.contains(&node) && !learners.contains(&node),
            ),
        };
        if already {
            return Err(MembershipChangeError::Already);
        }
        self.propose_change(kind, node)
    }

    /// Proposes that a voter becomes a learner, without a moment in which it is no member.
    pub(crate) fn demote(&mut self, node: BrokerId) -> Result<Proposed, MembershipChangeError> {
        self.check_is_leader()?;
        if node == self.config.me {
            return Err(MembershipChangeError::Leader);
        }
        if !self.voters().contains(&node) {
            return Err(MembershipChangeError::Already);
        }
        self.propose_change(ConfChangeType::AddLearnerNode, node)
    }

    fn propose_change(
        &mut self,
        kind: ConfChangeType,
        node: BrokerId,
    ) -> Result<Proposed, MembershipChangeError> {
        if self.node.raft.has_pending_conf() {
            return Err(MembershipChangeError::InProgress);
        }
        let context = encode(&WireChange { kind: kind_to_wire(kind), node: node.get() });
        let not_leader = self.not_leader();
        self.node
            .propose_conf_change(context.to_vec(), to_conf_change(kind, node))
            .map_err(|_| not_leader)?;
        Ok(self.last_proposed())
    }

    fn last_proposed(&self) -> Proposed {
        Proposed { index: self.node.raft.raft_log.last_index(), term: self.node.raft.term }
    }
}
