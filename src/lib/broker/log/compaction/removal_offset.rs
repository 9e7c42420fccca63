//! `klog-compaction`: how far tombstones and transaction markers may be missing from a log, and the
//! copy that a rebuild keeps.
//!
//! ```text
//! klog-compaction 1
//! REMOVAL_OFFSET COPIED_CLEAN_TO
//! crc32c CHECKSUM
//! ```
//!
//! A new removal offset is synced to this file before any tombstone or marker below it is removed.
//! If the file is missing, as in the data of klog 0.1.1 and Apache Kafka, or damaged, everything
//! that was ever compacted counts as below the removal offset. `broker/partition/compaction/mod.rs` has the
//! rules that use it.

use std::io;
use std::path::{Path, PathBuf};

use crate::broker::log::error::io_at;
use crate::broker::log::integrity::envelope;
use crate::broker::log::integrity::manifest::MANIFEST;
use crate::broker::log::{Log, LogError, Removal};
use crate::os::{read_optional, remove_tree, replace_file, sync_dir, write_file};
use crate::types::Offset;
use crate::types::files::SPARE;

/// The file's name in a partition directory. Apache Kafka ignores it.
pub(in crate::broker::log) const COMPACTION: &str = "klog-compaction";
/// The directory that has the files of a stale replica while it is rebuilt.
pub(in crate::broker::log) const STALE_COPY: &str = "stale";
const VERSION: u32 = 1;

/// The contents of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RemovalBounds {
    /// Tombstones and transaction markers below this offset may be gone. The log has all later
    /// ones.
    pub removal_offset: Offset,
    /// Every leader that this log was filled from had compacted its own up to here. It may lie past
    /// the log end.
    pub copied_clean_to: Offset,
}

/// A log's state for the removal of tombstones and markers.
#[derive(Debug, Default)]
pub(in crate::broker::log) struct RemovalState {
    pub(in crate::broker::log) bounds: RemovalBounds,
    /// `None` if there is no valid file.
    stored: Option<RemovalBounds>,
    /// The end of the last expired tombstone or marker that compaction had to keep.
    pub(in crate::broker::log) blocked_to: Offset,
    pub(in crate::broker::log) has_stale_copy: bool,
}

impl RemovalState {
    /// Reads the file of a directory that has one. Fails if it is from a newer version.
    pub(in crate::broker::log) fn read(dir: &Path) -> Result<RemovalState, LogError> {
        let path = dir.join(COMPACTION);
        let bytes = read_optional(&path).map_err(io_at(&path))?.unwrap_or_default();
        let stored =
            envelope::open(COMPACTION, VERSION, &bytes).map_err(io_at(path))?.and_then(|body| {
                let offset = |word: &str| Offset::new(word.parse().ok()?);
                let (removal_offset, copied_clean_to) = body.trim_end().split_once(' ')?;
                Some(RemovalBounds {
                    removal_offset: offset(removal_offset)?,
                    copied_clean_to: offset(copied_clean_to)?,
                })
            });
        Ok(RemovalState { bounds: stored.unwrap_or_default(), stored, ..RemovalState::default() })
    }

    /// Accounts for a compaction up to `end` that no file describes.
    pub(in crate::broker::log) fn assume_compacted_to(&mut self, end: Offset) {
        if self.stored.is_none() {
            self.bounds.removal_offset = self.bounds.removal_offset.max(end);
        }
    }
}

impl Log {
    pub(crate) fn removal_bounds(&self) -> RemovalBounds {
        self.removal.bounds
    }

    /// Changes the bounds in memory. The next compaction stores them before it removes anything.
    pub(crate) fn set_removal_bounds(&mut self, bounds: RemovalBounds) {
        self.removal.bounds = bounds;
    }

    /// Stores the bounds if they have changed, and waits for the disk.
    pub(crate) fn sync_removal_bounds(&mut self) -> Result<(), LogError> {
        self.store_removal_bounds(replace_file)
    }

    /// Stores the bounds if they have changed. The caller must sync the file.
    pub(in crate::broker::log) fn write_removal_bounds(&mut self) -> Result<(), LogError> {
        self.store_removal_bounds(write_file)
    }

    fn store_removal_bounds(
        &mut self,
        write: fn(&Path, &[u8]) -> io::Result<()>,
    ) -> Result<(), LogError> {
        let bounds = self.removal.bounds;
        let path = self.dir.join(COMPACTION);
        if self.removal.stored != Some(bounds) {
            let body = format!("{} {}\n", bounds.removal_offset, bounds.copied_clean_to);
            write(&path, envelope::seal(COMPACTION, VERSION, &body).as_bytes())
                .map_err(io_at(path))?;
            self.removal.stored = Some(bounds);
        }
        Ok(())
    }

    /// The end of the last expired tombstone or marker that compaction had to keep.
    pub(crate) fn removal_blocked_to(&self) -> Offset {
        self.removal.blocked_to.min(self.end)
    }

    /// Links the log's files into [`STALE_COPY`], and returns that directory. An earlier copy
    /// stays, because this log is then only an unfinished rebuild.
    pub(crate) fn keep_stale_copy(&mut self) -> Result<PathBuf, LogError> {
        let copy = self.dir.join(STALE_COPY);
        if !copy.exists() {
            let work = copy.with_extension("tmp");
            link_files(&self.dir, &work).map_err(io_at(&work))?;
            std::fs::rename(&work, &copy).map_err(io_at(work))?;
        }
        self.removal.has_stale_copy = true;
        Ok(copy)
    }

    pub(crate) fn has_stale_copy(&self) -> bool {
        self.removal.has_stale_copy
    }

    /// Adds the copy of [`Log::keep_stale_copy`] to a deletion job.
    pub(crate) fn discard_stale_copy(&mut self, job: &mut Removal) {
        self.removal.has_stale_copy = false;
        job.paths.push(self.dir.join(STALE_COPY));
    }
}

/// Fills a new directory with the files of a log. The manifest is left out, because it may be
/// overwritten in place.
fn link_files(dir: &Path, to: &Path) -> io::Result<()> {
    remove_tree(to)?;
    std::fs::create_dir(to)?;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let from = entry.path();
        if !from.is_file() || name == MANIFEST || name == SPARE {
            continue;
        }
        let linked = std::fs::hard_link(&from, to.join(&name));
        if linked.is_err() {
            std::fs::copy(&from, to.join(&name))?;
        }
    }
    sync_dir(to)
}
