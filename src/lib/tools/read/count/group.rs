//! The key of a group, and the order of groups.
//!
//! A key is the start of the period in 8 bytes, followed by the result of each expression: a type
//! tag, the text and a terminator.

use std::cmp::Ordering;

use bytes::Bytes;

use super::{CountParams, Totals};
use crate::records::canonical_json;
use crate::records::jq::JqValue;
use crate::schema::Decimal;

/// Stands for the period of a record without a valid timestamp, and sorts after all others.
pub(super) const NO_PERIOD: i64 = i64::MAX;
const PERIOD_LEN: usize = size_of::<i64>();
/// UTF-8 never has this byte.
const TERMINATOR: u8 = 0xff;
/// Means that are equal in this many digits have the same rank.
const RANK_DIGITS: u32 = 17;

// In the order in which jq sorts types.
const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const NUMBER: u8 = 3;
const TEXT: u8 = 4;
const JSON: u8 = 5;

/// The records that have the same period and the same results of [`CountParams::by`].
#[derive(Debug)]
pub struct Group {
    pub(super) key: Bytes,
    /// The totals of these records.
    pub totals: Totals,
}

/// The number by which groups are ordered, from the largest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rank {
    /// [`Totals::records`].
    Records,
    /// [`Totals::bytes`].
    Bytes,
    /// [`Totals::tombstones`].
    Tombstones,
    /// The aggregate with this index.
    Aggregate(usize),
}

impl Group {
    pub(super) fn empty(period_ms: i64, params: &CountParams) -> Group {
        let mut key = period_ms.to_be_bytes().to_vec();
        for _ in &params.by {
            write_part(&mut key, JqValue::Null);
        }
        Group { key: key.into(), totals: Totals::new(params) }
    }

    /// Returns the start of the period, if the group has one.
    pub fn period_ms(&self) -> Option<i64> {
        let start_ms = i64::from_be_bytes(*self.key.first_chunk()?);
        (start_ms != NO_PERIOD).then_some(start_ms)
    }

    /// Returns the result of each expression.
    pub fn values(&self) -> impl Iterator<Item = JqValue<'_>> {
        self.parts().map(|(tag, bytes)| {
            let text = str::from_utf8(bytes).expect("a key is made of strings");
            match tag {
                NULL => JqValue::Null,
                FALSE | TRUE => JqValue::Bool(tag == TRUE),
                NUMBER => JqValue::Number(text),
                TEXT => JqValue::Text(text),
                _ => JqValue::Json(text),
            }
        })
    }

    fn parts(&self) -> impl Iterator<Item = (u8, &[u8])> {
        let parts = self.key[PERIOD_LEN..].split(|byte| *byte == TERMINATOR);
        parts.filter_map(<[u8]>::split_first).map(|(tag, bytes)| (*tag, bytes))
    }

    /// Orders by the results. A shorter number comes first, which sorts natural numbers by value.
    fn compare_values(&self, other: &Group) -> Ordering {
        fn sort_key((tag, bytes): (u8, &[u8])) -> (u8, usize, &[u8]) {
            (tag, if tag == NUMBER { bytes.len() } else { 0 }, bytes)
        }
        self.parts().map(sort_key).cmp(other.parts().map(sort_key))
    }
}

impl Rank {
    /// Returns the number of a group.
    pub fn of(self, totals: &Totals) -> Option<Decimal> {
        match self {
            Rank::Records => Some(totals.records.into()),
            Rank::Bytes => Some(totals.bytes.into()),
            Rank::Tombstones => Some(totals.tombstones.into()),
            Rank::Aggregate(index) => totals.aggregate(index, RANK_DIGITS),
        }
    }

    /// Sorts groups by period and then by rank. `top` keeps that many in each period. If groups are
    /// only periods, it keeps the largest periods, in the order of their rank.
    pub fn arrange<'g>(
        self,
        groups: impl Iterator<Item = &'g Group>,
        params: &CountParams,
        top: Option<usize>,
    ) -> Vec<&'g Group> {
        type Ranked<'g> = (Option<Decimal>, &'g Group);
        let period = |(_, group): &Ranked<'_>| group.period_ms().unwrap_or(NO_PERIOD);
        let ranks_periods = params.by.is_empty() && top.is_some();
        let section = |ranked: &Ranked<'_>| if ranks_periods { 0 } else { period(ranked) };
        let by_rank = |a: &Ranked<'_>, b: &Ranked<'_>| {
            let ordering = b.0.cmp(&a.0).then_with(|| a.1.compare_values(b.1));
            ordering.then_with(|| period(a).cmp(&period(b)))
        };

        let mut ranked: Vec<Ranked<'g>> =
            groups.map(|group| (self.of(&group.totals), group)).collect();
        ranked.sort_unstable_by_key(section);
        let mut arranged = Vec::new();
        for section in ranked.chunk_by_mut(|a, b| section(a) == section(b)) {
            let kept_len = top.unwrap_or(usize::MAX).min(section.len());
            if kept_len < section.len() {
                section.select_nth_unstable_by(kept_len, by_rank);
            }
            let kept = &mut section[..kept_len];
            kept.sort_unstable_by(by_rank);
            arranged.extend(kept.iter().map(|(_, group)| *group));
        }
        arranged
    }
}

/// Appends a result to a key. Results that jq treats as equal give the same bytes.
#[inline]
pub(super) fn write_part(key: &mut Vec<u8>, value: JqValue<'_>) {
    match value {
        JqValue::Null => key.push(NULL),
        JqValue::Bool(flag) => key.push(if flag { TRUE } else { FALSE }),
        JqValue::Number(number) => {
            key.push(NUMBER);
            canonical_json::write_number(key, number.as_bytes());
        }
        JqValue::Text(text) => {
            key.push(TEXT);
            key.extend_from_slice(text.as_bytes());
        }
        JqValue::Json(json) => {
            key.push(JSON);
            canonical_json::write(key, json.as_bytes());
        }
    }
    key.push(TERMINATOR);
}
