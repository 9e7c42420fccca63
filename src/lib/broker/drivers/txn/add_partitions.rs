//! Adds partitions to a transaction, or verifies that they are in it, on behalf of a partition
//! leader (KIP-890). The coordinator may be on this node or another.

use std::sync::Arc;

use crate::broker::controller::ClusterImage;
use crate::broker::coordinator::txn::{Producer, Protocol, TxnError, TxnRequest, TxnResponse};
use crate::broker::peer::PeerConnectionClass;
use crate::broker::to_wire;
use crate::protocol::api::k24_add_partitions_to_txn::{
    AddPartitionsToTxnRequest, RequestTopic, RequestTransaction, ResponseResultsByTransaction,
};
use crate::protocol::error::ErrorCode;
use crate::types::{
    BrokerId, PartitionIndex, ProducerEpoch, ProducerId, TopicId, TopicName, TopicPartition,
    TransactionalId, Uuid,
};

use super::TxnService;

/// The AddPartitionsToTxn version that brokers send to each other.
const VERSION: i16 = 5;

/// The request that a partition leader sends to the coordinator before it accepts a transaction's
/// first write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InTxn {
    /// Check that the client has added the partition to the transaction.
    Verify,
    /// Add the partition for the client (Produce from version 12, TxnOffsetCommit from version 5).
    Add,
}

impl TxnService {
    /// Adds or verifies partitions at the transaction's coordinator, and returns one result per
    /// partition, in order.
    ///
    /// The error codes are the coordinator's. TRANSACTION_ABORTABLE means that the partition is not
    /// in the transaction. If this node is the coordinator and nothing has to be written, the
    /// future completes at its first poll.
    ///
    /// The coordinator treats a partition as unknown until its image has it under the same topic
    /// id. Markers are routed by that image, so they would otherwise go to an earlier topic of the
    /// same name or nowhere, and the transaction would stay open forever.
    pub async fn add_or_verify(
        self: &Arc<Self>,
        mode: InTxn,
        transactional_id: &str,
        producer_id: i64,
        producer_epoch: i16,
        partitions: &[(TopicPartition, TopicId)],
    ) -> Vec<Result<(), ErrorCode>> {
        let all = |code: ErrorCode| partitions.iter().map(|_| Err(code)).collect();
        let coordinator = match self.transaction_leader(transactional_id) {
            Some(coordinator) if coordinator == self.runtime.metadata.node_id() => {
                let producer = match producer_of(producer_id, producer_epoch) {
                    Ok(producer) => producer,
                    Err(error) => return all(to_wire::transaction(error)),
                };
                // A new topic's logs are opened shortly before its image is published.
                let known = partitions
                    .iter()
                    .map(|(tp, id)| {
                        has_partition(&self.runtime.metadata.image(), tp, *id).then(|| tp.clone())
                    })
                    .collect::<Option<Vec<_>>>();
                let Some(known) = known else { return all(ErrorCode::UnknownTopicOrPartition) };
                return self
                    .add_or_verify_locally(mode, &transactional_id.into(), producer, &known)
                    .await;
            }
            Some(coordinator) => coordinator,
            None => return all(ErrorCode::CoordinatorNotAvailable),
        };

        let transaction = RequestTransaction {
            transactional_id: transactional_id.to_owned(),
            producer_id,
            producer_epoch,
            verify_only: mode == InTxn::Verify,
            topics: topics(partitions),
        };
        let (result, is_first) = self.transactions.add_partitions.push(coordinator, transaction);
        if is_first {
            self.runtime.tasks.spawn(send_queued(self.clone(), coordinator));
        }

        let Ok(Some(result)) = result.await else { return all(ErrorCode::CoordinatorNotAvailable) };
        let code =
            |tp: &TopicPartition| code_of(&result, tp).unwrap_or(ErrorCode::UnknownServerError);
        partitions
            .iter()
            .map(|(tp, _)| code(tp))
            .map(|code| if code.is_error() { Err(code) } else { Ok(()) })
            .collect()
    }

    /// Like [`TxnService::add_or_verify`], for a coordinator on this node.
    pub(crate) async fn add_or_verify_locally(
        self: &Arc<Self>,
        mode: InTxn,
        id: &TransactionalId,
        producer: Producer,
        partitions: &[TopicPartition],
    ) -> Vec<Result<(), ErrorCode>> {
        let request = match mode {
            InTxn::Verify => TxnRequest::Verify { producer, partitions: partitions.to_vec() },
            InTxn::Add => TxnRequest::Add {
                producer,
                partitions: partitions.iter().cloned().collect(),
                protocol: Protocol::V2,
            },
        };
        let code = match self.submit(id, request).await {
            Ok(Ok(TxnResponse::Verified(is_in))) => {
                return is_in
                    .into_iter()
                    .map(|is_in| if is_in { Ok(()) } else { Err(ErrorCode::TransactionAbortable) })
                    .collect();
            }
            Ok(Ok(TxnResponse::Added | TxnResponse::Producer(_))) => {
                return partitions.iter().map(|_| Ok(())).collect();
            }
            Ok(Err(error)) => to_wire::transaction(error),
            Err(unavailable) => to_wire::unavailable(unavailable),
        };
        partitions.iter().map(|_| Err(code)).collect()
    }
}

