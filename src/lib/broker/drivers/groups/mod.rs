//! Runs the group coordinators of this node. The protocol rules are in [`crate::broker::coordinator::group`].

mod coordinator;
mod replay;
mod share;
mod view;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::broker::coordinator::group::{
    Assignor, EndTransaction, Event, GroupCoordinatorConfig, GroupError, Groups, MigrationPolicy,
    Now, Reply, Ticket,
};
use crate::broker::error::Unavailable;
use crate::broker::log::{EndTxn, TxnProof};
use crate::broker::storage::OFFSETS_TOPIC;
use crate::broker::storage::partition::Partition;
use crate::config::BrokerConfig;
use crate::protocol::records::ProducerStamp;
use crate::security::Authorizer;
use crate::types::{Clock as _, LeaderEpoch, TopicId, TopicName};

use super::coordinators::{CoordinatorRuntime, Coordinators};
use super::quorum::ControllerClient;
use coordinator::{Sweep, TxnContext};

/// How often the coordinators check for clients that disconnected while their requests were
/// pending.
const DISCONNECT_CHECK_MS: u64 = 5_000;

/// The group coordinators of one node, and their shared view of the cluster.
#[derive(Clone, Default)]
pub struct GroupCoordinators {
    pub(crate) coordinators: Arc<Coordinators<GroupService>>,
    view: Arc<view::ViewCache>,
}

/// Routes requests to the group coordinators of this node and runs their timers.
pub struct GroupService {
    pub runtime: CoordinatorRuntime,
    pub controller: ControllerClient,
    pub authorizer: Option<Authorizer>,
    pub groups: GroupCoordinators,
    pub share_configs: share::ShareConfigs,
}

impl GroupService {
    /// Submits a request to a group's coordinator and waits for the reply.
    pub async fn submit(
        self: &Arc<Self>,
        group: &str,
        event: impl FnOnce(Ticket) -> Event,
    ) -> Result<Reply, Unavailable> {
        let coordinator = self.groups.coordinators.for_key(self, group)?;
        coordinator.submit(self, TxnContext::None, event).await
    }

    /// Like [`GroupService::submit`], for offsets that take effect when a producer's transaction
    /// commits.
    pub async fn submit_in_transaction(
        self: &Arc<Self>,
        group: &str,
        (producer, proof): (ProducerStamp, TxnProof),
        event: impl FnOnce(Ticket) -> Event,
    ) -> Result<Reply, Unavailable> {
        let coordinator = self.groups.coordinators.for_key(self, group)?;
        coordinator.submit(self, TxnContext::Transaction(producer, proof), event).await
    }

    /// Writes a transaction marker to a partition of `__consumer_offsets`, and waits until it is
    /// committed. The transaction's pending offsets are then applied or discarded. Fails if
    /// `leader_epoch` is set and is not current.
    pub async fn end_offsets_transaction(
        self: Arc<Self>,
        partition: Arc<Partition>,
        leader_epoch: Option<LeaderEpoch>,
        end: EndTxn,
    ) -> Result<Result<(), GroupError>, Unavailable> {
        let coordinator = self.groups.coordinators.for_partition(&self, &partition)?;
        if leader_epoch.is_some_and(|expected| expected != coordinator.log.leader_epoch()) {
            return Err(Unavailable::NotCoordinator);
        }
        let event = EndTransaction { producer_id: end.producer_id, commits: end.commits };
        let event = |ticket| Event::EndTransaction(ticket, event);
        match coordinator.submit(&self, TxnContext::End(end), event).await? {
            Reply::EndTransaction(ended) => Ok(ended),
            other => unreachable!("unexpected reply to EndTransaction: {other:?}"),
        }
    }

    /// Reads the state of the coordinator that owns `group`.
    pub async fn read_group<R>(
        self: &Arc<Self>,
        group: &str,
        read: impl FnOnce(&Groups) -> R,
    ) -> Result<R, Unavailable> {
        let coordinator = self.groups.coordinators.for_key(self, group)?;
        coordinator.loaded().await?;
        Ok(read(&coordinator.lock()?.core.groups))
    }

    /// Reads the state of every group coordinator on this node, or `None` if it has not loaded.
    /// Loading can take indefinitely long while a partition lacks replicas.
    pub fn read_loaded_groups<R>(
        self: &Arc<Self>,
        mut read: impl FnMut(&Groups) -> R,
    ) -> Vec<Option<R>> {
        let mut found = Vec::new();
        for coordinator in &self.groups.coordinators.ensure_all(self) {
            match coordinator.lock() {
                Ok(state) => found.push(Some(read(&state.core.groups))),
                Err(_) => found.push(None),
            }
        }
        found
    }

