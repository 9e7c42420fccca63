//! Tests of the share consumer's state machine.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use super::AcknowledgeType::{Accept, Reject, Release};
use super::session::{Request, Response};
use super::state::State;
use super::{ShareDelivery, ShareEvent};
use crate::client::{ClientConfig, ClientError, Cluster, ErrorCode};
use crate::host::Instant;
use crate::protocol::api::{
    k03_metadata as metadata, k78_share_fetch as fetch, k79_share_acknowledge as acknowledge,
};
use crate::protocol::codec::Records;
use crate::protocol::records::{BatchBuilder, BatchOptions};
use crate::types::{BrokerId, TopicName, Uuid};

/// A consumer of one topic in which broker N leads partition N. Locks last 30 s.
struct Script {
    state: State,
    now: Instant,
}

fn topic_id() -> Uuid {
    Uuid::from_bytes([1; 16])
}

fn batch(offsets: &[i32]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    offsets
        .iter()
        .for_each(|offset| builder.append_at(*offset, 0, None, Some(b"value"), &[]).unwrap());
    builder.finish()
}

impl Script {
    fn new(brokers: i32, records_max: usize) -> Script {
        let partitions = (0..brokers)
            .map(|id| metadata::ResponsePartition {
                partition_index: id,
                leader_id: id,
                ..Default::default()
            })
            .collect();
        let topics = vec![metadata::ResponseTopic {
            name: Some("t".to_owned()),
            topic_id: topic_id(),
            partitions,
            ..Default::default()
        }];
        let mut state = State::new("g", "m", &ClientConfig::default());
        state.assign((0..brokers).map(|index| (topic_id(), index)).collect());
        assert!(state.route(
            &Cluster::from_wire(metadata::MetadataResponse { topics, ..Default::default() }),
            &[TopicName::new("t").unwrap()]
        ));
        state.request(records_max);
        Script { state, now: Instant::now() }
    }

    /// Checks the next requests, written as `BROKER@EPOCH fetch RECORDS` or
    /// `BROKER@EPOCH ack FIRST-LAST[TYPE]…`.
    #[track_caller]
    fn expect(&mut self, expected: &[&str]) {
        let describe = |(broker, request)| match request {
            Request::Fetch(request) => {
                format!("{broker}@{} fetch {}", request.share_session_epoch, request.max_records)
            }
            Request::Acknowledge(request) => {
                let batches = request
                    .topics
                    .iter()
                    .flat_map(|topic| &topic.partitions)
                    .flat_map(|p| &p.acknowledgement_batches);
                let batches = String::from_iter(batches.map(|b| {
                    format!(" {}-{}{:?}", b.first_offset, b.last_offset, b.acknowledge_types)
                }));
                format!(
                    "{broker}@{} {}{batches}",
                    request.share_session_epoch,
                    if request.is_renew_ack { "renew" } else { "ack" }
                )
            }
        };
        assert_eq!(
            Vec::from_iter(self.state.requests(self.now).into_iter().map(describe)),
            expected
        );
    }

    fn respond(&mut self, broker: i32, response: Result<Response, ClientError>) {
        self.state.on_response(self.now, BrokerId::new(broker).unwrap(), response);
    }

    fn fetched(&mut self, broker: i32, batch: Vec<u8>, acquired: &[(i64, i64)]) {
        let range = |&(first_offset, last_offset): &(i64, i64)| fetch::AcquiredRecords {
            first_offset,
            last_offset,
            delivery_count: 1,
        };
        let records = Records::Here(batch.into());
        let acquired_records = acquired.iter().map(range).collect();
        let partitions = vec![fetch::ResponsePartition {
            partition_index: broker,
            records,
            acquired_records,
            ..Default::default()
        }];
        let responses = vec![fetch::ResponseTopic { topic_id: topic_id(), partitions }];
        let response = fetch::ShareFetchResponse {
            acquisition_lock_timeout_ms: 30_000,
            responses,
            ..Default::default()
        };
        self.respond(broker, Ok(Response::Fetch(response)));
    }

