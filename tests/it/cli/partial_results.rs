//! Commands do not present partial results or partial failures as complete success.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k02_list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use klog::internal::protocol::api::k03_metadata::{self as k03, MetadataRequest, MetadataResponse};
use klog::internal::protocol::api::k09_offset_fetch::{
    self as k09, OffsetFetchRequest, OffsetFetchResponse,
};
use klog::internal::protocol::api::k11_join_group::{JoinGroupRequest, JoinGroupResponse};
use klog::internal::protocol::api::k12_heartbeat::{HeartbeatRequest, HeartbeatResponse};
use klog::internal::protocol::api::k16_list_groups::{ListGroupsRequest, ListGroupsResponse};
use klog::internal::protocol::api::k20_delete_topics::{
    self as k20, DeleteTopicsRequest, DeleteTopicsResponse,
};
use klog::internal::protocol::api::k29_describe_acls::{
    self as k29, DescribeAclsRequest, DescribeAclsResponse,
};
use klog::internal::protocol::api::k30_create_acls::{CreateAclsRequest, CreateAclsResponse};
use klog::internal::protocol::api::k31_delete_acls::{
    self as k31, DeleteAclsRequest, DeleteAclsResponse,
};
use klog::internal::protocol::api::k42_delete_groups::{
    self as k42, DeleteGroupsRequest, DeleteGroupsResponse,
};
use klog::internal::protocol::api::k45_alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use klog::internal::protocol::api::k46_list_partition_reassignments::{
    self as k46, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use klog::internal::protocol::api::k55_describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::Node;
use crate::support::cli::{check, klog, ok};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;

/// Asserts the exit code of `klog WORDS…`, and that stdout or stderr contains `expected`.
#[track_caller]
fn check_exit(node: &Node, words: &str, code: i32, expected: &str) {
    let output = klog(node, &words.split(' ').collect::<Vec<_>>(), b"");
    let message =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes)).concat();
    assert!(
        output.status.code() == Some(code) && message.contains(expected),
        "{words}: {:?} {message}",
        output.status
    );
}

/// Returns the node's metadata for all topics, with `change` applied to one topic.
fn metadata(
    node: &Node,
    name: &str,
    change: impl FnOnce(&mut k03::ResponseTopic),
) -> MetadataResponse {
    let mut all = RawConnection::connect(node.address())
        .unwrap()
        .call(12, &MetadataRequest { topics: None, ..Default::default() });
    change(all.topics.iter_mut().find(|topic| topic.name.as_deref() == Some(name)).unwrap());
    all
}

fn with_a_group() -> ProxiedNode {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    ok(&proxy.node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
    proxy
}

#[test]
fn health_check_fails_without_a_controller() {
    let proxy = ProxiedNode::start();
    let none = DescribeQuorumResponse {
        error_code: ErrorCode::RequestTimedOut.code(),
        ..Default::default()
    };
    proxy.mock::<DescribeQuorumRequest>(none);
    check_exit(
        &proxy.node,
        "topic describe --health offline -X default.api.timeout.ms=3000 -X request.timeout.ms=3000",
        1,
        "controller",
    );
}

#[test]
fn group_list_includes_groups_whose_coordinator_moves() {
    let proxy = with_a_group();
    let moved =
        metadata(&proxy.node, "__consumer_offsets", |topic| topic.partitions[0].leader_epoch += 1);
    let has_moved = Arc::<AtomicBool>::default();
    let moves = Arc::clone(&has_moved);
    proxy.mock_with(move |_: ListGroupsRequest| {
        (!moves.swap(true, Ordering::SeqCst)).then(ListGroupsResponse::default)
    });
    proxy.mock_with(move |_: MetadataRequest| {
        has_moved.load(Ordering::SeqCst).then(|| moved.clone())
    });
    check(&proxy.node, &["group", "list", "--names", "--no-headers"], "g\n");
}

#[test]
fn timed_out_listing_reports_the_last_broker_error() {
    let proxy = with_a_group();
    let loading = ListGroupsResponse {
        error_code: ErrorCode::CoordinatorLoadInProgress.code(),
        ..Default::default()
    };
    let (is_asked, (_holds, held)) = (AtomicBool::default(), std::sync::mpsc::channel::<()>());
    proxy.mock_with(move |_: ListGroupsRequest| {
        if is_asked.swap(true, Ordering::SeqCst) {
            let _ = held.recv();
        }
        Some(loading.clone())
    });
    check_exit(
        &proxy.node,
        "group list -X default.api.timeout.ms=3000",
        1,
        "COORDINATOR_LOAD_IN_PROGRESS",
    );
}

#[test]
fn prune_is_skipped_after_a_rejected_reassignment() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t", "old"], b"");
    let wide = metadata(&proxy.node, "t", |topic| topic.partitions[0].replica_nodes.push(7));
    proxy.mock::<MetadataRequest>(wide);
    proxy
        .mock::<AlterPartitionReassignmentsRequest>(AlterPartitionReassignmentsResponse::default());
    let output = klog(
        &proxy.node,
        &["topic", "apply", "-f", "-", "--prune", "-y"],
        b"topics:\n  t: { replicas: 1 }\n",
    );
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("topic 'old' was not deleted"),
        "{output:?}"
    );
}

