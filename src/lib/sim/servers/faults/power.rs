//! Power loss of one, several or all nodes, and disks whose syncs fail.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::host::simulated::Machine;
use crate::sim::servers::containment::Impact;
use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::{chance, choose, millis, number, shuffled, subset};
use crate::sim::servers::world::Phase;

use super::Injector;

/// How long a cut waits for the sync that it is meant to interrupt.
const SYNC_TIMEOUT: Duration = Duration::from_millis(1_500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Injector {
    pub(super) async fn cut_power_of_one(&self, node: Machine, duration: Duration) {
        if !self.world.plan.caches_writes {
            return self.cut_power(node, vec![node], duration).await;
        }
        // With write caching, only the other replicas keep what this node loses.
        let alone = self.restoring.try_lock();
        if alone.is_ok() && self.is_redundant() {
            self.cut_power(node, vec![node], duration).await;
        } else {
            self.restart(node, Shutdown::Vanished, duration).await;
        }
    }

    /// Cuts the power of all nodes, or of `node` and some others.
    pub(super) async fn black_out(&self, node: Machine, duration: Duration) {
        // Two faults that each keep several nodes down could wait for each other.
        let Ok(_restoring) = self.restoring.try_lock() else { return };
        let mut nodes = subset(&self.world.plan.nodes(), choose(&[50, 100, 100]));
        if !nodes.contains(&node) {
            nodes.push(node);
        }
        self.cut_power(node, nodes, duration).await;
    }

    /// Cuts the power of `nodes` at one instant, usually in the middle of a sync of `first`.
    async fn cut_power(&self, first: Machine, nodes: Vec<Machine>, duration: Duration) {
        let world = &self.world;
        let begin = |node: &Machine| world.disturbances.begin(*node, Impact::Severe);
        let _disturbances: Vec<_> = nodes.iter().map(begin).collect();
        for node in &nodes {
            node.change(|state| state.is_power_failing = true);
        }
        world.sleep_during_faults(millis(0..=500)).await;
        if chance(75) {
            first.cut_power_in_sync(number(0..=choose(&[2, 20])), nodes.clone());
            self.wait_until(SYNC_TIMEOUT, || first.state().has_lost_power).await;
            first.cancel_power_cut();
        }

        tracing::info!("cutting the power of {nodes:?}");
        for node in &nodes {
            node.change(|state| state.is_power_failing = false);
            node.cut_power();
        }
        let take_down = |node: &Machine| world.nodes.take_down(*node, Shutdown::PowerLoss);
        let outages = join_all(nodes.iter().map(take_down)).await;
        if nodes.len() == world.plan.nodes().len() {
            world.count_blackout();
        }

        world.sleep_during_faults(duration).await;
        for outage in shuffled(outages) {
            drop(outage);
            world.sleep_during_faults(millis(0..=choose(&[10, 1_500]))).await;
        }
    }

    /// Fails the syncs of a node for a moment. The node then runs on with a disk that seems to
    /// work, until its machine or all machines lose their power.
    pub(super) async fn fail_syncs(&self, node: Machine, duration: Duration) {
        let _disturbance = self.world.disturbances.begin(node, Impact::Severe);
        node.change(|state| state.fails_syncs = true);
        self.wait_until(SYNC_TIMEOUT, || node.has_failed_sync()).await;
        self.world.sleep_during_faults(millis(0..=choose(&[0, 0, 500]))).await;
        node.change(|state| state.fails_syncs = false);

        self.world.sleep_during_faults(duration).await;
        if chance(50) {
            self.black_out(node, millis(0..=500)).await;
        }
        if node.has_failed_sync() {
            self.restart(node, Shutdown::PowerLoss, millis(0..=500)).await;
        }
    }

    async fn wait_until(&self, limit: Duration, condition: impl Fn() -> bool) {
        let deadline = Instant::now() + limit;
        while !condition() && Instant::now() < deadline && !self.world.has_reached(Phase::Recovery)
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}
