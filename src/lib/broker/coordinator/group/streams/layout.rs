//! Fits a topology to the cluster's topics: the number of tasks, the partition counts of internal
//! topics, and what the group still waits for.

use std::collections::{BTreeMap, BTreeSet};

use super::super::cluster::ClusterView;
use super::StreamsStatus;
use super::topology::{Topology, copartitioned, inputs};
use crate::protocol::api::k88_streams_group_heartbeat::{ResponseStatus, TopicInfo};

/// The limit on a group's active tasks. It keeps the assignment records within one batch.
pub(super) const TASKS_MAX: usize = 100_000;

/// The number of topics that a status names.
const NAMES_MAX: usize = 3;

/// A topology as it runs on the current topics.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The hash of the topics from which it was computed.
    pub(super) topics_hash: i64,
    /// Why no task can be assigned.
    pub(super) problem: Option<ResponseStatus>,
    /// The number of tasks of each subtopology.
    pub(super) task_counts: BTreeMap<String, i32>,
    /// The partition count that each internal topic must have.
    pub(super) partition_counts: BTreeMap<String, i32>,
    /// The internal topics that do not exist yet, with their partition counts.
    pub(super) topics_to_create: Vec<TopicInfo>,
}

impl Layout {
    pub(super) fn new(topology: &Topology, cluster: &ClusterView) -> Layout {
        let mut layout =
            Layout { topics_hash: cluster.hash_topics(topology.topics()), ..Layout::default() };
        layout.problem = layout.fill(topology, cluster).err();
        layout
    }

    fn fill(&mut self, topology: &Topology, cluster: &ClusterView) -> Result<(), ResponseStatus> {
        let sources = topology.subtopologies().iter().flat_map(|it| &it.source_topics);
        let missing: BTreeSet<&String> =
            sources.filter(|name| cluster.topic(name).is_none()).collect();
        if !missing.is_empty() {
            let names = summary(missing.into_iter());
            return Err(StreamsStatus::MissingSourceTopics
                .with(format!("Create the missing source topics: {names}.")));
        }

        self.partition_counts = topology.repartition_counts(|name| Some(cluster.topic(name)?.1));
        self.copartition(topology, cluster)?;
        self.count_tasks(topology, cluster)?;
        self.topics_to_create = self.missing_internal_topics(topology, cluster)?;
        if !self.topics_to_create.is_empty() {
            let names = summary(self.topics_to_create.iter().map(|topic| &topic.name));
            return Err(StreamsStatus::MissingInternalTopics
                .with(format!("Internal topics do not exist yet: {names}.")));
        }
        Ok(())
    }

    /// Returns the partition count that a topic has, or else the one that it will get.
    fn count_of(&self, topic: &str, cluster: &ClusterView) -> i32 {
        match cluster.topic(topic) {
            Some((_, count)) => count,
            None => self.partition_counts.get(topic).copied().unwrap_or_default(),
        }
    }

    /// Gives the repartition topics of each copartition group the count of its other topics.
    fn copartition(
        &mut self,
        topology: &Topology,
        cluster: &ClusterView,
    ) -> Result<(), ResponseStatus> {
        for subtopology in topology.subtopologies() {
            let groups = subtopology.copartition_groups.iter();
            for (sources, repartitioned) in groups.filter_map(|it| copartitioned(subtopology, it)) {
                let (flexible, fixed): (Vec<&TopicInfo>, Vec<&TopicInfo>) =
                    repartitioned.into_iter().partition(|topic| topic.partitions == 0);
                let given: BTreeMap<&String, i32> = sources
                    .into_iter()
                    .map(|name| (name, self.count_of(name, cluster)))
                    .chain(fixed.into_iter().map(|topic| (&topic.name, topic.partitions)))
                    .collect();
                let widest = flexible.iter().map(|topic| self.count_of(&topic.name, cluster)).max();
                let Some(count) = common_count(&given)?.or(widest) else { continue };
                for topic in flexible {
                    self.partition_counts.insert(topic.name.clone(), count);
                }
            }
        }
        Ok(())
    }

    /// Gives each subtopology a task per partition of its widest input, and its changelog topics a
    /// partition per task.
    fn count_tasks(
        &mut self,
        topology: &Topology,
        cluster: &ClusterView,
    ) -> Result<(), ResponseStatus> {
        let mut total: usize = 0;
        for subtopology in topology.subtopologies() {
            let counts = inputs(subtopology).map(|topic| self.count_of(topic, cluster));
            let count = counts.max().unwrap_or_default();
            total = total.saturating_add(usize::try_from(count).unwrap_or_default());
            self.task_counts.insert(subtopology.subtopology_id.clone(), count);
            for changelog in &subtopology.state_changelog_topics {
                self.partition_counts.insert(changelog.name.clone(), count);
            }
        }
        if total > TASKS_MAX {
            return Err(StreamsStatus::IncorrectlyPartitionedTopics.with(format!(
                "The topics' partitions make {total} tasks, but a group can have {TASKS_MAX}."
            )));
        }
        Ok(())
    }

    /// Returns the missing internal topics, and checks the partition counts of the others.
    fn missing_internal_topics(
        &self,
        topology: &Topology,
        cluster: &ClusterView,
    ) -> Result<Vec<TopicInfo>, ResponseStatus> {
        let changelogs = topology.subtopologies().iter().flat_map(|it| &it.state_changelog_topics);
        let mut missing = BTreeMap::new();
        for topic in topology.repartition_topics().chain(changelogs) {
            let name = &topic.name;
            let partitions = self.partition_counts.get(name).copied().unwrap_or_default();
            match cluster.topic(name) {
                None => _ = missing.insert(name, TopicInfo { partitions, ..topic.clone() }),
                Some((_, found)) if found == partitions => (),
                Some((_, found)) => {
                    return Err(StreamsStatus::IncorrectlyPartitionedTopics.with(format!(
                        "The internal topic {name} has {found} partitions, but the topology needs \
                         {partitions}. Reset the application with kafka-streams-application-reset."
                    )));
                }
            }
        }
        Ok(missing.into_values().collect())
    }
}

/// Returns the partition count that all topics have, or `None` if there are no topics.
fn common_count(topics: &BTreeMap<&String, i32>) -> Result<Option<i32>, ResponseStatus> {
    let Some((first, count)) = topics.first_key_value() else { return Ok(None) };
    match topics.iter().find(|(_, other)| *other != count) {
        None => Ok(Some(*count)),
        Some((other, other_count)) => Err(StreamsStatus::IncorrectlyPartitionedTopics.with(format!(
            "Joined topics need equally many partitions, but {first} has {count} and {other} has \
             {other_count}."
        ))),
    }
}

fn summary<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let omitted_count = names.len().saturating_sub(NAMES_MAX);
    let shown: Vec<&str> = names.take(NAMES_MAX).map(String::as_str).collect();
    match omitted_count {
        0 => shown.join(", "),
        count => format!("{} and {count} more", shown.join(", ")),
    }
}
