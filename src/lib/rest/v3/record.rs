//! Parses and encodes one record of a v3 produce request.

use std::time::SystemTime;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::registry::serdes::RecordPart;
use crate::registry::{SchemaText, Version};
use crate::rest::caller::Caller;
use crate::rest::error::{Code, Result};
use crate::rest::media::Format;
use crate::rest::produce::embedded;
use crate::rest::request;
use crate::rest::schemas::{self, SchemaRef};
use crate::rest::writer::{Batch, Draft};
use crate::schema::{Scalars, SchemaType};
use crate::types::{PartitionIndex, TopicName, WallMs};

/// The one type that v2 lacks.
const STRING: &str = "STRING";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record<'a> {
    #[serde(default, deserialize_with = "request::integer")]
    partition_id: Option<i32>,
    headers: Option<Vec<RecordHeader>>,
    #[serde(borrow)]
    key: Option<Data<'a>>,
    #[serde(borrow)]
    value: Option<Data<'a>>,
    timestamp: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordHeader {
    name: String,
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Data<'a> {
    #[serde(rename = "type")]
    type_name: Option<String>,
    subject: Option<String>,
    subject_name_strategy: Option<Strategy>,
    #[serde(default, deserialize_with = "request::integer")]
    schema_id: Option<i32>,
    #[serde(default, deserialize_with = "request::integer")]
    schema_version: Option<i32>,
    schema: Option<String>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
}

#[derive(Clone, Copy, Deserialize)]
enum Strategy {
    #[serde(rename = "TOPIC_NAME")]
    Topic,
    #[serde(rename = "RECORD_NAME")]
    Record,
    #[serde(rename = "TOPIC_RECORD_NAME")]
    TopicAndRecord,
}

/// The part of a delivery report for a key or a value.
#[derive(Default, Serialize)]
pub struct DataReport {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    type_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_version: Option<i32>,
    size: usize,
}

/// The parts of a delivery report that are known before the record is written.
pub struct Summary {
    pub timestamp: WallMs,
    pub key: Option<DataReport>,
    pub value: Option<DataReport>,
}

impl Record<'_> {
    pub fn needs_schema(&self) -> bool {
        self.key.iter().chain(&self.value).any(|data| !data.is_schemaless())
    }

    /// Blocks if it needs a schema. The record must have been parsed from `body`.
    pub fn encode(
        self,
        caller: &Caller,
        topic: &TopicName,
        body: &Bytes,
    ) -> Result<(Batch, Summary)> {
        let timestamp = match &self.timestamp {
            None => WallMs::from(SystemTime::now()),
            Some(text) => {
                let time = text.parse::<jiff::Timestamp>().ok().map(|it| it.as_millisecond());
                let invalid = || {
                    format!("invalid timestamp '{text}': expected one such as 2027-01-31T09:30:00Z")
                };
                WallMs(time.filter(|ms| *ms >= 0).ok_or_else(|| Code::BAD_REQUEST.with(invalid()))?)
            }
        };
        let partition = self.partition_id.map(|number| {
            PartitionIndex::new(number)
                .ok_or_else(|| Code::BAD_REQUEST.with("partition_id is negative"))
        });
        let partition = partition.transpose()?;
        let mut headers = Vec::new();
        for RecordHeader { name, value } in self.headers.unwrap_or_default() {
            let value = value.as_deref().map(embedded::base64).transpose();
            let value = value.map_err(|error| error.within(format!("header '{name}'")))?;
            headers.push((name.into_bytes(), value));
        }

        let encode = |part: RecordPart, data: Option<Data<'_>>| match data {
            None => Ok((None, None)),
            Some(data) => {
                data.encode(caller, topic, part, body).map_err(|error| error.within(part))
            }
        };
        let (key, key_report) = encode(RecordPart::Key, self.key)?;
        let (value, value_report) = encode(RecordPart::Value, self.value)?;
        let records = vec![Draft { key, value, partition, timestamp: Some(timestamp) }];
        let summary = Summary { timestamp, key: key_report, value: value_report };
        Ok((Batch { records, headers, names_format: true }, summary))
    }
}

