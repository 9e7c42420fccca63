//! This node's view of the cluster metadata: the current image, its index in the metadata log, and
//! the effective broker config.
//!
//! The metadata applier publishes it, and all other parts of the broker read it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, RwLock};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::broker::config::ServerConfig;
use crate::broker::config::inter_broker::{TLS_MODE, TlsMode};
use crate::broker::controller::{Broker, ClusterImage, Resource};
use crate::broker::error::{KAFKAS_LOG, MetadataError};
use crate::broker::log::{DataDir, MetaProperties};
use crate::broker::replica::ReplicaError;
use crate::broker::runtime::lock::poisoned;
use crate::broker::storage::partitions::{ReconcileTarget, Topic};
use crate::config::{BrokerConfig, Layers, Settings, cordon};
use crate::host;
use crate::protocol::error::ErrorCode;
use crate::types::files::{DIVERGED_QUORUM, OLD_METADATA, OUTDATED, QUORUM, QUORUM_LOG};
use crate::types::{BrokerId, Clock, PartitionIndex, Uuid};

/// How long Metadata responses still list a fenced broker. This is Kafka's default
/// `broker.session.timeout.ms`.
///
/// librdkafka 2.10 and later treats an unlisted broker as removed, and then pauses for a second on
/// partitions that get a new leader in the same response. The consumers of kafkajs and
/// Platformatic, and Java's `listTransactions`, fail if a broker disappears briefly. That outweighs
/// the admin calls that try the dead broker.
const FENCED_LISTED_FOR: Duration = Duration::from_secs(9);

/// A snapshot of the cluster metadata.
#[derive(Clone, Debug, Default)]
pub struct MetadataSnapshot {
    /// The metadata image.
    pub image: Arc<ClusterImage>,
    /// The index of the last metadata log entry that the image includes.
    pub index: u64,
}

/// A broker that was recently fenced.
#[derive(Clone, Copy)]
struct RecentlyFenced {
    at: Instant,
    /// Whether it shut down gracefully, or the time of its crash is unknown.
    has_stopped: bool,
}

/// This node's view of the cluster metadata. Clones share their state.
#[derive(Clone)]
pub struct Metadata {
    /// The static configs, including those derived from [`ServerConfig`].
    pub(crate) fixed: Arc<Settings>,
    node_id: BrokerId,
    /// The contents of `meta.properties` at startup.
    meta: Arc<Option<MetaProperties>>,
    /// See [`is_rejoining`].
    is_rejoining: bool,
    config: Arc<RwLock<Arc<BrokerConfig>>>,
    /// Brokers that were fenced within [`FENCED_LISTED_FOR`].
    recently_fenced: Arc<RwLock<BTreeMap<BrokerId, RecentlyFenced>>>,
    snapshot: watch::Sender<MetadataSnapshot>,
}

impl Metadata {
    /// Checks that the data directory belongs to this node and that starting would not destroy its
    /// data. The image starts empty.
    pub fn open(config: &ServerConfig, dir: &DataDir) -> Result<Metadata, MetadataError> {
        if dir.path().join(KAFKAS_LOG).exists() {
            return Err(MetadataError::OfKafka { path: dir.path().to_owned() });
        }

        let meta = dir.read_meta()?;
        if let Some(meta) = &meta
            && meta.node != config.node_id
        {
            return Err(MetadataError::OtherNode {
                path: dir.path().to_owned(),
                found: meta.node,
                own: config.node_id,
            });
        }

        if dir.path().join(OLD_METADATA).exists() {
            return Err(MetadataError::TooOld { path: dir.path().to_owned() });
        }

        // Without metadata, all partitions would look deleted and be removed. A cluster member can
        // fetch the metadata from the other voters.
        let can_fetch_metadata = meta.is_some()
            && (config.has_other_voters() || must_fetch_metadata(config, dir.path()));
        if !can_fetch_metadata && !has_log(dir.path()) && !dir.partitions()?.is_empty() {
            return Err(MetadataError::NoMetadata { path: dir.path().to_owned() });
        }
        if meta.is_none() && !dir.partitions()?.is_empty() {
            return Err(MetadataError::NoOwner { path: dir.path().to_owned() });
        }

        let fixed = fixed_settings(config);
        let settings =
            Arc::new(BrokerConfig::read(&layers(&ClusterImage::default(), config.node_id, &fixed)));
        let snapshot = watch::channel(MetadataSnapshot::default()).0;
        let fixed = Arc::new(fixed);
        let meta = Arc::new(meta);
        Ok(Metadata {
            fixed,
            node_id: config.node_id,
            meta,
            is_rejoining: is_rejoining(dir.path()),
            config: Arc::new(RwLock::new(settings)),
            recently_fenced: Arc::default(),
            snapshot,
        })
    }

