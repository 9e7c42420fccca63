//! Counts the long-lived file descriptors and memory mappings of the process, so that logs can
//! release theirs before they run out.
//!
//! Without a free descriptor the broker cannot accept a client or roll a segment. Without a free
//! mapping it cannot allocate memory, and aborts. The budgets are advisory and never deny a
//! request.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use super::sys;
use crate::host;

/// The Linux default of `vm.max_map_count`.
const MAPPINGS_MAX_DEFAULT: u64 = 65_530;

/// The budget for segment files and accepted sockets. A quarter of the limit is left for short-lived
/// descriptors.
pub static DESCRIPTORS: ResourceBudget =
    ResourceBudget::new(|| sys::descriptor_limit().map_or(u64::MAX, |most| most / 4 * 3));

/// The budget for append windows and mapped indexes, which is half of `vm.max_map_count`.
pub static MAPPINGS: ResourceBudget =
    ResourceBudget::new(|| sys::mappings_max().unwrap_or(MAPPINGS_MAX_DEFAULT) / 2);

static CLIENT_SOCKETS_COUNT: AtomicUsize = AtomicUsize::new(0);

/// A budget for a resource that the system limits per process.
#[derive(Debug)]
pub struct ResourceBudget {
    held_count: AtomicU64,
    were_short: AtomicBool,
    /// Computed on first use, which is after the broker has raised its limits.
    share: LazyLock<u64>,
}

/// One unit of a [`ResourceBudget`], which is counted until this is dropped.
#[derive(Debug)]
pub struct BudgetGuard(&'static ResourceBudget);

impl ResourceBudget {
    /// Creates an unused budget. `share` computes its size.
    pub const fn new(share: fn() -> u64) -> ResourceBudget {
        ResourceBudget {
            held_count: AtomicU64::new(0),
            were_short: AtomicBool::new(false),
            share: LazyLock::new(share),
        }
    }

    /// Returns whether the budget is used up. Logs then close idle files and mappings, and open
    /// only those that they need immediately.
    pub fn are_short(&self) -> bool {
        let are_short =
            !host::is_simulated() && self.held_count.load(Ordering::Relaxed) >= *self.share;
        if are_short {
            self.were_short.store(true, Ordering::Relaxed);
        }
        are_short
    }

    /// Returns whether the budget is exceeded by a twelfth, which only units that are in active use
    /// can cause.
    pub fn are_very_short(&self) -> bool {
        !host::is_simulated()
            && self.held_count.load(Ordering::Relaxed)
                >= self.share.saturating_add(*self.share / 12)
    }

    /// Returns whether [`ResourceBudget::are_short`] has ever returned `true`.
    pub fn were_short(&self) -> bool {
        !host::is_simulated() && self.were_short.load(Ordering::Relaxed)
    }

    /// Counts one more unit in use.
    pub fn hold(&'static self) -> BudgetGuard {
        self.held_count.fetch_add(1, Ordering::Relaxed);
        BudgetGuard(self)
    }
}

impl Drop for BudgetGuard {
    fn drop(&mut self) {
        self.0.held_count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A connection that a client may keep open, on a Kafka listener or an HTTP server. It is counted
/// until this is dropped.
///
/// All such connections of the process share one limit, so that a log can always open a new
/// segment.
#[derive(Debug)]
pub struct ClientSocket(());

impl ClientSocket {
    /// Counts one more connection.
    pub fn hold() -> ClientSocket {
        CLIENT_SOCKETS_COUNT.fetch_add(1, Ordering::Relaxed);
        ClientSocket(())
    }

    /// Returns the limit, which is three quarters of the process's descriptors.
    pub fn count_max() -> usize {
        let descriptors = sys::descriptor_limit().unwrap_or(u64::MAX);
        usize::try_from(descriptors / 4 * 3).unwrap_or(usize::MAX)
    }

    /// Returns how many connections the process has.
    pub fn count() -> usize {
        if host::is_simulated() { 0 } else { CLIENT_SOCKETS_COUNT.load(Ordering::Relaxed) }
    }
}

impl Drop for ClientSocket {
    fn drop(&mut self) {
        CLIENT_SOCKETS_COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}
