//! What a follower does to its log: copies with gaps, cuts, and begins anew.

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

/// The bytes of all batches, one for each.
fn batches(log: &Log) -> Vec<Vec<u8>> {
    let bytes = log.read(log.start(), usize::MAX, log.end(), true).expect("reads").expect("is there").to_vec().expect("reads");
    split_batches(&bytes).map(|view| view.expect("a batch").bytes().to_vec()).collect()
}

/// A leader's log of `count` batches of two records.
fn leader(folder: &Path, count: i32) -> Log {
    let mut log = open(&folder.join("leader"), &config(&[]), CLEAN);
    for i in 0..count {
        log.append_as_leader(&sequenced(2 * i), epoch(i / 2), NOW).expect("appends");
    }
    log
}

#[test]
fn a_copy_has_the_same_bytes_and_knows_the_same_producers() {
    let folder = tempfile::tempdir().expect("a folder");
    let leader = leader(folder.path(), 6);
    let mut follower = open(folder.path(), &config(&[]), CLEAN);
    let all = batches(&leader).concat();
    follower.append_as_follower(&all[..all.len() - 1], epoch(99), NOW).expect("what is cut off at the end is left alone");
    assert_eq!(follower.end(), offset(10));
    follower.append_as_follower(&batches(&leader)[5], epoch(99), NOW).expect("appends");
    assert_eq!(batches(&follower), batches(&leader));
    assert_eq!(follower.latest_epoch(), leader.latest_epoch());
    assert_eq!(follower.end_of_epoch(epoch(1)), leader.end_of_epoch(epoch(1)));
    assert_eq!(follower.producers().collect::<Vec<_>>(), leader.producers().collect::<Vec<_>>());
}

/// Its leader has forgotten it, and compaction has taken its last batch: what is left tells of a sequence that it has passed.
#[test]
fn an_expired_producer_goes_on_behind_a_gap() {
    let folder = tempfile::tempdir().expect("a folder");
    let leader = batches(&leader(folder.path(), 2));
    let (old, young, rest) = (2 * 86_400_000, 0, super::super::producers::KAFKA_FORGETS_WITHIN_MS);
    // Whether the batch is a duplicate, where it is taken.
    for (policy, age_ms, rest_ms, sequence, expected) in [
        ("compact", old, rest, 6, Some(false)),
        ("compact", old, rest, 2, Some(true)),
        ("compact", old, rest, 0, None),
        ("compact", old, rest - 1, 6, None),
        ("compact", young, rest, 6, None),
        ("delete", old, rest, 6, None),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut follower = open(folder.path(), &config(&[("cleanup.policy", policy)]), CLEAN);
        let copied_at = WallMs(NOW.0 + age_ms);
        follower.append_as_follower(&leader[1], epoch(99), copied_at).expect("appends");
        follower.housekeeping(copied_at, follower.end(), false).expect("looks at it");
        let appended = follower.append_as_leader(&sequenced(sequence), epoch(1), WallMs(copied_at.0 + rest_ms));
        assert_eq!(appended.ok().map(|appended| appended.duplicate), expected, "{policy}, {age_ms}, {rest_ms}, {sequence}");
    }
}

#[test]
fn gaps_are_copied_and_what_goes_back_is_not() {
    let folder = tempfile::tempdir().expect("a folder");
    let leader = batches(&leader(folder.path(), 6));
    let mut follower = open(folder.path(), &config(&[]), CLEAN);
    follower.append_as_follower(&[&leader[0][..], &leader[3]].concat(), epoch(99), NOW).expect("appends");
    assert_eq!((follower.start(), follower.end()), (offset(0), offset(8)));
    assert_eq!(batches(&follower), [leader[0].clone(), leader[3].clone()]);
    let back = follower.append_as_follower(&leader[2], epoch(99), NOW);
    assert!(matches!(back, Err(AppendError::NotNext { first: 4, .. })), "{back:?}");
    let mut damaged = leader[4].clone();
    *damaged.last_mut().expect("bytes") ^= 1;
    assert!(matches!(follower.append_as_follower(&damaged, epoch(99), NOW), Err(AppendError::Damaged(_))));
    assert_eq!(follower.end(), offset(8));
}

