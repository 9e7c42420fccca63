//! Commits, deletes and expires the offsets of one group. The rules follow Kafka's
//! `OffsetMetadataManager` (KIP-211).

use std::collections::{BTreeMap, BTreeSet};

use super::appends::Completion;
use super::context::StepContext;
use super::event::{
    AppendFailure, AppendId, CommitOffsets, GroupError, OffsetToCommit, Reply, Ticket,
};
use super::membership::RecordKey;
use super::record::{Committed, Record};
use super::staged::StagedOffsets;
use super::state::{Group, Phase};
use crate::types::limits::{COMMIT_BYTES_MAX, COORDINATOR_BATCH_BYTES_MAX, TOPIC_NAME_LEN_MAX};
use crate::types::{PartitionIndex, TopicId, TopicName, TopicPartition, WallMs};

/// The approximate size of an offset record without its strings.
const RECORD_BYTES: usize = 64;

/// All offsets of a group.
#[derive(Debug, Default)]
pub(super) struct Offsets {
    by_topic: BTreeMap<TopicName, BTreeMap<PartitionIndex, (AppendId, Committed)>>,
    /// The pending offsets of open transactions.
    pub(super) staged: StagedOffsets,
}

impl Offsets {
    pub(super) fn is_empty(&self) -> bool {
        self.by_topic.is_empty() && self.staged.is_empty()
    }

    pub(super) fn get(&self, topic: &TopicName, partition: PartitionIndex) -> Option<&Committed> {
        self.by_topic.get(topic)?.get(&partition).map(|(_, committed)| committed)
    }

    /// The append that set the offset of a partition.
    pub(super) fn set_by(&self, at: &TopicPartition) -> Option<AppendId> {
        self.by_topic.get(&at.topic)?.get(&at.partition).map(|(append, _)| *append)
    }

    /// Applies an offset record, or a tombstone if `committed` is `None`.
    pub(super) fn set(
        &mut self,
        at: &TopicPartition,
        committed: Option<Committed>,
        append: AppendId,
    ) {
        match committed {
            Some(committed) => {
                self.by_topic
                    .entry(at.topic.clone())
                    .or_default()
                    .insert(at.partition, (append, committed));
            }
            None => {
                self.staged.drop_before(at, append);
                let Some(partitions) = self.by_topic.get_mut(&at.topic) else { return };
                partitions.remove(&at.partition);
                if partitions.is_empty() {
                    self.by_topic.remove(&at.topic);
                }
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TopicName, PartitionIndex, &Committed)> {
        self.by_topic.iter().flat_map(|(topic, partitions)| {
            partitions.iter().map(move |(partition, (_, stored))| (topic, *partition, stored))
        })
    }

    /// Returns the topic and topic id of each committed or staged offset, without consecutive
    /// duplicates.
    pub(super) fn topics(&self) -> impl Iterator<Item = (&TopicName, Option<TopicId>)> {
        let staged = self.staged.iter().map(|(at, committed)| (&at.topic, committed.topic_id));
        let mut before = None;
        let all =
            self.iter().map(|(topic, _, committed)| (topic, committed.topic_id)).chain(staged);
        all.filter(move |topic| before.replace(*topic) != Some(*topic))
    }

    /// Returns the keys of `topics` for which there is a committed or staged offset. Walks the
    /// smaller of the two maps.
    pub(super) fn topics_among<'a, T>(
        &'a self,
        topics: &BTreeMap<&'a TopicName, T>,
    ) -> BTreeSet<&'a TopicName> {
        let staged = self.staged.partitions().map(|at| &at.topic);
        let mut found: BTreeSet<&TopicName> =
            staged.filter(|name| topics.contains_key(name)).collect();
        if topics.len() < self.by_topic.len() {
            found.extend(topics.keys().copied().filter(|name| self.by_topic.contains_key(*name)));
        } else {
            found.extend(self.by_topic.keys().filter(|name| topics.contains_key(name)));
        }
        found
    }

