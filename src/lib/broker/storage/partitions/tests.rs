//! Tests of the partition table across topic deletion, re-creation, restarts and crashes.

use crate::broker::controller::Record;
use crate::broker::drivers::coordinators::CoordinatorLog;
use crate::broker::log::{Checkpoint, EndTxn, ValidBatch};
use crate::broker::replica::Acks;
use crate::broker::storage::partition::{FetcherAction, LeaderFetchResult};
use crate::protocol::records::{BatchBuilder, BatchOptions, ProducerStamp};
use crate::types::{LeaderEpoch, SystemClock, Uuid};

use super::*;

fn me() -> BrokerId {
    BrokerId::new(1).expect("not negative")
}

fn id(incarnation: u8) -> TopicId {
    Uuid::from_random([incarnation; 16])
}

/// Creates topic `t` with one partition that this node leads.
fn create_topic(image: &mut ClusterImage, incarnation: u8) {
    let name = TopicName::new("t").expect("a name");
    let index = PartitionIndex::new(0).expect("a number");
    let partition = controller::Partition {
        replicas: vec![me()],
        isr: vec![me()],
        leader: Some(me()),
        ..controller::Partition::default()
    };
    image.apply(&Record::Topic { name, id: id(incarnation) });
    image.apply(&Record::Partition { topic: id(incarnation), index, partition });
}

fn with_target<R>(image: &ClusterImage, then: impl FnOnce(&ReconcileTarget<'_>) -> R) -> R {
    let none = Settings::new();
    // No syncer runs here, so records would never be committed otherwise.
    let fixed = Settings::from([("log.write.caching".to_owned(), "true".to_owned())]);
    then(&ReconcileTarget {
        image,
        layers: Layers { node: &none, cluster: &none, fixed: &fixed },
        clock: &SystemClock::default(),
    })
}

/// Opens the partitions in `dir`, as a starting node does.
fn start(dir: &std::path::Path, image: &ClusterImage) -> Partitions {
    let partitions = Partitions::new(me(), Arc::new(DataDir::open(dir).expect("a directory")));
    with_target(image, |target| partitions.open(target, &Deletions::default())).expect("opens");
    partitions
}

fn partition(partitions: &Partitions) -> Arc<Partition> {
    Arc::clone(partitions.table().topic("t").expect("is there").partition(0).expect("is here"))
}

fn append(partition: &Arc<Partition>, count: usize) {
    for _ in 0..count {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(0, None, Some(b"v"), &[]).expect("fits");
        let batch = ValidBatch::trusted(builder.finish().into()).expect("a batch");
        let clock = SystemClock::default();
        partition.append(&batch, Acks::All, clock.tick(), clock.wall()).expect("appends");
    }
}

/// A node with five records in the topic.
fn filled() -> (tempfile::TempDir, ClusterImage, Partitions) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut image = ClusterImage::default();
    create_topic(&mut image, 1);
    let partitions = start(dir.path(), &image);
    append(&partition(&partitions), 5);
    (dir, image, partitions)
}

/// Like [`filled`], with the first three records deleted.
fn trimmed() -> (tempfile::TempDir, ClusterImage, Partitions) {
    let (dir, image, partitions) = filled();
    partition(&partitions).delete_records(Offset::new(3)).expect("deletes");
    (dir, image, partitions)
}

/// Deletes the topic and creates another with the same name.
fn recreate_topic(image: &mut ClusterImage) {
    image.apply(&Record::RemoveTopic { id: id(1) });
    create_topic(image, 2);
}

/// Returns the log start and end offsets.
fn log_range(partition: &Partition) -> (i64, i64) {
    partition.with_log(|log| (log.start().get(), log.end().get())).expect("is open")
}

/// A node that lags behind the controller sees the deletion and the creation in one image.
#[test]
fn recreated_topic_starts_empty() {
    let (dir, mut image, partitions) = filled();
    recreate_topic(&mut image);
    with_target(&image, |target| partitions.follow(target)).expect("follows");
    assert_eq!(log_range(&partition(&partitions)), (0, 0));
    append(&partition(&partitions), 2);
    partitions.close(&SystemClock::default()).expect("closes");
    drop(partitions);
    assert_eq!(log_range(&partition(&start(dir.path(), &image))), (0, 2));
}

/// With the old log's start offset, a follower would never fetch the records below it.
#[test]
fn topic_recreated_during_downtime_starts_at_offset_zero() {
    let (dir, mut image, partitions) = trimmed();
    partitions.close(&SystemClock::default()).expect("closes");
    drop(partitions);
    let partitions = start(dir.path(), &image);
    assert_eq!(log_range(&partition(&partitions)), (3, 5));
    drop(partitions);
    recreate_topic(&mut image);
    assert_eq!(log_range(&partition(&start(dir.path(), &image))), (0, 0));
}

