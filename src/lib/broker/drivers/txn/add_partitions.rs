//! Partitions on their way into a transaction: asked of the id's coordinator, wherever that is. Owns the way, and the form in which nodes ask
//! each other; must never know which partition may be in.

use std::sync::Arc;

use crate::broker::to_wire;
use crate::client::peer::Lane;
use crate::controller::ClusterImage;
use crate::txn::{Ask, Producer, Protocol, Replied, TxnError};
use crate::types::{BrokerId, PartitionIndex, ProducerEpoch, ProducerId, TopicId, TopicName, TopicPartition, TransactionalId, Uuid};
use crate::wire::api::k24_add_partitions_to_txn::{
    AddPartitionsToTxnRequest, RequestTopic, RequestTransaction, ResponseResultsByTransaction,
};
use crate::wire::error::ErrorCode;

use super::TxnService;

/// The version of AddPartitionsToTxn in which nodes ask each other.
const VERSION: i16 = 5;

/// What a partition's leader wants of a transaction before a producer writes there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InTxn {
    /// To know whether the partition is in it: the client has to have added it.
    Verify,
    /// To have it in: the client leaves that to the broker (Produce from version 12, TxnOffsetCommit from version 5).
    Add,
}

impl TxnService {
    /// Whether a producer may write to these partitions in its transaction, one answer for each, in their order. The codes are the
    /// coordinator's own; TRANSACTION_ABORTABLE says that the partition is not in the transaction. Where this node is the coordinator and
    /// nothing has to be written, the answer is there at the first poll.
    ///
    /// Markers go where the coordinator's image says. So it takes no partition that this does not show, under that id: it would tell a topic
    /// that had the name before, or nobody, and the transaction would stay open for good. Such a partition is an unknown one for now.
    pub async fn in_txn(
        self: &Arc<Self>,
        asked: InTxn,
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
                // A new topic's logs are open a moment before it is shown.
                let shown = partitions
                    .iter()
                    .map(|(at, id)| shows(&self.runtime.metadata.image(), at, *id).then(|| at.clone()))
                    .collect::<Option<Vec<_>>>();
                let Some(shown) = shown else { return all(ErrorCode::UnknownTopicOrPartition) };
                return self.in_txn_here(asked, &transactional_id.into(), producer, &shown).await;
            }
            Some(coordinator) => coordinator,
            None => return all(ErrorCode::CoordinatorNotAvailable),
        };
        let transaction = RequestTransaction {
            transactional_id: transactional_id.to_owned(),
            producer_id,
            producer_epoch,
            verify_only: asked == InTxn::Verify,
            topics: topics(partitions),
        };
        let (answer, is_first) = self.transactions.joining.put(coordinator, transaction);
        if is_first {
            self.runtime.tasks.spawn(ask_all(self.clone(), coordinator));
        }
        let Ok(Some(answer)) = answer.await else { return all(ErrorCode::CoordinatorNotAvailable) };
        let code = |at: &TopicPartition| code_of(&answer, at).unwrap_or(ErrorCode::UnknownServerError);
        partitions.iter().map(|(at, _)| Some(code(at)).filter(|code| code.is_error()).map_or(Ok(()), Err)).collect()
    }

    /// The same, where this node is the coordinator.
    pub(crate) async fn in_txn_here(
        self: &Arc<Self>,
        asked: InTxn,
        id: &TransactionalId,
        producer: Producer,
        partitions: &[TopicPartition],
    ) -> Vec<Result<(), ErrorCode>> {
        let ask = match asked {
            InTxn::Verify => Ask::Verify { producer, partitions: partitions.to_vec() },
            InTxn::Add => Ask::Add { producer, partitions: partitions.iter().cloned().collect(), protocol: Protocol::V2 },
        };
        let code = match self.ask_transaction(id, ask).await {
            Ok(Ok(Replied::Verified(is_in))) => {
                return is_in.into_iter().map(|is_in| if is_in { Ok(()) } else { Err(ErrorCode::TransactionAbortable) }).collect();
            }
            Ok(Ok(Replied::Added | Replied::Producer(_))) => return partitions.iter().map(|_| Ok(())).collect(),
            Ok(Err(error)) => to_wire::transaction(error),
            Err(unavailable) => to_wire::unavailable(unavailable),
        };
        partitions.iter().map(|_| Err(code)).collect()
    }
}

