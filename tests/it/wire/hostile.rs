//! Sends malformed frames to a running node, which must keep serving without panics or memory
//! growth.
//!
//! For the full run, set `KLOG_HOSTILE_FRAMES=10000000`.

use std::time::{Duration, Instant};
use std::{env, thread};

use klog::internal::protocol::api::k01_fetch::{self, FetchRequest};
use klog::internal::protocol::api::k11_join_group::{JoinGroupRequest, RequestProtocol};
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::api::k48_describe_client_quotas::DescribeClientQuotasRequest;
use klog::internal::protocol::api::k49_alter_client_quotas::{self, AlterClientQuotasRequest};
use klog::internal::protocol::api::k50_describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use klog::internal::protocol::api::k51_alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, RequestDeletion,
};
use klog::internal::protocol::api::{
    k32_describe_configs as k32, k33_alter_configs as k33, k37_create_partitions as k37,
    k44_incremental_alter_configs as k44,
};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::header::{RequestHeader, encode_request};
use klog::internal::protocol::records::{BatchBuilder, BatchMut, BatchOptions, Compression};

use crate::support::golden::{frame_lines, unhex};
use crate::support::in_process::InProcessCluster;
use crate::support::produce::Produce;
use crate::support::random::{Xorshift, mutate};
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Frames per write. An ApiVersions request follows them, and its response shows that all were
/// processed.
const IN_FLIGHT: usize = 8;
/// A response that takes longer belongs to a request that asked to wait.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(30);
/// API keys that create topics or partitions. They are excluded because they legitimately grow
/// memory.
const TOPIC_CREATING_KEYS: [i16; 2] = [19, 37];
/// Short expiry for the state that valid requests leave behind, such as transactional ids, offsets
/// and members, so that memory stays flat.
const SHORT_EXPIRY: [&str; 9] = [
    "auto.create.topics.enable=false",
    "producer.id.expiration.ms=10000",
    "transactional.id.expiration.ms=10000",
    "transaction.remove.expired.transaction.cleanup.interval.ms=5000",
    "group.max.session.timeout.ms=45000",
    "group.consumer.max.session.timeout.ms=45000",
    "offsets.retention.minutes=1",
    "offsets.retention.check.interval.ms=5000",
    "metadata.log.max.record.bytes.between.snapshots=100000",
];
/// The number of memory measurements.
const ROUNDS: usize = 10;
/// Allowed growth in the second half of the run. The node returns freed memory once it reaches 1
/// MiB.
const GROWTH_KIB_MAX: u64 = 3 << 10;

/// Seed requests for mutation: the golden frames, and fetches of an existing topic.
fn seeds() -> Vec<Vec<u8>> {
    let golden =
        frame_lines().into_iter().map(|(_, line)| unhex(line.split_whitespace().nth(2).unwrap()));
    let mut seeds: Vec<Vec<u8>> = golden
        .filter(|frame| {
            !TOPIC_CREATING_KEYS.contains(&i16::from_be_bytes(frame[..2].try_into().unwrap()))
        })
        .collect();
    for version in 4..=12 {
        let partition = k01_fetch::RequestPartition {
            partition_max_bytes: 1 << 16,
            ..k01_fetch::RequestPartition::default()
        };
        let topic = k01_fetch::RequestTopic {
            topic: "hostile".to_owned(),
            partitions: vec![partition],
            ..k01_fetch::RequestTopic::default()
        };
        let request =
            FetchRequest { topics: vec![topic], max_bytes: 1 << 16, ..FetchRequest::default() };
        seeds.push(encode_request(&header(1, version), &request).bytes);
    }
    seeds
}

fn header(key: i16, version: i16) -> RequestHeader {
    RequestHeader { key, version, correlation_id: 1, client_id: Some("hostile".to_owned()) }
}

