//! `klog cluster run` exits with its command's code and leaves no processes or files behind.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::{CommandExt as _, ExitStatusExt};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use assert_cmd::assert::OutputAssertExt;
use klog::internal::os::sys;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tempfile::TempDir;

use crate::support::{TEST_TIMEOUT, shutdown_signals, until};

/// `klog cluster run ARGUMENTS…` with a temporary directory of its own.
fn cluster_run(arguments: &[&str]) -> (Command, TempDir) {
    let temporary = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["cluster", "run"]).args(arguments).env("TMPDIR", temporary.path());
    (command, temporary)
}

fn is_empty(dir: &Path) -> bool {
    fs::read_dir(dir).unwrap().next().is_none()
}

/// Finds the node processes by their command line, which mentions `dir`.
fn nodes_of(dir: &Path) -> Vec<Pid> {
    let dir = dir.to_str().unwrap();
    sys::all_pids()
        .filter(|pid| sys::command_line(*pid).iter().any(|arg| arg.contains(dir)))
        .map(Pid::from_raw)
        .collect()
}

/// Finds all descendants of a run by the `TMPDIR` in their environment.
fn started_by(temporary: &Path) -> Vec<String> {
    let variable = format!("TMPDIR={}", temporary.to_str().unwrap());
    let descendants =
        sys::all_pids().filter(|pid| sys::variables(*pid).any(|pair| pair == variable.as_bytes()));
    descendants
        .map(|pid| sys::command_line(pid).iter().flat_map(|arg| [arg.as_str(), "\0"]).collect())
        .collect()
}

/// A run whose command waits for the end of its input.
struct BlockedRun {
    child: Child,
    output: BufReader<ChildStdout>,
    temporary: TempDir,
}

impl BlockedRun {
    fn start() -> BlockedRun {
        let (command, temporary) =
            cluster_run(&["-n", "1", "--", "sh", "-c", "echo ready; exec cat"]);
        BlockedRun::spawn(command, temporary)
    }

    /// Starts the run with SIGHUP ignored, as `nohup` does.
    fn start_with_nohup() -> BlockedRun {
        let (run, temporary) = cluster_run(&["-n", "1", "--", "sh", "-c", "echo ready; exec cat"]);
        let mut command = Command::new("sh");
        command
            .args(["-c", "trap '' HUP; exec \"$0\" \"$@\""])
            .arg(run.get_program())
            .args(run.get_args())
            .env("TMPDIR", temporary.path());
        BlockedRun::spawn(command, temporary)
    }

    fn spawn(mut command: Command, temporary: TempDir) -> BlockedRun {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        assert_eq!(line, "ready\n");
        assert_eq!(nodes_of(temporary.path()).len(), 1);
        BlockedRun { child, output, temporary }
    }

    /// The command lines of the run's `cat` processes.
    fn cats(&self) -> Vec<String> {
        started_by(self.temporary.path())
            .into_iter()
            .filter(|words| words.starts_with("cat"))
            .collect()
    }

    /// Waits for the run to exit. Returns the exit code and stderr.
    fn end(mut self) -> (Option<i32>, String) {
        let status =
            until("klog cluster run ended", TEST_TIMEOUT, || self.child.try_wait().unwrap());
        // Closing stdin ends any leftover command, which then releases stderr.
        drop(self.child.stdin.take());
        let mut text = String::new();
        self.child.stderr.take().unwrap().read_to_string(&mut text).unwrap();
        self.output.read_to_string(&mut String::new()).unwrap();
        // If the run was killed, the node cleans up asynchronously.
        let killed = status.signal().is_some();
        until("nothing is left", TEST_TIMEOUT, || {
            let nothing =
                nodes_of(self.temporary.path()).is_empty() && is_empty(self.temporary.path());
            assert!(nothing || killed);
            nothing.then_some(())
        });
        (status.code(), text)
    }
}

#[test]
fn invalid_node_count_is_a_usage_error() {
    for wrong in [
        &["-n", "none", "--", "true"][..],
        &["-n", "0", "--", "true"],
        &["-n", "65", "--", "true"],
        &[],
        &["--"],
    ] {
        let (mut command, temporary) = cluster_run(wrong);
        command.assert().code(2);
        assert!(is_empty(temporary.path()));
    }
}

#[test]
fn unknown_config_starts_nothing() {
    let (mut command, temporary) = cluster_run(&["--set", "no.such.key=1", "--", "true"]);
    let output = command.assert().code(2).get_output().stderr.clone();
    let text = String::from_utf8(output).unwrap();
    assert!(text.contains("no.such.key"), "{text}");
    assert!(is_empty(temporary.path()));
}

