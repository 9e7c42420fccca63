//! Exact arithmetic on decimal numbers.

use std::cmp::Ordering;
use std::fmt;

use num_bigint::{BigInt, Sign};

/// The most digits that a number may have when it is written without an exponent. It bounds the
/// cost of an operation, and admits every 64-bit float.
pub const DIGITS_MAX: usize = 1000;
/// Any number of this many digits fits a `u64`.
const SHORT_DIGITS_MAX: usize = 19;

/// The number `units × 10^-scale`. Numbers that differ only in trailing zeros are equal.
#[derive(Clone, Debug, Default)]
pub struct Decimal {
    units: Units,
    scale: u32,
}

#[derive(Clone, Debug)]
enum Units {
    Small(i128),
    Big(Box<BigInt>),
}

impl Default for Units {
    fn default() -> Units {
        Units::Small(0)
    }
}

impl Decimal {
    /// Parses a number with an optional sign, fraction and exponent. Returns `None` for other text,
    /// and past [`DIGITS_MAX`].
    #[inline]
    pub fn parse(text: &str) -> Option<Decimal> {
        Decimal::parse_short(text).or_else(|| Decimal::parse_any(text))
    }

    #[inline]
    fn parse_short(text: &str) -> Option<Decimal> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        if unsigned.len() > SHORT_DIGITS_MAX || matches!(unsigned, "" | ".") {
            return None;
        }
        let mut units = 0_u64;
        let mut scale = None;
        for (index, byte) in unsigned.bytes().enumerate() {
            match byte {
                b'0'..=b'9' => units = units * 10 + u64::from(byte - b'0'),
                b'.' if scale.is_none() => scale = Some((unsigned.len() - index - 1) as u32),
                _ => return None,
            }
        }
        let sign = if unsigned.len() < text.len() { -1 } else { 1 };
        Some(Decimal { units: Units::Small(sign * i128::from(units)), scale: scale.unwrap_or(0) })
    }

    fn parse_any(text: &str) -> Option<Decimal> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let exponent: i16 = exponent.parse().ok()?;
        if mantissa.len() + usize::from(exponent.unsigned_abs()) > DIGITS_MAX {
            return None;
        }
        let digits = [whole, fraction].concat();
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let magnitude: BigInt = digits.parse().ok()?;
        let units = if text.starts_with('-') { -magnitude } else { magnitude };
        let scale = fraction.len() as i32 - i32::from(exponent);
        Some(Decimal::of_big(
            units * power_of_ten(scale.min(0).unsigned_abs()),
            scale.max(0) as u32,
        ))
    }

    fn of_big(units: BigInt, scale: u32) -> Decimal {
        match i128::try_from(&units) {
            Ok(small) => Decimal { units: Units::Small(small), scale },
            Err(_) => Decimal { units: Units::Big(Box::new(units)), scale },
        }
    }

    /// Adds a number. The sum has as many decimal places as the operand with the most.
    #[inline]
    pub fn add(&mut self, other: &Decimal) {
        if self.scale == other.scale
            && let (Units::Small(units), Units::Small(added)) = (&mut self.units, &other.units)
            && let Some(sum) = units.checked_add(*added)
        {
            *units = sum;
            return;
        }
        self.add_any(other);
    }

    /// Is not inlined, so that the usual case of [`Decimal::add`] can be.
    #[inline(never)]
    fn add_any(&mut self, other: &Decimal) {
        let scale = self.scale.max(other.scale);
        let operands = self.small_at(scale).zip(other.small_at(scale));
        *self = match operands.and_then(|(a, b)| a.checked_add(b)) {
            Some(sum) => Decimal { units: Units::Small(sum), scale },
            None => Decimal::of_big(self.big_at(scale) + other.big_at(scale), scale),
        };
    }

    /// Divides by a positive number. The quotient is rounded half away from zero, after at least
    /// `digits_count` significant digits and this number's decimal places.
    pub fn divided_by(&self, divisor: u64, digits_count: u32) -> Decimal {
        let own_digits_count = self.big_at(self.scale).magnitude().to_string().len() as u32;
        let added = (digits_count + divisor.ilog10() + 1).saturating_sub(own_digits_count);
        let scale = self.scale + added;
        let dividend = self.big_at(scale);
        let half = BigInt::from(divisor / 2);
        let rounded =
            if dividend.sign() == Sign::Minus { dividend - half } else { dividend + half };
        Decimal::of_big(rounded / BigInt::from(divisor), scale)
    }

    /// Formats the number without trailing zeros, so that equal numbers give the same text.
    pub fn to_shortest(&self) -> String {
        let text = self.to_string();
        if self.scale == 0 {
            return text;
        }
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    }

    /// Returns the nearest float.
    pub fn to_f64(&self) -> f64 {
        self.to_string().parse().expect("a decimal is valid as a float")
    }

    /// Returns the units for a scale that is at least this number's, if they fit.
    #[inline]
    fn small_at(&self, scale: u32) -> Option<i128> {
        match self.units {
            Units::Small(units) if scale == self.scale => Some(units),
            Units::Small(units) => units.checked_mul(10_i128.checked_pow(scale - self.scale)?),
            Units::Big(_) => None,
        }
    }

    #[cold]
    fn big_at(&self, scale: u32) -> BigInt {
        let factor = power_of_ten(scale - self.scale);
        match &self.units {
            Units::Small(units) => BigInt::from(*units) * factor,
            Units::Big(units) => &**units * factor,
        }
    }
}

impl From<u64> for Decimal {
    fn from(number: u64) -> Decimal {
        Decimal { units: Units::Small(number.into()), scale: 0 }
    }
}

impl Ord for Decimal {
    #[inline]
    fn cmp(&self, other: &Decimal) -> Ordering {
        let scale = self.scale.max(other.scale);
        match self.small_at(scale).zip(other.small_at(scale)) {
            Some((a, b)) => a.cmp(&b),
            None => self.big_at(scale).cmp(&other.big_at(scale)),
        }
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Decimal) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Decimal) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Decimal {}

/// Writes a JSON number without an exponent.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = match &self.units {
            Units::Small(units) => units.to_string(),
            Units::Big(units) => units.to_string(),
        };
        let scale = self.scale as usize;
        if scale == 0 {
            return f.write_str(&units);
        }
        let (sign, digits) = units.split_at(usize::from(units.starts_with('-')));
        let padded = format!("{digits:0>width$}", width = scale + 1);
        let (whole, fraction) = padded.split_at(padded.len() - scale);
        write!(f, "{sign}{whole}.{fraction}")
    }
}

fn power_of_ten(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}
