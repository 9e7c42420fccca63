//! The state that the tasks of one run share.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::client::{Client, ClientConfig};
use crate::host::simulated::{self, Machine};
use crate::sim::report::{Invariant, Violation};

use super::containment::Disturbances;
use super::nodes::Nodes;
use super::plan::Plan;

/// The number of the first machine that is not a node.
const FIRST_CLIENT_MACHINE: u8 = 10;
/// A call that takes no longer has needed only one attempt.
const PROMPT_RESPONSE_MAX: Duration = Duration::from_millis(15);
/// The pause before a failed step of a client is repeated.
pub const RETRY_BACKOFF: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    Start,
    Faults,
    /// All faults end. The clients work on.
    Recovery,
    /// The cluster has recovered. The clients finish, and check their histories.
    End,
}

pub struct World {
    pub plan: Plan,
    pub dir: PathBuf,
    pub nodes: Nodes,
    pub disturbances: Disturbances,
    /// Held while the voters change, and while all nodes are backed up.
    pub changing_voters: tokio::sync::Mutex<()>,
    phase: watch::Sender<Phase>,
    violation: watch::Sender<Option<Violation>>,
    may_have_lost_data: AtomicBool,
    blackouts_count: AtomicU32,
    clients_count: AtomicU8,
}

impl World {
    pub fn new(plan: Plan, dir: PathBuf) -> World {
        World {
            nodes: Nodes::new(&plan),
            plan,
            dir,
            disturbances: Disturbances::default(),
            changing_voters: tokio::sync::Mutex::default(),
            phase: watch::Sender::new(Phase::Start),
            violation: watch::Sender::new(None),
            may_have_lost_data: AtomicBool::new(false),
            blackouts_count: AtomicU32::new(0),
            clients_count: AtomicU8::new(0),
        }
    }

    pub fn enter(&self, phase: Phase) {
        tracing::info!("phase {phase:?}");
        self.phase.send_replace(phase);
    }

    pub fn has_reached(&self, phase: Phase) -> bool {
        *self.phase.borrow() >= phase
    }

    pub async fn reached(&self, phase: Phase) {
        let _ = self.phase.subscribe().wait_for(|current| *current >= phase).await;
    }

    /// Waits for `duration`, or until the faults end.
    pub async fn sleep_during_faults(&self, duration: Duration) {
        let _ = timeout(duration, self.reached(Phase::Recovery)).await;
    }

    /// Ends the run. Only the first violation is kept.
    pub fn violate(&self, invariant: Invariant, details: impl Display) {
        if self.violation.borrow().is_some() {
            return;
        }
        let details = format!("at {:.3} s, {details}", simulated::elapsed().as_secs_f64());
        tracing::error!("violation: {details}");
        self.violation.send_replace(Some(Violation { invariant, details }));
    }

    /// Like [`World::violate`], for an invariant that holds only while no data may be lost.
    pub fn violate_data(&self, invariant: Invariant, details: impl Display) {
        if !self.may_have_lost_data() {
            self.violate(invariant, details);
        }
    }

    pub async fn violated(&self) {
        let _ = self.violation.subscribe().wait_for(Option::is_some).await;
    }

    pub fn take_violation(&self) -> Option<Violation> {
        self.violation.send_replace(None)
    }

    /// Records a step that the manual says can lose data. The cluster must still recover, and its
    /// replicas must still agree.
    pub fn allow_data_loss(&self, reason: &str) {
        tracing::info!("data may be lost from now on: {reason}");
        self.may_have_lost_data.store(true, Ordering::Relaxed);
    }

    pub fn may_have_lost_data(&self) -> bool {
        self.may_have_lost_data.load(Ordering::Relaxed)
    }

    /// Records that all nodes are down at once. No leader of before can serve after that.
    pub fn count_blackout(&self) {
        self.blackouts_count.fetch_add(1, Ordering::Relaxed);
    }

    pub fn blackouts_count(&self) -> u32 {
        self.blackouts_count.load(Ordering::Relaxed)
    }

    /// Returns whether a client's call that began at `started`, and has just ended, may have left
    /// an abandoned request in the network or in a node's socket.
    pub fn may_have_sent_twice(&self, started: Instant) -> bool {
        let elapsed = started.elapsed();
        let mut machines = self.plan.nodes().into_iter().chain(simulated::current_machine());
        elapsed > PROMPT_RESPONSE_MAX
            && machines.any(|machine| self.disturbances.worst(machine, elapsed).is_some())
    }

    pub fn new_client_machine(&self) -> Machine {
        Machine(FIRST_CLIENT_MACHINE + self.clients_count.fetch_add(1, Ordering::Relaxed))
    }

    pub fn client_machines(&self) -> Vec<Machine> {
        let count = self.clients_count.load(Ordering::Relaxed);
        (0..count).map(|index| Machine(FIRST_CLIENT_MACHINE + index)).collect()
    }

    pub async fn connect(&self) -> Client {
        connect(self.plan.client_config()).await
    }
}

/// Connects a client, however long that takes.
pub async fn connect(config: ClientConfig) -> Client {
    retry("connect", || Client::connect(config.clone())).await
}

/// Repeats `attempt` until it succeeds. The phases of a run have deadlines.
pub async fn retry<T, E: Display, F: Future<Output = Result<T, E>>>(
    action: &str,
    mut attempt: impl FnMut() -> F,
) -> T {
    loop {
        match attempt().await {
            Ok(output) => return output,
            Err(error) => tracing::info!("cannot {action}: {error}"),
        }
        sleep(RETRY_BACKOFF).await;
    }
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}
