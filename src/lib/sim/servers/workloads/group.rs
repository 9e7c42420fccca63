//! A consumer group whose members come and go, and commit after each fetch.
//!
//! The order of the commits is read from `__consumer_offsets`, because an OffsetFetch can reach a
//! coordinator that has been replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use tokio::time::{Instant, sleep};

use crate::client::{
    Assignor, Client, ClientError, CommittedOffset, Consumer, Event, Fetched, OffsetReset,
};
use crate::sim::report::Invariant;
use crate::sim::servers::plan::{chance, choose, millis, number};
use crate::sim::servers::world::{Phase, RETRY_BACKOFF, World, connect, lock, retry};
use crate::types::{Offset, PartitionIndex};

use super::{
    EVENTS, POLL_TIMEOUT, keys_of, on_own_machine, partitions_of, read_commits, topic_name,
};

const GROUP: &str = "readers";

#[derive(Default)]
struct History {
    processed: BTreeSet<(PartitionIndex, Offset)>,
    /// The highest offset of each partition whose commit was confirmed.
    confirmed: BTreeMap<PartitionIndex, Offset>,
    /// The commits that were under way during a fault of the network or of a node. An abandoned
    /// attempt may arrive after later commits, and the protocol has no way to reject it.
    in_doubt: BTreeSet<(PartitionIndex, Offset)>,
    is_done: bool,
}

pub async fn run(world: Arc<World>) {
    let history = Arc::new(Mutex::new(History::default()));
    let assignor = choose(&[Assignor::Range, Assignor::CooperativeSticky]);
    let mut members = Vec::new();
    for _ in 0..number(1..=3) {
        let member = member(Arc::clone(&world), assignor, Arc::clone(&history));
        members.push(on_own_machine(&world, member));
    }

    world.reached(Phase::End).await;
    let client = world.connect().await;
    wait_until_caught_up(&world, &client, &history).await;
    lock(&history).is_done = true;
    for member in members {
        member.await;
    }

    if !world.may_have_lost_data() {
        let commits = retry("read the commits", || read_commits(&client)).await;
        let own = commits.into_iter().filter(|commit| commit.group == GROUP);
        let commits: Vec<_> = own.map(|commit| (commit.partition, commit.offset)).collect();
        check(&world, &lock(&history), &commits);
    }
}

async fn member(world: Arc<World>, assignor: Assignor, history: Arc<Mutex<History>>) {
    let mut config = world.plan.client_config();
    config.consumer.group_id = Some(GROUP.to_owned());
    config.consumer.assignors = vec![assignor];
    config.consumer.offset_reset = OffsetReset::Earliest;
    while !lock(&history).is_done {
        let client = connect(config.clone()).await;
        let mut consumer = Consumer::new(&client);
        if let Err(error) = consume(&world, &mut consumer, &history).await {
            tracing::info!("the member has failed: {error}");
        }
        // The other members leave only when their sessions expire.
        if chance(70) {
            let _ = consumer.close().await;
        }
        sleep(RETRY_BACKOFF).await;
    }
}

/// Consumes for a random time, or to the end once the cluster has recovered.
async fn consume(
    world: &World,
    consumer: &mut Consumer,
    history: &Mutex<History>,
) -> Result<(), ClientError> {
    let leaves_at = Instant::now() + millis(500..=20_000);
    let stays = || Instant::now() < leaves_at || world.has_reached(Phase::End);
    let committed_before = lock(history).confirmed.clone();
    consumer.subscribe(&[topic_name(EVENTS)]).await?;
    while stays() && !lock(history).is_done {
        match consumer.poll(POLL_TIMEOUT).await? {
            Some(Event::Records(fetched)) => {
                check_position(world, &fetched, &committed_before, history);
                process(world, consumer, &fetched, history).await;
            }
            Some(Event::Failed { error, .. }) => return Err(error),
            Some(_) | None => (),
        }
    }
    Ok(())
}

