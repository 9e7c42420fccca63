//! Reads a few records of a topic, and recognises the partitioner that has placed their keys.

use std::collections::{BTreeSet, HashMap};

use super::topic::unless_refused;
use crate::client::{Client, ClientError, ConsumerRecord, Isolation, Partitioner};
use crate::tools::offsets::Watermarks;
use crate::tools::read::blocking::read_records;
use crate::tools::read::snapshot::offsets_count;
use crate::tools::read::source::Ranges;
use crate::tools::reporter::Silent;
use crate::tools::{Endpoint, ToolError};
use crate::types::{PartitionIndex, RecordCount, TopicName, TopicPartition, WallMs};

/// The defaults of the Java client, of librdkafka and of sarama.
pub(super) const KEY_PARTITIONERS: [Partitioner; 3] =
    [Partitioner::Murmur2, Partitioner::ConsistentRandom, Partitioner::Fnv1a];
/// The first read takes this many offsets from both ends of this many partitions. The keys from
/// before a topic has grown are at the start.
const QUICK_OFFSETS: i64 = 32;
const QUICK_PARTITIONS: usize = 4;
/// A topic with at most this many offsets gets only the second read.
const SMALL_TOPIC_OFFSETS: u64 = 2048;
/// Even with two partitions, a wrong partitioner fits this many keys only once in 16 million times.
const CERTAIN_KEYS: usize = 24;
/// The second read takes this many offsets from the starts of all partitions together, and as many
/// from their ends. Compaction leaves distinct keys at the start.
const THOROUGH_OFFSETS: i64 = 16_384;
/// A partitioner is recognised even if one key in this many is elsewhere.
const STRAY_KEY_RATIO: usize = 8;

/// A partitioner is recognised only if chance would fit the keys less than once in 2^19 times. That
/// takes 19 keys in two partitions, and 8 in six.
const EVIDENCE_BITS_MIN: f64 = 19.0;

/// Some keys that have a value in a topic.
#[derive(Default)]
pub(super) struct KeySample {
    keys: HashMap<Vec<u8>, StoredKey>,
    /// The partitioners that fit the keys best. Empty if none fits, or if the keys are too few.
    pub partitioners: Vec<Partitioner>,
    /// Whether the topic may have other keys.
    pub is_partial: bool,
    /// Whether every partitioner misses some of the values.
    pub has_strays: bool,
}

struct StoredKey {
    /// The timestamp and the partition of the newest value.
    newest: (Option<WallMs>, PartitionIndex),
    /// The partitions in which the key's last record is a value.
    live: BTreeSet<PartitionIndex>,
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

