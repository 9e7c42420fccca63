//! Nodes that are restored from backups of a time when the cluster had other voters.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::{ELECTION_TICKS, TestCluster, id};
use super::restored::{Backup, LONG, back_up, commit, elect, restore};
use crate::broker::quorum::{
    DivergenceCause, MembershipChange, Message, Output, QuorumReport, ReportOrigin,
};
use crate::types::BrokerId;

/// A member of every cluster here, which is never restored.
const WITNESS: i32 = 5;

/// Returns a cluster of five nodes, of which the first `voters_count` are voters. The last of those
/// leads.
fn five_nodes(voters_count: i32) -> TestCluster {
    let mut cluster = TestCluster::new(voters_count, 11);
    elect(&mut cluster, voters_count);
    for node in voters_count + 1..=5 {
        cluster.add(node);
        cluster
            .quorum(voters_count)
            .change_members(MembershipChange::AddLearner(id(node)))
            .expect("proposes");
        cluster.heal();
    }
    commit(&mut cluster, voters_count, 2);
    cluster
}

/// Promotes the next learners or demotes the first voters. Returns the new voters.
fn change_voters(cluster: &mut TestCluster, old_count: i32, new_count: i32) -> BTreeSet<BrokerId> {
    let leader = old_count;
    for node in old_count + 1..=new_count {
        cluster
            .quorum(leader)
            .change_members(MembershipChange::AddVoter(id(node)))
            .expect("proposes");
        commit(cluster, leader, 1);
    }
    for node in 1..=old_count - new_count {
        cluster.quorum(leader).demote(id(node)).expect("proposes");
        commit(cluster, leader, 1);
    }
    cluster.quorum(leader).status().voters
}

/// Starts these backups apart from all other nodes. Node 1 leads them, and commits entries.
fn run_apart(voters_count: i32, backups: BTreeMap<i32, Backup>) -> TestCluster {
    // The same seed gives the same history up to the backups.
    let mut cluster = five_nodes(voters_count);
    for node in 1..=5 {
        cluster.crash(node);
    }
    for (node, backup) in backups {
        restore(&mut cluster, node, backup);
        cluster.start(node);
    }
    elect(&mut cluster, 1);
    commit(&mut cluster, 1, 3);
    cluster
}

/// Returns a node's report as another node receives it.
fn report_of(cluster: &mut TestCluster, node: i32) -> QuorumReport {
    QuorumReport::decode(cluster.quorum(node).report().encode()).expect("decodes")
}

/// Returns the next message that a leader sends to a node.
fn next_message(cluster: &mut TestCluster, leader: i32, to: i32) -> Message {
    let mut outputs = Vec::new();
    for _ in 0..3 {
        cluster.quorum(leader).tick();
        cluster.quorum(leader).drain(&mut outputs).expect("writes");
    }
    let sent = outputs.into_iter().find_map(|output| match output {
        Output::Send { to: recipient, message } if recipient == id(to) => Some(message),
        _ => None,
    });
    Message::decode(sent.expect("a heartbeat").encode()).expect("decodes")
}

fn run_for_two_timeouts(cluster: &mut TestCluster) {
    for _ in 0..2 * ELECTION_TICKS {
        cluster.step();
    }
}

fn cause_at(cluster: &mut TestCluster, node: i32) -> Option<DivergenceCause> {
    cluster.quorum(node).divergence().map(|divergence| divergence.cause)
}

