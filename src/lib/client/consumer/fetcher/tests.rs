//! Tests how the fetcher handles responses and timeouts.

use super::*;
use crate::client::consumer::preferred_replica::FOLLOWER_TIMEOUT;
use crate::client::fake::FakeBroker;
use crate::client::{BrokerInfo, ClientConfig, Event, PartitionInfo, TopicInfo};
use crate::protocol::api::k01_fetch::ResponseTopic;
use crate::protocol::codec::Records;
use crate::protocol::records::{BatchBuilder, BatchMut, BatchOptions};
use crate::types::WallMs;

/// Creates a fetcher with one partition, and returns the fetch that it would have sent to a broker.
fn setup() -> (Fetcher, BrokerId, BTreeMap<TopicPartition, PartitionFetch>) {
    let client = Client::new(ClientConfig::new("h:1"));
    let fetcher = Fetcher::new(client, Arc::new(Shared::new(ConsumerConfig::default())));
    let tp = TopicPartition {
        topic: TopicName::new("t").expect("valid"),
        partition: PartitionIndex::new(0).expect("valid"),
    };
    fetcher.shared.state().add(&tp, Position::At(Offset::ZERO));
    let token = fetcher.shared.state().partitions[&tp].token;
    let params = FetchParams {
        topic_id: Uuid::ZERO,
        offset: Offset::ZERO,
        leader_epoch: None,
        last_epoch: None,
        bytes_max: 1,
    };
    (
        fetcher,
        BrokerId::new(1).expect("valid"),
        BTreeMap::from([(
            tp,
            PartitionFetch { token, params, is_first_since_pause: false, is_follower: false },
        )]),
    )
}

#[test]
fn top_level_fetch_error_causes_a_backoff() {
    for (code, waits_each_time) in [
        (ErrorCode::UnknownServerError, [true, true]),
        (ErrorCode::ClusterAuthorizationFailed, [true, true]),
        (ErrorCode::FetchSessionIdNotFound, [false, true]),
        (ErrorCode::InvalidFetchSessionEpoch, [false, true]),
    ] {
        let (mut fetcher, broker, fetches) = setup();
        for may_wait in waits_each_time {
            let response = FetchResponse { error_code: code.code(), ..FetchResponse::default() };
            fetcher.on_fetched(broker, fetches.clone(), Ok(response));
            assert_eq!(fetcher.brokers[&broker].backoff_until.is_some(), may_wait, "{code}");
        }
        let mut state = fetcher.shared.state();
        let (_, cause) = state
            .partitions
            .values_mut()
            .next()
            .and_then(|assigned| assigned.fetch_failure.take())
            .expect("the fetch failed");
        assert_eq!(cause.code(), Some(code));
    }
}

/// A stalled leader has recovered with its session intact, so its response omits an idle partition.
#[test]
fn partition_omitted_from_an_incremental_response_is_readable() {
    let (mut fetcher, broker, fetches) = setup();
    fetcher
        .shared
        .state()
        .partitions
        .values_mut()
        .for_each(|assigned| assigned.record_failure(ClientError::Closed("broker")));
    fetcher.on_fetched(
        broker,
        fetches,
        Ok(FetchResponse { session_id: 7, ..FetchResponse::default() }),
    );
    assert!(
        fetcher.shared.state().partitions.values().all(|assigned| assigned.fetch_failure.is_none())
    );
}

#[test]
fn authentication_failure_is_reported_without_a_retry_timeout() {
    let (mut fetcher, broker, fetches) = setup();
    let rejected = ClientError::Login {
        address: "h:1".to_owned(),
        user: "u".to_owned(),
        reason: "no".to_owned(),
        cause: None,
    };
    fetcher.on_fetched(broker, fetches, Err(rejected));
    assert!(matches!(
        fetcher.shared.next_event(),
        Some(Event::Failed { error: ClientError::Login { .. }, .. })
    ));
}

