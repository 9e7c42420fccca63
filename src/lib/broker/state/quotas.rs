//! The quota ledger of a node. If no quota is configured, a request only reads one flag.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::access::{Ledger, Windows};
use crate::broker::runtime::lock::MutexExt as _;
use crate::controller::Access;
use crate::types::Tick;

/// What clients used on this node, and what they may use.
pub struct Quotas {
    in_force: AtomicBool,
    state: Mutex<State>,
}

pub(crate) struct State {
    pub ledger: Ledger,
    access: Arc<Access>,
}

impl Quotas {
    /// Nobody has any yet.
    pub fn new(windows: Windows) -> Quotas {
        let state = State { ledger: Ledger::new(windows), access: Arc::default() };
        Quotas { in_force: AtomicBool::new(false), state: Mutex::new(state) }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.locked()
    }

    /// Takes over what a new image says.
    pub fn follow(&self, access: &Arc<Access>) {
        let mut state = self.state();
        if !Arc::ptr_eq(&state.access, access) {
            state.access = Arc::clone(access);
            state.ledger.set(access.quotas.clone());
            self.in_force.store(!access.quotas.is_empty(), Ordering::Relaxed);
        }
    }

    /// Whether anybody has a quota.
    pub fn in_force(&self) -> bool {
        self.in_force.load(Ordering::Relaxed)
    }

    /// For how long it is too early for a connection from there.
    pub fn connect(&self, now: Tick, from: IpAddr) -> Duration {
        if !self.in_force() {
            return Duration::ZERO;
        }
        Duration::from_millis(self.state().ledger.connect(now, from))
    }

    /// Notes connections that were taken, and gives for how long the next has to wait at that rate.
    pub fn taken(&self, now: Tick, per_second: u32, connections: u32) -> Duration {
        Duration::from_millis(self.state().ledger.taken(now, per_second.into(), connections.into()))
    }
}
