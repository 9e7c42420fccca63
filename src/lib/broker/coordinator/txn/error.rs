//! Why the transaction coordinator rejects a request.

/// Why a request was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TxnError {
    /// The transactional id is empty.
    #[error("the transactional id must not be empty")]
    EmptyId,
    /// A timeout that is not positive, or above `transaction.max.timeout.ms`.
    #[error("the transaction timeout is out of range")]
    InvalidTimeout,
    /// The transactional id is unknown, or belongs to another producer id.
    #[error("the producer id does not belong to the transactional id")]
    NotItsProducer,
    /// Another producer has claimed the transactional id, or the transaction timed out.
    #[error("the producer was fenced by a newer epoch of the transactional id")]
    Fenced,
    /// The transaction cannot be ended that way in its current state.
    #[error("the operation is not valid in the current transaction state")]
    InvalidState,
    /// An earlier change of the transactional id is still in progress. The client should retry.
    #[error("the previous transaction is still completing")]
    Busy,
    /// The caller must repeat the request with an unused producer id.
    #[error("a new producer id is needed")]
    ProducerIdNeeded,
    /// The record could not be written.
    #[error("the record was not committed: {0}")]
    NotCommitted(AppendFailure),
}

/// Why an append failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendFailure {
    /// This node no longer leads the partition.
    #[error("this broker is no longer the partition leader")]
    NotLeader,
    /// There are too few in-sync replicas, or replication timed out.
    #[error("not enough in-sync replicas, or replication timed out")]
    NotReplicated,
    /// The records exceed the maximum batch size.
    #[error("the maximum batch size was exceeded")]
    TooLarge,
    /// The disk write failed.
    #[error("the disk write failed")]
    Storage,
}
