//! `klog topic count`. `tests/clients/analytics.py` compares it with DuckDB.

use std::process::Command;

use serde_json::{Value, json};

use crate::support::Node;
use crate::support::cli::{lines, ok_words, run_words};
use crate::support::produce_process::{open_transaction, wait_for_exit};
use crate::support::sandbox::CommandOutput;
use crate::support::terminal::Terminal;

const HOUR_MS: i64 = 3_600_000;
/// Central European Time, which needs no time zone database.
const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

/// Starts a broker whose topic `t` has these records, in the form of `-J`.
fn node_with(records: impl IntoIterator<Item = Value>) -> Node {
    let node = Node::start();
    ok_words(&node, "topic create t -p 3 -c retention.ms=-1", "");
    let input = String::from_iter(records.into_iter().map(|record| format!("{record}\n")));
    ok_words(&node, "produce t -J", &input);
    node
}

fn command(node: &Node, zone: &str, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["-b", node.address(), "topic", "count", "t"]).env("TZ", zone);
    command.args(words.split_whitespace());
    command
}

fn count(node: &Node, words: &str) -> CommandOutput {
    CommandOutput::from_output(&command(node, "UTC", words).output().unwrap())
}

/// Returns the rows without the columns from `bytes` to `newest`, with spaces between cells.
#[track_caller]
fn rows_in(node: &Node, zone: &str, words: &str) -> Vec<String> {
    let output = command(node, zone, words).output().unwrap();
    let stdout = CommandOutput::from_output(&output).assert_success().stdout;
    let mut lines = stdout.lines();
    let start = lines.next().unwrap().split('\t').position(|name| name == "BYTES").unwrap();
    let row = |line: &str| {
        let cells = Vec::from_iter(line.split('\t'));
        [&cells[..start], &cells[start + 4..]].concat().join(" ")
    };
    lines.map(row).collect()
}

#[track_caller]
fn rows(node: &Node, words: &str) -> Vec<String> {
    rows_in(node, "UTC", words)
}

