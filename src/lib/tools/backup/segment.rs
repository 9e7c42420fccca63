//! Writes and reads the files that hold record batches.
//!
//! A file is open only during a call, so the number of partitions is not limited by descriptors.

use std::fs::File;
use std::io::{IoSlice, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use crc_fast::Digest;

use super::directory::{append_to, check_size, checksum_text, damaged, file_error, new_digest};
use super::format::{SavedFile, offset};
use crate::client::Fetched;
use crate::os::is_unsupported;
use crate::os::sys::start_write_back;
use crate::protocol::records::{BatchHeader, BatchView, RecordError, split_batches};
use crate::tools::ToolError;
use crate::types::Offset;

/// A read returns the batches in this many bytes, or one larger batch.
const READ_BYTES: u64 = 1 << 20;

/// A file that is not committed yet.
pub(super) struct SegmentWriter {
    pub saved: SavedFile,
    path: PathBuf,
    digest: Digest,
}

/// Reads a committed file from its start, and fails at its end unless it is intact.
pub(super) struct SegmentReader<'a> {
    saved: &'a SavedFile,
    path: PathBuf,
    from: Offset,
    position: u64,
    digest: Digest,
}

impl SegmentWriter {
    /// `saved` describes the empty file.
    pub fn new(saved: SavedFile, path: PathBuf) -> SegmentWriter {
        SegmentWriter { saved, path, digest: new_digest() }
    }

    pub fn append(&mut self, batches: &[BatchView<'_>]) -> Result<(), ToolError> {
        let position = self.saved.bytes_len;
        for batch in batches {
            self.digest.update(batch.bytes());
            self.saved.bytes_len += batch.bytes().len() as u64;
            self.saved.records_count += u64::from(batch.header().records_count.unsigned_abs());
        }
        let mut slices = Vec::from_iter(batches.iter().map(|batch| IoSlice::new(batch.bytes())));
        let mut write = || {
            let mut file = append_to(&self.path)?;
            let mut rest = slices.as_mut_slice();
            while !rest.is_empty() {
                let written = file.write_vectored(rest)?;
                IoSlice::advance_slices(&mut rest, written);
            }
            // The disk works while the next records arrive.
            match start_write_back(&file, position, self.saved.bytes_len - position) {
                Err(error) if is_unsupported(&error) => Ok(()),
                started => started,
            }
        };
        write().map_err(file_error("write", &self.path))
    }

    /// Returns the description of the file, and its present path.
    pub fn finish(self) -> (SavedFile, PathBuf) {
        (SavedFile { checksum: checksum_text(&self.digest), ..self.saved }, self.path)
    }
}

impl<'a> SegmentReader<'a> {
    /// The records before `from` are hidden.
    pub fn new(root: &Path, saved: &'a SavedFile, from: Offset) -> SegmentReader<'a> {
        let path = root.join(saved.path());
        let from = from.max(offset(saved.start));
        SegmentReader { saved, path, from, position: 0, digest: new_digest() }
    }

    /// Returns the next batches, as if they had been fetched.
    pub fn next(&mut self) -> Result<Option<Fetched>, ToolError> {
        if self.position == self.saved.bytes_len {
            let is_intact = checksum_text(&self.digest) == self.saved.checksum;
            return if is_intact { Ok(None) } else { Err(self.damaged("a wrong checksum")) };
        }
        let mut bytes = self.read(READ_BYTES)?;
        let first = BatchHeader::read(&bytes).map_err(|error| self.invalid(error))?;
        if first.total_len() > bytes.len() {
            bytes = self.read(first.total_len() as u64)?;
        }

        let mut bytes_len = 0;
        let mut next = 0;
        for batch in split_batches(&bytes) {
            let batch = batch.map_err(|error| self.invalid(error))?;
            batch.check_crc().map_err(|error| self.invalid(error))?;
            bytes_len += batch.bytes().len();
            next = batch.header().last_offset().saturating_add(1);
        }
        if bytes_len == 0 {
            return Err(self.invalid(RecordError::Truncated));
        }
        bytes.truncate(bytes_len);
        self.digest.update(&bytes);
        self.position += bytes_len as u64;
        let tp = self.saved.topic.tp(self.saved.partition);
        Ok(Some(Fetched::of_batches(tp, bytes.into(), self.from..offset(next).max(self.from))))
    }

    fn read(&self, bytes_max: u64) -> Result<Vec<u8>, ToolError> {
        let expected = self.saved.bytes_len;
        let mut file = File::open(&self.path).map_err(file_error("read", &self.path))?;
        check_size(&self.path, expected)?;
        let bytes_len = bytes_max.min(expected - self.position);
        let mut bytes = Vec::with_capacity(usize::try_from(bytes_len).unwrap_or_default());
        file.seek(SeekFrom::Start(self.position))
            .and_then(|_| file.take(bytes_len).read_to_end(&mut bytes))
            .map_err(file_error("read", &self.path))?;
        Ok(bytes)
    }

    fn invalid(&self, error: RecordError) -> ToolError {
        self.damaged(&format!("an invalid batch after byte {}: {error}", self.position))
    }

    fn damaged(&self, what: &str) -> ToolError {
        damaged(&self.path, &format!("has {what}"))
    }
}
