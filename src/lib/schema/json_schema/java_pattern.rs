//! Translates regular expressions from Java's dialect, which Confluent's registry and serializers
//! use, for the validator.

use jsonschema::PatternOptions;
use serde_json::json;

const CLASS_DEPTH_MAX: usize = 16;
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// Java's `\p{NAME}` classes that hold only ASCII.
const POSIX_CLASSES: [(&str, &str); 13] = [
    ("ASCII", r"\x00-\x7F"),
    ("Alnum", "0-9A-Za-z"),
    ("Alpha", "A-Za-z"),
    ("Blank", r" \t"),
    ("Cntrl", r"\x00-\x1F\x7F"),
    ("Digit", "0-9"),
    ("Graph", "!-~"),
    ("Lower", "a-z"),
    ("Print", " -~"),
    ("Punct", r"!-/:-@\[-`{-~"),
    ("Space", r" \t-\r"),
    ("Upper", "A-Z"),
    ("XDigit", "0-9A-Fa-f"),
];

/// Whether `pattern` is in the dialect that JSON Schema specifies.
pub(super) fn is_ecma(pattern: &str) -> bool {
    // The meta-schema accepts any name in `\p{NAME}`.
    let is_posix = |rest: &str| {
        rest.split_once('}')
            .is_some_and(|(name, _)| POSIX_CLASSES.iter().any(|(known, _)| *known == name))
    };
    let has_posix_class =
        [r"\p{", r"\P{"].iter().any(|start| pattern.split(start).skip(1).any(is_posix));
    !has_posix_class && jsonschema::draft7::meta::is_valid(&json!({ "pattern": pattern }))
}

/// Whether the validator can run `pattern`. It also knows some syntax beyond ECMA 262, such as
/// `(?i)`.
pub(super) fn compiles(pattern: &str) -> bool {
    let options = jsonschema::options()
        .with_pattern_options(PatternOptions::fancy_regex().size_limit(COMPILED_BYTES_MAX));
    options.should_validate_formats(false).build(&json!({ "pattern": pattern })).is_ok()
}

/// Returns `None` for an unterminated class or escape. Other errors are left for [`compiles`] to
/// find.
pub(super) fn translate(pattern: &str) -> Option<String> {
    let mut rest = Rest(pattern);
    let mut out = String::new();
    while let Some(next) = rest.next_char() {
        match next {
            '\\' => out += &rest.escape()?,
            '[' => out += &rest.class(0)?,
            // An atomic group only limits backtracking, so a plain one matches at least as much.
            '(' if rest.skip("?>") => out += "(?:",
            other => out.push(other),
        }
    }
    Some(out)
}

/// The part of a pattern that is not translated yet.
struct Rest<'a>(&'a str);

impl Rest<'_> {
    /// Translates what follows a backslash. The result starts with `[` or `(` if it cannot stand
    /// inside a class.
    fn escape(&mut self) -> Option<String> {
        Some(match self.next_char()? {
            'Q' => {
                let (quoted, rest) = self.0.split_once(r"\E").unwrap_or((self.0, ""));
                self.0 = rest;
                regex::escape(quoted)
            }
            letter @ ('p' | 'P') if self.skip("{") => {
                let (name, rest) = self.0.split_once('}')?;
                self.0 = rest;
                match POSIX_CLASSES.iter().find(|(known, _)| *known == name) {
                    Some((_, ranges)) => {
                        format!("[{}{ranges}]", if letter == 'P' { "^" } else { "" })
                    }
                    None => format!(r"\{letter}{{{name}}}"),
                }
            }
            'e' => r"\x1B".to_owned(),
            'h' => r"[\t\p{Zs}]".to_owned(),
            'R' => r"(?:\r\n|[\n-\r\x85\u2028\u2029])".to_owned(),
            'Z' => r"(?:\n?\z)".to_owned(),
            letter if letter.is_ascii_alphanumeric() => format!(r"\{letter}"),
            literal => regex::escape(&literal.to_string()),
        })
    }

    /// Translates what follows `[`. Nested classes become alternatives, and intersections become
    /// lookaheads.
    fn class(&mut self, depth: usize) -> Option<String> {
        let negation = if self.skip("^") { "^" } else { "" };
        let mut lookaheads = String::new();
        let mut atoms = String::new();
        let mut alternatives = Vec::new();
        let mut is_first = true;
        let mut follows_set = false;

        loop {
            let item = match self.next_char()? {
                ']' if !is_first => break,
                '[' if depth >= CLASS_DEPTH_MAX => return None,
                '[' => self.class(depth + 1)?,
                '&' if self.skip("&") => {
                    let operand =
                        union(std::mem::take(&mut atoms), std::mem::take(&mut alternatives));
                    lookaheads += &format!("(?={operand})");
                    continue;
                }
                '\\' => self.escape()?,
                // Next to a set such as `\w`, a hyphen is not a range.
                '-' if !follows_set && !atoms.is_empty() && !is_set(self.0) => "-".to_owned(),
                literal => regex::escape(&literal.to_string()),
            };
            is_first = false;
            follows_set = is_set(&item);
            if item.starts_with(['[', '(']) { alternatives.push(item) } else { atoms += &item }
        }

        if lookaheads.is_empty() && alternatives.is_empty() {
            return Some(format!("[{negation}{atoms}]"));
        }
        let expression = lookaheads + &union(atoms, alternatives);
        Some(if negation.is_empty() {
            format!("(?:{expression})")
        } else {
            format!(r"(?:(?!{expression})[\s\S])")
        })
    }

    fn next_char(&mut self) -> Option<char> {
        let next = self.0.chars().next()?;
        self.0 = &self.0[next.len_utf8()..];
        Some(next)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.0.strip_prefix(prefix) else { return false };
        self.0 = rest;
        true
    }
}

/// Whether `text` starts with something that stands for several characters.
fn is_set(text: &str) -> bool {
    text.starts_with('[')
        || text
            .strip_prefix('\\')
            .is_some_and(|rest| rest.starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P', 'h']))
}

fn union(atoms: String, mut alternatives: Vec<String>) -> String {
    if !atoms.is_empty() {
        alternatives.push(format!("[{atoms}]"));
    }
    format!("(?:{})", alternatives.join("|"))
}
