//! Keeps records for a schema registry's topic from overwriting the schemas that are already there,
//! and reads the schemas in such a topic.

use std::collections::BTreeMap;

use serde_json::Value;

use super::topic::Topic;
use crate::client::{ClientError, Isolation, NewRecord, TopicInfo};
use crate::registry::SchemaText;
use crate::tools::admin::state_topics::SCHEMAS_TOPIC;
use crate::tools::offsets::is_unknown_topic;
use crate::tools::read::blocking::read_records;
use crate::tools::read::source::Ranges;
use crate::tools::reporter::Silent;
use crate::tools::{Endpoint, ToolError, ToolErrorKind};
use crate::types::{TopicName, TopicPartition};

/// The text before the id in [`SchemaRecord::content`].
const ID_PREFIX: &str = "schema id ";
const RESTORE_HINT: &str =
    "restore into a cluster without schemas, or write the records anyway with --allow-loss";

/// A record for a schema version, a config or a mode. Those and the ids are identified by the text
/// that names them in an error message.
struct SchemaRecord {
    version: String,
    /// The id, a newline and the definition, or one line for a config or a mode. `None` for a
    /// tombstone.
    content: Option<String>,
    text: Option<SchemaText>,
}

/// What an id means.
#[derive(PartialEq)]
pub(super) struct StoredSchema {
    /// Includes the metadata and the rules.
    content: String,
    /// `None` if the record is not valid.
    pub text: Option<SchemaText>,
}

/// Checks records that do not come from a topic, and so cannot all be read in advance.
#[derive(Default)]
pub(super) struct SchemasTopicCheck {
    /// The first records of a dump.
    expected: Vec<SchemaRecord>,
    /// The content of each version, once the topic has been read.
    versions: Option<BTreeMap<String, String>>,
}

impl SchemasTopicCheck {
    pub fn expect(&mut self, record: &NewRecord<'_>) {
        self.expected.extend(decode_new(record));
    }

    /// Fails if the record gives an id or a version another schema than it has.
    pub fn check(&mut self, topic: &Topic<'_>, record: &NewRecord<'_>) -> Result<(), ToolError> {
        if self.versions.is_none() {
            self.versions = Some(self.load(topic)?);
        }
        let versions = self.versions.get_or_insert_default();
        decode_new(record).map_or(Ok(()), |record| apply(versions, &record))
    }

    /// Reads the topic, and fails if one of the expected records conflicts with it.
    fn load(&self, topic: &Topic<'_>) -> Result<BTreeMap<String, String>, ToolError> {
        let existing = match find_registry_topic(topic.endpoint)? {
            Some(info) => read(topic.endpoint, &info, Isolation::ReadCommitted),
            None => Ok(Vec::new()),
        };
        let existing = existing.map_err(|error| unreadable(error, "target").hint(RESTORE_HINT))?;
        if let Some(conflict) = first_conflict(&self.expected, &existing) {
            return Err(overwrites(conflict));
        }
        let versions = latest_versions(&existing);
        let mut after = versions.clone();
        for record in &self.expected {
            apply(&mut after, record)?;
        }
        Ok(versions)
    }
}

/// Adds a record to the `versions` of a registry, unless it redefines a schema.
fn apply(versions: &mut BTreeMap<String, String>, record: &SchemaRecord) -> Result<(), ToolError> {
    let Some(content) = &record.content else {
        versions.remove(&record.version);
        return Ok(());
    };
    if content.starts_with(ID_PREFIX) {
        if versions.get(&record.version).is_some_and(|other| other != content) {
            return Err(overwrites(&record.version));
        }
        let id = id_of(content);
        if versions.values().any(|other| id_of(other) == id && other != content) {
            return Err(overwrites(id));
        }
    }
    versions.insert(record.version.clone(), content.clone());
    Ok(())
}

fn overwrites(conflict: &str) -> ToolError {
    let message = format!(
        "cannot write to topic '{SCHEMAS_TOPIC}': the input would overwrite {conflict} in the \
         schema registry"
    );
    ToolError::new(ToolErrorKind::SchemaConflict, message).hint(RESTORE_HINT)
}

fn unreadable(error: ToolError, side: &str) -> ToolError {
    error.context(format!(
        "cannot read the {side} to check topic '{SCHEMAS_TOPIC}' for conflicting schemas"
    ))
}

pub(super) fn is_registry_topic(name: &TopicName) -> bool {
    name.as_str() == SCHEMAS_TOPIC
}

pub(in crate::tools) fn find_registry_topic(
    endpoint: Endpoint<'_>,
) -> Result<Option<TopicInfo>, ClientError> {
    let name = TopicName::new(SCHEMAS_TOPIC)?;
    match endpoint.wait(endpoint.client.refresh_topic(&name, false)) {
        Err(error) if is_unknown_topic(&error) => Ok(None),
        found => found.map(Some),
    }
}

