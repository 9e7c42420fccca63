//! Orders the generations that one scan has found, from old to new.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::generation::Generation;
use super::names::{numbers_of, shape_of, without_compression};

/// A name whose first number is this large starts with a year, or with a time since 1970.
const DATE_MIN: u64 = 1970;

/// Sorts `added` by the time of the last write. `known` are the earlier generations, oldest first.
pub(super) fn sort<'a>(added: &mut [Generation], known: impl Iterator<Item = &'a Generation>) {
    let times = write_times(added);
    let followed = known.filter(|generation| generation.is_followed());
    let latest: BTreeMap<&str, &str> =
        followed.map(|it| (it.position.name.as_str(), it.position.path.as_str())).collect();
    added.sort_by_cached_key(|generation| {
        let position = &generation.position;
        let counter_in = |path: &str| numbers_of(&position.origin, path).pop();
        let counter = counter_in(&position.path);
        // If the times are equal, the counter next to that of the known file is older. Without one,
        // a higher counter is older, and a later date is newer.
        let known = latest.get(position.name.as_str()).and_then(|path| counter_in(path));
        let (date, distance) = match date_of(generation) {
            Some(date) => (date, None),
            None => (Vec::new(), known.zip(counter).map(|(known, own)| known.abs_diff(own))),
        };
        let time_ns = times.get(&position.path).copied().unwrap_or(position.stamp.modified_ns);
        (!generation.is_rotated(), time_ns, date, distance, Reverse(counter), position.path.clone())
    });
}

/// Returns the latest possible write to each compressed file that has a date in its name. The
/// kubelet compresses a file one rotation later, and does not keep its time.
fn write_times(added: &[Generation]) -> BTreeMap<String, i64> {
    let mut dated =
        Vec::from_iter(added.iter().filter_map(|it| Some((date_of(it)?, &it.position))));
    dated.sort_by(|(one, _), (other, _)| other.cmp(one));
    let mut earliest = BTreeMap::new();
    let mut times = BTreeMap::new();
    for (_, position) in dated {
        let plain = without_compression(&position.path);
        let time_ns = earliest.entry((&position.origin, shape_of(plain))).or_insert(i64::MAX);
        *time_ns = position.stamp.modified_ns.min(*time_ns);
        if plain != position.path {
            times.insert(position.path.clone(), *time_ns);
        }
    }
    times
}

fn date_of(generation: &Generation) -> Option<Vec<u64>> {
    let numbers = numbers_of(&generation.position.origin, &generation.position.path);
    (numbers.first() >= Some(&DATE_MIN)).then_some(numbers)
}
