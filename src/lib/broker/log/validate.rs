//! Validates a produced batch and converts it to the topic's codec and timestamp type, like Kafka's
//! `LogValidator` and `ProduceRequest.validateRecords`. This runs before the partition is locked.

use bytes::Bytes;

use super::TxnProof;
use crate::protocol::records::{
    BatchBuilder, BatchHeader, BatchMut, BatchOptions, BatchView, Compression, DecompressedBatch,
    HEADER_LEN, Header, PREFIX_LEN, ProducerStamp, RecordError, TimestampType,
};
use crate::types::{WallMs, limits};

/// A topic's requirements for produced batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidationConfig {
    /// `max.message.bytes`: the maximum stored size of a batch, including its 12-byte prefix.
    pub message_bytes_max: usize,
    /// `segment.bytes`: no batch may be larger than a segment.
    pub segment_bytes_max: usize,
    /// Whether `cleanup.policy` includes `compact`, which requires a key in each record.
    pub keys_required: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far a record's timestamp may be in the past.
    pub timestamp_before_ms_max: i64,
    /// `message.timestamp.after.max.ms`: how far a record's timestamp may be in the future.
    pub timestamp_after_ms_max: i64,
    /// `compression.type` and its level. `None` keeps the producer's codec.
    pub compression: Option<(Compression, Option<i32>)>,
    /// Whether the request may use zstd, which needs Produce version 7 (KIP-110).
    pub zstd_allowed: bool,
}

/// A batch that is ready to append. The log sets only its base offset and leader epoch.
#[derive(Clone, Debug)]
pub struct ValidBatch {
    /// The batch. It shares the request's buffer if validation changed nothing.
    pub bytes: Bytes,
    /// The parsed header of `bytes`.
    pub header: BatchHeader,
    /// The timestamp that it was given, if the topic uses `LogAppendTime`.
    pub append_time: Option<WallMs>,
    /// How the log checks that a transactional batch belongs to an ongoing transaction (KIP-890). A
    /// client's batch starts as `TxnProof::OpenHere`, and gets another value if the coordinator
    /// has to verify the transaction.
    pub proof: TxnProof,
}

impl ValidBatch {
    /// Wraps a batch that the broker built itself, such as a coordinator's records or a marker.
    /// Only the header is parsed.
    pub fn trusted(bytes: Bytes) -> Result<ValidBatch, RecordError> {
        let header = *BatchView::first(&bytes)?.header();
        Ok(ValidBatch { bytes, header, append_time: None, proof: TxnProof::Trusted })
    }
}

/// Why a producer's records are rejected. None of them is appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBatch {
    /// The records are null, empty, or end within the first batch.
    #[error("the partition's records contain no complete batch")]
    NoBatch,
    /// A request may have only one batch per partition.
    #[error("the partition's records contain more than one batch")]
    MoreThanOne,
    /// The records use message format 0 or 1.
    #[error("message format {magic} is not supported: use record batches (format 2)")]
    OldFormat {
        /// The format version.
        magic: i8,
    },
    /// The length, magic byte or CRC is invalid.
    #[error("corrupt batch: {0}")]
    Corrupt(RecordError),
    /// A produced batch must have base offset 0.
    #[error("invalid base offset {base_offset}: a produced batch must start at 0")]
    BaseOffset {
        /// The batch's base offset.
        base_offset: i64,
    },
    /// The record count does not match the last offset delta.
    #[error(
        "invalid record count {records_count} for a batch with last offset delta \
         {last_offset_delta}"
    )]
    Count {
        /// The record count in the header.
        records_count: i32,
        /// The last offset delta in the header.
        last_offset_delta: i32,
    },
    /// Only coordinators may write control batches.
    #[error("a producer may not write control records")]
    Control,
    /// The batch has a producer id but no sequence.
    #[error("invalid base sequence {base_sequence} in a batch with producer id {producer_id}")]
    Sequence {
        /// The producer id.
        producer_id: i64,
        /// The negative base sequence.
        base_sequence: i32,
    },
    /// The records cannot be decompressed or do not match the header.
    #[error("malformed records: {0}")]
    Malformed(RecordError),
    /// The codec is unknown, or the request's version does not allow it.
    #[error("compression codec {codec} is not supported for this request")]
    UnsupportedCompression {
        /// The codec id.
        codec: u8,
    },
    /// The batch exceeds `max.message.bytes`.
    #[error("the batch has {bytes_len} bytes, max.message.bytes allows {bytes_max}")]
    TooLarge {
        /// The size of the batch as it would be stored.
        bytes_len: usize,
        /// The topic's limit.
        bytes_max: usize,
    },
    /// The batch exceeds `segment.bytes`.
    #[error("the batch has {bytes_len} bytes, segment.bytes allows {bytes_max}")]
    LargerThanSegment {
        /// The size of the batch as it would be stored.
        bytes_len: usize,
        /// The topic's limit.
        bytes_max: usize,
    },
    /// A compacted topic needs a key in each record.
    #[error("a compacted topic cannot accept a record without a key")]
    NullKeys {
        /// The indexes of the offending records in the batch.
        indexes: Vec<i32>,
    },
    /// Timestamps are outside the topic's bounds, or the producer marked them as `LogAppendTime`.
    #[error(
        "record timestamps exceed message.timestamp.before.max.ms or \
         message.timestamp.after.max.ms, or are not of type CreateTime"
    )]
    Timestamps {
        /// The indexes of the offending records in the batch.
        indexes: Vec<i32>,
    },
}

