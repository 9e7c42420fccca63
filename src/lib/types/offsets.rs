//! Offsets, leader epochs and producer sequence numbers. Each type offers only the arithmetic that
//! is meaningful for it.

use std::fmt;
use std::ops::{Add, Sub};

/// The position of a record in its partition, starting at 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(i64);

impl Offset {
    /// The first offset of a partition.
    pub const ZERO: Offset = Offset(0);

    /// Returns `None` for a negative number, which means "none" on the wire.
    pub fn new(number: i64) -> Option<Offset> {
        (number >= 0).then_some(Offset(number))
    }

    /// Returns the number, which is never negative.
    pub fn get(self) -> i64 {
        self.0
    }

    /// Returns the following offset.
    pub fn next(self) -> Offset {
        self + RecordCount::new(1)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The distance between two offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordCount(i64);

impl RecordCount {
    /// Creates a distance, which may be negative.
    pub fn new(number: i64) -> RecordCount {
        RecordCount(number)
    }

    /// Returns the distance as a number.
    pub fn get(self) -> i64 {
        self.0
    }
}

impl Sub for Offset {
    type Output = RecordCount;
    fn sub(self, other: Offset) -> RecordCount {
        RecordCount(self.0 - other.0)
    }
}

impl Add<RecordCount> for Offset {
    type Output = Offset;
    fn add(self, count: RecordCount) -> Offset {
        let sum = self.0.checked_add(count.0).expect("a partition never holds 2^63 records");
        assert!(sum >= 0, "an offset is never negative");
        Offset(sum)
    }
}

/// A partition's leader epoch. It starts at 0 and increases with each leader change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderEpoch(i32);

impl LeaderEpoch {
    /// The epoch of a partition's first leader.
    pub const ZERO: LeaderEpoch = LeaderEpoch(0);

    /// Returns `None` for a negative number.
    pub fn new(number: i32) -> Option<LeaderEpoch> {
        (number >= 0).then_some(LeaderEpoch(number))
    }

    /// Returns the number, which is never negative.
    pub fn get(self) -> i32 {
        self.0
    }

    /// Returns the following epoch.
    pub fn next(self) -> LeaderEpoch {
        LeaderEpoch(self.0.checked_add(1).expect("no partition changes its leader 2^31 times"))
    }
}

impl fmt::Display for LeaderEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A producer's sequence number in one partition. It counts from 0 to 2³¹−1 and then wraps to 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Sequence(i32);

impl Sequence {
    /// The first sequence of every producer epoch.
    pub const ZERO: Sequence = Sequence(0);

    /// Returns `None` for a negative number.
    pub fn new(number: i32) -> Option<Sequence> {
        (number >= 0).then_some(Sequence(number))
    }

    /// Returns the number, which is never negative.
    pub fn get(self) -> i32 {
        self.0
    }

    /// The sequence `count` records later, wrapping from 2³¹−1 to 0 (Kafka's
    /// `DefaultRecordBatch.incrementSequence`).
    pub fn plus(self, count: i32) -> Sequence {
        let sum = (i64::from(self.0) + i64::from(count)).rem_euclid(1 << 31);
        Sequence(i32::try_from(sum).expect("a remainder of 2^31 fits"))
    }

    /// Returns `number` modulo 2³¹, so −1 becomes the sequence before 0.
    pub fn wrapped(number: i32) -> Sequence {
        Sequence::ZERO.plus(number)
    }

    /// Compares with wraparound: returns whether `other` is ahead by less than half the sequence
    /// space.
    pub fn is_before(self, other: Sequence) -> bool {
        (1..1 << 30).contains(&other.plus(-self.0).0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_wrap_to_zero_and_never_below() {
        let last = Sequence::new(i32::MAX).expect("not negative");
        assert_eq!(last.plus(1), Sequence::ZERO);
        assert_eq!(last.plus(3).get(), 2);
        assert_eq!(Sequence::ZERO.plus(-1), last);
        let is_before = |one, other| Sequence::wrapped(one).is_before(Sequence::wrapped(other));
        assert_eq!(
            [is_before(1, 2), is_before(2, 2), is_before(i32::MAX, 0), is_before(0, i32::MAX)],
            [true, false, true, false]
        );
    }

    #[test]
    fn negative_sentinels_are_rejected() {
        assert_eq!(Offset::new(-1), None);
        assert_eq!(LeaderEpoch::new(-1), None);
        assert_eq!((Offset::new(7).expect("positive") - Offset::ZERO).get(), 7);
    }
}
