//! `klog cluster up` and the commands that act on a persistent local cluster, with emphasis on
//! error messages and cleanup.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use assert_cmd::assert::OutputAssertExt;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getsid};
use serde_json::Value;

use crate::support::files::is_empty;
use crate::support::foreground::Foreground;
use crate::support::sandbox::{CommandOutput, Sandbox, roles};
use crate::support::{TEST_TIMEOUT, shutdown_signals, until};

#[test]
fn sasl_configs_are_referred_to_the_flag() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster("up -d -n 1 --port auto --set sasl.enabled.mechanisms=PLAIN")
        .assert_failure(1, &["local clusters have no --first-user: use --sasl"]);
}

#[test]
fn several_nodes_are_named_in_the_plural() {
    let sandbox = Sandbox::new();
    for (line, expected) in [
        ("up -d -n 2 --port auto", "nodes 1,2 started"),
        ("up -d", "(nodes 1,2)"),
        ("down", ": nodes "),
    ] {
        let output = sandbox.cluster(line).assert_success();
        assert!(output.stderr.contains(expected), "{output:?}");
    }
}

#[test]
fn second_up_reports_that_the_cluster_is_running() {
    let sandbox = Sandbox::new();
    let first = sandbox.cluster("up -d -n 1 --port auto").assert_success();
    assert!(first.stderr.contains("started"), "{first:?}");
    let nodes = sandbox.nodes();
    assert_eq!(nodes.len(), 1);
    assert_eq!(
        getsid(Some(nodes[0])),
        Ok(nodes[0]),
        "the node has its own session, so a terminal hangup does not reach it"
    );

    let again = sandbox.cluster("up -d").assert_success();
    assert!(again.stderr.contains("already running"), "{again:?}");
    assert_eq!(again.stdout, first.stdout, "the same brokers");
    assert_eq!(sandbox.nodes(), nodes, "the same processes");
    sandbox.cluster("up -d -n 2").assert_failure(1, &["'dev' already exists", "node 1"]);

    // Client commands find the only cluster without naming it.
    let list = sandbox.klog(&["topic", "list", "--no-headers"]).assert_success();
    assert!(!list.stderr.contains("local cluster"), "{list:?}");
    assert_eq!(list.stdout, "", "the probe's topic is gone");
    assert_eq!(sandbox.klog(&["topic", "list", "-q"]).assert_success().stderr, "");
}

#[test]
fn status_has_stable_json_and_table_output() {
    let sandbox = Sandbox::new();
    let up = sandbox.cluster("up -d -n 1 --port auto --json").assert_success().json();
    assert_eq!(up["started"], serde_json::json!([1]));
    sandbox.klog(&["topic", "create", "t", "-p", "3"]).assert_success();
    let status = sandbox.status();
    assert_eq!(status["name"], "dev");
    assert_eq!(status["brokers"], up["brokers"]);
    assert_eq!(
        (&status["partitions"], &status["under_replicated"]),
        (&Value::from(3), &Value::from(0))
    );
    let node = &status["nodes"][0];
    for (field, value) in [
        ("id", Value::from(1)),
        ("state", "running".into()),
        ("role", "controller".into()),
        ("leader_of", 3.into()),
    ] {
        assert_eq!(node[field], value, "{field}");
    }
    assert_eq!(node["pid"], sandbox.nodes()[0].as_raw());
    assert_eq!(node["address"], status["brokers"], "one node");
    assert!(node["data"].as_str().unwrap().ends_with("klog/clusters/dev/node-1"));
    assert!(node["memory"].as_u64().unwrap() > 0 && node["disk"].as_u64().unwrap() > 0);
    let table = sandbox.cluster("status").assert_success().stdout;
    assert!(
        table.starts_with("NODE\tPID\tADDRESS\tSTATE\tROLE\tLEADER OF\tIN SYNC\t")
            && table.contains("\trunning\tcontroller\t3\t3/3\t")
    );
}

