//! Helpers for the log's tests, and tests of appends, reads and housekeeping.

mod buffered;
mod compact;
mod follower;
mod golden;
pub(crate) mod harm;
mod model;
mod recovery;
pub(crate) mod repair;
mod spare;
mod tail_copy;
mod txn;
mod uncached;
pub(crate) mod valid_states;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;

use super::*;
use crate::config::{Layers, Settings, TopicConfig};
use crate::protocol::records::{
    Attributes, BatchBuilder, BatchOptions, BatchView, ControlType, ProducerStamp, control_batch,
    split_batches,
};
use crate::types::{PartitionIndex, TopicName, Uuid};

pub(crate) const NOW: WallMs = WallMs(1_700_000_000_000);

pub(crate) fn config(set: &[(&str, &str)]) -> Arc<LogConfig> {
    let own: Settings =
        set.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let fixed = Settings::new();
    let live = Settings::new();
    let layers = Layers { fixed: &fixed, node: &live, cluster: &live };
    Arc::new(LogConfig { topic: TopicConfig::read(&layers, &own), producer_expiry_ms: 86_400_000 })
}

pub(crate) fn offset(n: i64) -> Offset {
    Offset::new(n).expect("not negative")
}

pub(crate) fn epoch(n: i32) -> LeaderEpoch {
    LeaderEpoch::new(n).expect("not negative")
}

pub(crate) const CLEAN: RecoveryParams = RecoveryParams::after(Shutdown::Clean);
pub(crate) const DIED: RecoveryParams = RecoveryParams { shutdown: Shutdown::ProcessDied, ..CLEAN };
pub(super) const POWER: RecoveryParams = RecoveryParams { shutdown: Shutdown::PowerLost, ..CLEAN };

pub(crate) fn open(dir: &Path, config: &Arc<LogConfig>, opened: RecoveryParams) -> Log {
    try_open(dir, config, opened).expect("opens")
}

pub(super) fn try_open(
    dir: &Path,
    config: &Arc<LogConfig>,
    opened: RecoveryParams,
) -> Result<Log, LogError> {
    let tp = TopicPartition {
        topic: TopicName::new("t").expect("a name"),
        partition: PartitionIndex::new(0).expect("a number"),
    };
    Log::open(dir.join("t-0"), tp, Uuid::from_random([7; 16]), Arc::clone(config), opened, NOW)
}

pub(crate) fn batch(values: &[&[u8]], timestamp: i64) -> ValidBatch {
    stamped(values, timestamp, ProducerStamp::NONE, Attributes::default())
}

pub(super) fn stamped(
    values: &[&[u8]],
    timestamp: i64,
    producer: ProducerStamp,
    attributes: Attributes,
) -> ValidBatch {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.set_producer(producer);
    builder.set_attributes(attributes);
    for (i, value) in values.iter().enumerate() {
        builder.append(timestamp + i as i64, Some(b"k"), Some(value), &[]).expect("fits");
    }
    ValidBatch::trusted(Bytes::from(builder.finish())).expect("a batch")
}

/// Reads every batch from `from` on, at most `bytes_max` at a time. Returns each one's base offset,
/// leader epoch and remaining bytes.
pub(super) fn read_all(log: &Log, from: Offset, bytes_max: usize) -> Vec<(i64, i32, Vec<u8>)> {
    let mut found = Vec::new();
    let mut at = from;
    while let Some(slice) = log.read(at, bytes_max, log.end(), true).expect("reads") {
        let bytes = slice.to_vec().expect("reads");
        let mut batches = split_batches(&bytes);
        for view in &mut batches {
            let view = view.expect("a batch");
            view.check_crc().expect("the CRC is valid");
            let header = view.header();
            found.push((header.base_offset, header.leader_epoch, view.bytes()[16..].to_vec()));
            at = offset(header.last_offset()).next();
        }
        assert!(batches.rest().is_empty(), "whole batches only");
    }
    assert_eq!(at, log.end());
    found
}

/// Replicates `log` to `follower` until that has caught up.
pub(super) fn copy(log: &Log, follower: &mut Log) {
    while let Some(slice) = log.read(follower.end(), usize::MAX, log.end(), true).expect("reads") {
        follower
            .append_as_follower(&slice.to_vec().expect("reads"), epoch(99), NOW)
            .expect("copies");
    }
}

