//! Compaction with little free space, concurrent retention, crashes and power losses.

use std::collections::BTreeMap;

use super::*;
use crate::broker::log::file_op::FileOp;
use crate::broker::log::recovery::listing::files_of;
use crate::broker::log::segment::{FileKind, Segment};
use crate::protocol::records::TimestampType;

const SEGMENT_BYTES: u32 = 2000;

/// Opens a log with small segments.
pub(super) fn small(dir: &Path, policy: &str) -> Log {
    open(dir, &small_config(policy), CLEAN)
}

pub(super) fn small_config(policy: &str) -> Arc<LogConfig> {
    let set = [
        ("cleanup.policy", policy),
        ("min.cleanable.dirty.ratio", "0"),
        ("index.interval.bytes", "100"),
        ("retention.ms", "1000"),
    ];
    let mut config = LogConfig::clone(&config(&set));
    config.topic.segment_bytes = SEGMENT_BYTES;
    Arc::new(config)
}

/// Appends one record.
pub(super) fn put(log: &mut Log, key: u8, value: &[u8], timestamp: i64) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(timestamp, Some(&[key]), Some(value), &[]).expect("fits");
    let batch = ValidBatch::trusted(Bytes::from(builder.finish())).expect("a batch");
    log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
}

/// Runs the compaction that is due, and calls `visit` before and after each swap.
pub(super) fn compact(log: &mut Log, mut visit: impl FnMut(&Log)) {
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let swap = |output: &mut Compacted| {
        visit(log);
        let goes_on = log.compacted(output);
        visit(log);
        goes_on
    };
    job.run(swap).expect("runs");
}

/// Otherwise a disk with less free space than the log would fill up on every attempt.
#[test]
fn compaction_needs_free_space_for_only_one_segment() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = small(dir.path(), "compact");
    for key in 0..10 {
        put(&mut log, 255, b"overwritten", NOW.0);
        put(&mut log, key, &[7; 1500], NOW.0);
        log.roll(NOW).expect("rolls");
    }
    compact(&mut log, |log| {
        let files = std::fs::read_dir(log.dir().join("compacting")).expect("exists");
        let bytes: u64 =
            files.map(|file| file.and_then(|file| file.metadata()).expect("a file").len()).sum();
        assert!(bytes < 2 * u64::from(SEGMENT_BYTES), "{bytes}");
    });
    assert_eq!(read_all(&log, Offset::ZERO, usize::MAX).len(), 11);
    assert!(log.compact_job(NOW, log.end()).expect("a job").is_none());
}

/// The swap runs under the partition lock, and freeing a large file is slow.
#[test]
fn swap_does_not_free_the_old_files() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = overwritten(dir.path());
    let old: Vec<_> = log.segments[..3]
        .iter()
        .map(|old| Arc::downgrade(old.file(log.dir()).expect("opens")))
        .collect();
    compact(&mut log, |_| assert!(old.iter().all(|old| old.upgrade().is_some())));
    assert!(old.iter().all(|old| old.upgrade().is_none()));
}

#[test]
fn concurrent_retention_does_not_restart_compaction() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = small(dir.path(), "compact,delete");
    for age_ms in [5000, 0, 0] {
        put(&mut log, 0, b"value", NOW.0 - age_ms);
        log.roll(NOW).expect("rolls");
    }
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let kept = log.housekeeping(NOW, log.end(), true).expect("housekeeping succeeds");
    kept.removal.expect("an old segment").run().expect("removes");
    job.run(|output| log.compacted(output)).expect("runs");
    assert_eq!((log.start(), log.segments_count()), (offset(1), 2));
    assert!(log.compact_job(NOW, log.end()).expect("a job").is_none());
}

/// An operator may restore the segment, and the tombstones for its records must still exist then.
#[test]
fn nothing_is_compacted_while_a_segment_is_missing() {
    for missing in 0..3 {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = overwritten(dir.path());
        let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
        let path = FileKind::Log.path(log.dir(), offset(missing));
        std::fs::remove_file(&path).expect("removes");
        let error = job.run(|output| log.compacted(output)).expect_err("a segment is missing");
        assert!(matches!(error, LogError::Io { path: named, .. } if named == path));
        assert_eq!((log.segments_count(), log.cleaned_to()), (4, Offset::ZERO));
    }
}

