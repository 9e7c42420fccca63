//! Reads the partitions that a consumer group assigns, from its committed offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;

use super::{Plan, Source, Subscription};
use crate::client::{
    Client, ClientError, CommittedOffset, GroupProtocol, Isolation, OffsetSpec, Position, Topics,
};
use crate::tools::Reporter;
use crate::types::{Offset, TopicId, TopicName, TopicPartition};

/// A longer wait for the committed offsets is reported.
const NOTICE_AFTER: Duration = Duration::from_secs(5);

/// The committed offset of each partition that has one.
type Committed = BTreeMap<TopicPartition, CommittedOffset>;

#[derive(Default)]
pub(super) struct State {
    /// Whether only the next assignment decides what is left to read.
    pub is_awaiting: bool,
    /// The id that each topic had when it was first assigned, for topics that the plan lacks.
    topic_ids: BTreeMap<TopicName, TopicId>,
    /// The partitions that were revoked before their end and not assigned again.
    unfinished: BTreeSet<TopicPartition>,
    /// Committed offsets past the log end. They do not finish a partition, because the consumer is
    /// about to reset its position.
    pub out_of_range: BTreeMap<TopicPartition, Offset>,
}

/// The result of [`Source::resume`].
pub struct Resumed {
    /// The partitions that are read, each with its committed offset.
    pub partitions: Vec<(TopicPartition, Option<Offset>)>,
    /// Those of them that start again, because their topic was recreated.
    pub restarted: Vec<TopicPartition>,
}

impl State {
    pub fn forget(&mut self, tp: &TopicPartition) {
        self.unfinished.remove(tp);
        self.out_of_range.remove(tp);
    }
}

impl Source<'_> {
    /// Joins the client's group. The plan has the ends, and the starts of partitions without a
    /// committed offset.
    pub async fn join(&mut self, plan: Plan, topics: &Subscription) -> Result<(), ClientError> {
        self.group.is_awaiting = true;
        self.set_plan(plan);
        match topics {
            Subscription::Named(names) => self.consumer.subscribe(names).await,
            Subscription::Patterns(patterns) => {
                let each = Vec::from_iter(patterns.iter().map(|(text, _)| format!("(?:{text})")));
                let any = regex::Regex::new(&each.join("|"));
                let any =
                    any.map_err(|_| ClientError::Usage("the topic patterns are too large"))?;
                self.consumer.subscribe_pattern(any).await
            }
        }
    }

    /// Returns whether the member has joined or given up partitions, and has no new assignment.
    pub fn is_awaiting_assignment(&self) -> bool {
        self.group.is_awaiting
    }

    /// Starts assigned partitions at their committed offsets, or as planned if they have none.
    /// Retries the request for those offsets for `retry_for`.
    pub async fn resume(
        &mut self,
        assigned: &BTreeSet<TopicPartition>,
        retry_for: Duration,
    ) -> Result<Resumed, ClientError> {
        let cluster = self.consumer.client().cluster();
        let mut recreated = BTreeSet::new();
        for tp in assigned {
            let first_id = self.group.topic_ids.get(&tp.topic).copied();
            if cluster.is_recreated(&tp.topic, self.plan.metadata.topic_id(&tp.topic).or(first_id))
            {
                recreated.insert(tp.clone());
            }
        }
        // The end offsets belong to the old topic.
        let (failed, tps): (Vec<_>, Vec<_>) =
            assigned.iter().cloned().partition(|tp| self.has_end() && recreated.contains(tp));
        for tp in failed {
            self.on_recreated(tp);
        }

        let committed = self.fetch_committed(&tps, retry_for).await?;
        self.find_out_of_range(&committed).await?;
        let mut resumed = Resumed { partitions: Vec::new(), restarted: Vec::new() };
        for tp in tps {
            if let Some(id) = self.consumer.topic_id(&tp) {
                self.group.topic_ids.entry(tp.topic.clone()).or_insert(id);
            }
            let position = match committed.get(&tp) {
                Some(committed) => Position::resumed(committed.offset, committed.epoch),
                None if recreated.contains(&tp) => {
                    self.on_recreated(tp.clone());
                    resumed.restarted.push(tp.clone());
                    Position::Earliest
                }
                None => self.plan.position(&tp),
            };
            if committed.contains_key(&tp) {
                self.plan.loose_starts.remove(&tp);
            }
            self.open.insert(tp.clone());
            // The partition may already be revoked again. It stays open until the next event
            // reports that.
            let sought = self.consumer.seek(&tp, position);
            if sought.is_ok() {
                self.group.unfinished.remove(&tp);
                self.advance(&tp, position.offset().unwrap_or(Offset::ZERO));
            }
            let offset = committed.get(&tp).map(|committed| committed.offset);
            resumed.partitions.push((tp, offset));
        }

        // With KIP-848 an assignment can arrive in parts, and a read with an end must wait for all
        // of them.
        if resumed.partitions.is_empty() || !self.has_end() || self.is_classic() {
            self.group.is_awaiting = false;
        }
        let names = Vec::from_iter(resumed.partitions.iter().map(|(tp, _)| tp.to_string()));
        self.reporter.debug(&format!("assigned {}", names.join(" ")));
        Ok(resumed)
    }

    /// Forgets revoked or lost partitions.
    pub fn release(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.group.is_awaiting |=
            self.is_classic() || self.consumer.assignment().is_subset(partitions);
        for tp in partitions {
            // A member that is evicted during a rebalance sees the same partition revoked twice.
            let is_unfinished = self.open.contains(tp) || self.group.unfinished.contains(tp);
            self.close(tp);
            if is_unfinished && self.has_end() {
                self.group.unfinished.insert(tp.clone());
            }
        }
        if !self.has_end()
            && let Some(reporter) = self.reporter.for_task()
        {
            let topics = BTreeSet::from_iter(partitions.iter().map(|tp| tp.topic.clone()));
            let client = self.consumer.client().clone();
            tokio::spawn(warn_deleted(client, Vec::from_iter(topics), reporter).boxed());
        }
    }

    /// Returns an error for each topic whose partitions were revoked before their end because it
    /// was deleted or recreated. Another member finishes the others.
    pub async fn check_unfinished(&self) -> Result<Vec<ClientError>, ClientError> {
        let by_topic: BTreeMap<_, _> =
            self.group.unfinished.iter().map(|tp| (tp.topic.clone(), tp)).collect();
        let mut errors = Vec::new();
        if by_topic.is_empty() {
            return Ok(errors);
        }
        let topics = Vec::from_iter(by_topic.keys().cloned());
        let cluster = self.consumer.client().metadata(Topics::Named(&topics)).await?;
        for (topic, tp) in by_topic {
            let first_id = self.group.topic_ids.get(&topic).copied();
            if !cluster.topics.contains_key(&topic) {
                errors.push(ClientError::UnknownTopic { topic });
            } else if cluster.is_recreated(&topic, self.plan.metadata.topic_id(&topic).or(first_id))
            {
                errors.push(ClientError::TopicRecreated { tp: tp.clone() });
            }
        }
        Ok(errors)
    }

    fn is_classic(&self) -> bool {
        self.consumer.client().config().consumer.group_protocol == GroupProtocol::Classic
    }

    async fn fetch_committed(
        &self,
        tps: &[TopicPartition],
        retry_for: Duration,
    ) -> Result<Committed, ClientError> {
        // Skip the request if possible, because an unavailable coordinator would delay the records.
        if tps.is_empty() {
            return Ok(Committed::new());
        }
        let started = Instant::now();
        let mut request = pin!(async {
            loop {
                match self.consumer.committed(tps).await {
                    Err(error) if error.is_retriable() && started.elapsed() < retry_for => {
                        let message = format!("cannot fetch the committed offsets yet: {error}");
                        self.reporter.debug(&message);
                    }
                    result => return result,
                }
            }
        });
        if let Ok(committed) = tokio::time::timeout(NOTICE_AFTER, &mut request).await {
            return committed;
        }
        self.reporter.info(
            "waiting for the group's committed offsets: an open transaction may be blocking them \
             (see 'klog txn list')",
        );
        request.await
    }

    /// Finds committed offsets past the log end. An offset past the planned end means either that
    /// another member consumed further, or that the log lost records. In the second case, new
    /// records reuse those offsets.
    async fn find_out_of_range(&mut self, committed: &Committed) -> Result<(), ClientError> {
        let past_end =
            committed.iter().filter(|(tp, at)| self.end(tp).is_some_and(|end| end < at.offset));
        let request = Vec::from_iter(past_end.map(|(tp, _)| (tp.clone(), OffsetSpec::Latest)));
        if request.is_empty() {
            return Ok(());
        }
        let admin = self.consumer.client().admin();
        for (tp, listed) in admin.list_offsets(&request, Isolation::ReadUncommitted).await? {
            if let Some((end, at)) = listed?.offset.zip(committed.get(&tp))
                && end < at.offset
            {
                self.group.out_of_range.insert(tp, at.offset);
            }
        }
        Ok(())
    }
}

