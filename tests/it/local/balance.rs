//! `klog cluster balance`, and the commands that share its planner.

use std::io::Write as _;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::support::consume_process::ConsumeProcess;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{TEST_TIMEOUT, until};

/// Returns a cluster whose topic `t` is on all nodes but the last.
fn grown(nodes_count: usize, topic_flags: &str) -> Sandbox {
    let sandbox = Sandbox::with_nodes(nodes_count - 1);
    sandbox.run(&format!("topic create t {topic_flags}")).assert_success();
    let added = sandbox.cluster("add").assert_success();
    assert!(added.stderr.contains("'klog cluster balance'"), "{}", added.stderr);
    sandbox
}

fn counts(plan: &Value, time: &str, what: &str) -> Vec<u64> {
    let brokers = plan["brokers"].as_array().unwrap();
    brokers.iter().map(|broker| broker[time][what].as_u64().unwrap()).collect()
}

fn is_even(counts: &[u64]) -> bool {
    counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1
}

/// `KLOG_TEST_PEER` names four brokers of another Kafka to run this on.
#[test]
fn balance_and_drain_lose_no_transaction() {
    let assignment = format!("--assign {}", ["1:2:3,2:3:1,3:1:2"; 4].join(","));
    let peer = std::env::var("KLOG_TEST_PEER").ok();
    let sandbox = if peer.is_some() { Sandbox::new() } else { grown(4, &assignment) };
    let brokers = peer.clone().unwrap_or_else(|| sandbox.brokers());
    let run = |words: &str| sandbox.run(&format!("{words} -b {brokers}")).assert_success();
    if peer.is_some() {
        run(&format!("topic create t {assignment}"));
    }

    let is_done = AtomicBool::new(false);
    let produce_until_done = || {
        let mut count = 0;
        while !is_done.load(Ordering::SeqCst) {
            let words =
                ["produce", "t", "--txn", "p", "--partitioner", "round-robin", "-b", &brokers];
            let mut command = sandbox.command(&words);
            let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            let lines = String::from_iter((count..count + 120).map(|n| format!("{n}\n")));
            child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
            CommandOutput::from_output(&child.wait_with_output().unwrap()).assert_success();
            count += 120;
        }
        count
    };
    let move_replicas = || {
        until("a transaction is committed", TEST_TIMEOUT, || {
            (run("topic list t --json").json()["topics"][0]["records"].as_u64() > Some(120))
                .then_some(())
        });
        // Kafka rejects any target that names the cordoned broker. Its controller learns of a
        // cordon from a heartbeat.
        run("config set cordoned.log.dirs=* --broker 1");
        let accepts_replicas = || {
            sandbox.run(&format!("topic create probe --assign 1 --dry-run -b {brokers}")).code == 0
        };
        until("the cordon applies", TEST_TIMEOUT, || (!accepts_replicas()).then_some(()));
        let cordoned = run("cluster balance --throttle 10MB -y");
        assert!(cordoned.stderr.contains("broker 1 is cordoned"), "{}", cordoned.stderr);
        run("config unset cordoned.log.dirs --broker 1");
        until("the cordon is lifted", TEST_TIMEOUT, || accepts_replicas().then_some(()));

        run("cluster balance --throttle 10MB --concurrency 4 -y");
        let balanced = run("cluster balance --dry-run --json").json();
        run("cluster balance --drain 3 -y");
        run("topic create late -p 6 -r 3");
        run("cluster balance -y");
        (balanced, run("cluster balance --dry-run --json").json())
    };
    let (moved, count) = std::thread::scope(|scope| {
        let producer = scope.spawn(produce_until_done);
        let moved = scope.spawn(move_replicas).join();
        is_done.store(true, Ordering::SeqCst);
        (moved, producer.join().unwrap())
    });

    let (balanced, drained) = moved.unwrap();
    assert_eq!((&balanced["moves"], &drained["moves"]), (&json!([]), &json!([])));
    assert!(is_even(&counts(&balanced, "before", "replicas")), "{balanced}");
    assert!(is_even(&counts(&balanced, "before", "leaders")), "{balanced}");
    assert_eq!(counts(&drained, "before", "replicas")[2], 0);
    assert_eq!(drained["cordoned"], json!([3]));
    let read = run("consume t -e").stdout;
    let mut numbers = Vec::from_iter(read.lines().map(|line| line.parse::<u32>().unwrap()));
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..count));
    assert_eq!(run("cluster health --json").json()["throttled"], json!([]));
}

