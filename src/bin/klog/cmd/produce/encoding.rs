//! `produce --key-schema` and `--value-schema`: encodes keys and values before they are sent.

use anyhow::Context as _;
use klog::client::{Header, NewRecord};
use klog::internal::registry::serdes::{RecordPart, Serializer};
use klog::internal::schema::{Scalars, Schema, SchemaType};

use super::options::Options;
use crate::cmd::serializer::{RAW, SchemaOptions, serializer};
use crate::context::Context;

/// Encodes records into buffers that it reuses.
pub struct RecordEncoder {
    key: PartEncoder,
    value: PartEncoder,
}

struct PartEncoder {
    part: RecordPart,
    serializer: Option<Serializer>,
    scalars: Scalars,
    /// Whether the input is already a payload, and needs only the schema id.
    takes_payloads: bool,
    buffer: Vec<u8>,
}

impl RecordEncoder {
    /// Fetches or registers the schemas. Without one, a part stays as it is.
    pub fn new(options: &Options, ctx: &Context) -> anyhow::Result<RecordEncoder> {
        let schema_options = SchemaOptions {
            topic: options.topic.as_ref().map(|topic| topic.as_str()),
            registry: options.registry.as_deref(),
            proto_path: &options.proto_path,
        };
        let encoder = |part: RecordPart, selector: &Option<String>, scalars| {
            let serializer = match selector.as_deref().filter(|selector| *selector != RAW) {
                Some(selector) => Some(
                    serializer(selector, part, schema_options, ctx)
                        .context(format!("--{part}-schema"))?,
                ),
                None => None,
            };
            anyhow::Ok(PartEncoder {
                part,
                serializer,
                scalars,
                takes_payloads: false,
                buffer: Vec::new(),
            })
        };
        let key = encoder(RecordPart::Key, &options.key_schema, Scalars::Typed)?;
        let value = encoder(RecordPart::Value, &options.value_schema, options.scalars())?;
        Ok(RecordEncoder { key, value })
    }

    /// Returns a copy for another thread.
    pub fn fork(&self) -> RecordEncoder {
        let fork = |encoder: &PartEncoder| PartEncoder {
            serializer: encoder.serializer.clone(),
            buffer: Vec::new(),
            ..*encoder
        };
        RecordEncoder { key: fork(&self.key), value: fork(&self.value) }
    }

    /// Returns whether a part has a serializer.
    pub fn encodes(&self) -> bool {
        self.key.serializer.is_some() || self.value.serializer.is_some()
    }

    /// Returns the schema of values, if they are encoded with one.
    pub fn value_schema(&self) -> Option<&Schema> {
        self.value.serializer.as_ref()?.schema()
    }

    pub fn serializer(&self, part: RecordPart) -> Option<&Serializer> {
        match part {
            RecordPart::Key => self.key.serializer.as_ref(),
            RecordPart::Value => self.value.serializer.as_ref(),
        }
    }

    /// If values are Avro records, takes them in the binary encoding from now on. Returns whether
    /// it does.
    pub fn expect_avro_values(&mut self) -> bool {
        self.value.takes_payloads = self.value_schema().is_some_and(|schema| {
            schema.schema_type() == SchemaType::Avro && !schema.columns().is_empty()
        });
        self.value.takes_payloads
    }

    /// Returns whether a header names the former schema of a part that is encoded. Deserializers
    /// would prefer it to the new id.
    pub fn replaces(&self, header: &Header<'_>) -> bool {
        [&self.key, &self.value].iter().any(|encoder| {
            encoder.serializer.is_some() && header.key == encoder.part.header().as_bytes()
        })
    }

    /// Encodes the key and the value in place, or returns why one does not match its schema. Null
    /// stays null.
    #[inline]
    pub fn encode<'r>(&'r mut self, record: &mut NewRecord<'r>) -> Result<(), String> {
        for (encoder, bytes) in
            [(&mut self.key, &mut record.key), (&mut self.value, &mut record.value)]
        {
            if let (Some(serializer), Some(input)) = (&encoder.serializer, *bytes) {
                encoder.buffer.clear();
                if encoder.takes_payloads {
                    encoder.buffer.extend_from_slice(serializer.prefix());
                    encoder.buffer.extend_from_slice(input);
                } else {
                    let encoded = serializer.encode(input, encoder.scalars, &mut encoder.buffer);
                    encoded.map_err(|error| {
                        format!("the {} does not match its schema: {error}", encoder.part)
                    })?;
                }
                *bytes = Some(&encoder.buffer);
            }
        }
        Ok(())
    }
}
