//! Local clusters across `down`, `restart` and a repeated `up` with different options.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::files::is_empty;
use crate::support::foreground::Foreground;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{Sandbox, roles};
use crate::support::{TEST_TIMEOUT, shutdown_signals, until};

/// Changes the node id in a node's `meta.properties`, so that its next start fails.
fn corrupt_node_id(sandbox: &Sandbox, id: i32) {
    let file = sandbox.clusters().join(format!("dev/node-{id}/meta.properties"));
    let own = fs::read_to_string(&file).unwrap();
    fs::write(&file, own.replace(&format!("node.id={id}"), "node.id=73")).unwrap();
}

/// Sets the desired state of node 1 in the state file, as an interrupted command would leave it.
fn set_desired_state(sandbox: &Sandbox, wanted: &str) {
    let dir = sandbox.clusters().join("dev");
    let mut state: Value =
        serde_json::from_str(&fs::read_to_string(dir.join("cluster.json")).unwrap()).unwrap();
    state["nodes"][0]["wanted"] = wanted.into();
    fs::write(dir.join("new"), state.to_string()).unwrap();
    fs::rename(dir.join("new"), dir.join("cluster.json")).unwrap();
}

/// A user backs up the cluster with `cp -a`, starts the copy and removes it.
#[test]
fn copied_cluster_is_independent_of_the_original() {
    let sandbox = Sandbox::new();
    // Node 4 is an observer, so the voters must learn its new address.
    sandbox.cluster("up -d -n 4 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-r", "3"]).assert_success();
    sandbox.cluster("down").assert_success();
    let dirs = ["dev", "backup"].map(|name| sandbox.clusters().join(name));
    assert!(Command::new("cp").arg("-a").args(dirs).status().unwrap().success());
    sandbox.cluster_with_timeout("up -d").assert_success();
    let copy = sandbox.cluster_with_timeout("up -d --name backup").assert_success();
    assert_eq!(sandbox.nodes().len(), 8);
    sandbox.klog(&["topic", "delete", "-q", "-y", "t", "-b", copy.stdout.trim()]).assert_success();
    sandbox.cluster("down backup").assert_success();
    sandbox.cluster("rm -y backup").assert_success();
    sandbox.cluster_with_timeout("restart").assert_success();
    assert_eq!(
        sandbox.klog(&["topic", "list", "-q", "--names", "--no-headers"]).assert_success().stdout,
        "t\n"
    );
    assert_eq!(sandbox.nodes().len(), 4);
}

/// The readiness probe uses a topic, which must not depend on the topic defaults.
#[test]
fn cluster_starts_with_any_topic_defaults() {
    let settings = [
        "log.cleanup.policy=compact",
        "log.message.timestamp.before.max.ms=86400000",
        "message.max.bytes=50",
        "delete.topic.enable=false",
    ];
    for setting in settings {
        let sandbox = Sandbox::new();
        sandbox.cluster(&format!("up -d -n 1 --port auto --set {setting}")).assert_success();
        assert_eq!(
            sandbox.klog(&["topic", "list", "-q", "--no-headers"]).assert_success().stdout,
            "",
            "{setting}"
        );
    }
}

#[test]
fn bench_works_when_topics_are_compacted_by_default() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto --set log.cleanup.policy=compact").assert_success();
    sandbox.run("bench produce -c 10").assert_success();
    sandbox.run("bench failover --name dev --rounds 1").assert_success();
}

#[test]
fn network_faults_persist_until_the_cluster_is_down() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    sandbox.cluster("isolate 2").assert_success();
    sandbox.cluster("stop 2").assert_success();
    let up = sandbox.cluster_with_timeout("up -d").assert_success();
    assert!(
        up.stderr.contains("node 2 started") && up.stderr.contains("klog cluster heal"),
        "{up:?}"
    );
    assert_eq!(sandbox.status()["nodes"][1]["cut_from"], serde_json::json!([1]));
    sandbox.cluster("down").assert_success();
    sandbox.cluster_with_timeout("up -d").assert_success();
    assert_eq!(sandbox.status()["nodes"][1]["cut_from"], serde_json::json!([]));
}

/// `klog cluster down` was interrupted, and the nodes that it signalled are about to exit.
#[test]
fn stopping_node_does_not_count_as_running() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    for words in ["up -d", "start 1"] {
        let before = sandbox.nodes();
        set_desired_state(&sandbox, "stopped");
        sandbox.cluster_with_timeout(words).assert_success();
        assert_ne!(sandbox.nodes(), before, "{words}");
        assert_eq!(sandbox.state_of(1), "running");
    }
}

