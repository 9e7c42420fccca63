//! Translates consumer group offsets and commits them in the target.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{Checkpoints, GROUP_PREFIX, Mirror, Skipped, is_unknown_topic};
use crate::client::{
    ClientError, CommittedOffset, ErrorCode, GroupKind, concurrently, try_concurrently,
};
use crate::records::error::Context;
use crate::records::text::{list_of, shell_quote};
use crate::tools::admin::groups::{add_configs, fetch_configs};
use crate::tools::admin::lag::share_group_error;
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::Watermarks;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicId, TopicPartition};

/// How often a group's sync starts over because its consumers have committed in the target.
const RESTARTS_MAX: u32 = 3;

type CommittedOffsets = BTreeMap<TopicPartition, CommittedOffset>;
type GroupKinds = BTreeMap<String, GroupKind>;
/// A group and its offsets in the source.
type SourceGroup<'a> = (&'a String, CommittedOffsets);

/// What decides a group's new offset in one partition of the target.
struct PartitionOffsets<'a> {
    tp: &'a TopicPartition,
    /// The group's offset in the source.
    committed: &'a CommittedOffset,
    /// The group's offset in the target, unless it is beyond the end.
    existing: Option<&'a CommittedOffset>,
    /// The source offset up to which the partition is mirrored.
    mirrored_to: Offset,
    offset_map: &'a OffsetMap,
    target_start: Offset,
    target_end: Offset,
}

