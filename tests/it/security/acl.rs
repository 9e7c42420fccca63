//! Authorization and `klog acl`. `tests/conformance/access` checks the permissions of each request
//! against Apache Kafka.

use std::process::Output;

use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use klog::internal::protocol::api::k30_create_acls::{CreateAclsRequest, RequestCreation};
use klog::internal::protocol::api::k31_delete_acls::DeleteAclsRequest;
use klog::internal::protocol::api::k68_consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use klog::internal::protocol::error::ErrorCode;
use tempfile::TempDir;

use crate::support::blocking_producer::BlockingProducer;
use crate::support::cli::{klog, ok, ok_words, run_words};
use crate::support::in_process::InProcessCluster;
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// A node with an authorizer. Every user's password is `s3cret`, and `admin` is a super user.
struct SecuredNode {
    node: Node,
    dir: TempDir,
}

fn open(dir: &TempDir) -> Node {
    let arguments = [
        "--set",
        "sasl.enabled.mechanisms=SCRAM-SHA-256,PLAIN",
        "--set",
        AUTHORIZER,
        "--first-user",
        "admin",
    ];
    Node::open_with_env(&dir.path().join("data"), &arguments, ("KLOG_NEW_PASSWORD", "s3cret"))
}

impl SecuredNode {
    fn start() -> SecuredNode {
        let dir = tempfile::tempdir().unwrap();
        SecuredNode { node: open(&dir), dir }
    }

    fn restart(mut self) -> SecuredNode {
        self.node.kill();
        SecuredNode { node: open(&self.dir), dir: self.dir }
    }

    fn klog(&self, user: &str, arguments: &[&str], input: &str) -> Output {
        let user = format!("sasl.username={user}");
        let credentials = [
            "-X",
            "security.protocol=SASL_PLAINTEXT",
            "-X",
            "sasl.mechanism=SCRAM-SHA-256",
            "-X",
            &user,
        ];
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .env("KLOG_SASL_PASSWORD", "s3cret")
            .args(["-b", self.node.address()])
            .args(credentials)
            .args(arguments);
        command.write_stdin(input).timeout(TEST_TIMEOUT).output().unwrap()
    }

    #[track_caller]
    fn ok(&self, user: &str, arguments: &[&str], input: &str) -> String {
        let output = self.klog(user, arguments, input);
        assert!(
            output.status.success(),
            "{user} {arguments:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn check_rejected(&self, user: &str, arguments: &[&str], status: i32, message: &str) {
        let output = self.klog(user, arguments, "one\n");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(status) && stderr.contains(message),
            "{user} {arguments:?}: {stderr}"
        );
    }
}

#[test]
fn what_cannot_be_checked_without_a_permission_is_refused() {
    let secured = SecuredNode::start();
    secured.ok("admin", &["user", "create", "bob", "--password-stdin"], "s3cret\n");
    secured.ok("admin", &["topic", "create", "t", "-p", "5"], "");
    secured.ok("admin", &["acl", "add", "read", "write", "--user", "bob", "--topic", "t"], "");
    secured.ok("admin", &["acl", "add", "read", "--user", "bob", "--group", "w*"], "");

    secured.check_rejected("bob", &["consume", "t", "--share", "w", "-c", "0"], 1, "aborted");
    secured.ok("admin", &["consume", "t", "--share", "w", "-c", "0"], "");
    secured.ok("bob", &["consume", "t", "--share", "w", "-c", "0"], "");
    secured.ok("bob", &["consume", "t", "--share", "w2", "-c", "0", "--keep-group-configs"], "");

    let dump = "{\"partition\":0,\"key\":\"k\"}\n{\"partition\":1,\"key\":\"k\"}\n";
    let stderr = secured.klog("bob", &["produce", "t", "-J"], dump).stderr;
    assert!(String::from_utf8_lossy(&stderr).contains("so it may be compacted"));
}

