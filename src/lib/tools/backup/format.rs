//! The contents of a backup's manifest and run files. Every later release must read them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, PathBuf};

use serde::{Deserialize, Serialize};

use crate::client::{ConfigEntry, ConfigSource};
use crate::registry::archive::{Archive, ArchiveChanges};
use crate::tools::admin::topic_config::{Configs, inherited_values, overrides};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

pub(super) const VERSION: u32 = 2;

/// Says which runs are committed. It is the only file that changes.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct Manifest {
    /// Names the progress of a restore.
    pub id: String,
    pub cluster_id: Option<String>,
    pub runs_count: u64,
    pub last_checksum: String,
    /// Whether the last of them is incomplete.
    pub has_incomplete_run: bool,
    /// The time of the last complete run. One that finds no change has no file.
    pub time_ms: i64,
}

/// What one run has added, or a base: all that is still needed of a run and those before it.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct Run {
    #[serde(skip)]
    pub number: u64,
    /// What the next run has as its `previous_checksum`.
    #[serde(skip)]
    pub checksum: String,
    /// A base has the checksum of the last run that it replaces.
    pub previous_checksum: String,
    /// The time of the complete run before it, or 0.
    pub since_ms: i64,
    /// When it fetched the end offsets.
    pub time_ms: i64,
    /// An incomplete run only spares the next one its work. A restore needs a complete one after it.
    pub is_complete: bool,
    pub changes: State,
    #[serde(default)]
    pub data: Vec<DataFile>,
    #[serde(default)]
    pub pieces: BTreeMap<TopicKey, Vec<SavedPieces>>,
    /// The topics that lacked records when it read them. The moments after the time and before the
    /// run may have had those records.
    #[serde(default, skip_serializing_if = "is_default")]
    pub gaps: BTreeMap<TopicKey, i64>,
    /// The offset after the last record that a base has dropped, by partition.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expired_ends: PartitionOffsets,
    /// The files that a base has made obsolete.
    #[serde(default, skip_serializing_if = "is_default")]
    pub obsolete: Vec<PathBuf>,
    /// Version 1 has these instead of `data` and `pieces`.
    #[serde(default, skip_serializing)]
    pub files: Vec<PartitionFile>,
    /// What the cluster had lost. A run that was killed may not have reported it.
    pub losses: Vec<String>,
}

/// All that a backup knows apart from records. A run has only the entries that have changed.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(super) struct State {
    pub topics: BTreeMap<TopicKey, SavedTopic>,
    pub configs: BTreeMap<TopicKey, SavedConfigs>,
    pub groups: BTreeMap<TopicKey, SavedGroups>,
    /// The topics that the cluster has, and the backup lacks.
    pub unsaved_topics: Option<BTreeSet<String>>,
    /// Whether every run has named its topics, so that only their subjects belong to the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names_topics: Option<bool>,
    pub schemas: Option<Archive>,
    /// Only the first run with schemas has them all. Later runs have these.
    #[serde(default, skip_serializing_if = "is_default")]
    pub schema_changes: Vec<ArchiveChanges>,
    /// The text of a `cluster.yaml` for each of its keys, such as `acls`.
    pub definitions: BTreeMap<String, String>,
}

/// One incarnation of a topic, written as `NAME/GENERATION`. Its offsets identify its records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct TopicKey {
    pub name: TopicName,
    pub generation: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(super) struct SavedTopic {
    pub id: Option<String>,
    pub replicas: i16,
    /// Also set once a later generation exists.
    pub is_deleted: bool,
    /// Whether records with schema ids have been saved since the schemas last were.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_schemas: bool,
    /// A deleted topic has none once its records have expired.
    pub partitions: Vec<SavedPartition>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(super) struct SavedPartition {
    /// The cluster's log start offset.
    pub log_start: i64,
    /// Where the next run starts.
    pub end: i64,
    /// The leader epoch of the record before `end`.
    pub epoch: Option<i32>,
    /// The time up to which the partition is saved, if that is not the time of the run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub behind_since_ms: Option<i64>,
    /// The same, apart from the records that an open transaction hides from consumers too.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unread_since_ms: Option<i64>,
    /// Whether compaction may have removed the tombstone of a saved value before it was saved.
    #[serde(default, skip_serializing_if = "is_default")]
    pub may_lack_tombstones: bool,
    /// Whether compaction has removed unsaved records since the saved keys were last compared with
    /// the cluster's.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_unchecked_gap: bool,
    /// When the partition was last saved afresh, or 0. Only the pieces of this series count.
    #[serde(default, skip_serializing_if = "is_default")]
    pub series: i64,
    /// Whether the series has never reached the end of the log.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_partial: bool,
    /// The offset after the last record that was deleted before it was saved.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost_end: i64,
    /// The transactions whose markers follow `end`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub open: Transactions,
}

pub(super) type PartitionOffsets = BTreeMap<TopicKey, BTreeMap<u32, i64>>;

/// The first offset of each transaction, by its producer id.
pub(super) type Transactions = BTreeMap<i64, i64>;

/// Both maps are empty if the broker does not describe configs.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(super) struct SavedConfigs {
    pub overrides: Configs,
    pub inherited: Configs,
}

