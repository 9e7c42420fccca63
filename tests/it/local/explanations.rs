//! What the commands show of replication and groups, and how they name what is wrong.

use serde_json::{Value, json};

use crate::support::consume_process::{ConsumeProcess, wait_for_stderr};
use crate::support::sandbox::{Sandbox, wait_for_log};
use crate::support::terminal::Terminal;

const NO_CONTROLLER: &str = "there is no controller, because 2 of 3 nodes are down (1,2)";

#[test]
fn lost_majority_is_named_by_every_command() {
    let sandbox = Sandbox::with_nodes(3);
    let brokers = sandbox.brokers();
    let min_isr = sandbox.run("config get min.insync.replicas --broker 1").assert_success().stdout;
    assert!(min_isr.contains("min.insync.replicas\t2"), "{min_isr}");
    sandbox.run("topic create t --assign 1:2").assert_success();
    sandbox.produce("t", "a\n");
    let stopped = sandbox.cluster("stop 2").assert_success();
    assert!(!stopped.stderr.contains("no controller"), "{}", stopped.stderr);
    let killed = sandbox.cluster("kill 1").assert_success();
    assert!(killed.stderr.contains("2 of 3 voters are down"), "{}", killed.stderr);

    let described = sandbox.run(&format!("topic describe t -b {brokers}"));
    let described = described.assert_failure(1, &["broker 1 is unreachable", NO_CONTROLLER]);
    assert!(described.stdout.contains("t\t0\t1?\t"), "{}", described.stdout);

    let line = sandbox.path("line");
    for words in [&["produce", "t", "-l", line.to_str().unwrap()][..], &["consume", "t", "-g", "g"]]
    {
        let mut command = ConsumeProcess::spawn(sandbox.command(words).args(["-b", &brokers]));
        wait_for_stderr(&mut command, NO_CONTROLLER);
    }
}

#[test]
fn top_shows_a_record_above_the_high_watermark() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1:2 -c min.insync.replicas=2").assert_success();
    sandbox.cluster("stop 2").assert_success();
    sandbox.produce("t --acks 1", "a\n");
    assert_eq!(sandbox.run("topic list --idle 30d --json").json()["topics"], json!([]));
    let mut top = Terminal::with_size(sandbox.command(&["top", "--interval", "100ms"]), 140, 30);
    top.wait_for_text("1/2");
    top.press("v");
    top.wait_for_text("█░");
    top.press("q");
    top.wait_for_success();
}

#[test]
fn rebalance_has_its_reason_in_the_log_and_the_description() {
    let sandbox = Sandbox::with_nodes(1);
    sandbox.produce("t --create=3 --partitioner round-robin", "a\nb\nc\nd\ne\nf\n");
    let ends = sandbox.run("topic describe t --json").assert_success().json();
    let ends =
        ends["topics"][0]["partitions"].as_array().unwrap().iter().map(|it| it["end"].clone());
    assert_eq!(Value::from_iter(ends), json!([2, 2, 2]));

    for protocol in ["classic", "consumer"] {
        let property = format!("group.protocol={protocol}");
        let words = ["consume", "t", "-g", protocol, "-X", &property];
        sandbox.klog(&[&words[..], &["-c", "1"]].concat()).assert_success();
        let member = Terminal::start(sandbox.command(&words));
        member.wait_for_text("this member reads t-0, t-1, t-2");

        let group =
            sandbox.run(&format!("group describe {protocol} --json")).assert_success().json();
        let group = &group["groups"][0];
        assert!(group["epoch"].as_i64() >= Some(3), "{group}");
        let reason = group["last_rebalance"]["reason"].as_str().unwrap();
        assert!(reason.contains(" joined, after ") && reason.contains(" left"), "{reason}");
        wait_for_log(&sandbox, &[1], reason);
    }
    wait_for_log(&sandbox, &[1], "left: the consumer is closed");
}

#[test]
fn idle_topics_have_no_recent_record_and_no_group() {
    let sandbox = Sandbox::with_nodes(1);
    sandbox.run("topic create old read fresh empty -c retention.ms=-1").assert_success();
    sandbox.produce("old -J", "{\"value\":\"a\",\"ts\":2000}\n");
    sandbox.produce("read -J", "{\"value\":\"a\",\"ts\":1000}\n{\"value\":\"b\",\"ts\":500}\n");
    sandbox.produce("fresh", "a\n");
    sandbox.run("consume read -g g -e").assert_success();
    let names = |flags: &str| {
        let listed = sandbox.run(&format!("topic list --names --no-headers {flags}"));
        listed.assert_success().stdout
    };
    assert_eq!(names("--idle 30d"), "empty\nold\n");
    assert_eq!(names("--sort last-write"), "fresh\nold\nread\nempty\n");
    assert_eq!(names("--sort records"), "read\nfresh\nold\nempty\n");
    let listed = sandbox.run("topic list read --json").assert_success().json();
    assert_eq!(listed["topics"][0]["last_write_ms"], 1000);

    sandbox.run("topic create _schemas app-counts-changelog").assert_success();
    assert_eq!(names("--idle 30d"), "empty\nold\n");
    assert_eq!(names("--idle 30d app-counts-changelog"), "app-counts-changelog\n");

    sandbox.run("topic create heartbeats device.heartbeats").assert_success();
    assert_eq!(names("--idle 30d"), "device.heartbeats\nempty\nheartbeats\nold\n");
    sandbox.run("topic create eu.checkpoints.internal eu.heartbeats").assert_success();
    assert_eq!(names("--idle 30d"), "device.heartbeats\nempty\nold\n");
}
