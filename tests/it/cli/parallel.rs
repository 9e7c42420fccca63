//! Inputs and fetches that are large enough for `klog produce` and `klog consume` to use several
//! threads.

use std::fmt::Write as _;
use std::io::Write as _;

use crate::support::Node;
use crate::support::cli::{klog, ok};
use crate::support::registry::node_with_registry;

const COUNT: usize = 30_000;

fn document(number: usize) -> String {
    format!(r#"{{"id":"{number}","note":"x,{{y}}\n{number},z, and some more text"}}"#)
}

fn joined(numbers: impl Iterator<Item = usize>, line: impl Fn(usize) -> String) -> String {
    numbers.map(|number| line(number) + "\n").collect()
}

#[track_caller]
fn assert_same(actual: &[u8], expected: &str) {
    let actual = String::from_utf8_lossy(actual);
    assert_eq!(
        actual.lines().zip(expected.lines()).find(|(actual, expected)| actual != expected),
        None
    );
    assert_eq!(actual.len(), expected.len());
}

#[test]
fn large_csv_keeps_its_order_and_line_numbers() {
    let node = Node::start();
    let mut csv = "id,note\n".to_owned();
    for number in 0..COUNT {
        let extra = if number == 29_000 { ",3" } else { "" };
        writeln!(csv, "{number},\"x,{{y}}\n{number},z, and some more text\"{extra}").unwrap();
    }
    let output = klog(
        &node,
        &["produce", "t", "--input", "csv", "-z", "zstd", "-X", "batch.size=50000"],
        csv.as_bytes(),
    );
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success()
            && errors.contains("line 58002")
            && errors.contains("record 29001"),
        "{errors}"
    );
    assert_same(
        &ok(&node, &["consume", "t", "-e"], b""),
        &joined((0..COUNT).filter(|number| *number != 29_000), document),
    );
}

#[test]
fn records_before_the_end_of_truncated_compressed_json_are_stored() {
    let node = Node::start();
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    write!(encoder, "[{}", (0..COUNT).map(|number| document(number) + ",").collect::<String>())
        .unwrap();
    encoder.flush().unwrap();
    let output =
        klog(&node, &["produce", "t", "--input", "json", "--key-field", "id"], encoder.get_ref());
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("the compressed data is truncated"),
        "{output:?}"
    );
    assert_same(
        &ok(&node, &["consume", "t", "-e", "-K", " "], b""),
        &joined(0..COUNT, |number| format!("{number} {}", document(number))),
    );
}

