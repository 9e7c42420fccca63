//! Numbers as jq 1.7 has them, except that arithmetic on integers is exact.

use std::borrow::Cow;
use std::cmp::Ordering;

use jaq_core::ops::Math;
use num_bigint::{BigInt, Sign};

use super::text::Text;

/// Longer integers are computed as floats, which bounds the cost of an operation.
const EXACT_DIGITS_MAX: usize = 1000;

#[derive(Clone)]
pub(super) enum Number<'a> {
    Integer(i64),
    Float(f64),
    /// Any other JSON number. It keeps its digits until it is computed with.
    Literal(Text<'a>),
}

/// The number `digits × 10^exponent`. `digits` has no leading zeros.
struct Decimal {
    is_negative: bool,
    digits: String,
    exponent: i64,
}

impl<'a> Number<'a> {
    pub fn of_json(json: &'a str) -> Number<'a> {
        match json.parse() {
            Ok(integer) if json != "-0" => Number::Integer(integer),
            _ => Number::Literal(Text::Borrowed(json)),
        }
    }

    pub fn of_f64(number: f64) -> Number<'a> {
        let integer = number as i64;
        let is_exact = (integer as f64).to_bits() == number.to_bits();
        if is_exact && integer.unsigned_abs() < 1 << f64::MANTISSA_DIGITS {
            Number::Integer(integer)
        } else {
            Number::Float(number)
        }
    }

    /// Also accepts what jq does beyond JSON, such as `+1`, `007`, `.5` and `nan`.
    pub fn parse(text: &str) -> Option<Number<'a>> {
        if let Ok(integer) = text.parse()
            && integer != 0
        {
            return Some(Number::Integer(integer));
        }
        let float = text.parse().ok()?;
        Some(match Decimal::parse(text) {
            Some(decimal) => Number::of_owned_json(decimal.to_json()),
            None => Number::Float(float),
        })
    }

    fn of_owned_json(json: String) -> Number<'a> {
        match Number::of_json(&json) {
            Number::Integer(integer) => Number::Integer(integer),
            Number::Float(_) | Number::Literal(_) => Number::Literal(json.into()),
        }
    }

    pub fn to_f64(&self) -> f64 {
        match self {
            Number::Integer(integer) => *integer as f64,
            Number::Float(float) => *float,
            Number::Literal(text) => text.parse().unwrap_or(f64::NAN),
        }
    }

    pub fn is_exact_integer(&self) -> bool {
        match self {
            Number::Integer(_) => true,
            Number::Float(_) => false,
            Number::Literal(text) => {
                text.len() <= EXACT_DIGITS_MAX && !text.contains(['.', 'e', 'E']) && **text != *"-0"
            }
        }
    }

    /// Returns `None` for a division by zero.
    pub fn calculate(&self, operator: Math, other: &Number<'_>) -> Option<Number<'a>> {
        if let Some(exact) = self.calculate_exactly(operator, other) {
            return Some(exact);
        }
        let a = self.to_f64();
        let b = other.to_f64();
        Some(Number::of_f64(match operator {
            Math::Add => a + b,
            Math::Sub => a - b,
            Math::Mul => a * b,
            Math::Div if b == 0.0 => return None,
            Math::Div => a / b,
            Math::Rem if a.is_nan() || b.is_nan() => f64::NAN,
            Math::Rem if b as i64 == 0 => return None,
            Math::Rem => (a as i64).wrapping_rem(b as i64) as f64,
        }))
    }

    fn calculate_exactly(&self, operator: Math, other: &Number<'_>) -> Option<Number<'a>> {
        if let (&Number::Integer(a), &Number::Integer(b)) = (self, other) {
            let result = match operator {
                Math::Add => a.checked_add(b),
                Math::Sub => a.checked_sub(b),
                // The result may be a negative zero.
                Math::Mul | Math::Div if a == 0 || b == 0 => return None,
                Math::Mul => a.checked_mul(b),
                Math::Div if a.wrapping_rem(b) != 0 => return None,
                Math::Div => a.checked_div(b),
                Math::Rem => a.checked_rem(b),
            };
            if let Some(integer) = result {
                return Some(Number::Integer(integer));
            }
        }
        if !self.is_exact_integer() || !other.is_exact_integer() {
            return None;
        }
        let a: BigInt = self.as_written().parse().ok()?;
        let b: BigInt = other.as_written().parse().ok()?;
        let result = match operator {
            Math::Add => a + b,
            Math::Sub => a - b,
            Math::Mul => a * b,
            Math::Div | Math::Rem if b.sign() == Sign::NoSign => return None,
            Math::Div if (&a % &b).sign() != Sign::NoSign => return None,
            Math::Div => a / b,
            Math::Rem => a % b,
        };
        Some(Number::of_owned_json(result.to_string()))
    }

    pub fn negated(&self) -> Number<'a> {
        let exact = self.calculate_exactly(Math::Mul, &Number::Integer(-1));
        exact.unwrap_or_else(|| Number::of_f64(-self.to_f64()))
    }

    /// Compares as jq does: NaN is below everything, and a computed number equals each literal
    /// that rounds to it.
    pub fn compare(&self, other: &Number<'_>) -> Ordering {
        match (self, other) {
            (Number::Float(_), _) | (_, Number::Float(_)) => {
                let a = self.to_f64();
                let unordered = if a.is_nan() { Ordering::Less } else { Ordering::Greater };
                a.partial_cmp(&other.to_f64()).unwrap_or(unordered)
            }
            _ => self.compare_totally(other),
        }
    }

    /// Like [`Number::compare`], but a total order, which sorting needs.
    pub fn compare_totally(&self, other: &Number<'_>) -> Ordering {
        if let (Number::Integer(a), Number::Integer(b)) = (self, other) {
            return a.cmp(b);
        }
        let a = self.to_f64();
        let b = other.to_f64();
        match a.partial_cmp(&b) {
            None => b.is_nan().cmp(&a.is_nan()),
            Some(Ordering::Equal) => {
                let decimal = |number: &Number<'_>| Decimal::parse(&number.as_written());
                match (decimal(self), decimal(other)) {
                    (Some(a), Some(b)) => a.compare(&b),
                    (a, b) => a.is_some().cmp(&b.is_some()),
                }
            }
            Some(ordering) => ordering,
        }
    }

    /// Returns JSON, in which a literal is unchanged. NaN is `null`.
    pub fn as_written(&self) -> Cow<'_, str> {
        match self {
            Number::Integer(integer) => integer.to_string().into(),
            Number::Float(float) => float_to_json(*float).into(),
            Number::Literal(text) => Cow::Borrowed(text),
        }
    }

    /// Returns the JSON that jq prints.
    pub fn to_json(&self) -> Cow<'_, str> {
        if let Number::Literal(text) = self
            && (text.contains(['e', 'E']) || text.trim_start_matches('-').starts_with("0.000000"))
            && let Some(decimal) = Decimal::parse(text)
        {
            return decimal.to_json().into();
        }
        self.as_written()
    }
}

