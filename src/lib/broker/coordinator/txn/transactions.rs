//! The transaction coordinator's entry point. Dispatches events, queues requests per transactional
//! id, and applies committed records.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::add::{add, verify};
use super::decision::Decision;
use super::end::{end, end_and_bump, fence};
use super::error::{AppendFailure, TxnError};
use super::event::{
    AppendId, Effect, Event, Now, Record, Ticket, TxnCoordinatorConfig, TxnMarkers, TxnRequest,
    TxnResponse,
};
use super::init::init;
use super::state::{Producer, Protocol, Txn, TxnResult, TxnState};
use super::timers::{Timer, Timers};
use crate::types::{Tick, TransactionalId, WallMs, limits};

/// The transactional ids of one coordinator, which serves one partition of `__transaction_state`.
///
/// For each change, [`Transactions::step`] requests an append, and holds the reply until
/// [`Event::Committed`] arrives. An id has at most one record in flight. Other requests for it
/// wait, and fail with [`TxnError::Busy`] if that takes too long.
#[derive(Debug)]
pub struct Transactions {
    config: Arc<TxnCoordinatorConfig>,
    ids: BTreeMap<TransactionalId, TxnEntry>,
    timers: Timers,
    /// The in-flight appends, oldest first.
    appends: VecDeque<InFlightAppend>,
    last_append: u64,
}

/// The state and the waiting requests of one transactional id.
#[derive(Debug, Default)]
struct TxnEntry {
    /// The committed state. `None` until the first record is committed.
    txn: Option<Txn>,
    has_record_in_flight: bool,
    waiting: Vec<WaitingRequest>,
}

#[derive(Debug)]
struct WaitingRequest {
    ticket: Ticket,
    deadline: Tick,
    request: TxnRequest,
}

#[derive(Debug)]
struct InFlightAppend {
    append: AppendId,
    records: Vec<Record>,
    reply: Option<(Ticket, TxnResponse)>,
    /// A log event to emit once the records are committed.
    notice: Option<Effect>,
}

impl Transactions {
    /// Returns a coordinator without transactional ids.
    pub fn new(config: Arc<TxnCoordinatorConfig>) -> Transactions {
        Transactions {
            config,
            ids: BTreeMap::new(),
            timers: Timers::default(),
            appends: VecDeque::new(),
            last_append: 0,
        }
    }

    /// Replays one record. Records must be replayed in log order before the first step.
    pub fn replay(&mut self, (id, txn): Record) {
        match txn {
            Some(txn) => self.ids.entry(id).or_default().txn = Some(txn),
            None => {
                self.ids.remove(&id);
            }
        }
    }

    /// Finishes the replay, and requests the markers of all prepared transactions.
    pub fn replayed(&mut self, out: &mut Vec<Effect>) {
        for (id, entry) in &self.ids {
            if let Some(markers) = entry.txn.as_ref().and_then(|txn| markers_for(id, txn)) {
                out.push(Effect::WriteMarkers(markers));
            }
        }
    }

    /// Handles one event, and appends its effects to `out`.
    pub fn step(&mut self, now: Now, event: Event, out: &mut Vec<Effect>) {
        match event {
            Event::Request(ticket, id, request) => {
                let deadline = now.tick.plus_ms(self.config.pending_timeout_ms);
                self.handle_request(now, &id, WaitingRequest { ticket, deadline, request }, out);
            }
            Event::MarkersWritten(id, producer) => self.complete(now, &id, Some(producer), out),
            Event::TimePassed => self.fire_timers(now, out),
            Event::AbortOverdue => self.abort_timed_out(now, out),
            Event::ForgetUnused => self.remove_expired(now, out),
            Event::Committed(append) => {
                while self.appends.front().is_some_and(|oldest| oldest.append <= append) {
                    let done = self.appends.pop_front().expect("there is an oldest");
                    self.on_committed(now, done, out);
                }
            }
            Event::Late(append, cause) => {
                let late = self.appends.iter_mut().find(|in_flight| in_flight.append == append);
                if let Some(late) = late
                    && let Some((ticket, _)) = late.reply.take()
                {
                    out.push(Effect::Reply(ticket, Err(TxnError::NotCommitted(cause))));
                }
            }
            Event::Rejected(append, cause) => {
                if let Some(at) =
                    self.appends.iter().position(|in_flight| in_flight.append == append)
                {
                    let failed = self.appends.remove(at).expect("its place was just found");
                    self.on_rejected(now, failed, cause, out);
                }
            }
        }
    }

