//! The copy that a follower keeps of the records that it truncates.

use super::*;

/// A log of nine batches with two records each, three batches to a segment.
fn log_of_three_segments(dir: &Path) -> Log {
    let mut log = open(dir, &config(&[]), CLEAN);
    for number in 0..9 {
        if number == 3 || number == 6 {
            log.roll(NOW).expect("rolls");
        }
        log.append_as_leader(&batch(&[&[number], b"x"], NOW.0), epoch(0), NOW).expect("appends");
    }
    log
}

/// Returns the base offsets of the batches in a directory's segments.
fn batch_offsets(dir: &Path) -> Vec<i64> {
    let mut paths: Vec<_> = std::fs::read_dir(dir)
        .expect("lists")
        .map(|entry| entry.expect("an entry").path())
        .collect();
    paths.sort();
    let bytes: Vec<u8> =
        paths.iter().flat_map(|path| std::fs::read(path).expect("reads")).collect();
    split_batches(&bytes).map(|view| view.expect("a batch").header().base_offset).collect()
}

#[test]
fn copy_has_exactly_the_truncated_batches_and_outlasts_later_appends() {
    for from in 0..18 {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = log_of_three_segments(dir.path());
        let copy = log.copy_tail(offset(from)).expect("copies");
        log.truncate_to(offset(from), NOW).expect("truncates");
        log.append_as_leader(&batch(&[b"later"], NOW.0), epoch(1), NOW).expect("appends");
        assert_eq!(
            batch_offsets(&copy),
            Vec::from_iter((from / 2 * 2..18).step_by(2)),
            "from {from}"
        );
    }
}

#[test]
fn copy_that_does_not_fit_leaves_nothing_behind() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = log_of_three_segments(dir.path());
    let error = log.copy_tail_within(Offset::ZERO, 500).expect_err("nine batches are larger");
    assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    assert_eq!(std::fs::read_dir(dir.path()).expect("lists").count(), 1);
    log.copy_tail_within(offset(16), 500).expect("one batch fits");
}