#[test]
fn port_in_use_names_its_owner_and_leaves_nothing_behind() {
    let sandbox = Sandbox::new();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let words = format!("up -d -n 1 --port {port}");
    let me = format!("process {}", std::process::id());
    sandbox
        .cluster(&words)
        .assert_failure(1, &[&port, "client listener of node 1", &me, "--port auto"]);
    assert_eq!(sandbox.nodes(), []);
    assert!(is_empty(&sandbox.clusters()));
    drop(taken);
    sandbox.cluster(&words).assert_success();
}

#[test]
fn startup_failure_shows_the_node_log_and_leaves_nothing_behind() {
    let sandbox = Sandbox::new();
    let data = sandbox.foreign_data("data", 1);
    let before = fs::read(data.join("meta.properties")).unwrap();
    let words = [
        "cluster",
        "up",
        "-d",
        "-n",
        "1",
        "--port",
        "auto",
        "--data",
        sandbox.dir.path().join("data").to_str().unwrap(),
    ]
    .map(str::to_owned);
    let output = sandbox.klog(&words.iter().map(String::as_str).collect::<Vec<_>>());
    output.assert_failure(1, &["node 1 died during startup (exit code 1)", "last log lines", "71"]);
    assert_eq!(sandbox.nodes(), []);
    assert!(is_empty(&sandbox.clusters()));
    assert_eq!(
        fs::read(data.join("meta.properties")).unwrap(),
        before,
        "the other node's data must be kept"
    );
}

#[test]
fn node_commands_change_the_node_state() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let address = sandbox.status()["brokers"].clone();
    for (words, state) in [
        ("pause 1", "paused"),
        ("resume 1", "running"),
        ("kill 1", "killed"),
        ("start 1", "running"),
        ("start 1", "running"),
        ("pause 1", "paused"),
        ("stop 1", "stopped"),
        ("stop 1", "stopped"),
        ("start 1", "running"),
        ("restart 1", "running"),
        ("restart --rolling", "running"),
    ] {
        sandbox.cluster(words).assert_success();
        assert_eq!(sandbox.state_of(1), state, "after {words}");
    }
    assert_eq!(sandbox.status()["brokers"], address, "a node comes back to its ports");
    assert_eq!(sandbox.nodes().len(), 1);

    sandbox.cluster("kill 1").assert_success();
    let dead =
        sandbox.cluster("pause 1").assert_failure(1, &["node 1 is killed", "klog cluster start 1"]);
    assert_eq!(dead.stdout, "");
    sandbox.cluster("kill 7 x").assert_failure(2, &["invalid node id 'x'"]);
    sandbox.cluster("kill 7").assert_failure(1, &["no node 7", "available nodes: 1"]);
    let both = sandbox.cluster("start 7 1").assert_failure(1, &["no node 7"]);
    assert!(both.stdout.contains("1\trunning"), "the good one is still done: {both:?}");
}

#[test]
fn dead_node_is_reported_and_restarted_by_up() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let node = sandbox.nodes()[0];
    kill(node, Signal::SIGKILL).unwrap();
    until("the node is gone", TEST_TIMEOUT, || sandbox.nodes().is_empty().then_some(()));
    let status = sandbox.cluster("status --json");
    assert_eq!(status.code, 1, "{status:?}");
    assert_eq!(status.json()["nodes"][0]["state"], "died");
    let up = sandbox.cluster("up -d").assert_success();
    assert!(up.stderr.contains("node 1 started"), "{up:?}");
    assert_eq!(sandbox.state_of(1), "running");
}

/// A dead node's pid may have been reused.
#[test]
fn unrelated_process_is_never_signalled() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let node = sandbox.nodes()[0];
    kill(node, Signal::SIGKILL).unwrap();
    let mut other = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let file = sandbox.clusters().join("dev/cluster.json");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(
        &file,
        text.replace(&format!("\"pid\": {node}"), &format!("\"pid\": {}", other.id())),
    )
    .unwrap();
    assert_eq!(sandbox.cluster("status --json").json()["nodes"][0]["state"], "died");
    sandbox.cluster("kill 1").assert_failure(1, &["node 1 has died"]);
    sandbox.cluster("down").assert_success();
    assert!(other.try_wait().unwrap().is_none());
    other.kill().unwrap();
    other.wait().unwrap();
}