#[test]
fn if_exists_and_prune_accept_a_concurrent_deletion() {
    for (error, code) in [
        (ErrorCode::UnknownTopicId, 0),
        (ErrorCode::UnknownTopicOrPartition, 0),
        (ErrorCode::TopicDeletionDisabled, 1),
    ] {
        let proxy = ProxiedNode::start();
        ok(&proxy.node, &["topic", "create", "t", "old"], b"");
        let topic = k20::ResponseTopic {
            name: Some("old".into()),
            error_code: error.code(),
            ..Default::default()
        };
        proxy.mock::<DeleteTopicsRequest>(DeleteTopicsResponse {
            responses: vec![topic],
            ..Default::default()
        });
        check_exit(&proxy.node, "topic delete old -y", 1, "old");
        check_exit(
            &proxy.node,
            "topic delete old -y --if-exists",
            code,
            if code == 0 { "old\tnot there" } else { "old" },
        );
        let output = klog(
            &proxy.node,
            &["topic", "apply", "-f", "-", "--prune", "-y"],
            b"topics:\n  t: {}\n",
        );
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

#[test]
fn topic_with_a_metadata_error_is_not_skipped() {
    let proxy = ProxiedNode::start();
    let to = Node::start();
    ok(&proxy.node, &["topic", "create", "a", "b"], b"");
    let broken =
        metadata(&proxy.node, "b", |topic| topic.error_code = ErrorCode::KafkaStorageError.code());
    proxy.mock_with(move |request: MetadataRequest| {
        request.topics.is_none().then(|| broken.clone())
    });
    for words in
        ["topic list", "consume -r .* -e", &format!("mirror {} {}", proxy.address, to.address())]
    {
        check_exit(&proxy.node, words, 1, "topic 'b'");
    }
    check_exit(&proxy.node, "consume -r a.* -e", 0, "");
}

#[test]
fn each_unmatched_regex_is_reported() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "a"], b"");
    for subcommand in ["consume -e", &format!("mirror {} {}", from.address(), to.address())] {
        check_exit(
            &from,
            &format!("{subcommand} -r -t a.* -t typo.*"),
            0,
            "no topic matches 'typo.*'",
        );
    }
}

#[test]
fn top_reports_failed_requests() {
    let proxy = with_a_group();
    let top = "top --once --interval 100ms";
    let rejected = k09::ResponseGroup {
        group_id: "g".to_owned(),
        error_code: ErrorCode::UnknownServerError.code(),
        ..Default::default()
    };
    proxy.mock_next::<OffsetFetchRequest>(
        2,
        OffsetFetchResponse { groups: vec![rejected], ..Default::default() },
    );
    check_exit(&proxy.node, top, 1, "lag: ");
    proxy.mock::<ListOffsetsRequest>(ListOffsetsResponse::default());
    check_exit(&proxy.node, top, 1, "offsets: ");
}

#[test]
fn group_delete_succeeds_only_if_the_broker_confirms() {
    let proxy = with_a_group();
    proxy.mock_next::<DeleteGroupsRequest>(1, DeleteGroupsResponse::default());
    check_exit(&proxy.node, "group delete g -y", 1, "UNKNOWN_SERVER_ERROR");
    let results = vec![k42::ResponseResult {
        group_id: "typo".to_owned(),
        error_code: ErrorCode::CoordinatorLoadInProgress.code(),
        error_message: None,
    }];
    proxy.mock_next::<DeleteGroupsRequest>(
        1,
        DeleteGroupsResponse { results, ..Default::default() },
    );
    check_exit(&proxy.node, "group delete typo -y", 1, "typo");
}

#[test]
fn acl_change_succeeds_only_if_the_broker_confirms() {
    let proxy = ProxiedNode::start();
    let rule = "read --user a -t t";
    proxy.mock_next::<CreateAclsRequest>(1, CreateAclsResponse::default());
    check_exit(&proxy.node, &format!("acl add {rule}"), 1, "UNKNOWN_SERVER_ERROR");
    let acls = vec![k29::ResponseAcl {
        principal: "User:a".to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission_type: 3,
    }];
    let resources = vec![k29::ResponseResource {
        resource_type: 2,
        resource_name: "t".to_owned(),
        pattern_type: 3,
        acls,
    }];
    proxy.mock_with(move |_: DescribeAclsRequest| {
        Some(DescribeAclsResponse { resources: resources.clone(), ..Default::default() })
    });
    let matching_acls = vec![k31::ResponseMatchingAcl {
        error_code: ErrorCode::UnknownServerError.code(),
        ..Default::default()
    }];
    let filter_results = vec![k31::ResponseFilterResult { matching_acls, ..Default::default() }];
    proxy.mock::<DeleteAclsRequest>(DeleteAclsResponse { filter_results, ..Default::default() });
    check_exit(&proxy.node, &format!("acl remove {rule} -y"), 1, "UNKNOWN_SERVER_ERROR");
}

