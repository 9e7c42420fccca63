//! Pairs the last record of each key in two topics.

use std::collections::BTreeMap;

use indexmap::IndexMap;

use super::side::SideReader;
use super::{DiffError, Digest, Entry, Position, Tally};
use crate::tools::{ToolError, ToolErrorKind};

/// The memory of one key of one topic: its entry, its hash and its index, in tables that are at
/// least half full.
const KEY_BYTES: usize = 2 * size_of::<(Hash, Last, [usize; 2])>();

/// Unlike a `u128`, it needs no padding.
type Hash = [u8; 16];
/// The last record for each hash of a key.
type LastRecords = IndexMap<Hash, Last, foldhash::fast::RandomState>;

#[derive(Clone, Copy)]
struct Last {
    value: Hash,
    position: Position,
    timestamp_ms: i64,
    is_tombstone: bool,
    is_undecoded: bool,
}

pub(super) fn compare(
    sides: &mut [SideReader<'_>; 2],
    memory_bytes_max: usize,
    tally: &mut Tally,
) -> Result<(), DiffError> {
    let mut a = current_values(&mut sides[0], memory_bytes_max, 0)?;
    let mut b = current_values(&mut sides[1], memory_bytes_max, a.len())?;
    let differs = |key: &&Hash| b.get(*key).is_some_and(|other| other.value != a[*key].value);
    let differing = Vec::from_iter(a.keys().filter(differs).copied());
    decode_values(&mut sides[0], &mut a, &differing)?;
    decode_values(&mut sides[1], &mut b, &differing)?;

    let mut pairs = Vec::new();
    for (key, own) in &a {
        match b.get(key) {
            Some(other) if other.value == own.value => tally.diff.equal += 1,
            other => pairs.push([Some(own), other]),
        }
    }
    let only_in_b = b.iter().filter(|(key, _)| !a.contains_key(*key));
    pairs.extend(only_in_b.map(|(_, last)| [None, Some(last)]));
    pairs.sort_unstable_by_key(|[a, b]| (a.is_none(), a.or(*b).map(|last| last.position)));
    for pair in pairs {
        tally.add(pair.map(|last| last.map(Last::compared)));
    }
    Ok(())
}

impl Last {
    fn compared(&self) -> (Digest, Position) {
        let value = u128::from_ne_bytes(self.value);
        (Digest { key: 0, value, headers: 0, timestamp_ms: 0 }, self.position)
    }
}

/// Returns the keys that have a value. Offsets order the records of a key within a partition, and
/// timestamps between partitions. The other topic already has `other_count` keys in memory.
fn current_values(
    side: &mut SideReader<'_>,
    memory_bytes_max: usize,
    other_count: usize,
) -> Result<LastRecords, DiffError> {
    let mut current = LastRecords::default();
    while side.start_partition()? {
        let mut in_partition = LastRecords::default();
        while let Some(entry) = side.pop()? {
            if !entry.has_key {
                return Err(side.error(no_key(side, &entry)));
            }
            let last = Last {
                value: entry.digest.value.to_ne_bytes(),
                position: entry.position,
                timestamp_ms: entry.timestamp_ms,
                is_tombstone: entry.is_tombstone,
                is_undecoded: entry.undecoded.is_some(),
            };
            in_partition.insert(entry.digest.key.to_ne_bytes(), last);
            let keys_count = other_count + current.len() + in_partition.len();
            if keys_count * KEY_BYTES > memory_bytes_max {
                let limit = memory_bytes_max >> 20;
                let message = format!("too many keys: both topics need more than {limit} MiB");
                let error = ToolError::new(ToolErrorKind::LimitExceeded, message);
                return Err(side.error(error.hint("raise --max-memory")));
            }
        }
        if current.is_empty() {
            current = in_partition;
            continue;
        }
        for (key, last) in in_partition {
            let known = current.entry(key).or_insert(last);
            if last.timestamp_ms >= known.timestamp_ms {
                *known = last;
            }
        }
    }
    current.retain(|_, last| !last.is_tombstone);
    Ok(current)
}

/// Reads the values of these keys again if they were not decoded, because other bytes can mean the
/// same.
fn decode_values(
    side: &mut SideReader<'_>,
    records: &mut LastRecords,
    keys: &[Hash],
) -> Result<(), DiffError> {
    let mut spans = BTreeMap::new();
    let mut is_wanted = vec![false; records.len()];
    for (index, _, last) in keys.iter().filter_map(|key| records.get_full(key)) {
        if last.is_undecoded {
            let Position { partition, offset } = last.position;
            let span = spans.entry(partition).or_insert(offset..offset);
            *span = span.start.min(offset)..span.end.max(offset.next());
            is_wanted[index] = true;
        }
    }
    side.read_again(spans);
    while side.start_partition()? {
        while let Some(mut entry) = side.pop()? {
            if let Some((index, _, last)) = records.get_full_mut(&entry.digest.key.to_ne_bytes())
                && is_wanted[index]
                && last.position == entry.position
            {
                side.decode(&mut entry)?;
                last.value = entry.digest.value.to_ne_bytes();
            }
        }
    }
    Ok(())
}

fn no_key(side: &SideReader<'_>, entry: &Entry) -> ToolError {
    let message = format!(
        "cannot compare by key: the record at {}-{}, offset {} has no key",
        side.name, entry.position.partition, entry.position.offset
    );
    ToolError::invalid(message).hint("omit --by-key to compare the records in order")
}
