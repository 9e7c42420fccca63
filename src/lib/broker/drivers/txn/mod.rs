//! Runs the transaction coordinators of this node, and sends and writes transaction markers. The
//! protocol rules are in [`crate::broker::coordinator::txn`].
//!
//! No coordinator lock is held while a marker is written.

mod add_partitions;
mod coordinator;
mod send_markers;
mod verify;
mod write_markers;

use std::sync::Arc;

use crate::broker::coordinator::txn::{
    Event, Now, Reply, Transactions, TxnCoordinatorConfig, TxnRequest,
};
use crate::broker::error::Unavailable;
use crate::broker::peer::PeerConnectionClass;
use crate::broker::state::peers::Peers;
use crate::broker::storage::TRANSACTIONS_TOPIC;
use crate::config::BrokerConfig;
use crate::protocol::api::Request;
use crate::protocol::api::k24_add_partitions_to_txn::{
    RequestTransaction, ResponseResultsByTransaction,
};
use crate::protocol::api::k27_write_txn_markers::{RequestMarker, ResponseMarker};
use crate::types::{BrokerId, Clock as _, Tick, TransactionalId};

use super::coordinators::request_queues::RequestQueues;
use super::coordinators::{CoordinatorRuntime, Coordinators};
use super::groups::GroupService;

pub use add_partitions::{InTxn, partitions_of, producer_of};
pub use verify::producer_error_code;

/// The transaction coordinators of one node, and its queues of transaction requests to other nodes.
#[derive(Clone, Default)]
pub struct TxnCoordinators {
    pub(crate) coordinators: Arc<Coordinators<TxnService>>,
    /// WriteTxnMarkers entries for partitions that other nodes lead.
    markers: Arc<RequestQueues<RequestMarker, Option<ResponseMarker>>>,
    /// AddPartitionsToTxn entries for transactions that other nodes coordinate.
    add_partitions: Arc<RequestQueues<RequestTransaction, Option<ResponseResultsByTransaction>>>,
}

/// Routes requests to the transaction coordinators of this node, runs their timers, and sends and
/// writes transaction markers.
pub struct TxnService {
    pub runtime: CoordinatorRuntime,
    pub peers: Arc<Peers>,
    pub group_service: Arc<GroupService>,
    pub transactions: TxnCoordinators,
}

impl TxnService {
    /// Submits a request to the coordinator of a transactional id, if it is on this node, and waits
    /// for the reply.
    pub async fn submit(
        self: &Arc<Self>,
        id: &TransactionalId,
        request: TxnRequest,
    ) -> Result<Reply, Unavailable> {
        let coordinator = self.transactions.coordinators.for_key(self, id)?;
        coordinator.loaded().await?;
        coordinator.submit(self, id.clone(), request)?.reply().await
    }

    /// Reads the state of the coordinator that owns the transactional id, if it is on this node.
    pub async fn read_transaction<R>(
        self: &Arc<Self>,
        id: &str,
        read: impl FnOnce(&Transactions) -> R,
    ) -> Result<R, Unavailable> {
        let coordinator = self.transactions.coordinators.for_key(self, id)?;
        coordinator.loaded().await?;
        Ok(read(&coordinator.lock()?.core))
    }

    /// Reads the state of every transaction coordinator on this node.
    pub async fn read_transactions(
        self: &Arc<Self>,
        mut read: impl FnMut(&Transactions),
    ) -> Result<(), Unavailable> {
        for coordinator in self.transactions.coordinators.ensure_all(self) {
            coordinator.read(&mut read).await?;
        }
        Ok(())
    }

    /// Sends a request to a partition leader or coordinator. Returns `None` on an error or timeout,
    /// and as soon as that broker is fenced.
    async fn call_broker<R: Request>(
        &self,
        to: BrokerId,
        class: PeerConnectionClass,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        self.runtime
            .metadata
            .unless_fenced(to, self.peers.call(to, class, version, request))
            .await?
            .ok()
    }

    /// Returns the coordinator of a transactional id, according to this node's metadata.
    fn transaction_leader(&self, id: &str) -> Option<BrokerId> {
        self.runtime.metadata.leader_of_key(TRANSACTIONS_TOPIC, id)
    }

    /// Runs the timers of all coordinators until dropped. Loads the coordinators first, so that
    /// prepared transactions complete even if no request arrives.
    pub async fn run(self: Arc<Self>) {
        let coordinators = &self.transactions.coordinators;
        coordinators.ensure_all(&self);
        let later = |interval_ms: u64| self.runtime.clock.tick().plus_ms(interval_ms.max(1));
        let mut abort_check_at = later(self.runtime.metadata.config().transaction_abort_check_ms);
        let mut expiry_check_at = later(self.runtime.metadata.config().transactional_id_check_ms);
        loop {
            coordinators.wait_for_deadline(&self, abort_check_at.min(expiry_check_at)).await;
            let tick = self.runtime.clock.tick();
            let is_due = |at: Tick| at <= tick;
            let aborts_overdue = is_due(abort_check_at);
            let forgets_unused =
                is_due(expiry_check_at) && self.runtime.partitions.faults().clocks.is_trusted();
            for coordinator in coordinators.all() {
                if coordinator.next_deadline().is_some_and(is_due) {
                    coordinator.drive(&self, Event::TimePassed);
                }
                if aborts_overdue {
                    coordinator.drive(&self, Event::AbortOverdue);
                }
                if forgets_unused {
                    coordinator.drive(&self, Event::ForgetUnused);
                }
            }
            if tick >= abort_check_at {
                abort_check_at = later(self.runtime.metadata.config().transaction_abort_check_ms);
            }
            if tick >= expiry_check_at {
                expiry_check_at = later(self.runtime.metadata.config().transactional_id_check_ms);
            }
        }
    }
}

fn now(service: &TxnService) -> Now {
    Now { tick: service.runtime.clock.tick(), wall: service.runtime.clock.wall() }
}

/// Extracts the transaction coordinator's config from the broker config.
fn txn_config(config: &BrokerConfig) -> TxnCoordinatorConfig {
    TxnCoordinatorConfig {
        timeout_ms_max: config.transaction_timeout_ms_max,
        id_expiration_ms: config.transactional_id_expiration_ms,
        ..TxnCoordinatorConfig::default()
    }
}
