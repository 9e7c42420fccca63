//! One generation of a log, and the rules that decide which file holds it.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::container::SentLines;
use super::content::{Content, WINDOW_BYTES};
use super::listing::{Listed, LogName};
use super::names::{suffix_origins, without_compression};
use super::position::{Fingerprint, Position, State};

const SECOND_NS: i64 = 1_000_000_000;
/// A copy can be this much older than the last write to its original, which continues to grow.
const COPY_LAG_MAX_NS: i64 = 60 * SECOND_NS;

/// The content that a program wrote to a log between two rotations.
pub(super) struct Generation {
    pub position: Position,
    /// The position's path, also if that is not UTF-8.
    pub path: PathBuf,
    /// The open file, which outlasts a rename or a deletion.
    pub content: Option<Content>,
    /// Whether the file was seen to hold something else.
    pub is_truncated: bool,
    /// If the file is open but has left the listed directories: when it did, or last grew.
    pub detached_at: Option<Instant>,
    /// When the file last grew.
    pub grown_at: Option<Instant>,
    /// Whether it has grown since it was first read.
    pub has_grown: bool,
}

/// An open file that no generation has claimed yet.
pub(super) struct Candidate {
    pub file: Listed,
    pub content: Content,
    pub head: Vec<u8>,
}

/// How much of a generation another file must have to take its place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    Whole,
    /// More was written and read between the copy and the truncation.
    Start,
}

/// What another file is to a generation that has lost its own, judging by names.
enum Kinship {
    /// The file that was truncated, or one in its place.
    Emptied,
    /// It has taken the generation's path.
    Replacement,
    /// It has a name that rotation gives.
    Rotated,
    /// It is beside a truncated file, and may be its copy under any name.
    Neighbour,
    Stranger,
}

impl Generation {
    pub fn stored(position: Position) -> Generation {
        Generation {
            path: PathBuf::from(&position.path),
            position,
            content: None,
            is_truncated: false,
            detached_at: None,
            grown_at: None,
            has_grown: false,
        }
    }

    /// Starts at the beginning of a file of `log`, whose content has `size` bytes.
    pub fn new(candidate: Candidate, log: LogName, size: u64) -> Generation {
        let Candidate { file, content, head } = candidate;
        let mut fingerprint = Fingerprint::default();
        fingerprint.see(&head);
        let position = Position {
            name: log.name,
            origin: log.origin,
            path: file.text,
            id: file.id,
            stamp: file.stamp,
            size,
            lines: 0,
            fingerprint,
            state: State::Followed,
            columns: Vec::new(),
            sent: SentLines::default(),
        };
        Generation { path: file.path, content: Some(content), ..Generation::stored(position) }
    }

    pub fn is_followed(&self) -> bool {
        self.position.state == State::Followed
    }

    pub fn is_gone(&self) -> bool {
        matches!(self.position.state, State::Gone { .. })
    }

    /// Returns whether the content has left the name that the program writes to.
    pub fn is_rotated(&self) -> bool {
        self.position.path != self.position.origin || self.detached_at.is_some()
    }

    pub fn unread_bytes(&self) -> u64 {
        self.position.size.saturating_sub(self.position.fingerprint.offset)
    }

    /// Opens the file if it is closed. Returns `None` if the path names another file now.
    pub fn open(&mut self) -> io::Result<Option<&mut Content>> {
        if self.content.is_none() {
            self.content = Content::open(&self.path, self.position.id)?;
        }
        Ok(self.content.as_mut())
    }

    /// Checks that the open file still holds the content, and returns the result.
    pub fn verify(&mut self) -> io::Result<bool> {
        if let Some(content) = &mut self.content
            && !self.is_truncated
        {
            self.is_truncated = !self.position.fingerprint.matches(content)?;
        }
        Ok(!self.is_truncated)
    }

