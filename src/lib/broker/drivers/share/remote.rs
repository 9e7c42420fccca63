//! Requests between partition leaders and group coordinators, which may be the same node.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;

use crate::broker::coordinator::share::{PartitionId, ShareError};
use crate::broker::storage::OFFSETS_TOPIC;
use crate::broker::to_wire;
use crate::protocol::api::Request;
use crate::protocol::api::k02_list_offsets::{ListOffsetsRequest, RequestPartition, RequestTopic};
use crate::protocol::api::k30004_share_state::{
    PartitionState, ShareStateRequest, ShareStateResponse, StateOperation, StateResult,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, PartitionIndex};

use super::ShareService;

/// Keeps a request and its response far below the frame limit, even with the largest snapshots.
pub(super) const OPERATIONS_PER_REQUEST_MAX: usize = 256;
const LIST_OFFSETS_VERSION: i16 = 7;
const LATEST_TIMESTAMP: i64 = -1;

impl ShareService {
    /// Serves a partition leader's request at the coordinator, or a coordinator's at the leader.
    pub async fn handle(self: &Arc<Self>, request: ShareStateRequest) -> ShareStateResponse {
        let results = join_all(
            request.operations.into_iter().map(|operation| self.execute_locally(operation)),
        )
        .await;
        let empty_counts = self.handle_reports(request.reports).await;
        let encode = |result| match result {
            Ok(state) => StateResult { error_code: 0, state },
            Err(error) => StateResult { error_code: to_wire::share(error).code(), state: None },
        };
        ShareStateResponse { results: results.into_iter().map(encode).collect(), empty_counts }
    }

    /// Returns the high watermarks of those partitions whose leaders respond.
    pub(super) async fn end_offsets(
        &self,
        partitions: Vec<PartitionId>,
    ) -> BTreeMap<PartitionId, i64> {
        let image = self.groups.runtime.metadata.image();
        let table = self.groups.runtime.partitions.table();
        let mut ends = BTreeMap::new();
        let mut requests = BTreeMap::<BrokerId, ListOffsetsRequest>::new();
        for (topic_id, index) in partitions {
            let Some(topic) = table.topic_by_id(topic_id) else { continue };
            let leader =
                || image.topic_by_id(topic_id)?.partition(PartitionIndex::new(index)?)?.leader;
            if let Some(offsets) =
                topic.partition(index).and_then(|partition| partition.offsets(None).ok())
            {
                ends.insert((topic_id, index), offsets.high_watermark.get());
            } else if let Some(leader) = leader() {
                let partitions = vec![RequestPartition {
                    partition_index: index,
                    timestamp: LATEST_TIMESTAMP,
                    ..Default::default()
                }];
                let request = requests
                    .entry(leader)
                    .or_insert_with(|| ListOffsetsRequest { replica_id: -1, ..Default::default() });
                request.topics.push(RequestTopic { name: topic.name.to_string(), partitions });
            }
        }

        let responses = join_all(
            requests
                .iter()
                .map(|(leader, request)| self.call(*leader, LIST_OFFSETS_VERSION, request)),
        )
        .await;
        for listed in responses.into_iter().flatten().flat_map(|response| response.topics) {
            let Some(topic) = table.topic(&listed.name) else { continue };
            let found = listed.partitions.iter().filter(|partition| partition.error_code == 0);
            ends.extend(
                found.map(|partition| ((topic.id, partition.partition_index), partition.offset)),
            );
        }
        ends
    }

    /// Makes one attempt to execute an operation at its group's coordinator.
    pub(super) async fn execute(
        self: &Arc<Self>,
        operation: StateOperation,
    ) -> Result<Option<PartitionState>, ShareError> {
        let runtime = &self.groups.runtime;
        let coordinator = runtime
            .metadata
            .leader_of_key(OFFSETS_TOPIC, &operation.group_id)
            .ok_or(ShareError::Unavailable)?;
        if coordinator == runtime.metadata.node_id() {
            return self.execute_locally(operation).await;
        }
        let (result, is_first) = self.outgoing.push(coordinator, operation);
        if is_first {
            runtime.tasks.spawn(self.clone().send_queued(coordinator));
        }
        let StateResult { error_code, state } =
            result.await.map_err(|_| ShareError::Unavailable)?;
        let is_reported = |error: &ShareError| to_wire::share(*error).code() == error_code;
        match ErrorCode::from(error_code) {
            ErrorCode::None => Ok(state),
            _ => Err([ShareError::FencedState, ShareError::NoState]
                .into_iter()
                .find(is_reported)
                .unwrap_or(ShareError::Unavailable)),
        }
    }

    async fn execute_locally(
        &self,
        operation: StateOperation,
    ) -> Result<Option<PartitionState>, ShareError> {
        self.groups
            .with_share_groups(&operation.group_id.clone(), |groups, env| {
                groups.execute(env, operation)
            })
            .await
    }

    async fn send_queued(self: Arc<Self>, coordinator: BrokerId) {
        while let Some(mut queued) = self.outgoing.take(coordinator) {
            while !queued.is_empty() {
                let (operations, senders): (Vec<_>, Vec<_>) =
                    queued.drain(..queued.len().min(OPERATIONS_PER_REQUEST_MAX)).unzip();
                let request = ShareStateRequest { operations, reports: Vec::new() };
                let Some(response) = self.call(coordinator, 0, &request).await else { break };
                for (sender, result) in senders.into_iter().zip(response.results) {
                    let _ = sender.send(result);
                }
            }
        }
    }

    pub(super) async fn call<R: Request>(
        &self,
        to: BrokerId,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let call = self.peers.call_dedicated(to, version, request);
        self.groups.runtime.metadata.unless_fenced(to, Box::pin(call)).await?.ok()
    }
}
