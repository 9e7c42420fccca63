//! The interface of the transaction coordinator: its input events, replies, effects and errors.

use std::collections::BTreeSet;

use super::error::{AppendFailure, TxnError};
use super::state::{Producer, Protocol, Txn, TxnResult};
use crate::types::{ProducerId, Tick, TopicPartition, TransactionalId, WallMs};

/// The current time on both clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// Monotonic time, for deadlines.
    pub tick: Tick,
    /// Wall-clock time, for records.
    pub wall: WallMs,
}

/// A request id that the caller chooses. The reply carries the same id.
pub type Ticket = u64;

/// The id of an append. Ids increase within one coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AppendId(pub(super) u64);

/// One record of `__transaction_state`: a transactional id and its state, or `None` for a
/// tombstone.
pub type Record = (TransactionalId, Option<Txn>);

/// The coordinator's config.
#[derive(Clone, Debug)]
pub struct TxnCoordinatorConfig {
    /// `transaction.max.timeout.ms`
    pub timeout_ms_max: i32,
    /// `transactional.id.expiration.ms`
    pub id_expiration_ms: i64,
    /// How long a request waits for a pending change of its transactional id before it fails with
    /// [`TxnError::Busy`].
    pub pending_timeout_ms: u64,
    /// The delay before a failed CompleteCommit or CompleteAbort record is written again.
    pub retry_ms: u64,
}

impl Default for TxnCoordinatorConfig {
    /// Kafka's defaults for the two Kafka configs. `pending_timeout_ms` has no counterpart: Kafka
    /// rejects such a request at once, and its clients back off for 20 to 100 ms and retry.
    fn default() -> TxnCoordinatorConfig {
        TxnCoordinatorConfig {
            timeout_ms_max: 900_000,
            id_expiration_ms: 7 * 24 * 3_600_000,
            pending_timeout_ms: 50,
            retry_ms: 100,
        }
    }
}

/// An input to the coordinator.
#[derive(Clone, Debug)]
pub enum Event {
    /// A request for a transactional id.
    Request(Ticket, TransactionalId, TxnRequest),
    /// The markers that `Effect::WriteMarkers` requested have been written to all partitions.
    MarkersWritten(TransactionalId, Producer),
    /// The deadline from `super::Transactions::next_deadline` may have passed.
    TimePassed,
    /// Runs the periodic check for timed-out transactions
    /// (`transaction.abort.timed.out.transaction.cleanup.interval.ms`).
    AbortOverdue,
    /// Runs the periodic check for expired ids
    /// (`transaction.remove.expired.transaction.cleanup.interval.ms`).
    ForgetUnused,
    /// This append and all before it are committed.
    Committed(AppendId),
    /// This append is in the log, but the wait for its replication has failed. [`Event::Committed`]
    /// still follows if it commits under this coordinator. Its transactional ids accept no other
    /// change until then.
    Late(AppendId, AppendFailure),
    /// This append was not written.
    Rejected(AppendId, AppendFailure),
}

/// A request for one transactional id.
#[derive(Clone, Debug)]
pub enum TxnRequest {
    /// InitProducerId.
    Init(InitParams),
    /// AddPartitionsToTxn or AddOffsetsToTxn. The first added partition starts the transaction.
    Add {
        /// The producer.
        producer: Producer,
        /// The partitions to add.
        partitions: BTreeSet<TopicPartition>,
        /// The client's transaction protocol.
        protocol: Protocol,
    },
    /// Checks whether partitions are part of the open transaction (KIP-890).
    Verify {
        /// The producer.
        producer: Producer,
        /// The partitions to check.
        partitions: Vec<TopicPartition>,
    },
    /// EndTxn.
    End {
        /// The producer.
        producer: Producer,
        /// Commit or abort.
        ending: TxnResult,
        /// The transaction protocol of the request's version.
        protocol: Protocol,
        /// An unused producer id. It is needed only after [`TxnError::ProducerIdNeeded`].
        fresh: Option<ProducerId>,
    },
}

/// The parameters of InitProducerId.
#[derive(Clone, Debug)]
pub struct InitParams {
    /// The transaction timeout in milliseconds. A value outside the configured range is rejected.
    pub timeout_ms: i32,
    /// The producer's current id and epoch, if it is recovering from an error (KIP-360).
    pub known: Option<Producer>,
    /// An unused producer id. It is needed only after [`TxnError::ProducerIdNeeded`].
    pub fresh: Option<ProducerId>,
}

/// An action for the caller. Actions must be carried out in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Append these records, then report [`Event::Committed`] or [`Event::Rejected`].
    /// [`Event::Late`] may come first.
    Append(AppendId, Vec<Record>),
    /// Respond to the request with this ticket.
    Reply(Ticket, Reply),
    /// Write a marker to every partition, retrying until it succeeds, then report
    /// [`Event::MarkersWritten`].
    WriteMarkers(TxnMarkers),
    /// Log that this id's transaction is being aborted because it exceeded this timeout, in
    /// milliseconds.
    TimedOut(TransactionalId, i32),
}

/// The markers that must be written to end a transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct TxnMarkers {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer id and epoch of the markers.
    pub producer: Producer,
    /// Commit or abort.
    pub ending: TxnResult,
    /// With V2, the markers have a higher epoch than the transaction's records.
    pub protocol: Protocol,
    /// The partitions of the transaction.
    pub partitions: BTreeSet<TopicPartition>,
}

/// The reply to a request.
pub type Reply = Result<TxnResponse, TxnError>;

/// The result of a successful request.
#[derive(Clone, Debug, PartialEq)]
pub enum TxnResponse {
    /// To [`TxnRequest::Init`] and [`TxnRequest::End`]: the id and epoch that the producer uses
    /// from now on.
    Producer(Producer),
    /// To [`TxnRequest::Add`].
    Added,
    /// To [`TxnRequest::Verify`]: for each partition, whether it is in the transaction.
    Verified(Vec<bool>),
}
