//! Iterates over the batch headers of a segment without reading the records.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::{BatchEntry, BatchLocation, Segment};
use crate::broker::log::{ReadError, ReadFrom};
use crate::os::{FileSlice, LogFile, Uncached};
use crate::protocol::records::{BatchHeader, HEADER_LEN, RecordError};
use crate::types::Offset;

/// Iterates over the batch headers of a segment. It reads a page at a time, or only the header if
/// batches are larger than a page.
pub(in crate::broker::log) struct BatchHeaders<'a> {
    segment: &'a Segment,
    file: Arc<LogFile>,
    source: ReadFrom,
    position: u64,
    end: u64,
    chunk: Vec<u8>,
    chunk_at: u64,
    /// The expected size of the next batch, which is the size of the last one.
    batch_bytes: u64,
}

const CHUNK_BYTES: usize = 4096;

/// How much to load if a header is not in the page cache. The following headers are needed next.
const LOADED_BYTES: usize = 64 << 10;

impl Segment {
    /// Iterates over the batch headers from `position` on.
    pub(in crate::broker::log) fn headers<'a>(
        &'a self,
        position: u64,
        dir: &Path,
    ) -> io::Result<BatchHeaders<'a>> {
        Ok(BatchHeaders {
            segment: self,
            file: self.file_uncached(dir)?,
            source: ReadFrom::Disk,
            position,
            end: self.bytes_len,
            chunk: Vec::new(),
            chunk_at: 0,
            batch_bytes: 0,
        })
    }
}

impl BatchHeaders<'_> {
    pub(in crate::broker::log) fn read_from(self, source: ReadFrom) -> Self {
        BatchHeaders { source, ..self }
    }

    /// Stops at position `end`.
    pub(in crate::broker::log) fn up_to(self, end: u64) -> Self {
        BatchHeaders { end, ..self }
    }

    /// Finds the first batch that contains `offset` or a later offset.
    pub(super) fn first_reaching(self, offset: Offset) -> Result<Option<BatchLocation>, ReadError> {
        for entry in self {
            let entry = entry?;
            if entry.header.last_offset() >= offset.get() {
                return Ok(entry.location());
            }
        }
        Ok(None)
    }

    /// Sets the expected batch size to that of `found`.
    pub(in crate::broker::log) fn expecting_size_of(self, found: &BatchLocation) -> Self {
        BatchHeaders { batch_bytes: found.end - found.position, ..self }
    }

    fn header(&mut self) -> Result<BatchHeader, ReadError> {
        let offset_in = |iter: &Self| {
            iter.position.checked_sub(iter.chunk_at).and_then(|at| usize::try_from(at).ok())
        };
        let held =
            |iter: &Self| offset_in(iter).is_some_and(|at| at + HEADER_LEN <= iter.chunk.len());
        if !held(self) {
            let left = usize::try_from(self.end - self.position).map_err(io::Error::other)?;
            let wanted =
                if self.batch_bytes < CHUNK_BYTES as u64 { CHUNK_BYTES } else { HEADER_LEN };
            self.chunk.resize(left.min(wanted), 0);
            self.chunk_at = self.position;
            if self.source == ReadFrom::Disk {
                self.file.read_at(self.position, &mut self.chunk)?;
            } else if !self.file.read_cached_at(self.position, &mut self.chunk)? {
                let file = Arc::clone(&self.file);
                let bytes_len = left.min(LOADED_BYTES);
                return Err(ReadError::OnDisk(Uncached::Slice(FileSlice {
                    file,
                    position: self.position,
                    bytes_len,
                    lease: None,
                })));
            }
        }

        let at = offset_in(self).unwrap_or(0);
        let damaged = |source| ReadError::Damaged {
            segment: self.segment.base,
            position: self.position,
            source,
        };
        let header = BatchHeader::read(self.chunk.get(at..).unwrap_or(&[])).map_err(damaged)?;
        if self.position + header.total_len() as u64 > self.end {
            return Err(damaged(RecordError::Truncated));
        }
        Ok(header)
    }
}

impl Iterator for BatchHeaders<'_> {
    type Item = Result<BatchEntry, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.position >= self.end {
            return None;
        }
        let position = self.position;
        Some(match self.header() {
            Ok(header) => {
                let entry = BatchEntry { position, header };
                self.position = entry.end();
                self.batch_bytes = entry.end() - position;
                Ok(entry)
            }
            Err(error) => {
                match &error {
                    ReadError::Damaged { .. } => self.segment.health.suspect(),
                    ReadError::Io(error) => self.segment.health.suspect_after(error),
                    ReadError::OnDisk(_) | ReadError::OutOfRange { .. } => (),
                }
                self.position = self.end;
                Err(error)
            }
        })
    }
}