/// A majority of the old voters is restored, and elects a leader. Exactly one side must give way.
fn check_fork(old_count: i32, new_count: i32, is_compacted: bool) {
    let case = format!("from {old_count} voters to {new_count}, compacted: {is_compacted}");
    let mut current = five_nodes(old_count);
    let backups: BTreeMap<i32, Backup> =
        (1..=old_count / 2 + 1).map(|node| (node, back_up(&current, node))).collect();
    let newer = change_voters(&mut current, old_count, new_count);
    let restored_voters_count = backups.keys().filter(|node| newer.contains(&id(**node))).count();
    let is_restored_majority = restored_voters_count > newer.len() / 2;
    let mut stale = run_apart(old_count, backups);
    if is_compacted {
        // The stale snapshot ends after the change of the voters, and must still not count as
        // newer.
        commit(&mut stale, 1, 20);
        for (cluster, node) in [(&mut current, WITNESS), (&mut stale, 1)] {
            cluster.compact(node);
            cluster.crash(node);
            cluster.start(node);
        }
        elect(&mut stale, 1);
        commit(&mut stale, 1, 1);
    }

    let message = next_message(&mut stale, 1, WITNESS);
    current.quorum(WITNESS).receive(message).expect("is valid");
    let expected = is_restored_majority.then_some(DivergenceCause::LostByMajority);
    assert_eq!(cause_at(&mut current, WITNESS), expected, "{case}");

    let report = report_of(&mut current, WITNESS);
    assert!(
        stale.quorum(1).receive_report(id(WITNESS), ReportOrigin::SameCluster, report),
        "{case}"
    );
    run_for_two_timeouts(&mut stale);
    let expected = match (is_restored_majority, old_count) {
        (true, _) => None,
        (false, 1) => Some(DivergenceCause::CommittedAlone { newer }),
        (false, _) => Some(DivergenceCause::OutdatedVoters { newer }),
    };
    assert_eq!(cause_at(&mut stale, 1), expected, "{case}");
}

#[test]
fn the_side_with_a_majority_of_the_newer_voters_goes_on() {
    for old_count in 1..=5 {
        for new_count in (1..=5).filter(|count| *count != old_count) {
            check_fork(old_count, new_count, false);
            check_fork(old_count, new_count, true);
        }
    }
}

#[test]
fn a_stale_follower_stops_when_the_leader_of_the_newer_voters_reaches_it() {
    let mut current = five_nodes(3);
    let backups = BTreeMap::from([1, 2].map(|node| (node, back_up(&current, node))));
    let newer = change_voters(&mut current, 3, 5);
    let mut stale = run_apart(3, backups);
    current.quorum(3).transfer_to(id(4)).expect("leads");
    current.steps_until(LONG, "it leads", |cluster| cluster.leader() == Some(4));

    let message = next_message(&mut current, 4, 2);
    stale.quorum(2).receive(message).expect("is valid");
    assert_eq!(cause_at(&mut stale, 2), Some(DivergenceCause::OutdatedVoters { newer }));
}

#[test]
fn a_restored_founder_waits_for_the_newer_voters_and_catches_up() {
    for new_count in 2..=5 {
        let mut cluster = five_nodes(1);
        let backup = back_up(&cluster, 1);
        let newer = change_voters(&mut cluster, 1, new_count);
        restore(&mut cluster, 1, backup);
        cluster.partition(&[1]);
        cluster.report_wait_ticks = Some(ELECTION_TICKS);
        cluster.start(1);
        let report = report_of(&mut cluster, 2);
        assert!(cluster.quorum(1).receive_report(id(2), ReportOrigin::SameCluster, report));
        for _ in 0..LONG {
            cluster.step();
            assert!(!cluster.nodes[&1].is_active_leader, "{new_count} voters");
        }

        cluster.heal();
        assert_eq!(cluster.quorum(1).status().voters, newer);
        assert!((1..=5).all(|node| cause_at(&mut cluster, node).is_none()), "{new_count} voters");
    }
}

#[test]
fn the_only_voter_leads_once_its_learners_have_reported_or_the_wait_ends() {
    for has_reports in [true, false] {
        let mut cluster = five_nodes(1);
        cluster.crash(1);
        cluster.report_wait_ticks = Some(3 * ELECTION_TICKS);
        cluster.start(1);
        for node in (2..=5).filter(|_| has_reports) {
            let report = report_of(&mut cluster, node);
            assert!(!cluster.quorum(1).receive_report(id(node), ReportOrigin::SameCluster, report));
        }
        let steps = cluster.steps_until(LONG, "it leads", |cluster| cluster.leader() == Some(1));
        assert_eq!(steps, if has_reports { 1 } else { u64::from(3 * ELECTION_TICKS) });
    }
}

