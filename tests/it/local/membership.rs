//! Adding and decommissioning nodes of a local cluster. The remaining nodes keep a quorum and all
//! records.

use std::fs;
use std::process::{Child, Stdio};

use klog::cluster::{Cluster, DrainProgress, Home};
use klog::types::BrokerId;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::files::is_empty;
use crate::support::sandbox::{CommandOutput, Sandbox, roles};
use crate::support::terminal::Terminal;
use crate::support::{TEST_TIMEOUT, is_signal_ignored, until};

fn ids(sandbox: &Sandbox) -> Vec<i64> {
    sandbox.status()["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|node| node["id"].as_i64())
        .collect()
}

/// The replicas of a topic's first partition.
fn replicas(sandbox: &Sandbox, topic: &str) -> Value {
    let described = sandbox.klog(&["topic", "describe", "-q", "--json", topic]).assert_success();
    let described: Value = serde_json::from_str(&described.stdout).unwrap();
    described["topics"][0]["partitions"][0]["replicas"].clone()
}

fn read(sandbox: &Sandbox, topic: &str) -> String {
    sandbox.klog(&["consume", "-q", "-e", topic]).assert_success().stdout
}

#[test]
fn cluster_restarts_with_its_records_after_a_voter_is_decommissioned() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-p", "1", "-r", "2"]).assert_success();
    sandbox.produce("t", "a\n");
    sandbox.cluster_with_timeout("decommission 3 -y").assert_success();
    sandbox.cluster_with_timeout("restart 2").assert_success();
    sandbox.cluster("down").assert_success();
    sandbox.cluster_with_timeout("up -d").assert_success();
    assert_eq!(read(&sandbox, "t"), "a\n");

    // Without the state file, the voters must be recovered from the data directories.
    sandbox.cluster("down").assert_success();
    fs::remove_file(sandbox.clusters().join("dev/cluster.json")).unwrap();
    sandbox.cluster_with_timeout("up -d --port auto -y").assert_success();
    assert_eq!(read(&sandbox, "t"), "a\n");

    // The remaining nodes remember node 3's address, so its id is not reused.
    sandbox
        .cluster_with_timeout("decommission 2 -y")
        .assert_failure(1, &["t-0", "replication factor 2"]);
    sandbox.cluster_with_timeout("add").assert_success();
    until("there are three voters again", TEST_TIMEOUT, || {
        (roles(&sandbox) == ["controller", "voter", "voter"]).then_some(())
    });
    sandbox.cluster_with_timeout("restart --rolling").assert_success();
    assert_eq!(read(&sandbox, "t"), "a\n");
}

/// The probe topic has a replica on every node, so its replicas could not be moved.
#[test]
fn leftover_probe_topic_does_not_block_decommission() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    let log = sandbox.cluster("logs 1").assert_success().stdout;
    let probe = regex::Regex::new("klog-probe-[0-9a-f]{16}")
        .unwrap()
        .find(&log)
        .expect("the node logs the probe topic");
    sandbox.klog(&["topic", "create", "-q", probe.as_str(), "-r", "3"]).assert_success();
    sandbox.cluster_with_timeout("decommission 3 -y").assert_success();
    assert_eq!(ids(&sandbox), [1, 2]);
}

#[test]
fn freshly_isolated_node_is_not_promoted_to_voter() {
    let sandbox = Sandbox::with_nodes(3);
    ["add", "add", "isolate 4"]
        .into_iter()
        .for_each(|subcommand| drop(sandbox.cluster(subcommand).assert_success()));
    sandbox.cluster_with_timeout("decommission 3 -y").assert_success();
    let quorum: Value =
        serde_json::from_str(&sandbox.cluster("quorum --json").assert_success().stdout).unwrap();
    assert_eq!(
        quorum["voters"].as_array().unwrap().iter().map(|voter| &voter["id"]).collect::<Vec<_>>(),
        [1, 2, 5]
    );
}

#[test]
fn voters_can_be_decommissioned_down_to_one() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "3"]).assert_success();
    sandbox.produce("t", "a\n");
    sandbox.cluster_with_timeout("decommission 3 -y").assert_success();
    sandbox.cluster_with_timeout("decommission 2 -y").assert_success();
    assert_eq!((ids(&sandbox), roles(&sandbox)), (vec![1], vec!["controller".to_owned()]));
    assert_eq!(read(&sandbox, "t"), "a\n");
    sandbox
        .cluster_with_timeout("decommission 1 -y")
        .assert_failure(1, &["no node other than 1 is running"]);
    sandbox.cluster_with_timeout("add").assert_success();
    assert_eq!(ids(&sandbox), [1, 4]);
}

