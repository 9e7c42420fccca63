//! Orders partitions so that the least recently served is fetched first, like Kafka's
//! `PartitionStates`.
//!
//! A broker fills a fetch response in request order until it is full, so a fixed order would starve
//! the last partitions.

use std::collections::BTreeMap;

/// Entries kept beyond twice the number of fetched partitions, so that a partition that is omitted
/// for a while keeps its rank.
const SPARE_COUNT: usize = 1024;

/// Records the order in which partitions last returned records.
#[derive(Debug, PartialEq, Eq)]
pub struct FetchOrder<K> {
    served: BTreeMap<K, u64>,
    served_count: u64,
}

impl<K> Default for FetchOrder<K> {
    fn default() -> FetchOrder<K> {
        FetchOrder { served: BTreeMap::new(), served_count: 0 }
    }
}

impl<K: Ord> FetchOrder<K> {
    /// Moves a partition that returned records to the end of the order.
    pub fn served(&mut self, key: K) {
        self.served_count += 1;
        self.served.insert(key, self.served_count);
    }

    /// Returns the sort key: lower for a partition that has waited longer, and 0 if it was never
    /// served.
    pub fn rank(&self, key: &K) -> u64 {
        self.served.get(key).copied().unwrap_or(0)
    }

    /// Drops the entries that are no longer wanted, once they far outnumber the `wanted_count`
    /// others.
    pub fn prune(&mut self, wanted_count: usize, is_wanted: impl Fn(&K) -> bool) {
        if self.served.len() > 2 * wanted_count + SPARE_COUNT {
            self.served.retain(|key, _| is_wanted(key));
        }
    }
}
