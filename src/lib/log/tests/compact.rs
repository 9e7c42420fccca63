//! Compaction beside all else that happens: little room, others who want the lock, retention, crashes, power cuts.

use std::collections::BTreeMap;

use super::super::compact::Step;
use super::super::open::files_of;
use super::super::segment::{Kind, Segment};
use super::*;
use crate::wire::records::TimestampType;

const SEGMENT_BYTES: u32 = 2000;

/// A log of small segments.
pub(super) fn small(folder: &Path, policy: &str) -> Log {
    open(folder, &small_config(policy), CLEAN)
}

pub(super) fn small_config(policy: &str) -> Arc<LogConfig> {
    let set = [("cleanup.policy", policy), ("min.cleanable.dirty.ratio", "0"), ("index.interval.bytes", "100"), ("retention.ms", "1000")];
    let mut config = LogConfig::clone(&config(&set));
    config.topic.segment_bytes = SEGMENT_BYTES;
    Arc::new(config)
}

/// Appends one record of that time.
pub(super) fn put(log: &mut Log, key: u8, value: &[u8], timestamp: i64) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(timestamp, Some(&[key]), Some(value), &[]).expect("room");
    let batch = ValidBatch::trusted(Bytes::from(builder.finish())).expect("a batch");
    log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
}

/// Compacts what is due. `see` looks at the log before and after each exchange.
pub(super) fn compact(log: &mut Log, mut see: impl FnMut(&Log)) {
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let exchange = |made: &mut Compacted| {
        see(log);
        let goes_on = log.compacted(made);
        see(log);
        goes_on
    };
    job.run(exchange).expect("runs");
}

/// Else a disk that has less room than the log takes would be filled again and again, and nothing ever compacted.
#[test]
fn compaction_needs_room_for_one_segment() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = small(folder.path(), "compact");
    for key in 0..10 {
        put(&mut log, 255, b"overwritten", NOW.0);
        put(&mut log, key, &[7; 1500], NOW.0);
        log.roll(NOW).expect("rolls");
    }
    compact(&mut log, |log| {
        let files = std::fs::read_dir(log.folder().join("compacting")).expect("is there");
        let bytes: u64 = files.map(|file| file.and_then(|file| file.metadata()).expect("a file").len()).sum();
        assert!(bytes < 2 * u64::from(SEGMENT_BYTES), "{bytes}");
    });
    assert_eq!(read_all(&log, Offset::ZERO, usize::MAX).len(), 11);
    assert!(log.compact_job(NOW, log.end()).expect("a job").is_none());
}

/// The exchange is done under the log's lock, and to give back the room of a large file takes long.
#[test]
fn an_exchange_leaves_the_old_files_for_later() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = overwritten(folder.path());
    let old: Vec<_> = log.segments[..3].iter().map(|old| Arc::downgrade(old.file(log.folder()).expect("opens"))).collect();
    compact(&mut log, |_| assert!(old.iter().all(|old| old.upgrade().is_some())));
    assert!(old.iter().all(|old| old.upgrade().is_none()));
}

#[test]
fn retention_beside_a_compaction_does_not_have_it_begin_anew() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = small(folder.path(), "compact,delete");
    for age_ms in [5000, 0, 0] {
        put(&mut log, 0, b"value", NOW.0 - age_ms);
        log.roll(NOW).expect("rolls");
    }
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let kept = log.housekeeping(NOW, log.end(), true).expect("keeps house");
    kept.removal.expect("an old segment").run().expect("removes");
    job.run(|made| log.compacted(made)).expect("runs");
    assert_eq!((log.start(), log.segments_count()), (offset(1), 2));
    assert!(log.compact_job(NOW, log.end()).expect("a job").is_none());
}

/// It may be put back, and a tombstone behind it would be gone by then.
#[test]
fn nothing_is_compacted_while_a_segment_is_missing() {
    for missing in 0..3 {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = overwritten(folder.path());
        let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
        let path = Kind::Log.path(log.folder(), offset(missing));
        std::fs::remove_file(&path).expect("removes");
        let error = job.run(|made| log.compacted(made)).expect_err("lacks one");
        assert!(matches!(error, LogError::Io { path: named, .. } if named == path));
        assert_eq!((log.segments_count(), log.cleaned_to()), (4, Offset::ZERO));
    }
}

