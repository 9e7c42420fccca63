//! Tests of the journal with real logs. A power loss is played by cutting the segments.

use std::fs;
use std::sync::Arc;

use super::*;
use crate::broker::log::tests::{
    CLEAN, NOW, POWER, batch, config, epoch, offset, open, read_all, stamped,
};
use crate::broker::log::{DataDir, EndTxn, Log, RecoveryParams, Shutdown, ValidBatch};
use crate::protocol::records::{Attributes, ProducerStamp};
use crate::types::files::{JOURNALED, PARTITION_METADATA};

/// A data directory with one log.
struct Node {
    dir: tempfile::TempDir,
    journal: Arc<Journal>,
    log: Log,
}

impl Node {
    fn new(file_bytes_max: u64) -> Node {
        Node::with_blocks(file_bytes_max, BLOCK_BYTES)
    }

    fn with_blocks(file_bytes_max: u64, block_bytes: usize) -> Node {
        let dir = tempfile::tempdir().expect("a directory");
        let journal = Arc::new(Journal::with_sizes(dir.path(), file_bytes_max, block_bytes));
        let mut log = open(dir.path(), &config(&[]), CLEAN);
        log.set_journal(Arc::clone(&journal));
        Node { dir, journal, log }
    }

    /// Appends a record, and returns whether the journal made it durable. If not, a flush did.
    fn put(&mut self, value: &[u8], leader_epoch: i32) -> bool {
        self.put_batch(&batch(&[value], NOW.0), leader_epoch)
    }

    fn put_batch(&mut self, batch: &ValidBatch, leader_epoch: i32) -> bool {
        self.log.append_as_leader(batch, epoch(leader_epoch), NOW).expect("appends");
        assert!(self.log.synced_end() < self.log.end());
        let mut frame = self.journal.begin_frame();
        let plan = self.log.plan_sync(&mut frame, NOW).expect("there is work to do");
        let is_journaled = match (plan, self.journal.commit(frame).0) {
            (SyncPlan::Journal(point), Ok(())) => {
                self.log.set_synced(point);
                true
            }
            _ => {
                self.flush();
                false
            }
        };
        assert_eq!(self.log.synced_end(), self.log.end());
        is_journaled
    }

    fn flush(&mut self) {
        let job = self.log.flush_job().expect("succeeds").expect("there is work to do");
        self.log.flushed(job.run(), NOW).expect("flushes");
    }

    fn records(&self) -> Vec<(i64, i32, Vec<u8>)> {
        read_all(&self.log, self.log.start(), usize::MAX)
    }

    /// Loses the first segment from `kept_len` bytes on, and recovers.
    fn cut_power(self, kept_len: u64, params: RecoveryParams) -> Node {
        let Node { dir, journal, log } = self;
        drop(log);
        let segment = dir.path().join("t-0/00000000000000000000.log");
        LogFile::open(&segment).and_then(|file| file.set_bytes_len(kept_len)).expect("cuts");
        recover(dir.path());
        assert!(JOURNALS.iter().all(|name| !dir.path().join(name).exists()));
        let log = open(dir.path(), &config(&[]), params);
        Node { dir, journal, log }
    }
}

/// Returns the reported damage.
fn recover(dir: &Path) -> Vec<String> {
    let mut damage = Vec::new();
    let data = DataDir::open(dir).expect("opens");
    Journal::recover(&data, NOW, |found| damage.push(found.cause.clone())).expect("recovers");
    damage
}

#[test]
fn journaled_records_survive_the_loss_of_any_part_of_their_segment() {
    for kept_len in [0, 1, 70, 71, 200, 4000] {
        let mut node = Node::new(1 << 20);
        for i in 0..20 {
            assert!(node.put(&[i; 2], i32::from(i / 7)));
        }
        let written = node.records();
        let node = node.cut_power(kept_len, POWER);
        assert_eq!(node.records(), written, "{kept_len}");
        assert_eq!(node.log.end_of_epoch(epoch(1)), Some((epoch(1), offset(14))));
    }
}

#[test]
fn large_appends_are_flushed_and_the_journal_continues_after_them() {
    let mut node = Node::new(1 << 20);
    assert!(node.put(b"before", 0));
    assert!(!node.put(&vec![7; 300 << 10], 0));
    let flushed_len = node.log.size_bytes();
    assert!(node.put(b"after", 0));
    let written = node.records();
    assert_eq!(node.cut_power(flushed_len, POWER).records(), written);
}

