//! Displays topic and broker configs.

use klog::client::{AlterConfig, AlterOp, ConfigEntry, ConfigSource};
use serde::Serialize;

use crate::output::report::{Row, or_dash};

/// Formats a config's value for a table.
pub fn display_value(entry: &ConfigEntry) -> String {
    match (&entry.value, entry.sensitive) {
        (_, true) => "(hidden)".to_owned(),
        (Some(value), false) if value.is_empty() => "\"\"".to_owned(),
        (value, false) => or_dash(value.as_ref()),
    }
}

pub fn source_name(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::Default => "default",
        ConfigSource::Topic => "topic",
        ConfigSource::Broker => "broker",
        ConfigSource::BrokerDefault => "all brokers",
        ConfigSource::StaticBroker => "broker file",
        ConfigSource::Group => "group",
        ConfigSource::Other => "other",
    }
}

/// A config with its value and source.
#[derive(Serialize)]
pub struct ConfigRow {
    name: String,
    value: Option<String>,
    source: &'static str,
    read_only: bool,
    sensitive: bool,
    #[serde(skip)]
    displayed_value: String,
}

impl ConfigRow {
    pub fn of(entry: &ConfigEntry) -> Self {
        ConfigRow {
            name: entry.name.clone(),
            value: entry.value.clone(),
            source: source_name(entry.source),
            read_only: entry.read_only,
            sensitive: entry.sensitive,
            displayed_value: display_value(entry),
        }
    }
}

impl Row for ConfigRow {
    const HEADERS: &'static [&'static str] = &["setting", "value", "source"];

    fn cells(&self) -> Vec<String> {
        vec![self.name.clone(), self.displayed_value.clone(), self.source.to_owned()]
    }
}

/// Returns the names and values of the changes that set a value.
pub fn assigned_values(changes: &[AlterConfig]) -> impl Iterator<Item = (&str, &str)> {
    changes.iter().filter_map(|change| {
        if let AlterOp::Set(value) = &change.op {
            Some((change.name.as_str(), value.as_str()))
        } else {
            None
        }
    })
}