/// The time index may not have reached the disk, and an empty one would hide its segment from
/// lookups.
#[test]
fn compacted_records_are_found_by_time_after_a_power_cut() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = small(dir.path(), "compact");
    for key in 0..3 {
        put(&mut log, key, b"value", NOW.0 + i64::from(key));
        log.roll(NOW).expect("rolls");
    }
    put(&mut log, 3, b"value", NOW.0 + 3);
    compact(&mut log, |_| ());
    let end = log.end();
    drop(log);
    for suffix in ["index", "timeindex"] {
        std::fs::write(dir.path().join(format!("t-0/{:020}.{suffix}", 0)), b"").expect("empties");
    }
    let log =
        open(dir.path(), &small_config("compact"), RecoveryParams { recovery_point: end, ..POWER });
    let found = log
        .offset_for_time(WallMs(NOW.0 + 1), end, ReadFrom::Disk)
        .expect("reads")
        .expect("exists");
    assert_eq!(found.offset, offset(1));
}

/// Otherwise they would never reach the retention limit in a topic that is compacted often.
#[test]
fn compaction_preserves_the_age_of_records_without_timestamps() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = small(dir.path(), "compact,delete");
    for (base, age_ms) in [(0, 5000), (1, 2000)] {
        put(&mut log, 0, b"value", -1);
        log.roll(NOW).expect("rolls");
        set_age(&log.dir().join(format!("{base:020}.log")), age_ms);
    }
    compact(&mut log, |_| ());
    assert_eq!(log.segments_count(), 2);
    assert_eq!(log.segments[0].newest_time(0, log.dir()).expect("has a file"), NOW.0 - 2000);
}

/// Returns the latest non-transactional record of each key.
fn last_of_keys(log: &Log) -> BTreeMap<Vec<u8>, (i64, Vec<u8>)> {
    let mut found = BTreeMap::new();
    let mut at = Offset::ZERO;
    while let Some(slice) = log.read(at, usize::MAX, log.end(), true).expect("reads") {
        for batch in split_batches(&slice.to_vec().expect("reads")) {
            let batch = batch.expect("a batch").decompress(1 << 20).expect("decompresses");
            assert!(batch.header().base_offset >= at.get(), "nothing comes twice");
            at = offset(batch.header().last_offset()).next();
            if batch.header().attributes.is_transactional() {
                continue;
            }
            for record in batch.records().map(|record| record.expect("a record")) {
                found.insert(
                    record.key.expect("a key").to_vec(),
                    (batch.offset_of(&record), record.value.expect("a value").to_vec()),
                );
            }
        }
    }
    assert_eq!(at, log.end());
    found
}

/// Builds a log whose first three segments will be merged. They contain an aborted transaction.
pub(super) fn three_to_be_merged(dir: &Path) -> Log {
    let mut log = small(dir, "compact");
    put(&mut log, 0, b"overwritten in the same new segment", NOW.0);
    put(&mut log, 1, b"stays", NOW.0);
    log.roll(NOW).expect("rolls");
    let producer = ProducerStamp { id: 5, epoch: 0, base_sequence: 0 };
    let aborted = stamped(&[b"aborted"], NOW.0, producer, Attributes::default().transactional());
    log.append_as_leader(&aborted, epoch(0), NOW).expect("appends");
    let marker = control_batch(
        ControlType::Abort,
        0,
        ProducerStamp { base_sequence: -1, ..producer },
        NOW.0,
    );
    log.append_as_leader(
        &ValidBatch::trusted(Bytes::from(marker)).expect("a batch"),
        epoch(0),
        NOW,
    )
    .expect("ends");
    put(&mut log, 0, b"stays", NOW.0);
    log.roll(NOW).expect("rolls");
    put(&mut log, 2, b"overwritten behind it", NOW.0);
    log.roll(NOW).expect("rolls");
    put(&mut log, 2, &[7; 1900], NOW.0);
    log.roll(NOW).expect("rolls");
    put(&mut log, 3, b"active", NOW.0);
    log
}

/// Simulates a crash after `taken` steps of a swap. Returns the total number of steps.
pub(super) fn crash_during_swap(mut log: Log, taken: usize) -> usize {
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let mut steps_count = 0;
    let work = log.dir().join(COMPACTING);
    let aside = log.dir().with_extension("aside");
    let crash = |output: &mut Compacted| {
        let steps = output.steps(log.dir());
        log.prepare_swap(output)?;
        steps_count = steps.len();
        steps.into_iter().take(taken).try_for_each(|step| step.apply())?;
        // A job deletes its work directory when it returns, but a crash would leave it.
        std::fs::rename(&work, &aside).and_then(|()| std::fs::create_dir(&work)).expect("moves");
        Ok(false)
    };
    job.run(crash).expect("runs");
    std::fs::rename(aside, work).expect("moves back");
    steps_count
}

