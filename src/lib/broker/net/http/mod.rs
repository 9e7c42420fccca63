//! The HTTP endpoints: `/metrics` for Prometheus, `/healthz` for liveness and `/readyz` for
//! readiness.

mod metrics;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::BoxFuture;

use crate::broker::api::node::Node;
use crate::broker::controller::{Broker, ClusterImage};
use crate::broker::log::{Log, RepairStage};
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::broker::storage::disk::DiskState;
use crate::broker::storage::partition::PartitionSet;
use crate::net::monitor::{self, Monitored, Page};
use crate::os::Acceptor;

struct Endpoints {
    node: Arc<Node>,
    /// Set once the node has been in all its ISRs. Falling behind later does not make it unready.
    has_caught_up: AtomicBool,
}

/// Serves HTTP until dropped.
pub async fn serve(listener: Acceptor, node: Arc<Node>) {
    let endpoints = Endpoints { node, has_caught_up: AtomicBool::new(false) };
    monitor::serve(listener, Arc::new(endpoints)).await;
}

impl Monitored for Endpoints {
    fn checks(&self) -> &'static [&'static str] {
        &["/healthz", "/readyz"]
    }

    fn check(&self, path: &str) -> Option<String> {
        if path == "/readyz" { self.unready_reason().map(str::to_owned) } else { None }
    }

    fn metrics(&self) -> BoxFuture<'_, Option<Page>> {
        // The page has lines for every partition, so building it would stall a worker thread.
        let node = Arc::clone(&self.node);
        Box::pin(spawn_blocking_isolated("a metrics scrape", move || metrics::page(&node)))
    }

    fn supervise(&self, task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        Box::pin(self.node.tasks.supervisor().clone().connection(task))
    }
}

impl Endpoints {
    /// Why clients should use another node, or why a rolling restart should wait.
    fn unready_reason(&self) -> Option<&'static str> {
        let node = &self.node;
        if !node
            .request_metrics
            .as_ref()
            .is_some_and(|request_metrics| request_metrics.has_joined.load(Ordering::Relaxed))
        {
            return Some("the node has not joined its cluster yet");
        }
        let image = node.image();
        match node.disk.state() {
            DiskState::Full => Some("the disk is full"),
            DiskState::Unwritable => Some("the data directory is not writable"),
            DiskState::Failing => Some("the disk failed"),
            _ if node.quorum.is_isolated() => {
                Some("the node is isolated from the controller, or cannot apply metadata")
            }
            _ if !image.broker(node.id()).is_some_and(Broker::is_active) => {
                Some("the node is fenced or shutting down")
            }
            _ if self.is_repairing() => Some("the node is repairing a damaged replica"),
            DiskState::Good | DiskState::Faltering => (!self.has_caught_up(&image))
                .then_some("the node has not caught up with all its partitions yet"),
        }
    }

    /// Damage that no replica can repair does not count: taking the node out of service would only
    /// hide its intact records.
    fn is_repairing(&self) -> bool {
        let faults = self.node.partitions.faults();
        let activity = self.node.partitions.activity();
        // The counters spare a healthy node the partition locks, which a hanging disk may hold.
        faults.damaged_files.load(Ordering::Relaxed) > faults.repaired_files.load(Ordering::Relaxed)
            && activity.members(PartitionSet::Active).iter().any(|partition| {
                matches!(
                    partition.with_log(Log::repair_stage).flatten(),
                    Some(RepairStage::Fetching | RepairStage::Waiting)
                )
            })
    }

    /// Whether the node is, or has been, in the ISR of all its partitions that have a leader.
    /// Replicas being added do not count.
    fn has_caught_up(&self, image: &ClusterImage) -> bool {
        let mut led = image
            .topics()
            .flat_map(|topic| &topic.partitions)
            .filter(|partition| partition.leader.is_some());
        if !self.has_caught_up.load(Ordering::Relaxed)
            && !led.any(|partition| partition.misses(self.node.id()))
        {
            self.has_caught_up.store(true, Ordering::Relaxed);
        }
        self.has_caught_up.load(Ordering::Relaxed)
    }
}