#[test]
fn the_exit_code_is_that_of_the_command() {
    let script = r#"test "$KLOG_BROKERS" = "$BOOTSTRAP_SERVERS" || exit 50; echo "$KLOG_BROKERS"; klog --version || exit 51; exit 7"#;
    let (mut command, temporary) = cluster_run(&["-n", "1", "--", "sh", "-c", script]);
    let output = command.assert().code(7).get_output().stdout.clone();
    let text = String::from_utf8(output).unwrap();
    assert!(text.starts_with("127.0.0.1:") && text.contains("\nklog "), "{text}");
    assert!(is_empty(temporary.path()));

    cluster_run(&["-n", "1", "--", "true"]).0.assert().code(0);
    cluster_run(&["-n", "1", "--", "sh", "-c", "kill -9 $$"]).0.assert().code(137);
    let (mut command, temporary) = cluster_run(&["-n", "1", "--", "no-such-command-here"]);
    let output = command.assert().code(1).get_output().stderr.clone();
    assert!(String::from_utf8(output).unwrap().contains("cannot run no-such-command-here"));
    assert!(is_empty(temporary.path()));
}

#[test]
fn inherited_descriptor_above_the_limit_does_not_prevent_startup() {
    let temporary = tempfile::tempdir().unwrap();
    let script = r#"exec 300</dev/null; ulimit -Sn 256; exec "$0" cluster run -n 1 -- true"#;
    Command::new("bash")
        .args(["-c", script, env!("CARGO_BIN_EXE_klog")])
        .env("TMPDIR", temporary.path())
        .assert()
        .code(0);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn inherited_signal_dispositions_affect_neither_exit_code_nor_nodes() {
    let temporary = tempfile::tempdir().unwrap();
    let script = r#"grep -q 'SigBlk:.0*$' /proc/$(klog cluster status --no-headers | cut -f 2)/status && exit 7"#;
    let mut command = Command::new("env");
    command.args([
        "--ignore-signal=CHLD",
        "--block-signal=USR2",
        env!("CARGO_BIN_EXE_klog"),
        "cluster",
        "run",
        "-n",
        "1",
    ]);
    command.args(["--", "sh", "-c", script]).env("TMPDIR", temporary.path()).assert().code(7);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn memory_defaults_follow_the_rlimit_unless_overridden() {
    let temporary = tempfile::tempdir().unwrap();
    let script = r#"ulimit -d 524288; exec "$0" cluster run -n 1 --set queued.max.request.bytes=777 -- \
        "$0" config get log.cleaner.dedupe.buffer.size queued.max.request.bytes"#;
    let run = Command::new("bash")
        .args(["-c", script, env!("CARGO_BIN_EXE_klog")])
        .env("TMPDIR", temporary.path())
        .assert()
        .code(0);
    let message = String::from_utf8_lossy(&run.get_output().stdout);
    assert!(message.contains("67108864") && message.contains("777"), "{message}");
}

/// Only the run receives the signal. It sends SIGTERM to the command, stops the node and removes
/// the directory.
#[test]
fn a_signal_leaves_nothing_behind() {
    for signal in shutdown_signals() {
        let run = BlockedRun::start();
        kill(Pid::from_raw(run.child.id().cast_signed()), signal).unwrap();
        assert_eq!(run.end().0, Some(128 + Signal::SIGTERM as i32));
    }
}

/// A shell does not forward SIGTERM to its children. A process in another session, such as a node
/// of another cluster, must survive.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn signal_also_stops_the_descendants_of_the_command() {
    let script = "exec 3<&0; (cat <&3 &); (trap '' TERM; exec cat <&3) & setsid sh -c 'echo \
         ready; exec cat -u' <&3; :";
    let (command, temporary) = cluster_run(&["-n", "1", "--", "sh", "-c", script]);
    let mut run = BlockedRun::spawn(command, temporary);
    until("all have started", TEST_TIMEOUT, || (run.cats().len() == 3).then_some(()));
    kill(Pid::from_raw(run.child.id().cast_signed()), Signal::SIGTERM).unwrap();
    until("the run has ended", TEST_TIMEOUT, || run.child.try_wait().unwrap());
    assert_eq!(run.cats(), ["cat\0-u\0"]);
    assert_eq!(run.end().0, Some(128 + Signal::SIGTERM as i32));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn descendants_spawned_during_shutdown_are_stopped_too() {
    let inner = "trap 'cat <&3 & exit' TERM; cat <&3 & echo ready; wait";
    let script = format!("exec 3<&0; trap 'exit 0' TERM; sh -c \"{inner}\" & wait");
    let (command, temporary) = cluster_run(&["-n", "1", "--", "sh", "-c", &script]);
    let mut run = BlockedRun::spawn(command, temporary);
    until("all have started", TEST_TIMEOUT, || (run.cats().len() == 1).then_some(()));
    kill(Pid::from_raw(run.child.id().cast_signed()), Signal::SIGTERM).unwrap();
    until("the run has ended", TEST_TIMEOUT, || run.child.try_wait().unwrap());
    assert_eq!(run.cats(), [""; 0]);
    assert_eq!(run.end().0, Some(0));
}

/// `timeout` and CI runners signal the whole process group. Many programs treat a second signal as
/// a forced exit.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn group_signal_is_not_sent_twice_and_nohup_processes_survive() {
    let inner = "trap 'echo term >&2' TERM; echo ready; cat; timeout 0.1 cat";
    let script = format!(
        "exec 3<&0; (trap '' HUP TERM; exec cat -u <&3 >/dev/null 2>&1) & sh -c \"{inner}\"; :"
    );
    let (klog, temporary) = cluster_run(&["-n", "1", "--", "sh", "-c", &script]);
    // If the tests ran under `nohup`, every process would ignore SIGHUP and none could be
    // recognized by that.
    let mut command = Command::new("env");
    command
        .arg("--default-signal=HUP")
        .arg(klog.get_program())
        .args(klog.get_args())
        .env("TMPDIR", temporary.path())
        .process_group(0);
    let mut run = BlockedRun::spawn(command, temporary);
    until("all have started", TEST_TIMEOUT, || (run.cats().len() == 2).then_some(()));
    killpg(Pid::from_raw(run.child.id().cast_signed()), Signal::SIGTERM).unwrap();
    until("the run has ended", TEST_TIMEOUT, || run.child.try_wait().unwrap());
    assert_eq!(run.cats(), ["cat\0-u\0"]);
    assert_eq!(run.end().1.lines().filter(|line| *line == "term").count(), 1);
}

#[test]
fn run_under_nohup_ignores_sighup() {
    let mut run = BlockedRun::start_with_nohup();
    kill(Pid::from_raw(run.child.id().cast_signed()), Signal::SIGHUP).unwrap();
    drop(run.child.stdin.take());
    assert_eq!(run.end().0, Some(0));
}

/// The nodes and the command must exit on their own. A running node also kills a paused one.
#[test]
fn nothing_outlives_a_killed_run() {
    for paused in [false, true] {
        let mut run = BlockedRun::start();
        if paused {
            let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
            let cluster =
                fs::read_dir(run.temporary.path()).unwrap().next().unwrap().unwrap().path();
            command.args(["cluster", "add"]).env("KLOG_CLUSTER", &cluster).assert().code(0);
            Command::new(env!("CARGO_BIN_EXE_klog"))
                .args(["cluster", "pause", "2"])
                .env("KLOG_CLUSTER", &cluster)
                .assert()
                .code(0);
        }
        // Keep stdin open, so that the command does not exit by reaching its end.
        let input = run.child.stdin.take();
        run.child.kill().unwrap();
        run.child.wait().unwrap();
        until("all that it started is gone", TEST_TIMEOUT, || {
            started_by(run.temporary.path()).is_empty().then_some(())
        });
        drop(input);
        assert_eq!(run.end().0, None);
    }
}

#[test]
fn node_death_fails_the_run() {
    let mut run = BlockedRun::start();
    kill(nodes_of(run.temporary.path())[0], Signal::SIGKILL).unwrap();
    until("the node is gone", TEST_TIMEOUT, || {
        nodes_of(run.temporary.path()).is_empty().then_some(())
    });
    drop(run.child.stdin.take());
    let (code, text) = run.end();
    assert_eq!(code, Some(1));
    assert!(text.contains("node 1 died while the command was running"), "{text}");
}

/// Starts a command that runs `klog cluster run --hold`, and reads the cluster's details.
fn hold(mut command: Command, temporary: TempDir) -> (BlockedRun, serde_json::Value) {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    (BlockedRun { child, output, temporary }, serde_json::from_str(&line).unwrap())
}

#[test]
fn hold_prints_an_environment_that_overrides_the_users_and_ends_with_stdin() {
    let (command, temporary) = cluster_run(&[
        "--hold", "--tls", "--sasl", "PLAIN", "--with", "registry", "--topic", "orders:4",
    ]);
    let (mut run, details) = hold(command, temporary);
    assert_eq!(
        details["librdkafka_properties"]["sasl.password"].as_str().unwrap(),
        details["password"]
    );
    assert_eq!(
        details["java_properties"]["ssl.truststore.location"].as_str().unwrap(),
        details["ca_file"]
    );
    assert_eq!(details["env"]["SCHEMA_REGISTRY_URL"].as_str().unwrap(), details["registry_url"]);

    let config = tempfile::tempdir().unwrap();
    fs::create_dir(config.path().join("klog")).unwrap();
    fs::write(config.path().join("klog/config.yaml"), "current: missing\n").unwrap();
    let klog = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.env("XDG_CONFIG_HOME", config.path());
        for name in [
            "KLOG_BROKERS",
            "KLOG_CLUSTER",
            "KLOG_SASL_PASSWORD",
            "KLOG_SCHEMA_REGISTRY_URL",
            "KLOG_SCHEMA_REGISTRY_USER_INFO",
        ] {
            command.env(name, "not:valid:");
        }
        command.envs(
            details["cli_env"]
                .as_object()
                .unwrap()
                .iter()
                .map(|(name, value)| (name, value.as_str().unwrap())),
        );
        command.args(arguments).assert()
    };
    klog(&["consume", "orders", "-e", "-p", "3"]).success();
    klog(&["schema", "list"]).success();
    klog(&["cluster", "kill", "1"]).success();
    assert_eq!(nodes_of(run.temporary.path()).len(), 0);
    drop(run.child.stdin.take());
    assert_eq!(run.end(), (Some(0), String::new()));
}

