//! Adds a consumer's Fetch request to the history that a node of a local cluster keeps.

use crate::broker::api::coalescer::WriteCoalescer;
use crate::broker::log::ReadError;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::state::fetch_history::{FetchHistory, FetchOutcome, FetchSummary};
use crate::broker::state::fetch_sessions::{FetchKind, TopicRef};
use crate::broker::storage::partition::{Isolation, PartitionReadError};
use crate::protocol::api::k01_fetch::FetchRequest;

use super::{Fetch, PartitionResult, ReadAttempt};

/// The parts of a request that the history needs and [`Fetch`] does not keep.
pub(super) struct Recorder<'a> {
    history: &'a FetchHistory,
    forgotten: Vec<(TopicRef, i32)>,
    max_wait_ms: i32,
}

impl<'a> Recorder<'a> {
    /// Call it before the session takes the partitions out of `request`.
    pub(super) fn new(history: &'a FetchHistory, request: &FetchRequest, by_id: bool) -> Self {
        let mut forgotten = Vec::new();
        for topic in &request.forgotten_topics_data {
            let name = if by_id {
                TopicRef::Id(topic.topic_id)
            } else {
                TopicRef::Name(topic.topic.as_str().into())
            };
            forgotten.extend(topic.partitions.iter().map(|index| (name.clone(), *index)));
        }
        Recorder { history, forgotten, max_wait_ms: request.max_wait_ms }
    }

    /// Records the request after its first attempt, so that it counts while it is delayed.
    pub(super) fn record(
        self,
        fetch: &Fetch,
        attempt: &ReadAttempt,
        connection: &mut WriteCoalescer,
    ) {
        let summary = FetchSummary {
            client: fetch.cx.client_name(),
            is_read_committed: fetch.isolation == Isolation::Committed,
            max_wait_ms: self.max_wait_ms,
            received_at: fetch.cx.node.clock().wall(),
        };
        let is_incremental = matches!(fetch.context.kind, FetchKind::Incremental { .. });

        let fetches = connection
            .fetches
            .get_or_insert_with(|| self.history.add_connection(connection.close_probe.clone()));
        let mut fetches = fetches.locked();
        fetches.begin(summary, is_incremental.then_some(&self.forgotten));
        for ((topic, requested), result) in fetch.context.wanted.iter().zip(&attempt.results) {
            let key = (topic.clone(), requested.partition);
            fetches.record(key, requested.fetch_offset, outcome_of(result));
        }
    }
}

fn outcome_of(result: &PartitionResult) -> FetchOutcome {
    match result {
        PartitionResult::Unknown(_) => FetchOutcome::Unknown,
        PartitionResult::Read(fetched, _) if fetched.diverging.is_some() => FetchOutcome::Failed,
        PartitionResult::Read(..)
        | PartitionResult::Redirected(..)
        | PartitionResult::Failed(PartitionReadError::Read(ReadError::OnDisk(_))) => {
            FetchOutcome::Read
        }
        PartitionResult::Failed(_) => FetchOutcome::Failed,
    }
}
