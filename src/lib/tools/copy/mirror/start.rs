//! Decides where each partition of a mirror starts, from the checkpoints of earlier runs.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use super::{Checkpoints, Mirror, Skipped};
use crate::client::{ClientError, Cluster, Isolation, Position, TopicInfo, try_concurrently};
use crate::records::error::Context as _;
use crate::tools::copy::{Copier, GAP_HINT};
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{self, Watermarks, is_unknown_topic};
use crate::tools::read::source::gap_error;
use crate::tools::write::target::{Target, TargetRules};
use crate::tools::{ToolError, ToolErrorKind, log_end};
use crate::types::{Offset, TopicName, TopicPartition};

/// The offsets from which a run starts.
pub struct StartOffsets {
    pub(super) positions: Vec<(TopicPartition, Position, Option<Offset>)>,
    /// The checkpoints of earlier runs.
    pub(super) saved: Checkpoints,
    /// The topics whose target has records from elsewhere.
    appended: BTreeSet<TopicName>,
    /// The source metadata that the offsets refer to.
    as_of: Arc<Cluster>,
    /// The number of offsets left to copy.
    pub total: i64,
}

impl StartOffsets {
    /// Adds a partition whose offsets in the source are not known yet, without an end offset.
    fn add_leaderless(&mut self, tp: TopicPartition) {
        let position = match self.saved.get(&tp) {
            Some((at, offset_map)) if *offset_map != OffsetMap::default() => {
                Position::resumed(*at, offset_map.epoch)
            }
            Some(_) | None => Position::Earliest,
        };
        self.positions.push((tp, position, None));
    }
}

impl<'a> Mirror<'a> {
    /// Determines where to resume each partition of `topics`, except the partitions in `read`.
    pub fn start_offsets(
        &self,
        topics: &[TopicInfo],
        read: &BTreeSet<TopicPartition>,
    ) -> Result<StartOffsets, ToolError> {
        let follows = self.options.follows;
        let (mut tps, mut deleted_topics) = self.list_partitions(topics)?;
        tps.retain(|tp| !read.contains(tp));
        if !follows {
            self.wait_for_source(&tps)?;
        }
        let mut target = self.to.watermarks(&self.prefix.tps(&tps))?;
        if follows {
            let end = |tp: &TopicPartition| {
                target.of(&self.prefix.tp(tp)).map_or(Offset::ZERO, |(_, end)| end)
            };
            self.loops.check(tps.iter().map(|tp| (tp.clone(), end(tp))).collect())?;
        }

        let as_of = self.from.client.cluster();
        let saved = self.load_checkpoints(&tps, &as_of, &mut target)?;
        let isolation: Isolation = self.from.client.config().consumer.isolation;
        let mut ends = self.from.watermarks_at(&tps, isolation)?;

        let appended = self.report_discontinuities(&tps, &saved, &ends, &target);
        let mut offsets = StartOffsets { positions: Vec::new(), saved, appended, as_of, total: 0 };
        for (tp, error) in std::mem::take(&mut ends.failed) {
            if is_unknown_topic(&error) {
                deleted_topics.insert(tp.topic);
            } else if follows && error.is_retriable() {
                // Follow mode waits for a leader, as it does during the run.
                self.reporter.warn(&format!(
                    "{error}; mirroring of this partition starts when its leader is available"
                ));
                offsets.add_leaderless(tp);
            } else {
                return Err(error.into());
            }
        }

        for topic in &deleted_topics {
            self.on_source_deleted(topic)?;
        }

        for tp in &tps {
            if let Some((start, end)) = ends.of(tp) {
                self.add_start_offset(&mut offsets, tp, start..end);
            }
        }
        Ok(offsets)
    }

