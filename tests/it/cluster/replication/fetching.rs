//! Replica fetches, and consumers that fetch from followers.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use klog::internal::protocol::api::k01_fetch as k01;
use klog::internal::protocol::codec::Records;
use klog::internal::protocol::error::ErrorCode;

use super::{TOPIC, create, fetch_at, leader, produce, wait_for_isr, wait_until_replicated};
use crate::support::in_process::InProcessCluster;
use crate::support::produce::batch;
use crate::support::sandbox::Sandbox;
use crate::support::{NO_TIMEOUTS, TEST_TIMEOUT};

/// Puts node N in rack `rN` and enables fetching from followers.
const RACKS: [&str; 2] = [
    "broker.rack=r",
    "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
];

#[tokio::test(flavor = "multi_thread")]
async fn new_partition_does_not_wait_behind_a_replica_fetch() {
    let nodes = InProcessCluster::start(
        3,
        &[&NO_TIMEOUTS[..], &["replica.fetch.wait.max.ms=600000"]].concat(),
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    // Every replica fetch now waits for up to ten minutes.
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await.0,
        ErrorCode::None
    );
    for number in 0..6 {
        let name = format!("new{number}");
        create(&nodes, &name, &[]).await;
        let leader_id = leader(&nodes, &name).unwrap();
        assert_eq!(
            produce(&nodes, leader_id, &name, -1, 30_000, &["a".into()]).await,
            (ErrorCode::None, 0)
        );
    }
    nodes.stop_all().await;
}

/// Fetches as a consumer in `rack`. Returns the number of bytes and the preferred read replica.
async fn fetch_in_rack(nodes: &InProcessCluster, number: i32, rack: &str) -> (usize, i32) {
    let response = nodes
        .call(number, 12, &k01::FetchRequest { rack_id: rack.to_owned(), ..fetch_at(0, 600_000) })
        .await;
    let response = &response.responses[0].partitions[0];
    let Records::Here(records) = &response.records else { panic!("{response:?}") };
    assert_eq!(response.error_code, 0);
    (records.len(), response.preferred_read_replica)
}

/// KIP-392: the leader redirects a consumer to the replica in its rack, which serves it.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_fetches_from_the_replica_in_its_rack() {
    let nodes = InProcessCluster::start(3, &[&NO_TIMEOUTS[..], &RACKS].concat()).await;
    create(&nodes, TOPIC, &[]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await.0,
        ErrorCode::None
    );
    wait_until_replicated(&nodes, TOPIC).await;
    let near = nodes.running().into_iter().find(|number| *number != leader_id).unwrap();
    assert_eq!(fetch_in_rack(&nodes, leader_id, &format!("r{near}")).await, (0, near));
    let (there, elsewhere) = fetch_in_rack(&nodes, near, &format!("r{near}")).await;
    assert!(there > 0 && elsewhere == -1);
    for rack in [format!("r{leader_id}"), "another".to_owned(), String::new()] {
        assert_eq!(fetch_in_rack(&nodes, leader_id, &rack).await, (there, -1), "in rack {rack}");
    }
    // A redirect lists no aborted transactions. They would count against no size limit, however
    // often the request repeats the partition.
    let aborted_count = async |rack: &str| {
        let response = nodes
            .call(
                leader_id,
                12,
                &k01::FetchRequest {
                    rack_id: rack.to_owned(),
                    isolation_level: 1,
                    ..fetch_at(1, 0)
                },
            )
            .await;
        response.responses[0].partitions[0].aborted_transactions.as_ref().map_or(0, Vec::len)
    };
    let sandbox = Sandbox::new();
    let address = nodes.server(leader_id).address();
    std::fs::write(sandbox.path("broken"), "{\"value\":\"x\"}\nno json\n").unwrap();
    let abort = format!(
        "produce {TOPIC} -b {address} -J --txn x --rate 10 -l {}",
        sandbox.path("broken").display()
    );
    let started = std::time::Instant::now();
    // The producer may abort before it has sent its first record.
    while aborted_count("").await == 0 {
        assert!(started.elapsed() < TEST_TIMEOUT);
        tokio::task::block_in_place(|| sandbox.run(&abort).assert_failure(1, &["was aborted"]));
    }
    assert_eq!(aborted_count(&format!("r{near}")).await, 0);
    nodes.stop_all().await;
}

/// Corrupting one replica reveals which one served the fetch.
#[tokio::test(flavor = "multi_thread")]
async fn consume_prefers_its_rack_and_falls_back_to_the_leader() {
    // The scrub would repair the damage that this test causes.
    let nodes = InProcessCluster::start(
        3,
        &[&NO_TIMEOUTS[..], &RACKS, &["log.scrub.bytes.per.second=0"]].concat(),
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["abc".into()]).await.0,
        ErrorCode::None
    );
    wait_until_replicated(&nodes, TOPIC).await;
    let segment = |number| {
        File::options()
            .write(true)
            .open(nodes.data(number).join(format!("{TOPIC}-0/{:020}.log", 0)))
            .unwrap()
    };
    let write = |number, value: &[u8]| {
        segment(number).write_all_at(value, batch(&["abc".into()]).len() as u64 - 4).unwrap()
    };
    let near = nodes.running().into_iter().find(|number| *number != leader_id).unwrap();
    let address = nodes.server(leader_id).address();
    let consume = |rack| {
        Sandbox::new().run(&format!("consume {TOPIC} -e -b {address} -X client.rack=r{rack}"))
    };
    write(leader_id, b"xxx");
    assert_eq!(consume(near).assert_success().stdout, "abc\n");
    consume(leader_id).assert_failure(1, &["checksum"]);
    write(leader_id, b"abc");
    write(near, b"xxx");
    assert_eq!(consume(near).assert_success().stdout, "abc\n");
    nodes.stop_all().await;
}
