//! The driver of the transaction coordinators. Executes what the core of `txn/` asks for; must never decide what a producer may do.
//! Markers are written without a coordinator's lock.

mod asking;
mod coordinator;
mod gathered;
mod send_markers;
mod verify;
mod write_markers;

use std::sync::Arc;
use std::time::Duration;

use crate::client::peer::Lane;
use crate::config::BrokerConfig;
use crate::txn::{Ask, Event, Now, Reply, Transactions, TxnRules};
use crate::types::{BrokerId, Clock as _, Tick, TransactionalId};
use crate::wire::api::Request;
use crate::wire::api::k24_add_partitions_to_txn::{RequestTransaction, ResponseResultsByTransaction};
use crate::wire::api::k27_write_txn_markers::{RequestMarker, ResponseMarker};

use super::coordinators::{Coordinators, Unavailable};
use super::node::Node;
use coordinator::OfTransactions;
use gathered::Gathered;

pub use asking::{InTxn, partitions_of, producer_of};

/// Kafka's name of the topic that holds transactional ids.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// How long another node may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The transaction coordinators of one node, and what it tells and asks other nodes.
#[derive(Default)]
pub struct TxnCoordinators {
    pub(super) coordinators: Coordinators<OfTransactions>,
    /// Markers for partitions that other nodes lead.
    markers: Gathered<RequestMarker, Option<ResponseMarker>>,
    /// Partitions that are led here, of transactions that other nodes coordinate.
    joining: Gathered<RequestTransaction, Option<ResponseResultsByTransaction>>,
}

impl Node {
    /// Puts a request about a transactional id to its coordinator, if that is here, and waits for the reply.
    pub async fn ask_transaction(self: &Arc<Self>, id: &TransactionalId, ask: Ask) -> Result<Reply, Unavailable> {
        let coordinator = self.transactions.coordinators.of_key(self, id)?;
        coordinator.loaded().await?;
        coordinator.ask(self, id.clone(), ask)?.reply().await
    }

    /// Looks at the transactional ids of the coordinator that has `id`, if that is here.
    pub async fn read_transaction<R>(self: &Arc<Self>, id: &str, read: impl FnOnce(&Transactions) -> R) -> Result<R, Unavailable> {
        let coordinator = self.transactions.coordinators.of_key(self, id)?;
        coordinator.loaded().await?;
        Ok(read(&coordinator.lock()?.core))
    }

    /// Looks at all transactional ids that this node coordinates, partition by partition.
    pub async fn read_transactions(self: &Arc<Self>, mut read: impl FnMut(&Transactions)) -> Result<(), Unavailable> {
        for coordinator in self.transactions.coordinators.here(self) {
            coordinator.read(&mut read).await?;
        }
        Ok(())
    }

    /// Asks another node about what it leads. `None` without an answer in time, and as soon as that node is fenced: others lead by then.
    async fn ask_leader<R: Request>(&self, to: BrokerId, lane: Lane, version: i16, request: &R) -> Option<R::Response> {
        let mut seen = self.metadata.watch();
        tokio::select! {
            answer = tokio::time::timeout(ANSWER_MAX, self.peers.call(to, lane, version, request)) => answer.ok()?.ok(),
            _ = seen.wait_for(|seen| seen.image.broker(to).is_none_or(|broker| broker.fenced)) => None,
        }
    }

    /// The node that coordinates a transactional id, as far as this one knows.
    fn transaction_leader(&self, id: &str) -> Option<BrokerId> {
        self.leader_of_key(TRANSACTIONS_TOPIC, id)
    }
}

/// Lets time pass for all transactions of a node, until it is dropped. At first it loads what the node left behind when it stopped: ends that
/// were decided have to be told, without anybody asking for it.
pub async fn run(node: Arc<Node>) {
    let coordinators = &node.transactions.coordinators;
    coordinators.here(&node);
    let later = |every: u64| node.clock.tick().plus_ms(every.max(1));
    let mut look_for_overdue = later(node.settings().transaction_abort_check_ms);
    let mut look_for_unused = later(node.settings().transactional_id_check_ms);
    loop {
        coordinators.rest(&node, look_for_overdue.min(look_for_unused)).await;
        let tick = node.clock.tick();
        let due = |at: Tick, event: Event| (at <= tick).then_some(event);
        let looks = [due(look_for_overdue, Event::AbortOverdue), due(look_for_unused, Event::ForgetUnused)];
        for coordinator in coordinators.all() {
            if coordinator.next_deadline().is_some_and(|at| at <= tick) {
                coordinator.drive(&node, Event::TimePassed);
            }
            looks.iter().flatten().for_each(|look| coordinator.drive(&node, look.clone()));
        }
        if look_for_overdue <= tick {
            look_for_overdue = later(node.settings().transaction_abort_check_ms);
        }
        if look_for_unused <= tick {
            look_for_unused = later(node.settings().transactional_id_check_ms);
        }
    }
}

fn now(node: &Node) -> Now {
    Now { tick: node.clock.tick(), wall: node.clock.wall() }
}

/// What an operator has set for transactions.
fn rules(config: &BrokerConfig) -> TxnRules {
    TxnRules {
        timeout_ms_max: config.transaction_timeout_ms_max,
        id_expiration_ms: config.transactional_id_expiration_ms,
        ..TxnRules::default()
    }
}
