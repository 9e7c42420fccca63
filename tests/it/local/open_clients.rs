//! Resets and restores of a local cluster whose clients stay open.

use std::fs;

use klog::internal::protocol::api::k01_fetch::{self as fetch, FetchRequest};
use klog::internal::protocol::api::k02_list_offsets::{self as list, ListOffsetsRequest};
use klog::internal::protocol::api::k08_offset_commit::{self as commit, OffsetCommitRequest};
use klog::internal::protocol::error::ErrorCode;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::support::consume_process::ConsumeProcess;
use crate::support::member::Member;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::txn::{self, TOPIC};
use crate::support::{TEST_TIMEOUT, until};

const KEEP_TOPICS: &str = "reset --keep-topics -y";
const SETTINGS: &str =
    "settings: {offsets.topic.num.partitions: 3, transaction.state.log.num.partitions: 2}";

/// `yaml` can use the files `seed.txt` and `seeded.avsc`.
fn start(nodes: usize, yaml: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let file = sandbox.path("cluster.yaml");
    fs::write(&file, format!("{SETTINGS}\n{yaml}")).unwrap();
    fs::write(sandbox.path("seed.txt"), "seed\n").unwrap();
    fs::write(sandbox.path("seeded.avsc"), r#""string""#).unwrap();
    sandbox
        .cluster(&format!("up -d -n {nodes} --port auto -f {}", file.display()))
        .assert_success();
    sandbox
}

fn stdout(sandbox: &Sandbox, words: &str) -> String {
    sandbox.run(words).assert_success().stdout
}

fn consumer(sandbox: &Sandbox, words: &str) -> ConsumeProcess {
    let words: Vec<&str> = ["consume"].into_iter().chain(words.split(' ')).collect();
    ConsumeProcess::spawn(&mut sandbox.command(&words))
}

fn connections(sandbox: &Sandbox) -> Vec<RawConnection> {
    sandbox.brokers().split(',').map(|address| RawConnection::connect(address).unwrap()).collect()
}

fn describe(sandbox: &Sandbox, group: &str) -> Value {
    sandbox.run(&format!("group describe {group} --json")).json()["groups"][0].clone()
}

/// Fetches from the only partition. The long wait makes it count as a running consumer afterwards.
fn fetch_from(conn: &mut RawConnection, fetch_offset: i64, max_wait_ms: i32) -> ErrorCode {
    let partition = fetch::RequestPartition {
        fetch_offset,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let topic = fetch::RequestTopic {
        topic: TOPIC.into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = FetchRequest { max_wait_ms, topics: vec![topic], ..Default::default() };
    conn.call(11, &request).responses[0].partitions[0].error_code.into()
}

#[test]
fn keep_topics_deletes_only_records_and_faults() {
    let sandbox = start(
        3,
        "topics: {orders: {partitions: 1, replicas: 3}, gone: {partitions: 1}}\n\
         schemas: [{subject: seeded, file: seeded.avsc}]\n\
         seeds: [{topic: orders, file: seed.txt}]",
    );
    stdout(&sandbox, "topic create prices -p 2 -r 3 -c cleanup.policy=compact");
    stdout(&sandbox, "topic delete gone -y");
    stdout(&sandbox, &format!("schema register added {}", sandbox.path("seeded.avsc").display()));
    sandbox.produce("prices -K =", "tea=1\nmilk=2\n");
    sandbox.produce("orders", "a\nb\n");
    stdout(&sandbox, "group reset billing -t orders --to 1 -y");
    stdout(&sandbox, "consume orders --share workers -c 1");
    sandbox.cluster("fault add --api Fetch --error NOT_LEADER_OR_FOLLOWER").assert_success();
    sandbox.cluster("pause 3").assert_success();
    let processes = sandbox.nodes();

    sandbox.cluster("reset --keep-topics").assert_failure(1, &["delete all records"]);
    let result = sandbox.cluster(&format!("{KEEP_TOPICS} --json")).assert_success().json();
    assert_eq!(result["not_empty"], json!([]));
    assert_eq!(sandbox.nodes(), processes);
    assert_eq!(stdout(&sandbox, "consume orders -e -f %o=%s"), "3=seed");
    assert_eq!(stdout(&sandbox, "consume prices gone -e"), "");
    assert!(stdout(&sandbox, "topic config get prices").contains("compact"));
    assert!(stdout(&sandbox, "consume _schemas -e").contains("added"));
    assert_eq!(describe(&sandbox, "billing")["partitions"][0]["committed"], 3);
    assert_eq!(stdout(&sandbox, "consume orders --share workers -e -f %o=%s"), "3=seed");

    sandbox.cluster("kill 2").assert_success();
    sandbox.cluster(KEEP_TOPICS).assert_success();
    assert_eq!(sandbox.state_of(2), "running");
    assert_eq!(stdout(&sandbox, "consume orders -e -f %o=%s"), "4=seed");
}

#[test]
fn members_get_each_record_once_across_keep_topics() {
    let sandbox = start(1, "topics: {orders: {partitions: 1}}");
    let kinds = ["-g classic", "-g modern -X group.protocol=consumer", "--share workers"];
    let mut consumers =
        kinds.map(|kind| consumer(&sandbox, &format!("orders -o beginning {kind}")));
    for round in 1..=3 {
        let line = format!("record-{round}\n");
        sandbox.produce("orders", &line);
        for consumer in &mut consumers {
            consumer.expect(&line);
        }

        sandbox.cluster(KEEP_TOPICS).assert_success();
        for group in ["classic", "modern"] {
            let described = describe(&sandbox, group);
            assert_eq!(described["partitions"][0]["committed"], round, "{described}");
            assert_eq!(described["state"], "Stable");
        }
        stdout(&sandbox, "group wait workers --timeout 0s");
    }
}

#[test]
fn keep_topics_leaves_no_consumer_below_the_start_offset() {
    let sandbox = start(1, "topics: {orders: {partitions: 1}}");
    sandbox.produce("orders", "first\n");
    let mut member = consumer(&sandbox, "orders -g billing -o beginning -X client.id=slow");
    member.expect("first\n");
    member.signal(Signal::SIGSTOP);
    // A fetch that is already waiting returns only one of them.
    sandbox.produce("orders", "second\n");
    sandbox.produce("orders", "third\n");
    let mut unassigned = connections(&sandbox).remove(0);
    assert_eq!(fetch_from(&mut unassigned, 2, 600_000), ErrorCode::None);

    let named = ["client 'slow' of group 'billing' is at", "client 'by hand' is at offset 2 of 3"];
    sandbox.cluster(&format!("{KEEP_TOPICS} --timeout 200ms")).assert_failure(1, &named);
    assert_eq!(stdout(&sandbox, "consume orders -e"), "first\nsecond\nthird\n");

    member.signal(Signal::SIGCONT);
    member.expect("second\nthird\n");
    assert_eq!(fetch_from(&mut unassigned, 3, 600_000), ErrorCode::None);
    sandbox.cluster(KEEP_TOPICS).assert_success();
    assert_eq!(fetch_from(&mut unassigned, 3, 0), ErrorCode::None);
    sandbox.produce("orders", "next\n");
    member.expect("next\n");

    // A consumer without a group that no longer fetches may have finished.
    let stderr = sandbox.cluster(KEEP_TOPICS).assert_success().stderr;
    assert!(stderr.contains("client 'by hand' stopped fetching at offset 3 of 4"), "{stderr}");
}

#[test]
fn keep_topics_names_a_member_that_may_have_seeked_back() {
    let sandbox = start(1, "topics: {orders: {partitions: 1}}");
    sandbox.produce("orders", "a\nb\nc\n");
    stdout(&sandbox, "group reset billing -t orders --to 1 -y");
    let mut member = Member::join(connections(&sandbox).remove(0), "billing", &[TOPIC]);
    member.sync(&[(TOPIC, 0)]);
    let mut conn = connections(&sandbox).remove(0);
    let unconfirmed = || {
        let output = sandbox.cluster(&format!("{KEEP_TOPICS} --timeout 100ms --json"));
        output.assert_success().json()["unconfirmed"].clone()
    };

    fetch_from(&mut conn, 3, 0);
    let named = "client 'by hand' of group 'billing' is not fetching orders-0 and has committed \
                 offset 1 of 3";
    assert_eq!(unconfirmed(), json!([named]));

    // A member that is fetching at the end needs no commit.
    sandbox.produce("orders", "d\n");
    fetch_from(&mut conn, 4, 600_000);
    assert_eq!(unconfirmed(), json!([]));
}

#[test]
fn a_reset_ends_the_transactions_of_open_producers() {
    let sandbox = start(1, "topics: {orders: {partitions: 1}}");
    sandbox.produce("orders --txn first", "first\n");
    let mut conn = connections(&sandbox).remove(0);
    let producer = txn::init(&mut conn);
    txn::add_partition(&mut conn, &producer);
    assert_eq!(txn::produce(&mut conn, 9, &producer, 0), ErrorCode::None);

    let stderr = sandbox.cluster(KEEP_TOPICS).assert_success().stderr;
    assert!(stderr.contains("'worker-1'; their producers are fenced"), "{stderr}");
    assert_eq!(txn::end(&mut conn, &producer, true), ErrorCode::ProducerFenced);
    sandbox.produce("orders", "next\n");
    assert_eq!(stdout(&sandbox, "consume orders -e -X isolation.level=read_uncommitted"), "next\n");

    // Like Java 4, this producer sends its records without a request to the coordinator.
    let producer = txn::init(&mut conn);
    sandbox.cluster("reset -y").assert_success();
    let mut conn = connections(&sandbox).remove(0);
    let code = until("the error is final", TEST_TIMEOUT, || {
        Some(txn::produce(&mut conn, 12, &producer, 0))
            .filter(|code| *code != ErrorCode::NotEnoughReplicas)
    });
    assert_eq!(code, ErrorCode::InvalidProducerIdMapping);
}

#[test]
fn a_reset_names_open_clients_and_waits_for_members() {
    let sandbox = start(1, "topics: {orders: {partitions: 1}}");
    let mut member = consumer(
        &sandbox,
        "orders -g billing -o beginning -X client.id=app -X heartbeat.interval.ms=200",
    );
    sandbox.produce("orders", "first\n");
    member.expect("first\n");
    let mut other = connections(&sandbox).remove(0);
    fetch_from(&mut other, 0, 0);

    let output = sandbox.cluster("reset -y --timeout 60s").assert_success();
    for words in ["'app', 'by hand'", "groups: 'billing'", "--keep-topics"] {
        assert!(output.stderr.contains(words), "{output:?}");
    }
    stdout(&sandbox, "group wait billing --members 1 --timeout 0s");
    stdout(&sandbox, "group wait billing --ready");

    sandbox.cluster("snapshot save s").assert_success();
    member.signal(Signal::SIGSTOP);
    let result = sandbox.cluster("snapshot restore s -y --timeout 100ms --json").assert_success();
    assert_eq!(result.json()["not_rejoined"], json!(["billing"]));
}

#[test]
fn a_commit_must_exist_in_the_restored_log() {
    let sandbox =
        start(2, "topics: {orders: {partitions: 1}}\nseeds: [{topic: orders, file: seed.txt}]");
    sandbox.cluster("snapshot save s").assert_success();
    sandbox.produce("orders", "lost\n");
    let first_epoch = || {
        let partitions = vec![list::RequestPartition { timestamp: -2, ..Default::default() }];
        let topics = vec![list::RequestTopic { name: TOPIC.into(), partitions }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let responses = connections(&sandbox).into_iter().map(|mut conn| conn.call(5, &request));
        responses.map(|it| it.topics[0].partitions[0].leader_epoch).max().unwrap()
    };
    // These groups have their coordinators on both nodes.
    let check = |epoch, offset, expected| {
        for group in ["a", "b", "c"] {
            stdout(&sandbox, &format!("group reset {group} -t orders --to 0 -y"));
            let partition = commit::RequestPartition {
                committed_offset: offset,
                committed_leader_epoch: epoch,
                ..Default::default()
            };
            let topic = commit::RequestTopic {
                name: TOPIC.into(),
                partitions: vec![partition],
                ..Default::default()
            };
            let request = OffsetCommitRequest {
                group_id: group.into(),
                topics: vec![topic],
                ..Default::default()
            };
            let mut codes = Vec::new();
            for mut conn in connections(&sandbox) {
                codes.push(ErrorCode::from(
                    conn.call(8, &request).topics[0].partitions[0].error_code,
                ));
            }
            codes.retain(|code| *code != ErrorCode::NotCoordinator);
            assert_eq!(codes, [expected], "group {group}, epoch {epoch}, offset {offset}");
        }
    };

    sandbox.cluster("snapshot restore s -y").assert_success();
    sandbox.produce("orders", "new\n");
    check(0, 1, ErrorCode::None);
    check(0, 2, ErrorCode::OffsetOutOfRange);
    check(-1, 2, ErrorCode::None);

    sandbox.cluster("reset -y").assert_success();
    check(0, 1, ErrorCode::OffsetOutOfRange);
    check(first_epoch(), 1, ErrorCode::None);
    check(first_epoch(), 2, ErrorCode::OffsetOutOfRange);
}

#[test]
fn a_schema_id_is_never_given_to_another_schema() {
    let sandbox = start(1, "schemas: [{subject: seeded, file: seeded.avsc}]");
    let register = |subject: &str, schema: &str| {
        let file = sandbox.path("schema.avsc");
        fs::write(&file, format!("\"{schema}\"")).unwrap();
        sandbox.run(&format!("schema register {subject} {} --json", file.display())).json()["schemas"][0]["id"]
            .clone()
    };
    sandbox.cluster("snapshot save s").assert_success();
    assert_eq!(register("cents", "long"), 2);

    sandbox.cluster("reset -y").assert_success();
    assert_eq!(register("seeded", "string"), 1);
    assert_eq!(register("users", "int"), 3);

    sandbox.cluster("snapshot restore s -y").assert_success();
    assert_eq!(register("cents", "long"), 2);
    assert_eq!(register("flags", "boolean"), 4);

    fs::write(sandbox.path("seeded.avsc"), r#""bytes""#).unwrap();
    sandbox.cluster("reset -y").assert_success();
    assert_eq!(register("seeded", "bytes"), 5);
}
