//! Simulated transactional producers. Each transaction writes its number to several partitions,
//! then commits or aborts. A producer can crash at any point and restart with the same
//! transactional id.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::checks::Checks;
use super::clients::Outgoing;
use super::groups::GROUP_PARTITION;
use super::node::Message;
use super::partition::KEYED_PARTITION;
use super::transactions::{TXN_PARTITION, partition};
use crate::broker::coordinator::txn::{
    InitParams, Producer, Protocol, Reply, TxnError, TxnRequest, TxnResponse, TxnResult,
};
use crate::broker::replica::Acks;
use crate::protocol::records::{Attributes, BatchBuilder, BatchOptions, ProducerStamp};
use crate::types::{Offset, ProducerId};

/// The maximum time that a producer waits for a response before it retries.
const RETRY_MS: u64 = 150;
/// The transaction timeout.
const TIMEOUT_MS: i32 = 1_000;
/// The number of attempts to send batches before the producer aborts, because they may be rejected
/// permanently.
const ATTEMPTS_MAX: u32 = 10;

/// The state of a transactional producer.
#[derive(Clone, Debug)]
enum ProducerState {
    /// It has no producer id yet.
    Uninitialized,
    /// It has a producer id and no open transaction.
    Ready(Producer),
    /// The partitions are being added.
    Adding(Producer),
    /// These batches, by partition, are not acknowledged yet.
    Writing(Producer, BTreeMap<i32, Bytes>),
    Ending(Producer, TxnResult),
}

/// One producer with a transactional id.
pub struct TxnProducer {
    pub id: i32,
    /// The partitions that each transaction writes to.
    pub partitions: Vec<i32>,
    state: ProducerState,
    number: u32,
    call: u64,
    /// The target of each in-flight request: a partition, or `None` for the coordinator.
    calls: BTreeMap<u64, Option<i32>>,
    next_at: u64,
    attempts: u32,
    new_id: i64,
}

impl TxnProducer {
    pub fn new(id: i32) -> TxnProducer {
        let partitions = (0..GROUP_PARTITION).collect();
        TxnProducer {
            id,
            partitions,
            state: ProducerState::Uninitialized,
            number: 0,
            call: 0,
            calls: BTreeMap::new(),
            next_at: 0,
            attempts: 0,
            new_id: 0,
        }
    }

    /// Whether it may still resend records, even if the coordinator has aborted the transaction.
    pub fn is_writing(&self) -> bool {
        matches!(self.state, ProducerState::Writing(..))
    }

    /// Whether it is between transactions. The coordinator must end any transaction that it has
    /// abandoned.
    pub fn is_idle(&self) -> bool {
        matches!(self.state, ProducerState::Uninitialized | ProducerState::Ready(_))
    }

    fn call(&mut self, of: Option<i32>) -> u64 {
        self.call += 1;
        self.calls.insert(self.call, of);
        self.call
    }

    /// Returns its next requests, which repeat those that got no response in time.
    pub fn poll(&mut self, now: u64, may_begin: bool, random: &mut fastrand::Rng) -> Vec<Outgoing> {
        if now < self.next_at || (self.is_idle() && !may_begin) {
            return Vec::new();
        }
        self.next_at = now + random.u64(RETRY_MS / 2..RETRY_MS);
        if may_begin && random.u32(0..60) == 0 {
            // Simulate a crash. Its messages may still be in flight when the next process starts.
            self.state = ProducerState::Uninitialized;
            self.next_at = now + random.u64(0..300);
            self.calls.clear();
            return Vec::new();
        }
        if let ProducerState::Ready(producer) = self.state {
            self.number += 1;
            self.state = ProducerState::Adding(producer);
        }
        self.attempts += 1;
        if let ProducerState::Writing(producer, _) = &self.state
            && self.attempts > ATTEMPTS_MAX
        {
            self.state = ProducerState::Ending(*producer, TxnResult::Abort);
        }
        let request = match &self.state {
            ProducerState::Uninitialized => TxnRequest::Init(InitParams {
                timeout_ms: TIMEOUT_MS,
                known: None,
                fresh: ProducerId::new(self.new_id).filter(|id| id.get() > 0),
            }),
            ProducerState::Adding(producer) => TxnRequest::Add {
                producer: *producer,
                partitions: self.partitions.iter().copied().map(partition).collect(),
                protocol: Protocol::V2,
            },
            ProducerState::Ending(producer, ending) => TxnRequest::End {
                producer: *producer,
                ending: *ending,
                protocol: Protocol::V2,
                fresh: None,
            },
            ProducerState::Writing(_, batches) => {
                let mut outgoing = Vec::new();
                for (partition, bytes) in batches.clone() {
                    outgoing.push(self.produce(partition, bytes));
                }
                return outgoing;
            }
            ProducerState::Ready(_) => unreachable!("it has just started a transaction"),
        };
        let call = self.call(None);
        let id = self.id.to_string().into();
        vec![(TXN_PARTITION, Message::Txn { call, id, request })]
    }

