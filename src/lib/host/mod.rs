//! Everything that makes two runs of a broker or client differ: clocks, random numbers, the order
//! of tasks, threads, sockets, and the speed, free space and syncs of the disk.
//!
//! In a normal build, each item is that of tokio or of the standard library. In unit tests, each
//! first checks whether its thread runs a simulation, and then takes the outcome from the seed.
//! `tests/quick/tidy/host.rs` keeps the broker and the client from going around this module.

mod clock;
pub mod disk;
pub mod net;
pub mod random;
#[cfg(test)]
pub mod simulated;
mod task;
pub mod thread;

pub use clock::{Instant, system_time, to_deadline, to_instant};
pub(crate) use task::select;
pub use task::{JoinSet, cores_count, has_spare_worker, long_computation, spawn, spawn_blocking};

/// Returns whether the caller is simulated. It then has all memory and descriptors that it wants,
/// and all files are in the page cache, whatever the real machine has.
#[inline]
pub fn is_simulated() -> bool {
    #[cfg(test)]
    return simulated::is_running();
    #[cfg(not(test))]
    return false;
}

/// A hash map. In unit tests, its order is the same in every run.
#[cfg(test)]
pub type HashMap<K, V> =
    std::collections::HashMap<K, V, std::hash::BuildHasherDefault<std::hash::DefaultHasher>>;
#[cfg(not(test))]
pub use std::collections::HashMap;

/// A hash map whose clones share their unchanged nodes. A fast hash makes up for its deeper lookups.
pub type PersistentHashMap<K, V> =
    imbl::GenericHashMap<K, V, FastHashState, imbl::shared_ptr::DefaultSharedPtr>;

/// In unit tests, the hashes are the same in every run.
#[cfg(test)]
type FastHashState = foldhash::fast::FixedState;
#[cfg(not(test))]
type FastHashState = foldhash::fast::RandomState;
