//! Recovery from torn writes, and detection of corrupt or missing files.

use bytes::Bytes;

use super::cluster::{Faults, TestCluster, id};
use crate::broker::quorum::{Output, Quorum, QuorumConfig, RaftError, SNAPSHOT_FILE};
use crate::types::limits;

const LOG: &str = "raft.log";

fn config() -> QuorumConfig {
    QuorumConfig {
        me: id(1),
        voters: [id(1)].into(),
        election_ticks: 10,
        heartbeat_ticks: 2,
        seed: 1,
    }
}

/// Returns a single-node cluster that has committed three entries.
fn with_three_entries() -> TestCluster {
    let mut cluster = TestCluster::new(1, 1);
    for _ in 0..3 {
        cluster.propose(1);
        cluster.drain(1);
    }
    cluster
}

fn entries(cluster: &TestCluster) -> Result<Vec<Bytes>, RaftError> {
    let mut quorum = Quorum::open(cluster.nodes[&1].disk.clone(), config())?;
    let mut out = Vec::new();
    quorum.drain(&mut out)?;
    let entry = |output| match output {
        Output::Commit { entry, .. } if !entry.is_empty() => Some(entry),
        _ => None,
    };
    Ok(out.into_iter().filter_map(entry).collect())
}

#[test]
fn appends_after_a_torn_tail_survive_a_restart() {
    let mut cluster = with_three_entries();
    let intact = cluster.nodes[&1].disk.0.borrow().visible[LOG].clone();
    cluster.nodes.get_mut(&1).expect("a node").quorum = None;
    cluster.nodes[&1]
        .disk
        .0
        .borrow_mut()
        .visible
        .insert(LOG.to_owned(), intact[..intact.len() - 3].to_vec());
    // With a torn frame, the third entry would never have been acknowledged.
    cluster.committed.clear();
    cluster.start(1);
    cluster.propose(1);
    cluster.drain(1);
    assert_eq!(entries(&cluster).expect("opens").len(), 3);
}

#[test]
fn torn_tail_is_dropped_at_every_length() {
    let cluster = with_three_entries();
    let intact = cluster.nodes[&1].disk.0.borrow().visible[LOG].clone();
    let mut counts = Vec::new();
    for len in 0..=intact.len() {
        cluster.nodes[&1]
            .disk
            .0
            .borrow_mut()
            .visible
            .insert(LOG.to_owned(), intact[..len].to_vec());
        counts.push(entries(&cluster).expect("opens").len());
    }
    assert!(counts.is_sorted());
    assert_eq!((counts[0], counts[intact.len() - 1], counts[intact.len()]), (0, 2, 3));
    // A crash can also leave the length right and the bytes wrong.
    let mut zeros = intact.clone();
    let len = zeros.len();
    zeros[len - 9..].fill(0);
    cluster.nodes[&1].disk.0.borrow_mut().visible.insert(LOG.to_owned(), zeros);
    assert_eq!(entries(&cluster).expect("opens").len(), 2);
}

#[test]
fn corruption_before_the_last_frame_is_an_error() {
    let mut cluster = with_three_entries();
    let intact = cluster.nodes[&1].disk.0.borrow().visible[LOG].clone();
    for at in 0..intact.len() - 80 {
        let mut bad = intact.clone();
        bad[at] ^= 0x40;
        cluster.nodes[&1].disk.0.borrow_mut().visible.insert(LOG.to_owned(), bad);
        let error = entries(&cluster).expect_err("damaged");
        assert!(
            matches!(error, RaftError::Damaged { .. } | RaftError::Foreign { .. }),
            "{at}: {error}"
        );
    }
    cluster.nodes[&1].disk.0.borrow_mut().visible.insert(LOG.to_owned(), intact);
    cluster.compact(1);
    let snapshot = cluster.nodes[&1].disk.0.borrow().visible["raft.snapshot"].clone();
    for at in 0..snapshot.len() {
        let mut bad = snapshot.clone();
        bad[at] ^= 1;
        cluster.nodes[&1].disk.0.borrow_mut().visible.insert("raft.snapshot".to_owned(), bad);
        assert!(entries(&cluster).is_err(), "{at}");
    }
}

