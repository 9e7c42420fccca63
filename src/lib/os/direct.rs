//! Memory for writes that bypass the page cache.

use std::ops::{Deref, DerefMut};

/// The alignment of the position, length and memory of such a write. It is the physical sector size
/// of common disks, so the disk writes no byte around it again.
pub(crate) const BLOCK_BYTES: usize = 4096;

/// A growing buffer that starts at a multiple of [`BLOCK_BYTES`].
#[derive(Debug, Default)]
pub(crate) struct AlignedBuffer {
    storage: Vec<u8>,
    start: usize,
    len: usize,
}

impl AlignedBuffer {
    pub(crate) fn zeroed(len: usize) -> AlignedBuffer {
        let storage = vec![0; len + BLOCK_BYTES];
        let address = storage.as_ptr().addr();
        AlignedBuffer { start: address.next_multiple_of(BLOCK_BYTES) - address, storage, len }
    }

    /// Adds `len` bytes and returns them. They may have earlier contents, which saves zeroing what
    /// the caller overwrites.
    pub(crate) fn extend_by(&mut self, len: usize) -> &mut [u8] {
        let from = self.len;
        if self.start + from + len > self.storage.len() {
            let mut grown = AlignedBuffer::zeroed(2 * (from + len));
            grown[..from].copy_from_slice(self);
            *self = grown;
        }
        self.len = from + len;
        &mut self[from..]
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.extend_by(bytes.len()).copy_from_slice(bytes);
    }

    pub(crate) fn truncate(&mut self, len: usize) {
        self.len = self.len.min(len);
    }
}

impl Deref for AlignedBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.storage[self.start..self.start + self.len]
    }
}

impl DerefMut for AlignedBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.storage[self.start..self.start + self.len]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::LogFile;

    #[test]
    fn buffer_can_be_written_past_the_page_cache_after_it_has_grown() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        let file = LogFile::open_direct(&path).expect("opens");
        let expected: Vec<u8> = (0..64 * BLOCK_BYTES).map(|i| (i % 251) as u8).collect();
        let mut buffer = AlignedBuffer::default();
        for part in expected.chunks(1000) {
            buffer.push(part);
            assert_eq!(buffer.as_ptr().addr() % BLOCK_BYTES, 0);
        }
        file.write_at(0, &buffer).expect("writes");
        assert!(std::fs::read(path).expect("reads") == expected);
    }
}
