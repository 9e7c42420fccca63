//! `klog consume --exec`, and the progress of a search.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Instant;

use nix::sys::signal::Signal;
use tempfile::TempDir;

use crate::support::cli::{klog, lines, ok, text};
use crate::support::system::{KillOnDrop, output_within, unshare};
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, skip, until};

/// Prints its value, and then runs until the test closes klog's stdin. `cat` is a child of the
/// shell, and keeps stdout open for as long as it lives.
const HOLD: &str = r#"echo "$(cat) started"; cat <&3; echo ended"#;
const PROTOCOLS: [&str; 3] = [
    "--protocol=classic",
    "-Xpartition.assignment.strategy=cooperative-sticky",
    "--protocol=consumer",
];
const GROUP_FLAGS: [&str; 2] = ["-g", "--share"];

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
        "--set=group.share.min.record.lock.duration.ms=1000",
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
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn time_limit_kills_all_processes_of_a_command() {
    let node = node_with_records(1, 1);
    // One child has another process group, and one has another session and no environment.
    let script = r#"echo "$(cat) started"; bash -c 'set -m; cat <&3 & wait' &
        env -i setsid cat <&3 & wait"#;
    let mut member = Member::start(&node, script, "--exec-timeout 2s --retries 0");
    assert_eq!(member.wait(), (Some(1), vec!["1 started".to_owned()]));
    member.wait_for_warning("for t-0, offset 0 is still running after 1s; its limit is 2s");
    member.wait_for_warning("failed (timed out after 2s) for t-0, offset 0");
    assert_eq!(unprocessed(&node), "1\n");
}

#[test]
fn command_that_succeeds_while_klog_is_stopped_does_not_time_out() {
    let node = node_with_records(4, 1);
    let mut member = Member::start(&node, HOLD, "-e -j 4 --exec-timeout 3s --retries 0");
    assert_eq!([(); 4].map(|()| member.line().unwrap()), ["1 started"; 4]);
    member.process.signal(Signal::SIGSTOP);
    member.release();
    assert_eq!([(); 4].map(|()| member.line().unwrap()), ["ended"; 4]);
    let ended = Instant::now();
    until("the limit passes", TEST_TIMEOUT, || (ended.elapsed().as_secs() >= 3).then_some(()));
    member.process.signal(Signal::SIGCONT);
    assert_eq!(member.wait(), (Some(0), vec![]), "{}", member.stderr());
    assert_eq!(unprocessed(&node), "");
}

#[test]
fn background_process_keeps_its_stderr_and_delays_nothing() {
    let node = node_with_records(1, 2);
    ok(&node, &["topic", "create", "dlq"], b"");
    let script = "{ cat <&3; echo late >&2; } > /dev/null & echo early $(cat) >&2; false";
    let mut member = Member::start(&node, script, "-e --retries 0 --dead-letter dlq");
    until("klog exits", TEST_TIMEOUT, || member.process.0.try_wait().unwrap());
    let letters = text(&node, &["consume", "dlq", "-e", "--jq", ".headers[-1].value"]);
    assert_eq!(letters, "early 1\nearly 2\n");
    member.release();
    member.wait_for_warning("late\nlate\n");
}

