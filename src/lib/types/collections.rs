//! Collecting into maps and sorting without a copy of the sort algorithm for each caller.
//!
//! The standard library compiles its sort, about 13 KB, once for every comparison closure.
//! `collect()` into a `BTreeMap` sorts with a closure too. With hundreds of callers that lengthens
//! the build, so code that does not run for each record uses these methods.

use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Adds [`collect_map`](Self::collect_map) to iterators of pairs.
pub trait CollectMap<K, V>: Iterator<Item = (K, V)> + Sized {
    /// Like `collect`: if a key repeats, its last value wins.
    fn collect_map(self) -> BTreeMap<K, V>
    where
        K: Ord,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<K, V, I: Iterator<Item = (K, V)>> CollectMap<K, V> for I {}

/// Stable sorts that all share one copy of the algorithm.
pub trait OrderBy<T> {
    /// Like `sort_by`.
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like `sort_by_key`.
    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|a, b| key(a).cmp(&key(b)));
    }
}

impl<T> OrderBy<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let mut targets = sorted_positions(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        for index in 0..self.len() {
            // Each swap moves one element to its final position.
            while targets[index] != index {
                let target = targets[index];
                self.swap(index, target);
                targets.swap(index, target);
            }
        }
    }
}

/// Returns, for each index below `len`, its position in the sorted order.
fn sorted_positions(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    let mut positions = vec![0; len];
    for (position, index) in order.into_iter().enumerate() {
        positions[index] = position;
    }
    positions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_equal_those_of_the_standard_library() {
        let mut random = fastrand::Rng::with_seed(1);
        for len in 0..200 {
            let mut pairs: Vec<(u8, usize)> =
                (0..len).map(|index| (random.u8(..20), index)).collect();
            assert_eq!(pairs.iter().copied().collect_map(), BTreeMap::from_iter(pairs.clone()));
            let mut expected = pairs.clone();
            expected.sort_by_key(|(key, _)| *key);
            pairs.order_by_key(|(key, _)| *key);
            assert_eq!(pairs, expected);
        }
    }
}
