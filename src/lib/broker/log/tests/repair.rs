//! Detection and repair of damage, between logs that stand for replicas.

use std::collections::BTreeMap;
use std::fs;

use super::compact::{compact, put, small_config};
use super::harm::{files_in, harm};
use super::*;
use crate::broker::log::segment::FileKind;

/// Offset → key and value.
type Records = BTreeMap<i64, (u8, Option<Vec<u8>>)>;

/// A log in a directory of its own.
struct Replica {
    log: Log,
    data: tempfile::TempDir,
}

impl Replica {
    fn empty(policy: &str) -> Replica {
        let data = tempfile::tempdir().expect("a directory");
        let mut config = LogConfig::clone(&small_config(policy));
        config.topic.delete_retention_ms = 0;
        Replica { log: open(data.path(), &Arc::new(config), CLEAN), data }
    }

    /// Several segments with three epochs, tombstones, and committed and aborted transactions.
    fn filled(policy: &str, seed: u64) -> Replica {
        let mut replica = Replica::empty(policy);
        let mut rng = fastrand::Rng::with_seed(seed);
        for i in 0..60 {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            if i % 2 == 0 {
                builder.set_producer(ProducerStamp { id: 5, epoch: 0, base_sequence: i / 2 });
                builder.set_attributes(Attributes::default().transactional());
            }
            let value = vec![i as u8; rng.usize(..90)];
            builder
                .append(
                    NOW.0 + i64::from(i),
                    Some(&[rng.u8(..20)]),
                    (rng.u8(..5) > 0).then_some(&value[..]),
                    &[],
                )
                .expect("fits");
            let end = EndTxn {
                producer_id: 5,
                producer_epoch: 0,
                commits: rng.bool(),
                coordinator_epoch: 0,
                epoch_is_raised: false,
            };
            let records = ValidBatch::trusted(builder.finish().into()).expect("a batch");
            for batch in
                [records].into_iter().chain((i % 6 == 5).then(|| ValidBatch::marker(&end, NOW)))
            {
                replica.log.append_as_leader(&batch, epoch(i / 20), NOW).expect("appends");
            }
        }
        replica
    }

    /// A second pass drops tombstones and markers.
    fn compacted(mut self, passes_count: u8) -> Replica {
        for _ in 0..passes_count {
            self.log.set_cleaned_to(Offset::ZERO);
            compact(&mut self.log, |_| ());
        }
        self
    }

    /// Shuts down according to `params`, calls `while_stopped` with the partition directory, and
    /// reopens the log.
    fn restart(
        self,
        params: RecoveryParams,
        while_stopped: impl FnOnce(&Path),
    ) -> Result<Replica, LogError> {
        let (Replica { log, data }, is_clean) = (self, params.shutdown == Shutdown::Clean);
        let config = Arc::clone(log.config());
        if is_clean {
            log.close(NOW).expect("closes");
            fs::write(data.path().join(crate::types::files::CLEAN), "").expect("writes");
        } else {
            drop(log);
        }
        while_stopped(&data.path().join("t-0"));
        Ok(Replica { log: try_open(data.path(), &config, params)?, data })
    }

    /// Restarts with a changed byte in the batch at that offset.
    fn with_bad_batch(self, at: i64) -> Replica {
        let slice =
            self.log.read(offset(at), 1, self.log.end(), true).expect("reads").expect("exists");
        let mut replica = self
            .restart(CLEAN, |_| slice.file.write_at(slice.position + 30, b"?").expect("writes"))
            .expect("opens");
        scrub(&mut replica.log);
        replica
    }
}

/// Scrubs every segment, and those that are suspect then.
pub(crate) fn scrub(log: &mut Log) {
    let mut from = Offset::ZERO;
    while let Some(mut job) = log
        .scrub_job(from)
        .inspect(|job| from = job.base().next())
        .or_else(|| log.urgent_scrub_job())
    {
        while !job.is_done() {
            job.step(4 << 20);
        }
        log.scrubbed(job, NOW).expect("scrubs");
    }
}

fn source(peer: &Log) -> RepairSource<'_> {
    RepairSource::new(|from| match peer.read_for_repair(from, 500, ReadFrom::Disk) {
        Ok(slice) => PeerRead::Verified(
            slice.map(|slice| slice.to_vec().expect("reads")).unwrap_or_default().into(),
        ),
        Err(_) => PeerRead::Verified(Bytes::new()),
    })
}

