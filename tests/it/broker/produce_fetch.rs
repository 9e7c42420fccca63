//! Produce and Fetch on a single broker: response order, byte-exact records, delayed fetches,
//! flushes and checkpoints.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt as _;
use std::time::{Duration, Instant};

use bytes::Bytes;
use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch::{
    FetchRequest, FetchResponse, RequestPartition, RequestTopic,
};
use klog::internal::protocol::api::k02_list_offsets::{self as k02, ListOffsetsRequest};
use klog::internal::protocol::api::k03_metadata::{MetadataRequest, RequestTopic as MetadataTopic};
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, ProducerStamp, split_batches};
use klog::types::WallMs;
use nix::libc::O_NONBLOCK;
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Builds a batch with one pseudo-random record of `len` bytes.
fn batch(seed: u64, len: usize) -> Vec<u8> {
    let mut state = seed;
    let value: Vec<u8> = (0..len)
        .map(|_| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 56) as u8
        })
        .collect();
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append_at(0, WallMs(1_700_000_000_000).0, None, Some(&value), &[]).unwrap();
    builder.finish()
}

fn produce(topic: &str, acks: i16, records: Vec<u8>) -> ProduceRequest {
    Produce::to(topic).acks(acks).timeout_ms(5000).batch(0, records).build()
}

fn fetch(topic: &str, from: i64, min_bytes: i32, max_wait_ms: i32) -> FetchRequest {
    let partition = RequestPartition {
        fetch_offset: from,
        partition_max_bytes: 8 << 20,
        ..RequestPartition::default()
    };
    let topic = RequestTopic {
        topic: topic.into(),
        partitions: vec![partition],
        ..RequestTopic::default()
    };
    FetchRequest {
        min_bytes,
        max_wait_ms,
        max_bytes: 64 << 20,
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

/// Auto-creates the topic and waits until it has a leader.
fn create_topic(raw: &mut RawConnection, topic: &str) {
    let requested = MetadataTopic { name: Some(topic.into()), ..MetadataTopic::default() };
    let request = MetadataRequest {
        topics: Some(vec![requested]),
        allow_auto_topic_creation: true,
        ..MetadataRequest::default()
    };
    let deadline = Instant::now() + TEST_TIMEOUT;
    while raw.call(4, &request).topics[0].error_code != 0 {
        assert!(Instant::now() < deadline, "the topic was not created");
    }
}

fn records(response: &FetchResponse) -> Bytes {
    let partition = &response.responses[0].partitions[0];
    assert_eq!(partition.error_code, 0);
    partition.records.bytes().unwrap().clone()
}

/// Strips the fields that the leader assigns (base offset, length, leader epoch) from each batch.
/// The rest must match what was produced.
fn without_leader_fields(stored: &[u8]) -> Vec<Vec<u8>> {
    split_batches(stored).map(|batch| batch.unwrap().bytes()[16..].to_vec()).collect()
}

#[test]
fn fetch_returns_produced_bytes_at_every_size() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    // The sizes straddle each threshold: copy or sendfile for reads, mmap or `write` for appends.
    let sizes = [1, 100, 20_000, 31_000, 40_000, 200_000, 900_000, 5, 64_000, 1_000_000];
    let batches: Vec<Vec<u8>> = (0..).zip(sizes).map(|(seed, len)| batch(seed, len)).collect();
    for (offset, batch) in (0..).zip(&batches) {
        let response = raw.call(7, &produce("t", -1, batch.clone()));
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!((partition.error_code, partition.base_offset), (0, offset));
    }
    let want: Vec<Vec<u8>> = batches.iter().map(|batch| batch[16..].to_vec()).collect();
    let whole = raw.call(11, &fetch("t", 0, 1, 0));
    assert_eq!(without_leader_fields(&records(&whole)), want);
    // Pipeline fetches of both kinds, then repeat with the log evicted from the page cache.
    let file = File::open(node.data().join("t-0/00000000000000000000.log")).unwrap();
    for round in 0..2 {
        for from in 0..10 {
            raw.send(11, &fetch("t", from, 1, 0)).unwrap();
        }
        for from in 0..10 {
            let (_, response) = raw.read::<FetchRequest>(11).unwrap().unwrap();
            assert_eq!(without_leader_fields(&records(&response)), want[from..], "round {round}");
        }
        file.sync_all().unwrap();
        klog::internal::os::sys::evict(&file, 0..1 << 40);
    }
}

#[test]
fn delayed_fetch_blocks_only_later_requests_on_its_connection() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    let before = raw.send(0, &ApiVersionsRequest::default()).unwrap();
    let waiting = raw.send(11, &fetch("t", 0, 1, 30_000)).unwrap();
    let behind = raw.send(0, &ApiVersionsRequest::default()).unwrap();
    // The first response must not wait for the second.
    assert_eq!(raw.read::<ApiVersionsRequest>(0).unwrap().unwrap().0, before);
    let mut other = RawConnection::connect(node.address()).unwrap();
    let sent = batch(1, 100);
    other.call(7, &produce("t", 1, sent.clone()));
    let (id, response) = raw.read::<FetchRequest>(11).unwrap().unwrap();
    assert_eq!(
        (id, without_leader_fields(&records(&response))),
        (waiting, vec![sent[16..].to_vec()])
    );
    assert_eq!(raw.read::<ApiVersionsRequest>(0).unwrap().unwrap().0, behind);
}

