//! What a log is after a disk that was full, a process that died at the worst moment, or a power cut.

use super::*;

fn snapshots(folder: &Path) -> Vec<i64> {
    let files = std::fs::read_dir(folder.join("t-0")).expect("is there").map(|entry| entry.expect("an entry").file_name());
    let mut found: Vec<i64> = files.filter_map(|name| name.to_str()?.strip_suffix(".snapshot")?.parse().ok()).collect();
    found.sort_unstable();
    found
}

#[test]
fn a_roll_that_fails_leaves_nothing_that_a_start_stumbles_over() {
    for (closes, opened) in [(true, CLEAN), (false, DIED), (false, POWER)] {
        let folder = tempfile::tempdir().expect("a folder");
        let config = config(&[("segment.bytes", "1048576")]);
        let mut log = open(folder.path(), &config, CLEAN);
        log.append_as_leader(&batch(&[&[1; 600_000]], NOW.0), epoch(0), NOW).expect("appends");
        // The snapshot that a roll writes finds no room.
        let in_the_way = folder.path().join("t-0").join(format!("{:020}.snapshot.tmp", 1));
        std::fs::create_dir(&in_the_way).expect("makes");
        log.append_as_leader(&batch(&[&[2; 600_000]], NOW.0), epoch(0), NOW).expect_err("no room");
        std::fs::remove_dir(&in_the_way).expect("removes");
        for _ in 0..3 {
            log.append_as_leader(&batch(&[b"small"], NOW.0), epoch(0), NOW).expect("appends");
        }
        let (end, all) = (log.end(), read_all(&log, Offset::ZERO, usize::MAX));
        if closes {
            log.close(NOW).expect("closes");
        } else {
            drop(log);
        }
        // A process may also have died before it could take the file away.
        let stale = folder.path().join("t-0").join(format!("{:020}.log", 1));
        for leaves_it in [false, true] {
            if leaves_it {
                std::fs::write(&stale, b"").expect("writes");
            }
            let mut log = open(folder.path(), &config, opened);
            assert_eq!((log.end(), read_all(&log, Offset::ZERO, usize::MAX)), (end, all.clone()), "{opened:?} {leaves_it}");
            log.close(NOW).expect("closes");
            // And goes on as any other.
            log = open(folder.path(), &config, CLEAN);
            let appended = log.append_as_leader(&batch(&[b"next"], NOW.0), epoch(0), NOW).expect("appends");
            assert_eq!(appended.first, end);
            log.truncate_to(end, NOW).expect("cuts");
            log.close(NOW).expect("closes");
        }
    }
}

/// What lies behind a torn batch goes first: without the tear, what is left of it would look like the other side of a gap that compaction made.
#[test]
fn a_start_that_ends_while_it_mends_a_log_leaves_no_hole() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = config(&[("segment.bytes", "1048576")]);
    let mut log = open(folder.path(), &config, CLEAN);
    for _ in 0..7 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    assert_eq!(log.segments_count(), 3);
    drop(log);
    let file = |base: i64, suffix: &str| folder.path().join("t-0").join(format!("{base:020}.{suffix}"));
    let mut bytes = std::fs::read(file(0, "log")).expect("reads");
    bytes[400_000] ^= 1;
    std::fs::write(file(0, "log"), bytes).expect("writes");
    // No file, so it cannot be removed as one.
    std::fs::create_dir(file(6, "txnindex")).expect("makes");
    assert!(try_open(folder.path(), &config, POWER).is_err());
    std::fs::remove_dir(file(6, "txnindex.deleted")).expect("was to be removed");
    let log = open(folder.path(), &config, POWER);
    assert_eq!((log.end(), log.segments_count()), (offset(1), 1));
}

/// What was noted of the old one would hide records of the new one.
#[test]
fn a_log_that_begins_anew_further_back_says_so() {
    let folder = tempfile::tempdir().expect("a folder");
    let opened = OpenAs { log_start: offset(500), ..CLEAN };
    let mut log = open(folder.path(), &config(&[]), opened);
    assert!(log.truncate_fully_and_start_at(offset(400), NOW).expect("begins anew"));
    assert!(!log.truncate_fully_and_start_at(offset(400), NOW).expect("begins anew"));
}

