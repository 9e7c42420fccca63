//! A map from the keys of one partition to their last offsets.
//!
//! All keys share one buffer, and the table holds only indexes. A `HashMap` would allocate for each
//! key and hash it again to grow, which takes several times as long as printing the record.

use klog::types::Offset;

/// The table doubles when it is half full.
const SLOTS_MIN: usize = 16;

/// A hash table with linear probing.
pub struct KeyOffsets {
    keys: Vec<u8>,
    entries: Vec<Entry>,
    /// An index into `entries` plus one, or zero for a free slot. The length is a power of two.
    slots: Vec<usize>,
    /// A random odd multiplier, so that keys cannot be chosen to collide.
    seed: u64,
}

struct Entry {
    hash: u64,
    key_start: usize,
    key_end: usize,
    /// `None` if the last record is a tombstone.
    offset: Option<Offset>,
}

impl KeyOffsets {
    pub fn new() -> KeyOffsets {
        KeyOffsets {
            keys: Vec::new(),
            entries: Vec::new(),
            slots: vec![0; SLOTS_MIN],
            seed: fastrand::u64(..) | 1,
        }
    }

    /// Sets the key's last offset, or with `None` marks the key as deleted.
    pub fn set(&mut self, key: &[u8], offset: Option<Offset>) {
        let hash = self.hash(key);
        let slot = self.slot_of(key, hash);
        if self.slots[slot] > 0 {
            self.entries[self.slots[slot] - 1].offset = offset;
        } else {
            let key_start = self.keys.len();
            self.keys.extend_from_slice(key);
            self.entries.push(Entry { hash, key_start, key_end: self.keys.len(), offset });
            self.slots[slot] = self.entries.len();
            if self.entries.len() * 2 > self.slots.len() {
                self.grow();
            }
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<Offset> {
        self.entries[self.slots[self.slot_of(key, self.hash(key))].checked_sub(1)?].offset
    }

    /// Returns the offsets of the keys that are not deleted, in ascending order.
    pub fn offsets(&self) -> Vec<Offset> {
        let mut offsets: Vec<Offset> =
            self.entries.iter().filter_map(|entry| entry.offset).collect();
        offsets.sort_unstable();
        offsets
    }

    /// Returns the number of keys that are in several of the maps, and are not deleted in all of
    /// them.
    pub fn count_shared(maps: &[&KeyOffsets]) -> usize {
        let [first, _, ..] = maps else { return 0 };
        let mut all: Vec<(u64, &[u8], bool)> =
            Vec::with_capacity(maps.iter().map(|map| map.entries.len()).sum());
        for map in maps {
            for entry in &map.entries {
                let key = &map.keys[entry.key_start..entry.key_end];
                // Sorting by a hash first avoids most key comparisons.
                all.push((first.hash(key), key, entry.offset.is_some()));
            }
        }
        all.sort_unstable();
        let by_key = all.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1));
        by_key
            .filter(|entries| entries.len() > 1 && entries.iter().any(|(_, _, is_live)| *is_live))
            .count()
    }

    /// Returns the key's slot, or the free slot that it would take.
    fn slot_of(&self, key: &[u8], hash: u64) -> usize {
        let slots = &self.slots[..];
        let mask = self.slots.len() - 1;
        let mut slot = hash as usize & mask;
        while slots[slot] > 0 {
            let entry = &self.entries[slots[slot] - 1];
            if entry.hash == hash && self.keys[entry.key_start..entry.key_end] == *key {
                break;
            }
            slot = (slot + 1) & mask;
        }
        slot
    }

    fn grow(&mut self) {
        self.slots = vec![0; self.slots.len() * 2];
        let mask = self.slots.len() - 1;
        let slots = &mut self.slots[..];
        for (index, entry) in self.entries.iter().enumerate() {
            let mut slot = entry.hash as usize & mask;
            while slots[slot] > 0 {
                slot = (slot + 1) & mask;
            }
            slots[slot] = index + 1;
        }
    }

    /// Mixes in eight bytes at a time with a folded multiplication: the two halves of the 128-bit
    /// product are combined with XOR.
    fn hash(&self, mut key: &[u8]) -> u64 {
        let mix = |word: u64| {
            let product = u128::from(word) * u128::from(self.seed);
            product as u64 ^ (product >> 64) as u64
        };
        let mut hash = self.seed ^ key.len() as u64;
        while let Some((word, rest)) = key.split_first_chunk() {
            hash = mix(hash ^ u64::from_le_bytes(*word));
            key = rest;
        }
        let mut tail = 0;
        while let [byte, rest @ ..] = key {
            tail = tail << 8 | u64::from(*byte);
            key = rest;
        }
        mix(mix(hash ^ tail))
    }
}
