//! `klog cluster trace`.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStderr, Stdio};

use klog::internal::protocol::api::k01_fetch::FetchRequest;
use klog::internal::protocol::api::k08_offset_commit::OffsetCommitRequest;
use klog::internal::protocol::api::k12_heartbeat::HeartbeatRequest;
use klog::internal::protocol::api::k15_describe_groups::DescribeGroupsRequest;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::{Fixture, add, hits, list_groups_fails, produce, produce_errors};
use crate::support::sandbox::Sandbox;

/// A running trace. It also exits when a failed test drops its pipes or its cluster.
struct Trace {
    child: Child,
    stderr: Lines<BufReader<ChildStderr>>,
}

impl Trace {
    fn attach(sandbox: &Sandbox, flags: &[&str]) -> Trace {
        let mut command = sandbox.command(&[&["cluster", "trace"], flags].concat());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut trace =
            Trace { stderr: BufReader::new(child.stderr.take().unwrap()).lines(), child };
        trace.expect("tracing node");
        trace
    }

    fn expect(&mut self, text: &str) {
        let line = self.stderr.next().unwrap().unwrap();
        assert!(line.contains(text), "{line}");
    }

    /// Returns the remaining stdout and stderr.
    fn stop(self) -> (String, Vec<String>) {
        self.stop_with_code(0)
    }

    fn stop_with_code(self, code: i32) -> (String, Vec<String>) {
        kill(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGTERM).unwrap();
        let output = self.child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        (String::from_utf8(output.stdout).unwrap(), self.stderr.map(Result::unwrap).collect())
    }

    /// Returns these fields of each line.
    fn fields(self, keys: &[&str]) -> Value {
        let lines: Vec<Value> =
            self.stop().0.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        lines
            .iter()
            .map(|line| Value::from_iter(keys.iter().map(|key| line[*key].clone())))
            .collect()
    }
}

