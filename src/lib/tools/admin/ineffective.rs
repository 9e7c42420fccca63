//! Reports configs that a klog broker accepts, but that have no effect on it.

use std::collections::BTreeSet;

use super::topic_config::DESCRIBE_TIMEOUT;
use crate::client::{Client, ConfigEntry, ConfigResource};
use crate::tools::Reporter;

/// Reports a note for each config in `set` that has no effect on a klog broker.
///
/// klog accepts all of Kafka's configs, and the documentation of a config says if klog behaves
/// differently. `described` must include that documentation.
pub fn note_ineffective_configs<'a>(
    described: &[ConfigEntry],
    reporter: &dyn Reporter,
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
            reporter.info(&format!("{} has no effect: klog {remark}", entry.name));
        }
    }
}

/// Like [`note_ineffective_configs`], with the documentation fetched from `topic`.
pub async fn note_ineffective_topic_configs<'a>(
    client: &Client,
    topic: &str,
    reporter: &dyn Reporter,
    set: impl IntoIterator<Item = (&'a str, &'a str)>,
) {
    let mut set = set.into_iter().peekable();
    if set.peek().is_some() {
        let admin = client.admin().within(DESCRIBE_TIMEOUT);
        let described = admin.try_configs_of(ConfigResource::topic(topic), true).await;
        note_ineffective_configs(&described.unwrap_or_default(), reporter, set);
    }
}