#[test]
fn only_voter_is_decommissioned_after_a_replacement_is_added() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t"]).assert_success();
    sandbox.produce("t", "a\n");
    sandbox.cluster("add").assert_success();
    sandbox.cluster_with_timeout("decommission 1 -y").assert_success();
    assert_eq!((ids(&sandbox), roles(&sandbox)), (vec![2], vec!["controller".to_owned()]));
    sandbox.cluster_with_timeout("restart 2").assert_success();
    assert_eq!(read(&sandbox, "t"), "a\n");
}

/// The first node starts as the only voter. Three nodes must survive the loss of any one, including
/// that one.
#[test]
fn cluster_grown_to_three_nodes_survives_losing_the_first() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox.cluster_with_timeout("add").assert_success();
    assert_eq!(
        roles(&sandbox),
        ["controller", "observer"],
        "two voters tolerate no more failures than one"
    );
    sandbox.cluster_with_timeout("add").assert_success();
    assert_eq!(roles(&sandbox), ["controller", "voter", "voter"]);
    sandbox.klog(&["topic", "create", "-q", "t", "-p", "3", "-r", "3"]).assert_success();
    until("all replicas are in sync", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    sandbox.cluster("kill 1").assert_success();
    until("others lead", TEST_TIMEOUT, || {
        let status = sandbox.status();
        let leads = |node: &Value| node["leader_of"].as_i64().unwrap_or(0);
        (status["nodes"].as_array().unwrap()[1..].iter().map(leads).sum::<i64>() == 3).then_some(())
    });
    sandbox.produce("t", "a\n");
    // The saved voter set is enough for the other nodes to form a quorum again.
    sandbox.cluster("stop 2 3").assert_success();
    sandbox.cluster_with_timeout("start 2 3").assert_success();
    assert_eq!(read(&sandbox, "t"), "a\n");
}

#[test]
fn decommission_moves_no_replicas_to_a_dead_node() {
    let sandbox = Sandbox::with_nodes(4);
    sandbox.klog(&["topic", "create", "-q", "held", "--assign", "4:2"]).assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "4:1"]).assert_success();
    sandbox.cluster("kill 2").assert_success();
    // A partition that already has a replica on the dead node cannot be moved safely.
    sandbox.cluster_with_timeout("decommission 4 -y").assert_failure(
        1,
        &[
            "held-0",
            "node 2",
            "is not running (killed)",
            "klog cluster start 2",
            "klog topic replicas held",
        ],
    );
    assert_eq!(replicas(&sandbox, "t"), serde_json::json!([4, 1]), "nothing was begun");
    sandbox.klog(&["topic", "delete", "-q", "-y", "held"]).assert_success();
    sandbox.cluster_with_timeout("decommission 4 -y").assert_success();
    assert_eq!(replicas(&sandbox, "t"), serde_json::json!([3, 1]));
    // With node 2 down, node 1 alone would have no quorum.
    sandbox
        .cluster_with_timeout("decommission 3 -y")
        .assert_failure(1, &["cannot elect a controller", "klog cluster start 2"]);
    assert_eq!(ids(&sandbox), [1, 2, 3]);
}

#[test]
fn stopped_node_does_not_lower_the_replication_of_internal_topics() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "1"]).assert_success();
    sandbox.klog(&["group", "reset", "g", "-t", "t", "--to", "0", "-y"]).assert_success();
    sandbox.cluster_with_timeout("add").assert_success();
    sandbox.cluster("stop 4").assert_success();
    sandbox
        .cluster_with_timeout("decommission 3 -y")
        .assert_failure(1, &["__consumer_offsets", "klog cluster start 4"]);
}

#[test]
fn only_voter_with_an_empty_data_dir_does_not_bootstrap_a_new_cluster() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox.cluster_with_timeout("add").assert_success();
    sandbox.cluster("kill 1").assert_success();
    fs::remove_dir_all(sandbox.status()["nodes"][0]["data"].as_str().unwrap()).unwrap();
    sandbox.cluster("start 1").assert_failure(1, &["node 1", "only voter", "node 2"]);
}