fn repair(log: &mut Log, peers: &mut [RepairSource<'_>]) -> Result<(), RepairError> {
    scrub(log);
    while let Some(job) = log.repair_job(Offset::ZERO, NOW).expect("plans") {
        assert!(log.repaired(&mut job.run(peers)?, NOW).expect("swaps"));
    }
    scrub(log);
    assert_eq!(log.damage(), []);
    Ok(())
}

/// Returns the records that a `read_committed` consumer gets, and the offset at which it stops.
fn consume(log: &Log) -> (Records, Offset) {
    let mut records = Records::new();
    let mut at = log.start();
    while let Ok(Some(slice)) = log.read(at, 300, log.end(), true)
        && let Ok(aborted) = log.aborted_in(&slice, at, log.end())
    {
        for batch in
            split_batches(&slice.to_vec().expect("reads")).map(|batch| batch.expect("a batch"))
        {
            let header = batch.header();
            let is_aborted = aborted.iter().any(|txn| {
                txn.producer_id == header.producer_id
                    && (txn.first..txn.last).contains(&header.base_offset)
            });
            let decompressed = batch.decompress(usize::MAX).expect("decompresses");
            for record in decompressed
                .records()
                .filter(|_| !is_aborted && !header.attributes.is_control())
                .map(|it| it.expect("a record"))
            {
                records.insert(
                    decompressed.offset_of(&record),
                    (record.key.expect("a key")[0], record.value.map(<[u8]>::to_vec)),
                );
            }
            at = offset(header.last_offset()).next();
        }
    }
    (records, at)
}

/// The last value of each key that has one, with its offset.
fn table(log: &Log) -> BTreeMap<u8, (i64, Vec<u8>)> {
    let (records, end) = consume(log);
    assert_eq!(end, log.end());
    let last: BTreeMap<_, _> =
        records.into_iter().map(|(at, (key, value))| (key, (at, value))).collect();
    last.into_iter().filter_map(|(key, (at, value))| Some((key, (at, value?)))).collect()
}

fn stored(log: &Log) -> Vec<(i64, i32, Vec<u8>)> {
    read_all(log, log.start(), usize::MAX)
}

/// `KLOG_DAMAGE_SEEDS` sets how many seeds run.
#[test]
fn any_damage_to_any_file_is_repaired() {
    let seeds_count =
        std::env::var("KLOG_DAMAGE_SEEDS").map_or(300, |count| count.parse().expect("a number"));
    let failed: Vec<u64> = (0..seeds_count)
        .filter(|seed| std::panic::catch_unwind(|| damage_and_repair(*seed)).is_err())
        .take(12)
        .collect();
    assert_eq!(failed, [0; 0], "failed seeds");
}

fn damage_and_repair(seed: u64) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let (policy, passes_max) = if rng.bool() { ("compact", 2) } else { ("delete", 0) };
    let [mut own, peer] =
        [(); 2].map(|()| Replica::filled(policy, seed).compacted(rng.u8(..=passes_max)));
    own.log.save_manifest();
    let (before, _) = consume(&own.log);
    let shutdown = rng.choice([None, Some(CLEAN), Some(CLEAN), Some(DIED)]).flatten();
    let mut what = String::new();
    let mut audited = None;
    let mut damage = |dir: &Path| {
        let mut files = files_in(dir);
        let only_segments = rng.bool();
        files.retain(|file| !only_segments || file.extension().is_some_and(|it| it == "log"));
        what = format!(
            "seed {seed}, {policy}, {:?}: {}",
            shutdown.map(|it| it.shutdown),
            harm(&rng.choice(files).expect("has files"), &mut rng)
        );
        audited = audit(dir.parent().expect("has one"), dir).ok();
    };
    match shutdown {
        None => damage(own.log.dir()),
        Some(params) => match own.restart(params, damage) {
            Ok(restarted) => own = restarted,
            // A changed version field cannot be distinguished from a newer format.
            Err(error) => {
                return assert!(error.to_string().contains("newer version"), "{what}: {error}");
            }
        },
    }
    if shutdown.is_some() {
        let (served, end) = consume(&own.log);
        let is_served = |at: i64| {
            at < end.get().min(own.log.first_unstable(own.log.end()).map_or(i64::MAX, Offset::get))
        };
        // Only a scrub sees that a batch has moved within an offset gap, so the offsets are left
        // out.
        let values = |records: &Records| {
            records
                .iter()
                .filter(|(at, _)| is_served(**at))
                .map(|(_, it)| it.clone())
                .collect::<Vec<_>>()
        };
        assert!(values(&served) == values(&before), "{what}: served wrong records");
    }
    scrub(&mut own.log);
    if shutdown.is_some_and(|params| params.shutdown == Shutdown::Clean) {
        assert_eq!(own.log.end(), peer.log.end(), "{what}");
        assert!(
            own.log.damage().is_empty() || audited != Some(Vec::new()),
            "{what}: the audit missed {:?}",
            own.log.damage()
        );
    }
    repair(&mut own.log, &mut [source(&peer.log)]).expect(&what);
    copy(&peer.log, &mut own.log);
    let mut own = match own.restart(CLEAN, |_| ()) {
        Ok(own) => own,
        Err(error) => {
            return assert!(error.to_string().contains("newer version"), "{what}: {error}");
        }
    };
    scrub(&mut own.log);
    assert_eq!(own.log.damage(), [], "{what}");
    assert!(table(&own.log) == table(&peer.log), "{what}: the keys differ");
    assert_eq!(
        (&own.log.epochs, own.log.first_unstable(own.log.end())),
        (&peer.log.epochs, None),
        "{what}"
    );
    assert!(own.log.producers().eq(peer.log.producers()), "{what}: the producers differ");
    assert!(
        policy == "compact"
            || (stored(&own.log) == stored(&peer.log) && consume(&own.log).0 == before),
        "{what}: the records differ"
    );
}

