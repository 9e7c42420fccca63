//! Clusters whose nodes have different configs, as during a rolling change.

use crate::support::sandbox::{Sandbox, wait_for_log};
use crate::support::{LONG_SESSION, STABLE_CONTROLLER, TEST_TIMEOUT, until};

/// Starts three nodes, with node 1 as controller and `settings` applied only to `node`.
fn start_with_override(node: i32, settings: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let one = |id| {
        if id == node {
            format!("{{id: {id}, settings: {{{settings}}}}}")
        } else {
            format!("{{id: {id}}}")
        }
    };
    std::fs::write(sandbox.path("file"), format!("nodes: [{}]", [1, 2, 3].map(one).join(", ")))
        .unwrap();
    sandbox
        .cluster(&format!(
            "up -d --port auto -f {} --set {STABLE_CONTROLLER}",
            sandbox.path("file").display()
        ))
        .assert_success();
    sandbox
}

#[test]
fn records_committed_under_a_lower_min_isr_survive_the_controller_config() {
    let sandbox =
        start_with_override(1, "min.insync.replicas: 2, broker.session.timeout.ms: 20000");
    sandbox.run("topic create t --assign 2:3").assert_success();
    sandbox.produce("t", "a");
    sandbox.cluster("stop 3").assert_success();
    sandbox.produce("t", "a");
    for subcommand in ["kill 2", "start 3", "start 2"] {
        sandbox.cluster(subcommand).assert_success();
    }
    let read = until("it has a leader", TEST_TIMEOUT, || {
        Some(sandbox.run("consume t -e")).filter(|read| read.code == 0)
    });
    assert_eq!(read.stdout, "a\na\n");
}

#[test]
fn node_uses_the_shorter_session_timeout_of_its_controller() {
    let sandbox = start_with_override(
        2,
        "broker.session.timeout.ms: 900000, broker.heartbeat.interval.ms: 300000",
    );
    sandbox.cluster("isolate 2").assert_success();
    wait_for_log(&sandbox, &[2], "this node is isolated");
    sandbox.cluster("heal").assert_success();
    wait_for_log(&sandbox, &[2], "is no longer isolated");
}

#[test]
fn follower_with_a_long_fetch_wait_stays_in_sync() {
    let sandbox = Sandbox::new();
    let settings = [
        "replica.fetch.wait.max.ms=600000",
        "replica.fetch.min.bytes=100000",
        "replica.lag.time.max.ms=3000",
        LONG_SESSION,
    ];
    sandbox
        .cluster(&format!("up -d --port auto --set {}", settings.join(" --set ")))
        .assert_success();
    sandbox.run("topic create t --assign 1:2 -c min.insync.replicas=2").assert_success();
    (0..2).for_each(|_| {
        sandbox.produce("t -X delivery.timeout.ms=20000 -X request.timeout.ms=15000", "a")
    });
}
