//! The follower's side of a fetch session (KIP-227). It remembers what the leader's session has, so
//! that requests carry only changes.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::partition::CompactionReport;
use crate::broker::replica::FollowerFetch;
use crate::protocol::api::k01_fetch::{
    FetchRequest, FetchResponse, RequestForgottenTopicsData, RequestPartition, RequestReplicaState,
    RequestTopic,
};
use crate::protocol::error::ErrorCode;
use crate::types::{
    BrokerEpoch, BrokerId, FetchOrder, LeaderEpoch, Offset, PartitionIndex, TopicId,
};

/// Identifies a partition in a session.
pub(super) type Key = (TopicId, PartitionIndex);

/// The fetch parameters of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartitionFetch {
    pub(super) position: FollowerFetch,
    pub(super) log_start: Offset,
    /// The end of the synced records, if that is before the fetch offset.
    pub(super) synced_end: Option<Offset>,
    pub(super) compaction: CompactionReport,
}

/// The follower's identity and the limits of one request.
#[derive(Clone, Copy, Debug)]
pub(super) struct FetchLimits {
    pub(super) me: BrokerId,
    pub(super) broker_epoch: Option<BrokerEpoch>,
    pub(super) wait_ms: i32,
    pub(super) bytes_min: i32,
    pub(super) bytes_max: i32,
    pub(super) partition_bytes_max: i32,
}

/// A session with one leader.
#[derive(Debug, Default)]
pub(super) struct FollowerSession {
    id: i32,
    epoch: i32,
    /// The parameters that the leader's session has for each partition.
    sent: BTreeMap<Key, PartitionFetch>,
    /// The least-recently-served order. The leader rotates the partitions within a session; the
    /// follower orders all others.
    order: FetchOrder<Key>,
}

impl FollowerSession {
    /// Builds the next request: a full one if there is no session yet, otherwise one with only the
    /// changes. Records its partitions as sent.
    pub(super) fn start_request(
        &mut self,
        fetchable: &BTreeMap<Key, PartitionFetch>,
        changed: &BTreeSet<Key>,
        limits: &FetchLimits,
    ) -> FetchRequest {
        let mut request = self.sessionless_request(&BTreeMap::new(), limits);
        self.order.prune(fetchable.len(), |key| fetchable.contains_key(key));
        request.session_id = self.id;
        request.session_epoch = self.epoch;
        if self.id == 0 {
            self.sent.clone_from(fetchable);
            request.topics = self.ordered_topics(fetchable, limits);
            return request;
        }

        let differs =
            |key: &&Key| fetchable.contains_key(*key) && self.sent.get(*key) != fetchable.get(*key);
        let mut changes: Vec<_> = changed
            .iter()
            .filter(differs)
            .filter_map(|key| Some((key, fetchable.get(key)?)))
            .collect();
        changes.sort_by_cached_key(|(key, _)| {
            (!self.sent.contains_key(key)).then(|| self.order.rank(key))
        });
        request.topics = topics(changes.iter().copied(), limits);
        self.sent.extend(changes.into_iter().map(|(key, params)| (*key, *params)));
        for key in changed.iter().filter(|key| !fetchable.contains_key(*key)) {
            if self.sent.remove(key).is_some() {
                forget(&mut request.forgotten_topics_data, *key);
            }
        }
        request
    }

    /// Returns whether the leader has not assigned a session id yet.
    pub(super) fn is_new(&self) -> bool {
        self.id == 0
    }

    /// Returns the parameters that applied to a partition in the latest request.
    pub(super) fn sent(&self, key: &Key) -> Option<&PartitionFetch> {
        self.sent.get(key)
    }

    /// Advances the session epoch after a response. If the response is a top-level error, resets
    /// the session and returns `false`.
    pub(super) fn handle_response(&mut self, response: &FetchResponse) -> bool {
        if response.error_code != ErrorCode::None.code() {
            self.restart();
            return false;
        }
        if response.session_id == 0 {
            // The leader's cache is full, so the next request is a full one again.
            self.id = 0;
            self.epoch = 0;
        } else {
            let begins = self.id != response.session_id;
            self.id = response.session_id;
            self.epoch = if begins { 1 } else { self.epoch.checked_add(1).unwrap_or(1) };
        }
        true
    }

    /// Resets the session, so that the next request is a full one.
    pub(super) fn restart(&mut self) {
        self.id = 0;
        self.epoch = 0;
        self.sent.clear();
    }

    /// Moves a partition that received records to the end of the fetch order.
    pub(super) fn mark_served(&mut self, key: Key) {
        self.order.served(key);
    }

    /// Builds a request that uses no session.
    pub(super) fn sessionless_request(
        &self,
        params: &BTreeMap<Key, PartitionFetch>,
        limits: &FetchLimits,
    ) -> FetchRequest {
        FetchRequest {
            replica_state: RequestReplicaState {
                replica_id: limits.me.get(),
                replica_epoch: limits.broker_epoch.map_or(-1, BrokerEpoch::get),
            },
            max_wait_ms: limits.wait_ms,
            min_bytes: limits.bytes_min,
            max_bytes: limits.bytes_max,
            topics: self.ordered_topics(params, limits),
            ..FetchRequest::default()
        }
    }

    fn ordered_topics(
        &self,
        params: &BTreeMap<Key, PartitionFetch>,
        limits: &FetchLimits,
    ) -> Vec<RequestTopic> {
        let mut params: Vec<_> = params.iter().collect();
        params.sort_by_cached_key(|(key, _)| self.order.rank(key));
        topics(params.into_iter(), limits)
    }
}