#[test]
fn interrupted_decommission_cancels_only_its_own_reassignments() {
    let sandbox = Sandbox::with_nodes(4);
    let klog = |words: &str| drop(sandbox.run(words).assert_success());
    for (topic, replicas) in [("t", "3:1"), ("sole", "3"), ("theirs", "3")] {
        klog(&format!(
            "topic create {topic} --assign {replicas} -c follower.replication.throttled.replicas=*"
        ));
        klog(&format!("bench produce -t {topic} -c 10 --size 900000"));
    }
    klog("topic create quick --assign 3");
    klog("config set follower.replication.throttled.rate=1");
    klog("topic replicas theirs --assign 4 -y --no-wait");
    let mut decommission = sandbox
        .command(&["cluster", "decommission", "3", "-y"])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    until("the reassignment has started", TEST_TIMEOUT, || {
        (replicas(&sandbox, "t") != serde_json::json!([3, 1])).then_some(())
    });
    // One reassignment has finished, and another user moves that partition again.
    let moved =
        |now: Value| now.as_array().filter(|ids| ids.len() == 1)?[0].as_i64().filter(|id| *id != 3);
    let on = until("the empty one has moved", TEST_TIMEOUT, || moved(replicas(&sandbox, "quick")));
    let next = if on == 1 { 2 } else { 1 };
    klog("topic config set quick follower.replication.throttled.replicas=*");
    klog("bench produce -t quick -c 10 --size 900000");
    klog(&format!("topic replicas quick --assign {next} -y --no-wait"));
    kill(Pid::from_raw(decommission.id().cast_signed()), Signal::SIGINT).unwrap();
    assert_eq!(
        until("it ends", TEST_TIMEOUT, || decommission.try_wait().unwrap()).code(),
        Some(130)
    );
    until("the same replica is preferred", TEST_TIMEOUT, || {
        (replicas(&sandbox, "t") == serde_json::json!([3, 1])).then_some(())
    });
    assert_eq!(replicas(&sandbox, "sole"), serde_json::json!([3]));
    assert_eq!(replicas(&sandbox, "theirs"), serde_json::json!([4, 3]));
    assert_eq!(replicas(&sandbox, "quick"), serde_json::json!([next, on]));
    klog("config unset follower.replication.throttled.rate");
    sandbox.cluster_with_timeout("decommission 3 -y").assert_success();
}

#[test]
fn isolated_voter_does_not_count_toward_the_remaining_quorum() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.cluster("isolate 2").assert_success();
    sandbox
        .cluster_with_timeout("decommission 3 -y")
        .assert_failure(1, &["cannot elect a controller", "klog cluster heal"]);
}

#[test]
fn rejected_add_needs_no_rollback() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let port = sandbox.status()["brokers"].as_str().unwrap().rsplit(':').next().unwrap().to_owned();
    let rejected =
        sandbox.cluster_with_timeout(&format!("add --port {port}")).assert_failure(1, &["node 1"]);
    assert!(!rejected.stderr.contains("may still be registered"), "{rejected:?}");
}

/// A topic is created on the node after the decommission was planned.
#[test]
fn replicas_created_during_decommission_are_moved_too() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "2"]).assert_success();
    sandbox.produce("t", "a\n");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut cluster = Cluster::open(&Home::at(&sandbox.clusters().join("dev"))).await.unwrap();
        cluster
            .decommission(BrokerId::new(2).unwrap(), &mut DrainProgress::default())
            .await
            .unwrap();
    });
    assert_eq!(ids(&sandbox), [1]);
    assert_eq!(read(&sandbox, "t"), "a\n");
}