/// A script that drains a topic would mistake the timeout for the end of the topic.
#[test]
fn timeout_while_joining_the_group_is_a_failure() {
    let proxy = with_a_group();
    let rejected = JoinGroupResponse {
        error_code: ErrorCode::CoordinatorNotAvailable.code(),
        ..Default::default()
    };
    proxy.mock_with(move |_: JoinGroupRequest| Some(rejected.clone()));
    check_exit(
        &proxy.node,
        "consume t -g g --timeout 1s -X default.api.timeout.ms=5000",
        1,
        "--health under-min-isr",
    );
    let proxy = with_a_group();
    let _held = proxy.hold_next(ApiKey::JoinGroup);
    check_exit(
        &proxy.node,
        "consume t -g g --timeout 1s -X default.api.timeout.ms=5000",
        1,
        "timed out waiting for a partition assignment",
    );
}

#[test]
fn timeout_during_a_rebalance_is_a_failure() {
    let proxy = with_a_group();
    let rebalance = HeartbeatResponse {
        error_code: ErrorCode::RebalanceInProgress.code(),
        ..Default::default()
    };
    let rejected = JoinGroupResponse {
        error_code: ErrorCode::CoordinatorNotAvailable.code(),
        ..Default::default()
    };
    let has_begun = Arc::<AtomicBool>::default();
    let begins = Arc::clone(&has_begun);
    proxy.mock_with(move |_: HeartbeatRequest| {
        begins.store(true, Ordering::SeqCst);
        Some(rebalance.clone())
    });
    proxy.mock_with(move |_: JoinGroupRequest| {
        has_begun.load(Ordering::SeqCst).then(|| rejected.clone())
    });
    let eager = "-X partition.assignment.strategy=range -X heartbeat.interval.ms=50";
    check_exit(
        &proxy.node,
        &format!("consume t -g g --timeout 5s -X default.api.timeout.ms=5000 {eager}"),
        1,
        "cannot join the group",
    );
}

#[test]
fn reset_fails_for_a_leaderless_partition_unless_it_is_left_out() {
    let proxy = with_a_group();
    ok(&proxy.node, &["topic", "grow", "t", "2"], b"");
    proxy.mock::<MetadataRequest>(metadata(&proxy.node, "t", |topic| {
        (topic.partitions[1].leader_id, topic.partitions[1].error_code) =
            (-1, ErrorCode::LeaderNotAvailable.code());
    }));
    let only_proxy = format!("-X bootstrap.servers={}", proxy.address);
    check_exit(&proxy.node, &format!("group reset g -t t --to latest -y {only_proxy}"), 1, "t-1");
    check(&proxy.node, &["group", "export", "g"], "t,0,0\n");
    check_exit(&proxy.node, &format!("group reset g --to latest -y {only_proxy}"), 1, "t-1");
    check(&proxy.node, &["group", "export", "g"], "t,0,0\n");
    check_exit(&proxy.node, &format!("group reset g -t t:0 --to latest -y {only_proxy}"), 0, "");
    check(&proxy.node, &["group", "export", "g"], "t,0,1\n");
}

/// Replica 2 is out of sync. Of the adding replicas, 3 has caught up and 4 has not.
#[test]
fn adding_replicas_do_not_count_toward_replication_factor_or_health() {
    let proxy = with_a_group();
    let replicas = vec![1, 2, 3, 4];
    proxy.mock::<MetadataRequest>(metadata(&proxy.node, "t", |topic| {
        (topic.partitions[0].replica_nodes, topic.partitions[0].isr_nodes) =
            (replicas.clone(), vec![1, 3]);
    }));
    let moving = k46::ResponsePartition {
        replicas,
        adding_replicas: vec![3, 4],
        removing_replicas: vec![1],
        ..Default::default()
    };
    let topics = vec![k46::ResponseTopic { name: "t".into(), partitions: vec![moving] }];
    proxy.mock::<ListPartitionReassignmentsRequest>(ListPartitionReassignmentsResponse {
        topics,
        ..Default::default()
    });
    let only_proxy = format!("-X bootstrap.servers={}", proxy.address);
    check_exit(&proxy.node, &format!("topic list --no-headers {only_proxy}"), 0, "t\t1\t3\t");
    check_exit(
        &proxy.node,
        &format!("topic describe t --health under-replicated --no-headers {only_proxy}"),
        0,
        "t\t0\t",
    );
}

/// As on a node that restarted after its cluster lost the controller.
#[test]
fn waiting_for_a_producer_id_is_reported() {
    let proxy = with_a_group();
    let _held = proxy.hold_next(ApiKey::InitProducerId);
    let only_proxy = format!("bootstrap.servers={}", proxy.address);
    let output = klog(
        &proxy.node,
        &["produce", "t", "-X", "delivery.timeout.ms=6000", "-X", &only_proxy],
        b"x\n",
    );
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains("brokers need a controller to allocate one"),
        "{output:?}"
    );
}

#[test]
fn group_deleted_during_listing_is_not_an_error() {
    let proxy = with_a_group();
    proxy.before(ApiKey::DescribeGroups, |_, klog| klog(&["group", "delete", "g", "-y"]));
    check(&proxy.node, &["group", "list", "--no-headers"], "");
}
