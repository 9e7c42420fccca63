//! Parses the body of a v2 produce request.

use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::{Parsed, embedded};
use crate::registry::serdes::RecordPart;
use crate::rest::caller::Caller;
use crate::rest::error::{Code, Result};
use crate::rest::limits::RECORDS_MAX;
use crate::rest::media::Format;
use crate::rest::request;
use crate::rest::schemas::{self, Resolved, SchemaRef};
use crate::rest::writer::{Batch, Draft};
use crate::schema::{Scalars, SchemaType};
use crate::types::{PartitionIndex, TopicName};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProduceRequest<'a> {
    #[serde(borrow)]
    records: Records<'a>,
    key_schema: Option<String>,
    #[serde(default, deserialize_with = "request::integer")]
    key_schema_id: Option<i32>,
    value_schema: Option<String>,
    #[serde(default, deserialize_with = "request::integer")]
    value_schema_id: Option<i32>,
}

/// Holds at most one record more than the limit, because an empty record takes three bytes of a
/// body and far more of memory.
struct Records<'a>(Vec<Record<'a>>);

/// An unknown field is an error, or a forgotten `value` around the data would store a tombstone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Record<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    #[serde(default, deserialize_with = "request::integer")]
    partition: Option<i32>,
}

/// Blocks if the format has a schema.
pub fn parse(caller: &Caller, topic: &TopicName, format: Format, body: &Bytes) -> Result<Parsed> {
    let request: ProduceRequest<'_> = request::parse_json(body)?;
    let Records(records) = &request.records;
    if records.is_empty() {
        return Err(Code::UNPROCESSABLE.with("'records' may not be empty"));
    }
    if records.len() > RECORDS_MAX {
        return Err(request::too_many_records());
    }
    let [key_schema, value_schema] = match format.schema_type() {
        Some(schema_type) => [
            request.schema(caller, topic, RecordPart::Key, schema_type)?,
            request.schema(caller, topic, RecordPart::Value, schema_type)?,
        ],
        None => [None, None],
    };

    let mut drafts = Vec::with_capacity(records.len());
    for (index, record) in records.iter().enumerate() {
        let encode = |part: RecordPart, data: Option<&RawValue>, schema: Option<&Resolved>| {
            let encoded = data.map(|data| match schema {
                Some(schema) => schema.encode(data.get().as_bytes(), Scalars::AvroJson),
                None if format == Format::Json => Ok(embedded::json(body, data)),
                None => embedded::binary(data),
            });
            encoded.transpose().map_err(|error| error.within(format!("records[{index}].{part}")))
        };
        let partition = record.partition.map(|number| {
            let negative =
                || Code::UNPROCESSABLE.with(format!("records[{index}].partition is negative"));
            PartitionIndex::new(number).ok_or_else(negative)
        });
        drafts.push(Draft {
            key: encode(RecordPart::Key, record.key, key_schema.as_deref())?,
            value: encode(RecordPart::Value, record.value, value_schema.as_deref())?,
            partition: partition.transpose()?,
            timestamp: None,
        });
    }
    let batch = Batch { records: drafts, headers: Vec::new(), names_format: true };
    Ok((batch, [key_schema, value_schema].map(|schema| schema.map(|schema| schema.id))))
}

impl ProduceRequest<'_> {
    /// Returns `None` only if no record has this part.
    fn schema(
        &self,
        caller: &Caller,
        topic: &TopicName,
        part: RecordPart,
        schema_type: SchemaType,
    ) -> Result<Option<Arc<Resolved>>> {
        let (id, text, missing) = match part {
            RecordPart::Key => (self.key_schema_id, &self.key_schema, Code::KEY_SCHEMA_MISSING),
            RecordPart::Value => {
                (self.value_schema_id, &self.value_schema, Code::VALUE_SCHEMA_MISSING)
            }
        };
        let has_part = |record: &Record<'_>| match part {
            RecordPart::Key => record.key.is_some(),
            RecordPart::Value => record.value.is_some(),
        };
        let named = match (id, text) {
            (Some(id), _) => SchemaRef::Id(id),
            (None, Some(text)) => SchemaRef::Text(schema_type, text),
            (None, None) if self.records.0.iter().any(has_part) => {
                let message =
                    format!("the request has {part}s but no {part}_schema or {part}_schema_id");
                return Err(missing.with(message));
            }
            (None, None) => return Ok(None),
        };
        let schema = schemas::resolve(&caller.schemas, &part.subject(topic.as_str()), named)?;
        schema.require_type(schema_type)?;
        Ok(Some(schema))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Records<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> std::result::Result<Self, D::Error> {
        input.deserialize_seq(Records(Vec::new()))
    }
}

impl<'de: 'a, 'a> serde::de::Visitor<'de> for Records<'a> {
    type Value = Records<'a>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an array of records")
    }

    fn visit_seq<A: serde::de::SeqAccess<'de>>(
        mut self,
        mut items: A,
    ) -> std::result::Result<Self, A::Error> {
        while let Some(record) = items.next_element()? {
            if self.0.len() <= RECORDS_MAX {
                self.0.push(record);
            }
        }
        Ok(self)
    }
}
