//! Runs `klog serve` as a child process on a free port and a temporary directory.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use klog::internal::os::sys;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;

use super::requirements::in_mount_namespace;
use super::wait::{TEST_TIMEOUT, until};

/// Environment variable with the `host:port` of an external broker, such as Apache Kafka, to use
/// instead of starting nodes.
///
/// It suits tests that use only client subcommands and their own topics. `benches/compare/kafka up`
/// starts such a broker.
const PEER: &str = "KLOG_TEST_PEER";

/// A running `klog serve` process. Dropping it kills the process and removes its temporary
/// directory.
pub struct Node {
    child: Child,
    address: String,
    ready_line: String,
    data: PathBuf,
    /// The file that receives the process's stderr.
    stderr_path: PathBuf,
    _dir: Option<TempDir>,
}

impl Node {
    /// Starts a node on an empty temporary directory.
    pub fn start() -> Node {
        Node::start_with(&[])
    }

    /// Like [`Node::start`], with extra arguments for `klog serve`, such as
    /// `["--set", "num.partitions=2"]`.
    pub fn start_with(arguments: &[&str]) -> Node {
        let dir = tempfile::tempdir().unwrap();
        let mut node = Node::open(&dir.path().join("data"), arguments);
        node._dir = Some(dir);
        node
    }

    /// Starts a node on a data directory that the caller owns.
    pub fn open(data: &Path, arguments: &[&str]) -> Node {
        Node::open_with_command(Command::new(env!("CARGO_BIN_EXE_klog")), data, arguments)
    }

    /// Like [`Node::open`], with one extra environment variable.
    pub fn open_with_env(data: &Path, arguments: &[&str], (name, value): (&str, &str)) -> Node {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.env(name, value);
        Node::open_with_command(command, data, arguments)
    }

    /// Starts a node on a private tmpfs of `bytes_len` bytes. Returns `None` if mount namespaces
    /// are unavailable.
    pub fn open_on_small_disk(data: &Path, bytes_len: u64, arguments: &[&str]) -> Option<Node> {
        let mut command = in_mount_namespace()?;
        fs::create_dir_all(data).unwrap();
        let mount =
            format!("mount -t tmpfs -o size={bytes_len},nr_inodes=2000 none \"$0\" && exec \"$@\"");
        command.args(["sh", "-c", &mount]).arg(data).arg(env!("CARGO_BIN_EXE_klog"));
        Some(Node::open_with_command(command, data, arguments))
    }

    /// Waits until the node's stderr contains `text`.
    #[track_caller]
    pub fn wait_for_log(&self, text: &str) {
        until(text, TEST_TIMEOUT / 4, || self.stderr().contains(text).then_some(()));
    }

    /// Starts a node through `command`, whose last argument must be the path of the klog binary.
    pub fn open_with_command(mut command: Command, data: &Path, arguments: &[&str]) -> Node {
        // On a machine with many cores, parallel tests exceed the usual soft limit of 1,024 file
        // descriptors.
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap_or_default();
        let stderr_path = data.with_extension("stderr");
        if let Some(parent) = data.parent() {
            fs::create_dir_all(parent).unwrap();
        }
        if let Ok(address) = std::env::var(PEER) {
            let child = Command::new("sleep")
                .arg("600")
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap();
            fs::write(&stderr_path, "").unwrap();
            return Node {
                child,
                address,
                data: data.to_owned(),
                stderr_path,
                ready_line: String::new(),
                _dir: None,
            };
        }
        let listen: &[&str] =
            if arguments.contains(&"--listen") { &[] } else { &["--listen", "127.0.0.1:0"] };
        let mut child = command
            .arg("serve")
            .args(listen)
            .arg("--data")
            .arg(data)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(fs::File::create(&stderr_path).unwrap())
            .spawn()
            .unwrap();
        let line = first_line(child.stdout.take().unwrap());
        let Some(address) =
            line.split(" ready on ").nth(1).and_then(|rest| rest.split_whitespace().next())
        else {
            let status = child.kill().and_then(|()| child.wait());
            let stderr = fs::read_to_string(&stderr_path).unwrap_or_default();
            panic!(
                "the node said {line:?} instead of a ready line, then ended with {status:?}:\n\
                 {stderr}"
            );
        };
        let address = address.to_owned();
        Node { child, address, ready_line: line, data: data.to_owned(), stderr_path, _dir: None }
    }

