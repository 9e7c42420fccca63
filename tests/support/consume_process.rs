//! Runs `klog consume` in the background.

use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};
use std::thread;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::node::Node;
use super::wait::{TEST_TIMEOUT, until};

/// A running `klog consume` process and its stdout.
pub struct ConsumeProcess {
    pub child: Child,
    pub stdout: BufReader<std::process::ChildStdout>,
}

impl ConsumeProcess {
    pub fn start(node: &Node, arguments: &[&str]) -> ConsumeProcess {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        ConsumeProcess::spawn(command.args(["-b", node.address(), "consume"]).args(arguments))
    }

    /// Starts a `klog consume` command that the caller has built.
    pub fn spawn(command: &mut Command) -> ConsumeProcess {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        ConsumeProcess { child, stdout }
    }

    #[track_caller]
    pub fn expect(&mut self, expected: &str) {
        for line in expected.lines() {
            let mut got = String::new();
            self.stdout.read_line(&mut got).unwrap();
            assert_eq!(got.trim_end_matches('\n'), line);
        }
    }

    /// Closes the read end of the process's stdout.
    pub fn close_stdout(&mut self) {
        let (nothing, _) = std::io::pipe().unwrap();
        self.stdout = BufReader::new(std::process::ChildStdout::from(OwnedFd::from(nothing)));
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).unwrap();
    }

    /// Waits for the process to exit. Returns the exit code, the rest of stdout, and stderr.
    pub fn wait(mut self) -> (Option<i32>, String, String) {
        let status = until("the consumer ended", TEST_TIMEOUT, || self.child.try_wait().unwrap());
        let mut rest = String::new();
        let mut stderr = String::new();
        self.stdout.read_to_string(&mut rest).unwrap();
        self.child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        // The hint about a second signal appears only if shutdown is slow.
        (
            status.code(),
            rest,
            stderr.split_inclusive('\n').filter(|line| !line.contains("a second signal")).collect(),
        )
    }
}

impl Drop for ConsumeProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until the consumer's stderr contains `words`.
#[track_caller]
pub fn wait_for_stderr(consumer: &mut ConsumeProcess, words: &str) {
    let mut message = String::new();
    // Stderr is drained afterwards so that the pipe never fills.
    let mut stderr = BufReader::new(consumer.child.stderr.take().unwrap());
    while !message.contains(words) {
        message.clear();
        assert!(stderr.read_line(&mut message).unwrap() > 0, "it never says {words:?}");
    }
    thread::spawn(move || io::copy(&mut stderr, &mut io::sink()));
}
