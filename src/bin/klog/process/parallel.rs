//! Spreads work over the cores, and keeps the order of its results.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;

/// One thread takes all results, and cannot keep up with more threads than this.
const THREADS_MAX: usize = 8;
/// The usual size of the main thread's stack. A deep jq expression must not fail only because
/// another thread runs it.
const STACK_BYTES: usize = 8 << 20;

/// Returns how many threads are worth using, including the calling one.
pub fn threads_count() -> usize {
    static COUNT: LazyLock<usize> = LazyLock::new(|| {
        thread::available_parallelism().map_or(1, |count| count.get().min(THREADS_MAX))
    });
    *COUNT
}

/// Runs `work` on each item, and calls `take` with the results in the order of the items until it
/// returns `Break`.
///
/// Each of the `states` belongs to one thread. The first is for the calling thread, which works
/// whenever the next result is not ready. If the system allows no more threads, it does all the
/// work.
///
/// At most `ahead_per_thread` results per thread wait to be taken. More take more memory, but
/// bridge longer pauses of one thread.
pub fn in_order<S: Send, I: Send, T: Send, B>(
    states: &mut [S],
    items: Vec<I>,
    ahead_per_thread: usize,
    work: &(dyn Fn(&mut S, I) -> T + Sync),
    take: &mut dyn FnMut(T) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let ahead_max = states.len() * ahead_per_thread;
    let (own, others) = states.split_first_mut().expect("the calling thread has a state");
    let queue = JobQueue::<(I, mpsc::Sender<T>)>::new();
    thread::scope(|scope| {
        // The other threads end when this is dropped, even by a panic.
        let _closer = CloseOnDrop(&queue);
        for state in others.iter_mut().take(items.len().saturating_sub(1)) {
            let _ = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || {
                while let Some((item, result)) = queue.pop() {
                    let _ = result.send(work(state, item));
                }
            });
        }

        let mut submitted = items.into_iter().map(|item| {
            let (sender, result) = mpsc::channel();
            queue.push((item, sender));
            result
        });
        let mut pending: VecDeque<_> = submitted.by_ref().take(ahead_max).collect();
        while let Some(next) = pending.pop_front() {
            let result = loop {
                if let Ok(result) = next.try_recv() {
                    break result;
                }
                match queue.try_pop() {
                    Some((item, result)) => {
                        let _ = result.send(work(own, item));
                    }
                    None => break next.recv().expect("the other threads do not panic"),
                }
            };

            if let ControlFlow::Break(value) = take(result) {
                return ControlFlow::Break(value);
            }
            pending.extend(submitted.next());
        }
        ControlFlow::Continue(())
    })
}

/// The jobs that no thread has started. A waiting thread does not hold the lock, so the calling
/// thread can always take a job, and never sleeps while one is queued.
struct JobQueue<J> {
    /// `None` once the queue is closed.
    jobs: Mutex<Option<VecDeque<J>>>,
    changed: Condvar,
}

impl<J> JobQueue<J> {
    fn new() -> JobQueue<J> {
        JobQueue { jobs: Mutex::new(Some(VecDeque::new())), changed: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, Option<VecDeque<J>>> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, job: J) {
        if let Some(jobs) = self.lock().as_mut() {
            jobs.push_back(job);
        }
        self.changed.notify_one();
    }

    fn try_pop(&self) -> Option<J> {
        self.lock().as_mut()?.pop_front()
    }

    /// Waits for a job. Returns `None` once the queue is closed.
    fn pop(&self) -> Option<J> {
        let is_empty =
            |jobs: &mut Option<VecDeque<J>>| jobs.as_ref().is_some_and(VecDeque::is_empty);
        let jobs = self.changed.wait_while(self.lock(), is_empty);
        jobs.unwrap_or_else(PoisonError::into_inner).as_mut()?.pop_front()
    }
}

/// Closes a queue, and discards its jobs.
struct CloseOnDrop<'a, J>(&'a JobQueue<J>);

impl<J> Drop for CloseOnDrop<'_, J> {
    fn drop(&mut self) {
        *self.0.lock() = None;
        self.0.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn results_are_taken_in_order_and_few_items_run_ahead() {
        for threads_count in [1, 2, 5] {
            let started = AtomicUsize::new(0);
            let mut taken = Vec::new();
            let work = |(): &mut (), item: usize| {
                started.fetch_add(1, Ordering::Relaxed);
                item
            };
            let flow = in_order(
                &mut vec![(); threads_count],
                (0..1000).collect(),
                2,
                &work,
                &mut |item| {
                    assert!(started.load(Ordering::Relaxed) <= item + threads_count * 2);
                    taken.push(item);
                    if item == 900 {
                        ControlFlow::Break("stopped")
                    } else {
                        ControlFlow::Continue(())
                    }
                },
            );
            assert_eq!((flow, taken), (ControlFlow::Break("stopped"), (0..=900).collect()));
        }
    }

    #[test]
    fn items_run_at_the_same_time() {
        let barrier = Barrier::new(2);
        let mut leaders_count = 0;
        let _ = in_order(
            &mut [(); 3],
            vec![(); 2],
            1,
            &|(), ()| barrier.wait().is_leader(),
            &mut |is_leader| {
                leaders_count += usize::from(is_leader);
                ControlFlow::<()>::Continue(())
            },
        );
        assert_eq!(leaders_count, 1);
    }
}
