//! The topic configs that `klog mirror` and `klog topic copy` copy, and those that they withhold to
//! protect records or because the target rejects them.

use klog::internal::protocol::api::k19_create_topics::{
    CreateTopicsRequest, CreateTopicsResponse, ResponseTopic,
};
use klog::internal::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResponse, ResponseConfig, ResponseResult,
};
use klog::internal::protocol::api::k44_incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, ResponseResource,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::cli::{check, klog, ok, ok_words, run_words, topic_config};
use crate::support::mirror_process::MirrorProcess;
use crate::support::proxy::ProxiedNode;
use crate::support::{Node, TEST_TIMEOUT, until};

/// The commands that create `TOPIC` in another cluster.
const ROUTES: [&str; 2] = ["topic copy TOPIC TOPIC --to TO", "mirror FROM TO -t TOPIC"];

/// Starts a broker that fails each request that sets one of `forbidden`, without saying which.
fn forbidding(forbidden: &'static [&'static str], error: ErrorCode) -> ProxiedNode {
    let proxy = ProxiedNode::start();
    proxy.mock_with(move |request: CreateTopicsRequest| {
        let topic = request.topics.first()?;
        topic.configs.iter().find(|config| forbidden.contains(&config.name.as_str()))?;
        let name = topic.name.clone();
        let rejected = ResponseTopic { name, error_code: error.code(), ..<_>::default() };
        Some(CreateTopicsResponse { topics: vec![rejected], ..<_>::default() })
    });
    proxy.mock_with(move |request: IncrementalAlterConfigsRequest| {
        let resource = request.resources.first()?;
        resource.configs.iter().find(|config| forbidden.contains(&config.name.as_str()))?;
        let rejected = ResponseResource {
            error_code: error.code(),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            ..<_>::default()
        };
        Some(IncrementalAlterConfigsResponse { responses: vec![rejected], ..<_>::default() })
    });
    proxy
}

fn on_route(route: &str, topic: &str, from: &Node, to: &str) -> String {
    route.replace("TOPIC", topic).replace("FROM", from.address()).replace("TO", to)
}

#[test]
fn rejected_configs_are_dropped_unless_they_keep_records() {
    let from = Node::start();
    let configs =
        "-c flush.ms=5 -c segment.ms=9000000 -c retention.ms=3600000 -c retention.bytes=9999";
    ok_words(&from, &format!("topic create short {configs}"), "");
    ok_words(&from, "topic create archive -c retention.ms=-1", "");
    ok_words(&from, "topic create table -c cleanup.policy=compact", "");
    ok_words(&from, "produce short", "1\n");
    for route in ROUTES {
        for error in [ErrorCode::InvalidConfig, ErrorCode::PolicyViolation] {
            let to = forbidding(&["flush.ms", "retention.ms", "cleanup.policy"], error);
            let run = |topic, flags| {
                run_words(&from, &(on_route(route, topic, &from, &to.address) + flags), "")
            };
            let stderr = run("short", "").assert_success().stderr;
            assert_eq!(stderr.matches("copying without").count(), 2, "{route}: {stderr}");
            assert_eq!(topic_config(&to.node, "short", "segment.ms"), "9000000");
            assert_eq!(topic_config(&to.node, "short", "retention.bytes"), "9999");
            check(&to.node, &["consume", "short", "-e"], "1\n");

            for (topic, config) in [("archive", "retention.ms=-1"), ("table", "cleanup.policy")] {
                run(topic, "").assert_failure(1, &["the target rejects", config, "--allow-loss"]);
                assert!(!ok_words(&to.node, "topic list", "").contains(topic));
                run(topic, " --allow-loss").assert_success();
            }
        }
    }
}

#[test]
fn mirror_updates_the_configs_that_the_target_accepts() {
    let from = Node::start();
    let to = forbidding(&["flush.ms", "retention.ms"], ErrorCode::PolicyViolation);
    let mirror = || run_words(&from, &on_route(ROUTES[1], "t", &from, &to.address), "");
    ok_words(&from, "topic create t", "");
    mirror().assert_success();
    ok_words(&from, "topic config set t flush.ms=5 segment.ms=9000000 -y", "");
    let stderr = mirror().assert_success().stderr;
    assert!(stderr.contains("copying without flush.ms=5"), "{stderr}");
    assert_eq!(topic_config(&to.node, "t", "segment.ms"), "9000000");
    ok_words(&from, "topic config set t retention.ms=-1 -y", "");
    mirror().assert_failure(1, &["the target rejects retention.ms=-1"]);
}

