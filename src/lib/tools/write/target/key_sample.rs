//! Reads a few records of a topic, and recognises the partitioner that has placed their keys.

use std::collections::HashMap;

use super::topic::unless_refused;
use crate::client::{ClientError, ConsumerRecord, Isolation, Partitioner};
use crate::tools::read::blocking::read_records;
use crate::tools::read::source::Ranges;
use crate::tools::reporter::Silent;
use crate::tools::{Endpoint, ToolError};
use crate::types::{PartitionIndex, RecordCount, TopicName, TopicPartition, WallMs};

/// The defaults of the Java client, of librdkafka and of sarama.
pub(super) const KEY_PARTITIONERS: [Partitioner; 3] =
    [Partitioner::Murmur2, Partitioner::ConsistentRandom, Partitioner::Fnv1a];
/// The first read takes this many offsets from the ends of this many partitions.
const QUICK_OFFSETS: i64 = 32;
const QUICK_PARTITIONS: usize = 4;
/// Even with two partitions, a wrong partitioner fits this many keys only once in 16 million times.
const CERTAIN_KEYS: usize = 24;
/// The second read takes this many offsets from the starts of all partitions together, and as many
/// from their ends. Compaction leaves distinct keys at the start.
const THOROUGH_OFFSETS: i64 = 16_384;
/// A partitioner is recognised even if one key in this many is elsewhere.
const STRAY_KEY_RATIO: usize = 8;

/// Some keys that have a value in a topic.
#[derive(Default)]
pub(super) struct KeySample {
    /// The partition of each key's newest value, and its timestamp.
    keys: HashMap<Vec<u8>, (Option<WallMs>, PartitionIndex)>,
    /// The partitioners that fit the keys best. Empty if none fits, or if there are no keys.
    pub partitioners: Vec<Partitioner>,
    /// Whether the topic may have other keys.
    pub is_partial: bool,
}

impl KeySample {
    /// Returns an empty sample if the topic has one partition, or may not be read.
    pub fn read(endpoint: Endpoint<'_>, name: &TopicName) -> Result<KeySample, ClientError> {
        let mut sample = KeySample::default();
        let info = unless_refused(endpoint.wait(endpoint.client.topic(name, false)))?;
        let count = info.map_or(0, |info| info.partitions.len());
        if count < 2 {
            return Ok(sample);
        }

        let stored = stored_ranges(endpoint, name)?;
        let mut quick = tails(&stored, QUICK_OFFSETS);
        quick = quick.into_iter().take(QUICK_PARTITIONS).collect();
        sample.is_partial = quick != stored;
        sample.add(endpoint, quick, count)?;
        let is_certain = sample.keys.len() >= CERTAIN_KEYS && !sample.partitioners.is_empty();
        if is_certain || !sample.is_partial {
            return Ok(sample);
        }

        let len = (THOROUGH_OFFSETS / stored.len() as i64).max(QUICK_OFFSETS);
        let tails = tails(&stored, len);
        let mut heads = stored;
        sample.is_partial = false;
        for (head, tail) in heads.values_mut().zip(tails.values()) {
            head.end = tail.start.min(head.start + RecordCount::new(len));
            sample.is_partial |= head.end < tail.start;
        }
        sample.add(endpoint, heads, count)?;
        sample.add(endpoint, tails, count)?;
        Ok(sample)
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub fn partition_of(&self, key: &[u8]) -> Option<PartitionIndex> {
        self.keys.get(key).map(|(_, partition)| *partition)
    }

    fn add(
        &mut self,
        endpoint: Endpoint<'_>,
        ranges: Ranges,
        count: usize,
    ) -> Result<(), ClientError> {
        // A tombstone is no evidence, because a wrong partitioner may have placed it.
        visit_values(endpoint, ranges, &mut |tp, record| {
            let Some(key) = record.key else { return };
            let found = (record.timestamp, tp.partition);
            let newest = self.keys.entry(key.to_vec()).or_insert(found);
            *newest = found.max(*newest);
        })?;

        let strays = KEY_PARTITIONERS.map(|partitioner| {
            let is_stray = |key: &[u8], stored| {
                partitioner.partition_of_key(key, count).is_some_and(|of_key| of_key != stored)
            };
            self.keys.iter().filter(|(key, (_, stored))| is_stray(key, *stored)).count()
        });
        let allowed = strays.into_iter().fold(self.keys.len() / STRAY_KEY_RATIO, usize::min);
        self.partitioners.clear();
        for (partitioner, strays) in KEY_PARTITIONERS.into_iter().zip(strays) {
            if strays <= allowed && !self.keys.is_empty() {
                self.partitioners.push(partitioner);
            }
        }
        Ok(())
    }
}

/// Returns the committed offsets of the partitions that have some, and a leader.
pub(super) fn stored_ranges(
    endpoint: Endpoint<'_>,
    name: &TopicName,
) -> Result<Ranges, ClientError> {
    let mut ranges = Ranges::new();
    let info = endpoint.wait(endpoint.client.topic(name, false));
    let Some(info) = unless_refused(info)? else { return Ok(ranges) };
    let with_leader = info.partitions.iter().filter(|partition| !partition.is_leaderless());
    let tps: Vec<TopicPartition> = with_leader.map(|partition| info.tp(partition)).collect();
    let watermarks = unless_refused(endpoint.watermarks_at(&tps, Isolation::ReadCommitted))?;
    for tp in tps {
        if let Some((start, end)) = watermarks.as_ref().and_then(|known| known.of(&tp))
            && start < end
        {
            ranges.insert(tp, start..end);
        }
    }
    Ok(ranges)
}

/// Returns the last `len` offsets of each range.
pub(super) fn tails(ranges: &Ranges, len: i64) -> Ranges {
    let mut tails = ranges.clone();
    for range in tails.values_mut() {
        let skipped = ((range.end - range.start).get() - len).max(0);
        range.start = range.start + RecordCount::new(skipped);
    }
    tails
}

/// Visits the records that are not tombstones. Stops without an error if it may not read them.
pub(super) fn visit_values(
    endpoint: Endpoint<'_>,
    ranges: Ranges,
    visit: &mut dyn FnMut(&TopicPartition, &ConsumerRecord<'_>),
) -> Result<(), ClientError> {
    if ranges.is_empty() {
        return Ok(());
    }
    let isolation = Isolation::ReadCommitted;
    let read = read_records(endpoint, ranges, isolation, &Silent, &mut |fetched, record| {
        if record.value.is_some() {
            visit(fetched.tp(), record);
        }
        Ok(())
    });
    match read.as_ref().err().and_then(ToolError::client_error) {
        Some(error) => unless_refused::<()>(Err(error.duplicate())).map(drop),
        None => Ok(()),
    }
}
