//! `klog topic wait` and `klog group wait`.

use std::process::{Child, Stdio};

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k23_offset_for_leader_epoch::{
    self as k23, OffsetForLeaderEpochRequest,
};

use crate::support::member::{Member, commit};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::txn::{TOPIC, add_partition, end, init, produce};
use crate::support::{Node, TEST_TIMEOUT, until};

struct Broker {
    node: Node,
    sandbox: Sandbox,
}

impl Broker {
    fn start() -> Broker {
        Broker { node: Node::start(), sandbox: Sandbox::new() }
    }

    /// Starts `klog WORDS…`, in which `TOPIC` stands for the topic of the raw requests.
    fn spawn(&self, words: &str) -> Child {
        let words = format!("-b {} {}", self.node.address(), words.replace("TOPIC", TOPIC));
        self.sandbox
            .command(&words.split(' ').collect::<Vec<_>>())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    }

    fn run(&self, words: &str) -> CommandOutput {
        finish(self.spawn(words))
    }

    fn produce(&self, flags: &str, lines: &str) {
        self.sandbox.produce(&format!("-b {} {TOPIC} {flags}", self.node.address()), lines);
    }
}

fn finish(child: Child) -> CommandOutput {
    CommandOutput::from_output(&child.wait_with_output().unwrap())
}

#[test]
fn markers_and_aborted_records_are_neither_counted_nor_awaited() {
    let broker = Broker::start();
    broker
        .run("topic wait TOPIC --records 0 --timeout 0s")
        .assert_failure(1, &["timed out", "does not exist"]);
    broker.run("group wait g --timeout 0s").assert_failure(1, &["group 'g': it does not exist"]);
    let topic_wait = broker.spawn("topic wait TOPIC --records 2 --json");
    let group_wait = broker.spawn("group wait g -t TOPIC");
    broker.run("topic create TOPIC -p 2").assert_success();
    broker.produce("-p 0 --txn first", "a\nb\n");
    assert_eq!(finish(topic_wait).assert_success().json()["records"], 2);

    broker.run("group reset g -t TOPIC:0 --to 1 -y").assert_success();
    broker.run("group wait g --timeout 50ms").assert_failure(1, &["-0: committed offset 1 of 3"]);
    broker.run("group reset g -t TOPIC:0 --to 2 -y").assert_success();
    finish(group_wait).assert_success();

    let mut conn = RawConnection::connect(broker.node.address()).unwrap();
    let producer = init(&mut conn);
    add_partition(&mut conn, &producer);
    produce(&mut conn, 9, &producer, 0);
    broker
        .run("topic wait TOPIC --records 3 --timeout 0s")
        .assert_failure(1, &["2 of 3 records", "open transaction"]);
    broker
        .run("group wait g --timeout 0s")
        .assert_failure(1, &["a transaction is open at offset 3"]);
    end(&mut conn, &producer, false);
    assert_eq!(broker.run("group wait g --json").assert_success().json()["partitions"], 2);
    broker
        .run("topic wait TOPIC --records 3 --timeout 50ms")
        .assert_failure(1, &["2 of 3 records"]);

    broker.produce("-p 1", "c\n");
    broker
        .run("group wait g --timeout 0s")
        .assert_failure(1, &["-1: no committed offset, end offset 1"]);
    broker
        .run("group wait g -t missing --timeout 0s")
        .assert_failure(1, &["'missing' does not exist"]);
}

#[test]
fn group_wait_follows_members_and_their_commits() {
    let broker = Broker::start();
    broker.produce("--create", "a\nb\n");
    let mut consumer =
        broker.spawn("consume TOPIC -g g -o beginning -X auto.commit.interval.ms=20");
    drop(consumer.stdout.take().map(|mut stdout| {
        std::thread::spawn(move || std::io::copy(&mut stdout, &mut std::io::sink()))
    }));
    let results =
        ["group wait g --members 1", "group wait g", "group wait g --members 2 --timeout 0s"]
            .map(|words| broker.run(words));
    consumer.kill().unwrap();
    consumer.wait().unwrap();
    let [one_member, caught_up, two_members] = results;
    one_member.assert_success();
    caught_up.assert_success();
    two_members.assert_failure(1, &["1 of 2 members", "Stable"]);
}

/// A node behind a proxy, which changes the cluster between two checks of a wait.
struct Interleaved {
    proxy: ProxiedNode,
    sandbox: Sandbox,
}

impl Interleaved {
    fn start() -> Interleaved {
        Interleaved {
            proxy: ProxiedNode::with_arguments(&["--set", "log.cleaner.backoff.ms=20"]),
            sandbox: Sandbox::new(),
        }
    }

    fn run(&self, words: &str) -> CommandOutput {
        self.sandbox.run(&format!("-b {} {words}", self.proxy.address))
    }

