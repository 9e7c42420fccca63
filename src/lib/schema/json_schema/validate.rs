//! Runs the `jsonschema` validator.

use jsonschema::{PatternOptions, Validator};
use serde_json::Value;

use super::cost;
use super::documents::Documents;
use super::explain::explain;
use super::graph::{Graph, Node};
use crate::schema::DataError;
use crate::schema::error::excerpt;

const STACK_BYTES_MIN: usize = 32 << 20;
const STACK_BYTES_PER_NODE: usize = 2048;
/// Shared by all regular expressions of a schema.
const PATTERNS_BYTES_MAX: usize = 256 << 20;
const PATTERN_BYTES_MAX: usize = 16 << 20;

pub(super) fn compile(documents: &Documents, graph: &Graph) -> Result<Validator, DataError> {
    // A pattern with look-around is compiled in several parts.
    let parts_count: usize = graph
        .nodes
        .iter()
        .flat_map(Node::patterns)
        .map(|pattern| 1 + pattern.matches("(?").count())
        .sum();
    let pattern_bytes = (PATTERNS_BYTES_MAX / parts_count.max(1)).min(PATTERN_BYTES_MAX);

    let build = || {
        jsonschema::options()
            .with_base_uri(documents.base.as_str())
            .with_retriever(documents.retriever())
            .with_pattern_options(
                PatternOptions::fancy_regex()
                    .size_limit(pattern_bytes)
                    .dfa_size_limit(pattern_bytes),
            )
            .should_validate_formats(false)
            .build(&documents.root)
            .map_err(|error| error.to_string())
    };
    on_large_stack(graph, build).flatten().map_err(|reason| {
        DataError::new(
            "a usable JSON Schema",
            format!("one that does not compile ({})", excerpt(&reason)),
        )
    })
}

/// Compiling and dropping a validator both recurse along chains of references.
pub(super) fn on_large_stack<T: Send>(
    graph: &Graph,
    task: impl FnOnce() -> T + Send,
) -> Result<T, String> {
    let thread = std::thread::Builder::new()
        .stack_size(STACK_BYTES_MIN + STACK_BYTES_PER_NODE * graph.nodes.len());
    std::thread::scope(|scope| {
        let running = thread.spawn_scoped(scope, task).map_err(|error| error.to_string())?;
        running.join().map_err(|_| "internal error".to_owned())
    })
}

pub(super) fn validate(
    validator: &Validator,
    graph: &Graph,
    value: &Value,
) -> Result<(), DataError> {
    cost::check_verdict(graph, value)?;
    if validator.is_valid(value) {
        return Ok(());
    }
    if cost::can_explain(graph, value)
        && let Err(error) = validator.validate(value)
    {
        return Err(explain(&error, value));
    }
    Err(DataError::new(
        "a value that matches the schema",
        "a mismatch that is too costly to locate",
    ))
}
