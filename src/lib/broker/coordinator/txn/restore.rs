//! Decides what remains of a transactional id when a local cluster is restored from a snapshot.
//!
//! Its producer may still be running, in a later transaction whose records the restore has
//! discarded. With the stored producer id and epoch, the coordinator would take that transaction's
//! commit for a retry of the stored one, and report success.

use super::state::{Producer, Protocol, Txn, TxnResult, TxnState};
use crate::types::ProducerEpoch;

/// Forgets an idle transactional id, aborts an open transaction and completes a prepared one. The
/// markers have the maximum epoch, which fences the producer. In both cases, the next
/// InitProducerId assigns a new producer id.
pub fn after_restore(txn: Txn) -> Option<Txn> {
    let result = match txn.state {
        TxnState::Empty | TxnState::Complete(_) => return None,
        TxnState::Ongoing => TxnResult::Abort,
        TxnState::Prepared(result) => result,
    };
    let producer = Producer { id: txn.producer.id, epoch: ProducerEpoch::LAST };
    Some(Txn {
        producer,
        next_id: None,
        state: TxnState::Prepared(result),
        protocol: Protocol::V2,
        ..txn
    })
}
