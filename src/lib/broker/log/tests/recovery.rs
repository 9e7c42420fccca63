//! Recovery after a full disk, a crash or a power loss.

use super::*;

fn snapshots(dir: &Path) -> Vec<i64> {
    let files = std::fs::read_dir(dir.join("t-0"))
        .expect("exists")
        .map(|entry| entry.expect("an entry").file_name());
    let mut found: Vec<i64> =
        files.filter_map(|name| name.to_str()?.strip_suffix(".snapshot")?.parse().ok()).collect();
    found.sort_unstable();
    found
}

#[test]
fn log_recovers_after_a_failed_roll() {
    for (closes, opened) in [(true, CLEAN), (false, DIED), (false, POWER)] {
        let dir = tempfile::tempdir().expect("a directory");
        let config = config(&[("segment.bytes", "1048576")]);
        let mut log = open(dir.path(), &config, CLEAN);
        log.append_as_leader(&batch(&[&[1; 600_000]], NOW.0), epoch(0), NOW).expect("appends");
        // Make the roll's snapshot fail, as on a full disk.
        let obstacle = dir.path().join("t-0").join(format!("{:020}.snapshot.tmp", 1));
        std::fs::create_dir(&obstacle).expect("creates");
        log.append_as_leader(&batch(&[&[2; 600_000]], NOW.0), epoch(0), NOW)
            .expect_err("the disk is full");
        std::fs::remove_dir(&obstacle).expect("removes");
        for _ in 0..3 {
            log.append_as_leader(&batch(&[b"small"], NOW.0), epoch(0), NOW).expect("appends");
        }
        let end = log.end();
        let all = read_all(&log, Offset::ZERO, usize::MAX);
        if closes {
            log.close(NOW).expect("closes");
        } else {
            drop(log);
        }
        // The process may also have died before it could remove the new segment's file.
        let stale = dir.path().join("t-0").join(format!("{:020}.log", 1));
        for leaves_it in [false, true] {
            if leaves_it {
                std::fs::write(&stale, b"").expect("writes");
            }
            let mut log = open(dir.path(), &config, opened);
            assert_eq!(
                (log.end(), read_all(&log, Offset::ZERO, usize::MAX)),
                (end, all.clone()),
                "{opened:?} {leaves_it}"
            );
            log.close(NOW).expect("closes");
            // Appends still work.
            log = open(dir.path(), &config, CLEAN);
            let appended =
                log.append_as_leader(&batch(&[b"next"], NOW.0), epoch(0), NOW).expect("appends");
            assert_eq!(appended.first, end);
            log.truncate_to(end, NOW).expect("truncates");
            log.close(NOW).expect("closes");
        }
    }
}

/// Later segments must be removed before the torn one is truncated. Otherwise the next recovery
/// would see a compaction gap.
#[test]
fn interrupted_recovery_leaves_no_hole() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[("segment.bytes", "1048576")]);
    let mut log = open(dir.path(), &config, CLEAN);
    for _ in 0..7 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    assert_eq!(log.segments_count(), 3);
    drop(log);
    let file =
        |base: i64, suffix: &str| dir.path().join("t-0").join(format!("{base:020}.{suffix}"));
    let mut bytes = std::fs::read(file(0, "log")).expect("reads");
    bytes[400_000] ^= 1;
    std::fs::write(file(0, "log"), bytes).expect("writes");
    // A directory makes the removal of this file fail.
    std::fs::create_dir(file(6, "txnindex")).expect("creates");
    assert!(try_open(dir.path(), &config, POWER).is_err());
    std::fs::remove_dir(file(6, "txnindex.deleted")).expect("was to be removed");
    let log = open(dir.path(), &config, POWER);
    assert_eq!((log.end(), log.segments_count()), (offset(1), 1));
}

/// The old checkpoint would hide records of the restarted log.
#[test]
fn restart_at_a_lower_offset_requires_a_checkpoint() {
    let dir = tempfile::tempdir().expect("a directory");
    let opened = RecoveryParams { log_start: offset(500), ..CLEAN };
    let mut log = open(dir.path(), &config(&[]), opened);
    assert!(log.truncate_fully_and_start_at(offset(400), NOW).expect("restarts"));
    assert!(!log.truncate_fully_and_start_at(offset(400), NOW).expect("restarts"));
}

