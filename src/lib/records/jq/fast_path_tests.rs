//! Compares each shortcut with the plain way to the same result, on seeded values.

use fastrand::Rng;

use super::JqInput;
use super::tests::{filter, record};
use crate::records::csv_output::CsvWriter;
use crate::records::csv_rows::{CsvCells, CsvRows};
use crate::records::jsonl::Embed;
use crate::records::terminal::Rendering;

const NAMES: &[&str] = &["a", "a", "b", "b", "ab", "", "=c,"];
const PLAIN_SCALARS: &[&str] = &[
    r#""x""#,
    r#""y""#,
    r#""an x, é""#,
    r#""""#,
    r#"" ""#,
    r#""{""#,
    r#""}""#,
    r#""=1+1""#,
    r#""-a""#,
    "null",
    "true",
    "-0",
    "-12",
    "1.50",
    "12345678901234567890",
];
/// jq prints most of these in another way.
const UNUSUAL_SCALARS: &[&str] = &[
    r#""\u0078""#,
    r#""\"q\"\n\/""#,
    r#""\\.""#,
    r#""\ud800""#,
    "\"\x7f\"",
    "1e2",
    "-0.00000001",
    " 1",
];

fn pick<'a>(rng: &mut Rng, choices: &[&'a str]) -> &'a str {
    choices[rng.usize(..choices.len())]
}

/// The few names often repeat.
fn object(rng: &mut Rng, depth: usize) -> String {
    let mut members = Vec::new();
    for _ in 0..rng.usize(..4) {
        let name = if rng.u8(..40) == 0 { r"\u0061" } else { pick(rng, NAMES) };
        members.push(format!("\"{name}\":{}", value(rng, depth + 1)));
    }
    format!("{{{}}}", members.join(","))
}

fn value(rng: &mut Rng, depth: usize) -> String {
    match rng.u8(..20) {
        0..6 if depth < 3 => object(rng, depth),
        6..8 if depth < 3 => format!("[{},{}]", value(rng, depth + 1), value(rng, depth + 1)),
        8 => pick(rng, UNUSUAL_SCALARS).to_owned(),
        _ => pick(rng, PLAIN_SCALARS).to_owned(),
    }
}

fn input(value: &[u8]) -> JqInput<'_> {
    JqInput::new(&record(Some(value)), Embed::Value)
}

#[test]
fn a_search_for_a_part_selects_what_the_parser_selects() {
    let mut rng = Rng::with_seed(1);
    for code in [
        r#".value.a | contains("x")"#,
        r#".value.a.b | startswith("x")"#,
        r#".value.b | endswith("\"q\"\n/")"#,
        r#"select((.value.b | contains("é")) and .value.a + 1 > 0)"#,
        r#".value.a == "y" or (.value.b | contains("x"))"#,
    ] {
        let [searching, parsing] = [code, &format!("first({code})")].map(filter);
        let prefilter = searching.compiled.prefilter.as_ref().expect("a prefilter");
        assert!(parsing.compiled.prefilter.is_none());
        let mut rejected_count = 0;
        for _ in 0..5000 {
            let mut json = object(&mut rng, 0).into_bytes();
            let at = rng.usize(..json.len());
            let damage = rng.u8(..8);
            let is_truncated = damage == 0;
            match damage {
                0 => json.truncate(at),
                1 => json[at] = b"\xff\",:{}[]N"[rng.usize(..9)],
                _ => {}
            }
            let expected = parsing.selects(&input(&json));
            let found = searching.selects(&input(&json));
            let shown = json.escape_ascii();
            if prefilter.rejects(&json) {
                rejected_count += 1;
                assert_eq!(found, Ok(false), "{code} on {shown}");
                assert_ne!(expected, Ok(true), "{code} on {shown}");
                assert!(!is_truncated && str::from_utf8(&json).is_ok(), "{code} on {shown}");
            } else {
                assert_eq!(found, expected, "{code} on {shown}");
            }
        }
        assert!(rejected_count > 10, "{code}: {rejected_count}");
    }
}

#[test]
fn a_search_for_a_string_has_the_verdict_of_the_parser() {
    let mut rng = Rng::with_seed(2);
    let code = r#".value.a == "x" or .value.b == "an x, é""#;
    let [searching, parsing] = [code, &format!("first({code})")].map(filter);
    assert!(searching.compiled.prefilter.is_some() && parsing.compiled.prefilter.is_none());
    for _ in 0..500 {
        let padding = "p".repeat(rng.usize(..130));
        let json =
            format!(r#"{{"p":"{padding}","b":{},"a":{}}}"#, value(&mut rng, 0), value(&mut rng, 0));
        for (end, _) in json.match_indices('}') {
            let input = input(&json.as_bytes()[..=end]);
            assert_eq!(searching.selects(&input), parsing.selects(&input), "{end} of {json}");
        }
    }
}

#[test]
fn a_copied_value_is_the_printed_one() {
    let mut rng = Rng::with_seed(3);
    let whole = filter(".value");
    let print = |json: &str| {
        let results = whole.run(&input(json.as_bytes())).expect("a value");
        results[0].json().escape_ascii().to_string()
    };
    for _ in 0..3000 {
        let json = object(&mut rng, 0);
        // With whitespace, nothing is copied.
        assert_eq!(print(&json), print(&format!(" {json}")), "{json}");
    }
}

#[test]
fn rows_are_those_of_the_results_as_json() {
    let mut rng = Rng::with_seed(4);
    let filters = [
        ".",
        ".value",
        ".value[]",
        ".value | .. | objects",
        ".value | {b, a, nan: nan, third: (1 / 3), infinite: infinite}",
        ".value | [.[], nan], .a, nan",
        ".value | ., (.a | keys)",
        "empty",
    ]
    .map(filter);
    for round in 0..640 {
        let filter = &filters[round % filters.len()];
        let style = if rng.bool() { CsvCells::Exact } else { CsvCells::Spreadsheet };
        let mut writers = [(); 2].map(|()| CsvWriter::new(true, style, Rendering::Raw));
        if rng.bool() {
            writers.iter_mut().for_each(CsvWriter::hold_rows);
        }
        let [direct, plain] = &mut writers;
        let mut found = Vec::new();
        let mut expected = Vec::new();
        let mut rows = CsvRows::new(style);
        for _ in 0..6 {
            let json = object(&mut rng, 0);
            let input = input(json.as_bytes());
            let start = rows.count();
            let has_result = filter.add_rows(&input, &mut rows);
            let results = filter.run(&input);
            let expected_outcome = results.as_ref().map(|results| !results.is_empty());
            assert_eq!(has_result, expected_outcome.map_err(Clone::clone), "{json}");

            let results = results.unwrap_or_default();
            let written =
                results.iter().try_for_each(|it| plain.write_json(&mut expected, it.json()));
            assert_eq!(
                direct.write_rows(&mut found, &rows, start..rows.count()),
                written,
                "{json}"
            );
        }
        direct.release(&mut found);
        plain.release(&mut expected);
        assert_eq!(String::from_utf8(found), String::from_utf8(expected), "round {round}");
    }
}
