//! `klog consume --protocol consumer`: groups whose partitions the coordinator assigns (KIP-848).

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::cli::{check, klog, lines, ok};
use crate::support::consume_process::ConsumeProcess;
use crate::support::{Node, TEST_TIMEOUT, until};

/// A following group member and the values that it has printed.
struct Member {
    child: Child,
    read: Arc<Mutex<Vec<u32>>>,
}

impl Member {
    fn start(node: &Node, arguments: &[&str]) -> Member {
        let mut child = Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["-b", node.address(), "consume", "--protocol", "consumer"])
            .args(arguments)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let read = Arc::new(Mutex::new(Vec::new()));
        let into = Arc::clone(&read);
        std::thread::spawn(move || {
            stdout
                .lines()
                .map_while(Result::ok)
                .for_each(|line| into.lock().unwrap().push(line.parse().unwrap()))
        });
        Member { child, read }
    }

    fn read(&self) -> Vec<u32> {
        self.read.lock().unwrap().clone()
    }

    fn stop(&mut self) {
        kill(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGINT).unwrap();
        let status = until("the member left", TEST_TIMEOUT, || self.child.try_wait().unwrap());
        assert!(status.success());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn describe(node: &Node, group: &str) -> Value {
    let shown: Value =
        serde_json::from_slice(&ok(node, &["group", "describe", group, "--json"], b"")).unwrap();
    shown["groups"][0].clone()
}

/// Returns the number of partitions assigned to each member, sorted.
fn assignment_sizes(node: &Node, group: &str) -> Vec<usize> {
    let described = describe(node, group);
    let mut assignment_sizes: Vec<usize> = described["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|member| member["assigned"].as_array().unwrap().len())
        .collect();
    assignment_sizes.sort_unstable();
    assignment_sizes
}

#[test]
fn members_share_partitions_without_duplicates() {
    let node = Node::start();
    ok(&node, &["topic", "create", "shared", "-p", "4"], b"");
    ok(&node, &["produce", "shared", "--partitioner", "random"], lines(1..=100).as_bytes());
    let first = Member::start(&node, &["shared", "-g", "sharing"]);
    until("one member reads all", TEST_TIMEOUT, || (first.read().len() == 100).then_some(()));
    let mut second = Member::start(&node, &["shared", "-g", "sharing"]);
    until("each member has two partitions", TEST_TIMEOUT, || {
        (assignment_sizes(&node, "sharing") == [2, 2]).then_some(())
    });
    let described = describe(&node, "sharing");
    assert_eq!(
        (&described["type"], &described["state"]),
        (&"consumer".into(), &"Stable".into()),
        "{described}"
    );
    ok(&node, &["produce", "shared", "--partitioner", "random"], lines(101..=200).as_bytes());
    until("both read", TEST_TIMEOUT, || {
        (first.read().len() + second.read().len() == 200).then_some(())
    });
    second.stop();
    until("the remaining member gets all partitions", TEST_TIMEOUT, || {
        (assignment_sizes(&node, "sharing") == [4]).then_some(())
    });
    ok(&node, &["produce", "shared", "--partitioner", "random"], lines(201..=300).as_bytes());
    until("all is read", TEST_TIMEOUT, || {
        (first.read().len() + second.read().len() == 300).then_some(())
    });
    let mut read = [first.read(), second.read()].concat();
    read.sort_unstable();
    assert_eq!(read, (1..=300).collect::<Vec<u32>>());
}

/// The coordinator first returns the member's previous assignment.
#[test]
fn bounded_member_waits_for_its_full_assignment() {
    let node = Node::start_with(&["--set", "group.consumer.assignment.interval.ms=3000"]);
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["produce", "b"], b"2\n");
    let member = ["-g", "g", "--protocol", "consumer", "--instance-id", "i", "-e"];
    check(&node, &[&["consume", "a"][..], &member].concat(), "1\n");
    check(&node, &[&["consume", "a", "b"][..], &member].concat(), "2\n");
}

/// A static member that has exited keeps the group from becoming stable for a whole session.
#[test]
fn bounded_member_does_not_wait_for_other_members() {
    let node = Node::start();
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["produce", "b"], b"2\n");
    let member = ["-g", "g", "--protocol", "consumer", "-e", "--timeout", "20s"];
    check(&node, &[&["consume", "a", "--instance-id", "i"][..], &member].concat(), "1\n");
    check(&node, &[&["consume", "b"][..], &member].concat(), "2\n");
}

#[test]
fn coordinator_resolves_regex_subscriptions() {
    let node = Node::start();
    ok(&node, &["produce", "pattern-a"], b"1\n");
    ok(&node, &["produce", "other"], b"2\n");
    check(
        &node,
        &["consume", "-r", "pattern-.", "-g", "p", "--protocol", "consumer", "-c", "1"],
        "1\n",
    );
    check(&node, &["group", "export", "p"], "pattern-a,0,1\n");
    // The regex also matches internal topics, including the one with the group's own commits.
    check(
        &node,
        &["consume", "-r", ".*-a|__.*", "-g", "all", "--protocol", "consumer", "-e"],
        "1\n",
    );
}

