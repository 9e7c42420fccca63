//! The metadata quorum: leader election and log replication with Raft, built on the
//! `raft` crate.
//!
//! Entries are opaque bytes. The caller passes messages and clock ticks to a [`Quorum`], and
//! carries out the [`Output`]s that it returns. [`Quorum::drain`] syncs votes, entries and
//! truncations to disk *before* it returns the messages that depend on them. A leader's own
//! entries are the exception: it sends them while it syncs them.

mod history;
mod layout;
mod logging;
mod message;
mod node;
pub(crate) mod offline;
mod store;
#[cfg(test)]
mod tests;
mod voter_set;
mod wal;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::protocol::codec::DecodeError;
use crate::types::BrokerId;

pub use message::Message;
pub use node::Quorum;
pub(crate) use node::{ChangeBasis, EntryBasis, ProposeError, ReportOrigin};
pub(crate) use voter_set::QuorumReport;
use wal::LOG as LOG_FILE;
use wal::SNAPSHOT as SNAPSHOT_FILE;

/// The configuration of one node of the quorum.
#[derive(Clone, Debug)]
pub struct QuorumConfig {
    /// This node.
    pub me: BrokerId,
    /// The voters of a new cluster. Used only if this node has no stored state and is one of them.
    /// Any other empty node learns the membership from the leader.
    pub voters: BTreeSet<BrokerId>,
    /// The minimum election timeout in ticks. The actual timeout is random and less than twice
    /// this, and grows up to fourfold during repeated elections.
    pub election_ticks: u32,
    /// The leader's heartbeat interval in ticks. Must be less than `election_ticks`.
    pub heartbeat_ticks: u32,
    /// Seed of the generator of election timeouts.
    pub seed: u64,
}

/// An action for the caller. Actions must be carried out in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Send a message to another node. Delivery may fail.
    Send {
        /// The recipient.
        to: BrokerId,
        /// The message.
        message: Message,
    },
    /// Replace the applied state with a snapshot that some node passed to [`Quorum::compact`].
    Restore {
        /// The last index that the snapshot includes.
        index: u64,
        /// The state.
        state: Bytes,
    },
    /// Apply a committed entry. Indexes arrive in order and without gaps. Empty entries are
    /// internal to the quorum.
    Commit {
        /// The entry's index in the log.
        index: u64,
        /// The term in which it was proposed.
        term: u64,
        /// The proposed data.
        entry: Bytes,
    },
    /// The leader, the term or this node's role has changed.
    Role {
        /// The leader, if one is known.
        leader: Option<BrokerId>,
        /// The term.
        term: u64,
        /// Whether this node is the leader and has emitted all entries that were committed in
        /// earlier terms.
        is_active_leader: bool,
    },
    /// The membership has changed.
    Members {
        /// The voting members.
        voters: BTreeSet<BrokerId>,
        /// The non-voting members.
        learners: BTreeSet<BrokerId>,
    },
    /// A follower needs a newer snapshot than the stored one. Call [`Quorum::compact`] with the
    /// current state.
    SnapshotWanted,
}

/// The position of a proposal in the log. If an entry of another term is committed at this index,
/// the proposal was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Proposed {
    /// The entry's index in the log.
    pub index: u64,
    /// The term in which it was proposed.
    pub term: u64,
}

/// Proof that the cluster lacks entries that are committed on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Divergence {
    /// The node that has the other history.
    pub peer: BrokerId,
    /// The last entry that this node knows to be committed.
    pub commit_index: u64,
    pub cause: DivergenceCause,
}

/// Why two histories exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DivergenceCause {
    /// A majority of this node's voters has forgotten the entries, and follows the peer.
    LostByMajority,
    /// The peer has newer voters than those that committed the entries.
    OutdatedVoters { newer: BTreeSet<BrokerId> },
    /// This node committed the entries as the only voter, which it had ceased to be. Nothing speaks
    /// for its history.
    CommittedAlone { newer: BTreeSet<BrokerId> },
    /// This node has founded a cluster, although it was the only voter of the peer's cluster.
    OnlyVoterEmptied,
}

