//! Patterns of names as clients write them: in the language of RE2, which Kafka's brokers use. Ours is nearly the same one; this owns the
//! differences, and that no pattern takes long to read. Must never know whose names they are.

use regex::{Regex, RegexBuilder, escape};
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{self, Ast, ClassAsciiKind, ClassSetItem, Flag};

/// The longest pattern, in bytes: some thousand names one beside the other. A coordinator does nothing else while it reads one.
const PATTERN_LEN_MAX: usize = 64 << 10;
/// How many characters there are.
const ALL: u64 = char::MAX as u64;
/// The most characters that the sets of a pattern may be made of, together: a named one such as `\pL` takes some KiB while it is read.
const SPAN_MAX: u64 = 1000 * ALL;
/// The same where case is ignored: that takes 10 ms for all characters, which no limit of the `regex` crate bounds.
const FOLDED_SPAN_MAX: u64 = 8 * ALL + ALL / 2;

/// Compiles a pattern, which has to match a whole name, into `bytes_max` bytes at most. `None`: it makes no sense, or is too large.
pub fn compile(pattern: &str, bytes_max: usize) -> Option<Regex> {
    if PATTERN_LEN_MAX < pattern.len() {
        return None;
    }
    let pattern = translated(pattern);
    // Read by itself: `a)|(b` makes sense only between our brackets.
    let cost = ast::visit(&Parser::new().parse(&pattern).ok()?, Cost::default()).ok()?;
    let span_max = if cost.folds { FOLDED_SPAN_MAX } else { SPAN_MAX };
    if span_max < cost.span {
        return None;
    }
    RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(bytes_max).dfa_size_limit(bytes_max).build().ok()
}

/// What it takes to compile a pattern, at most.
#[derive(Default)]
struct Cost {
    /// Whether case is ignored anywhere.
    folds: bool,
    /// How many characters its sets are made of. `[^a]` is made of one, for it is turned round last.
    span: u64,
}

/// A pattern has the flag `x`, which RE2 lacks: under it sets are not where [`translated`] has seen them, and may lie deep within each other.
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
        self.folds |= sets(Flag::CaseInsensitive);
        self.span += if matches!(part, Ast::ClassUnicode(_) | Ast::ClassPerl(_)) { ALL } else { 0 };
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), NotRe2> {
        self.span += match item {
            ClassSetItem::Empty(_) | ClassSetItem::Literal(_) | ClassSetItem::Union(_) => 0,
            ClassSetItem::Range(range) => u64::from(range.end.c).saturating_sub(range.start.c.into()),
            ClassSetItem::Ascii(set) if !set.negated => 0,
            // Only what stands for `\w` and its like lies within another set, and holds none itself.
            ClassSetItem::Bracketed(set) if !set.negated => 0,
            ClassSetItem::Ascii(_) | ClassSetItem::Bracketed(_) | ClassSetItem::Unicode(_) | ClassSetItem::Perl(_) => ALL,
        };
        Ok(())
    }
}

/// What these mean in RE2.
const ASCII_SETS: [(char, &str); 6] =
    [('d', "[0-9]"), ('D', "[^0-9]"), ('s', r"[\t\n\f\r ]"), ('S', r"[^\t\n\f\r ]"), ('w', "[0-9A-Za-z_]"), ('W', "[^0-9A-Za-z_]")];

/// The same pattern in the language of the `regex` crate, which knows neither `\Q…\E` nor octal numbers, takes `\w` for the letters of all
/// scripts, wants a brace that counts nothing to be escaped, and within `[…]` gives a meaning to `[`, `&&`, `~~`, `--` and a `-` behind `\w`.
fn translated(pattern: &str) -> String {
    let (mut out, mut rest) = (String::with_capacity(pattern.len()), pattern);
    while let Some(c) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix("\\Q") {
            let (literal, behind) = quoted.split_once("\\E").unwrap_or((quoted, ""));
            out.push_str(&escape(literal));
            rest = behind;
        } else if c == '\\' {
            rest = push_escape(rest, &mut out);
        } else if c == '[' {
            rest = push_class(rest, &mut out);
        } else {
            out.push_str(if c == '{' && !is_repetition(rest) { "\\" } else { "" });
            out.push(c);
            rest = &rest[c.len_utf8()..];
        }
    }
    out
}

/// Whether `{n}`, `{n,}` or `{n,m}` stands there.
fn is_repetition(text: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let Some((counts, _)) = text[1..].split_once('}') else { return false };
    let (from, to) = counts.split_once(',').unwrap_or((counts, ""));
    is_number(from) && (to.is_empty() || is_number(to))
}

