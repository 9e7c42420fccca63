//! Transactions in a log: verification, markers, the transaction index, and how they survive
//! compaction and restarts.

use std::path::PathBuf;

use super::*;
use crate::broker::log::segment::FileKind;
use crate::protocol::records::BatchHeader;

const PRODUCER: i64 = 5;

fn records(producer_epoch: i16, base_sequence: i32, values: &[&[u8]]) -> ValidBatch {
    let producer = ProducerStamp { id: PRODUCER, epoch: producer_epoch, base_sequence };
    stamped(values, NOW.0, producer, Attributes::default().transactional())
}

/// Begins the verification of the batch's transaction.
fn begin_verification(
    log: &mut Log,
    batch: &ValidBatch,
    begins_at_zero: bool,
) -> Result<TxnProof, AppendError> {
    let BatchHeader { producer_id: id, producer_epoch: epoch, base_sequence, .. } = batch.header;
    log.begin_verification(ProducerStamp { id, epoch, base_sequence }, begins_at_zero, NOW)
}

fn with_proof(batch: ValidBatch, proof: TxnProof) -> ValidBatch {
    ValidBatch { proof, ..batch }
}

fn marker(
    producer_epoch: i16,
    coordinator_epoch: i32,
    commits: bool,
    epoch_is_raised: bool,
) -> ValidBatch {
    ValidBatch::marker(
        &EndTxn {
            producer_id: PRODUCER,
            producer_epoch,
            commits,
            coordinator_epoch,
            epoch_is_raised,
        },
        NOW,
    )
}

fn append(log: &mut Log, batch: &ValidBatch) -> Result<i64, AppendError> {
    log.append_as_leader(batch, epoch(0), NOW).map(|appended| appended.first.get())
}

/// librdkafka considers a batch stored once a later one is acknowledged.
#[test]
fn batch_after_an_aborted_one_is_not_in_sequence() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for (sequence, commits) in [(0, true), (1, false), (2, true)] {
        let next = records(0, sequence + 1, &[b"next"]).header;
        append(&mut log, &records(0, sequence, &[b"old"])).expect("appends");
        assert!(log.is_in_sequence(&next));
        append(&mut log, &marker(0, 0, commits, false)).expect("ends");
        assert_eq!(log.is_in_sequence(&next), commits);
    }
}

#[test]
fn reused_sequence_of_an_aborted_batch_is_not_a_duplicate() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for (sequence, commits) in [(0, true), (1, false)] {
        append(&mut log, &records(0, sequence, &[b"old"])).expect("appends");
        append(&mut log, &marker(0, 0, commits, false)).expect("ends");
    }
    append(&mut log, &records(0, 2, &[b"open"])).expect("appends");
    let again = [0, 1, 2].map(|sequence| append(&mut log, &records(0, sequence, &[b"new"])));
    assert!(
        matches!(again, [Ok(0), Err(AppendError::SequenceAborted { sequence: 1, .. }), Ok(4)]),
        "{again:?}"
    );
    let longer = append(&mut log, &records(0, 1, &[b"new", b"new"]));
    assert!(matches!(longer, Err(AppendError::SequenceAborted { .. })), "{longer:?}");
}

#[test]
fn markers_end_only_their_own_transaction() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    let unstable = |log: &Log| log.first_unstable(log.end()).map(Offset::get);
    // Transaction version 1: the marker has the epoch of the records, and may be resent.
    append(&mut log, &records(0, 0, &[b"a"])).expect("appends");
    assert!(matches!(
        append(&mut log, &marker(-1, 3, true, false)),
        Err(AppendError::OldProducerEpoch { current: 0, .. })
    ));
    assert_eq!(append(&mut log, &marker(0, 3, true, false)).expect("ends"), 1);
    assert_eq!(append(&mut log, &marker(0, 3, true, false)).expect("accepts the retry"), 2);
    assert_eq!(unstable(&log), None);
    // A replaced coordinator cannot end a transaction.
    append(&mut log, &records(0, 1, &[b"b"])).expect("appends");
    assert!(matches!(
        append(&mut log, &marker(0, 2, true, false)),
        Err(AppendError::OldCoordinatorEpoch { epoch: 2, current: 3 })
    ));
    assert_eq!(unstable(&log), Some(3));
    // Transaction version 2: the marker bumps the epoch, so the previous transaction's marker
    // cannot end this one.
    assert!(matches!(
        append(&mut log, &marker(0, 3, false, true)),
        Err(AppendError::MarkerTooLate { epoch: 0, .. })
    ));
    append(&mut log, &marker(1, 3, false, true)).expect("ends");
    append(&mut log, &marker(1, 4, false, true)).expect("accepts the retry");
    assert_eq!(unstable(&log), None);
    assert!(matches!(
        append(&mut log, &records(0, 2, &[b"late"])),
        Err(AppendError::OldProducerEpoch { .. })
    ));
    assert!(matches!(
        append(&mut log, &records(1, 2, &[b"gap"])),
        Err(AppendError::OutOfOrderSequence { .. })
    ));
    append(&mut log, &records(1, 0, &[b"c"])).expect("each epoch begins at sequence 0");
    assert!(matches!(
        append(&mut log, &marker(1, 4, false, true)),
        Err(AppendError::MarkerTooLate { epoch: 1, .. })
    ));
    assert_eq!(
        log.aborted(Offset::ZERO, log.end())
            .expect("reads")
            .iter()
            .map(|a| (a.first, a.last))
            .collect::<Vec<_>>(),
        [(3, 4)]
    );
}