        let stored = endpoint.wait(stored_ranges(endpoint.client, name, Isolation::ReadCommitted));
        let stored = unless_refused(stored)?.unwrap_or_default();
        if offsets_count(&stored) > SMALL_TOPIC_OFFSETS {
            let first = stored.clone().into_iter().take(QUICK_PARTITIONS).collect();
            sample.add_ends(endpoint, first, QUICK_OFFSETS, count)?;
            sample.is_partial = true;
            if sample.keys.len() >= CERTAIN_KEYS && !sample.has_strays {
                return Ok(sample);
            }
        }
        let len = (THOROUGH_OFFSETS / stored.len().max(1) as i64).max(QUICK_OFFSETS);
        sample.add_ends(endpoint, stored, len, count)?;
        Ok(sample)
    }

    /// Reads `len` offsets from the start and from the end of each range.
    fn add_ends(
        &mut self,
        endpoint: Endpoint<'_>,
        mut heads: Ranges,
        len: i64,
        count: usize,
    ) -> Result<(), ClientError> {
        let tails = tails(&heads, len);
        self.is_partial = false;
        for (head, tail) in heads.values_mut().zip(tails.values()) {
            head.end = tail.start.min(head.start + RecordCount::new(len));
            self.is_partial |= head.end < tail.start;
        }
        self.add(endpoint, heads, count)?;
        self.add(endpoint, tails, count)
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns whether a key may be elsewhere than where a recognised partitioner puts it.
    pub fn needs_lookup(&self) -> bool {
        self.has_strays || self.partitioners.is_empty() && !self.is_empty()
    }

    pub fn partition_of(&self, key: &[u8]) -> Option<PartitionIndex> {
        self.keys.get(key).map(|stored| stored.newest.1)
    }

    /// Returns two partitions that both have a value of the key, if there are some.
    pub fn split(&self, key: &[u8]) -> Option<(PartitionIndex, PartitionIndex)> {
        let mut live = self.keys.get(key)?.live.iter().copied();
        live.next().zip(live.next())
    }

    fn add(
        &mut self,
        endpoint: Endpoint<'_>,
        ranges: Ranges,
        count: usize,
    ) -> Result<(), ClientError> {
        visit_records(endpoint, ranges, &mut |tp, record| {
            let Some(key) = record.key else { return };
            // A tombstone is no evidence of a partitioner, because a wrong one may have placed it.
            if record.value.is_none() {
                if let Some(stored) = self.keys.get_mut(key) {
                    stored.live.remove(&tp.partition);
                }
                return;
            }
            let newest = (record.timestamp, tp.partition);
            let new = StoredKey { newest, live: BTreeSet::new() };
            let stored = self.keys.entry(key.to_vec()).or_insert(new);
            stored.newest = newest.max(stored.newest);
            stored.live.insert(tp.partition);
        })?;

        let strays = KEY_PARTITIONERS.map(|partitioner| {
            let is_stray = |key: &[u8], stored| {
                partitioner.partition_of_key(key, count).is_some_and(|of_key| of_key != stored)
            };
            self.keys.iter().filter(|(key, stored)| is_stray(key, stored.newest.1)).count()
        });
        let allowed = strays.into_iter().fold(self.keys.len() / STRAY_KEY_RATIO, usize::min);
        self.has_strays = !strays.contains(&0) || self.keys.values().any(|it| it.live.len() > 1);
        self.partitioners.clear();
        for (partitioner, strays) in KEY_PARTITIONERS.into_iter().zip(strays) {
            // A stray key cancels one that fits.
            let bits = self.keys.len().saturating_sub(2 * strays) as f64 * (count as f64).log2();
            if strays <= allowed && bits >= EVIDENCE_BITS_MIN {
                self.partitioners.push(partitioner);
            }
        }
        Ok(())
    }
}

/// Returns the offsets of the partitions that have some, and a leader.
pub(super) async fn stored_ranges(
    client: &Client,
    name: &TopicName,
    isolation: Isolation,
) -> Result<Ranges, ClientError> {
    let info = client.topic(name, false).await?;
    let with_leader = info.partitions.iter().filter(|partition| !partition.is_leaderless());
    let tps: Vec<TopicPartition> = with_leader.map(|partition| info.tp(partition)).collect();
    let watermarks = Watermarks::fetch(&client.admin(), &tps, isolation).await?;
    let ranges =
        tps.into_iter().filter_map(|tp| watermarks.of(&tp).map(|(start, end)| (tp, start..end)));
    Ok(ranges.filter(|(_, range)| !range.is_empty()).collect())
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

/// Visits the committed records. Stops without an error if it may not read them.
fn visit_records(
    endpoint: Endpoint<'_>,
    ranges: Ranges,
    visit: &mut dyn FnMut(&TopicPartition, &ConsumerRecord<'_>),
) -> Result<(), ClientError> {
    if ranges.is_empty() {
        return Ok(());
    }
    let isolation = Isolation::ReadCommitted;
    let read = read_records(endpoint, ranges, isolation, &Silent, &mut |fetched, record| {
        visit(fetched.tp(), record);
        Ok(())
    });
    match read.as_ref().err().and_then(ToolError::client_error) {
        Some(error) => unless_refused::<()>(Err(error.duplicate())).map(drop),
        None => Ok(()),
    }
}
