//! Compiles the regular expressions that clients send.
//!
//! Kafka's brokers use RE2 syntax. This module translates it to the slightly different syntax of
//! the `regex` crate, and rejects patterns that would be slow to compile.

use regex::{Regex, RegexBuilder, escape};
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{self, Ast, ClassAsciiKind, ClassSetItem, Flag};

/// Maximum pattern length in bytes, enough for a few thousand alternatives. A coordinator is
/// blocked while it compiles a pattern.
const PATTERN_LEN_MAX: usize = 64 << 10;
/// The number of Unicode code points.
const CODE_POINTS: u64 = char::MAX as u64;
/// Maximum total code points in a pattern's character classes, its *span*. A named class such as
/// `\pL` counts as all code points, because it needs several KiB during compilation.
const SPAN_MAX: u64 = 1000 * CODE_POINTS;
/// Replaces [`SPAN_MAX`] for case-insensitive patterns. Folding all code points takes 10 ms, and no
/// limit of the `regex` crate bounds that.
const FOLDED_SPAN_MAX: u64 = 8 * CODE_POINTS + CODE_POINTS / 2;

/// Compiles an RE2 pattern that must match a whole name. Returns `None` if it is invalid, too
/// expensive, or needs more than `bytes_max` bytes.
pub fn compile(pattern: &str, bytes_max: usize) -> Option<Regex> {
    if pattern.len() > PATTERN_LEN_MAX {
        return None;
    }
    let pattern = translate(pattern);
    // Parse it before wrapping it: `a)|(b` is valid only inside the group that is added below.
    let cost = ast::visit(&Parser::new().parse(&pattern).ok()?, Cost::default()).ok()?;
    let span_max = if cost.is_case_insensitive { FOLDED_SPAN_MAX } else { SPAN_MAX };
    if cost.span > span_max {
        return None;
    }
    RegexBuilder::new(&format!("^(?:{pattern})$"))
        .size_limit(bytes_max)
        .dfa_size_limit(bytes_max)
        .build()
        .ok()
}

/// An upper bound on the cost of compiling a pattern.
#[derive(Default)]
struct Cost {
    /// Whether any part of the pattern is case-insensitive.
    is_case_insensitive: bool,
    /// Total code points in its character classes. Negation is applied last, so `[^a]` counts like
    /// `[a]`.
    span: u64,
}

/// The pattern uses the flag `x`, which RE2 lacks. With that flag, `regex` may end a `[…]`
/// elsewhere than [`translate`] did, which would allow deeply nested classes.
struct NotRe2;

impl ast::Visitor for Cost {
    type Output = Cost;
    type Err = NotRe2;

    fn finish(self) -> Result<Cost, NotRe2> {
        Ok(self)
    }

    fn visit_pre(&mut self, part: &Ast) -> Result<(), NotRe2> {
        let flags = match part {
            Ast::Flags(set) => Some(&set.flags),
            Ast::Group(group) => group.flags(),
            _ => None,
        };
        let sets = |flag| flags.and_then(|flags| flags.flag_state(flag)) == Some(true);
        if sets(Flag::IgnoreWhitespace) {
            return Err(NotRe2);
        }
        self.is_case_insensitive |= sets(Flag::CaseInsensitive);
        self.span +=
            if matches!(part, Ast::ClassUnicode(_) | Ast::ClassPerl(_)) { CODE_POINTS } else { 0 };
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), NotRe2> {
        self.span += match item {
            ClassSetItem::Empty(_) | ClassSetItem::Literal(_) | ClassSetItem::Union(_) => 0,
            ClassSetItem::Range(range) => {
                u64::from(range.end.c).saturating_sub(range.start.c.into())
            }
            ClassSetItem::Ascii(set) if !set.negated => 0,
            // A nested class can only be the translation of `\w` or similar, which contains no
            // further class.
            ClassSetItem::Bracketed(set) if !set.negated => 0,
            ClassSetItem::Ascii(_)
            | ClassSetItem::Bracketed(_)
            | ClassSetItem::Unicode(_)
            | ClassSetItem::Perl(_) => CODE_POINTS,
        };
        Ok(())
    }
}

/// RE2's ASCII-only definitions of the Perl classes.
const ASCII_CLASSES: [(char, &str); 6] = [
    ('d', "[0-9]"),
    ('D', "[^0-9]"),
    ('s', r"[\t\n\f\r ]"),
    ('S', r"[^\t\n\f\r ]"),
    ('w', "[0-9A-Za-z_]"),
    ('W', "[^0-9A-Za-z_]"),
];