#[test]
fn hold_ends_with_its_parent_even_if_stdin_stays_open() {
    let temporary = tempfile::tempdir().unwrap();
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "\"$0\" cluster run --hold; true", env!("CARGO_BIN_EXE_klog")])
        .env("TMPDIR", temporary.path());
    let (mut run, _) = hold(shell, temporary);
    let _stdin = run.child.stdin.take();
    run.child.kill().unwrap();
    until("the cluster is removed", TEST_TIMEOUT, || is_empty(run.temporary.path()).then_some(()));
    run.end();
}

#[test]
fn hold_takes_a_port_and_a_first_node_id_and_reports_warnings() {
    let (command, temporary) =
        cluster_run(&["--hold", "-n2", "--first-node-id=0", "--set=node.id=7"]);
    let (mut run, details) = hold(command, temporary);
    let warnings = details["warnings"].as_array().unwrap();
    assert_eq!(warnings.len(), 1);
    assert!(warnings[0].as_str().unwrap().starts_with("node.id is ignored"), "{warnings:?}");
    let directory = Path::new(details["directory"].as_str().unwrap());
    assert_eq!(
        [0, 1, 2].map(|id| directory.join(format!("node-{id}")).exists()),
        [true, true, false]
    );

    // A fixed port is never replaced by a free one.
    let port = details["brokers"].as_str().unwrap().rsplit(':').next().unwrap();
    let (mut command, _temporary) = cluster_run(&["--hold", "--port", port]);
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains(port), "{output:?}");

    drop(run.child.stdin.take());
    assert_eq!(run.end().0, Some(0));
}

#[test]
fn hold_fails_if_a_node_died() {
    let (command, temporary) = cluster_run(&["--hold"]);
    let (mut run, _) = hold(command, temporary);
    let node = nodes_of(run.temporary.path())[0];
    kill(node, Signal::SIGKILL).unwrap();
    let mut line = String::new();
    BufReader::new(run.child.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("node 1 died"), "{line}");
    drop(run.child.stdin.take());
    assert_eq!(run.end().0, Some(1));
}

#[test]
fn invalid_topics_and_a_command_with_hold_are_usage_errors() {
    for wrong in [
        "--topic=a b",
        "--topic=",
        "--topic=a:0",
        "--topic=a:1:x",
        "--topic=a:1:1:1",
        "--topic=a:1:70000",
        "--port=x",
        "--first-node-id=-1",
        "true",
    ] {
        let (mut command, temporary) = cluster_run(&["--hold", wrong]);
        command.assert().code(2);
        assert!(is_empty(temporary.path()));
    }
}
