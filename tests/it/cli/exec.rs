//! `klog consume -g --exec`, and the progress of a search.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};

use nix::sys::signal::Signal;
use tempfile::TempDir;

use crate::support::cli::{klog, lines, ok, text};
use crate::support::system::KillOnDrop;
use crate::support::terminal::Terminal;
use crate::support::transcript::check_against;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Prints its value, and then runs until the test closes klog's stdin. `cat` is a child of the
/// shell, and keeps stdout open for as long as it lives.
const HOLD: &str = r#"echo "$(cat) started"; cat <&3; echo ended"#;
const PROTOCOLS: [&str; 3] = [
    "--protocol=classic",
    "-Xpartition.assignment.strategy=cooperative-sticky",
    "--protocol=consumer",
];

/// A member of group `g` that consumes topic `t`.
struct Member {
    process: KillOnDrop,
    stdout: Receiver<String>,
    directory: TempDir,
}

impl Member {
    /// The command can read klog's stdin as descriptor 3.
    fn start(node: &Node, script: &str, flags: &str) -> Member {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", r#"exec "$0" "$@" 3<&0"#, env!("CARGO_BIN_EXE_klog")]);
        command.args(["consume", "t", "-g", "g", "-b", node.address(), "--exec", script]);
        command.arg("-Xheartbeat.interval.ms=100").args(flags.split_whitespace());
        command.stderr(File::create(directory.path().join("stderr")).unwrap());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let (sender, stdout) = mpsc::channel();
        std::thread::spawn(move || lines.try_for_each(|line| sender.send(line.unwrap())));
        Member { process: KillOnDrop(child), stdout, directory }
    }

    /// Returns `None` once klog and all processes of its commands have ended.
    fn line(&mut self) -> Option<String> {
        let line = self.stdout.recv_timeout(TEST_TIMEOUT);
        assert_ne!(line, Err(RecvTimeoutError::Timeout), "{}", self.stderr());
        line.ok()
    }

    fn stderr(&self) -> String {
        fs::read_to_string(self.directory.path().join("stderr")).unwrap()
    }

    #[track_caller]
    fn wait_for_warning(&self, words: &str) {
        until(words, TEST_TIMEOUT, || self.stderr().contains(words).then_some(()));
    }

    /// Lets the commands of [`HOLD`] end.
    fn release(&mut self) {
        drop(self.process.0.stdin.take());
    }

    /// Returns the exit code and the remaining output.
    fn wait(&mut self) -> (Option<i32>, Vec<String>) {
        let status = until("klog exits", TEST_TIMEOUT, || self.process.0.try_wait().unwrap());
        (status.code(), std::iter::from_fn(|| self.line()).collect())
    }
}

/// Starts a broker whose topic `t` has the values 1 to `count` in each partition.
fn node_with_records(partitions_count: u32, count: u32) -> Node {
    let node = Node::start_with(&[
        "--set=group.min.session.timeout.ms=1000",
        "--set=group.consumer.min.heartbeat.interval.ms=100",
        "--set=group.consumer.heartbeat.interval.ms=100",
    ]);
    ok(&node, &["topic", "create", "t", "-p", &partitions_count.to_string()], b"");
    for partition in 0..partitions_count {
        ok(&node, &["produce", "t", "-p", &partition.to_string()], lines(1..=count).as_bytes());
    }
    node
}

fn unprocessed(node: &Node) -> String {
    text(node, &["consume", "t", "-g", "g", "-e", "-Xenable.auto.commit=false"])
}

#[test]
fn retries_dead_letters_and_batches() {
    check_against("exec", &Node::start(), &[]);
}

#[test]
fn sigterm_waits_for_the_command_and_commits_it() {
    let node = node_with_records(1, 2);
    let mut member = Member::start(&node, HOLD, "");
    assert_eq!(member.line().unwrap(), "1 started");
    member.process.signal(Signal::SIGTERM);
    member.wait_for_warning("finishing pending work");
    member.release();
    assert_eq!(member.wait(), (Some(0), vec!["ended".to_owned()]));
    assert_eq!(unprocessed(&node), "2\n");
}

