//! Owns klog's child processes: reaps them, stops them with klog, and has them killed if klog dies.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString};
use std::fs::File;
use std::io::{self, PipeWriter, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use klog::internal::os::sys;
use nix::sys::signal::{SigSet, Signal, kill, killpg, raise};
use nix::unistd::{Pid, getpgid, getpgrp};
use rustix::process::{WaitOptions, waitpid};
use tokio::sync::oneshot;

use super::invocation::{self, Invocation};
use super::process_tree::{ProcessTree, StoppedTrees, mark_variable};
use super::shell::{self, Streams};
use crate::process::signals;

/// The script of the guard. It reads lines of `SLOT [-GROUP]`, and kills the last process group of
/// each slot when its input ends, which means that klog has died. It ignores the signals that a
/// service manager sends to all processes.
const GUARD: &str = r#"trap '' HUP INT TERM; last=0
while read -r slot group; do eval "g$slot=$group"; last=$((slot > last ? slot : last)); done
while [ $last -ge 0 ]; do eval "kill -s KILL -- \$g$last"; last=$((last - 1)); done"#;
/// How long PID 1 leaves a zombie to the code that may have started it.
const OWNER_WAIT: Duration = Duration::from_secs(1);

pub struct Children {
    /// The variables that every child inherits.
    environment: Vec<CString>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The children that are not reaped yet, and who waits for their status.
    unreaped: BTreeMap<Pid, Option<oneshot::Sender<ExitStatus>>>,
    /// The running commands, in the guard's slots.
    slots: Vec<Option<ProcessTree>>,
    guard: Option<Guard>,
    /// Set from Ctrl-Z until [`Children::resume`].
    suspension: Option<Suspension>,
    stopped: Vec<StoppedTrees>,
    /// The length of all suspensions that have ended.
    suspended_total: Duration,
}

struct Guard {
    pid: Pid,
    input: PipeWriter,
}

/// A time in which the commands are stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspension {
    pub since: Instant,
    /// When klog itself was last continued.
    continued: Instant,
}

impl Children {
    /// Call it before any other thread starts, because all must block SIGCHLD and SIGTSTP.
    pub fn start() -> io::Result<Arc<Children>> {
        // macOS discards a signal that is ignored by default, even if it is blocked.
        signal_hook::flag::register(nix::libc::SIGCHLD, Arc::default())?;
        let handled = Signal::SIGCHLD | Signal::SIGTSTP;
        handled.thread_block()?;
        let environment = invocation::inherited_variables();
        let children = Arc::new(Children { environment, state: Mutex::default() });

        let mut orphan_reaper = None;
        if std::process::id() == 1 {
            let own = Arc::clone(&children);
            orphan_reaper = Some(thread::Builder::new().spawn(move || own.reap_orphans())?);
        }
        let own = Arc::clone(&children);
        thread::Builder::new().spawn(move || {
            signals::block_in_this_thread();
            loop {
                match handled.wait() {
                    Ok(Signal::SIGTSTP) => own.suspend(),
                    Ok(_) | Err(_) => own.state().reap(),
                }
                if let Some(reaper) = &orphan_reaper {
                    reaper.thread().unpark();
                }
            }
        })?;
        Ok(children)
    }

    /// Starts a command. Its input must be written afterwards, when the guard knows of it.
    pub fn spawn_command(
        &self,
        script: &str,
        invocation: &Invocation,
        streams: Streams<'_>,
    ) -> io::Result<(ProcessTree, oneshot::Receiver<ExitStatus>)> {
        let mark = fastrand::u64(..);
        let mark_variable = mark_variable(mark);
        let all = self.environment.iter().chain(&invocation.variables).chain([&mark_variable]);
        let variables: Vec<&CStr> = all.map(CString::as_c_str).collect();

        // The lock keeps the child from being reaped, or missed by Ctrl-Z, before it is listed.
        let mut state = self.state();
        if state.guard.is_none() {
            state.start_guard()?;
        }
        let tree = ProcessTree { leader: shell::spawn(script, &variables, streams)?, mark };
        let (sender, exit) = oneshot::channel();
        state.unreaped.insert(tree.leader, Some(sender));
        let slot = state.slots.iter().position(Option::is_none).unwrap_or(state.slots.len());
        state.set_slot(slot, Some(tree));
        if state.suspension.is_some() {
            state.stopped.push(StoppedTrees::stop(&[tree]));
        }
        Ok((tree, exit))
    }

    /// Starts a script that may outlive klog.
    pub fn spawn_detached(&self, script: &str, streams: Streams<'_>) -> io::Result<()> {
        let variables: Vec<&CStr> = self.environment.iter().map(CString::as_c_str).collect();
        let mut state = self.state();
        let pid = shell::spawn(script, &variables, streams)?;
        state.unreaped.insert(pid, None);
        Ok(())
    }

    /// Kills a command with all its processes. Returns false if it has already ended.
    pub fn kill(&self, tree: ProcessTree) -> bool {
        let mut state = self.state();
        // It may have exited while klog was stopped, so that its SIGCHLD is still pending.
        state.reap();
        let Some(slot) = state.slots.iter().position(|it| *it == Some(tree)) else { return false };
        StoppedTrees::stop(&[tree]).signal(Signal::SIGKILL);
        state.set_slot(slot, None);
        true
    }

