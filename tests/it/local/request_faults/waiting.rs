//! Faults that are added while a fetch is waiting.

use klog::internal::protocol::api::Request;
use klog::internal::protocol::api::k01_fetch::{FetchRequest, FetchResponse};
use klog::internal::protocol::api::k78_share_fetch::ShareFetchRequest;
use klog::internal::protocol::error::ErrorCode;

use super::{Fixture, add, produce_errors};
use crate::support::raw::RawConnection;
use crate::support::{TEST_TIMEOUT, until};

/// Sends a request, and returns once the node has matched it against the existing faults.
fn begin<R: Request>(fixture: &Fixture, connection: &mut RawConnection, version: i16, request: &R) {
    fixture.sandbox.cluster("fault clear").assert_success();
    fixture.add(&format!("--api {} --delay 1ms --times 1", R::KEY.name()));
    connection.send(version, request).unwrap();
    until("the fetch has arrived", TEST_TIMEOUT, || (fixture.hits() == [1]).then_some(()));
}

/// A fetch of both partitions that waits until there is a record.
fn endless_fetch(fixture: &Fixture) -> FetchRequest {
    let mut request =
        FetchRequest { max_wait_ms: i32::MAX, min_bytes: 1, ..FetchRequest::default() };
    add(&mut request.topics).topic_id = fixture.topic_id;
    for index in 0..2 {
        let partition = add(&mut request.topics[0].partitions);
        partition.partition = index;
        partition.partition_max_bytes = 1000;
    }
    request
}

fn response(connection: &mut RawConnection) -> Option<FetchResponse> {
    connection.read::<FetchRequest>(16).unwrap().map(|(_, response)| response)
}

fn errors(response: &FetchResponse) -> Vec<(i32, ErrorCode)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let failed = partitions.filter(|partition| partition.error_code != 0);
    failed.map(|partition| (partition.partition_index, partition.error_code.into())).collect()
}

#[test]
fn each_action_applies_to_a_waiting_fetch() {
    let fixture = Fixture::new(1);
    let request = endless_fetch(&fixture);
    let mut connection = fixture.connect(1);

    begin(&fixture, &mut connection, 16, &request);
    fixture.add("--api Fetch -t other --disconnect");
    fixture.add("--api Fetch --skip 1 --disconnect");
    fixture.add("--api Fetch --throttle 7ms");
    fixture.add("--api Fetch -p 1 --error OFFSET_OUT_OF_RANGE");
    let failed = response(&mut connection).unwrap();
    assert_eq!(errors(&failed), [(1, ErrorCode::OffsetOutOfRange)]);
    assert_eq!(failed.throttle_time_ms, 7);
    assert_eq!(fixture.hits(), [1, 0, 0, 1, 1], "each fault counts the fetch once");

    begin(&fixture, &mut connection, 16, &request);
    fixture.add("--api Fetch --error FETCH_SESSION_ID_NOT_FOUND");
    let code = response(&mut connection).unwrap().error_code;
    assert_eq!(code, ErrorCode::FetchSessionIdNotFound.code());

    begin(&fixture, &mut connection, 16, &request);
    fixture.add("--api Fetch --disconnect");
    assert!(response(&mut connection).is_none());

    let mut connection = fixture.connect(1);
    begin(&fixture, &mut connection, 16, &request);
    fixture.add("--api Fetch --drop-response");
    fixture.add("--api Fetch --delay 1ms");
    produce_errors(&mut fixture.connect(1), &[0]);
    assert!(response(&mut connection).is_none());
    assert_eq!(fixture.hits(), [1, 1, 1]);
}

#[test]
fn a_fault_reaches_an_idle_partition_of_a_fetch_that_began_without_faults() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    let opening = FetchRequest { session_epoch: 0, max_wait_ms: 0, ..endless_fetch(&fixture) };
    let session_id = connection.call(16, &opening).session_id;
    let incremental = |session_epoch, max_wait_ms| FetchRequest {
        session_id,
        session_epoch,
        max_wait_ms,
        min_bytes: 1,
        ..FetchRequest::default()
    };
    connection.call(16, &incremental(1, 0));

    // The node sends the first response only once the second request is waiting.
    connection.send_pipelined(16, &[incremental(2, 0), incremental(3, i32::MAX)]).unwrap();
    response(&mut connection).unwrap();
    fixture.add("--api Fetch -p 1 --error NOT_LEADER_OR_FOLLOWER --times 1");
    assert_eq!(errors(&response(&mut connection).unwrap()), [(1, ErrorCode::NotLeaderOrFollower)]);

    // A fault that does not match must not keep the fetch from seeing a record.
    connection.call(16, &incremental(4, 0));
    connection.send_pipelined(16, &[incremental(5, 0), incremental(6, i32::MAX)]).unwrap();
    response(&mut connection).unwrap();
    fixture.add("--api Fetch -t other --disconnect");
    produce_errors(&mut fixture.connect(1), &[0]);
    assert_eq!(response(&mut connection).unwrap().responses[0].partitions[0].high_watermark, 1);
}

#[test]
fn an_error_applies_to_a_waiting_share_fetch() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    let mut request = ShareFetchRequest {
        group_id: Some("workers".to_owned()),
        member_id: Some(fixture.topic_id.to_string()),
        max_wait_ms: i32::MAX,
        max_bytes: 1000,
        max_records: 1,
        ..ShareFetchRequest::default()
    };
    add(&mut request.topics).topic_id = fixture.topic_id;
    add(&mut request.topics[0].partitions);

    begin(&fixture, &mut connection, 1, &request);
    fixture.add("--api ShareFetch --error CORRUPT_MESSAGE");
    let (_, response) = connection.read::<ShareFetchRequest>(1).unwrap().unwrap();
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::CorruptMessage.code());
}
