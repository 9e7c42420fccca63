//! Turns the validator's errors into a field path and an expected type.

use jsonschema::ValidationError;
use jsonschema::error::{TypeKind, ValidationErrorKind as Kind};
use serde_json::Value;

use crate::schema::DataError;
use crate::schema::error::{UNKNOWN_FIELD, excerpt};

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
