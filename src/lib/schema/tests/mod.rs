//! Tests of Avro and JSON Schema through the public interface.

mod avro;
mod avro_round_trip;
mod json_schema;
mod limits;

use super::{ResolvedReference, Scalars, Schema, SchemaType};

/// The tables write JSON with backticks for quotes.
fn quoted(text: &str) -> String {
    text.replace('`', "\"")
}

fn parse(
    schema_type: SchemaType,
    text: &str,
    references: &[(&str, &str)],
) -> Result<Schema, String> {
    let references: Vec<_> = references
        .iter()
        .map(|(name, text)| ResolvedReference { name: (*name).into(), text: quoted(text) })
        .collect();
    Schema::parse(schema_type, &quoted(text), &references).map_err(|error| error.to_string())
}

fn avro(text: impl ToString) -> Schema {
    parse(SchemaType::Avro, &text.to_string(), &[]).expect("a valid schema")
}

fn json_schema(text: impl ToString) -> Schema {
    parse(SchemaType::Json, &text.to_string(), &[]).expect("a valid schema")
}

/// Returns the JSON with its anomaly, or the error.
fn decoded(schema: &Schema, payload: &[u8]) -> String {
    let mut out = b",".to_vec();
    match schema.decode(payload, &mut out) {
        Ok(None) => String::from_utf8(out.split_off(1)).expect("UTF-8"),
        Ok(Some(anomaly)) => format!("{}: {}", String::from_utf8_lossy(&out[1..]), anomaly.error),
        Err(error) => {
            assert_eq!(out, b",");
            error.to_string()
        }
    }
    .replace('"', "`")
}

/// Encodes and decodes a value. Returns the JSON or the error.
fn converted(schema: &Schema, json: &str, scalars: Scalars) -> String {
    let mut payload = Vec::new();
    match schema.encode(quoted(json).as_bytes(), scalars, &mut payload) {
        Ok(()) => decoded(schema, &payload),
        Err(error) => {
            assert_eq!(payload, b"");
            error.to_string().replace('"', "`")
        }
    }
}

/// Returns the kinds and paths of the incompatibilities.
fn verdict(reader: &Schema, writer: &Schema) -> String {
    reader
        .incompatibilities(writer)
        .iter()
        .map(|reason| format!("{} {}", reason.kind, reason.path))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Checks rows of two inputs and a result. A result that ends in `..` is a prefix.
#[track_caller]
fn check(rows: &[(&str, &str, &str)], run: impl Fn(&str, &str) -> String) {
    let failures = rows.iter().filter_map(|(first, second, expected)| {
        let actual = run(first, second);
        let is_expected = expected
            .strip_suffix("..")
            .map_or(actual == *expected, |prefix| actual.starts_with(prefix));
        (!is_expected)
            .then(|| format!("\n{first} | {second}\n  expected: {expected}\n    actual: {actual}"))
    });
    let failures: String = failures.collect();
    assert!(failures.is_empty(), "{failures}");
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:.600}");
}

#[test]
fn schemas_of_different_types_are_incompatible() {
    assert_eq!(
        verdict(&avro("{`type`:`string`}"), &json_schema("{`type`:`string`}")),
        "SCHEMA_TYPE_CHANGED /"
    );
}
