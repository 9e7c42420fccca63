//! `klog cluster fault`, checked with single requests. The lane `request-faults` checks how real
//! clients react.

mod apis;
mod producers;
mod trace;
mod waiting;

use std::fs;

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch::FetchRequest;
use klog::internal::protocol::api::k02_list_offsets::ListOffsetsRequest;
use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k16_list_groups::ListGroupsRequest;
use klog::internal::protocol::api::k19_create_topics::CreateTopicsRequest;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};
use klog::types::Uuid;
use serde_json::{Value, json};

use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::{TEST_TIMEOUT, until};

/// A cluster with the topic `orders`, whose two partitions have one replica each.
struct Fixture {
    sandbox: Sandbox,
    addresses: Vec<String>,
    topic_id: Uuid,
}

impl Fixture {
    fn new(nodes_count: usize) -> Fixture {
        let sandbox = Sandbox::with_nodes(nodes_count);
        sandbox.run("topic create orders -p 2 -r 1").assert_success();
        let addresses: Vec<String> =
            sandbox.status()["brokers"].as_str().unwrap().split(',').map(str::to_owned).collect();
        let mut connection = RawConnection::connect(&addresses[0]).unwrap();
        let topic_id = until("node 1 knows the topic", TEST_TIMEOUT, || {
            let topics = connection.call(12, &MetadataRequest::default()).topics;
            topics
                .iter()
                .find(|topic| topic.name.as_deref() == Some("orders"))
                .map(|topic| topic.topic_id)
        });
        Fixture { sandbox, addresses, topic_id }
    }

    fn connect(&self, node: usize) -> RawConnection {
        RawConnection::connect(&self.addresses[node - 1]).unwrap()
    }

    fn add(&self, flags: &str) -> Value {
        self.sandbox.cluster(&format!("fault add --json {flags}")).assert_success().json()
    }

    fn hits(&self) -> Vec<u64> {
        hits(&self.sandbox)
    }

    fn end_offset(&self, partition: i32) -> i64 {
        let mut request = ListOffsetsRequest { replica_id: -1, ..ListOffsetsRequest::default() };
        add(&mut request.topics).name = "orders".to_owned();
        let requested = add(&mut request.topics[0].partitions);
        requested.partition_index = partition;
        requested.timestamp = -1;
        self.connect(1).call(5, &request).topics[0].partitions[0].offset
    }
}

fn hits(sandbox: &Sandbox) -> Vec<u64> {
    let list = sandbox.cluster("fault list --json").assert_success().json();
    list["faults"].as_array().unwrap().iter().map(|fault| fault["hits"].as_u64().unwrap()).collect()
}

fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().unwrap()
}

/// A request with one record for each of these partitions of `orders`.
fn produce(acks: i16, partitions: &[i32]) -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(b"a secret value"), &[]).unwrap();
    Produce::to("orders")
        .acks(acks)
        .batch_for_each(partitions.iter().copied(), batch.finish())
        .build()
}

fn produce_errors(connection: &mut RawConnection, partitions: &[i32]) -> Vec<ErrorCode> {
    let response = connection.call(9, &produce(-1, partitions));
    response.responses[0]
        .partition_responses
        .iter()
        .map(|partition| partition.error_code.into())
        .collect()
}

fn list_groups_fails(connection: &mut RawConnection) -> bool {
    connection.call(4, &ListGroupsRequest::default()).error_code
        == ErrorCode::PolicyViolation.code()
}

#[test]
fn errors_fail_only_matching_partitions_and_take_turns() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    fixture.add("--api Produce -t other --error CORRUPT_MESSAGE");
    fixture.add("--api Produce --client-id other --disconnect");
    fixture.add("--api produce -t orders -p 1 --error not-enough-replicas --times 2");
    fixture.add("--api Produce -p 1 --error 10 --every 2 --times 1");
    let ok = ErrorCode::None;
    let first = ErrorCode::NotEnoughReplicas;
    let second = ErrorCode::MessageTooLarge;
    for expected in [first, first, ok, second, ok, ok] {
        assert_eq!(produce_errors(&mut connection, &[0, 1]), [ok, expected]);
    }
    assert_eq!(
        (fixture.hits(), fixture.end_offset(0), fixture.end_offset(1)),
        (vec![0, 0, 2, 1], 6, 3)
    );
    let list = fixture.sandbox.cluster("fault list").stdout;
    assert!(
        list.contains("3\tapi=Produce topic=orders partition=1\terror NOT_ENOUGH_REPLICAS\t2\t2\n"),
        "{list}"
    );

    fixture.sandbox.cluster("fault remove 1 9").assert_failure(1, &["fault 9", "does not exist"]);
    assert_eq!(fixture.sandbox.cluster("fault remove 1 --json").json(), json!({ "removed": [1] }));
    fixture.sandbox.cluster("heal 1").assert_success();
    assert_eq!(fixture.hits().len(), 3);
    fixture.sandbox.cluster("heal").assert_success();
    assert_eq!((fixture.add("--disconnect")["id"].as_u64(), fixture.hits()), (Some(5), vec![0]));
    fixture.sandbox.cluster("down").assert_success();
    assert!(fixture.hits().is_empty());
    fixture.sandbox.cluster("rm -y").assert_success();
    assert!(!fixture.sandbox.clusters().join("dev").exists());
}