/// The new node joins the quorum but never passes the readiness check, because it rejects all
/// clients.
#[test]
fn interrupted_add_unregisters_the_node() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox
        .run("config set --broker 1 max.connections.per.ip.overrides=127.0.0.1:100")
        .assert_success();
    sandbox.run("config set max.connections.per.ip.overrides=127.0.0.1:0").assert_success();
    let followers = || {
        let quorum: Value =
            serde_json::from_str(&sandbox.cluster("quorum --json").assert_success().stdout)
                .unwrap();
        quorum["observers"].as_array().unwrap().len()
    };
    let mut adding = sandbox
        .command(&["cluster", "add"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    until("it follows", TEST_TIMEOUT, || (followers() == 1).then_some(()));
    kill(Pid::from_raw(adding.id().cast_signed()), Signal::SIGINT).unwrap();
    assert_eq!(until("it ends", TEST_TIMEOUT, || adding.try_wait().unwrap()).code(), Some(130));
    until("nobody knows it", TEST_TIMEOUT, || (followers() == 0).then_some(()));
    assert_eq!((ids(&sandbox), sandbox.nodes().len()), (vec![1], 1));
}

#[test]
fn signal_interrupts_a_prompt() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    for signal in
        [Signal::SIGTERM, Signal::SIGINT].into_iter().filter(|signal| !is_signal_ignored(*signal))
    {
        let prompt = Terminal::start(sandbox.command(&["cluster", "decommission", "2"]));
        prompt.wait_for_text("[y/N]");
        prompt.signal(signal);
        assert_eq!(prompt.wait(), None, "there is no exit code where a signal ends a program");
        assert_eq!(ids(&sandbox), [1, 2]);
    }
}

#[test]
fn confirmed_reassignment_does_not_apply_to_a_recreated_topic() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    sandbox.run("topic create t -r 2").assert_success();
    let mut prompt = Terminal::start(sandbox.command(&["topic", "replicas", "t", "-r", "1"]));
    prompt.wait_for_text("[y/N]");
    sandbox.run("topic delete t -y").assert_success();
    sandbox.run("topic create t -r 2").assert_success();
    prompt.press("y\n");
    prompt.wait_for_text("after the confirmation prompt");
    assert_eq!(prompt.wait(), Some(1));
}

/// A user may leave a prompt unanswered for a long time.
#[test]
fn prompt_does_not_hold_the_cluster_lock() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    let mut prompt = Terminal::start(sandbox.command(&["cluster", "decommission", "2"]));
    prompt.wait_for_text("[y/N]");
    sandbox.cluster("restart 2").assert_success();
    prompt.press("y\n");
    assert_eq!(prompt.wait(), Some(0));
    assert_eq!(ids(&sandbox), [1]);

    sandbox.cluster("down").assert_success();
    let mut prompt = Terminal::start(sandbox.command(&["cluster", "rm"]));
    prompt.wait_for_text("[y/N]");
    sandbox.cluster("up -d").assert_success();
    prompt.press("y\n");
    prompt.wait_for_text("is still running");
    assert_eq!(prompt.wait(), Some(1));
    assert_eq!(sandbox.state_of(1), "running");
    sandbox.cluster("down").assert_success();
    sandbox.cluster("rm -y").assert_success();
    assert!(is_empty(&sandbox.clusters()));
}

impl Sandbox {
    /// Runs `klog cluster WORDS…` and fails the test if it does not exit in time.
    pub fn cluster_with_timeout(&self, words: &str) -> CommandOutput {
        let all: Vec<&str> = ["cluster"].into_iter().chain(words.split_whitespace()).collect();
        let output = assert_cmd::Command::from_std(self.command(&all))
            .timeout(TEST_TIMEOUT)
            .output()
            .unwrap();
        assert!(output.status.code().is_some(), "klog cluster {words} did not exit");
        CommandOutput::from_output(&output)
    }
}

/// The voter's replicas move to the new node, and it is removed from the quorum and the metadata.
#[test]
fn added_node_replaces_a_decommissioned_voter() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-p", "6", "-r", "3"]).assert_success();
    assert_eq!(sandbox.cluster("add").assert_success().stdout.split('\t').next(), Some("4"));
    // Decommission the controller itself, which forces a failover.
    let leads = |node: &&Value| node["role"] == "controller";
    let controller = || {
        sandbox.status()["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .find(leads)
            .and_then(|node| node["id"].as_i64())
    };
    let victim = until("there is a controller", TEST_TIMEOUT, controller);
    sandbox.cluster(&format!("decommission {victim} -y")).assert_success();
    assert_eq!(ids(&sandbox), (1..=4).filter(|id| *id != victim).collect::<Vec<_>>());
    until("there are three voters", TEST_TIMEOUT, || {
        (roles(&sandbox) == ["controller", "voter", "voter"]).then_some(())
    });
    until("no partition lacks a replica", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    assert_eq!(sandbox.nodes().len(), 3);
    sandbox.cluster("down").assert_success();
}

/// Starts four nodes and isolates node 4, so that reassigning `t` from 1,2 to 3,4 cannot finish.
fn with_blocked_reassignment() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 4 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "1:2"]).assert_success();
    sandbox.cluster("isolate 4 --clients").assert_success();
    sandbox
}

