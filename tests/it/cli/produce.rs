//! `klog produce`: signals, closed pipes, the `--failed` file, outages and batch sizes.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::cli::{check, klog, lines, ok};
use crate::support::http::{get, http_address};
use crate::support::produce_process::{spawn_producer, wait_for_exit};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::{RawConnection, metadata_request};
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

fn start(node: &Node, arguments: &[&str]) -> (Child, ChildStdin) {
    let mut child = writer(node, arguments).spawn().unwrap();
    let stdin = child.stdin.take().unwrap();
    (child, stdin)
}

fn writer(node: &Node, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address(), "produce", "t"]).args(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn node_with_topic() -> Node {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    node
}

/// Creates a file with `count` lines.
fn input_of(count: u32) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, lines(1..=count)).unwrap();
    file
}

/// Waits until the log has a record, committed or not.
fn wait_until_written(node: &Node) {
    let first = ["consume", "t", "-e", "-c", "1", "-X", "isolation.level=read_uncommitted"];
    until("something is written", TEST_TIMEOUT, || {
        (!ok(node, &first, b"").is_empty()).then_some(())
    });
}

fn interrupt(child: &Child) {
    // If the child has already exited, the caller sees that anyway.
    let _ = kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT);
}

fn stored(node: &Node) -> String {
    String::from_utf8(ok(node, &["consume", "t", "-e"], b"")).unwrap()
}

#[test]
fn first_signal_flushes_complete_records_and_exits() {
    let node = node_with_topic();
    let (child, mut stdin) = start(&node, &[]);
    stdin.write_all(b"a\nb\nunfinished").unwrap();
    until("whole lines are stored though input goes on", TEST_TIMEOUT, || {
        (stored(&node) == "a\nb\n").then_some(())
    });
    interrupt(&child);
    let (code, stderr) = wait_for_exit(child);
    assert_eq!(code, Some(1), "{stderr}");
    assert!(
        stderr.contains("discarded 10 bytes of an incomplete record")
            && stderr.contains("nothing after record 2"),
        "{stderr}"
    );
    assert_eq!(stored(&node), "a\nb\n");
    // If no input was dropped the exit is successful, even while `--rate` delays the next record.
    for pace in [&[][..], &["--rate", "1"]] {
        let before = stored(&node);
        let (child, mut stdin) = start(&node, pace);
        stdin.write_all(b"c\n").unwrap();
        until("it is stored", TEST_TIMEOUT, || {
            (stored(&node) == format!("{before}c\n")).then_some(())
        });
        interrupt(&child);
        let (code, stderr) = wait_for_exit(child);
        assert_eq!(code, Some(0), "{pace:?}: {stderr}");
    }
}

/// `klog produce t -l dump && rm dump` must not delete records that were not stored.
#[test]
fn signal_before_the_end_of_a_file_is_a_failure() {
    let node = node_with_topic();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("lines");
    std::fs::write(&file, lines(1..=1000)).unwrap();
    for input in ["-l", "--whole"] {
        // The only input is a FIFO that never reaches its end.
        let pipe = dir.path().join(format!("pipe{input}"));
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let (child, _stdin) = start(&node, &[input, pipe.to_str().unwrap()]);
        let mut pipe = std::fs::File::options().write(true).open(&pipe).unwrap();
        pipe.write_all(b"a\n").unwrap();
        if input == "-l" {
            until("it is stored", TEST_TIMEOUT, || (stored(&node) == "a\n").then_some(()));
        }
        interrupt(&child);
        let (code, stderr) = wait_for_exit(child);
        assert!(
            code == Some(1) && stderr.contains("interrupted before the end of the input"),
            "{input}: {code:?} {stderr}"
        );
    }
    let (child, _stdin) = start(&node, &["--rate", "50", "-l", file.to_str().unwrap()]);
    until("some are stored", TEST_TIMEOUT, || (stored(&node).lines().count() > 2).then_some(()));
    interrupt(&child);
    let (code, stderr) = wait_for_exit(child);
    assert!(
        code == Some(1) && stderr.contains("interrupted before the end of the input"),
        "{code:?} {stderr}"
    );
    // Unread bytes in a pipe count as input too.
    let (child, mut stdin) = start(&node, &["--rate", "1"]);
    stdin.write_all("last\n".repeat(200).as_bytes()).unwrap();
    until("the first is stored", TEST_TIMEOUT, || stored(&node).ends_with("last\n").then_some(()));
    interrupt(&child);
    assert_eq!(wait_for_exit(child).0, Some(1));
}

