//! A mirrored topic keeps what its source keeps, whatever the defaults of the two clusters are.

use crate::support::cli::{ok_words, run_words, topic_config};
use crate::support::mirror_process::MirrorProcess;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{Node, TEST_TIMEOUT, until};

fn mirror(from: &Node, to: &Node, flags: &str) -> CommandOutput {
    run_words(from, format!("mirror {} {} {flags}", from.address(), to.address()).trim_end(), "")
}

#[test]
fn target_gets_the_inherited_retention_if_its_own_default_is_shorter() {
    for (source_ms, target_ms, expected) in
        [("-1", "604800000", "-1"), ("604800000", "3600000", "604800000"), ("3600000", "-1", "-1")]
    {
        let from = Node::start_with(&["--set", &format!("log.retention.ms={source_ms}")]);
        let to = Node::start_with(&["--set", &format!("log.retention.ms={target_ms}")]);
        ok_words(&to, "topic create existing", "");
        for topic in ["new", "existing"] {
            ok_words(&from, &format!("produce {topic}"), "1\n");
        }
        for _ in 0..2 {
            let output = mirror(&from, &to, "-q").assert_success();
            assert_eq!(output.stderr, "");
            for topic in ["new", "existing"] {
                assert_eq!(topic_config(&to, topic, "retention.ms"), expected, "{topic}");
            }
        }
    }
}

#[test]
fn following_mirror_applies_the_source_default_when_an_override_is_removed() {
    let from = Node::start_with(&["--set", "log.retention.ms=-1"]);
    let to = Node::start();
    ok_words(&from, "topic create t -c retention.ms=1h", "");
    ok_words(&from, "produce t", "1\n");
    let _mirror = MirrorProcess::start(from.address(), &to);
    ok_words(&to, "topic wait t --records 1", "");

    ok_words(&from, "topic config unset t retention.ms", "");
    ok_words(&from, "produce t --timestamp 2024-01-01", "2\n");
    until("the old record is mirrored", TEST_TIMEOUT, || {
        (ok_words(&to, "consume t -e", "") == "1\n2\n").then_some(())
    });
    assert_eq!(topic_config(&to, "t", "retention.ms"), "-1");
}

#[test]
fn target_with_stricter_overrides_needs_a_flag() {
    for (config, cause) in [
        ("retention.ms=3600000", "would soon delete a record"),
        ("retention.bytes=10", "would delete records that 't' retains"),
        ("cleanup.policy=compact", "would delete records that 't' retains"),
        ("message.timestamp.type=LogAppendTime", "would replace the timestamps"),
    ] {
        let from = Node::start();
        let to = Node::start();
        ok_words(&from, "produce t -k a --timestamp -2h", "1\n");
        ok_words(&to, &format!("topic create t -c {config}"), "");
        mirror(&from, &to, "-q").assert_failure(1, &[config, cause, "--allow-loss"]);
        assert_eq!(ok_words(&to, "consume t -e", ""), "");
        mirror(&from, &to, "--allow-loss").assert_success();
        assert_eq!(ok_words(&to, "consume t -e", ""), "1\n");
    }
}

#[test]
fn records_keep_their_timestamps() {
    let from = Node::start();
    let to = Node::start_with(&["--set", "log.message.timestamp.type=LogAppendTime"]);
    ok_words(&from, "topic create appended -c message.timestamp.type=LogAppendTime", "");
    ok_words(&from, "produce appended", "1\n");
    ok_words(&from, "produce limited --timestamp -2h", "1\n");
    ok_words(&from, "topic config set limited message.timestamp.before.max.ms=1000", "");
    mirror(&from, &to, "").assert_success();
    for topic in ["appended", "limited"] {
        let times = |node| ok_words(node, &format!(r"consume {topic} -e -f %T\n"), "");
        assert_eq!(times(&to), times(&from), "{topic}");
    }
}

#[test]
fn replication_factor_follows_the_source_as_far_as_the_target_allows() {
    let from = Sandbox::with_nodes(3);
    let to = Sandbox::new();
    to.cluster("up -d -n 2 --port auto --set default.replication.factor=1").assert_success();
    for (topic, replicas) in [("one", 1), ("three", 3), ("chosen", 3)] {
        from.run(&format!("topic create {topic} -r {replicas}")).assert_success();
    }
    for flags in ["-t chosen --replicas 1", "-t one -t three"] {
        from.run(&format!("mirror {} {} {flags}", from.brokers(), to.brokers())).assert_success();
    }
    let listed = to.run("topic list --no-headers").assert_success().stdout;
    let replicas = Vec::from_iter(listed.lines().map(|line| line.split('\t').nth(2).unwrap()));
    assert_eq!(replicas, ["1", "1", "2"], "{listed}");
}