#[test]
fn acls_are_added_enforced_and_removed() {
    let secured = SecuredNode::start();
    secured.ok("admin", &["user", "create", "bob", "--password-stdin"], "s3cret\n");
    secured.ok("admin", &["topic", "create", "logs-a", "secret"], "");
    assert_eq!(secured.ok("bob", &["topic", "list", "--no-headers"], ""), "");
    secured.check_rejected("bob", &["produce", "logs-a"], 1, "klog acl add");
    secured.check_rejected("bob", &["acl", "list"], 1, "--cluster");
    secured.check_rejected(
        "bob",
        &["acl", "add", "all", "--user", "bob", "--cluster"],
        1,
        "CLUSTER_AUTHORIZATION_FAILED",
    );

    let add = [
        "acl",
        "add",
        "read",
        "write",
        "--user",
        "bob",
        "--topic",
        "logs-*",
        "--group",
        "g",
        "--no-headers",
    ];
    let write = "bob\tallow\twrite\ttopic\tlogs-*\t*\n";
    let added =
        format!("bob\tallow\tread\ttopic\tlogs-*\t*\n{write}bob\tallow\tread\tgroup\tg\t*\n");
    assert_eq!(secured.ok("admin", &[&add[..], &["--dry-run"]].concat(), ""), added);
    assert_eq!(secured.ok("admin", &["acl", "list", "--no-headers"], ""), "");
    assert_eq!(secured.ok("admin", &add, ""), added);
    secured.ok("bob", &["produce", "logs-a"], "one\n");
    assert_eq!(
        secured.ok("bob", &["consume", "logs-a", "-g", "g", "-o", "start", "-e"], ""),
        "one\n"
    );
    secured.check_rejected(
        "bob",
        &["consume", "logs-a", "-g", "h", "-e"],
        1,
        "GROUP_AUTHORIZATION_FAILED",
    );
    secured.check_rejected("bob", &["produce", "secret"], 1, "secret");
    assert!(secured.ok("bob", &["topic", "list", "--no-headers"], "").starts_with("logs-a\t"));

    // ACLs survive a restart, and the first user remains a super user.
    let secured = secured.restart();
    secured.ok(
        "admin",
        &["acl", "add", "all", "--user", "*", "--topic", "logs-a", "--deny", "--from", "10.0.0.7"],
        "",
    );
    let deny = "*\tdeny\tall\ttopic\tlogs-a\t10.0.0.7\n";
    let about = secured.ok("admin", &["acl", "list", "--topic", "logs-a", "--no-headers"], "");
    assert_eq!(about, format!("bob\tallow\tread\ttopic\tlogs-*\t*\n{write}{deny}"));
    assert_eq!(
        secured.ok("admin", &["acl", "list", "--topic", "lo*", "--no-headers"], ""),
        about,
        "a prefix selects the same ACLs"
    );
    let shown = secured.ok("admin", &["acl", "list", "--user", "alice", "--json"], "");
    assert!(shown.contains(r#""host":"10.0.0.7","name":"logs-a","operation":"all","pattern":"literal","permission":"deny""#), "{shown}");
    secured.ok("bob", &["produce", "logs-a"], "two\n");
    secured.check_rejected("admin", &["acl", "remove", "--topic", "logs-*"], 1, "Remove 2 ACLs?");
    assert_eq!(
        secured.ok(
            "admin",
            &["acl", "remove", "write", "--topic", "logs-*", "-y", "--no-headers"],
            ""
        ),
        write
    );
    // Without Write on any topic, InitProducerId fails. With Write on another topic, the error
    // names this topic.
    secured.check_rejected("bob", &["produce", "logs-a"], 1, "CLUSTER_AUTHORIZATION_FAILED");
    secured.ok("admin", &["acl", "add", "write", "--user", "bob", "--topic", "other"], "");
    secured.check_rejected("bob", &["produce", "logs-a"], 1, "TOPIC_AUTHORIZATION_FAILED");
    secured.ok("admin", &["acl", "remove", "write", "--user", "bob", "--topic", "other", "-y"], "");
    secured.check_rejected(
        "admin",
        &["acl", "remove", "write", "--user", "bob", "-y"],
        1,
        "no matching ACL",
    );
    secured.check_rejected("admin", &["acl", "remove"], 2, "--all");
    secured.check_rejected(
        "admin",
        &["acl", "add", "write", "--user", "bob", "--group", "g"],
        2,
        "operation 'write' does not apply to a group",
    );
    secured.check_rejected("admin", &["acl", "add", "write", "--topic", "t"], 2, "--user NAME");
    secured.check_rejected("admin", &["acl", "add", "write", "--user", "bob"], 2, "--topic");
    // Delete on the cluster covers every topic.
    secured.ok("admin", &["acl", "add", "describe", "--user", "bob", "--topic", "secret"], "");
    secured.check_rejected(
        "bob",
        &["topic", "delete", "secret", "-y"],
        1,
        "TOPIC_AUTHORIZATION_FAILED",
    );
    secured.ok("admin", &["acl", "add", "all", "--user", "bob", "--cluster"], "");
    secured.ok("bob", &["topic", "delete", "secret", "-y"], "");
    secured.ok("admin", &["acl", "remove", "--all", "-y"], "");
    assert_eq!(secured.ok("admin", &["acl", "list", "--no-headers"], ""), "");
}

/// Starts a node with a user `bob` who has no ACLs, and ten records in topic `t`, of which group
/// `g` has read one.
fn with_bob() -> SecuredNode {
    let secured = SecuredNode::start();
    secured.ok("admin", &["user", "create", "bob", "--password-stdin"], "s3cret\n");
    secured.ok("admin", &["produce", "t", "--create", "--txn", "x"], &"line\n".repeat(10));
    secured.ok("admin", &["consume", "t", "-g", "g", "-o", "start", "-c", "1"], "");
    secured
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Runs each command without permissions and follows the `klog acl add` hints until it succeeds. No
/// hint may repeat.
fn check_hints(lines: &[&str]) {
    let secured = with_bob();
    for line in lines {
        let mut followed: Vec<String> = Vec::new();
        loop {
            let output = secured.klog("bob", &words(line), "one\n");
            let stderr = String::from_utf8_lossy(&output.stderr);
            if output.status.success() {
                break;
            }
            let (_, hint) = stderr
                .split_once("administrator to run 'klog ")
                .unwrap_or_else(|| panic!("{line}: {stderr}"));
            let mut hint = hint
                .split('\'')
                .next()
                .unwrap()
                .replace(&format!(" -b {}", secured.node.address()), "");
            for (word, name) in [("NAME", "bob"), ("TOPIC", "t"), ("GROUP", "g"), ("ID", "x")] {
                hint = hint.replace(word, name);
            }
            assert!(!followed.contains(&hint), "{line}: {hint} has not helped: {stderr}");
            secured.ok("admin", &words(&hint), "");
            followed.push(hint);
        }
        assert!(!followed.is_empty(), "{line} needs no right");
        secured.ok("admin", &words("acl remove --all -y"), "");
    }
}

#[test]
fn hints_name_the_acls_for_records_and_topics() {
    check_hints(&[
        "produce t",
        "produce t --txn x",
        "consume t -g g -e",
        "topic list t",
        "topic describe t",
        "topic offsets t",
        "topic config get t",
        "topic config append t cleanup.policy=delete",
        "topic replicas t --assign 1 -y",
        "topic grow t 2",
        "topic trim t -o 1 -y",
        "bench latency -t t -c 3",
        "topic delete t -y",
        "topic create t",
    ]);
}

#[test]
fn hints_name_the_acls_for_groups_and_the_cluster() {
    check_hints(&[
        "group describe g",
        "group reset g -t t --to earliest -y",
        "group forget g t -y",
        "txn describe x",
        "txn hanging t",
        "cluster quorum",
        "config get log.retention.ms",
        "config set log.retention.ms=999999999",
        "quota set --user eve producer_byte_rate=1000000",
        "quota list",
        "user list",
        "user create eve --password-stdin",
        "acl list",
    ]);
}

#[test]
fn denied_read_is_reported_once_and_logged_by_the_broker() {
    let secured = with_bob();
    secured.ok("admin", &words("acl add describe --user bob --topic t"), "");
    secured.ok("admin", &words("acl add read --user bob --group g"), "");
    secured.ok("bob", &words("group reset g -t t --to 0 --dry-run"), "");
    // The consumer must exit. As a member it would keep the partition from authorized consumers.
    for line in ["consume t -g g", "consume t -g g --protocol consumer", "consume t --tail 1 -e"] {
        let output = secured.klog("bob", &words(line), "");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            (output.status.code(), stderr.matches("TOPIC_AUTHORIZATION_FAILED").count()),
            (Some(1), 1),
            "{line}: {stderr}"
        );
    }
    secured.check_rejected("bob", &["produce", "t"], 1, " write --user NAME --topic TOPIC");
    let message = until("the node logs the denial", TEST_TIMEOUT, || {
        Some(secured.node.stderr()).filter(|message| message.contains("`write`"))
    });
    let denied: Vec<&str> = message
        .lines()
        .filter_map(|line| {
            Some(
                line.split_once("denied: user 'bob' from 127.0.0.1 lacks ")?
                    .1
                    .split_once(" node=")?
                    .0,
            )
        })
        .collect();
    assert_eq!(denied, ["`read` on topic 't'", "`write` on topic '(any topic)'"]);
}

#[test]
fn txn_abort_spares_a_transaction_that_the_user_cannot_describe() {
    let secured = with_bob();
    let admin = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.username", "admin"),
        ("sasl.password", "s3cret"),
    ];
    let producer = BlockingProducer::connect(secured.node.address(), Some("x"), &admin);
    producer.begin_with("t", "k", "half");
    secured.ok("admin", &words("acl add read --user bob --topic t"), "");
    secured.ok("admin", &words("acl add alter --user bob --cluster"), "");
    secured.check_rejected("bob", &words("txn hanging t --longer-than 0s"), 0, "may be healthy");
    secured.check_rejected("bob", &words("txn abort -t t -p 0 -o 11 -y"), 1, "--txn-id '*'");
    secured.ok("admin", &words("acl add describe --user bob --txn-id *"), "");
    secured.check_rejected("bob", &words("txn abort -t t -p 0 -o 11 -y"), 1, "is not hanging");
    secured.ok("admin", &words("acl add describe --user bob --txn-id x* --deny"), "");
    secured.check_rejected(
        "bob",
        &words("txn abort -t t -p 0 -o 11 -y"),
        1,
        "cannot determine whether",
    );
}

/// The error codes match Apache Kafka 4.3.1.
#[test]
fn deleting_a_topic_by_name_requires_describe() {
    let node =
        Node::start_with(&["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"]);
    let klog = |words: &str| ok(&node, &words.split(' ').collect::<Vec<_>>(), b"");
    klog("topic create hidden-a seen-a free-a");
    klog("acl add delete --user ANONYMOUS --topic hidden-* --topic free-*");
    klog("acl add describe --user ANONYMOUS --topic hidden-* --deny");
    klog("acl add describe --user ANONYMOUS --topic seen-*");
    klog("acl add describe --user ANONYMOUS --cluster");
    let mut conn = RawConnection::connect(node.address()).unwrap();
    for (name, expected) in [
        ("hidden-a", ErrorCode::TopicAuthorizationFailed),
        ("hidden-b", ErrorCode::TopicAuthorizationFailed),
        ("seen-a", ErrorCode::TopicAuthorizationFailed),
        ("seen-b", ErrorCode::UnknownTopicOrPartition),
        ("free-a", ErrorCode::None),
    ] {
        let response = conn.call(
            5,
            &DeleteTopicsRequest {
                topic_names: vec![name.to_owned()],
                timeout_ms: 30_000,
                ..Default::default()
            },
        );
        assert_eq!(ErrorCode::from(response.responses[0].error_code), expected, "{name}");
    }
}

#[test]
fn acls_require_an_authorizer_and_a_valid_super_user() {
    let node = Node::start();
    let output = crate::support::cli::klog(&node, &["acl", "list"], b"");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.code() == Some(1) && stderr.contains("authorizer.class.name"),
        "{stderr}"
    );
    let dir = tempfile::tempdir().unwrap();
    for (settings, message) in [
        (&["--set", AUTHORIZER][..], "--first-user"),
        (&["--set", AUTHORIZER, "--first-user", "admin"], "clients are User:ANONYMOUS"),
        (
            &["--set", "authorizer.class.name=org.example.Ranger"],
            "unsupported authorizer org.example.Ranger",
        ),
        (&["--set", AUTHORIZER, "--set", "super.users=alice"], "invalid principal 'alice'"),
    ] {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(dir.path().join("data"));
        command.args(settings).env("KLOG_NEW_PASSWORD", "secret");
        let output = command.timeout(TEST_TIMEOUT).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(1) && stderr.contains(message),
            "{settings:?}: {stderr}"
        );
    }
}

