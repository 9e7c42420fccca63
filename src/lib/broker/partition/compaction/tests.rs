//! When a follower rebuilds its log, and what survives a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::*;
use crate::broker::log::tests::{DIED, NOW, config, epoch, offset, open};
use crate::broker::partition::{FetcherAction, IsrProposal, LeaderFetchResult, StorageEvent};
use crate::broker::replica::{Assignment, LogOffsets, Outcome, Replica, ReplicaConfig, Ticket};
use crate::protocol::records::{Attributes, BatchBuilder, BatchMut, BatchOptions, ProducerStamp};
use crate::types::{Tick, TopicPartition};

struct Unobserved;

impl Observer for Unobserved {
    fn wake_consumers(&mut self) {}
    fn wake_followers(&mut self) {}
    fn mark_changed_for_followers(&mut self) {}
    fn complete(&mut self, _: Ticket, _: Outcome) {}
    fn propose_isr(&mut self, _: IsrProposal) {}
    fn report(&mut self, _: &TopicPartition, _: StorageEvent<'_>) {}
    fn is_clock_trusted(&self) -> bool {
        true
    }
}

/// Starts broker 2 as a follower of broker 1.
fn start(dir: &Path, leader_epoch: i32, is_in_sync: bool) -> Driver<Unobserved> {
    let log = open(dir, &config(&[("cleanup.policy", "compact")]), DIED);
    let [leader, me] = [1, 2].map(|id| BrokerId::new(id).expect("positive"));
    let assignment = Assignment {
        leader: Some(leader),
        leader_epoch: epoch(leader_epoch),
        partition_epoch: 0,
        isr: [leader].into_iter().chain(is_in_sync.then_some(me)).collect(),
        replicas: [leader, me].into(),
        removing: BTreeSet::new(),
        replication_factor: 2,
        eligible: BTreeMap::new(),
    };
    let rules = ReplicaConfig { min_in_sync: Some(1), lag_ms_max: 1000, elects_uncleanly: false };
    let offsets = LogOffsets {
        start: log.start(),
        high_watermark: log.end(),
        end: log.end(),
        synced_end: None,
    };
    Driver::new(log, Replica::new(me, Tick::default(), assignment, rules, offsets), Unobserved)
}

fn leader(removal_offset: i64, is_clean: bool) -> Option<LeaderCompaction> {
    Some(LeaderCompaction { removal_offset: offset(removal_offset), is_clean, must_compact: false })
}

/// Applies a response with one record at `at`. Returns the log end offset, or `None` if the
/// follower backs off.
fn receive(
    driver: &mut Driver<Unobserved>,
    compaction: Option<LeaderCompaction>,
    at: i64,
    attributes: Attributes,
) -> Option<i64> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.set_attributes(attributes);
    if attributes.is_transactional() {
        builder.set_producer(ProducerStamp { id: 1, epoch: 0, base_sequence: 0 });
    }
    builder.append(NOW.0, Some(b"key"), Some(b"value"), &[]).expect("fits");
    let mut batches = builder.finish();
    BatchMut::new(&mut batches).expect("a batch").set_base_offset(at);
    let response = LeaderFetchResult::Records {
        batches: &batches,
        high_watermark: offset(1000),
        log_start: Offset::ZERO,
    };
    let (request, _) = driver.next_fetch().expect("a follower");
    let (next, _) = driver
        .handle_fetch_response(&request, response, compaction, Tick::default(), NOW)
        .expect("applies");
    (next != FetcherAction::BackOff).then(|| driver.log().expect("open").end().get())
}

#[test]
fn a_follower_rebuilds_only_if_it_may_have_missed_a_tombstone_or_marker() {
    let plain = Attributes::default();
    let open_transaction = Attributes::default().transactional();
    // The follower fetches offset 0 from the first leader, restarts, and is sent offset `next` by
    // the second.
    for (case, first, attributes, second, next, is_in_sync, end) in [
        ("nothing was removed", leader(0, true), plain, leader(1, true), 50, false, Some(51)),
        ("a restored backup", leader(0, true), plain, leader(100, true), 50, false, Some(0)),
        ("an ISR member is not emptied", leader(0, true), plain, leader(100, true), 50, true, None),
        ("a rebuild resumes", leader(100, true), plain, leader(100, false), 50, false, Some(51)),
        (
            "its source was not compacted",
            leader(100, false),
            plain,
            leader(100, true),
            50,
            false,
            Some(0),
        ),
        (
            "the removal offset has advanced",
            leader(100, true),
            plain,
            leader(101, true),
            50,
            false,
            Some(0),
        ),
        (
            "it stopped inside a transaction",
            leader(100, true),
            open_transaction,
            leader(100, true),
            50,
            false,
            Some(0),
        ),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(
            receive(&mut start(dir.path(), 0, false), first, 0, attributes),
            Some(1),
            "{case}"
        );
        let mut driver = start(dir.path(), 1, is_in_sync);
        assert_eq!(receive(&mut driver, second, next, plain), end, "{case}");
        let copy = driver.log().expect("open").dir().join("stale/00000000000000000000.log");
        assert_eq!(copy.exists(), end == Some(0), "{case}");
        if end == Some(0) {
            // The rebuild then gets through with this leader, whatever gaps follow.
            assert_eq!(
                [10, 20].map(|at| receive(&mut driver, second, at, plain)),
                [Some(11), Some(21)],
                "{case}"
            );
        }
    }
}

#[test]
fn the_removal_offset_is_stored_before_records_below_it() {
    let dir = tempfile::tempdir().expect("a directory");
    receive(&mut start(dir.path(), 0, false), leader(100, true), 7, Attributes::default());
    let restarted = start(dir.path(), 0, false);
    assert_eq!(restarted.log().expect("open").removal_bounds().removal_offset, offset(100));
}

#[test]
fn a_log_without_a_valid_file_may_lack_tombstones_wherever_it_was_compacted() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut driver = start(dir.path(), 0, false);
    receive(&mut driver, leader(3, true), 7, Attributes::default());
    let file = driver.take_log().expect("open").dir().join("klog-compaction");
    for (contents, removal_offset) in
        [(std::fs::read(&file).expect("reads"), 3), (b"damaged".to_vec(), 8)]
    {
        std::fs::write(&file, contents).expect("writes");
        let mut log = start(dir.path(), 0, false).take_log().expect("open");
        log.set_cleaned_to(offset(8));
        assert_eq!(log.removal_bounds().removal_offset, offset(removal_offset));
    }
}
