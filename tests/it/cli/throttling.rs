//! Admin commands under a `controller_mutation_rate` quota (KIP-599).

use klog::internal::protocol::api::k19_create_topics::{
    CreateTopicsRequest, CreateTopicsResponse, ResponseTopic,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::Node;
use crate::support::cli::{ok_words, run_words};
use crate::support::proxy::ProxiedNode;

/// Starts a node whose clients may change `rate` partitions at once, and then as many per second.
fn node_with_quota(rate: u32) -> ProxiedNode {
    let proxy = ProxiedNode::with_arguments(&["--set", "quota.window.num=1"]);
    let quota = format!("quota set --client-defaults controller_mutation_rate={rate}");
    ok_words(&proxy.node, &quota, "");
    proxy
}

fn topics(count: usize) -> String {
    Vec::from_iter((0..count).map(|number| format!("t{number}"))).join(" ")
}

#[test]
fn only_throttled_topics_are_sent_again() {
    let proxy = node_with_quota(40);
    let sizes = proxy.record(|it: CreateTopicsRequest| it.topics.len());
    let names = topics(8);
    let created = ok_words(&proxy.node, &format!("topic create {names} -p 8"), "");
    assert_eq!(created.matches("\tcreated").count(), 8);
    let sizes = Vec::from_iter(sizes.try_iter());
    assert!(sizes[0] == 8 && sizes[1] < 8, "{sizes:?}");

    let file =
        format!("topics: {{{}: {{partitions: 12}}}}", names.replace(' ', ": {partitions: 12}, "));
    assert_eq!(ok_words(&proxy.node, "topic apply -f -", &file).matches("\tdone").count(), 8);
    let deleted = ok_words(&proxy.node, "topic delete t0 t1 t2 -y", "");
    assert_eq!(deleted.matches("\tdeleted").count(), 3);
}

#[test]
fn a_throttle_longer_than_the_timeouts_is_awaited_and_reported() {
    let proxy = node_with_quota(2);
    let words = "topic create a b -p 8 -X default.api.timeout.ms=2000 -X request.timeout.ms=2000";
    let output = run_words(&proxy.node, words, "").assert_success();
    assert_eq!(output.stdout.matches("\tcreated").count(), 2);
    assert!(output.stderr.contains("throttled by a broker quota"), "{output:?}");
    assert!(!output.stderr.contains("not ready"), "{output:?}");
}

#[test]
fn a_quota_that_admits_nothing_fails_the_command() {
    let proxy = ProxiedNode::start();
    proxy.mock_with(|request: CreateTopicsRequest| {
        let error_code = ErrorCode::ThrottlingQuotaExceeded.code();
        let names = request.topics.into_iter().map(|topic| topic.name);
        let topics =
            names.map(|name| ResponseTopic { name, error_code, ..<_>::default() }).collect();
        Some(CreateTopicsResponse { topics, throttle_time_ms: 300 })
    });
    run_words(&proxy.node, "topic create a b -X default.api.timeout.ms=1000", "").assert_failure(
        1,
        &["topic 'a': THROTTLING_QUOTA_EXCEEDED", "topic 'b'", "controller_mutation_rate"],
    );
}

/// Apache Kafka charges validated partitions to the quota.
#[test]
fn mirror_validates_one_partition_and_waits_for_the_quota() {
    let from = Node::start();
    let to = node_with_quota(40);
    ok_words(&from, &format!("topic create {} -p 8", topics(8)), "");
    ok_words(&from, "produce t7", "x\n");
    let validated = to.record(|request: CreateTopicsRequest| {
        let partitions: i32 = request.topics.iter().map(|topic| topic.num_partitions).sum();
        if request.validate_only { partitions } else { 0 }
    });
    let mirror = format!("mirror {} {}", from.address(), to.address);
    ok_words(&from, &format!("{mirror} --dry-run"), "");
    assert_eq!(validated.try_iter().sum::<i32>(), 8, "topics that are alike share a validation");
    ok_words(&from, &mirror, "");
    assert_eq!(validated.try_iter().sum::<i32>(), 1);
    assert_eq!(ok_words(&to.node, "consume t7 -e", ""), "x\n");
}
