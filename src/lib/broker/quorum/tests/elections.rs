//! Tests of individual election and commit rules.

use super::cluster::{ELECTION_TICKS, TestCluster, id};
use crate::broker::quorum::Output;

fn cluster_with_leader(count: i32) -> (TestCluster, i32) {
    let mut cluster = TestCluster::new(count, 1);
    cluster.steps_until(100, "a leader", |cluster| cluster.leader().is_some());
    let leader = cluster.leader().expect("just seen");
    (cluster, leader)
}

#[test]
fn sole_voter_leads_immediately() {
    let mut cluster = TestCluster::new(1, 1);
    assert_eq!(cluster.leader(), Some(1));
    assert!(cluster.propose(1));
    cluster.drain(1);
    assert_eq!(cluster.nodes[&1].applied, 3);
    cluster.crash(1);
    cluster.start(1);
    assert_eq!(cluster.leader(), Some(1));
    assert_eq!(cluster.nodes[&1].applied, 4);
}

#[test]
fn a_new_cluster_elects_its_lowest_voter_at_once() {
    let mut cluster = TestCluster::new(3, 1);
    let mut leader_with = |reached: &[i32]| {
        (1..=3).for_each(|node| {
            cluster.quorum(node).peers_reached(&reached.iter().copied().map(id).collect())
        });
        cluster.step();
        cluster.leader()
    };
    assert_eq!(leader_with(&[1, 2]), None, "the third may have a cluster");
    assert_eq!(leader_with(&[1, 2, 3]), Some(1));
}

#[test]
fn proposals_are_applied_on_all_nodes() {
    let (mut cluster, leader) = cluster_with_leader(5);
    for _ in 0..10 {
        assert!(cluster.propose(leader));
    }
    let syncs = |cluster: &TestCluster| cluster.nodes[&leader].disk.0.borrow().syncs;
    let before = syncs(&cluster);
    cluster.drain(leader);
    assert_eq!(syncs(&cluster), before + 1, "one sync for all that was proposed");
    cluster.step();
    cluster.step();
    assert!(cluster.nodes.values().all(|it| it.applied == cluster.nodes[&leader].applied
        && it.digest == cluster.nodes[&leader].digest));
    let other = if leader == 1 { 2 } else { 1 };
    let not_leader = cluster.quorum(other).propose(b"x".to_vec()).expect_err("it does not lead");
    assert_eq!(not_leader.leader, Some(id(leader)));
}

#[test]
fn a_dead_leader_is_replaced_without_waiting_for_a_timeout() {
    for seed in 0..50 {
        let mut cluster = TestCluster::new(3, seed);
        cluster.steps_until(100, "a leader", |cluster| cluster.leader().is_some());
        let leader = cluster.leader().expect("just seen");
        cluster.step();
        cluster.crash(leader);
        for node in cluster.running() {
            cluster.quorum(node).peer_gone(id(leader));
        }
        let steps =
            cluster.steps_until(100, "another leader", |cluster| cluster.leader().is_some());
        assert!(steps <= 2, "{steps} steps with seed {seed}");
    }
}

#[test]
fn in_flight_message_of_a_dead_leader_is_ignored() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.step();
    // A heartbeat is still in flight when the leader crashes.
    cluster.delay_max = 0;
    let other = cluster.running().into_iter().find(|node| *node != leader).expect("two others");
    let heartbeat = loop {
        cluster.quorum(leader).tick();
        let mut out = Vec::new();
        cluster.quorum(leader).drain(&mut out).expect("writes");
        let sent = out.into_iter().find_map(|output| match output {
            Output::Send { to, message } if to == id(other) => Some(message),
            _ => None,
        });
        if let Some(message) = sent {
            break message;
        }
    };
    cluster.crash(leader);
    cluster.quorum(other).peer_gone(id(leader));
    cluster.quorum(other).receive(heartbeat).expect("the message is valid");
    assert_eq!(cluster.quorum(other).status().leader, None);
}

#[test]
fn the_first_candidate_may_lack_entries() {
    // Node 1 is the first to campaign, but 2 and 3 have more of the log.
    for seed in 0..50 {
        let mut cluster = TestCluster::new(3, seed);
        cluster.quorum(3).campaign();
        cluster.step();
        assert_eq!(cluster.leader(), Some(3));
        cluster.partition(&[1]);
        assert!(cluster.propose(3));
        cluster.step();
        cluster.blocked_links.clear();
        cluster.crash(3);
        cluster.quorum(1).peer_gone(id(3));
        cluster.quorum(2).peer_gone(id(3));
        let steps =
            cluster.steps_until(100, "another leader", |cluster| cluster.leader().is_some());
        assert_eq!(cluster.leader(), Some(2));
        assert!(
            u32::try_from(steps).expect("few") < ELECTION_TICKS,
            "{steps} steps with seed {seed}"
        );
    }
}

#[test]
fn leader_is_stable_when_round_trips_exceed_the_timeout() {
    let timeout = u64::from(ELECTION_TICKS);
    for (seed, one_way) in (0..40).zip([timeout * 6 / 10, timeout * 3 / 2].into_iter().cycle()) {
        let mut cluster = TestCluster::new(3, seed);
        cluster.steps_until(timeout * 10, "a leader", |cluster| cluster.leader().is_some());
        let first = cluster.leader().expect("one leads");
        cluster.delay_min = one_way;
        cluster.delay_max = one_way;
        cluster.crash(first);
        cluster.start(first);
        cluster.steps_until(timeout * 100, "another leader", |cluster| cluster.leader().is_some());
        let terms = cluster.leaders.len();
        (0..timeout * 20).for_each(|_| cluster.step());
        assert!(cluster.leader().is_some() && cluster.leaders.len() == terms, "seed {seed}");
    }
}

