//! Public paths and methods of earlier releases, as re-exports and delegates. The broker itself
//! does not use them.

use std::sync::Arc;

use tokio::time::Instant;

use crate::broker::api::node::Node;
use crate::broker::drivers::quorum::{BrokerHeartbeat, HeartbeatReply};
use crate::broker::drivers::txn::InTxn;
use crate::broker::error::{ControlError, PartitionsError, Unavailable};
use crate::broker::net::connection::{self, transport::Transport};
use crate::broker::server::wiring;
use crate::broker::state::producer_ids::ProducerIds;
use crate::broker::state::tls::Tls;
use crate::broker::storage::partition::Partition;
use crate::broker::telemetry::notices::Notices;
use crate::broker::telemetry::requests::RequestMetrics;
use crate::controller::{self, ClusterImage, Command, IsrChange};
use crate::group::{self, Event, GroupError, Groups, Ticket};
use crate::host::net::TcpStream;
use crate::log::{EndTxn, TxnProof};
use crate::replica::Assignment;
use crate::txn::{self, Transactions, TxnRequest};
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, ProducerId, Tick, TopicId, TopicPartition, TransactionalId,
    WallMs,
};
use crate::wire::api::Api;
use crate::wire::api::k27_write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use crate::wire::error::ErrorCode;
use crate::wire::records::ProducerStamp;

#[doc(hidden)]
#[deprecated = "renamed"]
pub use crate::broker::state::metadata::MetadataSnapshot as Seen;
#[doc(hidden)]
#[deprecated = "renamed"]
pub use crate::broker::storage::partition::{
    FetchResult as ReadGot, FetchingFollower as Copying, PartitionOffsets as Marks,
    ReadParams as ReadAsk, ReadPhase as Look,
};

/// The parts of a running node.
pub mod node {
    pub use crate::broker::api::node::Node;
}

/// Connections to the other nodes of the cluster.
pub mod peers {
    pub use crate::broker::config::address_text;
    pub use crate::broker::state::peers::{Faults, IncomingPeer, Peers, Reachability};
    #[doc(hidden)]
    #[deprecated = "renamed"]
    pub use crate::broker::state::peers::{IncomingPeer as Calling, Reachability as Reach};
}

impl Node {
    /// Updates this node's partitions and quotas to match `image`. Blocks.
    pub fn follow(&self, image: &ClusterImage) -> Result<(), PartitionsError> {
        wiring::publisher(self).follow(image)
    }

    /// Runs a controller command, and returns once its result is committed and visible on this
    /// node.
    pub async fn control(
        self: &Arc<Self>,
        command: Command,
    ) -> Result<controller::Reply, ControlError> {
        self.controller_client.control(command).await
    }

    /// Creates the topics that do not exist yet, with default configs.
    pub async fn create_on_demand(
        self: &Arc<Self>,
        names: &[&str],
    ) -> Result<controller::Reply, ControlError> {
        self.controller_client.create_on_demand(names).await
    }

    /// Sends one heartbeat to the controller.
    pub async fn beat(
        self: &Arc<Self>,
        beat: BrokerHeartbeat,
    ) -> Result<HeartbeatReply, ControlError> {
        self.controller_client.send_heartbeat(beat).await
    }

    /// Whether this node's metadata is no older than the broker session timeout plus one heartbeat
    /// interval.
    pub fn is_up_to_date(&self) -> bool {
        self.controller_client.is_up_to_date()
    }

    /// Whether this node has applied all metadata committed before `moment`.
    pub fn knows_all_before(&self, moment: Instant) -> bool {
        self.controller_client.knows_all_before(moment)
    }

    /// The epoch of this broker's registration, once it is registered.
    pub fn broker_epoch(&self) -> Option<BrokerEpoch> {
        self.controller_client.broker_epoch()
    }

    /// The leader of the metadata quorum, if known.
    pub fn controller(&self) -> Option<BrokerId> {
        self.controller_client.controller_id()
    }

    /// Sends ISR changes to the controller.
    pub async fn alter_partitions(
        self: &Arc<Self>,
        changes: Vec<IsrChange>,
    ) -> Result<Vec<controller::IsrChangeResult>, ControlError> {
        self.controller_client.alter_partitions(changes).await
    }

    /// Sends an event to a group's coordinator on this node and waits for the reply.
    pub async fn ask_group(
        self: &Arc<Self>,
        group: &str,
        event: impl FnOnce(Ticket) -> Event,
    ) -> Result<group::Reply, Unavailable> {
        self.group_service.submit(group, event).await
    }

    /// Like [`Node::ask_group`], for offsets committed in a transaction.
    pub async fn ask_group_in_transaction(
        self: &Arc<Self>,
        group: &str,
        producer: (ProducerStamp, TxnProof),
        event: impl FnOnce(Ticket) -> Event,
    ) -> Result<group::Reply, Unavailable> {
        self.group_service.submit_in_transaction(group, producer, event).await
    }

