//! The contents of a backup's manifest and run files. Every later release must read them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::client::{ConfigEntry, ConfigSource};
use crate::registry::archive::Archive;
use crate::tools::admin::topic_config::{Configs, inherited_values, overrides};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

pub(super) const VERSION: u32 = 1;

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

/// What one run has added.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct Run {
    pub previous_checksum: String,
    /// The time of the complete run before it, or 0.
    pub since_ms: i64,
    /// When it fetched the end offsets.
    pub time_ms: i64,
    /// An incomplete run only spares the next one its work. A restore needs a complete one after it.
    pub is_complete: bool,
    pub changes: State,
    pub files: Vec<SavedFile>,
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
    pub schemas: Option<Archive>,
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
    pub behind_since_ms: Option<i64>,
    /// Whether compaction has removed offsets that were not saved, and the keys are not compared yet.
    pub may_lack_tombstones: bool,
}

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

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct SavedFile {
    pub topic: TopicKey,
    pub partition: u32,
    pub kind: FileKind,
    /// The number in the file's name.
    pub base: i64,
    /// The records before this offset do not count. A trim can end within a batch.
    pub start: i64,
    /// The partition's [`SavedPartition::end`] after this file.
    pub end: i64,
    /// Its records were written to the cluster after this time.
    pub since_ms: i64,
    pub records_count: u64,
    pub bytes_len: u64,
    pub checksum: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FileKind {
    /// The batches of the cluster.
    Records,
    /// Replacements for lost tombstones. Each has the offset of the record that it deletes.
    Tombstones,
}

impl State {
    pub fn apply(&mut self, changes: State) {
        self.topics.extend(changes.topics);
        self.configs.extend(changes.configs);
        self.groups.extend(changes.groups);
        self.definitions.extend(changes.definitions);
        self.unsaved_topics = changes.unsaved_topics.or(self.unsaved_topics.take());
        self.schemas = changes.schemas.or(self.schemas.take());
    }

    pub fn changes_since(&self, earlier: &State) -> State {
        State {
            topics: changed(&self.topics, &earlier.topics),
            configs: changed(&self.configs, &earlier.configs),
            groups: changed(&self.groups, &earlier.groups),
            definitions: changed(&self.definitions, &earlier.definitions),
            unsaved_topics: unless_equal(&self.unsaved_topics, &earlier.unsaved_topics),
            schemas: unless_equal(&self.schemas, &earlier.schemas),
        }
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

impl SavedFile {
    /// Returns the path within the backup. The first generations form a Kafka data directory.
    pub fn path(&self) -> PathBuf {
        let SavedFile { topic: TopicKey { name, generation }, partition, base, end, .. } = self;
        let mut path = PathBuf::new();
        if *generation > 1 {
            path.push(format!("generation.{generation}"));
        }
        path.push(format!("{name}-{partition}"));
        path.join(match self.kind {
            FileKind::Records => format!("{base:020}.log"),
            FileKind::Tombstones => format!("{end:020}.{base}.tombstones"),
        })
    }
}

/// Converts a stored offset.
pub(super) fn offset(number: i64) -> Offset {
    Offset::new(number).unwrap_or_default()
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
