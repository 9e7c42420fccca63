//! Commands report accurately when responses are lost or records are deleted before they are read.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};

use klog::internal::protocol::api::k00_produce::{self as k00, ProduceRequest, ProduceResponse};
use klog::internal::protocol::api::k01_fetch::FetchRequest;
use klog::internal::protocol::api::k02_list_offsets::{
    self as k02, ListOffsetsRequest, ListOffsetsResponse,
};
use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k09_offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, ResponseGroup as FetchedGroup,
};
use klog::internal::protocol::api::k19_create_topics::{self as k19, CreateTopicsRequest};
use klog::internal::protocol::api::k20_delete_topics::{
    DeleteTopicsRequest, DeleteTopicsResponse, ResponseTopic,
};
use klog::internal::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResponse, ResponseResult,
};
use klog::internal::protocol::api::k44_incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, ResponseResource,
};
use klog::internal::protocol::api::k68_consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use klog::internal::protocol::api::k69_consumer_group_describe::ConsumerGroupDescribeRequest;
use klog::internal::protocol::api::{
    ApiKey, k23_offset_for_leader_epoch as k23, k51_alter_user_scram_credentials as k51,
};
use klog::internal::protocol::error::ErrorCode;
use nix::sys::signal::Signal;

use crate::support::cli::{check, klog, lines, ok};
use crate::support::consume_process::ConsumeProcess;
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT};

/// Runs `klog` through the proxy and asserts that all hooks ran. Returns the exit code and stderr.
fn run_proxied(proxy: &ProxiedNode, words: &str, input: &[u8]) -> (Option<i32>, String) {
    // The node advertises the proxy's address.
    let output = klog(&proxy.node, &words.split(' ').collect::<Vec<_>>(), input);
    assert!(proxy.all_hooks_ran(), "{words}");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn retry_succeeds_if_the_first_attempt_was_applied() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    check(&proxy.node, &["consume", "t", "-g", "g", "-c", "1"], "x\n");
    let mut member = ConsumeProcess::start(&proxy.node, &["t", "-g", "kicked"]);
    member.expect("x\n");
    for (api, words, code, expected) in [
        (ApiKey::LeaveGroup, "group kick kicked --all -y", 0, ""),
        (ApiKey::CreatePartitions, "topic grow t +2", 0, ""),
        (ApiKey::ListGroups, "group list", 0, ""),
        (ApiKey::DeleteGroups, "group delete g -y", 0, ""),
        (ApiKey::DeleteTopics, "topic delete t -y", 0, ""),
        (ApiKey::CreateTopics, "topic create u", 1, "may have created it"),
    ] {
        proxy.drop_next_response(api);
        let ended = run_proxied(&proxy, words, b"");
        assert!(ended.0 == Some(code) && ended.1.contains(expected), "{words}: {ended:?}");
    }
}

/// A running producer recreates the topic at once, and its records have been acknowledged.
#[test]
fn retried_deletion_spares_a_recreated_topic() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"old\n");
    proxy.drop_next_response(ApiKey::DeleteTopics);
    proxy.before(ApiKey::DeleteTopics, |_, klog| klog(&["topic", "create", "t"]));
    let ended = run_proxied(&proxy, "topic delete t -y", b"");
    assert!(ended.0 == Some(0) && proxy.all_hooks_ran(), "{ended:?}");
    check(&proxy.node, &["topic", "list", "--names", "--no-headers"], "t\n");
}

/// A controller that loses leadership may already have committed the change.
#[test]
fn controller_failover_during_a_change_is_not_an_error() {
    let proxy = ProxiedNode::start();
    let error_code = ErrorCode::NotController.code();
    ok(&proxy.node, &["topic", "create", "t"], b"");
    let responses = vec![ResponseResource { error_code, ..Default::default() }];
    proxy.mock_next::<IncrementalAlterConfigsRequest>(
        1,
        IncrementalAlterConfigsResponse { responses, ..Default::default() },
    );
    let set = run_proxied(&proxy, "topic config set t retention.ms=9000000000", b"");
    proxy.execute_copy_then(ApiKey::DeleteTopics, |_| ());
    let responses = vec![ResponseTopic { error_code, ..Default::default() }];
    proxy.mock_next::<DeleteTopicsRequest>(
        1,
        DeleteTopicsResponse { responses, ..Default::default() },
    );
    let deleted = run_proxied(&proxy, "topic delete t -y", b"");
    assert_eq!((set.0, deleted.0), (Some(0), Some(0)), "{set:?} {deleted:?}");
}

