//! Idempotent producers, and a consumer that follows them.
//!
//! A record's key is its producer's number and its own, such as `1:57`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use tokio::time::sleep;

use crate::client::{DeliveryReport, Event, NewRecord, Producer, PushError};
use crate::sim::report::Invariant;
use crate::sim::servers::plan::{choose, millis, number};
use crate::sim::servers::world::{Phase, RETRY_BACKOFF, World, lock, retry};
use crate::types::{Offset, PartitionIndex, TopicPartition};

use super::{
    EVENTS, Keys, POLL_TIMEOUT, connect_reader, consumer_from_start, has_caught_up, keys_of,
    on_own_machine, partitions_of, read_all, topic_name,
};

/// The tag with which `send` reports a record.
const UNTAGGED: u64 = 0;

#[derive(Default)]
struct History {
    /// Each acknowledged record's partition and offset, and its key.
    acknowledged: Vec<((PartitionIndex, Offset), String)>,
    /// The records that the producer reported as certainly not stored.
    rejected: BTreeSet<String>,
}

pub async fn run(world: Arc<World>) {
    let history = Arc::new(Mutex::new(History::default()));
    let partitions = partitions_of(EVENTS, world.plan.partitions_count);
    let mut producers = Vec::new();
    for producer in 1..=number(1..=2) {
        let producing = produce(Arc::clone(&world), producer, Arc::clone(&history));
        producers.push(on_own_machine(&world, producing));
    }
    let following = on_own_machine(&world, follow(Arc::clone(&world), partitions.clone()));

    for producer in producers {
        producer.await;
    }
    let consumed = following.await;
    write_to_each(&world, &partitions).await;
    let stored = read_all(&world, &partitions).await;

    let history = lock(&history);
    for (place, key) in &history.acknowledged {
        check_stored(&world, Invariant::Durability, *place, key, &stored);
    }
    for (place, key) in &consumed {
        check_stored(&world, Invariant::CommittedReads, *place, key, &stored);
    }
    check_order(&world, &stored, &history.rejected);
}

async fn produce(world: Arc<World>, producer_number: u64, history: Arc<Mutex<History>>) {
    let client = world.connect().await;
    let topic = topic_name(EVENTS);
    let pause_ms_max = choose(&[100, 400]);
    let mut next = 0;
    while !world.has_reached(Phase::End) {
        let history = Arc::clone(&history);
        let on_delivery =
            move |report: &DeliveryReport| record_delivery(&history, producer_number, report);
        let producer = Producer::new(&client, on_delivery);
        let mut writer = retry("open the topic", || producer.topic(&topic)).await;

        'records: while !world.has_reached(Phase::End) {
            for _ in 0..choose(&[1, 1, 1, 6]) {
                next += 1;
                let key = format!("{producer_number}:{next}");
                // Some fetch responses are large enough for `sendfile`.
                let value = vec![b'v'; if number(1..=150) == 1 { 40_000 } else { 20 }];
                let record = NewRecord {
                    key: Some(key.as_bytes()),
                    value: Some(&value),
                    ..NewRecord::default()
                };
                if matches!(writer.push(&record, next), Err(PushError::Closed)) {
                    tracing::info!("the producer has closed: {}", writer.close_reason());
                    break 'records;
                }
            }
            sleep(millis(1..=pause_ms_max)).await;
        }
        // A producer that has lived through the faults must work again. After a loss of data,
        // clients restart instead.
        if world.has_reached(Phase::End) && !world.may_have_lost_data() {
            while let Err(error) = writer.send(&NewRecord::default()).await {
                tracing::info!("cannot write after the recovery: {error}");
                sleep(RETRY_BACKOFF).await;
            }
        }
        let _ = producer.close().await;
    }
}

fn record_delivery(history: &Mutex<History>, producer_number: u64, report: &DeliveryReport) {
    let mut history = lock(history);
    let key_of = |tag| format!("{producer_number}:{tag}");
    for (tag, offset) in report.offsets().filter(|(tag, _)| *tag != UNTAGGED) {
        let place = (report.tp().partition, offset);
        history.acknowledged.push((place, key_of(tag)));
    }
    if let Err(error) = report.outcome() {
        tracing::info!("a batch for {} has failed: {error}", report.tp());
        if !report.may_be_stored() {
            history.rejected.extend(report.tags().map(key_of));
        }
    }
}

/// Consumes until the end of the run, and returns what it got.
async fn follow(world: Arc<World>, partitions: Vec<TopicPartition>) -> Keys {
    let client = connect_reader(&world).await;
    let mut consumer = retry("assign", || consumer_from_start(&client, &partitions)).await;
    let mut consumed = Keys::new();
    let mut next: BTreeMap<PartitionIndex, Offset> = BTreeMap::new();
    let mut ends = None;
    while !has_caught_up(&world, &consumer, &partitions, &mut ends).await {
        let fetched = match consumer.poll(POLL_TIMEOUT).await {
            Ok(Some(Event::Records(fetched))) => fetched,
            Ok(Some(Event::Failed { error, .. })) | Err(error) => {
                world.violate_data(Invariant::CommittedReads, format!("a poll failed: {error}"));
                break;
            }
            Ok(_) => continue,
        };

        let partition = fetched.tp().partition;
        for (offset, key) in keys_of(&fetched) {
            let expected = next.insert(partition, offset.next()).unwrap_or(Offset::ZERO);
            if offset != expected {
                let details = format!("{} delivered {offset} instead of {expected}", fetched.tp());
                world.violate_data(Invariant::CommittedReads, details);
            }
            consumed.insert((partition, offset), key);
        }
    }
    consumed
}

/// Every partition of a recovered cluster accepts a write.
async fn write_to_each(world: &World, partitions: &[TopicPartition]) {
    let client = world.connect().await;
    for tp in partitions {
        let write = || async {
            let producer = Producer::new(&client, |_| ());
            let record = NewRecord { partition: Some(tp.partition), ..NewRecord::default() };
            producer.topic(&tp.topic).await?.send(&record).await
        };
        retry("write after the recovery", write).await;
    }
}

fn check_stored(
    world: &World,
    invariant: Invariant,
    place: (PartitionIndex, Offset),
    key: &str,
    stored: &Keys,
) {
    let found = stored.get(&place).map(String::as_str);
    if found != Some(key) {
        world.violate_data(invariant, format!("{place:?} has {found:?}, and not {key}"));
    }
}

fn check_order(world: &World, stored: &Keys, rejected: &BTreeSet<String>) {
    let mut last: BTreeMap<(PartitionIndex, &str), u64> = BTreeMap::new();
    for ((partition, offset), key) in stored {
        let Some((producer, number)) = key.split_once(':') else { continue };
        let number: u64 = number.parse().expect("a producer's key");
        let previous = last.insert((*partition, producer), number);
        if previous >= Some(number) {
            let details =
                format!("partition {partition} has {key} at {offset}, after {previous:?}");
            world.violate_data(Invariant::Idempotence, details);
        }
        if rejected.contains(key) {
            let details =
                format!("partition {partition} has {key}, which was reported as not stored");
            world.violate_data(Invariant::Idempotence, details);
        }
    }
}
