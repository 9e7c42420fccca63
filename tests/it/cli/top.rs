//! `klog top` with and without a terminal, and `klog bench failover`, which kills nodes in the same
//! way as `top`'s keys.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::support::cli::{klog, lines, ok};
use crate::support::consume_process::ConsumeProcess;
use crate::support::sandbox::Sandbox;
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, shutdown_signals, until};

/// By default `top` reports a problem after one second without a response, which a busy machine can
/// exceed.
const TOP_ARGS: &[&str] = &[
    "top",
    "--interval=50ms",
    "-Xsocket.connection.setup.timeout.ms=30000",
    "-Xrequest.timeout.ms=30000",
    "-Xdefault.api.timeout.ms=30000",
];

#[test]
fn without_a_terminal_top_prints_one_snapshot() {
    let node = Node::start();
    ok(&node, &["topic", "create", "orders", "-p", "2"], b"");
    ok(&node, &["produce", "orders", "-p", "1"], lines(1..=100).as_bytes());
    ok(&node, &["consume", "orders", "-g", "billing", "-c", "30"], b"");
    let top = |arguments: &[&str]| ok(&node, &[TOP_ARGS, arguments].concat(), b"");
    let shown: Value = serde_json::from_slice(&top(&["--json"])).unwrap();
    let topic = &shown["topics"][0];
    assert_eq!(
        (&topic["name"], &topic["partitions"], &topic["records"]),
        (&"orders".into(), &2.into(), &100.into()),
        "{shown}"
    );
    assert_eq!(
        (&topic["records_per_second"], &topic["leaders"]),
        (&0.0.into(), &serde_json::json!([1, 1])),
        "{shown}"
    );
    assert!(topic["bytes"].as_i64().unwrap() > 100, "{shown}");
    let group = &shown["groups"][0];
    assert_eq!(
        (&group["group"], &group["lag"], &group["members"]),
        (&"billing".into(), &70.into(), &0.into()),
        "{shown}"
    );
    assert_eq!(
        (&shown["nodes"][0]["id"], &shown["nodes"][0]["role"]),
        (&1.into(), &"controller".into()),
        "{shown}"
    );
    assert_eq!(shown["problems"], serde_json::json!([]));

    let text = String::from_utf8(top(&["-q"])).unwrap();
    let tables: Vec<&str> = text.split("\n\n").collect();
    assert!(
        tables[1].starts_with("TOPIC") && tables[1].contains("orders\t2\t2/2\t100\t0\t"),
        "{text}"
    );
    let (without_age, _) = tables[2].rsplit_once('\t').unwrap();
    assert_eq!(without_age, "GROUP\tSTATE\tMEMBERS\tLAG\tREAD/S\tAGE\nbilling\tEmpty\t0\t70\t0");
    // Only the requested topics are shown, and missing ones are reported.
    let none = klog(&node, &[TOP_ARGS, &["--json", "-t", "ord", "-i"]].concat(), b"");
    let shown: Value = serde_json::from_slice(&none.stdout).unwrap();
    assert_eq!((none.status.code(), &shown["topics"]), (Some(1), &serde_json::json!([])));
    assert_eq!(shown["problems"], serde_json::json!(["topic 'ord' does not exist"]));
    let all: Value =
        serde_json::from_slice(&top(&["--json", "-t", "__cons.*|ord.*", "-r", "-i"])).unwrap();
    assert_eq!(all["topics"].as_array().unwrap().len(), 2, "{all}");
    for (arguments, status, message) in [
        (&["--interval", "1ms"][..], 2, "--interval"),
        (&["-t", "(", "-r"], 2, "invalid regular expression"),
        (&["--interval", "x"], 2, "x"),
    ] {
        let output = klog(&node, &[&["top"], arguments].concat(), b"");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(status) && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
}

#[test]
fn top_shows_rates_and_restores_the_terminal() {
    let node = Node::start();
    ok(&node, &["topic", "create", "orders"], b"");
    let top = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["top", "-b", node.address(), "--interval", "50ms"]);
        Terminal::start(command)
    };
    let mut live = top();
    live.wait_for_text("1 broker  ");
    live.wait_for_text("orders  1           1/1      0        0          0 B   0 B/s    1");
    assert!(live.is_alternate_screen());
    ok(&node, &["produce", "orders"], lines(1..=1000).as_bytes());
    live.wait_for_text("orders  1           1/1      1000     0");
    live.press("k");
    live.wait_for_text("node actions require a local cluster");
    live.press("q");
    live.wait_for_success();

    let mut live = top();
    live.wait_for_text("orders");
    live.press("\x03");
    live.wait_for_success();
    for signal in shutdown_signals() {
        let live = top();
        live.wait_for_text("orders");
        live.signal(signal);
        live.wait_for_success();
    }
}

