//! The quota ledger of a node. If no quota is configured, a request only reads one flag.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use crate::broker::runtime::lock::MutexExt as _;
use crate::security::{self, QuotaTracker, Windows};
use crate::types::Tick;

/// The client quotas and their usage on this node.
pub struct Quotas {
    in_force: AtomicBool,
    ledger: Mutex<QuotaTracker>,
}

impl Quotas {
    /// Creates a ledger without quotas.
    pub fn new(windows: Windows) -> Quotas {
        Quotas { in_force: AtomicBool::new(false), ledger: Mutex::new(QuotaTracker::new(windows)) }
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, QuotaTracker> {
        self.ledger.locked()
    }

    /// Applies the quotas of a new metadata image.
    pub fn follow(&self, quotas: &security::Quotas) {
        self.ledger().set(quotas.clone());
        self.in_force.store(!quotas.is_empty(), Ordering::Relaxed);
    }

    /// Returns whether any quota is configured.
    pub fn in_force(&self) -> bool {
        self.in_force.load(Ordering::Relaxed)
    }

    /// Charges a new connection to its IP address's quota, and returns the throttle time.
    pub fn connect(&self, now: Tick, from: IpAddr) -> Duration {
        if !self.in_force() {
            return Duration::ZERO;
        }
        Duration::from_millis(self.ledger().connect(now, from))
    }

    /// Charges accepted connections to the broker-wide rate limit, and returns how long to wait
    /// before the next accept.
    pub fn taken(&self, now: Tick, per_second: u32, connections: u32) -> Duration {
        Duration::from_millis(self.ledger().taken(now, per_second.into(), connections.into()))
    }
}
