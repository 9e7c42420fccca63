//! Reads the effective values of broker and topic keys as Rust types.

use super::Settings;
use super::keys::{Scope, key};
use super::layers::Layers;
use super::value::Value;

/// Reads the effective config of a broker or a topic by key name.
///
/// The methods panic if the table of keys lacks the name, or gives it another type.
pub(super) struct ConfigReader<'a> {
    layers: Layers<'a>,
    /// `None` for a broker.
    topic_overrides: Option<&'a Settings>,
}

impl<'a> ConfigReader<'a> {
    pub(super) fn for_broker(layers: Layers<'a>) -> ConfigReader<'a> {
        ConfigReader { layers, topic_overrides: None }
    }

    pub(super) fn for_topic(layers: Layers<'a>, overrides: &'a Settings) -> ConfigReader<'a> {
        ConfigReader { layers, topic_overrides: Some(overrides) }
    }

    fn value(&self, name: &str) -> Option<Value> {
        let key_in = |scope| key(scope, name).expect("the key is in the table");
        match self.topic_overrides {
            Some(overrides) => self.layers.own(key_in(Scope::Topic), overrides),
            None => self.layers.broker(key_in(Scope::Broker)),
        }
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.value(name) == Some(Value::Boolean(true))
    }

    pub(super) fn number(&self, name: &str) -> i64 {
        match self.value(name) {
            Some(Value::Number(n)) => n,
            other => unreachable!("{name} is a number, not {other:?}"),
        }
    }

    pub(super) fn int(&self, name: &str) -> i32 {
        i32::try_from(self.number(name)).expect("the table says that it is an int")
    }

    /// Returns `i16::MAX` for a number that does not fit.
    pub(super) fn short(&self, name: &str) -> i16 {
        i16::try_from(self.number(name)).unwrap_or(i16::MAX)
    }

    pub(super) fn size(&self, name: &str) -> u32 {
        u32::try_from(self.number(name)).expect("the table allows no negative sizes")
    }

    /// Returns 0 for a negative number.
    pub(super) fn count(&self, name: &str) -> usize {
        usize::try_from(self.number(name)).unwrap_or(0)
    }

    /// Returns 0 for a negative number.
    pub(super) fn unsigned(&self, name: &str) -> u64 {
        u64::try_from(self.number(name)).unwrap_or(0)
    }

    /// Returns `None` for "no limit". Some keys use -1 for that, and others the largest number.
    pub(super) fn limit(&self, name: &str) -> Option<i64> {
        Some(self.number(name)).filter(|n| (0..i64::MAX).contains(n))
    }

    pub(super) fn fraction(&self, name: &str) -> f64 {
        match self.value(name) {
            Some(Value::Fraction(fraction, _)) => fraction,
            other => unreachable!("{name} is a fraction, not {other:?}"),
        }
    }

    pub(super) fn text(&self, name: &str) -> String {
        self.nullable_text(name).unwrap_or_else(|| unreachable!("{name} is a text, not None"))
    }

    pub(super) fn nullable_text(&self, name: &str) -> Option<String> {
        match self.value(name)? {
            Value::Text(text) => Some(text),
            other => unreachable!("{name} is a text, not {other:?}"),
        }
    }

    pub(super) fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Some(Value::List(items)) => items,
            other => unreachable!("{name} is a list, not {other:?}"),
        }
    }
}
