//! Transactions on one node, driven by raw requests. Records and group offsets commit atomically,
//! even across a restart.

use klog::internal::protocol::api::k00_produce::RequestPartitionData;
use klog::internal::protocol::api::k03_metadata::{MetadataRequest, RequestTopic};
use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::internal::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use klog::internal::protocol::api::k25_add_offsets_to_txn::AddOffsetsToTxnRequest;
use klog::internal::protocol::api::k65_describe_transactions::DescribeTransactionsRequest;
use klog::internal::protocol::api::{
    k02_list_offsets as k02, k09_offset_fetch as k09, k24_add_partitions_to_txn as k24,
    k28_txn_offset_commit as k28,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::cli::{klog, lines, ok};
use crate::support::consume_process::{ConsumeProcess, wait_for_stderr};
use crate::support::raw::RawConnection;
use crate::support::txn::{ID, Producer, TOPIC, add_partition, end, init, one_batch, produce};
use crate::support::{Node, TEST_TIMEOUT, until};

const GROUP: &str = "workers";

/// Connects to the node, creates the topic and waits for both coordinators.
fn connect(node: &Node) -> RawConnection {
    let mut conn = RawConnection::connect(node.address()).unwrap();
    let topic = RequestTopic { name: Some(TOPIC.into()), ..Default::default() };
    conn.call(
        4,
        &MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: true,
            ..Default::default()
        },
    );
    for (key, key_type) in [(GROUP, 0), (ID, 1)] {
        until("a coordinator", TEST_TIMEOUT, || {
            let found = conn.call(
                2,
                &FindCoordinatorRequest { key: key.into(), key_type, ..Default::default() },
            );
            (found.error_code == 0).then_some(())
        });
    }
    committed(&mut conn, false).unwrap();
    conn
}

/// A client may outlive a discarded node. If it shared a producer id with a new producer, its
/// batches would look like duplicates.
#[test]
fn fresh_clusters_allocate_different_producer_ids() {
    let first_id = || {
        let node = Node::start();
        init(&mut connect(&node)).id
    };
    assert_ne!(first_id(), first_id());
}

