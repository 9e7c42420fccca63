//! A share group whose members come and go, and accept or release what they get.
//!
//! The client confirms acknowledgements only when a member closes without an error. A leader that
//! has been replaced may deliver such a record again, so that is checked only after all nodes
//! were down at once, and after the recovery.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use tokio::time::{Instant, sleep};

use crate::client::{
    AcknowledgeType, AlterConfig, AlterOp, Client, ClientError, Consumer, ShareConsumer,
    ShareEvent, ShareRecords,
};
use crate::sim::report::Invariant;
use crate::sim::servers::plan::{chance, millis, number};
use crate::sim::servers::world::{Phase, RETRY_BACKOFF, World, lock, retry};
use crate::types::{Offset, PartitionIndex};

use super::{EVENTS, POLL_TIMEOUT, on_own_machine, partitions_of, topic_name};

const GROUP: &str = "workers";
const RECORDS_PER_POLL_MAX: usize = 50;

type Place = (PartitionIndex, Offset);

#[derive(Default)]
struct History {
    delivered: BTreeSet<Place>,
    /// The confirmed acceptances, each with the number of blackouts before it.
    confirmed: BTreeMap<Place, u32>,
    is_done: bool,
}

pub async fn run(world: Arc<World>) {
    let client = world.connect().await;
    let admin = client.admin();
    let name = "share.auto.offset.reset".to_owned();
    let changes = [AlterConfig { name, op: AlterOp::Set("earliest".to_owned()) }];
    retry("configure the group", || admin.alter_group_configs(GROUP, &changes, false)).await;

    let history = Arc::new(Mutex::new(History::default()));
    let mut members = Vec::new();
    for _ in 0..number(1..=2) {
        members.push(on_own_machine(&world, member(Arc::clone(&world), Arc::clone(&history))));
    }

    world.reached(Phase::End).await;
    wait_for_all_deliveries(&world, &history).await;
    lock(&history).is_done = true;
    for member in members {
        member.await;
    }
    check_no_redelivery(&world, &history).await;
}

/// A new member of a recovered cluster gets no record whose acceptance was confirmed.
async fn check_no_redelivery(world: &World, history: &Mutex<History>) {
    if world.may_have_lost_data() {
        return;
    }
    let client = world.connect().await;
    let topics = [topic_name(EVENTS)];
    let mut consumer = retry("join", || ShareConsumer::join(&client, GROUP, &topics)).await;
    while !consumer.is_idle() {
        let polled = consumer.poll(RECORDS_PER_POLL_MAX, POLL_TIMEOUT).await;
        let Some(ShareEvent::Records(records)) = polled.expect("the cluster has recovered") else {
            continue;
        };
        for place in places_of(&records) {
            if lock(history).confirmed.contains_key(&place) {
                let details = format!("{place:?} was delivered after its acceptance");
                world.violate(Invariant::ShareAcceptance, details);
            }
        }
        consumer.acknowledge(records.deliveries(), AcknowledgeType::Accept);
    }
}

async fn member(world: Arc<World>, history: Arc<Mutex<History>>) {
    while !lock(&history).is_done {
        let client = world.connect().await;
        match work(&world, &client, &history).await {
            Ok(accepted) => {
                let confirmed = accepted.into_iter().map(|place| (place, world.blackouts_count()));
                lock(&history).confirmed.extend(confirmed);
            }
            Err(error) => tracing::info!("the share consumer has failed: {error}"),
        }
        sleep(RETRY_BACKOFF).await;
    }
}

/// Is a member for a random time. Returns the records whose acceptance was confirmed.
async fn work(
    world: &World,
    client: &Client,
    history: &Mutex<History>,
) -> Result<Vec<Place>, ClientError> {
    let blackouts_before = world.blackouts_count();
    let mut consumer = ShareConsumer::join(client, GROUP, &[topic_name(EVENTS)]).await?;
    let leaves_at = Instant::now() + millis(1_000..=5_000);
    let mut accepted = Vec::new();
    let mut unconfirmed = BTreeSet::new();
    while Instant::now() < leaves_at && !lock(history).is_done {
        match consumer.poll(RECORDS_PER_POLL_MAX, POLL_TIMEOUT).await? {
            Some(ShareEvent::Records(records)) => {
                let places = places_of(&records);
                check_not_revived(world, &places, blackouts_before, &lock(history));
                lock(history).delivered.extend(&places);
                if chance(10) {
                    consumer.acknowledge(records.deliveries(), AcknowledgeType::Release);
                } else {
                    consumer.acknowledge(records.deliveries(), AcknowledgeType::Accept);
                    accepted.extend(places);
                }
            }
            Some(ShareEvent::Unconfirmed { tp, .. }) => {
                unconfirmed.insert(tp.partition);
            }
            None => (),
        }
    }

    consumer.close().await?;
    accepted.retain(|(partition, _)| !unconfirmed.contains(partition));
    Ok(accepted)
}

/// A member that joined after a blackout gets no record whose acceptance was confirmed before it.
fn check_not_revived(world: &World, places: &[Place], blackouts_before: u32, history: &History) {
    for place in places {
        if history.confirmed.get(place).is_some_and(|count| *count < blackouts_before) {
            let details = format!("{place:?} was accepted, and delivered again after a blackout");
            world.violate_data(Invariant::ShareAcceptance, details);
        }
    }
}

fn places_of(records: &ShareRecords) -> Vec<Place> {
    let partition = records.fetched().tp().partition;
    records.deliveries().iter().map(|delivery| (partition, delivery.offset())).collect()
}

/// Waits until each record that exists now has been delivered.
async fn wait_for_all_deliveries(world: &World, history: &Mutex<History>) {
    let client = world.connect().await;
    let partitions = partitions_of(EVENTS, world.plan.partitions_count);
    let consumer = Consumer::new(&client);
    let ends = retry("get the end offsets", || consumer.end_offsets(&partitions)).await;
    let mut missing = BTreeSet::new();
    for (tp, end) in ends {
        missing.extend((0..end.get()).filter_map(Offset::new).map(|offset| (tp.partition, offset)));
    }

    let deadline = Instant::now() + 10 * world.plan.timeouts.group_session;
    while !missing.is_empty() && !world.may_have_lost_data() {
        if Instant::now() >= deadline {
            let details = format!("{:?} was never delivered", missing.first());
            world.violate(Invariant::ShareDelivery, details);
        }
        sleep(RETRY_BACKOFF).await;
        missing = &missing - &lock(history).delivered;
    }
}