#[test]
fn appended_batches_are_read_as_they_are_stored() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[("segment.bytes", "1048576")]);
    let mut log = open(dir.path(), &config, CLEAN);
    let mut want = Vec::new();
    for i in 0..2000i64 {
        let value = vec![i as u8; 100 + (i as usize % 13) * 300];
        let batch = batch(&[&value, b"x"], NOW.0 + i);
        let appended = log.append_as_leader(&batch, epoch(3), NOW).expect("appends");
        assert_eq!((appended.first, appended.last), (offset(2 * i), offset(2 * i + 1)));
        want.push((2 * i, 3, batch.bytes[16..].to_vec()));
    }
    assert!(log.segments_count() > 2);
    for bytes_max in [1, 3000, 100_000, usize::MAX] {
        assert_eq!(read_all(&log, Offset::ZERO, bytes_max), want);
    }
    // A read that starts inside a batch returns all of it. The upper bound never splits a batch.
    for at in [0, 1, 77, 2000, 3999] {
        let slice = log
            .read(offset(at), 1, log.end(), true)
            .expect("reads")
            .expect("exists")
            .to_vec()
            .expect("reads");
        assert_eq!(BatchView::first(&slice).expect("a batch").header().base_offset, at / 2 * 2);
        assert!(log.read(offset(at), 60, log.end(), false).expect("reads").is_none());
        let upper = offset(at + 21).min(log.end());
        let Some(slice) = log.read(offset(at), usize::MAX, upper, true).expect("reads") else {
            continue;
        };
        let bytes = slice.to_vec().expect("reads");
        let last =
            split_batches(&bytes).last().expect("one").expect("a batch").header().last_offset();
        // `has_more` is set only if a complete batch below the bound was left out.
        let more = log.read_within(ReadBounds::of(offset(at)..upper)).expect("reads").has_more;
        assert_eq!(more, last + 2 < upper.get(), "{last} {upper}");
        let more = log
            .read_within(ReadBounds { bytes_max: 1, ..ReadBounds::of(offset(at)..upper) })
            .expect("reads")
            .has_more;
        assert_eq!(more, at / 2 * 2 + 3 < upper.get(), "{at} {upper}");
        assert!(
            last < upper.get()
                && (upper.get() - last < 3
                    || log.segments.iter().any(|s| s.base == offset(last + 1))),
            "{last} {upper}"
        );
    }
    assert!(matches!(
        log.read(offset(4001), 1, log.end(), true),
        Err(ReadError::OutOfRange { .. })
    ));
    assert!(log.read(offset(4000), 1, log.end(), true).expect("reads").is_none());
    log.close(NOW).expect("closes");
    assert_eq!(read_all(&open(dir.path(), &config, CLEAN), Offset::ZERO, 50_000), want);
}

/// A sequential read reuses the position at which the last one ended. Truncation must invalidate
/// that position.
#[test]
fn sequential_read_after_a_truncation_sees_the_new_records() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    let fill = |log: &mut Log, bytes: usize| {
        for _ in 0..200 {
            log.append_as_leader(&batch(&[&vec![7; bytes], b"two"], NOW.0), epoch(0), NOW)
                .expect("appends");
        }
    };
    fill(&mut log, 900);
    let slice = log.read(offset(100), 10_000, log.end(), true).expect("reads").expect("exists");
    let bytes = slice.to_vec().expect("reads");
    let last = split_batches(&bytes).last().expect("one").expect("a batch").header().last_offset();
    log.truncate_to(offset(100), NOW).expect("truncates");
    fill(&mut log, 1000);
    let next = offset(last).next();
    let found = read_all(&log, next, 10_000);
    assert_eq!(found.first().map(|(base, _, _)| *base), Some(next.get()));
    assert_eq!(
        found,
        read_all(&log, offset(100), 1_000_000)
            .split_off(usize::try_from(next.get() - 100).expect("small") / 2)
    );
}

