//! One broker's share session: its epoch, its partitions and the records that it has locked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::acquired::Origin;
use super::{AcknowledgeType, PartitionKey, ShareDelivery, ShareEvent, ShareRecords};
use crate::client::{ClientError, ErrorCode};
use crate::host::Instant;
use crate::protocol::api::k78_share_fetch::{
    AcknowledgementBatch, RequestForgottenTopic, RequestPartition, RequestTopic, ResponsePartition,
    ShareFetchRequest, ShareFetchResponse,
};
use crate::protocol::api::k79_share_acknowledge::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use crate::types::{BrokerId, TopicPartition};

const OPEN_EPOCH: i32 = 0;
const CLOSE_EPOCH: i32 = -1;
/// The acknowledge types that are not in [`AcknowledgeType`].
const GAP: i8 = 0;
const RENEW: i8 = 4;

#[derive(Debug)]
pub(super) enum Request {
    Fetch(ShareFetchRequest),
    Acknowledge(ShareAcknowledgeRequest),
}

/// A response without a top-level error.
pub(super) enum Response {
    Fetch(ShareFetchResponse),
    Acknowledge(ShareAcknowledgeResponse),
}

/// The one request that a session may have outstanding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InFlight {
    Fetch { records_max: usize },
    Acknowledge,
    Renew,
    Close,
}

#[derive(Debug, Default)]
pub(super) struct Session {
    /// The assigned partitions that this broker leads.
    pub assigned: BTreeMap<PartitionKey, TopicPartition>,
    pub in_flight: Option<InFlight>,
    /// The id of the last fetch. Ids increase across sessions.
    pub fetch_id: u64,
    /// Whether the last fetch covered all assigned partitions and found nothing.
    pub is_drained: bool,
    /// Why the last fetch failed.
    pub error: Option<ClientError>,
    pub backoff_until: Option<Instant>,
    epoch: i32,
    /// The partitions of the last fetch.
    fetched: BTreeSet<PartitionKey>,
    locks: BTreeMap<PartitionKey, Locks>,
    /// When the last request was sent.
    sent_at: Option<Instant>,
    /// Zero until the broker has reported it.
    lock_timeout: Duration,
    renew_at: Option<Instant>,
}

/// The locked offsets of one partition.
#[derive(Debug)]
struct Locks {
    tp: TopicPartition,
    /// The offsets that the caller has not acknowledged.
    held: BTreeMap<i64, Lock>,
    /// The held offsets for which no renewal has failed.
    renewable: BTreeSet<i64>,
    /// Unsent acknowledgements: the last offset and the type, by first offset.
    pending: BTreeMap<i64, (i64, i8)>,
    /// If the request in flight names this partition, the number of records that it accepts or
    /// rejects.
    sent: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
struct Lock {
    fetch_id: u64,
    /// When the request that acquired or last renewed the lock was sent.
    since: Instant,
}

impl Session {
    pub fn is_open(&self) -> bool {
        self.epoch != OPEN_EPOCH || self.in_flight.is_some()
    }

    /// Returns whether a later fetch than `fetch_id` has found nothing, and no request has followed
    /// that is still in flight.
    pub fn is_drained_after(&self, fetch_id: u64) -> bool {
        self.is_drained && self.fetch_id > fetch_id && self.in_flight.is_none()
    }

    pub fn has_locks(&self) -> bool {
        self.locks.values().any(|locks| !locks.is_empty())
    }

    pub fn is_locked(&self, delivery: &ShareDelivery, now: Instant) -> bool {
        self.lock_of(delivery)
            .is_some_and(|lock| self.lock_timeout.is_zero() || now < lock.since + self.lock_timeout)
    }

    fn lock_of(&self, delivery: &ShareDelivery) -> Option<&Lock> {
        let Origin { partition, fetch_id, .. } = delivery.origin;
        let lock = self.locks.get(&partition)?.held.get(&delivery.offset().get())?;
        (lock.fetch_id == fetch_id).then_some(lock)
    }

    pub fn acknowledge(&mut self, delivery: &ShareDelivery, outcome: AcknowledgeType) {
        let offset = delivery.offset().get();
        if self.lock_of(delivery).is_some()
            && let Some(locks) = self.locks.get_mut(&delivery.origin.partition)
        {
            locks.held.remove(&offset);
            locks.renewable.remove(&offset);
            locks.pending.insert(offset, (offset, outcome as i8));
        }
    }

    /// Stops fetching and releases all unacknowledged records. The session closes once that is
    /// confirmed.
    pub fn release_all(&mut self) {
        self.assigned.clear();
        for locks in self.locks.values_mut() {
            locks.renewable.clear();
            let held = std::mem::take(&mut locks.held);
            locks.pending.extend(
                held.into_keys().map(|offset| (offset, (offset, AcknowledgeType::Release as i8))),
            );
        }
    }

