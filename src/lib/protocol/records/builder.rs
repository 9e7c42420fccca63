//! Encodes records into a batch.

use super::header::crc_of;
use super::record::{varint_len, write_varint};
use super::{
    Attributes, BatchHeader, BatchMut, Compression, HEADER_LEN, Header, PREFIX_LEN, ProducerStamp,
    compress,
};

/// The options of a [`BatchBuilder`].
#[derive(Clone, Copy, Debug)]
pub struct BatchOptions {
    /// The compression codec.
    pub compression: Compression,
    /// The compression level, or `None` for the codec's default. Snappy and lz4 ignore it.
    pub level: Option<i32>,
    /// The maximum size of the batch before compression. A single record may exceed it.
    pub bytes_max: usize,
}

impl Default for BatchOptions {
    /// No compression, and only the size limit of the format.
    fn default() -> Self {
        BatchOptions { compression: Compression::None, level: None, bytes_max: i32::MAX as usize }
    }
}

/// The record does not fit. Finish the batch and start another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the batch is full")]
pub struct BatchFull;

/// The records of a batch in their compressed form, which another batch can hold as they are.
#[cfg(feature = "console")]
#[derive(Clone, Copy, Debug)]
pub(crate) struct CompressedRecords<'a> {
    pub bytes: &'a [u8],
    pub compression: Compression,
    pub uncompressed_len: usize,
    pub records_count: i32,
    pub base_timestamp: i64,
    pub max_timestamp: i64,
}

/// Builds a record batch. Records are encoded in place, so finishing an uncompressed batch needs no
/// copy.
#[derive(Debug)]
pub struct BatchBuilder {
    /// Space for the header, followed by the records.
    bytes: Vec<u8>,
    options: BatchOptions,
    records_count: i32,
    last_offset_delta: i32,
    base_timestamp: i64,
    max_timestamp: i64,
    delete_horizon: Option<i64>,
    attributes: Attributes,
    producer: ProducerStamp,
    /// The size before compression, once `bytes` has the compressed records.
    uncompressed_len: Option<usize>,
}

impl BatchBuilder {
    /// Creates an empty batch.
    pub fn new(options: BatchOptions) -> BatchBuilder {
        BatchBuilder::with_buffer(options, Vec::new())
    }

    /// Creates an empty batch that reuses the capacity of `buffer`.
    pub fn with_buffer(options: BatchOptions, mut buffer: Vec<u8>) -> BatchBuilder {
        buffer.clear();
        buffer.resize(HEADER_LEN, 0);
        BatchBuilder {
            bytes: buffer,
            options,
            records_count: 0,
            last_offset_delta: -1,
            base_timestamp: -1,
            max_timestamp: -1,
            delete_horizon: None,
            attributes: Attributes::default().with_compression(options.compression),
            producer: ProducerStamp::NONE,
            uncompressed_len: None,
        }
    }

    /// Creates a batch from the compressed records of another, whose offset deltas must be
    /// consecutive. No record may be appended.
    #[cfg(feature = "console")]
    pub(crate) fn of_compressed(batch: &CompressedRecords<'_>) -> BatchBuilder {
        let options = BatchOptions { compression: batch.compression, ..BatchOptions::default() };
        let buffer = Vec::with_capacity(HEADER_LEN + batch.bytes.len());
        let mut builder = BatchBuilder::with_buffer(options, buffer);
        builder.bytes.extend_from_slice(batch.bytes);
        BatchBuilder {
            records_count: batch.records_count,
            last_offset_delta: batch.records_count - 1,
            base_timestamp: batch.base_timestamp,
            max_timestamp: batch.max_timestamp,
            uncompressed_len: Some(HEADER_LEN + batch.uncompressed_len),
            ..builder
        }
    }

    /// Sets the producer id, epoch and base sequence. This may be called after the records are
    /// appended.
    pub fn set_producer(&mut self, producer: ProducerStamp) {
        self.producer = producer;
    }

    /// Sets the attributes, except for the codec, which comes from the options.
    pub fn set_attributes(&mut self, attributes: Attributes) {
        self.attributes = attributes.with_compression(self.options.compression);
    }

    /// Sets the time after which compaction may drop the batch's tombstones and markers, in
    /// milliseconds since the Unix epoch.
    ///
    /// Call this after [`BatchBuilder::set_attributes`], which would clear the flag.
    ///
    /// # Panics
    ///
    /// Panics if the batch has records, because the horizon replaces the base timestamp.
    pub fn set_delete_horizon(&mut self, horizon: i64) {
        assert!(self.is_empty(), "timestamp deltas are relative to the base timestamp");
        self.attributes = self.attributes.delete_horizon();
        self.base_timestamp = horizon;
        self.delete_horizon = Some(horizon);
    }

    /// Returns the number of records.
    pub fn records_count(&self) -> i32 {
        self.records_count
    }

    /// Returns whether the batch has no records.
    pub fn is_empty(&self) -> bool {
        self.records_count == 0
    }

    /// Returns the size of the batch before compression, including the header.
    #[inline]
    pub fn bytes_len(&self) -> usize {
        self.uncompressed_len.unwrap_or(self.bytes.len())
    }

    /// Returns whether [`Self::finish`] has to compress the records.
    pub(crate) fn needs_compression(&self) -> bool {
        self.options.compression != Compression::None && self.uncompressed_len.is_none()
    }

    /// Compresses the records, so that [`Self::finish`] is cheap. No record may be appended
    /// afterwards.
    pub(crate) fn compress(&mut self) {
        self.compress_with(Vec::new());
    }

