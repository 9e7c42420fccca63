//! Identifies, signals and waits for processes, including processes that another command started.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::getuid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use crate::os::sys::{self, all_pids, boot_id, process_state, user_of};
pub use crate::os::sys::{ProcessState, command_line, lock_holder, variables};

/// How long the other threads may take to exit after the main thread. Only disk I/O can delay them.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the threads may take to stop after SIGSTOP.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The upper bound of the poll interval during a long wait.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// A process on this machine.
///
/// It is identified by its pid, start time and boot id, so a later process with the same pid is
/// never mistaken for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// The process id.
    pub pid: i32,
    /// The start time, in a unit of the system.
    began: u64,
    /// The boot id. After a reboot, the same pid can start at the same tick.
    boot: String,
}

impl Process {
    /// Returns the live process with this pid, if there is one.
    pub fn of(pid: i32) -> Option<Process> {
        let (life, began) = process_state(pid)?;
        (life != ProcessState::Gone).then_some(Process { pid, began, boot: boot_id().ok()? })
    }

    /// Returns a child of this process, even if it has exited. A child keeps its pid until
    /// [`Process::reap`] collects it.
    pub fn child(pid: i32) -> Option<Process> {
        let (_, began) = process_state(pid)?;
        Some(Process { pid, began, boot: boot_id().ok()? })
    }

    /// Returns the current state. If the process is exiting, this blocks for up to 5 seconds until
    /// it has exited.
    pub fn state(&self) -> ProcessState {
        let life = self.current_state();
        if life != ProcessState::Ending {
            return life;
        }
        self.wait_for_exit(self.handle(), EXIT_TIMEOUT);
        self.current_state()
    }

    fn current_state(&self) -> ProcessState {
        match process_state(self.pid) {
            Some((life, began))
                if began == self.began && boot_id().is_ok_and(|boot| boot == self.boot) =>
            {
                life
            }
            Some(_) | None => ProcessState::Gone,
        }
    }

    /// Returns whether the process has not exited. A paused process is alive.
    pub fn is_alive(&self) -> bool {
        self.state() != ProcessState::Gone
    }

    /// Returns whether loopback addresses mean the same to this process as to the caller. In another
    /// network namespace, such as a container's, the same port belongs to another listener.
    #[doc(hidden)]
    pub fn shares_network(&self) -> bool {
        !sys::is_in_other_network(self.pid)
    }

    /// Opens a handle (a pidfd), or returns `None` if the process has exited. Fails if handles are
    /// unavailable, as on macOS, in gVisor or under an old seccomp profile.
    pub(in crate::cluster) fn handle(&self) -> io::Result<Option<OwnedFd>> {
        let Some(pid) = Pid::from_raw(self.pid) else { return Ok(None) };
        let handle = match sys::open_process(pid) {
            Err(Errno::SRCH) => return Ok(None),
            opened => opened?,
        };
        // The pid may have been reused before the handle was opened, but not afterwards, so check
        // the identity second.
        if self.current_state() == ProcessState::Gone {
            return Ok(None);
        }
        Ok(Some(handle))
    }

    /// Sends a signal. Returns `false` if the process has already exited.
    pub fn signal(&self, signal: Signal) -> io::Result<bool> {
        self.signal_through(self.handle(), signal)
    }

    fn signal_through(
        &self,
        handle: io::Result<Option<OwnedFd>>,
        signal: Signal,
    ) -> io::Result<bool> {
        let sent = match (handle, Pid::from_raw(self.pid)) {
            (Ok(Some(handle)), _) => sys::signal_process(&handle, signal),
            // Without a handle, the pid could be reused between the check and the signal. Pids are
            // assigned in sequence, so reuse takes far longer than that.
            (Err(_), Some(pid)) if self.current_state() != ProcessState::Gone => {
                kill_process(pid, signal)
            }
            (Ok(None) | Err(_), _) => return Ok(false),
        };
        match sent {
            Err(Errno::SRCH) => Ok(false),
            sent => sent.map(|()| true).map_err(io::Error::from),
        }
    }

    /// Sends SIGSTOP and blocks until all threads have stopped. Returns `false` if the process has
    /// already exited.
    ///
    /// A thread that is blocked on disk I/O stops only when the I/O completes, so the wait is
    /// limited to 5 seconds.
    pub fn pause(&self) -> io::Result<bool> {
        let sent = self.signal(Signal::STOP)?;
        let deadline = Instant::now() + PAUSE_TIMEOUT;
        while sent && !sys::all_threads_stopped(self.pid) && Instant::now() < deadline {
            std::thread::park_timeout(POLL_INTERVAL);
        }
        Ok(sent)
    }

    /// Blocks for up to `within` until the process exits, and returns whether it has. Needs no
    /// async runtime.
    pub fn wait_gone(&self, within: Duration) -> bool {
        self.wait_for_exit(self.handle(), within);
        !self.is_alive()
    }

    /// Blocks for up to `within` until all threads have exited. A signal can end the wait early, so
    /// the caller must check the state.
    fn wait_for_exit(&self, handle: io::Result<Option<OwnedFd>>, within: Duration) {
        match handle {
            Ok(None) => (),
            Ok(Some(handle)) => {
                let timeout = Timespec {
                    tv_sec: within.as_secs().cast_signed(),
                    tv_nsec: i64::from(within.subsec_nanos()),
                };
                let _ = poll(&mut [PollFd::new(&handle, PollFlags::IN)], Some(&timeout));
            }
            Err(_) => {
                let deadline = Instant::now() + within;
                let mut pause = POLL_INTERVAL;
                while self.current_state() != ProcessState::Gone && Instant::now() < deadline {
                    std::thread::park_timeout(pause);
                    pause = (2 * pause).min(POLL_INTERVAL_MAX);
                }
            }
        }
    }

