//! One coordinator: a state machine, the log that stores its records, and the requests that wait
//! for its replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use tokio::sync::{Notify, oneshot};

use crate::broker::error::Unavailable;
use crate::broker::runtime::lock::MutexExt as _;
use crate::types::Tick;

use super::{CoordinatorLog, CoordinatorRuntime, CoordinatorService, with_load_timeout};

/// The coordinator of one partition during one leader epoch.
pub struct Coordinator<S: CoordinatorService> {
    /// The partition that stores its records.
    pub log: CoordinatorLog,
    /// Unset while the log is loading, and `None` if loading failed.
    state: OnceLock<Option<Mutex<State<S>>>>,
    has_loaded: Notify,
    /// Set when the leader epoch ends, possibly before the log has loaded. A retired coordinator
    /// must not respond to any request.
    is_retired: AtomicBool,
}

/// A coordinator's state machine and its pending requests.
pub struct State<S: CoordinatorService> {
    /// The state machine.
    pub core: S::Core,
    pending: BTreeMap<u64, oneshot::Sender<S::Reply>>,
    last_ticket: u64,
}

impl<S: CoordinatorService> State<S> {
    /// Allocates an id for the next request.
    pub fn next_ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    /// Registers a request that has no reply yet, and returns the receiver of its reply.
    pub fn wait(&mut self, ticket: u64) -> oneshot::Receiver<S::Reply> {
        let (sender, receiver) = oneshot::channel();
        self.pending.insert(ticket, sender);
        receiver
    }

    /// Removes and returns the tickets of requests whose clients have stopped waiting.
    pub fn take_disconnected(&mut self) -> BTreeSet<u64> {
        self.pending
            .extract_if(.., |_, sender| sender.is_closed())
            .map(|(ticket, _)| ticket)
            .collect()
    }

    /// Completes a pending request.
    pub fn reply(&mut self, ticket: u64, reply: S::Reply) {
        if let Some(sender) = self.pending.remove(&ticket) {
            // The client may have disconnected.
            let _ = sender.send(reply);
        }
    }
}

impl<S: CoordinatorService> Coordinator<S> {
    /// Creates a coordinator and loads it in the background, once all records of earlier leaders
    /// are committed. See [`CoordinatorLog::wait_until_committed`].
    pub(super) fn begin(service: &Arc<S>, log: CoordinatorLog) -> Arc<Coordinator<S>> {
        let coordinator = Arc::new(Self {
            log,
            state: OnceLock::new(),
            has_loaded: Notify::new(),
            is_retired: AtomicBool::new(false),
        });

        // The task holds only a weak reference to the service, so it does not keep a stopped node
        // alive.
        let CoordinatorRuntime { tasks, clock, .. } = service.runtime();
        let clock = clock.clone();
        let service = Arc::downgrade(service);
        let loading = coordinator.clone();
        tasks.spawn(async move {
            let is_leader = loading.log.wait_until_committed(&clock).await;
            let Some(service) = service.upgrade() else { return };
            let reader = loading.clone();
            let reading = service.clone();
            let supervisor = service.runtime().tasks.supervisor();
            let load = move || reader.load(&reading, is_leader);
            let follow_up = supervisor.spawn_blocking("loading a coordinator", load).await;
            S::after_load(&loading, &service, follow_up.unwrap_or_default());
            if !is_leader {
                // The node was isolated. If that has already ended, this failed coordinator kept a
                // new one from starting, so start it now.
                service.coordinators().ensure_all(&service);
            }
        });
        coordinator
    }

    fn load(self: &Arc<Self>, service: &S, is_leader: bool) -> S::FollowUp {
        let loaded = if is_leader { service.load(&self.log) } else { None };
        let (core, follow_up) = loaded.unzip();
        let deadline = core.as_ref().and_then(S::next_deadline);
        if core.is_none() {
            service.coordinators().forget(self);
        }
        if self.log.has_transient_error.load(Ordering::SeqCst) {
            service.coordinators().load_later(service);
        }
        let state =
            core.map(|core| Mutex::new(State { core, pending: BTreeMap::new(), last_ticket: 0 }));
        let is_first = self.state.set(state).is_ok();
        assert!(is_first, "a coordinator loads once");
        // Only after `state` is set, because the timer task that this wakes must find the deadline.
        service.coordinators().schedule(deadline);
        self.has_loaded.notify_waiters();
        follow_up.unwrap_or_default()
    }

    /// Retires the coordinator and fails its pending requests, so that their clients look for the
    /// new one. A request that takes the lock later sees the flag, and one that took it earlier is
    /// among the pending ones.
    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::SeqCst);
        if let Some(Some(state)) = self.state.get() {
            state.locked().pending.clear();
        }
    }

    /// Fails the pending requests without retiring. The state machine later sees them as
    /// disconnected clients.
    pub(super) fn fail_pending(&self) {
        if let Ok(mut state) = self.lock() {
            for sender in state.pending.values_mut() {
                // Dropping the old sender fails its request. The new one has no receiver.
                let (closed, _) = oneshot::channel();
                *sender = closed;
            }
        }
    }

    /// Waits a limited time for the log to load.
    pub async fn loaded(&self) -> Result<(), Unavailable> {
        let notified = self.has_loaded.notified();
        if self.state.get().is_none() {
            with_load_timeout(notified).await?;
        }
        self.lock().map(drop)
    }

    /// Locks the state. Fails if the coordinator is loading, has failed to load or is retired. Call
    /// [`Coordinator::loaded`] first.
    pub fn lock(&self) -> Result<MutexGuard<'_, State<S>>, Unavailable> {
        let state = self
            .state
            .get()
            .ok_or(Unavailable::Loading)?
            .as_ref()
            .ok_or(Unavailable::Unreadable)?;
        let state = state.locked();
        if self.is_retired.load(Ordering::SeqCst) {
            Err(Unavailable::NotCoordinator)
        } else {
            Ok(state)
        }
    }

    /// Reads the state machine once it has loaded. Returns `None` if this node no longer leads the
    /// partition: as in Kafka, a client that lists all groups or transactions gets that part from
    /// the new leader.
    pub async fn read<R>(
        &self,
        read: impl FnOnce(&S::Core) -> R,
    ) -> Result<Option<R>, Unavailable> {
        let result = match self.loaded().await {
            Ok(()) => self.lock().map(|state| read(&state.core)),
            Err(error) => Err(error),
        };
        match result {
            Err(_) if !self.log.is_leader() => Ok(None),
            // This node leads the partition in a new epoch, whose coordinator is loading.
            Err(Unavailable::NotCoordinator) => Err(Unavailable::Loading),
            result => result.map(Some),
        }
    }

    /// Returns the state machine's earliest deadline.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.lock().ok().and_then(|state| S::next_deadline(&state.core))
    }
}
