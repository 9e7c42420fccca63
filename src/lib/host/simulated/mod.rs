//! Simulated machines, with their processes, clocks, disks and network, on one thread.
//!
//! [`run`] starts a thread with a tokio runtime whose clock is paused, so time passes only while
//! all tasks wait. The state of a simulation is in that thread's local variables. Other unit tests
//! are therefore not affected, and get real sockets, threads and clocks.

pub(super) mod disk;
mod machine;
pub mod network;
pub mod probes;
mod scheduler;
pub mod socket;

use std::cell::{Cell, RefCell};
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::Duration;

use tokio::time::Instant;

pub use machine::{Machine, MachineState, Process};
pub use scheduler::{JoinSet, busy_loop, scheduled};

/// A node's futures are large in a debug build.
const STACK_BYTES: usize = 64 << 20;

thread_local! {
    /// The process whose task runs. `None` on a thread without a simulation.
    static CURRENT: Cell<Option<Process>> = const { Cell::new(None) };
    static STARTED: Cell<Option<Instant>> = const { Cell::new(None) };
    static RANDOM: RefCell<fastrand::Rng> = const { RefCell::new(fastrand::Rng::with_seed(0)) };
    static TRACE: RefCell<DefaultHasher> = RefCell::new(DefaultHasher::new());
}

/// Runs the future that `main` creates as a process on `Machine::OBSERVER`, and then ends all
/// other processes. Returns the payload if it panics.
pub fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    seed: u64,
    main: impl FnOnce() -> F + Send,
) -> std::thread::Result<T> {
    let simulate = move || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().expect("needs no I/O");
        runtime.block_on(async {
            RANDOM.set(fastrand::Rng::with_seed(seed));
            STARTED.set(Some(Instant::now()));
            CURRENT.set(Some(Machine::OBSERVER.process()));
            network::start();
            let main = crate::host::spawn(main());
            tokio::select! {
                biased;
                output = main => output.map_err(tokio::task::JoinError::into_panic),
                never = scheduler::drive() => match never {},
            }
        })
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        thread.spawn_scoped(scope, simulate).expect("a thread can start").join()?
    })
}

/// Returns whether this thread runs a simulation.
pub fn is_running() -> bool {
    CURRENT.get().is_some()
}

/// Returns the machine of the calling task, if it is simulated.
pub fn current_machine() -> Option<Machine> {
    CURRENT.get().map(|process| process.machine)
}

fn current_process() -> Process {
    CURRENT.get().expect("the caller has checked that a simulation runs")
}

/// Returns the simulated time since the start.
pub fn elapsed() -> Duration {
    STARTED.get().map(|started| started.elapsed()).unwrap_or_default()
}

/// Calls `draw` with the seeded generator.
pub fn with_random<T>(draw: impl FnOnce(&mut fastrand::Rng) -> T) -> T {
    RANDOM.with_borrow_mut(draw)
}

/// Returns a whole number of milliseconds up to `longest`. Short ones are far more frequent.
pub fn random_delay(longest: Duration) -> Duration {
    let fraction = with_random(fastrand::Rng::f64).powi(3);
    Duration::from_millis((longest.as_secs_f64() * 1000.0 * fraction).round() as u64)
}

/// Returns the branch that `select!` polls first, modulo the number of its branches.
pub fn first_branch() -> u32 {
    // Every number of branches up to eight divides this.
    const RANGE: std::ops::Range<u32> = 0..840;
    if is_running() { with_random(|random| random.u32(RANGE)) } else { fastrand::u32(RANGE) }
}

/// Returns a hash of everything so far: each poll of a task and each write to a socket, with its
/// time.
pub fn trace_hash() -> u64 {
    TRACE.with_borrow(DefaultHasher::finish)
}

fn trace(event: impl Hash + Debug) {
    tracing::trace!("{event:?}");
    let event = (elapsed(), event);
    TRACE.with_borrow_mut(|trace| event.hash(trace));
}
