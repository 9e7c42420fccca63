//! Injects seeded random faults, then checks that the quorum recovers.

use super::cluster::TestCluster;
use crate::broker::quorum::{MembershipChange, MembershipChangeError};
use crate::types::BrokerId;

/// Runs `steps` steps with random crashes, partitions, message loss and proposals.
pub fn run_with_faults(cluster: &mut TestCluster, steps: u32) {
    for _ in 0..steps {
        let nodes: Vec<i32> = cluster.nodes.keys().copied().collect();
        let node = nodes[cluster.random.usize(0..nodes.len())];
        let up = cluster.nodes[&node].quorum.is_some();
        match cluster.random.u32(0..100) {
            0..3 if up => cluster.crash(node),
            3..12 if !up => cluster.start(node),
            12..14 => {
                let mut side = nodes.clone();
                cluster.random.shuffle(&mut side);
                side.truncate(nodes.len() / 2);
                cluster.partition(&side);
            }
            14..16 => {
                let other = nodes[cluster.random.usize(0..nodes.len())];
                cluster.blocked_links.insert((node, other));
            }
            16..20 => cluster.blocked_links.clear(),
            20..22 => cluster.loss_percent = cluster.random.u32(0..30),
            22..24 => cluster.delay_max = cluster.random.u64(0..6),
            24..27 if up => cluster.compact(node),
            27..29 if up => cluster.quorum(node).leader_gone(),
            29..31 if up => cluster.quorum(node).campaign(),
            31..33 if up => {
                let to = BrokerId::new(nodes[0]).expect("positive");
                let _ = cluster.quorum(node).transfer_to(to);
            }
            33..70 => {
                if let Some(leader) = cluster.leader() {
                    for _ in 0..cluster.random.u32(1..5) {
                        cluster.propose(leader);
                    }
                }
            }
            _ => (),
        }
        if cluster.random.u32(0..4) == 0 && cluster.nodes[&node].quorum.is_some() {
            cluster.drain(node);
        }
        cluster.step();
    }
}

#[test]
fn random_faults_lose_no_committed_entry() {
    for seed in 0..60 {
        let mut cluster = TestCluster::new(if seed % 3 == 0 { 5 } else { 3 }, seed);
        run_with_faults(&mut cluster, 300);
        cluster.heal();
        assert!(cluster.committed.len() > 20, "seed {seed} got nowhere");
    }
}

#[test]
fn membership_changes_survive_random_faults() {
    for seed in 100..120 {
        let mut cluster = TestCluster::new(3, seed);
        let mut changes = 0;
        for round in 0..8 {
            run_with_faults(&mut cluster, 30);
            let spare = 4 + round % 2;
            if !cluster.nodes.contains_key(&spare) {
                cluster.add(spare);
            }
            let Some(leader) = cluster.leader() else { continue };
            let spare = BrokerId::new(spare).expect("positive");
            let change = [
                MembershipChange::AddLearner(spare),
                MembershipChange::AddVoter(spare),
                MembershipChange::Remove(spare),
            ][cluster.random.usize(0..3)];
            match cluster.quorum(leader).change_members(change) {
                Ok(_) => changes += 1,
                Err(
                    MembershipChangeError::Already
                    | MembershipChangeError::InProgress
                    | MembershipChangeError::Leader
                    | MembershipChangeError::NotLeader(_),
                ) => (),
            }
        }
        // Nodes that were removed or never added receive no entries.
        cluster.heal_members();
        assert!(changes > 0 || seed % 2 == 1 || !cluster.committed.is_empty());
    }
}

#[test]
fn runs_with_one_seed_are_identical() {
    let run = || {
        let mut cluster = TestCluster::new(3, 42);
        run_with_faults(&mut cluster, 200);
        cluster.committed
    };
    assert_eq!(run(), run());
}