/// In `( flock 9; klog cluster up -d ) 9>lock`, the lock must be released when the script ends.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn nodes_inherit_no_file_descriptors() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("lock");
    let with_file = |words: &[&str]| {
        let klog = sandbox.command(words);
        let mut shell = Command::new("sh");
        shell
            .args(["-c", "exec 9>\"$0\" && exec \"$@\""])
            .arg(&file)
            .arg(klog.get_program())
            .args(klog.get_args());
        for (name, value) in klog.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        assert!(shell.stdin(Stdio::null()).status().unwrap().success());
    };
    with_file(&["cluster", "up", "-d", "-n", "1", "--port", "auto"]);
    let is_it = |path: &Path| {
        fs::read_link(path).is_ok_and(|leads_to| leads_to == file.canonicalize().unwrap())
    };
    assert!(
        !fs::read_dir(format!("/proc/{}/fd", sandbox.nodes()[0]))
            .unwrap()
            .any(|entry| is_it(&entry.unwrap().path()))
    );
    // The command of `cluster run` does inherit them.
    with_file(&["cluster", "run", "-n", "1", "--", "sh", "-c", "echo kept >&9"]);
    assert_eq!(fs::read_to_string(&file).unwrap(), "kept\n");
}

#[test]
fn rolling_restart_can_be_interrupted_while_waiting_for_replicas() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-r", "2"]).assert_success();
    sandbox.cluster("isolate 2 --clients").assert_success();
    until("node 2 leaves the ISR", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] != 0).then_some(())
    });
    let mut restart = sandbox.command(&["cluster", "restart", "1", "--rolling"]);
    let mut restart = restart.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut message = BufReader::new(restart.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(
        message.any(|line| line.contains("klog cluster heal")),
        "node 1 is back, and node 2 does not come"
    );
    kill(Pid::from_raw(restart.id().cast_signed()), Signal::SIGINT).unwrap();
    assert_eq!(until("it ends", TEST_TIMEOUT, || restart.try_wait().unwrap()).code(), Some(130));
    assert_eq!(sandbox.nodes().len(), 2);
}

/// Closing a terminal sends SIGHUP twice. That must not count as a second Ctrl-C, which would kill
/// the nodes.
#[test]
fn terminal_hangup_shuts_the_cluster_down_gracefully() {
    if !shutdown_signals().contains(&Signal::SIGHUP) {
        return;
    }
    let sandbox = Sandbox::new();
    let up = Foreground::start(&sandbox, &[]);
    up.wait_for_stderr("press Ctrl-C to stop the cluster");
    let lock = fs::File::open(sandbox.clusters().join("dev/lock")).unwrap();
    lock.lock().unwrap();
    up.signal(Signal::SIGHUP);
    up.wait_for_stderr("Ctrl-C again");
    up.signal(Signal::SIGHUP);
    drop(lock);
    assert_eq!(up.end().0, Some(0));
    assert_eq!(sandbox.nodes(), []);
}

#[test]
fn external_data_dir_is_found_without_the_state_file() {
    let sandbox = Sandbox::new();
    let data = sandbox.path("data");
    let file = sandbox.clusters().join("dev/cluster.json");
    sandbox.cluster(&format!("up -d -n 1 --port auto --data {}", data.display())).assert_success();
    sandbox.klog(&["topic", "create", "-q", "t"]).assert_success();
    sandbox.cluster("down").assert_success();
    for again in ["up -d --port auto", "up -d"] {
        fs::remove_file(&file).unwrap();
        // An intervening command must not lose more state.
        sandbox.cluster("down").assert_success();
        sandbox.cluster_with_timeout(again).assert_success();
        assert_eq!(sandbox.nodes().len(), 1);
        assert_eq!(
            sandbox
                .klog(&["topic", "list", "-q", "--no-headers"])
                .assert_success()
                .stdout
                .split('\t')
                .next(),
            Some("t")
        );
        sandbox.cluster("down").assert_success();
    }
    fs::remove_file(&file).unwrap();
    sandbox.cluster("rm -y").assert_success();
    assert!(!data.exists() && is_empty(&sandbox.clusters()));
}

/// State that is rebuilt only from running nodes would omit the stopped one.
#[test]
fn stopped_node_is_found_without_the_state_file() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.cluster("stop 3").assert_success();
    fs::remove_file(sandbox.clusters().join("dev/cluster.json")).unwrap();
    let up = sandbox.cluster_with_timeout("up -d").assert_success();
    assert!(up.stderr.contains("node 3 started"), "{up:?}");
    until("there are three voters", TEST_TIMEOUT, || {
        (roles(&sandbox) == ["controller", "voter", "voter"]).then_some(())
    });
}

