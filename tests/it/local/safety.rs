//! Local cluster commands keep a user's topics, act on the intended cluster, resolve secret
//! references and never lock out `heal`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

use serde_json::json;

use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{TEST_TIMEOUT, until};

fn spawn(sandbox: &Sandbox, words: &str) -> Child {
    sandbox
        .command(&words.split(' ').collect::<Vec<_>>())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

#[test]
fn starting_a_node_keeps_a_topic_named_klog_probe() {
    let sandbox = Sandbox::with_nodes(1);
    sandbox.produce("klog-probe", "mine\n");
    for words in ["restart", "add", "decommission 2 -y"] {
        sandbox.cluster(words).assert_success();
        assert_eq!(
            sandbox.run("consume klog-probe -e").assert_success().stdout,
            "mine\n",
            "after {words}"
        );
    }
    assert_eq!(
        sandbox.run("topic list --names --no-headers").assert_success().stdout,
        "klog-probe\n"
    );
}

/// Heals the cluster while `waiting` needs that to finish, and checks that it does not bring the
/// faults back.
fn heal_during(sandbox: &Sandbox, waiting: Child) {
    sandbox.cluster("heal").assert_success();
    CommandOutput::from_output(&waiting.wait_with_output().unwrap()).assert_success();
    let faults = sandbox.cluster("delay 1 0 --json").assert_success().json();
    assert_eq!(
        [&faults["cuts"], &faults["hidden"], &faults["delays_ms"]],
        [&json!([]), &json!([]), &json!({})]
    );
}

#[test]
fn heal_runs_while_a_rolling_restart_waits_for_replicas() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 4 --port auto").assert_success();
    sandbox.run("topic create t --assign 1:4").assert_success();
    sandbox.cluster("delay 4 60000").assert_success();
    // `Sandbox::status` would wait for the delayed node.
    let status = || sandbox.cluster("status --json").json();
    until("node 4 leaves the ISR", TEST_TIMEOUT, || {
        (status()["under_replicated"] == 1).then_some(())
    });
    let before = status()["nodes"][1]["pid"].clone();
    let restart = spawn(&sandbox, "cluster restart 2 4 --rolling");
    until("node 2 is restarted", TEST_TIMEOUT, || {
        Some(status()["nodes"][1]["pid"].clone()).filter(|pid| pid.is_number() && *pid != before)
    });
    heal_during(&sandbox, restart);
    assert_eq!(sandbox.status()["under_replicated"], 0);
}

#[test]
fn heal_runs_while_a_decommission_waits_for_replicas() {
    let sandbox = Sandbox::with_nodes(4);
    sandbox.run("topic create t --assign 4:1:2").assert_success();
    sandbox.produce("t", "a\n");
    sandbox.cluster("partition 3 4").assert_success();
    let decommission = spawn(&sandbox, "cluster decommission 4 -y");
    until("the reassignment begins", TEST_TIMEOUT, || {
        sandbox.run("topic replicas --no-headers").stdout.starts_with("t\t").then_some(())
    });
    heal_during(&sandbox, decommission);
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\n");
}

#[test]
fn the_brokers_of_a_temporary_cluster_do_not_select_the_default_cluster() {
    let sandbox = Sandbox::with_nodes(1);
    // This is what the fixtures in examples/fixture do, here with a temporary directory that other
    // commands do not know.
    let mut fixture = sandbox.command(&[
        "cluster",
        "run",
        "-n",
        "1",
        "--",
        "sh",
        "-c",
        "echo \"$KLOG_BROKERS\"; exec cat >/dev/null",
    ]);
    let mut fixture = fixture
        .env("TMPDIR", sandbox.path(""))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let brokers = BufReader::new(fixture.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let cluster = |words: &str| {
        let mut command = sandbox.command(&["cluster"]);
        CommandOutput::from_output(
            &command.args(words.split(' ')).env("KLOG_BROKERS", &brokers).output().unwrap(),
        )
    };
    const REJECTED: &str =
        "KLOG_BROKERS points to a temporary cluster, but this subcommand would act on 'dev'";
    for words in [
        "kill 1",
        "stop 1",
        "pause 1",
        "restart",
        "isolate 1",
        "heal",
        "add",
        "down",
        "rm -y",
        "status",
    ] {
        cluster(words).assert_failure(2, &[REJECTED]);
    }
    let hint = cluster("kill 1").stderr;
    let path = hint.split("--name ").nth(1).unwrap().split(' ').next().unwrap();
    cluster(&format!("kill 1 --name {path}")).assert_success();
    cluster("kill 1").assert_failure(2, &[REJECTED]);
    assert_eq!(
        cluster("status --name dev --json").assert_success().json()["nodes"][0]["state"],
        "running"
    );
    assert!(fixture.wait().unwrap().success());
}

#[test]
fn passwords_in_cluster_yaml_can_refer_to_secrets() {
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("secrets.properties"), "b=from-file\n").unwrap();
    fs::write(sandbox.path("c"), "from-directory\n").unwrap();
    let klog =
        |words: &str, users: &[(&str, &str)]| {
            let users: Vec<_> = users
                .iter()
                .map(|(name, password)| json!({ "name": name, "password": password }))
                .collect();
            fs::write(
                sandbox.path("cluster.yaml"),
                json!({ "nodes": 1, "port": "auto", "sasl": "PLAIN", "users": users }).to_string(),
            )
            .unwrap();
            let mut command = sandbox.command(&["cluster"]);
            command.args(words.split(' ').map(|word| {
                if word == "FILE" { sandbox.path("cluster.yaml") } else { word.into() }
            }));
            CommandOutput::from_output(
                &command.env("SECRET", "from-env").env("EMPTY", "").output().unwrap(),
            )
        };
    klog("up -d -f FILE", &[("a", "${env:KLOG_UNSET}")])
        .assert_failure(2, &["users[0].password: ${env:KLOG_UNSET}", "not set"]);
    klog("run -f FILE -- true", &[("a", "${env:EMPTY}")])
        .assert_failure(2, &["users[0].password: the referenced secret is empty"]);
    for written in ["${SECRET}", "$SECRET", "${SECRET:-default}"] {
        let refused = klog("up -d -f FILE", &[("a", written)]);
        assert!(!refused.stderr.contains("SECRET"), "{}", refused.stderr);
        refused.assert_failure(2, &["users[0].password: it looks like a variable"]);
    }
    let users = [
        ("a", "${env:SECRET}", "from-env"),
        ("b", "${file:secrets.properties:b}", "from-file"),
        ("c", "x-${directory:.:c}", "x-from-directory"),
        ("g", "pa$$word ", "pa$$word "),
    ];
    let stderr = klog("up -d -f FILE", &users.map(|(name, written, ..)| (name, written)))
        .assert_success()
        .stderr;
    assert!(!stderr.contains("SECRET") && !stderr.contains("from-"), "{stderr}");
    for (name, _, password) in users {
        let mut list = sandbox.command(&["topic", "list", "-X", &format!("sasl.username={name}")]);
        CommandOutput::from_output(&list.env("KLOG_SASL_PASSWORD", password).output().unwrap())
            .assert_success();
    }
}