#[test]
fn first_batch_of_a_transaction_needs_verification() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    let first = records(0, 0, &[b"a"]);
    let unproven = with_proof(first.clone(), TxnProof::OpenHere);
    assert!(matches!(
        append(&mut log, &unproven),
        Err(AppendError::NoTransaction { producer_id: PRODUCER })
    ));
    let guard = begin_verification(&mut log, &first, false).expect("verification begins");
    // A marker between verification and append ends the verified transaction.
    append(&mut log, &marker(0, 0, false, false)).expect("ends nothing");
    assert!(matches!(
        append(&mut log, &with_proof(first.clone(), guard)),
        Err(AppendError::NoTransaction { .. })
    ));
    let again = begin_verification(&mut log, &first, false).expect("verification begins");
    assert_ne!(guard, again);
    append(&mut log, &with_proof(first, again)).expect("is verified");
    let second = records(0, 1, &[b"b"]);
    assert_eq!(
        begin_verification(&mut log, &second, false).expect("needs no verification"),
        TxnProof::OpenHere
    );
    append(&mut log, &with_proof(second, TxnProof::OpenHere)).expect("is open here");
    assert!(matches!(
        append(&mut log, &with_proof(records(1, 0, &[b"c"]), TxnProof::OpenHere)),
        Err(AppendError::NoTransaction { .. })
    ));
    append(&mut log, &marker(1, 0, true, true)).expect("ends");
    assert!(
        begin_verification(&mut log, &records(0, 2, &[b"d"]), false).is_err(),
        "a fenced producer is rejected immediately"
    );
    assert!(matches!(
        append(&mut log, &with_proof(records(1, 0, &[b"d"]), TxnProof::OpenHere)),
        Err(AppendError::NoTransaction { .. })
    ));
}

/// The coordinator responds to EndTxn before the markers are written, and the producer continues
/// immediately.
#[test]
fn verification_survives_the_previous_transactions_marker() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    append(&mut log, &records(0, 0, &[b"a"])).expect("appends");
    let next = records(1, 0, &[b"b"]);
    let guard = begin_verification(&mut log, &next, true).expect("verification begins");
    append(&mut log, &marker(1, 0, true, true)).expect("ends the first");
    append(&mut log, &with_proof(next, guard)).expect("is verified");
    // The verified transaction's own marker does invalidate the guard.
    append(&mut log, &marker(2, 0, false, true)).expect("ends the second");
    let late = records(2, 0, &[b"c"]);
    let guard = begin_verification(&mut log, &late, true).expect("verification begins");
    append(&mut log, &marker(3, 0, false, true)).expect("ends nothing");
    assert!(append(&mut log, &with_proof(late, guard)).is_err());
}

#[test]
fn no_batch_overtakes_one_whose_coordinator_was_not_found() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    let first = records(0, 7, &[b"a"]);
    let second = records(0, 8, &[b"b"]);
    begin_verification(&mut log, &first, false).expect("verification begins");
    let guard = begin_verification(&mut log, &second, false).expect("verification begins");
    assert!(matches!(
        append(&mut log, &with_proof(second, guard)),
        Err(AppendError::OutOfOrderSequence { .. })
    ));
    append(&mut log, &with_proof(first.clone(), guard))
        .expect("an unknown producer may use any sequence");
    // With one epoch per transaction, an unknown producer must start at sequence 0.
    let other = tempfile::tempdir().expect("a directory");
    let mut log = open(other.path(), &config(&[]), CLEAN);
    let guard = begin_verification(&mut log, &first, true).expect("verification begins");
    assert!(matches!(
        append(&mut log, &with_proof(first, guard)),
        Err(AppendError::OutOfOrderSequence { .. })
    ));
}

