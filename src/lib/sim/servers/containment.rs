//! Checks that a fault does not spread: a healthy node is neither isolated nor removed from an ISR
//! because another node is slow, and a controller that stops hands over its role.
//!
//! A cluster that breaks this rule still recovers and loses nothing, so no other check notices.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::broker::Node;
use crate::broker::controller::{Broker, ClusterImage};
use crate::host::simulated::Machine;
use crate::sim::report::Invariant;
use crate::types::limits::DISK_STALL_MIN;
use crate::types::{BrokerId, LeaderEpoch, TopicId};

use super::plan::machine_of;
use super::world::{World, lock};

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node may take to reconnect and catch up, beyond its timeouts.
const SETTLING_TIME: Duration = Duration::from_secs(4);
/// How long a handover may take once it is due.
const HANDOVER_TIME_MAX: Duration = Duration::from_millis(1_500);
/// A shorter session can expire before a stalled controller has handed over.
const SESSION_MIN_FOR_HANDOVER: Duration = Duration::from_millis(5_500);

/// How much a fault may affect the other nodes, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    SlowController,
    SlowDisk,
    HungDisk,
    Severe,
}

/// The faults that each machine has had.
#[derive(Default)]
pub struct Disturbances(Mutex<Vec<Period>>);

struct Period {
    machine: Machine,
    impact: Impact,
    /// `None` while the fault lasts.
    end: Option<Instant>,
}

/// A fault that lasts until this is dropped.
pub struct Disturbance<'a>(&'a Disturbances, usize);

impl Disturbances {
    pub fn begin(&self, machine: Machine, impact: Impact) -> Disturbance<'_> {
        let mut periods = lock(&self.0);
        periods.push(Period { machine, impact, end: None });
        Disturbance(self, periods.len() - 1)
    }

    /// Records the fault of a connection, which may be noticed only at its next use.
    pub fn break_connection(&self, from: Machine, to: Machine, duration: Duration) {
        let end = Some(Instant::now() + duration);
        for machine in [from, to] {
            lock(&self.0).push(Period { machine, impact: Impact::Severe, end });
        }
    }

    /// Returns the worst fault that a machine has had within the last `window`.
    pub fn worst(&self, machine: Machine, window: Duration) -> Option<Impact> {
        let periods = lock(&self.0);
        let recent = periods.iter().filter(|period| {
            period.machine == machine && period.end.is_none_or(|end| Instant::now() < end + window)
        });
        recent.map(|period| period.impact).max()
    }

    fn has_had(&self, machine: Machine, impact: Impact, window: Duration) -> bool {
        lock(&self.0).iter().any(|period| {
            let is_recent = period.end.is_none_or(|end| Instant::now() < end + window);
            period.machine == machine && period.impact == impact && is_recent
        })
    }
}

impl Drop for Disturbance<'_> {
    fn drop(&mut self) {
        lock(&self.0.0)[self.1].end = Some(Instant::now());
    }
}

/// Returns whether no node has had a fault lately.
pub fn is_quiet(world: &World) -> bool {
    let nodes = world.plan.nodes();
    nodes.into_iter().all(|node| world.disturbances.worst(node, SETTLING_TIME).is_none())
}

/// Runs the checks until dropped.
pub async fn watch(world: Arc<World>) {
    let mut watcher = Watcher {
        world,
        image: Arc::default(),
        index: 0,
        followed_since: BTreeMap::new(),
        stalled: None,
        without_controller_at: BTreeMap::new(),
    };
    loop {
        sleep(CHECK_INTERVAL).await;
        // After a restore, a node can follow either of two histories.
        if watcher.world.may_have_lost_data() {
            return;
        }
        watcher.check_hung_disk();
        watcher.check_partitions();
    }
}

struct Watcher {
    world: Arc<World>,
    /// The newest metadata so far, and its index.
    image: Arc<ClusterImage>,
    index: u64,
    /// Since when each node has known the current leader epoch of each partition.
    followed_since: BTreeMap<(BrokerId, TopicId, usize), (LeaderEpoch, Instant)>,
    /// Since when the node whose disk hangs has been the controller without applying an entry.
    stalled: Option<Instant>,
    /// When each node was last isolated without knowing a controller to send heartbeats to.
    without_controller_at: BTreeMap<BrokerId, Instant>,
}

impl Watcher {
    /// If the only recent fault is the hung disk of one node, the other voters keep or get a
    /// controller that works.
    fn check_hung_disk(&mut self) {
        let Some(faulty) = self.only_node_with_hung_disk() else {
            self.stalled = None;
            return;
        };
        self.check_handover(faulty);

        let world = &self.world;
        if world.plan.timeouts.broker_session < SESSION_MIN_FOR_HANDOVER {
            return;
        }
        for machine in world.plan.nodes().into_iter().filter(|machine| *machine != faulty) {
            let Some(node) = world.nodes.serving(machine) else { continue };
            if node.quorum.is_isolated() && node.quorum.roles.members().voters.len() >= 3 {
                let details = format!(
                    "node {} is isolated, though only the disk of node {} hangs",
                    machine.0, faulty.0
                );
                world.violate(Invariant::Containment, details);
            }
        }
    }