#[test]
fn second_signal_exits_immediately() {
    let node = node_with_topic();
    let (mut child, mut stdin) = start(&node, &["-T"]);
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut taken = String::new();
    stdin.write_all(b"a\n").unwrap();
    stdout.read_line(&mut taken).unwrap();
    // Pause the node so that the flush hangs.
    node.pause();
    stdin.write_all(b"b\n").unwrap();
    stdout.read_line(&mut taken).unwrap();
    assert_eq!(taken, "a\nb\n");
    interrupt(&child);
    let mut message = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(message.any(|line| line.contains("a second signal")), "it says how to end the wait");
    let status = until("a later signal ended it", TEST_TIMEOUT, || {
        interrupt(&child);
        child.try_wait().unwrap()
    });
    node.signal(Signal::SIGCONT);
    assert_eq!(status.code(), Some(130));
}

#[test]
fn closed_stdout_is_not_a_failure() {
    let node = node_with_topic();
    let (mut child, mut stdin) = start(&node, &["-T"]);
    stdin.write_all(b"a\n").unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    assert_eq!(line, "a\n");
    drop(stdout);
    stdin.write_all(b"b\n").unwrap();
    drop(stdin);
    let (code, stderr) = wait_for_exit(child);
    assert_eq!(code, Some(0), "{stderr}");
    check(&node, &["consume", "t", "-e"], "a\nb\n");
}

#[test]
fn closed_stdout_does_not_hide_a_failure() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-c", "max.message.bytes=1000"], b"");
    let input = format!("b\n{}\n", "x".repeat(5000));
    for transactions in [&[][..], &["--txn", "id", "--txn-every", "1"]] {
        let (mut child, mut stdin) = start(&node, &[&["--report", "%i\\n"], transactions].concat());
        stdin.write_all(b"a\n").unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        stdout.read_line(&mut line).unwrap();
        assert_eq!(line, "1\n");
        drop(stdout);
        stdin.write_all(input.as_bytes()).unwrap();
        drop(stdin);
        let (code, stderr) = wait_for_exit(child);
        assert!(
            code == Some(1) && stderr.contains("record 3: "),
            "{transactions:?}: {code:?} {stderr}"
        );
    }
}

/// Records wait up to two minutes for a broker, so the user needs to know why.
#[test]
fn producer_warns_when_no_broker_is_reachable() {
    let mut node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (mut child, mut stdin) = start(&node, &[]);
    stdin.write_all(b"a\n").unwrap();
    until("it is stored", TEST_TIMEOUT, || (stored(&node) == "a\n").then_some(()));
    node.kill();
    stdin.write_all(b"b\n").unwrap();
    let mut line = String::new();
    BufReader::new(child.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(
        line.contains("no broker can be reached") && line.contains("delivery.timeout.ms"),
        "{line}"
    );
    child.kill().unwrap();
    child.wait().unwrap();
}

/// The same applies if only some records are waiting.
#[test]
fn producer_names_the_leaderless_partition() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -n 2 -d --port auto").assert_success();
    sandbox.klog(&["topic", "create", "t", "--assign", "1,2"]).assert_success();
    let mut writer = sandbox.command(&["produce", "t", "-J", "-q", "--report", "%p\\n"]);
    let mut writer =
        writer.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = writer.stdin.take().unwrap();
    stdin.write_all(b"{\"partition\":0}\n").unwrap();
    let mut line = String::new();
    BufReader::new(writer.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "0\n");
    sandbox.cluster("kill 2").assert_success();
    stdin.write_all(b"{\"partition\":1}\n").unwrap();
    line.clear();
    BufReader::new(writer.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("t-1 has no leader") && line.contains("delivery.timeout.ms"), "{line}");
    writer.kill().unwrap();
    writer.wait().unwrap();
}

