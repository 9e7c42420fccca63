//! Process groups for commands, which do not outlive klog.

use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use anyhow::Context as _;
use klog::internal::os::sys;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use super::runner::{Invocation, NO_SHELL, SHELL};

/// Waits for the end of its stdin, and then kills its group. It ignores the signals that a command
/// or a service manager sends to the whole group.
const GUARD: &str = "trap '' HUP INT TERM TTIN TTOU; read -r line; kill -s KILL 0";
/// The variable that marks the processes of one command.
const MARK: &str = "_KLOG_COMMAND_ID";

/// A process group that runs one command at a time, so that a command can be killed together with
/// its children.
///
/// Its leader is a shell that reads a pipe from klog. If klog is killed, the pipe ends and the
/// leader kills the command, whose partition is about to get another owner.
pub struct ProcessGroup {
    leader: Child,
    /// The value of [`MARK`] for the latest command.
    mark: String,
}

impl ProcessGroup {
    pub fn start() -> anyhow::Result<ProcessGroup> {
        let mut command = Command::new(SHELL);
        command.args(["-c", GUARD]).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(ProcessGroup { leader: command.spawn().context(NO_SHELL)?, mark: String::new() })
    }

    /// Makes a command start in this group.
    pub fn add(&mut self, invocation: &mut Invocation) {
        self.mark = format!("{}-{:x}", self.id(), fastrand::u64(..));
        invocation.command().process_group(self.id()).env(MARK, &self.mark);
    }

    fn id(&self) -> i32 {
        self.leader.id().cast_signed()
    }

    /// Returns whether the leader still runs, so that another command can join the group.
    pub fn is_alive(&mut self) -> bool {
        matches!(self.leader.try_wait(), Ok(None))
    }

    /// Kills all processes of the group, and those of its command that have left it, as `timeout`
    /// does.
    pub fn kill(self) {
        let _ = killpg(Pid::from_raw(self.id()), Signal::SIGKILL);
        let mark = format!("{MARK}={}", self.mark).into_bytes();
        for pid in sys::all_pids() {
            let is_marked = sys::variables(pid).any(|variable| variable == mark);
            if is_marked {
                // If it leads a group, that also has the children that it starts during this loop.
                let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            }
        }
    }
}

impl Drop for ProcessGroup {
    /// Ends only the leader. What finished commands have left in the background keeps running.
    fn drop(&mut self) {
        let _ = self.leader.kill();
        let _ = self.leader.wait();
    }
}
