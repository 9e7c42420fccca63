//! Generates the tables of `docs/configuration.md` from the config keys.

use std::collections::BTreeMap;

use klog::internal::config::{BrokerConfig, Key, Rule, Scope, Settings, keys};

use super::markdown::{check_generated, code, escape, heading, row};

/// Precedes the reason in the description of a key that has no effect.
const IGNORED: &str = " Ignored. ";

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
        let used = keys(scope).filter(|key| !key.doc.contains(IGNORED) && !is_plain_default(key));
        text.extend(used.map(key_row));
    }

    let mut ignored: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for key in [Scope::Broker, Scope::Topic, Scope::Group].into_iter().flat_map(keys) {
        if let Some((_, reason)) = key.doc.split_once(IGNORED) {
            let names = ignored.entry(reason).or_default();
            if !names.contains(&key.name) {
                names.push(key.name);
            }
        }
    }
    text.push_str(&heading("Ignored configs", &["Keys", "Reason"]));
    for (reason, names) in ignored {
        text.push_str(&row(&[code_list(names.into_iter()), escape(reason)]));
    }
    text
}

/// Whether a broker key needs no row, because that of the key which inherits from it says the same.
fn is_plain_default(key: &Key) -> bool {
    [(Scope::Topic, "topic"), (Scope::Group, "group")].into_iter().any(|(scope, word)| {
        keys(scope).any(|heir| {
            key.doc == format!("Default for the {word} config {}.", heir.name)
                && key.dynamic == (scope == Scope::Topic)
                && valid_values(key) == valid_values(heir)
                && default_value(key) == default_value(heir)
        })
    })
}

/// Returns the description without a unit that the key's name has.
fn description(key: &Key) -> String {
    let mut text = escape(key.doc);
    for (suffix, unit) in [(".ms", "milliseconds"), (".seconds", "seconds"), (".bytes", "bytes")] {
        if key.name.ends_with(suffix) {
            for end in [".", ";"] {
                text = text.replace(&format!(", in {unit}{end}"), end);
            }
        }
    }
    text
}

fn key_row(key: &Key) -> String {
    let last = match key.scope {
        Scope::Broker => String::from(if key.dynamic { "yes" } else { "no" }),
        Scope::Topic | Scope::Group => code_list(key.synonyms.iter().map(|synonym| synonym.name)),
    };
    row(&[code(key.name), description(key), valid_values(key), default_value(key), last])
}

/// What klog does without these keys, which differs from the default in their table.
const UNSET_MEANS: [(&str, &str); 6] = [
    ("default.replication.factor", "`3`, or one per broker"),
    ("listeners", "`PLAINTEXT://127.0.0.1:9092`"),
    ("log.dir", "`./klog-data`"),
    ("min.insync.replicas", "`2`, or `1` below three replicas"),
    ("queued.max.request.bytes", "an eighth of the memory"),
    ("sasl.enabled.mechanisms", "unset"),
];

fn default_value(key: &Key) -> String {
    if let Some((_, text)) = UNSET_MEANS.iter().find(|(name, _)| *name == key.name) {
        return (*text).to_owned();
    }
    let default = match key.default {
        None => "unset".to_owned(),
        Some("") => "empty".to_owned(),
        Some(value) if value.parse() == Ok(i64::MAX) => "no limit".to_owned(),
        Some(value) => code(value),
    };
    let overrides = BrokerConfig::fixed(&Settings::new());
    let inherited = || key.synonyms.iter().find_map(|synonym| overrides.get(synonym.name));
    match overrides.get(key.name).or_else(inherited) {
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
