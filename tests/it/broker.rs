//! What a connection promises: answers in order, records that come back byte for byte, waiting that ends when it should, and data that is
//! still there after a stop.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt as _;
use std::time::{Duration, Instant};

use bytes::Bytes;
use klog::types::WallMs;
use klog::wire::api::k00_produce::{ProduceRequest, RequestPartitionData, RequestTopicData};
use klog::wire::api::k01_fetch::{FetchRequest, FetchResponse, RequestPartition, RequestTopic};
use klog::wire::api::k02_list_offsets::{self as k02, ListOffsetsRequest};
use klog::wire::api::k03_metadata::{MetadataRequest, RequestTopic as MetadataTopic};
use klog::wire::api::k18_api_versions::ApiVersionsRequest;
use klog::wire::codec::Records;
use klog::wire::error::ErrorCode;
use klog::wire::records::{BatchBuilder, BatchOptions, ProducerStamp, split_batches};
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::libc::O_NONBLOCK;
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::raw::Raw;
use crate::support::{LONG, Node, until};

/// A batch of one record of `len` bytes, made from `seed`.
fn batch(seed: u64, len: usize) -> Vec<u8> {
    let mut state = seed;
    let value: Vec<u8> = (0..len)
        .map(|_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 56) as u8
        })
        .collect();
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append_at(0, WallMs(1_700_000_000_000).0, None, Some(&value), &[]).unwrap();
    builder.finish()
}

fn produce(topic: &str, acks: i16, records: Vec<u8>) -> ProduceRequest {
    let data = RequestPartitionData { index: 0, records: Records::Here(records.into()) };
    let topic = RequestTopicData { name: topic.into(), partition_data: vec![data], ..RequestTopicData::default() };
    ProduceRequest { acks, timeout_ms: 5000, topic_data: vec![topic], ..ProduceRequest::default() }
}

fn fetch(topic: &str, from: i64, min_bytes: i32, max_wait_ms: i32) -> FetchRequest {
    let partition = RequestPartition { fetch_offset: from, partition_max_bytes: 8 << 20, ..RequestPartition::default() };
    let topic = RequestTopic { topic: topic.into(), partitions: vec![partition], ..RequestTopic::default() };
    FetchRequest { min_bytes, max_wait_ms, max_bytes: 64 << 20, topics: vec![topic], ..FetchRequest::default() }
}

/// Makes the topic by asking for it, and waits until it has a leader.
fn with_topic(raw: &mut Raw, topic: &str) {
    let asked = MetadataTopic { name: Some(topic.into()), ..MetadataTopic::default() };
    let request = MetadataRequest { topics: Some(vec![asked]), allow_auto_topic_creation: true, ..MetadataRequest::default() };
    let deadline = Instant::now() + LONG;
    while raw.call(4, &request).topics[0].error_code != 0 {
        assert!(Instant::now() < deadline, "the topic never came");
    }
}

fn records(answer: &FetchResponse) -> Bytes {
    let partition = &answer.responses[0].partitions[0];
    assert_eq!(partition.error_code, 0);
    partition.records.bytes().unwrap().clone()
}

/// What follows the stamp of the leader (base offset, length, epoch) in each batch: that must be what the producer sent.
fn unstamped(stored: &[u8]) -> Vec<Vec<u8>> {
    split_batches(stored).map(|batch| batch.unwrap().bytes()[16..].to_vec()).collect()
}

#[test]
fn large_and_small_answers_give_back_what_was_sent() {
    let node = Node::start();
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    // Below and above every threshold: copied and sent from the file, written through the map and around it.
    let sizes = [1, 100, 20_000, 31_000, 40_000, 200_000, 900_000, 5, 64_000, 1_000_000];
    let batches: Vec<Vec<u8>> = (0..).zip(sizes).map(|(seed, len)| batch(seed, len)).collect();
    for (offset, batch) in (0..).zip(&batches) {
        let answer = raw.call(7, &produce("t", -1, batch.clone()));
        let partition = &answer.responses[0].partition_responses[0];
        assert_eq!((partition.error_code, partition.base_offset), (0, offset));
    }
    let want: Vec<Vec<u8>> = batches.iter().map(|batch| batch[16..].to_vec()).collect();
    let whole = raw.call(11, &fetch("t", 0, 1, 0));
    assert_eq!(unstamped(&records(&whole)), want);
    // Many answers on their way at once, in both forms; then again, when what was written lies on the disk alone.
    let file = File::open(node.data().join("t-0/00000000000000000000.log")).unwrap();
    for round in 0..2 {
        for from in 0..10 {
            raw.send(11, &fetch("t", from, 1, 0)).unwrap();
        }
        for from in 0..10 {
            let (_, answer) = raw.read::<FetchRequest>(11).unwrap().unwrap();
            assert_eq!(unstamped(&records(&answer)), want[from..], "round {round}");
        }
        file.sync_all().unwrap();
        posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED).unwrap();
    }
}

