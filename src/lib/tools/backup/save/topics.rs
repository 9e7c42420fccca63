//! Compares the topics of a cluster with those of its backup.

use std::collections::BTreeSet;

use super::{BackupParams, Saver};
use crate::client::{Cluster, ErrorCode, Isolation, TopicInfo, Topics, concurrently};
use crate::records::time::format_time;
use crate::tools::admin::hidden_topics::hidden_topics;
use crate::tools::admin::state_topics::SCHEMAS_TOPIC;
use crate::tools::admin::topic_config::DESCRIBE_TIMEOUT;
use crate::tools::backup::format::{SavedConfigs, SavedPartition, SavedTopic, TopicKey};
use crate::tools::copy::partitions_of;
use crate::tools::log_end::wait_until_readable;
use crate::tools::offsets::Watermarks;
use crate::tools::write::create::source_configs;
use crate::tools::write::job::replicas_of;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{LeaderEpoch, TopicName, TopicPartition};

impl Saver<'_, '_> {
    /// Returns the logs of the partitions that have a leader.
    pub(super) fn fetch_ends(&mut self, topics: &[TopicInfo]) -> Result<Watermarks, ToolError> {
        let from = self.backup.from;
        let tps = Vec::from_iter(topics.iter().flat_map(partitions_of));
        let mut logs = from.watermarks_at(&tps, Isolation::ReadCommitted)?;
        let mut failed = std::mem::take(&mut logs.failed);
        let mut hidden = BTreeSet::new();
        let BackupParams { timeout, follows, .. } = self.backup.params;
        if !follows {
            let tps = Vec::from_iter(logs.partitions().cloned());
            let wait = wait_until_readable(from.client, &tps, None, timeout, self.backup.reporter);
            for (topic, error) in from.wait(wait)? {
                hidden.insert(topic);
                self.summary.errors.push(error);
            }
            logs = from.watermarks_at(&tps, Isolation::ReadCommitted)?;
            failed.append(&mut logs.failed);
        }
        self.ends.extend(logs.end_offsets());
        for (tp, error) in failed {
            self.give_up(&tp, error);
        }

        // The records behind an open transaction were written before this run, but a later run saves
        // them.
        let tps = Vec::from_iter(logs.partitions().cloned());
        let written = from.watermarks(&tps)?;
        let is_held_back = |tp: &TopicPartition| {
            let end = |logs: &Watermarks| logs.of(tp).map(|(_, end)| end);
            end(&logs) < end(&written) && (hidden.contains(&tp.topic) || follows)
        };
        self.held_back = tps.into_iter().filter(is_held_back).collect();
        if follows {
            self.find_hanging(&logs, &written);
        }
        Ok(logs)
    }