#[test]
fn topic_with_unreadable_configs_is_not_reported_healthy() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t"], b"");
    let results = vec![ResponseResult {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        ..Default::default()
    }];
    proxy.mock::<DescribeConfigsRequest>(DescribeConfigsResponse { results, ..Default::default() });
    for (words, code, is_reported) in
        [("t --health under-min-isr", 1, true), ("t", 0, true), ("t --health offline", 0, false)]
    {
        let ended = run_proxied(&proxy, &format!("topic describe {words}"), b"");
        assert_eq!(
            (ended.0, ended.1.contains("cannot describe configs")),
            (Some(code), is_reported),
            "{words}: {ended:?}"
        );
    }
}

#[test]
fn unavailable_lag_is_reported_as_unknown() {
    let proxy = ProxiedNode::start();
    ["a", "b"].iter().for_each(|topic| _ = ok(&proxy.node, &["produce", topic], b"x\n"));
    ok(&proxy.node, &["group", "reset", "g", "-t", "a", "-t", "b", "--to", "earliest", "-y"], b"");
    let groups = vec![FetchedGroup {
        error_code: ErrorCode::GroupAuthorizationFailed.code(),
        ..Default::default()
    }];
    proxy.mock_next::<OffsetFetchRequest>(1, OffsetFetchResponse { groups, ..Default::default() });
    let ended = run_proxied(&proxy, "group list", b"");
    assert!(ended.0 == Some(1) && ended.1.contains("GROUP_AUTHORIZATION_FAILED"), "{ended:?}");

    let mut described = RawConnection::connect(proxy.node.address())
        .unwrap()
        .call(12, &MetadataRequest { topics: None, ..Default::default() });
    let rejected =
        described.topics.iter_mut().find(|topic| topic.name.as_deref() == Some("b")).unwrap();
    rejected.error_code = ErrorCode::TopicAuthorizationFailed.code();
    proxy.mock::<MetadataRequest>(described);
    let listed = klog(&proxy.node, &["group", "list", "g", "--json"], b"");
    let shown = String::from_utf8_lossy(&listed.stdout);
    let message = String::from_utf8_lossy(&listed.stderr);
    assert!(
        shown.contains(r#""lag":null"#) && message.contains("TOPIC_AUTHORIZATION_FAILED"),
        "{shown} {message}"
    );
}

#[test]
fn member_fenced_before_its_first_assignment_does_not_exit_early() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    proxy.before(ApiKey::ConsumerGroupHeartbeat, |_, _| ());
    proxy.modify_next(|request: &mut ConsumerGroupHeartbeatRequest| request.member_epoch += 5);
    let read = ok(&proxy.node, &["consume", "t", "-g", "g", "-e", "--protocol", "consumer"], b"");
    assert!(read.starts_with(b"x\n") && proxy.all_hooks_ran(), "{read:?}");
}

#[test]
fn topic_is_assigned_despite_stale_metadata_on_one_broker() {
    let proxy = ProxiedNode::start();
    ["a", "b"].iter().for_each(|topic| _ = ok(&proxy.node, &["produce", topic], b"x\n"));
    proxy.before(ApiKey::JoinGroup, |_, _| ());
    proxy.before(ApiKey::JoinGroup, |_, _| ());
    proxy.modify_next(|request: &mut MetadataRequest| {
        request.topics.iter_mut().for_each(|topics| topics.truncate(1))
    });
    check(&proxy.node, &["consume", "a", "b", "-g", "g", "-e"], "x\nx\n");
    assert!(proxy.all_hooks_ran());
}

#[test]
fn unacknowledged_record_is_not_reported_as_not_stored() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t"], b"");
    proxy.drop_next_response(ApiKey::Produce);
    let (code, message) =
        run_proxied(&proxy, "produce t -X enable.idempotence=false -X retries=0", b"x\n");
    assert!(
        code == Some(1)
            && message.contains("1 not acknowledged")
            && !message.contains("not stored"),
        "{message}"
    );
    check(&proxy.node, &["consume", "t", "-e"], "x\n");
}

