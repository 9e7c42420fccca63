//! Plans and applies offset resets for consumer groups and share groups.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::{
    Admin, Client, ClientError, CommitResults, CommittedOffset, GroupInfo, GroupKind, Isolation,
    try_concurrently,
};
use crate::records::offset_expr::{OffsetExpr, parse_offset};
use crate::records::offsets_csv::GroupOffsets;
use crate::records::text::{count_of, list_of};
use crate::tools::admin::groups::{GroupState, fetch_offsets};
use crate::tools::admin::wait::repartition;
use crate::tools::checkpoint::{self, CHECKPOINT_RETENTION, CheckpointOwner};
use crate::tools::offsets::{self, Watermarks};
use crate::tools::{Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, RecordCount, TopicPartition};

/// A topic and some of its partitions, or all of them for `None`.
pub type TopicSelection = (String, Option<BTreeSet<i32>>);

type Commits = BTreeMap<TopicPartition, CommittedOffset>;

/// The offsets to reset to. All are clamped to the range of the log.
#[derive(Debug, PartialEq)]
pub enum ResetTarget {
    /// A position in the log.
    Offset(OffsetExpr),
    /// The group's own offsets.
    Current,
    /// The group's own offsets plus this number.
    Shift(i64),
    /// An explicit offset for each partition.
    File {
        /// The source of the offsets, for error messages.
        name: String,
        /// The offsets.
        offsets: GroupOffsets,
    },
    /// The offsets of another group.
    Group(String),
}

impl ResetTarget {
    /// Parses any target but [`ResetTarget::File`], so untrusted text cannot cause a file to be
    /// read.
    pub fn parse(text: &str, now_ms: i64) -> Result<ResetTarget, ToolError> {
        if let Some(group) = text.strip_prefix("group:") {
            return Ok(ResetTarget::Group(group.to_owned()));
        }
        if text == "current" {
            return Ok(ResetTarget::Current);
        }

        let invalid = || {
            ToolError::invalid(format!("invalid offset '{text}' for --to")).hint(
                "use earliest, latest, current, N, +N, -N, @TIME (such as @2026-12-01), file:FILE \
                 or group:OTHER",
            )
        };
        match parse_offset(text, now_ms).map_err(|_| invalid())?.reject_far_future(now_ms)? {
            OffsetExpr::Stored => Err(invalid()),
            // An absolute time may be ahead because of a clock or a time zone, but this cannot.
            OffsetExpr::Time(_) if text.trim_start_matches('@').starts_with('+') => {
                let past = text.replacen('+', "-", 1);
                Err(ToolError::invalid(format!(
                    "'{text}' is in the future, so the group would skip all records"
                ))
                .hint(format!("use {past} to go back, or latest to skip them")))
            }
            OffsetExpr::AfterStart(count) => {
                Ok(ResetTarget::Shift(i64::try_from(count).map_err(|_| invalid())?))
            }
            OffsetExpr::BeforeEnd(count) => {
                Ok(ResetTarget::Shift(-i64::try_from(count).map_err(|_| invalid())?))
            }
            expr @ (OffsetExpr::Start
            | OffsetExpr::End
            | OffsetExpr::At(_)
            | OffsetExpr::Time(_)) => Ok(ResetTarget::Offset(expr)),
        }
    }

    /// Returns the offset if the user gave it as a number.
    fn literal(&self, tp: &TopicPartition) -> Option<Offset> {
        match self {
            ResetTarget::Offset(OffsetExpr::At(offset)) => {
                Offset::new(i64::try_from(*offset).ok()?)
            }
            ResetTarget::File { offsets, .. } => offsets.get(tp).copied(),
            ResetTarget::Offset(_)
            | ResetTarget::Current
            | ResetTarget::Shift(_)
            | ResetTarget::Group(_) => None,
        }
    }
}

/// A reset that can be previewed before it is applied.
#[derive(Debug)]
pub struct ResetPlan {
    /// The new offsets. Never empty.
    pub offsets: GroupOffsets,
    group: GroupState,
    /// The commits that the offsets come from. One that needs no clamping keeps its metadata and
    /// leader epoch.
    sources: Commits,
}