/// Compaction may take every record of the last closed segment, and nothing may stand behind it: still a copy ends where the log does.
#[test]
fn a_copy_of_a_compacted_log_ends_where_the_log_does() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = leader(folder.path(), 3);
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(NOW.0, None, Some(b"without a key"), &[]).expect("room");
    let keyless = ValidBatch::trusted(Bytes::from(builder.finish())).expect("a batch");
    for (end, batches_count) in [(7, 2), (8, 3)] {
        log.append_as_leader(&keyless, epoch(3), NOW).expect("appends");
        log.roll(NOW).expect("rolls");
        log.set_config(config(&[("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")]));
        let job = log.compact_job(WallMs(NOW.0 + 1), log.end()).expect("a job").expect("is due");
        job.run(|made| log.compacted(made)).expect("runs");
        let copies = tempfile::tempdir().expect("a folder");
        let mut follower = open(copies.path(), &config(&[]), CLEAN);
        copy(&log, &mut follower);
        assert_eq!((follower.end(), follower.latest_epoch()), (offset(end), log.latest_epoch()));
        assert_eq!(batches(&follower).len(), batches_count, "the last record of the key, where epoch 3 begins, and the end");
    }
}

#[test]
fn a_log_that_begins_inside_of_a_batch_takes_the_whole_batch() {
    let folder = tempfile::tempdir().expect("a folder");
    let leader = batches(&leader(folder.path(), 6));
    let mut follower = open(folder.path(), &config(&[]), CLEAN);
    follower.truncate_fully_and_start_at(offset(5), NOW).expect("begins anew");
    follower.append_as_follower(&leader[2], epoch(99), NOW).expect("the batch from 4 holds 5");
    assert_eq!((follower.start(), follower.end()), (offset(5), offset(6)));
    assert!(matches!(follower.read(offset(4), 100, follower.end(), true), Err(ReadError::OutOfRange { .. })));
    assert!(follower.read(offset(5), 100, follower.end(), true).expect("reads").is_some());
    assert!(matches!(follower.append_as_follower(&leader[2], epoch(99), NOW), Err(AppendError::NotNext { .. })), "only the first one");
    let start = OpenAs { log_start: offset(5), ..DIED };
    drop(follower);
    assert_eq!(open(folder.path(), &config(&[]), start).end(), offset(6));
}

#[test]
fn a_cut_before_the_start_takes_the_start_along() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    log.append_as_leader(&batch(&[b"0", b"1", b"2", b"3", b"4", b"5"], NOW.0), epoch(0), NOW).expect("appends");
    log.advance_start(offset(3));
    log.truncate_to(offset(4), NOW).expect("cuts");
    assert_eq!((log.start(), log.end()), (offset(0), offset(0)), "the batch went whole, and the start with it");
    log.append_as_leader(&batch(&[b"0"], NOW.0), epoch(1), NOW).expect("appends");
    assert_eq!(batches(&log).len(), 1);
}

#[test]
fn producers_are_known_as_of_the_cut() {
    let folder = tempfile::tempdir().expect("a folder");
    // Small segments, so that there are snapshots before and behind the cut.
    let config = config(&[("segment.bytes", "1048576"), ("segment.ms", "1000")]);
    let mut log = open(folder.path(), &config, CLEAN);
    for i in 0..6 {
        let at = NOW.0 + 2000 * i64::from(i);
        log.append_as_leader(&stamped(&[b"a", b"b"], at, producer(2 * i), Attributes::default()), epoch(0), NOW).expect("appends");
    }
    assert!(3 < log.segments_count());
    log.truncate_to(offset(6), NOW).expect("cuts");
    let append = |log: &mut Log, sequence| log.append_as_leader(&sequenced(sequence), epoch(1), NOW);
    assert!(append(&mut log, 4).expect("is known").duplicate);
    assert!(matches!(append(&mut log, 8), Err(AppendError::OutOfOrderSequence { last_sequence: 5, .. })));
    assert_eq!(append(&mut log, 6).expect("follows").first, offset(6));
    drop(log);
    let log = open(folder.path(), &config, DIED);
    assert_eq!(log.producers().map(|p| p.last_sequence).collect::<Vec<_>>(), [7]);
}

