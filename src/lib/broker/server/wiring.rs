//! Builds the parts of a node and gives each driver the handles it needs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::broker::api::authorization::authorizer_of;
use crate::broker::api::node::{Node, RequestPools};
use crate::broker::config::ServerConfig;
use crate::broker::drivers::coordinators::CoordinatorRuntime;
use crate::broker::drivers::groups::{GroupCoordinators, GroupService};
use crate::broker::drivers::maintenance::Maintenance;
use crate::broker::drivers::quorum::{
    Controller, ControllerClient, HealthCheck, Lifecycle, Publisher, QuorumHandle, QuorumParts,
    discard_if_outdated,
};
use crate::broker::drivers::replication::Replicator;
use crate::broker::drivers::share::ShareService;
use crate::broker::drivers::syncer::Syncer;
use crate::broker::drivers::txn::{TxnCoordinators, TxnService};
use crate::broker::error::StartError;
use crate::broker::log::DataDir;
use crate::broker::runtime::pool::BlockingPool;
use crate::broker::runtime::tasks::Tasks;
use crate::broker::state::fetch_history::FetchHistory;
use crate::broker::state::fetch_sessions::FetchSessions;
use crate::broker::state::interceptor::Interceptor;
use crate::broker::state::listener::Listener;
use crate::broker::state::metadata::{Metadata, random_id};
use crate::broker::state::peers::{Deadlines, PeerSecurity, Peers};
use crate::broker::state::quotas::Quotas;
use crate::broker::state::request_memory::RequestMemory;
use crate::broker::storage::disk::Disk;
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::requests::RequestMetrics;
use crate::config::{BrokerConfig, cordon};
use crate::host;
use crate::security::Windows;
use crate::types::{BrokerId, Clock as _, SystemClock, Uuid, limits};

/// Opens the data directory and the metadata log. Starts no task and opens no partition. Blocks.
pub fn open(
    mut config: ServerConfig,
    internal_address: Option<String>,
) -> Result<(Node, QuorumParts), StartError> {
    BrokerConfig::check(&config.settings)?;
    remove_invalid_cordon(&mut config);

    let listeners = Listener::read_all(&config)?;
    // The first user can exist only if some listener authenticates clients.
    let has_authentication = listeners.iter().any(|listener| listener.authenticates_clients());
    let first_user = if has_authentication { config.first_user.as_ref() } else { None };
    let authorizer = authorizer_of(&config.settings, first_user.map(|user| user.name.as_str()))?;
    let dir = Arc::new(DataDir::open(&config.data)?);
    discard_if_outdated(dir.path())
        .map_err(|error| StartError::EpochFile { path: dir.path().to_owned(), error })?;
    let metadata = Metadata::open(&config, &dir)?;
    let settings = metadata.config();
    let incarnation = random_id();
    let mut peers = Peers::new(
        config.node_id,
        incarnation,
        internal_address,
        config.cluster.as_ref().map(|cluster| cluster.secret.clone()),
    );
    peers.joined(metadata.stored_cluster_id().unwrap_or(Uuid::ZERO));
    let (quorum, parts) =
        QuorumHandle::open(&config, incarnation, settings.quorum_election_ms, dir.path())?;
    let partitions = Partitions::new(config.node_id, Arc::clone(&dir));
    let cluster_clock = Arc::clone(&partitions.faults().clocks);
    peers.clocks = Arc::clone(&cluster_clock);
    let clock = if config.cluster.is_some() {
        SystemClock::with_wall(move || cluster_clock.now())
    } else {
        SystemClock::default()
    };

    peers.deadlines = Deadlines::read(&config.settings, &settings);
    peers.security = PeerSecurity::load(&config, authorizer.as_ref(), partitions.shared_notices())
        .map_err(StartError::Tls)?;
    let mut seed = [0; 8];
    host::random::fill(&mut seed);
    let sessions = FetchSessions::new(settings.fetch_sessions_max, u64::from_le_bytes(seed));
    let peers = Arc::new(peers);
    let supervisor = partitions.faults().supervisor();
    let flushes = Flushes::new(supervisor.clone());
    let tasks = Tasks::new(supervisor.clone());
    let controller_client = ControllerClient {
        metadata: metadata.clone(),
        quorum: quorum.clone(),
        peers: peers.clone(),
    };
    let runtime = CoordinatorRuntime {
        clock: clock.clone(),
        metadata: metadata.clone(),
        partitions: partitions.clone(),
        flushes: flushes.clone(),
        tasks: tasks.clone(),
    };

    let groups = GroupCoordinators::default();
    let transactions = TxnCoordinators::default();
    let group_service = Arc::new(GroupService {
        runtime: runtime.clone(),
        controller: controller_client.clone(),
        authorizer: authorizer.clone(),
        groups: groups.clone(),
        share_configs: Default::default(),
    });
    let share_service = Arc::new(ShareService::new(group_service.clone(), peers.clone()));
    let txn_service = Arc::new(TxnService {
        runtime,
        peers: peers.clone(),
        group_service: group_service.clone(),
        transactions: transactions.clone(),
    });

    let request_bytes_max = request_bytes_max(&config, &settings);
    let fetch_history = FetchHistory::from_environment(clock.wall());

    let node = Node {
        request_metrics: config.http.is_some().then(RequestMetrics::new),
        config,
        clock,
        data_dir: dir,
        disk: Disk::default(),
        metadata,
        quorum,
        partitions,
        groups,
        transactions,
        producer_ids: Arc::default(),
        quotas: Arc::new(Quotas::new(Windows {
            count: settings.quota_windows_count,
            ms: settings.quota_window_ms,
        })),
        listeners,
        authorizer,
        peers,
        tasks,
        controller_client,
        group_service,
        share_service,
        txn_service,
        flushes,
        pools: request_pools(),
        request_memory: RequestMemory::new(request_bytes_max),
        sessions: Mutex::new(sessions),
        interceptor: Arc::new(Interceptor::from_environment()),
        fetch_history,
    };
    Ok((node, parts))
}

