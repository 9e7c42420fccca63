//! Reads a scalar as the text of a config value.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use crate::config::{self, Kind, Scope};

/// The comma-separated settings that the table of keys does not declare as lists. They may be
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
/// errors get the value's line number. A duration or size is converted to the key's unit.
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
        let converted = config::in_config_unit(self.name, value);
        (self.parse)(converted.as_deref().unwrap_or(value)).map_err(E::custom)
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
        let key = config::start_key(self.name).or_else(|| config::key(Scope::Topic, self.name));
        if !key.is_some_and(|key| matches!(key.kind, Kind::List))
            && !OTHER_LISTS.contains(&self.name)
        {
            return Err(A::Error::custom(format!("{} takes one value, not a list", self.name)));
        }
        self.visit_str(&items.join(","))
    }

    fn visit_map<A: MapAccess<'de>>(self, _: A) -> Result<T, A::Error> {
        Err(A::Error::custom(format!("{} takes one value, not a mapping", self.name)))
    }
}