    /// Returns the partition of `__consumer_offsets` that stores `group`, if this node leads it.
    pub fn partition_of_group(&self, group: &str) -> Result<Arc<Partition>, Unavailable> {
        self.runtime.local_partition(OFFSETS_TOPIC, group)
    }

    fn now(&self) -> Now {
        Now { tick: self.runtime.clock.tick(), wall: self.runtime.clock.wall() }
    }

    /// Runs the timers of all coordinators until dropped. Loads the coordinators first, so that
    /// sessions and offsets expire even if no request arrives.
    pub async fn run(self: Arc<Self>) {
        let coordinators = &self.groups.coordinators;
        coordinators.ensure_all(&self);
        let later = || {
            self.runtime
                .clock
                .tick()
                .plus_ms(self.runtime.metadata.config().offsets_retention_check_ms.max(1))
        };
        let mut expire_offsets_at = later();
        let mut check_disconnects_at = self.runtime.clock.tick();
        loop {
            coordinators
                .wait_for_deadline(&self, expire_offsets_at.min(check_disconnects_at))
                .await;
            let deleted = self.runtime.partitions.take_gone();
            if !deleted.is_empty() {
                self.runtime.tasks.spawn(self.clone().delete_offsets_of(deleted));
            }

            let now = self.runtime.clock.tick();
            for coordinator in coordinators.all() {
                coordinator.update_clock(&self);
                if coordinator.next_deadline().is_some_and(|at| at <= now) {
                    coordinator.drive(&self, Event::TimePassed);
                    coordinator.expire_share_members(&self);
                }
                if now >= expire_offsets_at {
                    if self.runtime.partitions.faults().clocks.is_trusted() {
                        coordinator.drive(&self, Event::ExpireOffsets);
                    }
                    coordinator.sweep(&self, Sweep::Always);
                    tokio::task::yield_now().await;
                }
                if now >= check_disconnects_at {
                    coordinator.check_disconnected(&self);
                    coordinator.sweep(&self, Sweep::IfNeeded);
                }
            }

            if now >= check_disconnects_at {
                check_disconnects_at = now.plus_ms(DISCONNECT_CHECK_MS);
            }
            if now >= expire_offsets_at {
                expire_offsets_at = later();
            }
        }
    }

    /// Removes the committed offsets for deleted topics, in the groups that this node coordinates.
    async fn delete_offsets_of(self: Arc<Self>, topics: Vec<(TopicName, TopicId)>) {
        let ids: BTreeSet<TopicId> = topics.iter().map(|(_, id)| *id).collect();
        for coordinator in self.groups.coordinators.ensure_all(&self) {
            if coordinator.loaded().await.is_ok() {
                coordinator.drive(&self, Event::TopicsGone(topics.clone()));
                if let Ok(mut state) = coordinator.lock() {
                    coordinator
                        .delete_share_topics(&self, &mut state.core, &|id| ids.contains(&id));
                }
                // Each coordinator may have written tens of thousands of tombstones.
                tokio::task::yield_now().await;
            }
        }
    }
}

/// Extracts the group coordinator's config from the broker config.
fn group_config(config: &BrokerConfig) -> GroupCoordinatorConfig {
    let positive = |ms: i32| u64::try_from(ms).unwrap_or_default();
    GroupCoordinatorConfig {
        session_timeout_ms_min: positive(config.group_session_ms_min),
        session_timeout_ms_max: positive(config.group_session_ms_max),
        initial_rebalance_delay_ms: config.group_initial_rebalance_delay_ms,
        members_max: config.group_members_max,
        new_member_join_timeout_ms: GroupCoordinatorConfig::default().new_member_join_timeout_ms,
        consumers_max: config.group_consumer.members_max,
        streams_members_max: config.group_streams_members_max,
        assignors: config
            .group_consumer
            .assignors
            .iter()
            .filter_map(|name| Assignor::of(name))
            .collect(),
        migration: MigrationPolicy {
            upgrades: matches!(
                &*config.group_consumer.migration_policy,
                "bidirectional" | "upgrade"
            ),
            downgrades: matches!(
                &*config.group_consumer.migration_policy,
                "bidirectional" | "downgrade"
            ),
        },
        offset_metadata_len_max: config.offset_metadata_max,
        offsets_retention_ms: u64::try_from(config.offsets_retention_ms).unwrap_or_default(),
    }
}