    /// `host:port` for a client's `bootstrap.servers`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The line that the node printed when it became ready.
    pub fn ready_line(&self) -> &str {
        &self.ready_line
    }

    pub fn port(&self) -> u16 {
        self.address.rsplit(':').next().unwrap().parse().unwrap()
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Everything written to stderr so far.
    pub fn stderr(&self) -> String {
        fs::read_to_string(&self.stderr_path).unwrap()
    }

    /// Stderr without the log events at info level.
    pub fn warnings(&self) -> String {
        self.stderr()
            .split_inclusive('\n')
            .filter(|line| line.split_whitespace().nth(1) != Some("INFO"))
            .collect()
    }

    pub fn is_alive(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Resident anonymous memory, which excludes mapped log files.
    pub fn private_kib(&self) -> u64 {
        sys::memory_use(Some(self.pid().cast_signed())).unwrap().private_bytes.unwrap() >> 10
    }

    /// Runs `work` and returns how much the node's peak resident memory grew, in KiB.
    pub fn peak_rise_kib(&self, work: impl FnOnce()) -> u64 {
        // Resets the peak to the current size; see proc_pid_clear_refs(5).
        fs::write(format!("/proc/{}/clear_refs", self.pid()), "5").unwrap();
        let before = self.status_kib("VmHWM:");
        work();
        self.status_kib("VmHWM:").saturating_sub(before)
    }

    /// Reads a field of `/proc/PID/status`.
    pub fn status_kib(&self, name: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        line.split_whitespace().next().unwrap().parse().unwrap()
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.pid().cast_signed()), signal).unwrap();
    }

    /// Sends SIGSTOP and waits until all threads have stopped.
    pub fn pause(&self) {
        self.signal(Signal::SIGSTOP);
        let paused =
            waitpid(Pid::from_raw(self.pid().cast_signed()), Some(WaitPidFlag::WUNTRACED)).unwrap();
        assert!(matches!(paused, WaitStatus::Stopped(..)), "{paused:?}");
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Sends SIGTERM. Returns the exit status and the duration of the shutdown.
    pub fn stop(&mut self) -> (ExitStatus, Duration) {
        let started = Instant::now();
        self.signal(Signal::SIGTERM);
        until("the node stopped", TEST_TIMEOUT, || self.child.try_wait().unwrap());
        (self.child.wait().unwrap(), started.elapsed())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.is_alive() {
            self.kill();
        }
        if thread::panicking() {
            eprintln!("--- stderr of the node at {}:\n{}", self.address, self.stderr());
        }
    }
}

/// Reads the first line of `stdout`, with a timeout. Later output is discarded so that the process
/// never blocks on the pipe.
fn first_line(stdout: ChildStdout) -> String {
    let (send, receive) = mpsc::channel();
    thread::spawn(move || {
        let mut reader = BufReader::new(stdout);
        let mut line = String::new();
        // An unreadable line counts as an empty one: the caller shows stderr.
        reader.read_line(&mut line).unwrap_or_default();
        if send.send(line).is_ok() {
            reader.read_to_end(&mut Vec::new()).unwrap_or_default();
        }
    });
    receive.recv_timeout(TEST_TIMEOUT).unwrap_or_default()
}

/// Runs a `klog serve` that must fail without printing a ready line, and returns its stderr.
pub fn startup_error(arguments: &[&str]) -> String {
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    let output = command
        .arg("serve")
        .args(arguments)
        .timeout(TEST_TIMEOUT)
        .assert()
        .failure()
        .get_output()
        .clone();
    assert!(output.stdout.is_empty());
    String::from_utf8(output.stderr).unwrap()
}
