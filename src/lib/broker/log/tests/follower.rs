//! A follower's operations: appending replicated batches, truncating, and restarting the log.

use std::io::Read as _;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;

use super::*;

fn producer(base_sequence: i32) -> ProducerStamp {
    ProducerStamp { id: 5, epoch: 0, base_sequence }
}

fn sequenced(sequence: i32) -> ValidBatch {
    stamped(&[b"a", b"b"], NOW.0, producer(sequence), Attributes::default())
}

/// Returns the bytes of each batch.
fn batches(log: &Log) -> Vec<Vec<u8>> {
    let bytes = log
        .read(log.start(), usize::MAX, log.end(), true)
        .expect("reads")
        .expect("exists")
        .to_vec()
        .expect("reads");
    split_batches(&bytes).map(|view| view.expect("a batch").bytes().to_vec()).collect()
}

/// A leader's log of `count` batches of two records.
fn leader(dir: &Path, count: i32) -> Log {
    let mut log = open(&dir.join("leader"), &config(&[]), CLEAN);
    for i in 0..count {
        log.append_as_leader(&sequenced(2 * i), epoch(i / 2), NOW).expect("appends");
    }
    log
}

#[test]
fn follower_has_the_same_bytes_and_producer_state() {
    let dir = tempfile::tempdir().expect("a directory");
    let leader = leader(dir.path(), 6);
    let mut follower = open(dir.path(), &config(&[]), CLEAN);
    let all = batches(&leader).concat();
    follower
        .append_as_follower(&all[..all.len() - 1], epoch(99), NOW)
        .expect("an incomplete last batch is ignored");
    assert_eq!(follower.end(), offset(10));
    follower.append_as_follower(&batches(&leader)[5], epoch(99), NOW).expect("appends");
    assert_eq!(batches(&follower), batches(&leader));
    assert_eq!(follower.latest_epoch(), leader.latest_epoch());
    assert_eq!(follower.end_of_epoch(epoch(1)), leader.end_of_epoch(epoch(1)));
    assert_eq!(follower.producers().collect::<Vec<_>>(), leader.producers().collect::<Vec<_>>());
}

/// The leader expired the producer and compaction removed its last batch, so the follower knows
/// only an outdated sequence.
#[test]
fn expired_producer_may_skip_sequences_in_a_compacted_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let leader = batches(&leader(dir.path(), 2));
    let old = 2 * 86_400_000;
    let young = 0;
    let rest = crate::broker::log::producers::KAFKA_EXPIRY_INTERVAL_MS;
    // `expected` is whether the batch is a duplicate, and is `None` if it is rejected.
    for (policy, age_ms, rest_ms, sequence, expected) in [
        ("compact", old, rest, 6, Some(false)),
        ("compact", old, rest, 2, Some(true)),
        ("compact", old, rest, 0, None),
        ("compact", old, rest - 1, 6, None),
        ("compact", young, rest, 6, None),
        ("delete", old, rest, 6, None),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut follower = open(dir.path(), &config(&[("cleanup.policy", policy)]), CLEAN);
        let copied_at = WallMs(NOW.0 + age_ms);
        follower.append_as_follower(&leader[1], epoch(99), copied_at).expect("appends");
        follower.housekeeping(copied_at, follower.end(), false).expect("housekeeping succeeds");
        let appended = follower.append_as_leader(
            &sequenced(sequence),
            epoch(1),
            WallMs(copied_at.0 + rest_ms),
        );
        assert_eq!(
            appended.ok().map(|appended| appended.duplicate),
            expected,
            "{policy}, {age_ms}, {rest_ms}, {sequence}"
        );
    }
}

#[test]
fn follower_accepts_gaps_but_not_earlier_offsets() {
    let dir = tempfile::tempdir().expect("a directory");
    let leader = batches(&leader(dir.path(), 6));
    let mut follower = open(dir.path(), &config(&[]), CLEAN);
    follower
        .append_as_follower(&[&leader[0][..], &leader[3]].concat(), epoch(99), NOW)
        .expect("appends");
    assert_eq!((follower.start(), follower.end()), (offset(0), offset(8)));
    assert_eq!(batches(&follower), [leader[0].clone(), leader[3].clone()]);
    let back = follower.append_as_follower(&leader[2], epoch(99), NOW);
    assert!(matches!(back, Err(AppendError::NotNext { first: 4, .. })), "{back:?}");
    let mut damaged = leader[4].clone();
    *damaged.last_mut().expect("bytes") ^= 1;
    assert!(matches!(
        follower.append_as_follower(&damaged, epoch(99), NOW),
        Err(AppendError::Damaged(_))
    ));
    assert_eq!(follower.end(), offset(8));
}

