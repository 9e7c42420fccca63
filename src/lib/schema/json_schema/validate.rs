//! Runs the `jsonschema` validator and turns its errors into a field path and an expected type.

use jsonschema::error::{TypeKind, ValidationErrorKind as Kind};
use jsonschema::{PatternOptions, ValidationError, Validator};
use serde_json::Value;

use super::cost;
use super::documents::Documents;
use super::graph::{Graph, Node};
use crate::schema::DataError;
use crate::schema::error::{UNKNOWN_FIELD, excerpt};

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

/// Describes an error about a part of `root`.
pub(super) fn explain(mut error: &ValidationError, root: &Value) -> DataError {
    while let Some(cause) = closest_branch(error) {
        error = cause;
    }
    let mut explained = match error.kind() {
        Kind::Required { property } => DataError::new("a required field", "no value")
            .in_field(property.as_str().unwrap_or_default()),
        Kind::AdditionalProperties { unexpected } | Kind::UnevaluatedProperties { unexpected } => {
            DataError::new("a property of the schema", UNKNOWN_FIELD)
                .in_field(unexpected.first().map_or("", String::as_str))
        }
        _ => DataError::new(excerpt(&expectation(error)), excerpt(&error.instance().to_string())),
    };
    let mut pointer = error.instance_path().as_str();
    while let Some((parent, step)) = pointer.rsplit_once('/') {
        explained = match (root.pointer(parent), step.parse()) {
            (Some(Value::Array(_)), Ok(index)) => explained.in_item(index),
            _ => explained.in_field(&step.replace("~1", "/").replace("~0", "~")),
        };
        pointer = parent;
    }
    explained
}

/// For a value that matches no branch, returns the error of the branch that has the right type and
/// the fewest errors.
fn closest_branch<'a>(error: &'a ValidationError) -> Option<&'a ValidationError<'static>> {
    let (Kind::AnyOf { context } | Kind::OneOfNotValid { context }) = error.kind() else {
        return None;
    };
    let is_other_type = |inner: &ValidationError| {
        inner.instance_path().as_str() == error.instance_path().as_str()
            && match inner.kind() {
                Kind::AnyOf { .. } | Kind::OneOfNotValid { .. } => closest_branch(inner).is_none(),
                kind => matches!(kind, Kind::Type { .. } | Kind::Constant { .. }),
            }
    };
    context
        .iter()
        .filter(|errors| !errors.iter().any(is_other_type))
        .min_by_key(|errors| errors.len())?
        .first()
}

fn expectation(error: &ValidationError) -> String {
    match error.kind() {
        Kind::Type { kind: TypeKind::Single(name) } => name.to_string(),
        Kind::Type { kind: TypeKind::Multiple(names) } => {
            names.iter().map(|name| name.to_string()).collect::<Vec<_>>().join(" or ")
        }
        Kind::AnyOf { context } | Kind::OneOfNotValid { context } => context
            .iter()
            .filter_map(|errors| errors.first())
            .map(expectation)
            .collect::<Vec<_>>()
            .join(" or "),
        Kind::OneOfMultipleValid { .. } => {
            "a value that matches only one branch of oneOf".to_owned()
        }
        Kind::Constant { expected_value } => expected_value.to_string(),
        Kind::Enum { options } => format!("one of {options}"),
        Kind::Minimum { limit } => format!("at least {limit}"),
        Kind::Maximum { limit } => format!("at most {limit}"),
        Kind::ExclusiveMinimum { limit } => format!("more than {limit}"),
        Kind::ExclusiveMaximum { limit } => format!("less than {limit}"),
        Kind::MultipleOf { multiple_of } => format!("a multiple of {multiple_of}"),
        Kind::MinLength { limit } | Kind::MinItems { limit } | Kind::MinProperties { limit } => {
            format!("a length of at least {limit}")
        }
        Kind::MaxLength { limit } | Kind::MaxItems { limit } | Kind::MaxProperties { limit } => {
            format!("a length of at most {limit}")
        }
        Kind::Pattern { pattern } => format!("a string that matches {pattern}"),
        Kind::BacktrackLimitExceeded { .. } => {
            "a string that the pattern matches within the backtracking limit".to_owned()
        }
        Kind::Format { format } => format!("a valid {format}"),
        Kind::FalseSchema => "no value".to_owned(),
        other => format!("a value that satisfies \"{}\"", other.keyword()),
    }
}
