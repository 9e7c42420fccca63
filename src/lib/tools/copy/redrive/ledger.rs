//! The ledger: a compacted topic that stores which offsets of one dead-letter topic have been sent.
//!
//! A record covers one block of offsets of one partition. Its key is
//! `TOPIC_ID:PARTITION:FIRST_OFFSET`, and its value lists all ranges of the block that have been
//! sent, as `START:END,…`. A value only grows, so compaction loses nothing.

use std::ops::Range;

use super::{cannot_redrive, read_records};
use crate::client::{Isolation, TopicInfo};
use crate::records::error::Context as _;
use crate::records::text::list_of;
use crate::tools::admin::state_topics::LEDGER_PREFIX;
use crate::tools::copy::progress::{create_compacted, topic_exists};
use crate::tools::read::range_reader::Ranges;
use crate::tools::{Endpoint, Reporter, ToolError};
use crate::types::{Offset, PartitionIndex, RecordCount, TopicName, TopicPartition};

/// Keeps a value below 400 KB even if every second offset was sent.
const BLOCK_OFFSETS: i64 = 16_384;
/// The part of the topic's name that fits into the ledger's name, together with a checksum.
const NAME_BYTES_MAX: usize = 220;

/// The offsets that have been sent from one topic.
pub struct Ledger {
    /// The ledger topic's only partition. The topic's name is also the transactional id.
    pub tp: TopicPartition,
    /// The dead-letter topic's id, or `-` if the brokers report none.
    topic_id: String,
    /// By partition index.
    pub sent: Vec<OffsetSet>,
}

impl Ledger {
    /// Returns an empty ledger for a dead-letter topic.
    pub fn of(source: &TopicInfo) -> Ledger {
        let name = match source.name.as_str().split_at_checked(NAME_BYTES_MAX) {
            Some((start, rest)) => {
                let mut checksum = flate2::Crc::new();
                checksum.update(rest.as_bytes());
                format!("{LEDGER_PREFIX}{start}-{:08x}", checksum.sum())
            }
            None => format!("{LEDGER_PREFIX}{}", source.name),
        };
        let topic = TopicName::new(&name).expect("the parts are valid and short enough");
        Ledger {
            tp: TopicPartition { topic, partition: PartitionIndex::new(0).expect("not negative") },
            topic_id: source.id.map_or_else(|| "-".to_owned(), |id| id.to_string()),
            sent: vec![OffsetSet::default(); source.partitions.len()],
        }
    }

    /// Returns whether the ledger topic exists.
    pub fn exists(&self, endpoint: Endpoint<'_>) -> Result<bool, ToolError> {
        topic_exists(endpoint, &self.tp.topic)
            .context("cannot look up which records were already sent")
    }

    /// Creates the ledger topic if it is missing, with the replication factor of the dead-letter
    /// topic.
    pub fn create(&self, endpoint: Endpoint<'_>, source: &TopicInfo) -> Result<(), ToolError> {
        if self.exists(endpoint)? {
            return Ok(());
        }
        let replicas = source.partitions.iter().map(|partition| partition.replicas.len()).min();
        let replicas = replicas.and_then(|count| i16::try_from(count).ok());
        create_compacted(endpoint, &self.tp.topic, replicas.filter(|count| *count > 0))
            .context("cannot create the topic that records which records were sent")
    }

    /// Reads the committed records before `end`, or else before the last stable offset.
    pub fn load(
        &mut self,
        endpoint: Endpoint<'_>,
        end: Option<Offset>,
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        let watermarks = endpoint
            .watermarks_at(std::slice::from_ref(&self.tp), Isolation::ReadCommitted)?
            .require_all()?;
        let (start, stable) = watermarks.of(&self.tp).unwrap_or_default();
        let ranges = Ranges::from([(self.tp.clone(), start..end.unwrap_or(stable))]);
        read_records(
            endpoint,
            ranges,
            Isolation::ReadCommitted,
            reporter,
            &mut |fetched, record| {
                let Some(value) = record.value else { return Ok(()) };
                self.add_record(record.key.unwrap_or_default(), value).ok_or_else(|| {
                    cannot_redrive(format!(
                        "{}, offset {}: not a list of redriven offsets",
                        fetched.tp(),
                        record.offset
                    ))
                    .hint(format!(
                        "to forget which records were sent, run 'klog topic delete {}'",
                        fetched.tp().topic
                    ))
                })
            },
        )?;
        for sent in &mut self.sent {
            sent.normalize();
        }
        Ok(())
    }

