//! A read-only view of a file that may still grow. Must never know what the bytes mean.
#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use memmap2::{Mmap, MmapOptions};
use nix::libc::mincore;

use super::PAGE_BYTES;
use super::scarce::{Held, MAPPINGS};

/// The first `capacity` bytes of a file, mapped before they exist: those that were written can be read without a call.
#[derive(Debug)]
pub struct ReadMap {
    map: Mmap,
    has_faulted: AtomicBool,
    _counted: Held,
}

impl ReadMap {
    /// Maps up to `capacity` bytes of the file at `path`, 1 at least.
    pub fn open(path: &Path, capacity: usize) -> io::Result<ReadMap> {
        let file = File::open(path)?;
        // SAFETY: the files whose maps are read are indexes. Only this process writes them (the folder is locked),
        // only by appending, and it never shortens them while a map exists: their owner drops the map before it cuts. Bytes past the
        // end of the file are never touched, because `written` takes the length that the owner knows to be in the file.
        let map = unsafe { MmapOptions::new().len(capacity.max(1)).map(&file)? };
        Ok(ReadMap { map, has_faulted: AtomicBool::new(false), _counted: MAPPINGS.hold() })
    }

    /// Brings the file at `path` to where maps of it find it, and blocks while the disk reads. To read it would not do: ZFS has another cache
    /// for that.
    pub(super) fn load(path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        // SAFETY: no byte of this map is looked at, so it does not matter who changes or shortens the file meanwhile.
        unsafe { MmapOptions::new().populate().map(&file) }.map(drop)
    }

    /// How many bytes it can ever show.
    pub fn capacity(&self) -> usize {
        self.map.len()
    }

    /// Whether the first `bytes_len` bytes lie in the page cache. Where the system does not say, they count as there.
    pub fn is_in_memory(&self, bytes_len: usize) -> bool {
        let bytes_len = bytes_len.min(self.map.len());
        let mut pages = vec![1u8; bytes_len.div_ceil(PAGE_BYTES)];
        // SAFETY: the range lies in the map, which begins with a page. The call writes one byte for each page, and no page is smaller than
        // `PAGE_BYTES`.
        let done = unsafe { mincore(self.map.as_ptr().cast_mut().cast(), bytes_len, pages.as_mut_ptr()) };
        done != 0 || pages.iter().all(|page| page & 1 == 1)
    }

    /// Copies the `i`th entry of `N` bytes. Returns `None` from the moment the file turns out to be truncated or unreadable.
    pub(crate) fn entry<const N: usize>(&self, i: usize) -> Option<[u8; N]> {
        let (mapped, mut entry) = (self.map.as_chunks::<N>().0.get(i)?, [0; N]);
        // SAFETY: the pointer comes from a reference. The read is volatile so that it stays inside the guard.
        if !super::sigbus::guarded(mapped.as_ptr_range(), || entry = unsafe { std::ptr::read_volatile(mapped) }) {
            self.has_faulted.store(true, Ordering::Relaxed);
        }
        (!self.has_faulted.load(Ordering::Relaxed)).then_some(entry)
    }

    /// The first `bytes_len` bytes, all of which the caller has seen written to the file. Fewer where the map is smaller.
    pub fn written(&self, bytes_len: usize) -> &[u8] {
        &self.map[..bytes_len.min(self.map.len())]
    }
}