/// Takes over the escape that the text begins with. Returns what is behind it.
fn push_escape<'a>(text: &'a str, out: &mut String) -> &'a str {
    let escaped = &text[1..];
    let octal_len = escaped.bytes().take(3).take_while(|byte| (b'0'..=b'7').contains(byte)).count();
    // One digit but 0 refers back to a group, which neither language has.
    if 1 < octal_len || escaped.starts_with('0') {
        let (digits, behind) = escaped.split_at(octal_len);
        let number = u32::from_str_radix(digits, 8).ok().and_then(char::from_u32).expect("three octal digits are a character");
        out.push_str(&escape(&number.to_string()));
        return behind;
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
    if let Some((_, set)) = ASCII_SETS.iter().find(|(name, _)| *name == c) {
        out.push_str(set);
        return &escaped[len..];
    }
    // `\p{Greek}`, `\pL` and `\x{41}` have with them what they name.
    if "pPx".contains(c) && escaped[len..].starts_with('{') {
        len = escaped.find('}').map_or(escaped.len(), |end| end + 1);
    } else if "pP".contains(c) {
        len += escaped[len..].chars().next().map_or(0, char::len_utf8);
    }
    out.push('\\');
    out.push_str(&escaped[..len]);
    &escaped[len..]
}

/// Takes over the `[…]` that the text begins with. Returns what is behind it.
fn push_class<'a>(text: &'a str, out: &mut String) -> &'a str {
    let opened = if text.starts_with("[^") { 2 } else { 1 };
    out.push_str(&text[..opened]);
    let mut rest = &text[opened..];
    let mut is_first = true;
    while !rest.is_empty() {
        if !is_first && let Some(behind) = rest.strip_prefix(']') {
            out.push(']');
            return behind;
        }
        is_first = false;
        if let Some(behind) = behind_named_set(rest) {
            out.push_str(&rest[..rest.len() - behind.len()]);
            rest = behind;
            continue;
        }
        let is_set = rest.starts_with('\\') && rest[1..].starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']);
        rest = push_member(rest, out);
        // A range, unless the `-` is the last one.
        if !is_set && let Some(to) = rest.strip_prefix('-').filter(|to| !to.is_empty() && !to.starts_with(']')) {
            out.push('-');
            rest = push_member(to, out);
        }
    }
    rest
}

/// What is behind the `[:alpha:]` or `[:^alpha:]` that the text begins with. Any other name would be read as a set within a set.
fn behind_named_set(text: &str) -> Option<&str> {
    let name = text.strip_prefix("[:^").or(text.strip_prefix("[:"))?;
    let (name, behind) = name.split_at(name.find(|c: char| !c.is_ascii_lowercase())?);
    ClassAsciiKind::from_name(name).and(behind.strip_prefix(":]"))
}

/// Takes over one character within `[…]`, or a set of them. Returns what is behind it.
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

    /// Which of these names a pattern matches; none where it is refused.
    fn check(pattern: &str, names: &[&str], expected: Option<&str>) {
        let matched =
            compile(pattern, 1 << 20).map(|regex| names.iter().copied().filter(|name| regex.is_match(name)).collect::<Vec<_>>().join(" "));
        assert_eq!(matched.as_deref(), expected, "{pattern} is {}", translated(pattern));
    }

    #[test]
    fn patterns_mean_what_re2_takes_them_for() {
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
    fn what_makes_no_sense_is_refused() {
        for pattern in
            ["a)|(b", "(", "[", "[a", "[^", "[]", "*", "\\", "a\\", "[\\", r"\1", r"(a)\1", r"\8", "[b-a]", r"\p{No", "a{2", r"\Qa\E)"]
        {
            let expected = (pattern == "a{2").then_some("");
            check(pattern, &["b"], expected);
        }
        // Reading it would take minutes.
        check(&r"\pL|".repeat(300_000), &["b"], None);
        // Each of these would take 10 ms.
        for wide in [r"\p{Any}", r"[\D]", "[[:^alpha:]]", r"[\x00-\x{10FFFF}]", "[a-\u{10FFFF}]"] {
            check(&format!("(?i){}", format!("{wide}|").repeat(8)), &["b"], Some(if wide.contains("alpha") { "" } else { "b" }));
            check(&format!("(?i){}", format!("{wide}|").repeat(9)), &["b"], None);
        }
        for hiding in [r"[[:\S:]]", r"(?x:[\x00- \x{10FFFF}])"] {
            check(&format!("(?i){}", format!("{hiding}|").repeat(20)), &["b"], None);
        }
        check(r"(?ix)[ ][ ]\p{Any}]]", &["b"], None);
        // These take no time.
        check(&format!("(?i){}", r"[^.]\S|".repeat(100)), &["ab"], Some("ab"));
        check(&format!(r"(?-i)\(?id:|{}", r"\pL|".repeat(9)), &["b", "id:"], Some("b id:"));
    }
}