/// The index by time may not have reached the disk. An empty one hides its segment.
#[test]
fn compacted_records_are_found_by_time_after_a_power_cut() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = small(folder.path(), "compact");
    for key in 0..3 {
        put(&mut log, key, b"value", NOW.0 + i64::from(key));
        log.roll(NOW).expect("rolls");
    }
    put(&mut log, 3, b"value", NOW.0 + 3);
    compact(&mut log, |_| ());
    let end = log.end();
    drop(log);
    for suffix in ["index", "timeindex"] {
        std::fs::write(folder.path().join(format!("t-0/{:020}.{suffix}", 0)), b"").expect("empties");
    }
    let log = open(folder.path(), &small_config("compact"), OpenAs { recovery_point: end, ..POWER });
    let found = log.offset_for_time(WallMs(NOW.0 + 1), end, ReadFrom::Disk).expect("reads").expect("is there");
    assert_eq!(found.offset, offset(1));
}

/// Else those of a topic that is compacted often would never be old enough to go.
#[test]
fn records_without_a_time_grow_no_younger_by_compaction() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = small(folder.path(), "compact,delete");
    for (base, age_ms) in [(0, 5000), (1, 2000)] {
        put(&mut log, 0, b"value", -1);
        log.roll(NOW).expect("rolls");
        set_age(&log.folder().join(format!("{base:020}.log")), age_ms);
    }
    compact(&mut log, |_| ());
    assert_eq!(log.segments_count(), 2);
    assert_eq!(log.segments[0].newest_time(log.folder()).expect("has a file"), NOW.0 - 2000);
}

/// The last of each key, without what was written in transactions.
fn last_of_keys(log: &Log) -> BTreeMap<Vec<u8>, (i64, Vec<u8>)> {
    let mut found = BTreeMap::new();
    let mut at = Offset::ZERO;
    while let Some(slice) = log.read(at, usize::MAX, log.end(), true).expect("reads") {
        for batch in split_batches(&slice.to_vec().expect("reads")) {
            let batch = batch.expect("a batch").unpack(1 << 20).expect("unpacks");
            assert!(at.get() <= batch.header().base_offset, "nothing comes twice");
            at = offset(batch.header().last_offset()).next();
            if batch.header().attributes.is_transactional() {
                continue;
            }
            for record in batch.records().map(|record| record.expect("a record")) {
                found.insert(record.key.expect("a key").to_vec(), (batch.offset_of(&record), record.value.expect("a value").to_vec()));
            }
        }
    }
    assert_eq!(at, log.end());
    found
}

/// A log whose first three segments become one, with an aborted transaction among them.
pub(super) fn three_to_be_merged(folder: &Path) -> Log {
    let mut log = small(folder, "compact");
    put(&mut log, 0, b"overwritten in the same new segment", NOW.0);
    put(&mut log, 1, b"stays", NOW.0);
    log.roll(NOW).expect("rolls");
    let producer = ProducerStamp { id: 5, epoch: 0, base_sequence: 0 };
    let aborted = stamped(&[b"aborted"], NOW.0, producer, Attributes::default().transactional());
    log.append_as_leader(&aborted, epoch(0), NOW).expect("appends");
    let marker = control_batch(ControlType::Abort, 0, ProducerStamp { base_sequence: -1, ..producer }, NOW.0);
    log.append_as_leader(&ValidBatch::trusted(Bytes::from(marker)).expect("a batch"), epoch(0), NOW).expect("ends");
    put(&mut log, 0, b"stays", NOW.0);
    log.roll(NOW).expect("rolls");
    put(&mut log, 2, b"overwritten behind it", NOW.0);
    log.roll(NOW).expect("rolls");
    put(&mut log, 2, &[7; 1900], NOW.0);
    log.roll(NOW).expect("rolls");
    put(&mut log, 3, b"active", NOW.0);
    log
}

