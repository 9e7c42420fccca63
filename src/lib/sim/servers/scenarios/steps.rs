//! Steps that scripts share: plans, network faults, and waits with a limit in simulated time.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::broker::{Node, Partition};
use crate::host::simulated::{Machine, network};
use crate::sim::servers::plan::{Plan, machine_of};
use crate::sim::servers::run::wait_until_healthy;
use crate::sim::servers::world::World;
use crate::types::{PartitionIndex, TopicName, TopicPartition};

/// The topic of a script. It has one partition.
pub const TOPIC: &str = "orders";
/// The broker session timeout of [`short_session`].
pub const SESSION: Duration = Duration::from_secs(4);
/// How long the nodes may take to act after a timeout has expired, or if none has to expire.
pub const MARGIN: Duration = Duration::from_secs(2);
/// The limit of a wait whose duration a script does not check.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Plan {
    /// Overrides a broker setting.
    pub(super) fn with(mut self, key: &str, value: impl ToString) -> Plan {
        self.settings.insert(key.to_owned(), value.to_string());
        self
    }
}

/// A plan of three nodes, in which a broker's session expires long before a follower lags.
pub fn short_session() -> Plan {
    let mut plan = Plan::without_faults(3);
    plan.timeouts.broker_session = SESSION;
    plan.timeouts.replica_lag = Duration::from_secs(30);
    plan.timeouts.replica_socket = Duration::from_secs(30);
    plan
}

/// Blocks the links between a node and the other nodes. Clients still reach it.
pub fn isolate(world: &World, machine: Machine) {
    for other in others(world, machine) {
        network::block(machine, other);
        network::block(other, machine);
    }
}

/// Undoes `isolate`.
pub fn heal(world: &World, machine: Machine) {
    for other in others(world, machine) {
        network::unblock(machine, other);
        network::unblock(other, machine);
    }
}

pub fn others(world: &World, machine: Machine) -> Vec<Machine> {
    let mut nodes = world.plan.nodes();
    nodes.retain(|node| *node != machine);
    nodes
}

pub fn node(world: &World, machine: Machine) -> Arc<Node> {
    world.nodes.serving(machine).expect("the node has started")
}

/// Returns a node's replica of [`TOPIC`].
pub fn replica(world: &World, machine: Machine) -> Option<Arc<Partition>> {
    let topic = TopicName::new(TOPIC).expect("a valid name");
    let partition = PartitionIndex::new(0).expect("not negative");
    node(world, machine).partition(&TopicPartition { topic, partition })
}

/// Returns the leader of [`TOPIC`], according to one node.
pub fn leader_known_to(world: &World, machine: Machine) -> Option<Machine> {
    node(world, machine).image().topic(TOPIC)?.partitions[0].leader.map(machine_of)
}

/// Creates [`TOPIC`], and waits until all nodes know it.
pub async fn create_known_topic(world: &World, replicas: &[Machine]) {
    super::create_topic(world, TOPIC, &[replicas]).await;
    for machine in world.plan.nodes() {
        let is_known = || leader_known_to(world, machine).is_some();
        until("the topic is known", MARGIN, is_known).await;
    }
}

/// Waits until the cluster is healthy, and every node has committed the whole log of [`TOPIC`].
/// Returns the end of that log.
pub async fn wait_until_replicated(world: &Arc<World>) -> i64 {
    wait_until_healthy(world).await;
    let replica_on = |machine| replica(world, machine).expect("every node has a replica");
    let end_on = |machine| replica_on(machine).with_log(|log| log.end()).expect("the log is open");
    let leader = leader_known_to(world, Machine(1)).expect("the cluster is healthy");
    let end = end_on(leader);
    for machine in world.plan.nodes() {
        let has_all = || end_on(machine) == end && replica_on(machine).high_watermark() == end;
        until("the replica has all records", MARGIN, has_all).await;
    }
    end.get()
}

/// Waits until a node has logged all of `texts`.
pub async fn wait_for_log(world: &World, machine: Machine, texts: &[&str]) {
    let mut log = String::new();
    let has_all = || {
        log.extend(node(world, machine).partitions.notices().take());
        texts.iter().all(|text| log.contains(text))
    };
    until(&format!("node {} logs {texts:?}", machine.0), MARGIN, has_all).await;
}

/// Waits until `condition` holds, and panics after `limit`.
pub async fn until(what: &str, limit: Duration, mut condition: impl FnMut() -> bool) {
    let mut attempts = Attempts::new(what, limit);
    while !condition() {
        attempts.pause().await;
    }
}

/// Paces the attempts of a loop, and limits their total time.
pub struct Attempts<'a> {
    what: &'a str,
    deadline: Instant,
}

impl Attempts<'_> {
    pub fn new(what: &str, limit: Duration) -> Attempts<'_> {
        Attempts { what, deadline: Instant::now() + limit }
    }

    /// Waits for the next attempt, or panics if the time is over.
    pub async fn pause(&mut self) {
        assert!(Instant::now() < self.deadline, "not in time: {}", self.what);
        sleep(POLL_INTERVAL).await;
    }
}

/// Asserts that no more than `timeout` and the [`MARGIN`] have passed.
#[track_caller]
pub fn assert_within(started: Instant, timeout: Duration) {
    let elapsed = started.elapsed();
    assert!(elapsed <= timeout + MARGIN, "took {elapsed:?} with a timeout of {timeout:?}");
}