#[test]
fn transaction_is_unstable_until_its_marker_is_below_the_watermark() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    let producer = |base_sequence| ProducerStamp { id: 5, epoch: 0, base_sequence };
    let append = |log: &mut Log, batch: &ValidBatch| {
        log.append_as_leader(batch, epoch(0), NOW).expect("appends")
    };
    append(&mut log, &batch(&[b"plain"], 1));
    append(
        &mut log,
        &stamped(&[b"a", b"b"], NOW.0, producer(0), Attributes::default().transactional()),
    );
    assert_eq!(log.first_unstable(log.end()), Some(offset(1)));
    let outside = stamped(&[b"c"], NOW.0, producer(2), Attributes::default());
    assert!(matches!(
        log.append_as_leader(&outside, epoch(0), NOW),
        Err(AppendError::TransactionOpen { .. })
    ));
    let marker =
        ValidBatch::trusted(Bytes::from(control_batch(ControlType::Abort, 9, producer(-1), NOW.0)))
            .expect("a batch");
    append(&mut log, &marker);
    assert_eq!(
        (log.first_unstable(offset(3)), log.first_unstable(offset(4))),
        (Some(offset(1)), None)
    );
    let again = |log: &Log| {
        let aborted = log.aborted(Offset::ZERO, log.end()).expect("reads");
        assert_eq!(
            aborted
                .iter()
                .map(|a| (a.producer_id, a.first, a.last, a.last_stable))
                .collect::<Vec<_>>(),
            [(5, 1, 3, 4)]
        );
        assert_eq!(log.aborted(Offset::ZERO, offset(1)).expect("reads").len(), 0);
        assert_eq!(
            log.producers()
                .map(|p| (p.id, p.last_sequence, p.coordinator_epoch))
                .collect::<Vec<_>>(),
            [(5, 1, 9)]
        );
    };
    again(&log);
    drop(log);
    for opened in [DIED, POWER] {
        let log = open(dir.path(), &config, opened);
        again(&log);
        drop(log);
    }
    let log = open(dir.path(), &config, DIED);
    log.close(NOW).expect("closes");
    again(&open(dir.path(), &config, CLEAN));
}

/// The record timestamps may be older than the producer expiry, but retries must still be
/// deduplicated.
#[test]
fn producer_with_old_timestamps_does_not_expire_early() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    let old = stamped(
        &[b"old"],
        1000,
        ProducerStamp { id: 5, epoch: 0, base_sequence: 0 },
        Attributes::default(),
    );
    log.append_as_leader(&old, epoch(0), NOW).expect("appends");
    log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds");
    assert!(log.append_as_leader(&old, epoch(0), NOW).expect("exists").duplicate);
    for (later, known) in [(86_399_999, 1), (86_400_000, 0)] {
        log.housekeeping(WallMs(NOW.0 + later), log.end(), false).expect("housekeeping succeeds");
        assert_eq!(log.producers().count(), known);
    }
}

#[test]
fn duplicate_batch_reports_the_original_append_time() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[("message.timestamp.type", "LogAppendTime")]), CLEAN);
    for (now, duplicate) in [(NOW, false), (WallMs(NOW.0 + 5000), true)] {
        let producer = ProducerStamp { id: 5, epoch: 0, base_sequence: 0 };
        let batch = ValidBatch {
            append_time: Some(now),
            ..stamped(&[b"once"], now.0, producer, Attributes::default())
        };
        let appended = log.append_as_leader(&batch, epoch(0), now).expect("appends");
        assert_eq!((appended.append_time, appended.duplicate), (Some(NOW), duplicate));
    }
}

/// If their age counted from when the segment was opened, frequent restarts would prevent
/// retention, and new records would expire with old ones.
#[test]
fn records_without_timestamps_use_the_file_modification_time() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[("retention.ms", "1000")]);
    let mut log = open(dir.path(), &config, CLEAN);
    log.append_as_leader(&batch(&[b"timeless"], -1), epoch(0), NOW).expect("appends");
    log.close(NOW).expect("closes");
    for (age_ms, left) in [(1000, 1), (1001, 0)] {
        set_age(&dir.path().join("t-0").join(format!("{:020}.log", 0)), age_ms);
        let mut log = open(dir.path(), &config, CLEAN);
        log.housekeeping(NOW, log.end(), true).expect("housekeeping succeeds");
        assert_eq!((log.end() - log.start()).get(), left, "{age_ms}");
    }
}

#[test]
fn a_slow_machine_clock_does_not_age_records_without_timestamps() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[("retention.ms", "1000")]), CLEAN);
    log.append_as_leader(&batch(&[b"timeless"], -1), epoch(0), NOW).expect("appends");
    log.roll(NOW).expect("rolls");
    log.set_file_lag_ms(5000);
    for (age_ms, left) in [(6000, 1), (6001, 0)] {
        set_age(&log.dir().join(format!("{:020}.log", 0)), age_ms);
        log.retain(NOW, log.end(), true).expect("retention succeeds");
        assert_eq!((log.end() - log.start()).get(), left, "{age_ms}");
    }
}