/// Translates an RE2 pattern for the `regex` crate, which differs as follows:
///
/// - It supports neither `\Q…\E` nor octal escapes.
/// - Its `\w`, `\d` and `\s` match Unicode.
/// - A `{` that starts no repetition must be escaped.
/// - Inside `[…]`, it treats `[`, `&&`, `~~`, `--` and a `-` after `\w` specially.
fn translate(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some(c) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix("\\Q") {
            let (literal, after) = quoted.split_once("\\E").unwrap_or((quoted, ""));
            out.push_str(&escape(literal));
            rest = after;
        } else if c == '\\' {
            rest = push_escape(rest, &mut out);
        } else if c == '[' {
            rest = push_class(rest, &mut out);
        } else {
            if c == '{' && !is_repetition(rest) {
                out.push('\\');
            }
            out.push(c);
            rest = &rest[c.len_utf8()..];
        }
    }
    out
}

/// Returns whether `text` starts with `{n}`, `{n,}` or `{n,m}`.
fn is_repetition(text: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let Some((counts, _)) = text[1..].split_once('}') else { return false };
    let (from, to) = counts.split_once(',').unwrap_or((counts, ""));
    is_number(from) && (to.is_empty() || is_number(to))
}

/// Translates the escape at the start of `text`, and returns the rest.
fn push_escape<'a>(text: &'a str, out: &mut String) -> &'a str {
    let escaped = &text[1..];
    let octal_len = escaped.bytes().take(3).take_while(|byte| (b'0'..=b'7').contains(byte)).count();
    // A single digit other than 0 is a backreference, which neither syntax supports.
    if octal_len > 1 || escaped.starts_with('0') {
        let (digits, after) = escaped.split_at(octal_len);
        let number = u32::from_str_radix(digits, 8)
            .ok()
            .and_then(char::from_u32)
            .expect("three octal digits are a valid code point");
        out.push_str(&escape(&number.to_string()));
        return after;
    }

    let Some(c) = escaped.chars().next() else {
        out.push('\\');
        return "";
    };
    let mut len = c.len_utf8();
    if c.is_ascii_punctuation() {
        out.push_str(&escape(&escaped[..len]));
        return &escaped[len..];
    }
    if let Some((_, set)) = ASCII_CLASSES.iter().find(|(name, _)| *name == c) {
        out.push_str(set);
        return &escaped[len..];
    }

    // Include the argument of `\p{Greek}`, `\pL` and `\x{41}`.
    if "pPx".contains(c) && escaped[len..].starts_with('{') {
        len = escaped.find('}').map_or(escaped.len(), |end| end + 1);
    } else if "pP".contains(c) {
        len += escaped[len..].chars().next().map_or(0, char::len_utf8);
    }
    out.push('\\');
    out.push_str(&escaped[..len]);
    &escaped[len..]
}

/// Translates the `[…]` at the start of `text`, and returns the rest.
fn push_class<'a>(text: &'a str, out: &mut String) -> &'a str {
    let opened = if text.starts_with("[^") { 2 } else { 1 };
    out.push_str(&text[..opened]);
    let mut rest = &text[opened..];
    let mut is_first = true;
    while !rest.is_empty() {
        if !is_first && let Some(after) = rest.strip_prefix(']') {
            out.push(']');
            return after;
        }
        is_first = false;
        if let Some(after) = strip_named_class(rest) {
            out.push_str(&rest[..rest.len() - after.len()]);
            rest = after;
            continue;
        }

        let is_set = rest.starts_with('\\')
            && rest[1..].starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']);
        rest = push_member(rest, out);
        // A `-` starts a range unless it is the last character of the class.
        if !is_set
            && let Some(to) =
                rest.strip_prefix('-').filter(|to| !to.is_empty() && !to.starts_with(']'))
        {
            out.push('-');
            rest = push_member(to, out);
        }
    }
    rest
}

/// Strips a leading `[:alpha:]` or `[:^alpha:]`. Unknown names are not stripped, because `regex`
/// would parse them as a nested class.
fn strip_named_class(text: &str) -> Option<&str> {
    let name = text.strip_prefix("[:^").or(text.strip_prefix("[:"))?;
    let (name, after) = name.split_at(name.find(|c: char| !c.is_ascii_lowercase())?);
    ClassAsciiKind::from_name(name).and(after.strip_prefix(":]"))
}