    /// Returns a command that appends `count` records to a topic, which it creates if necessary.
    fn append(&self, topic: &str, count: usize) -> String {
        let path = self.sandbox.path(&format!("{count}.txt"));
        std::fs::write(&path, "a\n".repeat(count)).unwrap();
        format!("produce -q --create {topic} -l {}", path.display())
    }

    fn prepare(&self, commands: &[&str]) {
        for words in commands {
            self.run(words).assert_success();
        }
    }

    fn connect(&self) -> RawConnection {
        RawConnection::connect(self.proxy.node.address()).unwrap()
    }

    /// Creates the compacted topic `t` with the keys `a` and `b`.
    fn create_compacted(&self) {
        let configs = "-c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0";
        self.prepare(&[&format!("topic create t {configs}")]);
        self.sandbox.produce(&format!("-b {} t -K =", self.proxy.address), "a=kept\nb=old\n");
    }

    /// Holds the next `api` request until `b` is overwritten and compacted, and `c` is added.
    fn compact_before(&self, api: ApiKey) {
        let address = self.proxy.node.address().to_owned();
        self.proxy.before(api, move |_, _| {
            let sandbox = Sandbox::new();
            for line in ["b=new\n", "c=new\n"] {
                sandbox.produce(&format!("-b {address} t -K ="), line);
            }
            until("the topic is compacted", TEST_TIMEOUT, || {
                let consumed = sandbox.run(&format!("-b {address} consume t -e")).assert_success();
                (!consumed.stdout.contains("old")).then_some(())
            });
        });
    }

    /// Runs a group wait. Each step runs before one of its checks, from the second on.
    fn wait(&self, words: &str, steps: &[&[&str]]) -> CommandOutput {
        self.proxy.before(ApiKey::DescribeGroups, |_, _| ());
        for step in steps {
            let commands: Vec<String> = step.iter().map(|words| (*words).to_owned()).collect();
            let address = self.proxy.node.address().to_owned();
            self.proxy.before(ApiKey::DescribeGroups, move |_, klog| {
                for words in &commands {
                    match words.split(' ').collect::<Vec<_>>()[..] {
                        // 'group reset' would describe the group, and so start the next step.
                        ["commit", group, topic, offset] => {
                            let mut conn = RawConnection::connect(&address).unwrap();
                            commit(&mut conn, group, topic, offset.parse().unwrap());
                        }
                        ref words => klog(words),
                    }
                }
            });
        }
        let output = self.run(words);
        assert!(self.proxy.all_hooks_ran(), "the wait ended early: {}", output.stderr);
        output
    }
}

#[test]
fn topic_stays_awaited_after_its_consumer_has_left() {
    let test = Interleaved::start();
    test.prepare(&[&test.append("first", 1), &test.append("second", 1)]);
    test.prepare(&["group reset g -t first --to 1 -y"]);
    let mut member = Member::join(test.connect(), "g", &["first", "second"]);
    member.sync(&[("first", 0), ("second", 0)]);

    test.proxy.before(ApiKey::DescribeGroups, |_, _| ());
    test.proxy.before(ApiKey::DescribeGroups, move |_, _| member.leave());
    test.wait("group wait g", &[&["commit g second 1"]]).assert_success();
}

#[test]
fn rebalance_that_hides_the_subscriptions_keeps_it_waiting() {
    let test = Interleaved::start();
    test.prepare(&[&test.append("first", 1), &test.append("second", 1)]);
    test.prepare(&["group reset g -t first --to 1 -y"]);
    let _member = Member::join(test.connect(), "g", &["first", "second"]);
    test.run("group wait g --timeout 0s").assert_failure(1, &["timed out"]);
    test.run("group wait g -t first --timeout 0s").assert_success();
}

#[test]
fn records_that_vanish_do_not_count_as_committed() {
    let test = Interleaved::start();
    for topic in ["trimmed", "recreated", "deleted", "done"] {
        test.prepare(&[
            &test.append(topic, 3),
            &format!("group reset {topic} -t {topic} --to 1 -y"),
        ]);
    }
    test.prepare(&["topic create other", "group reset deleted -t other --to 0 -y"]);

    test.wait("group wait trimmed", &[&["topic trim trimmed -o 3 -y"]])
        .assert_failure(1, &["trimmed-0: the records from offset 1 until 3 were deleted"]);
    // Records that were gone at the start are not awaited.
    test.run("group wait trimmed --timeout 0s").assert_success();

    let recreate =
        ["topic delete recreated -y", &test.append("recreated", 3), "commit recreated recreated 3"];
    test.wait("group wait recreated", &[&recreate]).assert_failure(1, &["created again"]);
    test.wait(
        "group wait deleted",
        &[&["topic delete deleted -y"], &[], &["topic create deleted"]],
    )
    .assert_failure(1, &["created again"]);

    test.wait("group wait done", &[&["commit done done 3", "topic trim done -o 3 -y"]])
        .assert_success();
}

