//! Reads the batches of a segment file in chunks, for recovery, compaction, scrubbing and repair.
//!
//! It uses `pread`, so a bad sector is an error. With a mapping it would raise SIGBUS.

use std::io;

use crate::os::LogFile;
use crate::protocol::records::{BatchHeader, BatchView, HEADER_LEN, RecordError};

/// The size of one read, unless a batch is larger.
const CHUNK_BYTES: usize = 1 << 20;
/// The magic byte of a record batch. `MAGIC_AT` is its position in the header.
const MAGIC: u8 = 2;
const MAGIC_AT: u64 = 16;

/// A buffered reader for the first `bytes_len` bytes of a segment file.
pub(in crate::broker::log) struct BatchReader<'a> {
    file: &'a LogFile,
    bytes_len: u64,
    chunk: Vec<u8>,
    chunk_at: u64,
}

impl<'a> BatchReader<'a> {
    /// The first `bytes_len` bytes must not change while the reader exists.
    pub(in crate::broker::log) fn new(file: &'a LogFile, bytes_len: u64) -> BatchReader<'a> {
        BatchReader { file, bytes_len, chunk: Vec::new(), chunk_at: 0 }
    }

    /// Parses the batch at `position` without checking its CRC. The outer error is an I/O error,
    /// and the inner one an invalid batch.
    pub(in crate::broker::log) fn batch_at(
        &mut self,
        position: u64,
    ) -> io::Result<Result<BatchView<'_>, RecordError>> {
        let header = BatchHeader::read(self.bytes_at(position, HEADER_LEN)?);
        let bytes_len = header.map_or(HEADER_LEN, |header| header.total_len());
        Ok(BatchView::first(self.bytes_at(position, bytes_len)?))
    }

    /// Returns the next position after `position` at which a batch could start, judging only by the
    /// magic byte.
    pub(in crate::broker::log) fn next_possible_batch(
        &mut self,
        position: u64,
    ) -> io::Result<Option<u64>> {
        let mut from = position + 1;
        loop {
            let bytes = self.bytes_at(from + MAGIC_AT, 1)?;
            match memchr::memchr(MAGIC, bytes) {
                Some(at) => return Ok(Some(from + at as u64)),
                None if bytes.is_empty() => return Ok(None),
                None => from += bytes.len() as u64,
            }
        }
    }

    /// Returns at least `bytes_len` bytes from `position`, or fewer if the file ends before that.
    fn bytes_at(&mut self, position: u64, bytes_len: usize) -> io::Result<&[u8]> {
        let left =
            usize::try_from(self.bytes_len.saturating_sub(position)).map_err(io::Error::other)?;
        let at = position.checked_sub(self.chunk_at).and_then(|at| usize::try_from(at).ok());
        let buffered = at.and_then(|at| self.chunk.len().checked_sub(at));
        // A corrupt length field must not cause a read of the rest of the file.
        if bytes_len <= left && buffered.is_none_or(|buffered| buffered < bytes_len) {
            let wanted = left.min(bytes_len.max(CHUNK_BYTES));
            // `resize` would write the zeros one by one in a debug build.
            if self.chunk.len() < wanted {
                self.chunk = vec![0; wanted];
            }
            self.chunk.truncate(wanted);
            self.chunk_at = position;
            if self.file.read_at(position, &mut self.chunk).is_err() {
                // The bad sector may be after the bytes that are needed.
                self.chunk.truncate(bytes_len);
                if let Err(error) = self.file.read_at(position, &mut self.chunk) {
                    self.chunk.clear();
                    return Err(error);
                }
            }
        }
        let at = position.checked_sub(self.chunk_at).and_then(|at| usize::try_from(at).ok());
        Ok(at.and_then(|at| self.chunk.get(at..)).unwrap_or(&[]))
    }
}
