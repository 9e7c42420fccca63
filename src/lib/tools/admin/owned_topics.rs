//! Decides which topics a pattern spares.
//!
//! A deletion spares all that brokers and other tools create for themselves, such as Kafka Connect,
//! Kafka Streams, MirrorMaker, schema registries and klog. A mirror leaves out only the bookkeeping
//! of brokers, MirrorMaker and klog, which means nothing in another cluster. Applications need the
//! rest when they move.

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
use crate::records::text::count_of;
use crate::tools::Reporter;
use crate::tools::offsets::{Watermarks, is_unknown_topic};
use crate::tools::read::source::{Ranges, Source, SourceEvent};
use crate::types::{TopicId, TopicName};

/// Only one record of each partition is needed.
const FETCH_BYTES: usize = 16 << 10;

/// The names of the bookkeeping of brokers, managed services, klog and MirrorMaker 2.
static BOOKKEEPING_NAME: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"^(?:(__|_confluent|_redpanda).*|(.+\.checkpoints|mm2-.+)\.internal)$";
    Regex::new(pattern).expect("the pattern is valid")
});

/// The names that tools give their other topics.
static OWNED_NAME: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        // Registries.
        r"_schemas[-_.].*|_dek_registry_keys",
        r"kafkasql-(journal|snapshots)",
        // Kafka Streams.
        r".+-(changelog|repartition)",
        r".+-(?i:subscription-(registration|response))(-[0-9]+)?-topic",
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

/// The records of klog's progress topics, as `KEY VALUE`. Each run writes the key `start` first, but
/// compaction can move another key to the front.
static PROGRESS_RECORD: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        r"start [0-9a-f]{16}",
        // A topic that several ids may share has the owner in each key.
        r#"klog ".*"#,
        r#"copy:[\w.-]+:(new [\w.-]+|[0-9]+ \{.*"keeps_partitions":.*)"#,
        r#"follow \{.*"started_ns":.*|file:[0-9]+ \{.*"fingerprint":.*"#,
        r"([\w-]{22}|-):[0-9]+:[0-9]+ [0-9]+:[0-9]+(,[0-9]+:[0-9]+)*",
    ];
    Regex::new(&format!("^(?:{})$", patterns.join("|"))).expect("the pattern is valid")
});

/// The topics that patterns spare in one command.
#[derive(Default)]
pub struct SparedTopics {
    /// The topics that the user has named exactly. They are never spared.
    named: BTreeSet<String>,
    /// The topics whose records are not read, so that only a name can spare them.
    pub unread: BTreeSet<TopicName>,
    /// Whether only bookkeeping is spared.
    is_mirror: bool,
    /// Whether each topic that was checked is spared.
    checked: BTreeMap<(TopicName, Option<TopicId>), bool>,
}

impl SparedTopics {
    /// Spares no topic whose name is in `named`. Pass the patterns too: one may be an exact name.
    pub fn except<'a>(named: impl IntoIterator<Item = &'a str>) -> SparedTopics {
        let named = named.into_iter().map(str::to_owned).collect();
        SparedTopics { named, ..SparedTopics::default() }
    }

    /// Spares only the topics that a mirror leaves out.
    pub fn in_mirror(self) -> SparedTopics {
        SparedTopics { is_mirror: true, ..self }
    }

    /// Removes the spared topics from `matching`. Each topic is checked once, and returned only by
    /// the call that checks it. After an error, only the names of the new topics have counted.
    pub async fn remove_from(
        &mut self,
        matching: &mut Vec<TopicInfo>,
        (client, cluster): (&Client, &Cluster),
        reporter: &dyn Reporter,
    ) -> Result<Vec<TopicName>, ClientError> {
        let key = |topic: &TopicInfo| (topic.name.clone(), topic.id);
        let mut new: Vec<&TopicInfo> = matching.iter().collect();
        new.retain(|it| !self.named.contains(it.name.as_str()));
        new.retain(|it| !self.checked.contains_key(&key(it)));

        let mut owned =
            if new.is_empty() { BTreeSet::new() } else { by_name(cluster, self.is_mirror) };
        let mut unknown = new.clone();
        unknown.retain(|it| !owned.contains(&it.name) && !self.unread.contains(&it.name));
        let found = by_records(client, &unknown, self.is_mirror, reporter).await;
        owned.extend(found.iter().flatten().cloned());

        self.checked.extend(new.iter().map(|it| (key(it), owned.contains(&it.name))));
        let spared = new.iter().map(|it| it.name.clone()).filter(|it| owned.contains(it)).collect();
        matching.retain(|it| self.checked.get(&key(it)) != Some(&true));
        found.map(|_| spared)
    }
}

/// The three topics of a Connect cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ConnectRole {
    Configs,
    Offsets,
    Status,
}