impl InvalidBatch {
    /// A failed allocation. A `bytes_max` below the real size limit distinguishes it from a batch
    /// that is too large.
    const OUT_OF_MEMORY: InvalidBatch =
        InvalidBatch::Malformed(RecordError::TooLarge { bytes_max: 0 });

    /// Whether validation ran out of memory before it reached the size limit. The batch may be
    /// valid, so the producer should retry.
    pub(crate) fn is_out_of_memory(&self) -> bool {
        let InvalidBatch::Malformed(RecordError::TooLarge { bytes_max }) = self else {
            return false;
        };
        *bytes_max < limits::FRAME_BYTES_MAX
    }
}

fn allocate(capacity: usize) -> Result<Vec<u8>, InvalidBatch> {
    let mut buffer = Vec::new();
    buffer.try_reserve_exact(capacity).map_err(|_| InvalidBatch::OUT_OF_MEMORY)?;
    Ok(buffer)
}

/// Validates the records that a producer sent for one partition. The decompressed size is limited
/// to the default maximum request size.
///
/// It renumbers the offset deltas from 0, corrects the max timestamp, applies the topic's codec,
/// and stamps `now` on a `LogAppendTime` topic. A batch that needs none of that is not copied.
pub fn validate(
    records: &Bytes,
    rules: &ValidationConfig,
    now: WallMs,
) -> Result<ValidBatch, InvalidBatch> {
    let valid = validate_within(records, rules, now, usize::MAX)?;
    Ok(valid.expect("the work limit is unbounded"))
}

/// The cost of compressing a byte with gzip or zstd at high levels, relative to decompressing one.
const SLOW_COMPRESSION_FACTOR: usize = 64;