#[test]
fn second_run_finishes_a_killed_one_and_removes_its_throttle() {
    let sandbox = grown(2, "-p 4 -r 1");
    let line = format!("{}\n", "x".repeat(100_000));
    sandbox.produce("t --partitioner round-robin", &line.repeat(120));
    let words = ["cluster", "balance", "--throttle", "1kB", "--concurrency", "1", "-y"];
    let first = ConsumeProcess::spawn(&mut sandbox.command(&words));
    let moving =
        || sandbox.run("topic replicas --json").assert_success().json()["partitions"].clone();
    until("a partition moves", TEST_TIMEOUT, || moving().get(0).cloned());
    first.signal(Signal::SIGKILL);
    first.wait();
    assert_eq!(moving().as_array().unwrap().len(), 1);
    let health = || sandbox.cluster("health --json").assert_success();
    let finished = "topic create finished -r 1 -c leader.replication.throttled.replicas=0:1";
    sandbox.run(finished).assert_success();
    assert_eq!(health().json()["throttled"], json!([]));
    sandbox.run("topic delete finished -y").assert_success();

    sandbox.run("config set leader.replication.throttled.rate=1GB --broker 1").assert_success();
    sandbox.run("config set follower.replication.throttled.rate=1GB --broker 2").assert_success();
    until("it has moved", TEST_TIMEOUT, || (moving() == json!([])).then_some(()));
    assert_eq!(health().json()["throttled"], json!(["t"]));
    assert!(health().stderr.contains("'klog cluster balance' removes it"));

    let plan = sandbox.cluster("balance -y --json").assert_success().json();
    assert_eq!(
        (counts(&plan, "after", "replicas"), &plan["copied_replicas"]),
        (vec![2, 2], &json!(1))
    );
    assert_eq!(health().json()["throttled"], json!([]));
    let rates = sandbox.run("config get leader.replication.throttled.rate").assert_success().stdout;
    assert_eq!(rates.matches("default").count(), 2, "{rates}");
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, line.repeat(120));
}

#[test]
fn slow_reassignment_holds_up_only_its_own_slot() {
    let sandbox = Sandbox::with_nodes(2);
    let run = |words: &str| sandbox.run(words).assert_success();
    run("topic create b --assign 2,2,2,2,2");
    for slow in ["a", "c", "d"] {
        run(&format!(
            "topic create {slow} --assign 2 -c follower.replication.throttled.replicas=*"
        ));
        sandbox.produce(slow, &format!("{}\n", "x".repeat(100_000)).repeat(60));
    }
    run("config set follower.replication.throttled.rate=1kB --broker 1");

    let words = ["cluster", "balance", "--drain", "2", "--concurrency", "2", "-y"];
    let drain = ConsumeProcess::spawn(&mut sandbox.command(&words));
    until("the partitions of b have passed a", TEST_TIMEOUT, || {
        let listed = run("topic replicas --json").json();
        let moving = listed["partitions"].as_array().unwrap();
        assert!(moving.len() <= 2, "{listed}");
        let topics = Vec::from_iter(moving.iter().map(|it| it["topic"].as_str().unwrap()));
        (topics == ["a", "c"]).then_some(())
    });
    run("config set follower.replication.throttled.rate=1GB --broker 1");
    assert_eq!(drain.wait().0, Some(0));
    let after = run("cluster balance --dry-run --json").json();
    assert_eq!(counts(&after, "before", "replicas"), [8, 0]);
}

#[test]
fn own_rate_of_a_broker_is_restored() {
    let sandbox = grown(2, "-p 2 -r 1");
    sandbox.run("config set leader.replication.throttled.rate=777000 --broker 1").assert_success();
    sandbox.cluster("balance --throttle 5MB -y").assert_success();
    let rates = sandbox.run("config get leader.replication.throttled.rate").assert_success().stdout;
    assert!(rates.contains("777000") && !rates.contains("5000000"), "{rates}");
}

#[test]
fn broker_that_is_down_must_be_started_or_drained() {
    let sandbox = grown(4, "-p 3 -r 3");
    sandbox.cluster("stop 3").assert_success();
    sandbox.cluster("balance -y").assert_failure(1, &["broker 3 has replicas", "--drain 3"]);
    sandbox.cluster("balance --drain 3,33 -y").assert_failure(1, &["broker 33"]);
    sandbox.cluster("balance --drain 3,4 -y").assert_failure(1, &["replication factor 3"]);
    sandbox.cluster("balance --throttle 50").assert_failure(2, &["50MB"]);
    sandbox.cluster("balance --drain 3 -y").assert_success();
    let again = sandbox.cluster("balance --drain 3 -y --json").assert_success().json();
    assert_eq!(counts(&again, "before", "replicas"), [3, 3, 3]);
}

#[test]
fn topic_is_spread_over_the_brokers_that_are_named() {
    let sandbox = grown(4, "-p 8 -r 3");
    sandbox.run("topic replicas t --on 1,2,3,4 -y").assert_success();
    let plan = sandbox.cluster("balance --dry-run --json").assert_success().json();
    assert_eq!(counts(&plan, "before", "replicas"), [6; 4]);
    assert_eq!(plan["moves"], json!([]));
}

