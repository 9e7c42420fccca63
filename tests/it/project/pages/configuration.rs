//! Generates the tables of `docs/configuration.md` from the config keys and client properties.

use std::fs;
use std::path::Path;

use klog::client::{CONNECT_PROPERTIES, PROPERTIES};
use klog::config::{BrokerConfig, Key, Rule, Scope, Settings, keys};
use klog::registry::RegistryProperty;

/// The text above this line is edited in the page itself.
const MARKER: &str = "<!-- Generated from here on. To update: UPDATE_EXPECT=1 cargo test --test it project::pages -->\n";

#[test]
fn config_reference_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/configuration.md");
    let page = fs::read_to_string(&path).unwrap();
    let (intro, _) = page.split_once(MARKER).expect("the page has the marker line");
    let expected = format!("{intro}{MARKER}{}", tables());
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(&path, expected).unwrap();
    } else {
        assert!(
            page == expected,
            "{} is stale: UPDATE_EXPECT=1 cargo test --test it project::pages",
            path.display()
        );
    }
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
    text.push_str(&heading("Client properties", &["Property", "Values"]));
    text.extend(
        PROPERTIES.iter().map(|property| row(&[code(property.key), escape(property.expects)])),
    );
    text.extend(
        CONNECT_PROPERTIES
            .iter()
            .map(|property| row(&[code(property.key), escape(property.expects)])),
    );
    text.extend(
        RegistryProperty::all()
            .map(|property| row(&[code(&property.key), escape(property.expects)])),
    );
    text
}

fn heading(title: &str, columns: &[&str]) -> String {
    format!("\n## {title}\n\n| {} |\n|{}\n", columns.join(" | "), "---|".repeat(columns.len()))
}

fn row(cells: &[String]) -> String {
    format!("| {} |\n", cells.join(" | "))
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

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn code_list(items: impl Iterator<Item = &'static str>) -> String {
    items.map(code).collect::<Vec<_>>().join(", ")
}

/// Escapes plain text for a Markdown table cell.
fn escape(text: &str) -> String {
    text.replace('|', r"\|").replace('*', r"\*").replace('<', r"\<").replace("__", r"\_\_")
}