    /// The id of this node.
    pub(crate) fn node_id(&self) -> BrokerId {
        self.node_id
    }

    /// Returns the cluster id that `meta.properties` had at startup, unless the node has discarded
    /// that cluster's metadata by itself.
    pub fn stored_cluster_id(&self) -> Option<Uuid> {
        if self.is_rejoining {
            return None;
        }
        Option::as_ref(&self.meta).and_then(|meta| Uuid::parse(&meta.cluster_id))
    }

    /// The cluster id for clients: `cluster.id` if it is configured, or else the generated one.
    ///
    /// Nodes always compare the generated id with each other. A configured id survives the loss of
    /// the quorum's disks, so a node that still has its data would join the new, empty cluster and
    /// delete its partitions.
    pub(crate) fn reported_cluster_id(&self, image: &ClusterImage) -> String {
        self.fixed
            .get("cluster.id")
            .filter(|id| !id.is_empty())
            .cloned()
            .unwrap_or_else(|| image.cluster_id().to_string())
    }

    /// Checks that the data directory belongs to `cluster`, or writes `meta.properties` if the
    /// directory is new.
    pub fn join(&self, dir: &DataDir, cluster: Uuid) -> Result<(), MetadataError> {
        match dir.read_meta()? {
            Some(meta) if meta.cluster_id == cluster.to_string() => Ok(()),
            Some(meta) if self.is_rejoining => {
                Ok(dir.write_meta(&MetaProperties { cluster_id: cluster.to_string(), ..meta })?)
            }
            Some(meta) => {
                let path = dir.path().to_owned();
                Err(MetadataError::OtherCluster { path, found: meta.cluster_id, own: cluster })
            }
            None => {
                let meta = MetaProperties {
                    node: self.node_id,
                    cluster_id: cluster.to_string(),
                    directory_id: random_id(),
                };
                Ok(dir.write_meta(&meta)?)
            }
        }
    }

