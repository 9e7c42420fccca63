//! Rebalances a classic group when a topic appears that did not exist at its last assignment.
//!
//! Kafka leaves this to the group leader, but kafka-go does not watch for it by default. Kafka's
//! initial rebalance delay often hides that.

use super::context::StepContext;
use super::state::{Group, Phase};
use super::subscription::Subscribed;
use crate::protocol::consumer_protocol::decode_assignment;

impl Group {
    /// Remembers the subscribed topics that the leader may not have seen.
    pub(super) fn watch_topics(&mut self, is_missing: impl Fn(&str) -> bool) {
        self.missing_topics.clear();
        if let Subscribed::Topics(topics) = &self.subscribed {
            self.missing_topics.extend(topics.iter().filter(|topic| is_missing(topic)).cloned());
        }
    }

    /// Forgets the topics that the leader assigned after all. An assignment in an unknown format
    /// may contain any topic.
    pub(super) fn unwatch_assigned_topics(&mut self) {
        for member in self.members.iter() {
            if self.missing_topics.is_empty() {
                return;
            }
            match decode_assignment(member.assignment.clone()) {
                Ok(partitions) => {
                    for partition in &partitions {
                        self.missing_topics.remove(partition.topic.as_str());
                    }
                }
                Err(_) => self.missing_topics.clear(),
            }
        }
    }

    /// Rebalances if a missing topic now exists. The topic is not missing in the next generation,
    /// so a leader that leaves it unassigned causes no further rebalance.
    pub(super) fn rebalance_if_topic_appeared(&mut self, cx: &mut StepContext<'_>) {
        if self.phase == Phase::Stable
            && self.missing_topics.iter().any(|topic| cx.cluster.topic(topic).is_some())
        {
            self.prepare_rebalance(cx);
        }
    }
}
