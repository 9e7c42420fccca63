//! Finds the topic configs that a broker has accepted, but does not apply.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::step::Step;
use crate::client::{Client, ConfigEntry, ConfigResource};
use crate::records::text::count_of;
use crate::tools::admin::topic_config::{DESCRIBE_TIMEOUT, policy_of, retains_less, values_equal};
use crate::tools::apply::connection::Connection;
use crate::tools::apply::error::{ApplyError, Cause};
use crate::tools::apply::plan::Failures;
use crate::types::backoff;

/// A config that a step has set, and that the topic does not have.
struct Ignored<'a> {
    index: usize,
    name: &'a str,
    wanted: &'a str,
    actual: Option<String>,
    /// Whether the topic deletes records that the wanted value keeps.
    retains_less: bool,
}

/// Reads back the configs of the steps that have not failed. Fails a step whose topic retains less
/// than was declared, and warns once about each other config that is ignored.
pub async fn report(connection: &dyn Connection, steps: &[Step], failures: &mut Failures) {
    let mut pending: BTreeSet<usize> = (0..steps.len()).collect();
    pending.retain(|index| !failures.contains_key(index) && !steps[*index].configs().is_empty());
    // Apache Kafka shows a change some time after its response.
    let deadline = Instant::now() + DESCRIBE_TIMEOUT;
    let mut ignored = find(connection.client(), steps, &pending).await;
    while !ignored.is_empty() && Instant::now() < deadline {
        tokio::time::sleep(backoff::TRANSIENT_FAILURE).await;
        pending = ignored.iter().map(|it| it.index).collect();
        ignored = find(connection.client(), steps, &pending).await;
    }

    let mut harmless: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for Ignored { index, name, wanted, actual, retains_less } in ignored {
        let topic = steps[index].topic();
        if let Some(actual) = actual.filter(|_| retains_less) {
            let message = format!(
                "topic '{topic}': the brokers have accepted {name}={wanted}, but use {actual}, \
                 which deletes records sooner"
            );
            failures.insert(index, ApplyError::new(Cause::Impossible, message));
        } else {
            harmless.entry(name).or_default().push(topic);
        }
    }
    for (name, topics) in harmless {
        connection.reporter().warn(&format!(
            "the brokers accept {name} but ignore it, for {} such as '{}'; --check fails until you \
             remove it from the files",
            count_of(topics.len() as u64, "topic"),
            topics[0]
        ));
    }
}

/// Nothing is known about a topic that cannot be described, so it has no result.
async fn find<'a>(
    client: &Client,
    steps: &'a [Step],
    pending: &BTreeSet<usize>,
) -> Vec<Ignored<'a>> {
    let topics: BTreeSet<&str> = pending.iter().map(|index| steps[*index].topic()).collect();
    let resources = Vec::from_iter(topics.into_iter().map(ConfigResource::topic));
    let admin = client.admin().within(DESCRIBE_TIMEOUT);
    let results = admin.describe_configs(&resources, false).await.unwrap_or_default();
    let described: BTreeMap<String, Vec<ConfigEntry>> = results
        .into_iter()
        .filter_map(|(resource, entries)| Some((resource.name, entries.ok()?)))
        .filter(|(_, entries)| !entries.is_empty())
        .collect();

    let mut ignored = Vec::new();
    for &index in pending {
        let Some(entries) = described.get(steps[index].topic()) else { continue };
        for (name, wanted) in steps[index].configs() {
            let entry = entries.iter().find(|entry| entry.name == name);
            let actual = entry.and_then(|entry| entry.value.as_deref());
            let is_hidden = entry.is_some_and(|entry| entry.sensitive);
            if is_hidden || actual.is_some_and(|actual| values_equal(name, actual, wanted)) {
                continue;
            }
            let retains_less =
                actual.is_some_and(|actual| retains_less(policy_of(entries), name, actual, wanted));
            let actual = actual.map(str::to_owned);
            ignored.push(Ignored { index, name, wanted, actual, retains_less });
        }
    }
    ignored
}