/// Sets a file's modification time to `ms` before [`NOW`].
pub(super) fn set_age(path: &Path, ms: i64) {
    let at = UNIX_EPOCH + Duration::from_millis((NOW.0 - ms).unsigned_abs());
    std::fs::File::open(path).and_then(|file| file.set_modified(at)).expect("sets the time");
}

/// Without a minimum compaction lag, a producer's clock being ahead must not delay compaction.
#[test]
fn records_with_future_timestamps_are_compacted() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(
        dir.path(),
        &config(&[("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")]),
        CLEAN,
    );
    log.append_as_leader(&batch(&[b"one", b"two"], NOW.0 + 60_000), epoch(0), NOW)
        .expect("appends");
    log.roll(NOW).expect("rolls");
    assert!(log.compact_job(NOW, log.end()).expect("a job").is_some());
}

/// This must hold even for a topic with so few writes that its segment would stay active for a
/// week.
#[test]
fn max_compaction_lag_rolls_the_segment_on_append() {
    let dir = tempfile::tempdir().expect("a directory");
    let set = [
        ("cleanup.policy", "compact"),
        ("max.compaction.lag.ms", "1000"),
        ("min.cleanable.dirty.ratio", "1"),
    ];
    let mut log = open(dir.path(), &config(&set), CLEAN);
    let append = |log: &mut Log, after_ms: i64| {
        log.append_as_leader(
            &batch(&[b"one"], NOW.0 + after_ms),
            epoch(0),
            WallMs(NOW.0 + after_ms),
        )
        .expect("appends");
        log.segments_count()
    };
    assert_eq!([0, 1000, 1001].map(|after_ms| append(&mut log, after_ms)), [1, 1, 2]);
    assert!(
        log.compact_job(WallMs(NOW.0 + 1000), log.end()).expect("no job").is_none(),
        "the dirty ratio never exceeds 1"
    );
    let job = log.compact_job(WallMs(NOW.0 + 1001), log.end()).expect("a job").expect("is due");
    job.run(|output| log.compacted(output)).expect("runs");
    assert_eq!([1500, 2002].map(|after_ms| append(&mut log, after_ms)), [2, 3]);
    // Most of the log is clean now. The lag counts from the oldest dirty record.
    for (now_ms, is_due) in [(2001, false), (2002, true)] {
        assert_eq!(
            log.compact_job(WallMs(NOW.0 + now_ms), log.end()).expect("a job").is_some(),
            is_due,
            "{now_ms}"
        );
    }
}

#[test]
fn max_compaction_lag_rolls_an_idle_segment() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[
        ("cleanup.policy", "compact"),
        ("max.compaction.lag.ms", "1000"),
        ("min.cleanable.dirty.ratio", "1"),
    ]);
    let mut log = open(dir.path(), &config, CLEAN);
    let segments_after = |log: &mut Log, after_ms: i64| {
        log.housekeeping(WallMs(NOW.0 + after_ms), log.end(), false).expect("nothing fails");
        log.segments_count()
    };
    // The record timestamps make no difference.
    for timestamp in [NOW.0, 1, NOW.0 + 1_000_000] {
        log.append_as_leader(&batch(&[b"one"], timestamp), epoch(0), NOW).expect("appends");
        let count = log.segments_count();
        assert_eq!(
            [0, 1000, 1001, 9000].map(|after_ms| segments_after(&mut log, after_ms)),
            [count, count, count + 1, count + 1]
        );
        let job = log.compact_job(WallMs(NOW.0 + 1001), log.end()).expect("a job").expect("is due");
        job.run(|output| log.compacted(output)).expect("runs");
    }
    // A restart does not reset the lag.
    log.append_as_leader(&batch(&[b"two"], NOW.0 - 900), epoch(0), NOW).expect("appends");
    log.close(NOW).expect("closes");
    let mut log = open(dir.path(), &config, CLEAN);
    let count = log.segments_count();
    assert_eq!([100, 101].map(|after_ms| segments_after(&mut log, after_ms)), [count, count + 1]);
}

