//! Displays topic and broker configs, and reports those that have no effect.

use std::collections::BTreeSet;

use klog::client::{AlterConfig, AlterOp, ConfigEntry, ConfigResource, ConfigSource};
use klog::internal::tools::admin::topic_config::DESCRIBE_TIMEOUT;
use serde::Serialize;

use crate::output::Output;
use crate::output::report::{Row, or_dash};
use crate::session::Session;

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

/// Prints a note for each config in `set` that has no effect on a klog broker.
///
/// klog accepts all of Kafka's configs, and the documentation of a config says if klog behaves
/// differently. `described` must include that documentation.
pub fn note_ineffective_configs<'a>(
    described: &[ConfigEntry],
    out: Output,
    set: impl IntoIterator<Item = (&'a str, &'a str)>,
) {
    let matches_actual_behavior =
        |name: &str, value: &str| match name.strip_prefix("log.").unwrap_or(name) {
            "compression.lz4.level" | "cleaner.threads" | "num.replica.fetchers" => value == "1",
            "file.delete.delay.ms" | "segment.delete.delay.ms" => value == "0",
            "local.retention.ms" | "local.retention.bytes" => value == "-2",
            _ => value.eq_ignore_ascii_case("false"),
        };
    let ineffective: BTreeSet<&str> = set
        .into_iter()
        .filter(|(name, value)| !matches_actual_behavior(name, value))
        .map(|(name, _)| name)
        .collect();
    for entry in described.iter().filter(|entry| ineffective.contains(entry.name.as_str())) {
        if let Some((_, remark)) =
            entry.documentation.as_deref().and_then(|text| text.split_once(". klog "))
        {
            out.info(format!("{} has no effect: klog {remark}", entry.name));
        }
    }
}

/// Like [`note_ineffective_configs`], with the documentation fetched from `topic`.
pub fn note_ineffective_topic_configs<'a>(
    session: &Session,
    topic: &str,
    set: impl IntoIterator<Item = (&'a str, &'a str)>,
) {
    let mut set = set.into_iter().peekable();
    if set.peek().is_some() {
        let admin = session.client.admin().within(DESCRIBE_TIMEOUT);
        let described = session.block_on(admin.try_configs_of(ConfigResource::topic(topic), true));
        note_ineffective_configs(&described.unwrap_or_default(), session.out, set);
    }
}
