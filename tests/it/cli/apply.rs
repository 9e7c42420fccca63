//! `klog topic apply` with many topics, `--check` and `--prune`, and `klog apply` with many users.

use std::fs;
use std::sync::mpsc;

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k19_create_topics::CreateTopicsRequest;
use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use klog::internal::protocol::api::k29_describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use klog::internal::protocol::api::k37_create_partitions::CreatePartitionsRequest;
use klog::internal::protocol::api::k44_incremental_alter_configs::IncrementalAlterConfigsRequest;
use klog::internal::protocol::api::k48_describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};
use klog::internal::protocol::api::k49_alter_client_quotas::AlterClientQuotasRequest;
use klog::internal::protocol::api::k50_describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use klog::internal::protocol::api::k51_alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ResponseResult,
};
use klog::internal::protocol::error::ErrorCode;
use serde_json::Value;

use crate::support::Node;
use crate::support::cli::{ok_words, run_words, topic_config};
use crate::support::proxy::ProxiedNode;

const APPLY: &str = "topic apply -f - --no-headers";

/// Returns `TOPIC WHAT: RESULT` for each step, with the error code in place of a result.
fn steps(json: &str) -> Vec<String> {
    let report: Value = serde_json::from_str(json).unwrap();
    let line = |step: &Value| {
        let result = step.get("result").unwrap_or(&step["error"]["code"]);
        format!("{} {}: {result}", step["topic"], step["what"]).replace('"', "")
    };
    report["steps"].as_array().unwrap().iter().map(line).collect()
}

fn names(node: &Node) -> String {
    ok_words(node, "topic list --names --no-headers", "").trim().replace('\n', " ")
}

#[test]
fn steps_of_one_kind_share_a_request_and_fail_separately() {
    let proxy = ProxiedNode::start();
    ok_words(&proxy.node, "topic create a b c old older", "");
    let created = proxy.record(|it: CreateTopicsRequest| it.topics.len());
    let grown = proxy.record(|it: CreatePartitionsRequest| it.topics.len());
    let altered = proxy.record(|it: IncrementalAlterConfigsRequest| it.resources.len());
    let deleted = proxy.record(|it: DeleteTopicsRequest| it.topics.len());
    let file = "topics:
  a: {partitions: 2, configs: {segment.ms: 7000}}
  b: {configs: {segment.ms: 8000, segment.bytes: soon}}
  c: {partitions: 3, configs: {segment.ms: 9000}}
  d: {replicas: 9}
  e: {}
";
    let output = run_words(&proxy.node, &format!("{APPLY} --json"), file);
    assert_eq!(output.code, 1);
    assert_eq!(
        steps(&output.stdout),
        [
            "a partitions: done",
            "a set segment.ms: done",
            "b set segment.bytes: INVALID_CONFIG",
            "b set segment.ms: INVALID_CONFIG",
            "c partitions: done",
            "c set segment.ms: done",
            "d create: too_few_brokers",
            "e create: done",
        ]
    );
    let segment_ms = ["a", "b", "c"].map(|topic| topic_config(&proxy.node, topic, "segment.ms"));
    assert_eq!(segment_ms, ["7000", "604800000", "9000"]);

    ok_words(&proxy.node, &format!("{APPLY} --prune old.* -y"), "topics: {a: {}}");
    let sizes = [created, grown, altered, deleted].map(|sizes| Vec::from_iter(sizes.try_iter()));
    assert_eq!(sizes, [[2], [2], [3], [2]]);
    assert_eq!(names(&proxy.node), "a b c e");
}

#[test]
fn requests_stay_within_the_limits_of_the_controller() {
    let proxy = ProxiedNode::with_arguments(&["--set", "num.partitions=6000"]);
    let sizes = proxy.record(|it: CreateTopicsRequest| it.topics.len());
    let dry_run = format!("{APPLY} --dry-run");
    ok_words(&proxy.node, &dry_run, "topics: {a: {partitions: 6000}, b: {partitions: 6000}}");
    assert_eq!(Vec::from_iter(sizes.try_iter()), [1, 1]);
    // Only the broker's rejection shows the size of these.
    ok_words(&proxy.node, &dry_run, "topics: {a: {}, b: {}}");
    assert_eq!(Vec::from_iter(sizes.try_iter()), [2, 1, 1]);
}

