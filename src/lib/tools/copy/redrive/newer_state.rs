//! Finds the dead letters that would replace a newer value or a tombstone in a compacted target.
//!
//! A record of the target is newer if it follows the original in its partition. Without the
//! original's offset there, the order is unknown and every record with the key counts as newer: a
//! dead letter's timestamp may be that of the failure. An equal value replaces nothing. Another
//! dead letter of the same run is newer if its original is, unless it is certain to be sent later.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};

use super::headers::ErrorHeaders;
use super::read_records;
use crate::client::Isolation;
use crate::client::NewRecord;
use crate::records::binary_headers::number;
use crate::tools::read::source::Ranges;
use crate::tools::{Endpoint, Reporter, ToolError};
use crate::types::{Offset, TopicPartition};

/// The dead letters for compacted targets, and what those targets hold for their keys.
#[derive(Clone, Debug, Default)]
pub struct NewerState {
    partitions: BTreeMap<TopicPartition, Partition>,
    hasher: RandomState,
}

/// Identifies a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LetterId {
    pub partition: usize,
    pub offset: Offset,
    /// The index of the count that includes it.
    pub count: usize,
}

#[derive(Clone, Debug, Default)]
struct Partition {
    keys: BTreeMap<Vec<u8>, Key>,
    log_start: Offset,
    /// The committed records before this offset have been read. `None` before the first scan.
    position: Option<Offset>,
}

#[derive(Clone, Debug, Default)]
struct Key {
    letters: Vec<Letter>,
    /// The last committed record.
    committed: Option<Version>,
    /// The last record at or after the last stable offset. It may belong to an open transaction.
    unstable: Option<Version>,
}

#[derive(Clone, Copy, Debug)]
struct Letter {
    id: LetterId,
    /// `None` is a tombstone.
    value_hash: Option<u64>,
    /// The original's offset in this partition.
    original: Option<Offset>,
    source: Option<OriginalPosition>,
}

/// Where a dead letter's original is, in any topic.
#[derive(Clone, Copy, Debug)]
struct OriginalPosition {
    /// The hash of the topic and the partition.
    partition_hash: u64,
    offset: Offset,
}

#[derive(Clone, Copy, Debug)]
struct Version {
    offset: Offset,
    value_hash: Option<u64>,
}

impl NewerState {
    /// Registers a dead letter whose key may have state in `tp`. `original` is the offset of its
    /// original there.
    pub fn add(
        &mut self,
        id: LetterId,
        tp: TopicPartition,
        original: Option<Offset>,
        errors: &ErrorHeaders<'_>,
        record: &NewRecord<'_>,
    ) {
        let value_hash = record.value.map(|value| self.hasher.hash_one(value));
        let partition_hash = self.hasher.hash_one((errors.topic, errors.partition));
        let source = errors
            .offset
            .and_then(number)
            .and_then(Offset::new)
            .map(|offset| OriginalPosition { partition_hash, offset });
        let key = self
            .partitions
            .entry(tp)
            .or_default()
            .keys
            .entry(record.key.unwrap_or_default().to_vec())
            .or_default();
        key.letters.push(Letter { id, value_hash, original, source });
    }