#[test]
fn who_begins_anew_knows_no_producer() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    log.append_as_leader(&sequenced(0), epoch(0), NOW).expect("appends");
    log.roll(NOW).expect("rolls and takes a snapshot");
    log.truncate_fully_and_start_at(offset(2), NOW).expect("begins anew");
    assert_eq!((log.start(), log.end(), log.latest_epoch(), log.producers().count()), (offset(2), offset(2), None, 0));
    drop(log);
    let log = open(folder.path(), &config(&[]), OpenAs { log_start: offset(2), ..DIED });
    assert_eq!((log.start(), log.producers().count()), (offset(2), 0));
}

/// Whoever wants to read or write waits for the cut, and a segment may have a gigabyte.
#[test]
fn a_cut_reads_what_is_near_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[("index.interval.bytes", "100")]), CLEAN);
    for i in 0..100 {
        log.append_as_leader(&batch(&[&[7; 100]], NOW.0 + i), epoch(0), NOW).expect("appends");
    }
    // Whoever reads the first batch finds out that it is none.
    let file = std::fs::OpenOptions::new().write(true).open(folder.path().join("t-0/00000000000000000000.log")).expect("opens");
    std::os::unix::fs::FileExt::write_all_at(&file, &[0; 61], 0).expect("writes");
    log.truncate_to(offset(90), NOW).expect("cuts");
    assert_eq!(log.end(), offset(90));
}

#[test]
fn a_flush_from_before_a_cut_vouches_for_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    for i in 0..4 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    let flushed = log.flush_job().expect("is fine").expect("there is something").run();
    assert!(!log.truncate_to(offset(2), NOW).expect("cuts"), "nothing was noted as synced");
    for i in 1..4 {
        log.append_as_leader(&sequenced(2 * i), epoch(1), NOW).expect("appends");
    }
    log.flushed(flushed, NOW).expect("is fine");
    assert_eq!(log.recovery_point(), offset(0));
    let flushed = log.flush_job().expect("is fine").expect("there is something").run();
    log.flushed(flushed, NOW).expect("is fine");
    assert_eq!(log.recovery_point(), offset(8));
    assert!(log.truncate_to(offset(4), NOW).expect("cuts"), "the recovery point moved back");
}

#[test]
fn all_that_a_producer_may_send_again_is_known_after_a_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = config(&[]);
    let mut log = open(folder.path(), &config, CLEAN);
    for i in 0..6 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    log.close(NOW).expect("closes");
    let mut log = open(folder.path(), &config, CLEAN);
    for i in 1..6 {
        let again = log.append_as_leader(&sequenced(2 * i), epoch(1), NOW).expect("is known");
        assert_eq!((again.duplicate, again.first), (true, offset(i64::from(2 * i))));
    }
    let sixth = log.append_as_leader(&sequenced(0), epoch(1), NOW);
    assert!(matches!(sixth, Err(AppendError::OutOfOrderSequence { last_sequence: 11, .. })), "five are kept");
    assert_eq!(log.append_as_leader(&sequenced(12), epoch(1), NOW).expect("follows").first, offset(12));
}

