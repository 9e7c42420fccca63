//! Runs the klog binary with temporary XDG directories, so that each test has its own local
//! clusters and profiles.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::{fs, thread};

use klog::internal::os::sys;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;

use super::configs::LONG_SESSION;
use super::wait::{TEST_TIMEOUT, until};

/// A temporary home for local clusters. Dropping it kills their nodes and services.
pub struct Sandbox {
    pub dir: TempDir,
}

/// The exit code and output of a finished command.
#[derive(Debug)]
pub struct CommandOutput {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl CommandOutput {
    /// A process that was killed by a signal gets code -1.
    pub fn from_output(output: &Output) -> CommandOutput {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        CommandOutput {
            code: output.status.code().unwrap_or(-1),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    /// Asserts that the command succeeded.
    #[track_caller]
    pub fn assert_success(self) -> CommandOutput {
        let CommandOutput { code, stdout, stderr } = &self;
        assert!(*code == 0, "exit code {code}\nstdout:\n{stdout}\nstderr:\n{stderr}");
        self
    }

    /// Asserts the exit code, and that stderr contains each of `words`.
    pub fn assert_failure(self, code: i32, words: &[&str]) -> CommandOutput {
        assert_eq!(self.code, code, "{self:?}");
        for word in words {
            assert!(self.stderr.contains(word), "{word}: {self:?}");
        }
        self
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

impl Sandbox {
    pub fn new() -> Sandbox {
        Sandbox { dir: tempfile::tempdir().unwrap() }
    }

    /// Creates a sandbox with a running cluster of `count` nodes and a long broker session timeout.
    pub fn with_nodes(count: usize) -> Sandbox {
        let sandbox = Sandbox::new();
        sandbox
            .cluster(&format!("up -d -n {count} --port auto --set {LONG_SESSION}"))
            .assert_success();
        sandbox
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn clusters(&self) -> PathBuf {
        self.path("klog/clusters")
    }

    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(words)
            .stdin(Stdio::null())
            .env("XDG_DATA_HOME", self.dir.path())
            .env("XDG_CONFIG_HOME", self.dir.path());
        for name in ["KLOG_BROKERS", "KLOG_CLUSTER", "BOOTSTRAP_SERVERS"] {
            command.env_remove(name);
        }
        command
    }

    pub fn klog(&self, words: &[&str]) -> CommandOutput {
        CommandOutput::from_output(&self.command(words).output().unwrap())
    }

    /// Runs `klog` with the space-separated arguments in `words`.
    pub fn run(&self, words: &str) -> CommandOutput {
        self.klog(&words.split(' ').collect::<Vec<_>>())
    }

    /// Produces one line with `klog produce WORDS…` and asserts success.
    pub fn produce(&self, words: &str, line: &str) {
        fs::write(self.path("line"), line).unwrap();
        self.run(&format!("produce -q {words} -l {}", self.path("line").display()))
            .assert_success();
    }

    /// Runs `klog cluster WORDS…`.
    pub fn cluster(&self, words: &str) -> CommandOutput {
        self.klog(&["cluster"].into_iter().chain(words.split_whitespace()).collect::<Vec<_>>())
    }

    /// Finds the `klog serve` processes whose command line mentions this sandbox.
    pub fn nodes(&self) -> Vec<Pid> {
        let dir = self.dir.path().to_str().unwrap();
        let is_node = |args: Vec<String>| {
            args.iter().any(|arg| arg == "serve") && args.iter().any(|arg| arg.contains(dir))
        };
        sys::all_pids().filter(|pid| is_node(sys::command_line(*pid))).map(Pid::from_raw).collect()
    }

    /// Returns `klog cluster status --json`, retrying until every node that is not hidden or
    /// isolated has responded.
    pub fn status(&self) -> Value {
        let is_reachable =
            |node: &Value| node["hidden"] != true && node["cut_from"] == serde_json::json!([]);
        until("every reachable node responds", TEST_TIMEOUT, || {
            let status = self.cluster("status --json").json();
            let silent = status["nodes"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|node| node["answers"] == false && is_reachable(node));
            (!silent).then_some(status)
        })
    }

    /// The cluster's `bootstrap.servers`.
    pub fn brokers(&self) -> String {
        self.status()["brokers"].as_str().unwrap().to_owned()
    }

    pub fn state_of(&self, id: usize) -> String {
        self.status()["nodes"][id - 1]["state"].as_str().unwrap().to_owned()
    }

    /// Creates a data directory for node `id` that was formatted with a different node id.
    pub fn foreign_data(&self, parent: &str, id: i32) -> PathBuf {
        let data = self.path(parent).join(format!("node-{id}"));
        let other = (id + 70).to_string();
        let mut node = self.command(&[
            "serve",
            "--node-id",
            &other,
            "--listen",
            "127.0.0.1:0",
            "--data",
            data.to_str().unwrap(),
        ]);
        let mut node = node.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(node.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert!(line.contains("ready"), "{line}");
        kill(Pid::from_raw(node.id().cast_signed()), Signal::SIGTERM).unwrap();
        assert!(node.wait().unwrap().success());
        data
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let homes = fs::read_dir(self.clusters())
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| klog::cluster::Home::at(&entry.path()));
        let services = homes
            .flat_map(|home| home.services())
            .filter_map(|service| service.pid.map(Pid::from_raw));
        for pid in services.chain(self.nodes()) {
            let _ = kill(pid, Signal::SIGKILL);
        }
        let files = fs::read_dir(self.clusters().join("dev"))
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        for log in files.filter(|path| {
            thread::panicking() && path.extension().is_some_and(|extension| extension == "log")
        }) {
            eprintln!("--- {}:\n{}", log.display(), fs::read_to_string(&log).unwrap_or_default());
        }
    }
}

/// Returns the nodes' quorum roles, sorted.
pub fn roles(sandbox: &Sandbox) -> Vec<String> {
    let has_controller = |status: &Value| {
        status["nodes"].as_array().unwrap().iter().any(|node| node["role"] == "controller")
    };
    let status = until("no election is under way", TEST_TIMEOUT, || {
        Some(sandbox.status()).filter(has_controller)
    });
    let role = |node: &Value| node["role"].as_str().unwrap_or("-").to_owned();
    let mut roles: Vec<String> = status["nodes"].as_array().unwrap().iter().map(role).collect();
    roles.sort();
    roles
}

/// Writes `cluster.yaml` and starts one node from it.
pub fn up_from(sandbox: &Sandbox, yaml: &str) -> CommandOutput {
    fs::write(sandbox.path("cluster.yaml"), yaml).unwrap();
    sandbox
        .cluster(&format!("up -d -n 1 --port auto -f {}", sandbox.path("cluster.yaml").display()))
}

pub fn logs_of(sandbox: &Sandbox, nodes: &[i32]) -> String {
    nodes.iter().map(|id| sandbox.cluster(&format!("logs {id}")).assert_success().stdout).collect()
}

/// Waits until one of `nodes` has logged `words`, and asserts that the line has a timestamp.
pub fn wait_for_log(sandbox: &Sandbox, nodes: &[i32], words: &str) {
    let line = until(words, TEST_TIMEOUT, || {
        logs_of(sandbox, nodes).lines().find(|line| line.contains(words)).map(str::to_owned)
    });
    assert!(line.split(' ').any(|word| word.parse::<jiff::Timestamp>().is_ok()), "{line}");
}
