//! What `klog group wait` and `klog topic wait` do only on local clusters.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Stdio};

use klog::internal::protocol::api::k01_fetch::{
    FetchRequest, RequestForgottenTopicsData, RequestPartition, RequestTopic,
};
use nix::sys::signal::Signal;

use crate::support::Node;
use crate::support::consume_process::ConsumeProcess;
use crate::support::member::Member;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{CommandOutput, Sandbox};

const NOT_FETCHED: &str = "has not fetched it since its assignment";

/// Starts a node with the topic `t`, which has two partitions, and loads the group coordinator.
fn start() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto --set offsets.topic.num.partitions=1").assert_success();
    sandbox.run("topic create t -p 2").assert_success();
    sandbox.run("group reset idle -t t --to 0 -y").assert_success();
    sandbox
}

fn connect(sandbox: &Sandbox) -> RawConnection {
    RawConnection::connect(&sandbox.brokers()).unwrap()
}

fn join(sandbox: &Sandbox, group: &str) -> Member {
    let mut member = Member::join(connect(sandbox), group, &["t"]);
    member.sync(&[("t", 0), ("t", 1)]);
    member
}

fn fetch(partitions: &[i32], fetch_offset: i64) -> FetchRequest {
    let partitions = partitions.iter().map(|partition| RequestPartition {
        partition: *partition,
        fetch_offset,
        partition_max_bytes: 1000,
        ..RequestPartition::default()
    });
    let topic = RequestTopic {
        topic: "t".into(),
        partitions: partitions.collect(),
        ..RequestTopic::default()
    };
    // The long wait keeps a slow test from looking like a pause of the consumer.
    FetchRequest { topics: vec![topic], max_wait_ms: 600_000, ..FetchRequest::default() }
}

fn check(sandbox: &Sandbox) -> CommandOutput {
    sandbox.run("group wait g --ready --timeout 0s --json")
}

#[track_caller]
fn assert_missing(sandbox: &Sandbox, words: &[&str]) {
    sandbox.run("group wait g --ready --timeout 0s").assert_failure(1, words);
}