/// Translates one character or escape inside `[…]`, and returns the rest.
fn push_member<'a>(text: &'a str, out: &mut String) -> &'a str {
    if text.starts_with('\\') {
        return push_escape(text, out);
    }
    let len = text.chars().next().map_or(0, char::len_utf8);
    out.push_str(&escape(&text[..len]));
    &text[len..]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts which of `names` match. `expected` is `None` if the pattern must be rejected.
    fn check(pattern: &str, names: &[&str], expected: Option<&str>) {
        let matched = compile(pattern, 1 << 20).map(|regex| {
            names.iter().copied().filter(|name| regex.is_match(name)).collect::<Vec<_>>().join(" ")
        });
        assert_eq!(matched.as_deref(), expected, "{pattern} is {}", translate(pattern));
    }

    #[test]
    fn patterns_have_re2_semantics() {
        let orders = ["orders.eu", "orders.eu-1", "ordersXeu", "orders"];
        check(r"\Qorders.eu\E.*", &orders, Some("orders.eu orders.eu-1"));
        check(r"\Qorders.eu", &orders, Some("orders.eu"));
        check(r"orders\Q\E", &orders, Some("orders"));
        check(r"[\w-.]+", &orders, Some("orders.eu orders.eu-1 ordersXeu orders"));
        check(r"[\w-]{1,249}|\w{1,64}\W\D\S", &orders, Some("orders.eu ordersXeu orders"));
        check(r"[\pL-.]+", &orders, Some("orders.eu ordersXeu orders"));
        check(r"[^\W\d]+|\PLrders|orders\s", &orders, Some("ordersXeu orders"));
        check(r"orders[.-X]eu", &orders, Some("orders.eu ordersXeu"));
        check(r"orders(\.|X)eu(-\d{1,3})?", &orders, Some("orders.eu orders.eu-1 ordersXeu"));
        check(r"[[:alpha:]]+|orders\.[^-]+", &orders, Some("orders.eu ordersXeu orders"));
        check(r"\x{6f}rders\p{Lu}.*|\x6frders", &orders, Some("ordersXeu orders"));
        let letters = ["A", "a", "aa", "-", "b", "a{", "a{,5}", "aaa", "&", "[", "]", "^"];
        check(r"\101", &letters, Some("A"));
        check(r"[\101-\102]", &letters, Some("A"));
        check(r"a{", &letters, Some("a{"));
        check(r"a{,5}", &letters, Some("a{,5}"));
        check(r"a{2,}", &letters, Some("aa aaa"));
        check(r"a{2}", &letters, Some("aa"));
        check(r"[a&&b]", &letters, Some("a b &"));
        check(r"[[a]", &letters, Some("a ["));
        check(r"[]a]", &letters, Some("a ]"));
        check(r"[^]a]", &letters, Some("A - b & [ ^"));
        check(r"[a-]", &letters, Some("a -"));
        check(r"[a^-]", &letters, Some("a - ^"));
        check(r"\[|\-|\&", &letters, Some("- & ["));
        check("a|ab|(?i)A", &letters, Some("A a"));
        check("ä|\\w", &["ä", "ö", "a"], Some("ä a"));
    }

    #[test]
    fn invalid_and_expensive_patterns_are_rejected() {
        for pattern in [
            "a)|(b", "(", "[", "[a", "[^", "[]", "*", "\\", "a\\", "[\\", r"\1", r"(a)\1", r"\8",
            "[b-a]", r"\p{No", "a{2", r"\Qa\E)",
        ] {
            let expected = (pattern == "a{2").then_some("");
            check(pattern, &["b"], expected);
        }
        // Compiling this would take minutes.
        check(&r"\pL|".repeat(300_000), &["b"], None);
        // Each of these would take 10 ms.
        for wide in [r"\p{Any}", r"[\D]", "[[:^alpha:]]", r"[\x00-\x{10FFFF}]", "[a-\u{10FFFF}]"] {
            check(
                &format!("(?i){}", format!("{wide}|").repeat(8)),
                &["b"],
                Some(if wide.contains("alpha") { "" } else { "b" }),
            );
            check(&format!("(?i){}", format!("{wide}|").repeat(9)), &["b"], None);
        }
        for hiding in [r"[[:\S:]]", r"(?x:[\x00- \x{10FFFF}])"] {
            check(&format!("(?i){}", format!("{hiding}|").repeat(20)), &["b"], None);
        }
        check(r"(?ix)[ ][ ]\p{Any}]]", &["b"], None);
        // These are cheap.
        check(&format!("(?i){}", r"[^.]\S|".repeat(100)), &["ab"], Some("ab"));
        check(&format!(r"(?-i)\(?id:|{}", r"\pL|".repeat(9)), &["b", "id:"], Some("b id:"));
    }
}