/// Starts that reassignment and returns the command that is waiting for it.
fn start_reassignment(sandbox: &Sandbox) -> Child {
    let brokers =
        sandbox.status()["brokers"].as_str().unwrap().split(',').next().unwrap().to_owned();
    let mut moving =
        sandbox.command(&["-b", &brokers, "topic", "replicas", "t", "--assign", "3:4", "-y"]);
    let moving = moving.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    until("the reassignment has started", TEST_TIMEOUT, || {
        (replicas(sandbox, "t") != serde_json::json!([1, 2])).then_some(())
    });
    moving
}

#[test]
fn interrupted_wait_reports_that_the_reassignment_continues() {
    let sandbox = with_blocked_reassignment();
    let moving = start_reassignment(&sandbox);
    kill(Pid::from_raw(moving.id().cast_signed()), Signal::SIGTERM).unwrap();
    CommandOutput::from_output(&moving.wait_with_output().unwrap())
        .assert_failure(1, &["interrupted before", "the reassignment continues", "--cancel"]);
}

#[test]
fn cancelled_reassignment_is_a_failure() {
    let sandbox = with_blocked_reassignment();
    let moving = start_reassignment(&sandbox);
    sandbox.klog(&["topic", "replicas", "t", "--cancel", "-y"]).assert_success();
    CommandOutput::from_output(&moving.wait_with_output().unwrap())
        .assert_failure(1, &["t-0 was not reassigned to 3,4"]);
}

#[test]
fn old_and_new_replicas_are_not_counted_together_during_reassignment() {
    let sandbox = with_blocked_reassignment();
    sandbox
        .klog(&["topic", "replicas", "t", "--assign", "3:4", "-y", "--no-wait"])
        .assert_success();
    until("the reassignment has started", TEST_TIMEOUT, || {
        (replicas(&sandbox, "t") != serde_json::json!([1, 2])).then_some(())
    });
    assert_eq!(
        sandbox
            .cluster_with_timeout("decommission 1 --dry-run --no-headers")
            .assert_success()
            .stdout,
        "t\t0\t3,4\n"
    );
    let moved = sandbox
        .klog(&["topic", "replicas", "t", "--on", "1,3", "-y", "--no-headers"])
        .assert_success();
    assert_eq!(moved.stdout, "t\t0\t1,2\t3,1\tmoved\n");
}

#[test]
fn impossible_membership_changes_are_rejected_immediately() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 4 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "4"]).assert_success();
    sandbox.cluster("kill 4").assert_success();
    sandbox.cluster_with_timeout("decommission 4 --dry-run").assert_failure(
        1,
        &["node 4, which has its records, is not running (killed)", "klog cluster start 4"],
    );
    let address = sandbox.status()["nodes"][3]["address"].as_str().unwrap().to_owned();
    sandbox
        .cluster_with_timeout(&format!("add --port {}", address.rsplit(':').next().unwrap()))
        .assert_failure(1, &["is in use by node 4"]);
    sandbox.cluster("kill 2 3").assert_success();
    sandbox.cluster_with_timeout("add").assert_failure(1, &["majority", "klog cluster start 2 3"]);
}

#[test]
fn one_isolated_node_does_not_block_restarting_another() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto").assert_success();
    sandbox.cluster("isolate 3").assert_success();
    assert!(!sandbox.cluster_with_timeout("restart 1").assert_success().stderr.contains("too few"));
}

