//! Voters whose disks were replaced, and that have lost entries which they helped to commit.

use std::collections::BTreeMap;

use super::cluster::{ELECTION_TICKS, Files, TestCluster, id};
use super::random::run_with_faults;
use crate::broker::quorum::MembershipChange;

/// Returns a cluster in which leader 1 and node 2 have committed entries that node 3 lacks.
fn third_node_lags() -> TestCluster {
    let mut cluster = TestCluster::new(3, 3);
    cluster.quorum(1).campaign();
    cluster.step();
    assert_eq!(cluster.leader(), Some(1));
    cluster.step();
    cluster.partition(&[3]);
    for _ in 0..5 {
        assert!(cluster.propose(1));
    }
    cluster.step();
    cluster.step();
    assert_eq!(cluster.nodes[&2].applied, cluster.nodes[&1].applied);
    assert!(cluster.nodes[&3].applied < cluster.nodes[&1].applied);
    cluster
}

#[test]
fn newcomer_does_not_elect_a_leader_without_the_committed_entries() {
    let mut cluster = third_node_lags();
    cluster.crash(1);
    cluster.replace_disk(2);
    cluster.blocked_links.clear();
    cluster.start(2);
    for _ in 0..ELECTION_TICKS * 20 {
        cluster.step();
        assert_eq!(cluster.leader(), None);
    }
    // The node is still a newcomer after a restart.
    cluster.crash(2);
    cluster.start(2);
    for _ in 0..ELECTION_TICKS * 20 {
        cluster.step();
        assert_eq!(cluster.leader(), None);
    }
    cluster.heal();
    assert_eq!(cluster.leader(), Some(1));
    // It has caught up, so its vote counts normally.
    cluster.propose(1);
    cluster.step();
    cluster.step();
    cluster.crash(1);
    cluster.steps_until(u64::from(ELECTION_TICKS) * 4, "another leader", |cluster| {
        cluster.leader().is_some()
    });
}

#[test]
fn partly_caught_up_newcomer_does_not_complete_a_majority() {
    let mut cluster = third_node_lags();
    cluster.replace_disk(2);
    cluster.blocked_links.clear();
    cluster.partition(&[3]);
    cluster.start(2);
    // The leader crashes after contacting node 2, possibly before node 2 has caught up.
    cluster
        .steps_until(20, "it hears of a leader", |cluster| cluster.nodes[&2].leader == Some(id(1)));
    let half = cluster.nodes[&2].applied < cluster.nodes[&1].applied;
    cluster.crash(1);
    cluster.blocked_links.clear();
    for _ in 0..ELECTION_TICKS * 20 {
        cluster.step();
        assert!(!half || cluster.leader().is_none());
    }
    cluster.heal();
}

#[test]
fn running_leader_refills_a_replaced_disk() {
    for compacted in [false, true] {
        let mut cluster = third_node_lags();
        cluster.blocked_links.clear();
        cluster.step();
        if compacted {
            cluster.compact(1);
        }
        cluster.replace_disk(2);
        cluster.start(2);
        // Nothing new is proposed meanwhile.
        cluster.steps_until(40, "it has everything", |cluster| {
            cluster.nodes[&2].applied == cluster.nodes[&1].applied
        });
        assert_eq!(cluster.leader(), Some(1));
    }
}

#[test]
fn running_leader_repairs_a_restored_follower() {
    let mut cluster = third_node_lags();
    let copy = cluster.nodes[&3].disk.0.borrow().durable.clone();
    cluster.blocked_links.clear();
    cluster.steps_until(40, "it has caught up", |cluster| {
        cluster.nodes[&3].applied == cluster.nodes[&1].applied
    });
    cluster.step();
    restore_and_catch_up(&mut cluster, copy, 1);
}

#[test]
fn uncommitted_entries_of_a_restored_follower_are_not_applied() {
    let mut cluster = TestCluster::new(3, 3);
    cluster.quorum(3).campaign();
    cluster.steps_until(10, "it leads", |cluster| {
        cluster.leader() == Some(3) && cluster.nodes[&1].applied == cluster.nodes[&3].applied
    });
    cluster.step();
    cluster.partition(&[3]);
    for _ in 0..5 {
        assert!(cluster.propose(3));
    }
    cluster.step();
    let copy = cluster.nodes[&3].disk.0.borrow().durable.clone();
    cluster.crash(3);
    cluster.steps_until(100, "another leads", |cluster| cluster.leader().is_some());
    let leader = cluster.leader().expect("just seen");
    assert!(cluster.propose(leader));
    cluster.blocked_links.clear();
    cluster.start(3);
    cluster.steps_until(40, "it has caught up", |cluster| {
        cluster.nodes[&3].applied == cluster.nodes[&leader].applied
    });
    cluster.step();
    cluster.step();
    restore_and_catch_up(&mut cluster, copy, leader);
}