    /// Returns the partitions that have a committed or staged offset.
    pub(super) fn partitions(&self) -> BTreeSet<TopicPartition> {
        let set = self
            .iter()
            .map(|(topic, partition, _)| TopicPartition { topic: topic.clone(), partition });
        set.chain(self.staged.partitions().cloned()).collect()
    }

    /// Returns the partitions whose offsets belong to the topic with this id, or have no topic id.
    ///
    /// Skips partitions that also have a committed or staged offset for a recreated topic, because
    /// a tombstone would delete that too.
    pub(super) fn in_topic(&self, topic: &TopicName, id: TopicId) -> BTreeSet<PartitionIndex> {
        let is_same_topic =
            |committed: &Committed| committed.topic_id.is_none_or(|known| known == id);
        let set = || {
            self.by_topic
                .get(topic)
                .into_iter()
                .flatten()
                .map(|(partition, (_, committed))| (*partition, committed))
        };
        let all = || {
            set().chain(
                self.staged
                    .iter()
                    .filter(|(at, _)| at.topic == *topic)
                    .map(|(at, committed)| (at.partition, committed)),
            )
        };
        let superseded: BTreeSet<PartitionIndex> = all()
            .filter(|(_, next)| !is_same_topic(next))
            .map(|(partition, _)| partition)
            .collect();
        all()
            .map(|(partition, _)| partition)
            .filter(|partition| !superseded.contains(partition))
            .collect()
    }
}

impl Group {
    /// Handles an offset commit. The reply waits until the records are committed.
    pub(super) fn commit(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        commit: CommitOffsets,
    ) {
        if let Err(error) = self.check_committer(&commit) {
            cx.reply(ticket, Reply::Commit(Err(error)));
            return;
        }
        // A commit also counts as a heartbeat.
        if let (Some(member), Phase::Stable | Phase::Preparing { .. }) =
            (&commit.sender.member, self.phase)
            && !commit.sender.is_operator()
        {
            self.expect_heartbeat(cx, member);
        }

        if self.estimate_commit_bytes(&commit.offsets) > COMMIT_BYTES_MAX {
            cx.reply(ticket, Reply::Commit(Err(GroupError::NotCommitted(AppendFailure::TooLarge))));
            return;
        }

        let mut results = Vec::with_capacity(commit.offsets.len());
        let mut records = Vec::with_capacity(commit.offsets.len());
        for OffsetToCommit { partition, mut committed } in commit.offsets {
            if is_longer(&committed.metadata, cx.config.offset_metadata_len_max) {
                results.push(Err(GroupError::MetadataTooLarge));
                continue;
            }
            committed.committed_at = cx.now.wall;
            committed.expires_at = commit.retention_ms.map(|ms| after(cx.now.wall, ms));
            records.push(Record::Offset(self.id.clone(), partition, Some(committed)));
            results.push(Ok(()));
        }

        let reply = Reply::Commit(Ok(results));
        if records.is_empty() {
            cx.reply(ticket, reply);
            return;
        }
        match commit.producer_id {
            None => cx.append(records, Completion::Reply(ticket, reply)),
            Some(producer_id) => {
                let append = cx.append_in_transaction(
                    records.clone(),
                    Completion::Reply(ticket, reply),
                    producer_id,
                );
                self.stage(producer_id, append, &records);
            }
        }
    }

    /// Returns the approximate size of the records for `offsets`, without their metadata.
    fn estimate_commit_bytes(&self, offsets: &[OffsetToCommit]) -> usize {
        let fixed_bytes = RECORD_BYTES + self.id.len();
        offsets.iter().map(|offset| fixed_bytes + offset.partition.topic.as_str().len()).sum()
    }

    /// Checks that the sender may commit offsets for this group.
    fn check_committer(&self, commit: &CommitOffsets) -> Result<(), GroupError> {
        if self.phase == Phase::Dead {
            return Err(GroupError::Dead);
        }
        if commit.sender.is_operator() {
            return Ok(());
        }
        match self.membership() {
            Some(membership) => membership.check_commit(commit),
            None => self.check_classic_commit(commit),
        }
    }

