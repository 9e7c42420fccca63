//! What this node knows of the cluster: the image, how far it goes, and the node's settings under it. Shown by whoever applies the metadata
//! log, read by everybody. Must never hold a rule of the cluster's own.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::{BrokerConfig, Layers, Settings};
use crate::controller::{Broker, ClusterImage, Resource};
use crate::log::{DataFolder, FolderError, FolderMeta};
use crate::types::files::OLD_METADATA;
use crate::types::{BrokerId, Uuid};

use super::node::Node;
use super::quorum::has_log;
use super::server::ServerConfig;

/// Where Apache Kafka keeps its metadata.
const KAFKAS_LOG: &str = "__cluster_metadata-0";
/// How long clients are still told of a node that was lost: as long as Kafka takes to find out (`broker.session.timeout.ms`). librdkafka
/// (2.10 and later) takes a node that is not named any more for removed, and a partition whose new leader is named in the same answer then
/// rests for a second. Consumers of kafkajs and platformatic fail where a node is missing that is back a second later, and so does Java's
/// `listTransactions`: that weighs more than the admin calls that turn to it in vain.
const LOST_NAMED_FOR: Duration = Duration::from_secs(9);

/// Why the node's metadata cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// The data folder is not usable.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// It is another node's.
    #[error("{} belongs to node {found}, not to node {own}: start it with --node-id {found}, or give another folder (--data)", path.display())]
    OtherNode {
        /// The folder.
        path: PathBuf,
        /// Whose it is.
        found: BrokerId,
        /// Who wants it.
        own: BrokerId,
    },
    /// It is another cluster's.
    #[error("{} belongs to cluster {found}, not to cluster {own}: give another folder (--data)", path.display())]
    OtherCluster {
        /// The folder.
        path: PathBuf,
        /// Whose it is.
        found: String,
        /// Which cluster this node is in.
        own: Uuid,
    },
    /// Apache Kafka works in it, and would not start any more beside a folder of klog's.
    #[error("{} is Apache Kafka's (it has {KAFKAS_LOG}): give another folder (--data); klog mirror copies topics from a Kafka that runs", path.display())]
    OfKafka {
        /// The folder.
        path: PathBuf,
    },
    /// It holds partitions, and nobody knows of what cluster.
    #[error(
        "{} holds partitions without klog's metadata of them (klog-quorum/raft.log): it is another broker's, or that was lost; put it back, or give another folder (--data)",
        path.display()
    )]
    NoMetadata {
        /// The folder.
        path: PathBuf,
    },
    /// It holds partitions, and nobody knows of what node.
    #[error(
        "{} holds partitions and no meta.properties, which says whose they are: put it back, or write its lines cluster.id=ID (a start with a wrong one names the right one) and node.id=N (nothing checks that: with another node's number, partitions are deleted)",
        path.display()
    )]
    NoOwner {
        /// The folder.
        path: PathBuf,
    },
    /// The metadata were put back from a copy, or are another cluster's.
    #[error("{} was written to under newer metadata than the cluster has now: put those back (klog-quorum), or give another folder (--data)", path.display())]
    OldMetadata {
        /// The folder.
        path: PathBuf,
    },
    /// The metadata log has lost its end, and what is left names no other voter.
    #[error(
        "{} was written to under newer metadata than it has now: their last {lost_count} change(s) are damaged or missing. Put them back (klog-quorum); or copy what is to be kept, and remove the files klog-applied and klog-broker-epoch to start without them: topics that they made are deleted then. Where other nodes have joined this one, move klog-quorum away instead, and name them in --peers",
        path.display()
    )]
    ShortMetadata {
        /// The folder.
        path: PathBuf,
        /// How many entries of the log are known to be lost.
        lost_count: u64,
    },
    /// It was written by a klog of before there were clusters.
    #[error("{} was written by an older klog, which kept the metadata in {OLD_METADATA}: give another folder (--data)", path.display())]
    TooOld {
        /// The folder.
        path: PathBuf,
    },
}

/// The cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// What it is.
    pub image: Arc<ClusterImage>,
    /// The index of the metadata log up to which the image goes.
    pub index: u64,
}

