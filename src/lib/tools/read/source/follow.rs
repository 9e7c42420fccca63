//! Finds the partitions that appear, or get a leader, while a source has no end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use super::plan::start_within;
use super::{Source, SourceEvent, Subscription};
use crate::client::{Client, ClientError, Cluster, OffsetSpec, Position, Topics};
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::types::{Offset, TopicPartition};

/// A partition that matched a pattern is forgotten after it is missing from this many metadata
/// refreshes. If it reappears sooner, it resumes at its position.
const MISSED_MAX: u32 = 12;

/// Refreshes the metadata in the background.
pub(super) struct Discovery {
    subscription: Subscription,
    partitions: Option<BTreeSet<i32>>,
    /// The partitions of deleted topics, each with the number of refreshes since the deletion.
    deleted: BTreeMap<TopicPartition, u32>,
    interval: Duration,
    next_check: Instant,
    refresh: Option<JoinHandle<Result<Arc<Cluster>, ClientError>>>,
}

impl Source<'_> {
    /// Looks for new partitions of the subscribed topics at this interval, and reads them from their
    /// start. `partitions` limits their numbers. A group needs none of this.
    pub fn follow(
        &mut self,
        subscription: Subscription,
        partitions: Option<BTreeSet<i32>>,
        interval: Duration,
    ) {
        self.discovery = Some(Discovery {
            subscription,
            partitions,
            deleted: BTreeMap::new(),
            interval,
            next_check: Instant::now() + interval,
            refresh: None,
        });
    }

    pub(super) async fn find_partitions(&mut self) -> Result<(), ClientError> {
        self.add_new_partitions().await;
        self.resolve_starts().await
    }

    async fn add_new_partitions(&mut self) {
        let Some(discovery) = &mut self.discovery else { return };
        let Some(cluster) = discovery.poll(self.consumer.client()).await else { return };
        let found = discovery.new_partitions(&cluster, &self.consumer.assignment());
        self.consumer.unassign(&discovery.take_expired());
        for tp in found {
            // A partition that was missing resumes at its position. The consumer restarts it if the
            // topic was recreated.
            let before = self.consumer.position(&tp).map_or(Position::Earliest, Position::At);
            let is_assigned = self.consumer.seek(&tp, before).is_ok();
            if is_assigned {
                self.consumer.resume(&tp);
            } else {
                let start = [(tp.clone(), Position::Earliest)];
                let assigned = self.consumer.assign_more(&start, &Cluster::default()).await;
                if assigned.is_err() {
                    // The partition was deleted again, which is not an error.
                    continue;
                }
            }
            self.reporter.debug(&format!("found new partition {tp}"));
            self.open.insert(tp.clone());
            match self.pending.back_mut() {
                Some(SourceEvent::Added(added)) => added.push(tp),
                Some(_) | None => self.pending.push_back(SourceEvent::Added(vec![tp])),
            }
        }
    }

    /// Resolves the start offsets of partitions whose leaders were unavailable at first and have
    /// now responded.
    async fn resolve_starts(&mut self) -> Result<(), ClientError> {
        let position = |tp: &TopicPartition| Some((tp.clone(), self.consumer.position(tp)?));
        let starts: BTreeMap<TopicPartition, Offset> =
            self.plan.unresolved.keys().filter_map(position).collect();
        if starts.is_empty() {
            return Ok(());
        }

        let request = Vec::from_iter(starts.keys().map(|tp| (tp.clone(), OffsetSpec::Latest)));
        let admin = self.consumer.client().admin().within(BEST_EFFORT_TIMEOUT);
        let response = admin.list_offsets(&request, self.consumer.isolation()).await;
        let mut ends: BTreeMap<_, _> = response.into_iter().flatten().collect();
        for (tp, start) in starts {
            let from = match ends.remove(&tp) {
                Some(Ok(end)) => {
                    let end = end.offset.unwrap_or_default().max(start);
                    let expr = self.plan.unresolved.remove(&tp);
                    expr.and_then(|expr| start_within(expr, start, end))
                }
                Some(Err(error)) if !error.is_retriable() => {
                    self.fail(tp, error);
                    continue;
                }
                Some(Err(_)) | None => None,
            };
            // If the leader is unavailable again, the partition stays paused and the consumer looks
            // up its log start in the background.
            self.consumer.seek(&tp, from.map_or(Position::Earliest, Position::At))?;
            if from.is_some() {
                self.consumer.resume(&tp);
            }
        }
        Ok(())
    }
}

impl Discovery {
    /// Records that the topic of `tp` was deleted, so that `tp` counts as new when it reappears.
    pub fn mark_deleted(&mut self, tp: &TopicPartition) {
        self.deleted.insert(tp.clone(), 0);
    }

    /// Returns the metadata if a refresh has completed, and starts a refresh if one is due. Never
    /// waits.
    async fn poll(&mut self, client: &Client) -> Option<Arc<Cluster>> {
        let Some(refresh) = self.refresh.take_if(|refresh| refresh.is_finished()) else {
            if self.refresh.is_none() && self.next_check <= Instant::now() {
                let client = client.clone();
                let subscription = self.subscription.clone();
                self.refresh = Some(tokio::spawn(async move {
                    match subscription {
                        Subscription::Named(names) => client.metadata(Topics::Named(&names)).await,
                        Subscription::Patterns(_) => client.metadata(Topics::All).await,
                    }
                }));
            }
            return None;
        };
        self.next_check = Instant::now() + self.interval;
        // Ignore a failure, because the next refresh retries.
        refresh.await.ok()?.ok()
    }

    fn new_partitions(
        &mut self,
        cluster: &Cluster,
        assigned: &BTreeSet<TopicPartition>,
    ) -> Vec<TopicPartition> {
        for missed in self.deleted.values_mut() {
            *missed = missed.saturating_add(1);
        }
        let mut found = Vec::new();
        for topic in self.subscription.select(cluster) {
            for tp in topic.partitions.iter().map(|partition| topic.tp(partition)) {
                let is_wanted =
                    self.partitions.as_ref().is_none_or(|it| it.contains(&tp.partition.get()));
                let was_deleted = self.deleted.remove(&tp).is_some();
                if is_wanted && (was_deleted || !assigned.contains(&tp)) {
                    found.push(tp);
                }
            }
        }
        found
    }

    /// Removes and returns the partitions that have been missing for too long. Only patterns need
    /// this, because they can match an unlimited number of topics over time.
    fn take_expired(&mut self) -> BTreeSet<TopicPartition> {
        let is_unbounded = matches!(self.subscription, Subscription::Patterns(_));
        let is_expired =
            |_: &TopicPartition, missed: &mut u32| is_unbounded && *missed >= MISSED_MAX;
        self.deleted.extract_if(.., is_expired).map(|(tp, _)| tp).collect()
    }
}