/// Restores node 3 from `copy`, and checks that it catches up without a leader change.
fn restore_and_catch_up(cluster: &mut TestCluster, copy: BTreeMap<String, Vec<u8>>, leader: i32) {
    cluster.replace_disk(3);
    *cluster.nodes[&3].disk.0.borrow_mut() =
        Files { durable: copy.clone(), visible: copy, ..Files::default() };
    cluster.start(3);
    cluster.steps_until(40, "it has everything", |cluster| {
        cluster.nodes[&3].applied == cluster.nodes[&leader].applied
    });
    assert_eq!(cluster.leader(), Some(leader));
}

#[test]
fn two_voters_recover_from_one_replaced_disk() {
    let mut cluster = TestCluster::new(2, 1);
    cluster.steps_until(100, "a leader", |cluster| cluster.leader().is_some());
    let leader = cluster.leader().expect("just seen");
    cluster.propose(leader);
    cluster.step();
    cluster.step();
    cluster.crash(leader);
    cluster.replace_disk(3 - leader);
    cluster.heal();
    assert_eq!(cluster.leader(), Some(leader));
}

#[test]
fn four_voters_recover_from_one_replaced_disk_while_another_is_down() {
    let mut cluster = TestCluster::new(4, 3);
    cluster.quorum(1).campaign();
    cluster.steps_until(100, "a leader", |cluster| cluster.leader() == Some(1));
    cluster.heal();
    // Of the voters that remain, only node 3 has the last entries.
    cluster.partition(&[4]);
    assert!(cluster.propose(1));
    cluster.step();
    cluster.step();
    assert!(cluster.nodes[&4].applied < cluster.nodes[&3].applied);
    cluster.crash(1);
    cluster.replace_disk(2);
    cluster.blocked_links.clear();
    cluster.start(2);
    cluster.steps_until(u64::from(ELECTION_TICKS) * 40, "a leader", |cluster| {
        cluster.leader().is_some()
    });
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn random_faults_lose_nothing_while_disks_are_replaced_one_at_a_time() {
    let mut replaced = 0;
    for seed in 0..80 {
        let voters_count = match seed {
            60.. => 4,
            _ if seed % 3 == 0 => 5,
            _ => 3,
        };
        let mut cluster = TestCluster::new(voters_count, seed);
        for _ in 0..12 {
            run_with_faults(&mut cluster, 40);
            // Replace a disk only if no node is still a newcomer.
            let nodes: Vec<i32> = cluster.nodes.keys().copied().collect();
            if !nodes
                .iter()
                .all(|node| cluster.nodes[node].disk.begins_with("raft.log", b"klog raft log"))
            {
                continue;
            }
            replaced += 1;
            let node = nodes[cluster.random.usize(0..nodes.len())];
            cluster.replace_disk(node);
            // Assume that replacing a disk takes longer than an election in which the node may have
            // voted.
            for _ in 0..ELECTION_TICKS * 4 {
                cluster.step();
            }
        }
        cluster.heal();
        // The same faults take the majority of four voters more often.
        let committed_min = if voters_count == 4 { 3 } else { 20 };
        assert!(cluster.committed.len() > committed_min, "seed {seed} got nowhere");
    }
    assert!(replaced > 100, "{replaced}");
}

/// Nodes 1 and 2 commit entries while node 3 is down and empty. Node 2 then loses its disk, and
/// node 1 steps down. Also returns the last committed index.
fn only_first_node_has_entries() -> (TestCluster, u64) {
    let mut cluster = TestCluster::new(3, 3);
    cluster.replace_disk(3);
    cluster.quorum(1).campaign();
    cluster.steps_until(100, "a leader", |cluster| cluster.leader() == Some(1));
    for _ in 0..5 {
        assert!(cluster.propose(1));
        cluster.step();
    }
    cluster.step();
    let last = cluster.nodes[&1].applied;
    assert_eq!(cluster.nodes[&2].applied, last);
    cluster.replace_disk(2);
    for _ in 0..ELECTION_TICKS * 4 {
        cluster.step();
    }
    (cluster, last)
}

#[test]
fn two_newcomers_do_not_outvote_the_voter_with_the_log() {
    let (mut cluster, last) = only_first_node_has_entries();
    cluster.start(2);
    for _ in 0..ELECTION_TICKS * 10 {
        cluster.step();
    }
    cluster.start(3);
    // A leader without the committed entries would get responses that it rejects as invalid. The
    // delay disables that assertion.
    cluster.delay_max = 1;
    for _ in 0..ELECTION_TICKS * 10 {
        cluster.step();
    }
    assert!(
        cluster.leader().is_some_and(|leader| last <= cluster.nodes[&leader].applied),
        "{:?} leads",
        cluster.leader()
    );
    cluster.heal();
}

#[test]
fn quorum_shrunk_to_two_voters_recovers_from_one_replaced_disk() {
    let mut cluster = TestCluster::new(3, 3);
    cluster.quorum(1).campaign();
    cluster.steps_until(100, "a leader", |cluster| cluster.leader() == Some(1));
    cluster.step();
    cluster.quorum(1).change_members(MembershipChange::Remove(id(3))).expect("it leads");
    cluster.steps_until(10, "it is out", |cluster| cluster.nodes[&2].members.0.len() == 2);
    cluster.crash(3);
    // Its config still lists the three initial voters.
    cluster.replace_disk(2);
    for _ in 0..ELECTION_TICKS * 4 {
        cluster.step();
    }
    cluster.start(2);
    cluster.steps_until(u64::from(ELECTION_TICKS) * 40, "a leader", |cluster| {
        cluster.leader() == Some(1)
    });
}

#[test]
fn voter_configured_with_a_single_peer_is_a_newcomer_too() {
    let mut cluster = TestCluster::new(3, 3);
    cluster.quorum(1).campaign();
    cluster.steps_until(100, "a leader", |cluster| cluster.leader() == Some(1));
    cluster.step();
    // Node 4 is configured with a single peer (`--peers 1@...`) and replaces node 3.
    let founders = cluster.voters.clone();
    cluster.voters = [id(1)].into();
    cluster.add(4);
    cluster.quorum(1).change_members(MembershipChange::AddLearner(id(4))).expect("it leads");
    cluster.steps_until(40, "it follows", |cluster| {
        cluster.nodes[&4].applied == cluster.nodes[&1].applied
    });
    cluster.quorum(1).change_members(MembershipChange::AddVoter(id(4))).expect("it leads");
    cluster.steps_until(10, "it votes", |cluster| {
        cluster.nodes.values().all(|it| it.members.0.len() == 4)
    });
    cluster.quorum(1).change_members(MembershipChange::Remove(id(3))).expect("it leads");
    cluster.steps_until(10, "it is out", |cluster| {
        [1, 2, 4].iter().all(|node| cluster.nodes[node].members.0.len() == 3)
    });
    cluster.crash(3);
    cluster.partition(&[2]);
    for _ in 0..5 {
        assert!(cluster.propose(1));
        cluster.step();
    }
    cluster.step();
    let last = cluster.nodes[&1].applied;
    assert!(cluster.nodes[&4].applied == last && cluster.nodes[&2].applied < last);
    cluster.crash(1);
    cluster.replace_disk(4);
    for _ in 0..ELECTION_TICKS * 4 {
        cluster.step();
    }
    cluster.blocked_links.clear();
    cluster.start(4);
    cluster.voters = founders;
    for _ in 0..ELECTION_TICKS * 10 {
        cluster.step();
    }
    assert!(
        cluster.leader().is_none_or(|leader| last <= cluster.nodes[&leader].applied),
        "node {:?} leads without them",
        cluster.leader()
    );
}

#[test]
fn voter_with_the_log_wins_when_two_newcomers_start_together() {
    for seed in 0..100 {
        let (mut cluster, last) = only_first_node_has_entries();
        cluster.random = fastrand::Rng::with_seed(seed);
        if seed % 2 == 0 {
            cluster.crash(1);
            cluster.start(1);
        }
        cluster.start(2);
        cluster.start(3);
        cluster.steps_until(u64::from(ELECTION_TICKS) * 20, "a leader", |cluster| {
            cluster.leader().is_some()
        });
        assert!(
            cluster.leader().is_some_and(|leader| last <= cluster.nodes[&leader].applied),
            "seed {seed}: {:?} leads",
            cluster.leader()
        );
        cluster.heal();
    }
}
