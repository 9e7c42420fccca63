//! Knows which topics of the target belong to this restore.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{PartitionTarget, Progress, Restore, WRITING_KEY};
use crate::client::{Cluster, TopicInfo, Topics};
use crate::records::text::list_of;
use crate::records::time::format_time;
use crate::tools::admin::topic_config::Configs;
use crate::tools::backup::format::TopicKey;
use crate::tools::backup::verify::Depth;
use crate::tools::copy::partitions_of;
use crate::tools::write::job::Entries;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{TopicName, TopicPartition};

/// Says that a topic has the first records of a moment, and no others.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Claim {
    /// Keeps the other entries of an earlier topic with the same name from counting.
    pub token: String,
    topic_id: Option<String>,
    source: TopicKey,
    until_ms: Option<i64>,
    includes_deleted: bool,
    /// The first source offset of each partition. A later run of the backup does not move it.
    starts: Vec<i64>,
    /// The end offset of each partition before its first record.
    bases: Vec<i64>,
    /// The saved overrides and the user's, as the topic last got them.
    pub configs: Configs,
}

/// A topic of the target before a run.
pub(super) enum Existing {
    Missing,
    Empty(TopicInfo),
    Claimed(TopicInfo, Claim),
}

impl Restore<'_> {
    /// Returns the state of each target. Fails if one has other records.
    pub(super) fn find_claims(&mut self, entries: &Entries) -> Result<Vec<Existing>, ToolError> {
        let cluster: Arc<Cluster> =
            self.to.wait(self.to.client.metadata(Topics::Named(&self.names)))?;
        let existing = self.names.iter().filter_map(|name| cluster.topics.get(name));
        let logs =
            self.to.watermarks(&Vec::from_iter(existing.flat_map(partitions_of)))?.require_all()?;
        let mut states = Vec::new();
        let mut occupied = Vec::new();
        for (index, name) in self.names.iter().enumerate() {
            let Some(topic) = cluster.topics.get(name).cloned() else {
                states.push(Existing::Missing);
                continue;
            };
            let claim = entries.get(&claim_key(name)).and_then(|it| serde_json::from_str(it).ok());
            let claim =
                claim.filter(|claim: &Claim| claim.topic_id == topic.id.map(|id| id.to_string()));
            let is_empty = |tp| logs.of(&tp).is_some_and(|(start, end)| start == end);
            let is_empty = partitions_of(&topic).into_iter().all(is_empty);
            // Its records have expired or were trimmed, and the user asks for them again.
            let is_emptied = is_empty
                && !entries.contains_key(WRITING_KEY)
                && self.moment.topics[index].records_count() > 0;
            match claim.map(|claim| self.check_claim(index, claim)) {
                Some(_) if is_emptied => states.push(Existing::Empty(topic)),
                Some(Ok(claim)) => states.push(Existing::Claimed(topic, claim)),
                Some(Err(_)) | None if is_empty => states.push(Existing::Empty(topic)),
                Some(Err(error)) => return Err(error),
                None => occupied.push(name),
            }
        }
        if !occupied.is_empty() {
            return Err(has_other_records(&list_of(occupied)));
        }

        for (topic, state) in self.moment.topics.iter_mut().zip(&states) {
            let Existing::Claimed(_, claim) = state else { continue };
            for (partition, start) in topic.partitions.iter_mut().zip(&claim.starts) {
                if std::mem::replace(&mut partition.start, *start) != *start {
                    partition.contents = None;
                }
            }
        }
        self.moment.verify(Depth::Batches)?;
        Ok(states)
    }

    /// Fails unless the records of a claim are the first ones of this moment.
    fn check_claim(&self, index: usize, claim: Claim) -> Result<Claim, ToolError> {
        let moment = &self.moment;
        let name = &self.names[index];
        if claim.source != moment.topics[index].key {
            return Err(has_other_records(name.as_str()));
        }
        if claim.until_ms == moment.until_ms && claim.includes_deleted == moment.includes_deleted {
            return Ok(claim);
        }
        let until = claim
            .until_ms
            .map_or("no --until".to_owned(), |ms| format!("--until {}", format_time(ms)));
        let deleted =
            if claim.includes_deleted { "--include-deleted" } else { "no --include-deleted" };
        let message =
            format!("topic '{name}' has the records of a restore with {until} and {deleted}");
        Err(ToolError::new(ToolErrorKind::TargetNotEmpty, message)
            .hint("repeat those flags to resume it, or restore beside it with --prefix"))
    }

    /// Returns the claim of a prepared topic, whose partitions end at `ends`.
    pub(super) fn claim(
        &self,
        index: usize,
        topic: &TopicInfo,
        earlier: Option<Claim>,
        ends: Vec<i64>,
    ) -> Claim {
        let saved = &self.moment.topics[index];
        let starts = saved.partitions.iter().map(|partition| partition.start).collect();
        let Some(mut claim) = earlier else {
            return Claim {
                token: format!("{:016x}", fastrand::u64(..)),
                topic_id: topic.id.map(|id| id.to_string()),
                source: saved.key.clone(),
                until_ms: self.moment.until_ms,
                includes_deleted: self.moment.includes_deleted,
                starts,
                bases: ends,
                configs: self.wanted_configs(saved),
            };
        };
        claim.bases.resize(claim.bases.len().max(ends.len()), 0);
        Claim { starts, configs: self.wanted_configs(saved), ..claim }
    }

    /// Commits the claims, and returns each partition with its stored progress.
    pub(super) fn store_claims(
        &self,
        claims: &[Claim],
        progress: &mut Progress<'_>,
    ) -> Result<Vec<PartitionTarget>, ToolError> {
        let mut targets = Vec::new();
        for (topic_index, (claim, name)) in claims.iter().zip(&self.names).enumerate() {
            let text = serde_json::to_string(claim).expect("the fields are plain values");
            progress.job.put(&claim_key(name), Some(&text))?;
            let source = &self.moment.topics[topic_index];
            for (number, base) in (0..).zip(&claim.bases).take(source.partitions.len()) {
                let tp = TopicPartition { topic: name.clone(), ..source.key.tp(number) };
                let key = count_key(&tp);
                let mut written_count = progress.entries.get(&key).and_then(|it| it.parse().ok());
                if !progress
                    .entries
                    .get(&claim_key(name))
                    .is_some_and(|it| it.contains(&claim.token))
                {
                    progress.job.put(&key, None)?;
                    written_count = None;
                }
                let written_count = written_count.unwrap_or(0);
                targets.push(PartitionTarget {
                    topic_index,
                    index: number as usize,
                    tp,
                    base: *base,
                    written_count,
                });
            }
        }
        progress.job.put(WRITING_KEY, Some(""))?;
        progress.job.commit()?;
        Ok(targets)
    }
}

/// The entry has the number of records that the partition is known to have.
pub(super) fn count_key(tp: &TopicPartition) -> String {
    format!("restore:records:{}:{}", tp.topic, tp.partition)
}

fn claim_key(topic: &TopicName) -> String {
    format!("restore:topic:{topic}")
}

pub(super) fn has_other_records(topics: &str) -> ToolError {
    let message = format!("cannot restore into topics that have other records: {topics}");
    ToolError::new(ToolErrorKind::TargetNotEmpty, message).hint(
        "restore beside them with --prefix, leave them out with -t or --exclude, or delete them",
    )
}
