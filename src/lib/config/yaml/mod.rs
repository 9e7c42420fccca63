//! Reads every YAML file of klog: limits its size, expands aliases and `<<` merge keys, and gives
//! each error a line.
//!
//! `parse` builds a tree of [`Node`]s, and `deserializer` reads types from it. Unlike the values of
//! serde_yaml, a node has its position and the spelling of a number.

mod deserializer;
mod message;
mod parse;
mod scalar;
mod tree;

use std::marker::PhantomData;

use serde::de::{DeserializeOwned, DeserializeSeed};

pub use parse::documents;
pub use scalar::Scalar;
pub use tree::{Node, ScalarType, Value};

/// As in Compose, top-level keys with this prefix only hold anchors.
const EXTENSION_PREFIX: &str = "x-";

/// Reads a file of one document. An empty file counts as an empty mapping.
///
/// # Errors
///
/// Returns a message that names the problem and its line, and quotes no password.
pub fn read<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    read_with(text, PhantomData::<T>)
}

/// Like [`read`], for a reader that has state.
pub fn read_with<T>(
    text: &str,
    seed: impl for<'de> DeserializeSeed<'de, Value = T>,
) -> Result<T, String> {
    let root = only_document(text)?;
    seed.deserialize(&root).map_err(|error| explain(text, &root, &error))
}

/// Like [`read`], for a file that may have any number of documents. Empty ones are left out.
pub fn read_all<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, String> {
    let read = |root: &Node| T::deserialize(root).map_err(|error| explain(text, root, &error));
    roots(text)?.iter().map(read).collect()
}

fn only_document(text: &str) -> Result<Node, String> {
    let mut documents = roots(text)?.into_iter();
    let root = documents.next().unwrap_or_default();
    if let Some(Node { line, .. }) = documents.next() {
        return Err(format!("more than one document: remove the '---' before line {line}"));
    }
    Ok(root)
}

/// Returns the documents that are not empty, without their extension keys.
fn roots(text: &str) -> Result<Vec<Node>, String> {
    let mut roots = documents(text)?;
    roots.retain(|root| !root.is_null());
    for root in &mut roots {
        if let Value::Map(entries) = &mut root.value {
            entries.retain(|(key, _)| !key.text.starts_with(EXTENSION_PREFIX));
        }
    }
    Ok(roots)
}

fn explain(text: &str, root: &Node, error: &deserializer::Error) -> String {
    let index = error.index.unwrap_or(root.index);
    let (node, path) = root.find(index).unwrap_or((root, String::new()));
    let path = path.strip_prefix('.').unwrap_or(&path);
    let message = format!("{path}{}{}", if path.is_empty() { "" } else { ": " }, error.message);
    let message = message::problem(text, &message, node.line.max(1), node.column.max(1));
    let is_top_level_key = match &root.value {
        Value::Map(entries) => entries.iter().any(|(key, _)| key.index == index),
        Value::Scalar(_) | Value::List(_) => false,
    };
    if is_top_level_key && text.contains("<<") {
        format!("{message} (a key that only holds an anchor must start with '{EXTENSION_PREFIX}')")
    } else {
        message
    }
}