#[test]
fn journal_hides_no_loss_of_flushed_records() {
    let mut node = Node::new(1 << 20);
    assert!(!node.put(&vec![7; 300 << 10], 0));
    assert!(node.put(b"after", 0));
    assert_eq!(node.cut_power(0, POWER).log.end(), offset(0));
}

#[test]
fn truncated_records_are_not_revived() {
    for to in [0, 2] {
        let mut node = Node::new(1 << 20);
        for i in 0..5 {
            node.put(&[i], 0);
        }
        node.log.truncate_to(offset(to), NOW).expect("truncates");
        let kept = node.records();
        assert_eq!(node.cut_power(0, POWER).records(), kept);
    }
}

#[test]
fn frame_that_a_truncation_has_overtaken_is_not_written() {
    let mut node = Node::new(1 << 20);
    node.log.append_as_leader(&batch(&[b"a"], NOW.0), epoch(0), NOW).expect("appends");
    let mut frame = node.journal.begin_frame();
    node.log.plan_sync(&mut frame, NOW).expect("there is work to do");
    node.log.truncate_to(offset(0), NOW).expect("truncates");
    assert!(matches!(node.journal.commit(frame).0, Err(JournalError::Unavailable)));
    assert_eq!(node.cut_power(0, POWER).log.end(), offset(0));
}

#[test]
fn first_append_after_a_truncation_or_roll_is_flushed() {
    let mut node = Node::new(1 << 20);
    assert_eq!([node.put(b"a", 0), node.put(b"b", 0)], [true, true]);
    node.log.truncate_to(offset(1), NOW).expect("truncates");
    assert_eq!([node.put(b"c", 1), node.put(b"d", 1)], [false, true]);
    node.log.roll(NOW).expect("rolls");
    assert_eq!([node.put(b"e", 1), node.put(b"f", 1)], [false, true]);
}

#[test]
fn journal_fills_the_gap_before_a_segment_that_was_never_flushed() {
    let mut node = Node::new(1 << 20);
    node.put(b"a", 0);
    let kept_len = node.log.size_bytes();
    node.put(b"b", 0);
    let written = node.records();
    node.log.roll(NOW).expect("rolls");
    node.log.append_as_leader(&batch(&[b"unsynced"], NOW.0), epoch(0), NOW).expect("appends");
    assert_eq!(node.cut_power(kept_len, POWER).records(), written);
}

#[test]
fn trimmed_records_are_not_revived() {
    let mut node = Node::new(1 << 20);
    node.put(b"a", 0);
    node.put_batch(&batch(&[b"b", b"c"], NOW.0), 0);
    node.put(b"d", 0);
    node.log.advance_start(offset(2));
    let kept = node.records();
    let node = node.cut_power(0, RecoveryParams { log_start: offset(2), ..POWER });
    assert_eq!((node.log.start(), node.records()), (offset(2), kept));
}

#[test]
fn deleted_partition_is_not_revived() {
    let mut node = Node::new(1 << 20);
    node.put(b"a", 0);
    node.log.delete().expect("deletes");
    recover(node.dir.path());
    assert!(!node.dir.path().join("t-0").exists());
}

#[test]
fn new_log_does_not_get_the_records_of_an_earlier_one() {
    let mut node = Node::new(1 << 20);
    node.put(b"a", 0);
    let tp = node.log.tp().clone();
    node.log.delete().expect("deletes");
    node.journal.truncate(&[tp], Offset::ZERO).expect("withdraws");
    node.log = open(node.dir.path(), &config(&[]), CLEAN);
    assert_eq!(node.cut_power(0, POWER).log.end(), offset(0));
}

#[test]
fn lost_topic_id_and_aborted_transactions_are_recovered() {
    let mut node = Node::new(1 << 20);
    let producer = ProducerStamp { id: 5, epoch: 0, base_sequence: 0 };
    node.put_batch(&stamped(&[b"a"], NOW.0, producer, Attributes::default().transactional()), 0);
    let abort = EndTxn {
        producer_id: 5,
        producer_epoch: 0,
        commits: false,
        coordinator_epoch: 0,
        epoch_is_raised: false,
    };
    assert!(node.put_batch(&ValidBatch::marker(&abort, NOW), 0));
    let aborted = node.log.aborted(offset(0), offset(2)).expect("reads");
    let tp = node.log.tp().clone();
    let topic_id = node.log.topic_id();
    drop(node.log);
    fs::remove_dir_all(node.dir.path().join("t-0")).expect("removes");
    fs::create_dir(node.dir.path().join("t-0")).expect("creates");
    fs::write(node.dir.path().join("t-0").join(PARTITION_METADATA), "").expect("writes");

    let data = DataDir::open(node.dir.path()).expect("opens");
    Journal::recover(&data, NOW, |_| ()).expect("recovers");
    assert_eq!(data.topic_id(&tp).expect("reads"), Some(topic_id));
    let mut log = open(node.dir.path(), &config(&[]), POWER);
    assert_eq!((aborted.len(), log.aborted(offset(0), offset(2)).expect("reads")), (1, aborted));
    log.remove_journaled_file().expect("removes");
    assert!(!node.dir.path().join("t-0").join(JOURNALED).exists());
}

