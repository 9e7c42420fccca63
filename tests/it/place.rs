//! A home for local clusters, and what commands come to there. It knows the real binary, its state folder and its processes from outside only.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::thread;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{LONG, LONG_SESSION, until};

/// A home for local clusters. Dropped, every node of them is killed.
pub struct Place {
    pub folder: TempDir,
}

/// What a command came to.
#[derive(Debug)]
pub struct Did {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Did {
    /// What a process said and how it ended.
    pub fn of(output: &Output) -> Did {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        Did { code: output.status.code().unwrap_or(-1), stdout: text(&output.stdout), stderr: text(&output.stderr) }
    }

    /// The command did all that was asked.
    pub fn good(self) -> Did {
        assert_eq!(self.code, 0, "{self:?}");
        self
    }

    /// It failed, and says these words.
    pub fn bad(self, code: i32, words: &[&str]) -> Did {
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

impl Place {
    pub fn new() -> Place {
        Place { folder: tempfile::tempdir().unwrap() }
    }

    /// One in which so many nodes run, none of which is given up for a moment's silence.
    pub fn with_nodes(count: usize) -> Place {
        let place = Place::new();
        place.cluster(&format!("up -d -n {count} --port auto --set {LONG_SESSION}")).good();
        place
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn clusters(&self) -> PathBuf {
        self.path("klog/clusters")
    }

    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(words).stdin(Stdio::null()).env("XDG_DATA_HOME", self.folder.path()).env("XDG_CONFIG_HOME", self.folder.path());
        for name in ["KLOG_BROKERS", "KLOG_CLUSTER", "BOOTSTRAP_SERVERS"] {
            command.env_remove(name);
        }
        command
    }

    pub fn klog(&self, words: &[&str]) -> Did {
        Did::of(&self.command(words).output().unwrap())
    }

    /// `klog WORDS…`.
    pub fn words(&self, words: &str) -> Did {
        self.klog(&words.split(' ').collect::<Vec<_>>())
    }

    /// `klog produce WORDS…` of one line, which is stored.
    pub fn produce(&self, words: &str, line: &str) {
        fs::write(self.path("line"), line).unwrap();
        self.words(&format!("produce -q {words} -l {}", self.path("line").display())).good();
    }

    /// `klog cluster WORDS…`
    pub fn cluster(&self, words: &str) -> Did {
        self.klog(&["cluster"].into_iter().chain(words.split_whitespace()).collect::<Vec<_>>())
    }

    /// The processes of nodes: their command lines name this place.
    pub fn nodes(&self) -> Vec<Pid> {
        let folder = self.folder.path().to_str().unwrap();
        fs::read_dir("/proc")
            .unwrap()
            .filter_map(|entry| {
                let path = entry.ok()?.path();
                let pid = path.file_name()?.to_str()?.parse().ok()?;
                let line = fs::read_to_string(path.join("cmdline")).ok()?;
                (line.contains("\0serve\0") && line.contains(folder)).then_some(Pid::from_raw(pid))
            })
            .collect()
    }

    /// What `klog cluster status` says. A node that has no time to answer for a moment is asked again; one that cannot is not.
    pub fn status(&self) -> Value {
        let should = |node: &Value| node["hidden"] != true && node["cut_from"] == serde_json::json!([]);
        until("each node that can answers", LONG, || {
            let status = self.cluster("status --json").json();
            let silent = status["nodes"].as_array().into_iter().flatten().any(|node| node["answers"] == false && should(node));
            (!silent).then_some(status)
        })
    }

    pub fn state_of(&self, id: usize) -> String {
        self.status()["nodes"][id - 1]["state"].as_str().unwrap().to_owned()
    }

    /// A folder that only another node can use.
    pub fn foreign_data(&self, parent: &str, id: i32) -> PathBuf {
        let data = self.path(parent).join(format!("node-{id}"));
        let other = (id + 70).to_string();
        let mut node = self.command(&["serve", "--node-id", &other, "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()]);
        let mut node = node.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(node.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert!(line.contains("ready"), "{line}");
        kill(Pid::from_raw(node.id().cast_signed()), Signal::SIGTERM).unwrap();
        assert!(node.wait().unwrap().success());
        data
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let homes = fs::read_dir(self.clusters()).into_iter().flatten().flatten().map(|entry| klog::cluster::Home::at(&entry.path()));
        let services = homes.flat_map(|home| home.services()).filter_map(|service| service.pid.map(Pid::from_raw));
        for pid in services.chain(self.nodes()) {
            let _ = kill(pid, Signal::SIGKILL);
        }
        let files = fs::read_dir(self.clusters().join("dev")).into_iter().flatten().flatten().map(|entry| entry.path());
        for log in files.filter(|path| thread::panicking() && path.extension().is_some_and(|extension| extension == "log")) {
            eprintln!("--- {}:\n{}", log.display(), fs::read_to_string(&log).unwrap_or_default());
        }
    }
}