#[derive(Clone, Copy)]
struct Lost {
    at: Instant,
    /// Whether it had said that it stops, or is not known to have died just then.
    has_stopped: bool,
}

/// What the node knows of the cluster.
pub struct Metadata {
    /// What the node was given at its start, and how it was started, as settings.
    pub(super) fixed: Settings,
    node_id: BrokerId,
    /// Whose folder it was at the start.
    meta: Option<FolderMeta>,
    config: RwLock<Arc<BrokerConfig>>,
    /// Nodes that served and are fenced.
    lost: RwLock<BTreeMap<BrokerId, Lost>>,
    seen: watch::Sender<Seen>,
}

impl Metadata {
    /// Checks that the folder is this node's, and that nothing in it would be lost. Nothing is known of the cluster yet.
    pub fn open(config: &ServerConfig, folder: &DataFolder) -> Result<Metadata, MetadataError> {
        if folder.path().join(KAFKAS_LOG).exists() {
            return Err(MetadataError::OfKafka { path: folder.path().to_owned() });
        }
        let meta = folder.read_meta()?;
        if let Some(meta) = &meta
            && meta.node != config.node_id
        {
            return Err(MetadataError::OtherNode { path: folder.path().to_owned(), found: meta.node, own: config.node_id });
        }
        if folder.path().join(OLD_METADATA).exists() {
            return Err(MetadataError::TooOld { path: folder.path().to_owned() });
        }
        // A partition that the metadata do not know is taken for a deleted one, and removed. A node of a cluster learns them from the others.
        let learns = meta.is_some() && config.has_other_voters();
        if !learns && !has_log(folder.path()) && !folder.partitions()?.is_empty() {
            return Err(MetadataError::NoMetadata { path: folder.path().to_owned() });
        }
        if meta.is_none() && !folder.partitions()?.is_empty() {
            return Err(MetadataError::NoOwner { path: folder.path().to_owned() });
        }
        let fixed = fixed_settings(config);
        let settings = Arc::new(BrokerConfig::read(&layers(&ClusterImage::default(), config.node_id, &fixed)));
        let seen = watch::channel(Seen::default()).0;
        Ok(Metadata { fixed, node_id: config.node_id, meta, config: RwLock::new(settings), lost: RwLock::default(), seen })
    }

    /// The cluster that the folder belongs to, as far as it is known at the start.
    pub fn noted_cluster(&self) -> Option<Uuid> {
        self.meta.as_ref().and_then(|meta| Uuid::parse(&meta.cluster_id))
    }

    /// Notes whose folder it is, or checks that it is that cluster's.
    pub fn join(&self, folder: &DataFolder, cluster: Uuid) -> Result<(), MetadataError> {
        match folder.read_meta()? {
            Some(meta) if meta.cluster_id == cluster.to_string() => Ok(()),
            Some(meta) => {
                let path = folder.path().to_owned();
                Err(MetadataError::OtherCluster { path, found: meta.cluster_id, own: cluster })
            }
            None => {
                let meta = FolderMeta { node: self.node_id, cluster_id: cluster.to_string(), directory_id: random_id() };
                Ok(folder.write_meta(&meta)?)
            }
        }
    }