/// Recovery after a power failure can be slow, and the launcher must be able to tell it from a
/// hang.
#[test]
fn node_writes_a_marker_file_while_loading_logs() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t"]).assert_success();
    sandbox.cluster("down").assert_success();
    let data = sandbox.clusters().join("dev/node-1");
    // A FIFO blocks log loading until the test opens its other end.
    let slow = data.join("t-0/leader-epoch-checkpoint");
    let marker = data.join("klog-opening");
    fs::remove_file(&slow).unwrap_or_default();
    assert!(Command::new("mkfifo").arg(&slow).status().unwrap().success());
    let mut up = sandbox
        .command(&["cluster", "up", "-d"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let marker_text =
        || fs::read_to_string(&marker).ok().filter(|marker_text| !marker_text.is_empty());
    assert_eq!(until("it reads", TEST_TIMEOUT, marker_text), sandbox.nodes()[0].to_string());
    let writer = fs::OpenOptions::new().write(true).open(&slow).unwrap();
    fs::remove_file(&slow).unwrap();
    drop(writer);
    assert!(up.wait().unwrap().success());
    assert!(!marker.exists());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn foreground_cluster_stops_even_if_stdout_is_full() {
    let sandbox = Sandbox::new();
    let mut up = sandbox.command(&["cluster", "up", "-n", "1", "--port", "auto"]);
    let mut up =
        up.stdout(fs::File::create("/dev/full").unwrap()).stderr(Stdio::piped()).spawn().unwrap();
    let mut message = BufReader::new(up.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(message.any(|line| line.contains("press Ctrl-C to stop the cluster")));
    kill(Pid::from_raw(up.id().cast_signed()), Signal::SIGTERM).unwrap();
    up.wait().unwrap();
    assert_eq!(sandbox.nodes(), []);
}

#[test]
fn resumed_node_learns_that_the_network_was_healed() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-r", "2"]).assert_success();
    sandbox.cluster("isolate 2").assert_success();
    sandbox.cluster("pause 2 --hang").assert_success();
    sandbox.cluster("heal").assert_success();
    sandbox.cluster("resume 2").assert_success();
    until("node 2 is back in sync", TEST_TIMEOUT, || {
        let nodes = sandbox.status()["nodes"].clone();
        (nodes[1]["in_sync"] == nodes[1]["replicas"] && nodes[1]["in_sync"] == 1).then_some(())
    });
}

#[test]
fn startup_failure_is_reported_even_without_a_quorum() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.cluster("down").assert_success();
    corrupt_node_id(&sandbox, 2);
    sandbox
        .cluster_with_timeout("start 2")
        .assert_failure(1, &["node 2 died during startup", "last log lines", "73"]);
    // A node that starts correctly waits for a quorum, and cannot respond yet.
    sandbox.cluster_with_timeout("start 1").assert_success();
    let states =
        |status: Value| [0, 1].map(|at| status["nodes"][at]["state"].as_str().unwrap().to_owned());
    let status = sandbox.cluster("status --json").assert_success().stdout;
    assert_eq!(states(serde_json::from_str(&status).unwrap()), ["running", "stopped"]);
}

/// During a restart, all nodes are briefly stopped. The test prolongs that state by holding the
/// cluster's lock, as a restart does.
#[test]
fn restart_does_not_end_a_foreground_cluster() {
    let sandbox = Sandbox::new();
    let up = Foreground::start(&sandbox, &[]);
    up.wait_for_stderr("press Ctrl-C to stop the cluster");
    let node = sandbox.nodes()[0];
    let lock = fs::File::open(sandbox.clusters().join("dev/lock")).unwrap();
    lock.lock().unwrap();
    set_desired_state(&sandbox, "stopped");
    kill(node, Signal::SIGTERM).unwrap();
    up.wait_for_stderr("node 1 is stopped");
    set_desired_state(&sandbox, "killed");
    drop(lock);
    sandbox.cluster("start 1").assert_success();
    up.wait_for_stderr("node 1 was started");
    up.signal(Signal::SIGINT);
    assert_eq!(up.end().0, Some(0));
    assert_eq!(sandbox.nodes(), []);
}

#[test]
fn rolling_restart_begins_with_nodes_that_are_down() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-r", "3"]).assert_success();
    sandbox.cluster("kill 2").assert_success();
    sandbox
        .cluster_with_timeout("restart 1 --rolling")
        .assert_failure(1, &["node 2 is killed", "klog cluster start 2"]);
    sandbox.cluster_with_timeout("restart --rolling").assert_success();
    assert_eq!(sandbox.nodes().len(), 3);
}

#[test]
fn failed_restart_leaves_healthy_nodes_running() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    let before = sandbox.nodes();
    let port = sandbox.status()["nodes"][1]["address"]
        .as_str()
        .unwrap()
        .rsplit(':')
        .next()
        .unwrap()
        .to_owned();
    sandbox.cluster("stop 2").assert_success();
    let taken = TcpListener::bind(format!("127.0.0.1:{port}")).unwrap();
    sandbox
        .cluster_with_timeout("restart 1 2")
        .assert_failure(1, &[&port, "client listener of node 2"]);
    let after = sandbox.nodes();
    assert!(
        after.len() == 2 && after.iter().all(|node| before.contains(node)),
        "the others were left alone: {before:?} {after:?}"
    );
    drop(taken);
    sandbox.cluster("start 2").assert_success();

    corrupt_node_id(&sandbox, 2);
    sandbox
        .cluster_with_timeout("restart 1 2")
        .assert_failure(1, &["node 2 died during startup", "73"]);
    assert_eq!(
        (sandbox.state_of(1).as_str(), sandbox.state_of(2).as_str()),
        ("running", "stopped")
    );
}