#[test]
fn journal_stays_bounded_and_reuses_its_files() {
    let mut node = Node::new(4 * BLOCK_BYTES as u64);
    let journaled: Vec<bool> = (0..12).map(|i| node.put(&[i; 800], 0)).collect();
    assert_eq!(journaled, [[true; 4], [true; 4], [false; 4]].concat(), "two files, then flushes");

    for _ in 0..2 {
        let partitions = node.journal.begin_checkpoint(CheckpointReason::Full);
        assert_eq!(partitions, Some(vec![node.log.tp().clone()]));
        node.journal.retire(CheckpointReason::Full).expect("retires");
        let journaled = (0..4).map(|i| node.put(&[i; 800], 0));
        assert_eq!(journaled.filter(|is_journaled| *is_journaled).count(), 4);
        node.flush();
    }
    node.journal.retire(CheckpointReason::Full).expect("retires");
    let flushed_len = node.log.size_bytes();
    // The reused file still has the bytes of its earlier frames after this one.
    assert!(node.put(&[9; 800], 0));
    let written = node.records();
    assert_eq!(node.cut_power(flushed_len, POWER).records(), written);
}

#[test]
fn periodic_checkpoint_removes_the_copies_of_records() {
    let mut node = Node::new(1 << 20);
    node.put(b"a", 0);
    assert_eq!(node.journal.begin_checkpoint(CheckpointReason::Full), None);
    node.journal.begin_checkpoint(CheckpointReason::Periodic).expect("a file is active");
    node.journal.retire(CheckpointReason::Periodic).expect("retires");
    assert_eq!(
        JOURNALS.map(|name| fs::read(node.dir.path().join(name)).expect("reads").len()),
        [0; 2]
    );
    assert_eq!(node.journal.begin_checkpoint(CheckpointReason::Periodic), None);
}

#[test]
fn busy_journal_keeps_its_blocks_until_the_next_checkpoint_of_the_file() {
    let mut node = Node::new(1 << 20);
    let path = node.dir.path().join(JOURNALS[0]);
    let checkpoint_while_busy = |node: &mut Node| {
        node.journal.begin_checkpoint(CheckpointReason::Periodic).expect("a file is active");
        assert!(node.put(b"meanwhile", 0));
        node.flush();
        node.journal.retire(CheckpointReason::Periodic).expect("retires");
        fs::read(&path).expect("reads")
    };
    for _ in 0..20 {
        node.put(b"secret", 0);
    }
    assert_eq!(checkpoint_while_busy(&mut node).len(), 20 * BLOCK_BYTES);
    assert_eq!(checkpoint_while_busy(&mut node).len(), 20 * BLOCK_BYTES, "no zeros are written");
    let reused = checkpoint_while_busy(&mut node);
    assert!(!reused.is_empty() && memchr::memmem::find(&reused, b"secret").is_none());

    let flushed_len = node.log.size_bytes();
    assert!(node.put(b"last", 0));
    let written = node.records();
    assert_eq!(node.cut_power(flushed_len, POWER).records(), written);
}

#[test]
fn frame_leaves_the_blocks_of_earlier_frames_alone() {
    let mut node = Node::new(1 << 20);
    let mut ends = Vec::new();
    // These sizes pass the one that fills a block exactly.
    for value_len in 3950..3990 {
        assert!(node.put(&vec![7; value_len], 0));
        ends.push(lock(&node.journal.files).active.as_ref().expect("is open").end as usize);
    }
    let frame_lens = BTreeSet::from_iter(ends.array_windows().map(|[from, to]| to - from));
    assert_eq!(frame_lens, BTreeSet::from([BLOCK_BYTES, 2 * BLOCK_BYTES]));
    let written = node.records();
    assert_eq!(node.cut_power(0, POWER).records(), written);
}

