//! A client's request that is delayed or retried does not act on state that has replaced the one it
//! was made for.

use std::time::{Duration, Instant};

use klog::client::{Client, ClientConfig, CommittedOffset, Consumer, ErrorCode, Event};
use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};

use crate::support::cli::{check, klog, lines, ok};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::txn::{ID, TOPIC, init, produce};
use crate::support::{Node, TEST_TIMEOUT, until};

const FAST_HEARTBEATS: [&str; 4] = [
    "--set",
    "group.consumer.min.heartbeat.interval.ms=100",
    "--set",
    "group.consumer.heartbeat.interval.ms=100",
];

/// Polls until the consumer gets an event for which `is_awaited` holds.
async fn poll_until(consumer: &mut Consumer, is_awaited: fn(&Event) -> bool) {
    let started = Instant::now();
    while !consumer
        .poll(Duration::from_millis(50))
        .await
        .unwrap()
        .is_some_and(|event| is_awaited(&event))
    {
        assert!(started.elapsed() < TEST_TIMEOUT, "no such event in time");
    }
}

fn is_assignment(event: &Event) -> bool {
    matches!(event, Event::Assigned(partitions) if !partitions.is_empty())
}

#[tokio::test]
async fn commit_of_an_evicted_member_is_not_sent_after_it_rejoins() {
    let node = Node::start_with(&FAST_HEARTBEATS);
    ok(&node, &["produce", "t"], lines(1..=1_000).as_bytes());
    let tp = TopicPartition {
        topic: TopicName::new("t").unwrap(),
        partition: PartitionIndex::new(0).unwrap(),
    };
    let at = |offset| [(tp.clone(), CommittedOffset::at(Offset::new(offset).unwrap()))];
    for protocol in ["classic", "consumer"] {
        let mut config = ClientConfig::new(node.address());
        for (key, value) in [("group.id", protocol), ("group.protocol", protocol)] {
            config.set(key, value).unwrap();
        }
        config.consumer.heartbeat_interval = Duration::from_millis(100);
        let mut consumer = Consumer::new(&Client::connect(config).await.unwrap());
        consumer.subscribe(std::slice::from_ref(&tp.topic)).await.unwrap();
        poll_until(&mut consumer, is_assignment).await;
        let delayed = consumer.commit_each(&at(100));
        ok(&node, &["group", "kick", protocol, "--all", "-y"], b"");
        poll_until(&mut consumer, |event| matches!(event, Event::Lost(_))).await;
        poll_until(&mut consumer, is_assignment).await;
        consumer.commit(&at(1_000)).await.unwrap();
        let error = delayed.await.unwrap().remove(0).1.expect_err(protocol);
        assert!(error.to_string().contains("lost the partition"), "{error}");
        check(&node, &["group", "export", protocol], "t,0,1000\n");
    }
}

/// Joins the group named `protocol` with the instance id `i`, and waits for the topic `t`.
async fn static_member(address: &str, protocol: &str) -> Consumer {
    let mut config = ClientConfig::new(address);
    config.set("group.id", protocol).unwrap();
    config.set("group.protocol", protocol).unwrap();
    config.set("group.instance.id", "i").unwrap();
    config.consumer.heartbeat_interval = Duration::from_millis(100);
    let mut consumer = Consumer::new(&Client::connect(config).await.unwrap());
    consumer.subscribe(&[TopicName::new("t").unwrap()]).await.unwrap();
    poll_until(&mut consumer, is_assignment).await;
    consumer
}

/// Removes a static member as the end of its session would.
async fn expire(node: &Node, consumer: &mut Consumer, group: &str) {
    ok(node, &["group", "kick", group, "i", "-y"], b"");
    poll_until(consumer, |event| matches!(event, Event::Lost(_))).await;
}