#[test]
fn lines_show_results_and_hide_routine_requests() {
    let fixture = Fixture::new(1);
    let traces = [&["--json"][..], &["--json", "--all"], &["--json", "-g", "a b\n"], &[]]
        .map(|flags| Trace::attach(&fixture.sandbox, flags));
    fixture.add("--api Produce --error NOT_ENOUGH_REPLICAS --times 1");
    fixture.add("--api Heartbeat --disconnect");
    let mut connection = fixture.connect(1);
    let mut fetch = FetchRequest::default();
    add(&mut fetch.topics).topic_id = fixture.topic_id;
    add(&mut fetch.topics[0].partitions).partition_max_bytes = 1000;
    for _ in 0..2 {
        produce_errors(&mut connection, &[0, 1]);
        connection.call(16, &fetch);
    }
    connection
        .send(4, &HeartbeatRequest { group_id: "a b\n".to_owned(), ..HeartbeatRequest::default() })
        .unwrap();
    assert_eq!(connection.read_frame().unwrap(), None);

    let [default, all, group, text] = traces;
    let expected = json!([
        ["Produce", 9, ["orders"], "NOT_ENOUGH_REPLICAS", [1]],
        ["Produce", 9, ["orders"], "OK", []],
        ["Fetch", 16, ["orders"], "OK", []],
        ["Heartbeat", 4, [], "CLOSED", [2]],
    ]);
    assert_eq!(default.fields(&["api", "version", "topics", "result", "faults"]), expected);
    assert_eq!(
        all.fields(&["api"]),
        json!([["Produce"], ["Fetch"], ["Produce"], ["Fetch"], ["Heartbeat"]])
    );
    assert_eq!(group.fields(&["node", "client_id", "groups"]), json!([[1, "by hand", ["a b\n"]]]));
    let text = text.stop().0;
    assert!(
        text.contains(r#"Z node=1 client="by hand" Heartbeat v4 group="a b\n" CLOSED "#)
            && !text.contains("secret"),
        "{text}"
    );
}

#[test]
fn lines_show_partitions_offsets_and_acks() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    produce_errors(&mut connection, &[1]);
    let [json, text] = [&["--json"][..], &[]].map(|flags| Trace::attach(&fixture.sandbox, flags));

    produce_errors(&mut connection, &[0, 1]);
    let mut fetch = FetchRequest { session_epoch: 0, ..FetchRequest::default() };
    add(&mut fetch.topics).topic_id = fixture.topic_id;
    let partition = add(&mut fetch.topics[0].partitions);
    partition.partition = 1;
    partition.fetch_offset = 2;
    partition.partition_max_bytes = 1000;
    let session_id = connection.call(16, &fetch).session_id;
    connection.call(9, &produce(1, &[1]));
    // This fetch has its partition and offset only in the session.
    connection.call(16, &FetchRequest { session_id, session_epoch: 1, ..FetchRequest::default() });
    let mut commit = OffsetCommitRequest { group_id: "g".to_owned(), ..Default::default() };
    for (name, offset) in [("orders", 7), ("other", 0)] {
        let topic = add(&mut commit.topics);
        topic.name = name.to_owned();
        add(&mut topic.partitions).committed_offset = offset;
    }
    connection.call(8, &commit);

    let text = text.stop().0;
    for expected in [
        "Produce v9 topic=orders partition=0@0+1,1@1+1 acks=all OK",
        "Produce v9 topic=orders partition=1@2+1 acks=1 OK",
        "Fetch v16 topic=orders partition=1@2 OK",
        "OffsetCommit v8 group=g topic=orders,other partition=orders:0@7,other:0@0 ",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let lines = json.fields(&["acks", "partitions"]);
    let partitions = |records: Value| json!([{ "topic": "orders", "partition": 1, "offset": 2, "records": records }]);
    assert_eq!(lines[1], json!(["1", partitions(json!(1))]));
    assert_eq!(lines[2], json!([null, partitions(Value::Null)]));
}

#[test]
fn follows_nodes_until_the_cluster_is_removed() {
    let fixture = Fixture::new(3);
    let mut trace = Trace::attach(&fixture.sandbox, &["--json"]);
    fixture.sandbox.cluster("kill 2").assert_success();
    trace.expect("node 2 has stopped");
    fixture.sandbox.cluster("start 2").assert_success();
    trace.expect("tracing node 2");
    (1..=3).for_each(|node| assert!(!list_groups_fails(&mut fixture.connect(node))));
    let mut nodes: Vec<_> = trace
        .fields(&["node"])
        .as_array()
        .unwrap()
        .iter()
        .map(|line| line[0].as_i64().unwrap())
        .collect();
    nodes.sort_unstable();
    assert_eq!(nodes, [1, 2, 3]);

    let stopped = Trace::attach(&fixture.sandbox, &[]);
    let mut abandoned = Trace::attach(&fixture.sandbox, &[]);
    fixture.sandbox.cluster("pause --hang 3").assert_success();
    assert_eq!(stopped.stop().0, "");
    fixture.sandbox.cluster("down").assert_success();
    fixture.sandbox.cluster("rm -y").assert_success();
    assert!(abandoned.child.wait().unwrap().success());
}

#[test]
fn a_slow_reader_loses_counted_lines_and_blocks_no_request() {
    let fixture = Fixture::new(1);
    let trace = Trace::attach(&fixture.sandbox, &["--json"]);
    let mut connection = fixture.connect(1);
    fixture.add("--error NOT_COORDINATOR");
    // Each line has about 25 kB, so these exceed the pipe, one response and the node's queue
    // together.
    let request = DescribeGroupsRequest {
        groups: (0..100).map(|index| format!("{index:0250}")).collect(),
        ..Default::default()
    };
    (0..400).for_each(|_| drop(connection.call(5, &request)));
    let (stdout, stderr) = trace.stop_with_code(1);
    let losses = stderr.iter().filter_map(|line| line.strip_prefix("klog: lost "));
    let lost_count: usize =
        losses.map(|line| line.split(' ').next().unwrap().parse::<usize>().unwrap()).sum();
    assert!(lost_count > 0);
    assert_eq!(stdout.lines().count() + lost_count, 400);
}

#[test]
fn authentication_can_fail_and_shows_no_credentials() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto --sasl PLAIN").assert_success();
    let trace = Trace::attach(&sandbox, &["--all"]);
    sandbox.cluster("fault add --api ApiVersions --delay 1ms --times 1").assert_success();
    sandbox.run("topic list").assert_success();
    sandbox
        .cluster("fault add --api SaslAuthenticate --error SASL_AUTHENTICATION_FAILED --times 1")
        .assert_success();
    sandbox.run("topic list").assert_failure(1, &[]);
    assert_eq!(hits(&sandbox), [1, 1]);
    let state =
        klog::cluster::Cluster::peek(&klog::cluster::Home::at(&sandbox.clusters().join("dev")))
            .unwrap();
    let text = trace.stop().0;
    assert!(!text.contains(state.client_config("").security.password.reveal()), "{text}");
    for expected in [
        "SaslHandshake v1 OK",
        "SaslAuthenticate v2 OK",
        "SaslAuthenticate v2 SASL_AUTHENTICATION_FAILED",
    ] {
        assert!(text.contains(expected), "{text}");
    }
}
