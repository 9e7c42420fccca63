//! Election rules for *newcomers*: voters that started without any files.
//!
//! A newcomer may have had its disk replaced, and so may have lost entries that it helped to
//! commit. Its vote could then elect a leader that lacks them. Its votes therefore count only under
//! a stricter quorum until it has caught up.

use std::collections::BTreeSet;

use raft::StateRole;
use raft::eraftpb::{Message as RaftMessage, MessageType};

use super::super::Message;
use super::super::message::{change_of, node_of};
use super::{INITIAL_BASE, Quorum};
use crate::os::Disk;

/// Marks a vote that a newcomer granted. It is sent as `reject_hint`, which the crate does not use
/// in votes.
const BY_NEWCOMER: u64 = 1;

impl<D: Disk> Quorum<D> {
    /// Whether this node started without files and has not caught up yet.
    pub(super) fn is_newcomer(&self) -> bool {
        self.node.store().stored().newcomer
    }

    /// Reports that a cluster already exists, so that this node does not bootstrap a new one.
    ///
    /// Raft messages alone cannot reveal that, because a quorum sends none to nodes that are not
    /// its members yet.
    pub fn cluster_exists(&mut self) {
        self.has_seen_cluster = true;
    }

    /// Whether a campaign by this node would bootstrap a new cluster.
    pub(super) fn would_bootstrap(&self) -> bool {
        self.is_newcomer() && !self.has_seen_cluster
    }

    /// Looks for evidence of an existing cluster in a message, and returns whether this newcomer
    /// must ignore the message.
    ///
    /// Newcomers may elect one another, because no cluster could start otherwise. One that knows of
    /// a cluster ignores the votes that it gets.
    pub(super) fn ignores_as_newcomer(&mut self, m: &RaftMessage) -> bool {
        self.has_seen_cluster |=
            INITIAL_BASE.index < m.commit || is_vote_request(m) && !is_bootstrap_request(m);
        self.has_seen_cluster && grants_vote(m)
    }

    /// Rejects a heartbeat that assumes entries which this node lost with a new or restored disk,
    /// and returns whether it did. The leader would otherwise never resend them.
    pub(super) fn report_lost_log(&mut self, m: &RaftMessage) -> bool {
        let log = &self.node.raft.raft_log;
        // A restored log may be long enough, yet end in entries that were overwritten since. Only
        // an entry of this leader's term proves that the earlier ones match.
        let may_differ = m.commit > log.committed && m.term > log.last_term();
        let is_lost = m.get_msg_type() == MessageType::MsgHeartbeat
            && (m.commit > log.last_index() || may_differ);
        if is_lost {
            let mut response = RaftMessage {
                to: m.from,
                from: m.to,
                term: m.term,
                index: m.commit,
                reject: true,
                ..RaftMessage::default()
            };
            response.set_msg_type(MessageType::MsgAppendResponse);
            response.reject_hint = log.last_index();
            response.log_term = log.last_term();
            self.emit_messages(vec![response]);
        }
        is_lost
    }

