//! The client library against a klog node: producer, consumer, groups and admin.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use klog::client::{
    Admin, AlterConfig, AlterOp, Client, ClientConfig, ClientError, CommittedOffset,
    ConfigResource, Consumer, Event, Isolation, NewRecord, NewTopic, OffsetSpec, Position,
    Producer, PushError,
};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::Header;
use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition, WallMs};
use nix::sys::signal::Signal;

use crate::support::{Node, TEST_TIMEOUT};

fn topic(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

fn tp(name: &str, partition: i32) -> TopicPartition {
    TopicPartition { topic: topic(name), partition: PartitionIndex::new(partition).unwrap() }
}

fn at(offset: i64) -> Offset {
    Offset::new(offset).unwrap()
}

async fn client(node: &Node, properties: &[(&str, &str)]) -> Client {
    let mut config = ClientConfig::new(node.address());
    for (key, value) in properties {
        config.set(key, value).unwrap();
    }
    Client::connect(config).await.unwrap()
}

async fn create(admin: &Admin, name: &str, partitions: i32, configs: &[(&str, &str)]) {
    let configs =
        configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let topics = NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        configs,
        ..NewTopic::default()
    };
    for (name, created) in admin.create_topics(&[topics], false).await.unwrap() {
        created.unwrap_or_else(|error| panic!("{name}: {error}"));
    }
}

/// Produces `values` to partition 0. Returns the number stored, and the tag and error of each
/// failure.
async fn produce(client: &Client, name: &str, values: &[Vec<u8>]) -> (u64, Vec<(u64, String)>) {
    let outcome = Arc::new(Mutex::new((0, Vec::new())));
    let message = Arc::clone(&outcome);
    let producer = Producer::new(client, move |deliveries| {
        let mut outcome = message.lock().unwrap();
        match deliveries.outcome() {
            Ok(_) => outcome.0 += deliveries.records_count(),
            Err(error) => deliveries.failed(|tag, _| outcome.1.push((tag, error.to_string()))),
        }
    });
    let mut writer = producer.topic(&topic(name)).await.unwrap();
    for (tag, value) in (0..).zip(values) {
        let record = NewRecord {
            value: Some(value),
            partition: PartitionIndex::new(0),
            ..NewRecord::default()
        };
        writer.push(&record, tag).unwrap();
    }
    tokio::time::timeout(TEST_TIMEOUT, producer.close()).await.unwrap().unwrap();
    let outcome = outcome.lock().unwrap();
    (outcome.0, outcome.1.clone())
}

