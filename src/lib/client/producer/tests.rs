//! Tests of partitioning and delivery through the producer's public API.

use super::*;
use crate::client::fake::{FakeBroker, Script};
use crate::client::{
    ApiKey, BrokerInfo, ClientConfig, Cluster, ErrorCode, PartitionInfo, TopicInfo,
};
use crate::types::{BrokerId, Uuid};

fn name() -> TopicName {
    TopicName::new("t").expect("valid")
}

/// Builds metadata with only broker 1, and one topic whose partitions have these leaders.
fn cluster(topic_id: u8, leaders: &[Option<i32>]) -> Cluster {
    let partition = |(number, leader): (i32, &Option<i32>)| PartitionInfo {
        index: PartitionIndex::new(number).expect("valid"),
        leader: leader.and_then(BrokerId::new),
        has_hidden_leader: false,
        epoch: None,
        replicas: vec![],
        in_sync: vec![],
        offline: vec![],
    };
    let partitions = (0..).zip(leaders).map(partition).collect();
    let topic = TopicInfo {
        name: name(),
        id: Some(Uuid::from_bytes([topic_id; 16])),
        internal: false,
        partitions,
    };
    let id = BrokerId::new(1).expect("valid");
    let broker = BrokerInfo { id, address: "127.0.0.1:1".to_owned(), rack: None };
    Cluster {
        brokers: [(id, broker)].into(),
        topics: [(name(), topic)].into(),
        ..Cluster::default()
    }
}

/// Creates an unconnected producer with this metadata, and a writer that switches partitions for
/// every record without a key.
async fn writer(known: Cluster, adaptive: bool) -> (Producer, TopicWriter) {
    let mut config = ClientConfig::new("127.0.0.1:1");
    config.producer.batch_bytes = 1;
    config.producer.adaptive = adaptive;
    let client = Client::new(config);
    client.update_cluster(|cluster| *cluster = known);
    let producer = Producer::new(&client, |_| ());
    let writer = producer.topic(&name()).await.expect("known");
    (producer, writer)
}

/// Pushes 100 records and returns the distinct partitions that they went to.
fn partitions_used(writer: &mut TopicWriter, key: impl Fn(u8) -> Option<u8>) -> Vec<i32> {
    let push = |number| {
        let key = key(number).map(|key| [key]);
        let record = NewRecord {
            key: key.as_ref().map(<[u8; 1]>::as_slice),
            value: Some(b"value"),
            ..NewRecord::default()
        };
        writer.push(&record, 0).expect("buffered").get()
    };
    (0..100).map(push).collect::<std::collections::BTreeSet<i32>>().into_iter().collect()
}

#[tokio::test]
async fn keyless_records_avoid_a_partition_with_a_backlog() {
    let (_producer, mut writer) = writer(cluster(1, &[Some(1); 3]), true).await;
    let first = NewRecord { partition: PartitionIndex::new(0), ..NewRecord::default() };
    assert!((0..100).all(|_| writer.push(&first, 0).is_ok()));
    assert_eq!(partitions_used(&mut writer, |_| None), [1, 2]);
}

#[tokio::test]
async fn keyless_records_avoid_leaderless_partitions() {
    // The last partition's leader is not a live broker.
    let (producer, mut writer) =
        writer(cluster(1, &[Some(1), None, Some(1), Some(2)]), false).await;
    assert_eq!(partitions_used(&mut writer, |_| None), [0, 2]);
    assert_eq!(partitions_used(&mut writer, Some), [0, 1, 2, 3]);
    assert!(producer.accumulator.leaderless.load(Ordering::Acquire), "metadata is refreshed early");
    producer.accumulator.update(&cluster(1, &[None; 4]));
    assert_eq!(partitions_used(&mut writer, |_| None), [0, 1, 2, 3]);
    producer.accumulator.update(&cluster(1, &[Some(1); 4]));
    assert_eq!(partitions_used(&mut writer, |_| None), [0, 1, 2, 3]);
    assert!(!producer.accumulator.leaderless.load(Ordering::Acquire));
}

