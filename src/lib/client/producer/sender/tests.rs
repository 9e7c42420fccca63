//! Tests how the sender schedules batches and handles responses.

use std::sync::Mutex;

use super::*;
use crate::client::fake::FakeBroker;
use crate::client::producer::NewRecord;
use crate::client::producer::accumulator::{PartitionQueue, WriterState};
use crate::client::{BrokerInfo, ClientConfig, PartitionInfo, TopicInfo};
use crate::protocol::api::k00_produce::{
    ResponsePartitionResponse, ResponseRecordError, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::types::PartitionIndex;

pub(super) fn id(number: i32) -> BrokerId {
    BrokerId::new(number).expect("valid")
}

const IDENTITY: Identity = Identity { id: 7, epoch: 0, transactional: false };

/// Returns a time at which every batch is due.
pub(super) fn later() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

/// Creates an unconnected sender with one buffered record.
pub(super) fn sender() -> (Sender, TopicPartition) {
    let client = Client::new(ClientConfig::new("h:1"));
    let accumulator = Arc::new(Accumulator::new(client.config().producer.clone()));
    let partition = PartitionIndex::new(0).expect("valid");
    let queue = PartitionQueue::new(TopicPartition {
        topic: TopicName::new("t").expect("valid"),
        partition,
    });
    let mut sender = Sender::new(client, accumulator, Box::new(|_| ()), None);
    sender.identity = IdentityState::Valid(IDENTITY);
    let tp = queue.tp.clone();
    sender.partitions.insert(tp.clone(), PartitionSendState::new(queue));
    sender.active.insert(tp.clone());
    push(&sender, &tp, 0, b"v");
    (sender, tp)
}

pub(super) fn push(sender: &Sender, tp: &TopicPartition, tag: u64, value: &[u8]) {
    let record = NewRecord { value: Some(value), ..NewRecord::default() };
    sender
        .accumulator
        .push(&sender.partitions[tp].queue, &record, &mut WriterState::default(), tag, None)
        .expect("fits");
}

pub(super) fn response_with(code: ErrorCode) -> Result<Option<ProduceResponse>, ClientError> {
    let partition = ResponsePartitionResponse {
        error_code: code.code(),
        ..ResponsePartitionResponse::default()
    };
    let topic = ResponseTopic {
        name: "t".to_owned(),
        partition_responses: vec![partition],
        ..ResponseTopic::default()
    };
    Ok(Some(ProduceResponse { responses: vec![topic], ..ProduceResponse::default() }))
}

#[test]
fn rejection_does_not_settle_an_earlier_lost_attempt() {
    let (mut sender, tp) = sender();
    let next_request = |sender: &mut Sender| {
        let Next::Send(batch) = sender.next_batch(&tp, id(1), later(), true) else {
            panic!("a batch is ready")
        };
        vec![(tp.clone(), batch)]
    };
    let batches = next_request(&mut sender);
    let lost = ClientError::Disconnected {
        address: "h:1".to_owned(),
        api: "Produce",
        reason: String::new(),
        cause: None,
    };
    sender.on_response(Err(lost), batches);
    let batches = next_request(&mut sender);
    sender.on_response(response_with(ErrorCode::NotLeaderOrFollower), batches);
    assert!(sender.partitions[&tp].has_in_doubt());
}

#[test]
fn new_leader_waits_for_batches_in_flight_to_the_old_one() {
    let (mut sender, tp) = sender();
    sender.partitions.get_mut(&tp).expect("exists").on_acknowledged(Some(IDENTITY), Sequence::ZERO);
    let Next::Send(first) = sender.next_batch(&tp, id(1), later(), true) else {
        panic!("a batch is ready")
    };
    push(&sender, &tp, 1, b"v");
    assert!(
        matches!(sender.next_batch(&tp, id(2), later(), true), Next::Later),
        "it could overtake the first batch"
    );
    let lost = ClientError::Disconnected {
        address: "h:1".to_owned(),
        api: "Produce",
        reason: String::new(),
        cause: None,
    };
    sender.on_response(Err(lost), vec![(tp.clone(), first)]);
    sender.partitions.get_mut(&tp).expect("exists").backoff_until = None;
    let Next::Send(retry) = sender.next_batch(&tp, id(2), later(), true) else {
        panic!("the retry goes to the new leader")
    };
    assert_eq!(retry.sequence, Sequence::ZERO);
}

#[test]
fn default_linger_grows_with_the_active_partitions() {
    let (mut sender, tp) = sender();
    let sent = later();
    sender.partitions.get_mut(&tp).expect("exists").last_sent = Some(sent);
    for (count, ms) in [(1, 5), (50, 5), (300, 30), (5000, 100)] {
        sender.active = (0..count)
            .filter_map(PartitionIndex::new)
            .map(|partition| TopicPartition { partition, ..tp.clone() })
            .collect();
        let Next::At(at) = sender.next_batch(&tp, id(1), sent, false) else {
            panic!("the batch lingers")
        };
        assert_eq!(at - sent, Duration::from_millis(ms), "{count} partitions");
    }
    sender.send_requested = Some(sent);
    assert!(
        matches!(sender.next_batch(&tp, id(1), sent, false), Next::Send(_)),
        "send_now ends the linger"
    );
}

#[test]
fn gapless_producer_delivers_the_records_before_a_rejected_one() {
    let (mut sender, tp) = sender();
    sender.after_failure = AfterFailure::Stop;
    sender.partitions.get_mut(&tp).expect("exists").on_acknowledged(Some(IDENTITY), Sequence::ZERO);
    let next_request = |sender: &mut Sender| {
        assert!(sender.admit(&tp, &mut BTreeSet::new()));
        let Next::Send(batch) = sender.next_batch(&tp, id(1), later(), true) else {
            panic!("a batch is ready")
        };
        vec![(tp.clone(), batch)]
    };
    let first = next_request(&mut sender);
    push(&sender, &tp, 1, b"large");
    let both = [first, next_request(&mut sender)];
    push(&sender, &tp, 2, b"v");
    for (batches, code) in
        both.into_iter().zip([ErrorCode::NotEnoughReplicas, ErrorCode::MessageTooLarge])
    {
        sender.on_response(response_with(code), batches);
    }
    for code in [ErrorCode::None, ErrorCode::MessageTooLarge] {
        let batches = next_request(&mut sender);
        sender.on_response(response_with(code), batches);
    }
    assert!(!sender.admit(&tp, &mut BTreeSet::new()) && sender.partitions[&tp].is_idle());
}

#[test]
fn only_the_records_that_the_broker_names_fail() {
    for code in [ErrorCode::InvalidRecord, ErrorCode::InvalidTimestamp] {
        // If the broker names only records that do not exist, or all records, the whole batch
        // fails.
        for (named, kept_count) in
            [(vec![1], Some(2)), (vec![1, 7], Some(2)), (vec![7, -1], None), (vec![0, 1, 2], None)]
        {
            let (mut sender, tp) = sender();
            push(&sender, &tp, 1, b"bad");
            push(&sender, &tp, 2, b"v");
            let Next::Send(batch) = sender.next_batch(&tp, id(1), later(), true) else {
                panic!("a batch is ready")
            };
            let mut rejected = response_with(code).expect("succeeds").expect("exists");
            rejected.responses[0].partition_responses[0].record_errors = named
                .iter()
                .map(|nth| ResponseRecordError {
                    batch_index: *nth,
                    batch_index_error_message: None,
                })
                .collect();
            sender.on_response(Ok(Some(rejected)), vec![(tp.clone(), batch)]);
            let kept: Vec<i32> =
                sender.partitions[&tp].retries().map(|batch| batch.records_count).collect();
            assert_eq!(kept, Vec::from_iter(kept_count), "{code}, {named:?}");
        }
    }
}

#[test]
fn first_batch_is_sent_alone_until_one_is_acknowledged() {
    let (mut sender, tp) = sender();
    for code in [ErrorCode::InvalidRecord, ErrorCode::None] {
        let Next::Send(first) = sender.next_batch(&tp, id(1), later(), true) else {
            panic!("a batch is ready")
        };
        assert_eq!(first.sequence, Sequence::ZERO);
        push(&sender, &tp, 1, b"v");
        assert!(
            matches!(sender.next_batch(&tp, id(1), later(), true), Next::Later),
            "the broker could accept it as the first batch"
        );
        sender.on_response(response_with(code), vec![(tp.clone(), first)]);
    }
    for number in 1..3 {
        let Next::Send(next) = sender.next_batch(&tp, id(1), later(), true) else {
            panic!("the broker has the producer state")
        };
        assert_eq!(next.sequence.get(), number);
        push(&sender, &tp, 1, b"v");
    }
}

#[test]
fn acknowledgement_after_a_gap_replaces_the_producer_id() {
    let (mut sender, tp) = sender();
    sender.partitions.get_mut(&tp).expect("exists").on_acknowledged(Some(IDENTITY), Sequence::ZERO);
    let next_request = |sender: &mut Sender| {
        let Next::Send(batch) = sender.next_batch(&tp, id(1), later(), true) else {
            panic!("a batch is ready")
        };
        push(sender, &tp, 1, b"v");
        vec![(tp.clone(), batch)]
    };
    let first = next_request(&mut sender);
    let second = next_request(&mut sender);
    sender.on_response(response_with(ErrorCode::InvalidRecord), first);
    assert_eq!(sender.identity, IdentityState::Valid(IDENTITY));
    // The broker had lost the producer state.
    sender.on_response(response_with(ErrorCode::None), second);
    assert_eq!(sender.identity, IdentityState::Stale(IDENTITY, Renewal::NewId));
}

#[tokio::test]
async fn requests_are_limited_in_size() {
    let (mut sender, tp) = sender();
    let mut batches = Vec::new();
    for _ in 0..5 {
        push(&sender, &tp, 1, &[0; 600 << 10]);
    }
    while let Head::Ready(open) =
        sender.partitions[&tp].queue.head(&sender.accumulator, later(), |opened| opened)
    {
        batches.push((tp.clone(), Batch::seal(open, None, Sequence::ZERO)));
    }
    assert_eq!(batches.len(), 6);
    sender.send(id(1), batches).await;
    // The small batch shares a request with the first large one.
    assert_eq!(sender.brokers[&id(1)].next_sent, 5);
}

#[test]
fn delivery_timeout_counts_from_the_last_acknowledgement() {
    let (mut sender, tp) = sender();
    let limit = sender.accumulator.config.delivery_timeout;
    let now = Instant::now() + limit;
    sender.partitions.get_mut(&tp).expect("exists").last_acknowledged = Some(now);
    sender.expire(&tp, now + limit / 2);
    assert!(sender.partitions[&tp].has_batches());
    sender.expire(&tp, now + limit);
    assert!(!sender.partitions[&tp].has_batches());
}

#[test]
fn responses_are_handled_in_request_order() {
    let (mut sender, tp) = sender();
    let reports = Arc::new(Mutex::new(Vec::new()));
    let reported = Arc::clone(&reports);
    sender.on_delivery = Box::new(move |deliveries: &DeliveryReport| {
        lock(&reported).extend(deliveries.tags.iter().map(|(tag, _)| *tag))
    });
    sender.partitions.get_mut(&tp).expect("exists").on_acknowledged(Some(IDENTITY), Sequence::ZERO);
    let broker = id(1);
    let mut requests = Vec::new();
    for tag in 1..=2 {
        let Next::Send(batch) = sender.next_batch(&tp, broker, later(), true) else {
            panic!("a batch is ready")
        };
        requests.push(vec![(tp.clone(), batch)]);
        sender.requests_in_flight += 1;
        sender.brokers.entry(broker).or_default().in_flight += 1;
        push(&sender, &tp, tag, b"v");
    }
    for (number, batches) in [0, 1].into_iter().zip(requests).rev() {
        assert_eq!(lock(&reports).len(), 0, "the first response is missing");
        sender.on_task_result(TaskResult::Produced(
            broker,
            number,
            ProduceResult { result: Ok(None), batches },
        ));
    }
    assert_eq!(*lock(&reports), [0, 1]);
    assert_eq!((sender.requests_in_flight, sender.brokers[&broker].in_flight), (0, 0));
}

#[tokio::test]
async fn missing_topic_is_refreshed_only_while_records_wait() {
    let (mut sender, tp) = sender();
    let now = Instant::now();
    sender.dispatch(now).await;
    assert!(std::mem::take(&mut sender.needs_refresh));
    sender.dispatch(now + MISSING_TOPIC_TIMEOUT).await;
    assert!(!sender.needs_refresh);
    assert!(sender.active.is_empty());
    // The topic may have reappeared when a later record arrives.
    push(&sender, &tp, 1, b"v");
    sender.active.insert(tp.clone());
    sender.dispatch(now + MISSING_TOPIC_TIMEOUT).await;
    assert!(sender.needs_refresh);
    assert!(sender.partitions[&tp].has_batches());
}

/// On a slow link, a batch can queue for longer than the delivery timeout without having failed.
#[test]
fn long_queued_batch_gets_the_full_timeout_for_retries() {
    let (mut sender, tp) = sender();
    let limit = sender.accumulator.config.delivery_timeout;
    let Next::Send(mut batch) = sender.next_batch(&tp, id(1), later(), true) else {
        panic!("a batch is ready")
    };
    batch.opened = batch.opened.checked_sub(2 * limit).expect("valid");
    sender.on_response(response_with(ErrorCode::NotEnoughReplicas), vec![(tp.clone(), batch)]);
    sender.expire(&tp, Instant::now());
    assert!(sender.partitions[&tp].has_batches());
    sender.expire(&tp, Instant::now() + limit);
    assert!(!sender.partitions[&tp].has_batches());
}

#[tokio::test]
async fn send_now_applies_until_the_batch_is_sent() {
    let (mut sender, tp) = sender();
    let now = Instant::now();
    sender.partitions.get_mut(&tp).expect("exists").last_sent =
        Some(now + Duration::from_secs(3600));
    assert!(matches!(sender.next_batch(&tp, id(1), now, false), Next::At(_)));
    sender.accumulator.send_requested.store(true, Ordering::Release);
    // The partition has no leader yet.
    sender.dispatch(now).await;
    assert!(matches!(sender.next_batch(&tp, id(1), Instant::now(), false), Next::Send(_)));
}

#[tokio::test]
async fn long_wait_for_a_leader_is_reported_as_a_stall() {
    let (mut sender, tp) = sender();
    let now = Instant::now();
    let status = Arc::clone(&sender.accumulator.retry_status);
    let set_leader = |sender: &Sender, leader| {
        let partition = PartitionInfo {
            index: tp.partition,
            leader,
            has_hidden_leader: false,
            epoch: None,
            replicas: vec![],
            in_sync: vec![],
            offline: vec![],
        };
        let topic = TopicInfo {
            name: tp.topic.clone(),
            id: None,
            internal: false,
            partitions: vec![partition],
        };
        let broker = BrokerInfo { id: id(1), address: "127.0.0.1:1".to_owned(), rack: None };
        sender.client.update_cluster(|cluster| {
            cluster.brokers = [(id(1), broker)].into();
            cluster.topics = [(tp.topic.clone(), topic)].into();
        });
    };
    set_leader(&sender, None);
    sender.dispatch(now).await;
    assert!(status.stall_cause().is_none(), "a short wait is not a stall");
    sender.dispatch(now + STALL_THRESHOLD).await;
    assert!(matches!(status.stall_cause(), Some(ClientError::NoLeader { .. })));
    set_leader(&sender, Some(id(1)));
    let rejected = ClientError::Connect {
        address: "127.0.0.1:1".to_owned(),
        source: std::io::ErrorKind::ConnectionRefused.into(),
        cause: None,
    };
    sender.on_task_result(TaskResult::Connected(id(1), Err(rejected)));
    sender.dispatch(now + STALL_THRESHOLD).await;
    assert!(matches!(status.stall_cause(), Some(ClientError::Connect { .. })));
    sender.fail_all(&ClientError::Closed("producer"));
    sender.dispatch(now + STALL_THRESHOLD).await;
    assert!(status.stall_cause().is_none(), "no records are waiting");
}

#[tokio::test]
async fn deferred_partitions_are_sent_between_scans() {
    let broker = FakeBroker::start(|_, _| Some(ErrorCode::None)).await;
    let (mut sender, first) = sender();
    sender.client = broker.client(|_| ());
    let mut topic = sender.client.topic(&first.topic, false).await.expect("exists");
    let template = topic.partitions[0].clone();
    for index in (1..100).filter_map(PartitionIndex::new) {
        let tp = TopicPartition { partition: index, ..first.clone() };
        topic.partitions.push(PartitionInfo { index, ..template.clone() });
        sender
            .partitions
            .insert(tp.clone(), PartitionSendState::new(PartitionQueue::new(tp.clone())));
        push(&sender, &tp, 0, &[0; REQUEST_BYTES / 10]);
        sender.active.insert(tp);
    }
    let leader = template.leader.expect("has one");
    let connected = sender.client.connection_to(leader, ConnectionClass::Produce).await;
    sender.on_task_result(TaskResult::Connected(leader, connected));
    sender.client.update_cluster(|cluster| cluster.topics = [(first.topic.clone(), topic)].into());

    let start = Instant::now();
    let ms = Duration::from_millis(1);
    let next_scan = start + sender.scan_interval();
    let sent_count = |sender: &Sender| {
        sender.partitions.values().filter(|send_state| send_state.is_in_flight()).count()
    };
    sender.dispatch(start).await;
    assert_eq!((sender.dispatch(start + ms).await, sent_count(&sender)), (next_scan, 51));
    for (in_flight, expected) in [(4, 61), (0, 100), (0, 100)] {
        sender.is_urgent = true;
        assert_eq!(sender.next_scan, next_scan);
        sender.brokers.entry(leader).or_default().in_flight = in_flight;
        sender.dispatch(start + ms).await;
        assert_eq!(sent_count(&sender), expected);
    }
    assert_eq!(
        sender.next_scan,
        next_scan + ms,
        "urgent work starts a scan once nothing is deferred"
    );
    assert_eq!([next_scan, next_scan + ms].map(|now| sender.should_scan(now)), [false, true]);
}

#[tokio::test]
async fn record_pushed_just_before_a_fatal_error_is_reported_with_that_error() {
    let (mut sender, _) = sender();
    let codes = Arc::new(Mutex::new(Vec::new()));
    let reported = Arc::clone(&codes);
    sender.on_delivery = Box::new(move |report| {
        reported.lock().expect("lock").push(report.outcome().err().and_then(ClientError::code));
    });
    // The sender has not taken the announcement of the record's queue yet.
    sender.partitions.clear();
    sender.active.clear();

    let code = ErrorCode::ClusterAuthorizationFailed;
    let refusal = ClientError::broker("InitProducerId", code, None);
    sender.on_task_result(TaskResult::ProducerId(Err(refusal)));
    sender.run().await;
    assert_eq!(*codes.lock().expect("lock"), [Some(code)]);
}
