//! Reads the 61-byte header of a batch and modifies it in place.

use crc_fast::crc32_iscsi as crc32c;

use super::{Compression, RecordError};

/// The length of a batch header.
pub const HEADER_LEN: usize = 61;
/// The bytes that the length field does not count: the base offset and the field itself.
pub const PREFIX_LEN: usize = 12;

/// The position of the magic byte in a batch.
pub const MAGIC_AT: usize = 16;

const LENGTH_AT: usize = 8;
const EPOCH_AT: usize = 12;
const CRC_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;
const LAST_DELTA_AT: usize = 23;
const BASE_TIMESTAMP_AT: usize = 27;
const MAX_TIMESTAMP_AT: usize = 35;
const PRODUCER_ID_AT: usize = 43;
const PRODUCER_EPOCH_AT: usize = 51;
const BASE_SEQUENCE_AT: usize = 53;
const COUNT_AT: usize = 57;

/// The source of a batch's timestamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer set them.
    #[default]
    CreateTime,
    /// The leader set them. Every record has the batch's maximum timestamp.
    LogAppendTime,
}

/// The attributes of a batch. Unknown bits are preserved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attributes(i16);

impl Attributes {
    const CODEC: i16 = 0b111;
    const LOG_APPEND_TIME: i16 = 1 << 3;
    const TRANSACTIONAL: i16 = 1 << 4;
    const CONTROL: i16 = 1 << 5;
    const DELETE_HORIZON: i16 = 1 << 6;

    /// Wraps the raw field.
    pub fn from_bits(bits: i16) -> Attributes {
        Attributes(bits)
    }

    /// Returns the compression codec.
    pub fn compression(self) -> Result<Compression, RecordError> {
        let codec = (self.0 & Self::CODEC) as u8;
        Compression::from_codec(codec).ok_or(RecordError::UnknownCodec { codec })
    }

    /// Returns the timestamp type.
    pub fn timestamp_type(self) -> TimestampType {
        if self.0 & Self::LOG_APPEND_TIME == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Whether the batch belongs to a transaction.
    pub fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// Whether the batch holds a marker and no data.
    pub fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Whether the base timestamp is the time after which compaction may drop the batch's
    /// tombstones.
    pub fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }

    /// Sets the compression codec.
    #[must_use]
    pub fn with_compression(self, compression: Compression) -> Attributes {
        Attributes(self.0 & !Self::CODEC | i16::from(compression.codec()))
    }

    /// Sets the timestamp type.
    #[must_use]
    pub fn with_timestamp_type(self, timestamp_type: TimestampType) -> Attributes {
        match timestamp_type {
            TimestampType::CreateTime => Attributes(self.0 & !Self::LOG_APPEND_TIME),
            TimestampType::LogAppendTime => Attributes(self.0 | Self::LOG_APPEND_TIME),
        }
    }

    /// Sets the transactional flag.
    #[must_use]
    pub fn transactional(self) -> Attributes {
        Attributes(self.0 | Self::TRANSACTIONAL)
    }

    /// Sets the control flag.
    #[must_use]
    pub fn control(self) -> Attributes {
        Attributes(self.0 | Self::CONTROL)
    }

    /// Sets the flag that makes the base timestamp a delete horizon.
    #[must_use]
    pub fn delete_horizon(self) -> Attributes {
        Attributes(self.0 | Self::DELETE_HORIZON)
    }
}