/// Returns whether the cluster says in time that it has no registry's topic.
pub(super) fn lacks_registry_topic(endpoint: Endpoint<'_>, within: std::time::Duration) -> bool {
    let Ok(name) = TopicName::new(SCHEMAS_TOPIC) else { return false };
    let request = endpoint.client.refresh_topic(&name, false);
    let found = endpoint.wait(async { tokio::time::timeout(within, request).await });
    matches!(found, Ok(Err(error)) if is_unknown_topic(&error))
}

/// Fails if `target` is the registry's topic and the records of `source` would overwrite one of its
/// schema ids, subject versions, configs or modes.
/// `hint` is the suggested fix. Sends no request for other topics.
pub fn check_schema_conflicts(
    from: Endpoint<'_>,
    source: &TopicInfo,
    to: Endpoint<'_>,
    target: &TopicInfo,
    hint: &str,
) -> Result<(), ToolError> {
    if !is_registry_topic(&target.name) {
        return Ok(());
    }
    // The registry's state is its committed records, whatever isolation level the user has chosen
    // for the copy.
    let existing =
        read(to, target, Isolation::ReadCommitted).map_err(|error| unreadable(error, "target"))?;
    if existing.is_empty() {
        return Ok(());
    }
    let incoming = read(from, source, from.client.config().consumer.isolation)
        .map_err(|error| unreadable(error, "source"))?;
    let Some(conflict) = first_conflict(&incoming, &existing) else { return Ok(()) };
    let message = format!(
        "cannot copy into topic '{SCHEMAS_TOPIC}': the source would overwrite {conflict} in the \
         target's schema registry"
    );
    Err(ToolError::new(ToolErrorKind::SchemaConflict, message).hint(hint))
}

/// Returns the first version or id of `existing` that `incoming` redefines or deletes.
fn first_conflict<'a>(incoming: &'a [SchemaRecord], existing: &[SchemaRecord]) -> Option<&'a str> {
    let mut versions = latest_versions(existing);

    // A version that is also in the source's log counts as copied from it, so the source may delete
    // or replace it.
    for record in incoming {
        if versions.get(&record.version) == record.content.as_ref() {
            versions.remove(&record.version);
        }
    }

    let mut ids: BTreeMap<String, String> = BTreeMap::new();
    for content in versions.values() {
        ids.insert(id_of(content).to_owned(), content.clone());
    }
    for record in incoming {
        if versions.contains_key(&record.version) {
            return Some(record.version.as_str());
        }
        if let Some(content) = &record.content
            && ids.get(id_of(content)).is_some_and(|other| other != content)
        {
            return Some(id_of(content));
        }
    }
    None
}

/// Returns the content of each version that has no later tombstone.
fn latest_versions(records: &[SchemaRecord]) -> BTreeMap<String, String> {
    let mut versions = BTreeMap::new();
    for record in records {
        match &record.content {
            Some(content) => versions.insert(record.version.clone(), content.clone()),
            None => versions.remove(&record.version),
        };
    }
    versions
}

/// Returns the schema of each id of the default context in a registry's topic.
pub(super) fn schemas_by_id(
    endpoint: Endpoint<'_>,
    topic: &TopicInfo,
) -> Result<BTreeMap<i32, StoredSchema>, ToolError> {
    let mut versions = BTreeMap::new();
    for SchemaRecord { version, content, text } in read(endpoint, topic, Isolation::ReadCommitted)?
    {
        match content {
            Some(content) => versions.insert(version, StoredSchema { content, text }),
            None => versions.remove(&version),
        };
    }
    let by_id = |schema: StoredSchema| {
        let id = id_of(&schema.content).strip_prefix(ID_PREFIX)?.parse().ok()?;
        Some((id, schema))
    };
    Ok(versions.into_values().filter_map(by_id).collect())
}

fn id_of(content: &str) -> &str {
    content.lines().next().unwrap_or_default()
}

/// Reads a topic to its end and returns its records.
fn read(
    endpoint: Endpoint<'_>,
    topic: &TopicInfo,
    isolation: Isolation,
) -> Result<Vec<SchemaRecord>, ToolError> {
    let tps: Vec<TopicPartition> =
        topic.partitions.iter().map(|partition| topic.tp(partition)).collect();
    let watermarks = endpoint.watermarks_at(&tps, isolation)?.require_all()?;
    let mut ranges = Ranges::new();
    for tp in tps {
        let (start, end) = watermarks.of(&tp).unwrap_or_default();
        ranges.insert(tp, start..end);
    }
    let mut records = Vec::new();
    read_records(endpoint, ranges, isolation, &Silent, &mut |_, record| {
        records.extend(decode(record.key.unwrap_or_default(), record.value.unwrap_or_default()));
        Ok(())
    })?;
    Ok(records)
}

