//! Situations in which a node must wait without using its CPU.

use std::time::Duration;

use tokio::time::sleep;

use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::Plan;
use crate::sim::servers::run::start;

use super::{check, controller_and_others, create_topic};

#[test]
fn restarted_node_without_a_quorum_does_not_repeat_its_snapshot() {
    let plan = || Plan { snapshot_bytes: 1, ..Plan::without_faults(3) };
    check(plan, |world| async move {
        start(&world).await;
        let mut outages = Vec::new();
        for node in world.plan.nodes() {
            outages.push(world.nodes.take_down(node, Shutdown::Killed).await);
        }

        outages.pop();
        sleep(Duration::from_secs(1)).await;
    });
}

#[test]
fn follower_waits_for_a_leader_that_does_not_know_a_new_partition_yet() {
    let plan = || Plan::without_faults(3);
    check(plan, |world| async move {
        start(&world).await;
        let (controller, others) = controller_and_others(&world);
        let leader = others[0];
        create_topic(&world, "old", &[&[leader, controller]]).await;
        sleep(Duration::from_secs(1)).await;

        leader.change(|state| state.is_disk_hung = true);
        create_topic(&world, "new", &[&[leader, controller]]).await;
        sleep(Duration::from_secs(2)).await;
    });
}
