//! Runs a transaction coordinator's state machine: feeds it events, appends the records that it
//! produces, and starts sending markers.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use tokio::sync::oneshot;

use crate::broker::coordinator::txn::layout::{decode, encode};
use crate::broker::coordinator::txn::restore::after_restore;
use crate::broker::coordinator::txn::{
    AppendFailure, AppendId, Effect, Event, Record, Reply, Ticket, Transactions, TxnMarkers,
    TxnRequest,
};
use crate::broker::drivers::coordinators::{
    AppendStatus, CommitError, Coordinator, CoordinatorLog, CoordinatorRuntime, CoordinatorService,
    Coordinators, State, encode_batch,
};
use crate::broker::error::Unavailable;
use crate::broker::storage::TRANSACTIONS_TOPIC;
use crate::broker::storage::partition::Written;
use crate::broker::telemetry::incidents::Incident;
use crate::types::{Clock as _, Tick, TransactionalId};

use super::{TxnService, now, send_markers, txn_config};

/// A request that has been submitted to the state machine.
pub(super) enum Submitted {
    /// The reply was available immediately.
    Done(Reply),
    /// A later step will send the reply.
    Pending(oneshot::Receiver<Reply>),
}

impl Submitted {
    /// Waits for the reply.
    pub(super) async fn reply(self) -> Result<Reply, Unavailable> {
        match self {
            Submitted::Done(reply) => Ok(reply),
            // Retiring a coordinator drops the senders. The clients then look for the new
            // coordinator.
            Submitted::Pending(receiver) => receiver.await.map_err(|_| Unavailable::NotCoordinator),
        }
    }
}

impl CoordinatorService for TxnService {
    const TOPIC: &'static str = TRANSACTIONS_TOPIC;
    type Core = Transactions;
    type Reply = Reply;
    /// The prepared transactions whose markers may not have been written.
    type FollowUp = Vec<TxnMarkers>;

    fn runtime(&self) -> &CoordinatorRuntime {
        &self.runtime
    }

    fn coordinators(&self) -> &Coordinators<TxnService> {
        &self.transactions.coordinators
    }

    fn load(&self, log: &CoordinatorLog) -> Option<(Transactions, Vec<TxnMarkers>)> {
        let mut transactions =
            Transactions::new(Arc::new(txn_config(&self.runtime.metadata.config())));
        let restore_epoch = self.runtime.metadata.image().annotations().restore_epoch;
        log.replay(&self.runtime, |batch, key, value| {
            let is_restored = (0..restore_epoch.get()).contains(&batch.leader_epoch);
            let Some((id, txn)) = decode(key, value)? else { return Ok(None) };
            let txn = if is_restored { txn.and_then(after_restore) } else { txn };
            transactions.replay((id, txn));
            Ok(Some(()))
        })?;
        let mut effects = Vec::new();
        transactions.replayed(&mut effects);
        let marking = effects.into_iter().map(|effect| match effect {
            Effect::WriteMarkers(marking) => marking,
            Effect::Append(..) | Effect::Reply(..) | Effect::TimedOut(..) => {
                unreachable!("a replay only resumes markers")
            }
        });
        Some((transactions, marking.collect()))
    }

    fn after_load(
        coordinator: &Arc<Coordinator<TxnService>>,
        service: &Arc<TxnService>,
        prepared: Vec<TxnMarkers>,
    ) {
        coordinator.start_markers(service, prepared);
    }

    fn next_deadline(core: &Transactions) -> Option<Tick> {
        core.next_deadline()
    }
}

impl Coordinator<TxnService> {
    /// Submits a request. The coordinator must have loaded.
    pub(super) fn submit(
        self: &Arc<Self>,
        service: &Arc<TxnService>,
        id: TransactionalId,
        request: TxnRequest,
    ) -> Result<Submitted, Unavailable> {
        let (submitted, marking) = {
            let mut state = self.lock()?;
            let ticket = state.next_ticket();
            let (reply, marking) = self.run_steps(
                service,
                &mut state,
                Event::Request(ticket, id, request),
                Some(ticket),
            );
            let submitted = match reply {
                Some(reply) => Submitted::Done(reply),
                None => Submitted::Pending(state.wait(ticket)),
            };
            (submitted, marking)
        };
        self.start_markers(service, marking);
        Ok(submitted)
    }

