//! CLI behaviour against a deposed leader or coordinator that still serves stale state, simulated
//! by the proxy.

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k01_fetch::{self as k01, FetchRequest, FetchResponse};
use klog::internal::protocol::api::k02_list_offsets::{
    self as k02, ListOffsetsRequest, ListOffsetsResponse,
};
use klog::internal::protocol::api::k08_offset_commit::{self as k08, OffsetCommitRequest};
use klog::internal::protocol::api::k09_offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, RequestGroup,
};
use klog::internal::protocol::api::k66_list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::cli::{check, klog, lines, ok};
use crate::support::produce_process::{open_transaction, wait_for_exit};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT};

fn committed_offsets(node: &Node, group: &str) -> OffsetFetchResponse {
    let groups =
        vec![RequestGroup { group_id: group.to_owned(), topics: None, ..RequestGroup::default() }];
    RawConnection::connect(node.address())
        .unwrap()
        .call(9, &OffsetFetchRequest { groups, ..OffsetFetchRequest::default() })
}

fn end_offset(node: &Node, topic: &str) -> ListOffsetsResponse {
    let partitions = vec![k02::RequestPartition { timestamp: -1, ..Default::default() }];
    let topics = vec![k02::RequestTopic { name: topic.to_owned(), partitions }];
    RawConnection::connect(node.address())
        .unwrap()
        .call(7, &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() })
}

/// Without a controller, DescribeQuorum blocks for a long time, and so does every request behind it
/// on the connection.
#[test]
fn no_request_is_pipelined_behind_describe_quorum() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"1\n");
    let brought_more = proxy.hold_next(ApiKey::DescribeQuorum);
    ok(&proxy.node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
    assert_eq!(brought_more.recv_timeout(TEST_TIMEOUT), Ok(false));
}

#[test]
fn topic_copy_ignores_a_stale_end_offset() {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    ok(node, &["produce", "a"], b"1\n");
    let old = end_offset(node, "a");
    ok(node, &["produce", "a"], b"2\n");
    proxy.mock_until(ApiKey::DescribeQuorum, move |_: ListOffsetsRequest| old.clone());
    ok(node, &["topic", "copy", "a", "b"], b"");
    check(node, &["consume", "b", "-e"], "1\n2\n");
}

#[test]
fn transactional_copy_ignores_stale_committed_offsets() {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    let copies = |line: &[u8]| {
        [
            ok(node, &["produce", "a"], line),
            ok(node, &["topic", "copy", "a", "b", "--txn", "id"], b""),
        ]
    };
    copies(b"1\n");
    let old = committed_offsets(node, "id");
    copies(b"2\n");
    proxy.mock_until(ApiKey::TxnOffsetCommit, move |_: OffsetFetchRequest| old.clone());
    copies(b"3\n");
    check(node, &["consume", "b", "-e"], &lines(1..=3));
}

#[test]
fn relative_group_reset_ignores_stale_committed_offsets() {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    ok(node, &["produce", "t"], lines(1..=9).as_bytes());
    let resets = |to| ok(node, &["group", "reset", "g", "-t", "t", "--to", to, "-y"], b"");
    resets("2");
    let old = committed_offsets(node, "g");
    resets("8");
    proxy.mock_until(ApiKey::DescribeQuorum, move |_: OffsetFetchRequest| old.clone());
    resets("-1");
    check(node, &["group", "export", "g"], "t,0,7\n");
}

#[test]
fn mirror_ignores_a_stale_end_offset_in_the_target() {
    let from = Node::start();
    let to = ProxiedNode::start();
    let mirrors = || ok(&from, &["mirror", from.address(), &to.address], b"");
    ok(&from, &["produce", "t"], b"1\n");
    mirrors();
    let old = end_offset(&to.node, "t");
    ok(&from, &["produce", "t"], b"2\n");
    mirrors();
    to.mock_until(ApiKey::DescribeQuorum, move |_: ListOffsetsRequest| old.clone());
    mirrors();
    assert_eq!(ok(&to.node, &["consume", "t", "-e", "-c", "3"], b""), b"1\n2\n");
}

#[test]
fn stale_coordinator_does_not_make_a_transaction_look_hanging() {
    let subcommands: [(&[&str], _); 2] = [
        (&["txn", "abort", "-t", "t", "-p", "0", "-o", "0", "-y"], "is not hanging"),
        (&["txn", "hanging", "-t", "t", "--longer-than", "0s"], "no hanging transactions"),
    ];
    for (subcommand, message) in subcommands {
        let proxy = ProxiedNode::start();
        ok(&proxy.node, &["topic", "create", "t"], b"");
        let (child, stdin) = open_transaction(&proxy.node, "t", "id");
        proxy.mock_until(ApiKey::DescribeQuorum, |_: ListTransactionsRequest| {
            ListTransactionsResponse::default()
        });
        let output = klog(&proxy.node, subcommand, b"");
        drop(stdin);
        assert_eq!(wait_for_exit(child).0, Some(0));
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
    }
}

#[test]
fn member_ignores_out_of_range_from_a_leader_with_an_older_epoch() {
    let proxy = ProxiedNode::start();
    let node = &proxy.node;
    ok(node, &["produce", "t"], lines(1..=3).as_bytes());
    ok(node, &["group", "reset", "g", "-t", "t", "--to", "0", "-y"], b"");
    let partitions = vec![k08::RequestPartition {
        committed_offset: 2,
        committed_leader_epoch: 5,
        ..Default::default()
    }];
    let topics = vec![k08::RequestTopic { name: "t".to_owned(), partitions, ..Default::default() }];
    RawConnection::connect(node.address())
        .unwrap()
        .call(8, &OffsetCommitRequest { group_id: "g".to_owned(), topics, ..Default::default() });
    // Only a metadata refresh after the first fetch ends the mock.
    proxy.before(ApiKey::Fetch, |_, _| ());
    proxy.mock_until(ApiKey::Metadata, |request: FetchRequest| {
        let partitions = vec![k01::ResponsePartition {
            error_code: ErrorCode::OffsetOutOfRange.code(),
            ..Default::default()
        }];
        let topic_id = request.topics.first().map(|topic| topic.topic_id).unwrap_or_default();
        FetchResponse {
            responses: vec![k01::ResponseTopic { topic_id, partitions, ..Default::default() }],
            ..Default::default()
        }
    });
    check(node, &["consume", "t", "-g", "g", "-c", "1"], "3\n");
}