impl Mirror<'_> {
    /// Syncs the selected groups and adds those that changed to `synced`. If a broker is
    /// unavailable, syncs the rest and then fails.
    pub(super) fn sync_groups(
        &self,
        checkpoints: &Checkpoints,
        synced: &mut BTreeSet<String>,
    ) -> Result<(), ToolError> {
        if self.options.groups.is_empty() || checkpoints.is_empty() {
            return Ok(());
        }
        let (selected, listed) = self.selected_groups()?;
        let tps: Vec<TopicPartition> = checkpoints.keys().cloned().collect();
        let mut ends = self.to.watermarks(&self.prefix.tps(&tps))?;
        let mut unknown_ends: BTreeMap<TopicPartition, ClientError> =
            ends.failed.drain(..).collect();

        // Follow mode mirrors a deleted target again and syncs its groups then.
        unknown_ends.retain(|_, error| !(self.options.follows && is_unknown_topic(error)));
        let (groups, fetched) =
            self.fetch_source_offsets(&selected, &tps, checkpoints, unknown_ends);

        let synced = RefCell::new(synced);
        self.to.wait(try_concurrently(groups.into_iter().map(async |(group, committed)| {
            match self.sync_group(group, &committed, checkpoints, &ends).await {
                Ok(true) => {
                    let is_first = synced.borrow_mut().insert(group.clone());
                    if is_first && selected.get(group) == Some(&GroupKind::Streams) {
                        self.copy_configs(group).await;
                    }
                }
                Ok(false) => {}
                Err(error) => self.skip_unless_retriable(Skipped::Group(group.clone()), error)?,
            }
            Ok::<_, ToolError>(())
        })))?;
        fetched.and(listed)
    }

    /// Gives a streams group the configs that it lacks in the target. With this protocol, they
    /// replace the application's own number of standby replicas and its timeouts.
    async fn copy_configs(&self, group: &str) {
        let copied = match fetch_configs(self.from.client, group).await {
            Ok(configs) if configs.is_empty() => Ok(()),
            Ok(configs) => add_configs(self.to.client, group, &configs).await,
            Err(error) => Err(error),
        };
        if let Err(error) = copied {
            self.reporter.warn(&format!("cannot copy the configs of group '{group}': {error}"));
        }
    }

    /// Returns the groups that have offsets in the source, with those offsets, and the last error
    /// that leaves some out. A partition in `unknown_ends` is an error if a group has an offset in
    /// it.
    fn fetch_source_offsets<'g>(
        &self,
        selected: &'g GroupKinds,
        tps: &[TopicPartition],
        checkpoints: &Checkpoints,
        mut unknown_ends: BTreeMap<TopicPartition, ClientError>,
    ) -> (Vec<SourceGroup<'g>>, Result<(), ToolError>) {
        let results = self.from.wait(concurrently(selected.keys().map(async |group| {
            let mut committed = self.source_offsets(group, tps).await?;
            let unchecked = self.rewind_to_truncation(&mut committed, checkpoints).await?;
            Ok::<_, ClientError>((committed, unchecked))
        })));

        let mut groups = Vec::new();
        let mut complete: Result<(), ToolError> = Ok(());
        for ((group, kind), result) in selected.iter().zip(results) {
            if *kind == GroupKind::Share {
                self.skip(Skipped::Group(group.clone()), share_group_error(group));
                continue;
            }
            let (committed, unchecked) = match result {
                Ok(fetched) => fetched,
                Err(error) => {
                    let skipped =
                        self.skip_unless_retriable(Skipped::Group(group.clone()), error.into());
                    complete = skipped.and(complete);
                    continue;
                }
            };
            if let Some(error) = unchecked {
                complete = Err(error)
                    .with_context(|| format!("cannot sync all offsets of group '{group}'"));
            }
            if let Some(tp) = self
                .prefix
                .tps(committed.keys())
                .into_iter()
                .find(|tp| unknown_ends.contains_key(tp))
                && let Some(error) = unknown_ends.remove(&tp)
            {
                complete = Err(error).with_context(|| {
                    format!("cannot sync offsets in {tp} for group '{group}' or any other group")
                });
            }
            if !committed.is_empty() {
                groups.push((group, committed));
            }
        }
        (groups, complete)
    }

    /// Returns a group's offsets in the source for `tps`, which are sorted. A group has offsets in
    /// few of the mirrored partitions, so the request names none.
    pub(super) async fn source_offsets(
        &self,
        group: &str,
        tps: &[TopicPartition],
    ) -> Result<CommittedOffsets, ClientError> {
        let admin = self.from.client.admin();
        let mut committed = match admin.group_offsets(group, None).await {
            Err(error) if error.is_unsupported() => admin.group_offsets(group, Some(tps)).await?,
            committed => committed?,
        };
        committed.retain(|tp, _| tps.binary_search(tp).is_ok());
        Ok(committed)
    }

    /// Lists the selected source groups. The inner result is an error if the list is incomplete.
    pub(super) fn selected_groups(&self) -> Result<(GroupKinds, Result<(), ToolError>), ToolError> {
        let (listed, mut failed) = self.from.wait(self.from.client.admin().list_groups())?;
        let complete = failed
            .pop_first()
            .map_or(Ok(()), |(_, error)| Err(error).context("cannot list groups in the source"));
        let mut wanted: GroupKinds =
            listed.into_iter().map(|listing| (listing.group, listing.kind)).collect();
        let is_mirror = |group: &str| {
            group == self.name
                || group
                    .strip_prefix(GROUP_PREFIX)
                    .is_some_and(|id| id.is_empty() || id.starts_with('-'))
        };
        wanted.retain(|group, _| {
            !is_mirror(group)
                && self.options.groups.iter().any(|(_, pattern)| pattern.is_match(group))
        });
        if complete.is_ok() {
            self.report_unmatched(&wanted);
        }
        Ok((wanted, complete))
    }

    /// Reports patterns that match no group. Consumers of a mistyped or hidden group would start
    /// over in the target, so a missing name is an error unless the group may still appear.
    fn report_unmatched(&self, found: &GroupKinds) {
        for (text, pattern) in &self.options.groups {
            if found.keys().any(|group| pattern.is_match(group)) {
                continue;
            }
            let message = format!(
                "no group in the source matches '{text}', or you are not authorized to describe it"
            );
            let is_name = !text.contains(['*', '+', '?', '[', '{']);
            if is_name && !self.options.follows {
                let error = ToolError::new(ToolErrorKind::UnknownGroup, message).hint(format!(
                    "to list groups, run: klog group list{}",
                    self.options.source_args
                ));
                self.skip(Skipped::Group(text.clone()), error);
                continue;
            }
            let is_new = self.unmatched_patterns.borrow_mut().insert(text.clone());
            if is_new {
                self.reporter.warn(&message);
            }
        }
    }

    /// Translates and commits one group's offsets. `ends` are the target's watermarks. Returns
    /// whether anything was committed.
    async fn sync_group(
        &self,
        group: &str,
        committed: &CommittedOffsets,
        checkpoints: &Checkpoints,
        ends: &Watermarks,
    ) -> Result<bool, ToolError> {
        let is_overtaken = |error: &ToolError| {
            matches!(error.client_error(), Some(ClientError::NewerCommit { .. }))
        };
        let mut restarts_count = 0;
        loop {
            match self.try_sync_group(group, committed.clone(), checkpoints, ends).await {
                Err(error) if is_overtaken(&error) && restarts_count < RESTARTS_MAX => {
                    restarts_count += 1;
                }
                result => return result,
            }
        }
    }

    async fn try_sync_group(
        &self,
        group: &str,
        committed: CommittedOffsets,
        checkpoints: &Checkpoints,
        ends: &Watermarks,
    ) -> Result<bool, ToolError> {
        let admin = self.to.client.admin();
        let tps = self.prefix.tps(committed.keys());
        let existing = admin
            .group_offsets(group, Some(&tps))
            .await
            .with_context(|| format!("cannot fetch offsets of group '{group}' in the target"))?;
        let mut offsets = Vec::new();
        let mut before_others = Vec::new();
        // In a topic that is recreated meanwhile, these offsets would make the group skip records.
        let mut ids = BTreeMap::new();
        for ((source, committed), tp) in committed.into_iter().zip(tps) {
            let (Some((at, offset_map)), Some((start, end))) =
                (checkpoints.get(&source), ends.of(&tp))
            else {
                continue;
            };
            let partition = PartitionOffsets {
                tp: &tp,
                committed: &committed,
                existing: existing.get(&tp).filter(|existing| existing.offset <= end),
                mirrored_to: *at,
                offset_map,
                target_start: start,
                target_end: end,
            };
            let Some(offset) = self.offset_to_commit(group, &partition) else { continue };
            if offset_map.source_end().is_none() && start < end {
                before_others.push(tp.clone());
            }
            let translated =
                CommittedOffset { metadata: committed.metadata, ..CommittedOffset::at(offset) };
            if let Some(id) = offset_map.target {
                ids.insert(tp.clone(), id);
            }
            offsets.push((tp, translated));
        }

        if offsets.is_empty() {
            return Ok(false);
        }
        let is_committed = self.commit_in_target(group, existing, &offsets, &ids).await?;
        if is_committed && !before_others.is_empty() {
            let tps = list_of(before_others);
            self.reporter.warn(&format!(
                "group '{group}' will consume all existing records of {tps} in the target: none \
                 is known to be mirrored"
            ));
        }
        Ok(is_committed)
    }

    /// Translates a group's offset in one partition. Returns `None` if the group stays where it is
    /// in the target, and reports the reason.
    fn offset_to_commit(&self, group: &str, partition: &PartitionOffsets<'_>) -> Option<Offset> {
        let PartitionOffsets { tp, committed, existing, offset_map, .. } = *partition;
        if !self.options.allows_loss
            && let Some(existing) = existing
            && let Some(first_mirrored) = offset_map.target_start()
        {
            let first_unread = existing.offset.max(partition.target_start);
            if first_unread < first_mirrored {
                self.skip(Skipped::Group(group.to_owned()), would_skip(group, tp, first_unread));
                return None;
            }
        }

        // Cap the offset at the last mirrored record, so that the group skips nothing that other
        // producers wrote to the target.
        let mirrored_end = offset_map.end_min().clamp(partition.target_start, partition.target_end);
        let source_offset = committed.offset.min(partition.mirrored_to);
        let Some(offset) = offset_map.translate(source_offset, mirrored_end) else {
            let error = self.too_old(group, tp, committed.offset);
            match existing {
                // An earlier run may have synced this offset. Whether the group has advanced since
                // is unknown.
                Some(existing) => {
                    self.report_untranslated(group, &error, offset_map, existing.offset)
                }
                None => self.skip(Skipped::Group(group.to_owned()), error),
            }
            return None;
        };

        let Some(existing) = existing else { return Some(offset) };
        // Never move a group backwards in the target.
        if offset < existing.offset {
            self.reporter.debug(&format!("group '{group}' is already ahead in {tp} in the target"));
            return None;
        }
        if offset == existing.offset && committed.metadata == existing.metadata {
            return None;
        }
        Some(offset)
    }

    /// Reports an offset that is too old to translate, for a group that is at `existing` in the
    /// target.
    fn report_untranslated(
        &self,
        group: &str,
        error: &ToolError,
        offset_map: &OffsetMap,
        existing: Offset,
    ) {
        let message = &error.message;
        if offset_map.covers_target(existing) || self.untranslated_groups.borrow().contains(group) {
            self.reporter.debug(message);
            return;
        }
        self.untranslated_groups.borrow_mut().insert(group.to_owned());
        self.reporter.warn(&format!(
            "{message}; the group stays at offset {existing} there and may receive duplicates"
        ));
    }

    /// Replaces the `existing` offsets with translated ones. Returns false if the group does not
    /// accept them and is skipped.
    async fn commit_in_target(
        &self,
        group: &str,
        existing: CommittedOffsets,
        offsets: &[(TopicPartition, CommittedOffset)],
        ids: &BTreeMap<TopicPartition, TopicId>,
    ) -> Result<bool, ToolError> {
        let admin = self.to.client.admin().expecting(existing);
        let outcomes = admin.commit_group_offsets_by_id(group, offsets, ids).await?;
        let is_rejected = |code| {
            outcomes
                .iter()
                .any(|(_, outcome)| outcome.as_ref().is_err_and(|error| error.code() == Some(code)))
        };
        if is_rejected(ErrorCode::GroupIdNotFound) {
            let message = format!(
                "cannot sync group '{group}': it rejects offset commits in the target (it may be \
                 a share group)"
            );
            self.skip(
                Skipped::Group(group.to_owned()),
                ToolError::new(ToolErrorKind::UnsupportedGroupType, message),
            );
            return Ok(false);
        }

        if is_rejected(ErrorCode::UnknownMemberId) {
            let message = format!("skipping group '{group}': it has active members in the target");
            if !self.options.follows {
                let error = ToolError::new(ToolErrorKind::GroupActive, message)
                    .hint("stop its consumers there, or leave it out of --groups");
                self.skip(Skipped::Group(group.to_owned()), error);
                return Ok(false);
            }
            // Follow mode syncs the group once its members have left.
            let is_new = self.active_groups.borrow_mut().insert(group.to_owned());
            if is_new {
                self.reporter.warn(&message);
            }
            return Ok(false);
        }

        for (_, outcome) in outcomes {
            outcome.context("cannot commit offsets in the target")?;
        }
        Ok(true)
    }

    /// Rewinds offsets to the truncation point if the source was truncated after the commit.
    /// Removes offsets that cannot be checked and returns the reason.
    async fn rewind_to_truncation(
        &self,
        offsets: &mut CommittedOffsets,
        checkpoints: &Checkpoints,
    ) -> Result<Option<ClientError>, ClientError> {
        let mut why = None;
        let is_ours = |tp, epoch| {
            checkpoints.get(tp).is_some_and(|(_, offset_map)| offset_map.epoch == Some(epoch))
        };
        let other = offsets.iter().filter_map(|(tp, at)| {
            Some((tp.clone(), at.epoch.filter(|epoch| !is_ours(tp, *epoch))?))
        });
        let other: Vec<_> = other.collect();
        let ends = self.from.client.admin().ends_of_epochs(&other).await?;
        for (tp, found) in ends {
            match found {
                Ok(None) => {}
                Ok(Some((_, end))) => {
                    if let Some(at) = offsets.get_mut(&tp) {
                        at.offset = at.offset.min(end);
                    }
                }
                Err(error) => {
                    offsets.remove(&tp);
                    if !is_unknown_topic(&error) {
                        why = Some(error);
                    }
                }
            }
        }
        Ok(why)
    }

    fn too_old(&self, group: &str, tp: &TopicPartition, at: Offset) -> ToolError {
        let message = format!(
            "cannot sync group '{group}' in {tp}: offset {at} was mirrored too long ago to \
             translate to the target"
        );
        ToolError::new(ToolErrorKind::OffsetTooOld, message).hint(format!(
            "let the group catch up in the source, or set its offsets in the target with: klog \
             group reset{} {}",
            self.options.target_args,
            shell_quote(group)
        ))
    }
}

/// Returns the error for a group that has not read the records that the target had before the
/// mirror.
fn would_skip(group: &str, tp: &TopicPartition, offset: Offset) -> ToolError {
    let message = format!(
        "cannot sync group '{group}' in {tp}: it would skip the target's own records from offset \
         {offset}"
    );
    ToolError::new(ToolErrorKind::LossyTarget, message)
        .hint("let the group read them in the target first, or pass --allow-loss")
}