    /// Applies an event that has no reply.
    pub(super) fn drive(self: &Arc<Self>, service: &Arc<TxnService>, event: Event) {
        let marking = match self.lock() {
            Ok(mut state) => self.run_steps(service, &mut state, event, None).1,
            Err(_) => Vec::new(),
        };
        self.start_markers(service, marking);
    }

    /// Starts sending the markers of these transactions. Call it without the lock.
    ///
    /// The work is polled once inline. If all partitions are local and commit immediately, as on a
    /// single node, no task is spawned.
    fn start_markers(self: &Arc<Self>, service: &Arc<TxnService>, marking: Vec<TxnMarkers>) {
        for marking in marking {
            let mut work: Pin<Box<dyn Future<Output = ()> + Send>> =
                Box::pin(send_markers::write(self.clone(), Arc::downgrade(service), marking));
            if work.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
                service.runtime.tasks.spawn(work);
            }
        }
    }

    /// Applies an event and all events that follow from it immediately. Returns the reply to
    /// `request`, if there is one already, and the transactions that need markers.
    fn run_steps(
        self: &Arc<Self>,
        service: &Arc<TxnService>,
        state: &mut State<TxnService>,
        event: Event,
        request: Option<Ticket>,
    ) -> (Option<Reply>, Vec<TxnMarkers>) {
        let mut events = VecDeque::from([event]);
        let mut effects = Vec::new();
        let mut own_reply = None;
        let mut marking = Vec::new();
        while let Some(event) = events.pop_front() {
            state.core.step(now(service), event, &mut effects);
            for effect in effects.drain(..) {
                match effect {
                    Effect::Append(append, records) => {
                        let outcome = self.append(service, append, &records);
                        events.extend(outcome);
                    }
                    Effect::Reply(ticket, reply) if Some(ticket) == request => {
                        own_reply = Some(reply)
                    }
                    Effect::Reply(ticket, reply) => state.reply(ticket, reply),
                    Effect::WriteMarkers(one) => marking.push(one),
                    Effect::TimedOut(id, timeout_ms) => service
                        .runtime
                        .partitions
                        .notices()
                        .log_incident(&Incident::TransactionTimedOut { id, timeout_ms }),
                }
            }
        }
        service.coordinators().schedule(state.core.next_deadline());
        (own_reply, marking)
    }

    /// Appends records under the coordinator's lock, which keeps them in step order. Returns the
    /// outcome if it is known immediately.
    fn append(
        self: &Arc<Self>,
        service: &Arc<TxnService>,
        append: AppendId,
        records: &[Record],
    ) -> Option<Event> {
        let Some(batch) =
            encode_batch(records.iter().map(encode), service.runtime.clock.wall(), None)
        else {
            return Some(Event::Rejected(append, AppendFailure::TooLarge));
        };
        match self.log.append(&service.runtime, &batch) {
            Ok(AppendStatus::Committed) => Some(Event::Committed(append)),
            Ok(AppendStatus::Pending(written)) => {
                service.runtime.tasks.spawn(self.clone().finish(service.clone(), append, written));
                None
            }
            Err(error) => Some(Event::Rejected(append, failure((&error).into()))),
        }
    }

    async fn finish(self: Arc<Self>, service: Arc<TxnService>, append: AppendId, written: Written) {
        let on_late = |why| self.drive(&service, Event::Late(append, failure(why)));
        let is_committed = self.log.wait_for_outcome(&service.runtime, written, on_late).await;
        let event = if is_committed {
            Event::Committed(append)
        } else {
            Event::Rejected(append, AppendFailure::NotLeader)
        };
        self.drive(&service, event);
    }
}

fn failure(why: CommitError) -> AppendFailure {
    match why {
        CommitError::NotLeader => AppendFailure::NotLeader,
        CommitError::NotReplicated => AppendFailure::NotReplicated,
        CommitError::Storage => AppendFailure::Storage,
    }
}
