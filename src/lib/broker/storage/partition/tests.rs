//! Tests of panics under a partition's lock, and of idle detection.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use futures_util::FutureExt as _;

use super::super::watch::Waiter;
use super::*;
use crate::broker::log::tests::{CLEAN, DIED, NOW, batch, config, epoch, offset, open};
use crate::broker::replica::{LogOffsets, ReplicaConfig};

const TICK: Tick = Tick::from_ms(0);

/// A leader with one record, which its follower has not fetched.
fn leader(dir: &Path) -> Arc<Partition> {
    let ids = [1, 2].map(|id| BrokerId::new(id).expect("valid id"));
    let assignment = Assignment {
        leader: Some(ids[0]),
        leader_epoch: epoch(0),
        partition_epoch: 0,
        isr: ids.into(),
        replicas: ids.into(),
        removing: [].into(),
        replication_factor: ids.len(),
        eligible: [].into(),
    };
    let rules = ReplicaConfig { min_in_sync: Some(1), lag_ms_max: 30_000, elects_uncleanly: false };
    let replica = Replica::new(
        ids[0],
        TICK,
        assignment,
        rules,
        LogOffsets {
            start: offset(0),
            high_watermark: offset(0),
            end: offset(0),
            synced_end: None,
        },
    );
    let faults = Arc::new(StorageFaults::new(Arc::default()));
    let partition = Partition::new(
        open(dir, &config(&[]), CLEAN),
        replica,
        Arc::default(),
        Arc::default(),
        faults,
        Arc::default(),
        Arc::default(),
    );
    partition.append(&batch(&[b"a"], NOW.0), Acks::All, TICK, NOW).expect("append");
    partition
}

fn panic_under_lock(partition: &Partition) {
    let panicking = || {
        let _driver = partition.lock_for_append();
        panic!("injected");
    };
    assert!(catch_unwind(AssertUnwindSafe(panicking)).is_err());
}

#[tokio::test]
async fn a_panic_under_the_lock_releases_waiting_requests_at_once() {
    let dir = tempfile::tempdir().expect("temp dir");
    let partition = leader(dir.path());
    let wait = || partition.committed(offset(1), epoch(0), TICK, TICK.plus_ms(60_000));
    let produce = wait();
    let fetch = Arc::<Waiter>::default().watch(0);
    partition.watch(Reader::Consumer, &fetch);
    panic_under_lock(&partition);
    assert!(fetch.has_changed());
    assert_eq!(produce.now_or_never(), Some(Outcome::LeaderChanged));
    assert_eq!(wait().now_or_never(), Some(Outcome::LeaderChanged));
}

#[tokio::test]
async fn a_panic_under_the_lock_takes_the_partition_offline() {
    let dir = tempfile::tempdir().expect("temp dir");
    let partition = leader(dir.path());
    partition
        .append_buffered(&batch(&[&[0; 8192]], NOW.0), Acks::Leader, TICK, NOW)
        .expect("append");
    panic_under_lock(&partition);
    assert!(
        matches!(partition.publish(), Err(AppendError::Poisoned)),
        "the buffered batch must not be acknowledged"
    );
    assert!(matches!(
        partition.append(&batch(&[b"b"], NOW.0), Acks::Leader, TICK, NOW),
        Err(WriteError::Gone)
    ));
    assert!(matches!(partition.read_copy(offset(0), 1), Err(PartitionReadError::Gone)));
    assert!(matches!(partition.offsets(None), Err(PartitionReadError::Gone)));
    assert_eq!((partition.leader(), partition.handle_timeout(TICK)), (None, None));
    assert!(!partition.flush_all(NOW));
    assert!(partition.take_log().is_none(), "the log must not be closed as clean");
    assert_eq!(
        open(dir.path(), &config(&[]), DIED).end(),
        offset(1),
        "recovery keeps what was written before the panic"
    );
}

/// A connection that panics writes its buffered appends while it unwinds.
#[tokio::test]
async fn locking_during_an_unrelated_panic_keeps_the_partition_online() {
    struct PublishOnDrop<'a>(&'a Partition);
    impl Drop for PublishOnDrop<'_> {
        fn drop(&mut self) {
            let _ = self.0.publish();
        }
    }
    let dir = tempfile::tempdir().expect("temp dir");
    let partition = leader(dir.path());
    let panicking = || {
        let _publish = PublishOnDrop(&partition);
        panic!("injected");
    };
    assert!(catch_unwind(AssertUnwindSafe(panicking)).is_err());
    assert_eq!(partition.with_log(Log::end), Some(offset(1)));
}

