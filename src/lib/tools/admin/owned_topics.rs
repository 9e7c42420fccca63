//! Recognizes the topics that brokers and other tools create for themselves: those of Kafka
//! Connect, Kafka Streams, MirrorMaker, schema registries and klog.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::state_topics;
use super::topic_config::policy_of;
use crate::client::{
    Client, ClientError, Cluster, ConfigResource, Consumer, ErrorCode, Isolation, TopicInfo,
};
use crate::tools::Reporter;
use crate::tools::offsets::{Watermarks, is_unknown_topic};
use crate::tools::read::range_reader::{RangeEvent, RangeReader, Ranges};
use crate::types::{CollectMap as _, TopicName};

/// Only one record of each partition is needed.
const FETCH_BYTES: usize = 16 << 10;

/// The names that tools give their topics.
static OWNED_NAME: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        // Brokers, managed services and registries.
        r"__.*|_confluent.*|_redpanda.*|_schemas[-_.].*|_dek_registry_keys",
        r"kafkasql-(journal|snapshots)",
        // Kafka Streams.
        r".+-(changelog|repartition)",
        r".+-(?i:subscription-(registration|response))(-[0-9]+)?-topic",
        // MirrorMaker 2.
        r"(.+\.)?heartbeats|.+\.checkpoints\.internal|mm2-.+\.internal",
    ];
    Regex::new(&format!("^(?:{})$", patterns.join("|"))).expect("the pattern is valid")
});

/// The keys in the config and status topics of Kafka Connect.
static CONNECT_KEY: LazyLock<Regex> = LazyLock::new(|| {
    let prefixes = "connector|task|commit|target-state|status-(connector|task|topic)";
    Regex::new(&format!("^(session-key$|({prefixes})-)")).expect("the pattern is valid")
});

/// Each value under such a key has one of these sets of fields.
const CONNECT_FIELDS: [&[&str]; 7] = [
    &["properties"],
    &["tasks"],
    &["state"],
    &["state", "state.v2"],
    &["topic"],
    &["state", "trace", "worker_id", "generation"],
    &["key", "algorithm", "creation-timestamp"],
];

/// The three topics of a Connect cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ConnectRole {
    Configs,
    Offsets,
    Status,
}

/// Returns the topics whose names show that they belong to a tool.
pub fn by_name(cluster: &Cluster) -> BTreeSet<TopicName> {
    let names = || cluster.topics.keys().map(TopicName::as_str);
    let roles: BTreeSet<(&str, ConnectRole)> = names().filter_map(connect_role).collect();
    let is_of_connect = |(stem, _): (&str, ConnectRole)| {
        let all = [ConnectRole::Configs, ConnectRole::Offsets, ConnectRole::Status];
        stem.split(['-', '_', '.']).any(|word| word.eq_ignore_ascii_case("connect"))
            || all.iter().all(|role| roles.contains(&(stem, *role)))
    };
    // MirrorMaker names the copy of a topic `SOURCE.TOPIC`.
    let sources: Vec<&str> = names()
        .filter_map(|name| name.strip_suffix("checkpoints.internal"))
        .filter(|prefix| prefix.ends_with('.'))
        .collect();

    let is_owned = |topic: &&TopicInfo| {
        let name = topic.name.as_str();
        topic.internal
            || state_topics::dependents(&topic.name).is_some()
            || OWNED_NAME.is_match(name)
            || connect_role(name).is_some_and(is_of_connect)
            || sources.iter().any(|prefix| name.starts_with(prefix))
    };
    cluster.topics.values().filter(is_owned).map(|topic| topic.name.clone()).collect()
}

