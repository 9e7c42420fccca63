//! How a transaction ends. Owns which end is possible in which state, and the epoch after it; must never know partitions' logs.

use super::event::{Ending, Replied, TxnError};
use super::state::{Decision, Producer, Protocol, Txn, TxnState};
use crate::types::{ProducerId, WallMs};

/// A client ends its transaction, and keeps its epoch (EndTxn up to version 4).
pub(super) fn end(txn: &Txn, producer: Producer, ending: Ending, now: WallMs) -> Decision {
    if let Err(error) = txn.check(producer) {
        return error.into();
    }
    match txn.state {
        TxnState::Ongoing => {
            let next = Txn { protocol: Protocol::V1, ..txn.to(TxnState::Prepared(ending), now) };
            Decision::Change(next, Replied::Producer(producer))
        }
        // It asks again. That the partitions are still being told makes no difference to what was decided.
        TxnState::Prepared(before) | TxnState::Complete(before) if before == ending => Decision::Answer(Ok(Replied::Producer(producer))),
        TxnState::Empty | TxnState::Prepared(_) | TxnState::Complete(_) => TxnError::InvalidState.into(),
    }
}

/// A client ends its transaction, and gets another epoch (EndTxn from version 5, KIP-890). The epoch also tells whether it asks again.
///
/// | | abort, again | abort | commit, again | commit |
/// |---|---|---|---|---|
/// | Empty | fenced | another epoch | fenced | invalid |
/// | CompleteAbort | the same answer | another epoch | invalid | invalid |
/// | CompleteCommit | invalid | another epoch | the same answer | invalid |
pub(super) fn end_and_bump(txn: &Txn, producer: Producer, ending: Ending, fresh: Option<ProducerId>, now: WallMs) -> Decision {
    if let TxnState::Prepared(before) | TxnState::Complete(before) = txn.state
        && txn.was_until_end(producer)
    {
        return if before == ending { ended_already(txn, fresh, now) } else { TxnError::InvalidState.into() };
    }
    if let Err(error) = txn.check(producer) {
        return error.into();
    }
    let bumped = match bump(txn, fresh) {
        Ok(bumped) => bumped,
        Err(error) => return error.into(),
    };
    let next = match (txn.state, ending) {
        (TxnState::Prepared(_), _) => return Decision::Wait,
        (TxnState::Ongoing, _) => bumped.to(TxnState::Prepared(ending), now),
        // Nothing has to be told to anybody, and one record is enough.
        (TxnState::Empty | TxnState::Complete(_), Ending::Abort) => Txn { started_at: Some(now), ..bumped.completed(ending, now) },
        (TxnState::Empty | TxnState::Complete(_), Ending::Commit) => return TxnError::InvalidState.into(),
    };
    let replied = Replied::Producer(next.client());
    Decision::Change(next, replied)
}

/// Tells a client who it is since the end that it asks for. A timeout has no fresh id at hand, so who needs one gets it here.
fn ended_already(txn: &Txn, fresh: Option<ProducerId>, now: WallMs) -> Decision {
    if !txn.is_fenced_at_last_epoch() {
        return Decision::Answer(Ok(Replied::Producer(txn.client())));
    }
    match (txn.state, fresh.map(Producer::first)) {
        (TxnState::Prepared(_), _) => Decision::Wait,
        (_, None) => TxnError::ProducerIdNeeded.into(),
        (state, Some(producer)) => Decision::Change(Txn { producer, ..txn.to(state, now) }, Replied::Producer(producer)),
    }
}

/// The next epoch, for the markers. The client gets it too, or a new id where only the markers may have it.
fn bump(txn: &Txn, fresh: Option<ProducerId>) -> Result<Txn, TxnError> {
    let next_id = match (txn.producer.is_exhausted(), fresh) {
        (false, _) => None,
        (true, Some(id)) => Some(id),
        (true, None) => return Err(TxnError::ProducerIdNeeded),
    };
    let producer = txn.producer.next().ok_or(TxnError::Fenced)?;
    Ok(Txn { producer, next_id, protocol: Protocol::V2, ..txn.clone() })
}

/// Aborts a transaction against its producer's will: it took too long, or a successor is there. The markers' epoch shuts the producer out.
pub(super) fn fence(txn: &Txn, now: WallMs) -> Txn {
    let abort = txn.to(TxnState::Prepared(Ending::Abort), now);
    match txn.producer.next() {
        Some(producer) => Txn { producer, protocol: Protocol::V2, ..abort },
        // Only a client that got an epoch that it should not have has none left.
        None => Txn { protocol: Protocol::V1, ..abort },
    }
}
