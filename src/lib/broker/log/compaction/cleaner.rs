//! Decides which records survive compaction and rewrites batches without the others, like Kafka's
//! `Cleaner`. It does no I/O.
//!
//! Offsets never change. A batch keeps its first and last offset even if it loses those records.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, Hasher, RandomState};

use siphasher::sip128::SipHasher13;

use crate::broker::log::AbortedTxn;
use crate::protocol::records::{
    Attributes, BatchBuilder, BatchHeader, BatchMut, BatchOptions, BatchView, Compression,
    DecompressedBatch, Header, ProducerStamp, RecordError, TimestampType,
};
use crate::types::WallMs;

/// The latest offset of each key in the dirty part of a log.
///
/// Keys are stored as randomly seeded 128-bit hashes, so memory does not depend on key size and a
/// client cannot cause collisions.
#[derive(Debug)]
pub struct KeyOffsets {
    hasher: SipHasher13,
    last: HashMap<(u64, u64), i64, BuildHasherDefault<Prehashed>>,
    keys_max: usize,
}

/// A hasher for map keys that are already random.
#[derive(Default)]
struct Prehashed(u64);

impl Hasher for Prehashed {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().fold(self.0, |hash, byte| hash.rotate_left(8) ^ u64::from(*byte));
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

impl KeyOffsets {
    /// Returns how many keys fit into `bytes_max` bytes.
    pub fn keys_within(bytes_max: usize) -> usize {
        // The hash table has a power of two of buckets and fills 7/8 of them. While it doubles, the
        // old table is allocated too.
        let bucket_bytes = size_of::<((u64, u64), i64)>() + 1;
        (bytes_max / bucket_bytes / 3 * 2).checked_ilog2().map_or(0, |power| (1 << power) / 8 * 7)
    }

    /// Creates an empty map for at most `keys_max` keys.
    pub fn new(keys_max: usize) -> KeyOffsets {
        let random = RandomState::new();
        KeyOffsets {
            hasher: SipHasher13::new_with_keys(random.hash_one(0), random.hash_one(1)),
            last: HashMap::default(),
            keys_max,
        }
    }

    /// Adds the keys of a batch. Call it in offset order. Control batches and aborted batches are
    /// ignored.
    ///
    /// Returns `false` if the map is too full for the batch. The caller then compacts only up to
    /// this batch.
    pub fn add(
        &mut self,
        batch: &BatchView<'_>,
        aborted: &AbortedRanges,
    ) -> Result<bool, RecordError> {
        if batch.header().attributes.is_control() || aborted.contains_batch(batch.header()) {
            return Ok(true);
        }
        let records_count = usize::try_from(batch.header().records_count).unwrap_or(0);
        if !self.last.is_empty() && self.last.len() + records_count > self.keys_max {
            return Ok(false);
        }
        for_each_hashed(&self.hasher, &batch.decompress(usize::MAX)?, |record| {
            if let Some(key) = record.key {
                self.last.insert(key, record.offset);
            }
        })?;
        Ok(true)
    }

    /// Whether the record has a key, and no later record has the same one.
    fn is_latest(&self, record: &HashedRecord) -> bool {
        record.key.is_some_and(|key| self.last.get(&key).is_none_or(|last| *last <= record.offset))
    }
}

struct HashedRecord {
    key: Option<(u64, u64)>,
    offset: i64,
    is_tombstone: bool,
}

/// Calls `each` for every record, in order. Records are parsed and hashed in groups first, so that
/// the CPU can overlap the cache misses of consecutive table lookups.
fn for_each_hashed(
    hasher: &SipHasher13,
    decompressed: &DecompressedBatch<'_>,
    mut each: impl FnMut(HashedRecord),
) -> Result<(), RecordError> {
    const GROUP_RECORDS: usize = 128;
    let mut group = Vec::new();
    for record in decompressed.records() {
        let record = record?;
        let key = record.key.map(|key| hasher.hash(key).as_u64());
        group.push(HashedRecord {
            key,
            offset: decompressed.offset_of(&record),
            is_tombstone: record.value.is_none(),
        });
        if group.len() == GROUP_RECORDS {
            for hashed in group.drain(..) {
                each(hashed);
            }
        }
    }
    for hashed in group {
        each(hashed);
    }
    Ok(())
}

/// The offset ranges of aborted transactions, by producer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AbortedRanges {
    /// Maps (producer id, first offset) to the marker's offset. The ranges of one producer do not
    /// overlap.
    ranges: BTreeMap<(i64, i64), i64>,
}

