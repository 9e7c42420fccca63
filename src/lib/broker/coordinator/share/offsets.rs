//! Durable share-partition state at the coordinator: loads and stores by partition leaders, and
//! changes by administrators.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::environment::Environment;
use super::groups::{ShareGroup, ShareGroups, group_record};
use super::{PartitionId, ShareError};
use crate::protocol::api::k30004_share_state::{PartitionState, StateOperation};
use crate::protocol::share_records::{ShareRecord, StateKey, StateValue};
use crate::types::TopicId;
use crate::types::limits::TOMBSTONES_PER_APPEND_MAX;

impl ShareGroups {
    /// Executes a partition leader's request to load or store its state. A load returns the state,
    /// with a new state epoch.
    pub fn execute(
        &mut self,
        env: &mut dyn Environment,
        operation: StateOperation,
    ) -> Result<Option<PartitionState>, ShareError> {
        let StateOperation { group_id, topic_id, partition, leader_epoch, state, .. } = operation;
        let partition = (topic_id, partition);
        match state {
            Some(state) => {
                self.store_state(env, &group_id, partition, leader_epoch, state)?;
                Ok(None)
            }
            None => self.load_state(env, &group_id, partition, leader_epoch).map(Some),
        }
    }

    /// Stores a leader's state, unless its state epoch is fenced.
    fn store_state(
        &mut self,
        env: &mut dyn Environment,
        id: &str,
        partition: PartitionId,
        leader_epoch: i32,
        state: PartitionState,
    ) -> Result<(), ShareError> {
        let group = self.get(id).ok_or(ShareError::NoState)?;
        let stored = &group.partitions.get(&partition).ok_or(ShareError::FencedState)?.state;
        if stored.state_epoch != state.state_epoch {
            return Err(ShareError::FencedState);
        }
        // A delayed request must not overwrite a later one.
        if state.sequence <= stored.sequence {
            return Ok(());
        }
        if state.start_offset == stored.start_offset && state.ranges == stored.ranges {
            return Ok(());
        }

        let state = PartitionState { log_epoch: leader_epoch, ..state };
        let record = state_record(id, partition, Some(StateValue { leader_epoch, state }));
        self.write(env, vec![record])
    }

    /// Returns the stored state under a new state epoch, which fences all earlier writers.
    fn load_state(
        &mut self,
        env: &mut dyn Environment,
        id: &str,
        partition: PartitionId,
        leader_epoch: i32,
    ) -> Result<PartitionState, ShareError> {
        let group = self.get(id).ok_or(ShareError::NoState)?;
        let (topic_id, _) = partition;
        let state = match group.partitions.get(&partition) {
            Some(stored) if leader_epoch < stored.leader_epoch => {
                return Err(ShareError::FencedState);
            }
            Some(stored) => stored.state.clone(),
            None if group.is_assigned_topic(topic_id) => PartitionState::default(),
            None => return Err(ShareError::NoState),
        };

        let state = PartitionState { state_epoch: self.last_state_epoch + 1, sequence: 0, ..state };
        let value = StateValue { leader_epoch, state: state.clone() };
        self.write(env, vec![state_record(id, partition, Some(value))])?;
        self.last_state_epoch += 1;
        Ok(state)
    }

    /// Sets start offsets and discards all delivery state, creating the group if necessary. A
    /// negative offset means none.
    pub fn alter_offsets(
        &mut self,
        env: &mut dyn Environment,
        id: &str,
        offsets: &BTreeMap<PartitionId, i64>,
    ) -> Result<(), ShareError> {
        match self.find_empty(env, id) {
            Ok(_) | Err(ShareError::GroupNotFound) => self.overwrite_offsets(env, id, offsets),
            Err(error) => Err(error),
        }
    }

    /// Like [`ShareGroups::alter_offsets`], but the group may have members. The caller must make
    /// the partition leaders revalidate their state.
    pub fn overwrite_offsets(
        &mut self,
        env: &mut dyn Environment,
        id: &str,
        offsets: &BTreeMap<PartitionId, i64>,
    ) -> Result<(), ShareError> {
        let group = match self.find(env, id) {
            Err(ShareError::GroupNotFound) => None,
            found => Some(found?),
        };
        let mut records = Vec::new();
        if group.is_none() {
            records.push(group_record(id, 1));
        }
        for (partition, offset) in offsets {
            let leader_epoch = group
                .and_then(|group| group.partitions.get(partition))
                .map_or(0, |stored| stored.leader_epoch);
            // No leader has the default state epoch, so this fences the current one.
            let state =
                PartitionState { start_offset: (*offset).max(-1), ..PartitionState::default() };
            records.push(state_record(id, *partition, Some(StateValue { leader_epoch, state })));
        }
        self.write(env, records)
    }

