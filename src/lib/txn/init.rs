//! Who writes under a transactional id from now on. Owns the fencing of those before; must never know other requests.

use std::collections::BTreeSet;

use super::end::fence;
use super::event::{Init, Replied, TxnError};
use super::state::{Decision, Producer, Protocol, Txn, TxnState};
use crate::types::{ProducerId, WallMs};

/// A producer wants to write under an id. One that does not say who it was fences whoever had the id.
pub(super) fn init(txn: Option<&Txn>, ask: &Init, now: WallMs) -> Decision {
    let Some(txn) = txn else {
        return match ask.fresh {
            Some(id) => change(new(id, ask, now)),
            None => TxnError::ProducerIdNeeded.into(),
        };
    };
    if ask.known.is_some_and(|known| !goes_on(txn, known)) {
        return TxnError::Fenced.into();
    }
    match txn.state {
        TxnState::Prepared(_) => Decision::Wait,
        // Its records are void before anybody writes under the id again. Kafka tells the client to come back for that.
        TxnState::Ongoing => Decision::First(fence(txn, now)),
        TxnState::Empty | TxnState::Complete(_) => renew(txn, ask, now),
    }
}

/// Whether `known` is the producer itself, or was it before an answer that it may not have got.
fn goes_on(txn: &Txn, known: Producer) -> bool {
    known == txn.client() || txn.was_until_end(known) || txn.was_until_init(known)
}

fn renew(txn: &Txn, ask: &Init, now: WallMs) -> Decision {
    let last_epoch = ask.known.map(|known| known.epoch);
    let empty =
        Txn { last_epoch, timeout_ms: ask.timeout_ms, partitions: BTreeSet::new(), started_at: None, ..txn.to(TxnState::Empty, now) };
    if ask.known.is_some_and(|known| known != txn.producer) && !txn.is_fenced_at_last_epoch() {
        // It asks again: it has its new epoch already, and nobody else can have got it.
        return change(Txn { previous_id: txn.previous_id, ..empty });
    }
    let producer = if txn.producer.is_exhausted() { ask.fresh.map(Producer::first) } else { txn.producer.next() };
    match producer {
        Some(producer) => change(Txn { producer, ..empty }),
        None => TxnError::ProducerIdNeeded.into(),
    }
}

fn new(id: ProducerId, ask: &Init, now: WallMs) -> Txn {
    Txn {
        producer: Producer::first(id),
        last_epoch: None,
        previous_id: id,
        next_id: None,
        timeout_ms: ask.timeout_ms,
        state: TxnState::Empty,
        partitions: BTreeSet::new(),
        started_at: None,
        updated_at: now,
        protocol: Protocol::V1,
    }
}

fn change(txn: Txn) -> Decision {
    let replied = Replied::Producer(txn.producer);
    Decision::Change(txn, replied)
}