#[test]
fn records_deleted_before_they_are_read_are_reported() {
    let other = Node::start();
    for (words, expected) in [
        ("consume t -e", 0),
        ("consume t -e -o 0", 0),
        ("consume t -o 0:9", 1),
        ("topic count t", 1),
        ("topic copy t c", 1),
        ("topic copy t c --allow-loss", 0),
        ("mirror FROM TO", 1),
    ] {
        let proxy = ProxiedNode::start();
        ok(&proxy.node, &["produce", "t"], lines(1..=9).as_bytes());
        proxy.before(ApiKey::Fetch, |_, node| node(&["topic", "trim", "t", "-o", "4", "-y"]));
        let (code, message) = run_proxied(
            &proxy,
            &words.replace("FROM", &proxy.address).replace("TO", other.address()),
            b"",
        );
        assert!(
            code == Some(expected)
                && message
                    .contains("t-0: offset 0 was deleted before it was read; skipping to offset 4"),
            "{words}: {message}"
        );
    }
}

#[test]
fn records_deleted_between_runs_are_reported() {
    let proxy = ProxiedNode::start();
    let other = Node::start();
    let both = [
        "topic copy t c --txn id".to_owned(),
        format!("mirror {} {} -t t", proxy.address, other.address()),
    ];
    ok(&proxy.node, &["produce", "t"], lines(1..=3).as_bytes());
    ok(&proxy.node, &["topic", "trim", "t", "-o", "1", "-y"], b"");
    for words in &both {
        let (code, message) = run_proxied(&proxy, words, b"");
        assert!(code == Some(0) && !message.contains("skipping"), "{words}: {message}");
    }
    ok(&proxy.node, &["produce", "t"], lines(4..=9).as_bytes());
    ok(&proxy.node, &["topic", "trim", "t", "-o", "6", "-y"], b"");
    for words in &both {
        let (code, message) = run_proxied(&proxy, words, b"");
        assert!(
            code == Some(1)
                && message
                    .contains("t-0: offset 3 was deleted before it was read; skipping to offset 6"),
            "{words}: {message}"
        );
        // The rest was copied, and the gap is reported once.
        assert!(message.contains("3 records"), "{words}: {message}");
        assert_eq!(run_proxied(&proxy, words, b"").0, Some(0), "{words}");
    }
}

#[test]
fn copy_fails_if_its_target_is_recreated() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    proxy.before(ApiKey::Produce, |_, node| {
        node(&["topic", "delete", "c", "-y"]);
        node(&["topic", "create", "c"]);
    });
    let (code, message) = run_proxied(&proxy, "topic copy t c", b"");
    assert!(
        code == Some(1)
            && message.contains("'c' was deleted during the run")
            && !message.contains("c was kept"),
        "{message}"
    );
}

#[test]
fn failed_copy_reports_that_the_target_was_kept() {
    let node = Node::start();
    ok(&node, &["produce", "t"], "x".repeat(500).as_bytes());
    let output = klog(&node, &["topic", "copy", "t", "c", "-c", "max.message.bytes=100"], b"");
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("c was kept"),
        "{output:?}"
    );
}

#[test]
fn bounded_read_fails_if_the_group_cannot_be_joined() {
    for (api, protocol) in
        [(ApiKey::JoinGroup, "classic"), (ApiKey::ConsumerGroupHeartbeat, "consumer")]
    {
        let proxy = ProxiedNode::start();
        ok(&proxy.node, &["produce", "t"], b"x\n");
        (0..1000).for_each(|_| proxy.before(api, |request, _| request.clear()));
        let words = [
            "consume",
            "t",
            "-e",
            "-g",
            "g",
            "--protocol",
            protocol,
            "-X",
            "default.api.timeout.ms=2000",
        ];
        let output = klog(&proxy.node, &words, b"");
        assert!(
            output.status.code() == Some(1)
                && String::from_utf8_lossy(&output.stderr).contains("cannot join the group"),
            "{output:?}"
        );
    }
}

