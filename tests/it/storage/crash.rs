//! `kill -9` during produce: every acknowledged record survives exactly once, in order, at its
//! acknowledged offset.
//!
//! For the full run, set `KLOG_CRASH_ROUNDS=300`. `KLOG_RESTART_MB=1024` tests a restart with 1 GB
//! of data.

use std::collections::BTreeMap;
use std::env;
use std::path::Path;
use std::time::Instant;

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch::{self, FetchRequest};
use klog::internal::protocol::api::k19_create_topics::{self, CreateTopicsRequest};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, split_batches};

use crate::support::produce::Produce;
use crate::support::random::Xorshift;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

const TOPIC: &str = "numbers";
const PRODUCE: i16 = 9;
const FETCH: i16 = 11;
const IN_FLIGHT: usize = 8;
/// The maximum number of extra requests sent just before the kill, so that the node is busy.
const LAST_BURST: usize = 200;

fn number_from(variable: &str, default: usize) -> usize {
    env::var(variable).ok().map_or(default, |text| text.parse().unwrap())
}

fn create_topic(node: &Node, name: &str) {
    let topic = k19_create_topics::RequestTopic {
        name: name.to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..k19_create_topics::RequestTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    let response = RawConnection::connect(node.address()).unwrap().call(5, &request);
    assert_eq!(response.topics[0].error_code, 0);
}

/// Builds a request with records numbered from `first`. Each value is the number followed by
/// `padding` bytes.
fn produce(first: u64, records_count: u64, padding: usize) -> ProduceRequest {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let mut value = vec![b'.'; 8 + padding];
    for number in first..first + records_count {
        value[..8].copy_from_slice(&number.to_be_bytes());
        builder.append(1_700_000_000_000, None, Some(&value), &[]).unwrap();
    }
    Produce::to(TOPIC).acks(1).batch(0, builder.finish()).build()
}

/// Reads from offset `from` to the high watermark. Returns each record's number by offset.
fn read_all(node: &Node, from: i64) -> BTreeMap<i64, u64> {
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut numbers = BTreeMap::new();
    let mut next = from;
    loop {
        let partition = k01_fetch::RequestPartition {
            fetch_offset: next,
            partition_max_bytes: 8 << 20,
            ..k01_fetch::RequestPartition::default()
        };
        let topic = k01_fetch::RequestTopic {
            topic: TOPIC.to_owned(),
            partitions: vec![partition],
            ..k01_fetch::RequestTopic::default()
        };
        let response = raw.call(
            FETCH,
            &FetchRequest { max_wait_ms: 0, topics: vec![topic], ..FetchRequest::default() },
        );
        assert_eq!(response.error_code, 0);
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, 0, "at {next}");
        let end = partition.high_watermark;
        let blob = partition.records.bytes().cloned().unwrap_or_default();
        for batch in split_batches(&blob) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            let decompressed = batch.decompress(usize::MAX).unwrap();
            for record in decompressed.records() {
                let record = record.unwrap();
                let offset = decompressed.offset_of(&record);
                let number = u64::from_be_bytes(record.value.unwrap()[..8].try_into().unwrap());
                if next <= offset {
                    assert_eq!(offset, next, "offsets are dense");
                    assert_eq!(numbers.insert(offset, number), None);
                    next += 1;
                }
            }
        }
        if end <= next {
            assert_eq!(next, end);
            return numbers;
        }
    }
}