#[test]
fn cluster_can_be_removed_only_when_down() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto --name shop").assert_success();
    let list = sandbox.cluster("list --json").assert_success().json();
    assert_eq!(
        (&list["clusters"][0]["name"], &list["clusters"][0]["state"]),
        (&Value::from("shop"), &Value::from("running"))
    );
    sandbox
        .cluster("rm -y shop")
        .assert_failure(1, &["'shop' is still running: node 1", "klog cluster down --name shop"]);
    sandbox
        .cluster("down dev")
        .assert_failure(1, &["local cluster 'dev' does not exist", "available clusters: shop"]);
    sandbox.cluster("down shop").assert_success();
    assert_eq!(sandbox.nodes(), []);
    assert_eq!(sandbox.state_of(1), "stopped");
    assert!(sandbox.cluster("down shop").assert_success().stderr.contains("is not running"));

    // Acknowledged records survive `down` and `up`.
    sandbox.cluster("up -d --name shop").assert_success();
    let mut produce = sandbox.command(&["produce", "-q", "kept", "--create"]);
    let mut produce = produce.stdin(Stdio::piped()).spawn().unwrap();
    std::io::Write::write_all(&mut produce.stdin.take().unwrap(), b"one\ntwo\n").unwrap();
    assert!(produce.wait().unwrap().success());
    sandbox.cluster("down").assert_success();
    sandbox.cluster("up -d --name shop").assert_success();
    assert_eq!(
        sandbox.klog(&["consume", "-q", "-e", "kept"]).assert_success().stdout,
        "one\ntwo\n"
    );

    sandbox.cluster("down").assert_success();
    sandbox.cluster("rm").assert_failure(1, &["Remove cluster 'shop'", "without a terminal"]);
    sandbox.cluster("rm -y").assert_success();
    assert!(is_empty(&sandbox.clusters()));
    sandbox
        .cluster("status")
        .assert_failure(1, &["local cluster 'dev' does not exist", "klog cluster up"]);
}

/// Shell completion can turn a cluster name into an unrelated directory of the same name.
#[test]
fn rm_removes_only_cluster_files() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox.cluster("down").assert_success();
    let project = sandbox.path("dev");
    let cluster = sandbox.clusters().join("dev");
    fs::create_dir_all(project.join("node-1")).unwrap();
    fs::write(project.join("node-1/work"), "of a year").unwrap();
    for dir in [&project, &sandbox.clusters()] {
        let dir = format!("{}/", dir.display());
        sandbox
            .cluster(&format!("rm -y {dir}"))
            .assert_failure(1, &["local cluster '", "' does not exist", "available clusters: dev"]);
        let mut by_variable = sandbox.command(&["cluster", "rm", "-y"]);
        CommandOutput::from_output(&by_variable.env("KLOG_CLUSTER", &dir).output().unwrap())
            .assert_failure(1, &["local cluster '", "' does not exist"]);
    }
    assert!(project.join("node-1/work").exists());
    assert!(cluster.join("node-1/meta.properties").exists());

    fs::write(cluster.join("notes"), "of mine").unwrap();
    let removed = sandbox.cluster(&format!("rm -y {}/", cluster.display())).assert_success();
    assert!(removed.stderr.contains("it contains other files"), "{removed:?}");
    let left: Vec<_> =
        fs::read_dir(&cluster).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["notes"]);
}

#[test]
fn external_data_dir_is_reused_and_removed() {
    let sandbox = Sandbox::new();
    let data = sandbox.path("elsewhere");
    let data_text = data.to_str().unwrap();
    sandbox
        .klog(&["cluster", "up", "-d", "-n", "1", "--port", "auto", "--data", data_text])
        .assert_success();
    assert!(data.join("node-1/meta.properties").exists());
    sandbox.cluster("down").assert_success();
    sandbox.cluster("up -d --data /nowhere").assert_failure(1, &["its data in"]);
    sandbox.cluster("rm -y").assert_success();
    assert!(!data.exists());
}

#[test]
fn invalid_state_file_is_reported() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let file = sandbox.clusters().join("dev/cluster.json");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, &text[..text.len() / 2]).unwrap();
    for words in ["up -d", "status", "down", "kill 1"] {
        sandbox.cluster(words).assert_failure(1, &["invalid cluster state file", "cluster.json"]);
    }
    sandbox.cluster("list").assert_failure(1, &["invalid cluster state file", "cluster.json"]);
    fs::write(&file, &text).unwrap();
    sandbox.cluster("down").assert_success();
}

