//! Schemas and values that would exhaust the stack, memory or time. Test threads have the 2 MiB
//! stack of a worker thread.

use serde_json::{Map, Value, json};

use super::*;

fn nested(open: &str, core: &str, close: &str, depth: usize) -> String {
    format!("{}{core}{}", open.repeat(depth), close.repeat(depth))
}

/// Each record has two fields of the record before it.
fn doubling_records(count: usize, leaf: &str) -> Schema {
    let records = (0..=count).map(|at| {
        let (inner, default) = if at == 0 {
            (leaf.to_owned(), json!(null))
        } else {
            (format!("R{}", at - 1), json!({}))
        };
        let fields = ["a", "b"]
            .map(|name| json!({"name": name.repeat(100), "type": inner, "default": default}));
        json!({"type": "record", "name": format!("R{at}"), "fields": fields})
    });
    parse(
        SchemaType::Avro,
        &format!("`R{count}`"),
        &[("records", &records.collect::<Value>().to_string())],
    )
    .expect("valid")
}

/// Each definition is `template` with `@` referring to the next one.
fn chained_definitions(count: usize, template: &str, leaf: &str) -> Schema {
    let definition = |at: usize| {
        if at == count {
            leaf.to_owned()
        } else {
            template.replace('@', &format!("{{`$ref`:`#/$defs/{}`}}", at + 1))
        }
    };
    let all: Map<_, _> = (0..=count)
        .map(|at| (at.to_string(), serde_json::from_str(&quoted(&definition(at))).expect("JSON")))
        .collect();
    json_schema(
        json!({"$schema": "https://json-schema.org/draft/2020-12/schema", "$ref": "#/$defs/0", "$defs": all}),
    )
}

#[test]
fn deep_documents_work_up_to_a_limit() {
    for (schema_type, depth) in [(SchemaType::Avro, 255), (SchemaType::Json, 126)] {
        let arrays = |depth, core| {
            parse(schema_type, &nested("{`type`:`array`,`items`:", core, "}", depth), &[])
        };
        let schema = arrays(depth, "{`type`:`null`}").expect("valid");
        let value = nested("[", "null", "]", depth);
        assert_eq!(converted(&schema, &value, Scalars::Typed), value);
        assert_eq!(verdict(&schema, &schema), "");
        assert_contains(
            &converted(&schema, &nested("[", "", "]", 100_000), Scalars::Typed),
            "expected JSON",
        );
        assert_contains(&arrays(depth, "{`type`:1}").expect_err("invalid"), "found 1");
        assert_contains(&arrays(10_000, "{}").expect_err("too deep"), "levels deep");
    }
}

#[test]
fn avro_recursion_is_limited() {
    let list = avro("{`type`:`record`,`name`:`R`,`fields`:[{`name`:`next`,`type`:[`null`,`R`]}]}");
    let longest = nested("{`next`:", "null", "}", 127);
    assert_eq!(converted(&list, &longest, Scalars::Typed), longest);
    assert_contains(&decoded(&list, &[2; 100_000]), "levels of nesting");
    let endless =
        avro("{`type`:`record`,`name`:`R`,`fields`:[{`name`:`next`,`type`:`R`,`default`:{}}]}");
    assert_contains(&decoded(&endless, &[]), "levels of nesting");
    assert_contains(&converted(&endless, "{}", Scalars::Typed), "levels of nesting");
    let chain = doubling_records(1000, "null");
    assert_eq!(verdict(&chain, &chain), "SCHEMA_TOO_COMPLEX /");
}

#[test]
fn avro_expansion_is_limited() {
    assert_contains(
        &decoded(&avro("{`type`:`array`,`items`:`null`}"), b"\xfe\xff\xff\xff\xff\x7f"),
        "at most 4 MiB",
    );
    let doubling = doubling_records(60, "null");
    assert_contains(&decoded(&doubling, &[]), "at most 4 MiB");
    assert_contains(&converted(&doubling, "{}", Scalars::Typed), "defaults to expand");
    assert_eq!(verdict(&doubling, &doubling), "");
    assert_contains(&verdict(&doubling, &doubling_records(60, "int")), "TYPE_MISMATCH");
    let huge = avro(
        "{`type`:`fixed`,`name`:`F`,`size`:1000000000000,`logicalType`:`decimal`,`precision`:2}",
    );
    assert_contains(&converted(&huge, "1", Scalars::Typed), "expected fixed");
    let twins = avro(
        "{`type`:`record`,`name`:`A`,`fields`:[{`name`:`x`,`type`:[`A`,{`type`:`record`,`name`:`B`,`fields`:[{`name`:`x`,`type`:[`A`,`B`]}]}]}]}",
    );
    assert_contains(
        &converted(&twins, &nested("{`x`:", "1", "}", 60), Scalars::Typed),
        "too many union branches",
    );
}

