//! Proposals that were decided in a state that has since changed.

use super::cluster::{ELECTION_TICKS, TestCluster, id};
use crate::broker::quorum::{
    ChangeBasis, EntryBasis, MembershipChange, MembershipChangeError, ProposeError,
};

const LONG: u64 = 20 * ELECTION_TICKS as u64;

/// Returns a cluster that node 1 leads.
fn led_cluster() -> TestCluster {
    let mut cluster = TestCluster::new(3, 3);
    cluster.quorum(1).campaign();
    cluster.heal();
    assert_eq!(cluster.leader(), Some(1));
    cluster
}

fn current_basis(cluster: &mut TestCluster) -> EntryBasis {
    EntryBasis { term: cluster.quorum(1).status().term, applied: cluster.nodes[&1].applied }
}

fn lose_and_regain_leadership(cluster: &mut TestCluster) {
    for (from, to) in [(1, 2), (2, 1)] {
        cluster.quorum(from).transfer_to(id(to)).expect("leads");
        cluster.steps_until(LONG, "it leads", |cluster| cluster.leader() == Some(to));
    }
}

#[test]
fn an_entry_from_an_earlier_term_is_rejected_although_the_node_leads_again() {
    let mut cluster = led_cluster();
    let old_term = current_basis(&mut cluster).term;
    lose_and_regain_leadership(&mut cluster);
    let current = current_basis(&mut cluster);

    let stale = EntryBasis { term: old_term, ..current };
    assert_eq!(
        cluster.quorum(1).propose_on(stale, b"stale".to_vec()),
        Err(ProposeError::NotLeader)
    );
    assert!(cluster.quorum(1).propose_on(current, b"current".to_vec()).is_ok());
}

#[test]
fn an_entry_is_rejected_until_its_decision_has_seen_the_whole_log() {
    let mut cluster = led_cluster();
    let basis = current_basis(&mut cluster);
    let first = cluster.quorum(1).propose_on(basis, b"first".to_vec()).expect("is current");
    assert_eq!(first.index, basis.applied + 1);

    let behind = Err(ProposeError::Behind { last_index: first.index });
    assert_eq!(cluster.quorum(1).propose_on(basis, b"second".to_vec()), behind);
    cluster.steps_until(LONG, "it is applied", |cluster| cluster.nodes[&1].applied == first.index);
    assert_eq!(cluster.quorum(1).propose_on(basis, b"second".to_vec()), behind);

    let current = current_basis(&mut cluster);
    assert!(cluster.quorum(1).propose_on(current, b"second".to_vec()).is_ok());
}

#[test]
fn a_membership_change_is_rejected_in_a_later_term_or_with_other_voters() {
    let mut cluster = led_cluster();
    let basis_now = |cluster: &mut TestCluster| {
        let status = cluster.quorum(1).status();
        ChangeBasis { term: status.term, voters: status.voters }
    };
    let of_old_term = basis_now(&mut cluster);
    lose_and_regain_leadership(&mut cluster);
    assert!(matches!(
        cluster.quorum(1).check_change_basis(&of_old_term),
        Err(MembershipChangeError::NotLeader(_))
    ));

    let of_three_voters = basis_now(&mut cluster);
    assert_eq!(cluster.quorum(1).check_change_basis(&of_three_voters), Ok(()));
    cluster.quorum(1).change_members(MembershipChange::Remove(id(3))).expect("proposes");
    cluster.steps_until(LONG, "two voters", |cluster| cluster.quorum(1).status().voters.len() == 2);
    assert_eq!(
        cluster.quorum(1).check_change_basis(&of_three_voters),
        Err(MembershipChangeError::InProgress)
    );
}
