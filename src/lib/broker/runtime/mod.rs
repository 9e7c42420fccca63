//! Tasks, threads, clocks and locks, and what happens when one of them panics. Knows nothing about
//! Kafka.

pub mod lock;
pub mod peer_clocks;
pub mod pool;
pub mod supervisor;
pub mod tasks;
pub mod waker;

use std::time::Duration;

/// A task that has run this long without waiting yields its worker thread. Yielding more often
/// makes Tokio hand sockets between threads, which costs about an eighth more CPU.
pub const SHARE_THREAD_AFTER: Duration = Duration::from_millis(20);