#[test]
fn enter_opens_the_selected_topic() {
    let node = Node::start();
    ok(&node, &["produce", "alpha"], b"first\n");
    ok(&node, &["produce", "beta"], b"second\n");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(TOP_ARGS).args(["-b", node.address()]);
    let mut live = Terminal::with_size(command, 80, 24);
    live.wait_for_text("beta");
    live.press("\x1b[B\r");
    live.wait_for_text("value  second");
    live.press("q");
    live.wait_for_text("LEADER OF");
    live.press("\x1b[A\r");
    live.wait_for_text("value  first");
    live.press("\x03");
    live.wait_for_success();
}

/// Otherwise input meant for the shell would act on nodes.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn top_can_be_suspended() {
    let node = Node::start();
    let script =
        format!("set -m; \"$0\" top -b {}; echo \"stopped: $?\"; read go; fg", node.address());
    let mut shell = Command::new("setsid");
    shell.args(["--ctty", "bash", "-c", &script, env!("CARGO_BIN_EXE_klog")]);
    let mut live = Terminal::start(shell);
    live.wait_for_text("q quit");
    live.press("\x1a");
    live.wait_for_history("stopped: 148");
    assert!(!live.is_alternate_screen());
    let redraw_count = |live: &Terminal| live.history().matches("quit").count();
    let before = redraw_count(&live);
    live.press("\n");
    // Keys are accepted only after the first redraw.
    until("the alternate screen is restored", TEST_TIMEOUT, || {
        (live.is_alternate_screen() && before < redraw_count(&live)).then_some(())
    });
    live.press("q");
    live.wait_for_success();
}

#[test]
fn typeahead_is_ignored() {
    let sandbox = Sandbox::with_nodes(1);
    let top = sandbox.command(&["top"]);
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", "read line; exec $0 top", env!("CARGO_BIN_EXE_klog")]);
    shell
        .envs(top.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .env_remove("KLOG_BROKERS");
    let mut live = Terminal::start(shell);
    // `q` is the only key with the same effect before and after the first redraw.
    live.press("\nq");
    live.wait_for_text("controller");
    live.press("q");
    live.wait_for_success();
}

#[test]
fn keys_act_on_nodes_of_a_local_cluster() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    let mut live = Terminal::start(sandbox.command(&["top", "--interval", "50ms"]));
    live.wait_for_text("cluster 'dev'");
    live.wait_for_text("controller");
    let states = || {
        let status = sandbox.status();
        let nodes = status["nodes"].as_array().unwrap();
        nodes.iter().map(|node| node["state"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    live.press("k");
    live.wait_for_text("no node selected");
    // In a topic, k moves up. Pressed once too often, it must not kill node 1.
    sandbox.run("topic create events").assert_success();
    live.wait_for_text("events");
    live.press("1t/events\r\r");
    live.wait_for_text("0 records in total");
    live.press("qkn");
    live.press("3i");
    live.wait_for_text("node 3 was isolated from the other nodes");
    live.wait_for_text("running (cut off from 1,2");
    live.press("h");
    live.wait_for_text("all network faults were removed");
    live.press("2p");
    live.wait_for_text("node 2 was paused");
    assert_eq!(states(), ["running", "paused", "running"]);
    live.press("r");
    live.wait_for_text("node 2 was resumed");
    live.press("k");
    live.wait_for_text("node 2 was killed");
    live.wait_for_text("killed");
    live.press("s");
    live.wait_for_text("node 2 was started");
    // Select the next node with the down arrow.
    live.press("\x1b[Bx");
    live.wait_for_text("node 3 was stopped");
    live.press("q");
    live.wait_for_success();
    sandbox.cluster("start 3").assert_success();
    assert_eq!(states(), ["running"; 3]);
    sandbox.cluster("down").assert_success();
}

#[test]
fn failover_is_measured_and_nothing_is_lost() {
    let sandbox = Sandbox::new();
    let temporary = sandbox.path("tmp");
    fs::create_dir(&temporary).unwrap();
    let measured = sandbox
        .command(&["bench", "failover", "--rounds", "1", "--json"])
        .env("TMPDIR", &temporary)
        .output()
        .unwrap();
    assert!(measured.status.success(), "{measured:?}");
    let measured: Value = serde_json::from_slice(&measured.stdout).unwrap();
    let lost = &measured["lost"];
    let doubled = &measured["doubled"];
    let in_order = &measured["in_order"];
    assert_eq!((lost, doubled, in_order), (&0.into(), &0.into(), &true.into()), "{measured}");
    assert!(measured["acknowledged"].as_u64().unwrap() > 0, "{measured}");
    assert_eq!(measured["rounds"].as_array().unwrap().len(), 1, "{measured}");
    // The kill must cause a pause longer than the 2 ms between writes.
    assert!(measured["paused_ms_max"].as_u64().unwrap() > 2, "{measured}");
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0, "the cluster went away");
    let large = sandbox
        .command(&["bench", "failover", "--size", "2000000", "--rate", "5"])
        .env("TMPDIR", &temporary)
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&large.stderr).contains("no record was acknowledged"),
        "{large:?}"
    );
    sandbox.run("profile set other -b h:1").assert_success();
    for other in ["-b h:1", "--profile other"] {
        sandbox
            .run(&format!("bench failover --rounds 1 {other}"))
            .assert_failure(2, &["only nodes of a local cluster"]);
    }
}

