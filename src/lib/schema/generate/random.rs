//! The state that the values of one record are drawn from.

use std::collections::BTreeMap;

/// How often an optional field has a value.
pub(in crate::schema) const OPTIONAL_PERCENT: u8 = 85;
pub(super) const DAY_SECONDS: i64 = 86_400;
pub(super) const DAY_MS: i64 = 1000 * DAY_SECONDS;

pub(in crate::schema) struct Random {
    pub rng: fastrand::Rng,
    /// The number of the record, from 1.
    pub number: i64,
    /// Selects the person whom the names and the email address of an object describe.
    pub person: usize,
    pub optional_percent: u8,
    /// Holds a string until its length is known.
    pub text: String,
    /// The state of each iteration.
    pub counters: BTreeMap<usize, i128>,
    now_ms: i64,
}

/// When a time lies.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::schema) enum Moment {
    Now,
    /// 18 to 80 years ago.
    Birth,
    /// Within the next year.
    Future,
}

impl Random {
    pub fn new(seed: u64, now_ms: i64) -> Random {
        Random {
            rng: fastrand::Rng::with_seed(seed),
            number: 0,
            person: 0,
            optional_percent: OPTIONAL_PERCENT,
            text: String::new(),
            counters: BTreeMap::new(),
            now_ms,
        }
    }

    pub fn start_record(&mut self, now_ms: i64) {
        self.number += 1;
        self.now_ms = now_ms;
        self.next_person();
    }

    pub fn next_person(&mut self) {
        self.person = self.rng.u16(..).into();
    }

    pub fn has_optional(&mut self) -> bool {
        self.rng.u8(..100) < self.optional_percent
    }

    /// Returns one of `items`, which must not be empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.rng.usize(..items.len())]
    }

    /// Returns epoch milliseconds.
    pub fn time_ms(&mut self, moment: Moment) -> i64 {
        self.now_ms.saturating_add(match moment {
            Moment::Now => 0,
            Moment::Birth => -self.rng.i64(18 * 366 * DAY_MS..80 * 365 * DAY_MS),
            Moment::Future => self.rng.i64(DAY_MS..365 * DAY_MS),
        })
    }
}