    fn acknowledged(&mut self, code: ErrorCode) {
        let partitions =
            vec![acknowledge::ResponsePartition { error_code: code.code(), ..Default::default() }];
        let responses = vec![acknowledge::ResponseTopic { topic_id: topic_id(), partitions }];
        self.respond(
            0,
            Ok(Response::Acknowledge(acknowledge::ShareAcknowledgeResponse {
                responses,
                ..Default::default()
            })),
        );
    }

    fn deliveries(&mut self) -> Vec<ShareDelivery> {
        let Ok(Some(ShareEvent::Records(records))) = self.state.next_event() else {
            panic!("no records")
        };
        records.deliveries().to_vec()
    }

    fn acquire_two(&mut self) -> Vec<ShareDelivery> {
        self.state.request(2);
        self.expect(&["0@0 fetch 2"]);
        self.fetched(0, batch(&[0, 1]), &[(0, 1)]);
        self.deliveries()
    }
}

#[test]
fn brokers_share_the_record_limit_and_take_turns() {
    Script::new(3, 10).expect(&["0@0 fetch 4", "1@0 fetch 3", "2@0 fetch 3"]);
    let mut script = Script::new(3, 1);
    for broker in 0..3 {
        script.expect(&[&format!("{broker}@0 fetch 1")]);
        script.expect(&[]);
        assert!(!script.state.is_idle());
        script.fetched(broker, Vec::new(), &[]);
    }
    assert!(script.state.is_idle());
    script.expect(&["0@1 fetch 1"]);
    script.fetched(0, batch(&[0]), &[(0, 0)]);
    script.state.request(1);
    script.expect(&[]);
}

#[test]
fn request_for_available_records_asks_each_broker_once_without_waiting() {
    let mut script = Script::new(2, 0);
    for _ in 0..2 {
        script.state.request_available(1);
        for broker in 0..2 {
            assert!(!script.state.is_caught_up());
            let requests = script.state.requests(script.now);
            let [(to, Request::Fetch(request))] = &requests[..] else { panic!("{requests:?}") };
            assert_eq!((to.get(), request.max_wait_ms), (broker, 0));
            assert!(!script.state.is_caught_up());
            script.fetched(broker, Vec::new(), &[]);
        }
        assert!(script.state.is_caught_up());
        script.expect(&[]);
    }
    script.state.request(1);
    assert!(!script.state.is_caught_up() && !script.state.is_idle());
    script.expect(&["0@2 fetch 1"]);
}

#[test]
fn consumer_is_caught_up_only_after_its_acknowledgements_and_a_new_fetch() {
    let mut script = Script::new(1, 0);
    let deliveries = script.acquire_two();
    script.state.request(1);
    script.expect(&["0@1 fetch 1"]);
    script.state.acknowledge(&deliveries[0], Release);
    script.state.request_available(1);
    script.fetched(0, Vec::new(), &[]);
    assert!(!script.state.is_caught_up());
    script.expect(&["0@2 ack 0-0[2]"]);
    script.acknowledged(ErrorCode::None);
    assert!(!script.state.is_caught_up());
    script.expect(&["0@3 fetch 1"]);
    script.fetched(0, Vec::new(), &[]);
    assert!(script.state.is_caught_up());
}

#[test]
fn only_acquired_records_are_delivered_and_missing_offsets_are_gaps() {
    let mut script = Script::new(1, 4);
    script.expect(&["0@0 fetch 4"]);
    script.fetched(0, batch(&[0, 1, 2, 5, 6, 8, 10]), &[(1, 5), (7, 9)]);
    for (delivery, outcome) in script.deliveries().iter().zip([Accept, Accept, Release, Reject]) {
        script.state.acknowledge(delivery, outcome);
    }
    script.expect(&["0@1 ack 1-2[1] 3-4[0] 5-5[2] 7-7[0] 8-8[3] 9-9[0]"]);
}

