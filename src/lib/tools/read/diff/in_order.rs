//! Pairs the records of two partitions in order.
//!
//! After a difference, the comparison continues at the nearest records that are equal. So a lost or
//! repeated record is one difference, and does not displace all that follow it. The verdict is
//! exact, but another pairing may have fewer differences.

use std::collections::HashMap;

use super::side::SideReader;
use super::{DiffError, Digest, Tally};

/// How many records of each topic are searched for a pair that is equal.
const LOOKAHEAD: usize = 100_000;

pub(super) fn compare(sides: &mut [SideReader<'_>; 2], tally: &mut Tally) -> Result<(), DiffError> {
    loop {
        let has_partition = [sides[0].start_partition()?, sides[1].start_partition()?];
        if has_partition == [false; 2] {
            return Ok(());
        }
        compare_partition(sides, tally)?;
    }
}

fn compare_partition(sides: &mut [SideReader<'_>; 2], tally: &mut Tally) -> Result<(), DiffError> {
    loop {
        let counts = match [sides[0].peek(0)?, sides[1].peek(0)?] {
            [None, None] => return Ok(()),
            [Some(a), Some(b)] if a == b => [1, 1],
            [Some(_), Some(_)] => records_before_match(sides)?,
            [Some(_), None] => [1, 0],
            [None, Some(_)] => [0, 1],
        };
        take(sides, counts, tally);
    }
}

/// Returns how many records of each side precede the nearest pair that is equal. Neither side is at
/// its end.
fn records_before_match(sides: &mut [SideReader<'_>; 2]) -> Result<[usize; 2], DiffError> {
    let mut seen: [HashMap<Digest, usize, foldhash::fast::RandomState>; 2] = Default::default();
    let mut counts = [0; 2];
    for index in 0..LOOKAHEAD {
        let digests = [sides[0].peek_decoded(index)?, sides[1].peek_decoded(index)?];
        match digests {
            [None, None] => return Ok(counts),
            [a, b] if a == b => return Ok([index; 2]),
            _ => {}
        }
        for (own, other) in [(0, 1), (1, 0)] {
            let Some(digest) = digests[own] else { continue };
            if let Some(earlier) = seen[other].get(&digest) {
                counts[own] = index;
                counts[other] = *earlier;
                return Ok(counts);
            }
            seen[own].entry(digest).or_insert(index);
            counts[own] = index + 1;
        }
    }

    // Retention may have deleted more records from one topic than the search covers. Then all
    // searched records of the other topic are older.
    for (own, other) in [(0, 1), (1, 0)] {
        let first = &sides[other].entries[0];
        let is_older = sides[own].entries[counts[own] - 1].timestamp_ms < first.timestamp_ms;
        if is_older && sides[own].entries[0].digest.value != first.digest.value {
            counts[other] = 0;
            return Ok(counts);
        }
    }
    // The later half may still match what follows it.
    Ok(counts.map(|count| count.min(LOOKAHEAD / 2)))
}

/// Removes this many records from each side. Those with the same key are paired, and others only if
/// both sides have equally many left.
fn take(sides: &mut [SideReader<'_>; 2], mut counts: [usize; 2], tally: &mut Tally) {
    while counts != [0; 2] {
        let has_same_key = !counts.contains(&0)
            && sides[0].entries[0].digest.key == sides[1].entries[0].digest.key;
        let takes = [counts[0] >= counts[1], counts[1] >= counts[0]];
        let mut pair = [None; 2];
        for (index, side) in sides.iter_mut().enumerate() {
            if has_same_key || takes[index] {
                pair[index] = side.entries.pop_front().map(|entry| (entry.digest, entry.position));
                counts[index] -= 1;
            }
        }
        tally.add(pair);
    }
}
