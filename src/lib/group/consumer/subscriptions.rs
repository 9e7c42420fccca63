//! Which topics the members of a group are subscribed to, by name or by pattern. Owns the counts and the compiled patterns; must never know
//! who gets what.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::super::cluster::ClusterView;
use super::super::event::GroupError;
use super::record::ConsumerRecord;
use crate::types::TopicName;
use crate::types::limits::PATTERN_BYTES_MAX;
use crate::types::pattern::compile;

/// Up to that size in bytes a compiled pattern is kept. A larger one is compiled whenever it is needed: members are many, and a few words of theirs would take all that.
const KEPT_BYTES_MAX: usize = 1 << 17;

/// What all members together read.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// How many members name each topic, and patterns match it.
    names: BTreeMap<String, usize>,
    patterns: BTreeMap<String, Pattern>,
}

#[derive(Debug)]
struct Pattern {
    members_count: usize,
    /// None for one that is too large to be kept.
    regex: Option<Regex>,
    topics: BTreeSet<String>,
}

impl Pattern {
    /// Adds those of these topics that it matches, and counts them.
    fn look<'a>(&mut self, text: &str, names: impl Iterator<Item = &'a TopicName>, counts: &mut BTreeMap<String, usize>) {
        // One that was written down by somebody who takes more than we do matches nothing.
        let made = if self.regex.is_none() { compile(text, PATTERN_BYTES_MAX) } else { None };
        let Some(regex) = self.regex.as_ref().or(made.as_ref()) else { return };
        let matched = names.map(TopicName::as_str).filter(|name| regex.is_match(name) && self.topics.insert((*name).to_owned()));
        matched.for_each(|name| count_in(counts, name));
    }
}

fn count_in(counts: &mut BTreeMap<String, usize>, topic: &str) {
    *counts.entry(topic.to_owned()).or_default() += 1;
}

fn count_out(counts: &mut BTreeMap<String, usize>, topic: &str) {
    let Some(count) = counts.get_mut(topic) else { return };
    *count -= 1;
    if *count == 0 {
        counts.remove(topic);
    }
}

impl Subscriptions {
    /// Whether a pattern can be subscribed to.
    pub(super) fn check(&self, pattern: &str) -> Result<(), GroupError> {
        match self.patterns.contains_key(pattern) {
            true => Ok(()),
            false => compile(pattern, PATTERN_BYTES_MAX).map(drop).ok_or(GroupError::InvalidPattern),
        }
    }

    /// Counts a member in.
    pub(super) fn add(&mut self, says: &ConsumerRecord, cluster: &ClusterView) {
        says.topics.iter().for_each(|topic| count_in(&mut self.names, topic));
        let Some(text) = &says.pattern else { return };
        let pattern = self.patterns.entry(text.clone()).or_insert_with(|| {
            let mut pattern = Pattern { members_count: 0, regex: compile(text, KEPT_BYTES_MAX), topics: BTreeSet::new() };
            pattern.look(text, cluster.names(), &mut self.names);
            pattern
        });
        pattern.members_count += 1;
    }

    /// Counts a member out that was counted in with the same words.
    pub(super) fn remove(&mut self, says: &ConsumerRecord) {
        says.topics.iter().for_each(|topic| count_out(&mut self.names, topic));
        let Some(text) = &says.pattern else { return };
        let Some(pattern) = self.patterns.get_mut(text) else { return };
        pattern.members_count -= 1;
        if pattern.members_count == 0 {
            pattern.topics.iter().for_each(|topic| count_out(&mut self.names, topic));
            self.patterns.remove(text);
        }
    }

    /// Whether anybody is subscribed by a pattern.
    pub(super) fn has_patterns(&self) -> bool {
        !self.patterns.is_empty()
    }

    /// Has the patterns follow the cluster, in which these topics have changed.
    pub(super) fn refresh(&mut self, cluster: &ClusterView, changed: &[TopicName]) {
        for (text, pattern) in &mut self.patterns {
            let gone = pattern.topics.extract_if(.., |topic| cluster.topic(topic).is_none());
            gone.for_each(|topic| count_out(&mut self.names, &topic));
            let mut there = changed.iter().filter(|name| cluster.topic(name.as_str()).is_some()).peekable();
            if there.peek().is_some() {
                pattern.look(text, there, &mut self.names);
            }
        }
    }

    /// The topics that a member reads, whether they exist or not: those that it names, and of those that its pattern matches what it `sees`.
    pub(super) fn of<'a>(&'a self, says: &'a ConsumerRecord, sees: impl Fn(&str) -> bool) -> impl Iterator<Item = &'a str> {
        let matched = says.pattern.as_ref().and_then(|text| self.patterns.get(text)).into_iter().flat_map(|pattern| &pattern.topics);
        says.topics.iter().chain(matched.filter(move |topic| sees(topic))).map(String::as_str)
    }

    /// Whether a member reads that topic.
    pub(super) fn wants(&self, says: &ConsumerRecord, topic: &str) -> bool {
        let matches = |text: &String| self.patterns.get(text).is_some_and(|pattern| pattern.topics.contains(topic));
        says.names(topic) || says.pattern.as_ref().is_some_and(matches)
    }

    /// Whether anybody reads that topic.
    pub(super) fn contains(&self, topic: &str) -> bool {
        self.names.contains_key(topic)
    }

    /// All topics that anybody reads, in order of name.
    pub(super) fn all(&self) -> impl Iterator<Item = &str> {
        self.names.keys().map(String::as_str)
    }

    /// A number that changes when one of these topics comes, goes, grows or is made anew. The same on every node: it is written down.
    pub(super) fn hash(&self, cluster: &ClusterView) -> i64 {
        // FNV-1a.
        let mut hash = 0xcbf2_9ce4_8422_2325u64;
        for topic in self.all() {
            let Some((id, partitions_count)) = cluster.topic(topic) else { continue };
            for byte in id.to_bytes().into_iter().chain(partitions_count.to_be_bytes()) {
                hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
        }
        i64::from_ne_bytes(hash.to_ne_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Uuid;

    /// Else a few bytes of each member would have a coordinator hold a megabyte.
    #[test]
    fn a_large_pattern_is_compiled_when_it_is_needed() {
        let (small, large) = ("t-[0-9]+", r"\pL{9}|t-\w");
        let says = |pattern: &str| ConsumerRecord {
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
            subscriptions.add(&says(pattern), &cluster);
        }
        assert!(subscriptions.patterns[small].regex.is_some());
        assert!(subscriptions.patterns[large].regex.is_none());
        cluster.add_topic(TopicName::new("t-1").expect("a name"), Uuid::from_random([1; 16]), 1);
        subscriptions.refresh(&cluster, &cluster.changed_since(&ClusterView::default()));
        for pattern in [small, large] {
            assert!(subscriptions.patterns[pattern].topics.contains("t-1"), "{pattern}");
        }
        subscriptions.remove(&says(small));
        assert_eq!(subscriptions.all().collect::<Vec<_>>(), ["t-1"], "the other one matches it still");
        subscriptions.refresh(&ClusterView::default(), &[]);
        assert!(!subscriptions.contains("t-1"));
        for refused in ["a)|(b", "(", r"(?:\pL{100}){100}"] {
            assert_eq!(subscriptions.check(refused), Err(GroupError::InvalidPattern), "{refused}");
        }
    }
}
