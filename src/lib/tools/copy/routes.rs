//! Knows the target of each source topic, and whether that target still has the copied records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::delivery::DeliveryState;
use super::target_deleted;
use crate::client::{ClientError, DeliveryReport, ErrorCode, Producer, Topics};
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::NO_LEADER_TIMEOUT;
use crate::tools::write::target::Target;
use crate::tools::{Endpoint, ToolError};
use crate::types::{TopicId, TopicName, TopicPartition};

pub(in crate::tools) struct Routes<'a> {
    to: Endpoint<'a>,
    follows: bool,
    by_source: BTreeMap<TopicName, Route<'a>>,
    deliveries: Arc<Mutex<DeliveryState>>,
}

/// The destination of a source topic.
pub(in crate::tools) struct Route<'a> {
    pub target: Target<'a>,
    /// Whether records keep their partition number. Otherwise the partitioner chooses.
    pub keeps_partitions: bool,
    /// The target's topic id, to which the checkpoints refer.
    id: Option<TopicId>,
    /// Whether records are written. Otherwise they are fetched again after the route is opened.
    is_open: bool,
    /// Whether the target was reported as unknown.
    is_missing: bool,
}

impl<'a> Routes<'a> {
    pub fn new(to: Endpoint<'a>, follows: bool) -> Routes<'a> {
        Routes { to, follows, by_source: BTreeMap::new(), deliveries: Arc::default() }
    }

    /// Returns the callback for the job.
    pub fn on_delivery(&self) -> Arc<dyn Fn(&DeliveryReport) + Send + Sync> {
        let deliveries = Arc::clone(&self.deliveries);
        Arc::new(move |report| lock(&deliveries).on_delivery(report))
    }

    /// Returns the callback for another job, whose failures are those of the copy too.
    pub fn on_failure(&self) -> Arc<dyn Fn(&DeliveryReport) + Send + Sync> {
        let deliveries = Arc::clone(&self.deliveries);
        Arc::new(move |report| lock(&deliveries).on_failure(report))
    }

    pub(super) fn deliveries(&self) -> MutexGuard<'_, DeliveryState> {
        lock(&self.deliveries)
    }

    /// Adds a route, or opens it again after a restart or with more partitions.
    pub fn open(
        &mut self,
        source: &TopicName,
        mut target: Target<'a>,
        keeps_partitions: bool,
        producer: &Producer,
    ) -> Result<(), ClientError> {
        target.attach(producer)?;
        let id = self.to.client.cluster().topic_id(target.name());
        match self.by_source.get_mut(source) {
            // Keep what the guards have seen, and the id of the checkpoints.
            Some(route) if route.is_open || route.id == id => {
                route.target.attach(producer)?;
                route.is_open = true;
            }
            Some(_) | None => {
                let route =
                    Route { target, keeps_partitions, id, is_open: true, is_missing: false };
                self.by_source.insert(source.clone(), route);
            }
        }
        let route = self.by_source.get_mut(source).expect("the route was just added");
        route.target.writer().pin(route.id);
        route.target.prefetch();
        Ok(())
    }

    /// Starts to map the offsets of a source partition, after those in `saved`.
    pub fn track(&mut self, tp: &TopicPartition, saved: Option<&OffsetMap>) {
        let mut deliveries = self.deliveries();
        match saved {
            Some(offset_map) => deliveries.offset_maps.insert(tp.clone(), offset_map.clone()),
            None => deliveries.offset_maps.remove(tp),
        };
        if let Some(route) = self.get(&tp.topic).filter(|route| route.keeps_partitions) {
            let topic = route.target.name().clone();
            deliveries
                .sources
                .insert(TopicPartition { topic, partition: tp.partition }, tp.clone());
        }
    }

