//! Sets each group to the record at which it was in the source.

use std::collections::BTreeMap;

use super::claims::Claim;
use super::{PartitionTarget, Progress, Restore, RestoreSummary};
use crate::client::{CommittedOffset, concurrently};
use crate::tools::ToolError;
use crate::tools::backup::format::offset;
use crate::tools::backup::groups::{Offsets, commit_offsets, fetch_offsets, is_selected};

/// The translated offsets of one group that no earlier run has committed.
#[derive(Default)]
struct GroupUpdate {
    is_share: bool,
    /// They replace what the target has. That may be from before the topic was deleted.
    first: Offsets,
    /// An earlier run has set other offsets, and the group may have moved on from them.
    later: Offsets,
    /// The entries that record the update.
    entries: Vec<(String, String)>,
}

impl Restore<'_> {
    pub(super) fn restore_groups(
        &self,
        targets: &[PartitionTarget],
        claims: &[Claim],
        progress: &mut Progress<'_>,
        summary: &mut RestoreSummary,
    ) -> Result<(), ToolError> {
        let updates = self.group_updates(targets, claims, progress);
        let requests = updates.iter().map(|(group, update)| self.update_group(group, update));
        for ((group, update), result) in updates.iter().zip(self.to.wait(concurrently(requests))) {
            match result.map_err(|error| error.context(format!("cannot restore group '{group}'"))) {
                Ok(has_moved) => {
                    summary.groups += usize::from(has_moved);
                    for (key, value) in &update.entries {
                        progress.job.put(key, Some(value))?;
                    }
                }
                Err(error) => summary.errors.push(error),
            }
        }
        for (text, pattern) in &self.params.groups {
            let mut groups = self.moment.topics.iter().flat_map(|topic| topic.groups());
            if !groups.any(|group| pattern.is_match(group)) {
                self.reporter
                    .warn(&format!("no group with offsets in these topics matches '{text}'"));
            }
        }
        Ok(())
    }

    /// With a prefix, the groups go on with the originals. Offsets in the copies would be a lag that
    /// never shrinks.
    pub(super) fn selects_group(&self, group: &str) -> bool {
        let patterns = &self.params.groups;
        is_selected(patterns, group) && (self.params.prefix.is_empty() || !patterns.is_empty())
    }

    fn group_updates(
        &self,
        targets: &[PartitionTarget],
        claims: &[Claim],
        progress: &Progress<'_>,
    ) -> BTreeMap<&str, GroupUpdate> {
        let mut updates: BTreeMap<&str, GroupUpdate> = BTreeMap::new();
        for target in targets {
            let token = &claims[target.topic_index].token;
            let contents = self.partition(target).contents.as_ref();
            let groups = &self.moment.topics[target.topic_index].groups;
            for (group, saved) in groups.iter().filter(|(group, _)| self.selects_group(group)) {
                let partition = target.tp.partition.get().unsigned_abs();
                let Some((source, metadata)) = saved.offsets.get(&partition) else { continue };
                let count =
                    contents.and_then(|it| it.counts_before.get(source)).copied().unwrap_or(0);
                let key = format!("restore:group:{}:{partition}:{group}", target.tp.topic);
                let renewed_at = claims[target.topic_index].renewed_at.get(&target.index);
                // The group stays where it is, instead of skipping records.
                let is_unknown = renewed_at.is_some_and(|renewed_at| source < renewed_at);
                let translated =
                    if is_unknown { 0 } else { target.base.saturating_add_unsigned(count) };
                let value = format!("{token} {translated}");
                let stored = progress.entries.get(&key);
                if stored == Some(&value) {
                    continue;
                }

                let update = updates.entry(group).or_default();
                let is_later = stored.is_some_and(|stored| stored.starts_with(token));
                let offsets = if is_later { &mut update.later } else { &mut update.first };
                let at = CommittedOffset::at(offset(translated));
                offsets.insert(
                    target.tp.clone(),
                    CommittedOffset { metadata: metadata.clone(), ..at },
                );
                update.is_share = saved.is_share;
                update.entries.push((key, value));
            }
        }
        updates
    }

    /// Returns whether it has committed anything.
    async fn update_group(&self, group: &str, update: &GroupUpdate) -> Result<bool, ToolError> {
        let client = self.to.client;
        let mut offsets = update.later.clone();
        if !offsets.is_empty() {
            let existing = fetch_offsets(client, group, update.is_share).await?;
            offsets.retain(|tp, new| existing.get(tp).is_none_or(|at| at.offset < new.offset));
        }
        offsets.extend(update.first.clone());
        if offsets.is_empty() {
            return Ok(false);
        }
        commit_offsets(client, group, update.is_share, offsets).await.map(|()| true)
    }
}
