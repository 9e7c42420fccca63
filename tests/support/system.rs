//! Runs child processes without depending on GNU tools, or on who runs the tests.

use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

/// A background process that is killed if its test fails.
pub struct KillOnDrop(pub Child);

impl KillOnDrop {
    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.0.id().cast_signed()), signal).unwrap();
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Runs a command without input until it has exited and its output has ended. After `timeout`,
/// kills its process group and panics.
#[track_caller]
pub fn output_within(command: &mut Command, timeout: Duration) -> Output {
    let child = command
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let group = Pid::from_raw(child.id().cast_signed());
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(child.wait_with_output().unwrap()));
    let finished = receiver.recv_timeout(timeout);
    if finished == Err(RecvTimeoutError::Timeout) {
        let _ = killpg(group, Signal::SIGKILL);
        // A process in another group may still hold the pipes.
        panic!(
            "not finished within {timeout:?}: {command:?}: {:?}",
            receiver.recv_timeout(Duration::from_secs(5))
        );
    }
    finished.unwrap()
}

/// Returns whether the tests need a user namespace to create other namespaces.
///
/// Root avoids one if it can. Inside it, root would lose its access to other users' files, which
/// may include the source tree.
pub fn needs_user_namespace() -> bool {
    static IS_PRIVILEGED: LazyLock<bool> = LazyLock::new(|| {
        Command::new("unshare")
            .args(["--mount", "true"])
            .stderr(Stdio::null())
            .status()
            .is_ok_and(|status| status.success())
    });
    !*IS_PRIVILEGED
}

/// Returns an `unshare` command that runs its arguments as root in new `namespaces`, such as
/// `--net`.
pub fn unshare(namespaces: &[&str]) -> Command {
    let mut command = Command::new("unshare");
    if needs_user_namespace() {
        command.arg("--map-root-user");
    }
    command.args(namespaces);
    command
}

#[test]
#[should_panic(expected = "Ok(Output")]
fn a_command_that_hangs_is_killed_with_its_children() {
    // The output is reported only once the child has closed its copy of the pipes.
    let dir = tempfile::tempdir().unwrap();
    output_within(
        Command::new("sh").args(["-c", "mkfifo pipe; cat pipe; :"]).current_dir(dir.path()),
        Duration::from_millis(200),
    );
}