    /// Sends SIGINT to the commands' process groups, as a terminal does. Returns those commands.
    pub fn interrupt(&self) -> Vec<ProcessTree> {
        let mut state = self.state();
        state.reap();
        let running = state.running();
        for tree in &running {
            let _ = killpg(tree.leader, Signal::SIGINT);
        }
        running
    }

    /// Kills the running commands and the guard. What finished commands have left in the background
    /// keeps running.
    pub fn close(&self) {
        let mut state = self.state();
        StoppedTrees::stop(&state.running()).signal(Signal::SIGKILL);
        state.slots.clear();
        if let Some(guard) = state.guard.take() {
            let _ = kill(guard.pid, Signal::SIGKILL);
            wait(guard.pid, WaitOptions::empty());
            state.unreaped.remove(&guard.pid);
        }
    }

    /// Returns the current suspension, if klog was continued and its commands were not.
    pub fn suspension(&self) -> Option<Suspension> {
        self.state().suspension
    }

    /// Continues the commands, unless klog was stopped again since it returned `suspension`.
    pub fn resume(&self, suspension: Suspension) {
        let mut state = self.state();
        if state.suspension != Some(suspension) {
            return;
        }
        state.suspension = None;
        state.suspended_total += suspension.since.elapsed();
        for stopped in state.stopped.drain(..) {
            stopped.signal(Signal::SIGCONT);
        }
    }

    /// Reads a clock that does not advance during a suspension.
    pub fn now(&self) -> Instant {
        let state = self.state();
        let now = state.suspension.map_or_else(Instant::now, |suspension| suspension.since);
        now - state.suspended_total
    }

    /// Stops the commands and then klog. They stay stopped when klog continues, because other
    /// members may have their records by then.
    fn suspend(&self) {
        let mut state = self.state();
        let since = state.suspension.map_or_else(Instant::now, |suspension| suspension.since);
        let stopped = StoppedTrees::stop(&state.running());
        state.stopped.push(stopped);
        // Unlike SIGSTOP, this does nothing if there is no shell that could continue klog.
        let stop = SigSet::from(Signal::SIGTSTP);
        let _ = raise(Signal::SIGTSTP);
        let _ = stop.thread_unblock();
        let _ = stop.thread_block();
        state.suspension = Some(Suspension { since, continued: Instant::now() });
    }

    /// Reaps the processes that PID 1 inherits when their parents exit. Each SIGCHLD unparks the
    /// thread.
    fn reap_orphans(&self) {
        signals::block_in_this_thread();
        loop {
            let Ok(pid) = sys::wait_for_exited_child().map(Pid::from_raw) else {
                // There is no child yet.
                thread::park();
                continue;
            };
            // A password command runs in klog's own group, and the client needs its status.
            let deadline = Instant::now() + OWNER_WAIT;
            while getpgid(Some(pid)) == Ok(getpgrp())
                && let Some(left) = deadline.checked_duration_since(Instant::now())
            {
                thread::park_timeout(left);
            }
            let mut state = self.state();
            if state.unreaped.contains_key(&pid) {
                state.reap();
            } else {
                wait(pid, WaitOptions::NOHANG);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn running(&self) -> Vec<ProcessTree> {
        self.slots.iter().flatten().copied().collect()
    }

    fn reap(&mut self) {
        for pid in Vec::from_iter(self.unreaped.keys().copied()) {
            let Some(status) = wait(pid, WaitOptions::NOHANG) else { continue };
            self.guard.take_if(|guard| guard.pid == pid);
            let slot = self.slots.iter().position(|it| it.is_some_and(|tree| tree.leader == pid));
            if let Some(slot) = slot {
                self.set_slot(slot, None);
            }
            if let Some(Some(sender)) = self.unreaped.remove(&pid) {
                let _ = sender.send(status);
            }
        }
    }

    fn start_guard(&mut self) -> io::Result<()> {
        let (reader, input) = io::pipe()?;
        let null = File::options().write(true).open("/dev/null")?;
        let streams = [reader.as_fd(), null.as_fd(), null.as_fd()].map(Some);
        let pid = shell::spawn(GUARD, &[], streams)?;
        self.unreaped.insert(pid, None);
        self.guard = Some(Guard { pid, input });
        for (slot, tree) in self.slots.clone().into_iter().enumerate() {
            self.set_slot(slot, tree);
        }
        Ok(())
    }

    /// Sets a slot, or adds the next one.
    fn set_slot(&mut self, slot: usize, tree: Option<ProcessTree>) {
        match self.slots.get_mut(slot) {
            Some(entry) => *entry = tree,
            None => self.slots.push(tree),
        }
        let line = match tree {
            Some(tree) => format!("{slot} -{}\n", tree.leader),
            None => format!("{slot}\n"),
        };
        if let Some(guard) = &mut self.guard {
            // If the guard was killed, a later command starts another one.
            let _ = guard.input.write_all(line.as_bytes());
        }
    }
}

/// Reaps a child. `nix` would lose the status of one that a real-time signal has ended.
fn wait(pid: Pid, options: WaitOptions) -> Option<ExitStatus> {
    let pid = rustix::process::Pid::from_raw(pid.as_raw())?;
    let (_, status) = waitpid(Some(pid), options).ok()??;
    Some(ExitStatus::from_raw(status.as_raw()))
}