fn decode_new(record: &NewRecord<'_>) -> Option<SchemaRecord> {
    decode(record.key?, record.value.unwrap_or_default())
}

/// Returns `None` for other key types and for malformed records, which a registry skips.
fn decode(key: &[u8], value: &[u8]) -> Option<SchemaRecord> {
    let key: Value = serde_json::from_slice(key).ok()?;
    match key["keytype"].as_str()? {
        "SCHEMA" => decode_schema(&key, value),
        "CONFIG" => decode_setting(&key, value, "compatibility level", "compatibilityLevel"),
        "MODE" => decode_setting(&key, value, "mode", "mode"),
        _ => None,
    }
}

fn decode_setting(key: &Value, value: &[u8], name: &str, field: &str) -> Option<SchemaRecord> {
    let version = match key["subject"].as_str() {
        Some(subject) => format!("the {name} of subject '{}'", subject.escape_debug()),
        None => format!("the global {name}"),
    };
    if value.is_empty() {
        return Some(SchemaRecord { version, content: None, text: None });
    }
    let value: Value = serde_json::from_slice(value).ok()?;
    let content = value[field].as_str().map(|it| format!("{it:?}"));
    Some(SchemaRecord { version, content, text: None })
}

fn decode_schema(key: &Value, value: &[u8]) -> Option<SchemaRecord> {
    let subject = key["subject"].as_str()?;
    let version = format!("version {} of subject '{}'", key["version"], subject.escape_debug());
    if value.is_empty() {
        return Some(SchemaRecord { version, content: None, text: None });
    }

    let value: Value = serde_json::from_slice(value).ok()?;
    // Each context has its own ids. Its subjects are named `:.CONTEXT:SUBJECT`.
    let context = match subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')) {
        None | Some(("", _)) => String::new(),
        Some((name, _)) => format!(" of context '.{}'", name.escape_debug()),
    };
    let mut content = format!(
        "{ID_PREFIX}{}{context}\n{}",
        value["id"].as_i64()?,
        value["schemaType"].as_str().unwrap_or("AVRO")
    );
    for field in ["schema", "references", "metadata", "ruleSet"] {
        if !value[field].is_null() && !value[field].as_array().is_some_and(Vec::is_empty) {
            content.push_str(&format!(" {field}={}", value[field]));
        }
    }
    Some(SchemaRecord { version, content: Some(content), text: SchemaText::from_json(&value).ok() })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// Parses first versions, written as `SUBJECT,ID,SCHEMA`, or `SUBJECT` for a tombstone.
    fn log(text: &str) -> Vec<SchemaRecord> {
        let mut records = Vec::new();
        for word in text.split(' ') {
            let (subject, rest) = word.split_once(',').unwrap_or((word, ""));
            let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1}}"#);
            let value = rest
                .split_once(',')
                .map(|(id, schema)| format!(r#"{{"id":{id},"schema":"{schema}"}}"#));
            records.push(decode(key.as_bytes(), value.unwrap_or_default().as_bytes()).unwrap());
        }
        records
    }

    #[test]
    fn a_level_that_the_target_has_set_itself_is_not_replaced() {
        let level = |level: &str| {
            let value = format!(r#"{{"compatibilityLevel":"{level}"}}"#);
            [decode(br#"{"keytype":"CONFIG","subject":null}"#, value.as_bytes()).unwrap()]
        };
        let conflict = Some("the global compatibility level");
        assert_eq!(first_conflict(&level("NONE"), &level("FULL")), conflict);
        assert_eq!(first_conflict(&level("FULL"), &level("FULL")), None);
    }

    #[test]
    fn only_changes_to_the_targets_own_schemas_conflict() {
        let version = Some("version 1 of subject 'a'");
        for (source, target, expected) in [
            ("a,1,x", "a,1,y", version),
            ("a,1,x", "a,2,x", version),
            ("a", "a,1,x", version),
            ("a,1,x", "b,1,y", Some("schema id 1")),
            (":.eu:a,1,x", ":.eu:b,1,y", Some("schema id 1 of context '.eu'")),
            (":.eu:a,1,x", "a,1,y", None),
            ("a,1,x", "b,1,x c,2,y", None),
            ("a,1,x", "a,1,y a", None),
            ("a,1,x a a,2,y", "a,1,x", None),
            ("a,1,x a a,2,y", "a,2,y", None),
        ] {
            assert_eq!(
                first_conflict(&log(source), &log(target)),
                expected,
                "{source} into {target}"
            );
        }
    }
}
