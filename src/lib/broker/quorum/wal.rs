//! The write-ahead log `raft.log` and the snapshot file `raft.snapshot`, including crash recovery.
//!
//! `raft.log` starts with [`MAGIC`], or with [`NEWCOMER_MAGIC`] while [`StoredState::newcomer`] is
//! set. One frame follows for each sync:
//!
//! | Bytes | Content |
//! |---|---|
//! | 4 | The length of the body, big-endian |
//! | 4 | CRC-32C of the body |
//! | 4 | CRC-32C of the previous eight bytes, which allows finding the next frame after a corrupt one |
//! | … | The body, a `message!` struct: the base (first frame only), the hard state and entries |
//!
//! An entry overwrites all entries from its index on. A frame includes the term history as a tagged
//! field if that has changed. Versions without term ids skip the field.
//!
//! Each frame is synced before the next is written, so a crash can tear only the last one, which is
//! truncated. An invalid frame before a valid one is corruption. `raft.snapshot` is
//! [`SNAPSHOT_MAGIC`] and a single frame, and is replaced atomically.

use bytes::Bytes;
use crc_fast::crc32_iscsi as crc32c;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};

use super::RaftError;
use super::history::{History, LogBase};
use super::layout::{self, WireEntry, WireHardState, WireSnapshot, WireTermStart};
use super::message;
use crate::os::{Disk, is_disk_full};
use crate::protocol::codec::message;

/// The name of the log file.
pub const LOG: &str = crate::types::files::QUORUM_LOG;
/// The name of the snapshot's file.
pub const SNAPSHOT: &str = "raft.snapshot";
/// The implicit entry after which a new cluster's log starts. Nodes that join later lack it, so
/// they get a snapshot with the membership.
pub const INITIAL_BASE: LogBase = LogBase { index: 1, term: 1 };
const MAGIC: &[u8; 16] = b"klog raft log 1\n";
const NEWCOMER_MAGIC: &[u8; 16] = b"klog raft new 1\n";
const SNAPSHOT_MAGIC: &[u8; 16] = b"klog raft snap1\n";
/// The byte position of the decimal format version in each magic line. Every version must keep the
/// bytes before it and the newline after it.
const VERSION_AT: usize = 14;
const VERSION: u32 = 1;
const FRAME_HEADER_LEN: usize = 12;

message! {
    /// The body of a frame.
    WireFrame {
        base: Option<WireBase> => 0..; null 0..,
        hard_state: Option<WireHardState> => 0..; null 0..,
        entries: Vec<WireEntry> => 0..,
        history: Vec<WireTermStart> => 0..; tag 0,
    }
    /// The entry that precedes the first stored one, and the initial membership, which applies if
    /// there is no snapshot.
    WireBase {
        index: i64 => 0..,
        term: i64 => 0..,
        voters: Vec<i32> => 0..,
        learners: Vec<i32> => 0..,
    }
}

/// The persistent state of a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoredState {
    pub base: LogBase,
    /// The entries after `base`, without gaps.
    pub entries: Vec<Entry>,
    /// Term, vote and commit index.
    pub hard_state: HardState,
    /// The latest snapshot of the applied state.
    pub snapshot: Option<Snapshot>,
    /// The membership at the snapshot's index, or the initial one if there is no snapshot.
    pub members: ConfState,
    /// The snapshot's voters have not changed after this entry. 0 if there is no snapshot.
    pub voters_since: u64,
    /// Whether the node started without files and has not caught up yet. It may have lost committed
    /// entries with a replaced disk.
    pub newcomer: bool,
    /// The term history of the last leader that sent one. [`Self::log_history`] adjusts it to the
    /// entries in the log.
    pub history: History,
}

/// The contents of the snapshot file.
struct SnapshotFile {
    snapshot: Snapshot,
    /// The id of the snapshot's last term. It shows whether the log file belongs to the same
    /// history.
    term_id: Option<i64>,
    /// See [`StoredState::voters_since`].
    voters_since: u64,
}

