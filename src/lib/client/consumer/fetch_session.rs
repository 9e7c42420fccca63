//! An incremental fetch session with one broker (KIP-227). After the first request, only changed
//! partitions are sent.

use crate::protocol::api::k01_fetch::{RequestForgottenTopicsData, RequestPartition, RequestTopic};
use crate::protocol::error::ErrorCode;
use crate::types::{FetchOrder, LeaderEpoch, Offset, TopicId, TopicPartition, Uuid};

/// The fetch parameters of one partition, which the broker caches in the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FetchParams {
    pub(super) topic_id: TopicId,
    pub(super) offset: Offset,
    /// The leader epoch from the client's metadata.
    pub(super) leader_epoch: Option<LeaderEpoch>,
    /// The epoch of the last fetched record, with which the leader detects a diverged log
    /// (KIP-595).
    pub(super) last_epoch: Option<LeaderEpoch>,
    pub(super) bytes_max: i32,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct FetchSession {
    /// 0 if the broker has not created a session.
    id: i32,
    /// The epoch of the next request. 0 requests a new session.
    epoch: i32,
    by_id: bool,
    /// The partitions that the broker has cached, sorted.
    cached: Vec<(TopicPartition, FetchParams)>,
    fetch_order: FetchOrder<TopicPartition>,
}

/// The fields of a fetch request that depend on the session.
#[derive(Debug, PartialEq)]
pub(super) struct SessionRequest {
    pub(super) session_id: i32,
    pub(super) session_epoch: i32,
    pub(super) topics: Vec<RequestTopic>,
    pub(super) forgotten: Vec<RequestForgottenTopicsData>,
    /// Whether topics are identified by id, which requires Fetch v13.
    pub(super) by_id: bool,
}

/// The difference between the wanted partitions and those that the broker has cached.
#[derive(Default)]
struct Changes<'a> {
    changed: Vec<&'a (TopicPartition, FetchParams)>,
    removed: Vec<&'a (TopicPartition, FetchParams)>,
    /// Whether a topic's id has changed.
    has_new_topic_id: bool,
}

impl<'a> Changes<'a> {
    /// Compares two sorted lists in one pass.
    fn between(
        cached: &'a [(TopicPartition, FetchParams)],
        wanted: &'a [(TopicPartition, FetchParams)],
    ) -> Changes<'a> {
        let mut changes = Changes::default();
        let mut cached = cached.iter().peekable();
        for entry @ (tp, params) in wanted {
            while let Some(removed) = cached.next_if(|(other, _)| other < tp) {
                changes.removed.push(removed);
            }
            let before = cached.next_if(|(other, _)| other == tp).map(|(_, before)| before);
            if before != Some(params) {
                changes.has_new_topic_id |=
                    before.is_some_and(|before| before.topic_id != params.topic_id);
                changes.changed.push(entry);
            }
        }
        changes.removed.extend(cached);
        changes
    }
}

impl FetchSession {
    /// Returns the request for exactly these partitions, which must be sorted.
    pub(super) fn next_request<'a>(
        &mut self,
        wanted: impl IntoIterator<Item = (&'a TopicPartition, &'a FetchParams)>,
    ) -> SessionRequest {
        let wanted: Vec<(TopicPartition, FetchParams)> =
            wanted.into_iter().map(|(tp, params)| (tp.clone(), *params)).collect();
        let by_id = wanted.iter().all(|(_, params)| params.topic_id != Uuid::ZERO);
        let cached = std::mem::take(&mut self.cached);
        let Changes { mut changed, mut removed, has_new_topic_id } =
            Changes::between(&cached, &wanted);

        // A session cannot switch between names and ids. A recreated topic needs a new session too:
        // if it is identified by name, the broker would remove the new topic together with the old
        // one.
        if by_id != self.by_id || has_new_topic_id {
            self.restart();
        }
        self.by_id = by_id;

        // Brokers fill a response in request order, so the least recently served partitions go
        // first. Within a session, the broker rotates the order itself.
        if self.epoch == 0 {
            changed = wanted.iter().collect();
            removed = Vec::new();
            changed.sort_by_cached_key(|(tp, _)| self.fetch_order.rank(tp));
        }
        self.fetch_order
            .prune(wanted.len(), |tp| wanted.binary_search_by(|(other, _)| other.cmp(tp)).is_ok());

        let request = SessionRequest {
            session_id: self.id,
            session_epoch: self.epoch,
            topics: request_topics(&changed),
            forgotten: forgotten_topics(&removed),
            by_id,
        };
        self.cached = wanted;
        request
    }

    /// Records that a partition returned records. Call it in response order.
    pub(super) fn served(&mut self, tp: &TopicPartition) {
        self.fetch_order.served(tp.clone());
    }

    /// Updates the session from a response. Returns whether the response's partitions are valid.
    pub(super) fn on_response(&mut self, code: ErrorCode, session_id: i32) -> bool {
        match code {
            ErrorCode::None if session_id == 0 => self.clear(),
            ErrorCode::None => {
                self.id = session_id;
                self.epoch = self.epoch.checked_add(1).unwrap_or(1);
            }
            ErrorCode::FetchSessionIdNotFound => self.clear(),
            _ => self.restart(),
        }
        code == ErrorCode::None
    }

    /// Handles a session that the broker does not have.
    fn clear(&mut self) {
        self.id = 0;
        self.restart();
    }

    /// Makes the next request close this session and create a new one. This is necessary after a
    /// lost response.
    pub(super) fn restart(&mut self) {
        self.epoch = 0;
        self.cached.clear();
    }
}