/// klog has no tiered storage, so the source only says that it has.
#[test]
fn tiered_topic_is_copied_to_a_cluster_without_tiered_storage() {
    let from = ProxiedNode::start();
    ok_words(&from.node, "produce t", "1\n");
    from.mock_with(|request: DescribeConfigsRequest| {
        let config = |(name, value): (&str, &str)| ResponseConfig {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            config_source: 1,
            ..<_>::default()
        };
        let configs =
            [("remote.storage.enable", "true"), ("retention.ms", "-1")].map(config).into();
        let resource = request.resources.first()?;
        let result = ResponseResult {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs,
            ..<_>::default()
        };
        Some(DescribeConfigsResponse { results: vec![result], ..<_>::default() })
    });
    for route in ROUTES {
        let to = Node::start();
        let copy = run_words(&from.node, &on_route(route, "t", &from.node, to.address()), "");
        let stderr = copy.assert_success().stderr;
        assert!(stderr.contains("copying without remote.storage.enable=true"), "{stderr}");
        assert_eq!(topic_config(&to, "t", "retention.ms"), "-1");
        check(&to, &["consume", "t", "-e"], "1\n");
    }
}

#[test]
fn chosen_config_is_never_dropped() {
    let from = Node::start();
    let to = forbidding(&["flush.ms"], ErrorCode::PolicyViolation);
    ok_words(&from, "topic create t -c flush.ms=5 -c segment.ms=9000000", "");
    run_words(&from, &format!("topic copy t t --to {} -c flush.ms=6", to.address), "")
        .assert_failure(1, &["POLICY_VIOLATION"]);
}