/// This holds wherever the restart is interrupted.
#[test]
fn interrupted_restart_leaves_nodes_running() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    for _ in 0..3 {
        let before = sandbox.nodes();
        let mut restart = sandbox
            .command(&["cluster", "restart"])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        until("the node is stopped", TEST_TIMEOUT, || (sandbox.nodes() != before).then_some(()));
        kill(Pid::from_raw(restart.id().cast_signed()), Signal::SIGINT).unwrap();
        let code = until("the restart ends", TEST_TIMEOUT, || restart.try_wait().unwrap()).code();
        assert!(matches!(code, Some(0 | 130)), "{code:?}");
        assert_eq!(sandbox.state_of(1), "running");
    }
}

#[test]
fn up_raises_the_retention_of_an_existing_topic_but_never_lowers_it() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("cluster.yaml");
    for (declared, expected) in [(9_000_000, 9_000_000), (-1, -1), (7, -1)] {
        fs::write(&file, format!("topics: {{t: {{configs: {{retention.ms: {declared}}}}}}}"))
            .unwrap();
        sandbox.cluster(&format!("up -d -n 1 --port auto -f {}", file.display())).assert_success();
        let get = sandbox.klog(&["topic", "config", "get", "t", "retention.ms", "--no-headers"]);
        let stdout = get.assert_success().stdout;
        assert!(stdout.split_whitespace().any(|cell| cell == expected.to_string()), "{stdout}");
    }
}

#[test]
fn a_file_without_the_authorizer_does_not_remove_it() {
    let sandbox = Sandbox::new();
    let configs = "--set authorizer.class.name=StandardAuthorizer --set super.users=User:ANONYMOUS";
    sandbox.cluster(&format!("up -d -n 1 --port auto {configs}")).assert_success();
    let file = sandbox.path("cluster.yaml");
    fs::write(&file, "topics: {t: {}}").unwrap();
    sandbox.cluster(&format!("up -d -f {}", file.display())).assert_success();
    sandbox.klog(&["acl", "list"]).assert_success();
}

#[test]
fn node_without_an_authorizer_does_not_join_nodes_that_have_one() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("cluster.yaml");
    let secured = "{authorizer.class.name: StandardAuthorizer, super.users: 'User:ANONYMOUS'}";
    let up = |third: &str| {
        let nodes = format!(
            "nodes: [{{id: 1, settings: {secured}}}, {{id: 2, settings: {secured}}}, \
             {{id: 3, settings: {third}}}]"
        );
        fs::write(&file, nodes).unwrap();
        sandbox.cluster(&format!("up -d --port auto -f {}", file.display()))
    };
    up("{}").assert_failure(1, &["enforces ACLs, but this node would allow every request"]);
    up("{authorizer.class.name: ''}").assert_success();
}

#[test]
fn restored_snapshot_keeps_records_that_have_expired_meanwhile() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let file = sandbox.path("old.json");
    fs::write(&file, r#"{"at":"2020-01-01"}"#).unwrap();
    let file = file.to_str().unwrap();
    sandbox.klog(&["topic", "create", "old", "empty"]).assert_success();
    let import = ["--input", "json", "--timestamp-field", "at", "--allow-expired", "-l", file];
    sandbox.klog(&[&["produce", "old"][..], &import].concat()).assert_success();
    sandbox.cluster("snapshot save s").assert_success();
    let stderr = sandbox.cluster("snapshot restore s -y").assert_success().stderr;
    assert!(stderr.contains("set retention.ms=-1 on 'old' to keep"), "{stderr}");
}

#[test]
fn up_on_a_running_cluster_applies_changes_or_explains_why_not() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let file = sandbox.path("cluster.yaml");
    fs::write(&file, "topics: {orders: {partitions: 2}}\nsettings: {num.partitions: 5}\n").unwrap();
    let up = sandbox.cluster_with_timeout(&format!("up -d -f {}", file.display())).assert_success();
    assert!(
        up.stderr.contains("already running") && up.stderr.contains("restarted node 1"),
        "{up:?}"
    );
    assert!(
        sandbox
            .klog(&["topic", "list", "-q", "--no-headers"])
            .assert_success()
            .stdout
            .starts_with("orders\t2")
    );
    assert!(!sandbox.cluster("up -d").assert_success().stderr.contains("restarted"));
    sandbox.klog(&["topic", "create", "-q", "t"]).assert_success();
    assert!(
        sandbox
            .klog(&["topic", "list", "-q", "--no-headers", "t"])
            .assert_success()
            .stdout
            .starts_with("t\t5")
    );

    let port: u16 =
        sandbox.status()["brokers"].as_str().unwrap().rsplit(':').next().unwrap().parse().unwrap();
    sandbox.cluster(&format!("up -d --port {port}")).assert_success();
    sandbox
        .cluster(&format!("up -d --port {}", port + 1))
        .assert_failure(1, &["node 1", &port.to_string(), "run 'klog cluster down', then"]);
    fs::write(&file, format!("nodes: [{{id: 1, port: {}}}]\n", port + 1)).unwrap();
    sandbox
        .cluster(&format!("up -d -f {}", file.display()))
        .assert_failure(1, &["node 1", &port.to_string(), "run 'klog cluster down', then"]);
}

