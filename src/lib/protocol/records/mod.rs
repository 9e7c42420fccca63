//! Record batches (message format v2): parsing, building, checksums and compression. The format is
//! the same on the wire and on disk.
//!
//! A batch is a 61-byte header followed by the records, compressed with the codec in its
//! attributes. All numbers are big-endian.
//!
//! | Position | Bytes | Field | Notes |
//! |---:|---:|---|---|
//! | 0 | 8 | base offset | Set by the leader |
//! | 8 | 4 | length | The number of bytes after this field |
//! | 12 | 4 | partition leader epoch | Set by the leader |
//! | 16 | 1 | magic | 2 |
//! | 17 | 4 | CRC-32C | Covers byte 21 onwards, so the leader need not recompute it |
//! | 21 | 2 | attributes | Bits 0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon |
//! | 23 | 4 | last offset delta | Preserved by compaction, so it may be past the last record |
//! | 27 | 8 | base timestamp | The records' deltas are relative to it. With bit 6, also the delete horizon |
//! | 35 | 8 | maximum timestamp | |
//! | 43 | 8 | producer id | -1 if there is none |
//! | 51 | 2 | producer epoch | |
//! | 53 | 4 | base sequence | |
//! | 57 | 4 | number of records | |
//! | 61 | | records | See [`Record`] |

mod batch;
mod builder;
mod codec;
mod compression;
mod control;
mod header;
mod legacy;
mod lz4;
mod record;
mod skim;
#[cfg(test)]
mod tests;
mod zstandard;

pub use batch::{BatchView, DecompressedBatch, split_batches};
#[cfg(feature = "console")]
pub(crate) use builder::CompressedRecords;
pub use builder::{BatchBuilder, BatchFull, BatchOptions};
pub use codec::Compression;
pub use compression::{compress, decompress};
pub use control::{ControlType, control_batch};
pub use header::{
    Attributes, BatchEndFinder, BatchHeader, BatchMut, HEADER_LEN, MAGIC_AT, PREFIX_LEN,
    ProducerStamp, TimestampType,
};
pub use legacy::is_old_message;
pub use record::{Header, Headers, Record, RecordIter, ends_inside_field};
#[cfg(feature = "console")]
pub(crate) use zstandard::declared_zstd_len;

/// An error from parsing a batch or a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The input ends inside the batch. That is normal at the end of a fetch response, and
    /// [`split_batches`] ignores it.
    #[error("the batch is truncated")]
    Truncated,
    /// The length field is too small for a batch.
    #[error("invalid batch length {batch_len}")]
    BadLength {
        /// The field's value.
        batch_len: i32,
    },
    /// A message set in a format before Kafka 0.11 (magic 0 or 1).
    #[error("message format {magic} is older than record batches")]
    OldMagic {
        /// 0 or 1.
        magic: i8,
    },
    /// The magic byte is not a known format version.
    #[error("message format {magic} is not known")]
    UnknownMagic {
        /// The byte's value.
        magic: i8,
    },
    /// The checksum does not match.
    #[error("batch checksum mismatch: stored {stored:#010x}, computed {computed:#010x}")]
    BadCrc {
        /// The checksum in the header.
        stored: u32,
        /// The checksum of the actual bytes.
        computed: u32,
    },
    /// The attributes name an unknown codec.
    #[error("compression codec {codec} is not known")]
    UnknownCodec {
        /// The codec id.
        codec: u8,
    },
    /// The records cannot be decompressed.
    #[error("the records are not valid {codec} data")]
    BadCompression {
        /// The codec in the attributes.
        codec: Compression,
    },
    /// The decompressed records exceed the caller's limit, or the available memory. The batch may
    /// be valid.
    #[error("the records decompress to more than {bytes_max} bytes")]
    TooLarge {
        /// The limit.
        bytes_max: usize,
    },
    /// A record's fields do not match its length.
    #[error("record {index} of the batch is malformed")]
    BadRecord {
        /// The record's zero-based index in the batch.
        index: i32,
    },
    /// The record count is negative, or bytes remain after that many records.
    #[error("the batch does not match its declared record count of {records_count}")]
    BadCount {
        /// The count in the header.
        records_count: i32,
    },
}
