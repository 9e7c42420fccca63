//! Encodes and validates Raft messages, entries and snapshots, for both the network and the disk.
//!
//! The format is klog's own: `message!` structs in the flexible encoding. The `raft` crate's
//! protobuf types are used only in memory, and its decoder never sees external input.

use std::collections::BTreeSet;

use bytes::Bytes;
use raft::eraftpb::{self, EntryType, MessageType};

use super::RaftError;
use super::history::History;
use super::layout::{
    WireChange, WireEntry, WireMessage, WireSnapshot, decode, encode, number, to_wire,
};
use super::voter_set::{VoterSet, nodes_from_wire, nodes_to_wire};
use crate::types::BrokerId;

/// A message between two nodes of the quorum.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    inner: Box<eraftpb::Message>,
    /// The term history of a leader or candidate. Empty if a leader was deposed between creating
    /// the message and sending it.
    pub(super) history: History,
    /// Whether the sender is a leader that has committed an entry of its own term.
    pub(super) has_committed: bool,
    /// Whether the sender has known a leader since it started.
    pub(super) was_led: bool,
    /// The cluster's initial voters, if the message carries the first entries of the log and the
    /// sender still knows those voters.
    pub(super) founders: Vec<i32>,
    /// A leader's voters. They accompany its history.
    pub(super) voter_set: Option<VoterSet>,
    /// The leader itself, and the members that have responded to it recently.
    pub(super) followers: BTreeSet<BrokerId>,
}

impl Message {
    /// Wraps an outgoing message of the `raft` crate. Returns `None` for message types that klog
    /// does not exchange.
    pub(super) fn new(message: eraftpb::Message) -> Option<Message> {
        let known = KINDS.contains(&message.get_msg_type())
            && node_of(message.from).is_some()
            && node_of(message.to).is_some();
        known.then_some(Message {
            inner: Box::new(message),
            history: History::default(),
            has_committed: false,
            was_led: false,
            founders: Vec::new(),
            voter_set: None,
            followers: BTreeSet::new(),
        })
    }

    /// Returns the sender. The transport must check that this is the node at the other end of the
    /// connection.
    pub fn from(&self) -> BrokerId {
        node_of(self.inner.from).expect("validated by `new` and `decode`")
    }

    /// Returns the recipient.
    pub fn to(&self) -> BrokerId {
        node_of(self.inner.to).expect("validated by `new` and `decode`")
    }

    /// Returns the message's term.
    pub fn term(&self) -> u64 {
        self.inner.term
    }

    pub(super) fn inner(&self) -> &eraftpb::Message {
        &self.inner
    }

    pub(super) fn into_inner(self) -> eraftpb::Message {
        *self.inner
    }

    /// Encodes the message.
    pub fn encode(&self) -> Bytes {
        let m = &self.inner;
        let kind = KINDS
            .iter()
            .position(|kind| *kind == m.get_msg_type())
            .expect("only known kinds are wrapped");
        let snapshot = (m.get_msg_type() == MessageType::MsgSnapshot)
            .then(|| snapshot_to_wire(m.get_snapshot()));
        let wire = WireMessage {
            kind: i8::try_from(kind).expect("there are ten kinds"),
            to: self.to().get(),
            from: self.from().get(),
            term: to_wire(m.term),
            log_term: to_wire(m.log_term),
            index: to_wire(m.index),
            commit: to_wire(m.commit),
            commit_term: to_wire(m.commit_term),
            reject: m.reject,
            reject_hint: to_wire(m.reject_hint),
            transfer: m.context == raft::CAMPAIGN_TRANSFER,
            entries: m.get_entries().iter().map(entry_to_wire).collect(),
            snapshot,
            history: self.history.to_wire(),
            has_committed: self.has_committed,
            was_led: self.was_led,
            founders: self.founders.clone(),
            voter_set: self.voter_set.as_ref().map(VoterSet::to_wire),
            followers: nodes_to_wire(&self.followers),
        };
        encode(&wire)
    }

    /// Decodes a message, and runs the checks that need no quorum state: its type, number ranges
    /// and the order of its entries.
    pub fn decode(bytes: Bytes) -> Result<Message, RaftError> {
        let wire: WireMessage = decode(bytes)?;
        let bad = |what| RaftError::BadMessage { what };
        let kind = usize::try_from(wire.kind)
            .ok()
            .and_then(|kind| KINDS.get(kind))
            .ok_or(bad("unknown message type"))?;

        let mut m = eraftpb::Message::default();
        m.set_msg_type(*kind);
        m.to = raft_id(wire.to)?;
        m.from = raft_id(wire.from)?;
        m.term = number(wire.term)?;
        m.log_term = number(wire.log_term)?;
        m.index = number(wire.index)?;
        m.commit = number(wire.commit)?;
        m.commit_term = number(wire.commit_term)?;
        m.reject = wire.reject;
        m.reject_hint = number(wire.reject_hint)?;
        if wire.transfer {
            m.context = raft::CAMPAIGN_TRANSFER.into();
        }

        let mut index = m.index;
        let mut term = m.log_term;
        let mut entries = Vec::with_capacity(wire.entries.len());
        for entry in wire.entries {
            let entry = entry_from_wire(entry)?;
            if entry.index != index + 1 || entry.term < term || entry.term > m.term {
                return Err(bad("entries out of order"));
            }
            index = entry.index;
            term = entry.term;
            entries.push(entry);
        }
        if !entries.is_empty() && *kind != MessageType::MsgAppend {
            return Err(bad("unexpected entries"));
        }
        m.set_entries(entries.into());

        match (wire.snapshot, *kind == MessageType::MsgSnapshot) {
            (Some(snapshot), true) => m.set_snapshot(snapshot_from_wire(snapshot)?),
            (None, false) => (),
            (Some(_), false) | (None, true) => return Err(bad("unexpected or missing snapshot")),
        }
        Ok(Message {
            inner: Box::new(m),
            history: History::from_wire(&wire.history)?,
            has_committed: wire.has_committed,
            was_led: wire.was_led,
            founders: wire.founders,
            voter_set: wire.voter_set.as_ref().map(VoterSet::from_wire).transpose()?,
            followers: nodes_from_wire(&wire.followers),
        })
    }
}