#[test]
fn concurrent_ups_start_one_cluster() {
    let sandbox = Sandbox::new();
    let start = || {
        let mut command = sandbox.command(&["cluster", "up", "-d", "-n", "1", "--port", "auto"]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    };
    let both = [start(), start(), start()];
    let message = both.map(|child| {
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    });
    assert_eq!(
        message.iter().filter(|message| message.contains("started")).count(),
        1,
        "{message:?}"
    );
    assert_eq!(
        message.iter().filter(|message| message.contains("already running")).count(),
        2,
        "{message:?}"
    );
    assert_eq!(sandbox.nodes().len(), 1);
}

#[test]
fn cluster_file_creates_nodes_and_topics() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("cluster.yaml");
    fs::write(
        &file,
        "name: shop\nnodes: 1\nport: auto\n\
         settings: {num.partitions: 2}\n\
         topics:\n  orders: {partitions: 3}\n  plain:\n",
    )
    .unwrap();
    let file = file.to_str().unwrap();
    sandbox.klog(&["cluster", "up", "-d", "-f", file]).assert_success();
    assert_eq!(
        sandbox
            .klog(&["topic", "list", "-q", "--no-headers"])
            .assert_success()
            .stdout
            .lines()
            .count(),
        2
    );
    let count = |topic| {
        sandbox.klog(&["topic", "describe", "-q", "--json", topic]).assert_success().json()["topics"][0]["partitions"]
            .as_array()
            .unwrap()
            .len()
    };
    assert_eq!((count("orders"), count("plain")), (3, 2));
    // Existing topics are left alone.
    sandbox.klog(&["cluster", "down"]).assert_success();
    sandbox.klog(&["cluster", "up", "-d", "-f", file]).assert_success();

    for (text, line) in [
        ("nodes: 1\nport: 99999\n", "line 2"),
        ("nodes: 1\n\nsettings:\n  num.partitons: 3\n", "line 4"),
        ("a: 1\n", "line 1"),
    ] {
        fs::write(file, text).unwrap();
        sandbox.klog(&["cluster", "up", "-d", "-f", file]).assert_failure(2, &[line, file]);
    }
    sandbox
        .klog(&["cluster", "up", "-d", "-f", "/no/such/file"])
        .assert_failure(1, &["/no/such/file"]);
    sandbox.cluster("up -d --port nine").assert_failure(2, &["invalid port 'nine'"]);
    sandbox.cluster("up -d --name a/b").assert_failure(2, &["invalid cluster name 'a/b'"]);
    sandbox.cluster("up -d --set num.partitons=1").assert_failure(2, &["num.partitons"]);
}

#[test]
fn signal_stops_a_foreground_cluster_and_keeps_its_data() {
    for signal in shutdown_signals() {
        let sandbox = Sandbox::new();
        let up = Foreground::start(&sandbox, &[]);
        up.wait_for_stderr("press Ctrl-C to stop the cluster");
        // The foreground process reports what other commands do.
        sandbox.cluster("kill 1").assert_success();
        up.wait_for_stderr("node 1 is killed");
        sandbox.cluster("start 1").assert_success();
        up.wait_for_stderr("node 1 was started");
        up.signal(signal);
        assert_eq!(up.end().0, Some(0));
        assert_eq!(sandbox.nodes(), []);
        assert_eq!(sandbox.state_of(1), "stopped");
    }
}

#[test]
fn foreground_cluster_shows_the_log_of_a_dead_node() {
    let sandbox = Sandbox::new();
    let up = Foreground::start(&sandbox, &[]);
    up.wait_for_stderr("press Ctrl-C to stop the cluster");
    kill(sandbox.nodes()[0], Signal::SIGKILL).unwrap();
    up.wait_for_stderr("node 1 died (killed by SIGKILL); last log lines:\n  | klog node 1 ready");
    sandbox.cluster("down").assert_success();
    let (code, message) = up.end();
    assert_eq!(code, Some(0));
    assert!(message.contains("cluster 'dev' was stopped"), "{message}");
}

