//! The batches of a segment, read in pieces: at the start, and by a compaction. A disk that cannot read is an error here; who reads through a map
//! is ended by it. Must never know which segment it is.

use std::io;

use crate::os::LogFile;
use crate::wire::records::{BatchHeader, BatchView, HEADER_LEN, RecordError};

/// How much is read at once; a batch may be larger.
const PIECE_BYTES: usize = 1 << 20;
/// The magic byte of a batch, and where in it that is.
const MAGIC: u8 = 2;
const MAGIC_AT: u64 = 16;

/// The first bytes of a file of batches, and the piece of them that was read last.
pub(super) struct Pieces<'a> {
    file: &'a LogFile,
    bytes_len: u64,
    piece: Vec<u8>,
    piece_at: u64,
}

impl<'a> Pieces<'a> {
    /// Nobody writes the first `bytes_len` bytes any more.
    pub(super) fn new(file: &'a LogFile, bytes_len: u64) -> Pieces<'a> {
        Pieces { file, bytes_len, piece: Vec::new(), piece_at: 0 }
    }

    /// The batch at `position`, or why there is none.
    pub(super) fn batch_at(&mut self, position: u64) -> io::Result<Result<BatchView<'_>, RecordError>> {
        let header = BatchHeader::read(self.bytes_at(position, HEADER_LEN)?);
        let bytes_len = header.map_or(HEADER_LEN, |header| header.total_len());
        Ok(BatchView::first(self.bytes_at(position, bytes_len)?))
    }

    /// The first place behind `position` at which a batch could begin, going by its magic byte alone.
    pub(super) fn next_possible_batch(&mut self, position: u64) -> io::Result<Option<u64>> {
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

    /// What stands at `position`: `bytes_len` bytes at least, unless there are not so many.
    fn bytes_at(&mut self, position: u64, bytes_len: usize) -> io::Result<&[u8]> {
        let left = usize::try_from(self.bytes_len.saturating_sub(position)).map_err(io::Error::other)?;
        let at = position.checked_sub(self.piece_at).and_then(|at| usize::try_from(at).ok());
        let held = at.and_then(|at| self.piece.len().checked_sub(at));
        // A length that is damage is no reason to read all that is left.
        if bytes_len <= left && held.is_none_or(|held| held < bytes_len) {
            self.piece.resize(left.min(bytes_len.max(PIECE_BYTES)), 0);
            self.piece_at = position;
            if self.file.read_at(position, &mut self.piece).is_err() {
                // The bad sector may lie behind the bytes that are needed.
                self.piece.truncate(bytes_len);
                self.file.read_at(position, &mut self.piece).inspect_err(|_| self.piece.clear())?;
            }
        }
        let at = position.checked_sub(self.piece_at).and_then(|at| usize::try_from(at).ok());
        Ok(at.and_then(|at| self.piece.get(at..)).unwrap_or(&[]))
    }
}
