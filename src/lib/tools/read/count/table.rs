//! The totals for each key of a group.

use std::hash::BuildHasher;
use std::ops::Range;

use bytes::Bytes;
use indexmap::IndexMap;
use indexmap::map::raw_entry_v1::{RawEntryApiV1, RawEntryMut};

use super::{Group, Totals};

/// About the memory of an entry and of the [`Group`] that it becomes, without key and aggregates.
const GROUP_BYTES: usize = 150;

/// The totals for each key of a [`Group`].
///
/// Keys and entries are contiguous. With many groups, an allocation for each key and the cache
/// misses of a sparse table would cost more than the expressions.
#[derive(Default)]
pub(super) struct GroupTable {
    /// Each range is a key in `keys`, and has the hash of that key.
    entries: IndexMap<Range<usize>, Totals, foldhash::fast::RandomState>,
    keys: Vec<u8>,
    memory_bytes: usize,
}

impl GroupTable {
    #[inline]
    pub fn add(&mut self, key: &[u8], totals: &Totals) {
        let GroupTable { entries, keys, memory_bytes } = self;
        let hash = entries.hasher().hash_one(key);
        match entries.raw_entry_mut_v1().from_hash(hash, |range| keys[range.clone()] == *key) {
            RawEntryMut::Occupied(entry) => entry.into_mut().merge(totals),
            RawEntryMut::Vacant(entry) => {
                let start = keys.len();
                keys.extend_from_slice(key);
                entry.insert_hashed_nocheck(hash, start..keys.len(), totals.clone());
                *memory_bytes += GROUP_BYTES + key.len() + totals.heap_bytes();
            }
        }
    }

    pub fn groups_count(&self) -> usize {
        self.entries.len()
    }

    #[inline]
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &Totals)> {
        self.entries.iter().map(|(range, totals)| (&self.keys[range.clone()], totals))
    }

    /// Removes all groups, and keeps the capacity.
    pub fn clear(&mut self) {
        self.entries.clear();
        self.keys.clear();
        self.memory_bytes = 0;
    }

    pub fn into_groups(self) -> Vec<Group> {
        let keys = Bytes::from(self.keys);
        let entries = self.entries.into_iter();
        entries.map(|(range, totals)| Group { key: keys.slice(range), totals }).collect()
    }
}