#[test]
fn overtaking_check_handles_sequence_wraparound() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    let first = records(0, i32::MAX, &[b"a"]);
    let second = records(0, 0, &[b"b"]);
    begin_verification(&mut log, &first, false).expect("verification begins");
    let guard = begin_verification(&mut log, &second, false).expect("verification begins");
    assert_eq!(
        [first, second].map(|batch| append(&mut log, &with_proof(batch, guard)).ok()),
        [Some(0), Some(1)]
    );
}

/// A fenced producer and its successor write at the same time, and the coordinator rejects the
/// fenced one first.
#[test]
fn rejecting_a_fenced_producer_keeps_its_successors_guard() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    let old = records(0, 0, &[b"old"]);
    let new = records(1, 0, &[b"new"]);
    let end = |log: &mut Log, epoch: i16, proof: TxnProof| {
        let TxnProof::Verified(guard) = proof else { panic!("{proof:?}") };
        log.end_verification(ProducerStamp { id: PRODUCER, epoch, base_sequence: 0 }, guard);
    };
    let rejected = begin_verification(&mut log, &old, false).expect("verification begins");
    let known = begin_verification(&mut log, &new, false).expect("verification begins");
    end(&mut log, 0, rejected);
    append(&mut log, &with_proof(new, known)).expect("is verified");
    append(&mut log, &marker(1, 0, true, false)).expect("ends");
    // Rejecting the current epoch does drop the guard.
    let next = records(1, 1, &[b"next"]);
    let rejected = begin_verification(&mut log, &next, false).expect("verification begins");
    end(&mut log, 1, rejected);
    assert!(matches!(
        append(&mut log, &with_proof(next, rejected)),
        Err(AppendError::NoTransaction { .. })
    ));
}

#[test]
fn read_lists_only_the_aborted_transactions_near_its_slice() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[("index.interval.bytes", "100")]), CLEAN);
    for i in 0..300 {
        append(&mut log, &records(0, i, &[&[7; 200]])).expect("appends");
        append(&mut log, &marker(0, 0, false, false)).expect("ends");
    }
    let slice = log.read(offset(100), 3000, log.end(), true).expect("reads").expect("exists");
    let last = split_batches(&slice.to_vec().expect("reads"))
        .last()
        .expect("one")
        .expect("a batch")
        .header()
        .last_offset();
    let listed: Vec<i64> = log
        .aborted_in(&slice, offset(100), log.end())
        .expect("reads")
        .iter()
        .map(|txn| txn.first)
        .collect();
    assert_eq!(listed.first(), Some(&100));
    assert!(listed.iter().rev().any(|first| *first >= last - 1), "{last}: {listed:?}");
    assert!(listed.len() < 20, "{listed:?}");
}

/// The transaction index may reach the disk before the records that it describes.
#[test]
fn abort_lost_in_a_power_loss_does_not_affect_later_records() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    append(&mut log, &batch(&[b"before"], NOW.0)).expect("appends");
    log.roll(NOW).expect("rolls");
    append(&mut log, &records(0, 0, &[b"lost"])).expect("appends");
    append(&mut log, &marker(0, 0, false, false)).expect("ends");
    drop(log);
    std::fs::write(dir.path().join(format!("t-0/{:020}.log", 1)), b"").expect("writes");
    let mut log = open(dir.path(), &config, POWER);
    assert_eq!(log.end(), offset(1));
    append(&mut log, &records(0, 0, &[b"kept"])).expect("appends");
    append(&mut log, &marker(0, 0, true, false)).expect("ends");
    let slice = log.read(offset(1), 3000, log.end(), true).expect("reads").expect("exists");
    assert_eq!(log.aborted_in(&slice, offset(1), log.end()).expect("reads"), []);
}