    pub fn get(&self, source: &TopicName) -> Option<&Route<'a>> {
        self.by_source.get(source)
    }

    /// Returns the route if it is open.
    pub fn writable(&mut self, source: &TopicName) -> Option<&mut Route<'a>> {
        self.by_source.get_mut(source).filter(|route| route.is_open)
    }

    pub fn target_id(&self, source: &TopicName) -> Option<TopicId> {
        self.get(source)?.id
    }

    /// Discards the topic's prefetched records.
    pub fn close(&mut self, source: &TopicName) {
        if let Some(route) = self.by_source.get_mut(source) {
            route.is_open = false;
        }
    }

    /// Closes all routes, and forgets their deliveries.
    pub fn close_all(&mut self) {
        for route in self.by_source.values_mut() {
            route.is_open = false;
            route.is_missing = false;
        }
        *self.deliveries() = DeliveryState::default();
    }

    /// Drops the routes and deliveries of these source partitions.
    pub fn remove(&mut self, tps: &BTreeSet<TopicPartition>) {
        let mut deliveries = lock(&self.deliveries);
        for tp in tps {
            if let Some(route) = self.by_source.remove(&tp.topic) {
                deliveries.failures.remove(route.target.name());
            }
        }
        deliveries.truncated.retain(|source| !tps.contains(source));
        deliveries.sources.retain(|_, source| !tps.contains(source));
        deliveries.offset_maps.retain(|source, _| !tps.contains(source));
    }

    /// Refreshes metadata to detect deleted targets, including idle ones. Changes nothing if the
    /// request fails or times out.
    pub fn refresh(&mut self, within: Duration) {
        let names = Vec::from_iter(self.by_source.values().map(|it| it.target.name().clone()));
        let request = async {
            tokio::time::timeout(within, self.to.client.metadata(Topics::Named(&names))).await
        };
        let Ok(Ok(now)) = self.to.wait(request) else { return };
        for route in self.by_source.values_mut().filter(|route| route.id.is_some()) {
            // An authorization error also hides a topic, but its records still exist.
            let error = now.failed.get(route.target.name().as_str());
            route.is_missing |= error == Some(&ErrorCode::UnknownTopicOrPartition);
        }
    }

    /// Returns whether the target of a topic was deleted or recreated. A broker may not know a new
    /// topic yet. Only follow mode trusts that error, because it can restart the topic safely.
    pub fn must_restart(&self, source: &TopicName) -> bool {
        let route = self.get(source);
        route.is_some_and(|route| self.is_recreated(route) || (self.follows && route.is_missing))
    }

    /// Returns whether a record of the topic was not delivered.
    pub fn has_failed(&self, source: &TopicName) -> bool {
        let route = self.get(source);
        route.is_some_and(|route| self.deliveries().failures.contains_key(route.target.name()))
    }

    /// Fails if a delivery failed. Follow mode ignores failures for a deleted target, which is
    /// copied again from the beginning.
    pub fn check(&mut self) -> Result<(), ToolError> {
        if self.deliveries().failures.keys().any(|target| !self.is_lost(target)) {
            self.refresh(NO_LEADER_TIMEOUT);
        }
        let is_fatal = |target: &TopicName| !(self.follows && self.is_lost(target));
        let failed = self.deliveries().failures.extract_if(.., |target, _| is_fatal(target)).next();
        match failed {
            Some((target, _)) if self.is_lost(&target) => Err(target_deleted(&target)),
            Some((_, failure)) => Err(failure),
            None => Ok(()),
        }
    }

    fn is_lost(&self, target: &TopicName) -> bool {
        let mut routes = self.by_source.values().filter(|route| route.target.name() == target);
        routes.any(|route| route.is_missing || self.is_recreated(route))
    }

    fn is_recreated(&self, route: &Route<'_>) -> bool {
        self.to.client.cluster().is_recreated(route.target.name(), route.id)
    }
}

fn lock(deliveries: &Mutex<DeliveryState>) -> MutexGuard<'_, DeliveryState> {
    deliveries.lock().unwrap_or_else(PoisonError::into_inner)
}