#[test]
fn topics_that_conflict_with_the_cluster_file_are_reported() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("cluster.yaml");
    let up = |topics: &str| {
        fs::write(&file, format!("topics: {topics}\n")).unwrap();
        sandbox.cluster(&format!("up -d -n 1 --port auto -f {}", file.display()))
    };
    assert!(
        !up("{orders: {partitions: 2, configs: {retention.ms: 5000}}}")
            .assert_success()
            .stderr
            .contains("orders")
    );
    let message =
        up("{orders: {partitions: 3, configs: {retention.ms: 6000}}}").assert_success().stderr;
    assert!(
        ["from 2 to 3", "from 5000 to 6000", "klog apply"]
            .iter()
            .all(|words| message.contains(words)),
        "{message}"
    );

    // The export of other, larger clusters.
    let tiered = "{replicas: 3, configs: {remote.storage.enable: true, segment.ms: 7000}}";
    let old =
        "{replicas: 2, configs: {message.format.version: '2.8', confluent.tier.enable: true}}";
    let message = up(&format!("{{a: {tiered}, b: {tiered}, c: {old}}}")).assert_success().stderr;
    for line in [
        "remote.storage.enable is dropped from 2 topics",
        "message.format.version is dropped from 1 topic",
        "confluent.tier.enable is dropped from 1 topic",
        "the replication factor of 3 topics is lowered to 1",
    ] {
        assert_eq!(message.matches(line).count(), 1, "{message}");
    }
    assert!(!message.contains("was not changed"), "{message}");
    sandbox.cluster("reset -y").assert_success();
    assert!(sandbox.run("topic config get a").assert_success().stdout.contains("7000"));
    for mistake in ["retension.ms", "log.retention.ms"] {
        let refused = up(&format!("{{d: {{configs: {{{mistake}: 1}}}}}}"));
        assert!(
            refused.code != 0 && refused.stderr.contains("Unknown topic config"),
            "{refused:?}"
        );
    }
}

/// Without a quorum, no other node can take over as coordinator.
#[test]
fn group_list_reports_unavailable_coordinators() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t"]).assert_success();
    sandbox.klog(&["group", "reset", "g", "--to", "0", "-t", "t", "-y"]).assert_success();
    let listed: Value =
        serde_json::from_str(&sandbox.klog(&["group", "list", "--json"]).assert_success().stdout)
            .unwrap();
    let gone: Vec<String> = (1..=3)
        .filter(|id| listed["groups"][0]["coordinator"] != *id)
        .map(|id| id.to_string())
        .collect();
    sandbox.cluster(&format!("kill {}", gone.join(" "))).assert_success();
    let listed = sandbox
        .klog(&["group", "list", "--names", "--no-headers"])
        .assert_failure(1, &["cannot list the groups coordinated by broker"]);
    assert_eq!(listed.stdout, "g\n");
}

#[test]
fn removed_topics_and_configs_stay_removed() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("cluster.yaml");
    let up = format!("up -d -n 1 --port auto -f {}", file.display());
    fs::write(&file, "topics: {orders: {}, audit: {}}\nsettings: {num.partitions: 5}\n").unwrap();
    sandbox.cluster(&up).assert_success();
    sandbox.klog(&["topic", "delete", "-q", "audit", "-y"]).assert_success();
    let topics = || {
        sandbox.klog(&["topic", "list", "-q", "--names", "--no-headers"]).assert_success().stdout
    };
    for words in ["kill 1", "start 1", "down", "up -d"] {
        sandbox.cluster(words).assert_success();
    }
    assert_eq!(topics(), "orders\n");

    // The file replaces all configs, and a `--set` flag applies on top of it.
    let partitions = |topic: &str| {
        sandbox.klog(&["topic", "create", "-q", topic]).assert_success();
        sandbox
            .klog(&["topic", "list", "-q", "--no-headers", topic])
            .assert_success()
            .stdout
            .split('\t')
            .nth(1)
            .unwrap()
            .to_owned()
    };
    assert_eq!(partitions("five"), "5");
    sandbox.cluster("down").assert_success();
    fs::write(&file, "topics: {audit: {}}\n").unwrap();
    sandbox.cluster(&format!("{up} --set num.partitions=2")).assert_success();
    assert_eq!(partitions("two"), "2");
    assert!(topics().starts_with("audit\n"), "a topic that is listed again is recreated");
    sandbox.cluster("down").assert_success();
    // An invalid config blocks startup only until it is unset.
    sandbox
        .cluster("up -d --set ssl.keystore.location=/no.pem")
        .assert_failure(1, &["klog cluster up -d --unset KEY"]);
    sandbox.cluster("up -d --unset num.partitions").assert_success();
    assert_eq!(partitions("one"), "1");
    // A running node is restarted with the new config, which is then already saved.
    sandbox
        .cluster("up -d --set ssl.keystore.location=/no.pem")
        .assert_failure(1, &["--unset KEY"]);
    sandbox.cluster("up -d").assert_failure(1, &["--unset KEY"]);
    sandbox.cluster("up -d --unset ssl.keystore.location").assert_success();
    // A cluster that never started saves no configs.
    let never = sandbox
        .cluster("up -d -n 1 --port auto --name never --set ssl.keystore.location=/no.pem")
        .assert_failure(1, &["died"]);
    assert!(!never.stderr.contains("--unset"), "{never:?}");

    // Flags override the file.
    sandbox.cluster("up -d --unset no.such.key").assert_failure(2, &["no.such.key"]);
    sandbox.cluster("down").assert_success();
    fs::write(&file, "settings: {num.partitions: 5}\n").unwrap();
    sandbox.cluster(&format!("{up} --unset num.partitions")).assert_success();
    assert_eq!(partitions("by-default"), "1");
}