    /// Deletes a group's state for `topics`. Returns those for which it had any.
    pub fn delete_offsets(
        &mut self,
        env: &mut dyn Environment,
        id: &str,
        topics: &BTreeSet<TopicId>,
    ) -> Result<BTreeSet<TopicId>, ShareError> {
        let partitions: Vec<_> = self
            .find_empty(env, id)?
            .partitions
            .keys()
            .copied()
            .filter(|(topic, _)| topics.contains(topic))
            .collect();
        self.delete_states(env, id, &partitions)?;
        Ok(partitions.into_iter().map(|(topic, _)| topic).collect())
    }

    /// Deletes a group that has no members.
    pub fn delete(&mut self, env: &mut dyn Environment, id: &str) -> Result<(), ShareError> {
        let partitions: Vec<_> = self.find_empty(env, id)?.partitions.keys().copied().collect();
        self.delete_states(env, id, &partitions)?;
        self.write(env, vec![ShareRecord::Group(id.to_owned(), None)])
    }

    /// Deletes every group's state for deleted topics.
    pub fn delete_topics(
        &mut self,
        env: &mut dyn Environment,
        is_deleted: &dyn Fn(TopicId) -> bool,
    ) -> Result<(), ShareError> {
        let deleted = |group: &ShareGroup| {
            Vec::from_iter(group.partitions.keys().copied().filter(|(topic, _)| is_deleted(*topic)))
        };
        let found: Vec<_> = self.iter().map(|(id, group)| (id.clone(), deleted(group))).collect();
        for (id, partitions) in &found {
            self.delete_states(env, id, partitions)?;
        }
        Ok(())
    }

    fn delete_states(
        &mut self,
        env: &mut dyn Environment,
        id: &str,
        partitions: &[PartitionId],
    ) -> Result<(), ShareError> {
        for chunk in partitions.chunks(TOMBSTONES_PER_APPEND_MAX) {
            let tombstones =
                chunk.iter().map(|partition| state_record(id, *partition, None)).collect();
            self.write(env, tombstones)?;
        }
        Ok(())
    }

    fn find_empty(&self, env: &dyn Environment, id: &str) -> Result<&ShareGroup, ShareError> {
        let group = self.find(env, id)?;
        if !group.members.is_empty() {
            return Err(ShareError::NonEmptyGroup);
        }
        Ok(group)
    }
}

impl ShareGroup {
    /// Whether any member is assigned a partition of the topic.
    fn is_assigned_topic(&self, topic_id: TopicId) -> bool {
        self.members.values().any(|member| !member.partitions(topic_id).is_empty())
    }
}

/// Returns the number of offsets below `end_offset` whose delivery is not complete, or `None` if
/// there is no start offset.
pub fn lag(state: &PartitionState, end_offset: i64) -> Option<i64> {
    let mut from = Some(state.start_offset).filter(|start| *start >= 0)?;
    let mut lag = end_offset - from;
    for range in &state.ranges {
        if range.delivery_count < 0 {
            lag -= range.end_offset - from;
        }
        from = range.end_offset;
    }
    Some(lag.max(0))
}

/// Returns the ranges of offsets below `end_offset` that a member may still receive, in order.
pub fn deliverable(state: &PartitionState, end_offset: i64) -> Vec<Range<i64>> {
    let mut ranges = Vec::new();
    let mut from = state.start_offset;
    for range in &state.ranges {
        if range.delivery_count >= 0 && range.dead_letter_cause == 0 {
            ranges.push(from..range.end_offset.min(end_offset));
        }
        from = range.end_offset;
    }
    ranges.push(from..end_offset);
    ranges.retain(|range| !range.is_empty());
    ranges
}

/// Returns whether any record waits for the dead-letter topic.
pub fn is_archiving(state: &PartitionState) -> bool {
    state.ranges.iter().any(|range| range.dead_letter_cause != 0)
}

/// Drops the state of offsets from `log_end` on, which is where `state.log_epoch` ends in the
/// leader's log. After an unclean election or a power loss, new records reuse those offsets.
pub fn truncate(state: &mut PartitionState, log_end: i64) {
    if state.ranges.last().map_or(state.start_offset, |last| last.end_offset) > log_end {
        state.start_offset = state.start_offset.min(log_end);
        for range in &mut state.ranges {
            range.end_offset = range.end_offset.min(log_end);
        }
        state.sequence += 1;
    }
}

fn state_record(
    group: &str,
    (topic_id, partition): PartitionId,
    value: Option<StateValue>,
) -> ShareRecord {
    ShareRecord::State(StateKey { group_id: group.to_owned(), topic_id, partition }, value)
}
