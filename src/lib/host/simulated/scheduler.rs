//! Decides from the seed which task runs next.
//!
//! Every task is still a tokio task, so its handles work as usual. But its future gets a waker of
//! this module, which only marks it as ready. One ready task at a time is given the turn and woken
//! in tokio. The order of wake-ups, which `watch` channels randomize, therefore has no effect, and
//! tasks interleave in ways that otherwise need several threads.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::poll_fn;
use std::ops::{Deref, DerefMut};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::{CURRENT, Process, random_delay, trace, with_random};

/// After this many polls at one instant, a millisecond passes, as it would on a real CPU.
const POLLS_PER_MS: u32 = 1_000;
/// Tasks that use that much CPU for this many consecutive milliseconds are in a busy loop.
const BUSY_MS_MAX: u32 = 20;
/// On a starved machine, one in this many wake-ups is delayed.
const WAKEUPS_PER_DELAY: u32 = 8;

thread_local! {
    static SCHEDULER: RefCell<Scheduler> = RefCell::default();
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct TaskId(u64);

type Action = Box<dyn FnOnce()>;

#[derive(Default)]
struct Scheduler {
    last_id: u64,
    tasks: BTreeMap<TaskId, Task>,
    ready: BTreeSet<TaskId>,
    /// The task that has the turn.
    running: Option<TaskId>,
    /// Actions by their time, and then in the order of their creation.
    timers: BTreeMap<(Instant, u64), Action>,
    /// The waker of [`drive`].
    driver: Option<Waker>,
    /// The time of the last poll, and the number of polls at that time.
    polls: Option<(Instant, u32)>,
    busy_ms: u32,
    found_busy_loop: Arc<Notify>,
}

struct Task {
    process: Process,
    /// The waker of the tokio task, once that has been polled.
    waker: Option<Waker>,
    /// Whether the task waits for the CPU of a starved machine.
    is_delayed: bool,
}

impl Scheduler {
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn wake_driver(&self) {
        if let Some(driver) = &self.driver {
            driver.wake_by_ref();
        }
    }

    fn add_timer(&mut self, at: Instant, action: Action) {
        let is_first = self.timers.first_key_value().is_none_or(|((first, _), _)| at < *first);
        let id = self.next_id();
        self.timers.insert((at, id), action);
        if is_first {
            self.wake_driver();
        }
    }

    fn mark_ready(&mut self, id: TaskId) {
        if !self.tasks.contains_key(&id) {
            return;
        }
        self.ready.insert(id);
        if self.running.is_none() {
            self.wake_driver();
        }
    }

    fn may_run(&self, id: TaskId) -> bool {
        let task = &self.tasks[&id];
        let machine = task.process.machine.state();
        task.waker.is_some() && !task.is_delayed && !machine.is_paused && !machine.has_lost_power
    }

    /// Gives the turn to a random ready task, unless one has it.
    fn dispatch(&mut self) {
        while self.running.is_none() && !self.is_cpu_used_up() {
            let candidates: Vec<TaskId> =
                self.ready.iter().copied().filter(|id| self.may_run(*id)).collect();
            let Some(id) = with_random(|random| random.choice(candidates)) else { return };
            if self.delay_if_starved(id) {
                continue;
            }

            self.ready.remove(&id);
            self.running = Some(id);
            self.count_poll();
            if let Some(waker) = &self.tasks[&id].waker {
                waker.wake_by_ref();
            }
        }
    }

    /// Returns whether the task has to wait.
    fn delay_if_starved(&mut self, id: TaskId) -> bool {
        let delay_max = self.tasks[&id].process.machine.state().scheduling_delay_max;
        if delay_max.is_zero() || with_random(|random| random.u32(..WAKEUPS_PER_DELAY)) != 0 {
            return false;
        }
        self.set_delayed(id, true);
        let release =
            move || SCHEDULER.with_borrow_mut(|scheduler| scheduler.set_delayed(id, false));
        self.add_timer(Instant::now() + random_delay(delay_max), Box::new(release));
        true
    }

    fn set_delayed(&mut self, id: TaskId, is_delayed: bool) {
        if let Some(task) = self.tasks.get_mut(&id) {
            task.is_delayed = is_delayed;
        }
    }

    fn is_cpu_used_up(&self) -> bool {
        self.polls == Some((Instant::now(), POLLS_PER_MS))
    }

    fn count_poll(&mut self) {
        let now = Instant::now();
        let count = match self.polls {
            Some((at, count)) if at == now => count + 1,
            Some((_, POLLS_PER_MS)) => 1,
            Some(_) | None => {
                self.busy_ms = 0;
                1
            }
        };
        self.polls = Some((now, count));
        if count == POLLS_PER_MS {
            self.busy_ms += 1;

            let found = Arc::clone(&self.found_busy_loop);
            let is_loop = self.busy_ms >= BUSY_MS_MAX;
            let resume = move || {
                if is_loop {
                    found.notify_one();
                }
            };
            self.add_timer(now + Duration::from_millis(1), Box::new(resume));
        }
    }

    fn end_turn(&mut self, id: TaskId) {
        if self.running == Some(id) {
            self.running = None;
            self.dispatch();
        }
    }

    fn take_due_timer(&mut self) -> Option<Action> {
        let first = self.timers.first_entry()?;
        if first.key().0 > Instant::now() {
            return None;
        }
        Some(first.remove())
    }
}

/// Runs the timers, and gives the turn to a task when none has it.
pub(super) async fn drive() -> Infallible {
    let mut sleep = pin!(tokio::time::sleep(Duration::ZERO));
    poll_fn(|context| {
        loop {
            while let Some(action) = SCHEDULER.with_borrow_mut(Scheduler::take_due_timer) {
                action();
            }
            let next = SCHEDULER.with_borrow_mut(|scheduler| {
                scheduler.driver.get_or_insert_with(|| context.waker().clone());
                scheduler.dispatch();
                scheduler.timers.first_key_value().map(|((at, _), _)| *at)
            });

            let Some(next) = next else { return Poll::Pending };
            if sleep.deadline() != next {
                sleep.as_mut().reset(next);
            }
            if sleep.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
        }
    })
    .await
}

/// Waits until the tasks are in a busy loop.
pub async fn busy_loop() {
    let found = SCHEDULER.with_borrow(|scheduler| Arc::clone(&scheduler.found_busy_loop));
    found.notified().await;
}

/// Runs `action` at the time `at`, outside any process.
pub(super) fn run_at(at: Instant, action: impl FnOnce() + 'static) {
    SCHEDULER.with_borrow_mut(|scheduler| scheduler.add_timer(at, Box::new(action)));
}

/// Makes the scheduler look for a task that can run.
pub(super) fn wake_driver() {
    SCHEDULER.with_borrow(Scheduler::wake_driver);
}

/// Wakes the tasks of a process that was killed, so that they drop their futures.
pub(super) fn wake_all(process: Process) {
    SCHEDULER.with_borrow(|scheduler| {
        let tasks = scheduler.tasks.values().filter(|task| task.process == process);
        for waker in tasks.filter_map(|task| task.waker.as_ref()) {
            waker.wake_by_ref();
        }
    });
}

pub(super) fn has_tasks(process: Process) -> bool {
    SCHEDULER.with_borrow(|scheduler| scheduler.tasks.values().any(|task| task.process == process))
}

impl Wake for TaskId {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        SCHEDULER.with_borrow_mut(|scheduler| scheduler.mark_ready(**self));
    }
}