/// Ends a log after so many steps of an exchange, and gives how many there are.
pub(super) fn crash_amid_exchange(mut log: Log, taken: usize) -> usize {
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let (mut steps_count, work, aside) = (0, log.folder().join(COMPACTING), log.folder().with_extension("aside"));
    let crash = |made: &mut Compacted| {
        let steps = made.steps(log.folder());
        log.exchange_prepare(made)?;
        steps_count = steps.len();
        steps.into_iter().take(taken).try_for_each(|step| step.take())?;
        // A job that ends clears its folder away; a crash does not.
        std::fs::rename(&work, &aside).and_then(|()| std::fs::create_dir(&work)).expect("moves");
        Ok(false)
    };
    job.run(crash).expect("runs");
    std::fs::rename(aside, work).expect("moves back");
    steps_count
}

#[test]
fn a_crash_amid_an_exchange_loses_nothing() {
    for opened in [DIED, POWER] {
        let mut steps_count = 1;
        for taken in 0.. {
            if steps_count < taken {
                break;
            }
            let folder = tempfile::tempdir().expect("a folder");
            let log = three_to_be_merged(folder.path());
            let told = |log: &Log| log.aborted(Offset::ZERO, log.end()).expect("reads");
            let (end, records, aborted) = (log.end(), last_of_keys(&log), told(&log));

            steps_count = crash_amid_exchange(log, taken);
            // What was synced is not read again.
            let log = open(folder.path(), &small_config("compact"), OpenAs { recovery_point: end, ..opened });
            assert_eq!((log.end(), last_of_keys(&log), told(&log)), (end, records, aborted), "{opened:?}, {taken} of {steps_count}");
            for (segment, next) in log.segments.iter().zip(&log.segments[1..]) {
                let last = segment.places(0, log.folder()).expect("opens").last().map(|place| place.expect("a batch").header.last_offset());
                assert!(last.is_none_or(|last| last < next.base.get()), "{opened:?}, {taken} of {steps_count}: old segments stay");
            }
            let found = log.offset_for_time(NOW, end, ReadFrom::Disk).expect("reads").expect("is there");
            assert!(found.offset <= offset(1), "{opened:?}, {taken} of {steps_count}: {found:?}");
        }
        assert_eq!(steps_count, 14, "three segments become one");
    }
}

/// Their records would be there twice. What is in the way stands for a signal.
#[test]
fn old_segments_go_also_where_the_start_after_a_crash_is_cut_short() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = three_to_be_merged(folder.path());
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    job.run(|made| {
        log.exchange_prepare(made)?;
        made.steps(log.folder()).into_iter().take(4).try_for_each(|step| step.take()).map(|()| false)
    })
    .expect("runs");
    let (synced, in_the_way) = (OpenAs { recovery_point: log.end(), ..DIED }, log.folder().join(format!("{:020}.index", 2)));
    drop(log);
    std::fs::remove_file(&in_the_way).and_then(|()| std::fs::create_dir(&in_the_way)).expect("makes");
    try_open(folder.path(), &small_config("compact"), synced).expect_err("the second segment does not go");
    std::fs::remove_dir(in_the_way.with_extension("index.deleted")).expect("removes");
    let log = open(folder.path(), &small_config("compact"), synced);
    // The new one has nothing of that from offset 5, which is left for the next compaction.
    assert_eq!(log.segments.iter().map(|segment| segment.base.get()).collect::<Vec<_>>(), [0, 5, 6, 7]);
}

/// The next run would take the old first segment for all that is left, and write it over the new one.
#[test]
fn a_step_of_an_exchange_that_fails_loses_nothing() {
    for failing in 0..14 {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = three_to_be_merged(folder.path());
        let all = |log: &Log| (last_of_keys(log), log.aborted(Offset::ZERO, log.end()).expect("reads"));
        let (end, before) = (log.end(), all(&log));
        let job = log.compact_job(NOW, end).expect("a job").expect("is due");
        let failed = job.run(|made| {
            // A file that is not there cannot come, and a folder does not go as a file does.
            let (Step::Come { from: path, .. } | Step::Go(path)) = made.steps(log.folder()).swap_remove(failing);
            let (aside, is_old) = (folder.path().join("aside"), path.parent() == Some(log.folder()));
            let was_there = std::fs::rename(&path, &aside).is_ok();
            is_old.then(|| std::fs::create_dir(&path).expect("is made"));
            let done = log.compacted(made);
            is_old.then(|| std::fs::remove_dir(&path).expect("is there"));
            was_there.then(|| std::fs::rename(&aside, &path).expect("comes back"));
            done
        });
        failed.expect_err("a step fails");
        if let Some(again) = log.compact_job(NOW, end).expect("a job") {
            again.run(|made| log.compacted(made)).expect("runs");
        }
        log.segments.iter_mut().for_each(Segment::cool);
        assert_eq!(all(&log), before, "step {failing}");
        drop(log);
        assert_eq!(all(&open(folder.path(), &small_config("compact"), OpenAs { recovery_point: end, ..DIED })), before, "step {failing}");
    }
}