#[test]
fn fetch_session_reports_new_records_in_an_idle_partition() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut other = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    let session_id =
        raw.call(11, &FetchRequest { session_epoch: 0, ..fetch("t", 0, 1, 0) }).session_id;
    let mut epochs = 1..;
    let mut next =
        |request| FetchRequest { session_id, session_epoch: epochs.next().unwrap(), ..request };
    let unchanged = |min_bytes, max_wait_ms| FetchRequest {
        topics: Vec::new(),
        ..fetch("t", 0, min_bytes, max_wait_ms)
    };
    let mut write = || other.call(7, &produce("t", 1, batch(1, 100)));
    // Append between two fetches. The record is returned until the fetch offset advances.
    assert!(raw.call(11, &next(unchanged(1, 0))).responses.is_empty());
    write();
    for _ in 0..3 {
        assert_eq!(without_leader_fields(&records(&raw.call(11, &next(unchanged(1, 0))))).len(), 1);
    }
    // Append during a delayed fetch whose `min_bytes` needs two batches. The preceding response is
    // sent once that fetch starts to wait.
    raw.send_pipelined(11, &[next(fetch("t", 1, 1, 0)), next(unchanged(250, i32::MAX))]).unwrap();
    assert!(raw.read::<FetchRequest>(11).unwrap().unwrap().1.responses.is_empty());
    write();
    write();
    assert_eq!(
        without_leader_fields(&records(&raw.read::<FetchRequest>(11).unwrap().unwrap().1)).len(),
        2
    );
    // Closing the session completes its delayed fetch.
    raw.send_pipelined(11, &[next(fetch("t", 3, 1, 0)), next(unchanged(1, i32::MAX))]).unwrap();
    raw.read::<FetchRequest>(11).unwrap().unwrap();
    other.call(11, &FetchRequest { session_id, session_epoch: -1, ..unchanged(1, 0) });
    assert!(raw.read::<FetchRequest>(11).unwrap().unwrap().1.responses.is_empty());
}

#[test]
fn delayed_fetch_completes_when_a_topic_is_deleted() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    raw.set_read_timeout(TEST_TIMEOUT / 3);
    // Once without a fetch session, and once with a session whose partitions are idle.
    for session_epoch in [-1, 0] {
        create_topic(&mut raw, "stays");
        create_topic(&mut raw, "goes");
        let created = format!("comes{session_epoch}");
        let topics = ["stays", "goes", &created]
            .into_iter()
            .flat_map(|topic| fetch(topic, 0, 1, 0).topics)
            .collect();
        let whole = FetchRequest { topics, session_epoch, ..fetch("", 0, 1, 0) };
        let waiting = match raw.call(11, &whole).session_id {
            0 => whole,
            session_id => {
                FetchRequest { session_id, session_epoch: 1, topics: Vec::new(), ..whole }
            }
        };
        // The first response is sent once the second fetch starts to wait.
        raw.send_pipelined(
            11,
            &[fetch("stays", 0, 1, 0), FetchRequest { max_wait_ms: i32::MAX, ..waiting }],
        )
        .unwrap();
        raw.read::<FetchRequest>(11).unwrap().unwrap();
        // Keep the number of unknown topics the same.
        crate::support::cli::ok(&node, &["topic", "create", &created], b"");
        crate::support::cli::ok(&node, &["topic", "delete", "goes", "-y"], b"");
        let (_, response) = raw.read::<FetchRequest>(11).unwrap().unwrap();
        let gone = response.responses.iter().find(|topic| topic.topic == "goes").unwrap();
        assert_eq!(gone.partitions[0].error_code, ErrorCode::UnknownTopicOrPartition.code());
    }
}