#[test]
fn crash_during_a_swap_loses_nothing() {
    for opened in [DIED, POWER] {
        let mut steps_count = 1;
        for taken in 0.. {
            if taken > steps_count {
                break;
            }
            let dir = tempfile::tempdir().expect("a directory");
            let log = three_to_be_merged(dir.path());
            let aborted_txns = |log: &Log| log.aborted(Offset::ZERO, log.end()).expect("reads");
            let end = log.end();
            let records = last_of_keys(&log);
            let aborted = aborted_txns(&log);

            steps_count = crash_during_swap(log, taken);
            // Recovery does not scan flushed segments.
            let log = open(
                dir.path(),
                &small_config("compact"),
                RecoveryParams { recovery_point: end, ..opened },
            );
            assert_eq!(
                (log.end(), last_of_keys(&log), aborted_txns(&log)),
                (end, records, aborted),
                "{opened:?}, {taken} of {steps_count}"
            );
            for (segment, next) in log.segments.iter().zip(&log.segments[1..]) {
                let last = segment
                    .headers(0, log.dir())
                    .expect("opens")
                    .last()
                    .map(|entry| entry.expect("a batch").header.last_offset());
                assert!(
                    last.is_none_or(|last| last < next.base.get()),
                    "{opened:?}, {taken} of {steps_count}: old segments stay"
                );
            }
            let found =
                log.offset_for_time(NOW, end, ReadFrom::Disk).expect("reads").expect("exists");
            assert!(found.offset <= offset(1), "{opened:?}, {taken} of {steps_count}: {found:?}");
        }
        assert_eq!(steps_count, 14, "three segments become one");
    }
}

/// Otherwise their records would appear twice. A directory in place of an index interrupts the
/// first recovery.
#[test]
fn replaced_segments_are_removed_after_an_interrupted_recovery() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = three_to_be_merged(dir.path());
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    job.run(|output| {
        log.prepare_swap(output)?;
        output
            .steps(log.dir())
            .into_iter()
            .take(4)
            .try_for_each(|step| step.apply())
            .map(|()| false)
    })
    .expect("runs");
    let synced = RecoveryParams { recovery_point: log.end(), ..DIED };
    let obstacle = log.dir().join(format!("{:020}.index", 2));
    drop(log);
    std::fs::remove_file(&obstacle).and_then(|()| std::fs::create_dir(&obstacle)).expect("creates");
    try_open(dir.path(), &small_config("compact"), synced)
        .expect_err("the second segment cannot be removed");
    std::fs::remove_dir(obstacle.with_extension("index.deleted")).expect("removes");
    let log = open(dir.path(), &small_config("compact"), synced);
    // The new segment has no records from the one at offset 5, which therefore stays until the next
    // compaction.
    assert_eq!(
        log.segments.iter().map(|segment| segment.base.get()).collect::<Vec<_>>(),
        [0, 5, 6, 7]
    );
}

/// The next run must not mistake the old first segment for the merged one and overwrite that.
#[test]
fn failed_swap_step_loses_nothing() {
    for failing in 0..14 {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = three_to_be_merged(dir.path());
        let all =
            |log: &Log| (last_of_keys(log), log.aborted(Offset::ZERO, log.end()).expect("reads"));
        let end = log.end();
        let before = all(&log);
        let job = log.compact_job(NOW, end).expect("a job").expect("is due");
        let failed = job.run(|output| {
            // A rename fails if its source is missing, and a removal fails on a directory.
            let (FileOp::Rename { from: path, .. } | FileOp::Remove(path)) =
                output.steps(log.dir()).swap_remove(failing);
            let aside = dir.path().join("aside");
            let is_old = path.parent() == Some(log.dir());
            let was_there = std::fs::rename(&path, &aside).is_ok();
            is_old.then(|| std::fs::create_dir(&path).expect("creates"));
            let done = log.compacted(output);
            is_old.then(|| std::fs::remove_dir(&path).expect("exists"));
            was_there.then(|| std::fs::rename(&aside, &path).expect("restores the file"));
            done
        });
        failed.expect_err("a step fails");
        if let Some(again) = log.compact_job(NOW, end).expect("a job") {
            again.run(|output| log.compacted(output)).expect("runs");
        }
        log.segments.iter_mut().for_each(Segment::release_resources);
        assert_eq!(all(&log), before, "step {failing}");
        drop(log);
        assert_eq!(
            all(&open(
                dir.path(),
                &small_config("compact"),
                RecoveryParams { recovery_point: end, ..DIED }
            )),
            before,
            "step {failing}"
        );
    }
}