#[test]
fn two_replicas_damaged_in_one_segment_repair_each_other() {
    for policy in ["delete", "compact"] {
        let [mut a, mut b] = [3, 5].map(|at| Replica::filled(policy, 1).with_bad_batch(at));
        repair(&mut a.log, &mut [source(&b.log)]).expect("b has offset 3");
        repair(&mut b.log, &mut [source(&a.log)]).expect("a has offset 5");
        assert!(
            [&a, &b]
                .iter()
                .all(|replica| stored(&replica.log) == stored(&Replica::filled(policy, 1).log))
        );
        assert_eq!(files_in(&a.log.dir().join("quarantine")).len(), 1);
    }
}

#[test]
fn without_a_good_copy_only_the_damaged_batch_is_unreadable() {
    let [mut own, peer] = [3, 3].map(|at| Replica::filled("delete", 1).with_bad_batch(at));
    let segment = FileKind::Log.path(own.log.dir(), Offset::ZERO);
    let before = fs::read(&segment).expect("reads");
    assert!(matches!(
        repair(&mut own.log, &mut [source(&peer.log)]),
        Err(RepairError::NoCopy(at)) if at == offset(3)
    ));
    for params in [POWER, DIED, CLEAN] {
        own = own.restart(params, |_| ()).expect("opens");
        scrub(&mut own.log);
        assert_eq!(own.log.damage()[0].offsets, Some(offset(3)..offset(4)));
        let is_readable =
            |at: &i64| matches!(own.log.read(offset(*at), 1, own.log.end(), true), Ok(Some(_)));
        assert_eq!((0..70).filter(|at| !is_readable(at)).collect::<Vec<_>>(), [3]);
        assert_eq!(fs::read(&segment).expect("reads"), before);
    }
}

#[test]
fn diverged_peer_is_no_good_copy() {
    let mut own = Replica::filled("delete", 1).with_bad_batch(40);
    let good = Replica::filled("delete", 1);
    let mut diverged = Replica::empty("delete");
    (0..70).for_each(|key| put(&mut diverged.log, key, b"epoch 0", NOW.0));
    assert!(matches!(
        repair(&mut own.log, &mut [source(&diverged.log)]),
        Err(RepairError::NoCopy(_))
    ));
    repair(&mut own.log, &mut [source(&diverged.log), source(&good.log)]).expect("repairs");
    assert_eq!(stored(&own.log), stored(&good.log));
}