/// This must hold even if compaction removes every record of the last closed segment and the active
/// one is empty.
#[test]
fn follower_of_a_compacted_log_reaches_the_log_end() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = leader(dir.path(), 3);
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(NOW.0, None, Some(b"without a key"), &[]).expect("fits");
    let keyless = ValidBatch::trusted(Bytes::from(builder.finish())).expect("a batch");
    for (end, batches_count) in [(7, 2), (8, 3)] {
        log.append_as_leader(&keyless, epoch(3), NOW).expect("appends");
        log.roll(NOW).expect("rolls");
        log.set_config(config(&[
            ("cleanup.policy", "compact"),
            ("min.cleanable.dirty.ratio", "0"),
        ]));
        let job = log.compact_job(WallMs(NOW.0 + 1), log.end()).expect("a job").expect("is due");
        job.run(|output| log.compacted(output)).expect("runs");
        let copies = tempfile::tempdir().expect("a directory");
        let mut follower = open(copies.path(), &config(&[]), CLEAN);
        copy(&log, &mut follower);
        assert_eq!((follower.end(), follower.latest_epoch()), (offset(end), log.latest_epoch()));
        assert_eq!(
            batches(&follower).len(),
            batches_count,
            "the last record of the key, where epoch 3 begins, and the end"
        );
    }
}

#[test]
fn follower_accepts_a_batch_that_contains_its_log_start() {
    let dir = tempfile::tempdir().expect("a directory");
    let leader = batches(&leader(dir.path(), 6));
    let mut follower = open(dir.path(), &config(&[]), CLEAN);
    follower.truncate_fully_and_start_at(offset(5), NOW).expect("restarts");
    follower.append_as_follower(&leader[2], epoch(99), NOW).expect("the batch from 4 holds 5");
    assert_eq!((follower.start(), follower.end()), (offset(5), offset(6)));
    assert!(matches!(
        follower.read(offset(4), 100, follower.end(), true),
        Err(ReadError::OutOfRange { .. })
    ));
    assert!(follower.read(offset(5), 100, follower.end(), true).expect("reads").is_some());
    assert!(
        matches!(
            follower.append_as_follower(&leader[2], epoch(99), NOW),
            Err(AppendError::NotNext { .. })
        ),
        "only the first one"
    );
    let start = RecoveryParams { log_start: offset(5), ..DIED };
    drop(follower);
    assert_eq!(open(dir.path(), &config(&[]), start).end(), offset(6));
}

#[test]
fn truncation_can_lower_the_log_start() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    log.append_as_leader(&batch(&[b"0", b"1", b"2", b"3", b"4", b"5"], NOW.0), epoch(0), NOW)
        .expect("appends");
    log.advance_start(offset(3));
    log.truncate_to(offset(4), NOW).expect("truncates");
    assert_eq!(
        (log.start(), log.end()),
        (offset(0), offset(0)),
        "the whole batch is removed, which lowers the start"
    );
    log.append_as_leader(&batch(&[b"0"], NOW.0), epoch(1), NOW).expect("appends");
    assert_eq!(batches(&log).len(), 1);
}

#[test]
fn truncation_rebuilds_the_producer_state() {
    let dir = tempfile::tempdir().expect("a directory");
    // Use small segments, so that there are snapshots before and after the truncation offset.
    let config = config(&[("segment.bytes", "1048576"), ("segment.ms", "1000")]);
    let mut log = open(dir.path(), &config, CLEAN);
    for i in 0..6 {
        let at = NOW.0 + 2000 * i64::from(i);
        log.append_as_leader(
            &stamped(&[b"a", b"b"], at, producer(2 * i), Attributes::default()),
            epoch(0),
            NOW,
        )
        .expect("appends");
    }
    assert!(log.segments_count() > 3);
    log.truncate_to(offset(6), NOW).expect("truncates");
    let append =
        |log: &mut Log, sequence| log.append_as_leader(&sequenced(sequence), epoch(1), NOW);
    assert!(append(&mut log, 4).expect("is a duplicate").duplicate);
    assert!(matches!(
        append(&mut log, 8),
        Err(AppendError::OutOfOrderSequence { last_sequence: 5, .. })
    ));
    assert_eq!(append(&mut log, 6).expect("follows").first, offset(6));
    drop(log);
    let log = open(dir.path(), &config, DIED);
    assert_eq!(log.producers().map(|p| p.last_sequence).collect::<Vec<_>>(), [7]);
}

