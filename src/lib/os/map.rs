//! A read-only mapping of a file that may still grow.
#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use memmap2::{Mmap, MmapOptions};
use nix::libc::mincore;

use super::PAGE_BYTES;
use super::budget::{BudgetGuard, MAPPINGS};

/// A mapping of a file's first `capacity` bytes. It may extend past the end of the file, so
/// appended bytes are readable without remapping.
#[derive(Debug)]
pub struct ReadMap {
    map: Mmap,
    has_faulted: AtomicBool,
    _counted: BudgetGuard,
}

impl ReadMap {
    /// Maps `capacity` bytes of the file at `path`, and at least one.
    pub fn open(path: &Path, capacity: usize) -> io::Result<ReadMap> {
        let file = File::open(path)?;
        // SAFETY: only index files are read through a mapping. The data directory is locked, so
        // only this process writes them. It only appends, and drops the mapping before it
        // truncates. Bytes past the end of the file are never accessed, because callers stay within
        // the length that they know to be written.
        let map = unsafe { MmapOptions::new().len(capacity.max(1)).map(&file)? };
        Ok(ReadMap { map, has_faulted: AtomicBool::new(false), _counted: MAPPINGS.hold() })
    }

    /// Loads a file into the page cache. Blocks on the disk. It uses a mapping because ZFS serves
    /// plain reads from a separate cache.
    pub(super) fn load(path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        // SAFETY: the mapping is never accessed, so concurrent changes to the file do not matter.
        unsafe { MmapOptions::new().populate().map(&file) }.map(drop)
    }

    /// Returns the length of the mapping.
    pub fn capacity(&self) -> usize {
        self.map.len()
    }

    /// Returns whether the first `bytes_len` bytes are in the page cache, or `true` if the system
    /// cannot tell.
    pub fn is_in_memory(&self, bytes_len: usize) -> bool {
        let bytes_len = bytes_len.min(self.map.len());
        let mut pages = vec![1u8; bytes_len.div_ceil(PAGE_BYTES)];
        // SAFETY: the range is within the mapping, which is page-aligned. `mincore` writes one byte
        // per page, and no page is smaller than `PAGE_BYTES`.
        let done = unsafe {
            mincore(self.map.as_ptr().cast_mut().cast(), bytes_len, pages.as_mut_ptr().cast())
        };
        done != 0 || pages.iter().all(|page| page & 1 == 1)
    }

    /// Copies the `i`th entry of `N` bytes. Returns `None` from the moment the file turns out to be
    /// truncated or unreadable.
    pub(crate) fn entry<const N: usize>(&self, i: usize) -> Option<[u8; N]> {
        let mapped = self.map.as_chunks::<N>().0.get(i)?;
        let mut entry = [0; N];
        // SAFETY: the pointer comes from a reference. The read is volatile so that it stays inside
        // the guard.
        let is_backed = super::sigbus::guarded(mapped.as_ptr_range(), || {
            entry = unsafe { std::ptr::read_volatile(mapped) }
        });
        if !is_backed {
            self.has_faulted.store(true, Ordering::Relaxed);
        }
        (!self.has_faulted.load(Ordering::Relaxed)).then_some(entry)
    }
}