/// The controller authorizes forwarded requests as the client's principal. The nodes' own requests
/// are allowed.
#[tokio::test(flavor = "multi_thread")]
async fn every_node_enforces_the_same_acls() {
    let nodes = InProcessCluster::start(3, &[AUTHORIZER, "super.users=User:admin"]).await;
    let topic = RequestTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 3,
        ..RequestTopic::default()
    };
    let create =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only: false };
    let anybody = RequestCreation {
        resource_type: 2,
        resource_name: "t".into(),
        principal: "User:*".into(),
        host: "*".into(),
        ..<_>::default()
    };
    let allow = CreateAclsRequest {
        creations: vec![RequestCreation { operation: 5, permission_type: 3, ..anybody }],
    };
    for number in nodes.running() {
        let created = nodes.call(number, 7, &create).await.topics.remove(0);
        assert_eq!(
            ErrorCode::from(created.error_code),
            ErrorCode::TopicAuthorizationFailed,
            "node {number}"
        );
        let allowed = nodes.call(number, 3, &allow).await.results.remove(0);
        assert_eq!(
            ErrorCode::from(allowed.error_code),
            ErrorCode::ClusterAuthorizationFailed,
            "node {number}"
        );
    }
    let controller = nodes.controller().await;
    let other = nodes.running().into_iter().find(|number| *number != controller).unwrap();
    // Each attempt times out after one second.
    let started = std::time::Instant::now();
    while nodes
        .server(other)
        .node()
        .controller_client
        .create_on_demand(&["made-by-a-node"])
        .await
        .is_err()
    {
        assert!(started.elapsed() < crate::support::TEST_TIMEOUT);
    }
    nodes.stop_all().await;
}

