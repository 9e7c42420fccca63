//! Exact decimal numbers: their text, their bytes in Avro and Protobuf, and their sums.

use std::cmp::Ordering;
use std::fmt;

use num_bigint::{BigInt, Sign};

/// The most digits of a number. It bounds the cost of an operation, and admits every 64-bit float.
pub const DIGITS_MAX: usize = 1000;
/// The most bytes of an unscaled value.
pub(super) const BYTES_MAX: usize = 512;
/// Any number of this many digits fits a `u64`.
const SHORT_DIGITS_MAX: usize = 19;

/// The number `units × 10^-scale`. Numbers that differ only in trailing zeros are equal.
#[derive(Clone, Debug, Default)]
pub struct Decimal {
    units: Units,
    scale: i32,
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
    /// Parses a number with an optional sign, fraction and exponent, and keeps its scale. Returns
    /// `None` for other text, and past [`DIGITS_MAX`] significant digits.
    #[inline]
    pub fn parse(text: &str) -> Option<Decimal> {
        Decimal::parse_short(text).or_else(|| Decimal::parse_any(text))
    }

    /// Like [`Decimal::parse`], for arithmetic: the number must have at most [`DIGITS_MAX`] digits
    /// when it is written without an exponent.
    #[inline]
    pub fn parse_plain(text: &str) -> Option<Decimal> {
        Decimal::parse_short(text).or_else(|| {
            let decimal = Decimal::parse_any(text)?;
            let scale = decimal.scale.max(0);
            if scale as usize > DIGITS_MAX { None } else { decimal.rescale(scale) }
        })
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
                b'.' if scale.is_none() => scale = Some((unsigned.len() - index - 1) as i32),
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
        let digits = [whole, fraction].concat();
        let significant = digits.trim_start_matches('0');
        let is_numeral = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        if !is_numeral || significant.len() > DIGITS_MAX {
            return None;
        }
        let scale = (fraction.len() as i64).checked_sub(exponent.parse().ok()?)?.try_into().ok()?;
        let sign = if text.starts_with('-') { -1 } else { 1 };
        Some(match digits.parse::<i128>() {
            Ok(small) => Decimal { units: Units::Small(sign * small), scale },
            Err(_) => Decimal::of_big(sign * significant.parse::<BigInt>().ok()?, scale),
        })
    }

    /// Reads an unscaled value in big-endian two's complement.
    pub(super) fn from_bytes(bytes: &[u8], scale: i32) -> Option<Decimal> {
        match bytes.len() {
            ..=16 => {
                let sign = -i128::from(bytes.first().is_some_and(|first| *first >= 0x80));
                let units = bytes.iter().fold(sign, |units, byte| units << 8 | i128::from(*byte));
                Some(Decimal { units: Units::Small(units), scale })
            }
            17..=BYTES_MAX => Some(Decimal::of_big(BigInt::from_signed_bytes_be(bytes), scale))
                .filter(|decimal| decimal.precision() <= DIGITS_MAX),
            _ => None,
        }
    }

    fn of_big(units: BigInt, scale: i32) -> Decimal {
        match i128::try_from(&units) {
            Ok(small) => Decimal { units: Units::Small(small), scale },
            Err(_) => Decimal { units: Units::Big(Box::new(units)), scale },
        }
    }

    /// Returns the digits of the unscaled value, without a sign.
    pub fn digits(&self) -> String {
        match &self.units {
            Units::Small(units) => units.unsigned_abs().to_string(),
            Units::Big(units) => units.magnitude().to_string(),
        }
    }

    /// Returns the number of significant digits. Zero has none.
    pub(super) fn precision(&self) -> usize {
        match self.units {
            Units::Small(units) => {
                units.unsigned_abs().checked_ilog10().map_or(0, |log| log as usize + 1)
            }
            Units::Big(_) => self.digits().len(),
        }
    }

    /// Returns the number of decimal places. It is negative for a number such as `1e3`.
    pub fn scale(&self) -> i32 {
        self.scale
    }

    /// Returns the position of the decimal point, counted from the first digit.
    pub fn point(&self) -> i64 {
        self.precision().max(1) as i64 - i64::from(self.scale)
    }