#[test]
fn full_truncation_clears_the_producer_state() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    log.append_as_leader(&sequenced(0), epoch(0), NOW).expect("appends");
    log.roll(NOW).expect("rolls and takes a snapshot");
    log.truncate_fully_and_start_at(offset(2), NOW).expect("restarts");
    assert_eq!(
        (log.start(), log.end(), log.latest_epoch(), log.producers().count()),
        (offset(2), offset(2), None, 0)
    );
    drop(log);
    let log = open(dir.path(), &config(&[]), RecoveryParams { log_start: offset(2), ..DIED });
    assert_eq!((log.start(), log.producers().count()), (offset(2), 0));
}

/// Truncation blocks the partition, and a segment may have a gigabyte.
#[test]
fn truncation_does_not_scan_the_whole_segment() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[("index.interval.bytes", "100")]), CLEAN);
    for i in 0..100 {
        log.append_as_leader(&batch(&[&[7; 100]], NOW.0 + i), epoch(0), NOW).expect("appends");
    }
    // Corrupt the first batch, so that reading it would fail.
    let file = std::fs::OpenOptions::new()
        .write(true)
        .open(dir.path().join("t-0/00000000000000000000.log"))
        .expect("opens");
    std::os::unix::fs::FileExt::write_all_at(&file, &[0; 61], 0).expect("writes");
    log.truncate_to(offset(90), NOW).expect("truncates");
    assert_eq!(log.end(), offset(90));
}

#[test]
fn flush_from_before_a_truncation_is_ignored() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for i in 0..4 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    let flushed = log.flush_job().expect("succeeds").expect("there is work to do").run();
    assert!(
        !log.truncate_to(offset(2), NOW).expect("truncates"),
        "the recovery point had not advanced"
    );
    for i in 1..4 {
        log.append_as_leader(&sequenced(2 * i), epoch(1), NOW).expect("appends");
    }
    log.flushed(flushed, NOW).expect("succeeds");
    assert_eq!(log.recovery_point(), offset(0));
    let flushed = log.flush_job().expect("succeeds").expect("there is work to do").run();
    log.flushed(flushed, NOW).expect("succeeds");
    assert_eq!(log.recovery_point(), offset(8));
    assert!(log.truncate_to(offset(4), NOW).expect("truncates"), "the recovery point moved back");
}

#[test]
fn last_five_batches_are_deduplicated_after_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    for i in 0..6 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    log.close(NOW).expect("closes");
    let mut log = open(dir.path(), &config, CLEAN);
    for i in 1..6 {
        let again = log.append_as_leader(&sequenced(2 * i), epoch(1), NOW).expect("is a duplicate");
        assert_eq!((again.duplicate, again.first), (true, offset(i64::from(2 * i))));
    }
    let sixth = log.append_as_leader(&sequenced(0), epoch(1), NOW);
    assert!(
        matches!(sixth, Err(AppendError::OutOfOrderSequence { last_sequence: 11, .. })),
        "five are kept"
    );
    assert_eq!(
        log.append_as_leader(&sequenced(12), epoch(1), NOW).expect("follows").first,
        offset(12)
    );
}

