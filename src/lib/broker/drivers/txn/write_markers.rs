//! Writes transaction markers to the partitions that this node leads.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use crate::broker::log::{EndTxn, ValidBatch};
use crate::broker::replica::Acks;
use crate::broker::storage::OFFSETS_TOPIC;
use crate::broker::storage::flushes::FlushHandle;
use crate::broker::storage::partition::{Partition, Written};
use crate::broker::to_wire;
use crate::protocol::api::k27_write_txn_markers::{
    RequestMarker, RequestTopic, ResponseMarker, ResponsePartition, ResponseTopic,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use crate::protocol::error::ErrorCode;
use crate::types::{Clock as _, LeaderEpoch, Tick, TopicId, Uuid};

use super::TxnService;

/// The first `transaction.version` in which each transaction has its own producer epoch (KIP-890).
const EPOCH_RAISING_VERSION: i8 = 2;
/// How long markers may take to be committed.
const COMMIT_TIMEOUT_MS: u64 = 30_000;

/// The topic id and leader epoch that a marker is addressed to, if the sender gave them. A mismatch
/// rejects the marker.
#[derive(Clone, Copy)]
struct MarkerTarget {
    topic: Option<TopicId>,
    leader_epoch: Option<LeaderEpoch>,
}

/// The progress of one marker in one partition.
enum MarkerWrite {
    /// The result is final.
    Done(ErrorCode),
    /// The marker is appended, and awaits a flush or replication.
    Pending(Arc<Partition>, Written, Option<FlushHandle>),
    /// The group coordinator of that partition is writing the marker.
    Groups(Pin<Box<dyn Future<Output = ErrorCode> + Send>>),
}

impl TxnService {
    /// Writes a marker to each partition and waits until all are committed. A duplicate marker
    /// counts as a success. A partition that this node does not lead gets its own error.
    pub async fn write_txn_markers(
        self: &Arc<Self>,
        request: WriteTxnMarkersRequest,
    ) -> WriteTxnMarkersResponse {
        let deadline = self.runtime.clock.tick().plus_ms(COMMIT_TIMEOUT_MS);
        // Append all markers before waiting for any, so that followers replicate them together.
        let mut started = Vec::new();
        for marker in request.markers {
            let end = end_of(&marker);
            let mut topics = Vec::new();
            for (name, indexes) in deduplicate(marker.topics) {
                let mut write = Vec::with_capacity(indexes.len());
                for (index, target) in indexes {
                    let progress = self.append_marker(&name, index, target, &end).await;
                    write.push((index, progress));
                    // A request may name millions of partitions, so yield to other tasks.
                    tokio::task::consume_budget().await;
                }
                topics.push((name, write));
            }
            started.push((marker.producer_id, topics));
        }

        let mut response = WriteTxnMarkersResponse::default();
        for (producer_id, write) in started {
            let mut topics = Vec::with_capacity(write.len());
            for (name, write) in write {
                let mut partitions = Vec::with_capacity(write.len());
                for (partition_index, write) in write {
                    let error_code = self.wait_for_commit(write, deadline).await.code();
                    partitions.push(ResponsePartition { partition_index, error_code });
                }
                topics.push(ResponseTopic { name, partitions });
            }
            response.markers.push(ResponseMarker { producer_id, topics });
        }
        response
    }

    /// Appends one marker without waiting for its commit.
    async fn append_marker(
        self: &Arc<Self>,
        topic: &str,
        index: i32,
        target: MarkerTarget,
        end: &EndTxn,
    ) -> MarkerWrite {
        if end.producer_id < 0 || end.producer_epoch < 0 {
            return MarkerWrite::Done(ErrorCode::InvalidProducerEpoch);
        }

        let table = self.runtime.partitions.table();
        let known = table.topic(topic);
        if known.zip(target.topic).is_some_and(|(known, target)| known.id != target) {
            return MarkerWrite::Done(ErrorCode::InconsistentTopicId);
        }
        let Some(partition) = known.and_then(|topic| topic.partition(index)) else {
            return MarkerWrite::Done(self.runtime.metadata.missing_replica_error(known, index));
        };

        if topic == OFFSETS_TOPIC {
            // The marker makes the transaction's offsets visible, so it goes through the group
            // coordinator that holds them.
            let ending = self.group_service.clone().end_offsets_transaction(
                Arc::clone(partition),
                target.leader_epoch,
                *end,
            );
            let mut ending: Pin<Box<dyn Future<Output = ErrorCode> + Send>> =
                Box::pin(async move { to_wire::offsets_marker(ending.await) });
            return match poll_fn(|task| Poll::Ready(ending.as_mut().poll(task))).await {
                Poll::Ready(code) => MarkerWrite::Done(code),
                Poll::Pending => MarkerWrite::Groups(ending),
            };
        }

        let tick = self.runtime.clock.tick();
        let now = self.runtime.clock.wall();
        let marker = ValidBatch::marker(end, now);
        match partition.append_under(target.leader_epoch, &marker, Acks::All, tick, now) {
            Ok(written) if !written.must_wait(Acks::All) => MarkerWrite::Done(ErrorCode::None),
            Ok(written) => {
                let flush = if written.needs_flush {
                    Some(self.runtime.flushes.begin(partition, written.end(), now))
                } else {
                    None
                };
                MarkerWrite::Pending(Arc::clone(partition), written, flush)
            }
            Err(error) => MarkerWrite::Done(to_wire::write(&error)),
        }
    }

    async fn wait_for_commit(&self, write: MarkerWrite, deadline: Tick) -> ErrorCode {
        let (partition, written, flush) = match write {
            MarkerWrite::Done(code) => return code,
            MarkerWrite::Groups(ending) => return ending.await,
            MarkerWrite::Pending(partition, written, flush) => (partition, written, flush),
        };
        if let Some(flush) = flush
            && !flush.succeeds().await
        {
            return ErrorCode::KafkaStorageError;
        }
        let tick = self.runtime.clock.tick();
        let outcome = partition.committed(written.end(), written.epoch, tick, deadline).await;
        to_wire::outcome(outcome)
    }
}

/// Merges repeated partitions, so that each gets one marker and one result, as in Kafka.
fn deduplicate(topics: Vec<RequestTopic>) -> BTreeMap<String, BTreeMap<i32, MarkerTarget>> {
    let mut named = BTreeMap::<_, BTreeMap<_, _>>::new();
    for RequestTopic { name, partition_indexes, topic_id, leader_epochs } in topics {
        let topic = Some(topic_id).filter(|id| *id != Uuid::ZERO);
        let epochs = leader_epochs.into_iter().map(LeaderEpoch::new).chain(std::iter::repeat(None));
        named.entry(name).or_default().extend(
            partition_indexes
                .into_iter()
                .zip(epochs.map(|leader_epoch| MarkerTarget { topic, leader_epoch })),
        );
    }
    named
}

fn end_of(marker: &RequestMarker) -> EndTxn {
    EndTxn {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        commits: marker.transaction_result,
        coordinator_epoch: marker.coordinator_epoch,
        epoch_is_raised: marker.transaction_version >= EPOCH_RAISING_VERSION,
    }
}
