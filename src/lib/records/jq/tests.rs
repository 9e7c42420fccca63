//! Checks that partial inputs change no result, and that the corrected filters agree with jq.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;
use crate::records::jsonl;
use crate::records::record::{BatchMetadata, HeaderView, LogOffsets};

/// Writes a demand as `{a,b{c}}`, in which a name without braces is needed whole.
fn outline(demand: &Demand) -> String {
    let Demand::Members(members) = demand else { return String::new() };
    let mut names: Vec<String> =
        members.iter().map(|(name, demand)| format!("{name}{}", outline(demand))).collect();
    names.sort();
    format!("{{{}}}", names.join(","))
}

#[test]
fn common_expressions_need_only_the_fields_that_they_name() {
    for (code, to_decide, to_print) in [
        ("empty", "{}", "{}"),
        ("select(.value.id == 5)", "{value{id}}", ""),
        ("select(.value.a.b | test(\"x\")) | .value", "{value{a{b}}}", "{value}"),
        (
            ".value | select(has(\"a\") and (.b | not)) | .c",
            "{value{a{},b{},c{}}}",
            "{value{a{},b{},c}}",
        ),
        ("{key, total: .value.total}", "{key,value{total}}", "{key,value{total}}"),
        (
            "select(.value.items[].id > .offset) | .key",
            "{key{},offset,value{items}}",
            "{key,offset,value{items}}",
        ),
        ("select(keys | length > 3)", "", ""),
        ("def select(f): .; select(.key) | .key", "", ""),
    ] {
        let found = [Demand::TYPE_ONLY, Demand::Whole]
            .map(|output| outline(&Demand::of_expression(code, &output)));
        assert_eq!(found, [to_decide, to_print], "{code}");
    }
}

#[test]
fn an_expression_reads_the_value_only_if_it_names_that_of_the_record() {
    for (code, expected) in [
        (".value", true),
        ("{value}", true),
        ("del(.value.email)", true),
        ("del(.. | .email?)", true),
        ("select(.offset > 1) | .value.a = 1", true),
        ("select(any(.value.items[]; . > 1)) | del(.headers)", true),
        (". as $record | .headers[] | $record.value", true),
        (".", false),
        ("del(.headers)", false),
        (".value // .value_b64", false),
        ("del(.value, .value_b64)", false),
        (".headers | map({(.name): .value})", false),
        ("select(any(.headers[]; .value == 1))", false),
        ("with_entries(select(.value != null))", false),
    ] {
        let filter = JqFilter::parse(code).expect("the expression is valid");
        assert_eq!(filter.reads("value"), expected, "{code}");
    }
}

