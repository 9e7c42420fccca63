//! Compares the records of two topics, in partition order or by key.
//!
//! Records are compared by 128-bit hashes with a random key. Only the few that are shown are read
//! again in full.

mod by_key;
mod content;
mod in_order;
mod side;

use std::cell::Cell;

pub use content::{Content, Part};
pub use side::DiffTopic;
use side::SideReader;
use siphasher::sip128::SipHasher13;

use super::time_range::TimeFilter;
use crate::tools::{Reporter, ToolError};
use crate::types::{Offset, PartitionIndex};

/// How two topics are compared.
#[derive(Clone, Copy, Debug)]
pub struct DiffParams {
    /// Which records are paired.
    pub mode: DiffMode,
    /// Selects the records by time.
    pub times: TimeFilter,
    /// Whether records with a schema are compared by their stored bytes.
    pub is_raw: bool,
    /// The most differences to return.
    pub shown_max: usize,
}

/// Which records are paired.
#[derive(Clone, Copy, Debug)]
pub enum DiffMode {
    /// Those of the same partition, in order. The topics must have the same partition count.
    InOrder {
        /// Whether headers count.
        compares_headers: bool,
        /// Whether timestamps count.
        compares_timestamps: bool,
    },
    /// The last of each key. Only their values count.
    ByKey {
        /// The limit on the memory of all keys.
        memory_bytes_max: usize,
    },
}

/// The result of a comparison of two topics that were both read completely.
#[derive(Debug, Default)]
pub struct Diff {
    /// The number of pairs that are equal.
    pub equal: u64,
    /// The number of pairs that differ.
    pub changed: u64,
    /// The number of records or keys that only the first topic has, and only the second.
    pub only_in: [u64; 2],
    /// The first differences.
    pub differences: Vec<Difference>,
}

/// A pair of records that differ, or a record without a partner.
#[derive(Debug)]
pub struct Difference {
    /// Where the record of each topic is.
    pub positions: [Option<Position>; 2],
    /// The fields in which a pair differs.
    pub fields: Vec<Field>,
    /// The record of each topic, unless it was deleted since the comparison.
    pub contents: [Option<Content>; 2],
}

/// The place of a record in its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: Offset,
}

/// A part of a record that is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// The key.
    Key,
    /// The value.
    Value,
    /// The headers, in their order.
    Headers,
    /// The timestamp.
    Timestamp,
}

/// A failure to read one of the topics.
#[derive(Debug)]
pub struct DiffError {
    /// The index of the topic.
    pub side: usize,
    /// The cause.
    pub error: ToolError,
}

/// Compares two topics, and calls `progress` with the number of offsets that it has read.
pub fn compare(
    [a, b]: [DiffTopic<'_>; 2],
    params: DiffParams,
    reporter: &dyn Reporter,
    progress: &dyn Fn(u64),
) -> Result<Diff, DiffError> {
    let hasher = SipHasher13::new_with_keys(fastrand::u64(..), fastrand::u64(..));
    let run = Run { params, hasher, reporter, progress, offsets_count: Cell::new(0) };
    let [registry_a, registry_b] = [a.registry.clone(), b.registry.clone()];
    let mut sides = [
        SideReader::new(0, a, registry_b.as_ref(), &run),
        SideReader::new(1, b, registry_a.as_ref(), &run),
    ];
    let mut tally = Tally { diff: Diff::default(), shown_max: params.shown_max };
    match params.mode {
        DiffMode::InOrder { .. } => in_order::compare(&mut sides, &mut tally)?,
        DiffMode::ByKey { memory_bytes_max } => {
            by_key::compare(&mut sides, memory_bytes_max, &mut tally)?;
        }
    }

    for Difference { positions, contents, .. } in &mut tally.diff.differences {
        for ((side, position), content) in sides.iter_mut().zip(*positions).zip(contents) {
            if let Some(position) = position {
                *content = side.read_content(position)?;
            }
        }
    }
    Ok(tally.diff)
}

impl Diff {
    /// Returns the number of all differences.
    pub fn differences_count(&self) -> u64 {
        self.changed + self.only_in[0] + self.only_in[1]
    }
}

/// What the readers of both topics share.
struct Run<'a> {
    params: DiffParams,
    hasher: SipHasher13,
    reporter: &'a dyn Reporter,
    progress: &'a dyn Fn(u64),
    offsets_count: Cell<u64>,
}

/// What is compared of a record. A field that does not count is zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Digest {
    key: u128,
    value: u128,
    headers: u128,
    timestamp_ms: i64,
}

/// A record that was read.
#[derive(Debug)]
struct Entry {
    digest: Digest,
    position: Position,
    timestamp_ms: i64,
    has_key: bool,
    is_tombstone: bool,
    /// The stored value, as long as the digest is that of its schema and its bytes. If those are
    /// equal, nothing needs to be decoded.
    undecoded: Option<Box<[u8]>>,
}

/// Counts the outcomes, and keeps the first differences.
struct Tally {
    diff: Diff,
    shown_max: usize,
}

impl Tally {
    /// Adds a pair of records, or one without a partner.
    fn add(&mut self, pair: [Option<(Digest, Position)>; 2]) {
        let diff = &mut self.diff;
        match pair {
            [Some((a, _)), Some((b, _))] if a == b => {
                diff.equal += 1;
                return;
            }
            [Some(_), Some(_)] => diff.changed += 1,
            [Some(_), None] => diff.only_in[0] += 1,
            [None, Some(_)] => diff.only_in[1] += 1,
            [None, None] => return,
        }
        if diff.differences.len() == self.shown_max {
            return;
        }
        let fields = match pair {
            [Some((a, _)), Some((b, _))] => a.differing_fields(&b),
            _ => Vec::new(),
        };
        let positions = pair.map(|record| record.map(|(_, position)| position));
        diff.differences.push(Difference { positions, fields, contents: [None, None] });
    }
}

impl Digest {
    fn differing_fields(&self, other: &Digest) -> Vec<Field> {
        let fields = [
            (Field::Key, self.key != other.key),
            (Field::Value, self.value != other.value),
            (Field::Headers, self.headers != other.headers),
            (Field::Timestamp, self.timestamp_ms != other.timestamp_ms),
        ];
        fields.into_iter().filter(|(_, differs)| *differs).map(|(field, _)| field).collect()
    }
}
