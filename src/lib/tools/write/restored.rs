//! Tells other jobs which topics a restore has written.
//!
//! A restore gives records new offsets, and brings back no job's progress. So a job without progress
//! may have handled them before, and an offset from an earlier time may name another record.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::job::{Entries, Job, ProgressStore};
use crate::client::{Isolation, TopicInfo, Topics};
use crate::records::time::now_ms;
use crate::tools::admin::state_topics::PROGRESS_PREFIX;
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicName, TopicPartition, WallMs};

/// The start of the transactional id of every restore.
pub(in crate::tools) const RESTORE_ID_PREFIX: &str = "klog-restore-";
/// The key of an [`Origin`] in a restore's progress is this and the topic's name.
const KEY_PREFIX: &str = "restore:origin:";

/// The topics of a cluster that have been restored.
#[derive(Clone, Debug, Default)]
pub struct RestoredTopics(BTreeMap<TopicName, Origin>);

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Origin {
    topic_id: Option<String>,
    /// The offset after the restored records, by partition.
    ends: Vec<i64>,
    /// When a restore last began to add records.
    time_ms: i64,
}

impl RestoredTopics {
    /// Reads the progress topics of all restores, as far as the user may.
    pub fn fetch(to: Endpoint<'_>, reporter: &dyn Reporter) -> Result<RestoredTopics, ToolError> {
        let cluster = to.wait(to.client.metadata(Topics::All))?;
        let prefix = format!("{PROGRESS_PREFIX}{RESTORE_ID_PREFIX}");
        let tolerate = |error: ToolError| {
            if error.is_retriable() {
                return Err(error);
            }
            reporter.warn(&format!("cannot tell which topics were restored: {error}"));
            Ok(())
        };
        let defaults = cluster.topics.keys().filter(|name| name.as_str().starts_with(&prefix));
        let mut stores = BTreeSet::from_iter(defaults.cloned());
        match ProgressStore::named_topics(to, &cluster, reporter) {
            Ok(named) => stores.extend(named),
            Err(error) => tolerate(error)?,
        }
        let mut origins = Vec::new();
        for store in &stores {
            match ProgressStore::in_topic(store).peek(to, reporter) {
                Ok(entries) => origins.extend(entries.iter().filter_map(parse)),
                Err(error) => tolerate(error)?,
            }
        }
        origins.retain(|(name, origin)| {
            cluster.topics.get(name).is_some_and(|topic| id_of(topic) == origin.topic_id)
        });
        // The latest restore of a topic wins.
        origins.sort_by_key(|(_, origin)| origin.time_ms);
        Ok(RestoredTopics(origins.into_iter().collect()))
    }

    /// Returns whether a topic has restored records. If so, fails unless the user has said where a
    /// shipper without positions starts.
    pub fn check_first_run(
        &self,
        to: Endpoint<'_>,
        topic: &TopicInfo,
        names_start: bool,
    ) -> Result<bool, ToolError> {
        if !self.0.contains_key(&topic.name) {
            return Ok(false);
        }
        let stored = to.stored_ranges(topic, Isolation::ReadUncommitted)?;
        let has_restored = stored.iter().any(|(tp, range)| range.start < self.end(tp));
        if !has_restored || names_start {
            return Ok(has_restored);
        }
        let message = format!(
            "topic '{}' was restored from a backup without the positions of its shippers, so it may \
             already have the lines of these files",
            topic.name
        );
        Err(ToolError::new(ToolErrorKind::StateTopic, message)
            .hint("ship all lines with -o start, or only new ones with -o end"))
    }

    /// Returns the offset after the restored records of a partition.
    pub(in crate::tools) fn end(&self, tp: &TopicPartition) -> Offset {
        let index = tp.partition.get().unsigned_abs() as usize;
        let end = self.0.get(&tp.topic).and_then(|origin| origin.ends.get(index));
        end.copied().and_then(Offset::new).unwrap_or_default()
    }

    /// Returns whether a topic was restored after `time`, so that its offsets of that time are void.
    pub(in crate::tools) fn is_renumbered_since(&self, topic: &str, time: Option<WallMs>) -> bool {
        self.0.get(topic).is_some_and(|origin| time.is_none_or(|time| time.0 < origin.time_ms))
    }
}

/// Stores in the progress of a restore that it fills the partitions of `topic` up to `ends`.
/// `entries` are those of its earlier runs.
pub(in crate::tools) fn mark_restored(
    job: &mut Job<'_>,
    entries: &Entries,
    topic: &TopicInfo,
    ends: Vec<i64>,
) -> Result<(), ToolError> {
    let key = format!("{KEY_PREFIX}{}", topic.name);
    let origin = Origin { topic_id: id_of(topic), ends, time_ms: now_ms() };
    let stored = entries.get_key_value(&key).and_then(parse);
    if stored.is_some_and(|(_, it)| it.topic_id == origin.topic_id && it.ends == origin.ends) {
        return Ok(());
    }
    job.put(&key, Some(&serde_json::to_string(&origin).expect("the fields are plain values")))
}

fn parse((key, text): (&String, &String)) -> Option<(TopicName, Origin)> {
    // In a topic that the user has named, the owner precedes the key.
    let key = key.rsplit(' ').next()?;
    let name = TopicName::new(key.strip_prefix(KEY_PREFIX)?).ok()?;
    Some((name, serde_json::from_str(text).ok()?))
}

fn id_of(topic: &TopicInfo) -> Option<String> {
    topic.id.map(|id| id.to_string())
}