#[test]
fn restarted_log_keeps_its_offset_after_a_crash() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    log.append_as_leader(&batch(&[b"old"], NOW.0), epoch(0), NOW).expect("appends");
    log.truncate_fully_and_start_at(offset(5000), NOW).expect("restarts");
    drop(log);
    let log = open(dir.path(), &config, DIED);
    assert_eq!((log.start(), log.end()), (offset(5000), offset(5000)));
}

#[test]
fn superseded_snapshots_are_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[("segment.bytes", "1048576")]);
    let mut log = open(dir.path(), &config, CLEAN);
    for _ in 0..5 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
        log.take_snapshot().expect("writes");
    }
    // One at the base of the second segment, and the latest.
    assert_eq!((log.segments_count(), snapshots(dir.path())), (2, vec![3, 5]));
    drop(log);
    // An earlier run may have left more.
    std::fs::copy(
        dir.path().join(format!("t-0/{:020}.snapshot", 3)),
        dir.path().join(format!("t-0/{:020}.snapshot", 2)),
    )
    .expect("copies");
    drop(open(dir.path(), &config, DIED));
    assert_eq!(snapshots(dir.path()), [3, 5]);
}

#[test]
fn closed_segments_are_synced_without_the_active_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log =
        open(dir.path(), &config(&[("segment.bytes", "1048576"), ("flush.ms", "1000")]), CLEAN);
    for _ in 0..7 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    assert!(
        log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds").flush_to.is_none()
    );
    let flushed = log.closed_flush_job().expect("succeeds").expect("two are closed").run();
    log.flushed(flushed, WallMs(NOW.0 + 900)).expect("succeeds");
    assert_eq!(log.recovery_point(), offset(6));
    assert!(log.closed_flush_job().expect("succeeds").is_none());
    assert!(log.flush_due(WallMs(NOW.0 + 1000)), "flush.ms has passed for the active segment");
}

/// Some file systems persist a rename before the file's data, and recovery does not scan trusted
/// segments.
#[test]
fn lost_epoch_checkpoint_is_rebuilt_from_the_batches() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[("segment.bytes", "1048576")]);
    let mut log = open(dir.path(), &config, CLEAN);
    for i in 0..7 {
        log.append_as_leader(&batch(&[&[1; 300_000]], NOW.0), epoch(i / 2), NOW).expect("appends");
    }
    let ends = |log: &Log| (0..5).map(|n| log.end_of_epoch(epoch(n))).collect::<Vec<_>>();
    let known = ends(&log);
    let end = log.end();
    log.close(NOW).expect("closes");
    let path = dir.path().join("t-0/leader-epoch-checkpoint");
    for opened in [CLEAN, DIED, RecoveryParams { recovery_point: end, ..POWER }] {
        std::fs::write(&path, "").expect("writes");
        assert_eq!(ends(&open(dir.path(), &config, opened)), known);
        std::fs::remove_file(&path).expect("was written again");
        assert_eq!(ends(&open(dir.path(), &config, opened)), known);
    }
}

#[test]
fn busy_log_closes_the_files_of_flushed_segments() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[("segment.bytes", "1048576")]), CLEAN);
    for _ in 0..3 {
        log.append_as_leader(&batch(&[&[1; 600_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    let files: Vec<_> = log
        .segments
        .iter()
        .map(|segment| Arc::downgrade(segment.file(log.dir()).expect("opens")))
        .collect();
    let flushed = log.closed_flush_job().expect("succeeds").expect("two are closed").run();
    log.flushed(flushed, NOW).expect("succeeds");
    log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds");
    assert_eq!(
        files.iter().map(|file| file.upgrade().is_some()).collect::<Vec<_>>(),
        [false, false, true]
    );
    assert_eq!(read_all(&log, Offset::ZERO, usize::MAX).len(), 3);
}

/// If the next segment survives a power loss, this one's length must too. Missing records would
/// look like a compaction gap.
#[test]
fn roll_finalizes_the_length_before_it_creates_the_next_segment() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for _ in 0..20 {
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
    }
    let path = |base: i64| dir.path().join("t-0").join(format!("{base:020}.log"));
    std::fs::create_dir(path(20)).expect("creates");
    log.roll(NOW).expect_err("a folder is in the way");
    assert_eq!(path(0).metadata().expect("exists").len(), log.active().bytes_len);
}