fn stage(
    conn: &mut RawConnection,
    version: i16,
    producer: &Producer,
    committed_offset: i64,
) -> ErrorCode {
    let partition = k28::RequestPartition {
        committed_offset,
        committed_metadata: Some(String::new()),
        ..Default::default()
    };
    let request = k28::TxnOffsetCommitRequest {
        transactional_id: ID.into(),
        group_id: GROUP.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![k28::RequestTopic {
            name: TOPIC.into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    conn.call(version, &request).topics[0].partitions[0].error_code.into()
}

/// Returns the group's committed offset, retrying while the coordinator is loading. With
/// `require_stable`, a pending offset is an error.
fn committed(conn: &mut RawConnection, require_stable: bool) -> Result<i64, ErrorCode> {
    let topic = k09::RequestTopic { name: TOPIC.into(), partition_indexes: vec![0] };
    let request = k09::OffsetFetchRequest {
        group_id: GROUP.into(),
        topics: Some(vec![topic]),
        require_stable,
        ..Default::default()
    };
    let response = until("the coordinator has loaded", TEST_TIMEOUT, || {
        let response = conn.call(7, &request);
        (response.error_code != ErrorCode::CoordinatorLoadInProgress.code()).then_some(response)
    });
    let partition = &response.topics[0].partitions[0];
    if partition.error_code == 0 {
        Ok(partition.committed_offset)
    } else {
        Err(partition.error_code.into())
    }
}

/// Returns the last stable offset.
fn stable_end(conn: &mut RawConnection) -> i64 {
    let partition = k02::RequestPartition { timestamp: -1, ..Default::default() };
    let topics = vec![k02::RequestTopic { name: TOPIC.into(), partitions: vec![partition] }];
    conn.call(
        7,
        &k02::ListOffsetsRequest {
            replica_id: -1,
            isolation_level: 1,
            topics,
            ..Default::default()
        },
    )
    .topics[0]
        .partitions[0]
        .offset
}

#[test]
fn records_and_offsets_commit_atomically_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    let mut conn = connect(&node);
    let producer = init(&mut conn);
    // A write outside an open transaction would never get a marker.
    assert_eq!(produce(&mut conn, 10, &producer, 0), ErrorCode::InvalidTxnState);
    assert_eq!(produce(&mut conn, 11, &producer, 0), ErrorCode::TransactionAbortable);
    assert_eq!(stage(&mut conn, 3, &producer, 1), ErrorCode::InvalidTxnState);
    assert_eq!(stage(&mut conn, 4, &producer, 1), ErrorCode::TransactionAbortable);
    add_partition(&mut conn, &producer);
    let adding = AddOffsetsToTxnRequest {
        transactional_id: ID.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        group_id: GROUP.into(),
    };
    assert_eq!(conn.call(3, &adding).error_code, 0);
    assert_eq!(produce(&mut conn, 11, &producer, 0), ErrorCode::None);
    assert_eq!(produce(&mut conn, 11, &producer, 1), ErrorCode::None);
    assert_eq!(stage(&mut conn, 3, &producer, 5), ErrorCode::None);
    assert_eq!(
        (committed(&mut conn, false), committed(&mut conn, true)),
        (Ok(-1), Err(ErrorCode::UnstableOffsetCommit))
    );
    assert_eq!(stable_end(&mut conn), 0);

    node.kill();
    let node = Node::open(&data, &[]);
    let mut conn = connect(&node);
    assert_eq!(
        (committed(&mut conn, false), committed(&mut conn, true)),
        (Ok(-1), Err(ErrorCode::UnstableOffsetCommit))
    );
    assert_eq!(stable_end(&mut conn), 0);
    assert_eq!(end(&mut conn, &producer, true), ErrorCode::None);
    until("the offset is committed", TEST_TIMEOUT, || {
        (committed(&mut conn, true) == Ok(5)).then_some(())
    });
    until("the records are stable", TEST_TIMEOUT, || (stable_end(&mut conn) == 3).then_some(()));

    // With transaction version 2, the broker adds partitions and groups implicitly. A new producer
    // aborts the old one's transaction.
    let producer = init(&mut conn);
    assert_eq!(produce(&mut conn, 12, &producer, 0), ErrorCode::None);
    assert_eq!(stage(&mut conn, 5, &producer, 9), ErrorCode::None);
    let next = init(&mut conn);
    assert_eq!(next.id, producer.id);
    until("the offset is gone", TEST_TIMEOUT, || {
        (committed(&mut conn, true) == Ok(5)).then_some(())
    });
    until("the aborted records are stable", TEST_TIMEOUT, || {
        (stable_end(&mut conn) == 5).then_some(())
    });
    assert_eq!(produce(&mut conn, 12, &producer, 1), ErrorCode::InvalidProducerEpoch);
    assert_eq!(stage(&mut conn, 5, &producer, 10), ErrorCode::InvalidProducerEpoch);
}

#[test]
fn member_with_a_timeout_stops_waiting_for_unstable_offsets() {
    let node = Node::start();
    let mut conn = connect(&node);
    let producer = init(&mut conn);
    assert_eq!(stage(&mut conn, 5, &producer, 5), ErrorCode::None);
    let output = klog(
        &node,
        &["consume", TOPIC, "-g", GROUP, "--timeout", "1s", "-X", "default.api.timeout.ms=7000"],
        b"",
    );
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        stderr.contains("waiting for the group's committed offsets")
            && stderr.contains("UNSTABLE_OFFSET_COMMIT"),
        "{stderr}"
    );
    assert_eq!(output.status.code(), Some(1));
    // The wait does not count as idle time for `--timeout` either.
    ok(&node, &["produce", TOPIC], lines(0..=5).as_bytes());
    let mut member = ConsumeProcess::start(&node, &[TOPIC, "-g", GROUP, "--timeout", "4s"]);
    wait_for_stderr(&mut member, "waiting for the group's committed offsets");
    assert_eq!(end(&mut conn, &producer, true), ErrorCode::None);
    member.expect("5\n");
}

/// The coordinator reserves the last epoch for the fencing marker. A producer that reaches it
/// through a timeout must recover from the persisted state alone.
#[test]
fn producer_timed_out_at_its_last_epoch_recovers_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    // Each of the 32,767 epochs would wait for a sync, which a killed process does not need.
    let cached = "--set=log.write.caching=true";
    let prompt = "--set=transaction.abort.timed.out.transaction.cleanup.interval.ms=50";
    let mut node = Node::open(&data, &[cached, prompt]);
    let mut conn = connect(&node);
    let first = init(&mut conn);
    let again = InitProducerIdRequest {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: 1,
        ..Default::default()
    };
    let mut last = Producer { id: first.id, epoch: first.epoch };
    while last.epoch < i16::MAX - 1 {
        for _ in conn
            .send_pipelined(4, &vec![again.clone(); (i16::MAX - 1 - last.epoch).min(256) as usize])
            .unwrap()
        {
            let (_, response) = conn.read::<InitProducerIdRequest>(4).unwrap().unwrap();
            last.epoch = last.epoch.max(response.producer_epoch);
        }
    }
    add_partition(&mut conn, &last);
    until("the marker is written", TEST_TIMEOUT, || (stable_end(&mut conn) == 1).then_some(()));
    node.wait_for_log(&format!(
        "aborted the transaction of '{ID}': it was open for longer than transaction.timeout.ms (1"
    ));

    node.kill();
    let node = Node::open(&data, &[]);
    let mut conn = connect(&node);
    let request = InitProducerIdRequest {
        producer_id: last.id,
        producer_epoch: last.epoch,
        transaction_timeout_ms: 60_000,
        ..again
    };
    let busy = [ErrorCode::CoordinatorLoadInProgress, ErrorCode::ConcurrentTransactions];
    let response = until("a response", TEST_TIMEOUT, || {
        Some(conn.call(4, &request)).filter(|response| !busy.contains(&response.error_code.into()))
    });
    assert_eq!(
        (ErrorCode::from(response.error_code), response.producer_epoch),
        (ErrorCode::None, 0)
    );
    assert_ne!(response.producer_id, first.id);
    let next = Producer { id: response.producer_id, epoch: response.producer_epoch };
    // If the kill came before the abort was logged as complete, the coordinator has written the
    // marker again.
    let markers = stable_end(&mut conn);
    assert!(matches!(markers, 1 | 2), "{markers} abort markers");
    assert_eq!(
        (produce(&mut conn, 12, &next, 0), end(&mut conn, &next, true)),
        (ErrorCode::None, ErrorCode::None)
    );
    until("the record is stable", TEST_TIMEOUT, || {
        (stable_end(&mut conn) == markers + 2).then_some(())
    });
}