    fn check_classic_commit(&self, commit: &CommitOffsets) -> Result<(), GroupError> {
        let member_ref = &commit.sender;
        // An empty group accepts commits from simple consumers and admin tools.
        if member_ref.generation.is_none() && self.phase == Phase::Empty {
            return Ok(());
        }
        // A transactional commit need not name a member. It is then fenced only by its producer
        // epoch (KIP-447).
        if commit.producer_id.is_some() && member_ref.is_anonymous() {
            return Ok(());
        }
        // While the group has members, only they may commit.
        self.check_current(member_ref)?;
        match self.phase {
            Phase::Completing if commit.producer_id.is_none() => {
                Err(GroupError::RebalanceInProgress)
            }
            Phase::Empty
            | Phase::Preparing { .. }
            | Phase::Completing
            | Phase::Stable
            | Phase::Dead => Ok(()),
        }
    }

    /// Handles OffsetDelete. Offsets of subscribed topics cannot be deleted.
    pub(super) fn delete_offsets(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        partitions: Vec<TopicPartition>,
    ) {
        let rejection = match self.phase {
            Phase::Dead => Some(GroupError::Dead),
            Phase::Preparing { .. } | Phase::Completing | Phase::Stable
                if !self.knows_subscriptions() =>
            {
                Some(GroupError::NonEmptyGroup)
            }
            Phase::Empty | Phase::Preparing { .. } | Phase::Completing | Phase::Stable => None,
        };
        if let Some(error) = rejection {
            cx.reply(ticket, Reply::DeleteOffsets(Err(error)));
            return;
        }

        let mut results = Vec::with_capacity(partitions.len());
        let mut removed = BTreeSet::new();
        let in_flight: BTreeSet<_> = cx.appends.partitions(&self.id).collect();
        for at in partitions {
            if self.protects(at.topic.as_str()) {
                results.push(Err(GroupError::SubscribedToTopic));
                continue;
            }
            results.push(Ok(()));
            if self.offsets.get(&at.topic, at.partition).is_some()
                || self.offsets.staged.contains(&at)
                || in_flight.contains(&at)
            {
                removed.insert(at);
            }
        }

        let records: Vec<Record> =
            removed.into_iter().map(|at| Record::Offset(self.id.clone(), at, None)).collect();
        let reply = Reply::DeleteOffsets(Ok(results));
        if records.is_empty() {
            cx.reply(ticket, reply);
        } else {
            self.append_tombstones(cx, records, Completion::Reply(ticket, reply));
        }
    }

    /// Deletes an empty group and its offsets.
    pub(super) fn delete(&mut self, cx: &mut StepContext<'_>, ticket: Ticket) {
        let rejection = match self.phase {
            Phase::Empty => None,
            Phase::Preparing { .. } | Phase::Completing | Phase::Stable => {
                Some(GroupError::NonEmptyGroup)
            }
            Phase::Dead => Some(GroupError::Dead),
        };
        if let Some(error) = rejection {
            cx.reply(ticket, Reply::Delete(Err(error)));
            return;
        }

        let mut partitions = self.offsets.partitions();
        partitions.extend(cx.appends.partitions(&self.id).cloned());
        let mut records: Vec<Record> =
            partitions.into_iter().map(|at| Record::Offset(self.id.clone(), at, None)).collect();
        let group_tombstones = self.mark_dead();
        records.extend(group_tombstones);
        self.append_tombstones(cx, records, Completion::Reply(ticket, Reply::Delete(Ok(()))));
    }

    /// Appends tombstones. They are atomic if they fit in one batch, which they do unless the group
    /// id has thousands of bytes.
    fn append_tombstones(
        &self,
        cx: &mut StepContext<'_>,
        mut records: Vec<Record>,
        completion: Completion,
    ) {
        let count_max =
            COORDINATOR_BATCH_BYTES_MAX / (RECORD_BYTES + self.id.len() + TOPIC_NAME_LEN_MAX);
        let last = records.split_off(records.len().saturating_sub(count_max));
        cx.append_in_chunks(&records);
        cx.append(last, completion);
    }

