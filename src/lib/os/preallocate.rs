//! Preallocates disk space for a file.
//!
//! Allocating or freeing space can block for a second on a busy disk, while the file system reads
//! its tables and discards free blocks. Writing to preallocated space avoids that wait and is a
//! quarter cheaper.

use std::io;

use nix::sys::statvfs::fstatvfs;

use super::sys::{self, FileLength};
use super::{DiskSpace, LogFile};

/// One file may preallocate at most 1/8 of the free space, because other files need it too.
const FREE_SPACE_DIVISOR: u64 = 8;

/// The size range of a file when it is full, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct FullLen {
    /// The size that it is expected to reach.
    pub bytes_min: u64,
    /// The size that it never exceeds.
    pub bytes_max: u64,
}

impl LogFile {
    /// Allocates all space that the file will need from position `from` on, and returns whether
    /// that succeeded.
    ///
    /// The file's length becomes `bytes_min`, and the rest is allocated past its end. A full file
    /// then needs neither truncation nor allocation. Does nothing if free space is low or the file
    /// system is copy-on-write.
    pub fn allocate_whole(&self, from: u64, full: FullLen) -> bool {
        let bytes_usable = fstatvfs(&self.file).map_or(0, |stat| DiskSpace::of(&stat).bytes_usable);
        let end = full.bytes_min.max(from);
        let has_space = full.bytes_max.saturating_sub(from) <= bytes_usable / FREE_SPACE_DIVISOR;
        if !has_space || sys::is_copied_on_write(&self.file) {
            return false;
        }
        if self.allocate(FileLength::Extend, from..end).is_err() {
            return false;
        }
        self.allocate(FileLength::Keep, end..full.bytes_max).is_ok()
    }

    pub(super) fn allocate(
        &self,
        length: FileLength,
        range: std::ops::Range<u64>,
    ) -> io::Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        sys::allocate(&self.file, range, length)
    }
}