/// A member never reads what the group had committed before it joined.
fn check_position(
    world: &World,
    fetched: &Fetched,
    committed_before: &BTreeMap<PartitionIndex, Offset>,
    history: &Mutex<History>,
) {
    let partition = fetched.tp().partition;
    let from = fetched.from_offset();
    let Some(committed) = committed_before.get(&partition) else { return };
    let may_be_rewound =
        lock(history).in_doubt.iter().any(|late| late.0 == partition && late.1 <= from);
    if from < *committed && !may_be_rewound {
        let details =
            format!("a member reads {} from {from}, after a commit of {committed}", fetched.tp());
        world.violate_data(Invariant::GroupOwnership, details);
    }
}

async fn process(world: &World, consumer: &Consumer, fetched: &Fetched, history: &Mutex<History>) {
    let partition = fetched.tp().partition;
    let offset = fetched.next_offset();
    for (offset, _) in keys_of(fetched) {
        lock(history).processed.insert((partition, offset));
    }

    tracing::debug!(
        "committing {offset} for {}, after a fetch from {}",
        fetched.tp(),
        fetched.from_offset()
    );
    let started = Instant::now();
    let result = consumer.commit(&[(fetched.tp().clone(), CommittedOffset::at(offset))]).await;
    let mut history = lock(history);
    if world.may_have_sent_twice(started) {
        history.in_doubt.insert((partition, offset));
    }
    match result {
        Ok(()) => {
            let confirmed = history.confirmed.entry(partition).or_insert(offset);
            *confirmed = offset.max(*confirmed);
        }
        Err(error) => tracing::info!("cannot commit {offset} for {}: {error}", fetched.tp()),
    }
}

/// Waits until the group has processed the records that exist now, and has had a commit confirmed.
async fn wait_until_caught_up(world: &World, client: &Client, history: &Mutex<History>) {
    let partitions = partitions_of(EVENTS, world.plan.partitions_count);
    let consumer = Consumer::new(client);
    let ends = retry("get the end offsets", || consumer.end_offsets(&partitions)).await;
    let is_behind = || {
        let history = lock(history);
        history.confirmed.is_empty()
            || ends.iter().any(|(tp, end)| {
                let last = Offset::new(end.get() - 1);
                last.is_some_and(|last| !history.processed.contains(&(tp.partition, last)))
            })
    };
    // After a loss, the committed offsets can be past the records that are written next.
    while is_behind() && !world.may_have_lost_data() {
        sleep(RETRY_BACKOFF).await;
    }
}

fn check(world: &World, history: &History, commits: &[(PartitionIndex, Offset)]) {
    // The highest offset so far, and whether a late commit has taken the group back before it.
    let mut highest: BTreeMap<PartitionIndex, (Offset, bool)> = BTreeMap::new();
    for commit @ (partition, offset) in commits {
        let (high, is_rewound) = highest.entry(*partition).or_insert((*offset, false));
        if offset >= high {
            *high = *offset;
            *is_rewound = false;
        } else if history.in_doubt.contains(commit) {
            *is_rewound = true;
        } else if !*is_rewound {
            let details =
                format!("the offset of partition {partition} went from {high} to {offset}");
            world.violate(Invariant::GroupOwnership, details);
        }
    }

    for (partition, confirmed) in &history.confirmed {
        let stored = highest.get(partition).map(|(offset, _)| *offset);
        if stored < Some(*confirmed) {
            let details =
                format!("partition {partition} has {stored:?}, after a commit of {confirmed}");
            world.violate(Invariant::GroupOwnership, details);
        }
        let mut offsets = (0..confirmed.get()).filter_map(Offset::new);
        if let Some(skipped) = offsets.find(|at| !history.processed.contains(&(*partition, *at))) {
            let details = format!("the group skipped offset {skipped} of partition {partition}");
            world.violate(Invariant::GroupOwnership, details);
        }
    }
}