#[test]
fn a_segment_that_takes_several_writes_is_whole() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[("cleanup.policy", "compact")]), CLEAN);
    for key in (0..200).chain([0]) {
        put(&mut log, key, &[key; 5000], NOW.0);
    }
    log.roll(NOW).expect("rolls");
    let kept = read_all(&log, offset(1), usize::MAX);
    compact(&mut log, |_| ());
    assert!(read_all(&log, Offset::ZERO, 20_000) == kept);
}

/// Else nothing would make room on a disk that one partition has filled.
#[test]
fn a_large_active_segment_goes_when_all_of_it_is_trimmed() {
    for (bytes_len, left) in [(1000, 1), (2 << 20, 0)] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        put(&mut log, 0, &vec![7; bytes_len], NOW.0);
        log.advance_start(log.end());
        log.housekeeping(NOW, log.end(), false).expect("is kept");
        assert_eq!((log.size_bytes().min(1), log.start(), log.end()), (left, offset(1), offset(1)));
    }
}

#[test]
fn a_time_leads_to_no_record_that_compaction_took() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = small(folder.path(), "compact");
    // Of one key, so the last alone stays.
    let batch =
        stamped(&[b"a", b"b", b"c"], NOW.0, ProducerStamp::NONE, Attributes::default().with_timestamp_type(TimestampType::LogAppendTime));
    log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
    log.roll(NOW).expect("rolls");
    compact(&mut log, |_| ());
    assert_eq!(log.offset_for_time(NOW, log.end(), ReadFrom::Disk).expect("looks").map(|found| found.offset), Some(offset(2)));
}

/// The last batch of a producer stays without its records, and still tells their time.
#[test]
fn the_youngest_record_is_none_that_compaction_took() {
    for is_in_first_segment in [true, false] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = small(folder.path(), "compact");
        put(&mut log, 1, &[0; 1200], NOW.0 - 9);
        if !is_in_first_segment {
            log.roll(NOW).expect("rolls");
            put(&mut log, 2, &[0; 1200], NOW.0 - 9);
        }
        let batch = stamped(&[b"a"], NOW.0, ProducerStamp { id: 7, epoch: 0, base_sequence: 0 }, Attributes::default());
        log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
        let youngest = log.end();
        log.append_as_leader(&stamped(&[b"b"], NOW.0 - 1, ProducerStamp::NONE, Attributes::default()), epoch(0), NOW).expect("appends");
        log.roll(NOW).expect("rolls");
        put(&mut log, 3, b"", NOW.0 - 5);
        compact(&mut log, |_| ());
        assert_eq!(log.offset_of_max_time(log.end(), ReadFrom::Disk).expect("looks").map(|found| found.offset), Some(youngest));
    }
}

/// XFS and btrfs learn a file's length with its bytes, and write files back in any order.
#[test]
fn a_replica_ends_at_a_gap_that_a_power_cut_left_and_not_at_one_of_compaction() {
    let replica = OpenAs { is_replicated: true, ..POWER };
    for (how, opened, end) in [
        ("cut", replica, 1),
        ("compacted", replica, 4),
        ("cut by who notes no gaps", replica, 4),
        ("cut", POWER, 4),
        ("cut", OpenAs { is_replicated: true, ..DIED }, 4),
        ("cut", OpenAs { recovery_point: offset(2), ..replica }, 4),
        ("cut", OpenAs { log_start: offset(2), ..replica }, 4),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = small(folder.path(), "compact");
        // No two of them find room in one segment.
        for keys in [[0, 1], [1, 2]] {
            keys.into_iter().for_each(|key| put(&mut log, key, &[7; 900], NOW.0));
            log.roll(NOW).expect("rolls");
        }
        let first = log.folder().join(format!("{:020}.log", 0));
        let half = std::fs::metadata(&first).expect("is there").len() / 2;
        if how == "compacted" {
            compact(&mut log, |_| ());
        }
        drop(log);
        if how.ends_with("gaps") {
            std::fs::remove_file(first.with_extension("gapless")).expect("is there");
        }
        if how.starts_with("cut") {
            std::fs::File::options().write(true).open(&first).and_then(|file| file.set_len(half)).expect("cuts");
        }
        assert_eq!(std::fs::metadata(&first).expect("is there").len(), half);
        assert_eq!(open(folder.path(), &small_config("delete"), opened).end(), offset(end), "{how} {opened:?}");
        if opened.shutdown == Shutdown::PowerLost && !opened.is_replicated {
            assert_eq!(open(folder.path(), &small_config("delete"), replica).end(), offset(end), "a gap that was kept stays");
        }
    }
}

