//! `klog cluster health`.

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use serde_json::{Value, json};

use crate::support::cli::ok;
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Returns the exit code and the JSON result.
fn health(sandbox: &Sandbox, flags: &str) -> (i32, Value) {
    let output = sandbox.cluster(&format!("health --json {flags}"));
    (output.code, output.json())
}

/// Waits until the result has `value` at `pointer`, and returns it.
#[track_caller]
fn wait_for(sandbox: &Sandbox, pointer: &str, value: Value) -> (i32, Value) {
    until(&format!("{pointer} is {value}"), TEST_TIMEOUT, || {
        Some(health(sandbox, "")).filter(|(_, result)| result.pointer(pointer) == Some(&value))
    })
}

#[test]
fn stopped_broker_is_missing_with_or_without_replicas() {
    let sandbox = Sandbox::with_nodes(3);
    assert_eq!(wait_for(&sandbox, "/status", json!("healthy")).0, 0);
    sandbox.cluster("stop 3").assert_success();
    let (code, result) = wait_for(&sandbox, "/brokers/2/state", json!("missing"));
    assert_eq!(
        (code, &result["status"], &result["partitions"]),
        (1, &json!("unhealthy"), &json!(0))
    );

    sandbox.cluster("start 3").assert_success();
    sandbox.run("topic create t --assign 1:2,1:3,1:2").assert_success();
    sandbox.run("topic create u --assign 3").assert_success();
    assert_eq!(wait_for(&sandbox, "/status", json!("healthy")).0, 0);
    sandbox.cluster("stop 3").assert_success();
    let offline = json!({ "topic": "u", "partition": 0 });
    let under_replicated = json!([{ "topic": "t", "partition": 1 }, offline]);
    let (code, result) = wait_for(&sandbox, "/under_replicated", under_replicated);
    assert_eq!((code, &result["offline"]), (1, &json!([offline])));
    let table = sandbox.cluster("health --allow-unknown").assert_failure(1, &["is unhealthy"]);
    assert!(table.stdout.contains("leaders\tunhealthy\t1 of 4 partitions offline: u-0\n"));
}

#[test]
fn cluster_without_a_controller_is_not_healthy() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.cluster("kill 2 3").assert_success();
    let flags = "-Xdefault.api.timeout.ms=3000";
    let result = until("the controller has resigned", TEST_TIMEOUT, || {
        let (code, result) = health(&sandbox, flags);
        assert_eq!(code, 1, "{result}");
        Some(result).filter(|result| result["checks"][0]["status"] == "unhealthy")
    });
    assert_eq!(result["checks"][3]["status"], "unknown", "{result}");
}

#[test]
fn unreachable_cluster_is_an_error() {
    let proxy = ProxiedNode::start();
    proxy.set_disconnected(true);
    let flags = format!("-b {} --allow-unknown -Xdefault.api.timeout.ms=500", proxy.address);
    let (code, result) = health(&Sandbox::new(), &flags);
    assert!(code == 1 && result["error"].is_object() && result["status"].is_null(), "{result}");
}

#[test]
fn topics_that_the_user_may_not_see_make_the_health_unknown() {
    let authorizer = "authorizer.class.name=StandardAuthorizer";
    let node =
        Node::start_with(&["--set", authorizer, "--set", "allow.everyone.if.no.acl.found=true"]);
    ok(&node, &["topic", "create", "open", "secret"], b"");
    let sandbox = Sandbox::new();
    let brokers = format!("-b {}", node.address());
    assert_eq!(health(&sandbox, &brokers).0, 0);

    for (resource, detail) in [
        (&["--topic", "secret"][..], "1 topic checked; this user may not describe 1 more"),
        (&["--cluster"], "must be allowed to describe the cluster and all topics"),
    ] {
        ok(&node, &[&["acl", "add", "describe", "--user", "other"], resource].concat(), b"");
        let (code, result) = health(&sandbox, &brokers);
        assert_eq!((code, &result["status"]), (1, &json!("unknown")), "{result}");
        assert!(result["checks"][2]["detail"].as_str().unwrap().ends_with(detail), "{result}");
        let (code, result) = health(&sandbox, &format!("{brokers} --allow-unknown"));
        assert_eq!((code, &result["status"]), (0, &json!("unknown")), "{result}");
    }
}

/// The proxy hides the APIs that a cluster with ZooKeeper, or a hosted one, lacks.
#[test]
fn old_brokers_can_be_healthy() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"1\n");
    let request = ApiVersionsRequest {
        client_software_name: "a".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    let mut offer = RawConnection::connect(proxy.node.address()).unwrap().call(3, &request);
    let lacking = [ApiKey::DescribeQuorum, ApiKey::DescribeCluster, ApiKey::DescribeLogDirs];
    offer.api_keys.retain(|key| lacking.iter().all(|api| api.number() != key.api_key));
    proxy.mock::<ApiVersionsRequest>(offer);

    let (code, result) = health(&Sandbox::new(), &format!("-b {}", proxy.address));
    assert_eq!((code, &result["partitions"]), (0, &json!(1)), "{result}");
    let brokers = result["checks"][1]["detail"].as_str().unwrap();
    assert!(brokers.ends_with("without replicas would not be listed"), "{result}");
}