/// The raw fields of a batch header, including sentinel values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// The offset of the first record, even if compaction has removed it.
    pub base_offset: i64,
    /// The number of bytes after the length field.
    pub batch_len: i32,
    /// The epoch of the leader that appended the batch. A producer sends -1.
    pub leader_epoch: i32,
    /// The CRC-32C of all bytes after this field.
    pub crc: u32,
    /// The codec, timestamp type and flags.
    pub attributes: Attributes,
    /// The offset of the last record relative to the base offset, even if compaction has removed
    /// it.
    pub last_offset_delta: i32,
    /// The timestamp that the records' deltas are relative to.
    pub base_timestamp: i64,
    /// The largest timestamp of the records, or -1 if none has one.
    pub max_timestamp: i64,
    /// The producer id, or -1 if the producer is not idempotent.
    pub producer_id: i64,
    /// The producer epoch, or -1.
    pub producer_epoch: i16,
    /// The sequence number of the first record, or -1.
    pub base_sequence: i32,
    /// The number of records.
    pub records_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which need not contain the whole batch. Validates
    /// only the magic and the length.
    pub fn read(bytes: &[u8]) -> Result<BatchHeader, RecordError> {
        let batch_len = i32::from_be_bytes(field(bytes, LENGTH_AT)?);
        let [magic] = field(bytes, MAGIC_AT)?;
        match magic as i8 {
            2 => (),
            magic @ (0 | 1) => return Err(RecordError::OldMagic { magic }),
            magic => return Err(RecordError::UnknownMagic { magic }),
        }
        if (batch_len as i64) < (HEADER_LEN - PREFIX_LEN) as i64 {
            return Err(RecordError::BadLength { batch_len });
        }
        Ok(BatchHeader {
            base_offset: i64::from_be_bytes(field(bytes, 0)?),
            batch_len,
            leader_epoch: i32::from_be_bytes(field(bytes, EPOCH_AT)?),
            crc: u32::from_be_bytes(field(bytes, CRC_AT)?),
            attributes: Attributes(i16::from_be_bytes(field(bytes, ATTRIBUTES_AT)?)),
            last_offset_delta: i32::from_be_bytes(field(bytes, LAST_DELTA_AT)?),
            base_timestamp: i64::from_be_bytes(field(bytes, BASE_TIMESTAMP_AT)?),
            max_timestamp: i64::from_be_bytes(field(bytes, MAX_TIMESTAMP_AT)?),
            producer_id: i64::from_be_bytes(field(bytes, PRODUCER_ID_AT)?),
            producer_epoch: i16::from_be_bytes(field(bytes, PRODUCER_EPOCH_AT)?),
            base_sequence: i32::from_be_bytes(field(bytes, BASE_SEQUENCE_AT)?),
            records_count: i32::from_be_bytes(field(bytes, COUNT_AT)?),
        })
    }

    /// Returns the size of the entire batch.
    pub fn total_len(&self) -> usize {
        PREFIX_LEN + usize::try_from(self.batch_len).unwrap_or(0)
    }

    /// Returns the offset of the last record, even if compaction has removed it. An invalid header
    /// can make this wrap, so callers must validate it.
    pub fn last_offset(&self) -> i64 {
        self.base_offset.wrapping_add(i64::from(self.last_offset_delta))
    }

    /// Returns the sequence number of the last record, or -1 if the producer is not idempotent.
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence < 0 {
            return -1;
        }
        let last =
            (i64::from(self.base_sequence) + i64::from(self.last_offset_delta)).rem_euclid(1 << 31);
        i32::try_from(last).unwrap_or(-1)
    }

    /// Overwrites the first 61 bytes with this header. Does not recompute the checksum.
    pub(super) fn write(&self, bytes: &mut [u8]) {
        let mut batch = BatchMut { bytes };
        batch.set(0, self.base_offset.to_be_bytes());
        batch.set(LENGTH_AT, self.batch_len.to_be_bytes());
        batch.set(EPOCH_AT, self.leader_epoch.to_be_bytes());
        batch.set(MAGIC_AT, [2]);
        batch.set(CRC_AT, self.crc.to_be_bytes());
        batch.set(ATTRIBUTES_AT, self.attributes.0.to_be_bytes());
        batch.set(LAST_DELTA_AT, self.last_offset_delta.to_be_bytes());
        batch.set(BASE_TIMESTAMP_AT, self.base_timestamp.to_be_bytes());
        batch.set(MAX_TIMESTAMP_AT, self.max_timestamp.to_be_bytes());
        batch.set(PRODUCER_ID_AT, self.producer_id.to_be_bytes());
        batch.set(PRODUCER_EPOCH_AT, self.producer_epoch.to_be_bytes());
        batch.set(BASE_SEQUENCE_AT, self.base_sequence.to_be_bytes());
        batch.set(COUNT_AT, self.records_count.to_be_bytes());
    }
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> Result<[u8; N], RecordError> {
    bytes.get(at..at + N).and_then(|field| field.try_into().ok()).ok_or(RecordError::Truncated)
}

/// Computes the CRC-32C of a batch.
pub(super) fn crc_of(batch: &[u8]) -> u32 {
    crc32c(batch.get(ATTRIBUTES_AT..).unwrap_or(&[]))
}