/// A process that is killed when the test ends.
struct Background(Child);

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn spawn(sandbox: &Sandbox, words: &str) -> Background {
    let mut command = sandbox.command(&words.split(' ').collect::<Vec<_>>());
    Background(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
}

#[test]
fn ready_needs_a_valid_fetch_of_each_partition_since_the_assignment() {
    let sandbox = start();
    assert_missing(&sandbox, &["it does not exist"]);
    let mut member = Member::join(connect(&sandbox), "g", &["t"]);
    assert_missing(&sandbox, &["its state is CompletingRebalance"]);
    member.sync(&[("t", 0)]);
    assert_missing(&sandbox, &["t-1: it is not assigned"]);
    member.rejoin();
    member.sync(&[("t", 0), ("t", 1)]);
    assert_missing(&sandbox, &["t-0: client 'by hand'", NOT_FETCHED]);

    let mut conn = connect(&sandbox);
    conn.call(11, &fetch(&[0], 0));
    assert_missing(&sandbox, &["group 'g': t-1", NOT_FETCHED]);
    conn.call(11, &fetch(&[1], 7));
    assert_missing(&sandbox, &["t-1: client 'by hand' cannot read at offset 7"]);
    let session_id =
        conn.call(11, &FetchRequest { session_epoch: 0, ..fetch(&[0, 1], 0) }).session_id;
    assert_eq!(check(&sandbox).assert_success().json()["partitions"], 2);
    sandbox
        .run("group wait g --ready --members 2 --timeout 0s")
        .assert_failure(1, &["1 of 2 members"]);
    sandbox
        .run("group wait g --ready -t other --timeout 0s")
        .assert_failure(1, &["'other' does not exist"]);

    member.rejoin();
    member.sync(&[("t", 0), ("t", 1)]);
    assert_missing(&sandbox, &["t-0", "t-1", NOT_FETCHED]);
    let forgotten =
        RequestForgottenTopicsData { topic: "t".into(), partitions: vec![1], ..Default::default() };
    let incremental = FetchRequest { session_id, session_epoch: 1, ..fetch(&[], 0) };
    conn.call(11, &FetchRequest { forgotten_topics_data: vec![forgotten], ..incremental });
    assert_missing(&sandbox, &["group 'g': t-1", NOT_FETCHED]);

    // The node delays this request for longer than the test runs.
    let delayed = FetchRequest { session_id, session_epoch: 2, min_bytes: 1, ..fetch(&[1], 0) };
    conn.send(11, &delayed).unwrap();
    sandbox.run("group wait g --ready").assert_success();
}

#[test]
fn ready_needs_a_consumer_that_is_still_fetching() {
    let sandbox = start();
    let _member = join(&sandbox, "g");
    let mut conn = connect(&sandbox);
    conn.call(11, &FetchRequest { max_wait_ms: 0, ..fetch(&[0, 1], 0) });
    assert_missing(&sandbox, &["t-0: client 'by hand' has stopped fetching it"]);

    conn.send(11, &FetchRequest { min_bytes: 1, ..fetch(&[0, 1], 0) }).unwrap();
    let stderr = sandbox.run("group wait g --ready").assert_success().stderr;
    assert!(stderr.contains("is ready in 2 partitions of 't'"), "{stderr}");

    // The member stays in the group, and the node still delays its fetch.
    drop(conn);
    assert_missing(&sandbox, &[NOT_FETCHED]);
}

#[test]
fn waits_cover_a_topic_that_matches_a_pattern_before_it_is_assigned() {
    let sandbox = start();
    let words = "consume -r t.* -g g -X group.protocol=consumer";
    let consumer = ConsumeProcess::spawn(&mut sandbox.command(&Vec::from_iter(words.split(' '))));
    sandbox.run("group wait g --ready").assert_success();
    consumer.signal(Signal::SIGSTOP);

    sandbox.run("topic create other t2 -p 1").assert_success();
    sandbox.produce("other", "a\n");
    sandbox.produce("t2", "a\n");
    sandbox.run("group wait g --ready --timeout 0s").assert_failure(1, &["group 'g'"]);
    let output = sandbox.run("group wait g --timeout 0s").assert_failure(1, &["t2-0"]);
    assert!(!output.stderr.contains("other-0"), "{output:?}");
}

#[test]
fn wait_for_a_group_without_members_names_what_it_checked() {
    let sandbox = start();
    let output = sandbox.run("group wait idle -q --json").assert_success();
    assert_eq!(output.json()["topics"], serde_json::json!(["t"]));
    for words in ["has no members", "only 't'", "with -t"] {
        assert!(output.stderr.contains(words), "{output:?}");
    }
    assert_eq!(sandbox.run("group wait idle -q -t t").assert_success().stderr, "");
}

#[test]
fn fetch_that_began_before_the_member_joined_is_no_evidence() {
    let sandbox = start();
    let both = fetch(&[0, 1], 0);
    // An earlier test has used the group.
    join(&sandbox, "g").leave();
    let mut earlier = connect(&sandbox);
    earlier.call(11, &both);
    let _member = join(&sandbox, "g");
    earlier.call(11, &both);
    assert_missing(&sandbox, &[NOT_FETCHED]);

    let mut own = connect(&sandbox);
    own.call(11, &both);
    check(&sandbox).assert_success();
}

#[test]
fn each_member_of_another_group_accounts_for_one_fetch() {
    let sandbox = start();
    let fetching = || {
        let mut conn = connect(&sandbox);
        conn.call(11, &fetch(&[0, 1], 0));
        conn
    };
    let _before = (join(&sandbox, "before"), fetching());
    let _member = join(&sandbox, "g");
    let after = join(&sandbox, "after");
    let _first = fetching();
    assert_missing(&sandbox, &["may be those of a member of group 'after'"]);
    let second = fetching();
    check(&sandbox).assert_success();

    drop(second);
    assert_missing(&sandbox, &["group 'after'"]);
    // A member that has crashed is still in its group.
    drop(after);
    check(&sandbox).assert_success();
}

#[test]
fn fetch_of_another_process_is_no_evidence() {
    let sandbox = start();
    let _member = join(&sandbox, "g");
    sandbox.produce("t -p 0", "a\n");
    let words = ["consume", "t", "-o", "start", "-X", "client.id=by hand"];
    let mut other = ConsumeProcess::spawn(&mut sandbox.command(&words));
    other.expect("a");
    assert_missing(&sandbox, &["t-0", "t-1", NOT_FETCHED]);

    let mut own = connect(&sandbox);
    own.call(11, &fetch(&[0, 1], 0));
    check(&sandbox).assert_success();
}

#[test]
fn consumer_that_starts_at_the_end_gets_the_record_after_ready() {
    let sandbox = start();
    // All have the default client id, and keep reading.
    let mut others = vec![spawn(&sandbox, "consume t")];
    for (group, flags) in [
        ("classic", "-o end -X group.protocol=classic -g"),
        ("consumer", "-o end -X group.protocol=consumer -g"),
        ("share", "--share"),
    ] {
        let mut consumer = spawn(&sandbox, &format!("consume t {flags} {group}"));
        sandbox.run(&format!("group wait {group} --ready")).assert_success();
        sandbox.produce("t", group);
        let mut lines = BufReader::new(consumer.0.stdout.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == group));
        others.push(consumer);
    }
}