/// The deleted log's checkpoint must not apply to the new log, which would lose the records below
/// the old start offset.
#[test]
fn recreated_topic_keeps_its_records_after_a_crash() {
    for looks in 1..=2 {
        let (dir, mut image, partitions) = trimmed();
        partitions
            .checkpoint()
            .and_then(|()| partitions.checkpoint_watermarks())
            .expect("checkpoints");
        image.apply(&Record::RemoveTopic { id: id(1) });
        if looks == 2 {
            with_target(&image, |target| partitions.follow(target)).expect("follows");
        }
        create_topic(&mut image, 2);
        with_target(&image, |target| partitions.follow(target)).expect("follows");
        append(&partition(&partitions), 2);
        drop(partitions);
        assert_eq!(log_range(&partition(&start(dir.path(), &image))), (0, 2), "seen in {looks}");
    }
}

#[test]
fn crash_between_deletion_and_recreation_reports_no_loss() {
    let (dir, mut image, partitions) = filled();
    partitions.checkpoint_watermarks().expect("checkpoints");
    image.apply(&Record::RemoveTopic { id: id(1) });
    with_target(&image, |target| partitions.follow(target)).expect("follows");
    drop(partitions);
    create_topic(&mut image, 2);
    assert_eq!(start(dir.path(), &image).notices().take(), [""; 0]);
}

/// The run that finds the new topic crashes before its first checkpoint.
#[test]
fn startup_removes_the_checkpoints_of_a_replaced_topic() {
    let (dir, mut image, partitions) = trimmed();
    partitions.close(&SystemClock::default()).expect("closes");
    drop(partitions);
    recreate_topic(&mut image);
    let partitions = start(dir.path(), &image);
    append(&partition(&partitions), 2);
    drop(partitions);
    assert_eq!(log_range(&partition(&start(dir.path(), &image))), (0, 2));
}

/// A periodic checkpoint that started before the shutdown may finish after it.
#[test]
fn late_checkpoint_does_not_overwrite_the_final_one() {
    let (dir, image, partitions) = trimmed();
    partitions.close(&SystemClock::default()).expect("closes");
    partitions.checkpoint().expect("does nothing");
    drop(partitions);
    assert_eq!(log_range(&partition(&start(dir.path(), &image))), (3, 5));
}

/// Otherwise metadata updates would wait for the deletion of a large topic. The next run deletes
/// any files that are left.
#[tokio::test]
async fn files_of_a_deleted_topic_are_removed_in_the_background() {
    let (dir, mut image, partitions) = filled();
    image.apply(&Record::RemoveTopic { id: id(1) });
    with_target(&image, |target| partitions.follow(target)).expect("follows");
    assert!(!dir.path().join("t-0").exists());
    assert_eq!(partitions.removals().await.len(), 1);
    drop(partitions);
    let partitions = start(dir.path(), &image);
    let count = || {
        std::fs::read_dir(dir.path())
            .expect("a directory")
            .filter(|entry| entry.as_ref().is_ok_and(|entry| entry.path().is_dir()))
            .count()
    };
    assert_eq!(count(), 1);
    partitions.removals().await.into_iter().for_each(|removal| removal.run().expect("removes"));
    assert_eq!(count(), 0);
}

/// A coordinator resumes its work if the isolation ends and no other node has taken over.
#[test]
fn leadership_survives_isolation() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut image = ClusterImage::default();
    create_topic(&mut image, 1);
    let other = BrokerId::new(2).expect("not negative");
    let both = vec![me(), other];
    let shared = controller::Partition {
        replicas: both.clone(),
        isr: both,
        leader: Some(me()),
        ..controller::Partition::default()
    };
    image.apply(&Record::Partition {
        topic: id(1),
        index: PartitionIndex::new(0).expect("a number"),
        partition: shared,
    });
    let partitions = start(dir.path(), &image);
    let log = CoordinatorLog::new(partition(&partitions), LeaderEpoch::ZERO);
    let looks = || (log.is_active(), log.is_current());
    assert_eq!(looks(), (true, true));
    partitions.set_isolated(Tick::from_ms(1), true);
    assert_eq!(looks(), (false, true));
    partitions.set_isolated(Tick::from_ms(2), false);
    assert_eq!(looks(), (true, true));
    partition(&partitions).take_log();
    assert_eq!(looks(), (false, false));
}