    /// The cluster as it is now.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.seen.borrow().image.clone()
    }

    /// The node's settings as they hold now.
    pub fn config(&self) -> Arc<BrokerConfig> {
        Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// The cluster now, and whenever it changes.
    pub fn watch(&self) -> watch::Receiver<Seen> {
        self.seen.subscribe()
    }

    /// How far the metadata log is applied.
    pub fn applied(&self) -> u64 {
        self.seen.borrow().index
    }

    /// Waits until the log is applied up to there; returns whether that came to be in time.
    pub async fn wait_for(&self, index: u64, deadline: Instant) -> bool {
        let mut seen = self.seen.subscribe();
        let reached = seen.wait_for(|seen| index <= seen.index);
        tokio::time::timeout_at(deadline, reached).await.is_ok_and(|reached| reached.is_ok())
    }

    /// The settings of this node, by strength.
    pub fn layers<'a>(&'a self, image: &'a ClusterImage) -> Layers<'a> {
        layers(image, self.node_id, &self.fixed)
    }

    /// Whether a client is told of a node: it serves, or did so until a moment ago. One that was stopped counts only `with_stopped`: librdkafka's
    /// producer would wait for ever for a group's coordinator that is not named any more (its issue 5511), but admin clients fail to list groups.
    pub fn is_named(&self, broker: &Broker, with_stopped: bool) -> bool {
        let lost = || self.lost.read().unwrap_or_else(PoisonError::into_inner).get(&broker.id).copied();
        !broker.fenced || lost().is_some_and(|lost| lost.at.elapsed() < LOST_NAMED_FOR && (with_stopped || !lost.has_stopped))
    }

    fn note_lost(&self, image: &ClusterImage) {
        let (before, now) = (self.image(), Instant::now());
        let mut lost = self.lost.write().unwrap_or_else(PoisonError::into_inner);
        // One that is back stays, too: an answer may be in the making from an image in which it is not.
        lost.retain(|_, lost| lost.at.elapsed() < LOST_NAMED_FOR);
        let served = image.brokers().filter(|broker| broker.fenced).filter_map(|broker| before.broker(broker.id).filter(|was| !was.fenced));
        lost.extend(served.map(|was| (was.id, Lost { at: now, has_stopped: was.in_controlled_shutdown })));
        // What this node caught up with before it was registered anew may have happened long ago, or a moment ago.
        if image.broker(self.node_id).map(|me| me.epoch) != before.broker(self.node_id).map(|me| me.epoch) {
            lost.values_mut().for_each(|lost| lost.has_stopped = true);
        }
    }

    /// Shows how far the log is applied, and the image where that has changed.
    pub fn show(&self, image: Option<&ClusterImage>, index: u64) {
        if let Some(image) = image {
            self.note_lost(image);
            let settings = Arc::new(BrokerConfig::read(&self.layers(image)));
            *self.config.write().unwrap_or_else(PoisonError::into_inner) = settings;
        }
        let image = image.map(|image| Arc::new(image.clone()));
        self.seen.send_modify(|seen| {
            seen.index = index;
            if let Some(image) = image {
                seen.image = image;
            }
        });
    }
}

fn layers<'a>(image: &'a ClusterImage, node_id: BrokerId, fixed: &'a Settings) -> Layers<'a> {
    Layers { node: image.settings(&Resource::Broker(node_id)), cluster: image.settings(&Resource::Cluster), fixed }
}

/// How the node was started, as Kafka's keys say it.
fn fixed_settings(config: &ServerConfig) -> Settings {
    let mut fixed = BrokerConfig::fixed(&config.settings);
    let listeners = config.listeners();
    let data = std::path::absolute(&config.data).unwrap_or_else(|_| config.data.clone());
    let mut set = |name: &str, value: String| fixed.insert(name.to_owned(), value);
    set("node.id", config.node_id.to_string());
    set("broker.id", config.node_id.to_string());
    set("process.roles", "broker,controller".to_owned());
    let bound: Vec<String> = listeners.iter().map(|listener| format!("{}://{}", listener.name, listener.listen)).collect();
    set("listeners", bound.join(","));
    set("log.dirs", data.display().to_string());
    if let Some(cluster) = &config.cluster {
        let voters: Vec<String> = cluster.voters.iter().map(|(id, address)| format!("{id}@{address}")).collect();
        set("controller.quorum.voters", voters.join(","));
    }
    let told = listeners.iter().filter_map(|listener| Some((&listener.name, listener.advertise.as_ref()?)));
    let told: Vec<String> = told.map(|(name, at)| format!("{name}://{}", super::peers::address_text(&at.host, at.port))).collect();
    if !told.is_empty() {
        set("advertised.listeners", told.join(","));
    }
    fixed
}

/// A new id; none begins with `-`, which a command line would take for a flag (Kafka's `Uuid.randomUuid`).
pub fn random_id() -> Uuid {
    loop {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).expect("the system always has randomness");
        let id = Uuid::from_random(bytes);
        if !id.to_string().starts_with('-') {
            return id;
        }
    }
}

impl Node {
    /// The cluster as it is now.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.metadata.image()
    }

    /// The node's settings as they hold now.
    pub fn settings(&self) -> Arc<BrokerConfig> {
        self.metadata.config()
    }
}