/// Like [`validate`], but returns `None` if that costs more than decompressing `work_bytes_max`
/// bytes, so that the caller can use a thread pool. A few kilobytes can expand to 100 MB. A batch
/// that needs no decompression or rebuilding is always validated.
pub fn validate_within(
    records: &Bytes,
    rules: &ValidationConfig,
    now: WallMs,
    work_bytes_max: usize,
) -> Result<Option<ValidBatch>, InvalidBatch> {
    let batch = only_batch(records)?;
    let header = *batch.header();
    check_size(batch.bytes().len(), rules)?;
    batch.check_crc().map_err(InvalidBatch::Corrupt)?;
    check_header(&header)?;

    let source = source_codec(&header, rules)?;
    let Some(decompressed) = decompress_within(&batch, source, work_bytes_max)? else {
        return Ok(None);
    };
    let summary = match skim_records(&decompressed, rules, now) {
        Some(summary) => summary,
        None => check_records(&decompressed, rules, now)?,
    };

    let target = rules.compression.filter(|(codec, _)| *codec != source);
    let append_time = (rules.timestamp_type == TimestampType::LogAppendTime).then_some(now);
    let max_timestamp = append_time.map_or(summary.max_timestamp, |now| now.0);
    let attributes = header.attributes.with_timestamp_type(rules.timestamp_type);

    let (codec, level) = target.unwrap_or((source, None));
    let mut rebuilt = None;
    if target.is_some() || !summary.dense {
        if compression_work(codec, decompressed.bytes().len()) > work_bytes_max {
            return Ok(None);
        }
        rebuilt = Some(rebuild(&decompressed, codec, level)?);
    }
    let changed = rebuilt.is_some()
        || max_timestamp != header.max_timestamp
        || attributes != header.attributes;
    if !changed {
        return Ok(Some(ValidBatch {
            bytes: records.slice(..batch.bytes().len()),
            header,
            append_time,
            proof: TxnProof::OpenHere,
        }));
    }

    let mut bytes = match rebuilt {
        Some(bytes) => bytes,
        None => {
            let mut copy = allocate(batch.bytes().len())?;
            copy.extend_from_slice(batch.bytes());
            copy
        }
    };
    let mut stored = BatchMut::new(&mut bytes).map_err(InvalidBatch::Corrupt)?;
    stored.set_attributes(attributes.with_compression(codec));
    stored.set_max_timestamp(max_timestamp);
    stored.recompute_crc();
    check_size(bytes.len(), rules)?;
    let header = BatchHeader::read(&bytes).map_err(InvalidBatch::Corrupt)?;
    Ok(Some(ValidBatch { bytes: bytes.into(), header, append_time, proof: TxnProof::OpenHere }))
}

/// Decompresses a batch. Returns `None` if it is compressed and expands beyond `work_bytes_max`.
fn decompress_within<'a>(
    batch: &BatchView<'a>,
    codec: Compression,
    work_bytes_max: usize,
) -> Result<Option<DecompressedBatch<'a>>, InvalidBatch> {
    let bytes_max = match codec {
        Compression::None => limits::FRAME_BYTES_MAX,
        _ if work_bytes_max == 0 => return Ok(None),
        _ => limits::FRAME_BYTES_MAX.min(work_bytes_max),
    };
    match batch.decompress(bytes_max) {
        Ok(decompressed) => Ok(Some(decompressed)),
        Err(RecordError::TooLarge { .. }) if work_bytes_max < limits::FRAME_BYTES_MAX => Ok(None),
        Err(error) => Err(InvalidBatch::Malformed(error)),
    }
}

/// Returns the cost of compressing `bytes_len` bytes, in equivalent decompressed bytes.
fn compression_work(codec: Compression, bytes_len: usize) -> usize {
    match codec {
        Compression::None | Compression::Snappy | Compression::Lz4 => bytes_len,
        Compression::Gzip | Compression::Zstd => bytes_len.saturating_mul(SLOW_COMPRESSION_FACTOR),
    }
}

/// The length of a header up to and including the magic byte. Like Kafka, validation treats shorter
/// input as an incomplete batch.
const MAGIC_END: usize = 17;
/// The smallest length field that any message format allows.
const LENGTH_MIN: i32 = 14;
/// Maximum records named in an error. A small compressed batch can hold millions.
const REPORTED_RECORDS_MAX: usize = 1000;

/// Returns the single batch in `records`. An incomplete batch after it is ignored, as in Kafka.
fn only_batch(records: &[u8]) -> Result<BatchView<'_>, InvalidBatch> {
    let bytes_len = next_batch_len(records)?.ok_or(InvalidBatch::NoBatch)?;
    let first = match BatchView::first(records) {
        Ok(batch) => batch,
        Err(RecordError::OldMagic { magic }) => return Err(InvalidBatch::OldFormat { magic }),
        Err(error) => return Err(InvalidBatch::Corrupt(error)),
    };
    match next_batch_len(records.get(bytes_len..).unwrap_or_default())? {
        None => Ok(first),
        Some(_) => Err(InvalidBatch::MoreThanOne),
    }
}