    fn produce(&mut self, partition: i32, bytes: Bytes) -> Outgoing {
        let call = self.call(Some(partition));
        (partition, Message::Produce { call, partition, bytes, acks: Acks::All })
    }

    /// Handles a produce response.
    pub fn produced(
        &mut self,
        now: u64,
        call: u64,
        first: Option<Offset>,
        random: &mut fastrand::Rng,
    ) {
        let Some(Some(partition)) = self.calls.remove(&call) else { return };
        if first.is_none() {
            return;
        }
        let ProducerState::Writing(producer, batches) = &mut self.state else { return };
        batches.remove(&partition);
        if batches.is_empty() {
            let ending = if random.u32(0..3) == 0 { TxnResult::Abort } else { TxnResult::Commit };
            self.state = ProducerState::Ending(*producer, ending);
            self.next_at = now;
        }
    }

    /// Handles the coordinator's response. `None` comes from a node that is not the coordinator.
    pub fn receive(&mut self, now: u64, call: u64, reply: Option<Reply>, checks: &mut Checks) {
        let Some(None) = self.calls.remove(&call) else { return };
        let Some(reply) = reply else { return };
        self.next_at = now;
        // Ignore the responses to other attempts of the same request.
        self.calls.clear();
        self.attempts = 0;
        self.state = match (&self.state, reply) {
            (ProducerState::Uninitialized, Ok(TxnResponse::Producer(producer))) => {
                ProducerState::Ready(producer)
            }
            (ProducerState::Uninitialized, Err(TxnError::ProducerIdNeeded)) => {
                // Choose an id that no other producer has. The idempotent producers' ids are small.
                self.new_id = i64::from(self.id) * 1_000 + i64::from(self.number) + 1;
                ProducerState::Uninitialized
            }
            (ProducerState::Adding(producer), Ok(TxnResponse::Added)) => {
                ProducerState::Writing(*producer, self.batches(*producer))
            }
            (ProducerState::Ending(_, ending), Ok(TxnResponse::Producer(producer))) => {
                checks.transaction_ended(self.id, self.number, *ending == TxnResult::Commit);
                ProducerState::Ready(producer)
            }
            (previous, Err(TxnError::Busy | TxnError::NotCommitted(_))) => {
                self.next_at = now + RETRY_MS / 5;
                previous.clone()
            }
            // The transaction timed out, or the producer's id and epoch are stale.
            (_, Err(_)) => ProducerState::Uninitialized,
            (previous, Ok(_)) => previous.clone(),
        };
    }

    fn batches(&self, producer: Producer) -> BTreeMap<i32, Bytes> {
        let batch = |partition: i32| {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            builder.set_attributes(Attributes::default().transactional());
            builder.set_producer(ProducerStamp {
                id: producer.id.get(),
                epoch: producer.epoch.get(),
                base_sequence: 0,
            });
            // Few keys, so that committed records are replaced and their markers expire.
            let key = (partition == KEYED_PARTITION).then(|| format!("key {}", self.number % 2));
            builder
                .append(
                    1,
                    key.as_deref().map(str::as_bytes),
                    Some(format!("{} {}", self.id, self.number).as_bytes()),
                    &[],
                )
                .expect("it fits");
            (partition, builder.finish().into())
        };
        self.partitions.iter().copied().map(batch).collect()
    }
}
