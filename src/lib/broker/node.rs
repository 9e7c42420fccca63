//! What all tasks of one node share. Each part has one owner; `Node` only holds them together.

use std::sync::{Arc, Mutex, PoisonError};

use crate::access::{Authorizer, Windows};
use crate::config::BrokerConfig;
use crate::controller::ClusterImage;
use crate::log::{DataFolder, FolderError};
use crate::replica::Refusal;
use crate::types::{BrokerId, Clock, PartitionIndex, SystemClock, TopicPartition, Uuid, limits};
use crate::wire::error::ErrorCode;

use super::connection::request_memory::RequestMemory;
use super::disk::Disk;
use super::flushes::Flushes;
use super::groups::GroupCoordinators;
use super::listener::Listener;
use super::metadata::{Metadata, random_id};
use super::monitor::Meter;
use super::partition::Partition;
use super::partitions::{Deletions, Lacking, Partitions, PartitionsError, Topic, Wanted};
use super::peers::Peers;
use super::producer_ids::ProducerIds;
use super::quorum::{Parts, QuorumHandle};
use super::quotas::Quotas;
use super::rights::authorizer_of;
use super::server::{ServerConfig, StartError};
use super::sessions::FetchSessions;
use super::tasks::Tasks;
use super::threads::Threads;
use super::txn::TxnCoordinators;

/// A running node. Handlers reach it through [`super::Context::node`].
pub struct Node {
    /// How the node was started.
    pub config: ServerConfig,
    /// The node's time.
    pub clock: SystemClock,
    /// The data folder, locked while the node lives.
    pub folder: Arc<DataFolder>,
    /// How the disk under it does.
    pub disk: Disk,
    /// Syncs that requests wait for.
    pub(super) flushes: Flushes,
    /// Where large batches are unpacked and patterns are tried.
    pub(super) costly: Threads,
    /// Where the batches are checked that are left when their request has had its time.
    pub(super) leftovers: Threads,
    /// Where offsets are looked up by time.
    pub(super) look_ups: Threads,
    /// Where passwords are compared: who has not logged in stands in no line with those who have.
    pub(super) password_checks: Threads,
    /// What the node knows of the cluster.
    pub metadata: Metadata,
    /// Its part in the quorum that keeps the metadata.
    pub quorum: QuorumHandle,
    /// The partitions that this node has.
    pub partitions: Partitions,
    /// The group coordinators over them.
    pub groups: GroupCoordinators,
    /// The transaction coordinators over them.
    pub transactions: TxnCoordinators,
    /// The producer ids that it may give out.
    pub producer_ids: ProducerIds,
    /// What clients have used of their quotas here.
    pub quotas: Quotas,
    /// What their large requests may take while they arrive; without it there is no limit.
    pub(super) request_memory: Option<Arc<RequestMemory>>,
    /// What holds for the clients of each listener; there is one at least.
    pub listeners: Vec<Arc<Listener>>,
    /// Who may do what; without it everybody may do everything.
    pub authorizer: Option<Authorizer>,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// What clients ask, counted where somebody wants to know.
    pub meter: Option<Meter>,
    /// What goes on beside its requests.
    pub tasks: Tasks,
    sessions: Mutex<FetchSessions>,
}