/// Returns the length of the batch at the start of `bytes`, or `None` if it is incomplete (Kafka's
/// `ByteBufferLogInputStream`).
fn next_batch_len(bytes: &[u8]) -> Result<Option<usize>, InvalidBatch> {
    let Some(field) = bytes.get(8..PREFIX_LEN) else { return Ok(None) };
    let batch_len = i32::from_be_bytes(field.try_into().expect("the slice has four bytes"));
    if batch_len < LENGTH_MIN {
        return Err(InvalidBatch::Corrupt(RecordError::BadLength { batch_len }));
    }
    let Some(&magic) = bytes.get(MAGIC_END - 1) else { return Ok(None) };
    let magic = magic as i8;
    if !(0..=2).contains(&magic) {
        return Err(InvalidBatch::Corrupt(RecordError::UnknownMagic { magic }));
    }
    let total = PREFIX_LEN + usize::try_from(batch_len).expect("checked above to be positive");
    Ok((total <= bytes.len()).then_some(total))
}

fn check_size(bytes_len: usize, rules: &ValidationConfig) -> Result<(), InvalidBatch> {
    if bytes_len > rules.message_bytes_max {
        return Err(InvalidBatch::TooLarge { bytes_len, bytes_max: rules.message_bytes_max });
    }
    if bytes_len > rules.segment_bytes_max {
        return Err(InvalidBatch::LargerThanSegment {
            bytes_len,
            bytes_max: rules.segment_bytes_max,
        });
    }
    Ok(())
}

fn check_header(header: &BatchHeader) -> Result<(), InvalidBatch> {
    let BatchHeader {
        base_offset,
        records_count,
        last_offset_delta,
        producer_id,
        base_sequence,
        ..
    } = *header;
    if base_offset != 0 {
        return Err(InvalidBatch::BaseOffset { base_offset });
    }
    if records_count <= 0 || i64::from(last_offset_delta) + 1 != i64::from(records_count) {
        return Err(InvalidBatch::Count { records_count, last_offset_delta });
    }
    if header.attributes.is_control() {
        return Err(InvalidBatch::Control);
    }
    if producer_id >= 0 && base_sequence < 0 {
        return Err(InvalidBatch::Sequence { producer_id, base_sequence });
    }
    Ok(())
}

fn source_codec(
    header: &BatchHeader,
    rules: &ValidationConfig,
) -> Result<Compression, InvalidBatch> {
    match header.attributes.compression() {
        Ok(Compression::Zstd) if !rules.zstd_allowed => {
            Err(InvalidBatch::UnsupportedCompression { codec: Compression::Zstd.codec() })
        }
        Ok(codec) => Ok(codec),
        Err(RecordError::UnknownCodec { codec }) => {
            Err(InvalidBatch::UnsupportedCompression { codec })
        }
        Err(error) => Err(InvalidBatch::Malformed(error)),
    }
}

/// The result of checking a batch's records.
struct RecordsSummary {
    max_timestamp: i64,
    /// Whether the offset deltas are 0, 1, 2, …
    dense: bool,
}

/// The fast path of [`check_records`]. Returns `None` unless a quick pass shows that all records
/// are valid.
fn skim_records(
    decompressed: &DecompressedBatch<'_>,
    rules: &ValidationConfig,
    now: WallMs,
) -> Option<RecordsSummary> {
    let header = decompressed.header();
    let skimmed = decompressed.skim()?;
    if header.attributes.timestamp_type() == TimestampType::LogAppendTime
        || (rules.keys_required && skimmed.has_null_key)
    {
        return None;
    }
    // The timestamp −1 is always allowed, so it could hide an out-of-bounds timestamp above it.
    let oldest = header
        .base_timestamp
        .checked_add(skimmed.timestamp_delta_min)
        .filter(|oldest| *oldest >= 0)?;
    let newest = header.base_timestamp.checked_add(skimmed.timestamp_delta_max)?;
    let in_bounds = timestamp_allowed(oldest, rules, now) && timestamp_allowed(newest, rules, now);
    (in_bounds || rules.timestamp_type == TimestampType::LogAppendTime)
        .then_some(RecordsSummary { max_timestamp: newest, dense: true })
}