#[test]
fn closing_faults_store_only_what_they_should() {
    let fixture = Fixture::new(1);
    // The second of three pipelined requests is hit. The first still gets its response, and the
    // third is never read.
    for (action, acks, stored_count) in
        [("--drop-response", -1, 2), ("--disconnect", -1, 1), ("--error CORRUPT_MESSAGE", 0, 1)]
    {
        fixture.add(&format!("--api Produce --every 2 --times 1 {action}"));
        let before = fixture.end_offset(0);
        let mut connection = fixture.connect(1);
        connection.send_pipelined(9, &vec![produce(acks, &[0]); 3]).unwrap();
        let responses_count = std::iter::from_fn(|| connection.read_frame().unwrap()).count();
        assert_eq!(
            (responses_count, fixture.end_offset(0) - before),
            (usize::from(acks != 0), stored_count),
            "{action}"
        );
    }
}

#[test]
fn a_delay_holds_the_request_until_its_fault_is_removed() {
    let fixture = Fixture::new(1);
    fixture.add("--api Produce --delay 1h");
    let mut connection = fixture.connect(1);
    connection.send(9, &produce(1, &[0])).unwrap();
    until("the request is delayed", TEST_TIMEOUT, || (fixture.hits() == [1]).then_some(()));
    assert_eq!(fixture.end_offset(0), 0);
    fixture.sandbox.cluster("fault clear").assert_success();
    assert!(connection.read::<ProduceRequest>(9).unwrap().is_some());
    fixture.add("--api Produce --delay 5ms");
    fixture.add("--throttle 7ms");
    assert_eq!(
        (connection.call(9, &produce(1, &[0])).throttle_time_ms, fixture.hits()),
        (7, vec![1, 1])
    );
    assert_eq!(fixture.end_offset(0), 2);
}

#[test]
fn a_fetch_session_reports_the_error_of_an_idle_partition() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    let mut request = FetchRequest { session_epoch: 0, ..FetchRequest::default() };
    add(&mut request.topics).topic_id = fixture.topic_id;
    (0..2).for_each(|index| add(&mut request.topics[0].partitions).partition = index);
    let session_id = connection.call(16, &request).session_id;
    let mut fetch = |session_epoch, max_wait_ms| {
        let response = connection.call(
            16,
            &FetchRequest {
                session_id,
                session_epoch,
                max_wait_ms,
                min_bytes: 1,
                ..FetchRequest::default()
            },
        );
        assert_eq!(response.error_code, 0);
        Vec::from_iter(
            response
                .responses
                .iter()
                .flat_map(|topic| &topic.partitions)
                .map(|it| (it.partition_index, it.error_code)),
        )
    };
    assert_eq!((fetch(1, 0), fetch(2, 0)), (vec![], vec![]));
    fixture.add("--api Fetch -t orders -p 1 --error OFFSET_OUT_OF_RANGE --times 1");
    assert_eq!(fetch(3, i32::MAX), [(1, ErrorCode::OffsetOutOfRange.code())]);
    assert_eq!(fetch(4, 0), [(1, 0)]);
}

#[test]
fn forwarded_requests_fail_in_part_and_count_once() {
    let fixture = Fixture::new(3);
    fixture.add("--api CreateTopics -t denied --error POLICY_VIOLATION");
    fixture.add("--api CreateTopics --throttle 3ms");
    for node in 1..=3 {
        let mut request = CreateTopicsRequest::default();
        for name in ["denied".to_owned(), format!("allowed-{node}")] {
            let topic = add(&mut request.topics);
            topic.name = name;
            topic.num_partitions = 1;
            topic.replication_factor = 1;
        }
        let response = fixture.connect(node).call(7, &request);
        let results: Vec<_> = response
            .topics
            .iter()
            .map(|topic| (topic.name.clone(), ErrorCode::from(topic.error_code)))
            .collect();
        assert_eq!(
            results,
            [
                (format!("allowed-{node}"), ErrorCode::None),
                ("denied".to_owned(), ErrorCode::PolicyViolation)
            ]
        );
        assert_eq!(response.throttle_time_ms, 3);
    }
    assert_eq!(fixture.hits(), [3, 3]);
    let topics = fixture.connect(3).call(12, &MetadataRequest::default()).topics;
    assert_eq!(topics.len(), 4, "{topics:?}");
}

