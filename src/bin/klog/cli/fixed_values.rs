//! Lists the completions that need no cluster, such as config keys and their values.

use klog::client::{ClientConfig, PROPERTIES, Property};
use klog::internal::config::{self, Kind, Rule, Scope};
use klog::internal::registry::RegistryProperty;

pub const DESERIALIZERS: &[&str] = &[
    "auto",
    "avro",
    "protobuf",
    "json-schema",
    "int16",
    "int32",
    "int64",
    "float",
    "double",
    "uuid",
    "raw",
];

/// Returns the config keys, or if `word` has a key and `=`, that key with each of its values.
pub fn configs(scope: Scope, word: &str) -> Vec<String> {
    let Some((name, _)) = word.split_once('=') else {
        return config::keys(scope).map(|key| key.name.to_owned()).collect();
    };
    let values = match config::key(scope, name).map(|key| (key.kind, key.rule)) {
        Some((_, Rule::OneOf(values) | Rule::Each(values))) => values,
        Some((_, Rule::OnlyFalse)) => &["false"],
        Some((Kind::Boolean, _)) => &["true", "false"],
        Some(_) | None => &[],
    };
    values.iter().map(|value| format!("{name}={value}")).collect()
}

/// Like [`configs`], for client properties.
pub fn properties(word: &str) -> Vec<String> {
    let Some((name, _)) = word.split_once('=') else {
        let client = PROPERTIES.iter().map(|property| property.key.to_owned());
        let registry = RegistryProperty::all().map(|property| property.key);
        return client.chain(registry).collect();
    };
    // A property with fixed values describes them as "A, B or C", and rejects any other word.
    let accepts = |value: &&str| ClientConfig::default().set(name, value).is_ok();
    let Some(property) = Property::find(name) else {
        return Vec::new();
    };
    if !property.expects.contains(" or ") || accepts(&"or") {
        return Vec::new();
    }
    let words = property.expects.split([' ', ',', ';']).filter(|word| !word.is_empty());
    words.filter(accepts).map(|value| format!("{name}={value}")).collect()
}