/// Partitions that were created together and get the same traffic should roll at different times.
#[test]
fn segment_jitter_varies_the_roll_time() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log =
        open(dir.path(), &config(&[("segment.ms", "1000"), ("segment.jitter.ms", "500")]), CLEAN);
    let mut began = 0;
    let mut ages = std::collections::BTreeSet::new();
    for after_ms in 0..5000 {
        let segments_count = log.segments_count();
        log.append_as_leader(&batch(&[b"one"], NOW.0 + after_ms), epoch(0), NOW).expect("appends");
        if log.segments_count() > segments_count {
            ages.insert(after_ms - began);
            began = after_ms;
        }
    }
    assert!(ages.len() > 2 && ages.iter().all(|age| (502..=1001).contains(age)), "{ages:?}");
}

/// A segment with more keys than the key map holds is compacted in several runs.
#[test]
fn compaction_completes_with_a_small_key_map() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(
        dir.path(),
        &config(&[("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")]),
        CLEAN,
    );
    for key in (0..10u8).chain(0..10) {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(NOW.0, Some(&[key]), Some(b"v"), &[]).expect("fits");
        let batch = ValidBatch::trusted(Bytes::from(builder.finish())).expect("a batch");
        log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
    }
    log.roll(NOW).expect("rolls");
    for run in 1..=3 {
        // 300 bytes hold seven keys.
        let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due").within(300);
        job.run(|output| log.compacted(output)).expect("runs");
        assert_eq!(log.cleaned_to(), offset(20.min(7 * run)));
    }
    assert!(log.compact_job(NOW, log.end()).expect("a job").is_none());
    assert_eq!(
        read_all(&log, Offset::ZERO, usize::MAX)
            .iter()
            .map(|(first, ..)| *first)
            .collect::<Vec<_>>(),
        (10..20).collect::<Vec<_>>()
    );
}

/// Returns the offset and value of the largest timestamp after the records below `start` are
/// deleted.
fn max_timestamp_from(
    start: i64,
    batches: &[&[i64]],
    config: &Arc<LogConfig>,
) -> Option<(i64, i64)> {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), config, CLEAN);
    for times in batches {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for time in *times {
            builder.append(*time, None, Some(&[1; 400_000]), &[]).expect("fits");
        }
        let batch = ValidBatch::trusted(Bytes::from(builder.finish())).expect("a batch");
        log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
    }
    log.advance_start(offset(start));
    let found = log.offset_of_max_time(log.end(), ReadFrom::Disk).expect("reads");
    found.map(|found| (found.offset.get(), found.timestamp))
}

#[test]
fn max_timestamp_lookup_skips_deleted_records() {
    // Two records to a segment, or all in one.
    for config in [config(&[("segment.bytes", "1048576")]), config(&[])] {
        for batches in [
            &[&[5000][..], &[3000], &[4000], &[2000], &[4000]][..],
            &[&[5000, 3000], &[4000, 2000], &[4000]],
        ] {
            let found: Vec<_> =
                (0..=5).map(|start| max_timestamp_from(start, batches, &config)).collect();
            let left = [
                Some((0, 5000)),
                Some((2, 4000)),
                Some((2, 4000)),
                Some((4, 4000)),
                Some((4, 4000)),
                None,
            ];
            assert_eq!(found, left, "{batches:?}");
        }
    }
}

#[test]
fn many_producers_are_checked_less_often_but_still_expire() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    for id in 0..1000 {
        let batch = stamped(
            &[b"a"],
            NOW.0,
            ProducerStamp { id, epoch: 0, base_sequence: 0 },
            Attributes::default(),
        );
        log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
    }
    let expiry_ms = config.producer_expiry_ms;
    for (after_ms, count) in
        [(0, 1000), (expiry_ms - 1, 1000), (expiry_ms + 1000, 1000), (expiry_ms + 10_000, 0)]
    {
        log.housekeeping(WallMs(NOW.0 + after_ms), log.end(), false)
            .expect("housekeeping succeeds");
        assert_eq!(log.producers.entries.len(), count, "after {after_ms} ms");
    }
}