#[test]
fn frames_of_version_0_are_read() {
    let mut frame = JournalFrame::new(AlignedBuffer::default());
    frame.add_truncation(Node::new(0).log.tp(), offset(1));
    let mut bytes = frame.seal(5).to_vec();
    bytes[8] = 0;
    let checksum = crc_fast::crc32_iscsi(&bytes[4..]);
    bytes[..4].copy_from_slice(&checksum.to_be_bytes());
    let file = bytes.repeat(2);
    let frames = frame::read_frames(&file, Some(5)).expect("reads");
    assert_eq!((frames.groups[0].len(), frames.damaged_at), (2, None));
}

/// Returns a journal file with three frames of one length, that length, and the file's number.
fn three_frames(node: &mut Node) -> (Vec<u8>, usize, u64) {
    for value in [b"a", b"b", b"c"] {
        assert!(node.put(value, 0));
    }
    let files = lock(&node.journal.files);
    let JournalFile { name, end, number, .. } = *files.active.as_ref().expect("is open");
    let whole = fs::read(node.dir.path().join(name)).expect("reads");
    (whole[..end as usize].to_vec(), end as usize / 3, number)
}

#[test]
fn invalid_frame_is_damage_only_before_an_intact_one() {
    let (whole, frame_len, number) = three_frames(&mut Node::with_blocks(1 << 20, 32));
    let read = |bytes: &[u8]| {
        let frames = frame::read_frames(bytes, Some(number)).expect("reads");
        (frames.groups.iter().map(Vec::len).sum::<usize>(), frames.damaged_at)
    };
    assert_eq!(read(&whole), (3, None));
    for at in 0..whole.len() {
        let damaged_at = Some(at - at % frame_len).filter(|at| *at < 2 * frame_len);
        for bit in 0..8 {
            let mut damaged = whole.clone();
            damaged[at] ^= 1 << bit;
            assert_eq!(read(&damaged), (2, damaged_at), "{at}");
        }
        assert_eq!(read(&whole[..at]), (at / frame_len, None));
    }

    let with_start = |start: &[u8]| read(&[start, &whole[start.len()..]].concat());
    assert_eq!(with_start(&[0; 64]), (2, Some(0)));
    assert_eq!(with_start(&[0; frame::HEADER_LEN]), (0, None), "retired");
    let mut torn = JournalFrame::new(AlignedBuffer::default());
    torn.add_truncation(Node::new(0).log.tp(), offset(1));
    assert_eq!(with_start(&torn.seal(number + 2)[..20]), (0, None), "reused");
}

#[test]
fn intact_frames_around_damage_continue_a_log() {
    for (kept_count, recovered_count) in [(0, 1), (1, 1), (2, 3)] {
        let mut node = Node::new(1 << 20);
        let (mut bytes, frame_len, _) = three_frames(&mut node);
        bytes[frame_len + 40] ^= 1;
        fs::write(node.dir.path().join(JOURNALS[0]), &bytes).expect("writes");
        let written = node.records();
        let kept_len = node.log.size_bytes() / 3 * kept_count;
        let node = node.cut_power(kept_len, POWER);
        assert_eq!(node.records(), written[..recovered_count]);
        let kept = format!("quarantine/{}-{}.damaged", NOW.0, JOURNALS[0]);
        assert_eq!(fs::read(node.dir.path().join(kept)).expect("is kept"), bytes);
    }
}

#[test]
fn missing_file_is_reported_once() {
    let mut node = Node::new(1 << 20);
    node.put(b"a", 0);
    fs::remove_file(node.dir.path().join(JOURNALS[0])).expect("removes");
    let cause = "the file is missing, so acknowledged records may be lost";
    assert_eq!([recover(node.dir.path()), recover(node.dir.path())], [vec![cause], vec![]]);
}

#[test]
fn segment_that_lacks_journaled_bytes_shows_a_lost_page_cache() {
    let mut node = Node::new(1 << 20);
    let start = |node: &Node| DataDir::open(node.dir.path()).expect("opens");
    start(&node).begin().expect("begins");
    three_frames(&mut node);
    assert_eq!(start(&node).shutdown(), Shutdown::ProcessDied);
    let segment = LogFile::open(&node.dir.path().join("t-0/00000000000000000000.log"));
    segment.and_then(|file| file.write_at(80, &[0xff])).expect("writes");
    assert_eq!(start(&node).shutdown(), Shutdown::PowerLost);
    recover(node.dir.path());
    assert_eq!(start(&node).shutdown(), Shutdown::PowerLost, "also without the journal");
}
