//! JSON Schema, drafts 4 to 2020-12. A payload is JSON text, so decoding and encoding both validate it and remove its whitespace.

mod cells;
mod compatibility;
mod cost;
mod documents;
mod graph;
mod shape;
mod validate;

use std::sync::OnceLock;

use jsonschema::Validator;

use super::json::{Json, malformed, write_compact};
use super::{DataError, Format, Incompatibility, ResolvedReference, Scalars, Schema, SchemaError};
use documents::Documents;
use graph::Graph;

pub(super) struct JsonSchema {
    stored: String,
    normalized: String,
    documents: Documents,
    graph: Graph,
    /// Compiled for the first record, because a registry never needs it.
    validator: OnceLock<Result<Validator, DataError>>,
}

impl JsonSchema {
    pub fn parse(text: &str, references: &[ResolvedReference]) -> Result<JsonSchema, SchemaError> {
        let mut json = Json::parse_schema(text)?;
        let stored = json.to_text();
        json.sort();
        let documents = Documents::parse(text, references)?;
        Ok(JsonSchema { stored, normalized: json.to_text(), graph: Graph::new(&documents)?, documents, validator: OnceLock::new() })
    }
}

impl Drop for JsonSchema {
    fn drop(&mut self) {
        if self.validator.get().is_some() && validate::on_large_stack(&self.graph, || drop(self.validator.take())).is_err() {
            // No thread could be started, and a leak is better than a stack overflow.
            std::mem::forget(self.validator.take());
        }
    }
}

impl Format for JsonSchema {
    fn stored(&self) -> String {
        self.stored.clone()
    }

    fn normalized(&self) -> String {
        self.normalized.clone()
    }

    fn incompatibilities(&self, writer: &Schema) -> Option<Vec<Incompatibility>> {
        Some(compatibility::check(&self.graph, &writer.downcast::<JsonSchema>()?.graph))
    }

    fn decode(&self, payload: &[u8], out: &mut Vec<u8>) -> Result<(), DataError> {
        let validator = self.validator.get_or_init(|| validate::compile(&self.documents, &self.graph)).as_ref().map_err(Clone::clone)?;
        validate::validate(validator, &self.graph, &serde_json::from_slice(payload).map_err(malformed)?)?;
        write_compact(payload, out);
        Ok(())
    }

    fn encode(&self, json: &[u8], scalars: Scalars, out: &mut Vec<u8>) -> Result<(), DataError> {
        match scalars {
            Scalars::Typed => self.decode(json, out),
            Scalars::CsvCells => self.decode(cells::typed_row(&self.graph, &Json::parse_data(json)?).to_text().as_bytes(), out),
        }
    }
}