    /// Writes a transaction marker to a partition of `__consumer_offsets`.
    pub async fn end_offsets_transaction(
        self: Arc<Self>,
        partition: Arc<Partition>,
        leader_epoch: Option<LeaderEpoch>,
        end: EndTxn,
    ) -> Result<Result<(), GroupError>, Unavailable> {
        self.group_service.clone().end_offsets_transaction(partition, leader_epoch, end).await
    }

    /// Reads the state of the coordinator that owns `group`.
    pub async fn read_group<R>(
        self: &Arc<Self>,
        group: &str,
        read: impl FnOnce(&Groups) -> R,
    ) -> Result<R, Unavailable> {
        self.group_service.read_group(group, read).await
    }

    /// Reads the state of every group coordinator on this node.
    pub async fn read_groups<R>(
        self: &Arc<Self>,
        read: impl FnMut(&Groups) -> R,
    ) -> Result<Vec<R>, Unavailable> {
        self.group_service.read_groups(read).await
    }

    /// Like [`Node::read_groups`], but yields `None` for a coordinator that is still loading.
    pub fn read_loaded_groups<R>(
        self: &Arc<Self>,
        read: impl FnMut(&Groups) -> R,
    ) -> Vec<Option<R>> {
        self.group_service.read_loaded_groups(read)
    }

    /// The partition of `__consumer_offsets` that stores `group`, if this node leads it.
    pub fn partition_of_group(&self, group: &str) -> Result<Arc<Partition>, Unavailable> {
        self.group_service.partition_of_group(group)
    }

    /// Adds partitions to a transaction, or verifies that they are in it. Returns one result per
    /// partition.
    pub async fn in_txn(
        self: &Arc<Self>,
        requested: InTxn,
        transactional_id: &str,
        producer_id: i64,
        producer_epoch: i16,
        partitions: &[(TopicPartition, TopicId)],
    ) -> Vec<Result<(), ErrorCode>> {
        self.txn_service
            .add_or_verify(requested, transactional_id, producer_id, producer_epoch, partitions)
            .await
    }

    /// Sends a request to a transaction's coordinator on this node and waits for the reply.
    pub async fn ask_transaction(
        self: &Arc<Self>,
        id: &TransactionalId,
        ask: TxnRequest,
    ) -> Result<txn::Reply, Unavailable> {
        self.txn_service.submit(id, ask).await
    }

    /// Reads the state of the coordinator that owns the transactional id.
    pub async fn read_transaction<R>(
        self: &Arc<Self>,
        id: &str,
        read: impl FnOnce(&Transactions) -> R,
    ) -> Result<R, Unavailable> {
        self.txn_service.read_transaction(id, read).await
    }

    /// Reads the state of every transaction coordinator on this node.
    pub async fn read_transactions(
        self: &Arc<Self>,
        read: impl FnMut(&Transactions),
    ) -> Result<(), Unavailable> {
        self.txn_service.read_transactions(read).await
    }

    /// Verifies that a transaction may write to partitions that this node leads (KIP-890).
    pub async fn prove_transaction(
        self: &Arc<Self>,
        requested: InTxn,
        transactional_id: &str,
        by: ProducerStamp,
        partitions: &[(Arc<Partition>, i32)],
    ) -> Vec<Result<TxnProof, ErrorCode>> {
        self.txn_service.verify_transaction(requested, transactional_id, by, partitions).await
    }

    /// Writes transaction markers to partitions that this node leads, and waits until they are
    /// committed.
    pub async fn write_txn_markers(
        self: &Arc<Self>,
        request: WriteTxnMarkersRequest,
    ) -> WriteTxnMarkersResponse {
        self.txn_service.write_txn_markers(request).await
    }
}

impl Partition {
    /// Calls [`Partition::assigned`] and returns `false`. A stale replica is detected when it
    /// fetches.
    pub fn assigned_as_newcomer(&self, tick: Tick, _now: WallMs, assignment: Assignment) -> bool {
        self.assigned(tick, assignment);
        false
    }
}

impl RequestMetrics {
    /// Counts the bytes of a request frame, and returns its arrival time.
    pub fn asked(&self, frame: &[u8]) -> Instant {
        if let Some(api) =
            frame.first_chunk().and_then(|key| Api::try_from(i16::from_be_bytes(*key)).ok())
        {
            self.received(api, frame.len());
        }
        Instant::now()
    }
}

impl Tls {
    /// Performs the TLS handshake with a client. Returns `None` if it fails or times out.
    pub async fn admit(&self, socket: Arc<TcpStream>, notices: &Notices) -> Option<Transport> {
        connection::handshake(self, socket, notices).await
    }
}

impl ProducerIds {
    /// Returns a producer id that has never been assigned.
    pub async fn next(&self, node: &Arc<Node>) -> Result<ProducerId, ControlError> {
        node.controller_client.next_producer_id(self).await
    }
}
