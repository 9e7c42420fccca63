//! A producer that overwrites and deletes a few keys of a compacted topic. In the end, the files of
//! every replica must give the state that it expects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::sleep;

use crate::client::{NewRecord, Producer};
use crate::host::simulated::probes::Branch;
use crate::protocol::records::BatchView;
use crate::sim::report::Invariant;
use crate::sim::servers::convergence::{Batches, replicas_of};
use crate::sim::servers::plan::{chance, choose, millis, number};
use crate::sim::servers::world::{Phase, World, retry};

use super::{on_own_machine, text_of, topic_name};

pub const TOPIC: &str = "state";

/// What a key may have. `None` is a deleted key.
#[derive(Default)]
struct Expected {
    /// The value of the last acknowledged write.
    acknowledged: Option<String>,
    /// The values of failed writes, which may have been stored at any later time.
    in_doubt: BTreeSet<Option<String>>,
}

pub fn configs() -> BTreeMap<String, String> {
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "1000"),
        ("min.compaction.lag.ms", "0"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("delete.retention.ms", choose(&["0", "2000"])),
    ];
    configs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

pub async fn run(world: Arc<World>) {
    let expected = on_own_machine(&world, produce(Arc::clone(&world))).await;
    for (machine, batches) in replicas_of(&world, TOPIC, 0) {
        if batches.first_key_value().is_some_and(|(offset, _)| *offset > 0) {
            Branch::LogCompacted.reach();
        }
        let mut state = state_of(&batches);
        for (key, expected) in &expected {
            let value = state.remove(key).flatten();
            if value != expected.acknowledged && !expected.in_doubt.contains(&value) {
                let details = format!(
                    "node {} has {value:?} for key {key}, and not {:?}",
                    machine.0, expected.acknowledged
                );
                world.violate_data(Invariant::Compaction, details);
            }
        }
    }
}

async fn produce(world: Arc<World>) -> BTreeMap<String, Expected> {
    let client = world.connect().await;
    let topic = topic_name(TOPIC);
    let mut expected: BTreeMap<String, Expected> = BTreeMap::new();
    let mut writes_count = 0;
    while !world.has_reached(Phase::End) {
        let producer = Producer::new(&client, |_| ());
        let mut writer = retry("open the topic", || producer.topic(&topic)).await;
        while !world.has_reached(Phase::End) {
            writes_count += 1;
            // The keys change over time, so that a deleted one stays deleted.
            let key = (writes_count / 8 + number(0..=3)).to_string();
            let value = if chance(35) { None } else { Some(writes_count.to_string()) };
            let record = NewRecord {
                key: Some(key.as_bytes()),
                value: value.as_deref().map(str::as_bytes),
                ..NewRecord::default()
            };
            let sent = writer.send(&record).await;

            let expected = expected.entry(key).or_default();
            if sent.is_err() {
                expected.in_doubt.insert(value);
                break;
            }
            expected.acknowledged = value;
            sleep(millis(0..=300)).await;
        }
        sleep(millis(0..=300)).await;
    }
    expected
}

/// Returns the last value of each key.
fn state_of(batches: &Batches) -> BTreeMap<String, Option<String>> {
    let mut state = BTreeMap::new();
    for bytes in batches.values() {
        let batch = BatchView::first(bytes).expect("was parsed before");
        let batch = batch.decompress(usize::MAX).expect("is not compressed");
        for record in batch.records() {
            let record = record.expect("a valid record");
            state.insert(text_of(record.key), record.value.map(|value| text_of(Some(value))));
        }
    }
    state
}
