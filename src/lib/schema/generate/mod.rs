//! Generates plausible values from a schema or an example.
//!
//! Each language turns its schema into a tree of [`Node`]s once, with the help of a [`Planner`].
//! The tree then writes one value per record: Avro's binary encoding for Avro, and otherwise JSON.

mod example;
mod names;
pub(super) mod node;
pub(super) mod number;
pub(super) mod pattern;
pub(super) mod planner;
pub(super) mod random;
pub(super) mod text;

use super::avro::AvroSchema;
use super::json::Json;
use super::json_schema::JsonSchema;
use super::protobuf::ProtobufSchema;
use super::{Scalars, Schema, SchemaError, SchemaType};
use node::Node;
pub use planner::GenerateOptions;
use planner::Planner;
use random::Random;

/// How many values are tried for one record. A JSON Schema has keywords, such as `not`, that only
/// the validator applies.
const ATTEMPTS_MAX: usize = 1000;
/// Later attempts omit more optional properties, which such keywords usually constrain.
const FULL_ATTEMPTS: usize = 8;

/// An endless sequence of values.
pub struct Generator {
    root: Node,
    /// `None` for an example.
    schema: Option<Schema>,
    random: Random,
    /// The current value, as `root` wrote it.
    value: Vec<u8>,
    previous: Vec<u8>,
    scratch: Vec<u8>,
}

impl Generator {
    /// Fails, and names the field, if no valid value is found.
    pub fn for_schema(
        schema: &Schema,
        options: &GenerateOptions,
    ) -> Result<Generator, SchemaError> {
        let root = Planner::plan(options, &|planner| {
            if let Some(avro) = schema.downcast::<AvroSchema>() {
                avro.plan(planner)
            } else if let Some(protobuf) = schema.downcast::<ProtobufSchema>() {
                protobuf.plan(planner)
            } else {
                schema.downcast::<JsonSchema>().expect("there are three languages").plan(planner)
            }
        })?;
        Generator::new(root, Some(schema.clone()), options)
    }

    /// Generates JSON documents with the structure of `json`.
    pub fn for_example(json: &str, options: &GenerateOptions) -> Result<Generator, SchemaError> {
        let json = Json::parse_schema(json)?;
        let root = Planner::plan(options, &|planner| example::plan(&json, planner))?;
        Generator::new(root, None, options)
    }

    fn new(
        root: Node,
        schema: Option<Schema>,
        options: &GenerateOptions,
    ) -> Result<Generator, SchemaError> {
        let mut generator = Generator {
            root,
            schema,
            // The first values do not depend on the seed, so neither does whether this succeeds.
            random: Random::new(0, options.start_ms),
            value: Vec::new(),
            previous: Vec::new(),
            scratch: Vec::new(),
        };
        generator.find_value()?;

        if let Some(count) = options.distinct_count("") {
            generator.random = Random::new(0, options.start_ms);
            generator.root = Node::distinct(count, &mut |out| {
                generator.advance(options.start_ms);
                out.extend_from_slice(&generator.value);
            })
            .map_err(SchemaError::new)?;
        }
        generator.random = Random::new(options.seed, options.start_ms);
        Ok(generator)
    }

    /// Moves to the next value, whose times are relative to `now_ms`.
    pub fn advance(&mut self, now_ms: i64) {
        self.random.start_record(now_ms);
        std::mem::swap(&mut self.value, &mut self.previous);
        // The schema is known to be satisfiable, so bad luck repeats a value instead of failing.
        let found = self.find_value();
        if found.is_err() {
            self.value.clone_from(&self.previous);
        }
    }

    /// Returns the current value in Avro's binary encoding, if the schema is Avro.
    pub fn avro(&self) -> Option<&[u8]> {
        self.schema_of(SchemaType::Avro).map(|_| &self.value[..])
    }

    /// Appends the current value as JSON.
    pub fn write_json(&self, out: &mut Vec<u8>) -> Result<(), SchemaError> {
        match self.schema_of(SchemaType::Avro) {
            Some(schema) => {
                let decoded = schema.decode(&self.value, out);
                decoded.map_err(|error| SchemaError::new(error.to_string()))?;
            }
            None => out.extend_from_slice(&self.value),
        }
        Ok(())
    }

    fn schema_of(&self, schema_type: SchemaType) -> Option<&Schema> {
        self.schema.as_ref().filter(|schema| schema.schema_type() == schema_type)
    }

    fn find_value(&mut self) -> Result<(), SchemaError> {
        let mut attempt: usize = 0;
        loop {
            self.random.optional_percent = match attempt {
                ..FULL_ATTEMPTS => random::OPTIONAL_PERCENT,
                _ if attempt.is_multiple_of(2) => 50,
                _ => 0,
            };
            self.value.clear();
            self.root.write(&mut self.random, &mut self.value);
            if self.value.len() > node::VALUE_BYTES_MAX {
                let limit = node::VALUE_BYTES_MAX >> 20;
                return Err(SchemaError::new(format!("a value would exceed {limit} MiB")));
            }

            let validated = match &self.schema {
                Some(schema) if schema.schema_type() == SchemaType::Json => {
                    self.scratch.clear();
                    schema.encode(&self.value, Scalars::Typed, &mut self.scratch)
                }
                Some(_) | None => Ok(()),
            };
            let Err(error) = validated else { return Ok(()) };
            attempt += 1;
            if attempt == ATTEMPTS_MAX {
                return Err(SchemaError::new(format!(
                    "none of {ATTEMPTS_MAX} generated values was valid: {error}"
                )));
            }
        }
    }
}