/// Builds a log with segments at offsets 0, 3 and 6.
fn segmented(dir: &Path) -> Log {
    let mut log =
        open(dir, &config(&[("segment.bytes", "1048576"), ("retention.bytes", "1")]), CLEAN);
    for i in 0..7 {
        log.append_as_leader(&batch(&[&[i; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    assert_eq!(
        log.segments.iter().map(|segment| segment.base.get()).collect::<Vec<_>>(),
        [0, 3, 6]
    );
    log
}

/// Otherwise, if this replica became the leader, it would commit offsets that have no records.
#[test]
fn failed_truncation_ends_the_log_at_its_last_record() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = segmented(dir.path());
    // A reader holds a slice, so the truncation needs a copy. A directory makes that copy fail.
    let sending = log
        .read(Offset::ZERO, usize::MAX, log.end(), true)
        .expect("reads")
        .expect("exists")
        .part(0, usize::MAX);
    let obstacle = dir.path().join("t-0").join(format!("{:020}.log.tmp", 0));
    std::fs::create_dir(&obstacle).expect("creates");
    log.truncate_to(offset(1), NOW).expect_err("the obstacle causes a failure");
    assert_eq!((log.end(), read_all(&log, Offset::ZERO, usize::MAX).len()), (offset(3), 3));
    std::fs::remove_dir(&obstacle).expect("removes");
    log.truncate_to(offset(1), NOW).expect("truncates");
    log.append_as_leader(&batch(&[&[9; 300_000]], NOW.0), epoch(1), NOW).expect("appends");
    assert_eq!((log.end(), read_all(&log, Offset::ZERO, usize::MAX).len()), (offset(2), 2));
    let sent = sending.to_vec().expect("reads");
    assert_eq!(sent[400_000], 1, "the reader still sees the truncated records");
}

/// Copying a segment blocks the partition for seconds.
#[test]
fn truncation_after_all_live_slices_copies_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for i in 0..3 {
        log.append_as_leader(&batch(&[&[i; 300_000]], NOW.0 + i64::from(i)), epoch(0), NOW)
            .expect("appends");
    }
    drop(log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("a replica has read it all"));
    log.offset_for_time(WallMs(NOW.0 + 2), log.end(), ReadFrom::Disk)
        .expect("reads the last batch");
    let slow = log
        .read_within(ReadBounds {
            is_for_consumer: true,
            ..ReadBounds::of(Offset::ZERO..offset(1))
        })
        .expect("reads");
    std::fs::create_dir(dir.path().join("t-0").join(format!("{:020}.log.tmp", 0)))
        .expect("creates an obstacle for a copy");
    log.truncate_to(offset(2), NOW).expect("truncates in place");
    assert_eq!(slow.slice.expect("exists").to_vec().expect("reads")[200_000], 0);
}

/// The epochs and producer state must match the truncated log before anything is appended.
#[test]
fn next_append_completes_a_failed_truncation() {
    for obstacle in ["leader-epoch-checkpoint.tmp", "00000000000000000099.snapshot"] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        for i in 0..6 {
            log.append_as_leader(&sequenced(2 * i), epoch(i / 2), NOW).expect("appends");
        }
        let obstacle = dir.path().join("t-0").join(obstacle);
        std::fs::create_dir(&obstacle).expect("creates");
        log.truncate_to(offset(2), NOW).expect_err("the obstacle causes a failure");
        assert_eq!(log.end(), offset(2));
        std::fs::remove_dir(&obstacle).expect("removes");
        assert!(
            log.append_as_leader(&sequenced(0), epoch(0), NOW).expect("is a duplicate").duplicate
        );
        for i in 1..6 {
            assert!(
                !log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("follows").duplicate,
                "{i} was truncated"
            );
        }
        drop(log);
        assert_eq!(open(dir.path(), &config(&[]), DIED).latest_epoch(), Some(epoch(0)));
    }
}

/// A follower sends its last epoch in each fetch, possibly before any append completes the
/// truncation.
#[test]
fn failed_truncation_drops_the_epochs_of_removed_records() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for i in 0..3 {
        log.append_as_leader(&sequenced(2 * i), epoch(i), NOW).expect("appends");
        log.roll(NOW).expect("rolls");
    }
    // Renaming a file onto a non-empty directory fails.
    std::fs::create_dir_all(log.dir().join(format!("{:020}.log.deleted/x", 2)))
        .expect("creates the obstacle");
    log.truncate_to(offset(1), NOW).expect_err("the obstacle causes a failure");
    assert_eq!((log.end(), log.latest_epoch()), (offset(4), Some(epoch(1))));
}

/// Copying a segment blocks the partition, and a segment may have a gigabyte.
#[test]
fn truncation_copies_the_file_only_for_an_affected_reader() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for i in 0..6 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    let consumer =
        log.read(Offset::ZERO, usize::MAX, offset(6), true).expect("reads").expect("exists");
    log.truncate_to(offset(8), NOW).expect("truncates");
    assert_eq!(
        consumer.file.bytes_len().expect("is open"),
        log.size_bytes(),
        "it is the same file"
    );
    let follower =
        log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("reads").expect("exists");
    log.truncate_to(offset(6), NOW).expect("truncates");
    assert_eq!(follower.to_vec().expect("reads").len(), follower.bytes_len);
    assert!(log.size_bytes() < follower.bytes_len as u64);
}

