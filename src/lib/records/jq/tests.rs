//! Checks results against those of jq 1.7.1, and the rules for binary data, edits and limits.

use super::names::Doubt;
use super::*;
use crate::records::jsonl::{self, Embed};
use crate::records::record::{BatchMetadata, HeaderView, LogOffsets, RecordView};

const HEADERS: &[HeaderView<'static>] = &[
    HeaderView { name: b"source", value: Some(b"web") },
    HeaderView { name: b"trace", value: Some(b"\xff") },
];

pub(super) fn record(value: Option<&[u8]>) -> RecordView<'_> {
    RecordView {
        topic: "t",
        partition: 3,
        offset: 42,
        timestamp: 7,
        batch: BatchMetadata::default(),
        key: Some(b"k"),
        value,
        headers: HEADERS,
        offsets: LogOffsets::default(),
        index: 0,
    }
}

pub(super) fn filter(code: &str) -> JqFilter {
    JqFilter::parse(code).unwrap_or_else(|error| panic!("{}", error.message))
}

/// Returns the results, separated by spaces.
fn run(code: &str, value: &[u8]) -> Result<String, JqError> {
    let results = filter(code).run(&JqInput::new(&record(Some(value)), Embed::Value))?;
    let texts: Vec<_> =
        results.iter().map(|result| String::from_utf8_lossy(result.json())).collect();
    Ok(texts.join(" "))
}

fn edit(code: &str, value: Option<&[u8]>) -> Result<Vec<EditedRecord>, JqError> {
    let filter = JqFilter::parse_edit(code).unwrap_or_else(|error| panic!("{}", error.message));
    filter.edit(&JqInput::new(&record(value), Embed::Value))
}

fn unchanged() -> EditedRecord {
    EditedRecord { key: Edit::Unchanged, value: Edit::Unchanged, headers: None, timestamp: None }
}

#[track_caller]
fn assert_fails<T: fmt::Debug>(result: Result<T, JqError>, cause: &str) {
    let error = result.expect_err(cause);
    assert!(error.message.contains(cause), "expected {cause}: {error}");
}

/// Each line of the file is an expression and what `jq -nc` prints for it.
#[test]
fn results_are_those_of_jq() {
    for line in include_str!("cases.txt").lines() {
        let (code, expected) = line.split_once(" ⇒ ").expect("the line has a result");
        let found = run(&format!("null | {code}"), b"").unwrap_or_else(|_| "error".to_owned());
        assert_eq!(found, expected, "{code}");
    }
}

#[test]
fn integers_are_exact() {
    let code = ".value | . + 1, . * 10, -., . % 7, . / 10, floor, . == . + 1, 9007199254740992 + 1";
    assert_eq!(
        run(code, b"12345678901234567890").as_deref(),
        Ok("12345678901234567891 123456789012345678900 -12345678901234567890 1 \
            1234567890123456789 12345678901234567890 false 9007199254740993")
    );
}