#[test]
fn second_signal_kills_the_nodes_immediately() {
    let sandbox = Sandbox::new();
    let mut up = Foreground::start(&sandbox, &[]);
    up.wait_for_stderr("press Ctrl-C to stop the cluster");
    // Hold the cluster's lock, so that the graceful shutdown blocks.
    let lock = fs::File::open(sandbox.clusters().join("dev/lock")).unwrap();
    lock.lock().unwrap();
    up.signal(Signal::SIGINT);
    up.wait_for_stderr("Ctrl-C again");
    assert_eq!(sandbox.nodes().len(), 1);
    // A signal that follows the first too quickly is treated as a duplicate, so repeat it.
    until("a later signal ended it", TEST_TIMEOUT, || {
        up.signal(Signal::SIGINT);
        up.child.try_wait().unwrap()
    });
    assert_eq!(up.end().0, Some(130));
    assert_eq!(sandbox.nodes(), []);
    drop(lock);
    assert_eq!(sandbox.state_of(1), "stopped");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn interrupted_up_leaves_nothing_behind() {
    let sandbox = Sandbox::new();
    // Create the cluster's directory first, so that its lock can be held before the cluster exists.
    fs::create_dir_all(sandbox.clusters().join("dev")).unwrap();
    let lock = fs::File::create(sandbox.clusters().join("dev/lock")).unwrap();
    lock.lock().unwrap();
    let mut command = sandbox.command(&["cluster", "up", "-d", "-n", "1", "--port", "auto"]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let status = format!("/proc/{}/status", child.id());
    // A signal appears in `SigCgt` slightly before its handler is ready. SIGTERM is registered
    // after SIGINT, so wait for that.
    let catches = || {
        fs::read_to_string(&status)
            .ok()?
            .lines()
            .find_map(|line| line.strip_prefix("SigCgt:"))
            .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
    };
    until("it catches signals", TEST_TIMEOUT, || {
        catches().filter(|mask| mask & (1 << (Signal::SIGTERM as i32 - 1)) != 0)
    });
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130));
    assert_eq!(sandbox.nodes(), []);
    assert!(!sandbox.clusters().join("dev/cluster.json").exists());
}

#[test]
fn logs_info_quorum_and_elect() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    assert!(
        sandbox
            .cluster("logs")
            .assert_success()
            .stdout
            .lines()
            .any(|line| line.starts_with("klog node 1 ready on 127.0.0.1:"))
    );
    assert_eq!(sandbox.cluster("logs 1 --tail 0").assert_success().stdout, "");
    let line: Value = serde_json::from_str(
        sandbox
            .cluster("logs 1 --json")
            .assert_success()
            .stdout
            .lines()
            .find(|line| !line.contains(" INFO "))
            .unwrap(),
    )
    .unwrap();
    assert!(
        line["node"] == 1 && line["line"].as_str().unwrap().starts_with("klog node 1 ready on"),
        "{line}"
    );
    sandbox.cluster("logs 2").assert_failure(1, &["no node 2"]);

    let info = sandbox.cluster("info --json -q").assert_success().json();
    assert_eq!(
        (&info["controller"], &info["brokers"][0]["id"], &info["quorum"]["leader"]),
        (&Value::from(1), &Value::from(1), &Value::from(1))
    );
    assert!(!info["brokers"][0]["apis"].as_array().unwrap().is_empty());
    let quorum = sandbox.cluster("quorum --json -q").assert_success().json();
    assert_eq!(
        (&quorum["leader"], &quorum["voters"][0]["lag"]),
        (&Value::from(1), &Value::from(0))
    );
    sandbox.klog(&["topic", "create", "-q", "t", "-p", "2"]).assert_success();
    let elect = sandbox.cluster("elect -q --no-headers t:0,1").assert_success();
    assert_eq!(elect.stdout, "t\t0\tleads already\nt\t1\tleads already\n");
    sandbox.cluster("elect -q t:5").assert_failure(1, &["no partition"]);
    sandbox.cluster("elect -q --unclean t").assert_failure(1, &["without a terminal"]);
    sandbox.cluster("decommission 1 -y").assert_failure(1, &["no node other than 1 is running"]);
}