    /// Adds a partition whose source has the offsets in `log`. It resumes at its checkpoint, unless
    /// the source has deleted that record.
    fn add_start_offset(
        &self,
        offsets: &mut StartOffsets,
        tp: &TopicPartition,
        log: Range<Offset>,
    ) {
        let checkpoint = offsets.saved.get(tp);
        let (at, epoch) = match checkpoint {
            Some((at, offset_map)) if *at >= log.start => (log.end.min(*at), offset_map.epoch),
            Some(_) | None => (log.start, None),
        };
        offsets.total += (log.end - at).get();

        let position = Position::resumed(at, epoch);
        if self.options.follows {
            offsets.positions.push((tp.clone(), position, None));
        } else if at < log.end {
            offsets.positions.push((tp.clone(), position, Some(log.end)));
        } else if checkpoint.is_none_or(|(_, offset_map)| *offset_map == OffsetMap::default()) {
            // Checkpoint empty partitions too. Groups have offsets in them, and the next run must
            // detect skipped records.
            let mut offset_map = OffsetMap::default();
            offset_map.topic = offsets.as_of.topic_id(&tp.topic);
            offset_map.target = self.to.client.cluster().topic_id(&self.prefix.topic(&tp.topic));
            offsets.saved.insert(tp.clone(), (at, offset_map));
        } else if let Some((saved_at, offset_map)) = offsets.saved.get_mut(tp)
            && *saved_at < at
        {
            // No record follows the gap, which this run has reported.
            *saved_at = at;
            offset_map.epoch = None;
        }
    }

    /// Waits until all records that the source has now can be read. After the timeout, a topic is
    /// mirrored as far as possible and counts as skipped.
    fn wait_for_source(&self, tps: &[TopicPartition]) -> Result<(), ClientError> {
        let timeout = self.options.timeout;
        let wait =
            log_end::wait_until_readable(self.from.client, tps, None, timeout, self.reporter);
        for (topic, error) in self.from.wait(wait)? {
            self.skip(Skipped::Topic(topic), error);
        }
        Ok(())
    }

    /// Returns the partitions of `topics` in the source, and the topics that have been deleted
    /// there.
    fn list_partitions(
        &self,
        topics: &[TopicInfo],
    ) -> Result<(Vec<TopicPartition>, BTreeSet<TopicName>), ClientError> {
        let list = async |topic: &TopicInfo| {
            let listed =
                offsets::list_partitions(self.from.client, topic.name.as_str(), None).await;
            match listed {
                Err(error) if is_unknown_topic(&error) => Ok(None),
                found => found.map(Some),
            }
        };
        let listed = self.from.wait(try_concurrently(topics.iter().map(list)))?;

        let mut tps = Vec::new();
        let mut deleted_topics = BTreeSet::new();
        for (topic, found) in topics.iter().zip(listed) {
            let Some(found) = found else {
                deleted_topics.insert(topic.name.clone());
                continue;
            };
            // Partitions added since `topics` was fetched do not exist in the target yet.
            tps.extend(found.into_iter().filter(|tp| topic.partition(tp.partition).is_some()));
        }
        Ok((tps, deleted_topics))
    }

    /// Reports partitions in which the run may cause duplicates or a gap. Returns the topics to
    /// whose target it appends.
    pub(super) fn report_discontinuities(
        &self,
        tps: &[TopicPartition],
        saved: &Checkpoints,
        source: &Watermarks,
        target: &Watermarks,
    ) -> BTreeSet<TopicName> {
        let mut added = BTreeSet::new();
        for tp in tps {
            let Some((start, end)) = source.of(tp) else { continue };
            let is_first =
                saved.get(tp).is_none_or(|(_, offset_map)| offset_map.source_end().is_none());
            if start < end
                && is_first
                && target.of(&self.prefix.tp(tp)).is_some_and(|(start, end)| start < end)
            {
                added.insert(tp.topic.clone());
            }
            // The checkpoint for a new target is 0, regardless of the source's log start offset.
            if let Some((at, _)) =
                saved.get(tp).filter(|(_, offset_map)| *offset_map != OffsetMap::default())
            {
                if let Some(gap) = gap_error(tp, *at..start) {
                    self.reporter.count_gap();
                    self.report_loss(Skipped::Topic(tp.topic.clone()), gap.hint(GAP_HINT));
                }
                if end < *at && !self.options.follows {
                    let advice = "new records at those offsets are mirrored with --follow, or \
                         once the log grows past that offset";
                    let message = format!(
                        "{tp} was truncated in the source after being mirrored up to offset {at}; \
                         {advice}"
                    );
                    let error = ToolError::new(ToolErrorKind::SourceTruncated, message);
                    self.report_loss(Skipped::Topic(tp.topic.clone()), error);
                }
            }
        }

        if !added.is_empty() {
            let names = Vec::from_iter(added.iter().map(TopicName::as_str)).join(", ");
            self.reporter.info(&format!(
                "appending all source records to target topics that are not empty: {names}"
            ));
        }
        added
    }