/// A proposal was rejected, because this node is not the leader or is transferring leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node does not lead the metadata quorum")]
pub struct NotLeader {
    /// The leader, if known.
    pub leader: Option<BrokerId>,
}

/// A membership change for one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a node that replicates the log but does not vote.
    AddLearner(BrokerId),
    /// Adds a voter, or promotes a learner.
    AddVoter(BrokerId),
    /// Removes a member.
    Remove(BrokerId),
}

/// Why a membership change was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipChangeError {
    /// This node is not the leader.
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    /// An earlier change is not applied yet, or the leader is too new to rule that out.
    #[error("another membership change of the metadata quorum is in progress")]
    InProgress,
    /// The change would have no effect.
    #[error("the metadata quorum already has the requested membership")]
    Already,
    /// The leader cannot remove itself. It must transfer leadership first.
    #[error("the leader of the metadata quorum must transfer leadership before it can be removed")]
    Leader,
}

/// Why a quorum failed to open, has stopped, or rejected a message.
#[derive(Debug, thiserror::Error)]
pub enum RaftError {
    /// A read or write failed, which poisons the quorum, or a file has a newer format
    /// ([`std::io::ErrorKind::Unsupported`]).
    #[error("cannot access the files of the metadata quorum: {error}")]
    Io {
        /// The I/O error.
        error: std::io::Error,
    },
    /// A file does not start with the expected magic bytes.
    #[error("{file} has an unrecognized format")]
    Foreign {
        /// The file's name.
        file: &'static str,
    },
    /// A file is corrupt in a way that a crash cannot cause.
    #[error("{file} is damaged at byte {position}")]
    Damaged {
        /// The file's name.
        file: &'static str,
        /// The byte position of the corruption.
        position: usize,
    },
    /// There is a gap between the snapshot and the start of the log. As leader, this node would
    /// replicate the incomplete state.
    #[error("{SNAPSHOT_FILE} is missing, or older than {LOG_FILE}")]
    NoSnapshot,
    /// There is a snapshot but no log, and the node would act on the snapshot's membership, which
    /// may be stale.
    #[error(
        "{LOG_FILE} is missing or has no valid entries, and {SNAPSHOT_FILE} alone may be out of \
         date"
    )]
    NoLog,
    /// An earlier write failed, so the state on disk is unknown.
    #[error("an earlier write of the metadata quorum failed")]
    Poisoned,
    /// The configuration is inconsistent.
    #[error("invalid metadata quorum config: {what}")]
    BadConfig {
        /// A description of the problem.
        what: &'static str,
    },
    /// A message that no correct node would send. It was dropped.
    #[error("invalid metadata quorum message: {what}")]
    BadMessage {
        /// A description of the problem.
        what: &'static str,
    },
    /// A message could not be decoded.
    #[error("cannot decode a metadata quorum message: {0}")]
    Decode(#[from] DecodeError),
}

/// One node's view of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// This node.
    pub me: BrokerId,
    /// The leader, if one is known.
    pub leader: Option<BrokerId>,
    /// Whether this node is the leader and has emitted all entries that were committed in earlier
    /// terms.
    pub is_active_leader: bool,
    /// The term.
    pub term: u64,
    /// The last index that is known to be committed.
    pub commit_index: u64,
    /// The first index that has not been compacted.
    pub first_index: u64,
    /// The last index of the log.
    pub last_index: u64,
    /// The voting members.
    pub voters: BTreeSet<BrokerId>,
    /// The non-voting members.
    pub learners: BTreeSet<BrokerId>,
    /// The replication progress of each member. Empty unless this node is the leader.
    pub progress: BTreeMap<BrokerId, Progress>,
}

/// The leader's view of one member's replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The member's log matches the leader's up to this index.
    pub matched: u64,
    /// Whether it has responded within the last election timeout, and is not known to have exited
    /// since.
    pub active: bool,
}