#[test]
fn fetch_does_not_wait_for_min_bytes_above_its_size_limits() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    for seed in 0..4 {
        raw.call(7, &produce("t", 1, batch(seed, 50_000)));
    }
    // If the fetch waited, the test would time out first.
    let wait_ms = 10 * i32::try_from(TEST_TIMEOUT.as_millis()).unwrap();
    let mut limited = fetch("t", 0, 100_000, wait_ms);
    limited.topics[0].partitions[0].partition_max_bytes = 100_000;
    assert_eq!(without_leader_fields(&records(&raw.call(11, &limited))).len(), 1);
    // The same applies to the limit for the whole response.
    let narrow = FetchRequest { max_bytes: 50_000, ..fetch("t", 3, 100_000, wait_ms) };
    assert_eq!(without_leader_fields(&records(&raw.call(11, &narrow))).len(), 1);
}

#[test]
fn many_pipelined_requests_all_get_responses() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    let ids: Vec<i32> =
        (0..500).map(|seed| raw.send(7, &produce("t", 1, batch(seed, 100))).unwrap()).collect();
    for (offset, id) in (0..).zip(ids) {
        let (got, response) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
        assert_eq!((got, response.responses[0].partition_responses[0].base_offset), (id, offset));
    }
}

#[test]
fn coalesced_produce_requests_get_individual_responses() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    create_topic(&mut raw, "other");
    // These fetches wake on the first append and return whatever is in the log by then.
    let mut readers: Vec<RawConnection> =
        (0..3).map(|_| RawConnection::connect(node.address()).unwrap()).collect();
    for reader in &mut readers {
        reader.send(11, &fetch("t", 0, 1, 60_000)).unwrap();
    }
    let mut want = Vec::new();
    for round in 0..20 {
        // Mix large and small batches with one for another partition and an invalid one.
        let sizes = [16_000, 9_000, 16_000, 30, 5_000, 16_000, 70_000, 16_000, 12_000, 1];
        let batches: Vec<Vec<u8>> =
            (0..).zip(sizes).map(|(seed, len)| batch(round * 100 + seed, len)).collect();
        let mut requests: Vec<ProduceRequest> =
            batches.iter().map(|batch| produce("t", -1, batch.clone())).collect();
        requests.insert(3, produce("other", 1, batch(round, 16_000)));
        requests.insert(6, produce("t", 1, b"no batch".to_vec()));
        let ids = raw.send_pipelined(7, &requests).unwrap();
        let mut responses = Vec::new();
        for id in ids {
            let (got, response) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
            assert_eq!(got, id);
            let partition = &response.responses[0].partition_responses[0];
            responses.push((partition.error_code, partition.base_offset));
        }
        assert_eq!(responses.remove(6), (ErrorCode::InvalidRecord.code(), -1));
        assert_eq!(responses.remove(3), (0, i64::try_from(round).unwrap()));
        let read = without_leader_fields(&records(
            &raw.call(11, &fetch("other", i64::try_from(round).unwrap(), 1, 0)),
        ));
        assert_eq!(read, [batch(round, 16_000)[16..].to_vec()]);
        let first = i64::try_from(want.len()).unwrap();
        assert_eq!(
            responses,
            (first..).take(batches.len()).map(|offset| (0, offset)).collect::<Vec<_>>()
        );
        want.extend(batches.iter().map(|batch| batch[16..].to_vec()));
        let read = without_leader_fields(&records(&raw.call(11, &fetch("t", first, 1, 0))));
        assert_eq!(read, want[want.len() - batches.len()..]);
    }
    for reader in &mut readers {
        let (_, response) = reader.read::<FetchRequest>(11).unwrap().unwrap();
        let read = without_leader_fields(&records(&response));
        assert!(!read.is_empty() && want.starts_with(&read));
    }
}

