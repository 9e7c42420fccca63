//! Decides EndTxn and forced aborts, including the producer epoch that follows.

use super::decision::Decision;
use super::error::TxnError;
use super::event::TxnResponse;
use super::state::{Producer, Protocol, Txn, TxnResult, TxnState};
use crate::types::{ProducerId, WallMs};

/// Decides EndTxn up to version 4, which keeps the producer epoch.
pub(super) fn end(txn: &Txn, producer: Producer, result: TxnResult, now: WallMs) -> Decision {
    if let Err(error) = txn.check(producer) {
        return error.into();
    }
    match txn.state {
        TxnState::Ongoing => {
            let next =
                Txn { protocol: Protocol::V1, ..txn.with_state(TxnState::Prepared(result), now) };
            Decision::Change(next, TxnResponse::Producer(producer))
        }
        // This is a retry. The outcome is final even if the markers are still being written.
        TxnState::Prepared(before) | TxnState::Complete(before) if before == result => {
            Decision::Reply(Ok(TxnResponse::Producer(producer)))
        }
        TxnState::Empty | TxnState::Prepared(_) | TxnState::Complete(_) => {
            TxnError::InvalidState.into()
        }
    }
}

/// Decides EndTxn from version 5, which bumps the producer epoch (KIP-890). A request with the
/// previous epoch is a retry.
///
/// `new_id` is an unused producer id, for a producer that has run out of epochs. If no transaction
/// is open or completing, the results are:
///
/// | State | Retried abort | Abort | Retried commit | Commit |
/// |---|---|---|---|---|
/// | Empty | fenced | new epoch | fenced | invalid |
/// | CompleteAbort | same response | new epoch | invalid | invalid |
/// | CompleteCommit | invalid | new epoch | same response | invalid |
pub(super) fn end_and_bump(
    txn: &Txn,
    producer: Producer,
    result: TxnResult,
    new_id: Option<ProducerId>,
    now: WallMs,
) -> Decision {
    if let TxnState::Prepared(before) | TxnState::Complete(before) = txn.state
        && txn.is_identity_before_end(producer)
    {
        return if before == result {
            reply_to_retry(txn, new_id, now)
        } else {
            TxnError::InvalidState.into()
        };
    }
    if let Err(error) = txn.check(producer) {
        return error.into();
    }

    let bumped = match bump(txn, new_id) {
        Ok(bumped) => bumped,
        Err(error) => return error.into(),
    };
    let next = match (txn.state, result) {
        (TxnState::Prepared(_), _) => return Decision::Wait,
        (TxnState::Ongoing, _) => bumped.with_state(TxnState::Prepared(result), now),
        // There are no partitions to write markers to, so one record suffices.
        (TxnState::Empty | TxnState::Complete(_), TxnResult::Abort) => {
            Txn { started_at: Some(now), ..bumped.completed(result, now) }
        }
        (TxnState::Empty | TxnState::Complete(_), TxnResult::Commit) => {
            return TxnError::InvalidState.into();
        }
    };
    let response = TxnResponse::Producer(next.client());
    Decision::Change(next, response)
}

/// Responds to a retry with the producer's current id and epoch.
///
/// An abort after a timeout can raise the epoch to the maximum, which no client may use. That abort
/// has no unused producer id to switch to, so the producer gets one here.
fn reply_to_retry(txn: &Txn, new_id: Option<ProducerId>, now: WallMs) -> Decision {
    if !txn.is_fenced_at_last_epoch() {
        return Decision::Reply(Ok(TxnResponse::Producer(txn.client())));
    }
    match (txn.state, new_id.map(Producer::first)) {
        (TxnState::Prepared(_), _) => Decision::Wait,
        (_, None) => TxnError::ProducerIdNeeded.into(),
        (state, Some(producer)) => Decision::Change(
            Txn { producer, ..txn.with_state(state, now) },
            TxnResponse::Producer(producer),
        ),
    }
}

/// Bumps the epoch for the markers. The client continues with that epoch, or with a new producer id
/// if it is the maximum epoch.
fn bump(txn: &Txn, new_id: Option<ProducerId>) -> Result<Txn, TxnError> {
    let next_id = match (txn.producer.is_exhausted(), new_id) {
        (false, _) => None,
        (true, Some(id)) => Some(id),
        (true, None) => return Err(TxnError::ProducerIdNeeded),
    };
    let producer = txn.producer.next().ok_or(TxnError::Fenced)?;
    Ok(Txn { producer, next_id, protocol: Protocol::V2, ..txn.clone() })
}

/// Aborts a transaction that timed out or whose id a new producer has claimed. The higher epoch of
/// the markers fences the old producer.
pub(super) fn fence(txn: &Txn, now: WallMs) -> Txn {
    let abort = txn.with_state(TxnState::Prepared(TxnResult::Abort), now);
    match txn.producer.next() {
        Some(producer) => Txn { producer, protocol: Protocol::V2, ..abort },
        // This happens only if a client was given the maximum epoch, which is normally reserved for
        // markers.
        None => Txn { protocol: Protocol::V1, ..abort },
    }
}
