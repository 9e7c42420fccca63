//! Numbers as jq 1.7 has them, except that arithmetic on integers is exact.

use std::borrow::Cow;
use std::cmp::Ordering;

use jaq_core::ops::Math;
use num_bigint::{BigInt, Sign};

use super::text::Text;
use crate::schema::{DIGITS_MAX, Decimal};

#[derive(Clone)]
pub(super) enum Number<'a> {
    Integer(i64),
    Float(f64),
    /// Any other JSON number. It keeps its digits until it is computed with.
    Literal(Text<'a>),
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
        Some(match scientific(text) {
            Some(json) => Number::of_owned_json(json),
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
                text.len() <= DIGITS_MAX && !text.contains(['.', 'e', 'E']) && **text != *"-0"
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
                decimal(self).cmp(&decimal(other))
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
            && may_be_respelled(text)
            && let Some(json) = scientific(text)
        {
            return json.into();
        }
        self.as_written()
    }
}

/// Returns false if jq prints this JSON number as it is written.
#[inline]
pub(super) fn may_be_respelled(json: &str) -> bool {
    let magnitude = json.strip_prefix('-').unwrap_or(json);
    magnitude.starts_with("0.000000") || magnitude.bytes().any(|byte| matches!(byte, b'e' | b'E'))
}

/// The "to-scientific-string" conversion of the General Decimal Arithmetic specification. Returns
/// `None` for NaN, infinity and absurd numbers.
fn scientific(text: &str) -> Option<String> {
    let decimal = Decimal::parse(text)?;
    let is_negative = text.starts_with('-');
    Some(if decimal.scale() >= 0 && decimal.point() > -6 {
        with_point_at(is_negative, &decimal, decimal.point())
    } else {
        format!("{}E{:+}", with_point_at(is_negative, &decimal, 1), decimal.point() - 1)
    })
}

fn float_to_json(float: f64) -> String {
    let Some(decimal) = Decimal::parse(&format!("{:e}", float.clamp(f64::MIN, f64::MAX))) else {
        return "null".to_owned();
    };
    let is_negative = float.is_sign_negative();
    if decimal.point() > -4 && decimal.scale() >= -15 {
        with_point_at(is_negative, &decimal, decimal.point())
    } else {
        format!("{}e{:+03}", with_point_at(is_negative, &decimal, 1), decimal.point() - 1)
    }
}

/// The sign is separate, because jq keeps that of zero.
fn with_point_at(is_negative: bool, decimal: &Decimal, point: i64) -> String {
    let sign = if is_negative { "-" } else { "" };
    let digits = decimal.digits();
    let distance = point.unsigned_abs() as usize;
    if point <= 0 {
        format!("{sign}0.{}{digits}", "0".repeat(distance))
    } else if distance >= digits.len() {
        format!("{sign}{digits}{}", "0".repeat(distance - digits.len()))
    } else {
        format!("{sign}{}.{}", &digits[..distance], &digits[distance..])
    }
}