#[test]
fn a_request_without_a_response_puts_only_its_own_topics_in_doubt() {
    let proxy = ProxiedNode::start();
    // The second topic is too large to share a request.
    let file = "topics: {a: {}, b: {partitions: 5000}, c: {}}";
    proxy.before(ApiKey::CreateTopics, |_, _| ());
    let (_release, released) = mpsc::channel::<()>();
    proxy.before(ApiKey::CreateTopics, move |request, _| {
        released.recv().unwrap_err();
        request.clear();
    });
    let words = format!("{APPLY} -X default.api.timeout.ms=2000");
    let output = run_words(&proxy.node, &words, file);
    assert_eq!((output.code, output.stdout.as_str()), (1, "a\tcreate\t-\t-\tdone\n"));
    assert!(output.stderr.contains("topic 'b': no result"), "{output:?}");
    assert!(output.stderr.contains("topic 'c': not sent"), "{output:?}");
    assert_eq!(output.stderr.matches("may still have been applied").count(), 1, "{output:?}");
}

/// Returns `NAME: RESULT` for each change of `klog apply`. An error code replaces a result.
fn changes(json: &str) -> Vec<String> {
    let report: Value = serde_json::from_str(json).unwrap();
    let line = |step: &Value| {
        let result = step.get("result").unwrap_or(&step["error"]["code"]);
        format!("{}: {result}", step["name"]).replace('"', "")
    };
    report["steps"].as_array().unwrap().iter().map(line).collect()
}

#[test]
fn users_quotas_and_group_configs_share_requests() {
    let proxy = ProxiedNode::start();
    let users = proxy
        .record(|it: AlterUserScramCredentialsRequest| (it.upsertions.len(), it.deletions.len()));
    let quotas = proxy.record(|it: AlterClientQuotasRequest| (it.validate_only, it.entries.len()));
    let groups =
        proxy.record(|it: IncrementalAlterConfigsRequest| (it.validate_only, it.resources.len()));
    let quota = |n| format!("- {{user: u{n}, limits: {{producer_byte_rate: 1000}}}}\n");
    let file = format!(
        "users: [{{name: a, password: pw}}, {{name: b, password: pw}}, {{name: c, password: pw}}]
group-configs: {{g: {{share.delivery.count.limit: 7}}, h: {{share.delivery.count.limit: 8}}}}
quotas:
{}",
        String::from_iter((0..2001).map(quota))
    );
    ok_words(&proxy.node, "apply -f - -y", &file);
    let written = |requests: mpsc::Receiver<(bool, usize)>| {
        Vec::from_iter(requests.try_iter().filter(|(is_check, _)| !is_check).map(|(_, len)| len))
    };
    assert_eq!(written(quotas), [2000, 1]);
    assert_eq!(written(groups), [2]);
    assert_eq!(Vec::from_iter(users.try_iter()), [(6, 0)]);

    ok_words(&proxy.node, "apply -f - -y --prune", "users: []");
    assert_eq!(Vec::from_iter(users.try_iter()), [(0, 3), (0, 3)]);
    assert_eq!(ok_words(&proxy.node, "user list --no-headers", ""), "");
}

#[test]
fn quotas_of_one_request_fail_separately() {
    let node = Node::start();
    let file = "quotas:
- {user: a, limits: {producer_byte_rate: 1000}}
- {user: b, limits: {rate: 1}}
- {user: c, limits: {producer_byte_rate: 1000}}";
    let output = run_words(&node, "apply -f - -y --json", file);
    let mut failed = changes(&output.stdout);
    failed.retain(|line| line.contains("INVALID_REQUEST"));
    assert_eq!(failed, ["user 'b': INVALID_REQUEST"], "{output:?}");
}

/// Apache Kafka accepts only one credential per user in a request, and reorders the results.
#[test]
fn users_of_one_request_fail_separately() {
    let proxy = ProxiedNode::start();
    let (sender, sizes) = mpsc::channel();
    proxy.mock_with(move |request: AlterUserScramCredentialsRequest| {
        sender.send(request.upsertions.len()).unwrap();
        let mut results = Vec::new();
        for own in request.upsertions.chunk_by(|a, b| a.name == b.name).rev() {
            let code = match (own.len(), own[0].name.as_str(), own[0].mechanism) {
                (2, ..) => ErrorCode::DuplicateResource,
                (_, "a", 1) | (_, "b", 2) => ErrorCode::InvalidRequest,
                _ => ErrorCode::None,
            };
            let user = own[0].name.clone();
            results.push(ResponseResult { user, error_code: code.code(), error_message: None });
        }
        Some(AlterUserScramCredentialsResponse { results, ..Default::default() })
    });
    let file = "users: [{name: a, password: pw}, {name: b, password: pw}, {name: c, password: pw}]";
    let output = run_words(&proxy.node, "apply -f - -y --json", file);
    assert_eq!(changes(&output.stdout), ["a: INVALID_REQUEST", "b: INVALID_REQUEST", "c: done"]);
    assert_eq!(Vec::from_iter(sizes.try_iter()), [6, 3, 2]);
    assert_eq!(output.stderr.matches("was set for").count(), 1, "{output:?}");
    assert!(output.stderr.contains("'b' was set for SCRAM-SHA-256"), "{output:?}");
}