#[test]
fn json_schema_recursion_is_limited() {
    assert_contains(&decoded(&json_schema("{`allOf`:[{`$ref`:`#`}]}"), b"1"), "circular $ref");
    let template = "{`anyOf`:[{`type`:`null`},@]}";
    assert_contains(
        &decoded(&chained_definitions(199, template, "{`type`:`string`}"), b"1"),
        "expected null or null",
    );
    let chain = chained_definitions(300, template, "{}");
    assert_contains(&decoded(&chain, b"1"), "nested subschemas");
    assert_eq!(verdict(&chain, &chain), "SCHEMA_TOO_COMPLEX #/");
    let deep = chained_definitions(10, &nested("{`additionalProperties`:", "@", "}", 120), "{}");
    assert_eq!(decoded(&deep, b"{}"), "{}");
    assert_eq!(verdict(&deep, &deep), "SCHEMA_TOO_COMPLEX #/");
}

#[test]
fn json_schema_expansion_is_limited() {
    for template in ["{`allOf`:[@,@]}", "{`anyOf`:[@,@]}"] {
        let doubling = chained_definitions(50, template, "{`type`:`integer`}");
        assert_eq!(decoded(&doubling, b"1"), "1");
        assert_contains(&decoded(&doubling, b"true"), "too costly to locate");
        assert_eq!(verdict(&doubling, &doubling), "");
    }
    let unevaluated =
        chained_definitions(60, "{`anyOf`:[@,@],`unevaluatedProperties`:false}", "{}");
    assert_contains(&decoded(&unevaluated, b"{}"), "validation steps");
    let inline = chained_definitions(
        1,
        &nested("{`unevaluatedProperties`:false,`anyOf`:[", "@", "]}", 50),
        "{}",
    );
    assert_contains(&decoded(&inline, b"{}"), "validation steps");
    let contains = chained_definitions(
        1,
        &nested("{`unevaluatedItems`:false,`contains`:", "@", "}", 50),
        "{}",
    );
    assert_contains(&decoded(&contains, nested("[", "1", "]", 50).as_bytes()), "validation steps");
    let backtracking = json_schema("{`pattern`:`^(a|a(?=a))*\\\\1b$`}");
    assert_contains(
        &decoded(&backtracking, format!("{:?}", "a".repeat(100)).as_bytes()),
        "expected a string that",
    );
}

#[test]
fn json_schema_copies_of_values_and_locations_are_limited() {
    let long = "a".repeat(100_000);
    let numbers = json!(vec![0; 50_000]);
    let large = json!({"default": numbers});
    let texts = [
        nested("{`not`:", &large.to_string(), "}", 120),
        json!({"properties": {&long: large}}).to_string(),
        json!({"$id": long, "not": large}).to_string(),
    ];
    for text in texts {
        assert_contains(&parse(SchemaType::Json, &text, &[]).expect_err("too large"), "too large");
    }
    let schema = json_schema("{`anyOf`:[false,{`additionalProperties`:{`items`:false}}]}");
    assert_contains(
        &decoded(&schema, json!({long: numbers}).to_string().as_bytes()),
        "too costly to locate",
    );
}

#[test]
fn a_long_chain_of_validators_is_dropped_on_its_own_stack() {
    let link = |at: usize| {
        (format!("{at:04}"), json!({"items": {"$ref": format!("#/properties/{:04}", at - 1)}}))
    };
    let properties: Map<_, _> =
        (1..1000).map(link).chain([("0000".to_owned(), json!({"type": "null"}))]).collect();
    let schema = json_schema(json!({"properties": properties}));
    assert_eq!(decoded(&schema, b"{}"), "{}");
    std::thread::Builder::new()
        .stack_size(64 << 10)
        .spawn(|| drop(schema))
        .expect("a thread")
        .join()
        .expect("no panic");
}
