//! Commands wait for records that are acknowledged but cannot be read yet.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use klog::internal::protocol::error::ErrorCode;

use crate::support::cli::{ok_words, run_words};
use crate::support::local_cluster::LocalCluster;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::txn::{TOPIC, add_partition, end, init, produce};
use crate::support::{NO_TIMEOUTS, Node, STABLE_CONTROLLER};

#[test]
fn copies_wait_for_the_transactions_that_are_open_at_the_start() {
    let node = Node::start();
    let target = Node::start();
    ok_words(&node, &format!("produce {TOPIC}"), "before\n");
    let mut conn = RawConnection::connect(node.address()).unwrap();
    let producer = init(&mut conn);
    add_partition(&mut conn, &producer);
    assert_eq!(produce(&mut conn, 9, &producer, 0), ErrorCode::None);
    ok_words(&node, &format!("produce {TOPIC}"), "after\n");

    let copy = format!("topic copy {TOPIC} copy");
    let mirror = format!("mirror {} {} -t {TOPIC}", node.address(), target.address());
    let redrive = format!("topic redrive {TOPIC} --to other -y");
    for words in [&copy, &mirror, &redrive] {
        run_words(&node, &format!("{words} --timeout 0s"), "")
            .assert_failure(1, &["only up to offset 1 of 3 because of an open transaction"]);
    }
    assert_eq!(ok_words(&node, "topic list --names --no-headers", ""), format!("{TOPIC}\n"));
    ok_words(&node, &format!("topic copy {TOPIC} head -o :1 --timeout 0s"), "");

    let sandbox = Sandbox::new();
    let mut waiting = Vec::new();
    for words in [&copy, &mirror] {
        let mut command = sandbox.command(&Vec::from_iter(words.split(' ')));
        command.env("KLOG_BROKERS", node.address()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap()).lines();
        assert!(stderr.any(|line| line.unwrap().contains("waiting up to 30 s")), "{words}");
        waiting.push((child, stderr));
    }
    assert_eq!(end(&mut conn, &producer, true), ErrorCode::None);
    for (child, _) in &mut waiting {
        assert!(child.wait().unwrap().success());
    }
    assert_eq!(ok_words(&node, "consume copy -e", ""), "before\ndone\nafter\n");
    assert_eq!(ok_words(&target, &format!("consume {TOPIC} -e"), ""), "before\ndone\nafter\n");
}

#[test]
fn a_record_above_the_high_watermark_is_awaited() {
    let [session, lag] = NO_TIMEOUTS;
    let one_replica = "offsets.topic.replication.factor=1";
    let one_partition = "offsets.topic.num.partitions=1";
    let cluster =
        LocalCluster::start(&[session, lag, STABLE_CONTROLLER, one_replica, one_partition]);
    let sandbox = &cluster.sandbox;
    sandbox.produce("other", "1\n");
    sandbox.run("group reset g -t other --to latest -y").assert_success();
    let described = sandbox.run("group describe g --json").assert_success().json();
    let coordinator = described["groups"][0]["coordinator"].as_i64().unwrap();
    let controller = cluster.controller();
    let follower = (1..=3).find(|id| *id != controller && i64::from(*id) != coordinator).unwrap();
    cluster.create("t", &[controller, follower], &[]);
    sandbox.run("group reset g -t t --to latest -y").assert_success();

    sandbox.cluster(&format!("pause {follower}")).assert_success();
    assert_eq!(cluster.produce(controller, "t", 1, b"1"), ErrorCode::None);
    let run = |words: &str| sandbox.run(&format!("{words} -b {}", cluster.address(controller)));
    run("group wait g -t t --timeout 0s").assert_failure(1, &["not replicated yet"]);
    run("topic copy t copy --timeout 0s").assert_failure(1, &["not replicated yet"]);

    sandbox.cluster(&format!("resume {follower}")).assert_success();
    assert_eq!(run("consume t -g g -c 1").assert_success().stdout, "1\n");
    run("group wait g -t t").assert_success();
}
