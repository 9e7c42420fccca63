//! JSON Schema, drafts 4 to 2020-12. A payload is JSON text, so decoding and encoding both validate
//! it and remove its whitespace.

mod adapt;
mod cells;
mod compatibility;
mod cost;
mod documents;
mod explain;
#[cfg(feature = "cli")]
mod generate;
mod graph;
mod java_pattern;
mod shape;
mod size;
mod validate;

use std::sync::OnceLock;

use jsonschema::Validator;
use serde_json::{Value, json};

use super::json::{Json, malformed, write_compact};
use super::{
    Anomaly, CompatibilityPolicy, DataError, Format, Incompatibility, Origin, ResolvedReference,
    Scalars, Schema, SchemaError,
};
use super::{Declaration, DecodeOptions, marks};
use documents::Documents;
use graph::{Graph, ROOT};

pub(super) struct JsonSchema {
    stored: String,
    normalized: String,
    documents: Documents,
    graph: Graph,
    origin: Origin,
    /// Compiled for the first record, because a registry never needs it.
    validator: OnceLock<Result<Validator, DataError>>,
}

impl JsonSchema {
    pub fn parse(
        text: &str,
        references: &[ResolvedReference],
        origin: Origin,
    ) -> Result<JsonSchema, SchemaError> {
        let mut json = Json::parse_schema(text)?;
        let stored = json.to_text();
        json.sort();
        let ((documents, graph), validator) = match (load(text, references, Origin::New), origin) {
            (Ok(loaded), _) => (loaded, OnceLock::new()),
            (Err(error), Origin::New) => return Err(error),
            (Err(error), Origin::Registered) => {
                let loaded = load(text, references, origin)
                    .or_else(|_| build(opaque(&stored), &[], origin))?;
                (
                    loaded,
                    OnceLock::from(Err(DataError::new(
                        "a usable JSON Schema",
                        format!("one that klog cannot apply ({error})"),
                    ))),
                )
            }
        };
        Ok(JsonSchema { stored, normalized: json.to_text(), documents, graph, origin, validator })
    }

    fn validator(&self) -> &Result<Validator, DataError> {
        self.validator.get_or_init(|| validate::compile(&self.documents, &self.graph))
    }
}

impl Drop for JsonSchema {
    fn drop(&mut self) {
        if self.validator.get().is_none() {
            return;
        }
        let dropped = validate::on_large_stack(&self.graph, || drop(self.validator.take()));
        if dropped.is_err() {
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

    fn incompatibilities(
        &self,
        policy: CompatibilityPolicy,
        writer: &Schema,
    ) -> Option<Vec<Incompatibility>> {
        Some(compatibility::check(policy, &self.graph, &writer.downcast::<JsonSchema>()?.graph))
    }

    fn has_field(&self, name: &str) -> bool {
        self.graph.nodes[ROOT].properties.contains_key(name)
    }

    fn declares(&self, _: &[usize], path: &[&str]) -> Declaration {
        let mut pending = vec![(ROOT, path)];
        // References can form cycles.
        let mut searched = std::collections::HashSet::new();
        let mut best = None;
        while let Some((id, path)) = pending.pop() {
            let Some((name, rest)) = path.split_first() else { return Declaration::Declared };
            let is_new = searched.insert((id, path.len()));
            if !is_new {
                continue;
            }
            let node = &self.graph.nodes[id];
            match node.properties.get(*name) {
                Some(child) => pending.push((*child, rest)),
                None if node.properties.is_empty() => {}
                None => best = best.max(Some(Declaration::Lacking)),
            }
            for edge in &node.edges {
                if edge.target != graph::AppliesTo::Members {
                    pending.push((edge.node, path));
                } else if self.graph.nodes[edge.node].keywords != false {
                    best = Some(Declaration::Unknown);
                }
            }
        }
        best.unwrap_or(Declaration::Unknown)
    }

    fn decode(
        &self,
        options: DecodeOptions<'_>,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<Anomaly>, DataError> {
        let value = serde_json::from_slice(payload).map_err(malformed)?;
        match (self.validator(), self.origin) {
            (Ok(validator), _) => validate::validate(validator, &self.graph, &value)?,
            // The record is JSON text, so it can be read without its schema.
            (Err(_), Origin::Registered) => (),
            (Err(error), Origin::New) => return Err(error.clone()),
        }
        if options.marks_invalid_utf8 {
            write_compact(marks::mark(payload).as_bytes(), out);
        } else {
            write_compact(payload, out);
        }
        Ok(None)
    }

    fn encode(&self, json: &[u8], scalars: Scalars, out: &mut Vec<u8>) -> Result<(), DataError> {
        self.validator().as_ref().map_err(Clone::clone)?;
        let options = DecodeOptions::default();
        match scalars {
            Scalars::Typed | Scalars::Edited | Scalars::AvroJson => {
                self.decode(options, json, out)?
            }
            Scalars::Marked => self.decode(options, &marks::unmark(json), out)?,
            Scalars::CsvCells => self.decode(
                options,
                cells::typed_row(&self.graph, &Json::parse_data(json)?).to_text().as_bytes(),
                out,
            )?,
        };
        Ok(())
    }
}

fn load(
    text: &str,
    references: &[ResolvedReference],
    origin: Origin,
) -> Result<(Documents, Graph), SchemaError> {
    build(documents::read(text)?, references, origin).or_else(|error| {
        let mut root = documents::read(text)?;
        adapt::remove_unused_definitions(&mut root);
        build(root, references, origin).map_err(|_| error)
    })
}

fn build(
    root: Value,
    references: &[ResolvedReference],
    origin: Origin,
) -> Result<(Documents, Graph), SchemaError> {
    let documents = Documents::new(root, references, origin)?;
    Graph::new(&documents).map(|graph| (documents, graph))
}

/// Stands in for a part of a registered schema that cannot be understood. It is compatible only
/// with the same `text`.
fn opaque(text: &str) -> Value {
    json!({ "const": text })
}