#[test]
fn gap_between_snapshot_and_log_is_an_error() {
    let mut cluster = with_three_entries();
    cluster.compact(1);
    let old = cluster.nodes[&1].disk.0.borrow().visible[SNAPSHOT_FILE].clone();
    // This entry is too large to be retained after the next snapshot.
    cluster.quorum(1).propose(vec![0; limits::RAFT_ENTRIES_KEPT_BYTES_MAX]).expect("leads");
    cluster.drain(1);
    cluster.compact(1);
    assert!(entries(&cluster).is_ok());
    cluster.nodes[&1].disk.0.borrow_mut().visible.insert(SNAPSHOT_FILE.to_owned(), old);
    assert!(matches!(entries(&cluster), Err(RaftError::NoSnapshot)));
    cluster.nodes[&1].disk.0.borrow_mut().visible.remove(SNAPSHOT_FILE);
    assert!(matches!(entries(&cluster), Err(RaftError::NoSnapshot)));
}

/// The node would elect itself, although voters may have been added since the snapshot.
#[test]
fn sole_voter_in_the_snapshot_does_not_start_without_its_log() {
    let mut cluster = with_three_entries();
    cluster.compact(1);
    let disk = &cluster.nodes[&1].disk;
    disk.0.borrow_mut().visible.remove(LOG);
    for (me, voters, is_rejected) in
        [(1, vec![1], true), (1, vec![1, 2, 3], true), (2, vec![1], false)]
    {
        let opened = Quorum::open(
            disk.clone(),
            QuorumConfig {
                me: id(me),
                voters: voters.iter().copied().map(id).collect(),
                ..config()
            },
        );
        assert_eq!(matches!(opened, Err(RaftError::NoLog)), is_rejected, "node {me} of {voters:?}");
    }
}

#[test]
fn failed_write_poisons_the_quorum() {
    for faults in [
        Faults { sync_fails: true, ..Faults::default() },
        Faults { append_fails: true, ..Faults::default() },
    ] {
        let cluster = with_three_entries();
        let disk = cluster.nodes[&1].disk.clone();
        let mut quorum = Quorum::open(disk.clone(), config()).expect("opens");
        let mut out = Vec::new();
        quorum.drain(&mut out).expect("writes");
        out.clear();
        quorum.propose(b"lost".to_vec()).expect("leads");
        disk.0.borrow_mut().faults = faults;
        assert!(matches!(quorum.drain(&mut out), Err(RaftError::Io { .. })));
        // Even if the disk recovers, its content is unknown.
        disk.0.borrow_mut().faults = Faults::default();
        quorum.tick();
        quorum.campaign();
        quorum.leader_gone();
        assert!(quorum.propose(b"more".to_vec()).is_err());
        assert!(matches!(quorum.compact(1, Bytes::new()), Err(RaftError::Poisoned)));
        assert!(matches!(quorum.drain(&mut out), Err(RaftError::Poisoned)));
        assert_eq!(out, [], "nothing was emitted");
    }
}

#[test]
fn open_syncs_the_writes_of_a_crashed_process() {
    let cluster = with_three_entries();
    let disk = &cluster.nodes[&1].disk;
    disk.0.borrow_mut().durable.clear();
    // Use a node that does not elect itself, and so writes nothing.
    Quorum::open(disk.clone(), QuorumConfig { me: id(2), ..config() }).expect("opens");
    assert_eq!(disk.0.borrow().durable.get(LOG), disk.0.borrow().visible.get(LOG));
}

#[test]
fn compaction_is_skipped_on_a_full_disk() {
    for file in [SNAPSHOT_FILE, LOG] {
        let mut cluster = with_three_entries();
        // This entry is too large to be retained after a snapshot.
        cluster.quorum(1).propose(vec![0; limits::RAFT_ENTRIES_KEPT_BYTES_MAX]).expect("leads");
        cluster.drain(1);
        cluster.nodes[&1].disk.0.borrow_mut().faults.no_space_for = Some(file);
        cluster.compact(1);
        assert_eq!(cluster.quorum(1).log_grown_bytes(), 0, "it would be tried again and again");
        assert!(cluster.propose(1));
        cluster.drain(1);
        assert_eq!(entries(&cluster).expect("opens").len(), if file == LOG { 1 } else { 5 });
        cluster.nodes[&1].disk.0.borrow_mut().faults = Faults::default();
        cluster.compact(1);
        assert_eq!(entries(&cluster).expect("opens").len(), 0);
    }
}