/// A log of three segments that begin at 0, 3 and 6.
fn segmented(folder: &Path) -> Log {
    let mut log = open(folder, &config(&[("segment.bytes", "1048576"), ("retention.bytes", "1")]), CLEAN);
    for i in 0..7 {
        log.append_as_leader(&batch(&[&[i; 300_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    assert_eq!(log.segments.iter().map(|segment| segment.base.get()).collect::<Vec<_>>(), [0, 3, 6]);
    log
}

/// Else a leader that it becomes meanwhile would take records for committed that are nowhere.
#[test]
fn a_cut_that_fails_leaves_a_log_that_ends_where_its_records_do() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = segmented(folder.path());
    // Somebody still sends from the file, so that a new one is needed, and there is no place for it.
    let sending = log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("reads").expect("is there").part(0, usize::MAX);
    let in_the_way = folder.path().join("t-0").join(format!("{:020}.log.tmp", 0));
    std::fs::create_dir(&in_the_way).expect("makes");
    log.truncate_to(offset(1), NOW).expect_err("no place");
    assert_eq!((log.end(), read_all(&log, Offset::ZERO, usize::MAX).len()), (offset(3), 3));
    std::fs::remove_dir(&in_the_way).expect("removes");
    log.truncate_to(offset(1), NOW).expect("cuts");
    log.append_as_leader(&batch(&[&[9; 300_000]], NOW.0), epoch(1), NOW).expect("appends");
    assert_eq!((log.end(), read_all(&log, Offset::ZERO, usize::MAX).len()), (offset(2), 2));
    let sent = sending.to_vec().expect("reads");
    assert_eq!(sent[400_000], 1, "who reads what was cut reads it to the end");
}

/// A copy of a segment takes seconds, in which everybody waits for the partition.
#[test]
fn nothing_is_copied_for_a_cut_behind_all_that_is_being_sent() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    for i in 0..3 {
        log.append_as_leader(&batch(&[&[i; 300_000]], NOW.0 + i64::from(i)), epoch(0), NOW).expect("appends");
    }
    drop(log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("a replica has read it all"));
    log.offset_for_time(WallMs(NOW.0 + 2), log.end(), ReadFrom::Disk).expect("reads the last batch");
    let slow = log.read_within(ReadBounds { is_for_consumer: true, ..ReadBounds::of(Offset::ZERO..offset(1)) }).expect("reads");
    std::fs::create_dir(folder.path().join("t-0").join(format!("{:020}.log.tmp", 0))).expect("is in the way of a copy");
    log.truncate_to(offset(2), NOW).expect("cuts in place");
    assert_eq!(slow.slice.expect("is there").to_vec().expect("reads")[200_000], 0);
}

/// What is known of producers and epochs follows the cut before anything is appended.
#[test]
fn a_cut_that_failed_is_ended_by_the_next_append() {
    for in_the_way in ["leader-epoch-checkpoint.tmp", "00000000000000000099.snapshot"] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        for i in 0..6 {
            log.append_as_leader(&sequenced(2 * i), epoch(i / 2), NOW).expect("appends");
        }
        let in_the_way = folder.path().join("t-0").join(in_the_way);
        std::fs::create_dir(&in_the_way).expect("makes");
        log.truncate_to(offset(2), NOW).expect_err("no place");
        assert_eq!(log.end(), offset(2));
        std::fs::remove_dir(&in_the_way).expect("removes");
        assert!(log.append_as_leader(&sequenced(0), epoch(0), NOW).expect("is known").duplicate);
        for i in 1..6 {
            assert!(!log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("follows").duplicate, "{i} was cut");
        }
        drop(log);
        assert_eq!(open(folder.path(), &config(&[]), DIED).latest_epoch(), Some(epoch(0)));
    }
}

/// A follower asks by its last epoch, and no append may come that would end the cut.
#[test]
fn a_cut_that_fails_forgets_the_epochs_of_what_is_gone() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    for i in 0..3 {
        log.append_as_leader(&sequenced(2 * i), epoch(i), NOW).expect("appends");
        log.roll(NOW).expect("rolls");
    }
    // Nothing can be set aside under the name of a folder that has something in it.
    std::fs::create_dir_all(log.folder().join(format!("{:020}.log.deleted/x", 2))).expect("is in the way");
    log.truncate_to(offset(1), NOW).expect_err("no place");
    assert_eq!((log.end(), log.latest_epoch()), (offset(4), Some(epoch(1))));
}

/// Everybody waits while a file is copied, and it may have a gigabyte.
#[test]
fn a_cut_behind_all_readers_copies_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    for i in 0..6 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    let consumer = log.read(Offset::ZERO, usize::MAX, offset(6), true).expect("reads").expect("is there");
    log.truncate_to(offset(8), NOW).expect("cuts");
    assert_eq!(consumer.file.bytes_len().expect("is open"), log.size_bytes(), "it is the same file");
    let follower = log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("reads").expect("is there");
    log.truncate_to(offset(6), NOW).expect("cuts");
    assert_eq!(follower.to_vec().expect("reads").len(), follower.bytes_len);
    assert!(log.size_bytes() < follower.bytes_len as u64);
}

/// What is written in the place of what was cut would be sent in the middle of an answer.
#[test]
fn a_slow_reader_of_an_idle_log_is_known_to_a_cut() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    for i in 0..3 {
        log.append_as_leader(&sequenced(2 * i), epoch(0), NOW).expect("appends");
    }
    let reader = log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("reads").expect("is there");
    let all = reader.to_vec().expect("reads");
    for _ in 0..2 {
        log.housekeeping(NOW, log.end(), false).expect("keeps house");
    }
    log.truncate_to(offset(2), NOW).expect("cuts");
    log.append_as_leader(&batch(&[&[7; 1000]], NOW.0), epoch(1), NOW).expect("appends");
    assert_eq!(reader.to_vec().expect("reads"), all);
}