    /// Returns the renewal, acknowledgement or close request that is due, without group and member
    /// id.
    pub fn acknowledge_request(&mut self, now: Instant) -> Option<ShareAcknowledgeRequest> {
        if self.in_flight.is_some() || self.epoch == OPEN_EPOCH {
            return None;
        }
        if self.locks.values().all(|locks| locks.renewable.is_empty()) {
            self.renew_at = None;
        }
        // Renewals go separately, because one expired lock fails all acknowledgements for its
        // partition.
        let kind = if self.renew_at.is_some_and(|at| at <= now) {
            self.renew_at = None;
            InFlight::Renew
        } else if self.locks.values().any(|locks| !locks.pending.is_empty()) {
            InFlight::Acknowledge
        } else if self.assigned.is_empty() && !self.has_locks() {
            InFlight::Close
        } else {
            return None;
        };
        self.in_flight = Some(kind);
        self.sent_at = Some(now);

        let is_renew_ack = kind == InFlight::Renew;
        let mut partitions = Vec::new();
        for (key, locks) in &mut self.locks {
            if let Some(batches) = locks.send(is_renew_ack) {
                partitions.push((*key, batches));
            }
        }
        Some(ShareAcknowledgeRequest {
            share_session_epoch: if kind == InFlight::Close { CLOSE_EPOCH } else { self.epoch },
            is_renew_ack,
            topics: by_topic(partitions.into_iter()),
            ..ShareAcknowledgeRequest::default()
        })
    }

    pub fn fetch_request(
        &mut self,
        now: Instant,
        fetch_id: u64,
        records_max: usize,
        template: ShareFetchRequest,
    ) -> ShareFetchRequest {
        self.fetch_id = fetch_id;
        self.sent_at = Some(now);
        self.in_flight = Some(InFlight::Fetch { records_max });
        self.locks.retain(|key, locks| self.assigned.contains_key(key) || !locks.is_empty());
        for (key, tp) in &self.assigned {
            self.locks.entry(*key).or_insert_with(|| Locks {
                tp: tp.clone(),
                held: BTreeMap::new(),
                renewable: BTreeSet::new(),
                pending: BTreeMap::new(),
                sent: None,
            });
        }

        let previous =
            std::mem::replace(&mut self.fetched, self.assigned.keys().copied().collect());
        let forget = |&(topic_id, index): &PartitionKey| RequestForgottenTopic {
            topic_id,
            partitions: vec![index],
        };
        let max_records = i32::try_from(records_max).unwrap_or(i32::MAX);
        ShareFetchRequest {
            share_session_epoch: self.epoch,
            max_records,
            batch_size: max_records,
            topics: by_topic(self.fetched.iter().map(|key| (*key, Vec::new()))),
            forgotten_topics_data: previous.difference(&self.fetched).map(forget).collect(),
            ..template
        }
    }

    /// Returns the records or the error of each partition that has either.
    pub fn on_fetched(
        &mut self,
        now: Instant,
        broker: BrokerId,
        response: ShareFetchResponse,
        check_crcs: bool,
    ) -> Vec<Result<ShareRecords, ClientError>> {
        let mut results = Vec::new();
        for topic in response.responses {
            for data in topic
                .partitions
                .into_iter()
                .filter(|data| data.error_code != 0 || !data.acquired_records.is_empty())
            {
                let origin = Origin {
                    broker,
                    partition: (topic.topic_id, data.partition_index),
                    fetch_id: self.fetch_id,
                };
                if let Some(locks) = self.locks.get_mut(&origin.partition) {
                    let acquired =
                        locks.acquire(origin, self.sent_at.unwrap_or(now), data, check_crcs);
                    results.push(acquired);
                }
            }
        }

        self.error = None;
        self.is_drained = results.is_empty() && self.assigned.keys().eq(&self.fetched);
        self.complete(now, response.acquisition_lock_timeout_ms);
        results
    }

    /// Returns an event for each partition whose acknowledgements or renewals failed.
    pub fn on_acknowledged(
        &mut self,
        now: Instant,
        response: &ShareAcknowledgeResponse,
    ) -> Vec<ShareEvent> {
        let mut events = Vec::new();
        for ((topic_id, index), locks) in &mut self.locks {
            let Some(mut count) = locks.sent.take() else { continue };
            let mut results = response
                .responses
                .iter()
                .filter(|topic| topic.topic_id == *topic_id)
                .flat_map(|topic| &topic.partitions);
            let (code, message) = results
                .find(|result| result.partition_index == *index)
                .map_or((ErrorCode::UnknownServerError.code(), None), |result| {
                    (result.error_code, result.error_message.clone())
                });
            if let Err(error) = ClientError::check(|| locks.tp.to_string(), code, message) {
                if self.in_flight == Some(InFlight::Renew)
                    && error.code() != Some(ErrorCode::RequestTimedOut)
                {
                    // The locks may still be valid, for example if the group disables renewal, so
                    // they can still be acknowledged.
                    count = std::mem::take(&mut locks.renewable).len();
                }
                events.extend(locks.unconfirmed(count, &error));
            } else if self.in_flight == Some(InFlight::Renew) {
                locks.confirm_renewal(self.sent_at.unwrap_or(now), self.lock_timeout);
            }
        }
        self.complete(now, response.acquisition_lock_timeout_ms);
        events
    }

