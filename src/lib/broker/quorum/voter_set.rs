//! The voters of a metadata log, and the report in which a node describes them to another.
//!
//! A node that is restored from a backup may have voters that the cluster has since replaced. It
//! would count majorities that are none.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::RaftError;
use super::history::History;
use super::layout::{self, WireReport, WireVoterSet, number, to_wire};
use crate::types::BrokerId;

/// The committed voters of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct VoterSet {
    pub voters: BTreeSet<BrokerId>,
    /// The entry of the last change. If a snapshot of an older klog hides that entry, this is the
    /// snapshot's last one.
    pub since: u64,
}

impl VoterSet {
    /// Whether these are other voters, which were committed later in the log.
    pub fn is_newer_than(&self, other: &VoterSet) -> bool {
        self.voters != other.voters && self.since > other.since
    }

    pub fn has_majority_in(&self, nodes: &BTreeSet<BrokerId>) -> bool {
        self.voters.intersection(nodes).count() > self.voters.len() / 2
    }

    pub fn to_wire(&self) -> WireVoterSet {
        WireVoterSet { voters: nodes_to_wire(&self.voters), since: to_wire(self.since) }
    }

    pub fn from_wire(wire: &WireVoterSet) -> Result<VoterSet, RaftError> {
        Ok(VoterSet { voters: nodes_from_wire(&wire.voters), since: number(wire.since)? })
    }
}

/// What a node knows of its quorum. Unlike Raft messages, reports also pass between nodes that are
/// not members of the same quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuorumReport {
    pub(super) voter_set: VoterSet,
    pub(super) learners: BTreeSet<BrokerId>,
    pub(super) history: History,
}

impl QuorumReport {
    pub(super) fn has_member(&self, node: BrokerId) -> bool {
        self.voter_set.voters.contains(&node) || self.learners.contains(&node)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let learners = nodes_to_wire(&self.learners);
        layout::encode(&WireReport {
            voter_set: self.voter_set.to_wire(),
            learners,
            history: self.history.to_wire(),
        })
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<QuorumReport, RaftError> {
        let wire: WireReport = layout::decode(bytes)?;
        Ok(QuorumReport {
            voter_set: VoterSet::from_wire(&wire.voter_set)?,
            learners: nodes_from_wire(&wire.learners),
            history: History::from_wire(&wire.history)?,
        })
    }
}

pub(super) fn nodes_to_wire(nodes: &BTreeSet<BrokerId>) -> Vec<i32> {
    nodes.iter().map(|node| node.get()).collect()
}

pub(super) fn nodes_from_wire(wire: &[i32]) -> BTreeSet<BrokerId> {
    wire.iter().copied().filter_map(BrokerId::new).collect()
}