    fn compress_with(&mut self, mut compressed: Vec<u8>) {
        if !self.needs_compression() {
            return;
        }
        self.uncompressed_len = Some(self.bytes.len());
        compressed.resize(HEADER_LEN, 0);
        compress(
            self.options.compression,
            self.options.level,
            self.bytes.get(HEADER_LEN..).unwrap_or_default(),
            &mut compressed,
        );
        if compressed.len() <= self.bytes.len() {
            // Keep the original buffer: the producer recycles the returned buffer, and this one's
            // pages are already mapped.
            self.bytes.clone_from(&compressed);
        } else {
            self.bytes = compressed;
        }
    }

    /// Appends a record and returns its offset delta.
    ///
    /// `timestamp` is in milliseconds since the Unix epoch, or -1 for none.
    #[inline]
    pub fn append(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header<'_>],
    ) -> Result<i32, BatchFull> {
        let offset_delta = self.last_offset_delta.checked_add(1).ok_or(BatchFull)?;
        self.append_at(offset_delta, timestamp, key, value, headers)?;
        Ok(offset_delta)
    }

    /// Appends a record with the given offset delta. Compaction uses this to leave gaps.
    ///
    /// # Panics
    ///
    /// Panics unless `offset_delta` is greater than that of the previous record.
    pub fn append_at(
        &mut self,
        offset_delta: i32,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header<'_>],
    ) -> Result<(), BatchFull> {
        assert!(offset_delta > self.last_offset_delta, "records are added in order of offset");
        // The first record's timestamp is the base. Wrapping arithmetic round-trips any pair of
        // timestamps.
        let first = self.records_count == 0 && self.delete_horizon.is_none();
        let base_timestamp = if first { timestamp } else { self.base_timestamp };
        let timestamp_delta = timestamp.wrapping_sub(base_timestamp);
        let body_len = 1
            + varint_len(timestamp_delta)
            + varint_len(i64::from(offset_delta))
            + nullable_len(key)
            + nullable_len(value)
            + headers_len(headers);
        let record_len = varint_len(body_len as i64) + body_len;
        let batch_len = self.bytes.len() + record_len;
        if batch_len > i32::MAX as usize - PREFIX_LEN
            || (!self.is_empty() && batch_len > self.options.bytes_max)
        {
            return Err(BatchFull);
        }

        self.bytes.reserve(record_len);
        self.put_varint(body_len as i64);
        // The record attributes are unused.
        self.bytes.push(0);
        self.put_varint(timestamp_delta);
        self.put_varint(i64::from(offset_delta));
        self.put_varint(length_of(key));
        self.bytes.extend_from_slice(key.unwrap_or_default());
        self.put_varint(length_of(value));
        self.bytes.extend_from_slice(value.unwrap_or_default());
        self.put_varint(headers.len() as i64);
        for header in headers {
            self.put_varint(header.key.len() as i64);
            self.bytes.extend_from_slice(header.key);
            self.put_varint(length_of(header.value));
            self.bytes.extend_from_slice(header.value.unwrap_or_default());
        }
        assert!(self.bytes.len() == batch_len, "the record has the computed length");

        self.base_timestamp = base_timestamp;
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.last_offset_delta = offset_delta;
        self.records_count += 1;
        Ok(())
    }

    #[inline(always)]
    fn put_varint(&mut self, n: i64) {
        write_varint(n, &mut self.bytes);
    }

    /// Returns the encoded batch, with base offset 0, leader epoch -1 and a valid checksum.
    pub fn finish(self) -> Vec<u8> {
        self.finish_into(Vec::new())
    }

    /// Like [`Self::finish`], but returns `None` if there is no memory for the compressed batch.
    pub(crate) fn try_finish(self) -> Option<Vec<u8>> {
        let mut compressed = Vec::new();
        if self.options.compression != Compression::None {
            // Snappy has the largest worst case: a sixth more than its input, plus framing.
            compressed.try_reserve_exact(self.bytes.len() + self.bytes.len() / 5 + 128).ok()?;
        }
        Some(self.finish_into(compressed))
    }

    fn finish_into(mut self, compressed: Vec<u8>) -> Vec<u8> {
        self.compress_with(compressed);
        let mut batch = self.bytes;
        let mut header = BatchHeader {
            base_offset: 0,
            batch_len: i32::try_from(batch.len() - PREFIX_LEN)
                .expect("append keeps batches below 2 GiB, and no codec doubles them"),
            leader_epoch: -1,
            crc: 0,
            attributes: self.attributes,
            last_offset_delta: self.last_offset_delta,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            base_sequence: self.producer.base_sequence,
            records_count: self.records_count,
        };
        header.write(&mut batch);
        header.crc = crc_of(&batch);
        header.write(&mut batch);
        batch
    }

    /// Like [`Self::finish`], but copies the base offset, leader epoch and last offset delta from
    /// `like`. Compaction uses this, so that a rewritten batch keeps the offset range of the
    /// original.
    pub fn finish_like(self, like: &BatchHeader) -> Vec<u8> {
        let mut batch = self.finish();
        let mut header = BatchMut::new(&mut batch).expect("a finished batch is valid");
        header.set_base_offset(like.base_offset);
        header.set_leader_epoch(like.leader_epoch);
        header.set_last_offset_delta(like.last_offset_delta);
        header.recompute_crc();
        batch
    }
}

fn length_of(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| bytes.len() as i64)
}

fn nullable_len(bytes: Option<&[u8]>) -> usize {
    varint_len(length_of(bytes)) + bytes.map_or(0, <[u8]>::len)
}

fn headers_len(headers: &[Header<'_>]) -> usize {
    let each = |header: &Header<'_>| {
        varint_len(header.key.len() as i64) + header.key.len() + nullable_len(header.value)
    };
    varint_len(headers.len() as i64) + headers.iter().map(each).sum::<usize>()
}
