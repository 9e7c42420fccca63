//! What a producer shows before it writes to a partition in a transaction (KIP-890): that the transaction is open there, or that its coordinator
//! knows of it. Owns the way from one to the other; must never know what is written.

use std::sync::Arc;

use crate::broker::storage::partition::Partition;
use crate::broker::to_wire;
use crate::log::TxnProof;
use crate::types::Clock as _;
use crate::wire::error::ErrorCode;
use crate::wire::records::ProducerStamp;

use super::{InTxn, TxnService};

impl TxnService {
    /// Asks for proof that one producer's transaction may write to these partitions, which this node leads. A transaction's coordinator is asked
    /// once for each partition: from the first batch on, its leader knows. The codes are the coordinator's own.
    pub async fn prove_transaction(
        self: &Arc<Self>,
        asked: InTxn,
        transactional_id: &str,
        by: ProducerStamp,
        partitions: &[(Arc<Partition>, i32)],
    ) -> Vec<Result<TxnProof, ErrorCode>> {
        if asked == InTxn::Verify && !self.runtime.metadata.config().transaction_verification {
            return partitions.iter().map(|_| Ok(TxnProof::Trusted)).collect();
        }
        let now = self.runtime.clock.wall();
        let begin = |(partition, base_sequence): &(Arc<Partition>, i32)| {
            let by = ProducerStamp { base_sequence: *base_sequence, ..by };
            partition.begin_verification(by, asked == InTxn::Add, now).map_err(|error| to_wire::write(&error))
        };
        let mut proofs: Vec<Result<TxnProof, ErrorCode>> = partitions.iter().map(begin).collect();
        let open = |proof: &Result<TxnProof, ErrorCode>| matches!(proof, Ok(TxnProof::Verified(_)));
        let unknown = partitions.iter().zip(&proofs).filter(|(_, proof)| open(proof));
        let unknown: Vec<_> = unknown.map(|((partition, _), _)| (partition.tp().clone(), partition.topic_id())).collect();
        if unknown.is_empty() {
            return proofs;
        }
        let mut answers = self.in_txn(asked, transactional_id, by.id, by.epoch, &unknown).await.into_iter();
        for ((partition, _), proof) in partitions.iter().zip(&mut proofs) {
            let Ok(TxnProof::Verified(guard)) = *proof else { continue };
            if let Err(code) = answers.next().unwrap_or(Err(ErrorCode::UnknownServerError)) {
                // The guard of a question that nobody could answer stays: batches behind this one must not overtake it.
                if matches!(code, ErrorCode::TransactionAbortable | ErrorCode::ProducerFenced | ErrorCode::InvalidProducerIdMapping) {
                    partition.end_verification(by, guard);
                }
                *proof = Err(code);
            }
        }
        proofs
    }
}

/// Why a transaction was not confirmed to a partition, in words that a producer knows: what its coordinator told the partition's leader may
/// mean something else to it. `later` has it come again without a search for another leader.
pub fn unverified(code: ErrorCode, asked: InTxn, knows_abortable: bool, later: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if !knows_abortable => ErrorCode::InvalidTxnState,
        // The transaction before is still being ended: who leaves it to us to add partitions knows that.
        ErrorCode::ConcurrentTransactions if asked == InTxn::Add => code,
        ErrorCode::ConcurrentTransactions
        // The coordinator does not know another partition of the same request yet.
        | ErrorCode::OperationNotAttempted
        | ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::RequestTimedOut => later,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_had_to_wait_for_another_is_to_be_tried_again() {
        let later = ErrorCode::NotEnoughReplicas;
        assert_eq!(unverified(ErrorCode::OperationNotAttempted, InTxn::Add, true, later), later);
    }
}