/// As in `klog cluster logs -f 1 | grep -m1 ready`, where a healthy node writes nothing more.
#[test]
fn logs_follow_exits_when_stdout_is_closed() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let mut logs =
        sandbox.command(&["cluster", "logs", "-f", "1"]).stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(logs.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap)
        .find(|line| !line.contains(" INFO "))
        .unwrap();
    assert!(line.contains("ready"), "{line}");
    assert!(until("they end", TEST_TIMEOUT, || logs.try_wait().unwrap()).success());
}

#[test]
fn logs_follow_continues_across_a_restart() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let mut logs =
        sandbox.command(&["cluster", "logs", "-f", "1"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(logs.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap)
        .filter(|line| !line.contains(" INFO "));
    let line = output.next().unwrap();
    assert!(line.starts_with("klog node 1 ready"), "{line}");
    sandbox.cluster("restart 1").assert_success();
    let line = output.next().unwrap();
    assert!(line.starts_with("klog node 1 ready"), "{line}");
    kill(Pid::from_raw(logs.id().cast_signed()), Signal::SIGINT).unwrap();
    assert!(logs.wait().unwrap().success());
}

#[test]
fn logs_follow_picks_up_new_nodes_and_a_recreated_cluster() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let shown = tempfile::NamedTempFile::new().unwrap();
    let mut logs = sandbox
        .command(&["cluster", "logs", "-f"])
        .stdout(shown.reopen().unwrap())
        .spawn()
        .unwrap();
    let shows = |text: &str| {
        until(text, TEST_TIMEOUT, || {
            std::fs::read_to_string(shown.path()).unwrap().contains(text).then_some(())
        })
    };
    shows("klog node 1 ready");
    sandbox.cluster("add").assert_success();
    shows("2: klog node 2 ready");
    for words in ["down", "rm -y", "up -d -n 1 --port auto"] {
        sandbox.cluster(words).assert_success();
    }
    shows("1: klog node 1 ready");
    kill(Pid::from_raw(logs.id().cast_signed()), Signal::SIGINT).unwrap();
    assert!(logs.wait().unwrap().success());
}

/// Otherwise `klog cluster run -- sh -c 'klog cluster logs -f & …' | tee` would never finish.
#[test]
fn logs_follow_exits_with_a_temporary_cluster() {
    let script = "(klog cluster logs -f >$0; echo over >>$0) >/dev/null 2>&1 & until grep -q \
         ready $0; do :; done";
    let sandbox = Sandbox::new();
    let shown = tempfile::NamedTempFile::new().unwrap();
    sandbox
        .klog(&[
            "cluster",
            "run",
            "-n",
            "1",
            "--",
            "sh",
            "-c",
            script,
            shown.path().to_str().unwrap(),
        ])
        .assert_success();
    until("they end", TEST_TIMEOUT, || {
        std::fs::read_to_string(shown.path()).unwrap().ends_with("over\n").then_some(())
    });
}

#[test]
fn every_subcommand_has_help_and_usage_errors() {
    let sandbox = Sandbox::new();
    let help = sandbox.cluster("--help").assert_success().stdout;
    for subcommand in [
        "up",
        "run",
        "status",
        "kill",
        "pause",
        "resume",
        "stop",
        "start",
        "restart",
        "isolate",
        "partition",
        "delay",
        "heal",
        "add",
        "decommission",
        "logs",
        "down",
        "rm",
        "list",
        "info",
        "elect",
        "quorum",
    ] {
        assert!(help.lines().any(|line| line.trim_start().starts_with(subcommand)), "{subcommand}");
        sandbox.cluster(&format!("{subcommand} --help")).assert_success();
    }
    for words in [
        "kill",
        "pause",
        "resume",
        "stop",
        "start",
        "isolate",
        "partition 1",
        "delay 1",
        "decommission",
        "run",
        "run -n 0 -- true",
    ] {
        sandbox.cluster(words).assert_failure(2, &[]);
    }
    sandbox.cluster("up --no-such-flag").assert_failure(2, &["--no-such-flag"]);
    let error = sandbox.cluster("status --json");
    assert_eq!(error.code, 1);
    assert_eq!(error.json()["error"]["code"], "unknown_cluster");
    assert_eq!(error.stderr, "");
}

