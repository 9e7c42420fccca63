//! Commits a mirror's offsets, and follows the topics that appear and disappear.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Checkpoints, Mirror, RESTART_HINT, TopicSelector, source_deleted};
use crate::client::{ClientError, CommittedOffset, ErrorCode, TopicInfo, Topics};
use crate::records::error::Context as _;
use crate::tools::ToolError;
use crate::tools::checkpoint::{CHECKPOINT_RETENTION, METADATA_BYTES_MAX};
use crate::tools::copy::{Copier, target_deleted};
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{self, is_unknown_topic};
use crate::types::{Offset, TopicName, TopicPartition};

/// How long a checkpoint may block copying in follow mode.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(10);

impl<'a> Mirror<'a> {
    /// Commits checkpoints, removes deleted topics and syncs groups. With `select`, also discovers
    /// new topics.
    pub(super) fn checkpoint(
        &self,
        copier: &mut Copier<'a>,
        checkpoints: &mut Checkpoints,
        synced: &mut BTreeSet<String>,
        select: Option<TopicSelector<'_>>,
    ) -> Result<(), ToolError> {
        const DELETED: &str = "deleted in the source";
        const LOST: &str = "deleted or recreated in the target, mirroring again from the beginning";
        let lost = |topic: &TopicName| target_deleted(&self.prefix.topic(topic)).hint(RESTART_HINT);
        copier.purge_removed();
        copier.routes.refresh(offsets::BEST_EFFORT_TIMEOUT);
        let deleted_topics = std::mem::take(&mut copier.changes.deleted);
        let before = copier.assigned.clone();
        self.remove_topics(copier, checkpoints, &deleted_topics, DELETED, source_deleted)?;
        self.remove_topics(copier, checkpoints, &copier.topics_with_lost_target(), LOST, lost)?;
        let deleted_topics = if select.is_some() {
            self.commit_with_timeout(checkpoints)
        } else {
            self.commit(checkpoints)
        }?;
        self.remove_topics(copier, checkpoints, &deleted_topics, DELETED, source_deleted)?;

        let groups = self.sync_groups(checkpoints, synced);
        // Do not add these again yet: another broker may still list a topic that was just deleted.
        let left: BTreeSet<TopicName> =
            (&before - &copier.assigned).into_iter().map(|tp| tp.topic).collect();
        let discovered = match select {
            Some(select) => self.discover_partitions(copier, select, &left),
            None => Ok(()),
        };

        // Discovery may have recreated the target of a topic that gained partitions. That topic
        // must restart from the beginning.
        self.remove_topics(copier, checkpoints, &copier.topics_with_lost_target(), LOST, lost)?;
        discovered.and(groups)
    }

    /// Syncs configs and starts copying new topics and partitions, except the topics in `left`.
    fn discover_partitions(
        &self,
        copier: &mut Copier<'a>,
        select: TopicSelector<'_>,
        left: &BTreeSet<TopicName>,
    ) -> Result<(), ToolError> {
        self.sync_configs(&std::mem::take(&mut copier.changes.recreated))?;
        let source = self.from.wait(self.from.client.metadata(Topics::All))?;
        let read = copier.assigned.clone();
        let is_new = |topic: &TopicInfo| {
            !left.contains(&topic.name)
                && topic.partitions.iter().any(|partition| !read.contains(&topic.tp(partition)))
        };
        let topics: Vec<TopicInfo> = select(&source).into_iter().filter(is_new).collect();
        if topics.is_empty() {
            return Ok(());
        }

        let target = self.target(&source)?;
        let topics = self.prepare_topics(topics, &target)?;
        if topics.is_empty() {
            return Ok(());
        }
        let start_offsets = self.start_offsets(&topics, &read)?;
        match self.assign(copier, &topics, &start_offsets) {
            // A topic changed concurrently. The next checkpoint retries.
            Err(error) if is_unknown_topic(&error) => return Ok(()),
            read => read?,
        }

        let names: BTreeSet<&str> =
            start_offsets.positions.iter().map(|(tp, ..)| tp.topic.as_str()).collect();
        if !names.is_empty() {
            self.reporter.info(&format!(
                "new in the source: {}",
                names.into_iter().collect::<Vec<_>>().join(", ")
            ));
        }
        Ok(())
    }