    /// Returns when the caller must send [`Event::TimePassed`]. Sending it earlier is harmless.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.timers.next()
    }

    /// Returns the committed state of a transactional id.
    pub fn describe(&self, id: &str) -> Option<&Txn> {
        self.ids.get(id)?.txn.as_ref()
    }

    /// Whether the id's PrepareCommit record is in flight. Its transaction is then no longer open,
    /// but not yet certain to commit.
    pub fn is_undecided(&self, id: &str) -> bool {
        let decides = |(of, txn): &Record| {
            **of == *id
                && txn
                    .as_ref()
                    .is_some_and(|txn| txn.state == TxnState::Prepared(TxnResult::Commit))
        };
        self.ids.get(id).is_some_and(|entry| entry.has_record_in_flight)
            && self.appends.iter().flat_map(|in_flight| &in_flight.records).any(decides)
    }

    /// Lists all transactional ids in order.
    pub fn list(&self) -> impl Iterator<Item = (&TransactionalId, &Txn)> {
        self.ids.iter().filter_map(|(id, entry)| Some((id, entry.txn.as_ref()?)))
    }

    fn handle_request(
        &mut self,
        now: Now,
        id: &TransactionalId,
        pending: WaitingRequest,
        out: &mut Vec<Effect>,
    ) {
        let entry = self.ids.get_mut(id);
        let decision = match &entry {
            Some(entry) if entry.has_record_in_flight => Decision::Wait,
            Some(TxnEntry { txn, .. }) => {
                decide(txn.as_ref(), id, &pending.request, &self.config, now.wall)
            }
            None => decide(None, id, &pending.request, &self.config, now.wall),
        };

        match decision {
            Decision::Reply(reply) => out.push(Effect::Reply(pending.ticket, reply)),
            Decision::Change(txn, response) => {
                self.append(vec![(id.clone(), Some(txn))], Some((pending.ticket, response)), out)
            }
            Decision::ChangeAndRetry(txn) => {
                self.wait(id, pending);
                self.append(vec![(id.clone(), Some(txn))], None, out);
            }
            Decision::Wait if now.tick < pending.deadline => self.wait(id, pending),
            Decision::Wait => out.push(Effect::Reply(pending.ticket, Err(TxnError::Busy))),
        }
    }

    fn wait(&mut self, id: &TransactionalId, pending: WaitingRequest) {
        self.timers.arm(id, Timer::RequestTimeout(pending.ticket), pending.deadline);
        self.ids.entry(id.clone()).or_default().waiting.push(pending);
    }

    /// Appends records, at most one per id. None of the ids may have a record in flight.
    fn append(
        &mut self,
        records: Vec<Record>,
        reply: Option<(Ticket, TxnResponse)>,
        out: &mut Vec<Effect>,
    ) {
        self.last_append += 1;
        let append = AppendId(self.last_append);
        for (id, _) in &records {
            let entry = self.ids.entry(id.clone()).or_default();
            assert!(!entry.has_record_in_flight, "an id changes by one record at a time");
            entry.has_record_in_flight = true;
        }
        self.appends.push_back(InFlightAppend {
            append,
            records: records.clone(),
            reply,
            notice: None,
        });
        out.push(Effect::Append(append, records));
    }

    fn on_committed(&mut self, now: Now, done: InFlightAppend, out: &mut Vec<Effect>) {
        if let Some((ticket, response)) = done.reply {
            out.push(Effect::Reply(ticket, Ok(response)));
        }
        out.extend(done.notice);
        for (id, txn) in done.records {
            let entry = self.ids.get_mut(&id).expect("an id that changes stays");
            entry.has_record_in_flight = false;
            entry.txn = txn;
            match entry.txn.as_ref().and_then(|txn| markers_for(&id, txn)) {
                Some(markers) => out.push(Effect::WriteMarkers(markers)),
                None => self.resume_waiting(now, &id, out),
            }
        }
    }

    fn on_rejected(
        &mut self,
        now: Now,
        failed: InFlightAppend,
        cause: AppendFailure,
        out: &mut Vec<Effect>,
    ) {
        if let Some((ticket, _)) = failed.reply {
            out.push(Effect::Reply(ticket, Err(TxnError::NotCommitted(cause))));
        }
        for (id, _) in failed.records {
            let entry = self.ids.get_mut(&id).expect("an id that changes stays");
            entry.has_record_in_flight = false;
            if entry.txn.as_ref().is_some_and(|txn| matches!(txn.state, TxnState::Prepared(_))) {
                // All markers are written, and only the Complete record is missing.
                self.timers.arm(&id, Timer::RetryComplete, now.tick.plus_ms(self.config.retry_ms));
            } else {
                self.fail_waiting(&id, cause, out);
            }
        }
    }

    /// Fails the waiting requests after a failed append, instead of immediately attempting another
    /// append for each.
    fn fail_waiting(&mut self, id: &TransactionalId, cause: AppendFailure, out: &mut Vec<Effect>) {
        for waiting in self.take_waiting(id) {
            out.push(Effect::Reply(waiting.ticket, Err(TxnError::NotCommitted(cause))));
        }
    }

    /// Decides the waiting requests again, in arrival order.
    fn resume_waiting(&mut self, now: Now, id: &TransactionalId, out: &mut Vec<Effect>) {
        for waiting in self.take_waiting(id) {
            self.handle_request(now, id, waiting, out);
        }
    }

    /// Takes the waiting requests of an id and cancels their timers. Removes the id if it has no
    /// state.
    fn take_waiting(&mut self, id: &TransactionalId) -> Vec<WaitingRequest> {
        let Some(entry) = self.ids.get_mut(id) else { return Vec::new() };
        let waiting = std::mem::take(&mut entry.waiting);
        if entry.txn.is_none() && !entry.has_record_in_flight {
            self.ids.remove(id);
        }
        for WaitingRequest { ticket, deadline, .. } in &waiting {
            self.timers.disarm(id, Timer::RequestTimeout(*ticket), *deadline);
        }
        waiting
    }

    /// Completes a transaction whose markers are all written. `marked` is the producer in the
    /// markers, or `None` for a retry.
    fn complete(
        &mut self,
        now: Now,
        id: &TransactionalId,
        marked: Option<Producer>,
        out: &mut Vec<Effect>,
    ) {
        let Some(entry) = self.ids.get_mut(id).filter(|entry| !entry.has_record_in_flight) else {
            return;
        };
        let Some(txn) = &entry.txn else { return };
        let TxnState::Prepared(result) = txn.state else { return };
        if marked.is_some_and(|marked| marked != txn.producer) {
            return;
        }
        let complete = txn.completed(result, now.wall);
        // The first record of the next transaction implies the Complete record, and saves its sync.
        if let Some(WaitingRequest { request: add @ TxnRequest::Add { .. }, .. }) =
            entry.waiting.first()
            && let Decision::Change(next, response) =
                decide(Some(&complete), id, add, &self.config, now.wall)
        {
            let WaitingRequest { ticket, deadline, .. } = entry.waiting.remove(0);
            self.timers.disarm(id, Timer::RequestTimeout(ticket), deadline);
            self.append(vec![(id.clone(), Some(next))], Some((ticket, response)), out);
        } else {
            self.append(vec![(id.clone(), Some(complete))], None, out);
        }
    }

    fn fire_timers(&mut self, now: Now, out: &mut Vec<Effect>) {
        while let Some((id, timer)) = self.timers.pop(now.tick) {
            match timer {
                Timer::RetryComplete => self.complete(now, &id, None, out),
                Timer::RequestTimeout(ticket) => {
                    let entry = self
                        .ids
                        .get_mut(&id)
                        .expect("an id with waiting requests is never removed");
                    entry.waiting.retain(|waiting| waiting.ticket != ticket);
                    out.push(Effect::Reply(ticket, Err(TxnError::Busy)));
                }
            }
        }
    }

    /// Returns the ids that have no record in flight and match `filter`.
    fn idle_ids(&self, filter: impl Fn(&Txn) -> bool) -> Vec<(TransactionalId, &Txn)> {
        let idle_ids = self.ids.iter().filter(|(_, entry)| !entry.has_record_in_flight);
        let picked = idle_ids.filter_map(|(id, entry)| {
            Some((id.clone(), entry.txn.as_ref().filter(|txn| filter(txn))?))
        });
        picked.collect()
    }

    fn abort_timed_out(&mut self, now: Now, out: &mut Vec<Effect>) {
        let overdue = self.idle_ids(|txn| txn.is_timed_out(now.wall));
        let aborts: Vec<_> = overdue
            .into_iter()
            .map(|(id, txn)| (id, txn.timeout_ms, fence(txn, now.wall)))
            .collect();
        for (id, timeout_ms, abort) in aborts {
            self.append(vec![(id.clone(), Some(abort))], None, out);
            // Log the timeout only after the commit. An isolated coordinator keeps retrying the
            // abort, while another may commit the transaction.
            if let Some(in_flight) = self.appends.back_mut() {
                in_flight.notice = Some(Effect::TimedOut(id, timeout_ms));
            }
        }
    }

    fn remove_expired(&mut self, now: Now, out: &mut Vec<Effect>) {
        let unused = self.idle_ids(|txn| txn.is_expired(now.wall, self.config.id_expiration_ms));
        let tombstones: Vec<Record> = unused.into_iter().map(|(id, _)| (id, None)).collect();
        for part in tombstones.chunks(limits::TOMBSTONES_PER_APPEND_MAX) {
            self.append(part.to_vec(), None, out);
        }
    }
}