/// A crash during compaction can leave an abort in two index files. Clients remove one entry per
/// marker, so a duplicate would make them drop the next transaction too.
#[test]
fn aborted_transaction_is_listed_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[]);
    let mut log = open(dir.path(), &config, CLEAN);
    for sequence in 0..3 {
        append(&mut log, &records(0, sequence, &[b"a"])).expect("appends");
        append(&mut log, &marker(0, 0, false, false)).expect("ends");
        log.roll(NOW).expect("rolls");
    }
    append(&mut log, &batch(&[b"later"], NOW.0)).expect("appends");
    let expected = log.aborted(Offset::ZERO, log.end()).expect("reads");
    log.withdraw(|manifest| manifest.segments.clear()).expect("as a compaction does");
    drop(log);
    let index = |base: i64| dir.path().join(format!("t-0/{base:020}.txnindex"));
    let all: Vec<u8> =
        [0, 2, 4].iter().flat_map(|base| std::fs::read(index(*base)).expect("reads")).collect();
    std::fs::write(index(0), all).expect("writes");
    let log = open(dir.path(), &config, DIED);
    assert_eq!(
        (log.aborted(Offset::ZERO, log.end()).expect("reads"), expected.len()),
        (expected, 3)
    );
}

#[test]
fn last_stable_offset_is_not_below_the_log_start() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    append(&mut log, &records(0, 0, &[b"a", b"b", b"c"])).expect("appends");
    log.advance_start(offset(2));
    assert_eq!(log.first_unstable(log.end()), Some(offset(2)));
}

#[test]
fn compacted_transaction_is_ended_on_a_new_follower() {
    for commits in [true, false] {
        let dir = tempfile::tempdir().expect("a directory");
        let settings = [
            ("cleanup.policy", "compact"),
            ("min.cleanable.dirty.ratio", "0"),
            ("delete.retention.ms", "0"),
            ("segment.bytes", "1048576"),
        ];
        let config = config(&settings);
        let mut log = open(dir.path(), &config, CLEAN);
        append(&mut log, &records(0, 0, &[b"old"])).expect("appends");
        append(&mut log, &marker(0, 0, commits, false)).expect("ends");
        for round in 0..4 {
            append(&mut log, &batch(&[b"new"], NOW.0)).expect("appends");
            log.roll(NOW).expect("rolls");
            let later = WallMs(NOW.0 + 1 + round);
            if let Some(job) = log.compact_job(later, log.end()).expect("a job") {
                job.run(|output| log.compacted(output)).expect("runs");
            }
            append(&mut log, &batch(&[b"new"], NOW.0)).expect("appends");
        }
        let copies = tempfile::tempdir().expect("a directory");
        let mut follower = open(copies.path(), &config, CLEAN);
        copy(&log, &mut follower);
        assert_eq!((follower.end(), follower.first_unstable(follower.end())), (log.end(), None));
        assert_eq!(
            follower.producers().map(|p| (p.id, p.last_sequence)).collect::<Vec<_>>(),
            [(PRODUCER, 0)]
        );
    }
}

/// A consumer drops the producer's records up to the abort marker. Without the marker, it would
/// drop all later committed records.
#[test]
fn aborted_transaction_is_not_listed_after_its_marker_is_removed() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", "0"),
    ]);
    let mut log = open(dir.path(), &config, CLEAN);
    let listed = |log: &Log| {
        log.aborted(Offset::ZERO, log.end())
            .expect("reads")
            .iter()
            .map(|txn| txn.last)
            .collect::<Vec<_>>()
    };
    for (base_sequence, commits) in [(0, false), (1, true)] {
        append(&mut log, &records(0, base_sequence, &[b"a"])).expect("appends");
        append(&mut log, &marker(0, 0, commits, false)).expect("ends");
    }
    assert_eq!(listed(&log), [1]);
    let mut has_marker = true;
    for round in 0..4 {
        append(&mut log, &batch(&[b"new"], NOW.0)).expect("appends");
        log.roll(NOW).expect("rolls");
        let job =
            log.compact_job(WallMs(NOW.0 + 1 + round), log.end()).expect("a job").expect("is due");
        job.run(|output| log.compacted(output)).expect("runs");
        has_marker = read_all(&log, Offset::ZERO, usize::MAX).iter().any(|(first, ..)| *first == 1);
        assert!(has_marker || listed(&log).is_empty(), "round {round}");
    }
    assert!(!has_marker, "it stays no longer than delete.retention.ms");
    drop(log);
    assert!(listed(&open(dir.path(), &config, DIED)).is_empty());
}