#[cfg(target_os = "linux")]
#[test]
fn terminal_hangup_aborts_the_transaction() {
    use nix::fcntl::OFlag;
    use nix::pty::{grantpt, posix_openpt, unlockpt};
    use std::os::unix::fs::OpenOptionsExt as _;
    let node = node_with_topic();
    let mut keyboard = posix_openpt(OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC).unwrap();
    grantpt(&keyboard).and_then(|()| unlockpt(&keyboard)).unwrap();
    // It is not a controlling terminal, so no SIGHUP arrives. A shell would forward SIGHUP only
    // after the input has ended.
    let terminal = File::options()
        .read(true)
        .custom_flags(OFlag::O_NOCTTY.bits())
        .open(nix::pty::ptsname_r(&keyboard).unwrap())
        .unwrap();
    let child = writer(&node, &["--txn", "id"]).stdin(terminal).spawn().unwrap();
    keyboard.write_all(b"a\n").unwrap();
    wait_until_written(&node);
    drop(keyboard);
    let (code, stderr) = wait_for_exit(child);
    assert!(code == Some(1) && stderr.contains("was aborted"), "{stderr}");
}

#[test]
fn producing_is_not_blocked_by_an_unread_report() {
    let node = node_with_topic();
    let input = input_of(100_000);
    let (mut child, _stdin) = start(
        &node,
        &["-l", input.path().to_str().unwrap(), "--report", "%o\\n", "-X", "batch.size=16384"],
    );
    until("all are stored", TEST_TIMEOUT, || (stored(&node) == lines(1..=100_000)).then_some(()));
    assert!(io::read_to_string(child.stdout.take().unwrap()).unwrap() == lines(0..=99_999));
    assert_eq!(wait_for_exit(child).0, Some(0));
}

#[test]
fn signal_aborts_the_transaction_despite_blocked_stdout() {
    let node = node_with_topic();
    let input = input_of(1_000_000);
    let (mut child, _stdin) =
        start(&node, &["-l", input.path().to_str().unwrap(), "--txn", "id", "-T"]);
    wait_until_written(&node);
    ok(&node, &["produce", "t"], b"behind\n");
    interrupt(&child);
    until("it is aborted", TEST_TIMEOUT, || (stored(&node) == "behind\n").then_some(()));
    let status = until("a later signal ended it", TEST_TIMEOUT, || {
        interrupt(&child);
        child.try_wait().unwrap()
    });
    assert_eq!(status.code(), Some(130));
}

#[test]
fn signal_is_handled_between_transactions() {
    let node = node_with_topic();
    let input = input_of(100_000);
    let (child, _stdin) =
        start(&node, &["-l", input.path().to_str().unwrap(), "--txn", "id", "--txn-every", "1"]);
    wait_until_written(&node);
    interrupt(&child);
    let (code, stderr) = wait_for_exit(child);
    assert!(code == Some(1) && stderr.contains("interrupted before the end"), "{stderr}");
    assert!(stored(&node).lines().count() < 100_000);
}

#[test]
fn signal_interrupts_opening_a_named_pipe() {
    let node = node_with_topic();
    let dir = tempfile::tempdir().unwrap();
    let input = input_of(1);
    let pipe = dir.path().join("pipe");
    nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let (child, _stdin) =
        start(&node, &["-l", input.path().to_str().unwrap(), pipe.to_str().unwrap()]);
    wait_until_written(&node);
    interrupt(&child);
    assert_eq!(wait_for_exit(child).0, Some(1));
    // Without a signal, the command waits for the pipe's writer.
    let (child, _stdin) =
        start(&node, &["-l", input.path().to_str().unwrap(), pipe.to_str().unwrap()]);
    until("the first file is stored", TEST_TIMEOUT, || (stored(&node) == "1\n1\n").then_some(()));
    fs::write(&pipe, "2\n").unwrap();
    assert_eq!((wait_for_exit(child).0, stored(&node).as_str()), (Some(0), "1\n1\n2\n"));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn stdout_write_error_does_not_hide_committed_records() {
    let node = node_with_topic();
    let input = input_of(5);
    for shown in [&["-T"][..], &["--report", "%o"]] {
        let mut command = writer(
            &node,
            &[&["-l", input.path().to_str().unwrap(), "--txn", "id"], shown].concat(),
        );
        let (code, stderr) =
            wait_for_exit(command.stdout(File::create("/dev/full").unwrap()).spawn().unwrap());
        assert!(
            code == Some(1)
                && ["No space left", "5 records", "committed"]
                    .iter()
                    .all(|words| stderr.contains(words)),
            "{stderr}"
        );
    }
}

/// The previous `--failed` file may be this run's input, through a pipe.
#[test]
fn interrupted_run_keeps_the_previous_and_new_failed_files() {
    let node = node_with_topic();
    let dir = tempfile::tempdir().unwrap();
    let failed = dir.path().join("failed");
    for (before, kept) in [("first\n", "failed.before"), ("second\n", "failed.before2")] {
        fs::write(&failed, before).unwrap();
        let (child, mut stdin) = start(&node, &["-J", "--failed", failed.to_str().unwrap()]);
        stdin.write_all(b"no json\n").unwrap();
        until("it is in the file", TEST_TIMEOUT, || {
            fs::read_to_string(&failed).is_ok_and(|text| text.contains("no json")).then_some(())
        });
        interrupt(&child);
        let stderr = wait_for_exit(child).1;
        assert!(stderr.contains(kept), "{stderr}");
        assert_eq!(fs::read_to_string(dir.path().join(kept)).unwrap(), before);
    }
    ok(&node, &["produce", "t", "--failed", failed.to_str().unwrap()], b"a\n");
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 3, "a completed run keeps no backup");
}