#[test]
fn ready_is_rejected_where_it_cannot_work() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    let run = |flags: &str| sandbox.run(&format!("-b {} group wait g {flags}", node.address()));
    run("--ready").assert_failure(1, &["only on a running local cluster"]);
    run("--ready --members 0").assert_failure(2, &["at least one member"]);
}

#[test]
fn waits_match_no_fault() {
    let sandbox = start();
    sandbox.produce("t -p 0", "a\n");
    for api in ["Fetch", "Metadata", "ListOffsets", "OffsetFetch"] {
        sandbox.cluster(&format!("fault add --api {api} --disconnect --times 1")).assert_success();
    }
    sandbox.run("topic wait t --records 1").assert_success();
    sandbox
        .run("group wait idle --timeout 0s -X client.id=mine")
        .assert_failure(1, &["committed offset 0 of 1"]);

    let list = sandbox.cluster("fault list --json").json();
    let hits: Vec<_> =
        list["faults"].as_array().unwrap().iter().map(|it| it["hits"].as_u64()).collect();
    assert_eq!(hits, [Some(0); 4]);
}

/// Starts a wait on the cluster `dev`, and returns when it has found no broker.
fn spawn_before_brokers(sandbox: &Sandbox, words: &str) -> Background {
    let words = format!("{words} --timeout 60s");
    let mut command = sandbox.command(&words.split(' ').collect::<Vec<_>>());
    command.env("KLOG_CLUSTER", "dev").stdout(Stdio::null()).stderr(Stdio::piped());
    let mut wait = Background(command.spawn().unwrap());
    let mut line = String::new();
    BufReader::new(wait.0.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("waiting for a broker"), "{words}: {line}");
    wait
}

#[test]
fn a_timeout_that_is_set_also_covers_a_secured_cluster_that_does_not_exist_yet() {
    let sandbox = Sandbox::new();
    let mut wait = spawn_before_brokers(&sandbox, "topic wait t --records 1");
    sandbox.cluster("up -d -n 1 --port auto --tls --sasl SCRAM-SHA-256").assert_success();
    sandbox.run("topic create t").assert_success();
    sandbox.produce("t", "a\n");
    let mut stderr = String::new();
    wait.0.stderr.as_mut().unwrap().read_to_string(&mut stderr).unwrap();
    assert!(wait.0.wait().unwrap().success(), "{stderr}");
}

#[test]
fn a_timeout_that_is_set_also_covers_brokers_that_are_down() {
    let sandbox = start();
    sandbox.produce("t -p 0", "a\n");
    sandbox.run("group reset idle -t t --to latest -y").assert_success();
    let brokers = sandbox.brokers();
    sandbox.cluster("stop 1").assert_success();
    let words = format!("topic wait t --records 1 -b {brokers}");
    for flag in ["", " --timeout 0s"] {
        let failed = sandbox.run(&format!("{words}{flag}")).assert_failure(1, &[&brokers]);
        assert!(!failed.stderr.contains("waiting for a broker"), "{failed:?}");
    }
    sandbox.run(&format!("{words} --timeout 1s")).assert_failure(1, &["timed out", &brokers]);

    let waits = [
        words,
        format!("group wait idle -b {brokers}"),
        format!("group wait g --ready -b {brokers}"),
        "topic wait t --records 1".to_owned(),
    ];
    let waits = waits.map(|words| spawn_before_brokers(&sandbox, &words));
    sandbox.cluster("start 1").assert_success();
    sandbox.run("group wait idle --timeout 60s").assert_success(); // the coordinator has loaded
    let _member = join(&sandbox, "g");
    let mut conn = connect(&sandbox);
    conn.call(11, &fetch(&[0, 1], 0));
    for mut wait in waits {
        assert!(wait.0.wait().unwrap().success());
    }
}

#[test]
fn a_wait_does_not_retry_an_untrusted_certificate() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto --tls").assert_success();
    sandbox.run("topic create t").assert_success();
    let words = format!("topic wait t --records 0 --timeout 1h -b {}", sandbox.brokers());
    sandbox.run(&words).assert_success();

    let failed = Sandbox::new()
        .run(&format!("{words} -X security.protocol=SSL"))
        .assert_failure(1, &["unknown issuer"]);
    assert!(!failed.stderr.contains("waiting for a broker"), "{failed:?}");
}