fn payments() -> Node {
    let payment = |key: &str, hour: i64, value: Option<&str>| json!({ "key": key, "timestamp": hour * HOUR_MS, "value": value });
    node_with([
        payment("a", 1, Some(r#"{"shop":"=x","total":0.10,"tags":["p","q","p"],"n":1}"#)),
        payment("a", 4, Some(r#"{"shop":"=x","total":0.2,"tags":["q"],"n":1.0}"#)),
        payment("b", 1, Some(r#"{"shop":"y\tz","total":"9007199254740993","tags":[],"n":"1"}"#)),
        payment("a", 2, None),
    ])
}

#[test]
fn totals_groups_and_formats() {
    let node = payments();
    assert_eq!(
        count(&node, "").stdout,
        "RECORDS\tBYTES\tTOMBSTONES\tOLDEST\tNEWEST\n\
         4\t163\t1\t1970-01-01T01:00:00.000Z\t1970-01-01T04:00:00.000Z\n"
    );
    let numbers = "--sum .value.total --min .value.total --max .value.total --avg .value.total";
    assert_eq!(
        rows(&node, &format!("--by .key {numbers}")),
        ["a 3 0.30 0.1 0.2 0.15", &format!("b 1{}", " 9007199254740993".repeat(4))]
    );
    assert_eq!(rows(&node, "--by .key --sum .value.total --sort sum --top 1").len(), 1);
    assert!(rows(&node, "--by .key --sum .value.total --sort sum")[0].starts_with("b "));
    assert_eq!(rows(&node, "--by .value.shop"), ["=x 2", "- 1", "y\\tz 1"]);
    assert_eq!(rows(&node, "--by .value.tags[]"), ["- 2", "q 2", "p 1"]);
    assert_eq!(rows(&node, "--by .value.n --by .key"), ["1 a 2", "- a 1", "1 b 1"]);
    assert_eq!(rows(&node, "--key a --sum .value.n*2"), ["3 4"]);
    assert_eq!(rows(&node, "--where false --sum .value.n"), ["0 -"]);

    let csv = count(&node, "--by .value.shop --top 1 --output csv").stdout;
    assert!(csv.starts_with(".value.shop,records,bytes,tombstones,oldest,newest\n'=x,2,"), "{csv}");
    let json = count(&node, "--by .key --top 1 --sum .value.total --json");
    assert!(json.stdout.contains(r#""sum":{".value.total":9007199254740993.30}"#));
    let json = json.json();
    assert_eq!(json!([json["records"], json["groups_count"]]), json!([4, 2]));
    assert_eq!(json["groups"][0]["by"], json!({ ".key": "a" }));
    assert_eq!(json["groups"][0]["newest_timestamp"], 4 * HOUR_MS);

    let terminal = Terminal::start(command(&node, "UTC", "--by .key"));
    terminal.wait_for_text("NEWEST");
    assert!(terminal.text().contains(&"█".repeat(20)), "{}", terminal.text());
}

#[test]
fn sums_keep_every_digit() {
    let big = "9".repeat(38);
    let values = [big.as_str(), &big, "-1e-40", "2.5E1", "-25"];
    let node = node_with(values.map(|value| json!({ "key": "k", "value": value })));
    let sum = format!("1{}7.{}", "9".repeat(37), "9".repeat(40));
    assert_eq!(
        rows(&node, "--sum .value --min .value --max .value"),
        [format!("5 {sum} -25 {big}")]
    );
    assert_eq!(rows(&node, "--where .offset>2 --avg .value"), ["2 0"]);
    assert_eq!(rows(&node, "--where .offset==0 --avg (-1,-1,0)"), ["1 -0.66666666666666667"]);
}

#[test]
fn bad_record_fails_or_leaves_no_trace() {
    let values = [r#"{"a":1,"b":2}"#, r#"{"a":10,"b":"n/a"}"#, r#"{"a":100,"b":1e9999}"#];
    let node = node_with(values.map(|value| json!({ "key": "k", "value": value })));
    let failed = count(&node, "--sum .value.b").assert_failure(1, &["offset 1", "'n/a' is not"]);
    assert_eq!(failed.stdout, "");
    assert_eq!(rows(&node, "--sum .value.a --sum .value.b --on-error skip"), ["1 1 2"]);
    count(&node, "--top 3").assert_failure(2, &["--by"]);
    count(&node, "--by .key --sort sum").assert_failure(2, &["--sum"]);
    count(&node, "--every 0s").assert_failure(2, &["invalid period"]);
}

#[test]
fn empty_periods_are_shown_within_the_range() {
    let node = payments();
    let hours = |counts: &[(u8, u8)]| {
        Vec::from_iter(counts.iter().map(|(hour, n)| format!("1970-01-01T0{hour}:00:00+00:00 {n}")))
    };
    assert_eq!(rows(&node, "--every 1h"), hours(&[(1, 2), (2, 1), (3, 0), (4, 1)]));
    assert_eq!(rows(&node, "--every 1h -o @0:@14400000"), hours(&[(0, 0), (1, 2), (2, 1), (3, 0)]));
    assert_eq!(rows(&node, "--every 1h --top 2"), hours(&[(1, 2), (2, 1)]));
    assert_eq!(rows(&node, "--every 1h -o @-3h").len(), 4);
}

#[test]
fn periods_follow_the_clock_changes() {
    // Every hour from 2026-10-24T22:00Z, which is midnight of the day on which summer time ends.
    let hourly =
        |hour: i64| json!({ "value": "v", "timestamp": 1_792_879_200_000 + hour * HOUR_MS });
    let node = node_with((0..26).map(hourly));
    let berlin = |period: &str| rows_in(&node, BERLIN, &format!("--every {period}"));
    assert_eq!(berlin("1d"), ["2026-10-25T00:00:00+02:00 25", "2026-10-26T00:00:00+01:00 1"]);
    assert_eq!(berlin("1h")[2..4], ["2026-10-25T02:00:00+02:00 1", "2026-10-25T02:00:00+01:00 1"]);
    assert_eq!(berlin("6h")[..2], ["2026-10-25T00:00:00+02:00 7", "2026-10-25T06:00:00+01:00 6"]);
    assert_eq!(berlin("1w"), ["2026-10-19T00:00:00+02:00 25", "2026-10-26T00:00:00+01:00 1"]);
    assert_eq!(berlin("3mo"), ["2026-10-01T00:00:00+02:00 26"]);
    assert_eq!(rows_in(&node, "IST-5:30", "--every 1h")[0], "2026-10-25T03:00:00+05:30 1");

    let spring = "--every 1h -o @2026-03-29T01:00:@2026-03-29T04:00";
    let expected = ["2026-03-29T01:00:00+01:00 0", "2026-03-29T03:00:00+02:00 0"];
    assert_eq!(rows_in(&node, BERLIN, spring), expected);
}

#[test]
fn many_groups_are_exact_or_fail() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 3", "");
    ok_words(&node, "produce t -z lz4", &(lines(1..=40_000) + "39999\n"));
    assert_eq!(rows(&node, "--by .value --sum .value --top 2"), ["39999 2 79998", "1 1 1"]);
    let json = count(&node, "--by .value --sum .value --top 1 --json").json();
    assert_eq!(json!([json["groups_count"], json["sum"][".value"]]), json!([40_000, 800_059_999]));
    // So many groups that each thread empties its table, and then meets the same keys again.
    let repeated = rows(&node, "--by (.value%30000),(.value%30000+30000) --sum .value --top 2");
    assert_eq!(repeated, ["9999 3 89997", "39999 3 89997"]);
    let failed = count(&node, "--by .value --max-memory 1").assert_failure(1, &["too many groups"]);
    assert_eq!(failed.stdout, "");
}

#[test]
fn only_committed_records_count() {
    let node = node_with([json!({ "value": "first" })]);
    let (mut aborted, _stdin) = open_transaction(&node, "t", "x");
    count(&node, "--timeout 0s").assert_failure(1, &["open transaction"]);
    aborted.kill().unwrap();
    wait_for_exit(aborted);
    run_words(&node, "produce t --txn x", "last\n").assert_success();
    assert_eq!(rows(&node, "--by .value"), ["first 1", "last 1"]);
}

#[test]
fn periods_whose_records_were_trimmed_are_left_out() {
    let day_ms = 86_400_000;
    let node = node_with(
        [1, 2, 4].map(|day| json!({ "partition": 0, "timestamp": day * day_ms, "value": "x" })),
    );
    let every = "--every 1d -o @1970-01-01T00:00Z:@1970-01-06T00:00Z";
    assert_eq!(rows(&node, every).len(), 5);
    run_words(&node, "topic trim t -p 0 -o 1 -y", "").assert_success();
    assert_eq!(rows(&node, every).len(), 3);
}