/// Rewrites the next `count` ListOffsets requests to query `timestamp`.
fn rewrite_list_offsets(proxy: &ProxiedNode, count: usize, timestamp: i64) {
    for _ in 0..count {
        proxy.modify_next(move |requested: &mut ListOffsetsRequest| {
            requested.topics[0].partitions[0].timestamp = timestamp
        });
    }
}

#[test]
fn truncation_is_reported_and_fails_a_transactional_copy() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], lines(1..=3).as_bytes());
    ok(&proxy.node, &["topic", "copy", "t", "c", "--txn", "id"], b"");
    ok(&proxy.node, &["produce", "t"], lines(4..=6).as_bytes());
    let twice = "t-0 was copied up to offset 3, but the source no longer has all";
    // A copy reads its progress topic before it verifies the group's coordinator.
    let skip_progress = || proxy.before(ApiKey::TxnOffsetCommit, |_, _| ());
    // A consumer that knows the leader epoch of its position retries once without it.
    let cases = [
        ("consume t -o 3 -e", 1, 0, "t-0: the log ends or was truncated before offset 3"),
        ("topic copy t c --txn id", 2, 1, twice),
    ];
    for (words, fetch_count, code, expected) in cases {
        proxy.wait_until_idle();
        if words.contains("--txn") {
            skip_progress();
        }
        for _ in 0..fetch_count {
            proxy.modify_next(|requested: &mut FetchRequest| {
                let partition = &mut requested.topics[0].partitions[0];
                partition.fetch_offset = 99;
                partition.last_fetched_epoch = -1;
            });
        }
        let ended = run_proxied(&proxy, words, b"");
        assert!(ended.0 == Some(code) && ended.1.contains(expected), "{words}: {ended:?}");
    }
    skip_progress();
    rewrite_list_offsets(&proxy, 2, -2);
    let (code, message) = run_proxied(&proxy, "topic copy t c --txn id", b"");
    assert!(code == Some(1) && message.contains(twice), "{message}");
    ok(&proxy.node, &["topic", "copy", "t", "c", "--txn", "id"], b"");
    check(
        &proxy.node,
        &["consume", "c", "-e", "-X", "isolation.level=read_committed"],
        &lines(1..=6),
    );
}

/// Simulates a truncation after the end offset was captured.
#[test]
fn consumer_does_not_wait_for_a_truncated_end_offset() {
    let proxy = ProxiedNode::start();
    let other = Node::start();
    ok(&proxy.node, &["produce", "t"], lines(1..=3).as_bytes());
    let is_truncated = Arc::new(AtomicBool::new(false));
    let was_truncated = Arc::clone(&is_truncated);
    proxy.mock_with(move |requested: ListOffsetsRequest| {
        let offset = if requested.topics[0].partitions[0].timestamp == -1 { 9 } else { 0 };
        let topics = vec![k02::ResponseTopic {
            name: "t".into(),
            partitions: vec![k02::ResponsePartition { offset, ..Default::default() }],
        }];
        (!was_truncated.load(Ordering::Relaxed))
            .then(|| ListOffsetsResponse { topics, ..Default::default() })
    });
    for words in [
        "consume t -e",
        "consume t -e -g g",
        "consume t -e --tail 9",
        &format!("mirror {} {} -t t", proxy.address, other.address()),
    ] {
        let is_truncated = Arc::clone(&is_truncated);
        is_truncated.store(false, Ordering::Relaxed);
        proxy.before(ApiKey::Fetch, move |_, _| is_truncated.store(true, Ordering::Relaxed));
        let (code, message) = run_proxied(&proxy, words, b"");
        assert!(
            code == Some(0)
                && message
                    .contains("t-0 was truncated and no longer ends at offset 9; reading up to 3"),
            "{words}: {message}"
        );
    }
    check(&other, &["consume", "t", "-e"], &lines(1..=3));
}

#[test]
fn unknown_end_offset_is_not_treated_as_an_empty_log() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    rewrite_list_offsets(&proxy, 2, i64::MAX);
    check(&proxy.node, &["consume", "t", "-e"], "x\n");
}