/// Finds the end of a batch whose length field may be corrupt, by hashing bytes until the checksum
/// matches.
pub struct BatchEndFinder {
    /// The length field: the declared number of bytes after the first [`PREFIX_LEN`].
    pub declared_len: u32,
    stored_crc: u32,
    digest: crc_fast::Digest,
}

impl BatchEndFinder {
    /// Starts with the first [`HEADER_LEN`] bytes, without validating them. Returns `None` if there
    /// are fewer.
    pub fn new(bytes: &[u8]) -> Option<BatchEndFinder> {
        let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
        digest.update(bytes.get(ATTRIBUTES_AT..HEADER_LEN)?);
        let number = |at| field(bytes, at).ok().map(u32::from_be_bytes);
        Some(BatchEndFinder {
            declared_len: number(LENGTH_AT)?,
            stored_crc: number(CRC_AT)?,
            digest,
        })
    }

    /// Hashes the next bytes of the batch.
    pub fn read(&mut self, bytes: &[u8]) {
        self.digest.update(bytes);
    }

    /// Returns whether the checksum matches if the batch ends here.
    pub fn is_whole(&self) -> bool {
        self.digest.finalize() == u64::from(self.stored_crc)
    }
}

/// A complete batch whose header can be modified in place.
///
/// The checksum does not cover the base offset or the leader epoch. After any other change, call
/// [`BatchMut::recompute_crc`].
#[derive(Debug)]
pub struct BatchMut<'a> {
    bytes: &'a mut [u8],
}

impl<'a> BatchMut<'a> {
    /// Wraps `bytes`, which must be exactly one batch.
    pub fn new(bytes: &'a mut [u8]) -> Result<BatchMut<'a>, RecordError> {
        let header = BatchHeader::read(bytes)?;
        if header.total_len() != bytes.len() {
            return Err(RecordError::Truncated);
        }
        Ok(BatchMut { bytes })
    }

    fn set<const N: usize>(&mut self, at: usize, field: [u8; N]) {
        let target =
            self.bytes.get_mut(at..at + N).expect("a batch is never shorter than its header");
        target.copy_from_slice(&field);
    }

    /// Sets the base offset, which the checksum does not cover.
    pub fn set_base_offset(&mut self, base_offset: i64) {
        self.set(0, base_offset.to_be_bytes());
    }

    /// Sets the leader epoch, which the checksum does not cover.
    pub fn set_leader_epoch(&mut self, leader_epoch: i32) {
        self.set(EPOCH_AT, leader_epoch.to_be_bytes());
    }

    /// Sets the attributes.
    pub fn set_attributes(&mut self, attributes: Attributes) {
        self.set(ATTRIBUTES_AT, attributes.0.to_be_bytes());
    }

    /// Sets the last offset delta, which compaction keeps when it drops records.
    pub fn set_last_offset_delta(&mut self, last_offset_delta: i32) {
        self.set(LAST_DELTA_AT, last_offset_delta.to_be_bytes());
    }

    /// Sets the largest timestamp.
    pub fn set_max_timestamp(&mut self, max_timestamp: i64) {
        self.set(MAX_TIMESTAMP_AT, max_timestamp.to_be_bytes());
    }

    /// Sets the producer id, epoch and base sequence, so that a batch can be retried under a new
    /// producer id without being rebuilt.
    pub fn set_producer(&mut self, producer: ProducerStamp) {
        self.set(PRODUCER_ID_AT, producer.id.to_be_bytes());
        self.set(PRODUCER_EPOCH_AT, producer.epoch.to_be_bytes());
        self.set(BASE_SEQUENCE_AT, producer.base_sequence.to_be_bytes());
    }

    /// Recomputes and stores the checksum.
    pub fn recompute_crc(&mut self) {
        let crc = crc_of(self.bytes);
        self.set(CRC_AT, crc.to_be_bytes());
    }
}

/// The fields by which a broker deduplicates an idempotent producer's batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerStamp {
    /// The producer id.
    pub id: i64,
    /// The producer epoch.
    pub epoch: i16,
    /// The sequence number of the batch's first record.
    pub base_sequence: i32,
}

impl ProducerStamp {
    /// The values in a batch from a producer that is not idempotent.
    pub const NONE: ProducerStamp = ProducerStamp { id: -1, epoch: -1, base_sequence: -1 };
}
