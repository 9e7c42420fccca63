//! Nodes log the events that affect clients, such as fencing, ISR shrinks, unclean elections and
//! failed authentication.

use std::io::Write as _;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::cli::ok;
use crate::support::sandbox::{Sandbox, logs_of, wait_for_log};
use crate::support::{LONG_SESSION, Node, STABLE_CONTROLLER, TEST_TIMEOUT, until};

#[test]
fn isolation_fencing_and_controller_loss_are_logged() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto").assert_success();
    sandbox.cluster("isolate 1").assert_success();
    wait_for_log(&sandbox, &[1], "this node is isolated");
    wait_for_log(&sandbox, &[2, 3], "fenced broker 1: no heartbeat");
    sandbox.cluster("heal").assert_success();
    wait_for_log(&sandbox, &[1], "is no longer isolated");
    sandbox.cluster("kill 2 3").assert_success();
    wait_for_log(&sandbox, &[1], "no controller for broker.session.timeout.ms");
}

#[test]
fn isr_shrink_unclean_election_and_truncation_are_logged() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster(&format!(
            "up -d -n 5 --port auto --set {LONG_SESSION} --set {STABLE_CONTROLLER} --set \
             replica.lag.time.max.ms=1000"
        ))
        .assert_success();
    let all = [1, 2, 3, 4, 5];
    sandbox
        .run(
            "topic create t --assign 4:5 -c min.insync.replicas=1 -c \
             unclean.leader.election.enable=true",
        )
        .assert_success();
    sandbox.cluster("partition 4 5").assert_success();
    sandbox.produce("t", "a");
    wait_for_log(&sandbox, &all, "removed broker 5 from the ISR of t-0:");
    sandbox.cluster("kill 4").assert_success();
    wait_for_log(&sandbox, &all, "fenced broker 4: process exited");
    wait_for_log(&sandbox, &all, "unclean leader election for t-0");
    sandbox.cluster("heal").assert_success();
    sandbox.cluster("start 4").assert_success();
    wait_for_log(&sandbox, &[4], "t-0: truncated the log to offset 0 (was 1) to match the leader");
}

#[test]
fn rolling_restart_logs_only_controller_changes() {
    // Retry, because on a stalled machine a node can exit before its controlled shutdown completes.
    until("no node is fenced", TEST_TIMEOUT, || {
        let sandbox = Sandbox::with_nodes(3);
        sandbox.run("topic create t -p 3 -r 3").assert_success();
        sandbox.produce("t", "a");
        sandbox.cluster("restart --rolling").assert_success();
        wait_for_log(&sandbox, &[1, 2, 3], "this node replaced node");
        let output = logs_of(&sandbox, &[1, 2, 3]);
        ["fenced broker", "from the ISR", "unclean leader", "is isolated", "no controller"]
            .iter()
            .all(|words| !output.contains(words))
            .then_some(())
    });
}

#[test]
fn restarted_single_node_logs_no_incidents() {
    let sandbox = Sandbox::with_nodes(1);
    ["restart", "down"]
        .into_iter()
        .for_each(|subcommand| drop(sandbox.cluster(subcommand).assert_success()));
    assert!(
        logs_of(&sandbox, &[1]).lines().all(|line| line.contains("ready on")
            || (line.contains(" INFO ") && !line.contains("event="))),
        "{}",
        logs_of(&sandbox, &[1])
    );
}

#[test]
fn member_session_timeout_is_logged() {
    let node = Node::start_with(&["--set", "group.min.session.timeout.ms=100"]);
    ok(&node, &["produce", "t"], b"a\n");
    let words = [
        "t",
        "-g",
        "g",
        "--protocol",
        "classic",
        "-X",
        "session.timeout.ms=1000",
        "-X",
        "heartbeat.interval.ms=100",
    ];
    let mut member = crate::support::consume_process::ConsumeProcess::start(&node, &words);
    member.expect("a\n");
    member.signal(Signal::SIGKILL);
    node.wait_for_log("from group 'g': session timed out");
}

const SASL_ARGS: [&str; 4] =
    ["--set", "sasl.enabled.mechanisms=SCRAM-SHA-256", "--first-user", "admin"];
const PASSWORD: (&str, &str) = ("KLOG_NEW_PASSWORD", "s3cret");

fn fail_authentication(address: &str, mechanism: &str) {
    let credentials = format!(
        "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism={mechanism} -X sasl.username=eve \
         -X sasl.password=x"
    );
    Sandbox::new().run(&format!("topic list -b {address} {credentials}")).assert_failure(1, &[]);
}

#[test]
fn failed_authentication_is_logged_without_the_user_name() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with_env(&dir.path().join("data"), &SASL_ARGS, PASSWORD);
    // Exhaust the rate limit for this kind of message.
    (0..10).for_each(|_| fail_authentication(node.address(), "PLAIN"));
    node.wait_for_log(
        "authentication from 127.0.0.1 failed: the SASL mechanism is not in \
         sasl.enabled.mechanisms; suppressing similar",
    );
    fail_authentication(node.address(), "SCRAM-SHA-256");
    node.wait_for_log("authentication from 127.0.0.1 failed: wrong user name or password");
    assert!(!node.stderr().contains("'eve'"));
}

#[test]
fn node_stops_even_if_stderr_is_blocked() {
    let (sandbox, (_unread, mut stderr)) = (Sandbox::new(), std::io::pipe().unwrap());
    // Fill the pipe, whatever its capacity.
    rustix::io::ioctl_fionbio(&stderr, true).unwrap();
    while stderr.write(b"\n").is_ok() {}
    rustix::io::ioctl_fionbio(&stderr, false).unwrap();
    let mut serve = sandbox.command(&["serve", "--listen", "127.0.0.1:0", "--json", "--data"]);
    serve
        .arg(sandbox.path("data"))
        .args(SASL_ARGS)
        .envs([PASSWORD])
        .stdout(Stdio::piped())
        .stderr(stderr);
    let mut node = serve.spawn().unwrap();
    let ready = BufReader::new(node.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    fail_authentication(
        serde_json::from_str::<serde_json::Value>(&ready).unwrap()["address"].as_str().unwrap(),
        "SCRAM-SHA-256",
    );
    kill(Pid::from_raw(node.id().cast_signed()), Signal::SIGTERM).unwrap();
    assert!(until("it has ended", TEST_TIMEOUT, || node.try_wait().unwrap()).success());
}