/// Warns about those of the topics that were deleted. The group revokes their partitions like any
/// others, so the user would otherwise wait for records without an explanation.
async fn warn_deleted(client: Client, topics: Vec<TopicName>, reporter: Box<dyn Reporter + Send>) {
    let Ok(cluster) = client.metadata(Topics::Named(&topics)).await else { return };
    for topic in topics.iter().filter(|topic| !cluster.topics.contains_key(*topic)) {
        // A topic is also missing from the metadata if the principal lost access to it.
        let refreshed = client.refresh_topic(topic, false).await;
        if matches!(refreshed, Err(ClientError::UnknownTopic { .. })) {
            reporter.warn(&format!(
                "topic '{topic}' was deleted; reading will resume if it is recreated"
            ));
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::client::{ClientConfig, Consumer};
    use crate::tools::Silent;
    use crate::tools::read::source::Ranges;
    use crate::types::PartitionIndex;

    fn tp(partition: i32) -> TopicPartition {
        let partition = PartitionIndex::new(partition).unwrap();
        TopicPartition { topic: TopicName::new("t").unwrap(), partition }
    }

    /// Returns a member with partitions 0 and 1, whose plan has only partition 0 up to offset 5.
    fn member() -> Source<'static> {
        let mut source =
            Source::new(Consumer::new(&Client::new(ClientConfig::new("h:1"))), &Silent);
        let ranges = Ranges::from([(tp(0), Offset::ZERO..Offset::new(5).unwrap())]);
        source.plan = Plan { in_group: true, ..Plan::of_ranges(&ranges) };
        source.open = BTreeSet::from([tp(0), tp(1)]);
        source
    }

    #[tokio::test]
    async fn group_with_an_end_skips_new_partitions() {
        let mut source = member();
        source.advance(&tp(1), Offset::ZERO);
        source.advance(&tp(0), Offset::new(4).unwrap());
        assert_eq!(source.open, BTreeSet::from([tp(0)]));
        source.advance(&tp(0), Offset::new(5).unwrap());
        assert!(source.is_done());
    }

    #[tokio::test]
    async fn partition_revoked_twice_stays_unfinished() {
        let mut source = member();
        let revoked = BTreeSet::from([tp(0)]);
        source.release(&revoked);
        source.release(&revoked);
        assert_eq!(source.group.unfinished, revoked);
    }
}