    /// Returns the same number with `scale` decimal places, or `None` if that needs rounding or too
    /// many digits.
    pub(super) fn rescale(self, scale: i32) -> Option<Decimal> {
        if self.sign().is_eq() {
            return Some(Decimal { scale, ..self });
        }
        let added = i64::from(scale) - i64::from(self.scale);
        if !(1..=DIGITS_MAX as i64).contains(&(self.precision() as i64 + added)) {
            return None;
        }
        if added >= 0 {
            return Some(match self.small_at(scale) {
                Some(units) => Decimal { units: Units::Small(units), scale },
                None => Decimal::of_big(self.big_at(scale), scale),
            });
        }
        let units = self.big_at(self.scale);
        let divisor = power_of_ten(added.unsigned_abs() as u32);
        let is_exact = (&units % &divisor).sign() == Sign::NoSign;
        is_exact.then(|| Decimal::of_big(units / divisor, scale))
    }

    pub(super) fn into_integer(self) -> Option<i64> {
        self.rescale(0)?.small_at(0)?.try_into().ok()
    }

    /// Returns the unscaled value in big-endian two's complement, in at least `len_min` bytes.
    pub(super) fn to_bytes(&self, len_min: usize) -> Vec<u8> {
        let bytes = self.big_at(self.scale).to_signed_bytes_be();
        let filler = if self.sign().is_lt() { 0xff } else { 0 };
        [vec![filler; len_min.saturating_sub(bytes.len())], bytes].concat()
    }

    /// Appends the text of the number.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.to_string().as_bytes());
    }

    /// Adds a number. The sum has as many decimal places as the operand with the most. Both must
    /// come from [`Decimal::parse_plain`].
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
        let own_digits_count = self.precision().max(1) as u32;
        let added = (digits_count + divisor.ilog10() + 1).saturating_sub(own_digits_count);
        let scale = self.scale + added as i32;
        let dividend = self.big_at(scale);
        let half = BigInt::from(divisor / 2);
        let rounded = if self.sign().is_lt() { dividend - half } else { dividend + half };
        Decimal::of_big(rounded / BigInt::from(divisor), scale)
    }

    /// Formats the number without trailing zeros, so that equal numbers give the same text.
    pub fn to_shortest(&self) -> String {
        let text = self.to_string();
        if !text.contains('.') {
            return text;
        }
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    }

    /// Returns the nearest float.
    pub fn to_f64(&self) -> f64 {
        self.to_string().parse().expect("a decimal is valid as a float")
    }

    fn sign(&self) -> Ordering {
        match &self.units {
            Units::Small(units) => units.cmp(&0),
            Units::Big(units) => units.sign().cmp(&Sign::NoSign),
        }
    }

    /// Returns the units for a scale that is at least this number's, if they fit.
    #[inline]
    fn small_at(&self, scale: i32) -> Option<i128> {
        match self.units {
            Units::Small(units) if scale == self.scale => Some(units),
            Units::Small(units) => {
                units.checked_mul(10_i128.checked_pow(scale.abs_diff(self.scale))?)
            }
            Units::Big(_) => None,
        }
    }

    #[cold]
    fn big_at(&self, scale: i32) -> BigInt {
        let factor = power_of_ten(scale.abs_diff(self.scale));
        match &self.units {
            Units::Small(units) => BigInt::from(*units) * factor,
            Units::Big(units) => &**units * factor,
        }
    }

    /// The scales can be far apart, so the magnitudes decide before any digit does.
    #[cold]
    fn compare_any(&self, other: &Decimal) -> Ordering {
        let scale = self.scale.max(other.scale);
        match (self.sign(), other.sign(), self.point().cmp(&other.point())) {
            (a, b, _) if a != b || a.is_eq() => a.cmp(&b),
            (_, _, Ordering::Equal) => self.big_at(scale).cmp(&other.big_at(scale)),
            (Ordering::Less, _, magnitude) => magnitude.reverse(),
            (_, _, magnitude) => magnitude,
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
            None => self.compare_any(other),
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

/// Writes a JSON number that [`Decimal::parse`] reads back with the same scale.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.sign().is_lt() { "-" } else { "" };
        let digits = self.digits();
        match usize::try_from(self.scale) {
            Ok(0) => write!(f, "{sign}{digits}"),
            Ok(scale @ ..=DIGITS_MAX) => {
                let padded = format!("{digits:0>width$}", width = scale + 1);
                let (whole, fraction) = padded.split_at(padded.len() - scale);
                write!(f, "{sign}{whole}.{fraction}")
            }
            Ok(_) | Err(_) => write!(f, "{sign}{digits}e{}", -i64::from(self.scale)),
        }
    }
}

fn power_of_ten(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}