#[test]
fn failed_group_describe_is_not_reported_as_dead() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    check(&proxy.node, &["consume", "t", "-g", "g", "-c", "1", "--protocol", "consumer"], "x\n");
    proxy
        .modify_next(|requested: &mut ConsumerGroupDescribeRequest| requested.group_ids[0].clear());
    let (code, message) = run_proxied(&proxy, "group describe g", b"");
    assert!(code == Some(1) && message.contains("INVALID_GROUP_ID"), "{message}");
}

/// As after an unclean leader election: different records have the last-read offsets, and the log
/// is longer than before.
#[test]
fn source_truncated_between_runs_is_reread_from_the_divergence() {
    let data = tempfile::tempdir().unwrap();
    let other = Node::start();
    let segment = data.path().join("t-0/00000000000000000000.log");
    let run = |node: &Node, words: &str| {
        let output = klog(node, &words.split(' ').collect::<Vec<_>>(), b"");
        (
            output.status.code(),
            String::from_utf8(output.stdout).unwrap(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let subcommands = |node: &Node| {
        [
            "consume t -g g -e",
            &format!("mirror {} {} -t t --groups idle.*", node.address(), other.address()),
            "topic copy t c --txn id",
        ]
        .map(|words| run(node, words))
    };
    let mut node = Node::open(data.path(), &[]);
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    node.stop();
    let kept_len = std::fs::metadata(&segment).unwrap().len();
    let mut node = Node::open(data.path(), &[]);
    ok(&node, &["produce", "t"], lines(4..=6).as_bytes());
    ok(&node, &["consume", "t", "-g", "before", "-e"], b"");
    assert!(subcommands(&node).iter().all(|(code, ..)| *code == Some(0)));
    node.stop();
    std::fs::File::options().write(true).open(&segment).unwrap().set_len(kept_len).unwrap();
    // With its manifest, the broker would take the truncation for damage.
    std::fs::remove_file(segment.with_file_name("klog-manifest")).unwrap();
    let node = Node::open(data.path(), &[]);
    ok(&node, &["produce", "t"], lines(7..=11).as_bytes());
    ok(&node, &["group", "reset", "g", "--to", "current", "-y"], b"");
    ok(&node, &["group", "reset", "idle", "--to", "group:before", "-y"], b"");
    let [consumed, mirrored, copied] = subcommands(&node);
    assert_eq!(consumed.1, lines(7..=11));
    for (code, _, message) in [consumed, mirrored] {
        assert!(code == Some(0) && message.contains("resuming from 3,"), "{message}");
    }
    assert!(
        copied.0 == Some(1) && copied.2.contains("t-0 was copied up to offset 6"),
        "{copied:?}"
    );
    let [consumed, mirrored, copied] = subcommands(&node);
    assert!(
        consumed.1.is_empty() && !mirrored.2.contains("resuming from") && copied.0 == Some(1),
        "{consumed:?} {mirrored:?} {copied:?}"
    );
    check(&other, &["consume", "t", "-e"], &lines(1..=11));
    check(&other, &["consume", "t", "-e", "-g", "idle"], &lines(7..=11));
}

#[test]
fn group_past_the_end_of_a_truncated_log_resumes_at_the_divergence() {
    let data = tempfile::tempdir().unwrap();
    let segment = data.path().join("t-0/00000000000000000000.log");
    let mut node = Node::open(data.path(), &[]);
    ok(&node, &["produce", "t"], lines(1..=3).as_bytes());
    node.stop();
    let kept_len = std::fs::metadata(&segment).unwrap().len();
    let mut node = Node::open(data.path(), &[]);
    ok(&node, &["produce", "t"], lines(4..=6).as_bytes());
    ok(&node, &["consume", "t", "-g", "g", "-e"], b"");
    node.stop();
    std::fs::File::options().write(true).open(&segment).unwrap().set_len(kept_len).unwrap();
    // With its manifest, the broker would take the truncation for damage.
    std::fs::remove_file(segment.with_file_name("klog-manifest")).unwrap();
    let node = Node::open(data.path(), &[]);
    ok(&node, &["produce", "t"], b"7\n");
    assert_eq!(
        klog(&node, &["consume", "t", "-g", "g", "-e", "-X", "auto.offset.reset=none"], b"")
            .status
            .code(),
        Some(1)
    );
    let output = klog(&node, &["consume", "t", "-g", "g", "-e"], b"");
    assert!(
        output.stdout == b"7\n"
            && String::from_utf8_lossy(&output.stderr).contains("resuming from 3,"),
        "{output:?}"
    );
    check(&node, &["group", "export", "g"], "t,0,4\n");
}

/// Apache Kafka accepts only one credential per user in a request.
#[test]
fn password_change_is_atomic_or_reports_partial_success() {
    let proxy = ProxiedNode::start();
    let requested = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&requested);
    proxy.mock_with(move |request: k51::AlterUserScramCredentialsRequest| {
        let mechanisms: Vec<i8> = request.upsertions.iter().map(|new| new.mechanism).collect();
        let code = match mechanisms[..] {
            [1] => ErrorCode::None,
            [2] => ErrorCode::ClusterAuthorizationFailed,
            _ => ErrorCode::DuplicateResource,
        };
        heard.lock().unwrap().push(mechanisms);
        let results = vec![k51::ResponseResult {
            user: "bob".into(),
            error_code: code.code(),
            error_message: None,
        }];
        Some(k51::AlterUserScramCredentialsResponse { results, ..Default::default() })
    });
    let (code, message) = run_proxied(&proxy, "user create bob --password-stdin", b"one\n");
    assert!(
        code == Some(1) && message.contains("the password of 'bob' was set for SCRAM-SHA-256\n"),
        "{message}"
    );
    assert_eq!(*requested.lock().unwrap(), [vec![1, 2], vec![1], vec![2]]);
}

#[test]
fn user_delete_removes_credentials_missing_from_stale_metadata() {
    let proxy = ProxiedNode::start();
    ok(
        &proxy.node,
        &["user", "create", "bob", "--mechanism", "SCRAM-SHA-256", "--password-stdin"],
        b"one\n",
    );
    let address = proxy.node.address().to_owned();
    proxy.before(ApiKey::AlterUserScramCredentials, move |_, _| {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["-b", &address, "user", "password", "bob", "--mechanism", "SCRAM-SHA-512"]);
        command.env("KLOG_NEW_PASSWORD", "two").assert().success();
    });
    assert_eq!(run_proxied(&proxy, "user delete bob -y", b"").0, Some(0));
    check(&proxy.node, &["user", "list", "--no-headers"], "");
}

/// Someone who tried only the deleted mechanism would think that the user is locked out.
#[test]
fn partial_user_delete_reports_the_remaining_credentials() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["user", "create", "bob", "--password-stdin"], b"one\n");
    let _held = proxy.hold_next(ApiKey::AlterUserScramCredentials);
    let (code, message) = run_proxied(
        &proxy,
        "user delete bob -y -X default.api.timeout.ms=4000 -X request.timeout.ms=4000",
        b"",
    );
    assert!(
        code == Some(1)
            && message.contains("'bob' can still authenticate, at least with SCRAM-SHA-512"),
        "{message}"
    );
}

