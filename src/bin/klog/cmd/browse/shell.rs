//! Breaks a shell command into lines that still form the same command when they are pasted.

use unicode_width::UnicodeWidthStr as _;

/// What a line needs at its end: a wide character, a closing quote and a backslash.
const RESERVED_CELLS: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quote {
    None,
    Single,
    Double,
    /// `$'…'`.
    Escaping,
}

/// A character, or an escape sequence that must stay on one line.
struct Unit<'a> {
    text: &'a str,
    /// The quote that is open before it.
    quote: Quote,
}

/// Breaks between words if possible, and within a word that is longer than a line.
pub fn break_lines(command: &str, width: usize) -> Vec<String> {
    let limit = width.saturating_sub(RESERVED_CELLS);
    let units = units(command);
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in units.split(|unit| unit.text == " " && unit.quote == Quote::None) {
        let word_width: usize = word.iter().map(|unit| unit.text.width()).sum();
        if !line.is_empty() {
            line.push(' ');
            if line.width() + word_width > limit {
                lines.push(std::mem::take(&mut line) + "\\");
            }
        }
        for unit in word {
            if line.width() + unit.text.width() > limit && !line.is_empty() {
                let (end, start) = match unit.quote {
                    Quote::None | Quote::Double => ("\\", ""),
                    Quote::Single => ("'\\", "'"),
                    Quote::Escaping => ("'\\", "$'"),
                };
                lines.push(std::mem::replace(&mut line, start.to_owned()) + end);
            }
            line.push_str(unit.text);
        }
    }
    lines.push(line);
    lines
}

fn units(mut rest: &str) -> Vec<Unit<'_>> {
    let mut units = Vec::new();
    let mut quote = Quote::None;
    while !rest.is_empty() {
        let (chars_count, next_quote) = match (quote, rest.as_bytes()) {
            (Quote::None, [b'$', b'\'', ..]) => (2, Quote::Escaping),
            (Quote::None, [b'\'', ..]) => (1, Quote::Single),
            (Quote::None, [b'"', ..]) => (1, Quote::Double),
            (Quote::Single | Quote::Escaping, [b'\'', ..]) | (Quote::Double, [b'"', ..]) => {
                (1, Quote::None)
            }
            (Quote::Escaping, [b'\\', b'x', ..]) => (4, quote),
            (Quote::Escaping, [b'\\', b'u', ..]) => (6, quote),
            (Quote::Escaping, [b'\\', b'U', ..]) => (10, quote),
            (Quote::None | Quote::Double | Quote::Escaping, [b'\\', ..]) => (2, quote),
            _ => (1, quote),
        };
        let len = rest.chars().take(chars_count).map(char::len_utf8).sum();
        let (text, after) = rest.split_at(len);
        units.push(Unit { text, quote });
        quote = next_quote;
        rest = after;
    }
    units
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn shell_reads_the_same_words_at_every_width() {
        let command = r#"printf '%s|' 'try (.a == "b  c")' "it's \"注文\"" $'a\'\x41\n b' plain"#;
        let widths = 10..40;
        let mut script = String::new();
        for width in widths.clone() {
            let lines = break_lines(command, width);
            assert!(lines.iter().all(|line| line.width() <= width), "{lines:#?}");
            script += &(lines.join("\n") + "\n");
        }
        let output = Command::new("bash").args(["-c", &script]).output().unwrap();
        let expected = "try (.a == \"b  c\")|it's \"注文\"|a'A\n b|plain|";
        assert_eq!(String::from_utf8(output.stdout).unwrap(), expected.repeat(widths.len()));
    }
}
