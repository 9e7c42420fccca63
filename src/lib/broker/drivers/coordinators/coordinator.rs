//! One coordinator: a core, the log that holds its records, and who waits for replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use tokio::sync::{Notify, oneshot};

use crate::broker::error::Unavailable;
use crate::broker::runtime::lock::MutexExt as _;
use crate::types::Tick;

use super::{CoordinatorRuntime, CoordinatorService, OwnLog, patiently};

/// A coordinator over one leadership of its partition.
pub struct Coordinator<S: CoordinatorService> {
    /// Where its records are.
    pub log: OwnLog,
    /// Empty while the log is being read, `None` if it could not be.
    state: OnceLock<Option<Mutex<State<S>>>>,
    has_loaded: Notify,
    /// Another node leads the partition by now, or this one anew: nobody is to be told anything from here. It may come to that before the log
    /// is read.
    is_retired: AtomicBool,
}

/// What a coordinator knows, and who waits for it.
pub struct State<S: CoordinatorService> {
    /// The rules, and all that they know.
    pub core: S::Core,
    waiting: BTreeMap<u64, oneshot::Sender<S::Reply>>,
    last_ticket: u64,
}

impl<S: CoordinatorService> State<S> {
    /// A name for the next request.
    pub fn ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    /// The reply to a request that was not answered at once.
    pub fn wait(&mut self, ticket: u64) -> oneshot::Receiver<S::Reply> {
        let (sender, receiver) = oneshot::channel();
        self.waiting.insert(ticket, sender);
        receiver
    }

    /// The requests whose replies nobody waits for any more. They are forgotten.
    pub fn take_hung_up(&mut self) -> BTreeSet<u64> {
        self.waiting.extract_if(.., |_, sender| sender.is_closed()).map(|(ticket, _)| ticket).collect()
    }

    /// Gives whoever waits its reply.
    pub fn reply(&mut self, ticket: u64, reply: S::Reply) {
        // Whoever hung up has nothing to be told.
        let _ = self.waiting.remove(&ticket).map(|sender| sender.send(reply));
    }
}

impl<S: CoordinatorService> Coordinator<S> {
    /// Begins to read the log, once everything that was written under earlier leaders is committed: what one of them acknowledged is among that,
    /// though this node may not know it yet, and what is not must not be shown before it is.
    pub(super) fn begin(service: &Arc<S>, log: OwnLog) -> Arc<Coordinator<S>> {
        let coordinator = Arc::new(Self { log, state: OnceLock::new(), has_loaded: Notify::new(), is_retired: AtomicBool::new(false) });
        // A node that is gone meanwhile is not held by this.
        let CoordinatorRuntime { tasks, clock, .. } = service.runtime();
        let (clock, service, made) = (clock.clone(), Arc::downgrade(service), coordinator.clone());
        tasks.spawn(async move {
            let leads = made.log.settle(&clock).await;
            let Some(service) = service.upgrade() else { return };
            let (reader, reading) = (made.clone(), service.clone());
            let rest =
                service.runtime().tasks.supervisor().spawn_blocking("loading a coordinator", move || reader.load(&reading, leads)).await;
            S::go_on(&made, &service, rest.unwrap_or_default());
            if !leads {
                // The node was cut off and may be back already: then this one stood in the way of the next.
                service.coordinators().here(&service);
            }
        });
        coordinator
    }

    fn load(self: &Arc<Self>, service: &S, leads: bool) -> S::Rest {
        let (core, rest) = leads.then(|| service.load(&self.log)).flatten().unzip();
        let deadline = core.as_ref().and_then(S::next_deadline);
        if core.is_none() {
            service.coordinators().forget(self);
        }
        if self.log.has_failed_for_now.load(Ordering::SeqCst) {
            service.coordinators().load_later(service);
        }
        let state = core.map(|core| Mutex::new(State { core, waiting: BTreeMap::new(), last_ticket: 0 }));
        assert!(self.state.set(state).is_ok(), "a coordinator loads once");
        // Not before: who is woken for a deadline has to find it.
        service.coordinators().show(deadline);
        self.has_loaded.notify_waiters();
        rest.unwrap_or_default()
    }

    /// Ends it: who waits looks for the next one. Whoever takes the lock after this finds it ended, and whoever had it before is among those
    /// who wait.
    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::SeqCst);
        if let Some(Some(state)) = self.state.get() {
            state.locked().waiting.clear();
        }
    }

    /// Has who waits look for another coordinator, though this one may go on later. To it they have hung up.
    pub(super) fn send_away(&self) {
        if let Ok(mut state) = self.lock() {
            state.waiting.values_mut().for_each(|sender| (*sender, _) = oneshot::channel());
        }
    }

    /// Waits until the log is read.
    pub async fn loaded(&self) -> Result<(), Unavailable> {
        let notified = self.has_loaded.notified();
        if self.state.get().is_none() {
            patiently(notified).await?;
        }
        self.lock().map(drop)
    }

    /// What it knows, while it is the partition's coordinator; to be asked for after [`Coordinator::loaded`].
    pub fn lock(&self) -> Result<MutexGuard<'_, State<S>>, Unavailable> {
        let state = self.state.get().ok_or(Unavailable::Loading)?.as_ref().ok_or(Unavailable::Unreadable)?;
        let state = state.locked();
        if self.is_retired.load(Ordering::SeqCst) { Err(Unavailable::NotCoordinator) } else { Ok(state) }
    }

    /// Looks at what it knows, once the log is read. `None` if the partition is not led here any more: as in Kafka, who lists all that a node
    /// coordinates hears of this part from the next leader.
    pub async fn read<R>(&self, read: impl FnOnce(&S::Core) -> R) -> Result<Option<R>, Unavailable> {
        match self.loaded().await.and_then(|()| Ok(read(&self.lock()?.core))) {
            Err(_) if !self.log.is_led_here() => Ok(None),
            // It is led here anew, and its next coordinator reads it.
            Err(Unavailable::NotCoordinator) => Err(Unavailable::Loading),
            looked => looked.map(Some),
        }
    }

    /// The core's earliest deadline.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.lock().ok().and_then(|state| S::next_deadline(&state.core))
    }
}
