//! The topology of a streams group, and the checks that need no cluster metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::protocol::api::k88_streams_group_heartbeat::{
    RequestCopartitionGroup, RequestSubtopology, RequestTopology, TopicInfo,
};
use crate::protocol::consumer_group_records::encode_value;

/// The limits on a topology. They keep its record small and the layout quick to compute.
const BYTES_MAX: usize = 1 << 20;
const SUBTOPOLOGIES_MAX: usize = 1_000;
const TOPICS_MAX: usize = 10_000;

/// Why a topology can never run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTopology {
    /// It exceeds a limit.
    #[error(
        "The topology exceeds 1,000 subtopologies, 10,000 topics or 1 MiB: split the application."
    )]
    TooLarge,
    /// Its epoch or a partition count is negative.
    #[error("The topology's epoch and partition counts must not be negative.")]
    Negative,
    /// Two subtopologies have one id.
    #[error("Each subtopology must have an id of its own.")]
    DuplicateId,
    /// A subtopology reads nothing.
    #[error("Each subtopology must read a source topic or a repartition topic.")]
    NoInput,
    /// A changelog topic has a partition count.
    #[error("A changelog topic gets one partition per task, so its partition count must be 0.")]
    ChangelogPartitions,
    /// A copartition group has an index outside its list.
    #[error("A copartition group refers to a topic that its subtopology does not read.")]
    CopartitionIndex,
    /// The partition count of a repartition topic cannot be derived.
    #[error(
        "A repartition topic has no partition count, and no source topic leads to it: set the \
         count, or write to the topic."
    )]
    UnreachableRepartitionTopic,
}

/// A topology, with its subtopologies in the order of their numbers.
#[derive(Debug)]
pub(super) struct Topology {
    pub(super) stored: Arc<RequestTopology>,
    /// The subtopology that reads each source topic and repartition topic.
    readers: BTreeMap<String, Arc<str>>,
}

impl Topology {
    /// Validates the topology of a request.
    pub(super) fn parse(mut sent: RequestTopology) -> Result<Topology, InvalidTopology> {
        let topics_count: usize = sent
            .subtopologies
            .iter()
            .map(|it| topics(it).count() + it.repartition_sink_topics.len())
            .sum();
        if sent.subtopologies.len() > SUBTOPOLOGIES_MAX
            || topics_count > TOPICS_MAX
            || encode_value(&sent).len() > BYTES_MAX
        {
            return Err(InvalidTopology::TooLarge);
        }
        if sent.epoch < 0 {
            return Err(InvalidTopology::Negative);
        }
        sent.subtopologies.sort_by(|a, b| order(&a.subtopology_id).cmp(&order(&b.subtopology_id)));
        let mut ids = BTreeSet::new();
        for subtopology in &sent.subtopologies {
            check(subtopology)?;
            if !ids.insert(subtopology.subtopology_id.clone()) {
                return Err(InvalidTopology::DuplicateId);
            }
        }

        let topology = Topology::new(Arc::new(sent));
        let counts = topology.repartition_counts(|_| Some(1));
        if !topology.repartition_topics().all(|topic| counts.contains_key(&topic.name)) {
            return Err(InvalidTopology::UnreachableRepartitionTopic);
        }
        Ok(topology)
    }

    /// Indexes a topology that has been validated.
    pub(super) fn new(stored: Arc<RequestTopology>) -> Topology {
        let mut readers = BTreeMap::new();
        for subtopology in &stored.subtopologies {
            let id: Arc<str> = subtopology.subtopology_id.as_str().into();
            readers.extend(inputs(subtopology).map(|topic| (topic.to_owned(), id.clone())));
        }
        Topology { stored, readers }
    }

    pub(super) fn subtopologies(&self) -> &[RequestSubtopology] {
        &self.stored.subtopologies
    }

    pub(super) fn subtopology(&self, id: &str) -> Option<&RequestSubtopology> {
        let all = self.subtopologies();
        all.get(all.binary_search_by(|it| order(&it.subtopology_id).cmp(&order(id))).ok()?)
    }

    /// Returns the id of the subtopology that reads a topic.
    pub(super) fn reader_of(&self, topic: &str) -> Option<&Arc<str>> {
        self.readers.get(topic)
    }