/// Returns the topics whose names show that they belong to a tool.
fn by_name(cluster: &Cluster, is_mirror: bool) -> BTreeSet<TopicName> {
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
    let has_mirror_maker =
        names().any(|it| it.ends_with(".internal") && BOOKKEEPING_NAME.is_match(it));

    let is_owned = |topic: &&TopicInfo| {
        let name = topic.name.as_str();
        let source = name.strip_suffix("heartbeats");
        let is_heartbeats = source.is_some_and(|it| it.is_empty() || sources.contains(&it));
        let is_bookkeeping =
            topic.internal || BOOKKEEPING_NAME.is_match(name) || is_heartbeats && has_mirror_maker;
        if is_mirror {
            // ksqlDB is a Streams application.
            return is_bookkeeping && !name.starts_with("_confluent-ksql-");
        }
        is_bookkeeping
            || state_topics::dependents(&topic.name).is_some()
            || OWNED_NAME.is_match(name)
            || connect_role(name).is_some_and(is_of_connect)
            || sources.iter().any(|prefix| name.starts_with(prefix))
    };
    cluster.topics.values().filter(is_owned).map(|topic| topic.name.clone()).collect()
}

/// Returns those of `topics` that hold records of Kafka Connect, of a schema registry or of klog's
/// progress. All require compaction, so only compacted topics are read. A topic that the client may
/// not read is not recognized.
async fn by_records(
    client: &Client,
    topics: &[&TopicInfo],
    is_mirror: bool,
    reporter: &dyn Reporter,
) -> Result<BTreeSet<TopicName>, ClientError> {
    let is_owned: RecordTest = if is_mirror {
        is_progress_record
    } else {
        |key, value| is_progress_record(key, value) || is_state_record(key, value)
    };
    let mut owned = by_first_record(client, topics, is_owned, reporter).await?;
    if is_mirror {
        return Ok(owned);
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

/// Tests the key and the value of a record.
type RecordTest = fn(&[u8], Option<&[u8]>) -> bool;

/// Returns the compacted ones of `topics` in which the first record of a partition passes `test`.
/// It leaves out those that the client may not read.
pub(in crate::tools) async fn by_first_record(
    client: &Client,
    topics: &[&TopicInfo],
    test: RecordTest,
    reporter: &dyn Reporter,
) -> Result<BTreeSet<TopicName>, ClientError> {
    let mut found = BTreeSet::new();
    let ranges = compacted_ranges(client, topics).await?;
    if ranges.is_empty() {
        return Ok(found);
    }

    let consumer = Consumer::with_isolation(client, Isolation::ReadUncommitted);
    let mut source = Source::new(consumer, reporter);
    source.limit_fetches(Some(FETCH_BYTES));
    source.read(ranges).await?;
    while let Some(event) = source.next_event().await? {
        let fetched = match event {
            SourceEvent::Records { fetched, .. } => fetched,
            SourceEvent::Failed { error, .. } if !is_hidden(&error) => return Err(error),
            _ => continue,
        };
        let first = fetched.for_each(|record| match record.key {
            // A registry's first record has no value, but other tombstones show nothing.
            Some(key) if test(key, record.value) => ControlFlow::Break(true),
            Some(_) | None if record.value.is_none() => ControlFlow::Continue(()),
            Some(_) | None => ControlFlow::Break(false),
        })?;
        if let ControlFlow::Break(has_passed) = first {
            source.finish(fetched.tp());
            if has_passed {
                found.insert(fetched.tp().topic.clone());
            }
        }
    }
    Ok(found)
}

/// Returns the offsets of the partitions of compacted topics that have records.
async fn compacted_ranges(client: &Client, topics: &[&TopicInfo]) -> Result<Ranges, ClientError> {
    if topics.is_empty() {
        return Ok(Ranges::new());
    }
    let admin = client.admin();
    let resources: Vec<ConfigResource> =
        topics.iter().map(|topic| ConfigResource::topic(topic.name.as_str())).collect();
    let described = match admin.describe_configs(&resources, false).await {
        Err(error) if error.is_unsupported() => Vec::new(),
        described => described?,
    };
    let mut tps = Vec::new();
    for (index, topic) in topics.iter().enumerate() {
        let entries = described.get(index).and_then(|(_, entries)| entries.as_ref().ok());
        if entries.is_none_or(|entries| policy_of(entries).contains("compact")) {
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
    Ok(ranges.filter(|(_, range)| !range.is_empty()).collect())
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

fn is_progress_record(key: &[u8], value: Option<&[u8]>) -> bool {
    let record = [key, b" ", value.unwrap_or_default()].concat();
    PROGRESS_RECORD.is_match(&String::from_utf8_lossy(&record))
}

/// Returns whether Kafka Connect or a schema registry has written the record for itself.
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

/// Counts and names topics that a pattern spares.
pub fn describe_spared(spared: &[TopicName]) -> String {
    const NAMES_MAX: usize = 10;
    let mut names: Vec<&str> = spared.iter().take(NAMES_MAX).map(TopicName::as_str).collect();
    if spared.len() > NAMES_MAX {
        names.push("…");
    }
    format!("{} of other tools: {}", count_of(spared.len() as u64, "topic"), names.join(", "))
}