/// The writer of the log and snapshot files.
#[derive(Debug)]
pub struct Wal<D> {
    disk: D,
    /// The valid length of the log file. Zero until the first frame is written.
    bytes_len: u64,
    /// The length of the log file when this process last rewrote it.
    rewritten_len: u64,
    /// Set after a failed write. The state on disk is then unknown, so all later writes fail.
    poisoned: bool,
    /// The repair that must precede the next append.
    pending_repair: Option<Repair>,
    /// The last history in the log file.
    history: History,
}

/// A repair of the log file. It is deferred to the first write, so that a startup which fails
/// changes no file.
#[derive(Debug)]
enum Repair {
    /// Truncate the file after the last valid frame.
    Truncate,
    /// Replace the file with these bytes, because the snapshot has superseded its entries and new
    /// ones would not be contiguous.
    Replace(Vec<u8>),
}

impl<D: Disk> Wal<D> {
    /// Reads the files without modifying them, and ignores a torn last frame. A node without files
    /// starts from `fresh`.
    pub fn open(mut disk: D, fresh: StoredState) -> Result<(Wal<D>, StoredState), RaftError> {
        let snapshot = read_snapshot(&mut disk)?;
        let bytes = disk.read(LOG).map_err(io)?.map(Bytes::from).unwrap_or_default();
        let mut wal = Wal {
            disk,
            bytes_len: 0,
            rewritten_len: 0,
            poisoned: false,
            pending_repair: None,
            history: History::default(),
        };

        let newcomer = has_magic(&bytes, NEWCOMER_MAGIC);
        if !newcomer && !has_magic(&bytes, MAGIC) {
            return Err(unknown_format(LOG, &bytes, &[MAGIC, NEWCOMER_MAGIC]));
        }
        let (stored, valid_len) = replay_frames(&bytes)?;
        let Some(stored) = stored else {
            // The file holds at most a torn first frame.
            if !bytes.is_empty() {
                wal.pending_repair = Some(Repair::Truncate);
            }
            return Ok((wal, fresh.with_snapshot(snapshot)));
        };

        // The previous process may have crashed between a write and its sync, and this one is about
        // to acknowledge those entries.
        wal.disk.sync(LOG).map_err(io)?;
        wal.history = stored.history.clone();
        check_snapshot(snapshot.as_ref(), &stored)?;
        let log_base = stored.base;
        let stored = StoredState { newcomer, ..stored.with_snapshot(snapshot) };
        if stored.hard_state.commit > stored.last_index() {
            return Err(RaftError::Damaged { file: LOG, position: valid_len });
        }

        wal.bytes_len = to_u64(valid_len);
        if stored.base != log_base {
            let bytes = to_file(&stored);
            wal.bytes_len = to_u64(bytes.len());
            wal.pending_repair = Some(Repair::Replace(bytes));
        } else if valid_len < bytes.len() {
            wal.pending_repair = Some(Repair::Truncate);
        }
        Ok((wal, stored))
    }

    /// Writes and syncs one frame. `stored` must already include the changes, because the first
    /// frame of a file holds the whole state.
    pub fn append(
        &mut self,
        hard_state: Option<&HardState>,
        entries: &[Entry],
        stored: &StoredState,
    ) -> Result<(), RaftError> {
        self.check()?;
        let is_history_new = self.history != stored.history;
        self.history = stored.history.clone();
        if self.bytes_len == 0 {
            return self.write(&to_file(stored));
        }
        let body = WireFrame {
            base: None,
            hard_state: hard_state.map(hard_state_to_wire),
            entries: entries.iter().map(message::entry_to_wire).collect(),
            history: if is_history_new { stored.history.to_wire() } else { Vec::new() },
        };
        self.write(&to_frame(&body))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), RaftError> {
        self.poisoned = true;
        self.repair().map_err(io)?;
        self.disk.append(LOG, bytes).map_err(io)?;
        self.disk.sync(LOG).map_err(io)?;
        self.poisoned = false;
        self.bytes_len += to_u64(bytes.len());
        Ok(())
    }

    fn repair(&mut self) -> std::io::Result<()> {
        match self.pending_repair.take() {
            None => Ok(()),
            Some(Repair::Truncate) => {
                self.disk.truncate(LOG, self.bytes_len)?;
                self.disk.sync(LOG)
            }
            Some(Repair::Replace(bytes)) => self.disk.replace(LOG, &bytes),
        }
    }