#[test]
fn output_larger_than_the_write_buffer_is_complete() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[("cleanup.policy", "compact")]), CLEAN);
    for key in (0..200).chain([0]) {
        put(&mut log, key, &[key; 5000], NOW.0);
    }
    log.roll(NOW).expect("rolls");
    let kept = read_all(&log, offset(1), usize::MAX);
    compact(&mut log, |_| ());
    assert!(read_all(&log, Offset::ZERO, 20_000) == kept);
}

/// Otherwise DeleteRecords could not free a disk that one partition has filled.
#[test]
fn large_active_segment_is_deleted_when_fully_trimmed() {
    for (bytes_len, left) in [(1000, 1), (2 << 20, 0)] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        put(&mut log, 0, &vec![7; bytes_len], NOW.0);
        log.advance_start(log.end());
        log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds");
        assert_eq!((log.size_bytes().min(1), log.start(), log.end()), (left, offset(1), offset(1)));
    }
}

#[test]
fn timestamp_lookup_skips_compacted_records() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = small(dir.path(), "compact");
    // All records have the same key, so only the last is kept.
    let batch = stamped(
        &[b"a", b"b", b"c"],
        NOW.0,
        ProducerStamp::NONE,
        Attributes::default().with_timestamp_type(TimestampType::LogAppendTime),
    );
    log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
    log.roll(NOW).expect("rolls");
    compact(&mut log, |_| ());
    assert_eq!(
        log.offset_for_time(NOW, log.end(), ReadFrom::Disk)
            .expect("looks up")
            .map(|found| found.offset),
        Some(offset(2))
    );
}

/// A producer's last batch is kept empty, and its header still has the timestamp of the removed
/// records.
#[test]
fn max_timestamp_lookup_skips_compacted_records() {
    for is_in_first_segment in [true, false] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = small(dir.path(), "compact");
        put(&mut log, 1, &[0; 1200], NOW.0 - 9);
        if !is_in_first_segment {
            log.roll(NOW).expect("rolls");
            put(&mut log, 2, &[0; 1200], NOW.0 - 9);
        }
        let batch = stamped(
            &[b"a"],
            NOW.0,
            ProducerStamp { id: 7, epoch: 0, base_sequence: 0 },
            Attributes::default(),
        );
        log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
        let max_timestamp = log.end();
        log.append_as_leader(
            &stamped(&[b"b"], NOW.0 - 1, ProducerStamp::NONE, Attributes::default()),
            epoch(0),
            NOW,
        )
        .expect("appends");
        log.roll(NOW).expect("rolls");
        put(&mut log, 3, b"", NOW.0 - 5);
        compact(&mut log, |_| ());
        assert_eq!(
            log.offset_of_max_time(log.end(), ReadFrom::Disk)
                .expect("looks up")
                .map(|found| found.offset),
            Some(max_timestamp)
        );
    }
}