#[test]
fn offset_past_the_end_stays_invalid_when_the_log_grows() {
    let test = Interleaved::start();
    test.prepare(&[&test.append("t", 1), "group reset g -t t --to 0 -y"]);
    commit(&mut test.connect(), "g", "t", 3);
    test.wait("group wait g", &[&[&test.append("t", 3)], &["commit g t 4"]]).assert_success();
}

#[test]
fn records_are_followed_through_repartition_topics() {
    let test = Interleaved::start();
    test.prepare(&[
        &test.append("input", 1),
        "topic create app-a-repartition",
        "topic create app-b-repartition",
        "group reset app -t input --to 0 -y",
        // This one belongs to another application.
        &test.append("app-v2-a-repartition", 1),
        "group reset app-v2 -t input --to 0 -y",
    ]);
    let to_a = test.append("app-a-repartition", 1);
    let to_b = test.append("app-b-repartition", 1);
    let steps: [&[&str]; 3] = [
        &[&to_a, "commit app input 1"],
        &[&to_b, "commit app app-a-repartition 1"],
        // The second record in the first topic comes from later input.
        &[&to_a, "commit app app-b-repartition 1"],
    ];
    test.wait("group wait app -t input", &steps).assert_success();
    test.run("group wait app --timeout 0s")
        .assert_failure(1, &["app-a-repartition-0: committed offset 1 of 2"]);
}

#[test]
fn last_record_is_found_before_many_aborted_ones() {
    let broker = Broker::start();
    broker.produce("--create", "a\nb\n");
    let mut conn = RawConnection::connect(broker.node.address()).unwrap();
    let producer = init(&mut conn);
    add_partition(&mut conn, &producer);
    for sequence in 0..40 {
        produce(&mut conn, 9, &producer, sequence);
    }
    end(&mut conn, &producer, false);

    broker.run("group reset g -t TOPIC --to 2 -y").assert_success();
    broker.run("group wait g").assert_success();
    broker.run("group reset g -t TOPIC --to 1 -y").assert_success();
    broker.run("group wait g --timeout 0s").assert_failure(1, &["committed offset 1 of 43"]);
}

#[test]
fn topic_wait_does_not_count_deleted_records() {
    let test = Interleaved::start();
    test.prepare(&[&test.append("t", 2)]);
    let append = test.append("t", 2);
    // The first check has counted the records when it sends ListOffsets after its Fetch.
    test.proxy.before(ApiKey::Fetch, |_, _| ());
    test.proxy.before(ApiKey::ListOffsets, move |_, klog| {
        klog(&["topic", "trim", "t", "-o", "2", "-y"]);
        klog(&append.split(' ').collect::<Vec<_>>());
    });
    test.run("topic wait t --records 4 --timeout 5s").assert_failure(1, &["timed out"]);
}

#[test]
fn commit_of_other_records_after_a_truncation_is_no_evidence() {
    let test = Interleaved::start();
    test.prepare(&[&test.append("t", 3), "group reset g -t t --to 0 -y"]);
    // The log has grown to the same end again, so only the end of the old epoch has changed.
    let partitions =
        vec![k23::ResponsePartition { leader_epoch: 0, end_offset: 1, ..Default::default() }];
    let topics = vec![k23::ResponseTopic { topic: "t".into(), partitions }];
    test.proxy.mock::<OffsetForLeaderEpochRequest>(k23::OffsetForLeaderEpochResponse {
        topics,
        ..Default::default()
    });
    test.wait("group wait g", &[&["commit g t 3"]])
        .assert_failure(1, &["t-0: the log was truncated to offset 1"]);
}

#[test]
fn record_that_compaction_removes_is_still_awaited() {
    let test = Interleaved::start();
    test.create_compacted();
    test.prepare(&["group reset g -t t --to 0 -y"]);
    test.proxy.before(ApiKey::DescribeGroups, |_, _| ());
    test.compact_before(ApiKey::DescribeGroups);
    test.wait("group wait g", &[&["commit g t 1"], &["commit g t 3"]]).assert_success();
}

#[test]
fn record_that_compaction_removes_is_not_counted() {
    let test = Interleaved::start();
    test.create_compacted();
    test.proxy.before(ApiKey::Fetch, |_, _| ());
    test.compact_before(ApiKey::ListOffsets);
    // The wait reads four records, of which three remain.
    test.run("topic wait t --records 4 --timeout 5s").assert_failure(1, &["timed out"]);
}