#[test]
fn topic_create_without_describe_succeeds_with_a_warning() {
    let node = SecuredNode::start();
    node.ok("admin", &["user", "create", "bob", "--password-stdin"], "s3cret\n");
    node.ok("admin", &["acl", "add", "create", "--user", "bob", "--cluster"], "");
    let output =
        node.klog("bob", &["topic", "create", "t", "-X", "default.api.timeout.ms=3000"], "");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stderr.contains("TOPIC_AUTHORIZATION_FAILED"), "{stderr}");
}

#[test]
fn group_describe_needs_no_access_to_unassigned_subscribed_topics() {
    let node =
        Node::start_with(&["--set", AUTHORIZER, "--set", "allow.everyone.if.no.acl.found=true"]);
    let mut raw = crate::support::raw::RawConnection::connect(node.address()).unwrap();
    let join = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["later".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    raw.call(3, &FindCoordinatorRequest { key: "g".into(), ..Default::default() });
    until("it is a member", TEST_TIMEOUT, || (raw.call(1, &join).error_code == 0).then_some(()));
    crate::support::cli::ok(
        &node,
        &["acl", "add", "all", "--user", "*", "-t", "later", "--deny"],
        b"",
    );
    crate::support::cli::ok(&node, &["group", "describe", "g"], b"");
}

#[test]
fn acls_from_other_clients_can_be_listed_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(
        &dir.path().join("data"),
        &["--set", AUTHORIZER, "--set", "super.users=User:ANONYMOUS"],
    );
    let resource_name = "secret*".into();
    let principal = "Group:ops".into();
    let host = "*".into();
    let deny = RequestCreation {
        resource_type: 2,
        resource_name,
        principal,
        host,
        operation: 3,
        permission_type: 2,
        ..<_>::default()
    };
    RawConnection::connect(node.address())
        .unwrap()
        .call(3, &CreateAclsRequest { creations: vec![deny] });
    let shown = b"Group:ops\tdeny\tread\ttopic\tsecret\\*\t*\n";
    assert_eq!(
        ok(&node, &["acl", "list", "--user", "Group:ops", "-t", "secret\\*", "--no-headers"], b""),
        shown
    );
    assert_eq!(
        klog(&node, &["acl", "add", "read", "--user", "bob", "--group", "g\\*"], b"").status.code(),
        Some(2)
    );
    let remove = [
        "acl",
        "remove",
        "--user",
        "Group:ops",
        "--user",
        "bob",
        "-t",
        "secret\\*",
        "-t",
        "secret*",
        "-y",
        "--no-headers",
    ];
    let removed = klog(&node, &remove, b"");
    let stderr = String::from_utf8_lossy(&removed.stderr);
    assert_eq!((removed.status.code(), &removed.stdout[..]), (Some(1), &shown[..]), "{stderr}");
    assert!(
        stderr.contains("no matching ACL for User:bob")
            && stderr.contains("no matching ACL for topic 'secret*'"),
        "{stderr}"
    );
}

