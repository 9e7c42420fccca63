//! The evidence with which a transactional batch is appended.

/// The evidence that the coordinator knows a batch's transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TxnProof {
    /// None is needed, because the broker created the batch.
    #[default]
    Trusted,
    /// The producer must already have the transaction open in this log.
    OpenHere,
    /// The coordinator has confirmed the transaction under this guard.
    Verified(VerificationGuard),
    /// For a marker: its epoch must be higher than that of the records that it ends.
    RaisedEpoch,
}

/// Identifies one verification in one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard(pub(super) u64);
