//! Draws numbers, and writes them as JSON or Avro.

use std::ops::RangeInclusive;

use super::random::{DAY_MS, Moment, Random};
use crate::schema::avro::binary::{write_bytes, write_long};
use crate::schema::json::write_scalar;

/// The most fraction digits of a generated number.
pub(in crate::schema) const SCALE_MAX: u32 = 15;
/// How often a multiple is drawn until floating-point division confirms it.
const MULTIPLE_ATTEMPTS_MAX: usize = 64;

/// The number `count × step.digits × 10^-step.scale`.
pub(in crate::schema) struct Number {
    pub count: Count,
    pub step: Step,
    pub encoding: NumberEncoding,
}

pub(in crate::schema) enum Count {
    Range(RangeInclusive<i64>),
    /// The record's number, which starts again after `max`.
    RecordNumber {
        max: i64,
    },
    /// The time since 1970, in a unit of which a day has `per_day`.
    Time {
        moment: Moment,
        per_day: i64,
    },
    Iteration(Iteration),
    /// 1 with this probability, and otherwise 0.
    Chance(f64),
}

/// Counts in strides, and starts again after `span`. Both are negative to count down.
#[derive(Clone)]
pub(in crate::schema) struct Iteration {
    /// Identifies the counter in [`Random`].
    pub slot: usize,
    pub start: i128,
    pub span: i128,
    /// The distance of the first value from `start`.
    pub first: i128,
    pub stride: i128,
}

impl Iteration {
    pub fn next(&self, random: &mut Random) -> i64 {
        let distance = random.counters.entry(self.slot).or_insert(self.first);
        let value = self.start + *distance;
        *distance = (*distance + self.stride) % self.span;
        value as i64
    }
}

/// The distance between two possible numbers: `digits × 10^-scale`.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::schema) struct Step {
    pub digits: i64,
    pub scale: u32,
}

#[derive(Clone, Copy, PartialEq)]
pub(in crate::schema) enum NumberEncoding {
    Json,
    /// JSON for a `multipleOf`.
    JsonMultiple,
    AvroBoolean,
    AvroLong,
    AvroFloat,
    AvroDouble,
    /// `bytes`, or a `fixed` of `size`, that holds the digits of the number and `zeros` more.
    AvroDecimal {
        zeros: u32,
        size: Option<usize>,
    },
}

/// A bound of a number.
#[derive(Clone, Copy)]
pub(in crate::schema) struct Bound {
    pub value: f64,
    pub is_exclusive: bool,
}

/// The numbers that a field allows.
#[derive(Clone, Copy)]
pub(in crate::schema) struct Domain {
    pub min: Bound,
    pub max: Bound,
    /// `None` allows any fraction.
    pub step: Option<Step>,
}

impl Step {
    pub const ONE: Step = Step::of_scale(0);

    pub const fn of_scale(scale: u32) -> Step {
        Step { digits: 1, scale }
    }

    fn unit(self) -> i64 {
        10_i64.pow(self.scale)
    }

    fn times(self, count: i64) -> f64 {
        count as f64 * self.digits as f64 / self.unit() as f64
    }
}

impl Domain {
    pub const ANY: Domain = Domain::between(f64::MIN, f64::MAX, None);
    pub const INT32: Domain = Domain::between(i32::MIN as f64, i32::MAX as f64, Some(Step::ONE));
    pub const INT64: Domain = Domain::between(i64::MIN as f64, i64::MAX as f64, Some(Step::ONE));

    pub const fn between(min: f64, max: f64, step: Option<Step>) -> Domain {
        Domain {
            min: Bound { value: min, is_exclusive: false },
            max: Bound { value: max, is_exclusive: false },
            step,
        }
    }

    /// Returns the counts of `step` that lie within the bounds.
    pub fn counts(&self, step: Step) -> RangeInclusive<i64> {
        // Division is inexact, so it only says where to look.
        let near = |bound: Bound| {
            let count = (bound.value / step.times(1)) as i64;
            (-2..=2).map(move |offset| count.saturating_add(offset))
        };
        let is_inside = |count: &i64| {
            let value = step.times(*count);
            let is_above =
                value > self.min.value || value == self.min.value && !self.min.is_exclusive;
            let is_below =
                value < self.max.value || value == self.max.value && !self.max.is_exclusive;
            is_above && is_below
        };
        let first = near(self.min).find(is_inside).unwrap_or(i64::MAX);
        let last = near(self.max).rfind(is_inside).unwrap_or(i64::MIN);
        first..=last
    }
}

impl Number {
    pub fn write(&self, random: &mut Random, out: &mut Vec<u8>) {
        let mut count = self.draw_count(random);
        match self.encoding {
            NumberEncoding::Json => self.write_json(count, out),
            NumberEncoding::JsonMultiple => {
                // Python's validator divides floats, so 19.99 is no multiple of 0.01 there.
                for _ in 0..MULTIPLE_ATTEMPTS_MAX {
                    if (self.step.times(count) / self.step.times(1)).fract() == 0.0 {
                        break;
                    }
                    count = self.draw_count(random);
                }
                self.write_json(count, out);
            }
            NumberEncoding::AvroBoolean => out.push(u8::from(count != 0)),
            NumberEncoding::AvroLong => write_long(count, out),
            NumberEncoding::AvroFloat => out.extend((self.step.times(count) as f32).to_le_bytes()),
            NumberEncoding::AvroDouble => out.extend(self.step.times(count).to_le_bytes()),
            NumberEncoding::AvroDecimal { zeros, size } => {
                write_decimal(i128::from(count).saturating_mul(10_i128.pow(zeros)), size, out);
            }
        }
    }

    fn draw_count(&self, random: &mut Random) -> i64 {
        match &self.count {
            Count::Range(range) => random.rng.i64(range.clone()),
            Count::Iteration(iteration) => iteration.next(random),
            Count::Chance(odds) => (random.rng.f64() < *odds).into(),
            Count::RecordNumber { max } => (random.number - 1).rem_euclid(*max) + 1,
            Count::Time { moment, per_day } if *per_day >= DAY_MS => {
                random.time_ms(*moment).saturating_mul(per_day / DAY_MS)
            }
            Count::Time { moment, per_day } => random.time_ms(*moment).div_euclid(DAY_MS / per_day),
        }
    }

    fn write_json(&self, count: i64, out: &mut Vec<u8>) {
        let unscaled = i128::from(count) * i128::from(self.step.digits);
        if unscaled < 0 {
            out.push(b'-');
        }
        let start = out.len();
        write_scalar(unscaled.unsigned_abs(), out);
        let scale = self.step.scale as usize;
        if scale > 0 {
            let missing = (scale + 1).saturating_sub(out.len() - start);
            out.splice(start..start, std::iter::repeat_n(b'0', missing));
            out.insert(out.len() - scale, b'.');
        }
    }
}

/// Writes a big-endian two's complement integer that is known to fit `size`.
fn write_decimal(unscaled: i128, size: Option<usize>, out: &mut Vec<u8>) {
    let bytes = unscaled.to_be_bytes();
    let sign_bits = if unscaled < 0 { unscaled.leading_ones() } else { unscaled.leading_zeros() };
    let shortest = &bytes[(sign_bits as usize - 1) / 8..];
    let Some(size) = size else { return write_bytes(shortest, out) };
    let padding = if unscaled < 0 { 0xff } else { 0 };
    out.resize(out.len() + size.saturating_sub(shortest.len()), padding);
    out.extend_from_slice(shortest);
}