#[test]
fn subnets_are_enforced() {
    let secured = with_bob();
    let admin = |line: &str| secured.ok("admin", &words(line), "");
    let read = words("consume t -c 1");
    admin("acl add Read DescribeConfigs --user bob --topic t --from 127.0.0.0/8");
    admin("acl add read --user bob --topic t --deny --from 192.0.2.0/24");
    secured.ok("bob", &read, "");
    assert!(admin("acl list").contains("describe-configs"));

    let file = "acls: [{user: bob, deny: [READ, AlterConfigs], topic: t, from: 127.0.0.0/30}]";
    secured.ok("admin", &words("apply -f - -y"), file);
    assert!(admin("export").contains("from: 127.0.0.0/30"));
    let secured = secured.restart();
    secured.check_rejected("bob", &read, 1, "TOPIC_AUTHORIZATION_FAILED");
    let invalid = words("acl add read --user bob --topic t --from 127.0.0.0/33");
    secured.check_rejected("admin", &invalid, 2, "invalid host");
}

/// Such brokers store the ACL, and compare its host with the client's address as a string.
#[test]
fn subnet_is_refused_if_the_brokers_would_ignore_it() {
    let proxy = proxied();
    let invalid = RequestCreation {
        resource_type: 2,
        resource_name: "t".into(),
        principal: "User:a".into(),
        host: "10.0.0.0/33".into(),
        operation: 3,
        permission_type: 2,
        ..<_>::default()
    };
    let mut connection = RawConnection::connect(proxy.node.address()).unwrap();
    let response = connection.call(3, &CreateAclsRequest { creations: vec![invalid] });
    assert_eq!(response.results[0].error_code, ErrorCode::InvalidRequest.code());

    // Version 0 of the response has no feature levels.
    let versions = connection.call(0, &ApiVersionsRequest::default());
    proxy.mock::<ApiVersionsRequest>(versions);
    let add = "acl add read --user a --topic t --deny --from 10.0.0.0";
    run_words(&proxy.node, &format!("{add}/8"), "").assert_failure(2, &["would not enforce"]);
    let file = "acls: [{user: a, deny: read, topic: t, from: 10.0.0.0/8}]";
    let applied = run_words(&proxy.node, "apply -f - -y", file);
    assert!(applied.stderr.contains("would not enforce"), "{applied:?}");
    assert_eq!(ok_words(&proxy.node, "acl list --no-headers", ""), "");
    ok_words(&proxy.node, add, "");
}

