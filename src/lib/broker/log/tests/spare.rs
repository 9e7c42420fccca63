//! Preallocation for logs that fill fast, and the release of unused space.

use std::fs;

use tempfile::TempDir;

use super::*;
use crate::types::files::SPARE;

const SEGMENT_BYTES: u64 = 80_000_000;
const A_MINUTE_LATER: WallMs = WallMs(NOW.0 + 60_000);

/// Builds a log that has instantly filled 70 MB of its 80 MB segment.
fn fast() -> (TempDir, Log) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log =
        open(dir.path(), &config(&[("segment.bytes", &SEGMENT_BYTES.to_string())]), CLEAN);
    append_megabytes(&mut log, 70);
    (dir, log)
}

fn append_megabytes(log: &mut Log, count: usize) {
    let batch = batch(&[&vec![7; 1_000_000]], NOW.0);
    for _ in 0..count {
        log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
    }
}

fn append_small(log: &mut Log, now: WallMs) {
    log.append_as_leader(&batch(&[b"small"], NOW.0), epoch(0), now).expect("appends");
}

/// Returns the preallocated bytes after the active segment's last batch.
fn tail(log: &Log) -> u64 {
    log.active().file(&log.dir).and_then(|file| file.bytes_len()).expect("a file")
        - log.active().bytes_len
}

fn has_spare(dir: &TempDir) -> bool {
    let mut files = fs::read_dir(dir.path().join("t-0")).expect("a directory");
    files.any(|file| file.expect("a file").file_name().to_string_lossy().starts_with(SPARE))
}

fn run_housekeeping(log: &mut Log, now: WallMs) {
    log.housekeeping(now, log.end(), false)
        .expect("housekeeping succeeds")
        .removal
        .as_ref()
        .map_or(Ok(()), Removal::run)
        .expect("removes");
}

fn reopen(dir: &TempDir, log: Log, opened: RecoveryParams) -> Log {
    let config = Arc::clone(log.config());
    drop(log);
    open(dir.path(), &config, opened)
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn small_append_preallocates_the_rest_of_a_fast_segment() {
    let (_folder, mut log) = fast();
    assert!(tail(&log) < 128 << 10, "large appends allocate only their padding");
    append_small(&mut log, A_MINUTE_LATER);
    assert!(tail(&log) < 1_000_000, "the segment is not filling fast");
    append_small(&mut log, NOW);
    assert!(tail(&log) > 8_000_000);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn burst_preallocates_half_of_what_it_has_written() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    append_megabytes(&mut log, 70);
    append_small(&mut log, NOW);
    assert_eq!(tail(&log) / 1_000_000, 35);
    assert!(log.spare_job(NOW).is_none());
    assert!(log.free_preallocated());
    assert_eq!((tail(&log), log.free_preallocated()), (0, false));
}

#[test]
fn recovered_bytes_do_not_count_towards_the_fill_rate() {
    let (dir, log) = fast();
    let mut log = reopen(&dir, log, DIED);
    append_small(&mut log, NOW);
    assert_eq!(tail(&log), 0);
    assert!(log.spare_job(NOW).is_none());
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn next_segment_is_preallocated_and_has_no_tail_when_full() {
    let (dir, mut log) = fast();
    assert!(log.spare_job(A_MINUTE_LATER).is_none());
    // Each spare has half of what the burst has written, up to a whole segment.
    for spare_megabytes in [34, 73, 77] {
        log.spare_job(NOW).expect("a spare is due").run();
        assert!(log.spare_job(NOW).is_none());
        append_megabytes(&mut log, 10);
        assert_eq!((tail(&log) / 1_000_000, has_spare(&dir)), (spare_megabytes, false));
        append_megabytes(&mut log, 69);
    }
    append_megabytes(&mut log, 9);
    assert_eq!((log.segments_count(), tail(&log)), (4, 0));
    for opened in [DIED, POWER] {
        log = reopen(&dir, log, opened);
        assert_eq!(
            read_all(&log, Offset::ZERO, 8 << 20).len(),
            316,
            "preallocated space holds no records"
        );
    }
}

#[test]
fn roll_works_if_the_spare_is_late_or_missing() {
    for is_late in [true, false] {
        let (dir, mut log) = fast();
        let mut job = log.spare_job(NOW);
        if !is_late {
            job.take().expect("a spare is due").run();
            fs::remove_file(log.dir.join(SPARE)).expect("removes");
        }
        append_megabytes(&mut log, 10);
        job.into_iter().for_each(SpareJob::run);
        assert_eq!((log.segments_count(), tail(&log)), (2, 0));
        assert_eq!(reopen(&dir, log, POWER).end(), offset(80));
    }
}

#[test]
fn spare_is_deleted_when_the_log_is_idle_slow_or_closed() {
    let (dir, mut log) = fast();
    log.spare_job(NOW).expect("a spare is due").run();
    run_housekeeping(&mut log, NOW);
    assert!(has_spare(&dir));
    run_housekeeping(&mut log, NOW);
    assert!(!has_spare(&dir));

    append_megabytes(&mut log, 1);
    log.spare_job(NOW).expect("a spare is due").run();
    run_housekeeping(&mut log, A_MINUTE_LATER);
    assert!(!has_spare(&dir));

    log.spare_job(NOW).expect("a spare is due").run();
    log.close(NOW).expect("closes");
    assert!(!has_spare(&dir));
}

#[test]
fn spare_of_an_earlier_run_is_removed_and_never_a_segment() {
    let (dir, mut log) = fast();
    log.spare_job(NOW).expect("a spare is due").run();
    let mut log = reopen(&dir, log, POWER);
    append_megabytes(&mut log, 10);
    assert_eq!((log.segments_count(), tail(&log)), (2, 0));
    run_housekeeping(&mut log, NOW);
    assert!(!has_spare(&dir));
}

/// Freeing space blocks the partition.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn idle_log_frees_a_long_tail_in_steps() {
    let (_folder, mut log) = fast();
    append_megabytes(&mut log, 79);
    log.spare_job(NOW).expect("a spare is due").run();
    append_megabytes(&mut log, 10);
    let tails = [(); 3].map(|()| {
        run_housekeeping(&mut log, NOW);
        tail(&log) / 1_000_000
    });
    assert_eq!(tails, [73, 6, 0]);
}