#[test]
fn failed_epoch_end_offset_lookup_is_an_error() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"a\n");
    let rejected = k23::ResponsePartition {
        error_code: ErrorCode::UnknownServerError.code(),
        ..Default::default()
    };
    let topics = vec![k23::ResponseTopic { topic: "t".into(), partitions: vec![rejected] }];
    proxy.mock::<k23::OffsetForLeaderEpochRequest>(k23::OffsetForLeaderEpochResponse {
        topics,
        ..Default::default()
    });
    let (code, message) = run_proxied(&proxy, "topic offsets t --epoch 0", b"");
    assert!(code == Some(1) && message.contains("UNKNOWN_SERVER_ERROR"), "{message}");
}

/// Lets group `g` consume topic `t`. The next `count` ListOffsets requests get the start offset, so
/// the log seems to end before the committed offset.
fn group_past_the_end(count: usize) -> ProxiedNode {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], lines(1..=3).as_bytes());
    ok(&proxy.node, &["consume", "t", "-g", "g", "-e"], b"");
    for _ in 0..count {
        proxy.modify_next(|requested: &mut ListOffsetsRequest| {
            requested.topics[0].partitions[0].timestamp = -2
        });
    }
    proxy
}

#[test]
fn signal_stops_a_member_that_is_rechecking_the_end_offset() {
    // The start and the end are stale at both isolation levels, as if another member had consumed further since.
    let proxy = group_past_the_end(4);
    let ((arrives, arrived), (_ends, ended)) = (mpsc::channel(), mpsc::channel::<()>());
    proxy.before(ApiKey::ListOffsets, move |_, _| _ = (arrives.send(()), ended.recv()));
    let member = ConsumeProcess::start(&proxy.node, &["t", "-g", "g", "-e"]);
    arrived.recv_timeout(TEST_TIMEOUT).unwrap();
    member.signal(Signal::SIGTERM);
    let (code, _, message) = member.wait();
    assert!(code == Some(1) && message.contains("interrupted before the end"), "{message}");
}