/// Sends batches of queued transactions to a coordinator until the queue is empty.
async fn send_queued(service: Arc<TxnService>, coordinator: BrokerId) {
    while let Some(queued) = service.transactions.add_partitions.take(coordinator) {
        let (transactions, senders): (Vec<_>, Vec<_>) = queued.into_iter().unzip();
        let request =
            AddPartitionsToTxnRequest { transactions, ..AddPartitionsToTxnRequest::default() };
        let sent = service
            .call_broker(coordinator, PeerConnectionClass::Transactions, VERSION, &request)
            .await;
        let results = sent.map(|response| response.results_by_transaction).unwrap_or_default();
        let mut results = results.into_iter();
        for (sent, sender) in request.transactions.iter().zip(senders) {
            // Results are in request order. The receiver may have stopped waiting.
            let result =
                results.next().filter(|result| result.transactional_id == sent.transactional_id);
            let _ = sender.send(result);
        }
    }
}

/// Validates the producer id and epoch from a request.
pub fn producer_of(id: i64, epoch: i16) -> Result<Producer, TxnError> {
    let id = ProducerId::new(id).ok_or(TxnError::NotItsProducer)?;
    let epoch = ProducerEpoch::new(epoch).ok_or(TxnError::Fenced)?;
    Ok(Producer { id, epoch })
}

/// Returns whether the image has the partition under this topic id. A zero id matches any topic of
/// that name.
fn has_partition(image: &ClusterImage, tp: &TopicPartition, id: TopicId) -> bool {
    image.topic(tp.topic.as_str()).is_some_and(|topic| {
        (id == Uuid::ZERO || id == topic.id) && topic.partition(tp.partition).is_some()
    })
}

/// Returns the partitions that a request names, with `None` for each one that is not in the image.
pub fn partitions_of(image: &ClusterImage, topics: &[RequestTopic]) -> Vec<Option<TopicPartition>> {
    let of_topic = |topic: &RequestTopic| {
        let name = TopicName::new(&topic.name).ok();
        let tp = |index: &i32| {
            Some(TopicPartition { topic: name.clone()?, partition: PartitionIndex::new(*index)? })
        };
        topic
            .partitions
            .iter()
            .map(|index| tp(index).filter(|tp| has_partition(image, tp, topic.topic_id)))
            .collect::<Vec<_>>()
    };
    topics.iter().flat_map(of_topic).collect()
}

fn topics(partitions: &[(TopicPartition, TopicId)]) -> Vec<RequestTopic> {
    let mut topics: Vec<RequestTopic> = Vec::new();
    for (TopicPartition { topic, partition }, topic_id) in partitions {
        match topics.iter_mut().find(|known| known.topic_id == *topic_id) {
            Some(known) => known.partitions.push(partition.get()),
            None => topics.push(RequestTopic {
                name: topic.to_string(),
                partitions: vec![partition.get()],
                topic_id: *topic_id,
            }),
        }
    }
    topics
}

fn code_of(response: &ResponseResultsByTransaction, tp: &TopicPartition) -> Option<ErrorCode> {
    let topic = response.topic_results.iter().find(|topic| topic.name == tp.topic.as_str())?;
    let result = topic
        .results_by_partition
        .iter()
        .find(|result| result.partition_index == tp.partition.get())?;
    Some(result.partition_error_code.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Server;
    use crate::broker::coordinator::txn::InitParams;
    use crate::broker::error::Unavailable;

    #[tokio::test]
    async fn only_partitions_that_can_receive_markers_are_added() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::alone(dir.path()).await;
        let node = server.node();
        let _ = node
            .controller_client
            .create_on_demand(&[crate::broker::storage::TRANSACTIONS_TOPIC])
            .await;
        let init = InitParams { timeout_ms: 60_000, known: None, fresh: ProducerId::new(7) };
        let begun = loop {
            match node.txn_service.submit(&"t".into(), TxnRequest::Init(init.clone())).await {
                Err(Unavailable::Loading) => (),
                other => break other,
            }
        };
        assert!(matches!(begun, Ok(Ok(TxnResponse::Producer(_)))));
        let first = |topic: &str| TopicPartition {
            topic: TopicName::new(topic).expect("a name"),
            partition: PartitionIndex::new(0).expect("a number"),
        };
        let own = crate::broker::storage::TRANSACTIONS_TOPIC;
        let id = node.image().topic(own).expect("the topic exists").id;
        let other = Uuid::from_bytes([7; 16]);
        let unknown = Err(ErrorCode::UnknownTopicOrPartition);
        for mode in [InTxn::Add, InTxn::Verify] {
            for (topic, id, result) in
                [("unknown", other, unknown), (own, other, unknown), (own, id, Ok(()))]
            {
                let partitions = [(first(topic), id)];
                assert_eq!(
                    node.txn_service.add_or_verify(mode, "t", 7, 0, &partitions).await,
                    [result],
                    "{mode:?} {topic}"
                );
                // The same holds for a request from another node.
                assert_eq!(
                    partitions_of(&node.image(), &topics(&partitions)),
                    [result.ok().map(|()| first(topic))]
                );
            }
        }
        server.stop().await.expect("stops");
    }
}