    /// In follow mode, stops copying these topics and reports `why`. Otherwise fails.
    fn remove_topics(
        &self,
        copier: &mut Copier<'a>,
        checkpoints: &mut Checkpoints,
        topics: &BTreeSet<TopicName>,
        why: &str,
        failure: impl Fn(&TopicName) -> ToolError,
    ) -> Result<(), ToolError> {
        let Some(first) = topics.first() else { return Ok(()) };
        let mut left: Checkpoints =
            checkpoints.extract_if(.., |tp, _| topics.contains(&tp.topic)).collect();
        if !self.options.follows {
            // Avoid duplicates in the other topics.
            let _ = self.commit(checkpoints);
            return Err(failure(first));
        }
        copier.remove_topics(topics);

        // A topic recreated with fewer partitions is also removed. It resumes from this commit, so
        // write nothing more until then.
        let names: Vec<_> = topics.iter().cloned().collect();
        let metadata = self.from.wait(self.from.client.metadata(Topics::Named(&names)));
        if let Ok(now) = metadata {
            left.retain(|tp, (_, offset_map)| {
                now.topics
                    .get(&tp.topic)
                    .is_some_and(|topic| topic.id.is_some() && topic.id == offset_map.topic)
            });
            copier.close_current(&now);
            let _ = self.commit(&left);
        }

        self.stop_syncing_configs(topics);
        self.reporter.info(&format!(
            "{why}: {}",
            topics.iter().map(TopicName::as_str).collect::<Vec<_>>().join(", ")
        ));
        Ok(())
    }

    /// Commits checkpoints in the source. Returns the topics that no longer exist there.
    pub(super) fn commit(
        &self,
        checkpoints: &Checkpoints,
    ) -> Result<BTreeSet<TopicName>, ToolError> {
        self.from.wait(self.commit_async(checkpoints))
    }

    /// Like [`Self::commit`], limited to [`CHECKPOINT_TIMEOUT`].
    fn commit_with_timeout(
        &self,
        checkpoints: &Checkpoints,
    ) -> Result<BTreeSet<TopicName>, ToolError> {
        let late = |_| {
            let failure = format!(
                "cannot commit the mirror's offsets in the source within {} s",
                CHECKPOINT_TIMEOUT.as_secs()
            );
            ClientError::broker(&self.name, ErrorCode::RequestTimedOut, Some(failure))
        };
        self.from
            .wait(async {
                tokio::time::timeout(CHECKPOINT_TIMEOUT, self.commit_async(checkpoints)).await
            })
            .map_err(late)?
    }

    /// The async form of [`Self::commit`].
    pub(super) async fn commit_async(
        &self,
        checkpoints: &Checkpoints,
    ) -> Result<BTreeSet<TopicName>, ToolError> {
        let offset = |(tp, (at, offset_map)): (&TopicPartition, &(Offset, OffsetMap))| {
            (
                tp.clone(),
                CommittedOffset {
                    metadata: offset_map.encode(METADATA_BYTES_MAX),
                    ..CommittedOffset::at(*at)
                },
            )
        };
        let offsets: Vec<(TopicPartition, CommittedOffset)> =
            checkpoints.iter().map(offset).collect();
        let mut deleted_topics = BTreeSet::new();
        if offsets.is_empty() {
            return Ok(deleted_topics);
        }

        let admin = self.from.client.admin();
        let (outcomes, can_expire) = admin
            .commit_group_offsets_preferring(&self.name, &offsets, Some(CHECKPOINT_RETENTION))
            .await?;
        if can_expire && !self.has_reported_expiry.get() {
            self.has_reported_expiry.set(true);
            self.reporter.warn(
                "the source cannot keep the mirror's progress beyond its \
                 offsets.retention.minutes (seven days by default); a run after a longer pause \
                 may copy records again",
            );
        }

        for (tp, outcome) in outcomes {
            match outcome {
                Err(error) if is_unknown_topic(&error) => {
                    deleted_topics.insert(tp.topic);
                }
                outcome => outcome
                    .with_context(|| format!("cannot commit the mirror's offset for {tp}"))?,
            }
        }
        Ok(deleted_topics)
    }
}