/// Follower 2 reports that it has the first record.
fn catch_up(partition: &Partition) {
    fetch_as_follower(partition, 1, ReadPhase::First { at: TICK });
}

fn fetch_as_follower(partition: &Partition, from: i64, phase: ReadPhase) {
    let follower = BrokerId::new(2).expect("valid id");
    let by = Reader::Replica(FetchingFollower {
        synced_end: None,
        id: follower,
        broker_epoch: None,
        log_start: Some(Offset::ZERO),
        phase,
    });
    let isolation = Isolation::Uncommitted;
    let source = ReadFrom::Disk;
    let params = ReadParams {
        from,
        bytes_max: 0,
        first_batch_always: false,
        isolation,
        by,
        epoch: None,
        last_epoch: None,
        any_replica: false,
        source,
    };
    partition.read(&params).expect("fetch");
}

#[tokio::test]
async fn a_report_that_a_fetch_has_overtaken_is_ignored() {
    let dir = tempfile::tempdir().expect("temp dir");
    let partition = leader(dir.path());
    let has_record = || partition.has(BrokerId::new(2).expect("valid id"), offset(1));
    fetch_as_follower(&partition, 1, ReadPhase::Report { at: TICK });
    assert!(has_record());
    fetch_as_follower(&partition, 0, ReadPhase::Report { at: TICK });
    assert!(has_record());
    fetch_as_follower(&partition, 0, ReadPhase::First { at: TICK });
    assert!(!has_record(), "a fetch tells of a truncation");
}

fn activity_of(partition: &Partition) -> Arc<Activity> {
    Arc::clone(&partition.lock().observer.membership.activity)
}

/// Runs housekeeping until it has nothing left to do, and returns whether the partition is idle
/// then.
fn becomes_idle(partition: &Partition) -> bool {
    for _ in 0..3 {
        partition.housekeeping(NOW, false).expect("housekeeping");
        partition.deactivate_if_idle(TICK, NOW);
    }
    activity_of(partition).members(PartitionSet::Active).is_empty()
}

#[tokio::test]
async fn the_lag_of_an_idle_follower_counts_from_the_last_fetch_of_its_broker() {
    for last_fetch_ms in [0, 99_900] {
        let dir = tempfile::tempdir().expect("temp dir");
        let partition = leader(dir.path());
        catch_up(&partition);
        activity_of(&partition).record_replica_fetch(
            BrokerId::new(2).expect("valid id"),
            Tick::from_ms(last_fetch_ms),
        );
        partition
            .append(&batch(&[b"b"], NOW.0), Acks::All, Tick::from_ms(100_000), NOW)
            .expect("append");
        assert_eq!(
            partition.lock().replica().next_deadline(),
            Some(Tick::from_ms(last_fetch_ms + 30_001))
        );
    }
}

#[tokio::test]
async fn a_partition_is_active_while_a_follower_lags_or_is_dead() {
    let dir = tempfile::tempdir().expect("temp dir");
    let partition = leader(dir.path());
    assert!(!becomes_idle(&partition));
    catch_up(&partition);
    assert!(becomes_idle(&partition));
    partition.handle_broker_exit(TICK, BrokerId::new(2).expect("valid id"));
    assert!(!becomes_idle(&partition));
}

#[tokio::test]
async fn an_idle_partition_becomes_active_when_flush_ms_is_due() {
    let dir = tempfile::tempdir().expect("temp dir");
    let partition = leader(dir.path());
    catch_up(&partition);
    partition.configure(TICK, &config(&[("flush.ms", "5000")]));
    assert!(becomes_idle(&partition));
    let activity = activity_of(&partition);
    for (ms, active_count) in [(4999, 0), (5000, 1)] {
        activity.fire_timers(TICK.plus_ms(ms));
        assert_eq!(activity.members(PartitionSet::Active).len(), active_count);
    }
}

#[tokio::test]
async fn retention_wakes_the_fetch_sessions_of_an_idle_partition() {
    let dir = tempfile::tempdir().expect("temp dir");
    let partition = leader(dir.path());
    catch_up(&partition);
    let watch = Arc::<Waiter>::default().watch(0);
    partition.lock().observer.followers.add(&watch);
    partition.housekeeping(NOW, true).expect("housekeeping");
    assert!(!watch.has_changed());
    partition.housekeeping(WallMs(NOW.0 + 365 * 86_400_000), true).expect("housekeeping");
    assert_eq!((partition.with_log(Log::start), watch.has_changed()), (Some(offset(1)), true));
}
