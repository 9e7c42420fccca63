//! The faults of machines, of the network and of requests. Each ends by itself, at the latest when
//! the recovery begins. Only a stalled connection can last.

mod power;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join;
use tokio::time::Instant;

use crate::broker::fault::{FaultSpec, store};
use crate::client::GROUPS_TOPIC;
use crate::host::JoinSet;
use crate::host::simulated::{Machine, MachineState, network};
use crate::types::BrokerId;

use super::containment::Impact;
use super::convergence;
use super::nodes::Shutdown;
use super::plan::{chance, choose, machine_of, millis, number, shuffled, subset};
use super::world::{Phase, World, lock};

/// Longer than any run.
const FOREVER: Duration = Duration::from_secs(3_600);
/// Retriable errors, by the API that can return them.
const RETRIABLE_ERRORS: &[(&str, &str)] = &[
    ("OffsetCommit", "COORDINATOR_LOAD_IN_PROGRESS"),
    ("OffsetCommit", "COORDINATOR_NOT_AVAILABLE"),
    ("OffsetFetch", "COORDINATOR_LOAD_IN_PROGRESS"),
    ("Heartbeat", "NOT_COORDINATOR"),
    ("ConsumerGroupHeartbeat", "COORDINATOR_NOT_AVAILABLE"),
    ("JoinGroup", "COORDINATOR_NOT_AVAILABLE"),
    ("TxnOffsetCommit", "COORDINATOR_LOAD_IN_PROGRESS"),
    ("EndTxn", "CONCURRENT_TRANSACTIONS"),
    ("Produce", "NOT_ENOUGH_REPLICAS"),
    ("Fetch", "NOT_LEADER_OR_FOLLOWER"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Delay,
    StalledConnections,
    ResetConnections,
    OneWayPartition,
    Isolation,
    /// Each controller in turn is cut off until another is elected, while one node is slow to
    /// decide. An overloaded machine has both effects.
    ControllerChurn,
    RetriableErrors,
    Pause,
    Starvation,
    SlowComputation,
    SlowDisk,
    HungDisk,
    FullDisk,
    ClockSkew,
    Restart,
    Crash,
    /// A group coordinator is killed while its log waits for a follower whose disk hangs.
    CoordinatorFailover,
    PowerLoss,
    /// Several or all nodes lose their power at one instant.
    Blackout,
    FailedSyncs,
    /// One node restarts with an empty directory, while the others are healthy.
    ReplacedDisk,
    /// One node restarts from a backup, while the others are healthy.
    RestoredNode,
    RestoredCluster,
}

impl Fault {
    /// The faults that can last for a whole fault phase.
    pub const LASTING: &[Fault] = &[
        Fault::Delay,
        Fault::Starvation,
        Fault::SlowComputation,
        Fault::SlowComputation,
        Fault::SlowDisk,
        Fault::SlowDisk,
        Fault::HungDisk,
    ];
    /// The faults that only syncs protect against.
    pub const POWER: &[Fault] =
        &[Fault::PowerLoss, Fault::Blackout, Fault::Blackout, Fault::FailedSyncs];
    /// The faults that any plan can have.
    pub const GENERAL: &[Fault] = &[
        Fault::Delay,
        Fault::StalledConnections,
        Fault::ResetConnections,
        Fault::OneWayPartition,
        Fault::Isolation,
        Fault::ControllerChurn,
        Fault::RetriableErrors,
        Fault::Pause,
        Fault::Starvation,
        Fault::SlowComputation,
        Fault::SlowDisk,
        Fault::HungDisk,
        Fault::FullDisk,
        Fault::ClockSkew,
        Fault::Restart,
        Fault::Crash,
        Fault::PowerLoss,
        Fault::ReplacedDisk,
        Fault::RestoredNode,
        Fault::RestoredCluster,
    ];
}

/// One fault of a plan.
#[derive(Clone, Copy, Debug)]
pub struct Injection {
    fault: Fault,
    /// The node, unless the fault goes to the controller, whose faults have the most effects.
    node: Machine,
    prefers_controller: bool,
    duration: Duration,
    /// The longest delay, for a fault that adds delays.
    strength: Duration,
    /// The time until the next fault may begin.
    pause: Duration,
}

impl Injection {
    pub fn draw(fault: Fault, nodes_count: u8) -> Injection {
        Injection {
            fault,
            node: Machine(number(1..=nodes_count.into()) as u8),
            prefers_controller: chance(40),
            duration: millis(50..=choose(&[500, 3_000, 12_000])),
            strength: millis(5..=choose(&[50, 500, 4_000])),
            pause: millis(0..=choose(&[100, 1_000, 3_000])),
        }
    }

    /// Draws a fault that prefers the controller, and lasts for `duration`.
    pub fn draw_long(fault: Fault, nodes_count: u8, duration: Duration) -> Injection {
        Injection { duration, prefers_controller: true, ..Injection::draw(fault, nodes_count) }
    }

    /// Draws a machine that stays slow. Every other fault then meets a cluster under stress.
    pub fn draw_lasting(fault: Fault, nodes_count: u8) -> Injection {
        Injection {
            duration: FOREVER,
            prefers_controller: chance(80),
            strength: millis(100..=choose(&[1_000, 5_000])),
            ..Injection::draw(fault, nodes_count)
        }
    }
}

struct Injector {
    world: Arc<World>,
    /// The nodes that have a backup.
    backups: Mutex<BTreeSet<Machine>>,
    /// The faults that each node has. The end of a second one of a kind would end the first too.
    active: Mutex<BTreeSet<(Machine, Fault)>>,
    /// Held while the nodes are backed up or restored.
    restoring: tokio::sync::Mutex<()>,
}

/// Injects faults until the recovery begins, and returns when they have ended.
pub async fn inject(world: Arc<World>) {
    let injector = Arc::new(Injector {
        world,
        backups: Mutex::default(),
        active: Mutex::default(),
        restoring: Default::default(),
    });
    let world = &injector.world;
    let mut lasting = JoinSet::new();
    if let Some(injection) = world.plan.lasting {
        lasting.spawn(Arc::clone(&injector).inject(injection));
    }

    let mut active = JoinSet::new();
    for injection in &world.plan.injections {
        if world.has_reached(Phase::Recovery) {
            break;
        }
        active.spawn(Arc::clone(&injector).inject(*injection));
        if active.len() >= world.plan.faults_at_once {
            active.join_next().await;
        }
        world.sleep_during_faults(injection.pause).await;
    }
    active.join_all().await;
    lasting.join_all().await;
}

impl Injector {
    async fn inject(self: Arc<Self>, injection: Injection) {
        let Injection { fault, duration, strength, .. } = injection;
        let node = match self.world.nodes.controller() {
            Some(controller) if injection.prefers_controller => controller,
            Some(_) | None => injection.node,
        };
        let exclusive =
            (node, if fault == Fault::ControllerChurn { Fault::SlowComputation } else { fault });
        let is_new = lock(&self.active).insert(exclusive);
        if !is_new && fault == Fault::ControllerChurn {
            self.churn_controllers(duration).await;
        }
        if !is_new {
            return;
        }

        tracing::info!("fault {fault:?} on node {} for {duration:?}, up to {strength:?}", node.0);
        match fault {
            Fault::Delay => self.delay(node, strength, duration).await,
            Fault::StalledConnections => self.stall_connections(node, duration).await,
            Fault::ResetConnections => self.reset_connections(node),
            Fault::OneWayPartition => self.partition_one_way(node, duration).await,
            Fault::Isolation => self.isolate(node, duration).await,
            Fault::ControllerChurn => {
                join(
                    self.churn_controllers(duration),
                    self.slow_computation(node, duration, duration),
                )
                .await;
            }
            Fault::RetriableErrors => self.fail_requests(duration).await,
            Fault::Pause => {
                self.degrade(node, Impact::Severe, duration, |state, on| state.is_paused = on)
                    .await;
            }
            Fault::Starvation => {
                let starve = |state: &mut MachineState, on| {
                    state.scheduling_delay_max = if on { strength } else { Duration::ZERO };
                };
                self.degrade(node, Impact::Severe, duration, starve).await;
            }
            Fault::SlowComputation => self.slow_computation(node, 2 * strength, duration).await,
            Fault::SlowDisk => {
                let slow_down = |state: &mut MachineState, on| {
                    state.disk_latency_max = if on { strength } else { Duration::ZERO };
                };
                self.degrade(node, Impact::SlowDisk, duration, slow_down).await;
            }
            Fault::HungDisk => {
                let hangs_appends = chance(30);
                let hang = |state: &mut MachineState, on| {
                    state.is_disk_hung = on;
                    state.is_append_hung = on && hangs_appends;
                };
                self.degrade(node, Impact::HungDisk, 2 * duration, hang).await;
            }
            Fault::FullDisk => {
                self.world.nodes.record_full_disk(node);
                self.degrade(node, Impact::Severe, duration, |state, on| state.is_disk_full = on)
                    .await;
            }
            Fault::ClockSkew => self.skew_clock(node, duration).await,
            Fault::Restart => self.restart(node, Shutdown::Graceful, duration).await,
            Fault::Crash => {
                let shutdown = choose(&[Shutdown::Killed, Shutdown::Killed, Shutdown::Vanished]);
                self.restart(node, shutdown, duration).await;
            }
            Fault::CoordinatorFailover => self.fail_over_coordinator(duration).await,
            Fault::PowerLoss => self.cut_power_of_one(node, duration).await,
            Fault::Blackout => self.black_out(node, duration).await,
            Fault::FailedSyncs => self.fail_syncs(node, duration).await,
            Fault::ReplacedDisk => self.replace_disk(node, duration).await,
            Fault::RestoredNode => self.restore_node(node, duration).await,
            Fault::RestoredCluster => self.restore_cluster().await,
        }
        lock(&self.active).remove(&exclusive);
        tracing::info!("fault {fault:?} on node {} has ended", node.0);
    }

    fn other_machines(&self, node: Machine) -> Vec<Machine> {
        let mut machines = [self.world.plan.nodes(), self.world.client_machines()].concat();
        machines.retain(|machine| *machine != node);
        machines
    }

    /// Calls `set` with `true`, and after `duration` with `false`.
    async fn degrade(
        &self,
        node: Machine,
        impact: Impact,
        duration: Duration,
        set: impl Fn(&mut MachineState, bool),
    ) {
        let _disturbance = self.world.disturbances.begin(node, impact);
        node.change(|state| set(state, true));
        self.world.sleep_during_faults(duration).await;
        node.change(|state| set(state, false));
    }

    async fn slow_computation(&self, node: Machine, longest: Duration, duration: Duration) {
        let slow_down = |state: &mut MachineState, on| {
            state.computation_max = if on { longest } else { Duration::ZERO };
        };
        self.degrade(node, Impact::SlowController, duration, slow_down).await;
    }

    async fn delay(&self, node: Machine, delay_max: Duration, duration: Duration) {
        let _disturbance = self.world.disturbances.begin(node, Impact::Severe);
        network::set_delay(node, delay_max);
        self.world.sleep_during_faults(duration).await;
        network::set_delay(node, Duration::ZERO);
    }

    fn some_connections_of(&self, node: Machine) -> Vec<(network::SocketId, Machine, Machine)> {
        let mut connections = shuffled(network::connections());
        connections.retain(|(_, from, to)| *from == node || *to == node);
        connections.truncate(choose(&[1, 1, 3, 20]));
        connections
    }

    async fn stall_connections(&self, node: Machine, duration: Duration) {
        let lasts = if chance(40) { FOREVER } else { duration };
        for (id, from, to) in self.some_connections_of(node) {
            tracing::info!("stalling {id:?} from {from:?} to {to:?} for {lasts:?}");
            self.world.disturbances.break_connection(from, to, lasts);
            network::stall(id, lasts);
        }
        self.world.sleep_during_faults(duration).await;
    }

    fn reset_connections(&self, node: Machine) {
        for (id, from, to) in self.some_connections_of(node) {
            tracing::info!("resetting {id:?} from {from:?} to {to:?}");
            self.world.disturbances.break_connection(from, to, Duration::ZERO);
            network::reset(id);
        }
    }

    async fn partition_one_way(&self, node: Machine, duration: Duration) {
        let others = subset(&self.other_machines(node), 50).into_iter();
        let links = if chance(50) {
            others.map(|other| (node, other)).collect()
        } else {
            others.map(|other| (other, node)).collect()
        };
        self.block(links, duration).await;
    }

    /// Cuts a node off from the other nodes, and in half of the cases from the clients.
    async fn isolate(&self, node: Machine, duration: Duration) {
        let mut others = self.other_machines(node);
        if chance(50) {
            others.retain(|other| self.world.plan.nodes().contains(other));
        }
        let links = others.into_iter().flat_map(|other| [(node, other), (other, node)]);
        self.block(links.collect(), duration).await;
    }

    async fn churn_controllers(&self, duration: Duration) {
        let end = Instant::now() + duration;
        let election = self.world.plan.timeouts.election;
        while Instant::now() < end && !self.world.has_reached(Phase::Recovery) {
            if let Some(controller) = self.world.nodes.controller() {
                self.isolate(controller, 2 * election).await;
            }
            self.world.sleep_during_faults(election).await;
        }
    }

    async fn block(&self, links: Vec<(Machine, Machine)>, duration: Duration) {
        tracing::info!("blocking {links:?}");
        let mut disturbances = Vec::new();
        for (from, to) in &links {
            network::block(*from, *to);
            disturbances.push(self.world.disturbances.begin(*from, Impact::Severe));
            disturbances.push(self.world.disturbances.begin(*to, Impact::Severe));
        }
        self.world.sleep_during_faults(duration).await;
        for (from, to) in links {
            network::unblock(from, to);
        }
    }

    /// Makes all running nodes respond to one API with a retriable error.
    async fn fail_requests(&self, duration: Duration) {
        let (api, error) = choose(RETRIABLE_ERRORS);
        tracing::info!("failing {api} with {error}");
        let spec = FaultSpec {
            api: Some(api.to_owned()),
            error: Some(error.to_owned()),
            every: Some(choose(&[1, 1, 2])),
            ..FaultSpec::default()
        };
        let dir = &self.world.dir;
        let id = store::add(dir, &spec, false).expect("stores a fault");
        for machine in self.world.plan.nodes() {
            if let Some(node) = self.world.nodes.opened(machine) {
                node.interceptor.load_from(dir);
            }
        }
        self.world.sleep_during_faults(duration).await;
        store::remove(dir, id).expect("removes a fault");
    }

    async fn skew_clock(&self, node: Machine, duration: Duration) {
        let size_ms = number(1..=choose(&[1_000, 50_000, 30 * 24 * 3_600_000])).cast_signed();
        let skew_ms = if chance(50) { size_ms } else { -size_ms };
        // Without a majority of correct clocks, retention follows the wrong ones.
        let nodes = self.world.plan.nodes();
        let has_other_skew = nodes.iter().any(|other| other.state().skew_ms != 0);
        if size_ms > 50_000 && (nodes.len() < 3 || has_other_skew) {
            return;
        }
        tracing::info!("skew of {skew_ms} ms");
        node.change(|state| state.skew_ms = skew_ms);
        self.world.sleep_during_faults(duration).await;
        node.change(|state| state.skew_ms = 0);
    }

    async fn restart(&self, node: Machine, shutdown: Shutdown, duration: Duration) {
        let _outage = self.world.nodes.take_down(node, shutdown).await;
        self.world.sleep_during_faults(duration).await;
    }

    /// The next leader then has records that it cannot commit for a while.
    async fn fail_over_coordinator(&self, duration: Duration) {
        let Some(node) = self.world.nodes.most_current() else { return };
        let image = node.image();
        drop(node);
        let Some(topic) = image.topic(GROUPS_TOPIC) else { return };
        let mut pairs = Vec::new();
        for partition in &topic.partitions {
            let Some(leader) = partition.leader else { continue };
            // The last replica is the least likely to be elected.
            let follower = partition.replicas.iter().rfind(|id| **id != leader);
            pairs.extend(follower.map(|follower| (machine_of(leader), machine_of(*follower))));
        }
        // A controller whose disk hangs elects no leader.
        let mut pairs = shuffled(pairs);
        pairs.sort_by_key(|(_, follower)| Some(*follower) == self.world.nodes.controller());
        let Some(&(leader, follower)) = pairs.first() else { return };

        let hanging = self.degrade(follower, Impact::Severe, duration, |state, on| {
            state.is_disk_hung = on;
        });
        let killing = async {
            self.world.sleep_during_faults(duration / 4).await;
            self.restart(leader, Shutdown::Killed, duration / 2).await;
        };
        join(hanging, killing).await;
    }

    fn voters(&self) -> Option<BTreeSet<BrokerId>> {
        Some(self.world.nodes.most_current()?.quorum.roles.members().voters)
    }

    /// Returns whether the cluster must survive the loss of any one disk now.
    fn is_redundant(&self) -> bool {
        self.voters().is_some_and(|voters| voters.len() >= 3)
            && convergence::check_metadata(&self.world).is_ok()
    }

    async fn replace_disk(&self, node: Machine, duration: Duration) {
        let Ok(_restoring) = self.restoring.try_lock() else { return };
        if !self.is_redundant() {
            return;
        }
        let outage = self.world.nodes.take_down(node, Shutdown::Killed).await;
        tracing::info!("emptying the directory of node {}", node.0);
        self.world.nodes.record_replaced_files(node);
        outage.empty_directory();
        self.world.sleep_during_faults(duration).await;
    }

    /// Restores a node that has a backup, or else takes one.
    async fn restore_node(&self, node: Machine, duration: Duration) {
        let Ok(_restoring) = self.restoring.try_lock() else { return };
        let backed_up = lock(&self.backups).first().copied();
        let Some(node) = backed_up else {
            self.back_up(node).await;
            return;
        };
        if !self.is_redundant() {
            return;
        }
        let outage = self.world.nodes.take_down(node, Shutdown::Killed).await;
        tracing::info!("restoring node {}", node.0);
        self.world.nodes.record_replaced_files(node);
        outage.restore();
        self.world.sleep_during_faults(duration).await;
    }

    async fn back_up(&self, node: Machine) {
        let outage = self.world.nodes.take_down(node, Shutdown::Graceful).await;
        tracing::info!("backing up node {}", node.0);
        outage.back_up();
        lock(&self.backups).insert(node);
    }

    /// Backs up the nodes one by one, and restores all of them some time later, as the manual says.
    async fn restore_cluster(&self) {
        let Ok(_restoring) = self.restoring.try_lock() else { return };
        let mut nodes = shuffled(self.world.plan.nodes());
        let no_changes = self.world.changing_voters.lock().await;
        let Some(voters) = self.voters() else { return };
        nodes.sort_by_key(|node| voters.iter().any(|voter| machine_of(*voter) == *node));
        for node in &nodes {
            self.back_up(*node).await;
            self.world.sleep_during_faults(millis(0..=1_500)).await;
            // The last backup must be that of a voter.
            if self.voters().is_some_and(|now| now != voters) {
                return;
            }
        }
        drop(no_changes);
        self.world.sleep_during_faults(millis(0..=3_000)).await;
        if self.world.has_reached(Phase::Recovery) {
            return;
        }

        self.world.allow_data_loss("all nodes are restored");
        let mut outages = Vec::new();
        for node in &nodes {
            let outage = self.world.nodes.take_down(*node, Shutdown::Killed).await;
            outage.restore();
            outages.push(outage);
        }
        while let Some(newest) = outages.pop() {
            drop(newest);
            self.world.sleep_during_faults(millis(100..=800)).await;
        }
    }
}