/// Returns those of `topics` that hold records of Kafka Connect or of a schema registry. Both
/// require compaction, so only compacted topics are read. A topic that the client may not read is
/// not recognized.
pub async fn by_records(
    client: &Client,
    topics: &[&TopicInfo],
    reporter: &dyn Reporter,
) -> Result<BTreeSet<TopicName>, ClientError> {
    let mut owned = BTreeSet::new();
    let ranges = compacted_ranges(client, topics).await?;
    if ranges.is_empty() {
        return Ok(owned);
    }

    let mut consumer = Consumer::with_isolation(client, Isolation::ReadUncommitted);
    consumer.enable_merge_mode(FETCH_BYTES);
    let mut reader = RangeReader::start(&mut consumer, ranges).await?;
    while !reader.is_done() {
        let fetched = match reader.next(&mut consumer, reporter).await? {
            Some(RangeEvent::Records { fetched, .. }) => fetched,
            Some(RangeEvent::Failed { error, .. }) if !is_hidden(&error) => return Err(error),
            Some(RangeEvent::Failed { .. } | RangeEvent::Truncated { .. }) | None => continue,
        };
        let first = fetched.for_each(|record| match record.key {
            // A registry's first record has no value, but other tombstones show nothing.
            Some(key) if is_state_record(key, record.value) => ControlFlow::Break(true),
            Some(_) | None if record.value.is_none() => ControlFlow::Continue(()),
            Some(_) | None => ControlFlow::Break(false),
        })?;
        if let ControlFlow::Break(is_owned) = first {
            reader.finish(&mut consumer, fetched.tp());
            if is_owned {
                owned.insert(fetched.tp().topic.clone());
            }
        }
    }

    // The other topics of a Connect cluster may still be empty.
    let stem = |name| connect_role(name).map(|(stem, _)| stem);
    let mut stems = BTreeSet::new();
    for topic in topics.iter().filter(|topic| owned.contains(&topic.name)) {
        stems.extend(stem(topic.name.as_str()));
    }
    for topic in topics {
        if stem(topic.name.as_str()).is_some_and(|stem| stems.contains(stem)) {
            owned.insert(topic.name.clone());
        }
    }
    Ok(owned)
}

/// Returns the offsets of the partitions of compacted topics that have records.
async fn compacted_ranges(client: &Client, topics: &[&TopicInfo]) -> Result<Ranges, ClientError> {
    let admin = client.admin();
    let resources: Vec<ConfigResource> =
        topics.iter().map(|topic| ConfigResource::topic(topic.name.as_str())).collect();
    let described = admin.describe_configs(&resources, false).await?;
    let mut tps = Vec::new();
    for (topic, (_, entries)) in topics.iter().zip(described) {
        let may_be_compacted =
            entries.map_or(true, |entries| policy_of(&entries).contains("compact"));
        if may_be_compacted {
            tps.extend(topic.partitions.iter().map(|partition| topic.tp(partition)));
        }
    }
    if tps.is_empty() {
        return Ok(BTreeMap::new());
    }

    let mut ends = Watermarks::fetch(&admin, &tps, Isolation::ReadUncommitted).await?;
    if let Some((_, error)) = ends.failed.drain(..).find(|(_, error)| !is_hidden(error)) {
        return Err(error);
    }
    let ranges = tps.into_iter().filter_map(|tp| ends.of(&tp).map(|(start, end)| (tp, start..end)));
    Ok(ranges.filter(|(_, range)| !range.is_empty()).collect_map())
}

/// Returns whether the topic was deleted, or the client may not read it.
fn is_hidden(error: &ClientError) -> bool {
    is_unknown_topic(error) || error.code() == Some(ErrorCode::TopicAuthorizationFailed)
}

/// Splits a name such as `workers-offsets` into its stem and the role that it suggests.
fn connect_role(name: &str) -> Option<(&str, ConnectRole)> {
    let (stem, last) = name.rsplit_once(['-', '_', '.'])?;
    let role = match last {
        "config" | "configs" => ConnectRole::Configs,
        "offset" | "offsets" => ConnectRole::Offsets,
        "status" | "statuses" => ConnectRole::Status,
        _ => return None,
    };
    Some((stem, role))
}

/// Returns whether Kafka Connect or a schema registry has written the record.
fn is_state_record(key: &[u8], value: Option<&[u8]>) -> bool {
    if let Ok(key) = serde_json::from_slice::<Value>(key) {
        let is_of_registry = key["keytype"].is_string() && key["magic"].is_number();
        // A source offset has the key `[CONNECTOR, SOURCE_PARTITION]`.
        let parts = payload(&key).as_array().map(Vec::as_slice);
        return is_of_registry || matches!(parts, Some([Value::String(_), Value::Object(_)]));
    }
    if !std::str::from_utf8(key).is_ok_and(|key| CONNECT_KEY.is_match(key)) {
        return false;
    }
    let value: Value = serde_json::from_slice(value.unwrap_or_default()).unwrap_or_default();
    let Some(fields) = payload(&value).as_object() else { return false };
    CONNECT_FIELDS.iter().any(|names| {
        // Newer workers add the connector's version to a status.
        let count = fields.len() - usize::from(fields.contains_key("version"));
        count == names.len() && names.iter().all(|name| fields.contains_key(*name))
    })
}

/// Removes the envelope that Connect's JSON converter adds with `schemas.enable`.
fn payload(json: &Value) -> &Value {
    json.get("schema").and(json.get("payload")).unwrap_or(json)
}