#[test]
fn check_fails_on_drift_and_changes_nothing() {
    let node = Node::start();
    ok_words(&node, "topic create a extra -p 2 -c retention.ms=5000", "");
    let check = |flags: &str, file: &str| {
        let output = run_words(&node, &format!("{APPLY} {flags}--check --json"), file);
        (output.code, steps(&output.stdout).join(", "))
    };
    let same = "topics: {a: {partitions: 2, configs: {retention.ms: 5000}}}";
    assert_eq!(check("", same), (0, String::new()));
    for (flags, file, expected) in [
        ("--prune ", same, "extra delete: differs"),
        ("-y ", "topics: {new: {}}", "new create: differs"),
        ("", "topics: {a: {configs: {retention.ms: 1}}}", "a set retention.ms: differs"),
        ("--prune a ", "topics: {a: {}}", "a unset retention.ms: differs"),
        ("", "topics: {a: {partitions: 1}}", "a cannot shrink from 2 partitions to 1: impossible"),
    ] {
        assert_eq!(check(flags, file), (1, expected.to_owned()));
    }
    assert_eq!(names(&node), "a extra");
    assert_eq!(topic_config(&node, "a", "retention.ms"), "5000");
}

#[test]
fn prune_removes_only_what_its_patterns_match() {
    let node = Node::start();
    ok_words(&node, "topic create shop-a shop-b my-shop-c x y z -c segment.ms=7000", "");
    let file = "topics: {shop-a: {}, z: {}}";
    for (pattern, message) in
        [("=", "is empty"), (" more.yaml", "give the file with -f"), (" shop-*", "not a glob")]
    {
        run_words(&node, &format!("{APPLY} -y --prune{pattern}"), file)
            .assert_failure(2, &[message]);
    }
    assert_eq!(
        ok_words(&node, &format!("{APPLY} --prune shop-.* --prune=x -y"), file),
        "shop-a\tunset segment.ms\t7000\t-\tdone\nshop-b\tdelete\t-\t-\tdone\nx\tdelete\t-\t-\tdone\n"
    );
    let output = run_words(&node, &format!("{APPLY} --prune typo"), file).assert_success();
    assert!(output.stderr.contains("no topic matches --prune 'typo'"), "{output:?}");
    // The word after a bare --prune is still a flag.
    ok_words(&node, "topic apply --prune -X client.id=ci -y -f -", file);
    assert_eq!(names(&node), "shop-a z");
}