#[test]
fn acks_0_gets_no_response_and_an_error_closes_the_connection() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    raw.send(7, &produce("t", 0, batch(1, 10))).unwrap();
    let next = raw.send(0, &ApiVersionsRequest::default()).unwrap();
    assert_eq!(raw.read::<ApiVersionsRequest>(0).unwrap().unwrap().0, next);
    raw.send(7, &produce("no-such-topic", 0, batch(1, 10))).unwrap();
    assert!(raw.read_frame().unwrap().is_none(), "closed");
}

#[test]
fn clean_shutdown_keeps_records_and_does_not_wait_for_delayed_fetches() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    let sent: Vec<Vec<u8>> = (0..20).map(|seed| batch(seed, 1000)).collect();
    for batch in &sent {
        raw.call(7, &produce("t", -1, batch.clone()));
    }
    raw.send(11, &fetch("t", 20, 1, 600_000)).unwrap();
    let (status, took) = node.stop();
    assert!(status.success() && took < TEST_TIMEOUT, "{status} after {took:?}");
    let node = Node::open(&data, &[]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let response = raw.call(11, &fetch("t", 0, 1, 0));
    assert_eq!(
        without_leader_fields(&records(&response)),
        sent.iter().map(|batch| batch[16..].to_vec()).collect::<Vec<_>>()
    );
    assert_eq!(response.responses[0].partitions[0].high_watermark, 20);
}