#[test]
fn drain_replaces_the_copies_to_a_dead_broker() {
    let sandbox = grown(4, "-p 4 -r 2");
    sandbox.cluster("stop 4").assert_success();
    sandbox.run("topic replicas t -p 0 --assign 1:4 --no-wait -y").assert_success();
    sandbox.cluster("balance --drain 4 -y").assert_success();
    assert_eq!(sandbox.run("topic replicas --json").json()["partitions"], json!([]));
    let after = sandbox.cluster("balance --dry-run --json").assert_success().json();
    assert_eq!(counts(&after, "before", "replicas").iter().sum::<u64>(), 8);
}

#[test]
fn drain_cordons_a_dead_broker_removes_its_rates_and_names_what_it_keeps() {
    let sandbox = grown(4, "-p 1 -r 2");
    let run = |words: &str| sandbox.run(words).assert_success();
    run("config set follower.replication.throttled.rate=777000 --broker 4");
    run("topic config set t follower.replication.throttled.replicas=0:4");
    run("topic create lone --assign 4");
    run("topic create shared --assign 4:1");
    sandbox.cluster("stop 4").assert_success();
    run("topic replicas t -p 0 --assign 1:4 --no-wait -y");
    sandbox.cluster("balance --drain 4 --dry-run").assert_failure(1, &["cannot move lone-0"]);
    let drain = sandbox.cluster("balance --drain 4 -y").assert_failure(1, &["cannot move lone-0"]);
    let rest = run("cluster balance -y --json");
    assert_eq!(rest.json()["offline"], json!([{ "topic": "lone", "partition": 0 }]));
    assert!(rest.stderr.contains("were left out: lone-0"), "{}", rest.stderr);

    sandbox.cluster("start 4").assert_success();
    assert!(!run("config get follower.replication.throttled.rate").stdout.contains("777000"));
    let replicas = || counts(&run("cluster balance -y --json").json(), "after", "replicas");
    run("topic create late -p 5 -r 3");
    assert_eq!(replicas()[3], 1);

    let advice = drain.stderr.lines().find_map(|line| line.split_once("again, run: klog "));
    run(advice.unwrap_or_else(|| panic!("{}", drain.stderr)).1);
    assert_eq!(replicas(), [5; 4]);
}

#[test]
fn partitions_within_one_rack_are_named_and_spread() {
    let sandbox = Sandbox::new();
    let node = |(id, rack): (u8, &str)| format!("{{id: {id}, settings: {{broker.rack: {rack}}}}}");
    let nodes = [(1, "a"), (2, "a"), (3, "b")].map(node).join(", ");
    let file = sandbox.path("cluster.yaml");
    std::fs::write(&file, format!("nodes: [{nodes}]")).unwrap();
    sandbox.cluster(&format!("up -d --port auto -f {}", file.display())).assert_success();
    sandbox.run("topic create t --assign 1:2,1:3").assert_success();
    sandbox.run("topic create wide --assign 1:2:3").assert_success();
    let health = || sandbox.cluster("health --json").assert_success();
    let before = health();
    assert_eq!(before.json()["same_rack"], json!([{ "topic": "t", "partition": 0 }]));
    assert!(before.stderr.contains("the replicas of t-0 share a rack"), "{}", before.stderr);

    sandbox.cluster("balance -y").assert_success();
    assert_eq!(health().json()["same_rack"], json!([]));
    // The rack of a drained broker is not missed.
    sandbox.run("topic delete wide -y").assert_success();
    sandbox.cluster("balance --drain 3 -y").assert_success();
    assert_eq!(health().json()["same_rack"], json!([]));
}

#[test]
fn topic_that_is_created_during_a_drain_is_drained_too() {
    let sandbox = Sandbox::with_nodes(2);
    sandbox.run("topic create t --assign 2").assert_success();
    sandbox.produce("t", &format!("{}\n", "x".repeat(100_000)).repeat(60));
    let words = ["cluster", "balance", "--drain", "2", "--throttle", "1kB", "-y"];
    let drain = ConsumeProcess::spawn(&mut sandbox.command(&words));
    until("a partition moves", TEST_TIMEOUT, || {
        sandbox.run("topic replicas --json").json()["partitions"].get(0).cloned()
    });
    // As in a cluster that has no cordons.
    sandbox.run("config unset cordoned.log.dirs --broker 2").assert_success();
    sandbox.run("topic create late --assign 2").assert_success();
    sandbox.run("config set leader.replication.throttled.rate=1GB --broker 2").assert_success();
    sandbox.run("config set follower.replication.throttled.rate=1GB --broker 1").assert_success();
    assert_eq!(drain.wait().0, Some(0));
    let after = sandbox.cluster("balance --dry-run --json").assert_success().json();
    assert_eq!(counts(&after, "before", "replicas")[1], 0);
}