#[test]
fn a_log_that_begins_anew_is_there_after_its_process_died() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = config(&[]);
    let mut log = open(folder.path(), &config, CLEAN);
    log.append_as_leader(&batch(&[b"old"], NOW.0), epoch(0), NOW).expect("appends");
    log.truncate_fully_and_start_at(offset(5000), NOW).expect("begins anew");
    drop(log);
    let log = open(folder.path(), &config, DIED);
    assert_eq!((log.start(), log.end()), (offset(5000), offset(5000)));
}

#[test]
fn only_snapshots_that_are_of_use_stay() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = config(&[("segment.bytes", "1048576")]);
    let mut log = open(folder.path(), &config, CLEAN);
    for _ in 0..5 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
        log.take_snapshot().expect("writes");
    }
    // One where the second segment begins, and the last.
    assert_eq!((log.segments_count(), snapshots(folder.path())), (2, vec![3, 5]));
    drop(log);
    // An earlier run may have left more.
    std::fs::copy(folder.path().join(format!("t-0/{:020}.snapshot", 3)), folder.path().join(format!("t-0/{:020}.snapshot", 2)))
        .expect("copies");
    drop(open(folder.path(), &config, DIED));
    assert_eq!(snapshots(folder.path()), [3, 5]);
}

#[test]
fn closed_segments_are_synced_without_the_active_one() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[("segment.bytes", "1048576"), ("flush.ms", "1000")]), CLEAN);
    for _ in 0..7 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    assert!(log.housekeeping(NOW, log.end(), false).expect("keeps house").flush_to.is_none());
    let flushed = log.closed_flush_job().expect("is fine").expect("two are closed").run();
    log.flushed(flushed, WallMs(NOW.0 + 900)).expect("is fine");
    assert_eq!(log.recovery_point(), offset(6));
    assert!(log.closed_flush_job().expect("is fine").is_none());
    assert!(log.flush_due(WallMs(NOW.0 + 1000)), "the last record has waited for as long as it may");
}

/// Some file systems bring a name to the disk before the bytes, and segments that are trusted are not read.
#[test]
fn epochs_whose_file_was_lost_are_learnt_from_the_records() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = config(&[("segment.bytes", "1048576")]);
    let mut log = open(folder.path(), &config, CLEAN);
    for i in 0..7 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(i / 2), NOW).expect("appends");
    }
    let ends = |log: &Log| (0..5).map(|n| log.end_of_epoch(epoch(n))).collect::<Vec<_>>();
    let (known, end) = (ends(&log), log.end());
    log.close(NOW).expect("closes");
    let path = folder.path().join("t-0/leader-epoch-checkpoint");
    for opened in [CLEAN, DIED, OpenAs { recovery_point: end, ..POWER }] {
        std::fs::write(&path, "").expect("writes");
        assert_eq!(ends(&open(folder.path(), &config, opened)), known);
        std::fs::remove_file(&path).expect("was written again");
        assert_eq!(ends(&open(folder.path(), &config, opened)), known);
    }
}

#[test]
fn a_log_that_never_rests_lets_go_of_its_closed_segments() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[("segment.bytes", "1048576")]), CLEAN);
    for _ in 0..3 {
        log.append_as_leader(&batch(&[&[1; 600_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    let files: Vec<_> = log.segments.iter().map(|segment| Arc::downgrade(segment.file(log.folder()).expect("opens"))).collect();
    let flushed = log.closed_flush_job().expect("is fine").expect("two are closed").run();
    log.flushed(flushed, NOW).expect("is fine");
    log.housekeeping(NOW, log.end(), false).expect("keeps house");
    assert_eq!(files.iter().map(|file| file.upgrade().is_some()).collect::<Vec<_>>(), [false, false, true]);
    assert_eq!(read_all(&log, Offset::ZERO, usize::MAX).len(), 3);
}

/// A power cut that keeps the name of the next segment has to keep the length of this one: what it lacks would look like a gap of compaction.
#[test]
fn a_segment_has_its_last_length_before_the_next_one_is_made() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    for _ in 0..20 {
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
    }
    let path = |base: i64| folder.path().join("t-0").join(format!("{base:020}.log"));
    std::fs::create_dir(path(20)).expect("makes");
    log.roll(NOW).expect_err("a folder is in the way");
    assert_eq!(path(0).metadata().expect("is there").len(), log.active().bytes_len);
}
