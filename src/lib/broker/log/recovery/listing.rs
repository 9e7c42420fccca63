//! Lists the files of a partition directory, and deletes those that an earlier run left unfinished.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::DirEntry;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use crate::broker::log::compaction::job::COMPACTING;
use crate::broker::log::compaction::removal_offset::{COMPACTION, STALE_COPY};
use crate::broker::log::error::io_at;
use crate::broker::log::file_op::FileOp;
use crate::broker::log::integrity::manifest::{MANIFEST, Manifest};
use crate::broker::log::maintenance::removal::remove_segment;
use crate::broker::log::segment::{FileKind, FileLens};
use crate::broker::log::{LogError, Shutdown};
use crate::os::{LogFile, remove_tree, sync_dir};
use crate::protocol::records::{BatchHeader, HEADER_LEN};
use crate::types::Offset;
use crate::types::files::{self, JOURNALED, LEADER_EPOCHS, PARTITION_METADATA, SPARE};

/// The directory in which a repair builds its replacements.
pub(in crate::broker::log) const REPAIRING: &str = "repairing";

/// The extension of a segment that Apache Kafka's compaction was swapping in. The segments that it
/// replaces may already be deleted.
pub const SWAP_ENDING: &str = "log.swap";

/// The error message for such a file.
pub const SWAP_LEFT: &str = "Apache Kafka stopped during compaction, and some records exist only \
     in this file: start Kafka once on this directory";

/// The files in a partition directory.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) segments: BTreeMap<Offset, FileLens>,
    pub(super) snapshots: Vec<Offset>,
    pub(super) has_spare: bool,
    pub(super) has_journaled: bool,
    pub(super) has_compaction_file: bool,
    pub(super) has_stale_copy: bool,
    /// The offsets of the [`FileKind::Reindexing`] markers that interrupted recoveries left.
    pub(super) reindexing: BTreeSet<Offset>,
    /// See [`FileKind::Gapless`].
    pub(super) gapless_from: Option<Offset>,
    /// Temporary files, and files that an earlier run was about to delete.
    leftovers: Vec<PathBuf>,
    /// Segments that have index files but no `.log`.
    logless: BTreeMap<Offset, FileLens>,
}

impl Listing {
    /// Records a file that is named after the offset `base`.
    fn add_file(&mut self, base: Offset, suffix: &str, entry: &DirEntry) -> Result<(), LogError> {
        match suffix {
            "log" => self.segments.entry(base).or_default().log = file_len(entry)?,
            "index" => {
                let lens = self.segments.entry(base).or_default();
                lens.index = file_len(entry)?;
                lens.has_index = true;
            }
            "timeindex" => {
                let lens = self.segments.entry(base).or_default();
                lens.timeindex = file_len(entry)?;
                lens.has_timeindex = true;
            }
            "txnindex" => self.segments.entry(base).or_default().txnindex = file_len(entry)?,
            "snapshot" => self.snapshots.push(base),
            "gapless" => self.gapless_from = self.gapless_from.max(Some(base)),
            "reindexing" => {
                self.reindexing.insert(base);
            }
            _ => (),
        }
        Ok(())
    }

    /// Returns the base offset and file length of the segment after the one at `base`.
    fn next(&self, base: Offset) -> Option<(Offset, u64)> {
        self.segments
            .range((Bound::Excluded(base), Bound::Unbounded))
            .next()
            .map(|(next, lens)| (*next, lens.log))
    }

    /// Returns whether the indexes of the segment at `base` can be trusted. Those of the active
    /// segment may be missing.
    pub(super) fn is_indexed(&self, dir: &Path, base: Offset) -> bool {
        self.segments
            .get(&base)
            .is_none_or(|lens| self.next(base).is_none() || has_indexes(dir, base, lens))
            && self.reindexing.first().is_none_or(|from| base < *from)
    }

    /// See [`gaps_end`].
    pub(super) fn gaps_end(&self, dir: &Path, base: Offset) -> Option<Offset> {
        let (next, _) = self.next(base).filter(|(_, bytes_len)| *bytes_len > 0)?;
        if self.is_indexed(dir, base) {
            return Some(next);
        }
        let is_after_marker = |later: Offset, lens: &FileLens| {
            lens.log > 0 && self.gapless_from.is_some_and(|from| later >= from)
        };
        self.segments
            .range(next..)
            .find(|(later, lens)| is_after_marker(**later, lens))
            .or(self.segments.last_key_value())
            .map(|(later, _)| *later)
    }
}