#[test]
fn broker_error_after_append_does_not_lose_later_records() {
    let proxy = ProxiedNode::start();
    proxy.execute_copy_then(ApiKey::Produce, |_| ());
    let has_failed = AtomicBool::new(false);
    proxy.mock_with(move |requested: ProduceRequest| {
        let failed = k00::ResponsePartitionResponse {
            error_code: ErrorCode::UnknownServerError.code(),
            ..Default::default()
        };
        let topic = &requested.topic_data[0];
        let topic = k00::ResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses: vec![failed],
        };
        (!has_failed.swap(true, Ordering::Relaxed))
            .then(|| ProduceResponse { responses: vec![topic], ..Default::default() })
    });
    let (code, message) = run_proxied(
        &proxy,
        "produce t -X batch.size=1 -X max.in.flight.requests.per.connection=1",
        b"a\nb\nc\n",
    );
    assert!(code == Some(1) && message.contains("UNKNOWN_SERVER_ERROR"), "{message}");
    check(&proxy.node, &["consume", "t", "-e"], "a\nb\nc\n");
}

#[test]
fn failed_lookup_of_the_target_retention_is_retried() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "archive", "-c", "retention.ms=-1"], b"");
    ok(&proxy.node, &["topic", "create", "week"], b"");
    ok(&proxy.node, &["produce", "archive", "--timestamp", "2020-01-31T00:00Z"], b"old\n");
    // The check of the target's configs and the prefetch of its retention both fail.
    let lookups_count = std::sync::atomic::AtomicUsize::new(0);
    proxy.mock_with(move |requested: DescribeConfigsRequest| {
        let results = vec![ResponseResult {
            error_code: ErrorCode::UnknownServerError.code(),
            ..Default::default()
        }];
        let fails = requested.resources[0].resource_name == "week"
            && lookups_count.fetch_add(1, Ordering::Relaxed) < 2;
        fails.then(|| DescribeConfigsResponse { results, ..Default::default() })
    });
    let (code, message) = run_proxied(&proxy, "topic copy archive week --append", b"");
    assert!(code == Some(1) && message.contains("has retention.ms=604800000"), "{message}");
}

#[test]
fn member_exits_when_the_log_regrows_to_its_position() {
    // The start and the end at both isolation levels, and the recheck of the end.
    let proxy = group_past_the_end(5);
    assert_eq!(ConsumeProcess::start(&proxy.node, &["t", "-g", "g", "-e"]).wait().0, Some(0));
}

#[test]
fn failed_max_timestamp_lookup_is_an_error() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    proxy.mock_with(|requested: ListOffsetsRequest| {
        let failed = k02::ResponsePartition {
            error_code: ErrorCode::UnknownServerError.code(),
            ..Default::default()
        };
        let topics = vec![k02::ResponseTopic { name: "t".into(), partitions: vec![failed] }];
        (requested.topics[0].partitions[0].timestamp == -3)
            .then(|| ListOffsetsResponse { topics, ..Default::default() })
    });
    let (code, message) = run_proxied(&proxy, "topic offsets t", b"");
    assert!(code == Some(1) && message.contains("UNKNOWN_SERVER_ERROR"), "{message}");
}