#[test]
fn ordering_a_string_against_a_number_is_an_error_that_try_does_not_hide() {
    for code in ["select(.value.total > 10)", "try (10 <= .value.total)"] {
        assert_fails(run(code, br#"{"total":"5"}"#), "tonumber");
    }
}

#[test]
fn the_input_is_the_envelope_whether_it_is_read_by_member_or_whole() {
    let deep = |depth| "[".repeat(depth) + &"]".repeat(depth);
    let sample = r#"{"a": [1.50, {"b": "é\n"}], "c": null}"#;
    let mut values = vec![deep(512), deep(513), "null".into(), "\"x\"".into(), " 7 ".into()];
    values.extend(
        sample.char_indices().map(|(at, c)| [&sample[..at], &sample[at + c.len_utf8()..]].concat()),
    );
    for value in values {
        let mut line = Vec::new();
        jsonl::write(&mut line, &record(Some(value.as_bytes())), Embed::Value);
        let expected = String::from_utf8_lossy(line.trim_ascii_end());
        for code in [".", "with_entries(.)", ". + {value, key, headers}"] {
            assert_eq!(run(code, value.as_bytes()).as_deref(), Ok(&*expected), "{code}");
        }
    }
}

#[test]
fn a_field_of_invalid_json_is_an_error_even_if_the_text_could_not_match() {
    for code in [r#"select(.value.a == "x")"#, r#"select(.value.a | contains("x"))"#] {
        assert_fails(run(code, br#"{"a":"y","b":01}"#), "Cannot index string");
    }
}

#[test]
fn parsed_values_print_as_in_jq() {
    let value = br#"{"a": 1, "b": "\u00fc\/\ud800", "\u0061": [1e2, 0.10], "c": {"d": 1, "d": 2}}"#;
    assert_eq!(
        run(".value | ., .a, .c.d, [.c[]]", value).as_deref(),
        Ok("{\"a\":[1E+2,0.10],\"b\":\"ü/\u{fffd}\",\"c\":{\"d\":2}} [1E+2,0.10] 2 [2]")
    );
}

#[test]
fn a_header_is_read_by_name() {
    assert_eq!(run("(.headers | from_entries).source", b"").as_deref(), Ok("\"web\""));
    let code = r#".headers | .source, .["none"], has("source", "none"), .trace != null"#;
    assert_eq!(run(code, b"").as_deref(), Ok("\"web\" null true false true"));
    // As in jq, a search finds nothing in an array.
    assert_eq!(run("[.headers | .. | .source?]", b"").as_deref(), Ok("[null,null]"));
}

#[test]
fn a_header_is_edited_by_name() {
    let header = |name: &str, value: &[u8]| (name.as_bytes().to_vec(), Some(value.to_vec()));
    for (code, expected) in [
        ("del(.headers.trace)", vec![header("source", b"web")]),
        (r#"del(.headers.trace) | .headers.source += "2""#, vec![header("source", b"web2")]),
        (r#"del(.headers["source", "trace"]) | .headers.n = 1"#, vec![header("n", b"1")]),
        (r#"del(.headers["source", "trace"]) | .headers.n |= hmac("k")"#, vec![]),
    ] {
        let expected = EditedRecord { headers: Some(expected), ..unchanged() };
        assert_eq!(edit(code, Some(b"1")), Ok(vec![expected]), "{code}");
    }
}

#[test]
fn binary_data_is_unreadable_by_any_route() {
    for code in [
        "try .value",
        "del(.value.email)",
        r#"delpaths([["value", "email"]])"#,
        r#"delpaths([["value"]])"#,
        r#"getpath(["value", "email"])"#,
        r#"setpath(["value"]; 1)"#,
        r#"del(.["val" + "ue"].email)"#,
        r#".[keys[-1]]"#,
        r#"has("value")"#,
        "del(.headers) | .value",
        ". + {value: 1}",
        "{} + .",
        "del(..|.email?)",
        "walk(.)",
        "to_entries",
        "tojson",
        "[.] | tostring",
    ] {
        let kind = run(code, b"\xff").map_err(|error| error.kind);
        assert_eq!(kind, Err(JqErrorKind::Unreadable("value")), "{code}");
    }
    for code in [".", "del(.headers)", "select(.value_b64 and .value == null)"] {
        assert!(run(code, b"\xff").is_ok_and(|json| json.contains("/w==")), "{code}");
    }

    let lenient = filter("del(.value.email)").lenient();
    assert!(lenient.run(&JqInput::new(&record(Some(b"\xff")), Embed::Value)).is_ok());
    assert_fails(lenient.edit(&JqInput::new(&record(Some(b"\xff")), Embed::Value)), "not UTF-8");
}

#[test]
fn an_expression_says_what_must_be_decoded() {
    for (code, reads, selects_by, uses) in [
        (".value", true, true, true),
        ("del(.. | .email?)", true, true, true),
        (". as $record | .headers[] | $record.value", true, true, true),
        ("select(.offset > 1)", false, false, true),
        ("select(.value_b64 != null) | .offset", false, true, true),
        (".value // .value_b64", false, true, true),
        (".headers | map({(.name): .value})", false, false, false),
    ] {
        let filter = filter(code);
        let found = (filter.reads("value"), filter.may_select_by("value"), filter.may_use("value"));
        assert_eq!(found, (reads, selects_by, uses), "{code}");
    }
}

#[test]
fn a_selection_must_not_reshape() {
    let record = record(Some(br#"{"id":1,"email":"a@b","user":{"id":2}}"#));
    let selects = |code| {
        filter(code).selects(&JqInput::new(&record, Embed::Value)).map_err(|error| error.kind)
    };
    for code in [".", "select(.value.id == 1)", ".value.email", ".value.user", ".headers", "1"] {
        assert_eq!(selects(code), Ok(true), "{code}");
    }
    assert_eq!(selects(r#".value.email | match("@")"#), Ok(true));
    for code in ["empty", ".value.none", ".value.id == 2"] {
        assert_eq!(selects(code), Ok(false), "{code}");
    }
    for code in [
        "pick(.value.id)",
        "{key, value: {id: .value.id}}",
        ".value + {a: 1}",
        "[del(.value.email)]",
        ".value.id = 2",
        r#".value.email | sub("a"; "x")"#,
    ] {
        assert_eq!(selects(code), Err(JqErrorKind::Reshaped), "{code}");
    }
}

#[test]
fn an_edit_keeps_the_bytes_that_it_does_not_touch() {
    let value = r#"{ "n": 1e2, "\u00fc": "\/", "a": [1.50, 2], "o": {"x" :1} }"#;
    for (code, from, to) in [
        (".value.a[1] += 1", "2]", "3]"),
        (".value.a += [3]", "2]", "2, 3]"),
        (".value.o.y = 2", ":1}", ":1,\"y\" :2}"),
        ("del(.value.n)", r#""n": 1e2, "#, ""),
        ("del(.value.o.x)", r#""x" :1"#, ""),
    ] {
        let expected =
            EditedRecord { value: Edit::Json(value.replace(from, to).into()), ..unchanged() };
        assert_eq!(edit(code, Some(value.as_bytes())), Ok(vec![expected]), "{code}");
    }
    for code in [".", ".value.n |= .", "del(.value.none)", "{key, value, headers}"] {
        assert_eq!(edit(code, Some(value.as_bytes())), Ok(vec![unchanged()]), "{code}");
    }
}

#[test]
fn an_edit_changes_each_part_of_a_record() {
    let code = r#"empty, (.key = "x"), (.value = null), (.timestamp += 1), del(.headers[0]),
        (del(.key) | .key_b64 = "/w==")"#;
    let expected = vec![
        EditedRecord { key: Edit::Text("x".into()), ..unchanged() },
        EditedRecord { value: Edit::Null, ..unchanged() },
        EditedRecord { timestamp: Some(8), ..unchanged() },
        EditedRecord { headers: Some(vec![(b"trace".into(), Some(vec![0xff]))]), ..unchanged() },
        EditedRecord { key: Edit::Bytes(vec![0xff]), ..unchanged() },
    ];
    assert_eq!(edit(code, Some(b"1")), Ok(expected));

    let expected = EditedRecord { key: Edit::Null, ..unchanged() };
    assert_eq!(edit(".key = null", Some(b"\xff")), Ok(vec![expected]));
    for (code, cause) in [
        (".value", "not a record"),
        ("{}", "neither key nor value"),
        (".email = 1", "no member 'email'"),
        (".partition = 0", "'partition' cannot be changed"),
        (".timestamp = 1.5", "whole number"),
        (".headers = {}", "not an array"),
    ] {
        assert_fails(edit(code, Some(b"1")), cause);
    }
}

#[test]
fn an_assignment_gives_what_it_gives_on_the_whole_record() {
    let values: [&[u8]; 5] = [b" {\"a\": 1.0} ", b"null", b"text", b"1e2", b"\xff"];
    for code in [
        ".",
        ".key = .headers.source",
        ".key = .headers.trace",
        ".key = .headers.none",
        ".key = .key | .value = .value | .timestamp = 7 | .headers = .headers",
        ".key = 1 | .key += 1 | .value = .key",
        ".value = null | .timestamp = 8",
        ".value.b = .key | .value.c = .value.b",
        ".headers.source = 1 | .key = .headers.source",
        ".key = 1 | del(.key)",
        ".key = 1 | .partition = 0",
        ".key = 1 | .value = keys_unsorted",
        ".timestamp = -1 | .headers = 1",
        ".value = .value_b64",
    ] {
        // Assigning the topic builds the whole object.
        let whole = format!(".topic = .topic | {code}");
        for value in values {
            assert_eq!(edit(code, Some(value)), edit(&whole, Some(value)), "{code} {value:?}");
            assert_eq!(run(code, value), run(&whole, value), "{code} {value:?}");
        }
    }
}

#[test]
fn only_a_call_makes_an_expression_print() {
    for (code, prints) in [("debug(.key)", true), ("stderr", true), (r#".key == "stderr""#, false)]
    {
        assert_eq!(filter(code).prints(), prints, "{code}");
    }
}

#[test]
fn a_tombstone_stays_one_and_gets_the_other_edits() {
    for code in [
        ".value.cents = .value.total * 100",
        ".value.items[].price |= . * 2",
        "del(.value.items[].price)",
        ".value = 1",
        "{key, headers, value: {cents: (.value.total * 100)}}",
        "def double(f): f |= . * 2; double(.value.n)",
        ".value |= .user | .value.n *= 2",
        "(.value.items[], .timestamp) += 0",
        "(.key, .value.name) |= ascii_upcase",
    ] {
        let expected = EditedRecord { key: Edit::Text("K".into()), ..unchanged() };
        assert_eq!(
            edit(&format!("{code} | .key |= ascii_upcase"), None),
            Ok(vec![expected]),
            "{code}"
        );
    }
    for code in [
        ".key = .value.id",
        ".key = (.value.id | tostring)",
        r#".value.id as $id | .key += "-\($id)""#,
        r#".value.id as $id | (.key, .value.name) |= "\(.)-\($id)""#,
        "{key: (.value | tojson), value}",
    ] {
        assert_fails(edit(code, None), "would lose its key");
    }
    for code in [
        ".key = (.value.id // .key)",
        ".key = (if .value == null then .key + .key else .value.id end)",
    ] {
        assert!(edit(code, None).is_ok(), "{code}");
    }
}

#[test]
fn two_times_compare_as_times() {
    let value = br#"{"at":"2026-01-01T00:00:00.500Z"}"#;
    for (condition, expected) in [
        (r#">= "2026-01-01T00:00:00Z""#, true),
        (r#"< "2026-01-01T00:00:00.500000001Z""#, true),
        (r#"== "2026-01-01T00:00:00.5Z""#, true),
        (r#"== "2025-12-31T23:00:00.500-01:00""#, true),
        (r#"> "2026-01-01T00:30:00+01:00""#, true),
        (r#"== "2026-01-01T00:00:00Z""#, false),
        (r#">= "2026-01-01""#, true),
    ] {
        let input = JqInput::new(&record(Some(value)), Embed::Value);
        let found = filter(&format!(".value.at {condition}")).selects(&input);
        assert_eq!(found, Ok(expected), "{condition}");
    }
}

#[test]
fn variables_are_found_however_they_are_read() {
    for code in [
        "env.SALT",
        r#"$ENV["SALT"]"#,
        "env | .SALT",
        "env as $e | $e.SALT",
        "env as {SALT: $s} | $s",
        r#"env | getpath(["SALT"])"#,
        r#"def secret(name): env[name]; secret("SALT")"#,
        r#".value.env.HOME, "env.HOME", env.SALT"#,
    ] {
        assert_eq!(JqFilter::variables_of(code), ["SALT"], "{code}");
    }
}

#[test]
fn only_the_value_of_the_record_is_special_in_a_tombstone() {
    for code in [
        r#".headers += [{name: "src", value: "prod"}]"#,
        r#".key = {type: "user", value: .key}"#,
        r#"{key: {value: .key}, value, headers: [{name: "a", value: .key}]}"#,
        r#"def set: .value = "x"; .headers = [{name: "a"} | set] | .value.n = 1"#,
        r#".headers[0].value = "x" | .headers.source += "y" | .value.n += 1"#,
    ] {
        let [tombstone, other] = [None, Some(&b"{}"[..])].map(|value| {
            let edits = edit(code, value).expect(code);
            Vec::from_iter(edits.into_iter().map(|edit| (edit.key, edit.headers)))
        });
        assert_eq!(tombstone, other, "{code}");
    }
}

#[test]
fn the_error_of_an_edit_quotes_no_data() {
    for code in [
        ".value.s |= . + 1",
        ".value.s |= tonumber",
        ".value.s |= fromjson",
        ".value.s |= fromdate",
        ".value.s |= test(.)",
        ".value.s > 1",
        ".offset[.value.s]",
        "error(.value.s)",
        "error",
        "try (.value.s + 1) catch error",
        "(.value.s | tostring | [.]) = 1",
        ".[.value.s] = 1",
    ] {
        let error = edit(code, Some(br#"{"s":"secret("}"#)).expect_err(code);
        assert!(!error.message.contains("secret"), "{code}: {error}");
    }
}

/// The digest is that of test case 2 in RFC 4231.
#[test]
fn hmac_gives_stable_pseudonyms() {
    assert_eq!(
        run(r#".value | hmac("Jefe")"#, b"what do ya want for nothing?").as_deref(),
        Ok("\"5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843\"")
    );
    let code = r#"(7 | hmac("k")) == ("7" | hmac("k")), (null | hmac("k"))"#;
    assert_eq!(run(code, b"").as_deref(), Ok("true null"));
    assert_fails(run("try hmac(.value)", b""), "the key of hmac");
}

#[test]
fn values_have_types_and_exact_numbers() {
    let input =
        JqInput::new(&record(Some(br#"[1.50, 1e2, 7, "\n", null, true, [ 1 ]]"#)), Embed::Value);
    let mut expected = vec![
        JqValue::Number("1.50"),
        JqValue::Number("1e2"),
        JqValue::Number("7"),
        JqValue::Text("\n"),
        JqValue::Null,
        JqValue::Bool(true),
        JqValue::Json("[1]"),
    ];
    let outcome =
        filter(".value[]").values(&input, &mut |value| assert_eq!(value, expected.remove(0)));
    assert_eq!((outcome, expected.len()), (Ok(()), 0));
}

#[test]
fn mistakes_that_need_no_record_are_found_at_the_start() {
    for (code, cause) in [
        (r#"test("(")"#.to_owned(), "invalid pattern"),
        (r#""[" as $p | gsub("a" + $p; "")"#.to_owned(), "invalid pattern"),
        (r#"test("a"; "q")"#.to_owned(), "flags"),
        ("hmac(env.KLOG_TEST_UNSET)".to_owned(), "the key of hmac"),
        (r#"hmac("")"#.to_owned(), "the key of hmac"),
        (r#"hmac("$SALT")"#.to_owned(), "hmac(env.SALT)"),
        (r#"def m($k): hmac($k); m("${SALT}")"#.to_owned(), "hmac(env.SALT)"),
        ("hmac($SALT)".to_owned(), "write env.SALT"),
        (r#".value |= with_entries(select(.name != "a"))"#.to_owned(), ".key and .value"),
        (r#".value |= with_entries(select(.key | IN(["a"])))"#.to_owned(), "equals an array"),
        (".status".to_owned(), ".value.status"),
        (".vaule.id".to_owned(), "nearest: value"),
        (r#".headers[] | select(.key == "a")"#.to_owned(), "it has .name and .value"),
        (".timestamp > now - 3600".to_owned(), "milliseconds"),
        ("now - .timestamp < 60".to_owned(), "milliseconds"),
        (r#"("2026-01-31" | fromdate) as $t | .timestamp >= $t"#.to_owned(), "milliseconds"),
        (".timestamp > 1767225600".to_owned(), "milliseconds"),
        ("1 + 2 as $x | $x".to_owned(), "parentheses"),
        ("[".repeat(100_000), "nested too deeply"),
        ("try ".repeat(1000) + "1", "nested too deeply"),
        (". | ".repeat(100_000) + ".", "tokens"),
    ] {
        let error = JqFilter::parse(&code).expect_err(cause);
        assert!(error.message.contains(cause), "{}", error.message);
    }
}

#[test]
fn nothing_overflows_the_stack() {
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    for (code, cause) in [
        (".value | fromjson", "nested deeper"),
        ("reduce range(1e5) as $i (0; [.])", "nested deeper"),
        ("reduce range(1e5) as $i (0; {a: .})", "nested deeper"),
        ("null | setpath([range(1e5) | 0]; 1)", "nested deeper"),
        ("def f: 1 + f; f", "recurses too deeply"),
        ("def f(g): f(g | g); f(.)", "recurses too deeply"),
        (r#""x" * 1e12"#, "256 MiB"),
        ("[] | .[1e12] = 1", "256 MiB"),
        (r#"[range(1e6) | "x" * 1e6]"#, "256 MiB"),
        (r#"def f: ("x" * 1e8) as $x | [f]; f"#, "256 MiB"),
        ("range(1e9) | {a: .}", "256 MiB"),
    ] {
        assert_fails(run(code, deep.as_bytes()), cause);
    }
    // The deepest value, walked at the deepest point of a recursion.
    let code = r#"reduce range(599) as $i (0; {a: .}) as $v
        | def f: ($v | . == ., tojson, . * ., contains($v), setpath([range(599) | "a"]; 1) | empty),
            [[[[[[[[f]]]]]]]];
        f"#;
    // Frames are several times larger without optimisation.
    let stack_bytes = if cfg!(debug_assertions) { 4 << 20 } else { 2 << 20 };
    let thread = std::thread::Builder::new().stack_size(stack_bytes).spawn(|| run(code, b""));
    assert_fails(thread.expect("starts").join().expect("ends"), "recurses too deeply");
    assert_eq!(run("0 | until(. == 1e5; . + 1)", b"").as_deref(), Ok("100000"));
}

/// Returns the doubts that a sample of these values leaves.
fn doubts(code: &str, values: &[&[u8]]) -> Vec<Doubt> {
    let mut check = filter(code).name_check().clone();
    for value in values {
        check.observe(&JqInput::new(&record(Some(value)), Embed::Value));
    }
    check.doubts().cloned().collect()
}

#[test]
fn only_the_names_that_del_or_hmac_get_are_masked() {
    let value = br#"{"user":{"id":1}}"#;
    for (code, is_mask) in [
        ("del(.value.user.mail)", true),
        (r#"delpaths([["value", "mail"]])"#, true),
        (r#".value.mail |= hmac("k")"#, true),
        (r#".value.mail |= (ascii_downcase | hmac("k"))"#, true),
        (r#".value.mail |= ascii_downcase | .value.mail |= hmac("k")"#, true),
        (r#".value.mail = (.value.mail | hmac("k"))"#, true),
        (r#".value.mail as $m | .value.mail = ($m | hmac("k"))"#, true),
        (r#".value |= {mail: (.mail | hmac("k"))}"#, true),
        (r#"def mask(f): f |= hmac("k"); mask(.value.mail)"#, true),
        (r#"del(.headers[] | select(.name == "mail"))"#, true),
        (r#".value.mail? |= hmac("k")"#, false),
        (r#".value.mail = (.value.user.id | hmac("k"))"#, false),
        ("if .value.mail then del(.value.user.id) end", false),
        (".value.mail = 1 | del(.value.mail)", false),
        (".value.mail |= tostring", false),
        (".value.mail = null", false),
    ] {
        let found = Vec::from_iter(doubts(code, &[value]).iter().map(|doubt| doubt.is_mask));
        assert_eq!(found, Vec::from_iter(is_mask.then_some(true)), "{code}");
    }
}

#[test]
fn a_field_that_only_looks_like_the_other_side_of_a_comparison_is_in_doubt() {
    let value = br#"{"paid":"1","id":7,"on":"true","off":false,"name":"Ada","ms":1767225600000}"#;
    for (code, cause) in [
        (".value.paid == 1", "tonumber"),
        ("try (0 != .value.paid)", "tonumber"),
        (".value.paid | IN(1, 2)", "tonumber"),
        (r#".value.id == "7""#, "remove the quotes"),
        (".value.on == true", "with a string"),
        (r#".value.off == "false""#, "remove the quotes"),
        (".value.ms > now - 60", "divide milliseconds"),
    ] {
        assert!(doubts(code, &[value])[0].hint.contains(cause), "{code}");
        let expected = br#"{"paid":1,"id":"7","on":true,"off":"no","ms":1767225600}"#;
        assert!(doubts(code, &[value, expected]).is_empty(), "{code}");
        assert!(run(code, value).is_ok(), "{code}");
    }
    assert!(!doubts(r#".partition == "0""#, &[value]).is_empty());
    for code in [
        r#".value.paid == 1 or .value.paid == "1""#,
        "(.value.paid | tonumber) == 1",
        ".value.name != 1",
        ".timestamp / 1000 < now",
        ".timestamp < now * 1000",
    ] {
        assert_eq!(run(code, value).as_deref(), Ok("true"), "{code}");
        assert!(doubts(code, &[value]).is_empty(), "{code}");
    }
}

#[test]
fn a_result_that_keeps_what_a_mask_hides_is_refused() {
    let mask = r#".value.email |= hmac("k")"#;
    let walk = r#"walk(if type == "object" then del(.email) end)"#;
    for (code, value, cause) in [
        (mask, r#"{"Email":"SECRET"}"#, ".value.Email is there"),
        (mask, r#"{"contact":{"email":"SECRET"}}"#, ".value.contact.email is there"),
        (mask, r#"{"email":"SECRET","login":["secret"]}"#, "the field .login"),
        (r#".key = .value.email | .value.email |= hmac("k")"#, r#"{"email":"SECRET"}"#, "the key"),
        (mask, r#"{"email":"SECRET","to":"Ann <secret>"}"#, "the field .to"),
        ("del(.value.a.email)", r#"{"a":{"email":"SECRET"},"b":{"email":"SECRET"}}"#, "same value"),
        ("del(.value.a.email)", r#"{"a":null,"b":{"email":"SECRET"}}"#, ".value.b.email is there"),
        (mask, r#"{"email":null,"b":{"email":"SECRET"}}"#, ".value.b.email is there"),
        (mask, r#"{"email":4915112345678,"to":4915112345678}"#, "the field .to"),
        (mask, r#"{"email":"4915112345678","to":4915112345678}"#, "the field .to"),
        (mask, r#"{"email":"Jörg Ünal","to":"Hi JÖRG ÜNAL"}"#, "the field .to"),
        (mask, r#"{"user":{"E_Mail":"SECRET"}}"#, ".value.user.E_Mail is there"),
        (
            "del(.value.after.email)",
            r#"{"before":{"email":"SECRET"},"after":{"email":""}}"#,
            ".value.before.email has its earlier value",
        ),
        ("del(.value.email)", r#"{"email":"SECRET","Email":"SECRET"}"#, "same value"),
        ("del(.value.email?)", r#"{"email":"SECRET","user.email":"SECRET"}"#, "same value"),
        ("del(.value.user.email)", r#"{"user.email":"SECRET"}"#, r#"."user.email" is there"#),
        (mask, r#"{"email":"SECRET@a","url":"/?to=SECRET%40a"}"#, "the field .url"),
        (mask, r#"{"email":"SECRET a","url":"/?to=SECRET+a"}"#, "the field .url"),
        (mask, r#"{"email":"SECRET@a","raw":"[\"SECRET\\u0040a\"]"}"#, "the field .raw"),
        (mask, r#"{"email":"SECRET","raw":"[\"A\\nSECRET\"]"}"#, "the field .raw"),
        (mask, r#"{"email":"Ann","raw":"{\"to\":\"Ann\"}"}"#, "the field .raw"),
        (mask, r#"{"email":"Martin","login":"MartinSmith"}"#, "the field .login"),
        (mask, r#"{"email":"SECRET@a","login":"xSECRET@ax"}"#, "the field .login"),
        (mask, r#"{"email":"web"}"#, "a header"),
        (mask, r#"{"email":"k"}"#, "the key"),
        (mask, r#"{"email":["k"]}"#, "the key"),
        (mask, r#"{"email":"SECRET@a","by":{"SECRET@a":1}}"#, "the name of a field"),
        (mask, r#"{"email":null,"Email":"SECRET"}"#, ".value.Email is there"),
        (r#".key = .value.n | .value.n |= hmac("k")"#, r#"{"n":123}"#, "the key"),
        (walk, r#"{"email":"SECRET""#, "not valid JSON"),
        (walk, "email=SECRET", "not valid JSON"),
        (walk, r#"{"a":[{"e_mail":"SECRET"}]}"#, ".value.a[].e_mail is there"),
        ("del(.. | objects | .email)", r#"{"email":"SECRET",}"#, "not valid JSON"),
        ("del(.headers.Source)", "{}", ".headers.source is there"),
    ] {
        let error = edit(code, Some(value.as_bytes())).expect_err(value);
        assert!(error.message.contains(cause) && !error.message.contains("SECRET"), "{error}");
        assert_fails(run(code, value.as_bytes()), cause);
    }
    for (code, value) in [
        (mask, r#"{"id":1}"#),
        (mask, r#"{"email":"","name":"","Emails":null}"#),
        (r#".value.email? |= hmac("k")"#, r#"{"Email":"a"}"#),
        (r#".value.id = (.value.email | hmac("k"))"#, r#"{"email":"a\/@b"}"#),
        ("del(.value.email, .value.contact)", r#"{"contact":{"email":"a"}}"#),
        (".value |= (with_entries(.key |= ascii_downcase) | del(.email))", r#"{"Email":"a"}"#),
        ("select(.value.v == 2) | del(.value.email)", r#"{"Email":"a"}"#),
        (walk, "[INFO] started"),
        (mask, r#"{"email":123,"count":123}"#),
        (r#".value.id = (.value.n | hmac("k"))"#, r#"{"n":4915112345678}"#),
        (walk, r#"open "a": cannot send email"#),
        (mask, r#"{"email":"123456","at":"2026123456789"}"#),
        (".value.id |= tostring", r#"{"meta":{"id":1}}"#),
        ("del(.value.a.email)", r#"{"a":{"email":"one"},"b":{"email":"two"}}"#),
        (mask, r#"{"email":"Martin","city":"Martinsburg","CITY":"MARTINSBURG"}"#),
        ("del(.value.email)", r#"{"email":"one","Email":"two","host.email":"three"}"#),
        (
            "del(.value.before.email, .value.after.email)",
            r#"{"before":{"email":"one"},"after":{"email":"two"}}"#,
        ),
        (
            "del(.value.after.email) | del(.value.before)",
            r#"{"before":{"email":"one"},"after":{"email":"two"}}"#,
        ),
        ("del(.value.a.on)", r#"{"a":{"on":true},"b":{"on":true}}"#),
        ("del(.value[].email)", r#"{"a":{"email":"one"},"b":{"email":"one"}}"#),
        ("if .value.eu then del(.value.a.id) end", r#"{"a":{"id":"one"},"id":"one"}"#),
        (".value.a.email = .value.email | del(.value.email)", r#"{"email":"one"}"#),
    ] {
        assert!(edit(code, Some(value.as_bytes())).is_ok(), "{code}");
    }
    assert_eq!(edit(mask, Some(b"{}")), Ok(vec![unchanged()]));
}

#[test]
fn a_mask_learns_which_names_elsewhere_are_other_fields() {
    for (both, is_other_field) in [
        (r#"{"a":{"name":"one"},"b":{"name":"two"}}"#, true),
        (r#"{"a":{"name":"one"},"b":{"name":"one"}}"#, false),
    ] {
        let mask = filter("del(.value.a.name)");
        let run = |value: &str| {
            mask.run(&JqInput::new(&record(Some(value.as_bytes())), Embed::Value)).is_ok()
        };
        assert_eq!(run(both), is_other_field);
        assert_eq!(run(r#"{"a":null,"b":{"name":"two"}}"#), is_other_field);
    }
}

#[test]
fn a_record_with_a_masked_value_in_its_key_may_not_be_skipped() {
    let hash = r#".value.a |= hmac("k")"#;
    let headers = &[HeaderView { name: b"to", value: Some(b"in@header") }];
    for (code, key, value, is_in_key) in [
        (hash, "201", r#"{"a":201}"#, Some(true)),
        (hash, r#"{"id":42}"#, r#"{"a":42}"#, Some(true)),
        (hash, r#"{"id":421}"#, r#"{"a":42}"#, None),
        (hash, "4915112345678", r#"{"a":4915112345678}"#, Some(true)),
        (hash, "user:ann", r#"{"a":"ann"}"#, Some(true)),
        ("del(.value.a)", "ann@b.c", r#"{"a":{"email":"ann@b.c"}}"#, Some(true)),
        ("if .value.eu then del(.value.a) end", "ann@b.c", r#"{"a":{"email":"ann@b.c"}}"#, None),
        ("del(.value.a)", "k", r#"{"a":"in@header"}"#, Some(false)),
        ("del(.value.a, .headers.to)", "k", r#"{"a":"in@header"}"#, None),
    ] {
        let key = Some(key.as_bytes());
        let record = RecordView { key, headers, ..record(Some(value.as_bytes())) };
        let error = filter(code).run(&JqInput::new(&record, Embed::Value)).err();
        let expected = is_in_key.map(|is_in_key| JqErrorKind::Unmasked { is_in_key });
        assert_eq!(error.map(|error| error.kind), expected, "{code} on {value}");
    }
}

#[test]
fn an_insert_shows_the_fields_of_before() {
    let insert = br#"{"before":null,"after":{"email":"one"}}"#;
    assert!(doubts("del(.value.before.email, .value.after.email)", &[insert]).is_empty());
    assert_eq!(doubts("del(.value.before.mail, .value.after.email)", &[insert]).len(), 1);
    assert_fails(run("del(.value.before.email)", insert), ".value.after.email is there");
}

#[test]
fn an_earlier_value_is_never_another_field() {
    let mask = filter("del(.value.after.email)");
    for after in [r#"{"email":"two"}"#, "null"] {
        let value = format!(r#"{{"before":{{"email":"one"}},"after":{after}}}"#);
        let input = JqInput::new(&record(Some(value.as_bytes())), Embed::Value);
        assert_fails(mask.run(&input), ".value.before.email");
    }
}

#[test]
fn only_an_assignment_may_differ_from_a_field_in_one_letter() {
    for (code, is_doubted) in [
        (r#".value += {stage: "prod"}"#, false),
        (r#".value.stage = "prod""#, false),
        (r#".value.stage == "prod""#, true),
        (r#".value.staet = "prod""#, true),
    ] {
        assert_eq!(doubts(code, &[br#"{"state":"up"}"#]).len(), usize::from(is_doubted), "{code}");
    }
}

#[test]
fn the_error_of_a_mask_quotes_no_data() {
    let error =
        run(".value | .n = .pin + 1 | del(.pin)", br#"{"pin":"SECRET"}"#).expect_err("adds");
    assert!(!error.message.contains("SECRET"), "{error}");
}

#[test]
fn dates_may_have_a_fraction_and_an_offset() {
    for (text, seconds) in [
        ("2026-01-31T12:00:00.250Z", "1769860800.25"),
        ("2026-01-31T13:00:00+01:00", "1769860800"),
        ("2026-01-31T12:00:00.5", "1769860800.5"),
        ("2026-01-31", "1769817600"),
        ("9999-12-31T23:59:59Z", "253402300799"),
    ] {
        assert_eq!(run(".value | fromdate", text.as_bytes()).as_deref(), Ok(seconds));
    }
    assert_fails(run(".value | fromdate", b"31.01.2026"), "does not match");
}

#[test]
fn a_byte_search_gives_the_verdict_of_the_parser() {
    let whole = r#"{"a":{"s":"x"},"t":"}","u":{"v":"{"},"w":{"y":[{}]}}"#;
    let mut values = Vec::from_iter((1..=whole.len()).map(|len| whole[..len].to_owned()));
    values.extend([r#"{"s":"\u0078"}"#, r#"{"s":"x"}"#, r#"{"s":"z"}"#, "{}"].map(str::to_owned));
    for code in [
        r#".value.s == "x""#,
        r#""z" == .value.s or .value.a.s == "y""#,
        r#"select(.offset > 1 and .value.s == "q")"#,
    ] {
        let [searching, parsing] = [code, &format!("first({code})")].map(filter);
        assert!(searching.compiled.prefilter.is_some() && parsing.compiled.prefilter.is_none());
        for value in &values {
            let input = JqInput::new(&record(Some(value.as_bytes())), Embed::Value);
            assert_eq!(searching.selects(&input), parsing.selects(&input), "{code} on {value}");
        }
    }
}

/// With quadratic time, each of these would take many minutes.
#[test]
fn half_of_a_large_object_is_deleted() {
    let members = Vec::from_iter((0..100_000).map(|index| format!("\"k{index}\":{index}")));
    let value = format!("{{{}}}", members.join(","));
    for code in [
        "del(.[] | select(. % 2 == 0))",
        "del(.[keys_unsorted[:50000][]])",
        "reduce keys_unsorted[:50000][] as $k (.; del(.[$k]))",
        ".[] |= select(. >= 50000)",
    ] {
        let found = run(&format!(".value | {code} | length"), value.as_bytes());
        assert_eq!(found.as_deref(), Ok("50000"), "{code}");
    }
    let code = "{a: 1, b: 2, c: 3} | del(.a) | .a = 4";
    assert_eq!(run(code, b"").as_deref(), Ok(r#"{"b":2,"c":3,"a":4}"#));
}