#[test]
fn status_reports_offline_partitions() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "2,2,1"]).assert_success();
    assert_eq!(sandbox.status()["offline"], 0);
    sandbox.cluster("kill 2").assert_success();
    until("the partitions are offline", TEST_TIMEOUT, || {
        (sandbox.status()["offline"] == 2).then_some(())
    });
    let status = sandbox.cluster("status").assert_success();
    assert!(
        status.stderr.contains("3 partitions") && status.stderr.contains(", 2 offline"),
        "{status:?}"
    );
}

#[test]
fn every_start_command_reports_partitions_without_a_complete_replica() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "1:2"]).assert_success();
    sandbox.cluster("stop 2").assert_success();
    fs::write(sandbox.path("lines"), "a\n").unwrap();
    sandbox.klog(&["produce", "t", "-l", sandbox.path("lines").to_str().unwrap()]).assert_success();
    sandbox.cluster("down").assert_success();
    fs::remove_dir_all(sandbox.clusters().join("dev/node-1/t-0")).unwrap();
    for subcommands in
        [&["start 1 2 3"][..], &["restart"], &["stop 2", "start 2"], &["down", "up -d"]]
    {
        let message = subcommands
            .iter()
            .map(|subcommand| sandbox.cluster(subcommand).assert_success().stderr)
            .collect::<String>();
        assert!(
            message.contains("no replica is known to have all records of 1 partition"),
            "{subcommands:?}: {message}"
        );
    }
}

#[test]
fn records_on_an_unreachable_node_are_not_reported_lost() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 4 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "--assign", "4"]).assert_success();
    sandbox.cluster("delay 4 20000").assert_success();
    let status =
        || serde_json::from_str::<Value>(&sandbox.cluster("status --json").stdout).unwrap();
    until("the failure is detected", TEST_TIMEOUT, || (status()["offline"] == 1).then_some(()));
    let restarted = sandbox.cluster("restart 2").assert_success();
    assert!(!restarted.stderr.contains("--unclean"), "{restarted:?}");
}

#[test]
fn quorum_and_info_fail_promptly_without_a_controller() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-r", "3"]).assert_success();
    sandbox.cluster("kill 2 3").assert_success();
    until("node 1 is not the controller", TEST_TIMEOUT, || {
        sandbox.status()["nodes"][0]["role"].is_null().then_some(())
    });
    for words in ["quorum", "info"] {
        sandbox
            .cluster_with_timeout(words)
            .assert_failure(1, &["no controller", "a majority of the voters"]);
    }
    // Node 1 still serves stale metadata.
    let status = sandbox.status();
    for dead in [1, 2] {
        assert_eq!(
            (&status["nodes"][dead]["in_sync"], &status["nodes"][dead]["leader_of"]),
            (&0.into(), &0.into()),
            "{status}"
        );
    }
    assert_eq!(status["under_replicated"], 1, "{status}");
    assert!(sandbox.cluster("status").assert_success().stderr.contains("there is no controller"));
}

#[test]
fn run_puts_only_klog_on_the_path_and_rejects_a_nested_up() {
    let sandbox = Sandbox::new();
    let script = "ls ${PATH%%:*}; klog cluster up -d --port auto";
    let run = sandbox
        .klog(&["cluster", "run", "-n", "1", "--", "sh", "-c", script])
        .assert_failure(2, &["inside 'klog cluster run'"]);
    assert_eq!(run.stdout, "klog\n");
}

/// The run keeps monitoring the nodes, because it is not terminating the command itself.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ctrl_c_reaches_only_the_command() {
    // The shell waits for a subshell, because a trap that fires just before its own `read` would
    // not interrupt that.
    let script = r#"node=$(klog cluster status --no-headers | cut -f 2); trap 'kill -9 $node; read line; exit 7' INT; (echo waiting; read line); :"#;
    let mut command = std::process::Command::new("setsid");
    command.args([
        "--ctty",
        env!("CARGO_BIN_EXE_klog"),
        "cluster",
        "run",
        "-n",
        "1",
        "--",
        "sh",
        "-c",
        script,
    ]);
    let mut terminal = crate::support::terminal::Terminal::start(command);
    terminal.wait_for_text("waiting");
    terminal.press("\x03");
    terminal.wait_for_text("node 1 died while the command was running");
    terminal.press("\n");
    assert_eq!(terminal.wait(), Some(7));
}