/// As with `cat new failed | klog produce --failed failed`.
#[test]
fn previous_failed_file_is_kept_if_a_pipe_may_not_have_read_it() {
    for (input, name) in [(&[][..], "failed"), (&["-l", "/dev/stdin"], "failed"), (&[], "link")] {
        let node = node_with_topic();
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("failed", dir.path().join("link")).unwrap();
        let failed = dir.path().join(name);
        fs::write(&failed, "before\n").unwrap();
        let (child, mut stdin) =
            start(&node, &[&["-J", "--failed", failed.to_str().unwrap()], input].concat());
        stdin.write_all(b"no json\n").unwrap();
        until("it is in the file", TEST_TIMEOUT, || {
            fs::read_to_string(&failed).is_ok_and(|text| text.contains("no json")).then_some(())
        });
        drop(stdin);
        assert!(wait_for_exit(child).1.contains("failed.before"), "{input:?}");
        assert_eq!(fs::read_to_string(dir.path().join("failed.before")).unwrap(), "before\n");
    }
}

/// As with `sed MISTAKE failed | klog produce --failed failed`.
#[test]
fn previous_failed_file_is_kept_if_the_pipe_supplied_fewer_records() {
    let node = node_with_topic();
    for (input, stays) in [("", true), ("1\n", true), ("1\n2\n", false)] {
        let dir = tempfile::tempdir().unwrap();
        let failed = dir.path().join("failed");
        fs::write(&failed, "1\n2\n").unwrap();
        ok(&node, &["produce", "t", "--failed", failed.to_str().unwrap()], input.as_bytes());
        assert_eq!(
            fs::read_to_string(dir.path().join("failed.before")).ok().as_deref(),
            stays.then_some("1\n2\n"),
            "{input:?}"
        );
    }
}

#[test]
fn previous_failed_file_stays_readable_if_it_cannot_be_renamed() {
    let node = node_with_topic();
    let dir = tempfile::tempdir().unwrap();
    let failed = dir.path().join("f".repeat(255));
    fs::write(&failed, "before\n").unwrap();
    let reader = File::open(&failed).unwrap();
    ok(&node, &["produce", "t", "--failed", failed.to_str().unwrap()], b"a\n");
    assert_eq!(io::read_to_string(reader).unwrap(), "before\n");
}

/// As with `2>&1 | less`.
#[test]
fn report_and_error_lines_do_not_interleave_in_one_pipe() {
    let node = node_with_topic();
    let input = tempfile::NamedTempFile::new().unwrap();
    fs::write(&input, format!("{}no json\n", "{\"value\":\"a\"}\n".repeat(2000)).repeat(150))
        .unwrap();
    let (reader, pipe) = io::pipe().unwrap();
    let flags = [
        "-J",
        "-l",
        input.path().to_str().unwrap(),
        "--report",
        "stored %i\\n",
        "--failed",
        "/dev/stdout",
    ];
    let mut child =
        writer(&node, &flags).stdout(pipe.try_clone().unwrap()).stderr(pipe).spawn().unwrap();
    let is_whole = |line: &str| match line.strip_prefix("stored ") {
        Some(number) => number.parse::<u32>().is_ok(),
        None => {
            line.starts_with("klog: ") && !line.contains("stored 1")
                || serde_json::from_str::<serde_json::Map<_, _>>(line).is_ok()
        }
    };
    // Read byte by byte, so that the pipe fills up.
    let torn: Vec<String> = BufReader::with_capacity(1, reader)
        .lines()
        .map(Result::unwrap)
        .filter(|line| !is_whole(line))
        .collect();
    assert_eq!((child.wait().unwrap().code(), torn), (Some(1), Vec::new()));
}