#[test]
fn times_is_exact_across_nodes_kills_and_pauses() {
    let fixture = Fixture::new(3);
    let failures = |node, count| {
        let mut connection = fixture.connect(node);
        (0..count).filter(|_| list_groups_fails(&mut connection)).count()
    };
    fixture.add("--api ListGroups --error POLICY_VIOLATION --times 250");
    let total: usize = std::thread::scope(|scope| {
        let threads: Vec<_> = [1, 1, 2, 2, 3, 3]
            .into_iter()
            .map(|node| scope.spawn(move || failures(node, 100)))
            .collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).sum()
    });
    assert_eq!(total, 250);

    let run = |words| drop(fixture.sandbox.cluster(words).assert_success());
    run("kill 3");
    fixture.add("--api ListGroups --error POLICY_VIOLATION --times 4");
    run("start 3");
    assert_eq!((failures(3, 2), failures(1, 1)), (2, 1));
    run("kill 3");
    run("start 3");
    assert_eq!((failures(3, 5), failures(1, 5)), (1, 0));

    fixture.add("--api ListGroups --node 2 --error POLICY_VIOLATION");
    assert_eq!((failures(1, 1), failures(2, 1), fixture.hits()), (0, 1, vec![250, 4, 1]));
    run("pause --hang 2");
    run("fault clear");
    fixture.add("--api ListGroups --error POLICY_VIOLATION --times 2");
    assert_eq!(failures(1, 1), 1);
    run("resume 2");
    assert_eq!((failures(2, 5), fixture.hits()), (1, vec![2]));
}

#[test]
fn replication_the_launcher_and_its_services_never_match() {
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("seed"), "one\n").unwrap();
    let file = "nodes: 3\nport: auto\nwith: registry\n\
         settings: {broker.session.timeout.ms: 20000}\n\
         topics: {orders: {partitions: 1, replicas: 3}}\n\
         seeds: [{topic: orders, file: seed}]\n\
         faults:\n  - {api: Produce, error: INVALID_RECORD, times: 1}\n  - {api: Fetch, \
         disconnect: true}\n";
    fs::write(sandbox.path("cluster.yaml"), file).unwrap();
    for _ in 0..2 {
        sandbox
            .cluster(&format!("up -d -f {}", sandbox.path("cluster.yaml").display()))
            .assert_success();
        assert_eq!(hits(&sandbox), [0, 0]);
    }
    sandbox
        .run(&format!("produce orders -l {}", sandbox.path("seed").display()))
        .assert_failure(1, &["INVALID_RECORD"]);
    sandbox.produce("orders", "two");
    sandbox.cluster("fault add --disconnect").assert_success();
    sandbox.cluster("restart 2").assert_success();
    assert_eq!(sandbox.status()["nodes"][1]["answers"], true);
    assert_eq!(hits(&sandbox), [1, 0, 0]);
    sandbox.cluster("fault clear").assert_success();
    assert_eq!(sandbox.run("consume orders -o beginning -e").assert_success().stdout, "one\ntwo\n");
}

#[test]
fn invalid_faults_are_usage_errors() {
    let sandbox = Sandbox::new();
    for (flags, expected) in [
        ("--api Prodce --disconnect", "unknown API 'Prodce'; did you mean Produce?"),
        ("--api commit --disconnect", "did you mean OffsetCommit?"),
        ("--api Raft --disconnect", "unknown API"),
        ("--error NOT_ENOUGH_REPLICA", "did you mean NOT_ENOUGH_REPLICAS?"),
        ("-t a,b --disconnect", "invalid topic 'a,b'"),
        ("--error NONE", "not an error"),
        ("--error 999", "unknown error code"),
        ("--api Fetch", "exactly one action"),
        ("--disconnect --delay 1s", "exactly one action"),
        ("--delay 500", "with a unit"),
        ("--throttle 2h", "1ms to 1h"),
        ("--disconnect --times 0", "at least 1"),
        ("--api Fetch -g billing --disconnect", "cannot be matched by group"),
        ("--api SaslHandshake --throttle 1s", "no throttle time"),
        ("--error REQUEST_TIMED_OUT --after-write", "needs the API Produce"),
        ("--api Produce --disconnect --after-write", "and an error"),
        ("--api Produce --error INVALID_RECORD --after-write", "use one of REQUEST_TIMED_OUT"),
    ] {
        sandbox.cluster(&format!("fault add {flags}")).assert_failure(2, &[expected]);
    }
    fs::write(sandbox.path("cluster.yaml"), "port: auto\nfaults: [{api: Fetsh, delay: 1s}]")
        .unwrap();
    sandbox
        .cluster(&format!("up -d -f {}", sandbox.path("cluster.yaml").display()))
        .assert_failure(2, &["faults[0]", "Fetch?"]);
    for words in ["fault add --disconnect", "fault list", "trace"] {
        sandbox.cluster(words).assert_failure(1, &["local cluster"]);
    }
}
