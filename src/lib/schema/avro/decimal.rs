//! Exact conversion between decimal text and the big-endian two's complement integers of Avro
//! decimals.

use crate::schema::json::write_scalar;

/// Radix conversion takes quadratic time, so the length of a number is limited.
pub(super) const DIGITS_MAX: usize = 1000;
pub(super) const BYTES_MAX: usize = 512;

/// The number `digits × 10^-scale`.
pub(in crate::schema) struct Decimal {
    is_negative: bool,
    /// ASCII, without leading zeros. Empty for zero.
    digits: Vec<u8>,
    scale: i32,
}

impl Decimal {
    fn new(is_negative: bool, mut digits: Vec<u8>, scale: i32) -> Option<Decimal> {
        digits.drain(..digits.iter().take_while(|digit| **digit == b'0').count());
        (digits.len() <= DIGITS_MAX).then_some(Decimal {
            is_negative: is_negative && !digits.is_empty(),
            digits,
            scale,
        })
    }

    pub fn parse(text: &str) -> Option<Decimal> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole.as_bytes(), fraction.as_bytes()].concat();
        if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let scale = (fraction.len() as i64).checked_sub(exponent.parse().ok()?)?;
        Decimal::new(text.starts_with('-'), digits, scale.try_into().ok()?)
    }

    pub fn from_bytes(bytes: &[u8], scale: i32) -> Option<Decimal> {
        let is_negative = bytes.first().is_some_and(|first| *first >= 0x80);
        let mut digits = Vec::new();
        match bytes.len() {
            ..=16 => {
                let value = bytes
                    .iter()
                    .fold(-i128::from(is_negative), |value, byte| value << 8 | i128::from(*byte));
                write_scalar(value.unsigned_abs(), &mut digits);
            }
            17..=BYTES_MAX => {
                let mut magnitude = bytes.to_vec();
                if is_negative {
                    negate(&mut magnitude);
                }
                digits.extend(convert::<256, 10>(magnitude.into_iter()).map(|digit| b'0' + digit));
            }
            _ => return None,
        }
        Decimal::new(is_negative, digits, scale)
    }

    pub fn precision(&self) -> usize {
        self.digits.len()
    }

    pub fn scale(&self) -> i32 {
        self.scale
    }

    /// Returns the same number with `scale` fraction digits, or `None` if that needs rounding or
    /// too many digits.
    pub fn rescale(mut self, scale: i32) -> Option<Decimal> {
        if !self.digits.is_empty() {
            let len = usize::try_from(
                self.digits.len() as i64 + i64::from(scale) - i64::from(self.scale),
            )
            .ok()?;
            if len > DIGITS_MAX || self.digits.iter().skip(len).any(|digit| *digit != b'0') {
                return None;
            }
            self.digits.resize(len, b'0');
        }
        Some(Decimal { scale, ..self })
    }

    pub fn into_integer(self) -> Option<i64> {
        Some(i64::from_be_bytes(self.rescale(0)?.to_bytes(8).try_into().ok()?))
    }

    /// Returns the unscaled value, sign-extended to at least `len_min` bytes.
    pub fn to_bytes(&self, len_min: usize) -> Vec<u8> {
        let mut bytes = vec![0; len_min];
        bytes.extend(convert::<10, 256>(self.digits.iter().map(|digit| digit - b'0')));
        if self.is_negative {
            negate(&mut bytes);
        }
        let redundant = bytes
            .windows(2)
            .take_while(|pair| matches!(pair, [0, 0..=0x7f] | [0xff, 0x80..=0xff]))
            .count();
        bytes.split_off(redundant.min(bytes.len() - len_min))
    }

    /// Appends a JSON number that [`Self::parse`] reads back with the same scale.
    pub fn write(&self, out: &mut Vec<u8>) {
        if self.is_negative {
            out.push(b'-');
        }
        let fraction_len = usize::try_from(self.scale).ok().filter(|len| *len <= DIGITS_MAX);
        out.resize(
            out.len() + (fraction_len.unwrap_or(0) + 1).saturating_sub(self.digits.len()),
            b'0',
        );
        out.extend_from_slice(&self.digits);
        match fraction_len {
            Some(0) => (),
            Some(len) => out.insert(out.len() - len, b'.'),
            None => {
                out.push(b'e');
                write_scalar(-i64::from(self.scale), out);
            }
        }
    }
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        let inverted = !*byte;
        let (sum, overflows) = inverted.overflowing_add(u8::from(carry));
        *byte = sum;
        carry = overflows;
    }
}

/// Converts digits, most significant first, from one radix to another.
fn convert<const FROM: u32, const TO: u32>(
    digits: impl Iterator<Item = u8>,
) -> impl Iterator<Item = u8> {
    let mut converted: Vec<u8> = Vec::new();
    for digit in digits {
        let mut carry = u32::from(digit);
        for place in &mut converted {
            carry += u32::from(*place) * FROM;
            *place = (carry % TO) as u8;
            carry /= TO;
        }
        while carry > 0 {
            converted.push((carry % TO) as u8);
            carry /= TO;
        }
    }
    converted.into_iter().rev()
}