impl Node {
    /// Opens the data folder and the metadata quorum in it; nothing runs yet, and no partition is open. Blocks.
    /// `for_nodes`: where other nodes reach this one.
    pub(super) fn open(config: ServerConfig, for_nodes: Option<String>) -> Result<(Node, Parts), StartError> {
        BrokerConfig::check(&config.settings)?;
        let listeners = Listener::read_all(&config)?;
        // Nobody can be the first user where neither a login nor a certificate says who somebody is.
        let first_user = config.first_user.as_ref().filter(|_| listeners.iter().any(|listener| listener.knows_who()));
        let authorizer = authorizer_of(&config.settings, first_user.map(|user| user.name.as_str()))?;
        let folder = Arc::new(DataFolder::open(&config.data)?);
        let clock = SystemClock::default();
        let metadata = Metadata::open(&config, &folder)?;
        let settings = metadata.config();
        let incarnation = random_id();
        let peers = Peers::new(config.node_id, incarnation, for_nodes, config.cluster.as_ref().map(|cluster| cluster.secret.clone()));
        peers.joined(metadata.noted_cluster().unwrap_or(Uuid::ZERO));
        let (quorum, parts) = QuorumHandle::open(&config, incarnation, settings.quorum_election_ms, folder.path())?;
        let partitions = Partitions::new(config.node_id, Arc::clone(&folder));
        let mut seed = [0; 8];
        getrandom::fill(&mut seed).expect("the system always has randomness");
        let sessions = FetchSessions::new(settings.fetch_sessions_max, u64::from_le_bytes(seed));
        let node = Node {
            meter: config.http.is_some().then(Meter::new),
            config,
            clock,
            folder,
            disk: Disk::default(),
            flushes: Flushes::default(),
            costly: Threads::within(crate::os::memory_limit()),
            leftovers: Threads::one_per_core(),
            look_ups: Threads::new(limits::LOOK_UPS_AT_ONCE_MAX),
            password_checks: Threads::one_per_core(),
            metadata,
            quorum,
            partitions,
            groups: GroupCoordinators::default(),
            transactions: TxnCoordinators::default(),
            producer_ids: ProducerIds::default(),
            quotas: Quotas::new(Windows { count: settings.quota_windows_count, ms: settings.quota_window_ms }),
            request_memory: settings.queued_request_bytes_max.map(RequestMemory::new),
            listeners,
            authorizer,
            peers: Arc::new(peers),
            tasks: Tasks::default(),
            sessions: Mutex::new(sessions),
        };
        Ok((node, parts))
    }

    /// Opens what an image gives to this node, as [`Partitions::open`] does. Blocks; to be called once, before [`Node::follow`].
    pub(super) fn open_partitions(&self, image: &ClusterImage, removed: &Deletions) -> Result<Lacking, PartitionsError> {
        self.quotas.follow(image.access());
        let lacking = self.partitions.open(&self.wanted(image), removed)?;
        self.producer_ids.avoid_known(&self.partitions.table(), image.producer_id_next());
        Ok(lacking)
    }

    fn wanted<'a>(&'a self, image: &'a ClusterImage) -> Wanted<'a> {
        Wanted { image, layers: self.metadata.layers(image), clock: &self.clock }
    }

    /// Makes the node's partitions what a new image says, before it is shown to anybody. Blocks; one caller at a time.
    pub fn follow(&self, image: &ClusterImage) -> Result<(), PartitionsError> {
        self.quotas.follow(image.access());
        self.partitions.follow(&self.wanted(image))
    }

    /// Notes where the logs begin and how far they are committed. What cannot be written now is tried again within seconds; returns
    /// why not.
    pub(super) async fn checkpoint_marks(self: &Arc<Node>) -> Option<FolderError> {
        let node = Arc::clone(self);
        tokio::task::spawn_blocking(move || node.partitions.checkpoint_marks()).await.ok()?.err()
    }

    /// This node's number.
    pub fn id(&self) -> BrokerId {
        self.config.node_id
    }

    /// The clock as the cores' drivers take it.
    pub fn clock(&self) -> &dyn Clock {
        &self.clock
    }

    /// The partition, if this node has a replica of it.
    pub fn partition(&self, tp: &TopicPartition) -> Option<Arc<Partition>> {
        self.partitions.table().topic(tp.topic.as_str())?.partition(tp.partition.get()).cloned()
    }

    /// What is said of a partition that is there, but not on this node; `None` where there is none.
    pub(super) fn elsewhere(&self, topic: &Topic, index: i32) -> Option<Refusal> {
        let image = self.image();
        let partition = image.topic_by_id(topic.id)?.partition(PartitionIndex::new(index)?)?;
        Some(Refusal::NotLeader { leader: partition.leader, epoch: partition.leader_epoch })
    }

    /// The code for a partition that this node does not have. Clients look for its leader only where they are told that it is another.
    pub(super) fn not_here(&self, topic: Option<&Arc<Topic>>, index: i32) -> ErrorCode {
        match topic.and_then(|topic| self.elsewhere(topic, index)) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        }
    }

    /// Asks the fetch sessions something.
    pub fn with_fetch_sessions<R>(&self, ask: impl FnOnce(&mut FetchSessions) -> R) -> R {
        ask(&mut self.sessions.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
