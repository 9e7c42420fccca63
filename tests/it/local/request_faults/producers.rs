//! What injected Produce errors store, and what they let a producer conclude.

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, ProducerStamp};

use super::{Fixture, hits, produce, produce_errors};
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;

/// Sends the first five batches of a producer at once, and returns their results.
fn pipeline(connection: &mut RawConnection, id: i64) -> Vec<ErrorCode> {
    let request = |base_sequence| {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.set_producer(ProducerStamp { id, epoch: 0, base_sequence });
        batch.append(0, None, Some(b"tea"), &[]).unwrap();
        Produce::to("orders").batch(0, batch.finish()).build()
    };
    let requests: Vec<_> = (0..5).map(request).collect();
    connection.send_pipelined(9, &requests).unwrap();

    let mut results = Vec::new();
    for _ in &requests {
        let (_, response) = connection.read::<ProduceRequest>(9).unwrap().unwrap();
        results.push(response.responses[0].partition_responses[0].error_code.into());
    }
    results
}

#[test]
fn no_error_lets_a_later_batch_overtake_the_failed_one() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    let known = (-1..256).filter(|number| ErrorCode::from(*number).code() == *number);
    for (id, code) in (0..).zip(known.map(ErrorCode::from).filter(|code| code.is_error())) {
        fixture.add(&format!("--api Produce --error {} --times 1", code.name()));
        // Producers take this error as an acknowledgement.
        let is_stored = code == ErrorCode::DuplicateSequenceNumber;
        let later = if is_stored { ErrorCode::None } else { ErrorCode::NotEnoughReplicas };
        assert_eq!(pipeline(&mut connection, id), [code, later, later, later, later]);
        assert_eq!(fixture.end_offset(0), 5 * (id + i64::from(is_stored)), "{code}");

        assert_eq!(pipeline(&mut connection, id), [ErrorCode::None; 5], "{code}");
        assert_eq!(fixture.end_offset(0), 5 * (id + 1), "{code}");
    }
}

#[test]
fn an_error_after_the_write_stores_the_batch_and_hides_no_real_error() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    let added = fixture.add("--api Produce -p 0 --error REQUEST_TIMED_OUT --after-write");
    assert_eq!(added["effect"], "error REQUEST_TIMED_OUT after write");
    assert_eq!(
        produce_errors(&mut connection, &[0, 1]),
        [ErrorCode::RequestTimedOut, ErrorCode::None]
    );
    assert_eq!([fixture.end_offset(0), fixture.end_offset(1)], [1, 1]);

    fixture.add("--error DUPLICATE_SEQUENCE_NUMBER -p 7");
    assert_eq!(produce_errors(&mut connection, &[7]), [ErrorCode::UnknownTopicOrPartition]);

    connection.send(9, &produce(0, &[0])).unwrap();
    assert!(connection.read_frame().unwrap().is_none(), "acks=0 has no other way to fail");
    assert_eq!(fixture.end_offset(0), 2);
}

#[test]
fn skip_comes_before_every_and_times() {
    let fixture = Fixture::new(1);
    let mut connection = fixture.connect(1);
    fixture.add("--api Produce --error INVALID_RECORD --skip 3 --every 2 --times 2");
    let mut failed = Vec::new();
    for number in 1..=10 {
        if produce_errors(&mut connection, &[0]) != [ErrorCode::None] {
            failed.push(number);
        }
    }
    assert_eq!(failed, [5, 7]);
    assert_eq!(fixture.hits(), [2]);
}

#[test]
fn a_file_declares_an_error_after_a_replicated_write() {
    let sandbox = Sandbox::new();
    let file = "nodes: 3\nport: auto\ntopics: {orders: {partitions: 1, replicas: 3}}\n\
         faults: [{api: Produce, error: REQUEST_TIMED_OUT, after-write: true, skip: 1, times: 1}]";
    let path = sandbox.path("cluster.yaml");
    std::fs::write(&path, file).unwrap();
    sandbox.cluster(&format!("up -d -f {}", path.display())).assert_success();
    for value in ["one", "two", "three"] {
        sandbox.produce("orders -X enable.idempotence=false", value);
    }
    assert_eq!(hits(&sandbox), [1]);
    let stored = sandbox.run("consume orders -o beginning -e").assert_success().stdout;
    assert_eq!(stored, "one\ntwo\ntwo\nthree\n");
}