#[test]
fn decommissioning_the_controller_leaves_three_voters() {
    let sandbox = Sandbox::with_nodes(3);
    (0..2).for_each(|_| drop(sandbox.cluster_with_timeout("add").assert_success()));
    let leader = || {
        sandbox.status()["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .find(|node| node["role"] == "controller")
            .cloned()
    };
    let controller = until("there is a controller", TEST_TIMEOUT, leader);
    sandbox.cluster_with_timeout(&format!("decommission {} -y", controller["id"])).assert_success();
    assert_eq!(roles(&sandbox), ["controller", "observer", "voter", "voter"]);
}

#[test]
fn added_nodes_get_replicas_of_the_internal_topics() {
    let sandbox = Sandbox::new();
    let named = |words: &[&str]| {
        CommandOutput::from_output(
            &sandbox.command(words).env("KLOG_CLUSTER", "other").output().unwrap(),
        )
        .assert_success()
    };
    named(&[
        "cluster",
        "up",
        "-d",
        "-n",
        "1",
        "--port",
        "auto",
        "--set",
        "offsets.topic.num.partitions=1",
    ]);
    sandbox.produce("t --txn x", "a\n");
    named(&["consume", "t", "-g", "g", "-e"]);
    let add_without_warning = |id: i32| {
        let hint = format!(
            "klog: give node {id} its share of the partitions with 'klog cluster balance'\n"
        );
        assert_eq!(named(&["cluster", "add"]).stderr, hint);
    };
    add_without_warning(2);
    add_without_warning(3);
    // A manually lowered replication factor is kept until the cluster grows again.
    named(&["topic", "replicas", "__consumer_offsets", "-r", "1", "-y"]);
    add_without_warning(4);
}

#[test]
fn hints_name_the_cluster_that_they_apply_to() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let big = sandbox
        .cluster("up -d -n 2 --port auto --name big")
        .assert_success()
        .stdout
        .trim()
        .to_owned();
    sandbox.run("topic create orders").assert_success();
    sandbox.run(&format!("topic create orders -r 2 -b {big}")).assert_success();
    let delete = format!("topic delete -b {big} orders");
    sandbox.cluster("decommission 2 --name big --dry-run").assert_failure(
        1,
        &["'klog cluster add --name big'", &format!("'klog topic replicas -b {big} orders -r 1'")],
    );
    sandbox.run(&format!("{delete} -y")).assert_success();
    sandbox.run("topic describe orders").assert_success();
    sandbox
        .run(&format!("consume orders -e -b {big}"))
        .assert_failure(1, &[&format!("'klog topic create -b {big} orders'")]);
    sandbox.run(&format!("profile set far -b {big}")).assert_success();
    sandbox
        .run("group describe g --profile far")
        .assert_failure(1, &["'klog group list --profile far'"]);

    sandbox.cluster("kill 2 --name big").assert_success();
    sandbox.cluster("kill 2 --name big").assert_failure(1, &["'klog cluster start --name big 2'"]);
    let path = sandbox.clusters().join("big").display().to_string();
    sandbox
        .cluster(&format!("rm -y --name {path}"))
        .assert_failure(1, &[&format!("'klog cluster down --name {path}'")]);
    sandbox.cluster("kill 1").assert_success();
    sandbox.cluster("kill 1").assert_failure(1, &["'klog cluster start 1'"]);
}

#[test]
fn freshly_killed_node_is_neither_assigned_replicas_nor_queried() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto").assert_success();
    sandbox.run("topic create t -r 1").assert_success();
    sandbox.cluster("kill 3").assert_success();
    let brokers = || {
        serde_json::from_str::<Value>(&sandbox.cluster("info --json").stdout).ok()?["brokers"]
            .as_array()
            .map(Vec::len)
    };
    until("it is fenced", TEST_TIMEOUT, || (brokers() == Some(2)).then_some(()));
    sandbox
        .run("topic replicas t --on 3 --dry-run")
        .assert_failure(1, &["broker 3 is not available"]);
    for words in ["group list", "txn list", "config get num.partitions", "top --once"] {
        sandbox.run(words).assert_success();
    }
}

/// These commands would wait for minutes while blocking `heal`.
#[test]
fn commands_that_need_an_isolated_node_fail_immediately() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 4 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "4"]).assert_success();
    sandbox.cluster("isolate 4").assert_success();
    for words in ["restart --rolling", "decommission 4 -y"] {
        sandbox
            .cluster_with_timeout(words)
            .assert_failure(1, &["needs node 4, which is isolated", "klog cluster heal"]);
    }
    sandbox.cluster("isolate 1 2 3").assert_success();
    sandbox.cluster_with_timeout("add").assert_failure(1, &["is isolated", "klog cluster heal"]);
}

#[test]
fn node_stays_isolated_from_added_nodes() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.cluster("isolate 3").assert_success();
    sandbox.cluster("add").assert_success();
    assert_eq!(
        sandbox.cluster("delay 1 0 --json").assert_success().json()["cuts"].to_string(),
        "[[1,3],[2,3],[3,4]]"
    );
}