#[test]
fn crash_at_any_step_of_a_repair_loses_nothing() {
    for (policy, passes_count, params) in
        [("delete", 0, DIED), ("delete", 0, POWER), ("compact", 2, DIED), ("compact", 2, POWER)]
    {
        let peer = Replica::filled(policy, 1).compacted(passes_count);
        for taken in 0.. {
            let mut own = Replica::filled(policy, 1).with_bad_batch(25);
            let job = own.log.repair_job(Offset::ZERO, NOW).expect("plans").expect("is damaged");
            let output = job.run(&mut [source(&peer.log)]).expect("fetches");
            own.log.prepare_repair_swap(&output, NOW).expect("prepares");
            output.steps().into_iter().take(taken).for_each(|step| step.apply().expect("renames"));
            let mut own = own
                .restart(RecoveryParams { is_replicated: true, ..params }, |_| ())
                .expect("opens");
            repair(&mut own.log, &mut [source(&peer.log)]).expect("repairs");
            assert_eq!(
                (own.log.end(), table(&own.log)),
                (peer.log.end(), table(&peer.log)),
                "{policy}, {taken} steps"
            );
            if taken == output.steps().len() {
                break;
            }
        }
    }
}

#[test]
fn crash_after_any_change_is_not_damage() {
    let changes: [fn(&mut Log); 6] = [
        |log| log.roll(NOW).expect("rolls"),
        |log| {
            assert!(log.retain(WallMs(NOW.0 + 1040), log.end(), true).expect("deletes").is_some())
        },
        |log| _ = log.truncate_to(offset(25), NOW).expect("truncates"),
        |log| _ = log.truncate_fully_and_start_at(offset(500), NOW).expect("truncates"),
        |log| compact(log, |_| ()),
        |log| {
            log.truncate_fully_and_start_at(Offset::ZERO, NOW).expect("truncates");
            copy(&Replica::filled("compact", 1).compacted(2).log, log);
        },
    ];
    for (i, change) in changes.into_iter().enumerate() {
        for params in [DIED, POWER, RecoveryParams { recovery_point: offset(70), ..POWER }] {
            let mut own =
                Replica::filled("compact,delete", 1).restart(CLEAN, |_| ()).expect("opens");
            change(&mut own.log);
            let before = stored(&own.log);
            let mut own = own.restart(params, |_| ()).expect("opens");
            scrub(&mut own.log);
            assert_eq!((own.log.damage(), stored(&own.log)), (Vec::new(), before), "change {i}");
        }
    }
}

#[test]
fn interrupted_compaction_or_roll_is_not_damage() {
    valid_states::each(|what, data| {
        let mut log = open(data, &small_config("compact"), DIED);
        scrub(&mut log);
        assert_eq!(log.damage(), [], "{what}");
    });
}

#[test]
fn damaged_segment_can_be_truncated_anywhere() {
    let peer = Replica::filled("delete", 1);
    for to in 10..40 {
        let mut own = Replica::filled("delete", 1).with_bad_batch(25);
        own.log.truncate_to(offset(to), NOW).expect("truncates");
        assert_eq!(own.log.end(), offset(to));
        copy(&peer.log, &mut own.log);
        repair(&mut own.log, &mut [source(&peer.log)]).expect("repairs");
        assert!(
            (stored(&own.log), consume(&own.log)) == (stored(&peer.log), consume(&peer.log)),
            "{to}"
        );
    }
}

#[test]
fn retention_deletes_a_segment_whose_file_is_missing() {
    let mut own = Replica::filled("delete", 1).restart(CLEAN, |_| ()).expect("opens");
    fs::remove_file(FileKind::Log.path(own.log.dir(), Offset::ZERO)).expect("removes");
    let later = WallMs(NOW.0 + 5000);
    let end = own.log.end();
    own.log.retain(later, end, true).expect_err("finds the damage");
    assert!(own.log.needs_repair());
    scrub(&mut own.log);
    own.log.retain(later, end, true).expect("deletes");
    assert_eq!((own.log.start(), own.log.needs_repair()), (end, false));
}

