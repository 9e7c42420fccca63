//! Converts records to and from Kafka's keys and values in `__transaction_state`. The formats are
//! defined in `protocol/txn_records.rs`.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::event::Record;
use super::state::{Producer, Protocol, Txn, TxnResult, TxnState};
use crate::protocol::codec::DecodeError;
use crate::protocol::txn_records::{PartitionsSchema, TransactionLogKey, TransactionLogValue};
use crate::types::{PartitionIndex, ProducerEpoch, ProducerId, TopicName, TopicPartition, WallMs};

/// The `ClientTransactionVersion` of a client whose epoch is bumped with every transaction.
const V2: i16 = 2;

/// Encodes the key and the value of a record. A tombstone has no value.
pub fn encode((id, txn): &Record) -> (Bytes, Option<Bytes>) {
    let key = TransactionLogKey { transactional_id: id.to_string() };
    (key.encode(), txn.as_ref().map(|txn| value_of(txn).encode()))
}

/// Decodes a record. Returns `None` for an unknown record type or an invalid value.
pub fn decode(key: &Bytes, value: Option<&Bytes>) -> Result<Option<Record>, DecodeError> {
    let Some(key) = TransactionLogKey::decode(key)? else { return Ok(None) };
    let id = key.transactional_id.into();
    match value.map(TransactionLogValue::decode).transpose()? {
        None => Ok(Some((id, None))),
        Some(value) => Ok(txn_of(value).map(|txn| (id, Some(txn)))),
    }
}

fn value_of(txn: &Txn) -> TransactionLogValue {
    let mut topics: Vec<PartitionsSchema> = Vec::new();
    for TopicPartition { topic, partition } in &txn.partitions {
        match topics.last_mut().filter(|last| last.topic == topic.as_str()) {
            Some(last) => last.partition_ids.push(partition.get()),
            None => topics.push(PartitionsSchema {
                topic: topic.to_string(),
                partition_ids: vec![partition.get()],
            }),
        }
    }
    TransactionLogValue {
        producer_id: txn.producer.id.get(),
        previous_producer_id: txn.previous_id.get(),
        next_producer_id: txn.next_id.map_or(-1, ProducerId::get),
        producer_epoch: txn.producer.epoch.get(),
        next_producer_epoch: -1,
        transaction_timeout_ms: txn.timeout_ms,
        transaction_status: status_of(txn.state),
        transaction_partitions: (txn.state != TxnState::Empty).then_some(topics),
        transaction_last_update_timestamp_ms: txn.updated_at.0,
        transaction_start_timestamp_ms: txn.started_at.map_or(-1, |at| at.0),
        client_transaction_version: match txn.protocol {
            Protocol::V1 => 0,
            Protocol::V2 => V2,
        },
    }
}

fn txn_of(value: TransactionLogValue) -> Option<Txn> {
    let mut partitions = BTreeSet::new();
    for topic in value.transaction_partitions.unwrap_or_default() {
        let name = TopicName::new(&topic.topic).ok()?;
        let indexes = topic.partition_ids.into_iter().filter_map(PartitionIndex::new);
        partitions
            .extend(indexes.map(|partition| TopicPartition { topic: name.clone(), partition }));
    }
    let producer = Producer {
        id: ProducerId::new(value.producer_id)?,
        epoch: ProducerEpoch::new(value.producer_epoch)?,
    };
    Some(Txn {
        producer,
        last_epoch: None,
        previous_id: ProducerId::new(value.previous_producer_id).unwrap_or(producer.id),
        next_id: ProducerId::new(value.next_producer_id),
        timeout_ms: value.transaction_timeout_ms,
        state: state_of(value.transaction_status)?,
        partitions,
        started_at: Some(WallMs(value.transaction_start_timestamp_ms)).filter(|at| at.0 >= 0),
        updated_at: WallMs(value.transaction_last_update_timestamp_ms),
        protocol: if value.client_transaction_version < V2 { Protocol::V1 } else { Protocol::V2 },
    })
}

fn status_of(state: TxnState) -> i8 {
    match state {
        TxnState::Empty => 0,
        TxnState::Ongoing => 1,
        TxnState::Prepared(TxnResult::Commit) => 2,
        TxnState::Prepared(TxnResult::Abort) => 3,
        TxnState::Complete(TxnResult::Commit) => 4,
        TxnState::Complete(TxnResult::Abort) => 5,
    }
}

/// Kafka's other two states (Dead, PrepareEpochFence) are never written.
fn state_of(status: i8) -> Option<TxnState> {
    TxnState::ALL.into_iter().find(|state| status_of(*state) == status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::split_batches;

    /// Decodes a log that Apache Kafka wrote, and re-encodes each record to the same bytes.
    #[test]
    fn records_written_by_kafka_round_trip() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/golden/kafka-data/__transaction_state-0/00000000000000000000.log"
        );
        let log = std::fs::read(path).expect("the golden log");
        let mut states = Vec::new();
        for batch in split_batches(&log) {
            let decompressed = batch.expect("a batch").decompress(1 << 20).expect("records");
            for record in decompressed.records() {
                let record = record.expect("a record");
                let key = Bytes::copy_from_slice(record.key.expect("a key"));
                let value = record.value.map(Bytes::copy_from_slice);
                let ours = decode(&key, value.as_ref()).expect("well-formed").expect("known");
                assert_eq!(encode(&ours), (key, value));
                let txn = ours.1.expect("no tombstone");
                states.push(format!("{} {} {}", ours.0, txn.state.name(), txn.partitions.len()));
            }
        }
        assert_eq!(states.len(), 12);
        assert_eq!(
            states[..3],
            ["tx-commit Empty 0", "tx-commit Ongoing 1", "tx-commit PrepareCommit 1"]
        );
        assert_eq!(
            states[5..8],
            ["tx-commit CompleteCommit 0", "tx-abort PrepareAbort 1", "tx-abort CompleteAbort 0"]
        );
    }

    #[test]
    fn transaction_v2_fields_round_trip() {
        let name = |name| TopicName::new(name).expect("a name");
        let at = |topic, index| TopicPartition {
            topic: name(topic),
            partition: PartitionIndex::new(index).expect("positive"),
        };
        let id = |number| ProducerId::new(number).expect("positive");
        let txn = Txn {
            producer: Producer { id: id(7), epoch: ProducerEpoch::LAST },
            last_epoch: None,
            previous_id: id(6),
            next_id: Some(id(8)),
            timeout_ms: 5,
            state: TxnState::Prepared(TxnResult::Abort),
            partitions: [at("a", 0), at("a", 2), at("b", 1)].into(),
            started_at: Some(WallMs(9)),
            updated_at: WallMs(10),
            protocol: Protocol::V2,
        };
        let record = ("t".into(), Some(txn));
        let (key, value) = encode(&record);
        assert_eq!(decode(&key, value.as_ref()), Ok(Some(record)));
        assert_eq!(decode(&key, None), Ok(Some(("t".into(), None))));
        assert_eq!(decode(&Bytes::from_static(b"\0\x09t"), None), Ok(None));
        assert!(decode(&key, Some(&Bytes::from_static(b"\0\x05"))).is_err());
    }
}
