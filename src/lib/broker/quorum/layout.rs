//! The layouts of Raft messages, entries and snapshots, for both the network and the disk.

use bytes::Bytes;

use super::RaftError;
use crate::protocol::codec::{Reader, Version, Wire, Writer, message};

const VERSION: Version = Version { number: 0, flexible: true };
/// The exclusive upper bound of terms and indexes.
const NUMBER_MAX: i64 = 1 << 62;

message! {
    /// A Raft message. `kind` is an index into `message::KINDS`.
    WireMessage {
        kind: i8 => 0..,
        to: i32 => 0..,
        from: i32 => 0..,
        term: i64 => 0..,
        log_term: i64 => 0..,
        index: i64 => 0..,
        commit: i64 => 0..,
        commit_term: i64 => 0..,
        reject: bool => 0..,
        reject_hint: i64 => 0..,
        transfer: bool => 0..,
        entries: Vec<WireEntry> => 0..,
        snapshot: Option<WireSnapshot> => 0..; null 0..,
        history: Vec<WireTermStart> => 0..; tag 0,
        has_committed: bool => 0..; tag 1,
        was_led: bool => 0..; tag 2,
        founders: Vec<i32> => 0..; tag 3,
        voter_set: Option<WireVoterSet> => 0..; tag 4; null 0..,
        followers: Vec<i32> => 0..; tag 5,
    }
    /// A [`VoterSet`](super::voter_set::VoterSet).
    WireVoterSet {
        voters: Vec<i32> => 0..,
        since: i64 => 0..,
    }
    /// A [`QuorumReport`](super::QuorumReport).
    WireReport {
        voter_set: WireVoterSet => 0..,
        learners: Vec<i32> => 0..,
        history: Vec<WireTermStart> => 0..,
    }
    /// One term of a [`History`](super::history::History). An id of 0 is unknown.
    WireTermStart {
        index: i64 => 0..,
        term: i64 => 0..,
        id: i64 => 0..,
    }
    /// One entry of the log.
    WireEntry {
        term: i64 => 0..,
        index: i64 => 0..,
        change: Option<WireChange> => 0..; null 0..,
        data: Bytes => 0..,
    }
    /// A membership change. Kind 0 adds a learner, 1 adds a voter and 2 removes a member.
    WireChange {
        kind: i8 => 0..,
        node: i32 => 0..,
    }
    /// The applied state up to an entry. Only the snapshot file has the tagged fields, which are 0
    /// if they are unknown.
    WireSnapshot {
        index: i64 => 0..,
        term: i64 => 0..,
        voters: Vec<i32> => 0..,
        learners: Vec<i32> => 0..,
        state: Bytes => 0..,
        term_id: i64 => 0..; tag 0,
        voters_since: i64 => 0..; tag 1,
    }
    /// The term, vote and commit index that a node persists.
    WireHardState {
        term: i64 => 0..,
        vote: i32 => 0..; default -1,
        commit: i64 => 0..,
    }
}

pub(super) fn number(n: i64) -> Result<u64, RaftError> {
    if n >= NUMBER_MAX {
        return Err(RaftError::BadMessage { what: "a number is too high" });
    }
    u64::try_from(n).map_err(|_| RaftError::BadMessage { what: "a number is negative" })
}

pub(super) fn to_wire(n: u64) -> i64 {
    i64::try_from(n).ok().filter(|n| *n < NUMBER_MAX).expect("terms and indexes grow one by one")
}

pub(super) fn encode(value: &impl Wire) -> Bytes {
    let mut out = Writer::default();
    value.put(VERSION, &mut out);
    out.bytes.into()
}

/// Decodes a value that must take up all of `bytes`.
pub(super) fn decode<T: Wire>(bytes: Bytes) -> Result<T, RaftError> {
    let mut input = Reader::new(bytes);
    let value = T::get(VERSION, &mut input)?;
    if input.left() > 0 {
        return Err(RaftError::BadMessage { what: "trailing bytes" });
    }
    Ok(value)
}