/// Otherwise new records would overwrite a response that is being sent.
#[test]
fn truncation_preserves_the_slice_of_a_slow_reader_of_an_idle_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for i in 0..3 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    let reader =
        log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("reads").expect("exists");
    let all = reader.to_vec().expect("reads");
    for _ in 0..2 {
        log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds");
    }
    log.truncate_to(offset(2), NOW).expect("truncates");
    log.append_as_leader(&batch(&[&[7; 1000]], NOW.0), epoch(1), NOW).expect("appends");
    assert_eq!(reader.to_vec().expect("reads"), all);
}

#[test]
fn appends_fail_until_the_truncated_segment_is_closed() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = leader(dir.path(), 3);
    // A directory in place of the next segment simulates a full disk.
    let next = log.dir().join(format!("{:020}.log", 2));
    std::fs::create_dir(&next).expect("creates");
    log.truncate_to(offset(2), NOW).expect_err("the obstacle causes a failure");
    log.append_as_leader(&sequenced(2), epoch(2), NOW).expect_err("the obstacle causes a failure");
    std::fs::remove_dir(&next).expect("removes");
    log.append_as_leader(&sequenced(2), epoch(2), NOW).expect("appends");
    assert_eq!((log.segments_count(), log.end()), (2, offset(4)));
}

#[test]
fn truncation_into_a_gap_is_not_mistaken_for_power_loss() {
    let dir = tempfile::tempdir().expect("a directory");
    let leader = batches(&leader(dir.path(), 6));
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    log.append_as_follower(&[&leader[0][..], &leader[4]].concat(), epoch(2), NOW).expect("appends");
    log.truncate_to(offset(5), NOW).expect("truncates");
    log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(3), NOW).expect("appends");
    drop(log);
    assert_eq!(
        open(dir.path(), &config(&[]), RecoveryParams { is_replicated: true, ..POWER }).end(),
        offset(6)
    );
}

/// With a corrupt offset, the follower would skip records and still be in sync. With a corrupt
/// epoch, its fetches would fail forever.
#[test]
fn follower_rejects_a_corrupt_offset_or_epoch() {
    for at in [5, 13] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut batches = batches(&leader(dir.path(), 3));
        batches[1][at] ^= 1;
        let mut follower = open(dir.path(), &config(&[]), CLEAN);
        let copied = follower.append_as_follower(&batches.concat(), epoch(1), NOW);
        assert!(matches!(copied, Err(AppendError::NotNext { .. })), "{copied:?}");
        assert_eq!((follower.end(), follower.latest_epoch()), (offset(2), Some(epoch(0))));
    }
}

/// After `sendfile` returns, the socket refers to the file's own pages until the peer has read
/// them.
#[test]
fn appends_after_a_truncation_do_not_change_data_in_a_socket() {
    for is_for_consumer in [false, true] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[b"kept"], NOW.0), epoch(0), NOW).expect("appends");
        log.append_as_leader(&batch(&[&[b'a'; 10_000]], NOW.0), epoch(0), NOW).expect("appends");
        let read = log
            .read_within(ReadBounds { is_for_consumer, ..ReadBounds::of(Offset::ZERO..log.end()) })
            .expect("reads");
        let slice = read.slice.expect("exists");
        let sent = slice.to_vec().expect("reads");
        let (ours, mut theirs) = UnixStream::pair().expect("a pair");
        assert_eq!(crate::os::sendfile(ours.as_fd(), &slice, 0).expect("sends"), sent.len());
        drop(slice);
        log.truncate_to(offset(1), NOW).expect("truncates");
        // The socket outlives the process.
        drop(log);
        let mut log = open(dir.path(), &config(&[]), DIED);
        log.append_as_leader(&batch(&[&[b'b'; 10_000]], NOW.0), epoch(1), NOW).expect("appends");
        let mut received = vec![0; sent.len()];
        theirs.read_exact(&mut received).expect("reads");
        // Zeros fail the CRC check. A changed leader epoch would go unnoticed, because the CRC does
        // not cover it.
        assert!(
            received.iter().zip(&sent).all(|(received, sent)| received == sent || *received == 0),
            "consumer: {is_for_consumer}"
        );
    }
}