#[test]
fn leadership_is_rebalanced_after_restarts() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.klog(&["topic", "create", "-q", "t", "-p", "12", "-r", "3"]).assert_success();
    for subcommands in [
        &["stop 1", "stop 2", "down", "up -d"][..],
        &["restart --rolling"],
        &["stop 1", "stop 2", "stop 3", "start 1 2 3"],
    ] {
        subcommands
            .iter()
            .for_each(|subcommand| drop(sandbox.cluster(subcommand).assert_success()));
        until("each node leads four partitions", TEST_TIMEOUT / 4, || {
            sandbox.status()["nodes"]
                .as_array()
                .unwrap()
                .iter()
                .all(|node| node["leader_of"] == 4)
                .then_some(())
        });
    }
}

/// Adding a third node makes node 2 a voter. It stays one if the addition is rolled back.
#[test]
fn state_file_lists_the_voters_after_an_interrupted_add() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    let voters_count = || {
        serde_json::from_str::<Value>(&sandbox.cluster("quorum --json").stdout).unwrap()["voters"]
            .as_array()
            .unwrap()
            .len()
    };
    let adding = sandbox
        .command(&["cluster", "add"])
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let signal = |signal| kill(Pid::from_raw(adding.id().cast_signed()), signal).unwrap();
    until("it is started", TEST_TIMEOUT, || (sandbox.nodes().len() == 3).then_some(()));
    signal(Signal::SIGSTOP);
    until("all nodes are voters", TEST_TIMEOUT, || (voters_count() == 3).then_some(()));
    [Signal::SIGINT, Signal::SIGCONT].into_iter().for_each(signal);
    // On a busy machine, the command may have finished before SIGSTOP.
    let message = String::from_utf8(adding.wait_with_output().unwrap().stderr).unwrap();
    assert_eq!(saved_voter_count(&sandbox), voters_count(), "{message}");
    assert_eq!(message.contains("both nodes are now voters"), voters_count() == 2, "{message}");
}

/// A signal may interrupt the topic check, but the node stays added.
#[test]
fn add_prints_the_new_node_before_checking_topics() {
    let sandbox = Sandbox::new();
    // With the default, the controller gives the internal topics a third replica by itself.
    sandbox
        .cluster(&format!(
            "up -d -n 2 --port auto --set {} --set offsets.topic.replication.factor=2",
            crate::support::LONG_SESSION
        ))
        .assert_success();
    sandbox.produce("t --create", "x");
    sandbox.run("consume t -g g -e").assert_success();
    let message = fs::File::create(sandbox.path("said")).unwrap();
    let ended = sandbox
        .command(&["cluster", "add"])
        .stdout(message.try_clone().unwrap())
        .stderr(message)
        .status()
        .unwrap();
    let message = fs::read_to_string(sandbox.path("said")).unwrap();
    assert!(ended.success(), "{message}");
    assert!(
        message
            .split_once("3\t127.0.0.1:")
            .is_some_and(|(_, later)| later.contains("has too few replicas")),
        "{message}"
    );
}

fn saved_voter_count(sandbox: &Sandbox) -> usize {
    let state: Value =
        serde_json::from_slice(&fs::read(sandbox.clusters().join("dev/cluster.json")).unwrap())
            .unwrap();
    state["nodes"].as_array().unwrap().iter().filter(|node| node["voter"] == true).count()
}

/// Node 2 is down when node 3 is added, so both become voters when it returns. Promoting a
/// just-isolated node would lose the quorum.
#[test]
fn state_file_lists_the_voters_after_a_node_returns() {
    for (away, back) in [("stop 2", "start 2"), ("isolate 2", "heal")] {
        let sandbox = Sandbox::new();
        sandbox
            .cluster("up -d -n 2 --port auto --set broker.session.timeout.ms=5000")
            .assert_success();
        sandbox.cluster(away).assert_success();
        sandbox.cluster("add").assert_success();
        assert_eq!(saved_voter_count(&sandbox), 1, "{away}");
        sandbox.cluster(back).assert_success();
        assert_eq!(saved_voter_count(&sandbox), 3, "{away}");
    }
}

#[test]
fn node_paused_twice_accepts_clients_after_resume() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    let address = sandbox.status()["nodes"][1]["address"].as_str().unwrap().to_owned();
    ["pause 2", "pause 2", "resume 2"]
        .into_iter()
        .for_each(|subcommand| drop(sandbox.cluster(subcommand).assert_success()));
    until("the node responds", TEST_TIMEOUT / 2, || {
        let mut client = RawConnection::connect(&address).ok()?;
        // A connection that is shut down on accept may still serve its first request.
        (0..3).try_for_each(|_| {
            client
                .send(0, &ApiVersionsRequest::default())
                .and_then(|_| client.read_frame())
                .ok()?
                .map(drop)
        })
    });
}