/// The groups that have offsets in one topic.
pub(super) type SavedGroups = BTreeMap<String, SavedGroup>;

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(super) struct SavedGroup {
    pub is_share: bool,
    /// The offset and the metadata, by partition.
    pub offsets: BTreeMap<u32, (i64, String)>,
    /// The configs that are set on the group itself, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configs: Option<Configs>,
}

/// A file of record batches.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct DataFile {
    /// Relative to the backup. It is empty until the commit.
    pub path: PathBuf,
    pub bytes_len: u64,
    /// The records before this offset do not count. A trim can end within a batch.
    #[serde(default, skip_serializing_if = "is_default")]
    pub start: i64,
    /// Whether it has the small pieces of any topics.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_shared: bool,
    /// Whether an expiry has found it damaged.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_damaged: bool,
    /// Set for a file of version 1, which is one piece of any size without transaction markers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole: Option<Box<WholeFile>>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct WholeFile {
    pub checksum: String,
    /// Whether it has replacements for lost tombstones, at the offsets of the records that they delete.
    pub has_tombstones: bool,
    /// Whether the piece's count includes records before the start.
    pub is_overcounted: bool,
}

/// What a run has saved of one series of a partition.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct SavedPieces {
    pub partition: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub series: i64,
    /// The records were written to the cluster after this time. The default is the run's.
    #[serde(default, skip_serializing_if = "is_default")]
    pub since_ms: Option<i64>,
    pub pieces: Vec<Piece>,
}

/// Consecutive batches of one partition within a file. A restore keeps millions of these in memory.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
#[serde(from = "PieceFields", into = "PieceFields")]
#[repr(C, packed(4))]
pub(super) struct Piece {
    /// The index of its file.
    pub file: u32,
    pub position: u32,
    pub bytes_len: u32,
    /// The offset after its last batch.
    pub end: i64,
    pub records_count: u32,
    /// The low half of the checksum of its bytes.
    pub checksum: u32,
}

type PieceFields = (u32, u32, u32, i64, u32, u32);

/// A file of version 1.
#[derive(Debug, Deserialize)]
pub(super) struct PartitionFile {
    topic: TopicKey,
    partition: u32,
    kind: String,
    base: i64,
    start: i64,
    end: i64,
    since_ms: i64,
    records_count: u32,
    bytes_len: u64,
    checksum: String,
}

impl Run {
    /// Converts a run of version 1.
    pub fn upgrade(&mut self) {
        for partition in self.changes.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
            partition.unread_since_ms = partition.behind_since_ms;
        }
        for (index, file) in (0..).zip(std::mem::take(&mut self.files)) {
            let has_tombstones = file.kind == "tombstones";
            if has_tombstones {
                self.gaps.insert(file.topic.clone(), file.since_ms);
            }
            let PartitionFile { partition, base, start, end, records_count, bytes_len, .. } = file;
            let path = file.path(has_tombstones);
            let is_overcounted = start > base;
            let whole = WholeFile { checksum: file.checksum, has_tombstones, is_overcounted };
            let whole = Some(Box::new(whole));
            self.data.push(DataFile { path, bytes_len, start, whole, ..DataFile::default() });
            let pieces = vec![Piece { file: index, end, records_count, ..Piece::default() }];
            let saved = SavedPieces { partition, series: 0, since_ms: Some(file.since_ms), pieces };
            self.pieces.entry(file.topic).or_default().push(saved);
        }
    }

    /// Returns whether it names only its own files, and only such within the backup.
    pub fn is_valid(&self) -> bool {
        let is_inside =
            |path: &PathBuf| path.components().all(|part| matches!(part, Component::Normal(_)));
        let mut pieces = self.pieces.values().flatten().flat_map(|saved| &saved.pieces);
        self.data.iter().map(|file| &file.path).chain(&self.obsolete).all(is_inside)
            && pieces.all(|piece| (piece.file as usize) < self.data.len())
    }
}

impl State {
    pub fn apply(&mut self, changes: State) {
        self.topics.extend(changes.topics);
        self.configs.extend(changes.configs);
        self.groups.extend(changes.groups);
        self.definitions.extend(changes.definitions);
        self.unsaved_topics = changes.unsaved_topics.or(self.unsaved_topics.take());
        self.names_topics = changes.names_topics.or(self.names_topics);
        if changes.schemas.is_some() {
            self.schemas = changes.schemas;
        }
        for changes in changes.schema_changes {
            match &mut self.schemas {
                Some(schemas) => schemas.apply_changes(changes),
                None => self.schema_changes.push(changes),
            }
        }
    }