/// The message types that nodes exchange. The index of a type is its code on the wire. The crate's
/// other types are local to a node.
const KINDS: [MessageType; 10] = [
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgSnapshot,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgTimeoutNow,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
];

/// Returns the `raft` crate's id for a node. It is offset by one, because the crate reserves 0 but
/// 0 is a valid broker id.
pub(super) fn raft_id_of(node: BrokerId) -> u64 {
    u64::try_from(node.get()).expect("ids are not negative") + 1
}

/// The inverse of [`raft_id_of`].
pub(super) fn node_of(id: u64) -> Option<BrokerId> {
    id.checked_sub(1).and_then(|id| i32::try_from(id).ok()).and_then(BrokerId::new)
}

fn raft_id(node: i32) -> Result<u64, RaftError> {
    BrokerId::new(node).map(raft_id_of).ok_or(RaftError::BadMessage { what: "negative node id" })
}

/// Returns the membership change in an entry. klog stores it in `context`, and ignores the crate's
/// protobuf copy in `data`.
pub(super) fn change_of(entry: &eraftpb::Entry) -> Option<WireChange> {
    let is_change = entry.get_entry_type() == EntryType::EntryConfChangeV2;
    is_change.then(|| decode(entry.context.clone()).expect("the context was encoded on this node"))
}

pub(super) fn entry_to_wire(entry: &eraftpb::Entry) -> WireEntry {
    let change = change_of(entry);
    let data = if change.is_some() { Bytes::new() } else { entry.data.clone() };
    WireEntry { term: to_wire(entry.term), index: to_wire(entry.index), change, data }
}

pub(super) fn entry_from_wire(wire: WireEntry) -> Result<eraftpb::Entry, RaftError> {
    // Copy the data. An entry lives until the next snapshot, and a slice would pin the connection's
    // whole buffer.
    let data = Bytes::copy_from_slice(&wire.data);
    let mut entry = eraftpb::Entry {
        term: number(wire.term)?,
        index: number(wire.index)?,
        data,
        ..Default::default()
    };
    if entry.term == 0 || entry.index == 0 {
        return Err(RaftError::BadMessage { what: "an entry without term or index" });
    }
    if let Some(change) = wire.change {
        raft_id(change.node)?;
        if !(0..=2).contains(&change.kind) || !entry.data.is_empty() {
            return Err(RaftError::BadMessage { what: "unknown membership change" });
        }
        entry.set_entry_type(EntryType::EntryConfChangeV2);
        entry.context = encode(&change);
    }
    Ok(entry)
}

pub(super) fn snapshot_to_wire(snapshot: &eraftpb::Snapshot) -> WireSnapshot {
    let metadata = snapshot.get_metadata();
    let nodes =
        |ids: &[u64]| ids.iter().map(|id| node_of(*id).expect("members are nodes").get()).collect();
    WireSnapshot {
        index: to_wire(metadata.index),
        term: to_wire(metadata.term),
        voters: nodes(metadata.get_conf_state().get_voters()),
        learners: nodes(metadata.get_conf_state().get_learners()),
        state: snapshot.data.clone(),
        ..WireSnapshot::default()
    }
}

pub(super) fn snapshot_from_wire(wire: WireSnapshot) -> Result<eraftpb::Snapshot, RaftError> {
    let mut snapshot = eraftpb::Snapshot { data: wire.state, ..Default::default() };
    let metadata = snapshot.mut_metadata();
    metadata.index = number(wire.index)?;
    metadata.term = number(wire.term)?;
    if metadata.index == 0 || metadata.term == 0 {
        return Err(RaftError::BadMessage { what: "a snapshot without index or term" });
    }
    metadata.set_conf_state(members_from_wire(&wire.voters, &wire.learners)?);
    Ok(snapshot)
}

/// Builds the crate's membership. Fails if there is no voter or a node appears twice.
pub(super) fn members_from_wire(
    voters: &[i32],
    learners: &[i32],
) -> Result<eraftpb::ConfState, RaftError> {
    let ids = |nodes: &[i32]| {
        nodes.iter().map(|node| raft_id(*node)).collect::<Result<Vec<u64>, RaftError>>()
    };
    let voters = ids(voters)?;
    let learners = ids(learners)?;
    let all: std::collections::BTreeSet<u64> = voters.iter().chain(&learners).copied().collect();
    if voters.is_empty() || all.len() != voters.len() + learners.len() {
        return Err(RaftError::BadMessage { what: "no voters, or a duplicate member" });
    }
    Ok((voters, learners).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoded_entry_does_not_pin_the_receive_buffer() {
        let buffer = Bytes::from(vec![7; 8 << 10]);
        let entry =
            entry_from_wire(WireEntry { term: 1, index: 1, change: None, data: buffer.slice(..2) })
                .expect("is an entry");
        assert!(buffer.is_unique());
        assert_eq!(*entry.data, [7, 7]);
    }
}
