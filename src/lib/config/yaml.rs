//! Helpers for YAML config files: reading a scalar as a string, and formatting parse errors without
//! revealing passwords.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::{Kind, Scope};

/// The comma-separated settings that [`KEYS`](super::KEYS) does not declare as lists. They may be
/// written as YAML lists too.
const OTHER_LISTS: [&str; 5] = [
    "listeners",
    "advertised.listeners",
    "listener.security.protocol.map",
    "controller.quorum.voters",
    "voters",
];

/// The error for a string that YAML parses as a float or a huge integer. The password `2024.10`,
/// for example, would become `2024.1`.
const NEEDS_QUOTES: &str =
    "YAML would parse this string as a number and alter it; put it in quotes";

/// Deserializes one value by passing its text to `parse`. That runs inside the visitor, so its
/// errors get the value's line number.
pub struct Scalar<'a, F> {
    /// The key, for error messages.
    pub name: &'a str,
    /// Whether the value is a string, which must not be altered by being parsed as a float.
    pub is_text: bool,
    /// Parses the text, or returns an error message.
    pub parse: F,
}

impl<'de, T, F: FnOnce(&str) -> Result<T, String>> DeserializeSeed<'de> for Scalar<'_, F> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de, T, F: FnOnce(&str) -> Result<T, String>> Visitor<'de> for Scalar<'_, F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "one value for {}", self.name)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<T, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<T, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<T, E> {
        self.visit_str(&value.to_string())
    }

    fn visit_u128<E: Error>(self, _: u128) -> Result<T, E> {
        // serde's default error would include the value, which may be a password.
        Err(E::custom(NEEDS_QUOTES))
    }

    fn visit_i128<E: Error>(self, _: i128) -> Result<T, E> {
        Err(E::custom(NEEDS_QUOTES))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<T, E> {
        if self.is_text { Err(E::custom(NEEDS_QUOTES)) } else { self.visit_str(&value.to_string()) }
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<T, E> {
        (self.parse)(value).map_err(E::custom)
    }

    fn visit_unit<E: Error>(self) -> Result<T, E> {
        Err(E::custom(format!("{} has no value", self.name)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<T, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element::<String>()? {
            items.push(item);
        }
        // Only list keys accept a list. YAML also parses a password such as `[abc]` as one, and
        // joining it would drop the brackets.
        let key = super::start_key(self.name).or_else(|| super::key(Scope::Topic, self.name));
        if !key.is_some_and(|key| matches!(key.kind, Kind::List))
            && !OTHER_LISTS.contains(&self.name)
        {
            return Err(A::Error::custom(format!("{} takes one value, not a list", self.name)));
        }
        self.visit_str(&items.join(","))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        // Consume the mapping, so that the reported error is this one and not a YAML syntax error.
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Err(A::Error::custom(format!("{} takes one value, not a mapping", self.name)))
    }
}

/// Formats an error from parsing the YAML text `file`, with its location. The message is cut off
/// where it would reveal a password.
///
/// If a user writes `sasl.password=…` instead of `sasl.password: …`, YAML sees a single string or
/// key, which the error would quote.
pub fn problem(file: &str, error: &serde_yaml::Error) -> String {
    let mut message = error.to_string();
    // serde's derived messages name Rust types.
    for (phrase, plain) in [
        ("expected struct ", "expected a mapping"),
        (
            "data did not match any variant of untagged enum ",
            "expected a string or a list of strings",
        ),
    ] {
        if let Some((before, after)) = message.split_once(phrase) {
            message = format!("{before}{plain}{}", after.trim_start_matches(char::is_alphanumeric));
        }
    }
    if let Some(((before, _), (_, expected))) =
        message.split_once("invalid type: string \"").zip(message.rsplit_once("\", expected "))
    {
        message = format!("{before}found a string, expected {expected}");
    }

    let is_value = |rest: &str| {
        rest.trim_start().starts_with('=') || (rest.starts_with(':') && !rest.starts_with(": "))
    };
    // The user may also have written `sasl.password secret`. But an ordinary message can have a
    // space after the key too, as in "sasl.password has no value". The next word counts as a secret
    // only if it also follows such a key in the file.
    let lines = || file.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = || {
        lines().flat_map(|line| {
            key_ends(line).into_iter().filter_map(|end| word_after_space(&line[end..]))
        })
    };
    let is_quoted = |rest: &str| {
        word_after_space(rest).is_some_and(|word| words().any(|in_file| in_file == word))
    };
    let key_end = key_ends(&message)
        .into_iter()
        .find(|end| is_value(&message[*end..]) || is_quoted(&message[*end..]));
    if let Some(end) = key_end {
        message = format!("{}…: write a colon and a space between key and value", &message[..end]);
    }

    match error.location().and_then(|at| file.lines().nth(at.line().saturating_sub(1))) {
        Some(line) if line.trim_start_matches(' ').starts_with('\t') => {
            message += " (indent with spaces, not tabs)"
        }
        Some(line) if line.contains('\u{a0}') => message += " (the line contains a no-break space)",
        _ => {}
    }
    match error.location() {
        // serde_yaml omits the location if it is the first character.
        Some(at) if !message.contains(" at line ") => {
            format!("{message} at line {} column {}", at.line(), at.column())
        }
        Some(_) | None => message,
    }
}

/// Returns the sorted positions at which a password or JAAS key ends.
fn key_ends(text: &str) -> Vec<usize> {
    let text = text.to_ascii_lowercase();
    let mut ends: Vec<usize> = ["password", "jaas.config"]
        .iter()
        .flat_map(|key| text.match_indices(key))
        .map(|(at, key)| at + key.len())
        .collect();
    ends.sort_unstable();
    ends
}

/// If `text` starts with a space, returns the alphanumeric word or the single other character that
/// follows.
fn word_after_space(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(' ')?.trim_start();
    let end = rest.find(|character: char| !character.is_alphanumeric()).unwrap_or(rest.len());
    rest.get(..end.max(rest.chars().next()?.len_utf8()))
}
