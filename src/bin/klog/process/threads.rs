//! Checks that the system allows enough threads. A Tokio runtime that cannot start a worker panics
//! or hangs.

use std::io;
use std::sync::{PoisonError, RwLock};
use std::thread;

use crate::error::{Code, Failure};

/// Fails unless `count` more threads can run at the same time. The test threads have exited when it
/// returns.
pub fn check(count: usize) -> anyhow::Result<()> {
    let gate = RwLock::new(());
    let started = thread::scope(|scope| {
        let closed = gate.write().unwrap_or_else(PoisonError::into_inner);
        let waiting: io::Result<Vec<_>> = (0..count)
            .map(|_| thread::Builder::new().spawn_scoped(scope, || drop(gate.read())))
            .collect();
        drop(closed);
        // Join explicitly: a scope waits only for the closures to return, not for the system to
        // release the threads.
        for handle in waiting? {
            let _ = handle.join();
        }
        io::Result::Ok(())
    });
    started.map_err(|error| {
        let failure =
            Failure::failed(Code::NoThreads, format!("cannot start {count} threads: {error}"));
        failure.hint("raise 'ulimit -u', 'ulimit -v' or the container's process limit").into()
    })
}