/// A log of three closed segments, each with one value of the same key.
fn overwritten(folder: &Path) -> Log {
    let mut log = small(folder, "compact");
    for _ in 0..3 {
        put(&mut log, 0, b"value", NOW.0);
        log.roll(NOW).expect("rolls");
    }
    log
}

fn gapless_notes(log: &Log) -> Vec<i64> {
    files_of(Kind::Gapless, log.folder()).expect("is listed").into_iter().map(Offset::get).collect()
}

/// Who sets `compact` by mistake takes it back at once.
#[test]
fn a_run_takes_nothing_once_compaction_is_switched_off() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = overwritten(folder.path());
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    log.set_config(small_config("delete"));
    job.run(|made| log.compacted(made)).expect("runs");
    assert_eq!(read_all(&log, Offset::ZERO, usize::MAX).len(), 3);
}

#[test]
fn a_run_leaves_the_files_of_the_next_topic_alone() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = overwritten(folder.path());
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    let _removal = log.delete().expect("is set aside");
    let next = overwritten(folder.path());
    let snapshot = Kind::Snapshot.path(next.folder(), offset(1));
    std::fs::write(&snapshot, b"").expect("is written");
    job.run(|_| Ok(false)).expect("runs");
    assert_eq!((gapless_notes(&next), snapshot.exists()), (vec![0], true));
}

/// A start after a power cut would take a hole in what is copied anew for a gap of compaction.
#[test]
fn what_is_cut_off_is_no_longer_noted_as_compacted() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = overwritten(folder.path());
    compact(&mut log, |_| ());
    assert_eq!(gapless_notes(&log), [3]);
    log.truncate_to(offset(2), NOW).expect("cuts");
    assert_eq!(gapless_notes(&log), [2]);
    log.truncate_fully_and_start_at(Offset::ZERO, NOW).expect("cuts");
    put(&mut log, 0, b"value", NOW.0);
    log.roll(NOW).expect("rolls");
    assert_eq!(gapless_notes(&log), [0]);
}

#[test]
fn how_far_compaction_reaches_is_known_after_a_crash_and_takes_markers_in() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = overwritten(folder.path());
    compact(&mut log, |_| ());
    drop(log);
    let mut log = open(folder.path(), &small_config("compact"), DIED);
    assert_eq!(log.compaction_reach(Offset::ZERO), offset(3));
    put(&mut log, 1, b"value", NOW.0);
    assert_eq!(log.compaction_reach(log.end()), offset(3));
    let end = EndTxn { producer_id: 7, producer_epoch: 0, commits: true, coordinator_epoch: 0, epoch_is_raised: false };
    log.append_as_leader(&ValidBatch::marker(&end, NOW), epoch(0), NOW).expect("appends");
    assert_eq!(log.compaction_reach(log.end()), offset(5));
}

#[test]
fn an_exchange_that_has_changed_nothing_costs_no_appends() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = overwritten(folder.path());
    let index = Kind::Index.path(log.folder(), Offset::ZERO);
    let _ = std::fs::remove_file(&index);
    std::fs::create_dir(&index).expect("is in the way");
    let job = log.compact_job(NOW, log.end()).expect("a job").expect("is due");
    job.run(|made| log.compacted(made)).expect_err("it cannot go");
    put(&mut log, 0, b"value", NOW.0);
}