#[test]
fn copy_that_may_not_read_the_configs_keeps_every_record() {
    let from = Node::start_with(&[
        "--set",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--set",
        "allow.everyone.if.no.acl.found=true",
        "--set",
        "super.users=User:admin",
    ]);
    let to = Node::start_with(&[
        "--set",
        "log.cleanup.policy=compact,delete",
        "--set",
        "log.retention.bytes=1",
        "--set",
        "log.message.timestamp.type=LogAppendTime",
    ]);
    ok_words(&from, "topic create t -p 1 -c cleanup.policy=compact", "");
    ok_words(&from, "produce t -K = -Z --timestamp 1000000000000", "a=1\nb=2\na=\n");
    ok_words(&from, "acl add read --user ANONYMOUS --topic t", "");
    run_words(&from, "topic config get t", "").assert_failure(1, &["TOPIC_AUTHORIZATION_FAILED"]);

    let copy = format!("topic copy t t --to {} --txn id", to.address());
    let stderr = run_words(&from, &copy, "").assert_success().stderr;
    assert!(stderr.contains("the configs of topic 't' are not copied"), "{stderr}");
    ok_words(&from, &copy, "");
    let expected = "a 1000000000000,b 1000000000000,a 1000000000000,";
    check(&to, &["consume", "t", "-e", "-f", "%k %T,"], expected);
    for (name, value) in
        [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")]
    {
        assert_eq!(topic_config(&to, "t", name), value);
    }
}

#[test]
fn following_mirror_propagates_set_and_unset_configs() {
    let from = Node::start();
    let to = Node::start();
    ok(&from, &["topic", "create", "t"], b"");
    ok(&to, &["topic", "create", "t", "-c", "max.message.bytes=5000"], b"");
    let _mirror = MirrorProcess::start(from.address(), &to);
    let shown = |expected: &str| {
        let get =
            ["topic", "config", "get", "t", "retention.ms", "max.message.bytes", "--no-headers"];
        until(expected, TEST_TIMEOUT, || {
            (klog(&to, &get, b"").stdout == expected.as_bytes()).then_some(())
        });
    };
    ok(&from, &["produce", "t"], b"x\n");
    until("it follows", TEST_TIMEOUT, || {
        (klog(&to, &["consume", "t", "-e"], b"").stdout == b"x\n").then_some(())
    });
    ok(&from, &["topic", "config", "set", "t", "retention.ms=7", "-y"], b"");
    shown("max.message.bytes\t5000\ttopic\nretention.ms\t7\ttopic\n");
    ok(&from, &["topic", "config", "unset", "t", "retention.ms", "-y"], b"");
    // A config that was set only in the target is kept.
    shown("max.message.bytes\t5000\ttopic\nretention.ms\t604800000\tdefault\n");
}

/// The target may be an archive, or source and target may have been swapped by mistake.
#[test]
fn mirror_never_shortens_the_retention_of_a_non_empty_target() {
    let from = Node::start();
    let to = Node::start();
    ok(
        &from,
        &[
            "topic",
            "create",
            "archive",
            "empty",
            "-c",
            "retention.ms=3600000",
            "-c",
            "cleanup.policy=compact",
        ],
        b"",
    );
    ok(&to, &["topic", "create", "archive", "empty", "-c", "retention.ms=-1"], b"");
    ok(&to, &["produce", "archive"], b"old\n");
    ok(&from, &["topic", "create", "later", "unset", "-c", "retention.ms=-1"], b"");
    ok(&from, &["topic", "create", "week", "-c", "retention.ms=3600000"], b"");
    ok(&to, &["topic", "create", "later", "unset", "-c", "retention.ms=-1"], b"");
    ["later", "unset", "week"]
        .into_iter()
        .for_each(|topic| drop(ok(&to, &["produce", topic], b"old\n")));
    let mut mirror = MirrorProcess::start(from.address(), &to);
    assert!(
        mirror
            .stderr_lines
            .any(|line| line.contains("keeping retention.ms=-1 for topic 'archive'"))
    );
    let shown = |topic: &str, expected: &str| {
        let get = [
            "topic",
            "config",
            "get",
            topic,
            "cleanup.policy",
            "retention.ms",
            "segment.ms",
            "--no-headers",
        ];
        let values = || {
            String::from_utf8(ok(&to, &get, b""))
                .unwrap()
                .lines()
                .map(|line| line.split('\t').nth(1).unwrap())
                .collect::<Vec<_>>()
                .join(" ")
        };
        until(expected, TEST_TIMEOUT, || (values() == expected).then_some(()));
    };
    shown("empty", "compact 3600000 604800000");
    ok(
        &from,
        &["topic", "config", "set", "archive", "retention.ms=7200000", "segment.ms=7000"],
        b"",
    );
    shown("archive", "delete -1 7000");
    // The same holds for later changes in the source. Longer retention is copied.
    ok(&from, &["topic", "config", "set", "later", "retention.ms=7200000", "segment.ms=7000"], b"");
    shown("later", "delete -1 7000");
    ok(&from, &["topic", "config", "unset", "unset", "retention.ms"], b"");
    assert!(
        mirror.stderr_lines.any(|line| line.contains("keeping retention.ms=-1 for topic 'unset'")
            && line.contains(to.address()))
    );
    ok(&from, &["topic", "config", "set", "week", "retention.ms=-1"], b"");
    shown("week", "delete -1 604800000");
}

/// Compaction would delete records now. Without it, retention will delete records that the source
/// keeps forever, so the mirror warns.
#[test]
fn mirror_never_tightens_compaction_of_a_non_empty_target() {
    let from = Node::start();
    let to = Node::start();
    ok(
        &from,
        &[
            "topic",
            "create",
            "t",
            "lag",
            "-c",
            "cleanup.policy=compact",
            "-c",
            "min.compaction.lag.ms=0",
        ],
        b"",
    );
    ok(&from, &["topic", "config", "set", "lag", "max.compaction.lag.ms=1000"], b"");
    ok(
        &to,
        &[
            "topic",
            "create",
            "lag",
            "-c",
            "cleanup.policy=compact",
            "-c",
            "min.compaction.lag.ms=9000000",
        ],
        b"",
    );
    ["t", "lag"]
        .into_iter()
        .for_each(|topic| drop(ok(&to, &["produce", topic, "-K:"], b"k:old\n")));
    let message =
        String::from_utf8(klog(&from, &["mirror", from.address(), to.address()], b"").stderr)
            .unwrap();
    assert!(
        message.contains("deletes records by age or size that the source retains"),
        "{message}"
    );
    assert!(
        message.contains("keeping max.compaction.lag.ms") && !message.contains("INVALID_CONFIG"),
        "{message}"
    );
    check(
        &to,
        &["topic", "config", "get", "t", "cleanup.policy", "--no-headers"],
        "cleanup.policy\tdelete\tdefault\n",
    );
    check(
        &to,
        &["topic", "config", "get", "lag", "min.compaction.lag.ms", "--no-headers"],
        "min.compaction.lag.ms\t9000000\ttopic\n",
    );
}
