//! How many of the process's descriptors and mappings are held for long. A process without a descriptor takes no client and begins no segment; one
//! without a mapping gets no memory and no thread, and ends. Owns from when on logs are to be sparing; must never refuse them one.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

/// Linux's own `vm.max_map_count`.
const MAPPINGS_MAX_DEFAULT: u64 = 65_530;

/// Open files of logs, and clients' sockets. The last quarter is for what is opened for a moment.
pub static DESCRIPTORS: Scarce = Scarce::new(|| getrlimit(Resource::Nofile).current.map_or(u64::MAX, |most| most / 4 * 3));

/// Windows and mapped indexes.
pub static MAPPINGS: Scarce = Scarce::new(|| {
    let set = std::fs::read_to_string("/proc/sys/vm/max_map_count").ok().and_then(|text| text.trim().parse().ok());
    set.unwrap_or(MAPPINGS_MAX_DEFAULT) / 2
});

/// Something of which the system gives a process so many, and no more.
#[derive(Debug)]
pub struct Scarce {
    held_count: AtomicU64,
    were_short: AtomicBool,
    /// Asked for when it is first needed: by then a node has raised its limits.
    share: LazyLock<u64>,
}

/// One of them, counted until this is dropped.
#[derive(Debug)]
pub struct Held(&'static Scarce);

impl Scarce {
    /// None is held yet; `share` says how many may be.
    pub const fn new(share: fn() -> u64) -> Scarce {
        Scarce { held_count: AtomicU64::new(0), were_short: AtomicBool::new(false), share: LazyLock::new(share) }
    }

    /// Whether all of the share is held: what a log can do without is then to be given back at once, or not taken.
    pub fn are_short(&self) -> bool {
        let are_short = *self.share <= self.held_count.load(Ordering::Relaxed);
        if are_short {
            self.were_short.store(true, Ordering::Relaxed);
        }
        are_short
    }

    /// Whether a twelfth more than the share is held, which only what is needed for the moment comes to.
    pub fn are_very_short(&self) -> bool {
        self.share.saturating_add(*self.share / 12) <= self.held_count.load(Ordering::Relaxed)
    }

    /// Whether anybody has found them so since the process began.
    pub fn were_short(&self) -> bool {
        self.were_short.load(Ordering::Relaxed)
    }

    /// Counts one more.
    pub fn hold(&'static self) -> Held {
        self.held_count.fetch_add(1, Ordering::Relaxed);
        Held(self)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.0.held_count.fetch_sub(1, Ordering::Relaxed);
    }
}