    /// Returns the current image.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.snapshot.borrow().image.clone()
    }

    /// Returns the current image together with its index.
    pub(crate) fn snapshot(&self) -> MetadataSnapshot {
        self.snapshot.borrow().clone()
    }

    /// Returns the effective broker config.
    pub fn config(&self) -> Arc<BrokerConfig> {
        Arc::clone(&self.config.read().unwrap_or_else(poisoned))
    }

    /// Returns whether this node's static config cordons it.
    pub(crate) fn has_static_cordon(&self) -> bool {
        cordon::is_set_in(&self.fixed) == Some(true)
    }

    /// Returns whether this node's effective config cordons it.
    pub(crate) fn is_cordoned(&self) -> bool {
        cordon::is_set_in(self.layers(&self.image()).node)
            .unwrap_or_else(|| self.has_static_cordon())
    }

    /// Subscribes to metadata updates.
    pub fn watch(&self) -> watch::Receiver<MetadataSnapshot> {
        self.snapshot.subscribe()
    }

    /// Returns the index of the last applied metadata log entry.
    pub fn applied(&self) -> u64 {
        self.snapshot.borrow().index
    }

    /// Waits until the entry at `index` is applied. Returns `false` if `deadline` passes first.
    pub async fn wait_for(&self, index: u64, deadline: Instant) -> bool {
        let mut snapshot = self.snapshot.subscribe();
        let reached = snapshot.wait_for(|snapshot| snapshot.index >= index);
        tokio::time::timeout_at(deadline, reached).await.is_ok_and(|reached| reached.is_ok())
    }

    /// Waits for a request to another broker. Returns `None` as soon as that broker is fenced,
    /// because it then leads nothing.
    pub(crate) async fn unless_fenced<T>(
        &self,
        id: BrokerId,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let mut snapshot = self.watch();
        let is_fenced = |snapshot: &MetadataSnapshot| {
            snapshot.image.broker(id).is_none_or(|broker| broker.fenced)
        };
        host::select! {
            response = request => Some(response),
            _ = snapshot.wait_for(is_fenced) => None,
        }
    }

    /// Returns this node's config layers, in order of precedence.
    pub fn layers<'a>(&'a self, image: &'a ClusterImage) -> Layers<'a> {
        layers(image, self.node_id, &self.fixed)
    }

    /// Returns whether Metadata responses list a broker: it is unfenced, or was fenced only
    /// recently.
    ///
    /// A broker that shut down gracefully is listed only if `with_stopped` is set. librdkafka's
    /// producer waits forever for a group coordinator that is no longer listed (librdkafka issue
    /// 5511), but admin clients fail to list groups while a stopped broker is listed.
    pub fn is_named(&self, broker: &Broker, with_stopped: bool) -> bool {
        let fenced =
            || self.recently_fenced.read().unwrap_or_else(poisoned).get(&broker.id).copied();
        !broker.fenced
            || fenced().is_some_and(|fenced| {
                fenced.at.elapsed() < FENCED_LISTED_FOR && (with_stopped || !fenced.has_stopped)
            })
    }

    /// Returns the error for a partition that has no replica on this node, or `None` if the
    /// partition does not exist.
    pub(crate) fn not_leader_error(&self, topic: &Topic, index: i32) -> Option<ReplicaError> {
        let image = self.image();
        let partition = image.topic_by_id(topic.id)?.partition(PartitionIndex::new(index)?)?;
        Some(ReplicaError::NotLeader { leader: partition.leader, epoch: partition.leader_epoch })
    }

    /// Returns the error code for a partition that this node does not host.
    pub(crate) fn missing_replica_error(
        &self,
        topic: Option<&Arc<Topic>>,
        index: i32,
    ) -> ErrorCode {
        match topic.and_then(|topic| self.not_leader_error(topic, index)) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        }
    }

    /// Combines an image with this node's config into the target state of its partitions.
    pub(crate) fn reconcile_target<'a>(
        &'a self,
        image: &'a ClusterImage,
        clock: &'a dyn Clock,
    ) -> ReconcileTarget<'a> {
        ReconcileTarget { image, layers: self.layers(image), clock }
    }

    /// Returns the partition of an internal topic that stores a group or transactional id, or
    /// `None` if the topic does not exist.
    pub(crate) fn partition_of_key(&self, topic: &str, key: &str) -> Option<i32> {
        let partitions = i32::try_from(self.image().topic(topic)?.partitions.len()).ok()?;
        (partitions > 0).then(|| java_hash(key) % partitions)
    }

    /// Returns the coordinator of a group or transactional id, according to this node's metadata.
    pub(crate) fn leader_of_key(&self, topic: &str, key: &str) -> Option<BrokerId> {
        let index = usize::try_from(self.partition_of_key(topic, key)?).ok()?;
        self.image().topic(topic)?.partitions.get(index)?.leader
    }

    /// Records the brokers that `image` newly fences.
    fn record_fenced(&self, image: &ClusterImage) {
        let before = self.image();
        let now = Instant::now();
        let mut fenced = self.recently_fenced.write().unwrap_or_else(poisoned);
        // Keep a broker that is unfenced again, because a response may still be built from an image
        // in which it is fenced.
        fenced.retain(|_, fenced| fenced.at.elapsed() < FENCED_LISTED_FOR);
        let newly_fenced = image
            .brokers()
            .filter(|broker| broker.fenced)
            .filter_map(|broker| before.broker(broker.id).filter(|was| !was.fenced));
        fenced.extend(newly_fenced.map(|was| {
            (was.id, RecentlyFenced { at: now, has_stopped: was.in_controlled_shutdown })
        }));
        // Fencings that this node replayed before its own registration may be of any age.
        if image.broker(self.node_id).map(|me| me.epoch)
            != before.broker(self.node_id).map(|me| me.epoch)
        {
            for broker in fenced.values_mut() {
                broker.has_stopped = true;
            }
        }
    }

    /// Reads the effective config again if `image` changes this node's dynamic configs.
    fn update_config(&self, image: &ClusterImage) {
        let published = self.image();
        let before = self.layers(&published);
        let after = self.layers(image);
        if before.node != after.node || before.cluster != after.cluster {
            let config = Arc::new(BrokerConfig::read(&after));
            *self.config.write().unwrap_or_else(poisoned) = config;
        }
    }

    /// Publishes the applied index, and the image if it has changed.
    pub fn show(&self, image: Option<&ClusterImage>, index: u64) {
        if let Some(image) = image {
            self.record_fenced(image);
            self.update_config(image);
        }
        let image = image.map(|image| Arc::new(image.clone()));
        self.snapshot.send_modify(|snapshot| {
            snapshot.index = index;
            if let Some(image) = image {
                snapshot.image = image;
            }
        });
    }
}