/// Enables compaction and appends three values of one key, each in its own segment.
fn append_keyed(partition: &Arc<Partition>, clock: &SystemClock) -> [Offset; 3] {
    let mut config = partition.with_log(|log| LogConfig::clone(log.config())).expect("is open");
    config.topic.compact = true;
    config.topic.segment_bytes = 100;
    config.topic.min_cleanable_dirty_ratio = 0.0;
    partition.configure(clock.tick(), &Arc::new(config));
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(0, Some(b"k"), Some(b"v"), &[]).expect("fits");
    let batch = ValidBatch::trusted(builder.finish().into()).expect("a batch");
    [(); 3].map(|()| {
        partition
            .append(&batch, Acks::All, clock.tick(), clock.wall())
            .expect("appends")
            .appended
            .first
    })
}

/// A transaction's values may replace older ones only because of its marker.
#[test]
fn marker_in_the_active_segment_is_flushed_before_compaction() {
    let (_folder, _image, partitions) = filled();
    let partition = partition(&partitions);
    let clock = SystemClock::default();
    append_keyed(&partition, &clock);
    let end = EndTxn {
        producer_id: 5,
        producer_epoch: 0,
        commits: true,
        coordinator_epoch: 0,
        epoch_is_raised: false,
    };
    partition
        .append(&ValidBatch::marker(&end, clock.wall()), Acks::All, clock.tick(), clock.wall())
        .expect("appends");
    partitions.flush_closed(&clock).expect("syncs");
    let is_synced = || {
        partition
            .with_log(|log| log.flush_job().expect("is not poisoned").is_none())
            .expect("is open")
    };
    assert!(!is_synced());
    partitions.compact(&clock, usize::MAX).1.expect("compacts");
    assert!(is_synced());
}

#[test]
fn only_flushed_segments_are_compacted() {
    let (_folder, _image, partitions) = filled();
    let partition = partition(&partitions);
    let clock = SystemClock::default();
    let offsets = append_keyed(&partition, &clock);
    let compacted_to = || {
        partitions
            .compact(&clock, usize::MAX)
            .1
            .ok()
            .and_then(|()| partition.with_log(Log::cleaned_to))
            .expect("compacts")
    };
    assert!(compacted_to() <= offsets[0]);
    partitions.flush_closed(&clock).expect("syncs");
    assert_eq!(compacted_to(), offsets[2]);
}

#[test]
fn compaction_reports_a_full_key_map() {
    let (_folder, _image, partitions) = filled();
    let partition = partition(&partitions);
    let clock = SystemClock::default();
    let offsets = append_keyed(&partition, &clock);
    partitions.flush_closed(&clock).expect("syncs");
    let rounds_count = (1..99).find(|_| matches!(partitions.compact(&clock, 0), (false, Ok(()))));
    assert!(rounds_count.is_some_and(|count| count > 1), "{rounds_count:?}");
    assert_eq!(partition.with_log(Log::cleaned_to), Some(offsets[2]));
}

#[test]
fn housekeeping_deletes_all_due_segments_in_bounded_steps() {
    let (_folder, _image, partitions) = filled();
    let partition = partition(&partitions);
    let clock = SystemClock::default();
    (0..70).for_each(|_| _ = append_keyed(&partition, &clock));
    let segments_count = || partition.with_log(Log::segments_count).expect("is open");
    let before = segments_count();
    partition.delete_records(None).expect("trims");
    partition.housekeeping(clock.wall(), false).expect("renames");
    assert_eq!(segments_count(), before - crate::types::limits::SEGMENTS_REMOVED_AT_ONCE_MAX);
    partitions.housekeeping(&clock, false);
    assert_eq!(segments_count(), 1);
}

#[test]
fn flush_syncs_all_segments_in_bounded_jobs() {
    let (_folder, _image, partitions) = filled();
    let partition = partition(&partitions);
    let clock = SystemClock::default();
    let append = || (0..25).flat_map(|_| append_keyed(&partition, &clock)).last().expect("some");
    let last = append();
    let job = partition
        .with_log(Log::flush_job)
        .expect("is open")
        .expect("is not poisoned")
        .expect("is due");
    assert!(job.upto() < last);
    partitions.flush_closed(&clock).expect("syncs");
    assert_eq!(
        partition.with_log(|log| (log.sealed_end(), log.recovery_point())),
        Some((last, last))
    );
    let last = append();
    assert!(partition.flush_all(clock.wall()));
    assert_eq!(
        partition.with_log(|log| (log.sealed_end(), log.recovery_point())),
        Some((last, last.next()))
    );
}