/// Creates the partition directory if needed, deletes the leftovers of earlier runs, and lists the
/// rest.
pub(super) fn prepare_listing(
    dir: &Path,
    manifest: Option<&Manifest>,
    shutdown: Shutdown,
) -> Result<Listing, LogError> {
    if dir.is_symlink() && !dir.exists() {
        return Err(LogError::Malformed {
            path: dir.to_owned(),
            what: "broken symbolic link: restore its target or remove the link",
        });
    }
    std::fs::create_dir_all(dir).map_err(io_at(dir))?;
    for work in [COMPACTING, REPAIRING] {
        remove_tree(&dir.join(work)).map_err(io_at(dir))?;
    }

    let mut listing = read_listing(dir)?;
    for path in listing.leftovers.drain(..) {
        std::fs::remove_file(&path).map_err(io_at(path))?;
    }
    if let Some(manifest) = manifest {
        // A missing segment keeps its place and its transaction index.
        let last = listing.segments.keys().next_back().copied();
        for base in
            manifest.segments.keys().filter(|base| manifest.fixes_end(**base, last, shutdown))
        {
            if let Entry::Vacant(missing) = listing.segments.entry(*base) {
                let lens = listing.logless.remove(base).unwrap_or_default();
                missing.insert(lens);
            }
        }
    }
    for base in listing.logless.keys() {
        remove_segment(dir, *base)?;
    }
    Ok(listing)
}

/// Lists a partition directory without changing it.
fn read_listing(dir: &Path) -> Result<Listing, LogError> {
    let mut listing = Listing::default();
    for entry in std::fs::read_dir(dir).map_err(io_at(dir))? {
        let entry = entry.map_err(io_at(dir))?;
        let name = entry.file_name();
        listing.has_spare |= name == SPARE;
        listing.has_journaled |= name == JOURNALED;
        listing.has_compaction_file |= name == COMPACTION;
        listing.has_stale_copy |= name == STALE_COPY;
        let Some(name) = name.to_str() else { continue };
        if name.split_once('.').is_some_and(|(_, suffix)| suffix == SWAP_ENDING) {
            return Err(LogError::Malformed { path: entry.path(), what: SWAP_LEFT });
        }

        if is_leftover(name) {
            listing.leftovers.push(entry.path());
        } else if let Some((base, suffix)) = files::of_segment(name) {
            listing.add_file(base, suffix, &entry)?;
        }
    }

    listing.logless = listing
        .segments
        .extract_if(.., |base, _| !FileKind::Log.path(dir, *base).exists())
        .collect();
    Ok(listing)
}

/// Returns whether a file is a temporary or deleted version of one of the log's own files.
fn is_leftover(name: &str) -> bool {
    let suffixes = [".deleted", ".tmp", ".cleaned"];
    let Some(original) = suffixes.iter().find_map(|suffix| name.strip_suffix(suffix)) else {
        return false;
    };
    files::of_segment(name).is_some()
        || [PARTITION_METADATA, LEADER_EPOCHS, MANIFEST, COMPACTION, JOURNALED].contains(&original)
}

fn file_len(entry: &DirEntry) -> Result<u64, LogError> {
    // `fs::metadata` follows symlinks, unlike `DirEntry::metadata`.
    let metadata = std::fs::metadata(entry.path()).map_err(io_at(entry.path()))?;
    Ok(metadata.len())
}

/// Returns the offsets of all files of one kind in a partition directory.
pub(in crate::broker::log) fn files_of(
    kind: FileKind,
    dir: &Path,
) -> Result<Vec<Offset>, LogError> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(io_at(dir))? {
        let name = entry.map_err(io_at(dir))?.file_name();
        if let Some((base, suffix)) = name.to_str().and_then(files::of_segment)
            && suffix == kind.suffix()
        {
            found.push(base);
        }
    }
    Ok(found)
}

/// Returns the offset that a batch after a gap must stay below, in the segment at `base`.
///
/// This is the next segment's base offset. If a compaction may have been interrupted, it is that of
/// the first segment that cannot have been merged into this one. Returns `None` if no non-empty
/// segment follows, or if the directory cannot be read. Changes no files.
pub fn gaps_end(dir: &Path, base: Offset) -> Option<Offset> {
    read_listing(dir).ok()?.gaps_end(dir, base)
}

/// Durably removes the `.gapless` marker, which promises that the log has no gaps. With it,
/// recovery after a power loss would truncate the log at a gap.
pub fn allow_gaps(dir: &Path) -> Result<(), LogError> {
    for from in files_of(FileKind::Gapless, dir)? {
        FileOp::Remove(FileKind::Gapless.path(dir, from)).apply()?;
    }
    sync_dir(dir).map_err(io_at(dir))
}

/// Returns whether a closed segment has both indexes. Timestamp lookups skip a segment with an
/// empty time index, so that is valid only if its records have no timestamps.
fn has_indexes(dir: &Path, base: Offset, lens: &FileLens) -> bool {
    if lens.log == 0 {
        return true;
    }
    if !lens.has_index || !lens.has_timeindex {
        return false;
    }
    if lens.timeindex > 0 {
        return true;
    }
    let Ok(file) = LogFile::open(&FileKind::Log.path(dir, base)) else { return false };
    let first = first_header(&file);
    matches!(first, Ok(Some(first)) if first.max_timestamp < 0)
}

/// Reads a segment's first batch header, if it is valid.
pub(super) fn first_header(file: &LogFile) -> io::Result<Option<BatchHeader>> {
    let mut first = [0; HEADER_LEN];
    let first_len = file.read_some_at(0, &mut first)?;
    Ok(BatchHeader::read(first.get(..first_len).unwrap_or(&[])).ok())
}