/// Asks a coordinator for all transactions that wait for it, until none does.
async fn ask_all(service: Arc<TxnService>, coordinator: BrokerId) {
    while let Some(questions) = service.transactions.joining.take(coordinator) {
        let (transactions, waiting): (Vec<_>, Vec<_>) = questions.into_iter().unzip();
        let request = AddPartitionsToTxnRequest { transactions, ..AddPartitionsToTxnRequest::default() };
        let asked = service.ask_leader(coordinator, Lane::Transactions, VERSION, &request).await;
        let answers = asked.map(|response| response.results_by_transaction).unwrap_or_default();
        let mut answers = answers.into_iter();
        for (asked, waiter) in request.transactions.iter().zip(waiting) {
            // Nodes answer in the order of the request. Whoever gave up waiting does not mind.
            let _ = waiter.send(answers.next().filter(|answer| answer.transactional_id == asked.transactional_id));
        }
    }
}

/// A producer as a request names it.
pub fn producer_of(id: i64, epoch: i16) -> Result<Producer, TxnError> {
    let id = ProducerId::new(id).ok_or(TxnError::NotItsProducer)?;
    let epoch = ProducerEpoch::new(epoch).ok_or(TxnError::Fenced)?;
    Ok(Producer { id, epoch })
}

/// Whether the image has that partition, in the topic of that id; any topic of its name will do for a nil one.
fn shows(image: &ClusterImage, at: &TopicPartition, id: TopicId) -> bool {
    image.topic(at.topic.as_str()).is_some_and(|topic| (id == Uuid::ZERO || id == topic.id) && topic.partition(at.partition).is_some())
}

/// The partitions that a request names; `None` in place of those that the image does not show.
pub fn partitions_of(image: &ClusterImage, topics: &[RequestTopic]) -> Vec<Option<TopicPartition>> {
    let of_topic = |topic: &RequestTopic| {
        let name = TopicName::new(&topic.name).ok();
        let at = |index: &i32| Some(TopicPartition { topic: name.clone()?, partition: PartitionIndex::new(*index)? });
        topic.partitions.iter().map(|index| at(index).filter(|at| shows(image, at, topic.topic_id))).collect::<Vec<_>>()
    };
    topics.iter().flat_map(of_topic).collect()
}

fn topics(partitions: &[(TopicPartition, TopicId)]) -> Vec<RequestTopic> {
    let mut topics: Vec<RequestTopic> = Vec::new();
    for (TopicPartition { topic, partition }, topic_id) in partitions {
        match topics.iter_mut().find(|known| known.topic_id == *topic_id) {
            Some(known) => known.partitions.push(partition.get()),
            None => topics.push(RequestTopic { name: topic.to_string(), partitions: vec![partition.get()], topic_id: *topic_id }),
        }
    }
    topics
}

fn code_of(answer: &ResponseResultsByTransaction, at: &TopicPartition) -> Option<ErrorCode> {
    let topic = answer.topic_results.iter().find(|topic| topic.name == at.topic.as_str())?;
    let result = topic.results_by_partition.iter().find(|result| result.partition_index == at.partition.get())?;
    Some(result.partition_error_code.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Server;
    use crate::broker::error::Unavailable;
    use crate::txn::Init;

    #[tokio::test]
    async fn a_transaction_has_only_partitions_that_can_be_told_of_its_end() {
        let folder = tempfile::tempdir().expect("a folder");
        let server = Server::alone(folder.path()).await;
        let node = server.node();
        let _ = node.create_on_demand(&[crate::broker::storage::TRANSACTIONS_TOPIC]).await;
        let init = Init { timeout_ms: 60_000, known: None, fresh: ProducerId::new(7) };
        let begun = loop {
            match node.ask_transaction(&"t".into(), Ask::Init(init.clone())).await {
                Err(Unavailable::Loading) => (),
                other => break other,
            }
        };
        assert!(matches!(begun, Ok(Ok(Replied::Producer(_)))));
        let first = |topic: &str| TopicPartition {
            topic: TopicName::new(topic).expect("a name"),
            partition: PartitionIndex::new(0).expect("a number"),
        };
        let own = crate::broker::storage::TRANSACTIONS_TOPIC;
        let (id, other) = (node.image().topic(own).expect("was made").id, Uuid::from_bytes([7; 16]));
        let unknown = Err(ErrorCode::UnknownTopicOrPartition);
        for asked in [InTxn::Add, InTxn::Verify] {
            for (topic, id, answer) in [("unknown", other, unknown), (own, other, unknown), (own, id, Ok(()))] {
                let partitions = [(first(topic), id)];
                assert_eq!(node.in_txn(asked, "t", 7, 0, &partitions).await, [answer], "{asked:?} {topic}");
                // So it is where another node asks.
                assert_eq!(partitions_of(&node.image(), &topics(&partitions)), [answer.ok().map(|()| first(topic))]);
            }
        }
        server.stop().await.expect("stops");
    }
}