fn layers<'a>(image: &'a ClusterImage, node_id: BrokerId, fixed: &'a Settings) -> Layers<'a> {
    Layers {
        node: image.settings(&Resource::Broker(node_id)),
        cluster: image.settings(&Resource::Cluster),
        fixed,
    }
}

/// Returns the static configs, with the fields of `config` added under Kafka's keys.
fn fixed_settings(config: &ServerConfig) -> Settings {
    let mut fixed = BrokerConfig::fixed(&config.settings);
    let listeners = config.listeners();
    let data = std::path::absolute(&config.data).unwrap_or_else(|_| config.data.clone());
    let mut set = |name: &str, value: String| fixed.insert(name.to_owned(), value);
    set("node.id", config.node_id.to_string());
    set("broker.id", config.node_id.to_string());
    set("process.roles", "broker,controller".to_owned());
    let bound: Vec<String> = listeners
        .iter()
        .map(|listener| format!("{}://{}", listener.name, listener.listen))
        .collect();
    set("listeners", bound.join(","));
    set("log.dirs", data.display().to_string());
    if let Some(cluster) = &config.cluster {
        let voters: Vec<String> =
            cluster.voters.iter().map(|(id, address)| format!("{id}@{address}")).collect();
        set("controller.quorum.voters", voters.join(","));
        if TlsMode::of(&config.settings) == TlsMode::Require {
            set(TLS_MODE, "require".to_owned());
        }
    }

    let advertised = listeners
        .iter()
        .filter_map(|listener| Some((&listener.name, listener.advertise.as_ref()?)));
    let advertised: Vec<String> = advertised.map(|(name, at)| format!("{name}://{at}")).collect();
    if !advertised.is_empty() {
        set("advertised.listeners", advertised.join(","));
    }
    fixed
}

/// Returns a random id. Like Kafka's `Uuid.randomUuid`, it never starts with `-`, which a command
/// line would parse as a flag.
pub fn random_id() -> Uuid {
    loop {
        let mut bytes = [0; 16];
        host::random::fill(&mut bytes);
        let id = Uuid::from_random(bytes);
        if !id.to_string().starts_with('-') {
            return id;
        }
    }
}

/// Returns whether the node has discarded its metadata, and must get the cluster's from other nodes
/// instead of founding a cluster.
pub fn must_fetch_metadata(config: &ServerConfig, data: &Path) -> bool {
    config.cluster.is_some() && data.join(DIVERGED_QUORUM).exists()
}

/// Returns whether the node has discarded its metadata by itself. It may have founded a second
/// cluster, so its cluster id is void too.
fn is_rejoining(data: &Path) -> bool {
    data.join(DIVERGED_QUORUM).join(OUTDATED).exists()
}

/// Returns whether the data directory has a non-empty metadata log.
pub fn has_log(data: &Path) -> bool {
    std::fs::metadata(data.join(QUORUM).join(QUORUM_LOG)).is_ok_and(|log| log.len() > 0)
}

/// Java's `String.hashCode`, made positive the way Kafka does (`Utils.abs`).
fn java_hash(text: &str) -> i32 {
    let hash = text
        .encode_utf16()
        .fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_hash_matches_java() {
        // The last string hashes to `i32::MIN`, which has no absolute value.
        for (text, hash) in
            [("", 0), ("a", 97), ("readers", 1_080_410_128), ("é", 233), ("polygenelubricants", 0)]
        {
            assert_eq!(java_hash(text), hash, "{text}");
        }
    }
}