/// After a failed fsync, the kernel may drop the dirty pages and report success for the next one.
#[test]
fn retried_batch_is_rejected_after_a_failed_flush() {
    let (dir, _image, partitions) = filled();
    let partition = partition(&partitions);
    let clock = SystemClock::default();
    let mut config = partition.with_log(|log| LogConfig::clone(log.config())).expect("is open");
    config.topic.flush_messages = Some(1);
    partition.configure(clock.tick(), &Arc::new(config));
    // A symlink loop makes the sync of one file fail.
    let broken = dir.path().join(format!("t-0/{:020}.txnindex", 0));
    std::os::unix::fs::symlink(&broken, &broken).expect("links");
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.set_producer(ProducerStamp { id: 5, epoch: 0, base_sequence: 0 });
    builder.append(0, None, Some(b"v"), &[]).expect("fits");
    let batch = ValidBatch::trusted(builder.finish().into()).expect("a batch");
    let written = partition.append(&batch, Acks::All, clock.tick(), clock.wall()).expect("appends");
    assert!(written.needs_flush);
    assert!(!partition.flush_all(clock.wall()), "the symlink loop fails the flush");
    std::fs::remove_file(&broken).expect("removes");
    assert!(!partition.flush_all(clock.wall()), "a later flush must fail too");
    partition
        .append(&batch, Acks::All, clock.tick(), clock.wall())
        .expect_err("is not on the disk");
}

/// The deletions that a start has read if the first topic was deleted.
fn first_topic_deleted(is_missed: bool) -> Deletions {
    let mut removed = Deletions::default();
    removed.note(&TopicName::new("t").expect("a name"), id(1), is_missed);
    removed
}

/// A power failure has kept the records but lost the topic id.
#[test]
fn directory_without_an_id_is_not_adopted_by_a_topic_created_during_downtime() {
    for (is_missed, end) in [(true, 0), (false, 5)] {
        let (dir, mut image, partitions) = filled();
        drop(partitions);
        std::fs::write(dir.path().join("t-0/partition.metadata"), "").expect("empties");
        recreate_topic(&mut image);
        let partitions =
            Partitions::new(me(), Arc::new(DataDir::open(dir.path()).expect("a directory")));
        with_target(&image, |target| partitions.open(target, &first_topic_deleted(is_missed)))
            .expect("opens");
        assert_eq!(partition(&partitions).with_log(|log| log.end().get()), Some(end));
    }
}

/// The follower's next fetch reports its new log start offset, and the leader then confirms the
/// deletion of earlier records.
#[test]
fn follower_checkpoints_its_new_start_offset_before_fetching() {
    let (_folder, mut image, partitions) = filled();
    let other = BrokerId::new(2).expect("not negative");
    let clock = SystemClock::default();
    let replicas = vec![other, me()];
    let leader_epoch = LeaderEpoch::new(1).expect("not negative");
    let led = controller::Partition {
        replicas,
        isr: vec![other],
        leader: Some(other),
        leader_epoch,
        partition_epoch: 1,
        ..Default::default()
    };
    image.apply(&Record::Partition {
        topic: id(1),
        index: PartitionIndex::new(0).expect("a number"),
        partition: led,
    });
    with_target(&image, |target| partitions.follow(target)).expect("follows");
    let follower = partition(&partitions);
    let offset = |at| Offset::new(at).expect("not negative");
    let (fetch, _) = follower.next_fetch().expect("it follows");
    let copied = follower.apply_fetch_response(
        &fetch,
        LeaderFetchResult::Range { start: offset(15), end: offset(30) },
        clock.tick(),
        clock.wall(),
    );
    assert_eq!(copied.expect("restarts the log"), FetcherAction::CheckpointLogStart);
}

/// If the last leader reported lost records, the partition would wait for an unclean election.
#[test]
fn unflushed_log_emptied_by_a_power_failure_is_not_reported_as_incomplete() {
    for (is_power_failure, is_dir_left, short_count) in
        [(true, true, 0), (true, false, 1), (false, true, 1)]
    {
        let (dir, image, partitions) = filled();
        partitions.checkpoint_watermarks().expect("checkpoints");
        drop(partitions);
        if is_power_failure {
            std::fs::remove_file(dir.path().join("klog-boot")).expect("removes");
        }
        std::fs::remove_dir_all(dir.path().join("t-0")).expect("removes");
        if is_dir_left {
            std::fs::create_dir(dir.path().join("t-0")).expect("creates");
        }
        let partitions =
            Partitions::new(me(), Arc::new(DataDir::open(dir.path()).expect("a directory")));
        assert_eq!(
            with_target(&image, |wanted| partitions.open(wanted, &Deletions::default()))
                .expect("opens")
                .short
                .len(),
            short_count
        );
    }
}

