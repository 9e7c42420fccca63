//! What a producer shows before it writes to a partition in a transaction (KIP-890): that the transaction is open there, or that its coordinator
//! knows of it. Owns the way from one to the other; must never know what is written.

use std::sync::Arc;

use crate::log::TxnProof;
use crate::types::Clock as _;
use crate::wire::error::ErrorCode;
use crate::wire::records::ProducerStamp;

use super::super::node::Node;
use super::super::partition::Partition;
use super::super::to_wire;
use super::InTxn;

impl Node {
    /// Asks for proof that one producer's transaction may write to these partitions, which this node leads. A transaction's coordinator is asked
    /// once for each partition: from the first batch on, its leader knows. The codes are the coordinator's own.
    pub async fn prove_transaction(
        self: &Arc<Self>,
        asked: InTxn,
        transactional_id: &str,
        by: ProducerStamp,
        partitions: &[(Arc<Partition>, i32)],
    ) -> Vec<Result<TxnProof, ErrorCode>> {
        if asked == InTxn::Verify && !self.settings().transaction_verification {
            return partitions.iter().map(|_| Ok(TxnProof::Trusted)).collect();
        }
        let now = self.clock.wall();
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