#[test]
fn a_request_that_waits_holds_back_those_behind_it_and_no_others() {
    let node = Node::start();
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    let before = raw.send(0, &ApiVersionsRequest::default()).unwrap();
    let waiting = raw.send(11, &fetch("t", 0, 1, 30_000)).unwrap();
    let behind = raw.send(0, &ApiVersionsRequest::default()).unwrap();
    // The first answer must not wait for the second.
    assert_eq!(raw.read::<ApiVersionsRequest>(0).unwrap().unwrap().0, before);
    let mut other = Raw::connect(node.address()).unwrap();
    let sent = batch(1, 100);
    other.call(7, &produce("t", 1, sent.clone()));
    let (id, answer) = raw.read::<FetchRequest>(11).unwrap().unwrap();
    assert_eq!((id, unstamped(&records(&answer))), (waiting, vec![sent[16..].to_vec()]));
    assert_eq!(raw.read::<ApiVersionsRequest>(0).unwrap().unwrap().0, behind);
}

#[test]
fn a_session_hears_of_a_partition_that_it_has_long_had_nothing_from() {
    let node = Node::start();
    let (mut raw, mut other) = (Raw::connect(node.address()).unwrap(), Raw::connect(node.address()).unwrap());
    with_topic(&mut raw, "t");
    let session_id = raw.call(11, &FetchRequest { session_epoch: 0, ..fetch("t", 0, 1, 0) }).session_id;
    let mut epochs = 1..;
    let mut next = |request| FetchRequest { session_id, session_epoch: epochs.next().unwrap(), ..request };
    let unchanged = |min_bytes, max_wait_ms| FetchRequest { topics: Vec::new(), ..fetch("t", 0, min_bytes, max_wait_ms) };
    let mut write = || other.call(7, &produce("t", 1, batch(1, 100)));
    // Between two requests; and what is not taken is offered again.
    assert!(raw.call(11, &next(unchanged(1, 0))).responses.is_empty());
    write();
    for _ in 0..3 {
        assert_eq!(unstamped(&records(&raw.call(11, &next(unchanged(1, 0))))).len(), 1);
    }
    // While one waits, for more than the first change brings. The answer before it leaves when it does.
    raw.send_together(11, &[next(fetch("t", 1, 1, 0)), next(unchanged(250, i32::MAX))]).unwrap();
    assert!(raw.read::<FetchRequest>(11).unwrap().unwrap().1.responses.is_empty());
    write();
    write();
    assert_eq!(unstamped(&records(&raw.read::<FetchRequest>(11).unwrap().unwrap().1)).len(), 2);
    // Nobody waits on in a session that has ended.
    raw.send_together(11, &[next(fetch("t", 3, 1, 0)), next(unchanged(1, i32::MAX))]).unwrap();
    raw.read::<FetchRequest>(11).unwrap().unwrap();
    other.call(11, &FetchRequest { session_id, session_epoch: -1, ..unchanged(1, 0) });
    assert!(raw.read::<FetchRequest>(11).unwrap().unwrap().1.responses.is_empty());
}

#[test]
fn a_fetch_that_waits_hears_at_once_that_one_of_its_topics_is_deleted() {
    let node = Node::start();
    let mut raw = Raw::connect(node.address()).unwrap();
    raw.set_answer_max(LONG / 3);
    // Without a session, and with one in which both are idle.
    for session_epoch in [-1, 0] {
        with_topic(&mut raw, "stays");
        with_topic(&mut raw, "goes");
        let comes = format!("comes{session_epoch}");
        let topics = ["stays", "goes", &comes].into_iter().flat_map(|topic| fetch(topic, 0, 1, 0).topics).collect();
        let whole = FetchRequest { topics, session_epoch, ..fetch("", 0, 1, 0) };
        let waiting = match raw.call(11, &whole).session_id {
            0 => whole,
            session_id => FetchRequest { session_id, session_epoch: 1, topics: Vec::new(), ..whole },
        };
        // The answer before it leaves when it waits.
        raw.send_together(11, &[fetch("stays", 0, 1, 0), FetchRequest { max_wait_ms: i32::MAX, ..waiting }]).unwrap();
        raw.read::<FetchRequest>(11).unwrap().unwrap();
        // As many are missing afterwards as before.
        crate::cli_records::ok(&node, &["topic", "create", &comes], b"");
        crate::cli_records::ok(&node, &["topic", "delete", "goes", "-y"], b"");
        let (_, answer) = raw.read::<FetchRequest>(11).unwrap().unwrap();
        let gone = answer.responses.iter().find(|topic| topic.topic == "goes").unwrap();
        assert_eq!(gone.partitions[0].error_code, ErrorCode::UnknownTopicOrPartition.code());
    }
}