    pub fn changes_since(&self, earlier: &State) -> State {
        let both = self.schemas.as_ref().zip(earlier.schemas.as_ref());
        let schema_changes = both.and_then(|(now, earlier)| now.changes_since(earlier));
        State {
            topics: changed(&self.topics, &earlier.topics),
            configs: changed(&self.configs, &earlier.configs),
            groups: changed(&self.groups, &earlier.groups),
            definitions: changed(&self.definitions, &earlier.definitions),
            unsaved_topics: unless_equal(&self.unsaved_topics, &earlier.unsaved_topics),
            names_topics: self.names_topics.filter(|_| self.names_topics != earlier.names_topics),
            schemas: if both.is_some() { None } else { self.schemas.clone() },
            schema_changes: Vec::from_iter(schema_changes),
        }
    }

    pub fn partition(&self, key: &TopicKey, index: u32) -> Option<&SavedPartition> {
        self.topics.get(key)?.partitions.get(index as usize)
    }

    /// Returns the latest generation of a topic.
    pub fn latest(&self, name: &TopicName) -> Option<(&TopicKey, &SavedTopic)> {
        let key = |generation| TopicKey { name: name.clone(), generation };
        self.topics.range(key(0)..=key(u32::MAX)).next_back()
    }
}

impl TopicKey {
    pub fn tp(&self, partition: u32) -> TopicPartition {
        let index = i32::try_from(partition).ok().and_then(PartitionIndex::new);
        let partition = index.or(PartitionIndex::new(i32::MAX)).expect("not negative");
        TopicPartition { topic: self.name.clone(), partition }
    }
}

impl TryFrom<String> for TopicKey {
    type Error = String;

    fn try_from(text: String) -> Result<TopicKey, String> {
        let parse = |(name, generation): (&str, &str)| {
            Some(TopicKey {
                name: TopicName::new(name).ok()?,
                generation: generation.parse().ok()?,
            })
        };
        text.split_once('/').and_then(parse).ok_or_else(|| format!("invalid topic '{text}'"))
    }
}

impl From<TopicKey> for String {
    fn from(key: TopicKey) -> String {
        format!("{}/{}", key.name, key.generation)
    }
}

impl SavedConfigs {
    pub fn of(entries: &[ConfigEntry]) -> SavedConfigs {
        SavedConfigs { overrides: overrides(entries), inherited: inherited_values(entries) }
    }

    pub fn entries(&self) -> Vec<ConfigEntry> {
        let entry = |source| {
            move |(name, value): (&String, &String)| ConfigEntry {
                name: name.clone(),
                value: Some(value.clone()),
                source,
                read_only: false,
                sensitive: false,
                synonyms: Vec::new(),
                documentation: None,
            }
        };
        let inherited = self.inherited.iter().map(entry(ConfigSource::Default));
        self.overrides.iter().map(entry(ConfigSource::Topic)).chain(inherited).collect()
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.overrides.get(name).or(self.inherited.get(name)).map(String::as_str)
    }
}

impl DataFile {
    pub fn has_tombstones(&self) -> bool {
        self.whole.as_ref().is_some_and(|whole| whole.has_tombstones)
    }

    /// Returns the size of one of its pieces.
    pub fn len_of(&self, piece: &Piece) -> u64 {
        if self.whole.is_some() { self.bytes_len } else { piece.bytes_len.into() }
    }
}

impl From<PieceFields> for Piece {
    fn from((file, position, bytes_len, end, records_count, checksum): PieceFields) -> Piece {
        Piece { file, position, bytes_len, end, records_count, checksum }
    }
}

impl From<Piece> for PieceFields {
    fn from(it: Piece) -> PieceFields {
        (it.file, it.position, it.bytes_len, it.end, it.records_count, it.checksum)
    }
}

impl PartitionFile {
    fn path(&self, has_tombstones: bool) -> PathBuf {
        let PartitionFile { topic: TopicKey { name, generation }, partition, base, end, .. } = self;
        let mut path = PathBuf::new();
        if *generation > 1 {
            path.push(format!("generation.{generation}"));
        }
        path.push(format!("{name}-{partition}"));
        if has_tombstones {
            return path.join(format!("{end:020}.{base}.tombstones"));
        }
        path.join(format!("{base:020}.log"))
    }
}

/// Converts a stored offset.
pub(super) fn offset(number: i64) -> Offset {
    Offset::new(number).unwrap_or_default()
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn changed<K: Clone + Ord, V: Clone + PartialEq>(
    now: &BTreeMap<K, V>,
    earlier: &BTreeMap<K, V>,
) -> BTreeMap<K, V> {
    let mut changes = BTreeMap::new();
    for (key, value) in now.iter().filter(|(key, value)| earlier.get(*key) != Some(*value)) {
        changes.insert(key.clone(), value.clone());
    }
    changes
}

fn unless_equal<T: Clone + PartialEq>(now: &Option<T>, earlier: &Option<T>) -> Option<T> {
    if now == earlier { None } else { now.clone() }
}
