//! The topics to consume, by name or by pattern.

use regex::Regex;

use crate::client::{Cluster, TopicInfo};
use crate::types::TopicName;

/// The topics to consume.
#[derive(Clone, Debug)]
pub enum Subscription {
    /// These topics.
    Named(Vec<TopicName>),
    /// The non-internal topics whose whole name matches one of these patterns. Each has its source
    /// text.
    Patterns(Vec<(String, Regex)>),
}

impl Subscription {
    /// Returns whether the topic is named or matches a pattern.
    pub fn contains(&self, topic: &TopicName) -> bool {
        match self {
            Subscription::Named(names) => names.contains(topic),
            Subscription::Patterns(patterns) => {
                patterns.iter().any(|(_, pattern)| pattern.is_match(topic.as_str()))
            }
        }
    }

    /// Returns the subscribed topics in `cluster`.
    pub fn select<'c>(&self, cluster: &'c Cluster) -> Vec<&'c TopicInfo> {
        match self {
            Subscription::Named(names) => {
                names.iter().filter_map(|name| cluster.topics.get(name)).collect()
            }
            Subscription::Patterns(_) => {
                let is_match = |topic: &&TopicInfo| !topic.internal && self.contains(&topic.name);
                cluster.topics.values().filter(is_match).collect()
            }
        }
    }
}
