//! The documents of a JSON Schema. A `$ref` resolves only to these and to the built-in
//! meta-schemas; nothing is fetched.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use jsonschema::{Draft, Retrieve, Uri, uri};
use serde_json::Value;

use super::{adapt, opaque};
use crate::schema::error::excerpt;
use crate::schema::{Origin, ResolvedReference, SchemaError};
use crate::types::text::trim_boms;

/// Confluent's registry assumes this draft if `$schema` is absent or unknown.
const DEFAULT_DRAFT: &str = "http://json-schema.org/draft-07/schema#";
/// Relative names can give one reference many URIs, and endlessly many if it refers to itself
/// through a directory.
const URIS_PER_REFERENCE_MAX: usize = 16;
const URI_BYTES_MAX: usize = 2048;

pub(super) struct Documents {
    pub root: Value,
    pub draft: Draft,
    pub base: Uri<String>,
    /// The documents of a registered schema are not checked, so they can be compared but must not
    /// be compiled.
    pub origin: Origin,
    references: Arc<[(String, Value)]>,
}

impl Documents {
    pub fn new(
        root: Value,
        references: &[ResolvedReference],
        origin: Origin,
    ) -> Result<Documents, SchemaError> {
        let mut parsed = Vec::new();
        for ResolvedReference { name, text } in references {
            let value = read(text)
                .map_err(|error| error.within(format_args!("reference '{}'", excerpt(name))))?;
            parsed.push((without_fragment(name).to_owned(), value));
        }
        if origin == Origin::New {
            check_meta_schema(&root)?;
            let mut anchors = HashSet::new();
            for (_, document) in &parsed {
                check_anchors(document, &mut anchors)?;
            }
            check_anchors(&root, &mut anchors)?;
        }
        let draft = Draft::Draft7.detect(&root);
        let base = uri::from_str(without_fragment(draft.id_of(&root).unwrap_or_default()))
            .map_err(|error| {
                SchemaError::new(format!("invalid $id: {}", excerpt(&error.to_string())))
            })?;
        Ok(Documents { root, draft, base, origin, references: parsed.into() })
    }

    pub fn retriever(&self) -> Retriever {
        let uris = self
            .references
            .iter()
            .map(|(name, _)| uri::resolve_against(&self.base.borrow(), name).ok())
            .collect();
        let uses = self.references.iter().map(|_| AtomicUsize::new(0)).collect();
        Retriever { references: self.references.clone(), uris, uses, origin: self.origin }
    }
}

/// Finds the reference that a URI stands for.
pub(super) struct Retriever {
    references: Arc<[(String, Value)]>,
    /// Each name, resolved against the root document.
    uris: Vec<Option<Uri<String>>>,
    uses: Vec<AtomicUsize>,
    origin: Origin,
}

impl Retrieve for Retriever {
    fn retrieve(
        &self,
        uri: &Uri<String>,
    ) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        let by_name = self.uris.iter().rposition(|known| known.as_ref() == Some(uri));
        let by_id = || {
            self.references.iter().rposition(|(_, value)| {
                value["$id"].as_str().map(without_fragment) == Some(uri.as_str())
            })
        };
        // The name of an indirect reference is relative to a document other than the root.
        let by_suffix = || {
            let paths = self
                .references
                .iter()
                .map(|(name, _)| name.trim_start_matches(['.', '/']))
                .enumerate();
            let matching = paths.filter(|(_, path)| {
                uri.as_str().strip_suffix(path).is_some_and(|rest| rest.ends_with('/'))
            });
            matching.max_by_key(|(_, path)| path.len()).map(|(at, _)| at)
        };

        let at = match (by_name.or_else(by_id).or_else(by_suffix), self.origin) {
            (Some(at), _) => at,
            (None, Origin::Registered) => return Ok(opaque(uri.as_str())),
            (None, Origin::New) => return Err("not among the references".into()),
        };

        let earlier_uses = self.uses[at].fetch_add(1, Ordering::Relaxed);
        if earlier_uses >= URIS_PER_REFERENCE_MAX || uri.as_str().len() > URI_BYTES_MAX {
            return Err("the reference has too many or too long URIs".into());
        }
        Ok(self.references[at].1.clone())
    }
}

fn without_fragment(uri: &str) -> &str {
    uri.split_once('#').map_or(uri, |(document, _)| document)
}

pub(super) fn read(text: &str) -> Result<Value, SchemaError> {
    let mut value: Value = serde_json::from_str(trim_boms(text))
        .map_err(|error| SchemaError::new(format!("invalid JSON: {error}")))?;
    if Draft::Unknown.detect(&value) == Draft::Unknown
        && let Some(members) = value.as_object_mut()
    {
        members.insert("$schema".to_owned(), DEFAULT_DRAFT.into());
    }
    super::size::check_document(&value)?;
    adapt::adapt(&mut value);
    Ok(value)
}

fn check_meta_schema(document: &Value) -> Result<(), SchemaError> {
    let document = adapt::with_ecma_patterns(document);
    jsonschema::meta::validate(&document).map_err(|error| {
        SchemaError::new(format!(
            "invalid JSON Schema: {}",
            super::explain::explain(&error, &document)
        ))
    })
}

/// Rejects a dynamic anchor that overrides another. Without overrides, every `$dynamicRef` has one
/// target, which bounds its cost.
fn check_anchors(value: &Value, seen: &mut HashSet<String>) -> Result<(), SchemaError> {
    let anchor =
        value["$dynamicAnchor"].as_str().or((value["$recursiveAnchor"] == true).then_some(""));
    if let Some(anchor) = anchor {
        let is_new = seen.insert(anchor.to_owned());
        if !is_new {
            return Err(SchemaError::new(
                "overriding a $dynamicAnchor or $recursiveAnchor is not supported; use $ref",
            ));
        }
    }

    match value {
        Value::Array(items) => {
            for item in items {
                check_anchors(item, seen)?;
            }
        }
        Value::Object(members) => {
            for member in members.values() {
                check_anchors(member, seen)?;
            }
        }
        _ => (),
    }
    Ok(())
}
