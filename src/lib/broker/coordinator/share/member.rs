//! A member of a share group.

use crate::protocol::share_records::{AssignmentValue, MemberValue};
use crate::types::{Tick, TopicId};

/// A member. Its topic names, topic ids and partitions are sorted.
#[derive(Default)]
pub struct Member {
    pub metadata: MemberValue,
    pub assignment: AssignmentValue,
    pub(super) seen_at: Tick,
}

impl Member {
    pub(super) fn partitions(&self, topic_id: TopicId) -> &[i32] {
        let topics = &self.assignment.assigned_partitions;
        topics
            .binary_search_by_key(&topic_id, |topic| topic.topic_id)
            .map_or(&[], |at| &topics[at].partitions)
    }
}
