//! The state of one transactional id: its producer and its current transaction.

use std::collections::BTreeSet;

use super::error::TxnError;
use crate::types::{ProducerEpoch, ProducerId, TopicPartition, WallMs};

/// A producer id with its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// The id.
    pub id: ProducerId,
    /// The epoch.
    pub epoch: ProducerEpoch,
}

impl Producer {
    /// Returns a producer id with its first epoch.
    pub fn first(id: ProducerId) -> Producer {
        Producer { id, epoch: ProducerEpoch::FIRST }
    }

    /// Returns the same id with the next epoch, or `None` on overflow.
    pub(super) fn next(self) -> Option<Producer> {
        self.epoch.next().map(|epoch| Producer { id: self.id, epoch })
    }

    /// Whether no further epoch can be given to a client. The maximum epoch is reserved for the
    /// markers that fence the producer.
    pub(super) fn is_exhausted(self) -> bool {
        self.epoch.next().is_none_or(|next| next == ProducerEpoch::LAST)
    }
}

/// The version of the transaction protocol that a client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The epoch is kept across transactions (`transaction.version` 0 and 1).
    V1,
    /// Every EndTxn bumps the epoch, so that a delayed write cannot join the next transaction
    /// (`transaction.version` 2, KIP-890).
    V2,
}

/// The state of a transaction, as Kafka reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnState {
    /// No transaction has started since InitProducerId.
    Empty,
    /// A transaction is open.
    Ongoing,
    /// The outcome is decided, and the markers are being written.
    Prepared(TxnResult),
    /// All markers are written.
    Complete(TxnResult),
}

impl TxnState {
    /// All states, in the order of Kafka's codes.
    pub const ALL: [TxnState; 6] = [
        TxnState::Empty,
        TxnState::Ongoing,
        TxnState::Prepared(TxnResult::Commit),
        TxnState::Prepared(TxnResult::Abort),
        TxnState::Complete(TxnResult::Commit),
        TxnState::Complete(TxnResult::Abort),
    ];

    /// Returns Kafka's name for the state.
    pub fn name(self) -> &'static str {
        match self {
            TxnState::Empty => "Empty",
            TxnState::Ongoing => "Ongoing",
            TxnState::Prepared(TxnResult::Commit) => "PrepareCommit",
            TxnState::Prepared(TxnResult::Abort) => "PrepareAbort",
            TxnState::Complete(TxnResult::Commit) => "CompleteCommit",
            TxnState::Complete(TxnResult::Abort) => "CompleteAbort",
        }
    }
}

/// The state of a transactional id and its transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Txn {
    /// The current producer. In the Prepared state, this is the id and epoch of the markers.
    pub producer: Producer,
    /// The client's epoch before its last InitProducerId, with which it may retry that request. It
    /// is not persisted.
    pub last_epoch: Option<ProducerEpoch>,
    /// The producer id before the last change.
    pub previous_id: ProducerId,
    /// The producer id to use after this transaction, if the current one has run out of epochs.
    pub next_id: Option<ProducerId>,
    /// The transaction timeout in milliseconds.
    pub timeout_ms: i32,
    /// The state of the transaction.
    pub state: TxnState,
    /// The partitions of the transaction.
    pub partitions: BTreeSet<TopicPartition>,
    /// When the transaction started.
    pub started_at: Option<WallMs>,
    /// When this state last changed.
    pub updated_at: WallMs,
    /// The transaction protocol of its client.
    pub protocol: Protocol,
}

impl Txn {
    /// Returns the id and epoch that the client must use. In the Prepared state, these are already
    /// the ones for its next transaction.
    pub(super) fn client(&self) -> Producer {
        self.next_id.map_or(self.producer, Producer::first)
    }

    /// Whether the client was fenced with the maximum epoch, which no client may use. It then needs
    /// a new producer id.
    pub(super) fn is_fenced_at_last_epoch(&self) -> bool {
        self.client().epoch == ProducerEpoch::LAST
    }

    /// Returns the client's previous producer id, if the last change replaced it.
    fn replaced_id(&self) -> ProducerId {
        if self.next_id.is_some() { self.producer.id } else { self.previous_id }
    }

    /// Checks that a request has the client's current id and epoch.
    pub(super) fn check(&self, producer: Producer) -> Result<(), TxnError> {
        let client = self.client();
        if producer.id != client.id {
            Err(TxnError::NotItsProducer)
        } else if producer.epoch != client.epoch {
            Err(TxnError::Fenced)
        } else {
            Ok(())
        }
    }

    /// Whether `producer` was the client's identity until its last transaction ended with an epoch
    /// bump. Without a bump (V1), a producer that is one epoch behind has been fenced.
    pub(super) fn is_identity_before_end(&self, producer: Producer) -> bool {
        matches!(self.state, TxnState::Prepared(_) | TxnState::Complete(_))
            && self.protocol == Protocol::V2
            && self.follows(producer)
    }

    /// Whether `producer` was the client's identity until its last InitProducerId.
    pub(super) fn is_identity_before_init(&self, producer: Producer) -> bool {
        self.last_epoch == Some(producer.epoch) && self.follows(producer)
    }

    /// Whether the client's identity directly succeeds `producer`.
    fn follows(&self, producer: Producer) -> bool {
        let client = self.client();
        if client.id == producer.id {
            return producer.next() == Some(client);
        }
        producer.is_exhausted()
            && client.epoch == ProducerEpoch::FIRST
            && producer.id == self.replaced_id()
    }

    /// Returns a copy with a new state and update time.
    pub(super) fn with_state(&self, state: TxnState, now: WallMs) -> Txn {
        Txn { state, previous_id: self.producer.id, updated_at: now, ..self.clone() }
    }

    /// Returns the state after all markers are written.
    pub(super) fn completed(&self, result: TxnResult, now: WallMs) -> Txn {
        let complete = self.with_state(TxnState::Complete(result), now);
        Txn { producer: self.client(), next_id: None, partitions: BTreeSet::new(), ..complete }
    }

    /// Whether the transaction is open and has exceeded its timeout.
    pub(super) fn is_timed_out(&self, now: WallMs) -> bool {
        self.state == TxnState::Ongoing
            && self
                .started_at
                .is_some_and(|at| at.0.saturating_add(i64::from(self.timeout_ms)) <= now.0)
    }

    /// Whether the id has been idle for `expiration_ms`.
    pub(super) fn is_expired(&self, now: WallMs, expiration_ms: i64) -> bool {
        let is_idle = matches!(self.state, TxnState::Empty | TxnState::Complete(_));
        is_idle && self.updated_at.0.saturating_add(expiration_ms) <= now.0
    }
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnResult {
    /// The transaction's records become visible to `read_committed` consumers.
    Commit,
    /// The transaction's records are skipped by `read_committed` consumers.
    Abort,
}
