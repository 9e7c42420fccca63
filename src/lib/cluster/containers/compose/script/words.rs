//! Expands the words of a script, and imitates the few text tools that init scripts use to take
//! lists of topics apart.

use super::super::shell::construct_end;
use super::super::variables::name_len;
use super::state::{Reader, SEPARATOR, STEP_WORK, UNKNOWN};

/// The most numbers that `seq` or `{1..N}` yields.
const RANGE_MAX: u32 = 10_000;

impl Reader<'_> {
    /// Expands words into arguments.
    pub(super) fn fields(&mut self, words: &[String]) -> Vec<String> {
        let mut fields = Vec::new();
        let mut pending = words.iter().rev().cloned().collect::<Vec<_>>();
        while let Some(word) = pending.pop() {
            if !self.spend(word.len()) {
                break;
            }
            if let Some((before, items, after)) = braces(&word) {
                let is_within_limits = self.spend(items.len() * (word.len() + STEP_WORK));
                if is_within_limits {
                    pending.extend(items.iter().rev().map(|item| format!("{before}{item}{after}")));
                    continue;
                }
            }
            let expanded = self.expand(&word, true);
            fields.extend(expanded);
        }
        fields
    }

    /// Expands a word that is not split, such as the value of an assignment.
    pub(super) fn word(&mut self, word: &str) -> String {
        self.expand(word, false).join(" ")
    }

    pub(super) fn separators(&self) -> String {
        self.variables.get("IFS").map_or(" \t\n", String::as_str).to_owned() + SEPARATOR
    }

    pub(super) fn split<'t>(&self, text: &'t str) -> Vec<&'t str> {
        let separators = self.separators();
        text.split(|c| separators.contains(c)).filter(|field| !field.is_empty()).collect()
    }

    fn expand(&mut self, mut word: &str, splits: bool) -> Vec<String> {
        // The expansion, with a separator between fields.
        let mut text = String::new();
        let mut is_quoted = false;
        let has_quotes = word.contains(['"', '\'']);
        self.depth += 1;
        while let Some(first) = word.chars().next() {
            if !self.spend(1) {
                break;
            }

            let construct = || {
                &word[..word
                    .ceil_char_boundary(construct_end(word.as_bytes(), 0, 0).unwrap_or(word.len()))]
            };
            let mut used = &word[..first.len_utf8()];
            match first {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => {
                    used = construct();
                    text += used.trim_matches('\'');
                }
                '$' if !is_quoted && word.starts_with("$'") => {
                    used = &word[..construct_end(word.as_bytes(), 1, 0).unwrap_or(word.len())];
                    text += &used[1..].trim_matches('\'').replace("\\n", "\n").replace("\\t", "\t");
                }
                '\\' => {
                    used = construct();
                    let is_escape = !is_quoted || used.ends_with(['$', '`', '"', '\\', '\n']);
                    text += if is_escape { used[1..].trim_start_matches('\n') } else { used };
                }
                '$' | '`' => {
                    let is_special =
                        word[1..].starts_with(|c: char| c.is_ascii_digit() || "@*#?!$".contains(c));
                    let is_bare = first == '$' && !word[1..].starts_with(['(', '{']);
                    used = if is_bare {
                        &word[..=name_len(&word[1..]).max(is_special.into())]
                    } else {
                        construct()
                    };
                    let value = self.substitute(used);
                    let value = self.spend_on(value);
                    let separators =
                        if splits && !is_quoted { self.separators() } else { String::new() };
                    text += &value.replace(|c| separators.contains(c), SEPARATOR);
                }
                _ => text.push(first),
            }
            word = &word[used.len()..];
        }
        self.depth -= 1;
        text.split(SEPARATOR)
            .filter(|field| has_quotes || !field.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Returns the value of `$NAME`, `${…}`, `$(…)` or `$((…))`, if it is known.
    fn substitute(&mut self, text: &str) -> Option<String> {
        let between = |start: &str, end: &str| text.strip_prefix(start)?.strip_suffix(end);
        if let Some(product) = between("$((", "))") {
            let factor = |text: &str| {
                self.variables
                    .get(text.trim_start_matches('$'))
                    .map_or(text, String::as_str)
                    .parse::<i64>()
                    .ok()
            };
            return product
                .split('*')
                .try_fold(1_i64, |all, text| all.checked_mul(factor(text.trim())?))
                .map(|all| all.to_string());
        }
        if let Some(script) = between("$(", ")").or(between("`", "`")) {
            self.text(script);
            self.jump = None;
            return Some(self.output.trim_end_matches('\n').to_owned());
        }
        match between("${", "}").unwrap_or(&text[1..]) {
            "" => Some(text.to_owned()),
            parameter => self.parameter(parameter),
        }
    }

    /// Returns the value of `NAME[INDEX]MODIFIER`, the inside of `${…}`, if it is known.
    fn parameter(&mut self, text: &str) -> Option<String> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (name, modifier) = text.split_at_checked(name_len(text).max(digits).max(1))?;
        let (name, index, modifier) =
            match modifier.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                Some((index, modifier)) => (name, self.word(index), modifier),
                None if digits > 0 => {
                    ("@", name.parse::<usize>().ok()?.checked_sub(1)?.to_string(), modifier)
                }
                None if name == "@" || name == "*" => ("@", name.to_owned(), modifier),
                None if name_len(name) > 0 => (name, "0".to_owned(), modifier),
                None => return None,
            };

        let value = match (self.variables.get(name), index.as_str()) {
            (None, _) => None,
            (Some(items), "@") => Some(items.clone()),
            (Some(items), "*") => Some(items.replace(SEPARATOR, " ")),
            (Some(items), _) if items == UNKNOWN => return None,
            (Some(items), _) => {
                Some(items.split(SEPARATOR).nth(index.parse().ok()?).unwrap_or_default().to_owned())
            }
        };
        if modifier.is_empty() {
            // The image may define a variable that the file does not.
            return value;
        }

        if text.starts_with("@:")
            && let Some(first) =
                modifier.strip_prefix(':').and_then(|first| first.parse::<usize>().ok())
        {
            // `${@:2}` is the parameters from the second on. `${@:+2}` also parses as a number.
            if modifier.contains('+') {
                return None;
            }
            let skipped = first.checked_sub(1)?;
            return value.map(|items| {
                items.split(SEPARATOR).skip(skipped).collect::<Vec<_>>().join(SEPARATOR)
            });
        }
        self.apply_modifier(name, value, modifier)
    }

    /// Applies an operator with its operand, such as `:-default`, to the value of the variable
    /// `name`.
    fn apply_modifier(
        &mut self,
        name: &str,
        value: Option<String>,
        modifier: &str,
    ) -> Option<String> {
        // An operator comes before those that are a prefix of it.
        let operators = [":-", ":=", ":+", ":?", "-", "?", "%%", "%", "##", "#", "//"];
        let (operator, operand) = operators
            .into_iter()
            .find_map(|operator| Some((operator, modifier.strip_prefix(operator)?)))?;
        let operand = self.word(operand);
        let non_empty = value.clone().filter(|value| !value.is_empty());
        if non_empty.iter().any(|value| value.contains(UNKNOWN)) {
            return None;
        }
        match operator {
            ":-" => non_empty.or(Some(operand)),
            ":=" => {
                let value = non_empty.unwrap_or(operand);
                self.set(name, &value);
                Some(value)
            }
            "-" => value.or(Some(operand)),
            ":+" => Some(non_empty.map(|_| operand).unwrap_or_default()),
            ":?" | "?" => value,
            _ => edit(&value?, operator, &operand),
        }
    }
}

