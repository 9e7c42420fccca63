//! Voters that are restored from backups, and forget entries that they helped to commit.

use std::collections::BTreeMap;

use super::cluster::{ELECTION_TICKS, Files, TestCluster, id};
use crate::broker::quorum::MembershipChange;

pub(super) type Backup = BTreeMap<String, Vec<u8>>;

pub(super) const LONG: u64 = 20 * ELECTION_TICKS as u64;

pub(super) fn back_up(cluster: &TestCluster, node: i32) -> Backup {
    cluster.nodes[&node].disk.0.borrow().durable.clone()
}

pub(super) fn restore(cluster: &mut TestCluster, node: i32, backup: Backup) {
    cluster.replace_disk(node);
    *cluster.nodes[&node].disk.0.borrow_mut() =
        Files { durable: backup.clone(), visible: backup, ..Files::default() };
}

pub(super) fn elect(cluster: &mut TestCluster, node: i32) {
    cluster.quorum(node).campaign();
    cluster.steps_until(LONG, "it leads", |cluster| cluster.leader() == Some(node));
}

pub(super) fn commit(cluster: &mut TestCluster, leader: i32, count: usize) {
    for _ in 0..count {
        assert!(cluster.propose(leader));
        cluster.step();
    }
    (0..3).for_each(|_| cluster.step());
}

#[derive(Clone, Copy, Debug)]
struct Fork {
    /// The elections and the entries that the restored majority has forgotten.
    lost_terms: usize,
    lost_entries: usize,
    /// The entries that it commits instead.
    new_entries: usize,
    sends_snapshot: bool,
    /// Node 1 is a voter, and node 4 a learner.
    intact: i32,
}

/// Nodes 2 and 3 are restored and elect node 2. Returns before the intact node starts.
fn fork(fork: Fork) -> TestCluster {
    let mut cluster = TestCluster::new(3, 7);
    cluster.add(4);
    elect(&mut cluster, 2);
    cluster.quorum(2).change_members(MembershipChange::AddLearner(id(4))).expect("proposes");
    commit(&mut cluster, 2, 2);
    let backups = [2, 3].map(|node| (node, back_up(&cluster, node)));
    let common = cluster.committed.clone();
    for leader in [3, 1, 3].into_iter().take(fork.lost_terms) {
        let previous = cluster.leader().expect("has one");
        cluster.quorum(previous).transfer_to(id(leader)).expect("leads");
        cluster.steps_until(LONG, "it leads", |cluster| cluster.leader() == Some(leader));
    }
    let leader = cluster.leader().expect("has one");
    commit(&mut cluster, leader, fork.lost_entries);
    [1, 4].into_iter().for_each(|node| cluster.crash(node));
    for (node, backup) in backups {
        restore(&mut cluster, node, backup);
    }
    cluster.committed = common;
    cluster.leaders.clear();
    [2, 3].into_iter().for_each(|node| cluster.start(node));
    elect(&mut cluster, 2);
    commit(&mut cluster, 2, fork.new_entries);
    if fork.sends_snapshot {
        for node in [2, 3] {
            // This entry is too large to be kept after a snapshot.
            cluster.quorum(2).propose(vec![7; 300 << 10]).expect("leads");
            commit(&mut cluster, 2, 0);
            cluster.compact(node);
        }
    }
    cluster
}

/// The intact node must find the divergence, apply nothing of the other history, and leave the
/// majority in charge.
fn check(case: Fork) {
    let mut cluster = fork(case);
    cluster.unchecked = Some(case.intact);
    cluster.start(case.intact);
    let before =
        (cluster.nodes[&case.intact].digest, cluster.quorum(case.intact).status().last_index);
    cluster.steps_until(LONG, &format!("divergence in {case:?}"), |cluster| {
        cluster.quorum(case.intact).divergence().is_some()
    });
    assert_eq!(
        (cluster.nodes[&case.intact].digest, cluster.quorum(case.intact).status().last_index),
        before,
        "{case:?}"
    );
    assert!([2, 3].into_iter().all(|node| cluster.quorum(node).divergence().is_none()), "{case:?}");
}

#[test]
fn a_node_finds_that_the_majority_has_lost_its_committed_entries() {
    // With one lost term and as many new entries as lost ones, all terms and indexes coincide.
    for lost_terms in [0, 1, 3] {
        for new_entries in [0, 5, 20] {
            for (sends_snapshot, intact) in [(false, 1), (true, 1), (false, 4), (true, 4)] {
                check(Fork { lost_terms, lost_entries: 5, new_entries, sends_snapshot, intact });
            }
        }
    }
}

#[test]
fn an_entry_counts_as_committed_although_the_stored_commit_index_is_lower() {
    let mut cluster = fork(Fork {
        lost_terms: 0,
        lost_entries: 1,
        new_entries: 3,
        sends_snapshot: false,
        intact: 1,
    });
    let applied = cluster.nodes[&1].applied;
    cluster.start(1);
    assert_eq!(cluster.quorum(1).status().commit_index, applied - 1);
    cluster.quorum(1).assume_committed(applied);
    cluster.steps_until(LONG, "divergence", |cluster| {
        cluster.quorum(1).divergence().is_some_and(|found| found.commit_index == applied)
    });
}

#[test]
fn nodes_with_and_without_term_ids_never_diverge() {
    let mut cluster = TestCluster::new(3, 5);
    for round in 0..12 {
        cluster.strips_ids = round % 4 < 2;
        cluster.heal();
        let leader = cluster.leader().expect("has one");
        commit(&mut cluster, leader, 2);
        cluster.compact(round % 3 + 1);
        cluster.crash(leader);
        cluster.steps_until(LONG, "another leads", |cluster| cluster.leader().is_some());
    }
    cluster.heal();
    assert!((1..=3).all(|node| cluster.quorum(node).divergence().is_none()));
}

#[test]
fn the_newest_backup_wins_although_its_node_starts_last() {
    let mut cluster = TestCluster::new(3, 9);
    elect(&mut cluster, 1);
    let backups = [1, 2, 3].map(|node| {
        commit(&mut cluster, 1, 3);
        (node, back_up(&cluster, node))
    });
    cluster.leaders.clear();
    for (node, backup) in backups.clone() {
        restore(&mut cluster, node, backup);
    }
    for (node, _) in backups {
        cluster.start(node);
        cluster.quorum(node).await_all_voters(10 * ELECTION_TICKS);
        let running = cluster.running();
        running.iter().for_each(|node| {
            cluster.quorum(*node).peers_reached(&running.iter().copied().map(id).collect())
        });
        (0..4 * ELECTION_TICKS).for_each(|_| cluster.step());
        assert_eq!(cluster.leader(), (node == 3).then_some(3));
    }
    cluster.heal();
}

#[test]
fn the_first_election_does_not_wait_for_ever() {
    let mut cluster = TestCluster::new(3, 9);
    elect(&mut cluster, 1);
    commit(&mut cluster, 1, 1);
    (1..=3).for_each(|node| cluster.crash(node));
    for node in [1, 2] {
        cluster.start(node);
        cluster.quorum(node).await_all_voters(5 * ELECTION_TICKS);
        cluster.quorum(node).peers_reached(&[id(1), id(2)].into());
    }
    assert!(
        cluster.steps_until(LONG, "a leader", |cluster| cluster.leader().is_some())
            >= u64::from(5 * ELECTION_TICKS)
    );
}
