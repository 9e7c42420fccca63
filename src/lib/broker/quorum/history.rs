//! The leader terms of a metadata log, each with a random id.
//!
//! Raft assumes that an index and a term identify an entry. That stops being true when a majority
//! of the voters is restored from backups, because they elect leaders for terms that were used
//! before. Each leader therefore draws an id for its term.

use raft::eraftpb::Entry;

use super::RaftError;
use super::layout::{WireTermStart, number, to_wire};

/// The number of terms in a history. It is small because every message from a leader carries one. A
/// node that misses more elections than this cannot be checked for divergence.
const TERMS_MAX: usize = 100;

/// The index and term of the entry that precedes the first stored one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogBase {
    pub index: u64,
    pub term: u64,
}

/// The most recent terms that have entries in a log, oldest first. The last one has no end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History(Vec<TermStart>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermStart {
    /// The first entry that is known to have this term.
    pub index: u64,
    pub term: u64,
    /// The random id that the term's leader drew. `None` if an older klog without term ids led the
    /// term or passed its entries on.
    pub id: Option<i64>,
}

impl History {
    /// Returns the history of a log whose `entries` follow `base`. This history supplies the ids
    /// and the terms of compacted entries. It may be ahead of the log, because it is copied from
    /// the leader, or behind it, if that leader sent none.
    pub fn adjusted_to(&self, base: &LogBase, entries: &[Entry]) -> History {
        let start = |index, term| TermStart { index, term, id: self.id_of(term) };
        let mut terms: Vec<TermStart> =
            self.0.iter().copied().take_while(|start| start.index <= base.index).collect();
        if terms.last().is_none_or(|last| last.term != base.term) {
            terms = vec![start(base.index, base.term)];
        }
        for entry in entries {
            if terms.last().is_some_and(|last| entry.term > last.term) {
                terms.push(start(entry.index, entry.term));
            }
        }
        terms.drain(..terms.len().saturating_sub(TERMS_MAX));
        History(terms)
    }

    /// Sets the id of the last term.
    pub fn with_last_id(mut self, id: i64) -> History {
        if let Some(last) = self.0.last_mut() {
            last.id = Some(id);
        }
        self
    }

    pub fn terms(&self) -> &[TermStart] {
        &self.0
    }

    /// Returns `None` if the history starts after `index`.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        self.0.iter().rfind(|start| start.index <= index).map(|start| start.term)
    }

    pub fn id_of(&self, term: u64) -> Option<i64> {
        self.0.iter().rfind(|start| start.term == term)?.id
    }

    /// Whether the two histories are known to have different entries at `index`.
    pub fn differs_at(&self, other: &History, index: u64) -> bool {
        let (Some(ours), Some(theirs)) = (self.term_at(index), other.term_at(index)) else {
            return false;
        };
        let ids = self.id_of(ours).zip(other.id_of(theirs));
        ours != theirs || ids.is_some_and(|(ours, theirs)| ours != theirs)
    }

    pub fn to_wire(&self) -> Vec<WireTermStart> {
        let encode = |start: &TermStart| WireTermStart {
            index: to_wire(start.index),
            term: to_wire(start.term),
            id: start.id.unwrap_or(0),
        };
        self.0.iter().map(encode).collect()
    }

    pub fn from_wire(wire: &[WireTermStart]) -> Result<History, RaftError> {
        if !wire.is_sorted_by(|a, b| a.index < b.index && a.term < b.term) {
            return Err(RaftError::BadMessage { what: "a term history out of order" });
        }
        let decode = |start: &WireTermStart| -> Result<TermStart, RaftError> {
            Ok(TermStart {
                index: number(start.index)?,
                term: number(start.term)?,
                id: Some(start.id).filter(|id| *id != 0),
            })
        };
        wire[wire.len().saturating_sub(TERMS_MAX)..]
            .iter()
            .map(decode)
            .collect::<Result<_, _>>()
            .map(History)
    }
}
