//! Pairs the last record of each key in two topics.

use std::collections::HashMap;

use super::side::SideReader;
use super::{DiffError, Entry, Tally};
use crate::tools::{ToolError, ToolErrorKind};

/// The memory of one key of one topic. A hash table is about half full.
const KEY_BYTES: usize = 2 * size_of::<(u128, Entry)>();

/// The last record for each hash of a key.
type LastRecords = HashMap<u128, Entry, foldhash::fast::RandomState>;

pub(super) fn compare(
    [a, b]: &mut [SideReader<'_>; 2],
    memory_bytes_max: usize,
    tally: &mut Tally,
) -> Result<(), DiffError> {
    let a = current_values(a, memory_bytes_max, 0)?;
    let b = current_values(b, memory_bytes_max, a.len())?;
    let mut pairs = Vec::from_iter(a.iter().map(|(key, entry)| [Some(entry), b.get(key)]));
    let only_in_b = b.iter().filter(|(key, _)| !a.contains_key(key));
    pairs.extend(only_in_b.map(|(_, entry)| [None, Some(entry)]));
    pairs.sort_unstable_by_key(|[a, b]| (a.is_none(), a.or(*b).map(|entry| entry.position)));
    for pair in pairs {
        tally.add(pair);
    }
    Ok(())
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
        while let Some(entry) = side.peek(0)? {
            side.entries.pop_front();
            if !entry.has_key {
                return Err(side.error(no_key(side, &entry)));
            }
            in_partition.insert(entry.digest.key, entry);
            let keys_count = other_count + current.len() + in_partition.len();
            if keys_count * KEY_BYTES > memory_bytes_max {
                let limit = memory_bytes_max >> 20;
                let message = format!("too many keys: both topics need more than {limit} MiB");
                let error = ToolError::new(ToolErrorKind::LimitExceeded, message);
                return Err(side.error(error.hint("raise --max-memory")));
            }
        }
        for (key, entry) in in_partition {
            let known = current.entry(key).or_insert(entry);
            if entry.timestamp_ms >= known.timestamp_ms {
                *known = entry;
            }
        }
    }
    current.retain(|_, entry| !entry.is_tombstone);
    Ok(current)
}

fn no_key(side: &SideReader<'_>, entry: &Entry) -> ToolError {
    let message = format!(
        "cannot compare by key: the record at {}-{}, offset {} has no key",
        side.name, entry.position.partition, entry.position.offset
    );
    ToolError::invalid(message).hint("omit --by-key to compare the records in order")
}