#[test]
fn high_watermark_is_checkpointed_at_the_configured_interval() {
    let node = Node::start_with(&["--set", "replica.high.watermark.checkpoint.interval.ms=50"]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "noted");
    for seed in 0..2 {
        let response = raw.call(9, &produce("noted", -1, batch(seed, 10)));
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    let file = node.data().join("replication-offset-checkpoint");
    // The timeout is shorter than the one-minute interval of the recovery point checkpoint.
    until("the high watermark is checkpointed", Duration::from_secs(30), || {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        text.lines().any(|line| line == "noted 0 2").then_some(())
    });
}

/// After a power failure, recovery reads everything from the recovery point on.
#[test]
fn recovery_point_advances_with_closed_segments() {
    let node = Node::start_with(&[
        "--set",
        "log.segment.bytes=1048576",
        "--set",
        "log.flush.offset.checkpoint.interval.ms=100",
    ]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    for seed in 0..3 {
        raw.call(7, &produce("t", 1, batch(seed, 600_000)));
    }
    let checkpoint =
        || std::fs::read_to_string(node.data().join("recovery-point-offset-checkpoint")).ok();
    until("the recovery point is past two segments", TEST_TIMEOUT, || {
        checkpoint().filter(|checkpoint| checkpoint.contains("t 0 2\n"))
    });
}

/// Rolling the active segment still changes its files, so it must be recovered even if its records
/// were flushed.
#[test]
fn recovery_point_does_not_enter_the_active_segment() {
    let mut node = Node::start_with(&[
        "--set",
        "log.flush.interval.messages=1",
        "--set",
        "log.flush.offset.checkpoint.interval.ms=100",
    ]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    let requests: Vec<_> = (0..20).map(|seed| produce("t", 1, batch(seed, 5000))).collect();
    raw.send_pipelined(7, &requests).unwrap();
    for offset in 0..20 {
        let (_, response) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
        assert_eq!(response.responses[0].partition_responses[0].base_offset, offset);
    }
    create_topic(&mut raw, "later");
    let path = node.data().join("recovery-point-offset-checkpoint");
    let checkpoint =
        || std::fs::read_to_string(&path).ok().filter(|checkpoint| checkpoint.contains("later"));
    assert!(until("the checkpoint is rewritten", TEST_TIMEOUT, checkpoint).contains("t 0 0\n"));
    node.stop();
    assert!(checkpoint().unwrap().contains("t 0 0\n"));
}

/// Flushed sequentially, a thousand partitions would miss `flush.ms` by seconds.
#[test]
fn timed_flushes_run_concurrently() {
    let node = Node::start_with(&["--set", "log.flush.interval.ms=0", "--set", "num.partitions=2"]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    // A flush opens this file. As a FIFO, it blocks the flush until the other end is opened.
    let pipe_of = |index: i32| node.data().join(format!("t-{index}/{:020}.txnindex", 0));
    for index in [1, 0] {
        mkfifo(&pipe_of(index), Mode::S_IRWXU).unwrap();
        // With acks=0, the request itself triggers no flush.
        let mut request = produce("t", 0, batch(0, 100));
        request.topic_data[0].partition_data[0].index = index;
        raw.send(7, &request).unwrap();
    }
    until("the second flush has started", TEST_TIMEOUT, || {
        File::options().write(true).custom_flags(O_NONBLOCK).open(pipe_of(1)).ok()
    });
}

#[test]
fn failed_flush_fails_every_request_that_waits_for_it() {
    let node = Node::start_with(&["--set", "log.flush.interval.messages=1"]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    // A symlink loop makes the flush fail.
    let broken = node.data().join(format!("t-0/{:020}.txnindex", 0));
    std::os::unix::fs::symlink(&broken, &broken).unwrap();
    // Send one request per connection. A connection with pipelined requests would be closed on a
    // disk failure.
    let mut producers: Vec<_> =
        (0..20).map(|_| RawConnection::connect(node.address()).unwrap()).collect();
    node.pause();
    for raw in &mut producers {
        raw.send(7, &produce("t", 1, batch(0, 100))).unwrap();
    }
    node.signal(Signal::SIGCONT);
    for raw in &mut producers {
        let (_, response) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
        assert_eq!(
            response.responses[0].partition_responses[0].error_code,
            ErrorCode::KafkaStorageError.code()
        );
    }
}

#[test]
fn fetch_and_list_offsets_read_records_outside_the_page_cache() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(dir.path(), &[]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    create_topic(&mut raw, "t");
    for seed in 0..100 {
        raw.call(7, &produce("t", 1, batch(seed, 20_000)));
    }
    node.stop();
    let node = Node::open(dir.path(), &[]);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let file = File::open(node.data().join("t-0/00000000000000000000.log")).unwrap();
    let evict = || klog::internal::os::sys::evict(&file, 0..1 << 40);
    for (from, max_wait_ms, count) in [(50u8, 0, 1u8), (10, 50_000, 1), (30, 0, 40)] {
        evict();
        let response = raw.call(
            11,
            &FetchRequest {
                max_bytes: i32::from(count) * 20_100,
                ..fetch("t", from.into(), 1, max_wait_ms)
            },
        );
        let want: Vec<u8> =
            (from..from + count).flat_map(|seed| batch(seed.into(), 20_000)).collect();
        assert!(
            without_leader_fields(&records(&response)) == without_leader_fields(&want),
            "from {from}"
        );
    }
    evict();
    let partitions =
        vec![k02::RequestPartition { timestamp: 1, ..k02::RequestPartition::default() }];
    let topics = vec![k02::RequestTopic { name: "t".into(), partitions }];
    let response = raw
        .call(5, &ListOffsetsRequest { replica_id: -1, topics, ..ListOffsetsRequest::default() });
    let found = &response.topics[0].partitions[0];
    assert_eq!((found.error_code, found.offset), (0, 0));
}

/// Otherwise it would be appended out of order, or librdkafka would bump its epoch and resend
/// records that are already stored.
#[test]
fn later_batch_gets_a_retriable_error_until_the_rejected_one_is_retried() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut other = RawConnection::connect(node.address()).unwrap();
    let codes = |raw: &mut RawConnection, topic: &str, sequences: &[i32]| {
        let code = |base_sequence: &i32| {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            builder.set_producer(ProducerStamp { id: 7, epoch: 0, base_sequence: *base_sequence });
            builder.append(1_700_000_000_000, None, Some(b"v"), &[]).unwrap();
            raw.call(9, &produce(topic, -1, builder.finish())).responses[0].partition_responses[0]
                .error_code
        };
        sequences.iter().map(code).collect::<Vec<_>>()
    };
    for topic in ["again", "never", "elsewhere"] {
        assert_eq!(codes(&mut raw, topic, &[0]), [3]);
        create_topic(&mut raw, topic);
    }
    assert_eq!(codes(&mut raw, "again", &[1, 2, 0, 1, 2, 4]), [19, 19, 0, 0, 0, 45]);
    assert_eq!(codes(&mut raw, "never", &[1; 5]), [19, 19, 19, 19, 0]);
    assert_eq!(
        [codes(&mut other, "elsewhere", &[0]), codes(&mut raw, "elsewhere", &[1])],
        [[0], [0]]
    );
}