    /// Returns `None` if the record is malformed. Ignores one of an earlier topic with the same
    /// name.
    fn add_record(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        let mut parts = str::from_utf8(key).ok()?.split(':');
        let topic_id = parts.next()?;
        let partition = parts.next()?.parse::<usize>().ok()?;
        let is_same_topic = topic_id == self.topic_id || topic_id == "-" || self.topic_id == "-";
        if !is_same_topic {
            return Some(());
        }
        let Some(sent) = self.sent.get_mut(partition) else {
            return Some(());
        };
        for range in str::from_utf8(value).ok()?.split_terminator(',') {
            let (start, end) = range.split_once(':')?;
            sent.0.push(Offset::new(start.parse().ok()?)?..Offset::new(end.parse().ok()?)?);
        }
        Some(())
    }

    /// Marks sorted ranges as sent. Returns the key and the new value of each block that they
    /// touch.
    pub fn add(&mut self, partition: usize, ranges: Vec<Range<Offset>>) -> Vec<(String, String)> {
        let mut blocks: Vec<i64> = ranges
            .iter()
            .flat_map(|range| {
                range.start.get() / BLOCK_OFFSETS..=(range.end.get() - 1) / BLOCK_OFFSETS
            })
            .collect();
        blocks.dedup();
        let sent = &mut self.sent[partition];
        sent.0.extend(ranges);
        sent.normalize();
        let record = |block: i64| {
            let first = Offset::ZERO + RecordCount::new(block * BLOCK_OFFSETS);
            let ranges = sent.within(first..first + RecordCount::new(BLOCK_OFFSETS));
            let value =
                list_of(ranges.iter().map(|range| format!("{}:{}", range.start, range.end)));
            (format!("{}:{partition}:{first}", self.topic_id), value)
        };
        blocks.into_iter().map(record).collect()
    }
}

/// A set of offsets, stored as sorted and disjoint ranges.
#[derive(Clone, Debug, Default)]
pub struct OffsetSet(Vec<Range<Offset>>);

impl OffsetSet {
    pub fn contains(&self, offset: Offset) -> bool {
        self.0
            .get(self.0.partition_point(|range| range.end <= offset))
            .is_some_and(|range| range.start <= offset)
    }

    /// Returns the smallest range that holds all offsets.
    pub fn span(&self) -> Option<Range<Offset>> {
        Some(self.0.first()?.start..self.0.last()?.end)
    }

    /// Adds a range that starts at or after the end of all others.
    pub fn push(&mut self, range: Range<Offset>) {
        match self.0.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            Some(_) | None => self.0.push(range),
        }
    }

    /// Removes sorted offsets, which must all be in the set.
    pub fn remove(&mut self, offsets: &[Offset]) {
        let mut offsets = offsets.iter().peekable();
        for mut range in std::mem::take(&mut self.0) {
            while let Some(offset) = offsets.next_if(|offset| **offset < range.end) {
                self.0.push(range.start..*offset);
                range.start = offset.next();
            }
            self.0.push(range);
        }
        self.0.retain(|range| !range.is_empty());
    }

    /// Returns the non-empty intersections with `bounds`.
    pub fn within(&self, bounds: Range<Offset>) -> Vec<Range<Offset>> {
        let rest = &self.0[self.0.partition_point(|range| range.end <= bounds.start)..];
        rest.iter()
            .map(|range| range.start.max(bounds.start)..range.end.min(bounds.end))
            .take_while(|range| !range.is_empty())
            .collect()
    }

    fn normalize(&mut self) {
        self.0.retain(|range| !range.is_empty());
        self.0.sort_unstable_by_key(|range| range.start);
        self.0.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches {
                kept.end = kept.end.max(next.end);
            }
            touches
        });
    }
}