/// Builds a Produce request with mutated records under a valid checksum, so that it passes the CRC
/// check.
fn produce(rng: &mut Xorshift) -> Vec<u8> {
    let compression = Compression::ALL[rng.below(5)];
    let mut builder = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
    for at in 0..1 + rng.below(20) {
        builder.append(at as i64, Some(b"key"), Some(&[7; 100]), &[]).unwrap();
    }
    let mut batch = builder.finish();
    let len = batch.len();
    let mut tail = batch.split_off(21);
    mutate(&mut tail, rng);
    tail.resize(len - 21, 0);
    batch.extend(tail);
    if let Ok(mut header) = BatchMut::new(&mut batch) {
        header.recompute_crc();
    }
    let request = Produce::to("hostile").acks(1).timeout_ms(100).batch(0, batch).build();
    encode_request(&header(0, 3 + rng.below(10) as i16), &request).bytes
}

fn frame(seeds: &[Vec<u8>], rng: &mut Xorshift) -> Vec<u8> {
    let mut frame = match rng.below(8) {
        0 => return produce(rng),
        1 => (0..rng.below(200)).map(|_| rng.next() as u8).collect(),
        _ => seeds[rng.below(seeds.len())].clone(),
    };
    for _ in 0..1 + rng.below(3) {
        mutate(&mut frame, rng);
    }
    // The mutation may have produced an excluded API key.
    if frame
        .get(..2)
        .is_some_and(|key| TOPIC_CREATING_KEYS.contains(&i16::from_be_bytes([key[0], key[1]])))
    {
        frame[1] = 3;
    }
    frame
}

/// Sends about `frames_count` frames and returns how many were sent.
fn attack(address: &str, seeds: &[Vec<u8>], frames_count: usize, seed: u64) -> usize {
    let mut rng = Xorshift(seed | 1);
    let mut sent = 0;
    let mut connection: Option<RawConnection> = None;
    while sent < frames_count {
        let raw = connection.get_or_insert_with(|| {
            let raw = RawConnection::connect(address).expect("the node takes connections");
            raw.set_read_timeout(RESPONSE_TIMEOUT);
            raw
        });
        let mut bytes = Vec::new();
        for _ in 0..IN_FLIGHT {
            let frame = frame(seeds, &mut rng);
            // Occasionally send a wrong length.
            let length = if rng.below(64) == 0 { rng.next() as i32 } else { frame.len() as i32 };
            bytes.extend(length.to_be_bytes());
            bytes.extend(frame);
        }
        let probe = encode_request(
            &RequestHeader { correlation_id: i32::MAX, ..header(18, 0) },
            &ApiVersionsRequest::default(),
        )
        .bytes;
        bytes.extend((probe.len() as i32).to_be_bytes());
        bytes.extend(probe);
        // If a frame closes the connection, the frames after it are not counted.
        let mut served = 0;
        let all_served = raw.send_bytes(&bytes).is_ok()
            && loop {
                match raw.read_frame() {
                    Ok(Some(response)) if response.starts_with(&i32::MAX.to_be_bytes()) => {
                        break true;
                    }
                    Ok(Some(_)) => served += 1,
                    Ok(None) | Err(_) => break false,
                }
            };
        sent += if all_served { IN_FLIGHT } else { IN_FLIGHT.min(served + 1) };
        if !all_served {
            connection = None;
        }
    }
    sent
}

/// Deletes the users and quotas that valid requests created. They never expire, so they would count
/// as growth.
fn delete_users_and_quotas(address: &str) {
    let mut raw = RawConnection::connect(address).unwrap();
    let users = raw.call(0, &DescribeUserScramCredentialsRequest::default()).results;
    let deletions = users.into_iter().flat_map(|user| {
        let name = user.user;
        user.credential_infos
            .into_iter()
            .map(move |info| RequestDeletion { name: name.clone(), mechanism: info.mechanism })
    });
    let request = AlterUserScramCredentialsRequest {
        deletions: deletions.collect(),
        ..AlterUserScramCredentialsRequest::default()
    };
    assert!(raw.call(0, &request).results.iter().all(|result| result.error_code == 0));
    let quotas = raw.call(1, &DescribeClientQuotasRequest::default()).entries.unwrap_or_default();
    let entries = quotas.into_iter().map(|quota| k49_alter_client_quotas::RequestEntry {
        entity: quota
            .entity
            .into_iter()
            .map(|part| k49_alter_client_quotas::RequestEntity {
                entity_type: part.entity_type,
                entity_name: part.entity_name,
            })
            .collect(),
        ops: quota
            .values
            .into_iter()
            .map(|value| k49_alter_client_quotas::RequestOp {
                key: value.key,
                value: 0.0,
                remove: true,
            })
            .collect(),
    });
    let request = AlterClientQuotasRequest {
        entries: entries.collect(),
        ..AlterClientQuotasRequest::default()
    };
    assert!(raw.call(1, &request).entries.iter().all(|entry| entry.error_code == 0));
}

