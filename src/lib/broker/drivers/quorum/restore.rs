//! Builds the metadata of a local cluster that is reset or restored, while its nodes are down.
//!
//! Clients may stay open, so nothing that they remember may go back. To them, a restore looks like
//! an unclean leader election:
//!
//! | What a client remembers | After the restore |
//! |---|---|
//! | Leader epoch | All partitions, including those created later, start at the *restore epoch*, which is above every earlier epoch |
//! | Fetch position | The new epoch makes a consumer validate its position and detect the truncation (KIP-320) |
//! | Offset to commit | It is rejected if it has an older epoch and is not in the log (`handlers/restored.rs`) |
//! | Topic id | The id of a removed topic is reserved for the next topic of that name |
//! | Producer id | No id is assigned twice |
//! | Producer sequence | A log forgets idempotent producers from before the restore epoch, and then accepts any sequence |
//! | Transactional id, group membership | The coordinators drop them if their records are from before the restore epoch |

use std::io;
use std::path::Path;

use bytes::Bytes;

use super::entry;
use crate::broker::controller::{Annotation, Broker, ClusterImage, Partition, Record, stale_entry};
use crate::broker::quorum::offline::{self, StoredLog};
use crate::os::{DirDisk, make_private, remove_tree};
use crate::types::files::{QUORUM, QUORUM_LOG};
use crate::types::{BrokerId, LeaderEpoch, Uuid};

/// Limits the reserved topic ids, which would otherwise grow with each test that creates a topic
/// with a new name.
const RESERVED_TOPIC_IDS_MAX: usize = 10_000;

/// The cluster metadata as it is stored in data directories.
pub struct StoredMetadata {
    image: ClusterImage,
    /// The term and index of the last entry.
    last: (u64, u64),
}

impl StoredMetadata {
    /// Reads the newest metadata in these data directories. Skips damaged logs, and fails if no
    /// directory has a valid one.
    pub fn read(data_dirs: &[impl AsRef<Path>]) -> io::Result<StoredMetadata> {
        let mut valid = Vec::new();
        for data in data_dirs {
            let quorum = data.as_ref().join(QUORUM);
            if !quorum.join(QUORUM_LOG).exists() {
                continue;
            }
            let Ok(disk) = DirDisk::open(&quorum) else { continue };
            let Ok(log) = offline::read(disk) else { continue };
            valid.extend(StoredMetadata::replay(log));
        }
        let newest = valid.into_iter().max_by_key(|metadata| metadata.last);
        newest.ok_or_else(|| io::Error::other("no node has a valid metadata log"))
    }

    fn replay(log: StoredLog) -> Option<StoredMetadata> {
        let mut image = ClusterImage::default();
        for bytes in log.contents {
            let records = entry::decode(bytes).ok()?;
            for record in stale_entry::resolve(&image, &records).unwrap_or(records) {
                if !image.fits(&record) {
                    return None;
                }
                image.apply(&record);
            }
        }
        (image.cluster_id() != Uuid::ZERO).then_some(StoredMetadata { image, last: log.last })
    }

    /// Returns the metadata of an empty cluster with the same id. Pass it to
    /// [`StoredMetadata::replacing`] before it is written.
    pub fn emptied(&self) -> StoredMetadata {
        let mut image = ClusterImage::default();
        image.apply(&Record::Cluster { id: self.image.cluster_id() });
        StoredMetadata { image, last: self.last }
    }

    /// Returns this metadata as it must be to take the place of `current`.
    pub fn replacing(&self, current: &StoredMetadata) -> StoredMetadata {
        let old = &current.image;
        let new = &self.image;
        let epoch = highest_epoch(old).max(highest_epoch(new)).next();
        let mut image = ClusterImage::default();
        for record in new.to_records() {
            if let Some(record) = restored_record(record, old, epoch) {
                image.apply(&record);
            }
        }

        for (broker, role) in &old.annotations().quorum_roles {
            image.apply(&Annotation::QuorumRole(*broker, *role).to_record());
        }
        for reserved in reserved_topic_ids(old, new) {
            image.apply(&reserved.to_record());
        }
        image.apply(&Annotation::RestoreEpoch(epoch).to_record());

        // Broker epochs are indexes of the metadata log, so they continue to rise too.
        StoredMetadata {
            image,
            last: (self.last.0.max(current.last.0) + 1, self.last.1.max(current.last.1) + 1),
        }
    }

    /// Replaces the metadata log in a data directory, which is created if necessary.
    pub fn write(
        &self,
        data: &Path,
        voters: &[BrokerId],
        observers: &[BrokerId],
    ) -> io::Result<()> {
        make_private(data)?;
        remove_tree(&data.join(QUORUM))?;
        let state = Bytes::from(entry::encode(&self.image.to_records()));
        let disk = DirDisk::open(&data.join(QUORUM))?;
        offline::write(disk, self.last, state, voters, observers).map_err(io::Error::other)
    }
}

/// Adapts a record of the restored metadata to the `old` metadata that it replaces. Returns `None`
/// for the annotations that are derived from `old` instead.
fn restored_record(record: Record, old: &ClusterImage, epoch: LeaderEpoch) -> Option<Record> {
    if matches!(
        Annotation::of_record(&record),
        Some(Annotation::QuorumRole(..) | Annotation::ReservedTopicId(..))
    ) {
        return None;
    }
    Some(match record {
        // A fenced broker can register at once. It keeps its partitions, so the start needs no
        // elections.
        Record::Broker(broker) => {
            let at = old.broker(broker.id);
            Record::Broker(Broker {
                fenced: true,
                in_controlled_shutdown: false,
                advertised: at.and_then(|at| at.advertised.clone()),
                listeners: at.map(|at| at.listeners.clone()).unwrap_or_default(),
                internal: at.and_then(|at| at.internal.clone()),
                ..broker
            })
        }
        Record::Partition { topic, index, partition } => Record::Partition {
            topic,
            index,
            partition: Partition { leader_epoch: epoch, ..partition },
        },
        Record::ProducerIds { next } => {
            Record::ProducerIds { next: next.max(old.producer_id_next()) }
        }
        other => other,
    })
}

/// Reserves the topic ids that `old` uses or reserves, unless `new` has a topic of that name or has
/// deleted the id.
fn reserved_topic_ids(old: &ClusterImage, new: &ClusterImage) -> Vec<Annotation> {
    let unused = old
        .annotations()
        .reserved_topic_ids
        .iter()
        .filter(|(_, name)| old.topic(name.as_str()).is_none())
        .cloned();
    let known = old.topics().map(|topic| (topic.id, topic.name.clone())).chain(unused);
    let is_deleted =
        |id| new.annotations().deleted_topics.iter().any(|(deleted, _)| *deleted == id);
    known
        .filter(|(id, name)| new.topic(name.as_str()).is_none() && !is_deleted(*id))
        .take(RESERVED_TOPIC_IDS_MAX)
        .map(|(id, name)| Annotation::ReservedTopicId(id, name))
        .collect()
}

fn highest_epoch(image: &ClusterImage) -> LeaderEpoch {
    let epochs =
        image.topics().flat_map(|topic| &topic.partitions).map(|partition| partition.leader_epoch);
    epochs.fold(image.annotations().restore_epoch, LeaderEpoch::max)
}