#[test]
fn interrupted_benchmark_is_a_failure() {
    // The benchmark waits either for its rate limit or for buffer space.
    for load in [["--rate", "10"], ["-X", "buffer.memory=8000000"]] {
        let node = node_with_topic();
        ok(&node, &["quota", "set", "--client-defaults", "producer_byte_rate=10000"], b"");
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(["-b", node.address(), "bench", "produce", "-t", "t"])
            .args(load)
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let child = command.spawn().unwrap();
        wait_until_written(&node);
        interrupt(&child);
        let (code, stderr) = wait_for_exit(child);
        assert!(code == Some(1) && stderr.contains("interrupted before the end"), "{stderr}");
    }
}

#[test]
fn oversized_record_is_rejected_after_a_small_one() {
    let node = node_with_topic();
    let output = klog(
        &node,
        &["produce", "t", "-X", "max.request.size=5000"],
        format!("a\n{}\nb\n", "x".repeat(9000)).as_bytes(),
    );
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("max.request.size"),
        "{output:?}"
    );
    check(&node, &["consume", "t", "-e"], "a\nb\n");
}

#[test]
fn input_without_delimiters_does_not_exhaust_memory() {
    let node = node_with_topic();
    let (child, mut stdin) = start(&node, &["-X", "max.request.size=1000"]);
    // A record that is merely too large does not affect the others.
    stdin.write_all(&[&b"first\n"[..], &[b'x'; 3 << 20], b"\nsecond\n"].concat()).unwrap();
    let written = io::copy(&mut io::repeat(0).take(100 << 20), &mut stdin);
    drop(stdin);
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(written.is_err() && output.status.code() == Some(1), "{stderr}");
    assert!(
        stderr.contains("record 4: still incomplete after 64")
            && stderr.contains("max.request.size"),
        "{stderr}"
    );
    check(&node, &["consume", "t", "-e"], "first\nsecond\n");
}

#[test]
fn large_record_is_sent_while_more_input_trickles_in() {
    let node = node_with_topic();
    ok(&node, &["topic", "config", "set", "t", "max.message.bytes=9000000"], b"");
    let (mut child, mut stdin) = start(&node, &[]);
    stdin.write_all(&[&[b'x'; 3 << 20][..], b"\n"].concat()).unwrap();
    std::thread::scope(|scope| {
        let looks = scope.spawn(|| wait_until_written(&node));
        until("it is stored", TEST_TIMEOUT, || {
            stdin.write_all(b"y\n").unwrap();
            looks.is_finished().then_some(())
        });
    });
    drop(stdin);
    assert!(child.wait().unwrap().success());
}

