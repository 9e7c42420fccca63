//! Tracks the topics that the members of a consumer group subscribe to, by name or by regex.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::super::cluster::ClusterView;
use super::super::event::GroupError;
use super::record::ConsumerRecord;
use crate::types::TopicName;
use crate::types::limits::PATTERN_BYTES_MAX;
use crate::types::pattern::compile;

/// The size limit for caching a compiled regex. Larger ones are compiled on each use, because short
/// patterns from many members could otherwise pin a lot of memory.
const CACHED_REGEX_BYTES_MAX: usize = 1 << 17;

/// The union of all members' subscriptions.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// For each topic, the number of members that name it plus the number of patterns that match
    /// it.
    names: BTreeMap<String, usize>,
    patterns: BTreeMap<String, Pattern>,
}

#[derive(Debug)]
struct Pattern {
    members_count: usize,
    /// `None` if the compiled regex is too large to cache.
    regex: Option<Regex>,
    topics: BTreeSet<String>,
}

impl Pattern {
    /// Adds the matching topics among `names`, and counts the new ones in `counts`.
    fn match_topics<'a>(
        &mut self,
        text: &str,
        names: impl Iterator<Item = &'a TopicName>,
        counts: &mut BTreeMap<String, usize>,
    ) {
        // A pattern from the log that exceeds this version's limit matches nothing.
        let compiled = if self.regex.is_none() { compile(text, PATTERN_BYTES_MAX) } else { None };
        let Some(regex) = self.regex.as_ref().or(compiled.as_ref()) else { return };
        for name in names.map(TopicName::as_str).filter(|name| regex.is_match(name)) {
            let is_new = self.topics.insert(name.to_owned());
            if is_new {
                increment(counts, name);
            }
        }
    }
}

fn increment(counts: &mut BTreeMap<String, usize>, topic: &str) {
    *counts.entry(topic.to_owned()).or_default() += 1;
}

fn decrement(counts: &mut BTreeMap<String, usize>, topic: &str) {
    let Some(count) = counts.get_mut(topic) else { return };
    *count -= 1;
    if *count == 0 {
        counts.remove(topic);
    }
}

impl Subscriptions {
    /// Validates a regex.
    pub(super) fn check(&self, pattern: &str) -> Result<(), GroupError> {
        if !self.patterns.contains_key(pattern) {
            compile(pattern, PATTERN_BYTES_MAX).ok_or(GroupError::InvalidPattern)?;
        }
        Ok(())
    }