#[test]
fn unauthorized_topic_does_not_leak_unstable_offsets() {
    let open = [
        "--set",
        "authorizer.class.name=StandardAuthorizer",
        "--set",
        "allow.everyone.if.no.acl.found=true",
    ];
    let node = Node::start_with(&open);
    let mut conn = connect(&node);
    let producer = init(&mut conn);
    assert_eq!(stage(&mut conn, 5, &producer, 5), ErrorCode::None);
    crate::support::cli::ok(
        &node,
        &["acl", "add", "--user", "another", "--topic", TOPIC, "read"],
        b"",
    );
    assert_eq!(committed(&mut conn, true), Err(ErrorCode::TopicAuthorizationFailed));
}

#[test]
fn repeated_transactional_id_is_described_once() {
    let node = Node::start();
    let mut conn = connect(&node);
    init(&mut conn);
    assert_eq!(
        conn.call(0, &DescribeTransactionsRequest { transactional_ids: vec![ID.into(); 3] })
            .transaction_states
            .len(),
        1
    );
}

/// Otherwise any client could have markers written to a coordinator's log.
#[test]
fn internal_topics_cannot_be_added_to_a_transaction() {
    let node = Node::start();
    let mut conn = RawConnection::connect(node.address()).unwrap();
    for name in ["__consumer_offsets", "__transaction_state"] {
        let request = k24::AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: ID.into(),
            v3_and_below_topics: vec![k24::RequestTopic {
                name: name.into(),
                partitions: vec![0],
                ..Default::default()
            }],
            ..Default::default()
        };
        let code = conn.call(3, &request).results_by_topic_v3_and_below[0].results_by_partition[0]
            .partition_error_code;
        assert_eq!(ErrorCode::from(code), ErrorCode::TopicAuthorizationFailed);
    }
}

/// Each extra producer would need a coordinator request, during which the connection waits.
#[test]
fn one_produce_request_starts_at_most_one_transaction() {
    let node = Node::start_with(&["--set", "num.partitions=2"]);
    let mut conn = connect(&node);
    let producer = init(&mut conn);
    let mut request = one_batch(&producer, 0);
    let other = one_batch(&Producer { epoch: producer.epoch + 1, ..producer }, 0)
        .topic_data
        .remove(0)
        .partition_data
        .remove(0);
    request.topic_data[0].partition_data.push(RequestPartitionData { index: 1, ..other });
    let responses = conn.call(12, &request).responses.remove(0).partition_responses;
    let codes: Vec<ErrorCode> =
        responses.iter().map(|response| response.error_code.into()).collect();
    assert_eq!(codes, [ErrorCode::None, ErrorCode::InvalidProducerIdMapping]);
}
