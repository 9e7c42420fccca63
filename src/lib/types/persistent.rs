//! Helpers for the persistent maps of `imbl`, whose clones share all unchanged nodes.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

/// Returns the keys that were added, removed or given another value, in order.
///
/// Shared nodes are skipped. If one map was derived from the other, the cost therefore follows the
/// number of changes, not the size of the maps.
pub fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    after: &'a OrdMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    before.diff(after).map(|change| match change {
        DiffItem::Add(key, _)
        | DiffItem::Remove(key, _)
        | DiffItem::Update { new: (key, _), .. } => key,
    })
}

/// Changes the value of `key`, starting from the default if there is none. An entry that ends up
/// with the default value is removed, so that maps with the same contents are equal.
pub fn update_or_remove<K: Ord + Clone, V: Clone + Default + PartialEq>(
    map: &mut OrdMap<K, V>,
    key: &K,
    update: impl FnOnce(&mut V),
) {
    let value = map.entry(key.clone()).or_default();
    update(value);
    if *value == V::default() {
        map.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;

    use super::*;

    thread_local! {
        static VISITS: Cell<usize> = const { Cell::new(0) };
    }

    /// Counts how often it is cloned or compared.
    struct Counted(u32);

    impl Clone for Counted {
        fn clone(&self) -> Counted {
            VISITS.set(VISITS.get() + 1);
            Counted(self.0)
        }
    }

    impl PartialEq for Counted {
        fn eq(&self, other: &Counted) -> bool {
            VISITS.set(VISITS.get() + 1);
            self.0 == other.0
        }
    }

    #[test]
    fn one_change_visits_only_its_neighbours() {
        let mut before = OrdMap::new();
        for key in 0..20_000 {
            before.insert(key * 2, Counted(0));
        }
        for key in (0..40_000).step_by(997) {
            VISITS.set(0);
            let mut after = before.clone();
            if key % 4 == 0 {
                after.remove(&key);
            } else {
                after.insert(key, Counted(1));
            }
            assert!(changed_keys(&before, &after).eq([&key]));
            assert!(VISITS.get() < 200, "{} visits for {key}", VISITS.get());
            before = after;
        }
    }

    /// A missed key would leave a partition with a stale leader.
    #[test]
    fn changed_keys_match_a_full_comparison() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut after = OrdMap::new();
        for round in 0..400 {
            let before = after.clone();
            // The map grows and shrinks in turn, so that its nodes split and merge.
            let removal_percent = if round % 200 < 100 { 10 } else { 97 };
            for _ in 0..random.usize(..[4, 200][round % 2]) {
                let value = if random.u8(..100) < removal_percent { 0 } else { random.u8(1..3) };
                update_or_remove(&mut after, &random.u16(..1000), |old| *old = value);
            }
            let keys: BTreeSet<&u16> = before.keys().chain(after.keys()).collect();
            let expected = keys.into_iter().filter(|key| before.get(*key) != after.get(*key));
            assert!(changed_keys(&before, &after).eq(expected), "round {round}");
        }
    }
}
