//! Knows which topics of the target belong to this restore.
//!
//! A claim pairs the end of its moment in each source partition with the target's offset there. A
//! later run counts back from that pair. So it need not read what the target has, and the backup may
//! have expired it.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{PartitionTarget, Progress, Restore, WRITING_KEY};
use crate::client::{Cluster, TopicInfo, Topics};
use crate::records::text::list_of;
use crate::records::time::format_time;
use crate::tools::admin::topic_config::Configs;
use crate::tools::backup::format::TopicKey;
use crate::tools::backup::selected::MomentPartition;
use crate::tools::backup::verify::Depth;
use crate::tools::copy::partitions_of;
use crate::tools::write::job::Entries;
use crate::tools::{Endpoint, ToolError, ToolErrorKind};
use crate::types::{TopicName, TopicPartition};

const EXPIRED: &str = "records that it was to get have expired from the backup";
const LATER_STATE: &str = "it has a later state than the backup";

/// Says that a topic has the first records of a moment, and no others.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Claim {
    /// Keeps the other entries of an earlier topic with the same name from counting.
    pub token: String,
    topic_id: Option<String>,
    source: TopicKey,
    until_ms: Option<i64>,
    /// What the user has written for that time, until the restore has ended.
    #[serde(default)]
    until_text: Option<String>,
    includes_deleted: bool,
    /// The first source offset of each partition. It moves only over records that the target has.
    starts: Vec<i64>,
    /// The target's offset of the first record from there on.
    bases: Vec<i64>,
    /// Where each partition ends once the run has written it. Release 0.3.0 did not store this.
    #[serde(default)]
    ends: Vec<PartitionEnd>,
    /// The number of written records that precede the starts.
    #[serde(default)]
    pub earlier_count: u64,
    /// For each partition that was saved afresh, the source offset before which the target has other
    /// records than the backup. So no earlier offset can be translated.
    #[serde(default)]
    pub renewed_at: BTreeMap<usize, i64>,
    /// The partitions that were saved afresh since the last run, and their ends in the target.
    #[serde(skip)]
    pub renewed: Vec<(usize, i64)>,
    /// Whether damaged records were left out.
    #[serde(default)]
    has_damage: bool,
    /// The saved overrides and the user's, as the topic last got them.
    pub configs: Configs,
    /// The offset up to which each partition of the target is known to be written.
    #[serde(skip)]
    written: Vec<i64>,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
struct PartitionEnd {
    series: i64,
    source: i64,
    target: i64,
}

/// A topic of the target before a run.
pub(super) enum Existing {
    Missing,
    Empty(TopicInfo),
    Claimed(TopicInfo, Box<Claim>),
}