#[test]
fn prune_keeps_the_topics_of_other_tools() {
    let node = Node::start();
    let by_name = "connect-offsets docker-connect-configs my_connect_statuses w-config w-offset \
        w-status app-counts-changelog app-by-key-repartition \
        app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic \
        app-join-subscription-registration-topic heartbeats mm2-offset-syncs.b.internal \
        eu.checkpoints.internal eu.orders _schemas _confluent-command __amazon_msk_canary";
    let ordinary = "connection-status order-status changelog europe.orders";
    ok_words(&node, &format!("topic create {by_name} {ordinary} -c segment.ms=7000"), "");
    let records = [
        ("k1", r#"["files",{"filename":"a"}]|{"position":5}"#),
        ("k2", r#"{"schema":null,"payload":["files",{"filename":"a"}]}|{"position":5}"#),
        ("k3", r#"connector-files|{"properties":{"name":"files"}}"#),
        (
            "k4",
            r#"status-task-f-0|{"state":"RUNNING","trace":null,"worker_id":"h","generation":2}"#,
        ),
        ("k5", r#"{"keytype":"NOOP","magic":0}|"#),
        ("k6-configs", r#"session-key|{"key":"a","algorithm":"b","creation-timestamp":1}"#),
        ("todo", r#"task-7|{"state":"open","title":"shop"}"#),
        ("users", r#"{"id":7}|{"name":"Ann"}"#),
    ];
    let compacted = records.map(|(topic, _)| topic).join(" ");
    ok_words(&node, &format!("topic create k6-offsets {compacted} -c cleanup.policy=compact"), "");
    for (topic, record) in records {
        ok_words(&node, &format!("produce {topic} -K |"), record);
    }

    let file = "topics: {connect-offsets: {}}";
    let output = run_words(&node, &format!("{APPLY} --prune -y"), file).assert_success();
    let deleted =
        ["changelog", "connection-status", "europe.orders", "order-status", "todo", "users"];
    assert_eq!(output.stdout, deleted.map(|name| format!("{name}\tdelete\t-\t-\tdone\n")).concat());
    assert!(output.stderr.contains("--prune keeps 22 topics of other tools"), "{output:?}");
    ok_words(&node, &format!("{APPLY} --prune .* --check"), file);
}

#[test]
fn prune_keeps_what_subdirectories_json_and_later_documents_declare() {
    let node = Node::start();
    ok_words(&node, "topic create a b c d gone", "");
    let root = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("a.yaml", "topics: {a: {configs: {segment.ms: 1000}}}\n---\n---\ntopics: {b: {}}"),
        ("b.json", "{\n\t\"topics\": {\"c\": {}}\n}"),
        ("schemas/order.json", r#"{"type": "object"}"#),
        ("team/x/topics.yml", "topics: {d: {}, a: {configs: {segment.ms: 2000}}}"),
        (".git/old.yaml", "topics: {gone: {}}"),
    ] {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    std::os::unix::fs::symlink("..", root.path().join("team/loop")).unwrap();
    let prune = format!("apply -f {} --prune -y", root.path().display());
    ok_words(&node, &prune, "");
    assert_eq!(names(&node), "a b c d");
    assert_eq!(topic_config(&node, "a", "segment.ms"), "2000");

    fs::write(root.path().join("b.json"), r#"{"topics": {"c""#).unwrap();
    run_words(&node, &prune, "").assert_failure(2, &["b.json"]);
}

#[test]
fn inherited_value_passes_a_check_and_is_still_set() {
    let node = Node::start_with(&["--set", "log.retention.ms=-1"]);
    ok_words(&node, "topic create t", "");
    let exported = ok_words(&node, "export", "");
    assert!(exported.contains("retention.ms: -1"), "{exported}");
    for command in ["apply", "topic apply"] {
        let check = format!("{command} -f - --prune --check --no-headers");
        assert_eq!(ok_words(&node, &check, &exported), "");
    }
    assert_eq!(ok_words(&node, APPLY, &exported), "t\tset retention.ms\t-1\t-1\tdone\n");
}

#[test]
fn config_that_the_broker_ignores_is_named() {
    let proxy = ProxiedNode::start();
    proxy.modify_next(|request: &mut CreateTopicsRequest| {
        for topic in &mut request.topics {
            topic.configs.clear();
        }
    });
    let file = "topics:
  a: {configs: {flush.bytes: 1, segment.ms: 604800000}}
  b: {configs: {retention.ms: -1}}";
    let output = run_words(&proxy.node, &format!("{APPLY} --json"), file);
    assert_eq!(steps(&output.stdout), ["a create: done", "b create: impossible"]);
    assert!(output.stderr.contains("accept flush.bytes but ignore it"), "{output:?}");
    assert!(!output.stderr.contains("segment.ms"), "{output:?}");
}

#[test]
fn brokers_without_the_apis_have_no_users_acls_or_quotas() {
    let proxy = ProxiedNode::start();
    ok_words(&proxy.node, "topic create t", "");
    let error_code = ErrorCode::UnsupportedVersion.code();
    proxy.mock::<DescribeAclsRequest>(DescribeAclsResponse { error_code, ..Default::default() });
    let quotas = DescribeClientQuotasResponse { error_code, ..Default::default() };
    proxy.mock::<DescribeClientQuotasRequest>(quotas);
    let users = DescribeUserScramCredentialsResponse { error_code, ..Default::default() };
    proxy.mock::<DescribeUserScramCredentialsRequest>(users);

    let exported = run_words(&proxy.node, "export", "").assert_success();
    assert_eq!(exported.stdout, "topics:\n  t:\n    partitions: 1\n    replicas: 1\n");
    assert_eq!(exported.stderr.matches("have no API for").count(), 3, "{exported:?}");
    let directory = tempfile::tempdir().unwrap();
    ok_words(&proxy.node, &format!("backup {}/saved", directory.path().display()), "");
    assert_eq!(run_words(&proxy.node, "apply -f -", "users: [{name: a, password: pw}]").code, 1);
}