/// After a clean shutdown, Apache Kafka applies retention by the last time index entry.
#[test]
fn close_adds_the_max_timestamp_to_the_time_index_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let times =
        || std::fs::read(dir.path().join("t-0/00000000000000000000.timeindex")).expect("a file");
    let max_timestamp = || {
        times()
            .last_chunk()
            .map(segment::index::TimeEntry::from_bytes)
            .map(|entry| (entry.timestamp - NOW.0, entry.relative))
    };
    let mut log = open(dir.path(), &config, CLEAN);
    for (time, bytes_len) in [(0, 5000), (1, 10), (2, 10)] {
        log.append_as_leader(&batch(&[&vec![7; bytes_len]], NOW.0 + time), epoch(0), NOW)
            .expect("appends");
    }
    log.close(NOW).expect("closes");
    assert_eq!(max_timestamp(), Some((2, 2)));
    let mut log = open(dir.path(), &config, CLEAN);
    assert_eq!(max_timestamp(), Some((2, 2)), "a start writes nothing");
    log.append_as_leader(&batch(&[b"a"], NOW.0 + 3), epoch(0), NOW).expect("appends");
    drop(log);
    open(dir.path(), &config, DIED).close(NOW).expect("closes");
    assert_eq!(max_timestamp(), Some((3, 3)));
}

#[test]
fn interrupted_kafka_compaction_is_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    drop(open(dir.path(), &config(&[]), CLEAN));
    let left = ["log.deleted", "log.swap"]
        .map(|ending| dir.path().join(format!("t-0/{:020}.{ending}", 0)));
    left.iter().for_each(|path| std::fs::write(path, b"records").expect("writes"));
    assert!(matches!(try_open(dir.path(), &config(&[]), POWER), Err(LogError::Malformed { .. })));
    assert!(left.iter().all(|path| path.exists()));
}

#[test]
fn recovery_deletes_only_the_brokers_temporary_files() {
    let dir = tempfile::tempdir().expect("a directory");
    drop(open(dir.path(), &config(&[]), CLEAN));
    let left = ["notes.tmp", "00000000000000000007.snapshot.tmp", "partition.metadata.tmp"]
        .map(|name| dir.path().join("t-0").join(name));
    left.iter().for_each(|path| std::fs::write(path, b"text").expect("writes"));
    drop(open(dir.path(), &config(&[]), POWER));
    assert_eq!(left.map(|path| path.exists()), [true, false, false]);
}

/// Recovery scans from the last offset index entry, and relies on the time index for everything
/// before it.
#[test]
fn max_timestamp_in_the_middle_of_a_segment_survives_a_crash() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[("index.interval.bytes", "0")]);
    let mut log = open(dir.path(), &config, CLEAN);
    for number in 0..1500 {
        log.append_as_leader(&batch(&[b"a"], if number == 100 { NOW.0 } else { 5 }), epoch(0), NOW)
            .expect("appends");
    }
    drop(log);
    let log = open(dir.path(), &config, DIED);
    assert_eq!(
        log.offset_for_time(NOW, log.end(), ReadFrom::Disk)
            .expect("looks up")
            .map(|found| found.offset),
        Some(offset(100))
    );
    assert!(
        !log.active().is_older_than(NOW.0, 0, log.dir()).expect("looks up"),
        "retention would delete it"
    );
}

/// An append must neither leave a hole nor recreate a deleted segment.
#[test]
fn append_fails_if_the_file_was_shortened_or_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
    log.close(NOW).expect("closes");
    let mut log = open(dir.path(), &config, CLEAN);
    let path = dir.path().join("t-0/00000000000000000000.log");
    let mut is_refused = || {
        log.active_mut().release_resources();
        log.append_as_leader(&batch(&[b"b"], NOW.0), epoch(0), NOW).is_err()
    };
    std::fs::write(&path, b"short").expect("writes");
    assert!(is_refused());
    std::fs::remove_file(&path).expect("removes");
    assert!(is_refused() && !path.exists());
}

#[test]
fn appends_move_to_a_new_segment_if_the_file_was_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
    std::fs::remove_file(dir.path().join("t-0/00000000000000000000.log")).expect("removes");
    log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds");
    log.append_as_leader(&batch(&[b"b"], NOW.0), epoch(0), NOW).expect("appends");
    assert_eq!(
        (log.active_base(), log.damage()[0].offsets.clone()),
        (offset(1), Some(offset(0)..offset(1)))
    );
    std::fs::remove_dir_all(log.dir()).expect("removes");
    log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds");
    assert!(matches!(
        log.append_as_leader(&batch(&[b"b"], NOW.0), epoch(0), NOW),
        Err(AppendError::Poisoned)
    ));
}
