//! Monotonic time for deadlines, and wall-clock time for stored timestamps.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::host::{self, Instant};

/// Monotonic time in milliseconds since the broker started. State machines take it as an argument.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tick(u64);

impl Tick {
    /// Creates a tick from milliseconds since the start.
    pub const fn from_ms(ms: u64) -> Tick {
        Tick(ms)
    }

    /// Returns the milliseconds since the start.
    pub const fn as_ms(self) -> u64 {
        self.0
    }

    /// Returns the tick `ms` milliseconds later, saturating on overflow.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Tick {
        Tick(self.0.saturating_add(ms))
    }

    /// Returns the tick `duration` later, rounded down and saturating on overflow.
    #[must_use]
    pub(crate) fn plus(self, duration: Duration) -> Tick {
        self.plus_ms(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }

    /// Returns the milliseconds since `earlier`, or 0 if that is in the future.
    pub const fn ms_since(self, earlier: Tick) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Milliseconds since the Unix epoch, as in record timestamps. The wire's −1 for "no timestamp" is
/// not a value of this type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WallMs(pub i64);

impl From<SystemTime> for WallMs {
    fn from(time: SystemTime) -> WallMs {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        WallMs(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }
}

/// A broker's source of time: the system clock or a simulated one.
pub trait Clock: Send + Sync {
    /// Returns the monotonic time, for deadlines.
    fn tick(&self) -> Tick;
    /// Returns the wall-clock time, for record timestamps and retention.
    fn wall(&self) -> WallMs;
}

/// The operating system's clock. On a node of a cluster, its wall-clock time is the one that a
/// majority of the nodes agrees on.
#[derive(Clone)]
pub struct SystemClock {
    started: Instant,
    wall: Option<Arc<dyn Fn() -> WallMs + Send + Sync + RefUnwindSafe>>,
}

impl SystemClock {
    /// Creates a clock that takes its wall-clock time from `wall`.
    pub(crate) fn with_wall(
        wall: impl Fn() -> WallMs + Send + Sync + RefUnwindSafe + 'static,
    ) -> SystemClock {
        SystemClock { started: Instant::now(), wall: Some(Arc::new(wall)) }
    }
}

impl fmt::Debug for SystemClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SystemClock").field("started", &self.started).finish_non_exhaustive()
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        SystemClock { started: Instant::now(), wall: None }
    }
}

impl Clock for SystemClock {
    fn tick(&self) -> Tick {
        Tick(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn wall(&self) -> WallMs {
        match &self.wall {
            Some(wall) => wall(),
            None => host::system_time().into(),
        }
    }
}