/// On a full disk, a partial copy would use up the remaining space.
#[test]
fn copy_that_fails_leaves_nothing_behind() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for _ in 0..3 {
        log.append_as_leader(&batch(&[&[7; 50_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    let reader =
        log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("reads").expect("exists");
    // A short file simulates a read error.
    reader.file.set_bytes_len(4096).expect("truncates");
    log.truncate_to(offset(2), NOW).expect_err("cannot be read");
    let names = std::fs::read_dir(dir.path().join("t-0"))
        .expect("lists")
        .map(|entry| entry.expect("an entry").file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().ends_with(".tmp")).count(), 0);
}

/// If the log dropped them while their files stayed, their records would reappear after a restart.
#[test]
fn segments_that_cannot_be_renamed_stay_in_the_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = segmented(dir.path());
    let file =
        |base: i64, suffix: &str| dir.path().join("t-0").join(format!("{base:020}.{suffix}"));
    std::fs::create_dir(file(3, "log.deleted")).expect("creates");
    let run_housekeeping = |log: &mut Log| {
        let done = log.housekeeping(NOW, log.end(), true).expect("housekeeping succeeds");
        done.removal.expect("there is work to do").run().expect("removes");
        log.start()
    };
    assert_eq!(run_housekeeping(&mut log), offset(3));
    assert!(!file(0, "log").exists() && file(3, "log").exists());
    std::fs::remove_dir(file(3, "log.deleted")).expect("removes");
    assert!(run_housekeeping(&mut log) > offset(3));
    assert!(!file(3, "log").exists());
}

/// Nothing else would delete them.
#[test]
fn retention_works_while_other_segments_cannot_be_synced() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = segmented(dir.path());
    let file =
        |base: i64, suffix: &str| dir.path().join("t-0").join(format!("{base:020}.{suffix}"));
    for _ in 0..2 {
        // The second call finds the log idle and closes all files.
        log.housekeeping(NOW, log.end(), false).expect("housekeeping succeeds");
    }
    log.set_config(config(&[("retention.bytes", "1000000"), ("flush.ms", "0")]));
    std::fs::rename(file(3, "log"), file(3, "aside")).expect("renames");
    std::fs::create_dir(file(3, "log")).expect("creates");
    let done = log.housekeeping(NOW, log.end(), true).expect("housekeeping succeeds");
    done.removal.expect("there is work to do").run().expect("removes");
    assert!(!file(0, "log").exists() && log.start() == offset(3));
}

/// An offset beyond the range of the indexes of a segment at 0.
const FAR: i64 = 5_000_000_000;

/// Appends one record at offset 0 and one at [`FAR`] to an empty follower, and rolls.
pub(super) fn with_long_gap(mut follower: Log) -> Log {
    for (key, base) in [0, FAR].into_iter().enumerate() {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(NOW.0, Some(&key.to_be_bytes()), Some(b"v"), &[]).expect("fits");
        let mut bytes = builder.finish();
        crate::protocol::records::BatchMut::new(&mut bytes).expect("a batch").set_base_offset(base);
        follower.append_as_follower(&bytes, epoch(99), NOW).expect("appends");
    }
    follower.roll(NOW).expect("rolls");
    follower
}

#[test]
fn gap_beyond_the_index_range_is_not_damage() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")]);
    let mut follower = with_long_gap(open(dir.path(), &config, CLEAN));
    let job =
        follower.compact_job(WallMs(NOW.0 + 1), follower.end()).expect("a job").expect("is due");
    job.run(|output| follower.compacted(output)).expect("runs");
    drop(follower);
    let follower = open(dir.path(), &config, POWER);
    assert!(
        follower.read(offset(FAR), usize::MAX, offset(FAR + 1), true).expect("reads").is_some()
    );
}

/// On btrfs, the epoch checkpoint can reach the disk before the truncation that preceded it.
#[test]
fn epochs_match_the_records_after_power_loss() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    for leader_epoch in [0, 1, 1] {
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(leader_epoch), NOW).expect("appends");
    }
    drop(log);
    std::fs::write(dir.path().join("t-0/leader-epoch-checkpoint"), "0\n3\n0 0\n1 1\n5 2\n")
        .expect("writes");
    assert_eq!(
        [POWER, DIED].map(|opened| open(dir.path(), &config, opened).latest_epoch()),
        [Some(epoch(1)); 2]
    );
}
