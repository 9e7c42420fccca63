//! The in-memory copy of the log, hard state and snapshot, which implements the `raft` crate's
//! `Storage`.

use std::cell::Cell;

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};

use super::history::History;
use super::history::LogBase;
use super::wal::StoredState;

/// The storage that the crate reads. It mirrors what is written to disk.
#[derive(Debug)]
pub struct Store {
    stored: StoredState,
    /// Whether a follower needed a snapshot and the stored one was unsuitable.
    snapshot_wanted: Cell<bool>,
}

impl Store {
    pub fn new(stored: StoredState) -> Store {
        Store { stored, snapshot_wanted: Cell::new(false) }
    }

    pub fn stored(&self) -> &StoredState {
        &self.stored
    }

    /// Returns whether a snapshot was needed but unavailable since the last call.
    pub fn take_snapshot_wanted(&self) -> bool {
        self.snapshot_wanted.take()
    }

    pub fn set_hard_state(&mut self, state: HardState) {
        self.stored.hard_state = state;
    }

    pub fn set_commit(&mut self, commit: u64) {
        self.stored.hard_state.commit = commit;
    }

    /// The history reaches the disk with the next write of the log.
    pub fn set_history(&mut self, history: History) {
        self.stored.history = history;
    }

    /// Records that this node has caught up, and is no longer a newcomer.
    pub fn set_caught_up(&mut self) {
        self.stored.newcomer = false;
    }

    /// Appends entries, replacing any existing ones from the first new index on.
    pub fn append(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        assert!(first.index > self.stored.hard_state.commit, "committed entries never change");
        let at = self.position(first.index).expect("entries follow those that are kept");
        assert!(at <= self.stored.entries.len(), "the log has no holes");
        self.stored.entries.truncate(at);
        self.stored.entries.extend(entries);
    }

    /// Replaces the whole log with a leader's snapshot.
    pub fn install(&mut self, snapshot: Snapshot, voters_since: u64) {
        self.stored.voters_since = voters_since;
        let metadata = snapshot.get_metadata();
        self.stored.base = LogBase { index: metadata.index, term: metadata.term };
        self.stored.entries.clear();
        self.stored.hard_state.commit = self.stored.hard_state.commit.max(metadata.index);
        self.stored.members = metadata.get_conf_state().clone();
        self.stored.snapshot = Some(snapshot);
    }

    /// Returns the state after taking a local snapshot. Up to `bytes_max` of the entries that it
    /// covers are retained for lagging followers.
    pub fn compacted(
        &self,
        snapshot: Snapshot,
        voters_since: u64,
        bytes_max: usize,
    ) -> StoredState {
        let index = snapshot.get_metadata().index;
        let end = self
            .position(index + 1)
            .expect("what was applied is kept, or a snapshot is at least as new");
        let mut bytes_len = 0;
        let mut retained_count = 0;
        for entry in self.stored.entries.iter().take(end).rev() {
            bytes_len += entry.data.len() + size_of::<Entry>();
            if bytes_len > bytes_max {
                break;
            }
            retained_count += 1;
        }

        let base_index =
            index - u64::try_from(retained_count).expect("a usize has at most 64 bits");
        let base = LogBase {
            index: base_index,
            term: self.stored.term(base_index).expect("it lies inside of the log"),
        };
        StoredState {
            base,
            entries: self.stored.entries.iter().skip(end - retained_count).cloned().collect(),
            hard_state: self.stored.hard_state.clone(),
            members: snapshot.get_metadata().get_conf_state().clone(),
            voters_since,
            snapshot: Some(snapshot),
            newcomer: self.stored.newcomer,
            history: self.stored.log_history(),
        }
    }

    pub fn replace(&mut self, stored: StoredState) {
        assert_eq!(
            stored.last_index(),
            self.stored.last_index(),
            "compaction removes only a prefix"
        );
        self.stored = stored;
    }

    fn position(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.stored.base.index + 1)?).ok()
    }
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let members: ConfState = self.stored.members.clone();
        Ok(RaftState::new(self.stored.hard_state.clone(), members))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let compacted = Error::Store(StorageError::Compacted);
        let unavailable = Error::Store(StorageError::Unavailable);
        let (Some(from), Some(to)) = (self.position(low), self.position(high)) else {
            return Err(compacted);
        };
        let mut entries = self.stored.entries.get(from..to).ok_or(unavailable)?.to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index < self.stored.base.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        self.stored.term(index).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.stored.base.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.stored.last_index())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let is_usable = |snapshot: &&Snapshot| {
            let metadata = snapshot.get_metadata();
            let members = metadata.get_conf_state();
            // A node rejects a snapshot that does not list it as a member.
            metadata.index >= request_index
                && (members.voters.contains(&to) || members.learners.contains(&to))
        };
        match self.stored.snapshot.as_ref().filter(is_usable) {
            Some(snapshot) => Ok(snapshot.clone()),
            None => {
                self.snapshot_wanted.set(true);
                Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
            }
        }
    }
}