    /// The voters at the start of the log, in order. Empty once a snapshot has replaced them.
    pub(super) fn founders(&self) -> Vec<i32> {
        let stored = self.node.store().stored();
        if stored.snapshot.is_some() {
            return Vec::new();
        }
        let voters = stored.members.get_voters().iter().filter_map(|id| node_of(*id));
        voters.map(|voter| voter.get()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Rejects the first entries of an existing cluster if this empty node's config names other
    /// initial voters than the cluster had. Returns whether it rejected them.
    ///
    /// The entries hold only changes to the voter set, so the node would count wrong majorities.
    /// After the rejection, the leader sends a snapshot, which lists the voters.
    pub(super) fn request_snapshot_if_needed(&mut self, message: &Message) -> bool {
        let m = message.inner();
        let raft = &self.node.raft;
        let is_first = m.get_msg_type() == MessageType::MsgAppend
            && m.index == INITIAL_BASE.index
            && m.term >= raft.term;
        let is_empty = self.is_newcomer() && raft.raft_log.last_index() == INITIAL_BASE.index;
        let needs_snapshot = is_first
            && is_empty
            && m.commit > INITIAL_BASE.index
            && message.founders != self.founders();
        if needs_snapshot {
            let mut response = RaftMessage {
                to: m.from,
                from: m.to,
                term: m.term,
                index: m.index,
                reject: true,
                ..RaftMessage::default()
            };
            response.set_msg_type(MessageType::MsgAppendResponse);
            self.emit_messages(vec![response]);
        }
        needs_snapshot
    }

    /// Whether an outgoing message may be sent. A newcomer requests votes only to bootstrap a
    /// cluster.
    pub(super) fn may_send(&self, m: &RaftMessage) -> bool {
        !self.is_newcomer()
            || !is_vote_request(m)
            || !self.has_seen_cluster && is_bootstrap_request(m)
    }

    /// Marks the votes that this newcomer has granted in the outgoing messages from index `first`
    /// on.
    pub(super) fn mark_votes(&mut self, first: usize) {
        if self.is_newcomer() && self.has_seen_cluster {
            for vote in self.node.raft.msgs.iter_mut().skip(first).filter(|m| grants_vote(m)) {
                vote.reject_hint = BY_NEWCOMER;
            }
        }
    }

    /// Holds back a newcomer's vote from the crate. Returns any other message.
    pub(super) fn hold_newcomer_vote(&mut self, message: Message) -> Option<Message> {
        if !grants_vote(message.inner()) || message.inner().reject_hint != BY_NEWCOMER {
            return Some(message);
        }
        self.newcomer_votes.retain(|vote| vote.from != message.inner().from);
        self.newcomer_votes.push(message.into_inner());
        self.count_newcomer_votes();
        None
    }

    /// Passes the held votes to the crate once the votes share two voters with every majority.
    ///
    /// This assumes that at most one disk was replaced, and that any other newcomer never had
    /// entries. One of the voters then still has every committed entry. A bare majority of an even
    /// number of voters suffices, unless the voters are changing.
    pub(super) fn count_newcomer_votes(&mut self) {
        let raft = &self.node.raft;
        let (kind, term) = match raft.state {
            StateRole::PreCandidate => (MessageType::MsgRequestPreVoteResponse, raft.term + 1),
            StateRole::Candidate => (MessageType::MsgRequestVoteResponse, raft.term),
            StateRole::Follower | StateRole::Leader => {
                self.newcomer_votes.clear();
                return;
            }
        };
        self.newcomer_votes.retain(|vote| vote.get_msg_type() == kind && vote.term == term);

        let voters = self.voters();
        let from: BTreeSet<_> = self
            .newcomer_votes
            .iter()
            .filter_map(|vote| node_of(vote.from))
            .filter(|id| voters.contains(id))
            .collect();
        let changes = self
            .node
            .store()
            .stored()
            .entries
            .iter()
            .any(|entry| entry.index > self.emitted_index && change_of(entry).is_some());
        let required = if changes { voters.len() / 2 + 2 } else { voters.len().div_ceil(2) + 1 };
        if !from.is_empty() && raft.prs().tally_votes().0 + from.len() >= required {
            for vote in std::mem::take(&mut self.newcomer_votes) {
                let _ = self.node.step(vote);
            }
            self.override_election_timeout(false);
        }
    }

    /// Resets the progress of a follower that rejects entries which it had acknowledged, and so has
    /// lost its log. The crate would treat the rejection as stale and never repair the follower.
    pub(super) fn detect_lost_log(&mut self, m: &RaftMessage) {
        let raft = &mut self.node.raft;
        let rejects =
            m.get_msg_type() == MessageType::MsgAppendResponse && m.reject && m.term == raft.term;
        let was_acknowledged = |matched: u64| m.reject_hint < matched || m.index <= matched;
        if rejects
            && let Some(progress) =
                raft.mut_prs().get_mut(m.from).filter(|progress| was_acknowledged(progress.matched))
        {
            progress.matched = m.reject_hint.min(INITIAL_BASE.index);
        }
    }
}

pub(super) fn is_vote_request(m: &RaftMessage) -> bool {
    matches!(m.get_msg_type(), MessageType::MsgRequestVote | MessageType::MsgRequestPreVote)
}

fn grants_vote(m: &RaftMessage) -> bool {
    matches!(
        m.get_msg_type(),
        MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse
    ) && !m.reject
}

/// Whether a vote request would bootstrap a cluster: the candidate knows of no committed entry, and
/// has only the empty entries with which terms start. A leader can append more only after a
/// majority of non-newcomers has formed.
fn is_bootstrap_request(m: &RaftMessage) -> bool {
    m.commit <= INITIAL_BASE.index && m.index <= m.log_term
}
