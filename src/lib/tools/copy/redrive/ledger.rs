//! The ledger: a compacted topic that stores which offsets of one dead-letter topic have been sent.
//!
//! A record covers one block of offsets of one partition. Its key is
//! `TOPIC_ID:PARTITION:FIRST_OFFSET`, and its value lists all ranges of the block that have been
//! sent, as `START:END,…`. A value only grows, so compaction loses nothing.

use std::ops::Range;

use super::cannot_redrive;
use crate::client::TopicInfo;
use crate::records::text::list_of;
use crate::tools::ToolError;
use crate::tools::write::job::Entries;
use crate::types::{Offset, RecordCount, TopicName};

/// Keeps a value below 400 KB even if every second offset was sent.
const BLOCK_OFFSETS: i64 = 16_384;

/// The offsets that have been sent from one topic.
pub struct Ledger {
    /// The ledger's own topic.
    pub topic: TopicName,
    /// The dead-letter topic's id, or `-` if the brokers report none.
    topic_id: String,
    /// By partition index.
    pub sent: Vec<OffsetSet>,
}

impl Ledger {
    /// Parses the entries that `topic` holds for a dead-letter topic.
    pub fn of(
        source: &TopicInfo,
        topic: &TopicName,
        entries: &Entries,
    ) -> Result<Ledger, ToolError> {
        let mut ledger = Ledger {
            topic: topic.clone(),
            topic_id: source.id.map_or_else(|| "-".to_owned(), |id| id.to_string()),
            sent: vec![OffsetSet::default(); source.partitions.len()],
        };
        for (key, value) in entries {
            if ledger.add_record(key, value).is_none() {
                let message = format!("'{topic}', key '{key}': not a list of redriven offsets");
                let hint =
                    format!("to forget which records were sent, run 'klog topic delete {topic}'");
                return Err(cannot_redrive(message).hint(hint));
            }
        }
        for sent in &mut ledger.sent {
            sent.normalize();
        }
        Ok(ledger)
    }

    /// Returns `None` if the record is malformed. Ignores one of an earlier topic with the same
    /// name.
    fn add_record(&mut self, key: &str, value: &str) -> Option<()> {
        let mut parts = key.split(':');
        let topic_id = parts.next()?;
        let partition = parts.next()?.parse::<usize>().ok()?;
        let is_same_topic = topic_id == self.topic_id || topic_id == "-" || self.topic_id == "-";
        if !is_same_topic {
            return Some(());
        }
        let Some(sent) = self.sent.get_mut(partition) else {
            return Some(());
        };
        for range in value.split_terminator(',') {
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