#[test]
fn subcommands_inside_run_use_its_cluster() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let script = r#"klog cluster status --json && klog cluster kill 1 && klog cluster start 1 && klog cluster list -q --no-headers"#;
    let mut command = sandbox.command(&["cluster", "run", "-n", "1", "--", "sh", "-ec", script]);
    let temporary = sandbox.path("tmp");
    fs::create_dir(&temporary).unwrap();
    let output = command.env("TMPDIR", &temporary).assert().code(0).get_output().clone();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.starts_with("{\"brokers\":") && text.contains("klog-cluster-"), "{text}");
    // The persistent cluster is unaffected.
    assert!(text.contains("dev\trunning\t1\t"), "{text}");
    assert_eq!(sandbox.state_of(1), "running");
    assert!(is_empty(&temporary));
    assert_eq!(sandbox.nodes().len(), 1);
}

#[test]
fn running_cluster_is_found_without_its_state_file() {
    let sandbox = Sandbox::new();
    let up = sandbox.cluster("up -d -n 1 --port auto").assert_success();
    let nodes = sandbox.nodes();
    let before = sandbox.status();
    let file = sandbox.clusters().join("dev/cluster.json");
    fs::remove_file(&file).unwrap();
    assert_eq!(
        sandbox.status()["nodes"][0]["pid"],
        before["nodes"][0]["pid"],
        "status finds the node too"
    );
    let again = sandbox.cluster("up -d").assert_success();
    assert!(
        again.stderr.contains("state file of cluster 'dev' was missing")
            && again.stderr.contains("already running"),
        "{again:?}"
    );
    assert_eq!(again.stdout, up.stdout);
    assert_eq!(sandbox.nodes(), nodes);
    assert!(file.exists());

    // `down` works without the state file, and the data directories suffice to restart.
    fs::remove_file(&file).unwrap();
    sandbox.cluster("down").assert_success();
    assert_eq!(sandbox.nodes(), []);
    fs::remove_file(&file).unwrap();
    sandbox.cluster("up -d -n 2 --port auto").assert_failure(1, &["the data of node 1"]);
    assert!(!file.exists());
    sandbox.cluster("up -d --port auto").assert_success();
    assert_eq!(sandbox.nodes().len(), 1);
    sandbox.cluster("down").assert_success();
    fs::remove_file(&file).unwrap();
    sandbox.cluster("rm -y").assert_success();
    assert!(is_empty(&sandbox.clusters()));

    // The cluster is also found without its directory, whether or not it is named.
    for words in ["down dev", "down"] {
        sandbox.cluster("up -d -n 1 --port auto").assert_success();
        // The node may still be creating files.
        until("the directory is deleted", TEST_TIMEOUT, || {
            fs::remove_dir_all(sandbox.clusters().join("dev")).ok()
        });
        sandbox.cluster(words).assert_success();
        assert_eq!(sandbox.nodes(), []);
        sandbox.cluster("rm -y").assert_success();
    }
    sandbox.cluster("down").assert_failure(1, &["local cluster '", "' does not exist"]);
}

#[test]
fn running_cluster_is_recovered_without_its_directory() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster(&format!("up -d -n 3 --port auto --data {}", sandbox.path("data").display()))
        .assert_success();
    sandbox.klog(&["topic", "create", "-q", "t", "-p", "1", "-r", "3"]).assert_success();
    sandbox.cluster("isolate 3").assert_success();
    until("node 3 leaves the ISR", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] != 0).then_some(())
    });
    until("the directory is deleted", TEST_TIMEOUT, || {
        fs::remove_dir_all(sandbox.clusters().join("dev")).ok()
    });
    sandbox.cluster("up -d").assert_success();
    until("node 3 is back in sync", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    // The restarted node can rejoin only if the cluster secret was recovered.
    sandbox.cluster("restart 3").assert_success();
    sandbox.cluster("down").assert_success();
}