fn check_records(
    decompressed: &DecompressedBatch<'_>,
    rules: &ValidationConfig,
    now: WallMs,
) -> Result<RecordsSummary, InvalidBatch> {
    let mut summary = RecordsSummary { max_timestamp: -1, dense: true };
    let mut null_keys = Vec::new();
    let mut bad_times = Vec::new();
    let stamped_by_client =
        decompressed.header().attributes.timestamp_type() == TimestampType::LogAppendTime;
    for (index, record) in (0..).zip(decompressed.records()) {
        let record = record.map_err(InvalidBatch::Malformed)?;
        let timestamp = decompressed.timestamp_of(&record);
        summary.max_timestamp = summary.max_timestamp.max(timestamp);
        summary.dense &= record.offset_delta == index;
        if rules.keys_required && record.key.is_none() && null_keys.len() < REPORTED_RECORDS_MAX {
            null_keys.push(index);
        }
        let allowed = match rules.timestamp_type {
            TimestampType::CreateTime => timestamp_allowed(timestamp, rules, now),
            TimestampType::LogAppendTime => !stamped_by_client,
        };
        if !allowed && bad_times.len() < REPORTED_RECORDS_MAX {
            bad_times.push(index);
        }
    }

    if !null_keys.is_empty() {
        return Err(InvalidBatch::NullKeys { indexes: null_keys });
    }
    if !bad_times.is_empty() {
        return Err(InvalidBatch::Timestamps { indexes: bad_times });
    }
    Ok(summary)
}

fn timestamp_allowed(timestamp: i64, rules: &ValidationConfig, now: WallMs) -> bool {
    let none = timestamp == -1;
    let back = now.0.saturating_sub(timestamp);
    let ahead = timestamp.saturating_sub(now.0);
    none || (back <= rules.timestamp_before_ms_max && ahead <= rules.timestamp_after_ms_max)
}

