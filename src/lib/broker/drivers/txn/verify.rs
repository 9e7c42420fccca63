//! Verifies that a transactional write belongs to an ongoing transaction (KIP-890). Either the
//! partition already has the transaction open, or its coordinator must confirm it.

use std::sync::Arc;

use crate::broker::log::TxnProof;
use crate::broker::storage::partition::Partition;
use crate::broker::to_wire;
use crate::protocol::error::ErrorCode;
use crate::protocol::records::ProducerStamp;
use crate::types::Clock as _;

use super::{InTxn, TxnService};

impl TxnService {
    /// Verifies that a producer's transaction may write to partitions that this node leads. Each
    /// comes with the base sequence of its batch.
    ///
    /// The coordinator is contacted only for a transaction's first batch in a partition. The error
    /// codes are the coordinator's.
    pub async fn verify_transaction(
        self: &Arc<Self>,
        mode: InTxn,
        transactional_id: &str,
        producer: ProducerStamp,
        partitions: &[(Arc<Partition>, i32)],
    ) -> Vec<Result<TxnProof, ErrorCode>> {
        if mode == InTxn::Verify && !self.runtime.metadata.config().transaction_verification {
            return partitions.iter().map(|_| Ok(TxnProof::Trusted)).collect();
        }

        let now = self.runtime.clock.wall();
        let mut proofs = Vec::with_capacity(partitions.len());
        for (partition, base_sequence) in partitions {
            let producer = ProducerStamp { base_sequence: *base_sequence, ..producer };
            let proof = partition.begin_verification(producer, mode == InTxn::Add, now);
            proofs.push(proof.map_err(|error| to_wire::write(&error)));
        }

        let open = |proof: &Result<TxnProof, ErrorCode>| matches!(proof, Ok(TxnProof::Verified(_)));
        let unknown = partitions.iter().zip(&proofs).filter(|(_, proof)| open(proof));
        let unknown: Vec<_> = unknown
            .map(|((partition, _), _)| (partition.tp().clone(), partition.topic_id()))
            .collect();
        if unknown.is_empty() {
            return proofs;
        }

        let mut results = self
            .add_or_verify(mode, transactional_id, producer.id, producer.epoch, &unknown)
            .await
            .into_iter();
        for ((partition, _), proof) in partitions.iter().zip(&mut proofs) {
            let Ok(TxnProof::Verified(guard)) = *proof else { continue };
            if let Err(code) = results.next().unwrap_or(Err(ErrorCode::UnknownServerError)) {
                // After a retriable error the guard stays, so that later batches cannot overtake
                // this one.
                if matches!(
                    code,
                    ErrorCode::TransactionAbortable
                        | ErrorCode::ProducerFenced
                        | ErrorCode::InvalidProducerIdMapping
                ) {
                    partition.end_verification(producer, guard);
                }
                *proof = Err(code);
            }
        }
        proofs
    }
}

/// Translates a coordinator's verification error into the code to send to the producer, for which
/// the original may have another meaning. `retriable` is a code that makes the client retry without
/// looking for another leader.
pub fn producer_error_code(
    code: ErrorCode,
    mode: InTxn,
    knows_abortable: bool,
    retriable: ErrorCode,
) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if !knows_abortable => ErrorCode::InvalidTxnState,
        // The previous transaction is still completing. Clients that rely on implicit adds
        // understand this code.
        ErrorCode::ConcurrentTransactions if mode == InTxn::Add => code,
        ErrorCode::ConcurrentTransactions
        // The coordinator does not know another partition of the same request yet.
        | ErrorCode::OperationNotAttempted
        | ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::RequestTimedOut => retriable,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unattempted_partition_gets_a_retriable_error() {
        let retriable = ErrorCode::NotEnoughReplicas;
        assert_eq!(
            producer_error_code(ErrorCode::OperationNotAttempted, InTxn::Add, true, retriable),
            retriable
        );
    }
}