#[test]
fn producer_discovers_an_added_partition() {
    let node = node_with_topic();
    let (child, mut stdin) = start(&node, &["-J"]);
    writeln!(stdin, r#"{{"partition":0,"value":"a"}}"#).unwrap();
    wait_until_written(&node);
    ok(&node, &["topic", "grow", "t", "+1"], b"");
    writeln!(stdin, r#"{{"partition":7,"value":"nowhere"}}"#).unwrap();
    writeln!(stdin, r#"{{"partition":1,"value":"b"}}"#).unwrap();
    drop(stdin);
    let (code, message) = wait_for_exit(child);
    assert!(code == Some(1) && message.contains(", 1 not stored"), "{message}");
    check(&node, &["consume", "t", "-e", "-p", "1"], "b\n");
}

#[test]
fn first_record_of_a_topic_waits_out_an_outage() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t", "u"], b"");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", &proxy.address, "produce", "-J", "-X", "default.api.timeout.ms=2000"]);
    let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let mut message = BufReader::new(child.stderr.take().unwrap()).lines();
    writeln!(stdin, r#"{{"topic":"t","value":"a"}}"#).unwrap();
    wait_until_written(&proxy.node);
    proxy.set_disconnected(true);
    writeln!(stdin, r#"{{"topic":"u","value":"b"}}"#).unwrap();
    drop(stdin);
    assert!(message.any(|line| line.unwrap().contains("retrying topic 'u'")));
    proxy.set_disconnected(false);
    assert!(child.wait().unwrap().success());
    check(&proxy.node, &["consume", "u", "-e"], "b\n");
}

#[test]
fn topic_that_timed_out_during_an_outage_is_retried_afterwards() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t", "u"], b"");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", &proxy.address, "produce", "-J"]);
    command.args(
        ["default.api.timeout.ms=4000", "request.timeout.ms=4000", "delivery.timeout.ms=5000"]
            .map(|set| format!("-X{set}")),
    );
    let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let mut message = BufReader::new(child.stderr.take().unwrap()).lines();
    writeln!(stdin, r#"{{"topic":"t","value":"a"}}"#).unwrap();
    wait_until_written(&proxy.node);
    proxy.set_disconnected(true);
    writeln!(stdin, r#"{{"topic":"u","value":"b"}}"#).unwrap();
    assert!(message.any(|line| line.unwrap().contains("record 2")));
    proxy.set_disconnected(false);
    until("the topic is tried again", Duration::from_secs(20), || {
        writeln!(stdin, r#"{{"topic":"u","value":"c"}}"#).unwrap();
        ok(&proxy.node, &["consume", "u", "-e"], b"").starts_with(b"c\n").then_some(())
    });
    drop(stdin);
    assert_eq!(child.wait().unwrap().code(), Some(1));
}

#[test]
fn fatal_input_error_still_reports_the_counts() {
    let node = node_with_topic();
    let output = klog(&node, &["produce", "t", "--json", "-f", "%V %v"], b"1 ax b");
    let message: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        (output.status.code(), &message["records"], &message["errors"][0]["code"]),
        (Some(1), &1.into(), &"bad_input".into())
    );
    assert_eq!(message["bytes"], 3);
}

#[test]
fn linger_batches_rate_limited_records() {
    let node = Node::start();
    ok(&node, &["produce", "t", "--rate", "20", "-X", "linger.ms=50000"], b"a\nb\nc\n");
    let stored = fs::read(node.data().join(format!("t-0/{:020}.log", 0))).unwrap();
    assert_eq!(
        klog::internal::protocol::records::BatchView::first(&stored)
            .unwrap()
            .header()
            .records_count,
        3
    );
}

/// With acks=0, a broker can signal an error only by closing the connection.
#[test]
fn acks_0_producer_follows_a_recreated_topic() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let (child, mut stdin) = spawn_producer(&node, &["t", "--acks", "0"]);
    let mut until_one_is_stored = || {
        until("a record is stored", TEST_TIMEOUT, || {
            stdin.write_all(b"a\n").unwrap();
            (!ok(&node, &["consume", "t", "-e"], b"").is_empty()).then_some(())
        });
    };
    until_one_is_stored();
    ok(&node, &["topic", "delete", "t", "-y"], b"");
    ok(&node, &["topic", "create", "t"], b"");
    until_one_is_stored();
    drop(stdin);
    // Records that were sent to the deleted topic are lost.
    let (code, stderr) = wait_for_exit(child);
    assert_eq!(code, Some(i32::from(stderr.contains("records may have been lost"))), "{stderr}");
}

#[test]
fn fatal_error_reports_which_records_were_stored() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    let (mut child, mut stdin) =
        spawn_producer(&node, &["t", "-p", "1", "-X", "metadata.max.age.ms=10"]);
    stdin.write_all(b"a\n").unwrap();
    until("it is stored", TEST_TIMEOUT, || {
        (ok(&node, &["consume", "t", "-e"], b"") == b"a\n").then_some(())
    });
    ok(&node, &["topic", "delete", "t", "-y"], b"");
    ok(&node, &["topic", "create", "t"], b"");
    until("it ends", TEST_TIMEOUT, || {
        stdin.write_all(b"b\n").err().map(drop).or_else(|| child.try_wait().unwrap().map(drop))
    });
    let (code, stderr) = wait_for_exit(child);
    assert!(
        code == Some(1)
            && stderr.contains("and later records were not stored")
            && stderr.contains("1 record, "),
        "{stderr}"
    );
}