#[test]
fn hints_refer_to_the_selected_cluster() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster("start --name stage 1")
        .assert_failure(1, &["run: klog cluster up --name stage\n"]);
    sandbox
        .run("topic replicas -b 127.0.0.1:1 -r 2")
        .assert_failure(2, &["klog topic replicas -b 127.0.0.1:1 TOPIC"]);
    assert!(
        !sandbox
            .cluster("up -d stage -n 1 --port auto --set log.retention.hours=-1")
            .assert_success()
            .stderr
            .contains("state file")
    );
    sandbox.cluster("down").assert_success();
    let file = sandbox.clusters().join("stage/cluster.json");
    fs::write(&file, "").unwrap();
    sandbox.cluster("up -d stage").assert_failure(1, &["need their configs again"]);
    fs::remove_file(&file).unwrap();
    assert!(
        sandbox
            .cluster("up -d stage --port auto")
            .assert_success()
            .stderr
            .contains("need their configs again")
    );
}

#[test]
fn dry_runs_warn_and_fail_like_real_runs() {
    let sandbox = Sandbox::with_nodes(1);
    let message = |words: &str| sandbox.run(&format!("{words} --dry-run")).assert_success().stderr;
    assert!(message("cluster elect --unclean").contains("may lose acknowledged records"));
    sandbox.produce("t", "a\n");
    sandbox.run("consume t -e -g g").assert_success();
    assert!(message("topic delete __consumer_offsets").contains("holds the committed offsets"));
    // The cluster has no authorizer.
    sandbox.run("acl add read --user x --topic t --dry-run").assert_failure(1, &[]);
}

#[test]
fn add_suggests_resuming_paused_voters() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.cluster("pause 2 3 --hang").assert_success();
    sandbox.cluster("add").assert_failure(1, &["klog cluster resume 2 3"]);
}

#[test]
fn client_quota_does_not_block_node_startup() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("quota set controller_mutation_rate=0.01 --user-defaults").assert_success();
    // The topic is created, and the client is throttled for a long time.
    sandbox.run("topic create big -p 9 -X default.api.timeout.ms=1000");
    sandbox.cluster("kill 3").assert_success();
    sandbox.cluster_with_timeout("start 3").assert_success();
}

#[test]
fn acls_do_not_block_startup_or_hide_replicas_from_decommission() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster(
            "up -d --port auto --set authorizer.class.name=StandardAuthorizer --set \
             allow.everyone.if.no.acl.found=true",
        )
        .assert_success();
    sandbox.run("topic create secret --assign 3").assert_success();
    sandbox.klog(&["acl", "add", "read", "--user", "alice", "-t", "*"]).assert_success();
    sandbox.cluster("kill 2").assert_success();
    sandbox.cluster_with_timeout("start 2").assert_success();
    sandbox
        .cluster_with_timeout("decommission 3 -y")
        .assert_failure(1, &["node 3 has replicas of topics that ACLs hide"]);
}

/// A rolling restart relies on the same figures.
#[test]
fn acls_hide_nothing_from_cluster_status() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster(
            "up -d --port auto --set authorizer.class.name=StandardAuthorizer --set \
             allow.everyone.if.no.acl.found=true",
        )
        .assert_success();
    sandbox.run("topic create secret --assign 3").assert_success();
    sandbox.run("acl add all --user alice -t secret --cluster").assert_success();
    until("it is hidden", TEST_TIMEOUT, || {
        (!sandbox.run("topic list").assert_success().stdout.contains("secret")).then_some(())
    });
    assert!(sandbox.cluster("status").assert_success().stdout.contains("controller"));
    assert!(
        sandbox
            .cluster("stop 3")
            .assert_success()
            .stderr
            .contains("partitions of 'secret' have no replica on a running node")
    );
    assert_eq!(sandbox.status()["under_replicated"], 1);
}

#[test]
fn cluster_file_topics_are_created_through_a_reachable_node() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.cluster("isolate 1").assert_success();
    fs::write(sandbox.path("cluster.yaml"), "topics: {new: {replicas: 1}}\n").unwrap();
    sandbox
        .cluster(&format!("up -d -f {}", sandbox.path("cluster.yaml").display()))
        .assert_success();
}

#[test]
fn truncated_compacted_replica_has_every_key_of_its_new_leader() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 4 --port auto --set log.cleaner.backoff.ms=10").assert_success();
    let settings = "-c cleanup.policy=compact -c segment.ms=1000 -c min.cleanable.dirty.ratio=0";
    sandbox.run(&format!("topic create t --assign 4:2 {settings}")).assert_success();
    let read = || sandbox.run("consume t -e -K=").assert_success().stdout;
    sandbox.produce("t -K= --timestamp 1", "a=1\nb=1\n");
    sandbox.cluster("stop 2").assert_success();
    sandbox.produce("t -K= --timestamp 1", "a=2\n");
    // This record rolls the segment.
    sandbox.produce("t -K= --timestamp 5000", "z=1\n");
    until("it is compacted", TEST_TIMEOUT, || (read() == "b=1\na=2\nz=1\n").then_some(()));
    sandbox.cluster("stop 4").assert_success();
    sandbox.cluster_with_timeout("start 2").assert_success();
    sandbox.cluster("elect --unclean -y").assert_success();
    sandbox.produce("t -K= --timestamp 1", "y=1\n");
    sandbox.cluster_with_timeout("start 4").assert_success();
    until("it is in sync", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    sandbox.cluster("stop 2").assert_success();
    assert_eq!(read(), "a=1\nb=1\ny=1\n");
}
