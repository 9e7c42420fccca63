//! CLI behaviour while a node with the only replica of some data is down. Unavailable data must not
//! be reported as absent.

use std::io::Write;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{TEST_TIMEOUT, until};

/// Starts three nodes whose coordinator topics have replication factor 1.
fn cluster() -> Sandbox {
    let sandbox = Sandbox::new();
    let one = [
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "transaction.state.log.min.isr",
    ];
    sandbox
        .cluster(&format!(
            "up -d -n 3 --port auto {}",
            one.map(|key| format!("--set {key}=1")).join(" ")
        ))
        .assert_success();
    sandbox
}

/// Stops `node` and waits until its partitions are offline.
fn stop(sandbox: &Sandbox, node: &Value) {
    sandbox.cluster(&format!("stop {node}")).assert_success();
    until("partitions are without a leader", TEST_TIMEOUT, || {
        sandbox.run("topic describe __consumer_offsets __transaction_state --health offline --no-headers").stdout.lines().next().map(drop)
    });
}

#[test]
fn txn_commands_fail_while_the_coordinator_is_offline() {
    let sandbox = cluster();
    sandbox.run("topic create t -p 1 -r 3").assert_success();
    let mut writer = sandbox
        .command(&["produce", "t", "--txn", "x"])
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    writer.stdin.as_mut().unwrap().write_all(b"a\n").unwrap();
    sandbox.run("consume t -c 1 -o 0 --isolation uncommitted").assert_success();
    writer.kill().unwrap();
    writer.wait().unwrap();
    let listed: Value =
        serde_json::from_str(&sandbox.run("txn list --json").assert_success().stdout).unwrap();
    stop(&sandbox, &listed["transactions"][0]["coordinator"]);
    for subcommand in ["txn list", "txn hanging t --longer-than 0s", "txn abort -t t -p 0 -o 0 -y"]
    {
        sandbox.run(subcommand).assert_failure(1, &["__transaction_state-", "no leader"]);
    }
}

/// The fencing request would be queued behind the commit and succeed without aborting anything.
#[test]
fn txn_abort_does_not_report_success_while_a_commit_awaits_replication() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster(
            "up -d -n 3 --port auto --set broker.session.timeout.ms=60000 --set \
             replica.lag.time.max.ms=60000",
        )
        .assert_success();
    sandbox.run("topic create t -p 1 -r 3").assert_success();
    let mut writer = sandbox
        .command(&["produce", "t", "--txn", "x"])
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    writer.stdin.as_mut().unwrap().write_all(b"a\n").unwrap();
    sandbox.run("consume t -c 1 -o 0 --isolation uncommitted").assert_success();
    let coordinator = sandbox.run("txn describe x --json").assert_success().json()["transactions"]
        [0]["coordinator"]
        .as_u64()
        .unwrap();
    let brokers =
        sandbox.status()["nodes"][coordinator as usize - 1]["address"].as_str().unwrap().to_owned();
    sandbox.cluster(&format!("pause {}", coordinator % 3 + 1)).assert_success();
    drop(writer.stdin.take());
    let waits = |subcommand: &str| {
        let message = sandbox
            .run(&format!("{subcommand} -b {brokers} -X default.api.timeout.ms=3000"))
            .stderr;
        message.contains("enough in-sync replicas").then_some(())
    };
    until("the commit waits", TEST_TIMEOUT, || waits("txn describe x"));
    until("the abort waits too", TEST_TIMEOUT, || waits("txn abort x -y"));
    sandbox.cluster(&format!("resume {}", coordinator % 3 + 1)).assert_success();
    assert!(writer.wait().unwrap().success());
}

/// Checks that `subcommand` times out with the `expected` messages. It is retried because on a
/// stalled machine an earlier step can time out.
fn check_times_out(sandbox: &Sandbox, subcommand: &str, expected: &[&str]) {
    until(&format!("{subcommand} says {expected:?}"), TEST_TIMEOUT, || {
        let failed = sandbox.run(&format!("{subcommand} -X default.api.timeout.ms=500"));
        let matches = expected.iter().all(|words| failed.stderr.contains(words));
        failed.assert_failure(1, &[]);
        matches.then_some(())
    });
}