    /// Returns the partitions that [`NewerState::scan`] reads.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    /// Reads the targets up to their ends, and returns the dead letters that would replace newer
    /// state, sorted. A later call reads only what has been added since.
    pub fn scan(
        &mut self,
        endpoint: Endpoint<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Vec<LetterId>, ToolError> {
        if self.partitions.is_empty() {
            return Ok(Vec::new());
        }
        let tps: Vec<TopicPartition> = self.partitions.keys().cloned().collect();
        let stable = endpoint.watermarks_at(&tps, Isolation::ReadCommitted)?.require_all()?;
        let written = endpoint.watermarks(&tps)?.require_all()?;
        let mut committed = Ranges::new();
        let mut unstable = Ranges::new();
        for (tp, partition) in &mut self.partitions {
            let (log_start, stable_end) = stable.of(tp).unwrap_or_default();
            let (_, end) = written.of(tp).unwrap_or_default();
            let start = match partition.position {
                Some(position) => position,
                None => partition.first_relevant(end),
            };
            partition.log_start = log_start;
            partition.position = Some(stable_end);
            for key in partition.keys.values_mut() {
                key.unstable = None;
            }
            committed.insert(tp.clone(), start.max(log_start)..stable_end);
            unstable.insert(tp.clone(), stable_end..end);
        }
        self.read(endpoint, committed, Isolation::ReadCommitted, reporter)?;
        self.read(endpoint, unstable, Isolation::ReadUncommitted, reporter)?;

        let mut outdated = Vec::new();
        for partition in self.partitions.values() {
            for key in partition.keys.values() {
                outdated.extend(
                    key.letters
                        .iter()
                        .filter(|letter| key.is_newer_than(letter, partition.log_start))
                        .map(|letter| letter.id),
                );
                outdated.extend(key.overtaken_letters());
            }
        }

        outdated.sort_unstable();
        outdated.dedup();
        Ok(outdated)
    }

    fn read(
        &mut self,
        endpoint: Endpoint<'_>,
        ranges: Ranges,
        isolation: Isolation,
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        read_records(endpoint, ranges, isolation, reporter, &mut |fetched, record| {
            let partition = self.partitions.get_mut(fetched.tp());
            let Some(key) = partition.and_then(|partition| partition.keys.get_mut(record.key?))
            else {
                return Ok(());
            };
            let version = Some(Version {
                offset: record.offset,
                value_hash: record.value.map(|value| self.hasher.hash_one(value)),
            });
            match isolation {
                Isolation::ReadCommitted => key.committed = version,
                Isolation::ReadUncommitted => key.unstable = version,
            }
            Ok(())
        })
    }
}

impl Partition {
    /// Returns the offset of the earliest original. Forgets offsets past `end`, which belong to an
    /// earlier topic with this name.
    fn first_relevant(&mut self, end: Offset) -> Offset {
        let mut first = end;
        for letter in self.keys.values_mut().flat_map(|key| &mut key.letters) {
            letter.original = letter.original.filter(|original| *original < end);
            first = first.min(letter.original.unwrap_or(Offset::ZERO));
        }
        first
    }
}

impl Key {
    /// Returns the dead letters that could be sent after one with a newer original and another
    /// value.
    fn overtaken_letters(&self) -> Vec<LetterId> {
        let mut newest: BTreeMap<u64, (Offset, &Letter)> = BTreeMap::new();
        for letter in &self.letters {
            let Some(source) = letter.source else { continue };
            let entry = newest.entry(source.partition_hash).or_insert((source.offset, letter));
            if source.offset > entry.0 {
                *entry = (source.offset, letter);
            }
        }
        let is_overtaken = |letter: &&Letter| {
            let Some(source) = letter.source else { return false };
            let (offset, newer) = newest[&source.partition_hash];
            let is_sent_first =
                letter.id.partition == newer.id.partition && letter.id.offset < newer.id.offset;
            offset > source.offset && newer.value_hash != letter.value_hash && !is_sent_first
        };
        self.letters.iter().filter(is_overtaken).map(|letter| letter.id).collect()
    }

    fn is_newer_than(&self, letter: &Letter, log_start: Offset) -> bool {
        let mut versions = self.committed.iter().chain(&self.unstable);
        let Some(original) = letter.original else {
            return versions.any(|version| version.value_hash != letter.value_hash);
        };
        if versions.clone().all(|version| version.offset < original) {
            // Unless retention has deleted the original, compaction has removed it and then the
            // tombstone that replaced it.
            return original >= log_start && letter.value_hash.is_some();
        }
        versions.any(|version| version.offset > original && version.value_hash != letter.value_hash)
    }
}