#[test]
fn a_fetch_does_not_wait_for_more_than_it_can_get() {
    let node = Node::start();
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    for seed in 0..4 {
        raw.call(7, &produce("t", 1, batch(seed, 50_000)));
    }
    // An answer that waited would come after the test has given up.
    let wait_ms = 10 * i32::try_from(LONG.as_millis()).unwrap();
    let mut limited = fetch("t", 0, 100_000, wait_ms);
    limited.topics[0].partitions[0].partition_max_bytes = 100_000;
    assert_eq!(unstamped(&records(&raw.call(11, &limited))).len(), 1);
    // No answer is larger than it may be.
    let narrow = FetchRequest { max_bytes: 50_000, ..fetch("t", 3, 100_000, wait_ms) };
    assert_eq!(unstamped(&records(&raw.call(11, &narrow))).len(), 1);
}

#[test]
fn many_small_requests_in_one_write_are_all_answered() {
    let node = Node::start();
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    let ids: Vec<i32> = (0..500).map(|seed| raw.send(7, &produce("t", 1, batch(seed, 100))).unwrap()).collect();
    for (offset, id) in (0..).zip(ids) {
        let (got, answer) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
        assert_eq!((got, answer.responses[0].partition_responses[0].base_offset), (id, offset));
    }
}

#[test]
fn requests_that_are_written_together_are_answered_one_by_one() {
    let node = Node::start();
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    with_topic(&mut raw, "other");
    // Readers that wait for the first of them, and take all that is there then.
    let mut readers: Vec<Raw> = (0..3).map(|_| Raw::connect(node.address()).unwrap()).collect();
    for reader in &mut readers {
        reader.send(11, &fetch("t", 0, 1, 60_000)).unwrap();
    }
    let mut want = Vec::new();
    for round in 0..20 {
        // Large and small ones, one for another partition, one that is refused, and one that is a duplicate of nothing.
        let sizes = [16_000, 9_000, 16_000, 30, 5_000, 16_000, 70_000, 16_000, 12_000, 1];
        let batches: Vec<Vec<u8>> = (0..).zip(sizes).map(|(seed, len)| batch(round * 100 + seed, len)).collect();
        let mut requests: Vec<ProduceRequest> = batches.iter().map(|batch| produce("t", -1, batch.clone())).collect();
        requests.insert(3, produce("other", 1, batch(round, 16_000)));
        requests.insert(6, produce("t", 1, b"no batch".to_vec()));
        let ids = raw.send_together(7, &requests).unwrap();
        let mut answers = Vec::new();
        for id in ids {
            let (got, answer) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
            assert_eq!(got, id);
            let partition = &answer.responses[0].partition_responses[0];
            answers.push((partition.error_code, partition.base_offset));
        }
        assert_eq!(answers.remove(6), (ErrorCode::InvalidRecord.code(), -1));
        assert_eq!(answers.remove(3), (0, i64::try_from(round).unwrap()));
        let read = unstamped(&records(&raw.call(11, &fetch("other", i64::try_from(round).unwrap(), 1, 0))));
        assert_eq!(read, [batch(round, 16_000)[16..].to_vec()]);
        let first = i64::try_from(want.len()).unwrap();
        assert_eq!(answers, (first..).take(batches.len()).map(|offset| (0, offset)).collect::<Vec<_>>());
        want.extend(batches.iter().map(|batch| batch[16..].to_vec()));
        let read = unstamped(&records(&raw.call(11, &fetch("t", first, 1, 0))));
        assert_eq!(read, want[want.len() - batches.len()..]);
    }
    for reader in &mut readers {
        let (_, answer) = reader.read::<FetchRequest>(11).unwrap().unwrap();
        let read = unstamped(&records(&answer));
        assert!(!read.is_empty() && want.starts_with(&read));
    }
}