#[test]
fn the_input_lacks_the_members_that_are_not_needed() {
    let demand = Demand::of_expression("[.offset, .value.a.b]", &Demand::Whole);
    let value = br#"{"a": {"b": [1], "c": 2}, "d": 3}"#;
    let input = input::of_record(&record(None, Some(value)), Embed::Value, &demand);
    assert_eq!(input.expect("is JSON").to_string(), r#"{"offset":42,"value":{"a":{"b":[1]}}}"#);
}

/// The expected results are those of jq 1.6.
#[test]
fn corrected_filters_agree_with_jq() {
    for (code, expected) in [
        (r#"["a","b","c","d"] | del(.[0], .[1])"#, r#"["c","d"]"#),
        (r#"["a","b","c","d"] | del(.[2, 3, 9])"#, r#"["a","b"]"#),
        (r#"["a","b","c","d"] | del(.[-1], .[-2], .[3])"#, r#"["a","b"]"#),
        (r#"["a","b","c","d"] | del(.[1:3], .[0])"#, r#"["d"]"#),
        ("[1,5,2,7] | del(.[] | select(. > 2))", "[1,2]"),
        ("[[1,2],[3,4]] | delpaths([[0,0],[1],[1,0]])", "[[2]]"),
        (r#"{"b":1,"a":2,"c":3} | del(.b)"#, r#"{"a":2,"c":3}"#),
        (r#"{"a":null,"b":{"c":1}} | del(.a.x, .z.x, .b.c)"#, r#"{"a":null,"b":{}}"#),
        (r#"{"a":null} | del(.a)"#, "{}"),
        (r#"{"a":1} | del(.)"#, "null"),
        (r#"{"a":1} | try del(.a.b) catch "error""#, r#""error""#),
        (r#"{"a":[{"x":1,"y":2}]} | del(..|.x?)"#, r#"{"a":[{"y":2}]}"#),
        (r#"["a",null,1,true] | join(",")"#, r#""a,,1,true""#),
        (r#"[] | join(",")"#, r#""""#),
        (r#"["7", " 1.5 ", 2] | map(tonumber)"#, "[7,1.5,2]"),
        (
            r#"["", "1 234", "1x", "[1]", null] | map(try tonumber catch "error")"#,
            r#"["error","error","error","error","error"]"#,
        ),
    ] {
        let filter = JqFilter::parse(code).expect("the expression is valid");
        assert_eq!(texts(filter.run_json(b"null")), Ok(vec![expected.to_owned()]), "{code}");
    }
}

fn record<'a>(key: Option<&'a [u8]>, value: Option<&'a [u8]>) -> RecordView<'a> {
    RecordView {
        topic: "t",
        partition: 3,
        offset: 42,
        timestamp: 7,
        batch: BatchMetadata::default(),
        key,
        value,
        headers: &[HeaderView { name: b"a", value: Some(b"b") }],
        offsets: LogOffsets::default(),
        index: 0,
    }
}

/// Expressions over the names `a` and `b`, of every kind of term.
fn expression() -> impl Strategy<Value = String> {
    const LEAVES: &[&str] = &[
        ".",
        ".a",
        ".b",
        ".a",
        ".b",
        ".a.b",
        ".a?",
        ".[\"b\"]",
        ".[]",
        ".[0]",
        ".[.a]",
        ".a[.b:]",
        "1",
        "\"a\"",
        "null",
        "true",
        "empty",
        "not",
        "type",
        "length",
        "keys",
        "tojson",
        "error",
        "has(\"a\")",
        "has(.b)",
        "{a}",
        "{\"\\(.a)\"}",
        "..",
        "del(.a)",
        ".a = 1",
        "@base64",
    ];
    const FORMS: &[&str] = &[
        "X | Y",
        "X | Y",
        "X, Y",
        "X // Y",
        "X and Y",
        "X or Y",
        "X == Y",
        "X + Y",
        "-X",
        "[X]",
        "select(X)",
        "select(X) | Y",
        "select(X == Y)",
        "if X then Y end",
        "if X then Y else empty end",
        "try X",
        "try X catch Y",
        "X as $x | Y, $x",
        "X as $x | {$x}",
        "X as {a: $x} | Y, $x",
        "{(X): Y}",
        "{k: X} | .k | Y",
        "\"s\\(X)\"",
        "@json \"\\(X)\"",
        "X.a",
        "X[Y]",
        "reduce X as $x (Y; $x)",
        "def not: keys; X",
        "path(X)",
        "first(X)",
    ];
    let term = select(LEAVES).prop_map(str::to_owned).prop_recursive(3, 8, 2, |inner| {
        (select(FORMS), inner.clone(), inner).prop_map(|(form, x, y)| {
            form.replace('X', &format!("({x})")).replace('Y', &format!("({y})"))
        })
    });
    const ROOTS: &[&str] = &[
        ".value | X",
        ".value | X",
        "select(.value | X)",
        "select(.value | X)",
        ".key | X",
        "X",
        "select(.key | X) | .value.a",
        "[.offset, .headers, (.value | X)]",
        ".value_b64, .key_b64",
        "select(.value.a == 1)",
        "select(.value.a.b == \"a\") | .value | X",
        "select(.value.b? == 0 and (.value | X))",
        "select(.key == \"a\" or (.value | X))",
        "has(\"value\"), has(\"value_b64\")",
    ];
    (select(ROOTS), term).prop_map(|(root, term)| root.replace('X', &format!("({term})")))
}

/// Keys and values: mostly JSON with repeated and escaped names, and some that is invalid.
fn payload() -> impl Strategy<Value = Option<Vec<u8>>> {
    const SCALARS: &[&str] = &[
        "null",
        "false",
        "true",
        "0",
        "1",
        "1.0",
        "1e999",
        "12345678901234567890123",
        "\"a\"",
        "\"b\"",
        "\"\"",
        "\"é\\n\"",
        "{}",
        "[]",
    ];
    const ODD_SCALARS: &[&str] = &["\"\\ud83d\\ude00\"", "\"\\uD800\"", "\"\\udc00\"", "NaN", "01"];
    const NAMES: &[&str] = &["a", "b", "a", "b", "c", "\\u0061", ""];
    let scalar = prop_oneof![30 => select(SCALARS), 1 => select(ODD_SCALARS)];
    let json = scalar.prop_map(str::to_owned).prop_recursive(3, 16, 4, |inner| {
        let member = (select(NAMES), inner.clone())
            .prop_map(|(name, value)| format!("\"{name}\" : {value}"));
        let object = prop::collection::vec(member, 1..5)
            .prop_map(|members| format!(" {{{} }}", members.join(", ")));
        let array =
            prop::collection::vec(inner, 1..3).prop_map(|items| format!("[{}]", items.join(",")));
        prop_oneof![5 => object, 1 => array]
    });
    let valid = json.prop_map(String::into_bytes).boxed();
    let damaged = (valid.clone(), any::<prop::sample::Index>(), select(&b",:}\"\\\xff\n"[..]))
        .prop_map(|(mut bytes, index, byte)| {
            bytes.insert(index.index(bytes.len() + 1), byte);
            bytes
        });
    // The limit on nesting is 512.
    let deep = (510..514_usize)
        .prop_map(|depth| format!("{{\"a\":1,\"c\":{}{}}}", "[".repeat(depth), "]".repeat(depth)))
        .prop_map(String::into_bytes);
    prop::option::weighted(0.95, prop_oneof![70 => valid, 25 => damaged, 1 => deep])
}

fn texts(results: Result<Vec<JqResult>, String>) -> Result<Vec<String>, String> {
    Ok(results?.iter().map(|result| String::from_utf8_lossy(result.json()).into_owned()).collect())
}

/// Runs the expression on the partial and on the whole input of each record.
fn check_agreement(code: &str, records: &[[Option<Vec<u8>>; 2]], embed: Embed) {
    let filter = JqFilter::parse(code).expect("the expression is valid");
    for [key, value] in records {
        let record = record(key.as_deref(), value.as_deref());
        let mut envelope = Vec::new();
        jsonl::write(&mut envelope, &record, embed);
        let context = format!("{code} on {}", String::from_utf8_lossy(&envelope));

        let whole = input::of_record(&record, embed, &Demand::Whole);
        let expected = whole.and_then(|input| filter.evaluate(input));
        assert_eq!(texts(filter.run_record(&record, embed)), texts(expected), "{context}");

        let whole = input::of_json(&envelope, &Demand::Whole);
        let expected = whole.and_then(|input| filter.evaluate(input));
        assert_eq!(texts(filter.run_json(&envelope)), texts(expected), "{context}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 400,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn partial_and_whole_inputs_give_the_same_results_and_errors(
        code in expression(),
        records in prop::collection::vec([payload(), payload()], 12),
        embed in select(&[Embed::Value, Embed::Value, Embed::Both, Embed::Key, Embed::Nothing][..]),
    ) {
        // Unoptimised, jaq's parser needs much stack for the deepest values.
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(64 << 20);
            thread.spawn_scoped(scope, || check_agreement(&code, &records, embed)).expect("starts");
        });
    }
}