#[test]
fn checks_detect_a_disk_that_ignores_syncs() {
    // Ignored syncs lead to two leaders in one term or to changed committed entries. This proves
    // that the other tests would notice.
    let found = (0..200).any(|seed| {
        std::panic::catch_unwind(|| {
            let mut cluster = TestCluster::new(3, seed);
            for it in cluster.nodes.values() {
                it.disk.0.borrow_mut().faults.ignores_sync = true;
            }
            super::random::run_with_faults(&mut cluster, 300);
        })
        .is_err()
    });
    assert!(found);
}

#[test]
fn log_that_contradicts_its_snapshot_is_discarded() {
    let mut cluster = TestCluster::new(3, 5);
    cluster.quorum(3).campaign();
    cluster.step();
    assert_eq!(cluster.leader(), Some(3));
    // Node 3 appends entries that are never replicated. The others commit so much that it needs a
    // snapshot to catch up.
    cluster.partition(&[3]);
    for _ in 0..5 {
        cluster.propose(3);
    }
    cluster.step();
    cluster
        .steps_until(100, "another leader", |cluster| cluster.leader().is_some_and(|now| now != 3));
    let leader = cluster.leader().expect("just seen");
    for _ in 0..3_000 {
        cluster.propose(leader);
    }
    cluster.step();
    cluster.step();
    cluster.compact(leader);
    let old = cluster.nodes[&3].disk.0.borrow().visible[LOG].clone();
    cluster.blocked_links.clear();
    cluster.steps_until(60, "a snapshot", |cluster| cluster.nodes[&3].restores > 0);
    // Simulate a crash after the snapshot was written and before the log was.
    cluster.nodes.get_mut(&3).expect("a node").quorum = None;
    cluster.nodes[&3].disk.0.borrow_mut().visible.insert(LOG.to_owned(), old);
    cluster.start(3);
    let status = cluster.quorum(3).status();
    assert_eq!(
        (status.last_index, status.first_index),
        (cluster.nodes[&3].applied, cluster.nodes[&3].applied + 1)
    );
    cluster.heal();
    // Entries appended after the snapshot survive another restart.
    cluster.propose(leader);
    cluster.step();
    cluster.step();
    cluster.nodes.get_mut(&3).expect("a node").quorum = None;
    cluster.start(3);
    cluster.heal();
}

#[test]
fn a_crash_between_snapshot_and_log_loses_nothing() {
    let mut cluster = with_three_entries();
    let old = cluster.nodes[&1].disk.0.borrow().visible[LOG].clone();
    cluster.compact(1);
    // Leave the new snapshot with the old log.
    cluster.nodes[&1].disk.0.borrow_mut().visible.insert(LOG.to_owned(), old);
    cluster.nodes.get_mut(&1).expect("a node").quorum = None;
    let before = cluster.nodes[&1].applied;
    cluster.start(1);
    assert_eq!(cluster.nodes[&1].restores, 1);
    assert_eq!(cluster.nodes[&1].applied, before + 1);
}

#[test]
fn a_newer_format_is_reported_as_newer() {
    for (file, magic) in [
        (LOG, "klog raft log 2\n"),
        (LOG, "klog raft new 12\n"),
        (SNAPSHOT_FILE, "klog raft snap2\n"),
    ] {
        let cluster = with_three_entries();
        cluster.nodes[&1].disk.0.borrow_mut().visible.insert(file.to_owned(), magic.into());
        let error = entries(&cluster).expect_err("the format is unknown");
        assert!(
            error.to_string().contains(&format!("{file} was written by a newer version")),
            "{error}"
        );
        assert_eq!(cluster.nodes[&1].disk.0.borrow().visible[file], magic.as_bytes());
    }
}