impl AbortedRanges {
    /// Indexes the given transactions.
    pub fn new(aborted: &[AbortedTxn]) -> AbortedRanges {
        AbortedRanges {
            ranges: aborted.iter().map(|txn| ((txn.producer_id, txn.first), txn.last)).collect(),
        }
    }

    fn contains_batch(&self, batch: &BatchHeader) -> bool {
        let producer = batch.producer_id;
        let mut before = self.ranges.range((producer, i64::MIN)..=(producer, batch.base_offset));
        batch.attributes.is_transactional()
            && before.next_back().is_some_and(|(_, last)| batch.last_offset() <= *last)
    }

    fn contains_marker(&self, marker: &BatchHeader) -> bool {
        let producer = marker.producer_id;
        let mut before = self.ranges.range((producer, i64::MIN)..=(producer, marker.base_offset));
        before.next_back().is_some_and(|(_, last)| *last == marker.base_offset)
    }
}

/// The parameters of a compaction run.
#[derive(Clone, Debug, Default)]
pub struct CleanerParams {
    /// The time of the run.
    pub now: WallMs,
    /// `delete.retention.ms`: how long a tombstone or marker is kept after the first run that saw
    /// it.
    pub delete_retention_ms: i64,
    /// Whether to keep tombstones and markers even if they have expired.
    pub keeps_tombstones: bool,
    /// The aborted transactions that overlap the compacted range.
    pub aborted: AbortedRanges,
    /// The last batch of each known producer. It is kept, even if empty, to preserve the producer's
    /// sequence and epoch.
    pub last_of_producers: BTreeMap<i64, LastOfProducer>,
    /// The last offset of the compacted range. Its batch is kept, even if empty, so that a follower
    /// can reach the log end (KAFKA-17076).
    pub last: Option<i64>,
}

/// A producer's last batch in its current epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastOfProducer {
    /// A data batch.
    Records {
        /// The last offset of the batch.
        last: i64,
    },
    /// The marker that started the epoch.
    Marker {
        /// The producer epoch.
        epoch: i16,
    },
}

/// With a `delete.retention.ms` of 100 years or more, tombstones get no delete horizon. Record
/// timestamps are stored relative to the horizon, and some clients overflow at 292 years. A horizon
/// would also outlast a later reduction of the config.
pub(in crate::broker::log) const FOREVER_MS: i64 = 100 * 365 * 24 * 3_600_000;

/// One compaction pass. It must see the log's batches in offset order, from the start.
#[derive(Debug)]
pub struct Cleaner<'a> {
    keys: &'a KeyOffsets,
    rules: CleanerParams,
    /// Producers with data seen since their last marker.
    open: BTreeSet<i64>,
    /// The offsets of abort markers whose transactions have no records left.
    orphaned_markers: BTreeSet<i64>,
    /// The highest leader epoch so far, starting at 0.
    epoch: i32,
    /// Tombstones and markers from this offset on stay, even if they have expired.
    pub(in crate::broker::log) removal_limit: i64,
    /// The end of the last batch that stayed only for that reason.
    pub(in crate::broker::log) blocked_to: i64,
}