#[test]
fn commands_report_offline_partitions_and_coordinators() {
    let sandbox = cluster();
    sandbox.run("topic create t --assign 1,3").assert_success();
    sandbox.run("bench produce -t t -c 1").assert_success();
    for group in ["a", "b", "c", "d", "e", "f"] {
        sandbox
            .klog(&["group", "reset", group, "-t", "t", "--to", "earliest", "-y"])
            .assert_success();
    }
    stop(&sandbox, &3.into());
    sandbox
        .run("group list --names")
        .assert_failure(1, &["cannot list the groups coordinated by broker 3"]);
    sandbox
        .run("topic describe t --groups")
        .assert_failure(1, &["cannot list the groups of broker 3"]);
    assert!(
        sandbox
            .run("topic describe t --health under-min-isr --no-headers")
            .stdout
            .starts_with("t\t1\t")
    );
    check_times_out(&sandbox, "bench consume -t t", &["t-1", "no leader"]);
    sandbox
        .run("cluster elect t --dry-run")
        .assert_failure(1, &["t-1", "PREFERRED_LEADER_NOT_AVAILABLE"]);
    check_times_out(&sandbox, "topic copy t copy", &["t-1", "no leader"]);
    sandbox.run("topic list copy").assert_failure(1, &["does not exist"]);
    let grown = sandbox.run("topic grow t +1 --assign 1").assert_success();
    assert!(!grown.stderr.contains("LEADER_NOT_AVAILABLE"), "{grown:?}");
}

#[test]
fn stopping_the_only_replica_prints_a_warning() {
    let sandbox = Sandbox::with_nodes(3);
    for topic in ["safe --assign 3:1", "single --assign 1,3", "too --assign 3"] {
        sandbox.run(&format!("topic create {topic}")).assert_success();
    }
    for (away, back) in [("kill", "start"), ("stop", "start"), ("pause", "resume")] {
        let started = Instant::now();
        let stderr = sandbox.cluster(&format!("{away} 3")).assert_success().stderr;
        // The command omits the note if its metadata request takes a second.
        let may_have_timed_out = stderr.is_empty() && started.elapsed() >= Duration::from_secs(1);
        assert!(
            stderr.contains("partitions of 'single' and 1 other topic have no replica")
                || may_have_timed_out,
            "{away}: {stderr}"
        );
        sandbox.cluster(&format!("{back} 3")).assert_success();
    }
    assert_eq!(sandbox.cluster("kill 2").assert_success().stderr, "");
}

#[test]
fn unsent_records_fail_with_the_last_retriable_error() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.run("topic create t --assign 1:3 -c min.insync.replicas=2").assert_success();
    sandbox.cluster("stop 3").assert_success();
    let lines = sandbox.path("lines");
    let failed = sandbox.path("failed");
    std::fs::write(&lines, "a record that is a batch\n".repeat(20)).unwrap();
    let produce = format!(
        "produce t -l {} --failed {} -X batch.size=1 -X delivery.timeout.ms=1000",
        lines.display(),
        failed.display()
    );
    // On a stalled machine, the delivery timeout can expire before the first response.
    until("every failed record has the error", TEST_TIMEOUT / 2, || {
        sandbox.run(&produce).assert_failure(1, &[]);
        (std::fs::read_to_string(&failed).unwrap().matches("NOT_ENOUGH_REPLICAS").count() == 20)
            .then_some(())
    });
}

#[test]
fn cluster_status_reports_that_all_nodes_are_paused() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox.cluster("pause 1").assert_success();
    assert!(sandbox.cluster("status").stderr.contains("no node is responding"));
}

#[test]
fn config_commands_tolerate_a_dead_registered_broker() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster("up -d -n 3 --port auto --set broker.session.timeout.ms=60000")
        .assert_success();
    sandbox.cluster("kill 1").assert_success();
    assert_eq!(sandbox.run("config get num.partitions --no-headers").stdout.lines().count(), 2);
    sandbox.run("config unset log.retention.ms").assert_success();
}