    /// Replaces the snapshot file, then the log file. A crash in between leaves the new snapshot
    /// and the old log.
    pub fn replace(&mut self, stored: &StoredState) -> Result<(), RaftError> {
        self.check()?;
        self.poisoned = true;
        if let Some(snapshot) = &stored.snapshot {
            let body = WireSnapshot {
                term_id: stored.history.id_of(snapshot.get_metadata().term).unwrap_or(0),
                voters_since: layout::to_wire(stored.voters_since),
                ..message::snapshot_to_wire(snapshot)
            };
            let mut bytes = SNAPSHOT_MAGIC.to_vec();
            bytes.extend(to_frame(&body));
            self.disk.replace(SNAPSHOT, &bytes).map_err(io)?;
        }
        let bytes = to_file(stored);
        self.disk.replace(LOG, &bytes).map_err(io)?;
        self.poisoned = false;
        self.pending_repair = None;
        self.history = stored.history.clone();
        self.bytes_len = to_u64(bytes.len());
        self.rewritten_len = self.bytes_len;
        Ok(())
    }

    /// Like [`Wal::replace`], but a full disk is not an error.
    ///
    /// The old log is still complete, and must remain writable, because deleting a topic to free
    /// space needs new entries. The growth counter is reset, which delays the next attempt.
    pub fn compact(&mut self, stored: &StoredState) -> Result<(), RaftError> {
        match self.replace(stored) {
            Err(RaftError::Io { error }) if is_disk_full(&error) => {
                self.poisoned = false;
                self.rewritten_len = self.bytes_len;
                Ok(())
            }
            replaced => replaced,
        }
    }

    /// Whether the log file has no frame.
    pub fn is_empty(&self) -> bool {
        self.bytes_len == 0
    }

    /// Returns an error if any earlier write has failed.
    pub fn check(&self) -> Result<(), RaftError> {
        if self.poisoned { Err(RaftError::Poisoned) } else { Ok(()) }
    }

    /// Returns how much the log file has grown since the last rewrite or attempt at one. Before the
    /// first, this is its whole length.
    pub fn grown_len(&self) -> u64 {
        self.bytes_len - self.rewritten_len
    }
}

impl StoredState {
    /// Returns the term history of the log.
    pub fn log_history(&self) -> History {
        self.history.adjusted_to(&self.base, &self.entries)
    }

    /// The index of the last entry.
    pub fn last_index(&self) -> u64 {
        self.base.index + to_u64(self.entries.len())
    }

    /// Returns the term of a stored entry or of the base.
    pub fn term(&self, index: u64) -> Option<u64> {
        let at = index.checked_sub(self.base.index)?;
        match at.checked_sub(1) {
            None => Some(self.base.term),
            Some(at) => {
                usize::try_from(at).ok().and_then(|at| self.entries.get(at)).map(|entry| entry.term)
            }
        }
    }

    /// Reconciles the log with the snapshot, which is written first. A log that contradicts the
    /// snapshot or ends before it is discarded.
    fn with_snapshot(mut self, file: Option<SnapshotFile>) -> StoredState {
        let Some(SnapshotFile { snapshot, voters_since, .. }) = file else { return self };
        self.voters_since = voters_since;
        let index = snapshot.get_metadata().index;
        let term = snapshot.get_metadata().term;
        if self.term(index) != Some(term) && self.base.index <= index {
            self.base = LogBase { index, term };
            self.entries.clear();
        }
        self.hard_state.commit = self.hard_state.commit.max(index);
        if self.hard_state.term < term {
            self.hard_state.term = term;
            self.hard_state.vote = raft::INVALID_ID;
        }
        self.members = snapshot.get_metadata().get_conf_state().clone();
        self.snapshot = Some(snapshot);
        self
    }
}

impl SnapshotFile {
    /// Fails if the log would continue this snapshot, although another leader wrote it under the
    /// same term.
    fn check_history(&self, log: &StoredState) -> Result<(), RaftError> {
        let metadata = self.snapshot.get_metadata();
        let is_continued = log.term(metadata.index) == Some(metadata.term);
        let ids = self.term_id.zip(log.history.id_of(metadata.term));
        if is_continued && ids.is_some_and(|(ours, theirs)| ours != theirs) {
            let message = format!(
                "{LOG} is inconsistent with earlier entries in {SNAPSHOT}: restore all files in \
                 klog-quorum from the same backup of this node"
            );
            return Err(io(std::io::Error::new(std::io::ErrorKind::InvalidData, message)));
        }
        Ok(())
    }
}