#[test]
fn lookup_among_many_aborted_transactions_returns_only_overlapping_ones() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    for id in 0..100 {
        let records = stamped(
            &[b"a"],
            NOW.0,
            ProducerStamp { id, epoch: 0, base_sequence: 0 },
            Attributes::default().transactional(),
        );
        let abort = EndTxn {
            producer_id: id,
            producer_epoch: 0,
            commits: false,
            coordinator_epoch: 0,
            epoch_is_raised: false,
        };
        for batch in [records, ValidBatch::marker(&abort, NOW)] {
            log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
        }
    }
    for from in 0..200 {
        let listed = log.aborted(offset(from), offset(from + 1)).expect("reads");
        assert_eq!(
            listed.iter().map(|txn| txn.producer_id).collect::<Vec<_>>(),
            [from / 2],
            "from {from}"
        );
    }
}

/// Builds a log with one aborted transaction at offsets 0 and 1. `before` is first called with the
/// path of its transaction index.
fn with_aborted(dir: &Path, before: impl FnOnce(&Path)) -> (Log, PathBuf) {
    let mut log = open(dir, &config(&[("index.interval.bytes", "0")]), CLEAN);
    let index = log.dir().join(format!("{:020}.txnindex", 0));
    before(&index);
    append(&mut log, &records(0, 0, &[b"a"])).expect("appends");
    append(&mut log, &marker(0, 0, false, false)).expect("ends");
    (0..3).for_each(|_| _ = append(&mut log, &batch(&[b"behind it"], NOW.0)).expect("appends"));
    (log, index)
}

fn aborted_after_a_crash(log: Log, dir: &Path) -> Vec<(i64, i64)> {
    drop(log);
    let log = open(dir, &config(&[]), DIED);
    log.aborted(Offset::ZERO, log.end())
        .expect("reads")
        .iter()
        .map(|aborted| (aborted.first, aborted.last))
        .collect()
}

#[test]
fn abort_survives_a_failed_index_write() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut log, index) =
        with_aborted(dir.path(), |index| std::fs::create_dir(index).expect("creates"));
    log.roll(NOW).expect_err("the index cannot be written");
    std::fs::remove_dir(index).expect("removes");
    assert_eq!(aborted_after_a_crash(log, dir.path()), [(0, 1)]);
}

#[test]
fn abort_survives_a_partly_removed_segment() {
    for stuck in ["index", "timeindex", "txnindex", "log"] {
        let dir = tempfile::tempdir().expect("a directory");
        let (mut log, index) = with_aborted(dir.path(), |_| ());
        log.roll(NOW).expect("rolls");
        let obstacle = index.with_extension(format!("{stuck}.deleted"));
        std::fs::create_dir(&obstacle).expect("creates");
        log.truncate_fully_and_start_at(offset(100), NOW).expect_err("a file cannot be removed");
        std::fs::remove_dir(obstacle).expect("removes");
        assert!(
            matches!(
                append(&mut log, &batch(&[b"as a leader"], NOW.0)),
                Err(AppendError::Poisoned)
            ),
            "{stuck}"
        );
        assert_eq!(aborted_after_a_crash(log, dir.path()), [(0, 1)], "{stuck}");
    }
}

/// An unwritable file interrupts recovery, as a signal would.
#[test]
fn abort_survives_an_interrupted_index_rebuild() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut log, index) = with_aborted(dir.path(), |_| ());
    log.roll(NOW).expect("rolls");
    append(&mut log, &batch(&[b"in the second"], NOW.0)).expect("appends");
    log.roll(NOW).expect("rolls");
    let obstacle = FileKind::TimeIndex.path(log.dir(), offset(5));
    log.close(NOW).expect("closes");
    let lost = [
        index.with_extension("index"),
        index.clone(),
        obstacle.with_extension("index"),
        obstacle.clone(),
    ];
    lost.iter().for_each(|path| std::fs::remove_file(path).expect("removes"));
    std::fs::create_dir(&obstacle).expect("creates");
    try_open(dir.path(), &config(&[]), CLEAN).expect_err("the second segment gets no index");
    std::fs::remove_dir(&obstacle).expect("removes");
    assert_eq!(aborted_after_a_crash(open(dir.path(), &config(&[]), CLEAN), dir.path()), [(0, 1)]);
    assert!(!index.with_extension("reindexing").exists(), "the work is done");
}

