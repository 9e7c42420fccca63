//! Which topics `klog mirror` copies, and under which names.

use std::process::Command;

use crate::support::cli::{ok_words, run_words, topic_config};
use crate::support::mirror_process::MirrorProcess;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{Node, TEST_TIMEOUT, until};

fn mirror(from: &Node, to: &Node, flags: &[&str]) -> CommandOutput {
    let sandbox = Sandbox::new();
    let mut command = sandbox.command(&["mirror", from.address(), to.address()]);
    CommandOutput::from_output(&command.args(flags).output().unwrap())
}

fn topics(node: &Node) -> Vec<String> {
    let names = ok_words(node, "topic list --names --no-headers", "");
    names.lines().map(str::to_owned).collect()
}

#[test]
fn mirror_leaves_out_the_bookkeeping_of_brokers_and_klog() {
    let from = Node::start();
    let to = Node::start();
    ok_words(&from, "topic create t _schemas __remote_log_metadata -p 1", "");
    ok_words(&from, "produce t", "1\n");
    ok_words(&from, "topic copy t c --txn a", "");
    ok_words(&from, "topic copy t d --txn b --progress-topic progress", "");
    let stderr = mirror(&from, &to, &[]).assert_success().stderr;
    assert!(stderr.contains("leaving out 3 topics of other tools"), "{stderr}");
    assert_eq!(topics(&to), ["_schemas", "c", "d", "t"]);

    mirror(&from, &to, &["-t", "progress"]).assert_success();
    run_words(&to, "topic describe progress", "").assert_success();
}

#[test]
fn mirror_copies_the_state_of_applications() {
    let from = Node::start();
    let to = Node::start();
    let state = ["app-counts-changelog", "app-x-repartition", "connect-offsets", "heartbeats"];
    ok_words(&from, &format!("topic create {}", state.join(" ")), "");
    mirror(&from, &to, &[]).assert_success();
    assert_eq!(topics(&to), state);

    let mirror_maker = "eu.checkpoints.internal eu.heartbeats mm2-offsets.eu.internal";
    ok_words(&from, &format!("topic create {mirror_maker} eu.orders pumps.heartbeats"), "");
    let other = Node::start();
    mirror(&from, &other, &[]).assert_success();
    assert_eq!(topics(&other), [&state[..3], &["eu.orders", "pumps.heartbeats"]].concat());
}

#[test]
fn prefixed_mirror_resumes_and_translates_group_offsets() {
    let from = Node::start();
    let to = Node::start();
    ok_words(&from, "topic create t tmp-1 -p 1 -c segment.ms=7000", "");
    ok_words(&from, "produce t", "1\n2\n3\n");
    ok_words(&from, "consume t -g g -c 2", "");
    ok_words(&to, "produce t", "own\n");
    let flags = ["--prefix", "eu.", "--exclude", "tmp-.*", "--groups", "g", "--json"];
    assert_eq!(mirror(&from, &to, &flags).assert_success().json()["records"], 3);
    assert_eq!(topics(&to), ["eu.t", "t"]);
    assert_eq!(ok_words(&to, "group export g", ""), "eu.t,0,2\n");
    assert_eq!(topic_config(&to, "eu.t", "segment.ms"), "7000");

    // Another prefix has its own progress.
    mirror(&from, &to, &["-t", "t", "--prefix", "us."]).assert_success();
    ok_words(&from, "produce t", "4\n");
    ok_words(&from, "topic grow t 2", "");
    let plan = mirror(&from, &to, &["-t", "t", "--prefix", "eu.", "--dry-run"]).assert_success();
    assert!(plan.stdout.contains("t\t2\t1\twould grow from 1"), "{plan:?}");
    assert_eq!(mirror(&from, &to, &flags).assert_success().json()["records"], 1);
    for (topic, expected) in [("eu.t", "1\n2\n3\n4\n"), ("us.t", "1\n2\n3\n"), ("t", "own\n")] {
        assert_eq!(ok_words(&to, &format!("consume {topic} -e"), ""), expected);
    }

    mirror(&from, &to, &["--prefix", "a b"]).assert_failure(2, &["start of a topic name"]);
    let long = "p".repeat(246);
    mirror(&from, &to, &["--prefix", &long]).assert_failure(1, &["the prefix to 'tmp-1'"]);
}

#[test]
fn clusters_that_mirror_each_other_with_prefixes_get_each_topic_once() {
    let a = Node::start();
    let b = Node::start();
    ok_words(&a, "produce t", "a\n");
    ok_words(&b, "produce t", "b\n");
    for _ in 0..2 {
        mirror(&a, &b, &["--prefix", "a."]).assert_success();
        mirror(&b, &a, &["--prefix", "b."]).assert_success();
    }
    assert_eq!(topics(&a), ["b.t", "t"]);
    assert_eq!(topics(&b), ["a.t", "t"]);
}

#[test]
fn loop_of_named_mirrors_with_prefixes_is_detected() {
    let a = Node::start();
    let b = Node::start();
    ok_words(&a, "produce t", "1\n");
    let follow = |from: &Node, to: &Node, prefix| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["mirror", from.address(), to.address(), "--follow", "--name", "m"]);
        MirrorProcess::spawn(command.args(["--prefix", prefix]))
    };
    let _first = follow(&a, &b, "a.");
    until("it is mirrored", TEST_TIMEOUT, || {
        (run_words(&b, "consume a.t -e", "").stdout == "1\n").then_some(())
    });
    follow(&b, &a, "b.").expect_stderr("mirror loop: topic 'a.t'");
}

#[test]
fn missing_topic_does_not_hold_back_a_following_mirror() {
    let (from, to) = (Node::start(), Node::start());
    ok_words(&from, "produce a", "1\n");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["mirror", from.address(), to.address(), "-t", "a", "-t", "b", "--follow"]);
    let mut follower = MirrorProcess::spawn(&mut command);
    follower.expect_stderr("topic 'b' does not exist in the source");
    let wait_for = |topic: &str| {
        let read = || run_words(&to, &format!("consume {topic} -e"), "").stdout;
        until(topic, TEST_TIMEOUT, || (read() == "1\n").then_some(()));
    };
    wait_for("a");
    ok_words(&from, "produce b", "1\n");
    wait_for("b");
}
