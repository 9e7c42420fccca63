//! [`Node`]: the handles that request handlers use. Lower layers never see it.

use std::sync::{Arc, Mutex};

use crate::broker::config::ServerConfig;
use crate::broker::controller::ClusterImage;
use crate::broker::drivers::groups::{GroupCoordinators, GroupService};
use crate::broker::drivers::quorum::{ControllerClient, Elections, QuorumHandle};
use crate::broker::drivers::share::ShareService;
use crate::broker::drivers::txn::{TxnCoordinators, TxnService};
use crate::broker::log::DataDir;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::pool::BlockingPool;
use crate::broker::runtime::tasks::Tasks;
use crate::broker::state::fetch_history::FetchHistory;
use crate::broker::state::fetch_sessions::FetchSessions;
use crate::broker::state::interceptor::Interceptor;
use crate::broker::state::listener::Listener;
use crate::broker::state::metadata::Metadata;
use crate::broker::state::peers::Peers;
use crate::broker::state::producer_ids::ProducerIds;
use crate::broker::state::quotas::Quotas;
use crate::broker::state::request_memory::RequestMemory;
use crate::broker::storage::disk::Disk;
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partition::Partition;
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::requests::RequestMetrics;
use crate::config::BrokerConfig;
use crate::security::Authorizer;
use crate::types::{BrokerId, Clock, SystemClock, TopicPartition};

/// The parts of a running node. Request handlers reach it through
/// `Context::node`.
pub struct Node {
    /// The configuration that the node was started with.
    pub config: ServerConfig,
    /// The node's clock.
    pub clock: SystemClock,
    /// The data directory, locked while the node is alive.
    pub data_dir: Arc<DataDir>,
    /// The health of the disk.
    pub disk: Disk,
    /// This node's view of the cluster metadata.
    pub metadata: Metadata,
    /// This node's member of the metadata quorum.
    pub quorum: QuorumHandle,
    /// The partitions that have a replica on this node.
    pub partitions: Partitions,
    /// The group coordinators.
    pub groups: GroupCoordinators,
    /// The transaction coordinators.
    pub transactions: TxnCoordinators,
    /// The producer ids that this node may assign.
    pub producer_ids: Arc<ProducerIds>,
    /// Client quota usage.
    pub quotas: Arc<Quotas>,
    /// The client listeners. There is at least one.
    pub listeners: Vec<Arc<Listener>>,
    /// The ACL authorizer. Without one, every operation is allowed.
    pub authorizer: Option<Authorizer>,
    /// Connections to the other nodes.
    pub peers: Arc<Peers>,
    /// Request metrics, if the node has an HTTP listener.
    pub request_metrics: Option<RequestMetrics>,
    /// Connections and background tasks.
    pub tasks: Tasks,
    /// Sends commands to the active controller.
    pub controller_client: ControllerClient,
    /// Routes requests to the transaction coordinators.
    pub txn_service: Arc<TxnService>,
    pub(crate) group_service: Arc<GroupService>,
    pub(crate) share_service: Arc<ShareService>,
    /// Flushes that requests wait for.
    pub(crate) flushes: Flushes,
    pub(crate) pools: RequestPools,
    /// The budget of `queued.max.request.bytes`.
    pub(crate) request_memory: RequestMemory,
    pub(crate) sessions: Mutex<FetchSessions>,
    /// The request faults and traces of a local cluster.
    pub(crate) interceptor: Arc<Interceptor>,
    /// What consumers have fetched, on a local cluster.
    pub(crate) fetch_history: Option<FetchHistory>,
}

/// Thread pools for slow request work. Each kind has its own queue, so that it cannot delay the
/// others.
pub struct RequestPools {
    /// Decompresses large batches and matches regular expressions.
    pub cpu: BlockingPool,
    /// Validates the batches that remain when a request has used its time budget.
    pub overflow: BlockingPool,
    /// Looks up offsets by timestamp.
    pub lookups: BlockingPool,
    /// Verifies passwords.
    pub passwords: BlockingPool,
}

impl Node {
    pub(crate) fn elections(&self) -> Elections {
        Elections {
            controller: self.controller_client.clone(),
            partitions: self.partitions.clone(),
        }
    }

    /// This node's id.
    pub fn id(&self) -> BrokerId {
        self.config.node_id
    }

    /// The node's clock.
    pub fn clock(&self) -> &dyn Clock {
        &self.clock
    }

    /// The current cluster metadata.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.metadata.image()
    }

    /// The effective broker config, including dynamic overrides.
    pub fn settings(&self) -> Arc<BrokerConfig> {
        self.metadata.config()
    }

    /// The partition, if this node has a replica of it.
    pub fn partition(&self, tp: &TopicPartition) -> Option<Arc<Partition>> {
        self.partitions.table().topic(tp.topic.as_str())?.partition(tp.partition.get()).cloned()
    }

    /// Calls `action` with the fetch session cache locked.
    pub fn with_fetch_sessions<R>(&self, action: impl FnOnce(&mut FetchSessions) -> R) -> R {
        action(&mut self.sessions.locked())
    }
}