    pub(super) fn update_topics(
        &mut self,
        cluster: &Cluster,
        topics: &[TopicInfo],
        logs: &Watermarks,
    ) -> Result<(), ToolError> {
        let since_ms = self.manifest().time_ms;
        for partition in self.state.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
            partition.behind_since_ms.get_or_insert(since_ms);
            partition.unread_since_ms.get_or_insert(since_ms);
        }
        self.mark_deleted(cluster)?;
        let truncated = self.find_truncated(topics, logs)?;
        for topic in topics {
            self.update_topic(topic, logs, truncated.contains(&topic.name));
        }
        self.update_moving_replicas(topics);
        let hidden = self.report_hidden(cluster)?;
        let existing = cluster.topics.keys().chain(&hidden);
        let unsaved = existing.filter(|name| self.state.latest(name).is_none());
        self.state.unsaved_topics = Some(unsaved.map(TopicName::to_string).collect());
        Ok(())
    }

    /// Saves the replication factor that a topic has after its reassignments. Until then, a partition
    /// lists its old and its new replicas, and not all of them are in sync.
    fn update_moving_replicas(&mut self, topics: &[TopicInfo]) {
        let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
        if partitions.all(|partition| partition.in_sync.len() >= partition.replicas.len()) {
            return;
        }
        // The records must be saved even if the cluster has no controller.
        let from = self.backup.from;
        let admin = from.client.admin().within(DESCRIBE_TIMEOUT);
        let Ok((cluster, _)) = from.wait(admin.after_reassignments()) else { return };
        for (name, key) in &self.keys {
            if let Some(replicas) = cluster.topics.get(name).and_then(replicas_of)
                && let Some(saved) = self.state.topics.get_mut(key)
            {
                saved.replicas = replicas;
            }
        }
    }

    /// Returns the topics that the user may not describe, and adds an error for each that is wanted.
    /// [`Self::mark_deleted`] has done that for those that an earlier run has saved.
    fn report_hidden(&mut self, cluster: &Cluster) -> Result<Vec<TopicName>, ToolError> {
        let from = self.backup.from;
        let hidden = from.wait(hidden_topics(from.client, cluster))?;
        for name in &hidden {
            let is_saved = self.state.latest(name).is_some_and(|(_, topic)| !topic.is_deleted);
            let has_state = name.as_str().starts_with("__") || name.as_str() == SCHEMAS_TOPIC;
            if !is_saved && !has_state && (self.backup.params.is_selected)(name.as_str()) {
                self.summary.errors.push(hidden_error(name, ErrorCode::TopicAuthorizationFailed));
            }
        }
        Ok(hidden)
    }

    /// Marks the topics that the cluster no longer has. An ACL can hide a topic too.
    fn mark_deleted(&mut self, cluster: &Cluster) -> Result<(), ToolError> {
        let live = self.state.topics.iter().filter(|(_, topic)| !topic.is_deleted);
        let missing =
            live.map(|(key, _)| key).filter(|key| !cluster.topics.contains_key(&key.name));
        let missing = Vec::from_iter(missing.cloned());
        if missing.is_empty() {
            return Ok(());
        }
        let from = self.backup.from;
        let names = Vec::from_iter(missing.iter().map(|key| key.name.clone()));
        let found = from.wait(from.client.metadata(Topics::Named(&names)))?;
        for key in missing {
            match found.failed.get(key.name.as_str()) {
                Some(ErrorCode::UnknownTopicOrPartition) => self.end_generation(&key, "deleted"),
                Some(code) if (self.backup.params.is_selected)(key.name.as_str()) => {
                    self.summary.errors.push(hidden_error(&key.name, *code));
                }
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    fn end_generation(&mut self, key: &TopicKey, event: &str) {
        let last_ms = self.manifest().time_ms;
        let topic = self.state.topics.get_mut(key).expect("the key is from the state");
        let read_ms = topic.partitions.iter().filter_map(|it| it.unread_since_ms).min();
        let time = format_time(read_ms.filter(|ms| *ms > 0).unwrap_or(last_ms));
        if !std::mem::replace(&mut topic.is_deleted, true) {
            self.backup.reporter.warn(&format!(
                "topic '{0}' was {event}; to get its earlier records, restore with: -t {0} --until {time}",
                key.name
            ));
        }
    }

    /// Returns the topics that no longer have saved records at their offsets.
    fn find_truncated(
        &mut self,
        topics: &[TopicInfo],
        logs: &Watermarks,
    ) -> Result<BTreeSet<TopicName>, ToolError> {
        let mut ends = Vec::new();
        let mut epochs = Vec::new();
        for topic in topics {
            let Some((_, saved)) = self.state.latest(&topic.name) else { continue };
            if is_recreated(saved, topic) {
                continue;
            }
            for (tp, saved) in partitions_of(topic).into_iter().zip(&saved.partitions) {
                let Some((_, end)) = logs.of(&tp) else { continue };
                // A log that has grown again can end after the saved records.
                if let Some(epoch) = saved.epoch.and_then(LeaderEpoch::new) {
                    epochs.push((tp.clone(), epoch));
                }
                ends.push((tp, end));
            }
        }
        let from = self.backup.from;
        for (tp, found) in from.wait(from.client.admin().ends_of_epochs(&epochs))? {
            match found {
                Ok(found) => ends.extend(found.map(|(_, end)| (tp, end))),
                Err(error) if error.is_unsupported() => {}
                Err(error) => self.give_up(&tp, error),
            }
        }

        let mut truncated = BTreeSet::new();
        for (tp, end) in ends {
            let Some((_, saved)) = self.state.latest(&tp.topic) else { continue };
            let saved_end = saved.partitions[tp.partition.get().unsigned_abs() as usize].end;
            if end.get() < saved_end && truncated.insert(tp.topic.clone()) {
                self.losses.push(format!(
                    "{tp} was saved up to offset {saved_end}, but the cluster has lost the records \
                     from offset {end} on; the topic is saved again from its start"
                ));
            }
        }
        Ok(truncated)
    }

    fn update_topic(&mut self, topic: &TopicInfo, logs: &Watermarks, is_truncated: bool) {
        let since_ms = self.manifest().time_ms;
        let latest = self.state.latest(&topic.name);
        // Whether all records of new partitions were written after the last run.
        let mut is_watched = !is_truncated;
        let key = match latest.map(|(key, saved)| (key.clone(), is_recreated(saved, topic))) {
            Some((key, false)) if !is_truncated => key,
            Some((key, _)) => {
                self.end_generation(&key, if is_truncated { "truncated" } else { "recreated" });
                self.next_key(&topic.name)
            }
            None => {
                let unsaved = self.committed.unsaved_topics.as_ref();
                is_watched = since_ms > 0
                    && unsaved.is_some_and(|names| !names.contains(topic.name.as_str()));
                self.next_key(&topic.name)
            }
        };

        let saved = self.state.topics.entry(key.clone()).or_default();
        saved.id = topic.id.map(|id| id.to_string());
        saved.replicas = replicas_of(topic).unwrap_or(1);
        saved.is_deleted = false;
        let earlier = saved.partitions.iter().filter_map(|it| it.behind_since_ms).min();
        let behind_since_ms = earlier.or(Some(if is_watched { since_ms } else { 0 }));
        let unread_since_ms = saved.partitions.iter().filter_map(|it| it.unread_since_ms).min();
        let unread_since_ms = unread_since_ms.or(behind_since_ms);
        let new = SavedPartition { behind_since_ms, unread_since_ms, ..SavedPartition::default() };
        saved.partitions.resize(topic.partitions.len(), new);
        for (tp, saved) in partitions_of(topic).into_iter().zip(&mut saved.partitions) {
            if let Some((start, _)) = logs.of(&tp) {
                saved.log_start = start.get();
            }
            if saved.behind_since_ms == Some(0) && saved.end == 0 {
                self.loose_starts.insert(tp);
            }
        }
        self.keys.insert(topic.name.clone(), key);
    }

    /// A file system may ignore the case of names, so such topics share their generations.
    fn next_key(&self, name: &TopicName) -> TopicKey {
        let keys = self.state.topics.keys();
        let alike = keys.filter(|key| key.name.as_str().eq_ignore_ascii_case(name.as_str()));
        let last = alike.map(|key| key.generation).max().unwrap_or(0);
        TopicKey { name: name.clone(), generation: last + 1 }
    }

    /// A topic whose configs cannot be read keeps the earlier ones.
    pub(super) fn update_configs(&mut self) -> Result<(), ToolError> {
        let from = self.backup.from;
        let requests = self.keys.keys().map(|name| source_configs(from.client, name));
        for (key, entries) in self.keys.values().zip(from.wait(concurrently(requests))) {
            match entries {
                Ok(entries) => {
                    drop(self.state.configs.insert(key.clone(), SavedConfigs::of(&entries)))
                }
                Err(error) if error.is_retriable() && error.code().is_none() => {
                    return Err(error.into());
                }
                Err(error) => {
                    let context = format!("cannot save the configs of topic '{}'", key.name);
                    self.summary.errors.push(ToolError::from(error).context(context));
                }
            }
        }
        Ok(())
    }
}

fn hidden_error(name: &TopicName, code: ErrorCode) -> ToolError {
    let message = format!("cannot save topic '{name}': {}", code.name());
    ToolError::new(ToolErrorKind::TopicHidden, message).hint("to leave it out, use --exclude")
}

fn is_recreated(saved: &SavedTopic, topic: &TopicInfo) -> bool {
    match (&saved.id, topic.id) {
        (Some(saved), Some(id)) if *saved != id.to_string() => true,
        (None, _) | (_, None) if saved.is_deleted => true,
        _ => topic.partitions.len() < saved.partitions.len(),
    }
}
