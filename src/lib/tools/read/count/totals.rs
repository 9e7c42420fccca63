//! The totals of a set of records.

use super::CountParams;
use crate::client::ConsumerRecord;
use crate::schema::Decimal;

/// How the results of an expression are combined. Null does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    /// The exact sum.
    Sum,
    /// The smallest number.
    Min,
    /// The largest number.
    Max,
    /// The arithmetic mean.
    Avg,
}

/// The totals of a set of records.
#[derive(Clone, Debug)]
pub struct Totals {
    /// The number of records, including tombstones.
    pub records: u64,
    /// The size of their keys and values, without compression.
    pub bytes: u64,
    /// The number of records whose value is null.
    pub tombstones: u64,
    /// Above `newest_ms` until a record has a timestamp.
    oldest_ms: i64,
    newest_ms: i64,
    /// One for each of [`CountParams::aggregates`].
    pub(super) aggregates: Box<[Aggregate]>,
}

#[derive(Clone, Debug)]
pub(super) struct Aggregate {
    function: Function,
    numbers_count: u64,
    value: Decimal,
}

impl Totals {
    pub(super) fn new(params: &CountParams) -> Totals {
        let aggregates = params.aggregates.iter().map(|(function, _)| Aggregate {
            function: *function,
            numbers_count: 0,
            value: Decimal::default(),
        });
        Totals {
            records: 0,
            bytes: 0,
            tombstones: 0,
            oldest_ms: i64::MAX,
            newest_ms: i64::MIN,
            aggregates: aggregates.collect(),
        }
    }

    /// Returns the lowest timestamp, if a record has one.
    pub fn oldest_ms(&self) -> Option<i64> {
        (self.oldest_ms <= self.newest_ms).then_some(self.oldest_ms)
    }

    /// Returns the highest timestamp, if a record has one.
    pub fn newest_ms(&self) -> Option<i64> {
        (self.oldest_ms <= self.newest_ms).then_some(self.newest_ms)
    }

    /// Returns the result of an aggregate, or `None` if it had no number. A mean has at least
    /// `digits_count` significant digits.
    pub fn aggregate(&self, index: usize, digits_count: u32) -> Option<Decimal> {
        let Aggregate { function, numbers_count, value } = &self.aggregates[index];
        (*numbers_count > 0).then(|| match function {
            Function::Sum | Function::Min | Function::Max => value.clone(),
            Function::Avg => value.divided_by(*numbers_count, digits_count),
        })
    }

    #[inline]
    pub(super) fn clear(&mut self) {
        self.records = 0;
        self.bytes = 0;
        self.tombstones = 0;
        self.oldest_ms = i64::MAX;
        self.newest_ms = i64::MIN;
        for aggregate in &mut self.aggregates {
            aggregate.clear();
        }
    }

    #[inline]
    pub(super) fn add(&mut self, record: &ConsumerRecord<'_>) {
        let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len) as u64;
        self.records += 1;
        self.bytes += len(record.key) + len(record.value);
        self.tombstones += u64::from(record.value.is_none());
        if let Some(time) = record.timestamp {
            self.oldest_ms = self.oldest_ms.min(time.0);
            self.newest_ms = self.newest_ms.max(time.0);
        }
    }

    #[inline]
    pub(super) fn merge(&mut self, other: &Totals) {
        self.records += other.records;
        self.bytes += other.bytes;
        self.tombstones += other.tombstones;
        self.oldest_ms = self.oldest_ms.min(other.oldest_ms);
        self.newest_ms = self.newest_ms.max(other.newest_ms);
        for (own, other) in self.aggregates.iter_mut().zip(&other.aggregates) {
            if other.numbers_count > 0 {
                own.add(&other.value, other.numbers_count);
            }
        }
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.aggregates)
    }
}

impl Aggregate {
    #[inline]
    pub fn clear(&mut self) {
        self.numbers_count = 0;
    }

    /// Adds a number, or the aggregate of several.
    #[inline]
    pub fn add(&mut self, value: &Decimal, numbers_count: u64) {
        match self.function {
            _ if self.numbers_count == 0 => self.value.clone_from(value),
            Function::Sum | Function::Avg => self.value.add(value),
            Function::Min if *value < self.value => self.value.clone_from(value),
            Function::Max if *value > self.value => self.value.clone_from(value),
            Function::Min | Function::Max => {}
        }
        self.numbers_count += numbers_count;
    }
}
