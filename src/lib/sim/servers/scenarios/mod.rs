//! Scripted runs of whole nodes. Each reproduces one situation, whatever the seed. Waiting for a
//! timeout costs nothing.

mod best_copy;
mod busy_loops;
mod groups;
mod hung_disks;
mod isolation;
mod late_requests;
mod lost_majority;
mod missing_peers;
mod requests;
mod silent_connections;
mod steps;
mod syncs;
mod transactional_producer;

use std::sync::Arc;

use crate::client::NewTopic;
use crate::host::simulated::Machine;

use super::plan::{Plan, id_of};
use super::run::simulate;
use super::world::{World, retry};

/// Runs `script` under a few seeds, and fails on a panic, an exit of a node or a busy loop.
fn check<F: Future<Output = ()> + Send + 'static>(plan: fn() -> Plan, script: fn(Arc<World>) -> F) {
    for seed in 0..2 {
        let outcome = simulate(seed, None, plan, script);
        let violation = outcome.violation.map(|violation| violation.to_string());
        assert_eq!(violation, None, "seed {seed}:\n{}", outcome.log);
    }
}

/// Creates a topic with the replicas of each partition, and waits until that is confirmed.
async fn create_topic(world: &World, name: &str, assignment: &[&[Machine]]) {
    let ids_of = |replicas: &&[Machine]| replicas.iter().copied().map(id_of).collect();
    let assignment = assignment.iter().map(ids_of).collect();
    let topics = [NewTopic { name: name.to_owned(), assignment, ..NewTopic::default() }];
    let admin = world.connect().await.admin();
    retry("create a topic", || admin.create_topics(&topics, false)).await;
}

/// Returns the controller, and then the other nodes.
fn controller_and_others(world: &World) -> (Machine, Vec<Machine>) {
    let controller = world.nodes.controller().expect("the cluster has a controller");
    let mut others = world.plan.nodes();
    others.retain(|node| *node != controller);
    (controller, others)
}