/// The error for a file that starts with none of `magics`. A newer file is intact, so the operator
/// must not be advised to replace it.
fn unknown_format(file: &'static str, bytes: &[u8], magics: &[&[u8; 16]]) -> RaftError {
    let rest = magics.iter().find_map(|magic| bytes.strip_prefix(&magic[..VERSION_AT]));
    let version = rest.and_then(|rest| {
        str::from_utf8(rest.split(|byte| *byte == b'\n').next()?).ok()?.parse::<u32>().ok()
    });
    let Some(version) = version.filter(|version| *version > VERSION) else {
        return RaftError::Foreign { file };
    };
    let message = format!(
        "{file} was written by a newer version of klog (format {version}; this version reads \
         format {VERSION}): start the newer version"
    );
    io(std::io::Error::new(std::io::ErrorKind::Unsupported, message))
}

fn io(error: std::io::Error) -> RaftError {
    RaftError::Io { error }
}

fn to_u64(n: usize) -> u64 {
    u64::try_from(n).expect("a usize has at most 64 bits")
}

fn read_snapshot<D: Disk>(disk: &mut D) -> Result<Option<SnapshotFile>, RaftError> {
    let Some(bytes) = disk.read(SNAPSHOT).map_err(io)?.map(Bytes::from) else { return Ok(None) };
    if !bytes.starts_with(SNAPSHOT_MAGIC) {
        return Err(unknown_format(SNAPSHOT, &bytes, &[SNAPSHOT_MAGIC]));
    }
    let damaged = || RaftError::Damaged { file: SNAPSHOT, position: SNAPSHOT_MAGIC.len() };
    let body = frame(&bytes, SNAPSHOT_MAGIC.len()).ok_or_else(damaged)?;
    let wire: WireSnapshot = layout::decode(body).map_err(|_| damaged())?;
    let term_id = Some(wire.term_id).filter(|id| *id != 0);
    let voters_since = if wire.voters_since == 0 { wire.index } else { wire.voters_since };
    let voters_since = layout::number(voters_since).map_err(|_| damaged())?;
    let snapshot = message::snapshot_from_wire(wire).map_err(|_| damaged())?;
    Ok(Some(SnapshotFile { snapshot, term_id, voters_since }))
}

/// Checks that the snapshot covers the entries that the log has dropped, and has the same history.
fn check_snapshot(snapshot: Option<&SnapshotFile>, log: &StoredState) -> Result<(), RaftError> {
    let covered_index = match snapshot {
        Some(file) => file.snapshot.get_metadata().index,
        None => INITIAL_BASE.index,
    };
    if covered_index < log.base.index {
        return Err(RaftError::NoSnapshot);
    }
    if let Some(file) = snapshot {
        file.check_history(log)?;
    }
    Ok(())
}

/// Whether a log file starts with `magic`, or ends within it. A file with only part of the magic
/// never completed its first sync, so the node has not acknowledged anything.
fn has_magic(bytes: &[u8], magic: &[u8; 16]) -> bool {
    bytes.starts_with(magic) || magic.starts_with(bytes)
}

/// Replays a log file up to a torn last frame. Returns the state, unless there is no complete
/// frame, and the position after the last one.
fn replay_frames(bytes: &Bytes) -> Result<(Option<StoredState>, usize), RaftError> {
    let mut stored = None;
    let mut at = MAGIC.len();
    while let Some(body) = frame(bytes, at) {
        let damaged = || RaftError::Damaged { file: LOG, position: at };
        let read: WireFrame = layout::decode(body.clone()).map_err(|_| damaged())?;
        replay(&mut stored, read).ok_or_else(damaged)?;
        at += FRAME_HEADER_LEN + body.len();
    }
    if at < bytes.len() && has_frame_after(bytes, at) {
        return Err(RaftError::Damaged { file: LOG, position: at });
    }
    Ok((stored, at))
}

