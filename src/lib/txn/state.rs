//! One transactional id: who writes under it, and how far its transaction is. Owns what a state means; must never know who asks.

use std::collections::BTreeSet;

use super::event::{Ending, TxnError};
use crate::types::{ProducerEpoch, ProducerId, TopicPartition, WallMs};

/// A producer id in one of its lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// The id.
    pub id: ProducerId,
    /// Which life.
    pub epoch: ProducerEpoch,
}

impl Producer {
    /// The first life of an id.
    pub fn first(id: ProducerId) -> Producer {
        Producer { id, epoch: ProducerEpoch::FIRST }
    }

    /// The next life; none after the last epoch that there is.
    pub(super) fn next(self) -> Option<Producer> {
        self.epoch.next().map(|epoch| Producer { id: self.id, epoch })
    }

    /// Whether this is the last life that a client may have: one more is kept for the marker that fences it.
    pub(super) fn is_exhausted(self) -> bool {
        self.epoch.next().is_none_or(|next| next == ProducerEpoch::LAST)
    }
}

/// How a client ends its transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The epoch stays (`transaction.version` 0 and 1).
    V1,
    /// Each end bumps the epoch, so that nothing late gets into the next transaction (`transaction.version` 2, KIP-890).
    V2,
}

/// How far a transaction is, by Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnState {
    /// There was none yet.
    Empty,
    /// Partitions are being written to.
    Ongoing,
    /// It will be ended so, and its partitions are being told.
    Prepared(Ending),
    /// It has ended so.
    Complete(Ending),
}

impl TxnState {
    /// Every state, in the order of Kafka's numbers.
    pub const ALL: [TxnState; 6] = [
        TxnState::Empty,
        TxnState::Ongoing,
        TxnState::Prepared(Ending::Commit),
        TxnState::Prepared(Ending::Abort),
        TxnState::Complete(Ending::Commit),
        TxnState::Complete(Ending::Abort),
    ];

    /// Kafka's word.
    pub fn name(self) -> &'static str {
        match self {
            TxnState::Empty => "Empty",
            TxnState::Ongoing => "Ongoing",
            TxnState::Prepared(Ending::Commit) => "PrepareCommit",
            TxnState::Prepared(Ending::Abort) => "PrepareAbort",
            TxnState::Complete(Ending::Commit) => "CompleteCommit",
            TxnState::Complete(Ending::Abort) => "CompleteAbort",
        }
    }
}

/// A transactional id and its transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Txn {
    /// Who writes; while the end is being told to the partitions, as the markers name it.
    pub producer: Producer,
    /// The epoch that the same client had before its last init, with which it may ask again for what it was not told. In memory alone.
    pub last_epoch: Option<ProducerEpoch>,
    /// The producer id before the last change.
    pub previous_id: ProducerId,
    /// The id that the producer goes on with after this transaction, its own having no epoch left.
    pub next_id: Option<ProducerId>,
    /// How long a transaction may take, in milliseconds.
    pub timeout_ms: i32,
    /// How far it is.
    pub state: TxnState,
    /// Where it wrote.
    pub partitions: BTreeSet<TopicPartition>,
    /// When it began.
    pub started_at: Option<WallMs>,
    /// When anything changed last.
    pub updated_at: WallMs,
    /// How its client ends it.
    pub protocol: Protocol,
}

impl Txn {
    /// What the client is to call itself: while partitions are being told, already what it is afterwards.
    pub(super) fn client(&self) -> Producer {
        self.next_id.map_or(self.producer, Producer::first)
    }

    /// Whether its client was fenced with the last epoch, which nobody may go on with: it needs another id.
    pub(super) fn is_fenced_at_last_epoch(&self) -> bool {
        self.client().epoch == ProducerEpoch::LAST
    }

    /// The id that the client had before the one that it has now, if it changed with the last step.
    fn left_id(&self) -> ProducerId {
        if self.next_id.is_some() { self.producer.id } else { self.previous_id }
    }

    /// Whether `producer` is the one that may ask.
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

    /// Whether the client was `producer` until the end of its last transaction gave it another epoch. Where the end kept the epoch, who is one
    /// behind was replaced.
    pub(super) fn was_until_end(&self, producer: Producer) -> bool {
        matches!(self.state, TxnState::Prepared(_) | TxnState::Complete(_)) && self.protocol == Protocol::V2 && self.follows(producer)
    }

    /// Whether the client was `producer` until it asked for another epoch.
    pub(super) fn was_until_init(&self, producer: Producer) -> bool {
        self.last_epoch == Some(producer.epoch) && self.follows(producer)
    }

    /// Whether the client is the next after `producer`.
    fn follows(&self, producer: Producer) -> bool {
        let client = self.client();
        match client.id == producer.id {
            true => producer.next() == Some(client),
            false => producer.is_exhausted() && client.epoch == ProducerEpoch::FIRST && producer.id == self.left_id(),
        }
    }

    /// The same id with another state, changed now.
    pub(super) fn to(&self, state: TxnState, now: WallMs) -> Txn {
        Txn { state, previous_id: self.producer.id, updated_at: now, ..self.clone() }
    }

    /// How it is when every partition has its marker, or there is none.
    pub(super) fn completed(&self, ending: Ending, now: WallMs) -> Txn {
        let complete = self.to(TxnState::Complete(ending), now);
        Txn { producer: self.client(), next_id: None, partitions: BTreeSet::new(), ..complete }
    }

    /// Whether it runs for longer than its client said.
    pub(super) fn is_overdue(&self, now: WallMs) -> bool {
        let began = self.started_at.filter(|_| self.state == TxnState::Ongoing);
        began.is_some_and(|at| at.0.saturating_add(i64::from(self.timeout_ms)) <= now.0)
    }

    /// Whether nobody has used the id for `expiration_ms`.
    pub(super) fn is_unused(&self, now: WallMs, expiration_ms: i64) -> bool {
        let rests = matches!(self.state, TxnState::Empty | TxnState::Complete(_));
        rests && self.updated_at.0.saturating_add(expiration_ms) <= now.0
    }
}

/// What follows from a request.
#[derive(Debug)]
pub(super) enum Decision {
    /// Nothing changes.
    Answer(Result<super::Replied, TxnError>),
    /// The id becomes this, and once that is committed, the request is answered so.
    Change(Txn, super::Replied),
    /// The id becomes this first, and the request is looked at again afterwards.
    First(Txn),
    /// Something has to come to its end first.
    Wait,
}

impl From<TxnError> for Decision {
    fn from(error: TxnError) -> Decision {
        Decision::Answer(Err(error))
    }
}