#[test]
fn data_dir_in_use_by_another_process_is_left_alone() {
    let sandbox = Sandbox::new();
    let data = sandbox.path("data");
    let mut node = sandbox.command(&[
        "serve",
        "--listen",
        "127.0.0.1:0",
        "--data",
        data.join("node-1").to_str().unwrap(),
    ]);
    let mut node = node.stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(node.stdout.take().unwrap());
    output.read_line(&mut String::new()).unwrap();
    let words =
        ["cluster", "up", "-d", "-n", "1", "--port", "auto", "--data", data.to_str().unwrap()];
    sandbox
        .klog(&words)
        .assert_failure(1, &["data directory of node 1", "is in use by process", "klog"]);
    assert!(is_empty(&sandbox.clusters()));
    assert!(node.try_wait().unwrap().is_none());
    node.kill().unwrap();
    node.wait().unwrap();
}

#[test]
fn node_can_be_isolated_from_clients() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    sandbox.cluster("isolate 1 --clients").assert_success();
    let status = sandbox.status();
    assert_eq!(
        (&status["nodes"][0]["hidden"], &status["nodes"][0]["answers"]),
        (&Value::from(true), &Value::from(false))
    );
    // Network faults are reapplied to a restarted node.
    sandbox.cluster("kill 1").assert_success();
    sandbox.cluster("start 1").assert_success();
    assert_eq!(sandbox.status()["nodes"][0]["answers"], false);
    for (delay, ms) in [("0.03s", 30), ("25ms", 25), ("20", 20)] {
        let faults = sandbox.cluster(&format!("delay 1 {delay} --json")).assert_success().json();
        assert_eq!(faults["delays_ms"]["1"], ms);
    }
    sandbox.cluster("delay 1 soon").assert_failure(2, &["milliseconds"]);
    sandbox.cluster("partition 1 1").assert_failure(2, &["both sides"]);
    sandbox.cluster("partition 1 2").assert_failure(1, &["no node 2"]);
    let healed = sandbox.cluster("heal --json").assert_success().json();
    assert_eq!(
        (&healed["hidden"], &healed["delays_ms"]),
        (&serde_json::json!([]), &serde_json::json!({}))
    );
    assert_eq!(sandbox.status()["nodes"][0]["answers"], true);
}

#[test]
fn serve_reports_missing_cluster_flags() {
    let sandbox = Sandbox::new();
    let data = sandbox.path("data");
    let serve = |words: &[&str]| {
        sandbox.klog(
            &[&["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()], words]
                .concat(),
        )
    };
    serve(&["--peers", "1@127.0.0.1:1"]).assert_failure(2, &["--internal-listen"]);
    serve(&["--peers", "1@127.0.0.1:1", "--internal-listen", "127.0.0.1:0"])
        .assert_failure(2, &["KLOG_CLUSTER_SECRET"]);
    assert!(!data.exists());
}

/// Covers the election, a killed node, an isolated node and a rolling restart.
#[test]
fn three_node_cluster_lifecycle() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    assert_eq!(sandbox.nodes().len(), 3);
    until("there is one controller", TEST_TIMEOUT, || {
        (roles(&sandbox) == ["controller", "voter", "voter"]).then_some(())
    });
    sandbox.klog(&["topic", "create", "-q", "t", "-p", "3", "-r", "3"]).assert_success();
    until("all replicas are in sync", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });

    sandbox.cluster("kill 2").assert_success();
    assert_eq!(sandbox.state_of(2), "killed");
    sandbox.cluster("start 2").assert_success();
    sandbox.cluster("isolate 3").assert_success();
    assert_eq!(sandbox.status()["nodes"][2]["cut_from"], serde_json::json!([1, 2]));
    sandbox.cluster("heal").assert_success();
    sandbox.cluster("restart --rolling").assert_success();
    assert_eq!((sandbox.state_of(1).as_str(), sandbox.nodes().len()), ("running", 3));
    sandbox.cluster("stop 1 2").assert_success();
    let alone = sandbox.cluster("restart 3").assert_success();
    assert!(alone.stderr.contains("too few nodes are running"), "{alone:?}");
    sandbox.cluster("down").assert_success();
    assert_eq!(sandbox.nodes(), []);
}