impl<'a> Cleaner<'a> {
    /// Creates a pass that keeps the latest record of each key in `keys`, and all records with
    /// other keys.
    pub fn new(keys: &'a KeyOffsets, rules: CleanerParams) -> Cleaner<'a> {
        Cleaner {
            keys,
            rules,
            open: BTreeSet::new(),
            orphaned_markers: BTreeSet::new(),
            epoch: 0,
            removal_limit: i64::MAX,
            blocked_to: 0,
        }
    }

    /// Returns and clears the offsets of abort markers whose transactions have no records left.
    ///
    /// These transactions must leave the transaction index. Once the marker is removed too, a
    /// consumer that received one would never see it end, and would drop all later records of its
    /// producer.
    pub fn take_bare_markers(&mut self) -> BTreeSet<i64> {
        std::mem::take(&mut self.orphaned_markers)
    }

    /// Appends what remains of one batch to `out`, which may be nothing.
    pub fn clean(&mut self, batch: &BatchView<'_>, out: &mut Vec<u8>) -> Result<(), RecordError> {
        let header = batch.header();
        if header.attributes.is_control() {
            self.clean_marker(batch, out)?;
        } else {
            // An emptied batch counts too. Without its marker, a replica that replays the log would
            // consider the transaction open forever.
            if header.attributes.is_transactional() {
                self.open.insert(header.producer_id);
            }
            self.clean_data(batch, out)?;
        }
        self.epoch = self.epoch.max(header.leader_epoch);
        Ok(())
    }

    /// Keeps a marker while its transaction has data, and after that until its delete horizon.
    fn clean_marker(
        &mut self,
        batch: &BatchView<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), RecordError> {
        let header = *batch.header();
        let has_data = self.open.remove(&header.producer_id);
        if has_data {
            out.extend_from_slice(batch.bytes());
            return Ok(());
        }
        if self.rules.aborted.contains_marker(&header) {
            self.orphaned_markers.insert(header.base_offset);
        }

        match self.check_horizon(&header) {
            Horizon::Passed if !self.must_keep(&header) => (),
            // Kafka keeps only the header here, which breaks aiokafka and kafka-python. The control
            // record costs 17 bytes.
            Horizon::Passed | Horizon::Ahead => out.extend_from_slice(batch.bytes()),
            Horizon::New(horizon) => {
                let decompressed = batch.decompress(usize::MAX)?;
                out.extend(rebuild(
                    &decompressed,
                    header.attributes,
                    Some(horizon),
                    std::iter::repeat(true),
                )?);
            }
        }
        Ok(())
    }

    fn clean_data(&mut self, batch: &BatchView<'_>, out: &mut Vec<u8>) -> Result<(), RecordError> {
        let header = *batch.header();
        if self.rules.aborted.contains_batch(&header) {
            self.keep_empty_if_needed(&header, out);
            return Ok(());
        }

        let decompressed = batch.decompress(usize::MAX)?;
        let horizon = self.check_horizon(&header);
        let mut keep_flags = Vec::new();
        let mut kept = 0;
        let mut tombstones = false;
        for_each_hashed(&self.keys.hasher, &decompressed, |record| {
            let is_expired = record.is_tombstone && matches!(horizon, Horizon::Passed);
            let is_kept = !is_expired && self.keys.is_latest(&record);
            keep_flags.push(is_kept);
            kept += i32::from(is_kept);
            tombstones |= is_kept & record.is_tombstone;
        })?;

        let new_horizon = match horizon {
            Horizon::New(horizon) if tombstones => Some(horizon),
            Horizon::New(_) | Horizon::Ahead | Horizon::Passed => None,
        };
        if kept == 0 {
            self.keep_empty_if_needed(&header, out);
        } else if kept == header.records_count && new_horizon.is_none() {
            out.extend_from_slice(batch.bytes());
        } else {
            // Keep an existing horizon only while the batch has tombstones.
            let keeps_horizon = tombstones && header.attributes.has_delete_horizon();
            let old = keeps_horizon.then_some(header.base_timestamp);
            out.extend(rebuild(&decompressed, header.attributes, new_horizon.or(old), keep_flags)?);
        }
        Ok(())
    }

    /// Returns the state of a batch's delete horizon. Sets `blocked_to` if only `removal_limit`
    /// keeps the batch.
    fn check_horizon(&mut self, header: &BatchHeader) -> Horizon {
        if !header.attributes.has_delete_horizon() {
            match self.rules.delete_retention_ms {
                FOREVER_MS.. => Horizon::Ahead,
                ms => Horizon::New(self.rules.now.0.saturating_add(ms)),
            }
        } else if header.base_timestamp > self.rules.now.0 || self.rules.keeps_tombstones {
            Horizon::Ahead
        } else if header.last_offset() < self.removal_limit {
            Horizon::Passed
        } else {
            self.blocked_to = header.last_offset() + 1;
            Horizon::Ahead
        }
    }

    /// Returns whether the batch must be kept even if empty: it holds a producer's sequence, ends
    /// the compacted range or starts a leader epoch. A follower learns epochs only from batches.
    /// Without the first one it could later let an old leader keep uncommitted records.
    fn must_keep(&self, header: &BatchHeader) -> bool {
        let of_producer = match self.rules.last_of_producers.get(&header.producer_id) {
            Some(LastOfProducer::Records { last }) => *last == header.last_offset(),
            Some(LastOfProducer::Marker { epoch }) => {
                header.attributes.is_control() && *epoch == header.producer_epoch
            }
            None => false,
        };
        of_producer
            || self.rules.last == Some(header.last_offset())
            || header.leader_epoch > self.epoch
    }

    /// Appends an empty version of a batch that has lost all its records, if the batch must be
    /// kept.
    fn keep_empty_if_needed(&self, header: &BatchHeader, out: &mut Vec<u8>) {
        if !self.must_keep(header) {
            return;
        }
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.set_attributes(header.attributes);
        builder.set_producer(producer_of(header));
        let mut batch = builder.finish_like(header);
        set_max_timestamp(&mut batch, header.max_timestamp);
        out.extend(batch);
    }
}

/// The state of a batch's delete horizon, which is the time from which its tombstones or marker may
/// be removed.
enum Horizon {
    /// The batch has no horizon yet, and gets this one.
    New(i64),
    /// They must be kept for now.
    Ahead,
    /// They may be removed.
    Passed,
}

/// Rebuilds a batch with the records for which `keep_flags` is true, at their original offsets.
fn rebuild(
    decompressed: &DecompressedBatch<'_>,
    attributes: Attributes,
    horizon: Option<i64>,
    keep_flags: impl IntoIterator<Item = bool>,
) -> Result<Vec<u8>, RecordError> {
    let header = decompressed.header();
    let compression = attributes.compression()?;
    let mut builder = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
    builder.set_attributes(without_horizon(attributes));
    builder.set_producer(producer_of(header));
    if let Some(horizon) = horizon {
        builder.set_delete_horizon(horizon);
    }

    let mut headers: Vec<Header<'_>> = Vec::new();
    for (record, keep_flags) in decompressed.records().zip(keep_flags) {
        let record = record?;
        if !keep_flags {
            continue;
        }
        headers.clear();
        headers.extend(record.headers);
        let timestamp = header.base_timestamp.wrapping_add(record.timestamp_delta);
        let added =
            builder.append_at(record.offset_delta, timestamp, record.key, record.value, &headers);
        added.map_err(|_| RecordError::TooLarge { bytes_max: i32::MAX as usize })?;
    }

    let mut batch = builder.finish_like(header);
    if attributes.timestamp_type() == TimestampType::LogAppendTime {
        set_max_timestamp(&mut batch, header.max_timestamp);
    }
    Ok(batch)
}

/// Clears the delete horizon flag. The builder sets it again if needed.
fn without_horizon(attributes: Attributes) -> Attributes {
    let plain = Attributes::default()
        .with_compression(attributes.compression().unwrap_or(Compression::None))
        .with_timestamp_type(attributes.timestamp_type());
    let plain = if attributes.is_transactional() { plain.transactional() } else { plain };
    if attributes.is_control() { plain.control() } else { plain }
}

fn producer_of(header: &BatchHeader) -> ProducerStamp {
    ProducerStamp {
        id: header.producer_id,
        epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
    }
}

fn set_max_timestamp(batch: &mut [u8], max_timestamp: i64) {
    let mut header = BatchMut::new(batch).expect("the builder produced a valid batch");
    header.set_max_timestamp(max_timestamp);
    header.recompute_crc();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::{ControlType, control_batch, split_batches};

    const NOW: WallMs = WallMs(1_700_000_000_000);
    const RETENTION: i64 = 1000;

    fn rules(now: WallMs) -> CleanerParams {
        CleanerParams { now, delete_retention_ms: RETENTION, ..CleanerParams::default() }
    }

    /// Builds a batch at `base` from `key=value` words. A bare `key` is a tombstone.
    fn batch(base: i64, records: &str, producer: ProducerStamp, transactional: bool) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchOptions {
            compression: Compression::Gzip,
            ..BatchOptions::default()
        });
        builder.set_producer(producer);
        if transactional {
            builder.set_attributes(Attributes::default().transactional());
        }
        for word in records.split_whitespace() {
            let (key, value) =
                word.split_once('=').map_or((word, None), |(key, value)| (key, Some(value)));
            builder
                .append(base, Some(key.as_bytes()), value.map(str::as_bytes), &[])
                .expect("fits");
        }
        at(base, builder.finish())
    }

    fn plain(base: i64, records: &str) -> Vec<u8> {
        batch(base, records, ProducerStamp::NONE, false)
    }

    fn at(base: i64, mut batch: Vec<u8>) -> Vec<u8> {
        BatchMut::new(&mut batch).expect("a batch").set_base_offset(base);
        batch
    }

    fn clean(log: &[u8], rules: CleanerParams) -> Vec<u8> {
        let mut keys = KeyOffsets::new(usize::MAX);
        for batch in split_batches(log) {
            assert!(keys.add(&batch.expect("a batch"), &rules.aborted).expect("records"));
        }
        let mut cleaner = Cleaner::new(&keys, rules);
        let mut out = Vec::new();
        for batch in split_batches(log) {
            cleaner.clean(&batch.expect("a batch"), &mut out).expect("cleans");
        }
        out
    }

    /// Formats each batch as `first-last[offset:key=value …]`.
    fn show(log: &[u8]) -> String {
        let mut text = Vec::new();
        for batch in split_batches(log) {
            let batch = batch.expect("a batch");
            batch.check_crc().expect("its checksum");
            let decompressed = batch.decompress(1 << 20).expect("decompresses");
            let records: Vec<String> = decompressed
                .records()
                .map(|record| {
                    let record = record.expect("a record");
                    let word = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                    let value =
                        record.value.map_or(String::new(), |value| format!("={}", word(value)));
                    format!(
                        "{}:{}{value}",
                        decompressed.offset_of(&record),
                        record.key.map_or("-".into(), word)
                    )
                })
                .collect();
            let header = batch.header();
            let kind =
                if header.attributes.is_control() { "marker".into() } else { records.join(" ") };
            text.push(format!("{}-{}[{kind}]", header.base_offset, header.last_offset()));
        }
        text.join(" ")
    }

    #[test]
    fn first_batch_of_an_epoch_is_kept() {
        let of = |epoch, mut batch: Vec<u8>| {
            BatchMut::new(&mut batch).expect("a batch").set_leader_epoch(epoch);
            batch
        };
        let log = [
            of(0, plain(0, "a=1")),
            of(2, plain(1, "a=2")),
            of(2, plain(2, "a=3")),
            of(2, plain(3, "a=4")),
        ]
        .concat();
        let twice = clean(&clean(&log, rules(NOW)), rules(NOW));
        assert_eq!(show(&twice), "1-1[] 3-3[3:a=4]");
        assert_eq!(BatchView::first(&twice).expect("a batch").header().leader_epoch, 2);
    }

    #[test]
    fn latest_record_of_each_key_keeps_its_offset() {
        let log = [plain(0, "a=1 b=1 a=2"), plain(3, "c=1"), plain(4, "b=2 c=2")].concat();
        assert_eq!(show(&clean(&log, rules(NOW))), "0-2[2:a=2] 4-5[4:b=2 5:c=2]");
    }

    #[test]
    fn large_batch_keeps_the_last_record_of_each_key() {
        let records: String = (0..300).map(|offset| format!("{}=v ", offset / 3)).collect();
        let kept: Vec<String> = (0..100).map(|key| format!("{}:{key}=v", 3 * key + 2)).collect();
        assert_eq!(
            show(&clean(&plain(0, &records), rules(NOW))),
            format!("0-299[{}]", kept.join(" "))
        );
    }

    #[test]
    fn untouched_batch_is_the_same_bytes() {
        let log = plain(7, "a=1 b=2");
        assert_eq!(clean(&log, rules(NOW)), log);
    }

    #[test]
    fn records_without_a_key_are_removed() {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(0, None, Some(b"x"), &[]).expect("fits");
        assert_eq!(show(&clean(&builder.finish(), rules(NOW))), "");
    }

    #[test]
    fn tombstone_outlives_its_key_by_the_retention() {
        let log = [plain(0, "a=1"), plain(1, "a b=1")].concat();
        let first = clean(&log, rules(NOW));
        assert_eq!(show(&first), "1-2[1:a 2:b=1]");
        let header = *BatchView::first(&first).expect("a batch").header();
        assert!(header.attributes.has_delete_horizon());
        assert_eq!(header.base_timestamp, NOW.0 + RETENTION);
        assert_eq!(header.max_timestamp, 1, "record timestamps are unchanged");
        let second = clean(&first, rules(WallMs(NOW.0 + RETENTION - 1)));
        assert_eq!(second, first);
        let third = clean(&second, rules(WallMs(NOW.0 + RETENTION)));
        assert_eq!(show(&third), "1-2[2:b=1]");
        assert!(
            !BatchView::first(&third).expect("a batch").header().attributes.has_delete_horizon()
        );
    }

    #[test]
    fn unlimited_delete_retention_sets_no_horizon() {
        let log = plain(0, "a b=1");
        for delete_retention_ms in [FOREVER_MS, i64::MAX] {
            assert_eq!(clean(&log, CleanerParams { delete_retention_ms, ..rules(NOW) }), log);
        }
    }

    #[test]
    fn last_batch_of_a_producer_is_kept_empty() {
        let producer = ProducerStamp { id: 9, epoch: 1, base_sequence: 5 };
        let log = [batch(0, "a=1 a=2", producer, false), plain(2, "a=3")].concat();
        let mut rules = rules(NOW);
        assert_eq!(show(&clean(&log, rules.clone())), "2-2[2:a=3]");
        rules.last_of_producers.insert(9, LastOfProducer::Records { last: 1 });
        let cleaned = clean(&log, rules);
        assert_eq!(show(&cleaned), "0-1[] 2-2[2:a=3]");
        let header = *BatchView::first(&cleaned).expect("a batch").header();
        assert_eq!(
            (
                header.producer_id,
                header.producer_epoch,
                header.base_sequence,
                header.last_sequence()
            ),
            (9, 1, 5, 6)
        );
    }

    fn aborted(first: i64, last: i64) -> AbortedRanges {
        AbortedRanges::new(&[AbortedTxn { producer_id: 3, first, last, last_stable: last + 1 }])
    }

    #[test]
    fn abort_marker_is_removed_one_run_and_one_horizon_after_its_data() {
        let producer = ProducerStamp { id: 3, epoch: 0, base_sequence: 0 };
        let abort = at(1, control_batch(ControlType::Abort, 0, producer, NOW.0));
        let log = [batch(0, "a=1", producer, true), abort].concat();
        let older = [&plain(0, "a=0")[..], &at(1, batch(1, "a=1", producer, true))].concat();
        let older = clean(&older, CleanerParams { aborted: aborted(1, 2), ..rules(NOW) });
        assert_eq!(show(&older), "0-0[0:a=0]", "an aborted record replaces no earlier value");
        let aborted = CleanerParams { aborted: aborted(0, 1), ..rules(NOW) };
        let first = clean(&log, aborted.clone());
        assert_eq!(show(&first), "1-1[marker]");
        let second = clean(&first, aborted.clone());
        assert_eq!(show(&second), "1-1[marker]");
        assert!(
            BatchView::first(&second).expect("a batch").header().attributes.has_delete_horizon()
        );
        assert_eq!(clean(&second, aborted.clone()), second);
        let late = CleanerParams { now: WallMs(NOW.0 + RETENTION), ..aborted };
        assert_eq!(
            clean(&second, CleanerParams { last: Some(1), ..late.clone() }),
            second,
            "the last batch is kept"
        );
        let last_of_producers = [(3, LastOfProducer::Marker { epoch: 0 })].into();
        assert_eq!(
            clean(&second, CleanerParams { last_of_producers, ..late.clone() }),
            second,
            "so does a producer's last marker"
        );
        assert_eq!(show(&clean(&second, late)), "");
    }

    #[test]
    fn commit_marker_stays_with_its_data() {
        let producer = ProducerStamp { id: 3, epoch: 0, base_sequence: 0 };
        let commit = at(1, control_batch(ControlType::Commit, 0, producer, NOW.0));
        let log = [batch(0, "a=1", producer, true), commit].concat();
        let late = rules(WallMs(NOW.0 + 10 * RETENTION));
        assert_eq!(clean(&log, late.clone()), log);
        assert_eq!(
            show(&clean(&[&log[..], &plain(2, "a=2")].concat(), late)),
            "1-1[marker] 2-2[2:a=2]"
        );
    }

    #[test]
    fn key_capacity_matches_the_hash_table() {
        assert_eq!([0, 1 << 20, 128 << 20].map(KeyOffsets::keys_within), [0, 14_336, 1_835_008]);
        let mut keys = KeyOffsets::new(14_336);
        (0..14_336).for_each(|key| assert_eq!(keys.last.insert((key, 0), 0), None));
        assert_eq!(keys.last.capacity(), 14_336);
    }

    #[test]
    fn keys_have_a_limit() {
        let mut keys = KeyOffsets::new(10);
        let none = AbortedRanges::default();
        let one = plain(0, "a=1");
        let mut huge = one.clone();
        huge[57..61].copy_from_slice(&i32::MAX.to_be_bytes());
        assert!(keys.add(&BatchView::first(&one).expect("a batch"), &none).expect("records"));
        assert!(
            !keys.add(&BatchView::first(&huge).expect("a batch"), &none).expect("the disk is full")
        );
    }
}