/// Checkpoints identify a partition by name only, so they are no evidence of which topic owned the
/// directory.
#[test]
fn directory_with_another_topic_id_is_deleted_only_if_that_topic_was_deleted() {
    for (removed, is_kept) in [(Deletions::default(), true), (first_topic_deleted(false), false)] {
        let (dir, mut image, partitions) = filled();
        partitions.close(&SystemClock::default()).expect("closes");
        drop(partitions);
        recreate_topic(&mut image);
        let partitions =
            Partitions::new(me(), Arc::new(DataDir::open(dir.path()).expect("a directory")));
        with_target(&image, |target| partitions.open(target, &removed)).expect("opens");
        assert_eq!(
            partitions.notices().take().iter().any(|notice| notice.contains("-stray")),
            is_kept
        );
    }
}

/// The copy's name parses as a partition, and it has the id of the original topic.
#[test]
fn copy_under_another_name_survives_topic_deletion() {
    let (dir, mut image, partitions) = filled();
    drop(partitions);
    std::fs::rename(dir.path().join("t-0"), dir.path().join("t-0.bak-20261231")).expect("renames");
    recreate_topic(&mut image);
    let partitions =
        Partitions::new(me(), Arc::new(DataDir::open(dir.path()).expect("a directory")));
    with_target(&image, |target| partitions.open(target, &first_topic_deleted(false)))
        .expect("opens");
    assert!(partitions.notices().take().iter().any(|notice| notice.contains("-stray")));
}

/// A sole replica is reassigned only while its node runs, so this directory more likely belongs to
/// the node that has the partition.
#[test]
fn directory_of_a_sole_replica_assigned_elsewhere_is_kept() {
    let (dir, mut image, partitions) = filled();
    partitions.close(&SystemClock::default()).expect("closes");
    drop(partitions);
    let elsewhere = controller::Partition {
        replicas: vec![BrokerId::new(2).expect("not negative")],
        ..controller::Partition::default()
    };
    image.apply(&Record::Partition {
        topic: id(1),
        index: PartitionIndex::new(0).expect("a number"),
        partition: elsewhere,
    });
    assert!(
        start(dir.path(), &image).notices().take().iter().any(|notice| notice.contains("-stray"))
    );
}

/// Adds the topic `t<number>` with one partition on this node.
fn create_numbered(image: &mut ClusterImage, number: u8) {
    let name = TopicName::new(&format!("t{number}")).expect("a name");
    let index = PartitionIndex::new(0).expect("a number");
    let partition = image.topic("t").and_then(|topic| topic.partition(index)).expect("t exists");
    let record = Record::Partition { topic: id(number), index, partition: partition.clone() };
    image.apply(&Record::Topic { name, id: id(number) });
    image.apply(&record);
}

#[test]
fn a_change_and_its_checkpoint_leave_other_topics_alone() {
    let (_dir, mut image, partitions) = filled();
    for number in 2..60 {
        create_numbered(&mut image, number);
    }
    with_target(&image, |target| partitions.follow(target)).expect("follows");
    partitions.checkpoint_watermarks().expect("checkpoints");
    let idle = partition(&partitions);
    let visits_count = idle.visits_count();

    image.apply(&Record::RemoveTopic { id: id(2) });
    create_numbered(&mut image, 60);
    create_numbered(&mut image, 61);
    with_target(&image, |target| partitions.follow(target)).expect("follows");
    partitions.checkpoint_watermarks().expect("checkpoints");

    assert_eq!(idle.visits_count(), visits_count);
    let table = partitions.table();
    assert_eq!((table.replicas_count(), table.partitions().count()), (60, 60));
    let stored = partitions.dir().read_checkpoint(Checkpoint::HighWatermark).expect("reads");
    let open: BTreeSet<&TopicPartition> = table.partitions().map(|it| it.tp()).collect();
    assert!(stored.keys().eq(open));
}

/// A periodic checkpoint takes the table before it waits for the lock of the files.
#[test]
fn a_checkpoint_with_an_old_table_does_not_hide_later_offsets() {
    let (_dir, mut image, partitions) = filled();
    let old = partitions.table();
    recreate_topic(&mut image);
    with_target(&image, |target| partitions.follow(target)).expect("follows");
    partitions.checkpoint_watermarks().expect("checkpoints");
    let new = partition(&partitions);
    append(&new, 2);
    partitions.shared.checkpoints.write_offsets(&old).expect("checkpoints");
    partitions.checkpoint_watermarks().expect("checkpoints");
    let stored = partitions.dir().read_checkpoint(Checkpoint::HighWatermark).expect("reads");
    assert_eq!(stored.get(new.tp()).copied(), Offset::new(2));
}