#[test]
fn paused_partition_does_not_time_out() {
    let (mut fetcher, _, _) = setup();
    for (paused, is_cleared) in [(false, false), (true, true)] {
        let mut state = fetcher.shared.state();
        let assigned = state.partitions.values_mut().next().expect("exists");
        assigned.record_failure(ClientError::Closed("broker"));
        assigned.paused = paused;
        drop(state);
        fetcher.plan_fetches(Instant::now(), &mut Instant::now());
        assert_eq!(
            fetcher
                .shared
                .state()
                .partitions
                .values()
                .all(|assigned| assigned.fetch_failure.is_none()),
            is_cleared
        );
    }
}

#[test]
fn partition_resumed_during_a_fetch_is_fetched_without_delay() {
    let (mut fetcher, broker, fetches) = setup();
    for round in 0..100 {
        fetcher.shared.state().has_resumed = true;
        fetcher.plan_fetches(Instant::now(), &mut Instant::now());
        fetcher.on_fetched(broker, fetches.clone(), Ok(FetchResponse::default()));
        assert_eq!(fetcher.brokers[&broker].backoff_until, None, "round {round}");
    }
}

/// Builds a batch of one record.
fn batch(at: i64) -> Vec<u8> {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(b"v"), &[]).expect("fits");
    let mut bytes = batch.finish();
    BatchMut::new(&mut bytes).expect("valid").set_base_offset(at);
    bytes
}

fn with_records(records: Vec<u8>) -> FetchResponse {
    let partition = ResponsePartition {
        records: Records::Here(records.into()),
        ..ResponsePartition::default()
    };
    let topic = ResponseTopic {
        topic: "t".to_owned(),
        partitions: vec![partition],
        ..ResponseTopic::default()
    };
    FetchResponse { responses: vec![topic], ..FetchResponse::default() }
}

fn rejected(code: ErrorCode) -> FetchResponse {
    let mut response = with_records(Vec::new());
    response.responses[0].partitions[0].error_code = code.code();
    response
}

/// Seeks the partition to an unresolved position. Returns the partition and its new token.
fn seek(
    fetcher: &Fetcher,
    fetches: &BTreeMap<TopicPartition, PartitionFetch>,
) -> (TopicPartition, u64) {
    let tp = fetches.keys().next().expect("exists").clone();
    fetcher.shared.state().add(&tp, Position::Earliest);
    let token = fetcher.shared.state().partitions[&tp].token;
    (tp, token)
}

#[test]
fn fetch_does_not_wait_while_a_partition_is_about_to_start() {
    let (mut fetcher, _, fetches) = setup();
    let may_wait = |fetcher: &mut Fetcher| {
        let (_, mode) = fetcher.plan_fetches(Instant::now(), &mut Instant::now());
        mode.may_wait
    };
    assert!(may_wait(&mut fetcher));
    let (tp, token) = seek(&fetcher, &fetches);
    assert!(!may_wait(&mut fetcher));
    fetcher.on_resolved(&tp, token, Err(ClientError::NoLeader { tp: tp.clone() }));
    assert!(may_wait(&mut fetcher), "a partition without a leader may never start");
}

#[test]
fn retriable_error_is_recorded() {
    let (mut fetcher, broker, fetches) = setup();
    let cause = |fetcher: &Fetcher| {
        let mut state = fetcher.shared.state();
        state
            .partitions
            .values_mut()
            .next()
            .and_then(|assigned| assigned.fetch_failure.take())
            .and_then(|(_, cause)| cause.code())
    };
    for code in [ErrorCode::UnknownServerError, ErrorCode::KafkaStorageError] {
        fetcher.on_fetched(broker, fetches.clone(), Ok(rejected(code)));
        assert!(fetcher.shared.next_event().is_none(), "the fetch is retried");
        assert_eq!(cause(&fetcher), Some(code));
    }
    let (tp, token) = seek(&fetcher, &fetches);
    fetcher.on_resolved(
        &tp,
        token,
        Err(ClientError::broker("t-0", ErrorCode::UnknownServerError, None)),
    );
    assert!(fetcher.shared.next_event().is_none(), "the lookup is retried");
    assert_eq!(cause(&fetcher), Some(ErrorCode::UnknownServerError));
}