/// A partition stands in for a large entry that blocks all other messages.
#[test]
fn entry_that_takes_longer_than_the_timeout_to_send_is_eventually_committed() {
    for seed in 0..20 {
        let mut cluster = TestCluster::new(3, seed);
        let is_committed = (0..8).any(|_| {
            cluster.steps_until(u64::from(ELECTION_TICKS) * 40, "a leader", |cluster| {
                cluster.leader().is_some()
            });
            let leader = cluster.leader().expect("one leads");
            let term = cluster.quorum(leader).status().term;
            cluster.partition(&[leader]);
            (0..ELECTION_TICKS * 5 / 2).for_each(|_| cluster.step());
            cluster.blocked_links.clear();
            cluster.leader() == Some(leader) && cluster.quorum(leader).status().term == term
        });
        assert!(is_committed, "seed {seed}");
    }
}

/// An isolated leader that stepped down late would keep accepting records while its partitions have
/// new leaders.
#[test]
fn idle_stable_leader_steps_down_without_backoff() {
    let timeout = u64::from(ELECTION_TICKS);
    let (mut cluster, mut leader) = cluster_with_leader(3);
    for _ in 0..6 {
        (0..timeout * 10).for_each(|_| cluster.step());
        cluster.partition(&[leader]);
        cluster.steps_until(timeout * 2, "it steps down", |cluster| {
            !cluster.nodes[&leader].is_active_leader
        });
        cluster.heal();
        leader = cluster.leader().expect("one leads");
    }
}

#[test]
fn election_succeeds_if_only_one_follower_sees_the_leader_exit() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.step();
    cluster.crash(leader);
    let first = cluster.running()[0];
    cluster.quorum(first).peer_gone(id(leader));
    cluster.steps_until(u64::from(ELECTION_TICKS) * 4, "another leader", |cluster| {
        cluster.leader().is_some()
    });
}

#[test]
fn isolated_leader_steps_down_and_rejoins_without_an_election() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.partition(&[leader]);
    cluster.propose(leader);
    cluster.steps_until(100, "another leader", |cluster| {
        cluster.leader().is_some_and(|now| now != leader)
    });
    cluster.steps_until(100, "the old one steps down", |cluster| {
        !cluster.nodes[&leader].is_active_leader
    });
    let now = cluster.leader().expect("there is one");
    let term = cluster.quorum(now).status().term;
    for _ in 0..100 {
        cluster.step();
    }
    cluster.heal();
    assert_eq!(
        cluster.leader(),
        Some(now),
        "pre-vote keeps a returning node from deposing the leader"
    );
    assert_eq!(cluster.quorum(now).status().term, term);
}

#[test]
fn leadership_is_transferred() {
    let (mut cluster, leader) = cluster_with_leader(3);
    assert!(cluster.propose(leader));
    cluster.step();
    let successor = cluster.quorum(leader).best_successor().expect("somebody");
    cluster.quorum(leader).transfer_to(successor).expect("it leads");
    assert!(!cluster.propose(leader), "nothing is proposed meanwhile");
    cluster.steps_until(2, "the heir leads", |cluster| cluster.leader() == Some(successor.get()));
    assert!(cluster.quorum(leader).transfer_to(successor).is_err());
}

/// The `raft` crate clears its own activity flags at each quorum check, which need not coincide
/// with a heartbeat.
#[test]
fn responsive_followers_are_active_at_every_tick() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.step();
    for tick in 0..ELECTION_TICKS * 5 {
        cluster.quorum(leader).tick();
        let progress = cluster.quorum(leader).status().progress;
        assert_eq!(progress.values().filter(|progress| progress.active).count(), 3, "tick {tick}");
        assert!(cluster.quorum(leader).best_successor().is_some(), "tick {tick}");
        // One round trip.
        for _ in 0..2 {
            (1..=3).for_each(|node| cluster.drain(node));
            cluster.deliver();
        }
    }
}

#[test]
fn silent_or_dead_follower_is_not_a_successor() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.step();
    let silent = cluster.quorum(leader).best_successor().expect("two followers");
    cluster.crash(silent.get());
    (0..=ELECTION_TICKS).for_each(|_| cluster.step());
    let other = cluster.quorum(leader).best_successor().expect("one follower");
    assert_ne!(other, silent);
    cluster.crash(other.get());
    cluster.quorum(leader).peer_gone(other);
    assert_eq!(cluster.quorum(leader).best_successor(), None);
}

#[test]
fn repeated_transfers_reach_every_voter() {
    let (mut cluster, mut leader) = cluster_with_leader(3);
    let mut leaders = Vec::new();
    for _ in 0..3 {
        (0..5).for_each(|_| cluster.step());
        let successor = cluster.quorum(leader).best_successor().expect("somebody");
        cluster.quorum(leader).transfer_to(successor).expect("it leads");
        leader = successor.get();
        cluster.steps_until(2, "the heir leads", |cluster| cluster.leader() == Some(leader));
        leaders.push(leader);
    }
    leaders.sort_unstable();
    assert_eq!(leaders, [1, 2, 3]);
}
