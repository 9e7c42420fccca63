//! `produce --key-schema` and `--value-schema`: encodes keys and values before they are sent.

use anyhow::Context as _;
use klog::client::{Header, NewRecord};
use klog::internal::records::input::Framing;
use klog::internal::registry::serdes::{
    FileSelector, Primitive, RecordPart, SerdeError, Serializer,
};
use klog::internal::schema::{Scalars, Schema};

use super::options::Options;
use crate::context::Context;
use crate::error::Failure;
use crate::session::registry;

/// Encodes records into buffers that it reuses.
pub struct RecordEncoder {
    key: PartEncoder,
    value: PartEncoder,
}

struct PartEncoder {
    part: RecordPart,
    serializer: Option<Serializer>,
    scalars: Scalars,
    buffer: Vec<u8>,
}

impl RecordEncoder {
    /// Fetches or registers the schemas. Returns `None` if the flags name none.
    pub fn new(options: &Options, ctx: &Context) -> anyhow::Result<Option<RecordEncoder>> {
        let encoder = |part: RecordPart, selector: &Option<String>, scalars| {
            let serializer = match selector {
                Some(selector) => Some(
                    serializer(selector, part, options, ctx).context(format!("--{part}-schema"))?,
                ),
                None => None,
            };
            anyhow::Ok(PartEncoder { part, serializer, scalars, buffer: Vec::new() })
        };
        let scalars = if matches!(options.framing, Framing::Csv(_) | Framing::Tsv(_)) {
            Scalars::CsvCells
        } else {
            Scalars::Typed
        };
        let key = encoder(RecordPart::Key, &options.key_schema, Scalars::Typed)?;
        let value = encoder(RecordPart::Value, &options.value_schema, scalars)?;
        Ok((key.serializer.is_some() || value.serializer.is_some())
            .then_some(RecordEncoder { key, value }))
    }

    /// Returns the schema of values, if they are encoded with one.
    pub fn value_schema(&self) -> Option<&Schema> {
        self.value.serializer.as_ref()?.schema()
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
    pub fn encode<'r>(&'r mut self, record: &mut NewRecord<'r>) -> Result<(), String> {
        for (encoder, bytes) in
            [(&mut self.key, &mut record.key), (&mut self.value, &mut record.value)]
        {
            if let (Some(serializer), Some(json)) = (&encoder.serializer, *bytes) {
                encoder.buffer.clear();
                let encoded = serializer.encode(json, encoder.scalars, &mut encoder.buffer);
                encoded.map_err(|error| {
                    format!("the {} does not match its schema: {error}", encoder.part)
                })?;
                *bytes = Some(&encoder.buffer);
            }
        }
        Ok(())
    }
}

fn serializer(
    selector: &str,
    part: RecordPart,
    options: &Options,
    ctx: &Context,
) -> anyhow::Result<Serializer> {
    let out = ctx.out;
    let url = options.registry.as_deref();
    // A subject such as `hi` is also a pack string, so here those must start with a byte order.
    let is_ambiguous = selector.chars().all(|letter| "bBhHiIqQcs".contains(letter));
    if !is_ambiguous && let Some(primitive) = Primitive::parse(selector) {
        return Ok(Serializer::primitive(primitive));
    }

    let subject = options.topic.as_ref().map(|topic| part.subject(topic.as_str()));
    let Some(file) = FileSelector::parse(selector, &options.proto_path) else {
        let registry = registry::require(ctx, url)?;
        let serializer = Serializer::registered(&registry, selector, subject.as_deref());
        return Ok(serializer.map_err(Failure::from)?);
    };

    let registry = if file.is_bare { None } else { registry::find(ctx, url)? };
    let serializer = match (registry, subject) {
        (None, _) => {
            let serializer = Serializer::bare(&file);
            if serializer.is_ok() && !file.is_bare {
                out.info(format!(
                    "no schema registry is configured, so {part}s are written without a schema id"
                ));
            }
            serializer
        }
        // Subjects of imports are named like files.
        (Some(registry), _) if !file.path.exists() => {
            Serializer::registered(&registry, selector, None).map_err(|error| match error {
                SerdeError::Registry(error) => SerdeError::Schema(format!(
                    "{}: no such file, and as a subject: {error}",
                    file.path.display()
                )),
                error => error,
            })
        }
        (Some(registry), Some(subject)) => {
            let (serializer, added) =
                Serializer::register(&registry, &subject, &file).map_err(Failure::from)?;
            if let Some(id) = added {
                let path = file.path.display();
                out.info(format!("registered {path} under subject '{subject}' with id {id}"));
            }
            Ok(serializer)
        }
        (Some(_), None) => {
            let failure = Failure::usage(format!(
                "a schema file is registered under TOPIC-{part}, but no topic was given"
            ));
            return Err(failure
                .hint("name the topic, or use a subject from 'klog schema register'")
                .into());
        }
    };
    Ok(serializer.map_err(Failure::from)?)
}
