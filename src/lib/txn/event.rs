//! What a coordinator is asked, what it answers, and what it wants done. Owns the words; must never know the rules.

use std::collections::BTreeSet;

use super::state::{Producer, Protocol, Txn};
use crate::types::{ProducerId, Tick, TopicPartition, TransactionalId, WallMs};

/// Both kinds of time at one moment: ticks for deadlines, wall time for what is written down.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// For deadlines.
    pub tick: Tick,
    /// For records.
    pub wall: WallMs,
}

/// The caller's number of a request, with which its reply comes back.
pub type Ticket = u64;

/// The number of an append, rising within one coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AppendId(pub(super) u64);

/// One record of `__transaction_state`: an id as it is now; none when it is forgotten.
pub type Record = (TransactionalId, Option<Txn>);

/// What an operator may set, and how patient the coordinator is.
#[derive(Clone, Debug)]
pub struct TxnRules {
    /// `transaction.max.timeout.ms`
    pub timeout_ms_max: i32,
    /// `transactional.id.expiration.ms`
    pub id_expiration_ms: i64,
    /// How long a request waits for what is under way for its id, before it is told to come again.
    pub patience_ms: u64,
    /// After which time a record that must be written is tried again.
    pub retry_ms: u64,
}

impl Default for TxnRules {
    /// Kafka's defaults. Kafka itself has no patience: each client waits 20 to 100 ms and asks again.
    fn default() -> TxnRules {
        TxnRules { timeout_ms_max: 900_000, id_expiration_ms: 7 * 24 * 3_600_000, patience_ms: 50, retry_ms: 100 }
    }
}

/// Everything that can happen to a coordinator.
#[derive(Clone, Debug)]
pub enum Event {
    /// Somebody wants something of a transactional id.
    Ask(Ticket, TransactionalId, Ask),
    /// Every partition of the transaction has the marker that [`Effect::Mark`] wanted.
    Marked(TransactionalId, Producer),
    /// The deadline of [`super::Transactions::next_deadline`] may have come.
    TimePassed,
    /// Time to look for transactions that take too long (`transaction.abort.timed.out.transaction.cleanup.interval.ms`).
    AbortOverdue,
    /// Time to look for ids that nobody uses (`transaction.remove.expired.transaction.cleanup.interval.ms`).
    ForgetUnused,
    /// This append and all before it are committed.
    Committed(AppendId),
    /// This append stands in the log and is waited for no longer, for that reason. [`Event::Committed`] follows, if it comes to that under this
    /// coordinator; its ids change by nothing else until then.
    Late(AppendId, AppendFailure),
    /// This append did not happen.
    Refused(AppendId, AppendFailure),
}

/// What may be wanted of a transactional id.
#[derive(Clone, Debug)]
pub enum Ask {
    /// To write under it (InitProducerId).
    Init(Init),
    /// To have these partitions in its transaction, which begins with the first (AddPartitionsToTxn, AddOffsetsToTxn).
    Add {
        /// Who asks.
        producer: Producer,
        /// Which.
        partitions: BTreeSet<TopicPartition>,
        /// How its client ends transactions.
        protocol: Protocol,
    },
    /// Whether these partitions are in its transaction (KIP-890).
    Verify {
        /// Who asks.
        producer: Producer,
        /// Which.
        partitions: Vec<TopicPartition>,
    },
    /// To end its transaction (EndTxn).
    End {
        /// Who asks.
        producer: Producer,
        /// How.
        ending: Ending,
        /// The protocol that the request speaks.
        protocol: Protocol,
        /// A producer id that nobody had before; only needed after [`TxnError::ProducerIdNeeded`].
        fresh: Option<ProducerId>,
    },
}

/// Somebody wants to write under a transactional id.
#[derive(Clone, Debug)]
pub struct Init {
    /// How long its transactions may take, in milliseconds; out of range is an error.
    pub timeout_ms: i32,
    /// What it was until now, where it goes on after an error (KIP-360).
    pub known: Option<Producer>,
    /// A producer id that nobody had before; only needed after [`TxnError::ProducerIdNeeded`].
    pub fresh: Option<ProducerId>,
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Its records count.
    Commit,
    /// Its records are void.
    Abort,
}

/// What the caller must do, in this order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Append this record after those asked for before; then say [`Event::Committed`] or [`Event::Refused`].
    Append(AppendId, Vec<Record>),
    /// Answer the request of that ticket.
    Reply(Ticket, Reply),
    /// Have a marker written to every partition, for as long as it takes; then say [`Event::Marked`].
    Mark(Marking),
    /// For the operator: the transaction of this id is being aborted, for it has been open for as many milliseconds as its producer allowed.
    TimedOut(TransactionalId, i32),
}

/// The end of a transaction, as its partitions must learn it.
#[derive(Clone, Debug, PartialEq)]
pub struct Marking {
    /// Whose.
    pub id: TransactionalId,
    /// The producer as the markers name it.
    pub producer: Producer,
    /// How it ended.
    pub ending: Ending,
    /// Whether the markers' epoch is above that of the records (V2), or the same.
    pub protocol: Protocol,
    /// Where it wrote.
    pub partitions: BTreeSet<TopicPartition>,
}

/// The answer to a request.
pub type Reply = Result<Replied, TxnError>;

/// What was done.
#[derive(Clone, Debug, PartialEq)]
pub enum Replied {
    /// To [`Ask::Init`] and [`Ask::End`]: what the client is from now on.
    Producer(Producer),
    /// To [`Ask::Add`].
    Added,
    /// To [`Ask::Verify`]: for each partition, whether it is in the transaction.
    Verified(Vec<bool>),
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TxnError {
    /// The empty transactional id.
    #[error("the transactional id must not be empty")]
    EmptyId,
    /// A timeout that is not positive, or above `transaction.max.timeout.ms`.
    #[error("the transaction timeout is out of range")]
    InvalidTimeout,
    /// Nobody knows the transactional id, or it belongs to another producer id.
    #[error("the producer id does not belong to the transactional id")]
    NotItsProducer,
    /// Another producer runs under the transactional id, or the transaction took too long.
    #[error("the producer was fenced by a newer epoch of the transactional id")]
    Fenced,
    /// There is no transaction that could be ended so.
    #[error("the operation is not valid in the current transaction state")]
    InvalidState,
    /// The end of the transaction before is not written everywhere yet.
    #[error("the previous transaction is still completing")]
    Busy,
    /// The caller has to bring a new producer id.
    #[error("a new producer id is needed")]
    ProducerIdNeeded,
    /// The record could not be written.
    #[error("the record was not committed: {0}")]
    NotCommitted(AppendFailure),
}

/// Why an append did not happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendFailure {
    /// This node does not lead the partition any more.
    #[error("this broker is no longer the partition leader")]
    NotLeader,
    /// Too few replicas, or not in time.
    #[error("not enough in-sync replicas, or replication timed out")]
    NotReplicated,
    /// More than a batch may hold.
    #[error("the maximum batch size was exceeded")]
    TooLarge,
    /// The disk refused.
    #[error("the disk write failed")]
    Storage,
}
