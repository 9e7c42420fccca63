//! Sends the ISR changes that this node's leaders propose to the controller, and periodically
//! checks follower lag.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::Instant;

use crate::broker::partition::isr_response_of;
use crate::broker::replica::IsrResponse;
use crate::broker::runtime::supervisor::joined;
use crate::broker::storage::isr_proposals::IsrProposal;
use crate::broker::storage::partition::PartitionSet;
use crate::host::{self, JoinSet};
use crate::types::{BrokerId, Clock as _};

use super::Replicator;

/// The shortest time between two checks of the active partitions.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// The longest time between checks while a peer is dead.
const DEAD_PEER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The number of checks per `replica.lag.time.max.ms`, because a follower can start to lag at any
/// time.
const CHECKS_PER_LAG: u64 = 4;

impl Replicator {
    /// Sends ISR proposals to the controller and checks follower lag, until dropped.
    pub(super) async fn maintain_isrs(self: Arc<Self>) {
        let proposals = Arc::clone(&self.partitions.replication().proposals);
        let interval = Duration::from_millis(
            (self.metadata.config().replica_lag_ms_max / CHECKS_PER_LAG).max(1),
        )
        .max(CHECK_INTERVAL_MIN);
        let mut reachability = self.peers.watch_reachability();
        let mut dead = BTreeSet::new();
        let mut check_at = Instant::now() + interval;
        let mut requests = JoinSet::new();
        loop {
            host::select! {
                // Each batch gets its own task. A request can take long without a controller, and
                // must not delay other partitions.
                batch = proposals.take() => {
                    requests.spawn(Arc::clone(&self).propose(batch).boxed());
                }
                Some(told) = requests.join_next() => {
                    if !matches!(joined(told), Some(BatchOutcome::Settled)) {
                        check_at = check_at.min(Instant::now() + CHECK_INTERVAL_MIN);
                    }
                }
                Ok(()) = reachability.changed() => {
                    let now_dead = reachability.borrow_and_update().dead.clone();
                    let before = std::mem::replace(&mut dead, now_dead);
                    // This activates the idle partitions that have the dead node as a follower.
                    for id in dead.difference(&before) {
                        let tick = self.clock.tick();
                        for partition in self.partitions.table().partitions() {
                            partition.handle_broker_exit(tick, *id);
                        }
                    }
                    check_at = self.check_lag(interval, &dead);
                }
                () = tokio::time::sleep_until(check_at) => {
                    check_at = self.check_lag(interval, &dead);
                }
            }
        }
    }

    /// Fires the timers of the active partitions and returns the time of the next check. The dead
    /// nodes are reported every time, because a partition may have just become the leader, or have
    /// served a fetch that a dead node sent earlier.
    fn check_lag(&self, interval: Duration, dead: &BTreeSet<BrokerId>) -> Instant {
        let tick = self.clock.tick();
        let interval =
            if dead.is_empty() { interval } else { interval.min(DEAD_PEER_CHECK_INTERVAL) };
        let mut next = None;
        for partition in self.partitions.activity().members(PartitionSet::Active) {
            for id in dead {
                partition.handle_broker_exit(tick, *id);
            }
            let deadline = partition.handle_timeout(tick);
            next = [next, deadline].into_iter().flatten().min();
        }

        let delay = next.map_or(interval, |at| Duration::from_millis(at.ms_since(tick)));
        Instant::now() + delay.clamp(CHECK_INTERVAL_MIN, interval.max(CHECK_INTERVAL_MIN))
    }

    /// Sends proposals to the controller, and passes each result to its partition.
    async fn propose(self: Arc<Self>, batch: Vec<IsrProposal>) -> BatchOutcome {
        let image = self.metadata.image();
        let changes = batch.iter().map(|proposal| proposal.to_change(&image));
        let results = self.controller.alter_partitions(changes.collect()).await.ok();
        let mut by_partition: BTreeMap<_, _> = results
            .into_iter()
            .flatten()
            .map(|result| ((result.topic, result.index), result.outcome))
            .collect();
        let table = self.partitions.table();
        let tick = self.clock.tick();
        let mut status = BatchOutcome::Settled;
        for IsrProposal { topic, index, leader_epoch, partition_epoch, .. } in batch {
            let Some(partition) =
                table.topic_by_id(topic).and_then(|topic| topic.partition(index.get()))
            else {
                continue;
            };
            let result = match by_partition.remove(&(topic, index)) {
                Some(outcome) => isr_response_of(outcome, leader_epoch),
                None => IsrResponse::Unanswered,
            };
            if matches!(result, IsrResponse::Unanswered | IsrResponse::Rejected) {
                status = BatchOutcome::NeedsRetry;
            }
            partition.handle_isr_response(tick, leader_epoch, partition_epoch, result);
        }
        status
    }
}

/// The outcome of a batch of proposals.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchOutcome {
    Settled,
    /// Some proposals were rejected or got no response. Their partitions will propose again soon.
    NeedsRetry,
}