/// Reads partitions from the given positions to their current end offsets.
async fn read(
    client: &Client,
    from: &[(TopicPartition, Position)],
) -> Vec<(TopicPartition, i64, Vec<u8>)> {
    let mut consumer = Consumer::new(client);
    let partitions: Vec<TopicPartition> = from.iter().map(|(tp, _)| tp.clone()).collect();
    let ends = consumer.end_offsets(&partitions).await.unwrap();
    consumer.assign(from).await.unwrap();
    let mut seen = Vec::new();
    let started = Instant::now();
    while !ends
        .iter()
        .all(|(tp, end)| consumer.position(tp).is_some_and(|position| *end <= position))
    {
        assert!(started.elapsed() < TEST_TIMEOUT, "{} records so far", seen.len());
        match consumer.poll(Duration::from_millis(100)).await.unwrap() {
            None => (),
            Some(Event::Records(fetched)) => {
                let read = fetched.for_each(|record| {
                    seen.push((
                        fetched.tp().clone(),
                        record.offset.get(),
                        record.value.unwrap_or_default().to_vec(),
                    ));
                    ControlFlow::<()>::Continue(())
                });
                assert!(read.unwrap().is_continue());
            }
            Some(other) => panic!("{other:?}"),
        }
    }
    seen
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_round_trip_in_order_with_every_codec() {
    let node = Node::start();
    for codec in ["none", "gzip", "snappy", "lz4", "zstd:3"] {
        let name = format!("codec-{}", codec.trim_end_matches(":3"));
        // Small batches, so that several are in flight.
        let client = client(&node, &[("compression.type", codec), ("batch.size", "4000")]).await;
        create(&client.admin(), &name, 1, &[]).await;
        let values: Vec<Vec<u8>> =
            (0..5000).map(|nth| format!("value {nth}").into_bytes()).collect();
        assert_eq!(produce(&client, &name, &values).await, (5000, vec![]), "{codec}");
        let seen = read(&client, &[(tp(&name, 0), Position::Earliest)]).await;
        let expected: Vec<_> =
            (0..).zip(values).map(|(offset, value)| (tp(&name, 0), offset, value)).collect();
        assert!(seen == expected, "{codec}: {} records", seen.len());
    }
}

/// A merge by time would otherwise treat it as idle and emit newer records of other partitions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_partition_counts_as_behind_until_the_next_fetch() {
    let node = Node::start();
    let client = client(&node, &[]).await;
    create(&client.admin(), "t", 1, &[]).await;
    let mut consumer = Consumer::new(&client);
    let only = tp("t", 0);
    consumer.enable_merge_mode(1 << 20);
    consumer.assign(&[(only.clone(), Position::Earliest)]).await.unwrap();
    for _ in 0..2 {
        until("it is known to be at its end", || !consumer.is_behind(&only)).await;
        consumer.pause(&only);
        assert!(consumer.is_behind(&only));
        consumer.resume(&only);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nulls_headers_and_timestamps_round_trip() {
    let node = Node::start();
    let client = client(&node, &[]).await;
    create(&client.admin(), "whole", 1, &[]).await;
    let producer = Producer::new(&client, |_| ());
    let mut writer = producer.topic(&topic("whole")).await.unwrap();
    let headers = [
        Header { key: b"h", value: Some(b"1") },
        Header { key: b"h", value: None },
        Header { key: b"", value: Some(b"") },
    ];
    let full = NewRecord {
        key: Some(b""),
        value: None,
        headers: &headers,
        timestamp: Some(WallMs(1234)),
        partition: None,
    };
    let (_, stored) = writer.send(&full).await.unwrap();
    assert_eq!(stored.base_offset, Some(Offset::ZERO));
    let empty = NewRecord { key: None, value: Some(b""), ..NewRecord::default() };
    assert_eq!(writer.send(&empty).await.unwrap().1.base_offset, Some(at(1)));
    producer.close().await.unwrap();

    let mut consumer = Consumer::new(&client);
    consumer.assign(&[(tp("whole", 0), Position::Earliest)]).await.unwrap();
    let mut seen = 0;
    while seen < 2 {
        let Some(Event::Records(fetched)) = consumer.poll(TEST_TIMEOUT).await.unwrap() else {
            panic!("no records")
        };
        let read = fetched.for_each(|record| {
            if record.offset == Offset::ZERO {
                assert_eq!(
                    (record.key, record.value, record.timestamp),
                    (Some(&b""[..]), None, Some(WallMs(1234)))
                );
                assert_eq!(record.headers.collect::<Vec<_>>(), headers);
            } else {
                assert_eq!((record.key, record.value), (None, Some(&b""[..])));
                assert!(Some(WallMs(1_600_000_000_000)) < record.timestamp);
            }
            seen += 1;
            ControlFlow::<()>::Continue(())
        });
        assert!(read.unwrap().is_continue());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_record_does_not_fail_its_batch() {
    let node = Node::start();
    let client = client(&node, &[]).await;
    create(&client.admin(), "small", 1, &[("max.message.bytes", "2000")]).await;
    let mut values: Vec<Vec<u8>> = (0..300).map(|nth| format!("{nth:0100}").into_bytes()).collect();
    values[100] = vec![b'x'; 5000];
    let (stored, failed) = produce(&client, "small", &values).await;
    assert_eq!(stored, 299);
    assert_eq!(failed.len(), 1);
    assert_eq!(failed[0].0, 100);
    assert!(failed[0].1.contains("MESSAGE_TOO_LARGE"), "{failed:?}");
    values.remove(100);
    let seen: Vec<Vec<u8>> = read(&client, &[(tp("small", 0), Position::Earliest)])
        .await
        .into_iter()
        .map(|(_, _, value)| value)
        .collect();
    assert!(seen == values, "the other records keep their order and content");

    // A compacted topic rejects the record without a key, and stores the other.
    create(&client.admin(), "compact", 1, &[("cleanup.policy", "compact")]).await;
    let producer = Producer::new(&client, |_| ());
    let mut writer = producer.topic(&topic("compact")).await.unwrap();
    let mut other = producer.topic(&topic("compact")).await.unwrap();
    let bare = NewRecord { value: Some(b"v"), ..NewRecord::default() };
    let keyed = NewRecord { key: Some(b"k"), value: Some(b"v"), ..NewRecord::default() };
    let (rejected, kept) = tokio::join!(writer.send(&bare), other.send(&keyed));
    assert_eq!(rejected.unwrap_err().code(), Some(ErrorCode::InvalidRecord));
    kept.unwrap();
}

/// A broker without producer state accepts any sequence number as the first. Here the first batch
/// is too large. Its halves must not be appended after the second batch, or be mistaken for
/// duplicates.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn order_is_kept_if_the_first_batch_is_split() {
    let node = Node::start();
    let client = client(&node, &[("batch.size", "20000"), ("linger.ms", "100")]).await;
    create(&client.admin(), "t", 1, &[("max.message.bytes", "15000")]).await;
    // A full batch, and a smaller one right behind it.
    let values: Vec<Vec<u8>> = (0..230).map(|nth| format!("{nth:0100}").into_bytes()).collect();
    assert_eq!(produce(&client, "t", &values).await, (230, vec![]));
    let seen: Vec<Vec<u8>> = read(&client, &[(tp("t", 0), Position::Earliest)])
        .await
        .into_iter()
        .map(|(_, _, value)| value)
        .collect();
    assert!(seen == values, "{} records", seen.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_starts_at_each_kind_of_position() {
    let node = Node::start();
    let client = client(&node, &[]).await;
    create(&client.admin(), "times", 1, &[]).await;
    let producer = Producer::new(&client, |_| ());
    let mut writer = producer.topic(&topic("times")).await.unwrap();
    for second in 1..=5i64 {
        let value = second.to_string().into_bytes();
        let record = NewRecord {
            value: Some(&value),
            timestamp: Some(WallMs(second * 1000)),
            ..NewRecord::default()
        };
        writer.send(&record).await.unwrap();
    }
    for (position, expected) in [
        (Position::Earliest, vec![0, 1, 2, 3, 4]),
        (Position::At(at(3)), vec![3, 4]),
        (Position::AtTime(WallMs(2500)), vec![2, 3, 4]),
        (Position::AtTime(WallMs(9000)), vec![]),
        (Position::Latest, vec![]),
    ] {
        let seen: Vec<i64> = read(&client, &[(tp("times", 0), position)])
            .await
            .into_iter()
            .map(|(_, offset, _)| offset)
            .collect();
        assert_eq!(seen, expected, "{position:?}");
    }
    let mut consumer = Consumer::new(&client);
    let missing = consumer.assign(&[(tp("nowhere", 0), Position::Earliest)]).await;
    assert!(matches!(missing, Err(ClientError::UnknownTopic { .. })), "{missing:?}");
    let missing = consumer.assign(&[(tp("times", 7), Position::Earliest)]).await;
    assert!(matches!(missing, Err(ClientError::UnknownPartition { .. })), "{missing:?}");
}

/// Runs one group member until `stop` fires, tracking its assignment in `seen`. Returns the number
/// of records read.
async fn member(
    client: Client,
    assignor: &str,
    seen: Arc<Mutex<BTreeMap<usize, BTreeSet<TopicPartition>>>>,
    me: usize,
    mut stop: tokio::sync::oneshot::Receiver<()>,
) -> u64 {
    let mut consumer = Consumer::new(&client);
    consumer.subscribe(&[topic("shared")]).await.unwrap();
    let mut read = 0;
    while stop.try_recv().is_err() {
        match consumer.poll(Duration::from_millis(20)).await.unwrap() {
            None => (),
            Some(Event::Records(fetched)) => {
                let all = fetched.for_each(|_| {
                    read += 1;
                    ControlFlow::<()>::Continue(())
                });
                assert!(all.unwrap().is_continue());
                let done = [(fetched.tp().clone(), CommittedOffset::at(fetched.next_offset()))];
                // Cooperative members keep consuming during a rebalance, when the group briefly
                // rejects commits.
                while let Err(error) = consumer.commit(&done).await {
                    let later = matches!(
                        error.code(),
                        Some(ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration)
                    );
                    assert!(later && assignor == "cooperative-sticky", "{error}");
                }
            }
            Some(Event::Assigned(added)) => {
                seen.lock().unwrap().entry(me).or_default().extend(added)
            }
            Some(Event::Revoked(gone) | Event::Lost(gone)) => {
                seen.lock().unwrap().entry(me).or_default().retain(|tp| !gone.contains(tp));
            }
            Some(Event::Failed { tp, error }) => panic!("{tp}: {error}"),
            Some(Event::TopicRecreated(tps)) => panic!("{tps:?}"),
        }
    }
    consumer.close().await.unwrap();
    seen.lock().unwrap().remove(&me);
    read
}

/// The member would then commit its old position, although others may have consumed further.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_that_misses_the_poll_interval_sees_its_partitions_lost() {
    let node = Node::start();
    crate::support::cli::ok(&node, &["produce", "busy"], b"1\n");
    let member = async |id| {
        let settings = [
            ("group.id", "g"),
            ("client.id", id),
            ("max.poll.interval.ms", "2000"),
            ("heartbeat.interval.ms", "50"),
        ];
        let mut consumer = Consumer::new(&client(&node, &settings).await);
        consumer.subscribe(&[topic("busy")]).await.unwrap();
        consumer
    };
    let mut busy = member("a").await;
    while !matches!(busy.poll(TEST_TIMEOUT).await.unwrap(), Some(Event::Records(_))) {}
    let before = busy.group_metadata().unwrap();
    let mut other = member("b").await;
    // The first member keeps processing without polling.
    while other.assignment().is_empty() || !busy.assignment().is_empty() {
        busy.keep_alive();
        other.poll(Duration::from_millis(20)).await.unwrap();
        assert!(busy.group_metadata().ok().is_none_or(|now| now == before), "it has joined again");
    }
    assert!(matches!(busy.poll(TEST_TIMEOUT).await.unwrap(), Some(Event::Revoked(_))));
    assert!(matches!(busy.poll(TEST_TIMEOUT).await.unwrap(), Some(Event::Lost(_))));
    assert!(matches!(busy.poll(TEST_TIMEOUT).await.unwrap(), Some(Event::Assigned(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_members_share_six_partitions_with_every_assignor() {
    let node = Node::start();
    let admin = client(&node, &[]).await.admin();
    create(&admin, "shared", 6, &[]).await;
    let all: BTreeSet<TopicPartition> = (0..6).map(|partition| tp("shared", partition)).collect();
    let plain = client(&node, &[]).await;
    let producer = Producer::new(&plain, |_| ());
    let mut writer = producer.topic(&topic("shared")).await.unwrap();
    for nth in 0..600u64 {
        let key = nth.to_string().into_bytes();
        writer
            .push(&NewRecord { key: Some(&key), value: Some(b"v"), ..NewRecord::default() }, nth)
            .unwrap();
    }
    producer.close().await.unwrap();

    for assignor in ["range", "roundrobin", "sticky", "cooperative-sticky"] {
        let seen = Arc::new(Mutex::new(BTreeMap::new()));
        let properties = [
            ("group.id", assignor),
            ("partition.assignment.strategy", assignor),
            ("heartbeat.interval.ms", "50"),
        ];
        let mut members = Vec::new();
        for me in 0..3 {
            let (stop, stopped) = tokio::sync::oneshot::channel();
            let client = client(&node, &properties).await;
            members.push((
                stop,
                tokio::spawn(member(client, assignor, Arc::clone(&seen), me, stopped)),
            ));
        }
        let shared = |members: usize, each: usize| {
            let seen = seen.lock().unwrap();
            let given: BTreeSet<TopicPartition> = seen.values().flatten().cloned().collect();
            seen.len() == members && seen.values().all(|tps| tps.len() == each) && given == all
        };
        until(assignor, || shared(3, 2)).await;
        let described =
            admin.describe_groups(&[assignor.to_owned()]).await.unwrap().remove(0).1.unwrap();
        assert_eq!(
            (described.state.as_str(), described.members.len(), described.protocol.as_str()),
            ("Stable", 3, assignor)
        );
        // One leaves: the others take over.
        let (stop, task) = members.remove(0);
        stop.send(()).unwrap();
        let mut read = task.await.unwrap();
        until(assignor, || shared(2, 3)).await;
        // Wait until everything is consumed and committed.
        let started = Instant::now();
        let mut ticker = tokio::time::interval(Duration::from_millis(20));
        loop {
            ticker.tick().await;
            let committed = admin.group_offsets(assignor, None).await.unwrap();
            if committed.values().map(|committed| committed.offset.get()).sum::<i64>() == 600 {
                break;
            }
            assert!(started.elapsed() < TEST_TIMEOUT, "{committed:?}");
        }
        for (stop, task) in members {
            stop.send(()).unwrap();
            read += task.await.unwrap();
        }
        assert!(read >= 600, "{assignor}: {read}");
        for (group, done) in admin.delete_groups(&[assignor.to_owned()]).await.unwrap() {
            done.unwrap_or_else(|error| panic!("{group}: {error}"));
        }
    }
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let started = Instant::now();
    let mut ticker = tokio::time::interval(Duration::from_millis(10));
    while !condition() {
        assert!(started.elapsed() < TEST_TIMEOUT, "not within {TEST_TIMEOUT:?}: {what}");
        ticker.tick().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_calls_return_a_result_per_resource() {
    let node = Node::start();
    let client = client(&node, &[]).await;
    let admin = client.admin();
    create(&admin, "a", 2, &[]).await;
    let topics =
        ["a", "bad name"].map(|name| NewTopic { name: name.to_owned(), ..NewTopic::default() });
    let codes: Vec<Option<ErrorCode>> = admin
        .create_topics(&topics, false)
        .await
        .unwrap()
        .into_iter()
        .map(|(_, created)| created.err().and_then(|error| error.code()))
        .collect();
    assert_eq!(
        codes,
        [Some(ErrorCode::TopicAlreadyExists), Some(ErrorCode::InvalidTopicException)]
    );
    admin.create_partitions(&topic("a"), 4, &[], false).await.unwrap();
    assert_eq!(client.refresh_topic(&topic("a"), false).await.unwrap().partitions.len(), 4);

    let change =
        AlterConfig { name: "retention.ms".to_owned(), op: AlterOp::Set("60000".to_owned()) };
    admin.alter_configs(&ConfigResource::topic("a"), &[change], false).await.unwrap();
    let described = admin
        .describe_configs(&[ConfigResource::topic("a"), ConfigResource::topic("none")], false)
        .await
        .unwrap();
    let retention =
        described[0].1.as_ref().unwrap().iter().find(|entry| entry.name == "retention.ms").unwrap();
    assert_eq!(retention.value.as_deref(), Some("60000"));
    assert!(described[1].1.is_err());

    let values: Vec<Vec<u8>> = (0..10).map(|nth| vec![nth]).collect();
    produce(&client, "a", &values).await;
    let trimmed =
        admin.delete_records(&[(tp("a", 0), Some(at(4))), (tp("none", 0), None)]).await.unwrap();
    assert_eq!(*trimmed[0].1.as_ref().unwrap(), at(4));
    assert!(matches!(trimmed[1].1, Err(ClientError::UnknownTopic { .. })));
    let requested = [(tp("a", 0), OffsetSpec::Earliest)];
    let listed = admin.list_offsets(&requested, Isolation::ReadUncommitted).await.unwrap();
    assert_eq!(listed[0].1.as_ref().unwrap().offset, Some(at(4)));
    assert_eq!(
        read(&client, &[(tp("a", 0), Position::At(Offset::ZERO))]).await.len(),
        6,
        "deleted records are skipped"
    );

    admin
        .commit_group_offsets("g", &[(tp("a", 0), CommittedOffset::at(at(7)))], None)
        .await
        .unwrap()
        .remove(0)
        .1
        .unwrap();
    assert_eq!(
        admin
            .group_offsets("g", None)
            .await
            .unwrap()
            .get(&tp("a", 0))
            .map(|committed| committed.offset),
        Some(at(7))
    );
    assert!(admin.list_groups().await.unwrap().0.iter().any(|listing| listing.group == "g"));
    admin.delete_group_offsets("g", &[tp("a", 0)]).await.unwrap().remove(0).1.unwrap();
    admin.delete_topics(&[topic("a")]).await.unwrap().remove(0).1.unwrap();
    assert!(matches!(
        client.refresh_topic(&topic("a"), false).await,
        Err(ClientError::UnknownTopic { .. })
    ));
}

/// The old position would skip the first records of the new topic.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recreated_topic_is_read_from_the_beginning() {
    let node = Node::start();
    let client = client(&node, &[]).await;
    create(&client.admin(), "t", 1, &[]).await;
    produce(&client, "t", &[vec![0], vec![1], vec![2]]).await;
    let mut consumer = Consumer::new(&client);
    consumer.assign(&[(tp("t", 0), Position::Earliest)]).await.unwrap();
    let mut seen = Vec::new();
    let started = Instant::now();
    while seen.len() < 8 {
        assert!(started.elapsed() < TEST_TIMEOUT, "{seen:?}");
        let Some(Event::Records(fetched)) =
            consumer.poll(Duration::from_millis(100)).await.unwrap()
        else {
            continue;
        };
        let read = fetched.for_each(|record| {
            seen.push((record.offset.get(), record.value.unwrap()[0]));
            ControlFlow::<()>::Continue(())
        });
        assert!(read.unwrap().is_continue());
        if seen.len() == 3 {
            client.admin().delete_topics(&[topic("t")]).await.unwrap().remove(0).1.unwrap();
            create(&client.admin(), "t", 1, &[]).await;
            produce(&client, "t", &[vec![3], vec![4], vec![5], vec![6], vec![7]]).await;
        }
    }
    assert_eq!(seen, [(0, 0), (1, 1), (2, 2), (0, 3), (1, 4), (2, 5), (3, 6), (4, 7)]);
}

/// A stalled broker keeps its socket open. The client uses another bootstrap server, or fails
/// within seconds if there is none.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unresponsive_bootstrap_server_is_skipped() {
    let node = Node::start();
    // The kernel accepts connections, but nothing reads them.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = listener.local_addr().unwrap();
    let mut config = ClientConfig::new(&format!("{silent},{}", node.address()));
    // Waiting for this timeout would fail the test.
    config.set("socket.connection.setup.timeout.ms", "120000").unwrap();
    let client =
        tokio::time::timeout(TEST_TIMEOUT, Client::connect(config)).await.unwrap().unwrap();
    assert_eq!(client.cluster().brokers.len(), 1);

    let started = Instant::now();
    let mut config = ClientConfig::new(&silent.to_string());
    config.set("socket.connection.setup.timeout.ms", "200").unwrap();
    let error =
        tokio::time::timeout(TEST_TIMEOUT, Client::connect(config)).await.unwrap().unwrap_err();
    assert!(matches!(&error, ClientError::NoBroker { tried } if tried.len() == 1), "{error}");
    assert!(error.to_string().contains("no response within 200 ms"), "{error}");
    assert!(started.elapsed() < TEST_TIMEOUT / 2);
    assert_eq!(ClientConfig::new("h").connect_timeout, Duration::from_secs(4));
}

/// Otherwise the other members would wait for its session to expire.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_closed_while_joining_leaves_the_group() {
    let node = Node::start_with(&["--set", "group.initial.rebalance.delay.ms=60000"]);
    let client = client(&node, &[("group.id", "g")]).await;
    create(&client.admin(), "t", 1, &[]).await;
    let mut consumer = Consumer::new(&client);
    consumer.subscribe(&[topic("t")]).await.unwrap();
    let members = async || {
        client
            .admin()
            .describe_groups(&["g".to_owned()])
            .await
            .unwrap()
            .remove(0)
            .1
            .unwrap()
            .members
            .len()
    };
    let started = Instant::now();
    while members().await == 0 {
        assert!(started.elapsed() < TEST_TIMEOUT, "it does not join");
    }
    consumer.close().await.unwrap();
    assert_eq!(members().await, 0);
}

/// With acks=0 there is no response to time out on, so the client must detect that the broker has
/// stopped reading.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acks_0_producer_times_out_on_a_stalled_broker() {
    let node = Node::start();
    create(&client(&node, &[]).await.admin(), "t", 1, &[]).await;
    let mut config = ClientConfig::new(node.address());
    for (key, value) in [
        ("acks", "0"),
        ("batch.size", "16384"),
        ("request.timeout.ms", "4000"),
        ("delivery.timeout.ms", "5000"),
        ("socket.connection.setup.timeout.ms", "4000"),
    ] {
        config.set(key, value).unwrap();
    }
    let client = Client::connect(config).await.unwrap();
    let producer = Producer::new(&client, |_| ());
    let mut writer = producer.topic(&topic("t")).await.unwrap();
    writer
        .send(&NewRecord { value: Some(b"while it reads"), ..NewRecord::default() })
        .await
        .unwrap();
    node.signal(Signal::SIGSTOP);
    // More than the socket buffers and the producer's buffer can hold.
    let value = vec![0; 10_000];
    for tag in 0..4_000 {
        while let Err(PushError::Full { bytes_len }) =
            writer.push(&NewRecord { value: Some(&value), ..NewRecord::default() }, tag)
        {
            tokio::time::timeout(TEST_TIMEOUT, producer.wait_for_capacity(bytes_len))
                .await
                .expect("unsent records time out");
        }
    }
    tokio::time::timeout(TEST_TIMEOUT, producer.flush())
        .await
        .expect("every record has its outcome")
        .unwrap();
    node.signal(Signal::SIGCONT);
}

#[tokio::test(flavor = "multi_thread")]
async fn extreme_config_values_do_not_break_the_client() {
    let node = Node::start();
    crate::support::cli::ok(&node, &["topic", "create", "t"], b"");
    let mut config = ClientConfig::new(node.address());
    config.request_timeout = Duration::MAX;
    config.metadata_age_max = Duration::MAX;
    config.producer.delivery_timeout = Duration::MAX;
    config.producer.linger = Some(Duration::MAX);
    config.producer.in_flight_max = 0;
    config.consumer.poll_interval_max = Duration::MAX;
    config.consumer.queued_bytes_max = 0;
    let client = Client::connect(config).await.unwrap();
    let topic = TopicName::new("t").unwrap();
    let producer = Producer::new(&client, |_| ());
    let partition = producer.topic(&topic).await.unwrap().push(&NewRecord::default(), 0).unwrap();
    let mut consumer = Consumer::new(&client);
    let passing = async {
        producer.close().await.unwrap();
        consumer
            .assign(&[(TopicPartition { topic, partition }, Position::Earliest)])
            .await
            .unwrap();
        while !matches!(consumer.poll(Duration::MAX).await.unwrap(), Some(Event::Records(_))) {}
    };
    tokio::time::timeout(TEST_TIMEOUT, passing).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_is_aborted_after_the_callback_panics() {
    let node = Node::start();
    let client = client(&node, &[]).await;
    create(&client.admin(), "t", 1, &[]).await;
    let producer =
        Producer::transactional(&client, "id", |_| panic!("a fault of the program")).await.unwrap();
    producer.begin().await.unwrap();
    producer.topic(&topic("t")).await.unwrap().push(&NewRecord::default(), 0).unwrap();
    assert!(producer.commit().await.is_err());
    assert!(producer.close().await.is_err());
    let listed = crate::support::cli::klog(&node, &["txn", "list"], b"");
    assert!(String::from_utf8_lossy(&listed.stdout).contains("Abort"), "{listed:?}");
}
