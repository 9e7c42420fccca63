//! Reads and replaces a node's log without running a quorum, for restoring a local cluster.

use bytes::Bytes;
use raft::eraftpb::{ConfState, Snapshot};

use super::RaftError;
use super::history::LogBase;
use super::message::{change_of, raft_id_of};
use super::wal::{StoredState, Wal};
use crate::os::Disk;
use crate::types::BrokerId;

/// The contents of one node's log, including entries that it does not know to be committed.
pub struct StoredLog {
    /// The term and index of the last entry. The log with the highest pair has all committed
    /// entries.
    pub last: (u64, u64),
    /// The snapshot, if there is one, followed by the proposed data of each later entry.
    pub contents: Vec<Bytes>,
}

/// Reads a log without changing it.
pub fn read(disk: impl Disk) -> Result<StoredLog, RaftError> {
    let (_, stored) = Wal::open(disk, StoredState::default())?;
    let snapshot_index =
        stored.snapshot.as_ref().map_or(0, |snapshot| snapshot.get_metadata().index);
    let entries = stored
        .entries
        .iter()
        .filter(|entry| entry.index > snapshot_index && change_of(entry).is_none());
    let contents = stored
        .snapshot
        .iter()
        .map(|snapshot| snapshot.data.clone())
        .chain(entries.map(|entry| entry.data.clone()))
        .collect();
    Ok(StoredLog {
        last: (stored.term(stored.last_index()).unwrap_or(0), stored.last_index()),
        contents,
    })
}

/// Writes a log that consists of the snapshot `state`, at the term and index `last`. Every member
/// must get the same one.
pub fn write(
    disk: impl Disk,
    last: (u64, u64),
    state: Bytes,
    voters: &[BrokerId],
    learners: &[BrokerId],
) -> Result<(), RaftError> {
    let (term, index) = last;
    let raft_ids = |nodes: &[BrokerId]| nodes.iter().copied().map(raft_id_of).collect::<Vec<_>>();
    let members: ConfState = (raft_ids(voters), raft_ids(learners)).into();
    let mut snapshot = Snapshot { data: state, ..Snapshot::default() };
    let metadata = snapshot.mut_metadata();
    metadata.term = term;
    metadata.index = index;
    metadata.set_conf_state(members.clone());

    let base = LogBase { term, index };
    let mut stored =
        StoredState { base, snapshot: Some(snapshot), members, ..StoredState::default() };
    stored.hard_state.term = term;
    stored.hard_state.commit = index;

    let (mut wal, _) = Wal::open(disk, StoredState::default())?;
    wal.replace(&stored)
}