impl Decimal {
    /// `text` is valid as a float. Returns `None` for NaN, infinity and absurd exponents.
    fn parse(text: &str) -> Option<Decimal> {
        let unsigned = text.trim_start_matches(['-', '+']);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        if !whole.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        Some(Decimal {
            is_negative: text.starts_with('-'),
            digits: [whole, fraction].concat().trim_start_matches('0').to_owned(),
            exponent: i64::from(exponent.parse::<i32>().ok()?) - fraction.len() as i64,
        })
    }

    fn compare(&self, other: &Decimal) -> Ordering {
        let sign = |decimal: &Decimal| match (decimal.digits.is_empty(), decimal.is_negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        };
        let magnitude = self.point().cmp(&other.point());
        let magnitude = magnitude.then_with(|| {
            self.digits.trim_end_matches('0').cmp(other.digits.trim_end_matches('0'))
        });
        match (sign(self), sign(other)) {
            (1, 1) => magnitude,
            (-1, -1) => magnitude.reverse(),
            (a, b) => a.cmp(&b),
        }
    }

    /// Returns the position of the decimal point, counted from the first digit.
    fn point(&self) -> i64 {
        self.digits.len().max(1) as i64 + self.exponent
    }

    /// The "to-scientific-string" conversion of the General Decimal Arithmetic specification.
    fn to_json(&self) -> String {
        if self.exponent <= 0 && self.point() > -6 {
            self.with_point_at(self.point())
        } else {
            format!("{}E{:+}", self.with_point_at(1), self.point() - 1)
        }
    }

    fn with_point_at(&self, point: i64) -> String {
        let sign = if self.is_negative { "-" } else { "" };
        let digits = if self.digits.is_empty() { "0" } else { &self.digits };
        let distance = point.unsigned_abs() as usize;
        if point <= 0 {
            format!("{sign}0.{}{digits}", "0".repeat(distance))
        } else if distance >= digits.len() {
            format!("{sign}{digits}{}", "0".repeat(distance - digits.len()))
        } else {
            format!("{sign}{}.{}", &digits[..distance], &digits[distance..])
        }
    }
}

fn float_to_json(float: f64) -> String {
    let Some(decimal) = Decimal::parse(&format!("{:e}", float.clamp(f64::MIN, f64::MAX))) else {
        return "null".to_owned();
    };
    if decimal.point() > -4 && decimal.exponent <= 15 {
        decimal.with_point_at(decimal.point())
    } else {
        format!("{}e{:+03}", decimal.with_point_at(1), decimal.point() - 1)
    }
}