/// Runs a script in a shell with job control on a terminal. `take` consumes topic `t` in group `g`.
fn on_terminal(node: &Node, group_flag: &str, script: &str) -> Terminal {
    let take = format!(r#"take() {{ "$0" consume t -b {} {group_flag} g "$@"; }}"#, node.address());
    let mut shell = Command::new("setsid");
    shell.args(["--ctty", "env", "--default-signal=INT,TSTP", "bash", "-c"]);
    shell.args([&format!("set -m; {take}; {script}"), env!("CARGO_BIN_EXE_klog")]);
    Terminal::start(shell)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn command_has_no_terminal() {
    for flag in GROUP_FLAGS {
        let node = node_with_records(1, 1);
        let command = "cat /dev/tty; [ -t 1 ] || [ -t 2 ] || { echo a; echo b >&2; cat; }";
        let terminal = on_terminal(&node, flag, &format!("take -c 1 --exec '{command}'"));
        terminal.wait_for_text("\na\nb\n1\n");
        assert!(terminal.text().starts_with("cat: /dev/tty: "), "{}", terminal.text());
        terminal.wait_for_success();
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ctrl_c_interrupts_the_commands_of_a_share_group() {
    for (trap, ending) in [("-", "signal: 2"), ("exit 0", "exit status: 0")] {
        let node = node_with_records(1, 1);
        let command = format!(r#"trap "{trap}" INT; cat; while :; do sleep 0.1; done"#);
        let script = format!("take --exec '{command}'");
        let mut terminal = on_terminal(&node, "--share", &script);
        terminal.wait_for_text("1\n");
        terminal.press("\x03");
        terminal.wait_for_text(&format!("the command was interrupted ({ending}"));
        assert_eq!(text(&node, &["consume", "t", "--share", "g", "-e"]), "1\n");
    }
}

/// Presses Ctrl-Z while a command runs for the only record, and waits until all its processes have
/// stopped. Enter then runs `fg`, and a line in the returned FIFO ends the command.
fn suspend_command(node: &Node, group_flag: &str, flags: &str) -> (Terminal, File) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("fifo");
    nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let fifo = File::options().read(true).write(true).open(&path).unwrap();
    let command = r#"setsid sh -c "echo pids $$ \$\$ .; read line <&3"; echo command ended"#;
    let script = format!(
        "take -e {flags} --exec '{command}' 3< {}; echo stopped $?; read; fg; echo exit $?",
        path.display()
    );
    let mut terminal = on_terminal(node, group_flag, &script);
    terminal.wait_for_text(" .\n");
    let screen = terminal.text();
    terminal.press("\x1a");
    terminal.wait_for_text("stopped 148");
    for pid in screen.split_whitespace().skip(1).take(2) {
        until("the command stops", TEST_TIMEOUT, || {
            let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
            status.contains("(stopped)").then_some(())
        });
    }
    (terminal, fifo)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ctrl_z_stops_the_command_and_fg_continues_it() {
    for flag in GROUP_FLAGS {
        let node = node_with_records(1, 1);
        let (mut terminal, mut fifo) = suspend_command(&node, flag, "");
        fifo.write_all(b"\n").unwrap();
        terminal.press("\n");
        terminal.wait_for_text("command ended\nexit 0");
        assert!(!terminal.text().contains("killed"), "{}", terminal.text());
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn fg_does_not_continue_a_command_whose_record_another_member_has_taken() {
    let session = "-Xsession.timeout.ms=2000 -Xheartbeat.interval.ms=100";
    for (flag, flags) in [("-g", session), ("--share", "")] {
        let node = node_with_records(1, 1);
        ok(&node, &["group", "config", "set", "g", "share.record.lock.duration.ms=2000"], b"");
        let (mut terminal, mut fifo) = suspend_command(&node, flag, flags);
        fifo.write_all(b"\n").unwrap();
        assert_eq!(text(&node, &["consume", "t", flag, "g", "-c", "1"]), "1\n");
        terminal.press("\n");
        terminal.wait_for_text("exit 0");
        let screen = terminal.text();
        assert!(screen.contains("killed the command for t-0, offset 0"), "{screen}");
        assert!(!screen.contains("command ended"), "{screen}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn first_signal_ends_an_endless_expression_and_skips_no_record() {
    for endless in ["until(false;.)", "last(range(1e18))"] {
        let node = node_with_records(1, 1);
        let mut member = Member::start(&node, "cat", &format!("--on-error skip --jq {endless}"));
        // Nothing else takes half a second of user time, which is field 14 in hundredths.
        until("the expression runs", TEST_TIMEOUT, || {
            let stat = fs::read_to_string(format!("/proc/{}/stat", member.process.0.id())).unwrap();
            (stat.split(' ').nth(13).unwrap().parse::<u32>().unwrap() >= 50).then_some(())
        });
        member.process.signal(Signal::SIGTERM);
        assert_eq!(member.wait(), (Some(1), vec![]));
        member.wait_for_warning("interrupted while --jq was still running at t-0, offset 0");
        assert_eq!(unprocessed(&node), "1\n");
    }
}

#[test]
fn pid_1_reaps_orphans() {
    let namespace = || unshare(&["--pid", "--fork", "--mount-proc", "--kill-child"]);
    if !namespace().arg("true").output().is_ok_and(|output| output.status.success()) {
        return skip("PID namespaces");
    }
    for flag in GROUP_FLAGS {
        let node = node_with_records(1, 3);
        // A signal can be sent to a zombie until it is reaped.
        let script = "orphan=$(sleep 100 > /dev/null & echo $!); kill $orphan; \
            while kill -0 $orphan; do sleep 0.01; done; echo $PPID $(cat)";
        let mut command = namespace();
        command.args([env!("CARGO_BIN_EXE_klog"), "consume", "t", "-b", node.address()]);
        command.args([flag, "g", "-c", "3", "--exec", script]);
        let output = output_within(&mut command, TEST_TIMEOUT);
        assert!(output.status.success() && output.stdout == b"1 1\n1 2\n1 3\n", "{output:?}");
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

#[test]
fn failure_in_any_stage_of_a_pipeline_fails_the_record() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n2\n3\n");
    let cases = [
        ("grep -v 2 | cat", Some(1), "1\n", "exit status: 1"),
        ("cat | grep -v 2 | cat", Some(1), "1\n", "exit status: 1"),
        ("no-such-program | cat", Some(1), "", "cannot be run"),
        ("yes | head -1", Some(0), "y\ny\ny\n", ""),
        ("{ grep -v 2 | cat; }", Some(0), "1\n3\n", ""),
    ];
    for flags in [&["--retries", "0", "-g"][..], &["--retry-delay", "0s", "--share"]] {
        for (index, (command, code, stdout, stderr)) in cases.into_iter().enumerate() {
            let group = format!("g{}{index}", flags[2]);
            let arguments = [&["consume", "t", "-e", "--exec", command], flags, &[&group]].concat();
            let output = klog(&node, &arguments, b"");
            assert!(
                output.status.code() == code
                    && output.stdout.starts_with(stdout.as_bytes())
                    && String::from_utf8_lossy(&output.stderr).contains(stderr),
                "{arguments:?}: {output:?}"
            );
            if code == Some(1) {
                let next = klog(&node, &["consume", "t", "-e", flags[2], &group], b"").stdout;
                assert!(next.contains(&b'2'), "{arguments:?}: {next:?}");
            }
        }
    }
}

/// Checks that `--exec` prints what `sh` does, and returns the statuses of the command in both.
#[track_caller]
fn statuses(node: &Node, command: &str) -> [i32; 2] {
    let plain = Command::new("/bin/sh").args(["-c", "--", command]).output().unwrap();
    // Each command has its own group.
    let group = String::from_iter(command.bytes().map(|byte| format!("{byte:02x}")));
    let arguments = ["consume", "t", "-e", "--retries", "0", "-g", &group, "--exec", command];
    let output = klog(node, &arguments, b"");
    assert_eq!(output.stdout, plain.stdout, "{command}");
    let stderr = String::from_utf8_lossy(&output.stderr);
    let status = stderr.split_once("exit status: ").map_or(0, |(_, rest)| {
        rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap()
    });
    assert_eq!(output.status.success(), status == 0, "{command}: {stderr}");
    [plain.status.code().unwrap(), status]
}

#[test]
fn failed_stage_of_the_last_pipeline_is_found_in_any_layout() {
    let node = node_with_records(1, 1);
    for (command, status) in [
        ("false | cat", 1),
        ("echo a | (exit 3) | cat", 3),
        ("no-such-program | cat", 127),
        ("false |\ncat", 1),
        ("true |\n false | \\\n cat", 1),
        ("IFS=1; false | cat", 1),
        ("exec false | cat", 1),
        ("true && false | cat", 1),
        ("false || false | cat", 1),
        ("set -eu; IFS=,; { false; echo no; } | cat", 1),
        ("false |\n # a |\n cat; # b | c\n\n# d", 1),
        ("false <<END | cat\na | b; c\nEND\n", 1),
        ("exec 8>&1; { echo a >&8; false; } | cat", 1),
        ("false 2>&1 | while read -r a; do echo $a | cat; done", 1),
    ] {
        assert_eq!(statuses(&node, command), [0, status], "{command}");
    }
}

#[test]
fn other_commands_behave_as_in_sh() {
    let node = node_with_records(1, 1);
    for command in [
        "if yes | grep -q y; then echo alert; fi",
        "set -e; id=$(yes | head -c 8); echo $id",
        "yes | head -1",
        "true | (exit 141)",
        "false | exit 4",
        "set -e; true | false",
        "false | cat; echo done",
        "false | cat && echo yes",
        "false | cat || echo no",
        "false && echo a | cat",
        "{ false | cat; }",
        "false | cat &",
        "! true | false",
        "false; echo $? | cat",
        "a=1; f() { echo $a; }; f | cat",
        "echo 'false | a' \\| b # | c",
        "echo a | case a in a|b) cat;; esac",
        "readonly code=1 last=1; IFS=0; true | cat",
    ] {
        let [plain, watched] = statuses(&node, command);
        assert_eq!(watched, plain, "{command}");
    }
}