    /// Adds a member's subscription.
    pub(super) fn add(&mut self, metadata: &ConsumerRecord, cluster: &ClusterView) {
        for topic in &metadata.topics {
            increment(&mut self.names, topic);
        }
        let Some(text) = &metadata.pattern else { return };
        let pattern = match self.patterns.entry(text.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let mut pattern = Pattern {
                    members_count: 0,
                    regex: compile(text, CACHED_REGEX_BYTES_MAX),
                    topics: BTreeSet::new(),
                };
                pattern.match_topics(text, cluster.names(), &mut self.names);
                new.insert(pattern)
            }
        };
        pattern.members_count += 1;
    }

    /// Removes a subscription that was added earlier.
    pub(super) fn remove(&mut self, metadata: &ConsumerRecord) {
        for topic in &metadata.topics {
            decrement(&mut self.names, topic);
        }
        let Some(text) = &metadata.pattern else { return };
        let Some(pattern) = self.patterns.get_mut(text) else { return };
        pattern.members_count -= 1;
        if pattern.members_count == 0 {
            for topic in &pattern.topics {
                decrement(&mut self.names, topic);
            }
            self.patterns.remove(text);
        }
    }

    /// Whether any member subscribes by regex.
    pub(super) fn has_patterns(&self) -> bool {
        !self.patterns.is_empty()
    }

    /// Updates the regex matches after the `changed` topics were created or deleted.
    pub(super) fn refresh(&mut self, cluster: &ClusterView, changed: &[TopicName]) {
        for (text, pattern) in &mut self.patterns {
            let removed = pattern.topics.extract_if(.., |topic| cluster.topic(topic).is_none());
            for topic in removed {
                decrement(&mut self.names, &topic);
            }
            let mut existing =
                changed.iter().filter(|name| cluster.topic(name.as_str()).is_some()).peekable();
            if existing.peek().is_some() {
                pattern.match_topics(text, existing, &mut self.names);
            }
        }
    }

    /// Returns a member's topics: those that it names, even if they do not exist, and the regex
    /// matches for which `is_visible` holds.
    pub(super) fn topics_of<'a>(
        &'a self,
        metadata: &'a ConsumerRecord,
        is_visible: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = &'a str> {
        let matched = metadata
            .pattern
            .as_ref()
            .and_then(|text| self.patterns.get(text))
            .into_iter()
            .flat_map(|pattern| &pattern.topics);
        metadata
            .topics
            .iter()
            .chain(matched.filter(move |topic| is_visible(topic)))
            .map(String::as_str)
    }

    /// Whether a member's subscription includes the topic, ignoring ACLs.
    pub(super) fn includes(&self, metadata: &ConsumerRecord, topic: &str) -> bool {
        let matches = |text: &String| {
            self.patterns.get(text).is_some_and(|pattern| pattern.topics.contains(topic))
        };
        metadata.subscribes_by_name(topic) || metadata.pattern.as_ref().is_some_and(matches)
    }

    /// Whether any subscription includes the topic.
    pub(super) fn contains(&self, topic: &str) -> bool {
        self.names.contains_key(topic)
    }

    /// Returns all subscribed topics in name order.
    pub(super) fn all(&self) -> impl Iterator<Item = &str> {
        self.names.keys().map(String::as_str)
    }

    /// Hashes the ids and partition counts of the subscribed topics. The hash is persisted, so it
    /// must be the same on every node.
    pub(super) fn hash(&self, cluster: &ClusterView) -> i64 {
        cluster.hash_topics(self.all())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Uuid;

    /// Otherwise a short pattern from each member could pin a megabyte in the coordinator.
    #[test]
    fn a_large_pattern_is_compiled_when_it_is_needed() {
        let small = "t-[0-9]+";
        let large = r"\pL{9}|t-\w";
        let metadata = |pattern: &str| ConsumerRecord {
            instance: None,
            rack: None,
            client_id: "".into(),
            client_host: "".into(),
            topics: Vec::new(),
            pattern: Some(pattern.to_owned()),
            rebalance_timeout_ms: 0,
            assignor: None,
            classic: None,
        };
        let mut cluster = ClusterView::default();
        let mut subscriptions = Subscriptions::default();
        for pattern in [small, large] {
            assert!(subscriptions.check(pattern).is_ok());
            subscriptions.add(&metadata(pattern), &cluster);
        }
        assert!(subscriptions.patterns[small].regex.is_some());
        assert!(subscriptions.patterns[large].regex.is_none());
        cluster.add_topic(TopicName::new("t-1").expect("a name"), Uuid::from_random([1; 16]), 1);
        subscriptions.refresh(&cluster, &cluster.changed_since(&ClusterView::default()));
        for pattern in [small, large] {
            assert!(subscriptions.patterns[pattern].topics.contains("t-1"), "{pattern}");
        }
        subscriptions.remove(&metadata(small));
        assert_eq!(
            subscriptions.all().collect::<Vec<_>>(),
            ["t-1"],
            "the other one matches it still"
        );
        subscriptions.refresh(&ClusterView::default(), &[]);
        assert!(!subscriptions.contains("t-1"));
        for invalid in ["a)|(b", "(", r"(?:\pL{100}){100}"] {
            assert_eq!(subscriptions.check(invalid), Err(GroupError::InvalidPattern), "{invalid}");
        }
    }
}