#[test]
fn acks_0_is_silent_and_an_error_closes() {
    let node = Node::start();
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    raw.send(7, &produce("t", 0, batch(1, 10))).unwrap();
    let next = raw.send(0, &ApiVersionsRequest::default()).unwrap();
    assert_eq!(raw.read::<ApiVersionsRequest>(0).unwrap().unwrap().0, next);
    raw.send(7, &produce("no-such-topic", 0, batch(1, 10))).unwrap();
    assert!(raw.read_frame().unwrap().is_none(), "closed");
}

#[test]
fn records_are_there_after_a_clean_stop_and_a_parked_fetch_does_not_delay_it() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let mut node = Node::open(&data, &[]);
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    let sent: Vec<Vec<u8>> = (0..20).map(|seed| batch(seed, 1000)).collect();
    for batch in &sent {
        raw.call(7, &produce("t", -1, batch.clone()));
    }
    raw.send(11, &fetch("t", 20, 1, 600_000)).unwrap();
    let (status, took) = node.stop();
    assert!(status.success() && took < LONG, "{status} after {took:?}");
    let node = Node::open(&data, &[]);
    let mut raw = Raw::connect(node.address()).unwrap();
    let answer = raw.call(11, &fetch("t", 0, 1, 0));
    assert_eq!(unstamped(&records(&answer)), sent.iter().map(|batch| batch[16..].to_vec()).collect::<Vec<_>>());
    assert_eq!(answer.responses[0].partitions[0].high_watermark, 20);
}

#[test]
fn a_high_watermark_is_noted_as_often_as_it_is_set() {
    let node = Node::start_with(&["--set", "replica.high.watermark.checkpoint.interval.ms=50"]);
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "noted");
    for seed in 0..2 {
        let answer = raw.call(9, &produce("noted", -1, batch(seed, 10)));
        assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
    }
    let file = node.data().join("replication-offset-checkpoint");
    // The recovery points beside it have a minute.
    until("the mark is on the disk", Duration::from_secs(30), || {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        text.lines().any(|line| line == "noted 0 2").then_some(())
    });
}

/// A start after a power cut reads everything from the recovery point on.
#[test]
fn the_recovery_point_follows_the_segments_that_are_closed() {
    let node = Node::start_with(&["--set", "log.segment.bytes=1048576", "--set", "log.flush.offset.checkpoint.interval.ms=100"]);
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    for seed in 0..3 {
        raw.call(7, &produce("t", 1, batch(seed, 600_000)));
    }
    let noted = || std::fs::read_to_string(node.data().join("recovery-point-offset-checkpoint")).ok();
    until("two segments are noted as synced", LONG, || noted().filter(|noted| noted.contains("t 0 2\n")));
}

/// The segment that is written to will be closed, which changes its files.
#[test]
fn synced_records_do_not_vouch_for_their_segment() {
    let mut node = Node::start_with(&["--set", "log.flush.interval.messages=1", "--set", "log.flush.offset.checkpoint.interval.ms=100"]);
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    let requests: Vec<_> = (0..20).map(|seed| produce("t", 1, batch(seed, 5000))).collect();
    raw.send_together(7, &requests).unwrap();
    for offset in 0..20 {
        let (_, answer) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
        assert_eq!(answer.responses[0].partition_responses[0].base_offset, offset);
    }
    with_topic(&mut raw, "later");
    let path = node.data().join("recovery-point-offset-checkpoint");
    let noted = || std::fs::read_to_string(&path).ok().filter(|noted| noted.contains("later"));
    assert!(until("it is noted anew", LONG, noted).contains("t 0 0\n"));
    node.stop();
    assert!(noted().unwrap().contains("t 0 0\n"));
}

/// One after the other, a thousand partitions would be synced seconds after `flush.ms`.
#[test]
fn syncs_that_are_due_by_time_do_not_wait_for_each_other() {
    let node = Node::start_with(&["--set", "log.flush.interval.ms=0", "--set", "num.partitions=2"]);
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    // A sync opens this file, and stands still until somebody opens the other end.
    let pipe_of = |index: i32| node.data().join(format!("t-{index}/{:020}.txnindex", 0));
    for index in [1, 0] {
        mkfifo(&pipe_of(index), Mode::S_IRWXU).unwrap();
        // Without acks no request asks for a sync.
        let mut request = produce("t", 0, batch(0, 100));
        request.topic_data[0].partition_data[0].index = index;
        raw.send(7, &request).unwrap();
    }
    until("the second one is begun", LONG, || File::options().write(true).custom_flags(O_NONBLOCK).open(pipe_of(1)).ok());
}