impl Data<'_> {
    fn is_string(&self) -> bool {
        self.type_name.as_deref().is_some_and(|name| name.eq_ignore_ascii_case(STRING))
    }

    fn format(&self) -> Option<Format> {
        self.type_name.as_deref().and_then(Format::of_name)
    }

    fn is_schemaless(&self) -> bool {
        self.is_string() || matches!(self.format(), Some(Format::Binary | Format::Json))
    }

    fn encode(
        self,
        caller: &Caller,
        topic: &TopicName,
        part: RecordPart,
        body: &Bytes,
    ) -> Result<(Option<Bytes>, Option<DataReport>)> {
        let mut report = DataReport::default();
        let bytes = if self.is_schemaless() {
            report.type_name = self.type_name.as_deref().map(str::to_ascii_uppercase);
            self.encode_schemaless(body)?
        } else {
            self.encode_with_schema(caller, topic, part, &mut report)?
        };
        report.size = bytes.as_ref().map_or(0, Bytes::len);
        Ok((bytes, Some(report)))
    }

    fn encode_schemaless(&self, body: &Bytes) -> Result<Option<Bytes>> {
        let names_schema = self.subject.is_some()
            || self.subject_name_strategy.is_some()
            || self.schema_id.or(self.schema_version).is_some()
            || self.schema.is_some();
        if names_schema {
            return Err(Code::BAD_REQUEST
                .with("the types BINARY, JSON and STRING take no schema or subject"));
        }
        let Some(data) = self.data else { return Ok(None) };
        Ok(Some(match self.format() {
            Some(Format::Json) => embedded::json(body, data),
            Some(_) => embedded::binary(data)?,
            None => embedded::string(data)?.into(),
        }))
    }

    fn encode_with_schema(
        &self,
        caller: &Caller,
        topic: &TopicName,
        part: RecordPart,
        report: &mut DataReport,
    ) -> Result<Option<Bytes>> {
        let schema_type = self.format().and_then(Format::schema_type);
        if let Some(name) = self.type_name.as_ref().filter(|_| schema_type.is_none()) {
            return Err(Code::BAD_REQUEST.with(format!(
                "unknown type '{name}': expected BINARY, JSON, STRING, AVRO, JSONSCHEMA or PROTOBUF"
            )));
        }
        let named = match (self.schema.as_deref(), self.schema_id, self.schema_version) {
            (Some(text), None, None) => {
                let untyped = || Code::BAD_REQUEST.with("'schema' needs a 'type'");
                SchemaRef::Text(schema_type.ok_or_else(untyped)?, text)
            }
            (None, Some(id), None) => SchemaRef::Id(id),
            (None, None, version) => {
                SchemaRef::Version(version.map_or(Version::Latest, Version::Number))
            }
            _ => {
                return Err(
                    Code::BAD_REQUEST.with("set only one of schema, schema_id and schema_version")
                );
            }
        };
        let subject = match (&self.subject, self.subject_name_strategy) {
            (Some(_), Some(_)) => {
                return Err(
                    Code::BAD_REQUEST.with("set only one of subject and subject_name_strategy")
                );
            }
            (Some(subject), None) => subject.clone(),
            (None, None | Some(Strategy::Topic)) => part.subject(topic.as_str()),
            (None, Some(Strategy::Record)) => record_name(caller, named)?,
            (None, Some(Strategy::TopicAndRecord)) => {
                format!("{topic}-{}", record_name(caller, named)?)
            }
        };

        let schema = schemas::resolve(&caller.schemas, &subject, named)?;
        if let Some(expected) = schema_type {
            schema.require_type(expected)?;
        }
        let format = Format::ALL.into_iter().find(|it| it.schema_type() == schema.schema_type());
        report.type_name = format.map(|format| format.name().to_ascii_uppercase());
        report.subject = Some(subject);
        report.schema_id = Some(schema.id);
        report.schema_version = schema.version;
        self.data.map(|data| schema.encode(data.get().as_bytes(), Scalars::AvroJson)).transpose()
    }
}

/// Returns the name that Confluent's `RecordNameStrategy` uses as the subject.
fn record_name(caller: &Caller, named: SchemaRef<'_>) -> Result<String> {
    let registry = caller.require_registry()?;
    let text = match named {
        SchemaRef::Text(schema_type, text) => {
            SchemaText { schema_type, schema: text.to_owned(), references: Vec::new() }
        }
        SchemaRef::Id(id) => registry.schema_by_id(id)?,
        SchemaRef::Version(_) | SchemaRef::Selector(_) => {
            return Err(
                Code::BAD_REQUEST.with("this subject_name_strategy needs a schema or a schema_id")
            );
        }
    };
    let root: Value = serde_json::from_str(&text.schema).unwrap_or_default();
    let name = match text.schema_type {
        SchemaType::Protobuf => registry.parse(&text)?.message_name(&[0]),
        SchemaType::Json => root["title"].as_str().map(str::to_owned),
        SchemaType::Avro => root["name"].as_str().map(|name| match root["namespace"].as_str() {
            Some(space) if !space.is_empty() && !name.contains('.') => format!("{space}.{name}"),
            Some(_) | None => name.to_owned(),
        }),
    };
    name.ok_or_else(|| Code::BAD_REQUEST.with("the schema has no record name: set 'subject'"))
}