#[test]
fn admin_commands_do_not_read_stale_state_from_an_isolated_node() {
    let sandbox = Sandbox::new();
    let settings = "--set broker.session.timeout.ms=60000 --set \
         authorizer.class.name=StandardAuthorizer --set allow.everyone.if.no.acl.found=true";
    sandbox.cluster(&format!("up -d -n 3 --port auto {settings}")).assert_success();
    sandbox.run("topic create old --assign 2").assert_success();
    sandbox.cluster("isolate 1").assert_success();
    let at = |subcommand: &str| {
        sandbox.run(&format!(
            "{subcommand} -b {}",
            sandbox.status()["nodes"][1]["address"].as_str().unwrap()
        ))
    };
    until("the others have a controller", TEST_TIMEOUT, || {
        let quorum: Value = serde_json::from_str(&at("cluster quorum --json").stdout).unwrap();
        quorum["leader"].as_i64().filter(|leader| *leader != 1)
    });
    for change in [
        "topic create new --assign 2",
        "topic grow old +1 --assign 2",
        "quota set --user u producer_byte_rate=1",
    ] {
        at(change).assert_success();
    }
    at("acl add read --user u --group g").assert_success();
    assert!(
        at("topic grow old +1 --assign 2 --no-headers")
            .assert_success()
            .stdout
            .starts_with("old\t2\t3\t")
    );
    assert_eq!(
        at("topic config set new retention.ms=777777 --no-headers").assert_success().stdout,
        "retention.ms\t777777\ttopic\n"
    );
    let file = sandbox.path("topics.yaml");
    std::fs::write(&file, "topics:\n  old: {partitions: 3}\n  new: {}\n").unwrap();
    assert!(
        at(&format!("topic apply -f {}", file.display()))
            .assert_success()
            .stderr
            .contains("topics already match")
    );
    assert_eq!(
        at("topic delete new --if-exists -y --no-headers").assert_success().stdout,
        "new\tdeleted\n"
    );
    let password = |subcommand: &str| {
        let address = sandbox.status()["nodes"][1]["address"].as_str().unwrap().to_owned();
        CommandOutput::from_output(
            &sandbox
                .command(&["user", subcommand, "u", "-b", &address])
                .env("KLOG_NEW_PASSWORD", "s3cret")
                .output()
                .unwrap(),
        )
    };
    password("create").assert_success();
    password("create").assert_failure(1, &["user 'u' already exists"]);
    at("quota remove --user u").assert_success();
    at("acl remove --user u -y").assert_success();
}

#[test]
fn cluster_restart_tolerates_one_isolated_node() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.cluster("isolate 1").assert_success();
    let restarted = sandbox.cluster("restart").assert_success();
    assert!(restarted.stderr.contains("some nodes cannot reach each other"), "{restarted:?}");
}

#[test]
fn admin_commands_fail_without_a_controller() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.cluster("kill 2 3").assert_success();
    until("node 1 knows that it is alone", TEST_TIMEOUT, || {
        sandbox.cluster("status").stderr.contains("no controller").then_some(())
    });
    for subcommand in [
        "cluster elect --dry-run",
        "topic delete t --if-exists -y",
        "txn abort x -y",
        "cluster quorum",
        "cluster info",
    ] {
        check_times_out(
            &sandbox,
            subcommand,
            &["no controller within 0.5 s", "a majority of the voters"],
        );
    }
    for subcommand in ["topic create t", "quota set producer_byte_rate=1 --client-id c"] {
        check_times_out(&sandbox, subcommand, &["klog cluster quorum"]);
    }
    // The broker first spends some time trying to create `__consumer_offsets`.
    let deleted =
        || sandbox.run("group delete g -y -X default.api.timeout.ms=3000").assert_failure(1, &[]);
    until("group delete names the quorum", TEST_TIMEOUT, || {
        deleted().stderr.contains("klog cluster quorum").then_some(())
    });
}
