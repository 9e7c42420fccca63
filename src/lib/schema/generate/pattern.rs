//! Turns a regular expression into a grammar of strings that are likely to match it. Anchors and
//! look-arounds are ignored, so the caller must check the strings.

use regex_syntax::hir::{Class, Hir, HirKind};

use super::text::{TEXT_BYTES_MAX, Text};

/// A class with more printable characters than this, such as `.`, yields only letters and digits.
const NARROW_CLASS_MAX: usize = 80;

/// Returns `None` if the pattern cannot be parsed, or matches nothing short enough. A repetition
/// such as `+` runs at most `extra` times more than it must.
pub(in crate::schema) fn text_for(pattern: &str, extra: usize) -> Option<Text> {
    let hir = regex_syntax::parse(&without_look_arounds(pattern)).ok()?;
    if hir.properties().minimum_len()? > TEXT_BYTES_MAX {
        return None;
    }
    convert(&hir, extra)
}

fn convert(hir: &Hir, extra: usize) -> Option<Text> {
    Some(match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => Text::literal(""),
        HirKind::Literal(literal) => Text::literal(str::from_utf8(&literal.0).ok()?),
        HirKind::Class(class) => Text::Char(characters(class)?),
        HirKind::Capture(capture) => convert(&capture.sub, extra)?,
        HirKind::Repetition(repetition) => {
            let min = repetition.min as usize;
            let max = repetition.max.map_or(usize::MAX, |max| max as usize).min(min + extra);
            Text::Repeat(Box::new(convert(&repetition.sub, extra)?), min..=max)
        }
        HirKind::Concat(parts) => {
            Text::Sequence(parts.iter().map(|part| convert(part, extra)).collect::<Option<_>>()?)
        }
        HirKind::Alternation(parts) => {
            let parts = Vec::from_iter(parts.iter().filter_map(|part| convert(part, extra)));
            (!parts.is_empty()).then_some(Text::Choice(parts))?
        }
    })
}

/// Returns the most readable characters of a class.
fn characters(class: &Class) -> Option<Vec<char>> {
    let class = match class {
        Class::Unicode(class) => class.clone(),
        Class::Bytes(class) => class.to_unicode_class()?,
    };
    let all = || class.iter().flat_map(|range| range.start()..=range.end());
    let mut chars = Vec::from_iter(all().take_while(char::is_ascii).filter(|c| !c.is_control()));
    if chars.len() > NARROW_CLASS_MAX {
        chars.retain(char::is_ascii_alphanumeric);
    }
    if chars.is_empty() {
        chars.extend(all().take(NARROW_CLASS_MAX));
    }
    (!chars.is_empty()).then_some(chars)
}

/// Removes the groups that `regex_syntax` rejects.
fn without_look_arounds(pattern: &str) -> String {
    let mut out = String::new();
    // The open groups of the look-around that is being removed.
    let mut depth = 0;
    let mut is_escaped = false;
    let mut is_in_class = false;
    for (at, c) in pattern.char_indices() {
        let was_inside = depth > 0;
        let starts_one =
            || ["(?=", "(?!", "(?<=", "(?<!"].iter().any(|start| pattern[at..].starts_with(start));
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '[' | ']' => is_in_class = c == '[',
            '(' if !is_in_class && (was_inside || starts_one()) => depth += 1,
            ')' if !is_in_class && was_inside => depth -= 1,
            _ => (),
        }
        if !was_inside && depth == 0 {
            out.push(c);
        }
    }
    out
}