fn proxied() -> ProxiedNode {
    ProxiedNode::with_arguments(&["--set", AUTHORIZER, "--set", "super.users=User:ANONYMOUS"])
}

/// Kafka's controller scans all ACLs for each filter, and misses heartbeats meanwhile.
#[test]
fn acls_are_deleted_in_small_requests_and_in_a_safe_order() {
    let proxy = proxied();
    let requests = proxy.record(|request: DeleteAclsRequest| request.filters);
    let topics = Vec::from_iter((0..30).map(|number| format!("t{number}"))).join(", ");
    let file = format!(
        "acls: [{{user: a, deny: read, topic: [{topics}]}}, \
         {{user: b, allow: read, topic: [{topics}]}}, \
         {{user: a, allow: alter, cluster: true}}, {{user: b, allow: all, cluster: true}}]"
    );
    for (command, input) in [("acl remove --all -y", ""), ("apply -f - --prune -y", "acls: []")] {
        ok_words(&proxy.node, "apply -f - -y", &file);
        ok_words(&proxy.node, command, input);
        let requests = Vec::from_iter(requests.try_iter());
        assert_eq!(Vec::from_iter(requests.iter().map(Vec::len)), [25, 25, 10, 2], "{command}");
        let permissions = requests[..3].iter().flatten().map(|filter| filter.permission_type);
        assert!(permissions.eq([3; 30].into_iter().chain([2; 30])), "allow ACLs go first");
        assert!(requests[3].iter().all(|filter| filter.resource_type_filter == 4));
        assert_eq!(ok_words(&proxy.node, "acl list --no-headers", ""), "");
    }
}
