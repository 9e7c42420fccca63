//! A transactional producer, and a `read_committed` consumer that follows it.
//!
//! Transaction N writes the key N to every partition, and commits the offset N for a group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::sleep;

use crate::client::{
    ClientError, CommittedOffset, Consumer, Event, GroupMetadata, NewRecord, Producer,
};
use crate::sim::report::Invariant;
use crate::sim::servers::plan::{chance, millis};
use crate::sim::servers::world::{Phase, World, connect, retry};
use crate::types::{Offset, TopicPartition};

use super::{
    Keys, POLL_TIMEOUT, connect_reader, consumer_from_start, has_caught_up, keys_of,
    on_own_machine, partitions_of, read_all,
};

pub const TOPIC: &str = "payments";
pub const PARTITIONS_COUNT: i32 = 2;
const TRANSACTIONAL_ID: &str = "payer";
const GROUP: &str = "payers";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Committed,
    /// No commit was requested, or an abort was confirmed.
    Aborted,
    Unknown,
}

pub async fn run(world: Arc<World>) {
    let partitions = partitions_of(TOPIC, PARTITIONS_COUNT);
    let producing = on_own_machine(&world, produce(Arc::clone(&world), partitions.clone()));
    let following = on_own_machine(&world, follow(Arc::clone(&world), partitions.clone()));
    let outcomes = producing.await;
    let consumed = following.await;
    if world.may_have_lost_data() {
        return;
    }

    // The markers of the last transaction may still be on their way.
    let last = outcomes.keys().last().expect("the last transaction commits").to_string();
    let stored = loop {
        let stored = read_all(&world, &partitions).await;
        if stored.values().filter(|key| **key == last).count() == partitions.len() {
            break stored;
        }
        sleep(POLL_TIMEOUT).await;
    };
    check(&world, &outcomes, &stored, &consumed);
    check_offset(&world, &partitions[0], &last).await;
}

/// Runs transactions until one commits after the recovery.
async fn produce(world: Arc<World>, partitions: Vec<TopicPartition>) -> BTreeMap<i64, Outcome> {
    let mut outcomes = BTreeMap::new();
    let mut number = 0;
    loop {
        let client = world.connect().await;
        let initialize = || Producer::transactional(&client, TRANSACTIONAL_ID, |_| ());
        let producer = retry("start the transactional producer", initialize).await;
        loop {
            number += 1;
            let is_last = world.has_reached(Phase::End);
            let (outcome, is_usable) = transact(&producer, &partitions, number).await;
            tracing::debug!("transaction {number}: {outcome:?}");
            outcomes.insert(number, outcome);
            if is_last && (outcome == Outcome::Committed || world.may_have_lost_data()) {
                return outcomes;
            }
            if !is_usable {
                break;
            }
            sleep(millis(0..=600)).await;
        }
    }
}

/// Returns the outcome, and whether the producer can begin another transaction.
async fn transact(
    producer: &Producer,
    partitions: &[TopicPartition],
    number: i64,
) -> (Outcome, bool) {
    let written = write(producer, partitions, number).await;
    if let Err(error) = &written {
        tracing::info!("cannot write transaction {number}: {error}");
    }
    // The producer crashes, and its successor aborts the transaction.
    if chance(5) {
        return (Outcome::Aborted, false);
    }
    if written.is_err() || chance(20) {
        return (Outcome::Aborted, producer.abort().await.is_ok());
    }

    let Err(error) = producer.commit().await else { return (Outcome::Committed, true) };
    tracing::info!("cannot commit transaction {number}: {error}");
    match producer.abort().await {
        Ok(()) => (Outcome::Aborted, true),
        Err(_) => (Outcome::Unknown, false),
    }
}

async fn write(
    producer: &Producer,
    partitions: &[TopicPartition],
    number: i64,
) -> Result<(), ClientError> {
    producer.begin().await?;
    let key = number.to_string();
    let mut writer = producer.topic(&partitions[0].topic).await?;
    for tp in partitions {
        let partition = Some(tp.partition);
        let record = NewRecord { key: Some(key.as_bytes()), partition, ..NewRecord::default() };
        writer.send(&record).await?;
    }
    let offset = CommittedOffset::at(Offset::new(number).expect("not negative"));
    producer.send_offsets(&GroupMetadata::of_group(GROUP), &[(partitions[0].clone(), offset)]).await
}

async fn follow(world: Arc<World>, partitions: Vec<TopicPartition>) -> Keys {
    let client = connect_reader(&world).await;
    let mut consumer = retry("assign", || consumer_from_start(&client, &partitions)).await;
    let mut consumed = Keys::new();
    let mut ends = None;
    while !has_caught_up(&world, &consumer, &partitions, &mut ends).await {
        match consumer.poll(POLL_TIMEOUT).await {
            Ok(Some(Event::Records(fetched))) => {
                for (offset, key) in keys_of(&fetched) {
                    consumed.insert((fetched.tp().partition, offset), key);
                }
            }
            Ok(Some(Event::Failed { error, .. })) | Err(error) => {
                world.violate_data(Invariant::CommittedReads, format!("a poll failed: {error}"));
                break;
            }
            Ok(_) => (),
        }
    }
    consumed
}

fn check(world: &World, outcomes: &BTreeMap<i64, Outcome>, stored: &Keys, consumed: &Keys) {
    for (number, outcome) in outcomes {
        let key = number.to_string();
        let places: Vec<_> = stored.iter().filter(|(_, found)| **found == key).collect();
        let partitions: BTreeSet<_> = places.iter().map(|((partition, _), _)| partition).collect();
        let is_whole = places.len() == partitions.len() && places.len() as i32 == PARTITIONS_COUNT;
        let is_atomic = match outcome {
            Outcome::Committed => is_whole,
            Outcome::Aborted => places.is_empty(),
            Outcome::Unknown => is_whole || places.is_empty(),
        };
        if !is_atomic {
            let details = format!("transaction {number} is {outcome:?}, and visible at {places:?}");
            world.violate(Invariant::Atomicity, details);
        }
    }

    // The consumer got a prefix of each partition.
    for (place @ (partition, _), key) in stored {
        let was_passed = consumed.range(place..).next().is_some_and(|(at, _)| at.0 == *partition);
        if was_passed && consumed.get(place) != Some(key) {
            world.violate(Invariant::Atomicity, format!("the consumer missed {key} at {place:?}"));
        }
    }
    for (place, key) in consumed.iter().filter(|(place, _)| !stored.contains_key(place)) {
        world.violate(Invariant::Atomicity, format!("the consumer got {key} at {place:?}"));
    }
}

async fn check_offset(world: &World, tp: &TopicPartition, last: &str) {
    let mut config = world.plan.client_config();
    config.consumer.group_id = Some(GROUP.to_owned());
    let client = connect(config).await;
    let consumer = Consumer::new(&client);
    let offsets = retry("fetch the offset", || consumer.committed(std::slice::from_ref(tp))).await;
    let found = offsets.get(tp).map(|committed| committed.offset.to_string());
    if found.as_deref() != Some(last) {
        let details = format!("the group's offset is {found:?} after transaction {last}");
        world.violate(Invariant::Atomicity, details);
    }
}