/// Applies `%`, `%%`, `#`, `##` or `//`. The pattern may have a `*` only at its outer end.
fn edit(value: &str, operator: &str, pattern: &str) -> Option<String> {
    let literal = if operator.starts_with('%') {
        pattern.strip_suffix('*')
    } else if operator == "//" {
        None
    } else {
        pattern.strip_prefix('*')
    };
    if literal.unwrap_or(pattern).contains(['*', '?', '[', '\0']) {
        return None;
    }
    let edited = match (operator, literal) {
        ("%%", Some(literal)) => value.split_once(literal).map(|(kept, _)| kept),
        ("%", Some(literal)) => value.rsplit_once(literal).map(|(kept, _)| kept),
        ("##", Some(literal)) => value.rsplit_once(literal).map(|(_, kept)| kept),
        ("#", Some(literal)) => value.split_once(literal).map(|(_, kept)| kept),
        ("%" | "%%", None) => value.strip_suffix(pattern),
        ("#" | "##", None) => value.strip_prefix(pattern),
        _ => {
            let (old, new) = pattern.split_once('/').unwrap_or((pattern, ""));
            return (!old.is_empty() && new.len() <= STEP_WORK).then(|| value.replace(old, new));
        }
    };
    Some(edited.unwrap_or(value).to_owned())
}

