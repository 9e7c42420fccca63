//! A client that writes to a partition, and from time to time deletes its older records.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::sleep;

use crate::client::{Admin, ClientError, Isolation, NewRecord, OffsetSpec, Producer};
use crate::sim::report::Invariant;
use crate::sim::servers::plan::{chance, millis, number};
use crate::sim::servers::world::{Phase, World, retry};
use crate::types::{Offset, TopicPartition};

use super::{on_own_machine, partitions_of, read_all};

pub const TOPIC: &str = "trimmed";

#[derive(Default)]
struct History {
    /// The keys of the acknowledged records.
    acknowledged: BTreeMap<Offset, String>,
    /// The highest log start offset that was requested.
    requested: Offset,
    /// The highest one that was confirmed.
    confirmed: Offset,
}

/// Short segments let a trim delete files.
pub fn configs() -> BTreeMap<String, String> {
    BTreeMap::from([("segment.ms".to_owned(), "3000".to_owned())])
}

pub async fn run(world: Arc<World>) {
    let partitions = partitions_of(TOPIC, 1);
    let tp = &partitions[0];
    let history = on_own_machine(&world, write_and_trim(Arc::clone(&world), tp.clone())).await;
    if world.may_have_lost_data() {
        return;
    }

    let admin = world.connect().await.admin();
    retry("get the log start offset", || check_start(&world, &admin, tp, &history)).await;
    let stored = read_all(&world, &partitions).await;
    for (offset, key) in history.acknowledged.range(history.requested..) {
        let found = stored.get(&(tp.partition, *offset));
        if found != Some(key) {
            let details = format!("{tp} has {found:?} at {offset}, and not {key}");
            world.violate(Invariant::Durability, details);
        }
    }
}

async fn write_and_trim(world: Arc<World>, tp: TopicPartition) -> History {
    let client = world.connect().await;
    let admin = client.admin();
    let mut history = History::default();
    let mut writes_count = 0;
    while !world.has_reached(Phase::End) {
        let producer = Producer::new(&client, |_| ());
        let mut writer = retry("open the topic", || producer.topic(&tp.topic)).await;
        while !world.has_reached(Phase::End) {
            sleep(millis(0..=400)).await;
            writes_count += 1;
            let key = writes_count.to_string();
            let record = NewRecord { key: Some(key.as_bytes()), ..NewRecord::default() };
            let Ok((_, delivered)) = writer.send(&record).await else { break };
            let Some(offset) = delivered.base_offset else { continue };
            history.acknowledged.insert(offset, key);

            // The next trim would hide the loss of the last one, so check that first.
            if chance(40) && check_start(&world, &admin, &tp, &history).await.is_ok() {
                let start = offset.next().get() - number(0..=3).cast_signed();
                trim(&admin, &tp, Offset::new(start).unwrap_or_default(), &mut history).await;
            }
        }
    }
    history
}

async fn trim(admin: &Admin, tp: &TopicPartition, start: Offset, history: &mut History) {
    history.requested = history.requested.max(start);
    let results = admin.delete_records(&[(tp.clone(), Some(start))]).await;
    if results.is_ok_and(|results| results.into_iter().all(|(_, result)| result.is_ok())) {
        tracing::info!("{tp} is trimmed to {start}");
        history.confirmed = history.confirmed.max(start);
    }
}

async fn check_start(
    world: &World,
    admin: &Admin,
    tp: &TopicPartition,
    history: &History,
) -> Result<(), ClientError> {
    let request = [(tp.clone(), OffsetSpec::Earliest)];
    for (_, listed) in admin.list_offsets(&request, Isolation::ReadUncommitted).await? {
        let start = listed?.offset.unwrap_or_default();
        if start < history.confirmed {
            let details = format!("{tp} starts at {start}, after a trim to {}", history.confirmed);
            world.violate_data(Invariant::Trim, details);
        }
    }
    Ok(())
}
