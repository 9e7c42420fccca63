//! The markers that end transactions, written into the partitions that this node leads. Owns which partition gets which and what became of
//! it; must never know why a transaction ends.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use crate::broker::storage::OFFSETS_TOPIC;
use crate::broker::storage::flushes::Flushing;
use crate::broker::storage::partition::{Partition, Written};
use crate::broker::to_wire;
use crate::log::{EndTxn, ValidBatch};
use crate::replica::Acks;
use crate::types::{Clock as _, LeaderEpoch, Tick, TopicId, Uuid};
use crate::wire::api::k27_write_txn_markers::{
    RequestMarker, RequestTopic, ResponseMarker, ResponsePartition, ResponseTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use crate::wire::error::ErrorCode;

use super::TxnService;

/// The first `transaction.version` in which each transaction has an epoch of its own (KIP-890).
const EPOCH_RAISING_VERSION: i8 = 2;
/// How long markers may take to be committed, in milliseconds.
const COMMIT_MS_MAX: u64 = 30_000;

/// What a marker is meant for, where its sender says so: any other refuses it.
#[derive(Clone, Copy)]
struct Meant {
    topic: Option<TopicId>,
    leader_epoch: Option<LeaderEpoch>,
}

/// One marker's way into one partition.
enum Marked {
    /// Nothing is waited for.
    Done(ErrorCode),
    /// It is in the log, but not on all replicas in sync, or not on the disk.
    Waits(Arc<Partition>, Written, Option<Flushing>),
    /// The coordinator of the groups in that partition is at it.
    Groups(Pin<Box<dyn Future<Output = ErrorCode> + Send>>),
}

impl TxnService {
    /// Ends transactions in partitions that this node leads: writes a marker into each, and answers when they are committed. A marker that
    /// was written before is as good as a new one. Partitions led elsewhere are refused one by one.
    pub async fn write_txn_markers(self: &Arc<Self>, request: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
        let deadline = self.runtime.clock.tick().plus_ms(COMMIT_MS_MAX);
        // All of them are in the logs before the first one is waited for: the replicas fetch them together.
        let mut begun = Vec::new();
        for marker in request.markers {
            let end = end_of(&marker);
            let mut topics = Vec::new();
            for (name, indexes) in each_once(marker.topics) {
                let mut marked = Vec::with_capacity(indexes.len());
                for (index, meant) in indexes {
                    marked.push((index, self.mark(&name, index, meant, &end).await));
                    // A request may have millions of them, and others need the thread.
                    tokio::task::consume_budget().await;
                }
                topics.push((name, marked));
            }
            begun.push((marker.producer_id, topics));
        }
        let mut response = WriteTxnMarkersResponse::default();
        for (producer_id, marked) in begun {
            let mut topics = Vec::with_capacity(marked.len());
            for (name, marked) in marked {
                let mut partitions = Vec::with_capacity(marked.len());
                for (partition_index, marked) in marked {
                    partitions.push(ResponsePartition { partition_index, error_code: self.settled(marked, deadline).await.code() });
                }
                topics.push(ResponseTopic { name, partitions });
            }
            response.markers.push(ResponseMarker { producer_id, topics });
        }
        response
    }

    /// Writes one marker. Waits for nothing.
    async fn mark(self: &Arc<Self>, topic: &str, index: i32, meant: Meant, end: &EndTxn) -> Marked {
        if end.producer_id < 0 || end.producer_epoch < 0 {
            return Marked::Done(ErrorCode::InvalidProducerEpoch);
        }
        let table = self.runtime.partitions.table();
        let known = table.topic(topic);
        if known.zip(meant.topic).is_some_and(|(known, meant)| known.id != meant) {
            return Marked::Done(ErrorCode::InconsistentTopicId);
        }
        let Some(partition) = known.and_then(|topic| topic.partition(index)) else {
            return Marked::Done(self.runtime.metadata.not_here(known, index));
        };
        if topic == OFFSETS_TOPIC {
            // Offsets count from the marker on, so it goes through the coordinator that has staged them.
            let ending = self.group_service.clone().end_offsets_transaction(Arc::clone(partition), meant.leader_epoch, *end);
            let mut ending: Pin<Box<dyn Future<Output = ErrorCode> + Send>> = Box::pin(async move { to_wire::ended(ending.await) });
            return match poll_fn(|task| Poll::Ready(ending.as_mut().poll(task))).await {
                Poll::Ready(code) => Marked::Done(code),
                Poll::Pending => Marked::Groups(ending),
            };
        }
        let (tick, now) = (self.runtime.clock.tick(), self.runtime.clock.wall());
        match partition.append_under(meant.leader_epoch, &ValidBatch::marker(end, now), Acks::All, tick, now) {
            Ok(written) if !written.must_wait(Acks::All) => Marked::Done(ErrorCode::None),
            Ok(written) => {
                let flush = written.needs_flush.then(|| self.runtime.flushes.begin(partition, written.end(), now));
                Marked::Waits(Arc::clone(partition), written, flush)
            }
            Err(error) => Marked::Done(to_wire::write(&error)),
        }
    }

    async fn settled(&self, marked: Marked, deadline: Tick) -> ErrorCode {
        let (partition, written, flush) = match marked {
            Marked::Done(code) => return code,
            Marked::Groups(ending) => return ending.await,
            Marked::Waits(partition, written, flush) => (partition, written, flush),
        };
        if let Some(flush) = flush
            && !flush.succeeds().await
        {
            return ErrorCode::KafkaStorageError;
        }
        to_wire::outcome(partition.committed(written.end(), written.epoch, self.runtime.clock.tick(), deadline).await)
    }
}

/// A partition that is named twice gets one marker and one answer, as in Kafka.
fn each_once(topics: Vec<RequestTopic>) -> BTreeMap<String, BTreeMap<i32, Meant>> {
    let mut named = BTreeMap::<_, BTreeMap<_, _>>::new();
    for RequestTopic { name, partition_indexes, topic_id, leader_epochs } in topics {
        let topic = Some(topic_id).filter(|id| *id != Uuid::ZERO);
        let epochs = leader_epochs.into_iter().map(LeaderEpoch::new).chain(std::iter::repeat(None));
        named.entry(name).or_default().extend(partition_indexes.into_iter().zip(epochs.map(|leader_epoch| Meant { topic, leader_epoch })));
    }
    named
}

fn end_of(marker: &RequestMarker) -> EndTxn {
    EndTxn {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        commits: marker.transaction_result,
        coordinator_epoch: marker.coordinator_epoch,
        epoch_is_raised: EPOCH_RAISING_VERSION <= marker.transaction_version,
    }
}