#[tokio::test]
async fn recreated_topic_can_have_fewer_partitions() {
    let (producer, mut writer) = writer(cluster(1, &[Some(1); 4]), false).await;
    producer.accumulator.update(&cluster(1, &[Some(1); 2]));
    assert_eq!(
        partitions_used(&mut writer, Some),
        [0, 1, 2, 3],
        "stale metadata removes no partitions"
    );
    producer.accumulator.update(&cluster(2, &[Some(1); 2]));
    assert_eq!(partitions_used(&mut writer, Some), [0, 1]);
    assert_eq!(partitions_used(&mut writer, |_| None), [0, 1]);
    let record = NewRecord { partition: PartitionIndex::new(2), ..NewRecord::default() };
    assert!(matches!(
        writer.push(&record, 0),
        Err(PushError::NoPartition { partitions_count: 2, .. })
    ));
    producer.accumulator.update(&cluster(2, &[Some(1); 3]));
    assert_eq!(writer.push(&record, 0).expect("exists again").get(), 2);
}

/// A v13 response has only the topic id. If it were ignored, a producer without idempotence would
/// write the batch twice.
#[tokio::test]
async fn response_is_matched_after_its_topic_left_the_metadata() {
    let script: Script = |api, received| {
        (api != ApiKey::Produce || received.contains(&ApiKey::FindCoordinator))
            .then_some(ErrorCode::None)
    };
    let broker = FakeBroker::start(script).await;
    let client = broker.client(|config| config.producer.idempotence = false);
    let producer = Producer::new(&client, |_| ());
    let mut writer = producer.topic(&name()).await.expect("exists");
    let record = NewRecord::default();
    let forgotten = async {
        broker.wait_for(ApiKey::Produce, 1).await;
        client.update_cluster(|cluster| cluster.topics.clear());
        client.coordinator("anybody").await.expect("found");
    };
    let (sent, ()) = tokio::join!(writer.send(&record), forgotten);
    sent.expect("delivered");
    assert_eq!(broker.received(ApiKey::Produce), 1);
}

/// The next leader may have the failed batch, so it would drop new records that reused the
/// sequences.
#[tokio::test]
async fn inconclusive_failure_raises_the_producer_epoch() {
    const ERRORS: [(ErrorCode, i16); 4] = [
        (ErrorCode::NotLeaderOrFollower, 1),
        (ErrorCode::KafkaStorageError, 2),
        (ErrorCode::UnknownTopicOrPartition, 3),
        (ErrorCode::NotEnoughReplicas, 3),
    ];
    // Every other batch is rejected.
    let script: Script = |api, received| {
        let nth = received.iter().filter(|api| **api == ApiKey::Produce).count();
        Some(if api == ApiKey::Produce && nth % 2 == 1 {
            ERRORS[nth / 2].0
        } else {
            ErrorCode::None
        })
    };
    let broker = FakeBroker::start(script).await;
    let producer = Producer::new(&broker.client(|config| config.producer.retries = 0), |_| ());
    let mut writer = producer.topic(&name()).await.expect("exists");
    for (code, epochs_raised) in ERRORS {
        assert_eq!(writer.send(&NewRecord::default()).await.expect_err("fails").code(), Some(code));
        writer.send(&NewRecord::default()).await.expect("delivered");
        assert_eq!(broker.last_producer_epoch(), epochs_raised, "{code}");
    }
}

#[tokio::test]
async fn flush_fails_after_the_sender_has_stopped() {
    let mut config = ClientConfig::new("127.0.0.1:1");
    config.producer.delivery_timeout = Duration::ZERO;
    let client = Client::new(config);
    client.update_cluster(|known| *known = cluster(1, &[None]));
    let producer = Producer::new(&client, |_| panic!("a bug in the callback"));
    let mut writer = producer.topic(&name()).await.expect("known");
    writer.push(&NewRecord::default(), 0).expect("buffered");
    assert!(matches!(
        tokio::time::timeout(Duration::from_secs(30), producer.flush()).await,
        Ok(Err(ClientError::Closed(_)))
    ));
    assert!(matches!(writer.push(&NewRecord::default(), 1), Err(PushError::Closed)));
}

#[tokio::test]
async fn cancelled_flush_restores_lingering() {
    let (producer, mut writer) = writer(cluster(1, &[None]), false).await;
    writer.push(&NewRecord::default(), 0).expect("buffered");
    assert!(tokio::time::timeout(Duration::ZERO, producer.flush()).await.is_err());
    assert_eq!(producer.accumulator.flushing.load(Ordering::Acquire), 0);
}