    /// Records the file's current name. Returns whether the position has changed.
    pub fn relocate(&mut self, file: &Listed) -> bool {
        self.detached_at = None;
        self.path.clone_from(&file.path);
        if let Some(content) = &mut self.content {
            content.path.clone_from(&file.path);
        }
        let was_gone = self.is_gone();
        let position = &mut self.position;
        if was_gone {
            position.state = State::Followed;
        } else if position.path == file.text {
            return false;
        }
        position.path.clone_from(&file.text);
        if let Some(log) = &file.log
            && file.is_live()
            && !file.originals.contains(&position.origin)
        {
            position.name.clone_from(&log.name);
            position.origin.clone_from(&log.origin);
        }
        true
    }

    /// Returns whether the name and the times of another file let it hold this generation. Content
    /// alone is no proof, because different logs start with the same lines.
    pub fn may_move_to(&self, file: &Listed) -> bool {
        let is_long = self.position.fingerprint.size_min() >= WINDOW_BYTES as u64;
        match self.kinship(file) {
            Kinship::Emptied | Kinship::Stranger => false,
            Kinship::Replacement => is_long || self.is_replaced_by_copy(file),
            Kinship::Rotated => is_long || self.lag_ns(file) <= COPY_LAG_MAX_NS,
            Kinship::Neighbour => {
                let born_ns = file.id.born_ns.unwrap_or(file.stamp.modified_ns);
                born_ns >= self.position.stamp.modified_ns.saturating_sub(SECOND_NS)
            }
        }
    }

    fn kinship(&self, file: &Listed) -> Kinship {
        let Position { origin, path, id, .. } = &self.position;
        let has_its_place = file.text == *path && (path == origin || self.is_gone());
        if self.is_truncated && (has_its_place || file.id == *id) {
            Kinship::Emptied
        } else if has_its_place {
            Kinship::Replacement
        } else if self.is_gone() {
            Kinship::Stranger
        } else if self.has_rotated_name(file) {
            Kinship::Rotated
        } else if self.is_truncated && file.path.parent() == self.path.parent() {
            Kinship::Neighbour
        } else {
            Kinship::Stranger
        }
    }

    fn has_rotated_name(&self, file: &Listed) -> bool {
        let Position { origin, path, .. } = &self.position;
        if file.originals.contains(origin) || file.originals.contains(path) {
            return true;
        }
        // A file that was first seen as `app.log.1` can become `app.log.2.gz`.
        let is_shifted = suffix_origins(origin).iter().any(|log| file.originals.contains(log));
        // `app.log` can become `app1.log.gz` before its naming is known.
        let stem = Path::new(origin).with_extension("");
        let is_numbered = file.text.starts_with(&*stem.to_string_lossy())
            && file.log.as_ref().is_none_or(|log| log.origin == *origin);
        without_compression(&file.text) != file.text && (is_shifted || is_numbered)
    }

    /// Returns whether the file that has taken the name cannot be a new log. Its device has only
    /// got another number, or it has kept the modification time of an original, or it was prepared
    /// while the old file existed.
    fn is_replaced_by_copy(&self, file: &Listed) -> bool {
        let Position { id, stamp, .. } = &self.position;
        let is_renumbered = id.born_ns.is_none() && file.id.inode == id.inode;
        if is_renumbered || (file.stamp == *stamp && file.id.inode != id.inode) {
            return true;
        }
        let Some(born_ns) = file.id.born_ns else { return false };
        let deleted_ns = self.content.as_ref().and_then(Content::deleted_ns);
        file.stamp.modified_ns < born_ns || deleted_ns.is_some_and(|at_ns| born_ns < at_ns)
    }

    /// Returns whether `rotated`, which differs from this generation's file, has all that was seen
    /// of it. The file was then copied and truncated, and has started with the same lines again.
    pub fn is_continued_in(&self, rotated: &mut Generation) -> bool {
        let Position { origin, stamp, fingerprint, .. } = &self.position;
        let is_successor = self.is_followed()
            && !self.is_rotated()
            && rotated.is_followed()
            && rotated.is_rotated()
            && rotated.position.origin == *origin
            && rotated.position.stamp.modified_ns >= stamp.modified_ns;
        if !is_successor {
            return false;
        }
        let Some(content) = &mut rotated.content else { return false };
        let holds = fingerprint.matches(content).unwrap_or(false);
        content.stop_decoding();
        holds
    }

