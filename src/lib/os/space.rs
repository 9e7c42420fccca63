//! Disk space that a file gets before it is written. Must never know what for.
//!
//! Whoever takes space or gives it back waits for a busy disk, up to a second: the file system reads its tables, and has the disk discard what
//! is free. A page whose place is known costs no such wait, and a quarter less to write.

use std::io;
use std::os::fd::AsFd as _;

use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::statvfs::fstatvfs;

use super::{DiskSpace, LogFile};

/// The part of the free disk space that one file may have beforehand: others write there too.
const SPARED_PARTS: u64 = 8;

/// How long a file is when it is full, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct FullLen {
    /// What it is expected to reach.
    pub bytes_min: u64,
    /// What it never passes.
    pub bytes_max: u64,
}

impl LogFile {
    /// Allocates all that the file will need from `from` on, and returns whether it has that now. It becomes `bytes_min` long, and the rest of
    /// its space lies behind its end: so there is neither a tail to cut nor a block to find when it is full. Does nothing where that is much of
    /// what the disk has left, or where the file system copies on write.
    pub fn allocate_whole(&self, from: u64, full: FullLen) -> bool {
        let bytes_usable = fstatvfs(&self.file).map_or(0, |stat| DiskSpace::of(&stat).bytes_usable);
        let end = full.bytes_min.max(from);
        full.bytes_max.saturating_sub(from) <= bytes_usable / SPARED_PARTS
            && !self.is_copied_on_write()
            && self.allocate(FallocateFlags::empty(), from..end).is_ok()
            && self.allocate(FallocateFlags::FALLOC_FL_KEEP_SIZE, end..full.bytes_max).is_ok()
    }

    pub(super) fn allocate(&self, how: FallocateFlags, range: std::ops::Range<u64>) -> io::Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        let signed = |n: u64| i64::try_from(n).map_err(io::Error::other);
        Ok(fallocate(self.file.as_fd(), how, signed(range.start)?, signed(range.end - range.start)?)?)
    }
}
