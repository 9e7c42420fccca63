//! Runs `klog cluster up` in the foreground.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::sandbox::Sandbox;
use super::wait::{TEST_TIMEOUT, until};

/// A `klog cluster up` process in the foreground.
pub struct Foreground {
    pub child: Child,
    output: BufReader<ChildStdout>,
    /// The bytes of its stderr.
    stderr: Receiver<u8>,
}

impl Foreground {
    pub fn start(sandbox: &Sandbox, words: &[&str]) -> Foreground {
        let mut command = sandbox.command(&["cluster", "up", "-n", "1", "--port", "auto"]);
        let mut child =
            command.args(words).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        assert!(line.starts_with("127.0.0.1:"), "{line:?}");
        let (sender, stderr) = mpsc::channel();
        let bytes = BufReader::new(child.stderr.take().unwrap()).bytes();
        thread::spawn(move || bytes.map_while(Result::ok).try_for_each(|byte| sender.send(byte)));
        Foreground { child, output, stderr }
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).unwrap();
    }

    /// Waits until stderr contains `words`.
    pub fn wait_for_stderr(&self, words: &str) {
        let mut message = String::new();
        while !message.contains(words) {
            let byte = self
                .stderr
                .recv_timeout(TEST_TIMEOUT)
                .unwrap_or_else(|error| panic!("{error} after it said {message:?}"));
            message.push(char::from(byte));
        }
    }

    pub fn end(mut self) -> (Option<i32>, String) {
        let status =
            until("klog cluster up ended", TEST_TIMEOUT, || self.child.try_wait().unwrap());
        let message = String::from_utf8(self.stderr.iter().collect()).unwrap();
        self.output.read_to_string(&mut String::new()).unwrap();
        (status.code(), message)
    }
}