/// Earlier releases ignored the cordon key, so a value that names another directory must not stop
/// the node.
fn remove_invalid_cordon(config: &mut ServerConfig) {
    if let Some(value) = config.settings.get(cordon::KEY)
        && let Err(error) = cordon::check(value, &config.data)
    {
        tracing::warn!(
            target: "klog::broker", node = config.node_id.get(),
            "{error}; the broker is not cordoned"
        );
        config.settings.remove(cordon::KEY);
    }
}

/// Returns the memory budget for receiving requests: by default, an eighth of the usable memory.
fn request_bytes_max(config: &ServerConfig, settings: &BrokerConfig) -> usize {
    match settings.queued_request_bytes_max {
        Some(bytes) => bytes,
        None if config.settings.contains_key("queued.max.request.bytes") => usize::MAX,
        None => crate::os::usable_memory() / 8,
    }
}

pub fn publisher(node: &Node) -> Publisher {
    Publisher {
        clock: node.clock.clone(),
        metadata: node.metadata.clone(),
        quorum: node.quorum.clone(),
        peers: node.peers.clone(),
        partitions: node.partitions.clone(),
        quotas: node.quotas.clone(),
        producer_ids: node.producer_ids.clone(),
    }
}

pub fn controller(node: &Node) -> Controller {
    Controller {
        clock: node.clock.clone(),
        metadata: node.metadata.clone(),
        quorum: node.quorum.clone(),
        peers: node.peers.clone(),
        dir: node.data_dir.clone(),
        notices: node.partitions.shared_notices(),
        watchdog: node.partitions.watchdog().clone(),
    }
}

pub fn lifecycle(node: &Node) -> Arc<Lifecycle> {
    Arc::new(Lifecycle {
        clock: node.clock.clone(),
        metadata: node.metadata.clone(),
        quorum: node.quorum.clone(),
        controller: node.controller_client.clone(),
        peers: node.peers.clone(),
        partitions: node.partitions.clone(),
        initial_voters: initial_voters(node).into_keys().collect(),
    })
}

pub fn replicator(node: &Node) -> Arc<Replicator> {
    Arc::new(Replicator {
        clock: node.clock.clone(),
        metadata: node.metadata.clone(),
        controller: node.controller_client.clone(),
        peers: node.peers.clone(),
        partitions: node.partitions.clone(),
        flushes: node.flushes.clone(),
    })
}

pub fn maintenance(node: &Node) -> Arc<Maintenance> {
    Arc::new(Maintenance {
        clock: node.clock.clone(),
        metadata: node.metadata.clone(),
        controller: node.controller_client.clone(),
        partitions: node.partitions.clone(),
        disk: node.disk.clone(),
        supervisor: node.tasks.supervisor().clone(),
    })
}

pub fn syncer(node: &Node) -> Arc<Syncer> {
    Arc::new(Syncer {
        clock: node.clock.clone(),
        metadata: node.metadata.clone(),
        partitions: node.partitions.clone(),
        flushes: node.flushes.clone(),
        supervisor: node.tasks.supervisor().clone(),
        journal_full: Default::default(),
    })
}

pub fn health_check(node: &Node) -> HealthCheck {
    HealthCheck::new(
        node.metadata.clone(),
        node.quorum.clone(),
        node.partitions.clone(),
        node.flushes.clone(),
        node.disk.clone(),
    )
}

/// The voters named in the configuration, with their addresses.
pub fn initial_voters(node: &Node) -> BTreeMap<BrokerId, String> {
    node.config.cluster.as_ref().map(|cluster| cluster.voters.clone()).unwrap_or_default()
}

fn request_pools() -> RequestPools {
    RequestPools {
        cpu: BlockingPool::for_memory_limit(crate::os::memory_limit()),
        overflow: BlockingPool::one_per_core(),
        lookups: BlockingPool::new(limits::LOOKUPS_AT_ONCE_MAX),
        passwords: BlockingPool::one_per_core(),
    }
}