    /// Starts over after a failed request. The broker releases the locks of a lost session.
    pub fn on_lost(&mut self, error: &ClientError) -> Vec<ShareEvent> {
        let lost = |locks: &Locks| {
            locks.unconfirmed(
                locks.held.len() + locks.pending_count() + locks.sent.unwrap_or(0),
                error,
            )
        };
        let events = self.locks.values().filter_map(lost).collect();
        self.reset();
        events
    }

    fn complete(&mut self, now: Instant, lock_timeout_ms: i32) {
        let completed = self.in_flight.take();
        if completed == Some(InFlight::Close) {
            self.reset();
            return;
        }
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        if let Ok(ms @ 1..) = u64::try_from(lock_timeout_ms) {
            self.lock_timeout = Duration::from_millis(ms);
        }
        let renew_at = now + (self.lock_timeout / 3).max(Duration::from_millis(100));
        self.renew_at = Some(self.renew_at.map_or(renew_at, |earlier| earlier.min(renew_at)));
    }

    fn reset(&mut self) {
        *self = Session {
            assigned: std::mem::take(&mut self.assigned),
            fetch_id: self.fetch_id,
            ..Session::default()
        };
    }
}

impl Locks {
    fn is_empty(&self) -> bool {
        self.held.is_empty() && self.pending.is_empty() && self.sent.is_none()
    }

    /// Counts the pending accepts and rejects. Losing a release or a gap changes nothing for the
    /// caller.
    fn pending_count(&self) -> usize {
        self.pending
            .values()
            .filter(|(_, kind)| ![GAP, AcknowledgeType::Release as i8].contains(kind))
            .count()
    }

    fn unconfirmed(&self, count: usize, error: &ClientError) -> Option<ShareEvent> {
        (count > 0).then(|| ShareEvent::Unconfirmed {
            tp: self.tp.clone(),
            count,
            error: error.duplicate(),
        })
    }

    /// An expired lock stays expired, because the broker also confirms the renewal of a record
    /// that another member has finished.
    fn confirm_renewal(&mut self, sent_at: Instant, lock_timeout: Duration) {
        for offset in &self.renewable {
            if let Some(lock) = self.held.get_mut(offset)
                && sent_at < lock.since + lock_timeout
            {
                lock.since = sent_at;
            }
        }
    }

    fn acquire(
        &mut self,
        origin: Origin,
        sent_at: Instant,
        mut data: ResponsePartition,
        check_crcs: bool,
    ) -> Result<ShareRecords, ClientError> {
        ClientError::check(|| self.tp.to_string(), data.error_code, data.error_message)?;
        data.acquired_records.sort_by_key(|range| range.first_offset);
        let batches = data.records.bytes().cloned().unwrap_or_default();
        let records =
            ShareRecords::decode(&self.tp, origin, batches, &data.acquired_records, check_crcs)?;
        for delivery in records.deliveries() {
            // If the lock of an earlier delivery has expired, this one replaces it.
            self.pending.remove(&delivery.offset().get());
            self.held.insert(
                delivery.offset().get(),
                Lock { fetch_id: origin.fetch_id, since: sent_at },
            );
            self.renewable.insert(delivery.offset().get());
        }
        self.pending.extend(
            records
                .gaps(&data.acquired_records)
                .into_iter()
                .map(|(first, last)| (first, (last, GAP))),
        );
        Ok(records)
    }

    /// Returns the renewals or the pending acknowledgements, if there are any, with adjacent ones
    /// merged.
    fn send(&mut self, is_renewal: bool) -> Option<Vec<AcknowledgementBatch>> {
        let (count, ranges) = if is_renewal {
            (0, self.renewable.iter().map(|offset| (*offset, (*offset, RENEW))).collect())
        } else {
            let count = self.pending_count();
            (count, std::mem::take(&mut self.pending))
        };

        let mut batches: Vec<AcknowledgementBatch> = Vec::new();
        for (first_offset, (last_offset, kind)) in ranges {
            match batches.last_mut().filter(|batch| {
                batch.last_offset + 1 == first_offset && batch.acknowledge_types == [kind]
            }) {
                Some(batch) => batch.last_offset = last_offset,
                None => batches.push(AcknowledgementBatch {
                    first_offset,
                    last_offset,
                    acknowledge_types: vec![kind],
                }),
            }
        }
        if batches.is_empty() {
            self.sent = None;
            return None;
        }
        self.sent = Some(count);
        Some(batches)
    }
}

/// Groups sorted partitions by topic.
fn by_topic(
    partitions: impl Iterator<Item = (PartitionKey, Vec<AcknowledgementBatch>)>,
) -> Vec<RequestTopic> {
    let mut topics: Vec<RequestTopic> = Vec::new();
    for ((topic_id, partition_index), acknowledgement_batches) in partitions {
        let partition = RequestPartition { partition_index, acknowledgement_batches };
        match topics.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(RequestTopic { topic_id, partitions: vec![partition] }),
        }
    }
    topics
}
