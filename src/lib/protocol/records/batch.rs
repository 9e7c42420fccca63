//! Borrowed views of record batches, and an iterator over consecutive batches.

use std::borrow::Cow;

use super::header::crc_of;
use super::skim::{Skimmed, skim};
use super::{
    BatchHeader, Compression, HEADER_LEN, Record, RecordError, RecordIter, TimestampType,
    decompress,
};

/// A complete batch in a borrowed buffer.
#[derive(Clone, Copy, Debug)]
pub struct BatchView<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
}

impl<'a> BatchView<'a> {
    /// Returns the batch at the start of `bytes`, ignoring what follows it. Does not verify the
    /// checksum.
    pub fn first(bytes: &'a [u8]) -> Result<BatchView<'a>, RecordError> {
        let header = BatchHeader::read(bytes)?;
        let bytes = bytes.get(..header.total_len()).ok_or(RecordError::Truncated)?;
        Ok(BatchView { header, bytes })
    }

    /// Returns the header.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the entire batch, including the header.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Returns the bytes after the header, which may be compressed.
    pub fn payload(&self) -> &'a [u8] {
        self.bytes.get(HEADER_LEN..).unwrap_or(&[])
    }

    /// Verifies the checksum.
    pub fn check_crc(&self) -> Result<(), RecordError> {
        let computed = crc_of(self.bytes);
        if computed == self.header.crc {
            Ok(())
        } else {
            Err(RecordError::BadCrc { stored: self.header.crc, computed })
        }
    }

    /// Decompresses the records, or borrows them if the batch is not compressed.
    ///
    /// Decompressed output is limited to `bytes_max`, and to
    /// `limits::UNCOMPRESSED_BYTES_MAX`.
    pub fn decompress(&self, bytes_max: usize) -> Result<DecompressedBatch<'a>, RecordError> {
        let bytes = match self.header.attributes.compression()? {
            Compression::None => Cow::Borrowed(self.payload()),
            codec @ (Compression::Gzip
            | Compression::Snappy
            | Compression::Lz4
            | Compression::Zstd) => Cow::Owned(decompress(codec, self.payload(), bytes_max)?),
        };
        Ok(DecompressedBatch { header: self.header, bytes })
    }
}

/// The uncompressed records of one batch.
#[derive(Clone, Debug)]
pub struct DecompressedBatch<'a> {
    header: BatchHeader,
    bytes: Cow<'a, [u8]>,
}

impl DecompressedBatch<'_> {
    /// Returns the batch's header.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the encoded records.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Iterates over the records. A malformed record, or bytes after the last one, ends the
    /// iteration with an error.
    pub fn records(&self) -> RecordIter<'_> {
        RecordIter::new(&self.bytes, self.header.records_count)
    }

    /// Validates and summarizes the records in about a third of the time that iterating takes.
    ///
    /// `None` is inconclusive, so fall back to [`DecompressedBatch::records`]. It means that a
    /// record is malformed, that the offset deltas do not count up from 0, or that a length or
    /// delta is beyond ±2²⁰.
    pub fn skim(&self) -> Option<Skimmed> {
        skim(&self.bytes, self.header.records_count)
    }

    /// Returns the absolute offset of a record of this batch.
    pub fn offset_of(&self, record: &Record<'_>) -> i64 {
        self.header.base_offset.wrapping_add(i64::from(record.offset_delta))
    }

    /// Returns the timestamp of a record of this batch, or -1 if it has none.
    pub fn timestamp_of(&self, record: &Record<'_>) -> i64 {
        match self.header.attributes.timestamp_type() {
            TimestampType::CreateTime => {
                self.header.base_timestamp.wrapping_add(record.timestamp_delta)
            }
            TimestampType::LogAppendTime => self.header.max_timestamp,
        }
    }
}

/// Iterates over the consecutive batches in `blob`. A partial batch at the end, which a fetch
/// response may contain, is not an error.
pub fn split_batches(blob: &[u8]) -> Batches<'_> {
    Batches { rest: blob, failed: false }
}

/// See [`split_batches`].
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    rest: &'a [u8],
    failed: bool,
}

impl<'a> Batches<'a> {
    /// Returns the bytes not yet consumed. After the last batch, that is the partial batch, if any.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<BatchView<'a>, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        match BatchView::first(self.rest) {
            Ok(batch) => {
                self.rest = self.rest.get(batch.bytes.len()..).unwrap_or(&[]);
                Some(Ok(batch))
            }
            Err(RecordError::Truncated) => None,
            Err(error) => {
                self.failed = true;
                Some(Err(error))
            }
        }
    }
}