#[test]
fn corrupt_log_is_reported_immediately() {
    let (mut fetcher, broker, fetches) = setup();
    fetcher.on_fetched(broker, fetches, Ok(rejected(ErrorCode::CorruptMessage)));
    assert!(matches!(
        fetcher.shared.next_event(),
        Some(Event::Failed { error: ClientError::CorruptRecords { offset: 0, .. }, .. })
    ));
}

#[test]
fn unresolved_position_is_subject_to_the_retry_timeout() {
    let (mut fetcher, _, fetches) = setup();
    let (tp, token) = seek(&fetcher, &fetches);
    fetcher.shared.state().retry_timeout = Some(Duration::ZERO);
    fetcher.on_resolved(&tp, token, Err(ClientError::NoLeader { tp: tp.clone() }));
    fetcher.plan_fetches(Instant::now(), &mut Instant::now());
    assert!(matches!(
        fetcher.shared.next_event(),
        Some(Event::Failed { error: ClientError::NoLeader { .. }, .. })
    ));
}

#[tokio::test]
async fn position_is_resolved_despite_a_slow_leader() {
    let client = FakeBroker::start_slow(Duration::from_millis(1200)).await.client(|_| ());
    let mut fetcher = Fetcher::new(client, Arc::new(Shared::new(ConsumerConfig::default())));
    let (_, _, fetches) = setup();
    let (tp, _) = seek(&fetcher, &fetches);
    let resolving = async {
        while fetcher.shared.state().partitions[&tp].position.is_none() {
            // Skip the backoff between attempts.
            fetcher.resolve_positions(Instant::now() + Duration::from_secs(60));
            let task_result =
                fetcher.tasks.join_next().await.expect("a lookup is running").expect("ends");
            fetcher.on_task_result(task_result);
        }
    };
    tokio::time::timeout(Duration::from_secs(20), resolving).await.expect("resolves");
}

#[tokio::test]
async fn record_appended_during_a_time_lookup_is_not_skipped() {
    let client = FakeBroker::start(|_, _| Some(ErrorCode::None)).await.client(|_| ());
    let (_, _, fetches) = setup();
    let seeks = fetches.into_keys().map(|tp| (tp, 0, Position::AtTime(WallMs(1)))).collect();
    let resolved =
        resolve(&client, &Shared::new(ConsumerConfig::default()), Duration::from_secs(60), seeks)
            .await;
    assert!(
        matches!(&resolved[..], [(_, _, Ok((offset, None)))] if offset.get() == 7),
        "{resolved:?}"
    );
}

#[test]
fn offset_reset_is_delivered_after_prefetched_records() {
    let (mut fetcher, broker, mut fetches) = setup();
    fetcher.on_fetched(broker, fetches.clone(), Ok(with_records([batch(0), batch(1)].concat())));
    fetches.values_mut().for_each(|fetch| fetch.params.offset = Offset::new(2).expect("valid"));
    fetcher.on_fetched(broker, fetches.clone(), Ok(rejected(ErrorCode::OffsetOutOfRange)));
    let (tp, token) =
        fetches.iter().map(|(tp, fetch)| (tp.clone(), fetch.token)).next().expect("exists");
    fetcher.on_resolved(&tp, token, Ok((Offset::new(10).expect("valid"), None)));
    let mut positions = Vec::new();
    while fetcher.shared.next_event().is_some() {
        positions.push(fetcher.shared.state().partitions[&tp].position.map(Offset::get));
    }
    assert_eq!(positions, [Some(2), Some(10)]);
}

#[test]
fn offset_reset_clears_the_last_epoch() {
    let (mut fetcher, _, fetches) = setup();
    let (tp, token) = seek(&fetcher, &fetches);
    fetcher
        .shared
        .state()
        .partitions
        .values_mut()
        .for_each(|assigned| assigned.last_epoch = LeaderEpoch::new(3));
    fetcher.on_resolved(&tp, token, Ok((Offset::ZERO, None)));
    assert_eq!(fetcher.shared.state().partitions[&tp].last_epoch, None);
}