#[test]
fn run_fails_if_its_last_commit_is_rejected() {
    let node = node_with_records(1, 1);
    let mut member = Member::start(&node, HOLD, "-e");
    assert_eq!(member.line().unwrap(), "1 started");
    ok(&node, &["topic", "delete", "t", "-y"], b"");
    member.release();
    assert_eq!(member.wait(), (Some(1), vec!["ended".to_owned()]), "{}", member.stderr());
}

#[test]
fn shutdown_kills_a_command_that_exceeds_the_poll_interval() {
    let node = node_with_records(1, 1);
    // With job control, bash moves the job to a process group of its own.
    let script = r#"bash -c 'set -m; { echo "1 started"; cat; } <&3 & wait'"#;
    let mut member = Member::start(&node, script, "-Xmax.poll.interval.ms=3000");
    assert_eq!(member.line().unwrap(), "1 started");
    member.process.signal(Signal::SIGTERM);
    assert_eq!(member.wait(), (Some(0), vec![]));
    assert!(member.stderr().contains("killed the command for t-0, offset 0"));
    assert_eq!(unprocessed(&node), "1\n");
}

#[test]
fn commands_do_not_outlive_a_killed_member() {
    let node = node_with_records(2, 1);
    let mut member = Member::start(&node, HOLD, "-j 2");
    assert_eq!([member.line().unwrap(), member.line().unwrap()], ["1 started"; 2]);
    member.process.signal(Signal::SIGKILL);
    assert_eq!(member.wait(), (None, vec![]));
}

#[test]
fn rebalance_waits_for_commands_so_that_none_runs_twice() {
    for protocol in PROTOCOLS {
        let node = node_with_records(2, 2);
        let mut first = Member::start(&node, HOLD, &format!("-v -j 2 {protocol}"));
        assert_eq!([first.line().unwrap(), first.line().unwrap()], ["1 started"; 2]);
        let mut second = Member::start(&node, HOLD, protocol);
        second.release();
        first.wait_for_warning("before the rebalance");
        first.release();
        until("all records are committed", TEST_TIMEOUT, || {
            (klog(&node, &["group", "export", "g"], b"").stdout == b"t,0,2\nt,1,2\n").then_some(())
        });

        let mut output = Vec::new();
        for member in [&mut first, &mut second] {
            member.process.signal(Signal::SIGTERM);
            output.extend(member.wait().1);
        }
        output.sort();
        let expected = ["2 started", "2 started", "ended", "ended", "ended", "ended"];
        assert_eq!(output, expected, "{protocol}");
    }
}

#[test]
fn rebalance_kills_a_command_that_exceeds_its_time() {
    for protocol in PROTOCOLS {
        let node = node_with_records(2, 1);
        let flags = format!("-j 2 -Xmax.poll.interval.ms=3000 {protocol}");
        let mut first = Member::start(&node, HOLD, &flags);
        assert_eq!([first.line().unwrap(), first.line().unwrap()], ["1 started"; 2]);
        let mut second = Member::start(&node, HOLD, protocol);
        assert_eq!(second.line().unwrap(), "1 started", "{protocol}");
        first.wait_for_warning("killed the command");
    }
}

#[test]
fn command_is_killed_when_the_session_expires() {
    for protocol in PROTOCOLS {
        let node = node_with_records(1, 1);
        let mut member =
            Member::start(&node, HOLD, &format!("-Xsession.timeout.ms=3000 {protocol}"));
        assert_eq!(member.line().unwrap(), "1 started");
        node.pause();
        member.wait_for_warning("session has expired");
        node.signal(Signal::SIGCONT);
        assert_eq!(member.line().unwrap(), "1 started", "{protocol}");
    }
}

#[test]
fn long_search_shows_progress_until_it_prints_a_match() {
    let node = node_with_records(1, 1);
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["consume", "t", "-b", node.address(), "-o0:9000", "--grep=v:needle"]);
    let terminal = Terminal::start(command);
    until("the progress appears", TEST_TIMEOUT, || {
        ok(&node, &["produce", "t"], b"hay\n");
        terminal.text().contains("/9,000 ").then_some(())
    });
    assert!(terminal.text().starts_with("searched "), "{}", terminal.text());
    ok(&node, &["produce", "t"], b"needle\n");
    terminal.wait_for_text("needle");
    assert!(terminal.text().starts_with("needle\n"), "{}", terminal.text());
    ok(&node, &["produce", "t"], lines(1..=9000).as_bytes());
    terminal.wait_for_success();
}