/// Applies one frame to `stored`. Returns `None` if the frame is inconsistent with the earlier
/// ones.
fn replay(stored: &mut Option<StoredState>, read: WireFrame) -> Option<()> {
    if let Some(base) = read.base {
        // Only the first frame of a file has a base.
        if stored.is_some() {
            return None;
        }
        let members = if base.voters.is_empty() && base.learners.is_empty() {
            ConfState::default()
        } else {
            message::members_from_wire(&base.voters, &base.learners).ok()?
        };
        let base = LogBase {
            index: layout::number(base.index).ok()?,
            term: layout::number(base.term).ok()?,
        };
        *stored = Some(StoredState { base, members, ..StoredState::default() });
    }

    let stored = stored.as_mut()?;
    if let Some(hard_state) = read.hard_state {
        let voted = u64::try_from(i64::from(hard_state.vote) + 1).ok()?;
        stored.hard_state.vote = voted;
        stored.hard_state.term = layout::number(hard_state.term).ok()?;
        stored.hard_state.commit = layout::number(hard_state.commit).ok()?;
    }
    if !read.history.is_empty() {
        stored.history = History::from_wire(&read.history).ok()?;
    }

    for entry in read.entries {
        let entry = message::entry_from_wire(entry).ok()?;
        let at = usize::try_from(entry.index.checked_sub(stored.base.index + 1)?).ok()?;
        if at > stored.entries.len() {
            return None;
        }
        stored.entries.truncate(at);
        stored.entries.push(entry);
    }
    Some(())
}

fn hard_state_to_wire(state: &HardState) -> WireHardState {
    WireHardState {
        term: layout::to_wire(state.term),
        vote: message::node_of(state.vote).map_or(-1, |node| node.get()),
        commit: layout::to_wire(state.commit),
    }
}

fn to_file(stored: &StoredState) -> Vec<u8> {
    let nodes = |ids: &[u64]| {
        ids.iter().map(|id| message::node_of(*id).expect("members are nodes").get()).collect()
    };
    let base = WireBase {
        index: layout::to_wire(stored.base.index),
        term: layout::to_wire(stored.base.term),
        voters: nodes(stored.members.get_voters()),
        learners: nodes(stored.members.get_learners()),
    };
    let body = WireFrame {
        base: Some(base),
        hard_state: Some(hard_state_to_wire(&stored.hard_state)),
        entries: stored.entries.iter().map(message::entry_to_wire).collect(),
        history: stored.history.to_wire(),
    };
    let mut bytes = if stored.newcomer { NEWCOMER_MAGIC } else { MAGIC }.to_vec();
    bytes.extend(to_frame(&body));
    bytes
}

fn to_frame(body: &impl crate::protocol::codec::Wire) -> Vec<u8> {
    let body = layout::encode(body);
    let mut frame = Vec::with_capacity(FRAME_HEADER_LEN + body.len());
    frame.extend(
        u32::try_from(body.len())
            .expect("entries and snapshots of metadata are far below 4 GiB")
            .to_be_bytes(),
    );
    frame.extend(crc32c(&body).to_be_bytes());
    frame.extend(crc32c(&frame).to_be_bytes());
    frame.extend(body);
    frame
}

fn number_at(bytes: &Bytes, at: usize) -> Option<u32> {
    bytes.get(at..at.checked_add(4)?)?.try_into().ok().map(u32::from_be_bytes)
}

/// Returns the body of the frame at `at`, if it is complete and its checksums match.
fn frame(bytes: &Bytes, at: usize) -> Option<Bytes> {
    let head = bytes.get(at..at.checked_add(8)?)?;
    if crc32c(head) != number_at(bytes, at + 8)? {
        return None;
    }
    let start = at.checked_add(FRAME_HEADER_LEN)?;
    let end = start.checked_add(usize::try_from(number_at(bytes, at)?).ok()?)?;
    if end > bytes.len() {
        return None;
    }
    let body = bytes.slice(start..end);
    (crc32c(&body) == number_at(bytes, at + 4)?).then_some(body)
}

/// Whether a valid frame starts anywhere after position `bad`.
fn has_frame_after(bytes: &Bytes, bad: usize) -> bool {
    (bad + 1..bytes.len()).any(|at| frame(bytes, at).is_some())
}
