//! Whose turn it is, where a broker serves partitions in the order of asking until its answer is full (Kafka's `PartitionStates`).

use std::collections::BTreeMap;

/// So many are remembered beside twice those that are asked for: some are left out for a while, and keep their place meanwhile.
const SPARE_COUNT: usize = 1024;

/// In which order partitions were served.
#[derive(Debug, PartialEq, Eq)]
pub struct Turns<K> {
    served: BTreeMap<K, u64>,
    served_count: u64,
}

impl<K> Default for Turns<K> {
    fn default() -> Turns<K> {
        Turns { served: BTreeMap::new(), served_count: 0 }
    }
}

impl<K: Ord> Turns<K> {
    /// Records of it have come: all others are before it now.
    pub fn served(&mut self, key: K) {
        self.served_count += 1;
        self.served.insert(key, self.served_count);
    }

    /// Less for who has waited longer; 0 for who was never served.
    pub fn place(&self, key: &K) -> u64 {
        self.served.get(key).copied().unwrap_or(0)
    }

    /// Forgets those that are not wanted, once they are many beside the `wanted_count` that are.
    pub fn prune(&mut self, wanted_count: usize, is_wanted: impl Fn(&K) -> bool) {
        if 2 * wanted_count + SPARE_COUNT < self.served.len() {
            self.served.retain(|key, _| is_wanted(key));
        }
    }
}