fn request_topics(partitions_to_send: &[&(TopicPartition, FetchParams)]) -> Vec<RequestTopic> {
    let mut topics: Vec<RequestTopic> = Vec::new();
    for (tp, params) in partitions_to_send {
        let partition = RequestPartition {
            partition: tp.partition.get(),
            current_leader_epoch: params.leader_epoch.map_or(-1, LeaderEpoch::get),
            fetch_offset: params.offset.get(),
            last_fetched_epoch: params.last_epoch.map_or(-1, LeaderEpoch::get),
            partition_max_bytes: params.bytes_max,
            ..RequestPartition::default()
        };
        match topics.last_mut().filter(|topic| topic.topic == tp.topic.as_str()) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(RequestTopic {
                topic: tp.topic.as_str().to_owned(),
                topic_id: params.topic_id,
                partitions: vec![partition],
            }),
        }
    }
    topics
}

fn forgotten_topics(removed: &[&(TopicPartition, FetchParams)]) -> Vec<RequestForgottenTopicsData> {
    let mut topics: Vec<RequestForgottenTopicsData> = Vec::new();
    for (tp, params) in removed {
        match topics.last_mut().filter(|topic| topic.topic == tp.topic.as_str()) {
            Some(topic) => topic.partitions.push(tp.partition.get()),
            None => topics.push(RequestForgottenTopicsData {
                topic: tp.topic.as_str().to_owned(),
                topic_id: params.topic_id,
                partitions: vec![tp.partition.get()],
            }),
        }
    }
    topics
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::{PartitionIndex, TopicName};

    fn wanted(partitions: &[(i32, i64)], id: u8) -> BTreeMap<TopicPartition, FetchParams> {
        let entry = |(partition, offset): &(i32, i64)| {
            let topic = TopicName::new("t").expect("valid");
            let tp = TopicPartition {
                topic,
                partition: PartitionIndex::new(*partition).expect("valid"),
            };
            let offset = Offset::new(*offset).expect("valid");
            let topic_id = Uuid::from_bytes([id; 16]);
            (
                tp,
                FetchParams {
                    topic_id,
                    offset,
                    leader_epoch: None,
                    last_epoch: None,
                    bytes_max: 1,
                },
            )
        };
        partitions.iter().map(entry).collect()
    }

    /// Returns the session id, the epoch, the requested partitions with their offsets, and the
    /// forgotten partitions.
    fn summary(request: &SessionRequest) -> (i32, i32, Vec<(i32, i64)>, Vec<i32>) {
        let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        let forgotten = request.forgotten.iter().flat_map(|topic| topic.partitions.clone());
        let partitions_to_send =
            partitions.map(|partition| (partition.partition, partition.fetch_offset)).collect();
        (request.session_id, request.session_epoch, partitions_to_send, forgotten.collect())
    }

    #[test]
    fn only_changes_are_requested() {
        let mut session = FetchSession::default();
        assert_eq!(
            summary(&session.next_request(&wanted(&[(0, 5), (1, 6)], 1))),
            (0, 0, vec![(0, 5), (1, 6)], vec![])
        );
        assert!(session.on_response(ErrorCode::None, 77));
        assert_eq!(
            summary(&session.next_request(&wanted(&[(0, 9), (1, 6)], 1))),
            (77, 1, vec![(0, 9)], vec![])
        );
        assert!(session.on_response(ErrorCode::None, 77));
        assert_eq!(
            summary(&session.next_request(&wanted(&[(0, 9), (2, 0)], 1))),
            (77, 2, vec![(2, 0)], vec![1])
        );
    }

    #[test]
    fn session_error_causes_a_full_request() {
        for (code, session_id) in [
            (ErrorCode::FetchSessionIdNotFound, 0),
            (ErrorCode::InvalidFetchSessionEpoch, 77),
            (ErrorCode::FetchSessionTopicIdError, 77),
        ] {
            let mut session = FetchSession::default();
            session.next_request(&wanted(&[(0, 5)], 1));
            assert!(session.on_response(ErrorCode::None, 77));
            session.next_request(&wanted(&[(0, 5)], 1));
            assert!(!session.on_response(code, 0));
            assert_eq!(
                summary(&session.next_request(&wanted(&[(0, 5)], 1))),
                (session_id, 0, vec![(0, 5)], vec![])
            );
        }
    }

    #[test]
    fn every_request_is_full_without_a_session() {
        let mut session = FetchSession::default();
        session.next_request(&wanted(&[(0, 5)], 1));
        assert!(session.on_response(ErrorCode::None, 0));
        assert_eq!(
            summary(&session.next_request(&wanted(&[(0, 5)], 1))),
            (0, 0, vec![(0, 5)], vec![])
        );
    }

    #[test]
    fn partitions_rotate_without_a_session() {
        let mut session = FetchSession::default();
        let all = wanted(&[(0, 5), (1, 6), (2, 7)], 1);
        session.next_request(&all);
        assert!(session.on_response(ErrorCode::None, 0));
        // In the last two steps, one response has records of both the first and the last partition.
        for (served, next) in
            [(0, [1, 2, 0]), (1, [2, 0, 1]), (2, [0, 1, 2]), (0, [1, 2, 0]), (2, [1, 0, 2])]
        {
            session.served(all.keys().nth(served).expect("exists"));
            assert_eq!(
                summary(&session.next_request(&all))
                    .2
                    .iter()
                    .map(|(partition, _)| *partition)
                    .collect::<Vec<i32>>(),
                next
            );
        }
    }

    #[test]
    fn names_and_ids_do_not_share_a_session() {
        let mut session = FetchSession::default();
        session.next_request(&wanted(&[(0, 5)], 1));
        assert!(session.on_response(ErrorCode::None, 77));
        let request = session.next_request(&wanted(&[(0, 5)], 0));
        assert_eq!(summary(&request), (77, 0, vec![(0, 5)], vec![]));
        assert!(!request.by_id);
    }

    #[test]
    fn removals_are_found_at_the_start_middle_and_end() {
        let params = FetchParams {
            topic_id: Uuid::ZERO,
            offset: Offset::ZERO,
            leader_epoch: None,
            last_epoch: None,
            bytes_max: 1,
        };
        let topic = TopicName::new("t").expect("valid");
        let entry = |number| {
            (
                TopicPartition {
                    topic: topic.clone(),
                    partition: PartitionIndex::new(number).expect("valid"),
                },
                params,
            )
        };
        let cached = [0, 1, 2, 4, 5].map(entry);
        let wanted = [1, 3, 4].map(entry);
        let changes = Changes::between(&cached, &wanted);
        assert_eq!(
            (changes.changed, changes.removed),
            (vec![&wanted[1]], vec![&cached[0], &cached[2], &cached[4]])
        );
    }

    #[test]
    fn recreated_topic_gets_a_new_session() {
        let mut session = FetchSession::default();
        session.next_request(&wanted(&[(0, 5)], 1));
        assert!(session.on_response(ErrorCode::None, 77));
        assert_eq!(
            summary(&session.next_request(&wanted(&[(0, 0)], 2))),
            (77, 0, vec![(0, 0)], vec![])
        );
    }
}