/// Decides a request without changing any state.
fn decide(
    txn: Option<&Txn>,
    id: &str,
    request: &TxnRequest,
    config: &TxnCoordinatorConfig,
    now: WallMs,
) -> Decision {
    if id.is_empty() {
        return TxnError::EmptyId.into();
    }
    match (request, txn) {
        (TxnRequest::Init(request), _)
            if request.timeout_ms <= 0 || request.timeout_ms > config.timeout_ms_max =>
        {
            TxnError::InvalidTimeout.into()
        }
        (TxnRequest::Init(request), txn) => init(txn, request, now),
        (TxnRequest::Add { .. } | TxnRequest::Verify { .. } | TxnRequest::End { .. }, None) => {
            TxnError::NotItsProducer.into()
        }
        (TxnRequest::Add { producer, partitions, protocol }, Some(txn)) => {
            add(txn, *producer, partitions, *protocol, now)
        }
        (TxnRequest::Verify { producer, partitions }, Some(txn)) => {
            verify(txn, *producer, partitions)
        }
        (TxnRequest::End { producer, ending: result, protocol, fresh: new_id }, Some(txn)) => {
            match protocol {
                Protocol::V1 => end(txn, *producer, *result, now),
                Protocol::V2 => end_and_bump(txn, *producer, *result, *new_id, now),
            }
        }
    }
}

/// Returns the markers to write, or `None` unless the transaction is prepared.
fn markers_for(id: &TransactionalId, txn: &Txn) -> Option<TxnMarkers> {
    let result = match txn.state {
        TxnState::Prepared(result) => result,
        TxnState::Empty | TxnState::Ongoing | TxnState::Complete(_) => return None,
    };
    Some(TxnMarkers {
        id: id.clone(),
        producer: txn.producer,
        ending: result,
        protocol: txn.protocol,
        partitions: txn.partitions.clone(),
    })
}