#[test]
fn malformed_frames_cause_no_panic_or_memory_growth() {
    let frames_count: usize =
        env::var("KLOG_HOSTILE_FRAMES").ok().map_or(20_000, |text| text.parse().unwrap());
    let settings = SHORT_EXPIRY.iter().flat_map(|setting| ["--set", setting]).collect::<Vec<_>>();
    let mut node = Node::start_with(&settings);
    let topic = RequestTopic {
        name: "hostile".to_owned(),
        num_partitions: 2,
        replication_factor: 1,
        ..RequestTopic::default()
    };
    RawConnection::connect(node.address())
        .unwrap()
        .call(5, &CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() });
    let seeds = seeds();
    let attack_all = |frames_count: usize, seed: u64| -> usize {
        thread::scope(|scope| {
            let threads: Vec<_> = (0..4u64)
                .map(|at| {
                    scope.spawn({
                        let address = node.address();
                        let seeds = &seeds;
                        move || {
                            attack(
                                address,
                                seeds,
                                frames_count / 4,
                                seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ (at + 1),
                            )
                        }
                    })
                })
                .collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).sum()
        })
    };
    let started = Instant::now();
    let mut sent = 0;
    // The heaps reach their steady size during the first half.
    let private_kib: Vec<u64> = (1..=ROUNDS)
        .map(|round| {
            sent += attack_all(frames_count / ROUNDS, round as u64);
            delete_users_and_quotas(node.address());
            node.private_kib()
        })
        .collect();
    println!(
        "{sent} hostile frames in {:?}: private memory in KiB after each tenth: {private_kib:?}",
        started.elapsed()
    );
    let max = private_kib[ROUNDS / 2 - 1] + GROWTH_KIB_MAX;
    // Delayed requests are held briefly after their clients disconnect.
    until(&format!("private memory is at most {max} KiB"), TEST_TIMEOUT, || {
        (node.private_kib() <= max).then_some(())
    });
    assert!(node.is_alive());
    assert_eq!(
        RawConnection::connect(node.address())
            .unwrap()
            .call(0, &ApiVersionsRequest::default())
            .error_code,
        0
    );
    assert!(!node.stderr().contains("panicked"), "{}", node.stderr());
    let (status, _) = node.stop();
    assert!(status.success());
}

/// Kafka limits strings to 32,767 bytes, and the group metadata records cannot store longer ones.
#[test]
fn oversized_string_closes_only_its_own_connection() {
    let mut node = Node::start_with(&[]);
    let join = |protocol_type: &str, group_id: &str| JoinGroupRequest {
        group_id: group_id.to_owned(),
        session_timeout_ms: 6000,
        rebalance_timeout_ms: 1,
        protocol_type: protocol_type.to_owned(),
        protocols: vec![RequestProtocol { name: "range".to_owned(), ..RequestProtocol::default() }],
        ..JoinGroupRequest::default()
    };
    let long = "a".repeat(33_000);
    for request in [join(&long, "group"), join("consumer", &long)] {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        raw.send(6, &request).unwrap();
        assert!(raw.read_frame().unwrap().is_none(), "the connection is closed");
    }
    // A client id of the maximum length is valid, although it becomes part of the member id.
    let name = RequestHeader { client_id: Some("a".repeat(32_767)), ..header(11, 5) };
    let mut raw = RawConnection::connect(node.address()).unwrap();
    raw.send_frame(&encode_request(&name, &join("consumer", "group")).bytes).unwrap();
    assert!(raw.read_frame().unwrap().is_some(), "it gets an id");
    assert!(node.is_alive());
    assert!(!node.stderr().contains("panicked"), "{}", node.stderr());
}

