//! What files of settings in YAML have in common: how one value is read, and what is wrong in words that may be shown. Owns which of them
//! may be a password; must never know a setting.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::{Kind, Scope};

/// Comma-separated settings that the config tables do not declare as lists.
const OTHER_LISTS: [&str; 5] =
    ["listeners", "advertised.listeners", "listener.security.protocol.map", "controller.quorum.voters", "voters"];

/// Why a text is refused that looks like a fraction or a huge number: of a password `2024.10` the reader would give `2024.1`.
const NEEDS_QUOTES: &str = "YAML would parse this string as a number and alter it; put it in quotes";

/// One value, whose text is read by a function. What that refuses has the value's line, as any mistake inside of a visitor.
pub struct Scalar<'a, F> {
    /// What errors call it.
    pub name: &'a str,
    /// Whether it is a text that may look like a number.
    pub is_text: bool,
    /// Reads the text, or says what is wrong with it.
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
        // The reader's own error would show it, and it may be a password.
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
        // Any other value in brackets, such as a password, would silently lose them.
        let key = super::start_key(self.name).or_else(|| super::key(Scope::Topic, self.name));
        if !key.is_some_and(|key| matches!(key.kind, Kind::List)) && !OTHER_LISTS.contains(&self.name) {
            return Err(A::Error::custom(format!("{} takes one value, not a list", self.name)));
        }
        self.visit_str(&items.join(","))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        // Read to its end, so that the error is about the setting and not about YAML.
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Err(A::Error::custom(format!("{} takes one value, not a mapping", self.name)))
    }
}

/// The error of reading `file` with its place there, and without text that stood in the wrong place: `sasl.password=…`
/// for `sasl.password: …` is one text, or one key.
pub fn problem(file: &str, error: &serde_yaml::Error) -> String {
    let mut told = error.to_string();
    // serde's derived messages name Rust types.
    for (phrase, plain) in [
        ("expected struct ", "expected a mapping"),
        ("data did not match any variant of untagged enum ", "expected a string or a list of strings"),
    ] {
        if let Some((before, after)) = told.split_once(phrase) {
            told = format!("{before}{plain}{}", after.trim_start_matches(char::is_alphanumeric));
        }
    }
    if let Some(((before, _), (_, expected))) = told.split_once("invalid type: string \"").zip(told.rsplit_once("\", expected ")) {
        told = format!("{before}found a string, expected {expected}");
    }
    let is_value = |rest: &str| rest.trim_start().starts_with('=') || (rest.starts_with(':') && !rest.starts_with(": "));
    // Behind a space alone stand the error's own words, unless they stand in the file too.
    let lines = || file.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = || lines().flat_map(|line| key_ends(line).into_iter().filter_map(|end| word_behind_space(&line[end..])));
    let is_quoted = |rest: &str| word_behind_space(rest).is_some_and(|word| words().any(|there| there == word));
    let key_end = key_ends(&told).into_iter().find(|end| is_value(&told[*end..]) || is_quoted(&told[*end..]));
    if let Some(end) = key_end {
        told = format!("{}…: write a colon and a space between key and value", &told[..end]);
    }
    match error.location().and_then(|at| file.lines().nth(at.line().saturating_sub(1))) {
        Some(line) if line.trim_start_matches(' ').starts_with('\t') => told += " (indent with spaces, not tabs)",
        Some(line) if line.contains('\u{a0}') => told += " (the line contains a no-break space)",
        _ => {}
    }
    match error.location() {
        // The very first character is a place that is not told by itself.
        Some(at) if !told.contains(" at line ") => format!("{told} at line {} column {}", at.line(), at.column()),
        Some(_) | None => told,
    }
}

/// Where keys of passwords end, and those of login modules.
fn key_ends(text: &str) -> Vec<usize> {
    let text = text.to_ascii_lowercase();
    let mut ends: Vec<usize> =
        ["password", "jaas.config"].iter().flat_map(|key| text.match_indices(key)).map(|(at, key)| at + key.len()).collect();
    ends.sort_unstable();
    ends
}

/// Its letters and digits, or the one sign that it begins with.
fn word_behind_space(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(' ')?.trim_start();
    let end = rest.find(|sign: char| !sign.is_alphanumeric()).unwrap_or(rest.len());
    rest.get(..end.max(rest.chars().next()?.len_utf8()))
}