    /// Returns the tombstones for expired offsets, and for the group itself if it is empty and has
    /// no offsets left.
    pub(super) fn expire(&mut self, now: WallMs, retention_ms: u64) -> Vec<Record> {
        let mut records = Vec::new();
        // Keep partitions that have staged (pending transactional) offsets. Those cannot expire
        // before they commit, and a tombstone would delete them too.
        let mut has_remaining = !self.offsets.staged.is_empty();
        for (topic, partition, committed) in self.offsets.iter() {
            let may_change =
                self.offsets.staged.contains(&TopicPartition { topic: topic.clone(), partition });
            if !may_change && self.is_expired(topic, committed, now, retention_ms) {
                records.push(self.tombstone(topic, partition));
            } else {
                has_remaining = true;
            }
        }

        if !has_remaining && self.phase == Phase::Empty && self.pending_members.is_empty() {
            let group_tombstones = self.mark_dead();
            records.extend(group_tombstones);
        }
        records
    }

    /// Whether the coordinator can tell which topics the members read.
    fn knows_subscriptions(&self) -> bool {
        self.has_consumer_protocol_type() || self.streams.is_some()
    }

    /// Whether a member may be consuming the topic, so that its offsets must be kept.
    fn protects(&self, topic: &str) -> bool {
        self.membership().map_or_else(
            || self.subscribed.protects(topic),
            |membership| membership.subscribes_to(topic),
        )
    }

    fn is_expired(
        &self,
        topic: &TopicName,
        committed: &Committed,
        now: WallMs,
        retention_ms: u64,
    ) -> bool {
        let counts_from = match (&self.protocol_type, self.phase) {
            // A group that only stores offsets: each expires by its own commit time.
            (None, _) => committed.committed_at,
            // An empty group: retention starts when the last member left, or at a later commit.
            (Some(_), Phase::Empty) => {
                committed.committed_at.max(self.state_since.unwrap_or_default())
            }
            // An active group that does not subscribe to this topic.
            (Some(_), Phase::Stable)
                if self.knows_subscriptions() && !self.protects(topic.as_str()) =>
            {
                committed.committed_at
            }
            (
                Some(_),
                Phase::Preparing { .. } | Phase::Completing | Phase::Stable | Phase::Dead,
            ) => return false,
        };
        committed.expires_at.unwrap_or_else(|| after(counts_from, retention_ms)) <= now
    }

    /// Returns the tombstone for one offset.
    pub(super) fn tombstone(&self, topic: &TopicName, partition: PartitionIndex) -> Record {
        Record::Offset(self.id.clone(), TopicPartition { topic: topic.clone(), partition }, None)
    }

    /// Marks the group as dead, and returns the tombstones that delete it.
    fn mark_dead(&mut self) -> Vec<Record> {
        assert!(self.phase == Phase::Empty, "only an empty group is deleted");
        self.phase = Phase::Dead;
        let group_type = self.membership().map(|membership| membership.group_type());
        let has_classic_record =
            group_type.is_none() || self.unwritten.contains(&RecordKey::CLASSIC);
        if let Some(group_type) = group_type {
            self.unwritten.extend(RecordKey::of_empty(group_type));
        }
        let mut records = self.take_tombstones();
        if has_classic_record {
            records.push(Record::Group(self.id.clone(), None));
        }
        records
    }

    /// Undoes `mark_dead` after the tombstones failed to be written.
    pub(super) fn revive(&mut self) {
        if self.phase == Phase::Dead {
            self.phase = Phase::Empty;
        }
    }
}

fn after(at: WallMs, ms: u64) -> WallMs {
    WallMs(at.0.saturating_add_unsigned(ms))
}

/// Whether `text` has more than `units_max` UTF-16 code units, which is how Java measures it. The
/// byte length is an upper bound.
fn is_longer(text: &str, units_max: usize) -> bool {
    text.len() > units_max && text.encode_utf16().count() > units_max
}
