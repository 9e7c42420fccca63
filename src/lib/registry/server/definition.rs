//! The content of a registered schema.

use std::sync::OnceLock;

use serde_json::Value;

use crate::registry::model::SchemaText;

/// Everything that a schema id stands for.
#[derive(Clone, Debug)]
pub struct Definition {
    pub text: SchemaText,
    /// An object or null. Clients interpret it.
    pub metadata: Value,
    /// An object or null. Clients run the rules.
    pub rule_set: Value,
    /// A digest of `Schema::identity`; `None` inside if the schema does not parse.
    pub fingerprint: OnceLock<Option<String>>,
}

impl Definition {
    /// Takes the metadata and the rules from `object`.
    pub fn new(text: SchemaText, object: &Value) -> Definition {
        Definition {
            text,
            metadata: object["metadata"].clone(),
            rule_set: object["ruleSet"].clone(),
            fingerprint: OnceLock::new(),
        }
    }
}