impl ResetPlan {
    /// Computes the new offsets without changing anything. Fails if the group has members. Empty
    /// `topics` selects the group's topics.
    pub async fn new(
        client: &Client,
        group: &str,
        target: &ResetTarget,
        topics: &[TopicSelection],
        reporter: &dyn Reporter,
    ) -> Result<ResetPlan, ToolError> {
        let admin = client.admin();
        let group = GroupState::fetch(&admin, group).await?;
        require_inactive(&group.info)?;
        let mut scope = scope(client, &group, target, topics).await?;
        if let Some(scope) = &mut scope
            && topics.is_empty()
        {
            exclude_repartition_topics(&group.info, target, scope, reporter);
        }
        let sources = source_commits(&admin, &group, target).await?;

        let is_position = matches!(target, ResetTarget::Offset(_));
        let tps: Vec<TopicPartition> = match &scope {
            Some(scope) => {
                scope.iter().filter(|tp| is_position || sources.contains_key(tp)).cloned().collect()
            }
            None => sources.keys().cloned().collect(),
        };
        let ends =
            Watermarks::fetch(&admin, &tps, Isolation::ReadUncommitted).await?.require_all()?;
        reject_past_end(&group, target, &ends)?;

        let offsets: GroupOffsets = if let ResetTarget::Offset(expr) = target {
            offsets::resolve(&admin, *expr, &ends).await?.into_iter().collect()
        } else {
            sources
                .iter()
                .filter_map(|(tp, at)| {
                    ends.of(tp).map(|(start, end)| (tp.clone(), at.offset.clamp(start, end)))
                })
                .collect()
        };
        if offsets.is_empty() {
            return Err(nothing_to_reset(&group, target, topics));
        }

        if !is_position {
            warn_skipped(&group, scope.as_deref(), &offsets, reporter);
        }
        Ok(ResetPlan { offsets, group, sources })
    }

    /// Returns whether the group does not exist, so that the reset creates it.
    pub fn creates_group(&self) -> bool {
        !self.group.exists()
    }

    /// Returns the group's offset at the time of planning.
    pub fn previous(&self, tp: &TopicPartition) -> Option<Offset> {
        self.group.committed.get(tp).map(|committed| committed.offset)
    }

    /// Returns whether the group's offsets are unchanged since planning.
    pub async fn is_current(&self, admin: &Admin) -> Result<bool, ClientError> {
        Ok(fetch_offsets(admin, &self.group.info.group).await? == self.group.committed)
    }

    /// Stores the new offsets and returns each partition's result. Every successful partition is in
    /// [`Self::offsets`].
    pub async fn apply(
        &self,
        admin: &Admin,
        reporter: &dyn Reporter,
    ) -> Result<CommitResults, ClientError> {
        let group = &self.group.info.group;
        let committed = &self.group.committed;
        let admin = admin.clone().expecting(committed.clone());
        if self.group.info.kind == GroupKind::Share {
            return admin
                .alter_share_group_offsets(group, &Vec::from_iter(self.offsets.clone()))
                .await;
        }

        let mut commits: Vec<_> = self
            .offsets
            .iter()
            .map(|(tp, offset)| (tp.clone(), self.commit(tp, *offset)))
            .collect();
        // Offsets expire one by one. Refresh all checkpoints of a topic copy, or it would treat the
        // expired partitions as new.
        for (tp, at) in committed {
            if !self.offsets.contains_key(tp) && owner(at) == Some(CheckpointOwner::Copy) {
                commits.push((tp.clone(), at.clone()));
            }
        }

        let retention = commits
            .iter()
            .any(|(_, at)| owner(at) == Some(CheckpointOwner::Mirror))
            .then_some(CHECKPOINT_RETENTION);
        if has_checkpoints(&self.group) {
            reporter.info(&format!(
                "group '{group}' holds the offsets of a mirror or topic copy; a running one is \
                 not a group member and will overwrite this reset"
            ));
        }

        let (mut results, _) =
            admin.commit_group_offsets_preferring(group, &commits, retention).await?;
        results.retain(|(tp, result)| result.is_err() || self.offsets.contains_key(tp));
        Ok(results)
    }

    fn commit(&self, tp: &TopicPartition, offset: Offset) -> CommittedOffset {
        let commit = self
            .sources
            .get(tp)
            .filter(|at| at.offset == offset)
            .cloned()
            .unwrap_or_else(|| CommittedOffset::at(offset));
        // The leader epoch is part of a mirror's checkpoint, so the whole commit must match.
        let replaced = self
            .group
            .committed
            .get(tp)
            .filter(|old| **old != commit || owner(old) != Some(CheckpointOwner::Mirror));
        let metadata = replaced.and_then(|old| checkpoint::metadata_after_reset(&old.metadata));
        CommittedOffset { metadata: metadata.unwrap_or(commit.metadata), ..commit }
    }
}

