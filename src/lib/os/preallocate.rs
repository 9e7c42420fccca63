//! Preallocates disk space for a file, within limits that leave the other files theirs.
//!
//! Allocating or freeing space can block for a second on a busy disk, while the file system reads
//! its tables and discards free blocks. Writing to preallocated space avoids that wait and is a
//! quarter cheaper.

use std::io;
use std::ops::Range;
use std::path::Path;

use nix::sys::statvfs::fstatvfs;

use super::sys::{self, FileLength};
use super::{DiskSpace, LogFile, disk_space};

/// Any file may preallocate one part in this many of the free space.
const FREE_PARTS: u64 = 256;
/// Beyond [`AMPLE_BYTES`], it may take one part in this many.
const AMPLE_PARTS: u64 = 8;
/// Free space that no writer uses up before the files have freed their excess, once a second. That
/// also protects the writes of other processes.
const AMPLE_BYTES: u64 = 4 << 30;

/// The size range of a file when it is full, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct FullLen {
    /// The size that it is expected to reach.
    pub bytes_min: u64,
    /// The size that it never exceeds.
    pub bytes_max: u64,
}

/// Returns whether a file in `dir` with this many preallocated bytes must free them, because the
/// disk has filled since.
pub fn is_excessive(dir: &Path, preallocated_bytes: u64) -> bool {
    // Twice the limit, so that an allocation does not make itself excessive.
    let is_exceeded = |space: DiskSpace| preallocated_bytes / 2 > ahead_bytes_max(space);
    preallocated_bytes > 0 && disk_space(dir).is_ok_and(is_exceeded)
}

/// Returns how many bytes one file may allocate ahead of its data.
fn ahead_bytes_max(space: DiskSpace) -> u64 {
    let free = space.bytes_usable;
    (free / FREE_PARTS).max(free.saturating_sub(AMPLE_BYTES) / AMPLE_PARTS)
}

impl LogFile {
    /// Allocates up to `bytes_len` bytes from position `from` on, and returns the end position. It
    /// takes less if free space is low, and nothing if the file system is copy-on-write.
    ///
    /// The file's length stops at `full.bytes_min`, and the rest is allocated past its end. A full
    /// file then needs neither truncation nor allocation.
    pub fn preallocate(&self, from: u64, bytes_len: u64, full: FullLen) -> u64 {
        if sys::is_copied_on_write(&self.file) {
            return from;
        }
        let end = (from + bytes_len.min(self.ahead_bytes_max())).min(full.bytes_max).max(from);
        let file_len = full.bytes_min.clamp(from, end);
        let mut allocated = self.allocate(FileLength::Extend, from..file_len);
        if allocated.is_ok() {
            allocated = self.allocate(FileLength::Keep, file_len..end);
        }
        if allocated.is_ok() { end } else { from }
    }

    /// Returns how many bytes this file may allocate ahead of its data.
    pub(super) fn ahead_bytes_max(&self) -> u64 {
        // A file system that reports no size is assumed to have space.
        let space = fstatvfs(&self.file).ok().map(|stat| DiskSpace::of(&stat));
        space.filter(|space| space.bytes_total > 0).map_or(u64::MAX, ahead_bytes_max)
    }

    /// Allocates space past the end of the file without changing its length. The next
    /// [`LogFile::set_bytes_len`] frees it.
    pub fn allocate_past_end(&self, range: Range<u64>) -> io::Result<()> {
        self.allocate(FileLength::Keep, range)
    }

    pub(super) fn allocate(&self, length: FileLength, range: Range<u64>) -> io::Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        sys::allocate(&self.file, range, length)
    }
}