fn topics<'a>(
    params: impl Iterator<Item = (&'a Key, &'a PartitionFetch)>,
    limits: &FetchLimits,
) -> Vec<RequestTopic> {
    let mut topics: Vec<RequestTopic> = Vec::new();
    for ((topic_id, index), params) in params {
        let partition = RequestPartition {
            partition: index.get(),
            current_leader_epoch: params.position.leader_epoch.get(),
            fetch_offset: params.position.from.get(),
            last_fetched_epoch: params.position.last_epoch.map_or(-1, LeaderEpoch::get),
            log_start_offset: params.log_start.get(),
            partition_max_bytes: limits.partition_bytes_max,
            replica_directory_id: params.compaction.encode(),
            high_watermark: params.synced_end.map_or(i64::MAX, Offset::get),
        };
        match topics.last_mut().filter(|last| last.topic_id == *topic_id) {
            Some(last) => last.partitions.push(partition),
            None => topics.push(RequestTopic {
                topic_id: *topic_id,
                partitions: vec![partition],
                ..RequestTopic::default()
            }),
        }
    }
    topics
}

fn forget(topics: &mut Vec<RequestForgottenTopicsData>, (topic_id, index): Key) {
    match topics.last_mut().filter(|last| last.topic_id == topic_id) {
        Some(last) => last.partitions.push(index.get()),
        None => topics.push(RequestForgottenTopicsData {
            topic_id,
            partitions: vec![index.get()],
            ..RequestForgottenTopicsData::default()
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(index: i32) -> Key {
        (TopicId::from_bytes([1; 16]), PartitionIndex::new(index).expect("not negative"))
    }

    fn fetchable(positions: &[(i32, i64)]) -> BTreeMap<Key, PartitionFetch> {
        let leader = BrokerId::new(2).expect("not negative");
        let position = |from| FollowerFetch {
            leader,
            leader_epoch: LeaderEpoch::ZERO,
            from: Offset::new(from).expect("not negative"),
            last_epoch: None,
        };
        positions
            .iter()
            .map(|(index, from)| {
                (
                    key(*index),
                    PartitionFetch {
                        position: position(*from),
                        log_start: Offset::ZERO,
                        synced_end: None,
                        compaction: CompactionReport::default(),
                    },
                )
            })
            .collect()
    }

    fn limits() -> FetchLimits {
        let me = BrokerId::new(1).expect("not negative");
        FetchLimits {
            me,
            broker_epoch: BrokerEpoch::new(7),
            wait_ms: 500,
            bytes_min: 1,
            bytes_max: 1000,
            partition_bytes_max: 100,
        }
    }

    fn named(request: &FetchRequest) -> Vec<(i32, i64)> {
        request
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|p| (p.partition, p.fetch_offset))
            .collect()
    }

    #[test]
    fn incremental_request_lists_only_changes() {
        let mut session = FollowerSession::default();
        let all: BTreeSet<Key> = (0..4).map(key).collect();
        let first = session.start_request(&fetchable(&[(0, 5), (1, 6)]), &all, &limits());
        assert_eq!(
            (first.session_id, first.session_epoch, named(&first)),
            (0, 0, vec![(0, 5), (1, 6)])
        );
        assert_eq!(first.replica_state.replica_epoch, 7);
        assert!(
            session.handle_response(&FetchResponse { session_id: 9, ..FetchResponse::default() })
        );
        let second = session.start_request(&fetchable(&[(0, 8), (1, 6), (2, 0)]), &all, &limits());
        assert_eq!(
            (second.session_id, second.session_epoch, named(&second)),
            (9, 1, vec![(0, 8), (2, 0)])
        );
        assert!(
            session.handle_response(&FetchResponse { session_id: 9, ..FetchResponse::default() })
        );
        let third = session.start_request(&fetchable(&[(0, 8), (2, 0)]), &all, &limits());
        assert_eq!((third.session_epoch, named(&third).len()), (2, 0));
        assert_eq!(
            third
                .forgotten_topics_data
                .iter()
                .map(|topic| topic.partitions.clone())
                .collect::<Vec<_>>(),
            [vec![1]]
        );
    }

    /// Throttled partitions leave the session whenever they are paused.
    #[test]
    fn served_partition_goes_last_outside_a_session() {
        let mut session = FollowerSession::default();
        let both = fetchable(&[(0, 5), (1, 6)]);
        let all = (0..2).map(key).collect();
        session.mark_served(key(0));
        assert_eq!(named(&session.sessionless_request(&both, &limits())), [(1, 6), (0, 5)]);
        session.restart();
        assert_eq!(named(&session.start_request(&both, &all, &limits())), [(1, 6), (0, 5)]);
        assert!(
            session.handle_response(&FetchResponse { session_id: 9, ..FetchResponse::default() })
        );
        session.start_request(&BTreeMap::new(), &all, &limits());
        assert_eq!(named(&session.start_request(&both, &all, &limits())), [(1, 6), (0, 5)]);
    }

    #[test]
    fn lost_session_restarts_with_a_full_request() {
        let mut session = FollowerSession::default();
        let all: BTreeSet<Key> = (0..2).map(key).collect();
        session.start_request(&fetchable(&[(0, 5)]), &all, &limits());
        assert!(
            session.handle_response(&FetchResponse { session_id: 9, ..FetchResponse::default() })
        );
        let gone = FetchResponse {
            error_code: ErrorCode::FetchSessionIdNotFound.code(),
            ..FetchResponse::default()
        };
        assert!(!session.handle_response(&gone));
        let again = session.start_request(&fetchable(&[(0, 5)]), &BTreeSet::new(), &limits());
        assert_eq!((again.session_id, again.session_epoch, named(&again)), (0, 0, vec![(0, 5)]));
    }
}
