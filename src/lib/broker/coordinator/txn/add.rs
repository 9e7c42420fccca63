//! Decides the requests that add partitions to a transaction, which starts it, or verify that they
//! were added.

use std::collections::BTreeSet;

use super::decision::Decision;
use super::event::TxnResponse;
use super::state::{Producer, Protocol, Txn, TxnState};
use crate::types::{TopicPartition, WallMs};

/// Decides AddPartitionsToTxn and AddOffsetsToTxn.
pub(super) fn add(
    txn: &Txn,
    producer: Producer,
    partitions: &BTreeSet<TopicPartition>,
    protocol: Protocol,
    now: WallMs,
) -> Decision {
    if let Err(error) = txn.check(producer) {
        return error.into();
    }
    let next = match txn.state {
        TxnState::Prepared(_) => return Decision::Wait,
        TxnState::Ongoing => Txn {
            partitions: txn.partitions.union(partitions).cloned().collect(),
            ..txn.with_state(TxnState::Ongoing, now)
        },
        TxnState::Empty | TxnState::Complete(_) => {
            // The producer has proved that it knows its current epoch, so no retry with the
            // previous one can follow.
            Txn {
                partitions: partitions.clone(),
                started_at: Some(now),
                last_epoch: None,
                ..txn.with_state(TxnState::Ongoing, now)
            }
        }
    };
    // Partitions that were already added need no record.
    if partitions.is_subset(&txn.partitions) {
        return Decision::Reply(Ok(TxnResponse::Added));
    }
    Decision::Change(Txn { protocol, ..next }, TxnResponse::Added)
}

/// Decides a partition leader's request to verify that partitions are part of the producer's
/// transaction (KIP-890).
pub(super) fn verify(txn: &Txn, producer: Producer, partitions: &[TopicPartition]) -> Decision {
    match (txn.check(producer), txn.state) {
        (Err(error), _) => error.into(),
        (Ok(()), TxnState::Prepared(_)) => Decision::Wait,
        (Ok(()), TxnState::Empty | TxnState::Ongoing | TxnState::Complete(_)) => {
            let is_added = partitions.iter().map(|partition| txn.partitions.contains(partition));
            Decision::Reply(Ok(TxnResponse::Verified(is_added.collect())))
        }
    }
}