#[tokio::test]
async fn static_member_is_not_fenced_by_a_commit_from_before_it_rejoined() {
    let proxy = ProxiedNode::with_arguments(&FAST_HEARTBEATS);
    ok(&proxy.node, &["produce", "t"], b"a\n");
    for protocol in ["classic", "consumer"] {
        let mut consumer = static_member(&proxy.address, protocol).await;
        let tp = consumer.assignment().into_iter().next().unwrap();
        proxy.before(ApiKey::OffsetCommit, |request, _| request.clear());
        let mut commit = Box::pin(consumer.commit_each(&[(tp, CommittedOffset::at(Offset::ZERO))]));
        // The retry waits until the commit is polled again.
        while !proxy.all_hooks_ran() {
            let _ = tokio::time::timeout(Duration::from_millis(1), &mut commit).await;
        }
        expire(&proxy.node, &mut consumer, protocol).await;
        poll_until(&mut consumer, is_assignment).await;

        let error = commit.await.unwrap().remove(0).1.expect_err(protocol);
        assert!(error.to_string().contains("lost the partition"), "{protocol}: {error}");
    }
}

#[tokio::test]
async fn expired_static_member_ends_if_another_has_taken_its_instance_id() {
    let node = Node::start_with(&FAST_HEARTBEATS);
    ok(&node, &["topic", "create", "t"], b"");
    for (protocol, code) in
        [("classic", ErrorCode::FencedInstanceId), ("consumer", ErrorCode::UnreleasedInstanceId)]
    {
        let mut first = static_member(node.address(), protocol).await;
        expire(&node, &mut first, protocol).await;
        let _successor = static_member(node.address(), protocol).await;
        let error = first.poll(TEST_TIMEOUT).await.expect_err(protocol);
        assert_eq!(error.code(), Some(code), "{error}");
    }
}

#[test]
fn retried_trim_spares_a_recreated_topic() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"old\n");
    let input = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&input, "new\n").unwrap();
    proxy.before(ApiKey::DeleteRecords, move |request, klog| {
        klog(&["topic", "delete", "t", "-y"]);
        klog(&["produce", "t", "-l", input.path().to_str().unwrap()]);
        request.clear();
    });
    let output = klog(&proxy.node, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    check(&proxy.node, &["consume", "t", "-e"], "new\n");
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("recreated"),
        "{output:?}"
    );
}

#[test]
fn retried_abort_of_a_hanging_transaction_spares_the_next_one() {
    let proxy =
        ProxiedNode::with_arguments(&["--set", "transaction.partition.verification.enable=false"]);
    ok(&proxy.node, &["topic", "create", TOPIC], b"");
    let mut conn = RawConnection::connect(proxy.node.address()).unwrap();
    let find = FindCoordinatorRequest { key: ID.into(), key_type: 1, ..Default::default() };
    until("a coordinator", TEST_TIMEOUT, || (conn.call(2, &find).error_code == 0).then_some(()));
    let producer = init(&mut conn);
    assert!(!produce(&mut conn, 11, &producer, 0).is_error());
    // The marker is written, the producer begins another transaction, and the response is lost.
    proxy.before(ApiKey::WriteTxnMarkers, move |request, _| {
        conn.send_frame(request).unwrap();
        conn.read_frame().unwrap();
        assert!(!produce(&mut conn, 11, &producer, 1).is_error());
        request.clear();
    });
    ok(&proxy.node, &["txn", "abort", "-t", TOPIC, "-p", "0", "-o", "0", "-y"], b"");
    assert!(proxy.all_hooks_ran());
    // This finds the transaction only if it is still open.
    ok(&proxy.node, &["txn", "abort", "-t", TOPIC, "-p", "0", "-o", "2", "--dry-run"], b"");
}

#[test]
fn mirror_does_not_commit_offsets_in_a_recreated_target() {
    let from = Node::start();
    let to = ProxiedNode::start();
    ok(&from, &["produce", "t"], b"1\n2\n");
    check(&from, &["consume", "t", "-g", "g", "-e"], "1\n2\n");
    to.before(ApiKey::OffsetCommit, |_, klog| {
        klog(&["topic", "delete", "t", "-y"]);
        klog(&["topic", "create", "t"]);
    });
    let output = klog(&from, &["mirror", from.address(), &to.address, "--groups", "g"], b"");
    assert!(to.all_hooks_ran());
    ok(&to.node, &["produce", "t"], b"a\nb\nc\n");
    check(&to.node, &["consume", "t", "-g", "g", "-e"], "a\nb\nc\n");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
}