/// Produces 8 MB to a topic whose `max.message.bytes` is far below the default batch size, and
/// waits until all of it is stored.
fn fill_a_topic_with_a_low_limit(node: &Node, more: &[&str]) {
    let input: String = (0..2000).map(|number| format!("{number:4000}\n")).collect();
    ok(
        node,
        &[
            "topic",
            "create",
            "t",
            "-c",
            "max.message.bytes=50000",
            "-c",
            "compression.type=uncompressed",
        ],
        b"",
    );
    ok(
        node,
        &[&["produce", "t", "-X", "linger.ms=1000", "-X", "buffer.memory=600000"], more].concat(),
        input.as_bytes(),
    );
    until("all is there", TEST_TIMEOUT / 2, || {
        (ok(node, &["consume", "t", "-e"], b"") == input.as_bytes()).then_some(())
    });
}

const PRODUCE_REQUESTS: &str = "klog_request_duration_seconds_count{request=\"Produce\"} ";
/// The number of 16 KiB batches in 8 MB, minus the last one, which may not be counted yet.
const SMALL_REQUESTS_MIN: u64 = 499;

fn metric_value(node: &Node, metric: &str) -> u64 {
    get(&http_address(node), "/metrics")
        .1
        .lines()
        .find_map(|line| line.strip_prefix(metric))
        .unwrap()
        .parse()
        .unwrap()
}

#[test]
fn acks_0_batches_respect_max_message_bytes() {
    let node = Node::start_with(&["--http", "127.0.0.1:0"]);
    fill_a_topic_with_a_low_limit(&node, &["--acks", "0"]);
    assert!(metric_value(&node, PRODUCE_REQUESTS) < SMALL_REQUESTS_MIN);
}

#[test]
fn acks_0_batches_are_small_if_the_limit_is_unreadable() {
    let authorizer = "authorizer.class.name=StandardAuthorizer";
    let open = "allow.everyone.if.no.acl.found=true";
    let node = Node::start_with(&["--set", authorizer, "--set", open, "--http", "127.0.0.1:0"]);
    for operation in ["create", "write", "read"] {
        ok(&node, &["acl", "add", operation, "--user", "ANONYMOUS", "--topic", "t"], b"");
    }
    fill_a_topic_with_a_low_limit(&node, &["--acks", "0"]);
    assert!(!klog(&node, &["topic", "config", "get", "t"], b"").status.success());
    assert!(metric_value(&node, PRODUCE_REQUESTS) >= SMALL_REQUESTS_MIN);
}

#[test]
fn batch_size_shrinks_after_a_rejection() {
    // Compressible data must not degrade to one request for each of the 2,000 records.
    for (codec, metric, most) in [
        ("none", "kafka_server_brokertopicmetrics_bytesin_total ", 20_000_000),
        ("zstd", PRODUCE_REQUESTS, 1500),
    ] {
        let node = Node::start_with(&["--http", "127.0.0.1:0"]);
        fill_a_topic_with_a_low_limit(&node, &["-z", codec]);
        let counted = metric_value(&node, metric);
        assert!(counted < most, "{codec}: {metric}{counted}");
    }
}

/// A busy cluster reports a new topic as unknown for a long time. Here the controller either has
/// the topic already, or has yet to commit it.
#[test]
fn slow_automatic_creation_is_awaited() {
    const CREATION_TIME: Duration = Duration::from_secs(6);
    for is_committed in [true, false] {
        let proxy = ProxiedNode::start();
        let mut raw = RawConnection::connect(proxy.node.address()).unwrap();
        let unknown = raw.call(12, &metadata_request(["t"]));
        if is_committed {
            raw.create_topic("t");
        }
        let first_request = OnceLock::new();
        proxy.mock_with(move |request: MetadataRequest| {
            if request.topics?.is_empty() {
                return None;
            }
            let elapsed = first_request.get_or_init(Instant::now).elapsed();
            (elapsed < CREATION_TIME).then(|| unknown.clone())
        });

        let mut produce = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        produce.args(["-b", &proxy.address, "produce", "t"]).write_stdin("x\n");
        produce.assert().success();
        check(&proxy.node, &["consume", "t", "-e"], "x\n");
    }
}

#[test]
fn impossible_automatic_creation_is_not_awaited() {
    for setting in ["auto.create.topics.enable=false", "default.replication.factor=3"] {
        let node = Node::start_with(&["--set", setting]);
        let mut produce = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        produce.args([
            "-b",
            node.address(),
            "produce",
            "t",
            "-X",
            "default.api.timeout.ms=3600000",
        ]);
        let output = produce.write_stdin("x\n").timeout(TEST_TIMEOUT).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(message.contains("did not create it automatically"), "{setting}: {output:?}");
    }
}
