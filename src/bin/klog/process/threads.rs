//! Finds out whether the system gives the threads that a verb cannot do without. A runtime that lacks one of its workers panics, or waits for ever.

use std::io;
use std::sync::{PoisonError, RwLock};
use std::thread;

use crate::exit::Failure;

/// Fails unless `count` more threads can run at the same time. They have ended when it returns.
pub fn check(count: usize) -> anyhow::Result<()> {
    let gate = RwLock::new(());
    let started = thread::scope(|scope| {
        let closed = gate.write().unwrap_or_else(PoisonError::into_inner);
        let waiting: io::Result<Vec<_>> = (0..count).map(|_| thread::Builder::new().spawn_scoped(scope, || drop(gate.read()))).collect();
        drop(closed);
        // A scope waits for the work of its threads, and not until the system has them back.
        waiting.map(|all| all.into_iter().for_each(|one| drop(one.join())))
    });
    started.map_err(|error| {
        let failure = Failure::failed("no_threads", format!("cannot start {count} threads: {error}"));
        failure.hint("raise 'ulimit -u', 'ulimit -v' or the container's process limit").into()
    })
}
