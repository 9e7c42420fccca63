//! `klog topic wait` and `klog group wait`.

use std::process::{Child, Stdio};

use crate::support::Node;
use crate::support::raw::RawConnection;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::txn::{TOPIC, add_partition, end, init, produce};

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
