//! Names the target of each topic, and keeps renamed topics from returning to their cluster.
//!
//! Two mirrors in opposite directions would copy each other's prefixed topics without end. Such a
//! mirror commits to a group whose name has its prefix before it creates a topic, so the groups of
//! the target show which topics of the source came from there.

use std::collections::BTreeSet;

use super::{GROUP_PREFIX, Mirror, Skipped};
use crate::client::{ClientError, Cluster, TopicInfo};
use crate::tools::ToolError;
use crate::tools::admin::state_topics::SCHEMAS_TOPIC;
use crate::types::{TopicName, TopicNameError, TopicPartition};

/// What precedes the name of each target topic.
#[derive(Clone, Copy)]
pub(super) struct Prefix<'a>(pub &'a str);

impl Prefix<'_> {
    /// A registry finds its topic only under the same name.
    fn try_topic(self, source: &TopicName) -> Result<TopicName, TopicNameError> {
        if self.0.is_empty() || source.as_str() == SCHEMAS_TOPIC {
            return Ok(source.clone());
        }
        TopicName::new(&format!("{}{source}", self.0))
    }

    pub fn topic(self, source: &TopicName) -> TopicName {
        self.try_topic(source).expect("topics without a valid target are skipped")
    }

    pub fn tp(self, source: &TopicPartition) -> TopicPartition {
        TopicPartition { topic: self.topic(&source.topic), partition: source.partition }
    }

    pub fn tps<'t>(
        self,
        sources: impl IntoIterator<Item = &'t TopicPartition>,
    ) -> Vec<TopicPartition> {
        sources.into_iter().map(|tp| self.tp(tp)).collect()
    }

    /// Returns the default checkpoint group. Checkpoints are valid for one target only.
    pub fn group(self, target: &Cluster) -> String {
        let parts =
            [Some(GROUP_PREFIX), target.id.as_deref(), Some(self.0).filter(|it| !it.is_empty())];
        Vec::from_iter(parts.into_iter().flatten()).join("-")
    }
}

impl Mirror<'_> {
    /// Returns the topics that have a valid target name, and do not come from the target.
    pub(super) fn admit_topics(
        &self,
        mut topics: Vec<TopicInfo>,
        target: &Cluster,
    ) -> Vec<TopicInfo> {
        self.find_returning(&topics, target);
        topics.retain(|topic| !self.returning.borrow().contains(&topic.name));

        let mut admitted = Vec::new();
        for topic in topics {
            match self.prefix.try_topic(&topic.name) {
                Ok(_) => admitted.push(topic),
                Err(error) => {
                    let error = ToolError::from(ClientError::from(error));
                    let error = error.context(format!("cannot add the prefix to '{}'", topic.name));
                    self.skip(Skipped::Topic(topic.name), error);
                }
            }
        }
        admitted
    }

    /// Notes the topics that a mirror with a prefix has copied from the target.
    fn find_returning(&self, topics: &[TopicInfo], target: &Cluster) {
        let source = self.from.client.cluster();
        let mut returning = self.returning.borrow_mut();
        let mut suspects = Vec::new();
        for TopicInfo { name, .. } in topics {
            let text = name.as_str();
            if returning.contains(name) || self.options.exact_names.iter().any(|it| it == text) {
                continue;
            }
            for len in (1..text.len()).filter(|len| target.topics.contains_key(&text[*len..])) {
                suspects.push((name, Prefix(&text[..len]).group(&source)));
            }
        }
        if suspects.is_empty() {
            return;
        }

        // Without the list, only the lineages of running mirrors reveal a loop.
        let Ok((groups, _)) = self.to.wait(self.to.client.admin().list_groups()) else { return };
        let groups: BTreeSet<String> = groups.into_iter().map(|listing| listing.group).collect();
        for (name, _) in suspects.into_iter().filter(|(_, group)| groups.contains(group)) {
            returning.insert(name.clone());
            self.reporter
                .info(&format!("leaving out topic '{name}', which is mirrored from the target"));
        }
    }
}