#[test]
fn corrupt_responses_are_errors_and_never_gaps() {
    let mut flipped = batch(&[0]);
    let mut truncated = batch(&[0]);
    *flipped.iter_mut().nth_back(1).unwrap() ^= 1;
    truncated.pop();
    for (batch, range) in [
        (flipped, (0, 0)),
        (truncated, (0, 0)),
        (batch(&[0]), (0, i64::MAX)),
        (batch(&[0]), (-1, 0)),
        (batch(&[0]), (1, 0)),
    ] {
        let mut script = Script::new(1, 1);
        script.expect(&["0@0 fetch 1"]);
        script.fetched(0, batch, &[range]);
        assert!(
            matches!(script.state.next_event(), Err(ClientError::CorruptRecords { .. })),
            "{range:?}"
        );
        script.expect(&[]);
    }
}

#[test]
fn locks_are_renewed_until_that_fails() {
    let mut script = Script::new(1, 0);
    let deliveries = script.acquire_two();
    for (request, code) in [
        ("0@1 renew 0-1[4]", ErrorCode::None),
        ("0@2 renew 0-1[4]", ErrorCode::RequestTimedOut),
        ("0@3 renew 0-1[4]", ErrorCode::InvalidRecordState),
    ] {
        script.now += Duration::from_secs(9);
        script.expect(&[]);
        script.now += Duration::from_secs(1);
        script.expect(&[request]);
        script.acknowledged(code);
    }
    assert!(matches!(
        script.state.next_event(),
        Ok(Some(ShareEvent::Unconfirmed { count: 2, .. }))
    ));
    script.now += Duration::from_secs(10);
    script.expect(&[]);
    script.state.acknowledge(&deliveries[0], Accept);
    script.expect(&["0@4 ack 0-0[1]"]);
}

#[test]
fn late_renewal_does_not_revive_an_expired_lock() {
    let mut script = Script::new(1, 0);
    let deliveries = script.acquire_two();
    for (request, seconds, is_locked) in
        [("0@1 renew 0-1[4]", 29, true), ("0@2 renew 0-1[4]", 31, false)]
    {
        script.now += Duration::from_secs(seconds);
        script.expect(&[request]);
        script.acknowledged(ErrorCode::None);
        assert_eq!(script.state.is_locked(&deliveries[0], script.now), is_locked);
    }
}

#[test]
fn deliveries_of_a_lost_session_are_reported_and_cannot_be_acknowledged() {
    let mut script = Script::new(1, 0);
    let old = script.acquire_two();
    script.state.acknowledge(&old[0], Accept);
    script.expect(&["0@1 ack 0-0[1]"]);
    script.respond(0, Err(ClientError::broker("session", ErrorCode::ShareSessionNotFound, None)));
    assert!(matches!(
        script.state.next_event(),
        Ok(Some(ShareEvent::Unconfirmed { count: 2, .. }))
    ));
    script.now += Duration::from_secs(1);
    script.acquire_two();
    script.state.acknowledge(&old[1], Accept);
    script.expect(&[]);
}

#[test]
fn closing_releases_the_rest_and_reports_a_failed_accept() {
    let mut script = Script::new(1, 0);
    let deliveries = script.acquire_two();
    script.state.acknowledge(&deliveries[0], Accept);
    script.state.close();
    script.expect(&["0@1 ack 0-0[1] 1-1[2]"]);
    script.acknowledged(ErrorCode::NotLeaderOrFollower);
    script.expect(&["0@-1 ack"]);
    assert!(!script.state.is_closed());
    script.acknowledged(ErrorCode::None);
    script.expect(&[]);
    assert!(script.state.is_closed());
    assert_eq!(
        script.state.take_unconfirmed().unwrap().code(),
        Some(ErrorCode::NotLeaderOrFollower)
    );
}
