//! Membership changes, and snapshots for followers that lag far behind.

use super::cluster::{TestCluster, id};
use crate::broker::quorum::{MembershipChange, MembershipChangeError};

fn cluster_with_leader(count: i32) -> (TestCluster, i32) {
    let mut cluster = TestCluster::new(count, 7);
    cluster.quorum(1).campaign();
    cluster.step();
    assert_eq!(cluster.leader(), Some(1));
    cluster.step();
    (cluster, 1)
}

#[test]
fn a_node_joins_as_learner_and_is_promoted() {
    let (mut cluster, leader) = cluster_with_leader(3);
    for _ in 0..50 {
        cluster.propose(leader);
        cluster.step();
    }
    cluster.add(4);
    cluster.quorum(leader).change_members(MembershipChange::AddLearner(id(4))).expect("it leads");
    assert_eq!(
        cluster.quorum(leader).change_members(MembershipChange::Remove(id(2))),
        Err(MembershipChangeError::InProgress)
    );
    // The new node knows no members, so it needs a snapshot first.
    cluster.steps_until(40, "the learner follows", |cluster| {
        cluster.nodes[&4].applied == cluster.nodes[&1].applied
    });
    assert_eq!(cluster.nodes[&4].restores, 1);
    assert!(cluster.nodes[&4].members.1.contains(&id(4)));
    assert_eq!(
        cluster.quorum(leader).change_members(MembershipChange::AddLearner(id(4))),
        Err(MembershipChangeError::Already)
    );

    cluster.quorum(leader).change_members(MembershipChange::AddVoter(id(4))).expect("it leads");
    cluster.step();
    cluster.step();
    assert!(cluster.nodes.values().all(|it| it.members.0.len() == 4 && it.members.1.is_empty()));
    // Two of four are no majority.
    cluster.crash(2);
    cluster.crash(3);
    let before = cluster.nodes[&1].applied;
    cluster.propose(leader);
    cluster.step();
    assert_eq!(cluster.nodes[&1].applied, before);
    cluster.heal();
    // After a restart, the node rebuilds the membership from its own files.
    cluster.crash(4);
    cluster.start(4);
    cluster.step();
    cluster.step();
    assert_eq!(cluster.quorum(4).status().voters.len(), 4);
}

/// A snapshot from before the learner was added does not list it as a member, so the leader must
/// ask for a newer one.
#[test]
fn outdated_snapshot_is_requested_again() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.compact(leader);
    let early = cluster.nodes[&leader].applied;
    cluster.add(4);
    cluster.quorum(leader).change_members(MembershipChange::AddLearner(id(4))).expect("it leads");
    // Avoid `step`, which would take the snapshot as soon as it is requested.
    let is_requested = (0..40).any(|_| {
        cluster.quorum(leader).tick();
        cluster.running().into_iter().for_each(|node| cluster.drain(node));
        cluster.deliver();
        cluster.nodes[&leader].snapshot_wanted
    });
    assert!(is_requested);
    cluster.nodes.get_mut(&leader).expect("a node").snapshot_wanted = false;
    cluster.quorum(leader).compact(early, Default::default()).expect("writes");
    cluster.steps_until(40, "the learner follows", |cluster| {
        cluster.nodes[&4].applied == cluster.nodes[&leader].applied
    });
}

#[test]
fn quorum_commits_after_members_are_removed() {
    let (mut cluster, leader) = cluster_with_leader(3);
    assert_eq!(
        cluster.quorum(leader).change_members(MembershipChange::Remove(id(leader))),
        Err(MembershipChangeError::Leader)
    );
    assert_eq!(
        cluster.quorum(leader).change_members(MembershipChange::Remove(id(9))),
        Err(MembershipChangeError::Already)
    );
    cluster.quorum(leader).change_members(MembershipChange::Remove(id(3))).expect("it leads");
    cluster.step();
    cluster.step();
    assert_eq!(cluster.quorum(leader).status().voters.len(), 2);
    cluster.crash(3);
    let before = cluster.nodes[&1].applied;
    assert!(cluster.propose(leader));
    cluster.step();
    assert_eq!(cluster.nodes[&1].applied, before + 1);
    // A sole voter commits on its own.
    cluster.quorum(leader).change_members(MembershipChange::Remove(id(2))).expect("it leads");
    cluster.step();
    cluster.crash(2);
    assert!(cluster.propose(leader));
    cluster.step();
    assert_eq!(cluster.nodes[&1].applied, before + 3);
    assert!(cluster.quorum(2 - 1).status().voters.len() == 1);
}

#[test]
fn last_remaining_voter_elects_itself_after_a_restart() {
    let (mut cluster, leader) = cluster_with_leader(2);
    cluster.quorum(leader).change_members(MembershipChange::Remove(id(2))).expect("it leads");
    // Stop as soon as node 2 is removed, so that no later write persists the commit index.
    cluster.steps_until(10, "it is alone", |cluster| cluster.nodes[&1].members.0.len() == 1);
    cluster.crash(2);
    cluster.crash(1);
    cluster.start(1);
    cluster.steps_until(40, "it leads again", |cluster| cluster.leader() == Some(1));
}

#[test]
fn a_follower_that_lags_far_behind_gets_a_snapshot() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.crash(3);
    for _ in 0..3000 {
        cluster.propose(leader);
        if cluster.random.u32(0..10) == 0 {
            cluster.step();
        }
    }
    cluster.step();
    cluster.compact(leader);
    let status = cluster.quorum(leader).status();
    assert!(status.first_index > 100, "{status:?}");
    assert_eq!(cluster.quorum(leader).log_grown_bytes(), 0);
    cluster.start(3);
    cluster.steps_until(40, "it follows", |cluster| {
        cluster.nodes[&3].applied == cluster.nodes[&1].applied
    });
    assert_eq!(cluster.nodes[&3].restores, 1);
    // The snapshot was persisted.
    let applied = cluster.nodes[&3].applied;
    cluster.crash(3);
    cluster.start(3);
    assert!(cluster.nodes[&3].applied + 1 >= applied, "{applied}");
    assert_eq!(cluster.nodes[&3].restores, 2);
    // A follower that lags only a little gets entries instead of a snapshot.
    cluster.crash(2);
    for _ in 0..5 {
        cluster.propose(leader);
        cluster.step();
    }
    cluster.compact(leader);
    cluster.start(2);
    cluster.steps_until(40, "it follows", |cluster| {
        cluster.nodes[&2].applied == cluster.nodes[&1].applied
    });
    assert_eq!(cluster.nodes[&2].restores, 0);
}

#[test]
fn a_lost_snapshot_is_sent_again() {
    let (mut cluster, leader) = cluster_with_leader(3);
    cluster.add(4);
    cluster.quorum(leader).change_members(MembershipChange::AddLearner(id(4))).expect("it leads");
    cluster.lose_snapshots = true;
    for _ in 0..15 {
        cluster.step();
    }
    assert_eq!(cluster.nodes[&4].restores, 0);
    cluster.lose_snapshots = false;
    cluster.steps_until(60, "the learner follows", |cluster| {
        cluster.nodes[&4].applied == cluster.nodes[&1].applied
    });
}