    /// Returns the topics that must exist.
    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        self.subtopologies().iter().flat_map(topics)
    }

    pub(super) fn repartition_topics(&self) -> impl Iterator<Item = &TopicInfo> {
        self.subtopologies().iter().flat_map(|it| &it.repartition_source_topics)
    }

    /// Returns the partition counts of the repartition topics before copartitioning. A topic
    /// without a fixed count gets that of the widest known input of its first writer, as with the
    /// classic protocol.
    pub(super) fn repartition_counts(
        &self,
        source_count: impl Fn(&str) -> Option<i32>,
    ) -> BTreeMap<String, i32> {
        let fixed = self.repartition_topics().filter(|topic| topic.partitions != 0);
        let mut counts: BTreeMap<String, i32> =
            fixed.map(|topic| (topic.name.clone(), topic.partitions)).collect();
        let mut pending: Vec<&RequestSubtopology> = self.subtopologies().iter().collect();
        loop {
            let mut unresolved = Vec::new();
            for &writer in &pending {
                let sources = writer.source_topics.iter().filter_map(|name| source_count(name));
                let repartitioned = writer.repartition_source_topics.iter();
                let known = repartitioned.filter_map(|topic| counts.get(&topic.name).copied());
                let Some(widest) = sources.chain(known).max() else {
                    unresolved.push(writer);
                    continue;
                };
                for sink in &writer.repartition_sink_topics {
                    counts.entry(sink.clone()).or_insert(widest);
                }
            }
            if unresolved.len() == pending.len() {
                return counts;
            }
            pending = unresolved;
        }
    }
}

/// Returns the topics that a subtopology reads.
pub(super) fn inputs(subtopology: &RequestSubtopology) -> impl Iterator<Item = &str> {
    let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
    subtopology.source_topics.iter().chain(repartitioned).map(String::as_str)
}

fn topics(subtopology: &RequestSubtopology) -> impl Iterator<Item = &str> {
    let changelogs = subtopology.state_changelog_topics.iter().map(|topic| topic.name.as_str());
    inputs(subtopology).chain(changelogs)
}

/// Resolves a copartition group to its source topics and repartition topics. Returns `None` if an
/// index is out of range.
pub(super) fn copartitioned<'a>(
    subtopology: &'a RequestSubtopology,
    group: &RequestCopartitionGroup,
) -> Option<(Vec<&'a String>, Vec<&'a TopicInfo>)> {
    fn pick<'a, T>(list: &'a [T], indexes: &[i16]) -> Option<Vec<&'a T>> {
        indexes.iter().map(|index| list.get(usize::try_from(*index).ok()?)).collect()
    }
    let sources = pick(&subtopology.source_topics, &group.source_topics)?;
    let repartitioned =
        pick(&subtopology.repartition_source_topics, &group.repartition_source_topics)?;
    Some((sources, repartitioned))
}

fn check(subtopology: &RequestSubtopology) -> Result<(), InvalidTopology> {
    if subtopology.state_changelog_topics.iter().any(|topic| topic.partitions != 0) {
        return Err(InvalidTopology::ChangelogPartitions);
    }
    if subtopology.repartition_source_topics.iter().any(|topic| topic.partitions < 0) {
        return Err(InvalidTopology::Negative);
    }
    if inputs(subtopology).next().is_none() {
        return Err(InvalidTopology::NoInput);
    }
    let mut groups = subtopology.copartition_groups.iter();
    if groups.any(|group| copartitioned(subtopology, group).is_none()) {
        return Err(InvalidTopology::CopartitionIndex);
    }
    Ok(())
}

/// Returns a key that sorts decimal ids by their values.
fn order(id: &str) -> (usize, &str) {
    (id.len(), id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(
        subtopologies_count: usize,
        topics_count: usize,
        name_len: usize,
    ) -> Option<InvalidTopology> {
        let subtopology = |id: usize| RequestSubtopology {
            subtopology_id: id.to_string(),
            source_topics: vec!["t".repeat(name_len); topics_count],
            ..RequestSubtopology::default()
        };
        let subtopologies = (0..subtopologies_count).map(subtopology).collect();
        Topology::parse(RequestTopology { epoch: 0, subtopologies }).err()
    }

    #[test]
    fn a_topology_past_a_limit_is_refused() {
        assert_eq!(parse(1_000, 10, 90), None);
        assert_eq!(parse(1_001, 1, 1), Some(InvalidTopology::TooLarge));
        assert_eq!(parse(1, 10_001, 1), Some(InvalidTopology::TooLarge));
        assert_eq!(parse(1_000, 10, 110), Some(InvalidTopology::TooLarge));
    }
}