    /// Returns how long before this generation's last known write the file was last written.
    pub fn lag_ns(&self, file: &Listed) -> i64 {
        self.position.stamp.modified_ns.saturating_sub(file.stamp.modified_ns)
    }

    /// Returns whether a candidate holds this generation.
    pub fn is_in(&mut self, candidate: &mut Candidate, coverage: Coverage) -> io::Result<bool> {
        let lag_ns = self.lag_ns(&candidate.file);
        let fingerprint = &self.position.fingerprint;
        if !fingerprint.allows(&candidate.head) {
            return Ok(false);
        }
        let size = candidate.content.size()?;
        match (coverage, &mut self.content) {
            // The deleted file may have the last lines that its compressed copy lacks.
            (Coverage::Whole, Some(deleted)) => {
                Ok(deleted.size()? <= size && fingerprint.matches(&mut candidate.content)?)
            }
            (Coverage::Whole, None) => {
                let has_size = self.position.state != State::Copy || size == fingerprint.offset;
                Ok(has_size && fingerprint.matches(&mut candidate.content)?)
            }
            (Coverage::Start, Some(_)) => Ok(false),
            (Coverage::Start, None) => {
                // One line is weak evidence, so the name must be similar too.
                let origin = Path::new(&self.position.origin);
                let stem = origin.with_extension("");
                let has_stem = candidate.file.text.starts_with(&*stem.to_string_lossy())
                    && candidate.file.text != self.position.origin;
                let is_similar =
                    has_stem || candidate.file.originals.contains(&self.position.origin);
                // A later generation with the same first lines is newer than the last write.
                let is_timely = (-SECOND_NS..=COPY_LAG_MAX_NS).contains(&lag_ns);
                Ok(is_similar && is_timely && fingerprint.matches_start(&mut candidate.content)?)
            }
        }
    }

    /// Continues in another file. Returns how many unread bytes that file lacks.
    pub fn move_to(&mut self, candidate: Candidate) -> io::Result<u64> {
        let Candidate { file, mut content, head } = candidate;
        let size = content.size()?;
        let offset = self.position.fingerprint.offset;
        let lost_bytes = self.position.size.saturating_sub(size.max(offset));
        if size < self.position.fingerprint.size_min() {
            let offset = offset.min(size);
            let mut fingerprint = Fingerprint::default();
            fingerprint.see(&head);
            fingerprint.seek(offset, &content.window(offset)?.unwrap_or_default());
            self.position.fingerprint = fingerprint;
        }
        self.relocate(&file);
        self.position.id = file.id;
        self.position.stamp = file.stamp;
        self.position.size = size;
        self.content = Some(content);
        self.is_truncated = false;
        self.grown_at = None;
        Ok(lost_bytes)
    }

    /// Returns whether a candidate repeats the start of this generation's file. Returns `None` if
    /// that file was renamed or truncated, so that the comparison says nothing.
    pub fn is_copied_in(&mut self, candidate: &mut Candidate) -> io::Result<Option<bool>> {
        let born = self.position.id.born_ns.zip(candidate.file.id.born_ns);
        let is_older = born.is_some_and(|(original, copy)| copy < original);
        if self.is_gone()
            || (is_older && !candidate.content.is_compressed())
            || !self.position.fingerprint.allows(&candidate.head)
        {
            return Ok(Some(false));
        }
        let size = candidate.content.size()?;
        let window = candidate.content.window(size)?;
        let Some(original) = self.open()? else { return Ok(None) };
        if original.head()?.starts_with(&candidate.head) && original.window(size)? == window {
            return Ok(Some(true));
        }
        Ok(self.verify()?.then_some(false))
    }
}