/// XFS and btrfs persist a file's length with its data, and write files back in any order.
#[test]
fn replica_is_truncated_at_a_power_loss_gap_but_not_at_a_compaction_gap() {
    let replica = RecoveryParams { is_replicated: true, ..POWER };
    for (how, opened, end) in [
        ("cut", replica, 1),
        ("compacted", replica, 4),
        ("cut, without a marker for gaps", replica, 4),
        ("cut", POWER, 4),
        ("cut", RecoveryParams { is_replicated: true, ..DIED }, 4),
        ("cut", RecoveryParams { recovery_point: offset(2), ..replica }, 4),
        ("cut", RecoveryParams { log_start: offset(2), ..replica }, 4),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = small(dir.path(), "compact");
        // The segments are too large to be merged.
        for keys in [[0, 1], [1, 2]] {
            keys.into_iter().for_each(|key| put(&mut log, key, &[7; 900], NOW.0));
            log.roll(NOW).expect("rolls");
        }
        let first = log.dir().join(format!("{:020}.log", 0));
        let half = std::fs::metadata(&first).expect("exists").len() / 2;
        if how == "compacted" {
            compact(&mut log, |_| ());
        }
        drop(log);
        if how.ends_with("gaps") {
            std::fs::remove_file(first.with_extension("gapless")).expect("exists");
        }
        if how.starts_with("cut") {
            std::fs::File::options()
                .write(true)
                .open(&first)
                .and_then(|file| file.set_len(half))
                .expect("truncates");
        }
        assert_eq!(std::fs::metadata(&first).expect("exists").len(), half);
        assert_eq!(
            open(dir.path(), &small_config("delete"), opened).end(),
            offset(end),
            "{how} {opened:?}"
        );
        if opened.shutdown == Shutdown::PowerLost && !opened.is_replicated {
            assert_eq!(
                open(dir.path(), &small_config("delete"), replica).end(),
                offset(end),
                "a gap that was kept stays"
            );
        }
    }
}

/// Builds a log with three closed segments, each with one value of the same key.
fn overwritten(dir: &Path) -> Log {
    let mut log = small(dir, "compact");
    for _ in 0..3 {
        put(&mut log, 0, b"value", NOW.0);
        log.roll(NOW).expect("rolls");
    }
    log
}

fn gapless_markers(log: &Log) -> Vec<i64> {
    files_of(FileKind::Gapless, log.dir())
        .expect("is listed")
        .into_iter()
        .map(Offset::get)
        .collect()
}

/// An operator who enables `compact` by mistake can revert it in time.
#[test]
fn running_job_removes_nothing_after_compaction_is_disabled() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = overwritten(dir.path());
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    log.set_config(small_config("delete"));
    job.run(|output| log.compacted(output)).expect("runs");
    assert_eq!(read_all(&log, Offset::ZERO, usize::MAX).len(), 3);
}

#[test]
fn running_job_does_not_touch_a_recreated_topic() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = overwritten(dir.path());
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let _removal = log.delete().expect("renames the directory");
    let next = overwritten(dir.path());
    let snapshot = FileKind::Snapshot.path(next.dir(), offset(1));
    std::fs::write(&snapshot, b"").expect("is written");
    job.run(|_| Ok(false)).expect("runs");
    assert_eq!((gapless_markers(&next), snapshot.exists()), (vec![0], true));
}

/// Otherwise recovery after a power loss would take a hole in the refetched records for a
/// compaction gap.
#[test]
fn truncation_moves_the_gapless_marker_back() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = overwritten(dir.path());
    compact(&mut log, |_| ());
    assert_eq!(gapless_markers(&log), [3]);
    log.truncate_to(offset(2), NOW).expect("truncates");
    assert_eq!(gapless_markers(&log), [2]);
    log.truncate_fully_and_start_at(Offset::ZERO, NOW).expect("truncates");
    put(&mut log, 0, b"value", NOW.0);
    log.roll(NOW).expect("rolls");
    assert_eq!(gapless_markers(&log), [0]);
}

#[test]
fn compaction_reach_survives_a_crash_and_includes_markers() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = overwritten(dir.path());
    compact(&mut log, |_| ());
    drop(log);
    let mut log = open(dir.path(), &small_config("compact"), DIED);
    assert_eq!(log.compaction_reach(Offset::ZERO), offset(3));
    put(&mut log, 1, b"value", NOW.0);
    assert_eq!(log.compaction_reach(log.end()), offset(3));
    let end = EndTxn {
        producer_id: 7,
        producer_epoch: 0,
        commits: true,
        coordinator_epoch: 0,
        epoch_is_raised: false,
    };
    log.append_as_leader(&ValidBatch::marker(&end, NOW), epoch(0), NOW).expect("appends");
    assert_eq!(log.compaction_reach(log.end()), offset(5));
}

#[test]
fn swap_that_fails_before_any_change_does_not_poison_the_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = overwritten(dir.path());
    let index = FileKind::Index.path(log.dir(), Offset::ZERO);
    let _ = std::fs::remove_file(&index);
    std::fs::create_dir(&index).expect("creates the obstacle");
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    job.run(|output| log.compacted(output)).expect_err("the index cannot be removed");
    put(&mut log, 0, b"value", NOW.0);
}