#[test]
fn repeated_divergence_in_one_leader_epoch_rewinds_only_once() {
    let (mut fetcher, broker, mut fetches) = setup();
    let mut diverged = with_records(Vec::new());
    (
        diverged.responses[0].partitions[0].diverging_epoch.epoch,
        diverged.responses[0].partitions[0].diverging_epoch.end_offset,
    ) = (0, 0);
    for (leader_epoch, is_rewound) in [(1, true), (2, true), (2, false)] {
        for (offset, response) in
            [(Offset::ZERO, with_records(batch(0))), (Offset::ZERO.next(), diverged.clone())]
        {
            fetches.values_mut().for_each(|fetch| {
                (fetch.params.offset, fetch.params.leader_epoch) =
                    (offset, LeaderEpoch::new(leader_epoch))
            });
            fetcher.on_fetched(broker, fetches.clone(), Ok(response));
        }
        assert!(matches!(fetcher.shared.next_event(), Some(Event::Records(_))));
        assert_eq!(fetcher.shared.next_event().is_some(), is_rewound);
    }
}

#[test]
fn records_from_two_leaders_are_delivered_once() {
    let (mut fetcher, broker, fetches) = setup();
    for _ in 0..2 {
        fetcher.on_fetched(broker, fetches.clone(), Ok(with_records(batch(0))));
    }
    assert!(fetcher.shared.next_event().is_some());
    assert!(fetcher.shared.next_event().is_none());
}

#[test]
fn overflowing_offset_is_reported_as_corruption() {
    let (mut fetcher, broker, fetches) = setup();
    fetcher.on_fetched(broker, fetches, Ok(with_records(batch(i64::MAX))));
    assert!(matches!(
        fetcher.shared.next_event(),
        Some(Event::Failed { error: ClientError::CorruptRecords { .. }, .. })
    ));
}

#[test]
fn batch_with_an_implausible_base_offset_ends_the_records() {
    for (bases, high_watermark, expected) in [
        (&[0, 1, 0, 1][..], 9, Some(2)),
        (&[0, 1 << 40, 2], 9, Some(1)),
        (&[10], 9, None),
        (&[-5], 9, None),
        // A compacted log, then brokers whose high watermark is stale or missing.
        (&[3, 8], 8, Some(9)),
        (&[0, 1, 2], 1, Some(3)),
        (&[5], -1, Some(6)),
    ] {
        let (mut fetcher, broker, fetches) = setup();
        let mut response = with_records(bases.iter().copied().flat_map(batch).collect());
        response.responses[0].partitions[0].high_watermark = high_watermark;
        fetcher.on_fetched(broker, fetches, Ok(response));
        let next = match fetcher.shared.next_event() {
            Some(Event::Records(fetched)) => Some(fetched.next_offset().get()),
            Some(Event::Failed { error: ClientError::CorruptRecords { .. }, .. }) => None,
            other => panic!("{bases:?}: {other:?}"),
        };
        assert_eq!(next, expected, "{bases:?}");
    }
}

#[test]
fn immediate_empty_responses_are_rate_limited() {
    let (mut fetcher, broker, fetches) = setup();
    let mut waits_after = |records| {
        fetcher.on_fetched(broker, fetches.clone(), Ok(with_records(records)));
        fetcher.brokers[&broker].backoff_until.is_some()
    };
    assert!((0..1000).any(|_| waits_after(Vec::new())));
    assert!(!waits_after(batch(0)));
}