#[test]
fn group_migrates_from_classic_to_consumer_protocol() {
    let node = Node::start();
    ok(&node, &["produce", "both"], lines(1..=10).as_bytes());
    check(&node, &["consume", "both", "-g", "b", "-c", "3"], &lines(1..=3));
    check(
        &node,
        &["consume", "both", "-g", "b", "--protocol", "consumer", "-c", "3"],
        &lines(4..=6),
    );
    check(&node, &["consume", "both", "-g", "b", "--protocol", "consumer", "-e"], &lines(7..=10));
    let output = klog(&node, &["consume", "both", "--protocol", "consumer"], b"");
    assert_eq!(output.status.code(), Some(2), "{output:?}");
}

#[test]
fn static_instance_id_is_exclusive() {
    let node = Node::start();
    ok(&node, &["produce", "fixed"], lines(1..=3).as_bytes());
    let mut first = Member::start(&node, &["fixed", "-g", "f", "--instance-id", "one"]);
    until("it reads", TEST_TIMEOUT, || (first.read().len() == 3).then_some(()));
    let output = klog(
        &node,
        &["consume", "fixed", "-g", "f", "--protocol", "consumer", "--instance-id", "one", "-e"],
        b"",
    );
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(
        stderr.contains("UNRELEASED_INSTANCE_ID") && stderr.contains("klog group kick"),
        "{stderr}"
    );
    first.stop();
    // A static member keeps its membership and assignment while it is away.
    assert_eq!(describe(&node, "f")["members"][0]["instance_id"], "one");
    ok(&node, &["produce", "fixed"], b"4\n");
    check(
        &node,
        &[
            "consume",
            "fixed",
            "-g",
            "f",
            "--protocol",
            "consumer",
            "--instance-id",
            "one",
            "-c",
            "1",
        ],
        "4\n",
    );
    ok(&node, &["group", "kick", "f", "--all", "-y"], b"");
    until("it is gone", TEST_TIMEOUT, || assignment_sizes(&node, "f").is_empty().then_some(()));
}

/// The member's cached metadata predates the partitions that it is assigned.
#[test]
fn member_reads_added_partitions() {
    let node = Node::start();
    ok(&node, &["produce", "grown"], b"1\n");
    let member = Member::start(&node, &["grown", "-g", "g", "-X", "metadata.max.age.ms=300000"]);
    until("it reads", TEST_TIMEOUT, || (member.read() == [1]).then_some(()));
    ok(&node, &["topic", "grow", "grown", "3"], b"");
    ok(&node, &["produce", "grown", "-p", "2"], b"2\n");
    until("it reads what was added, too", TEST_TIMEOUT, || (member.read() == [1, 2]).then_some(()));
}

#[test]
fn bounded_read_of_an_unmatched_regex_creates_no_group() {
    let node = Node::start();
    check(&node, &["consume", "-r", "none.*", "-g", "g", "--protocol", "consumer", "-e"], "");
    check(&node, &["group", "list", "--no-headers"], "");
}

/// Otherwise it would exit successfully without reading anything.
#[test]
fn bounded_member_waits_for_the_partitions_of_a_dead_member() {
    let short = [
        "min.heartbeat.interval.ms=100",
        "heartbeat.interval.ms=100",
        "min.session.timeout.ms=5000",
        "session.timeout.ms=5000",
    ];
    let short = short.map(|setting| format!("--set=group.consumer.{setting}"));
    let node = Node::start_with(&short.each_ref().map(String::as_str));
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    let dead = Member::start(&node, &["t", "-g", "g", "-X", "enable.auto.commit=false"]);
    until("it reads", TEST_TIMEOUT, || (dead.read().len() == 3).then_some(()));
    drop(dead);
    check(&node, &["consume", "t", "-g", "g", "--protocol", "consumer", "-e"], &lines(1..=3));
}

/// The coordinator returns its previous assignment regardless of the new subscription.
#[test]
fn returning_static_member_reads_its_new_subscription() {
    let node = Node::start();
    let back = |topic| ["consume", topic, "-g", "g", "--instance-id", "one", "-e"];
    ok(&node, &["produce", "a"], b"1\n");
    ok(&node, &["produce", "b"], b"2\n");
    check(&node, &back("a"), "1\n");
    check(&node, &back("b"), "2\n");
    ok(&node, &["topic", "grow", "b", "2"], b"");
    ok(&node, &["produce", "b", "-p", "1"], b"3\n");
    check(&node, &back("b"), "3\n");
    // An unchanged subscription causes no rebalance, which would wait for the absent member.
    ok(&node, &["group", "reset", "pair", "-t", "b", "--to", "latest", "-y"], b"");
    let pair = ["one", "two"]
        .map(|id| ConsumeProcess::start(&node, &["b", "-g", "pair", "--instance-id", id]));
    until("they share", TEST_TIMEOUT, || (assignment_sizes(&node, "pair") == [1, 1]).then_some(()));
    drop(pair);
    ok(&node, &["consume", "b", "-g", "pair", "--instance-id", "one", "-e"], b"");
    assert_eq!(assignment_sizes(&node, "pair"), [1, 1]);
}