#[test]
fn the_only_voter_waits_for_a_configured_voter_to_confirm_its_voters() {
    let mut current = five_nodes(1);
    let confirming = report_of(&mut current, 2);
    change_voters(&mut current, 1, 3);
    let contradicting = report_of(&mut current, 2);

    let mut cluster = five_nodes(1);
    cluster.crash(1);
    cluster.partition(&[1]);
    cluster.voters.extend([id(2), id(3)]);
    cluster.report_wait_ticks = Some(ELECTION_TICKS);
    cluster.start(1);
    // Node 4 is not listed, and node 2 exits after its report.
    cluster.quorum(1).receive_report(id(4), ReportOrigin::SameCluster, confirming.clone());
    cluster.quorum(1).receive_report(id(2), ReportOrigin::SameCluster, contradicting);
    cluster.quorum(1).peer_gone(id(2));
    for _ in 0..LONG {
        cluster.step();
        assert!(!cluster.nodes[&1].is_active_leader);
    }

    cluster.quorum(1).receive_report(id(3), ReportOrigin::SameCluster, confirming);
    cluster.steps_until(LONG, "it leads", |cluster| cluster.leader() == Some(1));
}

#[test]
fn a_node_that_rejects_a_stale_leader_does_not_count_as_its_follower() {
    let mut current = five_nodes(1);
    let backups = BTreeMap::from([(1, back_up(&current, 1))]);
    change_voters(&mut current, 1, 2);
    for (from, to) in [(1, 2), (2, 1), (1, 2)] {
        current.quorum(from).transfer_to(id(to)).expect("leads");
        current.steps_until(LONG, "it leads", |cluster| cluster.leader() == Some(to));
    }
    let mut stale = run_apart(1, backups);

    // Node 2 responds with its higher term. Node 1 then elects itself again, in a term above that.
    for _ in 0..3 {
        let message = next_message(&mut stale, 1, 2);
        current.quorum(2).receive(message).expect("is valid");
        let mut outputs = Vec::new();
        current.quorum(2).drain(&mut outputs).expect("writes");
        for output in outputs {
            if let Output::Send { to, message } = output
                && to == id(1)
            {
                stale.quorum(1).receive(message).expect("is valid");
            }
        }
    }
    assert!(stale.quorum(1).status().term > current.quorum(2).status().term);
    assert_eq!(cause_at(&mut current, 2), None);
}

#[test]
fn a_leader_that_was_deposed_during_a_change_of_the_voters_catches_up() {
    let mut cluster = five_nodes(3);
    cluster.partition(&[3]);
    cluster.steps_until(LONG, "another leads", |cluster| {
        cluster.leader().is_some_and(|leader| leader != 3)
    });
    let leader = cluster.leader().expect("has one");
    cluster.quorum(leader).change_members(MembershipChange::AddVoter(id(4))).expect("proposes");
    commit(&mut cluster, leader, 1);
    let report = report_of(&mut cluster, 4);
    assert!(cluster.quorum(3).receive_report(id(4), ReportOrigin::SameCluster, report));
    run_for_two_timeouts(&mut cluster);
    cluster.heal();
    assert_eq!(cause_at(&mut cluster, 3), None);
}

#[test]
fn a_new_cluster_gives_way_only_to_one_that_has_its_only_voter_as_a_member() {
    let cause = |founders_count: i32, report: QuorumReport| {
        let mut cluster = TestCluster::new(founders_count, 2);
        elect(&mut cluster, 1);
        cluster.quorum(1).receive_report(id(2), ReportOrigin::OtherCluster, report);
        run_for_two_timeouts(&mut cluster);
        cause_at(&mut cluster, 1)
    };
    for voters_count in 2..=5 {
        let report = report_of(&mut five_nodes(voters_count), 2);
        let newer = (1..=voters_count).map(id).collect();
        assert_eq!(cause(1, report.clone()), Some(DivergenceCause::CommittedAlone { newer }));
        assert_eq!(cause(3, report), None);
    }
    assert_eq!(cause(1, report_of(&mut five_nodes(1), 2)), Some(DivergenceCause::OnlyVoterEmptied));

    let mut without_node_1 = five_nodes(3);
    without_node_1.quorum(3).change_members(MembershipChange::Remove(id(1))).expect("proposes");
    commit(&mut without_node_1, 3, 1);
    assert_eq!(cause(1, report_of(&mut without_node_1, 2)), None);
}