#[test]
fn timed_out_topic_change_is_reported_as_possibly_applied() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    for (api, words, is_change) in [
        (ApiKey::CreateTopics, "topic create u", true),
        (ApiKey::CreateTopics, "topic create v --dry-run", false),
        (ApiKey::DeleteRecords, "topic trim t -o 1 -y", true),
    ] {
        let held = proxy.hold_next(api);
        let (code, message) = run_proxied(
            &proxy,
            &format!("{words} -X default.api.timeout.ms=2000 -X request.timeout.ms=2000"),
            b"",
        );
        assert_eq!(
            (code, message.contains("may still have been applied")),
            (Some(1), is_change),
            "{words}: {message}"
        );
        held.recv_timeout(TEST_TIMEOUT).unwrap();
    }
}

#[test]
fn timed_out_group_broker_or_txn_change_is_reported_as_possibly_applied() {
    for (api, words) in [
        (ApiKey::OffsetCommit, "group reset g --to earliest -y"),
        (ApiKey::OffsetDelete, "group forget g t -y"),
        (ApiKey::DeleteGroups, "group delete g -y"),
        (ApiKey::IncrementalAlterConfigs, "config set --broker 1 log.retention.ms=1000000 -y"),
        (ApiKey::InitProducerId, "txn abort id -y"),
    ] {
        let proxy = ProxiedNode::start();
        ok(&proxy.node, &["produce", "t"], b"x\n");
        check(&proxy.node, &["consume", "t", "-g", "g", "-c", "1"], "x\n");
        let (writer, input) =
            crate::support::produce_process::open_transaction(&proxy.node, "t", "id");
        let _held = proxy.hold_next(api);
        let (code, message) = run_proxied(
            &proxy,
            &format!("{words} -X default.api.timeout.ms=2000 -X request.timeout.ms=2000"),
            b"",
        );
        assert!(
            code == Some(1) && message.contains("may still have been applied"),
            "{words}: {message}"
        );
        drop(input);
        crate::support::produce_process::wait_for_exit(writer);
    }
}

#[test]
fn concurrently_created_mirror_target_gets_partitions_and_configs() {
    let from = Node::start();
    let to = ProxiedNode::start();
    ok(&from, &["topic", "create", "t", "-p", "2", "-c", "segment.ms=7000"], b"");
    ok(&from, &["produce", "t", "-p", "1"], b"a\n");
    let address = to.node.address().to_owned();
    to.mock_with(move |requested: CreateTopicsRequest| {
        if !requested.validate_only {
            let topic = k19::RequestTopic {
                name: "t".to_owned(),
                num_partitions: 1,
                replication_factor: 1,
                ..Default::default()
            };
            RawConnection::connect(&address)
                .unwrap()
                .call(5, &CreateTopicsRequest { topics: vec![topic], ..requested });
        }
        None
    });
    ok(&from, &["mirror", from.address(), &to.address], b"");
    check(&to.node, &["consume", "t", "-p", "1", "-e"], "a\n");
    check(
        &to.node,
        &["topic", "config", "get", "t", "segment.ms", "--no-headers"],
        "segment.ms\t7000\ttopic\n",
    );
}

/// Simulates an unclean leader election between two runs.
#[test]
fn copy_does_not_resume_after_its_target_lost_records() {
    let proxy = ProxiedNode::start();
    let copy = "topic copy t c --txn id";
    ok(&proxy.node, &["produce", "t"], lines(1..=3).as_bytes());
    // The second run has nothing to copy, and must keep the target end offset that the first
    // recorded.
    (0..2).for_each(|_| assert_eq!(run_proxied(&proxy, copy, b"").0, Some(0)));
    proxy.mock_with(|requested: ListOffsetsRequest| {
        let partitions = vec![k02::ResponsePartition { offset: 1, ..<_>::default() }];
        let topics = vec![k02::ResponseTopic { name: "c".to_owned(), partitions }];
        (requested.topics[0].name == "c").then(|| ListOffsetsResponse { topics, ..<_>::default() })
    });
    let output = klog(&proxy.node, &copy.split(' ').collect::<Vec<_>>(), b"");
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1)
            && message.contains("c-0 has lost records in the target: its end offset was 3")
            && message.contains("id -t t:0 --to"),
        "{message}"
    );
    ok(&proxy.node, &["group", "reset", "id", "-t", "t:0", "--to", "1", "-y"], b"");
    ok(&proxy.node, &copy.split(' ').collect::<Vec<_>>(), b"");
}
