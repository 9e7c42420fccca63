//! Generates the tables of `docs/configuration.md` from the config keys.

use klog::internal::config::{BrokerConfig, Key, Rule, Scope, Settings, keys};

use super::markdown::{check_generated, code, escape, heading, row};

#[test]
fn config_reference_is_up_to_date() {
    check_generated("docs/configuration.md", &tables());
}

fn tables() -> String {
    let mut text = String::new();
    for (title, scope, column) in [
        ("Broker configs", Scope::Broker, "Dynamic"),
        ("Topic configs", Scope::Topic, "Inherits from"),
        ("Group configs", Scope::Group, "Inherits from"),
    ] {
        text.push_str(&heading(title, &["Key", "Description", "Values", "Default", column]));
        text.extend(keys(scope).map(key_row));
    }
    text
}

fn key_row(key: &Key) -> String {
    let last = match key.scope {
        Scope::Broker => String::from(if key.dynamic { "yes" } else { "no" }),
        Scope::Topic | Scope::Group => code_list(key.synonyms.iter().map(|synonym| synonym.name)),
    };
    row(&[code(key.name), escape(key.doc), valid_values(key), default_value(key), last])
}

fn default_value(key: &Key) -> String {
    let default = match key.default {
        None => "unset".to_owned(),
        Some("") => "empty".to_owned(),
        Some(value) => code(value),
    };
    let overrides = BrokerConfig::fixed(&Settings::new());
    match overrides.get(key.name) {
        Some(value) => format!("`{value}` (Kafka: {default})"),
        None => default,
    }
}

fn valid_values(key: &Key) -> String {
    let kind = key.kind.name().to_lowercase();
    match key.rule {
        Rule::Any | Rule::Throttled | Rule::AddressCounts => kind,
        Rule::AtLeast(min) => format!("{kind}, at least {min}"),
        Rule::Between(from, to) | Rule::Level { from, to, or: None } => {
            format!("{kind}, {from} to {to}")
        }
        Rule::Level { from, to, or: Some(other) } => format!("{kind}, {from} to {to}, or {other}"),
        Rule::NotZero => format!("{kind}, not 0"),
        Rule::Fraction => format!("{kind}, 0 to 1"),
        Rule::OneOf(choices) => code_list(choices.iter().copied()),
        Rule::Each(choices) => format!("list of {}", code_list(choices.iter().copied())),
        Rule::OnlyFalse => code("false"),
    }
}

fn code_list(items: impl Iterator<Item = &'static str>) -> String {
    items.map(code).collect::<Vec<_>>().join(", ")
}
