//! What is wrong with a file of settings, in words that may be shown. Owns which of them may be a password; must never know a setting.

use serde_yaml::Value;

use crate::types::shown_key;

/// The error of reading `file` with its place there, and without text that stood in the wrong place: `sasl.password=…` for
/// `sasl.password: …` is one text, or one key.
pub fn problem(file: &str, error: &serde_yaml::Error) -> String {
    // The keys of what is no YAML are not known, so that fault is told first.
    let whole = serde_yaml::from_str::<Value>(file);
    let error = whole.as_ref().err().unwrap_or(error);
    let mut told = error.to_string();
    if let Some(((before, _), (_, expected))) = told.split_once("invalid type: string \"").zip(told.rsplit_once("\", expected ")) {
        told = format!("{before}found a text, expected {expected}");
    }
    if let Some((before, key)) = told.split_once("duplicate entry with key \"") {
        told = format!("{before}{} is there twice in the mapping", shown_key(key.rsplit_once('"').map_or(key, |(key, _)| key)));
    }
    let slips = whole.iter().flat_map(keys).filter(|key| shown_key(key) != *key);
    if let Some((at, key)) = slips.filter_map(|key| Some((told.find(key)?, key))).min() {
        told = format!("{}{}: write a colon and a space between key and value", &told[..at], shown_key(key));
    }
    match error.location() {
        // The very first character is a place that is not told by itself.
        Some(at) if !told.contains(" at line ") => format!("{told} at line {} column {}", at.line(), at.column()),
        Some(_) | None => told,
    }
}

/// Those of mappings at any depth.
fn keys(value: &Value) -> Vec<&str> {
    let entries = value.as_mapping().into_iter().flatten().flat_map(|(key, value)| key.as_str().into_iter().chain(keys(value)));
    entries.chain(value.as_sequence().into_iter().flatten().flat_map(keys)).collect()
}