/// Returns the commits that the new offsets come from. A position in the log has none.
async fn source_commits(
    admin: &Admin,
    group: &GroupState,
    target: &ResetTarget,
) -> Result<Commits, ToolError> {
    Ok(match target {
        ResetTarget::Offset(_) => Commits::new(),
        ResetTarget::Current => group.committed.clone(),
        ResetTarget::Shift(by) => group
            .committed
            .iter()
            .map(|(tp, at)| (tp.clone(), CommittedOffset::at(shifted(at.offset, *by))))
            .collect(),
        ResetTarget::File { offsets, .. } => {
            offsets.iter().map(|(tp, offset)| (tp.clone(), CommittedOffset::at(*offset))).collect()
        }
        ResetTarget::Group(other) => fetch_offsets(admin, other).await?,
    })
}

/// Warns about the partitions that the user may expect to be reset, but that get no new offset.
fn warn_skipped(
    group: &GroupState,
    scope: Option<&[TopicPartition]>,
    offsets: &GroupOffsets,
    reporter: &dyn Reporter,
) {
    let mut skipped: Vec<&TopicPartition> = match scope {
        Some(scope) => scope.iter().collect(),
        // An export lacks the partitions that had no committed offset at the time.
        None => {
            let planned_topics = BTreeSet::from_iter(offsets.keys().map(|tp| &tp.topic));
            group.committed.keys().filter(|tp| planned_topics.contains(&tp.topic)).collect()
        }
    };
    skipped.retain(|tp| !offsets.contains_key(*tp));
    if !skipped.is_empty() {
        reporter
            .warn(&format!("skipping partitions with no offset to reset to: {}", list_of(skipped)));
    }
}

/// An active member would overwrite the new offsets with its next commit.
fn require_inactive(info: &GroupInfo) -> Result<(), ToolError> {
    let GroupInfo { group, state, kind, .. } = info;
    let active = |reason: String| {
        ToolError::new(ToolErrorKind::GroupActive, format!("cannot reset offsets: {reason}"))
    };
    match info.members_count() {
        Some(0) => Ok(()),
        Some(count) => {
            let clients = Vec::from_iter(BTreeSet::from_iter(
                info.members.iter().map(|member| member.client_id.as_str()),
            ))
            .join("', '");
            let members = count_of(count as u64, "active member");
            let kick = if *kind == GroupKind::Share {
                ""
            } else {
                ", or remove them with 'klog group kick'"
            };
            Err(active(format!(
                "group '{group}' is {state} and has {members} (client ID '{clients}')"
            ))
            .hint(format!("stop the consumers first{kick}")))
        }
        None => Err(active(format!(
            "{} group '{group}' is {state} and has active members",
            kind.as_str()
        ))
        .hint("stop the application first")),
    }
}

/// Fails if an offset past the end of the log would make the group skip records. The likely causes
/// are a timestamp without its @, and offsets from another cluster.
fn reject_past_end(
    group: &GroupState,
    target: &ResetTarget,
    ends: &Watermarks,
) -> Result<(), ToolError> {
    let skips_records = |tp: &&TopicPartition| {
        let Some((start, end)) = ends.of(tp) else { return false };
        let unread_from = group.committed.get(tp).map_or(start, |at| at.offset.max(start));
        target.literal(tp) > Some(end) && unread_from < end
    };
    let skipped: Vec<_> = ends.partitions().filter(skips_records).collect();
    if skipped.is_empty() {
        return Ok(());
    }
    let message = format!(
        "the offset is past the end of the log, so the group would skip all records in: {}",
        list_of(skipped)
    );
    Err(ToolError::new(ToolErrorKind::OffsetPastEnd, message)
        .hint("use --to latest to skip them, select partitions with -t, or write a time as @TIME"))
}

/// Returns the partitions to reset, or `None` if the target's own offsets select them.
async fn scope(
    client: &Client,
    group: &GroupState,
    target: &ResetTarget,
    topics: &[TopicSelection],
) -> Result<Option<Vec<TopicPartition>>, ClientError> {
    let topics: Vec<TopicSelection> = match target {
        _ if !topics.is_empty() => topics.to_vec(),
        ResetTarget::File { .. } | ResetTarget::Group(_) => return Ok(None),
        // Consumers commit nothing for empty partitions, so reset whole topics. A mirror would then
        // skip the records of a new partition.
        ResetTarget::Offset(_) if !has_checkpoints(group) => Vec::from_iter(BTreeSet::from_iter(
            group.partitions().iter().map(|tp| (tp.topic.to_string(), None)),
        )),
        ResetTarget::Offset(_) | ResetTarget::Current | ResetTarget::Shift(_) => {
            return Ok(Some(group.committed.keys().cloned().collect()));
        }
    };
    let requests: Vec<_> = topics
        .iter()
        .map(|(topic, partitions)| offsets::list_partitions(client, topic, partitions.as_ref()))
        .collect();
    Ok(Some(try_concurrently(requests).await?.concat()))
}

