//! Reports the outages of a source that has no end, and publishes how far a source has come.
//!
//! A source with an end fails instead, once a partition has had no leader for too long.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Source;
use crate::client::{ClientError, Fetched};
use crate::tools::status::Reading;
use crate::tools::{Side, Status};
use crate::types::{Offset, TopicPartition};

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The checks take at most a tenth of the time.
const INTERVAL_PER_CHECK: u32 = 10;
/// A partition or a coordinator is briefly unavailable whenever its leader changes.
const FAILING_MAX: Duration = Duration::from_secs(3);
/// The number of partitions that a notice names.
const NAMES_MAX: usize = 5;

#[derive(Default)]
pub(super) struct Monitor {
    next_check: Option<Instant>,
    /// Since when each partition has waited for its leader.
    waiting: BTreeMap<TopicPartition, Instant>,
    /// Whether the source updates the reporter's [`Status`].
    is_published: bool,
    /// Whether the caller reports the positions, because it queues records.
    has_queue: bool,
    /// Whether a fetch has published the positions since the last check.
    has_published_early: bool,
}

impl<'a> Source<'a> {
    /// Makes this the source whose records and positions the reporter's [`Status`] shows. The
    /// records of an event count as processed at the next call of [`Source::next`], unless the
    /// caller `has_queue` and calls [`Source::on_processed`].
    pub fn publish(&mut self, has_queue: bool) {
        self.monitor.is_published = true;
        self.monitor.has_queue = has_queue;
        if let Some(status) = self.status() {
            let mut reading = status.reading();
            reading.client = Some(self.consumer.client().clone());
            reading.is_complete = false;
        }
    }

    /// Records that the queued records before `offset` are processed.
    pub fn on_processed(&self, tp: &TopicPartition, offset: Offset) {
        if let Some(status) = self.status() {
            status.reading().positions.insert(tp.clone(), offset);
        }
    }

    /// Returns whether the last attempt to fetch metadata reached no broker.
    pub fn is_unreachable(&self) -> bool {
        self.consumer.unreachable().is_some()
    }

    /// Returns why records cannot arrive now: no broker is reachable, or the last fetch of an open
    /// partition has failed.
    pub fn outage_cause(&self) -> Option<ClientError> {
        let fetch_error = || self.open.iter().find_map(|tp| self.consumer.fetch_error(tp));
        self.consumer.unreachable().or_else(fetch_error)
    }

    pub(super) fn count(&mut self, fetched: &Fetched) {
        let Some(status) = self.status() else { return };
        status.records_in.add(fetched.records_count());
        status.bytes_in.add(fetched.bytes_len() as u64);
        // The caller may block on these records before the first check.
        status.reading().positions.entry(fetched.tp().clone()).or_insert(fetched.from_offset());
        if !self.monitor.has_published_early && !status.reading().is_complete {
            self.monitor.has_published_early = true;
            self.publish_positions(true);
        }
    }

    pub(super) fn monitor(&mut self) {
        let now = Instant::now();
        if self.monitor.next_check.is_some_and(|at| now < at) {
            return;
        }
        self.monitor.has_published_early = false;
        self.publish_positions(self.monitor.has_queue);
        if !self.has_end() {
            self.report_outage(now);
        }
        // A check visits every partition. If it outlasted its interval, each event would start one.
        self.monitor.next_check =
            Some(now + CHECK_INTERVAL.max(now.elapsed() * INTERVAL_PER_CHECK));
    }

    pub(super) fn status(&self) -> Option<&'a Status> {
        if self.monitor.is_published { self.reporter.status() } else { None }
    }

    /// If records are `queued`, the consumer is past them, so known positions stay.
    fn publish_positions(&self, queued: bool) {
        let Some(status) = self.status() else { return };
        let Reading { positions, is_complete, .. } = &mut *status.reading();
        positions.retain(|tp, _| self.open.contains(tp) || self.finished.contains(tp));
        for tp in self.open.iter().chain(&self.finished) {
            let is_queued = queued && positions.contains_key(tp);
            if !is_queued && let Some(position) = self.position(tp) {
                positions.insert(tp.clone(), position);
            }
        }
        *is_complete =
            !self.group.is_awaiting && self.open.iter().all(|tp| positions.contains_key(tp));
    }

    fn report_outage(&mut self, now: Instant) {
        let consumer = &self.consumer;
        let waiting = self.open.iter().filter(|tp| consumer.waits_for_leader(tp));
        let since = |tp: &TopicPartition| self.monitor.waiting.get(tp).copied().unwrap_or(now);
        self.monitor.waiting = waiting.map(|tp| (tp.clone(), since(tp))).collect();
        if let Some(error) = consumer.unreachable() {
            return self.reporter.outage(Side::Source, &error, "waiting for a broker");
        }

        let stalled = self.monitor.waiting.iter().filter(|(_, since)| now - **since >= FAILING_MAX);
        let stalled = Vec::from_iter(stalled.map(|(tp, _)| tp));
        if let Some(&first) = stalled.first() {
            let error = consumer.fetch_error(first);
            let error = error.unwrap_or_else(|| ClientError::NoLeader { tp: first.clone() });
            return self.reporter.outage(Side::Source, &error, &retrying(&stalled));
        }

        // The response to a consumer that is catching up may be large, and slow for that reason.
        let is_behind = |tp| consumer.position(tp) < consumer.cached_end_offset(tp);
        let is_catching_up = self.open.iter().any(is_behind);
        let unanswered = if is_catching_up { None } else { consumer.unanswered_fetch(FAILING_MAX) };
        let coordinator = consumer.coordinator_error().filter(|(age, _)| *age >= FAILING_MAX);
        match unanswered.or(coordinator.map(|(_, error)| error)) {
            Some(error) => self.reporter.outage(Side::Source, &error, "retrying"),
            None if self.monitor.waiting.is_empty() => self.reporter.recovered(Side::Source),
            None => {}
        }
    }
}

fn retrying(partitions: &[&TopicPartition]) -> String {
    let names = Vec::from_iter(partitions.iter().take(NAMES_MAX).map(ToString::to_string));
    match partitions.len() - names.len() {
        0 => format!("retrying {}", names.join(", ")),
        more => format!("retrying {} and {more} more", names.join(", ")),
    }
}