#[test]
fn a_segment_that_was_cut_and_cannot_be_closed_takes_no_records() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = leader(folder.path(), 3);
    // A folder in the place of the next segment stands for a full disk.
    let next = log.folder().join(format!("{:020}.log", 2));
    std::fs::create_dir(&next).expect("makes");
    log.truncate_to(offset(2), NOW).expect_err("no place");
    log.append_as_leader(&sequenced(2), epoch(2), NOW).expect_err("no place");
    std::fs::remove_dir(&next).expect("removes");
    log.append_as_leader(&sequenced(2), epoch(2), NOW).expect("appends");
    assert_eq!((log.segments_count(), log.end()), (2, offset(4)));
}

#[test]
fn a_cut_into_a_gap_is_not_taken_for_a_power_cut_later() {
    let folder = tempfile::tempdir().expect("a folder");
    let leader = batches(&leader(folder.path(), 6));
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    log.append_as_follower(&[&leader[0][..], &leader[4]].concat(), epoch(2), NOW).expect("appends");
    log.truncate_to(offset(5), NOW).expect("cuts");
    log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(3), NOW).expect("appends");
    drop(log);
    assert_eq!(open(folder.path(), &config(&[]), OpenAs { is_replicated: true, ..POWER }).end(), offset(6));
}

/// With the first the follower would pass over sound records and be in sync; with the second its leader would never answer it again.
#[test]
fn a_wrong_bit_that_no_checksum_covers_is_not_copied() {
    for at in [5, 13] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut batches = batches(&leader(folder.path(), 3));
        batches[1][at] ^= 1;
        let mut follower = open(folder.path(), &config(&[]), CLEAN);
        let copied = follower.append_as_follower(&batches.concat(), epoch(1), NOW);
        assert!(matches!(copied, Err(AppendError::NotNext { .. })), "{copied:?}");
        assert_eq!((follower.end(), follower.latest_epoch()), (offset(2), Some(epoch(0))));
    }
}

/// `sendfile` is done long before a reader that stands still has read: until then its socket has the file's own pages.
#[test]
fn what_takes_the_place_of_a_cut_does_not_show_in_a_socket() {
    for is_for_consumer in [false, true] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut log = open(folder.path(), &config(&[]), CLEAN);
        log.append_as_leader(&batch(&[b"kept"], NOW.0), epoch(0), NOW).expect("appends");
        log.append_as_leader(&batch(&[&[b'a'; 10_000]], NOW.0), epoch(0), NOW).expect("appends");
        let read = log.read_within(ReadBounds { is_for_consumer, ..ReadBounds::of(Offset::ZERO..log.end()) }).expect("reads");
        let slice = read.slice.expect("is there");
        let sent = slice.to_vec().expect("reads");
        let (ours, mut theirs) = UnixStream::pair().expect("a pair");
        assert_eq!(crate::os::sendfile(ours.as_fd(), &slice, 0).expect("sends"), sent.len());
        drop(slice);
        log.truncate_to(offset(1), NOW).expect("cuts");
        // The socket outlives the process.
        drop(log);
        let mut log = open(folder.path(), &config(&[]), DIED);
        log.append_as_leader(&batch(&[&[b'b'; 10_000]], NOW.0), epoch(1), NOW).expect("appends");
        let mut came = vec![0; sent.len()];
        theirs.read_exact(&mut came).expect("reads");
        // Zeros are no batch; the next leader's epoch in front of one nobody would notice, for no checksum covers that.
        assert!(came.iter().zip(&sent).all(|(came, sent)| came == sent || *came == 0), "consumer: {is_for_consumer}");
    }
}

