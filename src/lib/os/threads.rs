//! Runs blocking work on several threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Maps the items on up to `threads_max` threads, including the caller's, and returns the results in
/// order. An error keeps further items from starting.
pub(crate) fn map_in_threads<T: Sync, R: Send, E: Send>(
    items: &[T],
    threads_max: usize,
    map: &(dyn Fn(&T) -> Result<R, E> + Sync),
) -> Result<Vec<R>, E> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut results = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(index) else { return results };
            let result = map(item);
            if result.is_err() {
                next.store(items.len(), Ordering::Relaxed);
            }
            results.push((index, result));
        }
    };
    let mut results = thread::scope(|scope| {
        let mut threads = Vec::new();
        for _ in 1..threads_max.min(items.len()) {
            // The others do the work of a thread that cannot be started.
            threads.extend(thread::Builder::new().spawn_scoped(scope, work).ok());
        }
        let mut results = work();
        for thread in threads {
            results.extend(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