/// The process died between creating the next segment and writing its snapshot.
#[test]
fn producer_state_survives_an_interrupted_roll_and_retention() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    append(&mut log, &records(0, 0, &[b"a"])).expect("appends");
    std::fs::write(FileKind::Log.path(log.dir(), offset(1)), b"").expect("writes");
    drop(log);
    let mut log = open(dir.path(), &config(&[]), DIED);
    log.advance_start(offset(1));
    log.housekeeping(NOW, offset(1), false)
        .expect("works")
        .removal
        .expect("a segment is deleted")
        .run()
        .expect("removes");
    drop(log);
    let mut log = open(dir.path(), &config(&[]), DIED);
    assert_eq!(append(&mut log, &records(0, 0, &[b"a"])).expect("is a duplicate"), 0);
}

#[test]
fn retry_removes_a_partly_removed_segment() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut log, index) = with_aborted(dir.path(), |_| ());
    let obstacle = index.with_extension("log.deleted");
    std::fs::create_dir(&obstacle).expect("creates");
    log.truncate_fully_and_start_at(offset(100), NOW).expect_err("a file cannot be removed");
    std::fs::remove_dir(obstacle).expect("removes");
    log.truncate_fully_and_start_at(offset(100), NOW).expect("succeeds");
    assert_eq!(append(&mut log, &batch(&[b"next"], NOW.0)).expect("appends"), 100);
}

#[test]
fn producer_state_survives_a_restart_after_delete_records() {
    for (opened, start) in [(CLEAN, 2), (DIED, 1), (DIED, 2), (POWER, 1)] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        append(&mut log, &records(0, 0, &[b"a"])).expect("appends");
        append(&mut log, &batch(&[b"b"], NOW.0)).expect("appends");
        log.advance_start(offset(start));
        match opened.shutdown {
            Shutdown::Clean => log.close(NOW).expect("closes"),
            Shutdown::ProcessDied | Shutdown::PowerLost => drop(log),
        }
        let mut log =
            open(dir.path(), &config(&[]), RecoveryParams { log_start: offset(start), ..opened });
        assert_eq!(
            append(&mut log, &records(0, 0, &[b"a"])).expect("accepts the retry"),
            0,
            "{opened:?} from {start}"
        );
        assert_eq!(
            append(&mut log, &with_proof(records(0, 1, &[b"c"]), TxnProof::OpenHere))
                .expect("is open here"),
            2
        );
    }
}

/// Snapshots may be lost in a power loss, so recovery may fall back to an old one.
#[test]
fn no_snapshot_outlives_the_marker_of_a_transaction_that_is_open_in_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(&[
        ("cleanup.policy", "compact,delete"),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", "0"),
    ]);
    let mut log = open(dir.path(), &config, CLEAN);
    append(&mut log, &records(0, 0, &[b"a"])).expect("appends");
    log.roll(NOW).expect("rolls");
    append(&mut log, &marker(1, 0, true, true)).expect("ends");
    log.advance_start(offset(1));
    log.housekeeping(NOW, log.end(), true).expect("housekeeping succeeds");
    for round in 0..4 {
        append(&mut log, &batch(&[b"new"], NOW.0)).expect("appends");
        log.roll(NOW).expect("rolls");
        let job =
            log.compact_job(WallMs(NOW.0 + 1 + round), log.end()).expect("a job").expect("is due");
        job.run(|output| log.compacted(output)).expect("runs");
    }
    let newest = segment::FileKind::Snapshot.path(&log.dir, log.end());
    drop(log);
    std::fs::write(newest, "").expect("writes");
    let log = open(dir.path(), &config, POWER);
    assert_eq!(log.first_unstable(log.end()), None);
}

#[test]
fn reused_aborted_sequence_is_rejected_after_its_segment_is_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = open(dir.path(), &config(&[]), CLEAN);
    append(&mut log, &records(0, 0, &[b"old"])).expect("appends");
    append(&mut log, &marker(0, 0, false, false)).expect("ends");
    std::fs::write(FileKind::Log.path(log.dir(), offset(2)), b"").expect("writes");
    drop(log);
    let mut log = open(dir.path(), &config(&[]), DIED);
    log.advance_start(offset(2));
    log.housekeeping(NOW, offset(2), false)
        .expect("works")
        .removal
        .expect("a segment is deleted")
        .run()
        .expect("removes");
    append(&mut log, &records(0, 1, &[b"second"])).expect("appends");
    assert!(matches!(
        append(&mut log, &records(0, 0, &[b"first"])),
        Err(AppendError::SequenceAborted { .. })
    ));
}