/// Splits a word at its first `{a,b}` or `{1..3}`.
fn braces(word: &str) -> Option<(&str, Vec<String>, &str)> {
    let (before, rest) =
        word.split_once('{').filter(|(before, _)| !before.contains(['$', '"', '\'', '\\']))?;
    let (inside, after) = rest.split_once('}')?;
    let items = match inside.split_once("..") {
        Some((first, last)) => range(first, last)?,
        None => inside.contains(',').then(|| inside.split(',').map(str::to_owned).collect())?,
    };
    Some((before, items, after))
}

fn range(first: &str, last: &str) -> Option<Vec<String>> {
    let number = |text: &str| {
        text.parse::<u32>().ok().filter(|number| *number <= RANGE_MAX && number.to_string() == text)
    };
    Some((number(first)?..=number(last)?).map(|number| number.to_string()).collect())
}

/// Evaluates the arguments of `test`, if they are known and compare strings.
pub fn test(arguments: &[&str]) -> Option<bool> {
    match arguments {
        _ if arguments.iter().any(|word| word.contains(['\0', '*'])) => None,
        ["-z", text] => Some(text.is_empty()),
        ["-n", text] => Some(!text.is_empty()),
        [left, "=" | "==", right] => Some(left == right),
        [left, "!=", right] => Some(left != right),
        _ => None,
    }
}

/// Returns the output of a text tool, if it is known.
pub fn filter(name: &str, arguments: &[&str], input: &str) -> Option<String> {
    let input = Some(input).filter(|input| !input.contains(UNKNOWN));
    let character = |text: &str| text.replace("\\n", "\n").parse::<char>().ok();
    match (name, arguments) {
        _ if arguments.iter().any(|word| word.contains(UNKNOWN)) => None,
        ("echo", ["-n", words @ ..]) => Some(words.join(" ")),
        ("echo", words) if !words.first().is_some_and(|first| first.starts_with('-')) => {
            Some(words.join(" "))
        }
        ("seq", [last]) => Some(range("1", last)?.join("\n")),
        ("seq", [first, last]) => Some(range(first, last)?.join("\n")),
        ("xargs", []) => Some(input?.split_whitespace().collect::<Vec<_>>().join(" ")),
        ("tr", ["-d", old]) => Some(input?.replace(character(old)?, "")),
        ("tr", [old, new]) => Some(input?.replace(character(old)?, &character(new)?.to_string())),
        ("cut", _) => {
            let flags = arguments.concat();
            let (delimiter, field) = flags.strip_prefix("-d")?.split_once("-f")?;
            let delimiter = character(delimiter)?;
            let index = field.parse::<usize>().ok()?.checked_sub(1)?;
            let line = input.filter(|input| !input.contains('\n'))?;
            Some(
                if line.contains(delimiter) {
                    line.split(delimiter).nth(index).unwrap_or_default()
                } else {
                    line
                }
                .to_owned(),
            )
        }
        _ => None,
    }
}