    /// Waits for up to `within` until the process exits, and returns whether it has.
    pub async fn gone(&self, within: Duration) -> bool {
        let ended = async {
            while self.is_alive() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(within, ended).await.is_ok()
    }

    /// Collects an exited child and describes its exit status. Returns `None` if the process is
    /// still running or is not our child.
    pub fn reap(&self) -> Option<String> {
        match waitpid(nix::unistd::Pid::from_raw(self.pid), Some(WaitPidFlag::WNOHANG)).ok()? {
            WaitStatus::Exited(_, code) => Some(format!("exit code {code}")),
            WaitStatus::Signaled(_, signal, _) => Some(format!("killed by {signal}")),
            _ => None,
        }
    }

    /// Returns the resident anonymous memory in bytes, which excludes mapped log files.
    pub fn private_bytes(&self) -> Option<u64> {
        sys::memory_use(Some(self.pid)).ok()?.private_bytes
    }
}

/// Returns the processes whose environment sets `variable` to `dir`.
///
/// Only processes of the current user or of the directory's owner count, because anyone can set the
/// variable and root sees every process.
pub fn started_with(variable: &str, dir: &Path) -> impl Iterator<Item = i32> {
    let marker = [variable.as_bytes(), b"=", dir.as_os_str().as_encoded_bytes()].concat();
    let ours = [Some(getuid().as_raw()), fs::metadata(dir).ok().map(|dir| dir.uid())];
    all_pids().filter(move |pid| {
        variables(*pid).any(|pair| pair == marker)
            && user_of(*pid).is_some_and(|user| ours.contains(&Some(user)))
    })
}

/// Returns the value of an environment variable in each of this user's processes that has it.
pub fn values_of(variable: &str) -> impl Iterator<Item = Vec<u8>> {
    let prefix = format!("{variable}=");
    let own = all_pids().filter(|pid| user_of(*pid) == Some(getuid().as_raw()));
    own.filter_map(move |pid| {
        variables(pid).find_map(|pair| Some(pair.strip_prefix(prefix.as_bytes())?.to_vec()))
    })
}

/// Describes a process for an error message, by its pid and the start of its command line.
pub fn describe(pid: i32) -> String {
    const SHOWN_MAX: usize = 100;
    let line = command_line(pid).join(" ");
    let shown: String = line.chars().take(SHOWN_MAX).collect();
    let more = if shown.len() < line.len() { "…" } else { "" };
    if line.is_empty() {
        format!("process {pid}")
    } else {
        format!("process {pid} ({shown}{more})")
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::Read as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn reused_pid_is_a_different_process() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let process = Process::of(child.id().cast_signed()).unwrap();
        assert!(process.is_alive());
        let later = Process { began: process.began + 1, ..process.clone() };
        let other_boot = Process { boot: "another".to_owned(), ..process.clone() };
        for other in [later, other_boot] {
            assert!(!other.is_alive());
            assert!(!other.signal(Signal::KILL).unwrap());
        }
        assert!(child.try_wait().unwrap().is_none(), "no signal was sent");
        assert!(process.signal(Signal::KILL).unwrap());
        assert!(process.wait_gone(Duration::from_secs(10)));
        assert_eq!(process.reap().unwrap(), "killed by SIGKILL");
        assert!(!process.signal(Signal::KILL).unwrap());
    }

    /// Simulates a system without handles.
    #[test]
    fn falls_back_to_pid_without_a_handle() {
        let refused = || Err(Errno::NOSYS.into());
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let process = Process::of(child.id().cast_signed()).unwrap();
        let later = Process { began: process.began + 1, ..process.clone() };
        assert!(!later.signal_through(refused(), Signal::KILL).unwrap());
        let began = Instant::now();
        process.wait_for_exit(refused(), POLL_INTERVAL);
        assert!(began.elapsed() >= POLL_INTERVAL, "a caller that waits in a loop would spin");
        assert!(child.try_wait().unwrap().is_none(), "no signal was sent");
        assert!(process.signal_through(refused(), Signal::KILL).unwrap());
        process.wait_for_exit(refused(), Duration::from_secs(10));
        assert!(!process.is_alive());
        child.wait().unwrap();
        assert!(!process.signal_through(refused(), Signal::KILL).unwrap());
    }

    #[test]
    fn name_truncated_inside_utf8_sequence_is_readable() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("проверка");
        std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
        let mut child = Command::new(program)
            .args(["-c", "echo; read line"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let process = Process::of(child.id().cast_signed());
        assert!(
            process.is_some_and(|process| process.is_alive() && process.private_bytes().is_some())
        );
        child.wait().unwrap();
    }

    #[test]
    fn exited_child_can_be_reaped() {
        let mut child = Command::new("false").spawn().unwrap();
        let pid = child.id().cast_signed();
        while Process::of(pid).is_some() {
            std::thread::yield_now();
        }
        let process = Process::child(pid).unwrap();
        assert!(!process.is_alive());
        assert_eq!(process.reap().unwrap(), "exit code 1");
        assert_eq!(Process::child(pid), None);
        assert!(child.wait().is_err(), "the child was already reaped");
    }

    #[test]
    fn pause_stops_all_threads() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let process = Process::of(child.id().cast_signed()).unwrap();
        assert!(process.pause().unwrap());
        assert!(sys::all_threads_stopped(process.pid));
        assert_eq!(process.state(), ProcessState::Paused);
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(!process.pause().unwrap());
    }

    #[test]
    fn describes_own_command_line() {
        let me = std::process::id().cast_signed();
        assert!(!command_line(me).is_empty());
        assert!(describe(me).starts_with(&format!("process {me} (")));
        assert_eq!(describe(-1), "process -1");
    }
}