    fn only_node_with_hung_disk(&self) -> Option<Machine> {
        let disturbances = &self.world.disturbances;
        let window = self.world.plan.timeouts.broker_session + SETTLING_TIME;
        let mut disturbed = self.world.plan.nodes();
        disturbed.retain(|node| disturbances.worst(*node, window).is_some());
        let [faulty] = disturbed[..] else { return None };
        let mut other_impacts =
            [Impact::SlowController, Impact::SlowDisk, Impact::Severe].into_iter();
        let has_other_fault =
            other_impacts.any(|impact| disturbances.has_had(faulty, impact, window));
        (!has_other_fault).then_some(faulty)
    }

    fn check_handover(&mut self, faulty: Machine) {
        let world = &self.world;
        // A node whose Raft driver hangs too does not learn that it was replaced, so ask another.
        let is_stalled_controller = |node: Arc<Node>| {
            let newest = world.nodes.most_current().map(|other| other.metadata.applied());
            world.nodes.controller() == Some(faulty)
                && node.quorum.roles.members().voters.len() >= 3
                && Some(node.metadata.applied()) < newest
        };
        if !faulty.state().is_disk_hung
            || !world.nodes.serving(faulty).is_some_and(is_stalled_controller)
        {
            self.stalled = None;
            return;
        }

        let since = *self.stalled.get_or_insert_with(Instant::now);
        let stall_timeout = (world.plan.timeouts.broker_session / 2).max(DISK_STALL_MIN);
        if since.elapsed() > stall_timeout + HANDOVER_TIME_MAX {
            let details =
                format!("controller {} has not handed over, though its disk hangs", faulty.0);
            world.violate(Invariant::Containment, details);
        }
    }

    /// Checks each change of a partition since the last call. Its epochs must increase.
    fn check_partitions(&mut self) {
        self.track_epochs();
        self.track_missing_controller();
        let Some(current) = self.world.nodes.most_current() else { return };
        let snapshot = current.metadata.watch().borrow().clone();
        if snapshot.index <= self.index {
            return;
        }
        self.index = snapshot.index;
        let before = std::mem::replace(&mut self.image, snapshot.image);
        if Arc::ptr_eq(&before, &self.image) {
            return;
        }

        for topic in self.image.topics() {
            let Some(old_topic) = before.topic_by_id(topic.id) else { continue };
            for (index, (old, new)) in
                old_topic.partitions.iter().zip(&topic.partitions).enumerate()
            {
                let is_later = new.partition_epoch > old.partition_epoch
                    && new.leader_epoch >= old.leader_epoch;
                let is_same = new.partition_epoch == old.partition_epoch
                    && new.leader == old.leader
                    && new.isr == old.isr;
                if !is_later && !is_same {
                    let details = format!("{}-{index} went from {old:?} to {new:?}", topic.name);
                    self.world.violate(Invariant::SameMetadata, details);
                }

                let Some(leader) = new.leader else { continue };
                if old.leader_epoch != new.leader_epoch || old.replicas != new.replicas {
                    continue;
                }
                for follower in old.isr.iter().filter(|id| !new.isr.contains(id)) {
                    let since = self.followed_since.get(&(*follower, topic.id, index));
                    let followed_for = match since {
                        Some((epoch, since)) if *epoch == new.leader_epoch => since.elapsed(),
                        Some(_) | None => Duration::ZERO,
                    };
                    if self.had_to_keep_up(*follower, leader, followed_for) {
                        let details = format!(
                            "leader {leader} removed the healthy node {follower} from the ISR of \
                             {}-{index}",
                            topic.name
                        );
                        self.world.violate(Invariant::Containment, details);
                    }
                }
            }
        }
    }

    fn track_epochs(&mut self) {
        for machine in self.world.plan.nodes() {
            let Some(node) = self.world.nodes.serving(machine) else { continue };
            for topic in node.image().topics() {
                for (index, partition) in topic.partitions.iter().enumerate() {
                    let now = (partition.leader_epoch, Instant::now());
                    let known =
                        self.followed_since.entry((node.id(), topic.id, index)).or_insert(now);

                    if known.0 != partition.leader_epoch {
                        *known = now;
                    }
                }
            }
        }
    }

    fn track_missing_controller(&mut self) {
        for machine in self.world.plan.nodes() {
            let Some(node) = self.world.nodes.serving(machine) else { continue };
            if node.quorum.is_isolated() && node.quorum.roles.role().leader.is_none() {
                self.without_controller_at.insert(node.id(), Instant::now());
            }
        }
    }

    /// Returns whether nothing excuses a follower's lag. A leader serves fetches from the page
    /// cache, so its slow disk is no excuse.
    fn had_to_keep_up(&self, follower: BrokerId, leader: BrokerId, followed_for: Duration) -> bool {
        let timeouts = &self.world.plan.timeouts;
        let window = timeouts.replica_lag + timeouts.broker_session + SETTLING_TIME;
        let worst = |id| self.world.disturbances.worst(machine_of(id), window);
        let is_active = self.image.broker(follower).is_some_and(Broker::is_active);
        // Its session has expired, and it can be fenced and unfenced between two checks.
        let may_have_been_fenced = self
            .without_controller_at
            .get(&follower)
            .is_some_and(|at| at.elapsed() <= 2 * CHECK_INTERVAL);
        is_active
            && !may_have_been_fenced
            && followed_for >= timeouts.replica_lag + SETTLING_TIME / 2
            && worst(follower).is_none()
            && worst(leader) < Some(Impact::HungDisk)
    }
}
