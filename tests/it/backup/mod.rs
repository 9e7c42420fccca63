//! `klog backup` and `klog restore`.

mod directory;
mod expiry;
mod moments;
mod omissions;
mod random;
mod restores;
mod schemas;
mod scope;

use std::path::{Path, PathBuf};
use std::process::Command;

use klog::internal::records::time::format_time;

use crate::support::sandbox::{CommandOutput, Sandbox, up_from};
use crate::support::system::output_within;
use crate::support::{TEST_TIMEOUT, until};

const QUICK: &str = "settings: {log.cleaner.backoff.ms: 50, log.retention.check.interval.ms: 100}";
/// Each write starts a segment, and compaction keeps no tombstone.
const COMPACTED: &str = "-c cleanup.policy=compact -c segment.ms=1 -c delete.retention.ms=0 \
     -c min.cleanable.dirty.ratio=0.01";

/// Two clusters. In scripts, `a` runs klog on the first and `b` on the second.
struct Scene {
    a: Sandbox,
    b: Sandbox,
    /// The flags of external clusters that replace them.
    flags: [String; 2],
}

impl Scene {
    fn new() -> Scene {
        Scene::with("")
    }

    fn with(yaml: &str) -> Scene {
        let start = || {
            let sandbox = Sandbox::new();
            up_from(&sandbox, &format!("{QUICK}\n{yaml}")).assert_success();
            sandbox
        };
        Scene { a: start(), b: start(), flags: Default::default() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.a.path(name)
    }

    fn command(&self, script: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_klog")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut functions = String::new();
        for ((name, sandbox), flags) in [("a", &self.a), ("b", &self.b)].iter().zip(&self.flags) {
            let home = sandbox.path("").display().to_string();
            let klog = format!("env XDG_DATA_HOME={home} XDG_CONFIG_HOME={home} klog {flags}");
            functions += &format!("{name}() {{ {klog} \"$@\"; }}\n");
            functions += &format!("exec_{name}() {{ exec {klog} \"$@\"; }}\n");
        }
        let mut command = Command::new("bash");
        command.args(["-eo", "pipefail", "-c", &(functions + script)]);
        command.current_dir(self.path("")).env("PATH", path).env("COMPACTED", COMPACTED);
        command.env_remove("KLOG_BROKERS").env_remove("KLOG_CLUSTER");
        command
    }

    fn run(&self, script: &str) -> CommandOutput {
        CommandOutput::from_output(&output_within(&mut self.command(script), TEST_TIMEOUT))
    }

    #[track_caller]
    fn ok(&self, script: &str) -> String {
        self.run(script).assert_success().stdout
    }

    /// Returns the words of the output, on one line.
    #[track_caller]
    fn words(&self, script: &str) -> String {
        Vec::from_iter(self.ok(script).split_whitespace()).join(" ")
    }

    /// Repeats a script until it succeeds.
    fn wait_for(&self, script: &str) {
        until(script, TEST_TIMEOUT, || (self.run(script).code == 0).then_some(()));
    }

    /// Returns the time of the last run in `dir`, as `--until` takes it.
    fn last_run(&self) -> String {
        let manifest = std::fs::read(self.path("dir/manifest.json")).unwrap();
        let manifest: serde_json::Value = serde_json::from_slice(&manifest).unwrap();
        format_time(manifest["content"]["time_ms"].as_i64().unwrap())
    }

    /// Returns the present time, as `--until` takes it.
    fn now(&self) -> String {
        self.words("date -u +%Y-%m-%dT%H:%M:%S.%3NZ")
    }
}