#[test]
fn batches_before_a_corrupt_one_are_delivered() {
    let (mut fetcher, broker, mut fetches) = setup();
    let mut corrupt = batch(2);
    *corrupt.last_mut().expect("has bytes") ^= 1;
    fetcher.on_fetched(
        broker,
        fetches.clone(),
        Ok(with_records([batch(0), batch(1), corrupt.clone(), batch(3)].concat())),
    );
    let Some(Event::Records(fetched)) = fetcher.shared.next_event() else {
        panic!("two batches are valid")
    };
    assert_eq!(
        (fetched.next_offset().get(), fetched.batches().filter(Result::is_ok).count()),
        (2, 2)
    );
    assert!(fetcher.shared.next_event().is_none(), "the next fetch reports the corruption");
    fetches.values_mut().for_each(|fetch| fetch.params.offset = fetched.next_offset());
    fetcher.on_fetched(broker, fetches, Ok(with_records([corrupt, batch(3)].concat())));
    assert!(matches!(
        fetcher.shared.next_event(),
        Some(Event::Failed { error: ClientError::CorruptRecords { offset: 2, .. }, .. })
    ));
}

/// A larger response would close the connection, and the retry would get the same response.
#[test]
fn fetch_size_is_below_the_response_limit() {
    let config = ConsumerConfig { fetch_bytes_max: i32::MAX, ..ConsumerConfig::default() };
    let max_bytes =
        request(&config, FetchSession::default().next_request(std::iter::empty())).max_bytes;
    assert!(usize::try_from(max_bytes).is_ok_and(|bytes| bytes < limits::RESPONSE_BYTES_MAX));
}

/// Only the leader can tell whether a position is out of range or truncated, and it may accept
/// credentials that a follower rejects.
#[test]
fn follower_error_falls_back_to_the_leader() {
    let mut diverged = with_records(Vec::new());
    diverged.responses[0].partitions[0].diverging_epoch.epoch = 0;
    let login = ClientError::Login {
        address: "h:1".to_owned(),
        user: "u".to_owned(),
        reason: "no".to_owned(),
        cause: None,
    };
    for result in [
        Ok(rejected(ErrorCode::OffsetOutOfRange)),
        Ok(rejected(ErrorCode::CorruptMessage)),
        Ok(diverged),
        Err(login),
    ] {
        let (mut fetcher, broker, mut fetches) = setup();
        fetches.values_mut().for_each(|fetch| fetch.is_follower = true);
        fetcher.on_fetched(broker, fetches, result);
        assert!(fetcher.shared.next_event().is_none());
        assert!(fetcher.shared.state().partitions.values().all(|assigned| {
            assigned.pending_seek.is_none() && assigned.fetch_failure.is_none()
        }));
        assert_eq!(fetcher.replicas.rack("r", Instant::now()), "");
    }
}

/// The follower may still be in the ISR while the leader accepts records.
#[test]
fn unresponsive_follower_falls_back_to_the_leader() {
    let (mut fetcher, leader, fetches) = setup();
    let tp = fetches.into_keys().next().expect("exists");
    let follower = BrokerId::new(2).expect("valid");
    let now = Instant::now();
    let both = vec![leader, follower];
    let partition = PartitionInfo {
        index: tp.partition,
        leader: Some(leader),
        has_hidden_leader: false,
        epoch: None,
        replicas: both.clone(),
        in_sync: both,
        offline: Vec::new(),
    };
    fetcher.client.update_cluster(|cluster| {
        cluster.brokers.extend(
            [leader, follower]
                .map(|id| (id, BrokerInfo { id, address: "h:1".to_owned(), rack: None })),
        );
        cluster.topics.insert(
            tp.topic.clone(),
            TopicInfo {
                name: tp.topic.clone(),
                id: None,
                internal: false,
                partitions: vec![partition],
            },
        );
    });
    fetcher.replicas.set(tp, follower, now);
    let targets_at = |fetcher: &mut Fetcher, at: Instant| {
        Vec::from_iter(fetcher.plan_fetches(at, &mut { at }).0.into_keys())
    };
    assert_eq!(targets_at(&mut fetcher, now), [follower]);
    fetcher.brokers.entry(follower).or_default().in_flight_since = Some(now);
    assert_eq!(targets_at(&mut fetcher, now + FOLLOWER_TIMEOUT), []);
    assert_eq!(targets_at(&mut fetcher, now + 2 * FOLLOWER_TIMEOUT), [leader]);
}