/// On a full disk it would take the room that is missing.
#[test]
fn a_copy_that_fails_leaves_nothing_behind() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path(), &config(&[]), CLEAN);
    for _ in 0..3 {
        log.append_as_leader(&batch(&[&[7; 50_000]], NOW.0), epoch(0), NOW).expect("appends");
    }
    let reader = log.read(Offset::ZERO, usize::MAX, log.end(), true).expect("reads").expect("is there");
    // A file that ends early stands for a disk that fails.
    reader.file.set_bytes_len(4096).expect("cuts");
    log.truncate_to(offset(2), NOW).expect_err("cannot be read");
    let names = std::fs::read_dir(folder.path().join("t-0")).expect("lists").map(|entry| entry.expect("an entry").file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().ends_with(".tmp")).count(), 0);
}

/// Forgotten in the log and left on the disk, they would be there until the next start, and be records again then.
#[test]
fn segments_that_cannot_be_renamed_stay_in_the_log() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = segmented(folder.path());
    let file = |base: i64, suffix: &str| folder.path().join("t-0").join(format!("{base:020}.{suffix}"));
    std::fs::create_dir(file(3, "log.deleted")).expect("makes");
    let keep_house = |log: &mut Log| {
        let done = log.housekeeping(NOW, log.end(), true).expect("keeps house");
        done.removal.expect("there is something").run().expect("removes");
        log.start()
    };
    assert_eq!(keep_house(&mut log), offset(3));
    assert!(!file(0, "log").exists() && file(3, "log").exists());
    std::fs::remove_dir(file(3, "log.deleted")).expect("removes");
    assert!(offset(3) < keep_house(&mut log));
    assert!(!file(3, "log").exists());
}

/// Nobody else would delete them.
#[test]
fn segments_go_also_where_others_cannot_be_synced() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = segmented(folder.path());
    let file = |base: i64, suffix: &str| folder.path().join("t-0").join(format!("{base:020}.{suffix}"));
    for _ in 0..2 {
        // The second time nothing was written since, and all files are closed.
        log.housekeeping(NOW, log.end(), false).expect("keeps house");
    }
    log.set_config(config(&[("retention.bytes", "1000000"), ("flush.ms", "0")]));
    std::fs::rename(file(3, "log"), file(3, "aside")).expect("renames");
    std::fs::create_dir(file(3, "log")).expect("makes");
    let done = log.housekeeping(NOW, log.end(), true).expect("keeps house");
    done.removal.expect("there is something").run().expect("removes");
    assert!(!file(0, "log").exists() && log.start() == offset(3));
}

/// An offset that no index of a segment at 0 can name.
const FAR: i64 = 5_000_000_000;

/// Gives an empty follower closed segments with a record at 0 and one at [`FAR`].
pub(super) fn with_long_gap(mut follower: Log) -> Log {
    for (key, base) in [0, FAR].into_iter().enumerate() {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(NOW.0, Some(&key.to_be_bytes()), Some(b"v"), &[]).expect("room");
        let mut bytes = builder.finish();
        crate::wire::records::BatchMut::new(&mut bytes).expect("a batch").set_base_offset(base);
        follower.append_as_follower(&bytes, epoch(99), NOW).expect("appends");
    }
    follower.roll(NOW).expect("rolls");
    follower
}

#[test]
fn a_gap_that_no_index_can_count_over_is_no_damage() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = config(&[("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")]);
    let mut follower = with_long_gap(open(folder.path(), &config, CLEAN));
    let job = follower.compact_job(WallMs(NOW.0 + 1), follower.end()).expect("a job").expect("is due");
    job.run(|made| follower.compacted(made)).expect("runs");
    drop(follower);
    let follower = open(folder.path(), &config, POWER);
    assert!(follower.read(offset(FAR), usize::MAX, offset(FAR + 1), true).expect("reads").is_some());
}

/// On btrfs the file of epochs can reach the disk before the cut that came first.
#[test]
fn after_a_power_cut_the_epochs_are_those_of_the_records() {
    let (folder, config) = (tempfile::tempdir().expect("a folder"), config(&[]));
    let mut log = open(folder.path(), &config, CLEAN);
    for leader_epoch in [0, 1, 1] {
        log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(leader_epoch), NOW).expect("appends");
    }
    drop(log);
    std::fs::write(folder.path().join("t-0/leader-epoch-checkpoint"), "0\n3\n0 0\n1 1\n5 2\n").expect("writes");
    assert_eq!([POWER, DIED].map(|opened| open(folder.path(), &config, opened).latest_epoch()), [Some(epoch(1)); 2]);
}
