//! Rejects most records of a `--where` that tests for a string with a byte search.
//!
//! In JSON without escapes, a string is written in only one way. So an object that lacks those
//! bytes cannot match. A truncated value must stay a bad record, so its braces are counted too.

use jaq_core::ops::Cmp;
use memchr::memmem::Finder;

use super::expr::{Computation, Expr, Kind, Literal};
use crate::records::json;
use crate::schema::swar::splat;

/// With more texts to search for, parsing is faster.
const LITERALS_MAX: usize = 4;

/// Texts, of which a value that meets the condition has at least one.
pub(super) struct Prefilter(Vec<Finder<'static>>);

impl Prefilter {
    pub fn of(condition: &Expr) -> Option<Prefilter> {
        let literals = required(condition, 0).filter(|literals| literals.len() <= LITERALS_MAX)?;
        Some(Prefilter(literals.iter().map(|text| Finder::new(text).into_owned()).collect()))
    }

    /// Returns whether this value certainly does not meet the condition.
    #[inline]
    pub fn rejects(&self, value: &[u8]) -> bool {
        matches!(value, [b'{', .., b'}'])
            && self.0.iter().all(|literal| literal.find(value).is_none())
            && is_closed_text(value)
    }
}

/// Returns texts of which the value's JSON has one if the expression has a true result.
fn required(expr: &Expr, depth: usize) -> Option<Vec<String>> {
    const DEPTH_MAX: usize = 16;
    match &expr.kind {
        _ if depth > DEPTH_MAX => None,
        Kind::Compute(Computation::Compare(left, Cmp::Eq, right)) => {
            let literal = if is_field(left) { right } else { left };
            // The same time can have another form.
            let text = literal.literal_text().filter(|text| !super::dates::is_like_time(text))?;
            (is_field(left) || is_field(right)).then(|| vec![format!("\"{text}\"")])
        }
        Kind::Pipe(field, test) if is_field(field) => Some(vec![searched_text(test)?.to_owned()]),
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

/// Returns the argument of a test such as `contains("late")`.
fn searched_text(test: &Expr) -> Option<&str> {
    let Kind::Compute(Computation::Builtin(_, arguments, name)) = &test.kind else { return None };
    match (name.as_str(), arguments.as_slice()) {
        ("contains" | "startswith" | "endswith", [part]) => part.literal_text(),
        _ => None,
    }
}

fn is_field(expr: &Expr) -> bool {
    matches!(&expr.kind, Kind::Members(names) if names.len() > 1 && names[0] == "value")
}

fn is_false(expr: &Expr) -> bool {
    matches!(expr.kind, Kind::Empty) || matches!(expr.literal(), Some(Literal::Bool(false)))
}

/// Returns whether an object is UTF-8 without escapes, every string is closed, no brace closes within
/// one, and as many braces close as open. No truncated object is like that.
fn is_closed_text(json: &[u8]) -> bool {
    // The counts of a block must fit into a byte.
    const BLOCK_LEN: usize = 128;
    const TOP_BIT: u8 = 0x80;
    let (blocks, rest) = json.as_chunks::<BLOCK_LEN>();
    let mut last = [0; BLOCK_LEN];
    last[..rest.len()].copy_from_slice(rest);

    let mut open_braces = 0_isize;
    // The top bit is set for a byte that is not ASCII, and the lowest for a backslash.
    let mut unusual = 0_u8;
    // All bits are set within a string.
    let mut in_string = 0_u64;
    let mut quoted_braces = 0_u64;
    for block in blocks.iter().chain([&last]) {
        let mut quotes = [0_u8; BLOCK_LEN];
        let mut braces = [0_u8; BLOCK_LEN];
        let mut opened = 0_u8;
        let mut closed = 0_u8;
        // The compiler turns this loop into vector instructions.
        for ((&byte, quote), brace) in block.iter().zip(&mut quotes).zip(&mut braces) {
            *quote = u8::from(byte == b'"') * TOP_BIT;
            *brace = u8::from(byte == b'}') * TOP_BIT;
            opened += u8::from(byte == b'{');
            closed += u8::from(byte == b'}');
            unusual |= (byte & TOP_BIT) | u8::from(byte == b'\\');
        }
        open_braces += isize::from(opened) - isize::from(closed);
        for (quotes, braces) in quotes.as_chunks::<8>().0.iter().zip(braces.as_chunks::<8>().0) {
            // The product sums the quotes up to each byte, so its top bits say where that is odd.
            let quoted = u64::from_le_bytes(*quotes).wrapping_mul(splat(1)) ^ in_string;
            quoted_braces |= quoted & u64::from_le_bytes(*braces);
            in_string = (quoted.cast_signed() >> 63).cast_unsigned();
        }
    }
    let is_plain_text = unusual == 0 || (unusual == TOP_BIT && json::as_utf8(json).is_some());
    in_string == 0 && quoted_braces == 0 && open_braces == 0 && is_plain_text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_vector_pass_agrees_with_a_loop_over_bytes() {
        let pieces: [&[u8]; 10] =
            [b"\"", b"{", b"}", b"\\", b"\xff", b"\xc3\xa9", b"{}", b"\"a\"", b"\"{\"", b"\"}\""];
        let mut rng = fastrand::Rng::with_seed(1);
        let mut closed_count = 0;
        for _ in 0..3000 {
            let mut json = Vec::new();
            for _ in 0..rng.usize(..5) {
                let filler = [&b"x"[..], b"\"\"", b"{}"][rng.usize(..3)];
                json.extend(filler.repeat(rng.usize(..100)));
                json.extend_from_slice(pieces[rng.usize(..pieces.len())]);
            }
            let count = |wanted: u8| json.iter().filter(|byte| **byte == wanted).count();
            let mut strings = json.split(|byte| *byte == b'"').skip(1).step_by(2);
            let expected = count(b'"').is_multiple_of(2)
                && !strings.any(|string| string.contains(&b'}'))
                && count(b'{') == count(b'}')
                && count(b'\\') == 0
                && str::from_utf8(&json).is_ok();
            assert_eq!(is_closed_text(&json), expected, "{}", json.escape_ascii());
            closed_count += usize::from(expected);
        }
        assert!(closed_count > 500, "{closed_count}");
    }
}