/// Leaves the repartition topics of a Kafka Streams application where they are. It writes their
/// records again when it rereads its sources, so rewinding both would process each record twice.
fn exclude_repartition_topics(
    info: &GroupInfo,
    target: &ResetTarget,
    scope: &mut Vec<TopicPartition>,
    reporter: &dyn Reporter,
) {
    let never_rewinds =
        matches!(target, ResetTarget::Offset(OffsetExpr::End) | ResetTarget::Current);
    let is_repartition = |tp: &TopicPartition| repartition::is_named_after(&info.group, &tp.topic);
    let may_be_streams = match info.kind {
        GroupKind::Streams => true,
        // Only the names show the application, as in kafka-streams-application-reset: an import or
        // a reset drops the metadata of its commits. Without a source, nothing is written again.
        GroupKind::Classic => !scope.iter().all(is_repartition),
        GroupKind::Consumer | GroupKind::Share | GroupKind::Other(_) => false,
    };
    if !may_be_streams || never_rewinds {
        return;
    }

    let excluded: BTreeSet<String> =
        scope.iter().filter(|tp| is_repartition(tp)).map(|tp| tp.topic.to_string()).collect();
    scope.retain(|tp| !is_repartition(tp));
    if !excluded.is_empty() {
        reporter.info(&format!(
            "keeping the offsets in repartition topics, which the application fills from its \
             source topics: {}",
            list_of(excluded)
        ));
    }
}

fn nothing_to_reset(
    state: &GroupState,
    target: &ResetTarget,
    topics: &[TopicSelection],
) -> ToolError {
    let group = &state.info.group;
    let error = |message: String| ToolError::new(ToolErrorKind::NothingToReset, message);
    let selected = if topics.is_empty() { "" } else { " for these topics" };
    match target {
        ResetTarget::Group(other) => error(format!(
            "group '{other}' has no committed offsets{selected} to copy to '{group}'"
        )),
        ResetTarget::File { name, .. } => {
            error(format!("{name} contains no offsets of group '{group}'{selected}"))
        }
        ResetTarget::Offset(_) | ResetTarget::Current | ResetTarget::Shift(_)
            if !state.exists() =>
        {
            let message =
                format!("group '{group}' does not exist, so it has no committed offsets to reset");
            ToolError::new(ToolErrorKind::UnknownGroup, message).hint(
                "see 'klog group list'; to create the group, use -t TOPIC and --to earliest, \
                 latest, N or @TIME",
            )
        }
        ResetTarget::Current | ResetTarget::Shift(_) if !topics.is_empty() => {
            error(format!("group '{group}' has no committed offsets{selected}"))
                .hint("use --to earliest, latest, N or @TIME")
        }
        ResetTarget::Offset(_) | ResetTarget::Current | ResetTarget::Shift(_) => {
            error(format!("group '{group}' has no committed offsets to reset"))
                .hint("select topics with -t TOPIC")
        }
    }
}

fn owner(commit: &CommittedOffset) -> Option<CheckpointOwner> {
    CheckpointOwner::of(&commit.metadata)
}

fn has_checkpoints(group: &GroupState) -> bool {
    group.committed.values().any(|commit| owner(commit).is_some())
}

fn shifted(offset: Offset, by: i64) -> Offset {
    let by = by.max(-offset.get()).min(i64::MAX - offset.get());
    offset + RecordCount::new(by)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn targets() {
        for (text, expected) in [
            ("earliest", ResetTarget::Offset(OffsetExpr::Start)),
            ("latest", ResetTarget::Offset(OffsetExpr::End)),
            ("current", ResetTarget::Current),
            ("7", ResetTarget::Offset(OffsetExpr::At(7))),
            ("+7", ResetTarget::Shift(7)),
            ("-7", ResetTarget::Shift(-7)),
            ("@5", ResetTarget::Offset(OffsetExpr::Time(5))),
            ("group:g", ResetTarget::Group("g".into())),
        ] {
            assert_eq!(ResetTarget::parse(text, 0).unwrap(), expected, "{text}");
        }
        assert!(ResetTarget::parse("nowhere", 0).is_err());
        assert!(ResetTarget::parse("stored", 0).is_err());
        assert!(ResetTarget::parse("file:a.csv", 0).is_err());
    }

    #[test]
    fn shifts_stay_offsets() {
        assert_eq!(shifted(Offset::new(5).unwrap(), -9), Offset::ZERO);
        assert_eq!(shifted(Offset::new(5).unwrap(), i64::MAX).get(), i64::MAX);
    }
}
