//! The records of the `_schemas` topic, in Confluent's format.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::definition::Definition;
use super::guid;
use crate::registry::model::{Guid, SubjectVersion, integer, split_context, string};
use crate::schema::SchemaType;

/// The header that saves parsing a stored schema to compare it. Change the name whenever
/// `Schema::identity` changes.
pub const FINGERPRINT_HEADER: &[u8] = b"klog.fingerprint.2";

/// A record key. An empty subject is the global scope, which is stored as null.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    Schema(String, i32),
    Setting(Setting, String),
    /// Soft-deletes a subject's versions up to the one in the value. Read, but never written.
    DeleteSubject(String),
    /// Removes soft-deleted versions. Read, but never written.
    ClearSubject(String),
    /// The highest id ever used in a context. This is klog's own record, with a key type that other
    /// registries ignore.
    LastId(String),
    /// Also stands for key types that do not affect the state, such as `CONTEXT`.
    Noop,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Setting {
    Config,
    Mode,
}

/// A record to write.
#[derive(Debug)]
pub struct Record {
    pub key: Key,
    /// `None` is a tombstone.
    pub value: Option<Value>,
    pub fingerprint: Option<String>,
}

/// The value of a [`Key::Schema`] record.
#[derive(Clone, Debug)]
pub struct StoredVersion {
    pub subject: String,
    pub version: i32,
    pub id: i32,
    pub guid: Guid,
    /// Also resolves to this version: its [`guid::legacy`], or Confluent's GUID if `guid` is the
    /// legacy one.
    pub other_guid: Option<Guid>,
    pub deleted: bool,
    pub definition: Definition,
}

impl Key {
    pub fn decode(bytes: &[u8]) -> Result<Key, String> {
        let key: Value = serde_json::from_slice(bytes)
            .map_err(|error| format!("the key is not JSON: {error}"))?;
        let subject = key["subject"].as_str().unwrap_or_default().to_owned();
        Ok(match string(&key, "keytype")?.as_str() {
            "SCHEMA" => Key::Schema(subject, integer(&key, "version")?),
            "CONFIG" => Key::Setting(Setting::Config, subject),
            "MODE" => Key::Setting(Setting::Mode, subject),
            "DELETE_SUBJECT" => Key::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Key::ClearSubject(subject),
            _ => string(&key, "lastIdOfContext").map_or(Key::Noop, Key::LastId),
        })
    }

    /// Compaction compares bytes, so the fields are in Confluent's order.
    pub fn encode(&self) -> String {
        let (key_type, subject) = match self {
            Key::Schema(subject, version) => {
                return format!(
                    r#"{{"keytype":"SCHEMA","subject":{},"version":{version},"magic":1}}"#,
                    json!(subject)
                );
            }
            Key::LastId(context) => {
                return format!(
                    r#"{{"keytype":"NOOP","magic":0,"lastIdOfContext":{}}}"#,
                    json!(context)
                );
            }
            Key::Noop => return r#"{"keytype":"NOOP","magic":0}"#.to_owned(),
            Key::Setting(Setting::Config, subject) => ("CONFIG", subject),
            Key::Setting(Setting::Mode, subject) => ("MODE", subject),
            Key::DeleteSubject(subject) => ("DELETE_SUBJECT", subject),
            Key::ClearSubject(subject) => ("CLEAR_SUBJECT", subject),
        };
        format!(
            r#"{{"keytype":"{key_type}","subject":{},"magic":0}}"#,
            json!((!subject.is_empty()).then_some(subject))
        )
    }
}

impl Record {
    pub fn new(key: Key, value: Option<Value>) -> Record {
        Record { key, value, fingerprint: None }
    }
}

impl StoredVersion {
    pub fn decode(value: &Value, fingerprint: Option<&[u8]>) -> Result<StoredVersion, String> {
        let SubjectVersion { subject, version, id, guid, deleted, text, .. } =
            SubjectVersion::from_json(value)?;
        let mut definition = Definition::new(text, value);
        if let Some(fingerprint) = fingerprint {
            definition.fingerprint = Some(String::from_utf8_lossy(fingerprint).into_owned()).into();
        }
        let from_md5 = || STANDARD.decode(value["md5"].as_str()?).ok()?.try_into().ok().map(Guid);
        let guid = guid.or_else(from_md5).unwrap_or_else(|| guid::of(&definition, ""));
        let hashes = guid::legacy(&definition).map(|legacy| [legacy, guid::of(&definition, "")]);
        let other_guid = hashes
            .filter(|hashes| hashes.contains(&guid))
            .into_iter()
            .flatten()
            .find(|hash| *hash != guid);
        Ok(StoredVersion { subject, version, id, guid, other_guid, deleted, definition })
    }

    pub fn key(&self) -> Key {
        Key::Schema(self.subject.clone(), self.version)
    }

    pub fn context(&self) -> &str {
        split_context(&self.subject).0
    }

    /// Returns the version as the API shows it.
    pub fn to_json(&self) -> Value {
        let Definition { text, metadata, rule_set, .. } = &self.definition;
        let mut object = text.to_json();
        object["subject"] = json!(self.subject);
        object["version"] = json!(self.version);
        object["id"] = json!(self.id);
        object["guid"] = json!(self.guid.to_string());
        object["deleted"] = json!(self.deleted);
        for (field, value) in [("metadata", metadata), ("ruleSet", rule_set)] {
            if !value.is_null() {
                object[field] = value.clone();
            }
        }
        object
    }

    pub fn to_record(&self) -> Record {
        let mut value = self.to_json();
        if let (SchemaType::Avro, Some(fields)) =
            (self.definition.text.schema_type, value.as_object_mut())
        {
            fields.remove("schemaType");
        }
        Record {
            key: self.key(),
            value: Some(value),
            fingerprint: self.definition.fingerprint.get().cloned().flatten(),
        }
    }
}
