//! Rejects most records of `--where '.value.status == "FAILED"'` with a byte search.
//!
//! In JSON without escapes, a string is written in only one way. So an object that lacks those
//! bytes cannot match. A truncated value must stay a bad record, so its brackets are counted too.

use jaq_core::ops::Cmp;
use memchr::memmem::Finder;

use super::expr::{Computation, Expr, Kind, Literal};
use crate::records::json;
use crate::records::swar::splat;

/// With more strings to search for, parsing is faster.
const LITERALS_MAX: usize = 4;

/// Quoted strings, of which a value that meets the condition has at least one.
pub(super) struct Prefilter(Vec<Finder<'static>>);

impl Prefilter {
    pub fn of(condition: &Expr) -> Option<Prefilter> {
        let literals = required(condition, 0).filter(|literals| literals.len() <= LITERALS_MAX)?;
        let finder = |text: &&str| Finder::new(&format!("\"{text}\"")).into_owned();
        Some(Prefilter(literals.iter().map(finder).collect()))
    }

    /// Returns whether this value certainly does not meet the condition.
    #[inline]
    pub fn rejects(&self, value: &[u8]) -> bool {
        matches!(value, [b'{', .., b'}'])
            && self.0.iter().all(|literal| literal.find(value).is_none())
            && memchr::memchr(b'\\', value).is_none()
            && has_balanced_braces(value)
            && json::as_utf8(value).is_some()
    }
}

/// Returns strings of which the value has one if the expression has a true result.
fn required(expr: &Expr, depth: usize) -> Option<Vec<&str>> {
    const DEPTH_MAX: usize = 16;
    let is_false = |expr: &Expr| {
        matches!(expr.kind, Kind::Empty) || matches!(expr.literal(), Some(Literal::Bool(false)))
    };
    let is_field = |expr: &Expr| matches!(&expr.kind, Kind::Members(names) if names.len() > 1 && names[0] == "value");
    match &expr.kind {
        _ if depth > DEPTH_MAX => None,
        Kind::Compute(Computation::Compare(left, Cmp::Eq, right)) => {
            let literal = if is_field(left) { right } else { left };
            // The same time can have another form.
            let text = literal.literal_text().filter(|text| !super::dates::is_like_time(text))?;
            (is_field(left) || is_field(right)).then(|| vec![text])
        }
        // `select` and `and`
        Kind::If { condition, then, otherwise } if is_false(otherwise) => {
            required(condition, depth + 1).or_else(|| required(then, depth + 1))
        }
        // `or`
        Kind::If { condition, otherwise, .. } => {
            Some([required(condition, depth + 1)?, required(otherwise, depth + 1)?].concat())
        }
        _ => None,
    }
}

/// Returns true only if every string is closed, no brace closes within one, and as many braces
/// close as open. No prefix of a JSON object without escapes is like that.
fn has_balanced_braces(json: &[u8]) -> bool {
    const LOW_BITS: u64 = u64::from_le_bytes([0x7f; 8]);
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // Sets the low bit of each byte that is `byte`.
    let matches = |word: u64, byte: u8| {
        let difference = word ^ splat(byte);
        !(((difference & LOW_BITS) + LOW_BITS) | difference) >> 7 & ONES
    };
    let (words, rest) = json.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);

    // The low bit of each byte of `in_string` tells whether an odd number of quotes precedes it.
    let mut carry = 0;
    let mut quoted_braces = 0;
    for word in words.iter().chain([&last]).map(|word| u64::from_le_bytes(*word)) {
        let in_string = (matches(word, b'"') + carry).wrapping_mul(ONES);
        quoted_braces |= in_string & matches(word, b'}');
        carry = in_string >> 56 & 1;
    }
    let count = |brace| memchr::memchr_iter(brace, json).count();
    carry == 0 && quoted_braces == 0 && count(b'{') == count(b'}')
}
