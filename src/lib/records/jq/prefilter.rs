//! Rejects most records of a `--where` that tests for a string with a byte search.
//!
//! In JSON without escapes, a string is written in only one way. So an object that lacks those
//! bytes cannot match. What remains is to show that it is not a bad record.

use std::ops::Range;

use jaq_core::ops::Cmp;
use memchr::memmem::Finder;

use super::expr::{Computation, Expr, Kind, Literal};
use crate::records::json::{self, Observer, Scanner};
use crate::schema::swar::splat;

/// With more strings to search for, parsing is faster.
const LITERALS_MAX: usize = 4;
const DEPTH_MAX: usize = 16;

pub(super) struct Prefilter {
    /// A value that meets the condition has at least one of these.
    literals: Vec<Finder<'static>>,
    /// The path of the field that the condition searches. It fails unless that is a string.
    searched_field: Option<Vec<String>>,
}

impl Prefilter {
    pub fn of(condition: &Expr) -> Option<Prefilter> {
        let finder = |text: &str| Finder::new(text).into_owned();
        if let Some(texts) = required(condition, 0).filter(|texts| texts.len() <= LITERALS_MAX) {
            let literals = texts.iter().map(|text| finder(&format!("\"{text}\""))).collect();
            return Some(Prefilter { literals, searched_field: None });
        }
        let (path, part) = first_search(condition, 0)?;
        Some(Prefilter { literals: vec![finder(part)], searched_field: Some(path.to_vec()) })
    }

    /// Returns whether this value certainly does not meet the condition.
    #[inline]
    pub fn rejects(&self, value: &[u8]) -> bool {
        let is_object = matches!(value, [b'{', .., b'}']);
        if !is_object || self.literals.iter().any(|literal| literal.find(value).is_some()) {
            return false;
        }
        match &self.searched_field {
            Some(path) => has_string_at(value, path),
            None => is_closed_text(value),
        }
    }
}

/// Returns the path in the value if the expression is one of its fields.
fn field_path(expr: &Expr) -> Option<&[String]> {
    let Kind::Members(names) = &expr.kind else { return None };
    let (root, path) = names.split_first()?;
    (root == "value" && !path.is_empty()).then_some(path)
}

fn is_false(expr: &Expr) -> bool {
    matches!(expr.kind, Kind::Empty) || matches!(expr.literal(), Some(Literal::Bool(false)))
}

/// Returns the path and the text of a test such as `.value.note | contains("late")`, if the
/// expression evaluates nothing else unless that holds.
fn first_search(expr: &Expr, depth: usize) -> Option<(&[String], &str)> {
    match &expr.kind {
        _ if depth > DEPTH_MAX => None,
        Kind::Pipe(field, test) => {
            let Kind::Compute(Computation::Builtin(_, arguments, name)) = &test.kind else {
                return None;
            };
            match (name.as_str(), arguments.as_slice()) {
                ("contains" | "startswith" | "endswith", [part]) => {
                    field_path(field).zip(part.literal_text())
                }
                _ => None,
            }
        }
        // `select` and `and`
        Kind::If { condition, otherwise, .. } if is_false(otherwise) => {
            first_search(condition, depth + 1)
        }
        _ => None,
    }
}

/// Returns strings of which the value has one if the expression has a true result.
fn required(expr: &Expr, depth: usize) -> Option<Vec<&str>> {
    let is_field = |expr: &Expr| field_path(expr).is_some();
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

/// Returns whether an object is valid JSON without escapes, and has a string at `path`.
fn has_string_at(json: &[u8], path: &[String]) -> bool {
    if memchr::memchr(b'\\', json).is_some() {
        return false;
    }
    let mut scanner = Scanner::new(json);
    let mut field = FieldFinder { json, path, depth: 0, path_depth: 1, is_string: false };
    let is_json = scanner.visit_value(0, &mut field).is_ok() && scanner.is_at_end();
    is_json && field.is_string && json::as_utf8(json).is_some()
}

/// Follows a path while an object is scanned. Of two members with one name, the last counts.
struct FieldFinder<'a> {
    json: &'a [u8],
    path: &'a [String],
    /// The number of open arrays and objects.
    depth: usize,
    /// How many of those are on the path, including the outermost.
    path_depth: usize,
    is_string: bool,
}

impl FieldFinder<'_> {
    #[inline(always)]
    fn is_on_path(&self, quoted_name: Range<usize>) -> bool {
        self.depth == self.path_depth
            && self.path.get(self.depth - 1).is_some_and(|name| {
                quoted_name.len() == name.len() + 2
                    && self.json[quoted_name.start + 1..].starts_with(name.as_bytes())
            })
    }
}

impl Observer for FieldFinder<'_> {
    #[inline(always)]
    fn scalar(&mut self, name: Range<usize>, value: Range<usize>) {
        if self.is_on_path(name) {
            self.is_string = self.depth == self.path.len() && self.json[value.start] == b'"';
        }
    }

    #[inline(always)]
    fn open(&mut self, name: Range<usize>, _start: usize) {
        if self.is_on_path(name) {
            self.is_string = false;
            self.path_depth += 1;
        }
        self.depth += 1;
    }

    #[inline(always)]
    fn close(&mut self, _end: usize) {
        self.depth -= 1;
        self.path_depth = self.path_depth.min(self.depth.max(1));
    }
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
