//! Decides InitProducerId, which gives a transactional id to a producer and fences its previous
//! holder.

use std::collections::BTreeSet;

use super::decision::Decision;
use super::end::fence;
use super::error::TxnError;
use super::event::{InitParams, TxnResponse};
use super::state::{Producer, Protocol, Txn, TxnState};
use crate::types::{ProducerId, WallMs};

/// Decides InitProducerId. A request without a current producer id and epoch fences the previous
/// holder of the id.
pub(super) fn init(txn: Option<&Txn>, request: &InitParams, now: WallMs) -> Decision {
    let Some(txn) = txn else {
        return match request.fresh {
            Some(id) => change(new(id, request, now)),
            None => TxnError::ProducerIdNeeded.into(),
        };
    };
    if request.known.is_some_and(|known| !is_same_producer(txn, known)) {
        return TxnError::Fenced.into();
    }
    match txn.state {
        TxnState::Prepared(_) => Decision::Wait,
        // Abort the open transaction first, then decide the request again. Kafka makes the client
        // retry instead.
        TxnState::Ongoing => Decision::ChangeAndRetry(fence(txn, now)),
        TxnState::Empty | TxnState::Complete(_) => renew(txn, request, now),
    }
}

/// Whether `known` is the current producer, or its identity before a response that it may have
/// missed.
fn is_same_producer(txn: &Txn, known: Producer) -> bool {
    known == txn.client() || txn.is_identity_before_end(known) || txn.is_identity_before_init(known)
}

fn renew(txn: &Txn, request: &InitParams, now: WallMs) -> Decision {
    let last_epoch = request.known.map(|known| known.epoch);
    let empty = Txn {
        last_epoch,
        timeout_ms: request.timeout_ms,
        partitions: BTreeSet::new(),
        started_at: None,
        ..txn.with_state(TxnState::Empty, now)
    };
    if request.known.is_some_and(|known| known != txn.producer) && !txn.is_fenced_at_last_epoch() {
        // This is a retry. The epoch was already bumped for this producer, and no other can have
        // received it.
        return change(Txn { previous_id: txn.previous_id, ..empty });
    }
    let producer = if txn.producer.is_exhausted() {
        request.fresh.map(Producer::first)
    } else {
        txn.producer.next()
    };
    match producer {
        Some(producer) => change(Txn { producer, ..empty }),
        None => TxnError::ProducerIdNeeded.into(),
    }
}

fn new(id: ProducerId, request: &InitParams, now: WallMs) -> Txn {
    Txn {
        producer: Producer::first(id),
        last_epoch: None,
        previous_id: id,
        next_id: None,
        timeout_ms: request.timeout_ms,
        state: TxnState::Empty,
        partitions: BTreeSet::new(),
        started_at: None,
        updated_at: now,
        protocol: Protocol::V1,
    }
}

fn change(txn: Txn) -> Decision {
    let response = TxnResponse::Producer(txn.producer);
    Decision::Change(txn, response)
}