/// Produces until a random number of acknowledgements, then kills the node with requests in flight.
/// Returns the number of each acknowledged record by offset.
fn round(node: &mut Node, rng: &mut Xorshift, next_number: &mut u64) -> BTreeMap<i64, u64> {
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut acked = BTreeMap::new();
    let mut in_flight: Vec<(u64, u64)> = Vec::new();
    let acks_until_kill = rng.below(120);
    for acks in 0.. {
        let burst = if acks == acks_until_kill { rng.below(LAST_BURST) } else { 0 };
        while in_flight.len() < IN_FLIGHT + burst {
            // Mostly small batches, which are appended through the mapping, and a few large ones,
            // which bypass it.
            let (records_count, padding) = if rng.below(12) == 0 {
                (40, 8000)
            } else {
                (1 + rng.below(20) as u64, rng.below(300))
            };
            raw.send(PRODUCE, &produce(*next_number, records_count, padding)).unwrap();
            in_flight.push((*next_number, records_count));
            *next_number += records_count;
        }
        if acks == acks_until_kill {
            break;
        }
        acknowledge(&mut raw, &mut in_flight, &mut acked).expect("the node lives");
    }
    node.kill();
    // Responses that were in flight at the kill count as acknowledged too.
    while !in_flight.is_empty() && acknowledge(&mut raw, &mut in_flight, &mut acked).is_some() {}
    acked
}

/// Reads one response and adds its records to `acked`. Returns `None` once the connection is
/// closed.
fn acknowledge(
    raw: &mut RawConnection,
    in_flight: &mut Vec<(u64, u64)>,
    acked: &mut BTreeMap<i64, u64>,
) -> Option<()> {
    let (_, response) = raw.read::<ProduceRequest>(PRODUCE).ok().flatten()?;
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, ErrorCode::None.code());
    let (first, records_count) = in_flight.remove(0);
    for at in 0..records_count {
        acked.insert(partition.base_offset + at as i64, first + at);
    }
    Some(())
}

fn check(acked: &BTreeMap<i64, u64>, found: &BTreeMap<i64, u64>, from: i64) {
    for (offset, number) in acked.range(from..) {
        assert_eq!(found.get(offset), Some(number), "offset {offset} was acked with {number}");
    }
    let rising = found.values().zip(found.values().skip(1)).all(|(one, next)| one < next);
    assert!(rising, "every number once, in the order of sending");
}

fn open(data: &Path) -> Node {
    // Small segments, so that a kill can also hit a segment roll.
    Node::open(data, &["--set", "log.segment.bytes=1048576"])
}

#[test]
fn acknowledged_records_survive_kill_9() {
    let rounds = number_from("KLOG_CRASH_ROUNDS", 4);
    let mut rng = Xorshift(number_from("KLOG_CRASH_SEED", 20) as u64 | 1);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = open(&data);
    create_topic(&node, TOPIC);
    let mut acked = BTreeMap::new();
    let mut next_number = 0;
    let mut verified = 0;
    for at in 0..rounds {
        acked.extend(round(&mut node, &mut rng, &mut next_number));
        node = open(&data);
        let found = read_all(&node, verified);
        check(&acked, &found, verified);
        verified = found.last_key_value().map_or(verified, |(offset, _)| offset + 1);
        if (at + 1) % 50 == 0 {
            println!("{} rounds, {} records acked, {verified} in the log", at + 1, acked.len());
        }
    }
    check(&acked, &read_all(&node, 0), 0);
    println!(
        "{rounds} rounds of kill -9: {} records acked, {verified} in the log, none lost, none \
         twice",
        acked.len()
    );
}

#[test]
fn killed_node_restarts_with_a_large_log() {
    let megabytes = number_from("KLOG_RESTART_MB", 16) as u64;
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    create_topic(&node, TOPIC);
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut last = -1;
    for at in 0..megabytes * 2 {
        let response = raw.call(PRODUCE, &produce(at * 64, 64, 8000));
        last = response.responses[0].partition_responses[0].base_offset + 63;
    }
    node.kill();
    let started = Instant::now();
    let node = Node::open(&data, &[]);
    let ready = started.elapsed();
    let found = until("the last record is read", TEST_TIMEOUT, || read_all(&node, last).pop_last());
    println!(
        "ready {ready:?} after kill -9 with {megabytes} MB, read {:?} after",
        started.elapsed()
    );
    assert_eq!(found, (last, last as u64));
}