#[test]
fn all_who_share_a_sync_that_fails_hear_of_it() {
    let node = Node::start_with(&["--set", "log.flush.interval.messages=1"]);
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    // One of the files that are synced leads nowhere.
    let broken = node.data().join(format!("t-0/{:020}.txnindex", 0));
    std::os::unix::fs::symlink(&broken, &broken).unwrap();
    // One request each: a connection that is amid several when the disk fails is closed instead.
    let mut producers: Vec<_> = (0..20).map(|_| Raw::connect(node.address()).unwrap()).collect();
    node.pause();
    for raw in &mut producers {
        raw.send(7, &produce("t", 1, batch(0, 100))).unwrap();
    }
    node.signal(Signal::SIGCONT);
    for raw in &mut producers {
        let (_, answer) = raw.read::<ProduceRequest>(7).unwrap().unwrap();
        assert_eq!(answer.responses[0].partition_responses[0].error_code, ErrorCode::KafkaStorageError.code());
    }
}

#[test]
fn old_records_are_found_where_they_lie_on_the_disk_alone() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::open(folder.path(), &[]);
    let mut raw = Raw::connect(node.address()).unwrap();
    with_topic(&mut raw, "t");
    for seed in 0..100 {
        raw.call(7, &produce("t", 1, batch(seed, 20_000)));
    }
    node.stop();
    let node = Node::open(folder.path(), &[]);
    let mut raw = Raw::connect(node.address()).unwrap();
    let file = File::open(node.data().join("t-0/00000000000000000000.log")).unwrap();
    let evict = || posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED).unwrap();
    for (from, max_wait_ms, count) in [(50u8, 0, 1u8), (10, 50_000, 1), (30, 0, 40)] {
        evict();
        let answer = raw.call(11, &FetchRequest { max_bytes: i32::from(count) * 20_100, ..fetch("t", from.into(), 1, max_wait_ms) });
        let want: Vec<u8> = (from..from + count).flat_map(|seed| batch(seed.into(), 20_000)).collect();
        assert!(unstamped(&records(&answer)) == unstamped(&want), "from {from}");
    }
    evict();
    let partitions = vec![k02::RequestPartition { timestamp: 1, ..k02::RequestPartition::default() }];
    let topics = vec![k02::RequestTopic { name: "t".into(), partitions }];
    let answer = raw.call(5, &ListOffsetsRequest { replica_id: -1, topics, ..ListOffsetsRequest::default() });
    let found = &answer.topics[0].partitions[0];
    assert_eq!((found.error_code, found.offset), (0, 0));
}

/// Else it would be stored before the refused one, or have librdkafka begin an epoch in which it sends again what is stored.
#[test]
fn a_batch_waits_for_an_earlier_one_that_was_refused_for_the_moment() {
    let node = Node::start();
    let (mut raw, mut other) = (Raw::connect(node.address()).unwrap(), Raw::connect(node.address()).unwrap());
    let codes = |raw: &mut Raw, topic: &str, sequences: &[i32]| {
        let code = |base_sequence: &i32| {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            builder.set_producer(ProducerStamp { id: 7, epoch: 0, base_sequence: *base_sequence });
            builder.append(1_700_000_000_000, None, Some(b"v"), &[]).unwrap();
            raw.call(9, &produce(topic, -1, builder.finish())).responses[0].partition_responses[0].error_code
        };
        sequences.iter().map(code).collect::<Vec<_>>()
    };
    for topic in ["again", "never", "elsewhere"] {
        assert_eq!(codes(&mut raw, topic, &[0]), [3]);
        with_topic(&mut raw, topic);
    }
    assert_eq!(codes(&mut raw, "again", &[1, 2, 0, 1, 2, 4]), [19, 19, 0, 0, 0, 45]);
    assert_eq!(codes(&mut raw, "never", &[1; 5]), [19, 19, 19, 19, 0]);
    assert_eq!([codes(&mut other, "elsewhere", &[0]), codes(&mut raw, "elsewhere", &[1])], [[0], [0]]);
}