#[test]
fn mapped_and_encoded_records_keep_their_order_and_line_numbers() {
    const LINES: usize = 3000;
    const BAD: usize = 2900;
    let (node, url) = node_with_registry();
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let fields = r#"[{"name":"n","type":"double"},{"name":"note","type":"string"}]"#;
    let schema = file("row.avsc", &format!(r#"{{"type":"record","name":"R","fields":{fields}}}"#));
    // The first buffer of 1 MiB is read on one thread.
    let note = "x".repeat(450);
    let cell =
        |number: usize| if number == BAD { "true".to_owned() } else { format!("{number}.5") };
    let json = |number: usize| format!(r#"{{"n":{},"note":"{note}"}}"#, cell(number));
    let row = |number: usize| format!("{},{note}", cell(number));
    let lines = file("lines", &joined(0..LINES, json));
    let csv = file("csv", &format!("n,note\n{}", joined(0..LINES, row)));
    let good = || (0..LINES).filter(|number| *number != BAD);

    // The second run finds the subject that the first has registered.
    let runs: [(&[&str], &str); 2] = [
        (&["-l", &lines, "--value-schema", &schema, "-T"], "line 2901,"),
        (&["-l", &csv, "--input", "csv", "--map", ".key = .value.n"], "line 2902,"),
    ];
    let mut printed = Vec::new();
    for (flags, line) in runs {
        let args = [&["produce", "t", "--registry", url.as_str()][..], flags].concat();
        let output = klog(&node, &args, b"");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains(line) && errors.contains("does not match"), "{errors}");
        printed.extend_from_slice(&output.stdout);
    }
    assert_same(&printed, &joined(good(), json));
    let consume = ["consume", "t", "-e", "--registry", &url, "-s", "value=avro", "-f", "%k %s\n"];
    let unkeyed = joined(good(), |number| format!(" {}", json(number)));
    let keyed = joined(good(), |number| format!("{} {}", cell(number), json(number)));
    assert_same(&ok(&node, &consume, b""), &(unkeyed + &keyed));
}

#[test]
fn followed_files_are_mapped_in_order() {
    const LINES: usize = 800;
    let node = Node::start();
    let directory = tempfile::tempdir().unwrap();
    let now = jiff::Timestamp::now();
    // The first chunk of 256 KiB is read on one thread.
    let note = "x".repeat(600);
    let json = |number: usize| format!(r#"{{"id":"{number}","note":"{note}"}}"#);
    let cri = |number: usize| format!("{now} stdout F {}", json(number));
    let row = |number: usize| format!("{number},{note}");
    let map = "select(.value.id | tonumber % 3 != 0) | .key = .value.id | (., .)";
    let kept = (0..LINES).filter(|number| number % 3 != 0);
    let expected = joined(kept, |number| format!("{number}\n{number}"));
    for (input, text) in [
        ("cri", joined(0..LINES, cri)),
        ("json", joined(0..LINES, json)),
        ("csv", format!("id,note\n{}", joined(0..LINES, row))),
    ] {
        let path = directory.path().join(input);
        std::fs::write(&path, text).unwrap();
        let path = path.to_str().unwrap();
        ok(&node, &["produce", input, "--follow", path, "-e", "--input", input, "--map", map], b"");
        assert_same(&ok(&node, &["consume", input, "-e", "-f", "%k\n"], b""), &expected);
    }
}

#[test]
fn jq_output_keeps_its_order_and_stops_at_the_limit_or_error() {
    let node = Node::start();
    ok(
        &node,
        &["produce", "t", "-z", "lz4", "-X", "batch.size=100000"],
        joined(0..COUNT, document).as_bytes(),
    );
    let numbers =
        |numbers: &mut dyn Iterator<Item = usize>| joined(numbers, |number| number.to_string());
    let filter = "select(.offset % 4 != 0) | .value.id";
    let kept = || (0..COUNT).filter(|number| number % 4 != 0);
    assert_same(
        &ok(&node, &["consume", "t", "-e", "-c", "17001", "--jq", filter], b""),
        &numbers(&mut kept().take(17_001)),
    );
    assert_same(
        &ok(&node, &["consume", "t", "-o", "101:3002", "--jq", ".offset"], b""),
        &numbers(&mut (101..3002)),
    );
    let output = klog(
        &node,
        &["consume", "t", "-e", "--jq", "if .offset >= 1000 then error(\"no\") else .offset end"],
        b"",
    );
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("--jq failed at t-0, offset 1000"),
        "{output:?}"
    );
    assert_same(&output.stdout, &numbers(&mut (0..1000)));
}

#[test]
fn csv_rows_keep_their_order_and_get_the_columns_of_later_ones() {
    let node = Node::start();
    let line = |number: usize| match number {
        20_000 => r#"{"late":[1,"a"],"id":20000}"#.to_owned(),
        25_000 => "[1]".to_owned(),
        _ => document(number),
    };
    ok(&node, &["produce", "t"], joined(0..COUNT, line).as_bytes());
    let table = |end: usize| {
        let row = |number: usize| match number {
            20_000 => r#"20000,,"[1,""a""]""#.to_owned(),
            _ => format!("{number},\"x,{{y}}\n{number},z, and some more text\","),
        };
        format!("id,note,late\n{}", joined((0..end).filter(|number| *number != 25_000), row))
    };
    let consume = ["consume", "t", "-e", "--jq", ".value", "--output", "csv"];
    let skipping = [&consume[..], &["--on-error", "skip"]].concat();
    for (args, end) in [(&consume[..], 25_000), (&skipping[..], COUNT)] {
        let output = klog(&node, args, b"");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains("offset 25000: only some results are objects"), "{errors}");
        assert_same(&output.stdout, &table(end));
    }
}

#[test]
fn a_group_resumes_after_the_last_record_that_was_formatted_ahead() {
    let node = Node::start();
    ok(&node, &["produce", "t"], joined(0..COUNT, document).as_bytes());
    let consume = |count| {
        ok(&node, &["consume", "t", "-g", "g", "-o", "start", "-c", count, "--jq", ".offset"], b"")
    };
    assert_same(
        &[consume("17001"), consume("2")].concat(),
        &joined(0..17_003, |number| number.to_string()),
    );
}