/// Makes a task part of the calling process, if that is simulated.
pub fn scheduled<T: 'static>(future: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    let Some(process) = CURRENT.get() else { return future };
    let id = SCHEDULER.with_borrow_mut(|scheduler| {
        let id = TaskId(scheduler.next_id());
        scheduler.tasks.insert(id, Task { process, waker: None, is_delayed: false });
        id
    });
    Box::pin(Scheduled { id, process, waker: Waker::from(Arc::new(id)), future: Some(future) })
}

/// A future that is polled only when it has the turn.
struct Scheduled<T> {
    id: TaskId,
    process: Process,
    waker: Waker,
    /// `None` once the process is killed.
    future: Option<BoxFuture<'static, T>>,
}

impl<T> Scheduled<T> {
    fn remove(&mut self) {
        let caller = CURRENT.replace(Some(self.process));
        self.future = None;
        CURRENT.set(caller);
        SCHEDULER.with_borrow_mut(|scheduler| {
            scheduler.tasks.remove(&self.id);
            scheduler.ready.remove(&self.id);
            scheduler.end_turn(self.id);
        });
    }

    /// Returns whether the task has the turn. The first call marks it as ready.
    fn check_in(&self, tokio_waker: &Waker) -> bool {
        SCHEDULER.with_borrow_mut(|scheduler| {
            let task = scheduler.tasks.get_mut(&self.id).expect("a live task is registered");
            if task.waker.is_none() {
                task.waker = Some(tokio_waker.clone());
                scheduler.mark_ready(self.id);
            }
            scheduler.running == Some(self.id)
        })
    }
}

impl<T> Future for Scheduled<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let task = self.get_mut();
        if !task.process.is_alive() {
            task.remove();
            return Poll::Pending;
        }
        if !task.check_in(context.waker()) {
            return Poll::Pending;
        }

        CURRENT.set(Some(task.process));
        trace(task.id);
        let future = task.future.as_mut().expect("the process is alive");
        let polled = future.as_mut().poll(&mut Context::from_waker(&task.waker));
        // A task that is complete ends its turn when it is dropped.
        if polled.is_pending() {
            SCHEDULER.with_borrow_mut(|scheduler| scheduler.end_turn(task.id));
        }
        polled
    }
}

impl<T> Drop for Scheduled<T> {
    fn drop(&mut self) {
        self.remove();
    }
}

/// A `tokio::task::JoinSet` whose tasks are [`scheduled`].
#[derive(Debug, Default)]
pub struct JoinSet<T>(tokio::task::JoinSet<T>);

impl<T: Send + 'static> JoinSet<T> {
    pub fn new() -> JoinSet<T> {
        JoinSet(tokio::task::JoinSet::new())
    }

    pub fn spawn(&mut self, task: impl Future<Output = T> + Send + 'static) -> AbortHandle {
        self.0.spawn(scheduled(Box::pin(task)))
    }

    pub async fn join_all(self) -> Vec<T> {
        self.0.join_all().await
    }
}

impl<T> Deref for JoinSet<T> {
    type Target = tokio::task::JoinSet<T>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T> DerefMut for JoinSet<T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
