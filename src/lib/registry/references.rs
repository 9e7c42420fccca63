//! Parses a schema together with its transitive references, within limits on their depth, number
//! and size.

use std::collections::BTreeSet;

use super::error::RegistryError;
use super::model::{Reference, SchemaText, qualify, relative_to};
use crate::schema::{Origin, ResolvedReference, Schema};

const DEPTH_MAX: usize = 32;
const REFERENCES_MAX: usize = 1000;
const TOTAL_BYTES_MAX: usize = 16 << 20;

/// Returns the schema of a subject and version.
type Fetch<'a> = &'a dyn Fn(&str, i32) -> Result<SchemaText, RegistryError>;

/// Parses a registered schema, whose references are relative to `context`.
pub(super) fn parse(
    text: &SchemaText,
    context: &str,
    fetch: Fetch<'_>,
) -> Result<Schema, RegistryError> {
    parse_as(Origin::Registered, text, context, fetch)
}

/// Like [`parse`], for a schema of any origin.
pub(super) fn parse_as(
    origin: Origin,
    text: &SchemaText,
    context: &str,
    fetch: Fetch<'_>,
) -> Result<Schema, RegistryError> {
    let mut resolver =
        Resolver { fetch, names: BTreeSet::new(), resolved: Vec::new(), bytes_len: 0 };
    resolver.visit(&text.references, &qualify(context, ""), 1)?;
    Schema::parse_as(origin, text.schema_type, &text.schema, &resolver.resolved)
        .map_err(|error| RegistryError::Schema(error.to_string()))
}

struct Resolver<'a> {
    fetch: Fetch<'a>,
    /// The first reference to a name defines it, which also ends cycles.
    names: BTreeSet<String>,
    resolved: Vec<ResolvedReference>,
    bytes_len: usize,
}

impl Resolver<'_> {
    fn visit(
        &mut self,
        references: &[Reference],
        parent: &str,
        depth: usize,
    ) -> Result<(), RegistryError> {
        for Reference { name, subject, version } in references {
            if !self.names.insert(name.clone()) {
                continue;
            }
            let subject = relative_to(parent, subject);
            let text = (self.fetch)(&subject, *version)?;
            self.bytes_len += text.schema.len();
            if depth > DEPTH_MAX
                || self.names.len() > REFERENCES_MAX
                || self.bytes_len > TOTAL_BYTES_MAX
            {
                let limits = format!(
                    "{DEPTH_MAX} levels, {REFERENCES_MAX} schemas or {} MiB",
                    TOTAL_BYTES_MAX >> 20
                );
                return Err(RegistryError::Schema(format!(
                    "the references exceed {limits} at '{name}'"
                )));
            }
            self.visit(&text.references, &subject, depth + 1)?;
            self.resolved.push(ResolvedReference { name: name.clone(), text: text.schema });
        }
        Ok(())
    }
}