/// All records are scheduled at once, so the last one waits for all the others.
#[test]
fn bench_latency_counts_from_the_scheduled_send_time() {
    let node = Node::start();
    for subcommand in ["produce", "latency"] {
        let words = [
            "bench",
            subcommand,
            "--rate",
            "1000000000",
            "-c",
            "30000",
            "--json",
            "-X",
            "buffer.memory=20000",
            "-X",
            "batch.size=1000",
        ];
        let measured: Value = serde_json::from_slice(&ok(&node, &words, b"")).unwrap();
        let mean_ms = measured["latency_ms"]["mean"].as_f64().unwrap();
        let seconds = measured["seconds"].as_f64().unwrap();
        assert!(seconds * 1000.0 < mean_ms * 20.0, "{subcommand}: {measured}");
    }
}

/// Without a quorum, the controller cannot shrink the ISR.
#[test]
fn stopped_nodes_are_not_shown_as_in_sync() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1:2:3").assert_success();
    sandbox.cluster("pause 2 3 --hang").assert_success();
    sandbox.cluster("kill 2 3").assert_success();
    let shown = sandbox.run("top --once").stdout;
    assert!(shown.lines().any(|line| line.starts_with('t') && line.contains("1/3")), "{shown}");
}

/// The last in-sync replica stays in the ISR.
#[test]
fn partition_whose_only_replica_is_offline_is_unhealthy() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1,2").assert_success();
    sandbox.cluster("isolate 2").assert_success();
    let brokers = sandbox.cluster("status --json").assert_success().stdout;
    let first = serde_json::from_str::<Value>(&brokers).unwrap()["nodes"][0]["address"]
        .as_str()
        .unwrap()
        .to_owned();
    let counts = |words: &str| {
        let shown: Value = serde_json::from_str(&sandbox.run(words).stdout).ok()?;
        (shown["under_replicated"] == 1 && shown["offline"] == 1).then_some(())
    };
    for words in
        ["cluster status --json".to_owned(), format!("top --json --interval 50ms -b {first}")]
    {
        until(&words, TEST_TIMEOUT, || counts(&words));
    }
    let unhealthy = sandbox
        .run(&format!("topic describe t --health under-replicated --no-headers -b {first}"))
        .assert_success()
        .stdout;
    assert!(unhealthy.starts_with("t\t1\t"), "{unhealthy}");
    sandbox
        .run(&format!("topic replicas t -p 1 --assign 2:1 -y --timeout 1s -b {first}"))
        .assert_failure(1, &["t-1 has no leader"]);
}

#[test]
fn top_shows_possible_lag_in_partitions_without_a_commit() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2"], b"");
    ok(&node, &["produce", "t", "-p", "1"], lines(1..=7).as_bytes());
    ok(&node, &["group", "reset", "g", "-t", "t:0", "--to", "0", "-y"], b"");
    let mut member =
        ConsumeProcess::start(&node, &["t", "-g", "g", "-X", "enable.auto.commit=false"]);
    member.expect(&lines(1..=7));
    let shown = String::from_utf8(ok(&node, TOP_ARGS, b"")).unwrap();
    assert!(shown.contains("g\tStable\t1\t0 (+7?)\t"), "{shown}");
}