impl Restore<'_> {
    /// Returns the state of each target. Fails if one has other records. A topic that the moment
    /// cannot continue is left out, so that a standby still gets the others.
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
                states.push(Ok(Existing::Missing));
                continue;
            };
            let claim = entries.get(&claim_key(name)).and_then(|it| Claim::parse(it, &topic));
            let is_empty = |tp| logs.of(&tp).is_some_and(|(start, end)| start == end);
            let is_empty = partitions_of(&topic).into_iter().all(is_empty);
            let source = &self.moment.topics[index].key;
            let is_recreated = claim.as_ref().is_some_and(|claim| claim.source != *source);
            match claim.map(|claim| self.check_flags(index, claim)) {
                Some(Ok(mut claim)) if !is_recreated => {
                    claim.load_written(name, source, entries);
                    states.push(Ok(Existing::Claimed(topic, Box::new(claim))));
                }
                _ if is_empty => states.push(Ok(Existing::Empty(topic))),
                Some(Ok(_)) => {
                    states.push(Err(cannot_continue(name, "its source was recreated or truncated")))
                }
                Some(Err(error)) => return Err(error),
                None => occupied.push(name),
            }
        }
        if !occupied.is_empty() {
            return Err(has_other_records(&list_of(occupied)));
        }

        let states = self.keep_topics(states, Restore::skip_written)?;
        self.moment.verify(Depth::Batches)?;
        self.keep_topics(states.into_iter().map(Ok).collect(), Restore::move_bases)
    }

    /// Applies a step to each claim, and leaves out the topics that have an error.
    fn keep_topics(
        &mut self,
        mut states: Vec<Result<Existing, ToolError>>,
        step: fn(&mut Self, usize, &mut Claim) -> Result<(), &'static str>,
    ) -> Result<Vec<Existing>, ToolError> {
        for (index, state) in states.iter_mut().enumerate() {
            if let Ok(Existing::Claimed(_, claim)) = state
                && let Err(reason) = step(self, index, claim)
            {
                *state = Err(cannot_continue(&self.names[index], reason));
            }
        }
        let mut kept = Vec::new();
        for state in states {
            match state {
                Ok(state) => kept.push(state),
                Err(error) if self.names.len() == 1 => return Err(error),
                Err(error) => {
                    self.moment.topics.remove(kept.len());
                    self.names.remove(kept.len());
                    self.left_out.push(error);
                }
            }
        }
        Ok(kept)
    }

    /// Tells the partitions of the moment what the target has of them.
    fn skip_written(&mut self, index: usize, claim: &mut Claim) -> Result<(), &'static str> {
        let topic = &self.moment.topics[index];
        // New configs must suit all records, and the stored counts are those of intact pieces.
        let counts_suffice = claim.configs == self.wanted_configs(topic)
            && claim.until_ms.is_none()
            && !claim.has_damage;
        let is_compacted = topic.is_compacted();
        if topic.partitions.len() < claim.starts.len() {
            return Err(LATER_STATE);
        }
        let partitions = &mut self.moment.topics[index].partitions;
        for (number, (partition, start)) in partitions.iter_mut().zip(&claim.starts).enumerate() {
            let end = claim.ends.get(number);
            let is_renewed = is_compacted && partition.series != end.map_or(0, |end| end.series);
            // Without the earlier series, nothing says which of its records the target has.
            if is_renewed && end.is_none_or(|end| claim.written[number] < end.target) {
                return Err("it was saved afresh before that restore had ended");
            }
            let Some(end) = end else {
                if partition.expired_end > *start {
                    return Err(EXPIRED);
                }
                partition.select(*start, 0, false);
                continue;
            };
            if partition.end < end.source {
                return Err(LATER_STATE);
            }
            if is_renewed {
                partition.select(end.source, end.source, false);
                claim.renewed.push((number, end.target));
            } else if claim.written[number] < end.target {
                partition.select(*start, end.source, false);
            } else {
                let start = partition.start.min(end.source).max(*start);
                partition.select(start, end.source, counts_suffice);
            }
        }
        Ok(())
    }

    /// Counts back from the ends of a claim, now that the moment is verified.
    fn move_bases(&mut self, index: usize, claim: &mut Claim) -> Result<(), &'static str> {
        let topic = &self.moment.topics[index];
        for (number, (partition, end)) in topic.partitions.iter().zip(&claim.ends).enumerate() {
            let counts = partition.contents.as_ref().map(|contents| &contents.counts_before);
            let count = counts.and_then(|it| it.get(&end.source)).copied().unwrap_or(0);
            let base = end.target.saturating_sub_unsigned(count);
            let old_base = std::mem::replace(&mut claim.bases[number], base);
            let is_unfinished = claim.written[number] < end.target;
            if base < old_base || (base > old_base && is_unfinished && topic.has_damage()) {
                return Err("the backup now has other records for it");
            }
            if base > claim.written[number] {
                return Err(EXPIRED);
            }
            claim.earlier_count += base.abs_diff(old_base);
        }
        Ok(())
    }

    /// Returns an error for each partition that goes on after records which the backup lacks.
    pub(super) fn find_holes(&self, states: &[Existing]) -> Vec<ToolError> {
        let mut errors = Vec::new();
        for (topic, state) in self.moment.topics.iter().zip(states) {
            let Existing::Claimed(_, claim) = state else { continue };
            for (partition, end) in topic.partitions.iter().zip(&claim.ends) {
                let missing_end = partition.lost_end.max(partition.expired_end);
                if missing_end <= end.source {
                    continue;
                }
                let message = format!(
                    "the target lacks records of {} between its offsets {} and {}: they were \
                     deleted before a run saved them, or have expired from the backup",
                    partition.tp,
                    end.source,
                    missing_end - 1
                );
                let hint = "it gets the later records; run the backup and the restore more often";
                errors.push(ToolError::new(ToolErrorKind::SourceGap, message).hint(hint));
            }
        }
        errors
    }

    /// Returns the moment of an unfinished restore whose `--until` had this text.
    pub(super) fn stored_until(
        (to, entries): (Endpoint<'_>, &Entries),
        text: &str,
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Result<Option<i64>, ToolError> {
        let cluster = to.wait(to.client.metadata(Topics::All))?;
        let topics = cluster.topics.values();
        let claims = topics.filter_map(|it| Claim::parse(entries.get(&claim_key(&it.name))?, it));
        let mut claims = claims.filter(|claim| is_selected(claim.source.name.as_str()));
        Ok(claims.find(|it| it.until_text.as_deref() == Some(text)).and_then(|it| it.until_ms))
    }

    /// Makes a relative `--until` mean a new moment again.
    pub(super) fn finish_claims(
        &self,
        claims: Vec<Claim>,
        progress: &mut Progress<'_>,
    ) -> Result<(), ToolError> {
        for (mut claim, name) in claims.into_iter().zip(&self.names) {
            if claim.until_text.take().is_some() {
                claim.store(name, progress)?;
            }
        }
        Ok(())
    }

    /// Fails unless a claim is of a restore with the same flags.
    fn check_flags(&self, index: usize, claim: Claim) -> Result<Claim, ToolError> {
        let moment = &self.moment;
        let name = &self.names[index];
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
        let earlier_count = earlier.as_ref().map_or(0, |earlier| earlier.earlier_count);
        let renewed_at = earlier.as_ref().map(|it| it.renewed_at.clone()).unwrap_or_default();
        let (token, mut bases, written) = match earlier {
            Some(earlier) => (earlier.token, earlier.bases, earlier.written),
            None => (format!("{:016x}", fastrand::u64(..)), ends, Vec::new()),
        };
        bases.resize(bases.len().max(saved.partitions.len()), 0);
        let end = |(partition, base): (&MomentPartition, &i64)| PartitionEnd {
            series: partition.series,
            source: partition.end,
            target: base.saturating_add_unsigned(partition.records_count()),
        };
        Claim {
            token,
            topic_id: topic.id.map(|id| id.to_string()),
            source: saved.key.clone(),
            until_ms: self.moment.until_ms,
            until_text: self.params.until_text.map(str::to_owned),
            includes_deleted: self.moment.includes_deleted,
            starts: saved.partitions.iter().map(|partition| partition.start).collect(),
            ends: saved.partitions.iter().zip(&bases).map(end).collect(),
            bases,
            earlier_count,
            renewed_at,
            renewed: Vec::new(),
            has_damage: saved.has_damage(),
            configs: self.wanted_configs(saved),
            written,
        }
    }

    /// Commits the claims, and returns each partition with its stored progress.
    pub(super) fn store_claims(
        &self,
        claims: &[Claim],
        progress: &mut Progress<'_>,
    ) -> Result<Vec<PartitionTarget>, ToolError> {
        let mut targets = Vec::new();
        for (topic_index, (claim, name)) in claims.iter().zip(&self.names).enumerate() {
            claim.store(name, progress)?;
            let source = &self.moment.topics[topic_index];
            for (number, base) in (0_u32..).zip(&claim.bases).take(source.partitions.len()) {
                let tp = TopicPartition { topic: name.clone(), ..source.key.tp(number) };
                let written = claim.written.get(number as usize).unwrap_or(base);
                let written_count = u64::try_from(written - base).unwrap_or(0);
                progress.job.put(&count_key(&tp), Some(&written_count.to_string()))?;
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

impl Claim {
    /// Returns `None` for the claim of an earlier topic with the same name.
    fn parse(text: &str, topic: &TopicInfo) -> Option<Claim> {
        let claim: Claim = serde_json::from_str(text).ok()?;
        let is_valid =
            claim.ends.len() <= claim.starts.len() && claim.starts.len() <= claim.bases.len();
        (is_valid && claim.topic_id == topic.id.map(|id| id.to_string())).then_some(claim)
    }

    /// Makes the new series of a partition follow this offset of the target.
    pub fn renew(&mut self, number: usize, target_end: i64) {
        self.bases[number] = target_end;
        self.written[number] = target_end;
        self.renewed_at.insert(number, self.ends[number].source);
    }

    fn store(&self, name: &TopicName, progress: &mut Progress<'_>) -> Result<(), ToolError> {
        let text = serde_json::to_string(self).expect("the fields are plain values");
        progress.job.put(&claim_key(name), Some(&text))
    }

    fn load_written(&mut self, name: &TopicName, source: &TopicKey, entries: &Entries) {
        for (number, base) in (0..).zip(&self.bases).take(self.starts.len()) {
            let tp = TopicPartition { topic: name.clone(), ..source.tp(number) };
            let count = entries.get(&count_key(&tp)).and_then(|it| it.parse().ok());
            self.written.push(base.saturating_add_unsigned(count.unwrap_or(0)));
        }
    }
}

fn cannot_continue(topic: &TopicName, reason: &str) -> ToolError {
    let message = format!("cannot add to the earlier restore of topic '{topic}': {reason}");
    ToolError::new(ToolErrorKind::TargetNotEmpty, message)
        .hint("delete it in the target and run the same command again, or use --exclude")
}

/// The entry has the number of records from the claim's base on that the partition is known to have.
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