/// The name fits in a request, but an error message that quotes it would exceed the string limit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_message_quoting_a_long_name_fits_in_direct_and_forwarded_responses() {
    const TOPIC: i8 = 2;
    const BROKER: i8 = 4;
    let name = "é".repeat(16_375);
    let nodes = InProcessCluster::start(2, &[]).await;
    for node in nodes.running() {
        let resource = k44::RequestResource {
            resource_type: TOPIC,
            resource_name: name.clone(),
            configs: Vec::new(),
        };
        let request =
            k44::IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let altered = nodes.call(node, 0, &request).await.responses.remove(0);
        let resource = k33::RequestResource {
            resource_type: TOPIC,
            resource_name: name.clone(),
            configs: Vec::new(),
        };
        let replaced = nodes
            .call(
                node,
                1,
                &k33::AlterConfigsRequest { resources: vec![resource], validate_only: false },
            )
            .await;
        let replaced = replaced.responses.into_iter().next().unwrap();
        let topic = k37::RequestTopic { name: name.clone(), count: 2, assignments: None };
        let grown = nodes
            .call(
                node,
                1,
                &k37::CreatePartitionsRequest {
                    topics: vec![topic],
                    timeout_ms: 1000,
                    validate_only: false,
                },
            )
            .await;
        let grown = grown.results.into_iter().next().unwrap();
        let resource = k32::RequestResource {
            resource_type: BROKER,
            resource_name: name.clone(),
            configuration_keys: None,
        };
        let request = k32::DescribeConfigsRequest {
            resources: vec![resource],
            ..k32::DescribeConfigsRequest::default()
        };
        let described = nodes.call(node, 1, &request).await.results.remove(0);
        for (code, text, expected) in [
            (altered.error_code, altered.error_message, ErrorCode::UnknownTopicOrPartition),
            (replaced.error_code, replaced.error_message, ErrorCode::UnknownTopicOrPartition),
            (grown.error_code, grown.error_message, ErrorCode::UnknownTopicOrPartition),
            (described.error_code, described.error_message, ErrorCode::InvalidRequest),
        ] {
            assert_eq!(ErrorCode::from(code), expected);
            assert!(text.is_some_and(|text| text.contains("éé")));
        }
    }
    nodes.stop_all().await;
}

/// Each request is within the string limit, but the appended list would exceed it.
#[test]
fn list_config_cannot_grow_past_the_string_limit_of_old_versions() {
    const TOPIC: i8 = 2;
    const APPEND: i8 = 2;
    let node = Node::start_with(&[]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let topic = RequestTopic {
        name: "t".to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..RequestTopic::default()
    };
    raw.call(5, &CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() });
    for (from, expected) in [(10_000, ErrorCode::None), (20_000, ErrorCode::InvalidConfig)] {
        let items: Vec<String> =
            (from..from + 4000).map(|partition| format!("{partition}:1")).collect();
        let name = "leader.replication.throttled.replicas".to_owned();
        let config =
            k44::RequestConfig { name, config_operation: APPEND, value: Some(items.join(",")) };
        let resource = k44::RequestResource {
            resource_type: TOPIC,
            resource_name: "t".to_owned(),
            configs: vec![config],
        };
        let altered = raw.call(
            0,
            &k44::IncrementalAlterConfigsRequest {
                resources: vec![resource],
                validate_only: false,
            },
        );
        assert_eq!(ErrorCode::from(altered.responses[0].error_code), expected);
    }
    let resource = k32::RequestResource {
        resource_type: TOPIC,
        resource_name: "t".to_owned(),
        configuration_keys: None,
    };
    let request = k32::DescribeConfigsRequest {
        resources: vec![resource],
        ..k32::DescribeConfigsRequest::default()
    };
    assert_eq!(raw.call(1, &request).results[0].error_code, 0);
}