/// Rebuilds the batch with consecutive offset deltas and the given codec.
fn rebuild(
    decompressed: &DecompressedBatch<'_>,
    codec: Compression,
    level: Option<i32>,
) -> Result<Vec<u8>, InvalidBatch> {
    let header = decompressed.header();
    let options = BatchOptions { compression: codec, level, ..BatchOptions::default() };
    let mut builder =
        BatchBuilder::with_buffer(options, allocate(HEADER_LEN + decompressed.bytes().len())?);
    builder.set_attributes(header.attributes);
    builder.set_producer(ProducerStamp {
        id: header.producer_id,
        epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
    });
    let mut headers: Vec<Header<'_>> = Vec::new();
    for record in decompressed.records() {
        let record = record.map_err(InvalidBatch::Malformed)?;
        headers.clear();
        headers.extend(record.headers);
        let timestamp = header.base_timestamp.wrapping_add(record.timestamp_delta);
        builder.append(timestamp, record.key, record.value, &headers).map_err(|_| {
            InvalidBatch::TooLarge { bytes_len: builder.bytes_len(), bytes_max: i32::MAX as usize }
        })?;
    }
    builder.try_finish().ok_or(InvalidBatch::OUT_OF_MEMORY)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: WallMs = WallMs(1_700_000_000_000);
    type KeyValue<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

    fn rules() -> ValidationConfig {
        ValidationConfig {
            message_bytes_max: 1 << 20,
            segment_bytes_max: 1 << 30,
            keys_required: false,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_ms_max: i64::MAX,
            timestamp_after_ms_max: 3_600_000,
            compression: None,
            zstd_allowed: true,
        }
    }

    fn batch(codec: Compression, records: &[KeyValue<'_>]) -> Vec<u8> {
        let mut builder =
            BatchBuilder::new(BatchOptions { compression: codec, ..BatchOptions::default() });
        for (index, (key, value)) in (0..).zip(records) {
            builder
                .append(NOW.0 + index, *key, *value, &[Header { key: b"h", value: None }])
                .expect("fits");
        }
        builder.finish()
    }

    fn two(codec: Compression) -> Vec<u8> {
        batch(codec, &[(Some(b"k"), Some(b"a")), (Some(b"k"), None)])
    }

    /// Validates a batch of two records after applying `corrupt` and recomputing the CRC.
    fn check(
        corrupt: impl FnOnce(&mut Vec<u8>),
        rules: &ValidationConfig,
    ) -> Result<ValidBatch, InvalidBatch> {
        let mut bytes = two(Compression::None);
        corrupt(&mut bytes);
        if let Ok(mut whole) = BatchMut::new(&mut bytes) {
            whole.recompute_crc();
        }
        validate(&bytes.into(), rules, NOW)
    }

    #[test]
    fn valid_batch_is_not_copied() {
        for codec in Compression::ALL {
            let bytes = Bytes::from(two(codec));
            let valid = validate(&bytes, &rules(), NOW).expect("good");
            assert_eq!(valid.bytes.as_ptr(), bytes.as_ptr(), "{codec}");
            assert_eq!(valid.header.records_count, 2);
            assert_eq!(valid.append_time, None);
        }
    }

    #[test]
    fn records_must_be_exactly_one_batch() {
        let good = two(Compression::None);
        let check =
            |bytes: Vec<u8>| validate(&bytes.into(), &rules(), NOW).map(|valid| valid.bytes.len());
        assert_eq!(check(Vec::new()), Err(InvalidBatch::NoBatch));
        for cut in [1, 12, 16, 60, good.len() - 1] {
            assert_eq!(check(good[..cut].to_vec()), Err(InvalidBatch::NoBatch), "cut at {cut}");
        }
        assert_eq!(check([&good[..], &good[..]].concat()), Err(InvalidBatch::MoreThanOne));
        assert_eq!(
            check([&good[..], &[0; 10]].concat()),
            Ok(good.len()),
            "a tail too short for a batch"
        );
        assert!(matches!(check([&good[..], &[0; 70]].concat()), Err(InvalidBatch::Corrupt(_))));
    }

    #[test]
    fn invalid_headers_are_rejected() {
        let set = |at: usize, field: &'static [u8]| {
            move |bytes: &mut Vec<u8>| bytes[at..at + field.len()].copy_from_slice(field)
        };
        let rules = rules();
        assert!(matches!(check(set(16, &[1]), &rules), Err(InvalidBatch::OldFormat { magic: 1 })));
        assert!(matches!(check(set(16, &[3]), &rules), Err(InvalidBatch::Corrupt(_))));
        assert!(matches!(
            check(set(7, &[7]), &rules),
            Err(InvalidBatch::BaseOffset { base_offset: 7 })
        ));
        assert!(matches!(check(set(57, &[0, 0, 0, 3]), &rules), Err(InvalidBatch::Count { .. })));
        assert!(matches!(check(set(57, &[0, 0, 0, 0]), &rules), Err(InvalidBatch::Count { .. })));
        assert!(matches!(check(set(22, &[0x20]), &rules), Err(InvalidBatch::Control)));
        assert!(matches!(check(set(43, &[0; 8]), &rules), Err(InvalidBatch::Sequence { .. })));
        assert!(matches!(
            check(set(22, &[5]), &rules),
            Err(InvalidBatch::UnsupportedCompression { codec: 5 })
        ));
        assert!(matches!(check(set(22, &[1]), &rules), Err(InvalidBatch::Malformed(_))));
        let both = |bytes: &mut Vec<u8>| {
            set(57, &[0, 0, 0, 3])(bytes);
            set(23, &[0, 0, 0, 2])(bytes);
        };
        assert!(matches!(check(both, &rules), Err(InvalidBatch::Malformed(_))));
        let mut bytes = two(Compression::None);
        *bytes.last_mut().expect("bytes") ^= 1;
        assert!(matches!(
            validate(&bytes.into(), &rules, NOW),
            Err(InvalidBatch::Corrupt(RecordError::BadCrc { .. }))
        ));
    }

    #[test]
    fn errors_name_the_exceeded_limit() {
        let len = two(Compression::None).len();
        let small = ValidationConfig { message_bytes_max: len - 1, ..rules() };
        assert_eq!(
            check(|_| (), &small).map(|_| ()),
            Err(InvalidBatch::TooLarge { bytes_len: len, bytes_max: len - 1 })
        );
        let segment = ValidationConfig { segment_bytes_max: len - 1, ..rules() };
        assert_eq!(
            check(|_| (), &segment).map(|_| ()),
            Err(InvalidBatch::LargerThanSegment { bytes_len: len, bytes_max: len - 1 })
        );
        let old = ValidationConfig { zstd_allowed: false, ..rules() };
        let zstd = validate(&two(Compression::Zstd).into(), &old, NOW).map(|_| ());
        assert_eq!(zstd, Err(InvalidBatch::UnsupportedCompression { codec: 4 }));
    }

    #[test]
    fn compacted_topic_names_the_records_without_a_key() {
        let bytes = Bytes::from(batch(
            Compression::Gzip,
            &[(Some(b""), None), (None, None), (Some(b"k"), None), (None, None)],
        ));
        let compacted = ValidationConfig { keys_required: true, ..rules() };
        assert_eq!(
            validate(&bytes, &compacted, NOW).map(|_| ()),
            Err(InvalidBatch::NullKeys { indexes: vec![1, 3] })
        );
        assert!(validate(&bytes, &rules(), NOW).is_ok());
    }

    #[test]
    fn error_names_a_bounded_number_of_records() {
        let bytes =
            Bytes::from(batch(Compression::Zstd, &vec![(None, None); 3 * REPORTED_RECORDS_MAX]));
        let compacted = ValidationConfig { keys_required: true, ..rules() };
        let Err(InvalidBatch::NullKeys { indexes }) = validate(&bytes, &compacted, NOW) else {
            panic!("it has no keys")
        };
        assert!(indexes.into_iter().eq(0..REPORTED_RECORDS_MAX as i32));
        let old = ValidationConfig { timestamp_after_ms_max: -(1 << 40), ..rules() };
        let Err(InvalidBatch::Timestamps { indexes }) = validate(&bytes, &old, NOW) else {
            panic!("the timestamps are in the future")
        };
        assert_eq!(indexes.len(), REPORTED_RECORDS_MAX);
    }

    #[test]
    fn timestamps_have_bounds() {
        let narrow =
            ValidationConfig { timestamp_before_ms_max: 10, timestamp_after_ms_max: 0, ..rules() };
        assert_eq!(
            check(|_| (), &narrow).map(|_| ()),
            Err(InvalidBatch::Timestamps { indexes: vec![1] })
        );
        assert!(timestamp_allowed(-1, &narrow, NOW), "no timestamp at all");
        assert!(!timestamp_allowed(NOW.0 - 11, &narrow, NOW));
        assert!(timestamp_allowed(-2, &rules(), NOW), "no bound backwards by default");
        assert!(timestamp_allowed(i64::MIN, &rules(), NOW));
    }

    #[test]
    fn out_of_bounds_timestamp_is_found_at_any_index() {
        let narrow =
            ValidationConfig { timestamp_before_ms_max: 10, timestamp_after_ms_max: 10, ..rules() };
        let now = WallMs(100);
        for (times, is_good) in [
            ([100, 110, 90], true),
            ([100, 89, 100], false),
            ([100, 111, 100], false),
            ([100, 5, -1], false),
        ] {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            for time in times {
                builder.append(time, None, None, &[]).expect("fits");
            }
            let result = validate(&builder.finish().into(), &narrow, now)
                .map(|valid| valid.header.max_timestamp);
            assert_eq!(
                result,
                if is_good { Ok(110) } else { Err(InvalidBatch::Timestamps { indexes: vec![1] }) },
                "{times:?}"
            );
        }
    }

    #[test]
    fn validation_stops_at_the_work_limit() {
        let is_done = |source, target: Option<Compression>, work_bytes_max| {
            let topic =
                ValidationConfig { compression: target.map(|codec| (codec, None)), ..rules() };
            validate_within(&two(source).into(), &topic, NOW, work_bytes_max)
                .expect("good")
                .is_some()
        };
        let records_len = two(Compression::None).len() - HEADER_LEN;
        assert!(is_done(Compression::None, None, 0));
        for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
            assert_eq!(
                [0, records_len - 1, records_len].map(|work| is_done(codec, None, work)),
                [false, false, true],
                "{codec}"
            );
        }
        assert!(is_done(Compression::None, Some(Compression::Lz4), records_len));
        assert!(!is_done(Compression::None, Some(Compression::Gzip), records_len));
    }

    #[test]
    fn wrong_max_timestamp_is_corrected() {
        let lie =
            |bytes: &mut Vec<u8>| bytes[35..43].copy_from_slice(&(NOW.0 + 1000).to_be_bytes());
        let valid = check(lie, &rules()).expect("corrected");
        assert_eq!(valid.header.max_timestamp, NOW.0 + 1);
        BatchView::first(&valid.bytes).expect("a batch").check_crc().expect("with its checksum");
    }

    #[test]
    fn append_time_is_stamped_and_never_taken_from_a_client() {
        let topic = ValidationConfig { timestamp_type: TimestampType::LogAppendTime, ..rules() };
        let later = WallMs(NOW.0 + 50);
        let valid = validate(&two(Compression::Lz4).into(), &topic, later).expect("good");
        assert_eq!((valid.append_time, valid.header.max_timestamp), (Some(later), later.0));
        assert_eq!(valid.header.attributes.timestamp_type(), TimestampType::LogAppendTime);
        assert_eq!(valid.header.base_timestamp, NOW.0);
        let stamped = |bytes: &mut Vec<u8>| bytes[22] |= 8;
        assert_eq!(
            check(stamped, &topic).map(|_| ()),
            Err(InvalidBatch::Timestamps { indexes: vec![0, 1] })
        );
        let cleared = check(stamped, &rules()).expect("Kafka accepts this on a CreateTime topic");
        assert_eq!(cleared.header.attributes.timestamp_type(), TimestampType::CreateTime);
    }

    #[test]
    fn sparse_offset_deltas_are_renumbered() {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append_at(1, NOW.0, Some(b"a"), None, &[]).expect("fits");
        builder.append_at(5, NOW.0, Some(b"b"), None, &[]).expect("fits");
        let mut bytes = builder.finish();
        let mut header = BatchMut::new(&mut bytes).expect("a batch");
        header.set_last_offset_delta(1);
        header.recompute_crc();
        let valid = validate(&bytes.into(), &rules(), NOW).expect("corrected");
        let decompressed = BatchView::first(&valid.bytes)
            .expect("a batch")
            .decompress(1 << 20)
            .expect("decompresses");
        let deltas: Vec<i32> =
            decompressed.records().map(|record| record.expect("a record").offset_delta).collect();
        assert_eq!(deltas, [0, 1]);
    }

    #[test]
    fn topic_may_choose_the_codec() {
        for target in Compression::ALL {
            let topic = ValidationConfig { compression: Some((target, None)), ..rules() };
            let valid = validate(&two(Compression::Snappy).into(), &topic, NOW).expect("good");
            assert_eq!(valid.header.attributes.compression(), Ok(target));
            let view = BatchView::first(&valid.bytes).expect("a batch");
            view.check_crc().expect("with its checksum");
            let decompressed = view.decompress(1 << 20).expect("decompresses");
            let records: Vec<_> =
                decompressed.records().map(|record| record.expect("a record")).collect();
            assert_eq!(records.len(), 2);
            assert_eq!(records[0].value, Some(&b"a"[..]));
            assert_eq!(records[1].headers.count(), 1);
            assert_eq!(decompressed.timestamp_of(&records[1]), NOW.0 + 1);
        }
    }
}