    /// Loads the checkpoints of earlier runs, dropping those whose source or target topic was
    /// recreated.
    pub(super) fn load_checkpoints(
        &self,
        tps: &[TopicPartition],
        from: &Cluster,
        target: &mut Watermarks,
    ) -> Result<Checkpoints, ToolError> {
        let committed =
            self.from.wait(self.from.client.admin().group_offsets(&self.name, Some(tps)))?;
        let mut saved: Checkpoints = committed
            .into_iter()
            .map(|(tp, at)| (tp, (at.offset, OffsetMap::decode(&at.metadata))))
            .collect();
        // The offsets may have been reset manually.
        for (at, offset_map) in saved.values_mut() {
            offset_map.rewind(*at);
        }

        let to = self.to.client.cluster();
        saved.retain(|tp, (_, offset_map)| !from.is_recreated(&tp.topic, offset_map.topic));
        let of_others: Checkpoints = saved
            .extract_if(.., |tp, (_, offset_map)| {
                to.is_recreated(&self.prefix.topic(&tp.topic), offset_map.target)
            })
            .collect();
        if let Some(tp) = of_others
            .keys()
            .find(|tp| target.of(&self.prefix.tp(tp)).is_some_and(|(start, end)| start < end))
        {
            self.reporter.warn(&format!(
                "target topic '{}' is not the one that mirror '{}' last wrote to: it was \
                 recreated, or this is another cluster with the same id, which needs its own \
                 --name",
                self.prefix.topic(&tp.topic),
                self.name
            ));
        }

        // Older brokers have no topic ids. A target that ends before the mirrored records also
        // counts as recreated.
        saved.retain(|tp, (_, offset_map)| {
            target.of(&self.prefix.tp(tp)).is_none_or(|(_, end)| offset_map.end_min() <= end)
        });
        let without_id = saved.iter().filter(|(_, (_, offset_map))| offset_map.target.is_none());
        let without_id = self.prefix.tps(without_id.map(|(tp, _)| tp));
        match target.failed.drain(..).find(|(tp, _)| without_id.contains(tp)) {
            Some((tp, error)) => Err(error)
                .with_context(|| format!("cannot get the end offset of {tp} in the target")),
            None => Ok(saved),
        }
    }

    /// Routes each partition to the same partition in the target, and starts to copy it.
    pub(super) fn assign(
        &self,
        copier: &mut Copier<'a>,
        topics: &[TopicInfo],
        offsets: &StartOffsets,
    ) -> Result<(), ClientError> {
        for TopicInfo { name, .. } in topics {
            let rules = TargetRules {
                source: Some((self.from, name.clone())),
                allows_loss: self.options.allows_loss,
                checks_partitions: offsets.appended.contains(name),
                schema_ids: self.schema_ids.clone(),
                ..TargetRules::default()
            };
            copier.add_route(
                name,
                Target::new(self.to, self.prefix.topic(name), rules, self.reporter),
                true,
            )?;
        }
        copier.assign(&offsets.positions, &offsets.saved, &offsets.as_of)
    }
}