/// Both would raise SIGBUS.
#[test]
fn files_that_are_truncated_while_mapped_are_repaired() {
    let [(_own_data, mut own), (_peer_data, mut peer)] = [(); 2].map(|()| {
        let data = tempfile::tempdir().expect("a directory");
        let mut log = open(data.path(), &config(&[("index.interval.bytes", "0")]), CLEAN);
        (0..600).for_each(|_| put(&mut log, 0, b"value", NOW.0));
        (data, log)
    });
    let first = |log: &Log| {
        log.read(offset(9), 1, log.end(), true).expect("reads").map(|slice| slice.position)
    };
    let position = first(&own);
    fs::write(FileKind::Index.path(own.dir(), Offset::ZERO), "").expect("truncates");
    assert_eq!(first(&own), position);
    fs::write(FileKind::Log.path(own.dir(), Offset::ZERO), "").expect("truncates");
    [&mut own, &mut peer].into_iter().for_each(|log| put(log, 1, b"later", NOW.0));
    assert!(own.needs_repair());
    repair(&mut own, &mut [source(&peer)]).expect("repairs");
    assert_eq!(stored(&own), stored(&peer));
}

#[test]
fn missing_middle_segment_is_found_without_a_manifest() {
    let [own, peer] = [(); 2].map(|()| Replica::filled("delete", 1));
    let lost = own.log.segments[1].base;
    let remove = |dir: &Path| {
        [dir.join(MANIFEST), FileKind::Log.path(dir, lost)]
            .iter()
            .for_each(|it| fs::remove_file(it).expect("removes"))
    };
    let mut own = own.restart(CLEAN, remove).expect("opens");
    assert!(consume(&own.log).1 <= lost);
    repair(&mut own.log, &mut [source(&peer.log)]).expect("repairs");
    assert_eq!(consume(&own.log), consume(&peer.log));
}

#[test]
fn damaged_time_index_makes_no_segment_expire() {
    let mut own = Replica::empty("delete");
    let later = WallMs(NOW.0 + 5000);
    (0..60).for_each(|key| put(&mut own.log, key, b"fresh", later.0));
    fs::write(FileKind::TimeIndex.path(own.log.dir(), Offset::ZERO), [0; 12]).expect("writes");
    scrub(&mut own.log);
    assert!(own.log.needs_repair());
    assert!(own.log.retain(later, own.log.end(), true).expect("runs").is_none());
}

#[test]
fn damaged_commit_marker_does_not_abort_its_transaction() {
    let end = |log: &mut Log, base_sequence, commits| {
        let records = stamped(
            &[b"v"],
            NOW.0,
            ProducerStamp { id: 5, epoch: 0, base_sequence },
            Attributes::default().transactional(),
        );
        let marker = EndTxn {
            producer_id: 5,
            producer_epoch: 0,
            commits,
            coordinator_epoch: 0,
            epoch_is_raised: false,
        };
        for batch in [records, ValidBatch::marker(&marker, NOW), batch(&[b"plain"], NOW.0)] {
            log.append_as_leader(&batch, epoch(0), NOW).expect("appends");
        }
    };
    let [mut own, mut peer] = [(); 2].map(|()| Replica::empty("delete"));
    [&mut own, &mut peer].into_iter().for_each(|replica| end(&mut replica.log, 0, true));
    own.log.save_manifest();
    let marker = own.log.read(offset(1), 1, own.log.end(), true).expect("reads").expect("exists");
    let mut own = own
        .restart(DIED, |_| marker.file.write_at(marker.position + 30, b"?").expect("writes"))
        .expect("opens");
    scrub(&mut own.log);
    [&mut own, &mut peer].into_iter().for_each(|replica| end(&mut replica.log, 1, false));
    assert!(own.log.aborted(offset(0), offset(1)).is_err());
    repair(&mut own.log, &mut [source(&peer.log)]).expect("repairs");
    assert_eq!(consume(&own.log), consume(&peer.log));
}

#[test]
fn compacted_log_waits_for_an_in_sync_replica() {
    let mut own = Replica::filled("compact", 1).with_bad_batch(3);
    let stale = Replica::filled("compact", 1);
    let mut attempt = |read: PeerRead| {
        repair(
            &mut own.log,
            &mut [RepairSource::new(move |_| read.clone()), source(&stale.log).in_sync(false)],
        )
    };
    assert!(matches!(attempt(PeerRead::Unavailable), Err(RepairError::NoCopy(_))));
    attempt(PeerRead::Verified(Bytes::new())).expect("only the stale replica has it");
}
